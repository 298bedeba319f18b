//! How each fault begins and ends in pods.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::PoisonError;

use anyhow::{Result, bail};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::cases::kubernetes::random_faults::PodSystem;
use crate::cases::kubernetes::random_faults::pod_watch::OWN_GRACE_PERIOD_S;
use crate::faults::steps::{Container, Fault};
use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::process::{output_of, run_command};
use crate::wait;

/// The listeners of Kafka and the port of the agent.
const NODE_PORTS: &str = "9091:9093,9640";

/// The file that fills a disk.
const FILLER: &str = "filler";

impl PodSystem<'_> {
    pub(super) fn begin_fault(&self, fault: &Fault) -> Result<()> {
        self.watch.poll()?;
        match fault {
            Fault::Kill { pod, container } => self.signal(pod, *container, Signal::SIGKILL),
            Fault::Freeze { pod, container } => self.signal(pod, *container, Signal::SIGSTOP),
            Fault::Partition { .. } => self.filter_links(fault, "--insert")?,
            Fault::WrongDns { pod, resolves_to } => self.resolve(pod, Some(resolves_to))?,
            Fault::FullDisk { pod } => self.fill_disk(pod)?,
            Fault::LostDisk { pod } => self.erase_disk(pod)?,
            Fault::LostMachine { pod } => self.kafka.cluster.machine(self.machine_of(pod)?)?.switch_off()?,
            Fault::WebhookDown | Fault::SignerDown => self.remove_pods_of(fault.part())?,
            Fault::ClockStep { .. } => bail!("pods have no clock of their own"),
            Fault::Impaired { .. } => bail!("only processes can be impaired"),
        }
        Ok(())
    }

    pub(super) fn end_fault(&self, fault: &Fault) -> Result<()> {
        match fault {
            Fault::Freeze { pod, container } => self.signal(pod, *container, Signal::SIGCONT),
            Fault::Partition { .. } => self.filter_links(fault, "--delete")?,
            Fault::WrongDns { pod, .. } => self.resolve(pod, None)?,
            Fault::FullDisk { pod } => fs::remove_file(self.disk_of(pod)?.join(FILLER))?,
            Fault::LostMachine { pod } => self.kafka.cluster.machine(self.machine_of(pod)?)?.switch_on()?,
            Fault::WebhookDown | Fault::SignerDown => self.kafka.scale(fault.part(), "2")?,
            Fault::Kill { .. } | Fault::LostDisk { .. } | Fault::ClockStep { .. } | Fault::Impaired { .. } => {}
        }
        Ok(())
    }

    /// Does nothing if the container does not run, as during a restart.
    fn signal(&self, pod: &str, container: Container, signal: Signal) {
        if let Some(process) = self.process_of(pod, container) {
            let _ = kill(Pid::from_raw(process.cast_signed()), signal);
        }
    }

    /// The router drops the packets between the pods of two machines, so that the fault outlasts a new pod. It also
    /// keeps a webhook on the one machine from the agent on the other.
    fn filter_links(&self, fault: &Fault, operation: &str) -> Result<()> {
        let cluster = &self.kafka.cluster;
        for (client, server) in fault.broken_links() {
            let source = cluster.machine(self.machine_of(client)?)?.pod_cidr();
            let target = cluster.machine(self.machine_of(server)?)?.pod_cidr();
            let packets = format!("-s {source} -d {target} -p tcp -m multiport --dports {NODE_PORTS}");
            cluster
                .node
                .machine
                .host
                .run_script(&format!("iptables -t mangle {operation} FORWARD {packets} -j DROP"))?;
        }
        Ok(())
    }

    /// Makes the name of `pod` resolve to the present address of `other`, or to its own again.
    fn resolve(&self, pod: &str, other: Option<&str>) -> Result<()> {
        let name = format!("{pod}.{}.{}.svc.cluster.local", self.kafka.service, self.kafka.namespace);
        let mut names = self.wrong_names.lock().unwrap_or_else(PoisonError::into_inner);
        names.retain(|(wrong, _)| *wrong != name);
        if let Some(other) = other {
            let address = self.watch.latest(other).map(|state| state.ip).filter(|ip| !ip.is_empty());
            // While the other pod is replaced, the name gets an address at which no pod listens.
            names.push((name, address.unwrap_or_else(|| "10.244.0.254".to_owned())));
        }
        self.kafka.cluster.node.override_names(&names)
    }

    /// fallocate leaves the last blocks free, and `dd` ends with an error when it has used them.
    fn fill_disk(&self, pod: &str) -> Result<()> {
        let disk = self.disk_of(pod)?;
        let script = format!("fallocate -l 100G {FILLER}; dd if=/dev/zero of={FILLER} bs=1k oflag=append conv=notrunc");
        let filled = run_command(Command::new("sh").args(["-c", &script]).env("LC_ALL", "C").current_dir(disk))?;
        wait::holds(filled.stderr.contains("dd: error writing"), || filled.output())
    }

    /// The pod is deleted first, so that the kubelet does not start Kafka again in it.
    fn erase_disk(&self, pod: &str) -> Result<()> {
        let grace_period = format!("--grace-period={OWN_GRACE_PERIOD_S}");
        self.signal(pod, Container::Kafka, Signal::SIGSTOP);
        self.kafka.kubectl(&["delete", "pod", pod, &grace_period, "--wait=false", "--ignore-not-found"])?;
        self.signal(pod, Container::Kafka, Signal::SIGKILL);
        self.signal(pod, Container::Agent, Signal::SIGKILL);
        output_of(Command::new("find").arg(self.disk_of(pod)?).args(["-mindepth", "1", "-delete"])).map(drop)
    }

    fn disk_of(&self, pod: &str) -> Result<PathBuf> {
        let volume = self.kafka.field("persistentvolumeclaim", &format!("data-{pod}"), "{.spec.volumeName}")?;
        Ok(self.kafka.cluster.disk_folder(&volume))
    }

    /// The deletion is forced, because a pod can be on a machine that is off.
    fn remove_pods_of(&self, component: &str) -> Result<()> {
        self.kafka.scale(component, "0")?;
        let label = format!("--selector=kraftlet.dev/component={component}");
        self.kafka.cluster.kubectl(&["-n", SYSTEM_NAMESPACE, "delete", "pods", &label, "--force"]).map(drop)
    }
}
