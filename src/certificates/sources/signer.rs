//! The source that uses `kraftlet signer`. The agent generates the key, which never leaves the pod, and sends only
//! the public key.
//!
//! The signer identifies the pod by its projected service account token, and takes the content of the certificate
//! from the settings. So the request contains only the name of the certificate. Each response also contains the
//! current trust anchors: for the cluster, and for the next connection to the signer. They are cached beside the
//! stores, and queried again when they are older than [`MAX_ANCHORS_AGE`], because a new CA must be trusted long
//! before it issues certificates.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::HeaderValue;
use hyper::{Method, Request, header};
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::ServerName;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_rustls::TlsConnector;
use zeroize::Zeroizing;

use crate::base::network::{connect_tcp, host_and_port};
use crate::base::{HasReason, NamedEnum, Reason, error_chain, lock, network};
use crate::certificates::bundle::CertificateBundle;
use crate::certificates::leaf_spec::LeafSpec;
use crate::certificates::signer_api;
use crate::certificates::signer_api::{ClientAccess, SignerApiRefusal, SignerApiResponse};
use crate::certificates::sources::{
    BundleSource, SourceError, block_on, cache_anchors, cached_anchors, csr_error, key_error, runtime_error, small_file,
};
use crate::pki;
use crate::pki::{Certificate, KeyAlgorithm};

/// The signer as the source for one certificate of the settings.
#[derive(Debug, Clone)]
pub struct SignerClient {
    address: String,
    certificate: String,
    /// The folder of the stores.
    folder: PathBuf,
    /// The file with the service account token.
    pub token: PathBuf,
    /// PEM: the CAs to verify the signer with before its first response.
    pub first_anchors: String,
    /// How long a fetch is retried after transient errors. The last attempt starts within this time.
    pub retry_within: Duration,
    /// Whether requests have [`signer_api::EXISTING_CA_QUERY`].
    pub needs_existing_ca: bool,
    pub ca_revisions: CaRevisions,
}

/// By the name of the certificate: the last [`SignerApiResponse::ca_revision`]. The clients of a process share them.
pub type CaRevisions = Arc<Mutex<BTreeMap<String, String>>>;

/// The environment variable with the CA of the signer's own certificate, in PEM format.
pub const SIGNER_CA: &str = "KRAFTLET_SIGNER_CA";

/// The folder where injection mounts the token.
pub const TOKEN_FOLDER: &str = "/var/run/secrets/kraftlet.dev/signer";

pub const TOKEN_FILE: &str = "token";

/// The file that caches the trust anchors, beside the stores.
const CACHE_FILE: &str = "signer.json";

pub(crate) const MAX_ANCHORS_AGE: Duration = Duration::from_secs(10 * 60);

/// A failed leader is replaced within 15 s, and the renewal state machine limits a fetch to 30 s.
pub const FETCH_RETRY_TIMEOUT: Duration = Duration::from_secs(17);

const SIGN_TIMEOUT: Duration = Duration::from_secs(12);

/// The time limit of a request for the trust anchors. The sidecar repeats it every 10 s.
const TRUST_TIMEOUT: Duration = Duration::from_secs(5);

/// The delay before another replica is tried. The Service has two, and does not show which one is the leader.
const NOT_LEADER_DELAY: Duration = Duration::from_millis(1);
const MAX_NOT_LEADER_DELAY: Duration = Duration::from_secs(1);

/// The delay between two attempts of one fetch, doubled each time.
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The folders of the certificates whose cached trust anchors are too old and cannot be replaced. The sidecar tries it
/// every 10 s and logs it once.
static OUTAGES: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

impl SignerClient {
    /// Uses the environment that injection has prepared. `folder` is the folder of the stores.
    pub fn in_pod(address: &str, certificate: &str, folder: &Path) -> Self {
        Self {
            address: address.to_owned(),
            certificate: certificate.to_owned(),
            folder: folder.to_owned(),
            token: Path::new(TOKEN_FOLDER).join(TOKEN_FILE),
            first_anchors: std::env::var(SIGNER_CA).unwrap_or_default(),
            retry_within: FETCH_RETRY_TIMEOUT,
            needs_existing_ca: false,
            ca_revisions: CaRevisions::default(),
        }
    }

