//! Which CAs a certificate depends on, and from when on the end of one is reported.
//!
//! Agents, signer, webhook and `doctor` all use this rule. The alerts follow what they report.

use std::time::{Duration, SystemTime};

use crate::pki::certificate::Certificate;
use crate::pki::path::MAX_INTERMEDIATES;
use crate::pki::signature::verify_signature;

const NOTICE_DAYS: u32 = 30;
const YEAR_DAYS: u32 = 365;

/// 30 days before the end of a certificate for a year or more, and in proportion for a shorter one.
pub fn expiry_warning_at(certificate: &Certificate) -> SystemTime {
    let day = (certificate.validity().lifetime() / YEAR_DAYS).min(Duration::from_hours(24));
    certificate.not_after().checked_sub(day * NOTICE_DAYS).unwrap_or(certificate.not_before())
}

/// The issuer of `certificate`, its issuer, and so on, as far as they are among the `sent` and the `trusted` ones.
///
/// A CA can have several certificates for one key. Verifiers prefer a trusted one, and then one that is still valid. But
/// if `certificate` ends together with one of them, then its issuer uses that one, and issues nothing beyond it.
pub fn issuers_above<'a>(
    certificate: &'a Certificate,
    sent: &'a [Certificate],
    trusted: &'a [Certificate],
) -> Vec<&'a Certificate> {
    let mut issuers: Vec<&Certificate> = Vec::new();
    let mut below = certificate;
    while issuers.len() <= MAX_INTERMEDIATES {
        let candidates = sent.iter().chain(trusted).filter(|ca| {
            let is_new = !ca.is_same_ca(certificate) && issuers.iter().all(|known| !known.is_same_ca(ca));
            is_new && below.names_as_issuer(ca) && verify_signature(below, ca).is_ok()
        });
        let best = candidates
            .max_by_key(|ca| (ca.not_after() == certificate.not_after(), trusted.contains(ca), ca.not_after()));
        let Some(issuer) = best else { break };
        issuers.push(issuer);
        below = issuer;
    }
    issuers
}
