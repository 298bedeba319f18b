//! A revoked certificate.

use std::time::{Duration, SystemTime};

use kraftlet::base::reporting::BoundedText;
use kraftlet::clients::PresentedCertificate;
use kraftlet::pki::Fingerprint;
use kraftlet::state::Revocation;

pub(crate) fn certificate(subject: &str, serial: &str) -> PresentedCertificate {
    PresentedCertificate {
        subject: BoundedText::new(subject),
        issuer: BoundedText::new("CN=ca"),
        issuer_id: Fingerprint::of(b"ca"),
        serial: serial.parse().unwrap(),
        not_before: SystemTime::UNIX_EPOCH,
        not_after: SystemTime::now() + Duration::from_hours(24),
    }
}

pub(crate) fn shop_revocation() -> Revocation {
    Revocation::of(&certificate("CN=shop", "1a"), SystemTime::now(), &BoundedText::new("ann"))
}
