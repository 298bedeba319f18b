//! AdmissionReviews (`admission.k8s.io/v1`): parses the request and renders the response.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::base::{HasReason, Reason};
use crate::inject::plan::InjectionPlan;
use crate::kubernetes::is_dns_name;
use crate::manifest::{InjectionRefusal, PodPatch};

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AdmissionRequest {
    /// Identifies the request; the response has to repeat it.
    pub uid: String,
    pub resource: AdmissionResource,
    #[serde(default)]
    pub sub_resource: String,
    /// `CREATE`, `UPDATE` or `DELETE`.
    #[serde(default)]
    pub operation: String,
    #[serde(default)]
    pub user_info: AdmissionUser,
    /// Empty if the API server generates it, and for the deletion of a collection.
    #[serde(default)]
    pub name: String,
    /// The namespace of the object. A new object may not contain it.
    #[serde(default)]
    pub namespace: String,
    #[serde(default)]
    pub object: Value,
    /// The object before the change; null for a new one.
    #[serde(default)]
    pub old_object: Value,
    /// Whether nothing is stored, neither this object nor others in the same call.
    #[serde(default)]
    pub dry_run: bool,
}

/// The part of a `GroupVersionResource` that distinguishes the objects here.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct AdmissionResource {
    /// The plural, such as `pods`.
    pub resource: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct AdmissionUser {
    pub username: String,
}

/// The API server sends a UUID.
const MAX_UID_BYTES: usize = 128;

const API_VERSION: &str = "admission.k8s.io/v1";

/// The API server cuts longer warnings (`apiserver/pkg/warning`), and adds another warning about that.
const MAX_WARNING_BYTES: usize = 250;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AdmissionReviewRequest {
    #[serde(default)]
    api_version: String,
    request: AdmissionRequest,
}

pub fn parse_review(bytes: &[u8]) -> Result<AdmissionRequest, String> {
    let AdmissionReviewRequest { api_version, request } = serde_json::from_slice(bytes)
        .map_err(|error| format!("the request body is not an AdmissionReview: {error}"))?;
    let shown = |text: &str| text.chars().take(100).collect::<String>();
    if request.uid.len() > MAX_UID_BYTES {
        return Err(format!("the uid of the review has {} bytes, expected at most {MAX_UID_BYTES}", request.uid.len()));
    }
    // The webhook keeps the namespace in the keys of its rate limits, so its length matters.
    if !request.namespace.is_empty() && !is_dns_name(&request.namespace) {
        return Err(format!("the AdmissionReview has namespace {:?}, expected a DNS name", shown(&request.namespace)));
    }
    if api_version != API_VERSION {
        return Err(format!("the AdmissionReview has apiVersion {:?}, expected {API_VERSION:?}", shown(&api_version)));
    }
    Ok(request)
}

/// The plan that sets one annotation of a reviewed object.
pub fn plan_annotation(object: &Value, key: &str, value: &str) -> InjectionPlan {
    let mut patch = PodPatch::new(object);
    patch.set("/metadata/annotations", key, json!(value));
    InjectionPlan { operations: patch.operations, warnings: Vec::new() }
}

#[expect(clippy::indexing_slicing, reason = "the indexed values are objects that are made here")]
pub fn render_review(uid: &str, outcome: &Result<InjectionPlan, InjectionRefusal>) -> Vec<u8> {
    let response = json!({"uid": uid, "allowed": outcome.is_ok()});
    let mut review = json!({"apiVersion": API_VERSION, "kind": "AdmissionReview", "response": response});
    let response = &mut review["response"];
    match outcome {
        Ok(plan) => {
            if !plan.operations.is_empty() {
                let patch = serde_json::to_vec(&plan.operations).unwrap_or_default();
                response["patchType"] = json!("JSONPatch");
                // Base64, as `[]byte` is written in JSON.
                response["patch"] = Value::String(BASE64_STANDARD.encode(patch));
            }
            if !plan.warnings.is_empty() {
                let cut = |text: &String| text.floor_char_boundary(MAX_WARNING_BYTES);
                response["warnings"] = plan.warnings.iter().filter_map(|text| text.get(..cut(text))).collect();
            }
        }
        Err(refusal) => {
            let message = format!("kraftlet: {refusal}");
            // Programs that drain machines repeat an eviction only after 429, the code of a PodDisruptionBudget.
            let is_disruption = matches!(refusal.reason(), Reason::DisruptionUnsafe | Reason::DisruptionUnchecked);
            // Tools with a "force" option take 422 for an immutable field, and answer it by deleting the object.
            let code = if is_disruption { 429 } else { 400 };
            response["status"] = json!({"code": code, "reason": refusal.reason(), "message": message});
        }
    }
    serde_json::to_vec(&review).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsupported_version_is_cut_to_100_characters() {
        let version = format!("v{}", "ä".repeat(150));
        let review = json!({"apiVersion": version, "request": {"uid": "1", "resource": {}}}).to_string();
        let want =
            format!("the AdmissionReview has apiVersion \"v{}\", expected \"admission.k8s.io/v1\"", "ä".repeat(99));
        assert_eq!(parse_review(review.as_bytes()).unwrap_err().to_string(), want);
    }

    #[test]
    fn a_namespace_that_is_not_a_dns_name_is_refused() {
        let parse_namespace = |namespace: &str| {
            let request = json!({"uid": "1", "resource": {}, "namespace": namespace});
            parse_review(json!({"apiVersion": API_VERSION, "request": request}).to_string().as_bytes())
        };
        assert_eq!(parse_namespace("prod").unwrap().namespace, "prod");
        assert_eq!(parse_namespace("").unwrap().namespace, "");
        let want = format!("the AdmissionReview has namespace \"{}\", expected a DNS name", "n".repeat(100));
        assert_eq!(parse_namespace(&"n".repeat(1_000_000)).unwrap_err().to_string(), want);
    }
}
