//! PodCertificateRequests (KEP-4317): their content, and the status that the signer writes. Its dates are within the
//! limits of the API server (`ValidatePodCertificateRequestStatusUpdate`).

use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use crate::base::{Reason, ReportedError};
use crate::kubernetes::ObjectMeta;
use crate::pki::{KeyOnlyRequest, RenewPoint, Validity, malformed_csr};
use crate::program::whole_time;
use crate::signer::objects::relevant_metadata;
use crate::signer::pod_claim::PodClaim;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct PodCertificateRequest {
    #[serde(deserialize_with = "relevant_metadata")]
    pub metadata: ObjectMeta,
    spec: PodCertificateRequestSpec,
    status: PodCertificateRequestStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PodCertificateRequestSpec {
    pod_name: String,
    #[serde(rename = "podUID")]
    pod_uid: String,
    service_account_name: String,
    node_name: String,
    max_expiration_seconds: Option<u64>,
    unverified_user_annotations: UserAnnotations,
    #[serde(rename = "stubPKCS10Request", deserialize_with = "truncated_text")]
    stub_pkcs10_request: String,
}

/// The only annotation that is read.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct UserAnnotations {
    /// See [`crate::kubernetes::CERTIFICATE_ANNOTATION`].
    #[serde(rename = "kraftlet.dev/certificate", deserialize_with = "truncated_text")]
    certificate: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct PodCertificateRequestStatus {
    conditions: Vec<PodCertificateRequestCondition>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct PodCertificateRequestCondition {
    r#type: String,
}

/// The certificate that listeners use unless the settings name another.
const DEFAULT_CERTIFICATE: &str = "node";

/// The kubelet's value if the volume has no `maxExpirationSeconds`.
const DEFAULT_MAX_SECONDS: u64 = 86400;

/// The largest keys of a kubelet have 4096 bits; their stub request has 1.5 KB as base64.
const MAX_TEXT_BYTES: usize = 3 * 1024;

/// The minimum time from `notBefore` to `notAfter`.
pub(crate) const MIN_LIFETIME: Duration = Duration::from_secs(60 * 60);

/// `notBefore` has to be within five minutes of the API server's time, and the two clocks may differ. No leaf is
/// backdated by more than a twentieth of its remaining lifetime (`pki::sign`), which is at least an hour less this.
pub(crate) const BACKDATED_BY: Duration = Duration::from_secs(2 * 60);

/// `beginRefreshAt` has to be at least this far from both dates.
const REFRESH_MARGIN: Duration = Duration::from_secs(10 * 60);

/// The kubelet begins the refresh up to this time after `beginRefreshAt`.
const KUBELET_JITTER: Duration = Duration::from_secs(5 * 60);

impl PodCertificateRequest {
    /// Whether it has no result yet.
    pub fn is_open(&self) -> bool {
        let results = ["Issued", "Denied", "Failed"];
        self.status.conditions.iter().all(|one| !results.contains(&one.r#type.as_str()))
    }

    pub fn claim(&self) -> PodClaim {
        PodClaim {
            namespace: self.metadata.namespace.clone(),
            service_account: self.spec.service_account_name.clone(),
            pod: self.spec.pod_name.clone(),
            uid: self.spec.pod_uid.clone(),
            node_name: Some(self.spec.node_name.clone()),
        }
    }

    /// The requested certificate, by its name in the settings.
    pub fn certificate_name(&self) -> &str {
        let named = &self.spec.unverified_user_annotations.certificate;
        if named.is_empty() { DEFAULT_CERTIFICATE } else { named }
    }

    /// The longest permitted time from `notBefore` to `notAfter`.
    pub fn max_lifetime(&self) -> Duration {
        Duration::from_secs(self.spec.max_expiration_seconds.unwrap_or(DEFAULT_MAX_SECONDS))
    }

    pub fn public_key(&self) -> Result<KeyOnlyRequest, ReportedError> {
        if self.spec.stub_pkcs10_request.len() > MAX_TEXT_BYTES {
            return Err(malformed_csr(format!("it has more than {MAX_TEXT_BYTES} characters")));
        }
        let der =
            BASE64_STANDARD.decode(&self.spec.stub_pkcs10_request).map_err(|_| malformed_csr("it is not base64"))?;
        KeyOnlyRequest::from_der(&der)
    }
}

/// The patch of the request's status with the certificate.
pub(crate) fn issued_status(chain_pem: &str, leaf: Validity, renew_point: RenewPoint, now: SystemTime) -> Value {
    json!({"status": {
        "conditions": [condition("Issued", "Issued", "signed by kraftlet", now)],
        "certificateChain": chain_pem,
        "notBefore": whole_time(leaf.not_before),
        "notAfter": whole_time(leaf.not_after),
        "beginRefreshAt": whole_time(begin_refresh_at(leaf, renew_point)),
    }})
}

/// The patch of the request's status with a refusal, which is final for this pod.
pub(crate) fn denied_status(reason: Reason, message: &str, now: SystemTime) -> Value {
    // The kubelet uses the message as a format string.
    let mut message = message.replace('%', "");
    message.truncate(message.floor_char_boundary(1024));
    json!({"status": {"conditions": [condition("Denied", reason.name(), &message, now)]}})
}

fn condition(kind: &str, reason: &str, message: &str, now: SystemTime) -> Value {
    json!({"type": kind, "status": "True", "reason": reason, "message": message, "lastTransitionTime": whole_time(now)})
}

/// Cuts a text one byte after the limit, so that it is still recognised as too long.
fn truncated_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let mut text = Option::<String>::deserialize(deserializer)?.unwrap_or_default();
    text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES + 1));
    text.shrink_to_fit();
    Ok(text)
}

/// The lifetime of a certificate, counted from now. The settings want `lifetime`, and the kubelet permits `most`
/// with the backdating; `None` if that is below the minimum.
pub(crate) fn permitted_lifetime(lifetime: Duration, most: Duration) -> Option<Duration> {
    let whole = lifetime.saturating_add(BACKDATED_BY).max(MIN_LIFETIME).min(most);
    (whole >= MIN_LIFETIME).then(|| whole - BACKDATED_BY)
}

/// When the kubelet should begin the refresh: early enough for the renew point, as far as Kubernetes permits.
fn begin_refresh_at(leaf: Validity, renew_point: RenewPoint) -> SystemTime {
    let earliest = leaf.not_before.checked_add(REFRESH_MARGIN).unwrap_or(leaf.not_after);
    let latest = leaf.not_after.checked_sub(REFRESH_MARGIN).unwrap_or(leaf.not_after);
    let due = renew_point.latest_renewal(leaf);
    let wanted = due.checked_sub(KUBELET_JITTER).unwrap_or(due);
    let whole = wanted.duration_since(SystemTime::UNIX_EPOCH).map(|since| since.as_secs()).unwrap_or_default();
    (SystemTime::UNIX_EPOCH + Duration::from_secs(whole)).clamp(earliest, latest.max(earliest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::pki;
    use crate::pki::{CertificateAuthority, KeyAlgorithm, LeafRequest, testing};

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn a_request_is_open_until_it_has_a_result() {
        let check = |status: Value, want| {
            let request: PodCertificateRequest =
                serde_json::from_value(json!({"metadata": {"name": "r"}, "status": status})).unwrap();
            assert_eq!(request.is_open(), want);
        };
        check(json!({}), true);
        check(json!({"conditions": []}), true);
        for result in ["Issued", "Denied", "Failed"] {
            check(json!({"conditions": [{"type": result, "status": "True"}]}), false);
        }
    }

    #[test]
    fn a_kubelets_request_is_parsed() {
        let request: PodCertificateRequest = serde_json::from_value(json!({
            "metadata": {"name": "req-x", "namespace": "prod"},
            "spec": {
                "signerName": "kraftlet.dev/kafka-node", "podName": "kafka-0", "podUID": "u-1",
                "serviceAccountName": "kafka", "serviceAccountUID": "a-1", "nodeName": "machine-1", "nodeUID": "n-1",
                "maxExpirationSeconds": 3600, "stubPKCS10Request": "AAAA",
                "unverifiedUserAnnotations": {"kraftlet.dev/certificate": "web"},
            },
        }))
        .unwrap();
        let claim = request.claim();
        assert_eq!(
            (claim.pod.as_str(), claim.uid.as_str(), claim.node_name.as_deref()),
            ("kafka-0", "u-1", Some("machine-1"))
        );
        assert_eq!((request.certificate_name(), request.max_lifetime().as_secs()), ("web", 3600));
        assert_eq!(request.public_key().unwrap_err().reason().name(), "CsrInvalid");
    }

    #[test]
    fn a_large_request_is_cut() {
        let long = "A".repeat(200_000);
        let request: PodCertificateRequest = serde_json::from_value(json!({
            "metadata": {"name": "req-x", "annotations": {"a": long}},
            "spec": {"stubPKCS10Request": long, "unverifiedUserAnnotations": {"example.com/a": long}},
        }))
        .unwrap();
        assert!(format!("{request:?}").len() < MAX_TEXT_BYTES + 1024);
        let error = request.public_key().unwrap_err().to_string();
        assert_eq!(error, "not a PKCS#10 request: it has more than 3072 characters");
    }

    #[test]
    fn a_denial_has_no_percent_sign() {
        let patch = denied_status(Reason::PodNotFound, "there is no pod %s%n", testing::now());
        assert!(!patch.to_string().contains('%'), "{patch}");
    }

    #[test]
    fn the_lifetime_is_within_the_limits_of_kubernetes() {
        let check = |wanted, most, want| assert_eq!(permitted_lifetime(wanted, most), want);
        check(24 * 60 * MINUTE, 24 * 60 * MINUTE, Some((24 * 60 - 2) * MINUTE));
        check(2 * 60 * MINUTE, 24 * 60 * MINUTE, Some(120 * MINUTE));
        check(5 * MINUTE, 24 * 60 * MINUTE, Some(58 * MINUTE));
        check(24 * 60 * MINUTE, 60 * MINUTE, Some(58 * MINUTE));
        check(24 * 60 * MINUTE, 59 * MINUTE, None);
    }

    #[test]
    fn a_signed_leaf_satisfies_kubernetes() {
        let key = || pki::generate_key(KeyAlgorithm::EcdsaP256).unwrap();
        let serial = || pki::random_serial().unwrap();
        let ca =
            CertificateAuthority::self_signed("test CA", key(), serial(), testing::days(90), testing::now()).unwrap();
        let public_key_info = pki::public_key_info(&key()).unwrap();
        for (wanted, most) in [(60, 60), (61, 61), (60, 90), (70, 80), (24 * 60, 24 * 60), (24 * 60, 75)] {
            let (wanted, most) = (wanted * MINUTE, most * MINUTE);
            let request = LeafRequest {
                public_key_info: &public_key_info,
                common_name: "node",
                hosts: &[],
                lifetime: permitted_lifetime(wanted, most).unwrap(),
                backdated_by: BACKDATED_BY,
            };
            let leaf = ca.sign(&request, serial(), testing::now()).unwrap();
            let whole = leaf.validity().lifetime();
            assert!(MIN_LIFETIME <= whole && whole <= most, "{wanted:?} of {most:?}: {whole:?}");
        }
    }

    #[test]
    fn a_refresh_begins_before_the_renew_point() {
        let now = testing::now();
        let check = |minutes: u32, percent, want: u32| {
            let leaf = Validity { not_before: now, not_after: now + minutes * MINUTE };
            let at = begin_refresh_at(leaf, RenewPoint::from_percent(percent).unwrap());
            assert_eq!(at, now + want * MINUTE, "{minutes} {percent}");
        };
        check(24 * 60, 50, 12 * 60 - 5);
        check(60, 50, 25);
        check(60, 10, 10);
        check(60, 90, 49);
        check(100, 90, 85);
    }
}
