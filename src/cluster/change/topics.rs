//! Entries of `topics` that are added or changed.

use std::collections::BTreeMap;

use crate::base::reporting::quoted;
use crate::base::{Finding, Reason};
use crate::cluster::approvals::{Approvals, HeldChange};
use crate::cluster::change::records::pool_retention;
use crate::cluster::change::update::{SettingsUpdate, needs_care, without_effect};
use crate::cluster::declared_topics::DeclaredTopic;
use crate::cluster::model::Cluster;
use crate::cluster::topic_retention::{TopicChange, describe_topic_change};

/// All refusals are in one message.
const MAX_REFUSALS: usize = 5;

/// With its text and its reason, such an approval fits into the 250 bytes of a warning.
const MAX_ENTRY_BYTES: usize = 200;

/// The entries of `now` that Kafka would refuse, or that have a retention in seconds, apart from those that are `before` too.
pub fn topic_refusals(before: Option<&Cluster>, now: &Cluster) -> Vec<Finding> {
    let brokers: usize = now.pools.iter().filter(|pool| pool.roles.is_broker()).map(|pool| pool.ordinals().len()).sum();
    let refusal = |(old, new): (Option<&DeclaredTopic>, &DeclaredTopic)| {
        let replicas = new.settings.replication_factor.and_then(|count| usize::try_from(count).ok());
        let too_many = replicas.filter(|count| *count > brokers);
        let too_many =
            too_many.map(|count| format!("replicationFactor is {count}; want at most the {brokers} brokers"));
        let known = old.and_then(|old| old.settings.retention_in_seconds());
        let in_seconds = new.settings.retention_in_seconds().filter(|message| Some(message) != known.as_ref());
        let defect = new.defect.clone().or(too_many).or(in_seconds)?;
        Some(Finding::refusal(Reason::SettingsInvalid, format!("topics: {}: {defect}", quoted(&new.settings.name))))
    };
    let mut refusals = Vec::from_iter(changed_entries(before, now).filter_map(refusal).take(MAX_REFUSALS));
    refusals.dedup();
    refusals
}

pub(super) fn check(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let SettingsUpdate { before, now, .. } = update;
    let brokers = now.pools.iter().filter(|pool| pool.roles.is_broker());
    let mut defaults = Vec::from_iter(brokers.map(|pool| pool_retention(now, pool, update.variables_of(pool))));
    defaults.dedup();

    let mut deletions = Vec::new();
    let mut ineffective = Vec::new();
    for (old, new) in changed_entries(Some(before), now) {
        let Some(old) = old.map(|old| &old.settings) else { continue };
        let new = &new.settings;
        let change = TopicChange { topic: &new.name, from: &old.config, to: &new.config, defaults: &defaults };
        if let Some(held) = change.held() {
            let steps = describe_topic_change(&held, &defaults);
            let problem = format!("topics: {}: the change of {steps} deletes records", new.name);
            deletions.extend(with_approval(update, Reason::RetentionDropped, &problem, &held));
        }
        if let Some((from, to)) = old.partitions.zip(new.partitions).filter(|(from, to)| from < to)
            && let Some(held) = change.held_partitions(usize::try_from(from).unwrap_or_default(), to)
        {
            let problem =
                format!("topics: {}: if this compacted topic has records, more partitions move its keys", new.name);
            deletions.extend(with_approval(update, Reason::ChangeNeedsCare, &problem, &held));
        }

        let has_fewer = new.partitions.zip(old.partitions).is_some_and(|(new, old)| new < old);
        if has_fewer || new.replication_factor.zip(old.replication_factor).is_some_and(|(new, old)| new != old) {
            let message = "an existing topic keeps its partitions and replicas; kubectl kraftlet doctor shows the way";
            ineffective.push(without_effect(&format!("topics: {}: {message}", new.name)));
        }
    }
    [topic_refusals(Some(before), now), deletions, ineffective].concat()
}

/// The approval is a warning of its own, because the API server cuts long ones.
fn with_approval(update: SettingsUpdate<'_>, reason: Reason, problem: &str, held: &HeldChange) -> Vec<Finding> {
    let approvals = Approvals { entries: &update.now.approvals, now: update.time };
    if !approvals.of(held, |_| false).is_empty() {
        return vec![Finding::warning(
            reason,
            format!("{problem}. The settings approve that, unless their approval was used before"),
        )];
    }

    // Only the agents know whether an approval was used, so no entry of the stored settings is printed again.
    let entry = approvals.entry(held, |id| update.before.approvals.iter().any(|approval| approval.id() == id));
    let warning = Finding::warning(
        reason,
        format!("{problem}. It waits for an approval, which `kubectl kraftlet doctor` prints"),
    );
    let approval =
        (entry.len() <= MAX_ENTRY_BYTES).then(|| needs_care(&format!("to approve, add to `approvals`: {entry}")));
    [warning].into_iter().chain(approval).collect()
}

/// Each with the entry of that name in `before`.
fn changed_entries<'a>(
    before: Option<&'a Cluster>,
    now: &'a Cluster,
) -> impl Iterator<Item = (Option<&'a DeclaredTopic>, &'a DeclaredTopic)> {
    let mut known = BTreeMap::<&str, Vec<&DeclaredTopic>>::new();
    for old in before.iter().flat_map(|cluster| &cluster.topics.entries) {
        known.entry(&old.settings.name).or_default().push(old);
    }
    now.topics.entries.iter().filter_map(move |new| {
        let same_name = known.get(new.settings.name.as_str()).map(Vec::as_slice).unwrap_or_default();
        (!same_name.contains(&new)).then(|| (same_name.first().copied(), new))
    })
}
