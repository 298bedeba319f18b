//! The errors of a connection to a Kafka listener.

use std::io;

use crate::base::network::DialError;
use crate::base::{ErrorClass, HasReason, Reason, ReportedError};
use crate::kafka::protocol::access::is_denial;
use crate::kafka::protocol::requests::{ErrorCode, ResponseError};
use crate::pki::PresentedCertificates;

#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    #[error(transparent)]
    Dial(#[from] DialError),
    /// Connected, but without a complete response before the deadline.
    #[error("{address} accepts connections but does not respond in time")]
    ResponseTimedOut { address: String },
    /// The peer rejects TLS or the client's leaf, or its own leaf is not valid.
    #[error("the TLS handshake with {address} failed")]
    Tls { address: String, presented: PresentedCertificates, source: io::Error },
    #[error("{address} closed the connection without a response")]
    ConnectionClosed { address: String, source: io::Error },
    /// Connected, but the login failed, or the peer does not support what the connection or the request needs.
    #[error(transparent)]
    Other(ReportedError),
    #[error("the {wanted} request to {address} failed")]
    Response { address: String, wanted: &'static str, source: ResponseError },
}

impl ConnectionError {
    /// Whether the peer rejected the request with an error code. The connection can still be used.
    pub fn is_rejection(&self) -> bool {
        matches!(self, Self::Response { source: ResponseError::Rejected { .. }, .. })
    }

    /// Whether Kafka's authorizer has denied the request.
    pub fn is_denial(&self) -> bool {
        matches!(self, Self::Response { source, .. } if is_denial(source))
    }

    pub fn is_not_leader(&self) -> bool {
        let Self::Response { source, .. } = self else { return false };
        matches!(source, ResponseError::Rejected { code: ErrorCode::NOT_LEADER_OR_FOLLOWER, .. })
    }

    pub fn is_not_controller(&self) -> bool {
        matches!(self, Self::Response { source: ResponseError::Rejected { code: ErrorCode::NOT_CONTROLLER, .. }, .. })
    }

    /// See [`DialError::is_peer_absent`].
    pub fn is_peer_absent(&self) -> bool {
        matches!(self, Self::Dial(error) if error.is_peer_absent())
    }

    pub fn presented(&self) -> Option<&PresentedCertificates> {
        if let Self::Tls { presented, .. } = self { Some(presented) } else { None }
    }

    /// The TLS error, if TLS failed and not the connection below it.
    pub fn tls_error(&self) -> Option<&rustls::Error> {
        let Self::Tls { source, .. } = self else { return None };
        source.get_ref().and_then(|inner| inner.downcast_ref())
    }
}

impl HasReason for ConnectionError {
    fn reason(&self) -> Reason {
        match self {
            Self::Dial(error) => error.reason(),
            Self::Tls { .. } => Reason::TlsHandshakeFailed,
            Self::ResponseTimedOut { .. } | Self::ConnectionClosed { .. } => Reason::PeerNotResponding,
            Self::Other(error) => error.reason(),
            Self::Response { source, .. } => source.reason(),
        }
    }

    fn class(&self) -> ErrorClass {
        match self {
            Self::Dial(error) => error.class(),
            Self::ResponseTimedOut { .. } | Self::ConnectionClosed { .. } => ErrorClass::Retry,
            Self::Tls { .. } => ErrorClass::NeedsPerson,
            Self::Other(error) => error.class(),
            Self::Response { source, .. } => source.class(),
        }
    }
}
