//! Child processes that are killed when their owner is dropped.
//!
//! Each process has its own process group, so that its children are killed with it, and Ctrl-C at the terminal
//! reaches only the harness. If the harness itself is killed, `supervisor.rs` ends the processes.

use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Mutex, PoisonError, mpsc};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use crate::wait;

/// Ends a command that hangs. The longest ones, such as a rolling restart, take five minutes on a busy machine.
pub const COMMAND_DEADLINE: Duration = Duration::from_mins(25);

/// The same for builds and for tests that cargo runs. It is the limit of a whole run with `--all`.
pub const BUILD_DEADLINE: Duration = Duration::from_hours(2);

#[derive(Debug)]
pub struct ChildProcess {
    name: String,
    /// Also the id of the process group.
    pub pid: u32,
    child: Mutex<Child>,
    pub log: PathBuf,
}

impl ChildProcess {
    /// Starts `command` with its output appended to `log` and an empty standard input.
    pub fn start(name: &str, command: &mut Command, log: &Path) -> Result<Self> {
        let stdout = append_to(log)?;
        let stderr = stdout.try_clone()?;
        command.stdin(Stdio::null()).stdout(stdout).stderr(stderr);
        Self::spawn(name, command, log)
    }

    /// Starts `command` with the standard streams that the caller has set. `log` is only used in messages.
    pub fn spawn(name: &str, command: &mut Command, log: &Path) -> Result<Self> {
        let child = command.process_group(0).spawn();
        let child = child.with_context(|| format!("cannot start {}", command.get_program().display()))?;
        Ok(Self { name: name.to_owned(), pid: child.id(), child: Mutex::new(child), log: log.to_owned() })
    }

    /// `None` while the process runs.
    pub fn exit_status(&self) -> Option<ExitStatus> {
        self.child().try_wait().ok().flatten()
    }

    /// Fails if the process has ended. A process that SIGSTOP has suspended is still running.
    pub fn check_running(&self) -> Result<()> {
        match self.exit_status() {
            None => Ok(()),
            Some(status) => bail!("{} has ended: {status}; its log is {}", self.name, self.log.display()),
        }
    }

    /// Takes standard input and standard output, if they are pipes.
    pub fn streams(&self) -> (Option<std::process::ChildStdin>, Option<std::process::ChildStdout>) {
        let mut child = self.child();
        (child.stdin.take(), child.stdout.take())
    }

    /// Sends a signal to the process group. Fails if the process has ended.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        self.check_running()?;
        killpg(self.group(), signal).with_context(|| format!("cannot send a signal to {}", self.name))
    }

    pub fn wait(&self) -> Result<ExitStatus> {
        wait::until(&format!("{} ends", self.name), || self.exit_status().context("it is still running"))
    }

    /// Waits without polling, because most commands take milliseconds. Kills the process group at the deadline.
    fn wait_within(&self, deadline: Duration) -> Result<ExitStatus> {
        let (ended, has_ended) = mpsc::channel::<()>();
        let group = self.group();
        let watchdog = thread::spawn(move || {
            has_ended.recv_timeout(deadline) == Err(RecvTimeoutError::Timeout) && killpg(group, Signal::SIGKILL).is_ok()
        });
        let status = self.child().wait()?;
        drop(ended);
        ensure!(matches!(watchdog.join(), Ok(false)), "{} did not end within {} s", self.name, deadline.as_secs());
        Ok(status)
    }

    /// Sends SIGTERM and waits for the end. The process is killed if it still runs after [`wait::DEADLINE`].
    pub fn stop(self) -> Result<ExitStatus> {
        self.signal(Signal::SIGTERM)?;
        self.wait()
    }

    pub fn kill(self) -> Result<()> {
        self.signal(Signal::SIGKILL)?;
        self.wait().map(drop)
    }

    fn group(&self) -> Pid {
        Pid::from_raw(self.pid.cast_signed())
    }

    fn child(&self) -> std::sync::MutexGuard<'_, Child> {
        self.child.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        // Kills the children too, even if the process itself has ended. Its id cannot be reused before `wait`.
        let _ = killpg(self.group(), Signal::SIGKILL);
        let _ = self.child().wait();
    }
}

#[derive(Debug)]
pub struct ProcessOutput {
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
}

impl ProcessOutput {
    /// The exit code, or 128 plus the signal number, as in a shell.
    pub fn code(&self) -> i32 {
        let status = self.status;
        status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default())
    }

    /// Standard output and standard error.
    pub fn output(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }

    /// Fails if the exit code is not 0. The error contains the output.
    pub fn require_success(self, command: &str) -> Result<Self> {
        ensure!(self.status.success(), "{command}: {}\n{}", self.status, self.output());
        Ok(self)
    }
}

/// Runs a command without input and collects its output. Returns any exit code.
pub fn run_command(command: &mut Command) -> Result<ProcessOutput> {
    run_command_with_input(command, "")
}

/// Runs a command with `input` as standard input and collects its output. Returns any exit code.
pub fn run_command_with_input(command: &mut Command, input: &str) -> Result<ProcessOutput> {
    run_within(command, input, COMMAND_DEADLINE)
}

