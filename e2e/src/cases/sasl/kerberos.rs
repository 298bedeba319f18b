//! Follows the recipe for Kerberos with MIT's KDC and a Java client. The case stands in for the kubelet, which expands `$(POD)`.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result};

use crate::cases::sasl::guide_node::{GuideNode, POD};
use crate::harness::case::CaseContext;
use crate::machine::conda::CondaEnvironment;
use crate::process::{ChildProcess, ProcessOutput, run_command};

pub(super) const KRB5: CondaEnvironment = CondaEnvironment { name: "krb5", packages: &["krb5=1.22"] };

const BROKER_HOST: &str = "events-0.events.kafka.svc.cluster.local";
const BOOTSTRAP_HOST: &str = "events-bootstrap.kafka.svc.cluster.local";

pub(super) fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut node = GuideNode::new(context)?;
    let _kdc = start_kdc(context, &node.cluster.addresses.of_node(1))?;

    let values = node.block("how-to/sasl.md#Kerberos", "yaml")?.replace("$(POD)", "events-0");
    node.add_values(&values.replace("valueFrom: {fieldRef: {fieldPath: metadata.name}}", "value: events-0"))?;
    context.note(node.init()?.require_success("kraftlet init")?.output());
    node.start_kafka()?;
    node.cluster.start_sidecar(POD)?;
    for topic in ["orders", "invoices"] {
        node.cluster.client()?.round_trip(topic, 10)?;
    }

    context.eventually("the recipe's user consumes its topic", || {
        consume(&node, BROKER_HOST, "orders")?.require_success("the client").map(drop)
    })?;
    for (host, topic, want) in
        [(BROKER_HOST, "invoices", "TopicAuthorizationException"), (BOOTSTRAP_HOST, "orders", "invalid credentials")]
    {
        let output = consume(&node, host, topic)?.output();
        context.verify_observed(&format!("{topic} at {host} gives {want}"), output.contains(want), &output)?;
    }
    Ok(())
}

/// Writes the files of the recipe's Secret, and the keytab of the user. The broker's keytab has the bootstrap name too.
fn start_kdc(context: &CaseContext<'_>, ip: &str) -> Result<ChildProcess> {
    let prefix = KRB5.find(&context.testbed.cache).context("MIT Kerberos is not installed")?;
    let folder = context.folder.join("kerberos");
    fs::create_dir(&folder)?;
    let config = format!(
        "[libdefaults]\ndefault_realm = EXAMPLE.COM\ndns_lookup_kdc = false\ndns_canonicalize_hostname = false\n\
         [realms]\nEXAMPLE.COM = {{\nkdc = {ip}:8888\nkdc_listen = {ip}:8888\nkdc_tcp_listen = {ip}:8888\n\
         database_name = {folder}/database\nkey_stash_file = {folder}/stash\n}}\n\
         [dbmodules]\ndb_module_dir = {prefix}/lib/krb5/plugins/kdb\n[logging]\ndefault = STDERR\n",
        folder = folder.display(),
        prefix = prefix.display(),
    );
    fs::write(folder.join("krb5.conf"), config)?;

    let program = |name: &str| {
        let mut command = Command::new(prefix.join("sbin").join(name));
        command.envs(["KRB5_CONFIG", "KRB5_KDC_PROFILE"].map(|variable| (variable, folder.join("krb5.conf"))));
        command.current_dir(&folder);
        command
    };
    context.run(program("kdb5_util").args(["create", "-s", "-P", "secret"]))?;
    for principal in [format!("kafka/{BROKER_HOST}"), format!("kafka/{BOOTSTRAP_HOST}"), "billing".to_owned()] {
        let keytab = format!("{}.keytab", principal.split('/').next().unwrap_or_default());
        context.run(program("kadmin.local").args(["addprinc", "-randkey", &principal]))?;
        context.run(program("kadmin.local").args(["ktadd", "-k", &keytab, &principal]))?;
    }
    ChildProcess::start("the KDC", program("krb5kdc").arg("-n"), &folder.join("kdc.log"))
}

/// The client knows the broker by the name `host`, and requests a ticket for that name.
fn consume(node: &GuideNode, host: &str, topic: &str) -> Result<ProcessOutput> {
    let folder = node.cluster.folder.join("kerberos");
    fs::write(folder.join("hosts"), format!("{} {host}\n", node.cluster.node(POD)?.host()?))?;
    let folder = folder.display();
    let login = format!(
        "security.protocol=SASL_SSL\nsasl.mechanism=GSSAPI\nsasl.kerberos.service.name=kafka\n\
         sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true \
         keyTab=\"{folder}/billing.keytab\" principal=\"billing@EXAMPLE.COM\";\n"
    );
    let port = format!(":{}", node.port("TICKET")?);
    let client = node.cluster.client_with(|written| written.replace(":9092", &port) + &login)?;

    let mut java = node.cluster.release.program("ClusterClient");
    let options = format!("-Djava.security.krb5.conf={folder}/krb5.conf -Djdk.net.hosts.file={folder}/hosts");
    run_command(java.env("JAVA_TOOL_OPTIONS", options).arg(client.properties).args(["consume", topic, "10"]))
}
