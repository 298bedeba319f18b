//! What the command of a recovery requests from a node, and what the node reports.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use zeroize::Zeroizing;

use crate::kafka::{NodeId, Uuid};
use crate::operations::outage::{DialedAddress, OutageQuery, PartitionOutage};
use crate::operations::replacement::{CopyQuery, CopyReport};
use crate::state::LogPosition;

/// A waiting `init` accepts all requests. A sidecar changes no file of Kafka, and accepts those that do not.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RecoveryRequest {
    Report,
    /// The text of a record that is stored already. The kubelet needs up to a minute to update the mounted one.
    Record(String),
    ReadSeed {
        file: String,
        start: u64,
        length: u64,
    },
    /// Discards the files of an interrupted transfer.
    BeginSeed,
    WriteSeed {
        file: String,
        start: u64,
        chunk: SeedChunk,
    },
    /// Checks the transferred files, continues them in the epoch of the record, and makes them the node's copy.
    InstallSeed,
    Partitions,
    Elect(Vec<LeaderElection>),
    /// For the replacement of a single node.
    Copies(CopyQuery),
    /// For `doctor`.
    Outage(OutageQuery),
    Addresses,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RecoveryResponse {
    Done,
    Report(Box<NodeReport>),
    Chunk(SeedChunk),
    Partitions(BrokerPartitions),
    Copies(Box<CopyReport>),
    Outage(Box<PartitionOutage>),
    Addresses(Vec<DialedAddress>),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeReport {
    pub phase: NodePhase,
    pub disk: DiskReport,
    /// The controllers whose ports accept connections from this node.
    pub running_controllers: BTreeSet<NodeId>,
    /// Only a sidecar queries the controllers for it.
    pub leader: Option<QuorumLeader>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum NodePhase {
    /// The report is from the log of the last attempt.
    InitFailed,
    /// `init` waits because of this revision of the record. Kafka does not run.
    Waiting { revision: u64 },
    /// The sidecar runs.
    Running,
    /// The sidecar of a combined node runs, and Kafka was started without its broker.
    ControllerOnly,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskReport {
    pub copy: MetadataCopy,
    /// Of the metadata log directory.
    pub directory_id: Option<Uuid>,
    /// The epoch in `quorum-state`, which may be above that of the log.
    pub election_epoch: i32,
    /// Whether all log directories of a broker are formatted, and there are partitions in them.
    pub has_data: bool,
    /// Whether `init` has found that the disk has gone back in time.
    #[serde(default)]
    pub is_outdated: bool,
    /// The partitions in the other log directories of a broker whose `init` has found an empty one. They get no election.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining_partitions: Option<BTreeSet<String>>,
    /// The namespace to which the voters in the log lead, if the disk is a copy from there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied_from: Option<String>,
    /// When a partition was last created here or got a new leader epoch. Only read if the copy is not intact.
    pub partitions_changed_at_ms: Option<i64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MetadataCopy {
    /// It has no records.
    Empty,
    Intact(IntactCopy),
    /// Its end is known, but there is a defect before it.
    Damaged {
        position: LogPosition,
        defect: String,
    },
    Unreadable(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IntactCopy {
    pub position: LogPosition,
    /// The time of its last batch.
    pub written_at_ms: i64,
    /// With their directory ids; empty in a static quorum.
    pub voters: Vec<(NodeId, Uuid)>,
    /// The newest snapshot, and the complete batches after it.
    pub pieces: Vec<SeedPiece>,
}

/// A range of bytes in a file of a copy, which becomes a file of the seed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SeedPiece {
    pub file: String,
    pub start: u64,
    pub length: u64,
    pub seed_file: String,
}

/// Bytes of the metadata log, which has credentials. `Debug` prints only their number, and they are wiped on drop.
#[derive(Clone, PartialEq, Eq)]
pub struct SeedChunk(pub Zeroizing<Vec<u8>>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QuorumLeader {
    pub node_id: NodeId,
    pub epoch: i32,
    pub voters: BTreeSet<NodeId>,
}

/// The partitions without a leader, according to one broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BrokerPartitions {
    pub unfenced_brokers: BTreeSet<NodeId>,
    /// Those with a replica on this broker.
    pub leaderless: Vec<LeaderlessReplica>,
    /// For each broker, one of its partitions that have several replicas, all on fenced brokers.
    pub stranded: BTreeMap<NodeId, String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LeaderlessReplica {
    pub topic: String,
    pub index: i32,
    pub replicas: Vec<NodeId>,
    /// `None` if the replica has no records.
    pub position: Option<LogPosition>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LeaderElection {
    pub topic: String,
    pub index: i32,
    pub replicas: Vec<NodeId>,
    /// The new leader, if Kafka would elect another one: it takes the first running replica.
    pub move_to_front: Option<NodeId>,
}

/// Each chunk needs a port-forward of its own, and a sidecar has 64 MiB.
pub(super) const MAX_SEED_CHUNK_BYTES: u64 = 1 << 20;

/// Precedes the report in the log of an `init` that has failed. The number is the version of the format.
const LOG_LINE_PREFIX: &str = "disk report 1: ";

impl LeaderlessReplica {
    /// Such as `orders-0`.
    pub(super) fn name(&self) -> String {
        format!("{}-{}", self.topic, self.index)
    }
}

impl DiskReport {
    pub fn to_log_line(&self) -> String {
        format!("{LOG_LINE_PREFIX}{}", serde_json::json!(self))
    }
}

impl NodeReport {
    /// From the log of an `init` that has failed; `None` if it has no report.
    pub fn from_init_log(log: &str) -> Option<Self> {
        let line = log.lines().rev().find_map(|line| line.strip_prefix(LOG_LINE_PREFIX))?;
        let disk = serde_json::from_str(line).ok()?;
        Some(Self { phase: NodePhase::InitFailed, disk, running_controllers: BTreeSet::new(), leader: None })
    }
}

impl MetadataCopy {
    pub fn position(&self) -> Option<LogPosition> {
        match self {
            Self::Intact(IntactCopy { position, .. }) | Self::Damaged { position, .. } => Some(*position),
            Self::Empty | Self::Unreadable(_) => None,
        }
    }

    pub fn intact(&self) -> Option<&IntactCopy> {
        let Self::Intact(copy) = self else { return None };
        Some(copy)
    }
}

impl fmt::Debug for SeedChunk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{} bytes>", self.0.len())
    }
}

impl Serialize for SeedChunk {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&Zeroizing::new(STANDARD.encode(&self.0)))
    }
}

impl<'de> Deserialize<'de> for SeedChunk {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Zeroizing::new(String::deserialize(deserializer)?);
        STANDARD.decode(&text).map(|bytes| Self(Zeroizing::new(bytes))).map_err(D::Error::custom)
    }
}
