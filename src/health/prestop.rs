//! The wait of a pod's preStop hook: its end and its message.
//!
//! The kubelet stops Kafka as soon as the hook has a response. The call announces the shutdown of this node. The
//! response comes when the snapshot shows that the other nodes can continue without this one.

use std::time::{Duration, SystemTime};

use crate::cluster::DEFAULT_TERMINATION_GRACE_PERIOD_SECONDS;
use crate::quorum::{ShutdownTimeouts, StopDecision};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PrestopWait {
    Released,
    /// The node was not released within this time.
    TimedOut(Duration),
    AgentShutdown,
}

/// The least part of the grace period that is left for Kafka; of a long grace period it is a fifth. Kafka moves its
/// partition leaders, waits for the controller (`BrokerLifecycleManager.beginControlledShutdown`) and flushes its
/// logs. After the grace period it is killed, and must recover its logs at the next start.
const MIN_TIME_FOR_KAFKA: Duration = Duration::from_secs(30);

/// The real grace period may be far shorter than that in the pod's spec, and no container can see it: the kubelet
/// deducts the time of the hook from it, and signals a sidecar only after Kafka (`killContainer`). The shutdown of a
/// spot machine leaves a pod as little as 15 s. A hook that nothing blocks takes about 5 s.
const MAX_WAIT_IN_UNKNOWN_GRACE: Duration = Duration::from_secs(10);

/// How long a shutdown may take. `stated_seconds` is the grace period, if the user has stated one.
pub fn shutdown_timeouts(stated_seconds: Option<u32>) -> ShutdownTimeouts {
    let grace_period = Duration::from_secs(stated_seconds.unwrap_or(DEFAULT_TERMINATION_GRACE_PERIOD_SECONDS).into());
    let max_wait = max_prestop_wait(grace_period);
    let max_wait_alone = if stated_seconds.is_some() { max_wait } else { MAX_WAIT_IN_UNKNOWN_GRACE };
    ShutdownTimeouts { max_wait, max_wait_alone, grace_period }
}

/// The longest wait of a preStop hook, which counts towards the pod's `terminationGracePeriodSeconds`. A short grace
/// period is divided equally between the hook and Kafka.
pub fn max_prestop_wait(grace: Duration) -> Duration {
    grace.saturating_sub(MIN_TIME_FOR_KAFKA.max(grace / 5).min(grace / 2))
}

/// Whether the node was released after the hook's call, when the last release was that of `before`. Which one is later
/// does not matter, because the clock may be set meanwhile.
pub fn is_released(stop: Option<&StopDecision>, before: Option<SystemTime>) -> bool {
    stop.is_some_and(|stop| stop.released_at.is_some() && stop.released_at != before)
}

/// Whether the node may be stopped, and a message with everything that still blocks the shutdown.
pub fn prestop_outcome(waited: PrestopWait, stop: Option<&StopDecision>) -> (bool, String) {
    let blockers = stop.map(|stop| stop.blockers.as_slice()).unwrap_or_default();
    let mut unresolved: Vec<_> = blockers.iter().map(|one| format!("{}: {}", one.reason, one.message)).collect();
    if unresolved.is_empty() && (waited != PrestopWait::Released || stop.is_none()) {
        unresolved.push("no stop check has run since the shutdown was announced".to_owned());
    }
    let end = match waited {
        PrestopWait::Released if stop.is_some_and(StopDecision::is_unobservable) => "waiting does not help".to_owned(),
        PrestopWait::Released => "this node may be stopped".to_owned(),
        PrestopWait::TimedOut(waited) => format!("this node has waited for {} s", waited.as_secs()),
        PrestopWait::AgentShutdown => "the agent is shutting down".to_owned(),
    };
    let is_safe = unresolved.is_empty();
    (is_safe, if is_safe { end } else { format!("{end}; not resolved: {}", unresolved.join("; ")) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::at;

    #[test]
    fn release_must_not_be_that_before_the_call() {
        let full = crate::health::testing::full_snapshot().stop.unwrap();
        for (before, released_at, want) in [
            (None, None, false),
            (None, Some(5), true),
            (Some(5), None, false),
            (Some(5), Some(5), false),
            (Some(5), Some(6), true),
            // The clock was set back.
            (Some(5), Some(4), true),
        ] {
            let stop = StopDecision { released_at: released_at.map(at), ..full.clone() };
            assert_eq!(is_released(Some(&stop), before.map(at)), want, "{before:?} {released_at:?}");
        }
        assert!(!is_released(None, None));
    }

    #[test]
    fn stop_is_safe_only_without_blockers() {
        let blocked = crate::health::testing::full_snapshot().stop.unwrap();
        let free = StopDecision { blockers: vec![], ..blocked.clone() };
        assert!(prestop_outcome(PrestopWait::Released, Some(&free)).0);
        assert!(!prestop_outcome(PrestopWait::Released, Some(&blocked)).0);
        assert!(!prestop_outcome(PrestopWait::AgentShutdown, Some(&free)).0);
        assert!(!prestop_outcome(PrestopWait::TimedOut(Duration::ZERO), Some(&free)).0);
        assert!(!prestop_outcome(PrestopWait::Released, None).0);
    }

    #[test]
    fn part_of_the_grace_period_is_left_for_kafka() {
        for (grace, want) in [(0, 0), (10, 5), (30, 15), (60, 30), (90, 60), (300, 240), (3600, 2880)] {
            assert_eq!(max_prestop_wait(Duration::from_secs(grace)), Duration::from_secs(want), "{grace}");
        }
    }

    #[test]
    fn wait_is_short_unless_the_grace_period_is_stated() {
        for (stated, want) in [(None, [10, 240, 300]), (Some(300), [240, 240, 300]), (Some(10), [5, 5, 10])] {
            let ShutdownTimeouts { max_wait_alone, max_wait, grace_period } = shutdown_timeouts(stated);
            assert_eq!([max_wait_alone, max_wait, grace_period], want.map(Duration::from_secs), "{stated:?}");
        }
    }

    #[test]
    fn message_lists_what_is_not_resolved() {
        let blocked = crate::health::testing::full_snapshot().stop.unwrap();
        let free = StopDecision { blockers: vec![], ..blocked.clone() };
        let too_long = PrestopWait::TimedOut(Duration::from_secs(240));
        let not_checked = "; not resolved: no stop check has run since the shutdown was announced";
        for (waited, stop, want) in [
            (PrestopWait::Released, Some(&free), "this node may be stopped".to_owned()),
            (
                too_long,
                Some(&blocked),
                "this node has waited for 240 s; not resolved: QuorumMajorityAtRisk: without this node 1 of 3 voters follows; \
                 want 2"
                    .to_owned(),
            ),
            (too_long, None, format!("this node has waited for 240 s{not_checked}")),
            (PrestopWait::AgentShutdown, None, format!("the agent is shutting down{not_checked}")),
        ] {
            assert_eq!(prestop_outcome(waited, stop).1, want);
        }
    }
}
