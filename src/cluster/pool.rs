//! A pool: a StatefulSet whose pods are nodes, and the range of their node ids.

use std::ops::{Range, RangeInclusive};

use crate::base::named_enum;
use crate::cluster::finding::EntryFindings;
use crate::cluster::settings::{NodeRole, PoolSettings};
use crate::cluster::template::Template;
use crate::kafka::NodeId;
use crate::kubernetes::{MAX_ORDINAL, PodName, is_dns_name};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pool {
    pub stateful_set: String,
    pub roles: ProcessRoles,
    /// The headless Service of its pods.
    pub service: String,
    /// `broker.rack` of its brokers, if it is not their zone.
    pub rack: Option<Template>,
    replicas: u32,
    /// From `replicas` to `maxReplicas` in the settings. The brokers above the minimum are optional.
    pub limits: RangeInclusive<u32>,
    ordinals_start: u32,
    first_node_id: u32,
    last_node_id: u32,
}

/// The roles of a node, `process.roles`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProcessRoles {
    Broker,
    Controller,
    /// `broker,controller`, also called combined or shared mode.
    Combined,
}

named_enum!(ProcessRoles: Broker = "broker", Controller = "controller", Combined = "broker,controller");

/// The default number of node ids in a pool. KubeDB also keeps controllers 1000 apart.
pub(crate) const DEFAULT_NODE_ID_COUNT: u32 = 1000;

/// For all pools: ten times the largest known Kafka clusters. A typing error must not lead to gigabytes of voters.
pub(crate) const MAX_REPLICAS: u32 = 10_000;

impl ProcessRoles {
    /// The roles of a pool; `None` if the list is empty or has a role twice.
    pub fn new(roles: &[NodeRole]) -> Option<Self> {
        match roles {
            [NodeRole::Broker] => Some(Self::Broker),
            [NodeRole::Controller] => Some(Self::Controller),
            [a, b] if a != b => Some(Self::Combined),
            _ => None,
        }
    }

    /// The roles in a value of `process.roles`, in either order.
    pub fn of_list(list: &str) -> Option<Self> {
        let role = |name: &str| match name.trim() {
            "broker" => Some(NodeRole::Broker),
            "controller" => Some(NodeRole::Controller),
            _ => None,
        };
        Self::new(&list.split(',').map(role).collect::<Option<Vec<_>>>()?)
    }

    pub fn is_broker(self) -> bool {
        matches!(self, Self::Broker | Self::Combined)
    }

    pub fn is_controller(self) -> bool {
        matches!(self, Self::Controller | Self::Combined)
    }

    /// The name of these roles in file names and messages.
    pub fn short_name(self) -> &'static str {
        match self {
            Self::Broker => "broker",
            Self::Controller => "controller",
            Self::Combined => "combined",
        }
    }
}

