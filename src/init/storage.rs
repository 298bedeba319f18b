//! The storage part of `init`: observes the log directories, queries other nodes, and plans the formatting.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::base::disk::io as disk_io;
use crate::base::disk::step::DiskStep;
use crate::base::reason::Reason;
use crate::cluster::io as cluster_io;
use crate::cluster::model::QuorumVoters;
use crate::init::broker_queries::BrokerQuery;
use crate::init::certificates::CheckedCertificate;
use crate::init::peers;
use crate::init::peers::{Peers, other_controllers};
use crate::kafka::formats::features;
use crate::kafka::formats::metadata_records::{InitialVoter, MetadataRecord};
use crate::kafka::protocol::io as kafka_io;
use crate::kafka::scram;
use crate::kafka::scram::{ScramCredential, ScramMechanism};
use crate::kafka::uuid::{ClusterId, DirectoryId};
use crate::pki::handshake::TlsClient;
use crate::program;
use crate::program::command_error::{CommandError, Exit};
use crate::program::inputs;
use crate::program::inputs::NodeInputs;
use crate::storage::broker_disk::LeaderUnknown;
use crate::storage::desired::{ClusterFormation, DesiredStorage, InitialVoters};
use crate::storage::observed::{MetadataLog, ObservedStorage};
use crate::storage::plan::StoragePlan;
use crate::storage::quorum_query::QuorumQueryResponse;
use crate::storage::refusal::StorageFinding;
use crate::storage::{broker_disk, io as storage_io, metadata_dir, plan, quorum_query};

/// A note that the cluster has formed. If the other controllers are all down at the next attempt, the cluster would
/// look like a new one with `formed: false`, and this node would start with the empty disk that was refused before.
const LEADER_SEEN_FILE: &str = "leader-seen";

/// A note that this node id is not registered as a broker. The second voter of a static quorum needs it: when it may
/// start, the first one is no longer the leader.
const UNREGISTERED_FILE: &str = "broker-unregistered";

const NOTE_MODE: u32 = 0o644;

pub fn required_storage(inputs: &NodeInputs) -> Result<DesiredStorage, CommandError> {
    let NodeInputs { cluster, node, .. } = inputs;
    let render = |template| Ok::<_, CommandError>(PathBuf::from(cluster.render(template, node)?));
    let log_dirs: Vec<PathBuf> = cluster.templates.log_dirs.iter().map(render).collect::<Result<_, _>>()?;
    let metadata_log_dir = match &cluster.templates.metadata_log_dir {
        Some(template) => render(template)?,
        None => log_dirs.first().cloned().unwrap_or_default(),
    };
    // `formatEmptyDiskOf` takes precedence. `formed: false` does not prevent a node from waiting if other
    // controllers run already.
    let formation = if cluster.format_empty_disk_of.contains(&node.pod.to_string()) {
        ClusterFormation::FormedAndLossAccepted
    } else if cluster.formed {
        ClusterFormation::Formed
    } else if has_note(&inputs.run_folder, LEADER_SEEN_FILE, &cluster.cluster_id) {
        ClusterFormation::LeaderSeen
    } else {
        ClusterFormation::NeverFormed
    };
    let has_other_controllers = !other_controllers(inputs).is_empty();
    Ok(DesiredStorage {
        node_id: node.node_id,
        cluster_id: cluster.cluster_id.clone(),
        roles: node.pool.roles,
        kafka_version: cluster.kafka_version,
        image_release: inputs.image_release,
        bootstrap_records: bootstrap_records(inputs)?,
        log_dirs,
        metadata_log_dir,
        initial_voters: initial_voters(inputs, formation, has_other_controllers)?,
        has_other_controllers,
        formation,
    })
}

pub fn observe(wanted: &DesiredStorage) -> ObservedStorage {
    storage_io::observe(wanted.directories())
}

