//! What a user does with the cluster of the tutorial, with the commands of the manual. Each step is a case, and leaves three
//! healthy nodes to the next one.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::cases::kubernetes::disruptions::{expect_refused, try_eviction};
use crate::cases::kubernetes::from_git::expect_voters;
use crate::cases::kubernetes::getting_started::{NAMESPACE, start_tutorial};
use crate::cases::kubernetes::page_reader::{PageReader, read_page, split_page};
use crate::cases::kubernetes::repairs::expect_record;
use crate::cases::kubernetes::scale::expect_replicas_on;
use crate::cases::kubernetes::silence::{with_scrapes, without_alarms};
use crate::cases::kubernetes::{COMBINED_PODS, USUAL, run_with_logs};
use crate::harness::case::{CaseContext, TestCase, WHOLE_MACHINE};
use crate::harness::journey::Journey;
use crate::kubernetes::KubernetesCluster;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::machine::FIRST_MACHINE;
use crate::kubernetes::manifests::parse_documents;
use crate::kubernetes::production::APPLICATION;
use crate::kubernetes::volumes::create_volume;
use crate::machine::apt::PROMTOOL;
use crate::manual::{check_output, code_blocks, is_excerpt};
use crate::process::ProcessOutput;
use crate::wait;

type Step = fn(&KafkaPods<'_>, &PageReader<'_>) -> Result<()>;

const JOURNEY: Journey = Journey { name: "kubernetes/journey", setup: USUAL, begin };

const STEPS: [(&str, Step); 10] = [
    ("tutorial", look_at_the_cluster),
    ("application", |_, reader| reader.follow("how-to/applications.md")),
    ("property", change_property),
    ("rotate-ca", rotate_ca),
    ("refused-eviction", refused_eviction),
    ("one-more-node", one_more_node),
    ("rolling-commit", rolling_commit),
    ("renew-all", renew_all),
    ("stop-and-start", stop_and_start),
    ("removal", |_, reader| reader.follow("getting-started.md#6. Remove everything")),
];

/// The default of Apache's kafka-run-class.sh. The image of the tests has options for a fast start instead.
const APACHE_JVM_OPTIONS: &str = "-server -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 \
    -XX:+ExplicitGCInvokesConcurrent -XX:MaxInlineLevel=15 -Djava.awt.headless=true";

pub(crate) fn cases() -> Vec<TestCase> {
    let case = |(name, step): (&str, Step)| {
        // With Apache's options, the JVMs' compilers need both cores. Beside a second cluster, controllers stall.
        TestCase::step(JOURNEY, name, WHOLE_MACHINE, move |context, cluster| {
            let mut kafka = KafkaPods::in_namespace(context, cluster, NAMESPACE, COMBINED_PODS)?;
            run_with_logs(&mut kafka, |kafka| {
                kafka.expect_healthy()?;
                without_alarms(kafka, || step(kafka, &PageReader::new(kafka)?))
            })
        })
        .needs_programs(&[PROMTOOL])
    };
    STEPS.map(case).into()
}

fn begin(context: &CaseContext<'_>, cluster: &mut KubernetesCluster) -> Result<()> {
    let mut kafka = KafkaPods::in_namespace(context, cluster, NAMESPACE, COMBINED_PODS)?;
    run_with_logs(&mut kafka, |kafka| with_scrapes(kafka, || start_tutorial(kafka).map(drop)))
}

fn look_at_the_cluster(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    reader.follow("getting-started.md#4. Look at the cluster")?;
    reader.follow("concepts.md#The generated server.properties")?;
    reader.follow("concepts.md#The start of a pod")?;
    reader.follow("how-to/probes.md")?;

    let pod: Value = serde_json::from_str(&kafka.kubectl(&["get", "pod", "events-1", "-o=json"])?)?;
    expect_excerpts("concepts.md", &pod)?;
    expect_excerpts("how-to/probes.md", &pod["spec"])
}

/// Compares what a page shows of the injected pod with the real one.
fn expect_excerpts(link: &str, real: &Value) -> Result<()> {
    let page = read_page(link)?;
    let mut blocks = code_blocks(&page);
    blocks.retain(|block| block.is_marked("not values: a part of the injected pod"));
    ensure!(!blocks.is_empty(), "{link} shows no injected pod");

    for block in blocks {
        let excerpt = parse_documents(block.code)?.pop().context("the block is empty")?;
        ensure!(is_excerpt(&excerpt, real), "{link} shows:\n{}but the pod has:\n{real:#}", block.code);
    }
    Ok(())
}