impl Pool {
    pub fn new(pool: &PoolSettings, default_service: &str) -> Result<Self, EntryFindings> {
        let mut findings = EntryFindings::default();
        let name = &pool.stateful_set;
        if !is_dns_name(name) {
            findings.add("statefulSet", format!("{name:?} is not a valid StatefulSet name"));
        }
        let roles = ProcessRoles::new(&pool.roles);
        if roles.is_none() {
            findings.add(
                "roles",
                format!("pool {name} has invalid roles, expected broker, controller, or both, each listed once"),
            );
        }
        let replicas = pool.replicas;
        if replicas == 0 {
            findings.add("replicas", format!("pool {name} has no replicas, expected at least 1"));
        }
        if replicas > MAX_REPLICAS {
            findings.add("replicas", format!("pool {name} has {replicas} replicas, expected at most {MAX_REPLICAS}"));
        }
        let max = pool.max_replicas.unwrap_or(replicas);
        if pool.max_replicas.is_some() && !(replicas..=MAX_REPLICAS).contains(&max) {
            let message = format!(
                "pool {name} has maxReplicas {max}, expected a value from replicas ({replicas}) to {MAX_REPLICAS}"
            );
            findings.add("maxReplicas", message);
        }
        if pool.max_replicas.is_some() && roles.is_some_and(ProcessRoles::is_controller) {
            findings.add(
                "maxReplicas",
                format!("pool {name} has controllers: set maxReplicas only in a pool of dedicated brokers"),
            );
        }
        let first = pool.node_ids.first;
        let last = pool.node_ids.last.map_or(u64::from(first) + u64::from(DEFAULT_NODE_ID_COUNT) - 1, u64::from);
        let last_ordinal = u64::from(pool.ordinals_start) + u64::from(max.max(1)) - 1;
        let highest = u64::from(first) + last_ordinal;
        if last > u64::from(MAX_ORDINAL) {
            findings.add(
                "nodeIds",
                format!("pool {name}: the last node id is {last}, but Kafka's maximum is {MAX_ORDINAL}"),
            );
        } else if highest > last {
            let ordinals = format!("pool {name}: ordinals {}..{last_ordinal}", pool.ordinals_start);
            findings.add(
                "nodeIds",
                format!("{ordinals} need node ids up to {highest}, but the pool's range is {first}..{last}"),
            );
        }
        let rack = pool.rack.as_deref().map(str::parse::<Template>).transpose().unwrap_or_else(|error| {
            findings.add("rack", format!("pool {name}: {error}"));
            None
        });
        if pool.rack.as_deref().is_some_and(|rack| rack.trim().is_empty()) {
            findings.add("rack", format!("pool {name} has an empty rack: set a name, or remove `rack`"));
        }
        match (roles, u32::try_from(last)) {
            (Some(roles), Ok(last)) if findings.0.is_empty() => Ok(Self {
                stateful_set: name.clone(),
                roles,
                service: pool.service.clone().unwrap_or_else(|| default_service.to_owned()),
                rack,
                replicas,
                limits: replicas..=max,
                ordinals_start: pool.ordinals_start,
                first_node_id: first,
                last_node_id: last,
            }),
            _ => Err(findings),
        }
    }

    /// The node id of a pod of this pool; `None` if the ordinal is beyond the pool's range.
    pub fn node_id(&self, ordinal: u32) -> Option<NodeId> {
        let id = self.first_node_id.checked_add(ordinal).filter(|id| *id <= self.last_node_id)?;
        NodeId::try_from(i32::try_from(id).ok()?).ok()
    }

    /// The pod with a node id, also beyond `replicas`; `None` if the id is not in the pool's range.
    pub fn pod_of(&self, node_id: NodeId) -> Option<PodName> {
        let id = Some(node_id.get().unsigned_abs()).filter(|id| *id <= self.last_node_id)?;
        Some(PodName::new(&self.stateful_set, id.checked_sub(self.first_node_id)?))
    }

    /// The pods that the StatefulSet should have.
    pub fn pods(&self) -> impl Iterator<Item = PodName> + '_ {
        self.ordinals()
            .filter(|ordinal| *ordinal <= MAX_ORDINAL)
            .map(|ordinal| PodName::new(&self.stateful_set, ordinal))
    }

    /// The same pods, with their node ids.
    pub fn nodes(&self) -> impl Iterator<Item = (PodName, NodeId)> + '_ {
        self.pods().filter_map(move |pod| self.node_id(pod.ordinal()).map(|node_id| (pod, node_id)))
    }

    /// One for each replica.
    pub fn ordinals(&self) -> Range<u32> {
        self.ordinals_start..self.ordinals_start.saturating_add(self.replicas)
    }

    pub fn has_optional_brokers(&self) -> bool {
        self.limits.start() < self.limits.end()
    }

    /// The number of replicas whose last one is this node; `None` unless it is an optional broker of this pool.
    pub fn replicas_up_to(&self, node_id: NodeId) -> Option<u32> {
        let replicas = self.pod_of(node_id)?.ordinal().checked_sub(self.ordinals_start)?.checked_add(1)?;
        Some(replicas).filter(|replicas| self.limits.contains(replicas) && replicas != self.limits.start())
    }

    /// The same pool with the nearest number of replicas that its limits allow.
    pub fn scaled(&self, replicas: u32) -> Self {
        Self { replicas: replicas.min(*self.limits.end()).max(*self.limits.start()), ..self.clone() }
    }

    pub fn node_id_range(&self) -> String {
        format!("{}..{}", self.first_node_id, self.last_node_id)
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        self.first_node_id <= other.last_node_id && other.first_node_id <= self.last_node_id
    }
}

