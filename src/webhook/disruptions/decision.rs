//! Decides whether a disruption is admitted.
//!
//! 1. It is not checked if the pod has no agent or is down already, if a deletion is not part of a rolling update, or
//!    if an annotation accepts `DisruptionUnsafe`. A pod that is not ready may have the last replica in sync.
//! 2. The agent must report that its node is safe to stop. If it cannot tell, the pod stays, unless its machine is lost
//!    too or an annotation accepts `DisruptionUnchecked`.
//! 3. The pod must be able to start again, as far as webhook and agent can tell.
//! 4. The agent's observation may be half a minute old. So no pod that it depends on may be stopping, have just been
//!    admitted to stop, or have been replaced since then.
//! 5. Those pods have been ready for the `minReadySeconds` of the pod's StatefulSet.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use crate::base::{Reason, SteadyTime};
use crate::cluster::{CertificateConfig, Cluster};
use crate::kubernetes::{ACCEPT_ANNOTATION, PodName, lists};
use crate::manifest::InjectionRefusal;
use crate::quorum::MAX_CATCH_UP_TIME;
use crate::webhook::disruptions::admitted_stops::AdmittedStop;
use crate::webhook::disruptions::event_times::PodTimes;
use crate::webhook::disruptions::request::{Disruption, DisruptionKind};
use crate::webhook::disruptions::verdict::AgentVerdict;
use crate::workloads::{Pod, StatefulSet};

/// A disruption with the objects that it affects.
#[derive(Debug)]
pub(crate) struct DisruptionTarget<'a> {
    pub disruption: &'a Disruption,
    pub pod: Pod,
    /// `None` if the pod has another owner, or none.
    pub stateful_set: Option<StatefulSet>,
}

/// What the other pods of the cluster add to a refusal by the agent.
#[derive(Debug, Default)]
pub(crate) struct SiblingHints {
    broken_pod_advice: Option<String>,
    /// The time and the name of a pod that is stopping, or may still be catching up.
    last_restart: Option<(SystemTime, String)>,
}

/// The last step, for a pod that has passed the others.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SiblingCheck<'a> {
    pub target: &'a DisruptionTarget<'a>,
    pub verdict: &'a AgentVerdict,
    /// Without settings, the pod depends on all others of its cluster.
    pub settings: Option<&'a Cluster>,
    pub now: SteadyTime,
}

/// A pod that is not ready or is past its grace period, although its status shows a running Kafka. It may be on a lost
/// machine. If it still runs there, the other agents count it as a spare.
#[derive(Debug)]
pub(crate) struct PossiblyLostPod {
    name: String,
    is_deleted: bool,
    pub machine: String,
    pub agent: SocketAddr,
}

type DisruptionResult = Result<(), InjectionRefusal>;

/// A killed broker stays in the in-sync replicas for 9 s (`broker.session.timeout.ms`).
const FENCING_DELAY: Duration = Duration::from_secs(10);

