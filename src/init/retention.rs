//! The retention with which a broker starts.
//!
//! `init` applies no approval. Only the agent can see whether one was used, and which topics a cut has to wait for.
//!
//! This file does I/O.

use crate::base::{Finding, Reason};
use crate::cluster::{
    HeldChange, Retention, RetentionBasis, ServerProperties, StoredRetention, broker_retention, describe_held_retention,
};
use crate::init::peers::{MAX_CONCURRENT, Peer, Peers, connect};
use crate::kafka::NodeId;
use crate::node::{DiskNote, NodeInputs, RetentionNote, other_brokers};
use crate::operations::properties::{BrokerDisk, PeerRetention, first_retention, retention_of_agents};
use crate::program;
use crate::program::{CommandError, Exit};
use crate::storage::{DesiredStorage, ObservedStorage, StoragePlan};

pub(super) struct StartRetention {
    note: RetentionNote,
    stored: StoredRetention,
    pub held: Option<HeldChange>,
    damage: Option<Finding>,
    /// Whether this is a single node whose only disk was formatted before, and has no note.
    lacks_note: bool,
}

impl StartRetention {
    /// `None` for a node that is no broker. `peers` is called only if the disk has no stored retention.
    pub(super) fn plan(
        inputs: &NodeInputs,
        storage: &DesiredStorage,
        found: &ObservedStorage,
        plan: &StoragePlan,
        peers: impl FnOnce() -> Result<Peers, CommandError>,
    ) -> Result<Option<Self>, CommandError> {
        let Some(note) = RetentionNote::of(inputs) else { return Ok(None) };
        let wanted = broker_retention(&inputs.server_properties);

        // A disk on which Kafka has never run has no records to lose.
        let noted = if found.has_records() { note.read() } else { Ok(None) };
        let has_partitions = found.dirs.iter().filter_map(|dir| dir.contents()).any(|dir| !dir.partitions.is_empty());
        let disk = match &noted {
            Err(_) => BrokerDisk::DamagedNote,
            Ok(_) if found.has_records() && DiskNote::read(storage).has_log_dirs() => BrokerDisk::MissingNote,
            Ok(_) if has_partitions || !inputs.is_formed() => BrokerDisk::OfKnownPool,
            Ok(_) => BrokerDisk::OfAnyPool,
        };
        let stored = match &noted {
            Ok(Some(stored)) => stored.clone(),
            _ if plan.is_new_cluster => StoredRetention::new(wanted.clone()),
            _ => first_retention(&wanted, disk, &query_brokers(inputs, &peers()?.brokers, disk)?),
        };

        let held = stored.held_change(&inputs.node.pool.stateful_set, &wanted);
        let is_only_disk = inputs.cluster.is_single_node() && storage.directories().len() == 1;
        let lacks_note = is_only_disk && plan.steps.is_empty() && !note.exists();
        Ok(Some(Self { note, stored, held, damage: noted.err(), lacks_note }))
    }

    /// To be called when the log directories exist. Returns the warnings.
    pub(super) fn store(&self, inputs: &NodeInputs) -> Vec<Finding> {
        let mut stored = self.stored.clone();
        for (key, wanted) in broker_retention(&inputs.server_properties) {
            let held = self.held.as_ref().and_then(|change| change.from.get(&key));
            stored.set(&key, held.unwrap_or(&wanted));
        }

        let damage = if stored.basis == RetentionBasis::Lost { self.damage.clone() } else { None };
        // A missing note stands for Kafka's defaults, so such a disk stays as it is until its agent runs.
        let is_implied =
            self.lacks_note && stored == StoredRetention::new(broker_retention(&ServerProperties::default()));
        let failure = if is_implied { None } else { self.note.write(&stored, &inputs.server_properties) };
        [damage, self.held.as_ref().map(held_warning), failure].into_iter().flatten().collect()
    }
}

pub(super) fn held_warning(change: &HeldChange) -> Finding {
    let advice = "To approve it, add the entry that `kubectl kraftlet status` prints to `approvals` in the settings";
    Finding::warning(Reason::PropertyNotApplied, format!("{}. {advice}", describe_held_retention(change)))
}

fn query_brokers(inputs: &NodeInputs, brokers: &[Peer], disk: BrokerDisk) -> Result<Vec<PeerRetention>, CommandError> {
    let of_pool =
        other_brokers(inputs).into_iter().filter(|node| node.pool.stateful_set == inputs.node.pool.stateful_set);
    let of_pool = Vec::<NodeId>::from_iter(of_pool.map(|node| node.node_id));
    let needed = brokers.iter().filter(|broker| disk == BrokerDisk::OfAnyPool || of_pool.contains(&broker.node_id));
    let queries = needed.cloned().map(|broker| {
        let is_of_pool = of_pool.contains(&broker.node_id);
        async move { PeerRetention { is_of_pool, retention: query_broker(broker).await } }
    });
    program::block_on(Exit::Retryable, program::run_concurrently(MAX_CONCURRENT, queries))
}

async fn query_broker(broker: Peer) -> Option<Retention> {
    let mut connection = connect(&broker.endpoint.ok()?).await.ok()?;
    let configs = connection.node_configs(broker.node_id, &[]).await;
    connection.close().await;
    Some(retention_of_agents(&configs.ok()?))
}
