//! The TLS channels of a running node, how each of them reloads its stores, and how a reload is verified.
//!
//! The channels are derived from the node's own `server.properties`, for a node that kraftlet configured and for one
//! that it is attached to. A successful response to a reload request proves nothing: Kafka reloads later, thread by
//! thread, and reports failures only in its log. Only handshakes in which a listener presents the new leaf prove a
//! reload.

mod node_properties;
mod listener;
mod channel;
mod start_note;
mod engine;
mod observations;
mod channel_status;
mod verify;
mod allowed_change;
mod config_provider;
mod attached_certificate;
mod attached_node;
mod listener_queries;

pub use allowed_change::change_refusals;
pub use attached_certificate::AttachedCertificate;
pub use attached_node::AttachedNode;
pub use channel::{ChannelName, NodeChannels, NodeClient, NotReloadableCondition, ReloadMethod, TlsChannel};
pub use channel_status::{LeafStatus, TlsChannelStatus, all_use_leaf, all_use_trust, channel_statuses};
pub use engine::{EngineState, EngineUsage, parse_engine_report};
pub use listener::{ListenerPurpose, NodeListener, host_and_port, is_wildcard, listener_uris};
pub use listener_queries::{
    ListenerCheck, PeerProbe, handshake, probe, read_engine_report, read_node, reload_broker, reload_controller,
    reload_error, verify_listeners, verify_once,
};
pub use node_properties::{ListenerName, NodeProperties};
pub use observations::ChannelObservations;
pub use start_note::{InstalledFingerprints, KafkaStart, StartNote, StoreFingerprint};
pub use verify::{
    ExpectedLeaf, HandshakeOutcome, ListenerHandshake, ListenerReport, ListenerVerdict, first_not_served,
};
