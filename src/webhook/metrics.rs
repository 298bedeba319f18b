//! The metrics of the webhook. Any pod can send a review and read the metrics, so no label has a text from a review,
//! except the names of existing Kafka pods.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use prometheus_client::encoding::text;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

use crate::base::{HasReason, Reason, SteadyTime, lock};
use crate::inject::{AdmissionRequest, PlanResult};
use crate::webhook::zones::is_binding;

#[derive(Debug)]
pub struct WebhookMetrics {
    reviews: Family<[(&'static str, &'static str); 2], Counter>,
    durations: Histogram,
    certificate_not_after: Gauge,
    certificate_warning: Gauge,
    unrecorded_clusters: Gauge,
    /// The last refusal of a disruption, by namespace and pod.
    refusals: Mutex<BTreeMap<(String, String), LastRefusal>>,
}

#[derive(Debug)]
struct LastRefusal {
    at: SystemTime,
    kept_until: SteadyTime,
}

/// In seconds. A review takes a millisecond, or some with a request to the API server, which waits for ten seconds.
const DURATION_BOUNDS: [f64; 7] = [0.001, 0.005, 0.025, 0.1, 0.5, 2.5, 10.0];

/// The `generateName` of the invalid settings with which `check` and `doctor` test the webhook.
pub const PROBE_NAME: &str = "kraftlet-check-";

const RESOURCES: [&str; 3] = ["pods", "statefulsets", "configmaps"];

/// Twice as long as a refusal counts for the alert `KraftletDisruptionBlocked`.
const REFUSAL_KEPT_FOR: Duration = Duration::from_secs(600);

/// Each is a series. Even the upgrade of a large Kubernetes cluster drains fewer Kafka pods at a time.
const MAX_REFUSED_PODS: usize = 256;

impl Default for WebhookMetrics {
    fn default() -> Self {
        let durations = Histogram::new(DURATION_BOUNDS);
        Self {
            reviews: Family::default(),
            durations,
            certificate_not_after: Gauge::default(),
            certificate_warning: Gauge::default(),
            unrecorded_clusters: Gauge::default(),
            refusals: Mutex::default(),
        }
    }
}

impl WebhookMetrics {
    pub fn count_review(&self, request: &AdmissionRequest, outcome: &PlanResult, duration: Duration) {
        // Other dry runs count: Flux applies nothing after a refused one.
        if request.dry_run && request.object.pointer("/metadata/generateName").is_some_and(|name| name == PROBE_NAME) {
            return;
        }

        let resource = RESOURCES.into_iter().find(|known| *known == request.resource.resource).unwrap_or("other");
        self.count(if is_binding(request) { "bindings" } else { resource }, outcome);
        self.durations.observe(duration.as_secs_f64());
    }

    /// Its duration is not recorded, because the review waits for the agent's stop check.
    pub fn count_disruption(&self, outcome: &PlanResult) {
        self.count("disruptions", outcome);
    }

    /// Records whether the latest disruption of a pod was refused.
    pub fn set_refused(&self, namespace: &str, pod: &str, is_refused: bool, now: SystemTime, steady_now: SteadyTime) {
        let key = (namespace.to_owned(), pod.to_owned());
        let mut refusals = lock(&self.refusals);
        refusals.retain(|other, refusal| *other != key && steady_now < refusal.kept_until);
        if is_refused && refusals.len() < MAX_REFUSED_PODS {
            refusals.insert(key, LastRefusal { at: now, kept_until: steady_now + REFUSAL_KEPT_FOR });
        }
    }

    fn count(&self, resource: &'static str, outcome: &PlanResult) {
        let reason = outcome.as_ref().map_or_else(|refusal| refusal.reason().name(), |_| "Admitted");
        self.reviews.get_or_create(&[("resource", resource), ("reason", reason)]).inc();
    }

    pub fn count_unreadable_review(&self) {
        self.reviews.get_or_create(&[("resource", "other"), ("reason", Reason::ReviewUnreadable.name())]).inc();
    }

    pub fn set_certificate(&self, not_after: SystemTime, warning_at: SystemTime) {
        self.certificate_warning.set(unix_seconds(warning_at));
        self.certificate_not_after.set(unix_seconds(not_after));
    }

    pub(crate) fn set_unrecorded_clusters(&self, count: usize) {
        self.unrecorded_clusters.set(count.try_into().unwrap_or(i64::MAX));
    }

    /// In the text format of OpenMetrics 1.0.
    pub fn render(&self) -> String {
        let mut metrics = Registry::default();
        let help = "Admission reviews. The reason label is Admitted, or the reason for the refusal";
        metrics.register("kraftlet_webhook_reviews", help, self.reviews.clone());
        let help = "Time from receiving a review to responding, excluding stop checks and removal checks";
        metrics.register_with_unit("kraftlet_webhook_review_duration", help, Unit::Seconds, self.durations.clone());
        let (name, not_after) = ("kraftlet_webhook_certificate_not_after_timestamp", &self.certificate_not_after);
        metrics.register_with_unit(name, "When the serving certificate expires", Unit::Seconds, not_after.clone());
        let name = "kraftlet_webhook_certificate_warning_timestamp";
        let help = "When the upcoming expiry of the serving certificate, or of one of its CAs, starts to require \
                    manual action";
        metrics.register_with_unit(name, help, Unit::Seconds, self.certificate_warning.clone());
        let help = "Running clusters whose log end offsets cannot be recorded, so an outdated disk may be mistaken for \
                    a current one";
        metrics.register("kraftlet_webhook_unrecorded_clusters", help, self.unrecorded_clusters.clone());
        let refused = Family::<[(&str, String); 2], Gauge>::default();
        for ((namespace, pod), refusal) in lock(&self.refusals).iter() {
            let labels = [("pod_namespace", namespace.clone()), ("pod_name", pod.clone())];
            refused.get_or_create(&labels).set(unix_seconds(refusal.at));
        }
        let help = "When the eviction or the rolling update of a pod was last refused. The sample disappears once the \
                    stop is admitted";
        metrics.register_with_unit("kraftlet_webhook_disruption_refused_timestamp", help, Unit::Seconds, refused);
        let mut written = String::new();
        // Writing to a string cannot fail.
        let _ = text::encode(&mut written, &metrics);
        written
    }
}

fn unix_seconds(at: SystemTime) -> i64 {
    at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs().try_into().unwrap_or(i64::MAX)
}
