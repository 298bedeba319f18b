//! Renews all certificates and replaces the CA of one cluster under load: first with the sidecars, then with the rolling
//! restarts that operators use.

use std::collections::BTreeSet;
use std::time::Instant;
use std::{fs, thread};

use anstream::adapter::strip_str;
use anyhow::{Context, Result, anyhow, ensure};
use jiff::{SignedDuration, Timestamp};
use kraftlet::on_call::{Cell, render_table};

use crate::bench::{BenchmarkFigure, percentile};
use crate::cluster::TestCluster;
use crate::cluster::spec::{ClusterSpec, NodeLayout};
use crate::cluster_under_load::ClusterUnderLoad;
use crate::harness::case::{CaseContext, TestCase};
use crate::java_client::ServedLeaf;
use crate::workload::{LATENCY_FILE, WorkloadEventKind};
use crate::{bench, tls, wait};

/// What one operation has cost the clients.
struct OperationCost {
    name: &'static str,
    seconds: f64,
    failed_records: u64,
    retried_records: u64,
    quorum_elections: usize,
    partition_leader_changes: usize,
    latencies_ms: Vec<f64>,
}

/// The clients are observed for this long after an operation too, so that a short one has enough records for a p99.
const AFTERMATH: SignedDuration = SignedDuration::from_secs(5);

/// The JVMs compile their busy methods in this time.
const WARM_UP: SignedDuration = SignedDuration::from_secs(15);

