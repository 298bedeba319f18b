//! The storage part of `init`: observes the log directories, queries other nodes, and plans the formatting.
//!
//! This file does I/O.

use std::path::PathBuf;
use std::time::SystemTime;

use crate::base::disk::DiskStep;
use crate::base::{Finding, Reason};
use crate::init::broker_queries::BrokerQuery;
use crate::init::peers;
use crate::init::peers::{PeerTls, Peers};
use crate::kafka::DirectoryId;
use crate::node::{
    CheckedCertificate, LEADER_SEEN_FILE, NOTE_MODE, NodeInputs, UNREGISTERED_FILE, has_note, random_ids, write_note,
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
        "log directory {} is locked by a running Kafka, such as that of a pod that was deleted with force",
        path.display()
    );
    Err(CommandError::new(Exit::Retryable, Reason::LogDirLocked, message))
}

/// Refuses a retention that falls to Kafka's default. A disk on which Kafka has never run has no records to lose.
pub(crate) fn check_retention(inputs: &NodeInputs, wanted: &DesiredStorage) -> Result<(), CommandError> {
    match node::RetentionNote::check(inputs) {
        Err(refusal) if node::observe_storage(wanted).has_records() => Err(refusal),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Returns the refusals that no response of another node could lift. A query of those nodes needs a certificate.
pub(crate) fn check_without_peers(
    inputs: &NodeInputs,
    wanted: &DesiredStorage,
    found: &ObservedStorage,
) -> Result<(), CommandError> {
    let ids = random_ids(found)?;
    if !wanted.has_other_controllers || !needs_peers(wanted, found) {
        return node::check_first_start(inputs, &plan_with_responses(wanted, found, &[], &ids)?);
    }
    // An accepted loss waives the checks that depend on the other nodes. This plan is never applied.
    let lenient = DesiredStorage { formation: ClusterFormation::FormedAndLossAccepted, ..wanted.clone() };
    match node::check_first_start(inputs, &plan_with_responses(&lenient, found, &[], &ids)?) {
        // This only applies to a new cluster, and a leader may show that the cluster has run.
        Err(error)
            if error
                .reasons()
                .all(|reason| matches!(reason, Reason::PasswordIsPlaceholder | Reason::PropertiesUnused)) =>
        {
            Ok(())
        }
        checked => checked,
    }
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
    if peers_show_formed && (is_voter_refused || broker_check.is_err()) {
        write_note(&inputs.run_folder, LEADER_SEEN_FILE, &wanted.cluster_id);
    }

    let (mut plan, broker_evidence) = program::both(planned, broker_check)?;
    plan.notes.extend(broker_evidence);
    if formation == ClusterFormation::NeverFormed && !peers_show_formed && !found.has_records() {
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
        "the cluster is taken for a new one: it is not recorded as formed, and no other node has shown committed \
         metadata; the webhook records that when the quorum has a leader"
    } else {
        "the cluster is taken for a new one: the settings have `formed: false`, and no other node has shown \
         committed metadata; without the webhook, set `formed: true` when it runs"
    };
    Finding::note(Reason::ClusterNotMarkedFormed, message)
}

fn needs_peers(wanted: &DesiredStorage, found: &ObservedStorage) -> bool {
    !storage::empty_log_dirs(found, wanted).is_empty() || storage::needs_quorum_query(found, wanted)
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
    let Some(first) = empty.first() else { return Ok(None) };
    let subject = format!("log directory {} of broker {} is empty", first.display(), wanted.node_id);

    // After the recovery of a static quorum, `wanted.formation` does not show this setting.
    if inputs.cluster.format_empty_disk_of.contains(&inputs.node.pod.to_string()) {
        let message = format!("{subject}, and is used without a check of its partitions, as the settings accept");
        return Ok(Some(Finding::note(Reason::EmptyDiskLossAccepted, message)));
    }
    if wanted.formation == ClusterFormation::NeverFormed && !found.has_records() && !storage::has_leader(responses) {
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
        write_note(&inputs.run_folder, UNREGISTERED_FILE, &wanted.cluster_id);
    } else if observation.quorum_leader.is_err() {
        observation.is_unregistered = has_note(&inputs.run_folder, UNREGISTERED_FILE, &wanted.cluster_id);
    }

    match storage::evaluate_broker_disk(&observation) {
        Ok(evidence) => {
            let message = format!("{subject}, and Kafka may start with it: {evidence}");
            Ok(Some(Finding::note(Reason::EmptyDiskVerified, message)))
        }
        Err(refusal) => Err(CommandError::from(refusal.context(subject))),
    }
}

/// `ids` are those of [`random_ids`].
pub(crate) fn plan_with_responses(
    wanted: &DesiredStorage,
    found: &ObservedStorage,
    responses: &[QuorumQueryResponse],
    ids: &[DirectoryId],
) -> Result<StoragePlan, CommandError> {
    let mut ids = ids.iter().copied();
    let fresh_id = || ids.next().expect("there is an id for each directory");
    storage::plan_storage(found, wanted, responses, fresh_id, SystemTime::now()).map_err(|refusals| {
        let failures = refusals.into_iter().map(CommandError::from);
        let refused = || CommandError::new(Exit::ActionRequired, Reason::StorageRefused, "the storage cannot be used");
        failures.reduce(CommandError::combine).unwrap_or_else(refused)
    })
}
