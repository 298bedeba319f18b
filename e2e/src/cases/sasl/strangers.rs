//! Takes access away in each way, for each kind of login. Afterwards neither a former user nor a stranger can do more than
//! before, and the other clients still work.
//!
//! `KRAFTLET_FAULT_BINARY` selects another binary, such as an earlier release.

use std::fs;

use anyhow::{Context, Result};
use kraftlet::base::Finding;
use kraftlet::cluster::{SettingsUpdate, parse_settings};
use serde_json::{Value, json};

use crate::cases::sasl::guide_node::{GuideNode, NODE_NAME, POD};
use crate::cases::sasl::issuer::TOKEN_PATH;
use crate::harness::case::CaseContext;
use crate::openssl::{KeyFormat, OpensslPki, TWENTY_DAYS};
use crate::wait;
use crate::workload::Workload;

#[derive(Debug, Clone, Copy)]
pub(super) struct StrangerCluster {
    pub release: &'static str,
    pub replicas: u32,
    pub reload: &'static str,
}

#[derive(Debug, Clone, Copy)]
enum Login {
    /// The name of a keystore, and the topic.
    Certificate(&'static str, &'static str),
    Plain(&'static str, &'static str),
    Scram(&'static str),
    ValidToken,
    TokenOfOtherIssuer,
    UnsignedToken,
}

const RECORDS: u32 = 10;
const PASSWORD: &str = "k3Vq0sLx";

/// Only Kafka's container would mount this folder.
const UNSEEN_REFERENCE: &str = "${dir:/etc/unseen:unseen}";

/// What is taken away, the listener, the login, and whether it works before and afterwards.
#[rustfmt::skip]
const TABLE: &[(&str, &str, Login, [bool; 2])] = &[
    ("nothing",                "COMPANY",  Login::Certificate("billing", "orders"),     [true, true]),
    ("nothing",                "COMPANY",  Login::Certificate("demo-node", "orders"),   [false, false]),
    ("nothing",                "INTERNAL", Login::Certificate("demo-node", "orders"),   [false, false]),
    ("the file in trust",      "PARTNER",  Login::Certificate("billing", "orders"),     [true, false]),
    ("the file in trust",      "PARTNER",  Login::Certificate("demo-node", "orders"),   [false, false]),
    ("one entry of several",   "COMPANY",  Login::Certificate("former", "orders"),      [true, false]),
    ("the last entry",         "COMPANY",  Login::Certificate("audit", "payments"),     [true, false]),
    ("the last entry",         "COMPANY",  Login::Certificate("billing", "payments"),   [false, false]),
    ("nothing",                "LOGIN",    Login::Plain("shop", PASSWORD),              [true, true]),
    ("nothing",                "LOGIN",    Login::Plain("shop", "wrong"),               [false, false]),
    ("nothing",                "LOGIN",    Login::Plain("dollar", "$ecret7x"),          [true, true]),
    ("nothing",                "LOGIN",    Login::Plain("braces", "Tr0ub${a:b}4"),      [true, true]),
    ("nothing",                "LOGIN",    Login::Plain("admin", "$(ADMIN_PASSWORD)"),  [false, false]),
    ("nothing",                "LOGIN",    Login::Plain("shell", "$ADMIN_PASSWORD"),    [false, false]),
    ("nothing",                "LOGIN",    Login::Plain("argo", "<path:kv/a#b>"),       [false, false]),
    ("nothing",                "LOGIN",    Login::Plain("jq", "null"),                  [false, false]),
    ("nothing",                "NODES",    Login::Plain("jq", "null"),                  [false, false]),
    ("the option",             "LOGIN",    Login::Plain("option", PASSWORD),            [true, false]),
    ("the variable",           "LOGIN",    Login::Plain("alice", PASSWORD),             [true, false]),
    ("the variable",           "LOGIN",    Login::Plain("alice", "${env:GONE}"),        [false, false]),
    ("the variable",           "LOGIN",    Login::Plain("part", "a-${env:GONE}"),       [false, false]),
    ("the key of the Secret",  "LOGIN",    Login::Plain("key", PASSWORD),               [true, false]),
    ("the key of the Secret",  "LOGIN",    Login::Plain("key", "${dir:/etc/users:key}"), [false, false]),
    ("the unseen folder",      "LOGIN",    Login::Plain("unseen", PASSWORD),            [true, false]),
    ("the unseen folder",      "LOGIN",    Login::Plain("unseen", UNSEEN_REFERENCE),    [false, false]),
    ("the variable",           "NODES",    Login::Plain("other", "${env:GONE}"),        [false, false]),
    // The nodes' own user is never rejected: they may all log in with that text.
    ("the variable",           "NODES",    Login::Plain("node", "${env:GONE}"),         [false, true]),
    // The credential stays in Kafka's metadata.
    ("the entry and its file", "SCRAM",    Login::Scram(PASSWORD),                      [true, true]),
    ("the entry and its file", "SCRAM",    Login::Scram(""),                            [false, false]),
    ("nothing",                "TOKEN",    Login::ValidToken,                           [true, true]),
    ("nothing",                "TOKEN",    Login::UnsignedToken,                        [false, false]),
    ("nothing",                "TOKEN",    Login::TokenOfOtherIssuer,                   [false, false]),
    ("the issuer's variable",  "ISSUER",   Login::ValidToken,                           [true, false]),
    ("the issuer's variable",  "ISSUER",   Login::TokenOfOtherIssuer,                   [false, false]),
    ("the keys' variable",     "KEYS",     Login::ValidToken,                           [true, false]),
    ("the keys' variable",     "KEYS",     Login::UnsignedToken,                        [false, false]),
];

const REMOVED_VARIABLES: [&str; 3] = [
    "GONE",
    "KAFKA_LISTENER_NAME_ISSUER_SASL_OAUTHBEARER_EXPECTED_ISSUER",
    "KAFKA_LISTENER_NAME_KEYS_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL",
];

const VALUES: &str = r#"
extraListeners:
- {name: NODES, port: 9094, for: [controllers], securityProtocol: SASL_SSL, saslMechanisms: [PLAIN]}
- {name: PARTNER, port: 9095, for: [clients], certificate: partner, allowSuperUsers: false}
- {name: COMPANY, port: 9096, for: [clients], certificate: company}
- {name: LOGIN, port: 9097, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [PLAIN]}
- {name: SCRAM, port: 9099, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}
env: [{name: STAYS, value: k3Vq0sLx}, {name: GONE, value: k3Vq0sLx}, {name: JQ, value: "null"}]
settings:
  scramUsers: [{name: reports, mechanism: SCRAM-SHA-512, passwordFile: /etc/users/reports}]
  certificates:
    company: {source: {localCa: {folder: /etc/ca}}, trust: [/etc/pki/root.crt]}
    partner: {source: {localCa: {folder: /etc/ca}}, trust: [/etc/pki/root.crt]}
  clients:
    allow:
    - {principal: "User:CN=billing", consume: [orders]}
    - {principal: "User:CN=former", consume: [orders]}
    - {principal: "User:CN=audit", consume: [payments]}
  properties:
    all:
      allow.everyone.if.no.acl.found: true
      config.providers: env,dir
      config.providers.env.class: org.apache.kafka.common.config.provider.EnvVarConfigProvider
      config.providers.dir.class: org.apache.kafka.common.config.provider.DirectoryConfigProvider
      listener.name.login.plain.sasl.jaas.config: >-
        org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" user_shop="${env:STAYS}"
        user_dollar="$ecret7x" user_braces="Tr0ub${a:b}4" user_admin="$(ADMIN_PASSWORD)" user_shell="$ADMIN_PASSWORD"
        user_option="k3Vq0sLx" user_alice="${env:GONE}" user_part="a-${env:GONE}" user_key="${dir:/etc/users:key}"
        user_unseen="${dir:/etc/unseen:unseen}" user_argo="<path:kv/a#b>" user_jq="${env:JQ}";
      listener.name.nodes.plain.sasl.jaas.config: >-
        org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="${env:GONE}"
        user_node="${env:GONE}" user_other="${env:GONE}" user_jq="${env:JQ}";
"#;

pub(super) fn run(context: &CaseContext<'_>, spec: StrangerCluster) -> Result<()> {
    let mut node = GuideNode::of_release(context, spec.release, spec.replicas)?;
    if let Some(binary) = std::env::var_os("KRAFTLET_FAULT_BINARY") {
        node.cluster.programs.kraftlet = binary.into();
    }
    node.settings["reload"] = json!(spec.reload);
    write_files(context)?;
    add_values(&mut node)?;
    start_cluster(context, &mut node)?;
    let mut wrong = wrong_rows(context, &node, false)?;

    let mut workloads = Vec::new();
    if spec.replicas > 1 {
        workloads.push(start_workload(&node, "COMPANY", &certificate_login(context, "billing"))?);
        workloads.push(start_workload(&node, "TOKEN", &node.block("how-to/sasl.md#OAuth", "properties")?)?);
    }
    take_access_away(context, &mut node)?;
    for pod in node.cluster.pods().iter().rev() {
        node.cluster.stop_pod(pod)?;
        // A new pod has no stores. The others stay, because the clients use one of them.
        fs::remove_dir_all(node.cluster.node(pod)?.run_folder().join("tls/partner"))?;
        start_pod(context, &mut node, pod)?;
        node.cluster.wait_for_all_brokers()?;
        for topic in ["COMPANY", "TOKEN"].iter().take(workloads.len()) {
            node.cluster.client()?.wait_in_sync(topic)?;
        }
    }
    for workload in workloads {
        let (summary, _) = workload.stop()?;
        context.note(summary.lines());
        context.verify_that("no request has failed", summary.verify())?;
    }

    wrong.extend(wrong_rows(context, &node, true)?);
    context.verify_observed("each login has the result of the table", wrong.is_empty(), wrong.join("\n"))?;
    if spec.reload == "engine" {
        let token = node.issuer.token_with("client_id", json!(NODE_NAME))?;
        context.verify("a token with the nodes' name is rejected", !node.connect("TOKEN")?.bearer(&token)?)?;
    }
    if needs_allowed_urls(&node) {
        let is_admitted = node.connect("FETCH")?.bearer(&node.issuer.valid_token()?)?;
        context.verify("a listener with a login handler and only variables admits a token", is_admitted)?;
    }

    node.cluster.stop_pod(POD)?;
    fs::remove_file(context.folder.join("pki/root.crt"))?;
    context.verify("init refuses a missing file of trust", node.init()?.code() == 64)
}

fn write_files(context: &CaseContext<'_>) -> Result<()> {
    let pki = OpensslPki::new(&context.folder.join("pki"), KeyFormat::EcPkcs8)?;
    pki.root("root")?;
    for name in ["billing", "former", "audit", "demo-node"] {
        pki.leaf("root", name, name, "", TWENTY_DAYS)?;
        let keystore = pki.pkcs8(&pki.key(name))? + &pki.certificates(&[name])?;
        fs::write(context.folder.join(format!("{name}.pem")), keystore)?;
    }
    for (folder, name) in [("users", "key"), ("users", "reports"), ("unseen", "unseen")] {
        fs::create_dir_all(context.folder.join(folder))?;
        fs::write(context.folder.join(folder).join(name), PASSWORD)?;
    }
    Ok(())
}

fn add_values(node: &mut GuideNode) -> Result<()> {
    node.add_values(&node.block("how-to/sasl.md#OAuth", "yaml")?)?;
    node.add_values(&node.localized(VALUES))?;
    // Each PLAIN user may read the records, so that only its login can fail.
    for (_, _, login, _) in TABLE {
        if let Login::Plain(user, _) = login
            && !node.settings["clients"].to_string().contains(&format!("\"User:{user}\""))
        {
            node.add_values(&format!(
                "settings: {{clients: {{allow: [{{principal: 'User:{user}', consume: [orders]}}]}}}}"
            ))?;
        }
    }

    add_token_listener(node, "ISSUER", 9100)?;
    add_token_listener(node, "KEYS", 9101)?;
    if !needs_allowed_urls(node) {
        return Ok(());
    }

    add_token_listener(node, "FETCH", 9102)?;
    let package = "org.apache.kafka.common.security.oauthbearer";
    let options = node.localized(r#"ssl.truststore.type="PEM" ssl.truststore.location="/etc/issuer/ca.crt""#);
    let jaas = format!(r#"{package}.OAuthBearerLoginModule required clientId="a" clientSecret="b" {options};"#);
    for (key, value) in [
        ("oauthbearer.sasl.jaas.config", jaas),
        ("oauthbearer.sasl.login.callback.handler.class", format!("{package}.OAuthBearerLoginCallbackHandler")),
        ("sasl.oauthbearer.token.endpoint.url", format!("{}{TOKEN_PATH}", node.provider_url)),
    ] {
        add_variable(node, "FETCH", key, &value)?;
    }
    // The list of the user has neither address.
    node.add_values("env: [{name: KAFKA_OPTS, value: '-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file:/own'}]")
}

fn needs_allowed_urls(node: &GuideNode) -> bool {
    !node.cluster.release.version.starts_with("3.")
}

/// It has the properties of the guide in variables, as from `envFrom`.
fn add_token_listener(node: &mut GuideNode, name: &str, port: u16) -> Result<()> {
    let listener = json!({"name": name, "port": port, "for": ["clients"], "securityProtocol": "SASL_SSL", "saslMechanisms": ["OAUTHBEARER"]});
    node.add_values(&json!({"extraListeners": [listener]}).to_string())?;
    for (key, value) in node.settings["properties"]["all"].as_object().cloned().unwrap_or_default() {
        if let Some((key, value)) = key.strip_prefix("listener.name.token.").zip(value.as_str()) {
            add_variable(node, name, key, value)?;
        }
    }
    Ok(())
}

fn add_variable(node: &mut GuideNode, listener: &str, key: &str, value: &str) -> Result<()> {
    let name = format!("KAFKA_LISTENER_NAME_{listener}_{}", key.to_uppercase().replace('.', "_"));
    node.add_values(&json!({"env": [{"name": name, "value": value}]}).to_string())
}

fn start_cluster(context: &CaseContext<'_>, node: &mut GuideNode) -> Result<()> {
    // If `init` accepts the company's CA there, it stays, and the table shows the effect.
    node.settings["certificates"]["node"]["trust"] = json!([node.localized("/etc/pki/root.crt")]);
    let output = node.init()?;
    context.note(output.output());
    if output.code() == 64 && output.output().contains("[SuperUsersFromOtherCa]") {
        node.settings["certificates"]["node"]["trust"] = json!([]);
    }

    for pod in node.cluster.pods() {
        start_pod(context, node, &pod)?;
    }
    node.cluster.wait_for_all_brokers()?;
    node.settings["formed"] = json!(true);
    for topic in ["orders", "payments"] {
        node.cluster.client()?.round_trip(topic, RECORDS)?;
    }
    context.eventually("the ACLs are applied", || {
        let is_open = admits(context, node, "COMPANY", Login::Certificate("billing", "payments"))?;
        wait::holds(!is_open, || "the topic is open".to_owned())
    })
}

fn take_access_away(context: &CaseContext<'_>, node: &mut GuideNode) -> Result<()> {
    let company = json!([node.localized("/etc/pki/root.crt")]);
    if node.settings["certificates"]["node"]["trust"] != company {
        let is_admitted = commit(node, |settings| settings["certificates"]["node"]["trust"] = company)?;
        context.verify("the rules refuse the company's CA in the nodes' trust", !is_admitted)?;
    }

    let is_admitted = commit(node, |settings| {
        remove_entry(settings, "User:CN=former");
        remove_entry(settings, "User:CN=audit");
        settings["certificates"]["partner"]["trust"] = json!([]);
        settings["scramUsers"] = json!([]);
        let line = &mut settings["properties"]["all"]["listener.name.login.plain.sasl.jaas.config"];
        *line = json!(line.as_str().unwrap_or_default().replace(&format!("user_option=\"{PASSWORD}\""), ""));
    })?;
    context.verify("they admit the other removals", is_admitted)?;

    let variables = node.env.as_array_mut().context("no variables")?;
    variables.retain(|variable| REMOVED_VARIABLES.iter().all(|name| variable["name"] != *name));
    fs::remove_file(context.folder.join("users/key"))?;
    fs::remove_file(context.folder.join("users/reports"))?;
    Ok(fs::remove_dir_all(context.folder.join("unseen"))?)
}

/// A stand-in for the webhook: makes the change if its rules admit it, and returns whether they do.
fn commit(node: &mut GuideNode, change: impl FnOnce(&mut Value)) -> Result<bool> {
    let mut changed = node.settings.clone();
    change(&mut changed);
    let before = parse_settings("before", node.settings.to_string().as_bytes())?;
    let now = parse_settings("now", changed.to_string().as_bytes())?;

    let update = SettingsUpdate {
        before: &before,
        now: &now,
        namespace: "default",
        is_of_chart: false,
        variables: &[].into(),
        time: std::time::SystemTime::now(),
    };
    let is_admitted = !update.findings().iter().any(Finding::is_refusal);
    if is_admitted {
        node.settings = changed;
    }
    Ok(is_admitted)
}

fn remove_entry(settings: &mut Value, principal: &str) {
    if let Value::Array(entries) = &mut settings["clients"]["allow"] {
        entries.retain(|entry| entry["principal"] != principal);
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

/// Notes all rows, and returns those with another result than that of the table.
fn wrong_rows(context: &CaseContext<'_>, node: &GuideNode, is_removed: bool) -> Result<Vec<String>> {
    if is_removed {
        context.eventually("the ACLs are withdrawn", || {
            let has_right = admits(context, node, "COMPANY", Login::Certificate("former", "orders"))?;
            wait::holds(!has_right, || "the former client reads".to_owned())
        })?;
    }

    let mut wrong = Vec::new();
    for (removed, listener, login, [before, after]) in TABLE {
        // Without kraftlet's jar, only a warning covers a folder that `init` does not see.
        let is_unprotected = node.settings["reload"] != "engine" && matches!(login, Login::Plain(_, UNSEEN_REFERENCE));
        let want = if is_removed { *after || is_unprotected } else { *before };

        let is_admitted = admits(context, node, listener, *login)?;
        let time = if is_removed { "after" } else { "before" };
        let row = format!("{time} the removal of {removed}: {listener} admits {login:?}: {is_admitted}");
        context.note(&row);
        if is_admitted != want {
            wrong.push(row);
        }
    }
    Ok(wrong)
}

/// Whether the client reads the records. For those that Kafka's client cannot be, and at a controller, whether it logs in.
fn admits(context: &CaseContext<'_>, node: &GuideNode, listener: &str, login: Login) -> Result<bool> {
    let issuer = &node.issuer;
    match login {
        Login::Certificate(name, topic) => reads(node, listener, &certificate_login(context, name), topic),
        Login::Plain(user, password) if listener == "NODES" => node.connect(listener)?.plain(user, password),
        Login::Plain(user, password) => reads(node, listener, &plain_login(user, &node.localized(password)), "orders"),
        Login::Scram(password) => node.connect(listener)?.scram("reports", password),
        Login::ValidToken => node.connect(listener)?.bearer(&issuer.valid_token()?),
        Login::TokenOfOtherIssuer => node.connect(listener)?.bearer(&issuer.token_with("iss", json!("other"))?),
        Login::UnsignedToken => node.connect(listener)?.bearer(&issuer.unsigned_token()),
    }
}

fn reads(node: &GuideNode, listener: &str, login: &str, topic: &str) -> Result<bool> {
    let server = format!("bootstrap.servers={}:{}\n", node.cluster.node(POD)?.host()?, node.port(listener)?);
    let Err(error) = node.cluster.client_with(|written| written + &server + login)?.consume(topic, RECORDS) else {
        return Ok(true);
    };
    let text = format!("{error:#}");
    let is_refused = text.contains("AuthenticationException") || text.contains("AuthorizationException");
    if is_refused { Ok(false) } else { Err(error) }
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
