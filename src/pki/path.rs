//! Finds and verifies the path from a leaf to a trust anchor (RFC 5280, section 6), for the preflight check and for the
//! agent's handshakes.
//!
//! The agent must accept the PKIs that Kafka accepts. webpki follows the rules for public web servers: it rejects
//! critical policies, constraints on subjects and URIs, most RSA-PSS signatures, and leaves of version 1. So the rules
//! here are those of Java's `PKIXCertPathValidator`, and the case `java/preflight-oracle/certificates` compares the
//! two. Unlike Java, they also apply the name constraints of a trust anchor.

use std::time::SystemTime;

use x509_parser::extensions::ParsedExtension;
use x509_parser::x509::X509Version;

use crate::base::{ErrorClass, HasReason, Reason, ReportedError};
use crate::pki::certificate::{Certificate, ExtendedKeyUsage};
use crate::pki::name_constraints::{NameSubtrees, constrained_names, describe_name};
use crate::pki::policies::check_policies;
use crate::pki::signature::{SignatureError, verify_signature};

/// Why a chain does not verify. All errors that no caller handles are in `Other`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChainVerifyError {
    #[error("no trust anchors")]
    NoAnchors,
    #[error("no path from {subject:?}, issued by {issuer:?}, to a trust anchor")]
    UnknownIssuer { subject: String, issuer: String },
    #[error("a certificate in the chain has expired")]
    Expired,
    #[error("a certificate in the chain is not yet valid")]
    NotYetValid,
    /// SHA-1, MD5 or an unknown algorithm.
    #[error("certificate {subject:?} is signed with {algorithm}, expected RSA or ECDSA with SHA-256 or better")]
    SignatureAlgorithm { subject: String, algorithm: String },
    #[error(transparent)]
    Other(ReportedError),
}

impl HasReason for ChainVerifyError {
    fn reason(&self) -> Reason {
        match self {
            Self::NoAnchors => Reason::TrustAnchorsMissing,
            Self::UnknownIssuer { .. } => Reason::IssuerNotTrusted,
            Self::Expired => Reason::CertificateExpired,
            Self::NotYetValid => Reason::CertificateNotYetValid,
            Self::SignatureAlgorithm { .. } => Reason::ChainSignatureAlgorithmUnsupported,
            Self::Other(error) => error.reason(),
        }
    }

    fn class(&self) -> ErrorClass {
        ErrorClass::retry_if(matches!(self, Self::NotYetValid))
    }
}

/// Certificates of which each is signed by the next.
pub(crate) struct SignedPath<'a> {
    /// The leaf first, without a trust anchor.
    pub(crate) certificates: Vec<&'a Certificate>,
    /// The trust anchors whose key has signed the last one. A CA that was renewed with its key gives several.
    pub(crate) anchors: Vec<&'a Certificate>,
}

/// How many intermediates are used to verify a chain. With the leaf they are eight certificates, the most that a Java
/// server accepts from a client (`jdk.tls.server.maxInboundCertificateChainLength`).
pub const MAX_INTERMEDIATES: usize = 7;

/// For one certificate and the constraints of one CA. Each name is compared with each constraint.
const MAX_NAME_COMPARISONS: usize = 250_000;

/// It names revocation lists, which neither Kafka nor the agent reads.
pub(crate) const CRL_DISTRIBUTION_POINTS: &str = "2.5.29.31";

/// The extensions that may be critical: key usage, alternative names, basic constraints, name constraints, policies,
/// policy mappings, policy constraints, extended key usage, and the inhibition of anyPolicy.
const PROCESSED_EXTENSIONS: [&str; 9] = [
    "2.5.29.15",
    "2.5.29.17",
    "2.5.29.19",
    "2.5.29.30",
    "2.5.29.32",
    "2.5.29.33",
    "2.5.29.36",
    "2.5.29.37",
    "2.5.29.54",
];

