//! The retention that a broker takes from other brokers. Their values only ever extend it.

use crate::cluster::{
    Retention, RetentionBasis, ServerProperties, StoredRetention, broker_retention, is_cleanup_policy,
    is_lost_retention, retention_keys,
};
use crate::kafka::NodeConfig;
use crate::operations::properties::observed::ObservedKey;

#[derive(Debug, Clone)]
pub struct PeerRetention {
    pub is_of_pool: bool,
    /// `None` if the broker does not respond.
    pub retention: Option<Retention>,
}

/// The disk of a broker that has no stored retention.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BrokerDisk {
    /// A disk without partitions in a cluster that has formed. Its pool may be new.
    OfAnyPool,
    /// An adopted disk, or an empty one at the first installation. Its pool may differ from the others on purpose.
    OfKnownPool,
    /// kraftlet has started Kafka on it. 0.10.0 wrote no note for Kafka's defaults.
    MissingNote,
    DamagedNote,
}

/// What a broker reports as its defaults for topics.
pub fn retention_in_use(configs: &[NodeConfig]) -> Retention {
    let keys = retention_keys().filter_map(|key| ObservedKey::find(key, configs));
    keys.filter_map(|observed| Some((observed.key.to_owned(), observed.present()?.to_owned()))).collect()
}

/// The same without the values that were set by hand.
pub fn retention_of_agents(configs: &[NodeConfig]) -> Retention {
    let value = |observed: &ObservedKey<'_>| Some(observed.dynamic_of_agents().or(observed.at_start())?.to_owned());
    let keys = retention_keys().filter_map(|key| ObservedKey::find(key, configs));
    keys.filter_map(|observed| Some((observed.key.to_owned(), value(&observed)?))).collect()
}

/// The longest retention of `wanted` and of the running brokers: those of the pool, or all if it has none.
pub fn first_retention(wanted: &Retention, disk: BrokerDisk, peers: &[PeerRetention]) -> StoredRetention {
    let of_pool = responses(peers, true);
    let of_others = if disk == BrokerDisk::OfAnyPool { responses(peers, false) } else { Vec::new() };
    let defaults = broker_retention(&ServerProperties::default());
    let has_other_policy = wanted.iter().any(|(key, value)| is_cleanup_policy(key) && defaults.get(key) != Some(value));
    let sources = match disk {
        _ if !of_pool.is_empty() => of_pool.clone(),
        BrokerDisk::DamagedNote => return StoredRetention::lost(wanted.clone()),
        // The records may have had either policy.
        BrokerDisk::MissingNote if has_other_policy => return StoredRetention::lost(wanted.clone()),
        BrokerDisk::MissingNote => vec![&defaults],
        BrokerDisk::OfAnyPool | BrokerDisk::OfKnownPool => of_others.clone(),
    };

    let mut stored = StoredRetention::new(wanted.clone());
    for (key, value) in sources.into_iter().flatten() {
        stored.adopt(key, value);
    }

    // While the other pools are down, the brokers of a new pool could confirm each other's value. And only the agent learns
    // the value behind a reference.
    let has_reference = wanted.values().any(|value| value.contains("${"));
    let is_compared = !of_others.is_empty() && (!has_reference || !of_pool.is_empty());
    let awaits_others = peers.iter().any(|peer| !peer.is_of_pool) && !is_compared;
    let awaits_pool = peers.iter().any(|peer| peer.is_of_pool) && of_pool.is_empty();
    if disk == BrokerDisk::OfAnyPool && (awaits_others || awaits_pool) {
        stored.basis = RetentionBasis::NewBroker;
    }
    stored
}

/// Without those of brokers that have lost their own retention.
pub(super) fn responses(peers: &[PeerRetention], is_of_pool: bool) -> Vec<&Retention> {
    let all = peers.iter().filter(|peer| peer.is_of_pool == is_of_pool).filter_map(|peer| peer.retention.as_ref());
    all.filter(|retention| !is_lost_retention(retention)).collect()
}
