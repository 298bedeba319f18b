//! Decides whether this agent may write for the whole cluster.
//!
//! Settings have no version, and reach each pod in its own time. But those of one pod never go back. So an agent writes
//! only what a majority of the brokers wants, and what none contradicts.

use crate::kafka::NodeId;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClusterVote {
    Write,
    /// The first broker that serves writes the value.
    LeaveToPeer,
    /// With the cause.
    Wait(String),
}

pub(crate) struct Ballot<T> {
    pub node_id: NodeId,
    pub is_serving: bool,
    /// What its settings want; `None` if its agent does not report that.
    pub intent: Option<T>,
}

/// `brokers` are all those of the settings, with this one.
pub(crate) fn majority_vote<T: PartialEq>(own_id: NodeId, own_intent: &T, brokers: &[Ballot<T>]) -> ClusterVote {
    let reporting = Vec::from_iter(brokers.iter().filter(|broker| broker.intent.is_some()));
    if reporting.iter().any(|broker| broker.is_serving && broker.node_id < own_id) {
        return ClusterVote::LeaveToPeer;
    }

    if let Some(other) = reporting.iter().find(|broker| broker.intent.as_ref() != Some(own_intent)) {
        return ClusterVote::Wait(format!("the settings of broker {} have a different value", other.node_id));
    }
    if reporting.len() <= brokers.len() / 2 {
        return ClusterVote::Wait(format!(
            "only {} of {} brokers report their settings",
            reporting.len(),
            brokers.len()
        ));
    }
    ClusterVote::Write
}
