//! The names of the files and sub-directories in a log directory.

use crate::kafka::FIRST_SNAPSHOT;

/// Marks a directory as formatted, so it is written last (`MetaPropertiesEnsemble.META_PROPERTIES_NAME`).
pub const META_PROPERTIES: &str = "meta.properties";

/// The temporary name of the first snapshot. Kafka's tool uses a random number in its middle, kraftlet a constant.
/// Kafka deletes both at its start (`KafkaRaftLog.recoverSnapshots`).
pub(crate) const FIRST_SNAPSHOT_TEMPORARY: &str = "00000000000000000000-0000000000-kraftlet.checkpoint.part";

/// The file with the epoch and the vote of this node (`FileQuorumStateStore`).
pub(crate) const QUORUM_STATE: &str = "quorum-state";

/// How Kafka's `LogManager` treats a sub-directory of a log directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SubDirectoryType {
    /// The metadata log, which `LogManager` ignores.
    MetadataPartition,
    /// A topic partition that is in use, moving, or about to be deleted.
    Partition,
    /// The cache of tiered storage (`RemoteIndexCache.DIR_NAME`), which may be empty.
    RemoteIndexCache,
    /// Created by the formatting tools of some file systems, in their root directory. A broker stops at it as at any
    /// other foreign directory.
    LostAndFound,
    /// Any other name. A broker that finds it in one of its log directories stops at once.
    Foreign,
}

/// As in `LogManager.loadLogs` and `LocalLog.parseTopicPartitionName`, which are the same in 3.7 to 4.4.
pub(crate) fn classify(name: &str) -> SubDirectoryType {
    match (name, topic(name)) {
        ("remote-log-index-cache", _) => SubDirectoryType::RemoteIndexCache,
        ("lost+found", _) => SubDirectoryType::LostAndFound,
        (_, Some("__cluster_metadata")) => SubDirectoryType::MetadataPartition,
        (_, Some(_)) => SubDirectoryType::Partition,
        (_, None) => SubDirectoryType::Foreign,
    }
}

/// Whether a sub-directory of a log directory has the name of a topic partition.
pub fn is_partition(name: &str) -> bool {
    classify(name) == SubDirectoryType::Partition
}

/// Whether a file in the metadata partition may exist before Kafka's first start: the first snapshot, and the
/// temporary file of an interrupted format. Kafka itself writes all others.
pub(crate) fn is_written_by_format(name: &str) -> bool {
    name == FIRST_SNAPSHOT || name.ends_with(".checkpoint.part")
}

/// Whether Kafka only writes this file in the metadata partition while there is a log segment.
///
/// At its first start Kafka creates `leader-epoch-checkpoint`, then the first segment (`UnifiedLog.create`,
/// `LogLoader`), then `partition.metadata`, the files named by an offset (indexes, producer snapshots, snapshots),
/// and `quorum-state` (`KafkaRaftClient.initialize`, which needs the log). Later it creates a new segment before it
/// deletes the last one (`LocalLog.createAndDeleteSegment`). So if Kafka is killed, it always leaves a segment beside
/// these files. If there is none, the log was deleted by something else.
pub(crate) fn needs_segment(name: &str) -> bool {
    let has_offset = name.as_bytes().get(..20).is_some_and(|offset| offset.iter().all(u8::is_ascii_digit));
    name == QUORUM_STATE || name == "partition.metadata" || (has_offset && !is_written_by_format(name))
}

/// Whether a file in the metadata partition is a log segment. `size` is in bytes.
///
/// `LocalLog.createAndDeleteSegment` renames an empty segment before it creates the next one at the same offset. This
/// happens at every start of a node whose log is empty after a snapshot.
pub(crate) fn is_segment(name: &str, size: u64) -> bool {
    name.ends_with(".log") || (name.ends_with(".log.deleted") && size == 0)
}

/// Whether a file of the metadata log shows that the quorum has had a leader.
pub(crate) fn has_records(name: &str, size: u64) -> bool {
    !is_written_by_format(name) && ((name.ends_with(".log") && size > 0) || name.ends_with(".checkpoint"))
}

/// The offset of 20 digits with which the name of a segment or a snapshot begins.
pub(crate) fn base_offset(name: &str) -> i64 {
    name.get(..20).and_then(|digits| digits.parse().ok()).unwrap_or_default()
}