fn change_property(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let before = containers(kafka)?;
    reader.follow("how-to/topics-and-companions.md#Create a topic")?;
    reader.follow("how-to/configure-kafka.md#Change a property without a restart")?;
    reader.follow("troubleshooting.md#Raise Kafka's log level")?;

    let configs = kafka.run_tool("events-1", "configs", "--describe --all --topic orders")?;
    kafka.context.verify_observed(
        "a topic has the new retention",
        configs.contains(" retention.ms=1209600000"),
        &configs,
    )?;
    expect_watch(kafka)?;
    kafka.context.verify("the commit has restarted nothing", containers(kafka)? == before)
}

/// The kubelet of the tests is too fast to tell a watch by its speed. But only the watch writes this file, and an annotation
/// never reaches a mount.
fn expect_watch(kafka: &KafkaPods<'_>) -> Result<()> {
    let written_at = || kafka.in_kafka("events-1", "busybox stat -c '%i %y' /run/kraftlet/newer-settings.yaml");
    for round in 0..2 {
        let former = written_at().ok();
        kafka.kubectl(&["annotate", "--overwrite", "configmap", "events", &format!("example.com/round={round}")])?;
        kafka.context.eventually("the agent reads its ConfigMap after a change", || {
            wait::holds(Some(written_at()?) != former, || format!("{former:?}"))
        })?;
    }

    let log = kafka.kubectl(&["logs", "events-1", "-c", "kraftlet"])?;
    kafka.context.verify_observed("its watch has never failed", !log.contains("two minutes to arrive"), &log)
}

fn renew_all(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let before = containers(kafka)?;
    under_load(kafka, "renewal", || kafka.renew_all())?;
    reader.follow("how-to/rotate-certificates.md")?;
    kafka.context.verify("the renewal has restarted nothing", containers(kafka)? == before)
}

pub(super) fn rotate_ca(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let published = || kafka.field("configmap", "kraftlet-trust", r"{.data.events\.crt}");
    let old_ca = published()?;
    let before = containers(kafka)?;

    let guide =
        read_page("how-to/rotate-ca.md")?.replace("kraftlet rotate-ca", "kraftlet rotate-ca --quiet-period 10s");
    under_load(kafka, "rotation", || reader.follow_text(&guide))?;

    kafka.context.verify("the old CA is not published", !published()?.contains(old_ca.trim()))?;
    kafka.context.verify("the rotation has restarted nothing", containers(kafka)? == before)
}

/// The drain cordons the only machine, so the evicted pod stays down until the next eviction has been refused.
fn refused_eviction(kafka: &KafkaPods<'_>, _: &PageReader<'_>) -> Result<()> {
    let evicted = kafka.uid("events-1")?;
    let selector = "--pod-selector=statefulset.kubernetes.io/pod-name=events-1";
    kafka.kubectl(&["drain", FIRST_MACHINE, selector, "--delete-emptydir-data", "--timeout=300s"])?;

    // The budget would refuse it too, but only the webhook names the quorum.
    expect_refused(kafka, "events-0", "voters are caught up")?;

    expect_sample(kafka, "how-to/restart-nodes.md#The drain", || try_eviction(kafka, "events-0"))?;
    expect_sample(kafka, "how-to/probes.md#Check the quorum", || kafka.run_plugin(&["status"]))?;
    expect_sample(kafka, "troubleshooting.md", || kafka.run_plugin(&["doctor"]))?;

    kafka.kubectl(&["uncordon", FIRST_MACHINE])?;
    kafka.expect_replaced("events-1", &evicted)?;
    kafka.context.eventually("that eviction is admitted when the first pod is back", || {
        try_eviction(kafka, "events-0")?.require_success("the eviction").map(drop)
    })
}

/// Waits until a command, which may fail, prints the first pattern of a page or section.
fn expect_sample(kafka: &KafkaPods<'_>, link: &str, run: impl Fn() -> Result<ProcessOutput>) -> Result<()> {
    let page = read_page(link)?;
    let pattern = code_blocks(&page).iter().find_map(|block| block.pattern).context("the page has no pattern")?;
    kafka.context.eventually(&format!("{link} shows the real output"), || check_output(pattern, &run()?.output()))
}

