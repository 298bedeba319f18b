//! The Kubernetes objects that the signer reads, with the fields that it uses, and the names of its CAs.

use std::collections::BTreeMap;
use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine};
use k8s_openapi::api::authentication::v1::TokenReviewStatus;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};
use zeroize::Zeroizing;

use crate::kubernetes::{CLIENT_ANNOTATION, CLUSTER_ANNOTATION, INJECT_ANNOTATION, ObjectMeta, OwnerReference};
use crate::pki::MAX_COMMON_NAME;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct SettingsConfigMap {
    #[serde(deserialize_with = "relevant_metadata")]
    pub metadata: ObjectMeta,
    pub data: SettingsData,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct SettingsData {
    /// [`crate::kubernetes::SETTINGS_KEY`].
    #[serde(rename = "cluster.yaml")]
    pub settings: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct NamespaceObject {
    #[serde(deserialize_with = "relevant_metadata")]
    pub metadata: ObjectMeta,
}

/// A Secret in a list, without its values.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct SecretKeys {
    pub metadata: ListedSecretMetadata,
    pub data: BTreeMap<String, IgnoredAny>,
}

/// It has no annotations, because kubectl may have copied the values into one.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ListedSecretMetadata {
    pub name: String,
    pub resource_version: String,
    pub labels: BTreeMap<String, String>,
}

/// A Secret that is written back as a whole, so it keeps every field that was read.
#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct CaSecret {
    pub metadata: SecretMetadata,
    pub data: BTreeMap<String, SecretBytes>,
    /// Such as `type` and `immutable`.
    #[serde(flatten)]
    other: Map<String, Value>,
}

#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct SecretMetadata {
    pub name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// Such as `resourceVersion`, `finalizers` and `ownerReferences`.
    #[serde(flatten)]
    other: Map<String, Value>,
}

/// The response to a TokenReview, without its `spec`, which repeats the token.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct TokenReview {
    pub status: TokenReviewStatus,
}

/// What a CA is for. Printed as the name of its Secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum CaOwner {
    /// A Kafka cluster, identified by its namespace and the name in its settings. Not by its ConfigMap: kustomize
    /// gives ConfigMaps a new name after each change, and a cluster with a new name would get a new CA.
    Cluster {
        /// A DNS label, so it has no dots.
        namespace: String,
        cluster: String,
    },
    /// The signer's own serving certificate.
    Signer,
}

/// A value of a Secret. It is never printed, and wiped on drop.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretBytes(Zeroizing<Vec<u8>>);

/// The Secret of the signer's own CA. It is not the name of a cluster's Secret, because those have a dot.
const SERVING_CA_SECRET: &str = "kraftlet-serving";

/// Names of objects have at most 253 bytes. A longer text is not a valid name after it was cut, either.
const MAX_NAME_BYTES: usize = 254;

/// Reads the metadata of an object that is not written back, and keeps only the labels, annotations and owners that
/// the signer uses. All others may take a megabyte, and so may each text of an owner: the API server has no limit.
pub(crate) fn relevant_metadata<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ObjectMeta, D::Error> {
    let cut = |text: &mut String| {
        text.truncate(text.floor_char_boundary(MAX_NAME_BYTES));
        text.shrink_to_fit();
    };
    let mut metadata = ObjectMeta::deserialize(deserializer)?;
    metadata.labels.retain(|name, value| {
        cut(value);
        name.as_str() == CLUSTER_ANNOTATION
    });
    metadata.annotations.retain(|name, value| {
        cut(value);
        [INJECT_ANNOTATION, CLUSTER_ANNOTATION, CLIENT_ANNOTATION].contains(&name.as_str())
    });
    metadata.owner_references.retain(|owner| owner.controller);
    metadata.owner_references.shrink_to_fit();
    for OwnerReference { api_version, kind, name, uid, controller: _ } in &mut metadata.owner_references {
        [api_version, kind, name, uid].into_iter().for_each(cut);
    }
    Ok(metadata)
}

impl SecretKeys {
    /// `None` if the Secret has no certificate yet, or a name that the signer does not use.
    pub(crate) fn ca_owner(&self) -> Option<CaOwner> {
        CaOwner::from_secret_name(&self.metadata.name).filter(|_| self.data.contains_key("tls.crt"))
    }
}

impl CaSecret {
    pub fn empty(namespace: &str, name: &str) -> Self {
        let metadata = SecretMetadata { namespace: namespace.to_owned(), name: name.to_owned(), ..Default::default() };
        Self { metadata, ..Self::default() }
    }

    pub(crate) fn resource_version(&self) -> Option<&Value> {
        self.metadata.other.get("resourceVersion")
    }
}

impl CaOwner {
    pub fn from_secret_name(name: &str) -> Option<Self> {
        if name == SERVING_CA_SECRET {
            return Some(Self::Signer);
        }
        let (namespace, cluster) = name.split_once('.')?;
        Some(Self::Cluster { namespace: namespace.to_owned(), cluster: cluster.to_owned() })
    }

