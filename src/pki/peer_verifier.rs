//! Verifies a Kafka listener or another agent in a handshake, by the same rules as the preflight check.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, PeerMisbehaved, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use crate::base::{HasReason, Reason};
use crate::pki::certificate::{Certificate, ExtendedKeyUsage};
use crate::pki::hostname::Host;
use crate::pki::path::{ChainVerifyError, verify_chain};
use crate::pki::signature::is_signed_by;

#[derive(Debug)]
pub(crate) struct PeerVerifier {
    pub(crate) anchors: Vec<Certificate>,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let leaf = parse(end_entity)?;
        let intermediates: Vec<Certificate> = intermediates.iter().map(parse).collect::<Result<_, _>>()?;
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(now.as_secs());
        verify_chain(&leaf, &intermediates, &self.anchors, now, Some(ExtendedKeyUsage::ServerAuth))
            .map_err(rustls_error)?;
        let host = match server_name {
            ServerName::IpAddress(address) => Host::Address((*address).into()),
            name => Host::Name(name.to_str().trim_end_matches('.').to_ascii_lowercase()),
        };
        if !host.is_covered_by(&leaf) {
            let expected = server_name.to_owned();
            return Err(CertificateError::NotValidForNameContext { expected, presented: leaf.host_names() }.into());
        }
        Ok(ServerCertVerified::assertion())
    }

    // The functions of rustls that take a certificate would parse it with webpki, so both get only its key.
    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let offered = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signature.scheme);
        let (_, algorithms) = offered.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
        if is_signed_by(&parse(certificate)?.public_key_info(), algorithms, message, signature.signature()) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = parse(certificate)?.public_key_info();
        verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Whether a handshake has failed because no trust anchor has signed the server's chain. One may have the issuer's name.
pub fn is_unknown_ca(error: &Error) -> bool {
    let Error::Other(OtherError(cause)) = error else { return *error == CertificateError::UnknownIssuer.into() };
    cause.downcast_ref::<ChainVerifyError>().is_some_and(|cause| cause.reason() == Reason::ChainSignatureInvalid)
}

fn parse(der: &CertificateDer<'_>) -> Result<Certificate, Error> {
    Certificate::from_der(der).map_err(|_| CertificateError::BadEncoding.into())
}

/// rustls derives the alert from the error. It prints a message only for `Error::Other`.
fn rustls_error(error: ChainVerifyError) -> Error {
    match error {
        ChainVerifyError::NoAnchors | ChainVerifyError::UnknownIssuer { .. } => CertificateError::UnknownIssuer.into(),
        ChainVerifyError::Expired => CertificateError::Expired.into(),
        ChainVerifyError::NotYetValid => CertificateError::NotValidYet.into(),
        ChainVerifyError::SignatureAlgorithm { .. } | ChainVerifyError::Other(_) => {
            Error::Other(OtherError(Arc::new(error)))
        }
    }
}
