//! A cluster under load with leaves that are valid for two minutes. Clients and nodes must accept all renewed leaves,
//! also after restarts of the quorum leader and of a pod, and after a CA rotation.

use anyhow::Result;
use jiff::{SignedDuration, Timestamp};

use crate::cluster::TestCluster;
use crate::cluster::spec::NodeLayout::{Combined, Dedicated};
use crate::cluster::spec::QuorumType::Dynamic;
use crate::cluster::spec::{ClusterSpec, ReloadFlag};
use crate::cluster_under_load::{ClusterUnderLoad, close_idle_connections};
use crate::harness::case::{CaseContext, CaseTag, TestCase};

const LIFETIME_S: u32 = 120;

/// How long the quorum is observed after it has lost its leader permanently: five times the duration of an election.
const OBSERVED_WITHOUT_LEADER_S: i64 = 60;

/// One case for each spec, and a case of one hour that runs only on request.
pub(crate) fn cases() -> Vec<TestCase> {
    let soak = TestCase { name: "kafka/soak".to_owned(), ..case(ClusterSpec::new("4.4.0", Combined), 60) };
    vec![
        case(ClusterSpec::new("3.9.2", Combined), 4),
        case(ClusterSpec::new("4.4.0", Dedicated).quorum(Dynamic), 4),
        case(ClusterSpec::new("4.4.0", Combined).reload(ReloadFlag::AdminApi), 4),
        soak,
    ]
}

fn case(spec: ClusterSpec, minutes: u32) -> TestCase {
    let spec = spec.lifetime_s(LIFETIME_S);
    let name = format!("kafka/renewals/{spec}");
    // Two more for the clients.
    TestCase::standalone(CaseTag::Kafka, name, spec.nodes() + 2, move |context| {
        let cluster = TestCluster::from_spec(context.testbed, &context.folder, &spec)?;
        match spec.reload {
            ReloadFlag::Engine => with_engine(context, cluster, minutes),
            ReloadFlag::AdminApi => without_engine(context, cluster),
        }
    })
}

fn seconds_from_now(seconds: i64) -> Timestamp {
    Timestamp::now() + SignedDuration::from_secs(seconds)
}

fn with_engine(context: &CaseContext<'_>, cluster: TestCluster, minutes: u32) -> Result<()> {
    let ends_at = seconds_from_now(60 * i64::from(minutes));
    let mut loaded = ClusterUnderLoad::start(cluster)?;
    let brokers = loaded.cluster.brokers()?;
    loaded.wait_until(seconds_from_now(i64::from(LIFETIME_S)), "the first leaves expire")?;
    loop {
        let leader = loaded.stop_and_start_leader()?;
        context.note(format_args!("the quorum leader, {leader}, was stopped and started"));
        let pod = brokers.get(1).map_or("demo-1", String::as_str);
        loaded.restart_pod(pod)?;
        context.note(format_args!("the pod {pod} was restarted"));
        loaded.rotate_ca(context)?;
        if seconds_from_now(60) > ends_at {
            break;
        }
        loaded.wait_until(seconds_from_now(60), "the next round starts")?;
    }
    loaded.wait_until(ends_at, "the case ends")?;
    loaded.verify_leaves_not_expired(context)?;
    loaded.verify_status(context)?;
    let rejections = loaded.certificate_rejections()?;
    context.verify_observed("no node has rejected a certificate", rejections.is_empty(), rejections.join("\n"))?;
    let expected = u64::from(minutes) * brokers.len() as u64 / 2;
    let seen = loaded.stop_workload(context)?;
    let claim = format!("the clients have seen at least {expected} leaves: one of each broker in two minutes");
    context.verify_observed(&claim, seen >= expected, format_args!("{seen} leaves"))
}

/// Without the engine, Kafka's raft client keeps its first leaf. So the quorum must fail when its leader stops after
/// that leaf has expired. This shows that the cases with the engine can detect the fault.
fn without_engine(context: &CaseContext<'_>, cluster: TestCluster) -> Result<()> {
    close_idle_connections(&cluster)?;
    let mut loaded = ClusterUnderLoad::start(cluster)?;
    loaded.wait_until(seconds_from_now(i64::from(LIFETIME_S)), "the first leaves expire")?;
    let leader = loaded.leader()?;
    loaded.cluster.node_mut(&leader)?.kafka.stop()?;
    loaded.cluster.start_kafka(&leader)?;
    // The restarted node has a new leaf and may be elected several times, but the other nodes cannot fetch from it.
    let (client, ids) = (loaded.cluster.client()?, loaded.cluster.voter_ids()?);
    let (mut observations, ends_at) = (0, seconds_from_now(OBSERVED_WITHOUT_LEADER_S));
    while Timestamp::now() < ends_at {
        context.verify("the voters do not catch up", client.caught_up(&ids)?.is_err())?;
        observations += 1;
    }
    context.verify_observed("the quorum was observed more than three times", observations > 3, observations)?;
    context.verify("nodes have rejected certificates of other nodes", !loaded.certificate_rejections()?.is_empty())
}
