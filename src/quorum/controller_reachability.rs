//! Which controllers are reachable, and what that means while no leader responds.
//!
//! This node observes only a part of the network. Every controller that is unreachable or rejects this agent may be
//! the leader or follow one. So the quorum certainly has no leader only if these controllers cannot be a majority.
//!
//! A controller without a DNS name does not run. But if no controller was reached, the settings may have wrong names:
//! then it counts as unreachable.

use std::collections::{BTreeMap, BTreeSet};

use crate::kafka::NodeId;
use crate::quorum::observation::{ListenerState, QueriedController};
use crate::quorum::status::QuorumState;
use crate::quorum::voters::majority;

/// The names of the controllers, by the state of their listeners, in the order of the message.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ControllerReachability(BTreeMap<ListenerState, Vec<String>>);

/// More controllers than any quorum has, because every voter takes part in every commit.
const MAX_CONTROLLERS: usize = 64;

impl ControllerReachability {
    /// Groups the voters. A controller without a node id counts as one; if `voters` is empty, all do.
    pub fn of(controllers: &[QueriedController], voters: &BTreeSet<NodeId>) -> Self {
        let is_voter =
            |one: &&QueriedController| voters.is_empty() || one.node_id.is_none_or(|node_id| voters.contains(&node_id));
        let is_reached = |state| !matches!(state, ListenerState::NoDnsName | ListenerState::Unknown);
        let has_reached_one = controllers.iter().any(|one| is_reached(one.response.listener_state()));
        let mut names: BTreeMap<ListenerState, Vec<String>> = BTreeMap::new();
        for one in controllers.iter().filter(is_voter).take(MAX_CONTROLLERS) {
            let state = if has_reached_one { one.response.listener_state() } else { ListenerState::Unknown };
            names.entry(state).or_default().push(one.name());
        }
        Self(names)
    }

    pub fn total(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }

    pub fn count(&self, state: ListenerState) -> usize {
        self.0.get(&state).map_or(0, Vec::len)
    }

    /// The state of a quorum of so many voters while no leader responds, with a message.
    pub fn leaderless_state(&self, voters: usize) -> (QuorumState, &'static str) {
        let majority = majority(voters);
        let [responding, rejecting] = [ListenerState::HasMetadata, ListenerState::Open].map(|state| self.count(state));
        let not_queried = voters.saturating_sub(self.total());
        let unreachable = self.count(ListenerState::Unknown) + not_queried;
        if responding >= majority {
            (QuorumState::Leaderless, "no leader responds, although enough controllers respond to elect one")
        } else if not_queried > 0 && responding + rejecting + unreachable >= majority {
            (QuorumState::Unknown, "no leader responds; the controllers that this agent cannot query may have a leader")
        } else if unreachable >= majority {
            let message =
                "no leader responds; the unreachable controllers are down, or this node is isolated from them";
            (QuorumState::Unknown, message)
        } else if rejecting > 0 && responding + rejecting + unreachable >= majority {
            (QuorumState::Unknown, "no leader responds; the controllers that reject this agent may have a leader")
        } else {
            (QuorumState::MajorityLost, "no leader responds, and too few controllers are running to elect one")
        }
    }

    /// Whether the voters that accept connections are a majority, with some that may only be slow.
    pub fn may_have_slow_majority(&self, voters: usize) -> bool {
        let slow = self.count(ListenerState::Unresponsive);
        slow > 0 && slow + self.count(ListenerState::HasMetadata) + self.count(ListenerState::Open) >= majority(voters)
    }

    /// Whether a voter may lead unnoticed, because it rejects this agent or was not queried.
    pub fn may_hide_leader(&self, voters: usize) -> bool {
        self.count(ListenerState::Open) > 0 || self.total() < voters
    }

    /// Whether some voters run and others do not, and those that run are no majority without this node. `own_accepts`: this
    /// node's controller runs, even if its address leads to it only when the pod is ready.
    pub fn lacks_voters(&self, own_id: NodeId, own_accepts: bool, voters: usize) -> bool {
        let own_name = own_id.to_string();
        let states = [ListenerState::HasMetadata, ListenerState::Open];
        let running: Vec<&String> = states.iter().filter_map(|state| self.0.get(state)).flatten().collect();
        let others = running.iter().filter(|name| ***name != own_name).count();
        (own_accepts || !running.is_empty()) && running.len() < voters && others < majority(voters)
    }

