//! A condition of a node, of a certificate or of the quorum.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::base::reporting::json_format;
use crate::base::reporting::json_format::JsonFormat;
use crate::base::reporting::text::{BoundedText, ReasonText};
use crate::base::{ClockStep, Reason, SteadyTime};

/// A lasting state that needs attention. One with a [`SteadyTime`] is converted when it is published.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", bound = "Time: JsonFormat")]
pub struct HealthCondition<Time = SystemTime> {
    pub reason: ReasonText,
    pub message: BoundedText,
    #[serde(with = "json_format")]
    pub since: Time,
    /// When it begins to affect the service. If this is not in the future, it already does.
    #[serde(with = "json_format")]
    pub deadline: Time,
    /// A command that is safe to run and may resolve the condition.
    pub remedy: Option<BoundedText>,
}

/// 9999-01-01, since the Unix epoch. Agents refuse a condition without the key `deadline`.
const NO_DEADLINE: Duration = Duration::from_secs(253_370_764_800);

impl<Time: Ord> HealthCondition<Time> {
    /// A condition without a remedy.
    pub fn new(reason: Reason, message: &str, since: Time, deadline: Time) -> Self {
        Self { reason: reason.into(), message: BoundedText::new(message), since, deadline, remedy: None }
    }

    pub fn affects_service(&self, now: Time) -> bool {
        self.deadline <= now
    }
}

impl HealthCondition {
    /// A condition that remains a warning.
    pub fn without_deadline(reason: Reason, message: &str, since: SystemTime) -> Self {
        Self::new(reason, message, since, SystemTime::UNIX_EPOCH + NO_DEADLINE)
    }

    pub fn has_deadline(&self) -> bool {
        self.deadline < SystemTime::UNIX_EPOCH + NO_DEADLINE
    }
}

impl HealthCondition<SteadyTime> {
    pub fn into_wall(self, step: ClockStep) -> HealthCondition {
        let Self { reason, message, since, deadline, remedy } = self;
        HealthCondition { reason, message, since: step.to_wall(since), deadline: step.to_wall(deadline), remedy }
    }
}
