//! A node's TLS channels, each with its stores and its reload method.
//!
//! Observed on Kafka 3.9.2 to 4.4.0: a listener's stores are used by its server side, and by the clients of this node
//! that connect to the same listener of other nodes. An AlterConfigs request for the node's own resource reloads all
//! of them except the raft client, whose channel builder no release up to 4.4.0 registers (KAFKA-20025). kraftlet's
//! `SslEngineFactory`, which watches the files, reloads every channel.

use std::fmt;
use std::path::PathBuf;

use crate::base::{NamedEnum, Reason, ReportedError, named_enum};
use crate::cluster::{ClientAuth, ENGINE_CLASS, ProcessRoles, SecurityProtocol};
use crate::kafka::{KafkaVersion, NodeId};
use crate::reload::listener;
use crate::reload::listener::NodeListener;
use crate::reload::node_properties::{
    ListenerName, NodeProperties, PropertySecret, invalid_property, missing_property,
};

/// A node as its own `server.properties` describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeChannels {
    pub node_id: NodeId,
    pub roles: ProcessRoles,
    /// Every listener that the node binds, with or without TLS: the agent may send its requests to any of them.
    pub listeners: Vec<NodeListener>,
    /// The controllers' listener and its security protocol. A broker names this listener without binding it.
    pub controller_listener: Option<(ListenerName, SecurityProtocol)>,
    /// The channels with TLS: listeners first, in the order of the file, then clients.
    pub channels: Vec<TlsChannel>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsChannel {
    pub name: ChannelName,
    /// The listener whose `listener.name.<name>.` prefix its settings have.
    pub listener: ListenerName,
    pub stores: ChannelStores,
    /// Whether it presents its leaf, to its clients or to the servers that it connects to. Listeners of other nodes are
    /// assumed to request one.
    pub presents_leaf: bool,
    pub leaf_reload: ReloadMethod,
    pub trust_reload: ReloadMethod,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChannelName {
    /// The server side of a listener.
    Listener(ListenerName),
    Client(NodeClient),
}

/// The clients inside a node (KafkaRaftManager, NodeToControllerChannelManager, BrokerBlockingSender, NetworkUtils).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeClient {
    /// Fetch and Vote requests, on controllers and brokers.
    Raft,
    /// Heartbeats, forwarded requests and AlterPartition: brokers only.
    NodeToController,
    ControllerRegistration,
    ReplicaFetcher,
    /// Transaction markers, share group state and other requests between brokers.
    BrokerToBroker,
}

named_enum!(NodeClient: Raft = "raft client", NodeToController = "node-to-controller client",
    ControllerRegistration = "controller registration client", ReplicaFetcher = "replica fetcher",
    BrokerToBroker = "broker-to-broker client");

/// The settings of a channel's SslFactory (org.apache.kafka.common.security.ssl.DefaultSslEngineFactory).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelStores {
    /// Key and chain. A client that presents no certificate may have none.
    pub keystore: Option<ChannelStore>,
    /// `None`: the public CAs that the JVM trusts by default.
    pub truststore: Option<ChannelStore>,
    /// `ssl.engine.factory.class`; `None` for Kafka's own, which reloads the files only on request.
    pub engine: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChannelStore {
    File(FileStore),
    /// PEM text in the properties themselves (KIP-651), the key before the chain. Without a file there is nothing to
    /// reload.
    Inline(PropertySecret),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileStore {
    pub location: PathBuf,
    /// The type in the properties, which may differ from the content.
    pub format: ChannelStoreFormat,
    pub password: Option<PropertySecret>,
    /// `ssl.key.password`. Without it, the key has the password of the store.
    pub key_password: Option<PropertySecret>,
}

/// The format of a store, as in `ssl.keystore.type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChannelStoreFormat {
    Pem,
    /// Java also opens a JKS file as PKCS12, and a PKCS12 file as JKS (`keystore.type.compat`).
    Pkcs12,
    /// Kafka's default.
    Jks,
    /// BCFKS and other types of additional security providers.
    Other,
}

