//! Injection: the changes that a Pod or a StatefulSet's template needs so that kraftlet runs beside its Kafka.
//!
//! The plan is the same for both ways of injection: the webhook applies it to Pods as JSON patches, `kraftlet
//! inject` to the text of manifests. What a user wrote is changed only if the pod could not work otherwise, and then
//! with a warning. A plan for a pod that was injected already is empty, unless the added parts were changed since,
//! or come from an earlier release ([`reinjection`]).

pub mod refusal;
pub mod pod_patch;
pub mod kafka_container;
pub mod injection_request;
pub mod repair;
pub mod mount;
pub mod agent_containers;
pub mod kafka_changes;
pub mod plan;
pub mod removal;
pub mod user_additions;
pub mod reinjection;
pub mod admission_review;
pub mod scale;
pub mod admission;
pub mod yaml;
pub mod admission_policy;
pub mod manifests;
