//! Finds the nodes that the failed connections between nodes have in common.
//!
//! Each agent reports which peers it reaches by their advertised names. One faulty node fails many of these links: those
//! to it, those from it, or both. So the node with the most failed links is named, and then the one with the most of the
//! rest.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use crate::agent_api::AgentError;
use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorSeverity, NextCommand};
use crate::doctor::checks::agents::AgentReport;
use crate::doctor::checks::comparison::join_pods;
use crate::doctor::checks::pods;
use crate::doctor::checks::restart_advice::FROZEN_REMEDY;
use crate::health;
use crate::health::Snapshot;
use crate::kafka::NodeId;
use crate::quorum::{BrokerStatus, PeerLink, StopFinding};
use crate::workloads::ClusterPod;

struct LinkedNode<'a> {
    pod: &'a ClusterPod,
    /// `None` if its agent does not respond.
    snapshot: Option<&'a Snapshot>,
}

struct FailedLink<'a> {
    from: &'a LinkedNode<'a>,
    to: &'a LinkedNode<'a>,
    fault: LinkFault,
    detail: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LinkFault {
    /// The name leads to another address, or to none.
    Name,
    /// Packets do not arrive.
    Network,
    /// The target has a leaf of a CA that the source of the link does not trust.
    UnknownCa,
    /// The handshake fails, or the failure is of a newer release.
    Other,
    Refused,
    /// The port is open, and Kafka does not respond.
    Silent,
    /// Kafka responds now, but has failed repeatedly.
    Unstable,
    /// Kafka responds, but holds back commits.
    Stalled,
}

/// A NetworkPolicy takes some seconds to apply to the address of a new pod.
const NETWORK_SETUP: Duration = Duration::from_secs(15);

/// The usual configuration of CoreDNS caches the former address of a pod for 30 s.
const DNS_SETUP: Duration = Duration::from_secs(45);

/// `agents` have the order of `pods`. `node_ids` has the pods by their node ids, also those whose agents do not respond.
pub fn compare_links(
    pods: &[ClusterPod],
    agents: &[AgentReport],
    node_ids: &BTreeMap<NodeId, String>,
    now: SystemTime,
) -> Vec<DoctorFinding> {
    let mut nodes = BTreeMap::new();
    for (pod, agent) in pods.iter().zip(agents) {
        let node = LinkedNode { pod, snapshot: agent.status.as_ref().ok() };
        // Other findings explain a pod that stops or has no agent.
        let has_no_agent = matches!(agent.status, Err(AgentError::NotRunning(_) | AgentError::PortNotListening { .. }));
        if !has_no_agent && !node.is_stopping() {
            nodes.insert(pod.name(), node);
        }
    }
    let mut reports = Vec::new();
    for from in nodes.values() {
        let links = from.snapshot.into_iter().flat_map(|snapshot| &snapshot.peers);
        reports.extend(links.filter_map(|link| Some((from, nodes.get(node_ids.get(&link.node_id)?.as_str())?, link))));
    }
    // Behind a Service or a load balancer, no name leads to the address of its pod.
    let are_addresses_of_pods = reports.iter().any(|(_, to, link)| link.address.is_some_and(|one| to.has_address(one)));
    let mut reached = BTreeSet::new();
    let mut failed = Vec::new();
    for (from, to, link) in reports {
        let is_reported_by_target = link.has_reason(&[Reason::ListenerNotResponding, Reason::KafkaSlow]);
        // Unread offsets do not show a broken connection: the same agent has reached that node.
        if !is_reported_by_target
            && !link.has_reason(&[Reason::IsrNotObserved])
            && let Some(failure) = &link.failure
        {
            failed.push(FailedLink::new(from, to, link, failure, pods, are_addresses_of_pods));
        } else if link.address.is_some() {
            // A dedicated controller reaches only the agent of a dedicated broker, and reports no address.
            reached.insert(to.name());
        }
    }
    failed.retain(|link| !link.is_expected(now));
    let stalled = Vec::from_iter(failed.extract_if(.., |link| link.fault == LinkFault::Stalled));
    reached.extend(stalled.iter().map(|link| link.to.name()));

    let mut findings = Vec::from_iter(nodes.values().filter_map(|node| take_unstable(node, &mut failed)));
    for node in nodes.values().filter(|node| !reached.contains(node.name())) {
        findings.extend(take_failed_kafka(node, &mut failed));
    }
    while let Some(node) = most_suspect(&nodes, &failed, &reached, now) {
        let own: Vec<FailedLink<'_>> = failed.extract_if(.., |link| link.has_end(node)).collect();
        let has_other_ca = own.iter().all(|link| link.fault == LinkFault::UnknownCa);
        let finding = if has_other_ca { ca_finding(node, &own) } else { network_finding(node, &own, now) };

        let is_of_node = |other: &DoctorFinding| other.pod == finding.pod;
        let is_only_fault = findings.iter().all(is_of_node) && failed.is_empty() && own.len() > 1;
        let can_move = is_only_fault && finding.reason == Reason::NodeCutOff;
        let hint = if can_move { node.move_hint(pods) } else { None };
        findings.push(match hint {
            Some(hint) => finding.with_stop_advice(&hint),
            None => finding,
        });
    }

    // Any other fault of a node or a connection stalls replication too, and not only on that node.
    if findings.iter().all(|finding| finding.severity == DoctorSeverity::Warning) {
        findings.extend(stalled.iter().map(stall_finding));
    }
    findings
}

