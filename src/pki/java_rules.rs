//! The rules by which Java rejects a certificate that other TLS libraries accept.
//!
//! The preflight check applies them. The agent's handshakes do not, because a listener for other clients works with
//! such a certificate.

use std::net::IpAddr;

use x509_parser::asn1_rs::Tag;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::oid_registry::OID_KEY_TYPE_EC_PUBLIC_KEY;
use x509_parser::prelude::{X509Certificate, X509Version};

use crate::base::{HasReason, Reason, ReportedError};
use crate::pki::certificate::{Certificate, ExtendedKeyUsage};
use crate::pki::hostname::Host;
use crate::pki::name_constraints::{NameSubtrees, constrained_names, describe_name};
use crate::pki::path::{CRL_DISTRIBUTION_POINTS, SignedPath, counted, critical_extension_error, signed_path};

/// Why Java cannot parse the certificate (`X509CertInfo`). Kafka then cannot load the store that contains it, even if
/// no chain needs it.
pub fn java_parse_defect(certificate: &Certificate) -> Option<&'static str> {
    let x509 = certificate.parsed();
    let has_critical_names = matches!(x509.subject_alternative_name(), Ok(Some(names)) if names.critical);
    let key = &x509.public_key().algorithm;
    let has_named_curve = key.parameters.as_ref().is_some_and(|curve| curve.tag() == Tag::Oid);
    if certificate.issuer().is_empty() {
        Some("has an empty issuer name (its CA has no subject)")
    } else if certificate.subject().is_empty() && !has_critical_names {
        Some("has an empty subject and no critical subject alternative names")
    } else if x509.extensions_map().is_err() {
        Some("has a duplicate extension")
    } else if key.algorithm == OID_KEY_TYPE_EC_PUBLIC_KEY && !has_named_curve {
        Some("has an ECDSA key with explicit parameters instead of a named curve")
    } else if has_unparsable_constraint(&x509) {
        Some("has a critical name constraint with an empty email address, or with a URI that is not only a host")
    } else {
        None
    }
}

/// Why Java rejects a chain in order that `verify_chain` accepts, if its leaf has these usages.
pub fn check_java_rules(
    leaf: &Certificate,
    intermediates: &[Certificate],
    anchors: &[Certificate],
    usages: &[ExtendedKeyUsage],
) -> Result<(), ReportedError> {
    usages.iter().try_for_each(|usage| check_netscape_type(leaf, *usage))?;
    // `PKIXValidator` accepts a leaf that is in the truststore without further checks.
    if anchors.contains(leaf) {
        return Ok(());
    }
    let path = signed_path(leaf, intermediates, anchors).map_err(|error| ReportedError::new(error.reason(), error))?;
    check_rest_of_chain(&path, intermediates, anchors)?;
    let top = path.certificates.last().copied().unwrap_or(leaf);
    path.anchors.iter().map(|anchor| check_anchor(anchor, top)).reduce(Result::or).unwrap_or(Ok(()))?;
    let mut below = Vec::new();
    for &certificate in &path.certificates {
        let x509 = certificate.parsed();
        if x509.iter_extensions().any(|one| one.critical && one.oid.to_id_string() == CRL_DISTRIBUTION_POINTS) {
            return Err(critical_extension_error(certificate, CRL_DISTRIBUTION_POINTS));
        }
        counted(&below).try_for_each(|constrained| check_further_names(certificate, constrained))?;
        below.push(certificate);
    }
    Ok(())
}

/// Whether `ca` is one of the anchors, or its `chain` leads to one that fits the authority key identifier. That can name
/// the serial number of a root, which changes when the root is renewed. OpenSSL has the same rule.
pub(crate) fn finds_anchor(ca: &Certificate, chain: &[Certificate], anchors: &[Certificate]) -> bool {
    if anchors.iter().any(|anchor| anchor.is_same_ca(ca)) {
        return true;
    }
    let Ok(path) = signed_path(ca, chain, anchors) else { return false };
    let top = path.certificates.last().copied().unwrap_or(ca);
    path.anchors.iter().any(|anchor| check_anchor(anchor, top).is_ok())
}