impl DisruptionTarget<'_> {
    /// The part of [`Self::needs_check`] that can be decided before the StatefulSet is read.
    pub(crate) fn may_need_check(&self) -> bool {
        self.pod.has_agent() && self.pod.needs_stop_check() && !self.accepts(Reason::DisruptionUnsafe)
    }

    pub(crate) fn needs_check(&self) -> bool {
        self.may_need_check() && (self.disruption.kind == DisruptionKind::Eviction || self.is_rolling_update())
    }

    pub(crate) fn is_rolling_update(&self) -> bool {
        let is_updated = self.stateful_set.as_ref().is_some_and(|set| set.updates(&self.pod));
        self.disruption.kind == DisruptionKind::ControllerDeletion && is_updated
    }

    pub(crate) fn check_verdict(&self, verdict: &AgentVerdict, hints: &SiblingHints) -> DisruptionResult {
        let advice = hints.broken_pod_advice.as_deref().unwrap_or_default();
        match verdict {
            AgentVerdict::Safe { .. } => {
                let has_new_template = self.stateful_set.as_ref().is_some_and(|set| set.has_new_template(&self.pod));
                let cause = verdict.start_refusal(has_new_template, &self.pod.metadata.annotations.injected);
                cause.map_or(Ok(()), |cause| Err(self.not_replaceable(cause)))
            }
            AgentVerdict::MachineLost => Ok(()),
            AgentVerdict::Needed { cause, has_partitions } => {
                let Disruption { namespace, pod, .. } = self.disruption;
                // The webhook is in another pod, so the agent has only counted them.
                let command = format!("kubectl kraftlet status {pod} -n {namespace} -o json | grep partition");
                let cause =
                    if *has_partitions { &format!("{cause}. To see the partitions, run `{command}`") } else { cause };
                match &hints.last_restart {
                    Some((_, sibling)) if advice.is_empty() => {
                        Err(refusal_during_restart(self.disruption, cause, sibling))
                    }
                    _ => Err(refusal(self.disruption, Reason::DisruptionUnsafe, &format!("{cause}{advice}"))),
                }
            }
            AgentVerdict::NeededAfterLoss(cause) => {
                let next_step = "Waiting does not help: follow docs/runbooks.md#lost-metadata";
                Err(refusal_with(self.disruption, Reason::DisruptionUnsafe, cause, next_step))
            }
            AgentVerdict::Delayed(cause) => {
                Err(delay(self.disruption, Reason::DisruptionUnsafe, &format!("{cause}{advice}")))
            }
            AgentVerdict::Unknown(_) if self.accepts(Reason::DisruptionUnchecked) => Ok(()),
            AgentVerdict::Unknown(cause) => {
                Err(refusal(self.disruption, Reason::DisruptionUnchecked, &format!("{cause}{advice}")))
            }
        }
    }

    /// If `now` differs from the API server's clock, only the wording of a refusal changes.
    pub(crate) fn add_hints(&self, hints: &mut SiblingHints, sibling: &Pod, now: SystemTime) {
        if self.is_rolling_update() && hints.broken_pod_advice.is_none() {
            hints.broken_pod_advice = self.broken_pod_advice(sibling);
        }

        let name = &sibling.metadata.name;
        let changed_at = sibling.metadata.deletion_timestamp.or(sibling.metadata.creation_timestamp);
        let restarted_at = changed_at.filter(|at| *name != self.disruption.pod && now < *at + MAX_CATCH_UP_TIME);
        hints.last_restart = hints.last_restart.take().max(restarted_at.map(|at| (at, name.clone())));
    }

    /// The advice if the rolling update waits for `sibling`, which it may be meant to repair. The controller always
    /// deletes the outdated pod with the highest ordinal (`updateStatefulSet`), so it would never reach that one.
    fn broken_pod_advice(&self, sibling: &Pod) -> Option<String> {
        let set = self.stateful_set.as_ref()?;
        let name = &sibling.metadata.name;
        let is_broken = !sibling.is_ready() && sibling.metadata.deletion_timestamp.is_none();
        if !is_broken || !set.updates(sibling) || *name == self.disruption.pod {
            return None;
        }
        let preparation = if set.updates_when_deleted(sibling) {
            ""
        } else {
            "set spec.updateStrategy.rollingUpdate.partition of the StatefulSet to 0, and "
        };
        Some(format!(
            ". Pod {name} is not ready, and the update reaches it only after this pod. If the new template fixes \
             {name}, {preparation}delete it first: kubectl delete pod {name} -n {}",
            self.disruption.namespace
        ))
    }

    /// The ConfigMap with the settings of the pod that follows this one. `None` if that pod needs none, or if the
    /// StatefulSet is removing this one anyway.
    pub(crate) fn next_config_map(&self) -> Result<Option<&str>, InjectionRefusal> {
        if !self.pod.has_owner() {
            return Err(self.not_replaceable("it has no owner"));
        }
        if self.pod.stateful_set().is_none() {
            return Ok(self.pod.metadata.annotations.config_map());
        }
        Ok(self.stateful_set.as_ref().filter(|set| set.replaces(&self.pod)).and_then(StatefulSet::config_map))
    }

    pub(crate) fn not_replaceable(&self, cause: &str) -> InjectionRefusal {
        let next_step = "Fix that first: docs/reference/rules.md#pods-that-could-not-start-again";
        refusal_with(
            self.disruption,
            Reason::DisruptionUnsafe,
            &format!("it would fail to restart: {cause}"),
            next_step,
        )
    }

    fn accepts(&self, reason: Reason) -> bool {
        let of_set = self.stateful_set.iter().map(|set| &set.metadata.annotations.accept);
        let mut all = of_set.chain([&self.pod.metadata.annotations.accept, &self.disruption.accepted]);
        all.any(|accepted| lists(accepted, reason.name()))
    }
}

