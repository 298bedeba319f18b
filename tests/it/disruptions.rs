//! Reviews of evictions and deletions, with a fake API server and a fake agent.
#![allow(clippy::unwrap_used, reason = "a test stops loudly")]

use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use http::{Request, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Bytes;
use kraftlet::base::network;
use kraftlet::base::network::HttpPort;
use kraftlet::inject::InjectionConfig;
use kraftlet::kubernetes::ApiClient;
use kraftlet::webhook::{CONTROLLER_USERS, EVICTION_PATH, GUARDED_EVICTION_PATH, REVIEW_PATH, Webhook};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;

use crate::fake_api_server::{FakeApiObjects, respond};

const PODS: &str = "/api/v1/namespaces/prod/pods";
const STATEFUL_SET: &str = "/apis/apps/v1/namespaces/prod/statefulsets/events";
const MACHINE: &str = "/api/v1/nodes/machine";
const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/kraftlet-system/leases/kraftlet-webhook";

/// Two pods in a rolling update, whose agents have this port.
fn cluster(agent_port: u16) -> FakeApiObjects {
    let objects = FakeApiObjects::default();
    let ready = json!([{"type": "Ready", "status": "True"}]);
    let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "events", "controller": true});
    let agent = json!({"name": "kraftlet", "ports": [{"name": "kraftlet", "containerPort": agent_port}]});
    for name in ["events-0", "events-1"] {
        let pod = json!({
            "metadata": {"name": name, "labels": {"kraftlet.dev/cluster": "events"}, "ownerReferences": [owner]},
            "spec": {"nodeName": "machine", "initContainers": [agent], "containers": [{"name": "kafka"}]},
            "status": {
                "phase": "Running", "podIP": "127.0.0.1", "conditions": ready,
                "containerStatuses": [{"name": "kafka", "state": {"running": {}}}],
            },
        });
        objects.put(&format!("{PODS}/{name}"), pod);
    }
    let set = json!({"metadata": {"name": "events"}, "spec": {"replicas": 2}, "status": {"updateRevision": "new"}});
    objects.put(STATEFUL_SET, set);
    objects.put(MACHINE, json!({"status": {"conditions": ready}}));
    objects
}

/// An agent with these blockers. It runs until the second result is dropped.
async fn start_agent(blockers: Value) -> (u16, watch::Sender<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let stop = json!({"blockers": blockers, "observedAt": "2027-01-15T08:00:00Z"});
    let message = blockers[0]["message"].as_str().unwrap_or_default();
    let report = json!({"safe": blockers == json!([]), "message": message, "stop": stop}).to_string();
    let answer = move |_| std::future::ready(network::response(StatusCode::OK, "application/json", report.clone()));
    let (end, ended) = watch::channel(());
    tokio::spawn(network::serve(HttpPort::plain(listener, Duration::from_secs(10)), answer, ended));
    (port, end)
}

/// Each request lets other reviews run before it takes effect, so that their requests are interleaved.
pub(crate) fn replica(objects: &FakeApiObjects) -> Arc<Webhook> {
    let objects = objects.clone();
    let service = tower::service_fn(move |request: Request<kube::client::Body>| {
        let objects = objects.clone();
        async move {
            let (head, body) = request.into_parts();
            let request = Request::from_parts(head, body.collect().await.unwrap().to_bytes());
            tokio::task::yield_now().await;
            Ok::<_, std::convert::Infallible>(respond(objects, request).await)
        }
    });
    let api = ApiClient::from_client(kube::Client::new(service, "kraftlet-system"), "kraftlet-system");
    Arc::new(Webhook::new(api, InjectionConfig::default()))
}

fn eviction(pod: &str) -> Value {
    json!({
        "uid": "1", "resource": {"resource": "pods"}, "subResource": "eviction", "operation": "CREATE",
        "namespace": "prod", "name": pod, "object": {"metadata": {"name": pod}},
    })
}

