//! Parses the status document that another agent returns, and renders it.
#![no_main]

use std::time::{Duration, SystemTime};

use libfuzzer_sys::fuzz_target;

use kraftlet::health::Snapshot;
use kraftlet::{agent_api, health};

fuzz_target!(|bytes: &[u8]| {
    match health::parse_status(bytes) {
        Ok(snapshot) => {
            let rendered = health::render_document(&snapshot);
            assert_eq!(health::parse_status(rendered.as_bytes()).unwrap(), snapshot);
            render_all(&snapshot);
        }
        Err(error) => drop(error.to_string()),
    }
    if let Ok(order) = health::parse_order(bytes) {
        assert_eq!(health::parse_order(health::render_document(&order).as_bytes()).unwrap(), order);
    }
});

/// Renders everything that is derived from a snapshot. Its timestamps may have any value.
fn render_all(snapshot: &Snapshot) {
    let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_760_000_000);
    let _ = snapshot.health(now);
    let _ = agent_api::render_page(snapshot, now);
    let _ = (health::readyz(snapshot, now), health::startupz(snapshot), health::safe_to_stop(snapshot, now));
    let _ = health::safe_to_remove(snapshot, now);
}
