//! The status of a pod: its addresses, the states of its containers, and why it does not run.

use std::net::IpAddr;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::PodIP;
use serde::Deserialize;

use crate::base::parse_time;
use crate::base::reporting::BoundedText;
use crate::kubernetes::{ContainerExit, ExitSequel};
use crate::workloads::bounded;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PodStatus {
    /// Pending, Running, Succeeded, Failed or Unknown.
    pub phase: String,
    /// Empty until the kubelet has reported it.
    #[serde(rename = "podIP")]
    pub pod_ip: String,
    /// The address of the pod's machine; empty until the kubelet has reported it.
    #[serde(rename = "hostIP")]
    pub host_ip: String,
    /// One address for each IP family.
    #[serde(rename = "podIPs")]
    pod_ips: Vec<PodIP>,
    #[serde(deserialize_with = "bounded::list")]
    conditions: Vec<PodCondition>,
    #[serde(deserialize_with = "bounded::list")]
    init_container_statuses: Vec<PodContainerStatus>,
    #[serde(deserialize_with = "bounded::list")]
    container_statuses: Vec<PodContainerStatus>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PodCondition {
    #[serde(deserialize_with = "bounded::name")]
    r#type: String,
    #[serde(deserialize_with = "bounded::name")]
    pub status: String,
    #[serde(deserialize_with = "bounded::name")]
    reason: String,
    #[serde(deserialize_with = "bounded::text")]
    message: String,
    pub last_transition_time: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodContainerStatus {
    name: String,
    state: PodContainerState,
    last_state: PodContainerState,
    restart_count: u32,
    ready: bool,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodContainerState {
    waiting: Option<ContainerStateDetails>,
    running: Option<ContainerStateDetails>,
    terminated: Option<ContainerStateDetails>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ContainerStateDetails {
    #[serde(deserialize_with = "bounded::name")]
    reason: String,
    #[serde(deserialize_with = "bounded::text")]
    message: String,
    exit_code: i32,
    started_at: Option<String>,
    finished_at: Option<String>,
}

impl PodStatus {
    pub fn addresses(&self) -> Vec<IpAddr> {
        self.pod_ips.iter().map(|one| &one.ip).chain([&self.pod_ip]).filter_map(|ip| ip.parse().ok()).collect()
    }

    pub fn has_ended(&self) -> bool {
        matches!(self.phase.as_str(), "Succeeded" | "Failed")
    }

    /// Whether any container has ever run. Before that, the kubelet waits for the certificates in the pod's volumes.
    pub(crate) fn has_run_container(&self) -> bool {
        let has_run = |one: &PodContainerStatus| {
            let states = [&one.state, &one.last_state];
            one.restart_count > 0 || states.iter().any(|state| state.running.is_some() || state.terminated.is_some())
        };
        self.statuses().any(has_run)
    }

    pub(crate) fn is_running(&self, container: &str) -> bool {
        self.statuses().any(|status| status.name == container && status.state.running.is_some())
    }

    /// Whether a container runs that is no init container.
    pub(crate) fn is_any_running(&self) -> bool {
        self.container_statuses.iter().any(|status| status.state.running.is_some())
    }

    pub(crate) fn ready_condition(&self) -> Option<&PodCondition> {
        self.conditions.iter().find(|condition| condition.r#type == "Ready")
    }

    /// Whether the kubelet reports every container as ready, and no readiness gate holds the pod.
    pub(crate) fn are_containers_ready(&self) -> bool {
        let is_gated = self.ready_condition().is_some_and(|ready| ready.reason == "ReadinessGatesNotReady");
        !is_gated
            && self.is_any_running()
            && self
                .statuses()
                .all(|one| one.ready || one.state.terminated.as_ref().is_some_and(|end| end.exit_code == 0))
    }

    pub(crate) fn running_since(&self, container: &str) -> Option<Timestamp> {
        let status = self.statuses().find(|status| status.name == container)?;
        status.state.running.as_ref()?.started_at.as_ref()?.parse().ok()
    }

    /// How a container has ended the last time; `None` if it never has.
    pub(crate) fn last_exit(&self, container: &str) -> Option<ContainerExit> {
        let status = self.statuses().find(|status| status.name == container)?;
        let (ended, sequel) = match &status.state.terminated {
            Some(ended) => (ended, ExitSequel::Terminated),
            None if status.state.running.is_some() => (status.last_state.terminated.as_ref()?, ExitSequel::Running),
            None => (status.last_state.terminated.as_ref()?, ExitSequel::Waiting),
        };
        Some(ContainerExit {
            container: container.to_owned(),
            exit_code: ended.exit_code,
            runtime_reason: ended.reason.clone(),
            message: ended.message.clone(),
            ended_at: ended.finished_at.as_deref().and_then(parse_time),
            restart_count: status.restart_count,
            sequel,
        })
    }

    pub(crate) fn not_running_reason(&self) -> String {
        let mut conditions = self.conditions.iter();
        let unscheduled = conditions.find(|one| one.r#type == "PodScheduled" && one.status == "False");
        self.stuck_container().unwrap_or_else(|| match unscheduled {
            Some(one) => format!("the pod is not scheduled: {}", BoundedText::new(&one.message)),
            None => format!("the pod is {}", BoundedText::new(&self.phase)),
        })
    }

    /// Describes the first container that should run but does not, with its last message.
    pub(crate) fn stuck_container(&self) -> Option<String> {
        let (PodContainerStatus { state, last_state, .. }, description) = self.statuses().find_map(|one| {
            // A container has one of three states: waiting, running or terminated.
            let description = match (&one.state.waiting, &one.state.terminated) {
                (Some(waiting), _) => format!("is waiting ({})", waiting.reason),
                (None, Some(ended)) if ended.exit_code != 0 => {
                    format!("terminated with exit code {}", ended.exit_code)
                }
                (None, _) => return None,
            };
            Some((one, format!("container {} {description}", one.name)))
        })?;
        let ended = state.terminated.as_ref().or(last_state.terminated.as_ref());
        // The termination log has kraftlet's error. Without it, the kubelet's message names a missing image or volume.
        let kubelet = state.waiting.as_ref().map(|one| one.message.as_str());
        let message = ended.map(|ended| ended.message.as_str()).filter(|one| !one.is_empty()).or(kubelet);
        let message = message.map(str::trim).filter(|one| !one.is_empty());
        let message = message.map(|message| format!(": {message}")).unwrap_or_default();
        // The kubelet and the container wrote these texts: `BoundedText` removes control characters.
        Some(BoundedText::new(format_args!("{description}{message}")).to_string())
    }

    /// The states of all containers, in the order in which they start.
    fn statuses(&self) -> impl Iterator<Item = &PodContainerStatus> {
        self.init_container_statuses.iter().chain(&self.container_statuses)
    }
}
