//! `kubectl kraftlet scale`: changes the number of nodes of a pool, first in the settings and then in its StatefulSet.
//!
//! The agents move the replicas and change the voters; this command waits for them. Each step is skipped if it is done,
//! so the same command continues after an interruption.
//!
//! This file does I/O.

use std::time::Duration;

use clap::Args;
use serde::Deserialize;
use serde_json::json;
use tokio::time::Instant;

use crate::agent_api;
use crate::base::{HasReason, Reason, ReportedError, error_chain};
use crate::cluster::Pool;
use crate::kubernetes::{ApiError, ApiResource, ObjectMeta, PodName, ResourcePath};
use crate::on_call::{parse_timeout, span};
use crate::operations::membership::commands::rebalance::rebalance;
use crate::operations::membership::scaling;
use crate::operations::membership::scaling::ScalePlan;
use crate::program::{CommandError, Exit};
use crate::session::{
    ClusterArgs, ClusterSession, CommandAccess, CommandProgress, FieldOwners, ObjectName, RESPONSE_TIMEOUT,
    SettingsConfigMap, StepError, with_cluster,
};
use crate::workloads::ClusterPod;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet scale --namespace prod --replicas 5 --rebalance
  kubectl kraftlet scale --namespace prod events-broker --replicas 3 --dry-run

The command changes replicas in the settings and in the StatefulSet. If you keep them in git, change them there too. \
Within the maxReplicas of a pool, the settings do not change. Pods are removed only when their nodes have no \
replicas and no votes left. Controllers need a dynamic quorum. After Ctrl-C, run the command again to finish. In the \
meantime the agents continue their work, but stop draining optional brokers. To keep nodes that were about to be \
removed, run the command with the previous number of replicas.

Required permissions: list pods; get and create pods/portforward; get and patch configmaps and statefulsets/scale; \
with Helm 4, also get and patch statefulsets.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
pub(crate) struct KubectlScaleArgs {
    /// The StatefulSet; needed if the cluster has several
    #[arg(value_name = "STATEFULSET", value_parser = ObjectName::parse_stateful_set)]
    stateful_set: Option<String>,
    /// The new number of pods
    #[arg(long, value_name = "COUNT")]
    replicas: u32,
    /// Afterwards, move replicas to the brokers of this StatefulSet until each has its share
    #[arg(long)]
    rebalance: bool,
    /// Only print what would be changed
    #[arg(long)]
    dry_run: bool,
    /// How long to wait for each step, such as the drain of all pods to remove
    #[arg(long, value_name = "TIME", default_value = "6h", value_parser = parse_timeout)]
    timeout: Duration,
}

/// The subresource `scale` of a StatefulSet.
#[derive(Default, Deserialize)]
#[serde(default)]
struct StatefulSetScale {
    metadata: ObjectMeta,
    spec: StatefulSetScaleSpec,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct StatefulSetScaleSpec {
    replicas: u32,
}

/// The steps of a change, which `kubectl kraftlet drain` shares.
pub(crate) struct PoolScaling {
    session: ClusterSession,
    pub progress: CommandProgress,
    settings: SettingsConfigMap,
    /// The new text of the settings, if they change.
    new_settings: Option<String>,
    /// With the new number of replicas.
    pub pool: Pool,
    replicas: u32,
}

const IF_NEVER_RUN: &str = "if the node has never run, annotate the StatefulSet with \
    kraftlet.dev/accept=NodeNotDrained, and use kubectl scale";

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlScaleArgs) -> Result<(), CommandError> {
    with_cluster(cluster, CommandAccess::Change, async |session| {
        let settings = read_settings(&session).await?;
        let name = args.stateful_set.as_deref();
        PoolScaling::plan(session, settings, name, args.replicas, args.timeout)?.run(args).await
    })
}

pub(crate) async fn read_settings(session: &ClusterSession) -> Result<SettingsConfigMap, CommandError> {
    let no_pod = || CommandError::new(Exit::Usage, Reason::ClusterNotFound, "the cluster has no pod");
    SettingsConfigMap::read(session, session.pods.first().ok_or_else(no_pod)?).await
}

