//! The Secret of the CA leaks in each stage of a rotation. After one `rotate-ca --lock-out all`, no node accepts a
//! certificate of any key in the copy. The cluster has the SASL listener of the guide, which no client uses.

use std::fs;

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::cases::kubernetes::rotation_benchmark::{ROTATE_CA, restart_signer};
use crate::kubernetes::kafka::KafkaPods;
use crate::openssl::TWENTY_DAYS;
use crate::process::{output_of, run_command};
use crate::wait;

const LOGIN: &str = "extraListeners:
- {name: LOGIN, port: 9095, for: [clients], securityProtocol: SASL_SSL, saslMechanisms: [SCRAM-SHA-512]}";

const CA_NAMESPACE: &str = "--namespace=kraftlet-ca";
const NO_CERTIFICATE: &str = "(no certificate)";
const TOPIC: &str = "payroll";

/// In the output of `openssl s_client`.
const ACCEPTED: &str = "CONNECTION ESTABLISHED";
const REFUSED: &str = "alert certificate unknown";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[LOGIN])?;
    hide_topic(kafka)?;

    let listed = kafka.expect_plugin_succeeds(&["clients"])?.output();
    kafka.context.verify_observed("the agents are no clients", !listed.contains(NO_CERTIFICATE), listed)?;
    kafka.expect_plugin_succeeds(&ROTATE_CA)?;

    leak(kafka, "idle", &["tls"])?;

    wait_in_stage(kafka, "stage 1", &[])?;
    pass_a_day(kafka)?;
    leak(kafka, "stage-1", &["tls", "next"])?;

    wait_in_stage(kafka, "stage 1", &[])?;
    annotate(kafka, "next-trusted-since=2000-01-01T00:00:00Z")?;
    kafka.context.eventually("the next CA signs", || ca_file(kafka, "old.key"))?;
    leak(kafka, "stage-2", &["tls", "old"])?;

    wait_in_stage(kafka, "stage 1", &[])?;
    wait_in_stage(kafka, "stage 3", &["--trusted-outside"])?;
    leak(kafka, "stage-3", &["tls", "old"])?;

    keep_prepared_ca(kafka)?;
    list_client_on_loopback(kafka)
}

fn hide_topic(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.run_tool("events-0", "topics", &format!("--create --topic {TOPIC} --replica-assignment 1"))?;
    kafka.context.eventually("the plugin shows its name", || {
        let status = kafka.run_plugin(&["status", "events-1", "-o", "json"])?.stdout;
        wait::holds(status.contains(&format!("1 partition ({TOPIC}-0): the only replica")), || status)
    })?;

    let mut responses = String::new();
    for pod in &kafka.pods {
        let ip = kafka.field("pod", pod, "{.status.podIP}")?;
        for path in ["", "v1/status", "v1/safe-to-stop", "v1/safe-to-remove", "readyz?verbose", "metrics"] {
            let mut curl = kafka.cluster.node.machine.host.command("curl");
            responses += &output_of(curl.args(["-sS", "--max-time", "30", &format!("http://{ip}:9640/{path}")]))?;
        }
    }
    let named =
        Vec::from_iter(responses.lines().filter(|line| line.contains(TOPIC) || line.contains("CN=events-node")));
    kafka.context.verify_observed("port 9640 names no topic and no principal", named.is_empty(), named.join("\n"))?;
    kafka.context.verify("it counts the partition", responses.contains("1 partition: the only replica"))
}

/// With this quiet period, the command waits for clients that it may not know.
fn wait_in_stage(kafka: &KafkaPods<'_>, stage: &str, flags: &[&str]) -> Result<()> {
    restart_signer(kafka)?;
    kafka.context.eventually(&format!("the command waits for clients in {stage}"), || {
        let output = kafka.run_plugin(&[&["rotate-ca", "--quiet-period=5h", "--timeout=10s"], flags].concat())?.stderr;
        wait::holds(output.contains(stage) && output.contains(": waiting for unknown ["), || output)
    })
}

fn pass_a_day(kafka: &KafkaPods<'_>) -> Result<()> {
    let before = next_signs_at(kafka)?;
    annotate(kafka, &format!("next-trusted-since={:.0}", Timestamp::now() - SignedDuration::from_hours(25)))?;
    kafka.context.eventually("after a day, the signer still waits", || {
        let after = next_signs_at(kafka)?;
        wait::holds(Timestamp::now() < after && after < before, || after.to_string())
    })
}

