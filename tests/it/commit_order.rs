//! What the webhook answers when the objects of a commit arrive in an unlucky order, or only some of them.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use std::sync::Arc;

use kraftlet::webhook::Webhook;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::support::disruption_reviews::{example, replica, review};
use crate::support::fake_api_server::FakeApiObjects;
use crate::support::injected_manifests::replaced;

const SETTINGS: &str = "/api/v1/namespaces/prod/configmaps/events";
const STATEFUL_SET: &str = "/apis/apps/v1/namespaces/prod/statefulsets/events";

/// The example has a static quorum of three.
fn cluster() -> (FakeApiObjects, Arc<Webhook>) {
    let objects = FakeApiObjects::default();
    objects.put(SETTINGS, settings_with("replicas: 3", "replicas: 3"));
    objects.put(STATEFUL_SET, example("StatefulSet"));
    let webhook = replica(&objects);
    (objects, webhook)
}

fn settings_with(from: &str, to: &str) -> Value {
    let mut settings = example("ConfigMap");
    settings["data"]["cluster.yaml"] = json!(replaced(settings["data"]["cluster.yaml"].as_str().unwrap(), from, to));
    settings["metadata"]["annotations"] =
        json!({"kraftlet.dev/settings-revision": "1a", "kraftlet.dev/chart": "shop/a"});
    settings
}

fn request(operation: &str, resource: &str, before: &Value, after: &Value) -> Value {
    json!({
        "uid": "1", "resource": {"resource": resource}, "operation": operation, "namespace": "prod",
        "oldObject": before, "object": after,
    })
}

fn service(key: &str, value: &str) -> Value {
    json!({"metadata": {"name": "outside", "annotations": {"kraftlet.dev/cluster": "events", key: value}}})
}

/// The reason of the refusal, or null.
async fn refusal(webhook: &Arc<Webhook>, request: Value) -> Value {
    review(webhook, request).await["status"]["reason"].clone()
}

#[tokio::test(start_paused = true)]
async fn scale_down_is_not_judged_by_cached_settings() {
    let (objects, webhook) = cluster();
    let scale = |replicas: u32| json!({"metadata": {"name": "events"}, "spec": {"replicas": replicas}});
    let to_one = request("UPDATE", "statefulsets", &scale(3), &scale(1));
    assert_eq!(refusal(&webhook, to_one.clone()).await, "ReplicasBelowSettings");
    objects.put(SETTINGS, settings_with("replicas: 3", "replicas: 1"));
    assert_eq!(refusal(&webhook, to_one).await, "NodeNotDrained");
}

#[tokio::test]
async fn ports_change_only_after_the_settings() {
    let (_, webhook) = cluster();
    let key = "kraftlet.dev/settings-revision";
    for resource in ["services", "networkpolicies", "tlsroutes", "ingresses", "routes"] {
        for (revision, dry_run, want) in
            [("1a", false, None), ("2b", false, Some("SettingsMissing")), ("2b", true, None)]
        {
            let mut update = request("UPDATE", resource, &service(key, "0"), &service(key, revision));
            update["dryRun"] = json!(dry_run);
            assert_eq!(refusal(&webhook, update).await, json!(want), "{resource} {revision} {dry_run}");
        }
    }
}

#[tokio::test]
async fn advertised_node_port_moves_only_if_accepted() {
    let (objects, webhook) = cluster();
    let exposed = |kind: &str, node_port: u16| {
        let mut service = service("kraftlet.dev/serves", "pod/events-1");
        service["metadata"]["annotations"]["kraftlet.dev/settings-revision"] = json!("1a");
        service["spec"] = json!({"type": kind, "ports": [{"port": 9092, "targetPort": 9092, "nodePort": node_port}]});
        service
    };
    let change = |from, kind, to| request("UPDATE", "services", &exposed("NodePort", from), &exposed(kind, to));

    // The example advertises 9092.
    assert_eq!(refusal(&webhook, change(9092, "NodePort", 30101)).await, "ChangeNeedsStages");
    assert_eq!(refusal(&webhook, change(9092, "LoadBalancer", 9092)).await, "ChangeNeedsStages");
    assert_eq!(refusal(&webhook, change(30101, "NodePort", 9092)).await, Value::Null);

    objects
        .edit(SETTINGS, |stored| stored["metadata"]["annotations"]["kraftlet.dev/accept"] = json!("ChangeNeedsStages"));
    assert_eq!(refusal(&webhook, change(9092, "NodePort", 30101)).await, Value::Null);
}

