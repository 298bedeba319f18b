//! Which peers can take over from this node.
//!
//! Kafka lists a broker as in sync for up to 9 s after its crash (`broker.session.timeout.ms`). A node that cannot be
//! reached by its name stays in sync for ever, because it fetches on connections of its own. So a peer counts only if
//! this agent has reached it by its advertised name, and if the other peers can reach it too.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::base::Reason;
use crate::kafka::NodeId;
use crate::quorum::status::StopFinding;

/// The last attempt of an agent to reach another node by its advertised name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PeerLink {
    pub node_id: NodeId,
    /// What the name has resolved to.
    #[serde(default)]
    pub address: Option<IpAddr>,
    #[serde(default)]
    pub failure: Option<StopFinding>,
    /// Whether the failure is that of the broker of a combined node, whose controller responds.
    #[serde(default)]
    pub is_broker_only: bool,
}

/// The links of this agent, and the failed links that the other agents have reported.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PeerLinks {
    pub own: BTreeMap<NodeId, PeerLink>,
    pub of_peers: BTreeMap<NodeId, Vec<PeerLink>>,
}

/// What a peer is needed for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SpareRole {
    Voter,
    Replica,
}

/// Nodes that cannot take over, each with the cause.
pub(crate) type UnavailablePeers = BTreeMap<NodeId, String>;

const FAULTS_OF_NODE: &[Reason] = &[
    Reason::KafkaNotRunning,
    Reason::BrokerFenced,
    Reason::BrokerFrozen,
    Reason::KafkaSlow,
    Reason::NodeUnstable,
    Reason::ReplicationStalled,
    Reason::IsrNotObserved,
    Reason::ListenerNotResponding,
];

impl PeerLink {
    pub fn reached(node_id: NodeId, address: Option<IpAddr>) -> Self {
        Self { node_id, address, failure: None, is_broker_only: false }
    }

    /// Whether the failure is that of a connection between two nodes. That a node is down, each agent observes itself, and
    /// the report of another agent would only be older.
    pub fn is_broken_connection(&self) -> bool {
        self.failure.is_some() && !self.has_reason(FAULTS_OF_NODE)
    }

    /// Whether no listener of its Kafka is open.
    pub fn is_down(&self) -> bool {
        self.has_reason(&[Reason::KafkaNotRunning]) && !self.is_broker_only
    }

    pub fn has_reason(&self, reasons: &[Reason]) -> bool {
        self.failure.as_ref().is_some_and(|failure| reasons.iter().any(|reason| failure.reason == *reason))
    }

    fn failure_of(&self, role: SpareRole) -> Option<&str> {
        if self.is_broker_only && role == SpareRole::Voter {
            return None;
        }
        Some(&self.failure.as_ref()?.message)
    }
}

impl PeerLinks {
    /// The links as they would be if these peers responded to all agents, and without the reports of other agents that a
    /// peer does not respond. Such a report can be seconds old, and its agent tries again.
    pub(crate) fn with_reached(&self, peers: &BTreeSet<NodeId>) -> Self {
        let mut links = self.clone();
        let all = links.own.values_mut().chain(links.of_peers.values_mut().flatten());
        all.filter(|link| peers.contains(&link.node_id)).for_each(|link| link.failure = None);

        for reported in links.of_peers.values_mut() {
            reported.retain(|link| !link.has_reason(&[Reason::PeerNotResponding]));
        }
        links
    }

    /// Those of `peers` that must not be counted. The others can be reached, and can reach each other.
    pub(crate) fn unavailable(&self, peers: &BTreeSet<NodeId>, role: SpareRole) -> UnavailablePeers {
        let own_failure = |id: &NodeId| Some((*id, self.own.get(id)?.failure_of(role)?.to_owned()));
        let mut unavailable: UnavailablePeers = peers.iter().filter_map(own_failure).collect();
        let mut broken = self.broken_connections(role);
        loop {
            let is_counted = |id: &NodeId| peers.contains(id) && !unavailable.contains_key(id);
            broken.retain(|(from, to, _)| is_counted(from) && is_counted(to));
            let mut counts: BTreeMap<NodeId, (usize, &(NodeId, NodeId, &str))> = BTreeMap::new();
            for connection in &broken {
                counts.entry(connection.0).or_insert((0, connection)).0 += 1;
                counts.entry(connection.1).or_insert((0, connection)).0 += 1;
            }
            // Without one of its two ends, a broken connection does no harm.
            let worst = counts.into_iter().max_by_key(|(id, (count, (_, to, _)))| (*count, id == to));
            let Some((id, (_, (from, to, cause)))) = worst else { return unavailable };
            unavailable.insert(id, format!("node {from} cannot reach node {to}: {cause}"));
        }
    }

    /// From which node, to which node, and the cause.
    fn broken_connections(&self, role: SpareRole) -> Vec<(NodeId, NodeId, &str)> {
        let links = self.of_peers.iter().flat_map(|(from, links)| links.iter().map(move |link| (*from, link)));
        let broken = links.filter(|(_, link)| link.is_broken_connection());
        broken.filter_map(|(from, link)| Some((from, link.node_id, link.failure_of(role)?))).collect()
    }
}

/// A message such as `node 2 does not count: cannot connect to kafka-2:9093`. It names the first node only.
pub(crate) fn describe_unavailable(unavailable: &UnavailablePeers) -> Option<String> {
    let (node_id, cause) = unavailable.first_key_value()?;
    Some(format!("node {node_id} does not count as available: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::{failed_link, node};

    /// The peers of node 1 among 2 to 5 that do not count. Each failure is (from, to, reason).
    fn unavailable(failures: &[(i32, i32, Reason)]) -> Vec<i32> {
        let mut links = PeerLinks::default();
        for &(from, to, reason) in failures {
            if from == 1 {
                links.own.insert(node(to), failed_link(to, reason));
            } else {
                links.of_peers.entry(node(from)).or_default().push(failed_link(to, reason));
            }
        }
        links.unavailable(&[2, 3, 4, 5].map(node).into(), SpareRole::Voter).keys().map(|id| id.get()).collect()
    }

    #[test]
    fn remaining_peers_can_reach_each_other() {
        use Reason::{KafkaNotRunning as Down, PeerUnreachable as Cut};
        for (failures, want) in [
            (&[][..], &[][..]),
            (&[(1, 2, Down), (1, 9, Down)], &[2]),
            (&[(2, 3, Cut)], &[3]),
            (&[(2, 3, Cut), (2, 4, Cut), (2, 5, Cut)], &[2]),
            (&[(3, 2, Cut), (4, 2, Cut), (5, 2, Cut)], &[2]),
            (&[(2, 3, Cut), (4, 5, Cut)], &[3, 5]),
            // Node 2 does not count anyway, and node 1 is the one that stops.
            (&[(1, 2, Cut), (2, 3, Cut), (4, 1, Cut)], &[2]),
            // Node 3 is back, as this agent has observed.
            (&[(2, 3, Down)], &[]),
        ] {
            assert_eq!(unavailable(failures), want, "{failures:?}");
        }
    }

    #[test]
    fn combined_node_votes_while_its_broker_is_down() {
        let link = PeerLink { is_broker_only: true, ..failed_link(2, Reason::KafkaNotRunning) };
        let links = PeerLinks { own: [(node(2), link)].into(), ..PeerLinks::default() };
        let count = |role| links.unavailable(&[node(2)].into(), role).len();
        assert_eq!([count(SpareRole::Voter), count(SpareRole::Replica)], [0, 1]);
    }
}
