//! `kraftlet init`: writes everything that Kafka needs on the disk before it starts.
//!
//! This file does I/O.

mod peers;
mod broker_queries;
mod outdated_disk;
mod storage;
mod advice;
mod explain;
mod jmx_exporter;

pub use explain::{ExplainArgs, explain, lines_to_json, render_ignored_lines, render_lines};

use std::path::PathBuf;
use std::time::Instant;

use clap::Args;

use crate::base::disk::DiskStep;
use crate::base::reporting::rfc3339;
use crate::base::yaml::YamlNode;
use crate::base::{Finding, Reason, Severity, disk};
use crate::cluster::{ConfiguredSource, PropertyLine, SECRETS_FILE};
use crate::init::advice::RefusedStart;
use crate::node::{
    ACCEPTED_SETTINGS_FILE, AcceptedSettings, CertificateProvisioner, CheckedCertificate, DiskOrigin, InputArgs,
    NodeInputs, lock,
};
use crate::operations::access;
use crate::operations::recovery::NodeRecovery;
use crate::program::{CommandError, Exit};
use crate::storage::{ClusterFormation, LogDirOutcome, META_PROPERTIES, PlannedLogDir, StoragePlan};
use crate::{certificates, cluster, node};

/// Write server.properties, format the log directories and install the certificates of this pod.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kraftlet init                                     # in a pod
  POD_NAME=kafka-0 kraftlet init --settings cluster.yaml

Exit codes: 0 done; 1 may succeed if tried again; 2 a person must change something; 64 wrong settings or usage. \
If a run ends with 1, 2 or 64 before its first step, it has written nothing except the key of a pending request to \
cert-manager, and notes in the run folder on what other nodes have reported.")]
pub struct InitArgs {
    #[command(flatten)]
    inputs: InputArgs,
    /// The jar of kraftlet's engine, which Kafka loads if the settings have `reload: engine`. If the default file does
    /// not exist, the built-in jar is used [default: /usr/share/kraftlet/ssl-engine.jar]
    #[arg(long, env = "KRAFTLET_ENGINE_JAR", value_name = "FILE")]
    engine_jar: Option<PathBuf>,
    /// Copy jmx-agent.jar and jmx-rules.yaml from this folder to the run folder. The injection sets it if a variable of
    /// Kafka's container names one of them there
    #[arg(long, env = cluster::JMX_EXPORTER_VARIABLE, value_name = "FOLDER")]
    jmx_exporter: Option<PathBuf>,
}

struct InitPlan {
    storage: StoragePlan,
    certificates: Vec<CheckedCertificate>,
    revocation_notes: Vec<String>,
    steps: Vec<DiskStep>,
}

/// The properties contain no secrets. All containers of the pod may read them.
const PROPERTIES_MODE: u32 = 0o644;

/// Passwords are readable for the owner and for the pod's group, because Kafka may run as another user of the group.
const SECRETS_MODE: u32 = 0o440;

const SCRIPT_MODE: u32 = 0o755;

const FOLDER_MODE: u32 = 0o755;

/// Executes the plan and returns the lines to print.
pub fn run(args: &InitArgs) -> Result<Vec<String>, CommandError> {
    let (mut inputs, settings) = node::read_with_settings(&args.inputs)?;
    // First, because a recovery may move the metadata log.
    storage::check_unlocked(&inputs)?;
    let wanted = node::required_storage(&inputs)?;
    let origin = DiskOrigin::read(&wanted.metadata_log_dir, &inputs.cluster_id);
    inputs.needs_existing_ca = match &origin {
        Some(origin) => origin.shows_signer_ca(&inputs),
        // The nodes with data know whether there was a CA, so one with an empty disk must not be the first to get one.
        None => wanted.formation == ClusterFormation::Formed && !wanted.metadata_log_dir.join(META_PROPERTIES).exists(),
    };
    inputs.ca_revisions = origin.as_ref().map(|origin| origin.ca_revisions(&inputs)).unwrap_or_default();
    let mut recovery = NodeRecovery::new(&args.inputs.settings, &inputs, origin)?;
    let result = recovery.prepare(&mut inputs).and_then(|()| plan_and_apply(args, &inputs, &settings, &recovery));
    let mut lines = result.map_err(|error| {
        recovery.log_disk_report(inputs.cluster.formed, &error);
        let found = &node::observe_storage(&wanted);
        let notes = RefusedStart { inputs: &inputs, found, noted_recovery: recovery.noted_record() }.notes(&error);
        error.with_notes(notes)
    })?;
    lines.extend(DiskOrigin::update(&wanted.metadata_log_dir, &inputs).as_ref().map(Finding::line));
    Ok(lines)
}

