//! An upgrade of Kafka, node by node, and the finalization of its features. Then the static quorum becomes dynamic.
//! And upgrades that a removed controller blocks.

use std::fs;

use anyhow::{Context, Error, Result};
use kraftlet::cluster;
use kraftlet::kafka::{EndpointType, NodeId};
use kraftlet::kubernetes::IMAGE_RELEASE_VARIABLE;

use crate::cases::doctor::expect_reasons;
use crate::cases::membership::replace_disk;
use crate::cluster::TestCluster;
use crate::cluster::files::FolderContent;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, dynamic_quorum_settings, small_cluster};
use crate::cluster::spec::{ClusterSpec, NodeLayout};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::kraftlet_client::KraftletClient;
use crate::{wait, workload};

const RECORDS: u32 = 1_000;

/// Reasons of doctor.
const REMOVED: &str = "RemovedControllerRegistered";
const UNFINALIZED: &str = "FeaturesNotFinalized";
const MIGRATING: &str = "QuorumMigrationUnfinished";

pub(crate) fn cases() -> Vec<TestCase> {
    let spec = ClusterSpec::new("4.3.1", NodeLayout::Combined);
    let case = TestCase::standalone(CaseTag::Kafka, "kafka/upgrade", spec.nodes() + 1, move |context| {
        let mut cluster = TestCluster::from_spec(context.testbed, &context.folder, &spec)?;
        cluster.bring_up()?;
        cluster.start_sidecars()?;
        upgrade(context, &mut cluster)?;
        make_quorum_dynamic(context, &mut cluster)?;
        refuse_older_release(context, &mut cluster)
    });
    let blocked = |from: &'static str, to: &'static str| {
        let name = format!("kafka/upgrade/removed-controller/{from}-{to}");
        TestCase::standalone(CaseTag::Kafka, name, 3, move |context| removed_controller(context, from, to))
    };
    let with_new_disks = TestCase::standalone(CaseTag::Kafka, "kafka/upgrade/replaced-disks", 4, replaced_disks);
    [case, with_new_disks, blocked("4.3.1", "4.4.0"), blocked("3.7.2", "3.9.2"), blocked("3.9.2", "4.4.0")].into()
}

/// Disks are replaced during an upgrade, with the old and with the new image, and then the upgrade is rolled back.
fn replaced_disks(context: &CaseContext<'_>) -> Result<()> {
    let spec = ClusterSpec::new("4.3.1", NodeLayout::Combined);
    let cluster = &mut TestCluster::from_spec(context.testbed, &context.folder, &spec)?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;
    cluster.set_formed()?;
    cluster.client()?.round_trip(workload::TOPIC, RECORDS)?;

    cluster.edit_settings(|text| text.replace("kafkaVersion: 4.3.1", "kafkaVersion: 4.4.0"))?;
    start_with_empty_disk(context, cluster, "demo-0", &[(IMAGE_RELEASE_VARIABLE, "4.3")])?;
    cluster.release = context.testbed.release("4.4.0")?;
    restart(context, cluster, "demo-0")?;
    start_with_empty_disk(context, cluster, "demo-1", &[])?;

    // First only the image is rolled back.
    cluster.release = context.testbed.release("4.3.1")?;
    cluster.stop_pod("demo-1")?;
    start_with_variables(context, cluster, "demo-1", &[(IMAGE_RELEASE_VARIABLE, "4.3")])?;

    cluster.edit_settings(|text| text.replace("kafkaVersion: 4.4.0", "kafkaVersion: 4.3.1"))?;
    restart(context, cluster, "demo-0")?;

    // Only the disk that Kafka 4.4 got has to be replaced again.
    cluster.stop_pod("demo-1")?;
    let refused = cluster.try_init("demo-1", &cluster.settings_file(), &[])?.output();
    let is_refused = refused.contains("[LogDirFromNewerKafka]") && !refused.contains("PVC");
    context.verify_observed("init refuses the layout of 4.4", is_refused, &refused)?;
    start_with_empty_disk(context, cluster, "demo-1", &[])?;
    context.verify_that("all records are consumed", cluster.client()?.consume(workload::TOPIC, RECORDS)).map(drop)
}

