//! The checks of `kubectl kraftlet check`: Kubernetes, webhook and signer. Each evaluates objects of the API server.
//!
//! `now` is the time of the API server, so that the clock of the person's machine has no influence.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;

use crate::base::{HasReason, Reason, error_chain, parse_time};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorSeverity, NextCommand};
use crate::kubernetes::{ApiError, ApiResult, list, object_name, text};
use crate::pki;
use crate::pki::Certificate;
use crate::workloads::ClusterPod;

/// The Deployments in manifests/chart.
pub const WEBHOOK: &str = "kraftlet-webhook";
pub const SIGNER: &str = "kraftlet-signer";

/// The signer's ValidatingAdmissionPolicy needs 1.30.
const MIN_KUBERNETES_MINOR: u32 = 30;

/// The leader renews its Lease every two seconds, and another replica takes over after fifteen.
const MAX_LEASE_AGE: Duration = Duration::from_secs(30);

fn object(name: impl std::fmt::Display) -> CheckedObject {
    CheckedObject::new(DoctorArea::Installation, name)
}

/// `version` is the response to `/version`. Distributions add a suffix to the minor version, such as `30+`.
pub fn check_kubernetes_version(version: &Value) -> Option<DoctorFinding> {
    let minor = text(version, "minor").unwrap_or_default().trim_end_matches(|char: char| !char.is_ascii_digit());
    let (kubernetes, found) = (object("Kubernetes"), text(version, "gitVersion").unwrap_or("unknown"));
    let cause = format!("the Kubernetes version is {found}, expected 1.{MIN_KUBERNETES_MINOR} or newer");
    match minor.parse::<u32>() {
        Ok(minor) => (minor < MIN_KUBERNETES_MINOR).then(|| kubernetes.critical(Reason::KubernetesUnsupported, cause)),
        Err(_) => Some(kubernetes.unknown(Reason::KubernetesUnsupported, cause)),
    }
}

/// The finding before an installation if there is one already.
pub fn installation_exists() -> DoctorFinding {
    object("kraftlet").warning(
        Reason::InstallationExists,
        "kraftlet is already installed; another installation would replace this one",
    )
}

pub fn installation_missing(configuration: &str) -> DoctorFinding {
    let cause = format!("kraftlet is not installed: there is no MutatingWebhookConfiguration {configuration}");
    object("kraftlet").critical(Reason::InstallationIncomplete, cause)
}

pub fn signer_missing() -> DoctorFinding {
    let cause =
        "the signer is not installed, so no certificate is renewed and no new pod starts; install kraftlet again";
    object("signer").critical(Reason::InstallationIncomplete, cause)
}

/// `review` is the SelfSubjectAccessReview for creating `resource`.
pub fn check_permission(resource: &str, review: &Value) -> Option<DoctorFinding> {
    let finding = object(resource).critical(
        Reason::PermissionMissing,
        "the installation creates these objects, but you do not have permission to create them",
    );
    (review.pointer("/status/allowed") != Some(&Value::Bool(true))).then_some(finding)
}

/// `response` is that of the API server to invalid settings, which the webhook must refuse. The API server has no codes
/// for these results, only its words (k8s.io/apiserver/pkg/admission/plugin/webhook).
pub fn check_webhook(namespace: &str, response: ApiResult<Value>) -> Option<DoctorFinding> {
    let webhook = object("webhook");
    Some(match response {
        Ok(_) => {
            let cause =
                format!("the API server has not called the webhook for invalid settings in namespace {namespace}");
            webhook.critical(Reason::InstallationIncomplete, cause)
        }
        Err(ApiError::Rejected { message, .. }) if message.contains("denied the request: kraftlet: ") => return None,
        Err(ApiError::Rejected { message, .. })
            if message.contains(r#"failed calling webhook "settings.kraftlet.dev""#) =>
        {
            let finding = webhook.critical(Reason::WebhookUnreachable, "the API server cannot call the webhook");
            finding.with_evidence(message).with_next(NextCommand::Events)
        }
        Err(error) => webhook.unknown(error.reason(), error_chain(&error)),
    })
}

/// `pods` are those of all components.
pub fn check_replicas(deployment: &Value, pods: &[ClusterPod]) -> Option<DoctorFinding> {
    let count = |pointer| deployment.pointer(pointer).and_then(Value::as_u64).unwrap_or_default();
    let (available, wanted) = (count("/status/availableReplicas"), count("/spec/replicas").max(1));
    let severity = if available == 0 { DoctorSeverity::Critical } else { DoctorSeverity::Warning };
    let conditions = list(deployment.get("status"), "conditions").iter();
    let failed = conditions.filter(|one| text(one, "status") == Some("False") || text(one, "type") == Some(FAILURE));
    let cause = if deployment.pointer("/spec/replicas") == Some(&Value::from(0)) {
        "the Deployment is scaled to 0 replicas".to_owned()
    } else {
        format!("{available} of {wanted} replicas are available")
    };
    let finding = object(format_args!("Deployment {}", object_name(deployment)));
    let finding = finding.finding(severity, Reason::ReplicasUnavailable, cause).with_next(NextCommand::Events);
    let own = pods.iter().filter(|pod| pod.name().starts_with(object_name(deployment)));
    let causes = own.filter_map(|pod| Some(format!("{}: {}", pod.name(), pod.not_ready_reason()?)));
    let evidence = causes.chain(failed.filter_map(|one| text(one, "message").map(str::to_owned)));
    (available < wanted).then(|| finding.with_evidence_lines(evidence))
}

/// The condition of a Deployment whose pods cannot be created, for example because of a quota.
const FAILURE: &str = "ReplicaFailure";

/// Webhook, signer and the injected containers should have one image.
pub fn check_images(deployments: &[Value]) -> Option<DoctorFinding> {
    let mut images = Vec::new();
    for container in deployments.iter().filter_map(|one| one.pointer("/spec/template/spec/containers/0")) {
        images.extend(text(container, "name").zip(text(container, "image")));
    }
    images.extend(deployments.iter().find_map(injected_image).map(|image| ("injected containers", image)));
    let different: BTreeSet<&str> = images.iter().map(|(_, image)| *image).collect();
    let finding = object("images").warning(Reason::ImagesMismatch, "kraftlet's components have different images");
    let evidence = images.iter().map(|(component, image)| format!("{component}: {image}"));
    (different.len() > 1).then(|| finding.with_evidence_lines(evidence))
}

/// The image that this Deployment injects, if it is the webhook's.
pub fn injected_image(deployment: &Value) -> Option<&str> {
    let variables = list(deployment.pointer("/spec/template/spec/containers/0"), "env");
    text(variables.iter().find(|one| text(one, "name") == Some("KRAFTLET_IMAGE"))?, "value")
}

/// The agents should have the `image` that the webhook injects. They get it when their pods are created again.
pub fn check_agent_versions<'a>(image: &str, pods: impl Iterator<Item = &'a ClusterPod>) -> Option<DoctorFinding> {
    let describe = |pod: &ClusterPod| {
        let found = pod.agent_image().filter(|found| *found != image)?;
        Some(format!("{} in namespace {}: {found}", pod.name(), pod.metadata.namespace))
    };
    let outdated: Vec<String> = pods.filter_map(describe).collect();
    let cause =
        format!("the webhook injects {image}, but some pods have different images; run kubectl kraftlet restart");
    let finding = object("agents").warning(Reason::AgentsOutdated, cause);
    (!outdated.is_empty()).then(|| finding.with_evidence_lines(outdated))
}

