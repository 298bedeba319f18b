//! A real Kubernetes, in network namespaces without outside access. It has one machine, to which a case can add workers.
//! Several of them can run at the same time.

pub mod network;
pub mod certificates;
pub mod machine;
pub mod node;
pub mod disks;
pub mod workers;
pub mod images;
pub mod image_store;
pub mod manifests;
pub mod kafka;
pub mod volumes;
pub mod chart;
pub mod own_manifests;
pub mod production;
pub mod pet_set;
pub mod stand_ins;
pub mod velero;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::kubernetes::image_store::ImageStore;
use crate::kubernetes::machine::{KubernetesDelays, KubernetesMachine};
use crate::kubernetes::network::ClusterAddresses;
use crate::kubernetes::node::KubernetesNode;
use crate::machine::kubernetes_programs::KubernetesRelease;
use crate::process::{
    COMMAND_DEADLINE, ProcessOutput, output_of, output_within, own_peak_kb, resident_kb, run_within, tail,
};
use crate::repository;
use crate::testbed::context::CaseContext;
use crate::testbed::programs::BuildProfile;

/// The namespace of webhook and signer.
pub const SYSTEM_NAMESPACE: &str = "kraftlet-system";

/// The version of Kafka in the examples. Every cluster has its image.
pub const KAFKA_VERSION: &str = "4.4.0";

/// The resident memory of a pod of webhook or signer.
#[derive(Debug, Clone)]
pub struct MemoryUse {
    pub pod_name: String,
    /// The highest value since the start. The pages of the binary count only for the release, because the unoptimised
    /// code of the dev profile alone takes over 50 MiB.
    pub peak_mib: f64,
    pub limit_mib: f64,
}

/// What distinguishes the clusters of the cases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KubernetesSetup {
    pub release: KubernetesRelease,
    /// By default that of the run.
    pub profile: Option<BuildProfile>,
    pub delays: KubernetesDelays,
    pub addresses: ClusterAddresses,
}

#[derive(Debug)]
pub struct KubernetesCluster {
    /// They are dropped before the control plane, which removes their folders and network namespaces.
    pub workers: Vec<KubernetesMachine>,
    pub node: KubernetesNode,
    /// The binary under test, which is also in the image.
    pub kraftlet: PathBuf,
    pub profile: BuildProfile,
    image_store: ImageStore,
}

impl KubernetesCluster {
    /// Builds binaries and images, and starts the cluster. kraftlet is not installed yet.
    pub fn start(context: &CaseContext<'_>, setup: KubernetesSetup) -> Result<Self> {
        let profile = setup.profile.unwrap_or(context.testbed.profile);
        let kraftlet = context.testbed.binary(profile)?;
        let image = match profile {
            BuildProfile::Dev => images::kraftlet_dev(context)?,
            BuildProfile::Release => images::kraftlet_release(context)?,
        };

        let node = KubernetesNode::start(context, setup)?;
        let image_store = ImageStore::prepare(context, &image, &node.machine)?;
        image_store.copy_to(&node.machine)?;
        node.machine.switch_on()?;
        context.note("Kubernetes is ready");
        Ok(Self { workers: Vec::new(), node, kraftlet, profile, image_store })
    }

    /// Applies manifests/install and waits until its Deployments are available.
    pub fn install(&self, context: &CaseContext<'_>) -> Result<()> {
        self.kubectl(&["apply", "-f", &repository().join("manifests/namespaces.yaml").display().to_string()])?;
        let folder = repository().join("e2e/kubernetes/install");
        self.kubectl(&["apply", "-k", &folder.display().to_string()])?;
        let status = ["-n", SYSTEM_NAMESPACE, "rollout", "status", "deployment", "--timeout", "300s"];
        let available = self.kubectl(&status).inspect_err(|_| context.note(self.pods_and_logs(SYSTEM_NAMESPACE)));
        available.context("the Deployments of manifests/install are not available").map(drop)
    }

