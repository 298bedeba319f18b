//! Why a pod cannot be injected. Each message has to be clear by itself: for a denied pod, it is the only output.

use crate::base::reporting::quoted;
use crate::base::{ErrorClass, Finding, HasReason, Reason};

/// A Pod, a StatefulSet or settings that are refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct InjectionRefusal {
    reason: Reason,
    message: String,
}

/// Enough for the first findings in settings.
const MAX_MESSAGE_BYTES: usize = 4096;

impl InjectionRefusal {
    /// `reason` is for logs, Events and metrics.
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        let mut message = message.into();
        if message.len() > MAX_MESSAGE_BYTES {
            message.truncate(message.floor_char_boundary(MAX_MESSAGE_BYTES));
            message.shrink_to_fit();
        }
        Self { reason, message }
    }

    pub fn invalid_annotation(name: &str, found: &str, want: &str) -> Self {
        Self::new(Reason::AnnotationInvalid, format!("annotation {name} is {}, expected {want}", quoted(found)))
    }

    /// Fails with the messages of all these refusals, one a line, so that one edit can correct them, and with the reason of the first.
    pub fn join(refusals: impl IntoIterator<Item = Option<Self>>) -> Result<(), Self> {
        let join = |first: Self, next: Self| Self::new(first.reason, format!("{first}\n{next}"));
        refusals.into_iter().flatten().reduce(join).map_or(Ok(()), Err)
    }
}

impl From<Finding> for InjectionRefusal {
    fn from(finding: Finding) -> Self {
        Self::new(finding.reason, finding.message)
    }
}

impl HasReason for InjectionRefusal {
    fn reason(&self) -> Reason {
        self.reason
    }

    fn class(&self) -> ErrorClass {
        match self.reason {
            Reason::SettingsUnreadable | Reason::SettingsReadLimitExceeded => ErrorClass::Retry,
            _ => ErrorClass::BadInput,
        }
    }
}
