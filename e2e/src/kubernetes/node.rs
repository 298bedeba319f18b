//! The processes of a one-node Kubernetes: etcd, kube-apiserver, kube-controller-manager, kube-scheduler, containerd,
//! kubelet, kube-proxy and CoreDNS. It starts in about ten seconds.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::json;

use crate::kubernetes::{certificates, write_file};
use crate::machine::cgroups::CgroupMounts;
use crate::machine::kubernetes_programs::{KubernetesPrograms, KubernetesRelease};
use crate::openssl::OpensslPki;
use crate::process::{ChildProcess, output_of, run_command};
use crate::repository;
use crate::supervisor::{release_kernel_objects, release_mounts, run_name};
use crate::testbed::context::CaseContext;
use crate::wait;

const NODE_NAME: &str = "node1";
/// On a bridge without ports, inside the network namespace.
pub const NODE_IP: &str = "172.30.0.2";
const SERVICE_CIDR: &str = "10.96.0.0/16";
const API_IP: &str = "10.96.0.1";
const DNS_IP: &str = "10.96.0.10";
const POD_CIDR: &str = "10.244.0.0/24";

/// The kubelet changes these kernel settings of the machine. They are restored when the node is dropped.
const SYSCTLS: [&str; 6] = [
    "vm.overcommit_memory",
    "vm.panic_on_oom",
    "kernel.panic",
    "kernel.panic_on_oops",
    "kernel.keys.root_maxkeys",
    "kernel.keys.root_maxbytes",
];

#[derive(Debug)]
pub struct KubernetesNode {
    /// Volumes of pods can be below it.
    pub folder: PathBuf,
    pub programs: KubernetesPrograms,
    namespace: String,
    pki: OpensslPki,
    /// By program.
    processes: BTreeMap<&'static str, ChildProcess>,
    sysctls: String,
}

impl KubernetesNode {
    /// Starts all processes, and waits until the node is ready and kube-proxy has set up the Services.
    pub fn start(context: &CaseContext<'_>, release: KubernetesRelease) -> Result<Self> {
        let folder = context.testbed.run_folder.join("kubernetes");
        for name in ["log", "etc"] {
            fs::create_dir_all(folder.join(name))?;
        }
        let programs = release.programs(&context.testbed.cache)?;
        let namespace = run_name(&context.testbed.run_folder);
        let pki = certificates::create(&folder, API_IP, NODE_IP)?;
        let sysctls = output_of(Command::new("sysctl").args(SYSCTLS))?;
        let mut node = Self { folder, programs, namespace, pki, processes: BTreeMap::new(), sysctls };
        node.create_network()?;
        node.start_api()?;
        node.start_controllers()?;
        node.start_dns()?;
        node.start_containerd()?;
        node.configure_kubelet(release)?;
        node.start_kubelet()?;
        node.start_proxy()?;
        Ok(node)
    }

    pub fn kubeconfig(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.kubeconfig"))
    }

    /// A command in the network namespace. It uses nsenter, because `ip netns exec` hides the cgroups.
    pub fn in_network(&self, program: &Path) -> Command {
        let mut command = Command::new("nsenter");
        command.args([&format!("--net=/run/netns/{}", self.namespace), "--"]).arg(program);
        // Go's programs then collect garbage less often.
        command.env("GOGC", "400");
        command
    }

    /// A kubectl command with the permissions of an administrator.
    pub fn kubectl(&self, arguments: &[&str]) -> Command {
        let mut command = self.in_network(&self.programs.path("kubectl"));
        command.arg("--kubeconfig").arg(self.kubeconfig("admin")).args(arguments);
        command
    }

    pub fn ctr(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("ctr");
        command.arg("--address").arg(self.socket()).args(["--namespace", "k8s.io"]).args(arguments);
        command
    }

    pub fn import_image(&self, archive: &Path) -> Result<()> {
        output_of(self.ctr(&["images", "import", "--no-unpack"]).arg(archive)).map(drop)
    }

