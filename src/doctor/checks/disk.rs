//! Checks a node's log directories: whether they are formatted, belong to the node, and have free space.

use std::collections::BTreeSet;

use crate::base::{HasReason, Reason};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorSeverity, NextCommand};
use crate::health::{MIN_FREE_BYTES, MIN_FREE_INODES, Snapshot};
use crate::storage::{
    DesiredStorage, DirectoryAccess, LogDirState, LogDirStatus, ObservedLogDir, ObservedStorage, StorageCheck,
};

/// Half of a segment with the default `log.segment.bytes`. Retention deletes only whole segments, maybe too late.
const LOW_FREE_BYTES: u64 = 512 * 1024 * 1024;

/// Checks all log directories. The file systems of `read_only_devices` are read-only. The mount of this process alone
/// may be read-only as well, which is no finding.
pub(crate) fn evaluate(
    pod: &str,
    wanted: &DesiredStorage,
    found: &ObservedStorage,
    read_only_devices: &BTreeSet<u64>,
) -> Vec<DoctorFinding> {
    let mut findings = Vec::new();
    for dir in &found.dirs {
        let log_dir =
            CheckedObject::of_pod(DoctorArea::Disk, pod, format_args!("log directory {}", dir.path.display()));
        let of_dir = evaluate_log_dir(&log_dir, StorageCheck::new(found, wanted, &[]), dir);
        findings.extend(of_dir.into_iter().map(|one| one.with_next(NextCommand::Explain)));
        if let LogDirState::Present(contents) = &dir.state {
            let access = &contents.access;
            let of_space = evaluate_free_space(&log_dir, access, read_only_devices.contains(&access.device));
            findings.extend(of_space.into_iter().map(|one| one.with_next(NextCommand::Describe)));
        }
    }
    findings
}

/// Shows beside each full disk what the agents do not apply, because a shorter retention may wait for its approval.
pub(crate) fn add_held_changes(findings: &mut [DoctorFinding], snapshots: &[&Snapshot]) {
    let is_full = |one: &&mut DoctorFinding| one.reason == Reason::DiskFull || one.reason == Reason::LogDirNearlyFull;
    for finding in findings.iter_mut().filter(is_full) {
        let of_pod = snapshots.iter().filter(|snapshot| finding.pod() == Some(snapshot.node.pod.as_str()));
        let of_broker = of_pod.flat_map(|one| &one.conditions).filter(|one| one.reason == Reason::PropertyNotApplied);
        let of_topics = snapshots.iter().flat_map(|one| &one.conditions);
        let of_topics = of_topics.filter(|one| one.reason == Reason::DeclarationNotApplied);
        let messages = Vec::from_iter(of_broker.chain(of_topics).map(|condition| &condition.message));
        *finding = finding.clone().with_evidence_lines(messages);
    }
}

fn evaluate_log_dir(log_dir: &CheckedObject, mut check: StorageCheck<'_>, dir: &ObservedLogDir) -> Vec<DoctorFinding> {
    match check.inspect(dir) {
        Some(LogDirStatus::Unformatted) => {
            let cause = "the directory is not formatted: `kraftlet init` has not run here, or the disk was replaced";
            vec![log_dir.critical(Reason::LogDirNotFormatted, cause)]
        }
        Some(LogDirStatus::Failing(error)) => {
            vec![log_dir.critical(Reason::LogDirFailing, format!("the disk is failing: {error}"))]
        }
        Some(LogDirStatus::Formatted(_)) | None => {
            // The doctor may run with other permissions than Kafka.
            let is_unreadable = matches!(dir.state, LogDirState::Unreadable(_));
            let severity = if is_unreadable { DoctorSeverity::Unknown } else { DoctorSeverity::Critical };
            check.refusals.iter().map(|refusal| log_dir.finding(severity, refusal.reason(), refusal)).collect()
        }
    }
}

fn evaluate_free_space(log_dir: &CheckedObject, access: &DirectoryAccess, is_read_only: bool) -> Vec<DoctorFinding> {
    let mut findings = Vec::new();
    if is_read_only {
        findings
            .push(log_dir.critical(Reason::DiskReadOnly, "the file system is read-only, probably after a disk error"));
    }
    let free = mebibytes(access.free_bytes);
    if access.free_bytes < MIN_FREE_BYTES {
        let cause = format!("the disk is full: {free} free; the next segment needs {}", mebibytes(MIN_FREE_BYTES));
        findings.push(log_dir.critical(Reason::DiskFull, cause));
    } else if access.free_bytes < LOW_FREE_BYTES {
        let cause = format!("the disk is nearly full: {free} free, expected at least {}", mebibytes(LOW_FREE_BYTES));
        findings.push(log_dir.warning(Reason::LogDirNearlyFull, cause));
    }
    if let Some(files) = access.free_files.filter(|files| *files < MIN_FREE_INODES) {
        let severity = if files == 0 { DoctorSeverity::Critical } else { DoctorSeverity::Warning };
        let cause = format!("the file system has {files} free inodes, expected at least {MIN_FREE_INODES}");
        findings.push(log_dir.finding(severity, Reason::DiskInodesLow, cause));
    }
    findings
}

