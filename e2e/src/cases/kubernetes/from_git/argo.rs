//! The example for Argo CD under its controllers. Its order matters: within a wave, it prunes before it applies, and
//! applies the other objects after one was refused.

use anyhow::Result;
use serde_json::{Value, json};

use crate::cases::kubernetes::COMBINED_PODS;
use crate::cases::kubernetes::from_git::argo_controllers::{ArgoCd, NAMESPACE, patch_application, read_application};
use crate::cases::kubernetes::from_git::delivery::Delivery;
use crate::cases::kubernetes::from_git::examples::{
    RealDelivery, ServedRepository, apply_example, break_values, verify_policy_exists,
};
use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::cases::kubernetes::undo::expect_crash;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::production::CLIENT_PROPERTIES;
use crate::wait;

type ArgoDelivery<'a, 'b> = RealDelivery<'a, 'b, ArgoCd>;

/// Applies the examples in the order that they ask for.
pub(super) fn start<'a, 'b>(kafka: &'a mut KafkaPods<'b>) -> Result<ArgoDelivery<'a, 'b>> {
    let argo = ArgoCd::start(kafka)?;
    let git = ServedRepository::new(kafka, argo)?;
    git.install_kraftlet(kafka)?;
    apply_example(kafka, &ServedRepository::<ArgoCd>::example("events")?)?;
    Ok(Delivery { kafka, git })
}

/// The sync prunes the NetworkPolicy last, so it waits for the pod that crashes.
pub(super) fn crash_and_revert(delivery: &mut ArgoDelivery<'_, '_>) -> Result<()> {
    let start = delivery.begin()?;
    let good = delivery.git.values.clone();
    break_values(&mut delivery.git.values);
    let bad = delivery.git.push(delivery.kafka)?;
    expect_crash(delivery.kafka)?;

    delivery.git.values = good;
    let kafka = &*delivery.kafka;
    let revert = delivery.git.push(kafka)?;
    kafka.context.eventually("the revert waits behind the sync of the bad commit", || {
        let status = &read_application(kafka, "events")?["status"];
        let state = &status["operationState"];
        let is_waiting = state["message"] == "waiting for healthy state of apps/StatefulSet/events";
        let is_behind = status["sync"]["revision"] == revert && state["syncResult"]["revision"] == bad;
        wait::holds(is_waiting && is_behind, || state["message"].to_string())
    })?;

    delivery.git.controllers.follow(kafka, &read_page("deploy-from-git.md#With Argo CD")?)?;
    delivery.apply()?;
    delivery.finish("a bad option and its revert", &start, &["events-2"])?;
    verify_policy_exists(delivery.kafka)
}

/// With a name, the pool would have another StatefulSet, and the present one would be pruned.
pub(super) fn rename_pool(delivery: &mut ArgoDelivery<'_, '_>) -> Result<()> {
    refuse_and_revert(delivery, "a renamed pool", |values| {
        values["pools"] = json!([{"name": "main", "roles": ["broker", "controller"]}]);
    })
}

/// The list lacks the port that the clients use. The chart cannot know its mistake: two listeners have one port.
pub(super) fn replace_listeners(delivery: &mut ArgoDelivery<'_, '_>) -> Result<()> {
    refuse_and_revert(delivery, "a refused list of listeners", |values| {
        values["settings"]["listeners"] = json!([
            {"name": "CONTROLLER", "port": 9093, "for": ["controllers"]},
            {"name": "INTERNAL", "port": 9094, "for": ["brokers"]},
            {"name": "PARTNERS", "port": 9094, "for": ["clients"]},
        ]);
    })
}

/// Self-heal undoes the stop, until the guide's step turns it off.
pub(super) fn stop_by_hand(delivery: &mut ArgoDelivery<'_, '_>) -> Result<()> {
    let start = delivery.begin()?;
    let kafka = &*delivery.kafka;
    let undone = kafka.run_plugin(&["stop", "events", "--confirm"])?;
    let printed = undone.output();
    kafka.context.verify_observed("stop warns of Argo CD", printed.contains("is managed by Argo CD"), &printed)?;
    let has_failed = undone.code() == 2 && printed.contains("has 3 replicas again");
    kafka.context.verify_observed("it fails when the replicas are back", has_failed, &printed)?;

    PageReader::new(kafka)?.follow("deploy-from-git.md#Steps by hand")?;
    kafka.context.eventually("Argo CD has ended its self-heal", || {
        let operation = &read_application(kafka, "events")?["operation"];
        wait::holds(operation.is_null(), || operation.to_string())
    })?;
    kafka.expect_plugin_succeeds(&["stop", "events", "--confirm"])?;

    patch_application(kafka, "events", &json!({"spec": {"syncPolicy": {"automated": {"enabled": true}}}}))?;
    delivery.finish("a stop, and the end of the pause", &start, COMBINED_PODS)
}

