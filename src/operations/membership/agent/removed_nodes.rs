//! Nodes that were removed from the cluster: whether they have stopped, and the registrations of controllers.
//!
//! Kafka removes the registration of a controller only with `metadata.version` 4.4-IV2 (KIP-1312), and the registration
//! of an older release blocks the upgrade to that level. So below it, the registration is replaced by one without
//! limits.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::agent::SidecarContext;
use crate::base::network::{connect_tcp, host_and_port};
use crate::cluster::host_port;
use crate::kafka::{
    ConnectionError, Endpoint, EndpointType, KafkaConnection, ListedBroker, MetadataVersion, NodeId,
    UnlimitedRegistration, default_levels,
};
use crate::operations::membership::removed_controllers;
use crate::operations::membership::removed_controllers::{RELEASED_HOST, is_released};

/// What [`release_controllers`] has found and done, in one sentence for each controller.
#[derive(Debug, Default)]
pub(crate) struct ReleasedControllers {
    pub released: Vec<String>,
    /// They were not changed, because their addresses accept connections or do not respond.
    pub not_stopped: Vec<String>,
    /// The node ids of `released`.
    pub released_ids: Vec<NodeId>,
}

/// For a new connection, which only shows whether something listens.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// For all requests, and the connections to a few removed controllers.
const TIMEOUT: Duration = Duration::from_secs(15);

/// 4.4-IV2 (`MetadataVersion.isControllerUnregistrationSupported`).
const UNREGISTRATION_SINCE: i16 = 33;

/// Removes or replaces the registrations of controllers that were removed and have stopped.
pub(crate) async fn release_controllers(
    context: &SidecarContext,
    leader: &Endpoint,
) -> Result<ReleasedControllers, ConnectionError> {
    let (controllers, mut found) = (context.controllers(), ReleasedControllers::default());
    let mut connection = KafkaConnection::open(leader, Instant::now() + TIMEOUT).await?;
    let levels = connection.api_versions().await?.features;
    let can_unregister = levels.finalized.get("metadata.version").is_some_and(|level| *level >= UNREGISTRATION_SINCE);
    // The response omits features that can be turned off (KAFKA-17492).
    let known = default_levels(MetadataVersion::from_level(i16::MAX));
    let mut features: BTreeSet<&str> = known.into_iter().map(|(name, _)| name).chain(["kraft.version"]).collect();
    features.extend(levels.supported.keys().map(String::as_str));
    let features = &Vec::from_iter(features);
    let listener_name = controllers.listener().map_or("", |name| name.as_str());
    for one in find_removed(context, &mut connection).await?.iter().filter(|one| can_unregister || !is_released(one)) {
        let (node_id, (_, port)) = (one.node_id, host_and_port(&one.address)?);
        if Instant::now() >= connection.deadline || !(is_released(one) || has_stopped(context, &one.address).await) {
            found.not_stopped.push(format!("removed controller {node_id} may still be running: stop its pod"));
            continue;
        }
        if can_unregister {
            connection.unregister_controller(node_id).await?;
            found.released.push(format!("removed controller {node_id} is no longer registered"));
        } else {
            let registration = UnlimitedRegistration { node_id, listener_name, host: RELEASED_HOST, port, features };
            connection.register_controller(&registration).await?;
            found.released.push(format!("removed controller {node_id} no longer blocks an upgrade"));
        }
        found.released_ids.push(node_id);
    }
    connection.close().await;
    Ok(found)
}

/// The controllers that were removed and are still registered.
pub(crate) async fn find_removed(
    context: &SidecarContext,
    leader: &mut KafkaConnection,
) -> Result<Vec<ListedBroker>, ConnectionError> {
    let registered = leader.registered_nodes(EndpointType::Controllers).await?;
    let quorum = leader.describe_quorum().await?;
    Ok(removed_controllers::find_removed_controllers(
        registered,
        &quorum,
        &context.controllers().node_config.controllers,
    ))
}

/// Whether nothing listens at the address of a node, nor at the port of its agent.
///
/// A broker that is starting or is cut off from the controllers is fenced as well. Without its registration it could
/// neither serve nor stop (`STALE_BROKER_EPOCH`). While Kafka starts, only the agent listens.
pub(crate) async fn has_stopped(context: &SidecarContext, address: &str) -> bool {
    let Some(inputs) = &context.inputs else { return false };
    let Ok((host, _)) = host_and_port(address) else { return false };

    let agent_ports = [Some(inputs.cluster.agent.port), context.controllers().next_agent_port];
    let agents = agent_ports.into_iter().flatten().map(|port| host_port(host, port));

    for address in [address.to_owned()].into_iter().chain(agents) {
        let connected = connect_tcp(&address, Instant::now() + CONNECT_TIMEOUT).await;
        if !connected.is_err_and(|error| error.is_peer_absent()) {
            return false;
        }
    }
    true
}
