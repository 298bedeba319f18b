//! The settings file as it is written: types and defaults, before validation.
//!
//! These types define the published schema (`kraftlet schema`), where the comment of a field is its description.
//! `cluster::validate` checks how the values fit together.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::cluster::approvals::Approval;
use crate::cluster::client_settings::ClientSettings;
use crate::cluster::declared_topics::TopicSettings;
use crate::cluster::listener_settings::{ListenerSettings, MAX_ENTRIES, SaslMechanism, default_listeners};
use crate::cluster::source::SourceSettings;

/// The limit for properties, users and pods: more than Kafka has keys, or a cluster nodes that fail at the same time.
const MAX_NAMES: usize = 1000;

/// The limits of the whole file allow about 1,500 entries with two configs each.
const MAX_TOPICS: usize = 5000;

/// Kubernetes' default, 30 s, is too short for a broker that waits for others and then transfers its leaderships.
pub const DEFAULT_TERMINATION_GRACE_PERIOD_SECONDS: u32 = 300;

/// A Kafka cluster in KRaft mode: its pools, listeners, storage and certificates.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ClusterSettings {
    /// The version of this file format.
    #[expect(dead_code, reason = "parsing checks the value")]
    pub api_version: SettingsApiVersion,
    /// The kind of object that the file describes.
    #[expect(dead_code, reason = "parsing checks the value")]
    pub kind: SettingsKind,
    /// The name of the cluster. It appears in the nodes' certificates, and is the default name of the headless Service.
    pub name: String,
    /// The cluster id, for example from `kraftlet cluster-id`. The id of an existing cluster cannot be changed. If it
    /// is not set, the webhook generates the ids of a new cluster, and stores them in kraftlet's state.
    #[serde(default)]
    pub cluster_id: Option<String>,
    /// The Kafka release that the nodes run, for example 4.4.0.
    pub kafka_version: String,
    /// The metadata version of a new cluster, for example 4.3 or 4.3-IV0. Defaults to the newest version that
    /// `kafkaVersion` supports.
    #[serde(default)]
    pub metadata_version: Option<String>,
    /// Whether the cluster has run before. If it has, an empty disk is formatted only if doing so cannot erase metadata
    /// or another replica. The webhook records this automatically.
    #[serde(default)]
    pub formed: bool,
    /// How nodes find the voters of the controller quorum.
    #[serde(default)]
    pub quorum: QuorumSettings,
    /// How members are added to and removed from a running cluster when the settings change.
    #[serde(default)]
    pub membership: MembershipSettings,
    /// The StatefulSets whose pods are the nodes of this cluster.
    #[schemars(extend("maxItems" = MAX_ENTRIES))]
    pub pools: Vec<PoolSettings>,
    /// The listeners of the nodes. Defaults to CONTROLLER 9093, INTERNAL 9091 and CLIENT 9092, all with mutual TLS.
    #[serde(default = "default_listeners")]
    #[schemars(extend("maxItems" = MAX_ENTRIES))]
    pub listeners: Vec<ListenerSettings>,
    /// The namespace of the cluster. Defaults to the pod's namespace.
    #[serde(default)]
    pub namespace: Option<String>,
    /// The headless Service of the pods. Defaults to the cluster's name.
    #[serde(default)]
    pub service: Option<String>,
    /// A Service that selects the ready brokers. Its name is added to the certificates that kraftlet requests, and is
    /// the bootstrap address in the clients' configuration files.
    #[serde(default)]
    pub bootstrap_service: Option<String>,
    /// The DNS domain of the Kubernetes cluster.
    #[serde(default = "default_cluster_domain")]
    pub cluster_domain: String,
    /// The host name of a node. It is a template with the variables {pod} {statefulSet} {ordinal} {nodeId} {namespace}
    /// {service} {clusterDomain} {name}, and with calculations such as {30000+ordinal}. {podIp}, {hostIp} and
    /// {nodeName} are available only in the pod itself: use them in `advertisedHost` for clients, not here.
    #[serde(default = "default_host")]
    pub host: String,
    /// The address to which a node binds its listeners, as a template. Defaults to all addresses of the pod.
    #[serde(default)]
    pub bind_host: String,
    /// The log directories.
    #[serde(default)]
    pub storage: StorageSettings,
    /// The certificates by name. A listener uses the one called `node` unless it names another.
    #[serde(default)]
    #[schemars(extend("maxProperties" = MAX_ENTRIES))]
    pub certificates: BTreeMap<String, CertificateSettings>,
    /// The applications that get a certificate from the signer, or permissions in Kafka. By default there are none.
    #[serde(default)]
    pub clients: Option<ClientSettings>,
    /// How Kafka authorizes clients.
    #[serde(default)]
    pub authorizer: Authorizer,
    /// Additional super users, for example User:CN=admin. The nodes themselves are always super users.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_NAMES))]
    pub super_users: Vec<String>,
    /// SCRAM users that are written to the cluster's initial metadata, so that clients can log in before any user is
    /// created.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_NAMES))]
    pub scram_users: Vec<ScramUserSettings>,
    /// The folder at which a Secret is mounted in Kafka's container. Each key of the Secret is a SCRAM user, and its
    /// value is the password. The agents keep the SCRAM credentials in sync with the Secret. The path is a template,
    /// like `host`.
    #[serde(default)]
    pub scram_users_folder: Option<String>,
    /// The topics that the agents create and configure. The agents never delete a topic.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_TOPICS))]
    pub topics: Vec<TopicSettings>,
    /// Approvals for changes that cannot be undone, such as a shorter retention. Each entry can be used once.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_NAMES))]
    pub approvals: Vec<Approval>,
    /// Properties for server.properties, except for those that kraftlet sets itself.
    #[serde(default)]
    pub properties: PropertiesByRole,
    /// A folder with additional properties files (all.properties, broker.properties, controller.properties and
    /// combined.properties). The folder does not have to exist.
    #[serde(default = "default_properties_folder")]
    pub properties_folder: String,
    /// Whether a property that Kafka would ignore (misspelt, removed, or too new) is an error instead of a warning.
    #[serde(default)]
    pub strict_properties: bool,
    /// The folder to which kraftlet writes Kafka's configuration and keystores. It is a template, like `host`.
    #[serde(default = "default_run_folder")]
    pub run_folder: String,
    /// How Kafka reloads a renewed certificate without a restart.
    #[serde(default)]
    pub reload: ReloadSetting,
    /// The agent's ports and SASL credentials.
    #[serde(default)]
    pub agent: AgentSettings,
    /// Whether the brokers' agents export the lag of consumer groups. The agents' port then exposes the names of groups
    /// and topics without authentication.
    #[serde(default)]
    pub consumer_lag_metrics: bool,
}

