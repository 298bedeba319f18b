//! Finds a listener that takes no new connection while Kafka works, as at `max.connections`.

use std::collections::BTreeMap;
use std::time::SystemTime;

use crate::base::Reason;
use crate::base::reporting::HealthCondition;
use crate::reload::{ListenerReport, ListenerVerdict};

/// The timeouts in a row, by listener.
#[derive(Debug, Default)]
pub(super) struct SilentListeners(BTreeMap<String, u32>);

/// Together they take longer than a pause for garbage collection.
const MIN_TIMEOUTS: u32 = 3;

impl SilentListeners {
    /// A broker that starts or hangs responds on no listener, and its status shows that.
    pub(super) fn record(&mut self, reports: &[ListenerReport], is_broker_serving: bool) {
        for ListenerReport { listener, verdict, .. } in reports {
            if is_broker_serving && matches!(verdict, ListenerVerdict::TimedOut(_)) {
                let timeouts = self.0.entry(listener.clone()).or_default();
                *timeouts = timeouts.saturating_add(1);
            } else {
                self.0.remove(listener);
            }
        }
    }

    pub(super) fn has_timeout(&self) -> bool {
        !self.0.is_empty()
    }

    pub(super) fn condition(&self, now: SystemTime) -> Option<HealthCondition> {
        let (listener, _) = self.0.iter().find(|(_, timeouts)| **timeouts >= MIN_TIMEOUTS)?;
        let message = format!(
            "listener {listener} is not accepting new connections: look for clients that leak connections or all \
             connect at once, and check max.connections"
        );
        Some(HealthCondition::new(Reason::ListenerNotResponding, &message, now, now))
    }
}
