//! `kubectl kraftlet remove`: deletes the PVCs, kraftlet's stored state and the CA of a cluster that is uninstalled.
//!
//! This file does I/O.

use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::base::reporting::ShellQuoted;
use crate::base::{Reason, error_chain};
use crate::kubernetes::{
    ApiResource, ApiResult, CLUSTER_ANNOTATION, GUARD_LABEL, REPLACES_ANNOTATION, annotation, guard_of, object_name,
};
use crate::manifest;
use crate::on_call::{Cell, render_table};
use crate::operations::life::claim_owners;
use crate::operations::life::leftovers::{CaLocation, Leftovers};
use crate::operations::life::named_cluster::{NamedCluster, NamedClusterArgs};
use crate::program::{CommandError, CommandOutput, Exit};
use crate::session::{ClusterArgs, StepError, list_labelled_pods, sets_of_cluster};
use crate::workloads::StatefulSet;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  helm uninstall events --namespace prod
  kubectl kraftlet remove events --namespace prod             # only lists what remains
  kubectl kraftlet remove events --namespace prod --confirm

This cannot be undone. The command refuses to remove a cluster that is running or only stopped. It also works after \
the namespace was deleted. If it is interrupted, run it again. When it removes the last cluster of a namespace, it \
also removes the label kraftlet.dev/guard-evictions=true, or prints the command to do so.

Required permissions: list pods, statefulsets and persistentvolumeclaims; get and list configmaps and secrets, \
including the secrets in the namespace of the CAs; with --confirm also patch configmaps and secrets, and delete what \
is listed.
Exit codes: 0 listed, or removed; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
pub(crate) struct KubectlRemoveArgs {
    #[command(flatten)]
    cluster: NamedClusterArgs,
    /// Delete what is listed
    #[arg(long)]
    confirm: bool,
    /// The namespace of the CAs; the default is the namespace that the signer has published, or else kraftlet-ca
    #[arg(long, value_name = "NAMESPACE")]
    ca_namespace: Option<String>,
}

/// A signer that has read the CA just before its deletion publishes the trust anchors once more, within milliseconds.
const SIGNER_DELAY: Duration = Duration::from_secs(1);

/// The garbage collector needs less than a second, unless it has a long queue.
const COLLECTOR_SECONDS: usize = 10;

pub(crate) fn remove(global: &ClusterArgs, args: &KubectlRemoveArgs) -> Result<CommandOutput, CommandError> {
    let mut notes = Vec::new();
    let result = args.cluster.run(global, "remove", async |cluster| {
        let NamedCluster { name, progress, .. } = cluster;
        let ca =
            CaLocation::find(cluster, args.ca_namespace.as_deref()).await.map_err(|error| cluster.failure(&error))?;
        await_garbage_collector(cluster).await.map_err(|error| cluster.failure(&error))?;
        let found = progress.retry_until("reading", async || find_unused(cluster, &ca).await).await?;
        print_list(cluster, &found);
        let command = format!("{}{} --confirm", cluster.command("remove"), ca.flag());
        if found.all().next().is_none() {
            progress.print(&format!(
                "Found nothing to delete for cluster {name} in namespace {}.",
                cluster.api.namespace()
            ));
        } else if args.confirm {
            notes.push(format!("to continue: {command}"));
            cluster.wait_for_end_of_pods(&[]).await?;
            progress.retry_until("waiting for the deletion", async || delete_all(cluster, &ca).await).await?;
            let exception = if found.doubtful_claims.is_empty() { "" } else { ", except for the PVCs that are kept" };
            progress.print(&format!("Cluster {name} is removed{exception}."));
        } else {
            progress
                .print(&format!("Nothing has been changed. To delete all this, which cannot be undone:\n  {command}"));
        }
        if args.confirm
            && let Err(error) = remove_guard(cluster).await
        {
            progress.print(&format!(
                "The label {GUARD_LABEL} was not removed: {}\nUnless the namespace has another cluster, run:\n  \
                 kubectl label namespace {} {GUARD_LABEL}-{}",
                error_chain(&error),
                cluster.api.namespace(),
                cluster.flags
            ));
        }
        Ok(())
    });
    result.map_err(|error| error.with_notes(notes))
}

