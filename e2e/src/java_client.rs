//! Kafka's own Java clients. One JVM for each cluster (`ClusterClient serve`) handles all requests.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, ChildStdout, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use anyhow::{Context, Error, Result, bail};

use crate::process::{ChildProcess, append_to};
use crate::testbed::release::KafkaRelease;
use crate::wait;

/// How long the JVM waits for a condition before it responds. Callers repeat the request and check in between that
/// the nodes are still running.
const REQUEST_WAIT_S: &str = "3";

/// `out`, `err` or `end`, and the text of the line.
type OutputLine = (String, String);

/// Requests without a complete response, by their id.
type PendingRequests = Arc<Mutex<HashMap<u64, Sender<OutputLine>>>>;

#[derive(Debug)]
pub struct JavaClient {
    process: ChildProcess,
    input: Mutex<ChildStdin>,
    pending: PendingRequests,
    next_id: AtomicU64,
}

/// The tab-separated fields of each line that a request printed.
pub type ResponseRows = Vec<Vec<String>>;

impl JavaClient {
    /// Starts the JVM and appends its standard error to `log`.
    pub fn start(release: &KafkaRelease, log: &Path) -> Result<Self> {
        let mut command = release.program("ClusterClient");
        command.arg("serve").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(append_to(log)?);
        let process = ChildProcess::spawn("the Java client", &mut command, log)?;
        let (input, output) = process.streams();
        let (input, output) = input.zip(output).context("the Java client was started without pipes")?;
        let pending = PendingRequests::default();
        let shared_pending = Arc::clone(&pending);
        thread::spawn(move || forward_output(output, &shared_pending));
        Ok(Self { process, input: Mutex::new(input), pending, next_id: AtomicU64::new(0) })
    }

    /// Closes the standard input of the JVM and waits until it ends.
    pub fn stop(self) -> Result<()> {
        drop(self.input);
        self.process.wait().map(drop)
    }

    /// As [`KafkaClient::attempt`].
    fn attempt(&self, properties: &Path, arguments: &[&str]) -> Result<Result<ResponseRows>> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = channel();
        self.pending.lock().unwrap_or_else(PoisonError::into_inner).insert(id, sender);
        let line = format!("{id}\t{}\t{}\n", properties.display(), arguments.join("\t"));
        let written = self.input.lock().unwrap_or_else(PoisonError::into_inner).write_all(line.as_bytes());
        let response = written.map_err(Error::from).and_then(|()| collect_response(&receiver, arguments));
        response.with_context(|| {
            let log = self.process.log.display();
            format!("the Java client (exit status {:?}, log {log})", self.process.exit_status())
        })
    }
}

/// Forwards each output line to its request. When the JVM ends, all senders are dropped, which ends the requests.
fn forward_output(output: ChildStdout, pending: &PendingRequests) {
    for line in BufReader::new(output).lines().map_while(Result::ok) {
        let mut fields = line.splitn(3, '\t');
        let (Some(id), Some(stream), Some(text)) = (fields.next(), fields.next(), fields.next()) else {
            continue;
        };
        let mut pending = pending.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(sender) = id.parse().ok().and_then(|id: u64| pending.get(&id)) {
            let _ = sender.send((stream.to_owned(), text.to_owned()));
        }
        if stream == "end" {
            id.parse().ok().and_then(|id: u64| pending.remove(&id));
        }
    }
    pending.lock().unwrap_or_else(PoisonError::into_inner).clear();
}

