//! The pods of a Kafka cluster for the plugin, which also needs their variables and volumes.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use crate::kubernetes::{CLUSTER_ANNOTATION, HOST_IP_VARIABLE, INIT_CONTAINER, PodName, list, quantity_bytes, text};
use crate::workloads::pod::Pod;

/// Its size has no limit, so webhook and signer do not use it.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(try_from = "Value")]
pub struct ClusterPod {
    pod: Pod,
    details: PodDetails,
    has_only_ipv6: bool,
    /// The last change through the subresource `resize`.
    resized_at: Option<Timestamp>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodDetails {
    containers: Vec<ContainerDetails>,
    init_containers: Vec<ContainerDetails>,
    volumes: Vec<PodVolume>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ContainerDetails {
    name: String,
    env: Vec<EnvironmentVariable>,
    volume_mounts: Vec<VolumeMount>,
    resources: Value,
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

/// The pods by namespace and cluster, sorted by StatefulSet and ordinal. Names that Kubernetes does not allow are
/// ignored, because they would become part of suggested commands.
pub fn pods_by_cluster(mut pods: Vec<ClusterPod>) -> BTreeMap<(String, String), Vec<ClusterPod>> {
    pods.sort_by_cached_key(|pod| pod.name().parse::<PodName>().ok());
    let mut clusters: BTreeMap<_, Vec<ClusterPod>> = BTreeMap::new();
    for pod in pods {
        let namespace = &pod.metadata.namespace;
        let Some(cluster) = &pod.metadata.labels.cluster else { continue };
        if [namespace, cluster, &pod.metadata.name].into_iter().all(|name| is_plain(name)) {
            clusters.entry((namespace.clone(), cluster.clone())).or_default().push(pod);
        }
    }
    clusters
}

/// Selects the cluster `wanted`, or the only one, among those of a namespace.
pub fn choose_cluster<T>(
    clusters: BTreeMap<(String, String), T>,
    wanted: Option<&str>,
    namespace: &str,
) -> Result<(String, T), String> {
    let mut clusters = BTreeMap::from_iter(clusters.into_iter().map(|((_, name), objects)| (name, objects)));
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
                "namespace {namespace} has no pod with the label {label}; select another namespace with -n. kubectl \
                 kraftlet status -A lists all clusters"
            )
        }
        Some(wanted) => format!("namespace {namespace} has no cluster {wanted}; it has {existing}"),
        None => format!("namespace {namespace} has several clusters ({existing}): select one with --cluster"),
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

    pub(crate) fn has_only_ipv6(&self) -> bool {
        self.has_only_ipv6
    }

    /// The name of a variable of Kafka's container that has this word in its value.
    pub(crate) fn kafka_variable_with(&self, word: &str) -> Option<&str> {
        let mut variables = self.kafka_details()?.env.iter();
        variables.find(|one| one.value.split_whitespace().any(|found| found == word)).map(|one| one.name.as_str())
    }

    /// `KAFKA_HEAP_OPTS` and the memory limit of Kafka's container, in bytes.
    pub(crate) fn heap_options_and_limit(&self) -> Option<(&str, f64)> {
        let kafka = self.kafka_details()?;
        let options = kafka.env.iter().rfind(|variable| variable.name == "KAFKA_HEAP_OPTS")?;
        Some((&options.value, quantity_bytes(kafka.resources.pointer("/limits/memory")?.as_str()?)?))
    }

    pub(crate) fn was_resized_while_kafka_ran(&self) -> bool {
        let started_at = self.kafka_container().and_then(|kafka| self.status.running_since(kafka));
        started_at.is_some() && started_at <= self.resized_at
    }

    /// The name of the volume with this path of Kafka's container, if that volume is deleted with the pod.
    pub fn temporary_volume(&self, path: &Path) -> Option<&str> {
        let kafka = self.kafka_details()?;
        let mounts = kafka.volume_mounts.iter().filter(|mount| path.starts_with(&mount.mount_path));
        let innermost = mounts.max_by_key(|mount| mount.mount_path.components().count())?;
        let volume = self.details.volumes.iter().find(|volume| volume.name == innermost.name)?;
        (volume.empty_dir.is_some() || volume.ephemeral.is_some()).then_some(volume.name.as_str())
    }

    /// The environment of `kraftlet init` in this pod, and the variables whose values the manifest does not have.
    pub fn environment(&self, namespace: &str) -> (BTreeMap<String, String>, Vec<String>) {
        let (mut known, mut unknown) = (BTreeMap::new(), Vec::new());
        let init = self.details.init_containers.iter().find(|one| one.name == INIT_CONTAINER);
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
            (HOST_IP_VARIABLE, self.status.host_ip.clone()),
            ("NODE_NAME", self.spec.node_name.clone()),
            ("POD_ZONE", self.zone().unwrap_or_default().to_owned()),
        ];
        known.extend(facts.map(|(name, value)| (name.to_owned(), value)));
        (known, unknown)
    }

