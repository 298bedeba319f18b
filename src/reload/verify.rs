//! Evaluates the handshakes with one listener: does it serve the new leaf, and if not, is the new leaf the cause?
//!
//! If Kafka is down, slow or still reloading, the renewal is tried again. The previous keystore is restored only if
//! the new leaf was presented and the handshake fails, or if the listener presents no certificate any more
//! ([`ListenerVerdict::NewLeafBroken`]). One such handshake is enough for this result. The caller waits for the
//! deadline before it acts on it, because a listener may briefly have the new leaf with the old trust anchors.

use std::fmt;

use rustls::Error as TlsError;

use crate::base::network::DialError;
use crate::base::{Reason, error_chain};
use crate::kafka::ConnectionError;
use crate::pki::{Fingerprint, PresentedCertificates};

/// The result of one handshake. A listener may present a leaf although the handshake fails, because the leaf has
/// expired or because the listener rejects the agent's own leaf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerHandshake {
    /// The leaf first; empty if the handshake ended before the listener presented it.
    pub presented: Vec<Fingerprint>,
    pub outcome: HandshakeOutcome,
}

/// How a handshake ended, with an error message for people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HandshakeOutcome {
    /// ApiVersions succeeded, so both sides have accepted the other's leaf.
    Succeeded,
    /// The listener presented a valid leaf, and rejected the agent's.
    ClientLeafRejected(String),
    /// The presented certificate is invalid: its dates, host name, issuer, or a key that does not belong to it.
    InvalidCertificate(String),
    /// The listener sent an alert before it presented a certificate.
    NoCertificate(String),
    /// The port refuses connections, so Kafka is not running.
    ConnectionRefused(String),
    /// The peer does not use TLS and Kafka's protocol, or the cause is not known.
    Unreachable(String),
    /// No response before the deadline.
    TimedOut(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpectedLeaf {
    pub leaf: Fingerprint,
    /// The certificates that must follow the leaf, in this order; more may follow. Empty if any chain is accepted.
    pub issuers: Vec<Fingerprint>,
    /// The leaf that the new one replaces, if known.
    pub previous: Option<Fingerprint>,
    /// Whether the listener trusts the issuer of the agent's leaf. Then a rejection means that the new leaf is broken.
    /// Otherwise only the leaf that the listener presents is evaluated.
    pub is_client_trusted: bool,
}

/// The result of all handshakes with one listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListenerVerdict {
    /// Every handshake succeeded and presented the new leaf.
    Served,
    PreviousLeaf(Fingerprint),
    /// Some handshakes presented the new leaf and some this one: the network threads reload one after another.
    MixedLeaves(Fingerprint),
    /// Neither the new leaf nor the previous one.
    UnknownLeaf(Fingerprint),
    /// The new leaf without the intermediates that were installed with it.
    OtherChain,
    /// The new leaf is presented but handshakes fail, or no certificate is presented.
    NewLeafBroken(String),
    /// The port refuses connections, so Kafka is not running.
    ConnectionRefused(String),
    Unreachable(String),
    TimedOut(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerReport {
    pub listener: String,
    pub want: Fingerprint,
    pub verdict: ListenerVerdict,
}

impl ListenerHandshake {
    /// `presented` is what the listener presented, also before an error.
    pub fn new(presented: &PresentedCertificates, response: Result<(), ConnectionError>) -> Self {
        let has_leaf = presented.leaf().is_some();
        let outcome = response.map_or_else(|error| failure(&error, has_leaf), |()| HandshakeOutcome::Succeeded);
        Self { presented: presented.fingerprints(), outcome }
    }
}

fn failure(error: &ConnectionError, has_leaf: bool) -> HandshakeOutcome {
    let message = error_chain(error);
    match (error, error.tls_error()) {
        (_, Some(TlsError::AlertReceived(_))) if has_leaf => HandshakeOutcome::ClientLeafRejected(message),
        (_, Some(TlsError::AlertReceived(_))) => HandshakeOutcome::NoCertificate(message),
        (_, Some(_)) if has_leaf => HandshakeOutcome::InvalidCertificate(message),
        (ConnectionError::Dial(DialError::ConnectionRefused { .. }), _) => HandshakeOutcome::ConnectionRefused(message),
        (
            ConnectionError::Dial(DialError::LookupTimedOut { .. } | DialError::ConnectTimedOut { .. })
            | ConnectionError::ResponseTimedOut { .. },
            _,
        ) => HandshakeOutcome::TimedOut(message),
        _ => HandshakeOutcome::Unreachable(message),
    }
}

/// The first listener that does not present the wanted leaf; `None` if all do.
pub fn first_not_served(reports: &[ListenerReport]) -> Option<&ListenerReport> {
    reports.iter().find(|report| report.verdict != ListenerVerdict::Served)
}

/// Combines handshakes in their order. No handshakes count as a timeout.
pub(crate) fn evaluate(wanted: &ExpectedLeaf, observations: &[ListenerHandshake]) -> ListenerVerdict {
    let verdicts = observations.iter().map(|handshake| evaluate_handshake(wanted, handshake));
    let none = || ListenerVerdict::TimedOut("the deadline passed before a handshake".to_owned());
    verdicts.reduce(combine).unwrap_or_else(none)
}

fn evaluate_handshake(wanted: &ExpectedLeaf, handshake: &ListenerHandshake) -> ListenerVerdict {
    let leaf = handshake.presented.first().copied();
    // An older leaf counts even if the handshake did not complete.
    if let Some(leaf) = leaf.filter(|leaf| *leaf != wanted.leaf) {
        let is_previous = Some(leaf) == wanted.previous;
        return if is_previous { ListenerVerdict::PreviousLeaf(leaf) } else { ListenerVerdict::UnknownLeaf(leaf) };
    }
    let is_presented = leaf.is_some();
    match &handshake.outcome {
        HandshakeOutcome::NoCertificate(error) => ListenerVerdict::NewLeafBroken(error.clone()),
        HandshakeOutcome::InvalidCertificate(error) if is_presented => ListenerVerdict::NewLeafBroken(error.clone()),
        HandshakeOutcome::ClientLeafRejected(error) if is_presented && wanted.is_client_trusted => {
            ListenerVerdict::NewLeafBroken(error.clone())
        }
        HandshakeOutcome::Succeeded | HandshakeOutcome::ClientLeafRejected(_) if is_presented => {
            let issuers = handshake.presented.get(1..).unwrap_or_default();
            if issuers.starts_with(&wanted.issuers) { ListenerVerdict::Served } else { ListenerVerdict::OtherChain }
        }
        HandshakeOutcome::Succeeded => ListenerVerdict::Unreachable("it responds without TLS".to_owned()),
        HandshakeOutcome::TimedOut(error) => ListenerVerdict::TimedOut(error.clone()),
        HandshakeOutcome::ConnectionRefused(error) => ListenerVerdict::ConnectionRefused(error.clone()),
        HandshakeOutcome::Unreachable(error)
        | HandshakeOutcome::ClientLeafRejected(error)
        | HandshakeOutcome::InvalidCertificate(error) => ListenerVerdict::Unreachable(error.clone()),
    }
}

/// The worse of two verdicts, or [`ListenerVerdict::MixedLeaves`] if only one of them has the new leaf.
fn combine(a: ListenerVerdict, b: ListenerVerdict) -> ListenerVerdict {
    let (worse, other) = if b.severity_and_reason() > a.severity_and_reason() { (b, a) } else { (a, b) };
    match worse {
        ListenerVerdict::PreviousLeaf(leaf) | ListenerVerdict::UnknownLeaf(leaf)
            if matches!(other, ListenerVerdict::Served | ListenerVerdict::OtherChain) =>
        {
            ListenerVerdict::MixedLeaves(leaf)
        }
        worse => worse,
    }
}

impl ListenerVerdict {
    pub fn reason(&self) -> Reason {
        self.severity_and_reason().1
    }

    /// The worst handshake decides.
    fn severity_and_reason(&self) -> (u8, Reason) {
        match self {
            Self::Served => (0, Reason::NewLeafPresented),
            Self::TimedOut(_) => (1, Reason::ListenerNotResponding),
            Self::ConnectionRefused(_) | Self::Unreachable(_) => (2, Reason::ListenerUnreachable),
            Self::OtherChain => (3, Reason::ChainMismatch),
            Self::PreviousLeaf(_) => (4, Reason::LeafOutdated),
            Self::UnknownLeaf(_) => (5, Reason::LeafUnexpected),
            Self::MixedLeaves(_) => (6, Reason::LeafReloadIncomplete),
            Self::NewLeafBroken(_) => (7, Reason::NewLeafHandshakeFailed),
        }
    }
}

impl fmt::Display for ListenerReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let want = self.want.short();
        write!(f, "listener {} ", self.listener)?;
        match &self.verdict {
            ListenerVerdict::Served => write!(f, "serves certificate {want}"),
            ListenerVerdict::PreviousLeaf(leaf) => {
                write!(f, "still presents certificate {}, expected {want}", leaf.short())
            }
            ListenerVerdict::MixedLeaves(leaf) => {
                write!(f, "presents certificate {} on some connections, expected {want}", leaf.short())
            }
            ListenerVerdict::UnknownLeaf(leaf) => {
                write!(f, "presents unknown certificate {}, expected {want}", leaf.short())
            }
            ListenerVerdict::OtherChain => {
                write!(f, "presents certificate {want} without the chain that was installed with it")
            }
            ListenerVerdict::NewLeafBroken(error) => write!(f, "has certificate {want}, but handshakes fail: {error}"),
            ListenerVerdict::ConnectionRefused(error) | ListenerVerdict::Unreachable(error) => {
                write!(f, "is unreachable, so certificate {want} is not verified: {error}")
            }
            ListenerVerdict::TimedOut(error) => write!(f, "did not present certificate {want} in time: {error}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(name: &str) -> Fingerprint {
        Fingerprint::of(name.as_bytes())
    }

    fn handshake(leaf: &str, outcome: HandshakeOutcome) -> ListenerHandshake {
        let presented = leaf.split_whitespace().map(of).collect();
        ListenerHandshake { presented, outcome }
    }

    fn wanted(is_client_trusted: bool) -> ExpectedLeaf {
        ExpectedLeaf { leaf: of("new"), issuers: vec![of("ca")], previous: Some(of("old")), is_client_trusted }
    }

    fn error() -> String {
        "so".to_owned()
    }

    #[test]
    fn only_a_failing_new_leaf_is_broken() {
        for (leaf, end, want) in [
            ("new ca", HandshakeOutcome::Succeeded, "NewLeafPresented"),
            ("new ca root", HandshakeOutcome::Succeeded, "NewLeafPresented"),
            ("new", HandshakeOutcome::Succeeded, "ChainMismatch"),
            ("new other", HandshakeOutcome::Succeeded, "ChainMismatch"),
            ("old ca", HandshakeOutcome::Succeeded, "LeafOutdated"),
            ("else ca", HandshakeOutcome::Succeeded, "LeafUnexpected"),
            ("", HandshakeOutcome::Succeeded, "ListenerUnreachable"),
            ("new ca", HandshakeOutcome::ClientLeafRejected(error()), "NewLeafHandshakeFailed"),
            ("new ca", HandshakeOutcome::InvalidCertificate(error()), "NewLeafHandshakeFailed"),
            ("", HandshakeOutcome::NoCertificate(error()), "NewLeafHandshakeFailed"),
            // An old leaf that has expired, or a listener that rejects the new one, still counts as the old leaf.
            ("old ca", HandshakeOutcome::ClientLeafRejected(error()), "LeafOutdated"),
            ("old ca", HandshakeOutcome::InvalidCertificate(error()), "LeafOutdated"),
            ("old ca", HandshakeOutcome::TimedOut(error()), "LeafOutdated"),
            ("else", HandshakeOutcome::InvalidCertificate(error()), "LeafUnexpected"),
            // Kafka is down or slow, whatever it has presented.
            ("new ca", HandshakeOutcome::TimedOut(error()), "ListenerNotResponding"),
            ("new ca", HandshakeOutcome::Unreachable(error()), "ListenerUnreachable"),
            ("", HandshakeOutcome::TimedOut(error()), "ListenerNotResponding"),
            ("", HandshakeOutcome::Unreachable(error()), "ListenerUnreachable"),
        ] {
            let verdict = evaluate(&wanted(true), &[handshake(leaf, end.clone())]);
            assert_eq!(verdict.reason().name(), want, "{leaf} {end:?}");
        }
    }

    #[test]
    fn listeners_of_other_cas_may_reject_the_agents_leaf() {
        for (end, want) in [
            (HandshakeOutcome::ClientLeafRejected(error()), "NewLeafPresented"),
            (HandshakeOutcome::InvalidCertificate(error()), "NewLeafHandshakeFailed"),
            (HandshakeOutcome::TimedOut(error()), "ListenerNotResponding"),
        ] {
            let verdict = evaluate(&wanted(false), &[handshake("new ca", end.clone())]);
            assert_eq!(verdict.reason().name(), want, "{end:?}");
        }
    }

    #[test]
    fn worst_handshake_decides() {
        let new = || handshake("new ca", HandshakeOutcome::Succeeded);
        let old = || handshake("old ca", HandshakeOutcome::Succeeded);
        let slow = || handshake("", HandshakeOutcome::TimedOut(error()));
        for (observations, want) in [
            (vec![new(), new(), new()], "NewLeafPresented"),
            (vec![old(), old()], "LeafOutdated"),
            (vec![new(), old(), new()], "LeafReloadIncomplete"),
            (vec![old(), new()], "LeafReloadIncomplete"),
            (vec![new(), handshake("else", HandshakeOutcome::Succeeded)], "LeafReloadIncomplete"),
            (vec![old(), handshake("else", HandshakeOutcome::Succeeded)], "LeafUnexpected"),
            (vec![new(), slow()], "ListenerNotResponding"),
            (vec![old(), slow()], "LeafOutdated"),
            (vec![new(), handshake("", HandshakeOutcome::Unreachable(error()))], "ListenerUnreachable"),
            (
                vec![new(), old(), handshake("new ca", HandshakeOutcome::InvalidCertificate(error()))],
                "NewLeafHandshakeFailed",
            ),
            (vec![], "ListenerNotResponding"),
        ] {
            let verdict = evaluate(&wanted(true), &observations);
            assert_eq!(verdict.reason().name(), want, "{observations:?}");
        }
    }

    #[test]
    fn reports_name_the_listener_and_both_leaves() {
        let (old, new) = (of("old").short(), of("new").short());
        for (verdict, want) in [
            (ListenerVerdict::Served, format!("listener INTERNAL serves certificate {new}")),
            (
                ListenerVerdict::PreviousLeaf(of("old")),
                format!("listener INTERNAL still presents certificate {old}, expected {new}"),
            ),
            (
                ListenerVerdict::MixedLeaves(of("old")),
                format!("listener INTERNAL presents certificate {old} on some connections, expected {new}"),
            ),
            (
                ListenerVerdict::UnknownLeaf(of("old")),
                format!("listener INTERNAL presents unknown certificate {old}, expected {new}"),
            ),
            (
                ListenerVerdict::OtherChain,
                format!("listener INTERNAL presents certificate {new} without the chain that was installed with it"),
            ),
            (
                ListenerVerdict::NewLeafBroken(error()),
                format!("listener INTERNAL has certificate {new}, but handshakes fail: so"),
            ),
            (
                ListenerVerdict::Unreachable(error()),
                format!("listener INTERNAL is unreachable, so certificate {new} is not verified: so"),
            ),
            (
                ListenerVerdict::TimedOut(error()),
                format!("listener INTERNAL did not present certificate {new} in time: so"),
            ),
        ] {
            let report = ListenerReport { listener: "INTERNAL".to_owned(), want: of("new"), verdict };
            assert_eq!(report.to_string(), want);
        }
    }
}
