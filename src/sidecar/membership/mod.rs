//! Changes voters, brokers and features, and moves replicas.

pub mod removed_nodes;
pub mod min_isr_check;
pub mod feature_upgrade;
pub mod voter_changes;
pub mod upgrade_check;
pub mod replication_throttle;
pub mod cordon;
pub mod replica_mover;
pub mod optional_broker;
pub mod broker_loop;
