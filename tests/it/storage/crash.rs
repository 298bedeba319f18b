//! After a format was killed at any step, the next run gives the complete result. A further run changes nothing.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use proptest::prelude::*;

use kraftlet::base::disk;
use kraftlet::base::disk::DiskStep;
use kraftlet::cluster::ProcessRoles;
use kraftlet::storage::{DesiredStorage, InitialVoters, LogDirOutcome};

use crate::storage::{
    TestDirectoryIds, format_disk, make_plan, normalised_tree, quick_tempdir, standalone, tree, voters, wanted,
    write_file_with_mode,
};

/// Every layout, role and kind of quorum, with the metadata log in a log directory and in its own.
fn all_layouts() -> Vec<(&'static str, ProcessRoles, Option<InitialVoters>, bool)> {
    let mut kinds = vec![];
    for version in ["3.7.2", "3.9.2", "4.3.1", "4.4.0"] {
        for roles in [ProcessRoles::Broker, ProcessRoles::Controller, ProcessRoles::Combined] {
            let unknown = Some(InitialVoters::Unknown);
            for initial_voters in [None, standalone(), voters(), unknown] {
                for is_apart in [false, true] {
                    if initial_voters.is_none() || version != "3.7.2" {
                        kinds.push((version, roles, initial_voters.clone(), is_apart));
                    }
                }
            }
        }
    }
    kinds
}

fn wanted_for_layout(
    root: &Path,
    (version, roles, initial_voters, is_apart): &(&str, ProcessRoles, Option<InitialVoters>, bool),
) -> DesiredStorage {
    let mut wanted = wanted(root, version);
    wanted.roles = *roles;
    wanted.initial_voters = initial_voters.clone();
    if *is_apart {
        // It sorts after the others, so only its role can make it the first.
        wanted.metadata_log_dir = root.join("volume/metadata");
    }
    wanted
}

#[test]
fn killed_format_is_completed_by_the_next_run() {
    for kind in all_layouts() {
        let undisturbed = quick_tempdir();
        let steps = format_disk(&wanted_for_layout(undisturbed.path(), &kind)).steps;
        let expected = normalised_tree(undisturbed.path());
        for done in 0..=steps.len() {
            // Only a file that is replaced can be half written.
            let is_file = matches!(steps.get(done), Some(DiskStep::ReplaceFile { .. }));
            let halves: &[_] = if is_file { &[None, Some(0), Some(7)] } else { &[None] };
            for half_written in halves {
                let root = quick_tempdir();
                let wanted = wanted_for_layout(root.path(), &kind);
                let plan = make_plan(&wanted, &[], &mut TestDirectoryIds(0)).unwrap();
                disk::apply(&plan.steps[..done]).unwrap();
                if let (Some(length), Some(next)) = (half_written, plan.steps.get(done)) {
                    write_partial_file(next, *length);
                }
                let plan = make_plan(&wanted, &[], &mut TestDirectoryIds(50)).unwrap_or_else(|refusals| {
                    panic!("{kind:?} killed after {done} steps: {refusals:?}");
                });
                disk::apply(&plan.steps).unwrap();
                assert_eq!(normalised_tree(root.path()), expected, "{kind:?} after {done} steps");
                assert!(make_plan(&wanted, &[], &mut TestDirectoryIds(90)).unwrap().steps.is_empty());
            }
        }
    }
}

/// The temporary file after a kill: some of the bytes, with its first or its final mode.
fn write_partial_file(step: &DiskStep, length: usize) {
    if let DiskStep::ReplaceFile { path, temporary_name, content, mode } = step {
        let half = &content.bytes()[..length.min(content.bytes().len())];
        let mode = if length == 0 { mode | 0o200 } else { *mode };
        write_file_with_mode(path.with_file_name(temporary_name), half, mode);
    }
}

