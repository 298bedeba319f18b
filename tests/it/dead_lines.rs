//! Lines for records that have no effect, and changes of pools, beside those that `simulation/retention` generates.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use std::fs;

use serde_json::{Value, json};

use crate::settings_changes::{assert_refused, commit, config_map, update_beside};
use crate::support::disruption_reviews::example;
use crate::support::fake_api_server::FakeApiObjects;
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};
use crate::support::running_sidecar::{initialized, single_node, start_sidecar, status_with};

const FORMED: &str = "clusterId: q0vKzSbHQm6oXGrJv8mYmA\nformed: true\nquorum: {type: static}\n";
const COMBINED: &str = "{statefulSet: events, roles: [broker, controller], replicas: 3}";
const CONTROLLERS: &str = "{statefulSet: events, roles: [controller], replicas: 3}";
const BROKERS: &str = "{statefulSet: more, service: events, roles: [broker], replicas: 3, nodeIds: {first: 1000}}";

fn settings(pools: &[&str], properties: &str) -> String {
    format!("pools: [{}]\nproperties: {{{properties}}}\n", pools.join(", "))
}

fn set(name: &str, variables: &[(&str, &str)]) -> Value {
    let mut set = example("StatefulSet");
    set["metadata"]["name"] = json!(name);
    set["status"] = json!({"replicas": 3, "updatedReplicas": 3, "availableReplicas": 3});
    let env = variables.iter().map(|(name, value)| json!({"name": name, "value": value}));
    set["spec"]["template"]["spec"]["containers"][0]["env"] = env.collect();
    set
}

fn running(pools: &[&str], sets: &[&Value]) -> FakeApiObjects {
    let objects = FakeApiObjects::default();
    objects.put("/api/v1/namespaces/prod/configmaps/events", config_map(&(settings(pools, "") + FORMED)));
    for set in sets {
        let name = set["metadata"]["name"].as_str().unwrap();
        objects.put(&format!("/apis/apps/v1/namespaces/prod/statefulsets/{name}"), Value::clone(set));
    }
    objects
}

#[tokio::test]
async fn line_for_replicas_takes_effect_or_is_refused() {
    let dedicated = [CONTROLLERS, BROKERS];
    for (pools, properties, want) in [
        (
            &[COMBINED][..],
            "all: {min.insync.replicas: 3}, combined: {min.insync.replicas: 1}",
            Some("is overridden by"),
        ),
        (&[COMBINED], "all: {min.insync.replicas: 1}, combined: {min.insync.replicas: 2}", None),
        (&[COMBINED], "broker: {default.replication.factor: 2}", Some("is set only on nodes that ignore it")),
        (&[COMBINED], "broker: {default.replication.factor: 3}", None),
        (&dedicated, "broker: {min.insync.replicas: 1}", None),
        (
            &dedicated,
            "broker: {min.insync.replicas: 3}, controller: {min.insync.replicas: 2}",
            Some("controllers store"),
        ),
        (&dedicated, "broker: {unclean.leader.election.enable: true}", Some("is set only on nodes that ignore it")),
        (&dedicated, "controller: {unclean.leader.election.enable: true}", None),
    ] {
        let refusal = commit(&settings(pools, ""), &settings(pools, properties)).await.err();
        assert_eq!(refusal.is_some(), want.is_some(), "{properties}: {refusal:?}");
        assert!(refusal.unwrap_or_default().contains(want.unwrap_or_default()), "{properties}");
    }
}

#[tokio::test]
async fn min_isr_of_the_brokers_needs_that_of_the_controllers() {
    let one = [("KAFKA_MIN_INSYNC_REPLICAS", "1")];
    for (of_controllers, is_admitted) in [(&[][..], false), (&one, true)] {
        let objects = running(&[CONTROLLERS, BROKERS], &[&set("events", of_controllers)]);
        let result = update_beside(&objects, "statefulsets", &set("more", &[]), &set("more", &one)).await;
        assert_eq!(result.is_ok(), is_admitted, "{result:?}");
    }
}

#[tokio::test]
async fn controllers_do_not_replace_the_min_isr_of_the_brokers() {
    let [before, now] = ["", ", controller: {min.insync.replicas: 1}"]
        .map(|more| settings(&[CONTROLLERS, BROKERS], &format!("broker: {{min.insync.replicas: 2}}{more}")));
    assert_refused(&before, &now, "would replace `min.insync.replicas: 2`").await;
}

