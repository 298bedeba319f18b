//! The result of a check of settings, properties, certificates, disks or revocations.

use std::fmt;

use crate::base::reasons::Reason;

/// `Display` prints only the message, as that of an error does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub severity: Severity,
    pub reason: Reason,
    pub message: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// kraftlet does not act.
    Refusal,
    /// It works, and should be corrected.
    Warning,
    /// A fact that users should know.
    Note,
}

impl Finding {
    pub fn refusal(reason: Reason, message: impl Into<String>) -> Self {
        Self { severity: Severity::Refusal, reason, message: message.into() }
    }

    pub fn warning(reason: Reason, message: impl Into<String>) -> Self {
        Self { severity: Severity::Warning, reason, message: message.into() }
    }

    pub fn note(reason: Reason, message: impl Into<String>) -> Self {
        Self { severity: Severity::Note, reason, message: message.into() }
    }

    pub fn is_refusal(&self) -> bool {
        self.severity == Severity::Refusal
    }

    /// `message [Reason]`
    pub fn with_reason(&self) -> String {
        format!("{} [{}]", self.message, self.reason)
    }

    /// `warning: message [Reason]`
    pub fn line(&self) -> String {
        self.severity.label(self.with_reason())
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Severity {
    /// The text after the word for this severity, as a line for a person.
    pub fn label(self, text: impl fmt::Display) -> String {
        match self {
            Self::Refusal => format!("error: {text}"),
            Self::Warning => format!("warning: {text}"),
            Self::Note => format!("note: {text}"),
        }
    }
}
