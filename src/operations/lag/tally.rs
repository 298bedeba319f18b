//! Computes the lags from the offsets, and keeps the most important ones that fit into a scrape.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::base::SteadyTime;
use crate::health::{GroupSample, GroupValue, LagReading, PartitionLag};
use crate::kafka::{ByGroup, CommittedOffsets, GroupProtocol};

/// The high watermarks by topic and partition. It has each topic that exists, without the partitions that are unknown.
pub(super) type HighWatermarks = BTreeMap<Arc<str>, BTreeMap<i32, i64>>;

#[derive(Default)]
pub(super) struct LagTally {
    groups: BTreeMap<Arc<str>, TalliedGroup>,
    /// The groups that are not read at all, because of their names or their number.
    skipped_groups: usize,
    live_groups: usize,
    /// In the order in which they are kept: by their rank, and then the largest lag first.
    samples: Vec<(Rank, Reverse<u64>, GroupSample)>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// These outlast the sums, so that a rule can find a group whose sum is missing.
    MembersOfLiveGroup,
    SumOfLiveGroup,
    AbandonedGroup,
    Partitions,
}

struct TalliedGroup {
    protocol: GroupProtocol,
    members: Option<usize>,
    has_all_lags: bool,
    is_omitted: bool,
}

/// The shipped scrape jobs take 5,000 samples and 1 MB. The rest is for the agent's other metrics.
const MAX_SAMPLES: usize = 4000;
const MAX_BYTES: usize = 800_000;

/// Further counts of members compete with the sums, so that they cannot displace them all.
const MAX_RESERVED_MEMBERS: usize = 500;

/// A line without the values of its labels, with the longest number.
const LINE_BYTES: usize = 80;
const PARTITION_LINE_BYTES: usize = 110;

/// Kafka accepts 32,767 bytes, so a few groups could take the room of all others.
const MAX_NAME_BYTES: usize = 255;

/// Their names take at most 5 MB.
const MAX_GROUPS: usize = 20_000;

impl LagTally {
    pub(super) fn add_group(&mut self, name: &str, protocol: GroupProtocol) {
        if name.len() > MAX_NAME_BYTES || name.contains(char::is_control) || self.groups.len() >= MAX_GROUPS {
            self.skipped_groups += 1;
        } else {
            let group = TalliedGroup { protocol, members: None, has_all_lags: false, is_omitted: false };
            self.groups.insert(name.into(), group);
        }
    }

    pub(super) fn groups(&self) -> Vec<(Arc<str>, GroupProtocol)> {
        self.groups.iter().map(|(name, group)| (Arc::clone(name), group.protocol)).collect()
    }

    pub(super) fn add_members(&mut self, counts: ByGroup<usize>) {
        for (name, count) in counts {
            if let Some(group) = self.groups.get_mut(name.as_str()) {
                group.members = Some(count);
            }
        }
    }

    /// `ends` must have been read after `committed`.
    pub(super) fn add_offsets(&mut self, committed: ByGroup<Vec<CommittedOffsets>>, ends: &HighWatermarks) {
        for (name, topics) in committed {
            let Some(group) = self.groups.get_mut(name.as_str()) else { continue };
            let name: Arc<str> = name.into();
            let is_live = group.members != Some(0);
            let sample = |rank, lag, value| {
                let rank = if is_live { rank } else { Rank::AbandonedGroup };
                (rank, Reverse(lag), GroupSample { group: Arc::clone(&name), value })
            };
            let mut largest = 0;
            group.has_all_lags = true;
            for CommittedOffsets { topic, partitions } in topics {
                // The offsets of a deleted topic can outlast it.
                if partitions.is_empty() {
                    continue;
                }
                let Some(ends) = ends.get(topic.as_str()) else { continue };
                let Some(partitions) = partition_lags(&partitions, ends) else {
                    group.has_all_lags = false;
                    continue;
                };

                let records = partitions.iter().fold(0, |sum: u64, one| sum.saturating_add(one.records));
                largest = largest.max(records);
                if is_live {
                    let value = GroupValue::Partitions { topic: topic.clone(), partitions };
                    self.samples.push(sample(Rank::Partitions, records, value));
                }
                self.samples.push(sample(Rank::SumOfLiveGroup, records, GroupValue::Lag { topic, records }));
            }
            let members = group.members.map(GroupValue::Members);
            self.live_groups += usize::from(is_live);
            let rank =
                if self.live_groups <= MAX_RESERVED_MEMBERS { Rank::MembersOfLiveGroup } else { Rank::SumOfLiveGroup };
            self.samples.extend(members.map(|value| sample(rank, largest, value)));
            // One response can have samples for ten scrapes.
            if self.samples.len() > 2 * MAX_SAMPLES {
                self.keep_fitting();
            }
        }
        self.keep_fitting();
    }

    pub(super) fn finish(self, began_at: SteadyTime, duration: Duration) -> LagReading {
        // The members of a Streams group are not requested.
        let is_read = |group: &TalliedGroup| {
            group.has_all_lags && (group.members.is_some() || group.protocol == GroupProtocol::Streams)
        };
        LagReading {
            began_at,
            duration,
            samples: self.samples.into_iter().map(|(.., sample)| sample).collect(),
            omitted_groups: self.skipped_groups + self.groups.values().filter(|group| group.is_omitted).count(),
            unreadable_groups: self.groups.values().filter(|group| !is_read(group)).count(),
        }
    }

