//! `kraftlet init` in a cluster with its own `clusterId`, with and without the mark that it has formed.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "tests make and break files as they like")]

use std::fs;

use serde_json::json;

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};

const POD: &[(&str, &str)] = &[POD_VARIABLE, ("POD_NAMESPACE", "prod")];
const UNMARKED: &str = "[ClusterNotMarkedFormed]";

fn formatted(flags: &[&str]) -> LocalCluster {
    let cluster = LocalCluster::new(flags);
    assert_exit(&cluster.init(POD), 0, &[]);
    cluster
}

/// Leaves on the disk what Kafka writes once there is a leader.
fn with_records(flags: &[&str]) -> LocalCluster {
    let cluster = formatted(flags);
    fs::write(cluster.path("pods/demo-0/data/__cluster_metadata-0/00000000000000000000.log"), "records").unwrap();
    cluster
}

fn replace_pod(cluster: &LocalCluster) {
    fs::remove_dir_all(cluster.path("pods/demo-0/run")).unwrap();
    fs::create_dir(cluster.path("pods/demo-0/run")).unwrap();
}

fn own_id(cluster: &LocalCluster) -> String {
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    settings.lines().find_map(|line| line.strip_prefix("clusterId: ")).unwrap().to_owned()
}

fn mount_record(cluster: &LocalCluster, cluster_id: &str, formed: bool) {
    let record = json!({"formatVersion": 1, "clusterId": cluster_id, "formed": formed, "initialControllers": {}});
    fs::create_dir_all(cluster.path("kraftlet-state")).unwrap();
    fs::write(cluster.path("kraftlet-state/identity.json"), record.to_string()).unwrap();
}

#[test]
fn records_need_the_mark_and_then_a_new_pod() {
    for quorum in ["static", "dynamic"] {
        let cluster = with_records(&["--quorum", quorum]);
        let disk = cluster.files("pods/demo-0/data");
        let ways_out = [UNMARKED, "kraftlet stop demo -n prod --confirm"];
        assert_exit(&cluster.init(POD), 2, &ways_out);

        cluster.edit("formed: false", "formed: true");
        assert_exit(&cluster.init(POD), 2, &ways_out);
        assert_eq!(cluster.files("pods/demo-0/data"), disk);

        replace_pod(&cluster);
        assert_exit(&cluster.init(POD), 0, &[]);
    }
}

#[test]
fn only_a_formed_record_of_this_id_is_a_mark() {
    let cluster = with_records(&[]);
    let own_id = own_id(&cluster);
    for (cluster_id, formed, want) in [("q0vKzSbHQm6oXGrJv8mYmA", true, 2), (&own_id, false, 2), (&own_id, true, 0)] {
        mount_record(&cluster, cluster_id, formed);
        replace_pod(&cluster);
        assert_exit(&cluster.init(POD), want, &[]);
    }
}

#[test]
fn single_node_needs_no_mark() {
    assert_exit(&with_records(&["--replicas", "1"]).init(POD), 0, &[]);
}

#[test]
fn disk_of_another_cluster_keeps_its_own_refusal() {
    let cluster = with_records(&[]);
    cluster.edit(&own_id(&cluster), "q0vKzSbHQm6oXGrJv8mYmA");
    let output = cluster.init(POD);
    assert_exit(&output, 2, &["[LogDirClusterIdMismatch]"]);
    assert!(!text(&output.stderr).contains(UNMARKED));
}

#[test]
fn empty_disk_waits_and_is_advised_nothing_harmful() {
    let cluster = formatted(&[]);
    fs::remove_dir_all(cluster.path("pods/demo-0/data")).unwrap();
    mount_record(&cluster, &own_id(&cluster), true);
    let output = cluster.init(POD);
    let orphan = "kubectl delete statefulset demo -n prod --cascade=orphan";
    assert_exit(&output, 1, &["[EmptyDiskLeaderMissing]", "start the other nodes", orphan, "a new `clusterId`"]);
    for harmful in ["--confirm", "formatEmptyDiskOf"] {
        assert!(!text(&output.stderr).contains(harmful), "{}", text(&output.stderr));
    }

    // The same name with another id is a new cluster.
    cluster.edit(&own_id(&cluster), "q0vKzSbHQm6oXGrJv8mYmA");
    assert_exit(&cluster.init(POD), 0, &[]);
}

#[test]
fn only_controller_is_advised_to_recover_from_its_brokers() {
    let cluster = LocalCluster::new(&["--mode", "dedicated"]);
    cluster.edit("roles: [controller]\n  replicas: 3", "roles: [controller]\n  replicas: 1");
    mount_record(&cluster, &own_id(&cluster), true);
    let output = cluster.init(&[("POD_NAME", "demo-controller-0")]);
    assert_exit(&output, 2, &["[EmptyDiskOtherControllersMissing]", "recover the quorum"]);
    assert!(!text(&output.stderr).contains("formatEmptyDiskOf"), "{}", text(&output.stderr));
}

#[test]
fn new_quorum_is_named_before_the_start() {
    let output = with_records(&[]).init(POD);
    let printed = text(&output.stderr);
    let (before_start, _) = printed.split_once("kraftlet start demo").unwrap();
    assert!(before_start.contains("give them empty disks again"), "{before_start}");
}

#[test]
fn unused_disk_of_a_broker_is_checked_like_an_empty_one() {
    let cluster = LocalCluster::new(&["--mode", "dedicated"]);
    let broker = [("POD_NAME", "demo-broker-0")];
    assert_exit(&cluster.init(&broker), 0, &[]);
    assert_exit(&cluster.init(&broker), 0, &[]);
    let disk = cluster.files("pods/demo-broker-0/data");

    cluster.edit("formed: false", "formed: true");
    assert_exit(&cluster.init(&broker), 1, &["[EmptyDiskPartitionsUnknown]"]);
    assert_eq!(cluster.files("pods/demo-broker-0/data"), disk);

    fs::create_dir(cluster.path("pods/demo-broker-0/data/orders-0")).unwrap();
    assert_exit(&cluster.init(&broker), 0, &[]);
}