/// Plans the formatting. Queries the other nodes first if the plan depends on them.
///
/// `client` has the leaf and the trust anchors that this run installs for the controllers, if there are any. It is an
/// error if they do not exist yet: a local CA is only created after all refusals were ruled out.
pub fn plan(
    inputs: &NodeInputs,
    wanted: &DesiredStorage,
    found: &ObservedStorage,
    client: Result<Option<&TlsClient>, &str>,
    certificates: &[CheckedCertificate],
) -> Result<StoragePlan, CommandError> {
    let has_empty_log_dir = !broker_disk::empty_log_dirs(found, wanted).is_empty();
    if !has_empty_log_dir && !metadata_dir::needs_quorum_query(found, wanted) {
        return plan_with_responses(wanted, found, &[], &random_ids(found)?);
    }
    let peers = Peers::new(inputs, client, certificates)?;
    let (formation, responses) = query_cluster(wanted, &peers)?;
    let wanted = &DesiredStorage { formation, ..wanted.clone() };
    let planned = plan_with_responses(wanted, found, &responses, &random_ids(found)?);
    let broker_note = check_broker_disk(inputs, wanted, found, &peers, &responses);
    let others: Vec<_> = peers.controllers.iter().map(|other| other.node_id).collect();
    let is_voter_refused = planned.is_err() && !quorum_query::is_only_new_voter(&responses, wanted.node_id, &others);
    let is_shown_by_peer = quorum_query::has_leader(&responses) || formation.is_shown_by_peer();
    if is_shown_by_peer && (is_voter_refused || broker_note.is_err()) {
        write_note(&inputs.run_folder, LEADER_SEEN_FILE, &wanted.cluster_id);
    }
    let mut plan = match planned {
        Ok(plan) => plan,
        Err(error) => return Err(broker_note.err().into_iter().fold(error, CommandError::combine)),
    };
    plan.notes.extend(broker_note?);
    if formation == ClusterFormation::NeverFormed && !is_shown_by_peer && !has_records(found) {
        let message = "the cluster is taken for a new one: the settings have `formed: false`, and no other node has \
                       shown committed metadata; set `formed: true` when it runs";
        plan.notes.push(StorageFinding::new(Reason::ClusterNotMarkedFormed, message));
    }
    if has_note(&inputs.run_folder, UNREGISTERED_FILE, &wanted.cluster_id) {
        // The broker registers when it starts.
        plan.steps.insert(0, DiskStep::replace(inputs.run_folder.join(UNREGISTERED_FILE), "", NOTE_MODE));
    }
    Ok(plan)
}

/// Whether the cluster has formed, with the evidence of the other nodes, and the responses of the controllers.
fn query_cluster(
    wanted: &DesiredStorage,
    peers: &Peers,
) -> Result<(ClusterFormation, Vec<QuorumQueryResponse>), CommandError> {
    let responses = peers::query_controllers(wanted.node_id, &peers.controllers)?;
    if wanted.formation != ClusterFormation::NeverFormed || quorum_query::has_leader(&responses) {
        return Ok((wanted.formation, responses));
    }
    let formation = program::block_on(Exit::Retryable, peers.formation())?;
    if formation == ClusterFormation::NeverFormed {
        return Ok((formation, responses));
    }
    // A new cluster may have elected its first leader between the two queries.
    let responses = peers::query_controllers(wanted.node_id, &peers.controllers)?;
    Ok((if quorum_query::has_leader(&responses) { wanted.formation } else { formation }, responses))
}

/// Whether an intact directory of this node has partitions or metadata records, which only a formed cluster writes.
fn has_records(found: &ObservedStorage) -> bool {
    found.dirs.iter().filter_map(|dir| dir.contents()).any(|contents| {
        !contents.partitions.is_empty()
            || matches!(contents.metadata_log, MetadataLog::Present { has_records: true, .. })
    })
}

