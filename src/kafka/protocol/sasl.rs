//! The SASL login of the agent, and the requests of SASL authentication: SaslHandshake selects the mechanism,
//! SaslAuthenticate transports its messages.
//!
//! Requests 17, version 1, and 36, version 2, which every supported release has (`SaslHandshakeRequest.json`,
//! `SaslAuthenticateRequest.json`; KIP-43, KIP-152, KIP-368). Their bodies contain secrets and are never logged.

use std::fmt;
use std::str::FromStr;

use zeroize::Zeroizing;

use crate::base::{Reason, ReportedError};
use crate::kafka::protocol::requests::{ErrorCode, ResponseError, check_error_code};
use crate::kafka::scram::ScramMechanism;
use crate::kafka::wire::{WireError, WireReader, WireWriter, sanitize_peer_text};

/// `Debug` omits the password, and drop wipes it.
#[derive(Clone, PartialEq, Eq)]
pub struct SaslLogin {
    mechanism: LoginMechanism,
    username: String,
    password: Zeroizing<String>,
}

/// The SASL mechanisms that the agent supports: PLAIN (RFC 4616) and SCRAM (RFC 5802).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoginMechanism {
    Plain,
    Scram(ScramMechanism),
}

/// Of the user name and of the password. RFC 4616 allows up to 255 characters of each.
const MAX_BYTES: usize = 1024;

impl SaslLogin {
    pub fn new(mechanism: LoginMechanism, username: &str, password: Zeroizing<String>) -> Result<Self, ReportedError> {
        let invalid = |message: &str| Err(ReportedError::new(Reason::CredentialsInvalid, message));
        for (what, length) in [("user name", username.len()), ("password", password.len())] {
            if !(1..=MAX_BYTES).contains(&length) {
                return invalid(&format!("the {what} has {length} bytes, expected 1 to {MAX_BYTES}"));
            }
        }
        // PLAIN has a NUL byte between user name and password.
        if username.contains('\0') || password.contains('\0') {
            return invalid("user name or password contains a NUL byte, which SASL does not allow");
        }
        Ok(Self { mechanism, username: username.to_owned(), password })
    }

    pub fn mechanism(&self) -> LoginMechanism {
        self.mechanism
    }

    pub fn username(&self) -> &str {
        &self.username
    }

    /// For the SASL exchange only.
    pub fn password(&self) -> &str {
        &self.password
    }
}

impl fmt::Debug for SaslLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SaslLogin({} as {:?}, <redacted>)", self.mechanism, self.username)
    }
}

impl FromStr for LoginMechanism {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "PLAIN" {
            return Ok(Self::Plain);
        }
        let want = "expected PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512";
        text.parse().map(Self::Scram).map_err(|_| format!("SASL mechanism {text:?} is not supported, {want}"))
    }
}

impl fmt::Display for LoginMechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain => f.pad("PLAIN"),
            Self::Scram(mechanism) => mechanism.fmt(f),
        }
    }
}

pub(crate) fn encode_sasl_handshake(mechanism: LoginMechanism) -> WireWriter {
    let mut body = WireWriter::new();
    body.string(&mechanism.to_string());
    body
}

/// Returns `None` if the listener accepts the mechanism, otherwise the enabled ones, separated by commas.
pub fn decode_sasl_handshake(mut reader: WireReader<'_>) -> Result<Option<String>, ResponseError> {
    let code = reader.i16()?;
    if ErrorCode(code) != ErrorCode::UNSUPPORTED_SASL_MECHANISM {
        return check_error_code(code, None).map(|()| None);
    }
    let count = usize::try_from(reader.i32()?).map_err(|_| WireError::NoLength)?;
    let names = reader.elements(count, WireReader::string)?;
    Ok(Some(if names.is_empty() { "none".to_owned() } else { sanitize_peer_text(&names.join(", ")) }))
}

pub(crate) fn encode_sasl_authenticate(message: &[u8]) -> WireWriter {
    // With capacity for the longest varint, so that the buffer never grows and the only copy of the message is wiped.
    let mut body = WireWriter::with_capacity(message.len() + 6);
    body.compact_bytes(message).end_body()
}

/// Returns the server's message of the mechanism.
pub fn decode_sasl_authenticate(mut reader: WireReader<'_>) -> Result<Vec<u8>, ResponseError> {
    check_error_code(reader.i16()?, reader.compact_nullable_string()?)?;
    // The session lifetime follows. kraftlet's connections are shorter.
    Ok(reader.compact_bytes()?.to_vec())
}

