//! TLS handshakes: records what a server presents, and limits the chains that are verified.
//!
//! rustls does not return a chain that it rejects. But the agent must also recognize an old leaf that has expired, or
//! that has another CA or host name. So each handshake has its own verifier, which records the chain and then
//! verifies it without exceptions. Session resumption is disabled, because a resumed session presents no
//! certificates.
//!
//! Every peer can present a chain of 64 KiB, which would take seconds to verify. So only the first
//! [`MAX_INTERMEDIATES`] are used.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use crate::base::ReportedError;
use crate::pki::certificate::{Certificate, Fingerprint};
use crate::pki::path::MAX_INTERMEDIATES;

/// The configuration of the agent's own handshakes: the leaf that it presents and its trust anchors. Cheap to clone.
#[derive(Debug, Clone)]
pub struct TlsClient {
    config: ClientConfig,
    verifier: Arc<dyn ServerCertVerifier>,
    /// Leaves that are accepted without verification.
    pinned: Arc<BTreeSet<Fingerprint>>,
    /// Of the leaf that it presents, for messages.
    subject: Arc<str>,
}

/// Verifies the server of one handshake, presents the agent's leaf if the server requests one, and records both. Can
/// be read at any time.
#[derive(Debug)]
pub struct HandshakeRecorder {
    client: TlsClient,
    chain: OnceLock<Vec<CertificateDer<'static>>>,
    requests_client_leaf: OnceLock<()>,
}

/// The certificates that the server presented, the leaf first. They are not verified.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PresentedCertificates {
    chain: Vec<CertificateDer<'static>>,
    /// Whether the server requested the agent's leaf. If not, its responses do not show whether it would accept it.
    pub requests_client_leaf: bool,
}

/// Passes only the first intermediates of a TLS client to another verifier.
#[derive(Debug)]
pub(crate) struct ShortChainVerifier(pub(crate) Arc<dyn ClientCertVerifier>);

impl TlsClient {
    /// `verifier` must be the one with which `config` was built.
    pub fn new(mut config: ClientConfig, verifier: Arc<dyn ServerCertVerifier>) -> Self {
        config.resumption = Resumption::disabled();
        Self { config, verifier, pinned: Arc::default(), subject: Arc::default() }
    }

    pub fn with_subject(self, subject: &str) -> Self {
        Self { subject: subject.replace(char::is_control, " ").into(), ..self }
    }

    pub fn subject(&self) -> &str {
        &self.subject
    }

    /// Also accepts these leaves, whatever their dates, names and issuers are. The server must still prove that it
    /// has the key. Needed to request a reload from a listener whose leaf has expired; must not be used to verify a
    /// reload.
    pub fn with_pinned_leaves(self, leaves: BTreeSet<Fingerprint>) -> Self {
        Self { pinned: Arc::new(leaves), ..self }
    }

    pub fn handshake(&self) -> (Arc<ClientConfig>, Arc<HandshakeRecorder>) {
        let mut config = self.config.clone();
        let (chain, requests_client_leaf) = (OnceLock::new(), OnceLock::new());
        let recorder = Arc::new(HandshakeRecorder { client: self.clone(), chain, requests_client_leaf });
        config.dangerous().set_certificate_verifier(recorder.clone());
        config.client_auth_cert_resolver = recorder.clone();
        (Arc::new(config), recorder)
    }
}

impl HandshakeRecorder {
    pub fn presented(&self) -> PresentedCertificates {
        PresentedCertificates {
            chain: self.chain.get().cloned().unwrap_or_default(),
            requests_client_leaf: self.requests_client_leaf.get().is_some(),
        }
    }
}

impl PresentedCertificates {
    pub fn leaf(&self) -> Option<Fingerprint> {
        self.chain.first().map(|der| Fingerprint::of(der))
    }

    pub fn fingerprints(&self) -> Vec<Fingerprint> {
        self.chain.iter().map(|der| Fingerprint::of(der)).collect()
    }

    pub fn certificates(&self) -> Result<Vec<Certificate>, ReportedError> {
        self.chain.iter().map(|der| Certificate::from_der(der)).collect()
    }
}

impl ServerCertVerifier for HandshakeRecorder {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        // rustls limits the chain to 64 KiB.
        let chain = std::iter::once(end_entity).chain(intermediates);
        // A handshake has one Certificate message. If there were two, the first would count.
        let _ = self.chain.set(chain.map(|der| der.clone().into_owned()).collect());
        if self.client.pinned.contains(&Fingerprint::of(end_entity)) {
            return Ok(ServerCertVerified::assertion());
        }
        let intermediates = verified_intermediates(intermediates);
        self.client.verifier.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.client.verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.client.verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.client.verifier.supported_verify_schemes()
    }
}

impl ResolvesClientCert for HandshakeRecorder {
    fn resolve(&self, issuers: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let _ = self.requests_client_leaf.set(());
        self.client.config.client_auth_cert_resolver.resolve(issuers, schemes)
    }

    fn has_certs(&self) -> bool {
        self.client.config.client_auth_cert_resolver.has_certs()
    }
}

impl ClientCertVerifier for ShortChainVerifier {
    fn offer_client_auth(&self) -> bool {
        self.0.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.0.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.0.verify_client_cert(end_entity, verified_intermediates(intermediates), now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

fn verified_intermediates<T>(intermediates: &[T]) -> &[T] {
    intermediates.get(..MAX_INTERMEDIATES).unwrap_or(intermediates)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use rustls::RootCertStore;
    use rustls::server::WebPkiClientVerifier;

    use super::*;
    use crate::pki::crypto::{crypto_provider, tls_client};
    use crate::pki::testing;

    #[test]
    fn only_the_first_intermediates_are_verified() {
        let root = testing::root("root");
        let middle = root.sign(testing::ca_params("middle"));
        let leaf = middle.sign(testing::leaf_params("node", &["kafka-0.kafka"]));
        let anchors = std::slice::from_ref(&root.certificate);
        let (_, server) = tls_client(&leaf.private_key(), [&leaf.certificate], anchors).unwrap().handshake();
        let mut roots = RootCertStore::empty();
        roots.add(root.certificate.der().clone()).unwrap();
        let client = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), crypto_provider()).build().unwrap();
        let client = ShortChainVerifier(client);
        let now = UnixTime::since_unix_epoch(testing::now().duration_since(SystemTime::UNIX_EPOCH).unwrap());
        let check = |others: usize, want: bool| {
            let mut intermediates = vec![root.certificate.der().clone(); others];
            intermediates.push(middle.certificate.der().clone());
            let name = ServerName::try_from("kafka-0.kafka").unwrap();
            let verified = server.verify_server_cert(leaf.certificate.der(), &intermediates, &name, &[], now);
            assert_eq!(verified.is_ok(), want, "server, {others}");
            let verified = client.verify_client_cert(leaf.certificate.der(), &intermediates, now);
            assert_eq!(verified.is_ok(), want, "client, {others}");
        };
        check(MAX_INTERMEDIATES - 1, true);
        check(MAX_INTERMEDIATES, false);
    }
}
