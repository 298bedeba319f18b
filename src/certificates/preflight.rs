//! Checks whether a fetched certificate will work in Kafka, before anything is written.
//!
//! Kafka itself checks little of this, and late (observed with Kafka 4.3.1 and 4.4.0). With an expired leaf or a
//! wrong key a broker fails at start, but a dedicated controller starts and fails in every handshake. A leaf whose
//! principal is not authorized ends the process at the next leader change. So all findings are reported together,
//! before the installation.

use std::time::SystemTime;

use crate::base::reporting::named;
use crate::base::{Finding, Reason};
use crate::certificates::bundle::CertificateBundle;
use crate::certificates::ca_expiry::ca_expiry;
use crate::certificates::listener_tls::check_listeners;
use crate::certificates::requirements::{CertificateRequirements, LeafAudience, PrincipalAuthorization};
use crate::certificates::truststore_check::{
    check_trust, fingerprint_and_subject, order_finding, subject_or_fingerprint, unloadable_certificates,
    weak_signature,
};
use crate::pki::{Certificate, ExtendedKeyUsage, KeyKind, expiry_warning_at, timestamp};

/// All findings at `now`, in the order key, leaf, chain, trust anchors, listeners. If the first certificate is not the leaf of
/// this node, that is the only finding about it.
pub fn preflight(bundle: &CertificateBundle, requirements: &CertificateRequirements, now: SystemTime) -> Vec<Finding> {
    let mut findings = Vec::from_iter(key_finding(bundle.key().kind()));
    if let Some(cause) = wrong_leaf_finding(bundle) {
        findings.push(cause);
        return findings;
    }
    check_leaf(bundle.leaf(), requirements, &mut findings);
    findings.extend(check_certificates(bundle, requirements, now));
    findings.extend(unloadable_certificates(bundle));
    findings.extend(check_trust(bundle, requirements.audience, now));
    findings.extend(check_listeners(bundle, &requirements.listeners));
    findings
}

fn key_finding(kind: &KeyKind) -> Option<Finding> {
    if kind.is_weak() {
        // TLS libraries reject such a key, including kraftlet's own probes.
        let wanted = format!("RSA of at least {} bits or ECDSA on P-256, P-384 or P-521", KeyKind::MIN_RSA_BITS);
        let message = format!("the key is {kind}, which is too weak, expected {wanted}");
        return Some(Finding::refusal(Reason::KeyTooWeak, message));
    }
    (!kind.is_supported_by_kafka()).then(|| {
        // Kafka exits with a misleading `Invalid RSA private key`.
        let wanted = "ECDSA on P-256, P-384 or P-521, or RSA of 2048 to 8192 bits, which Kafka can serve";
        Finding::refusal(Reason::KeyAlgorithmUnsupported, format!("the key is {kind}, expected {wanted}"))
    })
}

/// The finding if the first certificate is not the leaf of this node. Further findings would only be consequences.
fn wrong_leaf_finding(bundle: &CertificateBundle) -> Option<Finding> {
    let (key, leaf) = (bundle.key(), bundle.leaf());
    let is_of_key = |certificate: &Certificate| match key.public_key() {
        // kraftlet cannot load keys of some kinds. For those, only the kind is compared.
        [] => key.kind() == certificate.key_kind(),
        _ => key.matches(certificate),
    };
    let has_key = is_of_key(leaf);
    let has_key_later = !has_key && bundle.intermediates().iter().any(is_of_key);
    if has_key_later && let Some(finding) = order_finding(bundle) {
        return Some(finding);
    }
    let name = fingerprint_and_subject(leaf);
    if leaf.is_ca() {
        // With it a pod could issue certificates for any node of the cluster.
        return Some(Finding::refusal(Reason::LeafIsCa, format!("certificate {name} is a CA certificate")));
    }
    // Kafka loads such a pair without an error. Brokers then exit with `Invalid CertificateVerify signature`;
    // controllers start and fail in every handshake.
    (!has_key).then(|| Finding::refusal(Reason::KeyMismatch, format!("the key does not belong to certificate {name}")))
}

