//! The high watermark over time: when it last advanced, and since when a given offset has been behind it.

use std::collections::VecDeque;
use std::time::Duration;

use crate::quorum::node_config::NodeConfig;
use crate::quorum::timeline::{Timeline, TimelineMark};
use crate::quorum::voters::LeaderReport;

/// The high watermarks of the last minute.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HighWatermarkHistory {
    /// The last epoch and high watermark.
    last: Option<(i32, Option<i64>)>,
    advanced_at: TimelineMark,
    /// When it was last higher than in the response before.
    rose_at: Option<TimelineMark>,
    pending_since: Option<TimelineMark>,
    steps: VecDeque<(TimelineMark, i64)>,
}

/// Stored values are at least this far apart, so that they cover a minute.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_STEPS: usize = 61;

impl HighWatermarkHistory {
    /// Records a leader's response. `is_first`: no leader responded before, so whether the high watermark advanced
    /// meanwhile is unknown.
    ///
    /// If the high watermark is lower than before, committed records are lost. The former and the new one are
    /// returned then. A new leader reports none before it has committed a record of its own epoch
    /// (`LeaderState.maybeUpdateHighWatermark`), so a failover does not lower it.
    pub fn record(&mut self, report: &LeaderReport, is_first: bool, timeline: &Timeline) -> Option<(i64, i64)> {
        let now = timeline.now;
        let current = (report.epoch, report.high_watermark);
        if is_first || self.last != Some(current) {
            self.advanced_at = now;
            self.pending_since = None;
        }
        if self.last.is_some_and(|(_, before)| before < report.high_watermark) {
            self.rose_at = Some(now);
        }
        self.last = Some(current);
        let is_pending = report.high_watermark.is_none() || report.log_end_offset > report.high_watermark;
        self.pending_since = if is_pending { self.pending_since.or(Some(now)) } else { None };
        let high_watermark = report.high_watermark?;
        match self.steps.back().copied() {
            Some((_, before)) if high_watermark < before => {
                self.steps = VecDeque::from([(now, high_watermark)]);
                return Some((before, high_watermark));
            }
            Some((mark, before)) if high_watermark == before || timeline.age(mark) < MIN_INTERVAL => {}
            Some(_) | None => self.steps.push_back((now, high_watermark)),
        }
        if self.steps.len() > MAX_STEPS {
            self.steps.pop_front();
        }
        None
    }

    /// Since when it has not advanced, if that is longer than allowed. If an idle leader writes no no-op records,
    /// only the time counts in which records are waiting to be committed.
    pub fn stalled_since(&self, config: &NodeConfig, timeline: &Timeline) -> Option<TimelineMark> {
        let since = if config.no_op_interval.is_some() { Some(self.advanced_at) } else { self.pending_since };
        since.filter(|since| timeline.age(*since) > config.wedged_after())
    }

    /// Whether records were committed lately. If an idle leader writes no no-op records, it is enough that none are waiting.
    pub fn is_advancing(&self, config: &NodeConfig, timeline: &Timeline) -> bool {
        let is_idle = config.no_op_interval.is_none() && self.pending_since.is_none();
        is_idle || self.rose_at.is_some_and(|at| timeline.age(at) <= config.wedged_after())
    }

    /// Since when records after the offset `applied` have been committed, up to a minute; `None` if there are none.
    pub fn behind_since(&self, applied: i64) -> Option<TimelineMark> {
        let next = applied.saturating_add(1);
        self.steps.iter().find(|(_, high_watermark)| *high_watermark > next).map(|(mark, _)| *mark)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::testing::{at, info, node_config};

    /// When the high watermark is first reported as stalled. `responses` are (second, epoch, high watermark or -1,
    /// log end offset).
    fn stalled_at(no_op_ms: Option<u64>, responses: &[(u64, i32, i64, i64)]) -> Option<u64> {
        let config = NodeConfig { no_op_interval: no_op_ms.map(Duration::from_millis), ..node_config(1) };
        let (mut watermark, mut timeline) = (HighWatermarkHistory::default(), Timeline::default());
        responses.iter().find_map(|&(second, epoch, high_watermark, end)| {
            timeline.advance(at(second));
            let mut info = info(1, epoch, high_watermark, &[(1, 0)]);
            info.high_watermark = Some(high_watermark).filter(|offset| *offset >= 0);
            info.voters[0].log_end_offset = Some(end);
            let report = LeaderReport::of(&info, &config).unwrap();
            assert_eq!(watermark.record(&report, second == 0, &timeline), None);
            watermark.stalled_since(&config, &timeline).map(|_| second)
        })
    }

    #[test]
    fn watermark_is_stalled_after_twenty_no_op_intervals() {
        let idle: Vec<_> = (0..60).map(|second| (second, 7, 100, 100)).collect();
        let waiting: Vec<_> = (0..60).map(|second| (second, 7, 100, 101)).collect();
        let unknown: Vec<_> = (0..60).map(|second| (second, 7, -1, 101)).collect();
        let moving: Vec<_> = (0..60).map(|second| (second, 7, 100 + i64::try_from(second / 9).unwrap(), 200)).collect();
        let new_leader: Vec<_> = (0..15).map(|second| (second, if second < 8 { 7 } else { 8 }, 100, 100)).collect();
        for (no_op_ms, responses, want) in [
            (Some(500), &idle, Some(11)),
            (Some(2_000), &idle, Some(41)),
            (Some(500), &waiting, Some(11)),
            (Some(500), &unknown, Some(11)),
            (Some(500), &moving, None),
            (Some(500), &new_leader, None),
            (None, &idle, None),
            (None, &waiting, Some(11)),
            (None, &unknown, Some(11)),
        ] {
            assert_eq!(stalled_at(no_op_ms, responses), want, "{no_op_ms:?} {:?}", responses.first());
        }
    }

    #[test]
    fn regression_is_reported_once() {
        let (mut watermark, mut timeline) = (HighWatermarkHistory::default(), Timeline::default());
        for (second, high_watermark, want) in
            [(0, 100, None), (1, 105, None), (2, 40, Some((105, 40))), (3, 40, None), (4, 41, None)]
        {
            timeline.advance(at(second));
            let report = LeaderReport::of(&info(1, 7, high_watermark, &[(1, 0)]), &node_config(1)).unwrap();
            assert_eq!(watermark.record(&report, false, &timeline), want);
        }
    }

    #[test]
    fn age_of_a_lag_is_known_for_a_minute() {
        let (mut watermark, mut timeline) = (HighWatermarkHistory::default(), Timeline::default());
        let start = timeline.now;
        for second in 0..200 {
            timeline.advance(at(second));
            let high_watermark = 100 + 2 * i64::try_from(second).unwrap();
            let report = LeaderReport::of(&info(1, 7, high_watermark, &[(1, 0)]), &node_config(1)).unwrap();
            assert_eq!(watermark.record(&report, false, &timeline), None);
        }
        assert!(watermark.steps.len() <= MAX_STEPS);
        // The high watermark is 498 at 199 s, and was 438 at 169 s.
        for (applied, want) in
            [(497, None), (600, None), (496, Some(0)), (437, Some(29)), (436, Some(30)), (0, Some(60))]
        {
            let age = watermark.behind_since(applied).map(|mark| timeline.age(mark).as_secs());
            assert_eq!(age, want, "{applied}");
        }
        assert_eq!(timeline.age(start).as_secs(), 199);
        assert_eq!(watermark.behind_since(i64::MAX), None);
    }
}
