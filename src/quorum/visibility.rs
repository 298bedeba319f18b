//! What an agent cannot observe, and why.
//!
//! A managed agent has the certificate and the login of its node, so a failed query is a fault that someone repairs. An
//! attached agent may never get them. Then no wait gives it an observation, and its verdicts must say so.

use std::time::Duration;

use crate::cluster::ProcessRoles;
use crate::kafka::NodeId;
use crate::quorum::history::QuorumHistory;
use crate::quorum::node_config::NodeConfig;
use crate::quorum::observation::ListenerState;

/// Why the configuration of an attached agent lets it query no controller, or not its broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessObstacles {
    pub controllers: Option<String>,
    pub broker: Option<String>,
}

/// Another node whose agent may have announced a stop, but has not reported a status that can be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnknownPeer {
    pub node_id: NodeId,
    pub roles: ProcessRoles,
    pub cause: String,
}

/// A quorum that has elected no leader within a minute, in about ten elections, does not elect one by waiting.
pub(crate) const MAX_ELECTION_TIME: Duration = Duration::from_secs(60);

impl AccessObstacles {
    /// Why the agent cannot observe the quorum, by its configuration or by the responses that it gets.
    pub fn of_quorum(&self, history: &QuorumHistory, config: &NodeConfig) -> Option<String> {
        let QuorumHistory { timeline, reachability, rejections, .. } = history;
        let leaderless_for = timeline.age(history.leaderless_since?);
        if self.controllers.is_some() {
            return self.controllers.clone();
        }
        if history.current_report().is_some() || leaderless_for < config.election_grace() {
            return None;
        }
        // A Kafka that is starting or stopping aborts handshakes.
        let lasting = rejections.iter().find(|rejection| timeline.age(rejection.since) >= config.election_grace());
        if let Some(rejection) = lasting {
            return Some(format!("controller {} rejects this agent: {}", rejection.name, rejection.message));
        }
        let queried = reachability.total();
        let may_lack_voters = history.last_report.as_ref().is_none_or(|report| queried < report.voters.len());
        let all_respond = reachability.count(ListenerState::HasMetadata) == queried;
        let may_lack_leader = config.controllers.is_empty() && may_lack_voters && all_respond;
        (may_lack_leader && leaderless_for >= MAX_ELECTION_TIME)
            .then(|| "controller.quorum.bootstrap.servers has no leader, and may not list all controllers".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::quorum::observation::QuorumObservation;
    use crate::quorum::testing::{at, node_config, observed_controllers};

    #[test]
    fn only_a_lasting_obstacle_makes_the_quorum_unobservable() {
        // The letters are those of `observed_controllers`.
        for (responses, has_voter_list, seconds, want) in [
            ("rrr", true, 9, None),
            ("rrr", true, 10, Some("controller 1 rejects this agent: the certificate is not trusted")),
            ("crc", true, 10, Some("controller 2 rejects this agent")),
            ("ccc", true, 99, None),
            ("aaa", true, 99, None),
            ("fff", true, 99, None),
            ("f", false, 59, None),
            ("f", false, 60, Some("controller.quorum.bootstrap.servers has no leader")),
            ("fcc", false, 99, None),
        ] {
            let mut config = node_config(1);
            if !has_voter_list {
                config.controllers = BTreeSet::new();
            }
            let mut history = QuorumHistory::default();
            for second in 0..=seconds {
                let controllers = observed_controllers(responses);
                history.record(&QuorumObservation { at: at(second), controllers }, &config);
            }
            let found = AccessObstacles::default().of_quorum(&history, &config);
            assert_eq!(found.is_some(), want.is_some(), "{responses} {seconds}: {found:?}");
            assert!(found.unwrap_or_default().starts_with(want.unwrap_or_default()), "{responses}");
        }
    }
}
