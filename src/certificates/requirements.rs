//! The requirements on a node's certificate, which follow from the listeners that use it, and the findings of the
//! preflight check.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::base::Reason;
use crate::pki::{ExtendedKeyUsage, Fingerprint, Host};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateRequirements {
    /// Every host name and IP address under which the node is advertised.
    pub hosts: Vec<Host>,
    pub audience: LeafAudience,
    pub authorization: PrincipalAuthorization,
    /// A certificate that expires within this time gets a warning.
    pub warn_within: Duration,
}

/// The peers that verify the certificate. They determine the required key usages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeafAudience {
    /// Other nodes. The node uses the same leaf as server and as client, and its peers verify it with the same
    /// truststore. Kafka checks exactly this at start for the inter-broker listener (`SslFactory`).
    Peers,
    /// Only clients, which have their own truststore. The truststore of the node verifies client certificates. So the
    /// leaf may come from a public CA, which does not allow clientAuth and whose root is not in that truststore.
    Clients,
}

impl LeafAudience {
    /// The extended key usages that the leaf must allow.
    pub fn usages(self) -> &'static [ExtendedKeyUsage] {
        match self {
            Self::Peers => &[ExtendedKeyUsage::ServerAuth, ExtendedKeyUsage::ClientAuth],
            Self::Clients => &[ExtendedKeyUsage::ServerAuth],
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

/// One reason why a certificate is refused or gets a warning. Certificates are named by their subject, a leaf also by
/// the beginning of its fingerprint.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct PreflightFinding {
    /// With a warning, the certificate works, but should be corrected.
    pub is_refusal: bool,
    reason: Reason,
    message: String,
    /// The certificate that expires soon, if that is the finding.
    pub expiring: Option<Fingerprint>,
}

impl PreflightFinding {
    pub(crate) fn refusal(reason: Reason, message: impl Into<String>) -> Self {
        Self { is_refusal: true, reason, message: message.into(), expiring: None }
    }

    pub(crate) fn warning(reason: Reason, message: impl Into<String>) -> Self {
        Self { is_refusal: false, ..Self::refusal(reason, message) }
    }

    pub fn reason(&self) -> Reason {
        self.reason
    }
}
