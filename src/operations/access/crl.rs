//! Certificate revocation lists (RFC 5280) of other CAs: parsed, verified, and reduced to their serial numbers.
//!
//! Java's own check is not used. It either refuses all clients when a CRL is stale, or admits the revoked ones.

use std::fmt;
use std::time::SystemTime;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};
use x509_parser::extensions::ParsedExtension;
use x509_parser::oid_registry::{OID_X509_EXT_DELTA_CRL_INDICATOR, OID_X509_EXT_ISSUER_DISTRIBUTION_POINT};
use x509_parser::prelude::{CertificateRevocationList, FromDer, ReasonCode, RevokedCertificate};

use crate::base::reporting::{BoundedText, json_format};
use crate::base::{Reason, ReportedError, check_size};
use crate::clients::{SerialNumber, parsed, short_name};
use crate::pki::{Certificate, CrlBundle, CrlSigner, Fingerprint, find_crl_signer};

/// The content of a file in the setting `crls`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CrlFile {
    pub verified: Vec<Crl>,
    /// For each of the other CRLs, why its CA is not trusted.
    pub ignored: Vec<BoundedText>,
}

/// A CRL whose signature is verified.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Crl {
    pub issuer: BoundedText,
    /// SHA-256 of the issuer's name in DER.
    pub issuer_id: Fingerprint,
    /// That DER in base64, as the CA's certificate has it. A leaf may spell it otherwise.
    #[serde(default)]
    pub encoded_issuer: Option<String>,
    /// SHA-256 of its public key. A new CA can have the name of the old one.
    pub key_id: Fingerprint,
    /// SHA-256 of its issuing distribution point. A CA can divide its certificates among several CRLs.
    #[serde(default)]
    pub partition: Option<Fingerprint>,
    #[serde(with = "json_format")]
    pub this_update: SystemTime,
    #[serde(with = "json_format")]
    pub next_update: Option<SystemTime>,
    pub serials: Vec<SerialNumber>,
}

/// As much as a ConfigMap or a Secret holds: about 15,000 serial numbers in PEM.
const MAX_FILE_BYTES: usize = 1024 * 1024;

impl CrlFile {
    /// The file may also have the certificates of intermediate CAs, which count if they lead to one of `trusted`.
    pub fn parse(bytes: &[u8], trusted: &[Certificate]) -> Result<Self, ReportedError> {
        check_size("a file", bytes, MAX_FILE_BYTES, Reason::CrlInvalid)?;
        let bundle = CrlBundle::parse(bytes)?;
        let issuers = bundle.issuers(trusted);
        let mut file = Self::default();
        let mut mismatches = Vec::new();
        for der in &bundle.crls {
            let crl = parse_crl(der)?;
            match find_crl_signer(der, &crl, &issuers)? {
                CrlSigner::Trusted(signer) => file.verified.push(Crl::new(&crl, signer)?),
                CrlSigner::NotTrusted(cause) => file.ignored.push(BoundedText::new(cause)),
                CrlSigner::Mismatch(ca) => mismatches.push(short_name(ca.subject())),
            }
        }
        // Beside a CRL of the trusted key, one without a key identifier is that of a former key.
        for name in mismatches {
            if file.verified.iter().all(|crl| crl.issuer != name) {
                return Err(invalid(format!("the CRL is not signed by the trusted CA {name}")));
            }
            file.ignored.push(BoundedText::new(format!("a second CRL of {name} is not signed by a trusted key")));
        }
        let all = file.verified.clone();
        file.verified.retain(|crl| !all.iter().any(|other| other.replaces(crl)));
        Ok(file)
    }
}

impl Crl {
    fn new(crl: &CertificateRevocationList<'_>, signer: &Certificate) -> Result<Self, ReportedError> {
        let issuer = short_name(signer.subject());
        if !is_complete_and_direct(crl) {
            return Err(invalid(format!(
                "the CRL of {issuer} is a delta CRL or an indirect CRL, expected a complete CRL"
            )));
        }
        let ca = parsed(signer);
        let point = crl.extensions().iter().find(|extension| extension.oid == OID_X509_EXT_ISSUER_DISTRIBUTION_POINT);
        let is_revoked = |entry: &&RevokedCertificate<'_>| {
            entry.reason_code().is_none_or(|(_, code)| code != ReasonCode::RemoveFromCRL)
        };
        let entries = crl.iter_revoked_certificates().filter(is_revoked);
        Ok(Self {
            issuer,
            issuer_id: Fingerprint::of(ca.subject().as_raw()),
            encoded_issuer: Some(BASE64_STANDARD.encode(ca.subject().as_raw())),
            key_id: Fingerprint::of(signer.public_key()),
            partition: point.map(|extension| Fingerprint::of(extension.value)),
            this_update: crl.last_update().to_datetime().into(),
            next_update: crl.next_update().map(|time| time.to_datetime().into()),
            serials: entries.map(|entry| SerialNumber::from_der_content(entry.raw_serial())).collect(),
        })
    }

    pub(crate) fn has_same_signer(&self, other: &Self) -> bool {
        (self.issuer_id, self.key_id) == (other.issuer_id, other.key_id)
    }

    fn replaces(&self, other: &Self) -> bool {
        self.has_same_signer(other) && self.partition == other.partition && self.this_update > other.this_update
    }
}