/// As [`run_command_with_input`], with another deadline. The streams are files and not pipes, because a child of the
/// command can keep a pipe open after the command's end.
pub fn run_within(command: &mut Command, input: &str, deadline: Duration) -> Result<ProcessOutput> {
    let (mut stdin, stdout, stderr) = (tempfile::tempfile()?, tempfile::tempfile()?, tempfile::tempfile()?);
    stdin.write_all(input.as_bytes())?;
    stdin.rewind()?;
    command.stdin(stdin).stdout(stdout.try_clone()?).stderr(stderr.try_clone()?);
    let name = command.get_program().display().to_string();
    let status = ChildProcess::spawn(&name, command, Path::new("its output"))?.wait_within(deadline);
    let text = |mut file: File| -> Result<String> {
        let mut bytes = Vec::new();
        file.rewind()?;
        file.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    let (stdout, stderr) = (text(stdout)?, text(stderr)?);
    let status = status.map_err(|error| anyhow!("{error}\n{}", tail(&format!("{stdout}{stderr}"), 20)))?;
    Ok(ProcessOutput { status, stdout, stderr })
}

/// Runs a command that must succeed, and returns its standard output. The error contains the end of its output.
pub fn output_of(command: &mut Command) -> Result<String> {
    output_within(command, COMMAND_DEADLINE)
}

/// As [`output_of`], with another deadline.
pub fn output_within(command: &mut Command, deadline: Duration) -> Result<String> {
    let finished = run_within(command, "", deadline)?;
    if !finished.status.success() {
        let program = command.get_program().display();
        let arguments: Vec<_> = command.get_args().map(std::ffi::OsStr::to_string_lossy).collect();
        bail!("{program} {}: {}\n{}", arguments.join(" "), finished.status, tail(&finished.output(), 20));
    }
    Ok(finished.stdout)
}

/// Runs a command that must succeed, and appends its output to `log`. The error contains the end of the log.
pub fn run_with_log(command: &mut Command, log: &Path) -> Result<()> {
    let name = command.get_program().display().to_string();
    let process = ChildProcess::start(&name, command, log)?;
    let status = process.wait_within(BUILD_DEADLINE).with_context(|| format!("the output is in {}", log.display()))?;
    if !status.success() {
        let text = std::fs::read(log).unwrap_or_default();
        bail!("{name}: {status}; its output is in {}\n{}", log.display(), tail(&String::from_utf8_lossy(&text), 40));
    }
    Ok(())
}

/// Makes up to three attempts at an operation that needs the network, because registries sometimes do not respond.
pub fn retried<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    for _ in 0..2 {
        if let Ok(value) = attempt() {
            return Ok(value);
        }
    }
    attempt()
}

/// A value in kB from /proc/PID/status (proc(5)): `VmRSS` is the resident memory, `VmHWM` its peak.
pub fn resident_kb(pid: u32, key: &str) -> Result<f64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find(|line| line.starts_with(key));
    let number = line.and_then(|line| line.split_whitespace().nth(1));
    Ok(number.with_context(|| format!("/proc/{pid}/status has no {key}"))?.parse()?)
}

/// The peak of the resident memory without the pages of the binary, which the kernel can drop.
pub fn own_peak_kb(pid: u32) -> Result<f64> {
    Ok(resident_kb(pid, "VmHWM")? - resident_kb(pid, "RssFile")?)
}

pub fn tail(text: &str, lines: usize) -> String {
    let all: Vec<&str> = text.lines().collect();
    all.get(all.len().saturating_sub(lines)..).unwrap_or_default().join("\n")
}

/// Opens a file for appending. Creates the file and its folder if they do not exist.
pub fn append_to(path: &Path) -> Result<File> {
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    }
    let file = OpenOptions::new().create(true).append(true).open(path);
    file.with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_process_ends_with_its_children() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let process =
            ChildProcess::start("shell", Command::new("sh").args(["-c", "sleep 1000 & echo $!; wait"]), &log).unwrap();
        let child = wait::until("the shell has a child", || {
            let text = std::fs::read_to_string(&log).unwrap_or_default();
            Ok(text.trim().parse::<u32>()?)
        });
        let child = child.unwrap();
        drop(process);
        wait::until("the child has ended", || {
            let state = std::fs::read_to_string(format!("/proc/{child}/stat")).unwrap_or_default();
            wait::holds(state.is_empty() || state.contains(") Z "), || state.clone())
        })
        .unwrap();
    }

    #[test]
    fn child_that_survives_a_command_is_killed() {
        let output = output_within(Command::new("sh").args(["-c", "sleep 1000 & echo $!"]), wait::DEADLINE);
        let stat = format!("/proc/{}/stat", output.unwrap().trim());
        // A process that was killed is a zombie until its new parent waits for it.
        let state = || std::fs::read_to_string(&stat).unwrap_or_default();
        wait::until("the child has ended", || wait::holds(!state().contains(") S "), state)).unwrap();
    }

    #[test]
    fn command_is_killed_at_its_deadline() {
        let error = output_within(Command::new("sleep").arg("1000"), Duration::ZERO).unwrap_err();
        assert_eq!(error.to_string(), "sleep did not end within 0 s\n");
    }

    #[test]
    fn error_of_a_command_has_its_output() {
        let error = output_of(Command::new("sh").args(["-c", "echo first; echo second >&2; exit 3"])).unwrap_err();
        let message = error.to_string();
        assert!(message.contains("exit status: 3\nfirst\nsecond"), "{message}");
    }
}
