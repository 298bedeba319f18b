//! Decides which pod restarts next, and whether the previous one is ready again.
//!
//! Pods whose Kafka does not run go first, all at once: the others cannot stop without them. A pod that `init` holds is
//! never evicted, because its run folder has the notes that protect the records. Then brokers restart, then
//! the controllers, and the leader last. So the quorum keeps its leader while the
//! others restart, and there is one election in total instead of one for each controller. The leader may change
//! meanwhile, so it is determined again before each restart.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use serde_json::Value;

use crate::base::reporting::{BoundedText, HealthCondition};
use crate::base::{HasReason, error_chain, system_time};
use crate::health;
use crate::health::{AgentMode, LASTING_START_REFUSALS, Snapshot};
use crate::kubernetes::{ApiError, INIT_CONTAINER, list, text};
use crate::quorum::{ControllerStatus, QuorumState};
use crate::workloads::ClusterPod;

/// A pod, and the status that its agent reports.
#[derive(Debug, Clone)]
pub struct ObservedPod {
    pub pod: ClusterPod,
    /// The error explains why there is no status.
    pub status: Result<Snapshot, String>,
}

/// The next pods of `remaining`: one, or with `is_parallel` all brokers of a rack that may stop together. Empty if none
/// is left. The error is what the restart has to wait for.
pub(crate) fn next_pods(
    remaining: &BTreeSet<String>,
    found: &[ObservedPod],
    is_parallel: bool,
) -> Result<Vec<ClusterPod>, String> {
    let pods = found.iter().map(|one| &one.pod).filter(|pod| remaining.contains(pod.name()));
    let down = Vec::from_iter(pods.clone().filter(|pod| !pod.needs_stop_check() && !pod.is_held_by_init()).cloned());
    if !down.is_empty() {
        return Ok(down);
    }
    for pod in pods {
        check_not_held(pod)?;
    }

    let mut reported = reported_snapshots(remaining, found)?;
    reported.sort_by_key(|(_, snapshot)| restart_position(snapshot));
    let mut next: Vec<(&ObservedPod, &Snapshot)> = Vec::new();
    for (pod, one) in reported {
        if next.iter().all(|(_, other)| is_parallel && may_stop_with(one, other) && may_stop_with(other, one)) {
            next.push((pod, one));
        }
    }
    Ok(next.into_iter().map(|(one, _)| one.pod.clone()).collect())
}

/// A new pod has an empty run folder, so its `init` may start Kafka where this one has refused to.
pub(crate) fn check_not_held(pod: &ClusterPod) -> Result<(), String> {
    if !pod.is_held_by_init() {
        return Ok(());
    }
    let (name, state) = (pod.name(), pod.status.not_running_reason());
    Err(format!(
        "init is blocking the start of {name}, and replacing the pod would discard the reason: {state}; see the log of \
         its container {INIT_CONTAINER} for the next step"
    ))
}

/// The pods of `names` with a pending restart. The error names an agent that does not report that yet.
pub(crate) fn pending_restarts(names: &BTreeSet<String>, found: &[ObservedPod]) -> Result<BTreeSet<String>, String> {
    let mut pending = BTreeSet::new();
    for (one, snapshot) in reported_snapshots(names, found)? {
        let name = one.pod.name();
        if is_restart_pending(snapshot) {
            pending.insert(name.to_owned());
        } else if snapshot.restart_pending.is_none() && snapshot.agent.mode != AgentMode::Attached {
            let message = "has not yet compared the current settings with the settings that Kafka was started with";
            return Err(format!("the agent of {name} {message}"));
        }
    }
    Ok(pending)
}

/// The kubelet updates a ConfigMap in a pod within two minutes, and the agent reads it every ten seconds.
const MAX_SETTINGS_DELAY: Duration = Duration::from_secs(130);

