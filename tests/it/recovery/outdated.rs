//! `kraftlet init` with a metadata log that ends at offset 20, beside the recorded log ends, while no other node runs.

use std::fs;

use kraftlet::operations::recovery::NodeReport;
use kraftlet::state::log_ends_file;
use serde_json::json;

use super::init::{DATA, EPOCH, write_record};
use super::{batches, init, write_segment};
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};

fn node_with_log(epoch: i32) -> LocalCluster {
    let cluster = init::node_with_log(epoch);
    cluster.edit("formed: false", "formed: true");
    cluster
}

fn log_ends(cluster: &LocalCluster, epoch: i32, end_offset: i64) -> String {
    let cluster_id = kraftlet::node::read_cluster(&cluster.path("cluster.yaml")).unwrap().cluster_id;
    let nodes = json!({"0": {"epoch": epoch, "endOffset": end_offset}, "1": {"epoch": epoch, "endOffset": 900}});
    json!({"formatVersion": 1, "clusterId": cluster_id, "nodes": nodes}).to_string()
}

fn mount(cluster: &LocalCluster, log_ends: &str) {
    let file = log_ends_file(&cluster.path("cluster.yaml"));
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, log_ends).unwrap();
}

pub(crate) fn outdated_node() -> LocalCluster {
    let cluster = node_with_log(3);
    mount(&cluster, &log_ends(&cluster, 3, 50));
    cluster
}

#[track_caller]
fn check(cluster: &LocalCluster, log_ends: &str, must_wait: bool) {
    mount(cluster, log_ends);
    let wanted: &[&str] = if must_wait { &["[DiskOutdated]"] } else { &[] };
    assert_exit(&cluster.init(&[POD_VARIABLE]), i32::from(must_wait), wanted);
}

#[test]
fn only_a_log_behind_its_own_record_waits() {
    let cluster = node_with_log(3);
    let newer = log_ends(&cluster, 3, 21);
    check(&cluster, &newer, true);
    check(&cluster, &log_ends(&cluster, 4, 20), false);
    check(&cluster, &log_ends(&cluster, 2, 5), false);
    check(&cluster, &newer.replace(r#""0":"#, r#""2":"#), false);
    check(&cluster, &newer.replace(r#""clusterId":""#, r#""clusterId":"former-"#), false);
    check(&cluster, &log_ends(&cluster, 3, 20).replace(r#""formatVersion":1"#, r#""formatVersion":2"#), true);
}

#[test]
fn hole_in_the_log_counts_only_before_the_record() {
    let cluster = node_with_log(3);
    let log = [batches(3, 0..20), vec![0; 4096], batches(3, 60..70)].concat();
    write_segment(&cluster.path(DATA).join("__cluster_metadata-0"), 0, &log);
    check(&cluster, &log_ends(&cluster, 3, 20), false);
    check(&cluster, &log_ends(&cluster, 3, 21), true);
}

#[test]
fn refusal_changes_nothing_and_prints_the_confirmation() {
    let cluster = node_with_log(3);
    mount(&cluster, &log_ends(&cluster, 3, 50));
    cluster.accept_loss("demo-0");
    let before = cluster.files("pods");
    let output = cluster.init(&[POD_VARIABLE, ("POD_NAMESPACE", "prod")]);
    let command =
        r#"`kubectl patch configmap kraftlet-state -n prod --type merge -p '{"data":{"demo.log-ends.json":null}}'`"#;
    assert_exit(&output, 1, &["ends at offset 20, but had already reached offset 50", command]);
    assert_eq!(cluster.files("pods"), before);
    assert!(NodeReport::from_init_log(&text(&output.stdout)).unwrap().disk.is_outdated);
    fs::remove_file(log_ends_file(&cluster.path("cluster.yaml"))).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
}

#[test]
fn position_from_before_a_recovery_does_not_count() {
    let cluster = node_with_log(EPOCH);
    write_record(&cluster, "complete", &[]);
    check(&cluster, &log_ends(&cluster, 3, 50), false);
    check(&cluster, &log_ends(&cluster, EPOCH, 50), true);
}

#[test]
fn only_node_needs_no_confirmation() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    check(&cluster, &log_ends(&cluster, 3, 50), false);
    write_segment(&cluster.path(DATA).join("__cluster_metadata-0"), 0, &batches(3, 0..20));
    let output = cluster.init(&[POD_VARIABLE]);
    assert_exit(&output, 0, &[]);
    assert!((text(&output.stdout) + &text(&output.stderr)).contains("[OutdatedDiskVerified]"));
}
