//! Generates keys and random numbers, and builds TLS configurations.
//!
//! This file does I/O.

use std::sync::{Arc, LazyLock};

use aws_lc_rs::rand;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PKCS_RSA_SHA256, RsaKeySize};
use rustls::crypto::CryptoProvider;
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ALL_VERSIONS, ClientConfig, InconsistentKeys, ServerConfig};
use rustls_pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use zeroize::Zeroizing;

use crate::base::{ErrorClass, HasReason, Reason, ReportedError};
use crate::pki::certificate::Certificate;
use crate::pki::handshake::{ShortChainVerifier, TlsClient};
use crate::pki::key_kind::KeyAlgorithm;
use crate::pki::peer_verifier::PeerVerifier;
use crate::pki::private_key::PrivateKey;
use crate::pki::serial::CertificateSerial;

/// No random bytes, or a key or a chain that rustls rejects. Callers only report it.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct PkiError(ReportedError);

impl HasReason for PkiError {
    fn reason(&self) -> Reason {
        self.0.reason()
    }

    fn class(&self) -> ErrorClass {
        self.0.class()
    }
}

/// The only crypto provider of the process (aws-lc). The first call installs it as the default of rustls.
pub fn crypto_provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
        // An error means that there is a default already. The returned provider is passed explicitly in any case.
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let mut provider = rustls::crypto::aws_lc_rs::default_provider();
        // As in Go and in browsers, AES-128 comes first. Its key schedule uses SHA-256, for which processors have
        // instructions. That of AES-256 uses SHA-384, which was a tenth of a request to the signer.
        provider.cipher_suites.sort_by_key(|suite| suite.suite() != rustls::CipherSuite::TLS13_AES_128_GCM_SHA256);
        // Java takes the first group that it knows, and needs eight times as long for P-384 as for X25519.
        provider.kx_groups.sort_by_key(|group| group.name() == rustls::NamedGroup::secp384r1);
        Arc::new(provider)
    });
    Arc::clone(&PROVIDER)
}

/// Generates a key. RSA takes up to seconds, ECDSA less than a millisecond.
pub fn generate_key(algorithm: KeyAlgorithm) -> Result<PrivateKey, PkiError> {
    let rsa = |size| KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, size);
    let pair = match algorithm {
        KeyAlgorithm::EcdsaP256 => KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256),
        KeyAlgorithm::EcdsaP384 => KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384),
        KeyAlgorithm::Rsa2048 => rsa(RsaKeySize::_2048),
        KeyAlgorithm::Rsa3072 => rsa(RsaKeySize::_3072),
        KeyAlgorithm::Rsa4096 => rsa(RsaKeySize::_4096),
    };
    // aws-lc only fails if the system provides no random bytes.
    let pair = Zeroizing::new(pair.map_err(|_| random_error(&format!("cannot generate a key of type {algorithm}")))?);
    PrivateKey::from_pkcs8_der(pair.serialized_der())
        .map_err(|error| PkiError(error.context("the generated key cannot be parsed")))
}

pub fn random_serial() -> Result<CertificateSerial, PkiError> {
    random_bytes().map(CertificateSerial::from_random)
}

/// 128 random bits in hex.
pub fn random_hex() -> Result<String, PkiError> {
    random_bytes().map(|bytes| format!("{:032x}", u128::from_be_bytes(bytes)))
}

fn random_bytes() -> Result<[u8; 16], PkiError> {
    let mut bytes = [0; 16];
    rand::fill(&mut bytes).map_err(|_| random_error("the system provides no random bytes"))?;
    Ok(bytes)
}

fn random_error(message: &str) -> PkiError {
    PkiError(ReportedError::new(Reason::RandomNumbersUnavailable, message))
}

