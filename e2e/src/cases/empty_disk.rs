//! `kraftlet init` on a controller that has lost its disk.
//!
//! A static voter is identified only by its node id. It may join with an empty log only if the other voters have every
//! committed record, which init must learn from the quorum leader. A dynamic voter is identified by the lost directory
//! id too (KIP-853). So its new disk is formatted without such a check, and the node joins as an observer. It remains
//! one, because no agents run here; `membership` tests how they give it the vote.

use std::path::Path;
use std::{fs, thread};

use anyhow::{Result, anyhow, ensure};

use crate::cluster::TestCluster;
use crate::cluster::files::FolderContent;
use crate::cluster::settings::SmallLayout::Combined;
use crate::cluster::settings::{LOCAL_CA, dynamic_quorum_settings, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::kraftlet_client::KraftletClient;
use crate::process::run_command;
use crate::wait;

const TOPIC: &str = "empty-disk";
const RECORDS: u32 = 100;

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/empty-disk/static", 4, static_quorum),
        TestCase::standalone(CaseTag::Kafka, "kafka/empty-disk/dynamic", 4, dynamic),
    ]
}

fn static_quorum(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = small_cluster(context, "4.4.0", Combined(3), LOCAL_CA)?;
    cluster.bring_up()?;
    cluster.client()?.round_trip(TOPIC, RECORDS)?;
    cluster.set_formed()?;
    others_are_healthy(context, &mut cluster)?;
    others_cannot_elect(context, &mut cluster)?;
    owner_accepts_the_loss(context, &mut cluster)?;
    two_disks_are_lost(context, &mut cluster)
}

fn others_are_healthy(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    lose_disk(cluster, "demo-2")?;
    cluster.client()?.wait_caught_up(&[0, 1])?;
    foreign_ca_gets_no_response(context, cluster)?;
    // Here the controllers accept the certificate of the node, and init gets the state of the quorum.
    let output = cluster.init("demo-2")?.output();
    context.verify("node 2 is formatted again", output.contains("demo-2/data becomes a metadata directory"))?;
    context.verify("init has checked the other voters", !output.contains("without a check"))?;
    let has_evidence = output.contains("have been seen to hold all records up to high watermark");
    context.verify_observed("init prints its evidence", has_evidence, &output)?;
    for pod in ["demo-0", "demo-1"] {
        let auth = cluster.node(pod)?.property("listener.name.controller.ssl.client.auth")?;
        context.verify(&format!("the controller {pod} requires a client certificate"), auth == "required")?;
    }
    cluster.start_kafka("demo-2")?;
    expect_complete(context, cluster)
}

/// Runs init for the same node with a leaf of another CA. The node trusts the controllers, but they do not trust the
/// node, so they must not respond. This shows that the controllers also verify the node's own certificate.
fn foreign_ca_gets_no_response(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    // Creates the other CA first, because init does not query controllers if it has just created the CA.
    cluster.create_other_cluster("foreign")?;
    let settings = cluster.folder.join("foreign-ca.yaml");
    let cluster_settings = fs::read_to_string(cluster.settings_file())?;
    let folder = cluster.folder.display().to_string();
    let run = format!("runFolder: \"{folder}/pods/{{pod}}/run\"");
    ensure!(cluster_settings.contains(&run), "the settings do not contain {run}:\n{cluster_settings}");
    let text = cluster_settings
        .replace(&format!("folder: \"{folder}/ca\""), &format!("folder: \"{folder}/foreign/ca\""))
        .replace(&run, &format!("runFolder: \"{folder}/foreign/run\""));
    fs::write(&settings, format!("{text}    trust: [\"{folder}/ca/ca.crt\"]\n"))?;

    let output = expect_leader_missing(context, cluster, &settings)?;
    context.verify("the controllers reject the certificate of the node", output.contains("alert"))?;
    context.verify("init has written no file to the other run folder", !cluster.folder.join("foreign/run").exists())
}

/// Runs init for node 2. Expects that it finds no quorum leader, exits with 1, and writes nothing. Returns its output.
fn expect_leader_missing(context: &CaseContext<'_>, cluster: &mut TestCluster, settings: &Path) -> Result<String> {
    let folder = [cluster.node("demo-2")?.folder.clone()];
    let before = FolderContent::read(&folder)?;
    let finished = cluster.try_init("demo-2", settings, &[])?;
    let output = finished.output();
    let exited = finished.code() == 1 && output.contains("EmptyDiskLeaderMissing");
    context.verify_observed("init exits with 1 and the reason EmptyDiskLeaderMissing", exited, &output)?;
    let changes = FolderContent::read(&folder)?.changes_since(&before);
    context.verify_observed("init has written no file", changes.is_empty(), format_args!("{changes:?}"))?;
    Ok(output)
}

