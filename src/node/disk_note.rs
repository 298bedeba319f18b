//! A note in each log directory: the directories with which the broker has run, and when the node has taken its cluster
//! for a new one.
//!
//! The webhook compares only two versions of the same settings. It cannot see a new installation that lacks a directory.
//!
//! This file does I/O.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::base::disk::{DiskError, DiskStep};
use crate::base::reporting::json_format;
use crate::base::{Finding, HasReason, Reason, Severity, disk, error_chain};
use crate::cluster::{AcceptedLoss, read_no_follow};
use crate::kafka::{ClusterId, Uuid};
use crate::node::desired_storage::required_storage;
use crate::node::inputs::NodeInputs;
use crate::node::notes::NOTE_MODE;
use crate::program::{CommandError, Exit};
use crate::quorum::LogDirLock;
use crate::storage::{DesiredStorage, ObservedStorage, StoragePlan};
use crate::{quorum, storage};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskNote {
    format_version: u32,
    cluster_id: ClusterId,
    /// `None` again once the other nodes, or `formatEmptyDiskOf`, have let the unused disk join.
    #[serde(default, with = "json_format")]
    pub formatted_as_new_at: Option<SystemTime>,
    log_dirs: Vec<NotedLogDir>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct NotedLogDir {
    /// As in the settings.
    template: String,
    path: PathBuf,
    directory_id: Option<Uuid>,
    /// Whether it had no replica when Kafka stopped.
    was_empty: bool,
}

/// A log directory that may have replicas, and that the settings no longer name.
#[derive(Debug)]
pub struct DroppedLogDir {
    /// The beginning of a sentence.
    pub subject: String,
    former_templates: Vec<String>,
}

/// Kafka ignores files in a log directory.
const FILE: &str = "kraftlet-disks.json";

const FORMAT_VERSION: u32 = 1;

impl DiskNote {
    /// That of the first directory that has one of this cluster. Empty if there is none, as after an earlier release.
    pub fn read(wanted: &DesiredStorage) -> Self {
        let cluster_id = wanted.cluster_id.clone();
        let mut notes = wanted.directories().into_iter().filter_map(Self::read_in);
        let note = notes.find(|note| note.cluster_id == cluster_id);
        note.unwrap_or(Self {
            format_version: FORMAT_VERSION,
            cluster_id,
            formatted_as_new_at: None,
            log_dirs: Vec::new(),
        })
    }

    /// Whether kraftlet has started a broker on these disks.
    pub fn has_log_dirs(&self) -> bool {
        !self.log_dirs.is_empty()
    }

    /// To be called when `plan` is applied. A failure is only a warning, so that a full disk still starts.
    pub fn update(inputs: &NodeInputs, wanted: &DesiredStorage, plan: &StoragePlan) -> Option<Finding> {
        let mut note = Self::read(wanted);

        // A single node with a single directory has no peer to warn, and no directory to miss.
        let has_one_dir = wanted.directories().len() == 1 && note.log_dirs.len() <= 1;
        if inputs.cluster.is_single_node() && has_one_dir && plan.steps.is_empty() {
            return None;
        }

        if plan.is_new_cluster {
            note.formatted_as_new_at.get_or_insert_with(SystemTime::now);
        } else if !storage::has_metadata_records(&wanted.metadata_log_dir) {
            note.formatted_as_new_at = None;
        }

        // Not while a recovery starts only the controller of a combined node.
        if wanted.roles.is_broker() {
            let dirs = inputs.cluster.templates.log_dirs.iter().zip(&wanted.log_dirs);
            note.log_dirs = dirs.map(|(template, path)| NotedLogDir::of(template.to_string(), path)).collect();
        }

        let errors = Vec::from_iter(wanted.directories().into_iter().filter_map(|dir| note.write_in(dir).err()));
        let error = errors.first()?;
        Some(Finding::warning(
            error.reason(),
            format!("the list of log directories cannot be saved: {}", error_chain(error)),
        ))
    }

    /// For the sidecar's end. The next pod may not mount an emptied directory, and may have no other broker to ask.
    pub fn note_empty_dirs(inputs: &NodeInputs) {
        let Ok(wanted) = required_storage(inputs) else { return };
        if quorum::observe_log_dirs(&wanted.log_dirs).iter().all(|dir| dir.lock != LogDirLock::Held) {
            Self::set_empty(&wanted, storage::is_without_replicas);
        }
    }

    /// For the sidecar's start. If only its container has restarted, Kafka may fill such a directory again.
    pub fn forget_empty_dirs(inputs: &NodeInputs) {
        if let Ok(wanted) = required_storage(inputs) {
            Self::set_empty(&wanted, |_| false);
        }
    }

    fn set_empty(wanted: &DesiredStorage, is_empty: fn(&Path) -> bool) {
        let mut note = Self::read(wanted);
        if note.log_dirs.len() < 2 {
            return;
        }
        for dir in &mut note.log_dirs {
            dir.was_empty = is_empty(&dir.path);
        }
        // The sidecar can write only to this disk. Without the note, `init` asks the other brokers.
        let _ = note.write_in(&wanted.metadata_log_dir);
    }

    fn read_in(dir: &Path) -> Option<Self> {
        serde_json::from_slice(&read_no_follow(&dir.join(FILE)).ok()?).ok()
    }

    fn write_in(&self, dir: &Path) -> Result<(), DiskError> {
        if Self::read_in(dir).is_some_and(|noted| json!(noted) == json!(self)) {
            return Ok(());
        }
        disk::apply([&DiskStep::replace(dir.join(FILE), format!("{:#}\n", json!(self)), NOTE_MODE)])
    }
}

impl NotedLogDir {
    fn of(template: String, path: &Path) -> Self {
        Self { template, path: path.to_owned(), directory_id: directory_id(path), was_empty: false }
    }

    /// The same disk may have another path. Another disk at the same path is an empty one, which has its own check, unless it
    /// is one of the `noted` disks.
    fn is_among(&self, paths: &[PathBuf], noted: &[Self]) -> bool {
        let is_at = |dir: &Self, path: &Path| dir.directory_id.is_some() && dir.directory_id == directory_id(path);
        let has_new_disk = paths.contains(&self.path) && !noted.iter().any(|dir| is_at(dir, &self.path));
        has_new_disk || paths.iter().any(|path| is_at(self, path))
    }
}

impl DroppedLogDir {
    pub fn find(wanted: &DesiredStorage, found: &ObservedStorage) -> Option<Self> {
        if !wanted.roles.is_broker() || !found.has_records() {
            return None;
        }
        let noted = DiskNote::read(wanted).log_dirs;
        let is_seen_empty =
            |dir: &NotedLogDir| dir.directory_id == directory_id(&dir.path) && storage::is_without_replicas(&dir.path);
        let may_have_replicas = |dir: &NotedLogDir| !dir.was_empty && !is_seen_empty(dir);
        let dropped = noted.iter().find(|dir| !dir.is_among(&wanted.log_dirs, &noted) && may_have_replicas(dir))?;
        let path = dropped.path.display();
        let subject =
            format!("broker {} has run with log directory {path}, which is missing from the settings", wanted.node_id);
        Some(Self { subject, former_templates: noted.into_iter().map(|dir| dir.template).collect() })
    }

    pub fn refusal(&self, inputs: &NodeInputs, exit: Exit, risk: &str) -> CommandError {
        let message = format!(
            "{}; before this broker starts, another broker must be the leader of each partition that it had ({risk})",
            self.subject
        );
        let accept = AcceptedLoss::instruction(&inputs.node.pod.to_string(), SystemTime::now());
        let ways_out = [
            format!(
                "to keep the directory's records, mount its volume, and set `logDirs: {}` in storage; if the broker \
                 has since run without that volume, the volume must be empty",
                json!(self.former_templates)
            ),
            format!("only if the directory was emptied, or if you accept losing its records on all replicas: {accept}"),
        ];
        CommandError::new(exit, Reason::LogDirsChanged, message)
            .with_notes(ways_out.map(|way| Severity::Note.label(way)).into())
    }
}

fn directory_id(log_dir: &Path) -> Option<Uuid> {
    storage::read_meta_properties(log_dir)?.directory_id
}
