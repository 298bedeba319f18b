//! Tests `init` with the chains and truststores of organizations. What Kafka does with each is shown by the case
//! `java/preflight-oracle/certificates`.

use std::fs;
use std::process::Output;

use kraftlet::pki;
use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair,
};

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};
use crate::support::mounted_certificates::{host, use_mounted};

/// A node with a mounted Secret.
struct MountedNode(LocalCluster);

struct TestCa {
    params: CertificateParams,
    key: KeyPair,
    pem: String,
}

fn named(common_name: &str, mut params: CertificateParams) -> CertificateParams {
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params
}

impl TestCa {
    fn root(common_name: &str, change: impl FnOnce(&mut CertificateParams)) -> Self {
        let mut params = named(common_name, CertificateParams::default());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        Self { pem: params.self_signed(&key).unwrap().pem(), params, key }
    }

    fn sign(&self, params: &CertificateParams, key: &KeyPair) -> String {
        params.signed_by(key, &Issuer::from_params(&self.params, &self.key)).unwrap().pem()
    }
}

impl MountedNode {
    fn new() -> Self {
        let cluster = LocalCluster::new(&["--replicas", "1"]);
        use_mounted(&cluster);
        fs::create_dir(cluster.path("mounted")).unwrap();
        Self(cluster)
    }

    fn add_settings(&self, lines: &str) {
        self.0.edit("kind: KafkaCluster\n", &format!("kind: KafkaCluster\n{lines}\n"));
    }

    /// Writes a leaf of `issuer`, followed by `chain`, and its key.
    fn mount_leaf(&self, issuer: &TestCa, chain: &str, change: impl FnOnce(&mut CertificateParams)) {
        let mut params = named("demo-node", CertificateParams::new(vec![host(&self.0)]).unwrap());
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        fs::write(self.0.path("mounted/tls.crt"), issuer.sign(&params, &key) + chain).unwrap();
        fs::write(self.0.path("mounted/tls.key"), key.serialize_pem()).unwrap();
    }

    fn trusts(&self, ca: &str) -> bool {
        let truststore = fs::read(self.0.path("pods/demo-0/run/tls/node/truststore.pem")).unwrap();
        pki::parse_pem(&truststore).unwrap().contains(&pki::parse_pem(ca.as_bytes()).unwrap().remove(0))
    }

    fn init_trusting(&self, anchors: &str) -> Output {
        fs::write(self.0.path("mounted/ca.crt"), anchors).unwrap();
        self.0.init(&[POD_VARIABLE])
    }
}

fn assert_warning(output: &Output, warning: &str) {
    assert_exit(output, 0, &[]);
    let printed = text(&output.stdout) + &text(&output.stderr);
    assert!(printed.contains(warning), "{printed}");
}

#[test]
fn expired_cross_certificate_is_refused_only_if_needed() {
    let node = MountedNode::new();
    node.add_settings("authorizer: none");
    let [former, root, issuing] = ["former", "root", "issuing"].map(|name| TestCa::root(name, |_| {}));
    let mut expired = root.params.clone();
    expired.not_after = rcgen::date_time_ymd(2021, 9, 30);
    let chain = root.sign(&issuing.params, &issuing.key) + &former.sign(&expired, &root.key);
    node.mount_leaf(&issuing, &chain, |leaf| leaf.not_before = rcgen::date_time_ymd(2025, 1, 1));
    assert_exit(
        &node.init_trusting(&former.pem),
        2,
        &["certificate CN=root expired at 2021-09-30", "[CertificateExpired]"],
    );
    assert_warning(&node.init_trusting(&root.pem), "certificate CN=root in the chain expired at 2021-09-30");
}

#[test]
fn new_cluster_trusts_a_root_only_if_trust_names_it() {
    let [root, issuing, other] = ["root", "issuing", "other"].map(|name| TestCa::root(name, |_| {}));
    let issuer = root.sign(&issuing.params, &issuing.key);
    let with_former_key = root.sign(&issuing.params, &other.key);

    for (named, has_root) in [(&issuer, false), (&with_former_key, false), (&root.pem, true)] {
        let node = MountedNode::new();
        node.mount_leaf(&issuing, &issuer, |_| {});
        let refusal = ["certificates.node.trust", "[TrustAnchorAboveIssuer]"];
        assert_exit(&node.init_trusting(&root.pem), 64, &refusal);

        let file = node.0.path("trust.pem");
        node.0.edit("    source:", &format!("    trust: [{}]\n    source:", file.display()));
        fs::write(&file, &other.pem).unwrap();
        assert_exit(&node.init_trusting(&root.pem), 64, &refusal);
        assert!(node.0.files("pods").is_empty());

        fs::write(&file, named).unwrap();
        assert_exit(&node.init_trusting(&root.pem), 0, &[]);
        assert_eq!((node.trusts(named), node.trusts(&root.pem)), (true, has_root));
    }
}

