//! `kubectl kraftlet restart`: restarts pods one at a time, each when its agent reports that it can stop.
//!
//! Pods are evicted, so PodDisruptionBudgets apply. The pod's uid is a precondition of the eviction, so a new pod
//! of the same name is not evicted. The progress is not stored anywhere, so no permission to write objects is
//! needed. To continue an interrupted restart, `--created-until` has the time when it began: restarted pods are
//! younger. `--only-pending` finds the remaining pods without that time.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use clap::Args;
use jiff::Timestamp;
use serde_json::{Value as Json, json};
use tokio::time::{Instant, sleep};

use crate::agent_api;
use crate::base::reporting::pluralize;
use crate::base::{Reason, error_chain};
use crate::cluster::ClusterPod;
use crate::deprecated::PodsFlag;
use crate::doctor::NextCommand;
use crate::health::{AgentMode, Snapshot};
use crate::kubernetes::{ACCEPT_ANNOTATION, ApiError, ApiResource, CLUSTER_ANNOTATION};
use crate::on_call::{parse_timeout, span};
use crate::plugin::decisions::restart_order;
use crate::plugin::decisions::restart_order::ObservedPod;
use crate::plugin::pod_selection::PodSelectionArgs;
use crate::plugin::progress::{CommandProgress, StepError};
use crate::plugin::rebalance::elect_leaders;
use crate::plugin::session::{
    ClusterArgs, ClusterSession, CommandAccess, OrdersPortArgs, RESPONSE_TIMEOUT, with_cluster,
};
use crate::program::{CommandError, Exit};
use crate::quorum::StopDecision;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet restart --namespace prod                  # all pods
  kubectl kraftlet restart --namespace prod --only-pending   # changed settings, a new image
  kubectl kraftlet restart --namespace prod events-1
  kubectl kraftlet restart --namespace prod statefulset/events-broker
  kubectl kraftlet restart --namespace prod --dry-run        # print the order of the pods

Without a pod, all pods restart. Brokers restart first, then controllers, and the leader of the quorum last. A pod is evicted when all \
other pods are ready and its agent reports that the node can stop safely. The next pod follows when the \
new one is ready and reports a healthy quorum. After Ctrl-C, the command prints how to continue. \
A changed ConfigMap reaches the pods within about two minutes. --only-pending waits for that.

Required permissions: list pods; get and create pods/portforward; create pods/eviction; for --only-pending also get \
statefulsets and configmaps.
Exit codes: 0 done; 1 may succeed if tried again; 2 a person must change something; 64 wrong usage.")]
pub(crate) struct KubectlRestartArgs {
    #[command(flatten)]
    selection: PodSelectionArgs,
    /// Restart only pods that need it for new settings, a new certificate, or a changed StatefulSet with OnDelete
    #[arg(long)]
    only_pending: bool,
    /// Restart only pods created until this time, to continue an interrupted restart
    #[arg(long, value_name = "TIME")]
    created_until: Option<Timestamp>,
    /// How long to wait until a pod can stop, and then until the new pod is ready
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = parse_timeout)]
    timeout: Duration,
    /// Restart the brokers of a rack together, if they have no partition in common and their PodDisruptionBudget allows it
    #[arg(long)]
    parallel_racks: bool,
    /// At the end, do not make the brokers the leaders of the partitions whose preferred leaders they are
    #[arg(long)]
    no_elections: bool,
    /// Also restart attached pods whose agents cannot observe the cluster. Then only the readiness of the other pods is checked
    #[arg(long)]
    accept_unknown: bool,
    /// Only print the order of the pods, and whether each can stop now
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    orders: OrdersPortArgs,
    #[command(flatten)]
    pods_flag: PodsFlag,
}

/// After a pod becomes ready, the controller of PodDisruptionBudgets needs a moment to update its counts.
const EVICTION_RETRY_DELAY: Duration = Duration::from_secs(3);

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlRestartArgs) -> Result<(), CommandError> {
    // The command to print if an error or a signal interrupts the restart.
    let mut command = None;
    let result = with_cluster(cluster, CommandAccess::Change, async |session| {
        let operation = format!("cannot restart the pods of {}", session.cluster);
        let progress = CommandProgress::new(operation, args.timeout, Reason::RestartTimedOut);
        RollingRestart { session, args, progress, resume_command: &mut command }.restart().await
    });
    result.map_err(|failure| match command {
        Some(command) => failure.with_advice(&format!("{command}  # continues this restart")),
        None => failure,
    })
}

