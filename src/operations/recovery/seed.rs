//! Installs a seed on a controller, and moves copies from before a recovery aside.
//!
//! A seed is written to a folder beside the copy, checked, and put in place by renames. All such folders are named like
//! stray replicas of the metadata partition: a broker ignores those (`LogManager.loadLogs`), and stops at other names.
//!
//! This file does I/O.

use std::fs::File;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

use crate::base::disk::DiskStep;
use crate::base::{Reason, ReportedError, disk};
use crate::kafka;
use crate::kafka::{InitialVoter, METADATA_PARTITION, MetaProperties, Uuid};
use crate::operations::recovery::messages::{MetadataCopy, SeedChunk};
use crate::operations::recovery::metadata_copy::{
    NodeDisks, check_log_file_name, invalid, read_copy, read_position, read_small_file, segment_name,
};
use crate::operations::recovery::node_start::is_copy_outdated;
use crate::state::{RECOVERY_KEY, RecoveryPreparation, RecoveryRecord, RecoveryStage};
use crate::storage::META_PROPERTIES;

/// In the metadata log directory: the record of the last recovery that this disk has taken part in.
const NOTE_FILE: &str = "kraftlet-recovery.json";

/// The folder of a seed during its transfer, and when it is complete.
const INCOMPLETE: &str = "incomplete";
const COMPLETE: &str = "complete";

/// As Kafka's own files.
const FOLDER_MODE: u32 = 0o755;
const FILE_MODE: u32 = 0o644;

impl NodeDisks {
    #[expect(clippy::disallowed_methods, reason = "only a transfer writes to this folder")]
    pub fn begin_seed(&self) -> io::Result<()> {
        self.identity()?;
        let folder = self.sibling(INCOMPLETE);
        apply(&disk::create_dir_steps(&folder, FOLDER_MODE))?;
        fs::read_dir(folder)?.try_for_each(|entry| fs::remove_file(entry?.path()))
    }

    pub fn write_seed(&self, file: &str, start: u64, chunk: &SeedChunk) -> io::Result<()> {
        check_log_file_name(file)?;
        let path = self.sibling(INCOMPLETE).join(file);
        let file = File::options().write(true).create_new(start == 0).mode(FILE_MODE).open(path)?;
        file.write_all_at(&chunk.0, start)?;
        file.sync_all()
    }

    /// Makes the transferred seed the copy of this node. `as_voter` returns this node as a voter with a directory id, if
    /// the quorum is dynamic.
    pub fn install_seed(
        &self,
        record: &RecoveryRecord,
        as_voter: impl FnOnce(Uuid) -> Option<InitialVoter>,
    ) -> io::Result<()> {
        let plan = match &record.preparing {
            Some(RecoveryPreparation::Seeding(plan)) if plan.controllers.contains(&self.node_id) => plan,
            Some(_) | None => return Err(invalid("the recovery record has no seed for this node")),
        };
        let folder = self.sibling(INCOMPLETE);
        match read_copy(&folder) {
            MetadataCopy::Intact(seed) if seed.position == plan.position => {}
            MetadataCopy::Damaged { defect, .. } | MetadataCopy::Unreadable(defect) => return Err(invalid(defect)),
            MetadataCopy::Intact(_) | MetadataCopy::Empty => {
                return Err(invalid(format!("the transferred seed does not end at {}", plan.position)));
            }
        }
        let directory_id = match self.identity()?.and_then(|meta| meta.directory_id) {
            Some(directory_id) => directory_id,
            None => self.write_new_identity()?,
        };
        let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let end_offset = plan.position.end_offset;
        let voter = as_voter(directory_id);
        let batches =
            kafka::encode_recovery_batches(end_offset, plan.epoch, voter, now_ms.try_into().map_err(invalid)?);
        apply(&[DiskStep::replace(folder.join(segment_name(end_offset)), batches, FILE_MODE)])?;
        self.rename(&folder, &self.sibling(COMPLETE))?;
        self.finish_installation()
    }

    /// Puts a complete seed in place, if there is one. Until then the node may be without a copy, so `init` calls this
    /// before it reports anything.
    pub fn finish_installation(&self) -> io::Result<()> {
        let folder = self.sibling(COMPLETE);
        let Some(position) = read_position(&folder)? else { return Ok(()) };
        self.move_aside(position.epoch)?;
        self.rename(&folder, &self.copy_folder())
    }