fn stall_finding(link: &FailedLink<'_>) -> DoctorFinding {
    let kafka = CheckedObject::of_pod(DoctorArea::Kafka, link.to.name(), "Kafka");
    let found =
        kafka.critical(Reason::ReplicationStalled, "this broker holds back commits, so writes with acks=all wait");
    found.with_evidence(&link.detail).with_next(NextCommand::PlanRestart)
}

/// Removes the links to a node that has failed repeatedly. If only one peer reports that, the fault may be its own.
fn take_unstable(node: &LinkedNode<'_>, failed: &mut Vec<FailedLink<'_>>) -> Option<DoctorFinding> {
    let reports = failed.iter().filter(|link| link.to.name() == node.name()).count();
    let own = Vec::from_iter(
        failed.extract_if(.., |link| link.to.name() == node.name() && link.fault == LinkFault::Unstable),
    );
    if own.is_empty() || reports < 2 {
        return None;
    }
    let kafka = CheckedObject::of_pod(DoctorArea::Kafka, node.name(), "Kafka");
    let found = kafka.warning(
        Reason::NodeUnstable,
        "Kafka has responded to its peers only intermittently, so they do not rely on this node",
    );
    Some(found.with_evidence_lines(evidence(&own)).with_next(NextCommand::Describe))
}

/// The finding if packets reach a node, and its Kafka responds to no peer. Removes the links to it from `failed`.
fn take_failed_kafka<'a>(node: &LinkedNode<'_>, failed: &mut Vec<FailedLink<'a>>) -> Option<DoctorFinding> {
    let incoming: Vec<LinkFault> =
        failed.iter().filter(|link| link.to.name() == node.name()).map(|link| link.fault).collect();
    let kafka = CheckedObject::of_pod(DoctorArea::Kafka, node.name(), "Kafka");
    // A single peer that gets no response may be cut off itself.
    let found = if incoming.len() > 1 && incoming.contains(&LinkFault::Silent) {
        let cause = "Kafka responds to none of its peers: the process hangs, or the network drops its packets";
        let found = kafka.critical(Reason::KafkaNotResponding, cause).with_evidence_lines(node.mtu_hint());
        found.with_stop_advice(FROZEN_REMEDY).with_next(NextCommand::PlanRestart)
    } else if incoming.contains(&LinkFault::Refused) {
        let cause = "Kafka does not accept connections from its peers: it has exited, or is starting";
        kafka.critical(Reason::KafkaNotRunning, cause).with_next(NextCommand::Describe)
    } else {
        return None;
    };
    let own: Vec<FailedLink<'a>> = failed.extract_if(.., |link| link.to.name() == node.name()).collect();
    Some(found.with_evidence_lines(evidence(&own)))
}

/// The node with the most failed links. Of the two ends of one link, it is the one that suffers from the failure. If
/// neither does, it is the target unless another peer reaches that.
fn most_suspect<'a>(
    nodes: &'a BTreeMap<&str, LinkedNode<'a>>,
    failed: &[FailedLink<'_>],
    reached: &BTreeSet<&str>,
    now: SystemTime,
) -> Option<&'a LinkedNode<'a>> {
    let ends = nodes.values().filter(|node| failed.iter().any(|link| link.has_end(node)));
    ends.max_by_key(|node| {
        let count = failed.iter().filter(|link| link.has_end(node)).count();
        let outgoing = failed.iter().filter(|link| link.from.name() == node.name()).count();
        let suffers = node.snapshot.is_none_or(|snapshot| !health::readyz(snapshot, now).passes());
        (count, suffers, !reached.contains(node.name()), outgoing)
    })
}

