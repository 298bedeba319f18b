//! Settings that people bring from Strimzi and from Bitnami's chart. The case `source/kafka-chart` has the chart's values.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use serde_json::json;

use crate::settings_changes::{commit, config_map, update};

fn pools(first_pool: &str, second_from: u32) -> String {
    format!(
        "pools: [{{statefulSet: events, roles: [broker, controller], {first_pool}}}, \
         {{statefulSet: more, roles: [broker], replicas: 3, nodeIds: {{first: {second_from}}}}}]"
    )
}

async fn warnings(settings: &str) -> String {
    commit("", settings).await.unwrap().join("\n")
}

#[tokio::test]
async fn node_ids_end_before_the_next_pool() {
    for first in [3, 100, 999, 1000] {
        commit("", &pools("replicas: 3", first)).await.unwrap();
    }
    for (pool, first) in [("replicas: 3", 0), ("replicas: 3", 2), ("replicas: 3, nodeIds: {last: 100}", 100)] {
        let refusal = commit("", &pools(pool, first)).await.unwrap_err();
        assert!(refusal.contains("overlap"), "{refusal}");
    }
}

#[tokio::test]
async fn new_pool_does_not_get_the_id_of_a_leaving_pod() {
    let mut old = config_map("pools: [{statefulSet: events, roles: [broker, controller], replicas: 4}]");
    let mut new = config_map(&pools("replicas: 3", 3));
    for settings in [&mut old, &mut new] {
        settings["metadata"]["annotations"] = json!({"kraftlet.dev/settings-revision": "1a"});
    }
    let refusal = update(&old, &new, Some(true)).await.unwrap_err();
    assert!(refusal.contains("more-0 would get the node id 3"), "{refusal}");
}

#[tokio::test]
async fn principal_that_the_pods_do_not_get_is_a_warning() {
    for (keys, want) in [
        ("principal: 'User:CN=web'", true),
        ("commonName: web, principal: 'User:CN=shop.web'", true),
        ("commonName: web", false),
        ("commonName: web, principal: 'User:CN=web'", false),
        ("principal: 'User:CN=shop.web'", false),
    ] {
        let entry = format!("namespace: shop, serviceAccount: web, produce: [orders], {keys}");
        let found = warnings(&format!("clients: {{allow: [{{{entry}}}]}}")).await;
        assert_eq!(found.contains("use commonName instead of principal"), want, "{keys}: {found}");
    }
}

#[tokio::test]
async fn webhook_warns_of_clients_without_any_acl() {
    let found = warnings("clients: {allow: [{namespace: shop, serviceAccount: web}]}").await;
    assert!(found.contains("Kafka denies all clients of listener CLIENT"), "{found}");
    assert!(found.contains("`authorizer: none` [RightsNotInForce]"), "{found}");
}

#[tokio::test]
async fn changed_scram_user_gets_the_command() {
    let found = warnings("scramUsers: [{name: a, mechanism: SCRAM-SHA-512, passwordFile: /p}]").await;
    assert!(found.contains("configs --alter --user NAME with --add-config 'SCRAM-SHA-512=[password="), "{found}");
}
