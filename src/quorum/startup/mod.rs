//! How far Kafka has started on this node, determined without JMX from its log directories and its listener.
//!
//! A running Kafka holds a lock on the file `.lock` in each log directory (`LogManager`, `KafkaRaftManager`). The
//! kernel reports whether a file is locked, also by a process in another container. So before each start there is a
//! time at which the lock was free, and every file that was modified after that time was modified by this start.

pub(super) mod tracker;
pub(super) mod log_dirs;
