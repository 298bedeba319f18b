//! Changes properties while Kafka runs, by dynamic configs (KIP-226).
//!
//! Each agent sets the values of its own node, and only where Kafka's file has another one. So roles can differ, an agent
//! with older settings affects no other node, and the values are gone after the next restart of the pod.
//!
//! A key that has a value for the whole cluster is changed there. A person has set that value, or Kafka for
//! `min.insync.replicas`.

mod note;
mod observed;
mod plan;
mod cluster_vote;
mod progress;
mod agent;

pub(crate) use agent::{RoundOutcome, run_round};
pub use cluster_vote::{BrokerReport, ClusterVote, vote};
pub use note::intents;
pub(crate) use plan::remove_own_values;
pub use plan::{ClusterChange, ClusterChangeKind, KeyChange, PropertyPlan, PropertyPlanner};
pub(crate) use progress::properties_progress;
