//! Writes the changes of a plan. The sidecar's config loop observes the node before and after that.
//!
//! This file does I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::agent::{ClusterEndpoints, SidecarContext, config_tool, peer_snapshots};
use crate::base::{Reason, error_chain};
use crate::health::Snapshot;
use crate::kafka::{ConfigResource, ConfigSource, ConfigUpdate, KafkaConnection, MIN_INSYNC_REPLICAS, NodeId};
use crate::operations::properties::cluster_vote::{BrokerReport, ClusterVote, vote};
use crate::operations::properties::plan::{ClusterChange, ClusterChangeKind, KeyChange, PropertyPlan};
use crate::quorum::{BrokerStatus, StopDecision};

#[derive(Debug, Default)]
pub(crate) struct RoundOutcome {
    pub has_written: bool,
    /// Why values are not applied, each with its remedy.
    pub obstacles: Vec<String>,
}

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The first brokers may write for the cluster. Each of them queries all others before that.
const CLUSTER_WRITERS: usize = 3;

/// A condition has a limited length, and must keep its remedy.
const MAX_CAUSE_CHARS: usize = 220;

const RESTART: &str = "run kubectl kraftlet restart --only-pending";

/// `own` is the connection on which the node was observed.
pub(crate) async fn run_round(
    context: &SidecarContext,
    own: &mut KafkaConnection,
    plan: &PropertyPlan,
) -> RoundOutcome {
    let node_id = context.channels.node_id;
    let mut outcome = RoundOutcome::default();

    let approved = approved_changes(context, &plan.cluster, &mut outcome.obstacles).await;
    outcome.write(context, own, ConfigResource::Cluster, &approved).await;

    let mut of_node = plan.node.clone();
    if let Some(obstacle) = min_isr_obstacle(context, plan).await {
        of_node.retain(|change| change.key != MIN_INSYNC_REPLICAS);
        outcome.obstacles.push(obstacle);
    }
    outcome.write(context, own, ConfigResource::Node(node_id), &of_node).await;

    for (key, cause) in &plan.needing_restart {
        outcome.obstacles.push(format!("{key} {cause} while Kafka runs; {RESTART}"));
    }
    for (key, source) in &plan.unapplied {
        let command = config_tool(context).delete(node_id, *source, key);
        outcome.obstacles.push(format!(
            "Kafka has not applied the dynamic config {key}; its log has the cause. To delete it, run in Kafka's container: {command}"
        ));
    }
    outcome
}

impl RoundOutcome {
    /// Some values are valid only together. But one that is invalid must not hold back the others.
    async fn write(
        &mut self,
        context: &SidecarContext,
        own: &mut KafkaConnection,
        resource: ConfigResource<'_>,
        changes: &[KeyChange],
    ) {
        if changes.len() > 1 && send(context, own, resource, changes).await.is_ok() {
            self.has_written = true;
            return;
        }

        for change in changes {
            let Err(cause) = send(context, own, resource, std::slice::from_ref(change)).await else {
                self.has_written = true;
                continue;
            };
            if change.has_new_value() {
                let remedy = if resource == ConfigResource::Cluster {
                    cluster_remedy(context, change)
                } else {
                    RESTART.to_owned()
                };
                self.obstacles.push(format!(
                    "{} is not changed: {cause:.MAX_CAUSE_CHARS$}. Correct the value, or {remedy}",
                    change.key
                ));
            }
        }
    }
}

/// A broker validates the values and forwards them. A dedicated controller does neither.
async fn send(
    context: &SidecarContext,
    own: &mut KafkaConnection,
    resource: ConfigResource<'_>,
    changes: &[KeyChange],
) -> Result<(), String> {
    let writes = changes.iter().flat_map(|change| &change.writes);
    let update =
        ConfigUpdate { resource, values: writes.map(|(name, value)| (name.as_str(), value.clone())).collect() };

    let connection = if context.channels.roles.is_broker() { own } else { &mut connect_to_leader(context).await? };
    connection.deadline = Instant::now() + REQUEST_TIMEOUT;
    connection.alter_configs(&[update]).await.map_err(|error| error_chain(&error))?;

    let keys = Vec::from_iter(changes.iter().filter(|change| change.has_new_value()).map(|change| change.key));
    if !keys.is_empty() {
        let scope = if resource == ConfigResource::Cluster { "the cluster" } else { "this node" };
        let message = format!("the dynamic configs of {scope} are changed: {}", keys.join(", "));
        context.publisher.publish_info(Reason::PropertiesChanged, &message);
    }
    Ok(())
}