fn collect_response(receiver: &Receiver<OutputLine>, arguments: &[&str]) -> Result<Result<ResponseRows>> {
    let (mut rows, mut errors) = (ResponseRows::new(), Vec::new());
    loop {
        let response = receiver.recv_timeout(wait::DEADLINE);
        let (stream, text) = response.with_context(|| format!("no response from the Java client to {arguments:?}"))?;
        match stream.as_str() {
            "out" => rows.push(text.split('\t').map(str::to_owned).collect()),
            "err" => errors.push(text),
            _ if text == "0" => return Ok(Ok(rows)),
            _ => return Ok(Err(Error::msg(errors.join("; ")))),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServedLeaf {
    /// HOST:PORT.
    pub address: String,
    /// SHA-256 of the DER form, in lower case hexadecimal digits.
    pub fingerprint: String,
    /// UTC, as in 2026-01-31T00:00:00Z, so that the text can be compared.
    pub not_after: String,
    /// The name and the number of the CA.
    pub issuer: String,
}

/// Kafka's clients with one configuration: the properties file that their requests use.
#[derive(Debug, Clone)]
pub struct KafkaClient<'a> {
    pub java: &'a JavaClient,
    pub properties: PathBuf,
}

impl KafkaClient<'_> {
    /// Sends a request. The inner error is the error text of the request, the outer error means that the JVM has ended
    /// or does not respond.
    fn attempt(&self, arguments: &[&str]) -> Result<Result<ResponseRows>> {
        self.java.attempt(&self.properties, arguments)
    }

    /// Sends a request that must succeed.
    pub fn call(&self, arguments: &[&str]) -> Result<ResponseRows> {
        self.attempt(arguments)?.with_context(|| arguments.join(" "))
    }

    /// Checks that this number of brokers is registered and unfenced. The inner error is what was observed instead.
    pub fn brokers_registered(&self, brokers: usize) -> Result<Result<()>> {
        Ok(self.attempt(&["wait", &brokers.to_string(), REQUEST_WAIT_S])?.map(drop))
    }

    /// Creates a topic with three partitions, produces `records` records, consumes them and compares them.
    pub fn round_trip(&self, topic: &str, records: u32) -> Result<ResponseRows> {
        self.call(&["round-trip", topic, &records.to_string()])
    }

    /// Consumes the records that [`Self::round_trip`] has produced, and compares them.
    pub fn consume(&self, topic: &str, records: u32) -> Result<ResponseRows> {
        self.call(&["consume", topic, &records.to_string()])
    }

    /// Waits until every partition of a topic has three replicas in sync. Returns the sorted node ids of the replicas
    /// for each partition.
    pub fn wait_in_sync(&self, topic: &str) -> Result<ResponseRows> {
        wait::poll(wait::DEADLINE, &format!("{topic} has three replicas in sync"), || {
            self.attempt(&["in-sync", topic, "3", REQUEST_WAIT_S])
        })
    }

    /// Waits until one of these voters is the leader and all of them have every committed record.
    pub fn wait_caught_up(&self, voters: &[u32]) -> Result<()> {
        wait::poll(wait::DEADLINE, &format!("voters {voters:?} have caught up"), || self.caught_up(voters))
    }

    /// As [`Self::wait_caught_up`], with one request. The inner error is what was observed instead.
    pub fn caught_up(&self, voters: &[u32]) -> Result<Result<()>> {
        let voters: Vec<String> = voters.iter().map(u32::to_string).collect();
        let mut arguments = vec!["caught-up", REQUEST_WAIT_S];
        arguments.extend(voters.iter().map(String::as_str));
        Ok(self.attempt(&arguments)?.map(drop))
    }

    /// The output of the request `quorum`; see `ClusterClient`.
    pub fn quorum(&self) -> Result<ResponseRows> {
        self.call(&["quorum"])
    }

    pub fn leader(&self) -> Result<u32> {
        let rows = self.quorum()?;
        let row = rows.iter().find(|row| row.first().is_some_and(|key| key == "leader"));
        row.and_then(|row| row.get(1)?.parse().ok()).with_context(|| format!("the quorum has no leader: {rows:?}"))
    }

    /// The leaf that each address presents. The handshakes verify the host name.
    pub fn served_leaves(&self, addresses: &[String]) -> Result<Vec<ServedLeaf>> {
        let mut arguments = vec!["leaf"];
        arguments.extend(addresses.iter().map(String::as_str));
        self.call(&arguments)?.into_iter().map(parse_leaf).collect()
    }
}

/// Parses `leaf HOST:PORT FINGERPRINT NOT_AFTER ISSUER`.
fn parse_leaf(row: Vec<String>) -> Result<ServedLeaf> {
    let Ok([_, address, fingerprint, not_after, issuer]) = <[String; 5]>::try_from(row) else {
        bail!("the Java client's response to `leaf` does not have five fields");
    };
    Ok(ServedLeaf { address, fingerprint, not_after, issuer })
}
