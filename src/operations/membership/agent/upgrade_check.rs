//! Looks for what an upgrade or a removal of controllers has left unfinished, while this node leads the quorum.
//!
//! If the agents change the voters, the registration of a removed controller is released as soon as it has stopped.
//! Otherwise `doctor` reports it, and so it does for features that are not finalized.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tokio::task::spawn_local;
use tokio::time::Instant;

use crate::agent::{BackgroundTask, SidecarContext};
use crate::base::Reason;
use crate::health::UnfinishedChanges;
use crate::kafka::{ConnectionError, Endpoint, KafkaConnection, MetadataVersion, NodeFeatures, NodeId, QuorumInfo};
use crate::operations::membership::agent::removed_nodes::{find_removed, release_controllers};
use crate::operations::membership::removed_controllers::is_released;

#[derive(Default)]
pub(crate) struct UpgradeCheck {
    task: BackgroundTask<Result<UpgradeState, ConnectionError>>,
    was_rejected: bool,
    /// As last observed.
    pub state: UpgradeState,
}

#[derive(Default)]
pub(crate) struct UpgradeState {
    /// Those that may block an upgrade.
    pub removed_controllers: Vec<NodeId>,
    pub is_unfinalized: bool,
}

/// Nothing but the next upgrade depends on it.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Kafka logs each request that it rejects: before `metadata.version` 3.7, or without ALTER on the cluster.
const REJECTED_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

/// For three requests, to which Kafka responds from memory.
const TIMEOUT: Duration = Duration::from_secs(5);

impl UpgradeCheck {
    /// `leader` has the response and the endpoint of this node's own controller, if that is the leader.
    pub(crate) async fn advance(&mut self, context: &Rc<SidecarContext>, leader: Option<(&QuorumInfo, &Endpoint)>) {
        if let Some(result) = self.task.take_result().await {
            self.was_rejected = result.as_ref().is_err_and(ConnectionError::is_rejection);
            self.state = result.unwrap_or_default();
        }
        let Some((info, endpoint)) = leader else { return self.state = UpgradeState::default() };
        if self.task.is_due(if self.was_rejected { REJECTED_INTERVAL } else { CHECK_INTERVAL }) {
            let may_release = info.is_dynamic() && !context.controllers().wanted_voters().is_empty();
            self.task.start(spawn_local(check(Rc::clone(context), endpoint.clone(), may_release)));
        }
    }
}

async fn check(
    context: Rc<SidecarContext>,
    leader: Endpoint,
    may_release: bool,
) -> Result<UpgradeState, ConnectionError> {
    let mut connection = KafkaConnection::open(&leader, Instant::now() + TIMEOUT).await?;
    let features = connection.api_versions().await?.features;
    let removed = find_removed(&context, &mut connection).await?;
    connection.close().await;
    let blocking = removed.iter().filter(|one| !is_released(one)).map(|one| one.node_id);
    let mut removed_controllers: Vec<NodeId> = blocking.take(UnfinishedChanges::MAX_NODES).collect();
    if may_release && !removed_controllers.is_empty() {
        // If Kafka rejects it, `doctor` leads to the command that shows the error.
        let found = release_controllers(&context, &leader).await.unwrap_or_default();
        removed_controllers.retain(|node_id| !found.released_ids.contains(node_id));
        for message in found.released {
            context.publisher.publish_info(Reason::RegistrationsReleased, &message);
        }
    }
    let wanted = context.inputs.as_ref().map(|inputs| inputs.cluster.metadata_version);
    Ok(UpgradeState { removed_controllers, is_unfinalized: is_unfinalized(&features, wanted) })
}

/// `wanted` is the level in the settings, where a person may have chosen a lower one than the release has.
fn is_unfinalized(features: &NodeFeatures, wanted: Option<MetadataVersion>) -> bool {
    let level =
        |levels: &BTreeMap<String, i16>| levels.get("metadata.version").copied().map(MetadataVersion::from_level);
    let levels = level(&features.finalized).zip(level(&features.supported));
    levels.is_some_and(|(finalized, supported)| finalized < supported && wanted.is_none_or(|wanted| finalized < wanted))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_that_the_settings_keep_is_not_reported() {
        let levels =
            |level: Option<i16>| level.map(|level| ("metadata.version".to_owned(), level)).into_iter().collect();
        for (finalized, supported, wanted, want) in [
            (Some(30), 33, Some(33), true),
            (Some(30), 33, None, true),
            (Some(30), 33, Some(30), false),
            (Some(30), 30, Some(33), false),
            // The leader has not applied any metadata yet.
            (None, 33, Some(33), false),
        ] {
            let features = NodeFeatures { supported: levels(Some(supported)), finalized: levels(finalized) };
            let found = is_unfinalized(&features, wanted.map(MetadataVersion::from_level));
            assert_eq!(found, want, "{finalized:?} {supported} {wanted:?}");
        }
    }
}
