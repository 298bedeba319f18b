//! Parses JKS keystores that other tools have written.
#![no_main]

use libfuzzer_sys::fuzz_target;

use kraftlet::pki::JksStore;

fuzz_target!(|bytes: &[u8]| {
    if let Err(error) = JksStore::parse(bytes) {
        let _ = error.to_string();
    }
});
