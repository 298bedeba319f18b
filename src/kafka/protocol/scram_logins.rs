//! DescribeUserScramCredentials and AlterUserScramCredentials: requests 50 and 51, version 0 (KIP-554).

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use crate::base::ReportedError;
use crate::kafka::protocol::connection::{KafkaConnection, random_bytes};
use crate::kafka::protocol::connection_error::ConnectionError;
use crate::kafka::protocol::requests::{KafkaApi, ResponseError, check_error_code};
use crate::kafka::protocol::topic_changes::{Rejections, decode_named_results};
use crate::kafka::scram::{ScramMechanism, salt_password};
use crate::kafka::wire::{WireReader, WireWriter};

/// A user with one mechanism.
pub type ScramLogin = (String, ScramMechanism);

/// The number of iterations of each login. Kafka reports nothing else about a password.
pub type ScramLogins = BTreeMap<ScramLogin, i32>;

/// A new password. It is never printed.
pub struct ScramUpsertion {
    pub login: ScramLogin,
    pub iterations: i32,
    pub salt: Vec<u8>,
    pub salted_password: Zeroizing<Vec<u8>>,
}

impl ScramUpsertion {
    pub fn new(login: ScramLogin, password: &str, iterations: i32) -> Result<Self, ReportedError> {
        let salt = random_bytes::<32>()?.to_vec();
        let salted_password = salt_password(login.1, password.as_bytes(), &salt, iterations.cast_unsigned())?;
        Ok(Self { login, iterations, salt, salted_password })
    }

    /// A login that no password fits. From 4.5 on, Kafka rejects a salted password of another length.
    pub fn random(login: ScramLogin, iterations: i32) -> Result<Self, ReportedError> {
        let salted_password = Vec::from_iter(random_bytes::<64>()?.into_iter().take(login.1.key_bytes())).into();
        Ok(Self { login, iterations, salt: random_bytes::<32>()?.to_vec(), salted_password })
    }
}

impl KafkaConnection {
    pub async fn scram_logins(&mut self) -> Result<ScramLogins, ConnectionError> {
        // All users.
        let request = WireWriter::new().null().end_body();
        self.send_request(KafkaApi::DESCRIBE_SCRAM, request, decode_describe).await
    }

    /// One request, which may name each user once. The controller commits it as a whole, apart from the users that it
    /// rejects (`ScramControlManager.alterCredentials`).
    pub async fn alter_scram_logins(
        &mut self,
        deletions: &[ScramLogin],
        upsertions: &[ScramUpsertion],
    ) -> Result<Rejections, ConnectionError> {
        self.send_request(KafkaApi::ALTER_SCRAM, encode_alter(deletions, upsertions), decode_named_results).await
    }
}

fn decode_describe(mut reader: WireReader<'_>) -> Result<ScramLogins, ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    check_error_code(reader.i16()?, reader.compact_nullable_string()?)?;

    let mut logins = ScramLogins::new();
    reader.compact_structs(|reader| {
        let user = reader.compact_string()?;
        check_error_code(reader.i16()?, reader.compact_nullable_string()?)?;
        reader.compact_structs(|reader| {
            let mechanism = ScramMechanism::from_code(reader.i8()?);
            let iterations = reader.i32()?;
            logins.extend(mechanism.map(|mechanism| ((user.to_owned(), mechanism), iterations)));
            Ok::<_, ResponseError>(())
        })
    })?;
    Ok(logins)
}

fn encode_alter(deletions: &[ScramLogin], upsertions: &[ScramUpsertion]) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(deletions.len());
    for (user, mechanism) in deletions {
        body.compact_string(user).i8(*mechanism as i8).no_tagged_fields();
    }
    body.compact_length(upsertions.len());
    for ScramUpsertion { login: (user, mechanism), iterations, salt, salted_password } in upsertions {
        body.compact_string(user).i8(*mechanism as i8).i32(*iterations);
        body.compact_bytes(salt).compact_bytes(salted_password).no_tagged_fields();
    }
    body.end_body()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_password_has_the_length_of_its_mechanism() {
        for (mechanism, want) in [(ScramMechanism::Sha256, 32), (ScramMechanism::Sha512, 64)] {
            let upsertion = ScramUpsertion::random(("a".to_owned(), mechanism), 4096).unwrap();
            assert_eq!(upsertion.salted_password.len(), want);
        }
    }
}
