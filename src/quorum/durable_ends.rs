//! How much of the committed metadata log each running node would keep in a power loss ([`crate::state::LogEnds`]).
//!
//! A voter syncs its log before it fetches again. A broker without a vote leaves that to the kernel
//! (`KafkaRaftClient.appendAsFollower`), so only what it has fetched some time ago counts.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::kafka::NodeId;
use crate::quorum::timeline::{Timeline, TimelineMark};
use crate::quorum::voters::{LeaderReport, is_caught_up};
use crate::state::LogPosition;

/// The recent positions of each node that is not a caught-up voter, oldest first.
#[derive(Debug, Default)]
pub struct DurableEnds(BTreeMap<NodeId, VecDeque<(TimelineMark, LogPosition)>>);

/// By default, Linux writes a page within 35 s (`vm.dirty_expire_centisecs`, `vm.dirty_writeback_centisecs`), and XFS the
/// new size of its file within another 30 s (`fs.xfs.xfssyncd_centisecs`).
const WRITEBACK_TIME: Duration = Duration::from_secs(90);

const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// A node without a sample for this time may have lost its power. An election takes less.
const MAX_SAMPLE_GAP: Duration = Duration::from_secs(20);

impl DurableEnds {
    /// Returns the positions of the nodes that fetch now. One that is down may have another disk already.
    pub fn record(&mut self, report: Option<&LeaderReport>, timeline: &Timeline) -> BTreeMap<NodeId, LogPosition> {
        self.0.retain(|_, samples| samples.back().is_some_and(|(mark, _)| timeline.age(*mark) <= MAX_SAMPLE_GAP));
        let mut ends = BTreeMap::new();
        let Some(report) = report else { return ends };
        let Some(high_watermark) = report.high_watermark else { return ends };
        for (&node_id, &end_offset) in &report.fetched {
            // The next leader may drop the records beyond the high watermark.
            let fetched = LogPosition { epoch: report.epoch, end_offset: end_offset.min(high_watermark) };
            let is_synced = report.voter(node_id).is_some_and(|voter| is_caught_up(voter.status));
            let durable = if is_synced { Some(fetched) } else { self.written_back(node_id, fetched, timeline) };
            ends.extend(durable.map(|position| (node_id, position)));
        }
        ends
    }

    fn written_back(&mut self, node_id: NodeId, fetched: LogPosition, timeline: &Timeline) -> Option<LogPosition> {
        let samples = self.0.entry(node_id).or_default();
        samples.retain(|(_, position)| position.end_offset <= fetched.end_offset);
        if samples.back().is_none_or(|(mark, _)| timeline.age(*mark) >= SAMPLE_INTERVAL) {
            samples.push_back((timeline.now, fetched));
        }
        let newest = samples.iter().rposition(|(mark, _)| timeline.age(*mark) >= WRITEBACK_TIME)?;
        samples.drain(..newest);
        samples.front().map(|(_, position)| *position)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::quorum::testing::{at, info, node_config, replica};

    /// The offsets after these seconds, in each of which one record is committed. Voter 2 also has uncommitted records,
    /// voter 3 is down, and broker 101 is down during `outage`.
    fn ends_after(seconds: i64, outage: &Range<i64>) -> Vec<(i32, i64)> {
        let mut durable = DurableEnds::default();
        let mut timeline = Timeline::default();
        let mut ends = BTreeMap::new();
        for second in 0..=seconds {
            timeline.advance(at(second.unsigned_abs()));
            let mut info = info(1, 7, second, &[]);
            info.voters = vec![replica(1, 0, second + 3), replica(2, 0, second + 3), replica(3, 60_000, 0)];
            info.observers = vec![replica(101, if outage.contains(&second) { 60_000 } else { 0 }, second)];
            ends = durable.record(LeaderReport::of(&info, &node_config(1)).as_ref(), &timeline);
        }
        assert!(durable.0.values().all(|samples| samples.len() <= 20));
        assert_eq!(durable.record(None, &timeline), BTreeMap::new());
        ends.iter().map(|(node_id, position)| (node_id.get(), position.end_offset)).collect()
    }

    #[test]
    fn only_what_survives_a_power_loss_is_reported() {
        for (seconds, outage, of_broker) in [
            (89, 0..0, None),
            (90, 0..0, Some(0)),
            (1004, 0..0, Some(910)),
            (200, 150..160, Some(110)),
            (200, 199..201, None),
            (239, 100..150, None),
            (240, 100..150, Some(150)),
        ] {
            let mut want = vec![(1, seconds), (2, seconds)];
            want.extend(of_broker.map(|offset| (101, offset)));
            assert_eq!(ends_after(seconds, &outage), want, "{seconds} {outage:?}");
        }
    }
}
