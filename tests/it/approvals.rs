//! What the webhook and `inject --check` say about changes that need an approval. The agents are in `simulation/retention`.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use kraftlet::inject::{ManifestInputs, check_files};
use serde_json::{Value, json};

use crate::settings_changes::{assert_refused, commit, config_map, update, update_beside};
use crate::support::disruption_reviews::example;
use crate::support::fake_api_server::FakeApiObjects;

const MONTH: &str = "properties: {all: {log.retention.hours: 720}}";
const DAY: &str = "properties: {all: {log.retention.hours: 24}}";

const DEDICATED: &str = "pools: [{statefulSet: quorum, service: events, roles: [controller], replicas: 3, nodeIds: {first: 1000}}, \
                         {statefulSet: events, roles: [broker], replicas: 3}]";

fn topic(entry: &str) -> String {
    format!("topics: [{{name: orders, {entry}}}]")
}

fn set_with_hours(hours: Option<&str>) -> Value {
    let mut set = example("StatefulSet");
    let variable = hours.map(|value| json!({"name": "KAFKA_LOG_RETENTION_HOURS", "value": value}));
    set["spec"]["template"]["spec"]["containers"][0]["env"] = variable.into_iter().collect();
    set
}

/// A namespace with these settings, and a pod of `pool` whose agent has this version.
fn with_agent(settings: &str, pool: &str, version: &str) -> FakeApiObjects {
    let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": pool, "controller": true});
    let metadata = json!({
        "name": format!("{pool}-0"), "labels": {"kraftlet.dev/cluster": "events"},
        "annotations": {"kraftlet.dev/injected": version}, "ownerReferences": [owner],
    });
    let objects = FakeApiObjects::default();
    objects.put(&format!("/api/v1/namespaces/prod/pods/{pool}-0"), json!({"metadata": metadata}));
    objects.put("/api/v1/namespaces/prod/configmaps/events", config_map(settings));
    objects
}

fn pasted(warning: &str) -> &str {
    &warning[warning.find("{resource").unwrap()..=warning.rfind('}').unwrap()]
}

#[tokio::test]
async fn warning_for_a_topic_has_its_approval() {
    for (old, new, want) in [
        (
            "config: {retention.ms: 7776000000}",
            "config: {retention.ms: 7800000}",
            "retention.ms from 90d to 2h 10m deletes records",
        ),
        ("", "config: {retention.ms: 86400000}", "retention.ms from 7d to 1d deletes records"),
        ("config: {retention.ms: -1}", "", "retention.ms from unlimited to 7d deletes records"),
        ("", "config: {cleanup.policy: compact}", "cleanup.policy from delete to compact deletes records"),
        (
            "partitions: 1, config: {cleanup.policy: compact}",
            "partitions: 6, config: {cleanup.policy: compact}",
            "move its keys",
        ),
    ] {
        let warnings = commit(&topic(old), &topic(new)).await.unwrap();
        assert!(warnings.concat().contains(want), "{warnings:?}");
        let approval = warnings.iter().find(|warning| warning.contains("{resource")).unwrap();
        assert!(approval.len() <= 250, "the API server would cut it: {approval}");

        let approved = format!("{}\napprovals: [{}]", topic(new), pasted(approval));
        let warning = commit(&topic(old), &approved).await.unwrap().concat();
        assert!(warning.contains(want) && warning.contains("The settings approve this change"), "{warning}");
    }
}

#[tokio::test]
async fn harmless_change_of_a_topic_has_no_warning() {
    let none = commit("", "").await.unwrap();
    for (old, new) in [
        ("", "config: {retention.ms: 2592000000}"),
        ("partitions: 1", "partitions: 6"),
        ("config: {retention.ms: 86400000}", ""),
        ("config: {remote.storage.enable: true}", "config: {remote.storage.enable: true, local.retention.ms: 3600000}"),
    ] {
        assert_eq!(commit(&topic(old), &topic(new)).await.unwrap(), none, "{new}");
    }
}

#[tokio::test]
async fn warning_for_a_pool_has_no_approval() {
    let warning = commit(MONTH, DAY).await.unwrap().remove(0);
    assert!(
        warning.contains("pool events: the change of log.retention.ms from 30d to 1d deletes records"),
        "{warning}"
    );
    assert!(!warning.contains("{resource"), "{warning}");

    let objects = with_agent("", "events", env!("CARGO_PKG_VERSION"));
    let warnings = update_beside(&objects, "statefulsets", &set_with_hours(Some("720")), &set_with_hours(None)).await;
    assert!(warnings.unwrap().concat().contains("log.retention.ms from 30d to 7d deletes records"));
}