/// Checks that a pod that reports no pending restart has the present settings. `config_map` is their object, in which
/// the API server records the time of each change. `now` is from the same clock.
pub(crate) fn check_settings_arrived(pod: &ClusterPod, config_map: &Value, now: SystemTime) -> Result<(), String> {
    let managers = list(config_map.get("metadata"), "managedFields").iter();
    let changed_at = managers.filter_map(|one| text(one, "time")?.parse::<Timestamp>().ok()).max();
    let Some(changed_at) = changed_at.filter(|at| pod.created_at().is_some_and(|created| created < *at)) else {
        return Ok(());
    };
    if now < system_time(changed_at) + MAX_SETTINGS_DELAY {
        let name = pod.name();
        return Err(format!("the settings were changed at {changed_at}, and take up to two minutes to reach {name}"));
    }
    Ok(())
}

/// Checks that all pods except those `stopping` exist and are ready. `before` are the pods when the restart began.
pub(crate) fn check_other_pods(
    stopping: &[ClusterPod],
    before: &[ClusterPod],
    pods: &[ClusterPod],
) -> Result<(), String> {
    for other in before.iter().map(ClusterPod::name).filter(|other| stopping.iter().all(|one| one.name() != *other)) {
        let pod = pods.iter().find(|pod| pod.name() == other).ok_or_else(|| not_replaced(other))?;
        if let Some(message) = pod.not_ready_reason() {
            return Err(format!("pod {other} is not ready: {message}"));
        }
    }
    Ok(())
}

/// Checks that no pod is missing. If that is unknown, a transient error is one to wait for. Without permission to read
/// StatefulSets, missing pods are detected only by the agents, which observe the quorum and the partitions.
pub(crate) fn check_missing(missing: Result<Vec<String>, ApiError>) -> Result<(), String> {
    match missing {
        Ok(missing) if missing.is_empty() => Ok(()),
        Ok(missing) => Err(missing.join("; ")),
        Err(error) if error.is_retryable() && !error.is_forbidden() => Err(error_chain(&error)),
        Err(_) => Ok(()),
    }
}

/// The message of the agent's condition that a new pod would not start with the mounted settings or certificates.
pub(crate) fn settings_refusal(snapshot: &Snapshot) -> Option<&BoundedText> {
    refusals_of_next_pod(snapshot).next().map(|condition| &condition.message)
}

/// Whether the settings or a record are the cause, and not only a mounted certificate.
pub(crate) fn has_refused_settings(snapshot: &Snapshot) -> bool {
    refusals_of_next_pod(snapshot)
        .any(|condition| LASTING_START_REFUSALS.iter().any(|reason| condition.reason == *reason))
}

/// The dry run of the next pod and the review of the eviction fail if the webhook does not know a key either.
fn refusals_of_next_pod(snapshot: &Snapshot) -> impl Iterator<Item = &HealthCondition> {
    let version = snapshot.agent.version.as_str();
    snapshot.start_refusals().filter(|condition| !health::is_refusal_of_newer_key(version, condition.message.as_str()))
}

/// Checks that a new pod has replaced the one with this uid, that it is ready, and that it reports a healthy quorum.
/// With `accepts_unknown`, an agent that cannot observe the quorum need not report one.
pub fn check_restarted(found: &ObservedPod, uid: &str, accepts_unknown: bool, now: SystemTime) -> Result<(), String> {
    if found.pod.metadata.uid == uid {
        return Err("the old pod is terminating".to_owned());
    }
    if let Some(message) = found.pod.not_ready_reason() {
        return Err(message);
    }
    let status = found.status.as_ref();
    let snapshot = status.map_err(|error| format!("its agent does not report a status: {error}"))?;
    match &snapshot.quorum {
        None => return Err("its agent has not observed the quorum yet".to_owned()),
        Some(quorum) if quorum.state == QuorumState::Healthy || (snapshot.cannot_observe && accepts_unknown) => {}
        Some(quorum) => return Err(format!("the quorum is {}: {}", quorum.state, quorum.message)),
    }
    // The kubelet reports a pod as ready until several probes have failed.
    let failures = health::readyz(snapshot, now).failures();
    if failures.is_empty() { Ok(()) } else { Err(failures.join("; ")) }
}