fn mebibytes(bytes: u64) -> String {
    format!("{} MiB", bytes / (1024 * 1024))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::base::disk::FileContent;
    use crate::cluster::ProcessRoles;
    use crate::kafka::NodeId;
    use crate::storage::{
        ClusterFormation, LogDirContents, MetadataLog, NameSummary, ObservedFile, ProcessUser, WriteAccess,
    };

    const CLUSTER_ID: &str = "Xk3vXo2uTwq9ZQbn0eM1Jw";

    fn wanted() -> DesiredStorage {
        DesiredStorage {
            node_id: NodeId::try_from(0).unwrap(),
            cluster_id: CLUSTER_ID.parse().unwrap(),
            roles: ProcessRoles::Combined,
            kafka_version: "4.4.0".parse().unwrap(),
            image_release: None,
            bootstrap_records: Vec::new(),
            log_dirs: vec![PathBuf::from("/data")],
            metadata_log_dir: PathBuf::from("/data"),
            initial_voters: None,
            has_other_controllers: true,
            formation: ClusterFormation::Formed,
        }
    }

    fn formatted_dir(meta: Option<&str>, free_bytes: u64, free_files: Option<u64>) -> LogDirState {
        let access = DirectoryAccess {
            device: 7,
            inode: 1,
            uid: 1,
            gid: 1,
            mode: 0o755,
            write: WriteAccess::ReadOnly,
            free_bytes,
            free_files,
        };
        LogDirState::Present(Box::new(LogDirContents {
            access,
            is_perhaps_new: false,
            meta_properties: meta
                .map_or(ObservedFile::Absent, |text| ObservedFile::Read(FileContent::new(text.as_bytes()))),
            bootstrap_checkpoint: ObservedFile::Absent,
            metadata_log: MetadataLog::Absent,
            partitions: NameSummary::default(),
            has_lost_and_found: false,
            foreign: NameSummary::default(),
            blocked_temporary_files: Vec::new(),
        }))
    }

    fn check(state: LogDirState, is_read_only: bool, want: &[(DoctorSeverity, &str)]) {
        let dirs = vec![ObservedLogDir { path: PathBuf::from("/data"), state }];
        let found = ObservedStorage {
            process: ProcessUser { uid: 1, gid: 1 },
            dirs,
            unused_dirs: Vec::new(),
            outer_dirs: [].into(),
        };
        let read_only_devices = BTreeSet::from_iter(is_read_only.then_some(7));
        let findings = evaluate("demo-0", &wanted(), &found, &read_only_devices);
        let got: Vec<_> = findings.iter().map(|one| (one.severity, one.reason.as_str())).collect();
        assert_eq!(got, want, "{found:?}");
    }

    #[test]
    fn directory_needs_identity_and_free_space() {
        let meta = |cluster: &str, node: u8| format!("version=1\ncluster.id={cluster}\nnode.id={node}\n");
        let own = meta(CLUSTER_ID, 0);
        let plenty = 1 << 40;
        // The sidecar has a read-only mount of the volume, which is no finding.
        check(formatted_dir(Some(&own), plenty, None), false, &[]);
        check(formatted_dir(Some(&own), plenty, None), true, &[(DoctorSeverity::Critical, "DiskReadOnly")]);
        check(formatted_dir(Some(&own), 600 << 20, Some(1000)), false, &[]);
        check(
            formatted_dir(Some(&own), 511 << 20, Some(999)),
            false,
            &[(DoctorSeverity::Warning, "LogDirNearlyFull"), (DoctorSeverity::Warning, "DiskInodesLow")],
        );
        check(
            formatted_dir(Some(&own), 31 << 20, Some(0)),
            false,
            &[(DoctorSeverity::Critical, "DiskFull"), (DoctorSeverity::Critical, "DiskInodesLow")],
        );
        check(
            formatted_dir(Some(&meta("other", 1)), plenty, None),
            false,
            &[
                (DoctorSeverity::Critical, "LogDirClusterIdMismatch"),
                (DoctorSeverity::Critical, "LogDirNodeIdMismatch"),
            ],
        );
        check(LogDirState::Failing("EIO".to_owned()), false, &[(DoctorSeverity::Critical, "LogDirFailing")]);
        let hidden = LogDirState::Unreadable("Permission denied".to_owned());
        check(hidden, false, &[(DoctorSeverity::Unknown, "LogDirUnreadable")]);
        let gone = LogDirState::DanglingLink(PathBuf::from("/gone"));
        check(gone, false, &[(DoctorSeverity::Critical, "LogDirLinkBroken")]);
    }

    #[test]
    fn empty_directory_is_not_formatted() {
        let LogDirState::Present(mut contents) = formatted_dir(None, 1 << 40, None) else { unreachable!() };
        contents.access.write = WriteAccess::Allowed;
        check(LogDirState::Present(contents), false, &[(DoctorSeverity::Critical, "LogDirNotFormatted")]);
    }
}
