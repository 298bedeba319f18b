//! No start shortens a retention, and no new cluster ignores a key for its records.

use std::fs;
use std::process::Output;

use kraftlet::cluster::{in_smallest_unit, keys_in_all_units};
use kraftlet::cluster::{live_revision, parse_settings};
use serde_json::json;

use crate::support::injected_manifests::{injected, replaced, template};
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};
use crate::support::running_sidecar::{initialized, single_node, start_sidecar, status_with};
use crate::support::wait::wait_for;

const MANIFESTS: &str = include_str!("../fixtures/inject/combined.yaml");
const NOTE: &str = "pods/demo-0/data/kraftlet-retention.json";
const TIME: &str = "log.retention.ms";
const FOR_EVER: &str = "log.retention.hours: -1";

fn set_properties(cluster: &LocalCluster, properties: &str) {
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    let others = settings.split("\nproperties: ").next().unwrap();
    fs::write(cluster.path("next.yaml"), format!("{others}\nproperties: {{{properties}}}\n")).unwrap();
    fs::rename(cluster.path("next.yaml"), cluster.path("cluster.yaml")).unwrap();
}

fn set_lines(cluster: &LocalCluster, lines: &str) {
    set_properties(cluster, &format!("all: {{{lines}}}"));
}

fn init_with(cluster: &LocalCluster, lines: &str) -> Output {
    set_lines(cluster, lines);
    cluster.init(&[POD_VARIABLE])
}

/// A node on whose disk Kafka has run.
fn used_node() -> LocalCluster {
    let cluster = initialized(single_node());
    for partition in ["__cluster_metadata-0", "orders-0"] {
        let folder = cluster.path("pods/demo-0/data").join(partition);
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("00000000000000000000.log"), [0; 4096]).unwrap();
    }
    let state = r#"{"leaderId":0,"leaderEpoch":1,"votedId":0,"currentVoters":[{"voterId":0}],"data_version":0}"#;
    fs::write(cluster.path("pods/demo-0/data/__cluster_metadata-0/quorum-state"), state).unwrap();
    cluster
}

/// What `init` has written for `key` after it has printed `output`, if it has held that back.
#[track_caller]
fn held_value(cluster: &LocalCluster, output: &Output, key: &str) -> Option<String> {
    assert_exit(output, 0, &[]);
    let file = fs::read_to_string(cluster.path("pods/demo-0/run/server.properties")).unwrap();
    let value = keys_in_all_units(key).into_iter().find_map(|key| {
        Some(in_smallest_unit(&key, file.lines().find_map(|line| line.strip_prefix(&key)?.strip_prefix('='))?))
    });
    text(&output.stdout).contains("this broker keeps its longer retention").then(|| value.unwrap())
}

#[test]
fn broker_starts_with_its_stored_retention() {
    for (former, shorter, key, want) in [
        (FOR_EVER, "log.retention.hours: 168", TIME, "-1"),
        ("log.retention.ms: 604800001", "log.retention.ms: 604800000", TIME, "604800001"),
        ("log.cleaner.min.compaction.lag.ms: 5", "num.partitions: 2", "log.cleaner.min.compaction.lag.ms", "5"),
        ("offsets.retention.minutes: 43200", "offsets.retention.minutes: 1", "offsets.retention.minutes", "43200"),
    ] {
        let cluster = used_node();
        assert_eq!(held_value(&cluster, &init_with(&cluster, former), key), None);
        for lines in [shorter, ""] {
            assert_eq!(held_value(&cluster, &init_with(&cluster, lines), key).unwrap(), want);
        }

        let explained = text(&cluster.run(&["explain"], &[POD_VARIABLE]).stdout);
        assert!(
            explained.contains("keeps its longer retention") && explained.contains("The file is up to date"),
            "{explained}"
        );
        assert!(!text(&cluster.run(&["doctor"], &[POD_VARIABLE]).stdout).contains("RestartPending"));
        assert_eq!(held_value(&cluster, &init_with(&cluster, former), key), None);
    }
}

#[test]
fn policy_and_limits_are_held_together() {
    let cluster = used_node();
    let output = init_with(&cluster, &format!("log.cleanup.policy: compact, {FOR_EVER}"));
    assert_eq!(held_value(&cluster, &output, "log.cleanup.policy").unwrap(), "delete");
    assert_eq!(held_value(&cluster, &output, TIME).unwrap(), "604800000");
}