    /// The new process takes over the running containers.
    pub fn restart_kubelet(&mut self) -> Result<()> {
        let kubelet = self.processes.remove("kubelet").context("the kubelet is not running")?;
        kubelet.stop()?;
        self.start_kubelet()
    }

    fn socket(&self) -> PathBuf {
        self.folder.join("containerd.sock")
    }

    /// Starts a program of Kubernetes or of the machine. No argument may contain spaces.
    fn start_process(&mut self, program: &'static str, arguments: &str) -> Result<()> {
        let mut command = self.in_network(&self.programs.path(program));
        let log = self.folder.join("log").join(format!("{program}.log"));
        let process = ChildProcess::start(program, command.args(arguments.split_whitespace()), &log)?;
        self.processes.insert(program, process);
        Ok(())
    }

    /// Waits until a command succeeds. Fails at once if a process of the node has ended.
    fn wait_for(&self, condition: &str, mut command: Command) -> Result<()> {
        let result = wait::poll(wait::DEADLINE, condition, || {
            self.processes.values().try_for_each(ChildProcess::check_running)?;
            Ok(output_of(&mut command).map(drop))
        });
        let logs = self.folder.join("log");
        result.with_context(|| format!("Kubernetes did not start; its logs are in {}", logs.display()))
    }

    fn curl(&self, url: &str) -> Command {
        let mut command = self.in_network(Path::new("curl"));
        command.args(["-fsS", "--max-time", "10", url]);
        command
    }

    fn curl_api_server(&self, path: &str) -> Command {
        let mut command = self.curl(&format!("https://127.0.0.1:6443{path}"));
        command.arg("--cacert").arg(self.pki.certificate("ca"));
        command.arg("--cert").arg(self.pki.certificate("admin")).arg("--key").arg(self.pki.key("admin"));
        command
    }

    fn create_network(&self) -> Result<()> {
        output_of(Command::new("ip").args(["netns", "add", &self.namespace]))?;
        // CoreDNS runs on the node and listens on the Service address itself. kube-proxy redirects connections from the
        // node to a Service, but the kernel needs a route first.
        let steps = format!(
            "set -e; ip link set lo up; ip link add node0 type bridge; ip addr add {NODE_IP}/24 dev node0; \
             ip link set node0 up; ip addr add {DNS_IP}/32 dev node0; ip route add {SERVICE_CIDR} dev node0; \
             sysctl -qw net.ipv4.ip_forward=1"
        );
        output_of(self.in_network(Path::new("sh")).args(["-c", &steps])).map(drop)
    }

    fn start_api(&mut self) -> Result<()> {
        let data = self.folder.join("etcd").display().to_string();
        let etcd = format!(
            "--name test --data-dir {data} --logger zap --log-level warn --listen-client-urls http://127.0.0.1:2379 \
             --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380 \
             --initial-advertise-peer-urls http://127.0.0.1:2380 --initial-cluster test=http://127.0.0.1:2380 \
             --unsafe-no-fsync"
        );
        self.start_process("etcd", &etcd)?;
        let pki = self.pki.file("").display().to_string();
        let apiserver = format!(
            "--etcd-servers http://127.0.0.1:2379 --bind-address 0.0.0.0 --secure-port 6443 \
             --advertise-address {NODE_IP} --service-cluster-ip-range {SERVICE_CIDR} --authorization-mode Node,RBAC \
             --enable-admission-plugins NodeRestriction --client-ca-file {pki}/ca.crt \
             --tls-cert-file {pki}/apiserver.crt --tls-private-key-file {pki}/apiserver.key \
             --service-account-issuer https://kubernetes.default.svc --service-account-key-file {pki}/accounts.key \
             --service-account-signing-key-file {pki}/accounts.key \
             --kubelet-client-certificate {pki}/apiserver-kubelet.crt --kubelet-client-key {pki}/apiserver-kubelet.key \
             --kubelet-certificate-authority {pki}/ca.crt --kubelet-preferred-address-types InternalIP \
             --requestheader-client-ca-file {pki}/front.crt --requestheader-allowed-names front-proxy-client \
             --requestheader-username-headers X-Remote-User --requestheader-group-headers X-Remote-Group \
             --requestheader-extra-headers-prefix X-Remote-Extra- --proxy-client-cert-file {pki}/front-proxy.crt \
             --proxy-client-key-file {pki}/front-proxy.key --enable-aggregator-routing=true"
        );
        self.start_process("kube-apiserver", &apiserver)?;
        self.wait_for("the API server is ready", self.curl_api_server("/readyz"))
    }

