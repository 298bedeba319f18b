//! The examples for Connect and Streams run through renewals, rotations of the CA and restarts, and each record must arrive
//! exactly once. The worker copies the lines of a growing file to `words`, and Streams counts their words into `counts`.
//!
//! Pods that have ended must not hold the rotation up.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};

use crate::cases::kubernetes::clients::connect_jars;
use crate::cases::kubernetes::page_reader::PageReader;
use crate::kubernetes::kafka::KafkaPods;
use crate::manual::first_block;
use crate::process::{append_to, output_of};
use crate::{repository, wait};

const GUIDE: &str = "how-to/connect-and-streams.md";

const APPLICATIONS: [&str; 2] = ["connect", "count"];

const SETTINGS: &str = "settings:
  consumerLagMetrics: true
  properties: {all: {offsets.topic.num.partitions: 3, transaction.state.log.num.partitions: 3}}
";

const JOB: &str =
    "    - {namespace: pipeline, serviceAccount: shop, produce: [orders], consume: [orders], groups: [shop]}\n";
const RETIRED: &str = "    - {namespace: pipeline, serviceAccount: retired, observe: true}\n";

/// Each line has its number, and this word.
const COMMON_WORD: &str = "all";

const LINE_INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let files = kafka.context.folder.join("files");
    write_files(kafka, &files)?;
    let entries = first_block(GUIDE, "yaml")?.replace("namespace: kafka", "namespace: pipeline");
    let without_ids = entries.replace("transactionalIds: [connect-*]", "transactionalIds: []");
    kafka.install_chart(&[SETTINGS, &format!("{without_ids}{JOB}{RETIRED}")])?;
    let reader = PageReader::new(kafka)?;
    reader.follow("how-to/connect-and-streams.md#Create the topics")?;
    start_examples(kafka, &files)?;

    kafka.expect_findings(&[
        "Kafka has denied User:CN=pipeline.connect DESCRIBE on TransactionalId connect-cluster-connect",
        "transactionalIds in clients.allow would permit it",
    ])?;
    kafka.upgrade_chart(&[&format!("{entries}{JOB}{RETIRED}")])?;
    create_connector(kafka)?;

    let is_done = AtomicBool::new(false);
    let lines = thread::scope(|scope| {
        let writer = scope.spawn(|| write_lines(&files.join("data/words.txt"), &is_done));
        let result = disturb(kafka, &entries);
        is_done.store(true, Ordering::Relaxed);
        result.and(writer.join().map_err(|_| anyhow!("the writer has panicked"))?)
    })?;
    expect_each_record_once(kafka, lines)
}

fn write_files(kafka: &KafkaPods<'_>, files: &Path) -> Result<()> {
    for folder in ["classes", "connectors", "data"] {
        fs::create_dir_all(files.join(folder))?;
    }
    fs::write(files.join("data/words.txt"), "")?;
    fs::copy("/bin/busybox", files.join("busybox"))?;
    let script = "connect-distributed.sh";
    fs::copy(repository().join("e2e/kubernetes/pipeline").join(script), files.join(script))?;

    let build = r#"cp -R "$0" app
        javac -Xlint:all,-path,-classfile -Werror -proc:none -cp 'app/*' -d classes "$1"
        jar --create --file app/count.jar -C classes .
        chmod -R a+rX ."#;
    let mut shell = Command::new("sh");
    shell.current_dir(files).args(["-ec", build]).arg(connect_jars(kafka.context)?);
    kafka.context.run(shell.arg(repository().join("manifests/examples/streams/Count.java")))
}

fn start_examples(kafka: &KafkaPods<'_>, files: &Path) -> Result<()> {
    let overlay = repository().join("e2e/kubernetes/pipeline").display().to_string();
    let manifests = kafka.kubectl(&["kustomize", &overlay])?.replace("FOLDER_OF_CASE", &files.display().to_string());
    // The jars of the tests have no RocksDB, and the worker would scan all of them for connectors.
    let store = "org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers";
    let manifests = manifests.replace("state.dir=", &format!("dsl.store.suppliers.class={store}\n    state.dir="));
    kafka.apply(&manifests.replace("plugin.path=", "plugin.discovery=service_load\n    plugin.path="))
}

