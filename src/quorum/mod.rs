//! The controller quorum: how it is observed, what its state is, and whether this node may stop now.

pub mod status;
pub mod observation;
pub mod node_config;
pub mod timeline;
pub mod voters;
pub mod controller_reachability;
pub mod high_watermark;
pub mod history;
pub mod visibility;
pub mod quorum_state;
pub mod controller_status;
pub mod broker_status;
pub mod partitions;
pub mod own_topics;
pub mod startup;
pub mod shutdown;
pub mod evaluator;
pub mod removal;
pub mod stop;
pub mod conditions;
pub mod replication;
pub mod io;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod scenarios;
