//! A cluster under load, and operations on it: restart the quorum leader, restart a pod, rotate the CA.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;

use crate::cluster::TestCluster;
use crate::java_client::ServedLeaf;
use crate::process::output_of;
use crate::testbed::context::CaseContext;
use crate::workload::{ClientIdentities, Workload, WorkloadEvent, WorkloadEventKind, WorkloadSummary};
use crate::{wait, workload};

#[derive(Debug)]
pub struct ClusterUnderLoad {
    pub cluster: TestCluster,
    pub workload: Workload,
    /// A time shortly before the first leaves were issued.
    pub first_issued_at: Timestamp,
    pub identities: ClientIdentities,
    /// Start and end of each node restart. Connections may be interrupted in these periods.
    restart_periods: Vec<(Timestamp, Timestamp)>,
}

/// Enough for some records in every second, and few enough for two clusters on two cores.
pub const RECORDS_PER_SECOND: u32 = 60;

/// An election takes one or two seconds. It takes longer on two busy cores when a JVM starts at the same time.
pub const MAX_LEADERLESS_MS: u64 = 15_000;

/// Texts in Kafka's log that show that a certificate was rejected.
const REJECTION_TEXTS: [&str; 6] =
    ["certificate_unknown", "certificate_expired", "bad_certificate", "unknown_ca", "PKIX path", "CertificateExpired"];

impl ClusterUnderLoad {
    /// Initialises and starts all nodes and sidecars, then the clients.
    pub fn start(mut cluster: TestCluster) -> Result<Self> {
        let identities = ClientIdentities::make(&cluster)?;
        let first_issued_at = Timestamp::now();
        cluster.init_all()?;
        let properties = identities.write_properties(&cluster)?;
        cluster.start_sidecars()?;
        cluster.start_all()?;
        cluster.wait_for_all_brokers()?;
        let workload = Workload::start(&cluster, &properties, RECORDS_PER_SECOND)?;
        Ok(Self { cluster, workload, first_issued_at, identities, restart_periods: Vec::new() })
    }

    /// Fails if a node, a sidecar or the clients end before `time`.
    pub fn wait_until(&self, time: Timestamp, condition: &str) -> Result<()> {
        let left = time.duration_since(Timestamp::now()).unsigned_abs();
        wait::poll(left + wait::DEADLINE, condition, || {
            self.cluster.check_processes_running()?;
            self.workload.events()?;
            Ok(wait::holds(Timestamp::now() > time, || format!("it is not yet {time}")))
        })
    }

    pub fn leader(&self) -> Result<String> {
        self.cluster.pod_of(self.cluster.client()?.leader()?)
    }

    /// Stops the quorum leader, waits until another leader is elected, and starts the node again. Returns its pod.
    pub fn stop_and_start_leader(&mut self) -> Result<String> {
        let before = self.workload.events()?.len();
        let leader = self.leader()?;
        let stopped_at = Timestamp::now();
        self.cluster.node_mut(&leader)?.kafka.stop()?;
        self.workload.wait_for(before, WorkloadEventKind::Leader)?;
        self.cluster.start_kafka(&leader)?;
        self.wait_until_complete(stopped_at)?;
        Ok(leader)
    }

    pub fn restart_pod(&mut self, pod: &str) -> Result<()> {
        let stopped_at = Timestamp::now();
        self.cluster.stop_pod(pod)?;
        self.cluster.start_pod(pod)?;
        self.wait_until_complete(stopped_at)
    }

    /// Waits until all brokers are registered, all voters have caught up and all replicas are in sync.
    pub fn wait_until_complete(&mut self, stopped_at: Timestamp) -> Result<()> {
        self.cluster.wait_for_all_brokers()?;
        let client = self.cluster.client()?;
        client.wait_caught_up(&self.cluster.voter_ids()?)?;
        client.wait_in_sync(workload::TOPIC)?;
        self.restart_periods.push((stopped_at, Timestamp::now()));
        Ok(())
    }

