//! The last `metadata.version` that Kafka reads from a metadata log when it starts.
//!
//! A release that does not know this level cannot load the metadata. A controller ends some seconds after its start,
//! and a broker only after a minute (`initial.broker.registration.timeout.ms`). So `init` reads the level first.
//!
//! A metadata log may have gigabytes. Only these parts of it are read:
//!
//! - The start of the newest snapshot, where the feature levels are before all other records (`MetadataImage.write`).
//! - The log from the end of this snapshot on, up to [`MAX_BYTES`]. This usually is less than 1 MiB: Kafka writes a
//!   snapshot every hour, and after 20 MiB of records (`metadata.log.max.record.bytes.between.snapshots`). The segment
//!   may have 1 GiB before the end of the snapshot, and a batch can only be found from the start of another one. So the
//!   index of the segment gives the position at which the search starts.
//! - The first 64 KiB of each batch. A batch of a snapshot may have 8 MiB, and the first one begins with the feature
//!   levels. In the log, only batches with many new partitions are larger.
//!
//! The last level counts, not the highest one. `kafka-features downgrade` can return to a level with the same record
//! formats, such as from 4.2 to 4.1. A broker of the older release then starts: it only logs an error for the higher
//! level (`metadataLoaderFaultHandler` in `SharedServer`). The last records may be uncommitted. They count too: other
//! controllers may have them, and commit them later.
//!
//! If a kill has left half a batch, or a file cannot be read, the search ends there. This is no error.

use std::io::{BufReader, Read};
use std::{io, iter};

use crate::kafka;
use crate::kafka::{MetadataRecord, MetadataVersion, PREFIX_BYTES, WireReader};

/// More than the 20 MiB after which Kafka writes the next snapshot. Reading this much takes some tenths of a second.
pub(crate) const MAX_BYTES: u64 = 32 << 20;

const MAX_BATCH_BYTES: usize = 64 << 10;

/// The levels of `metadata.version` in a snapshot or a segment, from the batch at `first_offset` on.
pub fn finalized_levels(log: impl Read, first_offset: i64) -> impl Iterator<Item = MetadataVersion> {
    metadata_records(log, first_offset, MAX_BATCH_BYTES).filter_map(|record| {
        let MetadataRecord::FeatureLevel { name, level } = record else { return None };
        (name == "metadata.version").then(|| MetadataVersion::from_level(level))
    })
}

/// The records in the first `batch_bytes` of each batch, from the one at `first_offset` on.
pub(super) fn metadata_records(
    log: impl Read,
    first_offset: i64,
    batch_bytes: usize,
) -> impl Iterator<Item = MetadataRecord> {
    let mut log = BufReader::new(log);
    iter::from_fn(move || next_batch(&mut log, batch_bytes))
        .filter(move |(base_offset, _)| *base_offset >= first_offset)
        .flat_map(|(_, content)| kafka::first_records(content))
        // Control records cannot be decoded as metadata records.
        .filter_map(|record| MetadataRecord::decode(&record).ok())
}

/// The position of a batch in a segment, at or shortly before the offset, which is relative to that of the segment.
///
/// The index has an entry for every 4 KiB of the log: the last offset of a batch, and its position (`OffsetIndex`).
/// While Kafka runs, and after a kill, the rest of the file has zeros.
pub fn indexed_position(index: impl Read, relative_offset: i64) -> u64 {
    let mut index = BufReader::new(index);
    let entries = iter::from_fn(|| {
        let mut entry = [0; 8];
        index.read_exact(&mut entry).ok()?;
        let mut entry = WireReader::new(&entry);
        Some((i64::from(entry.u32().ok()?), u64::from(entry.u32().ok()?)))
    });
    let earlier = entries.take_while(|(offset, _)| (1..=relative_offset).contains(offset));
    earlier.last().map_or(0, |(_, position)| position)
}

