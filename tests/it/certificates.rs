//! Tests how `init` handles certificates: which ones it accepts, and which files it writes.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, mode, text};
use crate::support::mounted_certificates::{BOTH_USAGES, mount, use_mounted};

fn new_cluster() -> LocalCluster {
    LocalCluster::new(&["--replicas", "1"])
}

fn add_listeners(cluster: &LocalCluster, lines: &[&str]) {
    let lines: String = lines.iter().map(|line| format!("- {{{line}}}\n")).collect();
    cluster.edit("kind: KafkaCluster\n", &format!("kind: KafkaCluster\nlisteners:\n{lines}"));
}

#[test]
fn a_second_init_changes_no_pkcs12_store() {
    for mounted in [false, true] {
        let cluster = new_cluster();
        let password = cluster.path("password");
        fs::write(&password, "changeit\n").unwrap();
        let store = format!("  node:\n    store: pkcs12\n    storePasswordFile: {}\n", password.display());
        cluster.edit("  node:\n", &store);
        if mounted {
            mount(&cluster, "demo-node", &BOTH_USAGES, true);
            use_mounted(&cluster);
        }
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
        let first = cluster.files("pods");
        assert!(first.contains_key(&cluster.path("pods/demo-0/run/tls/node/keystore.p12")));
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
        assert!(cluster.files("pods") == first, "the second run changed a file; mounted: {mounted}");
        fs::write(&password, "changed\n").unwrap();
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
        let changed = cluster.files("pods");
        for store in ["keystore.p12", "truststore.p12"] {
            let path = cluster.path("pods/demo-0/run/tls/node").join(store);
            assert!(changed[&path] != first[&path], "{store} still has the old password; mounted: {mounted}");
        }
    }
}

#[test]
fn a_refused_init_creates_no_ca() {
    let cluster = new_cluster();
    fs::create_dir_all(cluster.path("pods/demo-0/data/lost+found")).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &["lost+found"]);
    assert!(!cluster.path("ca").exists() && !cluster.path("pods/demo-0/run").exists());
    fs::rename(cluster.path("pods/demo-0/data/lost+found"), cluster.path("aside")).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    assert!(cluster.path("ca/ca.crt").exists());
}

#[test]
fn storage_and_certificate_errors_are_reported_together() {
    let cluster = new_cluster();
    fs::create_dir_all(cluster.path("pods/demo-0/data/lost+found")).unwrap();
    mount(&cluster, "demo-node", &BOTH_USAGES[..1], false);
    use_mounted(&cluster);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &["lost+found", "[ClientAuthMissing]", "[ChainIncomplete]"]);
}

#[test]
fn an_unordered_mounted_chain_is_sorted_with_a_warning() {
    let cluster = new_cluster();
    mount(&cluster, "demo-node", &BOTH_USAGES, true);
    use_mounted(&cluster);
    let read = |path: &str| fs::read_to_string(cluster.path(path)).unwrap();
    let (leaf, issuer) = (read("mounted/tls.crt"), read("mounted/ca.crt"));
    // The issuer comes first, after a byte order mark, and there is no line break between the two.
    fs::write(cluster.path("mounted/tls.crt"), format!("\u{feff}{}{leaf}", issuer.trim())).unwrap();
    let output = cluster.init(&[POD_VARIABLE]);
    assert_exit(&output, 0, &[]);
    let want =
        "warning: certificate node: the certificate file is not in order; it is installed with the leaf certificate ";
    assert!(text(&output.stdout).contains(want), "want {want:?} in\n{}", text(&output.stdout));
    let keystore = read("pods/demo-0/run/tls/node/keystore.pem");
    assert!(keystore.ends_with(&format!("{leaf}{issuer}")), "the leaf is not first in the keystore");
}

#[test]
fn a_ca_folder_that_cannot_be_created_exits_with_2() {
    let cluster = new_cluster();
    fs::write(cluster.path("ca"), "in the way").unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &["/ca"]);
}

