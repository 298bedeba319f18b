//! `kraftlet init` on a broker with an empty disk, while no other node runs.
#![allow(clippy::disallowed_methods, reason = "tests make and break files as they like")]

use std::fs;

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit};

#[test]
fn own_metadata_log_shows_that_the_cluster_has_formed() {
    let cluster = LocalCluster::new(&[]);
    let metadata = cluster.path("metadata");
    cluster.edit("storage:\n", &format!("storage:\n  metadataLogDir: {}\n", metadata.display()));
    let data = cluster.path("pods/demo-0/data");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    fs::remove_dir_all(&data).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);

    fs::create_dir_all(metadata.join("__cluster_metadata-0")).unwrap();
    fs::write(metadata.join("__cluster_metadata-0/00000000000000000000.log"), "records").unwrap();
    fs::remove_dir_all(&data).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &["[ClusterNotMarkedFormed]"]);

    // In a new pod.
    cluster.edit("formed: false", "formed: true");
    fs::remove_dir_all(cluster.path("pods/demo-0/run")).unwrap();
    let want = ["[EmptyDiskPartitionsUnknown]", "no controller reports a leader: controller 1: cannot connect"];
    assert_exit(&cluster.init(&[POD_VARIABLE]), 1, &want);
    assert!(!data.exists());
}