fn deletion(pod: &str) -> Value {
    json!({
        "uid": "1", "resource": {"resource": "pods"}, "operation": "DELETE", "namespace": "prod", "name": pod,
        "userInfo": {"username": CONTROLLER_USERS[0]},
    })
}

async fn call(webhook: &Arc<Webhook>, request: Request<Bytes>) -> String {
    let body = Arc::clone(webhook).handle(request).await.into_body().collect().await.unwrap();
    String::from_utf8(body.to_bytes().into()).unwrap()
}

async fn review(webhook: &Arc<Webhook>, request: Value) -> Value {
    review_at(webhook, REVIEW_PATH, request).await
}

async fn review_at(webhook: &Arc<Webhook>, path: &str, request: Value) -> Value {
    let review = json!({"apiVersion": "admission.k8s.io/v1", "request": request}).to_string();
    let response = call(webhook, Request::post(path).body(review.into()).unwrap()).await;
    serde_json::from_str::<Value>(&response).unwrap()["response"].take()
}

#[tokio::test]
async fn refusal_has_429_and_is_a_metric_until_it_ends() {
    let (port, _agent) = start_agent(json!([{"reason": "PartitionsAtMinIsr", "message": "orders-0"}])).await;
    let objects = cluster(port);
    let webhook = replica(&objects);
    let message = "kraftlet: pod events-0 cannot stop yet: its agent reports orders-0. To stop it anyway: kubectl \
        annotate pod events-0 -n prod --overwrite kraftlet.dev/accept=DisruptionUnsafe";
    let want = json!({"code": 429, "reason": "DisruptionUnsafe", "message": message});
    assert_eq!(review(&webhook, eviction("events-0")).await["status"], want);
    let metrics = async || call(&webhook, Request::get("/metrics").body(Bytes::new()).unwrap()).await;
    let sample = r#"refused_timestamp_seconds{pod_namespace="prod",pod_name="events-0"}"#;
    assert!(metrics().await.contains(sample));
    assert!(metrics().await.contains(r#"{resource="disruptions",reason="DisruptionUnsafe"} 1"#));

    let accepted = json!({"kraftlet.dev/accept": "DisruptionUnsafe"});
    objects.edit(STATEFUL_SET, |set| set["metadata"]["annotations"] = accepted);
    assert_eq!(review(&webhook, eviction("events-0")).await["allowed"], true);
    assert!(!metrics().await.contains(sample));
}

#[tokio::test]
async fn two_replicas_admit_one_of_two_evictions() {
    let (port, _agent) = start_agent(json!([])).await;
    for has_lease in [false, true] {
        let objects = cluster(port);
        if has_lease {
            objects.put(LEASE, json!({"metadata": {"name": "kraftlet-webhook"}}));
        }
        let replicas = [replica(&objects), replica(&objects)];
        let (first, second) =
            tokio::join!(review(&replicas[0], eviction("events-0")), review(&replicas[1], eviction("events-1")));
        assert_ne!(first["allowed"], second["allowed"], "{first} {second}");
        assert!(format!("{first} {second}").contains("is about to stop"), "{first} {second}");
    }
}

#[tokio::test]
async fn dry_run_holds_up_no_other_eviction() {
    let (port, _agent) = start_agent(json!([])).await;
    let objects = cluster(port);
    let mut request = eviction("events-0");
    request["dryRun"] = json!(true);
    assert_eq!(review(&replica(&objects), request).await["allowed"], true);
    assert_eq!(objects.get(LEASE), None);
}

#[tokio::test]
async fn pod_without_an_agent_stays_unless_its_machine_is_lost() {
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let objects = cluster(closed.local_addr().unwrap().port());
    let webhook = replica(&objects);
    assert_eq!(review(&webhook, eviction("events-0")).await["status"]["reason"], "DisruptionUnchecked");
    objects.edit(MACHINE, |machine| machine["status"]["conditions"][0]["status"] = json!("Unknown"));
    assert_eq!(review(&webhook, eviction("events-0")).await["allowed"], true);
    objects.remove(MACHINE);
    assert_eq!(review(&webhook, eviction("events-1")).await["allowed"], true);
}

#[tokio::test]
async fn api_error_refuses_only_pods_that_are_known_as_kafka() {
    let (port, _agent) = start_agent(json!([])).await;
    let pod = format!("{PODS}/events-0");
    for (failing, request, want) in [
        (pod.as_str(), eviction("events-0"), true),
        (pod.as_str(), deletion("events-0"), false),
        (STATEFUL_SET, eviction("events-0"), false),
        (PODS, eviction("events-0"), false),
        (LEASE, eviction("events-0"), false),
    ] {
        let objects = cluster(port);
        objects.set_refusal(failing, 500, "etcd is down");
        let response = review(&replica(&objects), request).await;
        assert_eq!(response["allowed"], want, "{failing}");
        assert!(response.to_string().contains("etcd is down"), "{response}");
    }
}

#[tokio::test]
async fn guarded_eviction_is_marked_only_after_a_check() {
    let (port, _agent) = start_agent(json!([])).await;
    let objects = cluster(port);
    let webhook = replica(&objects);
    let response = review_at(&webhook, GUARDED_EVICTION_PATH, eviction("events-0")).await;
    let patch = BASE64_STANDARD.decode(response["patch"].as_str().unwrap()).unwrap();
    let mark = json!([{"op": "add", "path": "/metadata/annotations", "value": {"kraftlet.dev/checked": "true"}}]);
    assert_eq!(serde_json::from_slice::<Value>(&patch).unwrap(), mark);
    // The API server rejects the patch of a validating webhook.
    assert_eq!(review_at(&webhook, EVICTION_PATH, eviction("events-0")).await, json!({"uid": "1", "allowed": true}));

    objects.set_refusal(&format!("{PODS}/events-0"), 500, "etcd is down");
    let response = review_at(&webhook, GUARDED_EVICTION_PATH, eviction("events-0")).await;
    assert_eq!(response["status"]["code"], 429, "{response}");
}

/// With the paused clock, the agent's response may be too late. That is a refusal too.
#[tokio::test(start_paused = true)]
async fn refused_rolling_update_is_retried() {
    let (port, _agent) = start_agent(json!([{"reason": "PartitionsAtMinIsr", "message": "orders-0"}])).await;
    let mut dry_run = deletion("events-1");
    dry_run["dryRun"] = json!(true);
    for (request, want) in [(deletion("events-1"), true), (dry_run, false), (eviction("events-1"), false)] {
        let objects = cluster(port);
        assert_eq!(review(&replica(&objects), request.clone()).await["status"]["code"], 429);
        // The paused clock jumps to each timer in turn.
        tokio::time::sleep(Duration::from_secs(60)).await;
        let set = objects.get(STATEFUL_SET).unwrap();
        assert_eq!(set["metadata"]["annotations"]["kraftlet.dev/update-retried-at"].is_string(), want, "{request}");
    }
}

#[tokio::test]
async fn connection_of_an_eviction_is_not_reused() {
    let review = json!({"apiVersion": "admission.k8s.io/v1", "request": eviction("other-0")}).to_string();
    for path in [EVICTION_PATH, GUARDED_EVICTION_PATH] {
        let response = replica(&cluster(0)).handle(Request::post(path).body(review.clone().into()).unwrap()).await;
        assert_eq!(response.status(), StatusCode::OK);
        assert_eq!(response.headers()["connection"], "close");
    }
}

#[test]
fn configuration_has_the_same_users_and_path() {
    let configuration = include_str!("../../manifests/chart/objects/webhook-configuration.yaml");
    assert!(configuration.contains(&format!("path: {EVICTION_PATH}}}")));
    assert!(configuration.contains(&format!("path: {GUARDED_EVICTION_PATH}}}")));
    assert!(CONTROLLER_USERS.iter().all(|user| configuration.contains(&format!("'{user}'"))));
}