fn start_with_empty_disk(
    context: &CaseContext<'_>,
    cluster: &mut TestCluster,
    pod: &str,
    variables: &[(&str, &str)],
) -> Result<()> {
    let node = cluster.node_mut(pod)?;
    node.kafka.kill_if_started();
    node.sidecar.kill_if_started();
    fs::remove_dir_all(node.data_folder())?;
    start_with_variables(context, cluster, pod, variables)
}

fn start_with_variables(
    context: &CaseContext<'_>,
    cluster: &mut TestCluster,
    pod: &str,
    variables: &[(&str, &str)],
) -> Result<()> {
    let settings = cluster.settings_file();
    context.eventually(&format!("init accepts the disk of {pod}"), || {
        cluster.try_init(pod, &settings, variables)?.require_success("kraftlet init")
    })?;
    cluster.start_sidecar(pod)?;
    cluster.start_kafka(pod)?;
    cluster.wait_for_all_brokers()?;
    cluster.client()?.wait_caught_up(&cluster.voter_ids()?)
}

/// A second controller registers with the old release and is removed. Kafka must reject the upgrade until `--unblock`.
fn removed_controller(context: &CaseContext<'_>, from: &str, to: &str) -> Result<()> {
    // Kafka 3.7 has only a static quorum, which shrinks when its controllers restart.
    let quorum = if from == "3.7.2" { String::new() } else { dynamic_quorum_settings(context, 0..2)? };
    let settings = format!(
        "{quorum}membership: {{controllers: manual}}
{LOCAL_CA}"
    );
    let cluster = &mut small_cluster(context, from, SmallLayout::Dedicated(2), &settings)?;
    cluster.bring_up()?;
    cluster.set_formed()?;
    expect_registered(context, cluster, &[0, 1])?;
    if !quorum.is_empty() {
        remove_second_voter(context, cluster)?;
    }
    // In the order of their names, so the broker is first. It cannot stop without a quorum.
    for pod in cluster.pods() {
        cluster.node_mut(&pod)?.kafka.stop()?;
    }
    cluster.nodes.remove("demo-1");
    cluster.release = context.testbed.release(to)?;
    cluster.edit_settings(|text| {
        let text: String = text.split_inclusive('\n').filter(|line| !line.contains("{nodeId: 1,")).collect();
        text.replace("replicas: 2", "replicas: 1")
            .replace(&format!("kafkaVersion: {from}"), &format!("kafkaVersion: {to}"))
    })?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;
    let findings = expect_reasons(context, cluster, &[REMOVED, UNFINALIZED], &[])?;
    let has_only_removed = findings.lines().any(|line| line.ends_with("node ids: 1"));
    context.verify_observed("doctor lists only controller 1", has_only_removed, findings)?;
    // Kafka's own message. Its end depends on the feature.
    expect_report(context, cluster, "/v1/finalize-features", ". Controller 1 ")?;
    expect_report(context, cluster, "/v1/unblock-features", "removed controller 1 no longer blocks an upgrade")?;
    cluster.restart_all()?;
    expect_reasons(context, cluster, &[UNFINALIZED], &[REMOVED])?;
    if to == "3.9.2" {
        // This release cannot remove the registration.
        return expect_report(context, cluster, "/v1/finalize-features", "metadata.version is 3.9-IV0");
    }
    expect_report(context, cluster, "/v1/finalize-features", "removed controller 1 is no longer registered")?;
    cluster.restart_all()?;
    expect_registered(context, cluster, &[0])?;
    expect_report(context, cluster, "/v1/check-features", "metadata.version is 4.4-IV2")?;
    refuse_older_release(context, cluster)
}

/// As a person does it with `kafka-metadata-quorum.sh remove-controller`.
fn remove_second_voter(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let broker = cluster.first_broker()?;
    let (client, address) = (KraftletClient::read(&broker.store_folder())?, broker.listener_at(9091)?);
    let cluster_id =
        cluster::parse_settings("cluster.yaml", &fs::read(cluster.settings_file())?)?.required_id()?.clone();
    let voters = || Ok::<_, Error>(client.query(&address, async |one| one.describe_quorum().await)?.voters);
    let (node_id, first) = (NodeId::try_from(1)?, voters()?);
    let voter = first.iter().find(|voter| voter.replica_id == node_id);
    let disk = voter.and_then(|voter| voter.directory_id).context("controller 1 is no voter")?;
    context.eventually("controller 1 has lost its vote", || {
        // The request is rejected after an election, and if it is repeated.
        let result = client.query(&address, async |one| one.remove_raft_voter(&cluster_id, node_id, disk).await);
        wait::holds(voters()?.len() == 1, || format!("{result:?}"))
    })
}