/// Both Applications are deleted, and the cluster comes back before the webhook does.
pub(super) fn rebuild_in_wrong_order(delivery: &mut ArgoDelivery<'_, '_>) -> Result<()> {
    let kafka = &*delivery.kafka;
    let offsets = || kafka.run_tool("events-0", "get-offsets", "--topic load");
    let records = offsets()?;
    let before = claims_and_ca(delivery)?;

    delete_application(kafka, "events")?;
    let remaining = kafka.kubectl(&["get", "statefulsets,pods,services", "-l", "app=events", "-o=name"])?;
    kafka.context.verify_observed("the cluster is deleted with its Application", remaining.is_empty(), &remaining)?;
    delete_application(kafka, "kraftlet")?;
    let after = claims_and_ca(delivery)?;
    let is_kept = after == before && after.contains("data-events-0");
    kafka.context.verify_observed("its claims, its state and its CA remain", is_kept, &after)?;

    apply_example(kafka, &ServedRepository::<ArgoCd>::example("events")?)?;
    kafka
        .context
        .eventually("the pods are created", || COMBINED_PODS.iter().try_for_each(|pod| kafka.uid(pod).map(drop)))?;
    delivery.git.install_kraftlet(kafka)?;
    kafka.expect_findings(&["PodNotInjected", "delete the pod"])?;
    kafka.context.eventually("check is healthy", || kafka.expect_plugin_succeeds(&["check"]))?;

    kafka.delete_pods(COMBINED_PODS)?;
    kafka.expect_healthy()?;
    kafka.context.eventually("the topic has all its records", || {
        let found = offsets()?;
        wait::holds(found == records && found.contains("load:0:"), || found)
    })
}

/// As `argocd app delete`. Nodes that all stop may wait for each other until the end of their grace period.
fn delete_application(kafka: &KafkaPods<'_>, name: &str) -> Result<()> {
    patch_application(kafka, name, &json!({"metadata": {"finalizers": ["resources-finalizer.argocd.argoproj.io"]}}))?;
    kafka.cluster.kubectl(&["-n", NAMESPACE, "delete", "application", name, "--timeout=10m"]).map(drop)
}

fn refuse_and_revert(delivery: &mut ArgoDelivery<'_, '_>, name: &str, change: impl FnOnce(&mut Value)) -> Result<()> {
    let start = delivery.begin()?;
    let good = delivery.git.values.clone();
    let network = network_objects(delivery.kafka)?;
    change(&mut delivery.git.values);
    delivery.expect_refused(r#""settings.kraftlet.dev" denied the request"#)?;
    delivery.finish(name, &start, &[])?;
    let found = network_objects(delivery.kafka)?;
    delivery.kafka.context.verify_observed("Services and NetworkPolicy are unchanged", found == network, &found)?;
    expect_new_client_served(delivery)?;
    delivery.git.values = good;
    delivery.apply()?;
    delivery.finish(&format!("{name} and its revert"), &start, &[])
}

fn network_objects(kafka: &KafkaPods<'_>) -> Result<String> {
    kafka.kubectl(&["get", "services,networkpolicies", "-o=jsonpath={.items[*].spec}"])
}

/// The connections of the running clients would survive a closed port. This one passes the bootstrap Service anew.
fn expect_new_client_served(delivery: &ArgoDelivery<'_, '_>) -> Result<()> {
    let kafka = &*delivery.kafka;
    let server = format!("--bootstrap-server=events-bootstrap.{}.svc.cluster.local:9092", kafka.namespace);
    let tool = "CLASSPATH=/run/kraftlet-client/ssl-engine.jar /opt/kafka/bin/kafka-get-offsets.sh";
    let script = format!("{tool} {server} --command-config={CLIENT_PROPERTIES} --topic=load");
    let offsets = kafka.in_application(&["/bin/bash", "-c", &script])?;
    kafka.context.verify_observed("a new client is served", offsets.contains("load:0:"), &offsets)
}

fn claims_and_ca(delivery: &ArgoDelivery<'_, '_>) -> Result<String> {
    let kafka = &*delivery.kafka;
    let columns = "-o=custom-columns=NAME:.metadata.name,UID:.metadata.uid,DELETED:.metadata.deletionTimestamp";
    let secret = format!("{}.events", kafka.namespace);
    let tables = [
        kafka.kubectl(&["get", "pvc", columns])?,
        kafka.kubectl(&["get", "configmaps", "kraftlet-state", "kraftlet-trust", columns])?,
        kafka.cluster.kubectl(&["-n", "kraftlet-ca", "get", "secret", &secret, columns])?,
    ];
    Ok(tables.join("\n"))
}