/// Verifies signatures, dates, usage and constraints from `leaf` through `intermediates` to one of `anchors`, as a
/// peer does in a handshake, except for the host name. Without `usage`, any usage is accepted.
///
/// As in Java, the dates of trust anchors and the extended key usages of CAs are ignored.
pub fn verify_chain(
    leaf: &Certificate,
    intermediates: &[Certificate],
    anchors: &[Certificate],
    now: SystemTime,
    usage: Option<ExtendedKeyUsage>,
) -> Result<(), ChainVerifyError> {
    let SignedPath { certificates, anchors } = signed_path(leaf, intermediates, anchors)?;
    let mut below = Vec::new();
    for &certificate in &certificates {
        if now < certificate.not_before() {
            return Err(ChainVerifyError::NotYetValid);
        }
        if certificate.not_after() < now {
            return Err(ChainVerifyError::Expired);
        }
        check_critical_extensions(certificate)?;
        if !below.is_empty() {
            check_issuer(certificate, &below)?;
            check_names(certificate, &below)?;
        }
        below.push(certificate);
    }
    let results = anchors.iter().map(|anchor| check_anchor(anchor, &certificates));
    results.reduce(Result::or).unwrap_or(Err(ChainVerifyError::NoAnchors))?;
    check_policies(&certificates).map_err(|message| other(Reason::ChainConstraintViolated, message))?;
    match usage {
        Some(usage) if !leaf.allows(usage) => {
            Err(other(Reason::ChainUsageNotAllowed, format!("the certificate does not allow {usage}")))
        }
        Some(_) | None => Ok(()),
    }
}

/// Whether the leaves of `ca` lead to one of `anchors`, at any time. `chain` has CAs above it.
pub(crate) fn is_anchored(ca: &Certificate, chain: &[Certificate], anchors: &[Certificate]) -> bool {
    anchors.iter().any(|anchor| anchor.is_same_ca(ca)) || signed_path(ca, chain, anchors).is_ok()
}

/// Follows the signatures from the leaf to the first trust anchor. Each intermediate is used at most once and no choice
/// is revised, so the work for a chain from a peer is limited.
pub(crate) fn signed_path<'a>(
    leaf: &'a Certificate,
    intermediates: &'a [Certificate],
    anchors: &'a [Certificate],
) -> Result<SignedPath<'a>, ChainVerifyError> {
    if anchors.is_empty() {
        return Err(ChainVerifyError::NoAnchors);
    }
    let mut unused: Vec<&Certificate> = intermediates.iter().take(MAX_INTERMEDIATES).collect();
    let mut certificates = vec![leaf];
    let mut last = leaf;
    loop {
        let mut error =
            ChainVerifyError::UnknownIssuer { subject: leaf.subject().into(), issuer: leaf.issuer().into() };
        let mut has_signed = |issuer: &Certificate| {
            last.names_as_issuer(issuer)
                && verify_signature(last, issuer).map_err(|cause| error = signature_error(cause, last)).is_ok()
        };
        let anchors: Vec<&Certificate> = anchors.iter().filter(|anchor| has_signed(anchor)).collect();
        if !anchors.is_empty() {
            return Ok(SignedPath { certificates, anchors });
        }
        let Some(position) = unused.iter().position(|issuer| has_signed(issuer)) else { return Err(error) };
        last = unused.remove(position);
        certificates.push(last);
    }
}

fn signature_error(cause: SignatureError, certificate: &Certificate) -> ChainVerifyError {
    let subject = certificate.subject();
    let issuer = certificate.issuer();
    let unusable_key = |reason, kind| {
        let want = "expected RSA of 2048 to 8192 bits, or ECDSA on P-256, P-384 or P-521";
        other(reason, format!("the key of CA {issuer:?} is {kind}, {want}"))
    };
    match cause {
        // A trust anchor or intermediate has the issuer's name but another key.
        SignatureError::Invalid => other(
            Reason::ChainSignatureInvalid,
            format!("the signature of {subject:?} was not made with the key of {issuer:?}"),
        ),
        SignatureError::AlgorithmUnsupported(algorithm) => {
            ChainVerifyError::SignatureAlgorithm { subject: subject.to_owned(), algorithm }
        }
        SignatureError::IssuerKeyWeak(kind) => unusable_key(Reason::KeyTooWeak, kind),
        SignatureError::IssuerKeyUnsupported(kind) => unusable_key(Reason::KeyAlgorithmUnsupported, kind),
    }
}

