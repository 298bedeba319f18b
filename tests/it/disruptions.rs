//! Reviews of evictions and deletions, with a fake API server and a fake agent.
#![allow(clippy::unwrap_used, reason = "a test stops loudly")]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use http::{Request, StatusCode};
use hyper::body::Bytes;
use jiff::{SignedDuration, Timestamp};
use kraftlet::base::network;
use kraftlet::base::network::HttpPort;
use kraftlet::webhook::{CONTROLLER_USERS, EVICTION_PATH, GUARDED_EVICTION_PATH, REVIEW_PATH};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;

use crate::support::disruption_reviews::{call, example, replica, replica_with, review, review_at};
use crate::support::fake_api_server::FakeApiObjects;

const PODS: &str = "/api/v1/namespaces/prod/pods";
const STATEFUL_SET: &str = "/apis/apps/v1/namespaces/prod/statefulsets/events";
const SETTINGS: &str = "/api/v1/namespaces/prod/configmaps/events";
const SIGNER_CA: &str = "/api/v1/namespaces/kraftlet-system/configmaps/kraftlet-serving-ca";
const SIGNER: &str = "/api/v1/namespaces/kraftlet-system/pods/kraftlet-signer-1";
const SIBLING: &str = "/api/v1/namespaces/prod/pods/events-1";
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
            "metadata": {
                "name": name, "uid": name, "labels": {"kraftlet.dev/cluster": "events"}, "ownerReferences": [owner],
            },
            "spec": {"nodeName": "machine", "initContainers": [agent], "containers": [{"name": "kafka"}]},
            "status": {
                "phase": "Running", "podIP": "127.0.0.1", "conditions": ready,
                "containerStatuses": [{"name": "kafka", "state": {"running": {}}}],
            },
        });
        objects.put(&format!("{PODS}/{name}"), pod);
    }
    let mut set = example("StatefulSet");
    set["spec"]["updateStrategy"] = json!({"type": "RollingUpdate", "rollingUpdate": {"partition": 0}});
    set["status"] = json!({"updateRevision": "new"});
    objects.put(STATEFUL_SET, set);
    objects.put(SETTINGS, example("ConfigMap"));
    let ca = rcgen::generate_simple_self_signed(["signer".to_owned()]).unwrap().cert.pem();
    objects.put(SIGNER_CA, json!({"data": {"ca.crt": ca}}));
    objects.put(SIGNER, json!({"status": {"conditions": ready}}));
    objects.put(MACHINE, json!({"status": {"conditions": ready}}));
    objects
}

fn time_from_now(seconds: i64) -> Value {
    json!((Timestamp::now() + SignedDuration::from_secs(seconds)).to_string())
}

/// The response of an agent that has just observed its cluster. Its clock is ahead by these seconds.
fn stop_report(blockers: &Value, notes: &Value, clock_offset_s: i64) -> Value {
    let now = time_from_now(clock_offset_s);
    let message = blockers[0]["message"].as_str().unwrap_or_default();
    let stop = json!({"blockers": blockers, "notes": notes, "observedAt": now});
    json!({"safe": *blockers == json!([]), "message": message, "at": now, "stop": stop})
}

fn at_minimum() -> Value {
    json!([{"reason": "PartitionsAtMinIsr", "message": "orders-0"}])
}

/// An agent with these blockers. It runs until the second result is dropped.
async fn start_agent(blockers: Value) -> (u16, watch::Sender<()>) {
    start_agent_with(move || stop_report(&blockers, &json!([]), 0)).await
}

async fn start_agent_with(report: impl Fn() -> Value + Clone + Send + Sync + 'static) -> (u16, watch::Sender<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let respond =
        move |_| std::future::ready(network::response(StatusCode::OK, "application/json", report().to_string()));
    let (end, ended) = watch::channel(());
    tokio::spawn(network::serve(HttpPort::plain(listener, Duration::from_secs(10)), respond, ended));
    (port, end)
}

