//! The client of the API server.
//!
//! In a pod it uses TLS and the service account's token. CA file and token are read again for each connection and
//! request, because they are rotated. On a user's machine it connects through `kubectl proxy`, on a Unix socket that
//! only this user can open, so that the whole kubeconfig works as in kubectl.
//!
//! Every response has a timeout, and all share a memory budget: see [`crate::kubernetes::response`].
//! `kube::Api` reads a response of any size, so this module uses only kube's `Client` and its parameter types.
//!
//! This file does I/O.

use std::io;
use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use http::request::Builder;
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri, header};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioIo};
use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use kube::client::{Body, UpgradeConnectionError};
use kube::core::params::{ListParams, WatchParams};
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::CertificateDer;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use tokio::net::UnixStream;
use tokio::time::{sleep, timeout};
use tower::BoxError;
use zeroize::Zeroizing;

use crate::base::disk::SymlinkHandling;
use crate::base::network::ByteStream;
use crate::base::{disk, parse_time};
use crate::kubernetes::error::{ApiError, ApiResult};
use crate::kubernetes::kubectl_forwards::KubectlForwards;
use crate::kubernetes::resource::{ApiResource, ResourcePath};
use crate::kubernetes::response::{
    MAX_BUFFER_BYTES, MemoryBudget, RequestPermit, WATCH_SECONDS, WatchStream, with_timeout,
};
use crate::pki;

#[derive(Clone)]
pub struct ApiClient {
    client: Client,
    namespace: String,
    response_timeout: Duration,
    budget: Arc<MemoryBudget>,
    kubectl_forwards: Option<Arc<KubectlForwards>>,
    report_warning: fn(&str),
}

/// The kubelet's error after a forwarded stream has ended early. The stream may end when this is dropped.
type ForwardFailure = Pin<Box<dyn Future<Output = Option<String>> + Send>>;

type JsonRequest = Request<Vec<u8>>;

/// The directory with the service account's `token`, `ca.crt` and `namespace`.
pub const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// An API server responds within a second, or within a few seconds while it starts.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A read is repeated once, and the webhook has 5 s for its shortest review.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(4);

/// For a port-forward, whose headers kube does not pass on.
const USUAL_RETRY_AFTER: Duration = Duration::from_secs(1);

/// Objects in a page of a list, as with kubectl. Only one of them is in memory at a time.
const PAGE_SIZE: u32 = 500;

/// For lists of objects that any tenant can create. etcd stores up to 1.5 MiB for each. JSON is six times as long if
/// every character is escaped, as `<` is. So a page has at most 450 MiB, and a tenant cannot make it miss its timeout
/// unless the API server sends less than 8 MiB a second.
pub const TENANT_PAGE_SIZE: u32 = 50;

/// The time for the body of a page. The API server itself ends a request after a minute (`--request-timeout`).
const PAGE_TIMEOUT: Duration = Duration::from_secs(60);

const JSON: &str = "application/json";

/// The files of a service account are from a ConfigMap, of at most 1 MiB, and a token.
const MAX_FILE_BYTES: u64 = 1024 * 1024;

/// The kubelet sends its error at about the time when it closes the stream.
const ERROR_TIMEOUT: Duration = Duration::from_millis(500);

impl ApiClient {
    pub fn in_cluster() -> ApiResult<Self> {
        Self::from_service_account(Path::new(SERVICE_ACCOUNT_DIR))
    }

    /// With `token`, `ca.crt` and `namespace` from `folder`.
    pub fn from_service_account(folder: &Path) -> ApiResult<Self> {
        let variable = |what: &'static str| std::env::var(what).map_err(|_| ApiError::NotInAPod { what });
        let (host, port) = (variable("KUBERNETES_SERVICE_HOST")?, variable("KUBERNETES_SERVICE_PORT")?);
        Self::from_service_account_at(&host, &port, folder)
    }