impl SiblingCheck<'_> {
    /// `sibling` is a pod of the same cluster.
    pub(crate) fn check_pod(&self, sibling: &Pod, times: PodTimes) -> DisruptionResult {
        let name = &sibling.metadata.name;
        if !self.depends_on(name) {
            return Ok(());
        }
        // On a lost machine, a pod remains after the end of its grace period. It must not block the others for ever.
        if times.grace_period_ends_at.is_some_and(|end| self.now < end) {
            return self.delay(&format!("pod {name} is stopping"));
        }
        let AgentVerdict::Safe { observed_at, .. } = self.verdict else { return Ok(()) };
        let changed_at = times.grace_period_ends_at.or(times.created_at);
        if changed_at.is_some_and(|changed_at| *observed_at < changed_at + FENCING_DELAY) {
            return self.delay(&format!("its agent has not observed the cluster since pod {name} was replaced"));
        }
        self.check_pause(name, times)
    }

    /// Clients cache the former address of a new pod, and their records wait if it becomes a leader meanwhile. Kubernetes
    /// applies `minReadySeconds` neither to evictions nor between StatefulSets.
    fn check_pause(&self, sibling: &str, times: PodTimes) -> DisruptionResult {
        let seconds = self.target.stateful_set.as_ref().map_or(0, |set| set.spec.min_ready_seconds);
        let ends_at = times.ready_since.map(|since| since + Duration::from_secs(seconds.into()));
        if seconds > 0 && ends_at.is_some_and(|end| self.now < end) {
            return self.delay(&format!("pod {sibling} has not been ready for {seconds} s (minReadySeconds)"));
        }
        Ok(())
    }

    pub(crate) fn possibly_lost(&self, sibling: &Pod) -> Option<PossiblyLostPod> {
        let name = sibling.metadata.name.clone();
        let is_deleted = sibling.metadata.deletion_timestamp.is_some();
        if (sibling.is_ready() && !is_deleted) || !sibling.is_kafka_running() || !self.depends_on(&name) {
            return None;
        }
        Some(PossiblyLostPod {
            name,
            is_deleted,
            machine: sibling.machine().to_owned(),
            agent: sibling.agent_address()?,
        })
    }

    /// For a pod whose agent accepts connections. After five minutes Kubernetes deletes the pods of a lost machine
    /// without a review, and the kubelet ends them as soon as it is back.
    pub(crate) fn check_running_pod(&self, sibling: &PossiblyLostPod, is_machine_ready: bool) -> DisruptionResult {
        let name = &sibling.name;
        if sibling.is_deleted {
            return self.refuse(&format!("pod {name} is stopping"));
        }
        if !is_machine_ready {
            return self
                .refuse(&format!("pod {name} still runs on a machine that is not ready, and may stop at any time"));
        }
        Ok(())
    }

    /// A PodDisruptionBudget can refuse what the webhook has admitted, again and again. Such a pod has to pause, because
    /// the others would never get their turn.
    pub(crate) fn check_admitted(&self, stops: &[AdmittedStop<SteadyTime>]) -> DisruptionResult {
        let own = self.own_stop(self.now);
        for stop in stops.iter().filter(|stop| stop.namespace == own.namespace && stop.cluster == own.cluster) {
            if stop.pod == own.pod && stop.is_stuck() {
                return self.refuse(
                    "its stop was admitted but has not happened, so other pods go first; check its PodDisruptionBudget",
                );
            }
            if self.depends_on(&stop.pod) && stop.may_be_stopping(self.now) {
                return self.delay(&format!("pod {} is about to stop", stop.pod));
            }
        }
        Ok(())
    }

    pub(crate) fn own_stop<Time: Copy>(&self, at: Time) -> AdmittedStop<Time> {
        let Disruption { namespace, pod, .. } = self.target.disruption;
        let cluster = self.target.pod.cluster().to_owned();
        let uid = Some(self.target.pod.metadata.uid.clone());
        AdmittedStop { namespace: namespace.clone(), cluster, pod: pod.clone(), uid, since: at, at }
    }

    /// The same rule as between agents (`src/quorum/stop/decision.rs`): controllers depend on each other, and so do brokers,
    /// except those of one rack without a common partition.
    fn depends_on(&self, other: &str) -> bool {
        let own = &self.target.disruption.pod;
        if other == own {
            return false;
        }
        let node = |pod: &str| {
            let pod: PodName = pod.parse().ok()?;
            let pool = self.settings?.pools.iter().find(|pool| pool.stateful_set == pod.stateful_set())?;
            Some((pool.roles, pool.node_id(pod.ordinal())?))
        };
        let Some(((own_roles, _), (roles, node_id))) = node(own).zip(node(other)) else { return true };
        let is_independent =
            matches!(self.verdict, AgentVerdict::Safe { may_stop_with, .. } if may_stop_with.contains(&node_id));
        let are_brokers = own_roles.is_broker() && roles.is_broker();
        (own_roles.is_controller() && roles.is_controller()) || (are_brokers && !is_independent)
    }

    fn delay(&self, cause: &str) -> DisruptionResult {
        Err(delay(self.target.disruption, Reason::DisruptionUnsafe, cause))
    }

    fn refuse(&self, cause: &str) -> DisruptionResult {
        Err(refusal(self.target.disruption, Reason::DisruptionUnsafe, cause))
    }
}

