//! The clients and the failed handshakes that one node has seen.
//!
//! The SSL engine writes them (`ClientTable.java`), and the agent passes them on at its orders port. Both documents are
//! untrusted input. A key never changes its meaning, so a reader takes the keys that it needs from any format version.

use std::net::IpAddr;
use std::time::SystemTime;

use serde::{Deserialize, Deserializer, Serialize};

use crate::base::named_enum;
use crate::base::reporting::open_enum::OpenEnum;
use crate::base::reporting::{BoundedText, json_format, open_enum};
use crate::clients::certificate_id::PresentedCertificate;
use crate::pki::Fingerprint;

/// The response to `CLIENTS_PATH`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeClients {
    /// When the list was written, by the node's clock.
    #[serde(default, rename = "at", with = "json_format")]
    pub listed_at: Option<SystemTime>,
    /// The start of Kafka, or a later time if the engine has dropped entries.
    #[serde(with = "json_format")]
    pub observing_since: SystemTime,
    /// Open connections for which the list has no room.
    pub omitted_connections: u32,
    /// The installed leaves of this node.
    #[serde(default)]
    pub node_certificates: Vec<PresentedCertificate>,
    pub clients: Vec<ObservedClient>,
    pub failures: Vec<FailedHandshakes>,
}

/// All connections with one certificate, listener and TLS version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObservedClient {
    pub listener: BoundedText,
    /// `None` for TLS without a client certificate.
    pub certificate: Option<PresentedCertificate>,
    /// The trust anchors that have signed its chain. They tell two CAs with the same name apart.
    pub anchors: Vec<Fingerprint>,
    pub tls_version: BoundedText,
    /// Whether some connection was made without kraftlet's engine, which would load a new certificate by itself.
    #[serde(default)]
    pub lacks_engine: bool,
    /// Those that are open now.
    pub connections: u32,
    #[serde(with = "json_format")]
    pub first_seen_at: SystemTime,
    #[serde(with = "json_format")]
    pub last_handshake_at: SystemTime,
    #[serde(with = "json_format")]
    pub last_seen_at: SystemTime,
    /// Each node reports the latest eight.
    pub addresses: Vec<ClientAddress>,
    /// Whether it has the subject of a node's certificate. Peers and agents are clients too.
    #[serde(default)]
    pub is_node: bool,
    /// The nodes that have seen it; empty in the list of one node.
    #[serde(default)]
    pub pods: Vec<BoundedText>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientAddress {
    /// The IP address that the node sees, which can be that of a proxy.
    #[serde(deserialize_with = "short_address")]
    pub address: BoundedText,
    #[serde(with = "json_format")]
    pub last_handshake_at: SystemTime,
}

/// All failed handshakes with one listener, cause, address and certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedHandshakes {
    pub listener: BoundedText,
    #[serde(with = "open_enum")]
    pub cause: FailureCause,
    #[serde(deserialize_with = "short_address")]
    pub address: BoundedText,
    /// What the client has sent. It is not verified.
    pub certificate: Option<PresentedCertificate>,
    /// Java's last message.
    pub detail: BoundedText,
    pub count: u64,
    #[serde(with = "json_format")]
    pub last_failed_at: SystemTime,
    /// The nodes that have seen them; empty in the list of one node.
    #[serde(default)]
    pub pods: Vec<BoundedText>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailureCause {
    Revoked,
    Expired,
    NotYetValid,
    UnknownCa,
    CertificateInvalid,
    NoCertificate,
    RejectedByClient,
    NotTls,
    Closed,
    Other,
}

named_enum!(FailureCause: Revoked, Expired, NotYetValid, UnknownCa, CertificateInvalid, NoCertificate, RejectedByClient,
    NotTls, Closed, Other);

impl OpenEnum for FailureCause {
    const FALLBACK: Self = Self::Other;
}

/// The engine writes at most 3 MB of clients, and 200 failures.
pub const MAX_CLIENTS_BYTES: usize = 4 * 1024 * 1024;

impl ObservedClient {
    /// Kafka's principal, unless mapping rules or a SASL login give another one.
    pub fn principal(&self) -> String {
        principal_of(self.certificate.as_ref())
    }
}

impl FailedHandshakes {
    /// The principal that the client has claimed.
    pub fn principal(&self) -> String {
        principal_of(self.certificate.as_ref())
    }
}

impl FailureCause {
    /// Completes "the handshake has failed, because".
    pub fn explanation(self) -> &'static str {
        match self {
            Self::Revoked => "the client's certificate is revoked",
            Self::Expired => "the client's certificate has expired",
            Self::NotYetValid => "the client's certificate is not valid yet",
            Self::UnknownCa => "the listener does not trust the client's CA",
            Self::CertificateInvalid => "the client's certificate is invalid, or not valid for client authentication",
            Self::NoCertificate => "the client has no certificate, or none from a CA that the listener trusts",
            Self::RejectedByClient => {
                "the client does not trust the node's CA, expects a different name, or considers the node's \
                 certificate expired"
            }
            Self::NotTls => "the client does not use TLS",
            Self::Closed => "the connection was closed during the handshake",
            Self::Other => "the client and the listener have no protocol or cipher in common, or the data was invalid",
        }
    }
}

fn principal_of(certificate: Option<&PresentedCertificate>) -> String {
    certificate.map_or_else(|| "(no certificate)".to_owned(), |certificate| format!("User:{}", certificate.subject))
}

/// Java prints all eight groups of an IPv6 address. kubectl prints the short form (RFC 5952), by which people search.
fn short_address<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BoundedText, D::Error> {
    let text = BoundedText::deserialize(deserializer)?;
    Ok(text.as_str().parse::<IpAddr>().map_or(text, BoundedText::new))
}
