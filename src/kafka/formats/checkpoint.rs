//! The two checkpoint files of a formatted KRaft log directory, as lists of record batches.
//!
//! Up to Kafka 4.3 the bootstrap records are in `bootstrap.checkpoint`, and the initial voters of a dynamic quorum
//! are in the snapshot `00000000000000000000-0000000000.checkpoint`, which has control records only. From 4.4 on
//! (KIP-1170) the snapshot has the bootstrap records too, and the other file does not exist. Kafka writes them with
//! `BatchFileWriter` and `RecordsSnapshotWriter`.

use std::error::Error;
use std::fmt;

use crate::base::{Reason, ReportedError};
use crate::kafka::formats::metadata_records::{ControlRecord, InitialVoter, MetadataRecord, MetadataRecordError};
use crate::kafka::formats::record_batch::{BatchKind, Record, RecordBatch, RecordBatchError};
use crate::kafka::wire::WireReader;

/// The file with the bootstrap records up to Kafka 4.3, in every log directory.
pub const BOOTSTRAP_CHECKPOINT: &str = "bootstrap.checkpoint";

/// The first snapshot (offset 0, epoch 0), in the directory of the metadata partition.
pub const FIRST_SNAPSHOT: &str = "00000000000000000000-0000000000.checkpoint";

/// The directory of the metadata partition, in the metadata log directory.
pub const METADATA_PARTITION: &str = "__cluster_metadata-0";

/// Three batches, each of at most 8 MiB (`KafkaRaftClient.MAX_BATCH_SIZE_BYTES`).
pub(crate) const MAX_BYTES: usize = 24 * 1024 * 1024;

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    pub kraft_version: Option<i16>,
    pub voters: Option<Vec<InitialVoter>>,
    /// The records of the data batches, in order.
    pub records: Vec<MetadataRecord>,
}

#[derive(Clone, Copy)]
enum CheckpointStage {
    BeforeHeader,
    BeforeFooter,
    Complete,
}

/// Encodes `bootstrap.checkpoint`: a batch each for the header (with timestamp 0), the records and the footer.
pub fn encode_bootstrap_checkpoint(records: &[MetadataRecord], now_ms: i64) -> Vec<u8> {
    encode(&[ControlRecord::SnapshotHeader(0)], records, now_ms)
}

/// Encodes the first snapshot. The voters may be in any order.
///
/// From Kafka 3.9 to 4.3 it has `kraft_version` 1 and the voters, but no records. From 4.4 on it always has the
/// records, and `kraft_version` and voters if the quorum is dynamic. A `kraft_version` of 0 means a static quorum,
/// with its voters in the configuration: neither is recorded.
pub fn encode_first_snapshot(
    kraft_version: Option<i16>,
    voters: Option<&[InitialVoter]>,
    records: &[MetadataRecord],
    now_ms: i64,
) -> Vec<u8> {
    let mut controls = vec![ControlRecord::SnapshotHeader(now_ms)];
    if let Some(level @ 1..) = kraft_version {
        controls.push(ControlRecord::KRaftVersion(level));
        controls.extend(voters.map(|voters| ControlRecord::Voters(in_kafkas_order(voters))));
    }
    encode(&controls, records, now_ms)
}

pub fn decode_checkpoint(bytes: &[u8]) -> Result<Checkpoint, ReportedError> {
    if bytes.len() > MAX_BYTES {
        return Err(corrupt(format!("has {} bytes, expected at most {MAX_BYTES} after formatting", bytes.len())));
    }
    // The disk was full, or the file was copied incompletely.
    let truncated = || {
        let defect = format!("is cut off at byte {}: it does not end in a snapshot footer", bytes.len());
        ReportedError::new(Reason::CheckpointTruncated, format!("the checkpoint {defect}"))
    };
    let mut checkpoint = Checkpoint::default();
    let mut stage = CheckpointStage::BeforeHeader;
    let mut reader = WireReader::new(bytes);
    while !reader.rest().is_empty() {
        let at = bytes.len() - reader.rest().len();
        let batch = RecordBatch::decode(&mut reader).map_err(|error| match error {
            RecordBatchError::Truncated => truncated(),
            RecordBatchError::Unsupported { .. } => newer(&error),
            _ => corrupt(format!("is damaged at byte {at}")).with_source(&error),
        })?;
        let damaged = |error| match error {
            MetadataRecordError::Unsupported { .. } => newer(&error),
            _ => corrupt(format!("is damaged in the batch at byte {at}")).with_source(&error),
        };
        for record in &batch.records {
            let control = (batch.kind == BatchKind::Control).then(|| ControlRecord::decode(record));
            match (stage, control.transpose().map_err(damaged)?) {
                (CheckpointStage::BeforeHeader, Some(ControlRecord::SnapshotHeader(_))) => {
                    stage = CheckpointStage::BeforeFooter;
                }
                (CheckpointStage::BeforeHeader, _) => return Err(corrupt("has no snapshot header at its start")),
                (CheckpointStage::Complete, _) => return Err(corrupt("has records after its footer")),
                (_, None) => checkpoint.records.push(MetadataRecord::decode(record).map_err(damaged)?),
                (_, Some(ControlRecord::SnapshotFooter)) => stage = CheckpointStage::Complete,
                (_, Some(ControlRecord::KRaftVersion(level))) => checkpoint.kraft_version = Some(level),
                (_, Some(ControlRecord::Voters(voters))) => checkpoint.voters = Some(voters),
                (_, Some(ControlRecord::SnapshotHeader(_))) => return Err(corrupt("has two snapshot headers")),
                (_, Some(ControlRecord::Other(_))) => {}
            }
        }
    }
    if matches!(stage, CheckpointStage::Complete) { Ok(checkpoint) } else { Err(truncated()) }
}

