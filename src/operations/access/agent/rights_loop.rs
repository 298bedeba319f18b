//! Applies the rights of the settings, in the agent of the leader.
//!
//! Settings have no version, and reach each pod in its own time. So a new leader may have older settings
//! than the former one. But those of a pod never go back, so the agent writes only what a majority of the voters has.
//!
//! This file does I/O.

use std::rc::Rc;
use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep};

use crate::agent::{ClusterEndpoints, SidecarContext, peer_snapshots};
use crate::base::reporting::{BoundedText, HealthCondition};
use crate::base::{Reason, error_chain};
use crate::cluster::ClientRights;
use crate::health::RightsSnapshot;
use crate::kafka::{Acl, AclPermission, ConnectionError, KafkaConnection};
use crate::operations::access::agent::closing::DefaultAccess;
use crate::operations::access::agent::{closing, topic_wait};
use crate::operations::access::closed_resources::ClosedResources;
use crate::operations::access::right_acls::{RecordKind, record_acl, record_principal};
use crate::operations::access::rights_plan::{RightRecord, RightsObservation, RightsPlan, name_principals};
use crate::pki::Fingerprint;

enum RoundResult {
    InForce,
    /// With the entries that a DENY defeats.
    Denied(String),
    /// The next round verifies the change.
    Written,
    /// Only `Create` ACLs are missing, until their declared topics exist.
    AwaitsTopics,
    /// With what is missing, and why.
    Pending(String),
    Unknown(String),
}

/// After a change of the settings, the pauses grow from the first time to the second.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const RETRY_INTERVAL: Duration = Duration::from_secs(3);

/// An ACL that a person has deleted returns within this time.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The next round continues a change that takes longer.
const ROUND_TIMEOUT: Duration = Duration::from_secs(60);

/// Each record has its right as a text, which is made only for its request.
const RECORDS_PER_STEP: usize = 1000;

/// The condition is a warning for this long. The mounts need up to two minutes.
const GRACE_PERIOD: Duration = Duration::from_mins(5);

/// The status has a limited size. Further closed resources are reported after these.
const MAX_CLOSED: usize = 20;

/// Never returns.
pub(crate) async fn run(context: Rc<SidecarContext>) {
    let mut settings = context.state.rights.subscribe();
    let mut approvals = context.state.approvals.subscribe();
    let mut wanted = None;
    let mut has_had_rights = false;
    let mut changed_at = Instant::now();
    let mut has_new_settings = true;
    loop {
        if has_new_settings {
            wanted = settings.borrow_and_update().clone().map(|rights| (rights.revision(), rights));
            has_had_rights |= wanted.as_ref().is_some_and(|(_, rights)| !rights.entries.is_empty());
            let rights = wanted.as_ref().map(|(revision, _)| RightsSnapshot {
                revision: *revision,
                in_force: false,
                taken_over: None,
                has_no_acls: false,
                denies_by_default: false,
            });
            context.publisher.update(|snapshot| snapshot.rights = rights);
            changed_at = Instant::now();
        }

        update_snapshot(&context, |rights| rights.denies_by_default = closing::denies_by_default(&context));
        approvals.mark_unchanged();

        let leader = context.publisher.leader();
        let pause = match &wanted {
            Some((revision, rights)) if leader == Some(context.channels.node_id) => {
                let result = run_round(&context, rights, *revision).await;
                let retry_pause = (changed_at.elapsed() / 2).clamp(FIRST_PAUSE, RETRY_INTERVAL);
                report(&context, result, has_had_rights).unwrap_or(retry_pause)
            }
            Some(_) | None => {
                publish(&context, false, None);
                publish_closed(&context, &[]);
                CHECK_INTERVAL
            }
        };

        has_new_settings = tokio::select! {
            // No round begins with settings that are outdated already.
            biased;
            Ok(()) = settings.changed() => true,
            Ok(()) = approvals.changed() => false,
            () = context.publisher.leader_change(leader) => false,
            () = sleep(pause) => false,
        };
    }
}

