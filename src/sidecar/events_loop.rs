//! The loop that creates Kubernetes Events of this pod, if the settings have `agent.events`.
//!
//! The Events are for people who inspect the pod without querying the agent. The loop has no heartbeat: an
//! unreachable API server or a missing permission is no fault of the agent.
//!
//! This file does I/O.

use std::future::pending;
use std::rc::Rc;
use std::sync::Arc;

use tokio::sync::{mpsc, watch};

use crate::agent::SidecarContext;
use crate::base::{HasReason, Reason, error_chain};
use crate::health::{MAX_EVENTS, PodEvent, Snapshot, new_events};
use crate::kubernetes::ApiClient;
use crate::program;
use crate::program::{EventReporter, InvolvedObject, NewEvent};

/// Room for the Events of two snapshots. While the API server does not respond, further Events are dropped; the log
/// has them all.
const EVENT_QUEUE_LENGTH: usize = 2 * MAX_EVENTS;

/// Never returns. Without `agent.events` no client of the API server is created.
pub(crate) async fn run(context: Rc<SidecarContext>, snapshots: watch::Receiver<Arc<Snapshot>>) {
    if context.inputs.as_ref().is_some_and(|inputs| inputs.cluster.agent.events) {
        let log = |reason: Reason, cause: &str| {
            tracing::info!(reason = reason.name(), "cannot create Events for this pod: {cause}")
        };
        match (ApiClient::in_cluster(), std::env::var("POD_UID")) {
            (Ok(api), Ok(uid)) => publish_events(api, &context.pod, &uid, snapshots).await,
            (Err(error), _) => log(error.reason(), &error_chain(&error)),
            (Ok(_), Err(_)) => log(Reason::PodMetadataInvalid, "POD_UID is not set"),
        }
    }
    pending().await
}

/// Creates an Event for each change between snapshots, until the snapshots end. `uid` is the pod's `metadata.uid`:
/// `kubectl describe` shows only Events with it.
pub async fn publish_events(api: ApiClient, pod: &str, uid: &str, mut snapshots: watch::Receiver<Arc<Snapshot>>) {
    let (sender, receiver) = mpsc::channel(EVENT_QUEUE_LENGTH);
    let source = EventReporter { controller: "kraftlet.dev/sidecar", action: "Watch", instance: pod.to_owned() };
    let namespace = api.namespace().to_owned();
    // Compares each snapshot with the one before. Changes that come while this task is busy are reported as one.
    let compare_snapshots = async move {
        let mut previous: Option<Arc<Snapshot>> = None;
        loop {
            let current = Arc::clone(&snapshots.borrow_and_update());
            for notice in new_events(previous.as_deref(), &current) {
                let _ = sender.try_send(event_of_notice(notice, &namespace, pod.to_owned(), uid.to_owned()));
            }
            previous = Some(current);
            if snapshots.changed().await.is_err() {
                return;
            }
        }
    };
    tokio::join!(compare_snapshots, program::write_events(api, source, receiver));
}

fn event_of_notice(notice: PodEvent, namespace: &str, pod: String, uid: String) -> NewEvent {
    let regarding = match notice.certificate {
        None => InvolvedObject::Pod { name: pod, uid },
        Some(certificate) => InvolvedObject::Certificate { pod, uid, certificate: certificate.as_str().to_owned() },
    };
    NewEvent {
        namespace: namespace.to_owned(),
        regarding,
        kind: notice.event_type,
        reason: notice.reason,
        note: notice.message.as_str().to_owned(),
    }
}
