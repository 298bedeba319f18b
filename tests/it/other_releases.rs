//! Tests the meaning of deprecated names, and how the documents of older and newer agents are read.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use std::fs;
use std::time::SystemTime;

use serde_json::{Value as Json, json};

use kraftlet::base::{NamedEnum, Reason};
use kraftlet::cluster::{ProcessRoles, ReloadSetting};
use kraftlet::deprecated::METRICS;
use kraftlet::health::{AgentMode, NodeHealth, OrderState, RenewalPhase, Snapshot};
use kraftlet::quorum::{BrokerStatus, ControllerStatus, QuorumState, VoterStatus};
use kraftlet::reload::LeafStatus;
use kraftlet::{cluster, health};

use crate::support::agent_server::healthy_snapshot;

const OLD_STATUS: &[u8] = include_bytes!("../releases/3f19185/running-status.json");

fn full_snapshot() -> Snapshot {
    health::parse_status(include_bytes!("../fixtures/status.json")).unwrap()
}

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
        ("{node: {renewAtPercent: 91}}", "renewAtPercent` is \"91\"; want a whole number from 10 to 90"),
        ("{node: {renewAtPercent: 80, renewBeforePercentage: 20}}", "are both set; want only `renewBeforePercentage`"),
        ("{node: {noSuchKey: 1}}", "names, renewBeforePercentage, source"),
    ] {
        let error = parse_certificates(wrong).unwrap_err();
        assert!(error.contains(want), "{error}");
    }
}

/// The paths of the values in `old` that `new` does not have.
fn differences(old: &Json, new: &Json, path: &str) -> Vec<String> {
    match old {
        Json::Object(keys) => {
            keys.iter().flat_map(|(key, old)| differences(old, &new[key], &format!("{path}.{key}"))).collect()
        }
        Json::Array(items) => items
            .iter()
            .enumerate()
            .flat_map(|(index, old)| differences(old, &new[index], &format!("{path}[{index}]")))
            .collect(),
        _ if old == new => Vec::new(),
        _ => vec![path.to_owned()],
    }
}

#[test]
fn status_of_3f19185_is_read_and_written_without_loss() {
    let snapshot = health::parse_status(OLD_STATUS).unwrap();
    let old: Json = serde_json::from_slice(OLD_STATUS).unwrap();
    assert_eq!(differences(&old, &health::status_to_json(&snapshot), ""), [""; 0]);
    assert_eq!(snapshot.channels, full_snapshot().channels);
    assert!(snapshot.certificates[0].last_renewal.as_ref().unwrap().is_success());
    assert!(!snapshot.is_being_removed());
    let order = health::parse_order(old["orders"][0].to_string().as_bytes()).unwrap();
    assert_eq!(differences(&old["orders"][0], &health::order_to_json(&order), ""), [""; 0]);
    let verdict = json!({"safe": false, "sentence": "no", "stop": old["stop"]}).to_string();
    assert_eq!(health::parse_stop(verdict.as_bytes()).unwrap().unwrap_err().as_str(), "no");
}

/// The fixtures of both releases describe the same node.
#[test]
fn old_keys_have_their_old_values() {
    let old: Json = serde_json::from_slice(OLD_STATUS).unwrap();
    let messages_and_renamed_reasons = [
        ".certificates[0].trust.stage",
        ".certificates[0].turns.SourceUnreachable",
        ".conditions[0].try",
        ".events[0].reason",
        ".orders[0].reason",
        ".quorum.sentence",
        ".stop.blockers[0].reason",
    ];
    assert_eq!(differences(&old, &health::status_to_json(&full_snapshot()), ""), messages_and_renamed_reasons);
}

#[test]
fn old_metrics_have_the_values_of_the_current_ones() {
    let mut snapshot = full_snapshot();
    snapshot.conditions[0].reason = Reason::LeaderDuplicate.into();
    let text = health::render_metrics(&snapshot, snapshot.taken_at, None, health::probe_durations());
    let samples = |name: &str| -> Vec<String> {
        let rests = text.lines().filter_map(|line| line.strip_prefix(name));
        rests.filter(|rest| rest.starts_with(['{', ' '])).map(str::to_owned).collect()
    };
    for metric in METRICS {
        let old =
            samples(metric.old).join("\n").replace("standing=", "state=").replace("TwoLeaders", "LeaderDuplicate");
        assert!(!old.is_empty(), "{}", metric.old);
        assert_eq!(old, samples(metric.current).join("\n"), "{}", metric.old);
    }
    assert_eq!(samples("kraftlet_condition_matters_seconds"), [r#"{reason="TwoLeaders"} 1800000110.0"#]);
}

#[test]
fn alerts_and_dashboards_use_no_deprecated_metric() {
    for file in ["alerts.yaml", "cluster-dashboard.json", "fleet-dashboard.json"] {
        let text = fs::read_to_string(format!("manifests/monitoring/{file}")).unwrap();
        assert_eq!(METRICS.iter().map(|metric| metric.old).find(|old| text.contains(old)), None, "{file}");
    }
}

#[test]
fn unknown_values_are_read_and_permit_nothing() {
    let mut healthy = healthy_snapshot("demo-0");
    healthy.quorum.as_mut().unwrap().state = QuorumState::Healthy;
    let now = SystemTime::now();
    let with_newer = |pointer: &str| {
        let mut document = health::status_to_json(&healthy);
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

/// An agent of 5609f74 ignores the announced stop of a peer whose status it cannot read. New facts need new keys.
#[test]
fn enums_of_the_status_have_no_new_value() {
    fn names<T: NamedEnum>(only_read: Option<T>) -> String {
        let written = T::ALL.iter().filter(|value| Some(**value) != only_read);
        written.map(T::to_string).collect::<Vec<_>>().join(" ")
    }
    for (found, want) in [
        (names::<ProcessRoles>(None), "broker controller broker,controller"),
        (names(Some(AgentMode::Unknown)), "managed attached"),
        (names::<ReloadSetting>(None), "engine adminApi"),
        (names(Some(RenewalPhase::Unknown)), "Serving Fetching Installing Reloading Verifying Waiting RollingBack"),
        (names::<LeafStatus>(None), "served loaded inUseUntilReconnect inUseUntilRestart unknown"),
        (names::<QuorumState>(None), "Unknown Forming Healthy Degraded MajorityLost Leaderless Unstable Wedged"),
        (names(Some(VoterStatus::Unknown)), "Leader CaughtUp Behind Silent"),
        (
            names::<ControllerStatus>(None),
            "Unknown Leader CaughtUp Behind Silent Wedged Observer NotAVoter LostIdentity Unseen",
        ),
        (names::<BrokerStatus>(None), "Unknown Starting Unfenced Fenced Stale Frozen"),
        (names(Some(OrderState::Unknown)), "Running Done Failed Refused"),
    ] {
        assert_eq!(found, want);
    }
}
