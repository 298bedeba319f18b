//! No start lets a retention fall without a new line, and no new cluster ignores a key for its records.

use std::fs;
use std::process::Output;

use kraftlet::cluster::{live_revision, parse_settings};
use serde_json::{Value, json};

use crate::support::injected_manifests::{injected, replaced, template};
use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};
use crate::support::running_sidecar::{initialized, single_node, start_sidecar, status_with};
use crate::support::wait::wait_for;

const MANIFESTS: &str = include_str!("../fixtures/inject/combined.yaml");
const NOTE: &str = "pods/demo-0/data/kraftlet-retention.json";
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

#[test]
fn fall_to_a_default_needs_one_of_two_lines() {
    for (former, default) in [
        (FOR_EVER, "log.retention.hours: 168"),
        ("log.retention.ms: 604800001", "log.retention.ms: 604800000"),
        ("log.cleanup.policy: compact", "log.cleanup.policy: delete"),
        ("log.cleaner.min.compaction.lag.ms: 5", "log.cleaner.min.compaction.lag.ms: 0"),
        ("offsets.retention.minutes: 43200", "offsets.retention.minutes: 10080"),
    ] {
        let cluster = used_node();
        assert_exit(&init_with(&cluster, former), 0, &[]);

        let before = cluster.files("pods");
        let want =
            [&format!("records, write `{former}` in"), &format!("them, write `{default}` in"), "[RetentionDropped]"];
        assert_exit(&init_with(&cluster, ""), 2, &want);
        assert_exit(&cluster.run(&["explain"], &[POD_VARIABLE]), 2, &want);
        assert!(cluster.files("pods") == before);

        for lines in [former, default, ""] {
            assert_exit(&init_with(&cluster, lines), 0, &[]);
        }
    }
}

#[test]
fn lost_variable_or_file_is_refused() {
    let cluster = used_node();
    assert_exit(&cluster.init(&[POD_VARIABLE, ("KAFKA_LOG_RETENTION_HOURS", "-1")]), 0, &[]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &[FOR_EVER]);

    fs::create_dir(cluster.path("properties")).unwrap();
    fs::write(cluster.path("properties/all.properties"), "log.retention.minutes=-1").unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    fs::remove_file(cluster.path("properties/all.properties")).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &["log.retention.minutes: -1", "log.retention.minutes: 10080"]);
}

#[test]
fn start_that_loses_no_record_is_not_refused() {
    let cluster = used_node();
    assert!(!cluster.path(NOTE).exists());
    for lines in ["log.retention.hours: 24, log.retention.bytes: 5000000", "log.retention.hours: 168", ""] {
        assert_exit(&init_with(&cluster, lines), 0, &[]);
    }

    let never_used = single_node();
    for lines in [FOR_EVER, ""] {
        assert_exit(&init_with(&never_used, lines), 0, &[]);
    }
}

#[test]
fn reference_may_keep_any_time() {
    let cluster = used_node();
    let provider = "config.providers: env, config.providers.env.class: org.apache.kafka.common.config.provider.EnvVarConfigProvider";
    for (line, exit) in [
        (FOR_EVER, 0),
        ("log.retention.hours: '${env:HOURS}', log.retention.bytes: '${env:BYTES}'", 0),
        ("log.retention.hours: '${env:HOURS}'", 0),
        ("", 2),
        ("log.retention.hours: 168", 0),
    ] {
        assert_exit(&init_with(&cluster, &format!("{provider}, {line}")), exit, &[]);
    }
}

