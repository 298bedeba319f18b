//! Publishes what the sidecar's loops report: the snapshot, and the log.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::SystemTime;

use tokio::sync::watch;

use crate::base::Reason;
use crate::base::reporting::{BoundedText, HealthCondition, ReasonText};
use crate::health::{AgentEvent, CertificateSnapshot, Snapshot};
use crate::kafka::NodeId;

/// The snapshot's only writer; each loop has a clone.
#[derive(Clone)]
pub(crate) struct SnapshotPublisher {
    snapshots: watch::Sender<Arc<Snapshot>>,
    /// The present conditions, by owner.
    conditions: Rc<RefCell<BTreeMap<String, Vec<HealthCondition>>>>,
}

impl SnapshotPublisher {
    /// Publishes `snapshot`. The receiver is for the HTTP server and other readers.
    pub(crate) fn new(snapshot: Snapshot) -> (Self, watch::Receiver<Arc<Snapshot>>) {
        let (snapshots, receiver) = watch::channel(Arc::new(snapshot));
        (Self { snapshots, conditions: Rc::default() }, receiver)
    }

    pub(crate) fn latest(&self) -> Arc<Snapshot> {
        Arc::clone(&self.snapshots.borrow())
    }

    /// The leader of the quorum in the latest snapshot.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.latest().quorum.as_ref()?.leader
    }

    /// Changes the snapshot and sets its time.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Snapshot)) {
        self.snapshots.send_modify(|snapshot| {
            let snapshot = Arc::make_mut(snapshot);
            change(snapshot);
            snapshot.taken_at = SystemTime::now();
        });
    }

    pub(crate) fn update_certificate(&self, name: &str, change: impl FnOnce(&mut CertificateSnapshot)) {
        self.update(|snapshot| {
            if let Some(certificate) = snapshot.certificates.iter_mut().find(|one| one.name.as_str() == name) {
                change(certificate);
            }
        });
    }

    /// Logs an expected event. Logged events are also in the snapshot.
    pub(crate) fn publish_info(&self, reason: Reason, message: &str) {
        let message = BoundedText::new(message);
        tracing::info!(reason = reason.name(), "{message}");
        self.add_event(reason.into(), message);
    }

    pub(crate) fn publish_warning(&self, reason: impl Into<ReasonText>, message: &str) {
        let (reason, message) = (reason.into(), BoundedText::new(message));
        tracing::warn!(reason = reason.as_str(), "{message}");
        self.add_event(reason, message);
    }

    fn add_event(&self, reason: ReasonText, message: BoundedText) {
        let event = AgentEvent { at: SystemTime::now(), reason, message };
        self.update(|snapshot| snapshot.events.push(event));
    }

    /// Replaces the conditions of `owner`. A condition that it had before keeps its `since`.
    pub(crate) fn set_conditions(&self, owner: &str, current: impl IntoIterator<Item = HealthCondition>) {
        let mut all = self.conditions.borrow_mut();
        let previous = all.remove(owner).unwrap_or_default();
        let keep_since = |one: HealthCondition| {
            let since = previous.iter().find(|old| old.reason == one.reason).map_or(one.since, |old| old.since);
            HealthCondition { since, ..one }
        };
        all.insert(owner.to_owned(), current.into_iter().map(keep_since).collect());
        self.update(|snapshot| snapshot.conditions = all.values().flatten().cloned().collect());
    }
}
