//! The log directories: their observed state, their desired state, and the steps that format them, or refusals.

pub mod file_names;
pub mod desired;
pub mod finalized_level;
pub mod observed;
pub mod refusal;
pub mod quorum_query;
pub mod holders;
pub mod empty_disk;
pub mod broker_disk;
pub mod inspect;
pub mod layout;
pub mod metadata_dir;
pub mod plan;
pub mod topic_sizes;
pub mod io;
