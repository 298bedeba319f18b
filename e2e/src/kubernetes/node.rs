//! A one-node Kubernetes, which starts in about ten seconds: etcd, kube-apiserver, kube-controller-manager,
//! kube-scheduler, CoreDNS and one machine, in one network namespace.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::Result;

use crate::kubernetes::machine::{KubernetesDelays, KubernetesMachine};
use crate::kubernetes::network::{ClusterAddresses, IPV6, NetworkHost};
use crate::kubernetes::{KubernetesSetup, certificates, write_file};
use crate::machine::kubernetes_programs::KubernetesPrograms;
use crate::openssl::OpensslPki;
use crate::process::output_of;
use crate::repository;
use crate::supervisor::{release_kernel_objects, release_mounts, run_name};
use crate::testbed::context::CaseContext;

/// The number of clusters that this run has started.
static STARTED: AtomicU32 = AtomicU32::new(0);

#[derive(Debug)]
pub struct KubernetesNode {
    /// It has the folders of the machines, the logs and the volumes of pods too.
    pub folder: PathBuf,
    pub programs: KubernetesPrograms,
    /// It shares the network namespace of the control plane.
    pub machine: KubernetesMachine,
    host: NetworkHost,
    pki: OpensslPki,
}

impl KubernetesNode {
    /// Starts the control plane, and installs the machine. That is still switched off.
    pub fn start(context: &CaseContext<'_>, setup: KubernetesSetup) -> Result<Self> {
        // No name is the prefix of another one, because kernel objects are released by their prefix.
        let name = format!("k8s-{:03}", STARTED.fetch_add(1, Ordering::Relaxed));
        let network = format!("{}-{name}", run_name(&context.testbed.run_folder));
        let folder = context.testbed.run_folder.join(name);

        let programs = setup.release.programs(&context.testbed.cache)?;
        let host = NetworkHost::new(&network, folder.join("log"));
        let pki = certificates::create(&folder, setup.addresses.api, setup.addresses.node)?;
        let machine = KubernetesMachine::first(&folder, &host.network, setup, &programs, &pki);
        let node = Self { folder, programs, machine, host, pki };

        node.create_network(setup.addresses)?;
        node.start_api(setup.addresses)?;
        node.start_controllers()?;
        node.start_dns(setup.delays, setup.addresses.dns)?;
        node.machine.install()?;
        Ok(node)
    }

    pub fn kubeconfig(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.kubeconfig"))
    }

    /// A command in the network namespace.
    pub fn in_network(&self, program: &Path) -> Command {
        self.host.command(program)
    }

    /// A kubectl command with the permissions of an administrator.
    pub fn kubectl(&self, arguments: &[&str]) -> Command {
        let mut command = self.in_network(&self.programs.path("kubectl"));
        command.arg("--kubeconfig").arg(self.kubeconfig("admin")).args(arguments);
        command
    }

    pub fn ctr(&self, arguments: &[&str]) -> Command {
        self.machine.ctr(arguments)
    }

    pub fn import_image(&self, archive: &Path) -> Result<()> {
        self.machine.import_image(archive)
    }

    /// Makes the DNS of the cluster respond with these addresses for these names, in place of the previous ones.
    pub fn override_names(&self, names: &[(String, String)]) -> Result<()> {
        let lines: String = names.iter().map(|(name, address)| format!("{address} {name}\n")).collect();
        write_file(&self.folder, "hosts", &lines).map(drop)
    }

    fn curl_api_server(&self, path: &str) -> Command {
        let mut command = self.host.curl(&format!("https://127.0.0.1:6443{path}"));
        command.arg("--cacert").arg(self.pki.certificate("ca"));
        command.arg("--cert").arg(self.pki.certificate("admin")).arg("--key").arg(self.pki.key("admin"));
        command
    }

