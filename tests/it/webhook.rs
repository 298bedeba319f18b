//! The webhook on a real socket: its limits, and the client certificate check.
#![allow(clippy::unwrap_used, reason = "a test stops loudly")]

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use kraftlet::base::network;
use kraftlet::base::network::{HandshakeLimiter, HttpCaller, HttpPort, PortTls, SERVICE_RATES};
use kraftlet::inject::InjectionConfig;
use kraftlet::kubernetes::ApiClient;
use kraftlet::webhook::{BOUNDS, EVICTION_PATH, GUARDED_EVICTION_PATH, REVIEW_PATH, Webhook, client_verifier};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_rustls::TlsConnector;

use crate::support::fake_kafka::TestCa;

/// The response to a request with this body, and with this content length if it differs from that of the body.
async fn send_review(port: u16, body: &[u8], length: Option<usize>) -> (u16, String) {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.unwrap();
    let length = length.unwrap_or(body.len());
    let head = format!("POST /admit HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(body).await.unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.unwrap();
    let answer = String::from_utf8(answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

/// A review of a pod that requests only the sidecar, with `more` in it.
fn review(more: &Value) -> Vec<u8> {
    let annotations = json!({
        "kraftlet.dev/inject": "true", "kraftlet.dev/mode": "attach",
        "kraftlet.dev/server-properties": "/opt/kafka/config/kafka.properties"
    });
    let mounts = json!([{"name": "config", "mountPath": "/opt/kafka/config"}]);
    let object = json!({
        "metadata": {"annotations": annotations, "more": more},
        "spec": {"containers": [{"name": "kafka", "image": "apache/kafka:4.4.0", "volumeMounts": mounts}]}
    });
    let request = json!({"uid": "u", "resource": {"resource": "pods"}, "namespace": "n", "object": object});
    let review = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request});
    review.to_string().into_bytes()
}

/// Serves a webhook that uses `api`, until the second result is dropped.
async fn start_webhook(api: ApiClient) -> (u16, watch::Sender<()>) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let at = listener.local_addr().unwrap().port();
    let means = InjectionConfig { image: "kraftlet:test".to_owned(), signer_ca: None };
    let webhook = Arc::new(Webhook::new(api, means));
    let answer = move |request| Arc::clone(&webhook).handle(request);
    let (end, ended) = watch::channel(());
    let port = HttpPort { limits: BOUNDS, ..HttpPort::plain(listener, Duration::from_secs(10)) };
    tokio::spawn(network::serve(port, answer, ended));
    (at, end)
}

#[tokio::test]
async fn idle_connection_stays_open_until_a_response_ends_it() {
    let api = ApiClient::new("127.0.0.1", "1", Path::new("/nonexistent"), "kraftlet-system");
    let (port, _running) = start_webhook(api).await;
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.unwrap();
    let (mut client, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    // An API server closes a connection after 90 idle seconds.
    for (idle_seconds, is_last) in [(0, false), (30, false), (90, true)] {
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(idle_seconds)).await;
        tokio::time::resume();
        let request = Request::post(REVIEW_PATH).body(Full::new(Bytes::from(review(&Value::Null)))).unwrap();
        client.ready().await.unwrap();
        let response = client.send_request(request).await.unwrap();
        assert_eq!(response.status(), 200);
        assert_eq!(response.headers().get("connection").is_some_and(|value| value == "close"), is_last);
        response.into_body().collect().await.unwrap();
    }
}

#[tokio::test]
async fn metrics_count_reviews_by_known_labels() {
    let api = ApiClient::new("127.0.0.1", "1", Path::new("/nonexistent"), "kraftlet-system");
    let webhook = Arc::new(Webhook::new(api, InjectionConfig::default()));
    let valid = String::from_utf8(review(&Value::Null)).unwrap();
    let (refused, unknown) = (valid.replace("attach", "detach"), valid.replace("pods", "of-a-stranger"));
    for body in [valid.clone(), valid, refused, unknown, "{".to_owned()] {
        Arc::clone(&webhook).handle(Request::post(REVIEW_PATH).body(Bytes::from(body)).unwrap()).await;
    }
    let response = webhook.handle(Request::get("/metrics").body(Bytes::new()).unwrap()).await;
    let text = String::from_utf8(response.into_body().collect().await.unwrap().to_bytes().into()).unwrap();
    let mut counts: Vec<&str> =
        text.lines().filter_map(|line| line.strip_prefix("kraftlet_webhook_reviews_total")).collect();
    counts.sort_unstable();
    let want = [
        r#"{resource="other",reason="Admitted"} 1"#,
        r#"{resource="other",reason="ReviewUnreadable"} 1"#,
        r#"{resource="pods",reason="Admitted"} 2"#,
        r#"{resource="pods",reason="AnnotationInvalid"} 1"#,
    ];
    assert_eq!(counts, want);
    assert!(text.contains("kraftlet_webhook_review_duration_seconds_count 4\n"), "{text}");
}

