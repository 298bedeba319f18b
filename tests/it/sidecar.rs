//! Runs `kraftlet sidecar` where no Kafka is running.

use std::fs;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit};
use crate::support::running_sidecar::{RunningSidecar, initialized, single_node, start_sidecar, status_with};
use crate::support::wait::wait_for;

#[test]
fn quorum_is_forming_only_if_the_metadata_log_is_empty() {
    let cluster = LocalCluster::new(&[]);
    for pod in ["demo-0", "demo-1"] {
        assert_exit(&cluster.init(&[("POD_NAME", pod)]), 0, &[]);
    }
    fs::write(cluster.path("pods/demo-0/data/__cluster_metadata-0/00000000000000000000.log"), "records").unwrap();
    let _sidecars = ["demo-0", "demo-1"].map(|pod| {
        RunningSidecar(cluster.command(&["sidecar"], &[("POD_NAME", pod)]).stderr(Stdio::null()).spawn().unwrap())
    });
    let status = |pod: &str| {
        let output = cluster.run(&["status", "--output", "json"], &[("POD_NAME", pod)]);
        serde_json::from_slice::<Value>(&output.stdout).unwrap()["nodes"][0]["status"].take()
    };
    wait_for("the state Forming", || (status("demo-1")["quorum"]["state"] == "Forming").then_some(()));
    // The agent reads its disk while it observes the quorum for the first time.
    let first = wait_for("an observation", || Some(status("demo-0")["observedAt"].as_str()?.to_owned()));
    let formed = wait_for("another observation", || Some(status("demo-0")).filter(|one| one["observedAt"] != first));
    assert!(!formed.to_string().contains("Forming"), "{formed:#}");
}

const ACCEPTED_SETTINGS: &str = "pods/demo-0/run/accepted-settings.json";

/// Orders a renewal, and waits until the keystore has been replaced.
fn renew(cluster: &LocalCluster, keystore: &str) {
    let read = || fs::read(cluster.path("pods/demo-0/run/tls/node").join(keystore)).unwrap();
    let before = read();
    assert_exit(&cluster.run(&["renew", "--settings", "first.yaml"], &[POD_VARIABLE]), 0, &[]);
    wait_for("a new keystore", || (read() != before).then_some(()));
}

#[test]
fn restarted_sidecar_renews_and_reports_refused_settings() {
    for (from, to, cause) in [
        ("kind: KafkaCluster\n", "kind: KafkaCluster\nkeyOfNextRelease: 1\n", "keyOfNextRelease"),
        ("pools:\n", "pools: [\n", "not YAML"),
        ("first: 0", "first: 7", "they are for node 7"),
    ] {
        let cluster = initialized(single_node());
        cluster.edit(from, to);
        let _sidecar = start_sidecar(&cluster, &[]);
        let status = status_with(&cluster, "SettingsRefused");
        assert!(status["conditions"].to_string().contains(cause), "{status:#}");
        assert_eq!(status["node"]["nodeId"], 0);
        renew(&cluster, "keystore.pem");
    }
}

#[test]
fn restarted_sidecar_runs_on_what_kafka_was_started_with() {
    let cluster = initialized(single_node());
    cluster.edit("kind: KafkaCluster\n", "kind: KafkaCluster\nreload: adminApi\nagent: {port: 9650}\n");
    let _sidecar = start_sidecar(&cluster, &[]);
    let status = status_with(&cluster, "ssl.engine.factory.class");
    assert_eq!(status["agent"]["reload"], "engine");
    assert!(!status.to_string().contains("SettingsRefused"), "{status:#}");
}

#[test]
fn restarted_sidecar_survives_invalid_properties() {
    let cluster = initialized(single_node());
    let sidecar = start_sidecar(&cluster, &[("KAFKA_NODE_ID", "7")]);
    status_with(&cluster, "KAFKA_NODE_ID");
    drop(sidecar);
    fs::create_dir(cluster.path("properties")).unwrap();
    fs::write(cluster.path("properties/all.properties"), "log.dirs=/other\n").unwrap();
    let _sidecar = start_sidecar(&cluster, &[]);
    status_with(&cluster, "`log.dirs` cannot be set");
}

#[test]
fn restarted_sidecar_keeps_the_store_password_of_kafka() {
    let cluster = single_node();
    let password_file = cluster.path("password");
    fs::write(&password_file, "first-password").unwrap();
    let store = format!("  node:\n    store: pkcs12\n    storePasswordFile: {}\n", password_file.display());
    cluster.edit("  node:\n", &store);
    let cluster = initialized(cluster);
    fs::write(&password_file, "second-password").unwrap();
    let _sidecar = start_sidecar(&cluster, &[]);
    status_with(&cluster, "startedAt");
    renew(&cluster, "keystore.p12");
    let keystore = fs::read(cluster.path("pods/demo-0/run/tls/node/keystore.p12")).unwrap();
    let opens_with = |password| {
        p12_keystore::KeyStore::from_pkcs12(&keystore, password, p12_keystore::Pkcs12ImportPolicy::Strict).is_ok()
    };
    assert_eq!(["first-password", "second-password"].map(opens_with), [true, false]);
}

#[test]
fn of_manifests_only_the_settings_are_recorded() {
    let cluster = single_node();
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    let config_map = json!({"kind": "ConfigMap", "metadata": {"name": "demo"}, "data": {"cluster.yaml": settings}});
    fs::write(cluster.path("cluster.yaml"), format!("kind: Secret\nstringData: {{a: hunter2}}\n---\n{config_map}\n"))
        .unwrap();
    let cluster = initialized(cluster);
    assert!(!fs::read_to_string(cluster.path(ACCEPTED_SETTINGS)).unwrap().contains("hunter2"));
    cluster.edit("kind: KafkaCluster", "kind: KafkaClusters");
    let _sidecar = start_sidecar(&cluster, &[("KRAFTLET_RUN_FOLDER", "pods/demo-0/run")]);
    status_with(&cluster, "SettingsRefused");
}

#[test]
fn run_folder_variable_replaces_missing_settings() {
    let cluster = initialized(single_node());
    fs::remove_file(cluster.path("cluster.yaml")).unwrap();
    let _sidecar = start_sidecar(&cluster, &[("KRAFTLET_RUN_FOLDER", "pods/demo-0/run")]);
    status_with(&cluster, "SettingsRefused");
}

#[test]
fn without_usable_accepted_settings_the_mounted_ones_apply() {
    // An earlier `init` writes no such file, and leaves one that exists.
    let without_file = |cluster: &LocalCluster| fs::remove_file(cluster.path(ACCEPTED_SETTINGS)).unwrap();
    let other_properties = |cluster: &LocalCluster| {
        let path = cluster.path("pods/demo-0/run/server.properties");
        fs::write(&path, fs::read_to_string(&path).unwrap() + "num.partitions=2\n").unwrap();
    };
    for (change, has_warning) in [(without_file as fn(&LocalCluster), false), (other_properties, true)] {
        let cluster = initialized(single_node());
        change(&cluster);
        cluster.edit("kind: KafkaCluster\n", "kind: KafkaCluster\nreload: adminApi\n");
        let _sidecar = start_sidecar(&cluster, &[]);
        assert_eq!(status_with(&cluster, "startedAt")["agent"]["reload"], "adminApi");
        let log = fs::read_to_string(cluster.path("sidecar.log")).unwrap();
        assert_eq!(log.contains("the sidecar runs on the mounted settings"), has_warning, "{log}");
    }
}
