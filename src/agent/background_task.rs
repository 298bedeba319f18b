//! A slow task beside a loop that does not wait for it.
//!
//! This file does I/O.

use tokio::task::JoinHandle;
use tokio::time::{Duration, Instant, timeout};

pub(crate) struct BackgroundTask<T> {
    running: Option<JoinHandle<T>>,
    started_at: Option<Instant>,
}

impl<T> Default for BackgroundTask<T> {
    fn default() -> Self {
        Self { running: None, started_at: None }
    }
}

impl<T> BackgroundTask<T> {
    /// Whether the next task may start: none is running, and the last one started at least `interval` ago.
    pub(crate) fn is_due(&self, interval: Duration) -> bool {
        self.running.is_none() && self.started_at.is_none_or(|began| began.elapsed() >= interval)
    }

    /// Whether a task has started, and its result has not been taken.
    pub(crate) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Takes a task that was just spawned. It needs a deadline of its own, or a blocking thread if a disk may hang.
    pub(crate) fn start(&mut self, task: JoinHandle<T>) {
        self.started_at = Some(Instant::now());
        self.running = Some(task);
    }

    /// The result of a task that finishes within `time`, once.
    pub(crate) async fn result_within(&mut self, time: Duration) -> Option<T> {
        let result = timeout(time, self.running.as_mut()?).await.ok()?;
        self.running = None;
        result.ok()
    }

    /// The result of a finished task, once.
    pub(crate) async fn take_result(&mut self) -> Option<T> {
        // The task has finished, so this does not wait.
        let running = self.running.take_if(|running| running.is_finished())?;
        running.await.ok()
    }
}

impl<T> Drop for BackgroundTask<T> {
    fn drop(&mut self) {
        self.running.iter().for_each(JoinHandle::abort);
    }
}
