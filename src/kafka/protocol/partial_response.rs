//! A response that is decoded while it arrives, because it may not fit into memory.

use crate::kafka::protocol::requests::ResponseError;
use crate::kafka::wire::{WireError, WireReader};

pub(crate) struct PartialResponse {
    buffer: Vec<u8>,
    /// So many bytes of the buffer are decoded.
    decoded: usize,
    /// So many bytes of the response have not been received.
    missing: usize,
    max_buffer_bytes: usize,
}

const CHUNK_BYTES: usize = 64 * 1024;

impl PartialResponse {
    pub(crate) fn new(length: usize, max_buffer_bytes: usize) -> Self {
        Self { buffer: Vec::new(), decoded: 0, missing: length, max_buffer_bytes }
    }

    /// Decodes the next element; `None` if it needs [`Self::next_chunk`].
    pub(crate) fn decode<T>(
        &mut self,
        element: impl FnOnce(&mut WireReader<'_>) -> Result<T, ResponseError>,
    ) -> Result<Option<T>, ResponseError> {
        let rest = self.buffer.get(self.decoded..).unwrap_or_default();
        let can_grow = self.missing > 0 && rest.len() < self.max_buffer_bytes;
        let mut reader = WireReader::new(rest);
        match element(&mut reader) {
            Err(ResponseError::Wire(WireError::Truncated { .. })) if can_grow => Ok(None),
            result => {
                self.decoded = self.buffer.len() - reader.rest().len();
                result.map(Some)
            }
        }
    }

    /// The space for the next bytes, which the caller must fill. It doubles for a large element, so that the time stays linear.
    pub(crate) fn next_chunk(&mut self) -> &mut [u8] {
        self.buffer.drain(..std::mem::take(&mut self.decoded));
        let kept = self.buffer.len();
        let added = kept.max(CHUNK_BYTES).min(self.missing).min(self.max_buffer_bytes.saturating_sub(kept));
        self.missing -= added;
        self.buffer.resize(kept + added, 0);
        self.buffer.split_at_mut(kept).1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_element_must_fit_into_the_buffer() {
        let bytes = Vec::from_iter((0..=250).cycle().take(1_000_000));
        for (element_bytes, want_bytes) in [(1000, 1_000_000), (150_000, 900_000), (200_000, 1_000_000), (200_001, 0)] {
            let mut response = PartialResponse::new(bytes.len(), 200_000);
            let mut sent = WireReader::new(&bytes);
            let mut received = Vec::new();
            while let Ok(element) = response.decode(|reader| Ok(reader.take(element_bytes)?.to_vec())) {
                if element.is_none() {
                    let chunk = response.next_chunk();
                    chunk.copy_from_slice(sent.take(chunk.len()).unwrap());
                }
                received.extend(element.unwrap_or_default());
            }
            assert!(received == bytes[..want_bytes], "{element_bytes}");
        }
    }
}
