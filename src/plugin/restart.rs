//! `kubectl kraftlet restart`: restarts pods one at a time, each when its agent reports that it can stop.
//!
//! Pods are evicted, so PodDisruptionBudgets apply. The pod's uid is a precondition of the eviction, so a new pod
//! of the same name is not evicted. The progress is not stored anywhere, so no permission to write objects is
//! needed. To continue an interrupted restart, `--created-until` has the time when it began: restarted pods are
//! younger. `--only-pending` finds the remaining pods without that time.
//!
//! This file does I/O.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use clap::Args;
use jiff::Timestamp;
use serde_json::{Value as Json, json};
use tokio::time::{Instant, sleep_until};

use crate::base::reporting::pluralize;
use crate::base::{Reason, Severity, error_chain};
use crate::diagnosis::NextCommand;
use crate::doctor::{STOP_ANYWAY, has_failing_source};
use crate::health::Snapshot;
use crate::kubernetes::{ACCEPT_ANNOTATION, ApiError, ApiResource, ResourcePath};
use crate::on_call::{parse_timeout, span};
use crate::plugin::decisions::restart_order;
use crate::plugin::decisions::restart_order::ObservedPod;
use crate::program::{CommandError, Exit};
use crate::quorum::StopDecision;
use crate::session::{
    ClusterArgs, ClusterSession, CommandAccess, CommandProgress, PodSelectionArgs, RESPONSE_TIMEOUT, SettingsConfigMap,
    StepError, check_formed_mark, with_cluster,
};
use crate::webhook::outage_warnings;
use crate::workloads::ClusterPod;
use crate::{agent_api, on_call, session};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet restart --namespace prod                  # all pods
  kubectl kraftlet restart --namespace prod --only-pending   # changed settings, a new image
  kubectl kraftlet restart --namespace prod events-1
  kubectl kraftlet restart --namespace prod statefulset/events-broker
  kubectl kraftlet restart --namespace prod --dry-run        # print the order of the pods

If you name no pod, all pods restart. Brokers restart first, then controllers, and the leader of the quorum last. A \
pod is evicted when all other pods are ready, its agent reports that the node can stop safely, and the pod can be \
recreated. Pods in which Kafka is not running restart first, without these checks, unless init is blocking their \
start. The next pod follows when the new pod is ready and reports a healthy quorum. The webhook also waits for \
minReadySeconds of the StatefulSet. Kafka returns the partitions to their preferred leaders within five minutes. After \
Ctrl-C, the command prints how to continue. A changed ConfigMap reaches the pods within about two minutes. \
--only-pending waits for that.

Required permissions: list pods; get and create pods/portforward; create pods/eviction; for --only-pending also get \
statefulsets and configmaps. If you may also get statefulsets, configmaps and secrets, and create pods (for a dry \
run), the command checks more of what the new pod needs.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
pub(crate) struct KubectlRestartArgs {
    #[command(flatten)]
    selection: PodSelectionArgs,
    /// Restart all pods, which is the default if none are selected
    #[arg(long = "all", conflicts_with_all = ["names", "selector"])]
    _all: bool,
    /// Restart only pods that need it for new settings, a new certificate, or a changed StatefulSet with OnDelete
    #[arg(long)]
    only_pending: bool,
    /// Restart only pods created up to this time, to continue an interrupted restart
    #[arg(long, value_name = "TIME")]
    created_until: Option<Timestamp>,
    /// How long to wait until a pod can stop, and then until the new pod is ready
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = parse_timeout)]
    timeout: Duration,
    /// Restart the brokers of a rack together, if they have no partition in common and their PodDisruptionBudget allows it
    #[arg(long)]
    parallel_racks: bool,
    /// Also restart attached pods whose agents cannot observe the cluster. Then only the readiness of the other pods is checked
    #[arg(long)]
    accept_unknown: bool,
    /// Only print the order of the pods, and whether each can stop now
    #[arg(long)]
    dry_run: bool,
}

/// After a pod becomes ready, the controller of PodDisruptionBudgets needs a moment to update its counts.
const EVICTION_RETRY_DELAY: Duration = Duration::from_secs(3);

const MIN_RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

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

/// Why a pod is not evicted. Waiting helps only with the first two.
enum StopRefusal {
    NotYet(String),
    Api(ApiError),
    Unobservable(String),
    /// The new pod would not start.
    NotReplaceable(Reason, String),
}

