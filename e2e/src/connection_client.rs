//! Java clients that keep their connections and TLS sessions between the steps of a case. `ConnectionClient.java` lists
//! the commands.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use anyhow::{Context, Result};

use crate::process::{ChildProcess, append_to};
use crate::testbed::release::KafkaRelease;
use crate::{repository, wait};

#[derive(Debug)]
pub struct ConnectionClient {
    process: ChildProcess,
    input: ChildStdin,
    lines: Receiver<String>,
}

impl ConnectionClient {
    /// `options` for the JVM take precedence over those of the release.
    pub fn start(release: &KafkaRelease, log: &Path, options: &str) -> Result<Self> {
        Self::spawn(Self::command(release).env("_JAVA_OPTIONS", options), log)
    }

    /// `launcher` runs the program that follows it, for example in another network namespace.
    pub fn start_with(mut launcher: Command, release: &KafkaRelease, log: &Path) -> Result<Self> {
        let java = Self::command(release);
        Self::spawn(launcher.arg(java.get_program()).args(java.get_args()), log)
    }

    /// Few cases need this program, so Java compiles it when it starts.
    fn command(release: &KafkaRelease) -> Command {
        release.program(&repository().join("e2e/java/src/ConnectionClient.java").display().to_string())
    }

    fn spawn(command: &mut Command, log: &Path) -> Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(append_to(log)?);
        let process = ChildProcess::spawn("the connection client", command, log)?;
        let (input, output) = process.streams();
        let (input, output) = input.zip(output).context("the connection client was started without pipes")?;
        let (sender, lines) = channel();
        thread::spawn(move || {
            BufReader::new(output).lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Ok(Self { process, input, lines })
    }

    /// `command` has its arguments after spaces.
    pub fn call(&self, command: &str, properties: &Path, address: &str) -> Result<String> {
        let (name, arguments) = command.split_once(' ').unwrap_or((command, ""));
        writeln!(&self.input, "{name}\t{}\t{address}\t{}", properties.display(), arguments.replace(' ', "\t"))?;
        let response = self.lines.recv_timeout(wait::DEADLINE);
        response.with_context(|| format!("no response to {command}; see {}", self.process.log.display()))
    }
}