#[test]
fn lost_variable_or_file_deletes_nothing() {
    let cluster = used_node();
    assert_exit(&cluster.init(&[POD_VARIABLE, ("KAFKA_LOG_RETENTION_HOURS", "720")]), 0, &[]);
    assert_eq!(held_value(&cluster, &cluster.init(&[POD_VARIABLE]), TIME).unwrap(), "2592000000");

    fs::create_dir(cluster.path("properties")).unwrap();
    fs::write(cluster.path("properties/all.properties"), "log.retention.minutes=-1").unwrap();
    assert_eq!(held_value(&cluster, &cluster.init(&[POD_VARIABLE]), TIME), None);
    fs::remove_file(cluster.path("properties/all.properties")).unwrap();
    assert_eq!(held_value(&cluster, &cluster.init(&[POD_VARIABLE]), TIME).unwrap(), "-1");
}

#[test]
fn disk_without_records_takes_any_retention() {
    let never_used = single_node();
    for lines in [FOR_EVER, "log.retention.hours: 1"] {
        assert_eq!(held_value(&never_used, &init_with(&never_used, lines), TIME), None);
    }
}

#[test]
fn disk_of_0_10_0_without_a_note_has_the_defaults() {
    let cluster = used_node();
    fs::remove_file(cluster.path(NOTE)).unwrap();
    assert_eq!(held_value(&cluster, &init_with(&cluster, "log.retention.hours: 1"), TIME).unwrap(), "604800000");
}

#[test]
fn changed_reference_is_not_applied() {
    let cluster = used_node();
    let provider = "config.providers: env, config.providers.env.class: org.apache.kafka.common.config.provider.EnvVarConfigProvider";
    let output = init_with(&cluster, &format!("{provider}, log.retention.hours: '${{env:HOURS}}'"));
    assert_eq!(held_value(&cluster, &output, TIME).unwrap(), "604800000");

    write_note_of_format_1(&cluster, None, "${env:HOURS}");
    for (line, is_held) in [("'${env:HOURS}'", false), ("168", true), ("'${env:OTHER}'", true), ("-1", false)] {
        let output = init_with(&cluster, &format!("{provider}, log.retention.hours: {line}"));
        assert_eq!(held_value(&cluster, &output, TIME).is_some(), is_held, "{line}");
    }
}

