//! Observes the disks of the log directories: their free space, and whether they can be written and read.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use nix::errno::Errno;
use nix::sys::statvfs::statvfs;
use tokio::task::spawn_blocking;

use crate::agent::{BackgroundTask, SnapshotPublisher};
use crate::base::disk::{SymlinkHandling, device_name};
use crate::base::reporting::{BoundedText, ReasonText, named};
use crate::base::{ClockStep, Reason, disk, steady_now};
use crate::health::{FreeSpaceHistory, LogDirSnapshot, is_read_only};
use crate::storage::TopicSizes;

type ObservedLogDirs = Vec<(PathBuf, io::Result<LogDirSnapshot>)>;

/// A description of the largest topics of some log directories.
type LargestTopics = BTreeMap<PathBuf, Option<String>>;

#[derive(Default)]
pub(crate) struct LogDirObserver {
    task: BackgroundTask<(ObservedLogDirs, LargestTopics)>,
    largest_topics: LargestTopics,
    rounds: u32,
    /// Each with the reason that was logged last.
    histories: BTreeMap<PathBuf, (FreeSpaceHistory, Option<ReasonText>)>,
}

/// Prometheus reads the metrics about as often.
const OBSERVE_INTERVAL: Duration = Duration::from_secs(30);

/// The topics of a nearly full disk are measured again after ten minutes, because that needs the size of every segment.
const MEASURE_ROUNDS: u32 = 20;

impl LogDirObserver {
    /// Publishes a finished observation, and starts the next one when it is due. Does not wait for the disks.
    pub(crate) async fn advance(&mut self, publisher: &SnapshotPublisher, log_dirs: &Arc<[PathBuf]>) {
        if let Some((found, largest_topics)) = self.task.take_result().await {
            self.largest_topics.extend(largest_topics);
            self.publish(publisher, found);
        }
        if self.task.is_due(OBSERVE_INTERVAL) {
            let log_dirs = Arc::clone(log_dirs);
            let to_measure = self.log_dirs_to_measure();
            self.task.start(spawn_blocking(move || {
                (observe(&log_dirs), to_measure.iter().map(|one| (one.clone(), largest_topics(one))).collect())
            }));
        }
    }

    fn log_dirs_to_measure(&mut self) -> Vec<PathBuf> {
        self.rounds = self.rounds.wrapping_add(1);
        let is_full = |reason: &Option<ReasonText>| reason.as_ref().is_some_and(|one| *one == Reason::LogDirNearlyFull);
        let full: Vec<&PathBuf> =
            self.histories.iter().filter(|(_, one)| is_full(&one.1)).map(|(path, _)| path).collect();
        self.largest_topics.retain(|path, _| full.contains(&path));
        let is_due =
            |path: &&PathBuf| self.rounds.is_multiple_of(MEASURE_ROUNDS) || !self.largest_topics.contains_key(*path);
        full.into_iter().filter(is_due).cloned().collect()
    }

    fn publish(&mut self, publisher: &SnapshotPublisher, observed: ObservedLogDirs) {
        let now = steady_now();
        let (mut snapshots, mut conditions) = (Vec::new(), Vec::new());
        for (log_dir, found) in observed {
            let (history, logged) = self.histories.entry(log_dir.clone()).or_default();
            let mut condition = history.add(&log_dir, &found, now, ClockStep::until_now());
            if let Some((one, Some(topics))) = condition.as_mut().zip(self.largest_topics.get(&log_dir)) {
                one.message = BoundedText::new(format_args!("{}; {}", one.message, named("largest topics", topics)));
            }
            let previous = std::mem::replace(logged, condition.as_ref().map(|one| one.reason.clone()));
            if let Some(one) = condition.as_ref().filter(|one| previous.as_ref() != Some(&one.reason)) {
                publisher.publish_warning(one.reason.clone(), one.message.as_str());
            }
            conditions.extend(condition);
            snapshots.extend(found.ok());
        }
        publisher.set_steady_conditions("log directories", conditions);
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

/// Files that cannot be read are left out: Kafka deletes segments meanwhile.
fn largest_topics(log_dir: &Path) -> Option<String> {
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().map_while(Result::ok);
    let mut sizes = TopicSizes::default();
    for partition in entries(log_dir).filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())) {
        let segments =
            entries(&partition.path()).filter(|file| file.path().extension().is_some_and(|one| one == "log"));
        let bytes = segments.filter_map(|file| Some(file.metadata().ok()?.len())).fold(0, u64::saturating_add);
        sizes.add(&partition.file_name().to_string_lossy(), bytes);
    }
    sizes.describe_largest()
}

#[allow(clippy::unnecessary_cast, reason = "the counters have other widths on other systems")]
fn observe_log_dir(log_dir: &Path, mounts: &str) -> io::Result<LogDirSnapshot> {
    // Without this file it is no log directory of Kafka, or it is not mounted here.
    let file = disk::open_regular(&log_dir.join("meta.properties"), SymlinkHandling::Refuse)?;
    let device = file.ok_or(io::ErrorKind::NotFound)?.metadata()?.dev();
    // Of the directory, because ext4 and XFS report a project quota only for directories.
    let space = statvfs(log_dir)?;
    let block_size = space.fragment_size() as u64;
    Ok(LogDirSnapshot {
        path: BoundedText::new(log_dir.display()),
        free_bytes: (space.blocks_available() as u64).saturating_mul(block_size),
        size_bytes: (space.blocks() as u64).saturating_mul(block_size),
        free_inodes: (space.files() > 0).then(|| space.files_available() as u64),
        read_only: is_read_only(mounts, &device_name(device)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::full_snapshot;

    #[test]
    fn nearly_full_disk_is_reported_with_its_largest_topics() {
        let folder = tempfile::tempdir().unwrap();
        for (file, mib) in [("orders-0/0.log", 2), ("orders-0/0.index", 10), ("orders-1/0.log", 1)] {
            fs::create_dir_all(folder.path().join(file).parent().unwrap()).unwrap();
            fs::File::create(folder.path().join(file)).unwrap().set_len(mib << 20).unwrap();
        }
        let ((publisher, _snapshots), mut observer) =
            (SnapshotPublisher::new(full_snapshot()), LogDirObserver::default());
        let full = || {
            let found = LogDirSnapshot { free_bytes: 0, ..full_snapshot().log_dirs.remove(0) };
            vec![(folder.path().to_owned(), Ok(found))]
        };
        assert!(observer.log_dirs_to_measure().is_empty());
        observer.publish(&publisher, full());
        let log_dir = observer.log_dirs_to_measure().remove(0);
        observer.largest_topics.insert(log_dir.clone(), largest_topics(&log_dir));
        assert!(observer.log_dirs_to_measure().is_empty());
        observer.publish(&publisher, full());
        let conditions = &publisher.latest().conditions;
        assert!(conditions.iter().any(|one| one.message.as_str().ends_with("largest topics (orders: 3 MiB)")));
    }
}
