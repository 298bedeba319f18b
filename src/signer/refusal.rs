//! Why the signer does not issue a certificate.

use std::error::Error;

use http::StatusCode;

use crate::base::{ErrorClass, HasReason, Reason, ReportedError};
use crate::kubernetes::ApiError;
use crate::pki::{PkiError, SignError};

/// A refused request. The message and its causes are sent to the caller and written into Events: they contain no
/// secret, and nothing that the caller could not know.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct SignerRefusal {
    pub kind: RefusalKind,
    reason: Reason,
    message: String,
    source: Option<Box<dyn Error + Send + Sync>>,
}

/// What callers and the signer do after a refusal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusalKind {
    /// The token does not identify a pod that may send this request.
    NotAuthenticated,
    /// The request is not a PKCS#10 request with nothing but a public key.
    InvalidCsr,
    PodNotFound,
    /// The request can never succeed for another reason.
    NotPermitted,
    /// It may succeed after a person has changed settings or annotations.
    Misconfigured,
    RateLimited {
        after_s: u64,
    },
    NotLeader,
    /// It may succeed later without any change.
    Unavailable,
}

impl SignerRefusal {
    pub fn new(kind: RefusalKind, reason: Reason, message: impl Into<String>) -> Self {
        Self { kind, reason, message: message.into(), source: None }
    }

    pub fn with_source(self, source: impl Error + Send + Sync + 'static) -> Self {
        Self { source: Some(Box::new(source)), ..self }
    }

    /// A token that a TokenReview did not accept.
    pub fn rejected_token(error: &str) -> Self {
        Self::new(
            RefusalKind::NotAuthenticated,
            Reason::TokenInvalid,
            format!("the API server rejected the token: {error}"),
        )
    }

    /// For errors of the API server; `what` is the object that was accessed.
    pub fn api_error(what: &'static str) -> impl Fn(ApiError) -> Self {
        move |error| {
            let message = format!("cannot access {what} at the API server");
            Self::new(RefusalKind::Unavailable, error.reason(), message).with_source(error)
        }
    }

    /// For a Secret that cannot be parsed.
    pub fn unusable_ca(error: ReportedError) -> Self {
        Self::new(RefusalKind::Unavailable, error.reason(), "the CA of the cluster cannot be used").with_source(error)
    }

    /// Whether the API server has no such object or namespace.
    pub fn is_not_found(&self) -> bool {
        let source = self.source.as_ref().and_then(|source| source.downcast_ref::<ApiError>());
        source.is_some_and(ApiError::is_not_found)
    }
}

impl HasReason for SignerRefusal {
    fn reason(&self) -> Reason {
        self.reason
    }

    fn class(&self) -> ErrorClass {
        self.kind.class()
    }
}

impl RefusalKind {
    pub fn class(self) -> ErrorClass {
        match self {
            Self::NotAuthenticated | Self::InvalidCsr | Self::PodNotFound | Self::NotPermitted => ErrorClass::BadInput,
            Self::Misconfigured => ErrorClass::NeedsPerson,
            Self::RateLimited { .. } | Self::NotLeader | Self::Unavailable => ErrorClass::Retry,
        }
    }

    pub fn http_status(self) -> StatusCode {
        match self {
            Self::NotAuthenticated => StatusCode::UNAUTHORIZED,
            Self::InvalidCsr => StatusCode::BAD_REQUEST,
            Self::PodNotFound | Self::NotPermitted => StatusCode::FORBIDDEN,
            Self::Misconfigured => StatusCode::CONFLICT,
            Self::RateLimited { .. } => StatusCode::TOO_MANY_REQUESTS,
            Self::NotLeader | Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

impl From<SignError> for SignerRefusal {
    fn from(error: SignError) -> Self {
        Self::new(RefusalKind::Unavailable, error.reason(), "the CA cannot sign").with_source(error)
    }
}

impl From<PkiError> for SignerRefusal {
    fn from(error: PkiError) -> Self {
        Self::new(RefusalKind::Unavailable, error.reason(), "the certificate cannot be created").with_source(error)
    }
}
