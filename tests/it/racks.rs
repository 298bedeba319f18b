//! Where `broker.rack` comes from.

use base64::prelude::{BASE64_STANDARD, Engine};
use http::Request;
use http_body_util::BodyExt;
use hyper::body::Bytes;
use serde_json::{Value, json};

use crate::support::disruption_reviews::replica;
use crate::support::fake_api_server::FakeApiObjects;

const SETTINGS: &str = "apiVersion: kraftlet.dev/v1
kind: KafkaCluster
name: events
clusterId: q0vKzSbHQm6oXGrJv8mYmA
kafkaVersion: 4.4.0
namespace: prod
pools:
- {statefulSet: events, roles: [broker], replicas: 3, rack: RACK}
- {statefulSet: voters, roles: [controller], replicas: 3, nodeIds: {first: 1000}}
";

/// The value of `broker.rack` that `explain` prints for a pod.
fn rack(pod: &str, of_pool: Option<&str>, variables: &[(&str, &str)]) -> Option<String> {
    let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_kraftlet"));
    command.args(["explain", "--settings", "-"]).env("POD_NAME", pod).envs(variables.iter().copied());
    let output = command.write_stdin(SETTINGS.replace("RACK", &json!(of_pool).to_string())).output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(printed.contains("node.id="), "{printed}");
    let (_, rest) = printed.split_once("broker.rack=")?;
    rest.split_whitespace().next().map(str::to_owned)
}

#[test]
fn property_comes_before_pool_and_zone() {
    let zone = ("POD_ZONE", "of-label");
    let annotation = ("NODE_ZONE", "of-annotation");
    let property = ("KAFKA_BROKER_RACK", "of-property");
    assert_eq!(rack("events-1", None, &[]), None);
    assert_eq!(rack("events-1", None, &[("POD_ZONE", ""), annotation]).unwrap(), "of-annotation");
    assert_eq!(rack("events-1", None, &[zone, annotation]).unwrap(), "of-label");
    assert_eq!(rack("events-1", Some("row-{ordinal}"), &[zone]).unwrap(), "row-1");
    assert_eq!(rack("events-1", Some("row-{ordinal}"), &[zone, property]).unwrap(), "of-property");
    assert_eq!(rack("voters-1", None, &[zone]), None);
}

/// The annotations of a Binding after its review, and the warnings.
async fn bind(objects: &FakeApiObjects, pod: &str, machine: &str) -> (Value, Value) {
    let mut binding = json!({"metadata": {"name": pod}, "target": {"kind": "Node", "name": machine}});
    let request = json!({
        "uid": "u", "resource": {"resource": "pods"}, "subResource": "binding", "operation": "CREATE",
        "namespace": "prod", "name": pod, "object": binding,
    });
    let review = json!({"apiVersion": "admission.k8s.io/v1", "request": request}).to_string();
    let response = replica(objects).handle(Request::post("/admit-binding").body(Bytes::from(review)).unwrap()).await;
    let review: Value = serde_json::from_slice(&response.into_body().collect().await.unwrap().to_bytes()).unwrap();
    assert_eq!(review["response"]["allowed"], true);
    if let Some(patch) = review["response"]["patch"].as_str() {
        let patch: json_patch::Patch = serde_json::from_slice(&BASE64_STANDARD.decode(patch).unwrap()).unwrap();
        json_patch::patch(&mut binding, &patch).unwrap();
    }
    (binding["metadata"]["annotations"].clone(), review["response"]["warnings"].clone())
}

#[tokio::test]
async fn only_kafka_pods_get_the_zone_of_their_machine() {
    let objects = FakeApiObjects::default();
    let with_labels = |labels: Value| json!({"metadata": {"labels": labels}});
    objects.put("/api/v1/namespaces/prod/pods/events-0", with_labels(json!({"kraftlet.dev/cluster": "events"})));
    objects.put("/api/v1/namespaces/prod/pods/web-0", with_labels(json!({"app": "web"})));
    objects.put("/api/v1/nodes/in-zone", with_labels(json!({"topology.kubernetes.io/zone": "eu-1a"})));
    objects.put("/api/v1/nodes/no-zone", with_labels(json!({})));
    assert_eq!(bind(&objects, "events-0", "in-zone").await, (json!({"kraftlet.dev/zone": "eu-1a"}), Value::Null));
    assert_eq!(bind(&objects, "events-0", "no-zone").await, (Value::Null, Value::Null));
    assert_eq!(bind(&objects, "web-0", "in-zone").await, (Value::Null, Value::Null));
    objects.set_refusal("/api/v1/nodes/in-zone", 500, "etcd is away");
    let (annotations, warnings) = bind(&objects, "events-0", "in-zone").await;
    assert!(annotations.is_null() && warnings.to_string().contains("etcd is away"), "{warnings}");
}