/// The configuration of the agent's own handshakes: the node's leaf as client certificate, the node's trust anchors,
/// TLS 1.2 and 1.3.
pub fn tls_client<'a>(
    key: &PrivateKey,
    chain: impl IntoIterator<Item = &'a Certificate>,
    anchors: &[Certificate],
) -> Result<TlsClient, PkiError> {
    let chain: Vec<&Certificate> = chain.into_iter().collect();
    let subject = chain.first().map(|leaf| leaf.subject()).unwrap_or_default();
    let leaf = leaf_name(&chain);
    if anchors.is_empty() {
        let message = format!("cannot configure TLS with certificate {leaf}: there are no trust anchors");
        return Err(PkiError(ReportedError::new(Reason::TlsConfigurationInvalid, message)));
    }
    let algorithms = crypto_provider().signature_verification_algorithms;
    let verifier = Arc::new(PeerVerifier { anchors: anchors.to_vec(), algorithms });
    let builder = ClientConfig::builder_with_provider(crypto_provider()).with_protocol_versions(ALL_VERSIONS);
    let builder = builder.map_err(tls_error(&leaf))?.dangerous().with_custom_certificate_verifier(verifier.clone());
    let config = builder.with_client_cert_resolver(certified_key(key, &chain).map_err(tls_error(&leaf))?);
    Ok(TlsClient::new(config, verifier).with_subject(subject))
}

