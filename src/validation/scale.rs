//! Checks a StatefulSet that is scaled down: first against its pool in the settings, then with the agents of its pods.
//!
//! The agents move replicas and remove votes only of nodes that have left the settings, and that takes time. A node
//! that stops before the end takes its replicas and its vote with it.
//!
//! A stopped StatefulSet counts with the replicas that it starts with. So a stop removes no node, and a start with fewer
//! replicas does. A StatefulSet that deletes the claims of its stopped pods cannot stop a node without removing it.

use crate::base::Reason;
use crate::cluster::{Cluster, MembershipMode, Pool, QuorumVoters};
use crate::inject::{AdmissionRequest, claim_retention, first_ordinal, node_count};
use crate::kafka::NodeId;
use crate::kubernetes::{ACCEPT_ANNOTATION, annotation_lists, is_dns_name, lists, object_name};
use crate::manifest::InjectionRefusal;
use crate::validation::companions::CompanionDeletion;
use crate::workloads::{ClaimRetention, StatefulSet};

/// The change of a StatefulSet or of its `Scale` to fewer replicas, or the deletion of a StatefulSet.
#[derive(Debug)]
pub struct ScaleDown {
    pub stateful_set: String,
    before: u32,
    after: u32,
    /// Whether the changed object accepts [`Reason::NodeNotDrained`].
    accepts_undrained: bool,
    pub is_dry_run: bool,
    pub is_deletion: bool,
}

/// A pod that a [`ScaleDown`] deletes.
#[derive(Debug, PartialEq, Eq)]
pub struct RemovedPod {
    pub name: String,
    /// `host:port` of its agent. The host depends on the search domains of the resolver.
    pub agent: String,
    /// The new number of replicas, if the webhook starts the drain of the pod.
    pub scale_down_to: Option<u32>,
    pub if_absent: AbsentAgent,
}

/// What decides about a [`RemovedPod`] whose agent does not run. It may be restarting in the middle of its drain, or it
/// may never have started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AbsentAgent {
    Refuse,
    /// The agent of the first broker, as `host:port`.
    Ask {
        agent: String,
        node_id: NodeId,
    },
}

/// What the later checks need of a [`StatefulSet`] whose pods kraftlet configures.
#[derive(Debug)]
pub struct ManagedStatefulSet {
    /// The ConfigMap with the settings.
    pub config_map: String,
    pub retention: ClaimRetention,
    service: String,
    first_ordinal: u32,
    replicas: u32,
    accepts_undrained: bool,
}

/// With this reason accepted, the nodes are stopped only for a while. So nothing is checked, if they keep their disks.
const BELOW_SETTINGS: Reason = Reason::ReplicasBelowSettings;

impl ManagedStatefulSet {
    /// `None` if its replicas need no check.
    pub fn of(set: &StatefulSet) -> Option<Self> {
        let accepted = &set.metadata.annotations.accept;
        let retention = set.claim_retention();
        if lists(accepted, BELOW_SETTINGS.name()) && retention == ClaimRetention::Retain {
            return None;
        }
        Some(Self {
            config_map: set.config_map().filter(|name| is_dns_name(name))?.to_owned(),
            retention,
            service: Some(set.spec.service_name.clone()).filter(|name| is_dns_name(name)).unwrap_or_default(),
            first_ordinal: set.first_ordinal(),
            replicas: set.spec.replicas,
            accepts_undrained: lists(accepted, Reason::NodeNotDrained.name()),
        })
    }
}

impl ScaleDown {
    /// `None` if the request is another change, or needs no check.
    pub fn of(request: &AdmissionRequest) -> Option<Self> {
        let [before, after] = [&request.old_object, &request.object].map(node_count);
        let accepts = |reason: Reason| annotation_lists(&request.object, ACCEPT_ANNOTATION, reason.name());
        let is_deletion = request.operation == "DELETE";
        let name = object_name(if is_deletion { &request.old_object } else { &request.object });
        let is_scaled_down = request.resource.resource == "statefulsets" && after < before && is_dns_name(name);
        let is_temporary = accepts(BELOW_SETTINGS) && claim_retention(&request.object) == ClaimRetention::Retain;
        (is_scaled_down && !is_temporary).then(|| Self {
            stateful_set: name.to_owned(),
            before,
            after,
            accepts_undrained: accepts(Reason::NodeNotDrained),
            is_dry_run: request.dry_run,
            is_deletion,
        })
    }

