//! Chooses what the agent of a broker does in an iteration of its loop.

use std::collections::BTreeSet;

use crate::kafka::NodeId;

pub(crate) struct BrokerSituation<'a> {
    pub own_id: NodeId,
    /// The brokers that the cluster should have; `None` if the agents do not change them.
    pub wanted: Option<&'a BTreeSet<NodeId>>,
    /// Whether the broker is optional, serves, and is not about to stop.
    pub may_take_replicas: bool,
    pub is_rebalance_paused: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BrokerTask<'a> {
    /// Move the broker's replicas to these brokers.
    Drain(&'a BTreeSet<NodeId>),
    /// Remove the registrations of stopped brokers that are not among these.
    Unregister(&'a BTreeSet<NodeId>),
    /// Move replicas to the broker until it has its share.
    Rebalance,
    Idle,
}

pub(crate) fn next_broker_task<'a>(situation: &BrokerSituation<'a>) -> BrokerTask<'a> {
    let Some(wanted) = situation.wanted else { return BrokerTask::Idle };
    if !wanted.contains(&situation.own_id) {
        BrokerTask::Drain(wanted)
    } else if wanted.first() == Some(&situation.own_id) {
        BrokerTask::Unregister(wanted)
    } else if situation.may_take_replicas && !situation.is_rebalance_paused {
        BrokerTask::Rebalance
    } else {
        BrokerTask::Idle
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::node;

    #[test]
    fn task_follows_from_the_place_in_the_settings() {
        let brokers = BTreeSet::from([node(1), node(2)]);
        for (own_id, wanted, may_take_replicas, is_rebalance_paused, want) in [
            (3, Some(&brokers), false, false, BrokerTask::Drain(&brokers)),
            (3, Some(&brokers), true, false, BrokerTask::Drain(&brokers)),
            (0, Some(&brokers), false, true, BrokerTask::Drain(&brokers)),
            (1, Some(&brokers), true, false, BrokerTask::Unregister(&brokers)),
            (2, Some(&brokers), true, false, BrokerTask::Rebalance),
            (2, Some(&brokers), true, true, BrokerTask::Idle),
            (2, Some(&brokers), false, false, BrokerTask::Idle),
            (3, None, true, false, BrokerTask::Idle),
        ] {
            let situation = BrokerSituation { own_id: node(own_id), wanted, may_take_replicas, is_rebalance_paused };
            assert_eq!(next_broker_task(&situation), want, "{own_id} {may_take_replicas} {is_rebalance_paused}");
        }
    }
}
