//! Calculates when a leaf is due for renewal, and when a failed attempt is repeated.
//!
//! A leaf has to be renewed by its renew point, a fixed share of its lifetime. Leaves that were issued together
//! have the same renew point, so a fleet that was created at once would contact its CA at once at every renewal.
//! Also, two controllers of a quorum should never renew at the same time, whenever their leaves were issued.
//!
//! So renewals follow a grid on the wall clock. Its period is a little shorter than the time until the renew point,
//! and a leaf is due at the last grid point before its renew point. Each node has its own phase in the period:
//!
//! ```text
//!   renew point of a leaf:                             v
//!   node 0:   |               |               |               |            due at the 3rd
//!   node 1:        |               |               |               |       due at the 3rd
//!   node 2:             |               |               |                  due at the 2nd
//!             <----- period ----->
//! ```
//!
//! - The time depends only on the leaf and on the node. A restart does not change it, and no state is stored.
//! - Each node of a cluster has its own slot in the period, so no two nodes renew at the same time, whatever the
//!   validity of their leaves. This requires the same period for all nodes; lifetimes that differ by seconds are
//!   rounded to one period.
//! - A fleet that was created at once is spread over the period within its first certificate lifetime. After that
//!   each node renews once per period.
//!
//! The period is at most 3/4 of the time from issuance to the renew point. Because of the remaining quarter, a slow
//! renewal does not make the next one miss a grid point.

use std::time::{Duration, SystemTime};

use crate::certificates::node_jitter::NodeJitter;
use crate::pki::{MAX_BACKDATED_BY, RenewPoint, Validity};

/// When the leaves of one node are due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RenewalSchedule {
    renew_point: RenewPoint,
    /// The start of the first slot, which is different for each cluster of a fleet.
    cluster_jitter: NodeJitter,
    /// The node's slot in the period. Each node of a cluster has another one.
    slot: u64,
    slot_count: u64,
    /// The position in the slot. It is in the first half, so that there is a pause between any two nodes.
    node_jitter: NodeJitter,
}

/// The maximum delay before new files of an external issuer are installed. A person may be waiting for them.
pub(crate) const MAX_INSTALL_DELAY: Duration = Duration::from_secs(10 * 60);

/// The retry period of a source that issues, and the maximum delay of all other retries. A person who has repaired the
/// source should not have to wait longer.
pub(crate) const RETRY_PERIOD: Duration = Duration::from_secs(5 * 60);

/// The first failure is often a file that is being written, or a broken connection.
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The maximum delay once the leaf has expired: no peer can connect to the node, and each second counts.
const MAX_DELAY_AFTER_EXPIRY: Duration = Duration::from_secs(30);

/// A delay is at most the remaining lifetime divided by this number, which leaves time for as many attempts.
const ATTEMPTS_BEFORE_EXPIRY: u32 = 8;

impl RenewalSchedule {
    /// The schedule of the node `name` with the position `rank`, counted from 0, among the `nodes` of the cluster.
    ///
    /// All nodes must use the same order: voters first, then by node id. Then voters keep their slots when brokers
    /// are added, until the number of nodes doubles.
    pub fn new(renew_point: RenewPoint, cluster_id: &str, name: &str, rank: usize, nodes: usize) -> Self {
        // Twice as many slots as nodes, so that nodes can be added. At least 8, so that 3 controllers are not adjacent.
        let nodes = u64::try_from(nodes.max(rank.saturating_add(1))).unwrap_or(u64::MAX);
        let slot_count = nodes.saturating_mul(2).clamp(8, 1 << 32).next_power_of_two();
        // The count is a power of two, so an odd step reaches every slot once before it repeats. The golden ratio
        // keeps any number of nodes apart, 3 as well as 300.
        let step = (slot_count * 618 / 1000) | 1;
        let rank = u64::try_from(rank).unwrap_or(u64::MAX) % slot_count;
        Self {
            renew_point,
            cluster_jitter: NodeJitter::from_names(&["cluster", cluster_id]),
            slot: rank * step % slot_count,
            slot_count,
            node_jitter: NodeJitter::from_names(&["node", cluster_id, name]),
        }
    }

