//! `kubectl kraftlet rotate-ca`: replaces the CA of a cluster, and ends each stage as soon as that locks out no client.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use tokio::time::{Instant, sleep};

use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, ReportedError, error_chain};
use crate::on_call::parse_timeout;
use crate::operations::access::{NeededFiles, QuietPeriodArgs, RotationHold, UNKNOWN_CLIENTS};
use crate::operations::rotation::actions::RotationActor;
use crate::operations::rotation::observer::{ObservedRotation, RotationObserver};
use crate::operations::rotation::stage::{
    ALL_CLIENTS, RotationAction, RotationOverrides, RotationStage, RotationStep, next_step,
};
use crate::pki::Fingerprint;
use crate::program::{CommandError, Exit};
use crate::session::{
    ClusterArgs, ClusterSession, CommandAccess, CommandProgress, OrdersPortArgs, StepError, with_cluster,
};
use crate::state;
use crate::state::{CaOrigin, CaSecret, CaTime, RecordPlace};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet rotate-ca --namespace prod --dry-run
  kubectl kraftlet rotate-ca --namespace prod
  kubectl kraftlet rotate-ca --namespace prod --to events-ca
  kubectl kraftlet rotate-ca --namespace prod --trusted-outside --lock-out User:CN=retired

The stages are: trust the next CA, issue certificates with it, remove the old CA. A stage is complete when all nodes \
and all applications with the sidecar have confirmed it, and no other client would be locked out. Until then, the \
command prints what it is waiting for. The last stage closes the connections that use the old CA. No pod is \
restarted. After Ctrl-C or a timeout, run the command again: it continues a rotation that is in progress, and \
otherwise starts a new one. If you use your own CA, first put the next CA into its Secret.

Required permissions: list pods; get and create pods/portforward, also in the namespaces of clients.allow; get \
configmaps; get and patch the cluster's Secrets in kraftlet-ca. Optional: patch the ConfigMap kraftlet-state.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
pub(crate) struct KubectlRotateCaArgs {
    /// Print the stage, the next actions and what they wait for, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Switch to your own CA, stored in this Secret in the namespace kraftlet-ca; the signer then follows changes to
    /// the Secret
    #[arg(long, value_name = "SECRET", value_parser = state::parse_input_name)]
    to: Option<String>,
    /// Confirm that all clients without the sidecar or the engine trust the next CA. kraftlet cannot check this itself
    #[arg(long)]
    trusted_outside: bool,
    /// Do not wait for this client, named as in the command's output; may be repeated. After a leak, use "all" for
    /// every client
    #[arg(long, value_name = "CLIENT")]
    lock_out: Vec<String>,
    #[command(flatten)]
    quiet: QuietPeriodArgs,
    /// How long to wait for the whole rotation
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = parse_timeout)]
    timeout: Duration,
    #[command(flatten)]
    orders: OrdersPortArgs,
}

struct Rotation<'a> {
    session: &'a ClusterSession,
    args: &'a KubectlRotateCaArgs,
    observer: RotationObserver<'a>,
    progress: CommandProgress,
}

/// After an action. It doubles while nothing changes, because an observation queries every application.
const FIRST_POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(4);

/// What an action begins is usually done within this time, and is not worth a line.
const SILENT_WAIT: Duration = Duration::from_secs(2);

/// With `--lock-out`, how long a step waits for sidecars that respond.
const SIDECAR_WAIT: Duration = Duration::from_secs(5);

/// The signer permits a pod one request in twenty seconds.
const REPEAT_INTERVAL: Duration = Duration::from_secs(30);

/// A dry run waits only for a failed request, or for the signer to notice a changed Secret.
const DRY_RUN_TIMEOUT: Duration = Duration::from_secs(5);

/// Further ones are only counted.
const MAX_SHOWN_HOLDS: usize = 50;

