//! Uncompressed record batches of magic 2: the container format of Kafka's metadata files.
//!
//! The layout is that of `DefaultRecordBatch` and `DefaultRecord`. The checksum is the CRC-32C of all bytes after it.

use std::iter;

use crate::kafka::wire::{WireError, WireReader, WireWriter};

/// A batch as `MemoryRecordsBuilder` writes it for metadata: no producer, leader epoch 0, one timestamp.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordBatch {
    pub base_offset: i64,
    pub kind: BatchKind,
    /// Milliseconds since 1970, the same for all records.
    pub timestamp_ms: i64,
    pub records: Vec<Record>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BatchKind {
    Data,
    Control,
}

/// An undecoded record. Headers are dropped: metadata records have none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// Null in data batches.
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordBatchError {
    #[error("the last record batch is cut off")]
    Truncated,
    #[error("a record batch has checksum {found:08x}, expected {computed:08x} (the checksum of its content)")]
    Checksum { found: u32, computed: u32 },
    /// A value that no Kafka writes in such a batch.
    #[error("a record batch has an invalid {field}: {value}")]
    InvalidField { field: &'static str, value: i64 },
    #[error("a record batch has {field} {value}, which kraftlet does not support")]
    Unsupported { field: &'static str, value: i64 },
    #[error("a record in a batch cannot be decoded")]
    Record(#[from] WireError),
}

/// Base offset and length, which the length does not count.
pub const PREFIX_BYTES: usize = 12;
/// The offset of the format's version.
const MAGIC_OFFSET: usize = 16;
/// Leader epoch, magic and checksum: counted by the length, but not covered by the checksum.
const UNCHECKED_BYTES: usize = 9;
/// The fields between the length and the first record.
const HEADER_BYTES: usize = 49;
/// Length, attributes, two deltas, two lengths and the header count.
const MIN_RECORD_BYTES: usize = 7;

const ATTRIBUTE_COMPRESSION: i16 = 0b111;
const ATTRIBUTE_CONTROL: i16 = 0x20;

impl RecordBatch {
    pub fn encode(&self) -> Vec<u8> {
        let mut body = WireWriter::new();
        let attributes = if self.kind == BatchKind::Control { ATTRIBUTE_CONTROL } else { 0 };
        let count = i32::try_from(self.records.len()).unwrap_or(i32::MAX);
        body.i16(attributes).i32(count.saturating_sub(1)).i64(self.timestamp_ms).i64(self.timestamp_ms);
        // Producer id, producer epoch, base sequence: none.
        body.i64(-1).i16(-1).i32(-1).i32(count);
        for (offset_delta, record) in (0..).zip(&self.records) {
            let mut inner = WireWriter::new();
            inner.i8(0).varlong(0).varint(offset_delta);
            inner.varint_bytes(record.key.as_deref()).varint_bytes(record.value.as_deref()).varint(0);
            body.varint_bytes(Some(&inner.into_bytes()));
        }
        let body = body.into_bytes();
        let length = i32::try_from(body.len() + UNCHECKED_BYTES).unwrap_or(i32::MAX);
        let mut batch = WireWriter::new();
        batch.i64(self.base_offset).i32(length).i32(0).i8(2).u32(crc32c::crc32c(&body)).raw(&body);
        batch.into_bytes()
    }

    pub fn decode(reader: &mut WireReader<'_>) -> Result<Self, RecordBatchError> {
        // Checked before the length, so that a file of another format is not reported as cut off.
        match reader.rest().get(MAGIC_OFFSET).map(|magic| i64::from(magic.cast_signed())) {
            None | Some(2) => {}
            // Kafka had three versions in twelve years. A larger value, such as a letter, is not a version.
            Some(value @ 3..=9) => return Err(RecordBatchError::Unsupported { field: "magic", value }),
            Some(value) => return Err(RecordBatchError::InvalidField { field: "magic", value }),
        }
        let mut prefix = WireReader::new(reader.take(PREFIX_BYTES).map_err(|_| RecordBatchError::Truncated)?);
        let (base_offset, length) = (prefix.i64()?, prefix.i32()?);
        let bad_length = RecordBatchError::InvalidField { field: "batchLength", value: length.into() };
        let length = usize::try_from(length).ok().filter(|length| *length >= UNCHECKED_BYTES).ok_or(bad_length)?;
        let mut body = WireReader::new(reader.take(length).map_err(|_| RecordBatchError::Truncated)?);
        let (_leader_epoch, _magic, found) = (body.i32()?, body.i8()?, body.u32()?);
        let computed = crc32c::crc32c(body.rest());
        if found != computed {
            return Err(RecordBatchError::Checksum { found, computed });
        }
        let attributes = body.i16()?;
        if attributes & ATTRIBUTE_COMPRESSION != 0 {
            let value = (attributes & ATTRIBUTE_COMPRESSION).into();
            return Err(RecordBatchError::Unsupported { field: "compression", value });
        }
        let kind = if attributes & ATTRIBUTE_CONTROL == 0 { BatchKind::Data } else { BatchKind::Control };
        let (_last_offset_delta, timestamp_ms, _max_timestamp) = (body.i32()?, body.i64()?, body.i64()?);
        let _producer = body.take(8 + 2 + 4)?;
        let count = body.i32()?;
        let bad_count = RecordBatchError::InvalidField { field: "recordCount", value: count.into() };
        let most = body.rest().len() / MIN_RECORD_BYTES;
        let count = usize::try_from(count).ok().filter(|count| *count <= most).ok_or(bad_count)?;
        let records = body.elements(count, |body| {
            let bytes = body.varint_bytes()?.ok_or(WireError::NoLength)?;
            Record::decode(WireReader::new(bytes))
        })?;
        body.finish()?;
        Ok(Self { base_offset, kind, timestamp_ms, records })
    }
}

/// The records at the start of a batch. `content` has the first bytes after its length.
///
/// The checksum is not compared, because it needs the whole batch.
pub fn first_records(content: Vec<u8>) -> impl Iterator<Item = Record> {
    let mut position = HEADER_BYTES;
    iter::from_fn(move || {
        let mut records = WireReader::new(content.get(position..)?);
        let record = Record::decode(WireReader::new(records.varint_bytes().ok()??)).ok()?;
        position = content.len() - records.rest().len();
        Some(record)
    })
}

impl Record {
    fn decode(mut reader: WireReader<'_>) -> Result<Self, WireError> {
        let (_attributes, _timestamp_delta, _offset_delta) = (reader.i8()?, reader.varlong()?, reader.varint()?);
        let key = reader.varint_bytes()?.map(<[u8]>::to_vec);
        let value = reader.varint_bytes()?.map(<[u8]>::to_vec);
        for _ in 0..reader.varint()? {
            reader.varint_bytes()?.ok_or(WireError::NoLength)?;
            reader.varint_bytes()?;
        }
        reader.finish()?;
        Ok(Self { key, value })
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::records::RecordBatchDecoder;
    use proptest::prelude::*;

    use super::*;

    fn batches() -> impl Strategy<Value = RecordBatch> {
        let record = any::<(Option<Vec<u8>>, Option<Vec<u8>>)>().prop_map(|(key, value)| Record { key, value });
        let kind = prop_oneof![Just(BatchKind::Data), Just(BatchKind::Control)];
        (0..i64::MAX / 2, kind, 0..i64::MAX / 2, prop::collection::vec(record, 1..5)).prop_map(
            |(base_offset, kind, timestamp_ms, records)| RecordBatch { base_offset, kind, timestamp_ms, records },
        )
    }

    #[test]
    fn batches_match_default_record_batch() {
        let record = Record { key: None, value: Some(vec![0xab]) };
        let batch = RecordBatch { base_offset: 1, kind: BatchKind::Control, timestamp_ms: 2, records: vec![record] };
        let bytes = batch.encode();
        // Base offset, length, leader epoch, magic.
        assert_eq!(&bytes[..17], &[0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 57, 0, 0, 0, 0, 2]);
        // Attributes, last offset delta, base timestamp.
        assert_eq!(&bytes[21..35], &[0, 0x20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2]);
        assert_eq!(&bytes[43..57], &[0xff; 14]);
        // Length 7, attributes, two deltas, null key, one byte, no headers.
        assert_eq!(&bytes[57..], &[0, 0, 0, 1, 14, 0, 0, 0, 1, 2, 0xab, 0]);
    }

    #[test]
    fn record_count_beyond_the_content_is_refused() {
        let record = Record { key: None, value: None };
        let batch = RecordBatch { base_offset: 0, kind: BatchKind::Data, timestamp_ms: 0, records: vec![record] };
        let mut bytes = batch.encode();
        bytes[57..61].copy_from_slice(&i32::MAX.to_be_bytes());
        let checksum = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
        let error = RecordBatch::decode(&mut WireReader::new(&bytes)).unwrap_err();
        assert_eq!(error, RecordBatchError::InvalidField { field: "recordCount", value: i32::MAX.into() });
    }

    proptest! {
        #[test]
        fn encoded_batches_are_read_by_another_decoder(batch in batches()) {
            let bytes = batch.encode();
            prop_assert_eq!(RecordBatch::decode(&mut WireReader::new(&bytes)), Ok(batch.clone()));
            let decoded = RecordBatchDecoder::decode_all(&mut &bytes[..]).unwrap();
            prop_assert_eq!(decoded.len(), 1);
            for (index, (other, record)) in decoded[0].records.iter().zip(&batch.records).enumerate() {
                prop_assert_eq!(other.offset, batch.base_offset + index as i64);
                prop_assert_eq!(other.timestamp, batch.timestamp_ms);
                prop_assert_eq!(other.control, batch.kind == BatchKind::Control);
                prop_assert_eq!(other.key.as_deref(), record.key.as_deref());
                prop_assert_eq!(other.value.as_deref(), record.value.as_deref());
            }
        }

        #[test]
        fn changed_bits_are_detected(batch in batches(), at in any::<prop::sample::Index>(), bit in 0u8..8) {
            let mut bytes = batch.encode();
            // The base offset and the leader epoch are outside the checksum.
            let at = 16 + at.index(bytes.len() - 16);
            bytes[at] ^= 1u8 << bit;
            prop_assert!(RecordBatch::decode(&mut WireReader::new(&bytes)).is_err());
        }

        #[test]
        fn shortened_batches_are_truncated(batch in batches(), end in any::<prop::sample::Index>()) {
            let bytes = batch.encode();
            let cut = &bytes[..end.index(bytes.len())];
            let error = RecordBatch::decode(&mut WireReader::new(cut)).unwrap_err();
            let truncated = matches!(error, RecordBatchError::Truncated);
            prop_assert!(truncated, "{}", error);
        }
    }
}
