//! Collects the clients and the revocations that the agents of a cluster report.
//!
//! This file does I/O.

use tokio::time::Instant;

use crate::agent_api::{AgentError, AgentTarget};
use crate::base::reporting::BoundedText;
use crate::base::{HasReason, error_chain};
use crate::clients::{ClusterClients, CoverageGap};
use crate::on_call::MAX_CONCURRENT;
use crate::operations::access::revocation_report::RevocationReport;
use crate::session::{ClusterSession, RESPONSE_TIMEOUT};
use crate::workloads::ClusterPod;
use crate::{agent_api, program};

/// A node that does not respond, or that cannot see its clients, has a gap in the result.
pub(crate) async fn collect_clients(session: &ClusterSession, pods: &[ClusterPod], orders_port: u16) -> ClusterClients {
    let fetch = |agent| async move { agent_api::fetch_clients(&agent, Instant::now() + RESPONSE_TIMEOUT).await };
    ClusterClients::merge(query_agents(session, pods, orders_port, fetch).await)
}

pub(crate) async fn collect_revocations(
    session: &ClusterSession,
    pods: &[ClusterPod],
    orders_port: u16,
) -> Vec<(BoundedText, Result<RevocationReport, CoverageGap>)> {
    let fetch = |agent| async move { agent_api::fetch_revocations(&agent, Instant::now() + RESPONSE_TIMEOUT).await };
    query_agents(session, pods, orders_port, fetch).await
}

/// Runs `query` with the orders port of each pod, concurrently. The results have the names and the order of the pods.
pub(crate) async fn query_agents<T, F>(
    session: &ClusterSession,
    pods: &[ClusterPod],
    orders_port: u16,
    query: impl Fn(AgentTarget) -> F,
) -> Vec<(BoundedText, Result<T, CoverageGap>)>
where
    T: Send + 'static,
    F: Future<Output = Result<T, AgentError>> + Send + 'static,
{
    let queries: Vec<F> = pods.iter().map(|pod| query(session.orders_port(pod, orders_port).address)).collect();
    let responses = program::run_concurrently(MAX_CONCURRENT, queries).await;
    let names = pods.iter().map(|pod| BoundedText::new(pod.name()));
    names.zip(responses.into_iter().map(|response| response.map_err(|error| gap_of(&error)))).collect()
}

fn gap_of(error: &AgentError) -> CoverageGap {
    let AgentError::Refused { reason, message, .. } = error else {
        return CoverageGap::new(error.reason(), error_chain(error));
    };
    CoverageGap { reason: reason.as_str().parse().unwrap_or(error.reason().into()), message: message.clone() }
}
