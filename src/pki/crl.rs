//! Files with certificate revocation lists, in every form in which trust anchors are read, and the CA that has signed one.

use std::fmt;

use x509_parser::extensions::ParsedExtension;
use x509_parser::prelude::CertificateRevocationList;

use crate::base::{Reason, ReportedError};
use crate::pki::ca_directory::openssl_canonical;
use crate::pki::certificate::Certificate;
use crate::pki::pem::{PemBlock, PemLabel};
use crate::pki::signature::{SignatureError, SignedObject, verify_signature};
use crate::pki::{chain, file_form, pem, subject};

#[derive(Debug, Default)]
pub struct CrlBundle {
    /// In DER, and at least one.
    pub crls: Vec<Vec<u8>>,
    /// Intermediate CAs that may have signed them.
    certificates: Vec<Certificate>,
}

/// What the trusted CAs say about a CRL.
#[derive(Debug)]
pub enum CrlSigner<'a> {
    Trusted(&'a Certificate),
    /// It is of another CA, or of another key of a CA. With the explanation.
    NotTrusted(String),
    /// The signature is not by this CA, which has the issuer's name. Nothing else tells that it is of another key.
    Mismatch(&'a Certificate),
}

/// Of CRLs and certificates in one file. Each may have to be verified with each of the others.
const MAX_OBJECTS: usize = 16;

/// The first byte of DER.
const SEQUENCE_TAG: u8 = 0x30;

impl CrlBundle {
    pub fn parse(file: &[u8]) -> Result<Self, ReportedError> {
        let mut bundle = Self::default();
        let blocks = blocks(file)?;
        for block in &blocks {
            let in_pkcs7 = file_form::pkcs7_crls(&block.der);
            let has_certificates = in_pkcs7.is_none() || file_form::pkcs7_certificates(&block.der).is_some();
            bundle.crls.extend(in_pkcs7.into_iter().flatten().map(<[u8]>::to_vec));
            match block.label {
                PemLabel::Crl => bundle.crls.push(block.der.to_vec()),
                PemLabel::Certificate | PemLabel::TrustedCertificate | PemLabel::Pkcs7 if has_certificates => {
                    bundle.certificates.extend(chain::certificates(std::slice::from_ref(block)).map_err(invalid)?);
                }
                PemLabel::Certificate | PemLabel::TrustedCertificate | PemLabel::Pkcs7 => {}
                PemLabel::CertificateRequest | PemLabel::PrivateKey(_) | PemLabel::Parameters => {
                    return Err(invalid(format!(
                        "line {}: a PEM block is neither a CRL nor a certificate",
                        block.line
                    )));
                }
            }
        }
        let count = bundle.crls.len() + bundle.certificates.len();
        if count > MAX_OBJECTS {
            return Err(invalid(format!("it has {count} CRLs and certificates, expected at most {MAX_OBJECTS}")));
        }
        if bundle.crls.is_empty() {
            return Err(invalid(pem::describe_missing("CRL", file, &blocks)));
        }
        Ok(bundle)
    }

    /// The `trusted` CAs, and those of the file that they have signed, directly or through others.
    pub fn issuers(&self, trusted: &[Certificate]) -> Vec<Certificate> {
        let mut issuers = trusted.to_vec();
        let mut candidates = self.certificates.clone();
        let is_issued_by = |candidate: &Certificate, ca: &Certificate| {
            candidate.is_ca() && candidate.names_as_issuer(ca) && verify_signature(candidate, ca).is_ok()
        };
        while let Some(index) = candidates.iter().position(|one| issuers.iter().any(|ca| is_issued_by(one, ca))) {
            issuers.push(candidates.swap_remove(index));
        }
        issuers
    }
}

/// `der` is the encoding of `crl`. It is an error if the CRL is of one of the `issuers`, and cannot be used.
pub fn find_crl_signer<'a>(
    der: &[u8],
    crl: &CertificateRevocationList<'_>,
    issuers: &'a [Certificate],
) -> Result<CrlSigner<'a>, ReportedError> {
    let signed = SignedObject {
        der,
        signed_part: crl.tbs_cert_list.as_ref(),
        signed_algorithm: &crl.tbs_cert_list.signature,
        algorithm: &crl.signature_algorithm,
        signature: &crl.signature_value.data,
    };
    let name = subject::render(crl.issuer());
    let canonical = openssl_canonical(crl.issuer());
    let mut found = Ok(CrlSigner::NotTrusted(format!(
        "no trusted CA has the name {name}: add the certificate of that CA to the same file"
    )));
    for ca in issuers.iter().filter(|ca| canonical.is_some() && openssl_canonical(ca.parsed().subject()) == canonical) {
        let unusable = |cause: &dyn fmt::Display| Err(invalid(format!("the CRL of {name} {cause}")));
        let result = match signed.verify(ca) {
            Ok(()) if may_sign_crls(ca) => return Ok(CrlSigner::Trusted(ca)),
            Ok(()) => unusable(&"is signed by a CA whose key usage lacks cRLSign"),
            Err(_) if names_other_key(crl, ca) => {
                Ok(CrlSigner::NotTrusted(format!("the CRL of {name} is signed with an untrusted key of that CA")))
            }
            Err(SignatureError::Invalid) => Ok(CrlSigner::Mismatch(ca)),
            Err(SignatureError::AlgorithmUnsupported(algorithm)) => {
                unusable(&format_args!("is signed with {algorithm}, expected RSA or ECDSA with SHA-256 or better"))
            }
            Err(SignatureError::IssuerKeyWeak(kind) | SignatureError::IssuerKeyUnsupported(kind)) => {
                unusable(&format_args!(
                    "cannot be verified: the CA's key is {kind}, expected RSA of 2048 bits or more, or ECDSA"
                ))
            }
        };
        // Of several CAs with that name, the one with the most specific cause counts.
        if matches!(found, Ok(CrlSigner::NotTrusted(_))) || result.is_err() {
            found = result;
        }
    }
    found
}

