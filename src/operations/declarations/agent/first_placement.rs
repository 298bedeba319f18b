//! Lets the topics of a first installation wait for all brokers. Kafka places replicas only on the brokers that it has at
//! that moment, and never moves them (`StripedReplicaPlacer`).
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::kafka::NodeId;
use crate::operations::rounds::{RoundEnd, Rounds};
use crate::storage::META_PROPERTIES;

#[derive(Debug, Default)]
pub(super) enum FirstPlacement {
    /// This node's broker has not served yet.
    #[default]
    NotBegun,
    Waiting {
        since: Instant,
        missing: BTreeSet<NodeId>,
    },
    /// All brokers have served, or the time is up, or the cluster is not new.
    Ended,
}

pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A machine of an autoscaler starts well within this time. A broker that never starts must not block the topics.
const MAX_WAIT: Duration = Duration::from_mins(10);

/// With an older disk, the agent has restarted, and only forgotten that the installation has ended.
const MAX_DISK_AGE: Duration = Duration::from_hours(1);

/// They must leave room for the rest of a message.
const MAX_NAMED_BROKERS: usize = 10;

impl FirstPlacement {
    /// Also while no topic is declared, so that a broker that fails later delays none.
    pub(super) async fn observe(&mut self, rounds: &Rounds<'_>) {
        if self.has_ended() {
            return;
        }
        let mut missing = rounds.context.controllers().node_config.brokers.clone();
        if let Ok(serving) = serving_brokers(rounds).await {
            missing.retain(|id| !serving.contains(id));
        } else if matches!(self, Self::NotBegun) {
            return;
        }

        let since = if let Self::Waiting { since, .. } = self { *since } else { Instant::now() };
        let is_over = missing.is_empty() || since.elapsed() >= MAX_WAIT || has_old_disk(rounds).await;
        *self = if is_over { Self::Ended } else { Self::Waiting { since, missing } };
    }

    pub(super) fn has_ended(&self) -> bool {
        matches!(self, Self::Ended)
    }

    /// Succeeds if the topics may be created now.
    pub(super) fn check(&self) -> Result<(), RoundEnd> {
        match self {
            Self::NotBegun => Err(RoundEnd::NotReady),
            Self::Waiting { missing, .. } => Err(RoundEnd::Waits(format!(
                "the first topics are created when all brokers are serving, or after {} minutes. These brokers are \
                 not serving yet: {}",
                MAX_WAIT.as_secs() / 60,
                Vec::from_iter(missing.iter().take(MAX_NAMED_BROKERS).map(NodeId::to_string)).join(", ")
            ))),
            Self::Ended => Ok(()),
        }
    }
}

async fn serving_brokers(rounds: &Rounds<'_>) -> Result<BTreeSet<NodeId>, RoundEnd> {
    let mut connection = rounds.connect().await?;
    let listed = connection.describe_cluster().await?;
    connection.close().await;
    Ok(listed.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.node_id).collect())
}

async fn has_old_disk(rounds: &Rounds<'_>) -> bool {
    let folder = rounds.context.controllers().metadata_log_dir.clone();
    let age = spawn_blocking(|| folder?.join(META_PROPERTIES).metadata().ok()?.modified().ok()?.elapsed().ok());
    age.await.ok().flatten().is_some_and(|age| age > MAX_DISK_AGE)
}
