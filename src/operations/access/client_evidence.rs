//! Which clients a step of a CA rotation could lock out, by what the nodes and the sidecars of applications report.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, SystemTime};

use crate::certificates::AnchorFingerprints;
use crate::clients::{ClusterClients, FailureCause, ObservedClient, PresentedCertificate, SerialNumber};
use crate::health::{ClientEngineState, ClientSidecarStatus};
use crate::on_call::{date, span};
use crate::state::RevocationList;

#[derive(Debug, Clone)]
pub(crate) struct ClientEvidence {
    pub seen: ClusterClients,
    pub revoked: RevocationList,
    pub pods: Vec<ApplicationPod>,
    /// How long a client counts as present after its last connection.
    pub quiet_period: Duration,
    /// By the clocks of the nodes.
    pub now: SystemTime,
}

/// A pod with the sidecar.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ApplicationPod {
    /// `<namespace>/<pod>`.
    pub name: String,
    /// Or why the sidecar has not responded.
    pub status: Result<ClientSidecarStatus, String>,
}

/// Something that a stage waits for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RotationHold {
    /// A pod, a principal, [`UNKNOWN_CLIENTS`] or the signer.
    pub name: String,
    pub cause: String,
    /// What a person must give to a client without the sidecar.
    pub needs: Option<NeededFiles>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NeededFiles {
    Certificate,
    /// For a client without a certificate, as with SASL.
    Truststore,
}

/// The name for the clients that the nodes may have missed.
pub(crate) const UNKNOWN_CLIENTS: &str = "unknown";

/// The signer refuses the sidecar of an application that has left `clients.allow`, so its files never change.
pub(crate) const RETIRED_HINT: &str = "if the application is retired, delete its pod";

/// Enough to find the client.
const MAX_ADDRESSES: usize = 3;

impl ClientEvidence {
    /// The clients without the sidecar on these listeners. No observation shows which CAs they trust.
    pub(crate) fn outside_clients(&self, listeners: &BTreeSet<String>) -> Vec<RotationHold> {
        let is_outside = |client: &&ObservedClient| {
            let has_sidecar = client.certificate.as_ref().is_some_and(|one| self.pod_with(one).is_some());
            listeners.contains(client.listener.as_str()) && !has_sidecar
        };
        let hold = |client: &ObservedClient| {
            let lack = if is_of_pod(client) { "no sidecar reports its certificate" } else { "it has no sidecar" };
            hold_for(client, format!("{lack}, so it is unknown whether it trusts the next CA{}", from(client)))
        };
        let can_connect = |client: &&ObservedClient| !self.has_expired(client);
        let mut holds = Vec::from_iter(self.usable_clients().filter(can_connect).filter(is_outside).map(hold));
        holds.sort();
        holds.dedup_by(|later, first| later.name == first.name);
        holds.extend(self.coverage_holds());
        holds
    }

    /// The pods that have connected to Kafka, and in which no engine reports what the application has read.
    pub(crate) fn pods_without_engine(&self) -> Vec<RotationHold> {
        let cause = "cannot tell whether the application has loaded the next CA; if it reloads its files, or has restarted since \
            the files changed, add --trusted-outside";
        let is_unconfirmed = |status: &ClientSidecarStatus| {
            status.engine == ClientEngineState::NotUsed && self.seen.clients.iter().any(|one| is_from(one, status))
        };
        let pods = self.served_pods().filter(|pod| pod.status.as_ref().is_ok_and(is_unconfirmed));
        pods.map(|pod| RotationHold::new(&pod.name, cause)).collect()
    }

    /// The clients that may still need one of the `old` CAs.
    pub(crate) fn old_ca_users(&self, old: &AnchorFingerprints) -> Vec<RotationHold> {
        let (of_old_ca, of_other_ca): (Vec<_>, Vec<_>) =
            self.usable_clients().partition(|client| needs_any(client, old));
        let successors = last_seen_by_principal(&of_other_ca);
        // A client that is gone may be a nightly job, unless its principal has connected with another CA since.
        let is_replaced = |gone: &ObservedClient| successors.get(&gone.principal()) >= Some(&gone.last_seen_at);
        // An idle client in a pod may still have its old leaf, unless the pod has connected with another CA.
        let has_returned = |status| of_other_ca.iter().any(|client| is_from(client, status));

        let mut holds = BTreeSet::new();
        for client in of_old_ca {
            let Some(certificate) = &client.certificate else { continue };
            let is_present = client.connections > 0 || self.is_recent(client.last_seen_at);
            let usage = match client.connections {
                0 => format!("it used a certificate of the old CA until {}", date(client.last_seen_at)),
                _ => "it is connected with a certificate of the old CA".to_owned(),
            };
            match self.pod_with(certificate) {
                // The removal ends its connections, and it opens new ones with the present leaf.
                Some((_, status)) if status.engine == ClientEngineState::Current && has_left(status, old) => {}
                Some((name, status)) if is_present || !has_returned(status) => {
                    holds.insert(RotationHold::new(name, format!("{usage}; recreate its Kafka clients")));
                }
                None if is_present || !is_of_pod(client) && !is_replaced(client) => {
                    let cause = format!("{usage} (serial {}){}", certificate.serial, from(client));
                    holds.insert(hold_for(client, cause));
                }
                Some(_) | None => {}
            }
        }
        holds.into_iter().chain(self.coverage_holds()).collect()
    }

    /// Without the pods whose present certificate is revoked.
    pub(crate) fn served_pods(&self) -> impl Iterator<Item = &ApplicationPod> {
        let is_revoked = |status: &ClientSidecarStatus| status.leaf.as_ref().is_some_and(|leaf| self.is_revoked(leaf));
        self.pods.iter().filter(move |pod| !pod.status.as_ref().is_ok_and(is_revoked))
    }

