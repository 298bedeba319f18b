//! One round of the writer: reads the declared topics, and creates and changes them.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Instant, SystemTime};

use crate::agent::{ClusterEndpoints, SidecarContext, config_tool, read_broker_configs};
use crate::base::reporting::{named, pluralize};
use crate::cluster::{Approvals, DeclaredTopics, Retention, TOPIC_RETENTION_KEYS, TopicSettings};
use crate::kafka::{
    ConfigResource, ConfigUpdate, ConnectionError, ErrorCode, KafkaConnection, NewTopic, OFFSETS_PER_REQUEST,
    Rejections, ResponseError, TOPICS_PER_CHANGE, TopicReference, Uuid,
};
use crate::operations::declarations::seen_topics::SeenTopics;
use crate::operations::declarations::topic_advice;
use crate::operations::declarations::topic_plan::{ObservedTopic, TopicDifference, TopicPlan, plan_topic};
use crate::operations::declarations::topic_record::{
    RECORD_KEY, parse_record, record_name, record_update, recorded_topic,
};
use crate::operations::properties::retention_in_use;
use crate::operations::rounds::{RoundReport, open};

pub(super) struct TopicRound<'a> {
    topics: &'a DeclaredTopics,
    existing: Vec<ExistingTopic<'a>>,
    missing: Vec<&'a TopicSettings>,
}

struct ExistingTopic<'a> {
    declared: &'a TopicSettings,
    id: Uuid,
    record_name: String,
    found: ObservedTopic,
    plan: TopicPlan,
}

impl<'a> TopicRound<'a> {
    pub(super) async fn observe(
        connection: &mut KafkaConnection,
        topics: &'a DeclaredTopics,
    ) -> Result<Self, ConnectionError> {
        let (existing, missing) = observe(connection, &Vec::from_iter(topics.valid())).await?;
        Ok(Self { topics, existing, missing })
    }

    pub(super) fn has_existing_topic(&self) -> bool {
        !self.existing.is_empty()
    }

    pub(super) async fn apply(
        self,
        context: &SidecarContext,
        connection: &mut KafkaConnection,
        seen: &mut SeenTopics,
    ) -> Result<RoundReport, ConnectionError> {
        let Self { topics, mut existing, mut missing } = self;
        let in_seconds = Vec::from_iter(missing.extract_if(.., |entry| entry.retention_in_seconds().is_some()));
        let missing = Vec::from_iter(missing.into_iter().map(new_topic));

        let entries = context.state.approvals.borrow().clone();
        let approvals = Approvals { entries: &entries, now: SystemTime::now() };
        seen.retain_declared(topics);
        let are_defaults_known = plan(context, &mut existing, approvals, seen).await;

        let mut report = RoundReport::default();
        let mut rejections = Rejections::new();
        let mut add = |what: &str, names: Vec<&str>, rejected: Rejections| {
            let changed = Vec::from_iter(names.into_iter().filter(|name| !rejected.contains_key(*name)));
            if !changed.is_empty() {
                report
                    .changes
                    .push(format!("{what} {}", named(&pluralize(changed.len(), "topic"), changed.join(", "))));
            }
            rejections.extend(rejected);
        };

        // A broker that lags behind the controller does not list a new topic yet.
        let mut rejected = connection.create_topics(&missing).await?;
        let unlisted = Rejections::from_iter(rejected.extract_if(.., |_, error| {
            matches!(error, ResponseError::Rejected { code: ErrorCode::TOPIC_ALREADY_EXISTS, .. })
        }));
        let created = missing.iter().map(|topic| topic.name).filter(|name| !unlisted.contains_key(*name));
        add("created", created.collect(), rejected);

        let totals = Vec::from_iter(existing.iter().filter_map(|topic| Some((topic.name(), topic.plan.partitions?))));
        let enlarged = connection.add_partitions(&totals).await?;
        add("added partitions to", totals.iter().map(|(name, _)| *name).collect(), enlarged);

        let outdated = Vec::from_iter(existing.iter().filter(|topic| topic.needs_write()));
        let configured = write_configs(connection, &outdated).await?;
        let has_values = outdated.iter().filter(|topic| !topic.plan.writes.is_empty());
        add("changed the configs of", has_values.map(|topic| topic.name()).collect(), configured);

        report.has_written =
            !report.changes.is_empty() || outdated.iter().any(|topic| !rejections.contains_key(topic.name()));
        let awaits_replicas = existing.iter().any(ExistingTopic::awaits_replicas);
        report.may_succeed_later =
            !rejections.is_empty() || !unlisted.is_empty() || !are_defaults_known || awaits_replicas;
        report.applied = existing.iter().filter(|topic| topic.is_applied()).count();

        // The causes may have the names of topics in any form.
        let defects = topics.entries.iter().filter_map(|entry| Some((&entry.settings.name, entry.defect.clone()?)));
        let defects =
            defects.chain(in_seconds.iter().filter_map(|entry| Some((&entry.name, entry.retention_in_seconds()?))));
        for (name, cause) in defects.chain(rejections.iter().map(|(name, error)| (name, error.to_string()))) {
            report
                .differences
                .push(format!("correct the entry of the {}", named("topic", format_args!("{name}: {cause}"))));
        }
        let tool = config_tool(context);
        for topic in &existing {
            let describe =
                |difference| topic_advice::describe(topic.name(), &topic.found, difference, &tool, approvals);
            report.differences.extend(topic.plan.differences.iter().map(describe));
        }
        Ok(report)
    }
}

