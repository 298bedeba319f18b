//! The agent's HTTP interface: its routes, server and client, its page, and what the responses of all agents mean.

mod orders;
mod routes;
mod address;
mod agent_target;
mod recovery;
mod client;
mod page;
mod waiting_callers;
mod cluster_health;
mod verdict_wait;
mod verdict_log;
mod server;

pub use address::{AgentListenAddresses, host_names, listen_addresses, local_read_address, read_address};
pub use agent_target::AgentTarget;
pub(crate) use client::NOT_QUERIED;
pub use client::{
    AgentError, MAX_PENDING_TIME, ask_for_recovery, check_liveness, check_other_safe_to_remove, check_safe_to_remove,
    fetch_client_sidecar, fetch_clients, fetch_formation, fetch_log_ends, fetch_order_status, fetch_peer_certificates,
    fetch_peer_status, fetch_revocations, fetch_status, fetch_stop_report, order_client_sidecar, send_order,
    send_revocations, wait_for_stop_report,
};
pub use cluster_health::{MissingPods, disagreements, evaluate_cluster, healthy_for, missing_pods_unknown, reports};
pub use orders::{AcceptedOrder, FactorMode, FactorOrder, FeatureUpgrade, OrderKind, RebalanceStep};
pub use page::cluster_page::{PodResponse, render_cluster_page};
pub use page::html::{DisplayLevel, StatusLabel};
pub use page::node_status::{broker_label, controller_label};
pub use page::quorum::{state_label, voter_label};
pub use page::{CONTENT_SECURITY_POLICY, PAGE_CONTENT_TYPE, health_label, render_page};
pub use recovery::{RecoveryCall, serve_recovery};
pub use routes::{
    CLIENTS_PATH, HostNames, ORDER_HEADER, ORDER_HEADER_VALUE, PRESTOP_PATH, REVOCATIONS_PATH, REVOKE_PATH,
};
pub use server::{AccessQuery, AccessRequest, AgentServerContext, AgentSockets, listen, serve};
pub use verdict_wait::{MAX_ROUND_AGE, PeerCheckRequest, RoundOutcome};
pub use waiting_callers::MAX_WAITING_PER_SOURCE;