impl RollingRestart<'_> {
    async fn restart(&mut self) -> Result<(), CommandError> {
        // Attached pods have no settings, and the check of each pod reports those that are missing.
        // The webhook restores a lost mark before it admits a pod.
        if let Some(pod) = self.session.pods.first()
            && self.session.sets.iter().any(|set| !set.needs_webhook())
            && let Ok(settings) = SettingsConfigMap::read(&self.session, pod).await
        {
            check_formed_mark(&self.session.api, &settings.cluster).await?;
        }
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
                let warnings = self.evict(pod, &next).await?;
                evicted_at.push(Instant::now());
                self.progress.print(&format!("{}: evicted", pod.name()));
                self.print_warnings(pod, &warnings);
            }
            for (pod, evicted_at) in next.iter().zip(evicted_at) {
                self.wait_until_ready(pod).await?;
                self.progress.print(&format!("{}: ready again after {}", pod.name(), span(evicted_at.elapsed())));
                remaining.remove(pod.name());
                self.progress.bar.inc(1);
            }
        }

        // No election of the preferred leaders follows, because clients may still have the former address of the last pod.
        let (pods, cluster, time) = (pluralize(all, "pod"), &self.session.cluster, span(begun.elapsed()));
        self.progress.print(&format!("{pods} of {cluster} restarted in {time}"));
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
        for pod in self.args.selection.select(&self.session).await? {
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
        let mut pending = BTreeSet::new();
        for owner in self.session.owners().await? {
            let outdated = owner.outdated_pods(&self.session.pods)?;
            pending.extend(outdated.into_iter().map(str::to_owned).filter(|name| names.contains(name)));
        }
        // An outdated pod needs a restart whatever its agent reports, and may have no agent that runs.
        let undecided = names - &pending;
        pending.extend(restart_order::pending_restarts(&undecided, &self.observe_pods().await?)?);
        let others = self.session.pods.iter().filter(|pod| names.contains(pod.name()) && !pending.contains(pod.name()));
        if let Some(oldest) = others.min_by_key(|pod| pod.created_at())
            && let Some(config_map) = self.settings_object(oldest).await?
        {
            restart_order::check_settings_arrived(oldest, &config_map, self.session.api.server_time().await?)?;
        }
        Ok(pending)
    }

    /// `None` in attach mode, and without the permission to read it.
    async fn settings_object(&self, pod: &ClusterPod) -> Result<Option<Json>, ApiError> {
        let (api, name) = (&self.session.api, pod.metadata.annotations.cluster.as_ref());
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
                let (result, warnings) = match self.try_stop(pod).await {
                    Ok(warnings) => ("can stop now".to_owned(), warnings),
                    Err(refusal) => (refusal.describe(), Vec::new()),
                };
                let first = next.first().map(ClusterPod::name).filter(|first| *first != pod.name());
                let together = first.map(|first| format!(" (together with {first})")).unwrap_or_default();
                self.progress.print(&format!("{}{together}: {result}", pod.name()));
                self.print_warnings(pod, &warnings);
                remaining.remove(pod.name());
            }
        }
        Ok(())
    }

    /// The checks of the pod, and its eviction as a dry run. Returns the warnings.
    async fn try_stop(&self, pod: &ClusterPod) -> Result<Vec<String>, StopRefusal> {
        let warnings = self.check_stop(pod).await?;
        match self.session.api.create::<Json>(&self.eviction_path(pod)?.dry_run(), &eviction(pod)).await {
            // A user who may only read can run a dry run too.
            Err(error) if !error.is_forbidden() => Err(error.into()),
            Ok(_) | Err(_) => Ok(warnings),
        }
    }

    fn print_warnings(&self, pod: &ClusterPod, warnings: &[String]) {
        for warning in warnings {
            self.progress.print(&format!("{}: {}", pod.name(), Severity::Warning.label(warning)));
        }
    }

    /// Prepares the command to continue after an interruption. The API server sets creation times, so the restart
    /// begins at the creation time of the youngest pod, and not at the time of this machine's clock.
    fn prepare_resume_command(&mut self, remaining: &BTreeSet<String>) {
        let mut command = format!("kubectl kraftlet restart{} --cluster {}", self.session.flags, self.session.cluster);
        // With names, because labels such as controller-revision-hash change during a restart.
        if !self.args.selection.is_empty() {
            command.extend(remaining.iter().map(|pod| format!(" {pod}")));
        }
        let KubectlRestartArgs { only_pending, parallel_racks, accept_unknown, .. } = *self.args;
        let flags = [
            (only_pending, " --only-pending"),
            (parallel_racks, " --parallel-racks"),
            (accept_unknown, " --accept-unknown"),
        ];
        command.extend(flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)));
        let youngest = || self.session.pods.iter().filter_map(|pod| pod.created_at()).max();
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
    /// `together` are the pods that restart at the same time, with this one. Returns the warnings.
    async fn evict(&self, pod: &ClusterPod, together: &[ClusterPod]) -> Result<Vec<String>, CommandError> {
        let name = pod.name();
        let retry_at = Cell::new(Instant::now());
        self.progress
            .retry_until(&format!("{name} cannot stop yet"), async || {
                sleep_until(retry_at.get()).await;
                let pods = self.session.list_pods().await?;
                let same = pods.iter().find(|one| one.metadata.uid == pod.metadata.uid);
                let Some(pod) = same.filter(|one| one.metadata.deletion_timestamp.is_none()) else {
                    return Ok(Vec::new());
                };
                if pod.needs_stop_check()
                    && let Err(cause) = restart_order::check_other_pods(together, &self.session.pods, &pods)
                {
                    let snapshot = self.session.fetch_status(pod).await.ok();
                    return Err(self.with_way_out(&cause, snapshot.as_ref()).await.into());
                }
                let warnings = self.check_stop(pod).await.map_err(|refusal| refusal.into_step_error(name))?;
                if let Err(error) = self.session.api.create::<Json>(&self.eviction_path(pod)?, &eviction(pod)).await {
                    retry_at.set(Instant::now() + EVICTION_RETRY_DELAY);
                    return Err(self.eviction_refusal(pod, error));
                }
                Ok(warnings)
            })
            .await
    }

    /// A PodDisruptionBudget may also protect a pod whose Kafka does not run, while another pod is not ready.
    fn eviction_refusal(&self, pod: &ClusterPod, error: ApiError) -> StepError {
        if pod.needs_stop_check() || !matches!(error, ApiError::Rejected { code: 429, .. }) {
            return error.into();
        }
        let delete = format!("kubectl delete pod {}{}", pod.name(), self.session.flags);
        StepError::NotYet(format!(
            "{}; Kafka is not running in this pod, so you can run `{delete}`",
            error_chain(&error)
        ))
    }

    fn eviction_path(&self, pod: &ClusterPod) -> Result<ResourcePath, ApiError> {
        Ok(ApiResource::PODS.named(self.session.api.namespace(), pod.name())?.subresource("eviction"))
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

    /// Returns the warnings. The agent is queried last, so that its verdict is recent when the pod is evicted.
    async fn check_stop(&self, pod: &ClusterPod) -> Result<Vec<String>, StopRefusal> {
        if !pod.needs_stop_check() {
            restart_order::check_not_held(pod).map_err(StopRefusal::NotYet)?;
            return Ok(Vec::new());
        }
        self.check_settings(pod).await?;
        if let Some(cause) = session::find_obstacle(&self.session.api, pod).await? {
            let accept = format!("annotate it with {ACCEPT_ANNOTATION}={}", Reason::DisruptionUnsafe);
            let message = format!("it would fail to restart: {cause}. To restart it anyway, {accept}");
            return Err(StopRefusal::NotReplaceable(Reason::DisruptionUnsafe, message));
        }
        self.check_may_stop(pod).await
    }

    /// The settings may have changed during the wait. If the agent refuses them, the new pod would not start.
    async fn check_settings(&self, pod: &ClusterPod) -> Result<(), StopRefusal> {
        let snapshot = self.session.fetch_status(pod).await.map_err(StopRefusal::NotYet)?;
        let Some(refusal) = restart_order::settings_refusal(&snapshot) else { return Ok(()) };
        if !restart_order::has_refused_settings(&snapshot) && self.has_new_template(pod).await? {
            // The new pod may mount another Secret.
            return Ok(());
        }
        Err(StopRefusal::NotReplaceable(Reason::SettingsRefused, refusal.to_string()))
    }

    async fn has_new_template(&self, pod: &ClusterPod) -> Result<bool, StopRefusal> {
        for owner in self.session.owners().await? {
            if owner.outdated_pods(&self.session.pods).map_err(StopRefusal::NotYet)?.contains(&pod.name()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Queries the pod's agent, which observes the quorum, the partitions and the other agents. Returns the warnings.
    async fn check_may_stop(&self, pod: &ClusterPod) -> Result<Vec<String>, StopRefusal> {
        let address = self.session.status_port(pod).address;
        let report = agent_api::wait_for_stop_report(&address, agent_api::MAX_PENDING_TIME, RESPONSE_TIMEOUT).await;
        let report = report.map_err(|error| StopRefusal::NotYet(error_chain(&error)))?;
        let warnings = report.stop.map(|stop| outage_warnings(&stop.notes)).unwrap_or_default();
        if report.safe {
            return Ok(warnings);
        }
        let snapshot = self.session.fetch_status(pod).await.map_err(StopRefusal::NotYet)?;
        if !snapshot.stop.as_ref().is_some_and(StopDecision::is_unobservable) {
            Err(StopRefusal::NotYet(self.with_way_out(report.message.as_str(), Some(&snapshot)).await))
        } else if self.args.accept_unknown {
            Ok(warnings)
        } else {
            Err(StopRefusal::Unobservable(report.message.to_string()))
        }
    }

    /// The cause of a refusal. If the node is sick itself, its restart may be the cure that all nodes wait for.
    async fn with_way_out(&self, cause: &str, snapshot: Option<&Snapshot>) -> String {
        let now = SystemTime::now();
        let sick = snapshot.filter(|snapshot| !snapshot.health(now).is_healthy());
        if !sick.and_then(|snapshot| snapshot.stop.as_ref()).is_some_and(StopDecision::may_need_force) {
            return cause.to_owned();
        }

        // The new pod needs a certificate. The nodes renew in turn, so only another one may have noticed a failure.
        let pods = self.observe_pods().await.unwrap_or_default();
        let others = pods.iter().filter_map(|pod| pod.status.as_ref().ok());
        if has_failing_source(&Vec::from_iter(others.chain(sick)), now) {
            return cause.to_owned();
        }
        format!("{cause}; if only a restart of this pod helps, see {STOP_ANYWAY}")
    }

    async fn observe_pods(&self) -> Result<Vec<ObservedPod>, ApiError> {
        let pods = self.session.list_pods().await?;
        // Less than the step has, so that its error names an agent that hangs.
        let limit = (self.args.timeout / 2).clamp(MIN_RESPONSE_TIMEOUT, RESPONSE_TIMEOUT);
        let agents = pods.iter().map(|pod| self.session.status_port(pod)).collect();
        let responses = on_call::fetch_statuses(agents, limit).await.into_iter();
        let statuses = responses.map(|(_, status)| status.map_err(|error| error_chain(&error)));
        Ok(pods.into_iter().zip(statuses).map(|(pod, status)| ObservedPod { pod, status }).collect())
    }
}

impl StopRefusal {
    /// The result of a dry run.
    fn describe(&self) -> String {
        match self {
            Self::NotYet(cause) => format!("cannot stop now: {cause}"),
            Self::Api(error) => format!("cannot stop now: {}", error_chain(error)),
            Self::Unobservable(cause) => format!("needs --accept-unknown: {cause}"),
            Self::NotReplaceable(_, cause) => format!("must not stop: {cause}"),
        }
    }

    fn into_step_error(self, pod: &str) -> StepError {
        let (reason, cause) = match self {
            Self::NotYet(cause) => return StepError::NotYet(cause),
            Self::Api(error) => return StepError::Api(error),
            Self::Unobservable(cause) => {
                let advice = "to rely on the readiness of the pods, add --accept-unknown";
                (Reason::QuorumNotObservable, format!("{cause}; {advice}"))
            }
            Self::NotReplaceable(reason, cause) => (reason, cause),
        };
        StepError::Failed(CommandError::new(Exit::ActionRequired, reason, format!("{pod} is not restarted: {cause}")))
    }
}

impl From<ApiError> for StopRefusal {
    fn from(error: ApiError) -> Self {
        Self::Api(error)
    }
}

/// The uid protects a new pod of the same name. This command queries the agent itself, so the annotation lets it work
/// where the webhook cannot do that. It also makes the API server reject the eviction while the webhook is down
/// (`restart-evictions.kraftlet.dev`).
fn eviction(pod: &ClusterPod) -> Json {
    let accepted = json!({ACCEPT_ANNOTATION: Reason::DisruptionUnchecked});
    json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"name": pod.name(), "namespace": pod.metadata.namespace, "annotations": accepted},
        "deleteOptions": {"preconditions": {"uid": pod.metadata.uid}},
    })
}