fn refusal_error(refusal: ReportedError) -> CommandError {
    match refusal.reason() {
        Reason::StatefulSetUnknown | Reason::SettingsInvalid => CommandError::invalid_input(refusal),
        _ => refusal.into(),
    }
}

impl PoolScaling {
    /// `timeout` is for each step.
    pub(crate) fn plan(
        session: ClusterSession,
        settings: SettingsConfigMap,
        stateful_set: Option<&str>,
        replicas: u32,
        timeout: Duration,
    ) -> Result<Self, CommandError> {
        let ScalePlan { pool, settings: new_settings } =
            scaling::plan(&settings.cluster, &settings.text, stateful_set, replicas).map_err(refusal_error)?;
        let operation = format!("cannot scale StatefulSet {}", pool.stateful_set);
        let progress = CommandProgress::new(operation, timeout, Reason::ScaleTimedOut);
        Ok(Self { session, progress, settings, new_settings, pool, replicas })
    }

    async fn run(&self, args: &KubectlScaleArgs) -> Result<(), CommandError> {
        let (Self { session, progress, settings, pool, replicas, .. }, begun) = (self, Instant::now());
        let (name, note) = (&pool.stateful_set, if args.dry_run { " (dry run)" } else { "" });
        // Before any change, because the StatefulSet or the permission may be missing.
        let before = self.present_replicas().await?;
        self.change_settings(args.dry_run).await?;
        if before != *replicas {
            if !args.dry_run {
                progress.retry_until(&format!("{name} cannot be scaled yet"), async || self.scale().await).await?;
            }
            progress.print(&format!("StatefulSet {name}: scaled from {before} to {replicas} replicas{note}"));
        }
        if args.dry_run {
            return Ok(());
        }
        let pods =
            progress.retry_until(&format!("waiting for the pods of {name}"), async || self.check_pods().await).await?;
        for pod in pods.iter().filter(|_| args.rebalance && pool.roles.is_broker()) {
            rebalance(&session.orders_port(pod, settings.cluster.agent.orders_port), progress).await?;
        }
        progress.print(&format!("{name} has {replicas} ready pods after {}", span(begun.elapsed())));
        Ok(())
    }

    /// Those of the StatefulSet.
    pub(crate) async fn present_replicas(&self) -> Result<u32, CommandError> {
        Ok(self.read_scale().await.map_err(|error| self.progress.api_failure(&error))?.spec.replicas)
    }

    pub(crate) async fn change_settings(&self, is_dry_run: bool) -> Result<(), CommandError> {
        let Self { session, progress, settings, pool, replicas, new_settings } = self;
        let Some(text) = new_settings else { return Ok(()) };
        if !is_dry_run {
            settings.replace(session, text).await.map_err(|error| progress.api_failure(&error))?;
        }
        let (name, note) = (&pool.stateful_set, if is_dry_run { " (dry run)" } else { "" });
        progress.print(&format!("ConfigMap {}: pool {name} has {replicas} replicas{note}", settings.name));
        Ok(())
    }

    /// Checks that every pod is safe to remove that a StatefulSet with `present` replicas would lose.
    pub(crate) async fn check_drained(&self, present: u32) -> Result<(), StepError> {
        self.check_settings_are_kept().await?;

        let (pods, kept, mut result) = (self.session.list_pods().await?, self.pool.ordinals(), Ok(()));
        for ordinal in kept.end..kept.start.saturating_add(present) {
            let name = PodName::new(&self.pool.stateful_set, ordinal).to_string();
            let running = find_pod(&pods, &name).and_then(|pod| pod.read_port().map(|_| pod));
            // Also after a pod that is not drained, because the request starts the drain of an optional broker.
            let verdict = match running {
                Ok(pod) => self.check_safe_to_remove(pod).await,
                Err(cause) => Err(format!("{cause}; {IF_NEVER_RUN}")),
            };
            result = result.and(verdict.map_err(|cause| format!("{name}: {cause}")));
        }
        Ok(result?)
    }