#[tokio::test]
async fn uninstallation_of_many_brokers_is_not_limited() {
    let (_, webhook) = cluster();
    let deletion = request("DELETE", "services", &service("kraftlet.dev/serves", "pod/events-1"), &Value::Null);
    for _ in 0..64 {
        assert_eq!(refusal(&webhook, deletion.clone()).await, Value::Null);
    }
    let mut reviews = JoinSet::new();
    for _ in 0..100 {
        let webhook = Arc::clone(&webhook);
        let deletion = deletion.clone();
        reviews.spawn(async move { refusal(&webhook, deletion).await });
    }
    assert_eq!(reviews.join_all().await, vec![Value::Null; 100]);
}

#[tokio::test]
async fn service_without_its_pod_can_be_deleted() {
    let (_, webhook) = cluster();
    for served in ["pod/events-3", "pod/gone-0", "statefulset/gone"] {
        let deletion = request("DELETE", "services", &service("kraftlet.dev/serves", served), &Value::Null);
        assert_eq!(refusal(&webhook, deletion).await, Value::Null, "{served}");
    }
}

#[tokio::test]
async fn trial_is_judged_as_a_change_of_the_stored_settings() {
    let (_, webhook) = cluster();
    for (replicas, want) in [("replicas: 4", None), ("replicas: 5", Some("VotersChanged"))] {
        let mut trial = settings_with("replicas: 3", replicas);
        trial["metadata"]["name"] = json!("events.check");
        trial["metadata"]["annotations"]["kraftlet.dev/replaces"] = json!("events");
        assert_eq!(refusal(&webhook, request("CREATE", "configmaps", &Value::Null, &trial)).await, json!(want));
    }
}

#[tokio::test]
async fn release_gets_a_second_cluster_but_no_new_name() {
    let (objects, webhook) = cluster();
    let labels = json!({"kraftlet.dev/cluster": "events", "app.kubernetes.io/instance": "shop"});
    let annotations = json!({"kraftlet.dev/cluster": "events", "kraftlet.dev/inject": "true"});
    let metadata = json!({"name": "events-0", "labels": labels, "annotations": annotations});
    objects.put("/api/v1/namespaces/prod/pods/events-0", json!({"metadata": metadata}));
    for (chart, accepted, want) in
        [("shop/a", "", Some("ClusterIdChanged")), ("shop/a", "ClusterIdChanged", None), ("shop/b", "", None)]
    {
        let mut settings = settings_with("name: events", "name: orders");
        settings["metadata"] =
            json!({"name": "orders", "annotations": {"kraftlet.dev/chart": chart, "kraftlet.dev/accept": accepted}});
        let found = refusal(&webhook, request("CREATE", "configmaps", &Value::Null, &settings)).await;
        assert_eq!(found, json!(want), "{chart} {accepted}");
    }
}

#[tokio::test]
async fn other_claims_are_refused_with_400_also_in_a_dry_run() {
    let (_, webhook) = cluster();
    let mut larger = example("StatefulSet");
    larger["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"] = json!("1Ti");
    let mut update = request("UPDATE", "statefulsets", &example("StatefulSet"), &larger);
    update["dryRun"] = json!(true);
    let status = review(&webhook, update.clone()).await["status"].take();
    assert_eq!([&status["code"], &status["reason"]], [&json!(400), &json!("ClaimsChanged")]);
    let command = "`kubectl kraftlet enlarge events -n prod --pool events --size 1Ti`";
    assert!(status["message"].as_str().unwrap().contains(command), "{status}");
    let smaller = review(&webhook, request("UPDATE", "statefulsets", &larger, &example("StatefulSet"))).await;
    assert!(smaller.to_string().contains("set the size to 1Ti"), "{smaller}");
    assert!(smaller["allowed"] == true && smaller["patch"].is_string(), "{smaller}");
    update["object"]["metadata"]["annotations"] = json!({"kraftlet.dev/accept": "ClaimsChanged"});
    assert_eq!(refusal(&webhook, update).await, Value::Null);
}

#[tokio::test]
async fn only_settings_that_no_pod_template_has_are_reverted() {
    let (objects, webhook) = cluster();
    let good = objects.get(SETTINGS).unwrap();
    let more_dirs = "storage: {logDirs: [/var/lib/kafka/data/log, /more]}\nkafkaVersion:";
    let mut bad = settings_with("kafkaVersion:", more_dirs);
    let key = "kraftlet.dev/settings-revision";
    let refused = Some("LogDirsChanged");
    for (of_bad_settings, of_template, want) in [("2b", "1a", None), ("2b", "2b", refused), ("1a", "1a", refused)] {
        bad["metadata"]["annotations"][key] = json!(of_bad_settings);
        objects.edit(STATEFUL_SET, |set| set["spec"]["template"]["metadata"]["annotations"][key] = json!(of_template));
        let found = refusal(&webhook, request("UPDATE", "configmaps", &bad, &good)).await;
        assert_eq!(found, json!(want), "{of_bad_settings} {of_template}");
    }
}

