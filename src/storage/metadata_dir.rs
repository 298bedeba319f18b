//! Decides how the metadata log directory is formatted, and whether a controller may start with it.

use std::path::Path;

use crate::base::Reason;
use crate::kafka::{
    Checkpoint, DirectoryId, FIRST_SNAPSHOT, InitialVoter, METADATA_PARTITION, MetaProperties, NodeId, Uuid,
};
use crate::storage::desired::{ClusterFormation, DesiredStorage, InitialVoters};
use crate::storage::empty_disk::{EmptyDiskStart, FormationEvidence};
use crate::storage::inspect::{InspectedLogDir, LogDirStatus, StorageCheck};
use crate::storage::observed::{LogDirContents, LogDirState, MetadataLog, ObservedFile, ObservedStorage};
use crate::storage::{empty_disk, layout};

/// Whether the other controllers must be queried before the plan: a controller's metadata log is empty, and the node
/// may be a voter. A formatted directory is no exception: since the format the voters may have changed, or the log
/// may have been deleted beside its `meta.properties`.
pub fn needs_quorum_query(observed: &ObservedStorage, desired: &DesiredStorage) -> bool {
    if !desired.roles.is_controller() {
        return false;
    }
    let metadata_dir = observed.dirs.iter().find(|dir| desired.is_metadata_log_dir(&dir.path));
    let Some(metadata_dir) = metadata_dir else { return false };
    let is_fresh = match metadata_dir.contents() {
        None if matches!(metadata_dir.state, LogDirState::Missing { .. }) => true,
        Some(contents) if !contents.has_metadata_log() => contents.meta_properties == ObservedFile::Absent,
        // Kafka has run here, or the directory is refused, whatever the other controllers report.
        Some(_) | None => return false,
    };
    let is_loss_accepted = desired.formation == ClusterFormation::FormedAndLossAccepted;
    match &desired.initial_voters {
        // A new directory id has no vote, so the node becomes an observer.
        Some(InitialVoters::Unknown) => !is_fresh && !is_loss_accepted,
        // If a leader responds, nothing needs to be lost: the node joins as an observer.
        Some(_) if is_loss_accepted => is_fresh,
        Some(_) => !is_fresh || desired.formation != ClusterFormation::Formed,
        None => !is_loss_accepted,
    }
}

/// Evaluates the metadata log directory. The other log directories may show that the cluster has formed.
///
/// Returns the initial voters with which the directory is formatted, if necessary: for an initial controller, and for
/// any broker of a new cluster. A node that joins a cluster that has formed is formatted without voters.
pub(crate) fn evaluate<'a>(
    check: &mut StorageCheck<'a>,
    log_dirs: &[InspectedLogDir<'_>],
) -> Option<&'a InitialVoters> {
    let desired = check.desired;
    let metadata = log_dirs.iter().find(|log_dir| desired.is_metadata_log_dir(&log_dir.dir.path))?;
    let contents = metadata.dir.contents();
    let has_log = contents.is_some_and(LogDirContents::has_metadata_log);
    let mut first_snapshot = None;
    if let (Some(meta), Some(contents)) = (metadata.meta_properties(), contents) {
        let path = &metadata.dir.path;
        first_snapshot = check.inspect_checkpoints(path, contents);
        let release = desired.reading_release();
        let newest = release.default_metadata_version();
        // Earlier releases of kraftlet ran such an image only with an older `kafkaVersion`.
        let has_newer_image = desired.image_release.is_some_and(|image| !image.is_known());
        // An older image alone is not refused for the layout: Kafka 4.3 runs on it once the disk has a metadata log.
        let needs_old_layout = !layout::has_bootstrap_in_snapshot(desired.kafka_version);
        if let MetadataLog::Present { metadata_version: Some(found), .. } = &contents.metadata_log
            && release.is_too_old_for(*found)
            && (found.is_known() || !has_newer_image)
        {
            let found = format!(
                "has metadata.version {found}, but Kafka {release} reads {newest} at most; set `kafkaVersion` and the \
                 image back to the newer release"
            );
            check.refuse_dir(path, Reason::MetadataVersionTooNew, &found);
        } else if has_bootstrap_records(first_snapshot.as_ref()) && needs_old_layout {
            let message = format!(
                "{} was formatted by Kafka 4.4 or newer, whose layout Kafka {release} cannot read; use Kafka 4.4 or \
                 newer",
                path.display()
            );
            check.refuse(Reason::LogDirFromNewerKafka, message);
        }
        if desired.roles.is_controller() && has_log {
            add_notes_after_first_start(check, path, meta, contents);
        }
    }
    if !desired.roles.is_controller() {
        // Like `kafka-storage format --initial-controllers` does up to Kafka 4.3. Otherwise a broker reads the voters
        // from the first records of the metadata log. If the leader is replaced before these are committed, the broker
        // truncates its log, removes the voters, and does not read them again
        // (`KRaftControlRecordStateMachine.truncateNewEntries` does not reset `nextOffset`, 3.9.2 to 4.4.0). Then it
        // sends no heartbeats and stays fenced until it is restarted.
        return if desired.formation == ClusterFormation::NeverFormed { desired.initial_voters.as_ref() } else { None };
    }
    if has_log || matches!(metadata.status, LogDirStatus::Failing(_)) {
        return None;
    }
    let evidence = formation_evidence(desired, log_dirs, metadata);
    let is_new = evidence == FormationEvidence::NoEvidence && check.is_new_cluster();
    if let (true, Some(meta), Some(contents)) = (is_new, metadata.meta_properties(), contents) {
        check_before_first_start(check, &metadata.dir.path, meta, contents, first_snapshot.as_ref());
    }
    evaluate_empty_disk(check, metadata, evidence)
}

