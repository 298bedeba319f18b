//! What identifies a certificate in lists of clients and of revoked certificates: its issuer and its serial number.
//!
//! A fingerprint cannot do that: the holder of a certificate can change the bytes of its ECDSA signature so that it stays
//! valid. The SSL engine computes the same values (`CertificateId.java`).

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::base::reporting::json_format::impl_serde_as_string;
use crate::base::reporting::{BoundedText, json_format};
use crate::pki;
use crate::pki::{Certificate, Fingerprint, MAX_BACKDATED_BY, read_stamp};

/// A certificate as a peer presents it, without its key and its extensions.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PresentedCertificate {
    /// As in a Kafka principal, without `User:`.
    pub subject: BoundedText,
    pub issuer: BoundedText,
    /// SHA-256 of the issuer's name in DER.
    pub issuer_id: Fingerprint,
    pub serial: SerialNumber,
    #[serde(with = "json_format")]
    pub not_before: SystemTime,
    #[serde(with = "json_format")]
    pub not_after: SystemTime,
}

/// Hex digits in lower case, without leading zeros.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SerialNumber(Box<str>);

/// RFC 5280 allows 40 digits. The engine cuts longer numbers at the same length.
const MAX_SERIAL_DIGITS: usize = 128;

/// Too many for the number of a certificate to be equal by chance.
const SUBJECT_DIGITS: usize = 24;

/// The engine cuts names at the same length.
const MAX_NAME_CHARS: usize = 256;

impl PresentedCertificate {
    pub fn of(certificate: &Certificate) -> Self {
        let x509 = parsed(certificate);
        Self {
            subject: short_name(certificate.subject()),
            issuer: short_name(certificate.issuer()),
            issuer_id: Fingerprint::of(x509.issuer().as_raw()),
            serial: SerialNumber::from_der_content(x509.raw_serial()),
            not_before: certificate.not_before(),
            not_after: certificate.not_after(),
        }
    }

    pub fn lifetime(&self) -> Duration {
        self.not_after.duration_since(self.not_before).unwrap_or_default()
    }

    /// Whether the signer has issued it to a pod, whose sidecar renews it.
    pub fn is_for_pod(&self) -> bool {
        self.stamped_at().is_some() && self.serial.pod() != Some(SerialNumber::of_pod(""))
    }

    /// The time in a serial number of the signer, or else the start of the validity, which is not later.
    pub fn issued_at(&self) -> SystemTime {
        self.stamped_at().unwrap_or(self.not_before)
    }

    /// A random number of another CA can begin like one of the signer, but its time does not match the validity.
    fn stamped_at(&self) -> Option<SystemTime> {
        let plausible = self.not_before..=self.not_before + MAX_BACKDATED_BY + Duration::from_secs(1);
        let stamped = read_stamp(self.serial.as_str()).map(|(_, at)| at);
        stamped.filter(|at| plausible.contains(at))
    }
}

impl SerialNumber {
    /// From the bytes of an INTEGER. A negative number, which RFC 5280 forbids, counts as unsigned.
    pub(crate) fn from_der_content(bytes: &[u8]) -> Self {
        let nibbles = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
        Self::from_digits(&String::from_iter(nibbles.filter_map(|nibble| char::from_digit(nibble.into(), 16))))
    }

    /// The number by which the list has the certificates of the pod `<namespace>/<name>`. Theirs begin with it.
    pub fn of_pod(pod: &str) -> Self {
        Self::from_digits(&pki::holder_digits(pod))
    }

    /// The number by which the list has the certificates of a subject.
    pub(crate) fn of_subject(subject: &BoundedText) -> Self {
        let hash = Fingerprint::of(subject.as_str().as_bytes()).to_string();
        Self::from_digits(&String::from_iter(hash.chars().take(SUBJECT_DIGITS)))
    }

    /// The number of the pod to which the signer has issued this one.
    pub fn pod(&self) -> Option<Self> {
        read_stamp(&self.0).map(|(holder, _)| Self::from_digits(holder))
    }

    fn from_digits(digits: &str) -> Self {
        let digits: String = digits.trim_start_matches('0').chars().take(MAX_SERIAL_DIGITS).collect();
        Self(if digits.is_empty() { "0".into() } else { digits.into() })
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Also accepts what OpenSSL and keytool print: upper case, colons, leading zeros, and `0x` or `serial=` in front.
impl FromStr for SerialNumber {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        let digits = text.trim_start_matches("serial=").trim_start_matches("0x").replace(':', "").to_ascii_lowercase();
        if !(1..=MAX_SERIAL_DIGITS).contains(&digits.len()) || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err("expected a serial number of 1 to 128 hex digits");
        }
        Ok(Self::from_digits(&digits))
    }
}

impl fmt::Display for SerialNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl_serde_as_string!(SerialNumber);

pub(crate) fn parsed(certificate: &Certificate) -> X509Certificate<'_> {
    X509Certificate::from_der(certificate.der()).expect("a Certificate was made by the same parser").1
}

pub(crate) fn short_name(name: &str) -> BoundedText {
    BoundedText::new(String::from_iter(name.chars().take(MAX_NAME_CHARS)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::testing;

    #[test]
    fn spellings_of_a_serial_number_are_equal() {
        for text in ["a1b", "0A1B", "00:0a:1b", "0x0a1b", "serial=0A1B"] {
            assert_eq!(text.parse(), Ok(SerialNumber::from_der_content(&[0, 0x0a, 0x1b])), "{text}");
        }
        assert_eq!(SerialNumber::from_der_content(&[0]).as_str(), "0");
        for text in ["", ":", "0x", "-1", "12 34", "1\n2", "*", "ä", &"1".repeat(129)] {
            assert!(text.parse::<SerialNumber>().is_err(), "{text}");
        }
    }

    #[test]
    fn certificate_is_identified_by_issuer_and_serial() {
        let ca = testing::root("ca");
        let mut params = testing::leaf_params("shop\u{1b}[2J", &[]);
        params.serial_number = Some(rcgen::SerialNumber::from_slice(&[0xf0, 0x01]));
        let found = PresentedCertificate::of(&ca.sign(params).certificate);
        assert_eq!((found.subject.as_str(), found.serial.as_str()), ("CN=shop [2J", "f001"));
        assert_eq!(found.issuer_id, PresentedCertificate::of(&ca.certificate).issuer_id);
        assert_ne!(found.issuer_id, PresentedCertificate::of(&testing::root("other").certificate).issuer_id);
    }
}