#[test]
fn new_cluster_trusts_no_unrelated_ca() {
    let [root, issuing, next, company] = ["root", "issuing", "next", "company"].map(|name| TestCa::root(name, |_| {}));
    let issuer = root.sign(&issuing.params, &issuing.key);
    let refusal = ["CN=company is unrelated", "COMPANY in docs/how-to/other-clients.md", "[SuperUsersFromOtherCa]"];

    for (further, settings, code, want) in [
        (company.pem.clone(), "", 64, &refusal[..]),
        (company.sign(&next.params, &next.key), "", 64, &refusal[1..]),
        (company.pem.clone(), "superUsers: ['User:CN=demo-node']", 64, &refusal),
        (company.pem.clone(), "authorizer: none", 0, &[]),
        (root.sign(&next.params, &next.key), "", 0, &[]),
    ] {
        let node = MountedNode::new();
        node.mount_leaf(&issuing, &issuer, |_| {});
        node.add_settings(settings);
        let file = node.0.path("trust.pem");
        node.0.edit("    source:", &format!("    trust: [{}]\n    source:", file.display()));
        fs::write(&file, format!("{issuer}{further}")).unwrap();
        assert_exit(&node.init_trusting(&root.pem), code, want);
        assert_eq!(node.0.files("pods").is_empty(), code != 0);

        // A node that has run still starts.
        fs::write(&file, &issuer).unwrap();
        assert_exit(&node.init_trusting(&root.pem), 0, &[]);
        fs::write(&file, format!("{issuer}{further}")).unwrap();
        assert_exit(&node.init_trusting(&root.pem), 0, &[]);
        assert!(node.trusts(&further));
    }
}

#[test]
fn new_local_ca_is_unrelated_to_every_other() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    fs::write(cluster.path("trust.pem"), TestCa::root("company", |_| {}).pem).unwrap();
    cluster.edit("  node:\n", &format!("  node:\n    trust: [{}]\n", cluster.path("trust.pem").display()));
    assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &["[SuperUsersFromOtherCa]"]);
    assert!(!cluster.path("ca").exists());
}

#[test]
fn next_issuer_does_not_bring_the_root_back() {
    let [root, first, next] = ["root", "first", "next"].map(|name| TestCa::root(name, |_| {}));
    let issuers = [&first, &next].map(|ca| root.sign(&ca.params, &ca.key));
    let node = MountedNode::new();
    let file = node.0.path("trust.pem");
    fs::write(&file, &issuers[0]).unwrap();
    node.0.edit("    source:", &format!("    trust: [{}]\n    source:", file.display()));

    for (ca, issuer) in [first, next].iter().zip(&issuers) {
        node.mount_leaf(ca, issuer, |_| {});
        assert_exit(&node.init_trusting(&root.pem), 0, &[]);
        assert!(node.trusts(issuer) && node.trusts(&issuers[0]) && !node.trusts(&root.pem));
    }
}

#[test]
fn node_that_has_run_keeps_its_root() {
    let [root, issuing] = ["root", "issuing"].map(|name| TestCa::root(name, |_| {}));
    let issuer = root.sign(&issuing.params, &issuing.key);
    let node = MountedNode::new();
    node.mount_leaf(&issuing, &issuer, |_| {});
    assert_exit(&node.init_trusting(&issuer), 0, &[]);

    assert_warning(&node.init_trusting(&root.pem), "[TrustAnchorAboveIssuer]");
    assert!(node.trusts(&root.pem));
}

