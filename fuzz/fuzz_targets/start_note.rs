//! Parses the note about Kafka's last start, which an earlier process of the agent has written.
#![no_main]

use libfuzzer_sys::fuzz_target;

use kraftlet::reload::StartNote;

fuzz_target!(|bytes: &[u8]| match StartNote::decode(bytes) {
    Ok(note) => drop(StartNote::decode(&note.encode()).unwrap()),
    Err(error) => drop(error.to_string()),
});