/// How Kafka reloads a renewed certificate without a restart.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ReloadSetting {
    /// Use kraftlet's SslEngineFactory (KIP-519), which watches the keystore files. It covers all connections,
    /// including the raft client's. Its jar must be in Kafka's CLASSPATH; `init` writes the jar to the run folder.
    #[default]
    Engine,
    /// Use Kafka's admin API, without a plug-in. It covers most connections; the raft client needs a restart.
    AdminApi,
}

/// The agent's ports, and its credentials for listeners with SASL.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct AgentSettings {
    /// The port for status, metrics and probes. With `scaleDown: auto` it also accepts requests to start a drain.
    pub port: u16,
    /// The port for requests from administrators, such as a renewal. It is bound to a loopback address only.
    pub orders_port: u16,
    /// The pod's grace period. If this key is set, even to 300, the preStop hook may wait for most of that time. If it is
    /// not set, the hook waits 10 s, or longer while another node is stopping.
    #[schemars(extend("default" = DEFAULT_TERMINATION_GRACE_PERIOD_SECONDS))]
    pub termination_grace_period_seconds: Option<u32>,
    /// Whether the agent writes Events about its pod: renewals, failures and conditions that need attention. The
    /// pod's service account then needs a Role that allows it to create events of events.k8s.io.
    pub events: bool,
    /// The agent's credentials for listeners with SASL.
    pub sasl: Option<AgentLogin>,
}

/// SASL credentials.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AgentLogin {
    /// PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.
    pub mechanism: SaslMechanism,
    /// The user name.
    pub username: String,
    /// The file with the password. Trailing line breaks are ignored.
    pub password_file: String,
}

/// The version of the settings format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
pub(crate) enum SettingsApiVersion {
    /// The first version.
    #[serde(rename = "kraftlet.dev/v1")]
    V1,
}

/// The kind of object that a settings file describes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
pub(crate) enum SettingsKind {
    /// A Kafka cluster.
    KafkaCluster,
}

/// How nodes find the voters of the controller quorum.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct QuorumSettings {
    /// static: the voters are in controller.quorum.voters of every node. dynamic: the voters are in the metadata log
    /// (KIP-853); this needs Kafka 3.9.
    #[serde(rename = "type")]
    pub kind: QuorumKind,
    /// The voters with which a dynamic quorum is formed. If this list is empty, a single controller forms the quorum.
    #[schemars(extend("maxItems" = MAX_ENTRIES))]
    pub initial_controllers: Vec<InitialController>,
}

/// The type of the controller quorum.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum QuorumKind {
    /// The voters are in controller.quorum.voters of every node.
    #[default]
    Static,
    /// The voters are in the metadata log. Nodes find them through controller.quorum.bootstrap.servers.
    Dynamic,
}

