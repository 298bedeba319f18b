//! The storage part of `init`: observes the log directories, queries other controllers, and plans the formatting.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::cluster::listener::Listener;
use crate::cluster::model::{ClusterNode, QuorumVoters};
use crate::cluster::{derived_properties, io as cluster_io};
use crate::disk::io as disk_io;
use crate::disk::step::DiskStep;
use crate::kafka::connection_error::ConnectionError;
use crate::kafka::endpoint::{Endpoint, EndpointTls};
use crate::kafka::metadata_records::{InitialVoter, MetadataRecord};
use crate::kafka::sasl::SaslLogin;
use crate::kafka::scram::{ScramCredential, ScramMechanism};
use crate::kafka::uuid::{ClusterId, DirectoryId};
use crate::kafka::{features, io as kafka_io, scram};
use crate::pki::handshake::TlsClient;
use crate::program;
use crate::program::command_error::{CommandError, Exit, error_chain};
use crate::program::inputs;
use crate::program::inputs::NodeInputs;
use crate::reason::Reason;
use crate::storage::desired::{ClusterFormation, DesiredStorage, InitialVoters};
use crate::storage::empty_disk::{QuorumQueryError, QuorumQueryResponse};
use crate::storage::observed::ObservedStorage;
use crate::storage::plan::StoragePlan;
use crate::storage::{empty_disk, io as storage_io, metadata_dir, plan};

/// How long `init` waits for the other controllers, which are queried concurrently. Running controllers respond
/// within milliseconds. When a cluster is formed none runs yet, and each node waits for this time.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// A quorum has fewer controllers.
const MAX_CONCURRENT: usize = 64;

