//! The metrics of the webhook. Any pod can send a review and read the metrics, so no label has a text from a review.

use std::time::{Duration, SystemTime};

use prometheus_client::encoding::text;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

use crate::inject::admission_review::AdmissionRequest;
use crate::inject::plan::PlanResult;
use crate::reason::Reason;

#[derive(Debug)]
pub struct WebhookMetrics {
    reviews: Family<[(&'static str, &'static str); 2], Counter>,
    durations: Histogram,
    certificate_not_after: Gauge,
}

/// In seconds. A review takes a millisecond, or some with a request to the API server, which waits for ten seconds.
const DURATION_BOUNDS: [f64; 7] = [0.001, 0.005, 0.025, 0.1, 0.5, 2.5, 10.0];

const RESOURCES: [&str; 3] = ["pods", "statefulsets", "configmaps"];

impl Default for WebhookMetrics {
    fn default() -> Self {
        let durations = Histogram::new(DURATION_BOUNDS);
        Self { reviews: Family::default(), durations, certificate_not_after: Gauge::default() }
    }
}

impl WebhookMetrics {
    pub fn count_review(&self, request: &AdmissionRequest, outcome: &PlanResult, duration: Duration) {
        let resource = RESOURCES.into_iter().find(|known| *known == request.resource.resource).unwrap_or("other");
        let reason = outcome.as_ref().map_or_else(|refusal| refusal.reason().name(), |_| "Admitted");
        self.reviews.get_or_create(&[("resource", resource), ("reason", reason)]).inc();
        self.durations.observe(duration.as_secs_f64());
    }

    pub fn count_unreadable_review(&self) {
        self.reviews.get_or_create(&[("resource", "other"), ("reason", Reason::ReviewUnreadable.name())]).inc();
    }

    pub fn set_certificate(&self, not_after: SystemTime) {
        let seconds = not_after.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
        self.certificate_not_after.set(seconds.try_into().unwrap_or(i64::MAX));
    }

    /// In the text format of OpenMetrics 1.0.
    pub fn render(&self) -> String {
        let mut metrics = Registry::default();
        let help = "Admission reviews. The reason is Admitted, or that of the refusal";
        metrics.register("kraftlet_webhook_reviews", help, self.reviews.clone());
        let help = "The time from a received review to its response";
        metrics.register_with_unit("kraftlet_webhook_review_duration", help, Unit::Seconds, self.durations.clone());
        let (name, not_after) = ("kraftlet_webhook_certificate_not_after_timestamp", &self.certificate_not_after);
        metrics.register_with_unit(name, "When the serving certificate expires", Unit::Seconds, not_after.clone());
        let mut written = String::new();
        // Writing to a string cannot fail.
        let _ = text::encode(&mut written, &metrics);
        written
    }
}