/// Gives each topic its plan. Most plans need no other broker. Returns false if one lacks the defaults of some pool.
async fn plan(
    context: &SidecarContext,
    topics: &mut [ExistingTopic<'_>],
    approvals: Approvals<'_>,
    seen: &mut SeenTopics,
) -> bool {
    // An approval is used only for a change that the real defaults make a cut.
    let no_approvals = Approvals { entries: &[], ..approvals };
    let now = Instant::now();
    for topic in topics.iter_mut() {
        topic.found.is_recreated = seen.is_recreated(topic.declared, topic.id, now);
        topic.plan = plan_topic(topic.declared, &topic.found, &[Retention::new()], no_approvals);
        // A write may fail, so the former topic is remembered until the new one needs none.
        if !topic.found.is_recreated || (!topic.needs_write() && topic.plan.partitions.is_none()) {
            seen.add(topic.declared, topic.id, now);
        }
    }
    let mut held = Vec::from_iter(topics.iter_mut().filter(|topic| topic.is_held()));
    if held.is_empty() {
        return true;
    }

    let defaults = read_defaults(context).await;
    mark_empty_topics(context, &mut held).await;
    for topic in &mut held {
        topic.plan = plan_topic(topic.declared, &topic.found, &defaults, approvals);
    }
    !defaults.iter().any(Retention::is_empty)
}

fn new_topic(entry: &TopicSettings) -> NewTopic<'_> {
    let TopicSettings { name, partitions, replication_factor, config } = entry;
    NewTopic { name, partitions: *partitions, replication_factor: *replication_factor, configs: config }
}

/// The existing topics, without plans, and the entries of the missing ones.
async fn observe<'a>(
    connection: &mut KafkaConnection,
    declared: &[&'a TopicSettings],
) -> Result<(Vec<ExistingTopic<'a>>, Vec<&'a TopicSettings>), ConnectionError> {
    let mut described = BTreeMap::new();
    let names = Vec::from_iter(declared.iter().map(|topic| TopicReference::Name(&topic.name)));
    connection.read_topics(&names, |id, topic| drop(described.insert(topic.name, (id, topic.partitions)))).await?;

    let mut existing = Vec::new();
    let mut missing = Vec::new();
    for &declared in declared {
        match described.remove(&declared.name) {
            Some((id, partitions)) => {
                let found = ObservedTopic { partitions, ..ObservedTopic::default() };
                existing.push(ExistingTopic {
                    declared,
                    id,
                    record_name: record_name(&declared.name),
                    found,
                    plan: TopicPlan::default(),
                });
            }
            None => missing.push(declared),
        }
    }

    // The records are read first, so no value is older than its record.
    let resources = Vec::from_iter(existing.iter().map(|topic| ConfigResource::ClientMetrics(&topic.record_name)));
    let records = connection.read_own_configs(&resources, &[RECORD_KEY]).await?;
    for topic in &mut existing {
        topic.found.record = records.get(&topic.record_name).map(|one| parse_record(one, topic.id)).unwrap_or_default();
    }

    let with_keys =
        Vec::from_iter(existing.iter().filter(|topic| topic.keys().next().is_some() || topic.lacks_partitions()));
    let keys = with_keys.iter().flat_map(|topic| topic.keys()).chain(TOPIC_RETENTION_KEYS);
    let keys = Vec::from_iter(BTreeSet::from_iter(keys));
    let resources = Vec::from_iter(with_keys.iter().map(|topic| ConfigResource::Topic(topic.name())));
    let mut values = connection.read_own_configs(&resources, &keys).await?;
    for topic in &mut existing {
        topic.found.values = values.remove(topic.name()).unwrap_or_default();
    }
    Ok((existing, missing))
}

