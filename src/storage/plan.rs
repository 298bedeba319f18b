//! Plans the steps from the observed to the desired storage, or returns all refusals at once.
//!
//! The rules are those of `kafka-storage format --ignore-formatted` (`Formatter`, `MetaPropertiesEnsemble`), which
//! runs before every start. A formatted directory is not changed. A directory without `meta.properties` is formatted,
//! also after an interrupted format by kraftlet or by Kafka's tool. If the tool would silently ignore a state at
//! which Kafka would stop or lose data, it is refused.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::base::disk::DiskStep;
use crate::base::reporting::quoted;
use crate::base::{Finding, Reason, named_enum};
use crate::kafka::{DirectoryId, InitialVoter, Uuid};
use crate::storage::desired::{ClusterFormation, DesiredStorage, InitialVoters};
use crate::storage::inspect::{InspectedLogDir, LogDirStatus, StorageCheck};
use crate::storage::observed::{DirectoryAccess, ObservedFile, ObservedLogDir, ObservedStorage};
use crate::storage::quorum_query::QuorumQueryResponse;
use crate::storage::refusal::StorageRefusal;
use crate::storage::{layout, metadata_dir, quorum_query};

#[derive(Debug, Clone)]
pub struct StoragePlan {
    /// The steps in their order; empty if every directory is formatted.
    pub steps: Vec<DiskStep>,
    /// All directories, the metadata log directory first.
    pub directories: Vec<PlannedLogDir>,
    pub notes: Vec<Finding>,
    /// Whether the steps write bootstrap records with which this node may begin a metadata log.
    pub may_begin_log: bool,
    /// See [`crate::storage::is_new_cluster`].
    pub is_new_cluster: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedLogDir {
    /// The path exactly as in `server.properties`.
    pub path: PathBuf,
    pub outcome: LogDirOutcome,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogDirOutcome {
    /// It already is formatted, and is not changed. Kafka before 3.7 wrote no id; newer releases add it at their start.
    Kept { directory_id: Option<Uuid> },
    /// With a new `directory.id`.
    ToFormat { directory_id: DirectoryId, directory_type: DirectoryType },
    /// It is on a broken disk, and is skipped.
    Skipped,
}

/// The type of a directory in Kafka's tool (`Formatter.DirectoryType`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DirectoryType {
    /// Any directory but the metadata log directory.
    Data,
    /// The metadata log directory, without initial voters.
    Metadata,
    /// The metadata log directory with initial voters, on a node that is not one of them.
    DynamicMetadata,
    /// The metadata log directory of an initial voter.
    DynamicMetadataVoter,
}

// As in the output of Kafka's tool.
named_enum!(DirectoryType: Data = "data directory", Metadata = "metadata directory",
    DynamicMetadata = "dynamic metadata directory", DynamicMetadataVoter = "dynamic metadata voter directory");

/// Plans the steps. `responses` are those of the other controllers, if [`metadata_dir::needs_quorum_query`] requires
/// them. `fresh_id` returns a random directory id, and `now` is written to the files.
///
/// If there is any refusal, there are no steps. All refusals are returned at once, in the order of the directories.
pub fn plan_storage(
    observed: &ObservedStorage,
    desired: &DesiredStorage,
    responses: &[QuorumQueryResponse],
    mut fresh_id: impl FnMut() -> DirectoryId,
    now: SystemTime,
) -> Result<StoragePlan, Vec<StorageRefusal>> {
    let mut check = StorageCheck::new(observed, desired, responses);
    check_cluster_id(&mut check);
    check_paths(&mut check);
    let mut log_dirs = Vec::new();
    for (index, dir) in observed.dirs.iter().enumerate() {
        // A duplicate path has been refused, so the directory is only checked once.
        let is_duplicate = observed.dirs.iter().take(index).any(|earlier| is_same_directory(earlier, dir));
        if !is_duplicate && let Some(status) = check.inspect(dir) {
            log_dirs.push(InspectedLogDir { dir, status });
        }
    }
    check_outer_dirs(&mut check, &log_dirs);
    check_unused_dirs(&mut check);
    check_failing_disks(&mut check, &log_dirs);
    check_directory_ids(&mut check, &log_dirs);
    let initial_voters = metadata_dir::evaluate(&mut check, &log_dirs);
    if !check.refusals.is_empty() {
        return Err(check.refusals);
    }
    let may_begin_log = may_begin_log(&check, &log_dirs, initial_voters);
    let is_new_cluster = check.is_new_cluster();
    let mut plan =
        StoragePlan { steps: Vec::new(), directories: Vec::new(), notes: check.notes, may_begin_log, is_new_cluster };
    plan.notes.extend(observed.unused_dirs.iter().map(|dir| unused_dir_warning(&dir.path)));
    let mut needed_space = BTreeMap::new();
    for InspectedLogDir { dir, status } in log_dirs {
        let outcome = match status {
            LogDirStatus::Formatted(meta) => LogDirOutcome::Kept { directory_id: meta.directory_id },
            LogDirStatus::Failing(_) => LogDirOutcome::Skipped,
            LogDirStatus::Unformatted => {
                let (directory_id, voters, directory_type) = plan_format(dir, desired, initial_voters, fresh_id());
                let steps = layout::steps(dir, directory_id, voters.as_deref(), observed.process, desired, now);
                if let Some(access) = dir.access() {
                    let needed = SpaceRequirement { path: &dir.path, access, bytes: 0, files: 0 };
                    needed_space.entry(access.device).or_insert(needed).add(&steps);
                }
                plan.steps.extend(steps);
                LogDirOutcome::ToFormat { directory_id, directory_type }
            }
        };
        plan.directories.push(PlannedLogDir { path: dir.path.clone(), outcome });
    }
    let refusals: Vec<_> = needed_space.values().flat_map(SpaceRequirement::refusals).collect();
    if refusals.is_empty() { Ok(plan) } else { Err(refusals) }
}

/// `voters` are those with which the metadata log directory is formatted.
fn may_begin_log(check: &StorageCheck<'_>, log_dirs: &[InspectedLogDir<'_>], voters: Option<&InitialVoters>) -> bool {
    let desired = check.desired;
    let metadata = log_dirs.iter().find(|log_dir| desired.is_metadata_log_dir(&log_dir.dir.path));
    let is_new = metadata.is_some_and(|log_dir| matches!(log_dir.status, LogDirStatus::Unformatted));

    let is_observer = desired.initial_voters.is_some() && matches!(voters, None | Some(InitialVoters::Unknown));
    // With an accepted loss, no check keeps voters with empty logs from electing each other.
    let follows_leader =
        quorum_query::has_leader(check.responses) && desired.formation != ClusterFormation::FormedAndLossAccepted;
    desired.roles.is_controller() && is_new && !is_observer && !follows_leader
}