fn check_leaf(leaf: &Certificate, requirements: &CertificateRequirements, findings: &mut Vec<Finding>) {
    let name = leaf.fingerprint().short();
    for &usage in requirements.audience.usages().iter().filter(|usage| !leaf.allows(**usage)) {
        let reason = match usage {
            ExtendedKeyUsage::ServerAuth => Reason::ServerAuthMissing,
            ExtendedKeyUsage::ClientAuth => Reason::ClientAuthMissing,
        };
        let message = format!("the extended key usage of certificate {name} does not include {usage}");
        findings.push(Finding::refusal(reason, message));
    }
    if !leaf.allows_digital_signature() {
        // Java rejects handshakes with such a leaf.
        let message = format!("the key usage of certificate {name} does not allow digitalSignature");
        findings.push(Finding::refusal(Reason::DigitalSignatureNotAllowed, message));
    }
    for host in requirements.hosts.iter().filter(|host| !host.is_covered_by(leaf)) {
        // Peers and clients reject the leaf under this host name, and the node does not become ready.
        let names = leaf.host_names();
        let names = if names.is_empty() { "no names".to_owned() } else { names.join(", ") };
        let message = format!("certificate {name} does not cover host {host}; it has {names}");
        findings.push(Finding::refusal(Reason::HostNotCovered, message));
    }
    let principal = format!("User:{}", leaf.subject());
    match &requirements.authorization {
        PrincipalAuthorization::SuperUsers(super_users) if !super_users.contains(&principal) => {
            // Controllers respond with CLUSTER_AUTHORIZATION_FAILED, and the node exits at the next leader change.
            let principal = principal.replace(char::is_control, " ");
            let super_users = super_users.iter().map(String::as_str).collect::<Vec<_>>().join(";");
            let super_users = named("other principals", super_users);
            let message = if principal == "User:" {
                format!("certificate {name} has no subject: set a commonName, because super.users has {super_users}")
            } else {
                format!("principal {principal} is not a super user; super.users has {super_users}")
            };
            findings.push(Finding::refusal(Reason::PrincipalNotSuperUser, message));
        }
        PrincipalAuthorization::MappedExcept(_, super_users) if super_users.contains(&principal) => {}
        PrincipalAuthorization::MappedBy(key) | PrincipalAuthorization::MappedExcept(key, _) => {
            let name = fingerprint_and_subject(leaf);
            let message = format!(
                "{key} maps certificate {name} to another principal; kraftlet does not check that it is a super user"
            );
            findings.push(Finding::warning(Reason::PrincipalNotChecked, message));
        }
        PrincipalAuthorization::SuperUsers(_) | PrincipalAuthorization::NotChecked => {}
    }
}