#[test]
fn partial_format_of_kafkas_tool_is_completed() {
    let root = tempfile::tempdir().unwrap();
    let mut wanted = wanted(root.path(), "4.3.1");
    wanted.initial_voters = voters();
    let partition = root.path().join("data-0/__cluster_metadata-0");
    write_file_with_mode(partition.join("00000000000000000000-0000000000-123456789.checkpoint.part"), b"half", 0o600);
    write_file_with_mode(root.path().join("data-0/bootstrap.checkpoint"), b"", 0o644);
    write_file_with_mode(root.path().join("data-0/bootstrap.checkpoint.tmp"), b"half", 0o644);
    write_file_with_mode(root.path().join("data-1/meta.properties.tmp"), b"#\n#", 0o644);
    let plan = format_disk(&wanted);
    assert!(plan.directories.iter().all(|directory| matches!(directory.outcome, LogDirOutcome::ToFormat { .. })));
    // Kafka removes this file at its start; kraftlet deletes nothing.
    assert!(partition.join("00000000000000000000-0000000000-123456789.checkpoint.part").exists());
    assert!(make_plan(&wanted, &[], &mut TestDirectoryIds(9)).unwrap().steps.is_empty());
}

#[test]
fn added_log_dir_is_formatted_and_others_are_unchanged() {
    let root = tempfile::tempdir().unwrap();
    let mut wanted = wanted(root.path(), "4.3.1");
    format_disk(&wanted);
    write_file_with_mode(root.path().join("data-0/orders-0/00000000000000000000.log"), b"x", 0o644);
    // Before the first start, partitions beside an empty metadata log would mean that the log was lost.
    write_file_with_mode(root.path().join("data-0/__cluster_metadata-0/00000000000000000000.log"), b"x", 0o644);
    write_file_with_mode(root.path().join("data-0/__cluster_metadata-0/quorum-state"), b"{}", 0o644);
    let before = tree(root.path());
    wanted.log_dirs.push(root.path().join("data-2"));
    let plan = make_plan(&wanted, &[], &mut TestDirectoryIds(7)).unwrap();
    disk::apply(&plan.steps).unwrap();
    let after = tree(root.path());
    assert!(before.iter().all(|(path, entry)| after.get(path) == Some(entry)));
    assert_eq!(after.len(), before.len() + 3);
    assert!(after.contains_key(Path::new("data-2/meta.properties")));
    assert!(after.contains_key(Path::new("data-2/bootstrap.checkpoint")));
}

#[test]
fn an_existing_directory_keeps_its_mode() {
    let root = tempfile::tempdir().unwrap();
    let wanted = wanted(root.path(), "4.3.1");
    fs::create_dir(root.path().join("data-0")).unwrap();
    fs::set_permissions(root.path().join("data-0"), fs::Permissions::from_mode(0o2770)).unwrap();
    format_disk(&wanted);
    assert_eq!(tree(root.path())[Path::new("data-0")].0, 0o2770);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn plan_and_apply_twice_is_plan_and_apply_once(
        kind in prop::sample::select(all_layouts()),
        node_id in 0..=i32::MAX,
        dirs in 1..5usize,
        metadata in 0..5usize,
        bytes in proptest::collection::vec(any::<[u8; 16]>(), 5..6),
    ) {
        let root = quick_tempdir();
        let mut wanted = wanted_for_layout(root.path(), &kind);
        wanted.node_id = kraftlet::kafka::NodeId::try_from(node_id).unwrap();
        wanted.log_dirs = (0..dirs).map(|number| root.path().join(format!("d{number}/kafka"))).collect();
        wanted.metadata_log_dir = root.path().join(format!("d{metadata}/kafka"));
        let mut ids = bytes.into_iter().enumerate().map(|(number, bytes)| {
            let own = [u8::try_from(number).unwrap() + 1; 16];
            let random = kraftlet::kafka::DirectoryId::from_random(bytes);
            random.or(kraftlet::kafka::DirectoryId::from_random(own)).unwrap()
        });
        let mut fresh = || ids.next().unwrap();
        let found = kraftlet::storage::observe(wanted.directories());
        let first = kraftlet::storage::plan_storage(&found, &wanted, &[], &mut fresh, crate::storage::now());
        let first = first.unwrap();
        prop_assert!(!first.steps.is_empty());
        disk::apply(&first.steps).unwrap();
        let once = tree(root.path());
        let second = make_plan(&wanted, &[], &mut TestDirectoryIds(200)).unwrap();
        prop_assert!(second.steps.is_empty());
        disk::apply(&first.steps).unwrap();
        prop_assert_eq!(tree(root.path()), once);
    }
}
