//! The members of a cluster follow the settings while clients produce and consume: after the loss of a disk, from three
//! combined nodes or dedicated controllers to five, and back.

use std::collections::BTreeSet;
use std::fs;
use std::time::Instant;

use anyhow::{Context, Result};
use kraftlet::kafka::EndpointType;

use crate::cases::doctor::expect_reasons;
use crate::cluster::TestCluster;
use crate::cluster::spec::{ClusterSpec, NodeLayout, QuorumType};
use crate::cluster_under_load::ClusterUnderLoad;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::harness::shared::wait_until_healthy_with;
use crate::kraftlet_client::KraftletClient;
use crate::workload::WorkloadEventKind;
use crate::{wait, workload};

/// The nodes that are added and removed again.
const ADDED_PODS: [&str; 2] = ["demo-3", "demo-4"];
const ADDED_CONTROLLERS: [&str; 2] = ["demo-controller-3", "demo-controller-4"];

/// The topic with replicas on the added nodes.
const TOPIC: &str = "moved";

const RECORDS: u32 = 1_000;

/// With this line in the settings, a change of the voters remains half-way until doctor has named it.
const MANUAL: &str = "membership: {controllers: manual}\n";

/// The nodes of a cluster under load trust the CA of the test's clients.
const CONDITIONS_UNDER_LOAD: &[&str] = &["SuperUsersFromOtherCa"];

pub(crate) fn cases() -> Vec<TestCase> {
    vec![combined("4.4.0"), combined("3.9.2"), dedicated(), migration()]
}

fn combined(release: &'static str) -> TestCase {
    let spec = ClusterSpec::new(release, NodeLayout::Combined).quorum(QuorumType::Dynamic);
    // Two more for the added nodes, and two for the clients.
    TestCase::standalone(CaseTag::Kafka, format!("kafka/membership/{release}"), spec.nodes() + 4, move |context| {
        let cluster = TestCluster::from_spec(context.testbed, &context.folder, &spec)?;
        let mut loaded = ClusterUnderLoad::start(cluster)?;
        loaded.cluster.set_formed()?;
        replace_disk(context, &mut loaded.cluster, CONDITIONS_UNDER_LOAD)?;
        add_controllers(context, &mut loaded, ADDED_PODS)?;
        remove_nodes(context, &mut loaded.cluster)?;
        loaded.stop_workload_allowing_interruptions(context).map(drop)
    })
}

fn dedicated() -> TestCase {
    let spec = ClusterSpec::new("4.3.1", NodeLayout::Dedicated).quorum(QuorumType::Dynamic);
    TestCase::standalone(CaseTag::Kafka, "kafka/membership/dedicated", spec.nodes() + 4, move |context| {
        let mut loaded = ClusterUnderLoad::start(TestCluster::from_spec(context.testbed, &context.folder, &spec)?)?;
        loaded.cluster.set_formed()?;
        add_controllers(context, &mut loaded, ADDED_CONTROLLERS)?;
        loaded.cluster.edit_settings(|text| text.replace("replicas: 5", "replicas: 3"))?;
        // The second removal follows some seconds after the first.
        let voters = context.eventually("a voter is removed", || {
            let count = voters(&loaded.cluster)?.len();
            wait::holds(count < 5, || count.to_string()).map(|()| count)
        })?;
        context.report(&format!("on the way down, the leader is killed at {voters} voters\n"));
        kill_leader(context, &mut loaded)?;
        stop_removed(context, &mut loaded.cluster, ADDED_CONTROLLERS)?;
        replace_disk(context, &mut loaded.cluster, CONDITIONS_UNDER_LOAD)?;
        loaded.stop_workload_allowing_interruptions(context).map(drop)
    })
}

