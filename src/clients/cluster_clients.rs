//! The clients of a whole cluster: the lists of its nodes merged into one, and what that list does not cover.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::base::Reason;
use crate::base::reporting::{BoundedText, ReasonText, json_format};
use crate::clients::node_clients::{FailedHandshakes, NodeClients, ObservedClient};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ClusterClients {
    pub nodes: Vec<NodeCoverage>,
    /// Sorted by subject.
    pub clients: Vec<ObservedClient>,
    /// The latest first.
    pub failures: Vec<FailedHandshakes>,
    /// The earliest time at which a node has written its list. Ages are measured from it, because the times in the lists
    /// are by the nodes' clocks. So clocks that differ can only make a client seem more recent.
    #[serde(skip)]
    pub listed_at: Option<SystemTime>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeCoverage {
    pub pod: BoundedText,
    /// Every client of this node since then is listed. `None` if there is a gap.
    #[serde(with = "json_format")]
    pub observing_since: Option<SystemTime>,
    pub gap: Option<CoverageGap>,
}

/// Why a node's clients are not known, or why it does not confirm a revocation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoverageGap {
    pub reason: ReasonText,
    pub message: BoundedText,
}

impl ClusterClients {
    /// Merges the responses of the agents, each with the name of its pod.
    pub fn merge(responses: Vec<(BoundedText, Result<NodeClients, CoverageGap>)>) -> Self {
        let lists = responses.iter().filter_map(|(_, response)| response.as_ref().ok());
        let listed_at = lists.clone().filter_map(|list| list.listed_at).min();
        let node_subjects: BTreeSet<_> =
            lists.flat_map(|list| &list.node_certificates).map(|leaf| leaf.subject.clone()).collect();
        let mut nodes = Vec::new();
        let mut clients = BTreeMap::new();
        let mut failures = BTreeMap::new();
        for (pod, response) in responses {
            nodes.push(NodeCoverage::new(pod.clone(), response.as_ref()));
            let Ok(list) = response else { continue };
            for mut client in list.clients {
                client.is_node = client.certificate.as_ref().is_some_and(|one| node_subjects.contains(&one.subject));
                client.pods = vec![pod.clone()];
                let key = (client.certificate.clone(), client.listener.clone(), client.tls_version.clone());
                clients.entry(key).and_modify(|known| add_client(known, &client)).or_insert(client);
            }
            for mut failure in list.failures {
                failure.pods = vec![pod.clone()];
                let key =
                    (failure.listener.clone(), failure.cause, failure.address.clone(), failure.certificate.clone());
                failures.entry(key).and_modify(|known| add_failures(known, &failure)).or_insert(failure);
            }
        }
        let mut failures: Vec<FailedHandshakes> = failures.into_values().collect();
        failures.sort_by_key(|failure| Reverse(failure.last_failed_at));
        Self { nodes, clients: clients.into_values().collect(), failures, listed_at }
    }

    /// With SASL, a node presents no certificate to its peers. Its engine shows it, on a listener that is not for clients.
    pub fn note_anonymous_nodes(&mut self, is_only_for_nodes: impl Fn(&str) -> bool) {
        for client in self.clients.iter_mut().filter(|client| client.certificate.is_none()) {
            client.is_node = !client.lacks_engine && is_only_for_nodes(client.listener.as_str());
        }
    }

    /// Every client since this time is listed. `None` if a node has a gap, or if there is no node.
    pub fn complete_since(&self) -> Option<SystemTime> {
        let times: Option<Vec<SystemTime>> = self.nodes.iter().map(|node| node.observing_since).collect();
        times?.into_iter().max()
    }

    /// `pod: message` for each node with a gap.
    pub fn gaps(&self) -> Vec<String> {
        self.nodes.iter().filter_map(|node| Some(format!("{}: {}", node.pod, node.gap.as_ref()?.message))).collect()
    }
}

impl NodeCoverage {
    fn new(pod: BoundedText, response: Result<&NodeClients, &CoverageGap>) -> Self {
        let gap = match response {
            Ok(list) if list.omitted_connections == 0 => {
                return Self { pod, observing_since: Some(list.observing_since), gap: None };
            }
            Ok(list) => {
                let message = format!("its list is full, and omits {} connections", list.omitted_connections);
                CoverageGap::new(Reason::ClientListIncomplete, message)
            }
            Err(gap) => gap.clone(),
        };
        Self { pod, observing_since: None, gap: Some(gap) }
    }
}

impl CoverageGap {
    pub fn new(reason: Reason, message: impl fmt::Display) -> Self {
        Self { reason: reason.into(), message: BoundedText::new(message) }
    }

