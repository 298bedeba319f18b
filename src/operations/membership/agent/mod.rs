//! Changes voters, brokers and features, and moves replicas.

pub(super) mod removed_nodes;
pub(super) mod min_isr_check;
pub(super) mod feature_upgrade;
pub(super) mod voter_changes;
pub(super) mod upgrade_check;
pub(super) mod replication_throttle;
pub(super) mod cordon;
pub(super) mod replica_mover;
mod factor_change;
pub(super) mod optional_broker;
pub(super) mod broker_loop;
