//! `kubectl kraftlet status --all-namespaces`: one row for each cluster.
//!
//! This file does I/O.

use std::time::SystemTime;

use serde_json::{Value as Json, json};

use crate::agent_api::health_label;
use crate::base::Reason;
use crate::health::NodeHealth;
use crate::on_call::{Cell, StatusView, span};
use crate::program::{CommandError, CommandOutput, OutputFormat, RED};
use crate::session::{ClusterSession, MAX_CONCURRENT_CLUSTERS};
use crate::{on_call, program};

struct ClusterSummary {
    session: ClusterSession,
    status: StatusView,
    health: NodeHealth,
    /// Why the cluster is not healthy.
    reason: Option<Reason>,
}

const STOPPED: &str = "stopped";

pub(crate) async fn show(sessions: Vec<ClusterSession>, output: OutputFormat) -> CommandOutput {
    let queries = sessions.into_iter().map(ClusterSummary::fetch);
    let clusters = program::run_concurrently(MAX_CONCURRENT_CLUSTERS, queries).await;
    let header = ["NAMESPACE", "CLUSTER", "STATUS", "PODS", "HEALTHY", "QUORUM", "FIRST EXPIRY", "REASON"];
    let table = || on_call::render_table(header, &clusters.iter().map(ClusterSummary::row).collect::<Vec<_>>());
    let json = || json!({"clusters": clusters.iter().map(ClusterSummary::json).collect::<Json>()});
    CommandOutput { text: output.render(table, json), exit_error: exit_error(&clusters) }
}

fn exit_error(clusters: &[ClusterSummary]) -> Option<CommandError> {
    let failed: Vec<&ClusterSummary> =
        clusters.iter().filter(|one| !one.health.is_healthy() && !one.status.is_stopped).collect();
    let ClusterSummary { session: first, health, .. } = failed.iter().rev().max_by_key(|one| one.health)?;
    let message = format!("{} of {} clusters are not known to be healthy", failed.len(), clusters.len());
    let command = format!("kubectl kraftlet doctor{} --cluster {}", first.flags, first.cluster);
    Some(CommandError::new(on_call::exit_for(*health), health.error_reason(), message).with_advice(&command))
}

impl ClusterSummary {
    async fn fetch(session: ClusterSession) -> Self {
        if session.is_stopped() {
            return Self {
                session,
                status: StatusView::of_stopped_cluster(),
                health: NodeHealth::Unknown,
                reason: None,
            };
        }
        let missing = Some(session.missing_pods(&session.pods).await);
        let responses = session.fetch_statuses(&session.pods).await;
        let status = StatusView { responses, missing, is_stopped: false, now: SystemTime::now() };
        let (health, failure) = status.evaluate();
        Self { session, status, health, reason: failure.map(|failure| failure.reason()) }
    }

    fn row(&self) -> [Cell; 8] {
        let (nodes, now) = (self.status.snapshots(), self.status.now);
        let label = health_label(self.health);
        let healthy = nodes.iter().filter(|node| node.health(now).is_healthy()).count();
        let quorums = nodes.iter().filter_map(|node| node.quorum.as_ref());
        let quorum = quorums.max_by_key(|one| (one.epoch, one.leader_responded_at)).map(|one| one.state);
        let leaves = nodes.iter().flat_map(|node| &node.channels).filter_map(|channel| channel.leaf?.not_after);
        let expiry = match leaves.min().map(|at| at.duration_since(now)) {
            Some(Err(_)) => Cell::styled("expired", RED),
            left => Cell::optional(left.and_then(Result::ok).map(span)),
        };
        let conditions = nodes.iter().flat_map(|node| {
            node.conditions.iter().filter(|condition| self.reason.is_none() || condition.affects_service(node.taken_at))
        });
        let condition = conditions.min_by_key(|condition| condition.deadline);
        let reason = condition.map(|one| one.reason.as_str()).or(self.reason.map(Reason::name));
        [
            Cell::plain(self.session.api.namespace()),
            Cell::plain(&self.session.cluster),
            if self.status.is_stopped { Cell::plain(STOPPED) } else { Cell::status(label.1, label) },
            Cell::plain(self.session.pods.len()),
            Cell::plain(healthy),
            Cell::optional(quorum),
            expiry,
            Cell::optional(reason),
        ]
    }

    fn json(&self) -> Json {
        json!({
            "namespace": self.session.api.namespace(),
            "name": self.session.cluster,
            "verdict": if self.status.is_stopped { STOPPED } else { self.health.name() },
            "status": self.status.json(),
        })
    }
}
