//! Follows "Use your own StatefulSet" with a hand-written StatefulSet: as a new cluster, and by mistake on one with data.

use std::fs;

use anyhow::Result;

use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::kubernetes::disks::DISK_SIZE;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::network::API_IP;
use crate::kubernetes::volumes::create_volumes;
use crate::manual::first_block;
use crate::process::output_of;
use crate::wait;

const HAND_MADE: &str = include_str!("../../../../kubernetes/hand-made.yaml");
const PROBE: &str = "tcpSocket: {port: 9092}";

/// It allows what the former nodes needed, and nothing else.
const FORMER_POLICY: &str = "---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: events}
spec:
  podSelector: {matchLabels: {app: events}}
  ingress:
  - ports: [{port: 9092}, {port: 9093}]
  egress:
  - ports: [{port: 9092}, {port: 9093}, {port: 53, protocol: UDP}, {port: 53}]
";

const RECORDS: usize = 500;

pub(crate) fn new_cluster(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let tool = "exec: {command: [/opt/kafka/bin/kafka-topics.sh, --list, --bootstrap-server, 'localhost:9092']}";
    let reader = convert(kafka, &HAND_MADE.replace(PROBE, tool))?;

    let file = reader.folder.join("kafka-tls.yaml");
    let lines = first_block("how-to/own-statefulset.md#2. Allow an application", "yaml")?
        .replace("kafka,", &format!("{},", kafka.namespace));
    let lines: String = lines.lines().flat_map(|line| ["    ", line, "\n"]).collect();
    fs::write(&file, fs::read_to_string(&file)?.replace("    certificates:\n", &(lines + "    certificates:\n")))?;

    reader.follow("how-to/own-statefulset.md#3. Apply it")?;
    kafka.expect_healthy()?;
    let job = read_page("how-to/own-statefulset.md#4. Write a record")?;
    reader.follow_text(&job.replace("kafka:4.4.0\n", "kafka:4.4.0\n        imagePullPolicy: Never\n"))?;

    let leaves = kafka.presented_leaves()?;
    reader.follow("how-to/own-statefulset.md#Check")?;
    kafka.check_all_leaves_changed(&leaves)?;
    kafka.expect_no_restarts(true)?;

    follow_recipes(&reader)
}

/// The image has Kafka in `/opt/kafka`, and Bitnami's names of variables. The workers enforce NetworkPolicies.
pub(crate) fn own_image(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let (usual, own) = ("localhost/apache/kafka:4.4.0", "localhost/platform/kafka:4.4.0");
    output_of(&mut kafka.cluster.node.ctr(&["images", "tag", "--force", usual, own]))?;
    kafka.cluster.start_workers(kafka.context)?;

    let former = HAND_MADE
        .replace(usual, own)
        .replace("env:\n", "env:\n        - {name: KAFKA_CFG_NUM_PARTITIONS, value: '2'}\n")
        .replace("/opt/kafka/bin/kafka-server-start.sh", "/entrypoint.sh")
        .replace("10Gi", DISK_SIZE);
    let reader = PageReader::new(kafka)?;
    fs::write(reader.folder.join("kafka.yaml"), former + FORMER_POLICY)?;
    reader.run("kraftlet new-cluster --from kafka.yaml | kubectl apply -f -\n", "kafka-server-start")?;
    kafka.expect_ready()?;
    let to_api = kafka.in_kafka("events-0", &format!("exec 3<>/dev/tcp/{API_IP}/443"));
    kafka.context.verify("the policies deny other connections", to_api.is_err())?;
    kafka.in_kafka("events-0", "echo 'first order' | /run/kraftlet/kafka console-producer --sync --topic orders")?;

    let before = kafka.uid("events-0")?;
    reader.run(
        "kubectl rollout restart statefulset events\nkubectl rollout status statefulset events --timeout=15m\n",
        "",
    )?;
    kafka.expect_replaced("events-0", &before)?;
    let consumer = "/run/kraftlet/kafka console-consumer --topic orders --from-beginning --max-messages 1";
    let read = kafka.in_kafka("events-1", consumer)?;
    kafka.context.verify_observed("the record is there after the rolling update", read.contains("first order"), &read)
}

/// The new log directory is the former one.
pub(crate) fn data_with_parallel(kafka: &mut KafkaPods<'_>) -> Result<()> {
    apply_by_mistake(kafka, HAND_MADE, "[LogDirClusterIdMismatch]")
}

/// The former log directory is the volume's root. The controller's port opens without a quorum.
pub(crate) fn data_with_ordered_ready(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let former = HAND_MADE.replace("Parallel", "OrderedReady").replace(PROBE, "tcpSocket: {port: 9093}");
    apply_by_mistake(kafka, &former.replace("/kraft-combined-logs", ""), "[LogDirNested]")
}

