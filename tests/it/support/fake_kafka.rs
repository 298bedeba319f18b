//! Fake Kafka listeners on loopback, and certificates for servers and clients.

use kraftlet::kafka::{EndpointTls, WireWriter};
use kraftlet::pki::TlsClient;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Long enough for any machine; only a failing test waits for so long.
pub(crate) const LONG_TIMEOUT: Duration = Duration::from_secs(20);
/// For tests that expect a timeout.
pub(crate) const SHORT_TIMEOUT: Duration = Duration::from_millis(300);

/// What a fake listener does with a connection.
#[derive(Clone)]
pub(crate) enum FakeListener {
    /// Responds as a controller, with this partition error code.
    Controller(i16),
    /// Accepts IncrementalAlterConfigs for node 3.
    Broker,
    /// Responds to ApiVersions, but does not support DescribeQuorum.
    NoQuorum,
    /// A controller with SASL PLAIN and one user, `ada`, with the password `sesame`.
    Login,
    /// Reads the request, writes these bytes and closes the connection.
    Bytes(&'static [u8]),
    /// Reads requests and never responds.
    Silent,
}

fn api_versions(api_key: i16) -> WireWriter {
    let mut body = WireWriter::new();
    body.i16(0).compact_length(1).i16(api_key).i16(0).i16(2).no_tagged_fields().i32(0).no_tagged_fields();
    body
}

fn quorum_description(code: i16) -> WireWriter {
    let mut body = WireWriter::new();
    // Version 2: tagged fields of the header, no error, one topic with one partition.
    body.no_tagged_fields().i16(0).unsigned_varint(0);
    body.compact_length(1).compact_string("__cluster_metadata").compact_length(1);
    body.i32(0).i16(code).unsigned_varint(0).i32(if code == 0 { 1 } else { -1 }).i32(7).i64(42);
    body.compact_length(1).i32(1).raw(&[9; 16]).i64(43).i64(1000).i64(1000).no_tagged_fields();
    body.compact_length(0).no_tagged_fields().no_tagged_fields();
    body.compact_length(0).no_tagged_fields();
    body
}

fn sasl_handshake(request: &[u8]) -> WireWriter {
    let mut body = WireWriter::new();
    body.i16(if request.ends_with(b"\0\x05PLAIN") { 0 } else { 33 }).i32(1).string("PLAIN");
    body
}

fn sasl_authenticate(request: &[u8]) -> WireWriter {
    let mut body = WireWriter::new();
    body.no_tagged_fields();
    if request.ends_with(b"\0ada\0sesame\0") {
        body.i16(0).null().compact_bytes(b"");
    } else {
        body.i16(58).compact_string("Authentication failed: Invalid username or password").compact_bytes(b"");
    }
    body.i64(0).no_tagged_fields();
    body
}

fn configs_altered(node_id: &str) -> WireWriter {
    let mut body = WireWriter::new();
    body.no_tagged_fields().i32(0).compact_length(1).i16(0).null().i8(4).compact_string(node_id);
    body.no_tagged_fields().no_tagged_fields();
    body
}

pub(crate) async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    mut stream: S,
    listener: FakeListener,
) -> std::io::Result<()> {
    loop {
        let length = stream.read_u32().await?;
        let mut request = vec![0; length as usize];
        stream.read_exact(&mut request).await?;
        let body = match (&listener, request[..2].try_into().map(i16::from_be_bytes)) {
            (FakeListener::Silent, _) => continue,
            (FakeListener::Bytes(bytes), _) => {
                stream.write_all(bytes).await?;
                return stream.shutdown().await;
            }
            (FakeListener::Login, Ok(17)) => sasl_handshake(&request),
            (FakeListener::Login, Ok(36)) => sasl_authenticate(&request),
            (FakeListener::Login | FakeListener::Controller(_), Ok(18)) => api_versions(55),
            (FakeListener::NoQuorum, Ok(18)) => api_versions(3),
            (FakeListener::Controller(code), Ok(55)) => quorum_description(*code),
            (FakeListener::Login, Ok(55)) => quorum_description(0),
            (FakeListener::Broker, Ok(44)) => configs_altered("3"),
            other => panic!("unexpected request {:?}", other.1),
        };
        let mut response = request[4..8].to_vec();
        response.extend_from_slice(&body.into_bytes());
        stream.write_u32(response.len() as u32).await?;
        stream.write_all(&response).await?;
        stream.flush().await?;
    }
}