    pub fn from_service_account_at(host: &str, port: &str, folder: &Path) -> ApiResult<Self> {
        let namespace = read_service_account_file(&folder.join("namespace"))?;
        Ok(Self::new(host, port, folder, namespace.trim()))
    }

    /// With `token` and `ca.crt` from `folder`.
    pub fn new(host: &str, port: &str, folder: &Path, namespace: &str) -> Self {
        let host = if host.parse::<Ipv6Addr>().is_ok() { format!("[{host}]") } else { host.to_owned() };
        let base = format!("https://{host}:{port}");
        let roots = folder.join("ca.crt");
        let connect = tower::service_fn(move |uri: Uri| {
            let connector = connector(&roots);
            Box::pin(async move { tower::ServiceExt::oneshot(connector?, uri).await })
        });
        let pool: legacy::Client<_, Body> = legacy::Client::builder(TokioExecutor::new())
            .pool_max_idle_per_host(2)
            .http1_max_buf_size(MAX_BUFFER_BYTES)
            .build(connect);
        let token = folder.join("token");
        let service = tower::service_fn(move |request: Request<Body>| {
            let request = with_credentials(request, &base, &token);
            let pool = pool.clone();
            async move { Ok::<_, BoxError>(pool.request(request?).await?) }
        });
        Self::from_client(Client::new(service, namespace), namespace)
    }

    /// Through `kubectl proxy`, which listens on a Unix socket. Opens a connection for each request.
    pub fn through_kubectl_proxy(socket: &Path, namespace: &str) -> Self {
        let socket = Arc::new(socket.to_owned());
        let service = tower::service_fn(move |request| send_through_socket(Arc::clone(&socket), request));
        Self::from_client(Client::new(service, namespace), namespace)
    }

    /// With another client, such as one with responses from memory for benchmarks.
    pub fn from_client(client: Client, namespace: &str) -> Self {
        Self {
            client,
            namespace: namespace.to_owned(),
            response_timeout: RESPONSE_TIMEOUT,
            budget: Arc::default(),
            kubectl_forwards: None,
            report_warning: |_| {},
        }
    }

    /// Passes on the warnings of the API server about each change that is no dry run.
    pub(crate) fn with_warnings_to(self, report_warning: fn(&str)) -> Self {
        Self { report_warning, ..self }
    }

    /// Makes all port-forwards with these processes, or without any.
    pub(crate) fn with_kubectl_forwards(self, forwards: Option<KubectlForwards>) -> Self {
        Self { kubectl_forwards: forwards.map(Arc::new), ..self }
    }

    pub(crate) fn has_kubectl_forwards(&self) -> bool {
        self.kubectl_forwards.is_some()
    }

    /// Changes the timeout of each response, for example if a user must log in first.
    pub fn with_response_timeout(self, timeout: Duration) -> Self {
        Self { response_timeout: timeout, ..self }
    }

    /// Returns a client with its own memory budget, for requests that must not wait for those caused by tenants.
    pub fn with_separate_budget(&self) -> Self {
        Self { budget: Arc::default(), ..self.clone() }
    }

    pub fn with_namespace(&self, namespace: &str) -> Self {
        Self { namespace: namespace.to_owned(), ..self.clone() }
    }

