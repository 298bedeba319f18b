//! A test case: its name, tag, weight and body.

use std::fmt;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use anyhow::{Context, Result};

use crate::cluster::TestCluster;
use crate::cluster::spec::ClusterSpec;
use crate::machine::Prerequisite;
use crate::machine::apt::SystemProgram;
use crate::process::{append_to, run_with_log};
use crate::testbed::Testbed;
use crate::{machine, wait};

/// A weight above the capacity of any machine, so that no other case runs at the same time.
pub const WHOLE_MACHINE: u32 = u32::MAX;

/// Resources for [`TestCase::exclusive`]. Cargo locks a target folder, and there is one Kubernetes cluster.
pub const CARGO: &str = "cargo";
pub const RELEASE_BUILD: &str = "release build";
pub const KUBERNETES: &str = "kubernetes";

/// What a case tests. `--list` prints it in lower case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaseTag {
    /// The source code: format, lints, and tests without a cluster.
    Source,
    /// A build that later cases use.
    Build,
    /// Kafka's Java programs without a cluster.
    Java,
    Kafka,
    Kubernetes,
    /// A benchmark. It fails only if a figure misses its limit.
    Bench,
}

/// The runs that include a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaseSuite {
    /// Every run.
    Default,
    /// Runs with `--all`.
    All,
    /// Only runs that select the case by name, because it takes longer than all others together.
    OnRequest,
}