/// Whether a permitted domain is spelled only like `.example.com`. Java 17.0.11 matches no name with that; 17.0.15 does.
pub(crate) fn has_constraint_with_leading_dot(ca: &Certificate) -> bool {
    let x509 = ca.parsed();
    let Ok(Some(constraints)) = x509.name_constraints() else { return false };
    let permitted = Vec::from_iter(constraints.value.permitted_subtrees.iter().flatten().map(|subtree| &subtree.base));
    permitted.iter().any(|base| {
        let GeneralName::DNSName(name) = base else { return false };
        name.strip_prefix('.').is_some_and(|domain| !permitted.contains(&&GeneralName::DNSName(domain)))
    })
}

/// `RFC822Name` and `URIName.nameConstraint` throw an exception, which Java ignores only for other extensions.
fn has_unparsable_constraint(x509: &X509Certificate<'_>) -> bool {
    let is_unparsable = |base: &GeneralName<'_>| match base {
        GeneralName::RFC822Name(email) => email.is_empty(),
        GeneralName::URI(host) => host.is_empty() || host.contains([':', '/']),
        _ => false,
    };
    matches!(x509.name_constraints(), Ok(Some(extension)) if extension.critical)
        && NameSubtrees::of(x509).is_some_and(|subtrees| subtrees.bases().any(is_unparsable))
}

/// The extension `nsCertType` is in old templates of OpenSSL and Easy-RSA, and `EndEntityChecker` still applies it.
fn check_netscape_type(leaf: &Certificate, usage: ExtendedKeyUsage) -> Result<(), ReportedError> {
    for extension in leaf.parsed().iter_extensions() {
        let ParsedExtension::NSCertType(types) = extension.parsed_extension() else { continue };
        let (is_allowed, reason, name) = match usage {
            ExtendedKeyUsage::ServerAuth => (types.ssl_server(), Reason::ServerAuthMissing, "server"),
            ExtendedKeyUsage::ClientAuth => (types.ssl_client(), Reason::ClientAuthMissing, "client"),
        };
        if !is_allowed {
            let message = format!("its Netscape certificate type (nsCertType) does not include {name}");
            return Err(ReportedError::new(reason, message));
        }
    }
    Ok(())
}

/// `PKIXValidator` ends a chain before a certificate with the name and the key of a trust anchor. If the next one has
/// only the name, and the chain reaches a trust anchor later, it verifies the signature with the wrong key.
fn check_rest_of_chain(
    path: &SignedPath<'_>,
    intermediates: &[Certificate],
    anchors: &[Certificate],
) -> Result<(), ReportedError> {
    let rest = intermediates.get(path.certificates.len() - 1..).unwrap_or_default();
    let Some(next) = rest.first() else { return Ok(()) };
    let is_trusted = |ca: &Certificate| anchors.iter().any(|anchor| ca.is_same_ca(anchor));
    let has_trusted_issuer = |ca: &Certificate| anchors.iter().any(|anchor| ca.names_as_issuer(anchor));
    if !is_trusted(next) && (rest.iter().any(is_trusted) || rest.last().is_some_and(has_trusted_issuer)) {
        let subject = next.subject();
        let message = format!(
            "{subject:?} in its chain has the same name as a trust anchor but a different key: remove it from the chain"
        );
        return Err(ReportedError::new(Reason::ChainSignatureInvalid, message));
    }
    Ok(())
}

