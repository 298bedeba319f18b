//! The cluster that a command names in its first argument.
//!
//! This file does I/O.

use std::time::Duration;

use clap::Args;
use serde::de::DeserializeOwned;

use crate::base::Reason;
use crate::base::reporting::pluralize;
use crate::kubernetes::{ApiClient, ApiError, ApiResource, ApiResult, is_dns_name};
use crate::on_call::parse_timeout;
use crate::program::{CommandError, CommandOutput, Exit};
use crate::session::{
    ClusterArgs, CommandAccess, CommandProgress, StepError, for_first_request, list_labelled_pods, sets_of_cluster,
    with_api,
};
use crate::workloads::{ClusterPod, StatefulSet};

#[derive(Debug, Args)]
pub(crate) struct NamedClusterArgs {
    /// The name of the cluster; with the chart, this is usually the release name
    #[arg(value_name = "CLUSTER", value_parser = parse_name)]
    name: String,
    /// How long to wait for each step
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = parse_timeout)]
    timeout: Duration,
}

pub(crate) struct NamedCluster {
    pub api: ApiClient,
    pub name: String,
    /// The kubectl flags for this context and namespace, each with a leading space.
    pub flags: String,
    pub progress: CommandProgress,
}

impl NamedClusterArgs {
    /// `verb` is the name of the command.
    pub(crate) fn run(
        &self,
        global: &ClusterArgs,
        verb: &str,
        work: impl AsyncFnOnce(&NamedCluster) -> Result<(), CommandError>,
    ) -> Result<CommandOutput, CommandError> {
        let name = self.name.clone();
        if let Some(other) = global.cluster.as_ref().filter(|other| **other != name) {
            let message = format!("the command names two clusters, {name} and {other}: remove --cluster");
            return Err(CommandError::new(Exit::Usage, Reason::ClusterNotFound, message));
        }
        with_api(global, CommandAccess::Change, async |api| {
            let progress = CommandProgress::new(format!("cannot {verb} {name}"), self.timeout, Reason::CommandTimedOut);
            let flags = global.kubeconfig.flags(api.namespace());
            work(&NamedCluster { api: for_first_request(&api), name, flags, progress }).await?;
            Ok(CommandOutput::default())
        })
    }
}

impl NamedCluster {
    /// It is an error if there is none.
    pub(crate) async fn stateful_sets(&self) -> Result<Vec<StatefulSet>, CommandError> {
        let sets = sets_of_cluster(&self.api, &self.name).await.map_err(|error| self.failure(&error))?;
        if sets.is_empty() {
            let message = format!(
                "namespace {} has no StatefulSet of a cluster {} that kraftlet configures; kubectl kraftlet status -A \
                 lists all clusters",
                self.api.namespace(),
                self.name
            );
            return Err(CommandError::new(Exit::Usage, Reason::ClusterNotFound, message));
        }
        Ok(sets)
    }

    pub(crate) async fn pods(&self) -> ApiResult<Vec<ClusterPod>> {
        let mut pods = list_labelled_pods(&self.api).await?;
        pods.retain(|pod| pod.metadata.labels.cluster.as_ref() == Some(&self.name));
        Ok(pods)
    }

    /// Fails if one of the `stopped` StatefulSets has replicas again, because it would keep creating pods.
    pub(crate) async fn wait_for_end_of_pods(&self, stopped: &[StatefulSet]) -> Result<(), CommandError> {
        let have_ended = async || {
            let pods = self.pods().await?;
            for set in stopped {
                self.check_still_stopped(&set.metadata.name).await?;
            }

            let names = Vec::from_iter(pods.iter().map(ClusterPod::name));
            if names.is_empty() { Ok(()) } else { Err(names.join(", ").into()) }
        };
        self.progress.retry_until("waiting for pods to terminate", have_ended).await
    }

    async fn check_still_stopped(&self, name: &str) -> Result<(), StepError> {
        let set: StatefulSet = match self.api.get(&ApiResource::STATEFUL_SETS.named(self.api.namespace(), name)?).await
        {
            Err(error) if error.is_not_found() => return Ok(()),
            read => read?,
        };
        if set.spec.replicas == 0 {
            return Ok(());
        }

        let replicas = pluralize(set.spec.replicas as usize, "replica");
        Err(self.progress.change_undone(&format!("StatefulSet {name} has {replicas} again")))
    }

    /// All objects of a kind in the namespace.
    pub(crate) async fn list<T: DeserializeOwned + Send>(&self, resource: ApiResource) -> ApiResult<Vec<T>> {
        self.api.list(&resource.in_namespace(self.api.namespace())?, "").await
    }

    pub(crate) fn failure(&self, error: &ApiError) -> CommandError {
        self.progress.api_failure(error)
    }

    pub(crate) fn command(&self, verb: &str) -> String {
        format!("kubectl kraftlet {verb} {}{}", self.name, self.flags)
    }
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    if is_dns_name(text) { Ok(text.to_owned()) } else { Err("expected the name of a cluster") }
}