/// The configuration of kraftlet's own servers: this key and chain, TLS 1.2 and 1.3, and `clients` as the verifier of
/// client certificates. Sessions are not stored, because clients connect rarely or keep their connection.
pub fn tls_server<'a>(
    key: &PrivateKey,
    chain: impl IntoIterator<Item = &'a Certificate>,
    clients: Arc<dyn ClientCertVerifier>,
) -> Result<Arc<ServerConfig>, PkiError> {
    let chain: Vec<&Certificate> = chain.into_iter().collect();
    let leaf = leaf_name(&chain);
    let builder = ServerConfig::builder_with_provider(crypto_provider()).with_protocol_versions(ALL_VERSIONS);
    let builder = builder.map_err(tls_error(&leaf))?.with_client_cert_verifier(Arc::new(ShortChainVerifier(clients)));
    let mut config = builder.with_cert_resolver(certified_key(key, &chain).map_err(tls_error(&leaf))?);
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// `CertifiedKey::from_der` would parse the leaf with webpki, which rejects some that Kafka accepts.
fn certified_key(key: &PrivateKey, chain: &[&Certificate]) -> Result<Arc<SingleCertAndKey>, rustls::Error> {
    let key = crypto_provider().key_provider.load_private_key(key_der(key))?;
    let leaf = chain.first().ok_or(rustls::Error::NoCertificatesPresented)?;
    if key.public_key().is_some_and(|public_key| public_key != leaf.public_key_info()) {
        return Err(InconsistentKeys::KeyMismatch.into());
    }
    let chain = chain.iter().map(|certificate| certificate.der().clone()).collect();
    Ok(Arc::new(CertifiedKey::new(chain, key).into()))
}

/// The short fingerprint of the leaf, for messages.
fn leaf_name(chain: &[&Certificate]) -> String {
    chain.first().map(|leaf| leaf.fingerprint().short()).unwrap_or_default()
}

/// rustls rejects the key, the chain or the TLS versions.
fn tls_error(leaf: &str) -> impl Fn(rustls::Error) -> PkiError {
    let message = format!("cannot configure TLS with certificate {leaf}");
    move |error| PkiError(ReportedError::new(Reason::TlsConfigurationInvalid, &message).with_source(&error))
}

fn key_der(key: &PrivateKey) -> PrivateKeyDer<'static> {
    PrivatePkcs8KeyDer::from(key.pkcs8_der().to_vec()).into()
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use rustls::server::WebPkiClientVerifier;
    use rustls::{ClientConnection, ProtocolVersion, RootCertStore, ServerConnection};
    use rustls_pki_types::ServerName;

    use super::*;
    use crate::base::HasReason;
    use crate::pki::testing;
    use crate::pki::testing::TestCertificate;

    #[test]
    fn generated_keys_are_new_and_of_the_requested_kind() {
        for algorithm in [KeyAlgorithm::EcdsaP256, KeyAlgorithm::EcdsaP384, KeyAlgorithm::Rsa2048] {
            let key = generate_key(algorithm).unwrap();
            assert_eq!(*key.kind(), algorithm.kind());
            assert!(!key.public_key().is_empty());
        }
        let [a, b] = [(); 2].map(|()| generate_key(KeyAlgorithm::default()).unwrap());
        assert_ne!(a.public_key(), b.public_key());
        assert_ne!(random_serial().unwrap(), random_serial().unwrap());
    }

    /// Connects client and server in memory, until the server has read what the client wrote.
    fn connect_in_memory(
        client: Arc<ClientConfig>,
        name: &'static str,
        server: ServerConfig,
    ) -> Result<ProtocolVersion, rustls::Error> {
        let mut client = ClientConnection::new(client, ServerName::try_from(name).unwrap())?;
        let mut server = ServerConnection::new(Arc::new(server))?;
        client.writer().write_all(b"hello").unwrap();
        // A handshake needs two round trips, so ten are enough.
        for _ in 0..10 {
            let mut wire = Vec::new();
            while client.wants_write() {
                client.write_tls(&mut wire).unwrap();
            }
            let mut arrived = wire.as_slice();
            while !arrived.is_empty() {
                server.read_tls(&mut arrived).unwrap();
                server.process_new_packets()?;
            }
            let mut wire = Vec::new();
            while server.wants_write() {
                server.write_tls(&mut wire).unwrap();
            }
            let mut arrived = wire.as_slice();
            while !arrived.is_empty() {
                client.read_tls(&mut arrived).unwrap();
                client.process_new_packets()?;
            }
            let mut received = [0; 5];
            if matches!(server.reader().read(&mut received), Ok(5)) {
                return Ok(server.protocol_version().unwrap());
            }
        }
        Err(rustls::Error::HandshakeNotComplete)
    }

    fn server_config(
        ca: &TestCertificate,
        leaf: &TestCertificate,
        version: &'static rustls::SupportedProtocolVersion,
    ) -> ServerConfig {
        let mut roots = RootCertStore::empty();
        roots.add(ca.certificate.der().clone()).unwrap();
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), crypto_provider()).build().unwrap();
        let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(leaf.private_key().pkcs8_der().to_vec()));
        ServerConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&[version])
            .unwrap()
            .with_client_cert_verifier(verifier)
            .with_single_cert(vec![leaf.certificate.der().clone()], key)
            .unwrap()
    }

    // rustls reads the system's clock, so these certificates are valid from 2000 to 2999.
    fn timeless(mut params: rcgen::CertificateParams) -> rcgen::CertificateParams {
        params.not_before = rcgen::date_time_ymd(2000, 1, 1);
        params.not_after = rcgen::date_time_ymd(2999, 1, 1);
        params
    }

    #[test]
    fn handshakes_present_the_nodes_leaf() {
        let ca = TestCertificate::self_signed(timeless(testing::ca_params("ca")), &rcgen::PKCS_ECDSA_P256_SHA256);
        let leaf = ca.sign(timeless(testing::leaf_params("node", &["kafka-0.kafka"])));
        let client = |anchor: &TestCertificate| {
            tls_client(&leaf.private_key(), [&leaf.certificate], std::slice::from_ref(&anchor.certificate)).unwrap()
        };
        let stranger = testing::root("stranger");
        for (version, want) in
            [(&rustls::version::TLS12, ProtocolVersion::TLSv1_2), (&rustls::version::TLS13, ProtocolVersion::TLSv1_3)]
        {
            for (anchor, name, want) in
                [(&ca, "kafka-0.kafka", Some(want)), (&stranger, "kafka-0.kafka", None), (&ca, "kafka-1.kafka", None)]
            {
                let (config, recorder) = client(anchor).handshake();
                assert_eq!(recorder.presented().leaf(), None);
                let got = connect_in_memory(config, name, server_config(&ca, &leaf, version));
                assert_eq!(got.ok(), want, "{name}");
                // The server's chain is recorded also if the handshake fails.
                let presented = recorder.presented();
                assert_eq!(presented.fingerprints(), [leaf.certificate.fingerprint()]);
                assert_eq!(presented.certificates().unwrap(), std::slice::from_ref(&leaf.certificate));
                assert!(presented.requests_client_leaf);
            }
        }
    }

    #[test]
    fn agents_accept_leaves_that_only_java_would_accept() {
        let ca = TestCertificate::self_signed(timeless(testing::ca_params("ca")), &rcgen::PKCS_ECDSA_P256_SHA256);
        let mut params = timeless(testing::leaf_params("node", &["kafka-*.kafka"]));
        params.custom_extensions = vec![testing::critical_extension(&[2, 5, 29, 32], &[0x30, 6, 0x30, 4, 6, 2, 42, 3])];
        let leaf = ca.sign(params);
        let key = leaf.private_key();
        let server = tls_server(&key, [&leaf.certificate], WebPkiClientVerifier::no_client_auth()).unwrap();
        let client = tls_client(&key, [&leaf.certificate], &[ca.certificate]).unwrap();
        let connect = |name| connect_in_memory(client.handshake().0, name, (*server).clone());
        assert_eq!(connect("Kafka-0.kafka"), Ok(ProtocolVersion::TLSv1_3));
        let error = connect("broker-0.kafka").unwrap_err().to_string();
        assert!(error.contains("not valid for name \"broker-0.kafka\""), "{error}");
    }

    #[test]
    fn server_without_the_key_of_its_leaf_is_rejected() {
        let ca = TestCertificate::self_signed(timeless(testing::ca_params("ca")), &rcgen::PKCS_ECDSA_P256_SHA256);
        let leaf = ca.sign(timeless(testing::leaf_params("node", &["a"])));
        let client =
            tls_client(&leaf.private_key(), [&leaf.certificate], std::slice::from_ref(&ca.certificate)).unwrap();
        let other_key = crypto_provider().key_provider.load_private_key(key_der(&ca.private_key())).unwrap();
        let mismatched = CertifiedKey::new(vec![leaf.certificate.der().clone()], other_key);
        for version in ALL_VERSIONS {
            let mut server = server_config(&ca, &leaf, version);
            server.cert_resolver = Arc::new(SingleCertAndKey::from(mismatched.clone()));
            let result = connect_in_memory(client.handshake().0, "a", server);
            assert_eq!(result, Err(rustls::CertificateError::BadSignature.into()), "{version:?}");
        }
    }

    #[test]
    fn server_without_post_quantum_groups_is_offered_x25519_first() {
        let groups = Vec::from_iter(crypto_provider().kx_groups.iter().map(|group| group.name()));
        let first = groups.iter().find(|group| !group.post_quantum_secure());
        assert_eq!(first, Some(&rustls::NamedGroup::X25519));
        assert!(groups.contains(&rustls::NamedGroup::secp384r1));
    }

    #[test]
    fn key_of_another_leaf_is_refused() {
        let (a, b) = (testing::root("a"), testing::root("b"));
        let error = tls_client(&a.private_key(), [&b.certificate], std::slice::from_ref(&a.certificate)).unwrap_err();
        assert_eq!(error.reason().name(), "TlsConfigurationInvalid");
        assert_eq!(
            error.to_string(),
            format!("cannot configure TLS with certificate {}", b.certificate.fingerprint().short())
        );
    }

    #[test]
    fn trust_anchors_are_required() {
        let one = testing::root("a");
        let error = tls_client(&one.private_key(), [&one.certificate], &[]).unwrap_err();
        assert_eq!(
            error.to_string(),
            format!(
                "cannot configure TLS with certificate {}: there are no trust anchors",
                one.certificate.fingerprint().short()
            )
        );
    }
}
