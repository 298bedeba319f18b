//! `kubectl kraftlet drain`: the first half of `scale`. It empties the last pods of a StatefulSet and leaves them running,
//! so that a person or a GitOps tool can remove them.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use clap::Args;

use crate::base::Reason;
use crate::cluster::{Pool, REQUEST_LIFETIME};
use crate::kubernetes::PodName;
use crate::on_call::{parse_timeout, span};
use crate::operations::membership::commands::scale::{PoolScaling, read_settings};
use crate::program::{CommandError, Exit};
use crate::session::{ClusterArgs, CommandAccess, ObjectName, with_cluster};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet drain --namespace prod events-broker-3 events-broker-4
  kubectl scale statefulset --namespace prod events-broker --replicas 3

The command lowers replicas in the settings, and waits until the nodes have no replicas and no votes left. It does \
not change the StatefulSet; kubectl kraftlet scale does both. After Ctrl-C, run it again. To keep the nodes, run \
kubectl kraftlet scale with the current number of pods. Optional brokers (maxReplicas) are drained without a change \
to the settings, and their drain stops two minutes after the command exits.

Required permissions: list pods; get and create pods/portforward; get and patch configmaps; get statefulsets/scale.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
pub(crate) struct KubectlDrainArgs {
    /// The pods to drain, which must be the last pods of one StatefulSet
    #[arg(value_name = "POD", required = true)]
    pods: Vec<ObjectName>,
    /// How long to wait for the drain
    #[arg(long, value_name = "TIME", default_value = "6h", value_parser = parse_timeout)]
    timeout: Duration,
}

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlDrainArgs) -> Result<(), CommandError> {
    with_cluster(cluster, CommandAccess::Change, async |session| {
        let named = session.pods_named(&args.pods)?;
        let pods: BTreeSet<PodName> = named.iter().filter_map(|pod| pod.name().parse().ok()).collect();
        let not_last = || {
            let message = "a StatefulSet removes only its last pods: list all pods from one ordinal up to the highest";
            CommandError::new(Exit::Usage, Reason::DrainedPodsNotLast, message)
        };
        let (first, flags) = (pods.first().ok_or_else(not_last)?, session.flags.clone());
        let (name, settings) = (first.stateful_set(), read_settings(&session).await?);
        let pool = settings.cluster.pools.iter().find(|pool| pool.stateful_set == name);
        let Range { start, end } = pool.map_or(0..0, Pool::ordinals);
        let replicas = first.ordinal().saturating_sub(start);
        let scaling = PoolScaling::plan(session, settings, Some(name), replicas, args.timeout)?;
        let present = scaling.present_replicas().await?;
        let last = (first.ordinal()..start.saturating_add(present)).map(|ordinal| PodName::new(name, ordinal));
        if !last.eq(pods.iter().cloned()) {
            return Err(not_last());
        }
        // With fewer replicas in the settings, more pods are being drained already.
        if first.ordinal() < end {
            scaling.change_settings(false).await?;
        }
        scaling.progress.retry_until("draining", async || scaling.check_drained(present).await).await?;
        pods.iter().for_each(|pod| scaling.progress.print(&format!("{pod}: has no replicas and no vote")));
        // Afterwards, optional brokers are members again.
        let limit = scaling.pool.has_optional_brokers().then(|| format!(" within {}", span(REQUEST_LIFETIME)));
        let command = format!("kubectl scale statefulset {name}{flags} --replicas {replicas}");
        scaling.progress.print(&format!("to remove the pods, run{}: {command}", limit.unwrap_or_default()));
        Ok(())
    })
}
