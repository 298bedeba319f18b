//! Parses the status document that another agent returns, and renders it.
#![no_main]

use std::time::{Duration, SystemTime};

use libfuzzer_sys::fuzz_target;

use kraftlet::agent_api::page;
use kraftlet::health::snapshot::Snapshot;
use kraftlet::health::{probe, status_document};

fuzz_target!(|bytes: &[u8]| {
    match status_document::parse_status(bytes) {
        Ok(snapshot) => {
            let rendered = status_document::render_document(&snapshot);
            assert_eq!(status_document::parse_status(rendered.as_bytes()).unwrap(), snapshot);
            render_all(&snapshot);
        }
        Err(error) => drop(error.to_string()),
    }
    if let Ok(order) = status_document::parse_order(bytes) {
        assert_eq!(status_document::parse_order(status_document::render_document(&order).as_bytes()).unwrap(), order);
    }
});

/// Renders everything that is derived from a snapshot. Its timestamps may have any value.
fn render_all(snapshot: &Snapshot) {
    let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_760_000_000);
    let _ = snapshot.health(now);
    let _ = page::render_page(snapshot, now);
    let _ = (probe::readyz(snapshot, now), probe::startupz(snapshot), probe::safe_to_stop(snapshot, now));
    let _ = probe::safe_to_remove(snapshot, now);
}
