//! Three combined nodes whose pods start one after another (`podManagementPolicy: OrderedReady`). The cluster forms, and
//! starts again after all pods have ended at once. Until two controllers run, no pod has a quorum, and Kubernetes
//! creates the next pod only when the previous one is ready. Then the first pod loses its disk in another such failure.
//!
//! The settings keep `formed: false`, so only the webhook's record protects the records.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::json;

use crate::cases::kubernetes::cures::printed_command;
use crate::cases::kubernetes::from_git::expect_formed;
use crate::cases::kubernetes::page_reader::PageReader;
use crate::cases::kubernetes::repairs::{expect_record, write_record};
use crate::cases::last_replica::advises_elections;
use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::own_manifests::OwnManifests;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let manifests = install(kafka)?;
    let reader = write_record(kafka)?;

    let before = kafka.pods.iter().map(|pod| kafka.uid(pod)).collect::<Result<Vec<_>>>()?;
    kafka.delete_pods(&["--selector=app=events", "--grace-period=1"])?;
    kafka.pods.iter().zip(&before).try_for_each(|(pod, old)| kafka.expect_replaced(pod, old))?;

    survive_lost_disk(kafka, manifests, &reader)
}

/// The webhook reaches no agent, so it has only the readiness of the pods.
pub(super) fn closed_port(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let path = "-o=jsonpath={.items[*].status.podIP}";
    let pods = ["-n", SYSTEM_NAMESPACE, "get", "pods", "-l", "kraftlet.dev/component=webhook", path];
    let webhooks = kafka.cluster.kubectl(&pods)?.trim().replace(' ', ",");
    let host = &kafka.cluster.node.machine.host;
    host.run_script(&format!("iptables -t mangle -I FORWARD -s {webhooks} -p tcp --dport 9640 -j DROP"))?;

    let manifests = install(kafka)?;
    let reader = write_record(kafka)?;
    expect_formed(kafka)?;
    let dropped = host.run_script("iptables-save -c -t mangle | grep -E '^\\[[1-9].* 9640 '");
    kafka.context.verify_that("the webhook's queries were dropped", dropped)?;

    survive_lost_disk(kafka, manifests, &reader)
}

fn install(kafka: &KafkaPods<'_>) -> Result<OwnManifests> {
    let mut manifests = OwnManifests::of_new_cluster(kafka, "events", "")?;
    set_policy(&mut manifests, "OrderedReady");
    kafka.install_manifests(&manifests)?;
    Ok(manifests)
}

fn survive_lost_disk(kafka: &KafkaPods<'_>, mut manifests: OwnManifests, reader: &PageReader<'_>) -> Result<()> {
    lose_first_disk(kafka, &manifests)?;
    let orphan = format!("kubectl delete statefulset events -n {} --cascade=orphan", kafka.namespace);
    kafka.context.eventually("the empty disk waits, and names the way to start the other pods", || {
        let log = init_log(kafka)?;
        ensure!(log.contains("EmptyDiskLeaderMissing") && log.contains(&orphan), "{log}");
        Ok(())
    })?;
    reader.run(&format!("{orphan}\n"), "")?;
    set_policy(&mut manifests, "Parallel");
    kafka.apply(&manifests.render())?;

    kafka.context.eventually("the other nodes have the records of the empty disk", || {
        let log = init_log(kafka)?;
        if advises_elections(&log) {
            reader.run(printed_command(&log, "recover-quorum")?, "")?;
        }
        ensure!(log.contains("EmptyDiskVerified"), "{log}");
        Ok(())
    })?;
    kafka.expect_healthy()?;
    expect_record(reader)
}

fn set_policy(manifests: &mut OwnManifests, policy: &str) {
    for spec in manifests.stateful_set_specs() {
        spec["podManagementPolicy"] = json!(policy);
    }
}

/// Without the StatefulSet, no pod is created again before the disk is empty.
fn lose_first_disk(kafka: &KafkaPods<'_>, manifests: &OwnManifests) -> Result<()> {
    kafka.kubectl(&["delete", "statefulset", "events", "--cascade=orphan"])?;
    kafka.delete_pods(&["--selector=app=events", "--grace-period=1"])?;
    let volume = kafka.cluster.node.folder.join("disks").join(&kafka.namespace).join("events-0");
    for entry in fs::read_dir(volume)? {
        fs::remove_dir_all(entry?.path())?;
    }
    kafka.apply(&manifests.render()).map(drop)
}

fn init_log(kafka: &KafkaPods<'_>) -> Result<String> {
    kafka.kubectl(&["logs", "events-0", "-c", "kraftlet-init"])
}