/// `links` are all to or from `node`.
fn network_finding(node: &LinkedNode<'_>, links: &[FailedLink<'_>], now: SystemTime) -> DoctorFinding {
    if let [FailedLink { from, to, fault: LinkFault::Silent, .. }] = links
        && node.snapshot.is_some_and(|snapshot| health::readyz(snapshot, now).passes())
    {
        let cause = format!("{} has not responded in time to the last query from {}", to.name(), from.name());
        let found = CheckedObject::of_pod(DoctorArea::Network, node.name(), "network")
            .warning(Reason::PeerNotResponding, cause);
        return found.with_evidence_lines(evidence(links)).with_next(NextCommand::Describe);
    }

    let sources = join_pods(links.iter().map(|link| link.from.name()).filter(|name| *name != node.name()));
    let targets = join_pods(links.iter().map(|link| link.to.name()).filter(|name| *name != node.name()));
    let is_name = links.iter().all(|link| link.fault == LinkFault::Name);
    let mut parts = Vec::new();
    if !sources.is_empty() {
        let fault = if is_name {
            "the pod's DNS name does not resolve to its address from"
        } else {
            "this node cannot be reached from"
        };
        parts.push(format!("{fault} {sources}"));
    }
    if !targets.is_empty() {
        let fault = if is_name {
            "in this pod, the DNS names of these peers do not resolve to their addresses:"
        } else {
            "this node cannot reach"
        };
        parts.push(format!("{fault} {targets}"));
    }
    let (part, reason) = if is_name { ("DNS", Reason::NodeAddressMismatch) } else { ("network", Reason::NodeCutOff) };
    let mut found =
        CheckedObject::of_pod(DoctorArea::Network, node.name(), part).critical(reason, parts.join(", and "));
    if node.snapshot.is_none() && !node.pod.machine().is_empty() {
        let machine = node.pod.machine();
        found = found.with_evidence(format_args!("its agent does not respond either; machine {machine} may be down"));
    }
    if links.iter().all(|link| link.fault == LinkFault::Silent) {
        found = found.with_evidence_lines(node.mtu_hint());
    }
    found.with_evidence_lines(evidence(links)).with_next(NextCommand::Describe)
}

/// `links` are all to or from `node`.
fn ca_finding(node: &LinkedNode<'_>, links: &[FailedLink<'_>]) -> DoctorFinding {
    let ends = BTreeMap::from_iter(links.iter().flat_map(|link| [link.from, link.to]).map(|end| (end.name(), end)));
    let mut pods_by_ca: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for end in ends.values() {
        for ca in end.issuers() {
            pods_by_ca.entry(ca).or_default().push(end.name());
        }
    }

    let peers = join_pods(ends.into_keys().filter(|name| *name != node.name()));
    let cause = format!(
        "this node has a different CA from {peers}; each node fetches the current CA from its source, so check that \
         all nodes get the same CA"
    );
    let found =
        CheckedObject::of_pod(DoctorArea::Certificates, node.name(), "CA").critical(Reason::IssuerNotTrusted, cause);
    let cas = pods_by_ca.into_iter().map(|(ca, pods)| format!("{}: {ca}", join_pods(pods)));
    found.with_evidence_lines(cas).with_evidence_lines(evidence(links)).with_next(NextCommand::Status)
}

