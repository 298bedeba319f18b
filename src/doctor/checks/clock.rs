//! Compares this machine's clock with the quorum leader's.
//!
//! The leader's response contains its time in its own row. It was taken between query and response. So the
//! difference of the clocks is the distance to the middle, plus or minus half of the round trip.

use std::time::{Duration, SystemTime};

use crate::base::Reason;
use crate::base::reporting::rfc3339;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorSeverity, NextCommand};

/// A query to the leader. Two times are by this machine's clock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClockSample {
    pub sent_at: SystemTime,
    pub received_at: SystemTime,
    /// The leader's time in the response.
    pub leader_at: SystemTime,
}

/// Synchronized clocks differ by milliseconds. With this difference, one of them is not synchronized.
pub(crate) const MIN_DIFFERENCE: Duration = Duration::from_secs(5);

/// New leaves are backdated by five minutes at most, and by seconds if they are valid for minutes
/// (`src/pki/sign.rs`). A clock that is a minute behind may reject a new leaf as not valid yet; one that is
/// ahead rejects leaves too early.
pub(crate) const HARMFUL_DIFFERENCE: Duration = Duration::from_secs(60);

/// The leader's time has a resolution of milliseconds.
const RESOLUTION: Duration = Duration::from_millis(1);

/// The finding if the clocks of `pod` and `leader` differ.
pub(crate) fn evaluate(pod: &str, leader: &str, sample: &ClockSample) -> Option<DoctorFinding> {
    // `None` if this clock was set back meanwhile.
    let round_trip = sample.received_at.duration_since(sample.sent_at).ok()?;
    let middle = sample.sent_at.checked_add(round_trip / 2)?;
    let (difference, direction) = match sample.leader_at.duration_since(middle) {
        Ok(behind) => (behind, "behind"),
        Err(ahead) => (ahead.duration(), "ahead of"),
    };
    let tolerance = (round_trip / 2).saturating_add(RESOLUTION);
    let at_least = difference.saturating_sub(tolerance);
    if at_least < MIN_DIFFERENCE {
        return None;
    }
    let severity = if at_least >= HARMFUL_DIFFERENCE { DoctorSeverity::Critical } else { DoctorSeverity::Warning };
    let seconds = difference.as_secs_f64();
    let cause = format!(
        "the clock is {seconds:.1} s {direction} the clock of the leader, {leader}; this affects the validation of \
         certificates"
    );
    let (own_at, leader_at, tolerance_ms) = (rfc3339(middle), rfc3339(sample.leader_at), tolerance.as_millis());
    let evidence = format!(
        "this clock showed {own_at:.3} when the leader's clock showed {leader_at:.3}, measured to within \
         {tolerance_ms} ms"
    );
    let clock = CheckedObject::of_pod(DoctorArea::Clock, pod, "clock");
    Some(
        clock
            .finding(severity, Reason::ClockNotSynchronized, cause)
            .with_evidence(evidence)
            .with_next(NextCommand::Date),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A query at 100,000 s, with its round trip time and the leader's time.
    fn check(round_trip_ms: u64, leader_ms: u64, want: Option<(DoctorSeverity, &str)>) {
        let at = |ms| SystemTime::UNIX_EPOCH + Duration::from_millis(ms);
        let sample = ClockSample {
            sent_at: at(100_000_000),
            received_at: at(100_000_000 + round_trip_ms),
            leader_at: at(leader_ms),
        };
        let found = evaluate("demo-0", "demo-1", &sample);
        let got = found.as_ref().map(|one| (one.severity, one.cause.as_str()));
        assert_eq!(got, want);
    }

    #[test]
    fn round_trip_is_not_a_clock_difference() {
        check(2, 100_000_001, None);
        check(0, 100_004_999, None);
        check(20_000, 100_000_000, None);
        check(20_000, 100_014_000, None);
        let cause = |rest| Some((DoctorSeverity::Warning, rest));
        check(
            2,
            100_006_001,
            cause(
                "the clock is 6.0 s behind the clock of the leader, demo-1; this affects the validation of \
                 certificates",
            ),
        );
        check(
            2,
            99_994_001,
            cause(
                "the clock is 6.0 s ahead of the clock of the leader, demo-1; this affects the validation of \
                 certificates",
            ),
        );
        check(
            2,
            100_600_001,
            Some((
                DoctorSeverity::Critical,
                "the clock is 600.0 s behind the clock of the leader, demo-1; this affects the validation of \
                 certificates",
            )),
        );
    }

    #[test]
    fn clock_that_was_set_back_gives_no_result() {
        let at = |ms| SystemTime::UNIX_EPOCH + Duration::from_millis(ms);
        assert_eq!(
            evaluate("a", "b", &ClockSample { sent_at: at(2), received_at: at(1), leader_at: at(1_000_000) }),
            None
        );
    }
}