/// A static quorum becomes dynamic, and then replaces a voter.
fn migration() -> TestCase {
    let spec = ClusterSpec::new("4.3.1", NodeLayout::Combined);
    TestCase::standalone(CaseTag::Kafka, "kafka/membership/from-static", spec.nodes() + 2, move |context| {
        let mut loaded = ClusterUnderLoad::start(TestCluster::from_spec(context.testbed, &context.folder, &spec)?)?;
        let agent = loaded.cluster.first_broker()?.agent()?;
        agent.expect_order_result(context, "/v1/dynamic-quorum", "the quorum is dynamic")?;
        loaded.cluster.set_formed()?;
        loaded.cluster.edit_settings(|text| text + "quorum: {type: dynamic}\n")?;
        loaded.cluster.pods().iter().try_for_each(|pod| loaded.restart_pod(pod))?;
        replace_disk(context, &mut loaded.cluster, CONDITIONS_UNDER_LOAD)?;
        loaded.stop_workload_allowing_interruptions(context).map(drop)
    })
}

/// A follower of three is killed and loses its disk. Its new disk must get the vote of the old one. Afterwards, the
/// agents must report only `conditions`.
pub(crate) fn replace_disk(context: &CaseContext<'_>, cluster: &mut TestCluster, conditions: &[&str]) -> Result<()> {
    let leader = cluster.pod_of(cluster.client()?.leader()?)?;
    let pod = cluster.controllers()?.into_iter().find(|pod| *pod != leader).context("there is no follower")?;
    context.note(format_args!("replacing the disk of {pod}"));
    cluster.edit_settings(|text| text + MANUAL)?;
    let node = cluster.node_mut(&pod)?;
    let lost = node.directory_id()?;
    node.kafka.kill()?;
    node.sidecar.stop()?;
    fs::remove_dir_all(node.data_folder())?;
    cluster.start_pod(&pod)?;
    context.verify("the new disk has another directory id", cluster.node(&pod)?.directory_id()? != lost)?;
    expect_reasons(context, cluster, &["ControllerDirectoryIdMismatch"], &[])?;
    cluster.edit_settings(|text| text.replace(MANUAL, ""))?;
    expect_voters(context, cluster, 3, conditions)
}

/// The agent beside the leader adds the voters. The leader is killed after the first one, so another agent must add the
/// second.
fn add_controllers(context: &CaseContext<'_>, loaded: &mut ClusterUnderLoad, [first, second]: [&str; 2]) -> Result<()> {
    let (cluster, started_at) = (&mut loaded.cluster, Instant::now());
    // The controllers are the first pool.
    cluster.edit_settings(|text| text.replacen("replicas: 3", "replicas: 5", 1) + MANUAL)?;
    cluster.add_pods(vec![first.to_owned()]);
    cluster.start_pod(first)?;
    expect_reasons(context, cluster, &["ControllerNotVoter"], &[])?;
    cluster.edit_settings(|text| text.replace(MANUAL, ""))?;
    context.eventually("there are four voters", || {
        let voters = voters(cluster)?;
        wait::holds(voters.len() == 4, || format!("{voters:?}"))
    })?;
    kill_leader(context, loaded)?;
    loaded.cluster.add_pods(vec![second.to_owned()]);
    loaded.cluster.start_pod(second)?;
    expect_voters(context, &loaded.cluster, 5, CONDITIONS_UNDER_LOAD)?;
    context.report(&format!("from 3 to 5 voters in {} s\n", started_at.elapsed().as_secs()));
    Ok(())
}

/// Starts it again when another node leads.
fn kill_leader(context: &CaseContext<'_>, loaded: &mut ClusterUnderLoad) -> Result<()> {
    let leader = loaded.leader()?;
    context.note(format_args!("killing the quorum leader, {leader}"));
    let before = loaded.workload.events()?.len();
    loaded.cluster.node_mut(&leader)?.kafka.kill()?;
    loaded.workload.wait_for(before, WorkloadEventKind::Leader)?;
    loaded.cluster.start_kafka(&leader)
}

