//! Observes the quorum, and the start, the partitions and the disks of this node.

pub mod log_dir_observer;
pub mod startup_loop;
pub mod metadata_follower;
pub mod partition_reader;
pub mod partition_watch;
pub mod peer_queries;
pub mod port_checks;
pub mod quorum_loop;