    /// The common name of a new CA. `random_suffix` distinguishes it from the previous one: TLS libraries find the
    /// issuer by its name first, and would reject a leaf of one CA as wrongly signed by the other.
    pub fn common_name(&self, random_suffix: &str) -> String {
        let fixed = "kraftlet CA  ".len() + random_suffix.len();
        let owner: String = self.to_string().chars().take(MAX_COMMON_NAME.saturating_sub(fixed)).collect();
        format!("kraftlet CA {owner} {random_suffix}")
    }

    /// Whether this is the subject of a CA with the [`Self::common_name`] of another owner.
    pub(crate) fn differs_from_owner_of(&self, subject: &str) -> bool {
        let parts = subject.strip_prefix("CN=kraftlet CA ").and_then(|rest| rest.split_once(' '));
        parts.is_some_and(|(_, suffix)| subject != format!("CN={}", self.common_name(suffix)))
    }
}

impl fmt::Display for CaOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster { namespace, cluster } => write!(f, "{namespace}.{cluster}"),
            Self::Signer => f.write_str(SERVING_CA_SECRET),
        }
    }
}

impl SecretBytes {
    pub fn new(bytes: impl Into<Vec<u8>>) -> Self {
        Self(Zeroizing::new(bytes.into()))
    }

    pub fn expose(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for SecretBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{} bytes>", self.0.len())
    }
}

impl Serialize for SecretBytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&Zeroizing::new(BASE64_STANDARD.encode(&*self.0)))
    }
}

impl<'de> Deserialize<'de> for SecretBytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Zeroizing::new(String::deserialize(deserializer)?);
        let bytes = BASE64_STANDARD.decode(text.as_bytes());
        bytes.map(Self::new).map_err(|_| serde::de::Error::custom("a value of a Secret is not base64"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workloads::Pod;

    #[test]
    fn a_secret_round_trips_and_is_never_printed() {
        let json = r#"{"metadata":{"name":"a"},"data":{"tls.key":"aGFsbG8="}}"#;
        let secret: CaSecret = serde_json::from_str(json).unwrap();
        assert_eq!(secret.data["tls.key"].expose(), b"hallo");
        assert_eq!(serde_json::to_string(&secret).unwrap(), json);
        assert!(!format!("{secret:?}").contains("hallo") && !format!("{secret:?}").contains("aGFs"));
    }

    #[test]
    fn a_secret_keeps_the_fields_that_the_signer_does_not_use() {
        let owner = serde_json::json!({"kind": "Backup", "name": "b", "uid": "u", "blockOwnerDeletion": true});
        let json = serde_json::json!({
            "metadata": {"name": "a", "resourceVersion": "7", "finalizers": ["a.test/b"], "ownerReferences": [owner]},
            "type": "kubernetes.io/tls", "immutable": false, "data": {},
        });
        let secret: CaSecret = serde_json::from_value(json.clone()).unwrap();
        assert_eq!(serde_json::to_value(secret).unwrap(), json);
    }

    #[test]
    fn unused_metadata_is_dropped() {
        let long = "x".repeat(200_000);
        let json = serde_json::json!({"metadata": {
            "name": "kafka-0",
            "labels": {"a": long},
            "annotations": {"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": long, "kraftlet.dev/other": long},
            "ownerReferences": [
                {"name": long},
                {"apiVersion": long, "kind": long, "name": long, "uid": long, "controller": true},
            ],
        }});
        let kept = format!("{:?}", NamespaceObject::deserialize(&json).unwrap());
        assert!(kept.len() < 3000 && kept.contains("kafka-0"), "{}", kept.len());
        let pod: Pod = serde_json::from_value(json).unwrap();
        let kept = format!("{pod:?}");
        assert!(kept.len() < 3000 && kept.contains("kafka-0") && kept.contains("\"true\""), "{}", kept.len());
        assert!(pod.has_owner());
        assert_eq!(pod.metadata.annotations.cluster.unwrap().len(), MAX_NAME_BYTES);
    }

    #[test]
    fn a_reviewed_token_is_not_kept() {
        let json = r#"{"spec":{"token":"e30.e30.c2ln"},"status":{"authenticated":true}}"#;
        let review: TokenReview = serde_json::from_str(json).unwrap();
        assert!(review.status.authenticated == Some(true) && !format!("{review:?}").contains("e30"));
    }

    #[test]
    fn a_secrets_name_determines_its_owner() {
        let cluster = CaOwner::Cluster { namespace: "prod".into(), cluster: "events.eu".into() };
        assert_eq!(cluster.to_string(), "prod.events.eu");
        assert_eq!(CaOwner::from_secret_name("prod.events.eu"), Some(cluster));
        assert_eq!(CaOwner::from_secret_name("kraftlet-serving"), Some(CaOwner::Signer));
        assert_eq!(CaOwner::from_secret_name("other"), None);
        let long = CaOwner::Cluster { namespace: "n".repeat(63), cluster: "c".repeat(253) };
        let name = long.common_name("01234567");
        assert_eq!(name.len(), MAX_COMMON_NAME);
        assert!(name.ends_with(" 01234567"));
    }
}
