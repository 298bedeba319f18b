//! Tests how stored settings and the documents of other releases are read.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use std::time::SystemTime;

use serde_json::json;

use kraftlet::health::{AgentMode, NodeHealth};
use kraftlet::quorum::{QuorumState, VoterStatus};
use kraftlet::{cluster, health};

use crate::support::agent_server::healthy_snapshot;

fn parse_certificates(certificates: &str) -> Result<String, String> {
    let settings = format!(
        "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: demo # é\nclusterId: Xk3vXo2uTwq9ZQbn0eM1Jw\n\
         kafkaVersion: 4.4.0\npools: [{{statefulSet: demo, roles: [broker, controller], replicas: 1}}]\n\
         certificates: {certificates}\nformed: true\n"
    );
    let cluster = cluster::parse_settings("cluster.yaml", settings.as_bytes()).map_err(|error| error.to_string())?;
    Ok(format!("{:?}", cluster.certificates))
}

#[test]
fn renew_at_percent_is_the_elapsed_part() {
    let want = parse_certificates("{node: {renewBeforePercentage: 20}, other: {renewBeforePercentage: 90}}").unwrap();
    assert_ne!(parse_certificates("{node: {}, other: {}}").unwrap(), want);
    for old in [
        "{node: {renewAtPercent: 80}, other: {renewAtPercent: 10}}",
        r#"{"node": {"renewAtPercent":80}, "other": {"renewBeforePercentage": 90}}"#,
        "\n  node:\n    renewAtPercent: # renewAtPercent\n      80\n  other:\n    'renewAtPercent': 10 # early",
    ] {
        assert_eq!(parse_certificates(old).as_ref(), Ok(&want), "{old}");
    }
    assert_eq!(parse_certificates("{node: {renewAtPercent: 66}}"), parse_certificates("{node: {}}"));
    for (wrong, want) in [
        ("{node: {renewAtPercent: 91}}", "unknown key `renewAtPercent`"),
        ("{node: {renewAtPercent: 80, renewBeforePercentage: 20}}", "are both set: keep only `renewBeforePercentage`"),
        ("{node: {noSuchKey: 1}}", "names, renewBeforePercentage, source"),
    ] {
        let error = parse_certificates(wrong).unwrap_err();
        assert!(error.contains(want), "{error}");
    }
}

#[test]
fn renew_at_percent_is_in_no_published_schema() {
    let of_chart = include_str!("../../manifests/kafka/values.schema.json");
    for schema in [cluster::settings_schema().to_string(), of_chart.to_owned()] {
        assert!(schema.contains("renewBeforePercentage") && !schema.contains("renewAtPercent"));
    }
}

/// The first release had `sentence` in place of `message`.
#[test]
fn documents_with_removed_keys_permit_nothing() {
    let verdict = br#"{"safe": true, "sentence": "this node is safe to stop", "stop": null}"#;
    assert!(health::parse_stop(verdict).is_err() && health::parse_stop_report(verdict).is_err());
    let status = include_str!("../fixtures/status.json").replace("\"message\"", "\"sentence\"");
    assert!(health::parse_status(status.as_bytes()).is_err());
}

#[test]
fn unknown_values_are_read_and_permit_nothing() {
    let mut healthy = healthy_snapshot("demo-0");
    healthy.quorum.as_mut().unwrap().state = QuorumState::Healthy;
    let now = SystemTime::now();
    let with_newer = |pointer: &str| {
        let mut document = json!(healthy);
        document["newerKey"] = json!({"a": [1]});
        *document.pointer_mut(pointer).unwrap() = json!("Newer");
        health::parse_status(document.to_string().as_bytes()).unwrap()
    };
    for (pointer, want) in [
        ("/agent/reload", NodeHealth::Healthy),
        ("/agent/mode", NodeHealth::Healthy),
        ("/node/roles", NodeHealth::Healthy),
        ("/certificates/0/phase", NodeHealth::Healthy),
        ("/quorum/voters/0/status", NodeHealth::Healthy),
        ("/channels/0/kind", NodeHealth::Healthy),
        ("/channels/2/kind", NodeHealth::Unknown),
        ("/quorum/state", NodeHealth::Unknown),
        ("/channels/0/status", NodeHealth::Unhealthy),
        ("/controller/status", NodeHealth::Unknown),
        ("/broker/status", NodeHealth::Unknown),
    ] {
        assert_eq!(with_newer(pointer).health(now), want, "{pointer}");
    }
    assert_eq!(with_newer("/agent/mode").agent.mode, AgentMode::Unknown);
    assert_eq!(with_newer("/quorum/voters/0/status").quorum.unwrap().voters[0].status, VoterStatus::Unknown);
    assert!(!health::safe_to_stop(&with_newer("/stop/blockers/0/reason"), now).passes());
}
