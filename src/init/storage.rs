//! The storage part of `init`: observes the log directories, queries other nodes, and plans the formatting.
//!
//! This file does I/O.

use std::path::PathBuf;

use crate::base::disk::DiskStep;
use crate::base::{Finding, Reason};
use crate::init::broker_queries::BrokerQuery;
use crate::init::peers;
use crate::init::peers::{PeerTls, Peers};
use crate::node::{
    CheckedCertificate, DroppedLogDir, LEADER_SEEN_FILE, NOTE_MODE, NodeInputs, UNREGISTERED_FILE, has_note,
    needs_peers, plan_with_responses, random_ids, write_note,
};
use crate::program::{CommandError, Exit};
use crate::quorum::LogDirLock;
use crate::storage::{
    ClusterFormation, DesiredStorage, LeaderUnknown, ObservedStorage, QuorumQueryResponse, StoragePlan,
};
use crate::{node, program, quorum, storage};

/// Refuses log directories that a running Kafka has locked. Kafka's own check comes too late: a combined node first recovers
/// the metadata log, and so truncates the files of the running one (`KafkaRaftServer`).
pub(crate) fn check_unlocked(inputs: &NodeInputs) -> Result<(), CommandError> {
    let paths: Vec<PathBuf> = node::required_storage(inputs)?.directories().into_iter().map(PathBuf::from).collect();
    let observed = quorum::observe_log_dirs(&paths);
    let Some((path, _)) = paths.iter().zip(observed).find(|(_, log_dir)| log_dir.lock == LogDirLock::Held) else {
        return Ok(());
    };
    let message = format!(
        "log directory {} is locked by a running Kafka, for example in a pod that was force-deleted",
        path.display()
    );
    Err(CommandError::new(Exit::Retryable, Reason::LogDirLocked, message))
}

/// Plans the formatting. Queries the other nodes first if the plan depends on them.
pub(crate) fn plan(
    inputs: &NodeInputs,
    wanted: &DesiredStorage,
    found: &ObservedStorage,
    tls: &PeerTls,
    certificates: &[CheckedCertificate],
) -> Result<StoragePlan, CommandError> {
    if !needs_peers(wanted, found) {
        return plan_with_responses(wanted, found, &[], &random_ids(found)?);
    }

    let peers = Peers::new(inputs, tls, certificates)?;
    let (formation, responses) = query_cluster(wanted, &peers)?;
    let wanted = &DesiredStorage { formation, ..wanted.clone() };
    let planned = plan_with_responses(wanted, found, &responses, &random_ids(found)?);
    let broker_check = check_broker_disk(inputs, wanted, found, &peers, &responses);

    // A later attempt must know that the cluster has run, even if no other node responds then.
    let others: Vec<_> = peers.controllers.iter().map(|other| other.node_id).collect();
    let is_voter_refused = planned.is_err() && !storage::is_only_new_voter(&responses, wanted.node_id, &others);
    let peers_show_formed = storage::has_leader(&responses) || formation.is_shown_by_peer();
    let mut warnings = Vec::new();
    if peers_show_formed && (is_voter_refused || broker_check.is_err()) {
        warnings.extend(write_note(&inputs.run_folder, LEADER_SEEN_FILE, &wanted.cluster_id));
    }

    let (mut plan, broker_evidence) =
        program::both(planned, broker_check).map_err(|error| error.with_notes(warnings))?;
    plan.notes.extend(broker_evidence);
    if plan.is_new_cluster {
        plan.notes.push(new_cluster_note(inputs));
    }

    if has_note(&inputs.run_folder, UNREGISTERED_FILE, &wanted.cluster_id) {
        // The broker registers when it starts.
        plan.steps.insert(0, DiskStep::replace(inputs.run_folder.join(UNREGISTERED_FILE), "", NOTE_MODE));
    }
    Ok(plan)
}

