//! Attach mode: a node that kraftlet did not configure (KubeDB, Strimzi, Bitnami, hand-made), as its properties and
//! stores describe it.
//!
//! The agent writes none of these files, because they belong to another tool. It reads key, chain and trust anchors for
//! its own handshakes, watches the files, and requests a reload from Kafka when they change.

use std::collections::BTreeSet;
use std::path::Path;

use crate::base::{Reason, ReportedError};
use crate::certificates::{CaLocation, CertificateRequirements, LeafAudience, PrincipalAuthorization, ReadFile};
use crate::cluster::SecurityProtocol;
use crate::kafka::KafkaVersion;
use crate::pki::{Certificate, Host};
use crate::reload::attached_certificate::AttachedCertificate;
use crate::reload::channel::{ChannelName, ChannelStores, NodeChannels, TlsChannel};
use crate::reload::listener::{ListenerPurpose, NodeListener};
use crate::reload::node_properties::NodeProperties;
use crate::reload::{attached_certificate, config_provider, listener};

#[derive(Debug)]
pub struct AttachedNode {
    /// Its properties, with the supported config provider references resolved.
    pub properties: NodeProperties,
    pub node: NodeChannels,
    pub certificates: Vec<AttachedCertificate>,
    /// Findings about the properties themselves.
    pub findings: Vec<ReportedError>,
}

impl AttachedNode {
    /// `bytes` is the content of the properties file at `path`, and `read` reads the files that it names. `release`
    /// is that of the running Kafka, if the user has set it.
    pub fn new(
        path: &Path,
        bytes: &[u8],
        release: Option<KafkaVersion>,
        read: &mut ReadFile<'_>,
    ) -> Result<Self, ReportedError> {
        let name = path.display();
        let properties =
            NodeProperties::parse(bytes).map_err(|error| error.context(format!("{name} is not a properties file")))?;
        let (properties, mut findings) = config_provider::resolve(properties, read);
        let node = NodeChannels::of(&properties, release)
            .map_err(|error| error.context(format!("{name} does not describe a node")))?;
        let certificates = certificates(&node, read);
        for channel in node.channels.iter().filter(|channel| channel.stores.keystore.is_none()) {
            if let ChannelName::Listener(listener) = &channel.name {
                let message = format!("listener {listener} uses TLS, but the properties name no keystore for it");
                findings.push(ReportedError::new(Reason::StoreNotConfigured, message));
            }
        }
        Ok(Self { properties, node, certificates, findings })
    }

    /// The requirements for a new certificate that replaces `certificate`. `in_use` is the leaf that Kafka uses now. If
    /// its principal is not a super user, Kafka authorizes its nodes in another way (ACLs, a login), and the new one
    /// need not be one either.
    pub fn requirements(
        &self,
        certificate: &AttachedCertificate,
        in_use: Option<&Certificate>,
    ) -> CertificateRequirements {
        let listeners: Vec<&NodeListener> = self.node.tls_listeners(&certificate.listeners).collect();
        let channels = self.node.channels.iter().filter(|one| certificate.listeners.contains(&one.listener));
        let presents_leaf_to_peers =
            |one: &&TlsChannel| matches!(one.name, ChannelName::Client(_)) && one.presents_leaf;
        let clients: Vec<&TlsChannel> = channels.filter(presents_leaf_to_peers).collect();
        let is_for_clients = clients.is_empty() && listeners.iter().all(|one| one.purpose == ListenerPurpose::Clients);
        let hosts: BTreeSet<Host> = listeners.iter().filter_map(|one| one.tls_name.clone()).collect();
        CertificateRequirements {
            hosts: hosts.into_iter().collect(),
            audience: if is_for_clients { LeafAudience::Clients } else { LeafAudience::Peers },
            authorization: authorization(&self.properties, &clients, in_use),
            listeners: Vec::new(),
            ca_location: CaLocation::Files,
        }
    }
}

/// Prefixes with the same two stores share a certificate.
fn certificates(node: &NodeChannels, read: &mut ReadFile<'_>) -> Vec<AttachedCertificate> {
    let mut certificates: Vec<(&ChannelStores, AttachedCertificate)> = Vec::new();
    for TlsChannel { listener, stores, .. } in &node.channels {
        let same = |one: &ChannelStores| (&one.keystore, &one.truststore) == (&stores.keystore, &stores.truststore);
        match certificates.iter_mut().find(|(one, _)| same(one)) {
            Some((_, certificate)) if certificate.listeners.contains(listener) => {}
            Some((_, certificate)) => certificate.listeners.push(listener.clone()),
            None => certificates.push((stores, attached_certificate::read(listener, stores, read))),
        }
    }
    certificates.into_iter().map(|(_, certificate)| certificate).collect()
}

