//! Parses the report of the SSL engine. Its folder is writable for Kafka's container.
#![no_main]

use libfuzzer_sys::fuzz_target;

use kraftlet::reload;

fuzz_target!(|bytes: &[u8]| {
    if let Err(error) = reload::parse_engine_report(bytes) {
        let _ = error.to_string();
    }
});
