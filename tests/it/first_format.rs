//! `init` formats a disk for the release that reads it, and never inside or beside another cluster.

use std::fs;
use std::process::Output;

use kraftlet::kafka;

use crate::support::local_cluster::{LocalCluster, POD_VARIABLE, assert_exit, text};

const DISK: &str = "pods/demo-0/data";
const DELETION: &str = "delete the PVCs of demo-0";

fn init_with_image(cluster: &LocalCluster, release: &str) -> Output {
    cluster.init(&[POD_VARIABLE, ("KRAFTLET_IMAGE_RELEASE", release)])
}

fn write(cluster: &LocalCluster, path: &str, content: &str) {
    let path = cluster.path(path);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

fn format_outer_directory(cluster: &LocalCluster, cluster_id: &str) {
    write(cluster, "pods/meta.properties", &format!("version=1\ncluster.id={cluster_id}\nnode.id=0\n"));
}

#[test]
fn directory_inside_another_cluster_is_not_formatted() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    format_outer_directory(&cluster, "q0vKzSbHQm6oXGrJv8mYmA");
    let before = cluster.files("pods");

    let want = ["[LogDirNested]", "kubectl delete pod -l kraftlet.dev/cluster=demo", "kubectl kraftlet adopt"];
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &want);
    assert!(cluster.files("pods") == before && !cluster.path(DISK).exists());

    fs::rename(cluster.path("pods/meta.properties"), cluster.path("pods/meta.properties.old")).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);

    // A directory that is formatted already is not refused for its neighbours.
    format_outer_directory(&cluster, "q0vKzSbHQm6oXGrJv8mYmA");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
}

#[test]
fn directory_beside_other_partitions_is_not_formatted() {
    let other = "version=1\ncluster.id=q0vKzSbHQm6oXGrJv8mYmA\nnode.id=1\n";
    for (folder, meta, partition) in [
        ("pods/demo-0/former", other, "orders-0"),
        ("pods/demo-0/kafka/data", other, "__cluster_metadata-0"),
        ("pods/demo-0/former", "version=0\nbroker.id=1\n", "orders-0"),
    ] {
        let cluster = LocalCluster::new(&["--replicas", "1"]);
        let meta_file = format!("{folder}/meta.properties");
        write(&cluster, &meta_file, meta);
        assert_exit(&cluster.run(&["explain"], &[POD_VARIABLE]), 0, &[]);

        write(&cluster, &format!("{folder}/{partition}/00000000000000000000.log"), "records");
        let before = cluster.files("pods");
        let want = [folder, "[LogDirsChanged]", "kubectl delete pod -l kraftlet.dev/cluster=demo", "rename the meta"];
        assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &want);
        assert!(cluster.files("pods") == before && !cluster.path(DISK).exists());

        fs::rename(cluster.path(&meta_file), cluster.path(&format!("{meta_file}.old"))).unwrap();
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);

        write(&cluster, &meta_file, meta);
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    }
}

#[test]
fn only_a_formed_cluster_formats_beside_own_partitions() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    write(&cluster, &format!("{DISK}/orders-0/00000000000000000000.log"), "records");
    fs::rename(cluster.path(DISK), cluster.path("pods/demo-0/damaged")).unwrap();
    assert_exit(&cluster.init(&[POD_VARIABLE]), 2, &["[LogDirsChanged]", "damaged has records of this node"]);

    cluster.accept_loss("demo-0");
    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
}

#[test]
fn directory_inside_the_same_cluster_is_formatted() {
    let cluster = LocalCluster::new(&["--replicas", "1"]);
    let settings = fs::read_to_string(cluster.path("cluster.yaml")).unwrap();
    format_outer_directory(&cluster, settings.lines().find_map(|line| line.strip_prefix("clusterId: ")).unwrap());

    assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
}

#[test]
fn disk_is_formatted_for_the_older_release() {
    for (chosen, image, want) in [("", "3.9", "3.9"), ("4.3", "4.1", "4.1"), ("3.8", "4.1", "3.8")] {
        let cluster = LocalCluster::new(&["--replicas", "1"]);
        if !chosen.is_empty() {
            cluster.edit("formed:", &format!("metadataVersion: '{chosen}'\nformed:"));
        }
        assert_exit(&init_with_image(&cluster, image), 0, &[]);

        let bytes = fs::read(cluster.path(DISK).join("bootstrap.checkpoint")).unwrap();
        let records = kafka::decode_checkpoint(&bytes).unwrap().records;
        assert!(records == kafka::feature_levels(want.parse().unwrap()), "{chosen} {image}");
        assert_exit(&init_with_image(&cluster, image), 0, &[]);
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
    }
}

#[test]
fn nothing_is_formatted_for_a_quorum_that_the_image_lacks() {
    let cluster = LocalCluster::new(&["--replicas", "1", "--quorum", "dynamic"]);

    assert_exit(&init_with_image(&cluster, "3.8"), 64, &["a dynamic quorum", "the image's Kafka 3.8"]);
    assert!(cluster.files("pods").is_empty());

    assert_exit(&init_with_image(&cluster, "3.9"), 0, &[]);
}

#[test]
fn only_a_disk_that_was_never_used_may_be_deleted() {
    let refusal = |change: &dyn Fn(&LocalCluster)| {
        let cluster = LocalCluster::new(&["--replicas", "1"]);
        assert_exit(&cluster.init(&[POD_VARIABLE]), 0, &[]);
        change(&cluster);
        let output = init_with_image(&cluster, "4.0");
        assert_exit(&output, 2, &["[MetadataVersionTooNew]"]);
        (cluster, text(&output.stderr))
    };

    let partition = |cluster: &LocalCluster| write(cluster, &format!("{DISK}/orders-0/00000000000000000000.log"), "");
    let metadata = |cluster: &LocalCluster| {
        write(cluster, &format!("{DISK}/__cluster_metadata-0/00000000000000000000.log"), "records");
    };
    let formed = |cluster: &LocalCluster| cluster.edit("formed: false", "formed: true");
    for change in [&partition as &dyn Fn(&LocalCluster), &metadata, &formed] {
        let (_, message) = refusal(change);
        assert!(!message.contains("PVC"), "{message}");
    }

    let (cluster, message) = refusal(&|_| ());
    assert!(message.contains(DELETION), "{message}");
    fs::remove_dir_all(cluster.path("pods")).unwrap();
    assert_exit(&init_with_image(&cluster, "4.0"), 0, &[]);
}
