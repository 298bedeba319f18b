//! Changes the brokers' defaults for topics while Kafka runs, by dynamic configs (KIP-226).
//!
//! Each agent sets the values of its own node, and only where Kafka's file has another one. So pools can differ, an agent
//! with older settings affects no other node, and the values are gone after the next restart of the pod. A value for the
//! whole cluster would hide the variables of every pool, and could not be changed while most brokers are down.
//!
//! A key that has such a value already is changed there. A person has set it, or Kafka for `min.insync.replicas`.

mod note;
mod observed;
mod peer_retention;
mod approval_notes;
mod retention_guard;
mod next_value;
mod plan;
mod cluster_vote;
mod progress;
mod agent;
mod retention_round;

pub(crate) use agent::{RoundOutcome, run_round};
pub use cluster_vote::{BrokerReport, vote};
pub(crate) use note::lasting_update;
pub use peer_retention::{BrokerDisk, PeerRetention, first_retention, retention_in_use, retention_of_agents};
pub(crate) use plan::remove_own_values;
pub use plan::{ClusterChange, ClusterChangeKind, HeldValue, KeyChange, PropertyPlan, PropertyPlanner};
pub(crate) use progress::properties_progress;
pub use progress::properties_snapshot;
pub use retention_guard::{RetentionCut, RetentionGuard, RetentionStep};
pub(crate) use retention_round::RetentionRound;
