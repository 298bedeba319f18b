//! Decides whether this agent may change a value of the whole cluster.
//!
//! Settings have no version, and reach each pod in its own time. But those of one pod never go back. So an agent writes
//! only what a majority of the brokers wants, and what none contradicts.

use crate::health::PropertiesSnapshot;
use crate::kafka::{MIN_INSYNC_REPLICAS, NodeId};
use crate::operations::properties::plan::{ClusterChange, ClusterChangeKind};

#[derive(Debug, Clone)]
pub struct BrokerReport {
    pub node_id: NodeId,
    /// `None` if the agent does not respond, or refuses its settings.
    pub properties: Option<PropertiesSnapshot>,
    pub is_serving: bool,
    /// Whether its agent has observed that all its replicas are in sync.
    pub is_in_sync: bool,
}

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

/// The first brokers may write for the cluster. Each of them queries all others before that.
pub(crate) const CLUSTER_WRITERS: usize = 3;

/// `brokers` are all those of the settings, with this one.
pub(crate) fn majority_vote<T: PartialEq>(own_id: NodeId, own_intent: &T, brokers: &[Ballot<T>]) -> ClusterVote {
    let reporting = Vec::from_iter(brokers.iter().filter(|broker| broker.intent.is_some()));
    if reporting.iter().any(|broker| broker.is_serving && broker.node_id < own_id) {
        return ClusterVote::LeaveToPeer;
    }

    if let Some(other) = reporting.iter().find(|broker| broker.intent.as_ref() != Some(own_intent)) {
        return ClusterVote::Wait(format!("the settings of broker {} have another value", other.node_id));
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

/// [`majority_vote`], and what this change needs beyond it.
pub fn vote(own: &BrokerReport, brokers: &[BrokerReport], planned: &ClusterChange) -> ClusterVote {
    let key = planned.change.key;
    let ballots = Vec::from_iter(brokers.iter().map(|broker| Ballot {
        node_id: broker.node_id,
        is_serving: broker.is_serving,
        intent: broker.properties.as_ref().map(|_| broker.intent(key)),
    }));
    let majority = majority_vote(own.node_id, &own.intent(key), &ballots);
    if majority != ClusterVote::Write {
        return majority;
    }

    let obstacle = match planned.kind {
        // A higher value could end writes, and each change clears the eligible leader replicas (KIP-966).
        ClusterChangeKind::NewValue if key == MIN_INSYNC_REPLICAS => {
            let lagging = brokers.iter().find(|broker| !broker.is_in_sync);
            lagging.map(|broker| format!("broker {} is not known to be in sync", broker.node_id))
        }
        ClusterChangeKind::CleanUp => {
            let outdated =
                brokers.iter().find(|broker| !broker.properties.as_ref().is_some_and(|one| one.has_current_file));
            outdated.map(|broker| format!("broker {} has not restarted", broker.node_id))
        }
        ClusterChangeKind::NewValue | ClusterChangeKind::OnlyNotes => None,
    };
    obstacle.map_or(ClusterVote::Write, ClusterVote::Wait)
}

impl BrokerReport {
    fn intent(&self, key: &str) -> Option<&String> {
        self.properties.as_ref()?.intents.get(key)
    }
}
