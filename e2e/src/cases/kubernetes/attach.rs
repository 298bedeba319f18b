//! Attach mode with a Kafka that is configured as KubeDB does it: the pods belong to a PetSet, the nodes log in
//! with SASL, and a Secret has JKS stores and PEM files. Only the sidecar is added to the pods. After a change of the
//! Secret, the listeners must present the new leaf, and the agent must report that the raft client needs a restart.

use anyhow::Result;

use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::manifests::{KafkaVolumes, adapt_to_small_machine};
use crate::kubernetes::pet_set;
use crate::kubernetes::pet_set::PetSetController;
use crate::openssl::TWENTY_DAYS;
use crate::repository;
use crate::wait;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.service = "events-pods";
    kafka.pki.root("ca")?;
    kafka.create_client_leaf("ca")?;
    let first = write_stores(kafka, "first")?;
    let folder = repository().join("e2e/kubernetes/kubedb-like");
    let manifests = kafka.cluster.kubectl(&["kustomize", &folder.display().to_string()])?;
    let manifests = adapt_to_small_machine(&manifests, KafkaVolumes::EmptyDir)?;
    let manifests = manifests.replace("image: kubedb/kafka:4.4.0", "image: localhost/apache/kafka:4.4.0");
    let controller = PetSetController::start(kafka, "events")?;
    kafka.apply(&pet_set::from_stateful_set(&manifests))?;
    kafka.expect_ready()?;
    let containers = kafka.field("pod", "events-0", "{.spec.initContainers[*].name} {.spec.containers[*].name}")?;
    let claim = "the sidecar is the only container that was added";
    kafka.context.verify_observed(claim, containers == "configure kraftlet kafka", &containers)?;
    kafka.expect_all_present(&first)?;
    kafka.expect_no_permissions()?;
    // A pod is ready while the quorum forms, and then not until its broker is unfenced.
    kafka.context.eventually("kubectl kraftlet doctor has no critical finding", || {
        kafka.run_plugin(&["doctor"])?.require_success("kubectl kraftlet doctor")
    })?;
    kafka.start_clients(&["ca"])?;

    let second = write_stores(kafka, "second")?;
    for pod in &kafka.pods {
        kafka.expect_leaf_after_renew(pod, &second, true)?;
        let claim = format!("the status of {pod} has the date by which Kafka must be restarted for its raft client");
        kafka.context.eventually(&claim, || {
            let channels = kafka.status_at(pod, "/channels")?;
            let mut needing_restart =
                channels.as_array().into_iter().flatten().filter(|channel| channel["status"] == "inUseUntilRestart");
            let date = needing_restart.next().and_then(|channel| channel["restartNeededBy"].as_str());
            wait::holds(date.is_some_and(|date| date.starts_with("20")), || channels.to_string())
        })?;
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
    kafka.context.verify_observed(claim, status.contains("PetSet events has 2 pods; want 3"), &status)
}

/// Creates a leaf and writes it to the Secret, as PEM files and as JKS stores. Returns its short fingerprint.
fn write_stores(kafka: &KafkaPods<'_>, leaf: &str) -> Result<String> {
    kafka.create_node_leaf("ca", leaf, TWENTY_DAYS)?;
    let folder = kafka.context.folder.join(leaf);
    kafka.pki.mount(leaf, &folder, &[], &["ca"])?;
    kafka.pki.write_jks(leaf, &folder.join("server.keystore.jks"))?;
    kafka.pki.write_truststore("ca", "JKS", &folder.join("server.truststore.jks"))?;
    kafka.write_secret("events-server-cert", &folder)?;
    kafka.fingerprint(leaf)
}
