//! How long a broker needs to respond to its own agent, and how much more time other requests therefore get.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::reporting::json_format;
use crate::kafka::CLIENT_TIMEOUT;
use crate::quorum::timeline::format_seconds;

/// Of the last responses. An open request does not count, so a broker that hangs gains no time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResponseTimes {
    #[serde(rename = "medianMs", with = "json_format")]
    pub median: Duration,
    #[serde(rename = "longestMs", with = "json_format")]
    pub longest: Duration,
}

/// An idle broker responds within milliseconds. From here on, a new connection may need more than a second.
const BUSY_FROM: Duration = Duration::from_millis(250);

const SLOW_FROM: Duration = Duration::from_secs(1);

/// A handshake and the first request wait for Kafka three times, and the next wait may be longer than the last ones.
const WAITS_PER_QUERY: u32 = 4;

impl ResponseTimes {
    pub fn of(times: impl Iterator<Item = Duration>) -> Option<Self> {
        let mut times = Vec::from_iter(times);
        times.sort_unstable();
        let longest = *times.last()?;
        Some(Self { median: *times.get((times.len() - 1) / 2)?, longest })
    }

    /// Whether a late response is to be expected.
    pub fn is_busy(self) -> bool {
        self.longest >= BUSY_FROM
    }

    /// Whether most responses are late.
    pub fn is_slow(self) -> bool {
        self.median >= SLOW_FROM
    }

    /// What to add to a timeout that suits an idle broker.
    pub fn extra_time(self) -> Duration {
        self.longest.saturating_mul(WAITS_PER_QUERY).min(CLIENT_TIMEOUT)
    }
}

impl fmt::Display for ResponseTimes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a response takes {}, and up to {}", format_seconds(self.median), format_seconds(self.longest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_late_response_gives_time_and_is_not_slow() {
        for (millis, want) in [
            (&[][..], None),
            (&[2, 5, 3], Some((false, false, 20))),
            (&[2, 2000], Some((true, false, 8000))),
            (&[1600, 2, 2700], Some((true, true, 10_800))),
            (&[u64::MAX], Some((true, true, 30_000))),
        ] {
            let times = ResponseTimes::of(millis.iter().copied().map(Duration::from_millis));
            assert_eq!(times.map(|times| (times.is_busy(), times.is_slow(), times.extra_time().as_millis())), want);
        }
    }
}
