//! SCRAM (RFC 5802, without channel binding): the client side of the authentication, and the credentials in the
//! bootstrap records of a new cluster (KIP-900).
//!
//! The client never sends the password. It sends a proof that it has the password, and the server returns a signature
//! that proves it has the user's keys. Until then the server is not trusted: its nonce must begin with the client's
//! nonce, and its iteration count must be in Kafka's range. Hashes and ranges are those of `ScramMechanism`.

use std::fmt;
use std::num::NonZeroU32;
use std::str::FromStr;

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use zeroize::Zeroizing;

use crate::base::{NamedEnum, Reason, ReportedError, named_enum};
use crate::kafka::uuid::ClusterId;
use crate::kafka::wire::sanitize_peer_text;

/// The numbers are those in a UserScramCredentialRecord.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ScramMechanism {
    Sha256 = 1,
    Sha512 = 2,
}

named_enum!(ScramMechanism: Sha256 = "SCRAM-SHA-256", Sha512 = "SCRAM-SHA-512");

/// What a server stores of a user. It could be used to impersonate the server: it is not printed, and wiped on drop.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    pub mechanism: ScramMechanism,
    pub name: String,
    pub salt: Vec<u8>,
    /// Verifies the client.
    pub stored_key: Zeroizing<Vec<u8>>,
    /// Authenticates the server.
    pub server_key: Zeroizing<Vec<u8>>,
    pub iterations: i32,
}

/// The keys derived from a password. They could be used to impersonate the user and the server, and are never printed.
struct ScramKeys {
    hmac: hmac::Algorithm,
    client_key: Zeroizing<Vec<u8>>,
    stored_key: Zeroizing<Vec<u8>>,
    server_key: Zeroizing<Vec<u8>>,
}

/// An authentication after the client-first-message.
pub struct ScramClientFirst<'a> {
    mechanism: ScramMechanism,
    password: &'a str,
    nonce: String,
    bare: String,
}

/// An authentication after the client-final-message.
pub struct ScramClientFinal {
    pub message: String,
    keys: ScramKeys,
    auth_message: String,
}

/// More than any valid server message has: nonces, a salt and a number.
const MAX_MESSAGE_BYTES: usize = 4096;

impl ScramMechanism {
    pub fn from_code(code: i8) -> Option<Self> {
        Self::ALL.iter().copied().find(|mechanism| *mechanism as i8 == code)
    }

    /// The length of a salted password, and of each key.
    pub fn key_bytes(self) -> usize {
        self.algorithms().0.digest_algorithm().output_len()
    }

    fn algorithms(self) -> (hmac::Algorithm, pbkdf2::Algorithm) {
        match self {
            Self::Sha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
            Self::Sha512 => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
        }
    }
}

impl<'a> ScramClientFirst<'a> {
    /// `random` becomes the nonce and must not be used for anything else.
    pub fn new(mechanism: ScramMechanism, username: &str, password: &'a str, random: [u8; 24]) -> Self {
        let nonce = BASE64_STANDARD.encode(random);
        let bare = format!("n={},r={nonce}", username.replace('=', "=3D").replace(',', "=2C"));
        Self { mechanism, password, nonce, bare }
    }

    /// The client-first-message, without channel binding and authorization identity.
    pub fn message(&self) -> Vec<u8> {
        format!("n,,{}", self.bare).into_bytes()
    }

    /// Computes the client-final-message with the proof from the server-first-message.
    pub fn client_final(&self, server_first: &[u8]) -> Result<ScramClientFinal, ReportedError> {
        let unreadable = || malformed("first");
        let text = text(server_first).ok_or_else(unreadable)?;
        // Unknown extensions may follow. A mandatory extension would come first, as m=.
        let mut attributes = text.split(',');
        let mut attribute = |prefix| attributes.next().and_then(|attribute: &str| attribute.strip_prefix(prefix));
        let nonce = attribute("r=").ok_or_else(unreadable)?;
        let salt = attribute("s=").and_then(|salt| BASE64_STANDARD.decode(salt).ok()).ok_or_else(unreadable)?;
        let iterations = attribute("i=").and_then(|rounds| rounds.parse().ok()).ok_or_else(unreadable)?;
        if !nonce.starts_with(&self.nonce) || nonce == self.nonce {
            let message = "the server's SCRAM nonce does not begin with the client's nonce";
            return Err(ReportedError::new(Reason::ServerNotAuthenticated, message));
        }
        let keys = ScramKeys::derive(self.mechanism, self.password.as_bytes(), &salt, iterations).map_err(|error| {
            let message = "the server's SCRAM iteration count is out of range";
            ReportedError::new(Reason::PeerResponseInvalid, message).with_source(&error)
        })?;
        // "biws" is base64 of "n,,".
        let without_proof = format!("c=biws,r={nonce}");
        let auth_message = format!("{},{text},{without_proof}", self.bare);
        let signature = hmac::sign(&hmac::Key::new(keys.hmac, &keys.stored_key), auth_message.as_bytes());
        let proof: Vec<u8> = keys.client_key.iter().zip(signature.as_ref()).map(|(key, byte)| key ^ byte).collect();
        let message = format!("{without_proof},p={}", BASE64_STANDARD.encode(proof));
        Ok(ScramClientFinal { message, keys, auth_message })
    }
}

