//! Verifies listeners and probes peers with real TLS handshakes on loopback.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use rustls_pki_types::CertificateDer;
use tokio::net::TcpListener;
use tokio::time::Instant;
use tokio_rustls::TlsAcceptor;

use kraftlet::base::HasReason;
use kraftlet::kafka::{Endpoint, EndpointTls};
use kraftlet::pki::Fingerprint;
use kraftlet::reload::{
    ExpectedLeaf, ListenerCheck, ListenerName, probe, reload_broker, reload_controller, verify_listeners, verify_once,
};

use crate::support::fake_kafka::{FakeListener, LONG_TIMEOUT, SHORT_TIMEOUT, TestCa, TestCredential, run, serve};

/// Serves each connection with the next of these behaviors, and all further connections with the last one.
async fn listen(behaviors: Vec<(FakeListener, Arc<ServerConfig>)>) -> String {
    let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = socket.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let mut accepted = 0;
        loop {
            let (stream, _) = socket.accept().await.unwrap();
            let (listener, config) = behaviors.get(accepted).or(behaviors.last()).unwrap().clone();
            accepted += 1;
            tokio::spawn(async move {
                let stream = TlsAcceptor::from(config).accept(stream).await?;
                serve(stream, listener).await
            });
        }
    });
    address
}

fn fingerprint(credential: &TestCredential) -> Fingerprint {
    let leaf: &CertificateDer<'_> = &credential.0[0];
    Fingerprint::of(leaf)
}

fn check(address: String, tls: &EndpointTls, expected: &ExpectedLeaf) -> ListenerCheck {
    ListenerCheck {
        listener: "INTERNAL".to_owned(),
        endpoint: Endpoint { address, tls: Some(tls.clone()), login: None },
        handshakes: 6,
        extra_time: Default::default(),
        expected: expected.clone(),
    }
}

#[test]
fn a_verdict_covers_all_handshakes_of_a_listener() {
    let (ca, other_ca) = (TestCa::new(), TestCa::new());
    let (new, old) = (ca.leaf(), ca.leaf());
    let expected = ExpectedLeaf {
        leaf: fingerprint(&new),
        issuers: Vec::new(),
        previous: Some(fingerprint(&old)),
        is_client_trusted: true,
    };
    let serving = |credential: &TestCredential| (FakeListener::Controller(0), ca.server_with(credential));
    let serving_of =
        |ca: &TestCa, credential: &TestCredential| (FakeListener::Controller(0), ca.server_with(credential));
    let client = ca.client(Some(&ca), "kafka-0.kafka");
    let misnamed = ca.client(Some(&ca), "kafka-1.kafka");
    let untrusting = other_ca.client(Some(&ca), "kafka-0.kafka");
    for (behaviors, tls, want) in [
        (vec![serving(&new)], &client, "NewLeafPresented"),
        (vec![serving(&old)], &client, "LeafOutdated"),
        (vec![serving(&ca.leaf())], &client, "LeafUnexpected"),
        // One of several network threads still has the old leaf.
        (vec![serving(&new), serving(&new), serving(&new), serving(&old)], &client, "LeafReloadIncomplete"),
        // A leaf is identified even if it does not verify.
        (vec![serving(&new)], &misnamed, "NewLeafHandshakeFailed"),
        (vec![serving(&new)], &untrusting, "NewLeafHandshakeFailed"),
        (vec![serving(&old)], &untrusting, "LeafOutdated"),
        // The listener trusts another CA.
        (vec![serving_of(&other_ca, &new)], &client, "NewLeafHandshakeFailed"),
        (vec![serving_of(&other_ca, &old)], &client, "LeafOutdated"),
        // The key in the keystore belongs to another leaf.
        (vec![serving(&new.with_key_of(&old))], &client, "NewLeafHandshakeFailed"),
        (vec![serving(&old.with_key_of(&new))], &client, "LeafOutdated"),
        (vec![(FakeListener::Silent, ca.server_with(&new))], &client, "ListenerNotResponding"),
        (vec![(FakeListener::Bytes(b""), ca.server_with(&new))], &client, "ListenerUnreachable"),
    ] {
        let report = run(async {
            let deadline = Instant::now() + if want.ends_with("NotAnswer") { SHORT_TIMEOUT } else { LONG_TIMEOUT };
            let address = listen(behaviors).await;
            verify_once(&[check(address, tls, &expected)], deadline).await.remove(0)
        });
        assert_eq!(report.verdict.reason().name(), want, "{report}");
    }
}

#[test]
fn listeners_are_checked_until_all_serve_the_new_leaf() {
    let ca = TestCa::new();
    let (new, old) = (ca.leaf(), ca.leaf());
    let leaf = fingerprint(&new);
    let expected = ExpectedLeaf { leaf, issuers: Vec::new(), previous: None, is_client_trusted: true };
    let client = ca.client(Some(&ca), "kafka-0.kafka");
    let serving = |credential: &TestCredential| (FakeListener::Controller(0), ca.server_with(credential));
    let reports = run(async {
        let late = listen(vec![serving(&old), serving(&old), serving(&new), serving(&old), serving(&new)]).await;
        let prompt = listen(vec![serving(&new)]).await;
        let checks = [check(late, &client, &expected), check(prompt, &client, &expected)];
        verify_listeners(&checks, Instant::now() + LONG_TIMEOUT).await
    });
    for report in reports {
        assert_eq!(report.to_string(), format!("listener INTERNAL serves certificate {}", leaf.short()));
    }
}

