//! Observes the disks of the log directories: their free space, and whether they can be written and read.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{fs, io};

use nix::errno::Errno;
use nix::sys::stat::{major, minor};
use nix::sys::statvfs::statvfs;
use tokio::task::spawn_blocking;

use crate::disk::io as disk_io;
use crate::health::log_dir_condition::{FreeSpaceHistory, is_read_only};
use crate::health::snapshot::LogDirSnapshot;
use crate::reporting::text::{BoundedText, ReasonText};
use crate::sidecar::background_task::BackgroundTask;
use crate::sidecar::snapshot_publisher::SnapshotPublisher;

type ObservedLogDirs = Vec<(PathBuf, io::Result<LogDirSnapshot>)>;

#[derive(Default)]
pub struct LogDirObserver {
    task: BackgroundTask<ObservedLogDirs>,
    /// Each with the reason that was logged last.
    histories: BTreeMap<PathBuf, (FreeSpaceHistory, Option<ReasonText>)>,
}

/// Prometheus reads the metrics about as often.
const OBSERVE_INTERVAL: Duration = Duration::from_secs(30);

impl LogDirObserver {
    /// Publishes a finished observation, and starts the next one when it is due. Does not wait for the disks.
    pub async fn advance(&mut self, publisher: &SnapshotPublisher, log_dirs: &Arc<[PathBuf]>) {
        if let Some(found) = self.task.take_result().await {
            self.publish(publisher, found);
        }
        if self.task.is_due(OBSERVE_INTERVAL) {
            let log_dirs = Arc::clone(log_dirs);
            self.task.start(spawn_blocking(move || observe(&log_dirs)));
        }
    }

    fn publish(&mut self, publisher: &SnapshotPublisher, observed: ObservedLogDirs) {
        let now = SystemTime::now();
        let (mut snapshots, mut conditions) = (Vec::new(), Vec::new());
        for (log_dir, found) in observed {
            let (history, logged) = self.histories.entry(log_dir.clone()).or_default();
            let condition = history.add(&log_dir, &found, now);
            let previous = std::mem::replace(logged, condition.as_ref().map(|one| one.reason.clone()));
            if let Some(one) = condition.as_ref().filter(|one| previous.as_ref() != Some(&one.reason)) {
                publisher.publish_warning(one.reason.clone(), one.message.as_str());
            }
            conditions.extend(condition);
            snapshots.extend(found.ok());
        }
        publisher.set_conditions("log directories", conditions);
        publisher.update(|snapshot| snapshot.log_dirs = snapshots);
    }
}

/// Leaves out the log directories that this container does not see.
fn observe(log_dirs: &[PathBuf]) -> ObservedLogDirs {
    // Without this file no file system counts as read-only.
    let mounts = fs::read("/proc/self/mountinfo").unwrap_or_default();
    let mounts = String::from_utf8_lossy(&mounts);
    let all = log_dirs.iter().map(|log_dir| (log_dir.clone(), observe_log_dir(log_dir, &mounts)));
    // A broken disk returns `EIO`. Other errors concern the mount or the permissions of this container.
    let is_broken = |error: &io::Error| error.raw_os_error() == Some(Errno::EIO as i32);
    all.filter(|(_, found)| found.as_ref().err().is_none_or(is_broken)).collect()
}

#[allow(clippy::unnecessary_cast, reason = "the counters have other widths on other systems")]
fn observe_log_dir(log_dir: &Path, mounts: &str) -> io::Result<LogDirSnapshot> {
    // Without this file it is no log directory of Kafka, or it is not mounted here.
    let file = disk_io::open_regular(&log_dir.join("meta.properties"), disk_io::SymlinkHandling::Refuse)?;
    let device = file.ok_or(io::ErrorKind::NotFound)?.metadata()?.dev();
    // Of the directory, because ext4 and XFS report a project quota only for directories.
    let space = statvfs(log_dir)?;
    let block_size = space.fragment_size() as u64;
    Ok(LogDirSnapshot {
        path: BoundedText::new(log_dir.display()),
        free_bytes: (space.blocks_available() as u64).saturating_mul(block_size),
        size_bytes: (space.blocks() as u64).saturating_mul(block_size),
        read_only: is_read_only(mounts, &format!("{}:{}", major(device), minor(device))),
    })
}