/// Refuses an empty log directory that could erase other replicas. Otherwise returns the evidence, if any is needed.
fn check_broker_disk(
    inputs: &NodeInputs,
    wanted: &DesiredStorage,
    found: &ObservedStorage,
    peers: &Peers,
    responses: &[QuorumQueryResponse],
) -> Result<Option<StorageFinding>, CommandError> {
    let empty: Vec<&PathBuf> = broker_disk::empty_log_dirs(found, wanted).iter().map(|dir| &dir.path).collect();
    let Some(first) = empty.first() else { return Ok(None) };
    let subject = format!("log directory {} of broker {} is empty", first.display(), wanted.node_id);
    if wanted.formation == ClusterFormation::FormedAndLossAccepted {
        let message = format!("{subject}, and is formatted without a check of its partitions, as the settings accept");
        return Ok(Some(StorageFinding::new(Reason::EmptyDiskLossAccepted, message)));
    }
    if wanted.formation == ClusterFormation::NeverFormed && !has_records(found) && !quorum_query::has_leader(responses)
    {
        return Ok(None);
    }
    let query = BrokerQuery {
        own_id: wanted.node_id,
        intact_dirs: wanted.log_dirs.iter().filter(|dir| !empty.contains(dir)).cloned().collect(),
        controllers: &peers.controllers,
        brokers: &peers.brokers,
        leader: quorum_query::leader(responses).ok_or_else(|| LeaderUnknown(quorum_query::render_responses(responses))),
    };
    let mut observation = program::block_on(Exit::Retryable, query.observe())?;
    if observation.is_unregistered {
        write_note(&inputs.run_folder, UNREGISTERED_FILE, &wanted.cluster_id);
    } else if observation.quorum_leader.is_err() {
        observation.is_unregistered = has_note(&inputs.run_folder, UNREGISTERED_FILE, &wanted.cluster_id);
    }
    match broker_disk::evaluate(&observation) {
        Ok(evidence) => {
            let message = format!("{subject}, and may be formatted: {evidence}");
            Ok(Some(StorageFinding::new(Reason::EmptyDiskVerified, message)))
        }
        Err(refusal) => Err(CommandError::from_reported(&refusal.context(subject))),
    }
}

/// Writes a note for the next attempts of this pod: a file in the run folder with the id of the cluster.
///
/// Without a run folder nothing is written: a refused `init` creates no folder.
fn write_note(run_folder: &Path, name: &str, cluster_id: &ClusterId) {
    if run_folder.exists() {
        let note = DiskStep::replace(run_folder.join(name), cluster_id.to_string(), NOTE_MODE);
        // The next attempt usually finds the leader again, so an error here is not worth another message.
        let _ = disk_io::apply([&note]);
    }
}

fn has_note(run_folder: &Path, name: &str, cluster_id: &ClusterId) -> bool {
    let note = cluster_io::read_no_follow(&run_folder.join(name));
    // A later release may add lines after the cluster id.
    note.is_ok_and(|note| String::from_utf8_lossy(&note).lines().next() == Some(&cluster_id.to_string()))
}

/// An id for each directory. They are generated before the plan, so that planning is a pure function.
pub fn random_ids(found: &ObservedStorage) -> Result<Vec<DirectoryId>, CommandError> {
    let ids: Result<_, _> = found.dirs.iter().map(|_| kafka_io::random_directory_id()).collect();
    ids.map_err(|error| CommandError::from_error(Exit::Retryable, error.reason(), &error))
}

/// `ids` are those of [`random_ids`].
pub fn plan_with_responses(
    wanted: &DesiredStorage,
    found: &ObservedStorage,
    responses: &[QuorumQueryResponse],
    ids: &[DirectoryId],
) -> Result<StoragePlan, CommandError> {
    let mut ids = ids.iter().copied();
    let fresh_id = || ids.next().expect("there is an id for each directory");
    plan::plan(found, wanted, responses, fresh_id, SystemTime::now()).map_err(|refusals| {
        let failures = refusals.iter().map(CommandError::from_reported);
        let refused = || CommandError::new(Exit::ActionRequired, Reason::StorageRefused, "the storage cannot be used");
        failures.reduce(CommandError::combine).unwrap_or_else(refused)
    })
}

