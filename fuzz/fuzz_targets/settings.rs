//! Parses the settings. The error messages contain excerpts of the input.
#![no_main]

use libfuzzer_sys::fuzz_target;

use kraftlet::cluster;

fuzz_target!(|bytes: &[u8]| {
    if let Err(errors) = cluster::parse_settings("cluster.yaml", bytes) {
        let _ = errors.to_string();
    }
});
