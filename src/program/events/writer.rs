//! Writes Events one after the other, without delaying the certificate requests of the signer. If the queue is full,
//! an Event is dropped; the log contains them all.
//!
//! This file does I/O.

use std::time::SystemTime;

use serde::de::IgnoredAny;
use tokio::sync::mpsc;

use crate::base::{HasReason, error_chain, steady_now};
use crate::kubernetes::{ApiClient, ApiError, ApiResource};
use crate::pki::random_hex;
use crate::program::events::event;
use crate::program::events::event::{EventReporter, EventThrottle, NewEvent};

/// The size of the queue: about the number of pods of a fleet that restarts.
pub const MAX_QUEUED_EVENTS: usize = 256;

/// Writes Events until all senders are dropped. An error is logged once, and again only after an Event could be
/// written: an agent may deliberately have no right to write Events.
pub async fn write_events(api: ApiClient, reporter: EventReporter, mut events: mpsc::Receiver<NewEvent>) {
    let mut throttle = EventThrottle::default();
    let mut is_logged = false;
    while let Some(event) = events.recv().await {
        let Some(suppressed) = throttle.admit(&event, steady_now()) else { continue };
        let Ok(random) = random_hex() else { continue };
        let name = format!("{}.{}", event.regarding.name(), random.chars().take(16).collect::<String>());
        let object = event::to_json(&event, suppressed, &name, &reporter, SystemTime::now());
        let Ok(path) = ApiResource::EVENTS.in_namespace(&event.namespace) else { continue };
        let Err(error) = api.create::<IgnoredAny>(&path, &object).await else {
            is_logged = false;
            continue;
        };
        if !std::mem::replace(&mut is_logged, true) {
            let (namespace, name, causes) = (&event.namespace, event.regarding.name(), error_chain(&error));
            tracing::info!(reason = error.reason().name(), "cannot write an Event for {namespace}/{name}: {causes}");
        }
    }
}

/// Writes one Event of a command.
pub async fn write_event(api: &ApiClient, reporter: &EventReporter, event: &NewEvent) -> Result<(), ApiError> {
    let now = SystemTime::now();
    // The same name as client-go gives an Event.
    let nanos = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_nanos();
    let object = event::to_json(event, 0, &format!("{}.{nanos:x}", event.regarding.name()), reporter, now);
    api.create::<IgnoredAny>(&ApiResource::EVENTS.in_namespace(&event.namespace)?, &object).await.map(drop)
}
