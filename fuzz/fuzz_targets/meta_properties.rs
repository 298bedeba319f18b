//! Parses `meta.properties`. A disk may contain corrupt files.
#![no_main]

use std::time::SystemTime;

use libfuzzer_sys::fuzz_target;

use kraftlet::kafka::MetaProperties;

fuzz_target!(|bytes: &[u8]| match MetaProperties::decode(bytes) {
    Ok(properties) => {
        let encoded = properties.encode(SystemTime::UNIX_EPOCH);
        assert_eq!(MetaProperties::decode(&encoded).as_ref(), Ok(&properties));
    }
    Err(error) => drop(error.to_string()),
});