async fn connect_to_leader(context: &SidecarContext) -> Result<KafkaConnection, String> {
    let mut endpoints = ClusterEndpoints::default();
    endpoints.refresh(context);
    let leader = context.publisher.leader().and_then(|id| endpoints.by_node(context.channels.node_id).remove(&id));
    let leader = leader.ok_or("the leader of the quorum is unknown")?;
    KafkaConnection::open(&leader, Instant::now() + REQUEST_TIMEOUT).await.map_err(|error| error_chain(&error))
}

async fn approved_changes(
    context: &SidecarContext,
    planned: &[ClusterChange],
    obstacles: &mut Vec<String>,
) -> Vec<KeyChange> {
    let own_id = context.channels.node_id;
    let brokers = context.controllers().node_config.brokers.clone();
    if planned.is_empty() || !brokers.iter().take(CLUSTER_WRITERS).any(|id| *id == own_id) {
        return Vec::new();
    }

    let own = broker_report(own_id, Some(&context.publisher.latest()));
    let mut reports = peer_snapshots(context, &brokers, broker_report).await;
    reports.push(own.clone());

    let mut approved = Vec::new();
    for planned in planned {
        match vote(&own, &reports, planned) {
            ClusterVote::Write => approved.push(planned.change.clone()),
            ClusterVote::Wait(cause) if planned.kind == ClusterChangeKind::NewValue => {
                let remedy = cluster_remedy(context, &planned.change);
                obstacles.push(format!(
                    "{} of the cluster is not changed yet: {cause}. Wait, or {remedy}",
                    planned.change.key
                ));
            }
            ClusterVote::Wait(_) | ClusterVote::LeaveToPeer => {}
        }
    }
    approved
}

/// Without eligible leader replicas, each broker has its own value. A higher one could end writes while a broker is away.
async fn min_isr_obstacle(context: &SidecarContext, plan: &PropertyPlan) -> Option<String> {
    let value = plan.higher_min_isr?;
    let reports = peer_snapshots(context, &context.controllers().node_config.brokers, broker_report).await;
    let lagging = reports.iter().find(|broker| !broker.is_in_sync)?.node_id;
    let command = config_tool(context).set_for_cluster(MIN_INSYNC_REPLICAS, value);
    Some(format!(
        "{MIN_INSYNC_REPLICAS} is not raised yet: broker {lagging} is not known to be in sync. Wait, or run in Kafka's container: {command}"
    ))
}

/// Without a value of the cluster, each agent sets that of its own node.
fn cluster_remedy(context: &SidecarContext, change: &KeyChange) -> String {
    let tool = config_tool(context);
    let command = match change.writes.get(MIN_INSYNC_REPLICAS) {
        Some(Some(value)) => tool.set_for_cluster(MIN_INSYNC_REPLICAS, value),
        Some(None) | None => tool.delete(context.channels.node_id, ConfigSource::Cluster, change.key),
    };
    format!("run in Kafka's container: {command}")
}

fn broker_report(node_id: NodeId, snapshot: Option<&Snapshot>) -> BrokerReport {
    let is_serving =
        snapshot.and_then(|one| one.broker.as_ref()).is_some_and(|one| one.status == BrokerStatus::Unfenced);
    BrokerReport {
        node_id,
        properties: snapshot.and_then(|snapshot| snapshot.properties.clone()),
        is_serving,
        is_in_sync: is_serving
            && snapshot.and_then(|snapshot| snapshot.stop.as_ref()).is_some_and(has_replicas_in_sync),
    }
}

fn has_replicas_in_sync(stop: &StopDecision) -> bool {
    let mut findings = stop.blockers.iter().chain(&stop.notes);
    findings.all(|finding| finding.reason != Reason::IsrNotObserved && finding.reason != Reason::ReplicaNotInSync)
}
