//! The watchdog of the agent's loops. The liveness probe depends on it alone.
//!
//! Each loop sends heartbeats. If they stop for longer than the loop allows, it is stuck, and a restart of the agent
//! helps. Times are those of the monotonic clock, so a change of the system time cannot cause a restart.

use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use crate::base::{Reason, lock};
use crate::health::probe::{ProbeCheck, ProbeResult};

/// Watches all loops of the agent. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Watchdog(Arc<Mutex<Vec<Weak<WatchedLoop>>>>);

/// The handle of one loop. Dropping it ends the watch, for a loop that has finished.
#[derive(Debug)]
pub struct Heartbeat(Arc<WatchedLoop>);

#[derive(Debug)]
struct WatchedLoop {
    name: &'static str,
    max_interval: Duration,
    last_heartbeat: Mutex<Instant>,
}

impl Watchdog {
    /// Adds a loop that starts `now` and sends a heartbeat at least every `max_interval`.
    pub fn watch_loop(&self, name: &'static str, max_interval: Duration, now: Instant) -> Heartbeat {
        let watched = Arc::new(WatchedLoop { name, max_interval, last_heartbeat: Mutex::new(now) });
        lock(&self.0).push(Arc::downgrade(&watched));
        Heartbeat(watched)
    }

    /// The liveness probe: a check for each loop, in the order in which they were added.
    pub fn livez(&self, now: Instant) -> ProbeResult {
        let check = |one: Arc<WatchedLoop>| {
            let silent = now.saturating_duration_since(*lock(&one.last_heartbeat));
            let (seconds, most) = (silent.as_secs(), one.max_interval.as_secs());
            let stuck =
                Reason::LoopStuck.with_message(format_args!("no heartbeat for {seconds} s, expected at most {most} s"));
            ProbeCheck::new(one.name, silent <= one.max_interval, stuck)
        };
        let checks = lock(&self.0).iter().filter_map(Weak::upgrade).map(check).collect();
        ProbeResult { probe: "livez", checks }
    }
}

impl Heartbeat {
    pub fn record(&self, now: Instant) {
        *lock(&self.0.last_heartbeat) = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_running_loop_without_heartbeats_is_stuck() {
        let began = Instant::now();
        let after = |seconds| began + Duration::from_secs(seconds);
        let watchdog = Watchdog::default();
        assert!(watchdog.livez(began).passes());
        let observer = watchdog.watch_loop("observer", Duration::from_secs(10), after(1));
        let renewal = watchdog.clone().watch_loop("renewal", Duration::from_secs(60), after(2));
        let both = "[+]observer ok\n[+]renewal ok\nlivez check passed\n";
        assert_eq!(watchdog.livez(after(11)).verbose(), both);
        let stuck = "observer: LoopStuck: no heartbeat for 11 s, expected at most 10 s\n";
        assert_eq!(watchdog.livez(after(12)).brief(), stuck);
        observer.record(after(12));
        assert!(watchdog.livez(after(22)).passes() && !watchdog.livez(after(23)).passes());
        assert_eq!(watchdog.livez(after(63)).failed().count(), 2);
        drop(renewal);
        assert_eq!(watchdog.livez(after(63)).failed().count(), 1);
        // An instant before the last heartbeat counts as its time.
        assert!(watchdog.livez(began).passes());
    }
}