struct RollingRestart<'a> {
    /// Has all pods when the restart began.
    session: ClusterSession,
    args: &'a KubectlRestartArgs,
    progress: CommandProgress,
    resume_command: &'a mut Option<String>,
}

/// Why a pod is not evicted, with the message of its agent.
enum StopRefusal {
    NotYet(String),
    /// Waiting does not help.
    Unobservable(String),
}

impl RollingRestart<'_> {
    async fn restart(&mut self) -> Result<(), CommandError> {
        self.wait_for_all_pods().await?;
        let (mut remaining, skipped) = self.remaining().await?;
        for line in skipped {
            self.progress.print(&line);
        }
        if remaining.is_empty() {
            self.progress.print("no pod needs a restart");
            return Ok(());
        }
        if self.args.dry_run {
            return self.print_order(remaining).await;
        }
        self.prepare_resume_command(&remaining);
        let (begun, all) = (Instant::now(), remaining.len());
        self.progress.bar.set_length(all as u64);
        while !remaining.is_empty() {
            let (next, mut evicted_at) = (self.next_pods(&remaining).await?, Vec::new());
            for pod in &next {
                self.evict(pod, &next).await?;
                evicted_at.push(Instant::now());
                self.progress.print(&format!("{}: evicted", pod.name()));
            }
            for (pod, evicted_at) in next.iter().zip(evicted_at) {
                self.wait_until_ready(pod).await?;
                self.progress.print(&format!("{}: ready again after {}", pod.name(), span(evicted_at.elapsed())));
                remaining.remove(pod.name());
                self.progress.bar.inc(1);
            }
        }
        if !self.args.no_elections {
            self.elect_leaders().await?;
        }
        let (pods, cluster, time) = (pluralize(all, "pod"), &self.session.cluster, span(begun.elapsed()));
        self.progress.print(&format!("{pods} of {cluster} restarted in {time}"));
        Ok(())
    }

    /// A restarted broker leads no partition. Brokers of an interrupted restart are included.
    async fn elect_leaders(&self) -> Result<(), CommandError> {
        let is_managed_broker = |one: &Snapshot| one.node.roles.is_broker() && one.agent.mode == AgentMode::Managed;
        let pods = self.progress.retry_until("the brokers are not known", async || Ok(self.observe_pods().await?));
        for ObservedPod { pod, status } in pods.await? {
            if status.as_ref().is_ok_and(is_managed_broker) {
                elect_leaders(&self.session.orders_port(&pod, self.args.orders.port), &self.progress).await;
            }
        }
        Ok(())
    }

    /// Waits until all pods exist, because one may still be restarting after an interrupted restart.
    async fn wait_for_all_pods(&mut self) -> Result<(), CommandError> {
        let pods = self.progress.retry_until("some pods are missing", async || {
            let pods = self.session.list_pods().await?;
            // The status of such a pod is outdated. Its replacement has to report.
            if let Some(pod) = pods.iter().find(|pod| pod.metadata.deletion_timestamp.is_some()) {
                return Err(format!("pod {} is being deleted", pod.name()).into());
            }
            restart_order::check_missing(self.session.missing_pods(&pods).await)?;
            Ok(pods)
        });
        self.session.pods = pods.await?;
        Ok(())
    }

    /// The names of the pods to restart, and a line for each pod that is skipped.
    async fn remaining(&self) -> Result<(BTreeSet<String>, Vec<String>), CommandError> {
        let (mut remaining, mut skipped) = (BTreeSet::new(), Vec::new());
        for pod in self.args.selection.with(&self.args.pods_flag).select(&self.session).await? {
            let name = pod.name().to_owned();
            match pod.created_at().filter(|created| self.args.created_until.is_some_and(|until| *created > until)) {
                Some(created) => skipped.push(format!("{name}: already restarted at {created}")),
                None => drop(remaining.insert(name)),
            }
        }
        if self.args.only_pending {
            let check = async || self.pending_restarts(&remaining).await;
            let pending = self.progress.retry_until("the pending restarts are not known", check).await?;
            skipped.extend(remaining.difference(&pending).map(|name| format!("{name}: needs no restart")));
            remaining = pending;
        }
        Ok((remaining, skipped))
    }

    async fn pending_restarts(&self, names: &BTreeSet<String>) -> Result<BTreeSet<String>, StepError> {
        let mut pending = restart_order::pending_restarts(names, &self.observe_pods().await?)?;
        for owner in self.session.owners().await? {
            let outdated = owner.outdated_pods(&self.session.pods)?;
            pending.extend(outdated.into_iter().map(str::to_owned).filter(|name| names.contains(name)));
        }
        let others = self.session.pods.iter().filter(|pod| names.contains(pod.name()) && !pending.contains(pod.name()));
        if let Some(oldest) = others.min_by_key(|pod| pod.created_at())
            && let Some(config_map) = self.settings_object(oldest).await?
        {
            restart_order::check_settings_arrived(oldest, &config_map, SystemTime::now())?;
        }
        Ok(pending)
    }

    /// `None` in attach mode, and without the permission to read it.
    async fn settings_object(&self, pod: &ClusterPod) -> Result<Option<Json>, ApiError> {
        let (api, name) = (&self.session.api, pod.metadata.annotations.get(CLUSTER_ANNOTATION));
        let Some(name) = name else { return Ok(None) };
        let found = api.find(&ApiResource::CONFIG_MAPS.named(api.namespace(), name)?).await;
        found.or_else(|error| if error.is_forbidden() { Ok(None) } else { Err(error) })
    }

    async fn print_order(&self, mut remaining: BTreeSet<String>) -> Result<(), CommandError> {
        let found = self.observe_pods().await.map_err(|error| self.progress.api_failure(&error))?;
        while !remaining.is_empty() {
            let next = restart_order::next_pods(&remaining, &found, self.args.parallel_racks)
                .map_err(|message| CommandError::new(Exit::Retryable, Reason::RestartBlocked, message))?;
            for pod in &next {
                let status = found.iter().find(|one| one.pod.name() == pod.name()).map(|one| &one.status);
                let refused = status.and_then(|status| restart_order::settings_refusal(status.as_ref().ok()?));
                let result = match (refused, self.check_may_stop(pod).await) {
                    (Some(message), _) => format!("must not stop: {message}"),
                    (None, Ok(())) => "can stop now".to_owned(),
                    (None, Err(StopRefusal::NotYet(message))) => format!("cannot stop now: {message}"),
                    (None, Err(StopRefusal::Unobservable(message))) => format!("needs --accept-unknown: {message}"),
                };
                let first = next.first().map(ClusterPod::name).filter(|first| *first != pod.name());
                let together = first.map(|first| format!(" (together with {first})")).unwrap_or_default();
                self.progress.print(&format!("{}{together}: {result}", pod.name()));
                remaining.remove(pod.name());
            }
        }
        Ok(())
    }

    /// Prepares the command to continue after an interruption. The API server sets creation times, so the restart
    /// begins at the creation time of the youngest pod, and not at the time of this machine's clock.
    fn prepare_resume_command(&mut self, remaining: &BTreeSet<String>) {
        let mut command = format!("kubectl kraftlet restart{} --cluster {}", self.session.flags, self.session.cluster);
        // With names, because labels such as controller-revision-hash change during a restart.
        if !self.args.selection.with(&self.args.pods_flag).is_empty() {
            command.extend(remaining.iter().map(|pod| format!(" {pod}")));
        }
        let KubectlRestartArgs { only_pending, parallel_racks, no_elections, accept_unknown, .. } = *self.args;
        let flags = [
            (only_pending, " --only-pending"),
            (parallel_racks, " --parallel-racks"),
            (no_elections, " --no-elections"),
            (accept_unknown, " --accept-unknown"),
        ];
        command.extend(flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)));
        command += &self.args.orders.flag();
        let youngest = || self.session.pods.iter().filter_map(ClusterPod::created_at).max();
        let began = self.args.created_until.or_else(youngest);
        command.extend(began.map(|began| format!(" --created-until {began}")));
        *self.resume_command = Some(command);
    }

    async fn next_pods(&self, remaining: &BTreeSet<String>) -> Result<Vec<ClusterPod>, CommandError> {
        let is_parallel = self.args.parallel_racks;
        let check = async || Ok(restart_order::next_pods(remaining, &self.observe_pods().await?, is_parallel)?);
        self.progress.retry_until("the next pod is not known", check).await
    }

    /// Evicts the pod as soon as it can stop. If it is deleted for another reason, that counts as its restart.
    /// `together` are the pods that restart at the same time, with this one.
    async fn evict(&self, pod: &ClusterPod, together: &[ClusterPod]) -> Result<(), CommandError> {
        let name = pod.name();
        // The uid protects a new pod of the same name. This command queries the agent itself, so it also works where
        // the webhook cannot do that.
        let accepted = json!({ACCEPT_ANNOTATION: Reason::DisruptionUnchecked});
        let eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": name, "namespace": pod.metadata.namespace, "annotations": accepted},
            "deleteOptions": {"preconditions": {"uid": pod.metadata.uid}},
        });
        self.progress
            .retry_until(&format!("{name} cannot stop yet"), async || {
                let path = ApiResource::PODS.named(self.session.api.namespace(), name)?.subresource("eviction");
                let pods = self.session.list_pods().await?;
                let same = pods.iter().find(|one| one.metadata.uid == pod.metadata.uid);
                if same.is_none_or(|one| one.metadata.deletion_timestamp.is_some()) {
                    return Ok(());
                }
                restart_order::check_other_pods(together, &self.session.pods, &pods)?;
                self.check_settings(pod).await?;
                match self.check_may_stop(pod).await {
                    Err(StopRefusal::Unobservable(cause)) => return Err(StepError::Failed(unobservable(name, &cause))),
                    Err(StopRefusal::NotYet(cause)) => return Err(cause.into()),
                    Ok(()) => {}
                }
                if let Err(error) = self.session.api.create::<Json>(&path, &eviction).await {
                    sleep(EVICTION_RETRY_DELAY).await;
                    return Err(error.into());
                }
                Ok(())
            })
            .await
    }

    async fn wait_until_ready(&self, pod: &ClusterPod) -> Result<(), CommandError> {
        let name = pod.name();
        self.progress
            .retry_until(&format!("{name} is not ready yet"), async || {
                let pods = self.session.list_pods().await?;
                let Some(current) = pods.into_iter().find(|one| one.name() == name) else {
                    let events = self.session.location().command(NextCommand::Events, name);
                    return Err(format!("no new pod was created yet; `{events}` may show why").into());
                };
                let status = self.session.fetch_status(&current).await;
                let found = ObservedPod { pod: current, status };
                Ok(restart_order::check_restarted(
                    &found,
                    &pod.metadata.uid,
                    self.args.accept_unknown,
                    SystemTime::now(),
                )?)
            })
            .await
    }

    /// The settings may have changed during the wait. If the agent refuses them, the new pod would not start.
    async fn check_settings(&self, pod: &ClusterPod) -> Result<(), StepError> {
        let snapshot = self.session.fetch_status(pod).await?;
        let Some(refusal) = restart_order::settings_refusal(&snapshot) else { return Ok(()) };
        if !restart_order::has_refused_settings(&snapshot) && self.has_new_template(pod).await? {
            // The new pod may mount another Secret.
            return Ok(());
        }
        let message = format!("{} is not restarted: {refusal}", pod.name());
        Err(StepError::Failed(CommandError::new(Exit::ActionRequired, Reason::SettingsRefused, message)))
    }

    async fn has_new_template(&self, pod: &ClusterPod) -> Result<bool, StepError> {
        for owner in self.session.owners().await? {
            if owner.outdated_pods(&self.session.pods)?.contains(&pod.name()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Queries the pod's agent, which observes the quorum, the partitions and the other agents.
    async fn check_may_stop(&self, pod: &ClusterPod) -> Result<(), StopRefusal> {
        let address = self.session.status_port(pod).address;
        let answer = agent_api::check_safe_to_stop(&address, Instant::now() + RESPONSE_TIMEOUT).await;
        let Err(message) = answer.map_err(|error| StopRefusal::NotYet(error_chain(&error)))? else { return Ok(()) };
        let snapshot = self.session.fetch_status(pod).await.map_err(StopRefusal::NotYet)?;
        if !snapshot.stop.as_ref().is_some_and(StopDecision::is_unobservable) {
            Err(StopRefusal::NotYet(message.to_string()))
        } else if self.args.accept_unknown {
            Ok(())
        } else {
            Err(StopRefusal::Unobservable(message.to_string()))
        }
    }

    async fn observe_pods(&self) -> Result<Vec<ObservedPod>, ApiError> {
        let pods = self.session.list_pods().await?;
        let responses = self.session.fetch_statuses(&pods).await.into_iter();
        let statuses = responses.map(|(_, status)| status.map_err(|error| error_chain(&error)));
        Ok(pods.into_iter().zip(statuses).map(|(pod, status)| ObservedPod { pod, status }).collect())
    }
}

fn unobservable(pod: &str, cause: &str) -> CommandError {
    let message =
        format!("{pod} is not restarted: {cause}; to rely on the readiness of the pods, add --accept-unknown");
    CommandError::new(Exit::ActionRequired, Reason::QuorumNotObservable, message)
}
