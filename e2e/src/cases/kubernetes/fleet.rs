//! 2,000 pods in 100 namespaces, on the real API server. No container of them runs: the case does the work of their
//! kubelets. It requests a pod certificate for each pod, and reports the pods as running.

use std::time::Instant;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::kubernetes::MemoryUse;
use crate::kubernetes::kafka::KafkaPods;
use crate::process::run_command;
use crate::wait;

const NAMESPACES: usize = 100;
const PODS: usize = 20 * NAMESPACES;
const NODE: &str = "simulated";
const COMPONENTS: [&str; 2] = ["webhook", "signer"];

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.apply(include_str!("../../../kubernetes/fleet-system.yaml"))?;
    let cluster = include_str!("../../../kubernetes/fleet-cluster.yaml");
    let clusters: String =
        (0..NAMESPACES).map(|number| cluster.replace("NAMESPACE", &format!("fleet-{number}"))).collect();
    measure(kafka, "admitted", || {
        send(kafka, &["create"], &clusters)?;
        wait_for_all(kafka, "pods", "{.metadata.annotations.kraftlet\\.dev/injected}")
    })?;
    let pods = kafka.cluster.kubectl(&["get", "pods", "-A", "-l", "app=fleet", "-o", "json"])?;
    let pods: Value = serde_json::from_str(&pods)?;
    let pods = pods["items"].as_array().context("kubectl has printed no list")?;
    let requests = certificate_requests(kafka, pods)?;
    measure(kafka, "have a certificate", || {
        send(kafka, &["create"], &requests)?;
        wait_for_all(kafka, "podcertificaterequests", "{.status.notAfter}")
    })?;
    send(kafka, &["apply", "--server-side", "--subresource=status"], &pods.iter().map(running).collect::<String>())?;
    let started_at = Instant::now();
    let table = run_command(&mut kafka.plugin(&["status", "--all-namespaces"]))?.output();
    let seconds = started_at.elapsed().as_secs_f64();
    kafka.context.report(&format!("status --all-namespaces, while no agent responds: {seconds:.0} s\n"));
    let rows = table.lines().filter(|line| line.starts_with("fleet-")).count();
    kafka.context.verify_observed("the status has one row for each cluster", rows == NAMESPACES, table)?;
    for MemoryUse { pod_name, peak_mib, .. } in kafka.cluster.system_memory()? {
        kafka.context.report(&format!("{pod_name}: at most {peak_mib:.1} MiB\n"));
    }
    kafka.cluster.kubectl(&["delete", "namespaces,nodes,flowschemas", "-l", "app=fleet", "--wait=false"]).map(drop)
}

/// Reports the duration of `work`, and the requests that webhook and signer have sent meanwhile.
fn measure(kafka: &KafkaPods<'_>, result: &str, work: impl FnOnce() -> Result<()>) -> Result<()> {
    let (before, started_at) = (api_requests(kafka)?, Instant::now());
    work()?;
    let mut line = format!("{PODS} pods {result}: {:.0} s; API requests per pod", started_at.elapsed().as_secs_f64());
    for ((component, before), after) in COMPONENTS.iter().zip(before).zip(api_requests(kafka)?) {
        line += &format!(", {component} {:.2}", (after - before) / PODS as f64);
    }
    kafka.context.report(&(line + "\n"));
    Ok(())
}

/// By the FlowSchemas of fleet-system.yaml.
fn api_requests(kafka: &KafkaPods<'_>) -> Result<[f64; 2]> {
    let metrics = kafka.cluster.kubectl(&["get", "--raw", "/metrics"])?;
    Ok(COMPONENTS.map(|component| {
        let sample = format!("apiserver_flowcontrol_dispatched_requests_total{{flow_schema=\"kraftlet-{component}\"");
        let line = metrics.lines().find(|line| line.starts_with(&sample));
        line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or_default()
    }))
}

fn send(kafka: &KafkaPods<'_>, command: &[&str], objects: &str) -> Result<()> {
    let arguments = [command, &["--validate=false", "-f", "-"]].concat();
    kafka.cluster.kubectl_with(&arguments, objects)?.require_success("kubectl").map(drop)
}

/// Waits until an object of this kind for each pod has the field.
fn wait_for_all(kafka: &KafkaPods<'_>, kind: &str, field: &str) -> Result<()> {
    let path = format!("jsonpath={{range .items[*]}}{field} {{end}}");
    kafka.context.eventually(&format!("{PODS} {kind} have {field}"), || {
        let found = kafka.cluster.kubectl(&["get", kind, "-A", "-l", "app=fleet", "-o", &path])?;
        let count = found.split_whitespace().count();
        wait::holds(count == PODS, || count.to_string())
    })
}

/// All requests have the same key.
fn certificate_requests(kafka: &KafkaPods<'_>, pods: &[Value]) -> Result<String> {
    let (request, node_uid) = (kafka.pki.stub_request("pod")?, kafka.field("node", NODE, "{.metadata.uid}")?);
    let of_pod = |pod: &Value| {
        let [namespace, name, uid] = ["namespace", "name", "uid"].map(|key| &pod["metadata"][key]);
        let object = json!({
            "apiVersion": "certificates.k8s.io/v1", "kind": "PodCertificateRequest",
            "metadata": {"namespace": namespace, "name": name, "labels": {"app": "fleet"}},
            "spec": {
                "signerName": "kraftlet.dev/kafka-node", "podName": name, "podUID": uid, "nodeName": NODE,
                // The signer checks only the name of the account.
                "serviceAccountName": "default", "serviceAccountUID": uid, "nodeUID": node_uid,
                "stubPKCS10Request": request,
            },
        });
        object.to_string()
    };
    Ok(pods.iter().map(of_pod).collect())
}

fn running(pod: &Value) -> String {
    let metadata = json!({"namespace": pod["metadata"]["namespace"], "name": pod["metadata"]["name"]});
    let sidecar = json!({"name": "kraftlet", "state": {"running": {}}});
    let status = json!({"phase": "Running", "initContainerStatuses": [sidecar]});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": status}).to_string()
}