async fn run_round(context: &SidecarContext, rights: &ClientRights, revision: Fingerprint) -> RoundResult {
    let mut observation = RightsObservation::new(rights);
    let mut closed = ClosedResources::default();
    let mut connection = match observe(context, &mut observation, &mut closed).await {
        Ok(connection) => connection,
        Err(cause) => return RoundResult::Unknown(format!("the ACLs cannot be read: {cause}")),
    };

    let mut plan = observation.plan();
    let taken_over = name_principals(&plan.taking_over).map(BoundedText::new);
    update_snapshot(context, |rights| rights.taken_over = taken_over);

    let mut result = if topic_wait::must_wait(context, &mut connection, &mut plan).await {
        RoundResult::AwaitsTopics
    } else {
        change(context, &mut connection, &plan, revision).await
    };
    if matches!(result, RoundResult::InForce | RoundResult::Denied(_) | RoundResult::AwaitsTopics) {
        match closing::review(context, &mut connection, &closed).await {
            Ok(messages) => publish_closed(context, &messages),
            Err(error) => result = RoundResult::Pending(format!("cannot open a resource: {}", error_chain(&error))),
        }
    }
    if rights.entries.is_empty() {
        observe_other_acls(context, &mut connection).await;
    }
    connection.close().await;
    result
}

/// Publishes whether Kafka has any ACL. Another tool may manage very many, so they are not read again once one is found.
async fn observe_other_acls(context: &SidecarContext, connection: &mut KafkaConnection) {
    if context.publisher.latest().rights.as_ref().is_some_and(|known| known.in_force && !known.has_no_acls) {
        return;
    }
    let mut is_empty = true;
    let read = connection.read_acls(None, AclPermission::Allow, |_| is_empty = false).await;
    update_snapshot(context, |rights| rights.has_no_acls = read.is_ok() && is_empty);
}

async fn observe(
    context: &SidecarContext,
    found: &mut RightsObservation<'_>,
    closed: &mut ClosedResources,
) -> Result<KafkaConnection, String> {
    let own_id = context.channels.node_id;
    let mut endpoints = ClusterEndpoints::default();
    endpoints.refresh(context);
    let endpoint = endpoints.by_node(own_id).remove(&own_id).ok_or("this controller is no longer in the settings")?;
    let connection = KafkaConnection::open(&endpoint, Instant::now() + REQUEST_TIMEOUT).await;
    let mut connection = connection.map_err(|error| error_chain(&error))?;
    connection.allow(ROUND_TIMEOUT, REQUEST_TIMEOUT);

    let resource = found.only_resource();
    let add = |acl: Acl<'_>| {
        found.add(acl);
        closed.add(acl);
    };
    let allowed = connection.read_acls(resource, AclPermission::Allow, add).await;
    allowed.map_err(|error| error_chain(&error))?;
    let denied = connection.read_acls(resource, AclPermission::Deny, |acl| found.add_denial(acl)).await;
    denied.map_err(|error| error_chain(&error))?;
    Ok(connection)
}

async fn change(
    context: &SidecarContext,
    connection: &mut KafkaConnection,
    plan: &RightsPlan<'_>,
    revision: Fingerprint,
) -> RoundResult {
    let Some(summary) = plan.summary() else {
        return name_principals(&plan.denied).map_or(RoundResult::InForce, RoundResult::Denied);
    };

    let snapshot = context.publisher.latest();
    let voters = snapshot.quorum.iter().flat_map(|quorum| &quorum.voters).map(|voter| voter.node_id).collect();
    let of_peers = peer_snapshots(context, &voters, |_, snapshot| Some(snapshot?.rights.as_ref()?.revision));
    let may_open =
        async { !plan.withdrawals.is_empty() && closing::default_access(context).await != DefaultAccess::Denied };
    let (of_peers, may_open) = tokio::join!(of_peers, may_open);
    let confirmations = 1 + of_peers.iter().filter(|found| **found == Some(revision)).count();
    if voters.is_empty() || confirmations <= voters.len() / 2 {
        let cause = format!("only {confirmations} of {} voters report the same settings as this pod", voters.len());
        return RoundResult::Pending(format!("waiting to {summary}: {cause}"));
    }

    if let Err(error) = apply(connection, plan, may_open).await {
        return RoundResult::Pending(format!("cannot {summary}: {}", error_chain(&error)));
    }
    context.publisher.publish_info(Reason::RightsChanged, &format!("the ACLs were changed to {summary}"));
    RoundResult::Written
}