    /// This node's grid point, in milliseconds after the start of a period.
    fn phase_ms(&self, period_ms: u64) -> u64 {
        let begins_ms = u64::try_from(u128::from(period_ms) * u128::from(self.slot) / u128::from(self.slot_count));
        let own_ms = begins_ms.unwrap_or(0) + self.node_jitter.below(period_ms / self.slot_count / 2 + 1);
        // Another offset for each length of period: clusters that are due together should not also retry together.
        (self.cluster_jitter.with_salt(period_ms).below(period_ms) + own_ms) % period_ms.max(1)
    }

    /// When a leaf with this validity is due: after it was issued and no later than its renew point.
    pub fn due_at(&self, leaf: Validity) -> SystemTime {
        let latest_at = self.renew_point_at(leaf);
        let backdated_by = MAX_BACKDATED_BY.min(leaf.lifetime() / 20);
        let room = self.renew_point.latest_renewal_age(leaf).saturating_sub(backdated_by);
        let period_ms = round_period_down(whole_ms(room) / 4 * 3);
        let Some(latest_ms) = ms_since_1970(latest_at).filter(|_| period_ms > 0) else { return latest_at };
        let since_instant_ms = (latest_ms % period_ms + period_ms - self.phase_ms(period_ms)) % period_ms;
        latest_at.checked_sub(Duration::from_millis(since_instant_ms)).unwrap_or(latest_at)
    }

    /// When a leaf with this validity should have been renewed, by kraftlet or by another program.
    pub fn renew_point_at(&self, leaf: Validity) -> SystemTime {
        self.renew_point.latest_renewal(leaf)
    }

    /// When a leaf from an external issuer, first seen at `seen_at`, replaces the `installed` one.
    ///
    /// At the next grid point of the node in a shorter period: ten minutes, or an eighth of the remaining lifetime
    /// of the installed leaf if that is less. Immediately if the installed leaf has expired, is not valid yet, or
    /// has less than a quarter of its lifetime left: then renewing in time matters more than renewing alone.
    pub fn install_at(&self, installed: Validity, seen_at: SystemTime) -> SystemTime {
        let left = installed.remaining(seen_at);
        if !installed.is_valid_at(seen_at) || left < installed.lifetime() / 4 {
            return seen_at;
        }
        self.next_grid_point((left / 8).min(MAX_INSTALL_DELAY), seen_at)
    }

    /// Whether a leaf is older than the valid `installed` one and of no use: it was issued earlier, expires earlier and
    /// is already due. A source that was restored from a backup has such a leaf.
    pub fn is_outdated(&self, leaf: Validity, installed: Validity, now: SystemTime) -> bool {
        leaf.not_before < installed.not_before
            && leaf.not_after < installed.not_after
            && self.renew_point_at(leaf) <= now
            && installed.is_valid_at(now)
    }

    /// When to contact a source that issues again, after it failed at `now`: at the next grid point of the node in
    /// a period of five minutes. So all nodes contact the source soon after it is available again, and no two nodes
    /// of a cluster at the same time.
    ///
    /// `None` if the installed leaf expires within forty minutes: then renewing in time matters more.
    pub fn retry_at(&self, installed: Validity, now: SystemTime) -> Option<SystemTime> {
        let has_time = installed.is_valid_at(now) && installed.remaining(now) >= 8 * RETRY_PERIOD;
        // The present grid point has just been used.
        let from = now.checked_add(Duration::from_secs(1))?;
        has_time.then(|| self.next_grid_point(RETRY_PERIOD, from))
    }

