//! The rights of `clients.allow` on real Kafka. Kafka's own tool makes the same rights for another principal, as an oracle.

use std::collections::BTreeSet;
use std::fs;
use std::time::Instant;

use anyhow::{Context, Result};
use kraftlet::kafka::AclPermission;
use serde_json::Value;

use crate::api_stand_in::ApiStandIn;
use crate::cluster::TestCluster;
use crate::cluster::settings::SmallLayout::Combined;
use crate::cluster::settings::{LOCAL_CA, small_cluster};
use crate::cluster::tools::run_tools;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::kraftlet_client::KraftletClient;
use crate::process::own_peak_kb;
use crate::wait;

const POD: &str = "demo-0";

const SHOP: &str = "{principal: 'User:shop', produce: [orders, 'eu-*'], consume: ['*', 'eu-*'], groups: [shop, 'shop-*'], \
    transactionalIds: [pay, 'pay-*']}";

const ORACLE: &str = "add='kafka acls --add --allow-principal User:oracle'
    $add --producer --topic orders --transactional-id pay
    $add --consumer --topic '*' --group shop
    $add --producer --consumer --resource-pattern-type prefixed --topic eu- --group shop- --transactional-id pay-";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/rights/4.4.0", 2, |context| one_node(context, "4.4.0")),
        TestCase::standalone(CaseTag::Kafka, "kafka/rights/3.9.2", 2, |context| one_node(context, "3.9.2")),
        TestCase::standalone(CaseTag::Kafka, "kafka/rights/older-settings", 4, older_settings),
        TestCase::standalone(CaseTag::Kafka, "kafka/rights/thousand", 2, thousand),
        TestCase::standalone(CaseTag::Kafka, "kafka/rights/largest", 4, largest),
    ]
}

fn one_node(context: &CaseContext<'_>, release: &str) -> Result<()> {
    let mut cluster = start(context, release, 1)?;
    run_tools(context, &cluster, ORACLE)?;
    let by_hand = acls_of(&cluster, "User:oracle")?;
    context.verify_observed("Kafka's tool has made 15 ACLs", by_hand.len() == 15, format_args!("{by_hand:?}"))?;
    expect_in_force(context, &cluster)?;
    context.verify("the entry has the ACLs of Kafka's tool", acls_of(&cluster, "User:shop")? == by_hand)?;

    allow(&cluster, "{principal: 'User:shop', produse: [orders]}")?;
    context.eventually("the agent has no rights from invalid settings", || {
        let status = cluster.node(POD)?.agent()?.status()?;
        wait::holds(status["rights"].is_null(), || status.to_string())
    })?;
    context.verify("they have withdrawn nothing", acls_of(&cluster, "User:shop")? == by_hand)?;

    cluster.stop_pod(POD)?;
    allow(&cluster, "")?;
    cluster.start_pod(POD)?;
    expect_acls(context, &cluster, "User:shop", 0)?;
    expect_acls(context, &cluster, "kraftlet:", 0)?;
    context.verify("the ACLs of another principal stay", acls_of(&cluster, "User:oracle")? == by_hand)?;

    narrow_and_widen(context, &cluster)?;
    take_over_and_give_back(context, &cluster)?;
    context.verify("the ACLs that were given back stay", acls_of(&cluster, "User:oracle")? == by_hand)
}

/// `createTopics` and `deleteGroups` each change one ACL.
fn narrow_and_widen(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let listed = |entry: &str| {
        measure(
            context,
            cluster,
            &format!("{{principal: 'User:shop', produce: [a], groups: [b]{entry}}}"),
            "the entry is applied",
        )?;
        run_tools(context, cluster, "kafka acls --list --principal User:shop")
    };
    for (keys, want) in [("", [true, false]), (", createTopics: false, deleteGroups: true", [false, true])] {
        let acls = listed(keys)?;
        let found = ["CREATE", "DELETE", "WRITE"].map(|operation| acls.contains(&format!("operation={operation}")));
        context.verify_observed(&format!("Create and Delete are {want:?}"), found == [want[0], want[1], true], acls)?;
    }
    allow(cluster, "")?;
    expect_acls(context, cluster, "User:shop", 0)
}