/// Adds a batch before the footer of a snapshot. `None` if the snapshot does not end in a footer.
pub fn extend_snapshot(mut snapshot: Vec<u8>, records: &[MetadataRecord]) -> Option<Vec<u8>> {
    let footer_at = snapshot.len().checked_sub(encode(&[], &[], 0).len())?;
    let mut footer = RecordBatch::decode(&mut WireReader::new(&snapshot.split_off(footer_at))).ok()?;
    if footer.records != [ControlRecord::SnapshotFooter.encode()?] {
        return None;
    }
    let added = records.iter().map(MetadataRecord::encode).collect();
    snapshot.extend(RecordBatch { kind: BatchKind::Data, records: added, ..footer }.encode());
    footer.base_offset += records.len() as i64;
    snapshot.extend(footer.encode());
    Some(snapshot)
}

fn corrupt(defect: impl fmt::Display) -> ReportedError {
    ReportedError::new(Reason::CheckpointCorrupt, format!("the checkpoint {defect}"))
}

fn newer(error: &dyn Error) -> ReportedError {
    ReportedError::new(Reason::CheckpointFromNewerKafka, "the checkpoint is from a newer Kafka").with_source(error)
}

fn encode(controls: &[ControlRecord], records: &[MetadataRecord], now_ms: i64) -> Vec<u8> {
    let batches: [(BatchKind, Vec<Record>); 3] = [
        (BatchKind::Control, controls.iter().filter_map(ControlRecord::encode).collect()),
        (BatchKind::Data, records.iter().map(MetadataRecord::encode).collect()),
        (BatchKind::Control, ControlRecord::SnapshotFooter.encode().into_iter().collect()),
    ];
    let mut bytes = Vec::new();
    let mut base_offset = 0;
    // Kafka never writes an empty batch.
    for (kind, records) in batches.into_iter().filter(|(_, records)| !records.is_empty()) {
        let count = records.len() as i64;
        bytes.extend(RecordBatch { base_offset, kind, timestamp_ms: now_ms, records }.encode());
        base_offset += count;
    }
    bytes
}

