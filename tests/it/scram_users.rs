//! Which nodes need the passwords of `scramUsers`.

use std::fs;

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};

fn cluster_without_password(flags: &[&str]) -> LocalCluster {
    let cluster = LocalCluster::new(flags);
    let user = format!("{{name: a, mechanism: SCRAM-SHA-512, passwordFile: {:?}}}", cluster.path("password"));
    cluster.edit("formed:", &format!("scramUsers: [{user}]\nformed:"));
    cluster
}

fn assert_starts_with_warning(cluster: &LocalCluster, pod: &str) {
    let output = cluster.init(&[("POD_NAME", pod)]);
    assert_exit(&output, 0, &[]);
    assert!(text(&output.stdout).contains("SASL credentials are not revoked"), "{}", text(&output.stdout));
}

#[test]
fn only_the_first_format_needs_the_passwords() {
    let cluster = cluster_without_password(&["--replicas", "1"]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &["[FileUnreadable]", "remove a from scramUsers"]);
    assert!(cluster.files("pods").is_empty());

    fs::write(cluster.path("password"), "hunter2").unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);

    fs::remove_file(cluster.path("password")).unwrap();
    assert_starts_with_warning(&cluster, "demo-0");
}

#[test]
fn accepted_loss_needs_the_passwords() {
    for quorum in ["static", "dynamic"] {
        let cluster = cluster_without_password(&["--quorum", quorum]);
        cluster.accept_loss("demo-0");
        assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &["[FileUnreadable]"]);

        cluster.edit("scramUsers:", "# scramUsers:");
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    }
}

#[test]
fn brokers_and_joining_controllers_need_no_password() {
    let cluster = cluster_without_password(&["--mode", "dedicated", "--quorum", "dynamic"]);
    assert_starts_with_warning(&cluster, "demo-broker-0");

    cluster.edit("formed: false", "formed: true");
    assert_starts_with_warning(&cluster, "demo-controller-0");
}