fn new_cluster_note(inputs: &NodeInputs) -> Finding {
    let message = if inputs.cluster.identity.is_some() {
        "the cluster is treated as new: it is not marked as formed, and no other node has reported committed metadata; \
         the webhook marks it as formed when the quorum has a leader"
    } else {
        "the cluster is treated as new: the settings have `formed: false`, and no other node has reported committed \
         metadata; without the webhook, set `formed: true` once the cluster is running"
    };
    Finding::note(Reason::ClusterNotMarkedFormed, message)
}

/// Whether the cluster has formed, with the evidence of the other nodes, and the responses of the controllers.
fn query_cluster(
    wanted: &DesiredStorage,
    peers: &Peers,
) -> Result<(ClusterFormation, Vec<QuorumQueryResponse>), CommandError> {
    let responses = peers::query_controllers(wanted.node_id, &peers.controllers)?;
    if wanted.formation != ClusterFormation::NeverFormed || storage::has_leader(&responses) {
        return Ok((wanted.formation, responses));
    }
    let formation = program::block_on(Exit::Retryable, peers.formation())?;
    if formation == ClusterFormation::NeverFormed {
        return Ok((formation, responses));
    }
    // A new cluster may have elected its first leader between the two queries.
    let responses = peers::query_controllers(wanted.node_id, &peers.controllers)?;
    Ok((if storage::has_leader(&responses) { wanted.formation } else { formation }, responses))
}

/// Refuses an empty log directory that could erase other replicas. Otherwise returns the evidence, if any is needed.
fn check_broker_disk(
    inputs: &NodeInputs,
    wanted: &DesiredStorage,
    found: &ObservedStorage,
    peers: &Peers,
    responses: &[QuorumQueryResponse],
) -> Result<Option<Finding>, CommandError> {
    let empty: Vec<&PathBuf> = storage::empty_log_dirs(found, wanted).iter().map(|dir| &dir.path).collect();
    let dropped = DroppedLogDir::find(wanted, found);
    let subject = match (&dropped, empty.first()) {
        (Some(dropped), _) => dropped.subject.clone(),
        (None, Some(first)) => format!("log directory {} of broker {} is empty", first.display(), wanted.node_id),
        (None, None) => return Ok(None),
    };

    // After the recovery of a static quorum, `wanted.formation` does not show this setting.
    if inputs.is_loss_accepted() {
        let message = format!(
            "{subject}, and Kafka starts without a check of its partitions, because the settings accept the loss"
        );
        return Ok(Some(Finding::note(Reason::EmptyDiskLossAccepted, message)));
    }
    if storage::is_new_cluster(found, wanted, responses) {
        return Ok(None);
    }

    let query = BrokerQuery {
        own_id: wanted.node_id,
        intact_dirs: wanted.log_dirs.iter().filter(|dir| !empty.contains(dir)).cloned().collect(),
        controllers: &peers.controllers,
        brokers: &peers.brokers,
        leader: storage::leader(responses).ok_or_else(|| LeaderUnknown(storage::render_responses(responses))),
    };
    let mut observation = program::block_on(Exit::Retryable, query.observe())?;
    if observation.is_unregistered {
        // Without this note, a later attempt only waits.
        write_note(&inputs.run_folder, UNREGISTERED_FILE, &wanted.cluster_id);
    } else if observation.quorum_leader.is_err() {
        observation.is_unregistered = has_note(&inputs.run_folder, UNREGISTERED_FILE, &wanted.cluster_id);
    }

    let evidence = match dropped {
        Some(dropped) => storage::evaluate_dropped_dir(&observation)
            .map_err(|risk| dropped.refusal(inputs, Exit::Retryable, &risk))?,
        None => storage::evaluate_broker_disk(&observation).map_err(|refusal| refusal.context(&subject))?,
    };
    Ok(Some(Finding::note(Reason::EmptyDiskVerified, format!("{subject}, and Kafka may start: {evidence}"))))
}
