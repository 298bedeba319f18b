//! `kubectl kraftlet stop` and `start`: what the chart's value `stopped` does, for any manifests.
//!
//! This file does I/O.

use clap::Args;
use serde_json::{Value, json};

use crate::base::reporting::pluralize;
use crate::base::{Reason, Severity};
use crate::cluster::Pool;
use crate::kubernetes::{ApiResource, ApiResult, STOPPED_REPLICAS_ANNOTATION, deployment_tool_notes};
use crate::operations::life::named_cluster::{NamedCluster, NamedClusterArgs};
use crate::program::{CommandError, CommandOutput, Exit};
use crate::session::{ClusterArgs, FieldOwners, check_formed_mark};
use crate::state::StoredSettings;
use crate::workloads::{ClaimRetention, StatefulSet};

#[derive(Debug, Args)]
#[command(after_help = "Example:
  kubectl kraftlet stop events --namespace prod --confirm

Each StatefulSet is scaled to 0 replicas, and an annotation records its previous replica count. A tool that applies \
the manifests again will start the cluster, so if you use the chart, set its value stopped instead. If the command \
is interrupted, run it again.

Required permissions: list and delete pods; get configmaps; get, list and patch statefulsets.
Exit codes: 0 planned, or all pods have terminated; 1 may succeed if tried again; 2 manual action is required; 64 \
wrong usage.")]
pub(crate) struct KubectlStopArgs {
    #[command(flatten)]
    cluster: NamedClusterArgs,
    /// Stop the nodes, instead of listing them
    #[arg(long)]
    confirm: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "Example:
  kubectl kraftlet start events --namespace prod

Each StatefulSet is scaled back to its replica count from before the stop, including any replicas that an autoscaler \
had added.

Required permissions: list pods; get configmaps; get, list and patch statefulsets.
Exit codes: 0 all pods are ready; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
pub(crate) struct KubectlStartArgs {
    #[command(flatten)]
    cluster: NamedClusterArgs,
}

pub(crate) fn stop(global: &ClusterArgs, args: &KubectlStopArgs) -> Result<CommandOutput, CommandError> {
    args.cluster.run(global, "stop", async |cluster| {
        let sets = cluster.stateful_sets().await?;
        let running = Vec::from_iter(sets.iter().filter(|set| set.spec.replicas > 0));
        // If `init` has refused a pod because the cluster is not marked as formed, a stop is the way out. After a
        // reboot of its machine, such a pod has the phase Running (`getPhase` of the kubelet).
        let pods = cluster.pods().await.map_err(|error| cluster.failure(&error))?;
        let do_all_run = pods.iter().all(|pod| pod.is_kafka_running());
        for set in &running {
            // The webhook refuses each change of a pool that is being removed. No other pool may have stopped by then.
            let settings = StoredSettings::read(&cluster.api, set.config_map().unwrap_or_default()).await?;
            pool_of(set, settings.as_ref())?;
            check_disks_are_kept(cluster, set)?;
            if do_all_run && let Some(settings) = &settings {
                check_formed_mark(&cluster.api, &settings.cluster).await?;
            }
            let nodes = pluralize(set.spec.replicas as usize, "node");
            cluster.progress.print(&format!("StatefulSet {} has {nodes} to stop", set.metadata.name));
            warn_of_deployment_tools(cluster, set).await.map_err(|error| cluster.failure(&error))?;
        }
        if !args.confirm {
            let command = cluster.command("stop");
            cluster.progress.print(&format!("Nothing has been changed. To proceed:\n  {command} --confirm"));
            return Ok(());
        }
        for set in running {
            scale(cluster, set, 0, set.spec.replicas.to_string().into()).await?;
        }
        delete_pods(cluster).await.map_err(|error| cluster.failure(&error))?;
        cluster.wait_for_end_of_pods(&sets).await?;
        let command = cluster.command("start");
        cluster.progress.print(&format!("Cluster {} is stopped. To start it:\n  {command}", cluster.name));
        Ok(())
    })
}

pub(crate) fn start(global: &ClusterArgs, args: &KubectlStartArgs) -> Result<CommandOutput, CommandError> {
    args.cluster.run(global, "start", async |cluster| {
        let mut wanted = 0;
        for set in cluster.stateful_sets().await? {
            let settings = StoredSettings::read(&cluster.api, set.config_map().unwrap_or_default()).await?;
            if let Some(settings) = &settings {
                check_not_stopped_by_chart(settings)?;
                let is_removed = settings.cluster.pools.iter().all(|pool| pool.stateful_set != set.metadata.name);
                if is_removed && set.node_count() == 0 {
                    continue;
                }
            }

            let replicas = match set.node_count() {
                // It was scaled down by hand.
                0 => pool_of(&set, settings.as_ref())?.ordinals().len(),
                count => count as usize,
            };
            if set.spec.replicas == 0 {
                scale(cluster, &set, replicas, Value::Null).await?;
            }
            wanted += replicas;
        }
        let are_ready = async || {
            let pods = cluster.pods().await?;
            let ready = pods.iter().filter(|pod| pod.is_ready() && pod.metadata.deletion_timestamp.is_none()).count();
            if ready >= wanted { Ok(()) } else { Err(format!("{ready} of {wanted} are ready").into()) }
        };
        let doctor = format!("kubectl kraftlet doctor{} --cluster {}", cluster.flags, cluster.name);
        cluster
            .progress
            .retry_until("waiting for pods", are_ready)
            .await
            .map_err(|error| error.with_advice(&doctor))?;
        cluster.progress.print(&format!("All pods of cluster {} are ready.", cluster.name));
        Ok(())
    })
}

fn check_not_stopped_by_chart(settings: &StoredSettings) -> Result<(), CommandError> {
    if !settings.is_stopped {
        return Ok(());
    }
    let message = "the chart's value stopped is true, so the next change of any value would stop the cluster again; to \
                   start it, set stopped to false";
    Err(CommandError::new(Exit::ActionRequired, Reason::ClusterStopped, message))
}

/// The webhook refuses such a stop too, but it may be of an earlier release, or not installed.
fn check_disks_are_kept(cluster: &NamedCluster, set: &StatefulSet) -> Result<(), CommandError> {
    if set.claim_retention() == ClaimRetention::Retain {
        return Ok(());
    }
    let message = ClaimRetention::refusal_of_stop(&set.metadata.name, &cluster.flags);
    Err(CommandError::new(Exit::ActionRequired, Reason::ReplicasBelowSettings, message))
}

/// This is no refusal, because git may be out of reach in an emergency.
async fn warn_of_deployment_tools(cluster: &NamedCluster, set: &StatefulSet) -> ApiResult<()> {
    let path = ApiResource::STATEFUL_SETS.named(cluster.api.namespace(), &set.metadata.name)?;
    let object: Value = cluster.api.get(&path).await?;
    for note in deployment_tool_notes(&object) {
        cluster.progress.print(&Severity::Warning.label(format_args!("StatefulSet {note}")));
    }
    Ok(())
}

fn pool_of<'a>(set: &StatefulSet, settings: Option<&'a StoredSettings>) -> Result<&'a Pool, CommandError> {
    let name = &set.metadata.name;
    let config_map = set.config_map().unwrap_or_default();
    let pools = settings.map(|settings| &settings.cluster.pools);
    pools.into_iter().flatten().find(|pool| pool.stateful_set == *name).ok_or_else(|| {
        let message = format!(
            "ConfigMap {config_map} has no valid settings with the pool {name}; restore the settings, or complete \
             the removal of that StatefulSet"
        );
        CommandError::new(Exit::ActionRequired, Reason::SettingsMissing, message)
    })
}