    /// For the pod of an application: a new key with its certificate.
    pub fn fetch_client_certificate(&self) -> Result<(CertificateBundle, ClientAccess), SourceError> {
        let (bundle, access) = self.sign(signer_api::CLIENT_SIGN_PATH, KeyAlgorithm::default())?;
        Ok((bundle, self.require_access(access)?))
    }

    /// For the pod of an application: the present trust anchors, never cached ones.
    pub fn fetch_client_trust(&self) -> Result<(Vec<Certificate>, ClientAccess), SourceError> {
        let response = block_on(self.send(Method::GET, signer_api::CLIENT_TRUST_PATH, Bytes::new()));
        let response = response.map_err(runtime_error)??;
        let anchors = trust_anchors(&response)?;
        let access = self.require_access(response.client.clone())?;
        cache_anchors(&self.folder, CACHE_FILE, response);
        Ok((anchors, access))
    }

    fn require_access(&self, access: Option<ClientAccess>) -> Result<ClientAccess, SourceError> {
        access.ok_or_else(|| self.invalid_response(&"it contains no broker addresses"))
    }

    fn sign(
        &self,
        path: &str,
        algorithm: KeyAlgorithm,
    ) -> Result<(CertificateBundle, Option<ClientAccess>), SourceError> {
        let key = pki::generate_key(algorithm).map_err(key_error)?;
        let csr = Bytes::from(pki::create_key_only_csr(&key).map_err(csr_error)?);
        let signed = self.send_with_retries(&Method::POST, path, &csr)?;
        let mut chain = certificates(&signed.certificate_chain, "the certificate in the signer's response")?;
        let anchors = trust_anchors(&signed)?;
        let leaf = chain.remove(0);
        if !key.matches(&leaf) {
            let message = "the certificate from the signer does not match the key of the request";
            return Err(SourceError::new(Reason::KeyMismatch, message));
        }
        let access = signed.client.clone();
        cache_anchors(&self.folder, CACHE_FILE, signed);
        Ok((CertificateBundle::new(key, leaf, chain, anchors), access))
    }

    fn send_with_retries(&self, method: &Method, path: &str, body: &Bytes) -> Result<SignerApiResponse, SourceError> {
        let response = block_on(async {
            let deadline = Instant::now() + self.retry_within;
            let mut delay = FIRST_RETRY_DELAY;
            loop {
                let response = self.send(method.clone(), path, body.clone()).await;
                let is_retryable = response.as_ref().is_err_and(SourceError::is_retryable);
                if !is_retryable || Instant::now() + delay >= deadline {
                    return response;
                }
                sleep(delay).await;
                delay *= 2;
            }
        });
        response.map_err(runtime_error)?
    }

    async fn send(&self, method: Method, path: &str, body: Bytes) -> Result<SignerApiResponse, SourceError> {
        let within = if method == Method::GET { TRUST_TIMEOUT } else { SIGN_TIMEOUT };
        let deadline = Instant::now() + within;
        let mut delay = NOT_LEADER_DELAY;
        loop {
            let request = self.build_request(method.clone(), path, body.clone())?;
            let (status, response) =
                timeout_at(deadline, self.send_once(request, deadline)).await.map_err(|_| {
                    let message =
                        format!("the signer at {} did not respond within {} s", self.address, within.as_secs());
                    SourceError::retryable(Reason::SignerNotResponding, message)
                })??;
            if status == 200 {
                let response: SignerApiResponse =
                    serde_json::from_slice(&response).map_err(|error| self.invalid_response(&error))?;
                lock(&self.ca_revisions).insert(self.certificate.clone(), response.ca_revision.clone());
                return Ok(response);
            }
            let refusal: SignerApiRefusal = serde_json::from_slice(&response).unwrap_or_default();
            if Reason::from_name(&refusal.reason) != Some(Reason::SignerNotLeader) || Instant::now() + delay >= deadline
            {
                return Err(refusal_error(status, refusal));
            }
            sleep(delay).await;
            delay = (delay * 2).min(MAX_NOT_LEADER_DELAY);
        }
    }

