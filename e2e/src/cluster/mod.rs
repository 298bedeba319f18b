//! A real Kafka cluster on loopback addresses. Each node runs the real `kraftlet init` and, if the case needs it,
//! `kraftlet sidecar`.
//!
//! [`TestCluster`] owns its processes and kills them when it is dropped.

pub mod spec;
pub mod addresses;
pub mod node;
pub mod files;
pub mod settings;
pub mod tools;
mod restarts;
pub mod snapshots;
pub mod recovery;
pub mod training;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use anyhow::{Context, Result, anyhow, ensure};
use kraftlet::cluster::ClusterIdentity;

use crate::cluster::addresses::AddressRange;
use crate::cluster::files::replace_file;
use crate::cluster::node::TestNode;
use crate::cluster::spec::{ClusterSpec, NodeLayout};
use crate::java_client::{JavaClient, KafkaClient};
use crate::process::{ProcessOutput, output_of};
use crate::testbed::Testbed;
use crate::testbed::programs::{BuildProfile, Programs};
use crate::testbed::release::KafkaRelease;
use crate::wait;

#[derive(Debug)]
pub struct TestCluster {
    /// Contains settings, disks, run folders and logs.
    pub folder: PathBuf,
    pub release: KafkaRelease,
    pub programs: Programs,
    pub addresses: AddressRange,
    /// By pod name.
    pub nodes: BTreeMap<String, TestNode>,
    java_client: OnceLock<JavaClient>,
}

impl TestCluster {
    /// Creates a cluster named `demo` with the settings of `kraftlet new-cluster`. Starts no process.
    pub fn from_spec(testbed: &Testbed, folder: &Path, spec: &ClusterSpec) -> Result<Self> {
        Self::from_spec_and_release(testbed, folder, spec, testbed.release(spec.release)?)
    }

    /// As [`Self::from_spec`], but with a prepared release instead of the one in the spec.
    pub fn from_spec_and_release(
        testbed: &Testbed,
        folder: &Path,
        spec: &ClusterSpec,
        release: KafkaRelease,
    ) -> Result<Self> {
        Self::empty(testbed, folder, release)?.with_new_settings(spec)
    }

    /// As [`Self::from_spec`], but with another binary of kraftlet than that of the testbed.
    pub fn of_binary(testbed: &Testbed, folder: &Path, spec: &ClusterSpec, kraftlet: PathBuf) -> Result<Self> {
        let mut cluster = Self::empty(testbed, folder, testbed.release(spec.release)?)?;
        cluster.programs = Programs { kraftlet };
        cluster.with_new_settings(spec)
    }

    /// With the binary of the dev profile, because the faults are preloaded libraries and that of the release is static.
    /// `KRAFTLET_FAULT_BINARY` may have the path of another one, such as an earlier release.
    pub fn for_faults(testbed: &Testbed, folder: &Path, spec: &ClusterSpec) -> Result<Self> {
        let binary = match std::env::var_os("KRAFTLET_FAULT_BINARY") {
            Some(binary) => binary.into(),
            None => testbed.binary(BuildProfile::Dev)?,
        };
        Self::of_binary(testbed, folder, spec, binary)
    }

    fn with_new_settings(mut self, spec: &ClusterSpec) -> Result<Self> {
        let mut command = self.programs.command(&["new-cluster", "--name", "demo", "--local"]);
        command.arg(&self.folder).args(spec.flags());
        command.args(["--kafka-version", &self.release.version]);
        let settings = with_addresses(&output_of(&mut command)?, &self.addresses)?;
        fs::write(self.settings_file(), settings)?;
        let pods = |pool: &str, count: u32| (0..count).map(|ordinal| format!("{pool}-{ordinal}")).collect();
        match spec.layout {
            NodeLayout::Combined => self.add_pods(pods("demo", spec.replicas)),
            NodeLayout::Dedicated => {
                self.add_pods(pods("demo-controller", 3));
                self.add_pods(pods("demo-broker", spec.replicas));
            }
        }
        Ok(self)
    }

