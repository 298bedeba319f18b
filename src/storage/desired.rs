//! The desired storage of this node, from the settings and the identity of the pod.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::iter;
use std::path::{Path, PathBuf};

use crate::cluster::ProcessRoles;
use crate::kafka::{ClusterId, InitialVoter, KafkaVersion, MetadataRecord, NodeId};

#[derive(Debug, Clone)]
pub struct DesiredStorage {
    pub node_id: NodeId,
    pub cluster_id: ClusterId,
    pub roles: ProcessRoles,
    /// The release in the settings.
    pub kafka_version: KafkaVersion,
    /// The release of the image, if it is known to be older.
    pub image_release: Option<KafkaVersion>,
    /// The bootstrap records of a new cluster: feature levels, then SCRAM credentials.
    pub bootstrap_records: Vec<MetadataRecord>,
    /// `log.dirs`, exactly as in `server.properties`. A dedicated controller also has its other formatted directories here.
    pub log_dirs: Vec<PathBuf>,
    /// `metadata.log.dir`, or the first of `log_dirs`. Kafka compares paths as text: `/a` and `/a/` differ.
    pub metadata_log_dir: PathBuf,
    /// `None` in a static quorum: every node has `controller.quorum.voters` in its settings, and `kraft.version` is 0.
    pub initial_voters: Option<InitialVoters>,
    /// Whether the settings have other controllers. They may still have the records that this node has lost.
    pub has_other_controllers: bool,
    pub formation: ClusterFormation,
}

/// The voters with which a dynamic quorum is formed (KIP-853). They are in the metadata log, and `kraft.version` is 1.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InitialVoters {
    /// Only this node, with the name and the advertised address of its first controller listener: `--standalone`.
    Standalone { listener_name: String, host: String, port: u16 },
    /// The same list on every node: `--initial-controllers`.
    Voters(Vec<InitialVoter>),
    /// None. This node starts as an observer: `--no-initial-controllers`.
    Unknown,
}

/// Whether the cluster has formed, as far as is known without its disks and controllers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterFormation {
    /// The cluster has no records yet.
    NeverFormed,
    /// The cluster has had a leader, so an empty controller disk means lost data.
    Formed,
    /// The same, but by a response to an earlier attempt of this pod. The cluster is not marked as formed.
    LeaderSeen,
    /// The same, because this controller has committed metadata. No leader responds.
    ControllerHasMetadata(NodeId),
    /// The same, because this broker serves requests. No leader responds.
    BrokerServes(NodeId),
    /// The same, because the agent of this node reports it. No Kafka responds.
    AgentReports(NodeId),
    /// The cluster has formed, and the settings accept for this node that committed records may be lost.
    FormedAndLossAccepted,
}

impl ClusterFormation {
    /// Whether only the response of another node shows that the cluster has formed.
    pub fn is_shown_by_peer(self) -> bool {
        match self {
            Self::LeaderSeen | Self::ControllerHasMetadata(_) | Self::BrokerServes(_) | Self::AgentReports(_) => true,
            Self::NeverFormed | Self::Formed | Self::FormedAndLossAccepted => false,
        }
    }
}

impl DesiredStorage {
    /// The release that will read the directories. It determines which files a format writes.
    pub fn reading_release(&self) -> KafkaVersion {
        self.kafka_version.or_older(self.image_release)
    }

    /// All directories without duplicates, in the order in which they are formatted: the metadata log directory first,
    /// then the others sorted by path. So if another directory is formatted and the first is not, its disk was lost.
    pub fn directories(&self) -> Vec<&Path> {
        // As text, like Kafka: `Path` treats "/a" and "/a/" as equal.
        let metadata_log_dir = self.metadata_log_dir.as_os_str();
        let mut others: BTreeSet<&OsStr> = self.log_dirs.iter().map(|dir| dir.as_os_str()).collect();
        others.remove(metadata_log_dir);
        iter::once(metadata_log_dir).chain(others).map(Path::new).collect()
    }

    /// Whether `dir` is the metadata log directory. The paths are compared as text.
    pub fn is_metadata_log_dir(&self, dir: &Path) -> bool {
        dir.as_os_str() == self.metadata_log_dir.as_os_str()
    }

    /// Whether a broker's `LogManager` loads every sub-directory of `dir`.
    pub fn is_read_by_log_manager(&self, dir: &Path) -> bool {
        self.roles.is_broker() && self.log_dirs.iter().any(|log_dir| log_dir.as_os_str() == dir.as_os_str())
    }
}
