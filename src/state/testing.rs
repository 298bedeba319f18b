//! Revocations for the tests of this module and of its users.

use crate::base::reporting::BoundedText;
use crate::clients::SerialNumber;
use crate::clients::testing::{at, certificate};
use crate::pki::{CertificateAuthority, CertificateSerial, KeyAlgorithm, generate_key, testing};
use crate::state::revocation_list::{Revocation, RevokedGroup};

/// The revocation of a certificate of `CN=shop`, at this time.
pub(crate) fn revocation(serial: &str, seconds: u64) -> Revocation {
    Revocation::of(&certificate("CN=shop", serial), at(seconds), &BoundedText::new("ann"))
}

/// The revocation of the certificates of `CN=shop` until this time.
pub(crate) fn subject_group(seconds: u64) -> Revocation {
    let serial = SerialNumber::of_subject(&BoundedText::new("CN=shop"));
    Revocation {
        group: Some(RevokedGroup { pod: None, issued_until: at(seconds) }),
        ..revocation(serial.as_str(), seconds)
    }
}

pub(crate) fn pod_group(pod: &str, seconds: u64) -> Revocation {
    let group = Some(RevokedGroup { pod: Some(BoundedText::new(pod)), issued_until: at(seconds) });
    let entry = revocation(SerialNumber::of_pod(pod).as_str(), seconds);
    Revocation { issuer_id: None, issuer: None, subject: None, group, ..entry }
}

pub(crate) fn ca(number: u8) -> CertificateAuthority {
    let key = generate_key(KeyAlgorithm::default()).unwrap();
    let serial = CertificateSerial::from_random([number; 16]);
    CertificateAuthority::self_signed(&format!("CA {number}"), key, serial, testing::days(90), testing::now()).unwrap()
}