    /// Rotates the CA of the nodes: replaces it, waits until every listener presents a leaf of the new CA, orders the
    /// sidecars to remove the old CA from the truststores, and waits until they have done it.
    pub fn rotate_ca(&mut self, context: &CaseContext<'_>) -> Result<()> {
        let before = self.issuers()?;
        let old = fs::read_to_string(self.cluster.folder.join("ca/ca.crt"))?;
        self.identities.replace_ca()?;
        context.note(format_args!("the CA was replaced; issuers before: {before:?}"));
        context.eventually("every listener presents a leaf of the new CA", || {
            let now = self.issuers()?;
            wait::holds(now.is_disjoint(&before), || format!("issuers {now:?}"))
        })?;
        for node in self.cluster.nodes.values() {
            let response = node.agent()?.order("/v1/forget-old-trust", r#"{"certificate": "node"}"#)?;
            let accepted = (200..300).contains(&response.status);
            ensure!(accepted, "the agent of {} rejected the order: {response:?}", node.pod);
        }
        // One line from the middle of the certificate identifies it.
        let old_ca_line = old.lines().nth(2).context("the old CA's certificate is too short")?.to_owned();
        context.eventually("no truststore contains the old CA", || {
            for node in self.cluster.nodes.values() {
                let trust = fs::read_to_string(node.store_folder().join("truststore.pem"))?;
                ensure!(!trust.is_empty() && !trust.contains(&old_ca_line), "{} still trusts it", node.pod);
            }
            Ok(())
        })
    }

    fn issuers(&self) -> Result<BTreeSet<String>> {
        Ok(self.served_leaves()?.into_iter().map(|leaf| leaf.issuer).collect())
    }

    /// Reads the leaves with handshakes of a Java client, which is independent of kraftlet.
    pub fn served_leaves(&self) -> Result<Vec<ServedLeaf>> {
        let mut addresses = Vec::new();
        for node in self.cluster.nodes.values() {
            addresses.extend(node.listeners()?);
        }
        self.cluster.client()?.served_leaves(&addresses)
    }

    pub fn verify_leaves_not_expired(&self, context: &CaseContext<'_>) -> Result<()> {
        let now = Timestamp::now();
        for leaf in self.served_leaves()? {
            let not_after: Timestamp = leaf.not_after.parse()?;
            let claim = format!("{} presents a leaf that has not expired", leaf.address);
            context.verify_observed(&claim, not_after > now, format_args!("{leaf:?}"))?;
        }
        Ok(())
    }

    /// Verifies that `kraftlet status --all` succeeds and prints the leaf that each listener presents. Retries, because
    /// a node may renew its leaf between the two observations.
    pub fn verify_status(&self, context: &CaseContext<'_>) -> Result<()> {
        context.eventually("kraftlet status succeeds and prints the leaf of every listener", || {
            let leaves = self.served_leaves()?;
            let flags = ["status", "--all", "--output", "json", "--settings"];
            let status = output_of(self.cluster.programs.command(&flags).arg(self.cluster.settings_file()))?;
            let missing: Vec<_> = leaves.iter().filter(|leaf| !status.contains(&leaf.fingerprint)).collect();
            wait::holds(missing.is_empty(), || format!("its output does not contain {missing:?}"))
        })
    }

    /// For each node, the first line of Kafka's log that reports a rejected certificate.
    pub fn certificate_rejections(&self) -> Result<Vec<String>> {
        let mut found = Vec::new();
        for node in self.cluster.nodes.values() {
            let log = String::from_utf8_lossy(&fs::read(&node.kafka.log)?).into_owned();
            let line = log.lines().find(|line| REJECTION_TEXTS.iter().any(|text| line.contains(text)));
            found.extend(line.map(|line| format!("{}: {}", node.pod, line.chars().take(300).collect::<String>())));
        }
        Ok(found)
    }

    /// Stops the clients and verifies that no request failed, that connections were interrupted only during node
    /// restarts, and that no period without a quorum leader was longer than an election. Returns the number of leaves
    /// that the clients have seen.
    pub fn stop_workload(self, context: &CaseContext<'_>) -> Result<u64> {
        let restart_periods = self.restart_periods.clone();
        let (summary, events) = self.stop_and_count(context)?;
        let is_during_restart =
            |event: &&WorkloadEvent| restart_periods.iter().any(|(from, to)| (*from..=*to).contains(&event.at));
        let unexpected =
            events.iter().find(|event| event.kind == WorkloadEventKind::Interrupted && !is_during_restart(event));
        let claim = "connections were interrupted only during node restarts";
        context.verify_observed(claim, unexpected.is_none(), format_args!("{unexpected:?}"))?;
        summary.count("leaves_seen")
    }

    /// As [`Self::stop_workload`], but allows interrupted connections, for cases that stop nodes themselves.
    pub fn stop_workload_allowing_interruptions(self, context: &CaseContext<'_>) -> Result<WorkloadSummary> {
        Ok(self.stop_and_count(context)?.0)
    }

    fn stop_and_count(self, context: &CaseContext<'_>) -> Result<(WorkloadSummary, Vec<WorkloadEvent>)> {
        let (summary, events) = self.workload.stop()?;
        context.note(format_args!("the clients:\n{}", summary.lines()));
        context.verify_that("no request of the clients failed, no record was lost or duplicated", summary.verify())?;
        let leaderless = summary.count("longest_without_leader_ms")?;
        let claim = format!("the quorum never had no leader for more than {MAX_LEADERLESS_MS} ms");
        context.verify_observed(&claim, leaderless <= MAX_LEADERLESS_MS, format_args!("{leaderless} ms"))?;
        Ok((summary, events))
    }
}

/// Makes Kafka close connections between controllers after 20 s without traffic. An open connection keeps working
/// after the certificates have expired. Kafka's default is ten minutes, which is longer than a case takes.
pub fn close_idle_connections(cluster: &TestCluster) -> Result<()> {
    cluster.edit_settings(|text| format!("properties:\n  all:\n    connections.max.idle.ms: \"20000\"\n{text}"))
}
