//! Finds and deletes what remains of a cluster after its uninstallation.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::cluster::SIGNER_NAME;
use crate::kubernetes::{
    ApiClient, ApiResource, ApiResult, CLUSTER_ANNOTATION, ObjectMeta, ResourcePath, SYSTEM_NAMESPACE,
    TRUST_CONFIG_MAP, is_dns_name, trust_bundle_name,
};
use crate::operations::life::named_cluster::NamedCluster;
use crate::operations::life::{claim_owners, recreation};
use crate::state::{CA_NAMESPACE, COMPONENT, COMPONENT_CA, CaOwner, STATE_CONFIG_MAP, former_ca_selector};

/// In the order of their deletion. The data goes first, so that an interruption leaves no disk without its ids and CA.
#[derive(Default)]
pub(crate) struct Leftovers {
    pub claims: Vec<Leftover>,
    pub others: Vec<Leftover>,
    /// Claims with the name of the cluster in theirs, which nothing shows to be its own.
    pub doubtful_claims: Vec<String>,
    /// The places that the user may not read.
    pub unchecked: Vec<String>,
}

pub(crate) struct Leftover {
    pub name: String,
    /// Kind and name, for people.
    pub title: String,
    pub content: &'static str,
    path: ResourcePath,
    deletion: LeftoverDeletion,
}

enum LeftoverDeletion {
    Object {
        uid: String,
    },
    /// A user's own CA, which lacks the label by which the signer watches CAs.
    UnwatchedCa {
        uid: String,
    },
    Keys(Vec<String>),
}

/// The values of a Secret are not kept.
#[derive(Deserialize)]
struct KeyedObject {
    metadata: ObjectMeta,
    #[serde(default)]
    data: BTreeMap<String, IgnoredAny>,
}

/// Where the CA of a cluster is.
pub(crate) struct CaLocation {
    namespace: String,
    /// Whether the cluster is known to have a CA there. Otherwise it may not use the signer at all.
    is_certain: bool,
}

impl CaLocation {
    pub(crate) async fn find(cluster: &NamedCluster, stated: Option<&str>) -> ApiResult<Self> {
        let path = ApiResource::CONFIG_MAPS.named(cluster.api.namespace(), TRUST_CONFIG_MAP)?;
        let trust: Value = cluster.api.find(&path).await?.unwrap_or_default();
        let published = trust.pointer(&format!("/data/{}.ca-namespace", cluster.name)).and_then(Value::as_str);
        let known = stated.or(published.filter(|name| is_dns_name(name)));
        Ok(Self { namespace: known.unwrap_or(CA_NAMESPACE).to_owned(), is_certain: known.is_some() })
    }

    /// With a leading space; empty for the default.
    pub(crate) fn flag(&self) -> String {
        if self.namespace == CA_NAMESPACE { String::new() } else { format!(" --ca-namespace {}", self.namespace) }
    }
}