fn with_replicas(replicas: u32, stopped_replicas: Option<&str>) -> Value {
    let mut set = example("StatefulSet");
    set["spec"]["replicas"] = json!(replicas);
    if let Some(count) = stopped_replicas {
        set["metadata"]["annotations"] = json!({"kraftlet.dev/stopped-replicas": count});
    }
    set
}

#[tokio::test]
async fn stop_and_start_keep_all_nodes() {
    let (objects, webhook) = cluster();
    let running = with_replicas(3, None);
    let stopped = with_replicas(0, Some("3"));
    let scale_to_zero = json!({"metadata": {"name": "events"}, "spec": {}});
    for (before, after, want) in [
        (&running, &stopped, None),
        (&stopped, &running, None),
        (&running, &with_replicas(0, None), Some("ReplicasBelowSettings")),
        (&running, &with_replicas(0, Some("2")), Some("ReplicasBelowSettings")),
        (&with_replicas(3, Some("3")), &scale_to_zero, Some("ReplicasBelowSettings")),
        (&with_replicas(0, Some("4")), &running, Some("NodeNotDrained")),
    ] {
        objects.put(STATEFUL_SET, before.clone());
        let response = review(&webhook, request("UPDATE", "statefulsets", before, after)).await;
        assert_eq!(response["status"]["reason"], json!(want), "{response}");
        assert!(!response["warnings"].to_string().contains("replicas"), "{response}");
    }
}

#[tokio::test]
async fn stopped_cluster_keeps_its_nodes_and_its_name() {
    let (objects, webhook) = cluster();
    let three = objects.get(SETTINGS).unwrap();
    let four = settings_with("replicas: 3", "replicas: 4");
    let mut stopping = four.clone();
    stopping["metadata"]["annotations"]["kraftlet.dev/stopped"] = json!("true");
    assert_eq!(refusal(&webhook, request("UPDATE", "configmaps", &three, &stopping)).await, "NodeNotDrained");
    objects.put(STATEFUL_SET, with_replicas(0, Some("3")));
    assert_eq!(refusal(&webhook, request("UPDATE", "configmaps", &three, &four)).await, "NodeNotDrained");
    assert_eq!(refusal(&webhook, request("UPDATE", "configmaps", &four, &three)).await, Value::Null);

    objects.put(SETTINGS, stopping);
    objects.put("/api/v1/namespaces/prod/configmaps/kraftlet-state", json!({"data": {"events.identity.json": "{}"}}));
    let renamed = settings_with("name: events", "name: orders");
    assert_eq!(refusal(&webhook, request("CREATE", "configmaps", &Value::Null, &renamed)).await, "ClusterIdChanged");
}

#[tokio::test]
async fn stages_are_judged_against_the_pods() {
    let key = "kraftlet.dev/settings-revision";
    let stages = [("events-node", "events-node"), ("events-node", "new"), ("new", "events-node"), ("new", "new")];
    let stage = |number: usize| {
        let (name, super_user) = stages[number];
        let mut map = example("ConfigMap");
        let mut settings: Value = serde_saphyr::from_str(map["data"]["cluster.yaml"].as_str().unwrap()).unwrap();
        settings["certificates"] = json!({"node": {"source": {"signer": {}}, "commonName": name}});
        settings["superUsers"] = json!([format!("User:CN={super_user}")]);
        map["data"]["cluster.yaml"] = json!(settings.to_string());
        map["metadata"]["annotations"] = json!({key: number.to_string()});
        map
    };

    let refused = Some("ChangeNeedsStages");
    for (running, from, to, want) in [
        ([0, 0], 0, 1, None),
        ([0, 1], 1, 2, refused),
        ([0, 1], 1, 0, None),
        ([1, 1], 1, 2, None),
        ([0, 0], 3, 0, None),
        ([3, 3], 3, 0, refused),
    ] {
        let (objects, webhook) = cluster();
        for (ordinal, revision) in running.iter().enumerate() {
            let name = format!("events-{ordinal}");
            let metadata = json!({
                "name": name, "labels": {"kraftlet.dev/cluster": "events"}, "annotations": {key: revision.to_string()},
                "ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "events", "controller": true}],
            });
            let status =
                json!({"phase": "Running", "containerStatuses": [{"name": "kafka", "state": {"running": {}}}]});
            objects
                .put(&format!("/api/v1/namespaces/prod/pods/{name}"), json!({"metadata": metadata, "status": status}));
        }

        let found = refusal(&webhook, request("UPDATE", "configmaps", &stage(from), &stage(to))).await;
        assert_eq!(found, json!(want), "from {from} to {to} with pods of {running:?}");
    }
}
