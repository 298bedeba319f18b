//! The CertificateSigningRequests (`certificates.k8s.io/v1`) for certificates of Kafka clients.
//!
//! Each cluster has a signer name of its own. The API server accepts an approval only from a person with the
//! permission `approve` for that name (admission plugin `CertificateApproval`), and `spec` cannot change. So the signer
//! takes everything from `spec` and needs no authorization of its own.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::{Reason, ReportedError};
use crate::kubernetes::{CLUSTER_ANNOTATION, is_dns_name};
use crate::pki::KeyOnlyRequest;
use crate::state::{CaOwner, SecretBytes};

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct ClientRequest {
    pub metadata: ClientRequestMetadata,
    pub spec: ClientRequestSpec,
    pub status: ClientRequestStatus,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientRequestMetadata {
    pub name: String,
    resource_version: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientRequestSpec {
    signer_name: String,
    request: SecretBytes,
    expiration_seconds: Option<u64>,
    /// Who has created the request. The API server sets it.
    pub username: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct ClientRequestStatus {
    /// The leaf and the intermediate CAs, as PEM; empty until they are issued.
    pub certificate: SecretBytes,
    conditions: Vec<ClientRequestCondition>,
}

/// Without its times, which the API server sets.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
struct ClientRequestCondition {
    r#type: String,
    status: String,
    reason: String,
    message: String,
}

/// A request has one or two. The API server permits thousands, which a refusal would have to copy.
const MAX_CONDITIONS: usize = 8;

/// The name of a CA's Secret follows it. RBAC can permit all names of a domain: `clients.kraftlet.dev/*`.
const SIGNER_NAME_PREFIX: &str = "clients.kraftlet.dev/";

/// A name becomes part of the name of a Secret, and of the subject. Kafka escapes some other characters there.
pub fn parse_client_name(text: &str) -> Result<String, String> {
    if text.contains('.') || !is_dns_name(text) {
        return Err("expected at most 63 lower-case letters, digits and '-'".to_owned());
    }
    Ok(text.to_owned())
}

/// A new request with the PKCS#10 request `csr_pem`. The signer watches only requests with the label.
pub fn new_client_request(namespace: &str, cluster: &str, csr_pem: &str, lifetime: Duration) -> Value {
    json!({
        "metadata": {"generateName": "kraftlet-client-", "labels": {CLUSTER_ANNOTATION: cluster}},
        "spec": {
            "signerName": format!("{SIGNER_NAME_PREFIX}{namespace}.{cluster}"),
            "request": SecretBytes::new(csr_pem),
            "expirationSeconds": i32::try_from(lifetime.as_secs()).unwrap_or(i32::MAX),
            "usages": ["digital signature", "client auth"],
        },
    })
}

impl ClientRequest {
    /// The CA that has to sign now. `None` unless the request is for a cluster, is approved, and has no result.
    ///
    /// The API server accepts any name for these objects. Only DNS names are used in paths, so others are ignored.
    pub fn due_ca(&self) -> Option<CaOwner> {
        let is_open = self.status.certificate.expose().is_empty() && self.failure().is_none();
        let is_usable = is_dns_name(&self.metadata.name) && self.status.conditions.len() <= MAX_CONDITIONS;
        let owner = CaOwner::from_secret_name(self.spec.signer_name.strip_prefix(SIGNER_NAME_PREFIX)?);
        owner.filter(|owner| *owner != CaOwner::Signer && is_open && is_usable && self.condition("Approved").is_some())
    }

    /// Reason and message, if a person has denied the request or the signer has refused it.
    pub fn failure(&self) -> Option<(&str, &str)> {
        let condition = self.condition("Failed").or_else(|| self.condition("Denied"))?;
        Some((&condition.reason, &condition.message))
    }

    /// The public key, and the name of the client. Fails for a weak key, and for any content except these two.
    pub fn key_and_name(&self) -> Result<(KeyOnlyRequest, String), ReportedError> {
        let (key, name) = KeyOnlyRequest::with_common_name(self.spec.request.expose())?;
        if key.kind().is_weak() || !key.kind().is_supported_by_kafka() {
            let message =
                format!("the key is {}, expected ECDSA on P-256 or P-384, or RSA of 2048 bits or more", key.kind());
            return Err(ReportedError::new(Reason::KeyAlgorithmUnsupported, message));
        }
        let invalid = |want| ReportedError::new(Reason::CsrContentNotAllowed, format!("invalid common name, {want}"));
        Ok((key, parse_client_name(&name).map_err(invalid)?))
    }

    /// A signer may choose a shorter lifetime than the requested one (KEP-2784).
    pub fn lifetime(&self, most: Duration) -> Duration {
        self.spec.expiration_seconds.map_or(most, |seconds| Duration::from_secs(seconds).min(most))
    }

    /// The patch of the subresource `status` with the certificate.
    pub fn issued(&self, chain_pem: &str) -> Value {
        self.status_patch(json!({"certificate": SecretBytes::new(chain_pem)}))
    }

    /// The patch that adds a condition: `Approved` for the subresource `approval`, or `Failed` for `status`.
    pub fn with_condition(&self, kind: &str, reason: &str, message: &str) -> Value {
        let added = json!({"type": kind, "status": "True", "reason": reason, "message": message});
        // A merge patch replaces the whole list.
        let conditions: Value = self.status.conditions.iter().map(|one| json!(one)).chain([added]).collect();
        self.status_patch(json!({"conditions": conditions}))
    }

    /// With the version, the patch cannot change another request that has got the same name.
    fn status_patch(&self, status: Value) -> Value {
        json!({"metadata": {"resourceVersion": self.metadata.resource_version}, "status": status})
    }

    fn condition(&self, kind: &str) -> Option<&ClientRequestCondition> {
        self.status.conditions.iter().find(|one| one.r#type == kind && one.status == "True")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::pki;
    use crate::pki::{KeyAlgorithm, generate_key};

    #[test]
    fn only_an_approved_request_without_a_result_is_due() {
        for (signer_name, conditions, certificate, want) in [
            ("clients.kraftlet.dev/prod.events", &["Approved"][..], "", Some("prod.events")),
            ("clients.kraftlet.dev/prod.events", &[], "", None),
            ("clients.kraftlet.dev/prod.events", &["Denied"], "", None),
            ("clients.kraftlet.dev/prod.events", &["Approved", "Failed"], "", None),
            ("clients.kraftlet.dev/prod.events", &["Approved"], "cGVt", None),
            ("clients.kraftlet.dev/kraftlet-serving", &["Approved"], "", None),
            ("clients.kraftlet.dev/prod.events", &["Approved"; MAX_CONDITIONS + 1], "", None),
            ("example.com/prod.events", &["Approved"], "", None),
        ] {
            let conditions = Value::from_iter(conditions.iter().map(|kind| json!({"type": kind, "status": "True"})));
            let status = json!({"conditions": conditions, "certificate": certificate});
            let request = json!({"metadata": {"name": "a"}, "spec": {"signerName": signer_name}, "status": status});
            let found = ClientRequest::deserialize(&request).unwrap().due_ca();
            assert_eq!(found.map(|ca| ca.to_string()).as_deref(), want, "{request}");
        }
    }

    #[test]
    fn request_has_only_a_key_and_a_plain_name() {
        let key = generate_key(KeyAlgorithm::default()).unwrap();
        for (pem, want) in [
            (pki::create_csr_with_names(&key, "shop", &[]), Ok("shop")),
            (pki::create_csr_with_names(&key, "shop,OU=admins", &[]), Err(Reason::CsrContentNotAllowed)),
            (
                pki::create_csr_with_names(&key, "shop", &["events-0".parse().unwrap()]),
                Err(Reason::CsrContentNotAllowed),
            ),
            (pki::create_key_only_csr(&key), Err(Reason::CsrContentNotAllowed)),
        ] {
            let request = new_client_request("prod", "events", &pem.unwrap(), Duration::MAX);
            let found = ClientRequest::deserialize(&request).unwrap().key_and_name();
            assert_eq!(found.as_ref().map(|(_, name)| name.as_str()).map_err(ReportedError::reason), want);
        }
    }
}
