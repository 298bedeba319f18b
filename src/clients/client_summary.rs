//! What follows from a list of clients: whose certificate is about to expire, and the numbers for status and metrics.
//!
//! Every pod can read status and metrics, so the summary has no names and no addresses.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::base::reporting::{BoundedText, json_format, open_enum};
use crate::base::{Reason, ReportedError};
use crate::clients::certificate_id::PresentedCertificate;
use crate::clients::node_clients::{FailureCause, NodeClients, ObservedClient};

/// The file `clients.json` of the SSL engine.
#[derive(Debug)]
pub struct EngineClients {
    pub list: NodeClients,
    failure_totals: Vec<FailureTotal>,
}

/// The clients of one listener, without nodes and agents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ListenerClients {
    pub listener: BoundedText,
    pub connections: u64,
    /// See [`expiring_clients`].
    pub expiring_certificates: usize,
    /// Since Kafka was started. Causes without a failure are left out.
    pub failed_handshakes: Vec<FailureCount>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureCount {
    #[serde(with = "open_enum")]
    pub cause: FailureCause,
    pub count: u64,
}

/// The keys that the engine's file has beside those of [`NodeClients`].
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct EngineTotals {
    #[serde(with = "json_format")]
    at: SystemTime,
    failure_totals: Vec<FailureTotal>,
}

#[derive(Debug, Deserialize)]
struct FailureTotal {
    listener: BoundedText,
    #[serde(with = "open_enum")]
    cause: FailureCause,
    count: u64,
}

/// A certificate is about to expire in the last tenth of its lifetime, but at most this long before its end.
/// cert-manager and kraftlet renew before the last third.
const MAX_WARNING_TIME: Duration = Duration::from_hours(30 * 24);

/// A client without a connection may be a job that runs once a day.
const IN_USE_FOR: Duration = Duration::from_hours(25);

/// A certificate with a shorter lifetime is renewed by a program, and a connection often outlives it.
const MIN_MANUAL_LIFETIME: Duration = Duration::from_hours(7 * 24);

impl EngineClients {
    /// `node_certificates` are the installed leaves of this node.
    pub fn parse(bytes: &[u8], node_certificates: Vec<PresentedCertificate>) -> Result<Self, ReportedError> {
        let invalid = |error: serde_json::Error| {
            let message = format!("the engine's list of clients is invalid: {}", BoundedText::new(error));
            ReportedError::new(Reason::EngineReportInvalid, message)
        };
        // With `serde(flatten)`, the whole document would be in memory a second time.
        let EngineTotals { at, failure_totals } = serde_json::from_slice(bytes).map_err(invalid)?;
        let mut list = NodeClients { node_certificates, ..serde_json::from_slice(bytes).map_err(invalid)? };
        for client in &mut list.clients {
            let subject = client.certificate.as_ref().map(|one| &one.subject);
            client.is_node = list.node_certificates.iter().any(|leaf| Some(&leaf.subject) == subject);
            client.listener = upper_case(&client.listener);
            if client.connections > 0 {
                client.last_seen_at = at;
            }
        }
        for failure in &mut list.failures {
            failure.listener = upper_case(&failure.listener);
        }
        Ok(Self { list, failure_totals })
    }

    /// `listener` is a name in the settings. So the report, which Kafka writes, cannot add labels to the metrics.
    pub fn summary_of(&self, listener: &str, now: SystemTime) -> ListenerClients {
        let is_counted = |client: &&ObservedClient| !client.is_node && client.listener.as_str() == listener;
        let clients = self.list.clients.iter().filter(is_counted);
        let totals = self.failure_totals.iter().filter(|total| total.listener.as_str().eq_ignore_ascii_case(listener));
        let by_cause: BTreeMap<FailureCause, u64> = totals.map(|total| (total.cause, total.count)).collect();
        ListenerClients {
            listener: BoundedText::new(listener),
            connections: clients.map(|client| u64::from(client.connections)).sum(),
            expiring_certificates: expiring_clients(&self.list.clients, now).into_iter().filter(is_counted).count(),
            failed_handshakes: by_cause.into_iter().map(|(cause, count)| FailureCount { cause, count }).collect(),
        }
    }
}

/// The clients whose next connection will soon fail, unless they get a new certificate. The earliest comes first.
///
/// A certificate does not count if a later one with its subject has appeared since its last handshake. That proves nothing
/// about a connected pod without the engine, because it may be from another replica, or from another client in the pod.
pub fn expiring_clients(clients: &[ObservedClient], now: SystemTime) -> Vec<&ObservedClient> {
    let mut by_subject: BTreeMap<&BoundedText, Vec<(&ObservedClient, &PresentedCertificate)>> = BTreeMap::new();
    for client in clients.iter().filter(|client| !client.is_node) {
        if let Some(certificate) = &client.certificate {
            by_subject.entry(&certificate.subject).or_default().push((client, certificate));
        }
    }
    let mut expiring = Vec::new();
    for same_subject in by_subject.values() {
        for (client, certificate) in same_subject {
            let replaces = |(other, next): &(&ObservedClient, &PresentedCertificate)| {
                next.not_after > certificate.not_after && other.first_seen_at > client.last_handshake_at
            };
            if is_kept_after_its_renewal(client, certificate, now)
                || is_used_near_its_end(client, certificate, now) && !same_subject.iter().any(replaces)
            {
                expiring.push(*client);
            }
        }
    }
    expiring.sort_by_key(|client| client.certificate.as_ref().map(|one| one.not_after));
    expiring
}

