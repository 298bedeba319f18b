//! Queries fake controllers over sockets on loopback.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsAcceptor;

use kraftlet::base::HasReason;
use kraftlet::base::network::DialError;
use kraftlet::kafka::{
    ConnectionError, Endpoint, EndpointTls, LoginMechanism, QuorumInfo, SaslLogin, ScramMechanism, describe_quorum,
    random_cluster_id, random_directory_id,
};

use crate::support::fake_kafka::{FakeListener, LONG_TIMEOUT, SHORT_TIMEOUT, TestCa, run, serve};

/// Queries an address without TLS.
async fn query_address(address: &str, time_limit: Duration) -> ConnectionError {
    let endpoint = Endpoint { address: address.to_owned(), tls: None, login: None };
    describe_quorum(&endpoint, Instant::now() + time_limit).await.unwrap_err()
}

fn query(
    listener: FakeListener,
    server: Option<Arc<ServerConfig>>,
    client: Option<EndpointTls>,
    time_limit: Duration,
) -> Result<QuorumInfo, ConnectionError> {
    query_with_login(listener, server, client, None, time_limit)
}

fn query_with_login(
    listener: FakeListener,
    server: Option<Arc<ServerConfig>>,
    client: Option<EndpointTls>,
    login: Option<SaslLogin>,
    time_limit: Duration,
) -> Result<QuorumInfo, ConnectionError> {
    run(async {
        let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = socket.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            let (stream, _) = socket.accept().await.unwrap();
            match server {
                None => serve(stream, listener).await,
                Some(config) => serve(TlsAcceptor::from(config).accept(stream).await?, listener).await,
            }
        });
        let endpoint = Endpoint { address, tls: client, login };
        describe_quorum(&endpoint, Instant::now() + time_limit).await
    })
}

#[test]
fn a_leader_describes_the_quorum() {
    let quorum = query(FakeListener::Controller(0), None, None, LONG_TIMEOUT).unwrap();
    assert_eq!(quorum.leader_id.map(|id| id.get()), Some(1));
    assert_eq!((quorum.leader_epoch, quorum.high_watermark), (7, Some(42)));
    assert_eq!((quorum.voters.len(), quorum.observers.len()), (1, 0));
}

#[test]
fn a_failed_response_does_not_mean_that_the_peer_is_absent() {
    for (listener, time_limit, want) in [
        (FakeListener::Controller(6), LONG_TIMEOUT, "PeerRequestRejected"),
        (FakeListener::Controller(31), LONG_TIMEOUT, "PeerRequestRejected"),
        (FakeListener::NoQuorum, LONG_TIMEOUT, "PeerResponseInvalid"),
        (FakeListener::Bytes(&[0x7f, 0xff, 0xff, 0xff]), LONG_TIMEOUT, "PeerResponseInvalid"),
        (FakeListener::Bytes(&[0, 0, 0, 2, 0, 0]), LONG_TIMEOUT, "PeerResponseInvalid"),
        (FakeListener::Bytes(&[21, 3, 3, 0, 2, 2, 40]), LONG_TIMEOUT, "TlsHandshakeFailed"),
        (FakeListener::Bytes(&[0, 0, 0, 9, 1]), LONG_TIMEOUT, "PeerNotResponding"),
        (FakeListener::Bytes(&[]), LONG_TIMEOUT, "PeerNotResponding"),
        (FakeListener::Silent, SHORT_TIMEOUT, "PeerNotResponding"),
    ] {
        let error = query(listener, None, None, time_limit).unwrap_err();
        assert_eq!(error.reason().name(), want, "{error}");
        assert!(!error.is_peer_absent(), "{error}");
    }
}

#[test]
fn a_port_without_a_listener_means_that_the_peer_is_absent() {
    let error = run(async {
        let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = socket.local_addr().unwrap().to_string();
        drop(socket);
        query_address(&address, LONG_TIMEOUT).await
    });
    assert_eq!(error.reason().name(), "PeerUnreachable");
    assert!(error.is_peer_absent(), "{error}");
}

