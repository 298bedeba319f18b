//! What the agent reports once at its start about the Kafka beside it, whether managed or attached.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::time::SystemTime;

use crate::agent::SnapshotPublisher;
use crate::base::Reason;
use crate::base::reporting::HealthCondition;
use crate::cluster;
use crate::kafka::KafkaVersion;

/// The conditions have no deadline: an unhealthy node would delay the restart that ends them.
pub(crate) fn publish(publisher: &SnapshotPublisher, properties: &BTreeMap<&str, &str>, release: Option<KafkaVersion>) {
    if let Some(warning) = release.and_then(KafkaVersion::newer_release_warning) {
        publisher.publish_warning(Reason::KafkaNewerThanKraftlet, &warning);
    }

    let mut conditions = Vec::new();
    for finding in cluster::login_findings(release, properties) {
        publisher.publish_warning(finding.reason, &finding.message);
        conditions.push(HealthCondition::without_deadline(finding.reason, &finding.message, SystemTime::now()));
    }
    publisher.set_conditions("logins", conditions);
}
