//! What the sidecar and `kraftlet doctor` report about a node that `init` would refuse, and the commands in a pod whose
//! mounted settings are invalid or missing. No Kafka is running.

use std::fs;
use std::time::{Duration, SystemTime};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use serde_json::Value as Json;

use crate::support::aged_ca::aged_ca;
use crate::support::changed_settings::{start_sidecar, status_with};
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};
use crate::support::mounted_certificates::{BOTH_USAGES, host, mount, use_mounted};

fn with_mounted_certificate() -> LocalCluster {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    use_mounted(&cluster);
    mount(&cluster, "demo-node", &BOTH_USAGES, true);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    cluster
}

fn findings(cluster: &LocalCluster, variables: &[(&str, &str)]) -> Vec<Json> {
    let output = cluster.run(&["doctor", "--output", "json"], variables);
    assert_exit(&output, 1, &[]);
    serde_json::from_slice::<Json>(&output.stdout).unwrap()["findings"].as_array().unwrap().clone()
}

fn check_first(cluster: &LocalCluster, reason: &str, cause: &str, next: &str) {
    let all = findings(cluster, &[POD_VARIABLE]);
    let starts_with_next = all[0]["next"].as_str().unwrap().starts_with(next);
    assert!(
        all[0]["reason"] == reason && all[0]["cause"].as_str().unwrap().contains(cause) && starts_with_next,
        "{all:#?}"
    );
}

#[test]
fn refused_secret_is_reported_before_any_renewal() {
    let other_key = |cluster: &LocalCluster| {
        fs::write(cluster.path("mounted/tls.key"), KeyPair::generate().unwrap().serialize_pem()).unwrap();
    };
    let no_ca = |cluster: &LocalCluster| fs::remove_file(cluster.path("mounted/ca.crt")).unwrap();
    let other_subject = |cluster: &LocalCluster| mount(cluster, "other", &BOTH_USAGES, true);
    for (change, reason) in [
        (other_key as fn(&LocalCluster), "[KeyMismatch]"),
        (no_ca, "[FileMissing]"),
        (other_subject, "[PrincipalNotSuperUser]"),
    ] {
        let cluster = with_mounted_certificate();
        change(&cluster);
        check_first(&cluster, "MountedCertificateRefused", reason, "kraftlet explain");
        let sidecar = start_sidecar(&cluster, &[POD_VARIABLE]);
        assert!(status_with(&cluster, &[POD_VARIABLE], "MountedCertificateRefused").contains(reason));
        drop(sidecar);
        // A new pod has an empty run folder.
        fs::remove_dir_all(cluster.path("pods/demo-0/run")).unwrap();
        let init = cluster.init(&[POD_VARIABLE]);
        assert!(!init.status.success() && text(&init.stderr).contains(reason), "{init:?}");
    }
}

#[test]
fn source_that_only_the_next_pod_mounts_is_not_refused() {
    let cluster = with_mounted_certificate();
    cluster.edit("/mounted\"", "/next\"");
    let all = findings(&cluster, &[POD_VARIABLE]);
    assert_eq!(Vec::from_iter(all.iter().map(|finding| &finding["reason"])), ["KafkaNotRunning"]);
}

