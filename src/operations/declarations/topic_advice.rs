//! The message for each difference between a topic and its entry, with the cure.

use crate::base::reporting::named;
use crate::cluster::{Approvals, ConfigTool};
use crate::kafka::MIN_INSYNC_REPLICAS;
use crate::operations::declarations::topic_plan::{ObservedTopic, TopicDifference};

pub(super) fn describe(
    topic: &str,
    found: &ObservedTopic,
    difference: &TopicDifference,
    tool: &ConfigTool,
    approvals: Approvals<'_>,
) -> String {
    let subject = named("topic", topic);
    let text = match difference {
        TopicDifference::MorePartitions { found, declared } => format!(
            "it has {found} partitions, and Kafka cannot remove partitions. Declare {found}, or copy the records to \
             a new topic with {declared} partitions"
        ),
        TopicDifference::OtherReplicas { found, declared } => {
            let confirmation =
                if usize::try_from(*declared).is_ok_and(|count| count < *found) { " --confirm" } else { "" };
            format!(
                "its replication factor is {found}, not {declared}. Declare {found}, or run kubectl kraftlet rebalance \
                 --topic {topic}{confirmation}"
            )
        }
        TopicDifference::AwaitsReplicas(value) => {
            let command = tool.alter_topic(topic, MIN_INSYNC_REPLICAS, value.as_deref());
            format!(
                "{MIN_INSYNC_REPLICAS} changes when all replicas are in sync. Wait, or run in Kafka's container: {command}"
            )
        }
        TopicDifference::OtherValue { key, found, declared } => {
            let found = found.as_deref().unwrap_or("the brokers' default");
            let command = tool.alter_topic(topic, key, Some(declared));
            format!(
                "{key} stays {found}, although it is declared as {declared}. Correct the entry, or apply it in \
                 Kafka's container: {command}"
            )
        }
        TopicDifference::ShorterRetention { change, description } => {
            let problem = format!(
                "{subject}: the change of {description} deletes records, so the topic keeps its longer retention. To cancel \
                 the change, declare the old value"
            );
            return approvals.request(&problem, change, |id| found.has_used(id));
        }
        TopicDifference::MovedKeys(change) => {
            let problem = format!(
                "{subject}: the change of {} is held back, because the topic is compacted and has records. Most keys \
                 would move to another partition, and their old values would remain forever. To cancel the change, \
                 declare the old number",
                change.describe()
            );
            return approvals.request(&problem, change, |_| false);
        }
    };
    format!("{subject}: {text}")
}