    /// The HTTP status and the body of the response.
    async fn send_once(&self, request: Request<Full<Bytes>>, deadline: Instant) -> Result<(u16, Bytes), SourceError> {
        let config = self.tls_config()?;
        let unreachable =
            |error| SourceError::retryable(Reason::SignerUnreachable, "the signer is unreachable").with_source(&error);
        let (host, _) = host_and_port(&self.address).map_err(unreachable)?;
        let name = ServerName::try_from(host.to_owned()).map_err(|error| self.invalid_response(&error))?;
        let stream = connect_tcp(&self.address, deadline).await.map_err(unreachable)?;
        let stream = TlsConnector::from(config).connect(name, stream).await.map_err(|error| self.no_tls(&error))?;
        let response = network::exchange(Box::new(stream), request, signer_api::MAX_RESPONSE_BYTES).await;
        response.map(|(status, body)| (status.as_u16(), body)).map_err(|error| self.invalid_response(&error))
    }

    fn build_request(&self, method: Method, path: &str, body: Bytes) -> Result<Request<Full<Bytes>>, SourceError> {
        let file = format!("the signer's token {}", self.token.display());
        let token = small_file::read(&self.token).map_err(|error| {
            SourceError::new(error.reason(), format!("{file} {error}")).retryable_if(error.is_retryable())
        })?;
        let invalid_token = || SourceError::new(Reason::TokenInvalid, format!("{file} contains invalid characters"));
        let text = std::str::from_utf8(&token).map_err(|_| invalid_token())?;
        let bearer = Zeroizing::new(format!("Bearer {}", text.trim()));
        let mut bearer = HeaderValue::from_str(&bearer).map_err(|_| invalid_token())?;
        bearer.set_sensitive(true);
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.append_pair("certificate", &self.certificate);
        if self.needs_existing_ca {
            query.extend_pairs([signer_api::EXISTING_CA_QUERY]);
        }
        if let Some(revision) = lock(&self.ca_revisions).get(&self.certificate)
            && !revision.is_empty()
            && revision.chars().all(|one| one.is_ascii_alphanumeric() || one == '.')
        {
            query.append_pair(signer_api::CA_REVISION_QUERY, revision);
        }
        Request::builder()
            .method(method)
            .uri(format!("{path}?{}", query.finish()))
            .header(header::HOST, &self.address)
            .header(header::AUTHORIZATION, bearer)
            .header(header::CONNECTION, "close")
            .body(Full::new(body))
            .map_err(|error| self.invalid_response(&error))
    }

    fn tls_config(&self) -> Result<Arc<ClientConfig>, SourceError> {
        let cached = cached_anchors(&self.folder, CACHE_FILE).0.unwrap_or_default().serving_anchors;
        let mut roots = RootCertStore::empty();
        for (pem, what) in [(&self.first_anchors, SIGNER_CA), (&cached, "the cached CA of the signer")] {
            if !pem.trim().is_empty() {
                // A root that rustls does not accept is ignored.
                roots.add_parsable_certificates(certificates(pem, what)?.iter().map(|anchor| anchor.der().clone()));
            }
        }
        if roots.is_empty() {
            let message = format!(
                "{SIGNER_CA} is not set, expected the CA of the signer's certificate (injection normally sets it)"
            );
            return Err(SourceError::new(Reason::SignerCaMissing, message));
        }
        let config = ClientConfig::builder_with_provider(pki::crypto_provider())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(|error| self.no_tls(&error))?;
        Ok(Arc::new(config.with_root_certificates(roots).with_no_client_auth()))
    }

    /// The server is not the signer, or its CA is not trusted.
    fn no_tls(&self, error: &dyn Error) -> SourceError {
        let message = format!("cannot establish a TLS connection to the signer at {}", self.address);
        SourceError::retryable(Reason::SignerNotTrusted, message).with_source(error)
    }

    /// The response is not HTTP, is incomplete or is too long.
    fn invalid_response(&self, error: &dyn fmt::Display) -> SourceError {
        let message = format!("invalid response from the signer at {}: {error}", self.address);
        SourceError::retryable(Reason::SignerResponseInvalid, message)
    }
}

impl BundleSource for SignerClient {
    fn describe(&self) -> String {
        format!("generate a key and have the signer at {} sign its certificate", self.address)
    }

    fn fetch(&self, spec: &LeafSpec, _now: SystemTime) -> Result<CertificateBundle, SourceError> {
        let (bundle, _) = self.sign(signer_api::SIGN_PATH, spec.key_algorithm())?;
        Ok(bundle.with_anchors(spec.all_anchors(bundle.anchors().to_vec())))
    }

    fn refresh_anchors(&self) -> Result<(), SourceError> {
        let response = self.send_with_retries(&Method::GET, signer_api::TRUST_PATH, &Bytes::new())?;
        trust_anchors(&response)?;
        cache_anchors(&self.folder, CACHE_FILE, response);
        Ok(())
    }

