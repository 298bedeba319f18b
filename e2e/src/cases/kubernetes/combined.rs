//! Three combined nodes whose certificate is in a Secret. Leaf and CA are renewed, pods are deleted, evicted and
//! restarted, and sidecars are killed. No request of the clients may fail.

use std::fs;

use anyhow::{Context, Result, bail, ensure};
use nix::sys::signal::Signal;
use serde_json::Value;

use crate::cases::kubernetes::page_reader::PageReader;
use crate::kubernetes::chart::NODE_SECRET;
use crate::kubernetes::kafka::KafkaPods;
use crate::openssl::{LeafValidity, TWENTY_DAYS};
use crate::process::{ChildProcess, output_of};
use crate::wait;

const SECRET: &str = "events-node-tls";

/// The lifetime of the first leaf. With ten minutes, every sidecar replaces it within little more than one minute.
const SHORT_LIFETIME_S: u32 = 600;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    start(kafka)?;
    kafka.restrict_permissions()?;
    kafka.expect_plugin_succeeds(&["status"])?;
    kafka.expect_plugin_succeeds(&["doctor"])?;
    kafka.kubectl(&["exec", "events-0", "-c", "kraftlet", "--", "kraftlet", "status"])?;
    let explained = kafka.expect_plugin_succeeds(&["explain", "events-0"])?.output();
    let has_line = explained.lines().any(|line| line.contains("log.dirs") && line.contains("/var/lib/kafka/data"));
    kafka.context.verify_observed("kubectl kraftlet explain prints log.dirs", has_line, explained)?;
    status_page(kafka)?;
    kafka.expect_no_permissions()?;
    kafka.start_clients(&["ca", "next"])?;
    renewals(kafka)?;
    kafka.expect_no_restarts(true)?;
    restarts(kafka)?;
    pending_restart(kafka)?;
    sidecars_killed(kafka)?;
    kafka.expect_no_restarts(false)?;
    kafka.stop_clients()?;
    kafka_killed(kafka)
}

/// What depends most on the release of Kubernetes: the sidecar, a mounted Secret, and evictions.
pub(super) fn renew_and_evict(kafka: &mut KafkaPods<'_>) -> Result<()> {
    start(kafka)?;
    kafka.start_clients(&["ca", "next"])?;
    renewals(kafka)?;
    evictions(kafka)?;
    kafka.stop_clients()
}

fn start(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.pki.root("ca")?;
    kafka.pki.root("next")?;
    kafka.create_node_leaf("ca", "node", LeafValidity::Seconds(SHORT_LIFETIME_S))?;
    kafka.create_client_leaf("ca")?;
    kafka.write_leaf_secret(SECRET, "node", &["ca"])?;
    kafka.install_chart(&[NODE_SECRET])?;
    kafka.expect_all_present(&kafka.fingerprint("node")?)
}

/// The last line of the log in the finding shows that the log of the ended container was read.
fn kafka_killed(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.cluster.kill_container(&kafka.field("pod", "events-1", "{.status.containerStatuses[0].containerID}")?)?;
    let next = "next: kubectl logs events-1 --container kafka";
    kafka.expect_findings(&["events-1: Kafka  KafkaEnded", "Kafka was killed with SIGKILL", "  - [20", next])
}

fn status_page(kafka: &KafkaPods<'_>) -> Result<()> {
    let log = kafka.context.folder.join("page.log");
    let process = ChildProcess::start("kubectl kraftlet page", &mut kafka.plugin(&["page", "--port", "19645"]), &log)?;
    kafka.context.eventually("the page of kubectl kraftlet shows three voters that have caught up", || {
        let printed = fs::read_to_string(&log)?;
        let address = printed.split_whitespace().find(|word| word.starts_with("http://"));
        let address = address.with_context(|| format!("kubectl kraftlet page has printed no address: {printed}"))?;
        let mut curl = kafka.cluster.node.in_network("curl".as_ref());
        // With an empty file name, curl stores cookies and reads none.
        let page = output_of(curl.args(["-fsSL", "--cookie", "", "--max-time", "20", address]))?;
        wait::holds(page.contains("3 of 3") && page.contains("caught up"), || page)
    })?;
    let status = process.stop()?;
    kafka.context.verify_observed("kubectl kraftlet page exits with 0 after SIGTERM", status.success(), status)
}

