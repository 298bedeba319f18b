//! Node ports on the machines' addresses. A Java client outside Kubernetes, without DNS, verifies the brokers and keeps
//! producing while each of them moves to another machine.

use std::fs;

use anyhow::Result;
use serde_json::json;

use crate::cases::kubernetes::page_reader::PageReader;
use crate::kubernetes::KAFKA_VERSION;
use crate::kubernetes::disks::DISK_SIZE;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::network::NetworkHost;
use crate::process::run_command;
use crate::wait;
use crate::workload::Workload;

const VALUES: &str = r#"
settings: {superUsers: ["User:CN=billing"]}
env: [{name: KAFKA_LOG4J_ROOT_LOGLEVEL, value: WARN}, {name: KAFKA_LOG4J_LOGGERS, value: "kafka.server=INFO"}]
"#;

/// The exit codes of curl.
const NOT_CONNECTED: [i32; 2] = [7, 28];
const NOT_VERIFIED: i32 = 60;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    create_movable_volumes(kafka)?;
    kafka.start_production(VALUES)?;
    verify_log(kafka)?;

    // The running pods lack the variable for `{hostIp}`, and must let the update proceed.
    let reader = PageReader::new(kafka)?;
    reader.follow("how-to/other-clients.md#A certificate in a Secret")?;
    kafka.in_kafka("events-0", "echo first order | /run/kraftlet/kafka console-producer --topic orders")?;
    reader.follow("how-to/other-clients.md#Node ports without DNS")?;
    kafka.expect_healthy()?;

    // It has only a network: no kubelet, no kube-proxy, and no route to a name server.
    let outside = kafka.cluster.node.machine.connect_worker(9, "")?;
    let machines = [kafka.machine_of("events-0")?, kafka.machine_of("events-1")?, kafka.machine_of("events-2")?];
    let addresses = [host_ip(kafka, "events-0")?, host_ip(kafka, "events-1")?, host_ip(kafka, "events-2")?];
    let clients = start_clients(kafka, &reader, &outside.host, &addresses)?;
    let dial = |address: &str, port: u16| -> Result<i32> {
        let mut curl = outside.host.command("curl");
        curl.current_dir(reader.folder.join("billing")).args(["--noproxy", "*", "--connect-timeout", "10"]);
        curl.args(["--max-time", "30", "--cacert", "ca.crt", "--cert", "tls.crt", "--key", "tls.key"]);
        Ok(run_command(curl.arg(format!("https://{address}:{port}")))?.code())
    };

    move_broker(kafka, "events-1", &machines[0])?;
    for port in [30100, 30101] {
        // Kafka closes the connection after the handshake, because curl speaks HTTP.
        let code = dial(&addresses[0], port)?;
        let claim = format!("of two brokers on one machine, that on port {port} is verified");
        kafka.context.verify_observed(&claim, [52, 56].contains(&code), code)?;
    }
    move_broker(kafka, "events-2", &machines[1])?;
    move_broker(kafka, "events-0", &machines[2])?;
    let (summary, _) = clients.stop()?;
    kafka.context.note(summary.lines());
    kafka.context.verify_that("no request and no handshake has failed, no record was lost", summary.verify())?;

    let code = dial(&addresses[1], 30101)?;
    kafka.context.verify_observed("a broker's former address leads nowhere", NOT_CONNECTED.contains(&code), code)?;
    kafka.kubectl(&[
        "patch",
        "service",
        "events-1-external",
        "-p",
        r#"{"spec":{"externalTrafficPolicy":"Cluster"}}"#,
    ])?;
    kafka.context.eventually("with the policy Cluster, it leads to a certificate for another machine", || {
        let code = dial(&addresses[1], 30101)?;
        wait::holds(code == NOT_VERIFIED, || code.to_string())
    })?;

    // The update begins with events-2, which is on the second machine now.
    let other_machine = json!({"settings": {"certificates": {"node": {"names": [addresses[0]]}}}});
    kafka.upgrade_chart(&[&other_machine.to_string()])?;
    kafka.expect_event("events-2", "NameNotPermitted")
}

