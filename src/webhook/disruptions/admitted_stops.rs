//! The disruptions that any replica of the webhook has admitted in the last seconds, in an annotation of one Lease.
//!
//! A pod is marked as terminating only after its review. Without this list, two reviews at the same time would each
//! find the other pod running. The API server accepts only one of two changes of the same version of the Lease.
//!
//! The stored times are from the wall clocks of the replicas. They
//! only identify an admission: its age counts from when this replica first read it.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::base::SteadyTime;
use crate::base::reporting::json_format;
use crate::base::reporting::json_format::JsonFormat;
use crate::kubernetes::ObjectMeta;
use crate::webhook::disruptions::event_times::EventTimes;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "Time: JsonFormat")]
pub(crate) struct AdmittedStop<Time = SystemTime> {
    pub namespace: String,
    pub cluster: String,
    pub pod: String,
    #[serde(default)]
    pub uid: Option<String>,
    /// The first of the admissions that followed each other.
    #[serde(with = "json_format")]
    pub since: Time,
    #[serde(with = "json_format")]
    pub at: Time,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AdmittedStopsLease {
    pub metadata: ObjectMeta,
}

#[derive(Serialize, Deserialize)]
struct StoredStops {
    version: u32,
    stops: Vec<AdmittedStop>,
}

/// In the webhook's own namespace.
pub(crate) const LEASE_NAME: &str = "kraftlet-webhook";

const ANNOTATION: &str = "kraftlet.dev/admitted-stops";

const FORMAT_VERSION: u32 = 1;

/// The rest of the admission of the first request, and the whole review of a second one: ten seconds each.
const STOP_DELAY: Duration = Duration::from_secs(20);

/// A pod that is admitted again and again for this time is held by something else.
const STUCK_AFTER: Duration = Duration::from_secs(30);

/// A stuck pod pauses for this time. After [`STOP_DELAY`], that leaves the others time for a retry.
const KEPT_FOR: Duration = Duration::from_secs(40);

/// An entry has at most 600 bytes, and the annotations of an object 256 KiB. So one namespace takes less than a tenth.
const MAX_PER_NAMESPACE: usize = 40;

/// Whether the namespace of a `new` stop may have it beside the `recent` ones.
pub(crate) fn has_room_for<Time>(recent: &[AdmittedStop<Time>], new: &AdmittedStop<Time>) -> bool {
    recent.iter().filter(|stop| stop.namespace == new.namespace && stop.pod != new.pod).count() < MAX_PER_NAMESPACE
}

impl AdmittedStop<SteadyTime> {
    pub(crate) fn may_be_stopping(&self, now: SteadyTime) -> bool {
        self.age(now) < STOP_DELAY
    }

    pub(crate) fn is_stuck(&self) -> bool {
        self.at.duration_since(self.since).is_ok_and(|duration| duration >= STUCK_AFTER)
    }

    /// Whether it is known to be the stop of an earlier pod than the one with this uid.
    pub(crate) fn is_before(&self, uid: &str) -> bool {
        self.uid.as_ref().is_some_and(|own| own != uid)
    }

    fn age(&self, now: SteadyTime) -> Duration {
        now.duration_since(self.at).unwrap_or_default()
    }
}

impl AdmittedStop {
    fn with_steady_times(&self, times: &mut EventTimes, now: SteadyTime) -> AdmittedStop<SteadyTime> {
        let mut convert = |stored| times.time_of(format!("{} {} {stored:?}", self.namespace, self.pod), now);
        let Self { namespace, cluster, pod, uid, since, at } = self.clone();
        AdmittedStop { namespace, cluster, pod, uid, since: convert(since), at: convert(at) }
    }
}

impl AdmittedStopsLease {
    pub(crate) fn new(namespace: &str) -> Self {
        Self { metadata: ObjectMeta::named(namespace, LEASE_NAME) }
    }

    pub(crate) fn recent(&self, times: &mut EventTimes, now: SteadyTime) -> Vec<AdmittedStop<SteadyTime>> {
        let stops = self.stored().into_iter().map(|stop| stop.with_steady_times(times, now));
        stops.filter(|stop| stop.age(now) < KEPT_FOR).collect()
    }

