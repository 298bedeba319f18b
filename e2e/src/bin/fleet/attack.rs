//! Sends valid requests while other clients open connections, and do not complete their handshakes or requests.

use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kraftlet_e2e::bench::percentile;
use kraftlet_e2e::process::ChildProcess;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use tokio::sync::oneshot;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, interval, timeout};

use crate::server_process::{ServerProcess, ValidRequest};

/// What an attacker sends on each connection. Then it waits until the server closes the connection, and opens the next
/// one.
#[derive(Debug, Clone, Copy)]
enum Attack {
    /// Nothing.
    IdleConnections,
    /// The first bytes of a ClientHello.
    HalfHandshakes,
    /// A request without the end of its header.
    HalfHeaders,
    /// A header, and half of the body with the length in the header.
    HalfBodies,
    /// Many requests at once. The attacker does not read the responses.
    Pipelines,
}

/// The attacks, and the number of connections of each.
const ATTACKS: [(Attack, usize); 5] = [
    (Attack::IdleConnections, 10_000),
    (Attack::HalfHandshakes, 300),
    (Attack::HalfHeaders, 300),
    (Attack::HalfBodies, 300),
    (Attack::Pipelines, 100),
];

/// The number of valid requests during each attack. Each uses a new connection.
const REQUESTS: usize = 300;

/// So the requests are spread over three seconds, from the first connections of the attack on.
const REQUEST_INTERVAL: Duration = Duration::from_millis(10);

/// The rate at which attackers replace closed connections. It is limited, because they share the cores with the server.
const REOPENED_PER_SECOND: f64 = 50.0;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The attackers use another address than the valid requests, as other pods do.
const ATTACKER_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// Prints a line for each attack: server, attack, number of valid requests, number of valid responses, the 99th
/// percentile of the response time in milliseconds, and the server's peak memory in kB.
pub(crate) async fn measure(request: &ValidRequest) -> Result<()> {
    verify_renegotiation_refused(&*ServerProcess::start(request.server)?)?;
    for (attack, connections) in ATTACKS {
        let server = ServerProcess::start(request.server)?;
        let (stop, stopped) = oneshot::channel::<()>();
        // On its own thread, so that a valid request does not wait for the tasks of the attackers.
        let target = Arc::clone(&server);
        let attackers = spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async {
                let _attackers = start_attackers(&target, attack, connections);
                let _ = stopped.await;
            });
            Ok::<_, std::io::Error>(())
        });
        let (mut times, mut pace) = (Vec::new(), interval(REQUEST_INTERVAL));
        for _ in 0..REQUESTS {
            pace.tick().await;
            let started_at = Instant::now();
            let response = async { request.send(&mut server.connect().await?).await };
            if matches!(timeout(RESPONSE_TIMEOUT, response).await, Ok(Ok(()))) {
                times.push(started_at.elapsed());
            }
        }
        drop(stop);
        attackers.await??;
        let times: Vec<f64> = times.iter().map(|time| time.as_secs_f64() * 1000.0).collect();
        let (responses, p99, memory_kb) = (times.len(), percentile(&times, 99), server.peak_memory_kb()?);
        println!("{}\t{attack:?}\t{REQUESTS}\t{responses}\t{p99:.1}\t{memory_kb}", request.server);
    }
    Ok(())
}

/// With TLS 1.2, a client can ask for another handshake on an open connection, which no limit of connections counts.
/// rustls cannot send this request, so openssl does.
fn verify_renegotiation_refused(server: &ServerProcess) -> Result<()> {
    let mut openssl = Command::new("openssl");
    openssl.args(["s_client", "-tls1_2", "-connect", &server.address().to_string()]);
    let log = tempfile::NamedTempFile::new()?;
    openssl.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log.reopen()?);
    let client = ChildProcess::spawn("openssl", &mut openssl, log.path())?;
    // Stays open, because openssl would not wait for the response after the end of its input.
    let mut input = client.streams().0.context("openssl was started without a pipe")?;
    input.write_all(b"R\n")?;
    client.wait()?;
    let errors = std::fs::read_to_string(log.path())?;
    ensure!(errors.contains("no renegotiation"), "the server did not refuse a renegotiation: {errors}");
    Ok(())
}

/// The attack lasts until the result is dropped.
fn start_attackers(server: &Arc<ServerProcess>, attack: Attack, connections: usize) -> JoinSet<()> {
    let mut attackers = JoinSet::new();
    for _ in 0..connections {
        let server = Arc::clone(server);
        attackers.spawn(async move {
            let mut pace = interval(Duration::from_secs_f64(connections as f64 / REOPENED_PER_SECOND));
            loop {
                pace.tick().await;
                // An error means that the server has rejected the connection, which is valid too.
                let _ = attack_once(&server, attack).await;
            }
        });
    }
    attackers
}

/// Opens a connection, sends the data of the attack, and waits until the server closes the connection.
async fn attack_once(server: &ServerProcess, attack: Attack) -> Result<()> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::from((ATTACKER_ADDRESS, 0)))?;
    let mut stream = socket.connect(server.address()).await?;
    let head = "POST /v1/sign HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer token\r\n";
    let data: Vec<u8> = match attack {
        Attack::IdleConnections => Vec::new(),
        Attack::HalfHandshakes => vec![0x16, 0x03, 0x01, 0x02, 0x00, 0x01],
        Attack::HalfHeaders => head.into(),
        Attack::HalfBodies => format!("{head}content-length: 1000\r\n\r\n{}", "x".repeat(500)).into(),
        Attack::Pipelines => "GET /readyz HTTP/1.1\r\nhost: localhost\r\n\r\n".repeat(1000).into(),
    };
    if matches!(attack, Attack::IdleConnections | Attack::HalfHandshakes) {
        stream.write_all(&data).await?;
        stream.read_to_end(&mut Vec::new()).await?;
        return Ok(());
    }
    let mut stream = server.handshake(stream).await?;
    stream.write_all(&data).await?;
    if matches!(attack, Attack::Pipelines) {
        return std::future::pending().await;
    }
    stream.read_to_end(&mut Vec::new()).await?;
    Ok(())
}
