//! Runs the sidecar of a single node.

use std::fs;
use std::process::Child;

use serde_json::Value;

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit};
use crate::support::wait::wait_for;

/// Killed when it is dropped.
pub(crate) struct RunningSidecar(pub(crate) Child);

impl Drop for RunningSidecar {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// A node after `init`. The commands of the test find its agent with a copy of the first settings.
pub(crate) fn initialized(cluster: LocalCluster) -> LocalCluster {
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    fs::copy(cluster.path("cluster.yaml"), cluster.path("first.yaml")).unwrap();
    cluster
}

pub(crate) fn single_node() -> LocalCluster {
    LocalCluster::new(&["--replicas", "1"])
}

pub(crate) fn start_sidecar(cluster: &LocalCluster, variables: &[(&str, &str)]) -> RunningSidecar {
    let log = fs::File::create(cluster.path("sidecar.log")).unwrap();
    let mut command = cluster.command(&["sidecar"], &[&[POD_VARIABLE], variables].concat());
    RunningSidecar(command.stderr(log).spawn().unwrap())
}

/// The status, as soon as it contains `text`.
pub(crate) fn status_with(cluster: &LocalCluster, text: &str) -> Value {
    wait_for(&format!("a status with {text}"), || {
        let output = cluster.run(&["status", "--settings", "first.yaml", "--output", "json"], &[POD_VARIABLE]);
        let status = serde_json::from_slice::<Value>(&output.stdout).unwrap()["nodes"][0]["status"].take();
        status.to_string().contains(text).then_some(status)
    })
}
