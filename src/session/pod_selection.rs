//! The arguments that select some pods of a cluster, as in kubectl: by name, or by label.
//!
//! This file does I/O.

use clap::Args;

use crate::base::Reason;
use crate::kubernetes::ApiResource;
use crate::on_call::SelectedAgent;
use crate::program::{CommandError, Exit};
use crate::session::cluster_session::{ClusterSession, OrdersPortArgs};
use crate::session::object_name::ObjectName;
use crate::workloads::ClusterPod;

#[derive(Debug, Clone, Args)]
#[group(multiple = false)]
pub(crate) struct PodSelectionArgs {
    /// The pods, each as NAME or pod/NAME; statefulset/NAME selects all its pods
    #[arg(value_name = "POD")]
    names: Vec<ObjectName>,
    /// The pods with these labels, for example role=broker
    #[arg(short = 'l', long, value_name = "LABELS", value_parser = parse_selector)]
    selector: Option<String>,
}

impl PodSelectionArgs {
    pub(crate) fn is_empty(&self) -> bool {
        self.names.is_empty() && self.selector.is_none()
    }

    /// The selected pods in the order of the cluster, or all pods if no argument selects any. It is an error if a name
    /// or the selector matches no pod of the cluster.
    pub(crate) async fn select<'a>(&self, session: &'a ClusterSession) -> Result<Vec<&'a ClusterPod>, CommandError> {
        let Some(selector) = &self.selector else { return session.pods_named(&self.names) };
        let failure = |error| session.access.api_failure(&format!("cannot list pods with {selector:?}"), &error);
        let path = ApiResource::PODS.in_namespace(session.api.namespace()).map_err(failure)?;
        let labelled: Vec<ClusterPod> = session.api.list(&path, selector).await.map_err(failure)?;
        let is_labelled = |pod: &&ClusterPod| labelled.iter().any(|one| one.name() == pod.name());
        let pods: Vec<_> = session.pods.iter().filter(is_labelled).collect();
        if pods.is_empty() {
            let message = format!("cluster {} has no pod with the labels {selector:?}", session.cluster);
            return Err(CommandError::new(Exit::Usage, Reason::PodNotFound, message));
        }
        Ok(pods)
    }

    /// The agents of the selected pods, at the port that accepts orders.
    pub(crate) async fn orders_ports(
        &self,
        session: &ClusterSession,
        orders: &OrdersPortArgs,
    ) -> Result<Vec<SelectedAgent>, CommandError> {
        Ok(self.select(session).await?.into_iter().map(|pod| session.orders_port(pod, orders.port)).collect())
    }
}

/// For the API server, an empty selector matches all pods.
fn parse_selector(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() { Err("expected labels such as role=broker") } else { Ok(text.to_owned()) }
}