#[test]
fn only_a_listener_that_verifies_nobody_needs_no_ca() {
    let [root, issuing] = ["root", "issuing"].map(|name| TestCa::root(name, |_| {}));
    for (keys, starts) in [
        ("for: [clients], clientAuth: none", true),
        ("for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]", true),
        ("for: [clients], clientAuth: requested", false),
        ("for: [clients]", false),
        ("for: [controllers], clientAuth: none", false),
    ] {
        let node = MountedNode(LocalCluster::new(&["--replicas", "1"]));
        let folder = node.0.path("mounted");
        fs::create_dir(&folder).unwrap();
        node.mount_leaf(&issuing, &root.sign(&issuing.params, &issuing.key), |_| {});
        let public = format!("public: {{source: {{mounted: {{folder: {}}}}}}}", folder.display());
        node.0.edit("certificates:\n", &format!("certificates:\n  {public}\n"));
        node.add_settings(&format!(
            "listeners: [{{name: A, port: 9093, for: [controllers]}}, {{name: B, port: 9091, for: [brokers]}}, \
             {{name: C, port: 9092, certificate: public, {keys}}}]"
        ));

        let output = node.0.init(&[POD_VARIABLE]);
        let errors = text(&output.stderr);
        assert_eq!(
            (output.status.success(), errors.contains("ca.crt is missing")),
            (starts, !starts),
            "{keys}: {errors}"
        );
    }
}

#[test]
fn anchors_that_kafka_cannot_use_are_refused() {
    let node = MountedNode::new();
    let no_ca = TestCa::root("root", |params| params.is_ca = IsCa::ExplicitNoCa);
    node.mount_leaf(&no_ca, "", |_| {});
    assert_exit(&node.init_trusting(&no_ca.pem), 2, &["trust anchor \"CN=root\" is not a CA", "[TrustAnchorInvalid]"]);
    // The leaf does not need the second anchor, but Kafka cannot load a truststore with it.
    let root = TestCa::root("root", |_| {});
    let nameless = TestCa::root("", |params| params.distinguished_name = DistinguishedName::new());
    node.mount_leaf(&root, "", |_| {});
    assert_exit(&node.init_trusting(&(root.pem + &nameless.pem)), 2, &["an empty issuer name", "[TrustAnchorInvalid]"]);
}

#[test]
fn leaf_for_servers_suffices_without_client_certificates() {
    let node = MountedNode::new();
    let root = TestCa::root("root", |_| {});
    let server_type = CustomExtension::from_oid_content(&[2, 16, 840, 1, 113_730, 1, 1], vec![3, 2, 6, 0x40]);
    node.mount_leaf(&root, "", |leaf| leaf.custom_extensions = vec![server_type.clone()]);
    assert_exit(&node.init_trusting(&root.pem), 2, &["(nsCertType) does not include client", "[ClientAuthMissing]"]);
    node.mount_leaf(&root, "", |leaf| {
        leaf.custom_extensions = vec![server_type];
        leaf.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    });
    node.add_settings(
        "authorizer: none\nlisteners:\n- {name: CONTROLLER, port: 9093, for: [controllers], clientAuth: none}\n\
         - {name: CLIENT, port: 9092, for: [brokers, clients], clientAuth: none}",
    );
    assert_exit(&node.init_trusting(&root.pem), 0, &[]);
}

#[test]
fn cipher_suites_of_each_listener_must_fit_the_key() {
    let with_suites_for_rsa = |listener: &str| {
        let cluster = LocalCluster::new(&["--replicas", "1"]);
        let line = format!("listener.name.{listener}.ssl.cipher.suites: TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384");
        cluster.edit("kind: KafkaCluster\n", &format!("kind: KafkaCluster\nproperties: {{all: {{{line}}}}}\n"));
        cluster.init(&[POD_VARIABLE])
    };
    let refusal = ["listener INTERNAL cannot complete any TLS handshake", "ECDSA on P-256", "[TlsAlgorithmsUnusable]"];
    assert_exit(&with_suites_for_rsa("internal"), 2, &refusal);
    assert_warning(&with_suites_for_rsa("client"), "listener CLIENT cannot complete any TLS handshake");
}

#[test]
fn truststore_that_the_agent_cannot_read_is_refused() {
    let node = MountedNode::new();
    let root = TestCa::root("root", |_| {});
    node.mount_leaf(&root, "", |_| {});
    node.add_settings("authorizer: none");
    let padding = CustomExtension::from_oid_content(&[1, 2, 3], vec![0; 60_000]);
    let large_ca = |_| TestCa::root("large", |params| params.custom_extensions = vec![padding.clone()]).pem;
    let half = || (0..7).map(large_ca).collect::<String>();
    let file = node.0.path("trust.pem");
    fs::write(&file, half()).unwrap();
    node.0.edit("    source:", &format!("    trust: [{}]\n    source:", file.display()));
    let refusal = ["truststore has ", " bytes, expected at most 1048576", "[CertificateTooLarge]"];
    assert_exit(&node.init_trusting(&(half() + &root.pem)), 64, &refusal);
    assert_exit(&node.init_trusting(&root.pem), 0, &[]);
}
