//! `kubectl kraftlet replace`: plans the replacement of a node's lost machine or disk, and executes it if it is confirmed.
//!
//! This file does I/O.

use std::time::Duration;

use clap::Args;
use tokio::time::{Instant, sleep};

use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason};
use crate::on_call::{Cell, parse_timeout, render_table, span};
use crate::operations::replacement::observation::{DiskId, ReplacementObservation};
use crate::operations::replacement::replaced_pod::ReplacedPod;
use crate::operations::replacement::steps::{ReplacementPlan, ReplacementStep};
use crate::operations::replacement::{plan_text, steps};
use crate::program::{CommandError, Exit};
use crate::session::{ClusterArgs, CommandAccess, CommandProgress, ObjectName, with_cluster};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet replace --namespace prod events-1             # only prints the plan
  kubectl kraftlet replace --namespace prod events-1 --confirm   # its machine is lost
  kubectl kraftlet replace --namespace prod events-1 --confirm --disk 3f2a91c2

A disk is deleted only if it was lost with its machine, or if you pass its id with --disk, and only while other \
nodes have all its data. A machine counts as lost when its Node is deleted, or is not ready and has the taint \
node.kubernetes.io/out-of-service. The command finishes when the node is a voter and is in sync again. If it is \
interrupted, run it again: it does not delete the new disk.

Required permissions: list pods and persistentvolumeclaims; get and create pods/portforward; get configmaps, \
statefulsets and persistentvolumes; get and list nodes; with --confirm also delete pods and persistentvolumeclaims.
Exit codes: 0 planned, or the node is a voter and is in sync; 1 may succeed if tried again; 2 manual action is \
required; 64 wrong usage.")]
pub(crate) struct KubectlReplaceArgs {
    /// The pod of the node to replace. The pod does not have to exist
    #[arg(value_name = "POD", value_parser = ObjectName::parse_pod)]
    pod: String,
    /// Execute the plan
    #[arg(long)]
    confirm: bool,
    /// Also delete this disk, because it is broken; may be repeated. The plan prints the id of each disk
    #[arg(long, value_name = "ID")]
    disk: Vec<DiskId>,
    /// How long to wait for each deletion to become safe, and then for the node to be a voter and in sync
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = parse_timeout)]
    timeout: Duration,
}

struct Replacement<'a> {
    pod: ReplacedPod<'a>,
    args: &'a KubectlReplaceArgs,
    plan: ReplacementPlan,
    progress: CommandProgress,
}

/// The result of one step of the command.
enum StepOutcome {
    Deleted(String),
    /// With what it waits for.
    Waiting(String),
    Complete,
}

/// Each observation has an agent read all topics.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlReplaceArgs) -> Result<(), CommandError> {
    // The notes of an error that interrupts a confirmed replacement.
    let mut notes = Vec::new();
    let result = with_cluster(cluster, CommandAccess::Change, async |session| {
        let pod = ReplacedPod { session: &session, name: &args.pod, named_disks: &args.disk };
        let observed = pod.observe().await?;
        let operation = format!("cannot replace {}", args.pod);
        let progress = CommandProgress::new(operation, args.timeout, Reason::ReplacementTimedOut);
        let replacement = Replacement { pod, args, plan: ReplacementPlan::new(&observed, &args.disk), progress };
        if !replacement.print_plan(&observed)? {
            return Ok(());
        }
        notes.push(format!("to continue: {}", replacement.command()));
        notes.extend(replacement.disk_advice(&observed));
        replacement.execute(observed).await
    });
    result.map_err(|error| error.with_notes(notes))
}

