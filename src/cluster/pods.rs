//! The pods of a Kafka cluster as the API server reports them: which exist, and why a pod is not ready.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::Deserialize;

use crate::base::reporting::BoundedText;
use crate::cluster::image::profile::ImageProfile;
use crate::kubernetes::{
    CLUSTER_ANNOTATION, CONTAINER_ANNOTATION, ContainerExit, ExitSequel, INIT_CONTAINER, ObjectMeta, PodName,
    SIDECAR_CONTAINER, ZONE_ANNOTATION, ZONE_LABEL,
};

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct ClusterPod {
    pub metadata: ObjectMeta,
    spec: ClusterPodSpec,
    status: ClusterPodStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ClusterPodSpec {
    node_name: String,
    containers: Vec<Container>,
    init_containers: Vec<Container>,
    volumes: Vec<PodVolume>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodVolume {
    name: String,
    empty_dir: Option<serde::de::IgnoredAny>,
    ephemeral: Option<serde::de::IgnoredAny>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct VolumeMount {
    name: String,
    mount_path: PathBuf,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    name: String,
    image: String,
    ports: Vec<ContainerPort>,
    env: Vec<EnvironmentVariable>,
    volume_mounts: Vec<VolumeMount>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct EnvironmentVariable {
    name: String,
    value: String,
    value_from: Option<serde::de::IgnoredAny>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ContainerPort {
    name: String,
    container_port: u16,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ClusterPodStatus {
    #[serde(rename = "podIP")]
    pod_ip: String,
    phase: String,
    conditions: Vec<ClusterPodCondition>,
    init_container_statuses: Vec<PodContainerStatus>,
    container_statuses: Vec<PodContainerStatus>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ClusterPodCondition {
    r#type: String,
    status: String,
    message: String,
    last_transition_time: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodContainerStatus {
    name: String,
    state: PodContainerState,
    last_state: PodContainerState,
    restart_count: u32,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct PodContainerState {
    waiting: Option<ContainerStateDetails>,
    running: Option<serde::de::IgnoredAny>,
    terminated: Option<ContainerStateDetails>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ContainerStateDetails {
    reason: String,
    message: String,
    exit_code: i32,
    finished_at: Option<String>,
}

/// The default port for status requests, if the pod has no named port for them.
const DEFAULT_READ_PORT: u16 = 9640;

/// The pods by namespace and cluster, sorted by StatefulSet and ordinal. Names that Kubernetes does not allow are
/// ignored, because they would become part of suggested commands.
pub fn pods_by_cluster(mut pods: Vec<ClusterPod>) -> BTreeMap<(String, String), Vec<ClusterPod>> {
    pods.sort_by_cached_key(|pod| pod.name().parse::<PodName>().ok());
    let mut clusters: BTreeMap<_, Vec<ClusterPod>> = BTreeMap::new();
    for pod in pods {
        let ObjectMeta { namespace, name, labels, .. } = &pod.metadata;
        let Some(cluster) = labels.get(CLUSTER_ANNOTATION) else { continue };
        if [namespace, cluster, name].into_iter().all(|name| is_plain(name)) {
            clusters.entry((namespace.clone(), cluster.clone())).or_default().push(pod);
        }
    }
    clusters
}

/// Selects the cluster `wanted`, or the only one, from the pods of a namespace. Returns its name and its pods.
pub fn choose_cluster(
    pods: Vec<ClusterPod>,
    wanted: Option<&str>,
    namespace: &str,
) -> Result<(String, Vec<ClusterPod>), String> {
    let mut clusters: BTreeMap<_, _> =
        pods_by_cluster(pods).into_iter().map(|((_, name), pods)| (name, pods)).collect();
    let existing = Vec::from_iter(clusters.keys().cloned()).join(", ");
    let chosen = match wanted {
        Some(wanted) => clusters.remove_entry(wanted),
        None if clusters.len() > 1 => None,
        None => clusters.pop_first(),
    };
    chosen.ok_or_else(|| match wanted {
        _ if existing.is_empty() => {
            let label = CLUSTER_ANNOTATION;
            format!(
                "namespace {namespace} has no pod with the label {label}; select another one with -n. kubectl kraftlet \
                 status -A lists all clusters"
            )
        }
        Some(wanted) => format!("namespace {namespace} has no pod of cluster {wanted}; it has pods of {existing}"),
        None => format!("namespace {namespace} has the clusters {existing}; want one of them with --cluster"),
    })
}

/// Whether a text has only characters of names and label values.
fn is_plain(name: &str) -> bool {
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

impl ClusterPod {
    pub fn name(&self) -> &str {
        &self.metadata.name
    }

    pub fn created_at(&self) -> Option<Timestamp> {
        self.metadata.creation_timestamp.as_ref()?.parse().ok()
    }

    /// When the grace period of a pod that is being deleted ends.
    pub fn deletion_deadline(&self) -> Option<Timestamp> {
        self.metadata.deletion_timestamp.as_ref()?.parse().ok()
    }

    /// `None` if the pod is ready, or has no such condition yet.
    pub fn not_ready_since(&self) -> Option<Timestamp> {
        let condition = self.status.conditions.iter().find(|one| one.r#type == "Ready" && one.status != "True")?;
        condition.last_transition_time.as_ref()?.parse().ok()
    }

    /// Empty until the pod has one.
    pub fn ip(&self) -> &str {
        &self.status.pod_ip
    }

    /// The Kubernetes node; empty until the pod is scheduled.
    pub fn machine(&self) -> &str {
        &self.spec.node_name
    }

    /// The zone of its machine, if Kubernetes or the webhook has copied it to the pod.
    pub fn zone(&self) -> Option<&str> {
        let label = self.metadata.labels.get(ZONE_LABEL);
        label.or_else(|| self.metadata.annotations.get(ZONE_ANNOTATION)).map(String::as_str)
    }

    pub fn agent_image(&self) -> Option<&str> {
        self.agent().map(|agent| agent.image.as_str())
    }

    fn agent(&self) -> Option<&Container> {
        let mut containers = self.spec.init_containers.iter().chain(&self.spec.containers);
        containers.find(|one| one.name == SIDECAR_CONTAINER)
    }

    /// The port on which the pod's agent serves its status, or why the agent is not running.
    pub fn read_port(&self) -> Result<u16, String> {
        // The container and its port have the same name.
        let name = SIDECAR_CONTAINER;
        let Some(agent) = self.agent() else {
            return Err(format!("the pod has no container {name}; kraftlet was not injected"));
        };
        if !self.statuses().any(|one| one.name == name && one.state.running.is_some()) {
            return Err(self.not_running_reason());
        }
        let port = agent.ports.iter().find(|port| port.name == name);
        Ok(port.map_or(DEFAULT_READ_PORT, |port| port.container_port))
    }

    /// Why the pod is not ready; `None` if it is.
    pub fn not_ready_reason(&self) -> Option<String> {
        if self.metadata.deletion_timestamp.is_some() {
            return Some("it is being deleted".to_owned());
        }
        match self.status.conditions.iter().find(|one| one.r#type == "Ready") {
            Some(ready) if ready.status == "True" => None,
            Some(_) if self.status.phase == "Running" && self.stuck_container().is_none() => {
                Some("it is running but not ready".to_owned())
            }
            Some(_) | None => Some(self.not_running_reason()),
        }
    }

    fn not_running_reason(&self) -> String {
        let mut conditions = self.status.conditions.iter();
        let unscheduled = conditions.find(|one| one.r#type == "PodScheduled" && one.status == "False");
        self.stuck_container().unwrap_or_else(|| match unscheduled {
            Some(one) => format!("the pod is not scheduled: {}", BoundedText::new(&one.message)),
            None => format!("the pod is {}", BoundedText::new(&self.status.phase)),
        })
    }

    /// Describes the first container that should run but does not, with its last message.
    fn stuck_container(&self) -> Option<String> {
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

    /// The name of Kafka's container: the annotated one, `kafka`, one with an image of Kafka, or the first.
    pub fn kafka_container(&self) -> Option<&str> {
        let name = self.metadata.annotations.get(CONTAINER_ANNOTATION).map_or("kafka", String::as_str);
        let containers = &self.spec.containers;
        let by_name = containers.iter().find(|container| container.name == name);
        let by_image = containers.iter().find(|container| ImageProfile::of_image(&container.image).is_some());
        by_name.or(by_image).or(containers.first()).map(|container| container.name.as_str())
    }

    /// The name of the volume with this path of Kafka's container, if that volume is deleted with the pod.
    pub fn temporary_volume(&self, path: &Path) -> Option<&str> {
        let kafka = self.spec.containers.iter().find(|one| Some(one.name.as_str()) == self.kafka_container())?;
        let mounts = kafka.volume_mounts.iter().filter(|mount| path.starts_with(&mount.mount_path));
        let innermost = mounts.max_by_key(|mount| mount.mount_path.components().count())?;
        let volume = self.spec.volumes.iter().find(|volume| volume.name == innermost.name)?;
        (volume.empty_dir.is_some() || volume.ephemeral.is_some()).then_some(volume.name.as_str())
    }

    pub fn is_running(&self, container: &str) -> bool {
        self.statuses().any(|status| status.name == container && status.state.running.is_some())
    }

    /// How a container has ended the last time; `None` if it never has.
    pub fn last_exit(&self, container: &str) -> Option<ContainerExit> {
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
            ended_at: ended.finished_at.as_ref().and_then(|time| time.parse::<Timestamp>().ok()).map(Into::into),
            restart_count: status.restart_count,
            sequel,
        })
    }

    /// The environment of `kraftlet init` in this pod, and the variables whose values the manifest does not have.
    pub fn environment(&self, namespace: &str) -> (BTreeMap<String, String>, Vec<String>) {
        let (mut known, mut unknown) = (BTreeMap::new(), Vec::new());
        let init = self.spec.init_containers.iter().find(|one| one.name == INIT_CONTAINER);
        for EnvironmentVariable { name, value, value_from } in init.into_iter().flat_map(|init| &init.env) {
            match value_from {
                None => drop(known.insert(name.clone(), value.clone())),
                Some(_) if name.starts_with("KAFKA_") => unknown.push(format!("variable {name}")),
                Some(_) => {}
            }
        }
        let facts = [
            ("POD_NAME", self.metadata.name.clone()),
            ("POD_NAMESPACE", namespace.to_owned()),
            ("POD_IP", self.status.pod_ip.clone()),
            ("NODE_NAME", self.spec.node_name.clone()),
            ("POD_ZONE", self.zone().unwrap_or_default().to_owned()),
        ];
        known.extend(facts.map(|(name, value)| (name.to_owned(), value)));
        (known, unknown)
    }

    /// The states of all containers, in the order in which they start.
    fn statuses(&self) -> impl Iterator<Item = &PodContainerStatus> {
        self.status.init_container_statuses.iter().chain(&self.status.container_statuses)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;
    use crate::cluster::testing::{pod, ready};

    fn of(cluster: &str, name: &str) -> ClusterPod {
        let mut pod = pod(name, ready());
        pod.metadata.labels.insert(CLUSTER_ANNOTATION.to_owned(), cluster.to_owned());
        pod
    }

    #[test]
    fn cluster_name_is_needed_only_if_there_are_several() {
        let check = |pods: &[(&str, &str)], wanted: Option<&str>, want: Result<&str, &str>| {
            let pods = pods.iter().map(|(cluster, name)| of(cluster, name)).collect();
            let got = choose_cluster(pods, wanted, "prod").map(|(name, pods)| {
                let pods: Vec<_> = pods.iter().map(ClusterPod::name).collect();
                format!("{name}: {}", pods.join(" "))
            });
            assert_eq!(got, want.map(str::to_owned).map_err(str::to_owned));
        };
        let one = [("events", "events-10"), ("events", "events-2"), ("events", "broker-0")];
        let two = [("events", "events-0"), ("logs", "logs-0")];
        check(&one, None, Ok("events: broker-0 events-2 events-10"));
        check(&two, Some("logs"), Ok("logs: logs-0"));
        check(&two, None, Err("namespace prod has the clusters events, logs; want one of them with --cluster"));
        check(&two, Some("x"), Err("namespace prod has no pod of cluster x; it has pods of events, logs"));
        let none = "namespace prod has no pod with the label kraftlet.dev/cluster; select another one with -n. kubectl kraftlet \
             status -A lists all clusters";
        check(&[], None, Err(none));
        check(&[], Some("events"), Err(none));
        let hostile = [("x; rm -r .", "x-0"), ("events", "events-0"), ("events", "events-1\u{1b}[2J")];
        check(&hostile, None, Ok("events: events-0"));
    }

    #[test]
    fn reason_of_a_pod_that_does_not_run_has_its_last_message() {
        let check = |status: Json, port: Result<u16, &str>, not_ready: Option<&str>| {
            let pod = pod("events-0", status);
            assert_eq!(pod.read_port(), port.map_err(str::to_owned));
            assert_eq!(pod.not_ready_reason().as_deref(), not_ready);
        };
        check(ready(), Ok(9740), None);
        let mut starting = ready();
        starting["conditions"][0]["status"] = json!("False");
        check(starting, Ok(9740), Some("it is running but not ready"));
        let why = "the pod is not scheduled: 0/3 nodes are available";
        let unscheduled = json!({
            "phase": "Pending",
            "conditions": [{"type": "PodScheduled", "status": "False", "message": "0/3 nodes are available"}],
        });
        check(unscheduled, Err(why), Some(why));
        let refused = "container kraftlet-init is waiting (CrashLoopBackOff): error: /data is full [DiskFull]";
        let init = json!({
            "phase": "Pending",
            "conditions": [{"type": "Ready", "status": "False"}],
            "initContainerStatuses": [{
                "name": "kraftlet-init",
                "state": {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 5m0s"}},
                "lastState": {"terminated": {
                    "exitCode": 2, "reason": "Error", "message": "error: /data is full [DiskFull]\n",
                }},
            }, {"name": "kraftlet", "state": {"waiting": {"reason": "PodInitializing"}}}],
        });
        check(init, Err(refused), Some(refused));
        let hostile = json!({
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": "False"}],
            "containerStatuses": [{"name": "kafka\u{1b}[2J", "state": {"terminated": {
                "exitCode": 1, "message": "no space\u{1b}[2J\nleft",
            }}}],
        });
        let why = "container kafka [2J terminated with exit code 1: no space [2J left";
        assert_eq!(pod("events-0", hostile).not_ready_reason().as_deref(), Some(why));
        let mut crashed = ready();
        crashed["conditions"][0]["status"] = json!("False");
        crashed["containerStatuses"][0]["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        check(crashed, Ok(9740), Some("container kafka is waiting (CrashLoopBackOff)"));
        let mut leaving = pod("events-0", ready());
        leaving.metadata.deletion_timestamp = Some("2026-11-23T18:08:54Z".to_owned());
        assert_eq!(leaving.not_ready_reason().as_deref(), Some("it is being deleted"));
        let bare: ClusterPod = serde_json::from_value(json!({"metadata": {"name": "x-0"}})).unwrap();
        assert_eq!(bare.read_port(), Err("the pod has no container kraftlet; kraftlet was not injected".to_owned()));
    }
}