    /// The namespace of the service account, or the one that the user has selected.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    pub async fn get<T: DeserializeOwned>(&self, path: &ResourcePath) -> ApiResult<T> {
        self.request_object(path, Request::get(path.as_str()).body(Vec::new()).map_err(ApiError::unreachable)?).await
    }

    /// Reads a response that is not JSON, such as a log. Bytes that are not UTF-8 are replaced.
    pub async fn get_text(&self, path: &ResourcePath) -> ApiResult<String> {
        let request = Request::get(path.as_str()).body(Vec::new()).map_err(ApiError::unreachable)?;
        with_timeout(self.response_timeout, async {
            let (mut permit, body) = self.send(path, request).await?;
            Ok(String::from_utf8_lossy(&permit.read_object(path, body).await?).into_owned())
        })
        .await
    }

    /// Returns `None` if the object does not exist.
    pub async fn find<T: DeserializeOwned>(&self, path: &ResourcePath) -> ApiResult<Option<T>> {
        match self.get(path).await {
            Err(error) if error.is_not_found() => Ok(None),
            found => found.map(Some),
        }
    }

    /// Returns the objects that match a label selector, or all if it is empty.
    pub async fn list<T: DeserializeOwned + Send>(&self, path: &ResourcePath, labels: &str) -> ApiResult<Vec<T>> {
        let mut all = Vec::new();
        self.for_each(path, ListParams::default().labels(labels), &mut |object| all.push(object)).await?;
        Ok(all)
    }

    /// Passes each selected object to `take`, so that the caller decides how many are kept. Returns the version from
    /// which a watch can continue. The limit of `selection` is the size of a page.
    pub async fn for_each<T: DeserializeOwned>(
        &self,
        path: &ResourcePath,
        selection: ListParams,
        take: &mut (dyn FnMut(T) + Send),
    ) -> ApiResult<String> {
        let mut params = selection;
        params.limit.get_or_insert(PAGE_SIZE);
        loop {
            let request = kube::core::Request::new(path.as_str()).list(&params).map_err(ApiError::unreachable)?;
            let (mut permit, body) = with_timeout(self.response_timeout, self.send(path, request)).await?;
            let page = with_timeout(PAGE_TIMEOUT, permit.read_list(body, take)).await?;
            if page.r#continue.is_empty() {
                return Ok(page.resource_version);
            }
            params.continue_token = Some(page.r#continue);
        }
    }

    /// Creates an object. After a lost response the object may exist; a second attempt is then a conflict of names.
    pub async fn create<T: DeserializeOwned>(&self, path: &ResourcePath, object: &impl Serialize) -> ApiResult<T> {
        self.request_object(path, with_json(Request::post(path.as_str()), JSON, object)?).await
    }

    /// Replaces an object. It is a conflict if the object has changed since its `resourceVersion`.
    pub async fn replace<T: DeserializeOwned>(&self, path: &ResourcePath, object: &impl Serialize) -> ApiResult<T> {
        self.request_object(path, with_json(Request::put(path.as_str()), JSON, object)?).await
    }

    /// `patch` is a JSON merge patch (RFC 7386).
    pub async fn patch(&self, path: &ResourcePath, patch: &Value) -> ApiResult<()> {
        let request = Request::patch(format!("{}?fieldManager=kraftlet", path.as_str()));
        let request = with_json(request, "application/merge-patch+json", patch)?;
        self.request_object::<IgnoredAny>(path, request).await.map(drop)
    }

    /// `options` are `DeleteOptions`.
    pub async fn delete(&self, path: &ResourcePath, options: &Value) -> ApiResult<()> {
        self.request_object::<IgnoredAny>(path, with_json(Request::delete(path.as_str()), JSON, options)?)
            .await
            .map(drop)
    }

    /// The time of the API server's clock, to the second. Every user may create a SelfSubjectReview. It is not stored,
    /// but has a time of creation.
    pub async fn server_time(&self) -> ApiResult<SystemTime> {
        let review: Value = self.create(&ApiResource::SELF_REVIEWS.all(), &json!({})).await?;
        let time = review.pointer("/metadata/creationTimestamp").and_then(Value::as_str);
        Ok(time.and_then(parse_time).unwrap_or_else(SystemTime::now))
    }

    /// Watches the selected objects from the resource version `since` on.
    pub async fn watch(&self, path: &ResourcePath, selection: WatchParams, since: &str) -> ApiResult<WatchStream> {
        let request = kube::core::Request::new(path.as_str()).watch(&selection.timeout(WATCH_SECONDS), since);
        let request = request.map_err(ApiError::unreachable)?;
        let (_, body) = with_timeout(self.response_timeout, self.send(path, request)).await?;
        Ok(WatchStream::new(body))
    }

    /// Opens `port` of `pod` as a byte stream. Unless that needs `kubectl port-forward`, there is no local port that other
    /// users of this machine could connect to. This succeeds even if no process listens on the port.
    pub async fn port_forward(&self, pod: &str, port: u16) -> ApiResult<(Box<dyn ByteStream>, ForwardFailure)> {
        // The name becomes part of a path, so it is checked first.
        ApiResource::PODS.named(self.namespace(), pod)?;
        if let Some(forwards) = &self.kubectl_forwards {
            let (stream, forward) = forwards.connect(self.namespace(), pod, port).await?;
            return Ok((Box::new(stream), forward_failure(forward.failure())));
        }
        let pods: kube::Api<Pod> = kube::Api::namespaced(self.client.clone(), self.namespace());
        let mut opened = pods.portforward(pod, &[port]).await.map_err(port_forward_error);
        if let Err(ApiError::Rejected { code: 429, .. }) = opened {
            sleep(USUAL_RETRY_AFTER).await;
            opened = pods.portforward(pod, &[port]).await.map_err(port_forward_error);
        }

        let mut forwarded = opened?;
        let missing = || ApiError::unreachable("no stream was opened");
        let stream = forwarded.take_stream(port).ok_or_else(missing)?;
        let error = forwarded.take_error(port).ok_or_else(missing)?;
        Ok((Box::new(stream), forward_failure(error)))
    }

    async fn request_object<T: DeserializeOwned>(&self, path: &ResourcePath, request: JsonRequest) -> ApiResult<T> {
        with_timeout(self.response_timeout, async {
            let (mut permit, body) = self.send(path, request).await?;
            let bytes = permit.read_object(path, body).await?;
            serde_json::from_slice(&bytes).map_err(ApiError::InvalidJson)
        })
        .await
    }

    async fn send(&self, path: &ResourcePath, mut request: JsonRequest) -> ApiResult<(RequestPermit<'_>, Body)> {
        let mut permit = self.budget.acquire().await?;
        request.headers_mut().insert(header::ACCEPT, HeaderValue::from_static(JSON));
        let method = request.method().clone();
        let repetition = (method == Method::GET).then(|| request.clone());
        let mut response = self.client.send(request.map(Body::from)).await.map_err(ApiError::unreachable)?;
        if let Some((request, wait)) = repetition.zip(retry_after(&response)) {
            drop(response);
            sleep(wait).await;
            response = self.client.send(request.map(Body::from)).await.map_err(ApiError::unreachable)?;
        }
        if method != Method::GET && !path.as_str().contains("dryRun") {
            response
                .headers()
                .get_all(header::WARNING)
                .iter()
                .filter_map(warning_text)
                .for_each(|text| (self.report_warning)(&text));
        }

        let status = response.status();
        tracing::debug!("{method} {:.600}: {status}", path.as_str());
        if status.is_success() {
            return Ok((permit, response.into_body()));
        }
        let body = permit.read_object(path, response.into_body()).await.unwrap_or_default();
        Err(ApiError::from_response(status.as_u16(), &body))
    }
}

