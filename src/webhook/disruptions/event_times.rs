//! The times of events that another machine has dated, by the steady clock of this process.
//!
//! Clocks of two machines can differ, and each can step. So the time of an event is estimated once, when this process
//! first reads it, and its age then grows with the steady clock. Kubernetes treats the Lease of a leader in the same
//! way (`observedTime` in client-go's `leaderelection`).

use std::collections::BTreeMap;
use std::time::SystemTime;

use crate::base::{SteadyTime, system_time};
use crate::workloads::Pod;

/// The events that were used last. When `recent` is full, it replaces `older`.
#[derive(Debug, Default)]
pub(crate) struct EventTimes {
    recent: BTreeMap<String, SteadyTime>,
    older: BTreeMap<String, SteadyTime>,
}

/// The times of a pod that can delay the stop of another one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PodTimes {
    pub created_at: Option<SteadyTime>,
    pub grace_period_ends_at: Option<SteadyTime>,
    pub ready_since: Option<SteadyTime>,
}

/// A review uses up to three for each pod of a cluster. Each takes about 150 bytes.
const MAX_RECENT_EVENTS: usize = 1024;

impl PodTimes {
    /// `convert` gets only the timestamps of events that have happened.
    pub(crate) fn of(pod: &Pod, mut convert: impl FnMut(SystemTime) -> SteadyTime) -> Self {
        let grace_period = pod.metadata.deletion_grace_period();
        let grace_period_ends_at = pod.metadata.deletion_timestamp.map(|end| {
            let deleted_at = end.checked_sub(grace_period).map(&mut convert);
            deleted_at.and_then(|at| at.checked_add(grace_period)).unwrap_or_else(|| convert(end))
        });
        Self {
            created_at: pod.metadata.creation_timestamp.map(&mut convert),
            grace_period_ends_at,
            ready_since: pod.ready_since().map(|since| convert(system_time(since))),
        }
    }
}

impl EventTimes {
    /// The first `estimate` that was passed for this event.
    pub(crate) fn time_of(&mut self, event: String, estimate: SteadyTime) -> SteadyTime {
        if let Some(time) = self.recent.get(&event) {
            return *time;
        }
        let time = self.older.remove(&event).unwrap_or(estimate);
        if self.recent.len() >= MAX_RECENT_EVENTS {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(event, time);
        time
    }

    /// The time of an event that the API server has dated with `timestamp`. Its clock shows `server_now` at `now`. An
    /// event in its future is from before a step, and may have just happened.
    pub(crate) fn time_of_timestamp(
        &mut self,
        uid: &str,
        timestamp: SystemTime,
        server_now: SystemTime,
        now: SteadyTime,
    ) -> SteadyTime {
        let age = server_now.duration_since(timestamp).unwrap_or_default();
        self.time_of(format!("{uid} {timestamp:?}"), now.checked_sub(age).unwrap_or(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing;

    fn at<Time: From<SystemTime>>(second: u64) -> Time {
        testing::at(second).into()
    }

    #[test]
    fn step_of_the_api_server_changes_no_known_time() {
        let mut times = EventTimes::default();
        for (uid, server_now, now, want) in [
            ("a", 5005, 100, 95),
            ("a", 9000, 101, 95),
            ("a", 1000, 102, 95),
            // This pod is first read after the step back.
            ("b", 1001, 103, 103),
            ("b", 1031, 133, 103),
        ] {
            assert_eq!(times.time_of_timestamp(uid, at(5000), at(server_now), at(now)), at(want), "{uid} {now}");
        }
    }

    #[test]
    fn only_events_in_use_are_kept() {
        let mut times = EventTimes::default();
        for second in 0..10_000 {
            times.time_of(second.to_string(), at(second));
            assert_eq!(times.time_of("in use".to_owned(), at(second)), at(0));
        }
        assert!(times.recent.len() + times.older.len() <= 2 * MAX_RECENT_EVENTS);
    }
}
