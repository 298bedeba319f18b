//! The addresses of the Kubernetes cluster, and programs that run in one of its network namespaces.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result};

use crate::logs::log_tails;
use crate::process::{ChildProcess, output_of};
use crate::wait;

/// The address of the control plane and of its machine. It is on a bridge without ports.
pub const NODE_IP: &str = "172.30.0.2";
pub const API_IP: &str = "10.96.0.1";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterAddresses {
    /// Servers listen on it.
    pub any: &'static str,
    pub node: &'static str,
    pub services: &'static str,
    pub api: &'static str,
    pub dns: &'static str,
    pub pods: &'static str,
}

/// Each machine has a part of `pods` with 256 addresses.
pub const IPV4: ClusterAddresses = ClusterAddresses {
    any: "0.0.0.0",
    node: NODE_IP,
    services: "10.96.0.0/16",
    api: API_IP,
    dns: "10.96.0.10",
    pods: "10.244.0.0/16",
};

/// For a cluster without workers.
pub const IPV6: ClusterAddresses = ClusterAddresses {
    any: "::",
    node: "fd00:30::2",
    services: "fd00:96::/112",
    api: "fd00:96::1",
    dns: "fd00:96::a",
    pods: "fd00:244::/64",
};

#[derive(Debug)]
pub struct NetworkHost {
    /// The name of the network namespace.
    pub network: String,
    pub logs: PathBuf,
    /// By the name of the program.
    processes: Mutex<BTreeMap<String, ChildProcess>>,
}

impl NetworkHost {
    pub fn new(network: &str, logs: PathBuf) -> Self {
        Self { network: network.to_owned(), logs, processes: Mutex::default() }
    }

    /// Creates the network namespace. It forwards packets, and has no route to the outside.
    pub fn create_network(&self) -> Result<()> {
        output_of(Command::new("ip").args(["netns", "add", &self.network]))?;
        self.run_script("ip link set lo up; sysctl -qw net.ipv4.ip_forward=1")
    }

    /// A command in the network namespace. It uses nsenter, because `ip netns exec` hides the cgroups.
    pub fn command(&self, program: impl AsRef<Path>) -> Command {
        let mut command = Command::new("nsenter");
        command.args([&format!("--net=/run/netns/{}", self.network), "--"]).arg(program.as_ref());
        // Go's programs then collect garbage less often.
        command.env("GOGC", "400");
        command
    }

    /// Runs commands of the shell until one fails.
    pub fn run_script(&self, script: &str) -> Result<()> {
        output_of(self.command("sh").args(["-ec", script])).map(drop)
    }

    pub fn curl(&self, url: &str) -> Command {
        let mut command = self.command("curl");
        command.args(["-fsS", "--max-time", "10", url]);
        command
    }

    /// No argument may contain spaces.
    pub fn start(&self, program: &Path, arguments: &str) -> Result<()> {
        let name = program.file_name().context("the program has no name")?.display().to_string();
        let log = self.logs.join(format!("{name}.log"));
        let process = ChildProcess::start(&name, self.command(program).args(arguments.split_whitespace()), &log)?;
        self.processes().insert(name, process);
        Ok(())
    }

    /// Returns a process, which is killed when it is dropped.
    pub fn take(&self, name: &str) -> Option<ChildProcess> {
        self.processes().remove(name)
    }

    pub fn has(&self, name: &str) -> bool {
        self.processes().contains_key(name)
    }

    pub fn kill_all(&self) {
        self.processes().clear();
    }

    /// Waits until a command succeeds. Fails at once if a process has ended. The error has the ends of the logs, because
    /// their folder is removed with the node.
    pub fn wait_for(&self, condition: &str, mut command: Command) -> Result<()> {
        let result = wait::poll(wait::DEADLINE, condition, || {
            self.processes().values().try_for_each(ChildProcess::check_running)?;
            Ok(output_of(&mut command).map(drop))
        });
        result.with_context(|| format!("{}Kubernetes did not start", log_tails(&self.logs)))
    }

    fn processes(&self) -> MutexGuard<'_, BTreeMap<String, ChildProcess>> {
        self.processes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
