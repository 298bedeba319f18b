//! Raises the levels of Kafka's features, when a person orders it (KIP-584).
//!
//! Kafka never lowers `metadata.version` and `kraft.version` again, and releases that do not know a level cannot start.
//! So all nodes must run the new release before. The agent of any node can do this, because it sends the request to the
//! leader of the quorum.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::agent::{ClusterEndpoints, SidecarContext, config_tool};
use crate::agent_api::FeatureUpgrade;
use crate::base::{HasReason, Reason, error_chain};
use crate::health::{OrderResult, OrderState};
use crate::kafka::{
    ConnectionError, Endpoint, ErrorCode, KafkaConnection, KafkaVersion, MetadataVersion, NodeFeatures, NodeId,
    ResponseError, default_levels,
};
use crate::operations::membership::agent::min_isr_check::{min_isr_change, query_min_isr};
use crate::operations::membership::agent::removed_nodes::release_controllers;
use crate::program::run_concurrently;

/// For the requests of one step. Kafka responds within tens of milliseconds.
const TIMEOUT: Duration = Duration::from_secs(5);

/// After this time every node shows the new levels. Real clusters needed less than 0.1 s.
const PROPAGATION_TIME: Duration = Duration::from_secs(1);

/// In this time the voters report their directory ids to a new leader. Real clusters needed more than 4 s.
const VOTER_REPORT_TIME: Duration = Duration::from_secs(15);

/// The first `metadata.version` of Kafka 4.1. Kafka 3.9 and 4.0 accept `kraft.version` 1 too, but a static quorum stays
/// static (KAFKA-16538).
const DYNAMIC_QUORUM_SINCE: MetadataVersion = MetadataVersion::from_level(26);

/// `KRaftVersion.KRAFT_VERSION_1` depends on 3.9-IV0.
const KRAFT_VERSION_SINCE: MetadataVersion = MetadataVersion::from_level(21);

/// When it is raised, Kafka makes `min.insync.replicas` a dynamic config of the cluster (KIP-966).
const ELR_FEATURE: &str = "eligible.leader.replicas.version";

/// Executes the order, and reports its result.
pub(crate) async fn execute(context: &SidecarContext, order: FeatureUpgrade) -> OrderResult {
    let mut endpoints = ClusterEndpoints::default();
    endpoints.refresh(context);
    let nodes = endpoints.by_node(context.channels.node_id);
    let Some(leader) = context.publisher.leader().and_then(|leader| nodes.get(&leader)) else {
        return (OrderState::Failed, Reason::QuorumUnknown, "the leader of the quorum is unknown".to_owned());
    };
    let result = match order {
        FeatureUpgrade::Check => upgrade(context, &nodes, leader, false).await,
        FeatureUpgrade::Finalize => upgrade(context, &nodes, leader, true).await,
        FeatureUpgrade::Unblock | FeatureUpgrade::DynamicQuorum if context.inputs.is_none() => {
            Ok(blocked("the node runs in attach mode; change the quorum with the tool that configures it".to_owned()))
        }
        FeatureUpgrade::Unblock => unblock(context, leader).await,
        FeatureUpgrade::DynamicQuorum => make_quorum_dynamic(context, &nodes, leader).await,
    };
    result.unwrap_or_else(|error| {
        if !is_unsupported(&error) {
            return (OrderState::Failed, error.reason(), error_chain(&error));
        }
        // A node that this agent has not queried. That of a dedicated controller or an attached node does not know the
        // brokers.
        let hint = "a node runs an older Kafka, or was removed and is still registered; for a removed controller, run \
                    kubectl kraftlet upgrade --unblock";
        blocked(format!("{}; {hint}", error_chain(&error)))
    })
}