#[test]
fn host_ip_that_only_the_next_pod_gets_is_not_refused() {
    let cluster = with_mounted_certificate();
    let listeners = "listeners:\n- {name: CONTROLLER, port: 9093, for: [controllers]}\n\
        - {name: INTERNAL, port: 9091, for: [brokers]}\n\
        - {name: CLIENT, port: 9092, for: [clients], advertisedHost: '{hostIp}'}\n";
    cluster.edit("pools:\n", &format!("{listeners}pools:\n"));
    let sidecar = start_sidecar(&cluster, &[POD_VARIABLE]);
    let status = status_with(&cluster, &[POD_VARIABLE], "advertised.listeners");
    assert!(!status.contains("Refused"), "{status}");
    drop(sidecar);
    let all = findings(&cluster, &[POD_VARIABLE]);
    assert_eq!(all.iter().find(|one| one["reason"] == "SettingsRefused").unwrap()["severity"], "warning", "{all:#?}");

    let sidecar = start_sidecar(&cluster, &[POD_VARIABLE]);
    fs::write(cluster.path("mounted/tls.key"), KeyPair::generate().unwrap().serialize_pem()).unwrap();
    assert!(status_with(&cluster, &[POD_VARIABLE], "MountedCertificateRefused").contains("[KeyMismatch]"));
    drop(sidecar);

    // `init` takes no example.
    assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &["needs POD_HOST_IP", "run kraftlet inject again"]);
    let explained = cluster.run(&["explain"], &[POD_VARIABLE, ("POD_HOST_IP", "fd00::7")]);
    assert!(text(&explained.stdout).contains("://[fd00::7]:"), "{explained:?}");
}

#[test]
fn refused_storage_is_reported() {
    let cluster = with_mounted_certificate();
    // For a controller without a metadata log, `init` would first query the others.
    fs::write(cluster.path("pods/demo-0/data/__cluster_metadata-0/00000000000000000000.log"), "records").unwrap();
    cluster.edit("kafkaVersion: 4.4.0", "kafkaVersion: 4.3.1");
    let cause = "has metadata.version 4.4-IV2, but Kafka 4.3.1 reads 4.3-IV0 at most";
    check_first(&cluster, "MetadataVersionTooNew", cause, "kraftlet explain");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &[cause]);
    let _sidecar = start_sidecar(&cluster, &[POD_VARIABLE]);
    assert!(status_with(&cluster, &[POD_VARIABLE], "SettingsRefused").contains(cause));
}

#[test]
fn commands_work_with_invalid_mounted_settings() {
    let invalid_settings = |cluster: &LocalCluster| cluster.edit("pools:\n", "pools: [\n");
    let invalid_file = |cluster: &LocalCluster| {
        fs::create_dir(cluster.path("properties")).unwrap();
        fs::write(cluster.path("properties/all.properties"), "log.dirs=/other\n").unwrap();
    };
    for (change, cause) in
        [(invalid_settings as fn(&LocalCluster), "not YAML"), (invalid_file, "`log.dirs` cannot be set")]
    {
        let cluster = with_mounted_certificate();
        change(&cluster);
        let _sidecar = start_sidecar(&cluster, &[POD_VARIABLE]);
        status_with(&cluster, &[POD_VARIABLE], "SettingsRefused");
        assert!(text(&cluster.run(&["status", "--all"], &[POD_VARIABLE]).stdout).contains("demo-0: SettingsRefused"));
        assert_exit(&cluster.run(&["renew"], &[POD_VARIABLE]), 0, &[]);
        check_first(&cluster, "SettingsRefused", cause, "kraftlet explain");
    }
}

#[test]
fn doctor_works_with_a_trust_file_that_is_missing() {
    let cluster = with_mounted_certificate();
    cluster.edit("  node:\n", "  node:\n    trust: [/missing/ca.crt]\n");
    let all = findings(&cluster, &[POD_VARIABLE]);
    let found = all.iter().find(|finding| finding["reason"] == "SettingsRefused").expect("the file is reported");
    // The template of the next pod may mount it.
    assert_eq!(found["severity"], "warning");
    assert!(found["cause"].as_str().unwrap().contains("/missing/ca.crt"), "{found:#}");
}

