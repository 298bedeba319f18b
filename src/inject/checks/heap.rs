//! Whether Kafka's heap fits into its container.

use serde_json::Value;

use crate::kubernetes::{quantity_bytes, text};
use crate::manifest::KafkaContainer;

pub(crate) fn warning(kafka: &KafkaContainer<'_>) -> Option<String> {
    let variable = kafka.list("env").iter().rfind(|variable| text(variable, "name") == Some("KAFKA_HEAP_OPTS"))?;
    let heap = text(variable, "value")?.split_whitespace().rev().find_map(|option| option.strip_prefix("-Xmx"))?;
    let limit = kafka.container.pointer("/resources/limits/memory").and_then(Value::as_str)?;
    // The units of the JVM are binary, in either case.
    let heap_bytes = quantity_bytes(&format!("{}i", heap.to_uppercase()))?;
    (heap_bytes >= quantity_bytes(limit)?).then(|| {
        let problem = format!("container {} has -Xmx{heap} and a memory limit of {limit}", kafka.name);
        format!("{problem}, so it is killed when the heap fills; want a heap of at most half the limit")
    })
}
