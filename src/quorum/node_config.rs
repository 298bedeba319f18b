//! What the settings and the disk tell about this node and its cluster, and the time limits that follow from it.
//!
//! Every time limit in this module is derived from Kafka's own timeouts, so it fits a cluster with longer ones too.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::cluster::{ProcessRoles, QuorumKind};
use crate::kafka::{NodeId, Uuid};

/// This node, and the cluster as the settings describe it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeConfig {
    pub node_id: NodeId,
    pub roles: ProcessRoles,
    /// `directory.id` in the `meta.properties` of the metadata log directory, if there is one.
    pub directory_id: Option<Uuid>,
    pub quorum: QuorumKind,
    /// Whether the cluster is known to have had a leader: the settings have `formed: true`, or the disk shows it.
    pub formed: bool,
    /// All controllers in the settings, including this node; empty if the settings do not name them.
    pub controllers: BTreeSet<NodeId>,
    /// All brokers in the settings, including this node; empty if the settings do not name them.
    pub brokers: BTreeSet<NodeId>,
    /// Whether the agent moves the replicas of this broker to the others, because the settings no longer list it.
    pub is_draining: bool,
    /// Whether this broker is above the `replicas` of its pool, and within its `maxReplicas`.
    pub is_optional: bool,
    /// `controller.quorum.fetch.timeout.ms`.
    pub fetch_timeout: Duration,
    /// `metadata.max.idle.interval.ms`; `None` for 0: an idle leader then writes no no-op records.
    pub no_op_interval: Option<Duration>,
    /// `broker.session.timeout.ms`.
    pub session_timeout: Duration,
}

/// Default of `controller.quorum.fetch.timeout.ms` (`QuorumConfig`).
pub const FETCH_TIMEOUT: Duration = Duration::from_secs(2);

/// Default of `metadata.max.idle.interval.ms` (`KRaftConfigs`).
pub const NO_OP_INTERVAL: Duration = Duration::from_millis(500);

/// Default of `broker.session.timeout.ms` (`KRaftConfigs`).
pub const SESSION_TIMEOUT: Duration = Duration::from_secs(9);

/// Two election rounds and two observations. A round lasts `controller.quorum.election.timeout.ms` (1 s) plus a
/// random delay of up to the same length, and after a split vote `controller.quorum.election.backoff.max.ms` (1 s).
/// Observations come every second.
const TWO_ELECTION_ROUNDS: Duration = Duration::from_secs(8);

/// A worse status is reported only after it has lasted this long. A garbage collection pause, a slow disk or a lost
/// packet is over by then, and a kubelet probes less often.
pub(crate) const DAMPING: Duration = Duration::from_secs(3);

/// The high watermark may stand still for this many no-op intervals, 10 s with the default of 500 ms. Kafka itself
/// ends a stall by a slow disk or fsync sooner: the raft thread waits for the disk and neither fetches nor responds,
/// so its followers elect another leader after the fetch timeout of 2 s, or a leader without a majority resigns after
/// 1.5 times that; an election takes a few seconds more. A longer stall does not end by itself.
const MAX_STALLED_NO_OPS: u32 = 20;

impl NodeConfig {
    /// Whether this node should be a voter: the settings name it among the controllers, or name none and it is one.
    pub fn is_expected_voter(&self) -> bool {
        self.roles.is_controller() && (self.controllers.is_empty() || self.controllers.contains(&self.node_id))
    }

    pub fn other_brokers(&self) -> usize {
        self.brokers.iter().filter(|broker| **broker != self.node_id).count()
    }

    /// How long a quorum may have no leader before that is reported: the fetch timeout, after which the followers
    /// notice, and two election rounds. 10 s by default; most failovers take 2 to 5 s.
    pub fn election_grace(&self) -> Duration {
        self.fetch_timeout.saturating_add(TWO_ELECTION_ROUNDS)
    }

    /// How long the high watermark may stand still: never shorter than an election may take.
    pub fn wedged_after(&self) -> Duration {
        let no_ops = self.no_op_interval.map_or(Duration::ZERO, |one| one.saturating_mul(MAX_STALLED_NO_OPS));
        no_ops.max(self.election_grace())
    }

    /// How long an open port may be unresponsive: the fetch timeout and a long garbage collection pause.
    pub fn frozen_after(&self) -> Duration {
        self.fetch_timeout.saturating_add(DAMPING)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::node_config;

    #[test]
    fn time_limits_follow_from_kafka_timeouts() {
        let seconds = Duration::from_secs;
        for (fetch_timeout, no_op_interval, grace, wedged_after, frozen_after) in [
            (seconds(2), Some(NO_OP_INTERVAL), seconds(10), seconds(10), seconds(5)),
            (seconds(2), Some(seconds(5)), seconds(10), seconds(100), seconds(5)),
            (seconds(30), Some(NO_OP_INTERVAL), seconds(38), seconds(38), seconds(33)),
            (seconds(2), None, seconds(10), seconds(10), seconds(5)),
            (Duration::MAX, Some(Duration::MAX), Duration::MAX, Duration::MAX, Duration::MAX),
        ] {
            let config = NodeConfig { fetch_timeout, no_op_interval, ..node_config(1) };
            assert_eq!(
                (config.election_grace(), config.wedged_after(), config.frozen_after()),
                (grace, wedged_after, frozen_after)
            );
        }
    }

    #[test]
    fn controller_should_vote_unless_settings_name_others() {
        for (roles, controllers, want) in [
            (ProcessRoles::Controller, vec![1, 2], true),
            (ProcessRoles::Combined, vec![], true),
            (ProcessRoles::Controller, vec![2, 3], false),
            (ProcessRoles::Broker, vec![], false),
        ] {
            let controllers = controllers.into_iter().map(|id| NodeId::try_from(id).unwrap()).collect();
            assert_eq!(NodeConfig { roles, controllers, ..node_config(1) }.is_expected_voter(), want, "{roles}");
        }
    }
}