fn take_over_and_give_back(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    run_tools(context, cluster, "kafka acls --add --deny-principal 'User:*' --operation Write --topic orders")?;
    allow(cluster, "{principal: 'User:oracle', produce: [orders]}")?;
    expect_status(context, cluster, "not all applied: a DENY ACL overrides a permission of 1 principal (User:oracle)")?;

    run_tools(
        context,
        cluster,
        "kafka acls --remove --force --deny-principal 'User:*' --operation Write --topic orders",
    )?;
    allow(cluster, "{principal: 'User:oracle', produce: [orders], groups: [shop]}")?;
    expect_status(context, cluster, "has taken over the manually created ACLs for 1 principal (User:oracle)")?;
    expect_status(
        context,
        cluster,
        "the entry for the principal (User:oracle) has a principal that no listener gives",
    )?;

    allow(cluster, "{principal: 'User:oracle', produce: [orders], groups: [shop], keepAcls: true}")?;
    expect_acls(context, cluster, "kraftlet:", 0)?;
    measure(context, cluster, "", "the entry is removed")
}

fn expect_status(context: &CaseContext<'_>, cluster: &TestCluster, want: &str) -> Result<()> {
    let api = ApiStandIn::start(cluster)?;
    context.eventually(want, || {
        let output = api.plugin("status")?.output();
        wait::holds(output.contains(want), || output)
    })
}

/// The settings have nearly their most values and bytes, and each right has the most ACLs.
fn largest(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = start(context, "4.4.0", 1)?;
    let entries = (0..20).map(|entry| {
        let topics = Vec::from_iter((0..1000).map(|topic| format!("topic-{entry:02}{topic:03}"))).join(",");
        format!("{{principal: 'User:CN=app-{entry}', manage: [{topics}]}}")
    });
    let entries = Vec::from_iter(entries).join(", ");
    measure(context, &cluster, &entries, "20,000 rights are granted")?;

    // A restarted agent also has the settings of the pod's start.
    cluster.stop_pod(POD)?;
    cluster.start_pod(POD)?;
    measure(context, &cluster, &entries.replacen("topic-", "other-", 1), "one of them is changed")
}

/// The agent of the leader gets a mount from before the last commit, as after a change of the leader.
fn older_settings(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = start(context, "4.4.0", 3)?;
    expect_acls(context, &cluster, "User:shop", 15)?;
    let older = cluster.folder.join("older.yaml");
    fs::copy(cluster.settings_file(), &older)?;
    allow(&cluster, "{principal: 'User:shop', groups: [other]}")?;
    expect_acls(context, &cluster, "User:shop", 1)?;
    context.eventually("all agents have the commit", || {
        let revisions = cluster.pods().into_iter().map(|pod| Ok(rights(&cluster, &pod)?["revision"].to_string()));
        wait::holds(revisions.collect::<Result<BTreeSet<_>>>()?.len() == 1, || "they differ".to_owned())
    })?;
    let leader = cluster.node(POD)?.agent()?.status()?["quorum"]["leader"].as_u64().context("there is no leader")?;
    let leader = cluster.pod_of(leader.try_into()?)?;
    cluster.node_mut(&leader)?.sidecar.stop()?;
    cluster.start_sidecar_with(&leader, &older)?;
    let waits = "), and withdraw 1 permission: only 1 of 3 voters";
    context.eventually(waits, || cluster.node(&leader)?.agent()?.check_response_contains("/v1/status", waits))?;
    context.verify("the newer rights stay", acls_of(&cluster, "User:shop")?.len() == 1)?;
    // A revert has the same rights as the older mount, and takes effect.
    allow(&cluster, SHOP)?;
    expect_acls(context, &cluster, "User:shop", 15)
}

