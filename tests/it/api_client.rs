//! Tests the client of the API server with responses that are as large and as many as tenants can make them.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use hyper::body::{Body, Bytes, Frame};
use hyper::{Request, Response};
use kraftlet::kubernetes::{ApiClient, ApiResource, MAX_CONCURRENT_REQUESTS, MAX_OBJECT_BYTES};
use kube::core::params::ListParams;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::support::fake_api_server;
use crate::support::fake_api_server::FakeApiObjects;
use crate::support::fake_kafka::LONG_TIMEOUT;

/// The bytes of all responses that are being read, and their maximum so far.
#[derive(Default)]
struct BufferedResponses {
    bytes: AtomicUsize,
    max_bytes: AtomicUsize,
    count: AtomicUsize,
    max_count: AtomicUsize,
}

const CHUNK: usize = 16 * 1024;

/// A JSON string of a megabyte that arrives in chunks.
struct ChunkedBody {
    sent: usize,
    is_due: bool,
    buffered: Arc<BufferedResponses>,
}

impl Body for ChunkedBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.is_due = !self.is_due;
        if self.is_due {
            // Lets other responses be read meanwhile.
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        if self.sent == 1 << 20 {
            return Poll::Ready(None);
        }
        let mut chunk = vec![b'x'; CHUNK];
        if self.sent == 0 {
            chunk[0] = b'"';
        }
        self.sent += CHUNK;
        if self.sent == 1 << 20 {
            chunk[CHUNK - 1] = b'"';
        }
        let held = self.buffered.bytes.fetch_add(CHUNK, Ordering::Relaxed) + CHUNK;
        self.buffered.max_bytes.fetch_max(held, Ordering::Relaxed);
        Poll::Ready(Some(Ok(Frame::data(Bytes::from(chunk)))))
    }
}

impl Drop for ChunkedBody {
    fn drop(&mut self) {
        self.buffered.bytes.fetch_sub(self.sent, Ordering::Relaxed);
        self.buffered.count.fetch_sub(1, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn parallel_responses_share_a_memory_budget() {
    let held = Arc::new(BufferedResponses::default());
    let of_service = Arc::clone(&held);
    let service = tower::service_fn(move |_: Request<kube::client::Body>| {
        let held = Arc::clone(&of_service);
        async move {
            let answers = held.count.fetch_add(1, Ordering::Relaxed) + 1;
            held.max_count.fetch_max(answers, Ordering::Relaxed);
            Ok::<_, Infallible>(Response::new(ChunkedBody { sent: 0, is_due: false, buffered: held }))
        }
    });
    let api =
        ApiClient::from_client(kube::Client::new(service, "system"), "system").with_response_timeout(30 * LONG_TIMEOUT);
    let mut asking = JoinSet::new();
    for number in 0..2 * MAX_CONCURRENT_REQUESTS {
        let api = api.clone();
        asking.spawn(async move {
            let place = ApiResource::CONFIG_MAPS.named("prod", &format!("c{number}"))?;
            api.get::<IgnoredAny>(&place).await
        });
    }
    while let Some(read) = asking.join_next().await {
        read.unwrap().unwrap();
    }
    let most = |of: &AtomicUsize| of.load(Ordering::Relaxed);
    let (bytes, answers) = (most(&held.max_bytes), most(&held.max_count));
    assert_eq!(answers, MAX_CONCURRENT_REQUESTS);
    assert!(bytes < 4 << 20, "{bytes} bytes were held at a time");
}

#[tokio::test]
async fn lists_are_paged_and_omit_objects_that_are_too_large() {
    let objects = FakeApiObjects::default();
    let home = tempfile::tempdir().unwrap();
    let server = fake_api_server::serve(&objects, home.path(), "system");
    let path = |name: &str| format!("/api/v1/namespaces/prod/configmaps/{name}");
    for number in 0..600 {
        let name = format!("c{number:03}");
        objects.put(&path(&name), json!({"metadata": {"name": name}}));
    }
    let large = "x".repeat(MAX_OBJECT_BYTES);
    objects.put(&path("large"), json!({"metadata": {"name": "large"}, "data": {"a": large}}));
    let api = ApiClient::new("127.0.0.1", &server.port.to_string(), home.path(), "system");
    let place = ApiResource::CONFIG_MAPS.in_namespace("prod").unwrap();
    let mut count = 0;
    api.for_each(&place, ListParams::default().limit(50), &mut |_: IgnoredAny| count += 1).await.unwrap();
    assert_eq!((count, objects.max_listed()), (600, 50));
    let found: Vec<Value> = api.list(&place, "").await.unwrap();
    let names: Vec<&str> = found.iter().map(|one| one["metadata"]["name"].as_str().unwrap()).collect();
    assert_eq!((names.len(), names.first(), names.last()), (600, Some(&"c000"), Some(&"c599")));
    assert_eq!(objects.max_listed(), 500);
    let alone = api.get::<Value>(&ApiResource::CONFIG_MAPS.named("prod", "large").unwrap()).await;
    let want = "/api/v1/namespaces/prod/configmaps/large is larger than 2097152 bytes";
    assert_eq!(alone.unwrap_err().to_string(), want);
}

#[tokio::test]
async fn read_is_repeated_once_after_a_short_retry_after() {
    let check = async |overloaded_responses: usize, retry_after: &'static str, is_read: bool, want: (bool, usize)| {
        let requests = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&requests);
        let service = tower::service_fn(move |_: Request<kube::client::Body>| {
            let status = if counter.fetch_add(1, Ordering::SeqCst) < overloaded_responses { 429 } else { 200 };
            let response = Response::builder().status(status).header("Retry-After", retry_after);
            async move { response.body(kube::client::Body::from(b"{}".to_vec())) }
        });
        let api = ApiClient::from_client(kube::Client::new(service, "prod"), "prod");
        let path = ApiResource::CONFIG_MAPS.named("prod", "events").unwrap();
        let result: Result<Value, _> = if is_read { api.get(&path).await } else { api.create(&path, &json!({})).await };
        assert_eq!((result.is_ok(), requests.load(Ordering::SeqCst)), want);
    };
    check(1, "0", true, (true, 2)).await;
    check(2, "0", true, (false, 2)).await;
    check(1, "60", true, (false, 1)).await;
    check(1, "0", false, (false, 1)).await;
}
