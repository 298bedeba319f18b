//! The members of a cluster follow the settings: which changes make the voters of a dynamic quorum match them, and how
//! brokers and controllers are removed, and how a new broker gets its share of the replicas, and a topic its
//! replication factor.

mod voter_change;
mod removed_controllers;
mod disk_space;
mod portion;
mod broker_removal;
mod drain_progress;
mod rebalance;
mod replication_factor;
mod preferred_leaders;
mod throttled_replicas;
mod broker_task;
mod agent;
mod scaling;
mod commands;
mod doctor;

pub(crate) use agent::broker_loop::run as run_broker_loop;
pub use agent::feature_upgrade::evaluate_feature_upgrade;
pub(crate) use agent::feature_upgrade::execute as upgrade_features;
pub(crate) use agent::upgrade_check::UpgradeCheck;
pub(crate) use agent::voter_changes::VoterChanges;
pub(crate) use commands::drain::{KubectlDrainArgs, run as drain_command};
pub(crate) use commands::rebalance::{KubectlRebalanceArgs, run as rebalance_command};
pub(crate) use commands::scale::{KubectlScaleArgs, run as scale_command};
pub(crate) use commands::upgrade::{KubectlUpgradeArgs, run as upgrade_command};
pub(crate) use doctor::check_unfinished_changes;
pub use removed_controllers::fetching_controllers;
pub use scaling::check_member;
pub use voter_change::{VoterChange, VoterPlan, VoterPlanner};
