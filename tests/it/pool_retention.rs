//! What the webhook says about a shorter retention beside a pool that has, or gets, a variable for it.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use serde_json::{Value, json};

use crate::settings_changes::{config_map, update_beside};
use crate::support::disruption_reviews::example;
use crate::support::fake_api_server::FakeApiObjects;

const STATEFUL_SET: &str = "/apis/apps/v1/namespaces/prod/statefulsets/events";
const HOURS: &str = "events/KAFKA_LOG_RETENTION_HOURS";

const CUT: [&str; 2] = ["log.retention.hours: 720", "log.retention.hours: 24"];
const CUT_IN_MS: [&str; 2] = ["log.retention.ms: 2592000000", "log.retention.ms: 86400000"];
const NEW_POLICY: [&str; 2] = ["log.cleanup.policy: compact", "log.cleanup.policy: 'compact,delete'"];

/// Three pods, of which `updated` have these variables.
fn pool(variables: &[(&str, &str)], updated: u32) -> FakeApiObjects {
    let mut set = example("StatefulSet");
    let variable =
        |(unit, value): &(&str, &str)| json!({"name": format!("KAFKA_LOG_RETENTION_{unit}"), "value": value});
    set["spec"]["template"]["spec"]["containers"][0]["env"] = variables.iter().map(variable).collect();
    set["metadata"]["generation"] = json!(2);
    set["status"] = json!({"observedGeneration": 2, "replicas": 3, "updatedReplicas": updated});

    let objects = FakeApiObjects::default();
    objects.put(STATEFUL_SET, set);
    objects
}

fn config_maps(lines: [&str; 2], announced: &str) -> [Value; 2] {
    let [old, mut new] = lines.map(|line| config_map(&format!("properties: {{all: {{{line}}}}}")));
    new["metadata"]["annotations"] = json!({"kraftlet.dev/retention-variables": announced});
    [old, new]
}

/// The warnings, or the refusal.
async fn commit(pool: &FakeApiObjects, lines: [&str; 2], announced: &str) -> Result<String, String> {
    let [old, new] = config_maps(lines, announced);
    update_beside(pool, "configmaps", &old, &new).await.map(|warnings| warnings.concat())
}

#[tokio::test]
async fn cut_is_refused_in_the_commit_that_adds_the_variable() {
    for (lines, announced, is_admitted) in [
        (CUT, HOURS, false),
        (CUT, "events-hot/KAFKA_LOG_RETENTION_BYTES,events/KAFKA_LOG_RETENTION_MS", false),
        (NEW_POLICY, HOURS, false),
        ([CUT[0], CUT[0]], HOURS, true),
        ([CUT[1], CUT[0]], HOURS, true),
        (CUT, "events/KAFKA_LOG_RETENTION_BYTES", true),
        (CUT, "events-hot/KAFKA_LOG_RETENTION_HOURS", true),
    ] {
        let result = commit(&pool(&[], 3), lines, announced).await;
        assert_eq!(result.is_ok(), is_admitted, "{lines:?}, {announced}: {result:?}");
        assert!(result.err().is_none_or(|refusal| refusal.contains("pods of events may not have env KAFKA_LOG_")));
    }
}

#[tokio::test]
async fn cut_waits_for_the_rollout_of_a_variable_that_keeps_more() {
    for (hours, updated, is_admitted) in
        [("720", 2, false), ("720", 3, true), ("24", 2, true), ("$(OTHER)", 2, false), ("$(OTHER)", 3, true)]
    {
        for (lines, announced) in [(CUT, HOURS), (CUT, ""), (NEW_POLICY, HOURS)] {
            let result = commit(&pool(&[("HOURS", hours)], updated), lines, announced).await;
            assert_eq!(result.is_ok(), is_admitted, "{hours} in {updated} pods, {lines:?}: {result:?}");
        }
    }

    let unobserved = pool(&[("HOURS", "720")], 3);
    unobserved.edit(STATEFUL_SET, |set| set["status"]["observedGeneration"] = json!(1));
    assert!(commit(&unobserved, CUT, HOURS).await.unwrap_err().contains("wait for the rollout"));
}

#[tokio::test]
async fn size_of_other_variables_changes_no_verdict() {
    for (count, bytes) in [(0, 0), (1, 20_000), (200, 60)] {
        let large_pool = |updated| {
            let pool = pool(&[("HOURS", "720")], updated);
            pool.edit(STATEFUL_SET, |set| {
                let env = set["spec"]["template"]["spec"]["containers"][0]["env"].as_array_mut().unwrap();
                let other = |number| json!({"name": format!("KAFKA_A_PLUGIN_{number}"), "value": "x".repeat(bytes)});
                env.extend((0..count).map(other));
            });
            pool
        };

        let refusal = commit(&large_pool(2), CUT, HOURS).await.unwrap_err();
        assert!(refusal.contains("wait for the rollout"), "{count} of {bytes} bytes: {refusal}");
        commit(&large_pool(3), CUT, HOURS).await.unwrap();

        let refusal = commit(&large_pool(3), ["", "log.retention.hours: 8760"], HOURS).await.unwrap_err();
        assert!(refusal.contains("is hidden by"), "{count} of {bytes} bytes: {refusal}");
    }
}

#[tokio::test]
async fn misspelt_variable_of_a_large_pool_blocks_no_other_change() {
    let pool = pool(&[("DAYS", "30")], 3);
    pool.edit(STATEFUL_SET, |set| {
        let env = set["spec"]["template"]["spec"]["containers"][0]["env"].as_array_mut().unwrap();
        env.extend((0..1000).map(|number| json!({"name": format!("KAFKA_A_{number}"), "value": "12345"})));
    });

    let announced = ("events/KAFKA_LOG_RETENTION_DAYS", json!("30"));
    commit_of_chart(&pool, ["", "num.partitions: 2"], Some(announced)).await.unwrap();
}

