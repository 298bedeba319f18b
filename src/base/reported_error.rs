//! An error that callers only report.

use std::error::Error;
use std::fmt;

use crate::base::error_chain::error_chain;
use crate::base::has_reason::{ErrorClass, HasReason};
use crate::base::reasons::Reason;

/// An error with a reason and a message. It has no variants: callers only decide whether to try again.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ReportedError {
    reason: Reason,
    message: String,
    source: Option<Box<ReportedError>>,
    is_retryable: bool,
}

impl ReportedError {
    pub fn new(reason: Reason, message: impl fmt::Display) -> Self {
        Self { reason, message: message.to_string(), source: None, is_retryable: false }
    }

    /// An error that may end although no person changes anything.
    pub fn retryable(reason: Reason, message: impl fmt::Display) -> Self {
        Self::new(reason, message).retryable_if(true)
    }

    pub fn retryable_if(self, is_retryable: bool) -> Self {
        Self { is_retryable, ..self }
    }

    /// Keeps the text of `source` and of its causes.
    pub fn with_source(self, source: &dyn Error) -> Self {
        let source = Self::new(self.reason, error_chain(source));
        Self { source: Some(Box::new(source)), ..self }
    }

    /// Keeps the reason of `cause` too.
    pub fn with_cause(self, cause: Self) -> Self {
        Self { source: Some(Box::new(cause)), ..self }
    }

    pub fn is_caused_by(&self, reason: Reason) -> bool {
        self.reason == reason || self.source.as_ref().is_some_and(|source| source.is_caused_by(reason))
    }

    /// An error with the same reason, whose cause is this one.
    pub fn context(self, message: impl fmt::Display) -> Self {
        let outer = Self::new(self.reason, message).retryable_if(self.is_retryable);
        Self { source: Some(Box::new(self)), ..outer }
    }
}

impl HasReason for ReportedError {
    fn reason(&self) -> Reason {
        self.reason
    }

    fn class(&self) -> ErrorClass {
        ErrorClass::retry_if(self.is_retryable)
    }
}

/// An error if the input has more than `max_bytes`. `what` names it in the message.
pub fn check_size(what: &str, input: &[u8], max_bytes: usize, reason: Reason) -> Result<(), ReportedError> {
    if input.len() <= max_bytes {
        return Ok(());
    }
    Err(ReportedError::new(reason, format!("{what} has {} bytes, expected at most {max_bytes}", input.len())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::has_reason::HasReason;

    #[test]
    fn message_and_causes_are_printed_once() {
        let cause = ReportedError::new(Reason::FileEmpty, "the file ends early")
            .with_source(&ReportedError::new(Reason::FileMissing, "no footer"));
        let error = cause.context("x is damaged");
        assert_eq!((error.reason().name(), error.to_string().as_str()), ("FileEmpty", "x is damaged"));
        assert_eq!(error_chain(&error), "x is damaged: the file ends early: no footer");
    }

    #[test]
    fn causes_do_not_change_whether_to_try_again() {
        let (once, again) =
            (ReportedError::new(Reason::FileEmpty, "a"), ReportedError::retryable(Reason::FileMissing, "b"));
        assert!(again.clone().with_source(&once).context("c").is_retryable());
        assert!(!once.with_source(&again).context("c").is_retryable());
    }
}
