//! Reads a segment of the metadata log and its records, as a recovery does with a damaged disk.
#![no_main]

use libfuzzer_sys::fuzz_target;

use kraftlet::kafka::{MetadataRecord, contains_batch, first_records, read_batch};

fuzz_target!(|bytes: &[u8]| {
    let _ = contains_batch(bytes);
    for record in first_records(bytes.to_vec()) {
        let _ = MetadataRecord::decode(&record);
    }
    let mut rest = bytes;
    loop {
        let remaining_bytes = rest.len();
        let Ok(Some(_)) = read_batch(&mut rest, remaining_bytes as u64) else { return };
        assert!(rest.len() < remaining_bytes);
    }
});