fn others_cannot_elect(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    lose_disk(cluster, "demo-2")?;
    cluster.client()?.wait_caught_up(&[0, 1])?;
    // Without the vote of node 1, node 0 is not elected. If node 0 is the leader already, it resigns when it has had no
    // fetch from node 1 for 3 s (LeaderState.checkQuorumTimeoutMs). Until then it reports that node 1 has every record.
    cluster.node_mut("demo-1")?.kafka.kill()?;
    let node = cluster.node("demo-0")?;
    let (client, controller) = (KraftletClient::read(&node.store_folder())?, node.listener_at(9093)?);
    wait::poll(wait::DEADLINE, "node 0 is not the leader", || {
        Ok(wait::holds(client.quorum(&controller)?.is_err(), || "it is the leader".to_owned()))
    })?;
    fs::create_dir(cluster.node("demo-2")?.data_folder())?;
    let settings = cluster.settings_file();
    let output = expect_leader_missing(context, cluster, &settings)?;
    let data = format!("{} of node.id 2", cluster.node("demo-2")?.data_folder().display());
    let (first, second) = (cluster.addresses.of_node(0), cluster.addresses.of_node(1));
    for text in [data, format!("{first}:9093"), format!("{second}:9093")] {
        context.verify(&format!("the output of init contains {text}"), output.contains(&text))?;
    }
    Ok(())
}

fn owner_accepts_the_loss(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let accepted = cluster.folder.join("accepted.yaml");
    let text = fs::read_to_string(cluster.settings_file())?;
    fs::write(
        &accepted,
        text.replace("storage:\n", &format!("storage:\n  formatEmptyDiskOf: [demo-2@{}]\n", jiff::Timestamp::now())),
    )?;
    let finished = cluster.try_init("demo-2", &accepted, &[])?;
    let output = finished.require_success("kraftlet init")?.output();
    let accepts = "without a check of the other voters, because the settings accept the loss";
    context.verify("init reports that the settings accept the data loss", output.contains(accepts))?;
    context.verify("node 2 is formatted", output.contains("demo-2/data becomes a metadata directory"))?;
    // Node 0 has every record, so it becomes the leader.
    cluster.start_kafka("demo-2")?;
    cluster.wait_for_brokers(2)?;
    cluster.start_kafka("demo-1")?;
    expect_complete(context, cluster)
}

/// Both followers lose their disks. When they run init, the leader still reports recent fetches of both.
fn two_disks_are_lost(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    let leader = cluster.pod_of(cluster.client()?.leader()?)?;
    let mut followers = cluster.pods();
    followers.retain(|pod| *pod != leader);
    // A kill waits for the end of the process, so both are suspended first.
    for pod in &followers {
        cluster.node(pod)?.kafka.suspend()?;
    }
    let mut commands = Vec::new();
    for pod in &followers {
        let node = cluster.node_mut(pod)?;
        node.kafka.kill()?;
        fs::rename(node.data_folder(), node.folder.join("lost"))?;
        let mut command = cluster.kraftlet_command(pod);
        command.arg("init").arg("--settings").arg(cluster.settings_file());
        commands.push(command);
    }
    let results: Vec<_> = thread::scope(|scope| {
        let runs: Vec<_> = commands.iter_mut().map(|command| scope.spawn(|| run_command(command))).collect();
        runs.into_iter().map(|run| run.join().map_err(|_| anyhow!("the thread of init has panicked"))).collect()
    });
    for (pod, result) in followers.iter().zip(results) {
        let finished = result??;
        let output = finished.output();
        let waits = finished.code() == 1 && output.contains("holds no metadata log");
        context.verify_observed(&format!("{pod} waits for the other voters"), waits, &output)?;
        context.verify(&format!("{pod} is not formatted"), !cluster.node(pod)?.data_folder().exists())?;
    }
    followers.iter().try_for_each(|pod| survivor_shows_the_formation(context, cluster, &leader, pod))
}

