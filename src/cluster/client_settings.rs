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
    /// The lifetime of a client's certificate. It is renewed before two thirds of this time have passed.
    #[serde(default = "default_lifetime")]
    pub lifetime: String,
    /// The listener to which the clients connect; by default the first for clients that has SSL and asks for their
    /// certificates.
    #[serde(default)]
    pub listener: Option<String>,
}

/// A service account whose pods get a certificate, or a principal without pods; and its rights.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct AllowedClient {
    /// The namespace of the pods.
    #[serde(default)]
    pub namespace: Option<String>,
    /// Their service account, or "*" for those of the namespace that have no entry of their own.
    #[serde(default)]
    pub service_account: Option<String>,
    /// The common name of their certificates; by default `<namespace>.<serviceAccount>`. The principal is `User:CN=`
    /// and this name. It cannot be that of a node or of a super user.
    #[serde(default)]
    pub common_name: Option<String>,
    /// The lifetime of their certificates, in place of `clients.lifetime`. The signer shortens one above its
    /// --max-client-lifetime.
    #[serde(default)]
    pub lifetime: Option<String>,
    /// The principal that gets the rights, such as `User:CN=billing`, or `User:billing` for a login. An entry without
    /// `namespace` and `serviceAccount` needs it, and so does one whose subject Kafka maps to another name.
    #[serde(default)]
    pub principal: Option<String>,
    /// The topics that it may create and write to. In all lists, a name that ends with `*` is a prefix.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_PATTERNS))]
    pub produce: Vec<String>,
    /// Whether `produce` includes the permission to create these topics.
    #[serde(default = "default_create_topics")]
    pub create_topics: bool,
    /// The topics that it may read.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_PATTERNS))]
    pub consume: Vec<String>,
    /// The consumer groups that it may join.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_PATTERNS))]
    pub groups: Vec<String>,
    /// Whether it may also delete these groups, and their offsets.
    #[serde(default)]
    pub delete_groups: bool,
    /// The transactional ids that it may use.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_PATTERNS))]
    pub transactional_ids: Vec<String>,
    /// The topics that it may create, change and delete, and whose records it may delete.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_PATTERNS))]
    pub manage: Vec<String>,
    /// Whether it may see the configuration and the offsets of all brokers, topics and groups, and the ACLs. With this
    /// alone, it reads no record and changes nothing.
    #[serde(default)]
    pub observe: bool,
    /// Whether the ACLs of these rights stay when a right or the entry is removed, as if they were made by hand.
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