const UNKNOWABLE: &str = "kraftlet cannot determine which CAs a client without the sidecar trusts. It only lists \
    clients that have connected since Kafka started, and within the last 7 days.";

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlRotateCaArgs) -> Result<(), CommandError> {
    let result = with_cluster(cluster, CommandAccess::Change, async |session| {
        let operation = format!("cannot rotate the CA of {}", session.cluster);
        let rotation = Rotation {
            session: &session,
            args,
            observer: RotationObserver::new(&session, args.orders.port, args.quiet.quiet_period).await?,
            progress: CommandProgress::new(operation, args.timeout, Reason::CaRotationTimedOut),
        };
        let deadline = Instant::now() + args.timeout;
        let work = async {
            rotation.change_input().await?;
            if args.dry_run { rotation.print_plan().await } else { rotation.run(deadline).await }
        };
        rotation.progress.limit("observing", work).await
    });
    result.map_err(|error| {
        if args.dry_run || error.exit() != Exit::Retryable {
            return error;
        }
        let note = if args.lock_out.iter().any(|name| name == ALL_CLIENTS) {
            "Run the command again. Until it has succeeded, the nodes may still trust an old CA key."
        } else {
            "Run the command again to continue. Otherwise the signer continues automatically; kubectl kraftlet \
             status shows when."
        };
        error.with_notes(vec![note.to_owned()])
    })
}

