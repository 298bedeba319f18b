//! Runs `kraftlet sidecar` where no Kafka is running.

use std::fs;
use std::process::{Child, Stdio};

use serde_json::Value;

use crate::program::{LocalCluster, assert_exit};
use crate::signer::wait_for;

/// Killed when it is dropped.
struct RunningSidecar(Child);

impl Drop for RunningSidecar {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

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
