//! Attach mode with stand-ins for KubeDB and for Bitnami's chart, with the annotations of manifests/examples/attach.
//! After a change of the Secret, each channel must present the new leaf or have the time by which Kafka must restart.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::pet_set::PetSetController;
use crate::kubernetes::stand_ins::{
    BITNAMI_PASSWORD, apply_kubedb, login_lines, prepare_bitnami, read_yaml, write_bitnami_stores, write_kubedb_stores,
};
use crate::kubernetes::volumes::create_volumes;
use crate::wait;

pub(super) const DEDICATED_PODS: &[&str] = &["events-controller-0", "events-broker-0"];

/// The clusters run one after the other.
pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.pki.root("ca")?;
    kubedb_combined(kafka)?;
    kafka.kill_pods()?;
    bitnami(kafka)
}

/// KubeDB's `topology`: a PetSet for each role, and node ids from 1000 on for the controllers.
pub(super) fn kubedb_dedicated(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.pki.root("ca")?;
    let first = write_kubedb_stores(kafka, "first")?;
    let _controllers =
        [PetSetController::start(kafka, "events-controller")?, PetSetController::start(kafka, "events-broker")?];
    for role in ["controller", "broker"] {
        apply_kubedb(kafka, &format!("events-{role}"), role, 1, &[(1000, "events-controller-0")])?;
    }
    expect_observed(kafka, &first)?;
    let second = write_kubedb_stores(kafka, "second")?;
    kafka.pods.iter().try_for_each(|pod| kafka.expect_leaf_after_renew(pod, &second, true))?;
    kafka.expect_no_restarts(true)?;
    wrong_annotation(kafka)
}

fn kubedb_combined(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.service = "events-pods";
    let first = write_kubedb_stores(kafka, "first")?;
    let controller = PetSetController::start(kafka, "events")?;
    apply_kubedb(kafka, "events", "controller,broker", 3, &[(0, "events-0"), (1, "events-1"), (2, "events-2")])?;
    expect_observed(kafka, &first)?;
    let containers = kafka.field("pod", "events-0", "{.spec.initContainers[*].name} {.spec.containers[*].name}")?;
    let claim = "the sidecar is the only container that was added";
    kafka.context.verify_observed(claim, containers == "kraftlet kafka", &containers)?;
    kafka.expect_no_permissions()?;
    kafka.start_clients_with(&["ca"], &login_lines("PLAIN", "admin", "test"))?;

    let second = write_kubedb_stores(kafka, "second")?;
    for pod in &kafka.pods {
        kafka.expect_leaf_after_renew(pod, &second, true)?;
        let raft_client = channel(kafka, pod, "raft client")?;
        let claim = format!("the status of {pod} has the date by which Kafka must be restarted for its raft client");
        kafka.context.verify_observed(&claim, raft_client["restartNeededBy"].is_string(), &raft_client)?;
    }
    kafka.expect_plugin_succeeds(&["status"])?;
    kafka.expect_no_restarts(true)?;
    kafka.stop_clients()?;

    let before = kafka.uid("events-2")?;
    kafka.expect_plugin_succeeds(&["restart", "events-2"])?;
    kafka.context.verify("events-2 is a new pod", kafka.uid("events-2")? != before)?;

    drop(controller);
    kafka.kubectl(&["delete", "pod", "events-2", "--wait=true"])?;
    let status = kafka.run_plugin(&["status"])?.output();
    let claim = "kubectl kraftlet status reports the missing pod of the PetSet";
    kafka.context.verify_observed(claim, status.contains("PetSet events has 2 pods, expected 3"), &status)
}

/// No webhook checks a PetSet, so its next pod must be created whatever its annotations are.
fn wrong_annotation(kafka: &KafkaPods<'_>) -> Result<()> {
    let annotations = json!({"kraftlet.dev/server-properties": "/tmp/kafka.properties"});
    let patch = json!({"spec": {"template": {"metadata": {"annotations": annotations}}}}).to_string();
    kafka.kubectl(&["patch", "petset", "events-broker", "--type=merge", "--patch", &patch])?;
    kafka.kubectl(&["delete", "pod", "events-broker-0", "--force", "--grace-period=0"])?;
    kafka.context.eventually("a pod whose properties are in no volume is created without the sidecar", || {
        let path = r"{.metadata.annotations.kraftlet\.dev/refused} [{.spec.initContainers[*].name}]";
        let found = kafka.field("pod", "events-broker-0", path)?;
        wait::holds(found.starts_with("MountMissing") && found.ends_with("[]"), || found)
    })
}

