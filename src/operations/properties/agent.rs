//! Writes the changes of a plan. The sidecar's config loop observes the node before and after that.
//!
//! This file does I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::agent::{ClusterEndpoints, SidecarContext, config_tool, peer_snapshots};
use crate::base::{Reason, error_chain};
use crate::cluster::{is_cleanup_policy, is_retention};
use crate::health::Snapshot;
use crate::kafka::{ConfigResource, ConfigSource, ConnectionError, KafkaConnection, MIN_INSYNC_REPLICAS, NodeId};
use crate::operations::properties::approval_notes::NoteWrites;
use crate::operations::properties::cluster_vote::{BrokerReport, vote};
use crate::operations::properties::note::lasting_update;
use crate::operations::properties::plan::{ClusterChange, ClusterChangeKind, HeldValue, KeyChange, PropertyPlan};
use crate::operations::rounds::{ClusterVote, RoundEnd, RoundReport, Rounds};
use crate::quorum::StopDecision;

#[derive(Debug, Default)]
pub(crate) struct RoundOutcome {
    pub has_written: bool,
    /// Why values are not applied, each with its remedy.
    pub obstacles: Vec<String>,
    /// The keys that a restart of the pod would change.
    pub awaiting_restart: Vec<&'static str>,
    /// Until a value of the cluster that waits is tried again.
    pub retry_pause: Option<Duration>,
}

pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A condition has a limited length, and must keep its remedy.
const MAX_CAUSE_CHARS: usize = 220;

const RESTART: &str = "run kubectl kraftlet restart --only-pending";

/// `own` is the connection on which the node was observed.
pub(crate) async fn run_round(rounds: &mut Rounds<'_>, own: &mut KafkaConnection, plan: &PropertyPlan) -> RoundOutcome {
    let context = rounds.context;
    let node_id = context.channels.node_id;

    let of_cluster = write_for_cluster(rounds, own, &plan.cluster).await;
    let has_written = of_cluster.as_ref().is_ok_and(|report| report.has_written);
    let is_waiting = of_cluster.as_ref().is_ok_and(|report| report.may_succeed_later);
    let pause = rounds.finish(of_cluster);
    let mut outcome = RoundOutcome { has_written, retry_pause: is_waiting.then_some(pause), ..RoundOutcome::default() };

    let mut of_node = plan.node.clone();
    if let Some(obstacle) = min_isr_obstacle(context, plan).await {
        of_node.retain(|change| change.key != MIN_INSYNC_REPLICAS);
        outcome.obstacles.push(obstacle);
    }
    outcome.write(context, own, ConfigResource::Node(node_id), &of_node).await;

    for (key, held) in &plan.held {
        outcome.obstacles.push(describe_held(context, key, held));
        if matches!(held, HeldValue::UntilRestart { .. }) {
            outcome.awaiting_restart.push(key);
        }
    }
    outcome
}

fn describe_held(context: &SidecarContext, key: &str, held: &HeldValue) -> String {
    match held {
        HeldValue::UntilRestart { present, next } => format!(
            "{key} stays {present}, and becomes {next} when this pod restarts. Set the value that you want by adding \
             or changing the property in the settings, or {RESTART}"
        ),
        HeldValue::ByOverride(value) => {
            format!(
                "Kafka's command line sets {key} to {value}, for example with --override, so the property has no \
                 effect. Remove the argument or the property"
            )
        }
        HeldValue::ByPerson => {
            format!(
                "{key} is not changed, because it was set manually. See the condition about its dynamic config for \
                 the command to run"
            )
        }
        HeldValue::Unapplied(_) if is_retention(key) => {
            format!(
                "Kafka has not applied the dynamic config {key}; see Kafka's log for the cause. Restart this pod, so \
                 that server.properties has the value from the settings"
            )
        }
        HeldValue::Unapplied(source) => {
            let command = config_tool(context).delete(context.channels.node_id, *source, key);
            format!(
                "Kafka has not applied the dynamic config {key}; see Kafka's log for the cause. To delete the \
                 config, run in Kafka's container: {command}"
            )
        }
    }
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

        for part in independent_parts(changes) {
            let Err(cause) = send(context, own, resource, &part).await else {
                self.has_written = true;
                continue;
            };

            // Kafka's own reason is at the end.
            let cause = String::from_iter(cause.chars().skip(cause.chars().count().saturating_sub(MAX_CAUSE_CHARS)));
            for change in part.iter().filter(|change| change.has_new_value()) {
                self.obstacles.push(format!("{} is not changed: {cause}. Correct the value", change.key));
            }
        }
    }
}