    fn start_controllers(&mut self) -> Result<()> {
        let pki = self.pki.file("").display().to_string();
        let config = |name: &str| {
            let path = self.kubeconfig(name);
            let path = path.display();
            format!("--kubeconfig {path} --authentication-kubeconfig {path} --authorization-kubeconfig {path}")
        };
        let manager = format!(
            "{} --bind-address 127.0.0.1 --leader-elect=false --use-service-account-credentials=true \
             --root-ca-file {pki}/ca.crt --service-account-private-key-file {pki}/accounts.key \
             --cluster-signing-cert-file {pki}/ca.crt --cluster-signing-key-file {pki}/ca.key \
             --kube-api-qps 200 --kube-api-burst 400",
            config("controller-manager")
        );
        let scheduler = format!("{} --bind-address 127.0.0.1 --leader-elect=false", config("scheduler"));
        self.start_process("kube-controller-manager", &manager)?;
        self.start_process("kube-scheduler", &scheduler)?;
        let account = self.curl_api_server("/api/v1/namespaces/default/serviceaccounts/default");
        self.wait_for("the default service account exists", account)
    }

    fn start_dns(&mut self) -> Result<()> {
        // There is no upstream server, so all other names get NXDOMAIN. By default CoreDNS would respond with
        // REFUSED.
        let corefile = format!(
            "cluster.local:53 in-addr.arpa:53 {{\n  bind {DNS_IP}\n  errors\n  ready 127.0.0.1:8181\n  \
             kubernetes cluster.local in-addr.arpa {{\n    kubeconfig {} test\n    pods insecure\n    ttl 5\n  }}\n}}\n\
             .:53 {{\n  bind {DNS_IP}\n  template ANY ANY . {{\n    rcode NXDOMAIN\n  }}\n}}\n",
            self.kubeconfig("coredns").display()
        );
        let corefile = write_file(&self.folder.join("etc"), "Corefile", &corefile)?;
        let rbac = repository().join("e2e/kubernetes/dns-rbac.yaml");
        output_of(&mut self.kubectl(&["apply", "-f", &rbac.display().to_string()]))?;
        self.start_process("coredns", &format!("-conf {}", corefile.display()))
    }

    fn start_containerd(&mut self) -> Result<()> {
        let (folder, etc) = (self.folder.display().to_string(), self.folder.join("etc"));
        fs::create_dir_all(etc.join("cni"))?;
        let ipam =
            json!({"type": "host-local", "dataDir": format!("{folder}/cni"), "ranges": [[{"subnet": POD_CIDR}]]});
        let plugin = json!({
            "type": "bridge", "bridge": "cni0", "isGateway": true, "isDefaultGateway": true, "hairpinMode": true,
            "ipam": ipam,
        });
        let bridge = json!({"cniVersion": "0.4.0", "name": "bridge", "plugins": [plugin]}).to_string();
        write_file(&etc.join("cni"), "10-bridge.conflist", &bridge)?;
        let template = include_str!("../../kubernetes/containerd.toml");
        let config = write_file(&etc, "containerd.toml", &template.replace('@', &folder))?;
        self.start_process("containerd", &format!("--config {} --log-level warn", config.display()))?;
        self.wait_for("containerd responds", self.ctr(&["version"]))
    }

