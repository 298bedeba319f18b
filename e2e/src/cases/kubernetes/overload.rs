//! Webhook and signer must respond or reject when they get more and larger requests and objects than they can process.
//! The harness verifies their memory after each case.

use std::fs;
use std::path::Path;

use anyhow::Result;
use kraftlet::pki;
use kraftlet::pki::{KeyAlgorithm, generate_key};
use serde_json::{Value, json};

use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::kubernetes::kafka::KafkaPods;
use crate::process::run_command;
use crate::wait;

/// The maximum of curl for parallel requests. The webhook accepts 256 connections, the signer 128.
const REQUESTS: u32 = 300;

/// The API server stores no object above 1.5 MiB, and an AdmissionReview can contain it twice.
const MAX_REVIEW_BYTES: usize = 3 * 1024 * 1024 - 4096;

/// The numbers of variables in a StatefulSet. The webhook processes a review with the first, and rejects one with the
/// second before it parses the review.
const VARIABLES: [usize; 2] = [4_500, 40_000];

/// Together, the ConfigMaps are larger than the memory limit of the webhook.
const LARGE_OBJECTS: usize = 140;

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let [large, larger] = VARIABLES.map(|variables| review(variables, "events"));
    for (name, body) in [("large", large), ("larger", larger), ("malformed", "[".repeat(MAX_REVIEW_BYTES))] {
        let file = kafka.context.folder.join(name);
        fs::write(&file, body)?;
        send_parallel_requests(kafka, name, "webhook", ":443/admit", &file)?;
        send_parallel_requests(kafka, name, "signer", ":9643/v1/sign", &file)?;
    }
    large_config_maps(kafka)?;
    large_pod_certificate_requests(kafka)?;
    let example = kafka.cluster.kubectl(&["kustomize", "manifests/examples/combined"])?;
    kafka.context.eventually("the webhook admits a StatefulSet after the requests", || {
        let applied = kafka.kubectl_with(&["apply", "--dry-run=server", "-f", "-"], &example)?;
        applied.require_success("kubectl apply").map(drop)
    })
}

/// A tenant has the webhook read many ConfigMaps of the largest size at once.
fn large_config_maps(kafka: &KafkaPods<'_>) -> Result<()> {
    let address = kafka.cluster.field(SYSTEM_NAMESPACE, "service", "kraftlet-webhook", "{.spec.clusterIP}")?;
    let mut curl = kafka.cluster.node.in_network("curl".as_ref());
    curl.args(["--parallel", "--parallel-immediate", "--parallel-max", &LARGE_OBJECTS.to_string()]);
    let mut config_maps = Vec::new();
    for name in (0..LARGE_OBJECTS).map(|number| format!("large-{number}")) {
        if !config_maps.is_empty() {
            curl.arg("--next");
        }
        curl.args(["--silent", "--insecure", "--max-time", "60", "--data-binary", &review(0, &name)]);
        curl.arg(format!("https://{address}/admit"));
        let data = json!({"cluster.yaml": "#".repeat(1_000_000)});
        config_maps.push(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}));
    }
    create(kafka, &config_maps)?;
    let responses = run_command(&mut curl)?.stdout;
    let refused = |reason: &str| responses.matches(&format!("\"reason\":\"{reason}\"")).count();
    let (read, limited) = (refused("SettingsInvalid"), refused("SettingsReadLimitExceeded"));
    let claim =
        format!("the webhook reads some large ConfigMaps ({read}), and not all at once ({limited} are not read)");
    kafka.context.verify_observed(&claim, read > 0 && limited > 0, &responses)
}

/// A tenant creates requests for pods that do not exist, with annotations of the largest size.
fn large_pod_certificate_requests(kafka: &KafkaPods<'_>) -> Result<()> {
    let pem = pki::create_key_only_csr(&generate_key(KeyAlgorithm::EcdsaP256)?)?;
    let stub: String = pem.lines().filter(|line| !line.starts_with("-----")).collect();
    let request = |number: usize| {
        json!({
            "apiVersion": "certificates.k8s.io/v1", "kind": "PodCertificateRequest",
            "metadata": {"name": format!("large-{number}"), "annotations": {"a": "x".repeat(250_000)}},
            "spec": {
                "signerName": "kraftlet.dev/kafka-node", "podName": "none-0", "podUID": "1", "nodeName": "none",
                "nodeUID": "1", "serviceAccountName": "default", "serviceAccountUID": "1", "stubPKCS10Request": stub,
            },
        })
    };
    create(kafka, &(0..LARGE_OBJECTS).map(request).collect::<Vec<_>>())?;
    let last = format!("large-{}", LARGE_OBJECTS - 1);
    kafka.context.eventually("the signer denies the last of the large requests", || {
        let condition = kafka.field("podcertificaterequest", &last, "{.status.conditions[*].type}")?;
        wait::holds(condition == "Denied", || condition)
    })
}

fn create(kafka: &KafkaPods<'_>, objects: &[Value]) -> Result<()> {
    let text: String = objects.iter().map(Value::to_string).collect();
    kafka.kubectl_with(&["create", "-f", "-"], &text)?.require_success("kubectl create").map(drop)
}

/// A review for the update of a StatefulSet with this number of variables, whose settings are in `config_map`.
fn review(variables: usize, config_map: &str) -> String {
    let variable = json!({"name": "OWNER", "value": "x"});
    let container = json!({"name": "kafka", "image": "apache/kafka:4.4.0", "env": vec![variable; variables]});
    let object = json!({
        "metadata": {"name": "events"},
        "spec": {"template": {
            "metadata": {"annotations": {"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": config_map}},
            "spec": {"containers": [container]},
        }},
    });
    let kind = json!({"group": "apps", "version": "v1", "kind": "StatefulSet"});
    let resource = json!({"group": "apps", "version": "v1", "resource": "statefulsets"});
    let request = json!({
        "uid": "1", "operation": "UPDATE", "namespace": "attacked", "kind": kind, "resource": resource,
        "object": object, "oldObject": object,
    });
    json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}).to_string()
}

/// Posts a file in parallel requests without valid credentials, and verifies that each gets a response or is closed.
fn send_parallel_requests(
    kafka: &KafkaPods<'_>,
    size: &str,
    component: &str,
    endpoint: &str,
    file: &Path,
) -> Result<()> {
    let service = format!("kraftlet-{component}");
    let address = kafka.cluster.field(SYSTEM_NAMESPACE, "service", &service, "{.spec.clusterIP}")?;
    let mut curl = kafka.cluster.node.in_network("curl".as_ref());
    curl.args(["--silent", "--insecure", "--parallel", "--parallel-immediate", "--max-time", "60"]);
    curl.args(["--parallel-max", &REQUESTS.to_string(), "--output", "/dev/null", "--write-out", "%{http_code}\n"]);
    curl.args(["-H", "Authorization: Bearer none", "--data-binary", &format!("@{}", file.display())]);
    let finished = run_command(curl.arg(format!("https://{address}{endpoint}?[1-{REQUESTS}]")))?;
    let mut codes: Vec<&str> = finished.stdout.lines().collect();
    codes.sort_unstable();
    let counts: Vec<String> =
        codes.chunk_by(PartialEq::eq).map(|same| format!("{} x {}", same.len(), same[0])).collect();
    let claim = format!("all {REQUESTS} {size} requests to the {component} end; responses: {}", counts.join(", "));
    kafka.context.verify(&claim, codes.len() == REQUESTS as usize)
}
