//! What needs no step by hand: kubectl keeps the CAs of the rendered chart, and the webhook guards the namespace of a
//! cluster. Kafka's pods have no volumes, and stay pending.

use anyhow::Result;
use serde_json::json;

use crate::cases::kubernetes::disruptions::{expect_guard, expect_refused, set_guard, try_eviction};
use crate::cases::kubernetes::page_reader::{PageReader, split_page};
use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::machine::FIRST_MACHINE;

const CHART: &str = "kraftlet manifests/chart -n kraftlet-system --set image.pullPolicy=Never";

const AS_WEBHOOK: &str = "--as=system:serviceaccount:kraftlet-system:kraftlet-webhook";

const REFUSAL_OF_DELETION: &str = "REPEATING IT DELETES THE CAs...back-up-and-restore.md";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let reader = PageReader::new(kafka)?;
    reader.run(&format!("kubectl create namespace {SYSTEM_NAMESPACE}\n"), "")?;
    reader.run(&format!("helm template {CHART} | tee kraftlet.yaml | kubectl apply -f -\n"), "")?;
    kafka.context.eventually("webhook and signer work", || kafka.expect_plugin_succeeds(&["check"]))?;

    start_other_stateful_set(kafka, &reader)?;
    reader.run("helm install events manifests/kafka --set image.pullPolicy=Never\n", "")?;
    expect_guard(kafka, "true")?;
    limits_of_webhook(&reader)?;
    without_webhook(kafka, &reader)?;
    reader.run("helm uninstall events; kubectl kraftlet remove events --confirm\n", "guard-evictions is removed")?;
    expect_guard(kafka, "")?;

    deletions_by_kubectl(kafka, &reader)?;
    let (_, uninstallation) = split_page("getting-started.md#6. Remove everything", "These commands remove kraftlet")?;
    reader.run(&format!("helm install {CHART} --wait\n"), "")?;
    reader.follow_text(&uninstallation)?;
    reader.run("! kubectl get namespace kraftlet-ca\n", "NotFound")
}

fn start_other_stateful_set(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let labels = json!({"app": "other"});
    let container = json!({"name": "pause", "image": "localhost/pause:1", "imagePullPolicy": "Never"});
    let spec = json!({"containers": [container], "terminationGracePeriodSeconds": 1});
    let pod = json!({"metadata": {"labels": labels}, "spec": spec});
    let set = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "other", "namespace": "default"},
        "spec": {"selector": {"matchLabels": labels}, "template": pod},
    });
    kafka.cluster.kubectl_with(&["apply", "-f", "-"], &set.to_string())?.require_success("kubectl apply")?;
    reader.run("kubectl rollout status statefulset other -n default --timeout=5m\n", "")
}

fn limits_of_webhook(reader: &PageReader<'_>) -> Result<()> {
    let label = "kraftlet.dev/guard-evictions";
    let guard = json!({label: "true"});
    let owner = json!({"apiVersion": "v1", "kind": "Namespace", "name": "gone", "uid": "1"});
    let patch = |namespace, metadata| {
        format!("kubectl patch namespace {namespace} {AS_WEBHOOK} --dry-run=server --type=merge -p '{metadata}'\n")
    };
    reader.run(&format!("kubectl create namespace off; kubectl label namespace off {label}=false\n"), "")?;
    reader.run("kubectl create namespace shop; kubectl label namespace shop team=a\n", "")?;

    reader.run(&patch("shop", json!({"metadata": {"labels": guard}})), "patched")?;
    for (namespace, metadata) in [
        ("off", json!({"labels": guard})),
        ("off", json!({"labels": {label: null}})),
        ("shop", json!({"labels": {label: "false"}})),
        ("shop", json!({"labels": {label: "true", "other": "a"}})),
        ("shop", json!({"labels": {label: "true", "team": "b"}})),
        ("shop", json!({"labels": {label: "true", "team": null}})),
        ("shop", json!({"labels": guard, "annotations": {"other": "a"}})),
        ("shop", json!({"labels": guard, "finalizers": ["example.com/other"]})),
        ("shop", json!({"labels": guard, "ownerReferences": [owner]})),
    ] {
        let command = patch(namespace, json!({"metadata": metadata}));
        reader.run(&format!("! {command}"), "the webhook may only add the label")?;
    }
    Ok(())
}

fn without_webhook(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    reader.run(&format!("kubectl scale deployment kraftlet-webhook -n {SYSTEM_NAMESPACE} --replicas=0\n"), "")?;
    expect_refused(kafka, "events-0", r#"failed calling webhook "guarded-evictions.kraftlet.dev""#)?;
    reader.run(&format!("kubectl drain {FIRST_MACHINE} --pod-selector=app=other --timeout=5m\n"), "other-0 evicted")?;
    reader.run(&format!("kubectl uncordon {FIRST_MACHINE}\n"), "")?;

    set_guard(kafka, "=false")?;
    kafka.context.eventually("the emergency step admits the eviction", || {
        try_eviction(kafka, "events-0")?.require_success("the eviction")
    })?;

    // As after an upgrade from a release that set no label.
    set_guard(kafka, "-")?;
    reader.run("kubectl apply -f kraftlet.yaml\n", "")?;
    expect_guard(kafka, "true")
}

fn deletions_by_kubectl(kafka: &KafkaPods<'_>, reader: &PageReader<'_>) -> Result<()> {
    let read_ca = || kafka.cluster.field("kraftlet-ca", "secret", "kraftlet-serving", r"{.data.tls\.crt}");
    let ca = read_ca()?;
    let prune = "kubectl apply --prune -l app.kubernetes.io/instance=kraftlet --prune-allowlist=core/v1/Namespace -f -";
    let expect_ca_kept = |command: &str| {
        reader.run(&format!("! {command}\n"), REFUSAL_OF_DELETION)?;
        // The Secrets of a deleted namespace remain for some seconds.
        let phase = kafka.field("namespace", "kraftlet-ca", "{.status.phase}")?;
        kafka.context.verify(&format!("{command} keeps the CAs"), phase == "Active" && read_ca()? == ca)
    };

    expect_ca_kept(&format!("helm template {CHART} --set createCaNamespace=false | {prune}"))?;
    expect_ca_kept(&format!("helm template {CHART} --set signer=false,checkDisruptions=false | {prune}"))?;
    reader.run("kubectl label namespace kraftlet-ca app.kubernetes.io/instance-\n", "")?;
    reader.run(&format!("helm template {CHART} --set signer=false,checkDisruptions=false | {prune}\n"), "")?;
    reader.run(&format!("! kubectl auth can-i patch namespaces {AS_WEBHOOK}\n"), "no")?;
    expect_ca_kept("kubectl delete -f kraftlet.yaml")
}