/// Values in DER get the label that they would have in PEM.
fn blocks(file: &[u8]) -> Result<Vec<PemBlock>, ReportedError> {
    let damaged = |cause: &str| invalid(format!("a PEM block is incomplete, damaged, or of another type: {cause}"));
    let blocks = pem::pem_blocks_with_crls(file).map_err(|cause| damaged(&cause))?;
    if !blocks.is_empty() && pem::ends_in_boundary(file) {
        return Err(damaged("the file ends in the middle of a BEGIN line"));
    }
    if !blocks.is_empty() || file.first() != Some(&SEQUENCE_TAG) || file_form::unreadable_form(file).is_some() {
        return Ok(blocks);
    }
    let block = |der: &[u8]| {
        let is_pkcs7 = file_form::pkcs7_crls(der).or_else(|| file_form::pkcs7_certificates(der)).is_some();
        let label = if is_pkcs7 || Certificate::from_der(der).is_ok() { PemLabel::Certificate } else { PemLabel::Crl };
        PemBlock { line: 1, label, der: der.to_vec().into() }
    };
    // The parser of CRLs tells what is wrong with a file that cannot be split.
    Ok(file_form::elements(file).unwrap_or_else(|| vec![file]).into_iter().map(block).collect())
}

fn may_sign_crls(ca: &Certificate) -> bool {
    ca.parsed().key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.crl_sign()))
}

/// Whether both have a key identifier, and these differ.
fn names_other_key(crl: &CertificateRevocationList<'_>, ca: &Certificate) -> bool {
    let of_crl = crl.extensions().iter().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(authority) => Some(authority.key_identifier.as_ref()?.0),
        _ => None,
    });
    of_crl.zip(ca.key_identifier()).is_some_and(|(of_crl, of_ca)| of_crl != of_ca)
}

fn invalid(message: impl fmt::Display) -> ReportedError {
    ReportedError::new(Reason::CrlInvalid, message)
}
