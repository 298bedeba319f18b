//! The part of `init` in a recovery of the quorum: waits while the record requires it, and moves an old copy aside.
//!
//! This file does I/O.

use std::io;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use crate::base::{Reason, ReportedError, Severity, network};
use crate::cluster::{ProcessRoles, QuorumVoters};
use crate::kafka::InitialVoter;
use crate::node::{DiskOrigin, NodeInputs};
use crate::operations::recovery::messages::{DiskReport, MetadataCopy, NodePhase, RecoveryRequest, RecoveryResponse};
use crate::operations::recovery::node_start::NodeStart;
use crate::operations::recovery::participant::{RecoveryParticipant, read_recovery_record};
use crate::operations::recovery::{node_start, outdated_copy};
use crate::program::{CommandError, Exit, print_note};
use crate::state::RecoveryRecord;
use crate::storage::{ClusterFormation, DesiredStorage, InitialVoters};
use crate::{agent_api, program, storage};

pub(crate) struct NodeRecovery {
    node: RecoveryParticipant,
    settings_file: PathBuf,
    record: RecoveryRecord,
    start: NodeStart,
    /// The namespace to which the voters in the metadata log lead, if it is not that of this pod.
    namespace_of_voters: Option<String>,
}

/// For the mounted record. A running command also sends each new one.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl NodeRecovery {
    pub(crate) fn new(
        settings_file: &Path,
        inputs: &NodeInputs,
        origin: Option<DiskOrigin>,
    ) -> Result<Self, CommandError> {
        Ok(Self {
            node: RecoveryParticipant::new(inputs)?,
            settings_file: settings_file.to_owned(),
            record: RecoveryRecord::empty(&inputs.cluster_id),
            start: NodeStart::AsUsual,
            namespace_of_voters: origin
                .filter(|origin| origin.has_foreign_voters(inputs))
                .map(|origin| origin.namespace),
        })
    }

    /// Returns when the node may start, with the inputs for that. Changes nothing in a cluster without a recovery.
    pub(crate) fn prepare(&mut self, inputs: &mut NodeInputs) -> Result<(), CommandError> {
        self.read_mounted_record(inputs)?;
        if self.record.revision > 0 {
            let disks = &self.node.disks;
            disks.finish_installation().map_err(|error| disks.failure("cannot install the seed", &error))?;
        }
        if self.start == NodeStart::Wait {
            program::block_on(Exit::Retryable, self.wait(inputs))??;
        }
        let disks = &self.node.disks;
        disks.check_record_is_current(&self.record)?;
        let needs_new_id = inputs.node.pool.roles.is_controller() && inputs.cluster.quorum != QuorumVoters::Static;
        if let Some(path) = disks.retire_old_copy(&self.record, needs_new_id)? {
            let (path, reason) = (path.display(), Reason::RecoveryCopyMovedAside);
            print_note(
                Severity::Note
                    .label(format_args!("the metadata log from before the recovery was moved to {path} [{reason}]")),
            );
        }
        self.check_voters_are_here()?;
        if self.has_recovered() {
            inputs.cluster.set_formed();
        }
        if self.start == NodeStart::ControllerOnly {
            print_note(
                Severity::Note
                    .label("starting only the controller; the broker starts once its partitions have other leaders"),
            );
            node_start::controller_only_properties(&inputs.cluster, &mut inputs.server_properties.lines);
        }
        Ok(())
    }

    pub(crate) fn has_recovered(&self) -> bool {
        self.record.epoch().is_some()
    }

    pub(crate) fn adjust(&self, mut wanted: DesiredStorage) -> DesiredStorage {
        if self.has_recovered() && wanted.has_other_controllers {
            if wanted.initial_voters.is_some() {
                // The initial voters of the settings would form a second quorum.
                wanted.initial_voters = Some(InitialVoters::Unknown);
            } else {
                // Static voters with empty logs would elect each other, so no accepted loss waives their check.
                wanted.formation = ClusterFormation::Formed;
            }
        }
        if self.start == NodeStart::ControllerOnly {
            wanted.roles = ProcessRoles::Controller;
        }
        wanted
    }

    /// Why the disk counts as one that has gone back in time; `None` if it does not.
    pub(crate) fn outdated_cause(&self) -> Option<String> {
        outdated_copy::outdated_cause(&self.node.disks, &self.settings_file, &self.record)
    }

    /// To be called when the disks are formatted.
    pub(crate) fn finish(&self) -> Result<(), CommandError> {
        Ok(self.node.disks.note_recovery(&self.record)?)
    }

    /// A pod whose `init` fails has no process that could be asked, so `recover-quorum` reads this from its log.
    pub(crate) fn log_disk_report(&self, is_formed: bool, error: &CommandError) {
        let mut report = self.without_foreign_vote(self.node.disks.report());
        report.is_outdated = self.outdated_cause().is_some();
        let is_readable = !matches!(report.copy, MetadataCopy::Unreadable(_));
        if is_readable && !report.has_data && error.reasons().any(is_about_loss) {
            let names = self.node.disks.partitions().filter_map(|path| Some(path.file_name()?.to_str()?.to_owned()));
            report.remaining_partitions = Some(names.collect());
        }
        // A mistake at the first start of a new cluster needs no recovery, and the line would only distract from it.
        let has_no_own_data = (report.copy == MetadataCopy::Empty && !report.has_data)
            || error.reasons().any(|reason| reason == Reason::LogDirClusterIdMismatch);
        if !is_formed && has_no_own_data && !error.reasons().any(is_about_loss) {
            return;
        }
        // Standard error has only the errors. If the line cannot be written, the command reports the copy as unreadable.
        let _ = writeln!(io::stdout(), "{}", report.to_log_line());
    }

    pub(crate) fn noted_record(&self) -> Option<RecoveryRecord> {
        self.node.disks.read_note().ok()?
    }

    /// During a recovery, each copy is either the seed, which has a new voter, or has been moved aside.
    fn check_voters_are_here(&self) -> Result<(), ReportedError> {
        let Some(namespace) = &self.namespace_of_voters else { return Ok(()) };
        let path = &self.node.disks.metadata_log_dir;
        if self.record.is_unfinished() || !storage::has_metadata_records(path) {
            return Ok(());
        }
        let message = format!(
            "log directory {} is from the namespace {namespace}, and Kafka would connect to the controllers there",
            path.display()
        );
        Err(ReportedError::new(Reason::RecoveryNeeded, message))
    }

    /// A voter is known by its directory id. One that the others look for in another namespace cannot vote here.
    fn without_foreign_vote(&self, mut report: DiskReport) -> DiskReport {
        if self.namespace_of_voters.is_some() {
            report.directory_id = None;
            report.copied_from.clone_from(&self.namespace_of_voters);
        }
        report
    }

    /// Serves the requests of the command until the record lets this node start.
    async fn wait(&mut self, inputs: &NodeInputs) -> Result<(), CommandError> {
        let address = agent_api::listen_addresses(&inputs.cluster, &inputs.node)?.orders;
        let listener = network::bind(address).map_err(|error| {
            CommandError::new(Exit::Retryable, Reason::PortInUse, format!("cannot listen on {address}: {error}"))
        })?;
        let reason = Reason::RecoveryUnfinished;
        print_note(
            Severity::Note.label(format_args!("this node is waiting for `kubectl kraftlet recover-quorum` [{reason}]")),
        );
        let mut signal = pin!(program::termination_signal()?);
        let (sender, mut calls) = mpsc::channel(4);
        let (stop, stopped) = watch::channel(());
        let server = tokio::spawn(agent_api::serve_recovery(listener, sender, stopped));
        while self.start == NodeStart::Wait {
            tokio::select! {
                () = &mut signal => return Err(CommandError::new(Exit::Retryable, reason, "stopped during a recovery")),
                Some(call) = calls.recv() => call.respond(async |request| self.respond(request, inputs).await).await,
                () = sleep(POLL_INTERVAL) => {
                    self.read_mounted_record(inputs)?;
                }
            }
        }
        drop(stop);
        server.await.map_err(|error| CommandError::from_error(Exit::Retryable, Reason::RuntimeFailed, &error))
    }

    async fn respond(
        &mut self,
        request: RecoveryRequest,
        inputs: &NodeInputs,
    ) -> Result<RecoveryResponse, ReportedError> {
        let node = &self.node;
        match request {
            RecoveryRequest::Report => {
                let mut report = node.report(NodePhase::Waiting { revision: self.record.revision }).await?;
                report.disk = self.without_foreign_vote(report.disk);
                report.disk.is_outdated = self.outdated_cause().is_some();
                return Ok(RecoveryResponse::Report(Box::new(report)));
            }
            RecoveryRequest::ReadSeed { file, start, length } => return node.read_seed(file, start, length).await,
            RecoveryRequest::Record(text) => {
                self.accept_record(RecoveryRecord::decode(text.as_bytes(), &inputs.cluster_id)?, inputs);
            }
            RecoveryRequest::BeginSeed => node.on_disks("cannot write the seed", |disks| disks.begin_seed()).await?,
            RecoveryRequest::WriteSeed { file, start, chunk } => {
                node.on_disks("cannot write the seed", move |disks| disks.write_seed(&file, start, &chunk)).await?;
            }
            RecoveryRequest::InstallSeed => {
                let endpoint = voter_endpoint(inputs)?;
                let node_id = inputs.node.node_id;
                let as_voter = move |directory_id| {
                    endpoint.map(|(listener_name, host, port)| InitialVoter {
                        node_id,
                        directory_id,
                        listener_name,
                        host,
                        port,
                    })
                };
                let record = self.record.clone();
                node.on_disks("cannot install the seed", move |disks| disks.install_seed(&record, as_voter)).await?;
            }
            RecoveryRequest::Partitions
            | RecoveryRequest::Elect(_)
            | RecoveryRequest::Copies(_)
            | RecoveryRequest::Outage(_)
            | RecoveryRequest::Addresses => {
                return Err(ReportedError::retryable(Reason::RecoveryUnfinished, "Kafka has not been started yet"));
            }
        }
        Ok(RecoveryResponse::Done)
    }

    fn read_mounted_record(&mut self, inputs: &NodeInputs) -> Result<(), ReportedError> {
        self.accept_record(read_recovery_record(&self.settings_file, &inputs.cluster_id)?, inputs);
        Ok(())
    }

    /// Keeps the newer record.
    fn accept_record(&mut self, record: RecoveryRecord, inputs: &NodeInputs) {
        if record.revision > self.record.revision {
            let has_data = self.node.disks.has_data();
            self.start = node_start::node_start(&record, inputs.node.node_id, inputs.node.pool.roles, has_data);
            self.record = record;
        }
    }
}

