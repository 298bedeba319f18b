//! A Kafka cluster in the pods of its own namespace, with its manifests, agents and clients, and `kubectl kraftlet`.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use regex::Regex;
use serde_json::{Value, json};

use crate::kubernetes::{KubernetesCluster, SYSTEM_NAMESPACE};
use crate::openssl::{KeyFormat, LeafValidity, OpensslPki, TWENTY_DAYS};
use crate::process::{ProcessOutput, output_of, run_command, run_command_with_input};
use crate::testbed::context::CaseContext;
use crate::wait;

#[derive(Debug)]
pub struct KafkaPods<'a> {
    pub context: &'a CaseContext<'a>,
    pub cluster: &'a mut KubernetesCluster,
    pub namespace: String,
    pub pods: Vec<String>,
    /// The StatefulSet of the brokers.
    pub brokers: &'static str,
    /// The headless Service.
    pub service: &'static str,
    /// The listener port for clients.
    pub client_port: u16,
    /// With EC keys, as cert-manager creates them.
    pub pki: OpensslPki,
    kubeconfig: PathBuf,
}

impl<'a> KafkaPods<'a> {
    /// Creates the namespace with Pod Security level `restricted`. Creates no pods.
    pub fn new(
        context: &'a CaseContext<'a>,
        cluster: &'a mut KubernetesCluster,
        namespace: &str,
        pods: &[&str],
    ) -> Result<Self> {
        cluster.kubectl(&["create", "namespace", namespace])?;
        let restricted = "pod-security.kubernetes.io/enforce=restricted";
        cluster.kubectl(&["label", "namespace", namespace, restricted])?;
        Self::in_namespace(context, cluster, namespace, pods)
    }

    /// Creates nothing in Kubernetes.
    pub fn in_namespace(
        context: &'a CaseContext<'a>,
        cluster: &'a mut KubernetesCluster,
        namespace: &str,
        pods: &[&str],
    ) -> Result<Self> {
        Ok(Self {
            kubeconfig: cluster.node.kubeconfig("admin"),
            context,
            cluster,
            namespace: namespace.to_owned(),
            pods: pods.iter().map(|pod| (*pod).to_owned()).collect(),
            brokers: "events",
            service: "events",
            client_port: 9092,
            pki: OpensslPki::new(&context.folder.join("pki"), KeyFormat::EcPkcs8)?,
        })
    }

