//! Pod certificates (KEP-4317): the kubelet creates the keys and requests the certificates, kraftlet's signer issues
//! them, and the sidecar installs them.
//!
//! Such a certificate is valid for at least one hour, and is not renewed in its first ten minutes. But a kubelet that
//! starts requests new certificates for all its pods. So the case restarts the kubelet.

use anyhow::{Context, Result, ensure};

use crate::cases::kubernetes::signer::expect_denied_to_signer;
use crate::kubernetes::chart::ANONYMOUS_CLIENTS;
use crate::kubernetes::kafka::KafkaPods;
use crate::wait;

const POD: &str = "events-0";
const ACCOUNT: &str = "events";

const VALUES: &str = "
settings:
  certificates:
    node: {source: {podCertificate: {}}, lifetime: 1h, renewBeforePercentage: 83}
";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.install_chart(&[ANONYMOUS_CLIENTS, VALUES])?;
    kafka.expect_no_permissions()?;
    kafka.start_clients_of_signer()?;
    let before = kafka.presented_leaves()?;
    kafka.cluster.node.machine.restart_kubelet()?;
    kafka.context.eventually("the signer has issued a second certificate for every pod", || {
        let requests = kafka.list("podcertificaterequests")?;
        let issued = requests.iter().filter(|one| !one["status"]["notAfter"].is_null()).count();
        wait::holds(issued >= 2 * kafka.pods.len(), || format!("{issued} certificates are issued"))
    })?;
    // Without an order, each node would install it within ten minutes. The kubelet writes the files with a delay.
    kafka.context.eventually("every pod presents its new leaf after kubectl kraftlet renew --all", || {
        let renewed = kafka.run_plugin(&["renew", "--all"])?;
        kafka.check_all_leaves_changed(&before).with_context(|| renewed.output())
    })?;
    kafka.expect_healthy()?;
    kafka.expect_no_restarts(true)?;
    forged_pod_certificate_requests(kafka)?;
    signer_writes_only_its_bundles(kafka)?;
    kafka.stop_clients()
}

/// Creates PodCertificateRequests for a pod as a user who is not the kubelet.
fn forged_pod_certificate_requests(kafka: &KafkaPods<'_>) -> Result<()> {
    create_pod_certificate_request(kafka, "forged", "00000000-0000-0000-0000-000000000000", ACCOUNT)?;
    kafka.context.eventually("a PodCertificateRequest with the uid of no pod is denied", || {
        ensure!(is_denied(kafka, "forged")?, "it is not denied");
        Ok(())
    })?;
    kafka.expect_event("forged", "PodNotFound")?;
    // The pod exists. A denial would be final for its kubelet, so the signer must leave the request pending.
    create_pod_certificate_request(kafka, "other-account", &kafka.uid(POD)?, "kafka")?;
    kafka.expect_event(POD, "PodMismatch")?;
    let issued = kafka.field("podcertificaterequest", "other-account", "{.status.certificateChain}")?;
    let is_pending = !is_denied(kafka, "other-account")? && issued.is_empty();
    kafka.context.verify("a PodCertificateRequest with another service account is left pending", is_pending)
}

fn create_pod_certificate_request(kafka: &KafkaPods<'_>, name: &str, pod_uid: &str, account: &str) -> Result<()> {
    let request = kafka.pki.stub_request(name)?;
    let account_uid = kafka.field("serviceaccount", ACCOUNT, "{.metadata.uid}")?;
    let node_uid = kafka.field("node", "node1", "{.metadata.uid}")?;
    kafka.apply(&format!(
        "apiVersion: certificates.k8s.io/v1\nkind: PodCertificateRequest\nmetadata: {{name: {name}}}\nspec:\n  \
         signerName: kraftlet.dev/kafka-node\n  podName: {POD}\n  podUID: {pod_uid}\n  \
         serviceAccountName: {account}\n  serviceAccountUID: {account_uid}\n  nodeName: node1\n  \
         nodeUID: {node_uid}\n  maxExpirationSeconds: 3600\n  stubPKCS10Request: {request}\n"
    ))
}

fn is_denied(kafka: &KafkaPods<'_>, name: &str) -> Result<bool> {
    Ok(kafka.field("podcertificaterequest", name, "{.status.conditions[?(@.type==\"Denied\")].status}")? == "True")
}

fn signer_writes_only_its_bundles(kafka: &KafkaPods<'_>) -> Result<()> {
    let bundle = serde_json::json!({
        "apiVersion": "certificates.k8s.io/v1", "kind": "ClusterTrustBundle", "metadata": {"name": "other"},
        "spec": {"trustBundle": kafka.field("configmap", "kube-root-ca.crt", "{.data.ca\\.crt}")?},
    });
    let file = kafka.context.folder.join("bundle.json");
    std::fs::write(&file, bundle.to_string())?;
    let create = ["create", "-f", &file.display().to_string()];
    expect_denied_to_signer(kafka, &create, "the signer may write only its own ClusterTrustBundles")
}
