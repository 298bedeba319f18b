//! Decides whether the empty log directory of a broker may be formatted in a cluster that has formed.
//!
//! Kafka elects the last leader of a partition again if no other replica is in sync, even if its disk is empty now
//! (KIP-966, `PartitionChangeBuilder.canElectLastKnownLeader`). All other replicas then truncate their logs to zero.
//!
//! The rule: the quorum has a leader, and every partition with a replica on this broker and on another one has another
//! leader that responds. The in-sync replicas alone do not tell: with eligible leader replicas, a partition without a
//! leader has none. And this broker is not in sync, because Kafka would elect it if that leader failed.
//!
//! The partitions do not matter if there is no other broker, or if this node id is not registered. So new brokers can
//! start while no other one runs. A partition that is in an intact log directory of this node does not matter either.
//!
//! The rule does not detect a leader that fails between the check and the start of Kafka, topics that an ACL denies by
//! name, or a broker that was unregistered with its replicas while no other broker responds.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::Reason;
use crate::kafka::{NodeId, TopicPartitionInfo};
use crate::storage::desired::{ClusterFormation, DesiredStorage};
use crate::storage::observed::{LogDirState, NameSummary, ObservedFile, ObservedLogDir, ObservedStorage};
use crate::storage::refusal::StorageRefusal;

/// What the other nodes report about a broker with an empty disk.
#[derive(Debug, Clone)]
pub struct BrokerDiskObservation {
    /// In the settings, or among the observers of the quorum.
    pub has_other_brokers: bool,
    pub quorum_leader: Result<(), LeaderUnknown>,
    /// Whether a leader of the quorum has reported that this node id is not registered.
    pub is_unregistered: bool,
    pub partitions: Result<LostReplicas, PartitionsUnknown>,
}

/// The partitions whose replica on one broker is lost, according to another broker.
#[derive(Debug, Clone)]
pub struct LostReplicas {
    broker: NodeId,
    /// The broker that has reported them.
    source: NodeId,
    by_leader: BTreeMap<NodeId, NameSummary>,
    /// The leaders that have responded after the partitions were read. Kafka needs 9 s to notice a stopped one.
    pub responding_leaders: BTreeSet<NodeId>,
    leaderless: NameSummary,
    still_in_sync: NameSummary,
    not_in_sync_on_source: NameSummary,
    single_replica: NameSummary,
}

/// Why no broker has returned a complete and current list of partitions.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}")]
pub struct PartitionsUnknown(pub String);

/// With the response of each controller. They may have a leader, and be unreachable from this node.
#[derive(Debug, Clone, thiserror::Error)]
#[error("no controller reports a leader: {0}")]
pub struct LeaderUnknown(pub String);

/// The directories for partitions that would be formatted. In a cluster that has formed, also those of a node without any
/// record: it may have been formatted while all others were down, and the cluster was taken for a new one.
pub fn empty_log_dirs<'a>(observed: &'a ObservedStorage, desired: &DesiredStorage) -> Vec<&'a ObservedLogDir> {
    let is_unused = desired.formation != ClusterFormation::NeverFormed && !observed.has_records();
    let is_empty = |dir: &ObservedLogDir| {
        matches!(dir.state, LogDirState::Missing { .. })
            || dir.contents().is_some_and(|contents| is_unused || contents.meta_properties == ObservedFile::Absent)
    };
    observed.dirs.iter().filter(|dir| desired.is_read_by_log_manager(&dir.path) && is_empty(dir)).collect()
}

/// Returns the evidence that the empty disk erases no other replica, as a sentence.
pub fn evaluate_broker_disk(observation: &BrokerDiskObservation) -> Result<String, StorageRefusal> {
    if !observation.has_other_brokers {
        return Ok("the cluster has no other broker".to_owned());
    }
    let cause = match (&observation.quorum_leader, &observation.partitions) {
        (Ok(()), Ok(partitions)) => return partitions.evaluate(),
        _ if observation.is_unregistered => {
            return Ok("the leader of the quorum has reported that this node id is not registered".to_owned());
        }
        (Err(no_leader), Ok(partitions)) => format!("{no_leader}; {}", partitions.last_known_state()),
        (Ok(()), Err(error)) => error.to_string(),
        (Err(no_leader), Err(error)) => format!("{no_leader}; {error}"),
    };
    let message = format!("the leaders of its partitions are unknown ({cause}); start the other nodes");
    Err(StorageRefusal::retryable(Reason::EmptyDiskPartitionsUnknown, message))
}