    /// The node's first grid point at or after `from`, in a period of about this length.
    fn next_grid_point(&self, period: Duration, from: SystemTime) -> SystemTime {
        let period_ms = round_period_down(whole_ms(period));
        let Some(from_ms) = ms_since_1970(from).filter(|_| period_ms > 0) else { return from };
        let until_instant_ms = (self.phase_ms(period_ms) + period_ms - from_ms % period_ms) % period_ms;
        from.checked_add(Duration::from_millis(until_instant_ms)).unwrap_or(from)
    }
}

/// The delay after `failures` consecutive failures (1 or more), when the installed leaf is valid for another `left`. It
/// is between half a second and five minutes, and doubles with each failure, so that a source with a problem is not
/// overloaded. Because of the jitter, not all nodes contact the source at once when it is available again.
pub(crate) fn retry_delay(jitter: NodeJitter, failures: u32, left: Duration) -> Duration {
    let limit = if left.is_zero() { MAX_DELAY_AFTER_EXPIRY } else { RETRY_PERIOD.min(left / ATTEMPTS_BEFORE_EXPIRY) };
    // 2^9 seconds exceed the maximum delay.
    let doublings = failures.saturating_sub(1).min(9);
    let delay_ms = whole_ms((FIRST_RETRY_DELAY * (1 << doublings)).min(limit).max(FIRST_RETRY_DELAY));
    // Between 50 % and 100 % of the delay.
    Duration::from_millis(delay_ms / 2 + jitter.with_salt(failures.into()).below(delay_ms / 2 + 1))
}

/// Rounds down to 8 to 15 times a power of two. Leaves with slightly different lifetimes then have the same period.
fn round_period_down(period_ms: u64) -> u64 {
    let low_bits = period_ms.checked_ilog2().unwrap_or(0).saturating_sub(3);
    period_ms >> low_bits << low_bits
}