#[tokio::test]
async fn stateful_set_that_returns_is_no_new_pool() {
    let objects = running(&[COMBINED, BROKERS], &[&set("events", &[("KAFKA_LOG_RETENTION_HOURS", "-1")])]);
    let again = set("more", &[("KAFKA_LOG_RETENTION_DAYS", "9")]);
    let refusal = update_beside(&objects, "statefulsets", &Value::Null, &again).await.unwrap_err();
    assert!(refusal.contains("KAFKA_LOG_RETENTION_DAYS"), "{refusal}");

    let put = |resource: &str, name: &str| {
        let metadata = json!({"name": name, "labels": {"kraftlet.dev/cluster": "events"}});
        objects.put(&format!("/api/v1/namespaces/prod/{resource}/{name}"), json!({"metadata": metadata}));
    };
    let create = async || update_beside(&objects, "statefulsets", &Value::Null, &again).await;
    put("persistentvolumeclaims", "data-redis-more-1");
    assert_eq!(create().await.unwrap_err(), refusal);

    put("persistentvolumeclaims", "data-more-1");
    create().await.unwrap();
}

#[test]
fn minimum_in_a_variable_of_all_pools_starts_a_cluster() {
    let cluster = LocalCluster::new(&["--mode", "dedicated"]);
    cluster.edit("kind: KafkaCluster", "kind: KafkaCluster\nproperties: {all: {min.insync.replicas: 2}}");
    for pod in ["demo-controller-0", "demo-broker-0"] {
        assert_exit(&cluster.init(&[("POD_NAME", pod), ("KAFKA_MIN_INSYNC_REPLICAS", "3")]), 0, &[]);
    }
}

#[test]
fn node_with_a_dead_line_restarts_and_doctor_fails() {
    let cluster = initialized(single_node());
    let critical = || {
        let findings = text(&cluster.run(&["doctor"], &[POD_VARIABLE]).stdout);
        findings.lines().any(|line| line.starts_with("critical") && line.contains("PropertiesUnused"))
    };
    fs::create_dir(cluster.path("properties")).unwrap();
    fs::write(cluster.path("properties/all.properties"), "log.retention.hours=168\nlog.retention.minutes=5").unwrap();
    assert!(!critical());

    fs::write(cluster.path("properties/broker.properties"), "log.retention.bytes=5000000").unwrap();
    let output = cluster.init(&[POD_VARIABLE]);
    assert_exit(&output, 0, &[]);
    assert!(
        text(&output.stdout).contains("broker.properties) is set only on nodes that ignore it"),
        "{}",
        text(&output.stdout)
    );
    assert!(!fs::read_to_string(cluster.path("pods/demo-0/run/server.properties")).unwrap().contains("5000000"));
    assert!(critical());

    // For the plugin's `doctor`.
    let _sidecar = start_sidecar(&cluster, &[]);
    status_with(&cluster, "broker.properties) is set only on nodes that ignore it");
    status_with(&cluster, "PropertyNotApplied");
}

#[tokio::test]
async fn dead_variable_is_refused_after_any_number_of_others() {
    let unformed = FakeApiObjects::default();
    let text = settings(&[COMBINED], "") + &FORMED.replace("formed: true\n", "");
    unformed.put("/api/v1/namespaces/prod/configmaps/events", config_map(&text));
    let stored = set("events", &[]);
    let formed = running(&[COMBINED], &[&stored]);

    for others in [0, 900] {
        let names = Vec::from_iter((0..others).map(|number| format!("KAFKA_A_PLUGIN_{number}")));
        let mut variables = Vec::from_iter(names.iter().map(|name| (name.as_str(), "1")));
        variables.push(("KAFKA_LOG_RETENTION_DAYS", "9"));

        for (objects, old) in [(&unformed, &Value::Null), (&formed, &stored)] {
            let refusal = update_beside(objects, "statefulsets", old, &set("events", &variables)).await.unwrap_err();
            assert!(refusal.contains("KAFKA_LOG_RETENTION_DAYS"), "{others}: {refusal}");
        }
    }
}

#[tokio::test]
async fn many_properties_are_checked_in_one_change() {
    let with = |count| {
        let lines = Vec::from_iter((0..count).map(|number| format!("a.plugin.{number}: 1")));
        settings(&[COMBINED], &format!("all: {{{}}}", lines.join(", ")))
    };
    commit(&with(0), &with(999)).await.unwrap();
    assert_refused(&with(0), &with(999).replace("a.plugin.998", "log.retention.days"), "log.retention.days").await;
}

#[test]
fn init_and_doctor_find_a_dead_line_after_many_others() {
    let others = String::from_iter((0..300).map(|number| format!("a.plugin.{number}=1\n")));
    let add_file = |cluster: &LocalCluster| {
        fs::create_dir(cluster.path("properties")).unwrap();
        fs::write(cluster.path("properties/all.properties"), format!("{others}log.retention.days=9")).unwrap();
    };

    let new = single_node();
    add_file(&new);
    let output = new.init(&[POD_VARIABLE]);
    assert!(!output.status.success() && text(&output.stderr).contains("log.retention.days"), "{output:?}");

    let running = initialized(single_node());
    add_file(&running);
    let findings = text(&running.run(&["doctor"], &[POD_VARIABLE]).stdout);
    let is_of_line = |line: &str| line.starts_with("critical") && line.contains("PropertiesUnused");
    assert!(findings.lines().any(is_of_line), "{findings}");
}
