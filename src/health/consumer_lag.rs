//! The lag of the consumer groups that this broker coordinates. Only the metrics show it.

use std::sync::Arc;
use std::time::Duration;

use crate::base::SteadyTime;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum ConsumerLag {
    /// The settings do not ask for it, or this node is no broker.
    #[default]
    Off,
    /// The broker does not serve, or has not listed its groups.
    Unknown,
    Read(Arc<LagReading>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LagReading {
    pub began_at: SteadyTime,
    pub duration: Duration,
    pub samples: Vec<GroupSample>,
    /// The groups with a sum or a number of members that does not fit into a scrape.
    pub omitted_groups: usize,
    /// The groups with a value that Kafka has not returned.
    pub unreadable_groups: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupSample {
    pub group: Arc<str>,
    pub value: GroupValue,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupValue {
    Members(usize),
    /// The sum over the partitions in which the group has committed an offset.
    Lag {
        topic: String,
        records: u64,
    },
    /// The same partitions one by one, for a group with members. A scrape has all of them, or none.
    Partitions {
        topic: String,
        partitions: Vec<PartitionLag>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionLag {
    pub index: i32,
    pub offset: i64,
    pub records: u64,
}

impl LagReading {
    /// From the beginning of a reading: its own time, the pause, and the time of the next one.
    pub const MAX_AGE: Duration = Duration::from_secs(90);
}