fn create_connector(kafka: &KafkaPods<'_>) -> Result<()> {
    expect_rollouts(kafka)?;
    let ip = kafka.field("pod", &pod_of(kafka, "connect")?, "{.status.podIP}")?;
    let file = repository().join("manifests/examples/connect/connector.json");
    let mut curl = kafka.cluster.node.in_network("curl".as_ref());
    curl.args(["-fsS", "--max-time", "60", "-X", "PUT", "-H", "Content-Type: application/json"]);
    curl.arg(format!("-d@{}", file.display())).arg(format!("http://{ip}:8083/connectors/words/config"));
    kafka.context.eventually("the worker has the connector", || output_of(&mut curl).map(drop))
}

/// Returns the number of lines.
fn write_lines(file: &Path, is_done: &AtomicBool) -> Result<usize> {
    let mut file = append_to(file)?;
    let mut lines = 0;
    while !is_done.load(Ordering::Relaxed) {
        file.write_all(format!("{lines} {COMMON_WORD}\n").as_bytes())?;
        lines += 1;
        wait::pause(LINE_INTERVAL);
    }
    Ok(lines)
}

fn disturb(kafka: &KafkaPods<'_>, entries: &str) -> Result<()> {
    let job = fs::read_to_string(repository().join("manifests/examples/application/shop.yaml"))?;
    kafka.apply(&job.replace("apache/kafka:4.4.0", "localhost/apache/kafka:4.4.0\n        imagePullPolicy: Never"))?;
    expect_progress(kafka)?;
    renew_after_revocation(kafka)?;
    kafka.kubectl(&["wait", "job/shop", "--for=condition=Complete", "--timeout=300s"])?;
    kafka.delete_pods(&["retired", "--grace-period=1"])?;
    kafka.upgrade_chart(&[&format!("{entries}{JOB}    lifetime: 2h\n")])?;

    kafka.renew_all()?;
    for application in APPLICATIONS {
        kafka.expect_plugin_succeeds(&["renew", "--pod", &format!("pipeline/{}", pod_of(kafka, application)?)])?;
    }
    for _ in 0..kafka.context.testbed.size(1, 10) {
        let started_at = Instant::now();
        let printed = kafka.expect_plugin_succeeds(&["rotate-ca", "--quiet-period=15s", "--timeout=10m"])?.output();
        kafka.context.report(&format!("rotate-ca took {} s\n", started_at.elapsed().as_secs()));
        let claim = "rotate-ca has waited neither for the completed Job nor for the retired application";
        kafka.context.verify_observed(claim, !printed.contains("waiting for User:"), printed)?;
        expect_progress(kafka)?;
        verify_no_restart(kafka)?;
    }

    kafka.expect_plugin_succeeds(&["restart"])?;
    expect_progress(kafka)?;
    verify_no_restart(kafka)?;
    kafka.kubectl(&["rollout", "restart", "deployment/connect", "deployment/count"])?;
    expect_rollouts(kafka)
}

fn renew_after_revocation(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.start_pod_with_sidecar("retired", &["busybox", "sleep", "3600"])?;
    let in_pod = |script: &str| kafka.kubectl(&["exec", "retired", "-c", "retired", "--", "bash", "-ec", script]);
    let list = "CLASSPATH=/run/kraftlet-client/ssl-engine.jar /opt/kafka/bin/kafka-topics.sh --list \
        --bootstrap-server events-bootstrap:9092 --command-config";
    in_pod(
        "cp /run/kraftlet-client/keystore.pem /tmp
         sed 's|=.*/keystore.pem|=/tmp/keystore.pem|' /run/kraftlet-client/client.properties > /tmp/old.properties",
    )?;
    kafka.expect_plugin_succeeds(&["revoke", "--pod", "retired"])?;
    kafka.expect_plugin_succeeds(&["renew", "--pod", "retired"])?;

    let topics = in_pod(&format!("{list} /run/kraftlet-client/client.properties"))?;
    kafka.context.verify_observed("the revoked pod connects after its renewal", topics.contains("words"), topics)?;
    let printed = in_pod(&format!("{list} /tmp/old.properties 2>&1 || true"))?;
    let failures = kafka.expect_plugin_succeeds(&["clients"])?.output();
    let is_refused = !printed.contains("words") && failures.contains("Revoked");
    kafka.context.verify_observed("its former certificate stays revoked", is_refused, printed + &failures)
}

