//! Certificates from another CA below the company's root, with the subjects of super users.
//!
//! They are super users if the nodes trust the root, and are not with the set-up of `docs/how-to/own-ca.md`.

use std::fs;

use anyhow::{Result, ensure};
use kraftlet::kafka::NodeId;

use crate::cases::effective_config::{expect_condition, expect_no_condition};
use crate::cluster::TestCluster;
use crate::cluster::settings::SmallLayout::Combined;
use crate::cluster::settings::{MOUNTED_CERTIFICATE, small_cluster};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::kraftlet_client::KraftletClient;
use crate::openssl::{KeyFormat, OpensslPki, TWENTY_DAYS};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    SuperUser,
    /// The client is connected, and needs ACLs.
    Unprivileged,
    Rejected,
}

const POD: &str = "demo-0";

/// OPEN differs from CLIENT only in `allowSuperUsers`. The rule would shorten a subject to the name of a super user.
const COMPANY_LISTENERS: &str = r#"  company:
    source: {mounted: {folder: "@/mounted/{pod}"}}
    trust: ["@/pki/root.crt"]
listeners:
- {name: CONTROLLER, port: 9093, for: [controllers]}
- {name: INTERNAL, port: 9091, for: [brokers]}
- {name: CLIENT, port: 9092, for: [clients], certificate: company, allowSuperUsers: false}
- {name: OPEN, port: 9094, for: [clients], certificate: company}
superUsers: ["User:admin"]
properties: {all: {ssl.principal.mapping.rules: "RULE:^O=.*,CN=(.*)$/$1/L,DEFAULT"}}
reload: engine
"#;

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Kafka, "kafka/sibling-ca", 2, run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut cluster = small_cluster(context, "4.4.0", Combined(1), MOUNTED_CERTIFICATE)?;
    let pki = OpensslPki::new(&context.folder.join("pki"), KeyFormat::EcPkcs8)?;
    pki.root("root")?;
    pki.intermediate("root", "issuer")?;
    pki.intermediate("root", "sibling")?;
    for (name, subject) in [("as-node", "demo-node"), ("as-admin", "Admin/O=other")] {
        pki.leaf("sibling", name, subject, "", TWENTY_DAYS)?;
        let folder = context.folder.join(name);
        fs::create_dir(&folder)?;
        fs::write(folder.join("keystore.pem"), pki.pkcs8(&pki.key(name))? + &pki.certificates(&[name, "sibling"])?)?;
        fs::copy(pki.certificate("root"), folder.join("truststore.pem"))?;
    }
    replace_root_by_issuer(context, &mut cluster, &pki)?;
    let listeners = COMPANY_LISTENERS.replace('@', &context.folder.display().to_string());
    cluster.edit_settings(|text| text + &listeners)?;
    trust_root_for_clients(context, &mut cluster, &pki, "engine")?;
    cluster.edit_settings(|text| text.replace("reload: engine", "reload: adminApi"))?;
    trust_root_for_clients(context, &mut cluster, &pki, "admin-api")
}

/// Kafka runs all the time.
fn replace_root_by_issuer(context: &CaseContext<'_>, cluster: &mut TestCluster, pki: &OpensslPki) -> Result<()> {
    mount_new_leaf(cluster, pki, "refused", "root")?;
    let settings = cluster.settings_file();
    context.verify("init refuses a new cluster", cluster.try_init(POD, &settings, &[])?.code() == 64)?;
    mount_new_leaf(cluster, pki, "formatting", "issuer")?;
    cluster.init(POD)?;

    mount_new_leaf(cluster, pki, "first", "root")?;
    context.verify(
        "with a formatted disk, init warns",
        cluster.init(POD)?.output().contains("[TrustAnchorAboveIssuer]"),
    )?;
    cluster.start_pod(POD)?;
    cluster.wait_for_all_brokers()?;
    let on_all = |access| [9091, 9092, 9093].map(|port| (port, access));
    expect_access(context, cluster, "as-node", &on_all(Access::SuperUser))?;
    let node = cluster.node(POD)?;
    expect_condition(context, node, "TrustAnchorAboveIssuer")?;
    pki.mount("first", &context.folder.join("mounted").join(POD), &["issuer"], &["issuer"])?;
    context.eventually("the truststore has only the issuer", || {
        node.agent()?.order("/v1/forget-old-trust", r#"{"certificate": "node"}"#)?;
        let truststore = fs::read_to_string(node.store_folder().join("truststore.pem"))?;
        ensure!(truststore == pki.certificates(&["issuer"])?, "{truststore}");
        Ok(())
    })?;
    expect_access(context, cluster, "as-node", &on_all(Access::Rejected))?;
    expect_no_condition(context, node, "TrustAnchorAboveIssuer")
}

/// Restarts the pod with the present settings, and renews its certificates.
fn trust_root_for_clients(
    context: &CaseContext<'_>,
    cluster: &mut TestCluster,
    pki: &OpensslPki,
    leaf: &str,
) -> Result<()> {
    cluster.stop_pod(POD)?;
    cluster.start_pod(POD)?;
    cluster.wait_for_all_brokers()?;
    context.verify_that("Kafka's tools may create a topic", cluster.client()?.round_trip(leaf, 1))?;
    mount_new_leaf(cluster, pki, leaf, "issuer")?;
    let node = cluster.node(POD)?;
    context.eventually("every listener presents the new leaf", || {
        node.agent()?.execute_order("/v1/renew")?;
        node.check_presented_leaf(&pki.identity(leaf), &pki.fingerprint(leaf)?)
    })?;
    let want =
        |on_open| [(9091, Access::Rejected), (9093, Access::Rejected), (9092, Access::Unprivileged), (9094, on_open)];
    expect_access(context, cluster, "as-node", &want(Access::Unprivileged))?;
    expect_access(context, cluster, "as-admin", &want(Access::SuperUser))?;
    let message = expect_condition(context, node, "SuperUsersFromOtherCa")?;
    context.verify("the warning is about the other listener", message.starts_with("listener OPEN "))
}

fn mount_new_leaf(cluster: &TestCluster, pki: &OpensslPki, name: &str, anchor: &str) -> Result<()> {
    pki.leaf("issuer", name, "demo-node", &format!("IP:{}", cluster.addresses.of_node(0)), TWENTY_DAYS)?;
    pki.mount(name, &cluster.folder.join("mounted").join(POD), &["issuer"], &[anchor])
}

/// `want` has the access for each port. The cluster has no ACLs, so only a super user may read a node's configuration.
fn expect_access(context: &CaseContext<'_>, cluster: &TestCluster, name: &str, want: &[(u16, Access)]) -> Result<()> {
    let client = KraftletClient::read(&context.folder.join(name))?;
    let node_id = NodeId::try_from(0)?;
    for (port, want) in want {
        let address = cluster.node(POD)?.listener_at(*port)?;
        context.eventually(&format!("{name} of the sibling CA is {want:?} on port {port}"), || {
            let found = match client.query(&address, async |kafka| kafka.node_configs(node_id, &[]).await) {
                Ok(_) => Access::SuperUser,
                Err(error) if format!("{error:#}").contains("CLUSTER_AUTHORIZATION_FAILED") => Access::Unprivileged,
                Err(error) if format!("{error:#}").contains("TlsHandshakeFailed") => Access::Rejected,
                Err(error) => return Err(error),
            };
            ensure!(found == *want, "it is {found:?}");
            Ok(())
        })?;
    }
    Ok(())
}
