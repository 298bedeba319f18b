//! Keeps a peer that has failed repeatedly from counting until it has been quiet.
//!
//! A JVM with a full heap responds between its pauses, and a drain asks until it gets a yes. The failures around a restart
//! count as one, so a rolling update does not wait. Those of all peers at once show a busy machine here, and do not count.
//! Nor does the late response of a busy peer.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use crate::base::{Reason, SteadyTime};
use crate::kafka::NodeId;
use crate::quorum::peer_links::PeerLink;
use crate::quorum::status::StopFinding;
use crate::quorum::timeline::format_seconds;

/// It has the peers that have responded at their present address.
#[derive(Debug, Default)]
pub struct PeerFailures(BTreeMap<NodeId, FailureSeries>);

/// Failures without a quiet period between them.
#[derive(Debug)]
struct FailureSeries {
    address: Option<IpAddr>,
    count: u32,
    /// How often its Kafka has seemed to end. A port that is rejected at times looks the same.
    restarts: u32,
    is_restarting: bool,
    last_at: SteadyTime,
}

const REPEATED: u32 = 3;

/// An idle agent tries a failed peer every 5 s.
const QUIET_PERIOD: Duration = Duration::from_secs(30);

impl PeerFailures {
    /// Records the links of one round.
    pub fn record(&mut self, links: &[PeerLink], now: SteadyTime) {
        let is_any_reached = links.iter().any(|link| link.failure.is_none());
        for link in links {
            let has_moved = link.address.is_some()
                && self.0.get(&link.node_id).is_some_and(|series| series.address != link.address);
            if has_moved {
                self.0.remove(&link.node_id);
            }
            if link.failure.is_none() {
                let first =
                    FailureSeries { address: link.address, count: 0, restarts: 0, is_restarting: false, last_at: now };
                let series = self.0.entry(link.node_id).or_insert(first);
                series.is_restarting = false;
            } else if let Some(series) = self.0.get_mut(&link.node_id) {
                let is_down = link.has_reason(&[Reason::KafkaNotRunning]);
                if is_down || (is_any_reached && !link.has_reason(&[Reason::KafkaSlow])) {
                    series.add_failure(is_down, now);
                }
            }
        }
    }

    /// Why a peer that responds does not count yet.
    pub(super) fn instability(&self, node_id: NodeId, now: SteadyTime) -> Option<StopFinding> {
        self.0.get(&node_id)?.instability(now)
    }
}

impl FailureSeries {
    fn add_failure(&mut self, is_down: bool, now: SteadyTime) {
        if self.quiet_for(now) >= QUIET_PERIOD {
            self.count = 0;
            self.restarts = 0;
        }
        self.last_at = now;
        if is_down && !self.is_restarting {
            self.is_restarting = true;
            self.restarts = self.restarts.saturating_add(1);
        }
        self.count = if self.is_restarting { self.restarts } else { self.count.saturating_add(1) };
    }

    fn instability(&self, now: SteadyTime) -> Option<StopFinding> {
        if self.count < REPEATED || self.quiet_for(now) >= QUIET_PERIOD {
            return None;
        }
        let period = format_seconds(QUIET_PERIOD);
        let message = format!(
            "it has failed {} checks, and counts as available again after {period} without a failure",
            self.count
        );
        Some(StopFinding::new(Reason::NodeUnstable, message))
    }

    fn quiet_for(&self, now: SteadyTime) -> Duration {
        now.duration_since(self.last_at).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::{at, failed_link, node};

    /// One letter for each check of node 2, ten seconds apart: `y` it responds, `m` it does so at another address, `N` it
    /// does not, `A` no peer does, `D` it is down. In the result, `-` is a response that does not count.
    fn counted(checks: &str) -> String {
        let mut failures = PeerFailures::default();
        let mut result = String::new();
        for (index, letter) in (0..).zip(checks.chars()) {
            let link = |id| match (id, letter) {
                (2, 'N') | (_, 'A') => failed_link(id, Reason::PeerNotResponding),
                (2, 'D') => failed_link(id, Reason::KafkaNotRunning),
                (2, 'm') => PeerLink::reached(node(id), Some([10, 0, 0, 2].into())),
                _ => PeerLink::reached(node(id), None),
            };
            failures.record(&[2, 3].map(link), at(10 * index));
            let is_unstable = link(2).failure.is_none() && failures.instability(node(2), at(10 * index)).is_some();
            result.push(if is_unstable { '-' } else { letter });
        }
        result
    }

    #[test]
    fn only_repeated_failures_of_a_running_peer_need_a_quiet_period() {
        for want in [
            "yNNN-NN--y",
            "yNyNyN--y",
            "yNNyyNNy",
            "yNNNDNNNy",
            "yNNNm",
            "mNNN-",
            "yAAAAy",
            "NNNy",
            "yDyDyD--y",
            "yDDDyyDyDy",
        ] {
            assert_eq!(counted(&want.replace('-', "y")), want);
        }
    }
}