fn pod_of(kafka: &KafkaPods<'_>, application: &str) -> Result<String> {
    kafka.kubectl(&["get", "pods", "-l", &format!("app={application}"), "-o", "jsonpath={.items[0].metadata.name}"])
}

fn expect_rollouts(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.kubectl(&["rollout", "status", "deployment/connect", "deployment/count", "--timeout=400s"]).map(drop)
}

/// A restart would hide that a client has not loaded its new files, or that Streams has died.
fn verify_no_restart(kafka: &KafkaPods<'_>) -> Result<()> {
    for application in APPLICATIONS {
        let pod = pod_of(kafka, application)?;
        let restarts = kafka.field("pod", &pod, "{.status.containerStatuses[0].restartCount}")?;
        let log = kafka.kubectl(&["logs", &pod, "-c", application, "--previous", "--tail=200"]).unwrap_or_default();
        kafka.context.verify_observed(&format!("{application} was not restarted"), restarts == "0", log)?;
    }
    Ok(())
}

fn expect_progress(kafka: &KafkaPods<'_>) -> Result<()> {
    let lines = fs::read_to_string(kafka.context.folder.join("files/data/words.txt"))?.lines().count();
    kafka.context.eventually(&format!("line {lines} of the file is counted"), || {
        let script = format!("{} -q -m 1 '^{lines}\t'", grep_records("counts"));
        kafka.in_kafka("events-0", &script).map(drop)
    })
}

/// The beginning of a command that searches the committed records of a topic, each with its key and a tab.
fn grep_records(topic: &str) -> String {
    format!(
        "/run/kraftlet/kafka console-consumer --topic {topic} --from-beginning --isolation-level read_committed \
         --timeout-ms 15000 --formatter-property print.key=true | busybox grep"
    )
}

/// Without the error that the tool prints when no further record arrives.
fn all_records(kafka: &KafkaPods<'_>, topic: &str) -> Result<String> {
    kafka.in_kafka("events-0", &format!("{} '\t'", grep_records(topic)))
}

fn expect_each_record_once(kafka: &KafkaPods<'_>, lines: usize) -> Result<()> {
    let counts = kafka.context.eventually("as many numbers are counted as the file has lines", || {
        let counts = all_records(kafka, "counts")?;
        let numbers = counts.lines().filter(|record| !record.starts_with(COMMON_WORD)).count();
        wait::holds(numbers >= lines, || format!("{numbers} of {lines}")).map(|()| counts)
    })?;
    let words = all_records(kafka, "words")?;
    let mut copies = Vec::from_iter(words.lines().map(|line| line.split(['\t', ' ']).nth(1)?.parse::<usize>().ok()));
    copies.sort_unstable();
    kafka.context.verify_observed("words has each line once", copies.into_iter().eq((0..lines).map(Some)), &words)?;

    let records = counts.lines().filter_map(|record| record.split_once('\t'));
    let (common, mut numbers): (Vec<_>, Vec<_>) = records.partition(|(word, _)| *word == COMMON_WORD);
    numbers.sort_by_key(|(word, _)| word.parse::<usize>().ok());
    let is_once =
        numbers.iter().map(|(word, count)| (word.parse().ok(), *count)).eq((0..lines).map(|one| (Some(one), "1")));
    kafka.context.verify_observed("counts has each number once, with the count 1", is_once, &counts)?;
    let (_, total) = common.last().context("counts lacks the common word")?;
    kafka.context.verify_observed("the total of the common word is right", *total == lines.to_string(), total)?;
    kafka.context.report(&format!("{lines} lines have arrived exactly once\n"));

    kafka.context.eventually("an agent exports the lag of Streams to other pods", || {
        let mut metrics = String::new();
        for pod in &kafka.pods {
            let url = format!("http://{}:9640/metrics", kafka.field("pod", pod, "{.status.podIP}")?);
            metrics += &output_of(kafka.cluster.node.in_network("curl".as_ref()).args(["-fsS", &url]))?;
        }
        let series = r#"kafka_consumergroup_lag_sum{consumergroup="count",topic="words"}"#;
        wait::holds(metrics.contains(series), || metrics)
    })
}
