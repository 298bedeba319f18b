//! A broker leaves the settings, and its replicas are moved no faster than the throttle allows. Then it returns,
//! and gets its share of them again.

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::Result;
use kraftlet::cluster::PLACEHOLDER_CONFIG;
use kraftlet::kafka::THROTTLE_RATE_KEYS;

use crate::cases::doctor::expect_reasons;
use crate::cluster::TestCluster;
use crate::cluster::snapshots::write_until_snapshots;
use crate::cluster::spec::{ClusterSpec, NodeLayout};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::kraftlet_client::KraftletClient;
use crate::wait;

/// The pod that is drained, and the one that stays.
const POD: &str = "demo-broker-1";
const OTHER_POD: &str = "demo-broker-0";

const TOPIC: &str = "drained";
const SMALL_TOPIC: &str = "compared";
const SAFE_TO_REMOVE: &str = "/v1/safe-to-remove";
const CORDON: &str = "cordoned.log.dirs";

/// With 2 MB each.
const PARTITIONS: u32 = 30;
const RECORDS: u32 = 20;
const RECORD_BYTES: u32 = 100_000;

const BYTES_PER_SECOND: u32 = 2_000_000;

/// Kafka checks the rate before each fetch. With its default of 10 MB, a fetch would be large beside the throttle.
const FETCH_BYTES: u32 = 500_000;

/// Kafka measures the rate over eleven seconds (`replication.quota.window.num`), so it allows their bytes at once. And
/// each such burst ends with a whole fetch.
const UNTHROTTLED_BYTES: u32 = 11 * BYTES_PER_SECOND + 4 * FETCH_BYTES;

pub(crate) fn cases() -> Vec<TestCase> {
    let rebalance = |release: &'static str| {
        let spec = ClusterSpec::new(release, NodeLayout::Dedicated).replicas(2);
        TestCase::standalone(CaseTag::Kafka, format!("kafka/rebalance/{release}"), spec.nodes(), move |context| {
            let cluster = &mut TestCluster::from_spec(context.testbed, &context.folder, &spec)?;
            drain(context, cluster)?;
            restore_broker(context, cluster)?;
            verify_not_cordoned(context, cluster)?;
            rebalance(context, cluster)?;
            unregister_running_broker(context, cluster)?;
            // Kafka 3.9 does not list fenced brokers.
            if release == "3.9.2" { Ok(()) } else { leave_registration(context, cluster) }
        })
    };
    let spec = ClusterSpec::new("4.4.0", NodeLayout::Dedicated).replicas(2);
    let short = TestCase::standalone(CaseTag::Kafka, "kafka/move-replicas", spec.nodes(), move |context| {
        move_replicas(context, &mut TestCluster::from_spec(context.testbed, &context.folder, &spec)?)
    });
    vec![rebalance("4.4.0"), rebalance("3.9.2"), short]
}

/// A line for the settings.
pub(crate) fn throttle(bytes_per_second: u32) -> String {
    format!("membership: {{throttleBytesPerSecond: {bytes_per_second}}}\n")
}

/// A drain that does not depend on the speed of the machine: with the first throttle, it cannot end.
fn move_replicas(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    start_with_throttle(cluster, 1)?;
    // A round trip uses three partitions.
    fill(cluster, SMALL_TOPIC, 3, 0)?;
    cluster.client()?.round_trip(SMALL_TOPIC, RECORDS)?;
    fill(cluster, TOPIC, 3, RECORDS)?;
    cluster.edit_settings(|text| text.replace("replicas: 2", "replicas: 1"))?;
    cluster.start_sidecars()?;
    context.eventually("the topic has throttled replicas", || {
        wait::holds(!throttled_replicas(cluster, "leader")?.is_empty(), String::new)
    })?;
    expect_moves_reported(context, cluster)?;
    cluster.restart_all()?;
    expect_moves_reported(context, cluster)?;
    context.verify("the topic is throttled after a restart", !throttled_replicas(cluster, "leader")?.is_empty())?;
    expect_dynamic_keys(context, cluster, OTHER_POD, &THROTTLE_RATE_KEYS)?;

    write_until_snapshots(cluster)?;
    cluster.edit_settings(|text| text.replace(&throttle(1), &throttle(100 * BYTES_PER_SECOND)))?;
    expect_drained(context, cluster)?;
    expect_safe_to_remove(context, cluster)?;
    // Its snapshot has the rates.
    cluster.restart_kafka(OTHER_POD)?;
    expect_dynamic_keys(context, cluster, OTHER_POD, &[])?;
    cluster.stop_pod(POD)?;
    context.verify_that("the other broker has all records", cluster.client()?.consume(SMALL_TOPIC, RECORDS))?;
    let replicas = cluster.client()?.call(&["in-sync", TOPIC, "1", "60"])?.concat();
    let is_moved = replicas == vec![cluster.node(OTHER_POD)?.id()?.to_string(); 3];
    context.verify_observed("it is the replica of each throttled partition", is_moved, replicas.join(", "))
}

