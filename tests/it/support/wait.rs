//! Waits for what another process does, if that sends no notice.

use std::time::{Duration, Instant};

use crate::support::agent_server::LONG_TIMEOUT;

pub(crate) fn wait_for<T>(what: &str, poll: impl Fn() -> Option<T>) -> T {
    let end = Instant::now() + LONG_TIMEOUT;
    loop {
        if let Some(found) = poll() {
            return found;
        }
        assert!(Instant::now() < end, "{what} has not come");
        std::thread::sleep(Duration::from_millis(20));
    }
}