/// Checks signatures and dates.
fn check_certificates(
    bundle: &CertificateBundle,
    requirements: &CertificateRequirements,
    now: SystemTime,
) -> Vec<Finding> {
    let mut needed = bundle.needed_chain().count();
    let has_trusted_issuer = |ca: &Certificate| bundle.anchors().iter().any(|anchor| ca.names_as_issuer(anchor));
    if requirements.audience == LeafAudience::Clients && !bundle.intermediates().last().is_some_and(has_trusted_issuer)
    {
        // Clients may trust the last CA itself, unless it is the leaf's issuer or leads to a known root.
        needed = needed.min(bundle.intermediates().len().max(2));
    }
    let mut findings = Vec::new();
    for certificate in bundle.chain().take(needed) {
        let subject = subject_or_fingerprint(certificate);
        if let Some(hash) = weak_signature(certificate) {
            // Current TLS libraries reject such a signature, and Java rejects MD5 in all cases.
            let message = format!("certificate {subject} is signed with {hash}, expected SHA-256 or better");
            findings.push(Finding::refusal(Reason::SignatureWeak, message));
        }
        if now < certificate.not_before() {
            // A broker exits with `CertificateNotYetValidException`. Often the clock of the machine is wrong.
            let (not_before, now) = (timestamp(certificate.not_before()), timestamp(now));
            let message = format!("certificate {subject} is not valid before {not_before}; the current time is {now}");
            findings.push(Finding::refusal(Reason::CertificateNotYetValid, message));
        } else if certificate.not_after() < now {
            // A broker exits with `CertificateExpiredException`. A controller starts, but no peer can connect to it.
            let (not_after, now) = (timestamp(certificate.not_after()), timestamp(now));
            let message = format!("certificate {subject} expired at {not_after}; the current time is {now}");
            findings.push(Finding::refusal(Reason::CertificateExpired, message));
        } else if certificate == bundle.leaf() && expiry_warning_at(certificate) <= now {
            findings.push(expiry_warning(certificate));
        }
    }
    for certificate in bundle.chain().skip(needed).filter(|certificate| !bundle.anchors().contains(certificate)) {
        if certificate.not_after() < now {
            let subject = subject_or_fingerprint(certificate);
            let message = format!(
                "certificate {subject} in the chain expired at {}; Kafka does not need it, but old clients may reject it",
                timestamp(certificate.not_after())
            );
            findings.push(Finding::warning(Reason::ChainCertificateUnneeded, message));
        }
    }
    // Java and the agent ignore the validity of a trust anchor, so this is no refusal.
    if let Some(condition) = ca_expiry(bundle, &[], requirements.ca_location, now) {
        findings.extend(condition.reason.known().map(|reason| Finding::warning(reason, condition.message.to_string())));
    }
    findings
}