/// Starts Kafka, and no agent.
fn start_with_throttle(cluster: &mut TestCluster, bytes_per_second: u32) -> Result<()> {
    let properties = format!("properties: {{broker: {{replica.fetch.response.max.bytes: {FETCH_BYTES}}}}}\n");
    cluster.edit_settings(|text| text + &throttle(bytes_per_second) + &properties)?;
    cluster.bring_up()
}

/// Creates a topic whose only replicas are on the broker that will be drained. Each partition gets `records`.
fn fill(cluster: &TestCluster, topic: &str, partitions: u32, records: u32) -> Result<()> {
    let numbers = [cluster.node(POD)?.id()?, partitions, records, RECORD_BYTES].map(|number| number.to_string());
    cluster.client()?.call(&["fill", topic, &numbers[0], &numbers[1], &numbers[2], &numbers[3]]).map(drop)
}

/// `side` is `leader` or `follower`.
fn throttled_replicas(cluster: &TestCluster, side: &str) -> Result<String> {
    let broker = cluster.first_broker()?;
    let key = format!("{side}.replication.throttled.replicas");
    KraftletClient::read(&broker.store_folder())?.topic_config(&broker.listener_at(9091)?, TOPIC, &key)
}

fn drain(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    start_with_throttle(cluster, BYTES_PER_SECOND)?;
    fill(cluster, TOPIC, PARTITIONS, RECORDS)?;
    cluster.edit_settings(|text| text.replace("replicas: 2", "replicas: 1"))?;
    // No replica is moved before this time.
    let mut started_at = Instant::now();
    cluster.start_sidecars()?;
    context.eventually("the topic has throttled replicas", || {
        let observed_at = Instant::now();
        let is_throttled = !throttled_replicas(cluster, "leader")?.is_empty();
        if !is_throttled {
            started_at = observed_at;
        }
        wait::holds(is_throttled, String::new)
    })?;
    expect_moves_reported(context, cluster)?;
    // The agent of the broker that stays must not take the throttle for its own.
    for pod in cluster.brokers()? {
        context.note(format_args!("killing the agent of {pod}"));
        cluster.node_mut(&pod)?.sidecar.kill()?;
        cluster.start_sidecar(&pod)?;
    }
    expect_drained(context, cluster)?;

    // Load on the machine can only make it slower.
    let (bytes, seconds) = (PARTITIONS * RECORDS * RECORD_BYTES, started_at.elapsed().as_secs_f64());
    context.report(&format!("{bytes} bytes in {seconds:.1} s, with a throttle of {BYTES_PER_SECOND} bytes a second\n"));
    let rate = f64::from(bytes - UNTHROTTLED_BYTES) / seconds;
    context.verify_observed("the throttle was kept", rate <= f64::from(BYTES_PER_SECOND), rate)?;
    expect_safe_to_remove(context, cluster)
}

fn expect_moves_reported(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    context.eventually("the broker is not safe to remove, and the bytes to move are reported", || {
        cluster.node(POD)?.agent()?.check_response_contains(SAFE_TO_REMOVE, " MiB left to move")
    })
}

fn expect_drained(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    context.eventually("the broker is drained", || cluster.node(POD)?.sidecar.check_logged(0, &["BrokerDrained"]))
}

/// Nothing but the cordon may remain of a drain.
fn expect_safe_to_remove(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    context.eventually("the topic has no throttled replicas", || {
        let lists = throttled_replicas(cluster, "leader")? + &throttled_replicas(cluster, "follower")?;
        wait::holds(lists.is_empty(), || lists)
    })?;
    for pod in cluster.brokers()? {
        let is_cordoned = pod == POD && cluster.release.version != "3.9.2";
        expect_dynamic_keys(context, cluster, &pod, if is_cordoned { &[CORDON] } else { &[] })?;
    }
    let agent = cluster.node(POD)?.agent()?;
    context
        .eventually("the broker is safe to remove", || agent.check_response_contains(SAFE_TO_REMOVE, "\"safe\": true"))
}

