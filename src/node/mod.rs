//! This node as `init`, the sidecar and `doctor` all derive it: its inputs, its certificates, and its peers.

mod accepted_settings;
mod password_file;
mod references;
mod plain_users;
mod allowed_urls;
mod inputs;
mod present_settings;
mod store_files;
mod certificates;
mod first_start;
mod engine;
mod notes;
mod disk_origin;
mod retention_note;
mod desired_storage;
mod disk_note;
mod disk_refusals;
mod next_start;
mod controllers;
mod start_inputs;
mod attach_args;
mod local_agent;
mod channels;
mod run_folder;

pub use accepted_settings::{ACCEPTED_SETTINGS_FILE, AcceptedSettings};
pub use attach_args::{AttachArgs, pod_name};
pub use certificates::{CertificateProvisioner, CheckedCertificate, certificate_source, renewal_schedule, tls_client};
pub use channels::{node_channels, peer_tls_client};
pub use controllers::{QuorumClientConfig, WantedController};
pub use desired_storage::{observe_storage, other_brokers, other_controllers, random_ids, required_storage};
pub use disk_note::{DiskNote, DroppedLogDir};
pub use disk_origin::DiskOrigin;
pub use disk_refusals::{check_without_peers, needs_peers, plan_with_responses, static_disk_warning};
pub use engine::{engine_steps, kafka_environment, read_jar};
pub use first_start::{check_first_start, check_first_trust};
pub use inputs::{
    InputArgs, NodeInputs, PodInputs, read_cluster, read_for_next_pod, read_inputs, read_pod_inputs,
    read_with_settings, read_with_stateful_set, server_properties,
};
pub use local_agent::{AttachedAgent, accepted_inputs};
pub use next_start::{certificate_refusals, needs_other_mounts, storage_refusals};
pub use notes::{LEADER_SEEN_FILE, NOTE_MODE, UNMARKED_FILE, UNREGISTERED_FILE, has_note, write_note};
pub(crate) use password_file::{parse_password, unintended_part};
pub use password_file::{password_warning, read_password};
pub use present_settings::PresentSettings;
pub use retention_note::RetentionNote;
pub use run_folder::lock;
pub use start_inputs::read_start_inputs;
pub use store_files::{StoreFiles, stores_folder};