/// `clients` are the node's own clients that present the leaf.
fn authorization(
    properties: &NodeProperties,
    clients: &[&TlsChannel],
    in_use: Option<&Certificate>,
) -> PrincipalAuthorization {
    // With SASL, the principal comes from the login and not from the leaf.
    let has_no_login = |name| listener::security_protocol(properties, name) == Ok(SecurityProtocol::Ssl);
    let has_authorizer = properties.value("authorizer.class.name").is_some();
    let Some(channel) = clients.iter().find(|one| has_authorizer && has_no_login(&one.listener)) else {
        return PrincipalAuthorization::NotChecked;
    };
    let is_mapped =
        |key: &&str| properties.listener_value(&channel.listener, key).is_some_and(|value| value != "DEFAULT");
    if let Some(key) = ["ssl.principal.mapping.rules", "principal.builder.class"].into_iter().find(is_mapped) {
        return PrincipalAuthorization::MappedBy(key.to_owned());
    }
    let all = properties.value("super.users").unwrap_or_default().split(';');
    let users: BTreeSet<String> = all.map(|one| one.trim().to_owned()).filter(|one| !one.is_empty()).collect();
    match in_use {
        Some(leaf) if users.contains(&format!("User:{}", leaf.subject())) => PrincipalAuthorization::SuperUsers(users),
        Some(_) | None => PrincipalAuthorization::NotChecked,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use zeroize::Zeroizing;

    use super::*;
    use crate::base::Finding;
    use crate::base::HasReason;
    use crate::certificates::SmallFileError;
    use crate::pki::testing;
    use crate::pki::testing::TestCertificate;
    use crate::reload::channel::ReloadMethod;
    use crate::reload::node_properties::ListenerName;
    use crate::{certificates, pki};

    fn fixture(name: &str) -> Vec<u8> {
        std::fs::read(format!("{}/tests/fixtures/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    }

    /// A node with these files from tests/fixtures/stores; `a+b` is the concatenation of two of them.
    fn attached(properties: &[u8], files: &[(&str, &str)]) -> AttachedNode {
        let mut read = |path: &Path| {
            let found = files.iter().find(|(name, _)| Path::new(name) == path);
            let content = found.ok_or(SmallFileError::Missing)?.1;
            let parts = content.split('+').map(|part| format!("stores/{part}"));
            Ok(Zeroizing::new(match content.strip_prefix('=') {
                Some(text) => text.as_bytes().to_vec(),
                None => parts.flat_map(|part| fixture(&part)).collect(),
            }))
        };
        AttachedNode::new(Path::new("/server.properties"), properties, None, &mut read).unwrap()
    }

    fn check(name: &str, files: &[(&str, &str)], want: &[&str]) {
        check_with(name, "", files, want);
    }

    /// `lines` are appended to the properties.
    fn check_with(name: &str, lines: &str, files: &[(&str, &str)], want: &[&str]) {
        let properties = [fixture(&format!("attach/{name}.properties")), lines.into()].concat();
        let attached = attached(&properties, files);
        let mut found = vec![format!("node {} {}", attached.node.node_id, attached.node.roles)];
        for channel in &attached.node.channels {
            let method = match &channel.leaf_reload {
                ReloadMethod::Engine => "engine",
                ReloadMethod::AdminApi => "admin",
                ReloadMethod::NotReloadable(reason) => reason.reason().name(),
            };
            let presents = if channel.presents_leaf { "Yes" } else { "No" };
            found.push(format!("{} {presents} {method}", channel.name));
        }
        for one in &attached.certificates {
            let names: Vec<&str> = one.listeners.iter().map(ListenerName::as_str).collect();
            found.push(format!(
                "certificate {} of {}: {}, {}, {} anchors",
                one.name,
                names.join(" "),
                one.chain.first().map_or("no leaf", Certificate::subject),
                if one.bundle().is_some() { "key" } else { "no key" },
                one.anchors.len(),
            ));
        }
        let all = attached.certificates.iter().flat_map(|one| &one.findings).chain(&attached.findings);
        found.extend(all.map(|finding| format!("{}: {finding}", finding.reason().name())));
        assert_eq!(found, want, "{name}");
    }

    #[test]
    fn jks_key_comes_from_the_store_or_the_pem_beside_it() {
        let channels = [
            "node 0 broker,controller",
            "listener BROKER Yes admin",
            "listener LOCAL Yes admin",
            "listener CONTROLLER Yes admin",
            "raft client No RaftClientNotReloadable",
            "node-to-controller client No admin",
            "controller registration client No admin",
            "replica fetcher No admin",
            "broker-to-broker client No admin",
        ];
        let stores = [
            ("/var/private/ssl/server.keystore.jks", "keystore.jks"),
            ("/var/private/ssl/server.truststore.jks", "truststore.jks"),
        ];
        let stores_and = |more: &[(&'static str, &'static str)]| [&stores[..], more].concat();
        let certificate = "certificate broker of BROKER LOCAL CONTROLLER: CN=demo-pods.demo.svc, key, 1 anchors";
        check("kubedb", &stores, &[&channels[..], &[certificate]].concat());
        let check =
            |name, files: &[(&str, &str)], want: &[&str]| check_with(name, "ssl.key.password=other", files, want);
        check(
            "kubedb",
            &stores_and(&[("/var/private/ssl/tls.crt", "tls.crt"), ("/var/private/ssl/tls.key", "tls.key")]),
            &[&channels[..], &[certificate]].concat(),
        );
        let no_key = certificate.replace(", key", ", no key");
        let unreadable = "StoreKeyUnreadable: the key in /var/private/ssl/server.keystore.jks cannot be read: the \
            password is wrong, or the key is damaged; use PEM, JKS or PKCS12 with AES and set its password in the \
            properties, or put tls.crt and tls.key with the same certificate next to it";
        check("kubedb", &stores, &[&channels[..], &[&no_key, unreadable]].concat());
        let differs = "AdjacentPemMismatch: /var/private/ssl/tls.crt contains certificate <ca>, but \
            /var/private/ssl/server.keystore.jks contains certificate <leaf>";
        let short = |name: &str| {
            let pem = fixture(&format!("stores/{name}"));
            crate::pki::parse_pem(&pem).unwrap()[0].fingerprint().short()
        };
        let differs = differs.replace("<ca>", &short("ca.crt")).replace("<leaf>", &short("tls.crt"));
        check(
            "kubedb",
            &stores_and(&[("/var/private/ssl/tls.crt", "ca.crt"), ("/var/private/ssl/tls.key", "tls.key")]),
            &[&channels[..], &[&no_key, &differs]].concat(),
        );
    }

    #[test]
    fn strimzi_pem_needs_a_restart_and_pkcs12_does_not() {
        let through = |key: &str| {
            format!(
                "ConfigProviderUnsupported: listener.name.controlplane-9090.ssl.{key} is read through config provider \
                 strimzisecrets, which is io.strimzi.kafka.KubernetesSecretConfigProvider; only FileConfigProvider and \
                 DirectoryConfigProvider are supported"
            )
        };
        check(
            "strimzi-inline",
            &[],
            &[
                "node 1 controller",
                "listener CONTROLPLANE-9090 Yes InlinePemNotReloadable",
                "raft client Yes InlinePemNotReloadable",
                "controller registration client Yes InlinePemNotReloadable",
                "certificate controlplane-9090 of CONTROLPLANE-9090: no leaf, no key, 0 anchors",
                "InlinePemNotReloadable: listener CONTROLPLANE-9090: the certificate is inline PEM in the properties, \
                 which Kafka cannot reload; a new certificate requires a restart",
                "TrustAnchorsMissing: listener CONTROLPLANE-9090: no trust anchors can be read: configure a \
                 truststore, or put ca.crt next to the keystore",
                &through("keystore.certificate.chain"),
                &through("keystore.key"),
                &through("truststore.certificates"),
            ],
        );
        check(
            "strimzi-pkcs12",
            &[
                ("/tmp/kafka/cluster.keystore.p12", "keystore.p12"),
                ("/tmp/kafka/cluster.truststore.p12", "truststore.p12"),
            ],
            &[
                "node 6 broker",
                "listener REPLICATION-9091 Yes admin",
                "listener TLS-9093 Yes admin",
                "raft client Yes RaftClientNotReloadable",
                "node-to-controller client Yes admin",
                "replica fetcher Yes admin",
                "broker-to-broker client Yes admin",
                "certificate replication-9091 of REPLICATION-9091 CONTROLPLANE-9090: CN=demo-pods.demo.svc, key, 1 \
                 anchors",
                "certificate tls-9093 of TLS-9093: CN=demo-pods.demo.svc, key, 0 anchors",
                "TrustAnchorsMissing: listener TLS-9093: no trust anchors can be read: configure a truststore, or put \
                 ca.crt next to the keystore",
            ],
        );
    }

    #[test]
    fn bitnami_jks_key_has_the_password_of_the_store() {
        check(
            "bitnami",
            &[
                ("/opt/bitnami/kafka/config/certs/kafka.keystore.jks", "keystore.jks"),
                ("/opt/bitnami/kafka/config/certs/kafka.truststore.jks", "truststore.jks"),
            ],
            &[
                "node 0 broker,controller",
                "listener CLIENT Yes admin",
                "listener INTERNAL Yes admin",
                "listener CONTROLLER Yes admin",
                "raft client Yes RaftClientNotReloadable",
                "node-to-controller client Yes admin",
                "controller registration client Yes admin",
                "replica fetcher Yes admin",
                "broker-to-broker client Yes admin",
                "certificate client of CLIENT INTERNAL CONTROLLER: CN=demo-pods.demo.svc, key, 1 anchors",
            ],
        );
    }

    #[test]
    fn stackable_directory_references_are_inline_pem() {
        check(
            "stackable",
            &[
                ("/stackable/tls-kafka-internal/tls.crt", "tls.crt"),
                ("/stackable/tls-kafka-internal/tls.key", "tls.key"),
                ("/stackable/tls-kafka-internal/ca.crt", "ca.crt"),
                ("/stackable/tls-kafka-server/keystore.p12", "keystore.p12"),
                ("/stackable/tls-kafka-server/truststore.p12", "truststore.p12"),
            ],
            &[
                "node 1243966389 broker",
                "listener INTERNAL Yes InlinePemNotReloadable",
                "listener CLIENT Yes admin",
                "raft client Yes InlinePemNotReloadable",
                "node-to-controller client Yes InlinePemNotReloadable",
                "replica fetcher Yes InlinePemNotReloadable",
                "broker-to-broker client Yes InlinePemNotReloadable",
                "certificate internal of INTERNAL CONTROLLER: CN=demo-pods.demo.svc, key, 1 anchors",
                "certificate client of CLIENT: CN=demo-pods.demo.svc, key, 1 anchors",
                "InlinePemNotReloadable: listener INTERNAL: the certificate is inline PEM in the properties, which \
                 Kafka cannot reload; a new certificate requires a restart",
            ],
        );
    }

    #[test]
    fn pem_beside_an_old_pkcs12_store_replaces_it() {
        let channels = [
            "node 2 broker",
            "listener SSL Yes admin",
            "raft client Yes RaftClientNotReloadable",
            "node-to-controller client Yes admin",
            "replica fetcher Yes admin",
            "broker-to-broker client Yes admin",
            "certificate ssl of SSL CONTROLLER: CN=demo-pods.demo.svc, key, 1 anchors",
        ];
        let files = [
            ("/etc/kafka/passwords.properties", "=keystore=changeit"),
            ("/etc/kafka/tls/keystore.p12", "keystore.p12"),
            ("/etc/kafka/tls/truststore.p12", "truststore.p12"),
            ("/etc/kafka/tls/tls.crt", "tls.crt"),
            ("/etc/kafka/tls/tls.key", "tls.key"),
            ("/etc/kafka/tls/ca.crt", "ca.crt"),
        ];
        check("cert-manager", &files, &channels);
        let mut old = files;
        (old[1].1, old[2].1) = ("legacy.p12", "legacy.p12");
        let not_opened = |name: &str| {
            format!(
                "StoreNotOpened: PKCS12 store /etc/kafka/tls/{name}.p12 cannot be opened: it is damaged, the password \
                 is wrong, or it is encrypted with RC2 or triple DES"
            )
        };
        let assumed = "AdjacentPemNotVerified: /etc/kafka/tls/tls.crt is assumed to contain the same certificate as \
            /etc/kafka/tls/keystore.p12, which cannot be opened";
        let [keystore, truststore] = ["keystore", "truststore"].map(not_opened);
        let want = [&channels[..], &[&keystore, assumed, &truststore]].concat();
        check("cert-manager", &old, &want);
    }

    const PEM: [(&str, &str); 2] =
        [("/etc/kafka/tls/keystore.pem", "tls.key+tls.crt"), ("/etc/kafka/tls/ca.crt", "ca.crt")];

    #[test]
    fn single_pem_file_is_read_completely() {
        check(
            "hand-made",
            &PEM,
            &[
                "node 100 controller",
                "listener CONTROLLER Yes KafkaVersionUnknown",
                "raft client Yes RaftClientNotReloadable",
                "controller registration client Yes KafkaVersionUnknown",
                "certificate controller of CONTROLLER: CN=demo-pods.demo.svc, key, 1 anchors",
            ],
        );
        let attached = attached(&fixture("attach/hand-made.properties"), &PEM);
        let files: Vec<&str> = attached.certificates[0].files.iter().map(|file| file.to_str().unwrap()).collect();
        assert_eq!(files, ["/etc/kafka/tls/keystore.pem", "/etc/kafka/tls/ca.crt"]);
    }

    #[test]
    fn damaged_stores_are_reported_and_the_rest_is_read() {
        let check = |files: &[(&str, &str)], want: &[&str]| {
            let attached = attached(&fixture("attach/hand-made.properties"), files);
            let found: Vec<String> = attached.certificates[0]
                .findings
                .iter()
                .map(|finding| format!("{}: {finding}", finding.reason().name()))
                .collect();
            assert_eq!(found, want, "{files:?}");
        };
        let [keystore, ca] = PEM;
        check(&[ca], &["FileMissing: /etc/kafka/tls/keystore.pem is missing"]);
        check(
            &[keystore],
            &[
                "FileMissing: /etc/kafka/tls/ca.crt is missing",
                "TrustAnchorsMissing: listener CONTROLLER: no trust anchors can be read: configure a truststore, or \
                 put ca.crt next to the keystore",
            ],
        );
        check(
            &[(keystore.0, "tls.crt"), ca],
            &["KeyMissing: /etc/kafka/tls/keystore.pem: no private key found, expected one BEGIN PRIVATE KEY block \
                 in PEM format"],
        );
        check(
            &[(keystore.0, "=-----BEGIN CERTIFICATE-----\nMIIB"), ca],
            &["CertificateInvalid: /etc/kafka/tls/keystore.pem: line 1: PEM block has a BEGIN line and no \
                 matching END line"],
        );
    }

    #[test]
    fn properties_without_a_node_are_an_error() {
        let refused = |bytes: &[u8]| {
            let mut read = |_: &Path| Err(SmallFileError::Missing);
            let error = AttachedNode::new(Path::new("/s"), bytes, None, &mut read).unwrap_err();
            let cause = std::error::Error::source(&error).map(|cause| format!(": {cause}")).unwrap_or_default();
            format!("{}: {error}{cause}", error.reason().name())
        };
        assert_eq!(
            refused(b"broker.id=1"),
            "NodePropertyMissing: /s does not describe a node: process.roles is missing, expected the \
             server.properties of a node in KRaft mode"
        );
        assert_eq!(
            refused(b"a=\\u"),
            "PropertiesInvalid: /s is not a properties file: line 1: \\u is not followed by four hexadecimal digits: \
             write \\\\ for a backslash"
        );
    }

    const HAND_MADE: &str = include_str!("../../tests/fixtures/attach/hand-made.properties");
    const STRIMZI: &str = include_str!("../../tests/fixtures/attach/strimzi-pkcs12.properties");
    const HOST: &str = "*.demo-pods.demo.svc.cluster.local";

    /// A dedicated controller with this leaf, key and trust anchor in its stores.
    fn node(lines: &str, leaf: &TestCertificate, key: &TestCertificate, anchor: &TestCertificate) -> AttachedNode {
        let mut read = |path: &Path| match path.to_str().unwrap() {
            "/etc/kafka/tls/keystore.pem" => Ok(pki::keystore_pem(&key.private_key(), [&leaf.certificate])),
            "/etc/kafka/tls/ca.crt" => Ok(Zeroizing::new(pki::truststore_pem([&anchor.certificate]))),
            _ => Err(SmallFileError::Missing),
        };
        AttachedNode::new(Path::new("/s"), lines.as_bytes(), None, &mut read).unwrap()
    }

    #[test]
    fn unusable_certificates_are_reported() {
        let (ca, stranger) = (testing::root("ca"), testing::root("stranger"));
        let leaf = |name: &str, host: &str| ca.sign(testing::leaf_params(name, &[host]));
        let in_use = leaf("demo-pods.demo.svc", HOST);
        let check = |leaf: &TestCertificate, key: &TestCertificate, anchor: &TestCertificate, want: &[&str]| {
            let node = node(HAND_MADE, leaf, key, anchor);
            let certificate = &node.certificates[0];
            let needed = node.requirements(certificate, Some(&in_use.certificate));
            let findings = certificates::preflight(&certificate.bundle().unwrap(), &needed, testing::now());
            let shown = |finding: &Finding| format!("{}: {finding}", finding.reason.name());
            let short = leaf.certificate.fingerprint().short();
            let found: Vec<String> = findings.iter().map(|finding| shown(finding).replace(&short, "<leaf>")).collect();
            assert_eq!(found, want);
        };
        check(&in_use, &in_use, &ca, &[]);
        let mismatch = "KeyMismatch: the key does not belong to certificate <leaf> (CN=demo-pods.demo.svc)";
        check(&in_use, &ca, &ca, &[mismatch]);
        let mut params = testing::leaf_params("demo-pods.demo.svc", &[HOST]);
        params.not_after = (testing::now() - Duration::from_secs(3600)).into();
        let expired = ca.sign(params);
        let expired_at = "CertificateExpired: certificate CN=demo-pods.demo.svc expired at 2026-11-23T11:00:00Z; the \
            current time is 2026-11-23T12:00:00Z";
        check(&expired, &expired, &ca, &[expired_at]);
        let incomplete = "ChainIncomplete: the chain ends at CN=demo-pods.demo.svc, whose issuer CN=ca is neither in \
                          the chain nor in the truststore";
        check(&in_use, &in_use, &stranger, &[incomplete]);
        let other = leaf("other", HOST);
        let principal = "PrincipalNotSuperUser: principal User:CN=other is not a super user; super.users has \
                         other principals (User:CN=demo-pods.demo.svc)";
        check(&other, &other, &ca, &[principal]);
        let host = leaf("demo-pods.demo.svc", "b");
        let not_covered = "HostNotCovered: certificate <leaf> does not cover host \
            kafka-controller-0.demo-pods.demo.svc.cluster.local; it has b";
        check(&host, &host, &ca, &[not_covered]);
    }

    #[test]
    fn super_users_are_required_only_if_the_old_leaf_is_one() {
        let ca = testing::root("ca");
        let leaf = ca.sign(testing::leaf_params("demo-pods.demo.svc", &[HOST]));
        let check = |lines: &str, in_use: Option<&Certificate>, want: PrincipalAuthorization| {
            let node = node(lines, &leaf, &leaf, &ca);
            let needed = node.requirements(&node.certificates[0], in_use);
            assert_eq!(needed.authorization, want, "{lines}");
        };
        let users = PrincipalAuthorization::SuperUsers(["User:CN=demo-pods.demo.svc".to_owned()].into());
        check(HAND_MADE, Some(&leaf.certificate), users);
        check(HAND_MADE, Some(&ca.certificate), PrincipalAuthorization::NotChecked);
        check(HAND_MADE, None, PrincipalAuthorization::NotChecked);
        let mapped = format!("{HAND_MADE}ssl.principal.mapping.rules=RULE:.*/node/\n");
        let key = "ssl.principal.mapping.rules".to_owned();
        check(&mapped, Some(&leaf.certificate), PrincipalAuthorization::MappedBy(key));
        let login = HAND_MADE.replace("CONTROLLER:SSL", "CONTROLLER:SASL_SSL");
        check(&login, Some(&leaf.certificate), PrincipalAuthorization::NotChecked);
        let no_authorizer = HAND_MADE.replace("authorizer.class.name", "x");
        check(&no_authorizer, Some(&leaf.certificate), PrincipalAuthorization::NotChecked);
    }

    #[test]
    fn certificate_of_a_client_is_shown_to_peers() {
        let ca = testing::root("ca");
        let node = node(STRIMZI, &ca, &ca, &ca);
        let of = |certificate| node.requirements(certificate, None);
        let found: Vec<(&str, LeafAudience, usize)> =
            node.certificates.iter().map(|one| (one.name.as_str(), of(one).audience, of(one).hosts.len())).collect();
        assert_eq!(found, [("replication-9091", LeafAudience::Peers, 1), ("tls-9093", LeafAudience::Clients, 1)]);
    }
}
