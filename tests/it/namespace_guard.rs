//! The webhook labels the namespaces that have a Kafka pod, and no other. The clock of the runtime is simulated.

use std::pin::pin;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::timeout;

use crate::support::disruption_reviews::{replica, review};
use crate::support::fake_api_server::FakeApiObjects;

const LABEL: &str = "kraftlet.dev/guard-evictions";

/// Much shorter than the interval at which the webhook lists the pods.
const SOON: Duration = Duration::from_secs(10);

fn path(namespace: &str) -> String {
    format!("/api/v1/namespaces/{namespace}")
}

fn put_namespace(objects: &FakeApiObjects, namespace: &str, labels: &Value) {
    objects.put(&path(namespace), json!({"metadata": {"labels": labels}}));
}

fn put_pod(objects: &FakeApiObjects, namespace: &str, container: &str) {
    let metadata = json!({"name": "events-0", "namespace": namespace, "labels": {"kraftlet.dev/cluster": "events"}});
    let pod = json!({"metadata": metadata, "spec": {"containers": [{"name": container}]}});
    objects.put(&format!("{}/pods/events-0", path(namespace)), pod);
}

fn labels(objects: &FakeApiObjects, namespace: &str) -> Value {
    objects.get(&path(namespace)).unwrap()["metadata"]["labels"].take()
}

#[tokio::test(start_paused = true)]
async fn running_clusters_are_guarded_unless_a_person_objects() {
    let cases = [
        ("prod", "kraftlet", json!({"team": "a"}), json!({"team": "a", LABEL: "true"})),
        ("off", "kraftlet", json!({LABEL: "false"}), json!({LABEL: "false"})),
        ("empty", "kraftlet", json!({LABEL: ""}), json!({LABEL: ""})),
        ("shop", "database", json!({}), json!({})),
    ];
    let objects = FakeApiObjects::default();
    for (namespace, container, before, _) in &cases {
        put_namespace(&objects, namespace, before);
        put_pod(&objects, namespace, container);
    }

    timeout(SOON, replica(&objects).keep_state()).await.unwrap_err();

    for (namespace, _, _, want) in cases {
        assert_eq!(labels(&objects, namespace), want, "{namespace}");
    }
}

#[tokio::test(start_paused = true)]
async fn reviewed_pod_is_guarded_once_it_exists() {
    let objects = FakeApiObjects::default();
    put_namespace(&objects, "prod", &json!({}));
    let webhook = replica(&objects);
    let mut running = pin!(webhook.keep_state());
    timeout(SOON, &mut running).await.unwrap_err();

    let annotations = json!({"kraftlet.dev/inject": "true", "kraftlet.dev/cluster": "events"});
    let request = json!({
        "uid": "1", "resource": {"resource": "pods"}, "operation": "CREATE", "namespace": "prod",
        "object": {"metadata": {"name": "events-0", "annotations": annotations}},
    });
    review(&webhook, request).await;
    timeout(SOON, &mut running).await.unwrap_err();
    assert_eq!(labels(&objects, "prod"), json!({}));

    put_pod(&objects, "prod", "kraftlet");
    objects.set_refusal(&path("prod"), 500, "etcd is slow");
    timeout(SOON, &mut running).await.unwrap_err();
    assert_eq!(labels(&objects, "prod"), json!({}));

    objects.clear_refusal(&path("prod"));
    timeout(SOON, &mut running).await.unwrap_err();
    assert_eq!(labels(&objects, "prod"), json!({LABEL: "true"}));
}