    fn keep_fitting(&mut self) {
        self.samples.sort_unstable();
        let mut lines = 0;
        let mut bytes = 0;
        self.samples.retain(|(rank, _, sample)| {
            let (own_lines, own_bytes) = size(sample);
            let fits = lines + own_lines <= MAX_SAMPLES && bytes + own_bytes <= MAX_BYTES;
            // A topic with many partitions leaves its room to smaller ones. A sum that does not fit ends the list.
            if fits || *rank != Rank::Partitions {
                lines += own_lines;
                bytes += own_bytes;
            }
            if let Some(group) = self.groups.get_mut(&sample.group) {
                group.is_omitted |= !fits && *rank != Rank::Partitions;
            }
            fits
        });
    }
}

/// `None` if the end of a partition is unknown. An offset beyond the end counts as no lag, so that it hides no other.
fn partition_lags(committed: &[(i32, i64)], ends: &BTreeMap<i32, i64>) -> Option<Vec<PartitionLag>> {
    let lag = |&(index, offset): &(i32, i64)| {
        let records = u64::try_from(ends.get(&index)?.saturating_sub(offset)).unwrap_or(0);
        Some(PartitionLag { index, offset, records })
    };
    committed.iter().map(lag).collect()
}

/// In lines and in bytes. The name of a topic has no character that must be escaped.
fn size(GroupSample { group, value }: &GroupSample) -> (usize, usize) {
    let (lines, line_bytes) = match value {
        GroupValue::Members(_) => (1, LINE_BYTES),
        GroupValue::Lag { topic, .. } => (1, LINE_BYTES + topic.len()),
        GroupValue::Partitions { topic, partitions } => (2 * partitions.len(), PARTITION_LINE_BYTES + topic.len()),
    };
    (lines, lines * (line_bytes + group.len() + group.matches(['"', '\\']).count()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::health::testing::{at, full_snapshot, steady_at};
    use crate::health::{ConsumerLag, Snapshot, probe_durations, render_metrics};

    fn offsets(topic: &str, partitions: &[(i32, i64)]) -> CommittedOffsets {
        CommittedOffsets { topic: topic.to_owned(), partitions: partitions.to_vec() }
    }

    /// The metrics so many seconds after the reading began.
    fn scrape(tally: LagTally, age: u64) -> String {
        let consumer_lag = ConsumerLag::Read(Arc::new(tally.finish(steady_at(0), Duration::from_secs(2))));
        render_metrics(&Snapshot { consumer_lag, ..full_snapshot() }, at(age), Some(1), probe_durations())
    }

    fn lag_lines(metrics: &str) -> Vec<&str> {
        metrics.lines().filter(|line| !line.starts_with('#') && line.contains("_consumer")).collect()
    }

    fn mixed_groups() -> LagTally {
        let mut tally = LagTally::default();
        for name in ["a\"b", "ahead", "deleted", "half", "moved", "new", "no-members", "line\nbreak", &"x".repeat(256)]
        {
            tally.add_group(name, GroupProtocol::Classic);
        }
        tally.add_group("streams", GroupProtocol::Streams);
        tally.add_members(["a\"b", "ahead", "deleted", "half", "moved", "new"].map(|name| (name.to_owned(), 1)).into());
        let committed = [
            ("a\"b", vec![offsets("t", &[(0, 4), (1, 20)])]),
            ("ahead", vec![offsets("t", &[(0, 7), (1, 99)])]),
            ("deleted", vec![offsets("gone", &[(0, 1)])]),
            ("half", vec![offsets("t", &[(0, 0), (2, 0)]), offsets("u", &[(0, 5)])]),
            ("new", vec![offsets("t", &[])]),
            ("no-members", vec![offsets("u", &[(0, 3)])]),
            ("streams", vec![offsets("u", &[(0, 1)])]),
        ];
        let ends = HighWatermarks::from([("t".into(), [(0, 10), (1, 20)].into()), ("u".into(), [(0, 5)].into())]);
        tally.add_offsets(committed.map(|(name, topics)| (name.to_owned(), topics)).into(), &ends);
        tally
    }

    #[test]
    fn incomplete_value_is_left_out_and_counted() {
        let want = [
            "kraftlet_consumer_lag_up 1.0",
            r#"kafka_consumergroup_lag_sum{consumergroup="a\"b",topic="t"} 6.0"#,
            r#"kafka_consumergroup_lag_sum{consumergroup="ahead",topic="t"} 3.0"#,
            r#"kafka_consumergroup_lag_sum{consumergroup="half",topic="u"} 0.0"#,
            r#"kafka_consumergroup_lag_sum{consumergroup="no-members",topic="u"} 2.0"#,
            r#"kafka_consumergroup_lag_sum{consumergroup="streams",topic="u"} 4.0"#,
            r#"kafka_consumergroup_members{consumergroup="a\"b"} 1.0"#,
            r#"kafka_consumergroup_members{consumergroup="ahead"} 1.0"#,
            r#"kafka_consumergroup_members{consumergroup="deleted"} 1.0"#,
            r#"kafka_consumergroup_members{consumergroup="half"} 1.0"#,
            r#"kafka_consumergroup_members{consumergroup="new"} 1.0"#,
            "kraftlet_consumer_groups_omitted 2.0",
            "kraftlet_consumer_groups_unreadable 3.0",
            "kraftlet_consumer_lag_read_duration_seconds 2.0",
        ];
        let metrics = scrape(mixed_groups(), 90);
        let (of_partitions, others): (Vec<_>, Vec<_>) =
            lag_lines(&metrics).into_iter().partition(|line| line.contains("partition="));
        assert_eq!(others, want);

        let of_group = Vec::from_iter(of_partitions.into_iter().filter(|line| line.contains("ahead")));
        let want = [
            r#"kafka_consumergroup_lag{consumergroup="ahead",topic="t",partition="0"} 3.0"#,
            r#"kafka_consumergroup_lag{consumergroup="ahead",topic="t",partition="1"} 0.0"#,
            r#"kafka_consumergroup_current_offset{consumergroup="ahead",topic="t",partition="0"} 7.0"#,
            r#"kafka_consumergroup_current_offset{consumergroup="ahead",topic="t",partition="1"} 99.0"#,
        ];
        assert_eq!(of_group, want);
    }

    /// Each group has its members, and offset 0 in so many partitions. Its lag grows with their number.
    fn scrape_of(groups: &[(String, usize, i32)]) -> String {
        let ends = HighWatermarks::from([("t".into(), (0..3000).map(|index| (index, 1)).collect())]);
        let mut tally = LagTally::default();
        for (name, members, _) in groups {
            tally.add_group(name, GroupProtocol::Classic);
            tally.add_members(vec![(name.clone(), *members)]);
        }
        let committed = |count: i32| vec![offsets("t", &Vec::from_iter((0..count).map(|index| (index, 0))))];
        tally.add_offsets(groups.iter().map(|(name, _, count)| (name.clone(), committed(*count))).collect(), &ends);
        scrape(tally, 0)
    }

    #[test]
    fn live_group_keeps_its_sum_beside_abandoned_ones() {
        let abandoned = (0..5600).map(|number| (format!("old-{number}"), 0, 2));
        let metrics = scrape_of(&Vec::from_iter(abandoned.chain([("live".to_owned(), 1, 1)])));
        assert!(metrics.contains(r#"kafka_consumergroup_lag_sum{consumergroup="live",topic="t"} 1.0"#));
        assert!(!metrics.contains("partition="), "sums come first");
    }

    #[test]
    fn topic_has_all_its_partitions_or_none() {
        let metrics =
            scrape_of(&[("wide".to_owned(), 1, 3000), ("narrow".to_owned(), 1, 6), ("idle".to_owned(), 0, 6)]);
        let count = |group: &str| metrics.matches(&format!("consumergroup=\"{group}\",topic=\"t\",partition=")).count();
        assert_eq!(["wide", "narrow", "idle"].map(count), [0, 12, 0]);
        assert!(metrics.contains("kraftlet_consumer_groups_omitted 0.0"));
    }

    #[test]
    fn stale_reading_shows_no_value() {
        assert_eq!(lag_lines(&scrape(mixed_groups(), 91)), ["kraftlet_consumer_lag_up 0.0"]);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(12))]
        #[test]
        fn scrape_keeps_its_limits_and_the_largest_lags(
            prefix in r#"[a"\\]{0,250}|["\\]{250}|\PC{0,60}"#, topic in "[a-z]{1,249}", groups in 1500..3000_i64,
        ) {
            let name = |number: i64| format!("{prefix}{number}");
            let end = i64::MAX;
            let ends = HighWatermarks::from([(topic.as_str().into(), [(0, end)].into())]);
            let mut tally = LagTally::default();
            for number in 0..groups {
                tally.add_group(&name(number), GroupProtocol::Consumer);
            }
            tally.add_members((0..groups).map(|number| (name(number), 1)).collect());
            // A group with a higher number has a larger lag.
            for remainder in 0..3 {
                let committed = |number| (name(number), vec![offsets(&topic, &[(0, end - number * 1_000_000_000_007)])]);
                tally.add_offsets((remainder..groups).step_by(3).map(committed).collect(), &ends);
            }

            let metrics = scrape(tally, 0);
            prop_assert!(metrics.len() < 900_000, "{} bytes", metrics.len());
            prop_assert!(metrics.lines().count() < 4500);
            let lags = metrics.lines().filter(|line| line.starts_with("kafka_consumergroup_lag_sum"));
            let lags = Vec::from_iter(lags.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()));
            let omitted = groups - lags.len() as i64;
            prop_assert!(lags.len() > 350 && lags.iter().all(|lag| *lag >= omitted as f64 * 1e12));
            let count = format!("kraftlet_consumer_groups_omitted {omitted}.0\n");
            prop_assert!(metrics.contains(&count), "{count}");
        }
    }
}
