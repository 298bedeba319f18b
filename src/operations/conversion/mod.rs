//! `kraftlet new-cluster --from`: the manifests of a Kafka without kraftlet, changed into those of a new cluster with TLS.
//!
//! What decides the fate of records is carried over, or the file is refused. A guess may add a warning, and never removes
//! or suppresses something. Scripts are searched, so no result depends on whether one of their lines runs. No value
//! of a Secret leaves a Secret. The result is checked as `inject --check` does.

mod file_objects;
mod shell;
mod script_values;
mod scripts;
mod statements;
mod script_steps;
mod critical_keys;
mod former_config;
mod disks;
mod properties;
mod former_pool;
mod workloads;
mod changes;
mod replication;
mod services;
mod network_policies;
mod former_clients;
mod start_command;
mod stateful_set;
mod settings;
mod plan;

pub(crate) use former_pool::ConversionOptions;
pub(crate) use plan::Conversion;