    /// Creates a cluster with these pods and without settings.
    pub fn with_pods(testbed: &Testbed, folder: &Path, release: &str, pods: Vec<String>) -> Result<Self> {
        let mut cluster = Self::empty(testbed, folder, testbed.release(release)?)?;
        cluster.add_pods(pods);
        Ok(cluster)
    }

    fn empty(testbed: &Testbed, folder: &Path, release: KafkaRelease) -> Result<Self> {
        fs::create_dir_all(folder)?;
        Ok(Self {
            folder: folder.to_owned(),
            release,
            programs: testbed.programs()?,
            addresses: AddressRange::claim()?,
            nodes: BTreeMap::new(),
            java_client: OnceLock::new(),
        })
    }

    /// Adds pods, which are not initialised yet.
    pub fn add_pods(&mut self, pods: Vec<String>) {
        for pod in pods {
            let node = TestNode::new(&self.folder, &pod);
            self.nodes.insert(pod, node);
        }
    }

    pub fn settings_file(&self) -> PathBuf {
        self.folder.join("cluster.yaml")
    }

    /// Edits the settings, which running sidecars read again and again. Fails if the edit changes nothing, because that
    /// is a mistake in the case.
    pub fn edit_settings(&self, edit: impl FnOnce(String) -> String) -> Result<()> {
        let before = fs::read_to_string(self.settings_file())?;
        let after = edit(before.clone());
        ensure!(after != before, "the edit does not change the settings:\n{before}");
        Ok(replace_file(&self.settings_file(), after)?)
    }

    /// Replaces the groups of `properties`, which must be the last key of the settings.
    pub fn set_properties(&self, groups: &str) -> Result<()> {
        self.edit_settings(|text| {
            let others = text.split("\nproperties: ").next().unwrap_or_default();
            format!("{others}\nproperties: {{{groups}}}\n")
        })
    }

    /// Sets `formed: true`, as the owner of a cluster does after its first start. From then on init formats an
    /// empty disk of a voter only after a check of the quorum.
    pub fn set_formed(&self) -> Result<()> {
        self.edit_settings(|text| text.replace("formed: false", "formed: true"))
    }

    /// Creates another cluster with one node in the folder `name`. Its CA is in the subfolder `ca`.
    pub fn create_other_cluster(&self, name: &str) -> Result<()> {
        let (folder, settings) = (self.folder.join(name), self.folder.join(format!("{name}.yaml")));
        let flags = ["new-cluster", "--name", name, "--replicas", "1", "--reload", "admin-api", "--local"];
        fs::write(&settings, output_of(self.programs.command(&flags).arg(folder))?)?;
        let mut init = self.programs.command(&["init", "--pod-name", &format!("{name}-0"), "--settings"]);
        output_of(init.arg(&settings)).map(drop)
    }

    /// Sorted by name.
    pub fn pods(&self) -> Vec<String> {
        self.nodes.keys().cloned().collect()
    }

    /// The pods with the role `broker`. Reads `server.properties`, so the nodes must be initialised.
    pub fn brokers(&self) -> Result<Vec<String>> {
        self.pods_with_role("broker")
    }

    pub fn controllers(&self) -> Result<Vec<String>> {
        self.pods_with_role("controller")
    }

    fn pods_with_role(&self, role: &str) -> Result<Vec<String>> {
        let mut pods = Vec::new();
        for (pod, node) in &self.nodes {
            if node.property("process.roles")?.split(',').any(|one| one == role) {
                pods.push(pod.clone());
            }
        }
        Ok(pods)
    }

    pub fn voter_ids(&self) -> Result<Vec<u32>> {
        self.controllers()?.iter().map(|pod| self.node(pod)?.id()).collect()
    }

    pub fn first_broker(&self) -> Result<&TestNode> {
        self.node(self.brokers()?.first().context("the cluster has no broker")?)
    }

    pub fn pod_of(&self, node_id: u32) -> Result<String> {
        let mut pods = self.nodes.iter();
        let found = pods.find(|(_, node)| node.id().is_ok_and(|id| id == node_id));
        found.map(|(pod, _)| pod.clone()).ok_or_else(|| anyhow!("no pod has node id {node_id}"))
    }

