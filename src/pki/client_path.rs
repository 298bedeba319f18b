//! Verifies the leaf of a server up to a self-signed root, by the rules of both Java and OpenSSL.

use std::cmp::Reverse;
use std::time::SystemTime;

use x509_parser::x509::X509Version;

use crate::base::{HasReason, Reason, ReportedError};
use crate::pki::ca_directory::with_roots;
use crate::pki::certificate::Certificate;
use crate::pki::java_rules::{check_java_rules, java_parse_defect};
use crate::pki::path::{ChainVerifyError, check_critical_extensions, check_issuer, signed_path, verify_chain};
use crate::pki::signature::{SignatureError, verify_signature};
use crate::pki::validity::timestamp;

/// `known` has the CAs that the server sends, and those that the client trusts. Without a root among them, the reason
/// is [`Reason::ChainIncomplete`].
pub(crate) fn verify_to_root(leaf: &Certificate, known: &[Certificate], now: SystemTime) -> Result<(), ReportedError> {
    let mut above = with_roots(std::slice::from_ref(leaf), known).split_off(1);
    let highest = above.last().unwrap_or(leaf).issuer().to_owned();
    // Of the certificates of a renewed CA, clients prefer one that is still valid.
    above.sort_by_key(|ca| Reverse(ca.not_after()));
    let (roots, between): (Vec<_>, Vec<_>) = above.into_iter().partition(is_root);

    let reported = |error| match error {
        ChainVerifyError::NoAnchors | ChainVerifyError::UnknownIssuer { .. } => {
            let message = format!(
                "the certificate of {highest} is missing: put all CAs up to a self-signed root in ca.crt or \
                 client-roots.crt"
            );
            ReportedError::new(Reason::ChainIncomplete, message)
        }
        error => ReportedError::new(error.reason(), error),
    };
    let path = signed_path(leaf, &between, &roots).map_err(reported)?;
    let root = *path.anchors.first().ok_or(ChainVerifyError::NoAnchors).map_err(reported)?;
    let between = Vec::from_iter(path.certificates.iter().skip(1).copied().cloned());
    between.iter().chain([root]).try_for_each(|ca| check_ca(ca, now))?;

    verify_chain(leaf, &between, &roots, now, None).map_err(reported)?;
    check_java_rules(leaf, &between, &roots, &[])?;

    // Unlike Java, OpenSSL applies the extensions of a root.
    if root.parsed().version() == X509Version::V3 {
        check_critical_extensions(root).map_err(reported)?;
        check_issuer(root, &path.certificates).map_err(reported)?;
    }
    Ok(())
}

pub(crate) fn check_ca_dates(ca: &Certificate, now: SystemTime) -> Result<(), ReportedError> {
    if ca.validity().is_valid_at(now) {
        return Ok(());
    }
    let [start, end] = [ca.not_before(), ca.not_after()].map(timestamp);
    let message = format!("the CA {} is valid only from {start} to {end}", ca.subject());
    Err(ReportedError::new(Reason::CaCertificateInvalid, message))
}

/// The algorithm of a root's own signature does not matter, and old roots have SHA-1.
pub(crate) fn is_root(ca: &Certificate) -> bool {
    ca.is_self_issued() && verify_signature(ca, ca) != Err(SignatureError::Invalid)
}

fn check_ca(ca: &Certificate, now: SystemTime) -> Result<(), ReportedError> {
    check_ca_dates(ca, now)?;

    let subject = ca.subject();
    if let Some(defect) = java_parse_defect(ca) {
        return Err(ReportedError::new(Reason::CertificateInvalid, format!("the CA {subject} {defect}")));
    }
    // OpenSSL does not take anyExtendedKeyUsage in its place.
    if matches!(ca.parsed().extended_key_usage(), Ok(Some(usages)) if !usages.value.server_auth) {
        let message = format!("the extended key usage of the CA {subject} lacks serverAuth");
        return Err(ReportedError::new(Reason::ChainUsageNotAllowed, message));
    }
    Ok(())
}