fn next_signs_at(kafka: &KafkaPods<'_>) -> Result<Timestamp> {
    let policy = kafka.field("configmap", "kraftlet-trust", r"{.data.events\.policy\.json}")?;
    let policy: Value = serde_json::from_str(&policy)?;
    Ok(policy["caStatus"]["succession"]["nextSignsAt"].as_str().context("there is no next CA")?.parse()?)
}

/// `cas` are those in the Secret, by the names of their files.
fn leak(kafka: &KafkaPods<'_>, stage: &str, cas: &[&str]) -> Result<()> {
    for ca in cas {
        issue(kafka, &format!("{stage}-{ca}"), ca)?;
        expect_everywhere(kafka, &format!("{stage}-{ca}"), ACCEPTED)?;
    }
    kafka.expect_plugin_succeeds(&["rotate-ca", "--lock-out=all", "--timeout=10m"])?;
    for ca in cas {
        expect_everywhere(kafka, &format!("{stage}-{ca}"), REFUSED)?;
    }
    issue(kafka, &format!("after-{stage}"), "tls")?;
    expect_everywhere(kafka, &format!("after-{stage}"), ACCEPTED)?;
    kafka.expect_healthy()
}

fn keep_prepared_ca(kafka: &KafkaPods<'_>) -> Result<()> {
    wait_in_stage(kafka, "stage 1", &[])?;
    issue(kafka, "prepared", "next")?;
    let printed = kafka.expect_plugin_succeeds(&["rotate-ca", "--lock-out=all", "--trusted-outside"])?.stdout;
    let is_announced = printed.lines().last().is_some_and(|line| line.contains("existed before this command"));
    kafka.context.verify_observed("the last line says that an existing key signs", is_announced, &printed)?;
    expect_everywhere(kafka, "prepared", ACCEPTED)
}

/// openssl stands in for a proxy in the pod.
fn list_client_on_loopback(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.context.eventually("a client on loopback is listed", || {
        run_command(kafka.command_in_pod("events-0", "openssl")?.args(["s_client", "-connect", "127.0.0.1:9095"]))?;
        let listed = kafka.run_plugin(&["clients"])?.stdout;
        wait::holds(listed.lines().any(|line| line.contains(NO_CERTIFICATE) && line.contains("127.0.0.1")), || {
            listed.clone()
        })
    })
}

fn ca_secret(kafka: &KafkaPods<'_>) -> String {
    format!("secret/{}.events", kafka.namespace)
}

fn annotate(kafka: &KafkaPods<'_>, annotation: &str) -> Result<()> {
    let annotation = format!("kraftlet.dev/{annotation}");
    kafka.cluster.kubectl(&["annotate", "--overwrite", CA_NAMESPACE, &ca_secret(kafka), &annotation]).map(drop)
}

fn ca_file(kafka: &KafkaPods<'_>, name: &str) -> Result<Vec<u8>> {
    let secret: Value =
        serde_json::from_str(&kafka.cluster.kubectl(&["get", CA_NAMESPACE, &ca_secret(kafka), "-o=json"])?)?;
    Ok(BASE64_STANDARD.decode(secret["data"][name].as_str().with_context(|| format!("the Secret has no {name}"))?)?)
}

/// Copies a CA from the Secret, and issues a certificate of the nodes' super user with it.
fn issue(kafka: &KafkaPods<'_>, name: &str, ca: &str) -> Result<()> {
    let copy = format!("ca-of-{name}");
    fs::write(kafka.pki.certificate(&copy), ca_file(kafka, &format!("{ca}.crt"))?)?;
    fs::write(kafka.pki.key(&copy), ca_file(kafka, &format!("{ca}.key"))?)?;
    kafka.pki.leaf(&copy, name, "events-node", "", TWENTY_DAYS)
}

/// Unlike Java, openssl also sends a certificate whose CA the listener does not name. In TLS 1.2, its handshake ends
/// only after the listener has checked that certificate.
fn expect_everywhere(kafka: &KafkaPods<'_>, name: &str, want: &str) -> Result<()> {
    for pod in &kafka.pods {
        let mut client = kafka.command_in_pod(pod, "openssl")?;
        client.args(["s_client", "-brief", "-tls1_2", "-connect", "127.0.0.1:9092"]);
        let found =
            run_command(client.arg("-cert").arg(kafka.pki.certificate(name)).arg("-key").arg(kafka.pki.key(name)))?;
        kafka.context.verify_observed(
            &format!("{name} at {pod}: {want}"),
            found.stderr.contains(want),
            found.output(),
        )?;
    }
    Ok(())
}