named_enum!(ChannelStoreFormat: Pem = "PEM", Pkcs12 = "PKCS12", Jks = "JKS", Other = "unknown");

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReloadMethod {
    /// kraftlet's `SslEngineFactory` loads the files when they change and uses them from the next connection on.
    Engine,
    /// An Admin API request to the node itself or to the active controller.
    AdminApi,
    /// Only a restart of Kafka loads new stores.
    NotReloadable(NotReloadableCondition),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotReloadableCondition {
    #[error("no Kafka release up to 4.4 reloads the raft client (KAFKA-20025)")]
    RaftClient,
    #[error("up to Kafka 4.2 the Admin API rejects a controller of a dynamic quorum (KAFKA-18928)")]
    DedicatedController,
    #[error("the Kafka release is not known; up to 4.2 the Admin API rejects a controller of a dynamic quorum")]
    ReleaseUnknown,
    #[error("the PEM text is in the properties, so there is no file to reload")]
    InlinePem,
    #[error("{0} was copied when the pod started, so a renewed Secret reaches only a new pod")]
    FixedStore(String),
    #[error("it is not known whether {0} reloads its files")]
    ForeignEngine(String),
}

const KAFKA_ENGINE_CLASS: &str = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory";

impl NodeChannels {
    /// Derives the node and its channels from its properties, in which config providers are resolved. `release` is
    /// that of the running Kafka; without it, every channel that depends on the release counts as not reloadable.
    pub fn of(properties: &NodeProperties, release: Option<KafkaVersion>) -> Result<Self, ReportedError> {
        let (node_id, roles) = (listener::node_id(properties)?, roles(properties)?);
        let listeners = listener::listeners(properties)?;
        let is_id_always_known = roles.is_broker() || listener::voter_address(properties).is_some();
        let channel = |name: ChannelName, listener: &ListenerName| {
            let stores = ChannelStores::of(properties, listener);
            // Peers are assumed to configure the listener as this node does.
            let requests_no_leaf = |one: &NodeListener| one.client_auth == ClientAuth::None;
            let own_listener = listeners.iter().find(|one| one.name == *listener);
            let is_anonymous = matches!(name, ChannelName::Client(_)) && own_listener.is_some_and(requests_no_leaf);
            let presents_leaf = !is_anonymous && stores.keystore.is_some();
            let on_request = reload_on_request(&name, is_id_always_known, release);
            let leaf_reload = reload_method(stores.keystore.as_ref(), stores.engine.as_deref(), &on_request);
            let trust_reload = reload_method(stores.truststore.as_ref(), stores.engine.as_deref(), &on_request);
            TlsChannel { name, listener: listener.clone(), stores, presents_leaf, leaf_reload, trust_reload }
        };
        let with_tls = listeners.iter().filter(|one| one.security_protocol.has_tls());
        let mut channels: Vec<_> =
            with_tls.map(|one| channel(ChannelName::Listener(one.name.clone()), &one.name)).collect();
        let controllers = listener::controller_listener_names(properties).into_iter().next();
        let brokers = Some(listener::inter_broker_listener_name(properties));
        let clients = [
            (NodeClient::Raft, true, &controllers),
            (NodeClient::NodeToController, roles.is_broker(), &controllers),
            (NodeClient::ControllerRegistration, roles.is_controller(), &controllers),
            (NodeClient::ReplicaFetcher, roles.is_broker(), &brokers),
            (NodeClient::BrokerToBroker, roles.is_broker(), &brokers),
        ];
        for (client, is_used, name) in clients {
            if let Some(name) = name.as_ref().filter(|_| is_used)
                && listener::security_protocol(properties, name)?.has_tls()
            {
                channels.push(channel(ChannelName::Client(client), name));
            }
        }
        let protocol = controllers.as_ref().map(|name| listener::security_protocol(properties, name)).transpose()?;
        Ok(Self { node_id, roles, listeners, controller_listener: controllers.zip(protocol), channels })
    }

    /// Marks the channels whose stores are in one of these mounts, whose files never change, as not reloadable.
    pub fn mark_fixed_stores(&mut self, mounts: &[PathBuf]) {
        let mark = |store: Option<&ChannelStore>, method: &mut ReloadMethod| {
            let location = store.and_then(ChannelStore::file).map(|file| &file.location);
            if let Some(location) = location.filter(|location| mounts.iter().any(|mount| location.starts_with(mount))) {
                let location = location.display().to_string();
                *method = ReloadMethod::NotReloadable(NotReloadableCondition::FixedStore(location));
            }
        };
        for channel in &mut self.channels {
            mark(channel.stores.keystore.as_ref(), &mut channel.leaf_reload);
            mark(channel.stores.truststore.as_ref(), &mut channel.trust_reload);
        }
    }

    pub fn tls_listeners<'a>(&'a self, names: &'a [ListenerName]) -> impl Iterator<Item = &'a NodeListener> {
        let has_tls = |one: &&NodeListener| one.security_protocol.has_tls() && names.contains(&one.name);
        self.listeners.iter().filter(has_tls)
    }
}

impl NotReloadableCondition {
    pub fn reason(&self) -> Reason {
        match self {
            Self::RaftClient => Reason::RaftClientNotReloadable,
            Self::DedicatedController => Reason::DedicatedControllerNotReloadable,
            Self::ReleaseUnknown => Reason::KafkaVersionUnknown,
            Self::InlinePem => Reason::InlinePemNotReloadable,
            Self::FixedStore(_) => Reason::StoreNotUpdated,
            Self::ForeignEngine(_) => Reason::EngineUnknown,
        }
    }
}

impl ChannelStores {
    /// The stores of the channels that take their settings from this listener's prefix.
    pub fn of(properties: &NodeProperties, listener: &ListenerName) -> Self {
        let value = |key: &str| properties.listener_value(listener, key);
        // DefaultSslEngineFactory reads the PEM text first, and rejects text together with a file.
        let store = |store: &str, pem: Option<String>| match pem {
            Some(text) => Some(ChannelStore::Inline(PropertySecret::new(text))),
            None => Some(ChannelStore::File(FileStore {
                location: PathBuf::from(value(&format!("ssl.{store}.location"))?),
                // Kafka compares `PEM` case-sensitively; Java compares the other types without regard to case.
                format: value(&format!("ssl.{store}.type")).map_or(ChannelStoreFormat::Jks, |name| {
                    ChannelStoreFormat::from_name(&name.to_uppercase()).unwrap_or(ChannelStoreFormat::Other)
                }),
                password: value(&format!("ssl.{store}.password")).map(PropertySecret::new),
                key_password: value("ssl.key.password").filter(|_| store == "keystore").map(PropertySecret::new),
            })),
        };
        let key = value("ssl.keystore.key").unwrap_or_default();
        let pair = value("ssl.keystore.certificate.chain").map(|chain| format!("{key}\n{chain}"));
        Self {
            keystore: store("keystore", pair),
            truststore: store("truststore", value("ssl.truststore.certificates").map(str::to_owned)),
            engine: value("ssl.engine.factory.class").filter(|class| *class != KAFKA_ENGINE_CLASS).map(str::to_owned),
        }
    }
}

impl ChannelStore {
    pub fn file(&self) -> Option<&FileStore> {
        if let Self::File(file) = self { Some(file) } else { None }
    }
}

fn reload_method(store: Option<&ChannelStore>, engine: Option<&str>, on_request: &ReloadMethod) -> ReloadMethod {
    ReloadMethod::NotReloadable(match (engine, store) {
        (Some(class), _) if class != ENGINE_CLASS => NotReloadableCondition::ForeignEngine(class.to_owned()),
        (_, Some(ChannelStore::Inline(_))) => NotReloadableCondition::InlinePem,
        (Some(_), _) => return ReloadMethod::Engine,
        (None, _) => return on_request.clone(),
    })
}

/// Whether an AlterConfigs request for this node's own resource reloads the channel. ConfigurationControlManager
/// accepts the ids of registered brokers, of static voters and, from 4.3 on, of every controller.
fn reload_on_request(name: &ChannelName, is_id_always_known: bool, release: Option<KafkaVersion>) -> ReloadMethod {
    let is_raft_client = *name == ChannelName::Client(NodeClient::Raft);
    match release {
        _ if is_raft_client => ReloadMethod::NotReloadable(NotReloadableCondition::RaftClient),
        _ if is_id_always_known => ReloadMethod::AdminApi,
        Some(release) if release.is_at_least(4, 3) => ReloadMethod::AdminApi,
        Some(_) => ReloadMethod::NotReloadable(NotReloadableCondition::DedicatedController),
        None => ReloadMethod::NotReloadable(NotReloadableCondition::ReleaseUnknown),
    }
}

fn roles(properties: &NodeProperties) -> Result<ProcessRoles, ReportedError> {
    const KEY: &str = "process.roles";
    let roles = properties.list(KEY);
    match roles.as_slice() {
        [] => Err(missing_property(KEY)),
        ["broker"] => Ok(ProcessRoles::Broker),
        ["controller"] => Ok(ProcessRoles::Controller),
        ["broker", "controller"] | ["controller", "broker"] => Ok(ProcessRoles::Combined),
        _ => Err(invalid_property(KEY, &roles.join(","), "broker, controller, or both, without duplicates")),
    }
}

impl fmt::Display for ChannelName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Listener(name) => write!(f, "listener {name}"),
            Self::Client(client) => client.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The properties that kraftlet writes, without those that no channel reads.
    fn kraftlet_properties(roles: &str, quorum: &str, more: &str) -> String {
        let mut lines = format!(
            "node.id=3\nprocess.roles={roles}\n{quorum}\ncontroller.listener.names=CONTROLLER\n\
             listener.security.protocol.map=CONTROLLER:SSL,INTERNAL:SSL,EXTERNAL:SASL_SSL\n\
             listener.name.controller.ssl.keystore.location=/run/kraftlet/tls/node/keystore.pem\n\
             listener.name.controller.ssl.keystore.type=PEM\n\
             listener.name.controller.ssl.truststore.location=/run/kraftlet/tls/node/truststore.pem\n\
             listener.name.controller.ssl.truststore.type=PEM\n{more}\n"
        );
        if roles != "broker" {
            lines.push_str("listener.name.controller.ssl.client.auth=required\n");
        }
        if roles != "controller" {
            lines.push_str(
                "inter.broker.listener.name=INTERNAL\nlistener.name.internal.ssl.client.auth=required\n\
                 listener.name.internal.ssl.keystore.location=/run/kraftlet/tls/node/keystore.pem\n\
                 listener.name.internal.ssl.keystore.type=PEM\n",
            );
        }
        lines.push_str(match roles {
            "controller" => "listeners=CONTROLLER://0.0.0.0:9093\n",
            "broker" => "listeners=INTERNAL://0.0.0.0:9092\n",
            _ => "listeners=CONTROLLER://0.0.0.0:9093,INTERNAL://0.0.0.0:9092,EXTERNAL://0.0.0.0:9094\n",
        });
        lines
    }

    const STATIC: &str = "controller.quorum.voters=3@kafka-0.kafka:9093";
    const DYNAMIC: &str = "controller.quorum.bootstrap.servers=kafka-0.kafka:9093";

    fn found(lines: &str, release: Option<&str>) -> Vec<String> {
        let properties = NodeProperties::parse(lines.as_bytes()).unwrap();
        let node = NodeChannels::of(&properties, release.map(|text| text.parse().unwrap())).unwrap();
        let method = |method: &ReloadMethod| match method {
            ReloadMethod::Engine => "engine".to_owned(),
            ReloadMethod::AdminApi => "admin".to_owned(),
            ReloadMethod::NotReloadable(reason) => reason.reason().to_string(),
        };
        let shown = |one: &TlsChannel| {
            let methods = if one.leaf_reload == one.trust_reload {
                method(&one.leaf_reload)
            } else {
                format!("{}/{}", method(&one.leaf_reload), method(&one.trust_reload))
            };
            let presents = if one.presents_leaf { "Yes" } else { "No" };
            format!("{} ({}) {presents} {methods}", one.name, one.listener)
        };
        node.channels.iter().map(shown).collect()
    }

    fn check(lines: &str, release: Option<&str>, want: &[&str]) {
        assert_eq!(found(lines, release), want, "{lines}");
    }

    #[test]
    fn admin_api_reloads_all_but_the_raft_client() {
        check(
            &kraftlet_properties("broker,controller", STATIC, ""),
            Some("4.4.0"),
            &[
                "listener CONTROLLER (CONTROLLER) Yes admin",
                "listener INTERNAL (INTERNAL) Yes admin",
                "listener EXTERNAL (EXTERNAL) No admin",
                "raft client (CONTROLLER) Yes RaftClientNotReloadable",
                "node-to-controller client (CONTROLLER) Yes admin",
                "controller registration client (CONTROLLER) Yes admin",
                "replica fetcher (INTERNAL) Yes admin",
                "broker-to-broker client (INTERNAL) Yes admin",
            ],
        );
    }

    #[test]
    fn channels_with_the_kraftlet_engine_follow_the_files() {
        let engine = format!("listener.name.controller.ssl.engine.factory.class={ENGINE_CLASS}");
        check(
            &kraftlet_properties("controller", DYNAMIC, &engine),
            Some("3.9.2"),
            &[
                "listener CONTROLLER (CONTROLLER) Yes engine",
                "raft client (CONTROLLER) Yes engine",
                "controller registration client (CONTROLLER) Yes engine",
            ],
        );
    }

    #[test]
    fn brokers_may_present_their_leaf_to_controllers() {
        check(
            &kraftlet_properties("broker", STATIC, ""),
            None,
            &[
                "listener INTERNAL (INTERNAL) Yes admin",
                "raft client (CONTROLLER) Yes RaftClientNotReloadable",
                "node-to-controller client (CONTROLLER) Yes admin",
                "replica fetcher (INTERNAL) Yes admin",
                "broker-to-broker client (INTERNAL) Yes admin",
            ],
        );
    }

    #[test]
    fn dedicated_controller_needs_a_static_voter_or_4_3() {
        let check = |quorum, release, want| {
            let found = found(&kraftlet_properties("controller", quorum, ""), release);
            assert_eq!(found[0], format!("listener CONTROLLER (CONTROLLER) Yes {want}"), "{quorum} {release:?}");
            assert_eq!(found[1], "raft client (CONTROLLER) Yes RaftClientNotReloadable");
        };
        check(STATIC, Some("3.9.2"), "admin");
        check(STATIC, None, "admin");
        check("controller.quorum.voters=13@kafka-0.kafka:9093", None, "KafkaVersionUnknown");
        check(DYNAMIC, Some("4.2.1"), "DedicatedControllerNotReloadable");
        check(DYNAMIC, Some("4.3.1"), "admin");
        check(DYNAMIC, None, "KafkaVersionUnknown");
    }

    #[test]
    fn inline_pem_and_foreign_engines_need_a_restart() {
        let inline = "listener.name.controller.ssl.truststore.certificates=text";
        let raft = "raft client (CONTROLLER) Yes RaftClientNotReloadable/InlinePemNotReloadable";
        let found = found(&kraftlet_properties("controller", STATIC, inline), Some("4.4.0"));
        assert_eq!(
            found[..2],
            ["listener CONTROLLER (CONTROLLER) Yes admin/InlinePemNotReloadable".to_owned(), raft.to_owned()]
        );
        let foreign = "listener.name.controller.ssl.engine.factory.class=org.x.Y";
        check(
            &kraftlet_properties("controller", STATIC, foreign),
            Some("4.4.0"),
            &[
                "listener CONTROLLER (CONTROLLER) Yes EngineUnknown",
                "raft client (CONTROLLER) Yes EngineUnknown",
                "controller registration client (CONTROLLER) Yes EngineUnknown",
            ],
        );
    }

    #[test]
    fn client_leaf_depends_on_the_security_protocol() {
        let lines = kraftlet_properties("controller", STATIC, "")
            .replace("CONTROLLER:SSL", "CONTROLLER:SASL_SSL")
            .replace("listener.name.controller.ssl.client.auth=required\n", "");
        assert_eq!(found(&lines, None)[1], "raft client (CONTROLLER) No RaftClientNotReloadable");
        check(&lines.replace("SASL_SSL", "PLAINTEXT"), None, &[]);
    }

    #[test]
    fn incomplete_node_properties_are_refused() {
        let check = |lines: &str, want: &str| {
            let properties = NodeProperties::parse(lines.as_bytes()).unwrap();
            assert_eq!(NodeChannels::of(&properties, None).unwrap_err().to_string(), want);
        };
        let want = "expected the server.properties of a node in KRaft mode";
        check("broker.id=1", &format!("process.roles is missing, {want}"));
        check("process.roles=broker", &format!("node.id is missing, {want}"));
        check("node.id=x", "node.id is \"x\", expected a whole number from 0 to 2147483647");
        check(
            "node.id=1\nprocess.roles=broker,broker",
            "process.roles is \"broker,broker\", expected broker, controller, or both, without duplicates",
        );
    }

    fn check_stores(lines: &str, want: &str) {
        let properties = NodeProperties::parse(lines.as_bytes()).unwrap();
        let stores = ChannelStores::of(&properties, &ListenerName::new("INTERNAL"));
        let shown = |store: Option<ChannelStore>| match store {
            None => "none".to_owned(),
            Some(ChannelStore::Inline(_)) => "inline".to_owned(),
            Some(ChannelStore::File(file)) => {
                let password = file.password.map_or("", |_| " with a password");
                format!("{} {}{password}", file.format, file.location.display())
            }
        };
        let engine = stores.engine.as_deref().unwrap_or("Kafka");
        let found = format!("{}, {}, {engine}", shown(stores.keystore), shown(stores.truststore));
        assert_eq!(found, want, "{lines}");
    }

    #[test]
    fn listener_stores_hide_general_ones() {
        check_stores("", "none, none, Kafka");
        check_stores(
            "ssl.keystore.location=/a.jks\nssl.keystore.password=x",
            "JKS /a.jks with a password, none, Kafka",
        );
        check_stores(
            "ssl.keystore.location=/a.jks\nssl.key.password=y\nlistener.name.internal.ssl.keystore.location=/b.pem\n\
             listener.name.internal.ssl.keystore.type=PEM\nssl.truststore.location=/t.p12\nssl.truststore.type=pkcs12",
            "PEM /b.pem, PKCS12 /t.p12, Kafka",
        );
        check_stores("ssl.keystore.location=/a\nssl.keystore.type=BCFKS", "unknown /a, none, Kafka");
    }

    #[test]
    fn inline_pem_has_no_file() {
        check_stores(
            "ssl.keystore.type=PEM\nssl.keystore.certificate.chain=text\nssl.keystore.key=text\n\
             ssl.truststore.certificates=text",
            "inline, inline, Kafka",
        );
    }

    #[test]
    fn engine_classes_are_distinguished() {
        check_stores("listener.name.internal.ssl.engine.factory.class=org.x.Y", "none, none, org.x.Y");
        check_stores(
            "ssl.engine.factory.class=org.apache.kafka.common.security.ssl.DefaultSslEngineFactory",
            "none, none, Kafka",
        );
    }
}