/// The base offset and the first bytes of the next batch. `None` at the end, and at an incomplete batch.
fn next_batch(log: &mut impl Read, max_bytes: usize) -> Option<(i64, Vec<u8>)> {
    let mut prefix = [0; PREFIX_BYTES];
    log.read_exact(&mut prefix).ok()?;
    let mut prefix = WireReader::new(&prefix);
    let (base_offset, length) = (prefix.i64().ok()?, prefix.i32().ok()?);
    let length = usize::try_from(length).ok().filter(|length| *length > 0)?;
    let mut content = vec![0; length.min(max_bytes)];
    log.read_exact(&mut content).ok()?;
    let rest = (length - content.len()) as u64;
    io::copy(&mut log.take(rest), &mut io::sink()).ok()?;
    Some((base_offset, content))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::kafka::{BatchKind, RecordBatch};

    fn batch(base_offset: i64, records: &[MetadataRecord]) -> Vec<u8> {
        let records = records.iter().map(MetadataRecord::encode).collect();
        RecordBatch { base_offset, kind: BatchKind::Data, timestamp_ms: 0, records }.encode()
    }

    fn feature(name: &str, level: i16) -> MetadataRecord {
        MetadataRecord::FeatureLevel { name: name.to_owned(), level }
    }

    #[test]
    fn level_is_found_in_files_of_kafkas_tool() {
        const SNAPSHOT: &str = "disk/data/__cluster_metadata-0/00000000000000000000-0000000000.checkpoint";
        for (case, file, want) in [
            ("kafka-3.7.2/static-combined", "disk/data/bootstrap.checkpoint", Some("3.7-IV4")),
            ("kafka-4.3.1/static-combined", "disk/data/bootstrap.checkpoint", Some("4.3-IV0")),
            ("kafka-4.4.0/static-combined-release-3.9", SNAPSHOT, Some("3.9-IV0")),
            ("kafka-4.4.0/dynamic-combined-release-4.1", SNAPSHOT, Some("4.1-IV1")),
            ("kafka-4.4.0/static-combined-scram", SNAPSHOT, Some("4.4-IV2")),
            // It only has the voters.
            ("kafka-4.3.1/dynamic-standalone", SNAPSHOT, None),
        ] {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(case).join(file);
            let found: Vec<_> =
                finalized_levels(std::fs::File::open(path).unwrap(), 0).map(|level| level.to_string()).collect();
            assert_eq!(found, Vec::from_iter(want), "{case}");
        }
    }

    #[test]
    fn levels_are_found_until_a_batch_is_incomplete() {
        let topic = MetadataRecord::Other { api_key: 2, version: 0, body: vec![7; MAX_BATCH_BYTES] };
        let log = [
            batch(4, &[feature("metadata.version", 21), feature("group.version", 1)]),
            batch(6, &[feature("metadata.version", 30), topic.clone()]),
            batch(8, &[topic]),
            batch(9, &[feature("metadata.version", 99)]),
        ]
        .concat();
        let check = |bytes: &[u8], first_offset, want: &[i16]| {
            let found: Vec<_> = finalized_levels(bytes, first_offset).map(MetadataVersion::level).collect();
            assert_eq!(found, want, "{} bytes from {first_offset}", bytes.len());
        };
        check(&log, 0, &[21, 30, 99]);
        check(&log, 6, &[30, 99]);
        check(&log, 10, &[]);
        check(&log[..log.len() - 1], 0, &[21, 30]);
        check(&log[..20], 0, &[]);
        check(&[&log[..], &[0; 4096]].concat(), 9, &[99]);
        check(&[0xff; 4096], 0, &[]);
        check(b"x", 0, &[]);
    }

    /// The first entries of an index that Kafka 4.4.0 has written.
    #[test]
    fn index_gives_the_batch_before_an_offset() {
        let entries: [u32; 8] = [148, 4195, 298, 8296, 475, 12508, 0, 0];
        let index: Vec<u8> = entries.iter().flat_map(|number| number.to_be_bytes()).collect();
        for (offset, want) in [(-5, 0), (0, 0), (147, 0), (148, 4195), (474, 8296), (475, 12508), (i64::MAX, 12508)] {
            assert_eq!(indexed_position(&index[..], offset), want, "{offset}");
        }
        assert_eq!(indexed_position(&index[..9], 500), 4195);
    }
}