impl std::fmt::Debug for ApiClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ApiClient").field("namespace", &self.namespace).finish_non_exhaustive()
    }
}

/// The short time after which an overloaded API server asks for the request again (API Priority and Fairness).
fn retry_after(response: &Response<Body>) -> Option<Duration> {
    let seconds = response.headers().get(header::RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    let wait = Duration::from_secs(seconds);
    (response.status() == StatusCode::TOO_MANY_REQUESTS && wait <= MAX_RETRY_AFTER).then_some(wait)
}

/// The API server writes `299 - "text"`, and escapes only quotes and backslashes.
fn warning_text(header: &HeaderValue) -> Option<String> {
    serde_json::from_slice(header.as_bytes().strip_prefix(b"299 - ")?).ok()
}

fn with_json(request: Builder, content_type: &str, object: &impl Serialize) -> ApiResult<JsonRequest> {
    let body = serde_json::to_vec(object).map_err(ApiError::InvalidJson)?;
    request.header(header::CONTENT_TYPE, content_type).body(body).map_err(ApiError::unreachable)
}

fn forward_failure(error: impl Future<Output = Option<String>> + Send + 'static) -> ForwardFailure {
    Box::pin(async move { Some(timeout(ERROR_TIMEOUT, error).await.ok()??.trim().to_owned()) })
}

/// Names the cause. Without this, the user could see the whole body of a response, such as the HTML page of a proxy.
fn port_forward_error(error: kube::Error) -> ApiError {
    let (code, reason) = match error {
        kube::Error::Api(status) => (status.code, status.message),
        kube::Error::UpgradeConnection(UpgradeConnectionError::ProtocolSwitch(status)) => {
            (status.as_u16(), "the connection was not upgraded to WebSocket".to_owned())
        }
        error => return ApiError::unreachable(error),
    };
    let message = match code {
        // The WebSocket request is a GET. Since Kubernetes 1.35 it also needs permission to create.
        403 => "no permission to get and create pods/portforward (403)".to_owned(),
        404 => "the pod does not exist (404)".to_owned(),
        _ => format!("port-forward failed: {reason} ({code})"),
    };
    ApiError::Rejected { code, message }
}

/// Reads the CA file for each connection, because the cluster's CA may change.
fn connector(roots: &Path) -> Result<HttpsConnector<HttpConnector>, BoxError> {
    let pem = read_service_account_file(roots)?;
    let mut store = RootCertStore::empty();
    for block in pki::pem_blocks(pem.as_bytes()).map_err(|error| format!("{}: {error}", roots.display()))? {
        let unusable = |_| format!("{}: line {}: not a CA certificate", roots.display(), block.line);
        store.add(CertificateDer::from(block.der.as_slice())).map_err(unusable)?;
    }
    let config = ClientConfig::builder_with_provider(pki::crypto_provider())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(store)
        .with_no_client_auth();
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_connect_timeout(Some(RESPONSE_TIMEOUT));
    tcp.set_keepalive(Some(Duration::from_secs(30)));
    Ok(HttpsConnectorBuilder::new().with_tls_config(config).https_only().enable_http1().wrap_connector(tcp))
}

fn with_credentials(mut request: Request<Body>, base: &str, token: &Path) -> ApiResult<Request<Body>> {
    let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
    *request.uri_mut() = format!("{base}{path}").parse().map_err(ApiError::unreachable)?;
    let text = read_service_account_file(token)?;
    let bearer = Zeroizing::new(format!("Bearer {}", text.trim()));
    let mut value = HeaderValue::from_str(&bearer).map_err(|_| ApiError::InvalidToken { file: token.to_owned() })?;
    value.set_sensitive(true);
    request.headers_mut().insert(header::AUTHORIZATION, value);
    Ok(request)
}

async fn send_through_socket(socket: Arc<PathBuf>, mut request: Request<Body>) -> Result<Response<Incoming>, BoxError> {
    let stream = UnixStream::connect(socket.as_path()).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // This task ends with the response body, or with the port-forward for which the connection was upgraded.
    tokio::spawn(connection.with_upgrades());
    // kubectl proxy only accepts requests for localhost.
    request.headers_mut().insert(header::HOST, HeaderValue::from_static("localhost"));
    Ok(sender.send_request(request).await?)
}

fn read_service_account_file(file: &Path) -> ApiResult<Zeroizing<String>> {
    let unreadable = |source| ApiError::Unreadable { file: file.to_owned(), source };
    let bytes = disk::read(file, SymlinkHandling::Follow, MAX_FILE_BYTES).map_err(unreadable)?;
    let text = std::str::from_utf8(&bytes);
    let text = text.map_err(|error| unreadable(io::Error::new(io::ErrorKind::InvalidData, error)))?;
    Ok(Zeroizing::new(text.to_owned()))
}