/// A finding for each webhook of a configuration that the API server cannot verify, now or soon.
pub fn check_ca_bundles(configuration: &Value, now: SystemTime) -> Vec<DoctorFinding> {
    let mut findings = Vec::new();
    for webhook in list(Some(configuration), "webhooks") {
        let bundle = webhook.pointer("/clientConfig/caBundle").and_then(Value::as_str).unwrap_or_default();
        let webhook = object(format_args!("webhook {}", text(webhook, "name").unwrap_or_default()));
        let finding = match last_valid_ca(&BASE64_STANDARD.decode(bundle).unwrap_or_default(), now) {
            Some(ca) => ending_ca(&webhook, &ca, "kraftletwebhookcertificateexpiressoon", now),
            None => Some(webhook.critical(Reason::CaBundleInvalid, "the caBundle has no CA that is valid now")),
        };
        findings.extend(finding.map(|finding| finding.with_next(NextCommand::Log(WEBHOOK))));
    }
    findings
}

/// `config_map` has the CA with which pods verify the signer; it is null if it does not exist.
pub fn check_signer_ca(config_map: &Value, now: SystemTime) -> Option<DoctorFinding> {
    let pem = config_map.pointer("/data/ca.crt").and_then(Value::as_str).unwrap_or_default();
    let cause = "the signer has published no CA that is valid now, so pods cannot verify the signer";
    let finding = match last_valid_ca(pem.as_bytes(), now) {
        Some(ca) => ending_ca(&object("signer"), &ca, "kraftletsignercaexpiressoon", now)?,
        None => object("signer").critical(Reason::SignerCaMissing, cause),
    };
    Some(finding.with_next(NextCommand::Log(SIGNER)))
}

/// `lease` is null if it does not exist. Its time is from the clock of the leader, which also dates the certificates.
pub fn check_signer_leader(lease: &Value, now: SystemTime) -> Option<DoctorFinding> {
    let (signer, field) = (object("signer"), |name| lease.get("spec").and_then(|spec| text(spec, name)));
    let no_leader =
        |cause: &str| signer.critical(Reason::SignerLeaderMissing, cause).with_next(NextCommand::Log(SIGNER));
    let renewed_at = field("renewTime").and_then(parse_time);
    let Some((leader, renewed_at)) = field("holderIdentity").filter(|name| !name.is_empty()).zip(renewed_at) else {
        return Some(no_leader("no replica is the leader, so no certificates are issued"));
    };
    match now.duration_since(renewed_at) {
        Ok(age) if age > MAX_LEASE_AGE => {
            let cause = format!("{leader} last renewed its Lease {} s ago, or its clock is behind", age.as_secs());
            Some(no_leader(&cause))
        }
        Err(ahead) if ahead.duration() > MAX_LEASE_AGE => {
            let cause =
                format!("the clock of {leader} is {} s ahead of the API server's clock", ahead.duration().as_secs());
            Some(signer.warning(Reason::ClockNotSynchronized, cause))
        }
        Ok(_) | Err(_) => None,
    }
}

fn last_valid_ca(pem: &[u8], now: SystemTime) -> Option<Certificate> {
    let all = pki::parse_pem(pem).unwrap_or_default();
    all.into_iter().filter(|ca| ca.validity().is_valid_at(now)).max_by_key(Certificate::not_after)
}

fn ending_ca(server: &CheckedObject, ca: &Certificate, runbook: &str, now: SystemTime) -> Option<DoctorFinding> {
    let end = pki::timestamp(ca.not_after());
    let cause = format!("the CA {} expires at {end}; replace it: docs/runbooks.md#{runbook}", ca.subject());
    (pki::expiry_warning_at(ca) <= now).then(|| server.warning(Reason::CertificateExpiresSoon, cause))
}
