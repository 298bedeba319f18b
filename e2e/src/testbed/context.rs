//! What a running case works with: the testbed, its own folder, and its log.

use std::fmt;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use anyhow::{Context, Result};

use crate::process::{append_to, run_with_log};
use crate::testbed::Testbed;
use crate::wait;

#[derive(Debug)]
pub struct CaseContext<'a> {
    pub testbed: &'a Testbed,
    /// Removed after the case.
    pub folder: PathBuf,
    log: Mutex<File>,
    pub log_path: PathBuf,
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
