//! Gives an optional broker its share of the replicas without an order, because an autoscaler only starts its pod.
//!
//! This file does I/O.

use std::time::{Duration, Instant, SystemTime};

use crate::agent::SnapshotPublisher;
use crate::base::Reason;
use crate::base::reporting::HealthCondition;
use crate::health::{OrderResult, OrderState};

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) enum AutomaticRebalance {
    #[default]
    Unknown,
    /// Since this time, steps have failed or replicas are moved. With the number of failures in a row.
    Incomplete(SystemTime, u32),
    /// The broker had its share at each check between these times.
    Complete { since: Instant, checked_at: Instant },
    /// The broker was being drained until this time.
    Drained(Instant),
}

/// An election or the restart of another broker ends within this number of idle iterations of the broker loop.
pub(crate) const MAX_FAILURES: u32 = 5;

/// Moves from or to a broker are expected to end within this time.
pub(crate) const MOVE_TIME: Duration = Duration::from_secs(24 * 60 * 60);

/// The load of a drain can make an autoscaler withdraw its request for some minutes. If the broker took replicas again
/// at once, drain and rebalance could alternate without end. And an admitted removal may wait for other pods.
const PAUSE_AFTER_DRAIN: Duration = Duration::from_secs(30 * 60);

/// A check reads all topics of the cluster twice, so the pause doubles up to this one. Early checks find the partitions
/// that were being moved or out of sync. Later on little changes, because Kafka itself spreads new topics.
const MAX_PAUSE_AFTER_COMPLETION: Duration = Duration::from_secs(6 * 60 * 60);

impl AutomaticRebalance {
    pub(crate) fn is_paused(&self, now: Instant) -> bool {
        match self {
            Self::Drained(until) => now.duration_since(*until) < PAUSE_AFTER_DRAIN,
            Self::Complete { since, checked_at } => {
                now.duration_since(*checked_at) < checked_at.duration_since(*since).min(MAX_PAUSE_AFTER_COMPLETION)
            }
            Self::Unknown | Self::Incomplete(..) => false,
        }
    }

    /// Takes the result of a step. Logs the end, and returns the condition until then.
    pub(crate) fn record(&mut self, publisher: &SnapshotPublisher, result: OrderResult) -> Option<HealthCondition> {
        let ((state, reason, message), now) = (result, SystemTime::now());
        let (since, failures) = match *self {
            Self::Incomplete(since, failures) => (since, failures),
            // For example, another broker restarts.
            Self::Complete { .. } if state == OrderState::Failed => return None,
            Self::Unknown | Self::Complete { .. } | Self::Drained(_) => (now, 0),
        };
        if reason == Reason::BrokerRebalanced {
            let checked_at = Instant::now();
            let since = if let Self::Complete { since, .. } = *self { since } else { checked_at };
            if matches!(std::mem::replace(self, Self::Complete { since, checked_at }), Self::Incomplete(..)) {
                publisher.publish_info(reason, &message);
            }
            return None;
        }
        let failures = if state == OrderState::Done { 0 } else { failures.saturating_add(1) };
        *self = Self::Incomplete(since, failures);
        if failures == MAX_FAILURES {
            publisher.publish_warning(reason, &message);
        }
        let is_reported = failures == 0 || failures >= MAX_FAILURES;
        is_reported.then(|| HealthCondition::new(reason, &message, since, since + MOVE_TIME))
    }

    pub(crate) fn is_moving(&self) -> bool {
        matches!(self, Self::Incomplete(_, 0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::full_snapshot;

    #[test]
    fn rebalance_pauses_for_half_an_hour_after_a_drain() {
        let until = Instant::now();
        let is_paused =
            |minutes: u64| AutomaticRebalance::Drained(until).is_paused(until + Duration::from_secs(60 * minutes));
        assert!(is_paused(29) && !is_paused(30) && !AutomaticRebalance::Unknown.is_paused(until));
    }

    #[test]
    fn broker_with_its_share_is_checked_less_and_less_often() {
        let since = Instant::now();
        let at = |minute: u64| since + Duration::from_secs(60 * minute);
        for (checked, now, want) in [(0, 0, false), (5, 9, true), (5, 10, false), (900, 1259, true), (900, 1260, false)]
        {
            let rebalance = AutomaticRebalance::Complete { since, checked_at: at(checked) };
            assert_eq!(rebalance.is_paused(at(now)), want, "{checked} {now}");
        }
    }

    #[test]
    fn only_moves_and_lasting_failures_are_reported() {
        let (publisher, _snapshots) = SnapshotPublisher::new(full_snapshot());
        let (before, mut rebalance) = (publisher.latest().events.iter().count(), AutomaticRebalance::default());
        for (state, reason, times, is_reported) in [
            (OrderState::Done, Reason::BrokerRebalanced, 2, false),
            (OrderState::Failed, Reason::RebalanceBlocked, 9, false),
            (OrderState::Done, Reason::BrokerRebalancing, 2, true),
            (OrderState::Failed, Reason::RebalanceBlocked, MAX_FAILURES - 1, false),
            (OrderState::Refused, Reason::RebalanceBlocked, 2, true),
            (OrderState::Done, Reason::BrokerRebalanced, 2, false),
        ] {
            for _ in 0..times {
                let condition = rebalance.record(&publisher, (state, reason, String::new()));
                assert_eq!(condition.is_some_and(|one| one.reason == reason), is_reported, "{state:?} {reason}");
            }
        }
        let snapshot = publisher.latest();
        let reasons: Vec<&str> = snapshot.events.iter().skip(before).map(|event| event.reason.as_str()).collect();
        assert_eq!(reasons, ["RebalanceBlocked", "BrokerRebalanced"]);
    }
}