/// A line for each target and failure, with the pods that report it.
fn evidence(links: &[FailedLink<'_>]) -> Vec<String> {
    let mut sources: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
    for link in links {
        sources.entry((link.to.name(), &link.detail)).or_default().push(link.from.name());
    }
    sources.into_iter().map(|((to, detail), from)| format!("from {} to {to}: {detail}", join_pods(from))).collect()
}

impl<'a> FailedLink<'a> {
    fn new(
        from: &'a LinkedNode<'a>,
        to: &'a LinkedNode<'a>,
        link: &PeerLink,
        failure: &StopFinding,
        pods: &[ClusterPod],
        are_addresses_of_pods: bool,
    ) -> Self {
        if let Some(address) = link.address.filter(|address| !to.has_address(*address)) {
            let owner = pods.iter().find(|pod| pod.ip().parse() == Ok(address));
            if are_addresses_of_pods || owner.is_some() {
                let owner = owner.map(|pod| format!(", the address of {}", pod.name())).unwrap_or_default();
                let detail = format!("the name resolves to {address}{owner}, expected {}", to.pod.ip());
                return Self { from, to, fault: LinkFault::Name, detail };
            }
        }
        let fault = match failure.reason.known() {
            Some(Reason::AgentNodeIdMismatch | Reason::DnsLookupFailed | Reason::PeerNameNotResolved) => {
                LinkFault::Name
            }
            Some(Reason::PeerUnreachable) => LinkFault::Network,
            Some(Reason::KafkaNotRunning | Reason::BrokerFenced) => LinkFault::Refused,
            Some(Reason::PeerNotResponding | Reason::BrokerFrozen) => LinkFault::Silent,
            Some(Reason::NodeUnstable) => LinkFault::Unstable,
            Some(Reason::ReplicationStalled) => LinkFault::Stalled,
            Some(Reason::IssuerNotTrusted) => LinkFault::UnknownCa,
            _ => LinkFault::Other,
        };
        Self { from, to, fault, detail: failure.message.clone() }
    }

    fn has_end(&self, node: &LinkedNode<'_>) -> bool {
        self.from.name() == node.name() || self.to.name() == node.name()
    }

    /// Whether every start of a pod has this failure for a while, or the failure says nothing about the connection.
    fn is_expected(&self, now: SystemTime) -> bool {
        if self.from.has_started_within(NETWORK_SETUP) {
            return true;
        }
        let is_ready = self.to.pod.not_ready_reason().is_none();
        match self.fault {
            LinkFault::Name => self.to.has_started_within(DNS_SETUP),
            LinkFault::Network | LinkFault::UnknownCa => self.to.has_started_within(NETWORK_SETUP),
            // An agent also reports a fenced peer in this way, which has a finding of its own.
            LinkFault::Refused => !is_ready || self.to.is_fenced(),
            LinkFault::Other | LinkFault::Silent | LinkFault::Unstable | LinkFault::Stalled => {
                !is_ready && pods::is_new(self.to.pod, now)
            }
        }
    }
}

impl LinkedNode<'_> {
    fn name(&self) -> &str {
        self.pod.name()
    }

    fn has_address(&self, address: IpAddr) -> bool {
        self.pod.ip().parse() == Ok(address)
    }

    /// A text for the CA of each certificate. It has the fingerprint, because a renewed CA often keeps its subject.
    fn issuers(&self) -> impl Iterator<Item = String> {
        self.snapshot.into_iter().flat_map(|snapshot| &snapshot.certificates).filter_map(|certificate| {
            let fingerprint = certificate.installed.as_ref()?.anchor?;
            let ca = certificate.trust.anchors.iter().find(|anchor| anchor.fingerprint == fingerprint)?;
            Some(format!(
                "certificate {} was issued by the CA {} ({})",
                certificate.name,
                ca.subject,
                fingerprint.short()
            ))
        })
    }

    /// For a node whose connections open, and then get no response.
    fn mtu_hint(&self) -> Option<&'static str> {
        let is_serving = self.snapshot?.broker.as_ref()?.status == BrokerStatus::Unfenced;
        is_serving.then_some(
            "the pod's own agent reaches Kafka, so the network may be dropping large packets; compare the MTU of its \
             machine with the other machines",
        )
    }

    /// A node that is cut off cannot tell that its peers work, so its agent refuses an eviction. A deletion keeps the disk.
    fn move_hint(&self, pods: &[ClusterPod]) -> Option<String> {
        let name = self.name();
        if self.snapshot.is_none() || pods.iter().any(|pod| pod.name() != name && pod.not_ready_reason().is_some()) {
            return None;
        }
        Some(format!(
            "the other nodes reach each other; to stop this pod although its agent refuses: kubectl cordon {} && \
             kubectl delete pod {name} -n {} --grace-period 30",
            self.pod.machine(),
            self.pod.metadata.namespace
        ))
    }

    fn is_fenced(&self) -> bool {
        let broker = self.snapshot.and_then(|snapshot| snapshot.broker.as_ref());
        broker.is_some_and(|broker| broker.status == BrokerStatus::Fenced)
    }

    fn is_stopping(&self) -> bool {
        let stop = self.snapshot.and_then(|snapshot| snapshot.stop.as_ref());
        self.pod.metadata.deletion_timestamp.is_some() || stop.is_some_and(|stop| stop.released_at.is_some())
    }

    fn has_started_within(&self, duration: Duration) -> bool {
        let Some(snapshot) = self.snapshot else { return false };
        let started_at = snapshot.clock_step.apply(snapshot.agent.started_at);
        snapshot.taken_at.duration_since(started_at).is_ok_and(|uptime| uptime < duration)
    }
}
