//! The part of a node in a recovery that `init` and the sidecar share: its record, its report, and the reads of the seed.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::time::{Instant, timeout};

use crate::base::disk::SymlinkHandling;
use crate::base::network::connect_tcp;
use crate::base::{HasReason, Reason, ReportedError, disk};
use crate::cluster::TemplateError;
use crate::kafka::{ClusterId, NodeId};
use crate::node::NodeInputs;
use crate::operations::recovery::messages::{NodePhase, NodeReport, RecoveryResponse};
use crate::operations::recovery::metadata_copy::NodeDisks;
use crate::state::{MAX_RECORD_BYTES, RecoveryRecord, StateRecord};
use crate::{cluster, program};

#[derive(Debug, Clone)]
pub struct RecoveryParticipant {
    pub disks: NodeDisks,
    /// The `host:port` of each controller.
    controllers: Vec<(NodeId, String)>,
}

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The proxy of a service mesh accepts every connection, and closes it within this time if nothing listens behind it.
const SILENCE: Duration = Duration::from_millis(300);

impl RecoveryParticipant {
    pub fn new(NodeInputs { cluster, cluster_id, node, facts, .. }: &NodeInputs) -> Result<Self, TemplateError> {
        let render = |template| cluster.render(template, node).map(PathBuf::from);
        let mut log_dirs: Vec<PathBuf> = cluster.templates.log_dirs.iter().map(render).collect::<Result<_, _>>()?;
        let metadata_log_dir = cluster.templates.metadata_log_dir.as_ref().map(render).transpose()?;
        let metadata_log_dir = metadata_log_dir.or_else(|| log_dirs.first().cloned()).unwrap_or_default();
        if !node.pool.roles.is_broker() {
            log_dirs.clear();
        }
        let mut controllers = Vec::new();
        for peer in cluster.nodes(facts.namespace.as_deref()) {
            if let Some(listener) = cluster.controller_listener().filter(|_| peer.pool.roles.is_controller()) {
                let (host, port) = cluster.address(&peer, listener)?;
                controllers.push((peer.node_id, cluster::host_port(&host, port)));
            }
        }
        let disks = NodeDisks { node_id: node.node_id, cluster_id: cluster_id.clone(), metadata_log_dir, log_dirs };
        Ok(Self { disks, controllers })
    }

    /// The report without a leader. The controllers are tried first: if none runs, the copy cannot change any more.
    pub async fn report(&self, phase: NodePhase) -> Result<NodeReport, ReportedError> {
        let running_controllers = self.running_controllers().await;
        let disk = self.on_disks("cannot read the directory", |disks| Ok(disks.report())).await?;
        Ok(NodeReport { phase, disk, running_controllers, leader: None })
    }

    pub async fn read_seed(&self, file: String, start: u64, length: u64) -> Result<RecoveryResponse, ReportedError> {
        let chunk = self.on_disks("cannot read the seed", move |disks| disks.read_seed(&file, start, length)).await;
        // Kafka may have replaced the file by a newer snapshot. The next attempt begins with a new report.
        chunk.map(RecoveryResponse::Chunk).map_err(|error| error.retryable_if(true))
    }

    /// Runs `work` on another thread, so that a disk that hangs does not block probes. `what` describes its failure.
    pub async fn on_disks<T: Send + 'static>(
        &self,
        what: &str,
        work: impl FnOnce(&NodeDisks) -> io::Result<T> + Send + 'static,
    ) -> Result<T, ReportedError> {
        let disks = self.disks.clone();
        let result = tokio::task::spawn_blocking(move || work(&disks)).await;
        let result = result.map_err(|error| ReportedError::retryable(Reason::AgentStopping, error))?;
        result.map_err(|error| self.disks.failure(what, &error))
    }

    /// This needs no certificate and no login, which a waiting `init` does not have.
    async fn running_controllers(&self) -> BTreeSet<NodeId> {
        let attempts = self.controllers.iter().cloned().map(|(node_id, address)| async move {
            let mut stream = connect_tcp(&address, Instant::now() + CONNECT_TIMEOUT).await.ok()?;
            timeout(SILENCE, stream.read_u8()).await.is_err().then_some(node_id)
        });
        program::run_concurrently(self.controllers.len(), attempts).await.into_iter().flatten().collect()
    }
}

/// The newer of the mounted records. One that exists but cannot be read is an error: the node cannot know whether its
/// metadata log is outdated.
pub fn read_recovery_record(settings: &Path, cluster_id: &ClusterId) -> Result<RecoveryRecord, ReportedError> {
    let mut newest = RecoveryRecord::empty(cluster_id);
    for path in StateRecord::Recovery.files(settings) {
        let record = match disk::read(&path, SymlinkHandling::Follow, MAX_RECORD_BYTES) {
            Ok(bytes) => RecoveryRecord::decode(&bytes, cluster_id).map_err(|error| error.context(path.display()))?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => {
                let message = format!("cannot read {}", path.display());
                return Err(ReportedError::new(Reason::RecoveryRecordInvalid, message).with_source(&error));
            }
        };
        if record.revision >= newest.revision {
            newest = record;
        }
    }
    Ok(newest)
}

/// Why `init` would refuse the mounted record of a recovery, or the absence of one that the disk remembers.
pub fn record_refusal(present: &NodeInputs, settings: &Path) -> Option<ReportedError> {
    let disks = RecoveryParticipant::new(present).ok()?.disks;
    let record = read_recovery_record(settings, &present.cluster_id);
    let refusal = record.and_then(|record| disks.check_record_is_current(&record)).err();
    // The sidecar may be unable to read a disk that `init` can.
    refusal.filter(|error| matches!(error.reason(), Reason::RecoveryRecordMissing | Reason::RecoveryRecordInvalid))
}
