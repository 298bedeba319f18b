//! Ends everything that a run has started, even if the run is killed.
//!
//! The program runs twice: the first process is the supervisor, the second one executes the run. The supervisor is a
//! subreaper (prctl(2), PR_SET_CHILD_SUBREAPER), so orphaned processes of the run become its children, and it kills
//! them. Then it removes the run's mounts, network namespaces, cgroups and folder, and restores the kernel settings
//! that a kubelet has changed.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use nix::errno::Errno;
use nix::sys::prctl;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, setsid};
use tokio::signal::unix::{SignalKind, signal};

use crate::machine::RunEnvironment;
use crate::{process, wait};

/// The environment variable with the folder of the run. The supervisor sets it for the second process.
pub const RUN_FOLDER: &str = "KRAFTLET_E2E_RUN_FOLDER";

/// The kubelet changes these settings in /proc/sys, which apply to the whole machine.
const KERNEL_SETTINGS: [&str; 6] = [
    "vm/overcommit_memory",
    "vm/panic_on_oom",
    "kernel/panic",
    "kernel/panic_on_oops",
    "kernel/keys/root_maxkeys",
    "kernel/keys/root_maxbytes",
];

/// Gives the run a session of its own, and returns its folder; `None` in the supervisor.
///
/// With autogroups, a session is one group for the scheduler (sched(7)). Outside of a group, each thread of the run would
/// get as much CPU time as all pods together.
pub fn enter_run() -> Option<PathBuf> {
    let folder = std::env::var_os(RUN_FOLDER)?;
    if let Err(error) = setsid() {
        eprintln!("the run has no session of its own, so its pods may be slow: {error}");
    }
    Some(PathBuf::from(folder))
}

/// Starts this program again to execute the run, cleans up afterwards, and returns the exit code of the run. With
/// `keep`, the folder of a failed run is not removed.
pub fn supervise(keep: bool, environment: RunEnvironment) -> Result<u8> {
    prctl::set_child_subreaper(true).context("cannot become a subreaper")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let _entered = runtime.enter();
    // Signals are caught before there is anything to clean up.
    let interruption = catch_signals()?;
    let folder = tempfile::Builder::new().prefix("kraftlet-e2e.").tempdir()?.keep();
    let kernel_settings = read_kernel_settings();
    let code = runtime.block_on(run(&folder, environment, interruption));
    kill_descendants();
    release_mounts(&folder);
    release_kernel_objects(&run_name(&folder));
    restore_kernel_settings(&kernel_settings);
    if keep && !matches!(code, Ok(0)) {
        eprintln!("folder of the run: {}", folder.display());
    } else if let Err(error) = fs::remove_dir_all(&folder) {
        eprintln!("cannot remove {}: {error}", folder.display());
    }
    code
}

/// The prefix for network namespaces and cgroups of this run.
pub fn run_name(folder: &Path) -> String {
    let name = folder.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    name.replace('.', "-").to_lowercase()
}

/// The future completes when a signal to end has arrived since this call.
fn catch_signals() -> Result<impl Future<Output = ()>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    })
}

async fn run(folder: &Path, environment: RunEnvironment, interruption: impl Future<Output = ()>) -> Result<u8> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(std::env::args_os().skip(1)).envs(environment).env(RUN_FOLDER, folder);

    // A killed process cannot remove its temporary files. The mode is that of /tmp: some tests run as another user.
    let temporary = folder.join("tmp");
    fs::create_dir(&temporary)?;
    fs::set_permissions(&temporary, fs::Permissions::from_mode(0o1777))?;
    command.env("TMPDIR", temporary);

    let run = command.spawn().context("cannot start the run")?;
    let pid = Pid::from_raw(run.id().cast_signed());
    let mut ended = tokio::task::spawn_blocking(move || reap_until(pid));
    tokio::select! {
        code = &mut ended => return Ok(u8::try_from(code??).unwrap_or(1)),
        () = interruption => {}
    }
    eprintln!("interrupted; stopping all processes of the run ...");
    let _ = kill(pid, Signal::SIGKILL);
    let _ = ended.await;
    Ok(130)
}

