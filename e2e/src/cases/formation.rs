//! Clusters of all Kafka releases and modes must start from the files that `kraftlet init` writes, with mutual TLS on
//! every listener.

use std::collections::BTreeSet;

use anyhow::Result;

use crate::cluster::TestCluster;
use crate::cluster::spec::ClusterSpec;
use crate::cluster::spec::NodeLayout::{Combined, Dedicated};
use crate::cluster::spec::QuorumType::Dynamic;
use crate::cluster::spec::ReloadFlag::AdminApi;
use crate::harness::case::{CaseContext, TestCase};
use crate::kraftlet_client::KraftletClient;
use crate::wait;

const TOPIC: &str = "formation";
const RECORDS: u32 = 100;

pub(crate) fn cases() -> Vec<TestCase> {
    let all = [
        ClusterSpec::new("3.9.2", Dedicated).reload(AdminApi),
        ClusterSpec::new("3.7.2", Dedicated),
        ClusterSpec::new("4.1.2", Dedicated).quorum(Dynamic),
        ClusterSpec::new("4.3.1", Combined).quorum(Dynamic),
        ClusterSpec::new("4.4.0", Combined).quorum(Dynamic),
    ];
    let case = |spec: ClusterSpec| TestCase::shared(format!("kafka/formation/{spec}"), spec, run);
    all.map(case).into()
}

fn run(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let client = cluster.client()?;
    context.verify_that("records are produced and consumed", client.round_trip(TOPIC, RECORDS))?;
    for node in cluster.nodes.values() {
        let leaves = client.served_leaves(&node.listeners()?)?;
        let fingerprints: BTreeSet<String> = leaves.into_iter().map(|leaf| leaf.fingerprint).collect();
        let claim = format!("all listeners of {} present the same leaf", node.pod);
        context.verify_observed(&claim, fingerprints.len() == 1, format_args!("{fingerprints:?}"))?;
    }
    context.verify_that("the quorum has a leader", client.leader())?;
    expect_described_topics(context, cluster)
}

/// Checks that kraftlet's own Kafka client can describe topics in every release.
fn expect_described_topics(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let broker = cluster.first_broker()?;
    let (client, address) = (KraftletClient::read(&broker.store_folder())?, broker.listener_at(9091)?);
    context.eventually("kraftlet's client describes three partitions of the topic, all in sync", || {
        let lines = client.topics(&address)?;
        let complete = lines.iter().filter(|line| {
            line.starts_with(TOPIC) && line.ends_with(": has leader, 3 replicas, 3 in sync, min.insync.replicas 2")
        });
        wait::holds(complete.count() == 3, || format!("{lines:?}"))
    })
}
