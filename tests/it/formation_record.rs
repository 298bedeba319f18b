//! What the webhook records of a cluster with its own `clusterId`, and what its checks make of that record.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use std::time::Duration;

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

#[tokio::test]
async fn ready_majority_marks_the_cluster_if_no_agent_responds() {
    let (old, recent) = ("2020-01-01T00:00:00Z".to_owned(), jiff::Timestamp::now().to_string());
    for (status, ready_since, want) in [
        (Value::Null, vec![&old, &old], true),
        // With `OrderedReady`, the first pod is ready without a leader.
        (Value::Null, vec![&old], false),
        (Value::Null, vec![&old, &recent], false),
        (status(OWN_ID, "Forming", None), vec![&old, &old], false),
        (status("Xk3vXo2uTwq9ZQbn0eM1Jw", "Healthy", Some(1)), vec![&old, &old], false),
    ] {
        let objects = cluster(3);
        run_pod(&objects, status.clone(), claim()).await;
        let mut pod = objects.get(RUNNING_POD).unwrap();
        // The pod of another pool does not count.
        for (name, since) in ["events-0", "events-1"].iter().zip(&ready_since).chain([(&"events-broker-0", &&old)]) {
            pod["metadata"]["name"] = json!(name);
            pod["status"]["conditions"] = json!([{"type": "Ready", "status": "True", "lastTransitionTime": since}]);
            objects.put(&RUNNING_POD.replace("events-0", name), pod.clone());
        }
        assert_eq!(admit_pod(&objects).await["formed"], want, "{status} {ready_since:?}");
    }
}

/// The response to a new StatefulSet, whose settings have `formed: false`.
async fn create_set(objects: &FakeApiObjects, is_formed: bool, change: impl Fn(&mut Value)) -> Value {
    let record = json!({"formatVersion": 1, "clusterId": OWN_ID, "formed": is_formed, "initialControllers": {}});
    objects.put(STATE, json!({"metadata": {}, "data": {"events.identity.json": record.to_string()}}));
    let mut set = example("StatefulSet");
    change(&mut set["spec"]);
    let request = json!({"uid": "1", "resource": {"resource": "statefulsets"}, "operation": "CREATE", "namespace": "prod", "object": set});
    review(&replica(objects), request).await
}

#[tokio::test]
async fn checks_of_a_stateful_set_follow_the_record_alone() {
    let on_empty_dir = |spec: &mut Value| {
        spec["volumeClaimTemplates"] = json!([]);
        spec["template"]["spec"]["volumes"] = json!([{"name": "data", "emptyDir": {}}]);
    };
    let misspelt = |spec: &mut Value| {
        spec["template"]["spec"]["containers"][0]["env"] = json!([{"name": "KAFKA_LOG_RETENTION_DAYS", "value": "30"}]);
    };
    let hidden_disk = |spec: &mut Value| {
        spec["template"]["spec"]["containers"][0]["volumeMounts"] =
            json!([{"name": "data", "mountPath": "/var/lib/kafka"}]);
    };
    let changes = [
        (on_empty_dir as fn(&mut Value), true, "DiskEphemeral"),
        (misspelt, false, "PropertiesUnused"),
        (hidden_disk, false, "DiskHiddenByImage"),
    ];
    for (change, is_refused_if_formed, reason) in changes {
        for is_formed in [false, true] {
            let response = create_set(&cluster(3), is_formed, change).await;
            let want = (is_formed == is_refused_if_formed).then_some(reason);
            assert_eq!(response["status"]["reason"].as_str(), want, "{is_formed} {response}");
        }
    }

    // An update is refused only if the `emptyDir` is new.
    let objects = cluster(3);
    create_set(&objects, true, |_| ()).await;
    let mut set = example("StatefulSet");
    on_empty_dir(&mut set["spec"]);
    let mut on_claim = set.clone();
    on_claim["spec"]["template"]["spec"]["volumes"] = json!([claim()]);
    for (old, want) in [(&set, true), (&on_claim, false)] {
        let resource = json!({"resource": "statefulsets"});
        let request = json!({"uid": "1", "resource": resource, "namespace": "prod", "object": set, "oldObject": old});
        assert_eq!(review(&replica(&objects), request).await["allowed"], want);
    }
}

#[tokio::test]
async fn installation_without_its_disks_gets_a_warning() {
    for (is_formed, claim, want) in [(true, "data-other-0", true), (true, "data-events-2", false), (false, "x", false)]
    {
        let objects = cluster(3);
        objects.put(
            &format!("/api/v1/namespaces/prod/persistentvolumeclaims/{claim}"),
            json!({"metadata": {"name": claim}}),
        );
        let warnings = create_set(&objects, is_formed, |_| ()).await["warnings"].to_string();
        let steps = "`kubectl kraftlet remove events -n prod --confirm`, and install it again";
        assert_eq!(warnings.contains(steps), want, "{warnings}");
    }
}

#[tokio::test]
async fn mark_in_the_settings_gets_that_warning_too() {
    let objects = cluster(3);
    objects.edit("/api/v1/namespaces/prod/configmaps/events", |settings| {
        *settings = serde_json::from_str(&settings.to_string().replace("formed: false", "formed: true")).unwrap();
    });
    let warnings = create_set(&objects, false, |_| ()).await["warnings"].to_string();
    assert!(warnings.contains("install it again without `formed: true`"), "{warnings}");
}

#[tokio::test]
async fn damaged_record_blocks_no_update() {
    let objects = cluster(3);
    objects.put(STATE, json!({"metadata": {}, "data": {"events.identity.json": "{"}}));
    let set = example("StatefulSet");
    let resource = json!({"resource": "statefulsets"});
    let request = json!({"uid": "1", "resource": resource, "namespace": "prod", "object": set, "oldObject": set});
    assert_eq!(review(&replica(&objects), request).await["allowed"], true);
}

#[tokio::test]
async fn deleted_mark_is_restored_without_a_new_pod() {
    let objects = cluster(3);
    // The stand-in has one response for its status and for the ends of the logs.
    let mut response = status(OWN_ID, "Healthy", Some(1));
    response["formatVersion"] = json!(1);
    response["clusterId"] = json!(OWN_ID);
    response["nodes"] = json!({"0": {"epoch": 1, "endOffset": 9}});
    run_pod(&objects, response, claim()).await;
    objects.edit(RUNNING_POD, |pod| {
        pod["metadata"]["namespace"] = json!("prod");
        pod["metadata"]["annotations"] = json!({"kraftlet.dev/cluster": "events"});
    });

    let is_marked = || objects.get(STATE).is_some_and(|state| state["data"]["events.identity.json"].is_string());
    let marked_twice = async {
        for _ in 0..2 {
            let mut polls = tokio::time::interval(Duration::from_millis(50));
            while !is_marked() {
                polls.tick().await;
            }
            objects.remove(STATE);
        }
    };
    let webhook = replica(&objects);
    tokio::select! {
        () = webhook.keep_state() => panic!("the webhook has ended"),
        // The next round of all records follows only after five minutes.
        marked = tokio::time::timeout(Duration::from_mins(2), marked_twice) => marked.unwrap(),
    }
}
