//! The listeners in the settings file, as they are written. `cluster::listener` validates them.

use schemars::JsonSchema;
use serde::Deserialize;

/// The limit for pools, listeners, certificates and similar lists. It is many times what a cluster has, and low
/// because the checks compare each entry with each, also in the webhook and the signer, which have little memory.
pub(crate) const MAX_ENTRIES: usize = 64;

/// A listener of the nodes.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ListenerSettings {
    /// The name of the listener, for example CONTROLLER.
    pub name: String,
    /// The port on which the listener accepts connections.
    pub port: u16,
    /// The peers that use the listener. A listener for controllers cannot serve other peers, but brokers and clients
    /// may share a listener. If several listeners are for controllers, the nodes connect to the first and only listen
    /// on the others, so that a running quorum can switch to another listener.
    #[serde(rename = "for")]
    #[schemars(extend("maxItems" = MAX_ENTRIES))]
    pub serves: Vec<ListenerPeer>,
    /// Whether connections use TLS and SASL.
    #[serde(default)]
    pub security_protocol: SecurityProtocol,
    /// Whether clients need a certificate. Defaults to required for SSL, and to none for SASL_SSL.
    #[serde(default)]
    pub client_auth: Option<ClientAuth>,
    /// The enabled SASL mechanisms. The nodes use the first mechanism to authenticate to each other.
    #[serde(default)]
    #[schemars(extend("maxItems" = MAX_ENTRIES))]
    pub sasl_mechanisms: Vec<SaslMechanism>,
    /// The host name that is advertised to clients, as a template. Defaults to `host`.
    #[serde(default)]
    pub advertised_host: Option<String>,
    /// The port that is advertised to clients, as a template such as "{30000+ordinal}". Defaults to `port`.
    #[serde(default)]
    pub advertised_port: Option<String>,
    /// The name of the listener's certificate in `certificates`.
    #[serde(default = "default_certificate")]
    pub certificate: String,
    /// Whether a client's certificate can identify a super user on this listener. Set it to false if the listener
    /// trusts more CAs than the nodes do. It can be false only on an SSL listener that serves only clients and requires
    /// their certificates.
    #[serde(default = "default_allow_super_users")]
    pub allow_super_users: bool,
}

/// The peers that use a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ListenerPeer {
    /// Controllers, and brokers that fetch metadata from them.
    Controllers,
    /// Brokers that replicate from each other.
    Brokers,
    /// All other clients.
    Clients,
}

/// Kafka's security protocols (org.apache.kafka.common.security.auth.SecurityProtocol).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum SecurityProtocol {
    /// TLS.
    #[default]
    Ssl,
    /// TLS and SASL.
    SaslSsl,
    /// Neither TLS nor SASL.
    Plaintext,
    /// SASL without TLS.
    SaslPlaintext,
}

/// Whether a listener requests client certificates (ssl.client.auth).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ClientAuth {
    /// Connections without a client certificate are rejected.
    Required,
    /// A client certificate is requested, but optional.
    Requested,
    /// No client certificate is requested.
    None,
}

/// A SASL mechanism of Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
pub enum SaslMechanism {
    /// User name and password.
    #[serde(rename = "PLAIN")]
    Plain,
    /// RFC 5802 with SHA-256.
    #[serde(rename = "SCRAM-SHA-256")]
    ScramSha256,
    /// RFC 5802 with SHA-512.
    #[serde(rename = "SCRAM-SHA-512")]
    ScramSha512,
    /// Bearer tokens (RFC 7628).
    #[serde(rename = "OAUTHBEARER")]
    OauthBearer,
    /// Kerberos (RFC 4752).
    #[serde(rename = "GSSAPI")]
    Gssapi,
}

/// The ports of Kafka's examples and of KubeDB: 9092 for clients, 9093 for controllers.
pub(crate) fn default_listeners() -> Vec<ListenerSettings> {
    let listener = |name: &str, port, serves| ListenerSettings {
        name: name.to_owned(),
        port,
        serves: vec![serves],
        security_protocol: SecurityProtocol::Ssl,
        client_auth: None,
        sasl_mechanisms: Vec::new(),
        advertised_host: None,
        advertised_port: None,
        certificate: default_certificate(),
        allow_super_users: default_allow_super_users(),
    };
    vec![
        listener("CONTROLLER", 9093, ListenerPeer::Controllers),
        listener("INTERNAL", 9091, ListenerPeer::Brokers),
        listener("CLIENT", 9092, ListenerPeer::Clients),
    ]
}

fn default_certificate() -> String {
    "node".to_owned()
}

fn default_allow_super_users() -> bool {
    true
}