/// For this cluster, that is no refusal, because a user may have set a damaged log directory aside there.
fn unused_dir_warning(path: &Path) -> Finding {
    let message = format!(
        "{} is a formatted log directory that the settings do not name, so Kafka starts without its records; to use \
         them, add it to storage.logDirs, and use the clusterId and node id from its meta.properties",
        path.display()
    );
    Finding::warning(Reason::LogDirsChanged, message)
}

/// The id of a directory, the voters in its first snapshot (only in the metadata log directory), and its type.
fn plan_format(
    dir: &ObservedLogDir,
    desired: &DesiredStorage,
    initial_voters: Option<&InitialVoters>,
    fresh_id: DirectoryId,
) -> (DirectoryId, Option<Vec<InitialVoter>>, DirectoryType) {
    match initial_voters {
        _ if !desired.is_metadata_log_dir(&dir.path) => (fresh_id, None, DirectoryType::Data),
        None | Some(InitialVoters::Unknown) => (fresh_id, None, DirectoryType::Metadata),
        Some(InitialVoters::Standalone { listener_name, host, port }) => {
            let (node_id, listener_name, host) = (desired.node_id, listener_name.clone(), host.clone());
            let voter = InitialVoter { node_id, directory_id: fresh_id.uuid(), listener_name, host, port: *port };
            (fresh_id, Some(vec![voter]), DirectoryType::DynamicMetadataVoter)
        }
        Some(InitialVoters::Voters(voters)) => {
            let own = if desired.roles.is_controller() {
                voters.iter().find(|voter| voter.node_id == desired.node_id)
            } else {
                None
            };
            match own.and_then(|voter| DirectoryId::try_from(voter.directory_id).ok()) {
                Some(own_id) => (own_id, Some(voters.clone()), DirectoryType::DynamicMetadataVoter),
                None => (fresh_id, Some(voters.clone()), DirectoryType::DynamicMetadata),
            }
        }
    }
}