fn whole_ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn ms_since_1970(at: SystemTime) -> Option<u64> {
    at.duration_since(SystemTime::UNIX_EPOCH).ok().map(whole_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60;
    const DAY: u64 = 24 * 60 * 60;
    /// 2026-11-23 12:00:00 UTC.
    const NOW: u64 = 1_795_435_200;

    fn at(seconds: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
    }

    /// A leaf of this lifetime, as kraftlet issues it at this second.
    fn leaf(made_at: u64, lifetime: u64) -> Validity {
        let backdated_by = (lifetime / 20).min(5 * MINUTE);
        Validity { not_before: at(made_at - backdated_by), not_after: at(made_at + lifetime) }
    }

    fn schedule(cluster: &str, rank: usize, nodes: usize, percent: u64) -> RenewalSchedule {
        let renew_point = RenewPoint::from_percent(percent).unwrap();
        RenewalSchedule::new(renew_point, cluster, &format!("kafka-{rank}"), rank, nodes)
    }

    #[test]
    fn leaf_is_due_between_issuance_and_renew_point() {
        for percent in [10, 33, 66, 90] {
            for lifetime in [60, 61, 2 * MINUTE, 60 * MINUTE, 100 * MINUTE, DAY, 90 * DAY, 3650 * DAY] {
                for (cluster, made_at) in [("a", NOW), ("b", NOW + 17), ("c", NOW + 12_345_678)] {
                    for rank in 0..5 {
                        let leaf = leaf(made_at, lifetime);
                        let schedule = schedule(cluster, rank, 5, percent);
                        let due_at = schedule.due_at(leaf);
                        let latest_at = schedule.renew_point.latest_renewal(leaf);
                        assert!(at(made_at) < due_at, "{percent} % of {lifetime} s: due before it is made");
                        assert!(due_at <= latest_at, "{percent} % of {lifetime} s: due after its renew point");
                    }
                }
            }
        }
    }

    /// The times, in seconds after `NOW`, at which a node renews when each renewal takes `took_s`.
    fn renewals(schedule: RenewalSchedule, lifetime: u64, took_s: u64, count: usize) -> Vec<f64> {
        let mut made_at = NOW;
        let mut renewals = Vec::new();
        for _ in 0..count {
            let due_at = schedule.due_at(leaf(made_at, lifetime));
            renewals.push(due_at.duration_since(at(NOW)).unwrap().as_secs_f64());
            made_at = due_at.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs() + 1 + took_s;
        }
        renewals
    }

    #[test]
    fn two_minute_leaf_is_renewed_once_a_minute() {
        for rank in 0..3 {
            for took_s in [0, 1, 5, 15] {
                let renewals = renewals(schedule("demo", rank, 3, 66), 120, took_s, 20);
                for pair in renewals.windows(2) {
                    assert!((56.0..60.0).contains(&(pair[1] - pair[0])), "{renewals:?}");
                }
            }
        }
    }

    #[test]
    fn nodes_renew_once_per_period_at_different_times() {
        for (nodes, lifetime, apart_s) in [(3, DAY, 2500), (5, DAY, 1250), (3, 120, 3), (300, DAY, 20)] {
            let mut phases: Vec<f64> = Vec::new();
            let mut period = 0.0;
            for rank in 0..nodes {
                // Leaves that were issued at different times, with lifetimes that differ by a second.
                let schedule = schedule("kafka", rank, nodes, 66);
                let renewals = renewals(schedule, lifetime + (rank % 2) as u64, rank as u64 % 3, 4);
                period = renewals[2] - renewals[1];
                assert!((renewals[3] - renewals[2] - period).abs() < 0.01, "{renewals:?}");
                phases.push(renewals[3] % period);
            }
            phases.sort_by(f64::total_cmp);
            phases.push(phases[0] + period);
            let closest = phases.windows(2).map(|pair| pair[1] - pair[0]).fold(f64::MAX, f64::min);
            assert!(closest > f64::from(apart_s), "{nodes} nodes, {lifetime} s: {closest} s apart of {period}");
        }
    }

    #[test]
    fn due_time_depends_only_on_leaf_and_node() {
        let due_at = |rank, nodes| schedule("kafka", rank, nodes, 66).due_at(leaf(NOW, DAY));
        assert_eq!(due_at(1, 3), due_at(1, 3));
        // Adding a fourth node does not move the others.
        assert_eq!(due_at(1, 3), due_at(1, 4));
    }

    #[test]
    fn leaf_without_lifetime_is_due_at_once() {
        let check = |not_before, not_after, want| {
            let validity = Validity { not_before, not_after };
            assert_eq!(schedule("kafka", 0, 3, 66).due_at(validity), want);
        };
        check(at(NOW), at(NOW), at(NOW));
        check(at(NOW), at(NOW - 1), at(NOW));
        let before_1970 = SystemTime::UNIX_EPOCH - Duration::from_secs(DAY * 100);
        check(before_1970, before_1970 + Duration::from_secs(DAY), before_1970 + Duration::from_secs(57_024));
    }

    #[test]
    fn failed_source_is_retried_every_five_minutes() {
        let leaf = leaf(NOW, DAY);
        let retry_at = |rank, failed_at: SystemTime| schedule("kafka", rank, 3, 66).retry_at(leaf, failed_at);
        let mut all: Vec<u128> = Vec::new();
        for rank in 0..3 {
            let first = retry_at(rank, at(NOW + 16 * 60 * MINUTE)).unwrap();
            assert!(first <= at(NOW + 16 * 60 * MINUTE + 300), "{first:?}");
            // After another failure the next retry is a whole period later, however long the attempt took.
            let next = retry_at(rank, first).unwrap();
            assert_eq!(retry_at(rank, first + Duration::from_secs(30)), Some(next));
            assert_eq!(next.duration_since(first).unwrap(), Duration::from_millis(294_912));
            all.push(first.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_millis() % 294_912);
        }
        all.sort_unstable();
        all.push(all[0] + 294_912);
        // Half of an eighth of the period.
        assert!(all.windows(2).all(|pair| pair[1] - pair[0] > 18_000), "{all:?}");
        for too_late in [NOW + DAY - 39 * MINUTE, NOW + DAY, NOW - DAY] {
            assert_eq!(retry_at(0, at(too_late)), None);
        }
    }

    #[test]
    fn older_leaf_is_outdated_from_its_renew_point_on() {
        let schedule = schedule("kafka", 0, 3, 66);
        let check = |other: Validity, installed: Validity, now, want| {
            assert_eq!(schedule.is_outdated(other, installed, at(now)), want, "{other:?} {installed:?} {now}");
        };
        let (old, installed) = (leaf(NOW, 90 * DAY), leaf(NOW + 50 * DAY, 90 * DAY));
        check(old, installed, NOW + 59 * DAY, false);
        check(old, installed, NOW + 60 * DAY, true);
        check(old, installed, NOW + 100 * DAY, true);
        check(old, installed, NOW + 141 * DAY, false);
        check(installed, old, NOW + 60 * DAY, false);
        // A shorter lifetime, as the settings may require.
        check(leaf(NOW + 51 * DAY, DAY), installed, NOW + 60 * DAY, false);
    }

    #[test]
    fn external_files_are_installed_soon_and_one_by_one() {
        let wait = |rank, installed: Validity, seen_at| {
            let install_at = schedule("kafka", rank, 3, 66).install_at(installed, at(seen_at));
            install_at.duration_since(at(seen_at)).unwrap().as_secs_f64()
        };
        let mut waits: Vec<f64> = (0..3).map(|rank| wait(rank, leaf(NOW, 90 * DAY), NOW + DAY)).collect();
        waits.sort_by(f64::total_cmp);
        assert!(waits[2] <= 600.0 && waits[1] - waits[0] > 30.0 && waits[2] - waits[1] > 30.0, "{waits:?}");
        for rank in 0..3 {
            // An eighth of 80 s.
            assert!(wait(rank, leaf(NOW, 120), NOW + 40) <= 10.0);
            for little_left in [NOW + 95, NOW + 120, NOW + 500] {
                assert!(wait(rank, leaf(NOW, 120), little_left) == 0.0);
            }
            assert!(wait(rank, leaf(NOW + DAY, DAY), NOW) == 0.0);
        }
    }

    /// The delay must be in the range `want`, in milliseconds.
    fn check_delay(failures: u32, left: Duration, want: std::ops::RangeInclusive<u128>) {
        for name in ["kafka-0", "kafka-1", "kafka-2"] {
            let found = retry_delay(NodeJitter::from_names(&[name]), failures, left);
            assert!(want.contains(&found.as_millis()), "{failures} failures, {left:?} left: {found:?}");
            assert_eq!(found, retry_delay(NodeJitter::from_names(&[name]), failures, left));
        }
    }

    #[test]
    fn delays_double_up_to_five_minutes() {
        check_delay(0, Duration::from_secs(DAY), 500..=1000);
        check_delay(1, Duration::from_secs(DAY), 500..=1000);
        check_delay(2, Duration::from_secs(DAY), 1000..=2000);
        check_delay(5, Duration::from_secs(DAY), 8000..=16_000);
        check_delay(10, Duration::from_secs(DAY), 150_000..=300_000);
        check_delay(u32::MAX, Duration::from_secs(DAY * 3650), 150_000..=300_000);
    }

    #[test]
    fn delay_is_at_most_an_eighth_of_the_remaining_lifetime() {
        check_delay(10, Duration::from_secs(80), 5_000..=10_000);
        check_delay(10, Duration::from_millis(1), 500..=1000);
        check_delay(10, Duration::ZERO, 15_000..=30_000);
    }

    #[test]
    fn each_node_has_its_own_delay() {
        let delay = |name| retry_delay(NodeJitter::from_names(&[name]), 9, Duration::from_secs(DAY));
        let delays = ["kafka-0", "kafka-1", "kafka-2"].map(delay);
        assert!(delays[0] != delays[1] && delays[1] != delays[2] && delays[0] != delays[2], "{delays:?}");
    }
}