/// Writes values and record of each topic in one request. A record beside rejected values would look like a change by
/// hand, and a policy of the controller may reject the record alone. So both are validated first.
async fn write_configs(
    connection: &mut KafkaConnection,
    topics: &[&ExistingTopic<'_>],
) -> Result<Rejections, ConnectionError> {
    let mut all = Rejections::new();
    for batch in topics.chunks(TOPICS_PER_CHANGE) {
        let with_values = Vec::from_iter(batch.iter().filter(|topic| !topic.plan.writes.is_empty()));
        if !with_values.is_empty() {
            let values = Vec::from_iter(with_values.iter().filter_map(|topic| topic.value_update()));
            all.extend(connection.validate_configs(&values).await?);
            let records = Vec::from_iter(with_values.iter().map(|topic| topic.record_update()));
            let rejected = connection.validate_configs(&records).await?.into_iter();
            all.extend(rejected.filter_map(|(name, error)| Some((recorded_topic(&name)?.to_owned(), error))));
        }

        let valid = Vec::from_iter(batch.iter().filter(|topic| !all.contains_key(topic.name())));
        let records = valid.iter().map(|topic| topic.record_update());
        let updates = Vec::from_iter(records.chain(valid.iter().filter_map(|topic| topic.value_update())));
        if !updates.is_empty() {
            all.extend(connection.alter_together(&updates).await?);
        }
    }
    Ok(all)
}

/// The different retentions of the brokers, with an empty one if no broker of some pool responds.
async fn read_defaults(context: &SidecarContext) -> Vec<Retention> {
    let cluster = context.controllers();
    let brokers = Vec::from_iter(cluster.nodes.iter().filter(|node| node.pool.roles.is_broker()));
    let node_ids = Vec::from_iter(brokers.iter().map(|node| node.node_id));
    let responses = read_broker_configs(context, &node_ids, retention_in_use).await;

    let responding = brokers.iter().zip(&responses).filter(|(_, response)| response.is_some());
    let known_pools = BTreeSet::from_iter(responding.map(|(node, _)| &node.pool.stateful_set));
    let mut defaults = BTreeSet::from_iter(responses.iter().flatten().cloned());
    if defaults.is_empty() || brokers.iter().any(|node| !known_pools.contains(&node.pool.stateful_set)) {
        defaults.insert(Retention::new());
    }
    Vec::from_iter(defaults)
}

/// Asks the leaders of the topics that are to get more partitions. A topic that cannot be read may have records.
async fn mark_empty_topics(context: &SidecarContext, topics: &mut [&mut ExistingTopic<'_>]) {
    let mut by_leader = BTreeMap::<_, Vec<_>>::new();
    for topic in topics.iter().filter(|topic| topic.lacks_partitions()) {
        for partition in &topic.found.partitions {
            by_leader.entry(partition.leader).or_default().push((topic.name(), partition.index));
        }
    }

    let mut empty = BTreeSet::new();
    for (node_id, endpoint) in ClusterEndpoints::brokers(context) {
        let Some(led) = by_leader.get(&Some(node_id)) else { continue };
        let Ok(mut connection) = open(&endpoint).await else { continue };
        for partitions in led.chunks(OFFSETS_PER_REQUEST) {
            let ends = connection.log_end_offsets(partitions).await.unwrap_or_default();
            empty.extend(partitions.iter().zip(ends).filter(|(_, end)| *end == Ok(0)).map(|(partition, _)| *partition));
        }
        connection.close().await;
    }
    for topic in topics {
        topic.found.is_empty = topic.found.partitions.iter().all(|one| empty.contains(&(topic.name(), one.index)));
    }
}

impl<'a> ExistingTopic<'a> {
    fn name(&self) -> &'a str {
        &self.declared.name
    }

    fn keys(&self) -> impl Iterator<Item = &str> {
        self.declared.config.keys().chain(self.found.record.keys()).map(String::as_str)
    }

    fn lacks_partitions(&self) -> bool {
        self.declared
            .partitions
            .is_some_and(|count| usize::try_from(count).is_ok_and(|count| count > self.found.partitions.len()))
    }

    fn is_held(&self) -> bool {
        let mut differences = self.plan.differences.iter();
        differences.any(|one| matches!(one, TopicDifference::ShorterRetention { .. } | TopicDifference::MovedKeys(_)))
    }

    fn awaits_replicas(&self) -> bool {
        self.plan.differences.iter().any(|one| matches!(one, TopicDifference::AwaitsReplicas(_)))
    }

    fn needs_write(&self) -> bool {
        !self.plan.writes.is_empty() || self.plan.record != self.found.record
    }

    fn is_applied(&self) -> bool {
        !self.needs_write() && self.plan.partitions.is_none() && self.plan.differences.is_empty()
    }

    fn record_update(&self) -> ConfigUpdate<'_> {
        record_update(&self.record_name, self.id, &self.plan.record)
    }

    fn value_update(&self) -> Option<ConfigUpdate<'_>> {
        let values = Vec::from_iter(self.plan.writes.iter().map(|(key, value)| (key.as_str(), value.clone())));
        (!values.is_empty()).then(|| ConfigUpdate { resource: ConfigResource::Topic(self.name()), values })
    }
}