/// A new agent must remove the cordon of the drain, and no agent that of a person. With the new throttle, no move ends.
fn restore_broker(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    if cluster.release.version != "3.9.2" {
        let id = cluster.node(POD)?.id()?.to_string();
        context.eventually("Kafka puts no new partition on the cordoned broker", || {
            let error =
                cluster.client()?.call(&["fill", "new", &id, "1", "0", "0"]).err().map(|error| format!("{error:#}"));
            wait::holds(error.as_ref().is_some_and(|error| error.contains("cordoned")), || format!("{error:?}"))
        })?;
        cluster.client()?.call(&["alter", &cluster.node(OTHER_POD)?.id()?.to_string(), CORDON, "*"])?;

        // As after a drain without a throttle.
        cluster.client()?.call(&["alter", &id, PLACEHOLDER_CONFIG.0])?;
        write_until_snapshots(cluster)?;
    }
    cluster.brokers()?.iter().try_for_each(|pod| cluster.node_mut(pod)?.sidecar.kill())?;
    cluster.edit_settings(|text| {
        text.replace("replicas: 1", "replicas: 2").replace(&throttle(BYTES_PER_SECOND), &throttle(1))
    })?;
    cluster.brokers()?.iter().try_for_each(|pod| cluster.start_sidecar(pod))?;
    expect_dynamic_keys(context, cluster, POD, &[])
}

/// The broker's snapshot has the cordon, and its agent keeps running.
fn verify_not_cordoned(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.restart_kafka(POD)?;
    let id = cluster.node(POD)?.id()?.to_string();
    let keys = wait::until("the broker serves again", || cluster.client()?.call(&["dynamic", &id]))?.concat();
    let created = fill(cluster, "after-restart", 1, 0);
    context.verify_observed(
        "the broker takes a new partition after a restart",
        created.is_ok() && !keys.iter().any(|key| key == CORDON),
        format!("{created:?}, with the dynamic configs {keys:?}"),
    )?;
    cluster.client()?.call(&["delete", "after-restart"]).map(drop)
}

fn rebalance(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let (agent, id) = (cluster.node(POD)?.agent()?, cluster.node(POD)?.id()?.to_string());
    let expect = |path: &str, want: &str| agent.expect_order_result(context, path, want);
    let count = || -> Result<usize> {
        Ok(cluster.client()?.call(&["in-sync", TOPIC, "1", "60"])?.concat().iter().filter(|one| **one == id).count())
    };
    expect("/v1/check-rebalance", "15 replicas left to move")?;
    context.verify("a check moves nothing", count()? == 0)?;
    expect("/v1/rebalance", "partitions being moved")?;
    let keys = cluster.client()?.call(&["dynamic", &id])?.concat();
    context.verify_observed(
        "the moves are throttled",
        keys.iter().any(|key| key.contains("throttled")),
        keys.join(", "),
    )?;
    expect_reasons(context, cluster, &["BrokerRebalancing"], &[])?;
    cluster.edit_settings(|text| text.replace(&throttle(1), &throttle(100 * BYTES_PER_SECOND)))?;
    expect("/v1/rebalance", "has its share")?;
    expect_reasons(context, cluster, &[], &["BrokerRebalancing"])?;
    let count = count()?;
    context.verify_observed("the broker has half of the replicas", count == 15, count)?;
    expect_dynamic_keys(context, cluster, POD, &[])?;
    expect_dynamic_keys(context, cluster, OTHER_POD, if cluster.release.version == "3.9.2" { &[] } else { &[CORDON] })
}

fn expect_dynamic_keys(context: &CaseContext<'_>, cluster: &TestCluster, pod: &str, want: &[&str]) -> Result<()> {
    let id = cluster.node(pod)?.id()?.to_string();
    context.eventually(&format!("the dynamic configurations of {pod} are {want:?}"), || {
        let keys = cluster.client()?.call(&["dynamic", &id])?.concat();
        let found = BTreeSet::from_iter(keys.iter().map(String::as_str).filter(|key| *key != PLACEHOLDER_CONFIG.0));
        wait::holds(found == want.iter().copied().collect(), || format!("{keys:?}"))
    })
}

/// Kafka accepts this, and the broker continues to run without serving.
fn unregister_running_broker(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let (node, other) = (cluster.node(POD)?, cluster.node(OTHER_POD)?);
    let (id, client) = (node.id()?.cast_signed().try_into()?, KraftletClient::read(&other.store_folder())?);
    client.query(&other.listener_at(9091)?, async |connection| connection.unregister_broker(id).await)?;
    context.eventually("the agent of an unregistered broker reports the remedy", || {
        node.agent()?.check_response_contains("/readyz", "if its registration was removed while it ran, delete its pod")
    })?;
    cluster.restart_kafka(POD)?;
    cluster.wait_for_all_brokers()
}

/// The broker stops before its drain.
fn leave_registration(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.node_mut(POD)?.kafka.kill()?;
    cluster.node_mut(POD)?.sidecar.kill()?;
    cluster.edit_settings(|text| text.replace("replicas: 2", "replicas: 1"))?;
    expect_reasons(context, cluster, &["StoppedBrokerHasReplicas"], &[])?;
    cluster.edit_settings(|text| text.replace("membership: {", "membership: {brokers: manual, "))?;
    expect_reasons(context, cluster, &["RemovedBrokerRegistered"], &[]).map(drop)
}