    /// The removal of the pods that the deleted object serves. It is a dry run, because it must not start a drain.
    pub fn of_companion(deletion: &CompanionDeletion, set: &ManagedStatefulSet) -> Self {
        let indexes = match deletion.ordinal.map(|ordinal| ordinal.checked_sub(set.first_ordinal)) {
            None => 0..set.replicas,
            Some(Some(index)) if index < set.replicas => index..index + 1,
            Some(_) => 0..0,
        };
        Self {
            stateful_set: deletion.stateful_set.clone(),
            before: indexes.end,
            after: indexes.start,
            accepts_undrained: false,
            is_dry_run: true,
            is_deletion: true,
        }
    }

    /// Whether the StatefulSet is deleted while its pool stays. Then the whole cluster is being removed, or the StatefulSet
    /// is created again.
    pub fn keeps_pool(&self, cluster: &Cluster) -> bool {
        self.is_deletion && cluster.pools.iter().any(|pool| pool.stateful_set == self.stateful_set)
    }

    /// Refuses fewer replicas than the pool has.
    pub fn check_settings(
        &self,
        cluster: &Cluster,
        namespace: &str,
        retention: ClaimRetention,
    ) -> Result<(), InjectionRefusal> {
        let Self { stateful_set: name, after, .. } = self;
        let pool = cluster.pools.iter().find(|pool| pool.stateful_set == *name);
        let wanted = pool.map_or(0, |pool| pool.ordinals().len());
        if *after as usize >= wanted {
            return Ok(());
        }

        let removal = format!("To remove nodes: kubectl kraftlet scale {name} --replicas {after} (docs/scaling.md)");
        let stop =
            format!("To stop the whole cluster: `kubectl kraftlet stop {} -n {namespace} --confirm`", cluster.name);
        let pause = format!("To stop only these nodes for a while: {}", self.accept_command(BELOW_SETTINGS));
        let lost_disks = ClaimRetention::refusal_of_stop(name, &format!(" -n {namespace}"));
        let advice = match (retention, after) {
            (ClaimRetention::Retain, 0) => format!("{stop}. {pause}"),
            (ClaimRetention::Retain, _) => format!("{removal}. {pause}"),
            (ClaimRetention::Delete, 0) => lost_disks,
            (ClaimRetention::Delete, _) => format!("{removal}. {lost_disks}"),
        };

        let message = format!(
            "StatefulSet {name} would have {after} replicas, but its pool in the settings has {wanted}. {advice}"
        );
        Err(InjectionRefusal::new(BELOW_SETTINGS, message))
    }

    /// The pods that must be safe to remove. Their hosts are not those of the settings, which a tenant can choose: the
    /// webhook connects only to pods of a Service in the StatefulSet's namespace.
    pub fn removed_pods(
        &self,
        set: &ManagedStatefulSet,
        cluster: &Cluster,
        namespace: &str,
    ) -> Result<impl Iterator<Item = RemovedPod> + use<>, InjectionRefusal> {
        let end = if self.accepts_undrained || set.accepts_undrained { self.after } else { self.before };
        if set.replicas == 0 && end > self.after {
            let cause =
                format!("it is stopped, and only running nodes can be drained; start it with {end} replicas first");
            return Err(self.undrained_refusal(&cause));
        }
        let has_voters = |pool: &Pool| pool.stateful_set == self.stateful_set && pool.roles.is_controller();
        // Each agent checks only that the quorum can do without its own node.
        if end - self.after > 1 && cluster.quorum == QuorumVoters::Static && cluster.pools.iter().any(has_voters) {
            return Err(self.undrained_refusal("a static quorum must lose only one controller at a time"));
        }
        let (stateful_set, first) = (self.stateful_set.clone(), set.first_ordinal);
        let domain = format!("{}.{namespace}.svc:{}", set.service, cluster.agent.port);
        let is_automatic = self.has_optional_brokers(cluster) && cluster.membership.scale_down == MembershipMode::Auto;
        let scale_down_to = if is_automatic && !self.is_dry_run { Some(self.after) } else { None };
        let pool = cluster.pools.iter().find(|pool| pool.stateful_set == stateful_set).cloned();
        let first_broker = first_broker_agent(cluster, namespace);
        Ok((self.after..end).map(move |index| {
            let ordinal = first.saturating_add(index);
            let name = format!("{stateful_set}-{ordinal}");
            let node_id = pool.as_ref().and_then(|pool| pool.node_id(ordinal));
            let if_absent = match first_broker.clone().zip(node_id) {
                Some((agent, node_id)) => AbsentAgent::Ask { agent, node_id },
                None => AbsentAgent::Refuse,
            };
            RemovedPod { agent: format!("{name}.{domain}"), name, scale_down_to, if_absent }
        }))
    }

