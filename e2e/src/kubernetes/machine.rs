//! A machine of the Kubernetes cluster: containerd, kubelet and kube-proxy, and on a worker the enforcement of
//! NetworkPolicies. All machines share the kernel and the clock.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::kubernetes::network::{ClusterAddresses, IPV4, NetworkHost};
use crate::kubernetes::{KubernetesSetup, certificates, write_file};
use crate::machine::cgroups::CgroupMounts;
use crate::machine::kubernetes_programs;
use crate::machine::kubernetes_programs::{KubernetesPrograms, KubernetesRelease};
use crate::openssl::{OpensslPki, TWENTY_DAYS};
use crate::process::{output_of, run_command};
use crate::supervisor::release_mounts;
use crate::wait;

/// The machine of the control plane.
pub const FIRST_MACHINE: &str = "node1";

/// The rules of iptables that drop all packets from and to a worker. Kubernetes has no rules in these chains.
const CUT_OFF_RULES: [(&str, &str); 2] = [("raw", "PREROUTING -i eth0"), ("mangle", "POSTROUTING -o eth0")];

/// How soon mounted files, restarted containers and DNS follow a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KubernetesDelays {
    /// Seconds, so that the cases end sooner.
    Short,
    /// The defaults of the kubelet, and a DNS cache of 30 s.
    Default,
}

#[derive(Debug)]
pub struct KubernetesMachine {
    /// The name of its `Node`.
    pub name: String,
    pub zone: String,
    pub host: NetworkHost,
    /// The third byte of its address and of those of its pods. The first machine has 0.
    number: u8,
    /// The folder of the control plane.
    cluster_folder: PathBuf,
    setup: KubernetesSetup,
    programs: KubernetesPrograms,
    pki: OpensslPki,
}

impl KubernetesMachine {
    /// The machine in `network`, the namespace of the control plane.
    pub fn first(
        cluster_folder: &Path,
        network: &str,
        setup: KubernetesSetup,
        programs: &KubernetesPrograms,
        pki: &OpensslPki,
    ) -> Self {
        Self {
            name: FIRST_MACHINE.to_owned(),
            zone: "zone-a".to_owned(),
            host: NetworkHost::new(network, cluster_folder.join("log").join(FIRST_MACHINE)),
            number: 0,
            cluster_folder: cluster_folder.to_owned(),
            setup,
            programs: programs.clone(),
            pki: pki.clone(),
        }
    }

    /// Creates a worker with its own network namespace. This machine routes its packets.
    pub fn connect_worker(&self, number: u8, zone: &str) -> Result<Self> {
        ensure!(self.setup.addresses == IPV4, "workers need IPv4");
        let name = format!("worker-{number}");
        let network = format!("{}-{name}", self.host.network);
        let worker = Self {
            host: NetworkHost::new(&network, self.cluster_folder.join("log").join(&name)),
            name,
            zone: zone.to_owned(),
            number,
            cluster_folder: self.cluster_folder.clone(),
            setup: self.setup,
            programs: self.programs.clone(),
            pki: self.pki.clone(),
        };
        worker.host.create_network()?;
        let link = &worker.name;
        let router = format!("172.30.{number}.1");
        let ip = worker.ip();
        let pods = worker.pod_cidr();
        self.host.run_script(&format!(
            "ip link add {link} type veth peer name eth0 netns {network}; ip addr add {router}/24 dev {link}; \
             ip link set {link} up; ip route add {pods} via {ip}"
        ))?;
        worker.host.run_script(&format!(
            "ip addr add {ip}/24 dev eth0; ip link set eth0 up; \
             for target in 172.30.0.0/16 {} {}; do ip route add $target via {router}; done",
            IPV4.pods, IPV4.services
        ))?;
        Ok(worker)
    }

    /// Writes the certificates and the configuration of the machine.
    pub fn install(&self) -> Result<()> {
        fs::create_dir_all(self.etc().join("cni"))?;
        let name = &self.name;
        let ClusterAddresses { any, node, pods, .. } = self.setup.addresses;
        let subject = format!("system:node:{name}/O=system:nodes");
        self.pki.leaf("ca", name, &subject, &format!("DNS:{name},IP:{}", self.ip()), TWENTY_DAYS)?;
        certificates::write_kubeconfig(&self.pki, &self.cluster_folder, name, node)?;
        self.configure_containerd()?;
        self.configure_kubelet()?;
        let proxy = format!(
            "apiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\nmode: iptables\n\
             clientConnection: {{kubeconfig: {}}}\nhostnameOverride: {name}\nclusterCIDR: {pods}\n\
             bindAddress: '{any}'\nconntrack: {{maxPerCore: 0, min: 0}}\n",
            self.kubeconfig("proxy")
        );
        write_file(&self.etc(), "proxy.yaml", &proxy).map(drop)
    }

    /// Starts all processes, and waits until the machine is ready and kube-proxy has set up the Services.
    pub fn switch_on(&self) -> Result<()> {
        self.reconnect()?;
        self.start_runtime()?;
        self.join()
    }

