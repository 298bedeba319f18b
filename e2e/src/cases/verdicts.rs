//! The verdict that a caller gets who waits for it, as the webhook does.

use std::path::Path;
use std::thread;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use serde_json::Value;

use crate::api_stand_in::ApiStandIn;
use crate::cases::full_listener::expect_verdict;
use crate::cluster::TestCluster;
use crate::cluster::files::replace_file;
use crate::cluster::spec::{ClusterSpec, NodeLayout};
use crate::cluster::tools::run_tools;
use crate::faults::processes::shims::{SLOW_CALLS_LIBRARY, build_shims};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::http_client::AgentHttpResponse;
use crate::wait;

const SPEC: ClusterSpec = ClusterSpec::new("4.4.0", NodeLayout::Combined);

/// Longer than the test's client waits, so a request fails if the agent uses up the time.
const WAITING: &str = "/v1/safe-to-stop?wait=30s";

/// A round of queries takes up to this long. One that began before a crash cannot know of it.
const ROUND_TIME: Duration = Duration::from_secs(1);

const PARTITIONS: usize = 502;

/// This key belongs to partition 1, which a sample of every second partition would miss.
const PRODUCE: &str =
    "printf '1654\\tvalue\\n' | kafka console-producer --topic orders --sync --property parse.key=true";

/// Kafka removes a follower from the ISR after up to 1.5 times `replica.lag.time.max.ms`.
const PROPERTIES: &str =
    "all: {replica.lag.time.max.ms: 40000, offsets.topic.num.partitions: 1, auto.leader.rebalance.enable: 'false'}";
const RECOVERY_TIME: Duration = Duration::from_secs(100);

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/verdicts/one-active-partition", 4, one_active_partition),
        TestCase::standalone(CaseTag::Kafka, "kafka/verdicts/loading-groups", 4, loading_groups),
        TestCase::standalone(CaseTag::Kafka, "kafka/verdicts/five-nodes", 5, five_nodes),
    ]
}

/// The fetchers of demo-2 hang, and only one partition gets records. demo-1 stops if its agent permits that.
fn one_active_partition(context: &CaseContext<'_>) -> Result<()> {
    let blocked = context.folder.join("blocked");
    let mut cluster = start_with_shim(context, "demo-2", "BLOCKED_THREADS_FILE", &blocked)?;
    let assignment = ["0:1:2"; PARTITIONS].join(",");
    run_tools(context, &cluster, &format!("kafka topics --create --topic orders --replica-assignment {assignment}"))?;
    expect_write(context, &cluster)?;
    cluster.start_sidecars()?;
    expect_verdict(context, cluster.node("demo-1")?, 200, "")?;

    replace_file(&blocked, "ReplicaFetcher")?;
    run_tools(context, &cluster, &format!("{PRODUCE} --request-required-acks 1"))?;
    let verdict = cluster.node("demo-1")?.agent()?.get(WAITING)?;
    context.note(&verdict.body);
    if verdict.status == 200 {
        cluster.stop_pod("demo-1")?;
    }
    expect_write(context, &cluster)?;
    context.verify(
        "the first verdict names the replica",
        verdict.body.contains("broker 2 does not copy a partition (orders-1) "),
    )?;

    replace_file(&blocked, "")?;
    expect_verdict(context, cluster.node("demo-1")?, 200, "")?;
    cluster.stop_pod("demo-1")?;
    expect_write(context, &cluster)
}

fn expect_write(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let claim = "a write with acks=all is acknowledged";
    let command = format!("{PRODUCE} --request-required-acks all --message-send-max-retries 20");
    context.verify_that(claim, wait::poll(RECOVERY_TIME, claim, || Ok(run_tools(context, cluster, &command).map(drop))))
}

