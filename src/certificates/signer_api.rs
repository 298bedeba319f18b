//! The request paths and response formats of `kraftlet signer`, shared by the server and the `signer` source.
//!
//! Agents and signers of different releases run together, so a reader ignores unknown keys and unknown reasons.

use serde::{Deserialize, Serialize};

/// The audience of the service account tokens that the signer accepts. No other service accepts such a token.
pub const TOKEN_AUDIENCE: &str = "kraftlet-signer";

/// The path that signs a certificate. The query `certificate=` names an entry of `certificates` in the settings.
pub const SIGN_PATH: &str = "/v1/sign";

/// A node adds this to the query if its cluster has run. The signer then refuses to give that cluster a new CA.
pub const EXISTING_CA_QUERY: (&str, &str) = ("ca", "existing");

/// A node adds this with the last [`SignerApiResponse::ca_revision`] that it has got.
pub const CA_REVISION_QUERY: &str = "ca-revision";

/// The path that returns only the trust anchors.
pub const TRUST_PATH: &str = "/v1/trust";

/// The same two paths for the sidecar of an application.
pub const CLIENT_SIGN_PATH: &str = "/v1/client/sign";
pub const CLIENT_TRUST_PATH: &str = "/v1/client/trust";

/// The maximum size of a response. The trust anchors come from a ConfigMap, which limits them.
pub(crate) const MAX_RESPONSE_BYTES: usize = 2 * 1024 * 1024;

/// A signed certificate and the current trust anchors.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SignerApiResponse {
    /// PEM, the leaf first. Empty if only the trust anchors were requested.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub certificate_chain: String,
    /// PEM: the CAs of the cluster. During a CA rotation there are two.
    pub trust_anchors: String,
    /// PEM: the CAs to verify the signer with from the next request on.
    pub serving_anchors: String,
    /// PEM: the CAs above the trust anchors. A node only watches their dates, and must not trust them.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub client_roots: String,
    /// By this text, the signer later recognizes a CA from an old backup.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub ca_revision: String,
    /// Only for the sidecar of an application.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<ClientAccess>,
}

/// What the pod of an application needs beside its certificate. It cannot read the settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientAccess {
    /// `<namespace>.<cluster>`.
    pub cluster: String,
    /// The common name of a leaf that is issued now.
    pub common_name: String,
    /// The subject of the CA that issues it.
    pub issuer: String,
    /// PEM: that CA, because its successor may have the same subject.
    #[serde(default)]
    pub issuer_certificate: String,
    pub bootstrap_servers: Vec<String>,
    /// PEM: the CAs above the trust anchors; empty if these are roots.
    pub roots: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct SignerApiRefusal {
    pub reason: String,
    pub message: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_of_a_newer_signer_are_read() {
        let json = r#"{"trustAnchors":"a","servingAnchors":"b","revoked":[{"serial":1}]}"#;
        let response: SignerApiResponse = serde_json::from_str(json).unwrap();
        assert_eq!([response.trust_anchors, response.serving_anchors], ["a", "b"]);
        let refusal: SignerApiRefusal = serde_json::from_str(r#"{"reason":"NewReason","details":{}}"#).unwrap();
        assert_eq!(refusal.reason, "NewReason");
    }
}