/// The status of each pod of `names`. It is an error if one is missing.
fn reported_snapshots<'a>(
    names: &BTreeSet<String>,
    found: &'a [ObservedPod],
) -> Result<Vec<(&'a ObservedPod, &'a Snapshot)>, String> {
    let mut reported = Vec::new();
    for name in names {
        let one = found.iter().find(|one| one.pod.name() == name).ok_or_else(|| not_replaced(name))?;
        let status = one.status.as_ref();
        let snapshot = status.map_err(|error| format!("the agent of {name} does not report a status: {error}"))?;
        reported.push((one, snapshot));
    }
    Ok(reported)
}

fn not_replaced(pod: &str) -> String {
    format!("pod {pod} does not exist; its replacement was not created yet")
}

/// Refused settings are not compared, but they differ from those that Kafka was started with.
fn is_restart_pending(snapshot: &Snapshot) -> bool {
    snapshot.is_restart_pending()
        || snapshot.start_refusals().next().is_some()
        || snapshot.channels.iter().any(|channel| channel.restart_needed_by.is_some())
}

fn may_stop_with(one: &Snapshot, other: &Snapshot) -> bool {
    !one.node.roles.is_controller() && one.stop.iter().any(|stop| stop.may_stop_with.contains(&other.node.node_id))
}

