//! The metrics of the signer.

use std::collections::BTreeMap;

use jiff::Timestamp;
use prometheus_client::encoding::text;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::{Registry, Unit};

use crate::base::Reason;
use crate::base::reporting::HealthCondition;
use crate::signer::lost_cas::LostCas;
use crate::state::CaOwner;

/// The CAs that need a person by some date.
pub type CaDeadlines = BTreeMap<CaOwner, HealthCondition>;

#[derive(Debug, Default)]
pub struct SignerMetrics {
    responses: Family<[(&'static str, &'static str); 1], Counter>,
}

impl SignerMetrics {
    pub fn count_response(&self, reason: Reason) {
        self.responses.get_or_create(&[("reason", reason.name())]).inc();
    }

    /// In the text format of OpenMetrics 1.0.
    pub fn render(&self, is_leader: bool, lost_cas: &LostCas, deadlines: &CaDeadlines) -> String {
        let mut metrics = Registry::default();
        metrics.register("kraftlet_signer_responses", "Responses by reason", self.responses.clone());
        let is_leader = ConstGauge::new(i64::from(is_leader));
        metrics.register("kraftlet_signer_is_leader", "Whether this replica is the leader: 1 or 0", is_leader);
        let lost = Family::<[(&str, String); 2], Gauge>::default();
        for (owner, reason) in lost_cas.iter() {
            lost.get_or_create(&[("ca", owner.to_string()), ("reason", reason.to_string())]).set(1);
        }
        metrics.register("kraftlet_signer_ca_lost", "1 for each published CA that is not in its Secret", lost);
        let dates = Family::<[(&str, String); 2], Gauge>::default();
        for (owner, HealthCondition { reason, deadline, .. }) in deadlines {
            let seconds = Timestamp::try_from(*deadline).unwrap_or(Timestamp::MAX).as_second();
            dates.get_or_create(&[("ca", owner.to_string()), ("reason", reason.to_string())]).set(seconds);
        }
        let help = "When a CA expires, or when its successor signs. Reported only for a CA that needs an \
            administrator's attention";
        metrics.register_with_unit("kraftlet_signer_ca_deadline_timestamp", help, Unit::Seconds, dates);
        let mut written = String::new();
        // Writing to a string cannot fail.
        let _ = text::encode(&mut written, &metrics);
        written
    }
}
