//! Kafka's primitive types: big-endian numbers, varints, compact strings and arrays, tagged fields.
//!
//! Every length is compared with the remaining bytes before memory is allocated, so that a malicious length cannot
//! request a gigabyte. The encoding is that of `org.apache.kafka.common.protocol.types` and `common.utils.ByteUtils`;
//! "compact" types are those of KIP-482.

use std::mem;

use crate::kafka::uuid::Uuid;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    #[error("{left} bytes are left, expected {want}")]
    Truncated { want: usize, left: usize },
    #[error("a variable-length number is too long")]
    VarintTooLong,
    #[error("a length is negative or null, expected a value")]
    NoLength,
    #[error("a string is not UTF-8")]
    NotUtf8,
    #[error("{0} bytes follow the last field")]
    Trailing(usize),
}

#[derive(Debug, Clone)]
pub struct WireReader<'a> {
    rest: &'a [u8],
}

#[derive(Debug, Clone, Default)]
pub struct WireWriter {
    bytes: Vec<u8>,
}

/// Methods that read or append a big-endian number.
macro_rules! numbers {
    ($($type:ident),+) => {
        impl WireReader<'_> {
            $(pub fn $type(&mut self) -> Result<$type, WireError> {
                self.array().map($type::from_be_bytes)
            })+
        }

        impl WireWriter {
            $(pub fn $type(&mut self, value: $type) -> &mut Self {
                self.raw(&value.to_be_bytes())
            })+
        }
    };
}

numbers!(i8, i16, u16, i32, u32, i64);

impl<'a> WireReader<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    pub fn finish(&self) -> Result<(), WireError> {
        if self.rest.is_empty() { Ok(()) } else { Err(WireError::Trailing(self.rest.len())) }
    }

    pub fn take(&mut self, count: usize) -> Result<&'a [u8], WireError> {
        let truncated = WireError::Truncated { want: count, left: self.rest.len() };
        let (taken, rest) = self.rest.split_at_checked(count).ok_or(truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        let mut bytes = [0; N];
        bytes.copy_from_slice(self.take(N)?);
        Ok(bytes)
    }

    pub fn uuid(&mut self) -> Result<Uuid, WireError> {
        self.array().map(Uuid)
    }

    fn base_128(&mut self, bits: u32) -> Result<u64, WireError> {
        let mut value = 0;
        for shift in (0..bits).step_by(7) {
            let [byte] = self.array()?;
            let septet = u64::from(byte & 0x7f);
            // The last septet may only have the bits that are left of the number.
            if bits - shift < 7 && septet >> (bits - shift) != 0 {
                return Err(WireError::VarintTooLong);
            }
            value |= septet << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(WireError::VarintTooLong)
    }

    pub fn unsigned_varint(&mut self) -> Result<u32, WireError> {
        u32::try_from(self.base_128(32)?).map_err(|_| WireError::VarintTooLong)
    }

    /// A zigzag varint of 32 bits.
    pub fn varint(&mut self) -> Result<i32, WireError> {
        let value = self.unsigned_varint()?;
        Ok((value >> 1).cast_signed() ^ -(value & 1).cast_signed())
    }

    /// A zigzag varint of 64 bits.
    pub fn varlong(&mut self) -> Result<i64, WireError> {
        let value = self.base_128(64)?;
        Ok((value >> 1).cast_signed() ^ -(value & 1).cast_signed())
    }

    /// Bytes after a zigzag varint length, which is -1 for null, as in a record.
    pub fn varint_bytes(&mut self) -> Result<Option<&'a [u8]>, WireError> {
        match self.varint()? {
            -1 => Ok(None),
            length => self.take(usize::try_from(length).map_err(|_| WireError::NoLength)?).map(Some),
        }
    }

    /// `None` for null.
    pub fn compact_length(&mut self) -> Result<Option<usize>, WireError> {
        Ok((self.unsigned_varint()? as usize).checked_sub(1))
    }

    pub fn compact_bytes(&mut self) -> Result<&'a [u8], WireError> {
        let length = self.compact_length()?.ok_or(WireError::NoLength)?;
        self.take(length)
    }

    pub fn compact_string(&mut self) -> Result<&'a str, WireError> {
        self.compact_nullable_string()?.ok_or(WireError::NoLength)
    }

    pub fn compact_nullable_string(&mut self) -> Result<Option<&'a str>, WireError> {
        let Some(length) = self.compact_length()? else { return Ok(None) };
        std::str::from_utf8(self.take(length)?).map(Some).map_err(|_| WireError::NotUtf8)
    }

    pub fn compact_array<T, E: From<WireError>>(
        &mut self,
        element: impl FnMut(&mut Self) -> Result<T, E>,
    ) -> Result<Vec<T>, E> {
        let count = self.compact_length()?.ok_or(WireError::NoLength)?;
        self.elements(count, element)
    }

    /// An array of structures. The tagged fields with which each of them ends are skipped.
    pub fn compact_structs<T, E: From<WireError>>(
        &mut self,
        mut fields: impl FnMut(&mut Self) -> Result<T, E>,
    ) -> Result<Vec<T>, E> {
        self.compact_array(|reader| {
            let element = fields(reader)?;
            reader.skip_tagged_fields()?;
            Ok(element)
        })
    }

    /// A string as in versions before KIP-482.
    pub fn string(&mut self) -> Result<&'a str, WireError> {
        let length = usize::try_from(self.i16()?).map_err(|_| WireError::NoLength)?;
        std::str::from_utf8(self.take(length)?).map_err(|_| WireError::NotUtf8)
    }

    pub fn elements<T, E: From<WireError>>(
        &mut self,
        count: usize,
        mut element: impl FnMut(&mut Self) -> Result<T, E>,
    ) -> Result<Vec<T>, E> {
        // Every element has at least one byte.
        if count > self.rest.len() {
            return Err(WireError::Truncated { want: count, left: self.rest.len() }.into());
        }
        // The vector has no capacity at first: an element can be far larger in memory than in the response.
        (0..count).map(|_| element(self)).collect()
    }

    /// Skips tagged fields, which a client may ignore (KIP-482).
    pub fn skip_tagged_fields(&mut self) -> Result<(), WireError> {
        self.tagged_fields(|_, _| Ok(()))
    }

    /// Passes each tagged field to `read`, with its tag and a reader of its value.
    pub fn tagged_fields(
        &mut self,
        mut read: impl FnMut(u32, WireReader<'a>) -> Result<(), WireError>,
    ) -> Result<(), WireError> {
        for _ in 0..self.unsigned_varint()? {
            let (tag, length) = (self.unsigned_varint()?, self.unsigned_varint()?);
            read(tag, WireReader::new(self.take(length as usize)?))?;
        }
        Ok(())
    }
}

