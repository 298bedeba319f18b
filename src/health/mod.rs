//! The agent's snapshot of its node, and what follows from it: status document, probes, metrics and Events.

mod log_level;
mod client_sidecar_status;
mod order;
mod consumer_lag;
mod snapshot;
mod log_dir_condition;
mod status_document;
mod peer_status;
mod probe;
mod restart_symptoms;
mod pod_events;
mod node_health;
mod public_snapshot;
mod watchdog;
mod metrics;
mod prestop;

pub use client_sidecar_status::{
    CLIENT_REFRESH_PATH, CLIENT_RENEW_PATH, CLIENT_STATUS_PATH, ClientEngineState, ClientSidecarStatus,
    RENEWAL_TOKEN_LABEL, renewal_token_in,
};
pub use consumer_lag::{ConsumerLag, GroupSample, GroupValue, LagReading, PartitionLag};
pub use log_dir_condition::{FreeSpaceHistory, MIN_FREE_BYTES, MIN_FREE_INODES, is_read_only};
pub use log_level::LogLevel;
pub use metrics::{METRICS_CONTENT_TYPE, ProbeDurations, probe_durations, render_metrics};
pub use node_health::{LASTING_START_REFUSALS, NodeHealth, START_REFUSALS, is_refusal_of_newer_key};
pub use order::{OrderResult, OrderState, OrderStatus};
pub use peer_status::{
    AwaitedTrust, FormationReport, PeerCertificate, PeerStatus, parse_certificates, parse_formation, parse_peer_status,
    render_peer_status,
};
pub use pod_events::{EventType, MAX_EVENTS, PodEvent, may_be_kafka_restart, new_events};
pub use prestop::{PrestopWait, is_released, max_prestop_wait, prestop_outcome, shutdown_timeouts};
pub use probe::{
    Probe, ProbeResult, other_safe_to_remove, outdated_observation, readyz, safe_to_remove, safe_to_stop, startupz,
};
pub use public_snapshot::public_snapshot;
pub use restart_symptoms::StartPeriod;
pub use snapshot::{
    AccessSnapshot, AgentEvent, AgentInfo, AgentMode, AnchorSnapshot, CertificateSnapshot, ChannelKind,
    ChannelSnapshot, ClusterMembers, DeclarationSnapshot, InstalledLeaf, LeafInUse, LogDirSnapshot, NodeInfo,
    PropertiesSnapshot, RecentItems, RenewalOutcome, RenewalPhase, RightsSnapshot, Snapshot, UnfinishedChanges,
};
pub use status_document::{
    DocumentError, MAX_BYTES, StopReport, parse_log_ends, parse_order, parse_status, parse_stop, parse_stop_report,
    render_document, render_log_ends, render_removal, render_stop, render_stop_at,
};
pub use watchdog::Watchdog;

#[cfg(test)]
pub(crate) mod testing {
    //! A snapshot for tests in which every field has a value.

    use std::time::{Duration, SystemTime};

    use crate::base::SteadyTime;
    use crate::health::snapshot::Snapshot;
    use crate::health::status_document;

    /// The time `seconds` after the start of the agent in [`full_snapshot`], which was 2027-01-15T08:00:00Z.
    pub(crate) fn at(seconds: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000 + seconds)
    }

    pub(crate) fn steady_at(seconds: u64) -> SteadyTime {
        at(seconds).into()
    }

    /// Its leaves are valid for two minutes. The raft client uses an older one.
    pub(crate) fn full_snapshot() -> Snapshot {
        status_document::parse_status(include_bytes!("../../tests/fixtures/status.json")).unwrap()
    }
}
