//! Evaluates the handshakes with all listeners: whether Kafka runs and responds, and whether its leaf is valid for
//! its peers.
//!
//! Each cause results in one finding. If all listeners of a node refuse connections, its Kafka is not running. If one
//! side rejects the other's leaf, either the leaf is wrong or the truststore. The node with more rejections is taken
//! as the cause.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorSeverity, NextCommand};
use crate::doctor::checks::stores::describe_leaf;
use crate::pki::{Certificate, Fingerprint};
use crate::reload::{HandshakeOutcome, ListenerHandshake};

/// The result of one handshake, with a listener of another node or of the same one.
#[derive(Debug, Clone)]
pub(crate) struct HandshakeResult {
    /// The pod that made the handshake, with its own leaf and trust anchors.
    pub client_pod: String,
    pub pod: String,
    pub listener: String,
    pub observation: ListenerHandshake,
    /// The presented leaf, if it could be read.
    pub leaf: Option<Certificate>,
    /// The leaf that is installed on the listener's node, if its files can be read.
    pub installed_leaf: Option<Fingerprint>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ListenerFinding {
    ConnectionRefused,
    NoResponse,
    Unreachable,
    NoLeafPresented,
    LeafExpired,
    LeafNotYetValid,
    LeafInvalid,
    ClientRejected,
    OldLeafPresented,
}

/// A failed handshake, with what failed and a message.
type HandshakeFinding<'a> = (&'a HandshakeResult, ListenerFinding, String);

/// Handshakes with the same cause, each with a message. The key has the affected pod, and whether that is the pod that
/// made the handshakes. Each group results in one finding.
type HandshakeGroups<'a> = BTreeMap<(&'a str, ListenerFinding, bool), Vec<(&'a HandshakeResult, &'a str)>>;

pub(crate) fn evaluate(all: &[HandshakeResult], now: SystemTime) -> Vec<DoctorFinding> {
    let failed: Vec<HandshakeFinding<'_>> = all.iter().filter_map(|one| failure(one, now)).collect();
    let mut groups = HandshakeGroups::new();
    for (one, kind, message) in &failed {
        let is_rejection = matches!(kind, ListenerFinding::LeafInvalid | ListenerFinding::ClientRejected);
        let is_client_fault = is_rejection
            && is_caused_by_client(one, *kind, &failed)
            && (*kind == ListenerFinding::ClientRejected || may_be_truststore(one, all));
        let pod = if is_client_fault { &one.client_pod } else { &one.pod };
        groups.entry((pod, *kind, is_client_fault)).or_default().push((one, message));
    }
    groups.into_iter().map(|(group, handshakes)| group_finding(all, group, &handshakes)).collect()
}

/// Whether any listener of a node responds.
pub(crate) fn is_running(all: &[HandshakeResult], pod: &str) -> bool {
    all.iter().filter(|one| one.pod == pod).any(has_responded)
}

/// Whether a listener was checked and did not respond. Its name is compared case-insensitively.
pub(crate) fn is_closed(all: &[HandshakeResult], pod: &str, listener: &str) -> bool {
    let of_listener = || all.iter().filter(|one| one.pod == pod && one.listener.eq_ignore_ascii_case(listener));
    of_listener().count() > 0 && !of_listener().any(has_responded)
}

fn has_responded(one: &HandshakeResult) -> bool {
    use HandshakeOutcome::{ConnectionRefused, TimedOut, Unreachable};
    !matches!(one.observation.outcome, ConnectionRefused(_) | Unreachable(_) | TimedOut(_))
}

fn failure(one: &HandshakeResult, now: SystemTime) -> Option<HandshakeFinding<'_>> {
    let (kind, message) = match &one.observation.outcome {
        HandshakeOutcome::ConnectionRefused(message) => (ListenerFinding::ConnectionRefused, message),
        HandshakeOutcome::TimedOut(message) => (ListenerFinding::NoResponse, message),
        HandshakeOutcome::Unreachable(message) => (ListenerFinding::Unreachable, message),
        HandshakeOutcome::NoCertificate(message) => (ListenerFinding::NoLeafPresented, message),
        HandshakeOutcome::ClientLeafRejected(message) => (ListenerFinding::ClientRejected, message),
        HandshakeOutcome::InvalidCertificate(message) => match &one.leaf {
            Some(leaf) if leaf.not_after() < now => (ListenerFinding::LeafExpired, message),
            Some(leaf) if now < leaf.not_before() => (ListenerFinding::LeafNotYetValid, message),
            Some(_) | None => (ListenerFinding::LeafInvalid, message),
        },
        HandshakeOutcome::Succeeded => {
            let presented = one.observation.presented.first()?;
            let installed = one.installed_leaf.filter(|installed| installed != presented)?;
            let message = format!(
                "the listener presents certificate {}, but certificate {} is installed",
                presented.short(),
                installed.short()
            );
            return Some((one, ListenerFinding::OldLeafPresented, message));
        }
    };
    Some((one, kind, message.clone()))
}

