//! The HTTP/1.1 server used by all ports, with optional TLS.
//!
//! Clients are not trusted. The size of headers and bodies, the number of connections and their duration are limited,
//! and a request is processed only after it has arrived completely: see [`crate::base::network::http_server::table`].
//!
//! This file does I/O.

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Bytes, Incoming};
use hyper::header::HeaderValue;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode, header};
use hyper_util::rt::{TokioIo, TokioTimer};
use rustls::ServerConfig;
use serde::{Deserialize, Serialize};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::base::network::http_server::rate_limiter::HandshakeLimiter;
use crate::base::network::http_server::table::{ConnectionLimits, ConnectionTable};
use crate::base::network::tcp::ByteStream;
use crate::base::{Reason, lock, steady_now};

pub type HttpResponse = Response<Full<Bytes>>;

/// The JSON body of the response to a refused request.
#[derive(Serialize, Deserialize)]
pub struct RefusalBody {
    pub reason: String,
    pub message: String,
}

/// The source of a request, according to its connection. It is in the extensions of each request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HttpCaller {
    pub address: IpAddr,
    /// Whether the client has presented a certificate that the port's TLS configuration accepts.
    pub has_certificate: bool,
}

/// For the ports of an agent: enough for a kubelet, two Prometheus servers, some people, and in a CA rotation the other
/// agents. Each connection needs 10 KiB, and up to 128 KiB in the kernel ([`SOCKET_BUFFER_BYTES`]). An order has a few
/// bytes, the page of a large cluster some megabytes.
const AGENT_LIMITS: ConnectionLimits = ConnectionLimits {
    connections: 64,
    body_bytes: 4 * 1024,
    all_body_bytes: 8 * 1024 * 1024,
    idle_timeout: READ_TIMEOUT,
};

/// Requests for these paths are answered even if the port is busy.
pub const PROBE_PATHS: [&str; 5] = ["/startupz", "/livez", "/readyz", "/v1/safe-to-stop", "/v1/safe-to-remove"];

/// A request has a few hundred bytes. The smallest buffer that hyper accepts is 8 KiB.
pub(crate) const MAX_HEADER_BYTES: usize = 8 * 1024;
pub(crate) const MAX_HEADERS: usize = 32;

/// The time limit for a TLS handshake, and for a body.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// From this age on, a response announces the end of its connection. An end without notice could cross the client's next
/// request. If the client is gone or does not read, the connection ends one idle timeout later.
const MAX_AGE: Duration = Duration::from_secs(60);

/// The time for a response in progress to finish when its connection reaches the maximum age, or at a shutdown.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);

/// The size of a connection's send buffer, and of its receive buffer. The kernel doubles both (socket(7)). Without a
/// limit they grow to several megabytes if one side does not read, and count towards the memory limit of the container.
const SOCKET_BUFFER_BYTES: u32 = 32 * 1024;

/// The same as that of [`TcpListener::bind`].
const ACCEPT_BACKLOG: u32 = 128;

/// The delay after a failed `accept`, for example without free file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The type of the first record of every TLS connection (RFC 8446, 5.1). No HTTP request begins with this byte.
const HANDSHAKE_RECORD: u8 = 22;

#[derive(Debug)]
pub struct HttpPort {
    pub listener: TcpListener,
    pub response_timeout: Duration,
    pub limits: ConnectionLimits,
    pub encryption: PortTls,
}

/// The use of TLS on a port. Each new connection gets the current TLS configuration.
#[derive(Debug)]
pub enum PortTls {
    None,
    /// TLS and plain HTTP on the same port. TLS needs a configuration.
    Optional(watch::Receiver<Option<Arc<ServerConfig>>>, HandshakeLimiter),
    Required(watch::Receiver<Arc<ServerConfig>>, HandshakeLimiter),
}

type RequestHandler = Box<dyn Fn(Request<Bytes>) -> Pin<Box<dyn Future<Output = HttpResponse> + Send>> + Send + Sync>;

struct HttpServer {
    answer: RequestHandler,
    response_timeout: Duration,
    encryption: PortTls,
    /// Dropping its sender closes a connection.
    table: Mutex<ConnectionTable<oneshot::Sender<()>>>,
}

