//! `kraftlet init`: writes everything that Kafka needs on the disk before it starts.
//!
//! This file does I/O.

mod peers;
mod broker_queries;
mod outdated_disk;
mod scram_users;
mod storage;
mod advice;
mod formed_mark;
mod retention;
mod explain;
mod jmx_exporter;
mod run_files;
mod certificates;
mod plan;
mod summary;

pub use explain::{ExplainArgs, explain, lines_to_json, render_ignored_lines, render_lines};

use std::path::PathBuf;
use std::time::Instant;

use clap::Args;

use crate::base::{Finding, Reason, disk};
use crate::init::advice::RefusedStart;
use crate::init::plan::{InitPlan, InitPlanner};
use crate::init::run_files::FOLDER_MODE;
use crate::node::{DiskNote, DiskOrigin, InputArgs, NodeInputs, lock};
use crate::operations::recovery::NodeRecovery;
use crate::program::{CommandError, Exit};
use crate::storage::{ClusterFormation, DesiredStorage, LogDirOutcome, META_PROPERTIES, PlannedLogDir, StoragePlan};
use crate::{cluster, node};

/// Write server.properties, format the log directories and install the certificates of this pod.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kraftlet init                                     # in a pod
  POD_NAME=kafka-0 kraftlet init --settings cluster.yaml

Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong settings or usage. If the \
command exits with 1, 2 or 64 before its first step, it has written nothing except the key of a pending request to \
cert-manager, and files in the run folder that record what other nodes have reported.")]
pub struct InitArgs {
    #[command(flatten)]
    inputs: InputArgs,
    /// The jar of kraftlet's engine, which Kafka loads if the settings have `reload: engine`. If the default file does
    /// not exist, the built-in jar is used [default: /usr/share/kraftlet/ssl-engine.jar]
    #[arg(long, env = "KRAFTLET_ENGINE_JAR", value_name = "FILE")]
    engine_jar: Option<PathBuf>,
    /// Copy jmx-agent.jar and jmx-rules.yaml from this folder to the run folder. The injection sets this option if a
    /// variable of Kafka's container refers to one of these files in the run folder
    #[arg(long, env = cluster::JMX_EXPORTER_VARIABLE, value_name = "FOLDER")]
    jmx_exporter: Option<PathBuf>,
}

/// Prepares the node of this pod, and returns the lines to print.
pub fn run(args: &InitArgs) -> Result<Vec<String>, CommandError> {
    let begun = Instant::now();
    let (mut inputs, settings) = node::read_with_settings(&args.inputs)?;

    // This check comes first, because the recovery of a quorum may move the metadata log.
    storage::check_unlocked(&inputs)?;
    let wanted = node::required_storage(&inputs)?;
    let origin = DiskOrigin::read(&wanted.metadata_log_dir, &inputs.cluster_id);
    set_ca_requirements(&mut inputs, origin.as_ref(), &wanted);

    let mut recovery = NodeRecovery::new(&args.inputs.settings, &inputs, origin.clone())?;
    recovery.prepare(&mut inputs).map_err(|error| with_advice(error, &inputs, &wanted, &recovery))?;

    let planner = InitPlanner {
        inputs: &inputs,
        settings: &settings,
        settings_file: &args.inputs.settings,
        engine_jar: args.engine_jar.as_deref(),
        jmx_exporter: args.jmx_exporter.as_deref(),
        recovery: &recovery,
    };
    let plan = plan_and_apply(&planner).map_err(|error| with_advice(error, &inputs, &wanted, &recovery))?;

    let mut lines = summary::summary(&inputs, &plan, begun.elapsed());
    lines.extend(plan.retention.iter().flat_map(|retention| retention.store(&inputs)).map(|warning| warning.line()));
    lines.extend(DiskOrigin::update(origin.as_ref(), &wanted.metadata_log_dir, &inputs).as_ref().map(Finding::line));
    lines
        .extend(DiskNote::update(&inputs, &recovery.adjust(wanted.clone()), &plan.storage).as_ref().map(Finding::line));
    lines.extend(node::static_disk_warning(&inputs, &wanted).as_ref().map(Finding::line));
    Ok(lines)
}

