//! Decides whether this node may be removed permanently, as when its StatefulSet is scaled down.
//!
//! A stop waits only while the cluster needs the node at this moment. A removal also waits until the node has no
//! replica and no vote, because nothing would replace them.

use std::time::Duration;

use crate::base::reporting::pluralize;
use crate::base::{Reason, SteadyTime};
use crate::quorum::evaluator::QuorumEvaluator;
use crate::quorum::node_config::NodeConfig;
use crate::quorum::status::StopFinding;

/// A move to a broker that began just before it left the settings shows in the metadata within this time.
const MOVE_START_TIME: Duration = Duration::from_secs(5);

/// Why the node must not be removed. `is_fresh` accepts the time of an observation that is recent enough.
pub(crate) fn blockers(evaluator: &QuorumEvaluator, is_fresh: impl Fn(SteadyTime) -> bool) -> Vec<StopFinding> {
    let roles = evaluator.config.roles;
    let replicas = roles.is_broker().then(|| replicas(evaluator, &is_fresh)).flatten();
    let vote = roles.is_controller().then(|| vote(evaluator, &is_fresh)).flatten();
    settings(evaluator).into_iter().chain(replicas).chain(vote).collect()
}

/// An empty node may get a replica or a vote at any time while the settings in its pod list it.
fn settings(evaluator: &QuorumEvaluator) -> Option<StopFinding> {
    let NodeConfig { node_id, brokers, controllers, is_optional, .. } = &evaluator.config;
    let is_dynamic = evaluator.quorum.as_ref().is_some_and(|quorum| quorum.is_dynamic() == Some(true));
    // The agent of a static quorum keeps the controllers that Kafka was started with.
    let is_listed = brokers.contains(node_id) || (is_dynamic && controllers.contains(node_id));
    let message = || match is_optional {
        true => format!("the drain of broker {node_id} has not begun"),
        false => {
            format!("the settings in the pod list node {node_id}; a change takes up to two minutes to reach the pod")
        }
    };
    is_listed.then(|| StopFinding::new(Reason::NodeInSettings, message()))
}

fn replicas(evaluator: &QuorumEvaluator, is_fresh: impl Fn(SteadyTime) -> bool) -> Option<StopFinding> {
    let id = evaluator.config.node_id;
    if let Some(cause) = &evaluator.partitions_failure {
        return Some(StopFinding::new(
            Reason::IsrNotObserved,
            format!("the replicas of broker {id} are unknown: {cause}"),
        ));
    }
    let Some(partitions) = evaluator.partitions.as_ref().filter(|one| is_fresh(one.observed_at)) else {
        let message = format!("no broker has reported recently whether broker {id} has replicas");
        return Some(StopFinding::new(Reason::IsrNotObserved, message));
    };
    if partitions.count > 0 {
        let message = format!("broker {id} has {}", pluralize(partitions.count as usize, "replica"));
        return Some(StopFinding::new(Reason::ReplicasNotMoved, message));
    }
    let is_early =
        |listed_at| !partitions.observed_at.duration_since(listed_at).is_ok_and(|gap| gap >= MOVE_START_TIME);
    let is_outdated = !evaluator.config.brokers.contains(&id) && evaluator.broker_listed_at.is_some_and(is_early);
    let message = || format!("the replicas of broker {id} have not been observed since its drain began");
    is_outdated.then(|| StopFinding::new(Reason::IsrNotObserved, message()))
}

fn vote(evaluator: &QuorumEvaluator, is_fresh: impl Fn(SteadyTime) -> bool) -> Option<StopFinding> {
    let id = evaluator.config.node_id;
    let Some(quorum) = evaluator.quorum.as_ref().filter(|one| one.leader_responded_at.is_some_and(&is_fresh)) else {
        let message = format!("no leader has reported recently whether controller {id} is a voter");
        return Some(StopFinding::new(Reason::QuorumUnknown, message));
    };
    // The voters of a static quorum have no directory ids. They change when the other controllers restart.
    let has_vote = quorum.voters.iter().any(|voter| voter.node_id == id && voter.directory_id.is_some());
    has_vote.then(|| StopFinding::new(Reason::VoterNotRemoved, format!("controller {id} is a voter")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::ProcessRoles;
    use crate::quorum::observation::{ControllerResponse, QuorumObservation};
    use crate::quorum::testing::{at, broker_partitions, info, node_config, observed_controllers, partition};

    /// The messages for a node whose agent has observed voters 1 to 4, and a partition with these replicas.
    fn messages(config: NodeConfig, replicas: &[i32], is_dynamic: bool, is_fresh: bool) -> Vec<String> {
        let mut evaluator = QuorumEvaluator::new(config);
        let mut response = info(1, 7, 100, &[(1, 0), (2, 0), (3, 0), (4, 0)]);
        response.voters.iter_mut().for_each(|voter| voter.directory_id = voter.directory_id.filter(|_| is_dynamic));
        let mut controllers = observed_controllers("nnn");
        controllers[0].response = ControllerResponse::Leader(response);
        evaluator.record_controllers(&QuorumObservation { at: at(0), controllers });
        evaluator.record_partitions(broker_partitions(0, partition(0, replicas, replicas)));
        blockers(&evaluator, |_| is_fresh).into_iter().map(|one| one.message).collect()
    }

    #[test]
    fn settings_and_vote_in_a_dynamic_quorum_block() {
        let listed = "the settings in the pod list node 3; a change takes up to two minutes to reach the pod";
        for (id, is_dynamic, want) in [
            (3, true, vec![listed, "controller 3 is a voter"]),
            (4, true, vec!["controller 4 is a voter"]),
            (5, true, vec![]),
            (4, false, vec![]),
        ] {
            assert_eq!(messages(node_config(id), &[101], is_dynamic, true), want, "{id}");
        }
    }

    #[test]
    fn replicas_block() {
        let removed = || NodeConfig { brokers: [].into(), ..node_config(101) };
        assert_eq!(messages(removed(), &[102, 101], true, true), ["broker 101 has 1 replica"]);
        assert_eq!(messages(removed(), &[102, 103], true, true), [""; 0]);
    }

    #[test]
    fn broker_must_be_empty_after_it_has_left_the_settings() {
        let mut evaluator = QuorumEvaluator::new(node_config(101));
        evaluator.record_controllers(&QuorumObservation { at: at(10), controllers: Vec::new() });
        evaluator.config.brokers.clear();
        for (second, want) in [(9, 1), (14, 1), (15, 0)] {
            evaluator.record_partitions(broker_partitions(second, partition(0, &[102], &[102])));
            assert_eq!(blockers(&evaluator, |_| true).len(), want, "{second}");
        }
    }

    #[test]
    fn outdated_observations_block() {
        let combined = NodeConfig { roles: ProcessRoles::Combined, brokers: [].into(), ..node_config(101) };
        let want = [
            "no broker has reported recently whether broker 101 has replicas",
            "no leader has reported recently whether controller 101 is a voter",
        ];
        assert_eq!(messages(combined, &[102], true, false), want);
    }
}
