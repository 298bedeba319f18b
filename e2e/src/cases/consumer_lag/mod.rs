//! Compares the lag that the agents export with that of `kafka-consumer-groups`, for each kind of group, and after a
//! coordinator has died.

mod lags;
mod benchmark;

use std::fs;

use anyhow::{Context, Result, ensure};

use crate::cases::consumer_lag::lags::{Lags, SETTING, lagging_groups, total};
use crate::cluster::TestCluster;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::cluster::tools::run_tools;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::process::ChildProcess;
use crate::wait;

const PROPERTIES: &str = "properties: {all: {offsets.topic.num.partitions: 6, transaction.state.log.num.partitions: 1, \
    offset.metadata.max.bytes: 30000, group.initial.rebalance.delay.ms: 0}}\n";

/// A name that needs escapes, as it is in a label.
const ODD_GROUP: &str = r#"User:a \"topic (b\\"#;

pub(crate) fn cases() -> Vec<TestCase> {
    let case = |release: &'static str, protocols: &'static [&'static str]| {
        TestCase::standalone(CaseTag::Kafka, format!("kafka/consumer-lag/{release}"), 5, move |context| {
            run(context, release, protocols)
        })
    };
    vec![
        case("4.4.0", &["classic", "consumer"]),
        // KIP-848 is only a preview before Kafka 4.0.
        case("3.9.2", &["classic"]),
        TestCase::benchmark("bench/consumer-lag", benchmark::run),
        TestCase::benchmark("bench/consumer-lag-small-topics", benchmark::small_topics),
    ]
}

fn run(context: &CaseContext<'_>, release: &str, protocols: &[&str]) -> Result<()> {
    let mut cluster = small_cluster(context, release, SmallLayout::Combined(3), &format!("{LOCAL_CA}{PROPERTIES}"))?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;
    let log = context.folder.join("groups.log");
    let program =
        ChildProcess::start("the groups", lagging_groups(context, &cluster)?.arg("kinds").args(protocols), &log)?;
    wait::poll(wait::DEADLINE, "the groups exist", || {
        program.check_running()?;
        let printed = fs::read_to_string(&log)?;
        Ok(wait::holds(printed.contains("ready"), || printed))
    })?;
    let empty = (0..6).map(|number| format!("empty-{number}"));
    let groups = empty.chain(["transactional"].iter().chain(protocols).map(ToString::to_string));
    let groups = String::from_iter(groups.map(|group| format!(" --group {group}")));

    let want = lags::of_tool(context, &cluster, &format!("{groups} --group unreplicated"))?;
    context.verify_observed("the tool prints each group", want.len() == 8 + protocols.len(), format!("{want:?}"))?;
    let pods = cluster.pods();
    let metrics = metrics_of(&cluster, &pods)?;
    context.verify_observed("by default, no agent exports a lag", !metrics.contains("_consumer"), metrics)?;

    cluster.edit_settings(|text| text + SETTING)?;
    // The offsets of one group are too large, and the name of another is too long.
    expect_lags(context, &cluster, &pods, want, 1.0)?;
    context.eventually("the agents count the members", || {
        let metrics = metrics_of(&cluster, &pods)?;
        let members =
            |group: &str, count: u32| format!("kafka_consumergroup_members{{consumergroup=\"{group}\"}} {count}.0");
        let mut want = protocols.iter().map(|group| members(group, 2)).chain([members("empty-0", 0)]);
        wait::holds(want.all(|line| metrics.contains(&line)), || metrics.clone())
    })?;

    for group in protocols {
        context.eventually(
            &format!("the agents export each partition of {group} as Kafka's tool prints it"),
            || {
                let want = lags::partition_lines(context, &cluster, group)?;
                let metrics = metrics_of(&cluster, &pods)?;
                let is_complete = !want.is_empty() && want.iter().all(|line| metrics.contains(line));
                wait::holds(is_complete && !metrics.contains("_lag{consumergroup=\"empty-"), || {
                    format!("{want:?}\n{metrics}")
                })
            },
        )?;
    }

    // Kafka's tool runs in the first pod.
    let is_coordinator = |pod: &&String| metrics_of(&cluster, &[pod]).is_ok_and(|text| text.contains("\"empty-"));
    let victim = pods[1..].iter().find(is_coordinator).context("only the first broker coordinates these groups")?;
    cluster.node_mut(victim)?.kafka.kill()?;
    let want = context.eventually("the tool prints each group again, with more records", || {
        run_tools(context, &cluster, "seq 60 | kafka console-producer --topic orders")?;
        let lags = lags::of_tool(context, &cluster, &groups)?;
        wait::holds(lags.len() == 7 + protocols.len(), || format!("{lags:?}")).map(|()| lags)
    })?;
    // The group `unreplicated` now has partitions without a leader. The sum of its other partitions must not appear.
    expect_lags(context, &cluster, &pods, want, 2.0)?;
    let metrics = metrics_of(&cluster, &[victim])?;
    let is_silent = metrics.contains("kraftlet_consumer_lag_up 0.0") && !metrics.contains("kafka_consumergroup");
    context.verify_observed("the agent of the dead broker exports no group", is_silent, metrics)?;

    cluster.edit_settings(|text| text.replace(SETTING, ""))?;
    context.eventually("without the setting, the agents export no lag", || {
        let metrics = metrics_of(&cluster, &pods)?;
        wait::holds(!metrics.contains("_consumer"), || metrics)
    })
}

fn metrics_of(cluster: &TestCluster, pods: &[impl AsRef<str>]) -> Result<String> {
    pods.iter().map(|pod| cluster.node(pod.as_ref())?.agent()?.metrics()).collect()
}

fn expect_lags(
    context: &CaseContext<'_>,
    cluster: &TestCluster,
    pods: &[String],
    mut want: Lags,
    unreadable: f64,
) -> Result<()> {
    // It has the same offset as this group.
    let of_odd_group = want[&("empty-0".to_owned(), "orders".to_owned())];
    want.insert((ODD_GROUP.to_owned(), "orders".to_owned()), of_odd_group);
    context.eventually(&format!("the agents export the lags of Kafka's tool: {want:?}"), || {
        let metrics = metrics_of(cluster, pods)?;
        let found = lags::of_metrics(&metrics)?;
        ensure!(found == want, "{found:?}");
        let counts = ["omitted", "unreadable"].map(|kind| total(&metrics, &format!("kraftlet_consumer_groups_{kind}")));
        wait::holds(counts == [1.0, unreadable], || format!("omitted and unreadable groups: {counts:?}"))
    })
}
