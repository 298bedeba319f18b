//! The time limit of a command's wait, and what that wait is for.
//!
//! The limit cancels the work, so no request or order inside it can prolong the wait. Every command can be interrupted
//! at any point, and continued.
//!
//! This file does I/O.

use std::time::Duration;

use indicatif::ProgressBar;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// Its clones share the cause.
#[derive(Clone)]
pub(crate) struct CommandWait {
    bar: ProgressBar,
    cause: watch::Sender<Option<String>>,
}

/// Even with a shorter limit, the first check gets this time, so that there is a cause to name.
const FIRST_CHECK_TIME: Duration = Duration::from_secs(5);

impl CommandWait {
    pub(crate) fn new(bar: &ProgressBar) -> Self {
        Self { bar: bar.clone(), cause: watch::Sender::new(None) }
    }

    pub(crate) fn set_cause(&self, cause: String) {
        self.bar.set_message(cause.clone());
        self.cause.send_replace(Some(cause));
    }

    /// Runs `work` for at most `limit`. The error is its last cause, or else `first_cause`.
    pub(crate) async fn limit<T>(
        &self,
        limit: Duration,
        first_cause: &str,
        work: impl Future<Output = T>,
    ) -> Result<T, String> {
        self.cause.send_replace(None);
        let mut causes = self.cause.subscribe();
        let expired = async {
            sleep(limit).await;
            let _ = timeout(FIRST_CHECK_TIME.saturating_sub(limit), causes.wait_for(Option::is_some)).await;
        };
        tokio::select! {
            biased;
            done = work => Ok(done),
            () = expired => Err(self.cause.borrow().as_deref().unwrap_or(first_cause).to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn wait_ends_at_its_limit_with_the_last_cause() {
        let wait = CommandWait::new(&ProgressBar::hidden());
        // The limit and the time of each of three checks, and then the end of the wait, in seconds.
        for (limit, check, want_end, want) in [
            (30, 2, 6, Ok(())),
            (30, 20, 30, Err("check 1")),
            (30, 120, 30, Err("no response")),
            (1, 3, 3, Err("check 1")),
            (1, 120, 5, Err("no response")),
        ] {
            let work = async {
                for number in 1..=3 {
                    sleep(Duration::from_secs(check)).await;
                    wait.set_cause(format!("check {number}"));
                }
            };
            let begun = Instant::now();
            let result = wait.limit(Duration::from_secs(limit), "no response", work).await;
            assert_eq!((begun.elapsed().as_secs(), result), (want_end, want.map_err(str::to_owned)));
        }
    }
}
