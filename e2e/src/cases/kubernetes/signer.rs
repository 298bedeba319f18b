//! Three controllers and three brokers with certificates from kraftlet's signer. The signer must issue a certificate
//! only to the pod that it is for, and the nodes must continue to run while the signer is unavailable.
//! The webhook must admit the eviction of one broker, and refuse that of the next.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::cases::kubernetes::disruptions::{expect_refused_for_topic, try_eviction};
use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::kubernetes::chart::{ANONYMOUS_CLIENTS, DEDICATED, SHORT_LEAVES};
use crate::kubernetes::kafka::KafkaPods;
use crate::process::output_of;
use crate::wait;

pub(super) const PODS: &[&str] = &[
    "events-broker-0",
    "events-broker-1",
    "events-broker-2",
    "events-controller-0",
    "events-controller-1",
    "events-controller-2",
];

const BROKER: &str = "events-broker-0";
const EVICTED: &str = "events-broker-1";
const AUDIENCE: &str = "kraftlet-signer";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    kafka.brokers = "events-broker";
    kafka.install_chart(&[DEDICATED, ANONYMOUS_CLIENTS, SHORT_LEAVES])?;
    kafka.expect_plugin_succeeds(&["status"])?;
    let all = kafka.expect_plugin_succeeds(&["status", "--all-namespaces"])?.stdout;
    let has_row = all.replace(' ', "").contains("signereventshealthy66Healthy");
    kafka.context.verify_observed("status of all namespaces has six healthy nodes", has_row, &all)?;
    kafka.expect_findings(&["VotersOnOneMachine"])?;
    log_level(kafka)?;
    kafka.expect_no_permissions()?;
    kafka.start_clients_of_signer()?;
    let before = kafka.presented_leaves()?;
    unauthorized_requests(kafka)?;
    signer_writes_only_its_objects(kafka)?;
    kafka.expect_automatic_renewals(&before)?;
    kafka.renew_all()?;
    signer_unavailable(kafka)?;
    kafka.expect_no_restarts(true)?;
    evictions(kafka)?;
    kafka.stop_clients()?;
    token_of_deleted_pod(kafka)
}

fn log_level(kafka: &KafkaPods<'_>) -> Result<()> {
    let logs_requests = || -> Result<bool> {
        Ok(kafka.kubectl(&["logs", BROKER, "-c", "kraftlet"])?.contains("DEBUG DescribeQuorum to "))
    };
    kafka.context.verify("an agent does not log its requests by default", !logs_requests()?)?;
    let selector = format!("statefulset.kubernetes.io/pod-name={BROKER}");
    let ordered = kafka.expect_plugin_succeeds(&["log-level", "debug", "-l", &selector])?.output();
    let is_selected = PODS.iter().all(|pod| ordered.contains(pod) == (*pod == BROKER));
    kafka.context.verify_observed("a label selects one pod", is_selected, &ordered)?;
    wait::until("the agent logs its requests", || wait::holds(logs_requests()?, || "no such line".to_owned()))?;
    kafka.expect_plugin_succeeds(&["log-level", "info"]).map(drop)
}

/// Sends a certificate signing request to the signer from the address of a pod. Returns the body and the status of the
/// response. Retries until the request reaches the replica that is the leader.
fn request_certificate(kafka: &KafkaPods<'_>, pod: &str, token: &str, request: &Path) -> Result<(String, String)> {
    let address = kafka.cluster.field(SYSTEM_NAMESPACE, "service", "kraftlet-signer", "{.spec.clusterIP}")?;
    let host = "kraftlet-signer.kraftlet-system.svc";
    wait::until("the leader of the signer's replicas responds", || {
        let mut curl = kafka.command_in_pod(pod, "curl")?;
        curl.args(["-sS", "--max-time", "20", "-w", "\n%{http_code}", "--cacert"])
            .arg(kafka.pki.certificate("serving"));
        curl.args(["--connect-to", &format!("{host}:9643:{address}:9643")]);
        curl.args(["-H", &format!("Authorization: Bearer {token}"), "--data-binary"]);
        curl.arg(format!("@{}", request.display())).arg(format!("https://{host}:9643/v1/sign"));
        let response = output_of(&mut curl)?;
        ensure!(!response.contains("SignerNotLeader"), "{response}");
        let (body, code) = response.rsplit_once('\n').context("curl has printed no status")?;
        Ok((body.to_owned(), code.trim().to_owned()))
    })
}

