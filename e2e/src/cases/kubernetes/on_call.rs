//! Faults in which a command must end with its cause, or `doctor` must print a cure that works: a signer that is cut off,
//! an in-place resize, an empty run folder, and pods that Kubernetes wrongly holds as not ready.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::cases::kubernetes::page_reader::PageReader;
use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::kubernetes::kafka::KafkaPods;

/// No client connects, and the nodes have just started.
const ROTATE: &str = "rotate-ca --quiet-period 1s";

/// For the start of the plugin and of `kubectl proxy` on a busy machine.
const START_SECONDS: u32 = 10;

/// Rejects the kubelet's corrections for the pods with the label `stuck`.
const READINESS_POLICY: &str = r#"
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: stuck}
spec:
  matchConstraints:
    objectSelector: {matchLabels: {stuck: "true"}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [pods/status]}]
  validations: [{expression: "object.status.conditions.all(c, c.type != 'Ready' || c.status != 'True')"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: stuck}
spec: {policyName: stuck, validationActions: [Deny]}
"#;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[])?;
    kafka.apply(READINESS_POLICY)?;
    let reader = PageReader::new(kafka)?;

    without_signer(kafka, &reader)?;
    resized_pod(kafka)?;
    empty_run_folder(kafka, &reader)?;
    stuck_readiness(kafka, &reader)
}

fn without_signer(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let host = &kafka.cluster.node.machine.host;
    let rule = rule_against_signer(kafka)?;
    host.run_script(&format!("iptables -t mangle -I {rule}"))?;

    // The short limits end before the agent's own, and the long ones after it.
    for (command, seconds) in [(ROTATE, 10), (ROTATE, 60), ("renew --all", 6), ("renew --all", 60)] {
        let limited = format!("timeout {} kubectl kraftlet {command} --timeout {seconds}s", seconds + START_SECONDS);
        reader
            .run(&format!("code=0; time {limited} || code=$?; [ $code = 1 ]\n"), "error: ...events-0...the signer")?;
    }

    host.run_script(&format!("iptables -t mangle -D {rule}"))?;
    reader.run(&format!("kubectl kraftlet {ROTATE} --timeout 5m\n"), "the CA is now")?;
    kafka.renew_all()?;
    kafka.expect_healthy()
}

fn rule_against_signer(kafka: &KafkaPods<'_>) -> Result<String> {
    let path = "-o=jsonpath={.items[*].status.podIP}";
    let pods = ["-n", SYSTEM_NAMESPACE, "get", "pods", "-l", "kraftlet.dev/component=signer", path];
    let signers = kafka.cluster.kubectl(&pods)?.trim().replace(' ', ",");
    Ok(format!("FORWARD -d {signers} -p tcp --dport 9643 -j DROP"))
}

fn resized_pod(kafka: &KafkaPods<'_>) -> Result<()> {
    let resources = json!({"requests": {"memory": "560Mi"}, "limits": {"memory": "560Mi"}});
    let patch = json!({"spec": {"containers": [{"name": "kafka", "resources": resources}]}});
    kafka.kubectl(&["patch", "pod", "events-1", "--subresource=resize", "--patch", &patch.to_string()])?;
    kafka.expect_findings(&["HeapExceedsLimit"])
}

fn empty_run_folder(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let pod = "events-1";
    let uid = kafka.uid(pod)?;
    // Only the agent's container can write the folder, and it has no shell.
    let agent = kafka.field("pod", pod, r#"{.status.initContainerStatuses[?(@.name=="kraftlet")].containerID}"#)?;
    let folder = format!("/proc/{}/root/run/kraftlet", kafka.cluster.process_of(&agent)?);
    kafka.cluster.node.machine.host.run_script(&format!("rm -r {folder}/*"))?;
    kafka.cluster.kill_container(&kafka.field("pod", pod, "{.status.containerStatuses[0].containerID}")?)?;
    kafka.restart_agent(pod)?;

    let cure = expect_first_finding(kafka, "PropertiesMissing", "run folder")?;
    reader.run(&format!("{cure} --timeout 5m\n"), "events-1: ready again")?;
    kafka.expect_replaced(pod, &uid)
}

/// Two earlier faults must not hide the cure: a failed renewal, and a Kafka that was killed on two nodes.
fn stuck_readiness(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    // The rule keeps this agent from clearing its own error.
    let host = &kafka.cluster.node.machine.host;
    let rule = format!("{} -s {}", rule_against_signer(kafka)?, kafka.field("pod", "events-0", "{.status.podIP}")?);
    host.run_script(&format!("iptables -t mangle -I {rule}"))?;
    reader.run("! kubectl kraftlet renew events-0 --wait --timeout 60s\n", "the signer")?;
    for pod in ["events-1", "events-2"] {
        kafka.cluster.kill_container(&kafka.field("pod", pod, "{.status.containerStatuses[0].containerID}")?)?;
    }
    kafka.expect_findings(&["KafkaEnded"])?;
    kafka.expect_ready()?;

    let patch = json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}}).to_string();
    let mut uids = Vec::new();
    for pod in &kafka.pods {
        uids.push(kafka.uid(pod)?);
        kafka.kubectl(&["label", "pod", pod, "stuck=true"])?;
        kafka.kubectl(&["patch", "pod", pod, "--subresource=status", "--patch", &patch])?;
    }
    // kube-state-metrics exports this number, and `alerts.test.yaml` has the alert for it.
    kafka.context.eventually("the StatefulSet has no ready replica", || {
        let ready = kafka.field("statefulset", "events", "{.status.readyReplicas}")?;
        ensure!(matches!(ready.trim(), "" | "0"), "it has {ready}");
        Ok(())
    })?;

    expect_first_finding(kafka, "PodNotReady", "do not restart this pod while the certificate source fails")?;
    let cure = kafka.context.eventually("a renewal on another node clears the error", || {
        kafka.expect_plugin_succeeds(&["renew", "events-1", "--wait"])?;
        let next = first_finding(kafka, "PodNotReady", "Kubernetes still reports the pod as not ready")?;
        ensure!(next.contains("rollout restart"), "it advises {next}");
        Ok(next)
    })?;
    host.run_script(&format!("iptables -t mangle -D {rule}"))?;
    reader.run(&format!("{cure}\nkubectl rollout status statefulset events --timeout=10m\n"), "restarted")?;
    kafka.pods.iter().zip(&uids).try_for_each(|(pod, uid)| kafka.expect_replaced(pod, uid))
}

/// Returns the next command of that finding, which must be critical.
fn expect_first_finding(kafka: &KafkaPods<'_>, reason: &str, cause: &str) -> Result<String> {
    kafka
        .context
        .eventually(&format!("the first finding of doctor is {reason}"), || first_finding(kafka, reason, cause))
}

fn first_finding(kafka: &KafkaPods<'_>, reason: &str, cause: &str) -> Result<String> {
    let report: Value = serde_json::from_str(&kafka.run_plugin(&["doctor", "-o", "json"])?.stdout)?;
    let first = &report["findings"][0];
    let has_cause = first["cause"].as_str().is_some_and(|found| found.contains(cause));
    ensure!(first["reason"] == reason && first["severity"] == "critical" && has_cause, "it is {first}");
    first["next"].as_str().map(str::to_owned).context("it has no next command")
}