/// After a change of the settings, the agents move the replicas at once, and remove running voters only after two
/// minutes. The nodes are stopped afterwards.
fn remove_nodes(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.wait_for_all_brokers()?;
    // Kafka puts three replicas of three partitions on all five brokers (`StripedReplicaPlacer`).
    cluster.client()?.round_trip(TOPIC, RECORDS)?;
    let partitions = cluster.client()?.wait_in_sync(TOPIC)?;
    let nodes: BTreeSet<&String> = partitions.iter().flatten().collect();
    context.verify_observed("all five nodes have replicas", nodes.len() == 5, format_args!("{partitions:?}"))?;
    let started_at = Instant::now();
    cluster.edit_settings(|text| text.replace("replicas: 5", "replicas: 3"))?;
    // New agents have never had the five nodes in their settings.
    for pod in &cluster.pods()[..3] {
        cluster.node_mut(pod)?.sidecar.stop()?;
        cluster.start_sidecar(pod)?;
    }
    context.eventually("the first three nodes have all replicas of each partition", || {
        let partitions = cluster.client()?.wait_in_sync(TOPIC)?;
        wait::holds(partitions == [["0", "1", "2"]; 3], || format!("{partitions:?}"))
    })?;
    stop_removed(context, cluster, ADDED_PODS)?;
    context.report(&format!("from 5 to 3 nodes in {} s\n", started_at.elapsed().as_secs()));
    context.verify_that("all moved records are consumed", cluster.client()?.consume(TOPIC, RECORDS))?;
    expect_unregistered(context, cluster)
}

/// Stops the pods when they have lost their votes.
fn stop_removed(context: &CaseContext<'_>, cluster: &mut TestCluster, pods: [&str; 2]) -> Result<()> {
    expect_voters(context, cluster, 3, CONDITIONS_UNDER_LOAD)?;
    for pod in pods {
        cluster.stop_pod(pod)?;
        cluster.nodes.remove(pod);
    }
    expect_voters(context, cluster, 3, CONDITIONS_UNDER_LOAD)
}

/// The agents remove the registration of a broker two minutes after its stop. Kafka before 4.0 does not list stopped
/// brokers, so there the registrations remain. Before 4.4, those of the controllers are only replaced.
fn expect_unregistered(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<()> {
    let (node, release) = (cluster.first_broker()?, cluster.release.version.as_str());
    let client = KraftletClient::read(&node.store_folder())?;
    let expect_three = |port, nodes| {
        context.eventually(&format!("the stopped nodes are not among the registered {nodes:?} any more"), || {
            let found = client.registered(&node.listener_at(port)?, nodes)?;
            wait::holds(found == BTreeSet::from([0, 1, 2]), || format!("{found:?}"))
        })
    };
    if release != "3.9.2" {
        expect_three(9091, EndpointType::Brokers)?;
    }
    if release == "4.4.0" {
        return expect_three(9093, EndpointType::Controllers);
    }

    // A controller whose first request has timed out never registers (KAFKA-20247).
    let removed = client.registered(&node.listener_at(9093)?, EndpointType::Controllers)?.split_off(&3);
    context.verify("a removed controller has a registration", !removed.is_empty())?;

    let leader = cluster.node(&cluster.pod_of(cluster.client()?.leader()?)?)?;
    for id in removed {
        let line = format!("removed controller {id} no longer blocks an upgrade");
        context.eventually(&format!("controller {id} is released"), || leader.sidecar.check_logged(0, &[&line]))?;
    }
    Ok(())
}

/// Waits until the voters are the first `count` controllers, each with the directory id of its disk, and the agents report
/// only `conditions`.
fn expect_voters(context: &CaseContext<'_>, cluster: &TestCluster, count: usize, conditions: &[&str]) -> Result<()> {
    let mut disks = BTreeSet::new();
    for pod in cluster.controllers()?.iter().take(count) {
        let node = cluster.node(pod)?;
        disks.insert((node.id()?.to_string(), node.directory_id()?));
    }
    context.eventually(&format!("the voters are the first {count} controllers with their present disks"), || {
        let voters = voters(cluster)?;
        wait::holds(voters == disks, || format!("{voters:?}; want {disks:?}"))
    })?;
    cluster.client()?.wait_in_sync(workload::TOPIC)?;
    let healthy = wait_until_healthy_with(cluster, conditions);
    context.verify_that("every agent reports a healthy quorum and no other condition", healthy)
}

/// The node id and the directory id of each voter, as the leader reports them.
fn voters(cluster: &TestCluster) -> Result<BTreeSet<(String, String)>> {
    let rows = cluster.client()?.quorum()?;
    let voter = |row: &Vec<String>| match row.as_slice() {
        [role, id, .., directory_id] if role == "voter" => Some((id.clone(), directory_id.clone())),
        _ => None,
    };
    Ok(rows.iter().filter_map(voter).collect())
}
