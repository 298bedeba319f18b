//! The message for each difference between a topic and its entry, with the cure.

use crate::base::reporting::named;
use crate::cluster::{ConfigTool, topic_keeps_less};
use crate::operations::declarations::topic_plan::{TopicDifference, may_keep_less};

const MOVE_REPLICAS: &str = "docs/how-to/topics-and-companions.md#raise-the-replication-factor";

const DELETES: &str = ", which can DELETE records";

pub(super) fn describe(topic: &str, difference: &TopicDifference, tool: &ConfigTool) -> String {
    let text = match difference {
        TopicDifference::MorePartitions { found, declared } => format!(
            "it has {found} partitions, and Kafka removes none. Declare {found}, or copy the records to a new topic with {declared}"
        ),
        TopicDifference::OtherReplicas { found, declared } => format!(
            "its replication factor is {found}, not {declared}. Declare {found}, or move its replicas: {MOVE_REPLICAS}"
        ),
        TopicDifference::OtherValue { key, found, declared } => {
            let keeps_less =
                found.as_ref().map_or(may_keep_less(key, declared), |found| topic_keeps_less(key, declared, found));
            let warning = if keeps_less { DELETES } else { "" };
            let found = found.as_deref().unwrap_or("the brokers' default");
            let command = tool.alter_topic(topic, key, Some(declared));
            format!(
                "{key} stays {found}, and is declared as {declared}. Correct the entry, or apply it{warning}, in Kafka's container: {command}"
            )
        }
        TopicDifference::KeptValue { key, found } => format!(
            "{key} stays {found}, because the brokers' default keeps less. Declare {found} again, or return to the default{DELETES}, in Kafka's container: {}",
            tool.alter_topic(topic, key, None)
        ),
        TopicDifference::DefaultsUnknown => {
            "its configs wait until all brokers have reported their default retention. Start the brokers that are down"
                .to_owned()
        }
    };
    format!("{}: {text}", named("topic", topic))
}