impl Leftovers {
    pub(crate) async fn find(cluster: &NamedCluster, ca: &CaLocation) -> ApiResult<Self> {
        let mut found = Self::default();
        found.add_claims(cluster).await?;
        found.add_secrets(cluster).await?;
        found.add_keys(cluster, STATE_CONFIG_MAP, "its ids and revocations").await?;
        // The signer reports a CA as lost if its trust anchors outlive it.
        found.add_keys(cluster, TRUST_CONFIG_MAP, "its trust anchors").await?;
        match found.add_trust_bundle(cluster).await {
            Err(error) if error.is_forbidden() => found.unchecked.push("ClusterTrustBundles".to_owned()),
            added => added?,
        }
        // The signer would copy a CA of the first release from its own namespace again.
        for namespace in BTreeSet::from([SYSTEM_NAMESPACE, &ca.namespace]) {
            let is_required = ca.is_certain && namespace == ca.namespace;
            match found.add_cas(cluster, namespace).await {
                Err(error) if error.is_forbidden() && !is_required => {
                    found.unchecked.push(format!("Secrets in {namespace}"))
                }
                added => added?,
            }
        }
        Ok(found)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Leftover> {
        self.claims.iter().chain(&self.others)
    }

    async fn add_claims(&mut self, cluster: &NamedCluster) -> ApiResult<()> {
        for KeyedObject { metadata, .. } in cluster.list(ApiResource::CLAIMS).await? {
            if claim_owners::is_of_cluster(&metadata, &cluster.name) {
                let path = ApiResource::CLAIMS.named(cluster.api.namespace(), &metadata.name)?;
                self.claims.push(Leftover::object("PVC", path, metadata, "its data"));
            } else if metadata.name.contains(&cluster.name) && !metadata.labels.contains_key(CLUSTER_ANNOTATION) {
                self.doubtful_claims.push(metadata.name);
            }
        }
        Ok(())
    }

    async fn add_secrets(&mut self, NamedCluster { api, name, .. }: &NamedCluster) -> ApiResult<()> {
        for metadata in labelled_secrets(api, api.namespace(), &format!("{CLUSTER_ANNOTATION}={name}")).await? {
            let path = ApiResource::SECRETS.named(api.namespace(), &metadata.name)?;
            if metadata.name.starts_with(&format!("{name}-client-")) {
                self.others.push(Leftover::object("Secret", path, metadata, "a client's certificate"));
            } else if metadata.name == recreation::secret_name(name) {
                self.others.push(Leftover::object("Secret", path, metadata, "an interrupted volume expansion"));
            }
        }
        Ok(())
    }

    async fn add_keys(&mut self, cluster: &NamedCluster, config_map: &str, content: &'static str) -> ApiResult<()> {
        let namespace = cluster.api.namespace();
        let path = ApiResource::CONFIG_MAPS.named(namespace, config_map)?;
        let Some(KeyedObject { data, .. }) = cluster.api.find(&path).await? else { return Ok(()) };
        let prefix = format!("{}.", cluster.name);
        let keys =
            Vec::from_iter(data.into_keys().filter(|key| key.strip_prefix(&prefix).is_some_and(is_whole_suffix)));
        if !keys.is_empty() {
            let title = format!("keys {prefix}* of ConfigMap {namespace}/{config_map}");
            let deletion = LeftoverDeletion::Keys(keys);
            self.others.push(Leftover { name: config_map.to_owned(), title, content, path, deletion });
        }
        Ok(())
    }

    async fn add_trust_bundle(&mut self, NamedCluster { api, name, .. }: &NamedCluster) -> ApiResult<()> {
        let path = ApiResource::CLUSTER_TRUST_BUNDLES.cluster_scoped(&trust_bundle_name(
            SIGNER_NAME,
            api.namespace(),
            name,
        ))?;
        if let Some(KeyedObject { metadata, .. }) = api.find(&path).await? {
            self.others.push(Leftover::object("ClusterTrustBundle", path, metadata, "its trust anchors"));
        }
        Ok(())
    }

    async fn add_cas(&mut self, NamedCluster { api, name, .. }: &NamedCluster, namespace: &str) -> ApiResult<()> {
        let owner = CaOwner::Cluster { namespace: api.namespace().to_owned(), cluster: name.clone() };
        for metadata in labelled_secrets(api, namespace, &former_ca_selector(&owner)).await? {
            let path = ApiResource::SECRETS.named(namespace, &metadata.name)?;
            self.others.push(Leftover::object(
                "Secret",
                path,
                metadata,
                "an earlier CA for this cluster name, with its key",
            ));
        }
        // The copy comes last, because the signer creates it again while the user's Secret exists.
        for name in [owner.to_string(), owner.copy_name()] {
            let path = ApiResource::SECRETS.named(namespace, &name)?;
            let Some(KeyedObject { metadata, .. }) = api.find(&path).await? else { continue };
            let mut ca = Leftover::object("Secret", path, metadata.clone(), "its CA, with the key");
            if !metadata.labels.contains_key(COMPONENT) {
                ca.deletion = LeftoverDeletion::UnwatchedCa { uid: metadata.uid };
            }
            self.others.push(ca);
        }
        Ok(())
    }
}

impl Leftover {
    fn object(kind: &str, path: ResourcePath, metadata: ObjectMeta, content: &'static str) -> Self {
        let ObjectMeta { name, namespace, uid, .. } = metadata;
        let title = if namespace.is_empty() { format!("{kind} {name}") } else { format!("{kind} {namespace}/{name}") };
        Self { name, title, content, path, deletion: LeftoverDeletion::Object { uid } }
    }

    /// An object that was created again since it was found is a conflict.
    pub(crate) async fn delete(&self, api: &ApiClient) -> ApiResult<()> {
        let deleted = match &self.deletion {
            LeftoverDeletion::Keys(keys) => {
                let data = BTreeMap::from_iter(keys.iter().map(|key| (key, Value::Null)));
                api.patch(&self.path, &json!({"data": data})).await
            }
            LeftoverDeletion::Object { uid } => api.delete(&self.path, &json!({"preconditions": {"uid": uid}})).await,
            LeftoverDeletion::UnwatchedCa { uid } => {
                // Without an event of its watch, the signer would sign with its cached copy for another minute.
                api.patch(&self.path, &json!({"metadata": {"labels": {COMPONENT: COMPONENT_CA}}})).await?;
                api.delete(&self.path, &json!({"preconditions": {"uid": uid}})).await
            }
        };
        deleted.or_else(|error| if error.is_not_found() { Ok(()) } else { Err(error) })
    }
}

/// A key is the name of a cluster, a dot, one word, and perhaps one of two extensions. A name may have dots too:
/// `events.eu.crt` is not a key of `events`, and `events.policy.json` is not one of `events.policy`.
fn is_whole_suffix(suffix: &str) -> bool {
    const EXTENSIONS: [&str; 2] = ["json", "pem"];
    match suffix.split_once('.') {
        Some((_, extension)) => EXTENSIONS.contains(&extension),
        None => !EXTENSIONS.contains(&suffix),
    }
}

async fn labelled_secrets(api: &ApiClient, namespace: &str, selector: &str) -> ApiResult<Vec<ObjectMeta>> {
    let secrets: Vec<KeyedObject> = api.list(&ApiResource::SECRETS.in_namespace(namespace)?, selector).await?;
    // These Secrets are deleted, so their labels are compared here too.
    let is_selected = |secret: &ObjectMeta| {
        selector.split(',').all(|term| secret.labels.iter().any(|(name, value)| term == format!("{name}={value}")))
    };
    Ok(secrets.into_iter().map(|secret| secret.metadata).filter(is_selected).collect())
}