    /// Whether a majority needs this node and pods without a DNS name. Kubernetes may create these only when this node is
    /// ready (OrderedReady). This node is not counted: without `publishNotReadyAddresses`, the others cannot find it
    /// before it is ready.
    pub fn awaits_pods(&self, own_id: NodeId, voters: usize) -> bool {
        let own_name = own_id.to_string();
        let may_run = [ListenerState::HasMetadata, ListenerState::Open, ListenerState::Unknown];
        let others = may_run.iter().filter_map(|state| self.0.get(state)).flatten().filter(|name| **name != own_name);
        self.count(ListenerState::NoDnsName) > 0 && others.count() < majority(voters)
    }

    /// A message for people: `1 is responding (1), 2 are down (2, 3)`.
    pub fn message(&self) -> String {
        let describe = |(state, names): (&ListenerState, &Vec<String>)| {
            let be = if names.len() == 1 { "is" } else { "are" };
            let what = match state {
                ListenerState::HasMetadata => "responding",
                ListenerState::Open => "rejecting this agent",
                ListenerState::Unresponsive => "unresponsive on an open port",
                ListenerState::Closed => "down",
                ListenerState::NoDnsName => "without a DNS name",
                ListenerState::Unknown => "unreachable",
            };
            format!("{} {be} {what} ({})", names.len(), names.join(", "))
        };
        let parts: Vec<_> = self.0.iter().map(describe).collect();
        if parts.is_empty() { "none was queried".to_owned() } else { parts.join(", ") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::observed_controllers;

    #[test]
    fn reachability_decides_whether_majority_is_lost() {
        let leaderless = (QuorumState::Leaderless, "although enough controllers respond");
        let majority_lost = (QuorumState::MajorityLost, "too few controllers are running");
        let isolated = (QuorumState::Unknown, "this node is isolated");
        let rejected = (QuorumState::Unknown, "controllers that reject this agent");
        // The letters are those of `observed_controllers`.
        for (responses, want) in [
            ("f", leaderless),
            ("s", majority_lost),
            ("c", majority_lost),
            ("a", isolated),
            ("r", rejected),
            ("fff", leaderless),
            ("ffc", leaderless),
            ("ffa", leaderless),
            ("ffr", leaderless),
            ("lfs", leaderless),
            ("fcc", majority_lost),
            ("fss", majority_lost),
            ("fca", majority_lost),
            ("cca", majority_lost),
            ("faa", isolated),
            ("caa", isolated),
            ("aaa", isolated),
            ("nnn", isolated),
            ("frc", rejected),
            ("rrr", rejected),
            ("rcc", majority_lost),
            ("fc", majority_lost),
            ("fa", majority_lost),
            ("ffcc", majority_lost),
            ("fffc", leaderless),
            ("ffccc", majority_lost),
            ("fffcc", leaderless),
            ("ffaaa", isolated),
            ("ffaac", majority_lost),
            ("ffrcc", rejected),
            ("uuf", majority_lost),
            ("uuc", majority_lost),
            ("uff", leaderless),
            ("aaf", isolated),
            // The names in the settings may be wrong.
            ("uuu", isolated),
            ("uua", isolated),
        ] {
            let reachability = ControllerReachability::of(&observed_controllers(responses), &BTreeSet::new());
            assert_eq!(reachability.total(), responses.len());
            let (state, message) = reachability.leaderless_state(responses.len());
            assert_eq!((state, message.contains(want.1)), (want.0, true), "{responses}: {message}");
        }
    }

    #[test]
    fn message_counts_only_voters_and_names_each() {
        let voters = [1, 2].map(crate::quorum::testing::node).into();
        let mut some = observed_controllers("fcar");
        some[3].node_id = None;
        let reachability = ControllerReachability::of(&some, &voters);
        assert_eq!(
            reachability.message(),
            "1 is responding (1), 1 is rejecting this agent (host4:9093), 1 is down (2)"
        );
        assert_eq!(ControllerReachability::default().message(), "none was queried");
        let reachability = ControllerReachability::of(&observed_controllers("ccss"), &BTreeSet::new());
        assert_eq!(reachability.message(), "2 are unresponsive on an open port (3, 4), 2 are down (1, 2)");
    }
}