impl WireWriter {
    pub fn new() -> Self {
        Self::default()
    }

    /// The buffer is not reallocated until it has more than `bytes` bytes.
    pub fn with_capacity(bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes) }
    }

    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    pub fn raw(&mut self, bytes: &[u8]) -> &mut Self {
        self.bytes.extend_from_slice(bytes);
        self
    }

    pub fn uuid(&mut self, value: Uuid) -> &mut Self {
        self.raw(&value.0)
    }

    fn base_128(&mut self, mut value: u64) -> &mut Self {
        while value > 0x7f {
            self.bytes.push((value & 0x7f) as u8 | 0x80);
            value >>= 7;
        }
        self.bytes.push(value as u8);
        self
    }

    pub fn unsigned_varint(&mut self, value: u32) -> &mut Self {
        self.base_128(u64::from(value))
    }

    pub fn varint(&mut self, value: i32) -> &mut Self {
        self.base_128(u64::from(((value << 1) ^ (value >> 31)).cast_unsigned()))
    }

    pub fn varlong(&mut self, value: i64) -> &mut Self {
        self.base_128(((value << 1) ^ (value >> 63)).cast_unsigned())
    }

    pub fn varint_bytes(&mut self, bytes: Option<&[u8]>) -> &mut Self {
        match bytes {
            None => self.varint(-1),
            Some(bytes) => self.varlong(bytes.len() as i64).raw(bytes),
        }
    }

    /// The length of a compact array. Its elements must follow.
    pub fn compact_length(&mut self, count: usize) -> &mut Self {
        self.base_128(count as u64 + 1)
    }

    pub fn compact_bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.compact_length(bytes.len()).raw(bytes)
    }

    pub fn compact_string(&mut self, text: &str) -> &mut Self {
        self.compact_bytes(text.as_bytes())
    }

    /// A string as in versions before KIP-482. Only short ones are written.
    pub fn string(&mut self, text: &str) -> &mut Self {
        self.i16(i16::try_from(text.len()).unwrap_or(i16::MAX)).raw(text.as_bytes())
    }

    /// Null, for a compact string or array.
    pub fn null(&mut self) -> &mut Self {
        self.unsigned_varint(0)
    }

    /// An empty list of tagged fields, with which a structure ends.
    pub fn no_tagged_fields(&mut self) -> &mut Self {
        self.unsigned_varint(0)
    }

    /// Ends the body of a request with an empty list of tagged fields, and moves it out of this writer.
    pub fn end_body(&mut self) -> Self {
        mem::take(self.no_tagged_fields())
    }
}