    /// Whether the node does not use kraftlet's SSL engine of this release. A person must change that.
    pub fn lacks_engine(&self) -> bool {
        self.reason == Reason::EngineNotUsed
    }
}

fn add_client(known: &mut ObservedClient, other: &ObservedClient) {
    known.connections = known.connections.saturating_add(other.connections);
    known.lacks_engine |= other.lacks_engine;
    known.first_seen_at = known.first_seen_at.min(other.first_seen_at);
    known.last_handshake_at = known.last_handshake_at.max(other.last_handshake_at);
    known.last_seen_at = known.last_seen_at.max(other.last_seen_at);
    add_missing(&mut known.anchors, &other.anchors);
    add_missing(&mut known.pods, &other.pods);
    known.addresses.extend(other.addresses.iter().cloned());
    known.addresses.sort_by_key(|one| (one.address.clone(), Reverse(one.last_handshake_at)));
    known.addresses.dedup_by(|later, first| later.address == first.address);
}

fn add_failures(known: &mut FailedHandshakes, other: &FailedHandshakes) {
    known.count = known.count.saturating_add(other.count);
    known.last_failed_at = known.last_failed_at.max(other.last_failed_at);
    add_missing(&mut known.pods, &other.pods);
}

fn add_missing<T: Clone + Ord>(known: &mut Vec<T>, more: &[T]) {
    known.extend_from_slice(more);
    known.sort();
    known.dedup();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::testing::{at, certificate, client, cluster, failure, node};

    #[test]
    fn one_certificate_on_two_nodes_is_one_client() {
        let shop = certificate("CN=shop", "1a");
        let later = ObservedClient { first_seen_at: at(5), last_handshake_at: at(7), ..client(&shop, 3) };
        let peer = certificate("CN=node", "2b");
        let first = NodeClients { failures: vec![failure(&shop)], ..node(vec![client(&shop, 2), client(&peer, 1)]) };
        let second = NodeClients {
            observing_since: at(4),
            node_certificates: vec![certificate("CN=node", "3c")],
            failures: vec![failure(&shop)],
            ..node(vec![later])
        };
        let merged = cluster(vec![Ok(first), Ok(second)]);
        let [peer, shop] = merged.clients.as_slice() else { panic!("{merged:?}") };
        assert!(peer.is_node && !shop.is_node);
        assert_eq!((shop.connections, shop.first_seen_at, shop.last_handshake_at), (5, at(0), at(7)));
        assert_eq!((shop.pods.len(), shop.addresses.len()), (2, 1));
        assert_eq!(Vec::from_iter(merged.failures.iter().map(|one| one.count)), [2]);
        assert_eq!(merged.complete_since(), Some(at(4)));
    }

    #[test]
    fn anonymous_node_needs_the_engine_and_a_listener_for_nodes() {
        let shop = certificate("CN=shop", "1a");
        for (listener, certificate, lacks_engine, want) in [
            ("INTERNAL", None, false, true),
            ("INTERNAL", None, true, false),
            ("INTERNAL", Some(shop.clone()), false, false),
            ("CLIENT", None, false, false),
        ] {
            let listener = BoundedText::new(listener);
            let seen = ObservedClient { listener, certificate, lacks_engine, ..client(&shop, 1) };
            let mut merged = cluster(vec![Ok(node(vec![seen]))]);
            merged.note_anonymous_nodes(|name| name == "INTERNAL");
            assert_eq!(merged.clients[0].is_node, want, "{merged:?}");
        }
    }

    #[test]
    fn ages_are_measured_from_the_earliest_clock() {
        let listed_at = |seconds: Option<u64>| Ok(NodeClients { listed_at: seconds.map(at), ..node(Vec::new()) });
        let merged = cluster(vec![listed_at(Some(900)), listed_at(None), listed_at(Some(300))]);
        assert_eq!(merged.listed_at, Some(at(300)));
    }

    #[test]
    fn list_with_a_gap_is_never_complete() {
        let full = NodeClients { omitted_connections: 7, ..node(vec![client(&certificate("CN=shop", "1a"), 1)]) };
        let merged = cluster(vec![Ok(node(Vec::new())), Ok(full)]);
        assert_eq!((merged.complete_since(), merged.clients.len()), (None, 1));
        assert_eq!(merged.gaps(), ["kafka-1: its list is full, and omits 7 connections"]);
        let unreachable = CoverageGap::new(Reason::AgentUnreachable, "no route");
        assert_eq!(cluster(vec![Ok(node(Vec::new())), Err(unreachable)]).complete_since(), None);
        assert_eq!(cluster(Vec::new()).complete_since(), None);
    }
}