    pub fn node(&self, pod: &str) -> Result<&TestNode> {
        self.nodes.get(pod).with_context(|| format!("the cluster has no pod {pod}"))
    }

    pub fn node_mut(&mut self, pod: &str) -> Result<&mut TestNode> {
        self.nodes.get_mut(pod).with_context(|| format!("the cluster has no pod {pod}"))
    }

    /// Runs `kraftlet init` for a pod with additional environment variables. Returns any exit code.
    pub fn try_init(&mut self, pod: &str, settings: &Path, environment: &[(&str, &str)]) -> Result<ProcessOutput> {
        let mut command = self.kraftlet_command(pod);
        command.arg("init").arg("--settings").arg(settings).envs(environment.iter().copied());
        self.node_mut(pod)?.init(&mut command)
    }

    /// Runs `kraftlet init` for a pod until it succeeds. Retries only after exit code 1 (temporary, for example a
    /// timeout on a busy machine), as a kubelet does.
    pub fn init(&mut self, pod: &str) -> Result<ProcessOutput> {
        let settings = self.settings_file();
        let finished = wait::until(&format!("kraftlet init of {pod} succeeds"), || {
            let finished = self.try_init(pod, &settings, &[])?;
            ensure!(finished.code() != 1, "{}", finished.output());
            Ok(finished)
        })?;
        finished.require_success(&format!("kraftlet init of {pod}"))
    }

    /// Hides the lock of a running Kafka during `init`, for a case without a sidecar that has `init` install new stores.
    pub fn with_hidden_lock(&mut self, pod: &str, init: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        let node = self.node(pod)?;
        let lock = node.data_folder().join(".lock");
        let hidden = node.folder.join("hidden.lock");
        if !lock.exists() {
            return init(self);
        }
        fs::rename(&lock, &hidden)?;
        let result = init(self);
        fs::rename(&hidden, &lock)?;
        result
    }

    pub fn init_all(&mut self) -> Result<()> {
        self.pods().iter().try_for_each(|pod| self.init(pod).map(drop))
    }

    pub fn kraftlet_command(&self, pod: &str) -> Command {
        let mut command = self.programs.command(&[]);
        command.env("POD_NAME", pod).env("POD_NAMESPACE", "default");
        command
    }

    pub fn start_kafka(&mut self, pod: &str) -> Result<()> {
        self.start_kafka_with(pod, &[])
    }

    /// The `arguments` follow the file of properties.
    pub fn start_kafka_with(&mut self, pod: &str, arguments: &[&str]) -> Result<()> {
        let node = self.node(pod)?;
        let engine_class_path = node.engine_class_path();
        let mut command = self.release.server(engine_class_path.as_deref(), &node.properties_file(), &node.folder);
        self.node_mut(pod)?.kafka.start(command.args(arguments))
    }

    pub fn start_all(&mut self) -> Result<()> {
        self.pods().iter().try_for_each(|pod| self.start_kafka(pod))
    }

    pub fn start_sidecar(&mut self, pod: &str) -> Result<()> {
        let settings = self.settings_file();
        self.start_sidecar_with(pod, &settings)
    }

    /// Starts the sidecar of a pod with other settings than those of the cluster.
    pub fn start_sidecar_with(&mut self, pod: &str, settings: &Path) -> Result<()> {
        let mut command = self.kraftlet_command(pod);
        command.arg("sidecar").arg("--settings").arg(settings);
        self.node_mut(pod)?.sidecar.start(&mut command)
    }

    pub fn start_sidecars(&mut self) -> Result<()> {
        self.pods().iter().try_for_each(|pod| self.start_sidecar(pod))
    }

    /// Initialises and starts every node, and waits until all brokers are registered.
    pub fn bring_up(&mut self) -> Result<()> {
        self.init_all()?;
        self.start_all()?;
        self.wait_for_all_brokers()
    }

    /// Stops Kafka and then the sidecar, as the kubelet does when a pod is deleted.
    pub fn stop_pod(&mut self, pod: &str) -> Result<()> {
        let node = self.node_mut(pod)?;
        node.kafka.stop()?;
        node.sidecar.stop()
    }

