//! Tests with a full disk, a read-only disk, and other users.
//!
//! A test that needs another user or its own file system runs itself again with `setpriv` or `unshare`. If the machine
//! does not allow that, the test fails with the reason. It is never skipped.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use nix::unistd::geteuid;

use kraftlet::base::{HasReason, disk};

use crate::storage::{
    TestDirectoryIds, format_disk, make_plan, normalised_tree, observe_disk, reasons, standalone, wanted, write_file,
};
use crate::support::programs::copy_program;

/// The variable with the name of the test, for its second run.
const INNER_TEST_VARIABLE: &str = "KRAFTLET_TEST_INSIDE";

/// A user id that no image has.
const ORDINARY_UID: &str = "54321";

fn run_test_again(test: &str, program: &Path, launcher: &[&str]) {
    let test = format!("storage::machine::{test}");
    let mut command = Command::new(launcher[0]);
    command.args(&launcher[1..]).arg(program).args(["--exact", &test, "--nocapture", "--test-threads=1"]);
    let output = command.env(INNER_TEST_VARIABLE, &test).output();
    let output = output.unwrap_or_else(|error| panic!("{} is needed for this test: {error}", launcher[0]));
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    let has_run = output.status.success() && out.contains("1 passed");
    assert!(has_run, "{launcher:?} did not run {test} here, or it failed:\n{out}\n{err}");
}

fn is_inner_run(test: &str) -> bool {
    std::env::var(INNER_TEST_VARIABLE).is_ok_and(|inside| inside == format!("storage::machine::{test}"))
}

/// Runs `body` as root in a mount namespace of its own; an ordinary user becomes root of a user namespace.
fn with_own_mounts(test: &str, body: impl FnOnce()) {
    if is_inner_run(test) {
        return body();
    }
    let unshare: &[&str] =
        if geteuid().is_root() { &["unshare", "--mount"] } else { &["unshare", "--map-root-user", "--mount"] };
    run_test_again(test, &std::env::current_exe().unwrap(), unshare);
}

/// Runs `body` as a user other than root.
fn as_ordinary_user(test: &str, body: impl FnOnce()) {
    if !geteuid().is_root() {
        return body();
    }
    // Other users may have no access to the folder of the build.
    let folder = tempfile::tempdir().unwrap();
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let program = folder.path().join("it");
    copy_program(&std::env::current_exe().unwrap(), &program);
    let (uid, gid) = (format!("--reuid={ORDINARY_UID}"), format!("--regid={ORDINARY_UID}"));
    run_test_again(test, &program, &["setpriv", &uid, &gid, "--clear-groups"]);
}

fn mount(options: &str, place: &Path) {
    let status = Command::new("mount").args(["-t", "tmpfs", "-o", options, "tmpfs"]).arg(place).status().unwrap();
    assert!(status.success(), "this machine does not allow to mount a tmpfs with {options}");
}

#[test]
fn full_disk_is_refused_or_format_is_completed_later() {
    with_own_mounts("full_disk_is_refused_or_format_is_completed_later", || {
        let (root, undisturbed) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        mount("size=128k,mode=0755", root.path());
        let of = |root: &Path| {
            let mut wanted = wanted(root, "4.3.1");
            wanted.initial_voters = standalone();
            wanted
        };
        format_disk(&of(undisturbed.path()));
        let wanted = of(root.path());
        let plan = make_plan(&wanted, &[], &mut TestDirectoryIds(0)).unwrap();
        let fill = root.path().join("fill");
        write_file(&fill, b"");
        let mut failures = 0;
        // With any free space, the result is an error about the space, or a complete format.
        for free in (0..=40_960).step_by(4096) {
            let fill = fs::OpenOptions::new().write(true).open(&fill).unwrap();
            fill.set_len(0).unwrap();
            nix::fcntl::fallocate(&fill, nix::fcntl::FallocateFlags::empty(), 0, available(root.path()) - free)
                .unwrap();
            match disk::apply(&plan.steps) {
                Err(error) => {
                    assert_eq!(error.reason().name(), "DiskFull", "{error}");
                    failures += 1;
                    assert!(reasons(make_plan(&wanted, &[], &mut TestDirectoryIds(40))) == ["DiskFull"] || free > 0);
                }
                Ok(()) => assert!(free > 0),
            }
        }
        assert!((1..=10).contains(&failures), "{failures} of 11 runs ended in an error");
        fs::OpenOptions::new().write(true).open(&fill).unwrap().set_len(0).unwrap();
        let plan = make_plan(&wanted, &[], &mut TestDirectoryIds(50)).unwrap();
        disk::apply(&plan.steps).unwrap();
        fs::rename(&fill, root.path().join("data-0/fill")).unwrap();
        let mut got = normalised_tree(root.path());
        got.retain(|message| !message.starts_with("data-0/fill"));
        let want = normalised_tree(undisturbed.path());
        assert_eq!(got[1..], want[1..]);
    });
}

fn available(place: &Path) -> i64 {
    let space = nix::sys::statvfs::statvfs(place).unwrap();
    i64::try_from(space.blocks_available() * space.fragment_size()).unwrap()
}