impl Rotation<'_> {
    /// Carries out `--to`. A dry run only checks it.
    async fn change_input(&self) -> Result<(), CommandError> {
        let Some(name) = &self.args.to else { return Ok(()) };
        let secrets = &self.observer.secrets;
        let change = async || {
            let (checked, imported) = secrets.check_input(name, &self.observer.settings).await?;
            self.print_lost_names(&checked, &imported).await?;
            if self.args.dry_run || checked.input_name() == Some(name) {
                return Ok(());
            }
            if self.args.trusted_outside {
                return Err(StepError::Failed(not_started_error()));
            }
            Ok(secrets.set_input(&checked, name).await?)
        };
        self.retry("changing the Secret", change).await
    }

    async fn print_lost_names(&self, stored: &CaSecret, imported: &CaSecret) -> Result<(), StepError> {
        let RotationObserver { secrets, settings, .. } = &self.observer;
        if let Some(warning) = secrets.lost_names_warning(stored, imported, settings).await? {
            warning.lines().for_each(|line| self.progress.print(line));
        }
        Ok(())
    }

    /// Also prints the names that are lost with a next CA that the signer has imported without `--to`.
    async fn observe_first(&self) -> Result<ObservedRotation, CommandError> {
        let observed = self.observe().await?;
        let secret = &observed.secret;
        if self.args.to.is_none() && secret.is_copy() && observed.observation.next.is_some() {
            self.retry("observing", async || self.print_lost_names(secret, secret).await).await?;
        }
        Ok(observed)
    }

    async fn print_plan(&self) -> Result<(), CommandError> {
        let observed = self.observe_first().await?;
        let observation = &observed.observation;
        let step = self.plan(&observed, false);
        if self.args.to.is_none() {
            self.check_input(step.stage, &observed)?;
        }
        if let Err(defect) =
            state::try_ca(&observed.issuer, &self.observer.secrets.node_names, self.session.now().await)
        {
            self.progress.print(&format!(
                "the current CA fails the signer's test: {}",
                error_chain(&ReportedError::from(defect))
            ));
        }
        self.print_earlier_rotation(step.stage, &observed);
        self.progress.print(&step.stage.to_string());
        match (&self.args.to, step.stage) {
            (Some(name), _) => self.progress.print(&format!("  next: signer: follow Secret {name}")),
            (None, RotationStage::Idle) if observed.issuer.origin() == CaOrigin::Brought => {
                self.progress.print(&format!("  {}", no_next_ca_error(&observed).message()));
            }
            (None, _) => step.actions.iter().for_each(|action| self.progress.print(&format!("  next: {action}"))),
        }
        self.print_holds("waiting for", &step.holds);
        if step.stage == RotationStage::Idle {
            let clients = &observation.clients;
            let (stores, applications) = (observation.stores.len(), clients.pods.len());
            self.progress.print(&format!("  certificates of nodes: {stores}; pods with the sidecar: {applications}"));
            let unknown =
                clients.pods.iter().filter_map(|pod| Some(RotationHold::new(&pod.name, pod.status.clone().err()?)));
            let outside = clients.outside_clients(&observation.listeners);
            let later: Vec<_> = unknown.chain(clients.pods_without_engine()).chain(outside).collect();
            self.print_holds("would wait for", &later);
        }
        self.progress.print(UNKNOWABLE);
        Ok(())
    }

    /// The caller cancels it at the `deadline`.
    async fn run(&self, deadline: Instant) -> Result<(), CommandError> {
        let mut stage = RotationStage::Idle;
        let mut printed_holds = Vec::new();
        let mut performed_at: BTreeMap<RotationAction, Instant> = BTreeMap::new();
        let mut interval = FIRST_POLL_INTERVAL;
        self.progress.bar.set_length(3);
        self.progress.print(UNKNOWABLE);
        let mut observed = self.observe_first().await?;
        let first_signing = observed.observation.signing;
        let existing_cas = [Some(first_signing), observed.observation.next];
        self.print_earlier_rotation(self.plan(&observed, false).stage, &observed);
        let mut acted_at = Instant::now();
        loop {
            let step = self.plan(&observed, acted_at.elapsed() < SIDECAR_WAIT);
            self.check_input(stage.max(step.stage), &observed)?;
            self.keep_copy_signing(step.stage, &observed).await?;
            if step.stage == RotationStage::Idle && stage != RotationStage::Idle && step.holds.is_empty() {
                self.record_revision(&observed).await;
                self.check_key_is_replaced(&observed)?;
                let has_existed = existing_cas.contains(&Some(observed.observation.signing));
                if !has_existed || !self.replaces_every_key(&observed) {
                    self.print_result(first_signing, &observed);
                    self.print_existing_key(has_existed, &observed);
                    return Ok(());
                }
                self.progress
                    .print("the current signing key existed before this command, so one more rotation follows");
                stage = RotationStage::Idle;
            }
            if step.stage == RotationStage::Idle
                && step.holds.is_empty()
                && observed.issuer.origin() == CaOrigin::Brought
            {
                return Err(no_next_ca_error(&observed));
            }
            if step.stage == RotationStage::Idle && stage == RotationStage::Idle && self.args.trusted_outside {
                return Err(not_started_error());
            }
            // A node that does not respond for a moment makes an earlier stage incomplete.
            if step.stage > stage {
                stage = step.stage;
                performed_at.clear();
                printed_holds.clear();
                self.progress.bar.set_position(stage.completed());
                self.progress.print(&stage.to_string());
            }
            let is_due =
                |action: &&RotationAction| performed_at.get(*action).is_none_or(|at| at.elapsed() > REPEAT_INTERVAL);
            let due = Vec::from_iter(step.actions.iter().filter(is_due).cloned());
            let may_be_last = Instant::now() + MAX_POLL_INTERVAL + SILENT_WAIT >= deadline;
            if may_be_last || due.is_empty() && acted_at.elapsed() > SILENT_WAIT {
                self.extend_first_stage(&step, &observed).await?;
                self.print_new_holds(&step, &mut printed_holds);
            }
            self.progress.wait.set_cause(describe_wait(stage, &step.holds));
            interval = (2 * interval).min(MAX_POLL_INTERVAL);
            if !due.is_empty() && self.actor(&observed).perform(&due).await? {
                acted_at = Instant::now();
                performed_at.extend(due.into_iter().map(|action| (action, acted_at)));
                interval = FIRST_POLL_INTERVAL;
                self.progress.wait.set_cause(describe_wait(stage, &step.holds));
            }
            sleep(interval).await;
            observed = self.observe().await?;
        }
    }

    async fn observe(&self) -> Result<ObservedRotation, CommandError> {
        self.retry("observing", async || self.observer.observe().await).await
    }

    /// In a dry run, a check that has not succeeded in a few attempts is an error.
    async fn retry<T>(&self, state: &str, check: impl AsyncFn() -> Result<T, StepError>) -> Result<T, CommandError> {
        let begun = Instant::now();
        let attempt = async || {
            let cause = match check().await {
                result if !self.args.dry_run || begun.elapsed() < DRY_RUN_TIMEOUT => return result,
                Err(StepError::NotYet(cause)) => format!("{state}: {cause}"),
                Err(StepError::Api(error)) => return Err(StepError::Failed(self.progress.api_failure(&error))),
                result => return result,
            };
            Err(StepError::Failed(CommandError::new(Exit::Retryable, Reason::CaRotationTimedOut, cause)))
        };
        self.progress.retry_within_step(state, attempt).await
    }

    fn locks_out_all(&self) -> bool {
        self.args.lock_out.iter().any(|name| name == ALL_CLIENTS)
    }

    /// After a leak, the next CA may have leaked too. It stays only if the user supplies it, or has prepared clients for it.
    fn replaces_every_key(&self, observed: &ObservedRotation) -> bool {
        self.locks_out_all() && !self.args.trusted_outside && observed.issuer.origin() != CaOrigin::Brought
    }

    /// A person may end the command while it waits. The signer must then not lock out the client a day later.
    async fn extend_first_stage(&self, step: &RotationStep, observed: &ObservedRotation) -> Result<(), CommandError> {
        let is_waiting = observed.observation.next.is_some() && !step.holds.is_empty() && self.args.lock_out.is_empty();
        let patch = observed.secret.long_wait_patch(observed.issuer.ca.certificate().not_after());
        let Some(patch) = patch.filter(|_| is_waiting) else { return Ok(()) };
        match self.observer.secrets.patch(&observed.secret, &patch).await {
            // The next observation has the new version.
            Err(error) if error.is_conflict() => Ok(()),
            patched => patched.map_err(|error| self.progress.api_failure(&error)),
        }
    }

    /// After a leak, the stored rotation must not depend on the user's Secret. Otherwise its owner corrects that first.
    fn check_input(&self, stage: RotationStage, observed: &ObservedRotation) -> Result<(), CommandError> {
        let Some(error) = observed.input_error.clone() else { return Ok(()) };
        if stage == RotationStage::Idle {
            return Err(error.into());
        }
        if self.locks_out_all() {
            return Ok(());
        }
        let note = "Correct that Secret. After a leak, --lock-out all completes the stored rotation without it.";
        Err(CommandError::from(error).with_notes(vec![note.to_owned()]))
    }

    /// The signer stops if the Secret with the cluster's name is deleted, but the nodes need it to leave the old CA.
    async fn keep_copy_signing(&self, stage: RotationStage, observed: &ObservedRotation) -> Result<(), CommandError> {
        let secrets = &self.observer.secrets;
        let copy = &observed.secret;
        let is_deleted = observed.input_error.as_ref().is_some_and(|error| error.reason() == Reason::CaSecretMissing);
        if !is_deleted || copy.metadata.name != secrets.owner.copy_name() {
            return Ok(());
        }

        let now = self.session.now().await;
        let is_needed = stage != RotationStage::Idle;
        let is_set = copy.time(CaTime::CompletingUntil, None) > Some(now);
        if is_needed == is_set {
            return Ok(());
        }
        let until = is_needed.then(|| now + self.args.timeout);
        secrets.set_completing(copy, until).await.map_err(|error| self.progress.api_failure(&error))
    }

    /// A tool may have renewed the CA with its key, or may have put the former CA back.
    fn check_key_is_replaced(&self, observed: &ObservedRotation) -> Result<(), CommandError> {
        if !observed.secret.is_key_kept() {
            return Ok(());
        }

        let message = "the last change to your Secret kept the CA's key, so all certificates that it issued stay valid";
        if self.args.lock_out.is_empty() {
            self.progress.print(message);
            return Ok(());
        }
        Err(CommandError::new(
            Exit::ActionRequired,
            Reason::CaNotManaged,
            format!("{message}; put a CA with a new key into the Secret"),
        ))
    }

    /// With this record, the signer refuses an older CA also after the loss of the whole Kubernetes.
    async fn record_revision(&self, observed: &ObservedRotation) {
        let Some(revision) = &observed.revision else { return };
        let place = RecordPlace::of_ca_revision(&self.session.api, &self.session.cluster);
        if let Err(error) = place.change(|_| Ok(Some(revision.clone()))).await {
            let cause = error_chain(&error);
            self.progress.print(&format!(
                "delete the backups of the old CA, because a restore may not detect that they are outdated: {cause}"
            ));
        }
    }

    fn plan(&self, observed: &ObservedRotation, waits_for_sidecars: bool) -> RotationStep {
        let overrides = RotationOverrides {
            is_trusted_outside: self.args.trusted_outside,
            locked_out: self.args.lock_out.clone(),
            waits_for_sidecars,
        };
        next_step(&observed.observation, &overrides)
    }

    fn actor<'a>(&'a self, observed: &'a ObservedRotation) -> RotationActor<'a> {
        RotationActor {
            session: self.session,
            progress: &self.progress,
            secrets: &self.observer.secrets,
            orders_port: self.args.orders.port,
            locks_out: !self.args.lock_out.is_empty(),
            observed,
        }
    }

    /// After stage 1, the CA that signs is already the new one of that rotation.
    fn print_earlier_rotation(&self, stage: RotationStage, observed: &ObservedRotation) {
        if let Some(input) = observed.secret.input_name() {
            if stage != RotationStage::Idle && observed.input_error.is_some() {
                let next = observed.secret.next_certificate();
                let last = next.as_ref().unwrap_or(observed.issuer.ca.certificate()).fingerprint().short();
                self.progress.print(&format!(
                    "Secret {input} cannot be used, and the stored rotation ends with the CA {last}; if that key has \
                     leaked, store a new one"
                ));
            } else if stage != RotationStage::Idle {
                self.progress.print(&format!(
                    "the rotation ends with the CA in Secret {input}; if that key has leaked, replace it"
                ));
            }
        } else if self.replaces_every_key(observed) {
            if stage != RotationStage::Idle {
                self.progress
                    .print("this run completes the rotation in progress, and also replaces a CA that already exists");
            }
        } else if stage > RotationStage::Trust && observed.observation.is_published {
            let subject = observed.issuer.ca.certificate().subject();
            self.progress.print(&format!(
                "this run completes an earlier rotation and keeps {subject}; a second run replaces it"
            ));
        } else if observed.observation.next.is_some() {
            self.progress.print(
                "the next CA already exists; if its Secret has leaked since then, --lock-out all replaces it too",
            );
        }
    }

    fn print_result(&self, first_signing: Fingerprint, observed: &ObservedRotation) {
        let ClusterSession { cluster, flags, .. } = self.session;
        if !observed.keep_connections.is_empty() {
            let pods = BoundedText::new(observed.keep_connections.join(", "));
            self.progress.print(&format!(
                "connections that use the old CA stay open in {pods}, which run without kraftlet's engine; to close \
                 them: kubectl kraftlet restart --cluster {cluster}{flags}"
            ));
        }
        let subject = observed.issuer.ca.certificate().subject();
        let result = if first_signing == observed.observation.signing {
            format!("the earlier rotation is complete, and the CA is now {subject}; back it up")
        } else {
            format!("the CA is now {subject}; back it up")
        };
        self.progress.print(&result);
        if observed.input_error.is_some() {
            self.progress
                .print("your Secret still cannot be used; put this CA or a new CA into it: docs/how-to/own-ca.md");
        }
        if let Some(note) = further_trust(observed) {
            self.progress.print(&note);
        }
    }

    /// The last line. A user's key is always older than its import.
    fn print_existing_key(&self, has_existed: bool, observed: &ObservedRotation) {
        let is_users = observed.issuer.origin() == CaOrigin::Brought;
        if self.locks_out_all() && (has_existed || is_users) {
            let remedy = if is_users {
                "store a new key, and run the command again"
            } else {
                "run the command without --trusted-outside"
            };
            self.progress
                .print(&format!("the current signing key existed before this command; if it has leaked, {remedy}"));
        }
    }

    fn print_new_holds(&self, step: &RotationStep, printed: &mut Vec<RotationHold>) {
        let new = Vec::from_iter(step.holds.iter().filter(|hold| !printed.contains(hold)).cloned());
        self.print_holds("waiting for", &new);
        let advice = self.advice(step.stage, &step.holds);
        if let Some(advice) = advice.filter(|advice| Some(advice) != self.advice(step.stage, printed).as_ref()) {
            self.progress.print(&format!("  {advice}"));
        }
        printed.clone_from(&step.holds);
    }

    fn print_holds(&self, verb: &str, holds: &[RotationHold]) {
        for hold in holds.iter().take(MAX_SHOWN_HOLDS) {
            self.progress.print(&format!("  {verb} {}", BoundedText::new(hold)));
        }
        if holds.len() > MAX_SHOWN_HOLDS {
            self.progress.print(&format!("  {verb} {} more", holds.len() - MAX_SHOWN_HOLDS));
        }
    }

    fn advice(&self, stage: RotationStage, holds: &[RotationHold]) -> Option<String> {
        let ClusterSession { cluster, flags, .. } = self.session;
        let needed = BTreeSet::from_iter(holds.iter().filter_map(|hold| hold.needs));
        let sentences = needed.iter().map(|files| match files {
            NeededFiles::Certificate => format!(
                "Clients without the sidecar need a new Secret (kubectl kraftlet client NAME --cluster {cluster}{flags}) \
                 and a restart"
            ),
            NeededFiles::Truststore => format!(
                "Clients without a certificate, such as SASL clients, need the new {cluster}.truststore.pem from the \
                 ConfigMap kraftlet-trust and a restart"
            ),
        });
        let need = Vec::from_iter(sentences).join(". ");
        let has_outside_client = !needed.is_empty();
        match stage {
            RotationStage::Trust if has_outside_client => {
                Some(format!("{need}. Then run this command with --trusted-outside."))
            }
            RotationStage::Trust if holds.iter().any(|hold| hold.name == UNKNOWN_CLIENTS) => {
                Some("If all clients have the sidecar or trust the next CA, add --trusted-outside.".to_owned())
            }
            RotationStage::Remove if has_outside_client => {
                Some(format!("{need}. To continue without waiting for a client, add --lock-out CLIENT."))
            }
            RotationStage::Idle | RotationStage::Trust | RotationStage::Issue | RotationStage::Remove => None,
        }
    }
}