    pub(crate) fn add(&mut self, mut stop: AdmittedStop, times: &mut EventTimes, now: SteadyTime) {
        let mut stops = Vec::new();
        for stored in self.stored() {
            let steady = stored.with_steady_times(times, now);
            if stored.namespace == stop.namespace && stored.pod == stop.pod {
                if steady.may_be_stopping(now) && stored.uid == stop.uid {
                    stop.since = stored.since;
                }
            } else if steady.age(now) < KEPT_FOR {
                stops.push(stored);
            }
        }
        // Its age counts from now, and not from the next read.
        stop.with_steady_times(times, now);
        stops.push(stop);
        // Strings and numbers can always be written as JSON.
        let text = serde_json::to_string(&StoredStops { version: FORMAT_VERSION, stops }).unwrap_or_default();
        self.metadata.annotations.insert(ANNOTATION.to_owned(), text);
    }

    /// A list that cannot be read counts as empty. Otherwise it would never be replaced.
    fn stored(&self) -> Vec<AdmittedStop> {
        let stored = self.metadata.annotations.get(ANNOTATION).and_then(|text| serde_json::from_str(text).ok());
        stored.map(|StoredStops { stops, .. }| stops).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing;
    use crate::health::testing::steady_at as at;

    /// An admission at this second of the wall clock.
    fn stop(pod: &str, second: u64) -> AdmittedStop {
        let [namespace, cluster, pod] = ["prod", "events", pod].map(str::to_owned);
        AdmittedStop { namespace, cluster, pod, uid: None, since: testing::at(second), at: testing::at(second) }
    }

    #[test]
    fn each_pod_is_listed_once_and_for_a_short_time() {
        let mut lease = AdmittedStopsLease::new("kraftlet-system");
        let mut times = EventTimes::default();
        lease.metadata.annotations.insert(ANNOTATION.to_owned(), "damaged".to_owned());
        // The wall clock steps in both directions.
        for (pod, wall, steady) in [("a-0", 5000, 100), ("b-0", 9000, 105), ("a-0", 10, 110)] {
            lease.add(stop(pod, wall), &mut times, at(steady));
        }
        for (second, want) in [(110, "b-0 a-0"), (144, "b-0 a-0"), (145, "a-0"), (150, "")] {
            let pods: Vec<String> = lease.recent(&mut times, at(second)).into_iter().map(|stop| stop.pod).collect();
            assert_eq!(pods.join(" "), want, "{second}");
        }
    }

    #[test]
    fn full_namespace_leaves_room_for_the_others() {
        let recent = Vec::from_iter((0..MAX_PER_NAMESPACE).map(|number| stop(&format!("a-{number}"), 0)));
        assert!(!has_room_for(&recent, &stop("b-0", 0)));
        assert!(has_room_for(&recent, &stop("a-0", 0)));
        assert!(has_room_for(&recent, &AdmittedStop { namespace: "other".to_owned(), ..stop("b-0", 0) }));
    }

    #[test]
    fn stop_of_another_replica_ages_from_its_first_read() {
        let mut lease = AdmittedStopsLease::new("kraftlet-system");
        lease.add(stop("a-0", 5000), &mut EventTimes::default(), at(5000));
        let mut times = EventTimes::default();
        for (second, want) in [(100, true), (119, true), (120, false)] {
            assert_eq!(lease.recent(&mut times, at(second))[0].may_be_stopping(at(second)), want, "{second}");
        }
    }

    #[test]
    fn pod_is_stuck_only_after_admissions_that_follow_each_other() {
        for (seconds, want) in [([100, 115, 130], true), ([100, 115, 129], false), ([100, 125, 135], false)] {
            let mut lease = AdmittedStopsLease::new("kraftlet-system");
            let mut times = EventTimes::default();
            for second in seconds {
                lease.add(stop("a-0", 9000 - second), &mut times, at(second));
            }
            assert_eq!(lease.recent(&mut times, at(135))[0].is_stuck(), want, "{seconds:?}");
        }
    }
}