/// The rules of `PKIXValidator.verifyTrustAnchor` and `AdaptableX509CertSelector`. `anchor` has signed `issued`.
fn check_anchor(anchor: &Certificate, issued: &Certificate) -> Result<(), ReportedError> {
    let x509 = anchor.parsed();
    // Earlier versions have no extensions.
    if x509.version() != X509Version::V3 {
        return Ok(());
    }
    let subject = anchor.subject();
    if let Some(defect) = anchor.issuer_defect() {
        let message =
            format!("trust anchor {subject:?} is not a CA: {defect}; use a CA certificate as the trust anchor");
        return Err(ReportedError::new(Reason::TrustAnchorInvalid, message));
    }
    let key_id = anchor.key_identifier();
    for extension in issued.parsed().iter_extensions() {
        let ParsedExtension::AuthorityKeyIdentifier(named) = extension.parsed_extension() else { continue };
        let difference = if named.authority_cert_serial.is_some_and(|serial| serial != x509.raw_serial()) {
            "serial number"
        } else if named.key_identifier.as_ref().zip(key_id.as_deref()).is_some_and(|(named, id)| named.0 != id) {
            "key identifier"
        } else {
            continue;
        };
        let message = format!(
            "the authority key identifier of {:?} has a different {difference} from trust anchor {subject:?}: also add \
             that CA's certificate from before its renewal as a trust anchor",
            issued.subject()
        );
        return Err(ReportedError::new(Reason::IssuerNotTrusted, message));
    }
    Ok(())
}