#[tokio::test]
async fn cut_is_refused_beside_a_broker_of_0_10_0() {
    let [long, short] = ["2592000000", "86400000"].map(|ms| topic(&format!("config: {{retention.ms: {ms}}}")));
    for (pool, version, is_admitted) in
        [("events", "0.10.0", false), ("events", "0.11.0", true), ("quorum", "0.10.0", true)]
    {
        let objects = with_agent(DEDICATED, pool, version);
        for (longer, shorter) in [(MONTH, DAY), (&long, &short)] {
            let [longer, shorter] = [longer, shorter].map(|settings| config_map(&format!("{DEDICATED}\n{settings}")));
            let result = update_beside(&objects, "configmaps", &longer, &shorter).await;
            assert_eq!(result.is_ok(), is_admitted, "{pool} {version}: {result:?}");
            assert!(
                result
                    .err()
                    .is_none_or(|refusal| refusal.contains("pod events-0 still has an agent of kraftlet 0.10.0"))
            );
            update_beside(&objects, "configmaps", &shorter, &longer).await.unwrap();
        }

        let result = update_beside(&objects, "statefulsets", &set_with_hours(None), &set_with_hours(Some("720"))).await;
        assert_eq!(result.is_ok(), is_admitted, "{pool} {version}: {result:?}");
    }
}

#[tokio::test]
async fn first_approval_is_refused_beside_an_agent_of_0_10_0() {
    let approved =
        format!("{DEDICATED}\napprovals: [{{resource: topic/a, from: {{a: 2}}, to: {{a: 1}}, expires: 2020-01-01}}]");
    let [without, with] = [DEDICATED, &approved].map(config_map);
    for (pool, version, is_admitted) in
        [("events", "0.10.0", false), ("quorum", "0.10.0", false), ("events", "0.11.0", true)]
    {
        let objects = with_agent(DEDICATED, pool, version);
        assert_eq!(
            update_beside(&objects, "configmaps", &without, &with).await.is_ok(),
            is_admitted,
            "{pool} {version}"
        );
        update_beside(&objects, "configmaps", &with, &without).await.unwrap();
    }
}

#[tokio::test]
async fn last_acl_stays_beside_a_controller_of_0_10_0() {
    let open = format!("{DEDICATED}\nproperties: {{all: {{allow.everyone.if.no.acl.found: true}}}}");
    let with_right = format!("{open}\nclients: {{allow: [{{principal: 'User:CN=a', consume: [a]}}]}}");
    for (pool, is_admitted) in [("quorum", false), ("events", true)] {
        let objects = with_agent(DEDICATED, pool, "0.10.0");
        let result = update_beside(&objects, "configmaps", &config_map(&with_right), &config_map(&open)).await;
        assert_eq!(result.is_ok(), is_admitted, "{result:?}");
    }
}

#[tokio::test]
async fn approval_never_blocks_a_sync() {
    for (expires, is_warned) in [("2020-01-01", false), ("2999-01-01", true), ("soon", true)] {
        let settings = format!("approvals: [{{resource: topic/a, from: {{a: 2}}, to: {{a: 1}}, expires: {expires}}}]");
        assert_eq!(commit("", &settings).await.unwrap().concat().contains("is ignored"), is_warned, "{expires}");

        let mut manifest = config_map(&settings);
        manifest["apiVersion"] = json!("v1");
        manifest["kind"] = json!("ConfigMap");
        let checked = check_files(&[&manifest.to_string()], &ManifestInputs::default()).remove(0).unwrap();
        assert_eq!(format!("{checked:?}").contains("is ignored"), is_warned, "{expires}");
    }
}

#[tokio::test]
async fn retention_in_seconds_is_refused_if_it_is_new() {
    let with = |value: &str, more: &str| topic(&format!("config: {{retention.ms: {value}}}, {more}"));
    for value in ["86400", "604800", "2592000", "31536000"] {
        assert_refused("", &with(value, ""), &format!("looks like seconds: write {value}000 for ")).await;
        assert_refused(&with("600000", ""), &with(value, ""), "looks like seconds").await;
        update(&Value::Null, &config_map(&with(value, "")), None).await.unwrap_err();
        commit(&with(value, ""), &with(value, "partitions: 3")).await.unwrap();
    }
    for value in ["0", "-1", "1000", "600000", "2160000", "86400000", "604801"] {
        commit("", &with(value, "")).await.unwrap();
    }
}