/// One of the voters with which a dynamic quorum is formed.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct InitialController {
    /// The node id of the controller.
    pub node_id: u32,
    /// The directory id of the controller's metadata log. It is used only to form the quorum; a replaced disk gets a
    /// new id.
    pub directory_id: String,
}

/// How members are added to and removed from a running cluster when the settings change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct MembershipSettings {
    /// Whether kraftlet changes the voters of a dynamic quorum when the controllers or their disks change.
    pub controllers: MembershipMode,
    /// Whether kraftlet drains and unregisters a broker that is no longer in the settings.
    pub brokers: MembershipMode,
    /// Whether a refused scale-down of the pool with maxReplicas starts the drain, which autoscalers need. Defaults to
    /// manual. With auto, any client that can reach the webhook or the agents' port can start that drain.
    pub scale_down: MembershipMode,
    /// The maximum rate at which each broker sends and receives replicas that are being moved. By default there is no
    /// limit. It must be higher than the rate at which records are produced to those replicas.
    pub throttle_bytes_per_second: Option<NonZeroU32>,
}

impl MembershipSettings {
    pub const MANUAL: Self = Self {
        controllers: MembershipMode::Manual,
        brokers: MembershipMode::Manual,
        scale_down: MembershipMode::Manual,
        throttle_bytes_per_second: None,
    };
}

impl Default for MembershipSettings {
    fn default() -> Self {
        Self { controllers: MembershipMode::Auto, brokers: MembershipMode::Auto, ..Self::MANUAL }
    }
}

/// Whether kraftlet or an administrator adds and removes members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum MembershipMode {
    /// kraftlet makes the change.
    Auto,
    /// An administrator makes the change.
    Manual,
}

/// A StatefulSet whose pods are nodes of the cluster.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PoolSettings {
    /// The name of the StatefulSet.
    pub stateful_set: String,
    /// The roles of the nodes: broker, controller, or both.
    #[schemars(extend("maxItems" = MAX_ENTRIES))]
    pub roles: Vec<NodeRole>,
    /// The number of pods, as in the StatefulSet.
    pub replicas: u32,
    /// The maximum number of pods. The StatefulSet may be scaled between replicas and this number without changing the
    /// settings. Only one pool may set it, and that pool must consist of dedicated brokers.
    #[serde(default)]
    pub max_replicas: Option<u32>,
    /// The first ordinal, .spec.ordinals.start of the StatefulSet.
    #[serde(default)]
    pub ordinals_start: u32,
    /// The node ids of this pool: node id = first + ordinal.
    #[serde(default)]
    pub node_ids: NodeIdRange,
    /// The headless Service of this pool, if it differs from the cluster's Service.
    #[serde(default)]
    pub service: Option<String>,
    /// The rack of the pool's brokers, as a template. Defaults to the zone of the pod's Kubernetes node.
    #[serde(default)]
    pub rack: Option<String>,
}

/// A role of a node (process.roles).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum NodeRole {
    /// Stores and serves records.
    Broker,
    /// Votes on metadata.
    Controller,
}

/// A range of node ids.
#[derive(Debug, Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct NodeIdRange {
    /// The node id of the pod with ordinal 0.
    pub first: u32,
    /// The last node id. By default a pool has 1000 ids, or fewer if the next pool's range starts earlier.
    pub last: Option<u32>,
}

/// The log directories.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct StorageSettings {
    /// The log directories, as templates like `host`. Each must be a subdirectory of a mount, because the mount's root
    /// can contain lost+found. A dedicated controller uses only the directory of the metadata log.
    #[schemars(extend("maxItems" = MAX_ENTRIES))]
    pub log_dirs: Vec<String>,
    /// The metadata log directory. Defaults to the first of `logDirs`. You can choose it only for a new cluster,
    /// because the log of an existing node cannot be moved.
    pub metadata_log_dir: Option<String>,
    /// Pods whose empty disk may be formatted even if metadata or records of topics may be lost, each with the current
    /// time: `events-0@2027-01-05T14:00:00Z`. An entry expires one day after that time. A pod name without a time has
    /// no effect.
    #[schemars(extend("maxItems" = MAX_NAMES))]
    pub format_empty_disk_of: Vec<String>,
}

