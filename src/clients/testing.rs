//! Clients and certificates for the tests of this module and of its users.

use std::time::{Duration, SystemTime};

use crate::base::reporting::BoundedText;
use crate::clients::certificate_id::PresentedCertificate;
use crate::clients::cluster_clients::{ClusterClients, CoverageGap};
use crate::clients::node_clients::{ClientAddress, FailedHandshakes, FailureCause, NodeClients, ObservedClient};
use crate::pki::{CertificateSerial, Fingerprint};

pub(crate) const DAY: u64 = 86_400;

pub(crate) fn at(seconds: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000 + seconds)
}

/// It is valid for 365 days from `at(0)` on.
pub(crate) fn certificate(subject: &str, serial: &str) -> PresentedCertificate {
    PresentedCertificate {
        subject: BoundedText::new(subject),
        issuer: BoundedText::new("CN=ca"),
        issuer_id: Fingerprint::of(b"ca"),
        serial: serial.parse().unwrap(),
        not_before: at(0),
        not_after: at(365 * DAY),
    }
}

pub(crate) fn client(certificate: &PresentedCertificate, connections: u32) -> ObservedClient {
    ObservedClient {
        listener: BoundedText::new("CLIENT"),
        certificate: Some(certificate.clone()),
        anchors: Vec::new(),
        tls_version: BoundedText::new("TLSv1.3"),
        connections,
        first_seen_at: at(0),
        last_handshake_at: at(0),
        last_seen_at: at(0),
        addresses: vec![ClientAddress { address: BoundedText::new("10.0.0.7"), last_handshake_at: at(0) }],
        lacks_engine: false,
        is_node: false,
        pods: Vec::new(),
    }
}

pub(crate) fn failure(certificate: &PresentedCertificate) -> FailedHandshakes {
    FailedHandshakes {
        listener: BoundedText::new("CLIENT"),
        cause: FailureCause::Expired,
        address: BoundedText::new("10.0.0.8"),
        certificate: Some(certificate.clone()),
        detail: BoundedText::new("validity check failed"),
        count: 1,
        last_failed_at: at(0),
        pods: Vec::new(),
    }
}

pub(crate) fn node(clients: Vec<ObservedClient>) -> NodeClients {
    NodeClients {
        listed_at: None,
        observing_since: at(0),
        omitted_connections: 0,
        node_certificates: Vec::new(),
        clients,
        failures: Vec::new(),
    }
}

/// The nodes are `kafka-0`, `kafka-1` and so on.
pub(crate) fn cluster(responses: Vec<Result<NodeClients, CoverageGap>>) -> ClusterClients {
    ClusterClients::merge((0..).map(|ordinal| BoundedText::new(format!("kafka-{ordinal}"))).zip(responses).collect())
}

/// A certificate that the signer has issued to this pod at this time.
pub(crate) fn stamped(subject: &str, pod: &str, seconds: u64) -> PresentedCertificate {
    certificate(subject, &CertificateSerial::from_random([7; 16]).stamped(pod, at(seconds)).hex())
}
