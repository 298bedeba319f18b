//! One of three brokers with data is removed with `kubectl scale`, which is admitted only after its drain. Kafka's own
//! tools check the result. Before that, `kubectl kraftlet upgrade` finalizes the features.

use anyhow::Result;
use serde_json::json;

use crate::cases::kubernetes::scale::expect_refused;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::own_manifests::OwnManifests;
use crate::wait;

const BROKERS: &str = "events-broker";
const POD: &str = "events-broker-2";
const SCALE: [&str; 4] = ["scale", "statefulset", BROKERS, "--replicas=2"];
const RECORDS: u32 = 600;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let mut manifests = start(kafka)?;
    finalize(kafka)?;

    run_tool(
        kafka,
        "kafka-topics.sh --create --topic data --partitions 6 --replication-factor 2 --config min.insync.replicas=2",
    )?;
    // The keys spread the records over all partitions.
    let input = format!(r#"<<< "$(printf '%s\trecord\n' {{1..{RECORDS}}})""#);
    run_tool(kafka, &format!("kafka-console-producer.sh --topic data --reader-property parse.key=true {input}"))?;
    verify_records(kafka)?;
    // Two brokers cannot take this topic, so the drain remains half-way.
    run_tool(kafka, "kafka-topics.sh --create --topic wide --partitions 1 --replication-factor 3")?;
    expect_scale_refused(
        kafka,
        &["its pool in the settings has 3", "kubectl kraftlet scale events-broker --replicas 2"],
    )?;
    manifests.settings["pools"][1]["replicas"] = json!(2);
    kafka.apply(&manifests.render_settings())?;
    kafka.expect_findings(&["NodeRemovalUnfinished", "BrokerDrainBlocked"])?;
    expect_scale_refused(kafka, &["cannot be scaled down yet", "broker 2 has 1 replica"])?;

    run_tool(kafka, "kafka-topics.sh --delete --topic wide")?;
    kafka.expect_plugin_succeeds(&["drain", POD, "--timeout", "10m"])?;
    kafka.kubectl(&SCALE)?;
    kafka.kubectl(&["wait", "pod", POD, "--for=delete", "--timeout=10m"])?;
    kafka.pods.retain(|pod| pod != POD);
    expect_removed(kafka)?;
    kafka.expect_healthy()
}

/// The chart would change the settings and the StatefulSet at once.
fn start(kafka: &KafkaPods<'_>) -> Result<OwnManifests> {
    let mut manifests = OwnManifests::of_new_cluster(kafka, "events", "--mode dedicated --controllers 1")?;
    manifests.settings["metadataVersion"] = json!("4.3");
    // The default for two brokers is 1, and Kafka would keep the 2 of its first start.
    manifests.settings["properties"] = json!({"all": {"min.insync.replicas": 2}});

    kafka.install_manifests(&manifests)?;
    Ok(manifests)
}

fn finalize(kafka: &KafkaPods<'_>) -> Result<()> {
    let expect = |arguments: &[&str], want: &str| {
        kafka.context.eventually(&format!("kubectl kraftlet {arguments:?} prints {want:?}"), || {
            let printed = kafka.expect_plugin_succeeds(arguments)?.output();
            wait::holds(printed.contains(want), || printed)
        })
    };
    expect(&["upgrade"], "metadata.version is 4.3-IV0; all nodes support 4.4-IV2")?;
    expect(&["upgrade", "--unblock"], "RegistrationsUnchanged")?;
    expect(&["upgrade", "--finalize", "--yes", "--healthy-for", "1s"], "metadata.version is 4.4-IV2")
}

fn expect_scale_refused(kafka: &KafkaPods<'_>, want: &[&str]) -> Result<()> {
    expect_refused(kafka, BROKERS, 2, want)?;
    let finished = kafka.kubectl_with(&SCALE, "")?;
    kafka.context.note(finished.output());
    let is_refused = !finished.status.success() && want.iter().all(|text| finished.output().contains(text));
    kafka.context.verify_observed("kubectl scale is refused in the same way", is_refused, finished.output())
}

fn expect_removed(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.context.eventually("the agent removes the registration", || {
        let log = kafka.kubectl(&["logs", "events-broker-0", "-c", "kraftlet"])?;
        wait::holds(log.contains("BrokerUnregistered"), || log)
    })?;
    let brokers = run_tool(kafka, "kafka-cluster.sh list-endpoints --include-fenced-brokers")?;
    let is_gone = brokers.matches(BROKERS).count() == 2 && !brokers.contains(POD);
    kafka.context.verify_observed("Kafka lists only the other two brokers", is_gone, brokers)?;
    let topic = run_tool(kafka, "kafka-topics.sh --describe --topic data")?;
    let in_sync = topic.matches("Isr: 0,1\t").count() + topic.matches("Isr: 1,0\t").count();
    kafka.context.verify_observed("each partition has two replicas in sync", in_sync == 6, topic)?;
    verify_records(kafka)
}

fn verify_records(kafka: &KafkaPods<'_>) -> Result<()> {
    let offsets = run_tool(kafka, "kafka-get-offsets.sh --topic data")?;
    let records: u32 = offsets.lines().filter_map(|line| line.rsplit(':').next()?.parse::<u32>().ok()).sum();
    kafka.context.verify_observed("the topic has all records", records == RECORDS, offsets)
}

/// Runs one of Kafka's scripts in the first broker, and returns its output.
fn run_tool(kafka: &KafkaPods<'_>, line: &str) -> Result<String> {
    let server = format!("events-broker-0.events.{}.svc.cluster.local:9092", kafka.namespace);
    let script =
        format!("/opt/kafka/bin/{line} --bootstrap-server {server} --command-config /run/kraftlet/client.properties");
    kafka.kubectl(&["exec", "events-broker-0", "-c", "kafka", "--", "bash", "-c", &script])
}
