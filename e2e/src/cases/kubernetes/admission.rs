//! The webhook must admit valid objects, and reject invalid ones with an exact message. Objects that do not use
//! kraftlet must not depend on it. Admission policies must make the same changes without a webhook.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::manifests::{document, injected_fields};
use crate::openssl::TWENTY_DAYS;
use crate::repository;
use crate::wait;

pub(super) fn webhook_and_policies(kafka: &mut KafkaPods<'_>) -> Result<()> {
    webhook(kafka)?;
    admission_policies(kafka)
}

pub(super) fn webhook(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.cluster.kubectl(&["label", "namespace", &kafka.namespace, "pod-security.kubernetes.io/warn=restricted"])?;
    for example in fs::read_dir(repository().join("manifests/examples"))? {
        let example = example?;
        // The examples for Argo CD, Flux and a company's CA have only objects of other tools.
        if !["argo-cd", "company-ca", "flux"].iter().any(|tool| example.file_name() == *tool) {
            expect_example_admitted(kafka, &example.file_name().to_string_lossy())?;
        }
    }
    let example = example_with_secret(kafka)?;
    let (stateful_set, settings) = (document(&example, "StatefulSet")?, document(&example, "ConfigMap")?);
    settings_and_stateful_sets(kafka, &stateful_set, &settings)?;

    kafka.pki.root("ca")?;
    kafka.create_node_leaf("ca", "node", TWENTY_DAYS)?;
    kafka.write_leaf_secret("node", "node", &["ca"])?;
    kafka.apply(&stateful_set)?;
    expect_same_as_inject(kafka, &example, "the webhook")?;
    scaling_down(kafka, &stateful_set)?;
    kafka.kill_pods()?;
    changed_sidecar_is_repaired(kafka, &example)?;
    webhook_unavailable(kafka, &stateful_set)
}

fn example_with_secret(kafka: &KafkaPods<'_>) -> Result<String> {
    kafka.cluster.kubectl(&["kustomize", &repository().join("e2e/kubernetes/admission").display().to_string()])
}

fn expect_example_admitted(kafka: &KafkaPods<'_>, name: &str) -> Result<()> {
    let folder = repository().join("manifests/examples").join(name);
    let manifests = kafka.cluster.kubectl(&["kustomize", &folder.display().to_string()])?;
    let finished = kafka.kubectl_with(&["apply", "--dry-run=server", "-f", "-"], &manifests)?;
    let admitted = finished.status.success() && !finished.output().contains("would violate");
    let claim = format!("manifests/examples/{name} is admitted with Pod Security level restricted");
    kafka.context.verify_observed(&claim, admitted, finished.output())
}

fn expect_rejected(kafka: &KafkaPods<'_>, object: &str, manifest: &str, message: &str) -> Result<()> {
    let finished = kafka.kubectl_with(&["apply", "-f", "-"], manifest)?;
    let rejected = !finished.status.success() && finished.output().contains(message);
    kafka.context.verify_observed(&format!("{object} is rejected with {message:?}"), rejected, finished.output())
}

/// Replaces the lines that start with `start`, and keeps their indentation. Fails if there is no such line, because
/// that is a mistake in the case.
fn with_replaced_line(manifest: &str, start: &str, replacement: &str) -> Result<String> {
    ensure!(manifest.lines().any(|line| line.trim_start().starts_with(start)), "no line starts with {start:?}");
    let lines = manifest.lines().map(|line| match line.split_once(start) {
        Some((indent, _)) if indent.trim().is_empty() => format!("{indent}{replacement}\n"),
        _ => format!("{line}\n"),
    });
    Ok(lines.collect())
}

