//! A cluster that several cases use one after another.
//!
//! After each case the cluster must be in its initial state: all processes run, the quorum and all agents are
//! healthy, settings and properties are unchanged. Otherwise the case fails and the next one gets a new cluster.

use std::path::Path;

use anyhow::{Result, ensure};

use crate::cluster::TestCluster;
use crate::cluster::files::FolderContent;
use crate::cluster::spec::ClusterSpec;
use crate::testbed::Testbed;
use crate::wait;

#[derive(Debug)]
pub struct SharedCluster {
    /// With a sidecar in each pod.
    pub cluster: TestCluster,
    initial_files: FolderContent,
}

impl SharedCluster {
    /// Starts a cluster with its sidecars, and waits until it is healthy.
    pub fn start(testbed: &Testbed, folder: &Path, spec: &ClusterSpec) -> Result<Self> {
        ensure!(!folder.exists(), "{} already exists", folder.display());
        let mut cluster = TestCluster::from_spec(testbed, folder, spec)?;
        // When a controller is suspended, a broker sends its heartbeat to another one only after a request timeout.
        // With twelve JVMs on two cores this can take longer than Kafka's default session timeout of nine seconds.
        cluster.edit_settings(|text| format!("{text}properties:\n  all: {{broker.session.timeout.ms: 18000}}\n"))?;
        cluster.init_all()?;
        cluster.start_sidecars()?;
        cluster.start_all()?;
        cluster.wait_for_all_brokers()?;
        cluster.set_formed()?;
        wait_until_healthy(&cluster)?;
        let initial_files = files_of(&cluster)?;
        Ok(Self { cluster, initial_files })
    }

    /// Fails if the last case has changed the cluster. The error names the difference.
    pub fn verify_unchanged(&self) -> Result<()> {
        self.cluster.check_processes_running()?;
        wait_until_healthy(&self.cluster)?;
        let changes = files_of(&self.cluster)?.changes_since(&self.initial_files);
        ensure!(changes.is_empty(), "the case has changed the files {changes:?}");
        Ok(())
    }
}

pub fn wait_until_healthy(cluster: &TestCluster) -> Result<()> {
    wait_until_healthy_with(cluster, &[])
}

/// `expected` are the reasons of the conditions that every agent must report.
pub fn wait_until_healthy_with(cluster: &TestCluster, expected: &[&str]) -> Result<()> {
    // With the Admin API this condition is permanent, because no release of Kafka reloads its raft client.
    let permanent = "RaftClientNotReloadable";
    wait::until("every agent reports a healthy quorum and no other condition", || {
        for node in cluster.nodes.values() {
            let status = node.agent()?.status()?;
            let (quorum, conditions) = (&status["quorum"]["state"], &status["conditions"]);
            let reasons = conditions.as_array().into_iter().flatten().map(|condition| &condition["reason"]);
            let reasons: Vec<_> = reasons.filter(|reason| *reason != permanent).cloned().collect();
            let is_healthy = quorum == "Healthy" && reasons == expected;
            ensure!(is_healthy, "{}: quorum {quorum}, conditions {conditions}", node.pod);
        }
        Ok(())
    })
}

/// The files that a case must not change. Leaves are renewed at any time, so the stores are not included.
fn files_of(cluster: &TestCluster) -> Result<FolderContent> {
    let mut files = vec![cluster.folder.join("properties"), cluster.settings_file()];
    for node in cluster.nodes.values() {
        let names = ["server.properties", "client.properties", "secrets.properties"];
        files.extend(names.map(|name| node.run_folder().join(name)));
        files.push(node.data_folder().join("meta.properties"));
    }
    FolderContent::read(&files)
}
