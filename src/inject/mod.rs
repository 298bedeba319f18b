//! Injection: the changes that a Pod or a StatefulSet's template needs so that kraftlet runs beside its Kafka.
//!
//! The plan is the same for both ways of injection: the webhook applies it to Pods as JSON patches, `kraftlet
//! inject` to the text of manifests. What a user wrote is changed only if the pod could not work otherwise, and then
//! with a warning. A plan for a pod that was injected already is empty, unless the added parts were changed since,
//! or come from an earlier release ([`reinjection`]).

mod volume_lists;
mod mesh;
mod pod_user;
mod variables;
mod server_options;
mod variable_copies;
mod kafka_output;
mod injection_request;
mod repair;
mod mount;
mod fixed_mounts;
mod agent_resources;
mod agent_containers;
mod kafka_changes;
mod plan;
mod removal;
mod user_additions;
mod reinjection;
mod checks;
mod client_sidecar;
mod admission_review;
mod replicas;
mod settings_warnings;
mod admission;
mod attached_pod;
mod next_pod;
mod yaml;
mod admission_policy;
mod manifest_index;
mod manifests;

pub(crate) use admission::stateful_set_warnings;
pub use admission::{check_new_topics, plan_attached, plan_pod, plan_template, plan_unrequested, requested_injection};
pub use admission_policy::admission_policies;
pub use admission_review::{AdmissionRequest, parse_review, plan_annotation, render_review};
pub use agent_containers::{InjectionConfig, needs_signer};
pub use attached_pod::admit_without_sidecar;
pub use checks::names::MAX_STATEFUL_SET_NAME;
pub(crate) use checks::names::is_headless;
pub(crate) use checks::volumes::check_new_mounts;
pub use client_sidecar::{admit_client, requests_client_sidecar};
pub use injection_request::InjectionRequest;
pub(crate) use injection_request::parse as parse_injection_request;
pub use kafka_changes::pre_stop_hook;
pub use manifests::{
    ManifestFileResult, ManifestInputs, check_files, inject_files, plan_policies, report, uninject_files,
};
pub use next_pod::next_pod;
pub use plan::{ControllingOwner, InjectionPlan, PlanResult, manage};
pub(crate) use pod_user::root_refusal;
pub use reinjection::Reinjection;
pub(crate) use replicas::{claim_retention, first_ordinal, node_count};
pub use server_options::DNS_CACHE_OPTION;
pub(crate) use settings_warnings::has_unseen_properties;
pub(crate) use variables::variable_lines;
pub use yaml::rewrite::{ChangedText, change_text};
