//! The fixtures and fakes that the tests of several subjects share.

pub(crate) mod fake_api_server;
pub(crate) mod fake_kafka;
pub(crate) mod fake_kubectl_proxy;
pub(crate) mod aged_ca;
pub(crate) mod agent_server;
pub(crate) mod changed_manifests;
pub(crate) mod changed_settings;
pub(crate) mod client_cas;
pub(crate) mod disruption_reviews;
pub(crate) mod injected_manifests;
pub(crate) mod installation;
pub(crate) mod local_cluster;
pub(crate) mod metrics;
pub(crate) mod mounted_certificates;
pub(crate) mod platform_fixtures;
pub(crate) mod plugin;
pub(crate) mod printed_commands;
pub(crate) mod programs;
pub(crate) mod replaced_cluster;
pub(crate) mod revocations;
pub(crate) mod running_sidecar;
pub(crate) mod signer_bench;
pub(crate) mod stand_in_node;
pub(crate) mod wait;