/// Since Kafka 4.4 the first snapshot of a controller has the bootstrap records.
fn has_bootstrap_records(first_snapshot: Option<&Checkpoint>) -> bool {
    first_snapshot.is_some_and(|snapshot| !snapshot.records.is_empty())
}

fn evaluate_empty_disk<'a>(
    check: &mut StorageCheck<'a>,
    metadata: &InspectedLogDir<'_>,
    evidence: FormationEvidence,
) -> Option<&'a InitialVoters> {
    let desired = check.desired;
    let directory_id = metadata.meta_properties().and_then(|meta| DirectoryId::try_from(meta.directory_id?).ok());
    let log_dir = format!("metadata log directory {}", metadata.dir.path.display());
    match empty_disk::evaluate_controller_disk(desired, &evidence, directory_id, check.responses) {
        Ok(EmptyDiskStart::AsConfigured) => {
            if evidence == FormationEvidence::LossAccepted {
                let message = format!(
                    "{log_dir} starts with an empty log without a check of the other voters, because the settings \
                     accept the loss; committed records may be lost"
                );
                check.note(Reason::EmptyDiskLossAccepted, message);
            }
            return desired.initial_voters.as_ref();
        }
        Ok(EmptyDiskStart::Verified(evidence)) => {
            check.note(Reason::EmptyDiskVerified, format!("{log_dir} may start with an empty log: {evidence}"));
            return desired.initial_voters.as_ref();
        }
        Ok(EmptyDiskStart::AsObserver) => {
            let message = format!(
                "{log_dir} is formatted without voters: the cluster has formed, and this node has to be added to its \
                 voters"
            );
            check.note(Reason::ControllerIsObserver, message);
        }
        Err(refusal) => {
            let message = format!("{log_dir} of node.id {} holds no metadata log", desired.node_id);
            check.refusals.push(refusal.context(message));
        }
    }
    None
}

/// The evidence on this node, or in its settings, that the cluster has records.
fn formation_evidence(
    desired: &DesiredStorage,
    log_dirs: &[InspectedLogDir<'_>],
    metadata: &InspectedLogDir<'_>,
) -> FormationEvidence {
    let is_used = |other: &&InspectedLogDir<'_>| {
        let has_partitions = other.dir.contents().is_some_and(|contents| !contents.partitions.is_empty());
        // The metadata log directory is always formatted first.
        let is_metadata_dir_lost = metadata.meta_properties().is_none() && other.meta_properties().is_some();
        has_partitions || is_metadata_dir_lost
    };
    let lost_log = metadata.dir.contents().and_then(LogDirContents::lost_metadata_log);
    FormationEvidence::Formed(match (desired.formation, lost_log) {
        (ClusterFormation::FormedAndLossAccepted, _) => return FormationEvidence::LossAccepted,
        (_, Some(files)) => format!(
            "{METADATA_PARTITION} has {files}, which Kafka writes only beside a log segment (*.log), so its log was \
             deleted"
        ),
        (ClusterFormation::Formed, _) => "the cluster is marked as formed".into(),
        (ClusterFormation::LeaderSeen, _) => {
            "the cluster has formed, as another node reported to this pod earlier".into()
        }
        (ClusterFormation::ControllerHasMetadata(node_id), _) => {
            format!("the cluster has formed, because controller {node_id} has committed metadata")
        }
        (ClusterFormation::BrokerServes(node_id), _) => {
            format!("the cluster has formed, because broker {node_id} serves requests")
        }
        (ClusterFormation::AgentReports(node_id), _) => {
            format!("the cluster has formed, as the agent of node {node_id} reports")
        }
        (ClusterFormation::NeverFormed, _) => {
            let Some(used) = log_dirs.iter().find(is_used) else { return FormationEvidence::NoEvidence };
            format!("{} of the same node has been in use, so the cluster has formed", used.dir.path.display())
        }
    })
}