/// Each change alone, the retention first. A new cleanup policy stays with the limits that were approved together with it.
fn independent_parts(changes: &[KeyChange]) -> Vec<Vec<KeyChange>> {
    let (retention, others): (Vec<_>, Vec<_>) = changes.iter().cloned().partition(|change| is_retention(change.key));
    let together = if retention.iter().any(|change| is_cleanup_policy(change.key)) { retention.len() } else { 1 };
    retention.chunks(together).chain(others.chunks(1)).map(<[KeyChange]>::to_vec).collect()
}

/// Writes notes for the whole cluster through this node's broker.
pub(super) async fn write_notes(own: &mut KafkaConnection, notes: &NoteWrites) -> Result<(), ConnectionError> {
    if notes.is_empty() { Ok(()) } else { alter(own, ConfigResource::Cluster, notes.iter()).await }
}

async fn alter<'a>(
    connection: &mut KafkaConnection,
    resource: ConfigResource<'_>,
    writes: impl Iterator<Item = (&'a String, &'a Option<String>)>,
) -> Result<(), ConnectionError> {
    let values = Vec::from_iter(writes.map(|(name, value)| (name.as_str(), value.clone())));
    connection.deadline = Instant::now() + REQUEST_TIMEOUT;
    connection.alter_configs(&[lasting_update(resource, values)]).await
}

/// A broker validates the values and forwards them. A dedicated controller, which only withdraws values, does neither.
async fn send(
    context: &SidecarContext,
    own: &mut KafkaConnection,
    resource: ConfigResource<'_>,
    changes: &[KeyChange],
) -> Result<(), String> {
    let connection = if context.channels.roles.is_broker() { own } else { &mut connect_to_leader(context).await? };
    let writes = changes.iter().flat_map(|change| &change.writes);
    alter(connection, resource, writes).await.map_err(|error| error_chain(&error))?;

    let keys = Vec::from_iter(changes.iter().filter(|change| change.has_new_value()).map(|change| change.key));
    if !keys.is_empty() {
        let scope = if resource == ConfigResource::Cluster { "the cluster" } else { "this node" };
        let message = format!("the dynamic configs of {scope} were changed: {}", keys.join(", "));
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

async fn write_for_cluster(
    rounds: &Rounds<'_>,
    connection: &mut KafkaConnection,
    planned: &[ClusterChange],
) -> Result<RoundReport, RoundEnd> {
    if planned.is_empty() {
        return Err(RoundEnd::NotWriter);
    }
    let reports = rounds.poll(broker_report, |broker| broker.is_serving && broker.properties.is_some()).await?;
    let own = reports.first().ok_or(RoundEnd::NotWriter)?;

    let mut approved = Vec::new();
    let mut waits = Vec::new();
    for planned in planned {
        match vote(own, &reports, planned) {
            ClusterVote::Write => approved.push(planned.change.clone()),
            ClusterVote::Wait(cause) if planned.kind == ClusterChangeKind::NewValue => {
                let KeyChange { key, writes } = &planned.change;
                let value = writes.get(*key).and_then(Option::as_deref).unwrap_or_default();
                let command = config_tool(rounds.context).set(own.node_id, ConfigSource::Cluster, key, value);
                waits.push(format!(
                    "{key} of the cluster is not changed yet: {cause}. Wait, or run in Kafka's container: {command}"
                ));
            }
            ClusterVote::Wait(_) | ClusterVote::LeaveToPeer => {}
        }
    }

    let mut outcome = RoundOutcome::default();
    outcome.write(rounds.context, connection, ConfigResource::Cluster, &approved).await;
    Ok(RoundReport {
        has_written: outcome.has_written,
        may_succeed_later: !waits.is_empty(),
        differences: [waits, outcome.obstacles].concat(),
        ..RoundReport::default()
    })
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

fn broker_report(node_id: NodeId, snapshot: Option<&Snapshot>) -> BrokerReport {
    let is_serving = snapshot.is_some_and(Snapshot::is_serving_broker);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cleanup_policy_is_never_sent_without_its_limits() {
        let check = |keys: [&'static str; 3], want: &[&[&str]]| {
            let parts = independent_parts(&keys.map(|key| KeyChange { key, writes: [].into() }));
            assert_eq!(Vec::from_iter(parts.iter().map(|part| Vec::from_iter(part.iter().map(|one| one.key)))), want);
        };
        let [policy, time, other] = ["log.cleanup.policy", "log.retention.ms", "compression.type"];
        check([other, policy, time], &[&[policy, time], &[other]]);
        check([other, "log.retention.bytes", time], &[&["log.retention.bytes"], &[time], &[other]]);
    }
}
