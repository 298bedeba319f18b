//! The disruptions that any replica of the webhook has admitted in the last seconds, in an annotation of one Lease.
//!
//! A pod is marked as terminating only after its review. Without this list, two reviews at the same time would each
//! find the other pod running. The API server accepts only one of two changes of the same version of the Lease.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::base::reporting::json_format;
use crate::kubernetes::ObjectMeta;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AdmittedStop {
    pub namespace: String,
    pub cluster: String,
    pub pod: String,
    /// The first of the admissions that followed each other.
    #[serde(with = "json_format")]
    pub since: SystemTime,
    #[serde(with = "json_format")]
    pub at: SystemTime,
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

impl AdmittedStop {
    pub(crate) fn may_be_stopping(&self, now: SystemTime) -> bool {
        self.age(now) < STOP_DELAY
    }

    pub(crate) fn is_stuck(&self) -> bool {
        self.at.duration_since(self.since).is_ok_and(|duration| duration >= STUCK_AFTER)
    }

    /// The clock of another replica may be ahead.
    fn age(&self, now: SystemTime) -> Duration {
        now.duration_since(self.at).unwrap_or_else(|ahead| ahead.duration())
    }
}

impl AdmittedStopsLease {
    pub(crate) fn new(namespace: &str) -> Self {
        Self { metadata: ObjectMeta::named(namespace, LEASE_NAME) }
    }

    /// A list that cannot be read counts as empty. Otherwise it would never be replaced.
    pub(crate) fn recent(&self, now: SystemTime) -> Vec<AdmittedStop> {
        let stored = self.metadata.annotations.get(ANNOTATION).and_then(|text| serde_json::from_str(text).ok());
        let mut stops = stored.map(|StoredStops { stops, .. }| stops).unwrap_or_default();
        stops.retain(|stop| stop.age(now) < KEPT_FOR);
        stops
    }

    pub(crate) fn add(&mut self, stop: AdmittedStop) {
        let mut stops = self.recent(stop.at);
        let earlier = stops.iter().position(|other| other.namespace == stop.namespace && other.pod == stop.pod);
        let earlier = earlier.map(|index| stops.remove(index)).filter(|earlier| earlier.may_be_stopping(stop.at));
        stops.push(AdmittedStop { since: earlier.map_or(stop.since, |earlier| earlier.since), ..stop });
        // Strings and numbers can always be written as JSON.
        let text = serde_json::to_string(&StoredStops { version: FORMAT_VERSION, stops }).unwrap_or_default();
        self.metadata.annotations.insert(ANNOTATION.to_owned(), text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::at;

    #[test]
    fn each_pod_is_listed_once_and_for_a_short_time() {
        let mut lease = AdmittedStopsLease::new("kraftlet-system");
        lease.metadata.annotations.insert(ANNOTATION.to_owned(), "damaged".to_owned());
        for (pod, second) in [("a-0", 100), ("b-0", 105), ("a-0", 110)] {
            let (namespace, cluster) = ("prod".to_owned(), "events".to_owned());
            lease.add(AdmittedStop { namespace, cluster, pod: pod.to_owned(), since: at(second), at: at(second) });
        }
        for (second, want) in [(110, "b-0 a-0"), (100, "b-0 a-0"), (145, "a-0"), (150, ""), (0, "")] {
            let pods: Vec<String> = lease.recent(at(second)).into_iter().map(|stop| stop.pod).collect();
            assert_eq!(pods.join(" "), want, "{second}");
        }
    }

    #[test]
    fn pod_is_stuck_only_after_admissions_that_follow_each_other() {
        for (seconds, want) in [([100, 115, 130], true), ([100, 115, 129], false), ([100, 125, 135], false)] {
            let mut lease = AdmittedStopsLease::new("kraftlet-system");
            for time in seconds.map(at) {
                let [namespace, cluster, pod] = ["prod", "events", "a-0"].map(str::to_owned);
                lease.add(AdmittedStop { namespace, cluster, pod, since: time, at: time });
            }
            assert_eq!(lease.recent(at(135))[0].is_stuck(), want, "{seconds:?}");
        }
    }
}