/// A file in the run folder with the id of the cluster, see [`remember_leader`].
const LEADER_SEEN_FILE: &str = "leader-seen";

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
    } else if has_seen_leader(&inputs.run_folder, &cluster.cluster_id) {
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

/// Plans the formatting. Queries the other controllers first if the plan depends on them.
///
/// `client` has the leaf and the trust anchors that this run installs, if there are any. It is an error if they do not
/// exist yet: a local CA is only created after all refusals were ruled out.
pub fn plan(
    inputs: &NodeInputs,
    wanted: &DesiredStorage,
    found: &ObservedStorage,
    client: Result<Option<&TlsClient>, &str>,
) -> Result<StoragePlan, CommandError> {
    let responses =
        if metadata_dir::needs_quorum_query(found, wanted) { query_controllers(inputs, client)? } else { Vec::new() };
    let planned = plan_with_responses(wanted, found, &responses, &random_ids(found)?);
    if planned.is_err() && empty_disk::has_leader(&responses) {
        let others: Vec<_> = other_controllers(inputs).iter().map(|other| other.node_id).collect();
        if !empty_disk::is_only_new_voter(&responses, wanted.node_id, &others) {
            remember_leader(&inputs.run_folder, &wanted.cluster_id);
        }
    }
    planned
}

/// Remembers for the next attempts that the cluster has formed. If the other controllers are all down then, the cluster
/// would look like a new one with `formed: false`, and this node would start with the empty disk that was refused now.
///
/// Without a run folder nothing is written: a refused `init` creates no folder.
fn remember_leader(run_folder: &Path, cluster_id: &ClusterId) {
    if run_folder.exists() {
        let note = DiskStep::replace(run_folder.join(LEADER_SEEN_FILE), cluster_id.to_string(), 0o644);
        // The next attempt usually finds the leader again, so an error here is not worth another message.
        let _ = disk_io::apply([&note]);
    }
}

fn has_seen_leader(run_folder: &Path, cluster_id: &ClusterId) -> bool {
    let note = cluster_io::read_no_follow(&run_folder.join(LEADER_SEEN_FILE));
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

fn other_controllers(inputs: &NodeInputs) -> Vec<ClusterNode> {
    let NodeInputs { cluster, node, facts, .. } = inputs;
    let mut others = cluster.nodes(facts.namespace.as_deref());
    others.retain(|peer| peer.node_id != node.node_id && peer.pool.roles.is_controller());
    others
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

/// Queries all other controllers about the quorum, concurrently.
fn query_controllers(
    inputs: &NodeInputs,
    client: Result<Option<&TlsClient>, &str>,
) -> Result<Vec<QuorumQueryResponse>, CommandError> {
    let cluster = &inputs.cluster;
    let Some(listener) = cluster.controller_listener() else { return Ok(Vec::new()) };
    let login = login(inputs, listener);
    let client = client.map_err(|cause| format!("not queried: {cause}"));
    let mut queries = Vec::new();
    for peer in other_controllers(inputs) {
        let (host, port) = cluster.address(&peer, listener)?;
        let endpoint = match (&login, &client) {
            (Ok(login), Ok(client)) => tls_for(&host, listener, *client)
                .map(|tls| Endpoint { address: derived_properties::host_port(&host, port), tls, login: login.clone() })
                .map_err(QuorumQueryError::MayBeRunning),
            // No controller can be queried. A new cluster forms all the same. With an empty disk of a cluster that has
            // formed, `init` refuses and shows this message.
            (Err(message), _) | (_, Err(message)) => Err(QuorumQueryError::NotRunning(message.clone())),
        };
        let query = async move {
            let response = kafka_io::describe_quorum(&endpoint?, Instant::now() + QUERY_TIMEOUT).await;
            response.map_err(|error| classify_query_error(&error))
        };
        queries.push(async move { QuorumQueryResponse { node_id: peer.node_id, result: query.await } });
    }
    program::block_on(Exit::Retryable, program::run_concurrently(MAX_CONCURRENT, queries))
}

/// The login for a listener; `None` if it has no SASL.
fn login(inputs: &NodeInputs, listener: &Listener) -> Result<Option<SaslLogin>, String> {
    let name = &listener.name;
    let missing = || format!("not queried: listener {name} needs a SASL login, and the settings have no `agent.sasl`");
    listener.security_protocol.has_sasl().then(|| inputs.login.clone().ok_or_else(missing)).transpose()
}

/// The TLS parameters for `host`; `None` for a plaintext listener. One with TLS is never queried in plaintext.
fn tls_for(host: &str, listener: &Listener, client: Option<&TlsClient>) -> Result<Option<EndpointTls>, String> {
    if !listener.security_protocol.has_tls() {
        return Ok(None);
    }
    let refused = |cause: &str| format!("not queried: listener {} needs TLS, and {cause}", listener.name);
    let client = client.ok_or_else(|| refused("the certificate is not usable"))?;
    let tls = EndpointTls::new(client.clone(), host);
    tls.map(Some).ok_or_else(|| refused(&format!("{host:?} is no valid TLS server name")))
}

fn classify_query_error(error: &ConnectionError) -> QuorumQueryError {
    let message = error_chain(error);
    match error {
        error if error.is_peer_absent() => QuorumQueryError::NotRunning(message),
        error if error.is_not_leader() => QuorumQueryError::NotLeader(message),
        _ => QuorumQueryError::MayBeRunning(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::io::tls_client;
    use crate::pki::testing;

    #[test]
    fn tls_listener_is_never_queried_in_plaintext() {
        let ca = testing::root("ca");
        let client = tls_client(&ca.private_key(), [&ca.certificate], std::slice::from_ref(&ca.certificate)).unwrap();
        for (protocol, host, client, want) in [
            ("PLAINTEXT", "kafka-1.kafka", None, Ok(None)),
            ("PLAINTEXT", "kafka 1", Some(&client), Ok(None)),
            ("SSL", "kafka-1.kafka", Some(&client), Ok(Some("kafka-1.kafka"))),
            ("SSL", "2001:db8::1", Some(&client), Ok(Some("2001:db8::1"))),
            (
                "SSL",
                "kafka-1.kafka",
                None,
                Err("not queried: listener CONTROLLER needs TLS, and the certificate is not usable"),
            ),
            (
                "SSL",
                "kafka 1",
                Some(&client),
                Err("not queried: listener CONTROLLER needs TLS, and \"kafka 1\" is no valid TLS server name"),
            ),
        ] {
            let text = format!("{{name: CONTROLLER, port: 9093, for: [controllers], securityProtocol: {protocol}}}");
            let settings = serde_saphyr::from_str(&text).unwrap();
            let listener = Listener::new(&settings, Some(&"{pod}".parse().unwrap())).unwrap();
            let got = tls_for(host, &listener, client);
            let got = got.map(|tls| tls.map(|tls| tls.server_name.to_str().into_owned()));
            assert_eq!(got, want.map(|name| name.map(str::to_owned)).map_err(str::to_owned), "{protocol} {host}");
        }
    }

    #[test]
    fn seen_leader_is_remembered_for_its_cluster() {
        let home = tempfile::tempdir().unwrap();
        let [one, other] = ["one", "other"].map(|id| id.parse::<ClusterId>().unwrap());
        let missing = home.path().join("run");
        remember_leader(&missing, &one);
        assert!(!missing.exists() && !has_seen_leader(&missing, &one));
        remember_leader(home.path(), &one);
        assert!(has_seen_leader(home.path(), &one) && !has_seen_leader(home.path(), &other));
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