    /// The first half of [`Self::switch_on`]. Images can be imported after it.
    pub fn start_runtime(&self) -> Result<()> {
        self.start("containerd", &format!("--config {}/containerd.toml --log-level warn", self.etc().display()))?;
        self.host.wait_for("containerd responds", self.ctr(&["version"]))
    }

    pub fn stop_runtime(&self) -> Result<()> {
        self.host.take("containerd").context("containerd is not running")?.stop().map(drop)
    }

    /// `root` of containerd.toml.
    pub fn runtime_data(&self) -> PathBuf {
        self.folder().join("containerd")
    }

    /// The second half of [`Self::switch_on`].
    pub fn join(&self) -> Result<()> {
        self.start_kubelet()?;
        self.start("kube-proxy", &format!("--config {}/proxy.yaml", self.etc().display()))?;
        if self.name != FIRST_MACHINE {
            let program = kubernetes_programs::build("network-policies")?.join("network-policies");
            let admin = self.kubeconfig("admin");
            let arguments = format!(
                "--kubeconfig {admin} --hostname-override {} --service-cluster-ip-range {}",
                self.name, IPV4.services
            );
            self.host.start(&program, &arguments)?;
        }
        self.host.wait_for("Services are routed", self.host.curl("http://127.0.0.1:10256/healthz"))
    }

    /// Kills all processes and containers of a worker. Their peers get no reset, as after a power failure. The disks
    /// keep all that was written, also without fsync.
    pub fn switch_off(&self) -> Result<()> {
        self.cut_off()?;
        self.end_processes();
        // A real machine has this folder in /run, which does not survive a restart.
        Ok(fs::remove_dir_all(self.folder().join("containerd-state"))?)
    }

    /// Drops all packets from and to a worker and its pods. They continue to run.
    pub fn cut_off(&self) -> Result<()> {
        let steps = CUT_OFF_RULES.map(|(table, rule)| format!("iptables -t {table} -I {rule} -j DROP"));
        self.host.run_script(&steps.join("; "))
    }

    /// Ends [`Self::cut_off`].
    pub fn reconnect(&self) -> Result<()> {
        let step = |(table, rule)| format!("while iptables -t {table} -D {rule} -j DROP; do :; done");
        self.host.run_script(&CUT_OFF_RULES.map(step).join("; "))
    }

    /// The new process takes over the running containers.
    pub fn restart_kubelet(&self) -> Result<()> {
        self.host.take("kubelet").context("the kubelet is not running")?.stop()?;
        self.start_kubelet()
    }

    pub fn ctr(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("ctr");
        command.arg("--address").arg(self.socket()).args(["--namespace", "k8s.io"]).args(arguments);
        command
    }

    pub fn import_image(&self, archive: &Path) -> Result<()> {
        output_of(self.ctr(&["images", "import", "--no-unpack"]).arg(archive)).map(drop)
    }

    /// One on each line.
    pub fn image_names(&self) -> Result<String> {
        output_of(&mut self.ctr(&["images", "list", "--quiet", "name~=^localhost/"]))
    }

    pub fn is_on(&self) -> bool {
        self.host.has("containerd")
    }

    /// The id of a container's first process, if the container runs on this machine.
    pub fn process_of(&self, container_id: &str) -> Option<u32> {
        let id = container_id.trim_start_matches("containerd://");
        let bundle = self.folder().join("containerd-state/io.containerd.runtime.v2.task/k8s.io").join(id);
        fs::read_to_string(bundle.join("init.pid")).ok()?.trim().parse().ok()
    }

    /// Ends the kubelet first, because it would start containers again.
    pub fn end_processes(&self) {
        self.host.take("kubelet");
        if self.is_on() {
            self.delete_containers();
        }
        self.host.kill_all();
        release_mounts(&self.folder());
    }

    fn ip(&self) -> String {
        if self.number == 0 { self.setup.addresses.node.to_owned() } else { format!("172.30.{}.2", self.number) }
    }

    pub fn pod_cidr(&self) -> String {
        let addresses = self.setup.addresses;
        if addresses == IPV4 { format!("10.244.{}.0/24", self.number) } else { addresses.pods.to_owned() }
    }

    fn folder(&self) -> PathBuf {
        self.cluster_folder.join(&self.name)
    }

    fn etc(&self) -> PathBuf {
        self.folder().join("etc")
    }

    fn socket(&self) -> PathBuf {
        self.folder().join("containerd.sock")
    }

    fn kubeconfig(&self, name: &str) -> String {
        format!("{}/{name}.kubeconfig", self.cluster_folder.display())
    }

    fn start(&self, program: &str, arguments: &str) -> Result<()> {
        self.host.start(&self.programs.path(program), arguments)
    }