fn parse_crl(der: &[u8]) -> Result<CertificateRevocationList<'_>, ReportedError> {
    let (rest, crl) =
        CertificateRevocationList::from_der(der).map_err(|error| invalid(format!("not a CRL: {error}")))?;
    if !rest.is_empty() {
        return Err(invalid(format!("{} bytes follow the CRL", rest.len())));
    }
    Ok(crl)
}

/// A delta CRL has only changes, and an indirect one has serial numbers of other issuers.
fn is_complete_and_direct(crl: &CertificateRevocationList<'_>) -> bool {
    crl.extensions().iter().all(|extension| match extension.parsed_extension() {
        ParsedExtension::IssuingDistributionPoint(point) => !point.indirect_crl,
        _ => extension.oid != OID_X509_EXT_DELTA_CRL_INDICATOR,
    })
}

fn invalid(message: impl fmt::Display) -> ReportedError {
    ReportedError::new(Reason::CrlInvalid, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::clients::testing::at;
    use crate::operations::access::testing::signed_crl;
    use crate::pki::certificate_pem;
    use crate::pki::testing::{ca_params, root};

    #[test]
    fn crls_in_der_and_pem_are_verified() {
        let (first, second) = (root("first"), root("second"));
        let trusted = [first.certificate.clone(), second.certificate.clone()];
        let crl = signed_crl(&first, "first", &[0x0a, 0xf0], 0);
        let of_der = CrlFile::parse(crl.der(), &trusted).unwrap();
        let [found] = of_der.verified.as_slice() else { panic!("{of_der:?}") };
        assert_eq!(Vec::from_iter(found.serials.iter().map(SerialNumber::as_str)), ["a", "f0"]);
        assert_eq!((found.issuer.as_str(), found.this_update), ("CN=first", at(0)));
        let both = format!("text\n{}{}", crl.pem().unwrap(), signed_crl(&second, "second", &[], 0).pem().unwrap());
        assert_eq!(CrlFile::parse(both.as_bytes(), &trusted).unwrap().verified.len(), 2);
        let partly = CrlFile::parse(both.as_bytes(), &trusted[..1]).unwrap();
        assert_eq!(partly.verified, of_der.verified);
        assert!(partly.ignored[0].as_str().starts_with("no trusted CA has the name CN=second:"), "{partly:?}");
    }

    #[test]
    fn intermediate_counts_only_below_a_trusted_ca() {
        let (trusted, other) = (root("root"), root("root"));
        for (parent, want) in [(&trusted, 1), (&other, 0)] {
            let issuer = parent.sign(ca_params("issuer"));
            let text = signed_crl(&issuer, "issuer", &[1], 0).pem().unwrap() + &certificate_pem(&issuer.certificate);
            let file = CrlFile::parse(text.as_bytes(), std::slice::from_ref(&trusted.certificate)).unwrap();
            assert_eq!((file.verified.len(), file.ignored.len()), (want, 1 - want));
        }
    }

    #[test]
    fn only_the_newest_crl_of_the_trusted_key_counts() {
        let ca = root("ca");
        let crls =
            [signed_crl(&root("ca"), "ca", &[1], 9), signed_crl(&ca, "ca", &[2], 1), signed_crl(&ca, "ca", &[3], 0)];
        let text = crls.map(|crl| crl.pem().unwrap()).concat();
        let file = CrlFile::parse(text.as_bytes(), std::slice::from_ref(&ca.certificate)).unwrap();
        assert_eq!(Vec::from_iter(file.verified.iter().flat_map(|crl| &crl.serials).map(SerialNumber::as_str)), ["2"]);
        assert_eq!(file.ignored, [BoundedText::new("the CRL of CN=ca is signed with an untrusted key of that CA")]);
    }

    #[test]
    fn forged_and_damaged_files_are_errors() {
        let ca = root("ca");
        let check = |bytes: &[u8], want: &str| {
            let error = CrlFile::parse(bytes, std::slice::from_ref(&ca.certificate)).unwrap_err();
            assert!(error.reason() == Reason::CrlInvalid && error.to_string().contains(want), "{error}; want {want}");
        };
        let crl = signed_crl(&ca, "ca", &[1], 0);
        let pem = crl.pem().unwrap();
        let mut forged = crl.der().to_vec();
        *forged.last_mut().unwrap() ^= 1;
        check(&forged, "not signed by the trusted CA CN=ca");
        check(b"", "no CRL");
        check(certificate_pem(&ca.certificate).as_bytes(), "no CRL");
        check(&[crl.der(), &b"x"[..]].concat(), "1 bytes follow");
        check(&crl.der()[..50], "not a CRL");
        check(pem.repeat(17).as_bytes(), "at most 16");
        check(&vec![b'\n'; MAX_FILE_BYTES + 1], "at most 1048576");
        for end in 1..pem.trim_end().len() {
            check(format!("{pem}{}", &pem[..end]).as_bytes(), "PEM block");
        }
    }
}