fn settings_and_stateful_sets(kafka: &KafkaPods<'_>, stateful_set: &str, settings: &str) -> Result<()> {
    let misspelt = with_replaced_line(settings, "kafkaVersion:", "kafkaversion: 4.4.0")?;
    // The message starts with line and column.
    expect_rejected(kafka, "an unknown setting", &misspelt, "cluster.yaml:5:1: ")?;
    let finished = kafka.kubectl_with(&["apply", "-f", "-"], stateful_set)?;
    let warned = finished.status.success() && finished.output().contains("Warning: there is no ConfigMap events");
    let claim = "a StatefulSet without its settings is admitted with a warning";
    kafka.context.verify_observed(claim, warned, finished.output())?;
    kafka.context.eventually("its pods are rejected, and an Event has the reason", || {
        let events = kafka.list("events")?;
        let failed = events.iter().filter(|event| event["reason"] == "FailedCreate");
        let messages: Vec<&str> = failed.filter_map(|event| event["message"].as_str()).collect();
        let named = messages.iter().any(|message| message.contains("there is no ConfigMap events"));
        wait::holds(named, || format!("{messages:?}"))
    })?;
    kafka.kill_pods()?;
    kafka.apply(settings)?;
    let other_id = with_replaced_line(settings, "clusterId:", "clusterId: AAAAzSbHQm6oXGrJv8mYmA/")?;
    expect_rejected(kafka, "a changed cluster id", &other_id, "can never change")?;
    let quoted = with_replaced_line(&other_id, "apiVersion: kraftlet.dev/v1", "apiVersion: \"kraftlet.dev/v1\"")?;
    expect_rejected(kafka, "a changed cluster id after a quoted apiVersion", &quoted, "can never change")?;
    let four = with_replaced_line(stateful_set, "replicas: 3", "replicas: 4")?;
    expect_rejected(kafka, "a fourth replica of a StatefulSet of voters", &four, "the settings determine the voters")?;
    let unknown = with_replaced_line(stateful_set, "- image:", "- image: localhost/mine:1")?;
    let unknown = with_replaced_line(&unknown, "runAsUser:", "")?;
    expect_rejected(kafka, "an unknown image", &unknown, "has no known profile")?;
    let service = with_replaced_line(stateful_set, "serviceName:", "serviceName: kafka")?;
    expect_rejected(kafka, "a StatefulSet with another Service", &service, "the names of its pods would not resolve")
}

fn scaling_down(kafka: &KafkaPods<'_>, stateful_set: &str) -> Result<()> {
    let message = "its pool in the settings has 3";
    let two = with_replaced_line(stateful_set, "replicas: 3", "replicas: 2")?;
    expect_rejected(kafka, "a StatefulSet with fewer replicas than before", &two, message)?;
    for replicas in ["--replicas=2", "--replicas=0"] {
        let finished = kafka.kubectl_with(&["scale", "statefulset", "events", replicas], "")?;
        let rejected = !finished.status.success() && finished.output().contains(message);
        kafka.context.verify_observed(&format!("kubectl scale {replicas} is rejected"), rejected, finished.output())?;
    }
    kafka.kubectl(&["annotate", "statefulset", "events", "kraftlet.dev/accept=ReplicasBelowSettings"])?;
    let scaled = kafka.kubectl(&["scale", "statefulset", "events", "--replicas=0"]);
    kafka.context.verify_that("with the annotation, kubectl scale is admitted", scaled).map(drop)
}

/// The objects that `kraftlet inject` prints, as a list in JSON.
fn injected_objects(kafka: &KafkaPods<'_>, example: &str) -> Result<String> {
    // `kubectl apply --dry-run` of 1.30 would print the objects that exist in the cluster.
    let create = ["create", "--dry-run=client", "-o", "json", "-f", "-"];
    let finished = kafka.kubectl_with(&create, &kafka.inject(example, &[])?)?;
    let printed = finished.require_success("kubectl create of the injected manifests")?.stdout;
    let items: Vec<Value> = serde_json::Deserializer::from_str(&printed).into_iter().collect::<Result<_, _>>()?;
    Ok(json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string())
}

/// Verifies that a new pod has the fields that `kraftlet inject` adds. `injector` is the subject of the claim.
fn expect_same_as_inject(kafka: &KafkaPods<'_>, example: &str, injector: &str) -> Result<()> {
    let get = ["get", "pod", "events-0", "-o", "json"];
    let pod = kafka.context.eventually("the pod events-0 exists", || kafka.kubectl(&get))?;
    let (found, want) = (injected_fields(&pod)?, injected_fields(&injected_objects(kafka, example)?)?);
    let claim = format!("{injector} adds the same fields as kraftlet inject");
    kafka.context.verify_observed(&claim, found == want, format_args!("found {found:#}\nwant {want:#}"))
}

