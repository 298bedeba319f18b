//! Why no TCP connection was opened.
//!
//! The errors distinguish a peer that certainly does not run from one that does not respond: an empty disk may only be
//! formatted for a new cluster if no other controller runs.

use std::io;
use std::io::ErrorKind;

use crate::base::{ErrorClass, HasReason, Reason};

#[derive(Debug, thiserror::Error)]
pub enum DialError {
    #[error("{address:?} is not an address, expected host:port, with an IPv6 address in brackets")]
    InvalidAddress { address: String },
    #[error("{address} does not resolve")]
    UnknownHost { address: String, source: io::Error },
    /// The DNS lookup failed, so it is unknown whether the name exists.
    #[error("cannot look up {address}")]
    LookupFailed { address: String, source: io::Error },
    #[error("the DNS lookup of {address} timed out")]
    LookupTimedOut { address: String },
    /// The peer's machine refused the connection, at every address of the name: no process listens there.
    #[error("cannot connect to {address}")]
    ConnectionRefused { address: String, source: io::Error },
    /// There is no route to the peer, or the cause is on this machine.
    #[error("cannot connect to {address}")]
    ConnectFailed { address: String, source: io::Error },
    #[error("the connection to {address} timed out")]
    ConnectTimedOut { address: String },
}

impl DialError {
    /// Whether it is certain that no process listens at the address: the name does not exist, or the connection was
    /// refused. After a timeout or without a route, a network partition or a NetworkPolicy may separate this node from
    /// a running controller.
    ///
    /// This does not block a new cluster. On Kubernetes the headless DNS name of a missing pod does not resolve, and
    /// an existing pod refuses connections to a port without a listener. Elsewhere packets to a machine that is off
    /// are lost, but once it is up it refuses connections too. If a majority still times out then, no quorum could
    /// form over that network either, so nothing is lost by waiting.
    pub fn is_peer_absent(&self) -> bool {
        matches!(self, Self::UnknownHost { .. } | Self::ConnectionRefused { .. })
    }
}

impl HasReason for DialError {
    fn reason(&self) -> Reason {
        match self {
            Self::InvalidAddress { .. } => Reason::AddressInvalid,
            Self::UnknownHost { .. } => Reason::PeerNameNotResolved,
            Self::LookupFailed { .. } | Self::LookupTimedOut { .. } => Reason::DnsLookupFailed,
            Self::ConnectionRefused { .. } | Self::ConnectTimedOut { .. } => Reason::PeerUnreachable,
            Self::ConnectFailed { source, .. } => match source.kind() {
                ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable | ErrorKind::AddrNotAvailable => {
                    Reason::PeerUnreachable
                }
                _ => Reason::ConnectionFailed,
            },
        }
    }

    fn class(&self) -> ErrorClass {
        if matches!(self, Self::InvalidAddress { .. }) { ErrorClass::BadInput } else { ErrorClass::Retry }
    }
}

/// The texts of `getaddrinfo` for EAI_NONAME and EAI_NODATA, in glibc and in musl. The standard library drops the
/// codes and keeps only the text.
const UNKNOWN_HOST_TEXTS: [&str; 4] = [
    "Name or service not known",
    "No address associated with hostname",
    "Name does not resolve",
    "Name has no usable address",
];

/// Classifies an error of the resolver. Any unknown text may mean that the name server is down.
pub fn classify_lookup_error(address: &str, source: io::Error) -> DialError {
    let address = address.to_owned();
    let text = source.to_string();
    if UNKNOWN_HOST_TEXTS.iter().any(|known| text.contains(known)) {
        DialError::UnknownHost { address, source }
    } else {
        DialError::LookupFailed { address, source }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_certain_lookup_errors_mean_an_unknown_host() {
        for (text, want) in [
            ("failed to lookup address information: Name or service not known", true),
            ("failed to lookup address information: Name does not resolve", true),
            ("failed to lookup address information: Temporary failure in name resolution", false),
            ("failed to lookup address information: Try again", false),
            ("failed to lookup address information: System error", false),
        ] {
            let error = classify_lookup_error("kafka-1.kafka:9093", io::Error::other(text));
            assert_eq!(matches!(error, DialError::UnknownHost { .. }), want, "{text}");
        }
    }
}
