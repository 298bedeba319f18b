//! Interrupts this test program at random times. It must leave no process, mount, network namespace or folder.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use nix::sys::signal::Signal;

use crate::harness::case::{CARGO, CaseContext, CaseTag, TestCase, WHOLE_MACHINE};
use crate::machine::kubernetes_programs::KubernetesRelease;
use crate::process::ChildProcess;
use crate::supervisor::RUN_FOLDER;
use crate::{machine, wait};

/// The arguments of a run, the number of interruptions, and the latest time of an interruption in milliseconds. The
/// first run is only starting, the second has a mount and two Kafka clusters, the third a Kubernetes cluster.
const RUNS: [(&[&str], u64, u64); 3] = [
    (&["--only", "renewal-faults"], 100, 200),
    (&["--only", "renewal-faults", "--only", "formation/4.4.0"], 16, 15_000),
    (&["--only", "kubernetes/signer"], 4, 60_000),
];

/// The network namespaces of another case would count as leftovers.
pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Kafka, "harness/interrupted", WHOLE_MACHINE, run)
            .needs(machine::for_pods(KubernetesRelease::V1_34))
            .exclusive(CARGO),
    ]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let random = RandomState::new();
    for (arguments, count, latest_ms) in RUNS {
        for round in 0..count {
            let delay = Duration::from_millis(random.hash_one(round) % latest_ms);
            let signal = if round % 2 == 0 { Signal::SIGINT } else { Signal::SIGTERM };
            interrupt(context, arguments, delay, signal)?;
        }
    }
    Ok(())
}

fn interrupt(context: &CaseContext<'_>, arguments: &[&str], delay: Duration, signal: Signal) -> Result<()> {
    // A short path, because those of the kubelet's sockets may have only 107 bytes.
    let folder = context.testbed.run_folder.join("i");
    fs::create_dir_all(&folder)?;
    let mut command = Command::new(std::env::current_exe()?);
    // The folder of the run is created here, and its path is in the command line of each process that the run starts.
    command.args(arguments).env("TMPDIR", &folder).env_remove(RUN_FOLDER);
    let before = network_namespaces();
    let process = ChildProcess::start("the interrupted run", &mut command, &context.folder.join("run.log"))?;
    wait::pause(delay);
    process.signal(signal)?;
    process.wait()?;
    let mut left = leftovers(&folder);
    let new = network_namespaces();
    left.extend(new.difference(&before).map(|name| format!("network namespace {}", name.display())));
    let claim =
        format!("after {signal} at {delay:?}, the run {arguments:?} leaves no process, mount, namespace or file");
    context.verify_observed(&claim, left.is_empty(), left.join("\n"))
}

/// Processes whose command line or environment contains the folder, mounts below it, and its files.
fn leftovers(folder: &Path) -> Vec<String> {
    let text = folder.display().to_string();
    let mut found = Vec::new();
    for process in fs::read_dir("/proc").into_iter().flatten().flatten() {
        for file in ["cmdline", "environ"] {
            let content = fs::read(process.path().join(file)).unwrap_or_default();
            if String::from_utf8_lossy(&content).contains(&text) {
                found.push(format!("process {}", process.path().display()));
            }
        }
    }
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    found.extend(mounts.lines().filter(|line| line.contains(&text)).map(|line| format!("mount {line}")));
    found.extend(fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path().display().to_string()));
    found
}

fn network_namespaces() -> BTreeSet<OsString> {
    fs::read_dir("/run/netns").into_iter().flatten().flatten().map(|entry| entry.file_name()).collect()
}
