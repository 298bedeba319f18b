//! The record of a recovery. It is stored in kraftlet's state and beside the settings ([`crate::state`]).
//!
//! The kubelet mounts both together with the settings, so an `init` that can read the settings can read the record.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::{Reason, ReportedError};
use crate::kafka::{ClusterId, NodeId};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryRecord {
    format_version: u32,
    cluster_id: String,
    /// Counts the changes, so that the newer of two records is known.
    pub revision: u64,
    /// The nodes that a person has named, whose pods were deleted. No step waits for them, except as below.
    pub(crate) given_up: BTreeSet<NodeId>,
    /// The brokers that were named for a defect of their copy, and have partitions. The elections wait for them.
    #[serde(default)]
    pub(crate) awaited_brokers: BTreeSet<NodeId>,
    /// While this is set, no node starts.
    pub(crate) preparing: Option<RecoveryPreparation>,
    /// The last recovery whose voters were allowed to start. It remains for ever.
    pub(crate) current: Option<StartedRecovery>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RecoveryPreparation {
    /// The controllers are being stopped. No disk has changed, so the recovery can still be cancelled.
    Stopping,
    Seeding(SeedPlan),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct StartedRecovery {
    pub plan: SeedPlan,
    pub stage: RecoveryStage,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SeedPlan {
    /// The epoch in which the seed is continued. Every log of the new history reaches it, and no older one does.
    pub epoch: i32,
    pub source: NodeId,
    pub position: LogPosition,
    /// The controllers that get the seed.
    pub controllers: BTreeSet<NodeId>,
    /// The brokers without data. Their disks may have been formatted since.
    pub empty_brokers: BTreeSet<NodeId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RecoveryStage {
    /// The controllers with the seed start, and elect a leader.
    Starting,
    /// The other nodes start, except brokers without data. Partitions get leaders.
    Electing,
    /// All nodes start.
    Joining,
    Complete,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FormatVersion {
    format_version: u32,
}

/// The name of the record in the ConfigMaps and their mounts.
pub const RECOVERY_KEY: &str = "recovery.json";

/// The limit of a ConfigMap.
pub const MAX_RECORD_BYTES: u64 = 1 << 20;

const FORMAT_VERSION: u32 = 1;

impl RecoveryRecord {
    /// The record of a cluster that has had no recovery.
    pub fn empty(cluster_id: &ClusterId) -> Self {
        Self {
            format_version: FORMAT_VERSION,
            cluster_id: cluster_id.to_string(),
            revision: 0,
            given_up: BTreeSet::new(),
            awaited_brokers: BTreeSet::new(),
            preparing: None,
            current: None,
        }
    }

    /// The record of another cluster, which had the same ConfigMap before, counts as empty.
    pub fn decode(bytes: &[u8], cluster_id: &ClusterId) -> Result<Self, ReportedError> {
        let record = Self::decode_any(bytes)?;
        Ok(if record.cluster_id == cluster_id.as_str() { record } else { Self::empty(cluster_id) })
    }

    fn decode_any(bytes: &[u8]) -> Result<Self, ReportedError> {
        let invalid = |error: serde_json::Error| {
            ReportedError::new(Reason::RecoveryRecordInvalid, "the recovery record is not valid").with_source(&error)
        };
        let FormatVersion { format_version } = serde_json::from_slice(bytes).map_err(invalid)?;
        if format_version != FORMAT_VERSION {
            let message = format!(
                "the recovery record has format version {format_version}, expected {FORMAT_VERSION}: use a newer \
                 kraftlet release"
            );
            return Err(ReportedError::new(Reason::RecoveryRecordInvalid, message));
        }
        serde_json::from_slice(bytes).map_err(invalid)
    }

    /// The text that replaces a `stored` record; `None` if that is not older.
    pub fn in_place_of(&self, stored: Option<&str>) -> Result<Option<String>, ReportedError> {
        let stored = stored.map(|text| Self::decode_any(text.as_bytes())).transpose()?;
        let revision = stored.filter(|stored| stored.cluster_id == self.cluster_id).map_or(0, |stored| stored.revision);
        Ok((self.revision > revision).then(|| self.encode()))
    }

    /// JSON in one line.
    pub fn encode(&self) -> String {
        serde_json::json!(self).to_string()
    }

    /// The epoch at which the present history begins; `None` if no recovery has started any voter.
    pub fn epoch(&self) -> Option<i32> {
        self.current.as_ref().map(|current| current.plan.epoch)
    }

    pub fn is_unfinished(&self) -> bool {
        self.preparing.is_some() || self.unfinished_plan().is_some()
    }

    /// The newest plan, unless its recovery is complete.
    pub(crate) fn unfinished_plan(&self) -> Option<&SeedPlan> {
        if let Some(RecoveryPreparation::Seeding(plan)) = &self.preparing {
            return Some(plan);
        }
        self.current.as_ref().filter(|current| current.stage != RecoveryStage::Complete).map(|current| &current.plan)
    }

    /// The next revision, with a change.
    pub(crate) fn changed(&self, change: impl FnOnce(&mut Self)) -> Self {
        let mut record = self.clone();
        record.revision = self.revision.saturating_add(1);
        change(&mut record);
        record
    }

    /// The next revision, in another stage of the recovery that has started.
    pub(crate) fn at_stage(&self, stage: RecoveryStage) -> Self {
        self.changed(|record| record.current.iter_mut().for_each(|current| current.stage = stage))
    }
}

/// The end of a log. Positions are ordered as in Raft: by epoch first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LogPosition {
    pub epoch: i32,
    pub end_offset: i64,
}

impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "epoch {}, offset {}", self.epoch, self.end_offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;

    /// Nodes read this format for as long as the cluster exists.
    const VERSION_1: &str = r#"{"clusterId":"q0vKzSbHQm6oXGrJv8mYmA","current":{"plan":{"controllers":[0],
        "emptyBrokers":[1],"epoch":1000004,"position":{"endOffset":812,"epoch":3},"source":10},"stage":"complete"},
        "formatVersion":1,"givenUp":[2],"preparing":null,"revision":7}"#;

    #[test]
    fn only_a_known_format_of_this_cluster_counts() {
        let cluster_id = "q0vKzSbHQm6oXGrJv8mYmA".parse().unwrap();
        let check = |text: &str, want| {
            let found = RecoveryRecord::decode(text.as_bytes(), &cluster_id);
            assert_eq!(found.map(|record| record.epoch()).map_err(|error| error.reason()), want, "{text}");
        };
        check(VERSION_1, Ok(Some(1_000_004)));
        check(&VERSION_1.replace("q0vK", "AAAA"), Ok(None));
        check(&VERSION_1.replace("\"formatVersion\":1", "\"formatVersion\":2"), Err(Reason::RecoveryRecordInvalid));
        check(&VERSION_1.replace("complete", "later"), Err(Reason::RecoveryRecordInvalid));
        check("", Err(Reason::RecoveryRecordInvalid));
    }
}
