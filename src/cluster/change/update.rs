//! Two versions of the settings, and the connections between their nodes during a rolling restart.

use std::time::SystemTime;

use crate::base::{Finding, Reason};
use crate::cluster::dead_lines::PodLines;
use crate::cluster::listener::Listener;
use crate::cluster::model::{Cluster, ClusterNode};
use crate::cluster::pool::Pool;
use crate::cluster::property_check::property_warning;
use crate::cluster::property_line::PropertyLine;

#[derive(Debug, Clone, Copy)]
pub struct SettingsUpdate<'a> {
    pub before: &'a Cluster,
    pub now: &'a Cluster,
    /// It is used if the settings have none.
    pub namespace: &'a str,
    /// Whether the same commit changes the StatefulSets.
    pub is_of_chart: bool,
    /// The variables of the stored StatefulSets.
    pub variables: &'a PodLines,
    pub time: SystemTime,
}

/// What a node connects to another one for.
#[derive(Debug, Clone, Copy)]
pub(super) enum NodeTraffic {
    Quorum,
    Replication,
}

/// A connection from a node with the settings `client` to one with the settings `server`.
#[derive(Debug, Clone, Copy)]
pub(super) struct NodeConnection<'a> {
    pub client: &'a Cluster,
    pub server: &'a Cluster,
    /// The listener as the client has it. It takes protocol, mechanism and stores from there.
    pub used: &'a Listener,
    /// The listener with that name on the server.
    pub served: Option<&'a Listener>,
}

impl<'a> SettingsUpdate<'a> {
    /// The pools that both versions have, each as it was and as it is now.
    pub(super) fn kept_pools(self) -> impl Iterator<Item = (&'a Pool, &'a Pool)> {
        self.before.pools.iter().filter_map(|old| Some((old, self.now.pool(&old.stateful_set)?)))
    }

    pub(super) fn variables_of(self, pool: &Pool) -> &'a [PropertyLine] {
        self.variables.get(&pool.stateful_set).map_or_default(Vec::as_slice)
    }

    /// The first node of each kept pool. Templates differ for it if they differ for the others.
    pub(super) fn kept_nodes(self) -> impl Iterator<Item = (ClusterNode, ClusterNode)> {
        self.kept_pools().filter_map(move |(old, new)| {
            self.before.first_node(old, self.namespace).zip(self.now.first_node(new, self.namespace))
        })
    }

    /// What `check` finds between old and new nodes, in either direction.
    ///
    /// If it also finds something between the old nodes, they either work by means that the settings do not show, such
    /// as an ACL, or the change is a repair. Neither is an obstacle.
    pub(super) fn obstacles(self, check: impl Fn(NodeConnection<'_>) -> Option<Finding>) -> Vec<Finding> {
        let mut findings = Vec::new();
        for traffic in NodeTraffic::ALL {
            let between = |client, server| traffic.connection(client, server).and_then(&check);
            let has_peers = traffic.has_peers(self.before) || traffic.has_peers(self.now);
            if has_peers && between(self.before, self.before).is_none() {
                findings.extend(between(self.before, self.now).or_else(|| between(self.now, self.before)));
            }
        }
        findings.dedup();
        findings
    }
}

impl NodeTraffic {
    pub(super) const ALL: [Self; 2] = [Self::Quorum, Self::Replication];

    pub(super) fn listener(self, cluster: &Cluster) -> Option<&Listener> {
        match self {
            Self::Quorum => cluster.controller_listener(),
            Self::Replication => cluster.listeners.iter().find(|listener| listener.is_for_brokers()),
        }
    }

    fn has_peers(self, cluster: &Cluster) -> bool {
        let pools = cluster.pools.iter().filter(|pool| matches!(self, Self::Quorum) || pool.roles.is_broker());
        pools.map(|pool| pool.limits.end()).sum::<u32>() > 1
    }

    fn connection<'a>(self, client: &'a Cluster, server: &'a Cluster) -> Option<NodeConnection<'a>> {
        let used = self.listener(client)?;
        let served = server.listener(&used.name).filter(|one| one.is_for_controllers() == used.is_for_controllers());
        Some(NodeConnection { client, server, used, served })
    }
}

/// The keys that are marked as changed, as the start of a message; `None` if there are none.
pub(super) fn changed_keys(keys: &[(&str, bool)]) -> Option<String> {
    let changed: Vec<&str> = keys.iter().filter(|(_, is_changed)| *is_changed).map(|(key, _)| *key).collect();
    (!changed.is_empty()).then(|| changed.join(", "))
}

pub(super) fn needs_stages(problem: &str, stages: &str) -> Finding {
    let message = format!("{problem}. Use these stages, and let all pods restart after each: {stages}");
    Finding::refusal(Reason::ChangeNeedsStages, message)
}

pub(super) fn needs_care(message: &str) -> Finding {
    property_warning(Reason::ChangeNeedsCare, message)
}

pub(super) fn without_effect(message: &str) -> Finding {
    property_warning(Reason::ChangeWithoutEffect, message)
}
