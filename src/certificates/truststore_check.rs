//! Checks whether Kafka trusts a leaf with the truststore beside it.

use std::time::SystemTime;

use crate::base::{Finding, HasReason, Reason};
use crate::certificates::bundle::CertificateBundle;
use crate::certificates::requirements::LeafAudience;
use crate::pki;
use crate::pki::{Certificate, ChainVerifyError, MAX_INTERMEDIATES};

pub(crate) fn check_trust(bundle: &CertificateBundle, audience: LeafAudience, now: SystemTime) -> Vec<Finding> {
    let mut findings = Vec::from_iter(order_finding(bundle));
    let is_in_order = findings.is_empty();
    let leaf = bundle.leaf();
    let name = fingerprint_and_subject(leaf);
    let mut anchors = bundle.anchors().to_vec();
    if audience == LeafAudience::Clients && !anchors.is_empty() {
        // The truststore of clients is unknown. The chain is verified up to its last certificate.
        anchors.extend(bundle.intermediates().last().cloned());
    }
    let bundle = &bundle.with_anchors(anchors);
    if bundle.was_reordered {
        // The file should still be corrected, because other programs use its first certificate as the leaf.
        let message = format!(
            "the certificate file is not in order; it is installed with the leaf certificate {name} first, followed by \
             its issuers"
        );
        findings.push(Finding::warning(Reason::ChainReordered, message));
    }
    // Validity is already reported, so trust is verified for a time at which the whole chain is valid.
    match pki::verify_chain(leaf, bundle.intermediates(), bundle.anchors(), bundle.valid_time(now), None) {
        Ok(()) if is_in_order => {
            findings.extend(java_finding(bundle, audience));
            findings.extend(usage_warning(bundle, audience));
        }
        Ok(()) => {}
        Err(ChainVerifyError::NoAnchors) => {
            // Kafka does not start (`No matching CERTIFICATE entries in PEM file`).
            let message = "there are no trust anchors: put a CA certificate in ca.crt, or in a file listed in the \
                setting certificates.<name>.trust";
            findings.push(Finding::refusal(Reason::TrustAnchorsMissing, message));
        }
        Err(ChainVerifyError::UnknownIssuer { .. }) if audience != LeafAudience::Clients && is_in_order => {
            findings.push(untrusted_leaf_finding(bundle));
        }
        // A chain that is out of order is already reported, and its missing issuer is a consequence.
        Err(ChainVerifyError::UnknownIssuer { .. }) => {}
        // The validity periods do not overlap. The certificate that is not valid now is already reported.
        Err(ChainVerifyError::Expired | ChainVerifyError::NotYetValid) => {}
        // Already reported too.
        Err(ChainVerifyError::SignatureAlgorithm { .. })
            if bundle.needed_chain().any(|certificate| weak_signature(certificate).is_some()) => {}
        Err(error) => {
            let message = format!("certificate {name} does not verify against the truststore: {error}");
            findings.push(Finding::refusal(error.reason(), message));
        }
    }
    findings
}

/// The certificates with which Kafka cannot load its keystore or its truststore.
pub(crate) fn unloadable_certificates(bundle: &CertificateBundle) -> Vec<Finding> {
    let chain = bundle.chain().map(|certificate| (certificate, Reason::CertificateInvalid, "certificate"));
    let anchors = bundle.anchors().iter().map(|anchor| (anchor, Reason::TrustAnchorInvalid, "trust anchor"));
    let finding = |(certificate, reason, role)| {
        let defect = pki::java_parse_defect(certificate)?;
        let message = format!("{role} {} {defect}, so Kafka cannot load it", subject_or_fingerprint(certificate));
        Some(Finding::refusal(reason, message))
    };
    chain.chain(anchors).filter_map(finding).collect()
}

/// Kafka starts with a leaf for clients that Java rejects, and clients in other languages can connect.
fn java_finding(bundle: &CertificateBundle, audience: LeafAudience) -> Option<Finding> {
    let error =
        pki::check_java_rules(bundle.leaf(), bundle.intermediates(), bundle.anchors(), audience.usages()).err()?;
    let name = fingerprint_and_subject(bundle.leaf());
    Some(match audience {
        LeafAudience::Peers | LeafAudience::PeersWithoutClientAuth => {
            Finding::refusal(error.reason(), format!("Kafka rejects certificate {name}: {error}"))
        }
        LeafAudience::Clients => {
            Finding::warning(error.reason(), format!("Java clients reject certificate {name}: {error}"))
        }
    })
}

/// Java ignores the extended key usage of a CA. OpenSSL and Go apply it to the leaf.
fn usage_warning(bundle: &CertificateBundle, audience: LeafAudience) -> Option<Finding> {
    bundle.needed_chain().skip(1).find_map(|ca| {
        let usage = audience.usages().iter().find(|usage| !ca.allows(**usage))?;
        let message = format!(
            "the extended key usage of CA {} does not include {usage}; Kafka accepts this CA, but programs that use \
             OpenSSL do not",
            subject_or_fingerprint(ca)
        );
        Some(Finding::warning(Reason::ChainUsageNotAllowed, message))
    })
}

/// Java's `KeyStore` rejects a chain that is not in order (`Certificate chain is not valid`), and Kafka does not start.
pub(crate) fn order_finding(bundle: &CertificateBundle) -> Option<Finding> {
    let error = pki::check_chain_order(bundle.chain()).err()?;
    Some(Finding::refusal(error.reason(), format!("the chain is not in order: {error}")))
}

/// Follows the issuer names from the leaf upwards, to report where the chain ends.
fn untrusted_leaf_finding(bundle: &CertificateBundle) -> Finding {
    let needed = bundle.needed_chain().count() - 1;
    if needed > MAX_INTERMEDIATES {
        let message = format!("the chain has {needed} CAs below a trust anchor, expected at most {MAX_INTERMEDIATES}");
        return Finding::refusal(Reason::ChainNotVerified, message);
    }
    let mut last = bundle.leaf();
    // Each certificate is used at most once.
    for _ in bundle.intermediates() {
        let next = bundle.intermediates().iter().find(|next| last.names_as_issuer(next) && *next != last);
        last = next.filter(|_| !last.is_self_issued()).unwrap_or(last);
    }
    let end = subject_or_fingerprint(last);
    if last.is_self_issued() {
        // Kafka's check of its own stores at start fails (`PKIX path building failed`).
        let leaf = fingerprint_and_subject(bundle.leaf());
        let message = format!("the truststore does not trust certificate {leaf}: its chain ends at root {end}");
        return Finding::refusal(Reason::IssuerNotTrusted, message);
    }
    // Peers that do not have the missing CA certificate cannot build a path.
    let wanted = last.issuer();
    let message =
        format!("the chain ends at {end}, whose issuer {wanted} is neither in the chain nor in the truststore");
    Finding::refusal(Reason::ChainIncomplete, message)
}

/// The hash of the certificate's signature, if it is weak. The self-signature of a root is never verified.
pub(crate) fn weak_signature(certificate: &Certificate) -> Option<&'static str> {
    certificate.weak_signature().filter(|_| !certificate.is_self_issued())
}

pub(crate) fn fingerprint_and_subject(certificate: &Certificate) -> String {
    format!("{} ({})", certificate.fingerprint().short(), subject_or_fingerprint(certificate))
}

pub fn subject_or_fingerprint(certificate: &Certificate) -> String {
    match certificate.subject() {
        "" => certificate.fingerprint().short(),
        subject => subject.replace(char::is_control, " "),
    }
}
