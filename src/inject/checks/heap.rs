//! Whether Kafka's heap fits into its container.

use serde_json::Value;

use crate::kubernetes::{quantity_bytes, text};
use crate::manifest::KafkaContainer;
use crate::workloads::{heap_bytes, jvm_option};

/// From kafka-server-start.sh.
const DEFAULT_OPTIONS: &str = "-Xmx1G";

pub(crate) fn warning(kafka: &KafkaContainer<'_>) -> Option<String> {
    let options = match kafka.list("env").iter().rfind(|variable| text(variable, "name") == Some("KAFKA_HEAP_OPTS")) {
        Some(variable) => text(variable, "value")?,
        None if kafka.list("envFrom").is_empty() => DEFAULT_OPTIONS,
        None => return None,
    };
    let heap = jvm_option(options, "-Xmx")?;
    let limit = kafka.container.pointer("/resources/limits/memory").and_then(Value::as_str)?;
    (heap_bytes(heap)? >= quantity_bytes(limit)?).then(|| {
        let problem = format!("container {} has -Xmx{heap} and a memory limit of {limit}", kafka.name);
        format!(
            "{problem}, so it is killed when the heap fills; set the heap to at most half the limit in KAFKA_HEAP_OPTS"
        )
    })
}