/// Whether a new pod gets a certificate from the signer that is installed with the webhook.
pub(crate) fn needs_installed_signer(cluster: &Cluster) -> bool {
    cluster.certificates.values().any(CertificateConfig::is_from_installed_signer)
}

/// The refusal if the webhook cannot read an object. The agent may know blockers, so an annotation that accepts
/// `DisruptionUnchecked` does not help.
pub(crate) fn unfinished_check(disruption: &Disruption, cause: &str) -> InjectionRefusal {
    let next_step = force_advice(disruption, Reason::DisruptionUnsafe);
    refusal_with(disruption, Reason::DisruptionUnchecked, cause, &next_step)
}

/// A refusal whose cause ends by itself.
pub(crate) fn delay(disruption: &Disruption, reason: Reason, cause: &str) -> InjectionRefusal {
    refusal_with(disruption, reason, cause, "This is temporary; try again")
}

/// A drain meets this at nearly every pod, and to force the stop then ends writes.
fn refusal_during_restart(disruption: &Disruption, cause: &str, sibling: &str) -> InjectionRefusal {
    let next_step = format!(
        "Wait for pod {sibling}, which is stopping or new. If this persists, see docs/how-to/restart-nodes.md#the-drain"
    );
    refusal_with(disruption, Reason::DisruptionUnsafe, cause, &next_step)
}

fn refusal(disruption: &Disruption, reason: Reason, cause: &str) -> InjectionRefusal {
    refusal_with(disruption, reason, cause, &force_advice(disruption, reason))
}

fn refusal_with(disruption: &Disruption, reason: Reason, cause: &str, next_step: &str) -> InjectionRefusal {
    let state = if reason == Reason::DisruptionUnsafe { "cannot stop yet" } else { "is not known to be safe to stop" };
    InjectionRefusal::new(reason, format!("pod {} {state}: {cause}. {next_step}", disruption.pod))
}

