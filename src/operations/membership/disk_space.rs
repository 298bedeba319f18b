//! Which brokers have space for another replica.

use std::collections::BTreeMap;

use crate::base::reporting::named;
use crate::kafka::{BrokerLogDirs, LogDirSpace, NodeId};

/// The space of the brokers that have responded, and the sizes of the partitions that are to be moved.
#[derive(Debug, Clone, Default)]
pub(super) struct DiskSpace {
    available_bytes: BTreeMap<NodeId, u64>,
    partition_bytes: BTreeMap<(String, i32), u64>,
    /// Why a broker is missing.
    pub failure: Option<String>,
}

/// The part of a disk that moves leave free: partitions grow meanwhile, and the agents of other brokers plan moves too.
const RESERVE_PERCENT: u64 = 10;

impl DiskSpace {
    pub(super) fn add(&mut self, broker: NodeId, log_dirs: BrokerLogDirs) {
        let available = |dir: &LogDirSpace| match dir.total_bytes {
            // Some file systems have no size.
            0 => u64::MAX,
            total => dir.usable_bytes.saturating_sub(total / 100 * RESERVE_PERCENT),
        };
        // Kafka chooses the directory with the fewest partitions, which may be the fullest (`LogManager.nextLogDirs`).
        self.available_bytes.insert(broker, log_dirs.usable.iter().map(available).min().unwrap_or(0));
        for (partition, bytes) in log_dirs.partition_bytes {
            let largest = self.partition_bytes.entry(partition).or_default();
            *largest = bytes.max(*largest);
        }
    }

    /// The size of its largest replica; 0 if no broker has reported one.
    pub(super) fn size_of(&self, topic: &str, partition: i32) -> u64 {
        self.partition_bytes.get(&(topic.to_owned(), partition)).copied().unwrap_or(0)
    }

    pub(super) fn fits(&self, broker: NodeId, bytes: u64) -> bool {
        self.available_bytes.get(&broker).is_some_and(|available| *available > bytes)
    }

    /// The message if a partition fits on none of its possible targets.
    pub(super) fn describe_shortage(&self, topic: &str, partition: i32) -> String {
        let reserve = format!("{RESERVE_PERCENT} % of each disk must stay free");
        let (mib, cause) = (self.size_of(topic, partition) >> 20, self.failure.as_ref().unwrap_or(&reserve));
        let name = named("a partition", format_args!("{topic}-{partition}"));
        format!("no broker that could receive {name} reports enough space for its {mib} MiB; {cause}")
    }

    /// For a move that is planned or in progress.
    pub(super) fn reserve(&mut self, broker: NodeId, bytes: u64) {
        if let Some(available) = self.available_bytes.get_mut(&broker) {
            *available = available.saturating_sub(bytes);
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::quorum::testing::node;

    /// Brokers from 0 on with so many MiB available. Each partition of `orders` has 10 MiB.
    pub(crate) fn space(available_mib: &[u64]) -> DiskSpace {
        let available_bytes = (0..).map(node).zip(available_mib.iter().map(|mib| mib << 20)).collect();
        let partition_bytes = (0..300).map(|index| (("orders".to_owned(), index), 10 << 20)).collect();
        DiskSpace { available_bytes, partition_bytes, failure: None }
    }

    #[test]
    fn fullest_directory_and_largest_replica_count() {
        let mut space = DiskSpace::default();
        for (id, usable, bytes) in [(1, &[900, 300][..], 50), (2, &[], 20), (3, &[100], 0)] {
            let usable = usable.iter().map(|usable| LogDirSpace { total_bytes: 1000, usable_bytes: *usable }).collect();
            let partition_bytes = [(("a".to_owned(), 0), bytes)].into();
            space.add(
                node(id),
                BrokerLogDirs { usable, partition_bytes, replica_bytes: bytes, ..BrokerLogDirs::default() },
            );
        }
        assert_eq!((space.size_of("a", 0), space.size_of("a", 1)), (50, 0));
        // Broker 2 is cordoned, 3 has only its reserve, and 4 has not responded.
        assert_eq!([1, 2, 3, 4].map(|id| space.fits(node(id), 0)), [true, false, false, false]);
        assert_eq!([199, 200].map(|bytes| space.fits(node(1), bytes)), [true, false]);
        space.reserve(node(1), 150);
        assert_eq!([49, 50].map(|bytes| space.fits(node(1), bytes)), [true, false]);
    }
}
