//! One node of a cluster: its files, its Kafka process and its sidecar.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;

use crate::agent::AgentClient;
use crate::process::{ChildProcess, ProcessOutput};
use crate::tls::ClientIdentity;
use crate::{process, tls, wait};

#[derive(Debug)]
pub struct TestNode {
    pub pod: String,
    /// Contains `run` and `data`.
    pub folder: PathBuf,
    logs: PathBuf,
    /// Of the last `init` that has succeeded.
    last_init_output: String,
    pub kafka: NodeProcess,
    pub sidecar: NodeProcess,
}

/// Kafka or the sidecar of a node.
#[derive(Debug)]
pub struct NodeProcess {
    name: String,
    /// The output of all processes with this name, appended.
    pub log: PathBuf,
    process: Option<ChildProcess>,
}

impl TestNode {
    pub(crate) fn new(cluster: &Path, pod: &str) -> Self {
        Self {
            pod: pod.to_owned(),
            folder: cluster.join("pods").join(pod),
            logs: cluster.to_owned(),
            last_init_output: String::new(),
            kafka: NodeProcess::new(format!("Kafka in {pod}"), cluster.join(format!("{pod}.log"))),
            sidecar: NodeProcess::new(format!("the sidecar of {pod}"), cluster.join(format!("{pod}.sidecar.log"))),
        }
    }

    /// Contains what init writes for Kafka.
    pub fn run_folder(&self) -> PathBuf {
        self.folder.join("run")
    }

    /// The log directory.
    pub fn data_folder(&self) -> PathBuf {
        self.folder.join("data")
    }

    /// Contains keystore and truststore of the certificate `node`.
    pub fn store_folder(&self) -> PathBuf {
        self.run_folder().join("tls/node")
    }

    pub fn properties_file(&self) -> PathBuf {
        self.run_folder().join("server.properties")
    }

    pub(crate) fn init(&mut self, command: &mut Command) -> Result<ProcessOutput> {
        let finished = process::run_command(command)?;
        if finished.code() == 0 {
            self.last_init_output = finished.output();
        }
        fs::write(self.logs.join(format!("{}.init.log", self.pod)), finished.output())?;
        Ok(finished)
    }

    pub fn engine_class_path(&self) -> Option<String> {
        engine_class_path(&self.last_init_output)
    }

    /// The value of a key in `server.properties`.
    pub fn property(&self, key: &str) -> Result<String> {
        let file = self.properties_file();
        let text = fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))?;
        let prefix = format!("{key}=");
        let value = text.lines().rev().find_map(|line| line.strip_prefix(&prefix)).map(str::to_owned);
        value.with_context(|| format!("{} has no {key}", file.display()))
    }

    /// `directory.id` of the log directory. A replaced disk has another one.
    pub fn directory_id(&self) -> Result<String> {
        let text = fs::read_to_string(self.data_folder().join("meta.properties"))?;
        let id = text.lines().find_map(|line| line.strip_prefix("directory.id="));
        id.map(str::to_owned).context("meta.properties has no directory.id")
    }

    pub fn id(&self) -> Result<u32> {
        Ok(self.property("node.id")?.parse()?)
    }

    /// HOST:PORT of each listener.
    pub fn listeners(&self) -> Result<Vec<String>> {
        let listeners = self.property("listeners")?;
        let addresses = listeners.split(',').filter_map(|one| one.split_once("://"));
        Ok(addresses.map(|(_, address)| address.to_owned()).collect())
    }

    pub fn listener_at(&self, port: u16) -> Result<String> {
        let suffix = format!(":{port}");
        let found = self.listeners()?.into_iter().find(|address| address.ends_with(&suffix));
        found.with_context(|| format!("{} has no listener on port {port}", self.pod))
    }

    /// The address on which both the node and its sidecar listen.
    pub fn host(&self) -> Result<String> {
        let listeners = self.listeners()?;
        let first = listeners.first().and_then(|address| address.rsplit_once(':'));
        first.map(|(host, _)| host.to_owned()).with_context(|| format!("{} has no listener", self.pod))
    }

    /// Checks that every listener presents the leaf with this fingerprint.
    pub fn check_presented_leaf(&self, identity: &ClientIdentity, leaf: &str) -> Result<()> {
        self.listeners()?.iter().try_for_each(|address| tls::check_presented(address, Some(identity), leaf))
    }

    pub fn agent(&self) -> Result<AgentClient> {
        Ok(AgentClient::new(&self.host()?))
    }

    /// Fails if Kafka or the sidecar was started and has ended.
    pub(crate) fn check_running(&self) -> Result<()> {
        self.kafka.process.iter().chain(&self.sidecar.process).try_for_each(ChildProcess::check_running)
    }
}

/// The value for the variable CLASSPATH that init has printed. Kafka's scripts put it before Kafka's own jars.
pub(crate) fn engine_class_path(init_output: &str) -> Option<String> {
    let (_, rest) = init_output.split_once("Kafka finds the engine with CLASSPATH=")?;
    rest.split_once(", which").map(|(value, _)| value.to_owned())
}

impl NodeProcess {
    fn new(name: String, log: PathBuf) -> Self {
        Self { name, log, process: None }
    }

    pub fn start(&mut self, command: &mut Command) -> Result<()> {
        ensure!(self.process.is_none(), "{} was started already", self.name);
        self.process = Some(ChildProcess::start(&self.name, command, &self.log)?);
        Ok(())
    }

    pub fn pid(&self) -> Result<u32> {
        Ok(self.started()?.pid)
    }

    /// Sends SIGTERM, as the kubelet does. A broker then moves its partition leaders first.
    pub fn stop(&mut self) -> Result<()> {
        self.take()?.stop().map(drop)
    }

    pub fn kill(&mut self) -> Result<()> {
        self.take()?.kill()
    }

    /// Kills the process, unless it was not started or has ended.
    pub fn kill_if_started(&mut self) {
        self.process = None;
    }

    /// Waits until the process ends by itself, for example because Kafka rejects its configuration.
    pub fn wait(&mut self) -> Result<()> {
        self.take()?.wait().map(drop)
    }

    /// Sends SIGSTOP. The ports of the process still accept connections, but there is no response.
    pub fn suspend(&self) -> Result<()> {
        self.started()?.signal(Signal::SIGSTOP)
    }

    pub fn resume(&self) -> Result<()> {
        self.started()?.signal(Signal::SIGCONT)
    }

    /// The current length of the log, to search only later lines with [`Self::check_logged`].
    pub fn log_lines(&self) -> usize {
        fs::read(&self.log).map(|bytes| bytes.iter().filter(|byte| **byte == b'\n').count()).unwrap_or_default()
    }

    /// Checks that the log has a line after line `after` that contains all these texts.
    pub fn check_logged(&self, after: usize, texts: &[&str]) -> Result<()> {
        let bytes = fs::read(&self.log).unwrap_or_default();
        let log = String::from_utf8_lossy(&bytes);
        let found = log.lines().skip(after).any(|line| texts.iter().all(|text| line.contains(text)));
        wait::holds(found, || format!("no line with {texts:?} after line {after} of {}", self.log.display()))
    }

    fn started(&self) -> Result<&ChildProcess> {
        self.process.as_ref().with_context(|| format!("{} was not started", self.name))
    }

    fn take(&mut self) -> Result<ChildProcess> {
        self.process.take().with_context(|| format!("{} was not started", self.name))
    }
}
