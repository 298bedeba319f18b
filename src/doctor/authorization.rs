//! Checks whether the authorizer of each controller accepts the principal of the checked nodes.
//!
//! This file does I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::base::{Reason, error_chain};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, NextCommand};
use crate::doctor::node_files::NodeFiles;
use crate::kafka::Endpoint;
use crate::on_call::MAX_CONCURRENT;
use crate::{kafka, program};

/// As for a round of queries to the quorum.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// A finding for each denied request. Each controller has its own `super.users`, so all are queried. The check of the
/// quorum reports those that do not respond.
pub(crate) async fn denied_requests(node_files: &[NodeFiles<'_>]) -> Vec<DoctorFinding> {
    let mut queries = Vec::new();
    for local in node_files {
        let controllers = local.controller_endpoints().into_iter();
        queries.extend(controllers.map(|controller| denied_request(local.pod.clone(), controller.endpoint)));
    }
    program::run_concurrently(MAX_CONCURRENT, queries).await.into_iter().flatten().collect()
}

async fn denied_request(pod: String, endpoint: Endpoint) -> Option<DoctorFinding> {
    let error = kafka::describe_quorum(&endpoint, Instant::now() + QUERY_TIMEOUT).await.err()?;
    if !error.is_denial() {
        return None;
    }
    let principal = CheckedObject::of_pod(DoctorArea::Kafka, &pod, "principal");
    let finding = if endpoint.login.is_some() {
        principal.critical(
            Reason::AgentPrincipalDenied,
            "a controller denies the user of agent.sasl; make that user a super user",
        )
    } else {
        let cause = "a controller denies the principal that Kafka and its agent use on this node; make the principal a \
                     super user, because Kafka also needs the ACL ClusterAction on the cluster";
        principal.critical(Reason::NodePrincipalDenied, cause)
    };
    Some(finding.with_evidence(error_chain(&error)).with_next(NextCommand::Explain))
}