/// `may_open`: Kafka may admit everybody to a resource without ACLs.
async fn apply(connection: &mut KafkaConnection, plan: &RightsPlan<'_>, may_open: bool) -> Result<(), ConnectionError> {
    for records in plan.new_records.chunks(RECORDS_PER_STEP) {
        connection.create_acls(&as_acls(&with_principals(records))).await?;
    }
    connection.create_acls(&plan.new_acls).await?;

    if may_open {
        closing::close(connection, plan).await?;
    }
    for withdrawal in &plan.withdrawals {
        connection.delete_acls(&withdrawal.acls).await?;
        connection.delete_acls(&as_acls(&with_principals(&withdrawal.records))).await?;
    }
    Ok(())
}

fn with_principals(records: &[RightRecord<'_>]) -> Vec<(RecordKind, String)> {
    records.iter().map(|(kind, right)| (*kind, record_principal(right))).collect()
}

fn as_acls(records: &[(RecordKind, String)]) -> Vec<Acl<'_>> {
    records.iter().map(|(kind, principal)| record_acl(*kind, principal)).collect()
}

/// Returns the time until the next round; `None` if this one is to be repeated soon.
fn report(context: &SidecarContext, result: RoundResult, has_had_rights: bool) -> Option<Duration> {
    let reason = Reason::RightsNotInForce;
    let snapshot = context.publisher.latest();
    let known = snapshot.conditions.iter().find(|condition| condition.reason == reason);
    let pending = known.filter(|condition| condition.deadline <= condition.since + GRACE_PERIOD);
    let since = pending.map_or_else(SystemTime::now, |condition| condition.since);

    let in_force = matches!(result, RoundResult::InForce);
    let (condition, pause) = match result {
        RoundResult::InForce => (None, Some(CHECK_INTERVAL)),
        RoundResult::Written => (None, None),
        RoundResult::AwaitsTopics => {
            let cause = "the permission to create a declared topic is granted after the agents have created it. The \
                topics line of kubectl kraftlet status shows what the agents are waiting for";
            (Some(HealthCondition::without_deadline(reason, cause, SystemTime::now())), None)
        }
        // A person may have locked out a client on purpose.
        RoundResult::Denied(entries) => {
            let cause =
                format!("a DENY ACL overrides a permission of {entries}; remove the permission or the DENY ACL");
            (Some(HealthCondition::without_deadline(reason, &cause, SystemTime::now())), Some(CHECK_INTERVAL))
        }
        // A cluster without rights may have the authorizer of a plug-in, which has no ACLs.
        RoundResult::Unknown(_) if !has_had_rights => (None, Some(CHECK_INTERVAL)),
        RoundResult::Pending(cause) | RoundResult::Unknown(cause) => {
            (Some(HealthCondition::new(reason, &cause, since, since + GRACE_PERIOD)), None)
        }
    };
    publish(context, in_force, condition);
    pause
}

fn publish(context: &SidecarContext, in_force: bool, condition: Option<HealthCondition>) {
    update_snapshot(context, |rights| rights.in_force = in_force);

    let snapshot = context.publisher.latest();
    if snapshot.conditions.iter().find(|known| known.reason == Reason::RightsNotInForce) != condition.as_ref() {
        context.publisher.set_conditions("rights", condition);
    }
}

fn publish_closed(context: &SidecarContext, messages: &[String]) {
    let condition = |text| HealthCondition::without_deadline(Reason::DeclarationNotApplied, text, SystemTime::now());
    context
        .publisher
        .set_conditions("closed resources", messages.iter().take(MAX_CLOSED).map(String::as_str).map(condition));
}

fn update_snapshot(context: &SidecarContext, change: impl FnOnce(&mut RightsSnapshot)) {
    let snapshot = context.publisher.latest();
    let Some(mut rights) = snapshot.rights.clone() else { return };
    change(&mut rights);
    if snapshot.rights.as_ref() != Some(&rights) {
        context.publisher.update(|snapshot| snapshot.rights = Some(rights));
    }
}