    fn configure_containerd(&self) -> Result<()> {
        let folder = self.folder().display().to_string();
        let ranges = json!([[{"subnet": self.pod_cidr()}]]);
        let ipam = json!({"type": "host-local", "dataDir": format!("{folder}/cni"), "ranges": ranges});
        let plugin = json!({
            "type": "bridge", "bridge": "cni0", "isGateway": true, "isDefaultGateway": true, "hairpinMode": true,
            "ipam": ipam,
        });
        let bridge = json!({"cniVersion": "0.4.0", "name": "bridge", "plugins": [plugin]}).to_string();
        write_file(&self.etc().join("cni"), "10-bridge.conflist", &bridge)?;
        let template = include_str!("../../kubernetes/containerd.toml");
        write_file(&self.etc(), "containerd.toml", &template.replace('@', &folder)).map(drop)
    }

    fn configure_kubelet(&self) -> Result<()> {
        let cgroup = &self.host.network;
        CgroupMounts::of_machine().create(cgroup)?;
        let (sync_interval, max_back_off) = match self.setup.delays {
            KubernetesDelays::Short => ("2s", "10s"),
            KubernetesDelays::Default => ("1m", "5m"),
        };
        // From 1.35 on, this needs no feature gate (KEP-5593), and cgroup v1 must be allowed (KEP-5573).
        let back_off = format!("crashLoopBackOff: {{maxContainerRestartPeriod: {max_back_off}}}");
        let of_release = match self.setup.release {
            KubernetesRelease::V1_30 => String::new(),
            KubernetesRelease::V1_34 => format!("{back_off}\nfeatureGates: {{KubeletCrashLoopBackOffMax: true}}"),
            KubernetesRelease::V1_37 => format!("{back_off}\nfailCgroupV1: false"),
        };
        let ClusterAddresses { any, dns, .. } = self.setup.addresses;
        let resolv = write_file(&self.etc(), "resolv.conf", &format!("nameserver {dns}\n"))?;
        let folder = self.folder().display().to_string();
        let pki = self.pki.file("").display().to_string();
        let name = &self.name;
        let logs = self.host.logs.display();
        let config = format!(
            "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\naddress: '{any}'\n\
             {of_release}\ncgroupDriver: cgroupfs\ncgroupRoot: /{cgroup}\n\
             containerRuntimeEndpoint: unix://{}\nfailSwapOn: false\n\
             authentication:\n  anonymous: {{enabled: false}}\n  x509: {{clientCAFile: {pki}/ca.crt}}\n  \
             webhook: {{enabled: true}}\nauthorization: {{mode: Webhook}}\ntlsCertFile: {pki}/{name}.crt\n\
             tlsPrivateKeyFile: {pki}/{name}.key\nclusterDNS: ['{dns}']\nclusterDomain: cluster.local\n\
             resolvConf: {}\nsyncFrequency: {sync_interval}\nimageGCHighThresholdPercent: 100\n\
             evictionHard: {{memory.available: 100Mi, nodefs.available: 1Gi, nodefs.inodesFree: \"1%\", \
             imagefs.available: 1Gi, imagefs.inodesFree: \"1%\"}}\n\
             podLogsDir: {logs}/pods\nvolumePluginDir: {folder}/volume-plugins\nmaxPods: 110\n",
            self.socket().display(),
            resolv.display()
        );
        write_file(&self.etc(), "kubelet.yaml", &config).map(drop)
    }

    fn start_kubelet(&self) -> Result<()> {
        // Each kubelet replaces /var/lib/kubelet/device-plugins/kubelet.sock, whatever its `--root-dir`. Of two that do so
        // at the same time, one exits.
        static DEVICE_PLUGIN_SOCKET: Mutex<()> = Mutex::new(());
        let _starting = DEVICE_PLUGIN_SOCKET.lock().unwrap_or_else(PoisonError::into_inner);

        let arguments = format!(
            "--config {folder}/etc/kubelet.yaml --kubeconfig {} --hostname-override {} --node-ip {} \
             --root-dir {folder}/kubelet --node-labels topology.kubernetes.io/zone={}",
            self.kubeconfig(&self.name),
            self.name,
            self.ip(),
            self.zone,
            folder = self.folder().display(),
        );
        self.start("kubelet", &arguments)?;
        let mut wait = self.host.command(self.programs.path("kubectl"));
        wait.args(["--kubeconfig", &self.kubeconfig("admin"), "wait", "--for=condition=Ready", "--timeout=5s"]);
        wait.args(["node", &self.name]);
        self.host.wait_for("the machine is ready", wait)
    }

    /// Containers are not child processes of the harness, so containerd must delete them.
    fn delete_containers(&self) {
        let tasks = || output_of(&mut self.ctr(&["tasks", "ls", "-q"])).unwrap_or_default();
        let result = wait::until("all containers have ended", || {
            let running = tasks();
            for task in running.lines() {
                let _ = run_command(&mut self.ctr(&["tasks", "delete", "--force", task]));
            }
            wait::holds(running.is_empty(), || running.clone())
        });
        if let Err(error) = result {
            eprintln!("{error:#}");
        }
    }
}

impl Drop for KubernetesMachine {
    fn drop(&mut self) {
        self.end_processes();
    }
}
