//! A stand-in for the kubelet and the StatefulSet controller. It runs the real `init`, agent and Kafka of each pod,
//! probes their readiness, calls the preStop hook of a deleted pod, and creates that pod again.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use kraftlet::kubernetes::{INIT_CONTAINER, SIDECAR_CONTAINER};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::agent::{AgentClient, READ_PORT};
use crate::api_stand_in::{PodSource, pod_object};
use crate::cluster::TestCluster;
use crate::cluster::node::engine_class_path;
use crate::faults::history::{Event, Recorder};
use crate::faults::processes::container::ProcessContainer;
use crate::faults::processes::network::Machines;
use crate::faults::processes::shims::FULL_HEAP_CLASS;
use crate::faults::steps::Container;
use crate::http_client::BlockingHttpClient;

pub struct KubeletStandIn {
    /// Has the settings, the folders and the programs, and starts no process itself.
    pub cluster: TestCluster,
    pub machines: Arc<Machines>,
    pub recorder: Recorder,
    pods: BTreeMap<String, Mutex<ProcessPod>>,
}

pub struct ProcessPod {
    /// Whether its StatefulSet has enough replicas to include it.
    pub is_wanted: bool,
    /// `None` while the pod does not exist.
    uid: Option<String>,
    created_at: Timestamp,
    deletion: Option<PodDeletion>,
    /// While its machine is off, the status that it last had.
    last_status: Option<Value>,
    probe_passed_at: Option<Instant>,
    init: ProcessContainer,
    agent: ProcessContainer,
    kafka: ProcessContainer,
}

struct PodDeletion {
    requested_at: Timestamp,
    kill_at: Instant,
    /// The preStop hook. Its result is the time at which it has permitted the stop, if it has.
    hook: Option<JoinHandle<Option<Duration>>>,
}

/// As in the probe that kraftlet injects: the timeout, and the time between the first and the third failure.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const NOT_READY_AFTER: Duration = Duration::from_secs(10);

const DEFAULT_GRACE_PERIOD_S: u64 = 300;

impl KubeletStandIn {
    /// No pod is wanted yet.
    pub fn new(cluster: TestCluster, machines: Machines) -> Self {
        let pod = |name: String| {
            let container = |container, ending| {
                ProcessContainer::new(container, cluster.folder.join(format!("{name}{ending}.log")))
            };
            let pod = ProcessPod {
                is_wanted: false,
                uid: None,
                created_at: Timestamp::now(),
                deletion: None,
                last_status: None,
                probe_passed_at: None,
                init: container(INIT_CONTAINER, ".init"),
                agent: container(SIDECAR_CONTAINER, ".sidecar"),
                kafka: container("kafka", ""),
            };
            (name, Mutex::new(pod))
        };
        let pods = cluster.pods().into_iter().map(pod).collect();
        Self { cluster, machines: Arc::new(machines), recorder: Recorder::start(), pods }
    }

