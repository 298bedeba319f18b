//! Certificate signing requests (PKCS#10): creates them for the agent's own key, and parses untrusted ones.
//!
//! The signer uses only the public key of a pod's request, because it takes the names from a trusted source. A request
//! with other content is a mistake or an attack, so it is refused instead of being reduced to its key.

use std::fmt;

use rcgen::{CertificateParams, DistinguishedName};
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::error::X509Error;
use x509_parser::prelude::FromDer;

use crate::base::{Reason, ReportedError, check_size};
use crate::pki::hostname::Host;
use crate::pki::key_kind::KeyKind;
use crate::pki::pem::PemLabel;
use crate::pki::private_key::PrivateKey;
use crate::pki::sign::SignError;
use crate::pki::{pem, sign};

/// A public key whose owner has proved the possession of the private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyOnlyRequest {
    public_key_info: Vec<u8>,
    kind: KeyKind,
}

/// A request with an RSA key of 8192 bits has 2.3 KiB as DER and 3.2 KiB as PEM.
pub const MAX_CSR_BYTES: usize = 16 * 1024;

impl KeyOnlyRequest {
    /// Parses the only request in a PEM text.
    pub fn from_pem(pem: &[u8]) -> Result<Self, ReportedError> {
        Self::from_der(&only_request(pem)?)
    }

    /// Parses a request, verifies that it is signed with its own key, and checks that it contains nothing else.
    pub fn from_der(der: &[u8]) -> Result<Self, ReportedError> {
        Self::parse(der, 0).map(|(key, _)| key)
    }

    /// As [`Self::from_pem`], but the subject must be a single common name, which is returned too.
    pub fn with_common_name(pem: &[u8]) -> Result<(Self, String), ReportedError> {
        let (key, name) = Self::parse(&only_request(pem)?, 1)?;
        let missing =
            || ReportedError::new(Reason::CsrContentNotAllowed, "the subject is not a common name, expected CN=NAME");
        Ok((key, name.ok_or_else(missing)?))
    }

    /// Returns the key and the common name. The subject may have at most `subject_parts` attributes.
    fn parse(der: &[u8], subject_parts: usize) -> Result<(Self, Option<String>), ReportedError> {
        check_size("request", der, MAX_CSR_BYTES, Reason::CsrTooLarge)?;
        let (rest, request) = X509CertificationRequest::from_der(der).map_err(malformed_csr)?;
        if !rest.is_empty() {
            return Err(malformed_csr(format!("it is followed by {} extra bytes", rest.len())));
        }
        let info = &request.certification_request_info;
        if info.subject.iter().count() > subject_parts || info.subject.iter_attributes().count() > subject_parts {
            return Err(extra_content(if subject_parts == 0 { "a subject" } else { "a subject with several parts" }));
        }
        if info.iter_attributes().next().is_some() {
            return Err(extra_content("extensions or attributes"));
        }
        request.verify_signature().map_err(|error| match error {
            // For example that of an ECDSA key on P-521.
            X509Error::SignatureUnsupportedAlgorithm => {
                let want = "use an ECDSA key on P-256 or P-384, or an RSA key";
                let message = format!("the signature algorithm of the request is not supported: {want}");
                ReportedError::new(Reason::KeyAlgorithmUnsupported, message)
            }
            _ => ReportedError::new(Reason::CsrSignatureInvalid, "the request is not signed with its own key"),
        })?;
        let key = &info.subject_pki;
        let name = info.subject.iter_common_name().find_map(|name| name.as_str().ok().map(str::to_owned));
        Ok((Self { public_key_info: key.raw.to_vec(), kind: KeyKind::of_public_key(key) }, name))
    }

    /// SubjectPublicKeyInfo in DER.
    pub fn public_key_info(&self) -> &[u8] {
        &self.public_key_info
    }

    pub fn kind(&self) -> &KeyKind {
        &self.kind
    }
}

/// The DER of the only request in a PEM text.
fn only_request(pem: &[u8]) -> Result<Vec<u8>, ReportedError> {
    check_size("request", pem, MAX_CSR_BYTES, Reason::CsrTooLarge)?;
    let mut found = pem::pem_blocks(pem).map_err(malformed_csr)?;
    found.retain(|block| block.label == PemLabel::CertificateRequest);
    let [request] = found.as_slice() else {
        let message = format!("found {} CERTIFICATE REQUEST blocks, expected one", found.len());
        return Err(ReportedError::new(Reason::CsrInvalid, message));
    };
    Ok(request.der.to_vec())
}

/// Creates a request, as PEM, that contains only the public key.
pub fn create_key_only_csr(key: &PrivateKey) -> Result<String, SignError> {
    create(key, DistinguishedName::new(), &[])
}

/// Creates a request, as PEM, with subject and hosts, for signers that take them from the request.
pub fn create_csr_with_names(key: &PrivateKey, common_name: &str, hosts: &[Host]) -> Result<String, SignError> {
    let subject = if common_name.is_empty() { DistinguishedName::new() } else { sign::common_name_only(common_name) };
    create(key, subject, hosts)
}

