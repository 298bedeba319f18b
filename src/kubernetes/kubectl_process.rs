//! A `kubectl` process that ends together with this process.
//!
//! `kubectl proxy` must not outlive this process, because it keeps a person's login open. Ctrl-C reaches both
//! processes, and other signals that this process can handle also end kubectl. But SIGKILL cannot be handled, and
//! macOS has no signal for the end of a parent. So a shell reads from a pipe of this process, and ends kubectl when the
//! kernel closes that pipe.
//!
//! This file does I/O.

use std::ffi::OsString;
use std::io;
use std::io::{ErrorKind, Read, Write};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::mpsc;
use std::sync::mpsc::{Receiver, SyncSender};
use std::time::{Duration, Instant};

pub(crate) struct KubectlProcess {
    /// The shell that ends kubectl. It is dropped first, while no other process can have the id of kubectl.
    guard: Option<OwnedChild>,
    kubectl: OwnedChild,
    /// The first lines that kubectl itself wrote to standard error. Disconnected at the end of standard error.
    error_lines: Receiver<String>,
}

/// A process that is killed when the value is dropped.
struct OwnedChild(Child);

/// Splits the standard error of kubectl into the lines of kubectl itself and the output of credential plugins.
///
/// Both write to the same stream. kubectl logs each connection that breaks, and has no flag against that.
///
/// A plugin may prompt for a password without ending the line. So its output is passed on immediately. Only the
/// first bytes of a line are held back, until they show whether the line is from kubectl.
#[derive(Debug, Default)]
struct StderrSplitter {
    /// Whether the current line is from kubectl; `None` until its first bytes show it.
    is_from_kubectl: Option<bool>,
    /// The line so far, if it is not from a plugin.
    line: Vec<u8>,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct SplitStderr {
    plugin_output: Vec<u8>,
    /// Complete lines of kubectl. They become the message of an error, and do not appear in the middle of a table.
    kubectl_lines: Vec<String>,
}

/// Reads the process id of kubectl, waits for the end of its input, and ends kubectl.
const GUARD_SCRIPT: &str = "read -r kubectl || exit; read -r rest; kill \"$kubectl\"";

/// How long to wait for the rest of standard error after kubectl has ended. Normally it is already in the pipe.
/// Only a credential plugin that still runs can keep the pipe open, and it does not explain why kubectl ended.
const STDERR_TIMEOUT: Duration = Duration::from_secs(1);

/// The error message of kubectl has a few lines.
const MAX_LINES: usize = 4;

/// Much more than a program writes to a terminal at once.
const CHUNK_BYTES: usize = 4 * 1024;

/// The maximum length of a line that is kept. It may quote a message of the API server.
const MAX_LINE_BYTES: usize = 2 * 1024;

/// The beginnings of kubectl's error messages.
const ERROR_PREFIXES: [&[u8]; 2] = [b"error: ", b"Error from server"];

/// A klog header: `E0117 09:11:52.123456   12345 proxy_server.go:147] …`.
const KLOG_SEVERITIES: &[u8] = b"IWEF";

/// The digits of month and day, after the severity.
const KLOG_DIGITS: usize = 4;

impl KubectlProcess {
    /// Starts kubectl in the background. Standard error may have instructions for a login, so they are shown.
    pub(crate) fn start(arguments: &[OsString], stdout: Stdio) -> io::Result<Self> {
        let mut guard = start_guard()?;
        let kubectl = Command::new("kubectl").args(arguments).stdout(stdout).stderr(Stdio::piped()).spawn()?;
        let mut kubectl = OwnedChild(kubectl);
        if let Some(pipe) = guard.as_mut().and_then(|guard| guard.0.stdin.as_mut()) {
            writeln!(pipe, "{}", kubectl.0.id())?;
        }
        let (lines, error_lines) = mpsc::sync_channel(MAX_LINES);
        if let Some(stderr) = kubectl.0.stderr.take() {
            std::thread::spawn(move || forward_stderr(stderr, &lines));
        }
        Ok(Self { guard, kubectl, error_lines })
    }