pub(crate) fn check_critical_extensions(certificate: &Certificate) -> Result<(), ChainVerifyError> {
    for extension in certificate.parsed().iter_extensions().filter(|extension| extension.critical) {
        let oid = extension.oid.to_id_string();
        let is_known = PROCESSED_EXTENSIONS.contains(&oid.as_str()) || oid == CRL_DISTRIBUTION_POINTS;
        if !is_known || matches!(extension.parsed_extension(), ParsedExtension::ParseError { .. }) {
            return Err(ChainVerifyError::Other(critical_extension_error(certificate, &oid)));
        }
    }
    Ok(())
}

pub(crate) fn critical_extension_error(certificate: &Certificate, oid: &str) -> ReportedError {
    let subject = certificate.subject();
    let message = format!("certificate {subject:?} has the critical extension {oid}, which Java cannot process");
    ReportedError::new(Reason::CriticalExtensionUnsupported, message)
}

/// `below` has the certificates of the path below `ca`, the leaf first.
pub(crate) fn check_issuer(ca: &Certificate, below: &[&Certificate]) -> Result<(), ChainVerifyError> {
    let subject = ca.subject();
    if let Some(defect) = ca.issuer_defect() {
        return Err(other(Reason::IssuerNotCa, format!("the issuer {subject:?} is not a CA: {defect}")));
    }
    let cas_below = counted(below).count() - 1;
    match ca.path_length() {
        Some(limit) if (limit as usize) < cas_below => {
            let message = format!(
                "the path length of CA {subject:?} allows {limit} CAs below it, not {cas_below} (pathlen:{limit})"
            );
            Err(other(Reason::ChainConstraintViolated, message))
        }
        Some(_) | None => Ok(()),
    }
}

/// As in Java, a certificate that is no CA is an anchor only for itself. One of version 1 has no extension to tell that.
fn check_anchor(anchor: &Certificate, below: &[&Certificate]) -> Result<(), ChainVerifyError> {
    let is_exempt = below == [anchor] || anchor.parsed().version() != X509Version::V3;
    if !is_exempt && let Some(defect) = anchor.issuer_defect() {
        return Err(other(
            Reason::TrustAnchorInvalid,
            format!(
                "trust anchor {:?} is not a CA: {defect}; use a CA certificate as the trust anchor",
                anchor.subject()
            ),
        ));
    }
    check_names(anchor, below)
}

fn check_names(ca: &Certificate, below: &[&Certificate]) -> Result<(), ChainVerifyError> {
    let violated = |defect: &str| {
        other(Reason::ChainConstraintViolated, format!("the name constraints of CA {:?} {defect}", ca.subject()))
    };
    let x509 = ca.parsed();
    let subtrees = NameSubtrees::of(&x509).ok_or_else(|| violated("are malformed"))?;
    let constraints = subtrees.bases().count();
    if constraints == 0 {
        return Ok(());
    }
    for certificate in counted(below) {
        let x509 = certificate.parsed();
        let names = constrained_names(&x509);
        if names.len().saturating_mul(constraints) > MAX_NAME_COMPARISONS {
            return Err(violated(&format!("need more than {MAX_NAME_COMPARISONS} comparisons with the names")));
        }
        if let Some(name) = names.iter().find(|name| !subtrees.allow(name)) {
            return Err(violated(&format!("do not allow the {}", describe_name(name))));
        }
    }
    Ok(())
}

/// The certificates to which constraints apply: the leaf, and all CAs except those that link two keys of one CA.
pub(crate) fn counted<'a>(path: &[&'a Certificate]) -> impl Iterator<Item = &'a Certificate> {
    let numbered = path.iter().copied().enumerate();
    numbered.filter(|(index, certificate)| *index == 0 || !certificate.is_self_issued()).map(|(_, counted)| counted)
}

