//! Parses `server.properties` in Java's properties format. Rendered properties must parse to the same pairs.
#![no_main]

use libfuzzer_sys::fuzz_target;

use kraftlet::kafka;
use kraftlet::reload::{ListenerName, NodeProperties};

fuzz_target!(|bytes: &[u8]| match kafka::parse_properties(bytes) {
    Ok(pairs) => {
        let text: String = pairs.iter().map(|(key, value)| kafka::render_property(key, value) + "\n").collect();
        assert_eq!(kafka::parse_properties(text.as_bytes()).as_ref(), Ok(&pairs));
        let node = NodeProperties::parse(bytes).unwrap();
        let _ = (node.list("listeners"), node.listener_value(&ListenerName::new("CLIENT"), "ssl.keystore.type"));
    }
    Err(error) => drop(error.to_string()),
});
