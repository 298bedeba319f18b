//! Measures an fsync of the metadata log, and reads the vital signs that the engine reports.
//!
//! This file does I/O.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use tokio::task::spawn_blocking;

use crate::agent::{BackgroundTask, SidecarContext};
use crate::base::disk;
use crate::base::disk::SymlinkHandling;
use crate::cluster;
use crate::kafka::METADATA_PARTITION;
use crate::quorum::VitalSigns;

#[derive(Default)]
pub(crate) struct VitalsObserver {
    fsync: BackgroundTask<Option<Duration>>,
    /// Of the fsync in progress.
    began_at: Option<Instant>,
    /// The last two, the latest first. The shorter one counts, so that a single stall does not.
    durations: [Option<Duration>; 2],
    published_at: Option<Instant>,
}

/// The engine reports as often (`VitalSigns.java`).
const INTERVAL: Duration = Duration::from_secs(5);

const REPORT_FILE: &str = "vitals.json";
const MAX_REPORT_BYTES: u64 = 4096;

/// An older report is of a Kafka that has ended or is frozen.
const MAX_REPORT_AGE: Duration = Duration::from_secs(20);

impl VitalsObserver {
    /// Does not wait for the disk. An fsync that hangs counts with its time so far.
    pub(crate) async fn advance(&mut self, context: &SidecarContext) {
        if let Some(duration) = self.fsync.take_result().await {
            self.durations = [duration, self.durations[0]];
            self.began_at = None;
        }
        if self.fsync.is_due(INTERVAL) {
            let log_dir = context.controllers().metadata_log_dir.clone();
            self.began_at = Some(Instant::now());
            self.fsync.start(spawn_blocking(move || measure_fsync(&log_dir?)));
        }
        if self.published_at.is_some_and(|at| at.elapsed() < INTERVAL) {
            return;
        }
        self.published_at = Some(Instant::now());
        let hanging = self.began_at.map(|at| at.elapsed()).filter(|elapsed| *elapsed > INTERVAL);
        let fsync = hanging.or(self.durations[0].min(self.durations[1]));
        let mut signs = context.inputs.as_ref().and_then(|inputs| read_report(&inputs.run_folder)).unwrap_or_default();
        signs.fsync_millis = fsync.map(|duration| duration.as_millis().try_into().unwrap_or(u32::MAX));
        context.publisher.update(|snapshot| snapshot.vitals = signs);
        context.state.own_vitals.set(signs);
    }
}

/// The agent's mount may be read-only. So it flushes the segment to which Kafka appends twice a second.
fn measure_fsync(log_dir: &Path) -> Option<Duration> {
    let files = fs::read_dir(log_dir.join(METADATA_PARTITION)).ok()?.flatten().map(|entry| entry.path());
    let newest = files.filter(|path| path.extension().is_some_and(|extension| extension == "log")).max()?;
    let segment = disk::open_regular(&newest, SymlinkHandling::Refuse).ok()??;
    let began_at = Instant::now();
    segment.sync_all().ok()?;
    Some(began_at.elapsed())
}

/// The run folder is in memory.
fn read_report(run_folder: &Path) -> Option<VitalSigns> {
    let path = cluster::report_folder(run_folder).join(REPORT_FILE);
    if path.symlink_metadata().ok()?.modified().ok()?.elapsed().ok()? > MAX_REPORT_AGE {
        return None;
    }
    serde_json::from_slice(&disk::read(&path, SymlinkHandling::Refuse, MAX_REPORT_BYTES).ok()?).ok()
}