    /// A sentence about the drain. The settings have started it, except for optional brokers.
    pub fn drain_advice(&self, cluster: &Cluster) -> String {
        let Self { stateful_set: name, after, .. } = self;
        let command = format!("kubectl kraftlet scale {name} --replicas {after}");
        match cluster.membership.scale_down {
            _ if !self.has_optional_brokers(cluster) => {
                ". Repeat this until the drain has finished, which takes minutes; a helm rollback must name its \
                 revision, and keep it with --history-max 0"
                    .to_owned()
            }
            MembershipMode::Auto => {
                format!(". The drain runs while this request is repeated, for example by {command}")
            }
            MembershipMode::Manual => format!(". To drain the pods and remove them: {command}"),
        }
    }

    /// The refusal if a pod is not known to be drained.
    pub fn undrained_refusal(&self, cause: &str) -> InjectionRefusal {
        self.refusal_of(&format!("StatefulSet {}", self.stateful_set), cause)
    }

    /// The same for an object that these pods need.
    pub fn refusal_of(&self, object: &str, cause: &str) -> InjectionRefusal {
        let command = self.accept_command(Reason::NodeNotDrained);
        let change = if self.is_deletion { "deleted" } else { "scaled down" };
        let message = format!("{object} cannot be {change} yet: {cause}. To do it anyway: {command}");
        InjectionRefusal::new(Reason::NodeNotDrained, message)
    }

    fn has_optional_brokers(&self, cluster: &Cluster) -> bool {
        cluster.scalable_pool().is_some_and(|pool| pool.stateful_set == self.stateful_set)
    }

    fn accept_command(&self, reason: Reason) -> String {
        format!("kubectl annotate statefulset {} {}={reason}", self.stateful_set, ACCEPT_ANNOTATION)
    }
}

/// `host:port` of the agent that observes the members of the cluster.
fn first_broker_agent(cluster: &Cluster, namespace: &str) -> Option<String> {
    let pools = cluster.pools.iter().filter(|pool| pool.roles.is_broker());
    let first_nodes = pools.filter_map(|pool| Some((pool.nodes().next()?, &pool.service)));
    let ((pod, _), service) = first_nodes.min_by_key(|((_, node_id), _)| *node_id)?;
    Some(format!("{pod}.{service}.{namespace}.svc:{}", cluster.agent.port))
}

