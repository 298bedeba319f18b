//! An entry of `storage.formatEmptyDiskOf`. It lapses, so that one that was left behind formats no later disk.

use std::str::FromStr;
use std::time::{Duration, SystemTime};

use jiff::Timestamp;

use crate::base::reporting::{quoted, rfc3339};
use crate::base::system_time;
use crate::kubernetes::PodName;

/// `events-0@2027-01-05T14:00:00Z`. The name of a pod alone is valid, and accepts nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcceptedLoss {
    pub pod: String,
    written_at: Option<SystemTime>,
}

/// Enough for a review of the change, and for a rolling restart.
const LIFETIME: Duration = Duration::from_hours(24);

/// The clock of the entry's writer may be ahead. A time that is further ahead must not make the entry last.
const CLOCK_TOLERANCE: Duration = Duration::from_hours(1);

impl AcceptedLoss {
    /// The step with which a person accepts the loss, for a message.
    pub fn instruction(pod: &str, now: SystemTime) -> String {
        format!("add `{pod}@{:.0}` to storage.formatEmptyDiskOf", rfc3339(now))
    }

    pub(super) fn holds_at(&self, now: SystemTime) -> bool {
        self.written_at.is_some_and(|at| at <= now + CLOCK_TOLERANCE && now < at + LIFETIME)
    }
}

impl FromStr for AcceptedLoss {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (pod, time) = text.split_once('@').map_or((text, None), |(pod, time)| (pod, Some(time)));
        let pod = pod.parse::<PodName>().map_err(|error| error.to_string())?;
        let invalid =
            |_| format!("{} has no valid time, expected an entry such as {pod}@2027-01-05T14:00:00Z", quoted(text));
        let written_at = time.map(str::parse::<Timestamp>).transpose().map_err(invalid)?;
        Ok(Self { pod: pod.to_string(), written_at: written_at.map(system_time) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_holds_for_a_day_from_its_time() {
        let now = system_time("2027-01-05T14:00:00Z".parse().unwrap());
        for (text, want) in [
            ("events-0@2027-01-05T14:00:00Z", Some(true)),
            ("events-0@2027-01-05T15:30+01:00", Some(true)),
            ("events-0@2027-01-04T14:00:01Z", Some(true)),
            ("events-0@2027-01-04T14:00:00Z", Some(false)),
            ("events-0@2099-01-01T00:00:00Z", Some(false)),
            ("events-0", Some(false)),
            ("events-0@", None),
            ("events-0@2027-01-05", None),
            ("events@2027-01-05T14:00:00Z", None),
        ] {
            assert_eq!(text.parse::<AcceptedLoss>().ok().map(|entry| entry.holds_at(now)), want, "{text}");
        }
    }
}
