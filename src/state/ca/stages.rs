//! The life cycle of a CA: which step is next.
//!
//! No pod that trusts only the old CA may be presented a leaf of the new one, and no pod that still has a leaf of
//! the old CA may be rejected. So a CA that is due is replaced in stages:
//!
//! | stage | trusted | signs | ends |
//! |---|---|---|---|
//! | one CA | this CA | this CA | at its renew point or on request, when the next CA is created |
//! | two, not yet published | both | the old one | when both have been published |
//! | two | both | the old one | after [`TrustFirst`], in which every pod fetches the trust anchors many times |
//! | two | both | the new one | when the last leaf of the old one has expired |
//!
//! A user's CA has the same stages. But the next one is imported, and its age starts no rotation.
//!
//! The stage is stored in the CA's Secret and nowhere else, so a new leader continues where the last one stopped.

use std::time::{Duration, SystemTime};

use crate::pki::{RenewPoint, Validity};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CaReplacementState {
    pub signing: Validity,
    /// No leaf of this CA expires later; `None` if it has signed none.
    pub leaves_until: Option<SystemTime>,
    pub next: Option<NextCa>,
    /// No leaf of an earlier CA expires later; `None` if no earlier CA is trusted.
    pub old_until: Option<SystemTime>,
    /// Whether a person has requested the next CA before the renew point. Once it exists: whether it is to sign soon.
    pub is_requested: bool,
    pub successor: CaSuccessor,
}

/// Where the next CA comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaSuccessor {
    Created,
    /// From a user's Secret. By `clients_until`, each client that needs the next CA has had to load new files.
    Imported {
        clients_until: Option<SystemTime>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NextCa {
    pub validity: Validity,
    /// When both CAs were published; `None` before.
    pub trusted_since: Option<SystemTime>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CaReplacementSchedule {
    pub lifetime: Duration,
    pub renew_point: RenewPoint,
    pub trusted_first: TrustFirst,
}

/// How long the next CA is trusted before it signs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TrustFirst {
    Exactly(Duration),
    /// A rotation that is not urgent waits longer, because people have to copy truststores.
    AtLeast(Duration),
}

/// `Publish` makes the next CA a trust anchor, and then records the time. After `Wait`, no step is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaReplacementStep {
    CreateNext,
    Publish,
    SignWithNext,
    RemoveOld,
    Wait,
}

/// A pod's clock may be behind the signer's: a leaf that has expired here may be valid there for so much longer.
pub(crate) const MAX_CLOCK_SKEW: Duration = Duration::from_secs(60 * 60);

/// A client's Secret has to be replaced once a year, and gets the next CA on that occasion.
const MAX_NOTICE: Duration = Duration::from_hours(365 * 24);

impl TrustFirst {
    pub(crate) fn minimum(self) -> Duration {
        let (Self::Exactly(time) | Self::AtLeast(time)) = self;
        time
    }
}

impl CaReplacementSchedule {
    /// When the next CA signs, if it is trusted from `since` on.
    pub(crate) fn next_signs_at(&self, state: &CaReplacementState, since: SystemTime) -> SystemTime {
        if let CaSuccessor::Imported { clients_until } = state.successor {
            let for_clients = clients_until.and_then(|until| until.duration_since(since).ok()).unwrap_or_default();
            let wait = match self.trusted_first {
                TrustFirst::AtLeast(time) => time.max(for_clients.min(MAX_NOTICE)),
                TrustFirst::Exactly(time) => time,
            };
            return since + wait.min(state.signing.remaining(since) / 2);
        }

        let wait = match self.trusted_first {
            TrustFirst::AtLeast(time) if !state.is_requested => {
                // The other half remains for the renewal of all leaves, and as a pause before the next rotation.
                let room = state.signing.remaining(since).min(self.renew_point.latest_renewal_age(state.signing));
                (room / 2).min(MAX_NOTICE).max(time)
            }
            TrustFirst::AtLeast(time) | TrustFirst::Exactly(time) => time,
        };
        // No peer accepts a leaf of an expired CA, so then there is no reason to wait longer.
        since.checked_add(wait).unwrap_or(since).min(state.signing.not_after)
    }
}

pub fn next_ca_step(
    state: &CaReplacementState,
    schedule: &CaReplacementSchedule,
    now: SystemTime,
) -> CaReplacementStep {
    let later = |at: SystemTime, by: Duration| at.checked_add(by).unwrap_or(at);
    // It was created while the clock was ahead, and no peer accepts its leaves yet.
    let is_from_future = |ca: Validity| later(now, MAX_CLOCK_SKEW) < ca.not_before;
    let is_due = state.is_requested || schedule.renew_point.latest_renewal(state.signing) <= now;
    let needs_next = match state.next {
        Some(next) => is_from_future(next.validity),
        None => is_due || is_from_future(state.signing),
    };
    if needs_next && state.successor == CaSuccessor::Created {
        return CaReplacementStep::CreateNext;
    }

    if let Some(next) = state.next {
        let Some(since) = next.trusted_since else { return CaReplacementStep::Publish };
        if is_from_future(state.signing) || schedule.next_signs_at(state, since) <= now {
            return CaReplacementStep::SignWithNext;
        }
    }

    let has_old_expired = state.old_until.is_some_and(|until| later(until, MAX_CLOCK_SKEW) <= now);
    if has_old_expired { CaReplacementStep::RemoveOld } else { CaReplacementStep::Wait }
}

