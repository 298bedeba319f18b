//! Applies the rights of the settings, in the agent of the leader.
//!
//! Settings have no version, and each kubelet updates its mount in its own time. So a new leader may have older settings
//! than the former one. But a mount never goes back, so the agent writes only what a majority of the voters has.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep};

use crate::agent::{ClusterEndpoints, SidecarContext, agent_tls_client};
use crate::agent_api::{AgentTarget, fetch_status};
use crate::base::reporting::HealthCondition;
use crate::base::{Reason, error_chain};
use crate::cluster::ClientRights;
use crate::health::RightsSnapshot;
use crate::kafka::{ConnectionError, KafkaConnection, NodeId};
use crate::operations::access::rights_plan::{RightsObservation, RightsPlan, record_acls};
use crate::pki::Fingerprint;
use crate::program::run_concurrently;

enum RoundResult {
    InForce,
    /// The next round verifies the change.
    Written,
    /// With what is missing, and why.
    Pending(String),
    Unknown(String),
}

const LOOP_INTERVAL: Duration = Duration::from_secs(1);

const RETRY_INTERVAL: Duration = Duration::from_secs(3);

/// An ACL that a person has deleted returns within this time.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The next round continues a change that takes longer.
const ROUND_TIMEOUT: Duration = Duration::from_secs(60);

/// Agents respond from memory.
const PEER_TIMEOUT: Duration = Duration::from_secs(3);

/// The condition is a warning for this long. The mounts need up to two minutes.
const GRACE_PERIOD: Duration = Duration::from_mins(5);

/// Never returns.
pub(crate) async fn run(context: Rc<SidecarContext>) {
    let mut settings = context.state.rights.subscribe();
    let mut wanted = None;
    let mut has_had_rights = false;
    let mut next_at = Instant::now();
    settings.mark_changed();
    loop {
        sleep(LOOP_INTERVAL).await;
        if settings.has_changed().unwrap_or_default() {
            wanted = settings.borrow_and_update().clone().map(|rights| (rights.revision(), rights));
            has_had_rights |= wanted.as_ref().is_some_and(|(_, rights)| !rights.entries.is_empty());
            let rights = wanted.as_ref().map(|(revision, _)| RightsSnapshot { revision: *revision, in_force: false });
            context.publisher.update(|snapshot| snapshot.rights = rights);
            next_at = Instant::now();
        }
        match &wanted {
            Some((revision, rights)) if context.publisher.leader() == Some(context.channels.node_id) => {
                if Instant::now() >= next_at {
                    let result = run_round(&context, rights, *revision).await;
                    next_at = Instant::now() + report(&context, result, has_had_rights);
                }
            }
            Some(_) | None => {
                publish(&context, false, None);
                next_at = Instant::now();
            }
        }
    }
}

async fn run_round(context: &SidecarContext, rights: &ClientRights, revision: Fingerprint) -> RoundResult {
    let mut observation = RightsObservation::new(rights);
    let mut connection = match observe(context, &mut observation).await {
        Ok(connection) => connection,
        Err(cause) => return RoundResult::Unknown(format!("the ACLs cannot be read: {cause}")),
    };
    let result = change(context, &mut connection, &observation.plan(), revision).await;
    connection.close().await;
    result
}

async fn observe(context: &SidecarContext, found: &mut RightsObservation<'_>) -> Result<KafkaConnection, String> {
    let own_id = context.channels.node_id;
    let mut endpoints = ClusterEndpoints::default();
    endpoints.refresh(context);
    let endpoint = endpoints.by_node(own_id).remove(&own_id).ok_or("the settings no longer have this controller")?;
    let connection = KafkaConnection::open(&endpoint, Instant::now() + REQUEST_TIMEOUT).await;
    let mut connection = connection.map_err(|error| error_chain(&error))?;
    connection.allow(ROUND_TIMEOUT, REQUEST_TIMEOUT);
    connection.read_acls(found.only_resource(), |acl| found.add(acl)).await.map_err(|error| error_chain(&error))?;
    Ok(connection)
}