impl ScramClientFinal {
    /// Checks the signature of the server-final-message: it proves that the server has the user's keys.
    pub fn verify_server(&self, server_final: &[u8]) -> Result<(), ReportedError> {
        let unreadable = || malformed("final");
        let first = text(server_final).and_then(|text| text.split(',').next()).ok_or_else(unreadable)?;
        if let Some(error) = first.strip_prefix("e=") {
            let message = format!("the server returned SCRAM error {:?}", sanitize_peer_text(error));
            return Err(ReportedError::new(Reason::LoginRejected, message));
        }
        let signature = first.strip_prefix("v=").and_then(|text| BASE64_STANDARD.decode(text).ok());
        let signature = signature.ok_or_else(unreadable)?;
        let server_key = hmac::Key::new(self.keys.hmac, &self.keys.server_key);
        let message = "the server's SCRAM signature is wrong, so the server is not authenticated";
        hmac::verify(&server_key, self.auth_message.as_bytes(), &signature)
            .map_err(|_| ReportedError::new(Reason::ServerNotAuthenticated, message))
    }
}

impl ScramKeys {
    fn derive(mechanism: ScramMechanism, password: &[u8], salt: &[u8], iterations: u32) -> Result<Self, ReportedError> {
        let salted_password = salt_password(mechanism, password, salt, iterations)?;
        let (hmac, _) = mechanism.algorithms();
        let key = hmac::Key::new(hmac, &salted_password);
        let derive_key = |label: &[u8]| Zeroizing::new(hmac::sign(&key, label).as_ref().to_vec());
        let client_key = derive_key(b"Client Key");
        let stored_key = digest::digest(hmac.digest_algorithm(), &client_key).as_ref().to_vec().into();
        Ok(Self { hmac, client_key, stored_key, server_key: derive_key(b"Server Key") })
    }
}

impl ScramCredential {
    /// No password has a hash of zeros.
    pub fn without_password(mechanism: ScramMechanism, name: &str, iterations: i32) -> Self {
        let zeros = || vec![0; mechanism.key_bytes()];
        Self {
            mechanism,
            name: name.to_owned(),
            salt: zeros(),
            stored_key: zeros().into(),
            server_key: zeros().into(),
            iterations,
        }
    }

    pub fn derive(
        mechanism: ScramMechanism,
        name: &str,
        password: &[u8],
        salt: &[u8],
        iterations: u32,
    ) -> Result<Self, ReportedError> {
        let ScramKeys { stored_key, server_key, .. } = ScramKeys::derive(mechanism, password, salt, iterations)?;
        let (name, salt) = (name.to_owned(), salt.to_vec());
        Ok(Self { mechanism, name, salt, stored_key, server_key, iterations: iterations.cast_signed() })
    }

    pub fn has_password(&self, password: &str) -> bool {
        let keys = ScramKeys::derive(self.mechanism, password.as_bytes(), &self.salt, self.iterations.cast_unsigned());
        keys.is_ok_and(|keys| keys.stored_key == self.stored_key)
    }
}

impl FromStr for ScramMechanism {
    type Err = ReportedError;

    fn from_str(text: &str) -> Result<Self, ReportedError> {
        Self::from_name(text).ok_or_else(|| {
            let found: String = text.chars().take(40).collect();
            let message =
                format!("SCRAM mechanism {found:?} is not supported, expected SCRAM-SHA-256 or SCRAM-SHA-512");
            ReportedError::new(Reason::ScramMechanismUnsupported, message)
        })
    }
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ScramCredential({} for {:?}, <redacted>)", self.mechanism, self.name)
    }
}