/// The topic in the name of a partition directory: `<topic>-<n>`, or `<topic>-<n>.<unique id>-delete` and the like.
fn topic(name: &str) -> Option<&str> {
    let suffixed = ["-delete", "-future", "-stray"].iter().any(|suffix| name.ends_with(suffix));
    let partition_name = if suffixed {
        let (partition_name, unique) = name.rsplit_once('.')?;
        let unique = unique.rsplit_once('-').map_or("", |(unique, _)| unique);
        if unique.is_empty() || name.chars().any(char::is_whitespace) {
            return None;
        }
        partition_name
    } else {
        name
    };
    let (topic, number) = partition_name.rsplit_once('-')?;
    // As `Integer.parseInt`. The text after the last dash cannot have a minus sign.
    (!topic.is_empty() && number.parse::<i32>().is_ok()).then_some(topic)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sub_directories_are_classified_as_by_kafka() {
        for (name, want) in [
            ("orders-0", SubDirectoryType::Partition),
            ("a-b-c-2147483647", SubDirectoryType::Partition),
            ("a.b-1", SubDirectoryType::Partition),
            ("__consumer_offsets-49", SubDirectoryType::Partition),
            ("orders-3.0f2b5e1c8a-delete", SubDirectoryType::Partition),
            ("orders-3.0f2b5e1c8a-future", SubDirectoryType::Partition),
            ("orders-3.0f2b5e1c8a-stray", SubDirectoryType::Partition),
            ("__cluster_metadata-0", SubDirectoryType::MetadataPartition),
            ("remote-log-index-cache", SubDirectoryType::RemoteIndexCache),
            ("lost+found", SubDirectoryType::LostAndFound),
            ("metadata", SubDirectoryType::Foreign),
            ("orders", SubDirectoryType::Foreign),
            ("orders-", SubDirectoryType::Foreign),
            ("-1", SubDirectoryType::Foreign),
            ("orders-x", SubDirectoryType::Foreign),
            ("orders-2147483648", SubDirectoryType::Foreign),
            ("orders-delete", SubDirectoryType::Foreign),
            ("orders-3-delete", SubDirectoryType::Foreign),
            ("orders.0f2b-delete", SubDirectoryType::Foreign),
            ("orders-3.-delete", SubDirectoryType::Foreign),
            (".snapshot", SubDirectoryType::Foreign),
            ("", SubDirectoryType::Foreign),
        ] {
            assert_eq!(classify(name), want, "{name}");
        }
    }

    #[test]
    fn only_a_format_writes_the_first_snapshot_and_its_parts() {
        for (name, want) in [
            (FIRST_SNAPSHOT, true),
            (FIRST_SNAPSHOT_TEMPORARY, true),
            ("00000000000000000000-0000000000-3141592653.checkpoint.part", true),
            ("00000000000000000000.log", false),
            ("00000000000000000120-0000000003.checkpoint", false),
            ("leader-epoch-checkpoint", false),
            ("partition.metadata", false),
            (QUORUM_STATE, false),
        ] {
            assert_eq!(is_written_by_format(name), want, "{name}");
        }
    }

    #[test]
    fn some_files_need_a_log_segment() {
        for (name, want) in [
            (QUORUM_STATE, true),
            ("partition.metadata", true),
            ("00000000000000000120-0000000003.checkpoint", true),
            ("00000000000000000120.index", true),
            ("00000000000000000120.snapshot", true),
            (FIRST_SNAPSHOT, false),
            (FIRST_SNAPSHOT_TEMPORARY, false),
            ("00000000000000000120-0000000003-3141592653.checkpoint.part", false),
            ("leader-epoch-checkpoint", false),
            ("lost+found", false),
        ] {
            assert_eq!(needs_segment(name), want, "{name}");
        }
        for (name, size, want) in [
            ("00000000000000000000.log", 0, true),
            ("00000000000000000120.log", 9, true),
            ("00000000000000000120.log.deleted", 0, true),
            ("00000000000000000120.log.deleted", 9, false),
            ("00000000000000000120.index", 9, false),
        ] {
            assert_eq!(is_segment(name, size), want, "{name} {size}");
        }
    }
}