    fn client_roots(&self) -> Vec<Certificate> {
        let cached = cached_anchors(&self.folder, CACHE_FILE).0.unwrap_or_default();
        pki::parse_public_pem(cached.client_roots.as_bytes()).unwrap_or_default()
    }

    fn current_anchors(&self, spec: &LeafSpec) -> Result<Option<Vec<Certificate>>, SourceError> {
        if !self.folder.exists() {
            return Ok(None);
        }
        let (cached, age) = cached_anchors(&self.folder, CACHE_FILE);
        if let Some(cached) = cached.as_ref().filter(|_| age.is_some_and(|age| age < MAX_ANCHORS_AGE)) {
            // The signer has signed a leaf since.
            lock(&OUTAGES).remove(&self.folder);
            return Ok(Some(spec.all_anchors(trust_anchors(cached)?)));
        }
        let response = block_on(self.send(Method::GET, signer_api::TRUST_PATH, Bytes::new()));
        let mut outages = lock(&OUTAGES);
        let anchors = match (response.map_err(runtime_error).flatten(), cached) {
            (Ok(response), _) => {
                outages.remove(&self.folder);
                // Invalid trust anchors are not cached.
                let anchors = trust_anchors(&response)?;
                cache_anchors(&self.folder, CACHE_FILE, response);
                anchors
            }
            // A node must also start and keep its certificate while the signer is unavailable.
            (Err(error), Some(cached)) => {
                if outages.insert(self.folder.clone()) {
                    tracing::warn!(
                        reason = error.reason().name(),
                        "no new trust anchors for certificate {}, so the cached ones are used: {}",
                        self.certificate,
                        error_chain(&error)
                    );
                }
                trust_anchors(&cached)?
            }
            (Err(error), None) => return Err(error),
        };
        Ok(Some(spec.all_anchors(anchors)))
    }
}

fn refusal_error(status: u16, refusal: SignerApiRefusal) -> SourceError {
    let [reason, message] = [refusal.reason, refusal.message].map(|text| text.chars().take(1000).collect::<String>());
    let known = Reason::from_name(&reason).unwrap_or(Reason::SignerRequestRejected);
    SourceError::new(Reason::SignerRequestRejected, "the signer refused the request")
        .with_cause(SourceError::new(known, format!("{message} [{reason}]")))
        // The token may be renewed soon, and the signer may not have observed a new pod yet.
        .retryable_if(matches!(status, 401 | 429 | 500..=599))
}

fn trust_anchors(response: &SignerApiResponse) -> Result<Vec<Certificate>, SourceError> {
    certificates(&response.trust_anchors, "the trust anchors in the signer's response")
}

fn certificates(pem: &str, what: &str) -> Result<Vec<Certificate>, SourceError> {
    pki::parse_public_pem(pem.as_bytes()).map_err(|error| error.context(format!("{what} cannot be read")))
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;
    use crate::pki::{KeyAlgorithm, testing};

    #[test]
    fn use_of_old_trust_anchors_is_logged_once() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path();
        let root = testing::root("ca").certificate;
        let trust_anchors = pki::certificate_pem(&root);
        cache_anchors(folder, CACHE_FILE, SignerApiResponse { trust_anchors, ..Default::default() });
        let cache = File::options().write(true).open(folder.join(CACHE_FILE)).unwrap();
        cache.set_modified(SystemTime::now() - 2 * MAX_ANCHORS_AGE).unwrap();
        let host = "kafka-0".parse().unwrap();
        let spec = LeafSpec::new("node", [host], KeyAlgorithm::default(), testing::days(1)).unwrap();
        let log = folder.join("log");
        let subscriber = tracing_subscriber::fmt().with_writer(File::create(&log).unwrap()).finish();
        tracing::subscriber::with_default(subscriber, || {
            for _ in 0..2 {
                // The agent creates a source for each request.
                let mut source = SignerClient::in_pod("signer:1", "node", folder);
                source.token = folder.join("token");
                assert_eq!(source.current_anchors(&spec).unwrap().unwrap(), std::slice::from_ref(&root));
            }
        });
        let log = std::fs::read_to_string(log).unwrap();
        assert_eq!(log.matches("FileMissing").count(), 1, "{log}");
    }
}