    fn configure_kubelet(&self, release: KubernetesRelease) -> Result<()> {
        CgroupMounts::of_machine().create(&self.namespace)?;
        // A container that has ended starts again after at most ten seconds (KEP-5593). From 1.35 on that needs no
        // feature gate, and cgroup v1 must be allowed (KEP-5573).
        let short_back_off = "crashLoopBackOff: {maxContainerRestartPeriod: 10s}";
        let of_release = match release {
            KubernetesRelease::V1_30 => String::new(),
            KubernetesRelease::V1_34 => format!("{short_back_off}\nfeatureGates: {{KubeletCrashLoopBackOffMax: true}}"),
            KubernetesRelease::V1_37 => format!("{short_back_off}\nfailCgroupV1: false"),
        };
        let etc = self.folder.join("etc");
        let resolv = write_file(&etc, "resolv.conf", &format!("nameserver {DNS_IP}\n"))?;
        let (folder, pki) = (self.folder.display(), self.pki.file("").display().to_string());
        let config = format!(
            "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\naddress: 0.0.0.0\n\
             {of_release}\ncgroupDriver: cgroupfs\ncgroupRoot: /{}\n\
             containerRuntimeEndpoint: unix://{}\nfailSwapOn: false\n\
             authentication:\n  anonymous: {{enabled: false}}\n  x509: {{clientCAFile: {pki}/ca.crt}}\n  \
             webhook: {{enabled: true}}\nauthorization: {{mode: Webhook}}\ntlsCertFile: {pki}/kubelet-serving.crt\n\
             tlsPrivateKeyFile: {pki}/kubelet-serving.key\nclusterDNS: [{DNS_IP}]\nclusterDomain: cluster.local\n\
             resolvConf: {}\nsyncFrequency: 2s\nimageGCHighThresholdPercent: 100\n\
             evictionHard: {{memory.available: 100Mi, nodefs.available: 1Gi, nodefs.inodesFree: \"1%\", \
             imagefs.available: 1Gi, imagefs.inodesFree: \"1%\"}}\n\
             podLogsDir: {folder}/pod-logs\nvolumePluginDir: {folder}/volume-plugins\nmaxPods: 110\n",
            self.namespace,
            self.socket().display(),
            resolv.display()
        );
        write_file(&etc, "kubelet.yaml", &config).map(drop)
    }

    fn start_kubelet(&mut self) -> Result<()> {
        let arguments = format!(
            "--config {0}/etc/kubelet.yaml --kubeconfig {1} --hostname-override {NODE_NAME} --node-ip {NODE_IP} \
             --root-dir {0}/kubelet --node-labels topology.kubernetes.io/zone=zone-a",
            self.folder.display(),
            self.kubeconfig("kubelet").display()
        );
        self.start_process("kubelet", &arguments)?;
        let wait = self.kubectl(&["wait", "--for=condition=Ready", "--timeout=5s", "node", NODE_NAME]);
        self.wait_for("the node is ready", wait)?;
        self.wait_for("DNS is ready", self.curl("http://127.0.0.1:8181/ready"))
    }

    fn start_proxy(&mut self) -> Result<()> {
        let config = format!(
            "apiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\nmode: iptables\n\
             clientConnection: {{kubeconfig: {}}}\nhostnameOverride: {NODE_NAME}\nclusterCIDR: {POD_CIDR}\n\
             conntrack: {{maxPerCore: 0, min: 0}}\n",
            self.kubeconfig("proxy").display()
        );
        let config = write_file(&self.folder.join("etc"), "proxy.yaml", &config)?;
        self.start_process("kube-proxy", &format!("--config {}", config.display()))?;
        self.wait_for("Services are routed", self.curl("http://127.0.0.1:10256/healthz"))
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

impl Drop for KubernetesNode {
    /// Stops the kubelet first, because it would start containers again. All processes are killed: no data is kept,
    /// and the API server would otherwise wait for its open watches.
    fn drop(&mut self) {
        self.processes.remove("kubelet");
        self.processes.remove("kube-proxy");
        if self.processes.contains_key("containerd") {
            self.delete_containers();
        }
        self.processes.clear();
        release_mounts(&self.folder);
        release_kernel_objects(&self.namespace);
        let settings: Vec<String> = self.sysctls.lines().map(|line| line.replace(" = ", "=")).collect();
        let _ = run_command(Command::new("sysctl").arg("-qw").args(settings));
        let _ = fs::remove_dir_all(&self.folder);
    }
}