/// The finding about a leaf that expires soon.
pub fn expiry_warning(certificate: &Certificate) -> Finding {
    let subject = subject_or_fingerprint(certificate);
    let message = format!("certificate {subject} expires at {}", timestamp(certificate.not_after()));
    Finding::warning(Reason::CertificateExpiresSoon, message)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyUsagePurpose};

    use super::*;
    use crate::certificates::ca_expiry::CaLocation;
    use crate::pki;
    use crate::pki::testing::TestCertificate;
    use crate::pki::{PrivateKey, testing};

    const SECOND: Duration = Duration::from_secs(1);
    const NO_ANCHORS: &str = "TrustAnchorsMissing: there are no trust anchors: put a CA certificate in ca.crt, or in a \
        file listed in the setting certificates.<name>.trust";

    fn requirements() -> CertificateRequirements {
        CertificateRequirements {
            hosts: ["kafka-0.kafka", "10.0.0.1"].iter().map(|host| host.parse().unwrap()).collect(),
            audience: LeafAudience::Peers,
            listeners: Vec::new(),
            authorization: PrincipalAuthorization::SuperUsers(
                ["User:CN=node".to_owned(), "User:CN=admin".to_owned()].into(),
            ),
            ca_location: CaLocation::Files,
        }
    }

    fn valid_params() -> CertificateParams {
        testing::leaf_params("node", &["*.kafka", "10.0.0.1"])
    }

    /// A root, an intermediate and a leaf with changed parameters.
    fn issue_with(change: impl FnOnce(&mut CertificateParams)) -> (TestCertificate, TestCertificate, TestCertificate) {
        let root = testing::root("root");
        let middle = root.sign(testing::ca_params("middle"));
        let mut params = valid_params();
        change(&mut params);
        let leaf = middle.sign(params);
        (root, middle, leaf)
    }

    fn bundle(leaf: &TestCertificate, between: &[&TestCertificate], anchors: &[&TestCertificate]) -> CertificateBundle {
        let list = |all: &[&TestCertificate]| all.iter().map(|one| one.certificate.clone()).collect::<Vec<_>>();
        CertificateBundle::new(leaf.private_key(), leaf.certificate.clone(), list(between), list(anchors))
    }

    fn bundle_with(change: impl FnOnce(&mut CertificateParams)) -> CertificateBundle {
        let (root, middle, leaf) = issue_with(change);
        bundle(&leaf, &[&middle], &[&root])
    }

    /// The reason and message of each finding, with `<leaf>` in place of the fingerprint.
    fn finding_lines(bundle: &CertificateBundle, requirements: &CertificateRequirements) -> Vec<String> {
        let message = |finding: &Finding| {
            format!("{}: {finding}", finding.reason.name()).replace(&bundle.leaf().fingerprint().short(), "<leaf>")
        };
        preflight(bundle, requirements, testing::now()).iter().map(message).collect()
    }

    fn check(bundle: &CertificateBundle, want: &[&str]) {
        assert_eq!(finding_lines(bundle, &requirements()), want);
    }

    #[test]
    fn a_good_certificate_has_no_findings() {
        let (root, middle, leaf) = issue_with(|_| {});
        check(&bundle(&leaf, &[&middle], &[&root]), &[]);
        check(&bundle(&leaf, &[&middle, &root], &[&root]), &[]);
        check(&bundle(&leaf, &[], &[&testing::root("other"), &middle]), &[]);
    }

    #[test]
    fn key_must_match_leaf_and_be_supported() {
        let (root, middle, leaf) = issue_with(|_| {});
        let with_key = |key| {
            let between = vec![middle.certificate.clone()];
            CertificateBundle::new(key, leaf.certificate.clone(), between, [root.certificate.clone()])
        };
        let fixture = |name: &str| {
            let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/keys");
            PrivateKey::from_pem(&std::fs::read(format!("{folder}/{name}.pkcs8.pem")).unwrap()).unwrap()
        };
        let mismatch = "KeyMismatch: the key does not belong to certificate <leaf> (CN=node)";
        check(&with_key(root.private_key()), &[mismatch]);
        check(&with_key(fixture("rsa2048")), &[mismatch]);
        let ed25519 = "KeyAlgorithmUnsupported: the key is Ed25519, expected ECDSA on P-256, P-384 or P-521, or RSA of \
            2048 to 8192 bits, which Kafka can serve";
        check(&with_key(fixture("ed25519")), &[ed25519, mismatch]);
        let too_weak = |kind| {
            format!(
                "KeyTooWeak: the key is {kind}, which is too weak, expected RSA of at least 2048 bits or ECDSA on \
                 P-256, P-384 or P-521"
            )
        };
        check(&with_key(fixture("rsa1024")), &[&too_weak("RSA of 1024 bits"), mismatch]);
        check(&with_key(fixture("p224")), &[&too_weak("ECDSA on curve P-224"), mismatch]);

        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
        let leaf = middle.sign_key(valid_params(), pair);
        check(&bundle(&leaf, &[&middle], &[&root]), &[ed25519]);
    }

    #[test]
    fn chain_must_be_complete_and_in_order() {
        let (root, middle, leaf) = issue_with(|_| {});
        let other = testing::root("other");
        let out_of_order = |position, subject, wanted| {
            format!(
                "ChainOutOfOrder: the chain is not in order: certificate {position} (\"CN={subject}\") is not the \
                 issuer of the previous certificate, which was issued by \"CN={wanted}\""
            )
        };
        check(
            &bundle(&leaf, &[], &[&root]),
            &[
                "ChainIncomplete: the chain ends at CN=node, whose issuer CN=middle is neither in the chain nor in the truststore",
            ],
        );
        check(&bundle(&leaf, &[&root, &middle], &[&root]), &[&out_of_order(2, "root", "middle")]);
        check(&bundle(&leaf, &[&middle, &other], &[&root]), &[&out_of_order(3, "other", "root")]);
        check(
            &bundle(&leaf, &[&middle, &middle], &[&root]),
            &["ChainCertificateDuplicate: the chain is not in order: certificate 3 (\"CN=middle\") appears twice"],
        );
    }

    #[test]
    fn the_truststore_must_trust_the_leaf() {
        let (root, middle, leaf) = issue_with(|_| {});
        let (other, namesake) = (testing::root("other"), testing::root("root"));
        check(
            &bundle(&leaf, &[&middle, &root], &[&other]),
            &["IssuerNotTrusted: the truststore does not trust certificate <leaf> (CN=node): its chain ends at root \
                CN=root"],
        );
        check(
            &bundle(&leaf, &[&middle], &[&namesake]),
            &["ChainSignatureInvalid: certificate <leaf> (CN=node) does not verify against the truststore: the \
                signature of \"CN=middle\" was not made with the key of \"CN=root\""],
        );
        check(&bundle(&leaf, &[&middle], &[]), &[NO_ANCHORS]);
    }

    #[test]
    fn validity_and_trust_are_checked_separately() {
        let dates = |from: SystemTime, to: SystemTime| {
            bundle_with(|params| (params.not_before, params.not_after) = (from.into(), to.into()))
        };
        let now = testing::now();
        check(&dates(now, now + testing::days(4)), &[]);
        check(
            &dates(now + SECOND, now + testing::days(4)),
            &["CertificateNotYetValid: certificate CN=node is not valid before 2026-11-23T12:00:01Z; the current \
                 time is 2026-11-23T12:00:00Z"],
        );
        let expired = "CertificateExpired: certificate CN=node expired at 2026-11-23T11:59:59Z; the current time is \
            2026-11-23T12:00:00Z";
        check(&dates(now - testing::days(4), now - SECOND), &[expired]);
        check(
            &dates(now - testing::days(4), now),
            &["CertificateExpiresSoon: certificate CN=node expires at 2026-11-23T12:00:00Z"],
        );
        let (_, middle, leaf) = issue_with(|params| params.not_after = (now - SECOND).into());
        let untrusted = "IssuerNotTrusted: the truststore does not trust certificate <leaf> (CN=node): its chain ends \
            at root CN=alien";
        let alien = testing::root("alien");
        let of_alien = alien.sign({
            let mut params = valid_params();
            params.not_after = (now - SECOND).into();
            params
        });
        check(&bundle(&of_alien, &[&alien], &[&middle]), &[expired, untrusted]);
        drop(leaf);
        // The leaf expired before its issuer became valid.
        let before_its_issuer = dates(now - testing::days(4), now - testing::days(3));
        check(
            &before_its_issuer,
            &["CertificateExpired: certificate CN=node expired at 2026-11-20T12:00:00Z; the current time is \
                2026-11-23T12:00:00Z"],
        );
    }

    #[test]
    fn expiring_intermediate_and_anchor_are_reported() {
        let now = testing::now();
        let old_root = TestCertificate::self_signed(
            {
                let mut params = testing::ca_params("old root");
                params.not_before = (now - testing::days(400)).into();
                params.not_after = (now + testing::days(2)).into();
                params
            },
            &rcgen::PKCS_ECDSA_P256_SHA256,
        );
        let middle = old_root.sign({
            let mut params = testing::ca_params("middle");
            params.not_after = (now - SECOND).into();
            params
        });
        let leaf = middle.sign(valid_params());
        check(
            &bundle(&leaf, &[&middle], &[&old_root]),
            &[
                "CertificateExpired: certificate CN=middle expired at 2026-11-23T11:59:59Z; the current time is \
                 2026-11-23T12:00:00Z",
                "CaExpired: the CA CN=middle expired at 2026-11-23T11:59:59Z; replace the files with a certificate \
                 from a new CA: docs/how-to/own-ca.md#replace-a-ca-that-expires",
            ],
        );
        let warnings = preflight(&bundle(&old_root.sign(valid_params()), &[], &[&old_root]), &requirements(), now);
        assert!(warnings.len() == 1 && !warnings[0].is_refusal());
        assert!(warnings[0].message.starts_with("the CA CN=old root expires at 2026-11-25T12:00:00Z; "));
    }

    #[test]
    fn leaf_must_allow_both_usages_and_not_be_a_ca() {
        let usages =
            |named: &[ExtendedKeyUsagePurpose]| bundle_with(|params| params.extended_key_usages = named.to_vec());
        let [server, client] = ["server", "client"].map(|end| {
            let reason = if end == "server" { "ServerAuthMissing" } else { "ClientAuthMissing" };
            format!("{reason}: the extended key usage of certificate <leaf> does not include {end}Auth")
        });
        check(&usages(&[]), &[]);
        check(&usages(&[ExtendedKeyUsagePurpose::ServerAuth]), &[&client]);
        check(&usages(&[ExtendedKeyUsagePurpose::ClientAuth]), &[&server]);
        check(&usages(&[ExtendedKeyUsagePurpose::CodeSigning]), &[&server, &client]);
        check(
            &bundle_with(|params| params.key_usages = vec![KeyUsagePurpose::KeyEncipherment]),
            &["DigitalSignatureNotAllowed: the key usage of certificate <leaf> does not allow digitalSignature"],
        );
        check(
            &bundle_with(|params| params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained)),
            &["LeafIsCa: certificate <leaf> (CN=node) is a CA certificate"],
        );
    }

    #[test]
    fn ca_without_client_usage_is_a_warning() {
        let root = testing::root("root");
        let mut params = testing::ca_params("middle");
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let middle = root.sign(params);
        let bundle = bundle(&middle.sign(valid_params()), &[&middle], &[&root]);
        let [finding] = preflight(&bundle, &requirements(), testing::now()).try_into().unwrap();
        assert_eq!((finding.reason, finding.is_refusal()), (Reason::ChainUsageNotAllowed, false));
        assert!(finding.to_string().starts_with("the extended key usage of CA CN=middle does not include clientAuth"));
    }

    #[test]
    fn every_advertised_host_must_be_covered() {
        let ca = testing::root("root");
        let missing =
            |host, names| format!("HostNotCovered: certificate <leaf> does not cover host {host}; it has {names}");
        let other = ca.sign(testing::leaf_params("node", &["kafka-0.other", "10.0.0.1"]));
        check(&bundle(&other, &[], &[&ca]), &[&missing("kafka-0.kafka", "kafka-0.other, 10.0.0.1")]);
        let none = ca.sign(testing::leaf_params("node", &[]));
        check(&bundle(&none, &[], &[&ca]), &[&missing("kafka-0.kafka", "no names"), &missing("10.0.0.1", "no names")]);
    }

    #[test]
    fn leaf_without_a_subject_needs_a_common_name() {
        let nameless = bundle_with(|params| params.distinguished_name = rcgen::DistinguishedName::new());
        let lines = finding_lines(&nameless, &requirements());
        assert!(lines.iter().any(|line| line.contains("has no subject: set a commonName")), "{lines:?}");
    }

    #[test]
    fn principal_must_equal_a_super_user() {
        let other = bundle_with(|params| params.distinguished_name.push(DnType::OrganizationName, "acme"));
        check(
            &other,
            &[
                "PrincipalNotSuperUser: principal User:O=acme,CN=node is not a super user; super.users has other principals (User:CN=admin;User:CN=node)",
            ],
        );
        let unchecked = CertificateRequirements { authorization: PrincipalAuthorization::NotChecked, ..requirements() };
        assert_eq!(finding_lines(&other, &unchecked), Vec::<String>::new());
    }

    #[test]
    fn mapped_principal_is_a_warning() {
        let bundle = bundle_with(|_| {});
        let by = PrincipalAuthorization::MappedBy("ssl.principal.mapping.rules".to_owned());
        let mapped = CertificateRequirements { authorization: by, ..requirements() };
        let want = "PrincipalNotChecked: ssl.principal.mapping.rules maps certificate <leaf> (CN=node) to another \
            principal; kraftlet does not check that it is a super user";
        assert_eq!(finding_lines(&bundle, &mapped), [want]);
        let findings = preflight(&bundle, &mapped, testing::now());
        assert!(findings.iter().all(|finding| !finding.is_refusal()));
    }

    #[test]
    fn leaf_for_clients_needs_only_server_usage() {
        let for_clients = CertificateRequirements {
            audience: LeafAudience::Clients,
            authorization: PrincipalAuthorization::NotChecked,
            ..requirements()
        };
        let check = |bundle: &CertificateBundle, want: &[&str]| assert_eq!(finding_lines(bundle, &for_clients), want);
        let server_only = |params: &mut CertificateParams| {
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        };
        let node_ca = testing::root("node CA");
        let (root, middle, leaf) = issue_with(server_only);
        check(&bundle(&leaf, &[&middle], &[&node_ca]), &[]);
        check(&bundle(&leaf, &[&middle, &root], &[&node_ca]), &[]);
        check(&bundle(&leaf, &[], &[&node_ca]), &[]);
        // Findings that do not depend on the truststore of clients are reported.
        check(&bundle(&leaf, &[&middle], &[]), &[NO_ANCHORS]);
        check(
            &bundle_with(|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]),
            &["ServerAuthMissing: the extended key usage of certificate <leaf> does not include serverAuth"],
        );
        let namesake = testing::root("root").sign(testing::ca_params("middle"));
        let forged = finding_lines(&bundle(&leaf, &[&namesake], &[&node_ca]), &for_clients);
        assert!(forged.len() == 1 && forged[0].contains("does not verify"), "{forged:?}");
    }

    // Generated with OpenSSL 3.0, which can still sign with SHA-1; rcgen cannot.
    #[test]
    fn sha_1_signature_is_refused() {
        let pem = include_bytes!("../../tests/fixtures/keys/sha1-leaf.pem");
        let mut certificates = pki::parse_pem(pem).unwrap();
        let root = certificates.pop().unwrap();
        let leaf = certificates.remove(0);
        let bundle = CertificateBundle::new(PrivateKey::from_pem(pem).unwrap(), leaf, Vec::new(), [root]);
        check(&bundle, &["SignatureWeak: certificate CN=node is signed with SHA-1, expected SHA-256 or better"]);
    }

    #[test]
    fn all_findings_are_reported_together() {
        let alien = testing::root("alien");
        let mut params = testing::leaf_params("someone", &["elsewhere"]);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.not_after = (testing::now() - SECOND).into();
        let leaf = alien.sign(params);
        let bundle = CertificateBundle::new(
            leaf.private_key(),
            leaf.certificate,
            vec![testing::root("stray").certificate],
            [testing::root("root").certificate],
        );
        let reasons: Vec<&str> =
            preflight(&bundle, &requirements(), testing::now()).iter().map(|one| one.reason.name()).collect();
        let want = [
            "ClientAuthMissing",
            "HostNotCovered",
            "HostNotCovered",
            "PrincipalNotSuperUser",
            "CertificateExpired",
            "ChainOutOfOrder",
        ];
        assert_eq!(reasons, want);
    }

    #[test]
    fn wrong_leaf_is_the_only_finding() {
        let (root, middle, leaf) = issue_with(|_| {});
        let alien = testing::root("alien").sign(testing::leaf_params("someone", &["elsewhere"]));
        let check = |file: &[&TestCertificate], want: &str| {
            let chain = file.iter().map(|one| one.certificate.clone()).collect();
            let bundle =
                CertificateBundle::from_unordered_chain(leaf.private_key(), chain, [root.certificate.clone()]).unwrap();
            assert_eq!(finding_lines(&bundle, &requirements()), [want]);
        };
        check(&[&alien], "KeyMismatch: the key does not belong to certificate <leaf> (CN=someone)");
        check(&[&root], "LeafIsCa: certificate <leaf> (CN=root) is a CA certificate");
        check(
            &[&middle, &leaf, &alien],
            "ChainOutOfOrder: the chain is not in order: certificate 2 (\"CN=node\") is not the issuer of the previous \
             certificate, which was issued by \"CN=root\"",
        );
        let reordered = "ChainReordered: the certificate file is not in order; it is installed with the leaf \
            certificate <leaf> (CN=node) first, followed by its issuers";
        check(&[&root, &middle, &leaf], reordered);
        check(&[&root, &leaf, &middle, &root], reordered);
    }
}
