//! Certificates of nodes and CRLs for the tests of this module.

use rcgen::{CertificateRevocationList, CertificateRevocationListParams, Issuer, KeyIdMethod, RevokedCertParams};

use crate::base::reporting::BoundedText;
use crate::clients::testing::{DAY, at, certificate};
use crate::operations::access::revocation_report::NodeCertificate;
use crate::pki::testing::{TestCertificate, ca_params};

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