fn plan_and_apply(
    args: &InitArgs,
    inputs: &NodeInputs,
    settings: &YamlNode,
    recovery: &NodeRecovery,
) -> Result<Vec<String>, CommandError> {
    let begun = Instant::now();
    let run_folder = &inputs.run_folder;
    let plan = || plan(inputs, settings, args, recovery);
    let (_lock, prepared) = if run_folder.exists() {
        (lock(run_folder)?, plan()?)
    } else {
        // Plan first: creating the folder, which is needed for the lock, is already a change.
        let prepared = plan()?;
        disk::apply(&disk::create_dir_steps(run_folder, FOLDER_MODE))?;
        let lock = lock(run_folder)?;
        // A concurrent run may have created the folder and finished already. Then the plan is outdated.
        let is_unused = run_folder.read_dir().is_ok_and(|mut entries| entries.next().is_none());
        (lock, if is_unused { prepared } else { plan()? })
    };
    check_still_unformatted(&prepared.storage)?;
    disk::apply(&prepared.steps)?;
    recovery.finish()?;
    Ok(summary(inputs, &prepared, begun))
}

/// Observes the node and plans all steps. It writes at most: a missing local CA, but only if nothing is refused;
/// the missing copy of a CA's certificate; the key of a pending request to cert-manager, because such a request
/// cannot be taken back; and notes on what other nodes have reported. The signer and cert-manager get a request only
/// after all checks that need no certificate.
fn plan(
    inputs: &NodeInputs,
    settings: &YamlNode,
    args: &InitArgs,
    recovery: &NodeRecovery,
) -> Result<InitPlan, CommandError> {
    let exporter_steps = jmx_exporter::copy_steps(args.jmx_exporter.as_deref(), &inputs.run_folder)?;
    let wanted = recovery.adjust(crate::node::required_storage(inputs)?);
    let found = crate::node::observe_storage(&wanted);
    let mut errors = Vec::new();
    let (remote, local): (Vec<_>, Vec<_>) = inputs
        .cluster
        .certificates_of(&inputs.node)
        .into_iter()
        .partition(|one| matches!(one.source, ConfiguredSource::Signer(_) | ConfiguredSource::CertManager(_)));
    let remote = successes(remote.into_iter().map(|one| CertificateProvisioner::new(inputs, one)), &mut errors);
    let provisioners = local.into_iter().map(|one| CertificateProvisioner::new(inputs, one));
    let (creating_ca, existing_ca): (Vec<_>, Vec<_>) =
        successes(provisioners, &mut errors).into_iter().partition(|provisioner| provisioner.source.would_create_ca());
    let mut certificates = successes(existing_ca.iter().map(CertificateProvisioner::fetch_and_check), &mut errors);
    let engine_steps = successes([crate::node::engine_steps(inputs, args.engine_jar.as_deref())], &mut errors);
    if !remote.is_empty() {
        // A request cannot be taken back: the signer may create a CA for it.
        errors.extend(storage::check_without_peers(inputs, &wanted, &found).err());
        errors.extend(access::check_revocation_lists(inputs, &args.inputs.settings).err());
        errors.drain(..).reduce(CommandError::combine).map_or(Ok(()), Err)?;
        certificates.extend(successes(remote.iter().map(CertificateProvisioner::fetch_and_check), &mut errors));
    }
    // The certificate for queries to other controllers.
    let name = inputs.cluster.controller_listener().and_then(|listener| listener.certificate.as_ref());
    let installed = certificates.iter().find(|checked| Some(&checked.name) == name);
    let client = installed.map(|checked| crate::node::tls_client(&checked.bundle)).transpose()?;
    let is_ca_missing = creating_ca.iter().any(|provisioner| Some(&provisioner.name) == name);
    let client = if is_ca_missing { Err("the local CA does not exist yet") } else { Ok(client.as_ref()) };
    let plan = storage::plan(inputs, &wanted, &found, client, &certificates);
    if let Some(error) = errors.into_iter().reduce(CommandError::combine) {
        return Err(plan.err().into_iter().fold(error, CommandError::combine));
    }
    let mut plan = plan?;
    if let Some(cause) = recovery.outdated_cause() {
        let peers = peers::Peers::new(inputs, client, &certificates)?;
        plan.notes.push(outdated_disk::check(inputs, &peers, &cause)?);
    }
    node::check_first_start(inputs, &plan)?;
    let mut errors = Vec::new();
    certificates.extend(successes(creating_ca.iter().map(CertificateProvisioner::fetch_and_check), &mut errors));
    errors.into_iter().reduce(CommandError::combine).map_or(Ok(()), Err)?;
    let mut steps = disk::create_dir_steps(&inputs.run_folder, FOLDER_MODE);
    steps.extend(disk::create_dir_steps(&inputs.run_folder.join("tls"), FOLDER_MODE));
    // Also the stores with a kept leaf: the trust anchors may have changed, and the truststore may be missing.
    steps.extend(certificates.iter().flat_map(|checked| checked.steps.iter().cloned()));
    steps.extend(engine_steps.into_iter().flatten());
    let bundles = certificates.iter().map(|checked| (checked.name.clone(), checked.bundle.clone())).collect();
    let (revocation_steps, revocation_notes) = access::plan_revocations(inputs, &args.inputs.settings, &bundles)?;
    steps.extend(revocation_steps);
    steps.extend(exporter_steps);
    steps.push(accepted_settings_step(inputs, settings));
    steps.extend(property_file_steps(inputs));
    steps.extend(tool_steps(inputs));
    let log_file_step = |(name, content)| DiskStep::replace(inputs.run_folder.join(name), content, PROPERTIES_MODE);
    steps.extend(cluster::CONSOLE_LOG_FILES.map(log_file_step));
    steps.extend(plan.steps.iter().cloned());
    Ok(InitPlan { storage: plan, certificates, revocation_notes, steps })
}