/// Drops control characters and shortens the text: it comes from the peer.
pub(crate) fn sanitize_peer_text(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(200).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn varints_match_byte_utils() {
        for (value, want) in [
            (0, vec![0]),
            (-1, vec![1]),
            (1, vec![2]),
            (63, vec![0x7e]),
            (64, vec![0x80, 1]),
            (-65, vec![0x81, 1]),
            (i32::MAX, vec![0xfe, 0xff, 0xff, 0xff, 0x0f]),
            (i32::MIN, vec![0xff, 0xff, 0xff, 0xff, 0x0f]),
        ] {
            let mut writer = WireWriter::new();
            writer.varint(value);
            assert_eq!(writer.into_bytes(), want);
            assert_eq!(WireReader::new(&want).varint(), Ok(value));
        }
        let nine_ff = [0xff; 9];
        let longest = [&nine_ff[..], &[1]].concat();
        assert_eq!(WireReader::new(&longest).varlong(), Ok(i64::MIN));
    }

    #[test]
    fn endless_or_overflowing_varint_is_refused() {
        for bytes in [&[0xff; 6][..], &[0xff, 0xff, 0xff, 0xff, 0x1f]] {
            assert_eq!(WireReader::new(bytes).unsigned_varint(), Err(WireError::VarintTooLong));
        }
        assert_eq!(WireReader::new(&[0xff; 11]).varlong(), Err(WireError::VarintTooLong));
        assert_eq!(WireReader::new(&[0xff]).varint(), Err(WireError::Truncated { want: 1, left: 0 }));
    }

    #[test]
    fn length_beyond_the_end_is_refused() {
        // 2^32 - 2 elements or bytes.
        let huge = [0xff, 0xff, 0xff, 0xff, 0x0f, 0];
        let want = 0xffff_fffe;
        let mut elements = 0;
        let array = WireReader::new(&huge).compact_array(|reader| {
            elements += 1;
            reader.i8()
        });
        assert_eq!(array, Err(WireError::Truncated { want, left: 1 }));
        assert_eq!(elements, 0);
        assert_eq!(WireReader::new(&huge).compact_bytes(), Err(WireError::Truncated { want, left: 1 }));
        assert_eq!(WireReader::new(&huge).compact_string(), Err(WireError::Truncated { want, left: 1 }));
        assert_eq!(WireReader::new(&[3]).varint_bytes(), Err(WireError::NoLength));
        assert_eq!(WireReader::new(&[0]).compact_bytes(), Err(WireError::NoLength));
        assert_eq!(WireReader::new(&[0]).compact_nullable_string(), Ok(None));
        assert_eq!(WireReader::new(&[2, 0xff]).compact_string(), Err(WireError::NotUtf8));
    }

    #[test]
    fn tagged_fields_are_skipped() {
        let mut reader = WireReader::new(&[2, 0, 1, 0xaa, 5, 2, 0xbb, 0xcc, 7]);
        reader.skip_tagged_fields().unwrap();
        assert_eq!(reader.i8(), Ok(7));
        assert_eq!(reader.finish(), Ok(()));
    }

    proptest! {
        #[test]
        fn encoded_values_are_decoded(
            small in any::<i32>(), large in any::<i64>(), unsigned in any::<u32>(), text in any::<String>(),
            bytes in any::<Option<Vec<u8>>>(),
        ) {
            let mut writer = WireWriter::new();
            writer.varint(small).varlong(large).unsigned_varint(unsigned).compact_string(&text);
            writer.varint_bytes(bytes.as_deref()).i32(small).no_tagged_fields();
            let written = writer.into_bytes();
            let mut reader = WireReader::new(&written);
            prop_assert_eq!(reader.varint(), Ok(small));
            prop_assert_eq!(reader.varlong(), Ok(large));
            prop_assert_eq!(reader.unsigned_varint(), Ok(unsigned));
            prop_assert_eq!(reader.compact_string(), Ok(text.as_str()));
            prop_assert_eq!(reader.varint_bytes(), Ok(bytes.as_deref()));
            prop_assert_eq!(reader.i32(), Ok(small));
            prop_assert_eq!(reader.skip_tagged_fields(), Ok(()));
            prop_assert_eq!(reader.finish(), Ok(()));
        }
    }
}