/// Another webhook that uses an old version of the API can remove new fields of an injected sidecar. kraftlet's webhook
/// must add them again.
fn changed_sidecar_is_repaired(kafka: &KafkaPods<'_>, example: &str) -> Result<()> {
    let mut objects: Value = serde_json::from_str(&injected_objects(kafka, example)?)?;
    let items = objects["items"].as_array_mut().context("there is no list")?;
    let set = items.iter_mut().find(|one| one["kind"] == "StatefulSet").context("there is no StatefulSet")?;
    let sidecar = set.pointer_mut("/spec/template/spec/initContainers/1").and_then(Value::as_object_mut);
    let sidecar = sidecar.context("there is no sidecar")?;
    // The API server accepts a liveness probe only for a sidecar with restartPolicy.
    for key in ["restartPolicy", "livenessProbe"] {
        sidecar.remove(key).with_context(|| format!("the sidecar has no {key}"))?;
    }
    kafka.apply(&objects.to_string())?;
    expect_same_as_inject(kafka, example, "after restartPolicy was removed, the webhook")?;
    kafka.kill_pods()
}

fn pod_without_owner(annotations: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Pod\nmetadata:\n  name: lone\n  annotations: {{{annotations}}}\nspec:\n  \
         securityContext: {{runAsNonRoot: true, runAsUser: 1000, seccompProfile: {{type: RuntimeDefault}}}}\n  \
         containers:\n  - name: kafka\n    image: localhost/apache/kafka:4.4.0\n    imagePullPolicy: Never\n    \
         command: [/bin/busybox, sleep, \"1000\"]\n    volumeMounts: []\n    \
         securityContext: {{allowPrivilegeEscalation: false, capabilities: {{drop: [ALL]}}}}\n"
    )
}

/// Checks that a pod with kraftlet's annotations and without an owner is rejected with this message. Creates no pod.
fn check_pod_without_owner_rejected(kafka: &KafkaPods<'_>, message: &str) -> Result<()> {
    let pod = pod_without_owner("kraftlet.dev/inject: \"true\", kraftlet.dev/cluster: events");
    let finished = kafka.kubectl_with(&["create", "--dry-run=server", "-f", "-"], &pod)?;
    wait::holds(!finished.status.success() && finished.output().contains(message), || finished.output())
}

fn expect_webhook_available(kafka: &KafkaPods<'_>) -> Result<()> {
    let claim = "the webhook is available again, and rejects a pod without an owner";
    kafka.context.eventually(claim, || check_pod_without_owner_rejected(kafka, "no controlling owner"))
}

fn webhook_unavailable(kafka: &KafkaPods<'_>, stateful_set: &str) -> Result<()> {
    // Without replicas, so that the StatefulSet controller creates no pods before the next step.
    kafka.apply(&with_replaced_line(stateful_set, "replicas: 3", "replicas: 0")?)?;
    kafka.scale_to_zero("webhook")?;
    let rejected = check_pod_without_owner_rejected(kafka, "failed calling webhook");
    kafka.context.verify_that("without the webhook, a pod with the annotation inject is rejected", rejected)?;
    kafka.apply(&pod_without_owner(""))?;
    kafka.kubectl(&["create", "configmap", "other", "--from-literal=a=b"])?;
    kafka.kubectl(&["label", "statefulset", "events", "changed=label"])?;
    kafka
        .context
        .note("true: without the webhook, a pod without annotations, another ConfigMap and a new label are admitted");
    kafka.scale_up("webhook")?;
    expect_webhook_available(kafka)
}

/// Replaces the webhook with the policies that `kraftlet inject --as-policy` prints.
fn admission_policies(kafka: &KafkaPods<'_>) -> Result<()> {
    let example = &example_with_secret(kafka)?;
    kafka.cluster.kubectl(&["delete", "mutatingwebhookconfiguration", "kraftlet"])?;
    let policies = kafka.inject(example, &["--as-policy"])?;
    kafka.apply(&policies)?;
    kafka.context.eventually("a policy rejects a pod that has the annotation inject and was not injected", || {
        check_pod_without_owner_rejected(kafka, "no policy injects it")
    })?;
    kafka.apply(&document(example, "StatefulSet")?)?;
    expect_same_as_inject(kafka, example, "the policy")?;
    kafka.kill_pods()?;
    kafka.kubectl_with(&["delete", "-f", "-"], &policies)?.require_success("kubectl delete of the policies")?;
    kafka.cluster.install(kafka.context)?;
    expect_webhook_available(kafka)
}
