//! The leader's loop that maintains the CAs: all of them at an interval, and each one when its Secret changes.
//!
//! This file does I/O.

use std::convert::Infallible;
use std::time::Duration;

use kube::core::WatchEvent;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::base::HasReason;
use crate::kubernetes::ApiResult;
use crate::program::LoggedReasons;
use crate::signer::ca_store::store::CaStore;
use crate::signer::lease_client::Leadership;
use crate::signer::objects::SecretKeys;
use crate::signer::{CA_CHECK_INTERVAL, RETRY_INTERVAL};
use crate::state::{CaOwner, CaReplacementSchedule};

/// An order has no label, so the watch does not report it, nor that the trust anchors of a removed cluster are gone.
const LOST_CA_INTERVAL: Duration = Duration::from_secs(30);

/// Runs as long as the process.
pub(crate) async fn run(ca_store: &CaStore, mut leadership: Leadership, schedule: CaReplacementSchedule) {
    let interval = CA_CHECK_INTERVAL.min(schedule.trusted_first.minimum() / 8).max(RETRY_INTERVAL);
    loop {
        leadership.wait_until(true).await;
        ca_store.clear_cache();
        // Each step is a single write, so the work can end at any point.
        tokio::select! {
            () = leadership.wait_until(false) => {}
            _ = maintain(ca_store, interval) => {}
            _ = check_lost_cas(ca_store, interval.min(LOST_CA_INTERVAL)) => {}
        }
        ca_store.clear_reports();
    }
}

async fn check_lost_cas(ca_store: &CaStore, interval: Duration) -> Infallible {
    loop {
        sleep(interval).await;
        for (owner, _) in ca_store.lost_cas().iter() {
            ca_store.maintain(owner).await;
        }
    }
}

async fn maintain(ca_store: &CaStore, interval: Duration) -> Infallible {
    let mut logged = LoggedReasons::default();
    loop {
        match ca_store.maintain_all().await {
            Ok(version) => {
                logged.clear();
                follow_changes(ca_store, version, Instant::now() + interval).await;
            }
            Err(refusal) => {
                logged.warn("cannot check the CAs", refusal.reason(), &refusal);
                sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

/// Returns at `end`, or earlier if the API server no longer has `version`.
async fn follow_changes(ca_store: &CaStore, mut version: String, end: Instant) {
    let mut logged = LoggedReasons::default();
    while Instant::now() < end {
        match watch(ca_store, &mut version, end).await {
            Ok(()) => logged.clear(),
            Err(error) if error.is_gone() => return sleep(RETRY_INTERVAL).await,
            Err(error) => logged.warn("cannot watch the Secrets with the CAs", error.reason(), &error),
        }
        sleep_until(end.min(Instant::now() + RETRY_INTERVAL)).await;
    }
}

/// Returns at `end`, or when the API server ends the watch.
async fn watch(ca_store: &CaStore, version: &mut String, end: Instant) -> ApiResult<()> {
    let mut events = ca_store.watch_ca_secrets(version).await?;
    while let Some(event) = timeout_at(end, events.next::<SecretKeys>()).await.unwrap_or(Ok(None))? {
        *version = match event {
            WatchEvent::Added(secret) | WatchEvent::Modified(secret) => {
                for owner in ca_store.users_of(&secret.metadata.name, secret.ca_owner()) {
                    ca_store.maintain(&owner).await;
                }
                secret.metadata.resource_version
            }
            // The loss is reported at once, before a pod needs the CA.
            WatchEvent::Deleted(secret) => {
                let name = &secret.metadata.name;
                for owner in ca_store.users_of(name, CaOwner::from_secret_name(name)) {
                    ca_store.maintain(&owner).await;
                }
                secret.metadata.resource_version
            }
            WatchEvent::Bookmark(bookmark) => bookmark.metadata.resource_version,
            // The client returns it as an error.
            WatchEvent::Error(_) => break,
        };
    }
    Ok(())
}
