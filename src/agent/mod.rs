//! What the loops of a running agent share: its context, the publisher of the snapshot, and the endpoints of Kafka.
//!
//! The loops of the mission are in [`crate::sidecar`], and the others in the folder of their operation.

mod condition_log;
mod snapshot_publisher;
mod certificate_stores;
mod context;
mod background_task;
mod cluster_endpoints;
mod order_progress;
mod node_configs;
mod peer_snapshots;
#[cfg(test)]
pub(crate) mod testing;

pub(crate) use background_task::BackgroundTask;
pub(crate) use certificate_stores::{AttachedStores, CertificateProfile, CertificateStores, ManagedStores};
pub(crate) use cluster_endpoints::ClusterEndpoints;
pub(crate) use condition_log::ConditionLog;
pub(crate) use context::{LastVerification, NodeState, SidecarContext, agent_tls_client, peer_agent};
pub(crate) use node_configs::{config_tool, read_broker_configs, read_configs};
pub(crate) use order_progress::{CertificateOrder, OrderProgress, RebalanceOrder};
pub(crate) use peer_snapshots::peer_snapshots;
pub(crate) use snapshot_publisher::SnapshotPublisher;