/// Long enough for one check on a busy machine.
const ONE_CHECK: Duration = Duration::from_secs(3);

#[test]
fn the_last_report_is_returned_at_the_deadline() {
    let ca = TestCa::new();
    let (new, old) = (ca.leaf(), ca.leaf());
    let expected = ExpectedLeaf {
        leaf: fingerprint(&new),
        issuers: Vec::new(),
        previous: Some(fingerprint(&old)),
        is_client_trusted: true,
    };
    let client = ca.client(Some(&ca), "kafka-0.kafka");
    let report = run(async {
        let address = listen(vec![(FakeListener::Controller(0), ca.server_with(&old))]).await;
        verify_listeners(&[check(address, &client, &expected)], Instant::now() + ONE_CHECK).await.remove(0)
    });
    let (old, new) = (fingerprint(&old).short(), expected.leaf.short());
    assert_eq!(report.to_string(), format!("listener INTERNAL still presents certificate {old}, expected {new}"));
}

#[test]
fn a_peer_trusts_a_leaf_or_rejects_it_or_is_unreachable() {
    let (ca, other_ca) = (TestCa::new(), TestCa::new());
    let server = ca.leaf();
    let verifying = ca.server_with(&server);
    let client = |trusted: &TestCa, own| trusted.client(Some(own), "kafka-0.kafka");
    for (listener, config, client, want) in [
        (FakeListener::Controller(0), verifying.clone(), client(&ca, &ca), (true, true)),
        (FakeListener::Controller(0), verifying.clone(), client(&ca, &other_ca), (false, true)),
        (FakeListener::Controller(0), ca.server_without_client_auth(), client(&ca, &other_ca), (false, false)),
        // The client does not trust the peer, so it cannot find out whether the peer trusts it.
        (FakeListener::Controller(0), verifying.clone(), client(&other_ca, &ca), (false, true)),
        (FakeListener::Silent, verifying, client(&ca, &ca), (false, true)),
    ] {
        let probed = run(async {
            let time_limit = if matches!(listener, FakeListener::Silent) { SHORT_TIMEOUT } else { LONG_TIMEOUT };
            let address = listen(vec![(listener, config)]).await;
            let endpoint = Endpoint { address, tls: Some(client), login: None };
            probe(&endpoint, Instant::now() + time_limit).await
        });
        let found = (probed.accepts_leaf, probed.presented.requests_client_leaf);
        assert_eq!(found, want, "{probed:?}");
    }
}

#[test]
fn an_expired_leaf_is_accepted_only_if_it_is_known() {
    let ca = TestCa::new();
    let (expired, other) = (ca.expired_leaf(), ca.expired_leaf());
    for (served, known, want) in [
        (&expired, vec![&expired, &other], Ok(())),
        (&expired, vec![], Err("TlsHandshakeFailed")),
        (&expired, vec![&other], Err("TlsHandshakeFailed")),
        // A copy of the leaf without its key is rejected.
        (&expired.with_key_of(&other), vec![&expired], Err("TlsHandshakeFailed")),
    ] {
        let client = ca.client(Some(&ca), "kafka-0.kafka").client;
        let client = client.with_pinned_leaves(known.into_iter().map(fingerprint).collect());
        let result = run(async {
            let address = listen(vec![(FakeListener::Broker, ca.server_with(served))]).await;
            let endpoint = Endpoint { address, tls: EndpointTls::new(client, "kafka-0.kafka"), login: None };
            let listener = ListenerName::new("INTERNAL");
            reload_broker(&endpoint, 3.try_into().unwrap(), &listener, Instant::now() + LONG_TIMEOUT).await
        });
        assert_eq!(result.map_err(|error| error.reason().name()), want);
    }
}

#[test]
fn without_an_active_controller_every_error_is_reported() {
    let ca = TestCa::new();
    let client = ca.client(Some(&ca), "kafka-0.kafka");
    let error = run(async {
        let mut controllers = Vec::new();
        for _ in 0..3 {
            let address = listen(vec![(FakeListener::Controller(6), ca.server())]).await;
            controllers.push(Endpoint { address, tls: Some(client.clone()), login: None });
        }
        let (node_id, listener) = (3.try_into().unwrap(), ListenerName::new("CONTROLLER"));
        reload_controller(&controllers, node_id, &listener, None, Instant::now() + LONG_TIMEOUT).await.unwrap_err()
    });
    assert_eq!(error.reason().name(), "ActiveControllerNotResponding");
    let message = error.to_string();
    let errors: Vec<&str> = message.strip_prefix("no active controller responded: ").unwrap().split("; ").collect();
    assert!(errors.len() == 3 && errors.iter().all(|one| one.contains("NOT_LEADER_OR_FOLLOWER")), "{error}");
}