/// Replaces the leaf, and then the CA: first all pods trust both CAs, then they get leaves of the new CA.
fn renewals(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.create_node_leaf("ca", "second", TWENTY_DAYS)?;
    kafka.write_leaf_secret(SECRET, "second", &["ca"])?;
    kafka.expect_all_present(&kafka.fingerprint("second")?)?;
    kafka.write_leaf_secret(SECRET, "second", &["ca", "next"])?;
    kafka.context.eventually("every pod trusts both CAs after kubectl kraftlet renew", || {
        for pod in &kafka.pods {
            let anchors = kafka.status_at(pod, "/certificates/0/trust/anchors")?;
            if anchors.as_array().is_none_or(|anchors| anchors.len() != 2) {
                let renewed = kafka.run_plugin(&["renew", pod])?.output();
                bail!("{pod} trusts {anchors}: {renewed}");
            }
        }
        Ok(())
    })?;
    kafka.create_node_leaf("next", "third", TWENTY_DAYS)?;
    kafka.write_leaf_secret(SECRET, "third", &["next", "ca"])?;
    let third = kafka.fingerprint("third")?;
    for pod in &kafka.pods {
        kafka.expect_leaf_after_renew(pod, &third, false)?;
    }
    kafka.expect_all_present(&third)
}

/// Deletes the pod of the quorum leader, evicts a pod, and restarts the StatefulSet.
fn restarts(kafka: &KafkaPods<'_>) -> Result<()> {
    let leader = kafka.leader()?;
    let before = kafka.uid(&leader)?;
    kafka.context.note(format_args!("deleting {leader}, the quorum leader"));
    kafka.kubectl(&["delete", "pod", &leader, "--wait=false"])?;
    kafka.expect_replaced(&leader, &before)?;

    evictions(kafka)?;

    let before = kafka.pods.iter().map(|pod| kafka.uid(pod)).collect::<Result<Vec<_>>>()?;
    kafka.kubectl(&["rollout", "restart", "statefulset/events"])?;
    kafka.kubectl(&["rollout", "status", "statefulset/events", "--timeout=900s"])?;
    kafka.pods.iter().zip(&before).try_for_each(|(pod, old)| kafka.expect_replaced(pod, old))
}

fn evictions(kafka: &KafkaPods<'_>) -> Result<()> {
    let before = kafka.uid("events-0")?;
    kafka.context.eventually("the eviction of events-0 is admitted", || {
        kafka.evict("events-0", "")?.require_success("the eviction of events-0")
    })?;
    let second = kafka.evict("events-1", "")?;
    let rejected = !second.status.success() && second.output().contains("pod events-1 cannot stop yet");
    kafka.context.verify_observed("the eviction of a second pod is rejected", rejected, second.output())?;
    kafka.expect_replaced("events-0", &before)
}

/// Changes a property by hand, so that no pod restarts. Then interrupts `kubectl kraftlet restart`, and runs it again.
fn pending_restart(kafka: &KafkaPods<'_>) -> Result<()> {
    PageReader::new(kafka)?.edit_settings("properties: {all: {num.partitions: 3}}\n")?;
    expect_restart_pending(kafka, true)?;
    kafka.run_plugin(&["status"])?;

    let log = kafka.context.folder.join("restart.log");
    let mut restart = kafka.plugin(&["restart", "--only-pending"]);
    let process = ChildProcess::start("kubectl kraftlet restart", &mut restart, &log)?;
    let text = || fs::read_to_string(&log).unwrap_or_default();
    wait::until("the first pod is evicted", || wait::holds(text().contains(": evicted"), text))?;
    process.signal(Signal::SIGINT)?;
    let status = process.wait()?;
    let continued = status.code() == Some(1) && text().contains("try: kubectl kraftlet restart");
    let claim = "an interrupted kubectl kraftlet restart exits with 1 and prints the command that continues it";
    kafka.context.verify_observed(claim, continued, format_args!("{status}: {}", text()))?;

    kafka.expect_plugin_succeeds(&["restart", "--only-pending"])?;
    expect_restart_pending(kafka, false)
}

pub(super) fn expect_restart_pending(kafka: &KafkaPods<'_>, pending: bool) -> Result<()> {
    kafka.context.eventually(&format!("every agent reports restartPending: {pending}"), || {
        for pod in &kafka.pods {
            let found = kafka.status_at(pod, "/restartPending")?;
            ensure!(found == Value::Bool(pending), "{pod} reports {found}");
        }
        Ok(())
    })
}

fn sidecars_killed(kafka: &KafkaPods<'_>) -> Result<()> {
    (0..3).try_for_each(|_| kafka.restart_agent("events-1"))
}