#[test]
fn a_certificate_only_for_clients_may_have_a_public_ca() {
    for auth in ["clientAuth: none", "clientAuth: required"] {
        let cluster = new_cluster();
        mount(&cluster, "kafka.example.com", &BOTH_USAGES[..1], false);
        let public = format!(
            "  public:\n    source:\n      mounted:\n        folder: {}\n  node:\n",
            cluster.path("mounted").display()
        );
        cluster.edit("  node:\n", &public);
        let client = format!("name: CLIENT, port: 9092, for: [clients], certificate: public, {auth}");
        add_listeners(
            &cluster,
            &[
                "name: CONTROLLER, port: 9093, for: [controllers]",
                "name: INTERNAL, port: 9091, for: [brokers]",
                &client,
            ],
        );
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
        // The same certificate is refused for a listener that brokers connect to.
        cluster.edit("for: [clients]", "for: [clients, brokers]");
        cluster.edit("- {name: INTERNAL, port: 9091, for: [brokers]}\n", "");
        let refused = cluster.init(&[POD_VARIABLE]);
        assert_exit(&refused, 2, &["[ChainIncomplete]"]);
        assert_eq!(text(&refused.stderr).contains("[ClientAuthMissing]"), auth == "clientAuth: required");
    }
}

#[test]
fn with_sasl_the_subject_need_not_be_a_super_user() {
    let cluster = new_cluster();
    mount(&cluster, "other", &BOTH_USAGES, true);
    use_mounted(&cluster);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &["principal User:CN=other is not a super user"]);
    add_listeners(
        &cluster,
        &[
            "name: CONTROLLER, port: 9093, for: [controllers], securityProtocol: SASL_SSL, saslMechanisms: [PLAIN]",
            "name: CLIENT, port: 9092, for: [brokers, clients], securityProtocol: SASL_SSL, saslMechanisms: [PLAIN]",
        ],
    );
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
}

#[test]
fn mapped_principals_are_a_warning() {
    let key = "listener.name.controller.ssl.principal.mapping.rules";
    for (variable, property) in [
        ("KAFKA_SSL_PRINCIPAL_MAPPING_RULES", "ssl.principal.mapping.rules"),
        ("KAFKA_PRINCIPAL_BUILDER_CLASS", "principal.builder.class"),
        ("KAFKA_LISTENER_NAME_CONTROLLER_SSL_PRINCIPAL_MAPPING_RULES", key),
    ] {
        let cluster = new_cluster();
        mount(&cluster, "other", &BOTH_USAGES, true);
        use_mounted(&cluster);
        let value = if property.ends_with(".class") { "com.example.Builder" } else { "RULE:^CN=(.*)$/admin/" };
        let output = cluster.init(&[POD_VARIABLE, (variable, value)]);
        assert_exit(&output, 0, &[]);
        let want = format!("warning: certificate node: {property} maps certificate ");
        assert!(text(&output.stdout).contains(&want), "want {want:?} in\n{}", text(&output.stdout));
    }
}

#[test]
fn new_directories_inherit_the_setgid_bit() {
    let cluster = new_cluster();
    let run = cluster.path("pods/demo-0/run");
    fs::create_dir_all(&run).unwrap();
    fs::set_permissions(&run, fs::Permissions::from_mode(0o2777)).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    assert_eq!([mode(&run.join("tls")), mode(&run.join("tls/node"))], [0o2755, 0o2750]);
}

/// The container may restart during a CA rotation, when peers do not trust the new CA yet.
#[test]
fn init_adds_a_new_ca_and_keeps_the_installed_leaf() {
    let cluster = new_cluster();
    use_mounted(&cluster);
    mount(&cluster, "demo-node", &BOTH_USAGES, true);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let store = |name: &str| fs::read_to_string(cluster.path("pods/demo-0/run/tls/node").join(name)).unwrap();
    let (keystore, truststore) = (store("keystore.pem"), store("truststore.pem"));
    mount(&cluster, "demo-node", &BOTH_USAGES, true);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    assert_eq!(store("keystore.pem"), keystore);
    let both = store("truststore.pem");
    assert!(both.contains(truststore.trim()) && both.matches("BEGIN CERTIFICATE").count() == 2, "{both}");
    // Without installed stores, no peer can need the old CA.
    fs::remove_dir_all(cluster.path("pods/demo-0/run")).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    assert_eq!(store("truststore.pem").matches("BEGIN CERTIFICATE").count(), 1);
    assert_ne!(store("keystore.pem"), keystore);
}