async fn upgrade(
    context: &SidecarContext,
    nodes: &BTreeMap<NodeId, Endpoint>,
    leader: &Endpoint,
    finalize: bool,
) -> Result<OrderResult, ConnectionError> {
    let (levels, present) = evaluate_feature_upgrade(&query_features(context, nodes).await?);
    if levels.is_empty() {
        return Ok(present);
    }
    let release = context.inputs.as_ref().map(|inputs| inputs.cluster.kafka_version);
    if let Some(refusal) = release.and_then(|release| check_settings(release, &levels)) {
        return Ok(refusal);
    }
    if levels.iter().any(|(name, _)| *name == ELR_FEATURE)
        && let Some(message) = min_isr_change(&query_min_isr(context, nodes).await?, &config_tool(context))
    {
        return Ok(blocked(message));
    }
    let mut connection = KafkaConnection::open(leader, Instant::now() + TIMEOUT).await?;
    let response = raise_levels(&mut connection, &levels, finalize).await;
    connection.close().await;
    response?;
    if !finalize {
        return Ok(present);
    }
    sleep(PROPAGATION_TIME).await;
    let (state, reason, message) = evaluate_feature_upgrade(&query_features(context, nodes).await?).1;
    let mut messages = vec![message];
    // The new level may allow to remove registrations. After a failure they only remain listed.
    if context.inputs.is_some() {
        let found = release_controllers(context, leader).await.unwrap_or_default();
        messages.extend(found.released.into_iter().chain(found.not_stopped));
    }
    Ok((state, reason, messages.join("; ")))
}

async fn unblock(context: &SidecarContext, leader: &Endpoint) -> Result<OrderResult, ConnectionError> {
    let found = release_controllers(context, leader).await?;
    let are_stopped = found.not_stopped.is_empty();
    let message = [found.released, found.not_stopped].concat().join("; ");
    Ok(if !are_stopped {
        blocked(message)
    } else if message.is_empty() {
        let message = "no removed controller is left to release; a controller that has run in the last ten seconds \
                       does not count as removed";
        (OrderState::Done, Reason::RegistrationsUnchanged, message.to_owned())
    } else {
        (OrderState::Done, Reason::RegistrationsReleased, message)
    })
}

/// Raises `kraft.version` to 1 (KIP-853), and waits until the leader lists the directory id of every voter.
async fn make_quorum_dynamic(
    context: &SidecarContext,
    nodes: &BTreeMap<NodeId, Endpoint>,
    leader: &Endpoint,
) -> Result<OrderResult, ConnectionError> {
    let features = query_features(context, nodes).await?;
    let deadline = Instant::now() + VOTER_REPORT_TIME;
    let mut connection = KafkaConnection::open(leader, deadline + TIMEOUT).await?;
    let mut response = Ok(());
    loop {
        if let Some(result) = evaluate_quorum(&features, connection.describe_quorum().await?.is_dynamic()) {
            connection.close().await;
            return Ok(result);
        }
        if Instant::now() >= deadline {
            let message = "kraft.version is 1, but the leader does not list the directory ids of all voters";
            return response.map(|()| (OrderState::Failed, Reason::QuorumUnknown, message.to_owned()));
        }
        // Rejected until every voter has reported its directory id to the leader. A repetition changes nothing.
        response = raise_levels(&mut connection, &[("kraft.version", 1)], true).await;
        sleep(PROPAGATION_TIME).await;
    }
}

/// Has the leader check the levels, and then raise them if `finalize` is set.
async fn raise_levels(
    connection: &mut KafkaConnection,
    levels: &[(&str, i16)],
    finalize: bool,
) -> Result<(), ConnectionError> {
    connection.update_features(levels, true).await?;
    if finalize { connection.update_features(levels, false).await } else { Ok(()) }
}

fn blocked(message: String) -> OrderResult {
    (OrderState::Refused, Reason::FeatureUpgradeBlocked, message)
}

fn is_unsupported(error: &ConnectionError) -> bool {
    let ConnectionError::Response { source, .. } = error else { return false };
    matches!(source, ResponseError::Rejected { code: ErrorCode::INVALID_UPDATE_VERSION, .. })
}

/// Refuses levels that the release in the settings cannot read. `init` would refuse every pod after them.
fn check_settings(release: KafkaVersion, levels: &[(&str, i16)]) -> Option<OrderResult> {
    let (_, level) = levels.iter().find(|(name, _)| *name == "metadata.version")?;
    let wanted = MetadataVersion::from_level(*level);
    let next = "set kafkaVersion to the image's version, then run kubectl kraftlet restart";
    let message = format!("{wanted} needs a newer kafkaVersion than {release} in the settings: {next}");
    release.is_too_old_for(wanted).then_some(blocked(message))
}

