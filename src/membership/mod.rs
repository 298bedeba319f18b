//! The members of a cluster follow the settings: which changes make the voters of a dynamic quorum match them, and how
//! brokers and controllers are removed, and how a new broker gets its share of the replicas.

pub mod voter_change;
pub mod removed_controllers;
pub mod pool_size;
pub mod disk_space;
pub mod portion;
pub mod broker_removal;
pub mod drain_progress;
pub mod rebalance;
pub mod preferred_leaders;
pub mod throttled_replicas;