fn thousand(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = start(context, "4.4.0", 1)?;
    let entries = (0..1000).map(|n| {
        format!("{{principal: 'User:app-{n}', produce: [out-{n}], consume: [in-{n}], groups: [g-{n}], transactionalIds: [t-{n}]}}")
    });
    measure(context, &cluster, &Vec::from_iter(entries).join(", "), "1,000 entries are granted")?;
    expect_acls(context, &cluster, "User:app-", 8000)?;
    cluster.node_mut(POD)?.sidecar.stop()?;
    let lines = cluster.node(POD)?.sidecar.log_lines();
    cluster.start_sidecar(POD)?;
    expect_in_force(context, &cluster)?;
    let has_written = cluster.node(POD)?.sidecar.check_logged(lines, &["RightsChanged"]).is_ok();
    context.verify("a new agent finds nothing to write", !has_written)?;
    measure(context, &cluster, "", "they are withdrawn")?;
    expect_acls(context, &cluster, "User:app-", 0)
}

/// Reports the time from the agent's reading of new entries until it has verified their ACLs.
fn measure(context: &CaseContext<'_>, cluster: &TestCluster, entries: &str, result: &str) -> Result<()> {
    expect_in_force(context, cluster)?;
    let before = rights(cluster, POD)?;
    allow(cluster, entries)?;
    context.eventually("the agent has read the settings", || {
        wait::holds(rights(cluster, POD)?["revision"] != before["revision"], String::new)
    })?;
    let seen_at = Instant::now();
    expect_in_force(context, cluster)?;

    let peak_mib = own_peak_kb(cluster.node(POD)?.sidecar.pid()?)? / 1024.0;
    context.report(&format!(
        "{result} after {:.1?}; the sidecar's own memory has reached {peak_mib:.0} MiB\n",
        seen_at.elapsed()
    ));
    context.verify_observed("the sidecar has used at most 75 % of its 64 MiB", peak_mib <= 48.0, peak_mib)
}

fn start(context: &CaseContext<'_>, release: &str, nodes: u32) -> Result<TestCluster> {
    let mut cluster = small_cluster(context, release, Combined(nodes), LOCAL_CA)?;
    allow(&cluster, SHOP)?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;
    Ok(cluster)
}

fn allow(cluster: &TestCluster, entries: &str) -> Result<()> {
    cluster.edit_settings(|text| {
        let others = text.split("\nclients: ").next().unwrap_or_default();
        format!("{others}\nclients: {{allow: [{entries}]}}\n")
    })
}

fn rights(cluster: &TestCluster, pod: &str) -> Result<Value> {
    Ok(cluster.node(pod)?.agent()?.status()?["rights"].take())
}

pub(crate) fn expect_in_force(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    context.eventually("the rights are in force", || {
        let status = cluster.node(POD)?.agent()?.status()?;
        wait::holds(status["rights"]["inForce"] == true, || status["conditions"].to_string())
    })
}

fn expect_acls(context: &CaseContext<'_>, cluster: &TestCluster, principals: &str, count: usize) -> Result<()> {
    context.eventually(&format!("Kafka has {count} ACLs for {principals}"), || {
        let found = acls_of(cluster, principals)?.len();
        wait::holds(found == count, || found.to_string())
    })
}

/// Resource and operation of each ACL whose principal has this beginning, as the broker reports them.
fn acls_of(cluster: &TestCluster, beginning: &str) -> Result<BTreeSet<String>> {
    let node = cluster.node(POD)?;
    KraftletClient::read(&node.store_folder())?.query(&node.listener_at(9092)?, async |kafka| {
        let mut found = BTreeSet::new();
        let read = kafka.read_acls(None, AclPermission::Allow, |acl| {
            if acl.principal.starts_with(beginning) {
                found.insert(format!("{:?} {:?}", acl.resource, acl.operation));
            }
        });
        read.await.map(|()| found)
    })
}