    /// Runs kubectl and returns its standard output. Fails if kubectl fails.
    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        output_within(&mut self.node.kubectl(arguments), kubectl_deadline(arguments))
    }

    /// A field of an object, by JSONPath.
    pub fn field(&self, namespace: &str, kind: &str, name: &str, path: &str) -> Result<String> {
        self.kubectl(&["-n", namespace, "get", kind, name, "-o", &format!("jsonpath={path}")])
    }

    /// Runs kubectl with `input` as standard input. Returns any exit code.
    pub fn kubectl_with(&self, arguments: &[&str], input: &str) -> Result<ProcessOutput> {
        run_within(&mut self.node.kubectl(arguments), input, kubectl_deadline(arguments))
    }

    pub fn machines(&self) -> impl Iterator<Item = &KubernetesMachine> {
        [&self.node.machine].into_iter().chain(&self.workers)
    }

    pub fn machine(&self, name: &str) -> Result<&KubernetesMachine> {
        self.machines().find(|machine| machine.name == name).with_context(|| format!("there is no machine {name:?}"))
    }

    pub fn process_of(&self, container_id: &str) -> Result<u32> {
        let found = self.machines().find_map(|machine| machine.process_of(container_id));
        found.with_context(|| format!("container {container_id} is not running"))
    }

    pub fn kill_container(&self, container_id: &str) -> Result<()> {
        let process = Pid::from_raw(self.process_of(container_id)?.cast_signed());
        Ok(kill(process, Signal::SIGKILL)?)
    }

    /// The memory of each pod of webhook and signer that is not being deleted. Fails if a container was restarted, as
    /// after exceeding its limit.
    pub fn system_memory(&self) -> Result<Vec<MemoryUse>> {
        let pods = self.kubectl(&["-n", SYSTEM_NAMESPACE, "get", "pods", "-o", "json"])?;
        let pods: Value = serde_json::from_str(&pods)?;
        let memory_of = |pod: &Value| {
            let pod_name = pod["metadata"]["name"].as_str().context("a pod has no name")?.to_owned();
            let status = &pod["status"]["containerStatuses"][0];
            ensure!(status["restartCount"] == 0, "the container of {pod_name} was restarted: {status}");
            let limit = pod["spec"]["containers"][0]["resources"]["limits"]["memory"].as_str();
            let limit = limit.and_then(|limit| limit.strip_suffix("Mi"));
            let limit_mib: f64 = limit.with_context(|| format!("{pod_name} has no memory limit in Mi"))?.parse()?;
            let id = status["containerID"].as_str().context("a container has no id")?;
            let pid = self.process_of(id)?;
            let peak_kb = match self.profile {
                BuildProfile::Dev => own_peak_kb(pid)?,
                BuildProfile::Release => resident_kb(pid, "VmHWM")?,
            };
            Ok(MemoryUse { pod_name, peak_mib: peak_kb / 1024.0, limit_mib })
        };
        let all = pods["items"].as_array().into_iter().flatten();
        all.filter(|pod| pod["metadata"]["deletionTimestamp"].is_null()).map(memory_of).collect()
    }

    /// Copies the logs of Kubernetes, and those of the containers that the kubelets have not removed yet.
    pub fn save_logs(&self, folder: &Path) -> Result<()> {
        output_of(Command::new("cp").arg("--recursive").arg(self.node.folder.join("log")).arg(folder)).map(drop)
    }

    /// The pods and Events of a namespace and the ends of the logs, for error messages.
    pub fn pods_and_logs(&self, namespace: &str) -> String {
        let output_or_error = |arguments: &[&str]| self.kubectl(arguments).unwrap_or_else(|error| format!("{error:#}"));
        let mut text = output_or_error(&["-n", namespace, "get", "pods", "-o", "wide"]);
        text += &tail(&output_or_error(&["-n", namespace, "get", "events", "--sort-by=.lastTimestamp"]), 40);
        for pod in output_or_error(&["-n", namespace, "get", "pods", "-o", "name"]).lines() {
            let logs = output_or_error(&["-n", namespace, "logs", pod, "--all-containers", "--prefix", "--tail=25"]);
            text += &format!("\n--- {pod}\n{logs}");
        }
        text
    }
}

fn write_file(folder: &Path, name: &str, text: &str) -> Result<PathBuf> {
    let path = folder.join(name);
    fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(path)
}

/// The longest wait of kubectl without a timeout is that for a deleted pod, whose grace period is five minutes. `exec`
/// runs tools of any duration.
fn kubectl_deadline(arguments: &[&str]) -> Duration {
    let may_take_long = arguments.iter().any(|argument| *argument == "exec" || argument.starts_with("--timeout"));
    if may_take_long { COMMAND_DEADLINE } else { Duration::from_mins(7) }
}