/// The features of each node, with the name of its pod. Fails if a node does not respond.
async fn query_features(
    context: &SidecarContext,
    nodes: &BTreeMap<NodeId, Endpoint>,
) -> Result<Vec<(String, NodeFeatures)>, ConnectionError> {
    let (controllers, deadline) = (context.controllers(), Instant::now() + TIMEOUT);
    let queries = nodes.iter().map(|(node_id, endpoint)| {
        let known = controllers.nodes.iter().find(|node| node.node_id == *node_id);
        let name = known.map_or_else(|| format!("node {node_id}"), |node| node.pod.to_string());
        let endpoint = endpoint.clone();
        async move {
            let mut connection = KafkaConnection::open(&endpoint, deadline).await?;
            let versions = connection.api_versions().await?;
            connection.close().await;
            Ok::<_, ConnectionError>((name, versions.features))
        }
    });
    run_concurrently(nodes.len(), queries).await.into_iter().collect()
}

/// The levels to finalize, and the present state. There are none while some nodes run an older release than others.
pub fn evaluate_feature_upgrade(nodes: &[(String, NodeFeatures)]) -> (Vec<(&'static str, i16)>, OrderResult) {
    let newest = nodes.iter().map(|(_, features)| supported_version(features)).max();
    let newest = newest.unwrap_or(MetadataVersion::from_level(0));
    let present = format!("metadata.version is {}", MetadataVersion::from_level(finalized(nodes, "metadata.version")));
    if let Some(refusal) = check_releases(nodes, newest, &format!("{present}; {newest} needs a newer Kafka")) {
        return (Vec::new(), refusal);
    }
    if !newest.is_known() {
        let next = "upgrade kraftlet first, or use /run/kraftlet/kafka features upgrade --release-version";
        let message = format!(
            "{present}; the nodes support level {newest}, whose features are unknown to this kraftlet release: \
             {next}"
        );
        return (Vec::new(), blocked(message));
    }
    let mut levels = default_levels(newest);
    levels.retain(|(name, level)| finalized(nodes, name) < *level);
    if levels.is_empty() {
        let message = format!("{present}, the newest that all nodes support");
        return (levels, (OrderState::Done, Reason::FeaturesFinalized, message));
    }
    let names: Vec<&str> = levels.iter().map(|(name, _)| *name).collect();
    let next = format!("to finalize {}: kubectl kraftlet upgrade --finalize", names.join(", "));
    let message = format!("{present}; all nodes support {newest}; {next}");
    (levels, (OrderState::Done, Reason::FeaturesNotFinalized, message))
}

/// The result if the quorum is dynamic or cannot be; `None` if `kraft.version` must be raised.
fn evaluate_quorum(nodes: &[(String, NodeFeatures)], is_dynamic: bool) -> Option<OrderResult> {
    if is_dynamic {
        let message = "the quorum is dynamic; set quorum: {type: dynamic} and formed: true in the settings, and then \
            run kubectl kraftlet restart --only-pending";
        return Some((OrderState::Done, Reason::QuorumDynamic, message.to_owned()));
    }
    // Kafka does not check this. Releases before 3.9 could not read the metadata any more.
    let is_old = MetadataVersion::from_level(finalized(nodes, "metadata.version")) < KRAFT_VERSION_SINCE;
    let message =
        format!("a dynamic quorum needs metadata.version {KRAFT_VERSION_SINCE} or newer; finalize the upgrade first");
    let refusal = check_releases(nodes, DYNAMIC_QUORUM_SINCE, "a dynamic quorum needs Kafka 4.1 or newer");
    refusal.or(is_old.then_some(blocked(message)))
}

/// The lowest finalized level of a feature among the nodes. A level that a node does not have yet counts as 0.
fn finalized(nodes: &[(String, NodeFeatures)], name: &str) -> i16 {
    nodes.iter().map(|(_, features)| features.finalized.get(name).copied()).min().flatten().unwrap_or_default()
}

/// Refuses if the release of a node does not support `wanted`. The message begins with `need`.
fn check_releases(nodes: &[(String, NodeFeatures)], wanted: MetadataVersion, need: &str) -> Option<OrderResult> {
    let older = nodes.iter().filter(|(_, features)| supported_version(features) < wanted);
    let older: Vec<&str> = older.map(|(node, _)| node.as_str()).collect();
    let next = "change their image, then run kubectl kraftlet restart";
    let message = format!("{need} on {}: {next}", older.join(", "));
    (!older.is_empty()).then_some(blocked(message))
}

fn supported_version(features: &NodeFeatures) -> MetadataVersion {
    MetadataVersion::from_level(features.supported.get("metadata.version").copied().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes that support and have finalized these levels of `metadata.version`, and have finalized `share.version` 1.
    fn features(nodes: &[(i16, i16)]) -> Vec<(String, NodeFeatures)> {
        let levels = |metadata| BTreeMap::from([("metadata.version".to_owned(), metadata)]);
        let features = nodes.iter().zip(0..).map(|((supported, finalized), ordinal)| {
            let mut finalized = levels(*finalized);
            for (name, level) in default_levels(MetadataVersion::from_level(30)).into_iter().skip(1) {
                finalized.insert(name.to_owned(), level);
            }
            (format!("events-{ordinal}"), NodeFeatures { supported: levels(*supported), finalized })
        });
        features.collect()
    }

    fn check(nodes: &[(i16, i16)], want_levels: &[(&str, i16)], want: (OrderState, &str)) {
        let (levels, (state, _, message)) = evaluate_feature_upgrade(&features(nodes));
        assert_eq!((levels.as_slice(), (state, message.as_str())), (want_levels, want), "{nodes:?}");
    }

    #[test]
    fn features_are_finalized_when_all_nodes_support_them() {
        let upgrade = [("metadata.version", 33), ("share.version", 2)];
        let next = "to finalize metadata.version, share.version: kubectl kraftlet upgrade --finalize";
        let possible = format!("metadata.version is 4.3-IV0; all nodes support 4.4-IV2; {next}");
        let blocked = "metadata.version is 4.3-IV0; 4.4-IV2 needs a newer Kafka on events-1, events-2: change their \
                       image, then run kubectl kraftlet restart";
        let complete = "metadata.version is 4.3-IV0, the newest that all nodes support";
        check(&[(30, 30), (30, 30)], &[], (OrderState::Done, complete));
        check(&[(33, 30), (30, 30), (30, 30)], &[], (OrderState::Refused, blocked));
        check(&[(33, 30), (33, 30)], &upgrade, (OrderState::Done, &possible));
        let unknown = "metadata.version is 4.4-IV2; the nodes support level 34, whose features are unknown to this \
            kraftlet release: upgrade kraftlet first, or use /run/kraftlet/kafka features upgrade --release-version";
        check(&[(34, 33), (34, 33)], &[], (OrderState::Refused, unknown));
        // One node does not show the new level yet.
        check(&[(33, 33), (33, 30)], &upgrade, (OrderState::Done, &possible));
    }

    #[test]
    fn static_quorum_needs_kafka_4_1_to_become_dynamic() {
        for (is_dynamic, supported, want) in [
            (false, [26, 33], None),
            (false, [33, 25], Some((OrderState::Refused, "FeatureUpgradeBlocked"))),
            (true, [21, 21], Some((OrderState::Done, "QuorumDynamic"))),
        ] {
            let result = evaluate_quorum(&features(&supported.map(|level| (level, 21))), is_dynamic);
            assert_eq!(result.map(|(state, reason, _)| (state, reason.name())), want, "{supported:?}");
        }
    }

    /// After an upgrade of the image alone, the pods run, but could not start again.
    #[test]
    fn older_release_in_the_settings_blocks_the_upgrade() {
        for (release, levels, want) in [
            ("4.3.1", &[("metadata.version", 33), ("share.version", 2)][..], true),
            ("4.4.0", &[("metadata.version", 33)], false),
            ("4.5.0", &[("metadata.version", 33)], false),
            ("4.3.1", &[("share.version", 2)], false),
        ] {
            assert_eq!(check_settings(release.parse().unwrap(), levels).is_some(), want, "{release} {levels:?}");
        }
    }
}