#[tokio::test]
async fn stuck_rollout_permits_an_emergency_cut() {
    commit(&pool(&[], 1), CUT, "").await.unwrap();

    let [old, mut new] = config_maps(CUT, HOURS);
    new["metadata"]["annotations"]["kraftlet.dev/accept"] = json!("RetentionDropped");
    update_beside(&pool(&[("HOURS", "720")], 1), "configmaps", &old, &new).await.unwrap();
}

#[tokio::test]
async fn way_out_names_a_variable_that_the_line_does_not_hide() {
    let refusal = commit(&pool(&[], 3), CUT_IN_MS, HOURS).await.unwrap_err();
    assert!(refusal.contains("First apply only a variable for log.retention.ms"), "{refusal}");

    let warnings = commit(&pool(&[("MS", "2592000000")], 3), CUT_IN_MS, "").await.unwrap();
    assert!(!warnings.contains("records"), "{warnings}");

    let warnings = commit(&pool(&[("HOURS", "720")], 3), CUT_IN_MS, HOURS).await.unwrap();
    assert!(warnings.contains("log.retention.ms hides env KAFKA_LOG_RETENTION_HOURS of events"), "{warnings}");
}

#[tokio::test]
async fn pool_with_a_variable_must_be_read_unless_it_is_missing() {
    let unreadable = pool(&[], 3);
    unreadable.set_refusal(STATEFUL_SET, 500, "etcd is away");
    assert!(commit(&unreadable, CUT, HOURS).await.unwrap_err().contains("StatefulSet events cannot be read"));

    commit(&FakeApiObjects::default(), CUT, HOURS).await.unwrap();
}

#[tokio::test]
async fn cut_does_not_pass_as_the_revert_of_half_a_commit() {
    let revision = "kraftlet.dev/settings-revision";
    let pool = pool(&[], 3);
    pool.edit(STATEFUL_SET, |set| set["spec"]["template"]["metadata"]["annotations"][revision] = json!("1a"));

    let [mut old, mut new] = config_maps(CUT, HOURS);
    old["metadata"]["annotations"][revision] = json!("2b");
    new["metadata"]["annotations"][revision] = json!("1a");
    assert!(update_beside(&pool, "configmaps", &old, &new).await.unwrap_err().contains("wait for the rollout"));
}

/// A commit of the chart, after which the pool has this variable, or none.
async fn commit_of_chart(pool: &FakeApiObjects, lines: [&str; 2], next: Option<(&str, Value)>) -> Result<(), String> {
    let (name, value) = next.unwrap_or_default();
    let [old, mut new] = config_maps(lines, name);
    let annotations = &mut new["metadata"]["annotations"];
    annotations["kraftlet.dev/settings-revision"] = json!("1a");
    annotations["kraftlet.dev/retention-values"] = json!({name: value}).to_string().into();
    update_beside(pool, "configmaps", &old, &new).await.map(drop)
}

#[tokio::test]
async fn new_policy_waits_for_a_changed_or_removed_variable() {
    let with_line = [NEW_POLICY[0], "log.cleanup.policy: 'compact,delete', log.retention.hours: -1"];
    let only_line = [NEW_POLICY[0], "log.cleanup.policy: compact, log.retention.hours: -1"];
    for (lines, hours, is_admitted) in [
        (NEW_POLICY, Some(json!("-1")), false),
        (NEW_POLICY, Some(Value::Null), false),
        (NEW_POLICY, None, false),
        (with_line, None, false),
        (NEW_POLICY, Some(json!("24")), true),
        (NEW_POLICY, Some(json!("6")), true),
        (only_line, None, true),
        (CUT, Some(json!("-1")), true),
    ] {
        let next = hours.clone().map(|hours| (HOURS, hours));
        let result = commit_of_chart(&pool(&[("HOURS", "24")], 3), lines, next).await;
        assert_eq!(result.is_ok(), is_admitted, "{lines:?}, {hours:?}: {result:?}");
        assert!(result.err().is_none_or(|refusal| refusal.contains("their former env KAFKA_LOG_RETENTION_HOURS")));
    }
}

#[tokio::test]
async fn cut_waits_for_a_variable_that_ends_deletion() {
    let compact = Some(("events/KAFKA_LOG_CLEANUP_POLICY", json!("compact")));
    let refusal = commit_of_chart(&pool(&[], 3), CUT, compact).await.unwrap_err();
    assert!(refusal.contains("may not have env KAFKA_LOG_CLEANUP_POLICY yet"), "{refusal}");
}

#[tokio::test]
async fn variable_counts_until_its_last_pod_is_replaced() {
    for (variables, is_admitted) in [(&[("HOURS", "24")][..], false), (&[], true)] {
        let mut pod = pool(variables, 3).get(STATEFUL_SET).unwrap()["spec"]["template"].take();
        pod["metadata"]["name"] = json!("events-0");
        pod["metadata"]["labels"]["kraftlet.dev/cluster"] = json!("events");
        pod["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "events", "controller": true}]);

        let rolling = pool(&[], 2);
        rolling.put("/api/v1/namespaces/prod/pods/events-0", pod);
        let result = commit_of_chart(&rolling, NEW_POLICY, None).await;
        assert_eq!(result.is_ok(), is_admitted, "{result:?}");
    }
}
