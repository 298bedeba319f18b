//! What happened in a run. All times are durations since its start, by the monotonic clock of the harness.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::faults::steps::{Fault, Topology, Work};

#[derive(Debug, Clone, Default)]
pub struct History {
    pub topology: Topology,
    /// Sorted by `from`.
    pub entries: Vec<Entry>,
}

/// An event that took place at some time between `from` and `to`.
#[derive(Debug, Clone, Serialize)]
pub struct Entry {
    pub from: Duration,
    pub to: Duration,
    pub event: Event,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub enum Event {
    Struck(Fault),
    Mended(Fault),
    WorkBegan(Work),
    /// An attempt has failed, and the work is repeated.
    WorkFailed(Work, String),
    WorkEnded(Work),
    /// All faults have ended.
    HealingBegan,
    /// kraftlet calls the stop of this pod safe. The pod keeps running.
    StopPermitted(String),
    /// kraftlet has permitted the stop of this pod, and the pod is stopped.
    Stopped(String),
    /// Kafka's container in this pod has ended, for any reason.
    KafkaEnded(String),
    KafkaStarted(String),
    /// `kubectl kraftlet revoke` has reported that this certificate is revoked on all nodes.
    Revoked(String),
    /// The first finding of `doctor` that the healthy cluster did not have.
    Diagnosed(Option<Diagnosis>),
    /// `doctor` has exited with 0.
    DoctorPassed,
    Observed(Observation),
    /// The pods without the condition `Ready`.
    NotReady(Vec<String>),
    Measured(AgentUsage),
    /// All records in the topic.
    Read(BTreeSet<u64>),
}

/// Kafka's responses to `HistoryClient.java`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// `None` if DescribeQuorum has failed.
    pub quorum: Option<QuorumDescription>,
    /// Empty if the topic could not be described.
    pub partitions: Vec<ReplicaSet>,
    /// The records since the last observation. A record's partition is its number modulo the number of partitions.
    pub acknowledged: Vec<u64>,
    pub served: Vec<ServedCertificate>,
    /// The brokers that have responded on a new connection.
    pub serving_new_clients: BTreeSet<i32>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumDescription {
    pub leader: i32,
    pub high_watermark: i64,
    pub voters: Vec<VoterOffset>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterOffset {
    pub id: i32,
    pub log_end_offset: i64,
}

/// The replicas of a partition, or the voters of the quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaSet {
    pub name: String,
    pub members: BTreeSet<i32>,
    pub in_sync: BTreeSet<i32>,
    /// `min.insync.replicas`, or the majority.
    pub minimum: usize,
}

/// A broker has responded to a request on a new connection with this client certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedCertificate {
    pub certificate: String,
    pub broker: i32,
}

/// A finding in the JSON output of `doctor`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Diagnosis {
    pub severity: String,
    pub reason: String,
    pub subject: String,
    pub cause: String,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct AgentUsage {
    pub pod: String,
    pub pid: u32,
    /// `RssAnon`, which does not have the pages of the binary.
    pub memory_kb: f64,
    pub descriptors: usize,
}

/// Collects the entries of all threads. Clones write to the same history.
#[derive(Debug, Clone)]
pub struct Recorder {
    started_at: Instant,
    entries: Arc<Mutex<Vec<Entry>>>,
}

pub const QUORUM: &str = "the quorum";

/// An idle leader appends two records a second (`metadata.max.idle.interval.ms`). The timestamps of DescribeQuorum are
/// not used, because they are wrong after a step of the leader's clock.
const MAX_VOTER_LAG: i64 = 10;

impl History {
    pub fn observations(&self) -> impl Iterator<Item = (&Entry, &Observation)> {
        self.entries.iter().filter_map(|entry| match &entry.event {
            Event::Observed(observation) => Some((entry, observation)),
            _ => None,
        })
    }

    pub fn count(&self, is_counted: impl Fn(&Event) -> bool) -> usize {
        self.entries.iter().filter(|entry| is_counted(&entry.event)).count()
    }
}

impl Observation {
    /// The quorum and the partitions, as far as Kafka has described them.
    pub fn replica_sets(&self) -> Vec<ReplicaSet> {
        self.quorum.iter().map(QuorumDescription::replica_set).chain(self.partitions.iter().cloned()).collect()
    }
}

impl QuorumDescription {
    pub fn replica_set(&self) -> ReplicaSet {
        let is_caught_up = |voter: &&VoterOffset| voter.log_end_offset >= 0.max(self.high_watermark - MAX_VOTER_LAG);
        ReplicaSet {
            name: QUORUM.to_owned(),
            members: self.voters.iter().map(|voter| voter.id).collect(),
            in_sync: self.voters.iter().filter(is_caught_up).map(|voter| voter.id).collect(),
            minimum: self.voters.len() / 2 + 1,
        }
    }
}

impl Recorder {
    pub fn start() -> Self {
        Self { started_at: Instant::now(), entries: Arc::default() }
    }

    pub fn now(&self) -> Duration {
        self.started_at.elapsed()
    }

    /// Records an event that takes place now.
    pub fn record(&self, event: Event) {
        self.record_since(self.now(), event);
    }

    /// Records an event that took place at some time since `from`, such as the response to a request.
    pub fn record_since(&self, from: Duration, event: Event) {
        let entry = Entry { from, to: self.now(), event };
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let position = entries.partition_point(|earlier| earlier.from <= from);
        entries.insert(position, entry);
    }

    /// The entries that began at `from` or later.
    pub fn since(&self, from: Duration) -> Vec<Entry> {
        let entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries[entries.partition_point(|earlier| earlier.from < from)..].to_vec()
    }
}
