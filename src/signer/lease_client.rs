//! Reads the Lease, and writes it as [`LeaseElection`] decides.
//!
//! This file does I/O.

use std::time::{Duration, Instant};

use k8s_openapi::api::coordination::v1::LeaseSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{sleep, timeout_at};

use crate::base::{HasReason, Reason};
use crate::kubernetes::{ApiClient, ApiResource, ApiResult, ObjectMeta, SIGNER_LEASE, with_timeout};
use crate::program::LoggedReasons;
use crate::signer::election::{LeaseElection, RENEW_DEADLINE, RETRY_PERIOD};

/// For one read and one write of the Lease: a call without a response must not cost the leader its leadership.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);

/// Whether this replica is the leader, and until when at most.
#[derive(Debug, Clone)]
pub struct Leadership(watch::Receiver<Option<Instant>>);

#[derive(Debug)]
pub(crate) struct LeaseCandidate {
    api: ApiClient,
    election: LeaseElection,
    leads_until: watch::Sender<Option<Instant>>,
}

/// Without the metadata that is not needed here, such as `managedFields`.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
struct Lease {
    metadata: ObjectMeta,
    spec: LeaseSpec,
}

impl Leadership {
    /// Whether this replica is the leader now. What a caller does next must be short: a signature, or a write that
    /// fails if another replica has written meanwhile.
    pub fn is_leader(&self) -> bool {
        self.0.borrow().is_some_and(|until| Instant::now() < until)
    }

    /// Waits until this replica is the leader, or until it no longer is.
    pub async fn wait_until(&mut self, is_leader: bool) {
        while self.is_leader() != is_leader {
            let until = *self.0.borrow();
            // The candidate lives as long as the process. It sends nothing if it cannot renew the Lease.
            match until.filter(|_| !is_leader) {
                Some(until) => drop(timeout_at(until.into(), self.0.changed()).await),
                None => drop(self.0.changed().await),
            }
        }
    }

    /// For a single replica, in tests and measurements.
    pub fn always() -> Self {
        let far = Instant::now().checked_add(Duration::from_secs(1 << 30));
        Self(watch::channel(far).1)
    }
}

impl LeaseCandidate {
    pub(crate) fn new(api: ApiClient, name: &str) -> (Self, Leadership) {
        let (leads_until, leadership) = watch::channel(None);
        (Self { api, election: LeaseElection::new(name), leads_until }, Leadership(leadership))
    }

    pub(crate) async fn run(&mut self) {
        let mut logged = LoggedReasons::default();
        loop {
            let started_at = Instant::now();
            let attempt = with_timeout(ATTEMPT_TIMEOUT, self.try_to_lead()).await;
            match attempt.inspect(|_| logged.clear()) {
                Ok(true) => {
                    if !self.leads_until.borrow().is_some_and(|until| started_at < until) {
                        tracing::info!(reason = Reason::LeadershipAcquired.name(), "this replica is the leader");
                    }
                    self.leads_until.send_replace(started_at.checked_add(RENEW_DEADLINE));
                }
                Ok(false) => self.stop_leading("another replica holds the Lease"),
                // It stays the leader until `RENEW_DEADLINE` after its last renewal.
                Err(error) => logged.warn("cannot renew the Lease", error.reason(), &error),
            }
            sleep(RETRY_PERIOD).await;
        }
    }

    /// Releases the Lease, so that another replica can take over at once.
    pub(crate) async fn release(&mut self) {
        self.stop_leading("it is stopping");
        let Ok(place) = ApiResource::LEASES.named(self.api.namespace(), SIGNER_LEASE) else { return };
        let Ok(found) = self.api.get::<Lease>(&place).await else { return };
        if let Some(spec) = self.election.released_spec(&found.spec) {
            let _ = self.api.replace::<Lease>(&place, &Lease { spec, ..found }).await;
        }
    }

    fn stop_leading(&self, why: &str) {
        if self.leads_until.send_replace(None).is_some() {
            tracing::info!(reason = Reason::LeadershipLost.name(), "this replica is not the leader: {why}");
        }
    }

    /// Reads the Lease and writes it if this replica may lead. Returns whether it is the leader.
    async fn try_to_lead(&mut self) -> ApiResult<bool> {
        let namespace = self.api.namespace();
        let place = ApiResource::LEASES.named(namespace, SIGNER_LEASE)?;
        let found: Option<Lease> = self.api.find(&place).await?;
        let exists = found.is_some();
        let Lease { metadata, spec } = found.unwrap_or_default();
        let Some(spec) = self.election.next_spec(&spec, Instant::now(), MicroTime(Timestamp::now())) else {
            return Ok(false);
        };
        let written: ApiResult<Lease> = if exists {
            self.api.replace(&place, &Lease { metadata, spec }).await
        } else {
            let metadata = ObjectMeta::named(namespace, SIGNER_LEASE);
            self.api.create(&place.collection(), &Lease { metadata, spec }).await
        };
        match written {
            Err(error) if error.is_conflict() => Ok(false),
            written => written.map(|_| true),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_written_back_without_managed_fields() {
        let json = r#"{"metadata":{"resourceVersion":"7","managedFields":[{}]},"spec":{"leaseTransitions":2}}"#;
        let lease: Lease = serde_json::from_str(json).unwrap();
        let want = r#"{"metadata":{"resourceVersion":"7"},"spec":{"leaseTransitions":2}}"#;
        assert_eq!(serde_json::to_string(&lease).unwrap(), want);
    }
}