/// A port that refuses connections while the socket exists.
fn closed_port() -> (u16, TcpSocket) {
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    (closed.local_addr().unwrap().port(), closed)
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

/// The message of the refusal, which must be one that callers repeat. Empty if the request is admitted.
async fn refusal(objects: &FakeApiObjects, request: Value) -> String {
    let response = review(&replica(objects), request).await;
    assert!(response["allowed"] == true || response["status"]["code"] == 429, "{response}");
    response["status"]["message"].as_str().unwrap_or_default().to_owned()
}

#[tokio::test]
async fn refusal_names_the_command_that_shows_the_partitions() {
    let blockers = json!([{"reason": "PartitionsAtMinIsr", "message": "2 partitions"}]);
    let (port, _agent) = start_agent(blockers).await;
    let objects = cluster(port);
    let refusal = review(&replica(&objects), eviction("events-0")).await["status"]["message"].to_string();
    let want = "2 partitions. To see the partitions, run `kubectl kraftlet status events-0 -n prod -o json";
    assert!(refusal.contains(want), "{refusal}");
}

#[tokio::test]
async fn refusal_has_429_and_is_a_metric_until_it_ends() {
    let (port, _agent) = start_agent(at_minimum()).await;
    let objects = cluster(port);
    let webhook = replica(&objects);
    let message = "kraftlet: pod events-0 cannot stop yet: its agent reports orders-0. To see the partitions, run \
        `kubectl kraftlet status events-0 -n prod -o json | grep partition`. If waiting does not help, stop it anyway: kubectl \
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
    let (port, _closed) = closed_port();
    let objects = cluster(port);
    let webhook = replica(&objects);
    assert_eq!(review(&webhook, eviction("events-0")).await["status"]["reason"], "DisruptionUnchecked");
    objects.edit(MACHINE, |machine| machine["status"]["conditions"][0]["status"] = json!("Unknown"));
    assert_eq!(review(&webhook, eviction("events-0")).await["allowed"], true);
    objects.remove(MACHINE);
    objects.remove(SETTINGS);
    objects.edit(SIBLING, |pod| pod["status"]["podIP"] = json!(""));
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
        (SETTINGS, eviction("events-0"), false),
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

#[tokio::test]
async fn pod_that_cannot_be_created_again_stays() {
    type Fault = fn(&FakeApiObjects);
    let faults: [(Fault, &str); 7] = [
        (|objects| objects.remove(SETTINGS), "there is no ConfigMap events"),
        (|objects| objects.edit(SETTINGS, |map| map["data"]["cluster.yaml"] = json!("pools: 1")), "cluster.yaml"),
        (|objects| objects.edit(STATEFUL_SET, |set| set["spec"]["serviceName"] = json!("other")), "serviceName"),
        (|objects| objects.edit(STATEFUL_SET, |set| name_settings(set, "other")), "there is no ConfigMap other"),
        (|objects| objects.remove(SIGNER_CA), "whose CA is unknown"),
        (|objects| objects.remove(SIGNER), "no pod of the signer is ready"),
        (|objects| objects.edit(SIGNER, |pod| pod["status"] = json!({})), "no pod of the signer is ready"),
    ];
    let (port, _agent) = start_agent(json!([])).await;
    for (fault, want) in faults {
        for request in [eviction("events-0"), deletion("events-0")] {
            let objects = cluster(port);
            fault(&objects);
            let accept = |reason: &str| {
                let annotations = json!({"kraftlet.dev/accept": reason});
                objects.edit(STATEFUL_SET, |set| set["metadata"]["annotations"] = annotations);
            };
            accept("DisruptionUnchecked");
            let message = refusal(&objects, request.clone()).await;
            assert!(message.contains("it would fail to restart") && message.contains(want), "{want}: {message}");
            assert!(message.contains("Fix that first") && !message.contains("annotate"), "{message}");
            accept("DisruptionUnsafe");
            assert_eq!(refusal(&objects, request).await, "");
        }
    }
}

fn name_settings(set: &mut Value, config_map: &str) {
    set["spec"]["template"]["metadata"]["annotations"]["kraftlet.dev/cluster"] = json!(config_map);
}

#[tokio::test]
async fn pod_without_an_owner_stays() {
    let (port, _agent) = start_agent(json!([])).await;
    let objects = cluster(port);
    objects.edit(SIBLING, |pod| pod["metadata"]["ownerReferences"] = json!([]));
    let message = refusal(&objects, eviction("events-1")).await;
    assert!(message.contains("it has no owner"), "{message}");
}

#[tokio::test]
async fn pod_that_is_removed_needs_no_settings() {
    let removals: [fn(&FakeApiObjects); 3] = [
        |objects| objects.remove(STATEFUL_SET),
        |objects| objects.edit(STATEFUL_SET, |set| set["metadata"]["deletionTimestamp"] = time_from_now(0)),
        |objects| objects.edit(STATEFUL_SET, |set| set["spec"]["replicas"] = json!(1)),
    ];
    let (port, _agent) = start_agent(json!([])).await;
    for remove in removals {
        let objects = cluster(port);
        objects.remove(SETTINGS);
        remove(&objects);
        assert_eq!(refusal(&objects, eviction("events-1")).await, "");
        assert_eq!(refusal(&objects, deletion("events-1")).await, "");
    }
}

#[tokio::test]
async fn pod_stays_if_its_agent_knows_that_init_refuses() {
    // A new template may mount other certificates.
    for (reason, revision, is_refused) in [
        ("SettingsRefused", "new", true),
        ("SettingsRefused", "old", true),
        ("MountedCertificateRefused", "new", true),
        ("MountedCertificateRefused", "old", false),
    ] {
        let notes = json!([{"reason": reason, "message": "this pod cannot start again"}]);
        let (port, _agent) = start_agent_with(move || stop_report(&json!([]), &notes, 0)).await;
        let objects = cluster(port);
        objects.edit(SIBLING, |pod| pod["metadata"]["labels"]["controller-revision-hash"] = json!(revision));
        let message = refusal(&objects, eviction("events-1")).await;
        assert_eq!(message.contains("this pod cannot start again"), is_refused, "{reason} {revision}: {message}");
    }
}

#[tokio::test]
async fn old_agent_that_lacks_a_key_may_be_replaced() {
    for (version, cause, is_refused) in [
        ("0.10.0", "unknown key `manage`", false),
        ("0.10.0", "they are for node 7", true),
        (env!("CARGO_PKG_VERSION"), "unknown key `manage`", true),
        ("", "unknown key `manage`", true),
    ] {
        let notes = json!([{"reason": "SettingsRefused", "message": cause}]);
        let (port, _agent) = start_agent_with(move || stop_report(&json!([]), &notes, 0)).await;
        let objects = cluster(port);
        objects.edit(SIBLING, |pod| pod["metadata"]["annotations"]["kraftlet.dev/injected"] = json!(version));
        let message = refusal(&objects, eviction("events-1")).await;
        assert!(if is_refused { message.contains(cause) } else { message.is_empty() }, "{version}: {message}");
    }
}

#[tokio::test]
async fn stop_with_too_few_replicas_has_a_warning() {
    let notes = json!([
        {"reason": "NodeIsLeader", "message": "stop it last"},
        {"reason": "PartitionsNotReplicated", "message": "logs-0"},
        {"reason": "ReplicationFactorTooLow", "message": "orders-0"},
    ]);
    let (port, _agent) = start_agent_with(move || stop_report(&json!([]), &notes, 0)).await;
    let want = json!([
        "kraftlet: pod events-0: PartitionsNotReplicated: logs-0",
        "kraftlet: pod events-0: ReplicationFactorTooLow: orders-0",
    ]);
    for (path, request) in [(GUARDED_EVICTION_PATH, eviction("events-0")), (REVIEW_PATH, deletion("events-0"))] {
        let response = review_at(&replica(&cluster(port)), path, request).await;
        assert_eq!(response["allowed"], true, "{response}");
        assert_eq!(response["warnings"], want);
    }
}

#[tokio::test]
async fn stuck_update_names_the_broken_pod() {
    let (port, _agent) = start_agent(at_minimum()).await;
    let objects = cluster(port);
    let broken = format!("{PODS}/events-0");
    let names_it = async |request| refusal(&objects, request).await.contains("kubectl delete pod events-0 -n prod");
    assert!(!names_it(deletion("events-1")).await);
    objects.edit(&broken, |pod| pod["status"]["conditions"][0]["status"] = json!("False"));
    assert!(names_it(deletion("events-1")).await);
    assert!(!names_it(eviction("events-1")).await);

    let names_partition = async || refusal(&objects, deletion("events-1")).await.contains("rollingUpdate.partition");
    assert!(!names_partition().await);
    for rolling_update in [Value::Null, json!({"partition": 1})] {
        objects.edit(STATEFUL_SET, |set| set["spec"]["updateStrategy"]["rollingUpdate"] = rolling_update);
        assert!(names_partition().await);
    }

    objects.edit(&broken, |pod| pod["metadata"]["labels"]["controller-revision-hash"] = json!("new"));
    assert!(!names_it(deletion("events-1")).await);
}

#[tokio::test]
async fn clock_of_the_agent_changes_no_result() {
    for clock_offset_s in [-3600, 0, 3600] {
        let (port, _agent) = start_agent_with(move || stop_report(&json!([]), &json!([]), clock_offset_s)).await;
        for (created_s, is_refused) in [(0, true), (-600, false)] {
            let objects = cluster(port);
            objects.edit(SIBLING, |pod| pod["metadata"]["creationTimestamp"] = time_from_now(created_s));
            let message = refusal(&objects, eviction("events-0")).await;
            assert_eq!(message.contains("was replaced"), is_refused, "{clock_offset_s} {created_s}: {message}");
        }
    }
}

#[tokio::test]
async fn clock_of_another_replica_changes_no_result() {
    let (port, _agent) = start_agent(json!([])).await;
    for clock_offset_s in [-3600, 0, 3600] {
        // An entry may have no uid.
        for (uid, is_refused) in [(Some("events-1"), true), (None, true), (Some("of-a-former-pod"), false)] {
            let at = time_from_now(clock_offset_s);
            let stop = json!({
                "namespace": "prod", "cluster": "events", "pod": "events-1", "uid": uid, "since": at, "at": at,
            });
            let annotations =
                json!({"kraftlet.dev/admitted-stops": json!({"version": 1, "stops": [stop]}).to_string()});
            let objects = cluster(port);
            objects.put(LEASE, json!({"metadata": {"name": "kraftlet-webhook", "annotations": annotations}}));
            let message = refusal(&objects, eviction("events-0")).await;
            assert_eq!(message.contains("is about to stop"), is_refused, "{clock_offset_s} {uid:?}: {message}");
        }
    }
}

#[tokio::test]
async fn refusal_that_passes_by_itself_advises_no_force() {
    for (reasons, is_passing) in
        [(["PeerNotQueried", "GroupsLoading"], true), (["PeerNotQueried", "PartitionsAtMinIsr"], false)]
    {
        let (port, _agent) = start_agent(json!(reasons.map(|reason| json!({"reason": reason, "message": ""})))).await;
        let message = refusal(&cluster(port), eviction("events-0")).await;
        assert_eq!(message.contains("This is temporary"), is_passing, "{message}");
        assert_eq!(message.contains("kubectl annotate"), !is_passing, "{message}");
    }
}

#[tokio::test]
async fn refusal_advises_no_force_while_another_pod_restarts() {
    let (port, _agent) = start_agent(at_minimum()).await;
    for (field, seconds, waits) in [
        ("deletionTimestamp", 200, true),
        ("creationTimestamp", -60, true),
        ("creationTimestamp", -400, false),
        ("deletionTimestamp", -400, false),
    ] {
        let objects = cluster(port);
        objects.edit(SIBLING, |pod| pod["metadata"][field] = time_from_now(seconds));
        let message = refusal(&objects, eviction("events-0")).await;
        assert_eq!(message.contains("Wait for pod events-1"), waits, "{message}");
        assert_eq!(message.contains("kubectl annotate"), !waits, "{message}");
    }
}

#[tokio::test]
async fn lost_metadata_gets_no_advice_to_force() {
    let (port, _agent) = start_agent(json!([{"reason": "MetadataLost", "message": "take snapshots"}])).await;
    let objects = cluster(port);
    objects.set_refusal(PODS, 500, "etcd is down");
    let message = refusal(&objects, eviction("events-0")).await;
    assert!(message.contains("take snapshots") && message.ends_with("#lost-metadata"), "{message}");
}

#[tokio::test]
async fn crash_during_a_slow_review_is_noticed() {
    let has_crashed = Arc::new(AtomicBool::new(false));
    let seen_by_agent = Arc::clone(&has_crashed);
    let (port, _agent) = start_agent_with(move || {
        let blockers = if seen_by_agent.load(Ordering::Relaxed) { at_minimum() } else { json!([]) };
        stop_report(&blockers, &json!([]), 0)
    })
    .await;
    let webhook = replica_with(&cluster(port), move |path| path == PODS && !has_crashed.swap(true, Ordering::Relaxed));
    let response = review(&webhook, eviction("events-0")).await;
    assert!(response["status"]["message"].to_string().contains("orders-0"), "{response}");
}

/// Its Kafka may be in sync, but Kubernetes ends the pod without a review.
#[tokio::test]
async fn running_pod_on_a_lost_machine_is_no_spare() {
    let (port, _agent) = start_agent(json!([])).await;
    let (closed, _closed) = closed_port();
    for (machine, deleted_at, sibling_port, want) in [
        ("lost", Value::Null, port, Some("still runs on a machine that is not ready")),
        ("lost", time_from_now(-600), port, Some("is stopping")),
        ("machine", Value::Null, port, None),
        // The agent of events-0 has observed that Kafka is down.
        ("lost", Value::Null, closed, None),
        ("lost", time_from_now(-600), closed, None),
    ] {
        let objects = cluster(port);
        objects.put("/api/v1/nodes/lost", json!({"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}));
        objects.edit(SIBLING, |pod| {
            pod["metadata"]["deletionTimestamp"] = deleted_at;
            pod["spec"]["nodeName"] = json!(machine);
            pod["spec"]["initContainers"][0]["ports"][0]["containerPort"] = json!(sibling_port);
            pod["status"]["conditions"][0]["status"] = json!("False");
        });
        let message = refusal(&objects, eviction("events-0")).await;
        assert!(want.map_or(message.is_empty(), |want| message.contains(want)), "{machine} {want:?}: {message}");
    }
}

/// With the paused clock, the agent's response may be too late. That is a refusal too.
#[tokio::test(start_paused = true)]
async fn refused_rolling_update_is_retried() {
    let (port, _agent) = start_agent(at_minimum()).await;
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
