//! A release of Kafka that is newer than kraftlet knows.

use std::fs;

use kraftlet::kafka::{MetadataVersion, encode_first_snapshot, feature_levels};

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};

const WARNING: &str = "is newer than the releases that kraftlet recognizes";
const IMAGE_WARNING: &str = "is newer than the releases known to kraftlet";

const ATTACHED: &str = r#"apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: a
spec:
  template:
    metadata:
      annotations:
        kraftlet.dev/inject: "true"
        kraftlet.dev/mode: attach
        kraftlet.dev/server-properties: /config/server.properties
        kraftlet.dev/kafka-version: 4.5.0
    spec:
      containers:
      - name: kafka
        image: apache/kafka:4.5.0
        volumeMounts:
        - {name: config, mountPath: /config}
      volumes:
      - {name: config, emptyDir: {}}
"#;

/// A node that has run with Kafka 4.4, and whose settings now have 4.5.
fn upgraded() -> LocalCluster {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    cluster.edit("kafkaVersion: 4.4.0", "kafkaVersion: 4.5.0");
    cluster
}

#[test]
fn formatted_node_starts_with_warnings() {
    let cluster = upgraded();
    cluster.edit("formed:", "strictProperties: true\nmetadataVersion: 4.5-IV1\nformed:");
    let output = cluster.init(&[POD_VARIABLE, ("KAFKA_COMPRESSION_TYPE", "brotli")]);
    assert_exit(&output, 0, &[]);
    let printed = text(&output.stdout);
    assert!(printed.contains(WARNING) && printed.contains("warning: compression.type ("), "{printed}");
}

#[test]
fn disk_is_formatted_only_with_a_known_metadata_version() {
    let cluster = LocalCluster::new(&["--replicas", "1", "--kafka-version", "5.0.0"]);
    for command in ["init", "explain"] {
        assert_exit(&cluster.run(&[command], &[POD_VARIABLE]), 64, &["layout of Kafka 5.0.0 is unknown"]);
    }
    cluster.edit("formed:", "metadataVersion: '5.0'\nformed:");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 64, &["`metadataVersion: \"4.4\"`", "[KafkaNewerThanKraftlet]"]);
    assert!(cluster.files("pods").is_empty());
    cluster.edit("'5.0'", "'4.4'");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
}

#[test]
fn rollback_after_unknown_features_is_refused() {
    let cluster = upgraded();
    let snapshot = encode_first_snapshot(Some(0), None, &feature_levels(MetadataVersion::from_level(35)), 0);
    let partition = cluster.path("pods/demo-0/data/__cluster_metadata-0");
    fs::write(partition.join("00000000000000000500-0000000003.checkpoint"), snapshot).unwrap();
    fs::write(partition.join("00000000000000000500.log"), "records").unwrap();
    let with_image = |release| cluster.init(&[POD_VARIABLE, ("KRAFTLET_IMAGE_RELEASE", release)]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    assert_exit(&with_image("4.4"), 2, &["has metadata.version 35", "[MetadataVersionTooNew]"]);
    cluster.edit("kafkaVersion: 4.5.0", "kafkaVersion: 4.4.0");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &["[MetadataVersionTooNew]"]);
    assert_exit(&with_image("4.5"), 0, &[]);
}

#[test]
fn flag_image_and_annotation_are_accepted_with_a_warning() {
    let cluster = LocalCluster::new(&[]);
    let new_cluster =
        |release| cluster.run(&["new-cluster", "--source", "secret", "--kafka-version", release, "-o", "all"], &[]);
    let inject = |manifests: String, warning: &str| {
        fs::write(cluster.path("all.yaml"), manifests).unwrap();
        let output = cluster.run(&["inject", "-f", "all.yaml"], &[]);
        assert_exit(&output, 0, &[warning]);
        text(&output.stdout)
    };
    assert_exit(&new_cluster("4.5.0"), 0, &[WARNING]);
    let newer_image = text(&new_cluster("4.4.0").stdout).replace("kafka:4.4.0", "kafka:4.5.0");
    assert!(inject(newer_image, IMAGE_WARNING).contains("KRAFTLET_IMAGE_RELEASE"));
    inject(ATTACHED.to_owned(), WARNING);
}