/// A certificate that each node has, and its trust anchors.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct CertificateSettings {
    /// The source of the certificate. Defaults to a mounted folder.
    pub source: SourceSettings,
    /// The common name of the subject, which is the same on all nodes. Defaults to `<name>-node`. For a certificate
    /// from cert-manager that only clients outside Kubernetes see, it defaults to the certificate's first DNS name.
    pub common_name: Option<String>,
    /// Additional names or addresses in the certificate. Each is a template, like `host`.
    #[schemars(extend("maxItems" = MAX_ENTRIES))]
    pub names: Vec<String>,
    /// The algorithm of the nodes' keys: ecdsa-p256, ecdsa-p384, rsa-2048, rsa-3072 or rsa-4096. The keys that kraftlet
    /// creates for CAs and for clients are always ecdsa-p256.
    pub key_algorithm: String,
    /// The lifetime of a new certificate, for example 30d, 12h or 90m.
    pub lifetime: String,
    /// A certificate is renewed while at least this percentage of its lifetime remains. Each node renews somewhat
    /// earlier, at a different time.
    pub renew_before_percentage: u8,
    /// PEM files with additional trust anchors.
    #[schemars(extend("maxItems" = MAX_ENTRIES))]
    pub trust: Vec<String>,
    /// Files with CRLs of trusted CAs, in PEM or DER. With `reload: engine`, Kafka refuses the certificates in them.
    #[schemars(extend("maxItems" = MAX_ENTRIES))]
    pub crls: Vec<String>,
    /// The type of the keystore and the truststore.
    pub store: StoreType,
    /// The file with the password of a PKCS12 store.
    pub store_password_file: Option<String>,
}

/// The type of a keystore or truststore.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum StoreType {
    /// A PEM file with key and chain.
    #[default]
    Pem,
    /// A PKCS12 file, with a password.
    Pkcs12,
}

/// How Kafka authorizes clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Authorizer {
    /// Kafka's StandardAuthorizer, or the class in the property authorizer.class.name. The nodes' subjects are super
    /// users.
    #[default]
    Standard,
    /// No authorizer: every client may do everything.
    None,
}

/// A SCRAM user.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ScramUserSettings {
    /// The user name.
    pub name: String,
    /// SCRAM-SHA-256 or SCRAM-SHA-512.
    pub mechanism: SaslMechanism,
    /// The file with the password. Trailing line breaks are ignored.
    pub password_file: String,
    /// The number of hash iterations.
    #[serde(default = "default_iterations")]
    pub iterations: u32,
}

/// Properties for server.properties, by the roles of the nodes.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct PropertiesByRole {
    /// For every node.
    #[schemars(extend("maxProperties" = MAX_NAMES))]
    pub all: BTreeMap<String, String>,
    /// For nodes that are only brokers.
    #[schemars(extend("maxProperties" = MAX_NAMES))]
    pub broker: BTreeMap<String, String>,
    /// For nodes that are only controllers.
    #[schemars(extend("maxProperties" = MAX_NAMES))]
    pub controller: BTreeMap<String, String>,
    /// For nodes that are both broker and controller.
    #[schemars(extend("maxProperties" = MAX_NAMES))]
    pub combined: BTreeMap<String, String>,
}

impl PropertiesByRole {
    /// The properties by the name of their setting.
    pub fn by_name(&self) -> [(&'static str, &BTreeMap<String, String>); 4] {
        [("all", &self.all), ("broker", &self.broker), ("controller", &self.controller), ("combined", &self.combined)]
    }
}

impl Default for StorageSettings {
    fn default() -> Self {
        Self {
            // Apache's image mounts /var/lib/kafka/data. The directory below it does not contain lost+found.
            log_dirs: vec!["/var/lib/kafka/data/log".to_owned()],
            metadata_log_dir: None,
            format_empty_disk_of: Vec::new(),
        }
    }
}

impl Default for CertificateSettings {
    fn default() -> Self {
        Self {
            source: SourceSettings::default(),
            common_name: None,
            names: Vec::new(),
            key_algorithm: "ecdsa-p256".to_owned(),
            // Short enough that renewals are exercised, long enough for a failure on a weekend.
            lifetime: "30d".to_owned(),
            // As in step-ca and cert-manager, the last third is left to correct failures.
            renew_before_percentage: 34,
            trust: Vec::new(),
            crls: Vec::new(),
            store: StoreType::default(),
            store_password_file: None,
        }
    }
}

pub const DEFAULT_ORDERS_PORT: u16 = 9641;

impl Default for AgentSettings {
    fn default() -> Self {
        Self {
            // Unassigned at IANA, and far from Kafka's 909x.
            port: 9640,
            orders_port: DEFAULT_ORDERS_PORT,
            termination_grace_period_seconds: None,
            events: false,
            sasl: None,
        }
    }
}

/// Also used where there are no settings.
pub fn default_cluster_domain() -> String {
    "cluster.local".to_owned()
}

/// The stable network id of a pod under a headless Service (Kubernetes, "StatefulSets").
fn default_host() -> String {
    "{pod}.{service}.{namespace}.svc.{clusterDomain}".to_owned()
}

pub(crate) fn default_properties_folder() -> String {
    "/etc/kraftlet/properties".to_owned()
}

pub fn default_run_folder() -> String {
    "/run/kraftlet".to_owned()
}

/// The minimum of ScramMechanism, and Kafka's default.
fn default_iterations() -> u32 {
    4096
}
