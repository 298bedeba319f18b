//! The agent's snapshot of its node, and what follows from it: status document, probes, metrics and Events.

pub mod log_level;
pub mod order;
pub mod snapshot;
pub mod log_dir_condition;
pub mod status_document;
pub mod peer_status;
pub mod pod_events;
pub mod probe;
pub mod node_health;
pub mod watchdog;
pub mod metrics;
pub mod prestop;

#[cfg(test)]
pub(crate) mod testing {
    //! A snapshot for tests in which every field has a value.

    use std::time::{Duration, SystemTime};

    use crate::health::snapshot::Snapshot;
    use crate::health::status_document;

    /// The time `seconds` after the start of the agent in [`full_snapshot`], which was 2027-01-15T08:00:00Z.
    pub(crate) fn at(seconds: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000 + seconds)
    }

    /// Its leaves are valid for two minutes. The raft client uses an older one.
    pub(crate) fn full_snapshot() -> Snapshot {
        status_document::parse_status(include_bytes!("../../tests/fixtures/status.json")).unwrap()
    }
}
