//! The requirements on a node's certificate, which follow from the listeners that use it.

use std::collections::BTreeSet;

use crate::certificates::ca_expiry::CaLocation;
use crate::certificates::listener_tls::ListenerTls;
use crate::pki::{ExtendedKeyUsage, Host};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateRequirements {
    /// Every host name and IP address under which the node is advertised.
    pub hosts: Vec<Host>,
    pub audience: LeafAudience,
    pub authorization: PrincipalAuthorization,
    /// The listeners whose TLS properties are checked against the certificate.
    pub listeners: Vec<ListenerTls>,
    /// It determines the advice about a CA that expires.
    pub ca_location: CaLocation,
}

/// The peers that verify the certificate. They determine the required key usages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeafAudience {
    /// Other nodes. The node uses the same leaf as server and as client, and its peers verify it with the same
    /// truststore. Kafka checks exactly this at start for the inter-broker listener (`SslFactory`).
    Peers,
    /// Other nodes, on listeners that request no client certificates, as is usual with SASL.
    PeersWithoutClientAuth,
    /// Only clients, which have their own truststore. The truststore of the node verifies client certificates. So the
    /// leaf may come from a public CA, which does not allow clientAuth and whose root is not in that truststore.
    Clients,
}

impl LeafAudience {
    /// The extended key usages that the leaf must allow.
    pub fn usages(self) -> &'static [ExtendedKeyUsage] {
        match self {
            Self::Peers => &[ExtendedKeyUsage::ServerAuth, ExtendedKeyUsage::ClientAuth],
            Self::PeersWithoutClientAuth | Self::Clients => &[ExtendedKeyUsage::ServerAuth],
        }
    }
}

/// How Kafka authorizes the principal of the leaf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PrincipalAuthorization {
    /// The entries of `super.users`, each as `User:CN=…`. The principal of the leaf must be one of them.
    SuperUsers(BTreeSet<String>),
    /// This property maps the subject to another principal, so the check gives only a warning.
    MappedBy(String),
    /// This property maps subjects to other principals, except for those of these super users.
    MappedExcept(String, BTreeSet<String>),
    /// No authorizer is configured, or no principal is derived from the subject of this leaf.
    NotChecked,
}