/// The first metadata records of a new cluster: feature levels, then SCRAM users.
fn bootstrap_records(inputs: &NodeInputs) -> Result<Vec<MetadataRecord>, CommandError> {
    let cluster = &inputs.cluster;
    let mut records = features::feature_levels(cluster.metadata_version);
    for user in &cluster.scram_users {
        let mechanism = user.mechanism.to_string().parse::<ScramMechanism>();
        let mechanism = mechanism.map_err(|error| CommandError::new(Exit::Usage, Reason::SettingsInvalid, error))?;
        let password = inputs::read_password(user.password_file.as_ref())?;
        let salt = scram::deterministic_salt(&cluster.cluster_id, mechanism, &user.name);
        let credential = ScramCredential::derive(mechanism, &user.name, password.as_bytes(), &salt, user.iterations)
            .map_err(CommandError::invalid_input)?;
        records.push(MetadataRecord::UserScramCredential(credential));
    }
    Ok(records)
}

fn initial_voters(
    inputs: &NodeInputs,
    formation: ClusterFormation,
    has_other_controllers: bool,
) -> Result<Option<InitialVoters>, CommandError> {
    let NodeInputs { cluster, node, facts, .. } = inputs;
    let (QuorumVoters::Dynamic(initial), Some(listener)) = (&cluster.quorum, cluster.controller_listener()) else {
        return Ok(None);
    };
    if initial.is_empty() {
        if !node.pool.roles.is_controller() || !may_form_cluster(formation, has_other_controllers) {
            return Ok(Some(InitialVoters::Unknown));
        }
        let (host, port) = cluster.address(node, listener)?;
        return Ok(Some(InitialVoters::Standalone { listener_name: listener.name.clone(), host, port }));
    }
    let mut voters = Vec::new();
    for peer in cluster.nodes(facts.namespace.as_deref()) {
        if let Some(directory_id) = initial.get(&peer.node_id) {
            let (host, port) = cluster.address(&peer, listener)?;
            let (directory_id, listener_name) = (directory_id.uuid(), listener.name.clone());
            voters.push(InitialVoter { node_id: peer.node_id, directory_id, listener_name, host, port });
        }
    }
    Ok(Some(InitialVoters::Voters(voters)))
}

/// Whether a controller without a list of initial voters may form the cluster. After the cluster was formed it may
/// have other controllers, and forming it again would create a second cluster.
fn may_form_cluster(formation: ClusterFormation, has_other_controllers: bool) -> bool {
    formation == ClusterFormation::NeverFormed || !has_other_controllers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seen_leader_is_remembered_for_its_cluster() {
        let home = tempfile::tempdir().unwrap();
        let [one, other] = ["one", "other"].map(|id| id.parse::<ClusterId>().unwrap());
        let missing = home.path().join("run");
        write_note(&missing, LEADER_SEEN_FILE, &one);
        assert!(!missing.exists() && !has_note(&missing, LEADER_SEEN_FILE, &one));
        write_note(home.path(), LEADER_SEEN_FILE, &one);
        assert!(has_note(home.path(), LEADER_SEEN_FILE, &one) && !has_note(home.path(), LEADER_SEEN_FILE, &other));
    }

    #[test]
    fn grown_cluster_is_not_formed_again() {
        use ClusterFormation::*;
        for (state, has_other_controllers, want) in [
            (NeverFormed, false, true),
            (NeverFormed, true, true),
            (Formed, false, true),
            (Formed, true, false),
            (FormedAndLossAccepted, false, true),
            (FormedAndLossAccepted, true, false),
        ] {
            assert_eq!(may_form_cluster(state, has_other_controllers), want, "{state:?} {has_other_controllers}");
        }
    }
}
