//! Decides when a node that has announced its shutdown is released.

use std::time::Duration;

use crate::base::SteadyTime;
use crate::quorum::status::{StopDecision, StopPermission};
use crate::quorum::stop::evidence_age::ANNOUNCEMENT_DELAY;
use crate::quorum::stop::joint_stop::JointStop;

/// The other agents, whose announcements a node must know before it stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueriedPeers {
    /// An attached agent has no list of them.
    NotListed,
    /// `all_queried_at` is when the last query of all of them began.
    Listed { all_queried_at: Option<SteadyTime>, is_alone: bool },
}

/// A node is released when checked observations from after its announcement show no blocker. Two cases override a blocker:
/// all nodes stop, so that only the node's turn decides; and an attached agent can observe nothing, so that no wait helps.
pub fn may_release(stop: &StopDecision<SteadyTime>, peers: QueriedPeers, joint_stop: Option<JointStop>) -> bool {
    if let Some(turn) = joint_stop {
        return turn == JointStop::Now;
    }
    if stop.is_unobservable() {
        return true;
    }

    let is_after_announcement = |at: Option<SteadyTime>| stop.announced_at.is_some() && stop.announced_at < at;
    let are_peers_known = match peers {
        QueriedPeers::NotListed => true,
        QueriedPeers::Listed { all_queried_at, is_alone } => {
            // The only controller waits for no peer, but it too must learn whether all nodes stop.
            let delay = if is_alone { Duration::ZERO } else { ANNOUNCEMENT_DELAY };
            is_after_announcement(all_queried_at.and_then(|at| at.checked_sub(delay)))
        }
    };
    is_after_announcement(stop.observed_at) && are_peers_known && stop.permission() == StopPermission::Granted
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Reason;
    use crate::quorum::status::StopFinding;
    use crate::quorum::stop_basis::{ProgressResult, StopBasis};
    use crate::quorum::testing::at;

    /// Of a stop that was announced at second 10.
    fn observed(second: u64) -> StopDecision<SteadyTime> {
        StopDecision {
            announced_at: Some(at(10)),
            observed_at: Some(at(second)),
            released_at: None,
            blockers: vec![],
            notes: vec![],
            removal_blockers: vec![],
            may_stop_with: vec![],
            basis: StopBasis { progress: ProgressResult::Settled, ..StopBasis::default() },
        }
    }

    #[test]
    fn release_needs_observations_after_the_announcement() {
        let queried = |second, is_alone| QueriedPeers::Listed { all_queried_at: Some(at(second)), is_alone };
        let check = |second, peers, want| assert_eq!(may_release(&observed(second), peers, None), want, "{peers:?}");
        check(11, queried(14, false), true);
        check(10, queried(14, false), false);
        check(11, queried(13, false), false);
        check(11, queried(11, true), true);
        check(11, queried(10, true), false);
        check(11, QueriedPeers::Listed { all_queried_at: None, is_alone: true }, false);
        check(11, QueriedPeers::NotListed, true);
    }

    #[test]
    fn unchecked_stop_is_not_released() {
        let stop = StopDecision { basis: StopBasis::default(), ..observed(11) };
        assert!(!may_release(&stop, QueriedPeers::Listed { all_queried_at: Some(at(14)), is_alone: false }, None));
    }

    #[test]
    fn agent_that_can_observe_nothing_does_not_wait() {
        let stop = StopDecision { blockers: vec![StopFinding::new(Reason::QuorumNotObservable, "")], ..observed(9) };
        assert!(may_release(&stop, QueriedPeers::NotListed, None));
    }

    #[test]
    fn joint_stop_overrides_a_blocker() {
        let stop = StopDecision { blockers: vec![StopFinding::new(Reason::PartitionsAtMinIsr, "")], ..observed(11) };
        assert!(!may_release(&stop, QueriedPeers::NotListed, None));
        assert!(may_release(&stop, QueriedPeers::NotListed, Some(JointStop::Now)));
    }
}
