//! Opens TCP connections. The DNS lookup and the connection share one deadline.
//!
//! This file does I/O.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

use crate::base::network::dial_error::{DialError, classify_lookup_error};
use crate::base::network::lookup::look_up;

/// A connection with or without TLS. With one type for both, its users are compiled only once.
pub trait ByteStream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> ByteStream for S {}

/// Connects to `address` (`host:port`, with an IPv6 address in brackets): to the first of its IP addresses that
/// accepts.
pub async fn connect_tcp(address: &str, deadline: Instant) -> Result<TcpStream, DialError> {
    let resolved = resolve_address(address, deadline).await?;
    let connected = timeout_at(deadline, connect(address, resolved)).await;
    connected.unwrap_or_else(|_| Err(DialError::ConnectTimedOut { address: address.to_owned() }))
}

/// The addresses that [`connect_tcp`] would try.
pub async fn resolve_address(address: &str, deadline: Instant) -> Result<Vec<SocketAddr>, DialError> {
    let (host, port) = host_and_port(address)?;
    let lookup = look_up(host.to_owned(), port);
    if is_below_localhost(host) {
        return Ok(resolve_local(address, port, lookup, deadline).await);
    }
    resolve(address, lookup, deadline).await
}

/// Splits `host:port`, and removes the brackets of an IPv6 address.
pub fn host_and_port(address: &str) -> Result<(&str, u16), DialError> {
    let invalid = || DialError::InvalidAddress { address: address.to_owned() };
    let (host, port) = address.rsplit_once(':').ok_or_else(invalid)?;
    let port = port.parse().map_err(|_| invalid())?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    Ok((host, port))
}

async fn resolve(
    address: &str,
    lookup: impl Future<Output = io::Result<Vec<SocketAddr>>>,
    deadline: Instant,
) -> Result<Vec<SocketAddr>, DialError> {
    match timeout_at(deadline, lookup).await {
        Ok(Ok(addresses)) => Ok(addresses),
        Ok(Err(source)) => Err(classify_lookup_error(address, source)),
        Err(_) => Err(DialError::LookupTimedOut { address: address.to_owned() }),
    }
}

/// RFC 6761, section 6.3: names below localhost are this machine, regardless of DNS.
fn is_below_localhost(host: &str) -> bool {
    host == "localhost" || host.ends_with(".localhost")
}

/// A name below localhost may have its own loopback address in `/etc/hosts`. Without one, or if the lookup fails, it
/// is 127.0.0.1. The lookup gets half of the time: on a machine that cannot reach its name server it would use all
/// of it, with none left to connect.
async fn resolve_local(
    address: &str,
    port: u16,
    lookup: impl Future<Output = io::Result<Vec<SocketAddr>>>,
    deadline: Instant,
) -> Vec<SocketAddr> {
    let now = Instant::now();
    let lookup_deadline = now + deadline.saturating_duration_since(now) / 2;
    let resolved = resolve(address, lookup, lookup_deadline).await;
    resolved.unwrap_or_else(|_| vec![SocketAddr::from((Ipv4Addr::LOCALHOST, port))])
}

async fn connect(address: &str, resolved: Vec<SocketAddr>) -> Result<TcpStream, DialError> {
    let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for socket_address in resolved {
        match TcpStream::connect(socket_address).await {
            Ok(stream) => {
                // Each request is a single write. If this fails, only the handshake is slower.
                let _ = stream.set_nodelay(true);
                return Ok(stream);
            }
            Err(error) => failure = less_certain(failure, error),
        }
    }
    let address = address.to_owned();
    Err(match failure.kind() {
        io::ErrorKind::TimedOut => DialError::ConnectTimedOut { address },
        io::ErrorKind::ConnectionRefused => DialError::ConnectionRefused { address, source: failure },
        _ => DialError::ConnectFailed { address, source: failure },
    })
}

/// Of the errors of two addresses of one peer, the one that proves less. A refused connection proves that Kafka does
/// not listen there, but not that it does not listen at an address that cannot be reached. A machine without IPv6 has
/// no route to the IPv6 address of a peer, which proves nothing about the peer.
fn less_certain(first: io::Error, second: io::Error) -> io::Error {
    let doubt = |error: &io::Error| match error.kind() {
        io::ErrorKind::AddrNotAvailable | io::ErrorKind::NetworkUnreachable => 0,
        io::ErrorKind::ConnectionRefused => 1,
        _ => 2,
    };
    if doubt(&second) >= doubt(&first) { second } else { first }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;

    #[test]
    fn localhost_names_default_to_127_0_0_1() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let resolve_with = |lookup: Option<io::Result<Vec<SocketAddr>>>| {
            let lookup = async {
                match lookup {
                    Some(result) => result,
                    None => std::future::pending().await,
                }
            };
            runtime.block_on(async {
                let deadline = Instant::now() + std::time::Duration::from_millis(20);
                resolve_local("demo-1.demo.localhost:9093", 9093, lookup, deadline).await
            })
        };
        let (own, default) = ("127.0.0.3:9093".parse().unwrap(), "127.0.0.1:9093".parse().unwrap());
        assert_eq!(resolve_with(Some(Ok(vec![own]))), [own]);
        for text in ["Name or service not known", "Temporary failure in name resolution"] {
            assert_eq!(resolve_with(Some(Err(io::Error::other(text)))), [default], "{text}");
        }
        assert_eq!(resolve_with(None), [default]);
        for (host, want) in [
            ("localhost", true),
            ("demo-1.demo.localhost", true),
            ("localhost.example", false),
            ("notlocalhost", false),
        ] {
            assert_eq!(is_below_localhost(host), want, "{host}");
        }
    }

    #[test]
    fn peer_is_absent_only_if_all_its_addresses_refuse() {
        use io::ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable, TimedOut};
        for (errors, want) in [
            (vec![ConnectionRefused], ConnectionRefused),
            (vec![ConnectionRefused, HostUnreachable], HostUnreachable),
            (vec![TimedOut, ConnectionRefused], TimedOut),
            (vec![NetworkUnreachable, ConnectionRefused], ConnectionRefused),
            (vec![ConnectionRefused, NetworkUnreachable], ConnectionRefused),
            (vec![NetworkUnreachable], NetworkUnreachable),
        ] {
            let found = errors.iter().map(|kind| io::Error::from(*kind)).reduce(less_certain).unwrap();
            assert_eq!(found.kind(), want, "{errors:?}");
        }
    }

    #[test]
    fn lookup_timeout_does_not_mean_an_absent_peer() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let error = runtime.block_on(async {
            let deadline = Instant::now() + std::time::Duration::from_millis(20);
            resolve("kafka-1.kafka:9093", std::future::pending(), deadline).await.unwrap_err()
        });
        assert_eq!(error.to_string(), "the DNS lookup of kafka-1.kafka:9093 timed out");
        assert_eq!(error.reason().name(), "DnsLookupFailed");
        assert!(!error.is_peer_absent());
    }
}