    pub fn pod(&self, name: &str) -> Result<MutexGuard<'_, ProcessPod>> {
        let pod = self.pods.get(name).with_context(|| format!("there is no pod {name}"))?;
        Ok(pod.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The mount point of the pod's volume.
    pub fn disk(&self, name: &str) -> Result<PathBuf> {
        Ok(self.cluster.node(name)?.folder.join("disk"))
    }

    /// Brings the processes of a pod one step closer to what they should be.
    pub fn sync(&self, name: &str) -> Result<()> {
        let mut pod = self.pod(name)?;
        if pod.last_status.is_some() {
            return Ok(());
        }
        pod.init.reap();
        pod.agent.reap();
        if pod.kafka.reap() {
            self.recorder.record(Event::KafkaEnded(name.to_owned()));
        }
        if pod.deletion.is_some() {
            self.terminate(name, &mut pod);
        } else if pod.uid.is_some() {
            self.start_containers(name, &mut pod)?;
        } else if pod.is_wanted {
            self.clear_containers(name, &mut pod)?;
            pod.created_at = Timestamp::now();
            pod.uid = Some(format!("{name}-{}", pod.created_at.as_millisecond()));
        }
        Ok(())
    }

    pub fn probe_readiness(&self, name: &str) -> Result<()> {
        let kafka = self.pod(name)?.kafka.pid();
        if kafka.is_some() && self.passes(name, "/readyz") {
            let mut pod = self.pod(name)?;
            if pod.kafka.pid() == kafka {
                pod.probe_passed_at = Some(Instant::now());
            }
        }
        Ok(())
    }

    /// Whether the pod's agent responds with 200. The request does not pass the packet filter.
    pub fn passes(&self, name: &str, path: &str) -> bool {
        let client = BlockingHttpClient::new((Ipv4Addr::LOCALHOST, READ_PORT).into(), PROBE_TIMEOUT);
        let response = self.machines.enter(name, || Ok(client.get_on_new_connection(path)?));
        response.is_ok_and(|response| response.status == 200)
    }

    /// Kills a container, and keeps it from starting until [`ProcessContainer::is_held`] is reset.
    pub fn kill_and_hold(&self, name: &str, container: Container) -> Result<()> {
        let mut pod = self.pod(name)?;
        pod.container(container).is_held = true;
        if pod.container(container).kill() && container == Container::Kafka {
            self.recorder.record(Event::KafkaEnded(name.to_owned()));
        }
        Ok(())
    }

    /// Replaces the pod with one that has an empty disk, or this folder of the disk as its log directory.
    pub fn replace_disk(&self, name: &str, copy: Option<&Path>) -> Result<()> {
        let mut pod = self.pod(name)?;
        pod.kill_all();
        pod.uid = None;
        pod.deletion = None;
        self.recorder.record(Event::KafkaEnded(name.to_owned()));
        let log_dir = self.disk(name)?.join("log");
        if log_dir.exists() {
            fs::remove_dir_all(&log_dir)?;
        }
        if let Some(copy) = copy {
            fs::rename(copy, log_dir)?;
        }
        Ok(())
    }

    /// The end of Kafka is recorded only by [`Self::switch_on`], because nothing reports it until then.
    pub fn switch_off(&self, name: &str) -> Result<()> {
        let mut pod = self.pod(name)?;
        pod.last_status = Some(pod.container_statuses());
        pod.kill_all();
        Ok(())
    }

    pub fn switch_on(&self, name: &str) -> Result<()> {
        let mut pod = self.pod(name)?;
        pod.last_status = None;
        self.recorder.record(Event::KafkaEnded(name.to_owned()));
        self.clear_containers(name, &mut pod)
    }

    /// `kraftlet init` or `kraftlet sidecar` on the pod's machine.
    fn kraftlet(&self, name: &str, program: &str) -> Result<Command> {
        let mut command = self.cluster.kraftlet_command(name);
        command.env("POD_IP", self.machines.address(name).to_string());
        self.machines.command(name, command.args([program, "--settings"]).arg(self.cluster.settings_file()))
    }

    /// The run folder is a volume in memory.
    fn clear_containers(&self, name: &str, pod: &mut ProcessPod) -> Result<()> {
        for container in [&mut pod.init, &mut pod.agent, &mut pod.kafka] {
            container.reset();
        }
        let run_folder = self.cluster.node(name)?.run_folder();
        if run_folder.exists() {
            fs::remove_dir_all(run_folder)?;
        }
        Ok(())
    }

    fn start_containers(&self, name: &str, pod: &mut ProcessPod) -> Result<()> {
        if !pod.init.has_succeeded() {
            if pod.init.is_due() {
                pod.init.start(self.kraftlet(name, "init")?)?;
            }
            return Ok(());
        }
        if pod.agent.is_due() {
            pod.agent.start(self.kraftlet(name, "sidecar")?)?;
        }
        if pod.kafka.is_due() {
            let node = self.cluster.node(name)?;
            let engine = engine_class_path(&pod.init.log(false)?);
            let classes =
                Vec::from_iter(engine.into_iter().chain([self.machines.shims.display().to_string()])).join(":");
            let server =
                self.cluster.release.server_by(FULL_HEAP_CLASS, Some(&classes), &node.properties_file(), &node.folder);
            self.recorder.record(Event::KafkaStarted(name.to_owned()));
            pod.probe_passed_at = None;
            pod.kafka.start(self.machines.command(name, &server)?)?;
        }
        Ok(())
    }

    /// As the kubelet does, it stops Kafka after the hook, whatever the hook's result is.
    fn terminate(&self, name: &str, pod: &mut ProcessPod) {
        let Some(deletion) = &mut pod.deletion else { return };
        if let Some(hook) = deletion.hook.take_if(|hook| hook.is_finished()) {
            if let Ok(Some(permitted_at)) = hook.join() {
                self.recorder.record_since(permitted_at, Event::Stopped(name.to_owned()));
            }
            pod.kafka.signal(Signal::SIGTERM);
        }
        let is_overdue = Instant::now() > deletion.kill_at;
        if is_overdue && pod.kafka.is_running() {
            self.recorder.record(Event::KafkaEnded(name.to_owned()));
        }
        if is_overdue {
            pod.kill_all();
        }
        if !pod.kafka.is_running() {
            pod.init.kill();
            pod.agent.signal(Signal::SIGTERM);
        }
        if !pod.kafka.is_running() && !pod.agent.is_running() {
            pod.uid = None;
            pod.deletion = None;
        }
    }

    fn start_hook(&self, name: &str) -> JoinHandle<Option<Duration>> {
        let machines = Arc::clone(&self.machines);
        let recorder = self.recorder.clone();
        let name = name.to_owned();
        thread::spawn(move || {
            let response = machines.enter(&name, || AgentClient::new("127.0.0.1").prestop()).ok()?;
            let body: Value = serde_json::from_str(&response.body).ok()?;
            (body["safe"] == true).then(|| recorder.now())
        })
    }
}

impl PodSource for KubeletStandIn {
    fn pods(&self) -> Vec<Value> {
        let object = |name: &String| {
            let pod = self.pod(name).ok()?;
            let mut status = pod.last_status.clone().unwrap_or_else(|| pod.container_statuses());
            status["podIP"] = json!(self.machines.address(name));
            status["conditions"] = json!([{"type": "Ready", "status": if pod.is_ready() { "True" } else { "False" }}]);
            let mut object = pod_object(name, &status);
            let (pool, _) = name.rsplit_once('-')?;
            let owner =
                json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": pool, "uid": pool, "controller": true});
            object["metadata"]["ownerReferences"] = json!([owner]);
            object["metadata"]["uid"] = json!(pod.uid.as_ref()?);
            object["metadata"]["creationTimestamp"] = json!(pod.created_at.to_string());
            if let Some(deletion) = &pod.deletion {
                object["metadata"]["deletionTimestamp"] = json!(deletion.requested_at.to_string());
            }
            Some(object)
        };
        self.pods.keys().filter_map(object).collect()
    }