    fn kafka_details(&self) -> Option<&ContainerDetails> {
        self.details.containers.iter().find(|one| Some(one.name.as_str()) == self.kafka_container())
    }
}

impl TryFrom<Value> for ClusterPod {
    type Error = serde_json::Error;

    fn try_from(pod: Value) -> Result<Self, Self::Error> {
        let details = pod.get("spec").map(PodDetails::deserialize).transpose()?.unwrap_or_default();
        let addresses = list(pod.get("status"), "podIPs");
        let is_ipv6 = |address: &Value| text(address, "ip").is_some_and(|ip| ip.contains(':'));
        let has_only_ipv6 = !addresses.is_empty() && addresses.iter().all(is_ipv6);
        let changes = list(pod.get("metadata"), "managedFields").iter();
        let resizes = changes.filter(|change| text(change, "subresource") == Some("resize"));
        let resized_at = resizes.filter_map(|change| text(change, "time")?.parse().ok()).max();
        Ok(Self { pod: Pod::deserialize(pod)?, details, has_only_ipv6, resized_at })
    }
}

impl Deref for ClusterPod {
    type Target = Pod;

    fn deref(&self) -> &Pod {
        &self.pod
    }
}

impl DerefMut for ClusterPod {
    fn deref_mut(&mut self) -> &mut Pod {
        &mut self.pod
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;
    use crate::base::system_time;
    use crate::workloads::testing::{pod, ready};

    fn of(cluster: &str, name: &str) -> ClusterPod {
        let mut pod = pod(name, ready());
        pod.metadata.labels.cluster = Some(cluster.to_owned());
        pod
    }

    #[test]
    fn cluster_name_is_needed_only_if_there_are_several() {
        let check = |pods: &[(&str, &str)], wanted: Option<&str>, want: Result<&str, &str>| {
            let pods = pods.iter().map(|(cluster, name)| of(cluster, name)).collect();
            let got = choose_cluster(pods_by_cluster(pods), wanted, "prod").map(|(name, pods)| {
                let pods: Vec<_> = pods.iter().map(ClusterPod::name).collect();
                format!("{name}: {}", pods.join(" "))
            });
            assert_eq!(got, want.map(str::to_owned).map_err(str::to_owned));
        };
        let one = [("events", "events-10"), ("events", "events-2"), ("events", "broker-0")];
        let two = [("events", "events-0"), ("logs", "logs-0")];
        check(&one, None, Ok("events: broker-0 events-2 events-10"));
        check(&two, Some("logs"), Ok("logs: logs-0"));
        check(&two, None, Err("namespace prod has several clusters (events, logs): select one with --cluster"));
        check(&two, Some("x"), Err("namespace prod has no cluster x; it has events, logs"));
        let none = "namespace prod has no pod with the label kraftlet.dev/cluster; select another namespace with -n. \
                    kubectl kraftlet status -A lists all clusters";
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
        leaving.metadata.deletion_timestamp = Some(system_time("2026-11-23T18:08:54Z".parse().unwrap()));
        assert_eq!(leaving.not_ready_reason().as_deref(), Some("it is being deleted"));
        let bare: ClusterPod = serde_json::from_value(json!({"metadata": {"name": "x-0"}})).unwrap();
        assert_eq!(bare.read_port(), Err("the pod has no container kraftlet; kraftlet was not injected".to_owned()));
    }
}
