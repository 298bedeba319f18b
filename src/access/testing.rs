//! Clients and certificates for the tests of this module and of its users.

use std::time::{Duration, SystemTime};

use rcgen::{CertificateRevocationList, CertificateRevocationListParams, Issuer, KeyIdMethod, RevokedCertParams};

use crate::access::certificate_id::{PresentedCertificate, SerialNumber};
use crate::access::cluster_clients::{ClusterClients, CoverageGap};
use crate::access::node_clients::{ClientAddress, FailedHandshakes, FailureCause, NodeClients, ObservedClient};
use crate::access::revocation_list::{Revocation, RevokedGroup};
use crate::access::revocation_report::NodeCertificate;
use crate::base::reporting::BoundedText;
use crate::pki::testing::{TestCertificate, ca_params};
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

/// The revocation of a certificate of `CN=shop`, at this time.
pub(crate) fn revocation(serial: &str, seconds: u64) -> Revocation {
    Revocation::of(&certificate("CN=shop", serial), at(seconds), &BoundedText::new("ann"))
}

/// A certificate that the signer has issued to this pod at this time.
pub(crate) fn stamped(subject: &str, pod: &str, seconds: u64) -> PresentedCertificate {
    certificate(subject, &CertificateSerial::from_random([7; 16]).stamped(pod, at(seconds)).hex())
}

/// The revocation of the certificates of `CN=shop` until this time.
pub(crate) fn subject_group(seconds: u64) -> Revocation {
    let serial = SerialNumber::of_subject(&BoundedText::new("CN=shop"));
    Revocation {
        group: Some(RevokedGroup { pod: None, issued_until: at(seconds) }),
        ..revocation(serial.as_str(), seconds)
    }
}

pub(crate) fn pod_group(pod: &str, seconds: u64) -> Revocation {
    let group = Some(RevokedGroup { pod: Some(BoundedText::new(pod)), issued_until: at(seconds) });
    let entry = revocation(SerialNumber::of_pod(pod).as_str(), seconds);
    Revocation { issuer_id: None, issuer: None, subject: None, group, ..entry }
}

/// Its subject is `CN=node`, and its issuer has the serial number `ca`.
pub(crate) fn node_certificate(serial: &str) -> NodeCertificate {
    NodeCertificate {
        name: BoundedText::new("node"),
        leaf: certificate("CN=node", serial),
        issuers: vec![certificate("CN=ca", "ca")],
        trusted_until: Some(at(3650 * DAY)),
    }
}

/// A CRL of the CA with this common name, from this time on for a day.
pub(crate) fn signed_crl(ca: &TestCertificate, name: &str, serials: &[u64], seconds: u64) -> CertificateRevocationList {
    let revoked = |serial: &u64| RevokedCertParams {
        serial_number: (*serial).into(),
        revocation_time: at(0).into(),
        reason_code: None,
        invalidity_date: None,
    };
    let params = CertificateRevocationListParams {
        this_update: at(seconds).into(),
        next_update: at(seconds + DAY).into(),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: serials.iter().map(revoked).collect(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    params.signed_by(&Issuer::new(ca_params(name), &ca.key_pair)).unwrap()
}