#[tokio::test]
async fn metrics_omit_the_probe_and_the_time_of_stop_checks() {
    let api = ApiClient::new("127.0.0.1", "1", Path::new("/nonexistent"), "kraftlet-system");
    let webhook = Arc::new(Webhook::new(api, InjectionConfig::default()));
    let invalid_settings = |name: &str| {
        let data = json!({"cluster.yaml": "apiVersion: kraftlet.dev/v1\n"});
        json!({"resource": {"resource": "configmaps"}, "object": {"metadata": {"generateName": name}, "data": data}})
    };
    let eviction = json!({"resource": {"resource": "pods"}, "subResource": "eviction", "name": "events-0"});

    for mut request in [invalid_settings("kraftlet-check-"), invalid_settings("events-"), eviction] {
        request["uid"] = json!("1");
        request["namespace"] = json!("prod");
        request["operation"] = json!("CREATE");
        request["dryRun"] = json!(true);
        let review = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request});
        Arc::clone(&webhook).handle(Request::post(REVIEW_PATH).body(Bytes::from(review.to_string())).unwrap()).await;
    }

    let text = webhook.metrics.render();
    assert!(text.contains("{resource=\"configmaps\",reason=\"SettingsInvalid\"} 1\n"), "{text}");
    assert!(text.contains("{resource=\"disruptions\","), "{text}");
    assert!(text.contains("kraftlet_webhook_review_duration_seconds_count 1\n"), "{text}");
}

/// The clock is paused, so that no cached read expires on a busy machine.
#[tokio::test(start_paused = true)]
async fn settings_reads_are_shared_and_limited_to_four() {
    assert_eq!(count_reads("pods").await, (4, 10));
    // The first four reads began before the other reviews of their settings, and a StatefulSet needs a later one.
    assert_eq!(count_reads("statefulsets").await, (4, 14));
}

/// The reads at a time and in all, for 30 reviews that name 10 ConfigMaps.
async fn count_reads(resource: &str) -> (usize, usize) {
    let counts = Arc::new((AtomicUsize::new(0), AtomicUsize::new(0), AtomicUsize::new(0)));
    let (open, opened) = watch::channel(false);
    let counted = Arc::clone(&counts);
    let service = tower::service_fn(move |_: Request<kube::client::Body>| {
        let (counts, mut opened) = (Arc::clone(&counted), opened.clone());
        async move {
            let (now, most, all) = (&counts.0, &counts.1, &counts.2);
            most.fetch_max(now.fetch_add(1, Ordering::Relaxed) + 1, Ordering::Relaxed);
            all.fetch_add(1, Ordering::Relaxed);
            opened.wait_for(|open| *open).await.unwrap();
            now.fetch_sub(1, Ordering::Relaxed);
            let body = Full::new(Bytes::from_static(b"{\"kind\": \"Status\", \"code\": 404}"));
            Ok::<_, std::convert::Infallible>(Response::builder().status(404).body(body).unwrap())
        }
    });
    let api = ApiClient::from_client(kube::Client::new(service, "kraftlet-system"), "kraftlet-system");
    let means = InjectionConfig { image: "kraftlet:test".to_owned(), signer_ca: None };
    let webhook = Arc::new(Webhook::new(api, means));
    let mut answers = tokio::task::JoinSet::new();
    for index in 0..30 {
        let annotations = json!({"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": format!("c{}", index % 10)});
        let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "events", "controller": true});
        let pod = json!({"metadata": {"name": "events-0", "annotations": annotations, "ownerReferences": [owner]}});
        let object = if resource == "pods" { pod } else { json!({"spec": {"template": pod}}) };
        let request = json!({"uid": "u", "resource": {"resource": resource}, "namespace": "n", "object": object});
        let review = json!({"apiVersion": "admission.k8s.io/v1", "request": request}).to_string();
        let request = Request::post(REVIEW_PATH).body(Bytes::from(review)).unwrap();
        answers.spawn(Arc::clone(&webhook).handle(request));
    }
    // This runtime has one thread and polls its tasks in turn: with the reads begun, all other requests wait for them.
    while counts.0.load(Ordering::Relaxed) < 4 {
        tokio::task::yield_now().await;
    }
    tokio::time::advance(Duration::from_millis(1)).await;
    open.send(true).unwrap();
    while let Some(answer) = answers.join_next().await {
        let body = answer.unwrap().into_body().collect().await.unwrap().to_bytes();
        let body = std::str::from_utf8(&body).unwrap();
        assert!(body.contains("there is no ConfigMap c"), "{body}");
    }
    (counts.1.load(Ordering::Relaxed), counts.2.load(Ordering::Relaxed))
}

