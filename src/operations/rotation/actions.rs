//! Performs the actions of a CA rotation: the orders to the signer, to the nodes, and to the sidecars of applications.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::agent_api::OrderKind;
use crate::base::{Reason, error_chain};
use crate::on_call::{CommandWait, MAX_CONCURRENT, SelectedAgent};
use crate::operations::access;
use crate::operations::rotation::observer::ObservedRotation;
use crate::operations::rotation::secrets::CaSecrets;
use crate::operations::rotation::stage::RotationAction;
use crate::program::CommandError;
use crate::session::{ClusterSession, CommandProgress};
use crate::workloads::ClusterPod;
use crate::{on_call, program};

pub(crate) struct RotationActor<'a> {
    pub session: &'a ClusterSession,
    pub progress: &'a CommandProgress,
    pub secrets: &'a CaSecrets<'a>,
    pub orders_port: u16,
    /// Whether the command has `--lock-out`.
    pub locks_out: bool,
    pub observed: &'a ObservedRotation,
}

/// As for `kubectl kraftlet renew`. The limit of the whole rotation may end an order earlier.
const ORDER_TIMEOUT: Duration = Duration::from_secs(120);

impl RotationActor<'_> {
    /// Returns false if the cluster has changed since it was observed, so that some actions may not be done.
    pub(crate) async fn perform(&self, actions: &[RotationAction]) -> Result<bool, CommandError> {
        let (is_done, ()) = tokio::join!(self.order_nodes(actions), self.refresh_applications(actions));
        Ok(is_done? && self.order_signer(actions).await?)
    }

    async fn order_signer(&self, actions: &[RotationAction]) -> Result<bool, CommandError> {
        for action in actions {
            let RotationAction::Signer(order) = action else { continue };
            self.announce(action);
            match self.secrets.patch(&self.observed.secret, &order.patch(&self.observed.secret, self.locks_out)).await {
                Err(error) if error.is_conflict() => return Ok(false),
                patched => patched.map_err(|error| self.progress.api_failure(&error))?,
            }
        }
        Ok(true)
    }

    /// A pod holds the stage until it has the files, or is gone. So a failure is only printed.
    async fn refresh_applications(&self, actions: &[RotationAction]) {
        let mut pods = Vec::new();
        for action in actions {
            let RotationAction::Refresh { pod } = action else { continue };
            self.announce(action);
            pods.push(pod.as_str());
        }
        for (pod, result) in pods.iter().zip(access::order_refresh(self.session, &pods).await) {
            if let Err(error) = result {
                self.progress.print(&format!("  {pod}: {}", error_chain(&error)));
            }
        }
    }

    /// One node goes first, so that a failure affects only that one.
    async fn order_nodes(&self, actions: &[RotationAction]) -> Result<bool, CommandError> {
        let mut by_pod: BTreeMap<&str, Vec<&RotationAction>> = BTreeMap::new();
        for action in actions {
            let Some((pod, _)) = action.node_order() else { continue };
            by_pod.entry(pod).or_default().push(action);
        }
        let nodes = Vec::from_iter(self.observed.pods.iter().filter_map(|pod| Some((pod, by_pod.remove(pod.name())?))));
        let (first, others) = nodes.split_at(nodes.len().min(1));
        Ok(self.order_at_once(first).await? && self.order_at_once(others).await?)
    }

    async fn order_at_once(&self, nodes: &[(&ClusterPod, Vec<&RotationAction>)]) -> Result<bool, CommandError> {
        let mut tasks = Vec::new();
        for (pod, actions) in nodes {
            actions.iter().for_each(|action| self.announce(action));
            let orders = actions.iter().filter_map(|action| action.node_order()).map(|(_, order)| order).collect();
            tasks.push(order_node(self.session.orders_port(pod, self.orders_port), orders, self.progress.wait.clone()));
        }
        let failures = program::run_concurrently(MAX_CONCURRENT, tasks).await.into_iter().filter_map(Result::err);
        let failures = Vec::from_iter(failures);
        let is_reported_by_agent = failures.iter().any(|failure| failure.reason() == Reason::OrderFailed);
        let Some(failure) = failures.into_iter().reduce(CommandError::combine) else { return Ok(true) };
        if is_reported_by_agent || !self.has_pod_stopped().await {
            return Err(failure);
        }
        self.progress.print(&format!("  interrupted by a pod that has stopped: {}", failure.message()));
        Ok(false)
    }

    /// Whether a pod was replaced since the observation, or is no longer ready.
    async fn has_pod_stopped(&self) -> bool {
        let Ok(present) = self.session.list_pods().await else { return false };
        let is_unchanged = |before: &ClusterPod| {
            present.iter().any(|pod| pod.metadata.uid == before.metadata.uid && pod.not_ready_reason().is_none())
        };
        !self.observed.pods.iter().all(is_unchanged)
    }

    fn announce(&self, action: &RotationAction) {
        self.progress.print(&format!("  {action}"));
    }
}

async fn order_node(agent: SelectedAgent, orders: Vec<OrderKind>, wait: CommandWait) -> Result<(), CommandError> {
    for order in orders {
        let number = on_call::send(&agent, &order).await?;
        on_call::wait_until_done(&agent, number, ORDER_TIMEOUT, &wait).await?;
    }
    Ok(())
}
