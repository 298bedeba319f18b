//! `kraftlet init` of a controller in a dynamic quorum, beside the record of a recovery, while no other node runs.

use std::fs;

use kraftlet::operations::recovery::{MetadataCopy, NodeReport};
use kraftlet::state::RECOVERY_KEY;
use serde_json::json;

use super::{batches, write_segment};
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit};

pub(super) const DATA: &str = "pods/demo-0/data";
pub(super) const EPOCH: i32 = 1_000_003;

/// A node that has run, with a log that ends in this epoch.
pub(super) fn node_with_log(epoch: i32) -> LocalCluster {
    let cluster = LocalCluster::new(&["--quorum", "dynamic"]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    write_segment(&cluster.path(DATA).join("__cluster_metadata-0"), 0, &batches(epoch, 0..20));
    cluster
}

pub(super) fn write_record(cluster: &LocalCluster, stage: &str, empty_brokers: &[i32]) {
    let cluster_id =
        kraftlet::node::read_cluster(&cluster.path("cluster.yaml")).unwrap().cluster_id.unwrap().to_string();
    let plan = json!({"epoch": EPOCH, "source": 1, "position": {"epoch": 3, "endOffset": 10}, "controllers": [0],
        "emptyBrokers": empty_brokers});
    let record = json!({"formatVersion": 1, "clusterId": cluster_id, "revision": 5, "givenUp": [],
        "current": {"plan": plan, "stage": stage}});
    fs::write(cluster.path(RECOVERY_KEY), record.to_string()).unwrap();
}

pub(crate) fn node_that_misses_its_record() -> LocalCluster {
    let cluster = node_with_log(EPOCH + 1);
    write_record(&cluster, "complete", &[]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    fs::remove_file(cluster.path(RECOVERY_KEY)).unwrap();
    cluster
}

#[test]
fn old_copy_is_moved_aside_and_loses_its_vote() {
    let cluster = node_with_log(3);
    let directory_id = || {
        let text = fs::read_to_string(cluster.path(DATA).join("meta.properties")).unwrap();
        text.lines().find(|line| line.starts_with("directory.id=")).unwrap().to_owned()
    };
    let old_id = directory_id();
    let old_files: Vec<_> = cluster.files(&format!("{DATA}/__cluster_metadata-0")).into_values().collect();
    write_record(&cluster, "complete", &[]);
    let output = cluster.init(&[POD_VARIABLE]);
    assert_exit(&output, 1, &["[RecoveryCopyMovedAside]", "[EmptyDiskLeaderMissing]"]);
    let moved = cluster.files(&format!("{DATA}/__cluster_metadata-0.before_{EPOCH}_1-stray"));
    assert_eq!(moved.into_values().collect::<Vec<_>>(), old_files);
    assert_ne!(directory_id(), old_id);
    let report = NodeReport::from_init_log(&String::from_utf8_lossy(&output.stdout)).unwrap();
    assert_eq!(report.disk.copy, MetadataCopy::Empty);
}

#[test]
fn node_that_cannot_know_the_last_recovery_does_not_start() {
    let cluster = node_with_log(EPOCH + 1);
    write_record(&cluster, "complete", &[]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    let before = cluster.files(DATA);
    for (record, code, reason) in
        [(Some(r#"{"formatVersion":2}"#), 2, "[RecoveryRecordInvalid]"), (None, 1, "[RecoveryRecordMissing]")]
    {
        match record {
            Some(text) => fs::write(cluster.path(RECOVERY_KEY), text).unwrap(),
            None => fs::remove_file(cluster.path(RECOVERY_KEY)).unwrap(),
        }
        assert_exit(&cluster.init(&[POD_VARIABLE]), code, &[reason]);
    }
    fs::copy(cluster.path(DATA).join("kraftlet-recovery.json"), cluster.path(RECOVERY_KEY)).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    assert_eq!(cluster.files(DATA), before);
}

#[test]
fn empty_broker_of_a_seeded_node_starts_last() {
    let cluster = node_with_log(EPOCH);
    for (stage, roles, listeners) in [("electing", "controller", 1), ("joining", "broker,controller", 3)] {
        write_record(&cluster, stage, &[0]);
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
        let properties = fs::read_to_string(cluster.path("pods/demo-0/run/server.properties")).unwrap();
        let value = |key| properties.lines().find_map(|line| line.strip_prefix(key)).unwrap();
        assert_eq!((value("process.roles="), value("listeners=").split(',').count()), (roles, listeners));
    }
}

#[test]
fn accepted_loss_starts_no_old_static_voter() {
    let cluster = LocalCluster::new(&["--quorum", "static"]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    write_segment(&cluster.path(DATA).join("__cluster_metadata-0"), 0, &batches(3, 0..20));
    write_record(&cluster, "complete", &[]);
    cluster.accept_loss("demo-0");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 1, &["[RecoveryCopyMovedAside]", "[EmptyDiskLeaderMissing]"]);

    // The check of the partitions is still waived.
    fs::remove_dir_all(cluster.path(DATA)).unwrap();
    let output = cluster.init(&[POD_VARIABLE]);
    assert_exit(&output, 1, &["[EmptyDiskLeaderMissing]"]);
    assert!(!String::from_utf8_lossy(&output.stderr).contains("EmptyDiskPartitionsUnknown"));
}