/// Derives the salt from cluster, mechanism and user name, so that every node computes the same one.
///
/// Every controller writes its own bootstrap records, and those of the first leader count. With random salts the
/// records would differ between nodes, and between two runs of `init` after a crash. A salt need not be secret (the
/// server sends it to every client that names the user), only unique, so that a table of hashed passwords does not
/// fit two users. Each part is preceded by its length, so that different inputs never give the same text.
pub fn deterministic_salt(cluster_id: &ClusterId, mechanism: ScramMechanism, name: &str) -> Vec<u8> {
    let mut context = digest::Context::new(&digest::SHA256);
    for part in ["kraftlet SCRAM salt", cluster_id.as_str(), &mechanism.to_string(), name] {
        context.update(&part.len().to_be_bytes());
        context.update(part.as_bytes());
    }
    context.finish().as_ref().to_vec()
}

/// Like Kafka, uses the password unchanged (UTF-8 without SASLprep), and accepts 4096 to 16384 iterations.
pub(super) fn salt_password(
    mechanism: ScramMechanism,
    password: &[u8],
    salt: &[u8],
    iterations: u32,
) -> Result<Zeroizing<Vec<u8>>, ReportedError> {
    let rounds = NonZeroU32::new(iterations).filter(|_| (4096..=16384).contains(&iterations)).ok_or_else(|| {
        let message = format!("the SCRAM iteration count is {iterations}, expected 4096 to 16384");
        ReportedError::new(Reason::ScramIterationsOutOfRange, message)
    })?;
    let (hmac, pbkdf2) = mechanism.algorithms();
    let mut salted_password = Zeroizing::new(vec![0; hmac.digest_algorithm().output_len()]);
    pbkdf2::derive(pbkdf2, rounds, salt, password, &mut salted_password);
    Ok(salted_password)
}

fn malformed(which: &str) -> ReportedError {
    ReportedError::new(Reason::PeerResponseInvalid, format!("the SCRAM server-{which}-message is malformed"))
}