/// `helm uninstall` returns a moment before Kubernetes deletes the pods of its StatefulSets.
async fn await_garbage_collector(cluster: &NamedCluster) -> ApiResult<()> {
    for _ in 0..COLLECTOR_SECONDS {
        let sets: Vec<StatefulSet> = cluster.list(ApiResource::STATEFUL_SETS).await?;
        let pods = cluster.pods().await?;
        let mut owners =
            pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()).filter_map(|pod| pod.stateful_set());
        if owners.all(|owner| sets.iter().any(|set| set.metadata.name == owner.name)) {
            break;
        }
        sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

fn print_list(cluster: &NamedCluster, found: &Leftovers) {
    let NamedCluster { name, flags, progress, .. } = cluster;
    let rows = Vec::from_iter(found.all().map(|one| [Cell::plain(&one.title), Cell::plain(one.content)]));
    if !rows.is_empty() {
        progress.print(&render_table(["TO DELETE", "CONTENT"], &rows));
    }
    if !found.doubtful_claims.is_empty() {
        progress.print(&format!(
            "Kept, because their labels do not match cluster {name}: {}",
            found.doubtful_claims.join(", ")
        ));
    }
    if !found.doubtful_claims.is_empty() || (found.claims.is_empty() && !rows.is_empty()) {
        progress.print(&format!("To include a PVC: kubectl label pvc CLAIM {CLUSTER_ANNOTATION}={name}{flags}"));
    }
    if !found.claims.is_empty() {
        progress.print("A volume with the reclaim policy Retain keeps its data after its PVC is deleted.");
    }
    if !found.unchecked.is_empty() {
        progress.print(&format!("Not checked, for lack of permission: {}", found.unchecked.join(", ")));
    }
}

/// Each attempt repeats the checks, because a deployment tool may install the cluster again at any time.
async fn delete_all(cluster: &NamedCluster, ca: &CaLocation) -> Result<(), StepError> {
    for leftover in find_unused(cluster, ca).await?.all() {
        leftover.delete(&cluster.api).await?;
    }
    sleep(SIGNER_DELAY).await;
    let remaining = Leftovers::find(cluster, ca).await?;
    let titles = Vec::from_iter(remaining.all().map(|leftover| leftover.title.as_str()));
    if titles.is_empty() { Ok(()) } else { Err(titles.join(", ").into()) }
}

/// After the last cluster, the evictions in its namespace no longer depend on the webhook. Another value than the webhook's
/// is a person's choice, and stays.
async fn remove_guard(cluster: &NamedCluster) -> ApiResult<()> {
    let NamedCluster { api, progress, .. } = cluster;
    let sets: Vec<StatefulSet> = cluster.list(ApiResource::STATEFUL_SETS).await?;
    let has_set = sets.iter().any(|set| set.config_map().is_some() && set.metadata.deletion_timestamp.is_none());
    if has_set || list_labelled_pods(api).await?.iter().any(|pod| pod.has_agent()) {
        return Ok(());
    }

    let path = ApiResource::NAMESPACES.cluster_scoped(api.namespace())?;
    let namespace: Value = api.find(&path).await?.unwrap_or_default();
    if guard_of(&namespace) == Some("true") {
        api.patch(&path, &json!({"metadata": {"labels": {GUARD_LABEL: null}}})).await?;
        progress.print(&format!(
            "Namespace {} has no other cluster, so its label {GUARD_LABEL} is removed.",
            api.namespace()
        ));
    }
    Ok(())
}

async fn find_unused(cluster: &NamedCluster, ca: &CaLocation) -> Result<Leftovers, StepError> {
    let refusal =
        |message| StepError::Failed(CommandError::new(Exit::ActionRequired, Reason::ClusterStillInstalled, message));
    if let Some(message) = describe_installation(cluster).await? {
        return Err(refusal(message));
    }
    let mut found = Leftovers::find(cluster, ca).await?;
    let mut sets: Vec<StatefulSet> = cluster.list(ApiResource::STATEFUL_SETS).await?;
    sets.retain(|set| set.metadata.deletion_timestamp.is_none());
    let pods: Vec<Value> = cluster.list(ApiResource::PODS).await?;
    for claim in &found.claims {
        if let Some(user) = claim_owners::user_of(&claim.name, &sets, &pods) {
            return Err(refusal(format!("{user} uses the PVC {}; delete it first", claim.name)));
        }
    }
    found.doubtful_claims.retain(|claim| claim_owners::user_of(claim, &sets, &pods).is_none());
    Ok(found)
}

/// What shows that the cluster is not uninstalled, and how to do that.
async fn describe_installation(cluster: &NamedCluster) -> ApiResult<Option<String>> {
    let NamedCluster { api, name, flags, .. } = cluster;
    let mut sets = sets_of_cluster(api, name).await?;
    sets.retain(|set| set.metadata.deletion_timestamp.is_none());
    let mut pods = cluster.pods().await?;
    pods.retain(|pod| pod.metadata.deletion_timestamp.is_none());
    let mut settings: Vec<Value> = cluster.list(ApiResource::CONFIG_MAPS).await?;
    settings.retain(|map| manifest::parse_settings(map).is_ok_and(|found| found.name == *name));
    // Helm does not uninstall the ConfigMap of an interrupted hook.
    settings.retain(|map| annotation(map, REPLACES_ANNOTATION).is_none());
    let mut objects = Vec::from_iter(sets.iter().map(|set| format!("statefulset/{}", set.metadata.name)));
    if sets.is_empty() {
        objects.extend(pods.iter().map(|pod| format!("pod/{}", pod.name())));
    }
    objects.extend(settings.iter().map(|map| format!("configmap/{}", object_name(map))));
    if objects.is_empty() {
        return Ok(None);
    }
    let is_stopped = pods.is_empty() && !sets.is_empty() && sets.iter().all(|set| set.spec.replicas == 0);
    let state = if is_stopped { "is only stopped" } else { "is still installed" };
    let step = match settings.iter().find_map(|map| annotation(map, "meta.helm.sh/release-name")) {
        Some(release) => {
            format!("helm uninstall {}{}", ShellQuoted(release), for_helm(flags))
        }
        None => format!("kubectl delete {}{flags}", objects.join(" ")),
    };
    Ok(Some(format!("cluster {name} {state}; first remove it from git if it is there, or run `{step}`")))
}

fn for_helm(kubectl_flags: &str) -> String {
    kubectl_flags.replace(" --context ", " --kube-context ").replace(" --as ", " --kube-as-user ")
}
