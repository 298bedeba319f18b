//! Decides whether this agent may change a property of the whole cluster.

use crate::health::PropertiesSnapshot;
use crate::kafka::{MIN_INSYNC_REPLICAS, NodeId};
use crate::operations::properties::plan::{ClusterChange, ClusterChangeKind};
use crate::operations::rounds::{Ballot, ClusterVote, majority_vote};

#[derive(Debug, Clone)]
pub struct BrokerReport {
    pub node_id: NodeId,
    /// `None` if the agent does not respond, or refuses its settings.
    pub properties: Option<PropertiesSnapshot>,
    pub is_serving: bool,
    /// Whether its agent has observed that all its replicas are in sync.
    pub is_in_sync: bool,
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
