//! Applies the topics of the settings.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::agent::{ClusterEndpoints, SidecarContext, config_tool, read_configs};
use crate::base::reporting::{named, pluralize};
use crate::cluster::{DeclaredTopics, REMOTE_STORAGE, TopicSettings, in_smallest_unit, keys_in_all_units};
use crate::kafka;
use crate::kafka::{
    ConfigResource, ConfigUpdate, ConfigValues, ConnectionError, ErrorCode, KafkaConnection, NewTopic, NodeConfig,
    Rejections, ResponseError, TOPICS_PER_CHANGE, TopicReference, Uuid,
};
use crate::operations::declarations::agent::rounds::{RoundEnd, RoundReport, Rounds};
use crate::operations::declarations::progress::TOPICS;
use crate::operations::declarations::topic_advice;
use crate::operations::declarations::topic_plan::{
    ObservedTopic, TopicDifference, TopicPlan, decides_retention, plan_topic,
};
use crate::operations::declarations::topic_record::{
    RECORD_KEY, mark_as_left, parse_record, record_name, record_update, recorded_topic,
};
use crate::program::run_concurrently;

struct ExistingTopic<'a> {
    declared: &'a TopicSettings,
    id: Uuid,
    record_name: String,
    found: ObservedTopic,
    plan: TopicPlan,
}

const MAX_CONCURRENT_BROKERS: usize = 8;

/// The rounds continue for this long, so that all pods get the change and the last records are marked.
const TIME_AFTER_LAST_ENTRY: Duration = Duration::from_mins(4);

/// Never returns.
pub(crate) async fn run(context: Rc<SidecarContext>) {
    if !context.channels.roles.is_broker() {
        return pending().await;
    }
    let mut settings = context.state.topics.subscribe();
    let mut rounds = Rounds::new(&context, TOPICS);
    let mut needed_until = Instant::now();
    loop {
        let topics = settings.borrow_and_update().clone();
        if topics.as_ref().is_some_and(|topics| !topics.entries.is_empty()) {
            needed_until = Instant::now() + TIME_AFTER_LAST_ENTRY;
        }
        let pause = if let Some(topics) = topics
            && Instant::now() < needed_until
        {
            rounds.announce(Some(topics.revision), topics.entries.len());
            let result = run_round(&rounds, &topics).await;
            rounds.finish(result)
        } else {
            rounds.withdraw();
            Duration::MAX
        };
        tokio::select! {
            Ok(()) = settings.changed() => {}
            () = sleep(pause) => {}
        }
    }
}

async fn run_round(rounds: &Rounds<'_>, topics: &DeclaredTopics) -> Result<RoundReport, RoundEnd> {
    if !rounds.context.publisher.latest().is_serving_broker() {
        return Err(RoundEnd::NotReady);
    }
    rounds.vote().await?;
    let mut connection = rounds.connect().await?;
    let result = apply(rounds.context, &mut connection, topics).await;
    connection.close().await;
    Ok(result?)
}