fn expect_registered(context: &CaseContext<'_>, cluster: &TestCluster, want: &[i32]) -> Result<()> {
    let leader = cluster.node("demo-0")?;
    let (client, address) = (KraftletClient::read(&leader.store_folder())?, leader.listener_at(9093)?);
    context.eventually(&format!("the registered controllers are {want:?}"), || {
        let found = client.registered(&address, EndpointType::Controllers)?;
        wait::holds(found.iter().eq(want), || format!("{found:?}"))
    })
}

fn upgrade(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.release = context.testbed.release("4.4.0")?;
    cluster.edit_settings(|text| text.replace("kafkaVersion: 4.3.1", "kafkaVersion: 4.4.0"))?;
    for pod in cluster.pods() {
        restart(context, cluster, &pod)?;
        if pod == "demo-1" {
            let blocked = "metadata.version is 4.3-IV0; 4.4-IV2 needs a newer Kafka on demo-2";
            expect_report(context, cluster, "/v1/finalize-features", blocked)?;
        }
    }
    let possible = "metadata.version is 4.3-IV0; all nodes support 4.4-IV2";
    expect_report(context, cluster, "/v1/check-features", possible)?;
    // The agent has asked every node.
    expect_report(context, cluster, "/v1/finalize-features", "metadata.version is 4.4-IV2")
}

/// The voters remain the same while some nodes still have `controller.quorum.voters`.
fn make_quorum_dynamic(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.client()?.round_trip(workload::TOPIC, RECORDS)?;
    expect_report(context, cluster, "/v1/dynamic-quorum", "the quorum is dynamic")?;
    expect_reasons(context, cluster, &[MIGRATING], &[UNFINALIZED])?;
    // Its nodes were started with a static one.
    replace_disk(context, cluster, &[])?;
    cluster.set_formed()?;
    cluster.edit_settings(|text| format!("{text}quorum: {{type: dynamic}}\n"))?;
    for pod in cluster.pods() {
        restart(context, cluster, &pod)?;
    }
    expect_reasons(context, cluster, &[], &[MIGRATING])?;
    replace_disk(context, cluster, &[])?;
    context.verify_that("all records are consumed", cluster.client()?.consume(workload::TOPIC, RECORDS)).map(drop)
}

fn restart(context: &CaseContext<'_>, cluster: &mut TestCluster, pod: &str) -> Result<()> {
    context.note(format_args!("restarting {pod}"));
    cluster.restart_pod(pod)
}

/// Gives an order until its result contains `want`: an agent that has just started does not know the leader yet.
fn expect_report(context: &CaseContext<'_>, cluster: &TestCluster, path: &str, want: &str) -> Result<()> {
    cluster.first_broker()?.agent()?.expect_order_result(context, path, want)
}

/// The new level is on the disk of every node. The webhook passes the release of an older image in a variable.
fn refuse_older_release(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let (settings, older) = (cluster.settings_file(), context.folder.join("older.yaml"));
    fs::write(&older, fs::read_to_string(&settings)?.replace("kafkaVersion: 4.4.0", "kafkaVersion: 4.3.1"))?;
    for pod in cluster.pods() {
        let node = cluster.node_mut(&pod)?;
        node.kafka.kill()?;
        node.sidecar.stop()?;
        let disk = [node.data_folder()];
        let before = FolderContent::read(&disk)?;
        for (what, finished) in [
            ("an image", cluster.try_init(&pod, &settings, &[(IMAGE_RELEASE_VARIABLE, "4.3")])?),
            ("settings", cluster.try_init(&pod, &older, &[])?),
        ] {
            let is_refused = finished.code() == 2 && finished.output().contains("[MetadataVersionTooNew]");
            context.verify_observed(&format!("init of {pod} refuses {what} of 4.3"), is_refused, finished.output())?;
        }
        context.verify(&format!("the disk of {pod} is unchanged"), FolderContent::read(&disk)? == before)?;
    }
    Ok(())
}