#[test]
fn broker_with_a_damaged_note_deletes_nothing() {
    let cluster = used_node();
    let damaged = r#"{"formatVersion": 1, "properties": {"log.retention.hours": "7"#;
    fs::write(cluster.path(NOTE), damaged).unwrap();

    let output = init_with(&cluster, "log.retention.bytes: 5000000");
    for key in [TIME, "log.retention.bytes"] {
        assert_eq!(held_value(&cluster, &output, key).unwrap(), "-1");
    }
    for printed in [output.stdout, cluster.run(&["doctor"], &[POD_VARIABLE]).stdout] {
        assert!(text(&printed).contains("kraftlet-retention.json cannot be read"), "{}", text(&printed));
    }
    assert_eq!(fs::read_to_string(cluster.path(NOTE)).unwrap(), damaged);

    // The longest approval fits into a condition.
    let _sidecar = start_sidecar(&cluster, &[]);
    status_with(&cluster, r#"offsets.retention.minutes: \"10080\"}, expires: \"2"#);
}

#[test]
fn note_that_cannot_be_written_is_a_warning() {
    let cluster = used_node();
    fs::create_dir_all(cluster.path(&format!("{NOTE}.tmp"))).unwrap();
    // Kafka itself would not start beside that folder in a log directory for partitions.
    fs::rename(cluster.path("pods/demo-0/data"), cluster.path("pods/demo-0/metadata")).unwrap();
    fs::remove_dir_all(cluster.path("pods/demo-0/metadata/orders-0")).unwrap();
    cluster.edit(
        "storage:\n",
        &format!("storage:\n  metadataLogDir: {}\n", cluster.path("pods/demo-0/metadata").display()),
    );
    cluster.accept_loss("demo-0");

    let output = init_with(&cluster, FOR_EVER);
    assert_exit(&output, 0, &[]);
    assert!(text(&output.stdout).contains("warning: the retention cannot be saved"), "{}", text(&output.stdout));
}

/// Without an id, the note is of this cluster.
fn write_note_of_format_1(cluster: &LocalCluster, id: Option<&str>, hours: &str) {
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    let id = id.or_else(|| settings.lines().find_map(|line| line.strip_prefix("clusterId: ")));
    let note = json!({"formatVersion": 1, "clusterId": id, "properties": {"log.retention.hours": hours}});
    fs::write(cluster.path(NOTE), note.to_string()).unwrap();
}

#[test]
fn note_of_format_1_is_read() {
    let cluster = used_node();
    for (id, want) in [(None, Some("2592000000")), (Some("q0vKzSbHQm6oXGrJv8mYmA"), None)] {
        write_note_of_format_1(&cluster, id, "720");
        assert_eq!(held_value(&cluster, &cluster.init(&[POD_VARIABLE]), TIME).as_deref(), want);
    }
}

#[test]
fn live_extension_is_noted_and_its_revert_is_held() {
    let cluster = used_node();
    let _sidecar = start_sidecar(&cluster, &[]);
    let settings = parse_settings("", &fs::read(cluster.path("cluster.yaml")).unwrap()).unwrap();
    status_with(&cluster, &json!(live_revision(&settings)).to_string());

    // The key for offsets needs a restart, so its extension does not count yet.
    set_lines(&cluster, "log.retention.hours: 720, offsets.retention.minutes: 43200");
    let note = wait_for("the note of the extension", || {
        fs::read_to_string(cluster.path(NOTE)).ok().filter(|note| note.contains("2592000000"))
    });
    assert!(note.contains(r#""properties": {}"#), "0.10.0 cannot read a note without this key");

    set_lines(&cluster, "");
    status_with(&cluster, "the change of log.retention.ms from 30d to 7d deletes records");
    for command in ["status", "doctor", "explain"] {
        let printed = text(&cluster.run(&[command], &[POD_VARIABLE]).stdout);
        assert!(printed.contains("from 30d to 7d deletes records"), "{printed}");
    }
}

#[test]
fn sidecar_can_write_only_to_the_disk_with_the_note() {
    let storage = "    storage: {logDirs: [/var/lib/kafka/data/log], metadataLogDir: /metadata/log}\n    pools:";
    let mount = "mountPath: /var/lib/kafka/data";
    let mounts = format!("{mount}\n        - {{name: data, mountPath: /metadata, subPath: metadata}}");
    let pod = template(&injected(&replaced(&replaced(MANIFESTS, "    pools:", storage), mount, &mounts)));

    let mounts = pod["spec"]["initContainers"][1]["volumeMounts"].as_array().unwrap();
    let writable = mounts.iter().filter(|mount| mount["readOnly"] != true).map(|mount| &mount["mountPath"]);
    assert_eq!(Vec::from_iter(writable), ["/run/kraftlet", "/metadata"]);
}

#[test]
fn misspelt_key_stops_only_a_new_cluster() {
    for line in ["log.retention.days: 90", "retention.ms: -1", "min.insync.replica: 1"] {
        let cluster = single_node();
        assert_exit(&init_with(&cluster, line), 64, &[line.split(':').next().unwrap(), "[PropertiesUnused]"]);
        assert!(cluster.files("pods").is_empty());
        assert_exit(&init_with(&cluster, "acme.audit.retention.days: 90"), 0, &[]);

        assert_exit(&init_with(&used_node(), line), 0, &[]);
    }
}

#[test]
fn variable_for_bitnami_is_misspelt_in_another_image() {
    const VARIABLE: &str = "KAFKA_CFG_LOG_RETENTION_HOURS";
    let environment = [POD_VARIABLE, (VARIABLE, "-1")];
    let cluster = single_node();
    assert_exit(&cluster.init(&environment), 64, &[VARIABLE, "[PropertiesUnused]"]);
    assert_exit(&cluster.init(&[POD_VARIABLE, ("KAFKA_LOG_RETENTION_HOURS", "-1")]), 0, &[]);

    let used = used_node();
    used.edit("kind: KafkaCluster", "kind: KafkaCluster\nstrictProperties: true");
    assert_exit(&used.init(&environment), 0, &[]);
}

#[test]
fn controller_forms_no_cluster_for_misspelt_brokers() {
    let cluster = LocalCluster::new(&["--mode", "dedicated"]);
    set_properties(&cluster, "broker: {log.retention.days: 90}");
    assert_exit(&cluster.init(&[("POD_NAME", "demo-controller-0")]), 64, &["log.retention.days"]);
}

#[test]
fn check_of_manifests_reads_a_long_list_to_its_end() {
    let cluster = single_node();
    let others = String::from_iter((0..256).map(|number| format!("acme.key{number}: 1, ")));
    let line = format!("    properties: {{all: {{{others}log.retention.days: 90}}}}\n    pools:");
    fs::write(cluster.path("kafka.yaml"), MANIFESTS.replace("    pools:", &line)).unwrap();
    let output = cluster.run(&["inject", "--check", "-f", "kafka.yaml"], &[]);
    assert_exit(&output, 64, &["in a new cluster, log.retention.days"]);
}

#[test]
fn check_of_manifests_refuses_a_misspelt_key() {
    let cluster = single_node();
    for (key, exit, want) in
        [("log.retention.days", 64, "in a new cluster, log.retention.days"), ("acme.retention.days", 0, "")]
    {
        let line = format!("    properties: {{all: {{{key}: 90}}}}\n    pools:");
        fs::write(cluster.path("kafka.yaml"), MANIFESTS.replace("    pools:", &line)).unwrap();
        assert_exit(&cluster.run(&["inject", "--check", "-f", "kafka.yaml"], &[]), exit, &[want]);
    }
}