/// The same for a directory that has left the settings. It still has its records, so no partition may depend on it, and
/// whatever is unknown counts as at risk. The error is the risk.
pub fn evaluate_dropped_dir(observation: &BrokerDiskObservation) -> Result<String, String> {
    observation.quorum_leader.as_ref().map_err(ToString::to_string)?;
    let partitions = observation.partitions.as_ref().map_err(ToString::to_string)?;
    if !partitions.single_replica.is_empty() {
        return Err(format!("{} had no other replica", partitions.single_replica));
    }
    partitions.evaluate().map_err(|refusal| refusal.to_string())
}

impl LostReplicas {
    pub fn new(broker: NodeId, source: NodeId) -> Self {
        Self {
            broker,
            source,
            by_leader: BTreeMap::new(),
            responding_leaders: BTreeSet::new(),
            leaderless: NameSummary::default(),
            still_in_sync: NameSummary::default(),
            not_in_sync_on_source: NameSummary::default(),
            single_replica: NameSummary::default(),
        }
    }

    /// Adds a partition with a replica on the broker that is in none of its intact directories. `name` is `orders-0`.
    pub fn add(&mut self, name: &str, partition: &TopicPartitionInfo) {
        if partition.replicas == [self.broker] {
            return self.single_replica.add(name);
        }
        if !partition.isr.contains(&self.source) {
            self.not_in_sync_on_source.add(name);
        }
        match partition.leader {
            None => self.leaderless.add(name),
            Some(leader) if leader == self.broker || partition.isr.contains(&self.broker) => {
                self.still_in_sync.add(name);
            }
            Some(leader) => self.by_leader.entry(leader).or_default().add(name),
        }
    }

    pub fn leaders(&self) -> BTreeSet<NodeId> {
        self.by_leader.keys().copied().collect()
    }

    pub(crate) fn has_leaderless(&self) -> bool {
        !self.leaderless.is_empty()
    }

    /// Why Kafka could elect a replica of this broker. `election_advice` follows the partitions without a leader.
    pub(crate) fn risks(&self, election_advice: &str) -> Option<String> {
        let mut risks = Vec::new();
        if self.has_leaderless() {
            risks.push(format!("no leader for {}{election_advice}", self.leaderless));
        }
        if !self.still_in_sync.is_empty() {
            risks.push(format!("this broker as still in sync for {}; wait until it is fenced", self.still_in_sync));
        }
        let mut silent = self.by_leader.iter().filter(|(leader, _)| !self.responding_leaders.contains(leader));
        if let Some((leader, names)) = silent.next() {
            risks.push(format!("leader {leader} for {names}, but that leader does not respond"));
        }
        (!risks.is_empty()).then(|| format!("broker {} reports {}", self.source, risks.join("; it also reports ")))
    }

    fn evaluate(&self) -> Result<String, StorageRefusal> {
        let source = self.source;
        if let Some(risks) = self.risks("; start the other brokers") {
            let message = format!("Kafka could elect its empty replicas: {risks}");
            return Err(StorageRefusal::retryable(Reason::EmptyDiskPartitionsAtRisk, message));
        }
        let count: usize = self.by_leader.values().map(|names| names.count).sum();
        let mut evidence =
            format!("broker {source} reports {count} replicas to copy to this node, and their leaders have responded");
        if !self.single_replica.is_empty() {
            evidence.push_str(&format!("; the records of {} had no other replica, and are lost", self.single_replica));
        }
        Ok(evidence)
    }

