//! Parses metadata snapshots and `bootstrap.checkpoint`. A disk may contain corrupt files.
#![no_main]

use libfuzzer_sys::fuzz_target;

use kraftlet::kafka::decode_checkpoint;
use kraftlet::storage::finalized_levels;

fuzz_target!(|bytes: &[u8]| {
    let _ = decode_checkpoint(bytes);
    let _ = finalized_levels(bytes, 0).count();
    let mut bytes = bytes.to_vec();
    correct_checksums(&mut bytes);
    let _ = decode_checkpoint(&bytes);
});

/// Sets valid checksums. Otherwise, the parser would reject nearly all inputs at the checksum.
fn correct_checksums(mut bytes: &mut [u8]) {
    // Layout of a batch: base offset (8 bytes), length (4), leader epoch (4), magic (1), checksum (4).
    while let Some(length) = bytes.get(8..12) {
        let length = u32::from_be_bytes(length.try_into().unwrap()) as usize;
        let Some((batch, rest)) = bytes.split_at_mut_checked(length.saturating_add(12)) else { return };
        if let Some((head, checked)) = batch.split_at_mut_checked(21) {
            head[17..].copy_from_slice(&crc32c::crc32c(checked).to_be_bytes());
        }
        bytes = rest;
    }
}