/// The successful results. The errors of the others are added to `errors`.
fn successes<T>(results: impl IntoIterator<Item = Result<T, CommandError>>, errors: &mut Vec<CommandError>) -> Vec<T> {
    results.into_iter().filter_map(|result| result.map_err(|error| errors.push(error)).ok()).collect()
}

/// Refuses if another process has formatted a log directory since it was observed. A source may need half a minute for
/// a certificate. If two pods have the same volume, Kafka may already be running there in the other one.
fn check_still_unformatted(plan: &StoragePlan) -> Result<(), CommandError> {
    let is_formatted = |dir: &&PlannedLogDir| {
        matches!(dir.outcome, LogDirOutcome::Formatted { .. })
            && dir.path.join(META_PROPERTIES).symlink_metadata().is_ok()
    };
    let Some(dir) = plan.directories.iter().find(is_formatted) else { return Ok(()) };
    let path = dir.path.display();
    let message = format!("another process has formatted log directory {path} since this one has started");
    Err(CommandError::new(Exit::Retryable, Reason::StorageRefused, message))
}

fn accepted_settings_step(inputs: &NodeInputs, settings: &YamlNode) -> DiskStep {
    let server_properties = render_properties(inputs, &inputs.server_properties.lines);
    let mut accepted = AcceptedSettings::new(inputs.node.pod.to_string(), settings, server_properties.as_bytes());
    accepted.identity.clone_from(&inputs.cluster.identity);
    DiskStep::replace(inputs.run_folder.join(ACCEPTED_SETTINGS_FILE), accepted.encode(), PROPERTIES_MODE)
}

fn property_file_steps(inputs: &NodeInputs) -> Vec<DiskStep> {
    let mut steps = Vec::new();
    for (name, lines) in inputs.properties_files() {
        let path = inputs.run_folder.join(name);
        let is_secret = name == SECRETS_FILE;
        // A file without passwords is emptied. It is not deleted, because kraftlet deletes nothing.
        if !lines.is_empty() || (is_secret && path.exists()) {
            let mode = if is_secret { SECRETS_MODE } else { PROPERTIES_MODE };
            steps.push(DiskStep::replace(path, render_properties(inputs, &lines), mode));
        }
    }
    steps
}