fn force_advice(disruption: &Disruption, accepted: Reason) -> String {
    let Disruption { namespace, pod, .. } = disruption;
    let command = format!("kubectl annotate pod {pod} -n {namespace} --overwrite {ACCEPT_ANNOTATION}={accepted}");
    format!("If waiting does not help, stop it anyway: {command}")
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::{Value, json};

    use super::*;
    use crate::base::HasReason;
    use crate::base::reporting::rfc3339;
    use crate::cluster;
    use crate::health::testing;
    use crate::health::testing::steady_at as at;
    use crate::kafka::NodeId;

    const NOW: u64 = 1000;
    const OBSERVED: u64 = 990;

    const ADMITTED: Option<Reason> = None;
    const UNSAFE: Option<Reason> = Some(Reason::DisruptionUnsafe);
    const UNCHECKED: Option<Reason> = Some(Reason::DisruptionUnchecked);

    fn time(second: u64) -> Value {
        json!(rfc3339(testing::at(second)).to_string())
    }

    /// The eviction of broker-1 in a rolling update, with another broker that has run for a long time.
    fn world() -> Value {
        let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "uid": "set", "controller": true});
        json!({
            "request": {
                "isDeletion": false, "accept": "", "hasSettings": true, "cluster": "events",
                "admitted": null, "admittedSince": NOW - 20, "admittedAt": NOW, "serverAheadSeconds": 0,
            },
            "pod": {
                "metadata": {
                    "name": "broker-1", "ownerReferences": [owner], "deletionTimestamp": null, "annotations": {},
                    "labels": {"kraftlet.dev/cluster": "events", "controller-revision-hash": "old"},
                },
                "spec": {"initContainers": [{"name": "kraftlet"}], "containers": [{"name": "kafka"}, {"name": "mesh"}]},
                "status": {
                    "phase": "Running", "conditions": [{"type": "Ready", "status": "True"}],
                    "containerStatuses": [
                        {"name": "kafka", "state": {"running": {}}}, {"name": "mesh", "state": {"running": {}}},
                    ],
                },
            },
            "set": {
                "metadata": {"uid": "set", "generation": 2, "deletionTimestamp": null, "annotations": {}},
                "spec": {"replicas": 3, "ordinals": {"start": 0}, "updateStrategy": {"type": "RollingUpdate"}},
                "status": {"observedGeneration": 2, "updateRevision": "new"},
            },
            "sibling": {"metadata": {"name": "broker-0", "creationTimestamp": time(0), "deletionTimestamp": null}},
        })
    }

    /// Checks the result after these changes of [`world`].
    fn check(verdict: &AgentVerdict, changes: &[(&str, Value)], want: Option<Reason>) {
        let mut world = world();
        for (pointer, value) in changes {
            *world.pointer_mut(pointer).unwrap() = value.clone();
        }
        let found = decide(verdict, &world).err().map(|refusal| refusal.reason());
        assert_eq!(found, want, "{verdict:?} {changes:?}");
    }

    fn decide(verdict: &AgentVerdict, world: &Value) -> DisruptionResult {
        let request = &world["request"];
        let text = |key: &str| request[key].as_str().unwrap_or_default().to_owned();
        let kind =
            if request["isDeletion"] == true { DisruptionKind::ControllerDeletion } else { DisruptionKind::Eviction };
        let (namespace, pod) = ("prod".to_owned(), world["pod"]["metadata"]["name"].as_str().unwrap().to_owned());
        let disruption =
            Disruption { kind, namespace, pod, accepted: text("accept"), is_dry_run: false, is_guarded: false };
        let pod = Pod::deserialize(&world["pod"]).unwrap();
        let stateful_set = Option::deserialize(&world["set"]).unwrap();
        let target = DisruptionTarget { disruption: &disruption, pod, stateful_set };
        if !target.needs_check() {
            return Ok(());
        }
        target.check_verdict(verdict, &SiblingHints::default())?;
        let settings = "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\n\
            clusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\nkafkaVersion: 4.4.0\npools:\n\
            - {statefulSet: broker, roles: [broker], replicas: 3}\n\
            - {statefulSet: controller, roles: [controller], replicas: 3, nodeIds: {first: 1000}}\n";
        let cluster = cluster::parse_settings("cluster.yaml", settings.as_bytes()).unwrap();
        let settings = (request["hasSettings"] == true).then_some(&cluster);
        let siblings = SiblingCheck { target: &target, verdict, settings, now: at(NOW) };
        let sibling = Pod::deserialize(&world["sibling"]).unwrap();
        let server_ahead = Duration::from_secs(request["serverAheadSeconds"].as_u64().unwrap());
        siblings.check_pod(&sibling, PodTimes::of(&sibling, |timestamp| (timestamp - server_ahead).into()))?;
        let time = |key: &str| at(request[key].as_u64().unwrap());
        let admitted = AdmittedStop {
            pod: text("admitted"),
            cluster: text("cluster"),
            since: time("admittedSince"),
            at: time("admittedAt"),
            ..siblings.own_stop(at(NOW))
        };
        siblings.check_admitted(&Vec::from_iter(request["admitted"].is_string().then_some(admitted)))
    }

    /// Broker 2 is in the same rack.
    fn safe() -> AgentVerdict {
        let may_stop_with = vec![NodeId::try_from(2).unwrap()];
        AgentVerdict::Safe { observed_at: at(OBSERVED), may_stop_with, notes: Vec::new() }
    }

    fn needed() -> AgentVerdict {
        AgentVerdict::Needed { cause: "orders-0".to_owned(), has_partitions: false }
    }

    fn unknown() -> AgentVerdict {
        AgentVerdict::Unknown("no response".to_owned())
    }

    #[test]
    fn only_a_safe_pod_or_a_lost_one_is_admitted() {
        for (verdict, want) in
            [(safe(), ADMITTED), (needed(), UNSAFE), (unknown(), UNCHECKED), (AgentVerdict::MachineLost, ADMITTED)]
        {
            check(&verdict, &[], want);
            check(&verdict, &[("/request/isDeletion", json!(true))], want);
        }
    }

    #[test]
    fn other_workloads_and_pods_that_are_down_pass() {
        let crashed = ("/pod/status/containerStatuses/0/state", json!({"waiting": {"reason": "CrashLoopBackOff"}}));
        let renamed = ("/pod/status/containerStatuses/0/name", json!("server"));
        let mounts = json!({"name": "server", "volumeMounts": [{"name": "kraftlet-run"}]});
        for (changes, want) in [
            (vec![("/pod/spec/initContainers", json!([]))], ADMITTED),
            (vec![("/pod/metadata/labels", json!({}))], ADMITTED),
            (vec![("/pod/status/phase", json!("Pending"))], ADMITTED),
            (vec![("/pod/status/phase", json!("Failed"))], ADMITTED),
            (vec![("/pod/metadata/deletionTimestamp", time(NOW))], ADMITTED),
            (vec![crashed.clone()], ADMITTED),
            (vec![crashed, renamed.clone(), ("/pod/spec/containers/0", mounts.clone())], ADMITTED),
            (vec![renamed, ("/pod/spec/containers/0", mounts)], UNSAFE),
            (vec![("/pod/status/containerStatuses/1/state", json!({}))], UNSAFE),
            (vec![("/pod/status/conditions/0/status", json!("False"))], UNSAFE),
            (vec![("/set", Value::Null)], UNSAFE),
        ] {
            check(&needed(), &changes, want);
        }
    }

    #[test]
    fn deletion_is_checked_only_in_a_rolling_update() {
        let updated = ("/set/status/updateRevision", json!("old"));
        for (changes, want) in [
            (vec![], UNSAFE),
            (vec![updated.clone()], ADMITTED),
            (vec![updated, ("/set/metadata/generation", json!(3))], UNSAFE),
            (vec![("/set/spec/replicas", json!(1))], ADMITTED),
            (vec![("/set/spec/ordinals/start", json!(2))], ADMITTED),
            (vec![("/set/spec/updateStrategy/type", json!("OnDelete"))], ADMITTED),
            (vec![("/set/metadata/deletionTimestamp", time(NOW))], ADMITTED),
            (vec![("/set/metadata/uid", json!("another"))], ADMITTED),
            (vec![("/set", Value::Null)], ADMITTED),
        ] {
            check(&needed(), &[changes, vec![("/request/isDeletion", json!(true))]].concat(), want);
        }
    }

    #[test]
    fn annotation_accepts_only_what_it_names() {
        let stopping = ("/sibling/metadata/deletionTimestamp", time(NOW + 1));
        for (reason, if_needed, if_unknown, if_stopping) in [
            ("CommandMismatch, DisruptionUnsafe", ADMITTED, ADMITTED, ADMITTED),
            ("DisruptionUnchecked", UNSAFE, ADMITTED, UNSAFE),
            ("NodeNotDrained", UNSAFE, UNCHECKED, UNCHECKED),
        ] {
            let annotations = json!({"kraftlet.dev/accept": reason});
            for accepted in [
                [("/pod/metadata/annotations", annotations.clone())],
                [("/set/metadata/annotations", annotations.clone())],
                [("/request/accept", json!(reason))],
            ] {
                check(&needed(), &accepted, if_needed);
                check(&unknown(), &accepted, if_unknown);
                check(&unknown(), &[accepted[0].clone(), stopping.clone()], if_stopping);
            }
        }
    }

    #[test]
    fn pod_waits_for_changes_that_its_agent_has_not_seen() {
        let deleted = |second| ("/sibling/metadata/deletionTimestamp", time(second));
        let created = |second| ("/sibling/metadata/creationTimestamp", time(second));
        let sibling = |name| ("/sibling/metadata/name", json!(name));
        let admitted = |name| ("/request/admitted", json!(name));
        for (changes, want) in [
            (vec![deleted(NOW + 300)], UNSAFE),
            (vec![deleted(OBSERVED - 9)], UNSAFE),
            (vec![deleted(OBSERVED - 10)], ADMITTED),
            (vec![created(OBSERVED - 9)], UNSAFE),
            (vec![created(OBSERVED - 10)], ADMITTED),
            (vec![created(NOW), sibling("broker-1")], ADMITTED),
            (vec![created(NOW), sibling("broker-2")], ADMITTED),
            (vec![created(NOW), sibling("broker-2"), ("/request/hasSettings", json!(false))], UNSAFE),
            (vec![created(NOW), sibling("controller-0")], ADMITTED),
            (vec![created(NOW), sibling("controller-0"), ("/pod/metadata/name", json!("controller-1"))], UNSAFE),
            (vec![created(NOW), sibling("removed-0")], UNSAFE),
            (vec![admitted("broker-0")], UNSAFE),
            (vec![admitted("broker-1")], ADMITTED),
            (vec![admitted("broker-2")], ADMITTED),
            (vec![admitted("broker-0"), ("/request/cluster", json!("audit"))], ADMITTED),
            (vec![admitted("broker-0"), ("/pod/status/conditions/0/status", json!("False"))], UNSAFE),
            (vec![admitted("broker-0"), ("/request/admittedAt", json!(NOW - 20))], ADMITTED),
            (vec![admitted("broker-1"), ("/request/admittedSince", json!(NOW - 29))], ADMITTED),
            (vec![admitted("broker-1"), ("/request/admittedSince", json!(NOW - 30))], UNSAFE),
        ] {
            check(&safe(), &changes, want);
        }
    }

    #[test]
    fn next_pod_waits_for_min_ready_seconds() {
        for (seconds, ready_at, want) in [(60, NOW - 59, UNSAFE), (60, NOW - 60, ADMITTED), (0, NOW + 5, ADMITTED)] {
            let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": time(ready_at)});
            let sibling = json!({"metadata": {"name": "broker-0"}, "status": {"conditions": [ready]}});
            check(
                &safe(),
                &[("/set/spec", json!({"replicas": 3, "minReadySeconds": seconds})), ("/sibling", sibling)],
                want,
            );
        }
    }

    #[test]
    fn min_ready_seconds_count_by_the_clock_of_the_api_server() {
        for (ready_at, want) in [(NOW + 3600 - 59, UNSAFE), (NOW + 3600 - 60, ADMITTED)] {
            let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": time(ready_at)});
            let changes = [
                ("/set/spec", json!({"replicas": 3, "minReadySeconds": 60})),
                ("/sibling", json!({"metadata": {"name": "broker-0"}, "status": {"conditions": [ready]}})),
                ("/request/serverAheadSeconds", json!(3600)),
            ];
            check(&safe(), &changes, want);
        }
    }
}