#[test]
fn dropped_packets_do_not_mean_that_the_peer_is_absent() {
    let error = run(async {
        // Linux drops connection requests when the listener's queue is full.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let listener = socket.listen(1).unwrap();
        let address = listener.local_addr().unwrap();
        let mut open_streams = Vec::new();
        while let Ok(stream) = timeout(SHORT_TIMEOUT, TcpStream::connect(address)).await {
            open_streams.push(stream.unwrap());
            assert!(open_streams.len() < 100, "the queue does not fill up");
        }
        query_address(&address.to_string(), SHORT_TIMEOUT).await
    });
    assert!(matches!(error, ConnectionError::Dial(DialError::ConnectTimedOut { .. })), "{error:?}");
    assert!(!error.is_peer_absent(), "{error}");
}

#[test]
fn an_invalid_address_does_not_mean_that_the_peer_is_absent() {
    for address in ["localhost", "localhost:", "localhost:kafka", "localhost:65536", ""] {
        let error = run(query_address(address, LONG_TIMEOUT));
        assert_eq!(error.reason().name(), "AddressInvalid");
        assert!(!error.is_peer_absent(), "{error}");
    }
}

#[test]
fn mutual_tls_works_and_a_refusal_has_a_reason() {
    let (ca, other_ca) = (TestCa::new(), TestCa::new());
    for (client, want) in [
        (Some(ca.client(Some(&ca), "kafka-0.kafka")), "ok"),
        (Some(ca.client(Some(&ca), "kafka-1.kafka")), "TlsHandshakeFailed"),
        (Some(other_ca.client(Some(&ca), "kafka-0.kafka")), "TlsHandshakeFailed"),
        // In TLS 1.3 the server rejects the client's leaf after the handshake, in its first response.
        (Some(ca.client(Some(&other_ca), "kafka-0.kafka")), "TlsHandshakeFailed"),
        (Some(ca.client(None, "kafka-0.kafka")), "TlsHandshakeFailed"),
        // The response to a plaintext request is an alert.
        (None, "TlsHandshakeFailed"),
    ] {
        let got = query(FakeListener::Controller(0), Some(ca.server()), client, LONG_TIMEOUT);
        assert!(!got.as_ref().is_err_and(ConnectionError::is_peer_absent));
        assert_eq!(got.as_ref().map_or_else(|error| error.reason().name(), |_| "ok"), want, "{got:?}");
    }
}

#[test]
fn tls_to_plaintext_does_not_mean_that_the_peer_is_absent() {
    let ca = TestCa::new();
    let client = ca.client(Some(&ca), "kafka-0.kafka");
    let error = query(FakeListener::Bytes(b""), None, Some(client), SHORT_TIMEOUT).unwrap_err();
    assert!(!error.is_peer_absent(), "{error}");
}

#[test]
fn a_login_succeeds_or_fails_with_a_reason() {
    for (mechanism, password, want) in [
        (LoginMechanism::Plain, "sesame", "ok"),
        (LoginMechanism::Plain, "simsim", "LoginRejected"),
        (LoginMechanism::Scram(ScramMechanism::Sha256), "sesame", "SaslMechanismNotEnabled"),
    ] {
        let login = SaslLogin::new(mechanism, "ada", password.to_owned().into()).unwrap();
        let got = query_with_login(FakeListener::Login, None, None, Some(login), LONG_TIMEOUT);
        assert!(!got.as_ref().is_err_and(ConnectionError::is_peer_absent));
        assert_eq!(got.as_ref().map_or_else(|error| error.reason().name(), |_| "ok"), want, "{got:?}");
    }
}

#[test]
fn malformed_login_responses_are_errors() {
    let login = || SaslLogin::new(LoginMechanism::Plain, "ada", "sesame".to_owned().into()).unwrap();
    for (bytes, want) in [
        (&b""[..], "PeerNotResponding"),
        (&[0x7f, 0xff, 0xff, 0xff], "PeerResponseInvalid"),
        (&[0, 0, 0, 10, 0, 0, 0, 1, 0, 33, 0x7f, 0xff, 0xff, 0xff], "PeerResponseInvalid"),
        (&[0, 0, 0, 6, 0, 0, 0, 1, 0, 34], "PeerRequestRejected"),
    ] {
        let error = query_with_login(FakeListener::Bytes(bytes), None, None, Some(login()), LONG_TIMEOUT).unwrap_err();
        assert_eq!(error.reason().name(), want, "{error}");
    }
}

#[test]
fn random_ids_are_usable_and_differ() {
    assert_ne!(random_cluster_id().unwrap(), random_cluster_id().unwrap());
    assert_ne!(random_directory_id().unwrap(), random_directory_id().unwrap());
}
