//! Webhook or signer in its own process, with TLS, HTTP and a simulated API server, and clients for it.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Error, Result, ensure};
use http::{Method, Request, Response, request};
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::client::conn::http1::SendRequest;
use hyper_util::rt::TokioIo;
use kraftlet::base::network;
use kraftlet::base::network::{ConnectionLimits, HandshakeLimiter, HttpPort, HttpResponse, PortTls, TokenBucketRate};
use kraftlet::kubernetes::ApiClient;
use kraftlet::pki::{RenewPoint, certificate_pem, crypto_provider};
use kraftlet::signer::CaStore;
use kraftlet::state::{CaOwner, CaReplacementSchedule, TrustFirst};
use kraftlet_e2e::process::{ChildProcess, resident_kb};
use kube::Client;
use kube::client::Body;
use nix::sys::prctl;
use nix::sys::signal::Signal;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, ServerName};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

const SIGNER_NAME: &str = "kraftlet.dev/kafka-node";

const DAY: Duration = Duration::from_secs(86400);

/// A rate that no benchmark reaches.
pub(crate) const UNLIMITED: TokenBucketRate = TokenBucketRate { burst: 1 << 30, every: Duration::from_nanos(1) };

/// A simulated API server. It stores Secrets in memory. `respond` returns status and object for all other paths.
pub(crate) fn simulated_api(respond: fn(&str) -> (u16, Value)) -> ApiClient {
    let secrets = Arc::new(Mutex::new(BTreeMap::new()));
    let service = tower::service_fn(move |request: Request<Body>| {
        let secrets = Arc::clone(&secrets);
        async move {
            let (head, body) = request.into_parts();
            let body = body.collect().await?.to_bytes();
            let path = head.uri.to_string();
            let (status, object) = if path.contains("/secrets") {
                handle_secret_request(&secrets, &head.method, &path, &body)
            } else {
                respond(&path)
            };
            Ok::<_, Error>(Response::builder().status(status).body(Full::new(Bytes::from(object.to_string())))?)
        }
    });
    ApiClient::from_client(Client::new(service, "system"), "system")
}

fn handle_secret_request(
    secrets: &Mutex<BTreeMap<String, Value>>,
    method: &Method,
    path: &str,
    body: &[u8],
) -> (u16, Value) {
    let mut secrets = secrets.lock().unwrap_or_else(PoisonError::into_inner);
    if *method == Method::GET && path.contains("/secrets?") {
        return (200, json!({"items": secrets.values().collect::<Vec<_>>()}));
    }
    let object: Value = serde_json::from_slice(body).unwrap_or_default();
    let name = object["metadata"]["name"].as_str().or(path.rsplit('/').next()).unwrap_or_default().to_owned();
    if *method != Method::GET {
        secrets.insert(name.clone(), object);
    }
    secrets.get(&name).map_or((404, json!({})), |found| (200, found.clone()))
}

/// The signer's CAs, in Secrets of the simulated API server.
pub(crate) fn ca_store(api: &ApiClient) -> Result<Arc<CaStore>> {
    let renew_point = RenewPoint::from_percent(80)?;
    let schedule = CaReplacementSchedule { lifetime: 3650 * DAY, renew_point, trusted_first: TrustFirst::AtLeast(DAY) };
    // The receiver is dropped, so no Events are created.
    let (events, _) = mpsc::channel(1);
    Ok(Arc::new(CaStore::new(api.clone(), api.namespace(), SIGNER_NAME, 90 * DAY, schedule, events)))
}

/// Serves HTTPS with a certificate of these CAs. Prints the port and the CA, which [`ServerProcess::start`] reads.
pub(crate) async fn serve<A, F>(store: &CaStore, limits: ConnectionLimits, respond: A) -> Result<()>
where
    A: Fn(Request<Bytes>) -> F + Send + Sync + 'static,
    F: Future<Output = HttpResponse> + Send + 'static,
{
    // Also ends the server if the benchmark aborts.
    prctl::set_pdeathsig(Signal::SIGKILL)?;
    let issuer = store.issuing_ca(&CaOwner::Signer, DAY).await?;
    let leaf = store.issue_serving_certificate(&["localhost".parse()?]).await?;
    let listener = network::bind((Ipv4Addr::LOCALHOST, 0).into())?;
    println!("{}", listener.local_addr()?.port());
    println!("{}", certificate_pem(issuer.ca.certificate()));
    let (_stop, stopped) = watch::channel(());
    let (_tls_config, current_tls_config) = watch::channel(leaf.config);
    let encryption = PortTls::Required(current_tls_config, HandshakeLimiter::new([UNLIMITED; 2]));
    let port = HttpPort { listener, response_timeout: DAY, limits, encryption };
    network::serve(port, respond, stopped).await;
    Ok(())
}