fn text(message: &[u8]) -> Option<&str> {
    std::str::from_utf8(message).ok().filter(|text| text.len() <= MAX_MESSAGE_BYTES)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The keys for the user, password and salt of RFC 7677, from an independent implementation (Python's hashlib).
    #[test]
    fn keys_match_the_rfc() {
        let salt = BASE64_STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        for (mechanism, stored_key, server_key) in [
            (
                ScramMechanism::Sha256,
                "WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=",
                "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=",
            ),
            (
                ScramMechanism::Sha512,
                "6AAub3065EYRmyFpM2RNwqK+eGnrkYuEWbXn19LsEmBqzu8QaCXNc1FwpnX9NhH2hK/60dzj9DoO5DvVkOHbvg==",
                "jZHbYjC1aHh0/hKbxyBuGFjDrgjgKTT1esA7awWiKcRZ0o/0b1yWEebBeSVkkCFewf91nLDfKF24mvD5nmE6rA==",
            ),
        ] {
            let credential = ScramCredential::derive(mechanism, "user", b"pencil", &salt, 4096).unwrap();
            assert_eq!(BASE64_STANDARD.encode(&credential.stored_key), stored_key);
            assert_eq!(BASE64_STANDARD.encode(&credential.server_key), server_key);
            assert_eq!((credential.iterations, &credential.salt), (4096, &salt));
        }
    }

    #[test]
    fn iterations_are_in_kafkas_range() {
        for (iterations, want) in [(0, false), (4095, false), (4096, true), (16384, true), (16385, false)] {
            let derived = ScramCredential::derive(ScramMechanism::Sha256, "a", b"b", b"c", iterations);
            assert_eq!(derived.is_ok(), want, "{iterations}");
        }
    }

    #[test]
    fn salts_are_deterministic_and_unique() {
        let cluster: ClusterId = "JEXY6aqzQY-32P5TStzaFg".parse().unwrap();
        let other: ClusterId = "KEXY6aqzQY-32P5TStzaFg".parse().unwrap();
        let salt = deterministic_salt(&cluster, ScramMechanism::Sha256, "ada");
        assert_eq!(salt, deterministic_salt(&cluster, ScramMechanism::Sha256, "ada"));
        assert_ne!(salt, deterministic_salt(&cluster, ScramMechanism::Sha512, "ada"));
        assert_ne!(salt, deterministic_salt(&cluster, ScramMechanism::Sha256, "bob"));
        assert_ne!(salt, deterministic_salt(&other, ScramMechanism::Sha256, "ada"));
    }

    #[test]
    fn debug_output_omits_the_keys() {
        let credential = ScramCredential::derive(ScramMechanism::Sha256, "ada", b"secret", b"salt", 4096).unwrap();
        assert_eq!(format!("{credential:?}"), "ScramCredential(SCRAM-SHA-256 for \"ada\", <redacted>)");
    }

    #[test]
    fn printed_mechanisms_are_parsed() {
        for mechanism in [ScramMechanism::Sha256, ScramMechanism::Sha512] {
            assert_eq!(mechanism.to_string().parse(), Ok(mechanism));
            assert_eq!(ScramMechanism::from_code(mechanism as i8), Some(mechanism));
        }
        assert!("SCRAM-SHA-1".parse::<ScramMechanism>().is_err());
        assert_eq!(ScramMechanism::from_code(0), None);
    }

    /// The example of RFC 7677, section 3.
    const NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
    const SERVER_FIRST: &str = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    const CLIENT_FINAL: &str = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                                p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    const SERVER_FINAL: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

    fn rfc_client() -> ScramClientFirst<'static> {
        let (nonce, bare) = (NONCE.to_owned(), format!("n=user,r={NONCE}"));
        ScramClientFirst { mechanism: ScramMechanism::Sha256, password: "pencil", nonce, bare }
    }

    #[test]
    fn messages_match_the_rfc() {
        let first = rfc_client();
        assert_eq!(first.message(), b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
        let last = first.client_final(SERVER_FIRST.as_bytes()).unwrap();
        assert_eq!(last.message, CLIENT_FINAL);
        assert_eq!(last.verify_server(SERVER_FINAL.as_bytes()), Ok(()));
    }

    #[test]
    fn separators_in_user_names_are_escaped() {
        let first = ScramClientFirst::new(ScramMechanism::Sha512, "a=b,c", "pencil", [0; 24]);
        assert_eq!(first.message(), b"n,,n=a=3Db=2Cc,r=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA");
    }

    #[test]
    fn invalid_server_messages_are_refused() {
        let first = rfc_client();
        let long = format!("{SERVER_FIRST},{}", "x".repeat(MAX_MESSAGE_BYTES));
        let malformed = "the SCRAM server-first-message is malformed";
        let nonce = "the server's SCRAM nonce does not begin with the client's nonce";
        let iterations = "the server's SCRAM iteration count is out of range";
        for (message, want) in [
            (long.as_str(), malformed),
            ("", malformed),
            ("m=x,r=a,s=aaaa,i=4096", malformed),
            ("r=rOprNGfwEbeRWgbNEkqOx,s=?,i=4096", malformed),
            ("r=rOprNGfwEbeRWgbNEkqOx,s=aaaa,i=-1", malformed),
            ("r=rOprNGfwEbeRWgbNEkqO,s=aaaa,i=4096", nonce),
            ("r=other,s=aaaa,i=4096", nonce),
            ("r=rOprNGfwEbeRWgbNEkqOx,s=aaaa,i=1", iterations),
            ("r=rOprNGfwEbeRWgbNEkqOx,s=aaaa,i=4294967295", iterations),
        ] {
            assert_eq!(first.client_final(message.as_bytes()).err().unwrap().to_string(), want, "{message}");
        }
        let last = first.client_final(SERVER_FIRST.as_bytes()).unwrap();
        for (message, want) in [
            ("v=AAAA", "the server's SCRAM signature is wrong, so the server is not authenticated"),
            ("v=?", "the SCRAM server-final-message is malformed"),
            ("", "the SCRAM server-final-message is malformed"),
            ("e=other-error", "the server returned SCRAM error \"other-error\""),
        ] {
            assert_eq!(last.verify_server(message.as_bytes()).unwrap_err().to_string(), want, "{message}");
        }
    }

    proptest! {
        #[test]
        fn never_panics(bytes in any::<Vec<u8>>(), text in "(r=)?rOprNGfwEbeRWgbNEkqO?.{0,9},s=.{0,9},i=.{0,9}") {
            let first = rfc_client();
            let _ = first.client_final(&bytes);
            let _ = first.client_final(text.as_bytes());
            let _ = first.client_final(SERVER_FIRST.as_bytes()).unwrap().verify_server(&bytes);
        }
    }
}
