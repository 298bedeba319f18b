//! Creates the class data sharing archives of a release. A training run with one node and one client loads the
//! classes that the cases need.

use std::path::Path;

use anyhow::{Result, ensure};

use crate::cluster::TestCluster;
use crate::cluster::spec::{ClusterSpec, NodeLayout, ReloadFlag};
use crate::testbed::Testbed;
use crate::testbed::release::{ClassArchive, KafkaRelease};

/// Starts a node and a client, exchanges records over TLS, and stops both. They then write `node.jsa` and
/// `client.jsa` to `folder`.
pub fn train(testbed: &Testbed, release: &KafkaRelease, folder: &Path) -> Result<()> {
    let release = release.clone().with_archive(ClassArchive::Written(folder.to_owned()));
    // The engine is not used, because the class path of the archive cannot contain a jar in the folder of a pod.
    let spec = ClusterSpec::new("", NodeLayout::Combined).replicas(1).reload(ReloadFlag::AdminApi);
    let cluster_folder = testbed.run_folder.join(format!("training-{}", release.version));
    let mut cluster = TestCluster::from_spec_and_release(testbed, &cluster_folder, &spec, release)?;
    cluster.bring_up()?;
    let client = cluster.client()?;
    client.round_trip("training", 100)?;
    client.quorum()?;
    client.served_leaves(&cluster.node("demo-0")?.listeners()?)?;
    cluster.stop_java_client()?;
    cluster.node_mut("demo-0")?.kafka.stop()?;
    for archive in ["node.jsa", "client.jsa"] {
        ensure!(folder.join(archive).exists(), "the JVM did not write {archive}");
    }
    drop(cluster);
    Ok(std::fs::remove_dir_all(cluster_folder)?)
}
