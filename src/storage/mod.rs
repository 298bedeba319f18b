//! The log directories: their observed state, their desired state, and the steps that format them, or refusals.

mod file_names;
mod desired;
mod finalized_level;
mod observed;
mod refusal;
mod empty_files;
mod quorum_query;
mod holders;
mod empty_disk;
mod broker_disk;
mod outdated_disk;
mod inspect;
mod layout;
mod metadata_dir;
mod plan;
mod topic_sizes;
mod metadata_reader;
mod snapshot_repair;
mod disk_reader;

pub use broker_disk::{
    BrokerDiskObservation, LeaderUnknown, LostReplicas, PartitionsUnknown, empty_log_dirs, evaluate_broker_disk,
    evaluate_dropped_dir,
};
pub use desired::{ClusterFormation, DesiredStorage, InitialVoters};
pub use disk_reader::{
    has_metadata_records, has_static_quorum_state, is_without_replicas, metadata_written_at, observe,
    read_meta_properties,
};
pub use empty_disk::{FormationEvidence, evaluate_controller_disk};
pub use file_names::{META_PROPERTIES, is_partition};
pub use finalized_level::{finalized_levels, indexed_position};
pub use holders::Holders;
pub use inspect::{LogDirStatus, StorageCheck, is_new_cluster};
pub use metadata_dir::needs_quorum_query;
pub use metadata_reader::read_scram_credentials;
pub use observed::{
    DirectoryAccess, LogDirContents, LogDirState, MetadataLog, NameSummary, ObservedFile, ObservedLogDir,
    ObservedStorage, ProcessUser, UnusedLogDir, WriteAccess,
};
pub use outdated_disk::{OutdatedDiskRisk, check_outdated_broker, check_outdated_voter};
pub use plan::{DirectoryType, LogDirOutcome, PlannedLogDir, StoragePlan, plan_storage};
pub use quorum_query::{
    LeaderResponse, QuorumQueryError, QuorumQueryResponse, has_leader, is_only_new_voter, leader, render_responses,
};
pub use refusal::StorageRefusal;
pub use snapshot_repair::plan_snapshot_repair;
pub use topic_sizes::TopicSizes;