/// Reaps children, also orphaned ones, until `run` has ended. Returns its exit code, or 128 plus the signal number.
fn reap_until(run: Pid) -> Result<i32> {
    loop {
        match waitpid(None, None) {
            Ok(WaitStatus::Exited(pid, code)) if pid == run => return Ok(code),
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == run => return Ok(128 + signal as i32),
            Err(Errno::ECHILD) => bail!("the run has ended with an unknown status"),
            _ => {}
        }
    }
}

/// Kills the children of this process until there are none. Orphaned processes become its children too.
fn kill_descendants() {
    let result = wait::until("every process of the run has ended", || {
        for child in children() {
            let _ = kill(child, Signal::SIGKILL);
        }
        // Reaps every child that has ended. Their orphaned children are then found by the next observation.
        loop {
            match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                Err(Errno::ECHILD) => return Ok(()),
                Ok(WaitStatus::StillAlive) | Err(_) => {
                    bail!("processes {:?} are still running", children());
                }
                Ok(_) => {}
            }
        }
    });
    if let Err(error) = result {
        eprintln!("{error:#}");
    }
}

/// The child processes (proc(5), `task/*/children`).
fn children() -> Vec<Pid> {
    let mut found = Vec::new();
    for task in fs::read_dir("/proc/self/task").into_iter().flatten().flatten() {
        let text = fs::read_to_string(task.path().join("children")).unwrap_or_default();
        found.extend(text.split_whitespace().filter_map(|pid| pid.parse().ok()).map(Pid::from_raw));
    }
    found
}

fn read_kernel_settings() -> Vec<(PathBuf, String)> {
    let files = KERNEL_SETTINGS.into_iter().map(|name| Path::new("/proc/sys").join(name));
    files.filter_map(|file| fs::read_to_string(&file).ok().map(|value| (file, value))).collect()
}

fn restore_kernel_settings(settings: &[(PathBuf, String)]) {
    for (file, value) in settings {
        if fs::read_to_string(file).is_ok_and(|current| current != *value)
            && let Err(error) = fs::write(file, value)
        {
            eprintln!("cannot restore {}: {error}", file.display());
        }
    }
}

/// Unmounts all file systems below a folder, the innermost first.
pub fn release_mounts(folder: &Path) {
    let table = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let below = format!("{}/", folder.display());
    // proc(5): the fifth field is the mount point. It escapes white space, but the paths of a run contain none.
    let points = table.lines().filter_map(|line| line.split(' ').nth(4));
    let mut points: Vec<&str> = points.filter(|point| point.starts_with(&below)).collect();
    points.sort_unstable();
    for point in points.into_iter().rev() {
        if let Err(error) = process::output_of(Command::new("umount").args(["-l", point])) {
            eprintln!("{error}");
        }
    }
}

/// Removes the network namespaces and cgroups whose names start with `name`.
pub fn release_kernel_objects(name: &str) {
    for namespace in entries(Path::new("/run/netns")) {
        if file_name(&namespace).starts_with(name)
            && let Err(error) = process::output_of(Command::new("ip").args(["netns", "del", &file_name(&namespace)]))
        {
            eprintln!("{error}");
        }
    }
    for hierarchy in entries(Path::new("/sys/fs/cgroup")).into_iter().chain([PathBuf::from("/sys/fs/cgroup")]) {
        for group in entries(&hierarchy) {
            if file_name(&group).starts_with(name) {
                remove_cgroup(&group);
            }
        }
    }
}

/// rmdir(2) removes a cgroup only after its child groups.
fn remove_cgroup(group: &Path) {
    for below in entries(group).into_iter().filter(|path| path.is_dir()) {
        remove_cgroup(&below);
    }
    if let Err(error) = fs::remove_dir(group) {
        eprintln!("cannot remove {}: {error}", group.display());
    }
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

fn file_name(path: &Path) -> String {
    path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
}
