//! The validity dates of a certificate, and the share of its validity after which it must be renewed.

use std::time::{Duration, SystemTime};

use jiff::Timestamp;

use crate::base::{Reason, ReportedError};

/// The period in which a certificate is valid, both ends included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    pub not_before: SystemTime,
    pub not_after: SystemTime,
}

/// The share of a certificate's validity after which it must be renewed, in percent. Nodes renew earlier, at different
/// times; see `src/certificates/schedule.rs`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RenewPoint(u8);

impl Validity {
    /// Zero if `not_after` is before `not_before`.
    pub fn lifetime(&self) -> Duration {
        self.not_after.duration_since(self.not_before).unwrap_or(Duration::ZERO)
    }

    /// The time from `now` to expiry; zero after it.
    pub fn remaining(&self, now: SystemTime) -> Duration {
        self.not_after.duration_since(now).unwrap_or(Duration::ZERO)
    }

    pub fn is_valid_at(&self, now: SystemTime) -> bool {
        self.not_before <= now && now <= self.not_after
    }
}

impl RenewPoint {
    /// Below 10, a cluster would renew all the time. Above 90, a CA that is unavailable for a weekend would cause an
    /// outage.
    pub fn from_percent(percent: u64) -> Result<Self, ReportedError> {
        let Ok(percent @ 10..=90) = u8::try_from(percent) else {
            let message = format!("the renewal point is {percent} percent, expected 10 to 90");
            return Err(ReportedError::new(Reason::RenewPointOutOfRange, message));
        };
        Ok(Self(percent))
    }

    /// From the share of the validity that is left at the renew point.
    pub fn from_remaining_percent(percent: u64) -> Result<Self, ReportedError> {
        Self::from_percent(percent).map(|remaining| Self(100 - remaining.0))
    }

    /// The time from `not_before` to the latest renewal.
    pub fn latest_renewal_age(self, validity: Validity) -> Duration {
        // Divided first, so that it cannot overflow.
        validity.lifetime() / 100 * u32::from(self.0)
    }

    pub fn latest_renewal(self, validity: Validity) -> SystemTime {
        validity.not_before.checked_add(self.latest_renewal_age(validity)).unwrap_or(validity.not_after)
    }
}

/// RFC 3339 in UTC. Dates after the year 9999 are printed in seconds.
pub fn timestamp(at: SystemTime) -> String {
    Timestamp::try_from(at).map_or_else(|_| format!("{at:?}"), |at| at.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_below_10_and_above_90_are_refused() {
        for percent in [0, 9, 91, 100, 1 << 40] {
            let error = RenewPoint::from_percent(percent).unwrap_err();
            assert_eq!(error.to_string(), format!("the renewal point is {percent} percent, expected 10 to 90"));
        }
        for percent in [10, 90] {
            assert_eq!(RenewPoint::from_percent(percent), Ok(RenewPoint(u8::try_from(percent).unwrap())));
            assert_eq!(RenewPoint::from_remaining_percent(100 - percent), RenewPoint::from_percent(percent));
        }
    }

    #[test]
    fn renewal_is_due_after_a_share_of_the_validity() {
        let check = |from_s: u64, to_s: u64, percent, want_ms: u64| {
            let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
            let validity = Validity { not_before: at(from_s), not_after: at(to_s) };
            let point = RenewPoint::from_percent(percent).unwrap();
            assert_eq!(point.latest_renewal(validity), at(from_s) + Duration::from_millis(want_ms));
        };
        check(1000, 1126, 66, 83_160);
        check(1000, 1001, 33, 330);
        check(1000, 1000, 66, 0);
        check(1000, 900, 66, 0);
        check(0, 253_402_300_799, 90, 228_062_070_719_100);
    }
}
