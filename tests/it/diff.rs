//! `kraftlet diff`: its lists for a table of changes, its exit code, and its text.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use std::fs;
use std::time::SystemTime;

use kraftlet::base::parse_time;
use kraftlet::operations::diff::{DiffReport, ManifestFile, compare};
use serde_json::{Value, json};

use crate::settings_changes::config_map;
use crate::support::disruption_reviews::example;
use crate::support::local_cluster::{LocalCluster, assert_exit, text};

const MONTH: &str = "topics: [{name: a, config: {retention.ms: 2592000000}}]";
const DAY: &str = "topics: [{name: a, config: {retention.ms: 86400000}}]";
const APPROVAL: &str = r#"{resource: "topic/a", from: {retention.ms: "2592000000"}, to: {retention.ms: "86400000"}, expires: "2027-01-16"}"#;
const SHOP: &str = "clients: {allow: [{principal: 'User:CN=shop', produce: [a], groups: [g]}]}";
const OPEN: &str = "properties: {all: {allow.everyone.if.no.acl.found: true}}";

fn now() -> SystemTime {
    parse_time("2027-01-09T12:00:00Z").unwrap()
}

/// The settings with these keys, and a StatefulSet whose container of Kafka has these further fields.
fn manifests(keys: &str, container: &Value) -> String {
    let mut settings = config_map(keys);
    settings["kind"] = json!("ConfigMap");
    let mut set = example("StatefulSet");
    for (key, value) in container.as_object().into_iter().flatten() {
        set["spec"]["template"]["spec"]["containers"][0][key] = value.clone();
    }
    json!({"kind": "List", "items": [settings, set]}).to_string()
}

fn report_of(before: &str, after: &str) -> DiffReport {
    compare(ManifestFile { name: "before", text: before }, ManifestFile { name: "after", text: after }, now()).unwrap()
}

fn report(before: &str, after: &str) -> DiffReport {
    report_of(&manifests(before, &Value::Null), &manifests(after, &Value::Null))
}

/// The flags that are set, and the lists that are not empty, without the messages.
fn summary(report: &DiffReport) -> Value {
    let mut all = json!(report);
    let mut fields = all["clusters"][0].take().as_object().unwrap().clone();
    fields.extend(all.as_object().unwrap().clone());
    let is_omitted = |key: &str| ["clusters", "name", "namespace", "warnings", "unknown"].contains(&key);
    fields.retain(|key, value| !is_omitted(key) && *value != json!(false) && *value != json!([]));
    for (list, message) in [("refusals", "message"), ("irreversible", "description")] {
        for item in fields.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
            item.as_object_mut().unwrap().remove(message);
        }
    }
    Value::Object(fields)
}

#[test]
fn topics_and_approvals_are_listed() {
    let cut = json!([{"name": "a", "change": "changed", "values": [{"key": "retention.ms", "from": "2592000000", "to": "86400000"}]}]);
    let held = json!([{"resource": "topic/a", "deletesRecords": true, "approved": false, "approval": APPROVAL}]);
    let approved = json!([{"resource": "topic/a", "deletesRecords": true, "approved": true, "approval": null}]);
    let with_approval = format!("{DAY}\napprovals: [{APPROVAL}]");
    for (before, after, want) in [
        (MONTH, MONTH, json!({})),
        ("topics: [{name: a}, {name: b}]", "topics: [{name: b}, {name: a}]", json!({})),
        (
            "topics: [{name: a}]",
            "topics: [{name: b, partitions: 2}]",
            json!({"topics": [
                {"name": "a", "change": "noLongerManaged", "values": []},
                {"name": "b", "change": "created", "values": [{"key": "partitions", "from": null, "to": "2"}]},
            ]}),
        ),
        (MONTH, DAY, json!({"heldBack": true, "deletesRecords": true, "irreversible": held, "topics": cut})),
        (MONTH, &with_approval, json!({"deletesRecords": true, "irreversible": approved, "topics": cut})),
        (DAY, &with_approval, json!({"deletesRecords": true, "irreversible": approved})),
        (&with_approval, DAY, json!({})),
    ] {
        assert_eq!(summary(&report(before, after)), want, "{before} to {after}");
    }
}

#[test]
fn permissions_are_listed() {
    let change =
        |gains: &[&str], loses: &[&str]| json!([{"principal": "User:CN=shop", "gains": gains, "loses": loses}]);
    let all = ["create topic a", "join group g", "produce to a"];
    let narrowed = SHOP.replace("groups:", "createTopics: false, deleteGroups: true, groups:");
    for (before, after, want) in [
        ("", SHOP, json!({"permissions": change(&all, &[])})),
        (SHOP, "", json!({"withdrawsAccess": true, "lockedOut": ["User:CN=shop"], "permissions": change(&[], &all)})),
        (
            SHOP,
            &narrowed,
            json!({"withdrawsAccess": true, "permissions": change(&["delete group g"], &["create topic a"])}),
        ),
        (&SHOP.replace("groups:", "keepAcls: true, groups:"), "", json!({})),
        (SHOP, &SHOP.replace("[g]", "[g*]"), json!({"permissions": change(&["join group g*"], &[])})),
    ] {
        assert_eq!(summary(&report(before, after)), want, "{before} to {after}");
    }

    let account = "clients: {allow: [{namespace: a, serviceAccount: b}]}";
    for (before, after) in
        [("authorizer: none", ""), (OPEN, ""), (account, &account.replace("b}", "b, commonName: shop}"))]
    {
        assert!(report(before, after).withdraws_access, "{before} to {after}");
    }

    let opened = summary(&report(&format!("{OPEN}\n{SHOP}"), OPEN));
    let resources = opened["irreversible"].as_array().unwrap().iter().map(|change| &change["resource"]);
    assert_eq!(
        (Vec::from_iter(resources), &opened["heldBack"]),
        (vec![&json!("acl/group/g"), &json!("acl/topic/a")], &json!(true))
    );
}

