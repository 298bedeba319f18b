//! Upgrades a cluster of 0.8.0 under traffic. Before that, three strangers read its records, and afterwards none does.

use std::fs;

use anyhow::Result;
use serde_json::json;

use crate::cases::sasl::guide_node::GuideNode;
use crate::harness::case::CaseContext;
use crate::openssl::{KeyFormat, OpensslPki, TWENTY_DAYS};
use crate::testbed::earlier_release::EarlierRelease;
use crate::workload::Workload;

const EARLIER_COMMIT: &str = "4d037e32";

const TOPIC: &str = "orders";
const RECORDS: u32 = 10;

/// KEYLESS has no address of the provider's keys.
const VALUES: &str = r#"
extraListeners:
- {name: COMPANY, port: 9096, for: [clients], certificate: company}
- {name: LOGIN, port: 9097, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [PLAIN]}
- {name: KEYLESS, port: 9099, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [OAUTHBEARER]}
- {name: PARTIAL, port: 9100, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [OAUTHBEARER]}
settings:
  superUsers: ["User:admin", "User:shop", "User:CN=billing", "User:analytics"]
  certificates:
    company: {source: {localCa: {folder: /etc/ca}}, trust: [/etc/pki/root.crt]}
  properties:
    all:
      listener.name.login.plain.sasl.jaas.config: >-
        org.apache.kafka.common.security.plain.PlainLoginModule required user_shop="k3Vq0sLx" user_admin="$(ADMIN_PASSWORD)";
      listener.name.keyless.oauthbearer.sasl.jaas.config: org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;
"#;

const UNSIGNED_LOGIN: &str = "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\nsasl.jaas.config=\
    org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"CN=demo-node\";\n";

pub(super) fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut node = GuideNode::with_replicas(context, 3)?;
    let earlier = EarlierRelease::build(&context.testbed.cache, EARLIER_COMMIT, &context.folder.join("build.log"))?;
    let current = std::mem::replace(&mut node.cluster.programs.kraftlet, earlier.kraftlet);
    start_cluster(context, &mut node)?;
    check_clients(context, &node, true)?;

    let with_token = node.block("how-to/sasl.md#OAuth", "properties")?;
    let workloads = [
        start_workload(&node, "COMPANY", &certificate_login(context, "billing"))?,
        start_workload(&node, "TOKEN", &with_token)?,
    ];

    node.cluster.programs.kraftlet = current;
    for pod in node.cluster.pods().iter().rev() {
        node.cluster.stop_pod(pod)?;
        start_pod(context, &mut node, pod)?;
        node.cluster.wait_for_all_brokers()?;
        for topic in ["COMPANY", "TOKEN"] {
            node.cluster.client()?.wait_in_sync(topic)?;
        }
    }

    for workload in workloads {
        let (summary, _) = workload.stop()?;
        context.note(summary.lines());
        context.verify_that("no request has failed", summary.verify())?;
    }
    check_clients(context, &node, false)
}

fn start_cluster(context: &CaseContext<'_>, node: &mut GuideNode) -> Result<()> {
    let pki = OpensslPki::new(&context.folder.join("pki"), KeyFormat::EcPkcs8)?;
    pki.root("root")?;
    for name in ["billing", "demo-node"] {
        pki.leaf("root", name, name, "", TWENTY_DAYS)?;
        let keystore = pki.pkcs8(&pki.key(name))? + &pki.certificates(&[name])?;
        fs::write(context.folder.join(format!("{name}.pem")), keystore)?;
    }

    // 0.8.0 accepts unsigned tokens only with a formatted disk.
    node.cluster.init_all()?;

    let of_guide = node.block("how-to/sasl.md#OAuth", "yaml")?;
    node.add_values(&of_guide)?;
    node.add_values(&node.localized(VALUES))?;
    add_partial_listener(node);

    for pod in node.cluster.pods() {
        start_pod(context, node, &pod)?;
    }
    node.cluster.wait_for_all_brokers()?;
    node.cluster.client()?.round_trip(TOPIC, RECORDS)?;
    node.settings["formed"] = json!(true);
    Ok(())
}

/// PARTIAL has the properties of the guide, without its two classes.
fn add_partial_listener(node: &mut GuideNode) {
    let properties = &mut node.settings["properties"]["all"];
    for (key, value) in properties.as_object().cloned().unwrap_or_default() {
        if let Some(key) = key.strip_prefix("listener.name.token.").filter(|key| !key.ends_with(".class")) {
            properties[format!("listener.name.partial.{key}")] = value;
        }
    }
}

fn start_pod(context: &CaseContext<'_>, node: &mut GuideNode, pod: &str) -> Result<()> {
    context.note(node.init_pod(pod)?.require_success("kraftlet init")?.output());
    node.cluster.start_sidecar(pod)?;
    node.launch_kafka(pod)
}

/// Its topic has the name of the listener.
fn start_workload(node: &GuideNode, listener: &str, login: &str) -> Result<Workload> {
    let port = format!(":{}", node.port(listener)?);
    let client = node.cluster.client_with(|written| written.replace(":9092", &port) + login)?;
    let properties = node.cluster.folder.join(format!("{listener}.properties"));
    fs::copy(client.properties, &properties)?;
    Workload::on_topic(&node.cluster.folder, node.token_client("LoadClient"), &properties, listener, 20)
}

fn check_clients(context: &CaseContext<'_>, node: &GuideNode, admits_strangers: bool) -> Result<()> {
    for (client, listener, login, want) in [
        ("an unsigned token", "PARTIAL", UNSIGNED_LOGIN.to_owned(), admits_strangers),
        ("an unsigned token", "KEYLESS", UNSIGNED_LOGIN.to_owned(), admits_strangers),
        ("the placeholder", "LOGIN", plain_login("admin", "$(ADMIN_PASSWORD)"), admits_strangers),
        ("a real password", "LOGIN", plain_login("shop", "k3Vq0sLx"), true),
        ("the nodes' name from the company", "COMPANY", certificate_login(context, "demo-node"), admits_strangers),
        ("another name from the company", "COMPANY", certificate_login(context, "billing"), true),
    ] {
        let port = format!(":{}", node.port(listener)?);
        let result =
            node.cluster.client_with(|written| written.replace(":9092", &port) + &login)?.consume(TOPIC, RECORDS);

        let error = result.err().map(|error| format!("{error:#}")).unwrap_or_default();
        let is_refused = error.contains("AuthenticationException") || error.contains("AuthorizationException");
        let claim = format!("{client} reads the records on {listener}: {want}");
        context.verify_observed(&claim, if want { error.is_empty() } else { is_refused }, &error)?;
    }

    if admits_strangers {
        return Ok(());
    }
    context.verify("a valid token logs in on PARTIAL", node.connect("PARTIAL")?.bearer(&node.issuer.valid_token()?)?)
}

fn plain_login(user: &str, password: &str) -> String {
    format!(
        "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config=\
         org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{user}\" password=\"{password}\";\n"
    )
}

fn certificate_login(context: &CaseContext<'_>, name: &str) -> String {
    format!("ssl.keystore.location={}/{name}.pem\n", context.folder.display())
}