fn check_rejected(kafka: &KafkaPods<'_>, pod: &str, token: &str, request: &Path, reason: &str) -> Result<()> {
    let (body, code) = request_certificate(kafka, pod, token, request)?;
    wait::holds(body.contains(&format!("\"{reason}\"")) && code != "200", || format!("{code} {body}"))
}

/// Creates a token of a pod's service account that is bound to the pod.
fn create_token(kafka: &KafkaPods<'_>, pod: &str, audience: &str) -> Result<String> {
    let uid = kafka.uid(pod)?;
    let bound = ["--bound-object-kind", "Pod", "--bound-object-name", pod, "--bound-object-uid", &uid];
    let account = kafka.field("pod", pod, "{.spec.serviceAccountName}")?;
    let create = ["create", "token", &account, "--audience", audience];
    let token = kafka.kubectl(&[&create[..], &bound[..]].concat())?;
    Ok(token.trim().to_owned())
}

/// Sends requests that contain more than a key, and requests with the token of another pod, of another audience, and of
/// a pod without an owner.
fn unauthorized_requests(kafka: &KafkaPods<'_>) -> Result<()> {
    let serving_ca = kafka.cluster.field(SYSTEM_NAMESPACE, "configmap", "kraftlet-serving-ca", "{.data.ca\\.crt}")?;
    std::fs::write(kafka.pki.certificate("serving"), serving_ca)?;
    let other_name = format!("subjectAltName=DNS:events-broker-1.events.{}.svc.cluster.local", kafka.namespace);
    let only_key = kafka.pki.request("only-key", "", None)?;
    let subject = kafka.pki.request("subject", "events-broker-1", None)?;
    let ca = kafka.pki.request("ca-request", "", Some("basicConstraints=critical,CA:TRUE"))?;
    let other_name = kafka.pki.request("other-name", "", Some(&other_name))?;
    let token = create_token(kafka, BROKER, AUDIENCE)?;
    let (body, code) = request_certificate(kafka, BROKER, &token, &only_key)?;
    let claim = "a pod gets a certificate for a request that contains only its key";
    kafka.context.verify_observed(claim, code == "200", format_args!("{code} {body}"))?;
    let (other_audience, load) = (create_token(kafka, BROKER, "other")?, create_token(kafka, "load", AUDIENCE)?);
    let rejected = [
        ("with a subject", BROKER, &token, &subject, "CsrContentNotAllowed"),
        ("with CA:TRUE", BROKER, &token, &ca, "CsrContentNotAllowed"),
        ("with the name of another pod", BROKER, &token, &other_name, "CsrContentNotAllowed"),
        ("with the token of another pod", "events-broker-1", &token, &only_key, "PodAddressMismatch"),
        ("with a token for another audience", BROKER, &other_audience, &only_key, "TokenInvalid"),
        ("of a pod without an owner", "load", &load, &only_key, "PodOwnerMissing"),
    ];
    for (request, pod, token, file, reason) in rejected {
        let claim = format!("a request {request} is rejected with {reason}");
        kafka.context.verify_that(&claim, check_rejected(kafka, pod, token, file, reason))?;
    }
    kafka.expect_event(BROKER, "CsrContentNotAllowed")?;
    kafka.expect_event(BROKER, "PodAddressMismatch")?;
    kafka.expect_event("load", "PodOwnerMissing")?;
    kafka.context.eventually("there is an Event TokenInvalid of the signer's Lease", || {
        let leases = "jsonpath={.items[?(@.regarding.kind==\"Lease\")].reason}";
        let reasons = kafka.cluster.kubectl(&["-n", SYSTEM_NAMESPACE, "get", "events.events.k8s.io", "-o", leases])?;
        wait::holds(reasons.contains("TokenInvalid"), || reasons)
    })
}