fn other(reason: Reason, message: impl std::fmt::Display) -> ChainVerifyError {
    ChainVerifyError::Other(ReportedError::new(reason, message))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{
        BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose,
        SanType,
    };

    use super::*;
    use crate::base::HasReason;
    use crate::pki::testing;
    use crate::pki::testing::{TestCertificate, certificates, critical_extension};

    fn verified(
        leaf: &TestCertificate,
        between: &[&TestCertificate],
        anchors: &[&TestCertificate],
        usage: Option<ExtendedKeyUsage>,
    ) -> String {
        match verify_chain(&leaf.certificate, &certificates(between), &certificates(anchors), testing::now(), usage) {
            Ok(()) => "verified".to_owned(),
            Err(error) => error.reason().to_string(),
        }
    }

    #[test]
    fn untrusted_chains_have_distinct_errors() {
        let root = testing::root("root");
        let middle = root.sign(testing::ca_params("middle"));
        let leaf = middle.sign(testing::leaf_params("node", &["a"]));
        let stranger = testing::root("stranger");
        let namesake = testing::root("root");
        for usage in [None, Some(ExtendedKeyUsage::ServerAuth), Some(ExtendedKeyUsage::ClientAuth)] {
            let check = |between: &[&TestCertificate], anchors: &[&TestCertificate], want| {
                assert_eq!(verified(&leaf, between, anchors, usage), want);
            };
            check(&[&middle], &[&root], "verified");
            check(&[&middle, &root], &[&stranger, &root], "verified");
            check(&[], &[&middle], "verified");
            check(&[], &[&root], "IssuerNotTrusted");
            check(&[&middle], &[&stranger], "IssuerNotTrusted");
            check(&[&middle], &[&namesake], "ChainSignatureInvalid");
            check(&[&middle], &[], "TrustAnchorsMissing");
        }
        assert_eq!(verified(&middle, &[], &[&root], None), "verified");
        let below_leaf = leaf.sign(testing::leaf_params("below", &["b"]));
        assert_eq!(verified(&below_leaf, &[&leaf, &middle], &[&root], None), "IssuerNotCa");
        assert_eq!(verified(&below_leaf, &[], &[&leaf], None), "TrustAnchorInvalid");
    }

    #[test]
    fn only_the_first_intermediates_are_verified() {
        let (root, other) = (testing::root("root"), testing::root("other"));
        let middle = root.sign(testing::ca_params("middle"));
        let leaf = middle.sign(testing::leaf_params("node", &["a"]));
        let check = |others: usize, want| {
            let mut between = vec![&other; others];
            between.push(&middle);
            assert_eq!(verified(&leaf, &between, &[&root], None), want, "{others}");
        };
        check(MAX_INTERMEDIATES - 1, "verified");
        check(MAX_INTERMEDIATES, "IssuerNotTrusted");
    }

    #[test]
    fn dates_usages_and_constraints_have_distinct_errors() {
        let root = testing::root("root");
        let check = |leaf: &TestCertificate, between: &[&TestCertificate], usage, want| {
            assert_eq!(verified(leaf, between, &[&root], usage), want);
        };
        let mut params = testing::leaf_params("node", &["a"]);
        params.not_after = (testing::now() - testing::days(0) - Duration::from_secs(1)).into();
        check(&root.sign(params.clone()), &[], None, "CertificateExpired");
        params.not_before = (testing::now() + Duration::from_secs(1)).into();
        params.not_after = (testing::now() + testing::days(1)).into();
        check(&root.sign(params), &[], None, "CertificateNotYetValid");

        let mut server_only = testing::ca_params("server only");
        server_only.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let server_only = root.sign(server_only);
        let leaf = server_only.sign(testing::leaf_params("node", &["a"]));
        check(&leaf, &[&server_only], Some(ExtendedKeyUsage::ClientAuth), "verified");
        let mut params = testing::leaf_params("node", &["a"]);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let leaf = server_only.sign(params);
        check(&leaf, &[&server_only], Some(ExtendedKeyUsage::ServerAuth), "verified");
        check(&leaf, &[&server_only], Some(ExtendedKeyUsage::ClientAuth), "ChainUsageNotAllowed");
        check(&leaf, &[&server_only], None, "verified");

        let mut last = testing::ca_params("last");
        last.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        let last = root.sign(last);
        let beyond = last.sign(testing::ca_params("beyond"));
        let leaf = beyond.sign(testing::leaf_params("node", &["a"]));
        check(&leaf, &[&beyond, &last], None, "ChainConstraintViolated");
    }

    /// The result for a leaf below an intermediate, with changed parameters of both.
    fn verified_with(change: impl FnOnce(&mut CertificateParams, &mut CertificateParams)) -> String {
        let mut ca = testing::ca_params("middle");
        let mut leaf = testing::leaf_params("node", &["a.corp"]);
        change(&mut ca, &mut leaf);
        let root = testing::root("root");
        let middle = root.sign(ca);
        let leaf = middle.sign(leaf).certificate;
        let result = verify_chain(&leaf, &[middle.certificate], &[root.certificate], testing::now(), None);
        result.map_or_else(|error| format!("{}: {error}", error.reason()), |()| "verified".to_owned())
    }

    #[test]
    fn constraints_on_subjects_and_uris_are_evaluated() {
        let forbidden = "ChainConstraintViolated: the name constraints of CA \"CN=middle\" do not allow the";
        let with_organization = |organization: &str| {
            verified_with(|ca, leaf| {
                // It permits O=CORP, as a PrintableString.
                let subtree =
                    b"\x30\x17\xa0\x15\x30\x13\xa4\x11\x30\x0f\x31\x0d\x30\x0b\x06\x03\x55\x04\x0a\x13\x04CORP";
                ca.custom_extensions = vec![critical_extension(&[2, 5, 29, 30], subtree)];
                leaf.distinguished_name = DistinguishedName::new();
                leaf.distinguished_name.push(DnType::OrganizationName, organization);
                leaf.distinguished_name.push(DnType::CommonName, "node");
            })
        };
        assert_eq!(with_organization("Corp"), "verified");
        assert_eq!(with_organization("Other"), format!("{forbidden} subject \"CN=node,O=Other\""));
        let with_uri = |uri: &str| {
            verified_with(|ca, leaf| {
                let subtree = b"\x30\x10\xa0\x0e\x30\x0c\x86\x0atd.example";
                ca.custom_extensions = vec![critical_extension(&[2, 5, 29, 30], subtree)];
                leaf.subject_alt_names.push(SanType::URI(uri.try_into().unwrap()));
            })
        };
        assert_eq!(with_uri("spiffe://td.example/kafka"), "verified");
        assert_eq!(with_uri("spiffe://other/kafka"), format!("{forbidden} URI \"spiffe://other/kafka\""));
        let malformed = verified_with(|ca, _| {
            ca.custom_extensions = vec![critical_extension(&[2, 5, 29, 30], b"\x30\x04\xa0\x02\x05\x00")];
        });
        assert_eq!(malformed, "ChainConstraintViolated: the name constraints of CA \"CN=middle\" are malformed");
    }

    #[test]
    fn name_constraints_of_a_trust_anchor_apply() {
        let mut params = testing::ca_params("root");
        params.name_constraints = Some(testing::permitted_domain("corp"));
        let root = TestCertificate::self_signed(params, &rcgen::PKCS_ECDSA_P256_SHA256);
        let middle = root.sign(testing::ca_params("middle"));
        for (host, want) in [("a.corp", "verified"), ("a.other", "ChainConstraintViolated")] {
            assert_eq!(verified(&middle.sign(testing::leaf_params("node", &[host])), &[&middle], &[&root], None), want);
        }
    }

    #[test]
    fn errors_name_the_extension() {
        let unknown = critical_extension(&[1, 3, 6, 1, 4, 1, 55555, 9], &[5, 0]);
        let want = |subject| {
            format!(
                "CriticalExtensionUnsupported: certificate \"CN={subject}\" has the critical extension \
                 1.3.6.1.4.1.55555.9, which Java cannot process"
            )
        };
        assert_eq!(verified_with(|_, leaf| leaf.custom_extensions = vec![unknown.clone()]), want("node"));
        assert_eq!(verified_with(|ca, _| ca.custom_extensions = vec![unknown.clone()]), want("middle"));
        assert_eq!(
            verified_with(|ca, _| ca.key_usages = vec![KeyUsagePurpose::DigitalSignature]),
            "IssuerNotCa: the issuer \"CN=middle\" is not a CA: its key usage does not allow keyCertSign"
        );
    }

    #[test]
    fn old_and_differently_encoded_cas_verify() {
        for name in ["version-1", "printable-issuer", "pss-longest-salt"] {
            let [leaf, root] = testing::leaf_and_root(name);
            assert_eq!(verify_chain(&leaf, &[], &[root], leaf.not_before(), None), Ok(()), "{name}");
        }
        let [leaf, root] = testing::leaf_and_root("rsa1024-ca");
        let error = verify_chain(&leaf, &[], &[root], leaf.not_before(), None).unwrap_err();
        assert_eq!(error.reason(), Reason::KeyTooWeak);
        assert!(error.to_string().starts_with("the key of CA \"CN=root\" is RSA of 1024 bits, expected "), "{error}");
    }
}