fn describe_wait(stage: RotationStage, holds: &[RotationHold]) -> String {
    let mut names: Vec<&str> = holds.iter().map(|hold| hold.name.as_str()).collect();
    names.dedup();
    let waits = if names.is_empty() { String::new() } else { format!(": waiting for {}", names.join(", ")) };
    format!("{stage}{}", BoundedText::new(waits))
}

fn not_started_error() -> CommandError {
    let message =
        "no rotation is in progress, so no client can trust the next CA: run the command without --trusted-outside";
    CommandError::new(Exit::Usage, Reason::CaRotationNotStarted, message)
}

fn no_next_ca_error(observed: &ObservedRotation) -> CommandError {
    let input = observed.secret.input_name().unwrap_or(&observed.secret.metadata.name);
    let message = format!(
        "the CA in Secret {input} is already the signing CA; first put a CA with a new key into that Secret: \
         docs/how-to/own-ca.md"
    );
    CommandError::new(Exit::ActionRequired, Reason::CaNotManaged, message)
        .with_notes(Vec::from_iter(further_trust(observed)))
}

/// No rotation ends a key that the user's `ca.crt` covers.
fn further_trust(observed: &ObservedRotation) -> Option<String> {
    let other = observed.issuer.anchors.iter().find(|anchor| !anchor.is_same_ca(observed.issuer.ca.certificate()))?;
    Some(format!(
        "the nodes still accept every certificate that chains to {}, because your ca.crt contains that CA; to change \
         this, see docs/how-to/own-ca.md#what-the-nodes-trust",
        BoundedText::new(other.subject())
    ))
}
