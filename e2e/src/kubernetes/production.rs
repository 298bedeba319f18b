//! A Kafka cluster on three workers that follows docs/production.md, and an application beside it.

use anyhow::{Context, Result};
use kraftlet::inject::DNS_CACHE_OPTION;
use serde_json::json;

use crate::kubernetes::KAFKA_VERSION;
use crate::kubernetes::chart::BUSY_MACHINE;
use crate::kubernetes::disks::DISK_SIZE;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::machine::FIRST_MACHINE;

/// The name of the application's pod, of its container and of its service account.
pub const APPLICATION: &str = "load";

/// The sidecar of the application writes this file.
pub const CLIENT_PROPERTIES: &str = "/run/kraftlet-client/client.properties";

impl KafkaPods<'_> {
    /// Starts the workers, and a cluster of the chart with these values.
    pub fn start_production(&mut self, values: &str) -> Result<()> {
        self.cluster.start_workers(self.context)?;

        let storage = format!("storage: {DISK_SIZE}");
        self.install_chart(&[BUSY_MACHINE, &storage, &self.values_for_application(), values])
    }

    /// The values with which [`APPLICATION`] gets a certificate.
    pub fn values_for_application(&self) -> String {
        let account = json!({"namespace": self.namespace, "serviceAccount": APPLICATION});
        json!({"settings": {"clients": {"allow": [account]}}}).to_string()
    }

    /// Starts a pod with the sidecar for applications on the machine of the control plane. It may do anything in Kafka.
    pub fn start_application(&self, command: &[&str]) -> Result<()> {
        let principal = format!("User:CN={}.{APPLICATION}", self.namespace);
        let acls = format!("--add --operation All --cluster --topic '*' --allow-principal {principal}");
        self.run_tool(&format!("{}-0", self.brokers), "acls", &acls)?;
        self.start_pod_with_sidecar(APPLICATION, command)
    }

    /// Starts the application with clients that produce to a new topic and consume from it, until [`Self::end_load`].
    pub fn start_load(&self, topic: &str) -> Result<()> {
        self.start_application(&java_command("LoadClient", &[CLIENT_PROPERTIES, topic, "30", "/tmp/load.tsv"]))?;
        self.expect_clients_running()
    }

    /// Its container and its service account have the same name.
    pub fn start_pod_with_sidecar(&self, name: &str, command: &[&str]) -> Result<()> {
        self.kubectl(&["create", "serviceaccount", name])?;
        let container = json!({
            "name": name, "command": command,
            "image": format!("localhost/apache/kafka:{KAFKA_VERSION}"), "imagePullPolicy": "Never",
            "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
        });
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": name, "annotations": {"kraftlet.dev/client": "events"}},
            "spec": {
                "nodeName": FIRST_MACHINE, "restartPolicy": "Never", "containers": [container],
                "serviceAccountName": name, "automountServiceAccountToken": false,
                "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
            },
        });
        self.apply(&pod.to_string())?;
        self.kubectl(&["wait", "pod", name, "--for=condition=Ready", "--timeout=300s"]).map(drop)
    }

    /// Runs a command in the application's container, and returns its standard output.
    pub fn in_application(&self, command: &[&str]) -> Result<String> {
        self.kubectl(&[&["exec", APPLICATION, "-c", APPLICATION, "--"], command].concat())
    }

    /// Runs `kafka-<tool>.sh` in the pod of a broker.
    pub fn run_tool(&self, broker: &str, tool: &str, arguments: &str) -> Result<String> {
        let server = format!("{broker}.{}.{}.svc.cluster.local:{}", self.service, self.namespace, self.client_port);
        let connection = format!("--bootstrap-server {server} --command-config /run/kraftlet/client.properties");
        self.in_kafka(broker, &format!("/opt/kafka/bin/kafka-{tool}.sh {connection} {arguments}"))
    }

    /// The name of a pod's machine.
    pub fn machine_of(&self, pod: &str) -> Result<String> {
        let machine = self.field("pod", pod, "{.spec.nodeName}")?;
        Some(machine).filter(|machine| !machine.is_empty()).with_context(|| format!("{pod} is not scheduled"))
    }

    /// The Kafka pods on a machine.
    pub fn pods_on(&self, machine: &str) -> Result<Vec<String>> {
        let selector = format!("--field-selector=spec.nodeName={machine}");
        let names =
            self.kubectl(&["get", "pods", "-l", "app=events", &selector, "-o=jsonpath={.items[*].metadata.name}"])?;
        Ok(names.split_whitespace().map(str::to_owned).collect())
    }
}

/// The command of a program of `e2e/java`, from the image or from /tmp, in the application's container.
pub fn java_command<'a>(class: &'a str, arguments: &[&'a str]) -> Vec<&'a str> {
    let mut command = vec!["java", "-Xmx160m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];
    command.push("-Dkeystore.pkcs12.keyPbeIterationCount=1");
    // As docs/how-to/applications.md advises.
    command.push(DNS_CACHE_OPTION);
    // The log would go to standard output, which has the results.
    command.push("-Dlog4j2.level=OFF");
    command.extend(["-cp", "/opt/kafka/libs/*:/opt/tests/clients.jar:/run/kraftlet-client/ssl-engine.jar:/tmp", class]);
    command.extend(arguments);
    command
}
