//! The Java client of a run (`e2e/java/src/HistoryClient.java`). It produces records, and is the only source of what
//! the history has from Kafka.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Mutex, PoisonError};
use std::thread;

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde::de::DeserializeOwned;

use crate::cache::TestCache;
use crate::faults::history::Observation;
use crate::process::{ChildProcess, append_to};
use crate::testbed::release::KafkaRelease;
use crate::wait;

#[derive(Debug)]
pub struct HistoryClient {
    process: ChildProcess,
    /// The client handles one request at a time.
    pipes: Mutex<(ChildStdin, Receiver<String>)>,
}

pub const CLASS: &str = "HistoryClient";

/// The file `HistoryClient.class`. It needs [`KafkaRelease::class_path`] too.
pub fn class_file(cache: &TestCache, release: &KafkaRelease) -> Result<PathBuf> {
    Ok(release.compile_program(cache, CLASS)?.join(format!("{CLASS}.class")))
}

impl HistoryClient {
    /// `command` runs the class with its arguments.
    pub fn start(mut command: Command, log: &Path) -> Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(append_to(log)?);
        let process = ChildProcess::spawn(CLASS, &mut command, log)?;
        let (input, output) = process.streams();
        let (input, output) = input.zip(output).context("the client was started without pipes")?;
        let (sender, lines) = channel();
        thread::spawn(move || {
            BufReader::new(output).lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Ok(Self { process, pipes: Mutex::new((input, lines)) })
    }

    pub fn observe(&self) -> Result<Observation> {
        self.request("observe")
    }

    /// Makes the following observations try a certificate. `keystore` has its key and its chain in PEM.
    pub fn try_certificate(&self, name: &str, keystore: &str) -> Result<()> {
        self.request(&format!("try {name} {}", BASE64_STANDARD.encode(keystore)))
    }

    /// All records; `None` if a partition cannot be read to its end.
    pub fn read(&self) -> Result<Option<BTreeSet<u64>>> {
        self.request("read")
    }

    fn request<T: DeserializeOwned>(&self, line: &str) -> Result<T> {
        let mut pipes = self.pipes.lock().unwrap_or_else(PoisonError::into_inner);
        self.process.check_running()?;
        writeln!(pipes.0, "{line}")?;
        let response = pipes.1.recv_timeout(wait::DEADLINE);
        let response =
            response.with_context(|| format!("no response from {CLASS}; see {}", self.process.log.display()))?;
        serde_json::from_str(&response).with_context(|| format!("{CLASS} has printed {response}"))
    }
}
