//! Nodes whose leaves have expired because no sidecar was running.
//!
//! With the Admin API, a dedicated controller still loads a new leaf. The inter-broker listener does not, and the agent
//! must report that Kafka has to be restarted.

use std::collections::BTreeSet;

use anyhow::Result;
use jiff::{SignedDuration, Timestamp};

use crate::cluster::TestCluster;
use crate::cluster::settings::SmallLayout::Dedicated;
use crate::cluster::settings::{MOUNTED_CERTIFICATE, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::openssl::{EXPIRES_IN_FIVE_DAYS, KeyFormat, LeafValidity, OpensslPki};
use crate::process::run_command;
use crate::{tls, wait};

/// The lifetime of the leaf that expires. It is long enough for a reload on a busy machine.
const LIFETIME_S: u32 = 60;

/// Pod name, node id and one listener port.
const NODES: [(&str, u32, u16); 2] = [("demo-0", 0, 9093), ("broker-0", 10, 9091)];

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/expired-leaf", 3, run),
        TestCase::standalone(CaseTag::Kafka, "kafka/expired-leaf/next-ca", 3, with_next_ca),
    ]
}

/// Mounts a new leaf for each node, issued by the intermediate CA of this root.
fn mount(cluster: &TestCluster, pki: &OpensslPki, root: &str, name: &str, validity: LeafValidity) -> Result<()> {
    let intermediate = format!("{root}-intermediate");
    for (pod, id, _) in NODES {
        let (leaf, address) = (format!("{pod}-{name}"), format!("IP:{}", cluster.addresses.of_node(id)));
        pki.leaf(&intermediate, &leaf, "demo-node", &address, validity)?;
        pki.mount(&leaf, &cluster.folder.join("mounted").join(pod), &[&intermediate], &[&intermediate])?;
    }
    Ok(())
}

/// Starts a cluster whose leaves then expire while no sidecar is running.
fn cluster_with_expired_leaves(context: &CaseContext<'_>, reload: &str) -> Result<(TestCluster, OpensslPki)> {
    let settings = format!("reload: {reload}\n{MOUNTED_CERTIFICATE}");
    let mut cluster = small_cluster(context, "4.4.0", Dedicated(1), &settings)?;
    let pki = OpensslPki::new(&context.folder.join("pki"), KeyFormat::RsaPkcs1)?;
    for root in ["first", "next"] {
        pki.root(root)?;
        pki.intermediate(root, &format!("{root}-intermediate"))?;
    }
    mount(&cluster, &pki, "first", "first", EXPIRES_IN_FIVE_DAYS)?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;
    expect_serving(context, &cluster)?;

    // The lifetime counts from the creation of the leaf, which is at most a few seconds from now.
    let expires_at = Timestamp::now() + SignedDuration::from_secs(i64::from(LIFETIME_S) + 10);
    mount(&cluster, &pki, "first", "short", LeafValidity::ExpiresIn(LIFETIME_S))?;
    for node in NODES {
        expect_presented_leaf(context, &cluster, &pki, node, "short")?;
    }
    for (pod, ..) in NODES {
        cluster.node_mut(pod)?.sidecar.kill()?;
    }
    context.verify("the leaves have not expired yet", Timestamp::now() < expires_at)?;
    wait::pause(expires_at.duration_since(Timestamp::now()).unsigned_abs());
    Ok((cluster, pki))
}

/// With the engine, every listener must load a new leaf, even if another CA has issued it.
fn with_next_ca(context: &CaseContext<'_>) -> Result<()> {
    let (mut cluster, pki) = cluster_with_expired_leaves(context, "engine")?;
    mount(&cluster, &pki, "next", "last", EXPIRES_IN_FIVE_DAYS)?;
    cluster.start_sidecars()?;
    for node in NODES {
        expect_presented_leaf(context, &cluster, &pki, node, "last")?;
    }
    expect_serving(context, &cluster)
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let (mut cluster, pki) = cluster_with_expired_leaves(context, "adminApi")?;
    mount(&cluster, &pki, "first", "last", EXPIRES_IN_FIVE_DAYS)?;
    cluster.start_sidecars()?;
    let [controller, broker] = NODES;
    expect_presented_leaf(context, &cluster, &pki, controller, "last")?;
    context.eventually("the agent reports that the broker has to be restarted", || {
        cluster.node("broker-0")?.agent()?.check_response_contains("/v1/status", "RestartNeeded")
    })?;
    expect_presented_leaf(context, &cluster, &pki, broker, "short")?;
    cluster.node_mut("broker-0")?.kafka.stop()?;
    cluster.start_kafka("broker-0")?;
    expect_presented_leaf(context, &cluster, &pki, broker, "last")?;
    context.eventually("doctor reports neither the replaced leaf nor another restart", || {
        let mut doctor = cluster.kraftlet_command("broker-0");
        let printed = run_command(doctor.args(["doctor", "--settings"]).arg(cluster.settings_file()))?.stdout;
        let is_outdated = |line: &str| {
            line.contains("broker-0") && (line.ends_with("  RestartNeeded") || line.ends_with("  LeafExpired"))
        };
        let status = cluster.node("broker-0")?.agent()?.status()?;
        let channels = status["channels"].as_array().into_iter().flatten();
        let leaves: BTreeSet<_> = channels.map(|channel| channel["leaf"]["fingerprint"].as_str()).collect();
        let has_new_leaf = leaves == BTreeSet::from([Some(pki.fingerprint("broker-0-last")?.as_str())]);
        wait::holds(has_new_leaf && printed.contains(" checks of ") && !printed.lines().any(is_outdated), || {
            format!("{printed}{leaves:?}")
        })
    })?;
    expect_serving(context, &cluster)
}

fn expect_serving(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    for node in cluster.nodes.values() {
        let claim = format!("the agent of {} reports that Kafka presents the installed leaf", node.pod);
        context.eventually(&claim, || node.agent()?.check_leaf_verified())?;
    }
    Ok(())
}

/// Waits until a listener presents the leaf of this node with this name. The client needs no certificate for this,
/// because a server presents its leaf first.
fn expect_presented_leaf(
    context: &CaseContext<'_>,
    cluster: &TestCluster,
    pki: &OpensslPki,
    (pod, node_id, port): (&str, u32, u16),
    name: &str,
) -> Result<()> {
    let (address, leaf) = (format!("{}:{port}", cluster.addresses.of_node(node_id)), format!("{pod}-{name}"));
    let fingerprint = pki.fingerprint(&leaf)?;
    context
        .eventually(&format!("{pod} presents the leaf {leaf}"), || tls::check_presented(&address, None, &fingerprint))
}
