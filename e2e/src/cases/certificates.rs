//! Mounted certificates, in the layout of cert-manager: RSA keys in PKCS #1, an intermediate CA, several CAs in
//! `ca.crt`.
//!
//! Kafka cannot read PKCS #1 keys, so init must convert them. Init must also reject certificates with which Kafka would
//! exit, never become ready, or fail in every handshake.

use std::fs;

use anyhow::Result;

use crate::cluster::TestCluster;
use crate::cluster::settings::SmallLayout::Combined;
use crate::cluster::settings::{MOUNTED_CERTIFICATE, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::openssl::{KeyFormat, LeafValidity, OpensslPki, TWENTY_DAYS};
use crate::tls;

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "kafka/mounted-pki", 4, mounted_pki),
        TestCase::standalone(CaseTag::Kafka, "kafka/rejected-certificates", 1, rejected_certificates),
    ]
}

fn mounted_pki(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = small_cluster(context, "4.4.0", Combined(3), MOUNTED_CERTIFICATE)?;
    let pki = OpensslPki::new(&context.folder.join("pki"), KeyFormat::RsaPkcs1)?;
    pki.root("root")?;
    pki.root("older-root")?;
    pki.intermediate("root", "intermediate")?;
    for id in 0..3 {
        let (name, address) = (format!("node-{id}"), format!("IP:{}", cluster.addresses.of_node(id)));
        pki.leaf("intermediate", &name, "demo-node", &address, TWENTY_DAYS)?;
        let key = fs::read_to_string(pki.key(&name))?;
        context.verify("the key is in PKCS #1 format", key.contains("BEGIN RSA PRIVATE KEY"))?;
        let folder = context.folder.join(format!("mounted/demo-{id}"));
        pki.mount(&name, &folder, &["intermediate"], &["older-root", "intermediate"])?;
    }
    cluster.bring_up()?;
    let client = cluster.client()?;
    client.round_trip("mounted", 100)?;
    for id in 0..3 {
        let node = cluster.node(&format!("demo-{id}"))?;
        let want = pki.fingerprint(&format!("node-{id}"))?;
        for leaf in client.served_leaves(&node.listeners()?)? {
            let claim = format!("{} presents the mounted leaf", leaf.address);
            context.verify_observed(&claim, leaf.fingerprint == want, leaf.fingerprint)?;
        }
    }
    let anchors = tls::fingerprints_of_file(&cluster.node("demo-0")?.store_folder().join("truststore.pem"))?;
    context.verify_observed("the truststore contains both CAs", anchors.len() == 2, anchors.join(", "))
}

fn rejected_certificates(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = small_cluster(context, "4.4.0", Combined(1), MOUNTED_CERTIFICATE)?;
    let pki = OpensslPki::new(&context.folder.join("pki"), KeyFormat::RsaPkcs1)?;
    pki.root("root")?;
    pki.root("other-root")?;
    pki.intermediate("root", "intermediate")?;
    let address = format!("IP:{}", cluster.addresses.of_node(0));
    let other = format!("IP:{}", cluster.addresses.of_node(7));
    let leaves = [
        ("expired", "demo-node", &address, LeafValidity::Expired, "CertificateExpired"),
        ("not-yet-valid", "demo-node", &address, LeafValidity::NotYetValid, "CertificateNotYetValid"),
        ("other-address", "demo-node", &other, TWENTY_DAYS, "HostNotCovered"),
        ("other-subject", "demo-other", &address, TWENTY_DAYS, "PrincipalNotSuperUser"),
    ];
    for (name, subject, names, validity, reason) in leaves {
        pki.leaf("intermediate", name, subject, names, validity)?;
        expect_rejected(context, &mut cluster, &pki, name, "root", reason)?;
    }
    // Init must accept a valid certificate that was created in the same way. So the others were rejected for their
    // faults.
    pki.leaf("intermediate", "good", "demo-node", &address, TWENTY_DAYS)?;
    pki.mount("good", &context.folder.join("mounted/demo-0"), &["intermediate"], &["intermediate"])?;
    cluster.init("demo-0")?;
    let properties = cluster.node("demo-0")?.properties_file();
    context.verify("server.properties is written", fs::metadata(properties)?.len() > 0)?;
    expect_rejected(context, &mut cluster, &pki, "good", "other-root", "ChainIncomplete")?;
    pki.create_key(&pki.key("good"))?;
    expect_rejected(context, &mut cluster, &pki, "good", "root", "KeyMismatch")
}

/// Expects that init exits with 2, so that the pod never starts Kafka, and that it writes no files.
fn expect_rejected(
    context: &CaseContext<'_>,
    cluster: &mut TestCluster,
    pki: &OpensslPki,
    leaf: &str,
    anchor: &str,
    reason: &str,
) -> Result<()> {
    for folder in ["mounted", "pods"].map(|name| context.folder.join(name)) {
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
    }
    pki.mount(leaf, &context.folder.join("mounted/demo-0"), &["intermediate"], &[anchor])?;
    let settings = cluster.settings_file();
    let finished = cluster.try_init("demo-0", &settings, &[])?;
    let output = finished.output();
    let is_rejected = finished.code() == 2 && output.matches(&format!("[{reason}]")).count() == 1;
    context.verify_observed(&format!("init exits with 2 and prints [{reason}] once"), is_rejected, &output)?;
    context.verify("the output of init is one line", output.trim().lines().count() == 1)?;
    context.verify("init has written no file", !context.folder.join("pods").exists())
}
