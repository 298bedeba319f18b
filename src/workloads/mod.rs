//! Pods and StatefulSets as the API server reports them, for webhook, signer and plugin.
//!
//! Webhook and signer read the objects of all tenants within a small memory. So [`Pod`] and [`StatefulSet`] keep only the
//! fields that kraftlet uses, and their texts and lists have a maximum size.

mod bounded;
mod metadata;
mod kafka_container;
mod jvm_options;
mod pod_status;
mod pod;
mod cluster_pod;
mod stateful_set;
#[cfg(test)]
pub(crate) mod testing;

pub use cluster_pod::{ClusterPod, choose_cluster, pods_by_cluster};
pub(crate) use jvm_options::{heap_bytes, jvm_option};
pub use kafka_container::{
    ContainerTraits, ISTIO_PROXY, KAFKA_CONTAINER, KafkaContainerMatch, LINKERD_PROXY, find_kafka_container,
};
pub use metadata::KnownMetadata;
pub use pod::Pod;
pub use stateful_set::{ClaimRetention, StatefulSet};
