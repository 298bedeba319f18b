//! A condition of a node, of a certificate or of the quorum.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::base::reporting::json_format;
use crate::base::reporting::text::{BoundedText, ReasonText};
use crate::base::{ClockStep, Reason};

/// A lasting state that needs attention.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HealthCondition {
    pub reason: ReasonText,
    pub message: BoundedText,
    #[serde(with = "json_format")]
    pub since: SystemTime,
    /// When it begins to affect the service. If this is not in the future, it already does.
    #[serde(with = "json_format")]
    pub deadline: SystemTime,
    /// A command that is safe to run and may resolve the condition.
    pub remedy: Option<BoundedText>,
}

/// 9999-01-01, since the Unix epoch. Agents of 0.1.0 refuse a condition without the key `deadline`.
const NO_DEADLINE: Duration = Duration::from_secs(253_370_764_800);

impl HealthCondition {
    /// A condition without a remedy.
    pub fn new(reason: Reason, message: &str, since: SystemTime, deadline: SystemTime) -> Self {
        Self { reason: reason.into(), message: BoundedText::new(message), since, deadline, remedy: None }
    }

    /// A condition that remains a warning.
    pub fn without_deadline(reason: Reason, message: &str, since: SystemTime) -> Self {
        Self::new(reason, message, since, SystemTime::UNIX_EPOCH + NO_DEADLINE)
    }

    pub fn has_deadline(&self) -> bool {
        self.deadline < SystemTime::UNIX_EPOCH + NO_DEADLINE
    }

    /// The same condition by the clock after this step.
    pub fn after_step(self, step: ClockStep) -> Self {
        let deadline = if self.has_deadline() { step.apply(self.deadline) } else { self.deadline };
        Self { since: step.apply(self.since), deadline, ..self }
    }

    pub fn affects_service(&self, now: SystemTime) -> bool {
        self.deadline <= now
    }
}