/// Checks a formatted directory on which Kafka has not run yet, in a cluster without records.
fn check_before_first_start(
    check: &mut StorageCheck<'_>,
    path: &Path,
    meta: &MetaProperties,
    contents: &LogDirContents,
    first_snapshot: Option<&Checkpoint>,
) {
    let node_id = check.desired.node_id;
    let log_dir = path.display();
    // Files that exist but cannot be read have already been refused.
    let has_records = contents.bootstrap_checkpoint != ObservedFile::Absent
        || has_bootstrap_records(first_snapshot)
        || matches!(contents.first_snapshot(), ObservedFile::Unusable(_));
    // Kafka would silently start with its newest metadata version and without SCRAM users.
    if !has_records {
        let message = format!("{log_dir} is formatted, but has neither metadata records nor bootstrap.checkpoint");
        check.refuse(Reason::BootstrapRecordsMissing, message);
    }
    let voters = match &check.desired.initial_voters {
        None | Some(InitialVoters::Unknown) => return,
        Some(InitialVoters::Standalone { .. }) => meta.directory_id.map(|id| (node_id, id)).into_iter().collect(),
        Some(InitialVoters::Voters(voters)) => voter_ids(voters),
    };
    // Kafka's tool ignores this, and the node would not be a voter.
    if let Some((_, wanted)) = voters.iter().copied().find(|(id, _)| *id == node_id)
        && meta.directory_id != Some(wanted)
    {
        let found = render_directory_id(meta.directory_id);
        let found =
            format!("has directory.id {found}, expected {wanted}, the id of initial voter {node_id} in the settings");
        check.refuse_dir(path, Reason::VoterDirectoryIdMismatch, &found);
    }
    let found = first_snapshot.and_then(|snapshot| snapshot.voters.as_deref());
    let found = found.map(voter_ids).unwrap_or_default();
    let is_readable = first_snapshot.is_some() || *contents.first_snapshot() == ObservedFile::Absent;
    // The node was formatted with other initial voters. Different lists form different clusters.
    if is_readable && found != voters {
        let snapshot = path.join(METADATA_PARTITION).join(FIRST_SNAPSHOT);
        let (found, wanted) = (render_voters(&found), render_voters(&voters));
        let message =
            format!("{} contains the voters {found}, expected {wanted} as in the settings", snapshot.display());
        check.refuse(Reason::InitialVotersMismatch, message);
    }
}

/// Adds notes for a controller that has run. Its log determines the voters, so a difference is not refused.
fn add_notes_after_first_start(
    check: &mut StorageCheck<'_>,
    path: &Path,
    meta: &MetaProperties,
    contents: &LogDirContents,
) {
    let desired = check.desired;
    let path = path.display();
    if let MetadataLog::Present { has_records: true, has_quorum_state: false, .. } = &contents.metadata_log {
        let message = format!(
            "metadata log directory {path} has a metadata log but no quorum-state: this voter may vote twice in one \
             epoch"
        );
        check.note(Reason::QuorumStateFileMissing, message);
    }
    if desired.formation == ClusterFormation::NeverFormed
        && let Some(InitialVoters::Voters(voters)) = &desired.initial_voters
        && let Some(own) = voters.iter().find(|voter| voter.node_id == desired.node_id)
        && meta.directory_id != Some(own.directory_id)
    {
        let (found, wanted) = (render_directory_id(meta.directory_id), own.directory_id);
        let message = format!(
            "log directory {path} has directory.id {found}, but the settings have {wanted} for this node as an initial \
             voter; set `formed: true` in the settings once the cluster has formed"
        );
        check.note(Reason::VoterDirectoryIdMismatch, message);
    }
}

fn render_directory_id(id: Option<Uuid>) -> String {
    id.map_or_else(|| "none".to_owned(), |id| id.to_string())
}

/// The identities of voters. Their addresses may change: voters update them at their start (`UpdateRaftVoter`).
fn voter_ids(voters: &[InitialVoter]) -> Vec<(NodeId, Uuid)> {
    let mut keys: Vec<_> = voters.iter().map(|voter| (voter.node_id, voter.directory_id)).collect();
    keys.sort_unstable();
    keys
}

fn render_voters(voters: &[(NodeId, Uuid)]) -> String {
    let rendered: Vec<_> = voters.iter().map(|(node_id, id)| format!("{node_id}@{id}")).collect();
    if rendered.is_empty() { "none".to_owned() } else { rendered.join(",") }
}