fn convert<'a>(kafka: &'a KafkaPods<'a>, former: &str) -> Result<PageReader<'a>> {
    create_volumes(kafka)?;
    let reader = PageReader::new(kafka)?;
    fs::write(reader.folder.join("kafka.yaml"), former)?;
    reader.follow("how-to/own-statefulset.md#1. Convert the file")?;
    Ok(reader)
}

fn apply_by_mistake(kafka: &KafkaPods<'_>, former: &str, reason: &str) -> Result<()> {
    let reader = convert(kafka, former)?;
    reader.run("kubectl apply -f kafka.yaml\n", "")?;
    kafka.expect_ready()?;
    let create = "--create --if-not-exists --topic orders --partitions 3 --replication-factor 3";
    kafka.context.eventually("the topic exists", || kafka.in_kafka("events-0", &tool("topics", create)))?;
    let producer = tool("console-producer", "--topic orders");
    kafka.in_kafka("events-0", &format!("printf '%s\\n' {{1..{RECORDS}}} | {producer}"))?;
    expect_records(kafka)?;

    reader.run("kubectl apply -f kafka-tls.yaml\n", "")?;
    let log = kafka.context.eventually("init refuses the disk of events-2", || {
        let log = kafka.kubectl(&["logs", "events-2", "-c", "kraftlet-init"])?;
        wait::holds(log.contains(reason), || log.clone())?;
        Ok(log)
    })?;
    let deletion = format!("`kubectl delete pod -l kraftlet.dev/cluster=events -n {}`", kafka.namespace);
    let has_way_out = log.contains(&deletion) && log.contains("kraftlet adopt");
    kafka.context.verify_observed("it prints the rollback of the guide, and names adopt", has_way_out, &log)?;

    reader.follow("how-to/own-statefulset.md#If the cluster had data")?;
    kafka.expect_ready()?;
    let agents = kafka.kubectl(&["get", "pods", "-o=jsonpath={.items[*].spec.initContainers[*].name}"])?;
    kafka.context.verify_observed("no pod has kraftlet", agents.trim().is_empty(), &agents)?;
    kafka.context.eventually("all replicas are in sync again", || {
        let topic = kafka.in_kafka("events-2", &tool("topics", "--describe --topic orders"))?;
        let in_sync =
            topic.split("Isr: ").skip(1).filter(|rest| rest.split('\t').next().is_some_and(|ids| ids.len() == 5));
        wait::holds(in_sync.count() == 3, || topic.clone())
    })?;
    expect_records(kafka)
}

fn expect_records(kafka: &KafkaPods<'_>) -> Result<()> {
    let arguments = format!("--topic orders --from-beginning --max-messages {RECORDS} --timeout-ms 60000");
    kafka.context.eventually("the former Kafka has all records", || {
        let read = kafka.in_kafka("events-2", &tool("console-consumer", &arguments))?;
        let mut numbers = Vec::from_iter(read.lines().filter_map(|line| line.parse::<usize>().ok()));
        numbers.sort_unstable();
        wait::holds(numbers.iter().copied().eq(1..=RECORDS), || format!("{} records", numbers.len()))
    })
}

fn tool(name: &str, arguments: &str) -> String {
    format!("/opt/kafka/bin/kafka-{name}.sh --bootstrap-server localhost:9092 {arguments}")
}

/// The recipes for Kustomize and for a keystore.
fn follow_recipes(reader: &PageReader<'_>) -> Result<()> {
    fs::write(
        reader.folder.join("names.yaml"),
        first_block("reference/own-manifests.md#Replace features of the chart", "yaml")?,
    )?;
    let kustomize = "sed '1,/^kind: StatefulSet/d' kafka-tls.yaml | sed '1i apiVersion: apps/v1\\nkind: StatefulSet' > set.yaml\n\
        echo '{resources: [set.yaml], configurations: [names.yaml], configMapGenerator: [{name: events-kraftlet}]}' \
        > kustomization.yaml\nkubectl kustomize .\n";
    reader.run(kustomize, "kraftlet.dev/cluster: events-kraftlet-")?;

    let stores = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=root -keyout root.key -out root.crt\n\
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=node -CA root.crt -CAkey root.key -keyout node.key -out node.crt\n\
        openssl pkcs12 -export -inkey node.key -in node.crt -passout pass:changeit -out keystore.p12\n\
        openssl pkcs12 -export -nokeys -in root.crt -passout pass:changeit -out truststore.p12\n\
        printf changeit > password\n";
    reader.run(stores, "")?;
    reader.follow("reference/conversion.md#Keep your keystores")?;
    reader.run("openssl verify -CAfile ca.crt tls.crt\ndiff <(openssl pkey -in tls.key) node.key\n", "tls.crt: OK")
}