    /// No agent drains a node that is back in the settings.
    async fn check_settings_are_kept(&self) -> Result<(), StepError> {
        // A failed read shows no change, and must not end a drain of hours.
        let Ok(stored) = read_settings(&self.session).await else { return Ok(()) };
        let pool = stored.cluster.pools.iter().find(|pool| pool.stateful_set == self.pool.stateful_set);
        if pool.is_some_and(|pool| pool.ordinals().len() > self.replicas as usize) {
            return Err(self
                .progress
                .change_undone(&format!("the replicas in ConfigMap {} were raised again", stored.name)));
        }
        Ok(())
    }

    /// Scales the StatefulSet if every pod that it would lose is safe to remove.
    async fn scale(&self) -> Result<(), StepError> {
        let StatefulSetScale { metadata, spec } = self.read_scale().await?;
        self.check_drained(spec.replicas).await?;
        // With the version, pods that were added meanwhile are not removed without a check.
        let patch =
            json!({"metadata": {"resourceVersion": metadata.resource_version}, "spec": {"replicas": self.replicas}});
        let api = &self.session.api;
        let set = self.stateful_set_path()?;
        let owners = FieldOwners::read(api, &set).await;
        match api.patch(&self.scale_path()?, &patch).await {
            // The webhook queries the agents too, and may succeed later.
            Err(ApiError::Rejected { code: 400, message }) => return Err(message.into()),
            result => result?,
        }
        owners.restore(api, &set).await;
        Ok(())
    }

    async fn check_safe_to_remove(&self, pod: &ClusterPod) -> Result<(), String> {
        let (agent, scale_down_to) = if self.pool.has_optional_brokers() {
            (self.session.orders_port(pod, self.settings.cluster.agent.orders_port), Some(self.replicas))
        } else {
            (self.session.status_port(pod), None)
        };
        let answer =
            agent_api::check_safe_to_remove(&agent.address, scale_down_to, Instant::now() + RESPONSE_TIMEOUT).await;
        answer.map_err(|error| error_chain(&error))?.map_err(|cause| cause.to_string())
    }

    /// Returns the pods of the pool when they are ready and have their votes, and the removed ones are gone.
    async fn check_pods(&self) -> Result<Vec<ClusterPod>, StepError> {
        let present = self.read_scale().await?.spec.replicas;
        if present != self.replicas {
            return Err(self.progress.change_undone(&format!("it has {present} replicas, expected {}", self.replicas)));
        }

        let mut pods = self.session.list_pods().await?;
        pods.retain(|pod| {
            pod.name().parse::<PodName>().is_ok_and(|name| name.stateful_set() == self.pool.stateful_set)
        });
        for name in self.pool.pods() {
            let pod = find_pod(&pods, &name.to_string()).map_err(|cause| format!("{name}: {cause}"))?;
            if let Some(cause) = pod.not_ready_reason() {
                return Err(format!("{name}: {cause}").into());
            }
            let status = self.session.fetch_status(pod).await;
            status.and_then(|status| scaling::check_member(&status)).map_err(|cause| format!("{name}: {cause}"))?;
        }
        match pods.get(self.replicas as usize) {
            Some(removed) => Err(format!("{} still exists", removed.name()).into()),
            None => Ok(pods),
        }
    }

    async fn read_scale(&self) -> Result<StatefulSetScale, ApiError> {
        self.session.api.get(&self.scale_path()?).await
    }

    fn scale_path(&self) -> Result<ResourcePath, ApiError> {
        Ok(self.stateful_set_path()?.subresource("scale"))
    }

    fn stateful_set_path(&self) -> Result<ResourcePath, ApiError> {
        ApiResource::STATEFUL_SETS.named(self.session.api.namespace(), &self.pool.stateful_set)
    }
}

fn find_pod<'a>(pods: &'a [ClusterPod], name: &str) -> Result<&'a ClusterPod, String> {
    pods.iter().find(|pod| pod.name() == name).ok_or_else(|| "the pod does not exist".to_owned())
}