/// If an autoscaler has just added a broker, the webhook checks this as a scale-down to `stopped_replicas`.
async fn scale(
    cluster: &NamedCluster,
    set: &StatefulSet,
    replicas: usize,
    stopped_replicas: Value,
) -> Result<(), CommandError> {
    let api = &cluster.api;
    let path = ApiResource::STATEFUL_SETS.named(api.namespace(), &set.metadata.name)?;
    let metadata = json!({"annotations": {STOPPED_REPLICAS_ANNOTATION: stopped_replicas}});
    let owners = FieldOwners::read(api, &path).await;
    let patched = api.patch(&path, &json!({"metadata": metadata, "spec": {"replicas": replicas}})).await;
    patched.map_err(|error| cluster.failure(&error))?;
    owners.restore(api, &path).await;
    Ok(())
}

/// With `OrderedReady`, Kubernetes would delete one pod after the other, and each node would wait for the one before it.
async fn delete_pods(cluster: &NamedCluster) -> ApiResult<()> {
    for pod in cluster.pods().await?.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
        match cluster.api.delete(&ApiResource::PODS.named(cluster.api.namespace(), pod.name())?, &json!({})).await {
            Err(error) if error.is_not_found() => {}
            deleted => deleted?,
        }
    }
    Ok(())
}
