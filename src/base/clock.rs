//! Reads a clock that never steps, for ages, rates and durations inside one process.
//!
//! NTP or a person may set the wall clock at any time. The dates of certificates and the timestamps that other programs
//! read need it nevertheless, so [`ClockStep`] converts a steady time when it is published.
//!
//! This file does I/O.

use std::ops::{Add, Sub};
use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime, SystemTimeError};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// A time of the steady clock: the wall clock at its first reading, plus the monotonic time since.
///
/// It has no meaning in another process, so it cannot be serialized. Only [`ClockStep::to_wall`] makes a timestamp of it.
/// Unlike an `Instant`, it can be from before the start of the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SteadyTime(SystemTime);

/// How far the wall clock is ahead of the steady clock: the sum of its steps, in whole seconds. The rounding keeps a
/// published timestamp the same from one conversion to the next.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClockStep(i64);

static START: LazyLock<(SystemTime, Instant)> = LazyLock::new(|| (SystemTime::now(), Instant::now()));

pub fn steady_now() -> SteadyTime {
    let (started_at, monotonic_start) = *START;
    SteadyTime(started_at + monotonic_start.elapsed())
}

pub fn system_time(at: Timestamp) -> SystemTime {
    SystemTime::try_from(at).expect("the 64-bit seconds of Unix hold each timestamp")
}

/// A time in the form of RFC 3339, as Kubernetes writes it.
pub fn parse_time(text: &str) -> Option<SystemTime> {
    text.parse().ok().map(system_time)
}

/// These behave as those of `SystemTime`.
impl SteadyTime {
    pub const UNIX_EPOCH: Self = Self(SystemTime::UNIX_EPOCH);

    pub fn duration_since(self, earlier: Self) -> Result<Duration, SystemTimeError> {
        self.0.duration_since(earlier.0)
    }

    pub fn checked_add(self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration).map(Self)
    }

    pub fn checked_sub(self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration).map(Self)
    }
}

impl Add<Duration> for SteadyTime {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl Sub<Duration> for SteadyTime {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration)
    }
}

/// For tests in which the wall clock has never been set.
#[cfg(test)]
impl From<SystemTime> for SteadyTime {
    fn from(at: SystemTime) -> Self {
        Self(at)
    }
}

impl ClockStep {
    pub fn until_now() -> Self {
        Self::between(steady_now().0, SystemTime::now())
    }

    /// The step that turns `from` into `to`.
    pub fn between(from: SystemTime, to: SystemTime) -> Self {
        let seconds = |distance: Duration| i64::try_from(distance.saturating_add(Duration::from_millis(500)).as_secs());
        match to.duration_since(from) {
            Ok(ahead) => Self(seconds(ahead).unwrap_or(i64::MAX)),
            Err(behind) => Self(-seconds(behind.duration()).unwrap_or(i64::MAX)),
        }
    }

    pub fn seconds(self) -> i64 {
        self.0
    }

    pub fn is_zero(&self) -> bool {
        self.0 == 0
    }

    /// The part of this step that came after `earlier`.
    pub fn since(self, earlier: Self) -> Self {
        Self(self.0.saturating_sub(earlier.0))
    }

    /// The same moment by the wall clock, if this is the sum of all its steps.
    pub fn to_wall(self, at: SteadyTime) -> SystemTime {
        self.apply(at.0)
    }

    /// The same moment by the clock after this step.
    pub fn apply(self, at: SystemTime) -> SystemTime {
        let distance = Duration::from_secs(self.0.unsigned_abs());
        let moved = if self.0 < 0 { at.checked_sub(distance) } else { at.checked_add(distance) };
        moved.unwrap_or(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn step_converts_to_the_nearest_second() {
        let at = |ms| SystemTime::UNIX_EPOCH + Duration::from_millis(ms);
        for (wall_ms, want) in [(500_000, 0), (500_499, 0), (499_501, 0), (620_001, 120), (379_999, -120)] {
            let step = ClockStep::between(at(500_000), at(wall_ms));
            assert_eq!(step.seconds(), want, "{wall_ms}");
            assert_eq!(step.apply(at(200_000)), at(200_000_u64.saturating_add_signed(1000 * want)), "{wall_ms}");
        }
    }
}