    /// Without a quorum, a broker reports the state from before its loss.
    fn last_known_state(&self) -> String {
        let source = self.source;
        if self.not_in_sync_on_source.is_empty() {
            return format!("broker {source} is running and was in sync for all of these partitions");
        }
        format!("broker {source} was not in sync for {}", self.not_in_sync_on_source)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::storage::quorum_query::tests::node;

    const AT_RISK: Option<Reason> = Some(Reason::EmptyDiskPartitionsAtRisk);
    const UNKNOWN: Option<Reason> = Some(Reason::EmptyDiskPartitionsUnknown);

    /// Broker 1 has lost its disk. Broker 2 reports one partition, and is the only one that responds.
    fn observation(replicas: &[i32], isr: &[i32], leader: Option<i32>) -> BrokerDiskObservation {
        let ids = |ids: &[i32]| ids.iter().copied().map(node).collect();
        let partition =
            TopicPartitionInfo { index: 0, leader: leader.map(node), replicas: ids(replicas), isr: ids(isr) };
        let mut partitions = LostReplicas::new(node(1), node(2));
        partitions.add("orders-0", &partition);
        partitions.responding_leaders.insert(node(2));
        BrokerDiskObservation {
            has_other_brokers: true,
            quorum_leader: Ok(()),
            is_unregistered: false,
            partitions: Ok(partitions),
        }
    }

    fn refusal(observation: &BrokerDiskObservation) -> Option<Reason> {
        evaluate_broker_disk(observation).err().map(|refusal| refusal.reason())
    }

    #[test]
    fn every_partition_needs_another_live_leader() {
        let all: &[i32] = &[1, 2, 3];
        for (replicas, isr, leader, want) in [
            (all, &[2, 3][..], Some(2), None),
            (all, &[2], Some(2), None),
            // With and without eligible leader replicas.
            (all, &[], None, AT_RISK),
            (all, &[1], None, AT_RISK),
            // Kafka has not noticed yet that this broker, or the leader, has stopped.
            (all, all, Some(1), AT_RISK),
            (all, &[1, 2], Some(2), AT_RISK),
            (all, &[3], Some(3), AT_RISK),
            // There is no other replica to erase.
            (&[1], &[], None, None),
        ] {
            assert_eq!(refusal(&observation(replicas, isr, leader)), want, "{replicas:?} {isr:?} {leader:?}");
        }
    }

    #[test]
    fn unknown_partitions_only_permit_a_new_or_sole_broker() {
        let mut unknown = observation(&[1, 2], &[2], Some(2));
        unknown.partitions = Err(PartitionsUnknown("broker 2: connection refused".to_owned()));
        assert_eq!(refusal(&unknown), UNKNOWN);
        assert!(evaluate_broker_disk(&unknown).unwrap_err().to_string().contains("(broker 2: connection refused)"));
        assert_eq!(refusal(&BrokerDiskObservation { is_unregistered: true, ..unknown.clone() }), None);
        assert_eq!(refusal(&BrokerDiskObservation { has_other_brokers: false, ..unknown }), None);
    }

    #[test]
    fn dropped_directory_needs_other_leaders_for_all() {
        let led = || observation(&[1, 2], &[2], Some(2));
        let unknown = Err(PartitionsUnknown(String::new()));
        for (observation, want) in [
            (led(), true),
            (observation(&[1, 2], &[], None), false),
            (observation(&[1], &[], None), false),
            (BrokerDiskObservation { quorum_leader: Err(LeaderUnknown(String::new())), ..led() }, false),
            (
                BrokerDiskObservation { partitions: unknown, is_unregistered: true, has_other_brokers: false, ..led() },
                false,
            ),
        ] {
            assert_eq!(evaluate_dropped_dir(&observation).is_ok(), want, "{observation:?}");
        }
    }

    #[test]
    fn unregistered_broker_with_replicas_is_checked() {
        let observation = BrokerDiskObservation { is_unregistered: true, ..observation(&[1, 2], &[], None) };
        assert_eq!(refusal(&observation), AT_RISK);
    }

    #[test]
    fn partitions_without_a_quorum_permit_nothing() {
        for (leader, want) in
            [(2, "is running and was in sync for all of these partitions"), (3, "was not in sync for orders-0")]
        {
            let mut observation = observation(&[1, 2, 3], &[leader], Some(leader));
            observation.quorum_leader = Err(LeaderUnknown("controller 2: not leader".to_owned()));
            assert_eq!(refusal(&observation), UNKNOWN);
            assert!(evaluate_broker_disk(&observation).unwrap_err().to_string().contains(want), "{want}");
        }
    }
}
