//! A process as a container: it is started again after a back-off, and has a status and a log for each run.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Result;
use jiff::Timestamp;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::process::ChildProcess;

#[derive(Debug)]
pub struct ProcessContainer {
    name: &'static str,
    /// Has the output of all runs.
    log: PathBuf,
    /// The positions in the log at which the runs in the present pod have begun.
    runs: Vec<usize>,
    process: Option<ChildProcess>,
    last_exit: Option<ContainerEnd>,
    /// A fault keeps it from starting.
    pub is_held: bool,
}

#[derive(Debug, Clone, Copy)]
struct ContainerEnd {
    code: i32,
    at: Timestamp,
    noticed_at: Instant,
}

/// Shorter than the kubelet's first back-off, and it does not grow.
const BACK_OFF: Duration = Duration::from_secs(5);

impl ProcessContainer {
    pub fn new(name: &'static str, log: PathBuf) -> Self {
        Self { name, log, runs: Vec::new(), process: None, last_exit: None, is_held: false }
    }

    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(|process| process.pid)
    }

    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    pub fn has_succeeded(&self) -> bool {
        !self.is_running() && self.last_exit.is_some_and(|exit| exit.code == 0)
    }

    pub fn is_due(&self) -> bool {
        !self.is_running() && !self.is_held && self.last_exit.is_none_or(|exit| exit.noticed_at.elapsed() > BACK_OFF)
    }

    pub fn start(&mut self, mut command: Command) -> Result<()> {
        self.runs.push(fs::metadata(&self.log).map_or(0, |log| log.len() as usize));
        self.process = Some(ChildProcess::start(self.name, &mut command, &self.log)?);
        Ok(())
    }

    /// Does nothing if the process has ended.
    pub fn signal(&self, signal: Signal) {
        if let Some(process) = &self.process {
            let _ = process.signal(signal);
        }
    }

    /// Whether the process has ended since the last call.
    pub fn reap(&mut self) -> bool {
        let Some(status) = self.process.as_ref().and_then(ChildProcess::exit_status) else { return false };
        self.end(status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default()));
        true
    }

    /// Returns when the process has ended, and whether it was running.
    pub fn kill(&mut self) -> bool {
        let was_running = self.is_running();
        if was_running {
            self.end(128 + Signal::SIGKILL as i32);
        }
        was_running
    }

    /// Kills the process and forgets its runs, for a new pod.
    pub fn reset(&mut self) {
        self.process = None;
        self.last_exit = None;
        self.runs.clear();
    }

    /// The output of the present run, or with `is_previous` that of the last one that has ended.
    pub fn log(&self, is_previous: bool) -> Result<String> {
        let bytes = fs::read(&self.log)?;
        let mut starts = self.runs.iter().rev().copied();
        let end = if is_previous && self.is_running() { starts.next() } else { None };
        let run = bytes.get(starts.next().unwrap_or(bytes.len())..end.unwrap_or(bytes.len()));
        Ok(String::from_utf8_lossy(run.unwrap_or_default()).into_owned())
    }

    /// A `ContainerStatus` of Kubernetes.
    pub fn status(&self) -> Value {
        let terminated = self.last_exit.map(|exit| {
            let reason = if exit.code == 0 { "Completed" } else { "Error" };
            json!({"terminated": {"exitCode": exit.code, "reason": reason, "finishedAt": exit.at.to_string()}})
        });
        let (state, last_state) = match terminated {
            _ if self.is_running() => (json!({"running": {}}), terminated),
            Some(terminated) if self.has_succeeded() => (terminated, None),
            Some(_) => (json!({"waiting": {"reason": "CrashLoopBackOff"}}), terminated),
            None => (json!({"waiting": {"reason": "PodInitializing"}}), None),
        };
        let restarts = self.runs.len().saturating_sub(1);
        json!({"name": self.name, "state": state, "lastState": last_state.unwrap_or(json!({})), "restartCount": restarts})
    }

    fn end(&mut self, code: i32) {
        self.process = None;
        self.last_exit = Some(ContainerEnd { code, at: Timestamp::now(), noticed_at: Instant::now() });
    }
}