#[test]
fn damaged_note_is_reported_and_kept() {
    let cluster = used_node();
    let damaged = r#"{"formatVersion": 1, "properties": {"log.retention.hours": "7"#;
    fs::write(cluster.path(NOTE), damaged).unwrap();

    let output = init_with(&cluster, FOR_EVER);
    assert_exit(&output, 0, &[]);
    for printed in [output.stdout, cluster.run(&["doctor"], &[POD_VARIABLE]).stdout] {
        assert!(text(&printed).contains("kraftlet-retention.json cannot be read"), "{}", text(&printed));
    }
    assert_eq!(fs::read_to_string(cluster.path(NOTE)).unwrap(), damaged);

    fs::remove_file(cluster.path(NOTE)).unwrap();
    assert_exit(&init_with(&cluster, FOR_EVER), 0, &[]);
    assert_exit(&init_with(&cluster, ""), 2, &["[RetentionDropped]"]);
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
    assert!(text(&output.stdout).contains("warning: the retention is not noted"), "{}", text(&output.stdout));
}

#[test]
fn note_of_format_1_is_read() {
    let cluster = used_node();
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    let own_id = settings.lines().find_map(|line| line.strip_prefix("clusterId: ")).unwrap();
    for (id, exit) in [(own_id, 2), ("q0vKzSbHQm6oXGrJv8mYmA", 0)] {
        let note = json!({"formatVersion": 1, "clusterId": id, "properties": {"log.retention.hours": "720"}});
        fs::write(cluster.path(NOTE), note.to_string()).unwrap();
        assert_exit(&cluster.init(&[POD_VARIABLE]), exit, &[]);
    }
}

#[test]
fn way_out_of_format_1_changes_no_other_pool() {
    let cluster = used_node();
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    let own_id = settings.lines().find_map(|line| line.strip_prefix("clusterId: ")).unwrap();
    let note = json!({"formatVersion": 1, "clusterId": own_id, "properties": {"log.retention.ms": "2592000000"}});
    fs::write(cluster.path(NOTE), note.to_string()).unwrap();
    cluster.edit(
        "last: 253}",
        "last: 9}\n- {statefulSet: more, roles: [broker], replicas: 1, nodeIds: {first: 10, last: 19}}",
    );
    cluster.edit("formed: false", "formed: true");

    let variable = ("KAFKA_LOG_RETENTION_MS", "2592000000");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &[&format!("records, write `{}={}`", variable.0, variable.1)]);
    assert_exit(&cluster.init(&[POD_VARIABLE, variable]), 0, &[]);
}

#[test]
fn live_change_is_noted_and_its_removal_is_not() {
    let cluster = used_node();
    let _sidecar = start_sidecar(&cluster, &[]);
    let settings = parse_settings("", &fs::read(cluster.path("cluster.yaml")).unwrap()).unwrap();
    status_with(&cluster, &json!(live_revision(&settings)).to_string());
    let commit = |lines: &str, want: Value| {
        set_lines(&cluster, lines);
        wait_for(&format!("the note {want}"), || {
            let note: Value = serde_json::from_slice(&fs::read(cluster.path(NOTE)).ok()?).ok()?;
            assert_eq!(note["properties"], json!({}), "0.10.0 cannot read a note without this key");
            let lines = note["lines"].as_array()?.iter();
            let noted = Value::from_iter(lines.map(|line| (line["key"].as_str().unwrap(), line["value"].clone())));
            (noted == want).then_some(())
        });
    };

    // The key for offsets needs a restart.
    let noted = |policy| json!({"log.retention.ms": "-1", "log.retention.hours": "24", "log.cleanup.policy": policy});
    commit(
        "log.retention.ms: -1, log.retention.hours: 24, log.cleanup.policy: compact, offsets.retention.minutes: 43200",
        noted("compact"),
    );
    commit("log.retention.hours: 24, log.cleanup.policy: delete", noted("delete"));

    assert_exit(
        &cluster.run(&["explain"], &[POD_VARIABLE]),
        2,
        &["`log.retention.hours: 24` (settings properties.all), which was hidden"],
    );
    set_lines(&cluster, "");
    assert_exit(&cluster.run(&["explain"], &[POD_VARIABLE]), 2, &["To keep the records, write `log.retention.ms: -1`"]);
    let findings = text(&cluster.run(&["doctor"], &[POD_VARIABLE]).stdout);
    assert!(findings.contains("RetentionDropped"), "{findings}");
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