    fn create_network(&self, addresses: ClusterAddresses) -> Result<()> {
        self.host.create_network()?;
        if addresses == IPV6 {
            // With the detection of duplicates, no program could bind a new address at once (RFC 4862).
            self.host.run_script("sysctl -qw net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0")?;
        }

        let ClusterAddresses { node, services, dns, .. } = addresses;
        let prefix = if addresses == IPV6 { 64 } else { 24 };
        // CoreDNS listens on the Service address itself. kube-proxy redirects connections from the node to a Service,
        // but the kernel needs a route first.
        self.host.run_script(&format!(
            "ip link add node0 type bridge; ip addr add {node}/{prefix} dev node0; ip link set node0 up; \
             ip addr add {dns} dev node0; ip route add {services} dev node0"
        ))
    }

    fn start_api(&self, addresses: ClusterAddresses) -> Result<()> {
        let ClusterAddresses { any, node, services, .. } = addresses;
        let data = self.folder.join("etcd").display().to_string();
        let etcd = format!(
            "--name test --data-dir {data} --logger zap --log-level warn --listen-client-urls http://127.0.0.1:2379 \
             --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380 \
             --initial-advertise-peer-urls http://127.0.0.1:2380 --initial-cluster test=http://127.0.0.1:2380 \
             --unsafe-no-fsync"
        );
        self.host.start(&self.programs.path("etcd"), &etcd)?;
        let pki = self.pki.file("").display().to_string();
        let apiserver = format!(
            "--etcd-servers http://127.0.0.1:2379 --bind-address {any} --secure-port 6443 \
             --advertise-address {node} --service-cluster-ip-range {services} --authorization-mode Node,RBAC \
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
        self.host.start(&self.programs.path("kube-apiserver"), &apiserver)?;
        self.host.wait_for("the API server is ready", self.curl_api_server("/readyz"))
    }

    fn start_controllers(&self) -> Result<()> {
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
        self.host.start(&self.programs.path("kube-controller-manager"), &manager)?;
        self.host.start(&self.programs.path("kube-scheduler"), &scheduler)?;
        let account = self.curl_api_server("/api/v1/namespaces/default/serviceaccounts/default");
        self.host.wait_for("the default service account exists", account)
    }

    fn start_dns(&self, delays: KubernetesDelays, dns: &str) -> Result<()> {
        let (ttl, cache) = match delays {
            KubernetesDelays::Short => (5, ""),
            KubernetesDelays::Default => (30, "cache 30"),
        };
        self.override_names(&[])?;
        // There is no upstream server, so all other names get NXDOMAIN. By default CoreDNS would respond with
        // REFUSED.
        let corefile = format!(
            "cluster.local:53 in-addr.arpa:53 ip6.arpa:53 {{\n  bind {dns}\n  errors\n  {cache}\n  ready 127.0.0.1:8181\n  \
             hosts {}/hosts {{\n    reload 1s\n    ttl 5\n    fallthrough\n  }}\n  \
             kubernetes cluster.local in-addr.arpa ip6.arpa {{\n    kubeconfig {} test\n    pods insecure\n    ttl {ttl}\n  }}\n}}\n\
             .:53 {{\n  bind {dns}\n  template ANY ANY . {{\n    rcode NXDOMAIN\n  }}\n}}\n",
            self.folder.display(),
            self.kubeconfig("coredns").display()
        );
        let corefile = write_file(&self.folder, "Corefile", &corefile)?;
        let rbac = repository().join("e2e/kubernetes/dns-rbac.yaml");
        output_of(&mut self.kubectl(&["apply", "-f", &rbac.display().to_string()]))?;
        self.host.start(&self.programs.path("coredns"), &format!("-conf {}", corefile.display()))?;
        self.host.wait_for("DNS is ready", self.host.curl("http://127.0.0.1:8181/ready"))
    }
}

impl Drop for KubernetesNode {
    /// All processes are killed: no data is kept, and the API server would otherwise wait for its open watches.
    fn drop(&mut self) {
        self.machine.end_processes();
        self.host.kill_all();
        release_mounts(&self.folder);
        release_kernel_objects(&self.host.network);
        let _ = fs::remove_dir_all(&self.folder);
    }
}
