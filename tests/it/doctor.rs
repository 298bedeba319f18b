//! Runs `kraftlet doctor` where no Kafka is running, and checks its findings and their order.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use kraftlet::diagnosis::{DoctorLocation, NextCommand};
use serde_json::Value as Json;

use crate::support::local_cluster::{LocalCluster, assert_exit, text};

const DOCTOR: &[&str] = &["doctor", "--all", "--output", "json"];

/// All findings, the most severe first.
fn findings(cluster: &LocalCluster, code: i32, environment: &[(&str, &str)]) -> Vec<Json> {
    let output = cluster.run(DOCTOR, environment);
    assert_exit(&output, code, &[]);
    let report: Json = serde_json::from_slice(&output.stdout).unwrap();
    assert!(report["checks"].as_u64().unwrap() > 5, "{report:#}");
    report["findings"].as_array().unwrap().clone()
}

fn reasons(findings: &[Json]) -> Vec<&str> {
    findings.iter().map(|one| one["reason"].as_str().unwrap()).collect()
}

fn initialized() -> LocalCluster {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    assert_exit(&cluster.init(&[("POD_NAME", "demo-0")]), 0, &[]);
    cluster
}

/// The reasons of the findings that the first one explains.
fn consequences(findings: &[Json]) -> Vec<&str> {
    let mut reasons = Vec::new();
    for line in findings[0]["evidence"].as_array().unwrap() {
        match line.as_str().unwrap().split_once(": ") {
            Some(("further consequences", others)) => reasons.extend(others.split(", ")),
            Some((word, _)) if !word.contains(' ') => reasons.push(word),
            Some(_) | None => {}
        }
    }
    reasons
}

#[test]
fn without_init_that_is_the_only_finding() {
    let cluster = LocalCluster::new(&[]);
    let findings = findings(&cluster, 1, &[]);
    assert_eq!(reasons(&findings), ["LogDirNotFormatted"]);
    let want = [
        "StoreMissing",
        "PropertiesMissing",
        "EngineJarMissing",
        "AgentNotRunning",
        "ListenerNotChecked",
        "QuorumNotQueried",
    ];
    assert_eq!(consequences(&findings), want);
    assert!(!cluster.path("pods").exists() && !cluster.path("ca").exists());
}

#[test]
fn when_nothing_runs_only_that_is_reported() {
    let cluster = initialized();
    let before = cluster.files("");
    let findings = findings(&cluster, 1, &[]);
    assert_eq!(reasons(&findings), ["KafkaNotRunning"]);
    assert_eq!(consequences(&findings), ["QuorumForming", "AgentNotRunning"]);
    let output = cluster.run(&["doctor", "--pod-name", "demo-0"], &[]);
    let want = "demo-0: Kafka: Kafka is not running: all its listeners refuse connections [HealthCheckFailed]";
    assert_exit(&output, 1, &[want]);
    let rows = text(&output.stdout);
    assert!(rows.starts_with("critical  demo-0: Kafka  KafkaNotRunning\n") && !rows.contains('\u{1b}'), "{rows}");
    assert!(cluster.files("") == before, "`doctor` changed a file");
}

#[test]
fn causes_are_listed_before_their_consequences() {
    let cluster = initialized();
    let keystore = cluster.path("pods/demo-0/run/tls/node/keystore.pem");
    fs::set_permissions(&keystore, fs::Permissions::from_mode(0o644)).unwrap();
    let meta = cluster.path("pods/demo-0/data/meta.properties");
    let text = fs::read_to_string(&meta).unwrap();
    fs::write(&meta, text.replace("node.id=0", "node.id=7")).unwrap();
    fs::write(cluster.path("pods/demo-0/run/ssl-engine.jar"), b"PK\x03\x04 of another release").unwrap();
    let environment = [("KAFKA_NUM_PARTITIONS", "5")];
    let findings = findings(&cluster, 1, &environment);
    let want = ["LogDirNodeIdMismatch", "SecretFileExposed", "RestartPending", "EngineJarMismatch"];
    assert_eq!(reasons(&findings), want);
    assert_eq!(consequences(&findings), ["KafkaNotRunning", "QuorumForming", "AgentNotRunning"]);
    assert_eq!(findings[2]["evidence"][0], "num.partitions is unset, expected 5");
}