/// A sidecar replaces its certificate before the last third.
fn is_kept_after_its_renewal(client: &ObservedClient, certificate: &PresentedCertificate, now: SystemTime) -> bool {
    let lifetime = certificate.lifetime();
    let warning_at = certificate.not_after - (lifetime / 4).min(MAX_WARNING_TIME);
    client.lacks_engine && client.connections > 0 && now >= warning_at && certificate.is_for_pod()
}

fn is_used_near_its_end(client: &ObservedClient, certificate: &PresentedCertificate, now: SystemTime) -> bool {
    let lifetime = certificate.lifetime();
    let warning_at = certificate.not_after - (lifetime / 10).min(MAX_WARNING_TIME);
    let was_seen_lately = now.duration_since(client.last_seen_at).unwrap_or_default() < IN_USE_FOR;
    let is_in_use = client.connections > 0 || (was_seen_lately && now < certificate.not_after);
    let is_renewed_by_program = lifetime < MIN_MANUAL_LIFETIME || certificate.is_for_pod();
    let observed_at = if is_renewed_by_program { client.last_handshake_at } else { now };
    is_in_use && observed_at >= warning_at
}

fn upper_case(listener: &BoundedText) -> BoundedText {
    BoundedText::new(listener.as_str().to_uppercase())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::base::HasReason;
    use crate::clients::testing::{DAY, at, certificate, client, node, stamped};

    #[test]
    fn certificate_in_use_near_its_end_is_expiring() {
        let check = |clients: &[ObservedClient], day: u64, want: usize| {
            assert_eq!(expiring_clients(clients, at(day * DAY)).len(), want, "day {day}: {clients:?}");
        };
        let yearly = certificate("CN=shop", "1");
        let connected = client(&yearly, 1);
        for (day, want) in [(334, 0), (335, 1), (400, 1)] {
            check(std::slice::from_ref(&connected), day, want);
        }
        for (last_seen, day, want) in [(340, 341, 1), (340, 342, 0), (364, 365, 0)] {
            check(&[ObservedClient { last_seen_at: at(last_seen * DAY), ..client(&yearly, 0) }], day, want);
        }
        check(&[ObservedClient { is_node: true, ..connected.clone() }], 360, 0);

        let next = PresentedCertificate { not_after: at(700 * DAY), ..certificate("CN=shop", "2") };
        let renewed = ObservedClient { first_seen_at: at(340 * DAY), ..client(&next, 1) };
        check(&[connected.clone(), renewed.clone()], 360, 0);
        // Another instance of the application still has the old certificate.
        check(&[ObservedClient { last_handshake_at: at(350 * DAY), ..connected }, renewed], 360, 1);

        let daily = client(&PresentedCertificate { not_after: at(DAY), ..yearly }, 1);
        check(std::slice::from_ref(&daily), 2, 0);
        check(&[ObservedClient { last_handshake_at: at(DAY - 60), ..daily }], 1, 1);
    }

    #[test]
    fn pod_that_keeps_a_replaced_certificate_is_expiring() {
        let of_pod = |pod: &str, hour: u64| {
            let leaf = PresentedCertificate { not_after: at(DAY + hour * 3600), ..stamped("CN=shop", pod, 0) };
            ObservedClient { lacks_engine: true, first_seen_at: at(hour * 3600), ..client(&leaf, 1) }
        };
        let count = |clients: &[ObservedClient], hour: u64| expiring_clients(clients, at(hour * 3600)).len();
        assert_eq!([17, 18, 50].map(|hour| count(&[of_pod("shop/a", 0)], hour)), [0, 1, 1]);
        assert_eq!(count(&[of_pod("shop/a", 0), of_pod("shop/b", 16)], 20), 1);
        assert_eq!(count(&[of_pod("shop/a", 0), of_pod("shop/a", 16)], 20), 1);
        assert_eq!(count(&[ObservedClient { connections: 0, ..of_pod("shop/a", 0) }], 20), 0);
        assert_eq!(count(&[ObservedClient { lacks_engine: false, ..of_pod("shop/a", 0) }], 50), 0);
        // The engine also loads a certificate that is valid for a year.
        assert_eq!(count(&[client(&stamped("CN=shop", "shop/a", 0), 1)], 360 * 24), 0);
    }

    #[test]
    fn summary_counts_only_the_clients_of_its_listener() {
        let (shop, peer) = (certificate("CN=shop", "1"), certificate("CN=node", "2"));
        let on = |listener: &str, client| ObservedClient { listener: BoundedText::new(listener), ..client };
        let clients = vec![on("client", client(&shop, 2)), on("client", client(&peer, 5)), on("x", client(&shop, 9))];
        let mut file = json!(node(clients));
        file["at"] = json!("2027-02-01T00:00:00Z");
        file["failureTotals"] = json!([
            {"listener": "client", "cause": "Expired", "count": 3},
            {"listener": "client", "cause": "OfALaterRelease", "count": 1},
            {"listener": "x", "cause": "NotTls", "count": 4},
        ]);
        let parsed = EngineClients::parse(file.to_string().as_bytes(), vec![peer]).unwrap();
        let want = json!({
            "listener": "CLIENT", "connections": 2, "expiringCertificates": 1,
            "failedHandshakes": [{"cause": "Expired", "count": 3}, {"cause": "Other", "count": 1}],
        });
        assert_eq!(json!(parsed.summary_of("CLIENT", at(360 * DAY))), want);
        assert_eq!(json!(parsed.list.clients[0])["lastSeenAt"], file["at"]);
        let truncated = EngineClients::parse(&file.to_string().as_bytes()[..200], Vec::new());
        assert_eq!(truncated.unwrap_err().reason(), Reason::EngineReportInvalid);
    }
}