/// The workers share a file system, so a folder stands in for a network disk.
fn create_movable_volumes(kafka: &KafkaPods<'_>) -> Result<()> {
    for pod in &kafka.pods {
        let folder = kafka.cluster.disk_folder(pod);
        fs::create_dir_all(&folder)?;
        let any_machine = json!([{"key": "kubernetes.io/hostname", "operator": "Exists"}]);
        let spec = json!({
            "storageClassName": "local", "capacity": {"storage": DISK_SIZE}, "accessModes": ["ReadWriteOnce"],
            "claimRef": {"namespace": kafka.namespace, "name": format!("data-{pod}")}, "local": {"path": folder},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": any_machine}]}},
        });
        let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": pod}, "spec": spec});
        kafka.apply(&volume.to_string())?;
    }
    Ok(())
}

fn verify_log(kafka: &KafkaPods<'_>) -> Result<()> {
    let log = kafka.kubectl(&["logs", "events-0", "-c", "kafka"])?;
    let has_info = |logger: &str| log.lines().any(|line| line.contains("] INFO ") && line.contains(logger));
    let follows = has_info("(kafka.server.") && !has_info("(org.apache.kafka.");
    kafka.context.verify_observed("Kafka logs with the levels of the variables", follows, &log)?;
    let files = kafka.in_kafka("events-0", "busybox ls /opt/kafka/logs")?;
    kafka.context.verify_observed("Kafka writes no log file", files.trim().is_empty(), &files)
}

fn host_ip(kafka: &KafkaPods<'_>, pod: &str) -> Result<String> {
    kafka.field("pod", pod, "{.status.hostIP}")
}

/// Java verifies the brokers' addresses by default.
fn start_clients(
    kafka: &KafkaPods<'_>,
    reader: &PageReader<'_>,
    outside: &NetworkHost,
    addresses: &[String],
) -> Result<Workload> {
    let folder = reader.folder.join("billing");
    let key_and_chain = fs::read_to_string(folder.join("tls.key"))? + &fs::read_to_string(folder.join("tls.crt"))?;
    fs::write(folder.join("keystore.pem"), key_and_chain)?;
    let servers = Vec::from_iter(addresses.iter().map(|address| format!("{address}:30099"))).join(",");
    let properties = folder.join("client.properties");
    let lines = format!(
        "bootstrap.servers={servers}\nsecurity.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={0}/ca.crt\n\
         ssl.keystore.type=PEM\nssl.keystore.location={0}/keystore.pem\n",
        folder.display()
    );
    fs::write(&properties, lines)?;

    let java = kafka.context.testbed.release(KAFKA_VERSION)?.program("LoadClient");
    let mut command = outside.command(java.get_program());
    command.args(java.get_args());
    Workload::on_topic(&kafka.context.folder, command, &properties, "load", 30)
}

fn move_broker(kafka: &KafkaPods<'_>, pod: &str, machine: &str) -> Result<()> {
    let (uid, from) = (kafka.uid(pod)?, kafka.machine_of(pod)?);
    kafka.cluster.kubectl(&["cordon", "--selector", "kubernetes.io/hostname"])?;
    kafka.cluster.kubectl(&["uncordon", machine])?;
    kafka.context.eventually(&format!("{pod} is evicted"), || kafka.evict(pod, "")?.require_success("the eviction"))?;
    kafka.expect_replaced(pod, &uid)?;
    kafka.cluster.kubectl(&["uncordon", "--selector", "kubernetes.io/hostname"])?;
    let has_moved = from != machine && kafka.machine_of(pod)? == machine;
    kafka.context.verify(&format!("{pod} has moved from {from} to {machine}"), has_moved)
}
