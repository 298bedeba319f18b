//! A broker that responds only after the agent's round has ended.

use kraftlet::kafka::{Endpoint, WireWriter};
use kraftlet::quorum::{BrokerPoller, ListenerState};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::support::fake_kafka::{SHORT_TIMEOUT, run};

#[test]
fn late_response_counts_once_and_has_its_time() {
    run(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = Endpoint { address: listener.local_addr().unwrap().to_string(), tls: None, login: None };
        let mut poller = BrokerPoller::default();
        let mut observe = async || poller.observe(0.try_into().unwrap(), Some(&endpoint), &[], SHORT_TIMEOUT).await;

        let unanswered = observe().await;
        assert_eq!((unanswered.own_listener, unanswered.response_times), (ListenerState::Unresponsive, None));

        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = vec![0; stream.read_u32().await.unwrap() as usize];
        stream.read_exact(&mut request).await.unwrap();
        let mut response = WireWriter::new();
        response.u32(12).raw(&request[4..8]).i16(0).compact_length(0).i32(0).no_tagged_fields();
        stream.write_all(&response.into_bytes()).await.unwrap();

        let late = observe().await;
        assert_eq!(late.own_listener, ListenerState::Open);
        assert!(late.response_times.is_some());
        assert_eq!(observe().await.own_listener, ListenerState::Unresponsive);
    });
}
