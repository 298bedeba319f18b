//! The example cluster, and reviews of its disruptions.
#![allow(clippy::unwrap_used, reason = "a test stops loudly")]

use std::sync::Arc;
use std::time::Duration;

use http::Request;
use http_body_util::BodyExt;
use hyper::body::Bytes;
use kraftlet::base::yaml;
use kraftlet::inject::InjectionConfig;
use kraftlet::kubernetes::ApiClient;
use kraftlet::webhook::{REVIEW_PATH, Webhook};
use serde_json::{Value, json};

use crate::support::fake_api_server::{FakeApiObjects, respond};

/// The object of this kind in manifests/examples/combined.
pub(crate) fn example(kind: &str) -> Value {
    let files = [
        include_str!("../../../manifests/examples/combined/kafka.yaml"),
        include_str!("../../../manifests/examples/combined/settings.yaml"),
    ];
    let documents = files.into_iter().flat_map(yaml::split_documents);
    let mut objects = documents.filter_map(|document| yaml::parse(document).unwrap()).map(|node| node.value());
    objects.find(|object| object["kind"] == kind).unwrap()
}

/// Each request lets other reviews run before it takes effect, so that their requests are interleaved.
pub(crate) fn replica(objects: &FakeApiObjects) -> Arc<Webhook> {
    replica_with(objects, |_| false)
}

/// A request takes two seconds of the runtime's clock if `is_slow` holds for its path.
pub(crate) fn replica_with(objects: &FakeApiObjects, is_slow: impl Fn(&str) -> bool + Send + 'static) -> Arc<Webhook> {
    let objects = objects.clone();
    let service = tower::service_fn(move |request: Request<kube::client::Body>| {
        let objects = objects.clone();
        let is_slow = is_slow(request.uri().path());
        async move {
            if is_slow {
                tokio::time::pause();
                tokio::time::advance(Duration::from_secs(2)).await;
                tokio::time::resume();
            }
            let (head, body) = request.into_parts();
            let request = Request::from_parts(head, body.collect().await.unwrap().to_bytes());
            tokio::task::yield_now().await;
            Ok::<_, std::convert::Infallible>(respond(objects, request).await)
        }
    });
    let api = ApiClient::from_client(kube::Client::new(service, "kraftlet-system"), "kraftlet-system");
    Arc::new(Webhook::new(api, InjectionConfig::default()))
}

pub(crate) async fn call(webhook: &Arc<Webhook>, request: Request<Bytes>) -> String {
    let body = Arc::clone(webhook).handle(request).await.into_body().collect().await.unwrap();
    String::from_utf8(body.to_bytes().into()).unwrap()
}

pub(crate) async fn review(webhook: &Arc<Webhook>, request: Value) -> Value {
    review_at(webhook, REVIEW_PATH, request).await
}

pub(crate) async fn review_at(webhook: &Arc<Webhook>, path: &str, request: Value) -> Value {
    let review = json!({"apiVersion": "admission.k8s.io/v1", "request": request}).to_string();
    let response = call(webhook, Request::post(path).body(review.into()).unwrap()).await;
    serde_json::from_str::<Value>(&response).unwrap()["response"].take()
}
