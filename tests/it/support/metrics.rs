//! All metrics of the programs.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use kraftlet::base::reporting::HealthCondition;
use kraftlet::base::{ClockStep, Reason, steady_now};
use kraftlet::health;
use kraftlet::health::{ConsumerLag, GroupSample, GroupValue, LagReading, PartitionLag};
use kraftlet::quorum::VitalSigns;
use kraftlet::signer::{LostCas, SignerMetrics};
use kraftlet::state::CaOwner;
use kraftlet::webhook::WebhookMetrics;

/// The metrics of agent, webhook and signer, with a sample for each.
pub(crate) fn all_metrics() -> String {
    let mut snapshot = health::parse_status(include_bytes!("../../fixtures/status.json")).unwrap();
    snapshot.vitals = VitalSigns {
        timer_loss_percent: Some(2),
        gc_percent: Some(1),
        descriptors_percent: Some(1),
        fsync_millis: Some(4),
    };
    snapshot.cluster_nodes = Some(3);
    let values = [
        GroupValue::Members(1),
        GroupValue::Lag { topic: "orders".to_owned(), records: 1 },
        GroupValue::Partitions {
            topic: "orders".to_owned(),
            partitions: vec![PartitionLag { index: 0, offset: 1, records: 1 }],
        },
    ];
    snapshot.consumer_lag = ConsumerLag::Read(Arc::new(LagReading {
        began_at: steady_now(),
        duration: Duration::ZERO,
        samples: values.map(|value| GroupSample { group: "shop".into(), value }).into(),
        omitted_groups: 0,
        unreadable_groups: 0,
    }));
    snapshot.clock_step = ClockStep::between(SystemTime::now(), snapshot.taken_at);
    let (webhook, signer) = (WebhookMetrics::default(), SignerMetrics::default());
    webhook.count_unreadable_review();
    webhook.set_refused("prod", "events-0", true, snapshot.taken_at, steady_now());
    signer.count_response(Reason::CertificateIssued);
    let mut lost_cas = LostCas::default();
    lost_cas.insert(&CaOwner::Signer, Reason::CaLost);
    let expiry = HealthCondition::new(Reason::CaExpired, "", snapshot.taken_at, snapshot.taken_at);
    let agent = health::render_metrics(&snapshot, snapshot.taken_at, Some(1), health::probe_durations());
    agent + &webhook.render() + &signer.render(true, &lost_cas, &[(CaOwner::Signer, expiry)].into())
}
