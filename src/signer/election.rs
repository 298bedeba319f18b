//! Leader election between the replicas over one Lease, with the rules of client-go.
//!
//! The times in a Lease come from the clock of its holder and are never compared with the local one. What counts is
//! how long ago this replica saw the Lease change: a leader that has not renewed it for the lease duration is gone.
//! A leader that cannot renew the Lease stops leading after a shorter time, before another replica may take over.

use std::time::{Duration, Instant};

use k8s_openapi::api::coordination::v1::LeaseSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;

/// How long other replicas wait after the last renewal. This and the next two are client-go's defaults.
const LEASE_SECONDS: i32 = 15;
/// A leader that has not renewed the Lease for so long stops leading.
pub(crate) const RENEW_DEADLINE: Duration = Duration::from_secs(10);
/// The interval at which each replica reads the Lease.
pub(crate) const RETRY_PERIOD: Duration = Duration::from_secs(2);

#[derive(Debug, Clone)]
pub(crate) struct LeaseElection {
    name: String,
    /// The Lease when it last changed, and when this replica read it.
    last_change: Option<(LeaseSpec, Instant)>,
}

impl LeaseElection {
    /// `name` has to be unique: two replicas of one name would both lead.
    pub(crate) fn new(name: &str) -> Self {
        Self { name: name.to_owned(), last_change: None }
    }

    /// The spec to write in place of `found`, or `None` while another replica is the leader. `read_at` has to be a
    /// time after `found` was read: with an earlier one, a Lease that was renewed meanwhile would seem to be older.
    /// `written_at` is the wall-clock time, for people to read.
    pub(crate) fn next_spec(
        &mut self,
        found: &LeaseSpec,
        read_at: Instant,
        written_at: MicroTime,
    ) -> Option<LeaseSpec> {
        if self.last_change.as_ref().is_none_or(|(seen, _)| seen != found) {
            self.last_change = Some((found.clone(), read_at));
        }
        let holder = found.holder_identity.as_deref().unwrap_or_default();
        let is_holder = holder == self.name;
        if !is_holder && !holder.is_empty() {
            let (_, since) = self.last_change.as_ref()?;
            // Bounded, so that no holder can reserve the Lease for long.
            let seconds = found.lease_duration_seconds.unwrap_or_default().clamp(LEASE_SECONDS, 4 * LEASE_SECONDS);
            if read_at.duration_since(*since) < Duration::from_secs(seconds.unsigned_abs().into()) {
                return None;
            }
        }
        Some(LeaseSpec {
            holder_identity: Some(self.name.clone()),
            lease_duration_seconds: Some(LEASE_SECONDS),
            acquire_time: if is_holder { found.acquire_time.clone() } else { Some(written_at.clone()) },
            renew_time: Some(written_at),
            lease_transitions: Some(found.lease_transitions.unwrap_or_default().saturating_add(i32::from(!is_holder))),
            ..LeaseSpec::default()
        })
    }

    /// The spec that releases the Lease, so that another replica can take over at once.
    pub(crate) fn released_spec(&self, found: &LeaseSpec) -> Option<LeaseSpec> {
        let released = LeaseSpec { holder_identity: None, lease_duration_seconds: Some(1), ..found.clone() };
        (found.holder_identity.as_ref() == Some(&self.name)).then_some(released)
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::jiff::Timestamp;

    use super::*;

    #[test]
    fn two_replicas_never_lead_at_the_same_time() {
        // A Lease with compare-and-set, three replicas that sometimes cannot reach it, and steps of one second.
        for seed in 0u64..200 {
            let mut random = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
            let mut draw = |below: u64| {
                random ^= random << 13;
                random ^= random >> 7;
                random ^= random << 17;
                random % below
            };
            let begin = Instant::now();
            let mut lease = LeaseSpec::default();
            let mut version = 0u64;
            let mut replicas: Vec<(LeaseElection, Option<Instant>, u64)> =
                ["a", "b", "c"].map(|name| (LeaseElection::new(name), None, 0)).to_vec();
            let mut led = 0;
            for second in 0..600u64 {
                let now = begin + Duration::from_secs(second);
                let written_at = MicroTime(Timestamp::from_second(second.cast_signed()).unwrap());
                for (election, leads_until, cut_off) in &mut replicas {
                    if *cut_off > 0 {
                        *cut_off -= 1;
                        continue;
                    }
                    if draw(60) == 0 {
                        *cut_off = draw(40);
                    }
                    if !second.is_multiple_of(2) {
                        continue;
                    }
                    // The Lease may change between the read and the write.
                    let (read, read_version) = (lease.clone(), version);
                    if let Some(spec) = election.next_spec(&read, now, written_at.clone())
                        && read_version == version
                    {
                        lease = spec;
                        version += 1;
                        *leads_until = Some(now + RENEW_DEADLINE);
                    }
                }
                let leading = replicas.iter().filter(|(_, until, _)| until.is_some_and(|until| now < until));
                let leading = leading.count();
                assert!(leading <= 1, "seed {seed}: {leading} leaders at second {second}");
                led += leading;
            }
            assert!(led > 400, "seed {seed}: a leader for only {led} of 600 s");
        }
    }

    #[test]
    fn a_released_lease_is_taken_at_once() {
        let (now, written_at) = (Instant::now(), || MicroTime(Timestamp::UNIX_EPOCH));
        let (mut one, mut other) = (LeaseElection::new("one"), LeaseElection::new("other"));
        let held = one.next_spec(&LeaseSpec::default(), now, written_at()).unwrap();
        assert_eq!(other.next_spec(&held, now, written_at()), None);
        assert_eq!(other.released_spec(&held), None);
        let released = one.released_spec(&held).unwrap();
        assert_eq!(other.next_spec(&released, now, written_at()).unwrap().lease_transitions, Some(2));
    }
}
