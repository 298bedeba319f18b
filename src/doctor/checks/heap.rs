//! Whether the heap of a running Kafka fits the memory limit of its container.
//!
//! The JVM sizes its heap at its start. An in-place resize (KEP-1287) changes the limit afterwards.

use serde_json::Value;

use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::kubernetes::{list, quantity_bytes, text};
use crate::workloads::{ClusterPod, heap_bytes, jvm_option};

const MIB: f64 = 1024.0 * 1024.0;

/// The least that an idle broker was seen to need beside its heap.
const MIN_OVERHEAD_BYTES: f64 = 80.0 * MIB;

/// `set` is the StatefulSet of a pod that was resized while its Kafka ran. The pod does not record the limit at
/// the start. Its template is an estimate of that, because an autoscaler may have admitted the pod with another one.
pub fn check_heap(pod: &ClusterPod, set: Option<&Value>) -> Option<DoctorFinding> {
    if !pod.is_kafka_running() {
        return None;
    }
    let (options, limit) = pod.heap_options_and_limit()?;
    let (heap, basis, next) = match jvm_option(options, "-Xmx") {
        Some(size) => (heap_bytes(size)?, "", NextCommand::Describe),
        None => {
            let percent: f64 = jvm_option(options, "-XX:MaxRAMPercentage=")?.parse().ok()?;
            let set = set?;
            let revision = set.pointer("/status/updateRevision").and_then(Value::as_str);
            if revision != pod.metadata.labels.revision.as_deref() {
                return None;
            }
            let containers = list(set.pointer("/spec/template/spec"), "containers");
            let kafka = containers.iter().find(|one| text(one, "name") == pod.kafka_container())?;
            let first_limit = quantity_bytes(kafka.pointer("/resources/limits/memory")?.as_str()?)?;
            (
                first_limit * percent / 100.0,
                "if Kafka was started with the memory limit of its StatefulSet, ",
                NextCommand::RestartPod,
            )
        }
    };

    let does_fit = heap + MIN_OVERHEAD_BYTES <= limit;
    let heap = heap / MIB;
    let limit = limit / MIB;
    let cause = format!(
        "{basis}the heap may grow to {heap:.0} MiB, but the container's memory limit is {limit:.0} MiB, so Kafka will \
         be killed when the heap fills"
    );
    let kafka = CheckedObject::of_pod(DoctorArea::Kafka, pod.name(), "Kafka");
    (!does_fit).then(|| kafka.warning(Reason::HeapExceedsLimit, cause).with_next(next))
}
