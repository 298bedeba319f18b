//! The loop that observes the log directories: their locks and the recovery of the logs, which show how far Kafka has
//! started, and their disks.
//!
//! This file does I/O.

use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::agent::{BackgroundTask, SidecarContext};
use crate::quorum;
use crate::quorum::{LogDir, RecoveryScanner, StartupTracker};
use crate::sidecar::quorum::log_dir_observer::LogDirObserver;
use crate::sidecar::quorum::vitals_observer::VitalsObserver;

/// A check of the locks takes a few system calls. Kafka cannot restart and lock its directories again in this time.
const LOCK_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A recovery count reads all partition directories, which may be thousands.
const RECOVERY_COUNT_INTERVAL: Duration = Duration::from_secs(2);

/// An iteration takes one second, because the loop does not wait for the disk.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(30);

/// Never returns. A disk that hangs blocks only its own observation.
pub(crate) async fn run(context: Rc<SidecarContext>) {
    let heartbeat = context.state.watchdog.watch_loop("startup", HEARTBEAT_TIMEOUT, Instant::now());
    let paths: Arc<[PathBuf]> = context.controllers().log_dirs.clone().into();
    let mut start = StartupTracker::default();
    let mut lock_task: BackgroundTask<(SystemTime, Vec<LogDir>)> = BackgroundTask::default();
    let mut count_task = BackgroundTask::default();
    let mut log_dir_observer = LogDirObserver::default();
    let mut vitals_observer = VitalsObserver::default();
    // Each count continues where the one before ended.
    let mut scanner = RecoveryScanner::default();
    let mut published = None;
    loop {
        heartbeat.record(Instant::now());
        log_dir_observer.advance(&context.publisher, &paths).await;
        vitals_observer.advance(&context).await;
        if let Some((at, log_dirs)) = lock_task.take_result().await {
            start.record(log_dirs, *context.state.own_listener.borrow(), at);
        }
        if let Some((used_scanner, since, recovery)) = count_task.take_result().await {
            start.record_recovery(since, recovery);
            scanner = used_scanner;
        }
        if lock_task.is_due(LOCK_CHECK_INTERVAL) {
            let paths = Arc::clone(&paths);
            lock_task.start(spawn_blocking(move || {
                let log_dirs = quorum::observe_log_dirs(&paths);
                // The time after the check: files modified before a lock was found free do not belong to the next
                // start.
                (SystemTime::now(), log_dirs)
            }));
        }
        match start.ongoing_recovery() {
            Some(recovering) if count_task.is_due(RECOVERY_COUNT_INTERVAL) => {
                let (mut scanner, paths) = (std::mem::take(&mut scanner), Arc::clone(&paths));
                count_task.start(spawn_blocking(move || {
                    let recovery = scanner.scan(&paths, &recovering, SystemTime::now());
                    (scanner, recovering.since, recovery)
                }));
            }
            Some(_) => {}
            None => scanner = RecoveryScanner::default(),
        }
        let now = start.progress();
        if now != published {
            published.clone_from(&now);
            context.publisher.update(|snapshot| snapshot.startup = now);
        }
        sleep(LOCK_CHECK_INTERVAL).await;
    }
}
