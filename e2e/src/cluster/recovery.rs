//! A cluster of processes as the nodes of a recovery. It stands in for the kubelet and for the ConfigMap, so that the
//! steps of `kubectl kraftlet recover-quorum` run without Kubernetes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use std::{fs, io};

use anyhow::{Context, Result};
use kraftlet::agent_api::{AgentTarget, ask_for_recovery, listen_addresses};
use kraftlet::base::{Reason, ReportedError};
use kraftlet::cluster::{Cluster, ClusterNode};
use kraftlet::kafka::NodeId;
use kraftlet::operations::recovery::{NodeReport, RecoveryCluster, RecoveryNode, RecoveryRequest, RecoveryResponse};
use kraftlet::state::{RECOVERY_KEY, RecoveryRecord};

use crate::cluster::TestCluster;
use crate::cluster::files::replace_file;
use crate::process::ChildProcess;
use crate::wait;

pub struct RecoveryProcesses {
    pub cluster: TestCluster,
    pub settings: Cluster,
    pods: BTreeMap<String, PodState>,
}

enum PodState {
    /// The machine is off.
    Off,
    Init(ChildProcess),
    /// With the time of the next attempt.
    InitFailed(Instant),
    Started,
}

/// Shorter than the kubelet's first back-off.
const INIT_BACK_OFF: Duration = Duration::from_secs(5);

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

impl RecoveryProcesses {
    /// Takes a cluster whose Kafka processes and sidecars all run.
    pub fn new(cluster: TestCluster) -> Result<Self> {
        let settings = kraftlet::node::read_cluster(&cluster.settings_file());
        let settings = settings.map_err(|error| anyhow::anyhow!("{error}"))?;
        let pods = cluster.pods().into_iter().map(|pod| (pod, PodState::Started)).collect();
        Ok(Self { cluster, settings, pods })
    }

    /// Kills all processes of a pod.
    pub fn turn_off(&mut self, pod: &str) -> Result<()> {
        self.pods.insert(pod.to_owned(), PodState::Off);
        let node = self.cluster.node_mut(pod)?;
        node.kafka.kill_if_started();
        node.sidecar.kill_if_started();
        Ok(())
    }

    /// Starts `init`. [`Self::run_kubelet`] continues when it has ended.
    pub fn turn_on(&mut self, pod: &str) -> Result<()> {
        let mut init = self.cluster.kraftlet_command(pod);
        init.arg("init").arg("--settings").arg(self.cluster.settings_file());
        let process = ChildProcess::start(&format!("init of {pod}"), &mut init, &self.init_log(pod))?;
        self.pods.insert(pod.to_owned(), PodState::Init(process));
        Ok(())
    }

    /// Starts sidecar and Kafka after an `init` that has succeeded, and repeats one that has failed.
    pub fn run_kubelet(&mut self) -> Result<()> {
        for pod in self.cluster.pods() {
            match self.pods.get(&pod) {
                Some(PodState::Init(process)) => match process.exit_status() {
                    Some(status) if status.success() => self.start_processes(&pod)?,
                    Some(_) => drop(self.pods.insert(pod, PodState::InitFailed(Instant::now() + INIT_BACK_OFF))),
                    None => {}
                },
                Some(PodState::InitFailed(at)) if *at <= Instant::now() => self.turn_on(&pod)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Starts sidecar and Kafka. `init` must have succeeded.
    pub fn start_processes(&mut self, pod: &str) -> Result<()> {
        self.pods.insert(pod.to_owned(), PodState::Started);
        self.cluster.start_sidecar(pod)?;
        self.cluster.start_kafka(pod)
    }

    /// Leaves a pod in a long back-off, after an `init` that has failed with this output.
    pub fn hold_after_failure(&mut self, pod: &str, output: &str) -> Result<()> {
        self.pods.insert(pod.to_owned(), PodState::InitFailed(Instant::now() + wait::DEADLINE));
        Ok(fs::write(self.init_log(pod), output)?)
    }

    /// As the kubelet does after its back-off: without `init`. A pod whose `init` has not ended is left alone.
    pub fn restart_crashed_kafka(&mut self, pod: &str) -> Result<()> {
        let is_started = matches!(self.pods.get(pod), Some(PodState::Started));
        let has_crashed = is_started && self.cluster.node(pod)?.kafka.pid().is_err();
        if has_crashed { self.cluster.start_kafka(pod) } else { Ok(()) }
    }

    /// The output of all attempts.
    pub fn init_log(&self, pod: &str) -> PathBuf {
        self.cluster.folder.join(format!("{pod}.inits.log"))
    }

    pub fn record_file(&self) -> PathBuf {
        self.cluster.settings_file().with_file_name(RECOVERY_KEY)
    }

    fn node(&self, node_id: NodeId) -> Result<ClusterNode, ReportedError> {
        let node = self.settings.nodes(None).into_iter().find(|node| node.node_id == node_id);
        node.context("no such node").map_err(failure)
    }

    async fn report(&mut self, node: &ClusterNode) -> Result<NodeReport, String> {
        let pod = node.pod.to_string();
        match self.pods.get(&pod) {
            Some(PodState::Off) | None => Err("the machine is off".to_owned()),
            Some(PodState::InitFailed(_)) => {
                let log = fs::read_to_string(self.init_log(&pod)).map_err(|error| error.to_string())?;
                NodeReport::from_init_log(&log).ok_or(log)
            }
            Some(PodState::Init(_) | PodState::Started) => {
                match self.ask(node.node_id, RecoveryRequest::Report).await {
                    Ok(RecoveryResponse::Report(report)) => Ok(*report),
                    Ok(other) => Err(format!("{other:?}")),
                    Err(error) => Err(error.to_string()),
                }
            }
        }
    }
}

impl RecoveryCluster for RecoveryProcesses {
    async fn load_record(&mut self) -> Result<RecoveryRecord, ReportedError> {
        match fs::read(self.record_file()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Ok(RecoveryRecord::empty(self.settings.required_id()?))
            }
            bytes => RecoveryRecord::decode(&bytes.map_err(failure)?, self.settings.required_id()?),
        }
    }

    async fn store_record(&mut self, record: &RecoveryRecord) -> Result<(), ReportedError> {
        replace_file(&self.record_file(), record.encode()).map_err(failure)
    }

    async fn observe(&mut self) -> Result<Vec<RecoveryNode>, ReportedError> {
        self.run_kubelet().map_err(failure)?;
        let mut nodes = Vec::new();
        for node in self.settings.nodes(None) {
            let report = self.report(&node).await;
            nodes.push(RecoveryNode {
                node_id: node.node_id,
                pod: node.pod.to_string(),
                roles: node.pool.roles,
                report,
            });
        }
        Ok(nodes)
    }

    async fn ask(&mut self, node_id: NodeId, request: RecoveryRequest) -> Result<RecoveryResponse, ReportedError> {
        let address = listen_addresses(&self.settings, &self.node(node_id)?).map_err(failure)?.orders;
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        ask_for_recovery(&AgentTarget::Direct(address.to_string()), &request, deadline.into()).await
    }

    async fn restart(&mut self, node_id: NodeId) -> Result<(), ReportedError> {
        let pod = self.node(node_id)?.pod.to_string();
        if matches!(self.pods.get(&pod), Some(PodState::Off)) {
            return Ok(());
        }
        self.turn_off(&pod).and_then(|()| self.turn_on(&pod)).map_err(failure)
    }
}

fn failure(error: impl std::fmt::Display) -> ReportedError {
    ReportedError::new(Reason::CommandFailed, format!("the test cluster: {error:#}"))
}