    fn connect(&self, name: &str, port: u16) -> Result<TcpStream> {
        ensure!(self.pod(name)?.last_status.is_none(), "the kubelet does not respond");
        self.machines.enter(name, || Ok(TcpStream::connect((Ipv4Addr::LOCALHOST, port))?))
    }

    fn log(&self, name: &str, container: &str, is_previous: bool) -> Result<String> {
        let pod = self.pod(name)?;
        ensure!(pod.last_status.is_none(), "the kubelet does not respond");
        match container {
            INIT_CONTAINER => pod.init.log(is_previous),
            SIDECAR_CONTAINER => pod.agent.log(is_previous),
            _ => pod.kafka.log(is_previous),
        }
    }

    fn delete(&self, name: &str, options: &Value) -> Result<()> {
        let mut pod = self.pod(name)?;
        let uid = pod.uid.as_deref().with_context(|| format!("there is no pod {name}"))?;
        ensure!(options["preconditions"]["uid"].as_str().is_none_or(|wanted| wanted == uid), "{name} is a new pod");
        let grace_period = options["gracePeriodSeconds"].as_u64().unwrap_or(DEFAULT_GRACE_PERIOD_S);
        let kill_at = Instant::now() + Duration::from_secs(grace_period);
        if let Some(deletion) = &mut pod.deletion {
            deletion.kill_at = deletion.kill_at.min(kill_at);
        } else {
            let hook = pod.kafka.is_running().then(|| self.start_hook(name));
            pod.deletion = Some(PodDeletion { requested_at: Timestamp::now(), kill_at, hook });
        }
        Ok(())
    }
}

impl ProcessPod {
    pub fn container(&mut self, container: Container) -> &mut ProcessContainer {
        match container {
            Container::Kafka => &mut self.kafka,
            Container::Agent => &mut self.agent,
        }
    }

    /// `None` while the pod does not exist.
    pub fn uid(&self) -> Option<String> {
        self.uid.clone()
    }

    pub fn is_ready(&self) -> bool {
        let has_passed = self.probe_passed_at.is_some_and(|at| at.elapsed() < NOT_READY_AFTER);
        has_passed && self.deletion.is_none() && self.kafka.is_running() && self.agent.is_running()
    }

    pub fn kill_all(&mut self) {
        for container in [&mut self.init, &mut self.agent, &mut self.kafka] {
            container.kill();
        }
    }

    fn container_statuses(&self) -> Value {
        json!({
            "phase": if self.init.has_succeeded() { "Running" } else { "Pending" },
            "initContainerStatuses": [self.init.status(), self.agent.status()],
            "containerStatuses": [self.kafka.status()],
        })
    }
}