#[test]
fn properties_and_pools_are_listed() {
    let property = |key, to, live| json!([{"key": key, "from": null, "to": to, "live": live, "pools": ["events"]}]);
    let pool = |replicas, restart| json!([{"name": "events", "replicasBefore": 3, "replicasAfter": replicas, "restart": restart}]);
    for (after, want) in [
        (
            "properties: {all: {log.retention.hours: 720}}",
            json!({"properties": property("log.retention.hours", "720", true)}),
        ),
        (
            "properties: {all: {num.io.threads: 4}}",
            json!({"properties": property("num.io.threads", "4", false), "pools": pool(3, "manual")}),
        ),
        (
            "consumerLagMetrics: true",
            json!({"otherSettings": [{"key": "consumerLagMetrics", "from": null, "to": "true"}]}),
        ),
    ] {
        assert_eq!(summary(&report("", after)), want, "{after}");
    }

    let running = manifests("", &Value::Null);
    let stopped =
        summary(&report_of(&running, &running.replace(r#""replicas":3,"selector""#, r#""replicas":0,"selector""#)));
    assert_eq!(stopped["pools"], pool(0, "none"));
    let renamed = summary(&report("", "name: other"));
    assert_eq!((&renamed["refused"], &renamed["refusals"]), (&json!(true), &json!([{"reason": "ClusterIdChanged"}])));
}

#[test]
fn approval_of_a_pool_is_printed_only_from_its_real_values() {
    let variable = json!({"env": [{"name": "KAFKA_LOG_RETENTION_HOURS", "value": "24"}]});
    let found = summary(&report_of(&manifests("", &Value::Null), &manifests("", &variable)));
    assert_eq!(found["properties"][0]["live"], false);
    let approval = found["irreversible"][0]["approval"].as_str().unwrap();
    assert!(approval.contains(r#"from: {log.retention.ms: "604800000"}"#), "{approval}");

    let unseen = json!({"envFrom": [{"configMapRef": {"name": "more"}}]});
    let shorter = "properties: {all: {log.retention.hours: 24}}";
    let approved = format!("{shorter}\napprovals: [{}]", approval.replace("604800000", "999999999"));
    for (after, want) in [(shorter, false), (&approved, true)] {
        let found = summary(&report_of(&manifests("", &unseen), &manifests(after, &unseen)));
        let change = json!({"resource": "pool/events", "deletesRecords": true, "approved": want, "approval": null});
        assert_eq!(found["irreversible"], json!([change]));
    }
}

#[test]
fn no_secret_is_printed() {
    let with = |password: &str| {
        let variable = json!({"env": [{"name": "KAFKA_MY_PASSWORD", "value": password}]});
        manifests(&format!("properties: {{all: {{my.secret: {password}, my.api.key: {password}}}}}"), &variable)
    };
    let report = report_of(&with("hunter2"), &with("hunter3"));
    for output in [report.markdown(), json!(report).to_string()] {
        assert!(output.contains("my.password") && !output.contains("hunter"), "{output}");
    }
}

#[test]
fn exit_code_tells_whether_the_change_is_applied() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let before = cluster.path("before.yaml");
    let after = cluster.path("after.yaml");
    fs::write(&before, manifests(MONTH, &Value::Null)).unwrap();
    for (content, code, want) in [
        (manifests(MONTH, &Value::Null), 0, "Nothing changes in Kafka."),
        (manifests(DAY, &Value::Null), 64, "`a` changes: retention.ms from `30d` to `1d`"),
        (manifests("topics: [{name: 'a b'}]", &Value::Null), 64, "the name is invalid"),
        (manifests("topicz: []", &Value::Null), 64, "unknown key"),
        (manifests(MONTH, &Value::Null).replace("kraftlet.dev/inject", "other"), 64, "a StatefulSet events with"),
        (String::new(), 64, "no ConfigMap has settings"),
    ] {
        fs::write(&after, content).unwrap();
        let output = cluster.run(&["diff", before.to_str().unwrap(), after.to_str().unwrap()], &[]);
        assert_exit(&output, code, &[]);
        let printed = format!("{}{}", text(&output.stdout), text(&output.stderr));
        assert!(printed.contains(want), "{printed}");
    }
}