type StandaloneBody = Box<dyn Fn(&CaseContext<'_>) -> Result<()> + Send + Sync>;
type SharedBody = Box<dyn Fn(&CaseContext<'_>, &mut TestCluster) -> Result<()> + Send + Sync>;

pub enum CaseBody {
    /// The case starts its own processes, if any.
    Standalone(StandaloneBody),
    /// The case uses a shared cluster and leaves it unchanged, so that cases with the same spec can use it too.
    Shared(ClusterSpec, SharedBody),
}

#[must_use]
pub struct TestCase {
    /// Unique, with slashes, as in `kafka/renewals/4.4.0-combined-static-engine`.
    pub name: String,
    pub tag: CaseTag,
    pub suite: CaseSuite,
    /// The load on the machine, in units of one Kafka node's JVM. See [`crate::harness::scheduler::MachineCapacity`].
    pub weight: u32,
    /// Cases with a resource in common never run at the same time.
    pub exclusive: Vec<&'static str>,
    /// The case is skipped on a machine that cannot meet them.
    pub prerequisites: Vec<Prerequisite>,
    /// Whether the shared cluster is unusable after the case.
    pub breaks_cluster: bool,
    pub body: CaseBody,
}

impl TestCase {
    /// A case of the default suite that starts its own processes.
    pub fn standalone(
        tag: CaseTag,
        name: impl Into<String>,
        weight: u32,
        body: impl Fn(&CaseContext<'_>) -> Result<()> + Send + Sync + 'static,
    ) -> Self {
        let body = CaseBody::Standalone(Box::new(body));
        let prerequisites = match tag {
            CaseTag::Source | CaseTag::Build => Vec::new(),
            CaseTag::Java | CaseTag::Kafka | CaseTag::Kubernetes | CaseTag::Bench => machine::KAFKA.to_vec(),
        };
        let suite = CaseSuite::Default;
        Self {
            name: name.into(),
            tag,
            suite,
            weight,
            exclusive: Vec::new(),
            prerequisites,
            breaks_cluster: false,
            body,
        }
    }

    /// A case of the default suite that uses a shared cluster and leaves it unchanged.
    pub fn shared(
        name: impl Into<String>,
        spec: ClusterSpec,
        body: impl Fn(&CaseContext<'_>, &mut TestCluster) -> Result<()> + Send + Sync + 'static,
    ) -> Self {
        // One more for the client.
        let weight = spec.nodes() + 1;
        let body = CaseBody::Shared(spec, Box::new(body));
        Self { body, ..Self::standalone(CaseTag::Kafka, name, weight, |_| Ok(())) }
    }

    /// A case of `--all` that only compiles and computes. It uses [`CaseContext::run_in_background`], so it
    /// needs no capacity.
    pub fn background(tag: CaseTag, name: &str, body: fn(&CaseContext<'_>) -> Result<()>) -> Self {
        Self::standalone(tag, name, 0, body).exclusive(CARGO).only_in_all()
    }

    /// A case of `--all` that has the machine for itself. Its resource excludes the cases in the background.
    pub fn benchmark(name: &str, body: fn(&CaseContext<'_>) -> Result<()>) -> Self {
        Self::standalone(CaseTag::Bench, name, WHOLE_MACHINE, body).exclusive(CARGO).only_in_all()
    }

    /// The case may leave the shared cluster unusable. The next case gets a new one.
    pub fn breaks_cluster(self) -> Self {
        Self { breaks_cluster: true, ..self }
    }

    pub fn only_in_all(self) -> Self {
        Self { suite: CaseSuite::All, ..self }
    }

    pub fn only_on_request(self) -> Self {
        Self { suite: CaseSuite::OnRequest, ..self }
    }

    pub fn needs(mut self, prerequisites: impl IntoIterator<Item = Prerequisite>) -> Self {
        self.prerequisites.extend(prerequisites);
        self
    }

    pub fn needs_programs(self, programs: &[SystemProgram]) -> Self {
        self.needs(programs.iter().copied().map(Prerequisite::Program))
    }

    pub fn exclusive(mut self, resource: &'static str) -> Self {
        self.exclusive.push(resource);
        self
    }
}

#[derive(Debug)]
pub struct CaseContext<'a> {
    pub testbed: &'a Testbed,
    /// Removed after the case.
    pub folder: PathBuf,
    log: Mutex<File>,
    log_path: PathBuf,
    report: Mutex<String>,
    print_log: bool,
    started_at: Instant,
}

impl<'a> CaseContext<'a> {
    /// Creates folder and log of a case. With `print_log`, log lines are printed too.
    pub fn new(testbed: &'a Testbed, folder: PathBuf, log: &Path, print_log: bool) -> Result<Self> {
        std::fs::create_dir_all(&folder)?;
        let _ = std::fs::remove_file(log);
        let (log, log_path) = (Mutex::new(append_to(log)?), log.to_owned());
        Ok(Self { testbed, folder, log, log_path, report: Mutex::default(), print_log, started_at: Instant::now() })
    }

    pub fn note(&self, text: impl fmt::Display) {
        let line = format!("{:6.1} s  {text}\n", self.started_at.elapsed().as_secs_f64());
        if self.print_log {
            eprint!("{line}");
        }
        // A full disk must not fail the case.
        let _ = self.log.lock().unwrap_or_else(PoisonError::into_inner).write_all(line.as_bytes());
    }

    /// Adds text, for example benchmark figures, to the report at the end of the run.
    pub fn report(&self, text: &str) {
        self.note(text);
        self.report.lock().unwrap_or_else(PoisonError::into_inner).push_str(text);
    }

    pub fn take_report(&self) -> String {
        std::mem::take(&mut *self.report.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Fails if `holds` is false. `claim` is the text for log and error.
    pub fn verify(&self, claim: &str, holds: bool) -> Result<()> {
        self.verify_observed(claim, holds, "it is false")
    }

    /// As [`Self::verify`]. The error also contains what was observed.
    pub fn verify_observed(&self, claim: &str, holds: bool, observed: impl fmt::Display) -> Result<()> {
        self.verify_that(claim, wait::holds(holds, || observed.to_string()))
    }

    /// Fails if `result` is an error, which describes what was observed instead of the claim.
    pub fn verify_that<T>(&self, claim: &str, result: Result<T>) -> Result<T> {
        match &result {
            Ok(_) => self.note(format_args!("true: {claim}")),
            Err(observed) => self.note(format_args!("not true: {claim}: {observed:#}")),
        }
        result.with_context(|| claim.to_owned())
    }

    /// Waits until `observe` succeeds, for at most [`wait::DEADLINE`]. The error contains the last observation.
    pub fn eventually<T>(&self, claim: &str, observe: impl FnMut() -> Result<T>) -> Result<T> {
        let result = wait::until(claim, observe);
        match &result {
            Ok(_) => self.note(format_args!("true: {claim}")),
            Err(error) => self.note(format_args!("not true: {error:#}")),
        }
        result
    }

    /// Runs a command that must succeed, and appends its output to the log of the case.
    pub fn run(&self, command: &mut Command) -> Result<()> {
        run_with_log(command, &self.log_path)
    }

    /// As [`Self::run`], but the command gets only the CPU time that other cases leave.
    ///
    /// A nice value counts only within a scheduling group, and pods have groups of their own. So the command gets a new
    /// group with that value too, if the kernel has autogroups (sched(7)). It thereby leaves the process group; if it
    /// hangs, the supervisor ends it.
    pub fn run_in_background(&self, command: &mut Command) -> Result<()> {
        let script = "echo 19 >/proc/self/autogroup; exec nice -n 19 \"$0\" \"$@\"";
        let mut setsid = Command::new("setsid");
        setsid.args(["--wait", "sh", "-c", script]).arg(command.get_program()).args(command.get_args());
        setsid.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
        self.run(setsid.current_dir(command.get_current_dir().unwrap_or(Path::new("."))))
    }
}