impl Replacement<'_> {
    /// Returns whether there are steps to execute.
    fn print_plan(&self, observed: &ReplacementObservation) -> Result<bool, CommandError> {
        let name = &self.args.pod;
        self.print_state(observed);
        let step = match steps::next_step(&self.plan, observed) {
            Err(refusal) if refusal.is_retryable() && self.args.confirm => return Ok(true),
            step => step?,
        };
        if step == ReplacementStep::Complete {
            let goal = plan_text::describe_goal(observed.node.roles);
            self.progress.print(&format!("Nothing has been changed: {name} {goal}."));
        } else {
            self.progress.print(&format!("{}\n", plan_text::render_plan(&self.plan, observed)));
            if self.args.confirm {
                return Ok(true);
            }
            self.progress.print(&format!("Nothing has been changed. To proceed:\n  {}", self.command()));
        }
        self.disk_advice(observed).iter().for_each(|advice| self.progress.print(advice));
        Ok(false)
    }

    fn print_state(&self, observed: &ReplacementObservation) {
        self.progress.print(&format!("{}\n", plan_text::describe_pod(observed)));
        let describe = |disk| plan_text::describe_disk(&self.plan, disk).map(Cell::plain);
        let rows: Vec<_> = observed.disks.iter().map(describe).collect();
        if !rows.is_empty() {
            self.progress.print(&render_table(["DISK", "ID", "STATE", "PLAN"], &rows));
        }
        for id in self.args.disk.iter().filter(|id| observed.disks.iter().all(|disk| disk.id() != **id)) {
            self.progress.print(&format!(
                "{} has no disk {id}: it has already been replaced, or the id is wrong.\n",
                self.args.pod
            ));
        }
    }

    async fn execute(&self, first: ReplacementObservation) -> Result<(), CommandError> {
        let goal = plan_text::describe_goal(first.node.roles);
        let begun = Instant::now();
        let mut first = Some(first);
        while let Some(object) = self.wait_for_step(first.take(), begun).await? {
            self.progress.print(&format!("{:>4}  deleted {object}", span(begun.elapsed())));
        }
        self.progress.print(&format!("{:>4}  {} {goal}", span(begun.elapsed()), self.args.pod));
        Ok(())
    }

    /// Returns the next object that is deleted; `None` if the replacement is complete.
    async fn wait_for_step(
        &self,
        mut first: Option<ReplacementObservation>,
        begun: Instant,
    ) -> Result<Option<String>, CommandError> {
        let mut last_wait = String::new();
        let mut reason = Reason::ReplacementTimedOut;
        let step = async {
            loop {
                let outcome = match first.take() {
                    Some(observed) => self.execute_step(&observed).await,
                    None => async { self.execute_step(&self.pod.observe().await?).await }.await,
                };
                let cause;
                (cause, reason) = match outcome {
                    Ok(StepOutcome::Complete) => return Ok(None),
                    Ok(StepOutcome::Deleted(object)) => return Ok(Some(object)),
                    Ok(StepOutcome::Waiting(cause)) => (cause, Reason::ReplacementTimedOut),
                    Err(error) if error.exit() == Exit::Retryable => (error.message(), error.reason()),
                    Err(error) => return Err(error),
                };
                // The cause may have text from an agent.
                self.progress.show_wait(&span(begun.elapsed()), BoundedText::new(cause).to_string(), &mut last_wait);
                sleep(POLL_INTERVAL).await;
            }
        };
        let result = self.progress.limit("observing", step).await;
        // After a timeout, the last refusal has the more specific reason.
        result.map_err(|error| match error.reason() {
            Reason::ReplacementTimedOut => CommandError::new(error.exit(), reason, error.message()),
            _ => error,
        })
    }

    async fn execute_step(&self, observed: &ReplacementObservation) -> Result<StepOutcome, CommandError> {
        let step = steps::next_step(&self.plan, observed)?;
        let (object, is_deleted) = match step {
            ReplacementStep::Complete => return Ok(StepOutcome::Complete),
            ReplacementStep::Wait(cause) => return Ok(StepOutcome::Waiting(cause)),
            ReplacementStep::DeleteClaim(disk) => (format!("PVC {}", disk.name), self.pod.delete_claim(&disk).await?),
            ReplacementStep::DeletePod(pod) => (format!("pod {}", self.args.pod), self.pod.delete_pod(&pod).await?),
        };
        if is_deleted {
            return Ok(StepOutcome::Deleted(object));
        }
        Ok(StepOutcome::Waiting(format!("{object} has changed, and is checked again")))
    }

    /// The command that executes this plan, or continues it.
    fn command(&self) -> String {
        let session = self.pod.session;
        let mut command =
            format!("kubectl kraftlet replace{} --cluster {} {}", session.flags, session.cluster, self.args.pod);
        command.extend(self.args.disk.iter().map(|id| format!(" --disk {id}")));
        command + " --confirm"
    }

    /// Nothing shows from outside that a disk is broken. No id is suggested, because the disk may be the new one.
    fn disk_advice(&self, observed: &ReplacementObservation) -> Option<String> {
        let keeps_all = !observed.disks.is_empty() && !self.plan.deletes_any(&observed.disks);
        let advice = "If a disk is broken and its data must be deleted, add --disk with its ID.";
        (keeps_all && self.args.disk.is_empty()).then(|| advice.to_owned())
    }
}
