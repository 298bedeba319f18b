//! Entries of `topics` that are added or changed.

use std::collections::BTreeMap;

use crate::base::reporting::{pluralize, quoted};
use crate::base::{Finding, Reason};
use crate::cluster::approvals::{Approvals, HeldChange};
use crate::cluster::change::records::pool_retention;
use crate::cluster::change::update::{SettingsUpdate, needs_care, without_effect};
use crate::cluster::dead_lines::PodLines;
use crate::cluster::declared_topics::DeclaredTopic;
use crate::cluster::model::Cluster;
use crate::cluster::topic_retention::{TopicChange, describe_topic_change};
use crate::cluster::topic_warnings::TopicDefaults;

/// All refusals are in one message, and the API server passes on few warnings.
const MAX_FINDINGS: usize = 5;

/// With its text and its reason, such an approval fits into the 250 bytes of a warning.
const MAX_ENTRY_BYTES: usize = 200;

/// The refusals and warnings for the entries of `now`, apart from those that are `before` too.
pub fn check_entries(before: Option<&Cluster>, now: &Cluster, variables: &PodLines) -> Vec<Finding> {
    let defaults = TopicDefaults::new(now, variables);
    let mut warnings = Vec::new();
    for (old, new) in changed_entries(before, now).filter(|(_, new)| new.defect.is_none()) {
        let known = old.map_or_default(|old| defaults.warnings(&old.settings));
        let added = defaults.warnings(&new.settings).into_iter().filter(|warning| !known.contains(warning));
        warnings.extend(added.map(|warning| needs_care(&format!("topics: {}: {warning}", new.settings.name))));
    }
    [first_findings(refusals(before, now)), first_findings(warnings)].concat()
}

/// Counts the others.
fn first_findings(mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.dedup();
    let others = findings.split_off(findings.len().min(MAX_FINDINGS));
    let message =
        format!("topics: {} will be shown after these are corrected", pluralize(others.len(), "further problem"));
    findings.extend(others.into_iter().next().map(|first| Finding { message, ..first }));
    findings
}

/// For the entries that Kafka would refuse, or that have a retention in seconds.
fn refusals(before: Option<&Cluster>, now: &Cluster) -> Vec<Finding> {
    let brokers: usize = now.pools.iter().filter(|pool| pool.roles.is_broker()).map(|pool| pool.ordinals().len()).sum();
    let refusal = |(old, new): (Option<&DeclaredTopic>, &DeclaredTopic)| {
        let replicas = new.settings.replication_factor.and_then(|count| usize::try_from(count).ok());
        let too_many = replicas.filter(|count| *count > brokers);
        let too_many = too_many
            .map(|count| format!("replicationFactor is {count}, expected at most {brokers} (the number of brokers)"));
        let known = old.and_then(|old| old.settings.retention_in_seconds());
        let in_seconds = new.settings.retention_in_seconds().filter(|message| Some(message) != known.as_ref());
        let defect = new.defect.clone().or(too_many).or(in_seconds)?;
        Some(Finding::refusal(Reason::SettingsInvalid, format!("topics: {}: {defect}", quoted(&new.settings.name))))
    };
    changed_entries(before, now).filter_map(refusal).collect()
}

/// The changes of entries that need an approval, each with its problem.
pub(crate) fn held_topic_changes(update: SettingsUpdate<'_>) -> Vec<(HeldChange, Finding)> {
    let SettingsUpdate { before, now, .. } = update;
    let brokers = now.pools.iter().filter(|pool| pool.roles.is_broker());
    let mut defaults = Vec::from_iter(brokers.map(|pool| pool_retention(now, pool, update.variables_of(pool))));
    defaults.dedup();

    let mut changes = Vec::new();
    for (old, new) in changed_entries(Some(before), now) {
        let Some(old) = old.map(|old| &old.settings) else { continue };
        let new = &new.settings;
        let change = TopicChange { topic: &new.name, from: &old.config, to: &new.config, defaults: &defaults };
        if let Some(held) = change.held() {
            let steps = describe_topic_change(&held, &defaults);
            let problem = format!("topics: {}: the change of {steps} deletes records", new.name);
            changes.push((held, Finding::warning(Reason::RetentionDropped, problem)));
        }
        if let Some((from, to)) = old.partitions.zip(new.partitions).filter(|(from, to)| from < to)
            && let Some(held) = change.held_partitions(usize::try_from(from).unwrap_or_default(), to)
        {
            let problem =
                format!("topics: {}: if this compacted topic has records, more partitions move its keys", new.name);
            changes.push((held, needs_care(&problem)));
        }
    }
    changes
}

pub(super) fn check(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let SettingsUpdate { before, now, .. } = update;
    let held = held_topic_changes(update).into_iter();
    let deletions = Vec::from_iter(
        held.flat_map(|(change, problem)| with_approval(update, problem.reason, &problem.message, &change)),
    );

    let mut ineffective = Vec::new();
    for (old, new) in changed_entries(Some(before), now) {
        let Some(old) = old.map(|old| &old.settings) else { continue };
        let new = &new.settings;
        if new.partitions.zip(old.partitions).is_some_and(|(new, old)| new < old) {
            ineffective.push(without_effect(&format!("topics: {}: an existing topic keeps its partitions", new.name)));
        }
        if new.replication_factor.zip(old.replication_factor).is_some_and(|(new, old)| new != old) {
            let advice = "an existing topic keeps its replicas until you run kubectl kraftlet rebalance --topic";
            ineffective.push(without_effect(&format!("topics: {name}: {advice} {name}", name = new.name)));
        }
    }
    [deletions, check_entries(Some(before), now, update.variables), ineffective].concat()
}

/// The approval is a warning of its own, because the API server cuts long ones.
fn with_approval(update: SettingsUpdate<'_>, reason: Reason, problem: &str, held: &HeldChange) -> Vec<Finding> {
    let approvals = Approvals { entries: &update.now.approvals, now: update.time };
    if !approvals.of(held, |_| false).is_empty() {
        return vec![Finding::warning(
            reason,
            format!("{problem}. The settings approve this change, unless that approval has already been used"),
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