/// The signer's role permits it to create any ConfigMap and Secret. Admission policies must restrict it to its own.
fn signer_writes_only_its_objects(kafka: &KafkaPods<'_>) -> Result<()> {
    let config_map = ["-n", &kafka.namespace, "create", "configmap", "other"];
    expect_denied_to_signer(kafka, &config_map, "the signer may write only the ConfigMaps")?;
    let secret = ["-n", "kraftlet-ca", "create", "secret", "generic", "other"];
    expect_denied_to_signer(kafka, &secret, "the signer may write only the Secrets")
}

/// Runs kubectl as the signer's service account.
pub(super) fn expect_denied_to_signer(kafka: &KafkaPods<'_>, arguments: &[&str], message: &str) -> Result<()> {
    let account = "--as=system:serviceaccount:kraftlet-system:kraftlet-signer";
    let finished = kafka.cluster.kubectl_with(&[arguments, &[account][..]].concat(), "")?;
    let denied = !finished.status.success() && finished.output().contains(message);
    let claim = format!("an object that is not the signer's is rejected with {message:?}");
    kafka.context.verify_observed(&claim, denied, finished.output())
}

fn signer_unavailable(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.scale_to_zero("signer")?;
    kafka.expect_renewal_reason(BROKER, "SignerUnreachable")?;
    let status = kafka.status(BROKER)?;
    let not_after = &status["certificates"][0]["installed"]["notAfter"];
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    let condition = conditions.find(|one| one["reason"] == "SignerUnreachable");
    let is_dated = !not_after.is_null() && condition.is_some_and(|one| &one["deadline"] == not_after);
    let claim = "the deadline of the condition SignerUnreachable is the end of the leaf's validity";
    kafka.context.verify_observed(claim, is_dated, &status)?;
    kafka.kubectl(&["wait", "--for=condition=Ready", &format!("pod/{BROKER}"), "--timeout=1s"])?;
    kafka.scale_up("signer")?;
    kafka.expect_automatic_renewals(&kafka.presented_leaves()?)
}

/// The drain cordons the only machine, so the evicted broker stays down until the next eviction has been refused.
fn evictions(kafka: &KafkaPods<'_>) -> Result<()> {
    // Otherwise the budget would refuse the second eviction too.
    kafka.kubectl(&["delete", "poddisruptionbudget", "events-broker"])?;
    let before = kafka.uid(EVICTED)?;
    let machine = kafka.field("pod", EVICTED, "{.spec.nodeName}")?;
    let selector = format!("--pod-selector=statefulset.kubernetes.io/pod-name={EVICTED}");
    let drained = kafka.cluster.kubectl(&["drain", &machine, &selector, "--delete-emptydir-data", "--timeout=300s"]);
    kafka.context.verify_that("a broker of a healthy cluster is evicted", drained)?;
    let next = try_eviction(kafka, BROKER)?;
    kafka.context.verify_observed("the next eviction is refused at once", !next.status.success(), next.output())?;
    expect_refused_for_topic(kafka, BROKER)?;
    kafka.cluster.kubectl(&["uncordon", &machine])?;
    kafka.expect_replaced(EVICTED, &before)?;
    kafka.context.eventually("that eviction is admitted when the first broker is in sync again", || {
        try_eviction(kafka, BROKER)?.require_success("the eviction").map(drop)
    })
}

fn token_of_deleted_pod(kafka: &KafkaPods<'_>) -> Result<()> {
    let token = create_token(kafka, "events-broker-2", AUDIENCE)?;
    kafka.kubectl(&["delete", "pod", "events-broker-2", "--force", "--grace-period=0"])?;
    let request = kafka.pki.file("only-key.csr");
    kafka.context.eventually("a request with the token of a deleted pod is rejected with TokenInvalid", || {
        check_rejected(kafka, BROKER, &token, &request, "TokenInvalid")
    })
}
