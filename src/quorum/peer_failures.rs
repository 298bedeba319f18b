//! Keeps a peer that has failed repeatedly from counting until it has been quiet.
//!
//! A JVM with a full heap responds between its pauses, and a drain asks until it gets a yes. The failures around a restart
//! do not count, so a rolling update does not wait. Neither do those of all peers at once, which show a busy machine here.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use crate::base::Reason;
use crate::kafka::NodeId;
use crate::quorum::peer_links::PeerLink;
use crate::quorum::status::StopFinding;
use crate::quorum::timeline::format_seconds;

/// It has the peers that have responded since their last start.
#[derive(Debug, Default)]
pub struct PeerFailures(BTreeMap<NodeId, FailureSeries>);

/// Failures without a quiet period between them.
#[derive(Debug)]
struct FailureSeries {
    address: Option<IpAddr>,
    count: u32,
    last_at: SystemTime,
}

const REPEATED: u32 = 3;

/// An idle agent tries a failed peer every 5 s.
const QUIET_PERIOD: Duration = Duration::from_secs(30);

impl PeerFailures {
    /// Records the links of one query, and gives a failure to those that have not been quiet yet.
    pub fn record(&mut self, links: &mut BTreeMap<NodeId, PeerLink>, now: SystemTime) {
        let is_any_reached = links.values().any(|link| link.failure.is_none());
        for link in links.values_mut() {
            let has_moved = link.address.is_some()
                && self.0.get(&link.node_id).is_some_and(|series| series.address != link.address);
            if has_moved || link.has_reason(&[Reason::KafkaNotRunning]) {
                self.0.remove(&link.node_id);
            }
            if link.failure.is_none() {
                let first = FailureSeries { address: link.address, count: 0, last_at: now };
                link.failure = self.0.entry(link.node_id).or_insert(first).instability(now);
            } else if is_any_reached && let Some(series) = self.0.get_mut(&link.node_id) {
                series.count = if series.quiet_for(now) < QUIET_PERIOD { series.count.saturating_add(1) } else { 1 };
                series.last_at = now;
            }
        }
    }
}

impl FailureSeries {
    fn instability(&self, now: SystemTime) -> Option<StopFinding> {
        if self.count < REPEATED || self.quiet_for(now) >= QUIET_PERIOD {
            return None;
        }
        let period = format_seconds(QUIET_PERIOD);
        let message = format!("it has failed {} checks, and counts again after {period} without a failure", self.count);
        Some(StopFinding::new(Reason::NodeUnstable, message))
    }

    fn quiet_for(&self, now: SystemTime) -> Duration {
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
            let mut links = BTreeMap::from([2, 3].map(|id| (node(id), link(id))));
            failures.record(&mut links, at(10 * index));
            result.push(if links[&node(2)].has_reason(&[Reason::NodeUnstable]) { '-' } else { letter });
        }
        result
    }

    #[test]
    fn only_repeated_failures_of_a_running_peer_need_a_quiet_period() {
        for want in ["yNNN-NN--y", "yNyNyN--y", "yNNyyNNy", "yNNNDNNNy", "yNNNm", "mNNN-", "yAAAAy", "NNNy"] {
            assert_eq!(counted(&want.replace('-', "y")), want);
        }
    }
}