    /// Refuses if this disk has taken part in a recovery that the record lacks. There may have been a later one too.
    pub fn check_record_is_current(&self, record: &RecoveryRecord) -> Result<(), ReportedError> {
        let Some(note) = self.read_note()?.filter(|note| note.epoch() > record.epoch()) else { return Ok(()) };
        let message = format!(
            "{} shows a quorum recovery that is not recorded in any ConfigMap; restore the key {RECOVERY_KEY} in the \
             settings ConfigMap; this disk has {}",
            self.metadata_log_dir.join(NOTE_FILE).display(),
            note.encode()
        );
        Err(ReportedError::retryable(Reason::RecoveryRecordMissing, message))
    }

    /// Moves a copy from before the last recovery aside, and returns its new path.
    ///
    /// A voter of a dynamic quorum also gets a new directory id. The new log begins with the old voters, so while it
    /// fetches that part it would have its old vote again.
    pub fn retire_old_copy(
        &self,
        record: &RecoveryRecord,
        needs_new_id: bool,
    ) -> Result<Option<PathBuf>, ReportedError> {
        let Some(epoch) = record.epoch() else { return Ok(None) };
        let noted_epoch = self.read_note()?.and_then(|note| note.epoch());
        let retire = || {
            if noted_epoch == Some(epoch) || self.identity()?.is_none() {
                return Ok(None);
            }
            let position = match read_position(&self.copy_folder()) {
                Err(error) if error.kind() == io::ErrorKind::InvalidData => None,
                position => position?,
            };
            if !is_copy_outdated(epoch, noted_epoch, position) {
                return Ok(None);
            }
            if needs_new_id {
                self.write_new_identity()?;
            }
            self.move_aside(epoch)
        };
        retire().map_err(|error| self.failure("cannot compare its metadata log with the last recovery", &error))
    }

    /// Notes on a formatted disk that it has no copy from before the last recovery.
    pub fn note_recovery(&self, record: &RecoveryRecord) -> Result<(), ReportedError> {
        if self.read_note()?.and_then(|note| note.epoch()) == record.epoch() {
            return Ok(());
        }
        // A person can restore a lost record from it, and then no node must wait.
        let note = record.at_stage(RecoveryStage::Complete).encode();
        apply(&[DiskStep::replace(self.metadata_log_dir.join(NOTE_FILE), note, FILE_MODE)])
            .map_err(|error| self.failure("cannot write the recovery record", &error))
    }

    /// The error of an operation of a recovery on this disk.
    pub fn failure(&self, what: &str, error: &io::Error) -> ReportedError {
        let message = format!("log directory {}: {what}", self.metadata_log_dir.display());
        ReportedError::new(Reason::RecoveryDiskFailed, message)
            .with_source(error)
            .retryable_if(disk::is_retryable(error))
    }

    /// A directory that cannot be searched, or is of another node, has no note. The checks of every start refuse it, with
    /// a better message.
    pub(crate) fn read_note(&self) -> Result<Option<RecoveryRecord>, ReportedError> {
        let path = self.metadata_log_dir.join(NOTE_FILE);
        if path.symlink_metadata().is_err() || self.identity().is_err() {
            return Ok(None);
        }
        let bytes =
            read_small_file(&path).map_err(|error| self.failure(&format!("cannot read {NOTE_FILE}"), &error))?;
        let note = bytes.map(|bytes| RecoveryRecord::decode(&bytes, &self.cluster_id)).transpose();
        note.map_err(|error| error.context(path.display()))
    }

    fn write_new_identity(&self) -> io::Result<Uuid> {
        let directory_id = kafka::random_directory_id().map_err(io::Error::other)?.uuid();
        let cluster_id = self.cluster_id.to_string();
        let meta = MetaProperties { cluster_id, node_id: self.node_id, directory_id: Some(directory_id) };
        let path = self.metadata_log_dir.join(META_PROPERTIES);
        apply(&[DiskStep::replace(path, meta.encode(SystemTime::now()), FILE_MODE)])?;
        Ok(directory_id)
    }

    /// Returns the new path, or `None` if there is no copy.
    fn move_aside(&self, epoch: i32) -> io::Result<Option<PathBuf>> {
        if !self.copy_folder().try_exists()? {
            return Ok(None);
        }
        let mut paths = (1..=u8::MAX).map(|number| self.sibling(&format!("before_{epoch}_{number}")));
        let path =
            paths.find(|path| !path.exists()).ok_or_else(|| invalid("too many old copies of the metadata log"))?;
        self.rename(&self.copy_folder(), &path)?;
        Ok(Some(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)?;
        apply(&[DiskStep::SyncDir { path: self.metadata_log_dir.clone() }])
    }

    fn sibling(&self, name: &str) -> PathBuf {
        self.metadata_log_dir.join(format!("{METADATA_PARTITION}.{name}-stray"))
    }
}

fn apply(steps: &[DiskStep]) -> io::Result<()> {
    disk::apply(steps).map_err(io::Error::other)
}