pub(crate) fn run<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

/// A leaf, its chain and a private key.
pub(crate) struct TestCredential(pub(crate) Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

impl TestCredential {
    /// The same leaf with a key that does not belong to it.
    pub(crate) fn with_key_of(&self, other: &Self) -> Self {
        Self(self.0.clone(), other.1.clone_key())
    }
}

pub(crate) struct TestCa {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl TestCa {
    pub(crate) fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self { issuer: CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap() }
    }

    pub(crate) fn leaf(&self) -> TestCredential {
        self.sign(CertificateParams::new(vec!["kafka-0.kafka".to_owned()]).unwrap())
    }

    /// A leaf that expired in 2001.
    pub(crate) fn expired_leaf(&self) -> TestCredential {
        let mut params = CertificateParams::new(vec!["kafka-0.kafka".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2001, 1, 1);
        self.sign(params)
    }

    fn sign(&self, params: CertificateParams) -> TestCredential {
        let key = KeyPair::generate().unwrap();
        let leaf = params.signed_by(&key, &self.issuer).unwrap();
        TestCredential(vec![leaf.der().clone()], PrivateKeyDer::Pkcs8(key.serialize_der().into()))
    }

    pub(crate) fn pem(&self) -> String {
        self.issuer.pem()
    }

    pub(crate) fn roots(&self) -> Arc<RootCertStore> {
        let mut roots = RootCertStore::empty();
        roots.add(self.issuer.der().clone()).unwrap();
        Arc::new(roots)
    }

    /// A TLS server that requires a client leaf of this CA.
    pub(crate) fn server(&self) -> Arc<ServerConfig> {
        self.server_with(&self.leaf())
    }

    /// The same with this leaf, even if the key does not match it.
    pub(crate) fn server_with(&self, served: &TestCredential) -> Arc<ServerConfig> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(self.roots(), Arc::clone(&provider));
        let key = provider.key_provider.load_private_key(served.1.clone_key()).unwrap();
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(verifier.build().unwrap())
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(served.0.clone(), key))));
        Arc::new(config)
    }

    /// A TLS server that does not request a client certificate.
    pub(crate) fn server_without_client_auth(&self) -> Arc<ServerConfig> {
        self.server_with_verifier(WebPkiClientVerifier::no_client_auth())
    }

    pub(crate) fn server_with_verifier(&self, clients: Arc<dyn ClientCertVerifier>) -> Arc<ServerConfig> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let TestCredential(chain, key) = self.leaf();
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(clients)
            .with_single_cert(chain, key);
        Arc::new(config.unwrap())
    }

    /// A client that trusts this CA and presents a leaf of the CA `own`.
    pub(crate) fn client(&self, own: Option<&Self>, server_name: &str) -> EndpointTls {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = WebPkiServerVerifier::builder_with_provider(self.roots(), Arc::clone(&provider));
        let verifier: Arc<dyn ServerCertVerifier> = verifier.build().unwrap();
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .dangerous()
            .with_custom_certificate_verifier(Arc::clone(&verifier));
        let config = match own.map(Self::leaf) {
            Some(TestCredential(chain, key)) => config.with_client_auth_cert(chain, key).unwrap(),
            None => config.with_no_client_auth(),
        };
        EndpointTls::new(TlsClient::new(config, verifier), server_name).unwrap()
    }
}
