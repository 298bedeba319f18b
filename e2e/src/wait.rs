//! Waits for conditions with a deadline. Errors contain the last observation.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Error, Result, bail};

/// The default deadline. It only ends tests that hang: the conditions become true within seconds on an idle machine,
/// and within a minute when twelve JVMs share two cores.
pub const DEADLINE: Duration = Duration::from_secs(300);

/// The interval between two observations. It is short compared with all waits, and long enough to use little CPU.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A wait that takes longer is one for a timer of Kafka or kraftlet. Observations by the Java client would use a third
/// of a core for minutes, so they become less frequent.
pub const LONG_WAIT: Duration = Duration::from_secs(45);
const LONG_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Calls `observe` until it succeeds, for at most [`DEADLINE`]. Its error describes what was observed instead; the last
/// one is part of the returned error.
pub fn until<T>(condition: &str, mut observe: impl FnMut() -> Result<T>) -> Result<T> {
    poll(DEADLINE, condition, || Ok(observe()))
}

/// As [`until`], with another deadline. An outer `Err` of `observe` ends the wait at once.
pub fn poll<T>(deadline: Duration, condition: &str, mut observe: impl FnMut() -> Result<Result<T>>) -> Result<T> {
    let started_at = Instant::now();
    loop {
        let observed_at = Instant::now();
        let last = match observe()? {
            Ok(value) => return Ok(value),
            Err(observed) => observed,
        };
        if started_at.elapsed() > deadline {
            bail!("{condition}: not within {} s; last observed: {last:#}", deadline.as_secs());
        }
        let shortest = if started_at.elapsed() < LONG_WAIT { POLL_INTERVAL } else { LONG_POLL_INTERVAL };
        // An observation that starts a process takes the CPU from the nodes that it waits for, most of all while they
        // are slow. So a slow observation is followed by a longer pause.
        pause((3 * observed_at.elapsed()).clamp(shortest, LONG_POLL_INTERVAL));
    }
}

/// `Ok` if `holds` is true, otherwise `observed` as the error. Typically the last expression of an `observe` closure.
pub fn holds(holds: bool, observed: impl FnOnce() -> String) -> Result<()> {
    if holds { Ok(()) } else { Err(Error::msg(observed())) }
}

/// Sleeps. No other function does, and after it no code may assume more than that the time has passed.
#[expect(clippy::disallowed_methods, reason = "no code assumes a condition after it")]
pub fn pause(time: Duration) {
    thread::sleep(time);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_ends_the_wait() {
        let mut remaining = 2;
        let found = until("two observations", || {
            remaining -= 1;
            holds(remaining == 0, || format!("{remaining} remaining")).map(|()| "value")
        });
        assert_eq!(found.unwrap(), "value");
    }

    #[test]
    fn error_has_the_last_observation() {
        let error = poll(Duration::ZERO, "node-0 leads", || Ok(holds(false, || "no leader".to_owned())));
        let message = error.unwrap_err().to_string();
        assert_eq!(message, "node-0 leads: not within 0 s; last observed: no leader");
    }
}