/// Sorts voters in the order of Kafka's own tool: that of a `java.util.HashMap` copied from another one
/// (`VoterSet.fromMap`). No reader depends on it, but the bytes must equal Kafka's. The sizes are those of JDK 17.
/// From JDK 19 on copies are smaller (JDK-8281631), which only matters if ids are on both sides of a power of two.
fn in_kafkas_order(voters: &[InitialVoter]) -> Vec<InitialVoter> {
    // A map is resized when it is more than three quarters full, and begins with 16 buckets.
    let first_buckets = (voters.len() * 4).div_ceil(3).next_power_of_two().max(16) as u32;
    let copy_buckets = (voters.len() * 4 / 3 + 1).next_power_of_two() as u32;
    let mut ordered = voters.to_vec();
    ordered.sort_by_key(|voter| {
        let id = voter.node_id.get().cast_unsigned();
        let hash = id ^ (id >> 16);
        (hash & (copy_buckets - 1), hash & (first_buckets - 1), id)
    });
    ordered
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::HasReason;
    use crate::kafka::scram::{ScramCredential, ScramMechanism};
    use crate::kafka::uuid::Uuid;

    fn voter(id: i32, host: &str) -> InitialVoter {
        InitialVoter {
            node_id: id.try_into().unwrap(),
            directory_id: "JEXY6aqzQY-32P5TStzaFg".parse().unwrap(),
            listener_name: "CONTROLLER".to_owned(),
            host: host.to_owned(),
            port: 9093,
        }
    }

    fn feature(name: &str, level: i16) -> MetadataRecord {
        MetadataRecord::FeatureLevel { name: name.to_owned(), level }
    }

    fn hex(text: &str) -> Vec<u8> {
        let digits: Vec<_> = text.bytes().filter(u8::is_ascii_hexdigit).collect();
        digits.chunks(2).map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap()).collect()
    }

    #[test]
    fn records_match_kafkas_bytes() {
        for (record, want) in [
            (ControlRecord::SnapshotHeader(0), "0000 0000000000000000 00"),
            (ControlRecord::SnapshotFooter, "0000 00"),
            (ControlRecord::KRaftVersion(1), "0000 0001 00"),
            (
                ControlRecord::Voters(vec![voter(1, "host1")]),
                "0000 02 00000001 2445d8e9aab3418fb7d8fe534adcda16 02 0b434f4e54524f4c4c4552 06686f737431 2385 00 \
                 0000 0001 00 00 00",
            ),
        ] {
            let encoded = record.encode().unwrap();
            assert_eq!(encoded.value, Some(hex(want)));
            assert_eq!(ControlRecord::decode(&encoded), Ok(record));
        }
        let encoded = feature("metadata.version", 30).encode();
        assert_eq!(encoded.value, Some(hex("01 0c 00 11 6d657461646174612e76657273696f6e 001e 00")));
        let credential = ScramCredential {
            mechanism: ScramMechanism::Sha512,
            name: "ada".to_owned(),
            salt: b"s".to_vec(),
            stored_key: b"k".to_vec().into(),
            server_key: b"v".to_vec().into(),
            iterations: 4096,
        };
        let encoded = MetadataRecord::UserScramCredential(credential).encode();
        assert_eq!(encoded.value, Some(hex("01 0b 00 04616461 02 0273 026b 0276 00001000 00")));
    }

    #[test]
    fn ipv6_hosts_are_written_like_in_java() {
        for (host, want) in [
            ("::1", "0:0:0:0:0:0:0:1"),
            ("2001:DB8::a0", "2001:db8:0:0:0:0:0:a0"),
            ("::ffff:10.0.0.1", "10.0.0.1"),
            ("10.0.0.1", "10.0.0.1"),
            ("kafka-0.kafka", "kafka-0.kafka"),
        ] {
            let encoded = ControlRecord::Voters(vec![voter(1, host)]).encode().unwrap();
            let ControlRecord::Voters(voters) = ControlRecord::decode(&encoded).unwrap() else { panic!() };
            assert_eq!(voters[0].host, want);
        }
    }

    /// The expected orders are from JDK 17.
    #[test]
    fn voters_are_in_the_order_of_kafkas_hash_map() {
        for (ids, want) in [
            (vec![3, 1, 2], vec![1, 2, 3]),
            (vec![1000, 1001, 1002], vec![1000, 1001, 1002]),
            (vec![6, 7, 8], vec![8, 6, 7]),
            (vec![3, 4], vec![4, 3]),
            (vec![15, 16, 17, 18, 19], vec![16, 17, 18, 19, 15]),
            (vec![8, 16, 0], vec![0, 16, 8]),
            (vec![65536, 1, 2], vec![1, 65536, 2]),
        ] {
            let voters: Vec<_> = ids.iter().map(|id| voter(*id, "h")).collect();
            let ordered: Vec<_> = in_kafkas_order(&voters).iter().map(|voter| voter.node_id.get()).collect();
            assert_eq!(ordered, want, "{ids:?}");
        }
    }

    #[test]
    fn each_layout_matches_its_kafka_release() {
        let records = [feature("metadata.version", 33), feature("group.version", 1)];
        let voters = [voter(1, "a"), voter(2, "b")];
        let batches = |bytes: &[u8]| {
            let mut reader = WireReader::new(bytes);
            let mut shapes = Vec::new();
            while !reader.rest().is_empty() {
                let batch = RecordBatch::decode(&mut reader).unwrap();
                shapes.push((batch.base_offset, batch.kind, batch.records.len()));
            }
            shapes
        };
        const CONTROL: BatchKind = BatchKind::Control;
        const DATA: BatchKind = BatchKind::Data;
        for (bytes, want, kraft_version, has_voters, has_records) in [
            (
                encode_bootstrap_checkpoint(&records, 5),
                vec![(0, CONTROL, 1), (1, DATA, 2), (3, CONTROL, 1)],
                None,
                false,
                true,
            ),
            (
                encode_first_snapshot(Some(1), Some(&voters), &[], 5),
                vec![(0, CONTROL, 3), (3, CONTROL, 1)],
                Some(1),
                true,
                false,
            ),
            (
                encode_first_snapshot(Some(1), None, &records, 5),
                vec![(0, CONTROL, 2), (2, DATA, 2), (4, CONTROL, 1)],
                Some(1),
                false,
                true,
            ),
            (
                encode_first_snapshot(Some(0), None, &records, 5),
                vec![(0, CONTROL, 1), (1, DATA, 2), (3, CONTROL, 1)],
                None,
                false,
                true,
            ),
        ] {
            assert_eq!(batches(&bytes), want);
            let checkpoint = decode_checkpoint(&bytes).unwrap();
            assert_eq!(checkpoint.kraft_version, kraft_version);
            assert_eq!(checkpoint.voters.as_deref(), has_voters.then_some(&voters[..]));
            assert_eq!(checkpoint.records, if has_records { records.to_vec() } else { vec![] });
        }
    }

    #[test]
    fn truncated_damaged_and_newer_are_distinguished() {
        let records = [feature("metadata.version", 33)];
        let whole = encode_bootstrap_checkpoint(&records, 5);
        let changed = |at: usize, to: u8| {
            let mut bytes = whole.clone();
            bytes[at] = to;
            bytes
        };
        let first_batch = 12 + whole[11] as usize;
        let newer_type = MetadataRecord::Other { api_key: 12, version: 1, body: vec![] };
        let mut doubled = whole.clone();
        doubled.extend_from_slice(&whole);
        for (bytes, want) in [
            (vec![], "CheckpointTruncated"),
            (whole[..whole.len() - 1].to_vec(), "CheckpointTruncated"),
            // Cut off exactly between two batches.
            (whole[..first_batch].to_vec(), "CheckpointTruncated"),
            (changed(16, 3), "CheckpointFromNewerKafka"),
            (changed(16, 1), "CheckpointCorrupt"),
            (changed(40, 9), "CheckpointCorrupt"),
            (whole[first_batch..].to_vec(), "CheckpointCorrupt"),
            (doubled, "CheckpointCorrupt"),
            (b"not a checkpoint at all, but long enough".to_vec(), "CheckpointCorrupt"),
            (vec![0; 4096], "CheckpointCorrupt"),
            (encode_bootstrap_checkpoint(&[newer_type], 5), "ok"),
        ] {
            let got = decode_checkpoint(&bytes);
            assert_eq!(got.map_or_else(|error| error.reason().name(), |_| "ok"), want, "{} bytes", bytes.len());
        }
    }

    fn records() -> impl Strategy<Value = Vec<MetadataRecord>> {
        let bytes = || prop::collection::vec(any::<u8>(), 0..70);
        let mechanism = prop_oneof![Just(ScramMechanism::Sha256), Just(ScramMechanism::Sha512)];
        let credential = (mechanism, any::<String>(), bytes(), bytes(), bytes(), any::<i32>()).prop_map(
            |(mechanism, name, salt, stored, server, iterations)| {
                let (stored_key, server_key) = (stored.into(), server.into());
                let credential = ScramCredential { mechanism, name, salt, stored_key, server_key, iterations };
                MetadataRecord::UserScramCredential(credential)
            },
        );
        let level =
            (any::<String>(), any::<i16>()).prop_map(|(name, level)| MetadataRecord::FeatureLevel { name, level });
        let other = (13..u32::MAX, any::<u32>(), bytes()).prop_map(|(api_key, version, body)| MetadataRecord::Other {
            api_key,
            version,
            body,
        });
        prop::collection::vec(prop_oneof![credential, level, other], 0..6)
    }

    fn voters() -> impl Strategy<Value = Vec<InitialVoter>> {
        let voter = (0..40i32, any::<[u8; 16]>(), "[A-Z]{1,9}", "[a-z.]{1,30}", any::<u16>()).prop_map(
            |(id, directory_id, listener_name, host, port)| InitialVoter {
                node_id: id.try_into().unwrap(),
                directory_id: Uuid(directory_id),
                listener_name,
                host,
                port,
            },
        );
        prop::collection::vec(voter, 0..7)
    }

    proptest! {
        #[test]
        fn encoded_snapshots_are_decoded(records in records(), voters in voters(), now_ms in any::<i64>()) {
            let bytes = encode_first_snapshot(Some(1), Some(&voters), &records, now_ms);
            let checkpoint = decode_checkpoint(&bytes).unwrap();
            prop_assert_eq!(checkpoint.kraft_version, Some(1));
            prop_assert_eq!(checkpoint.voters, Some(in_kafkas_order(&voters)));
            prop_assert_eq!(checkpoint.records, records);
        }

        #[test]
        fn decoding_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let _ = decode_checkpoint(&bytes);
        }

        /// The checksum is corrected after the change, so that the record decoders are tested too.
        #[test]
        fn decoding_changed_bytes_never_panics(
            records in records(), voters in voters(),
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        ) {
            let whole = encode_first_snapshot(Some(1), Some(&voters), &records, 7);
            let length = i32::from_be_bytes(whole[8..12].try_into().unwrap()) as usize + 12;
            let mut bytes = whole;
            for (at, to) in changes {
                bytes[21 + at.index(length - 21)] = to;
            }
            let checksum = crc32c::crc32c(&bytes[21..length]);
            bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
            let _ = decode_checkpoint(&bytes);
        }
    }
}