/// Whether a refusal of `init` shows that disks may be lost, or that a recovery has begun.
fn is_about_loss(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::EmptyDiskControllerNotVoter
            | Reason::EmptyDiskHighWatermarkUnknown
            | Reason::EmptyDiskLeaderMissing
            | Reason::EmptyDiskLeaderPending
            | Reason::EmptyDiskOtherControllersMissing
            | Reason::EmptyDiskPartitionsAtRisk
            | Reason::EmptyDiskPartitionsUnknown
            | Reason::EmptyDiskVotersBehind
            | Reason::RecoveryDiskFailed
            | Reason::RecoveryRecordInvalid
            | Reason::RecoveryRecordMissing
            | Reason::RecoveryUnfinished
    )
}

/// The name, host and port of this controller's listener; `None` in a static quorum, whose log has no voters.
fn voter_endpoint(
    NodeInputs { cluster, node, .. }: &NodeInputs,
) -> Result<Option<(String, String, u16)>, ReportedError> {
    let (QuorumVoters::Dynamic(_), Some(listener)) = (&cluster.quorum, cluster.controller_listener()) else {
        return Ok(None);
    };
    let (host, port) =
        cluster.address(node, listener).map_err(|error| ReportedError::new(Reason::TemplateInvalid, error))?;
    Ok(Some((listener.name.clone(), host, port)))
}
