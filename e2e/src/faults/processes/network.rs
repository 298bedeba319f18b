//! The machines of a cluster of processes: a network namespace, a hosts file and a wall clock for each.
//!
//! The namespaces are connected to each other and to nothing else. Packets are filtered only inside them, and names and
//! clocks are changed only for the processes that [`Machines::command`] starts.

use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use nix::sched::{CloneFlags, setns};

use crate::cluster::files::replace_file;
use crate::faults::impairment::Impairment;
use crate::faults::processes::shims::SLOW_CALLS_LIBRARY;
use crate::faults::steps::Fault;
use crate::machine::apt;
use crate::process::{output_of, run_command_with_input};
use crate::supervisor;

#[derive(Debug)]
pub struct Machines {
    /// The beginning of the namespaces' names, by which the supervisor removes them after a killed run.
    prefix: String,
    folder: PathBuf,
    /// The folder of [`crate::faults::processes::shims`].
    pub shims: PathBuf,
    /// [`CLIENTS`] and the pods. The position determines the address.
    names: Vec<String>,
}

/// The machine of the Java client. It also has the bridge.
pub const CLIENTS: &str = "clients";

/// The name of a pod is followed by this, as in a headless Service.
pub const DOMAIN: &str = "demo.default.svc.cluster.local";

/// How long libfaketime may use an offset after its file has changed: it caches for one second, in whole seconds.
pub const CLOCK_DELAY: Duration = Duration::from_secs(2);

/// Kafka's listeners and the read port of the agent.
const SERVER_PORTS: &str = "{ 9091-9093, 9640 }";

/// Runs in a new mount namespace. libfaketime leaves files in /dev/shm if its process is killed.
const START_SCRIPT: &str = r#"mount --bind "$0" /etc/hosts && mount -t tmpfs tmpfs /dev/shm && exec env "$@""#;

/// With its fix for the monotonic clock, libfaketime makes the timed waits of a JVM return at once.
const ONLY_WALL_CLOCK: [&str; 4] =
    ["FAKETIME_DONT_FAKE_MONOTONIC=1", "FAKETIME_FORCE_MONOTONIC_FIX=0", "NO_FAKE_STAT=1", "FAKETIME_CACHE_DURATION=1"];

impl Machines {
    pub fn create(run_folder: &Path, folder: &Path, shims: PathBuf, pods: &[String]) -> Result<Self> {
        static CREATED: AtomicU32 = AtomicU32::new(0);
        let prefix = format!("{}-faults{}-", supervisor::run_name(run_folder), CREATED.fetch_add(1, Ordering::Relaxed));
        let names = [&[CLIENTS.to_owned()], pods].concat();
        let machines = Self { prefix, folder: folder.join("machines"), shims, names };
        fs::create_dir_all(&machines.folder)?;
        let switch = machines.namespace(CLIENTS);
        for (index, name) in machines.names.iter().enumerate() {
            let own = machines.namespace(name);
            ip(&format!("netns add {own}"))?;
            if name == CLIENTS {
                ip(&format!("-n {own} link add name eth0 type bridge"))?;
            } else {
                ip(&format!("-n {own} link add name eth0 type veth peer name port{index} netns {switch}"))?;
                ip(&format!("-n {switch} link set port{index} master eth0 up"))?;
            }
            ip(&format!("-n {own} address add {}/24 dev eth0", machines.address(name)))?;
            ip(&format!("-n {own} link set eth0 up"))?;
            ip(&format!("-n {own} link set lo up"))?;
        }
        machines.apply(&[])?;
        Ok(machines)
    }

    /// Removes the namespaces.
    pub fn release(&self) {
        supervisor::release_kernel_objects(&self.prefix);
    }

    pub fn address(&self, name: &str) -> Ipv4Addr {
        let index = self.names.iter().position(|other| other == name).unwrap_or_default();
        Ipv4Addr::new(10, 54, 0, 101 + index as u8)
    }

    /// The same command on a machine. The program keeps the process id of the command.
    pub fn command(&self, name: &str, program: &Command) -> Result<Command> {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", self.namespace_file(name).display()));
        command.args(["unshare", "--mount", "--propagation", "slave", "sh", "-c", START_SCRIPT]);
        command.arg(self.file(name, "hosts"));
        if name != CLIENTS {
            let library = apt::FAKETIME.find().context("libfaketime is not installed")?;
            let slow_calls = self.shims.join(SLOW_CALLS_LIBRARY);
            command.arg(format!("LD_PRELOAD={}:{}", library.display(), slow_calls.display())).args(ONLY_WALL_CLOCK);
            command.arg(format!("FSYNC_DELAY_FILE={}", self.file(name, "fsync").display()));
            command.arg(format!("DNS_DELAY_FILE={}", self.file(name, "dns").display()));
            command.arg(format!("BLOCKED_THREADS_FILE={}", self.file(name, "threads").display()));
            command.arg(format!("GC_PERCENT_FILE={}", self.file(name, "gc").display()));
            command.arg(format!("FAKETIME_TIMESTAMP_FILE={}", self.file(name, "clock").display()));
        }
        command.arg(program.get_program()).args(program.get_args());
        command.envs(program.get_envs().filter_map(|(name, value)| Some((name, value?))));
        Ok(command)
    }