/// Gives a pool without `nodeIds.last` only the ids below the next pool, if its pods fit there.
pub(crate) fn end_before_next_pool(pool: &PoolSettings, all: &[PoolSettings]) -> PoolSettings {
    let first = pool.node_ids.first;
    let needed = pool.ordinals_start.saturating_add(pool.max_replicas.unwrap_or(pool.replicas)).max(1);
    let distances = all.iter().filter_map(|other| other.node_ids.first.checked_sub(first));
    let count = distances.filter(|distance| (needed..DEFAULT_NODE_ID_COUNT).contains(distance)).min();

    let mut pool = pool.clone();
    pool.node_ids.last = pool.node_ids.last.or(count.map(|count| first + count - 1));
    pool
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool(yaml: &str) -> Result<Pool, String> {
        let settings: PoolSettings = serde_saphyr::from_str(yaml).unwrap();
        Pool::new(&settings, "kafka").map_err(|findings| {
            let lines: Vec<_> = findings.0.iter().map(|(key, message)| format!("{key}: {message}")).collect();
            lines.join("; ")
        })
    }

    #[test]
    fn node_id_is_first_id_plus_ordinal() {
        let pool = pool(
            "{statefulSet: kafka-controller, roles: [controller], replicas: 3, ordinalsStart: 5, nodeIds: {first: 1000}}",
        )
        .unwrap();
        let id = |ordinal| pool.node_id(ordinal).map(|id| id.to_string());
        assert_eq!(id(5).as_deref(), Some("1005"));
        assert_eq!(id(999).as_deref(), Some("1999"));
        assert_eq!(id(1000), None);
        let pods: Vec<String> = pool.pods().map(|pod| pod.to_string()).collect();
        assert_eq!(pods, ["kafka-controller-5", "kafka-controller-6", "kafka-controller-7"]);
    }

    #[test]
    fn invalid_pools_are_rejected() {
        let check = |yaml: &str, want: &str| assert_eq!(pool(yaml).unwrap_err(), want);
        check(
            "{statefulSet: k, roles: [broker], replicas: 3, nodeIds: {first: 10, last: 11}}",
            "nodeIds: pool k: ordinals 0..2 need node ids up to 12, but the pool's range is 10..11",
        );
        check(
            "{statefulSet: k, roles: [broker], replicas: 1, nodeIds: {first: 4294967295}}",
            "nodeIds: pool k: the last node id is 4294968294, but Kafka's maximum is 2147483647",
        );
        check(
            "{statefulSet: k, roles: [broker], replicas: 2147483647, nodeIds: {last: 2147483647}}",
            "replicas: pool k has 2147483647 replicas, expected at most 10000",
        );
        check(
            "{statefulSet: k, roles: [broker], replicas: 1, maxReplicas: 3, nodeIds: {first: 10, last: 11}}",
            "nodeIds: pool k: ordinals 0..2 need node ids up to 12, but the pool's range is 10..11",
        );
        check(
            "{statefulSet: k, roles: [broker, controller], replicas: 3, maxReplicas: 2}",
            "maxReplicas: pool k has maxReplicas 2, expected a value from replicas (3) to 10000; maxReplicas: pool k \
             has controllers: set maxReplicas only in a pool of dedicated brokers",
        );
        check(
            "{statefulSet: k, roles: [broker], replicas: 1, rack: '{pod'}",
            "rack: pool k: template \"{pod\": '{' is never closed",
        );
        check(
            "{statefulSet: k, roles: [broker], replicas: 1, rack: ' '}",
            "rack: pool k has an empty rack: set a name, or remove `rack`",
        );
        check(
            "{statefulSet: K, roles: [broker, broker], replicas: 0}",
            "statefulSet: \"K\" is not a valid StatefulSet name; roles: pool K has invalid roles, expected broker, \
             controller, or both, each listed once; replicas: pool K has no replicas, expected at least 1",
        );
    }
}
