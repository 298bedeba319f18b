//! Errors of requests to the API server.

use std::path::PathBuf;
use std::time::Duration;
use std::{fmt, io};

use kube::core::Status;
use serde::Deserialize;

use crate::base::{ErrorClass, HasReason, Reason, ReportedError};

#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    #[error("environment variable {what} is not set: run this command in a pod with a service account token")]
    NotInAPod { what: &'static str },
    #[error("cannot read {}", file.display())]
    Unreadable { file: PathBuf, source: io::Error },
    #[error("{} contains no valid token", file.display())]
    InvalidToken { file: PathBuf },
    /// In a path, such a name could lead to another object.
    #[error("{0:?} is not a valid name of a Kubernetes object")]
    InvalidName(String),
    #[error("the API server is unreachable")]
    Unreachable(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("the API server did not respond within {} s", within.as_secs())]
    TimedOut { within: Duration },
    #[error("{what} is larger than {most} bytes")]
    TooLarge { what: String, most: usize },
    #[error("the API server rejected the request: {message}")]
    Rejected { code: u16, message: String },
    #[error("the response of the API server cannot be parsed")]
    InvalidJson(#[source] serde_json::Error),
}

pub type ApiResult<T> = Result<T, ApiError>;

/// An error of a proxy in front of the API server. Its other fields may have other types than those of a `Status`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ProxyError {
    message: String,
}

const MAX_MESSAGE_BYTES: usize = 1024;

/// `kubectl proxy` responds with 500 and Go's error if it cannot send a request. These are their beginnings.
const TRANSPORT_ERRORS: [&str; 7] =
    ["dial tcp", "read tcp", "proxyconnect", "socks connect", "tls:", "net/http:", "getting credentials"];

impl ApiError {
    /// From a response with HTTP status `code`. If its body has no message, the error has the text of the body.
    pub fn from_response(code: u16, body: &[u8]) -> Self {
        if code == 500 && TRANSPORT_ERRORS.iter().any(|beginning| body.starts_with(beginning.as_bytes())) {
            return Self::unreachable(format!("{:.MAX_MESSAGE_BYTES$}", String::from_utf8_lossy(body).trim()));
        }
        let mut status: Status = serde_json::from_slice(body).unwrap_or_default();
        if status.message.is_empty() {
            let error: ProxyError = serde_json::from_slice(body).unwrap_or_default();
            status.message = error.message;
        }
        if status.message.is_empty() {
            status.message = format!("{code} {}", String::from_utf8_lossy(body).trim());
        }
        Self::from_status(code, status)
    }

    pub fn from_status(code: u16, Status { mut message, details, .. }: Status) -> Self {
        // For example the PodDisruptionBudget that prevents an eviction.
        for cause in details.into_iter().flat_map(|details| details.causes) {
            // The message often contains the causes already.
            if !cause.message.is_empty() && !message.contains(&cause.message) {
                message.extend([" ", &cause.message]);
            }
        }
        message.truncate(message.floor_char_boundary(MAX_MESSAGE_BYTES));
        Self::Rejected { code, message }
    }

    pub fn unreachable(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self::Unreachable(error.into())
    }

    /// The error for a person or a program that has all its permissions already. `what` is the operation.
    pub fn reported(&self, what: impl fmt::Display) -> ReportedError {
        ReportedError::new(self.reason(), what)
            .with_source(self)
            .retryable_if(self.is_retryable() && !self.is_forbidden())
    }

    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Rejected { code: 404, .. })
    }

    pub fn is_forbidden(&self) -> bool {
        matches!(self, Self::Rejected { code: 401 | 403, .. })
    }

    /// Whether the object already exists, or has changed since it was read.
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Rejected { code: 409, .. })
    }

    /// Whether the resource version is too old to continue a watch, so that a new list is needed.
    pub fn is_gone(&self) -> bool {
        matches!(self, Self::Rejected { code: 410, .. })
    }
}

impl HasReason for ApiError {
    fn reason(&self) -> Reason {
        match self {
            Self::NotInAPod { .. } => Reason::PodEnvironmentMissing,
            Self::Unreadable { .. } | Self::InvalidToken { .. } => Reason::ServiceAccountInvalid,
            Self::InvalidName(_) => Reason::NameInvalid,
            Self::Unreachable(_) => Reason::ApiServerUnreachable,
            Self::TimedOut { .. } => Reason::ApiServerNotResponding,
            Self::TooLarge { .. } | Self::InvalidJson(_) => Reason::ApiServerResponseInvalid,
            Self::Rejected { .. } => Reason::ApiServerRequestRejected,
        }
    }

    fn class(&self) -> ErrorClass {
        let is_retryable = match self {
            Self::Unreachable(_) | Self::TimedOut { .. } | Self::Unreadable { .. } => true,
            // 401 and 403: a new token or role binding may not be effective yet.
            Self::Rejected { code, .. } => matches!(code, 401 | 403 | 404 | 409 | 410 | 429 | 500..=599),
            Self::NotInAPod { .. }
            | Self::InvalidToken { .. }
            | Self::InvalidName(_)
            | Self::TooLarge { .. }
            | Self::InvalidJson(_) => false,
        };
        ErrorClass::retry_if(is_retryable)
    }
}

#[cfg(test)]
mod tests {
    use kube::core::WatchEvent;

    use super::*;
    use crate::base::HasReason;

    #[test]
    fn error_contains_the_message_of_the_api_server() {
        let body = br#"{"kind":"Status","message":"pods \"kafka-0\" not found","reason":"NotFound","code":404}"#;
        let error = ApiError::from_response(404, body);
        assert_eq!(error.to_string(), "the API server rejected the request: pods \"kafka-0\" not found");
        assert!(error.is_not_found() && !error.is_conflict());
        let body = br#"{"message":"Cannot evict pod as it would violate the pod's disruption budget.",
            "reason":"TooManyRequests","details":{"causes":[{"reason":"DisruptionBudget",
            "message":"The disruption budget events needs 2 healthy pods and has 2 currently"}]},"code":429}"#;
        let want = "the API server rejected the request: Cannot evict pod as it would violate the pod's disruption \
                    budget. The disruption budget events needs 2 healthy pods and has 2 currently";
        let error = ApiError::from_response(429, body);
        assert_eq!(error.to_string(), want);
        assert!(error.is_retryable());
        let event = br#"{"type":"ERROR","object":{"kind":"Status","metadata":{},"status":"Failure",
            "message":"too old resource version","reason":"Expired","code":410}}"#;
        let WatchEvent::<()>::Error(status) = serde_json::from_slice(event).unwrap() else { panic!("no error") };
        let error = ApiError::from_status(status.code, *status);
        assert!(error.is_gone() && error.to_string().contains("too old resource version"), "{error}");
        let body = br#"{"type":"error","status":"401","message":"must authenticate"}"#;
        let error = ApiError::from_response(401, body);
        assert_eq!(error.to_string(), "the API server rejected the request: must authenticate");
        let error = ApiError::from_response(502, &[b'x'; 5000]);
        assert_eq!(error.to_string().len(), "the API server rejected the request: ".len() + MAX_MESSAGE_BYTES);
        assert!(error.is_retryable());
    }
}
