//! The monitoring guide with a real Prometheus, through an outage of the webhook in which a broker stops.
//!
//! Prometheus runs on the node, and finds its targets with the jobs of `prometheus.yaml`. There is no kube-state-metrics.

use std::fs;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::cases::kubernetes::page_reader::PageReader;
use crate::dashboards::panel_rules;
use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::kubernetes::kafka::KafkaPods;
use crate::machine::conda::CondaEnvironment;
use crate::manual::first_block;
use crate::process::{ChildProcess, output_of};
use crate::recorded_metrics::shipped_rules;
use crate::{repository, wait};

/// Debian's build has no service discovery for Kubernetes.
pub(super) const PROMETHEUS: CondaEnvironment =
    CondaEnvironment { name: "prometheus-2.34", packages: &["prometheus=2.34"] };

const ADDRESS: &str = "127.0.0.1:9090";

const READY_SHARE: &str = r#"round(100 * panel{title="Ready nodes"})"#;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[&first_block("how-to/monitoring.md#Expose Kafka's own metrics", "yaml")?])?;
    let _prometheus = start_prometheus(kafka)?;

    healthy(kafka)?;
    broker_stops_without_webhook(kafka)?;
    emptied_ca_bundle(kafka)?;
    all_pods_gone(kafka)
}

fn start_prometheus(kafka: &KafkaPods<'_>) -> Result<ChildProcess> {
    let (node, folder) = (&kafka.cluster.node, &kafka.context.folder);
    let discovery = format!("kubeconfig_file: {}, role: pod", node.kubeconfig("admin").display());
    let jobs = fs::read_to_string(repository().join("manifests/monitoring/prometheus.yaml"))?
        .replace("role: pod", &discovery)
        .replace("scrape_interval: 30s", "scrape_interval: 10s")
        .replace("[alerts.yaml]", "[alerts.yaml, guide.yaml, panels.yaml]");
    let guide = first_block("how-to/monitoring.md#Alert on Kafka's own metrics", "yaml")?;
    fs::write(
        folder.join("prometheus.yaml"),
        format!("global: {{scrape_interval: 10s, evaluation_interval: 5s}}\n{jobs}"),
    )?;
    fs::write(folder.join("alerts.yaml"), shipped_rules()?)?;
    fs::write(folder.join("guide.yaml"), guide.replace("for: 10m", "for: 15s"))?;
    fs::write(folder.join("panels.yaml"), panel_rules(&kafka.namespace)?)?;

    let installed = PROMETHEUS.find(&kafka.context.testbed.cache).context("Prometheus is not installed")?;
    let mut command = node.in_network(&installed.join("bin/prometheus"));
    command.current_dir(folder).args(["--config.file=prometheus.yaml", "--web.listen-address", ADDRESS]);
    ChildProcess::start("prometheus", &mut command, &folder.join("prometheus.log"))
}

