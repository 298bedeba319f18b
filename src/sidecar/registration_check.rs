//! Looks for controllers that were removed and are still registered, while this node leads the quorum.
//!
//! If the agents change the voters, the registration is released as soon as its controller has stopped. Otherwise
//! `doctor` reports it.

use std::rc::Rc;
use std::time::Duration;

use tokio::task::spawn_local;

use crate::kafka::connection_error::ConnectionError;
use crate::kafka::describe_quorum::QuorumInfo;
use crate::kafka::endpoint::Endpoint;
use crate::kafka::node_id::NodeId;
use crate::reason::Reason;
use crate::sidecar::background_task::BackgroundTask;
use crate::sidecar::context::SidecarContext;
use crate::sidecar::removed_nodes::{blocking_controllers, release_controllers};

#[derive(Default)]
pub struct RegistrationCheck {
    task: BackgroundTask<Result<Vec<NodeId>, ConnectionError>>,
    was_rejected: bool,
    /// Those that may block an upgrade, as last observed.
    pub removed_controllers: Vec<NodeId>,
}

/// Nothing but the next upgrade depends on it.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Kafka logs each request that it rejects: before `metadata.version` 3.7, or without ALTER on the cluster.
const REJECTED_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

impl RegistrationCheck {
    /// `leader` has the response and the endpoint of this node's own controller, if that is the leader.
    pub async fn advance(&mut self, context: &Rc<SidecarContext>, leader: Option<(&QuorumInfo, &Endpoint)>) {
        if let Some(result) = self.task.take_result().await {
            self.was_rejected = result.as_ref().is_err_and(ConnectionError::is_rejection);
            self.removed_controllers = result.unwrap_or_default();
        }
        let Some((info, endpoint)) = leader else { return self.removed_controllers.clear() };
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
) -> Result<Vec<NodeId>, ConnectionError> {
    let found = blocking_controllers(&context, &leader).await?;
    if found.is_empty() || !may_release {
        return Ok(found);
    }
    // If Kafka rejects it, `doctor` leads to the command that shows the error.
    for message in release_controllers(&context, &leader).await.unwrap_or_default().released {
        context.publisher.publish_info(Reason::RegistrationsReleased, &message);
    }
    blocking_controllers(&context, &leader).await
}