/// Whether handshakes of this kind fail between the client and more nodes than between the listener's node and clients.
fn is_caused_by_client(one: &HandshakeResult, kind: ListenerFinding, failed: &[HandshakeFinding<'_>]) -> bool {
    let same_kind = || failed.iter().filter(|(_, other, _)| *other == kind).map(|(other, _, _)| *other);
    let nodes = same_kind().filter(|other| other.client_pod == one.client_pod).map(|other| &other.pod);
    let clients = same_kind().filter(|other| other.pod == one.pod).map(|other| &other.client_pod);
    BTreeSet::from_iter(nodes).len() > BTreeSet::from_iter(clients).len()
}

/// Whether the client's truststore can be the cause of invalid leaves. A doctor in a pod has no other client to compare
/// with. Then a truststore that accepts some leaf is taken as correct.
fn may_be_truststore(one: &HandshakeResult, all: &[HandshakeResult]) -> bool {
    let accepts_leaf = |other: &HandshakeResult| {
        let ListenerHandshake { presented, outcome } = &other.observation;
        let is_accepted = matches!(outcome, HandshakeOutcome::Succeeded | HandshakeOutcome::ClientLeafRejected(_));
        is_accepted && !presented.is_empty()
    };
    all.iter().any(|other| other.client_pod != one.client_pod) || !all.iter().any(accepts_leaf)
}

fn group_finding(
    all: &[HandshakeResult],
    (pod, kind, is_client_fault): (&str, ListenerFinding, bool),
    handshakes: &[(&HandshakeResult, &str)],
) -> DoctorFinding {
    let names: BTreeSet<&str> = handshakes.iter().map(|(one, _)| one.listener.as_str()).collect();
    let of_pod: BTreeSet<&str> = all.iter().filter(|one| one.pod == pod).map(|one| one.listener.as_str()).collect();
    let is_whole_node = !is_client_fault && names == of_pod;
    let subject = match (is_client_fault, is_whole_node) {
        (true, _) if kind == ListenerFinding::LeafInvalid => "truststore".to_owned(),
        (true, _) => "certificate".to_owned(),
        (false, true) => "Kafka".to_owned(),
        (false, false) if names.len() == 1 => format!("listener {}", join_names(&names)),
        (false, false) => format!("listeners {}", join_names(&names)),
    };
    let (reason, cause) = kind.reason_and_cause(is_client_fault, is_whole_node);
    let is_warning = kind == ListenerFinding::OldLeafPresented;
    let severity = if is_warning { DoctorSeverity::Warning } else { DoctorSeverity::Critical };
    let leaves: BTreeSet<String> = handshakes.iter().flat_map(|(one, _)| &one.leaf).map(describe_leaf).collect();
    let found = CheckedObject::of_pod(DoctorArea::Kafka, pod, subject).finding(severity, reason, cause);
    found.with_evidence_lines(leaves).with_evidence_lines(evidence(handshakes)).with_next(kind.next_command())
}

impl ListenerFinding {
    fn reason_and_cause(self, is_client_fault: bool, is_whole_node: bool) -> (Reason, &'static str) {
        match self {
            Self::ConnectionRefused if is_whole_node => {
                (Reason::KafkaNotRunning, "Kafka is not running: all its listeners refuse connections")
            }
            Self::ConnectionRefused => (
                Reason::ListenerUnreachable,
                "the listener refuses connections, but the node's other listeners accept them",
            ),
            Self::NoResponse if is_whole_node => (
                Reason::KafkaNotResponding,
                "Kafka does not respond on any listener: the process hangs, or the network drops its packets",
            ),
            Self::NoResponse => (
                Reason::ListenerNotResponding,
                "the listener does not respond in time, but the node's other listeners do",
            ),
            Self::Unreachable => (Reason::ListenerUnreachable, "the listener is unreachable, or closes the connection"),
            Self::NoLeafPresented => (
                Reason::LeafNotPresented,
                "the listener aborts the handshake without presenting a certificate: it has no usable certificate",
            ),
            Self::LeafExpired => (Reason::LeafExpired, "the presented certificate has expired"),
            Self::LeafNotYetValid => (
                Reason::LeafNotYetValid,
                "the presented certificate is not valid yet: this machine's clock is behind, or the issuer's clock is \
                 ahead",
            ),
            Self::LeafInvalid if !is_client_fault => (
                Reason::LeafInvalid,
                "the presented certificate is not valid, or the truststore of the client lacks its CA",
            ),
            Self::ClientRejected if is_client_fault => {
                (Reason::LeafRejected, "the other nodes reject the certificate that this node presents as a client")
            }
            Self::LeafInvalid | Self::ClientRejected => (
                Reason::TruststoreMismatch,
                "the node rejects certificates that other nodes accept: its truststore differs",
            ),
            Self::OldLeafPresented => (
                Reason::LeafOutdated,
                "the presented certificate is not the installed one: Kafka has not reloaded its keystore",
            ),
        }
    }

    fn next_command(self) -> NextCommand {
        match self {
            Self::ConnectionRefused => NextCommand::Doctor,
            Self::NoResponse | Self::Unreachable => NextCommand::Describe,
            Self::NoLeafPresented | Self::LeafExpired | Self::OldLeafPresented => NextCommand::Renew,
            Self::LeafNotYetValid => NextCommand::Date,
            Self::LeafInvalid | Self::ClientRejected => NextCommand::Status,
        }
    }
}

/// A line for each listener and message, with the pods that made the handshakes.
fn evidence(handshakes: &[(&HandshakeResult, &str)]) -> Vec<String> {
    let mut lines: BTreeMap<(&str, &str, &str), BTreeSet<&str>> = BTreeMap::new();
    for (one, message) in handshakes {
        lines.entry((&one.pod, &one.listener, message)).or_default().insert(&one.client_pod);
    }
    let line = |((pod, listener, message), by): ((&str, &str, &str), BTreeSet<&str>)| {
        format!("listener {listener} of {pod}: {message}, observed by {}", join_names(&by))
    };
    lines.into_iter().map(line).collect()
}

fn join_names(names: &BTreeSet<&str>) -> String {
    names.iter().copied().collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::testing;

    /// Handshakes between nodes 0, 1 and 2, each with listeners A and B. `end` returns the results.
    fn handshakes(end: impl Fn(&str, &str, &str) -> HandshakeOutcome) -> Vec<HandshakeResult> {
        let pods = ["demo-0", "demo-1", "demo-2"];
        let mut all = Vec::new();
        for by in pods {
            for pod in pods {
                for listener in ["A", "B"] {
                    let end = end(by, pod, listener);
                    let observed = ListenerHandshake { presented: vec![Fingerprint::of(pod.as_bytes())], outcome: end };
                    let (by, pod, listener) = (by.to_owned(), pod.to_owned(), listener.to_owned());
                    all.push(HandshakeResult {
                        client_pod: by,
                        pod,
                        listener,
                        observation: observed,
                        leaf: None,
                        installed_leaf: None,
                    });
                }
            }
        }
        all
    }

    fn check(all: &[HandshakeResult], want: &[(&str, &str)]) {
        let findings = evaluate(all, testing::now());
        let got: Vec<_> = findings.iter().map(|one| (one.subject.as_str(), one.reason.as_str())).collect();
        assert_eq!(got, want);
    }

    fn message() -> String {
        "refused".to_owned()
    }

    #[test]
    fn each_cause_is_one_finding() {
        check(&handshakes(|_, _, _| HandshakeOutcome::Succeeded), &[]);
        let down = handshakes(|_, pod, _| {
            if pod == "demo-1" { HandshakeOutcome::ConnectionRefused(message()) } else { HandshakeOutcome::Succeeded }
        });
        check(&down, &[("demo-1: Kafka", "KafkaNotRunning")]);
        assert_eq!((is_running(&down, "demo-1"), is_running(&down, "demo-0")), (false, true));
        assert_eq!((is_closed(&down, "demo-1", "a"), is_closed(&down, "demo-0", "a")), (true, false));
        assert!(!is_closed(&down, "demo-1", "elsewhere"));
        check(
            &handshakes(|_, pod, listener| match (pod, listener) {
                ("demo-1", "B") => HandshakeOutcome::ConnectionRefused(message()),
                ("demo-2", _) => HandshakeOutcome::TimedOut(message()),
                _ => HandshakeOutcome::Succeeded,
            }),
            &[("demo-1: listener B", "ListenerUnreachable"), ("demo-2: Kafka", "KafkaNotResponding")],
        );
        let nothing = handshakes(|_, pod, _| {
            if pod == "demo-0" { HandshakeOutcome::NoCertificate(message()) } else { HandshakeOutcome::Succeeded }
        });
        check(&nothing, &[("demo-0: Kafka", "LeafNotPresented")]);
    }

    #[test]
    fn evidence_lists_each_listener_once() {
        let down = handshakes(|_, pod, _| {
            if pod == "demo-1" { HandshakeOutcome::ConnectionRefused(message()) } else { HandshakeOutcome::Succeeded }
        });
        let evidence: Vec<_> = evaluate(&down, testing::now()).remove(0).evidence;
        let evidence: Vec<&str> = evidence.iter().map(|line| line.as_str()).collect();
        assert_eq!(
            evidence,
            [
                "listener A of demo-1: refused, observed by demo-0, demo-1, demo-2",
                "listener B of demo-1: refused, observed by demo-0, demo-1, demo-2"
            ]
        );
    }

    #[test]
    fn node_with_more_rejections_is_the_cause() {
        let leaf = handshakes(|by, pod, _| {
            if by == "demo-2" && pod != "demo-2" {
                HandshakeOutcome::ClientLeafRejected(message())
            } else {
                HandshakeOutcome::Succeeded
            }
        });
        check(&leaf, &[("demo-2: certificate", "LeafRejected")]);
        let trust = handshakes(|by, pod, listener| {
            if pod == "demo-2" && by != "demo-2" && listener == "A" {
                HandshakeOutcome::ClientLeafRejected(message())
            } else {
                HandshakeOutcome::Succeeded
            }
        });
        check(&trust, &[("demo-2: listener A", "TruststoreMismatch")]);
        // As a client it rejects all leaves, also its own.
        let trust = handshakes(|by, pod, _| match (by, pod) {
            ("demo-2", _) => HandshakeOutcome::InvalidCertificate(message()),
            (_, "demo-2") => HandshakeOutcome::ClientLeafRejected(message()),
            _ => HandshakeOutcome::Succeeded,
        });
        check(&trust, &[("demo-2: truststore", "TruststoreMismatch"), ("demo-2: Kafka", "TruststoreMismatch")]);
    }

    #[test]
    fn single_client_that_accepts_a_leaf_is_not_the_cause() {
        let from_one = |accepted: &str| {
            let mut all = handshakes(|_, pod, _| {
                if pod == accepted {
                    HandshakeOutcome::Succeeded
                } else {
                    HandshakeOutcome::InvalidCertificate(message())
                }
            });
            all.retain(|one| one.client_pod == "demo-0");
            all
        };
        check(&from_one("demo-0"), &[("demo-1: Kafka", "LeafInvalid"), ("demo-2: Kafka", "LeafInvalid")]);
        check(&from_one("none"), &[("demo-0: truststore", "TruststoreMismatch")]);
    }

    #[test]
    fn invalid_leaf_is_explained_by_its_dates() {
        let ca = testing::root("ca");
        let leaf_of = |from_days: u64, until_days: u64| {
            let mut params = testing::leaf_params("node", &["a"]);
            let start = testing::now() - testing::days(10);
            params.not_before = (start + testing::days(from_days)).into();
            params.not_after = (start + testing::days(until_days)).into();
            ca.sign(params).certificate
        };
        for (leaf, want) in [
            (Some(leaf_of(1, 9)), "LeafExpired"),
            (Some(leaf_of(11, 20)), "LeafNotYetValid"),
            (Some(leaf_of(1, 20)), "LeafInvalid"),
            (None, "LeafInvalid"),
        ] {
            let mut all = handshakes(|_, pod, _| {
                if pod == "demo-1" {
                    HandshakeOutcome::InvalidCertificate(message())
                } else {
                    HandshakeOutcome::Succeeded
                }
            });
            all.iter_mut().for_each(|one| one.leaf.clone_from(&leaf));
            check(&all, &[("demo-1: Kafka", want)]);
        }
    }

    #[test]
    fn old_leaf_means_kafka_has_not_reloaded() {
        let mut all = handshakes(|_, _, _| HandshakeOutcome::Succeeded);
        all.iter_mut().for_each(|one| one.installed_leaf = Some(Fingerprint::of(b"demo-0")));
        all.retain(|one| one.pod != "demo-2");
        check(&all, &[("demo-1: Kafka", "LeafOutdated")]);
    }
}