/// The entry of a connection in the table, removed on drop.
struct ConnectionEntry {
    server: Arc<HttpServer>,
    number: u64,
    source: IpAddr,
}

/// A request or response body. When it is dropped, its bytes no longer count in the table.
struct CountedBody {
    bytes: Bytes,
    server: Arc<HttpServer>,
    number: u64,
}

/// A request that is rejected because it did not arrive completely, or because of a limit.
#[derive(Debug, thiserror::Error)]
enum HttpRefusal {
    #[error("the request body is too long, expected at most {most} bytes")]
    BodyTooLong { most: usize },
    #[error("the request body did not arrive within {} s", READ_TIMEOUT.as_secs())]
    BodyTimedOut,
    #[error("the connection was closed before the request body was complete")]
    BodyIncomplete,
    #[error("too many requests are in progress; try again later")]
    Busy,
}

/// Listens on all addresses, both IPv6 and IPv4 if the machine has both.
pub fn bind_all(port: u16) -> io::Result<TcpListener> {
    // Without IPv6, the error differs between machines. If the port is in use, IPv4 fails as well.
    bind((Ipv6Addr::UNSPECIFIED, port).into()).or_else(|_| bind((Ipv4Addr::UNSPECIFIED, port).into()))
}

/// Like [`TcpListener::bind`], but its connections have buffers of limited size.
pub fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv6() { TcpSocket::new_v6() } else { TcpSocket::new_v4() }?;
    socket.set_reuseaddr(true)?;
    // Accepted connections inherit the sizes.
    socket.set_recv_buffer_size(SOCKET_BUFFER_BYTES)?;
    socket.set_send_buffer_size(SOCKET_BUFFER_BYTES)?;
    socket.bind(address)?;
    socket.listen(ACCEPT_BACKLOG)
}

/// Serves connections until `stopped` closes, and returns when the last of them has ended. If a connection reaches
/// its maximum age, a response in progress may still take its full time; if the agent shuts down, one second.
pub async fn serve<A, F>(port: HttpPort, answer: A, mut stopped: watch::Receiver<()>)
where
    A: Fn(Request<Bytes>) -> F + Send + Sync + 'static,
    F: Future<Output = HttpResponse> + Send + 'static,
{
    let HttpPort { listener, response_timeout, limits, encryption } = port;
    let answer: RequestHandler = Box::new(move |request| Box::pin(answer(request)));
    let table = Mutex::new(ConnectionTable::new(limits));
    let server = Arc::new(HttpServer { answer, response_timeout, encryption, table });
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            _ = stopped.changed() => break,
            Some(_) = connections.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok((stream, from)) => {
                    if lock(&server.table).is_full() {
                        // First let connections read requests that have arrived already, so that these are not
                        // closed. Two pauses, because `ConnectionEntry::respond` may pause once.
                        yield_now().await;
                        yield_now().await;
                    }
                    // A socket for IPv6 and IPv4 reports IPv4 addresses as IPv6.
                    let source = from.ip().to_canonical();
                    let (end, ended) = oneshot::channel();
                    let number = lock(&server.table).open(source, end);
                    let entry = ConnectionEntry { server: Arc::clone(&server), number, source };
                    let connection = serve_connection(stream, entry, stopped.clone());
                    connections.spawn(async {
                        tokio::select! {
                            _ = ended => {}
                            () = connection => {}
                        }
                    });
                }
                // The client has disconnected already, or there are no free file descriptors.
                Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
            }
        }
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

impl HttpPort {
    /// A port without TLS, with the limits for an agent.
    pub fn plain(listener: TcpListener, response_timeout: Duration) -> Self {
        Self { listener, response_timeout, limits: AGENT_LIMITS, encryption: PortTls::None }
    }
}