fn tool_steps(inputs: &NodeInputs) -> Vec<DiskStep> {
    let NodeInputs { cluster, node, run_folder, server_properties, client_properties, .. } = inputs;
    let script = cluster::tool_script(cluster.kafka_version);
    let mut steps = vec![DiskStep::replace(run_folder.join(cluster::TOOL_SCRIPT_FILE), script, SCRIPT_MODE)];
    for (name, lines) in cluster::tool_properties(cluster, node, &server_properties.lines, &client_properties.lines) {
        steps.push(DiskStep::replace(run_folder.join(name), render_properties(inputs, &lines), PROPERTIES_MODE));
    }
    steps
}

fn render_properties(inputs: &NodeInputs, lines: &[PropertyLine]) -> String {
    let by = format!("{}, written by kraftlet init; the next start overwrites changes", inputs.node.pod);
    cluster::render_properties(&by, lines)
}

/// A summary for the container's log.
fn summary(inputs: &NodeInputs, prepared: &InitPlan, begun: Instant) -> Vec<String> {
    let NodeInputs { cluster, node, run_folder, server_properties, .. } = inputs;
    let mut lines = vec![format!(
        "{} is node {} ({}) of cluster {}, Kafka {}",
        node.pod, node.node_id, node.pool.roles, inputs.cluster_id, cluster.kafka_version
    )];
    for checked in &prepared.certificates {
        let (name, leaf) = (&checked.name, checked.bundle.leaf());
        let action = if checked.is_kept { "kept" } else { "installed" };
        let (short, subject, end) = (leaf.fingerprint().short(), leaf.subject(), rfc3339(leaf.not_after()));
        lines.push(format!("certificate {name}: {action} leaf {short} of {subject}, valid until {end:.0}"));
        lines.extend(checked.warnings.iter().map(|warning| Severity::Warning.label(warning)));
    }
    let bundles = prepared.certificates.iter().map(|checked| (checked.name.as_str(), &checked.bundle)).collect();
    let of_trust = certificates::node_trust_warnings(cluster, &bundles);
    lines.extend(of_trust.iter().map(Finding::line));
    lines.extend(prepared.revocation_notes.iter().cloned());
    lines.extend(prepared.storage.directories.iter().map(ToString::to_string));
    lines.extend(inputs.rendered_warnings().iter().map(|warning| Severity::Warning.label(warning)));
    lines.extend(prepared.storage.notes.iter().map(Finding::line));
    lines.extend(cluster::ignored_properties(&server_properties.lines, cluster.kafka_version));
    let (path, count) = (run_folder.join("server.properties"), server_properties.lines.len());
    lines.push(format!("wrote {} ({count} lines) in {} ms", path.display(), begun.elapsed().as_millis()));
    let variable = crate::node::kafka_environment(inputs);
    lines.extend(variable.map(|variable| format!("Kafka finds the engine with {variable}, which the injection sets")));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::DirectoryId;
    use crate::storage::DirectoryType;

    #[test]
    fn log_dir_that_others_have_formatted_is_refused() {
        let root = tempfile::tempdir().unwrap();
        let directory_id = DirectoryId::from_random([1; 16]).unwrap();
        let check = |outcome, want| {
            let directories = vec![PlannedLogDir { path: root.path().to_owned(), outcome }];
            let plan = StoragePlan { steps: Vec::new(), directories, notes: Vec::new() };
            assert_eq!(check_still_unformatted(&plan).map_err(|error| error.exit()), want);
        };
        let formatted = LogDirOutcome::Formatted { directory_id, directory_type: DirectoryType::Metadata };
        check(formatted, Ok(()));
        disk::apply([&DiskStep::replace(root.path().join(META_PROPERTIES), "version=1", 0o644)]).unwrap();
        check(formatted, Err(Exit::Retryable));
        check(LogDirOutcome::Kept { directory_id: None }, Ok(()));
    }
}