/// The message of PLAIN (RFC 4616): no authorization identity, user name, password.
pub(crate) fn plain_message(login: &SaslLogin) -> Zeroizing<Vec<u8>> {
    // The vector has its full size from the beginning, so there is only one copy of the password.
    Zeroizing::new([b"\0", login.username.as_bytes(), b"\0", login.password.as_bytes()].concat())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::{
        SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
    };
    use kafka_protocol::protocol::{Decodable, StrBytes};
    use proptest::prelude::*;

    use super::*;
    use crate::base::HasReason;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::check_request;

    fn login(username: &str, password: &str) -> Result<SaslLogin, ReportedError> {
        SaslLogin::new(LoginMechanism::Plain, username, Zeroizing::new(password.to_owned()))
    }

    fn decode_handshake(response: &[u8]) -> Result<Option<String>, ResponseError> {
        decode_sasl_handshake(WireReader::new(response))
    }

    fn decode_authenticate(response: &[u8]) -> Result<Vec<u8>, ResponseError> {
        decode_sasl_authenticate(WireReader::new(response))
    }

    fn handshake_response(code: i16, mechanisms: &[&str]) -> Vec<u8> {
        let mut bytes = WireWriter::new();
        bytes.i16(code).i32(mechanisms.len() as i32);
        for name in mechanisms {
            bytes.string(name);
        }
        bytes.into_bytes()
    }

    fn authenticate_response(code: i16, message: Option<&str>) -> Vec<u8> {
        let mut bytes = WireWriter::new();
        bytes.i16(code);
        match message {
            Some(message) => bytes.compact_string(message),
            None => bytes.null(),
        };
        bytes.compact_bytes(b"r=x").i64(0).no_tagged_fields();
        bytes.into_bytes()
    }

    #[test]
    fn test_responses_are_read_by_another_decoder() {
        let bytes = handshake_response(33, &["PLAIN", "GSSAPI"]);
        let mut rest = &bytes[..];
        let decoded = SaslHandshakeResponse::decode(&mut rest, 1).unwrap();
        assert!(rest.is_empty());
        assert_eq!((decoded.error_code, decoded.mechanisms.len()), (33, 2));
        let bytes = authenticate_response(58, Some("no"));
        let mut rest = &bytes[..];
        let decoded = SaslAuthenticateResponse::decode(&mut rest, 2).unwrap();
        assert!(rest.is_empty());
        assert_eq!((decoded.error_code, decoded.error_message.as_deref()), (58, Some("no")));
        assert_eq!(&decoded.auth_bytes[..], b"r=x");
    }

    #[test]
    fn requests_match_another_encoder() {
        let name = StrBytes::from_static_str("SCRAM-SHA-512");
        let body = SaslHandshakeRequest::default().with_mechanism(name);
        let mechanism = LoginMechanism::Scram(ScramMechanism::Sha512);
        check_request(KafkaApi::SASL_HANDSHAKE, encode_sasl_handshake(mechanism), &body);
        let message = plain_message(&login("ada", &"x".repeat(200)).unwrap());
        assert_eq!(*message, [b"\0ada\0", &[b'x'; 200][..]].concat());
        let body = SaslAuthenticateRequest::default().with_auth_bytes(message.to_vec().into());
        check_request(KafkaApi::SASL_AUTHENTICATE, encode_sasl_authenticate(&message), &body);
    }

    #[test]
    fn responses_are_decoded() {
        let handshake = |code, names: &[&str]| decode_handshake(&handshake_response(code, names));
        assert_eq!(handshake(0, &["PLAIN"]), Ok(None));
        assert_eq!(handshake(33, &["PLAIN", "GSSAPI"]), Ok(Some("PLAIN, GSSAPI".to_owned())));
        assert_eq!(handshake(33, &[]), Ok(Some("none".to_owned())));
        assert_eq!(handshake(34, &[]).unwrap_err().to_string(), "the response is ILLEGAL_SASL_STATE, error 34");
        assert_eq!(decode_authenticate(&authenticate_response(0, None)), Ok(b"r=x".to_vec()));
        let error = decode_authenticate(&authenticate_response(58, Some("Invalid username"))).unwrap_err();
        assert_eq!(error.to_string(), "the response is SASL_AUTHENTICATION_FAILED, error 58 (Invalid username)");
        assert_eq!(error.reason().name(), "LoginRejected");
    }

    #[test]
    fn truncated_responses_are_errors() {
        let (handshake, authenticate) =
            (handshake_response(33, &["PLAIN", "GSSAPI"]), authenticate_response(0, Some("x")));
        for end in 0..handshake.len() {
            assert!(decode_handshake(&handshake[..end]).is_err(), "{end}");
        }
        // The session lifetime and the tagged fields are not read.
        for end in 0..authenticate.len() - 9 {
            assert!(decode_authenticate(&authenticate[..end]).is_err(), "{end}");
        }
    }

    #[test]
    fn unusable_user_names_and_passwords_are_refused() {
        let long = "x".repeat(1025);
        for (username, password, want) in [
            ("", "b", "the user name has 0 bytes, expected 1 to 1024"),
            (&long, "b", "the user name has 1025 bytes, expected 1 to 1024"),
            ("a", "", "the password has 0 bytes, expected 1 to 1024"),
            ("a", &long, "the password has 1025 bytes, expected 1 to 1024"),
            ("a\0", "b", "user name or password contains a NUL byte, which SASL does not allow"),
            ("a", "b\0", "user name or password contains a NUL byte, which SASL does not allow"),
        ] {
            assert_eq!(login(username, password).unwrap_err().to_string(), want);
        }
    }

    #[test]
    fn debug_output_omits_the_password() {
        let one = login("ada", "sesame").unwrap();
        assert_eq!(format!("{one:?}"), "SaslLogin(PLAIN as \"ada\", <redacted>)");
        assert_eq!(one.password(), "sesame");
    }

    proptest! {
        #[test]
        fn decoding_never_panics(
            bytes in prop::collection::vec(any::<u8>(), 0..100), at in 0usize..40, to in any::<u8>(),
        ) {
            let _ = (decode_handshake(&bytes), decode_authenticate(&bytes));
            let changed = |mut whole: Vec<u8>| {
                let at = at % whole.len();
                whole[at] = to;
                whole
            };
            let _ = decode_handshake(&changed(handshake_response(33, &["PLAIN", "GSSAPI"])));
            let _ = decode_authenticate(&changed(authenticate_response(58, Some("no"))));
        }
    }
}