#[derive(Debug, Clone)]
pub(crate) struct ValidRequest {
    /// `signer` or `webhook`.
    pub(crate) server: &'static str,
    pub(crate) head: fn() -> request::Builder,
    pub(crate) body: Bytes,
    /// A text that each response must contain.
    pub(crate) expected: &'static str,
}

impl ValidRequest {
    pub(crate) async fn send(&self, connection: &mut SendRequest<Full<Bytes>>) -> Result<()> {
        let response = connection.send_request((self.head)().body(Full::new(self.body.clone()))?).await?;
        let status = response.status();
        let body = response.into_body().collect().await?.to_bytes();
        let body = String::from_utf8_lossy(&body);
        ensure!(status == 200 && body.contains(self.expected), "{status}: {body}");
        Ok(())
    }
}

pub(crate) struct ServerProcess {
    process: ChildProcess,
    address: SocketAddr,
    tls: TlsConnector,
}

impl ServerProcess {
    /// Starts this program again as `signer` or `webhook`.
    pub(crate) fn start(server: &str) -> Result<Arc<Self>> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["serve", server]).stdout(Stdio::piped());
        let process = ChildProcess::spawn(server, &mut command, Path::new("standard error"))?;
        let (_, output) = process.streams();
        let mut lines = BufReader::new(output.context("the server was started without a pipe")?).lines();
        let port: u16 = lines.next().context("the server has printed no port")??.parse()?;
        let ca = lines.map_while(Result::ok).take_while(|line| !line.is_empty());
        let ca: String = ca.map(|line| line + "\n").collect();
        let mut anchors = RootCertStore::empty();
        anchors.add(CertificateDer::from_pem_slice(ca.as_bytes())?)?;
        let config = ClientConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(anchors)
            .with_no_client_auth();
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        Ok(Arc::new(Self { process, address, tls: TlsConnector::from(Arc::new(config)) }))
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    pub(crate) async fn handshake(&self, stream: TcpStream) -> Result<TlsStream<TcpStream>> {
        stream.set_nodelay(true)?;
        Ok(self.tls.connect(ServerName::try_from("localhost")?, stream).await?)
    }

    pub(crate) async fn connect(&self) -> Result<SendRequest<Full<Bytes>>> {
        let stream = self.handshake(TcpStream::connect(self.address).await?).await?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(sender)
    }

    /// Sends a request `count` times on parallel connections. Each is replaced after `per_connection` requests.
    pub(crate) async fn send_many(
        self: &Arc<Self>,
        request: &ValidRequest,
        connections: usize,
        count: usize,
        per_connection: usize,
    ) -> Result<()> {
        let mut workers = JoinSet::new();
        for _ in 0..connections {
            let (server, request) = (Arc::clone(self), request.clone());
            workers.spawn(async move {
                let mut remaining = count / connections;
                while remaining > 0 {
                    let mut connection = server.connect().await?;
                    let requests = per_connection.min(remaining);
                    for _ in 0..requests {
                        request.send(&mut connection).await?;
                    }
                    remaining -= requests;
                }
                Ok::<_, Error>(())
            });
        }
        while let Some(result) = workers.join_next().await {
            result??;
        }
        Ok(())
    }

    /// As [`Self::send_many`]. Returns the number of requests that the server processes in one second of CPU time.
    pub(crate) async fn requests_per_cpu_second(
        self: &Arc<Self>,
        request: &ValidRequest,
        connections: usize,
        count: usize,
        per_connection: usize,
    ) -> Result<f64> {
        let before = self.cpu_time()?;
        self.send_many(request, connections, count, per_connection).await?;
        let used = self.cpu_time()?.saturating_sub(before);
        Ok((count / connections * connections) as f64 / used.as_secs_f64().max(0.001))
    }

    /// The CPU time of the process in user and kernel mode, in clock ticks of 10 ms (proc(5), `stat`).
    fn cpu_time(&self) -> Result<Duration> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.process.pid))?;
        let (_, fields) = stat.rsplit_once(')').context("/proc/PID/stat has no process name")?;
        let ticks: u64 = fields.split_whitespace().skip(11).take(2).filter_map(|one| one.parse::<u64>().ok()).sum();
        Ok(Duration::from_millis(ticks * 10))
    }

    pub(crate) fn peak_memory_kb(&self) -> Result<f64> {
        resident_kb(self.process.pid, "VmHWM")
    }
}