#[test]
fn edited_file_explains_why_kafka_is_not_running() {
    let cluster = initialized();
    let file = cluster.path("pods/demo-0/run/server.properties");
    let text = fs::read_to_string(&file).unwrap();
    assert!(text.contains("\nnode.id=0\n"), "{text}");
    fs::write(&file, text.replace("\nnode.id=0\n", "\nnode.id=7\n")).unwrap();
    let findings = findings(&cluster, 1, &[]);
    assert_eq!(reasons(&findings), ["PropertiesMismatch"]);
    assert_eq!(findings[0]["severity"], "critical");
    assert_eq!(findings[0]["evidence"][0], "node.id is 7, expected 0");
    assert_eq!(consequences(&findings), ["KafkaNotRunning", "QuorumForming", "AgentNotRunning"]);
}

#[test]
fn unusable_truststore_is_named() {
    let (cluster, other) = (initialized(), initialized());
    let name = "pods/demo-0/run/tls/node/truststore.pem";
    let (truststore, other_ca) = (cluster.path(name), fs::read_to_string(other.path(name)).unwrap());
    for (content, reason, want) in [
        (other_ca.as_str(), "ChainIncomplete", "truststore.pem contains CN=kraftlet CA "),
        ("no certificate", "StoreInvalid", "truststore.pem has no usable content"),
    ] {
        // It is read-only.
        fs::remove_file(&truststore).unwrap();
        fs::write(&truststore, content).unwrap();
        let first = findings(&cluster, 1, &[]).remove(0);
        assert_eq!(first["reason"], reason);
        assert!(first.to_string().contains(want), "{first:#}");
    }
}

#[test]
fn suggested_commands_have_valid_arguments() {
    let cluster = initialized();
    let next = findings(&cluster, 1, &[])[0]["next"].as_str().unwrap().to_owned();
    let location = DoctorLocation::Machine { settings: cluster.path("cluster.yaml").display().to_string() };
    let commands = [NextCommand::Describe, NextCommand::Status, NextCommand::Renew];
    let commands = commands.map(|next| location.command(next, "demo-0"));
    assert_eq!(next, commands[0]);
    for command in commands {
        let words: Vec<&str> = command.split(' ').collect();
        assert_eq!(words.first(), Some(&"kraftlet"), "{command}");
        // With --help, all other arguments are parsed too, and invalid ones are rejected.
        assert_exit(&cluster.run(&[&words[1..], &["--help"]].concat(), &[]), 0, &[]);
    }
}

#[test]
fn remote_files_and_invalid_settings_are_wrong_usage() {
    let cluster = LocalCluster::new(&[]);
    let settings = cluster.run(&["new-cluster"], &[]);
    fs::write(cluster.path("cluster.yaml"), settings.stdout).unwrap();
    for arguments in [["doctor", "--all"].as_slice(), &["doctor", "--pod-name", "kafka-1"]] {
        let output = cluster.run(arguments, &[("POD_NAMESPACE", "prod")]);
        assert_exit(&output, 64, &["are not on this machine", "[PodFilesNotLocal]"]);
    }
    assert_exit(&cluster.run(&["doctor", "--all", "--pod-name", "kafka-0"], &[]), 64, &["cannot be used with"]);
    fs::write(cluster.path("cluster.yaml"), "kind: none\n").unwrap();
    assert_exit(&cluster.run(&["doctor", "--all"], &[]), 64, &["[SettingsInvalid]"]);
    let help = cluster.run(&["doctor", "--help"], &[]);
    assert_exit(&help, 0, &[]);
    assert!(text(&help.stdout).contains("Examples:"));
}