#[test]
fn a_read_only_disk_is_refused_until_it_is_formatted() {
    with_own_mounts("a_read_only_disk_is_refused_until_it_is_formatted", || {
        let root = tempfile::tempdir().unwrap();
        mount("size=1m,mode=0755", root.path());
        let wanted = wanted(root.path(), "4.3.1");
        fs::create_dir(root.path().join("data-0")).unwrap();
        remount("ro", root.path());
        // One directory exists, and the other one does not.
        assert_eq!(reasons(make_plan(&wanted, &[], &mut TestDirectoryIds(0))), ["DiskReadOnly", "DiskReadOnly"]);
        remount("rw", root.path());
        format_disk(&wanted);
        remount("ro", root.path());
        assert!(make_plan(&wanted, &[], &mut TestDirectoryIds(0)).unwrap().steps.is_empty());
    });
}

fn remount(how: &str, place: &Path) {
    let status = Command::new("mount").args(["-o", &format!("remount,bind,{how}")]).arg(place).status().unwrap();
    assert!(status.success());
}

#[test]
fn a_volume_of_its_own_is_formatted_in_place() {
    with_own_mounts("a_volume_of_its_own_is_formatted_in_place", || {
        let root = tempfile::tempdir().unwrap();
        let wanted = wanted(root.path(), "4.4.0");
        for dir in &wanted.log_dirs {
            fs::create_dir(dir).unwrap();
            mount("size=1m,mode=0755", dir);
        }
        let plan = format_disk(&wanted);
        // The mount points have existed before.
        assert!(!format!("{:?}", plan.steps).contains("SyncDir"), "{:?}", plan.steps);
        assert!(make_plan(&wanted, &[], &mut TestDirectoryIds(0)).unwrap().steps.is_empty());
    });
}

#[test]
fn a_directory_that_may_not_be_written_is_refused_by_name() {
    as_ordinary_user("a_directory_that_may_not_be_written_is_refused_by_name", || {
        let root = tempfile::tempdir().unwrap();
        let wanted = wanted(root.path(), "4.3.1");
        fs::create_dir(root.path().join("data-0")).unwrap();
        fs::set_permissions(root.path().join("data-0"), fs::Permissions::from_mode(0o555)).unwrap();
        let refusals = make_plan(&wanted, &[], &mut TestDirectoryIds(0)).unwrap_err();
        let (uid, gid) = (geteuid(), nix::unistd::getegid());
        let path = root.path().join("data-0").display().to_string();
        assert_eq!(
            refusals.iter().map(ToString::to_string).collect::<Vec<_>>(),
            [format!(
                "log directory {path} is not formatted and {path} belongs to {uid}:{gid} with mode 0555; make it \
                 writable for this process, which runs as {uid}:{gid}"
            )]
        );
        // The directory cannot even be read.
        fs::set_permissions(root.path().join("data-0"), fs::Permissions::from_mode(0o000)).unwrap();
        let refusals = make_plan(&wanted, &[], &mut TestDirectoryIds(0)).unwrap_err();
        assert_eq!(refusals.iter().map(|one| one.reason().name()).collect::<Vec<_>>(), ["LogDirUnreadable"]);
        fs::set_permissions(root.path().join("data-0"), fs::Permissions::from_mode(0o755)).unwrap();
    });
}

#[test]
fn a_first_snapshot_that_kafka_could_not_read_is_refused() {
    as_ordinary_user("a_first_snapshot_that_kafka_could_not_read_is_refused", || {
        let root = tempfile::tempdir().unwrap();
        let mut wanted = wanted(root.path(), "4.3.1");
        wanted.initial_voters = standalone();
        format_disk(&wanted);
        let path = "data-0/__cluster_metadata-0/00000000000000000000-0000000000.checkpoint";
        fs::set_permissions(root.path().join(path), fs::Permissions::from_mode(0o000)).unwrap();
        assert_eq!(reasons(make_plan(&wanted, &[], &mut TestDirectoryIds(0))), ["StorageFileUnreadable"]);
    });
}

#[test]
fn an_ordinary_user_completes_what_a_killed_run_left_read_only() {
    as_ordinary_user("an_ordinary_user_completes_what_a_killed_run_left_read_only", || {
        let root = tempfile::tempdir().unwrap();
        let mut wanted = wanted(root.path(), "4.4.0");
        wanted.initial_voters = standalone();
        let part = "data-0/__cluster_metadata-0/00000000000000000000-0000000000-kraftlet.checkpoint.part";
        crate::storage::write_file_with_mode(root.path().join(part), b"half", 0o400);
        format_disk(&wanted);
        assert!(!root.path().join(part).exists());
    });
}

#[test]
fn root_is_refused_in_a_directory_of_another_user() {
    let test = "root_is_refused_in_a_directory_of_another_user";
    let root = tempfile::tempdir().unwrap();
    let mut wanted = wanted(root.path(), "4.3.1");
    wanted.initial_voters = None;
    if geteuid().is_root() && !is_inner_run(test) {
        fs::create_dir(root.path().join("data-1")).unwrap();
        let uid = ORDINARY_UID.parse().unwrap();
        std::os::unix::fs::chown(root.path().join("data-1"), Some(uid), Some(uid)).unwrap();
        assert_eq!(reasons(make_plan(&wanted, &[], &mut TestDirectoryIds(0))), ["LogDirOwnerMismatch"]);
        return;
    }
    // An ordinary user is root only in a user namespace, where the machine's own directories have another owner.
    with_own_mounts(test, || {
        wanted.log_dirs = vec![Path::new("/tmp").join(format!("kraftlet-{}", std::process::id()))];
        wanted.metadata_log_dir = wanted.log_dirs[0].clone();
        assert_eq!(reasons(make_plan(&wanted, &[], &mut TestDirectoryIds(0))), ["LogDirOwnerMismatch"]);
        assert_eq!(observe_disk(&wanted).process.uid, 0);
    });
}