fn one_more_node(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let before = containers(kafka)?;
    create_volume(kafka, "events-3")?;

    under_load(kafka, "scaling", || {
        reader.follow_text(&read_page("scaling.md#Add nodes")?.replace("replicas=5", "replicas=4"))?;
        expect_voters(kafka, 4)?;
        expect_replicas_on(kafka, &["events-3"])?;

        reader.follow("scaling.md#Remove nodes")?;
        kafka.kubectl(&["wait", "pod", "events-3", "--for=delete", "--timeout=300s"])?;
        expect_voters(kafka, 3)
    })?;

    kafka.context.verify("the other nodes have not restarted", containers(kafka)? == before)
}

/// The commit also gives Kafka the collector and the compilers that it has in production, for all later steps.
fn rolling_commit(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let variables = json!([{"name": "KAFKA_JVM_PERFORMANCE_OPTS", "value": APACHE_JVM_OPTIONS}]);
    let guide = read_page("how-to/restart-nodes.md#Change memory and CPU")?;
    let guide = guide.replace("--set ", &format!("--set-json 'env={variables}' --set "));
    under_load(kafka, "commit", || reader.follow_text(&guide))?;

    for pod in &kafka.pods {
        let limit = kafka.field("pod", pod, "{.spec.containers[0].resources.limits.memory}")?;
        kafka.context.verify_observed(&format!("{pod} has the new memory"), limit == "1200Mi", &limit)?;

        let threads = kafka.in_kafka(pod, "busybox cat /proc/1/task/*/comm || true")?;
        let has_all = ["G1 ", "C1 Compiler", "C2 Compiler"].iter().all(|name| threads.contains(name));
        kafka.context.verify_observed(&format!("{pod} runs G1 and both compilers"), has_all, threads)?;
    }
    Ok(())
}

fn stop_and_start(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let claims = || kafka.kubectl(&["get", "pvc", "-o=jsonpath={.items[*].metadata.uid}"]);
    let before = claims()?;
    refuse_stops_that_delete_disks(kafka, reader)?;

    let (stop, start) = split_page("how-to/stop-enlarge-remove.md#Stop and start", "To start it again")?;
    reader.follow_text(&stop)?;
    kafka.context.verify("the stopped cluster has its claims", claims()? == before)?;

    // The Events of this start are checked after the step.
    reader.follow_text(&start.replace("stopped=false", "stopped=false,settings.agent.events=true"))?;
    kafka.expect_healthy()?;
    expect_record(reader)
}

/// Gives the StatefulSet a policy that other manifests may have, and ends with the command that the refusal advises.
fn refuse_stops_that_delete_disks(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let policy = json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}});
    kafka.kubectl(&["patch", "statefulset", "events", "-p", &policy.to_string()])?;

    let stop = json!({"metadata": {"annotations": {"kraftlet.dev/stopped-replicas": "3"}}, "spec": {"replicas": 0}});
    reader.run(&format!("! kubectl patch statefulset events -p '{stop}'\n"), "would delete the disks")?;

    kafka.kubectl(&["annotate", "statefulset", "events", "kraftlet.dev/accept=ReplicasBelowSettings"])?;
    reader.run("! kubectl scale statefulset events --replicas=2\n", "would delete the disks")?;
    kafka.kubectl(&["annotate", "statefulset", "events", "kraftlet.dev/accept-"])?;

    let refused = kafka.run_plugin(&["stop", "events", "--confirm"])?;
    kafka.context.verify_observed("the plugin refuses the stop", refused.code() == 2, refused.output())?;
    let advice = refused.stderr.split('`').nth(1).context("the refusal has no command")?;
    reader.run(advice, "patched")
}

/// Does the `work` while an application produces to a new topic and consumes from it. No record may fail or be lost.
fn under_load(kafka: &KafkaPods<'_>, topic: &str, work: impl FnOnce() -> Result<()>) -> Result<()> {
    // The earlier applications stay allowed, because `rotate-ca` would wait for a client that it does not know.
    kafka.upgrade_chart(&["settings: {clients: {allow: [{namespace: kafka, serviceAccount: '*'}]}}"])?;
    kafka.start_load(topic)?;

    work()?;

    kafka.expect_healthy()?;
    kafka.end_load(true)?;
    kafka.kubectl(&["delete", "pod,serviceaccount", APPLICATION]).map(drop)
}

/// The ids of the containers in the three pods.
fn containers(kafka: &KafkaPods<'_>) -> Result<Vec<String>> {
    let path = "{.status.containerStatuses[*].containerID} {.status.initContainerStatuses[*].containerID}";
    kafka.pods.iter().map(|pod| kafka.field("pod", pod, path)).collect()
}