async fn apply(
    context: &SidecarContext,
    connection: &mut KafkaConnection,
    topics: &DeclaredTopics,
) -> Result<RoundReport, ConnectionError> {
    let valid =
        Vec::from_iter(topics.entries.iter().filter(|entry| entry.defect.is_none()).map(|entry| &entry.settings));
    mark_removed_entries(connection, topics).await?;
    let (mut existing, missing) = observe(connection, &valid).await?;
    let needs_defaults = |topic: &ExistingTopic<'_>| topic.plan.differences.contains(&TopicDifference::DefaultsUnknown);
    if existing.iter().any(needs_defaults) {
        let defaults = read_defaults(context).await;
        for topic in &mut existing {
            topic.plan = plan_topic(topic.declared, &topic.found, defaults.as_deref());
        }
    }

    let mut report = RoundReport::default();
    let mut rejections = Rejections::new();
    let mut add = |what: &str, names: Vec<&str>, rejected: Rejections| {
        let changed = Vec::from_iter(names.into_iter().filter(|name| !rejected.contains_key(*name)));
        if !changed.is_empty() {
            report.changes.push(format!("{what} {}", named(&pluralize(changed.len(), "topic"), changed.join(", "))));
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
    report.may_succeed_later = !rejections.is_empty() || !unlisted.is_empty() || existing.iter().any(needs_defaults);
    report.applied = existing.iter().filter(|topic| topic.is_applied()).count();

    // The causes may have the names of topics in any form.
    let defects = topics.entries.iter().filter_map(|entry| Some((&entry.settings.name, entry.defect.clone()?)));
    for (name, cause) in defects.chain(rejections.iter().map(|(name, error)| (name, error.to_string()))) {
        report
            .differences
            .push(format!("correct the entry of the {}", named("topic", format_args!("{name}: {cause}"))));
    }
    let tool = config_tool(context);
    for topic in &existing {
        report
            .differences
            .extend(topic.plan.differences.iter().map(|one| topic_advice::describe(topic.name(), one, &tool)));
    }
    Ok(report)
}

async fn mark_removed_entries(
    connection: &mut KafkaConnection,
    topics: &DeclaredTopics,
) -> Result<(), ConnectionError> {
    let declared = BTreeSet::from_iter(topics.entries.iter().map(|entry| entry.settings.name.as_str()));
    let names = connection.client_metrics_names().await?;
    let removed = names.iter().filter(|name| recorded_topic(name).is_some_and(|topic| !declared.contains(topic)));
    let resources = Vec::from_iter(removed.map(|name| ConfigResource::ClientMetrics(name)));

    let records = connection.read_own_configs(&resources, &[RECORD_KEY]).await?;
    connection
        .alter_configs(&Vec::from_iter(records.iter().filter_map(|(name, record)| mark_as_left(name, record))))
        .await
}

/// The existing topics, with plans that lack the brokers' defaults, and the missing ones.
async fn observe<'a>(
    connection: &mut KafkaConnection,
    declared: &[&'a TopicSettings],
) -> Result<(Vec<ExistingTopic<'a>>, Vec<NewTopic<'a>>), ConnectionError> {
    let mut described = BTreeMap::new();
    let names = Vec::from_iter(declared.iter().map(|topic| TopicReference::Name(&topic.name)));
    connection.read_topics(&names, |id, topic| drop(described.insert(topic.name, (id, topic.partitions)))).await?;

    let mut existing = Vec::new();
    let mut missing = Vec::new();
    for &declared in declared {
        let TopicSettings { name, partitions, replication_factor, config } = declared;
        match described.remove(name) {
            Some((id, partitions)) => {
                let found = ObservedTopic { partitions, ..ObservedTopic::default() };
                existing.push(ExistingTopic {
                    declared,
                    id,
                    record_name: record_name(name),
                    found,
                    plan: TopicPlan::default(),
                });
            }
            None => missing.push(NewTopic {
                name,
                partitions: *partitions,
                replication_factor: *replication_factor,
                configs: config,
            }),
        }
    }

    // The records are read first, so no value is older than its record.
    let resources = Vec::from_iter(existing.iter().map(|topic| ConfigResource::ClientMetrics(&topic.record_name)));
    let records = connection.read_own_configs(&resources, &[RECORD_KEY]).await?;
    for topic in &mut existing {
        topic.found.record = records.get(&topic.record_name).map(|one| parse_record(one, topic.id)).unwrap_or_default();
    }

    let with_keys = Vec::from_iter(existing.iter().filter(|topic| topic.keys().next().is_some()));
    let keys = Vec::from_iter(BTreeSet::from_iter(with_keys.iter().flat_map(|topic| topic.keys())));
    let resources = Vec::from_iter(with_keys.iter().map(|topic| ConfigResource::Topic(topic.name())));
    let mut values = connection.read_own_configs(&resources, &keys).await?;
    for topic in &mut existing {
        topic.found.values = values.remove(topic.name()).unwrap_or_default();
        topic.plan = plan_topic(topic.declared, &topic.found, None);
    }
    Ok((existing, missing))
}

/// Writes values and record of each topic in one request. A record beside rejected values would look like a change by
/// hand, so the values are validated first.
async fn write_configs(
    connection: &mut KafkaConnection,
    topics: &[&ExistingTopic<'_>],
) -> Result<Rejections, ConnectionError> {
    let mut all = Rejections::new();
    for batch in topics.chunks(TOPICS_PER_CHANGE) {
        let values = Vec::from_iter(batch.iter().filter_map(|topic| topic.value_update()));
        if !values.is_empty() {
            all.extend(connection.validate_configs(&values).await?);
        }

        let valid = Vec::from_iter(batch.iter().filter(|topic| !all.contains_key(topic.name())));
        let records = valid.iter().map(|topic| record_update(&topic.record_name, topic.id, &topic.plan.record));
        let updates = Vec::from_iter(records.chain(valid.iter().filter_map(|topic| topic.value_update())));
        if !updates.is_empty() {
            all.extend(connection.alter_together(&updates).await?);
        }
    }
    Ok(all)
}

/// The defaults of each broker for the keys that decide the retention. Pools can differ. `None` unless all respond.
async fn read_defaults(context: &SidecarContext) -> Option<Vec<ConfigValues>> {
    let mut endpoints = ClusterEndpoints::default();
    endpoints.refresh(context);
    let mut by_node = BTreeMap::from_iter(endpoints.other_brokers);
    by_node.insert(context.channels.node_id, endpoints.own_broker?);

    let brokers = context.controllers().node_config.brokers.clone();
    let queries = brokers.into_iter().map(|node_id| {
        let endpoint = by_node.remove(&node_id);
        async move { Some(topic_defaults(&read_configs(&endpoint?, node_id, &[]).await.ok()?)) }
    });
    run_concurrently(MAX_CONCURRENT_BROKERS, queries).await.into_iter().collect()
}

fn topic_defaults(of_broker: &[NodeConfig]) -> ConfigValues {
    let value_of =
        |key: String| Some(in_smallest_unit(&key, of_broker.iter().find(|one| one.key == key)?.value.as_ref()?));
    let mut defaults = ConfigValues::from([(REMOTE_STORAGE.to_owned(), "false".to_owned())]);
    for (key, broker_key) in kafka::topic_synonyms().filter(|(key, _)| decides_retention(key)) {
        defaults
            .extend(keys_in_all_units(broker_key).into_iter().find_map(value_of).map(|value| (key.to_owned(), value)));
    }
    defaults
}

impl<'a> ExistingTopic<'a> {
    fn name(&self) -> &'a str {
        &self.declared.name
    }

    fn keys(&self) -> impl Iterator<Item = &str> {
        self.declared.config.keys().chain(self.found.record.keys()).map(String::as_str)
    }

    fn needs_write(&self) -> bool {
        !self.plan.writes.is_empty() || self.plan.record != self.found.record
    }

    fn is_applied(&self) -> bool {
        !self.needs_write() && self.plan.partitions.is_none() && self.plan.differences.is_empty()
    }

    fn value_update(&self) -> Option<ConfigUpdate<'_>> {
        let values = Vec::from_iter(self.plan.writes.iter().map(|(key, value)| (key.as_str(), value.clone())));
        (!values.is_empty()).then(|| ConfigUpdate { resource: ConfigResource::Topic(self.name()), values })
    }
}
