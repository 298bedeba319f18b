//! Makes Kafka write metadata snapshots with its default settings.

use std::fs;
use std::path::PathBuf;

use anyhow::Result;
use kraftlet::kafka::{ConfigResource, ConfigUpdate, METADATA_PARTITION};

use crate::cluster::TestCluster;
use crate::kraftlet_client::KraftletClient;
use crate::wait;

/// Stands in for an hour of waiting: Kafka also writes a snapshot after 20 MiB of metadata.
pub fn write_until_snapshots(cluster: &TestCluster) -> Result<()> {
    let newest = |pod: &String| -> Result<Option<PathBuf>> {
        let files = fs::read_dir(cluster.node(pod)?.data_folder().join(METADATA_PARTITION))?.flatten();
        Ok(files.map(|file| file.path()).filter(|path| path.extension().is_some_and(|end| end == "checkpoint")).max())
    };
    let before = cluster.pods().iter().map(newest).collect::<Result<Vec<_>>>()?;

    let node = cluster.first_broker()?;
    // One request is one batch. On a busy machine, a batch of 3 MB makes each new leader of the quorum time out.
    let names = Vec::from_iter((0..10).map(|number| format!("padding-{number}")));
    wait::until("each node has written a snapshot", || {
        let value = format!("{}{}", cluster.programs.random_id()?, "x".repeat(30_000));
        let update = |name| ConfigUpdate {
            resource: ConfigResource::ClientMetrics(name),
            values: vec![("metrics", Some(value.clone()))],
        };
        let updates = Vec::from_iter(names.iter().map(String::as_str).map(update));
        let client = KraftletClient::read(&node.store_folder())?;
        client.query(&node.listener_at(9091)?, async |kafka| kafka.alter_configs(&updates).await)?;

        let now = cluster.pods().iter().map(newest).collect::<Result<Vec<_>>>()?;
        wait::holds(now.iter().zip(&before).all(|(now, before)| now > before), || format!("{now:?}"))
    })
}