impl fmt::Display for PlannedLogDir {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.path.display())?;
        match self.outcome {
            LogDirOutcome::Kept { directory_id: Some(id) } => write!(f, "is formatted, directory.id {id}; kept"),
            LogDirOutcome::Kept { directory_id: None } => write!(f, "is formatted, without directory.id; kept"),
            LogDirOutcome::ToFormat { directory_id, directory_type } => {
                write!(f, "becomes a {directory_type} with directory.id {directory_id}")
            }
            LogDirOutcome::Skipped => write!(f, "is on a broken disk; skipped"),
        }
    }
}

/// Refuses an unsuitable cluster id, but only for a new cluster: the id of an existing one cannot be changed.
fn check_cluster_id(check: &mut StorageCheck<'_>) {
    let Err(error) = check.desired.cluster_id.check_for_new_cluster() else { return };
    let is_formatted =
        |dir: &ObservedLogDir| dir.contents().is_some_and(|contents| contents.meta_properties != ObservedFile::Absent);
    if check.is_new_cluster() && !check.observed.dirs.iter().any(is_formatted) {
        let message = "neither `formed: true` in the settings nor a formatted log directory shows that the cluster \
                       exists, and a new cluster cannot have this id";
        check.refusals.push(error.context(message));
    } else if let Some(source) = check.desired.cluster_id.published_in() {
        let id = &check.desired.cluster_id;
        let message = format!(
            "cluster id {id} is the example from {source}, so other clusters may have it, and Kafka does not detect a \
             connection to one of them; the id of an existing cluster cannot be changed"
        );
        check.note(Reason::ClusterIdNotUnique, message);
    }
}

/// Refuses paths of the same directory, and directories inside others.
fn check_paths(check: &mut StorageCheck<'_>) {
    let dirs = &check.observed.dirs;
    for (index, first) in dirs.iter().enumerate() {
        for second in dirs.iter().skip(index + 1) {
            if is_same_directory(first, second) {
                let both = format!("log directories {} and {}", first.path.display(), second.path.display());
                let message =
                    format!("{both} are the same directory; Kafka compares paths as text and would use it twice");
                check.refuse(Reason::LogDirDuplicate, message);
                continue;
            }
            for (outer, inner) in [(&first.path, &second.path), (&second.path, &first.path)] {
                if inner.starts_with(outer) && check.desired.is_read_by_log_manager(outer) {
                    let outer = outer.display();
                    let found = format!(
                        "is inside log directory {outer}, which may contain only partition directories; move the inner \
                         directory elsewhere, and correct the settings"
                    );
                    check.refuse_dir(inner, Reason::LogDirNested, &found);
                }
            }
        }
    }
}

/// Refuses to format inside a log directory of another cluster. Its broker would not start beside the new folder
/// (`LogManager.loadLogs`), so there would be no rollback.
fn check_outer_dirs(check: &mut StorageCheck<'_>, log_dirs: &[InspectedLogDir<'_>]) {
    let observed = check.observed;
    for InspectedLogDir { dir, status } in log_dirs {
        if !matches!(status, LogDirStatus::Unformatted) {
            continue;
        }
        for (outer, cluster_id) in &observed.outer_dirs {
            if dir.path.starts_with(outer) && cluster_id != check.desired.cluster_id.as_str() {
                let outer = outer.display();
                let found = format!("is inside {outer}, a log directory of cluster.id {}", quoted(cluster_id));
                check.refuse_dir(&dir.path, Reason::LogDirNested, &found);
            }
        }
    }
}

