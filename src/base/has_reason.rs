//! What callers need to know about any error: its reason, and whether to try again.

use std::error::Error;

use crate::base::reasons::Reason;

pub trait HasReason: Error {
    fn reason(&self) -> Reason;

    fn class(&self) -> ErrorClass;

    fn is_retryable(&self) -> bool {
        self.class() == ErrorClass::Retry
    }
}

/// What must happen before the same operation can succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorClass {
    /// Nothing but time: a peer starts, a disk gets space, a change arrives.
    Retry,
    /// A person must change something in the cluster.
    NeedsPerson,
    /// The request or the settings must be different.
    BadInput,
}

impl ErrorClass {
    /// For an error that otherwise needs a person.
    pub fn retry_if(is_retryable: bool) -> Self {
        if is_retryable { Self::Retry } else { Self::NeedsPerson }
    }
}
