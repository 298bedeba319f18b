//! What the webhook records when it admits a pod of a cluster with its own `clusterId`.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::support::disruption_reviews::{example, replica, review};
use crate::support::fake_api_server::FakeApiObjects;

const OWN_ID: &str = "q0vKzSbHQm6oXGrJv8mYmA";
const STATE: &str = "/api/v1/namespaces/prod/configmaps/kraftlet-state";
const RUNNING_POD: &str = "/api/v1/namespaces/prod/pods/events-0";

fn cluster(replicas: u32) -> FakeApiObjects {
    let objects = FakeApiObjects::default();
    let settings = example("ConfigMap").to_string().replace("signer: {}", "mounted: {folder: /var/lib/kafka/data}");
    let settings = settings.replace("lifetime: 30d", "").replace("replicas: 3", &format!("replicas: {replicas}"));
    objects.put("/api/v1/namespaces/prod/configmaps/events", serde_json::from_str(&settings).unwrap());
    objects
}

/// Adds a running pod. Its agent is a stand-in with this status, or closes each connection if that is null.
async fn run_pod(objects: &FakeApiObjects, status: Value, volume: Value) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let ports = json!([{"name": "kraftlet", "containerPort": listener.local_addr().unwrap().port()}]);
    let pod = json!({
        "metadata": {"name": "events-0", "labels": {"kraftlet.dev/cluster": "events"}},
        "spec": {
            "initContainers": [{"name": "kraftlet", "ports": ports}], "containers": [{"name": "kafka"}],
            "volumes": [volume],
        },
        "status": {
            "phase": "Running", "podIP": "127.0.0.1", "containerStatuses": [{"name": "kafka", "state": {"running": {}}}],
        },
    });
    objects.put(RUNNING_POD, pod);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            if stream.read(&mut [0; 4096]).await.is_ok() && !status.is_null() {
                let body = status.to_string();
                let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        }
    });
}

fn status(cluster_id: &str, state: &str, leader: Option<u32>) -> Value {
    json!({"node": {"clusterId": cluster_id}, "quorum": {"state": state, "leader": leader}})
}

fn claim() -> Value {
    json!({"name": "data", "persistentVolumeClaim": {"claimName": "data-events-0"}})
}

/// Returns the record afterwards, or null.
async fn admit_pod(objects: &FakeApiObjects) -> Value {
    let mut pod = example("StatefulSet")["spec"]["template"].take();
    pod["metadata"]["name"] = json!("events-0");
    pod["metadata"]["ownerReferences"] = json!([{"name": "events", "controller": true}]);
    pod["spec"]["subdomain"] = json!("events");
    pod["spec"]["volumes"] = json!([claim()]);
    let request = json!({"uid": "1", "resource": {"resource": "pods"}, "operation": "CREATE", "namespace": "prod", "object": pod});
    let response = review(&replica(objects), request).await;
    assert_eq!(response["allowed"], true, "{response}");

    let state = objects.get(STATE).unwrap_or_default();
    serde_json::from_str(state["data"]["events.identity.json"].as_str().unwrap_or("null")).unwrap()
}

#[tokio::test]
async fn only_a_leader_of_this_id_marks_the_cluster_as_formed() {
    let temporary = json!({"name": "data", "emptyDir": {}});
    for (replicas, status, volume, want) in [
        (3, status(OWN_ID, "Healthy", Some(1)), claim(), true),
        (3, status(OWN_ID, "Healthy", Some(1)), temporary.clone(), true),
        (3, status(OWN_ID, "MajorityLost", None), claim(), false),
        (3, status("Xk3vXo2uTwq9ZQbn0eM1Jw", "Healthy", Some(1)), claim(), false),
        (3, Value::Null, claim(), false),
        (1, status(OWN_ID, "Healthy", Some(0)), claim(), true),
        (1, status(OWN_ID, "Healthy", Some(0)), temporary, false),
    ] {
        let objects = cluster(replicas);
        run_pod(&objects, status.clone(), volume.clone()).await;
        let record = admit_pod(&objects).await;
        assert_eq!((&record["clusterId"], &record["formed"]), (&json!(OWN_ID), &json!(want)), "{status} {volume}");
    }
}

#[tokio::test]
async fn record_that_cannot_be_written_refuses_no_pod() {
    let objects = cluster(3);
    objects.set_refusal(STATE, 403, "forbidden");
    assert_eq!(admit_pod(&objects).await, Value::Null);
}