/// Whether the current CA was not valid when the next one was created, or has long expired. The next one then signs at
/// once, although the cause may be a wrong clock.
pub(crate) fn is_abrupt(state: &CaReplacementState, now: SystemTime) -> bool {
    if state.successor != CaSuccessor::Created {
        return false;
    }
    if now.duration_since(state.signing.not_after).is_ok_and(|late| late > MAX_CLOCK_SKEW) {
        return true;
    }
    let lifetime = state.signing.not_before..state.signing.not_after;
    state.next.is_some_and(|next| !lifetime.contains(&next.validity.not_before))
}

/// The new value of `leaves_until` for a leaf that expires at `not_after`; `None` if the old one covers it.
///
/// Each change is a write to the API server, so the new value is later by half of the leaf's lifetime, and by at most
/// a day.
pub(super) fn extended_leaves_until(
    state: &CaReplacementState,
    not_after: SystemTime,
    now: SystemTime,
) -> Option<SystemTime> {
    if state.leaves_until.is_some_and(|stored| not_after <= stored) {
        return None;
    }
    let ahead = (not_after.duration_since(now).unwrap_or_default() / 2).min(Duration::from_hours(24));
    let until = not_after.checked_add(ahead).unwrap_or(not_after);
    Some(until.min(state.signing.not_after).max(not_after))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::pki::testing;

    const HOUR: Duration = Duration::from_secs(3600);

    /// A signer that performs the steps and may be interrupted at any time, and pods with its certificates.
    struct World {
        now: SystemTime,
        state: CaReplacementState,
        /// Numbers of the CA that signs, the next one, and the earlier ones.
        signing: u32,
        next: Option<u32>,
        old: Vec<u32>,
        made: u32,
        published: Vec<u32>,
        /// For each pod the CA and the end of its leaf, and the CAs that it trusts.
        pods: Vec<(u32, SystemTime, Vec<u32>)>,
    }

    fn schedule() -> CaReplacementSchedule {
        CaReplacementSchedule {
            lifetime: testing::days(90),
            renew_point: RenewPoint::from_percent(60).unwrap(),
            trusted_first: TrustFirst::Exactly(24 * HOUR),
        }
    }

    fn life(now: SystemTime) -> Validity {
        Validity { not_before: now, not_after: now + schedule().lifetime }
    }

    impl World {
        fn begin(pods: usize) -> Self {
            let now = testing::now();
            let state = CaReplacementState {
                signing: life(now),
                leaves_until: None,
                next: None,
                old_until: None,
                is_requested: false,
                successor: CaSuccessor::Created,
            };
            let mut world = Self {
                now,
                state,
                signing: 0,
                next: None,
                old: Vec::new(),
                made: 0,
                published: vec![0],
                pods: Vec::new(),
            };
            for _ in 0..pods {
                let leaf = world.leaf();
                world.pods.push((leaf.0, leaf.1, vec![0]));
            }
            world
        }

        fn trusted(&self) -> Vec<u32> {
            let mut all = self.old.clone();
            all.push(self.signing);
            all.extend(self.next);
            all
        }

        fn leaf(&mut self) -> (u32, SystemTime) {
            let not_after = (self.now + testing::days(7)).min(self.state.signing.not_after);
            if let Some(until) = extended_leaves_until(&self.state, not_after, self.now) {
                assert!(not_after <= until && until <= self.state.signing.not_after);
                self.state.leaves_until = Some(until);
            }
            (self.signing, not_after)
        }

        fn step(&mut self, is_interrupted: bool) {
            match next_ca_step(&self.state, &schedule(), self.now) {
                CaReplacementStep::CreateNext => {
                    self.made += 1;
                    self.next = Some(self.made);
                    self.state.next = Some(NextCa { validity: life(self.now), trusted_since: None });
                }
                CaReplacementStep::Publish => {
                    self.published = self.trusted();
                    if !is_interrupted {
                        let next = self.state.next.as_mut().unwrap();
                        next.trusted_since = Some(self.now);
                    }
                }
                CaReplacementStep::SignWithNext => {
                    let next = self.state.next.take().unwrap();
                    let until = self.state.leaves_until.max(self.state.old_until);
                    self.old.push(self.signing);
                    self.signing = self.next.take().unwrap();
                    self.state = CaReplacementState {
                        is_requested: false,
                        successor: CaSuccessor::Created,
                        signing: next.validity,
                        leaves_until: None,
                        next: None,
                        old_until: until.or(Some(self.now)),
                    };
                }
                CaReplacementStep::RemoveOld => {
                    self.old.clear();
                    self.state.old_until = None;
                }
                CaReplacementStep::Wait => {}
            }
        }
    }

    proptest! {
        #[test]
        fn every_pod_always_trusts_the_leaves_of_all_pods(
            hours in proptest::collection::vec((1u64..20, 0usize..3, any::<bool>(), any::<bool>()), 300..900),
        ) {
            let mut world = World::begin(3);
            for (hours, pod, renews, is_interrupted) in hours {
                // Each pod fetches the trust anchors about once an hour.
                world.now += u32::try_from(hours).unwrap() * HOUR;
                for _ in 0..3 {
                    world.step(is_interrupted);
                }
                let trusted = world.trusted();
                for one in &mut world.pods {
                    one.2.clone_from(&trusted);
                }
                let ends: Vec<bool> = world.pods.iter().map(|one| one.1 < world.now + 48 * HOUR).collect();
                for (index, ends) in ends.into_iter().enumerate() {
                    if ends || renews && index == pod {
                        let (ca, until) = world.leaf();
                        world.pods[index].0 = ca;
                        world.pods[index].1 = until;
                    }
                }
                for (_, _, trusted) in &world.pods {
                    for (ca, until, _) in &world.pods {
                        prop_assert!(*until <= world.now || trusted.contains(ca), "{ca} not in {trusted:?}");
                    }
                }
                prop_assert!(world.state.signing.not_after > world.now, "the CA has expired");
                prop_assert!(world.trusted().len() <= 3);
            }
            prop_assert!(world.made > 0);
        }
    }

    #[test]
    fn only_an_unrequested_rotation_waits_for_people() {
        let schedule = CaReplacementSchedule { trusted_first: TrustFirst::AtLeast(HOUR), ..schedule() };
        let since = testing::now() + testing::days(54);
        let mut state = World::begin(0).state;
        state.next = Some(NextCa { validity: life(since), trusted_since: Some(since) });
        assert_eq!(schedule.next_signs_at(&state, since), since + testing::days(18));
        assert!(!is_abrupt(&state, since + testing::days(18)));
        assert!(is_abrupt(&state, since + testing::days(900)), "the clock jumps during the wait");
        state.is_requested = true;
        assert_eq!(schedule.next_signs_at(&state, since), since + HOUR);
    }

    #[test]
    fn imported_ca_waits_for_clients_but_leaves_time_to_renew() {
        let schedule = CaReplacementSchedule { trusted_first: TrustFirst::AtLeast(24 * HOUR), ..schedule() };
        let at = |day: u64| testing::now() + testing::days(day);
        for (clients_until, want) in [(None, 61), (Some(at(67)), 67), (Some(at(90)), 75)] {
            let state =
                CaReplacementState { successor: CaSuccessor::Imported { clients_until }, ..World::begin(0).state };
            assert_eq!(schedule.next_signs_at(&state, at(60)), at(want));
            assert_eq!(next_ca_step(&state, &schedule, at(89)), CaReplacementStep::Wait);
        }
    }

    #[test]
    fn stages_follow_in_order() {
        let now = testing::now();
        let at = |days: u64| now + testing::days(days);
        let one = CaReplacementState {
            signing: life(now),
            leaves_until: Some(at(5)),
            next: None,
            old_until: None,
            is_requested: false,
            successor: CaSuccessor::Created,
        };
        let check = |state: &CaReplacementState, at, want| assert_eq!(next_ca_step(state, &schedule(), at), want);
        let second = Duration::from_secs(1);
        check(&one, now, CaReplacementStep::Wait);
        check(&one, at(54) - second, CaReplacementStep::Wait);
        check(&one, at(54), CaReplacementStep::CreateNext);
        let unknown = CaReplacementState { next: Some(NextCa { validity: life(at(54)), trusted_since: None }), ..one };
        check(&unknown, at(54), CaReplacementStep::Publish);
        let known =
            CaReplacementState { next: Some(NextCa { validity: life(at(54)), trusted_since: Some(at(54)) }), ..one };
        check(&known, at(55) - second, CaReplacementStep::Wait);
        check(&known, at(55), CaReplacementStep::SignWithNext);
        // Without a leader for a long time, the CA has expired: it is replaced at once.
        let late =
            CaReplacementState { next: Some(NextCa { validity: life(at(90)), trusted_since: Some(at(90)) }), ..one };
        check(&late, at(90), CaReplacementStep::SignWithNext);
        // The clock was months ahead when these were created.
        check(&CaReplacementState { is_requested: true, ..one }, now, CaReplacementStep::CreateNext);
        check(&CaReplacementState { is_requested: true, ..known }, at(54), CaReplacementStep::Wait);
        check(&CaReplacementState { signing: life(at(80)), ..one }, now, CaReplacementStep::CreateNext);
        check(&CaReplacementState { signing: life(at(80)), ..known }, at(54), CaReplacementStep::SignWithNext);
        check(&known, now, CaReplacementStep::CreateNext);
        let both = CaReplacementState {
            signing: life(at(54)),
            leaves_until: None,
            next: None,
            old_until: Some(at(60)),
            is_requested: false,
            successor: CaSuccessor::Created,
        };
        check(&both, at(60) + MAX_CLOCK_SKEW - second, CaReplacementStep::Wait);
        check(&both, at(60) + MAX_CLOCK_SKEW, CaReplacementStep::RemoveOld);
    }
}
