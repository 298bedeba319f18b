//! Runs each kubectl command of docs/runbooks.md while clients produce and consume.
//!
//! The case shows that the commands work as they are written. It does not cause the faults of the alerts, only the lines
//! that the commands look for in logs.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use regex::Regex;

use crate::cases::kubernetes::page_reader::{PageReader, split_page};
use crate::kubernetes::chart::ANONYMOUS_CLIENTS;
use crate::kubernetes::kafka::KafkaPods;

const POD: &str = "events-1";
const OTHER_POD: &str = "events-0";

/// The page has more. Fewer would mean that the pattern no longer finds them.
const MIN_COMMANDS: usize = 20;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[ANONYMOUS_CLIENTS])?;
    kafka.start_clients_of_signer()?;
    // So that the agent's container has a previous log.
    kafka.restart_agent(POD)?;
    kafka.expect_healthy()?;
    cause_refusal(kafka)?;
    cause_refused_eviction(kafka)?;

    let reader = PageReader::new(kafka)?;
    let (first, rest) = split_page("runbooks.md", "## KraftletSignerCaLost")?;
    let (without_ca, in_rotation) = rest.split_once("\n## ").context("no section follows")?;
    let mut done = BTreeSet::new();
    run_commands(kafka, &reader, &first, &mut done)?;
    kafka.stop_clients()?;

    let ca = format!("secret/{}.events", kafka.namespace);
    kafka.cluster.kubectl(&["annotate", &ca, "-n", "kraftlet-ca", "kraftlet.dev/rotate=now"])?;
    // The last stage would wait for the clients that have ended.
    let in_rotation = in_rotation.replace("--trusted-outside", "--trusted-outside --lock-out all");
    run_commands(kafka, &reader, &in_rotation, &mut done)?;

    kafka.cluster.kubectl(&["delete", &ca, "-n", "kraftlet-ca"])?;
    run_commands(kafka, &reader, without_ca, &mut done)?;
    kafka.context.verify_observed("the commands of the page were found", done.len() >= MIN_COMMANDS, done.len())
}

/// Runs each command that is not in `done`, in the order of the text.
fn run_commands(kafka: &KafkaPods<'_>, reader: &PageReader<'_>, text: &str, done: &mut BTreeSet<String>) -> Result<()> {
    let placeholder = Regex::new(r"<\w+>|\b[A-Z]{3,}\b")?;
    for found in Regex::new("`(kubectl [^`]+)`")?.captures_iter(text) {
        let command = &found[1];
        if !done.insert(command.to_owned()) {
            continue;
        }
        let filled = command
            .replace("-n kraftlet-system <pod>", "-n kraftlet-system deployment/kraftlet-webhook")
            .replace("<pod>", POD)
            .replace("<statefulset>", "events")
            .replace("<pod_name>", POD)
            .replace("<pod_namespace>", &kafka.namespace)
            .replace("<address>", &kafka.field("pod", POD, "{.status.podIP}")?);
        ensure!(!placeholder.is_match(&filled), "the case does not fill a placeholder of `{filled}`");

        kafka.context.eventually(command, || reader.run(&format!("set -o pipefail\n{filled}\n"), ""))?;
        if command.starts_with("kubectl delete") {
            kafka.expect_healthy()?;
        }
    }
    Ok(())
}

/// So that the webhook's log has a refusal.
fn cause_refusal(kafka: &KafkaPods<'_>) -> Result<()> {
    let patch = r#"{"data": {"cluster.yaml": "apiVersion: kraftlet.dev/v1\nmisspelt: true"}}"#;
    let patched = kafka.kubectl_with(&["patch", "configmap", "events", "-p", patch], "")?;
    kafka.context.verify_observed("the webhook refuses invalid settings", !patched.status.success(), patched.output())
}

/// So that the webhook's log names the pod. Its eviction is refused while another pod stops.
fn cause_refused_eviction(kafka: &KafkaPods<'_>) -> Result<()> {
    let old_uid = kafka.uid(OTHER_POD)?;
    kafka
        .context
        .eventually("another pod is evicted", || kafka.evict(OTHER_POD, "")?.require_success("the eviction"))?;
    let refused = kafka.evict(POD, "")?;
    kafka.context.verify_observed("the second eviction is refused", !refused.status.success(), refused.output())?;
    kafka.expect_replaced(OTHER_POD, &old_uid)
}