fn create(key: &PrivateKey, subject: DistinguishedName, hosts: &[Host]) -> Result<String, SignError> {
    let mut params = CertificateParams::default();
    params.distinguished_name = subject;
    params.subject_alt_names = sign::subject_alternative_names(hosts)?;
    Ok(params.serialize_request(&*sign::key_pair(key)?)?.pem()?)
}

fn extra_content(what: &str) -> ReportedError {
    let want = "expected only a public key and, for a client, its common name (the signer determines the rest)";
    ReportedError::new(Reason::CsrContentNotAllowed, format!("the request contains {what}, {want}"))
}

pub fn malformed_csr(what: impl fmt::Display) -> ReportedError {
    ReportedError::new(Reason::CsrInvalid, format!("not a PKCS#10 request: {what}"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rcgen::{BasicConstraints, IsCa};
    use rustls_pki_types::CertificateSigningRequestDer;
    use rustls_pki_types::pem::PemObject;

    use super::*;
    use crate::base::HasReason;
    use crate::pki::crypto::generate_key;
    use crate::pki::key_kind::KeyAlgorithm;

    fn refused(pem: &str) -> &'static str {
        KeyOnlyRequest::from_pem(pem.as_bytes()).unwrap_err().reason().name()
    }

    #[test]
    fn request_gives_the_key_and_its_kind() {
        for algorithm in [KeyAlgorithm::EcdsaP256, KeyAlgorithm::EcdsaP384, KeyAlgorithm::Rsa2048] {
            let key = generate_key(algorithm).unwrap();
            let read = KeyOnlyRequest::from_pem(create_key_only_csr(&key).unwrap().as_bytes()).unwrap();
            assert_eq!(*read.kind(), algorithm.kind());
            assert_eq!(read.public_key_info(), sign::public_key_info(&key).unwrap());
        }
    }

    #[test]
    fn requests_with_names_or_extensions_are_refused() {
        let key = generate_key(KeyAlgorithm::EcdsaP256).unwrap();
        let hosts: Vec<Host> = vec!["kafka-0.kafka".parse().unwrap()];
        assert_eq!(refused(&create_csr_with_names(&key, "kafka-node", &[]).unwrap()), "CsrContentNotAllowed");
        assert_eq!(refused(&create_csr_with_names(&key, "kafka-node", &hosts).unwrap()), "CsrContentNotAllowed");
        assert_eq!(refused(&create(&key, DistinguishedName::new(), &hosts).unwrap()), "CsrContentNotAllowed");
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pair = sign::key_pair(&key).unwrap();
        let pem = params.serialize_request(&*pair).unwrap().pem().unwrap();
        assert_eq!(refused(&pem), "CsrContentNotAllowed");
    }

    #[test]
    fn request_must_be_signed_with_its_own_key() {
        let [one, other] = [(); 2].map(|()| generate_key(KeyAlgorithm::EcdsaP256).unwrap());
        let der = |pem: &str| CertificateSigningRequestDer::from_pem_slice(pem.as_bytes()).unwrap().as_ref().to_vec();
        let point = |key: &PrivateKey| {
            let info = sign::public_key_info(key).unwrap();
            info[info.len() - 64..].to_vec()
        };
        let mut request = der(&create_key_only_csr(&one).unwrap());
        let at = request.windows(64).position(|bytes| bytes == point(&one)).unwrap();
        request[at..at + 64].copy_from_slice(&point(&other));
        assert_eq!(KeyOnlyRequest::from_der(&request).unwrap_err().reason().name(), "CsrSignatureInvalid");
        // The last byte of the OID ecdsa-with-SHA256; 4 is SHA512, which belongs to P-521.
        let algorithm = b"\x2a\x86\x48\xce\x3d\x04\x03\x02";
        let at = request.windows(algorithm.len()).position(|bytes| bytes == algorithm).unwrap();
        request[at + 7] = 4;
        assert_eq!(KeyOnlyRequest::from_der(&request).unwrap_err().reason().name(), "KeyAlgorithmUnsupported");
        let pem = create_key_only_csr(&one).unwrap();
        assert_eq!(refused(&format!("{pem}{pem}")), "CsrInvalid");
        assert_eq!(refused("hello"), "CsrInvalid");
        assert_eq!(refused(&"x".repeat(MAX_CSR_BYTES + 1)), "CsrTooLarge");
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(at in 0usize..200, byte in any::<u8>()) {
            let key = generate_key(KeyAlgorithm::EcdsaP256).unwrap();
            let pem = create_key_only_csr(&key).unwrap();
            let der = CertificateSigningRequestDer::from_pem_slice(pem.as_bytes()).unwrap();
            let mut bytes = der.as_ref().to_vec();
            let at = at % bytes.len();
            bytes[at] = byte;
            let _ = KeyOnlyRequest::from_der(&bytes);
            let _ = KeyOnlyRequest::from_der(&bytes[..at]);
        }
    }
}