/// demo-0 takes over the groups of demo-1. A read that hangs stands in for a long log.
fn loading_groups(context: &CaseContext<'_>) -> Result<()> {
    let blocked = context.folder.join("blocked");
    let mut cluster = start_with_shim(context, "demo-0", "BLOCKED_READERS_FILE", &blocked)?;
    cluster.start_sidecars()?;
    cluster.client()?.round_trip("orders", 3)?;
    run_tools(context, &cluster, "kafka topics --create --topic __consumer_offsets --replica-assignment 1:0:2")?;
    run_tools(
        context,
        &cluster,
        "kafka console-consumer --topic orders --group shop --from-beginning --max-messages 1",
    )?;
    expect_verdict(context, cluster.node("demo-0")?, 200, "")?;

    replace_file(&blocked, "kafka-scheduler")?;
    cluster.stop_pod("demo-1")?;
    cluster.start_pod("demo-1")?;
    expect_verdict(context, cluster.node("demo-2")?, 200, "")?;
    let loading = cluster.node("demo-0")?;
    expect_verdict(context, loading, 503, "\"message\": \"GroupsLoading: ")?;

    let doctor = ApiStandIn::start(&cluster)?.plugin("doctor")?.output();
    context.note(&doctor);
    context.verify("doctor names the load", doctor.contains("GroupsLoading"))?;
    let hook: Value = serde_json::from_str(&loading.agent()?.prestop()?.body)?;
    context.verify_observed(
        "the hook does not wait for it",
        !hook["message"].to_string().contains("GroupsLoading"),
        &hook,
    )?;

    replace_file(&blocked, "")?;
    context.eventually("the agent notices the end of the load", || {
        let stop = loading.agent()?.status()?["stop"].to_string();
        wait::holds(!stop.contains("GroupsLoading"), || stop)
    })
}

/// Starts Kafka without the sidecars. In the pod `sick`, `variable` of `slow_calls.c` names `file`.
fn start_with_shim(context: &CaseContext<'_>, sick: &str, variable: &str, file: &Path) -> Result<TestCluster> {
    let library = build_shims(&context.testbed.cache)?.join(SLOW_CALLS_LIBRARY);
    let mut cluster = TestCluster::for_faults(context.testbed, &context.folder, &SPEC)?;
    cluster.set_properties(PROPERTIES)?;
    cluster.init_all()?;

    for node in cluster.nodes.values_mut() {
        let mut kafka =
            cluster.release.server(node.engine_class_path().as_deref(), &node.properties_file(), &node.folder);
        if node.pod == sick {
            kafka.env("LD_PRELOAD", &library).env(variable, file);
        }
        node.kafka.start(&mut kafka)?;
    }
    cluster.wait_for_all_brokers()?;
    Ok(cluster)
}

/// Suspended processes stand in for a lost machine. After it, demo-0 needs the votes of all three other nodes.
fn five_nodes(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = TestCluster::for_faults(context.testbed, &context.folder, &SPEC.replicas(5))?;
    cluster.bring_up()?;
    run_tools(context, &cluster, "kafka topics --create --topic orders --replica-assignment 0:1:2:4")?;
    cluster.start_sidecars()?;
    expect_verdict(context, cluster.node("demo-0")?, 200, "")?;

    cluster.node("demo-4")?.kafka.suspend()?;
    cluster.node("demo-4")?.sidecar.suspend()?;
    context.eventually("a caller waits for a late agent, but not for the lost machine", || {
        let verdict = verdict_with_late_agent(&mut cluster, |_| Ok(()))?;
        wait::holds(verdict.status == 200, || verdict.body)
    })?;

    let verdict = context.eventually("demo-3 crashes while a caller waits", || {
        verdict_with_late_agent(&mut cluster, |cluster| {
            cluster.node_mut("demo-3")?.kafka.kill()?;
            wait::pause(ROUND_TIME);
            Ok(())
        })
    })?;
    context.note(&verdict.body);
    context.verify("that caller is refused", verdict.status == 503 && verdict.body.contains("\"message\": \"Quorum"))
}

/// The agent of demo-1 responds only after `meanwhile`.
fn verdict_with_late_agent(
    cluster: &mut TestCluster,
    meanwhile: impl FnOnce(&mut TestCluster) -> Result<()>,
) -> Result<AgentHttpResponse> {
    let agent = cluster.node("demo-0")?.agent()?;
    agent.check_response_contains(WAITING, "\"safe\": true")?;
    cluster.node("demo-1")?.sidecar.suspend()?;

    thread::scope(|scope| {
        let caller = scope.spawn(|| agent.get(WAITING));
        let refusals = (0..3).try_for_each(|_| agent.check_response_contains("/v1/safe-to-stop", "PeerStatusUnknown"));
        let is_waiting = refusals.is_ok() && !caller.is_finished();
        if is_waiting {
            meanwhile(cluster)?;
        }

        cluster.node("demo-1")?.sidecar.resume()?;
        let verdict = caller.join().map_err(|_| anyhow!("the caller has panicked"))??;
        ensure!(is_waiting, "the caller has not outlasted three refusals ({refusals:?}): {}", verdict.body);
        Ok(verdict)
    })
}