/// Refuses to format beside the partitions of another cluster: a rollout would replace that cluster with an empty one.
/// A new cluster would do the same to this node's own partitions.
fn check_unused_dirs(check: &mut StorageCheck<'_>) {
    let StorageCheck { observed, desired, .. } = *check;
    for dir in observed.unused_dirs.iter().filter(|dir| dir.has_partitions) {
        if dir.is_of(desired) && check.is_new_cluster() {
            let message = format!(
                "{} has partitions of this node, and the settings do not name it, so an empty cluster would start beside them",
                dir.path.display()
            );
            check.refuse(Reason::LogDirsChanged, message);
        }
        let owner = match &dir.cluster_id {
            Some(id) if id != desired.cluster_id.as_str() => format!("cluster.id {}", quoted(id)),
            // A cluster that has run may have set its own damaged directory aside.
            None if desired.formation == ClusterFormation::NeverFormed => "an unknown cluster".to_owned(),
            Some(_) | None => continue,
        };
        // `check_outer_dirs` refuses those.
        if !observed.outer_dirs.contains_key(&dir.path) {
            let message = format!(
                "{} has partitions of {owner}, so no empty log directory is formatted on its volume; if that cluster \
                 will never run again, rename the meta.properties there",
                dir.path.display()
            );
            check.refuse(Reason::LogDirsChanged, message);
        }
    }
}

fn is_same_directory(first: &ObservedLogDir, second: &ObservedLogDir) -> bool {
    // For directories that do not exist, only the paths can be compared. `Path` ignores trailing slashes.
    let inode = |dir: &ObservedLogDir| dir.contents().map(|here| (here.access.device, here.access.inode));
    (inode(first).is_some() && inode(first) == inode(second)) || first.path == second.path
}

fn check_failing_disks(check: &mut StorageCheck<'_>, log_dirs: &[InspectedLogDir<'_>]) {
    let has_other = log_dirs.iter().any(|log_dir| matches!(log_dir.status, LogDirStatus::Formatted(_)));
    for InspectedLogDir { dir, status } in log_dirs {
        let LogDirStatus::Failing(error) = status else { continue };
        // Kafka does not start without its metadata log directory.
        if has_other && !check.desired.is_metadata_log_dir(&dir.path) {
            let path = dir.path.display();
            let message = format!("log directory {path} is skipped, and Kafka continues without it: {error}");
            check.note(Reason::LogDirFailing, message);
        } else {
            check.refuse_unreadable(&dir.path, error);
        }
    }
}

fn check_directory_ids(check: &mut StorageCheck<'_>, log_dirs: &[InspectedLogDir<'_>]) {
    let mut known: BTreeMap<Uuid, &Path> = BTreeMap::new();
    for log_dir in log_dirs {
        let Some(id) = log_dir.meta_properties().and_then(|meta| meta.directory_id) else { continue };
        let first = *known.entry(id).or_insert(&log_dir.dir.path);
        if first != log_dir.dir.path {
            let (first, second) = (first.display(), log_dir.dir.path.display());
            let message = format!(
                "log directories {first} and {second} have the same directory.id {id}, so one of them is a copy; find \
                 out which, and remove it from storage.logDirs"
            );
            check.refuse(Reason::DirectoryIdDuplicate, message);
        }
    }
}

/// The space that the steps need on one file system.
struct SpaceRequirement<'a> {
    /// The first log directory there.
    path: &'a Path,
    access: &'a DirectoryAccess,
    bytes: u64,
    files: u64,
}

/// The largest block size of common file systems, and so the most that the last block of a file can waste.
const BLOCK_BYTES: u64 = 4096;

impl SpaceRequirement<'_> {
    fn add(&mut self, steps: &[DiskStep]) {
        for step in steps {
            self.bytes += match step {
                DiskStep::CreateDir { .. } => BLOCK_BYTES,
                DiskStep::SyncDir { .. } => continue,
                DiskStep::ReplaceFile { content, .. } => (content.bytes().len() as u64).next_multiple_of(BLOCK_BYTES),
            };
            self.files += 1;
        }
    }

    fn refusals(&self) -> impl Iterator<Item = StorageRefusal> {
        let path = self.path.display();
        let free = [(Some(self.access.free_bytes), self.bytes, "bytes"), (self.access.free_files, self.files, "files")];
        free.into_iter().filter_map(move |(free, wanted, unit)| {
            let found = free.filter(|free| *free < wanted)?;
            let message = format!(
                "log directory {path} is not formatted and its file system has {found} {unit} free, expected at least \
                 {wanted}"
            );
            // Space may become free.
            Some(StorageRefusal::retryable(Reason::DiskFull, message))
        })
    }
}