async fn serve_connection(stream: TcpStream, entry: ConnectionEntry, mut stopped: watch::Receiver<()>) {
    let accepted = tokio::select! {
        accepted = accept_stream(stream, entry.source, &entry.server.encryption) => accepted,
        _ = stopped.changed() => return,
    };
    let Some((caller, stream)) = accepted else { return };
    let idle_timeout = lock(&entry.server.table).limits.idle_timeout;
    let opened = Instant::now();
    let service = service_fn(|request| async {
        let mut answer = entry.respond(request, caller).await.unwrap_or_else(|refusal| refusal.response());
        if opened.elapsed() >= MAX_AGE {
            answer.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        Ok::<_, Infallible>(answer)
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(idle_timeout)
        .max_buf_size(MAX_HEADER_BYTES)
        .max_headers(MAX_HEADERS)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    let mut grace = SHUTDOWN_GRACE;
    tokio::select! {
        // Connection errors are the client's concern and are not logged.
        _ = connection.as_mut() => return,
        _ = stopped.changed() => {}
        () = sleep(MAX_AGE + idle_timeout) => if lock(&entry.server.table).has_request(entry.number) {
            grace += entry.server.response_timeout;
        }
    }
    connection.as_mut().graceful_shutdown();
    tokio::select! {
        _ = timeout(grace, connection.as_mut()) => return,
        _ = stopped.changed(), if grace > SHUTDOWN_GRACE => {}
    }
    let _ = timeout(SHUTDOWN_GRACE, connection).await;
}

/// `None` if the TLS handshake fails, takes too long or exceeds the rate limit.
async fn accept_stream(
    stream: TcpStream,
    address: IpAddr,
    encryption: &PortTls,
) -> Option<(HttpCaller, Box<dyn ByteStream>)> {
    let tls_and_limiter = match encryption {
        PortTls::None => None,
        PortTls::Required(tls, handshakes) => Some((Arc::clone(&tls.borrow()), handshakes)),
        PortTls::Optional(tls, handshakes) => {
            let tls = tls.borrow().clone();
            let mut first = [0];
            if tls.is_some() {
                timeout(READ_TIMEOUT, stream.peek(&mut first)).await.ok()?.ok()?;
            }
            tls.filter(|_| first == [HANDSHAKE_RECORD]).map(|tls| (tls, handshakes))
        }
    };
    let Some((tls, handshakes)) = tls_and_limiter else {
        return Some((HttpCaller { address, has_certificate: false }, Box::new(stream)));
    };
    if !handshakes.permit(address, steady_now()) {
        return None;
    }
    // Without this, the last packet of a handshake would wait for an acknowledgement. A response is a single write.
    let _ = stream.set_nodelay(true);
    let stream = timeout(READ_TIMEOUT, TlsAcceptor::from(tls).accept(stream)).await.ok()?.ok()?;
    let has_certificate = stream.get_ref().1.peer_certificates().is_some();
    Some((HttpCaller { address, has_certificate }, Box::new(stream)))
}

impl ConnectionEntry {
    async fn respond(&self, request: Request<Incoming>, caller: HttpCaller) -> Result<HttpResponse, HttpRefusal> {
        // hyper processes up to 16 requests of one connection in a row. Without a pause between them, clients with
        // many requests would delay health probes by seconds.
        if lock(&self.server.table).has_responded(self.number) {
            yield_now().await;
        }
        let (mut head, body) = request.into_parts();
        let body = timeout(READ_TIMEOUT, self.read_body(body)).await.map_err(|_| HttpRefusal::BodyTimedOut)??;
        let is_probe = PROBE_PATHS.contains(&head.uri.path());
        if !lock(&self.server.table).begin_request(self.number, is_probe) {
            return Err(HttpRefusal::Busy);
        }
        head.extensions.insert(caller);
        let (head, body) = (self.server.answer)(Request::from_parts(head, body)).await.into_parts();
        // This future is only dropped before this line if its connection ends, which also removes its entry.
        lock(&self.server.table).end_request(self.number);
        // The body is complete already, so this does not wait.
        let Ok(body) = body.collect().await;
        let body = body.to_bytes();
        lock(&self.server.table).add_bytes(self.number, body.len());
        Ok(Response::from_parts(head, Full::new(self.counted_body(body))))
    }

    async fn read_body(&self, mut body: Incoming) -> Result<Bytes, HttpRefusal> {
        let most = lock(&self.server.table).limits.body_bytes;
        if body.size_hint().lower() > most as u64 {
            return Err(HttpRefusal::BodyTooLong { most });
        }
        let mut bytes = Vec::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|_| HttpRefusal::BodyIncomplete)?;
            let Some(more) = frame.data_ref() else { continue };
            if bytes.len() + more.len() > most {
                return Err(HttpRefusal::BodyTooLong { most });
            }
            lock(&self.server.table).add_bytes(self.number, more.len());
            bytes.extend_from_slice(more);
        }
        Ok(self.counted_body(bytes.into()))
    }

    fn counted_body(&self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(CountedBody { bytes, server: Arc::clone(&self.server), number: self.number })
    }
}

impl Drop for ConnectionEntry {
    fn drop(&mut self) {
        lock(&self.server.table).close(self.number);
    }
}

impl AsRef<[u8]> for CountedBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for CountedBody {
    fn drop(&mut self) {
        lock(&self.server.table).subtract_bytes(self.number, self.bytes.len());
    }
}

impl HttpRefusal {
    fn response(&self) -> HttpResponse {
        let (status, reason) = match self {
            Self::BodyTooLong { .. } => (StatusCode::PAYLOAD_TOO_LARGE, Reason::RequestBodyTooLarge),
            Self::BodyTimedOut => (StatusCode::REQUEST_TIMEOUT, Reason::RequestBodyTimedOut),
            Self::BodyIncomplete => (StatusCode::BAD_REQUEST, Reason::RequestBodyIncomplete),
            Self::Busy => (StatusCode::SERVICE_UNAVAILABLE, Reason::RequestLimitExceeded),
        };
        let refusal = RefusalBody { reason: reason.to_string(), message: self.to_string() };
        // Two strings can always be represented in JSON.
        response(status, "application/json", serde_json::to_vec(&refusal).unwrap_or_default())
    }
}

/// A response that no client may cache, and whose content type no browser may guess.
pub fn response(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> HttpResponse {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

#[cfg(test)]
mod tests {
    use rustls::server::ResolvesServerCertUsingSni;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::sync::mpsc;

    use super::*;
    use crate::base::network::http_server::rate_limiter::TokenBucketRate;
    use crate::pki::crypto_provider;

    #[tokio::test]
    async fn handshakes_are_limited_where_tls_is_required() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let tls = ServerConfig::builder_with_provider(crypto_provider()).with_safe_default_protocol_versions().unwrap();
        let tls = Arc::new(tls.with_no_client_auth().with_cert_resolver(Arc::new(ResolvesServerCertUsingSni::new())));
        let handshakes = HandshakeLimiter::new([TokenBucketRate { burst: 1, every: MAX_AGE }; 2]);
        let encryption = PortTls::Required(watch::channel(tls).1, handshakes);
        for is_refused in [false, true] {
            let _client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let (stream, from) = listener.accept().await.unwrap();
            // A permitted handshake waits for the first packet of the client.
            let ended = timeout(Duration::ZERO, accept_stream(stream, from.ip(), &encryption)).await;
            assert_eq!(ended.is_ok(), is_refused);
        }
    }

    #[tokio::test]
    async fn buffers_of_accepted_connections_are_limited() {
        let listener = bind_all(0).unwrap();
        let port = listener.local_addr().unwrap().port();
        let _client = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        let socket = TcpSocket::from_std_stream(stream.into_std().unwrap());
        let sizes = [socket.recv_buffer_size().unwrap(), socket.send_buffer_size().unwrap()];
        assert_eq!(sizes, [2 * SOCKET_BUFFER_BYTES; 2]);
    }

    #[tokio::test]
    async fn arrived_request_is_answered_if_the_table_is_full() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let limits = ConnectionLimits { connections: 1, ..AGENT_LIMITS };
        let port = HttpPort { limits, ..HttpPort::plain(listener, READ_TIMEOUT) };
        let (_stop, stopped) = watch::channel(());
        tokio::spawn(serve(port, |_: Request<Bytes>| async { HttpResponse::new(Full::default()) }, stopped));
        // A connection that is closed too early still responds half of the time, because `select!` is random.
        for _ in 0..8 {
            let mut client = TcpStream::connect(address).await.unwrap();
            for is_second in [false, true] {
                client.write_all(b"GET /readyz HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
                let _other = is_second.then(|| std::net::TcpStream::connect(address).unwrap());
                assert_ne!(client.read(&mut [0; 1024]).await.unwrap(), 0);
            }
        }
    }

    #[tokio::test]
    async fn request_body_counts_only_until_it_is_dropped() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let limits = ConnectionLimits { connections: 8, body_bytes: 8, all_body_bytes: 8, ..AGENT_LIMITS };
        let port = HttpPort { limits, ..HttpPort::plain(listener, READ_TIMEOUT) };
        let (sender, mut received) = mpsc::unbounded_channel();
        let answer = move |request: Request<Bytes>| {
            drop(request);
            sender.send(()).unwrap();
            std::future::pending::<HttpResponse>()
        };
        let (_stop, stopped) = watch::channel(());
        tokio::spawn(serve(port, answer, stopped));
        let mut clients = Vec::new();
        for _ in 0..2 {
            let mut client = TcpStream::connect(address).await.unwrap();
            let request = b"POST / HTTP/1.1\r\nhost: localhost\r\ncontent-length: 8\r\n\r\n12345678";
            client.write_all(request).await.unwrap();
            clients.push(client);
            assert_eq!(timeout(READ_TIMEOUT, received.recv()).await, Ok(Some(())));
        }
    }

    #[test]
    fn many_requests_of_a_client_do_not_delay_another_one() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let paths = runtime.block_on(async {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
            let address = listener.local_addr().unwrap();
            let mut clients = Vec::new();
            for (path, count) in [("/metrics", 10), ("/readyz", 1)] {
                let mut client = TcpStream::connect(address).await.unwrap();
                let requests = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n").repeat(count);
                client.write_all(requests.as_bytes()).await.unwrap();
                clients.push(client);
            }
            let (sender, mut received) = mpsc::unbounded_channel();
            let answer = move |request: Request<Bytes>| {
                sender.send(request.uri().path().to_owned()).unwrap();
                async { HttpResponse::new(Full::default()) }
            };
            let (_stop, stopped) = watch::channel(());
            let mut paths = Vec::new();
            tokio::select! {
                () = serve(HttpPort::plain(listener, READ_TIMEOUT), answer, stopped) => {}
                () = async {
                    while paths.len() < 11 {
                        paths.extend(received.recv().await);
                    }
                } => {}
            }
            paths
        });
        assert_eq!(paths.last().map(String::as_str), Some("/metrics"), "{paths:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn incomplete_requests_end_at_their_deadline() {
        let tls = ServerConfig::builder_with_provider(crypto_provider()).with_safe_default_protocol_versions().unwrap();
        let tls = Arc::new(tls.with_no_client_auth().with_cert_resolver(Arc::new(ResolvesServerCertUsingSni::new())));
        let head = "POST / HTTP/1.1\r\nhost: localhost\r\n";
        let half_body = format!("{head}content-length: 8\r\n\r\n1234");
        for sent in ["", "\x16\x03\x01", head, &half_body] {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
            let mut client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            std::io::Write::write_all(&mut client, sent.as_bytes()).unwrap();
            let (stream, from) = listener.accept().await.unwrap();
            let handshakes = HandshakeLimiter::new([TokenBucketRate { burst: 1, every: MAX_AGE }; 2]);
            let server = Arc::new(HttpServer {
                answer: Box::new(|_| Box::pin(std::future::pending())),
                response_timeout: READ_TIMEOUT,
                encryption: PortTls::Optional(watch::channel(Some(Arc::clone(&tls))).1, handshakes),
                table: Mutex::new(ConnectionTable::new(AGENT_LIMITS)),
            });
            let number = lock(&server.table).open(from.ip(), oneshot::channel().0);
            let (_stop, stopped) = watch::channel(());
            let served = serve_connection(stream, ConnectionEntry { server, number, source: from.ip() }, stopped);
            // The clock is paused, and advances to the next deadline whenever the runtime is idle.
            assert!(timeout(MAX_AGE / 2, served).await.is_ok(), "{sent:?}");
        }
    }
}