/// With `formed: false` and without a leader, only the metadata of the remaining controller shows the loss.
fn survivor_shows_the_formation(
    context: &CaseContext<'_>,
    cluster: &mut TestCluster,
    survivor: &str,
    pod: &str,
) -> Result<()> {
    wait_until_not_leader(cluster, survivor)?;
    let settings = cluster.folder.join("not-formed.yaml");
    fs::write(&settings, fs::read_to_string(cluster.settings_file())?.replace("formed: true", "formed: false"))?;
    cluster.remove_record()?;
    // A new pod has no notes of earlier attempts.
    fs::remove_dir_all(cluster.node(pod)?.run_folder())?;
    let finished = cluster.try_init(pod, &settings, &[])?;
    let output = finished.output();
    let evidence = format!("controller {} has committed metadata", cluster.node(survivor)?.id()?);
    let waits = finished.code() == 1 && output.contains(&evidence);
    context.verify_observed(&format!("{pod} also waits with formed: false"), waits, &output)
}

/// Waits until the controller responds, and is not the leader.
fn wait_until_not_leader(cluster: &TestCluster, pod: &str) -> Result<()> {
    let node = cluster.node(pod)?;
    let client = KraftletClient::read(&node.store_folder())?;
    let controller = node.listener_at(9093)?;
    wait::until(&format!("{pod} responds and is not the leader"), || {
        let response = client.query(&controller, async |connection| Ok(connection.describe_quorum().await))?;
        wait::holds(response.as_ref().is_err_and(|error| error.is_not_leader()), || format!("{response:?}"))
    })
}

fn dynamic(context: &CaseContext<'_>) -> Result<()> {
    let settings = dynamic_quorum_settings(context, 0..3)? + LOCAL_CA;
    let mut cluster = small_cluster(context, "4.4.0", Combined(3), &settings)?;
    // The others elect a leader before the disk of node 2 is formatted.
    cluster.init("demo-0")?;
    cluster.start_kafka("demo-0")?;
    wait_until_not_leader(&cluster, "demo-0")?;
    let is_new = cluster.init("demo-1")?.output().contains("the cluster is treated as new");
    context.verify("a controller that has never had a leader shows no formed cluster", is_new)?;
    cluster.start_kafka("demo-1")?;
    wait_for_leader(&cluster, &["demo-0", "demo-1"])?;
    cluster.init("demo-2")?;
    cluster.start_kafka("demo-2")?;
    cluster.wait_for_all_brokers()?;
    cluster.client()?.round_trip(TOPIC, RECORDS)?;
    let lost = cluster.node("demo-2")?.directory_id()?;
    context.verify("node 2 has the directory id of the settings", settings.contains(&lost))?;
    cluster.client()?.wait_caught_up(&[0, 1, 2])?;
    cluster.set_formed()?;

    lose_disk(&mut cluster, "demo-2")?;
    let output = cluster.init("demo-2")?.output();
    context.verify("init formats node 2 as an observer", output.contains("is formatted without voters"))?;
    let new = cluster.node("demo-2")?.directory_id()?;
    context.verify("node 2 has a new directory id", new != lost)?;
    cluster.start_kafka("demo-2")?;
    cluster.wait_for_all_brokers()?;
    let client = cluster.client()?;
    client.wait_in_sync(TOPIC)?;
    client.consume(TOPIC, RECORDS)?;
    let rows = client.quorum()?;
    for (role, directory_id) in [("observer", &new), ("voter", &lost)] {
        let is_listed = rows.iter().any(
            |row| matches!(row.as_slice(), [kind, id, .., last] if kind == role && id == "2" && last == directory_id),
        );
        let claim = format!("node 2 with the directory id {directory_id} is a {role}");
        context.verify_observed(&claim, is_listed, format_args!("{rows:?}"))?;
    }
    Ok(())
}

/// Only the leader responds to DescribeQuorum.
fn wait_for_leader(cluster: &TestCluster, pods: &[&str]) -> Result<()> {
    wait::poll(wait::DEADLINE, &format!("one of {pods:?} is the leader"), || {
        for pod in pods {
            let node = cluster.node(pod)?;
            if KraftletClient::read(&node.store_folder())?.quorum(&node.listener_at(9093)?)?.is_ok() {
                return Ok(Ok(()));
            }
        }
        Ok(Err(anyhow!("there is no leader")))
    })
}

fn lose_disk(cluster: &mut TestCluster, pod: &str) -> Result<()> {
    let node = cluster.node_mut(pod)?;
    node.kafka.stop()?;
    Ok(fs::remove_dir_all(node.data_folder())?)
}

fn expect_complete(context: &CaseContext<'_>, cluster: &mut TestCluster) -> Result<()> {
    cluster.wait_for_all_brokers()?;
    let client = cluster.client()?;
    client.wait_caught_up(&[0, 1, 2])?;
    client.wait_in_sync(TOPIC)?;
    context.verify_that("all records are consumed", client.consume(TOPIC, RECORDS)).map(drop)
}
