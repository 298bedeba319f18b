//! One observation of the cluster: first the files and the agents, then all listeners and controllers concurrently, then
//! the engines' reports.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::path::Path;

use crate::base::ReportedError;
use crate::base::disk::{FileContent, device_name};
use crate::diagnosis::DoctorFinding;
use crate::doctor::checks::agents::{AgentReport, extra_time};
use crate::doctor::checks::engine::EngineReport;
use crate::doctor::checks::listeners::HandshakeResult;
use crate::doctor::checks::quorum::reported_state;
use crate::doctor::node_files::{DoctorNodes, NodeFiles};
use crate::doctor::quorum::ObservedQuorum;
use crate::doctor::{agents, authorization, handshakes, quorum};
use crate::program::CommandError;
use crate::quorum::QuorumState;
use crate::storage::LogDirState;
use crate::{cluster, health, node, reload};

pub(crate) struct ClusterObservation<'a> {
    pub node_files: Vec<NodeFiles<'a>>,
    /// In the order of `node_files`.
    pub engine_reports: Vec<EngineReport>,
    pub handshakes: Vec<HandshakeResult>,
    /// The findings about the listeners that could not be checked.
    pub unchecked: Vec<DoctorFinding>,
    /// The findings about requests that a controller has denied.
    pub denials: Vec<DoctorFinding>,
    pub agents: Vec<AgentReport>,
    /// The controllers; `None` if no checked node can query them.
    pub quorum: Option<ObservedQuorum>,
    /// The engine's jar of this kraftlet release.
    pub release_jar: Result<FileContent, ReportedError>,
    /// The devices of the log directories whose file system is read-only.
    pub read_only_devices: BTreeSet<u64>,
}

impl<'a> ClusterObservation<'a> {
    pub(crate) async fn observe(nodes: &'a DoctorNodes, engine_jar: Option<&Path>) -> Result<Self, CommandError> {
        let node_files = nodes.local.iter().map(|settings| NodeFiles::read(&settings.inputs));
        let node_files: Vec<NodeFiles<'a>> = node_files.collect::<Result<_, _>>()?;
        let agents = agents::query_agents(nodes).await?;
        let (handshakes, quorum, denials) = tokio::join!(
            handshakes::check_listeners(&node_files, &nodes.all, extra_time(&agents)),
            quorum::observe(&node_files),
            authorization::denied_requests(&node_files)
        );
        let (handshakes, unchecked) = handshakes?;
        // A handshake has the engines check their files, so their reports are read afterwards.
        let engine_report =
            |local: &NodeFiles<'_>| reload::read_engine_report(&cluster::report_path(&local.inputs.run_folder));
        Ok(Self {
            engine_reports: node_files.iter().map(engine_report).collect(),
            read_only_devices: read_only_devices(&node_files),
            node_files,
            handshakes,
            unchecked,
            denials,
            agents,
            quorum,
            release_jar: node::read_jar(engine_jar).map(FileContent::new),
        })
    }

    /// Whether findings may disappear soon, because a renewal is in progress, or because agents still have a
    /// condition of a quorum that has recovered.
    pub(crate) fn is_change_in_progress(&self) -> bool {
        self.is_renewal_in_progress() || self.has_outdated_agent_conditions()
    }

    fn has_outdated_agent_conditions(&self) -> bool {
        let quorum = self.quorum.as_ref().and_then(|observed| observed.observer.quorum.as_ref());
        let is_healthy = quorum.is_some_and(|quorum| quorum.state == QuorumState::Healthy);
        let snapshots = self.agents.iter().filter_map(|agent| agent.status.as_ref().ok());
        let mut conditions = snapshots.flat_map(|snapshot| &snapshot.conditions);
        is_healthy && conditions.any(|condition| reported_state(&condition.reason).is_some())
    }

    fn is_renewal_in_progress(&self) -> bool {
        let presents_another_leaf = self.handshakes.iter().any(|one| {
            let presented = one.observation.presented.first();
            presented.is_some() && one.installed_leaf.is_some() && presented != one.installed_leaf.as_ref()
        });
        let has_loaded_others = self.node_files.iter().zip(&self.engine_reports).any(|(local, report)| {
            let Ok(Some(states)) = report else { return false };
            local.engine_listeners().iter().any(|(name, bundle)| {
                states.iter().any(|state| state.listener.eq_ignore_ascii_case(name) && !state.has_loaded(bundle))
            })
        });
        presents_another_leaf || has_loaded_others
    }
}

/// Without `/proc/self/mountinfo` no file system counts as read-only.
fn read_only_devices(node_files: &[NodeFiles<'_>]) -> BTreeSet<u64> {
    let mounts = cluster::read_file(Path::new("/proc/self/mountinfo")).ok();
    let mounts = mounts.as_ref().map(|bytes| String::from_utf8_lossy(bytes)).unwrap_or_default();
    let dirs = node_files.iter().flat_map(|local| &local.observed_storage.dirs);
    let devices = dirs.filter_map(|dir| {
        let LogDirState::Present(contents) = &dir.state else { return None };
        Some(contents.access.device)
    });
    devices.filter(|device| health::is_read_only(&mounts, &device_name(*device))).collect()
}