    /// Runs kubectl in the namespace and returns its standard output. Fails if kubectl fails.
    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        self.cluster.kubectl(&[&["-n", self.namespace.as_str()][..], arguments].concat())
    }

    /// Runs kubectl in the namespace with `input` as standard input. Returns any exit code.
    pub fn kubectl_with(&self, arguments: &[&str], input: &str) -> Result<ProcessOutput> {
        self.cluster.kubectl_with(&[&["-n", self.namespace.as_str()][..], arguments].concat(), input)
    }

    pub fn apply(&self, manifests: &str) -> Result<()> {
        self.kubectl_with(&["apply", "-f", "-"], manifests)?.require_success("kubectl apply").map(drop)
    }

    pub fn list(&self, kind: &str) -> Result<Vec<Value>> {
        let list: Value = serde_json::from_str(&self.kubectl(&["get", kind, "-o", "json"])?)?;
        Ok(list["items"].as_array().cloned().unwrap_or_default())
    }

    /// A field of an object, by JSONPath.
    pub fn field(&self, kind: &str, name: &str, path: &str) -> Result<String> {
        self.cluster.field(&self.namespace, kind, name, path)
    }

    /// The fully qualified host names of a StatefulSet's pods.
    pub fn hosts(&self, stateful_set: &str) -> Vec<String> {
        let (service, namespace) = (self.service, &self.namespace);
        let host = |ordinal| format!("{stateful_set}-{ordinal}.{service}.{namespace}.svc.cluster.local");
        (0..3).map(host).collect()
    }

    /// Creates a leaf that all pods of the StatefulSet `events` can use.
    pub fn create_node_leaf(&self, ca: &str, name: &str, validity: LeafValidity) -> Result<()> {
        let names: Vec<String> = self.hosts("events").iter().map(|host| format!("DNS:{host}")).collect();
        self.pki.leaf(ca, name, "events-node", &names.join(","), validity)
    }

    /// Creates the certificate `client`, which [`Self::start_clients`] uses.
    pub fn create_client_leaf(&self, ca: &str) -> Result<()> {
        self.pki.leaf(ca, "client", "load", "", TWENTY_DAYS)
    }

    /// Writes a leaf to a Secret with the keys that cert-manager uses. `anchors` are the CAs in `ca.crt`.
    pub fn write_leaf_secret(&self, secret: &str, leaf: &str, anchors: &[&str]) -> Result<()> {
        let folder = self.context.folder.join(secret);
        self.pki.mount(leaf, &folder, &[], anchors)?;
        self.write_secret(secret, &folder)
    }

    pub fn write_secret(&self, secret: &str, folder: &Path) -> Result<()> {
        let files = format!("--from-file={}", folder.display());
        let create = ["create", "secret", "generic", secret, &files, "--dry-run=client", "-o", "yaml"];
        self.apply(&self.kubectl(&create)?)
    }

    /// A `kubectl kraftlet` command with the permissions of the current user.
    pub fn plugin(&self, arguments: &[&str]) -> Command {
        let mut command = self.cluster.node.in_network(&self.cluster.kraftlet);
        command.env("PATH", self.cluster.node.programs.search_path());
        command.env("KUBECONFIG", &self.kubeconfig).env("NO_COLOR", "1");
        command.arg("--kubernetes").args(arguments).args(["--namespace", &self.namespace]);
        command
    }

    /// Runs `kubectl kraftlet` and logs its output. Returns any exit code.
    pub fn run_plugin(&self, arguments: &[&str]) -> Result<ProcessOutput> {
        let finished = run_command(&mut self.plugin(arguments))?;
        self.context.note(format_args!("kubectl kraftlet {}\n{}", arguments.join(" "), finished.output()));
        Ok(finished)
    }

    pub fn expect_plugin_succeeds(&self, arguments: &[&str]) -> Result<ProcessOutput> {
        self.run_plugin(arguments)?.require_success(&format!("kubectl kraftlet {}", arguments.join(" ")))
    }

    /// Waits until `kubectl kraftlet doctor` reports these reasons.
    pub fn expect_findings(&self, reasons: &[&str]) -> Result<()> {
        self.context.eventually(&format!("doctor reports {reasons:?}"), || {
            let printed = self.run_plugin(&["doctor"])?.output();
            wait::holds(reasons.iter().all(|reason| printed.contains(reason)), || printed)
        })
    }

    /// From now on, runs `kubectl kraftlet` with exactly the permissions that its help lists.
    pub fn restrict_permissions(&mut self) -> Result<()> {
        self.kubectl(&["create", "serviceaccount", "on-call"])?;
        self.apply(include_str!("../../kubernetes/on-call.yaml"))?;
        let account = format!("--serviceaccount={}:on-call", self.namespace);
        self.kubectl(&["create", "rolebinding", "on-call", "--role=on-call", &account])?;
        let config = self.context.folder.join("on-call.kubeconfig");
        fs::copy(self.cluster.node.kubeconfig("admin"), &config)?;
        let token = self.kubectl(&["create", "token", "on-call"])?;
        let file = config.display().to_string();
        let token = format!("--token={}", token.trim());
        self.cluster.kubectl(&["--kubeconfig", &file, "config", "set-credentials", "on-call", &token])?;
        self.cluster.kubectl(&["--kubeconfig", &file, "config", "set-context", "--current", "--user=on-call"])?;
        self.kubeconfig = config;
        Ok(())
    }

    /// Waits until all pods are ready. On failure, logs the state and the logs of the pods.
    pub fn expect_ready(&self) -> Result<()> {
        let ready = self.context.eventually("all pods are ready", || {
            let pods = self.list("pods")?;
            let unready: Vec<&String> = self.pods.iter().filter(|pod| !is_ready(&pods, pod)).collect();
            ensure!(unready.is_empty(), "not ready: {unready:?}");
            Ok(())
        });
        ready.inspect_err(|_| self.context.note(self.cluster.pods_and_logs(&self.namespace)))
    }

    /// Waits until all pods are ready, and every agent reports a healthy quorum and no condition.
    pub fn expect_healthy(&self) -> Result<()> {
        self.expect_ready()?;
        self.context.eventually("every agent reports a healthy quorum and no condition", || {
            for pod in &self.pods {
                let status = self.status(pod)?;
                let (quorum, conditions) = (&status["quorum"]["state"], &status["conditions"]);
                let is_healthy = quorum == "Healthy" && conditions.as_array().is_some_and(Vec::is_empty);
                ensure!(is_healthy, "{pod}: quorum {quorum}, conditions {conditions}");
            }
            Ok(())
        })
    }

    /// The status that the pod's agent reports.
    pub fn status(&self, pod: &str) -> Result<Value> {
        let place = self.field("pod", pod, "{.spec.nodeName} {.status.podIP}")?;
        let (machine, ip) = place.trim().split_once(' ').with_context(|| format!("{pod} has no IP address"))?;
        // A NetworkPolicy does not apply to the pod's own machine.
        let url = format!("http://{}/v1/status", SocketAddr::new(ip.parse()?, 9640));
        let mut curl = self.cluster.machine(machine)?.host.curl(&url);
        Ok(serde_json::from_str(&output_of(&mut curl)?)?)
    }

    /// A value in the status of a pod's agent, by JSON pointer.
    pub fn status_at(&self, pod: &str, pointer: &str) -> Result<Value> {
        Ok(self.status(pod)?.pointer(pointer).cloned().unwrap_or_default())
    }

    pub fn expect_renewal_reason(&self, pod: &str, reason: &str) -> Result<()> {
        self.context.eventually(&format!("the last renewal of {pod} has the reason {reason}"), || {
            let found = self.status_at(pod, "/certificates/0/lastRenewal/reason")?;
            wait::holds(found == reason, || found.to_string())
        })
    }

    /// The short fingerprint of the leaf that all channels of a pod present. Fails if they present different leaves
    /// or none. `reloadable_only` ignores channels that keep their leaf until a restart.
    pub fn presented_leaf(&self, pod: &str, reloadable_only: bool) -> Result<String> {
        let channels = self.status_at(pod, "/channels")?;
        let channels = channels.as_array().into_iter().flatten();
        let included = channels.filter(|channel| !reloadable_only || channel["status"] != "inUseUntilRestart");
        let leaves: BTreeSet<&str> =
            included.map(|channel| channel["leaf"]["fingerprint"].as_str().unwrap_or_default()).collect();
        let leaf = leaves.first().and_then(|leaf| leaf.get(..8)).filter(|_| leaves.len() == 1);
        leaf.map(str::to_owned).with_context(|| format!("the channels of {pod} present {leaves:?}; want one leaf"))
    }

    pub fn expect_all_present(&self, leaf: &str) -> Result<()> {
        self.context.eventually(&format!("every channel of every pod presents the leaf {leaf}"), || {
            for pod in &self.pods {
                let presented = self.presented_leaf(pod, false)?;
                ensure!(presented == leaf, "{pod} presents {presented}");
            }
            Ok(())
        })
    }

    /// The short fingerprint of a leaf in [`Self::pki`], as agents report it.
    pub fn fingerprint(&self, name: &str) -> Result<String> {
        self.pki.fingerprint(name)?.get(..8).map(str::to_owned).context("the fingerprint is too short")
    }

    /// Runs `kubectl kraftlet renew` for a pod until it presents this leaf. Several attempts are needed, because the
    /// kubelet updates mounted Secrets with a delay. `reloadable_only` as in [`Self::presented_leaf`].
    pub fn expect_leaf_after_renew(&self, pod: &str, leaf: &str, reloadable_only: bool) -> Result<()> {
        self.context.eventually(&format!("{pod} presents the leaf {leaf} after kubectl kraftlet renew"), || {
            let renewed = self.run_plugin(&["renew", pod])?;
            let presented = self.presented_leaf(pod, reloadable_only)?;
            wait::holds(presented == leaf, || format!("it presents {presented}: {}", renewed.output()))
        })
    }

    /// Waits until each pod presents one leaf on all its channels, and returns the fingerprints.
    pub fn presented_leaves(&self) -> Result<Vec<String>> {
        wait::until("each pod presents one leaf", || {
            self.pods.iter().map(|pod| self.presented_leaf(pod, false)).collect()
        })
    }

    /// Checks that each pod presents one leaf on all its channels, and that it differs from the one in `before`.
    pub fn check_all_leaves_changed(&self, before: &[String]) -> Result<()> {
        for (pod, old) in self.pods.iter().zip(before) {
            let presented = self.presented_leaf(pod, false)?;
            ensure!(presented != *old, "{pod} still presents {presented}");
        }
        Ok(())
    }

    pub fn expect_automatic_renewals(&self, before: &[String]) -> Result<()> {
        let claim = "every channel of every pod presents a new leaf without an order to renew it";
        self.context.eventually(claim, || self.check_all_leaves_changed(before))
    }

    pub fn renew_all(&self) -> Result<()> {
        let before = self.presented_leaves()?;
        self.expect_plugin_succeeds(&["renew", "--all"])?;
        let claim = "every channel of every pod presents a new leaf after kubectl kraftlet renew --all";
        self.context.eventually(claim, || self.check_all_leaves_changed(&before))
    }

    /// The pod of the quorum leader, as the first agent that responds reports it. Pod names end with the node id.
    pub fn leader(&self) -> Result<String> {
        let leader = self.pods.iter().find_map(|pod| self.status_at(pod, "/quorum/leader").ok()?.as_i64());
        let suffix = format!("-{}", leader.context("no agent reports a leader")?);
        let pod = self.pods.iter().find(|pod| pod.ends_with(&suffix));
        pod.cloned().with_context(|| format!("no pod name ends with {suffix}, the node id of the leader"))
    }

    pub fn uid(&self, pod: &str) -> Result<String> {
        self.field("pod", pod, "{.metadata.uid}")
    }

    /// Deletes the pods that these arguments of `kubectl delete pods` select, and waits for their end. kubectl's own wait
    /// can miss the end of a pod that is replaced at once.
    pub fn delete_pods(&self, arguments: &[&str]) -> Result<()> {
        let before = self.list("pods")?;
        let deleted = self.kubectl(&[&["delete", "pods", "--wait=false", "--output=name"], arguments].concat())?;
        let is_deleted =
            |pod: &&Value| deleted.lines().any(|line| pod["metadata"]["name"] == line.trim_start_matches("pod/"));
        let uids = Vec::from_iter(before.iter().filter(is_deleted).map(|pod| &pod["metadata"]["uid"]));

        self.context.eventually("the deleted pods have ended", || {
            let left = self.list("pods")?.into_iter().find(|pod| uids.contains(&&pod["metadata"]["uid"]));
            left.map_or(Ok(()), |pod| bail!("{} remains", pod["metadata"]["name"]))
        })
    }

    /// Waits until the pod with this uid has been replaced by another one, and the cluster is healthy again.
    pub fn expect_replaced(&self, pod: &str, old_uid: &str) -> Result<()> {
        self.context.eventually(&format!("{pod} is replaced by a new pod"), || {
            wait::holds(self.uid(pod)? != old_uid, || "it still has the same uid".to_owned())
        })?;
        self.expect_healthy()
    }

    /// Kills the container of a pod's agent, and waits until the next one responds.
    pub fn restart_agent(&self, pod: &str) -> Result<()> {
        let status = |key: &str| {
            self.field("pod", pod, &format!("{{.status.initContainerStatuses[?(@.name==\"kraftlet\")].{key}}}"))
        };
        let before: u32 = status("restartCount")?.parse()?;
        self.cluster.kill_container(&status("containerID")?)?;
        self.context.eventually(&format!("the kubelet has restarted the agent of {pod}"), || {
            wait::holds(status("restartCount")?.parse::<u32>()? > before, || "it has not".to_owned())
        })?;
        self.context.eventually(&format!("the agent of {pod} responds"), || self.status(pod).map(drop))
    }

    /// Verifies that no container of Kafka was restarted, and with `sidecars` no sidecar either.
    pub fn expect_no_restarts(&self, sidecars: bool) -> Result<()> {
        let mut path = "{.status.containerStatuses[*].restartCount}".to_owned();
        if sidecars {
            path += " {.status.initContainerStatuses[?(@.name==\"kraftlet\")].restartCount}";
        }
        for pod in &self.pods {
            let counts = self.field("pod", pod, &path)?;
            let no_restart = !counts.trim().is_empty() && counts.split_whitespace().all(|count| count == "0");
            let claim = format!("no container of {pod} was restarted");
            self.context.verify_observed(&claim, no_restart, format_args!("restart counts {counts}"))?;
        }
        Ok(())
    }

    pub fn expect_event(&self, name: &str, reason: &str) -> Result<()> {
        self.context.eventually(&format!("there is an Event {reason} of {name}"), || {
            let events = self.list("events.events.k8s.io")?;
            let about = events.iter().filter(|event| event["regarding"]["name"] == name);
            let reasons: BTreeSet<&str> = about.filter_map(|event| event["reason"].as_str()).collect();
            wait::holds(reasons.contains(reason), || format!("the Events of {name} are {reasons:?}"))
        })
    }

    /// The permissions of a service account, without those of every account: to query its own permissions, to read
    /// the API server's public endpoints, and to read the objects for pod certificates. One space separates the
    /// columns.
    pub fn permissions_of(&self, account: &str) -> Result<Vec<String>> {
        let name = format!("system:serviceaccount:{}:{account}", self.namespace);
        let text = self.kubectl(&["auth", "can-i", "--list", "--no-headers", "--as", &name])?;
        let lines = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        let default_rights = ["selfsubject", "[/", "clustertrustbundles", "podcertificaterequests"];
        let mut rights: Vec<String> = lines
            .filter(|line| !line.is_empty() && !default_rights.iter().any(|prefix| line.starts_with(prefix)))
            .collect();
        rights.sort();
        Ok(rights)
    }

    pub fn expect_no_permissions(&self) -> Result<()> {
        let account = self.field("pod", &self.pods[0], "{.spec.serviceAccountName}")?;
        let mut rights = self.permissions_of(&account)?;
        rights.retain(|right| right != "configmaps [] [events] [list watch]");
        let claim = "at the API server, the pods may at most watch their own settings";
        self.context.verify_observed(claim, rights.is_empty(), rights.join("; "))
    }

    /// Scales the Deployment of `webhook` or `signer` to zero, and waits until its pods are deleted.
    pub fn scale_to_zero(&self, component: &str) -> Result<()> {
        self.scale(component, "0")?;
        let label = format!("kraftlet.dev/component={component}");
        self.context.eventually(&format!("the pods of the {component} are deleted"), || {
            let pods = self.cluster.kubectl(&["-n", SYSTEM_NAMESPACE, "get", "pods", "-l", &label, "-o", "name"])?;
            wait::holds(pods.is_empty(), || pods)
        })
    }

    /// Scales the Deployment of `webhook` or `signer` to two replicas, and waits until they are available.
    pub fn scale_up(&self, component: &str) -> Result<()> {
        self.scale(component, "2")?;
        let deployment = format!("deployment/kraftlet-{component}");
        self.cluster.kubectl(&["-n", SYSTEM_NAMESPACE, "rollout", "status", &deployment, "--timeout", "300s"]).map(drop)
    }

    pub fn scale(&self, component: &str, replicas: &str) -> Result<()> {
        let deployment = format!("deployment/kraftlet-{component}");
        self.cluster.kubectl(&["-n", SYSTEM_NAMESPACE, "scale", &deployment, "--replicas", replicas]).map(drop)
    }

    /// Starts clients that trust the CA that the signer has published for the cluster.
    pub fn start_clients_of_signer(&self) -> Result<()> {
        let trust = self.field("configmap", "kraftlet-trust", "{.data.events\\.crt}")?;
        fs::write(self.pki.certificate("trust"), trust)?;
        self.start_clients(&["trust"])
    }

    /// Starts clients that trust these CAs. They use the certificate `client` if the case has created one, and no TLS
    /// if `anchors` is empty.
    pub fn start_clients(&self, anchors: &[&str]) -> Result<()> {
        self.start_clients_with(anchors, "")
    }

    /// The same with more `lines` of properties, which override the others.
    pub fn start_clients_with(&self, anchors: &[&str], lines: &str) -> Result<()> {
        let folder = self.context.folder.join("load");
        fs::create_dir_all(&folder)?;
        let hosts = self.hosts(self.brokers);
        let bootstrap: Vec<String> = hosts.iter().map(|host| format!("{host}:{}", self.client_port)).collect();
        let protocol = if anchors.is_empty() { "PLAINTEXT" } else { "SSL" };
        let mut properties = format!(
            "bootstrap.servers={}\nsecurity.protocol={protocol}\n\
             ssl.truststore.type=PEM\nssl.truststore.location=/load/load.trust\n",
            bootstrap.join(",")
        );
        if self.pki.certificate("client").exists() {
            properties += "ssl.keystore.type=PEM\nssl.keystore.location=/load/load.pem\n";
            let key = fs::read_to_string(self.pki.key("client"))?;
            fs::write(folder.join("load.pem"), key + &self.pki.certificates(&["client"])?)?;
        }
        fs::write(folder.join("load.properties"), properties + lines)?;
        fs::write(folder.join("load.trust"), self.pki.certificates(anchors)?)?;
        self.write_secret("load", &folder)?;
        // The clients read a topic from its beginning, so each port gets its own topic.
        let topic = format!("load.properties, load-{},", self.client_port);
        self.apply(&include_str!("../../kubernetes/load.yaml").replace("load.properties, load,", &topic))?;
        self.expect_clients_running()
    }

    /// Waits until the clients in the pod `load` have found the leader of the quorum.
    pub fn expect_clients_running(&self) -> Result<()> {
        self.context.eventually("the clients report a leader", || {
            let grep = ["exec", "load", "--", "/bin/busybox", "grep", "-c", "-F", "-e", "\tleader\t", "/tmp/load.tsv"];
            self.kubectl(&grep).map(drop)
        })
    }

    /// Stops the clients and verifies that no request failed, that no record was lost, and that new connections were
    /// made and none was refused.
    pub fn stop_clients(&self) -> Result<()> {
        let properties = fs::read_to_string(self.context.folder.join("load/load.properties"))?;
        self.end_load(!properties.contains("PLAINTEXT"))?;
        self.kubectl(&["delete", "pod/load", "secret/load"]).map(drop)
    }

    /// As [`Self::stop_clients`], but the pod remains. Returns the number of acknowledged records.
    pub fn end_load(&self, has_tls: bool) -> Result<u64> {
        // The container may end before the command does.
        let _ = self.kubectl(&["exec", "load", "--", "/bin/busybox", "kill", "-TERM", "1"]);
        let code = self.context.eventually("the clients end", || {
            let code = self.field("pod", "load", "{.status.containerStatuses[0].state.terminated.exitCode}")?;
            code.parse::<i32>().context("they are still running")
        })?;
        let output = self.kubectl(&["logs", "load"])?;
        self.context.note(&output);
        let count = |name: &str| output.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
        // Each probe is a TLS handshake.
        let probed = count("probes\t").is_some_and(|probes| probes > 0 || !has_tls);
        let succeeded = code == 0 && probed && count("refused\t") == Some(0);
        let claim = "no request of the clients failed, no record was lost";
        self.context.verify_observed(claim, succeeded, format_args!("exit code {code}\n{output}"))?;
        count("acknowledged\t").context("the clients have not counted their records")
    }

    /// Runs a script of bash in Kafka's container, and returns its standard output.
    pub fn in_kafka(&self, pod: &str, script: &str) -> Result<String> {
        self.kubectl(&["exec", pod, "-c", "kafka", "--", "bash", "-c", script])
    }

    /// Verifies that no partition ever had fewer than two replicas in sync, and that one had only two. The metadata log
    /// of `pod` has every change of the in-sync replicas.
    pub fn verify_isr_history(&self, pod: &str) -> Result<()> {
        let java = "java -Xmx128m -XX:TieredStopAtLevel=1 -cp '/opt/kafka/libs/*:/opt/kafka/tools/*'";
        let file = "/var/lib/kafka/data/log/__cluster_metadata-0/00000000000000000000.log";
        let dump = format!("{java} org.apache.kafka.tools.DumpLogSegments --cluster-metadata-decoder --files {file}");
        let records = self.in_kafka(pod, &dump)?;
        let pattern = Regex::new(r#""isr":\[[0-9,]*\]"#)?;
        let sizes: Vec<usize> =
            pattern.find_iter(&records).map(|isr| isr.as_str().matches(char::is_numeric).count()).collect();
        self.context.note(format_args!("the metadata log has {} lists of in-sync replicas", sizes.len()));
        let claim = "the smallest number of in-sync replicas was min.insync.replicas, 2";
        self.context.verify_observed(claim, sizes.iter().min() == Some(&2), format_args!("{sizes:?}"))
    }

    /// Requests the eviction of a pod. Returns any exit code. `query` is empty, or `?dryRun=All`.
    pub fn evict(&self, pod: &str, query: &str) -> Result<ProcessOutput> {
        let path = format!("/api/v1/namespaces/{}/pods/{pod}/eviction{query}", self.namespace);
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        self.kubectl_with(&["create", "--raw", &path, "-f", "-"], &eviction.to_string())
    }

    /// A command in the network namespace of a pod.
    pub fn command_in_pod(&self, pod: &str, program: &str) -> Result<Command> {
        let id = self.field("pod", pod, "{.status.containerStatuses[0].containerID}")?;
        let mut command = Command::new("nsenter");
        command.args([&format!("--net=/proc/{}/ns/net", self.cluster.process_of(&id)?), "--", program]);
        Ok(command)
    }

    /// Runs `kraftlet inject` and returns the changed manifests.
    pub fn inject(&self, manifests: &str, flags: &[&str]) -> Result<String> {
        let mut command = Command::new(&self.cluster.kraftlet);
        command.args(["inject", "-f", "-", "-n", &self.namespace, "--image", "localhost/kraftlet:test"]).args(flags);
        Ok(run_command_with_input(&mut command, manifests)?.require_success("kraftlet inject")?.stdout)
    }

    /// Deletes the StatefulSets and kills all pods. With a normal deletion, each pod would wait until it may stop.
    pub fn kill_pods(&self) -> Result<()> {
        self.kubectl(&["delete", "statefulset", "--all"])?;
        self.kubectl(&["delete", "pods", "--all", "--force", "--grace-period=0"]).map(drop)
    }

    pub fn delete(&self) -> Result<()> {
        self.kill_pods()?;
        self.cluster.kubectl(&["delete", "namespace", &self.namespace, "--wait=false"]).map(drop)
    }
}

fn is_ready(pods: &[Value], name: &str) -> bool {
    let pod = pods.iter().find(|pod| pod["metadata"]["name"] == name);
    let mut conditions = pod.and_then(|pod| pod["status"]["conditions"].as_array()).into_iter().flatten();
    conditions.any(|one| one["type"] == "Ready" && one["status"] == "True")
}