    /// Runs init, and starts the sidecar and Kafka, as the kubelet does for a new pod.
    pub fn start_pod(&mut self, pod: &str) -> Result<()> {
        self.init(pod)?;
        self.start_sidecar(pod)?;
        self.start_kafka(pod)
    }

    pub fn wait_for_all_brokers(&self) -> Result<()> {
        self.wait_for_brokers(self.brokers()?.len())
    }

    /// Waits until this number of brokers is registered and unfenced. Fails at once if a node or a sidecar has ended.
    pub fn wait_for_brokers(&self, brokers: usize) -> Result<()> {
        self.wait_for_brokers_as(&self.client()?, brokers)
    }

    /// As [`Self::wait_for_brokers`], with another client configuration. Then records that the cluster has formed.
    pub fn wait_for_brokers_as(&self, client: &KafkaClient<'_>, brokers: usize) -> Result<()> {
        wait::poll(wait::DEADLINE, &format!("{brokers} brokers are registered"), || {
            self.check_processes_running()?;
            client.brokers_registered(brokers)
        })?;
        self.record_formation()
    }

    /// Leaves the cluster as one without a webhook.
    pub fn remove_record(&self) -> Result<()> {
        let file = self.record_file();
        if file.exists() { Ok(fs::remove_file(file)?) } else { Ok(()) }
    }

    fn record_file(&self) -> PathBuf {
        kraftlet::state::identity_file(&self.settings_file())
    }

    /// A stand-in for the webhook. A cluster to which kraftlet is only attached has no settings.
    fn record_formation(&self) -> Result<()> {
        let settings = fs::read_to_string(self.settings_file()).unwrap_or_default();
        let Some(id) = settings.lines().find_map(|line| line.strip_prefix("clusterId: ")) else { return Ok(()) };
        let file = self.record_file();
        fs::create_dir_all(file.parent().context("the record has no folder")?)?;
        Ok(replace_file(&file, ClusterIdentity::of_formed_cluster(id.parse()?).encode())?)
    }

    /// A client with the `client.properties` of the first broker.
    pub fn client(&self) -> Result<KafkaClient<'_>> {
        let properties = self.first_broker()?.run_folder().join("client.properties");
        Ok(KafkaClient { java: self.java_client()?, properties })
    }

    /// A client with changed `client.properties` of the first broker.
    pub fn client_with(&self, change: impl FnOnce(String) -> String) -> Result<KafkaClient<'_>> {
        let client = self.client()?;
        let properties = self.folder.join("changed-client.properties");
        fs::write(&properties, change(fs::read_to_string(&client.properties)?))?;
        Ok(KafkaClient { properties, ..client })
    }

    /// The JVM that handles all client requests of this cluster. It is started by the first call.
    pub fn java_client(&self) -> Result<&JavaClient> {
        if let Some(client) = self.java_client.get() {
            return Ok(client);
        }
        let client = JavaClient::start(&self.release, &self.folder.join("client.log"))?;
        Ok(self.java_client.get_or_init(|| client))
    }

    /// Stops the JVM of [`Self::java_client`]. The next call starts another one.
    pub fn stop_java_client(&mut self) -> Result<()> {
        self.java_client.take().map_or(Ok(()), JavaClient::stop)
    }

    pub fn check_processes_running(&self) -> Result<()> {
        self.nodes.values().try_for_each(TestNode::check_running)
    }
}

/// Replaces the loopback addresses that `kraftlet new-cluster` has chosen with those that this cluster has claimed.
fn with_addresses(settings: &str, addresses: &AddressRange) -> Result<String> {
    let proposed = settings.lines().find_map(|line| line.strip_prefix("host: \"127.")?.split(".{").next());
    let proposed = proposed
        .with_context(|| format!("the settings of kraftlet new-cluster contain no loopback addresses:\n{settings}"))?;
    Ok(settings.replace(&format!("127.{proposed}."), &format!("{}.", addresses.prefix)))
}
