//! Disks that go back in time, on processes with TLS. The cases follow `docs/how-to/old-disk.md`.

mod restorable_cluster;

use std::fs;

use anyhow::{Context, Result, ensure};

use crate::cases::old_disk::restorable_cluster::RestorableCluster;
use crate::cluster::files;
use crate::cluster::settings::SmallLayout;
use crate::cluster::spec::QuorumType::{Dynamic, Static};
use crate::harness::case::{CaseContext, CaseTag, TestCase};

type Story = fn(&mut RestorableCluster<'_>) -> Result<()>;

/// This voter is down while records are written.
const BEHIND: &str = "demo-0";
const RESTORED: &str = "demo-1";
const COMPLETE: &str = "demo-2";
const VOTERS: [&str; 3] = [BEHIND, RESTORED, COMPLETE];

pub(crate) fn cases() -> Vec<TestCase> {
    let case = |name: &str, release: &'static str, layout, quorum, story: Story| {
        TestCase::standalone(CaseTag::Kafka, format!("kafka/old-disk/{name}"), 4, move |context: &CaseContext<'_>| {
            story(&mut RestorableCluster::start(context, release, layout, quorum)?)
        })
    };
    let combined = SmallLayout::Combined(3);
    vec![
        case("static", "4.4.0", combined, Static, one_old_voter),
        case("dynamic", "4.4.0", combined, Dynamic, one_old_voter),
        case("3.9.2", "3.9.2", combined, Static, one_old_voter),
        case("control", "4.4.0", combined, Dynamic, without_the_record),
        case("majority", "4.4.0", combined, Static, two_old_voters),
        case("restore", "4.4.0", combined, Dynamic, all_disks_restored),
        case("dedicated", "4.4.0", SmallLayout::Dedicated(3), Dynamic, dedicated_nodes),
        case("empty-files", "4.4.0", SmallLayout::Combined(1), Static, empty_files),
    ]
}

/// Leaves the records only on the disk of one node, whose agent is the only process that still runs.
fn go_back_in_time(case: &mut RestorableCluster<'_>) -> Result<()> {
    case.take_snapshots(&[RESTORED])?;
    case.stop(BEHIND)?;
    case.write_records()?;
    case.wait_until_recorded(RESTORED)?;
    case.nodes.cluster.node_mut(COMPLETE)?.kafka.kill()?;
    case.restore(&[RESTORED])
}

fn one_old_voter(case: &mut RestorableCluster<'_>) -> Result<()> {
    go_back_in_time(case)?;
    case.nodes.turn_off(COMPLETE)?;
    case.start_at_once(&[BEHIND])?;
    case.expect_refusal(RESTORED, "its vote could erase newer records")?;
    case.start_at_once(&[COMPLETE])?;
    case.start_as_advised(RESTORED)?;
    case.check_records()
}

/// The same steps lose records if `init` cannot know. The surviving agent reports that.
fn without_the_record(case: &mut RestorableCluster<'_>) -> Result<()> {
    let context = case.context;
    go_back_in_time(case)?;
    case.confirm_restore(RESTORED)?;
    case.start_at_once(&[BEHIND, RESTORED])?;
    let cluster = &mut case.nodes.cluster;
    cluster.wait_for_brokers(2)?;
    for pod in VOTERS {
        let agent = cluster.node(pod)?.agent()?;
        context.eventually(&format!("{pod} must not stop"), || {
            agent.check_response_contains("/v1/safe-to-stop", "node 2 reports lost metadata")
        })?;
    }
    case.nodes.turn_off(COMPLETE)?;
    case.start_at_once(&[COMPLETE])?;
    let cluster = &case.nodes.cluster;
    let agent = cluster.node(BEHIND)?.agent()?;
    context.eventually("a new pod ends the report", || {
        agent.check_response_contains("/v1/safe-to-stop", "\"safe\": true")
    })?;
    case.check_later_topic_is_lost()
}

fn two_old_voters(case: &mut RestorableCluster<'_>) -> Result<()> {
    let old = [BEHIND, RESTORED];
    case.take_snapshots(&old)?;
    case.write_records()?;
    case.wait_until_recorded(RESTORED)?;
    case.restore(&old)?;
    for pod in old {
        case.expect_refusal(pod, "recover-quorum")?;
        case.nodes.turn_on(pod)?;
    }
    case.recover_quorum()?;
    case.check_records()
}

fn all_disks_restored(case: &mut RestorableCluster<'_>) -> Result<()> {
    case.write_records()?;
    for pod in VOTERS {
        case.take_snapshots(&[pod])?;
        case.wait_until_recorded(pod)?;
    }
    case.context.note("all nodes are killed, and start with their present disks");
    VOTERS.iter().try_for_each(|pod| case.nodes.turn_off(pod))?;
    case.start_at_once(&VOTERS)?;
    case.check_records()?;

    case.context.note("one node is restored while the others run");
    case.restore(&[RESTORED])?;
    case.start_when_safe(RESTORED)?;
    case.check_records()?;

    case.context.note("all nodes are restored");
    case.restore(&VOTERS)?;
    case.confirm_restore(BEHIND)?;
    case.start_at_once(&VOTERS)?;
    case.check_records()?;

    case.context.note("the confirmation does not cover the next restore");
    case.wait_until_recorded(RESTORED)?;
    case.restore(&VOTERS)?;
    case.expect_refusal(RESTORED, "is outdated: its metadata log ends").map(drop)
}

/// First a controller goes back in time, and then the broker that was the last one in sync.
fn dedicated_nodes(case: &mut RestorableCluster<'_>) -> Result<()> {
    case.take_snapshots(&["broker-1"])?;
    one_old_voter(case)?;
    case.wait_until_recorded("broker-1")?;
    case.stop("broker-0")?;
    case.restore(&["broker-1"])?;
    case.expect_refusal("broker-1", "Kafka could elect its old replicas")?;
    case.start_at_once(&["broker-0"])?;
    case.expect_refusal("broker-1", "no leader for")?;
    case.start_as_advised("broker-1")?;
    case.check_records()
}

fn empty_files(case: &mut RestorableCluster<'_>) -> Result<()> {
    let pod = "demo-0";
    case.write_records()?;
    case.stop(pod)?;
    let cluster = &mut case.nodes.cluster;
    let folder = cluster.node(pod)?.data_folder().join("__cluster_metadata-0");
    for name in ["quorum-state", "00000000000000000010-0000000001.checkpoint"] {
        files::replace_file(&folder.join(name), "")?;
        let refusal = cluster.try_init(pod, &cluster.settings_file(), &[])?.output();
        ensure!(refusal.contains("delete this file"), "{refusal}");
        cluster.start_kafka(pod)?;
        case.context.verify_that(&format!("Kafka ends at an empty {name}"), cluster.node_mut(pod)?.kafka.wait())?;
        let named = refusal.split_once(" is empty").and_then(|(before, _)| before.rsplit(' ').next());
        fs::remove_file(named.context("init names no file")?)?;
    }
    case.start_at_once(&[pod])?;
    case.check_records()
}
