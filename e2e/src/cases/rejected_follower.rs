//! A follower whose fetches fail without an end must not flood its log. Here its leader is also the only controller, so
//! no election ends the failures.

use std::fs;

use anyhow::Result;

use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::cluster::tools::run_tools;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::wait;

const LEADER: &str = "demo-0";
const FOLLOWER: &str = "broker-0";

/// The leader has half of them, so that a whole request has about 28 kB.
const PARTITIONS: u32 = 300;

const FAILURES: usize = 50;

/// With the stack traces, and the lines of the network client.
const MAX_BYTES_PER_FAILURE: usize = 6000;

pub(crate) fn cases() -> Vec<TestCase> {
    let case = |release: &'static str| {
        let name = format!("kafka/rejected-follower/{release}");
        TestCase::standalone(CaseTag::Kafka, name, 3, move |context| run(context, release))
    };
    vec![case("4.4.0"), case("3.9.2")]
}

fn run(context: &CaseContext<'_>, release: &str) -> Result<()> {
    let mut cluster = small_cluster(context, release, SmallLayout::Dedicated(1), LOCAL_CA)?;
    cluster.edit_settings(|text| text.replace("[controller]", "[broker, controller]"))?;
    cluster.init_all()?;
    cluster.start_all()?;
    cluster.wait_for_all_brokers()?;
    let topic = format!("--topic orders --partitions {PARTITIONS} --replication-factor 2");
    run_tools(context, &cluster, &format!("kafka topics --create {topic}"))?;
    let follower = &cluster.node(FOLLOWER)?.kafka;
    context.eventually("the follower fetches", || follower.check_logged(0, &["INFO", "ReplicaFetcherThread)"]))?;

    let log = follower.log.clone();
    let start = fs::read(&log)?.len();
    cluster.node_mut(LEADER)?.kafka.kill()?;
    let is_failure = |line: &&str| line.contains(" WARN ") && line.ends_with("ReplicaFetcherThread)");
    let written = context.eventually("many fetches have failed", || {
        let written = String::from_utf8_lossy(fs::read(&log)?.get(start..).unwrap_or_default()).into_owned();
        let count = written.lines().filter(is_failure).count();
        wait::holds(count >= FAILURES, || format!("{count} failures")).map(|()| written)
    })?;

    // The follower may still have been creating its logs at first.
    let failures = Vec::from_iter(written.lines().filter(is_failure));
    let later = failures.get(FAILURES / 2).and_then(|line| written.split_once(line)).map_or("", |(_, rest)| rest);
    let bytes = later.len() / later.lines().filter(is_failure).count().max(1);
    context.report(&format!("{release}: {bytes} bytes of log for each failed fetch\n"));
    context.verify_observed("a failed fetch logs little", bytes <= MAX_BYTES_PER_FAILURE, bytes)?;
    context.verify("the log still has the exception", later.contains("java.io.IOException: Connection to "))
}
