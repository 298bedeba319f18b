//! Watches files for changes.
//!
//! The watch is on the folders, not on the files: a mounted Secret changes by replacing a symbolic link in its
//! folder, and a watch on a file would follow the deleted one. An event is only a hint, and may not come at all
//! (network file systems, no inotify instance left). So the contents are also compared every [`POLL_INTERVAL`].
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use notify::{Event, EventKind, RecommendedWatcher, RecursiveMode, Watcher};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::base::Reason;
use crate::certificates::ContentHash;

pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(30);

/// Several files that belong together are written within this time. Waiting for it avoids reading an incomplete set.
const SETTLE_TIME: Duration = Duration::from_millis(100);

/// Files that never stop changing are read after this time.
const MAX_SETTLE_TIME: Duration = Duration::from_secs(2);

pub(crate) struct FileWatch {
    files: Vec<PathBuf>,
    /// The content when the watch was started.
    content: ContentHash,
    hint: Arc<Notify>,
    /// When to read the files without an event. It is kept here because callers often cancel the wait and start it
    /// again.
    next_read_at: Instant,
    // Dropping it ends the watch.
    _watcher: Option<RecommendedWatcher>,
}

impl FileWatch {
    /// Starts the watch. If the kernel offers none, the files are only polled.
    pub(crate) fn new(files: Vec<PathBuf>) -> Self {
        let hint = Arc::new(Notify::new());
        let watcher = start_watcher(&files, Arc::clone(&hint));
        if let Err(error) = &watcher {
            tracing::warn!(
                reason = Reason::FileWatchFailed.name(),
                "cannot watch files, so they are read every 30 s: {error}"
            );
        }
        let (content, next_read_at) = (ContentHash::of(&files), Instant::now() + POLL_INTERVAL);
        Self { files, content, hint, next_read_at, _watcher: watcher.ok() }
    }

    /// Returns when the content differs from that at the start of the watch, and no longer changes.
    pub(crate) async fn wait_for_change(&mut self) {
        loop {
            let _ = timeout_at(self.next_read_at, self.hint.notified()).await;
            // The hint is used up. If the caller cancels from here on, the next call reads the files at once.
            self.next_read_at = Instant::now();
            // Hints may come continuously, and reading the files blocks the thread that serves the probes.
            tokio::time::sleep(SETTLE_TIME).await;
            let mut content = ContentHash::of(&self.files);
            if content == self.content {
                self.next_read_at = Instant::now() + POLL_INTERVAL;
                continue;
            }
            let deadline = Instant::now() + MAX_SETTLE_TIME;
            while Instant::now() < deadline {
                tokio::time::sleep(SETTLE_TIME).await;
                let next = ContentHash::of(&self.files);
                if next == content {
                    break;
                }
                content = next;
            }
            if content != self.content {
                return;
            }
        }
    }
}

fn start_watcher(files: &[PathBuf], hint: Arc<Notify>) -> notify::Result<RecommendedWatcher> {
    let mut watcher = notify::recommended_watcher(move |event: notify::Result<Event>| {
        // Reading the files causes Access events. They would wake this watch in an endless loop.
        if event.map_or(true, |event| !matches!(event.kind, EventKind::Access(_))) {
            hint.notify_one();
        }
    })?;
    let folders: BTreeSet<&Path> = files.iter().filter_map(|file| file.parent()).collect();
    for folder in folders {
        watcher.watch(folder, RecursiveMode::NonRecursive)?;
    }
    Ok(watcher)
}