    /// Without the nodes themselves, and without clients that have no connection and cannot open one.
    fn usable_clients(&self) -> impl Iterator<Item = &ObservedClient> {
        self.seen.clients.iter().filter(|client| {
            let is_revoked = client.certificate.as_ref().is_some_and(|one| self.is_revoked(one));
            let is_gone = client.connections == 0 && (self.has_expired(client) || self.has_pod_ended(client));
            !client.is_node && !is_revoked && !is_gone
        })
    }

    fn has_expired(&self, client: &ObservedClient) -> bool {
        client.certificate.as_ref().is_some_and(|one| one.not_after < self.now)
    }

    /// The entries of a CRL are not reported, but the handshakes that have failed because of them are.
    fn is_revoked(&self, certificate: &PresentedCertificate) -> bool {
        let is_same = |client: &&ObservedClient| client.certificate.as_ref() == Some(certificate);
        let last_served_at = || self.seen.clients.iter().filter(is_same).map(|client| client.last_handshake_at).max();
        let mut refusals = self.seen.failures.iter().filter(|one| one.certificate.as_ref() == Some(certificate));
        self.revoked.revokes(certificate, self.now)
            || refusals.any(|one| one.cause == FailureCause::Revoked && Some(one.last_failed_at) > last_served_at())
    }

    /// The key of a sidecar is gone with its pod. A pod of that name whose sidecar does not respond may still have it.
    fn has_pod_ended(&self, client: &ObservedClient) -> bool {
        let Some(certificate) = client.certificate.as_ref().filter(|one| one.is_for_pod()) else { return false };
        let may_have_key = |pod: &ApplicationPod| match &pod.status {
            Ok(status) => status.serials.contains(&certificate.serial),
            Err(_) => certificate.serial.pod() == Some(SerialNumber::of_pod(&pod.name)),
        };
        !self.pods.iter().any(may_have_key)
    }

    fn pod_with(&self, certificate: &PresentedCertificate) -> Option<(&str, &ClientSidecarStatus)> {
        let mut pods = self.pods.iter().filter_map(|pod| Some((pod.name.as_str(), pod.status.as_ref().ok()?)));
        pods.find(|(_, status)| status.serials.contains(&certificate.serial))
    }

    fn is_recent(&self, at: SystemTime) -> bool {
        self.now.duration_since(at).unwrap_or_default() < self.quiet_period
    }

    /// That no client is listed counts only if every node has watched for the whole quiet period.
    fn coverage_holds(&self) -> Vec<RotationHold> {
        let causes = match self.seen.complete_since() {
            Some(since) if self.is_recent(since) => {
                vec![format!(
                    "the nodes have been recording their clients only since {}, expected at least {}",
                    date(since),
                    span(self.quiet_period)
                )]
            }
            Some(_) => Vec::new(),
            None if self.seen.nodes.is_empty() => vec!["no node reports its clients".to_owned()],
            None => self.seen.gaps().iter().map(|gap| format!("no list of clients from {gap}")).collect(),
        };
        causes.into_iter().map(|cause| RotationHold::new(UNKNOWN_CLIENTS, cause)).collect()
    }
}

impl RotationHold {
    pub(crate) fn new(name: impl Into<String>, cause: impl Into<String>) -> Self {
        Self { name: name.into(), cause: cause.into(), needs: None }
    }
}

impl fmt::Display for RotationHold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name, self.cause)
    }
}

fn hold_for(client: &ObservedClient, cause: String) -> RotationHold {
    if is_of_pod(client) {
        return RotationHold::new(client.principal(), format!("{cause}; {RETIRED_HINT}"));
    }
    let needs = if client.certificate.is_some() { NeededFiles::Certificate } else { NeededFiles::Truststore };
    RotationHold { needs: Some(needs), ..RotationHold::new(client.principal(), cause) }
}

/// The certificate of a pod replaces none in a Secret, so it does not count.
fn last_seen_by_principal(clients: &[&ObservedClient]) -> BTreeMap<String, SystemTime> {
    let mut last_seen = BTreeMap::new();
    for client in clients.iter().filter(|client| !is_of_pod(client)) {
        let at = last_seen.entry(client.principal()).or_insert(client.last_seen_at);
        *at = client.last_seen_at.max(*at);
    }
    last_seen
}

fn is_of_pod(client: &ObservedClient) -> bool {
    client.certificate.as_ref().is_some_and(PresentedCertificate::is_for_pod)
}

/// Also true if it is unknown which anchor has verified the client's certificate.
fn needs_any(client: &ObservedClient, old: &AnchorFingerprints) -> bool {
    client.certificate.is_some() && client.anchors.iter().all(|anchor| old.contains(anchor))
}

fn is_from(client: &ObservedClient, status: &ClientSidecarStatus) -> bool {
    client.certificate.as_ref().is_some_and(|one| status.serials.contains(&one.serial))
}

fn has_left(status: &ClientSidecarStatus, old: &AnchorFingerprints) -> bool {
    status.leaf_anchors.iter().any(|anchor| !old.contains(anchor))
}

/// The addresses of a client, as the end of a sentence.
fn from(client: &ObservedClient) -> String {
    let addresses: BTreeSet<&str> = client.addresses.iter().map(|one| one.address.as_str()).collect();
    let more = if addresses.len() > MAX_ADDRESSES { " and others" } else { "" };
    let shown = Vec::from_iter(addresses.into_iter().take(MAX_ADDRESSES)).join(", ");
    if shown.is_empty() { shown } else { format!("; seen from {shown}{more}") }
}