/// Only the listener for clients reads the Secret itself, as the example's values make it. The others have the
/// chart's copy.
fn bitnami(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let values = read_yaml("manifests/examples/attach/bitnami-values.yaml")?;
    let mut lines = "listener.security.protocol.map=CONTROLLER:SASL_SSL,CLIENT:SASL_SSL,INTERNAL:SASL_SSL\n".to_owned();
    for (key, value) in values["overrideConfiguration"].as_object().context("the values override nothing")? {
        lines += &format!("listener.name.client.{key}={}\n", value.as_str().unwrap_or_default());
    }
    let mut set = prepare_bitnami(kafka, &lines)?;
    set["spec"]["template"]["metadata"]["annotations"] = values["controller"]["podAnnotations"].clone();
    let container = &mut set["spec"]["template"]["spec"]["containers"][0];
    container["readinessProbe"] = Value::Null;
    container["volumeMounts"]
        .as_array_mut()
        .context("Kafka has no mounts")?
        .push(values["extraVolumeMounts"][0].clone());
    let password = format!("--from-literal=password={BITNAMI_PASSWORD}");
    kafka.kubectl(&["create", "secret", "generic", "events-login", "--from-literal=username=user1", &password])?;
    let first = write_bitnami_stores(kafka, "first-of-chart")?;
    create_volumes(kafka)?;
    kafka.apply(&set.to_string())?;
    expect_observed(kafka, &first)?;

    let second = write_bitnami_stores(kafka, "second-of-chart")?;
    for pod in &kafka.pods {
        kafka.context.eventually(
            &format!("the listener of {pod} that reads the Secret presents the new leaf"),
            || {
                kafka.run_plugin(&["renew", pod])?;
                let client = channel(kafka, pod, "listener CLIENT")?;
                wait::holds(has_leaf(&client, &second) && client["restartNeededBy"].is_null(), || client.to_string())
            },
        )?;
        let internal = channel(kafka, pod, "listener INTERNAL")?;
        let has_deadline = has_leaf(&internal, &first) && internal["restartNeededBy"] == internal["leaf"]["notAfter"];
        let claim = format!("the listener of {pod} that has a copy must be restarted before its old leaf expires");
        kafka.context.verify_observed(&claim, has_deadline, &internal)?;
    }
    let status = kafka.expect_plugin_succeeds(&["status"])?.output();
    kafka.context.verify_observed("the status names the copy", status.contains("StoreNotUpdated"), &status)?;
    kafka.expect_no_restarts(true)?;
    kafka.expect_plugin_succeeds(&["restart", "events-controller-2"])?;
    kafka.context.eventually("after its restart, every channel of the pod presents the new leaf", || {
        let presented = kafka.presented_leaf("events-controller-2", false)?;
        wait::holds(presented == second, || presented)
    })
}

/// Waits until the agents observe a healthy quorum, and this leaf on every channel.
fn expect_observed(kafka: &KafkaPods<'_>, leaf: &str) -> Result<()> {
    kafka.expect_ready()?;
    kafka.expect_all_present(leaf)?;
    // A pod is ready while the quorum forms, and then not until its broker is unfenced.
    kafka.context.eventually("the quorum is healthy, and kubectl kraftlet doctor has no critical finding", || {
        for pod in &kafka.pods {
            let state = kafka.status_at(pod, "/quorum/state")?;
            ensure!(state == "Healthy", "{pod} reports {state}");
        }
        kafka.run_plugin(&["doctor"])?.require_success("kubectl kraftlet doctor").map(drop)
    })
}

fn channel(kafka: &KafkaPods<'_>, pod: &str, name: &str) -> Result<Value> {
    let channels = kafka.status_at(pod, "/channels")?;
    let found = channels.as_array().into_iter().flatten().find(|channel| channel["name"] == name);
    found.cloned().with_context(|| format!("{pod} has no channel {name}"))
}

fn has_leaf(channel: &Value, leaf: &str) -> bool {
    channel["leaf"]["fingerprint"].as_str().is_some_and(|fingerprint| fingerprint.starts_with(leaf))
}
