//! The record of a SCRAM login, which shows whether its key in the Secret has changed.
//!
//! A hash of a password would let its readers test guesses. So all hashes have a secret key. That is the ServerKey of the
//! login `kraftlet:v1:key:<id>`, which Kafka reports to no client. An agent reads it from the metadata log on its disk,
//! which has the stored keys of all users anyway.
//!
//! A record is a login too, `kraftlet:v1:<id>:<hash>:<user>`, so one request writes password and record. Both kinds have
//! random keys, and no password.

use aws_lc_rs::hmac;

use crate::kafka::{ScramLogin, ScramLogins, ScramMechanism};
use crate::pki::Fingerprint;

pub struct RecordKey {
    id: String,
    key: hmac::Key,
}

/// One more than the default of Kafka's tools. By this, an agent tells its own passwords from those set by hand.
pub const OWN_ITERATIONS: i32 = 4097;

/// Marks a login whose deletion has begun, a record whose login must be set again, and a key that must be replaced.
pub const STALE_ITERATIONS: i32 = 4098;

/// It has the version of the format.
pub(super) const PREFIX: &str = "kraftlet:v1:";

pub(super) const KEY_PREFIX: &str = "kraftlet:v1:key:";

impl RecordKey {
    pub fn new(login: &ScramLogin, server_key: &[u8]) -> Self {
        let id = login.0.strip_prefix(KEY_PREFIX).unwrap_or_default().to_owned();
        Self { id, key: hmac::Key::new(hmac::HMAC_SHA256, server_key) }
    }

    pub(super) fn new_login(random: &[u8]) -> ScramLogin {
        (format!("{KEY_PREFIX}{}", Fingerprint::of(random).short()), ScramMechanism::Sha256)
    }

    /// If two agents have each made one, all use the first.
    pub(super) fn find_login(logins: &ScramLogins) -> Option<&ScramLogin> {
        let is_key =
            |(name, _): &ScramLogin, iterations: i32| name.starts_with(KEY_PREFIX) && iterations == OWN_ITERATIONS;
        logins.iter().find(|(login, iterations)| is_key(login, **iterations)).map(|(login, _)| login)
    }

    pub fn record(&self, (user, mechanism): &ScramLogin, password: &str) -> ScramLogin {
        let hash = self.hash([user, &mechanism.to_string(), password]).stored_prefix();
        (format!("{PREFIX}{}:{hash}:{user}", self.id), *mechanism)
    }

    pub(super) fn has_made(&self, (record, _): &ScramLogin) -> bool {
        record.strip_prefix(PREFIX).and_then(|rest| rest.split(':').next()) == Some(&self.id)
    }

    pub(super) fn hash<'a>(&self, parts: impl IntoIterator<Item = &'a str>) -> Fingerprint {
        let mut context = hmac::Context::with_key(&self.key);
        for part in parts {
            context.update(&(part.len() as u64).to_be_bytes());
            context.update(part.as_bytes());
        }
        Fingerprint::of(context.sign().as_ref())
    }
}

/// The login that a record is about; `None` for any other login.
pub(super) fn recorded_login((name, mechanism): &ScramLogin) -> Option<ScramLogin> {
    let user = name.strip_prefix(PREFIX)?.splitn(3, ':').nth(2)?;
    Some((user.to_owned(), *mechanism))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_keeps_its_format_and_depends_on_the_key() {
        let of_key = ("kraftlet:v1:key:0a1b2c3d".to_owned(), ScramMechanism::Sha256);
        let login = ("a:b".to_owned(), ScramMechanism::Sha512);
        let record = RecordKey::new(&of_key, b"key").record(&login, "secret");

        assert_eq!(record.0, "kraftlet:v1:0a1b2c3d:2a3064eac95d05cc:a:b");
        assert_ne!(RecordKey::new(&of_key, b"other key").record(&login, "secret"), record);
        assert_eq!(recorded_login(&record), Some(login));
        assert_eq!(recorded_login(&of_key), None);
    }
}