/// Refuses to move the ordinals of a StatefulSet away from those of its pool, which deletes pods as well.
pub(crate) fn check_ordinals(request: &AdmissionRequest, pool: &Pool) -> Result<(), InjectionRefusal> {
    let (name, found, wanted) = (&pool.stateful_set, first_ordinal(&request.object), pool.ordinals().start);
    if request.old_object.is_null() || found == first_ordinal(&request.old_object) || found == u64::from(wanted) {
        return Ok(());
    }
    let message = format!(
        "the ordinals of StatefulSet {name} would start at {found}, but the ordinals of its pool start at {wanted}"
    );
    Err(InjectionRefusal::new(Reason::NodeIdsChanged, message))
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::json;

    use super::*;
    use crate::base::HasReason;
    use crate::cluster;

    fn cluster(roles: &str, more: &str) -> Cluster {
        let settings = format!(
            "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\nclusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\n\
             kafkaVersion: 4.4.0\npools:\n- {{statefulSet: broker, roles: {roles}, replicas: 3}}\n\
             - {{statefulSet: other, roles: [controller], replicas: 1, nodeIds: {{first: 1000}}}}\n{more}"
        );
        cluster::parse_settings("cluster.yaml", settings.as_bytes()).unwrap()
    }

    /// The agents to query if a StatefulSet with ordinals from 10 on is scaled from 5 replicas to 3.
    fn agents(roles: &str, stored_accept: &str, new_accept: &str) -> Result<Vec<String>, Reason> {
        let set = |replicas: u32, accept: &str| {
            let pod = json!({"annotations": {"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": "events"}});
            json!({
                "metadata": {"name": "broker", "annotations": {"kraftlet.dev/accept": accept}},
                "spec": {
                    "replicas": replicas, "serviceName": "events", "ordinals": {"start": 10},
                    "template": {"metadata": pod},
                },
            })
        };
        let (object, stored) = (set(3, new_accept), set(5, stored_accept));
        let request =
            json!({"uid": "1", "resource": {"resource": "statefulsets"}, "object": object, "oldObject": stored});
        let change = ScaleDown::of(&serde_json::from_value(request).unwrap());
        let managed = ManagedStatefulSet::of(&StatefulSet::deserialize(&stored).unwrap());
        let Some((change, managed)) = change.zip(managed) else { return Ok(Vec::new()) };
        let pods = change.removed_pods(&managed, &cluster(&format!("[{roles}]"), ""), "prod");
        Ok(pods.map_err(|refusal| refusal.reason())?.map(|pod| pod.agent).collect())
    }

    #[test]
    fn drain_is_started_only_if_the_settings_allow_it() {
        let set = ManagedStatefulSet {
            config_map: String::new(),
            retention: ClaimRetention::Retain,
            service: String::new(),
            first_ordinal: 0,
            replicas: 5,
            accepts_undrained: false,
        };
        for (limit, mode, is_dry_run, want) in [
            (", maxReplicas: 5", "auto", false, Some(3)),
            (", maxReplicas: 5", "auto", true, None),
            (", maxReplicas: 5", "manual", false, None),
            ("", "auto", false, None),
        ] {
            let cluster = cluster(&format!("[broker]{limit}"), &format!("membership: {{scaleDown: {mode}}}"));
            let stateful_set = "broker".to_owned();
            let change = ScaleDown {
                stateful_set,
                before: 5,
                after: 3,
                accepts_undrained: false,
                is_dry_run,
                is_deletion: false,
            };
            let pods = change.removed_pods(&set, &cluster, "prod").unwrap();
            assert_eq!(Vec::from_iter(pods.map(|pod| pod.scale_down_to)), [want; 2], "{limit} {mode} {is_dry_run}");
        }
    }

    #[test]
    fn pod_of_a_deleted_pool_needs_its_agent() {
        let set = ManagedStatefulSet {
            config_map: String::new(),
            retention: ClaimRetention::Retain,
            service: String::new(),
            first_ordinal: 0,
            replicas: 5,
            accepts_undrained: false,
        };
        let stateful_set = "removed".to_owned();
        let change = ScaleDown {
            stateful_set,
            before: 1,
            after: 0,
            accepts_undrained: false,
            is_dry_run: false,
            is_deletion: true,
        };
        let pods = change.removed_pods(&set, &cluster("[broker]", ""), "prod").unwrap();
        assert_eq!(Vec::from_iter(pods.map(|pod| pod.if_absent)), [AbsentAgent::Refuse]);
    }

    #[test]
    fn removed_pods_are_checked_unless_that_is_accepted() {
        let want = ["broker-13.events.prod.svc:9640", "broker-14.events.prod.svc:9640"];
        assert_eq!(agents("broker", "", "").unwrap(), want);
        assert_eq!(agents("broker, controller", "", ""), Err(Reason::NodeNotDrained));
        for reason in ["NodeNotDrained", "ReplicasBelowSettings"] {
            assert_eq!(agents("broker, controller", reason, ""), Ok(vec![]));
            assert_eq!(agents("broker", "", reason), Ok(vec![]));
        }
    }
}