fn healthy(kafka: &KafkaPods<'_>) -> Result<()> {
    expect_value(kafka, READY_SHARE, "100")?;
    expect_value(kafka, r#"count by (kafka_cluster) (up{kafka_cluster="events"} == 1)"#, "6")?;
    expect_value(kafka, r#"panel{title="Under-replicated partitions"}"#, "0")?;
    expect_value(kafka, r#"panel{title="Offline partitions"}"#, "0")?;
    expect_value(kafka, r#"count(panel{title="Used share of each heap"} > 0 < 1)"#, "3")?;
    expect_value(kafka, r#"count(panel{title="Leaf expires in days", query="green"})"#, "3")?;
    expect_value(kafka, r#"sum(panel{title="Replicas that respond"})"#, "4")?;

    let renewals = r#"panel{dashboard="cluster", title="Renewals by result", reason="LeafRenewed"} > bool 0"#;
    expect_value(kafka, renewals, "0")?;
    kafka.expect_plugin_succeeds(&["renew", "events-1"])?;
    expect_value(kafka, renewals, "1")?;

    kafka.in_kafka("events-0", "/run/kraftlet/kafka topics --create --topic orders --replica-assignment 0:1:2")?;
    // A counter of bytes begins with its first record, which no rate shows.
    kafka.context.eventually("the panel shows bytes in", || {
        kafka.in_kafka("events-0", "echo record | /run/kraftlet/kafka console-producer --topic orders")?;
        check_value(kafka, r#"panel{title="Bytes in and out", query="A"} > bool 0"#, "1")
    })?;
    expect_value(kafka, r#"count(panel{title="Request latency, 99th percentile"})"#, "3")
}

fn broker_stops_without_webhook(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.scale_to_zero("webhook")?;
    kafka.delete_pods(&["events-2"])?;
    let alert = r#"ALERTS{alertname="KafkaUnderReplicatedPartitions", alertstate="firing", kafka_cluster="events"}"#;
    expect_value(kafka, alert, "1")?;
    expect_value(kafka, r#"panel{title="Under-replicated partitions"}"#, "1")?;
    expect_value(kafka, READY_SHARE, "67")?;
    expect_value(kafka, r#"panel{title="Replicas that respond", component="webhook"}"#, "0")?;

    let report: Value = serde_json::from_str(&kafka.run_plugin(&["doctor", "--output=json"])?.stdout)?;
    let findings = report["findings"].as_array().context("the report has no findings")?;
    let missing = findings.iter().find(|finding| finding["reason"] == "PodsMissing");
    let command = missing.and_then(|finding| finding["next"].as_str()).context("doctor has no command for the pod")?;
    let reader = PageReader::new(kafka)?;
    kafka.scale_up("webhook")?;
    kafka.context.eventually("the webhook works", || kafka.expect_plugin_succeeds(&["check"]))?;
    kafka.context.note(kafka.kubectl(&["get", "pods"])?);
    reader.run(&format!("{command}\n"), "statefulset.apps/events annotated")?;
    kafka.context.eventually("the pod is created", || kafka.uid("events-2"))?;
    expect_value(kafka, READY_SHARE, "100")
}

fn emptied_ca_bundle(kafka: &KafkaPods<'_>) -> Result<()> {
    let logs = ["-n", SYSTEM_NAMESPACE, "logs", "-l", "kraftlet.dev/component=webhook", "--tail=-1"];
    let has_warning = || Ok::<_, anyhow::Error>(kafka.cluster.kubectl(&logs)?.contains("CaBundleInvalid"));
    kafka.context.verify("a new webhook does not warn of its caBundle", !has_warning()?)?;

    let patch = r#"[{"op": "remove", "path": "/webhooks/0/clientConfig/caBundle"}]"#;
    kafka.cluster.kubectl(&["patch", "mutatingwebhookconfiguration/kraftlet", "--type=json", "-p", patch])?;
    kafka.context.eventually("the webhook logs the loss", || wait::holds(has_warning()?, || "no such line".to_owned()))
}

fn all_pods_gone(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.kubectl(&["create", "quota", "none", "--hard=pods=0"])?;
    kafka.delete_pods(&["--all", "--grace-period=1"])?;
    expect_value(kafka, r#"absent(up{kafka_cluster="events"})"#, "1")?;
    expect_value(kafka, r#"absent(panel{title="Quorum leader"})"#, "1")?;
    expect_value(kafka, READY_SHARE, "0")?;
    expect_value(kafka, r#"panel{title="Clusters", query="Nodes not ready", kafka_cluster="events"}"#, "3")
}

fn expect_value(kafka: &KafkaPods<'_>, query: &str, want: &str) -> Result<()> {
    kafka.context.eventually(&format!("{query} is {want}"), || check_value(kafka, query, want))
}

/// Checks that the query has a single sample, with this value.
fn check_value(kafka: &KafkaPods<'_>, query: &str, want: &str) -> Result<()> {
    let mut curl = kafka.cluster.node.machine.host.curl(&format!("http://{ADDRESS}/api/v1/query"));
    let response: Value =
        serde_json::from_str(&output_of(curl.args(["--data-urlencode", &format!("query={query}")]))?)?;
    let samples = response["data"]["result"].as_array().context("the response has no result")?;
    wait::holds(matches!(samples.as_slice(), [only] if only["value"][1] == want), || response.to_string())
}
