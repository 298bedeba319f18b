//! The webhook copies the records of 0.2.0 to kraftlet's state, and until then refuses a change that would lose them.

use std::time::Duration;

use kraftlet::kafka::ClusterId;
use kraftlet::state::{RECOVERY_KEY, REVOCATIONS_KEY, RecoveryRecord, RevocationList};
use serde_json::{Value, json};
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::support::disruption_reviews::{example, replica, review};
use crate::support::fake_api_server::FakeApiObjects;
use crate::support::revocations::shop_revocation;

const CONFIG_MAPS: &str = "/api/v1/namespaces/prod/configmaps";

/// The key, the text, and the reason of its loss.
fn records() -> [(&'static str, String, &'static str); 2] {
    let cluster_id: ClusterId = "q0vKzSbHQm6oXGrJv8mYmA".parse().unwrap();
    let mut recovery = RecoveryRecord::empty(&cluster_id);
    recovery.revision = 3;
    [
        (REVOCATIONS_KEY, RevocationList::from(vec![shop_revocation()]).render(), "RevocationsNotStored"),
        (RECOVERY_KEY, recovery.encode(), "RecoveryRecordMissing"),
    ]
}

/// A pod uses the ConfigMap `events`, which has this record. `events-v2` has only the settings.
fn cluster(key: &str, text: &str) -> FakeApiObjects {
    let objects = FakeApiObjects::default();
    let mut settings = example("ConfigMap");
    settings["data"]["cluster.yaml"] = json!(
        settings["data"]["cluster.yaml"]
            .as_str()
            .unwrap()
            .replace("signer: {}", "mounted: {folder: /var/lib/kafka/data/tls}")
    );
    objects.put(&format!("{CONFIG_MAPS}/events-v2"), settings.clone());
    settings["data"][key] = json!(text);
    objects.put(&format!("{CONFIG_MAPS}/events"), settings);
    let names = json!({"kraftlet.dev/cluster": "events"});
    let metadata = json!({"name": "events-0", "namespace": "prod", "labels": names, "annotations": names});
    objects.put("/api/v1/namespaces/prod/pods/events-0", json!({"metadata": metadata}));
    objects
}

fn update(resource: &str, before: &Value, after: &Value) -> Value {
    json!({
        "uid": "1", "resource": {"resource": resource}, "operation": "UPDATE", "namespace": "prod", "name": "events",
        "oldObject": before, "object": after,
    })
}

/// A replacement of the ConfigMap from its source, and a StatefulSet that names another one.
fn losing_changes(objects: &FakeApiObjects) -> [Value; 2] {
    let [present, without] = ["events", "events-v2"].map(|name| objects.get(&format!("{CONFIG_MAPS}/{name}")).unwrap());
    let mut renamed = example("StatefulSet");
    renamed["spec"]["template"]["metadata"]["annotations"]["kraftlet.dev/cluster"] = json!("events-v2");
    [update("configmaps", &present, &without), update("statefulsets", &example("StatefulSet"), &renamed)]
}

#[tokio::test]
async fn record_that_only_the_settings_have_is_not_lost() {
    for (key, text, reason) in records() {
        let objects = cluster(key, &text);
        for mut change in losing_changes(&objects) {
            let response = review(&replica(&objects), change.clone()).await;
            assert!(response["allowed"] == false && response.to_string().contains(reason), "{response}");
            change["object"]["metadata"]["annotations"] = json!({"kraftlet.dev/accept": reason});
            let response = review(&replica(&objects), change).await;
            assert_eq!(response["allowed"], true, "{response}");
        }
    }
}

#[tokio::test]
async fn settings_with_a_new_name_are_checked_against_the_former_ones() {
    let objects = cluster("unused", "");
    objects.edit(&format!("{CONFIG_MAPS}/events-v2"), |map| {
        map["data"]["cluster.yaml"] =
            json!(map["data"]["cluster.yaml"].as_str().unwrap().replace("replicas: 3", "replicas: 5"));
    });
    let [_, renaming] = losing_changes(&objects);
    let response = review(&replica(&objects), renaming).await;
    assert_eq!((&response["status"]["reason"], &response["status"]["code"]), (&json!("VotersChanged"), &json!(400)));
}

#[tokio::test]
async fn older_copy_of_the_list_is_a_loss() {
    let [(key, text, reason), _] = records();
    let objects = cluster(key, &text);
    let [mut change, _] = losing_changes(&objects);
    change["object"]["data"][key] = json!(RevocationList::default().render());
    assert!(review(&replica(&objects), change).await.to_string().contains(reason));
}

#[tokio::test]
async fn settings_may_lose_what_the_webhook_has_copied() {
    for (key, text, _) in records() {
        let objects = cluster(key, &text);
        let webhook = replica(&objects);
        let copied = async {
            loop {
                match objects.get(&format!("{CONFIG_MAPS}/kraftlet-state")) {
                    Some(state) => return state,
                    None => yield_now().await,
                }
            }
        };
        let state = tokio::select! {
            () = webhook.keep_state() => panic!("the copying has ended"),
            state = timeout(Duration::from_secs(60), copied) => state.unwrap(),
        };
        assert_eq!(state["data"], json!({format!("events.{key}"): text}));
        assert_eq!(state["metadata"]["annotations"]["kraftlet.dev/state-format"], "1");
        for change in losing_changes(&objects) {
            let response = review(&webhook, change).await;
            assert_eq!(response["allowed"], true, "{response}");
        }
    }
}