pub fn cases() -> Vec<TestCase> {
    vec![TestCase::benchmark("bench/rotation", run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let spec = ClusterSpec::new("4.4.0", NodeLayout::Combined);
    let loaded = &mut ClusterUnderLoad::start(TestCluster::from_spec(context.testbed, &context.folder, &spec)?)?;
    loaded.wait_until(Timestamp::now() + WARM_UP, "the JVMs are warm")?;
    let idle = measure("no operation", loaded, |_| Ok(()))?;
    let renewal = with_new_leaves(loaded, |loaded| measure("renewal, kraftlet", loaded, |loaded| renew_all(loaded)))?;
    let rotation = with_new_ca(loaded, |loaded| measure("new CA, kraftlet", loaded, rotate_with_sidecars))?;
    // Without the sidecars, only `init` changes the stores, while Kafka is stopped.
    loaded.cluster.nodes.values_mut().try_for_each(|node| node.sidecar.stop())?;
    let restart = with_new_leaves(loaded, |loaded| measure("renewal, 1 rolling restart", loaded, restart_all))?;
    let restarts = with_new_ca(loaded, |loaded| measure("new CA, 3 rolling restarts", loaded, rotate_with_restarts))?;
    report_costs(context, &[&idle, &renewal, &restart, &rotation, &restarts]);
    let leader_changes = |cost: &OperationCost| cost.quorum_elections + cost.partition_leader_changes;
    context.verify("the clients notice the changes of leaders in a restart", leader_changes(&restart) > 0)?;
    let changes = leader_changes(&renewal) + leader_changes(&rotation);
    let failures = renewal.failed_records + rotation.failed_records;
    let figures = [
        BenchmarkFigure::at_least("renewal, times faster", restart.seconds / renewal.seconds, 20.0, 3.0),
        BenchmarkFigure::at_least("new CA, times faster", restarts.seconds / rotation.seconds, 20.0, 3.0),
        BenchmarkFigure::at_most("changes of leaders with kraftlet", changes as f64, 0.0, 0.0),
        BenchmarkFigure::at_most("failed records with kraftlet", failures as f64, 0.0, 0.0),
    ];
    bench::report(context, &figures)
}

type Operation = fn(&mut ClusterUnderLoad) -> Result<()>;

fn measure(name: &'static str, loaded: &mut ClusterUnderLoad, operation: Operation) -> Result<OperationCost> {
    let from = Timestamp::now();
    let started_at = Instant::now();
    operation(loaded).context(name)?;
    let seconds = started_at.elapsed().as_secs_f64();
    let until = Timestamp::now() + AFTERMATH;
    let after = wait::until("the clients have written their counters", || ClientCounters::read(loaded, until))?;
    let before = ClientCounters::read(loaded, from - SignedDuration::from_secs(1))?;
    let events = loaded.workload.events()?;
    let count = |kind| events.iter().filter(|one| one.kind == kind && (from..until).contains(&one.at)).count();
    let mut latencies_ms = Vec::new();
    let latencies = fs::read_to_string(loaded.cluster.folder.join(LATENCY_FILE))?;
    for (sent_at, micros) in latencies.lines().filter_map(|line| line.split_once('\t')) {
        if (from..until).contains(&sent_at.parse()?) {
            latencies_ms.push(micros.parse::<f64>()? / 1000.0);
        }
    }
    Ok(OperationCost {
        name,
        seconds,
        failed_records: after.failed - before.failed,
        retried_records: after.retried - before.retried,
        quorum_elections: count(WorkloadEventKind::Leader),
        partition_leader_changes: count(WorkloadEventKind::PartitionLeader),
        latencies_ms,
    })
}

/// Two columns of the line that the clients write each second.
struct ClientCounters {
    failed: u64,
    retried: u64,
}

impl ClientCounters {
    /// The first line after `time`.
    fn read(loaded: &ClusterUnderLoad, time: Timestamp) -> Result<Self> {
        let text = fs::read_to_string(&loaded.workload.event_file)?;
        let found = text.lines().find_map(|line| {
            let columns: Vec<&str> = line.split('\t').collect();
            let [at, _sent, _acknowledged, failed, _received, retried, _, ..] = columns[..] else { return None };
            let counters = Self { failed: failed.parse().ok()?, retried: retried.parse().ok()? };
            (at.parse::<Timestamp>().ok()? > time).then_some(counters)
        });
        found.with_context(|| format!("there are no counters after {time}"))
    }
}

/// Checks with a Java client that every listener has another leaf after `operation`.
fn with_new_leaves<T>(loaded: &mut ClusterUnderLoad, operation: fn(&mut ClusterUnderLoad) -> Result<T>) -> Result<T> {
    with_changed(loaded, |leaf| leaf.fingerprint, operation)
}

/// Checks that every listener has a leaf of another CA after `operation`, and that no node trusts the old CA.
fn with_new_ca<T>(loaded: &mut ClusterUnderLoad, operation: fn(&mut ClusterUnderLoad) -> Result<T>) -> Result<T> {
    let old = tls::fingerprints_of_file(&loaded.cluster.folder.join("ca/ca.crt"))?;
    let result = with_changed(loaded, |leaf| leaf.issuer, operation)?;
    for node in loaded.cluster.nodes.values() {
        let anchors = tls::fingerprints_of_file(&node.store_folder().join("truststore.pem"))?;
        ensure!(!anchors.iter().any(|anchor| old.contains(anchor)), "{} still trusts the old CA", node.pod);
    }
    Ok(result)
}

fn with_changed<T>(
    loaded: &mut ClusterUnderLoad,
    property: fn(ServedLeaf) -> String,
    operation: fn(&mut ClusterUnderLoad) -> Result<T>,
) -> Result<T> {
    let before: BTreeSet<String> = loaded.served_leaves()?.into_iter().map(property).collect();
    let result = operation(loaded)?;
    let after: BTreeSet<String> = loaded.served_leaves()?.into_iter().map(property).collect();
    ensure!(after.is_disjoint(&before), "a listener is unchanged: {before:?} before, {after:?} after");
    Ok(result)
}

/// Gives all agents an order at once, and waits for the results. An agent reports a renewal only after handshakes with
/// all of its listeners.
fn order_all(loaded: &ClusterUnderLoad, path: &str, body: &str) -> Result<Vec<String>> {
    let agents: Result<Vec<_>> = loaded.cluster.nodes.values().map(|node| node.agent()).collect();
    let agents = agents?;
    thread::scope(|scope| {
        let orders: Vec<_> = agents.iter().map(|agent| scope.spawn(|| agent.execute_order_with(path, body))).collect();
        orders.into_iter().map(|order| order.join().map_err(|_| anyhow!("an order has panicked"))?).collect()
    })
}

fn renew_all(loaded: &ClusterUnderLoad) -> Result<()> {
    order_all(loaded, "/v1/renew", "").map(drop)
}

fn rotate_with_sidecars(loaded: &mut ClusterUnderLoad) -> Result<()> {
    let old = tls::fingerprints_of_file(&loaded.cluster.folder.join("ca/ca.crt"))?;
    loaded.identities.replace_ca()?;
    renew_all(loaded)?;
    order_all(loaded, "/v1/forget-old-trust", r#"{"certificate": "node"}"#)?;
    wait::until("no agent reports that its Kafka trusts the old CA", || {
        for node in loaded.cluster.nodes.values() {
            let status = node.agent()?.status()?;
            let anchors = status.pointer("/certificates/0/trust/loadedAnchors").context("no loadedAnchors")?;
            ensure!(!old.iter().any(|anchor| anchors.to_string().contains(anchor)), "{} has {anchors}", node.pod);
        }
        Ok(())
    })
}

/// Restarts each node with new stores, the leader of the quorum last. Each waits until the one before is in sync.
fn restart_all(loaded: &mut ClusterUnderLoad) -> Result<()> {
    let leader = loaded.leader()?;
    let mut pods = loaded.cluster.pods();
    pods.sort_by_key(|pod| *pod == leader);
    for pod in pods {
        let stopped_at = Timestamp::now();
        let node = loaded.cluster.node_mut(&pod)?;
        node.kafka.stop()?;
        fs::remove_dir_all(node.store_folder())?;
        loaded.cluster.init(&pod)?;
        loaded.cluster.start_kafka(&pod)?;
        loaded.wait_until_complete(stopped_at)?;
    }
    Ok(())
}

/// All nodes first trust both CAs, then get leaves of the new one, and then trust only that one.
fn rotate_with_restarts(loaded: &mut ClusterUnderLoad) -> Result<()> {
    let anchors = loaded.cluster.folder.join("ca/ca.crt");
    let old = fs::read_to_string(&anchors)?;
    let new = fs::read_to_string(loaded.identities.ca_folder("next").join("ca.crt"))?;
    fs::write(&anchors, format!("{old}{new}"))?;
    restart_all(loaded)?;
    loaded.identities.replace_ca()?;
    fs::write(&anchors, format!("{new}{old}"))?;
    restart_all(loaded)?;
    fs::write(&anchors, new)?;
    restart_all(loaded)
}

fn report_costs(context: &CaseContext<'_>, costs: &[&OperationCost]) {
    let header = ["", "SECONDS", "FAILED", "RETRIED", "ELECTIONS", "PARTITION LEADERS", "P99 MS", "MAX MS", "RECORDS"];
    let row = |cost: &&OperationCost| {
        [
            cost.name.to_owned(),
            format!("{:.2}", cost.seconds),
            cost.failed_records.to_string(),
            cost.retried_records.to_string(),
            cost.quorum_elections.to_string(),
            cost.partition_leader_changes.to_string(),
            format!("{:.0}", percentile(&cost.latencies_ms, 99)),
            format!("{:.0}", percentile(&cost.latencies_ms, 100)),
            cost.latencies_ms.len().to_string(),
        ]
        .map(Cell::plain)
    };
    let rows: Vec<_> = costs.iter().map(row).collect();
    context.report(&strip_str(&render_table(header, &rows)).to_string());
}