#[test]
fn sidecar_keeps_its_certificate_while_a_trust_file_is_damaged() {
    let cluster = with_mounted_certificate();
    let file = cluster.path("further.crt");
    fs::copy(cluster.path("mounted/ca.crt"), &file).unwrap();
    cluster.edit("  node:\n", &format!("  node:\n    trust: [{}]\n", file.display()));
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);

    fs::write(&file, "half of a file").unwrap();
    let _sidecar = start_sidecar(&cluster, &[POD_VARIABLE]);

    let status = status_with(&cluster, &[POD_VARIABLE], "MountedCertificateRefused");
    let status: Json = serde_json::from_str(&status).unwrap();
    assert_eq!(status["nodes"][0]["status"]["certificates"][0]["installed"]["subject"], "CN=demo-node");
}

#[test]
fn commands_find_an_attached_sidecar() {
    let cluster = with_mounted_certificate();
    let address = host(&cluster);
    fs::remove_file(cluster.path("cluster.yaml")).unwrap();
    let variables = [
        POD_VARIABLE,
        ("POD_NAMESPACE", "prod"),
        ("KRAFTLET_ATTACH", "pods/demo-0/run/server.properties"),
        ("KRAFTLET_BIND", &address),
        ("KRAFTLET_PORT", "9650"),
    ];
    let _sidecar = start_sidecar(&cluster, &variables);
    status_with(&cluster, &variables, "\"attached\"");
    assert_exit(&cluster.run(&["renew"], &variables), 0, &[]);
    let first = findings(&cluster, &variables).remove(0);
    assert_eq!(first["reason"], "KafkaNotRunning", "{first:#}");
    assert_eq!(first["next"], "kubectl kraftlet doctor --namespace prod");
    assert_exit(&cluster.run(&["status", "--pod-name", "demo-1"], &variables), 64, &["try: kubectl kraftlet status"]);
    let invalid = [variables.as_slice(), &[("KRAFTLET_PORT", "x")]].concat();
    assert_exit(&cluster.run(&["doctor"], &invalid), 64, &["invalid value 'x'", "[EnvironmentInvalid]"]);
}

#[test]
fn expired_ca_is_named_as_expired() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    use_mounted(&cluster);
    let mut ca = CertificateParams::default();
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    ca.not_after = (SystemTime::now() - Duration::from_secs(60)).into();
    let ca_key = KeyPair::generate().unwrap();
    let ca_pem = ca.self_signed(&ca_key).unwrap().pem();
    let mut leaf = CertificateParams::new(vec![host(&cluster)]).unwrap();
    leaf.distinguished_name.push(DnType::CommonName, "demo-node");
    let key = KeyPair::generate().unwrap();
    let leaf_pem = leaf.signed_by(&key, &Issuer::new(ca, ca_key)).unwrap().pem();
    fs::create_dir(cluster.path("mounted")).unwrap();
    for (name, pem) in [("ca.crt", ca_pem), ("tls.crt", leaf_pem), ("tls.key", key.serialize_pem())] {
        fs::write(cluster.path("mounted").join(name), pem).unwrap();
    }
    // Kafka ignores the dates of a trust anchor, so the pod may start.
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    check_first(&cluster, "CaExpired", " expired at ", "kraftlet status");
}

#[test]
fn end_of_a_local_ca_is_reported_a_month_ahead() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let key = KeyPair::generate().unwrap();
    let certificate = aged_ca("mine", 400, 29).self_signed(&key).unwrap().pem();
    fs::create_dir_all(cluster.path("ca")).unwrap();
    fs::write(cluster.path("ca/ca.key"), key.serialize_pem() + &certificate).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let _sidecar = start_sidecar(&cluster, &[POD_VARIABLE]);
    let advice = "put a new CA into the folder of localCa";
    assert!(status_with(&cluster, &[POD_VARIABLE], "CertificateExpiresSoon").contains(advice));
    let all = findings(&cluster, &[POD_VARIABLE]);
    let found = all.iter().find(|one| one["reason"] == "CertificateExpiresSoon").unwrap();
    assert!(found["severity"] == "warning" && found["cause"].as_str().unwrap().contains(advice), "{found:#}");
    assert!(!found["next"].as_str().unwrap().contains("renew"), "{found:#}");
}