/// If the cluster has run, the signer must give this node neither a new CA nor one that a rotation has retired.
fn set_ca_requirements(inputs: &mut NodeInputs, origin: Option<&DiskOrigin>, wanted: &DesiredStorage) {
    inputs.needs_existing_ca = match origin {
        Some(origin) => origin.shows_signer_ca(inputs),
        // The nodes with data know whether there was a CA, so one with an empty disk must not be the first to get one.
        None => wanted.formation == ClusterFormation::Formed && !wanted.metadata_log_dir.join(META_PROPERTIES).exists(),
    };
    inputs.ca_revisions = origin.map(|origin| origin.ca_revisions(inputs)).unwrap_or_default();
}

/// Holds the lock of the run folder while it writes.
fn plan_and_apply(planner: &InitPlanner<'_>) -> Result<InitPlan, CommandError> {
    // The lock needs the folder, and a refusal must change nothing. So the plan comes before a new folder.
    let run_folder = &planner.inputs.run_folder;
    let mut early_plan = None;
    if !run_folder.exists() {
        early_plan = Some(planner.plan()?);
        disk::apply(&disk::create_dir_steps(run_folder, FOLDER_MODE))?;
    }
    let _lock = lock(run_folder)?;

    // A concurrent run may have created the folder and finished already. Then the early plan is outdated.
    let is_unused = run_folder.read_dir().is_ok_and(|mut entries| entries.next().is_none());
    let plan = match early_plan {
        Some(plan) if is_unused => plan,
        Some(_) | None => planner.plan()?,
    };

    check_still_unformatted(&plan.storage)?;
    disk::apply(&plan.steps)?;
    planner.recovery.finish()?;
    Ok(plan)
}

/// Adds what a person can do about a refused start, and logs the state of the disk for `recover-quorum`.
fn with_advice(
    error: CommandError,
    inputs: &NodeInputs,
    wanted: &DesiredStorage,
    recovery: &NodeRecovery,
) -> CommandError {
    recovery.log_disk_report(inputs.is_formed(), &error);

    let found = &node::observe_storage(wanted);
    let start = RefusedStart { inputs, found, wanted, noted_recovery: recovery.noted_record() };
    let notes = start.notes(&error);
    error.with_notes(notes)
}

/// Refuses if another process has formatted a log directory since it was observed. A source may need half a minute for
/// a certificate. If two pods have the same volume, Kafka may already be running there in the other one.
fn check_still_unformatted(plan: &StoragePlan) -> Result<(), CommandError> {
    let is_formatted = |dir: &&PlannedLogDir| {
        matches!(dir.outcome, LogDirOutcome::ToFormat { .. })
            && dir.path.join(META_PROPERTIES).symlink_metadata().is_ok()
    };
    let Some(dir) = plan.directories.iter().find(is_formatted) else { return Ok(()) };
    let path = dir.path.display();
    let message = format!("another process has formatted log directory {path} since this process started");
    Err(CommandError::new(Exit::Retryable, Reason::StorageRefused, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::disk::DiskStep;
    use crate::kafka::DirectoryId;
    use crate::storage::DirectoryType;

    #[test]
    fn log_dir_that_others_have_formatted_is_refused() {
        let root = tempfile::tempdir().unwrap();
        let directory_id = DirectoryId::from_random([1; 16]).unwrap();
        let check = |outcome, want| {
            let directories = vec![PlannedLogDir { path: root.path().to_owned(), outcome }];
            let plan = StoragePlan {
                steps: Vec::new(),
                directories,
                notes: Vec::new(),
                may_begin_log: false,
                is_new_cluster: false,
            };
            assert_eq!(check_still_unformatted(&plan).map_err(|error| error.exit()), want);
        };
        let formatted = LogDirOutcome::ToFormat { directory_id, directory_type: DirectoryType::Metadata };
        check(formatted, Ok(()));
        disk::apply([&DiskStep::replace(root.path().join(META_PROPERTIES), "version=1", 0o644)]).unwrap();
        check(formatted, Err(Exit::Retryable));
        check(LogDirOutcome::Kept { directory_id: None }, Ok(()));
    }
}
