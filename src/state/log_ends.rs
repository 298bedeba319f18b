//! How far each node has had the committed metadata log on its disk. A disk with less has gone back in time.
//!
//! No disk can show that by itself, and the nodes that know may be down. So the agents report these positions, the
//! webhook stores them in kraftlet's state, and `init` reads the mounted copy. An old copy only detects less.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::kafka::{ClusterId, NodeId};
use crate::state::recovery_record::LogPosition;

/// The report of an agent, and the stored record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LogEnds {
    format_version: u32,
    pub cluster_id: String,
    /// The epoch of a position is that of the leader that has reported it.
    pub nodes: BTreeMap<NodeId, LogPosition>,
}

/// The name of the record in kraftlet's state and in its mount.
pub const LOG_ENDS_KEY: &str = "log-ends.json";

/// Enough for 2,000 nodes.
pub const MAX_LOG_ENDS_BYTES: usize = 128 << 10;

const FORMAT_VERSION: u32 = 1;

impl LogEnds {
    pub fn new(cluster_id: String, nodes: BTreeMap<NodeId, LogPosition>) -> Self {
        Self { format_version: FORMAT_VERSION, cluster_id, nodes }
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, String> {
        let record: Self = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        if record.format_version != FORMAT_VERSION {
            return Err(format!("it has format version {}, expected {FORMAT_VERSION}", record.format_version));
        }
        Ok(record)
    }

    /// JSON in one line.
    pub fn encode(&self) -> String {
        serde_json::json!(self).to_string()
    }

    /// The record of another cluster, which had the same name before, has no positions.
    pub fn position(&self, cluster_id: &ClusterId, node_id: NodeId) -> Option<LogPosition> {
        if self.cluster_id == cluster_id.as_str() { self.nodes.get(&node_id).copied() } else { None }
    }

    /// The text that replaces a `stored` record after this report; `None` if that stays.
    ///
    /// A node that is down or scaled away keeps its position. One that runs also gets a lower one, so that the record
    /// follows a cluster that was restored or recovered.
    pub fn in_place_of(&self, stored: Option<&str>) -> Option<String> {
        let mut merged = self.clone();
        if let Some(text) = stored.filter(|text| text.len() <= MAX_LOG_ENDS_BYTES)
            && let Ok(record) = Self::decode(text.as_bytes())
            && record.cluster_id == self.cluster_id
        {
            merged = record;
            merged.nodes.extend(&self.nodes);
        }
        Some(merged.encode()).filter(|text| Some(text.as_str()) != stored)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ends(cluster_id: &str, offsets: &[(i32, i64)]) -> LogEnds {
        let entry = |&(id, end_offset): &(i32, i64)| (id.try_into().unwrap(), LogPosition { epoch: 3, end_offset });
        LogEnds::new(cluster_id.to_owned(), offsets.iter().map(entry).collect())
    }

    #[test]
    fn report_changes_only_the_nodes_that_run() {
        let report = ends("a", &[(1, 50)]);
        for (stored, want) in [
            (None, Some(report.clone())),
            (Some(ends("a", &[(0, 20), (1, 20)]).encode()), Some(ends("a", &[(0, 20), (1, 50)]))),
            (Some(ends("a", &[(0, 90), (1, 90)]).encode()), Some(ends("a", &[(0, 90), (1, 50)]))),
            (Some(ends("a", &[(0, 20), (1, 50)]).encode()), None),
            (Some(ends("former", &[(0, 90)]).encode()), Some(report.clone())),
            (Some("{".to_owned()), Some(report.clone())),
        ] {
            assert_eq!(report.in_place_of(stored.as_deref()), want.map(|want| want.encode()), "{stored:?}");
        }
    }
}