#[tokio::test]
async fn oversized_review_is_rejected_before_it_is_parsed() {
    let (at, _end) = start_webhook(ApiClient::new("127.0.0.1", "1", Path::new("/nowhere"), "kraftlet-system")).await;
    let refused = |(code, response): (u16, String), want: &str| {
        assert_eq!((code, response.as_str()), (400, want));
    };
    let (code, response) = send_review(at, b"", Some(100_000_000)).await;
    assert!(code == 413 && response.contains("expected at most 3145728 bytes"), "{code} {response}");
    let bomb = review(&json!(vec![json!({"": 0}); 20_000]));
    assert!(bomb.len() < 200_000);
    let (code, response) = send_review(at, &bomb, None).await;
    assert!(code == 400 && response.ends_with("bytes in memory, expected at most 12582912\n"), "{code} {response}");
    let (code, response) = send_review(at, &b"[".repeat(1_000_000), None).await;
    assert!(code == 400 && response.starts_with("the review would take 193000000 bytes"), "{code} {response}");
    refused(
        send_review(at, b"{}", None).await,
        "the request body is not an AdmissionReview: missing field `request` at line 1 column 2\n",
    );
    // A large but simple review is accepted many times, so its memory is released.
    let large = review(&json!("{[,".repeat(600_000)));
    for _ in 0..20 {
        let (code, response) = send_review(at, &large, None).await;
        assert!(code == 200 && response.contains("\"allowed\":true"), "{code} {response}");
    }
}

#[tokio::test]
async fn only_clients_of_the_client_ca_get_a_review() {
    let (serving, api_servers, strangers) = (TestCa::new(), TestCa::new(), TestCa::new());
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, api_servers.pem()).unwrap();
    let tls = watch::channel(serving.server_with_verifier(client_verifier(file.path()).unwrap())).1;
    let api = ApiClient::new("127.0.0.1", "1", Path::new("/nowhere"), "kraftlet-system");
    let mut webhook = Webhook::new(api, InjectionConfig::default());
    webhook.requires_certificate = true;
    let webhook = Arc::new(webhook);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    let encryption = PortTls::Required(tls, HandshakeLimiter::new(SERVICE_RATES));
    let port = HttpPort { encryption, ..HttpPort::plain(listener, Duration::from_secs(10)) };
    let (_end, ended) = watch::channel(());
    tokio::spawn(network::serve(port, move |request| Arc::clone(&webhook).handle(request), ended));
    let body = String::from_utf8(review(&Value::Null)).unwrap();
    let request = format!("POST /admit HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    // With a certificate of another CA, the server ends the connection without a response.
    for (issuer, want) in [(Some(&api_servers), Some("200")), (None, Some("403")), (Some(&strangers), None)] {
        let tls = serving.client(issuer, "kafka-0.kafka");
        let stream = TcpStream::connect(address).await.unwrap();
        let mut stream = TlsConnector::from(tls.client.handshake().0).connect(tls.server_name, stream).await.unwrap();
        let mut response = String::new();
        let _ = stream.write_all(request.as_bytes()).await;
        let _ = stream.read_to_string(&mut response).await;
        assert_eq!(response.split(' ').nth(1), want, "{response}");
    }
}

#[test]
fn client_ca_with_a_private_key_is_refused() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, TestCa::new().pem() + &rcgen::KeyPair::generate().unwrap().serialize_pem()).unwrap();
    let error = client_verifier(file.path()).unwrap_err();
    assert!(error.contains("a private key in a file of public certificates"), "{error}");
}

#[tokio::test]
async fn review_needs_a_client_certificate_if_a_ca_is_set() {
    let api = ApiClient::new("127.0.0.1", "1", Path::new("/nowhere"), "kraftlet-system");
    let mut webhook = Webhook::new(api, InjectionConfig::default());
    webhook.requires_certificate = true;
    let webhook = Arc::new(webhook);
    for (request, has_certificate, want) in [
        (Request::post(REVIEW_PATH), false, 403),
        (Request::post(EVICTION_PATH), false, 403),
        (Request::post(GUARDED_EVICTION_PATH), false, 403),
        // The body is empty.
        (Request::post(REVIEW_PATH), true, 400),
        (Request::get("/livez"), false, 200),
    ] {
        let caller = HttpCaller { address: Ipv4Addr::LOCALHOST.into(), has_certificate };
        let request = request.extension(caller).body(Bytes::new()).unwrap();
        assert_eq!(Arc::clone(&webhook).handle(request).await.status(), want);
    }
}