    /// Why kubectl has ended; `None` if it still runs. Only the first message has the lines of kubectl.
    pub(crate) fn exit_message(&mut self) -> Option<String> {
        let status = self.kubectl.0.try_wait().ok()??;
        // From now on, another process may get the id of kubectl.
        drop(self.guard.take());
        let deadline = Instant::now() + STDERR_TIMEOUT;
        let next_line = || self.error_lines.recv_timeout(deadline.saturating_duration_since(Instant::now()));
        let lines: Vec<String> = std::iter::from_fn(|| next_line().ok()).take(MAX_LINES).collect();
        Some(if lines.is_empty() { status.to_string() } else { lines.join("; ") })
    }
}

impl Drop for OwnedChild {
    fn drop(&mut self) {
        // Neither kubectl nor the guard has anything to clean up. A process id cannot be reused before `wait`.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns `None` on a system without a shell. That is a container, whose processes end together.
fn start_guard() -> io::Result<Option<OwnedChild>> {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", GUARD_SCRIPT]).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    match shell.spawn() {
        Ok(guard) => Ok(Some(OwnedChild(guard))),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Shows the output of credential plugins, and keeps the lines of kubectl itself.
fn forward_stderr(mut stderr: ChildStderr, lines: &SyncSender<String>) {
    let (mut splitter, mut chunk) = (StderrSplitter::default(), [0; CHUNK_BYTES]);
    loop {
        let bytes = match stderr.read(&mut chunk) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            read => chunk.get(..read.unwrap_or_default()).unwrap_or_default(),
        };
        let output = if bytes.is_empty() { splitter.end() } else { splitter.take(bytes) };
        if !output.plugin_output.is_empty() {
            let mut stderr = io::stderr().lock();
            let _ = stderr.write_all(&output.plugin_output).and_then(|()| stderr.flush());
        }
        for line in output.kubectl_lines {
            // Further lines are dropped when the channel is full.
            let _ = lines.try_send(line);
        }
        if bytes.is_empty() {
            return;
        }
    }
}

impl StderrSplitter {
    fn take(&mut self, bytes: &[u8]) -> SplitStderr {
        let mut output = SplitStderr::default();
        for byte in bytes {
            if self.is_from_kubectl == Some(false) {
                output.plugin_output.push(*byte);
            } else if self.line.len() < MAX_LINE_BYTES {
                self.line.push(*byte);
            }
            if self.is_from_kubectl.is_none() {
                self.is_from_kubectl = is_from_kubectl(&self.line);
                if self.is_from_kubectl == Some(false) {
                    output.plugin_output.append(&mut self.line);
                }
            }
            if *byte == b'\n' {
                self.end_line(&mut output);
            }
        }
        output
    }

    fn end(&mut self) -> SplitStderr {
        let mut output = SplitStderr::default();
        self.end_line(&mut output);
        output
    }

    fn end_line(&mut self, output: &mut SplitStderr) {
        let line = std::mem::take(&mut self.line);
        if self.is_from_kubectl.take() == Some(true) {
            let line = String::from_utf8_lossy(&line);
            output.kubectl_lines.push(line.trim_end().trim_start_matches("error: ").to_owned());
        } else {
            output.plugin_output.extend(line);
        }
    }
}

/// Whether a line that begins like this is from kubectl; `None` if that is not clear yet.
fn is_from_kubectl(line: &[u8]) -> Option<bool> {
    let klog = line.split_first().is_none_or(|(first, rest)| {
        KLOG_SEVERITIES.contains(first) && rest.iter().take(KLOG_DIGITS).all(u8::is_ascii_digit)
    });
    if ERROR_PREFIXES.iter().any(|prefix| line.starts_with(prefix)) || klog && line.len() > KLOG_DIGITS {
        return Some(true);
    }
    let may_follow = klog || ERROR_PREFIXES.iter().any(|prefix| prefix.starts_with(line));
    if may_follow { None } else { Some(false) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(chunks: &[&[u8]]) -> (String, Vec<String>) {
        let mut splitter = StderrSplitter::default();
        let mut all = SplitStderr::default();
        let mut add = |output: SplitStderr| {
            all.plugin_output.extend(output.plugin_output);
            all.kubectl_lines.extend(output.kubectl_lines);
        };
        for chunk in chunks {
            add(splitter.take(chunk));
        }
        add(splitter.end());
        (String::from_utf8_lossy(&all.plugin_output).into_owned(), all.kubectl_lines)
    }

    #[test]
    fn plugin_output_is_shown_and_kubectl_lines_are_kept() {
        for (line, want) in [
            ("To sign in, open https://example.com/device and enter ABCD", false),
            ("Enter the code:", false),
            ("Ende 2026", false),
            ("E", false),
            ("error", false),
            ("", false),
            ("E1123 18:08:54.000000    4711 proxy_server.go:147] Error while proxying request", true),
            ("error: context \"moon\" does not exist", true),
        ] {
            let want = if want {
                (String::new(), vec![line.trim_start_matches("error: ").to_owned()])
            } else {
                (format!("{line}\n"), Vec::new())
            };
            let text = format!("{line}\n");
            assert_eq!(split(&[text.as_bytes()]), want, "{line}");
            // The result does not depend on the chunks.
            let bytes: Vec<&[u8]> = text.as_bytes().chunks(1).collect();
            assert_eq!(split(&bytes), want, "{line}");
        }
    }

    #[test]
    fn prompt_is_shown_before_its_line_ends() {
        let mut splitter = StderrSplitter::default();
        assert_eq!(splitter.take(b"Password: ").plugin_output, b"Password: ");
        assert_eq!(splitter.take(b"\nE").plugin_output, b"\n");
        assert_eq!(splitter.take(b"nter: \xff").plugin_output, b"Enter: \xff");
        assert_eq!(splitter.take(b"\nerror: \xff no\r\nP").kubectl_lines, ["\u{fffd} no"]);
        assert_eq!(splitter.end(), SplitStderr::default());
    }

    #[test]
    fn long_line_is_truncated() {
        let mut splitter = StderrSplitter::default();
        assert_eq!(splitter.take(b"error: "), SplitStderr::default());
        for _ in 0..MAX_LINE_BYTES {
            assert_eq!(splitter.take(&[b'x'; 16]), SplitStderr::default());
        }
        assert!(splitter.line.capacity() <= 2 * MAX_LINE_BYTES);
        assert_eq!(splitter.take(b"\n").kubectl_lines.first().map(String::len), Some(MAX_LINE_BYTES - "error: ".len()));
    }
}
