//! Tells a renewal loop to ask its source, because the peers seem to have another CA.
//!
//! A new pod has only the present CA of the source, and the other nodes may not renew for weeks. A peer only causes the
//! request: trust comes from the source alone.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

pub(crate) struct PeerCaWatch {
    /// The names of the certificates, after each query of the peers that has found some.
    reports: watch::Receiver<BTreeSet<String>>,
    reported_at: Instant,
    next_request_at: Instant,
    pause: Duration,
}

/// The nodes usually trust each other within this time after one request.
const FIRST_PAUSE: Duration = Duration::from_secs(15);

/// A peer with a wrong source can last for days. Each CertificateRequest stays, and an issuer may charge for it.
const MAX_PAUSE: Duration = Duration::from_hours(1);

/// A failed peer is queried every five seconds. After this time without a report, the next one is about another change.
const QUIET_PERIOD: Duration = Duration::from_secs(60);

impl PeerCaWatch {
    pub(crate) fn new(reports: watch::Receiver<BTreeSet<String>>) -> Self {
        let now = Instant::now();
        Self { reports, reported_at: now, next_request_at: now, pause: FIRST_PAUSE }
    }

    /// The next report causes a request at once.
    pub(crate) fn end_pause(&mut self) {
        self.next_request_at = Instant::now();
        self.pause = FIRST_PAUSE;
    }

    /// Returns at the first report about this certificate, and then after pauses that double while the reports continue.
    pub(crate) async fn wait_until_due(&mut self, certificate: &str) {
        while self.reports.changed().await.is_ok() {
            if !self.reports.borrow().contains(certificate) {
                continue;
            }

            if self.reported_at.elapsed() > QUIET_PERIOD {
                self.end_pause();
            }
            self.reported_at = Instant::now();

            if self.next_request_at <= self.reported_at {
                self.next_request_at = self.reported_at + self.pause;
                self.pause = (2 * self.pause).min(MAX_PAUSE);
                return;
            }
        }
        pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{sleep_until, timeout};

    use super::*;

    /// The seconds at which the source of `node` is asked, after reports about `certificate` at these seconds.
    async fn requests(certificate: &str, reports: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let sender = watch::Sender::default();
        let mut watch = PeerCaWatch::new(sender.subscribe());
        let started_at = Instant::now();
        let mut requests = Vec::new();
        for second in reports {
            sleep_until(started_at + Duration::from_secs(second)).await;
            sender.send_replace([certificate.to_owned()].into());
            if timeout(Duration::from_secs(1), watch.wait_until_due("node")).await.is_ok() {
                requests.push(second);
            }
        }
        requests
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_grow_only_while_the_reports_last() {
        assert_eq!(requests("node", (0..300).step_by(5).chain([400])).await, [0, 15, 45, 105, 225, 400]);
        assert_eq!(requests("node", (0..86_400).step_by(5)).await.len(), 31);
        assert!(requests("clients", [0, 100]).await.is_empty());
    }
}