    /// Calls `act` on a thread in the network namespace of a machine. Its sockets and processes stay there.
    pub fn enter<T: Send>(&self, name: &str, act: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        let namespace = File::open(self.namespace_file(name))?;
        let enter_and_act = || {
            setns(&namespace, CloneFlags::CLONE_NEWNET)?;
            act()
        };
        thread::scope(|scope| scope.spawn(enter_and_act).join()).map_err(|_| anyhow!("a thread has panicked"))?
    }

    /// Makes the filters, names, clocks and shims of all machines those of these faults.
    pub fn apply(&self, faults: &[Fault]) -> Result<()> {
        for name in &self.names {
            let mut nft = Command::new("ip");
            nft.args(["netns", "exec", &self.namespace(name), "nft", "-f", "-"]);
            run_command_with_input(&mut nft, &self.filter(name, faults))?.require_success("nft")?;
            // A mounted file must keep its inode. Its length never changes, so no reader sees it cut off.
            let mut hosts =
                OpenOptions::new().create(true).write(true).truncate(false).open(self.file(name, "hosts"))?;
            hosts.write_all(self.hosts(name, faults)?.as_bytes())?;
            let offset = faults.iter().find_map(|fault| match fault {
                Fault::ClockStep { pod, seconds } if pod == name => Some(*seconds),
                _ => None,
            });
            replace_file(&self.file(name, "clock"), format!("{:+}\n", offset.unwrap_or_default()))?;
            let impairment = faults.iter().find_map(|fault| fault.impairment_of(name));
            let delay = if let Some(Impairment::SlowFsync { millis }) = impairment { millis } else { 0 };
            replace_file(&self.file(name, "fsync"), delay.to_string())?;
            let delay = if let Some(Impairment::SlowDns { millis }) = impairment { millis } else { 0 };
            replace_file(&self.file(name, "dns"), delay.to_string())?;
            let blocked = if let Some(Impairment::BlockedThreads { name }) = impairment { name } else { "" };
            replace_file(&self.file(name, "threads"), blocked)?;
            let share = if let Some(Impairment::FullHeap { gc_percent }) = impairment { gc_percent } else { 0 };
            replace_file(&self.file(name, "gc"), share.to_string())?;
        }
        Ok(())
    }

    fn filter(&self, name: &str, faults: &[Fault]) -> String {
        let mut input = String::new();
        let mut output = "";
        for fault in faults {
            for (client, _) in fault.broken_links().into_iter().filter(|(_, server)| *server == name) {
                let _ = writeln!(input, "ip saddr {} tcp dport {SERVER_PORTS} drop", self.address(client));
            }
            if let Some(rule) = self.impairment_rule(name, fault) {
                let _ = writeln!(input, "iifname eth0 {rule}");
            }
            if matches!(fault, Fault::LostMachine { pod } | Fault::Impaired { pod, by: Impairment::PowerLoss { .. } } if pod == name)
            {
                input.push_str("iifname eth0 drop\n");
                output = "oifname eth0 drop\n";
            }
        }
        format!(
            "table ip faults\nflush table ip faults\ntable ip faults {{\n\
             chain input {{\ntype filter hook input priority 0;\n{input}}}\n\
             chain output {{\ntype filter hook output priority 0;\n{output}}}\n}}\n"
        )
    }

    /// The receiver drops a packet, because a sender would learn of its own filter.
    fn impairment_rule(&self, receiver: &str, fault: &Fault) -> Option<String> {
        let Fault::Impaired { pod, by } = fault else { return None };
        let senders =
            if pod == receiver { format!("!= {}", self.address(CLIENTS)) } else { self.address(pod).to_string() };
        match by {
            _ if receiver == CLIENTS => None,
            Impairment::SmallMtu { bytes } => Some(format!("ip saddr {senders} ip length > {bytes} drop")),
            Impairment::PacketLoss { percent } => {
                Some(format!("ip saddr {senders} numgen random mod 100 < {percent} drop"))
            }
            Impairment::NoNewConnections => Some(format!("ip saddr {senders} tcp flags & (syn | ack) == syn drop")),
            Impairment::DeadClientAddress if pod == receiver => Some("tcp dport 9092 drop".to_owned()),
            Impairment::RejectedPort { port } if pod == receiver => {
                Some(format!("ip saddr {senders} tcp dport {port} reject with tcp reset"))
            }
            _ => None,
        }
    }

    /// A pod always resolves its own name correctly, because the kubelet writes it to the pod's hosts file.
    fn hosts(&self, reader: &str, faults: &[Fault]) -> Result<String> {
        let mut text = format!("127.0.0.1 localhost {}", fs::read_to_string("/proc/sys/kernel/hostname")?);
        for name in &self.names {
            let wrong = faults.iter().find_map(|fault| match fault {
                Fault::WrongDns { pod, resolves_to } if pod == name && pod != reader => Some(resolves_to),
                _ => None,
            });
            writeln!(text, "{} {name}.{DOMAIN}", self.address(wrong.unwrap_or(name)))?;
        }
        Ok(text)
    }

    fn namespace(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    fn namespace_file(&self, name: &str) -> PathBuf {
        Path::new("/run/netns").join(self.namespace(name))
    }

    fn file(&self, name: &str, ending: &str) -> PathBuf {
        self.folder.join(format!("{name}.{ending}"))
    }
}

fn ip(arguments: &str) -> Result<()> {
    output_of(Command::new("ip").args(arguments.split(' '))).map(drop)
}
