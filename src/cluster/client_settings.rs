//! The setting `clients` as it is written. The comment of a field is its description in the schema.

use schemars::JsonSchema;
use serde::Deserialize;

/// More than the applications of one cluster. A namespace with many of them needs only one entry.
const MAX_ALLOWED: usize = 1000;

/// The names in one list of rights. A prefix can stand for more.
const MAX_PATTERNS: usize = 1000;

/// The applications: which pods get a certificate from the signer, and what they may do.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ClientSettings {
    /// The applications. The pods of other service accounts get no certificate.
    #[schemars(extend("maxItems" = MAX_ALLOWED))]
    pub allow: Vec<AllowedClient>,
    /// The lifetime of a client's certificate. The certificate is renewed before two thirds of this time have passed.
    #[serde(default = "default_lifetime")]
    pub lifetime: String,
    /// The listener to which the clients connect. Defaults to the first SSL listener for clients that requests client
    /// certificates.
    #[serde(default)]
    pub listener: Option<String>,
}

/// A client and its permissions. The client is a service account whose pods get a certificate, or a principal without
/// pods.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct AllowedClient {
    /// The namespace of the pods.
    #[serde(default)]
    pub namespace: Option<String>,
    /// The service account of the pods, or "*" for all service accounts in the namespace that have no entry of their
    /// own.
    #[serde(default)]
    pub service_account: Option<String>,
    /// The common name of the pods' certificates. Defaults to `<namespace>.<serviceAccount>`. The principal is
    /// `User:CN=` followed by this name. It cannot be the name of a node or of a super user.
    #[serde(default)]
    pub common_name: Option<String>,
    /// The lifetime of the pods' certificates, which overrides `clients.lifetime`. The signer limits it to its
    /// --max-client-lifetime.
    #[serde(default)]
    pub lifetime: Option<String>,
    /// The principal that gets the permissions, such as `User:CN=billing`, or `User:billing` for a SASL user. Required
    /// if the entry has no `namespace` and `serviceAccount`, or if Kafka maps its subject to a different name.
    #[serde(default)]
    pub principal: Option<String>,
    /// The topics that the client may create and write to. In all lists, a name that ends with `*` is a prefix.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_PATTERNS))]
    pub produce: Vec<String>,
    /// Whether `produce` includes the permission to create these topics.
    #[serde(default = "default_create_topics")]
    pub create_topics: bool,
    /// The topics that the client may read.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_PATTERNS))]
    pub consume: Vec<String>,
    /// The consumer groups that the client may join.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_PATTERNS))]
    pub groups: Vec<String>,
    /// Whether the client may also delete these groups and their offsets.
    #[serde(default)]
    pub delete_groups: bool,
    /// The transactional ids that the client may use.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_PATTERNS))]
    pub transactional_ids: Vec<String>,
    /// The topics that the client may create, change and delete, and whose records it may delete.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_PATTERNS))]
    pub manage: Vec<String>,
    /// Whether the client may view the configuration and the offsets of all brokers, topics and groups, and the ACLs.
    /// This permission alone does not allow it to read records or change anything.
    #[serde(default)]
    pub observe: bool,
    /// Whether the entry's ACLs are kept when a permission or the entry is removed, as if they had been created
    /// manually.
    #[serde(default)]
    pub keep_acls: bool,
}

/// The keys and indexes below `clients`, and a message.
pub(crate) type ClientFinding = (Vec<String>, String);

pub(crate) const ANY_ACCOUNT: &str = "*";

impl AllowedClient {
    /// `None` if the entry has no pods, or if each service account has its own name.
    pub(crate) fn fixed_common_name(&self) -> Option<String> {
        let namespace = self.namespace.as_ref()?;
        let account = self.service_account.as_ref()?;
        self.common_name.clone().or_else(|| (account != ANY_ACCOUNT).then(|| default_name(namespace, account)))
    }
}

/// A namespace has no dot, so no two service accounts have the same name. The names of `kubectl kraftlet client` have
/// no dot at all.
pub(crate) fn default_name(namespace: &str, service_account: &str) -> String {
    format!("{namespace}.{service_account}")
}

fn default_create_topics() -> bool {
    true
}

/// A stolen key is useless after a day, and the signer may be unavailable for eight hours.
fn default_lifetime() -> String {
    "1d".to_owned()
}