/// `NameConstraintsExtension.verify` rejects names that it cannot compare. It also takes the common name for a host, in
/// a CA too, unless there is an alternative name of that kind.
fn check_further_names(ca: &Certificate, certificate: &Certificate) -> Result<(), ReportedError> {
    let violated = |defect: String| {
        let message = format!("the name constraints of CA {:?} {defect}", ca.subject());
        Err(ReportedError::new(Reason::ChainConstraintViolated, message))
    };
    let ca_x509 = ca.parsed();
    let subtrees = NameSubtrees::of(&ca_x509).unwrap_or_default();
    let x509 = certificate.parsed();
    if let Some(name) = constrained_names(&x509).iter().find(|name| subtrees.cannot_compare(name)) {
        return violated(format!("cannot be compared with the {}", describe_name(name)));
    }
    let common_name = x509.subject().iter_common_name().last().and_then(|name| name.as_str().ok()).unwrap_or_default();
    let is_allowed = match common_name.parse() {
        Ok(Host::Name(name)) if certificate.dns_names().is_empty() => subtrees.allow(&GeneralName::DNSName(&name)),
        Ok(Host::Address(address)) if certificate.ip_addresses().is_empty() => match address {
            IpAddr::V4(address) => subtrees.allow(&GeneralName::IPAddress(&address.octets())),
            IpAddr::V6(address) => subtrees.allow(&GeneralName::IPAddress(&address.octets())),
        },
        Ok(_) | Err(_) => true,
    };
    if is_allowed { Ok(()) } else { violated(format!("do not allow the common name {common_name:?} as a host")) }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, CustomExtension, DistinguishedName, IsCa, KeyUsagePurpose};

    use super::*;
    use crate::base::HasReason;
    use crate::pki::testing;
    use crate::pki::testing::{TestCertificate, certificates, critical_extension};

    const BOTH: [ExtendedKeyUsage; 2] = [ExtendedKeyUsage::ServerAuth, ExtendedKeyUsage::ClientAuth];

    fn root_with(change: impl FnOnce(&mut CertificateParams)) -> TestCertificate {
        let mut params = testing::ca_params("root");
        change(&mut params);
        TestCertificate::self_signed(params, &rcgen::PKCS_ECDSA_P256_SHA256)
    }

    fn leaf_of(issuer: &TestCertificate) -> TestCertificate {
        issuer.sign(testing::leaf_params("node", &["a.corp"]))
    }

    fn result(leaf: &TestCertificate, between: &[&TestCertificate], anchors: &[&TestCertificate]) -> String {
        let result = check_java_rules(&leaf.certificate, &certificates(between), &certificates(anchors), &BOTH);
        result.map_or_else(|error| format!("{}: {error}", error.reason()), |()| "accepted".to_owned())
    }

    #[test]
    fn certificates_that_java_cannot_parse_have_a_defect() {
        let defect = |issued: &TestCertificate| java_parse_defect(&issued.certificate).unwrap_or("none");
        let root = testing::root("root");
        assert_eq!(defect(&root), "none");
        let nameless = root_with(|params| params.distinguished_name = DistinguishedName::new());
        assert!(defect(&nameless).starts_with("has an empty issuer name"));
        // rcgen makes the alternative names critical if the subject is empty.
        for (hosts, want) in [(&["a"][..], "none"), (&[], "has an empty subject")] {
            let mut params = testing::leaf_params("node", hosts);
            params.distinguished_name = DistinguishedName::new();
            assert!(defect(&root.sign(params)).starts_with(want), "{hosts:?}");
        }
        let twice = root_with(|params| params.custom_extensions = vec![critical_extension(&[1, 2, 3], &[5, 0]); 2]);
        assert_eq!(defect(&twice), "has a duplicate extension");
        let with_scheme = critical_extension(&[2, 5, 29, 30], b"\x30\x11\xa0\x0f\x30\x0d\x86\x0bspiffe://td");
        assert!(defect(&root_with(|params| params.custom_extensions = vec![with_scheme])).contains("name constraint"));
    }

    #[test]
    fn trust_anchor_of_version_3_must_be_a_ca() {
        let check = |root: TestCertificate, defect: &str| {
            let want = format!(
                "TrustAnchorInvalid: trust anchor \"CN=root\" is not a CA: {defect}; use a CA certificate as the trust \
                 anchor"
            );
            assert_eq!(result(&leaf_of(&root), &[], &[&root]), want);
        };
        for is_ca in [IsCa::NoCa, IsCa::ExplicitNoCa] {
            check(root_with(|params| params.is_ca = is_ca), "its basic constraints do not have CA:TRUE");
        }
        let without_usage = root_with(|params| params.key_usages = vec![KeyUsagePurpose::CrlSign]);
        check(without_usage, "its key usage does not allow keyCertSign");
        let [leaf, old_root] = testing::leaf_and_root("version-1");
        assert_eq!(check_java_rules(&leaf, &[], &[old_root], &BOTH), Ok(()));
        let self_signed = root_with(|params| *params = testing::leaf_params("node", &["a"]));
        assert_eq!(result(&self_signed, &[], &[&self_signed]), "accepted");
    }

    #[test]
    fn renewed_anchor_must_match_the_authority_key_identifier() {
        let [leaf, renewed] = testing::leaf_and_root("renewed-ca");
        let error = check_java_rules(&leaf, &[], &[renewed], &BOTH).unwrap_err();
        assert!(error.to_string().contains("has a different serial number from trust anchor \"CN=root\""), "{error}");
    }

    #[test]
    fn netscape_type_must_name_each_usage() {
        let root = testing::root("root");
        let check = |bits: u8, want: &str| {
            let mut params = testing::leaf_params("node", &["a"]);
            params.custom_extensions =
                vec![CustomExtension::from_oid_content(&[2, 16, 840, 1, 113_730, 1, 1], vec![3, 2, 6, bits])];
            assert_eq!(result(&root.sign(params), &[], &[&root]), want);
        };
        check(0xc0, "accepted");
        check(0x40, "ClientAuthMissing: its Netscape certificate type (nsCertType) does not include client");
        check(0x80, "ServerAuthMissing: its Netscape certificate type (nsCertType) does not include server");
    }

    #[test]
    fn common_name_of_a_ca_counts_as_a_host() {
        let root = testing::root("root");
        let mut params = testing::ca_params("policy");
        params.name_constraints = Some(testing::permitted_domain("corp"));
        let policy = root.sign(params);
        let forbidden = "ChainConstraintViolated: the name constraints of CA \"CN=policy\" do not allow the common name \
                         \"issuing\" as a host";
        for (name, want) in [("Issuing CA", "accepted"), ("issuing", forbidden)] {
            let issuing = policy.sign(testing::ca_params(name));
            assert_eq!(result(&leaf_of(&issuing), &[&issuing, &policy], &[&root]), want);
        }
    }

    #[test]
    fn former_key_of_the_root_must_not_be_in_the_chain() {
        let (root, former) = (testing::root("root"), testing::root("root"));
        assert_eq!(result(&leaf_of(&root), &[&root], &[&root]), "accepted");
        assert!(result(&leaf_of(&root), &[&former], &[&root]).starts_with("ChainSignatureInvalid: \"CN=root\" in its"));
    }
}
