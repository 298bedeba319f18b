//! Mounted files get a CA with the same subject and a new key, without overlap. A pod starts anew while another node is
//! down, and no command is run.

use std::fs;
use std::time::Instant;

use anyhow::Result;

use crate::cluster::TestCluster;
use crate::cluster::settings::SmallLayout::Combined;
use crate::cluster::settings::{MOUNTED_CERTIFICATE, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::openssl::{KeyFormat, OpensslPki, TWENTY_DAYS};
use crate::wait;

const NEW_POD: &str = "demo-0";
const RUNNING_POD: &str = "demo-1";
const STOPPED_POD: &str = "demo-2";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Kafka, "kafka/changed-ca", 4, run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = small_cluster(context, "4.4.0", Combined(3), MOUNTED_CERTIFICATE)?;
    mount_new_ca(&cluster, "first")?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;

    for pod in [STOPPED_POD, NEW_POD] {
        let node = cluster.node_mut(pod)?;
        node.kafka.kill()?;
        node.sidecar.kill()?;
    }
    let pki = mount_new_ca(&cluster, "second")?;

    // In Kubernetes, the stores end with their pod.
    fs::remove_dir_all(cluster.node(NEW_POD)?.store_folder())?;
    cluster.init(NEW_POD)?;
    cluster.start_sidecar(NEW_POD)?;
    expect_new_leaf(context, &cluster, &pki, RUNNING_POD)?;
    cluster.start_kafka(NEW_POD)?;

    // This node returns with its old stores, as after a cut of the network.
    cluster.start_sidecar(STOPPED_POD)?;
    cluster.start_kafka(STOPPED_POD)?;
    expect_new_leaf(context, &cluster, &pki, STOPPED_POD)?;

    cluster.stop_java_client()?;
    cluster.wait_for_all_brokers()?;
    cluster.client()?.round_trip("after-the-change", 100).map(drop)
}

/// The leaves have the names of their pods.
fn mount_new_ca(cluster: &TestCluster, folder: &str) -> Result<OpensslPki> {
    let pki = OpensslPki::new(&cluster.folder.join(folder), KeyFormat::EcPkcs8)?;
    pki.root("ca")?;
    for (id, pod) in (0..).zip(cluster.pods()) {
        pki.leaf("ca", &pod, "demo-node", &format!("IP:{}", cluster.addresses.of_node(id)), TWENTY_DAYS)?;
        pki.mount(&pod, &cluster.folder.join("mounted").join(&pod), &[], &["ca"])?;
    }
    Ok(pki)
}

fn expect_new_leaf(context: &CaseContext<'_>, cluster: &TestCluster, pki: &OpensslPki, pod: &str) -> Result<()> {
    let want = pki.fingerprint(pod)?;
    let started_at = Instant::now();
    context.eventually(&format!("{pod} has installed its leaf of the new CA"), || {
        let certificate = cluster.node(pod)?.agent()?.status()?["certificates"][0].take();
        wait::holds(certificate["installed"]["fingerprint"] == want, || certificate.to_string())
    })?;
    context.report(&format!("{pod} has a leaf of the new CA after {:.1} s\n", started_at.elapsed().as_secs_f64()));
    Ok(())
}
