//! A sidecar whose settings change while it runs.

use std::process::Stdio;

use crate::support::local_cluster::{LocalCluster, text};
use crate::support::running_sidecar::RunningSidecar;
use crate::support::wait::wait_for;

pub(crate) fn start_sidecar(cluster: &LocalCluster, variables: &[(&str, &str)]) -> RunningSidecar {
    RunningSidecar(cluster.command(&["sidecar"], variables).stderr(Stdio::null()).spawn().unwrap())
}

pub(crate) fn status_with(cluster: &LocalCluster, variables: &[(&str, &str)], want: &str) -> String {
    let status = || text(&cluster.run(&["status", "--output", "json"], variables).stdout);
    wait_for(&format!("a status with {want}"), || Some(status()).filter(|status| status.contains(want)))
}
