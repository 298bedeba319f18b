//! Entries of `topics` that are added or changed.

use std::collections::BTreeMap;

use crate::base::reporting::quoted;
use crate::base::{Finding, Reason};
use crate::cluster::change::update::{SettingsUpdate, needs_care, without_effect};
use crate::cluster::declared_topics::{DeclaredTopic, topic_keeps_less};
use crate::cluster::model::Cluster;

/// All refusals are in one message.
const MAX_REFUSALS: usize = 5;

/// The entries of `now` that Kafka would refuse, apart from those that are `before` too.
pub fn topic_refusals(before: Option<&Cluster>, now: &Cluster) -> Vec<Finding> {
    let brokers: usize = now.pools.iter().filter(|pool| pool.roles.is_broker()).map(|pool| pool.ordinals().len()).sum();
    let refusal = |(_, new): (_, &DeclaredTopic)| {
        let replicas = new.settings.replication_factor.and_then(|count| usize::try_from(count).ok());
        let too_many = replicas.filter(|count| *count > brokers);
        let too_many =
            too_many.map(|count| format!("replicationFactor is {count}; want at most the {brokers} brokers"));
        let defect = new.defect.clone().or(too_many)?;
        Some(Finding::refusal(Reason::SettingsInvalid, format!("topics: {}: {defect}", quoted(&new.settings.name))))
    };
    let mut refusals = Vec::from_iter(changed_entries(before, now).filter_map(refusal).take(MAX_REFUSALS));
    refusals.dedup();
    refusals
}

pub(super) fn check(SettingsUpdate { before, now, .. }: SettingsUpdate<'_>) -> Vec<Finding> {
    let mut deletions = Vec::new();
    let mut ineffective = Vec::new();
    for (old, new) in changed_entries(Some(before), now) {
        let Some(old) = old.map(|old| &old.settings) else { continue };
        let new = &new.settings;
        for (key, value) in &new.config {
            if let Some(former) = old.config.get(key).filter(|former| topic_keeps_less(key, value, former)) {
                let message =
                    format!("topics: {}: {key} changes from {former} to {value}, which DELETES records", new.name);
                deletions.push(needs_care(&message));
            }
        }

        let has_fewer = new.partitions.zip(old.partitions).is_some_and(|(new, old)| new < old);
        if has_fewer || new.replication_factor.zip(old.replication_factor).is_some_and(|(new, old)| new != old) {
            let message = "an existing topic keeps its partitions and replicas; kubectl kraftlet doctor shows the way";
            ineffective.push(without_effect(&format!("topics: {}: {message}", new.name)));
        }
    }
    [topic_refusals(Some(before), now), deletions, ineffective].concat()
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