fn restart_position(snapshot: &Snapshot) -> (bool, bool, i32) {
    let is_leader = snapshot.controller.as_ref().is_some_and(|member| member.status == ControllerStatus::Leader);
    (snapshot.node.roles.is_controller(), is_leader, snapshot.node.node_id.get())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::base::Reason;
    use crate::base::reporting::ReasonText;
    use crate::cluster::ProcessRoles;
    use crate::health::testing::{at, full_snapshot};
    use crate::quorum::BrokerStatus;
    use crate::quorum::testing::node;
    use crate::workloads::testing::{pod, ready};

    fn found(name: &str, node_id: i32, roles: ProcessRoles, is_leader: bool) -> ObservedPod {
        let mut snapshot = full_snapshot();
        snapshot.node.node_id = node_id.try_into().unwrap();
        snapshot.node.roles = roles;
        snapshot.controller.as_mut().unwrap().status =
            if is_leader { ControllerStatus::Leader } else { ControllerStatus::CaughtUp };
        snapshot.quorum.as_mut().unwrap().state = QuorumState::Healthy;
        ObservedPod { pod: pod(name, ready()), status: Ok(snapshot) }
    }

    fn names(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|&name| name.to_owned()).collect()
    }

    fn next(remaining: &BTreeSet<String>, found: &[ObservedPod], is_parallel: bool) -> Result<String, String> {
        Ok(Vec::from_iter(next_pods(remaining, found, is_parallel)?.iter().map(ClusterPod::name)).join(" "))
    }

    #[test]
    fn key_of_a_newer_release_needs_and_permits_a_restart() {
        for (version, is_refused) in [("0.10.0", false), (env!("CARGO_PKG_VERSION"), true)] {
            let mut snapshot = full_snapshot();
            snapshot.set_changed_keys(None);
            snapshot.channels.clear();
            snapshot.agent.version = BoundedText::new(version);
            snapshot.conditions =
                vec![HealthCondition::new(Reason::SettingsRefused, "unknown key `manage`", at(0), at(0))];

            assert_eq!(settings_refusal(&snapshot).is_some(), is_refused);
            assert!(is_restart_pending(&snapshot));
        }
    }

    #[test]
    fn brokers_restart_together_if_all_agents_allow_it() {
        use ProcessRoles::{Broker, Combined};
        for (roles, is_parallel, lists, want) in [
            (Broker, true, [&[1, 2][..], &[0, 2], &[0, 1]], "0 1 2"),
            (Broker, true, [&[1, 2], &[0], &[0]], "0 1"),
            (Broker, true, [&[1, 2], &[], &[0]], "0 2"),
            (Broker, false, [&[1, 2], &[0, 2], &[0, 1]], "0"),
            (Combined, true, [&[1, 2], &[0, 2], &[0, 1]], "0"),
        ] {
            let mut all = [0, 1, 2].map(|id| found(&id.to_string(), id, roles, false));
            for (one, list) in all.iter_mut().zip(lists) {
                let stop = one.status.as_mut().unwrap().stop.as_mut().unwrap();
                stop.may_stop_with = list.iter().copied().map(node).collect();
            }
            assert_eq!(next(&names(&["0", "1", "2"]), &all, is_parallel).unwrap(), want, "{roles} {lists:?}");
        }
    }

    #[test]
    fn brokers_restart_first_and_the_leader_last() {
        use ProcessRoles::{Broker, Controller};
        let all = [
            found("controller-0", 0, Controller, true),
            found("controller-1", 1, Controller, false),
            found("broker-0", 100, Broker, false),
            found("broker-1", 101, Broker, false),
        ];
        let mut remaining = names(&["broker-0", "broker-1", "controller-0", "controller-1"]);
        for want in ["broker-0", "broker-1", "controller-1", "controller-0"] {
            assert_eq!(next(&remaining, &all, false).unwrap(), want);
            remaining.remove(want);
        }
        assert_eq!(next(&remaining, &all, false).unwrap(), "");
    }

    #[test]
    fn next_pod_is_unknown_until_all_remaining_pods_report() {
        let mut silent = found("events-1", 1, ProcessRoles::Combined, false);
        silent.status = Err("timeout".to_owned());
        let all = [found("events-0", 0, ProcessRoles::Combined, true), silent];
        let got = next(&names(&["events-0", "events-1"]), &all, false).unwrap_err();
        assert_eq!(got, "the agent of events-1 does not report a status: timeout");
        let got = next(&names(&["events-0", "events-2"]), &all, false).unwrap_err();
        assert_eq!(got, "pod events-2 does not exist; its replacement was not created yet");
        assert_eq!(next(&names(&["events-0"]), &all, false).unwrap(), "events-0");
    }

    #[test]
    fn restart_is_pending_for_changed_settings_or_certificates() {
        let mut all = [0, 1, 2].map(|id| found(&format!("events-{id}"), id, ProcessRoles::Combined, false));
        for one in &mut all {
            let snapshot = one.status.as_mut().unwrap();
            snapshot.set_changed_keys(Some(Vec::new()));
            snapshot.channels.iter_mut().for_each(|channel| channel.restart_needed_by = None);
        }
        let names = names(&["events-0", "events-1", "events-2"]);
        assert_eq!(pending_restarts(&names, &all), Ok(BTreeSet::new()));
        let changed = vec![BoundedText::new("log.retention.hours")];
        all[1].status.as_mut().unwrap().set_changed_keys(Some(changed));
        all[2].status.as_mut().unwrap().channels[0].restart_needed_by = Some(std::time::SystemTime::UNIX_EPOCH);
        let got = pending_restarts(&names, &all).unwrap();
        assert_eq!(got.iter().map(String::as_str).collect::<Vec<_>>(), ["events-1", "events-2"]);
        // Settings that were not compared yet may have changed.
        all[0].status.as_mut().unwrap().set_changed_keys(None);
        let want = "the agent of events-0 has not yet compared the current settings with the settings that Kafka was \
                    started with";
        assert_eq!(pending_restarts(&names, &all), Err(want.to_owned()));
        all[0].status.as_mut().unwrap().agent.mode = AgentMode::Attached;
        assert_eq!(pending_restarts(&names, &all), Ok(got));
        all[0].status = Err("timeout".to_owned());
        assert!(pending_restarts(&names, &all).is_err());
    }

    #[test]
    fn refused_settings_are_reported_as_a_condition() {
        let refused = "this pod cannot start again with its current settings: no pool has node 7";
        for (reasons, want) in [
            (vec![], None),
            (vec![("SourceNotRenewed", "the leaf is old")], None),
            (vec![("SettingsRefused", refused)], Some(refused)),
            (vec![("SourceNotRenewed", "the leaf is old"), ("SettingsRefused", refused)], Some(refused)),
        ] {
            let mut snapshot = full_snapshot();
            let condition = |(reason, message): (&'static str, &str)| HealthCondition {
                reason: reason.parse::<ReasonText>().unwrap(),
                message: BoundedText::new(message),
                since: snapshot.taken_at,
                deadline: snapshot.taken_at,
                remedy: None,
            };
            snapshot.conditions = reasons.into_iter().map(condition).collect();
            snapshot.channels.iter_mut().for_each(|channel| channel.restart_needed_by = None);
            snapshot.set_changed_keys(Some(Vec::new()));
            assert_eq!(settings_refusal(&snapshot).map(BoundedText::as_str), want);
            // The restart is pending too, so that the command reports the refusal.
            assert_eq!(is_restart_pending(&snapshot), want.is_some());
        }
    }

    #[test]
    fn restart_waits_until_missing_pods_are_known() {
        let missing = "StatefulSet events has 2 pods, expected 3".to_owned();
        assert_eq!(check_missing(Ok(Vec::new())), Ok(()));
        assert_eq!(check_missing(Ok(vec![missing.clone()])), Err(missing));
        assert_eq!(check_missing(Err(ApiError::from_response(403, b"no"))), Ok(()));
        assert!(check_missing(Err(ApiError::from_response(500, b"etcd is away"))).is_err());
    }

    #[test]
    fn no_pod_stops_while_another_is_missing() {
        let all = ["events-0", "events-1", "events-2"].map(|name| pod(name, ready()));
        let mut pods = all.to_vec();
        assert_eq!(check_other_pods(&all[..1], &all, &pods), Ok(()));
        pods[1].metadata.deletion_timestamp = Some(system_time("2026-11-23T18:08:54Z".parse().unwrap()));
        let want = "pod events-1 is not ready: it is being deleted";
        assert_eq!(check_other_pods(&all[..1], &all, &pods), Err(want.to_owned()));
        // The state of the stopping pods does not count.
        assert_eq!(check_other_pods(&all[1..], &all, &pods), Ok(()));
        pods.remove(1);
        let want = "pod events-1 does not exist; its replacement was not created yet";
        assert_eq!(check_other_pods(&all[..1], &all, &pods), Err(want.to_owned()));
    }

    #[test]
    fn restart_ends_when_the_new_pod_reports_a_healthy_quorum() {
        let combined = || found("events-0", 0, ProcessRoles::Combined, false);
        assert_eq!(check_restarted(&combined(), "another", false, at(60)), Ok(()));
        assert_eq!(
            check_restarted(&combined(), "uid-of-events-0", false, at(60)),
            Err("the old pod is terminating".to_owned())
        );
        let starting = ObservedPod { pod: pod("events-0", json!({"phase": "Pending"})), ..combined() };
        assert_eq!(check_restarted(&starting, "another", false, at(60)), Err("the pod is Pending".to_owned()));
        let change = |change: fn(&mut Snapshot)| {
            let mut found = combined();
            found.status.as_mut().map(change).unwrap();
            check_restarted(&found, "another", false, at(60))
        };
        let degraded = change(|one| one.quorum.as_mut().unwrap().state = QuorumState::Degraded);
        assert!(degraded.unwrap_err().starts_with("the quorum is Degraded: "));
        let not_observed = change(|one| one.quorum = None);
        assert_eq!(not_observed, Err("its agent has not observed the quorum yet".to_owned()));
        let attached = change(|one| {
            one.quorum = None;
            one.agent.mode = AgentMode::Attached;
        });
        assert_eq!(attached, not_observed);
        let starting = change(|one| one.broker.as_mut().unwrap().status = BrokerStatus::Starting);
        assert!(starting.unwrap_err().starts_with("broker: Starting: "));
    }
}