async fn change(
    context: &SidecarContext,
    connection: &mut KafkaConnection,
    plan: &RightsPlan<'_>,
    revision: Fingerprint,
) -> RoundResult {
    let Some(summary) = plan.summary() else { return RoundResult::InForce };
    let snapshot = context.publisher.latest();
    let voters = snapshot.quorum.iter().flat_map(|quorum| &quorum.voters).map(|voter| voter.node_id).collect();
    let confirmations = 1 + count_peers_with(context, &voters, revision).await;
    if voters.is_empty() || confirmations <= voters.len() / 2 {
        let cause = format!("only {confirmations} of {} voters report the settings of this pod", voters.len());
        return RoundResult::Pending(format!("waits to {summary}: {cause}"));
    }
    if let Err(error) = apply(connection, plan).await {
        return RoundResult::Pending(format!("cannot {summary}: {}", error_chain(&error)));
    }
    context.publisher.publish_info(Reason::RightsChanged, &format!("the ACLs are changed to {summary}"));
    RoundResult::Written
}

async fn count_peers_with(context: &SidecarContext, voters: &BTreeSet<NodeId>, revision: Fingerprint) -> usize {
    let Some(inputs) = &context.inputs else { return 0 };
    let Ok(client) = agent_tls_client(context) else { return 0 };
    let mut peers = context.controllers().nodes.clone();
    peers.retain(|node| node.node_id != context.channels.node_id && voters.contains(&node.node_id));
    let targets = peers.iter().filter_map(|node| AgentTarget::between_nodes(&inputs.cluster, node, client.as_ref()));
    let queries =
        targets.map(|target| async move { fetch_status(&target, Instant::now() + PEER_TIMEOUT).await.ok()?.rights });
    let reports = run_concurrently(voters.len().max(1), queries).await;
    reports.into_iter().flatten().filter(|rights| rights.revision == revision).count()
}

async fn apply(connection: &mut KafkaConnection, plan: &RightsPlan<'_>) -> Result<(), ConnectionError> {
    connection.create_acls(&record_acls(&plan.new_records)).await?;
    connection.create_acls(&plan.new_acls).await?;
    connection.delete_acls(&plan.old_acls).await?;
    connection.delete_acls(&record_acls(&plan.old_records)).await
}

/// Returns the time until the next round.
fn report(context: &SidecarContext, result: RoundResult, has_had_rights: bool) -> Duration {
    let in_force = matches!(result, RoundResult::InForce);
    let (cause, pause) = match result {
        RoundResult::InForce => (None, CHECK_INTERVAL),
        RoundResult::Written => (None, Duration::ZERO),
        // A cluster without rights may have the authorizer of a plug-in, which has no ACLs.
        RoundResult::Unknown(_) if !has_had_rights => (None, CHECK_INTERVAL),
        RoundResult::Pending(cause) | RoundResult::Unknown(cause) => (Some(cause), RETRY_INTERVAL),
    };
    publish(context, in_force, cause.as_deref());
    pause
}

fn publish(context: &SidecarContext, in_force: bool, cause: Option<&str>) {
    let snapshot = context.publisher.latest();
    let rights = snapshot.rights.map(|rights| RightsSnapshot { in_force, ..rights });
    if rights != snapshot.rights {
        context.publisher.update(|snapshot| snapshot.rights = rights);
    }
    let known = snapshot.conditions.iter().find(|condition| condition.reason == Reason::RightsNotInForce);
    let since = known.map_or_else(SystemTime::now, |condition| condition.since);
    let condition =
        cause.map(|cause| HealthCondition::new(Reason::RightsNotInForce, cause, since, since + GRACE_PERIOD));
    if known != condition.as_ref() {
        context.publisher.set_conditions("rights", condition);
    }
}
