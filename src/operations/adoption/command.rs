//! `kubectl kraftlet adopt`: reads a running cluster, and prints its settings and what kraftlet would change.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use clap::Args;
use serde_json::Value;

use crate::base::disk::DiskStep;
use crate::base::reporting::BoundedText;
use crate::base::{HasReason, Reason, Severity, disk, error_chain};
use crate::kafka::KafkaVersion;
use crate::kubernetes::{INIT_CONTAINER, has_named, list};
use crate::manifest::KafkaContainer;
use crate::operations::adoption::plan::{AdoptionPlan, plan_adoption};
use crate::operations::adoption::pod_reader::PodReader;
use crate::operations::adoption::running::{RunningCluster, RunningNode, RunningStatefulSet};
use crate::program::{CommandError, CommandOutput, Exit, print_note};
use crate::session::{ClusterArgs, ObjectName};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet adopt --namespace prod events
  kubectl kraftlet adopt --namespace prod --cluster events events-controller events-broker --folder adopted

The command changes nothing in the cluster. It prints the ConfigMap with the settings. On standard error it lists \
what would change, and what it cannot carry over. It never prints passwords or keys. With --folder it writes \
settings.yaml, statefulsets.yaml and, if the cluster has passwords or keys, secret.yaml. --cluster sets the name of \
the cluster; the default is the name of the first StatefulSet.

Required permissions: get statefulsets, services and pods; create pods/exec; with TLS, get secrets; if the racks are \
zones, get nodes.
Exit codes: 0 everything is carried over; 2 manual action is required; 64 wrong usage.")]
pub(crate) struct KubectlAdoptArgs {
    /// All StatefulSets of the cluster, as NAME or statefulset/NAME
    #[arg(value_name = "STATEFULSET", required = true, value_parser = ObjectName::parse_stateful_set)]
    stateful_sets: Vec<String>,
    /// Write the manifests to this new folder
    #[arg(long, value_name = "FOLDER")]
    folder: Option<PathBuf>,
    /// Write the manifests even if something cannot be carried over, so that you can correct them manually
    #[arg(long, requires = "folder")]
    accept_incomplete: bool,
    /// The running Kafka version, if it cannot be detected from the class path or the image tag
    #[arg(long, value_name = "RELEASE")]
    kafka_version: Option<KafkaVersion>,
}

/// Only the user can read the files, because they may contain passwords.
const FILE_MODE: u32 = 0o600;

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlAdoptArgs) -> Result<CommandOutput, CommandError> {
    if let Some(folder) = args.folder.as_ref().filter(|folder| folder.exists()) {
        let message =
            format!("{} already exists: choose a new folder, so that no file is overwritten", folder.display());
        return Err(CommandError::new(Exit::Usage, Reason::FolderInvalid, message));
    }
    let namespace = cluster.kubeconfig.chosen_namespace()?;
    let reader = PodReader { kubeconfig: &cluster.kubeconfig, namespace: &namespace };
    let stateful_sets = args.stateful_sets.iter().map(|name| read_stateful_set(&reader, name));
    let stateful_sets = stateful_sets.collect::<Result<Vec<_>, _>>()?;
    let running = RunningCluster {
        name: cluster.cluster.as_ref().or(args.stateful_sets.first()).cloned().unwrap_or_default(),
        namespace: namespace.clone(),
        secrets: read_secrets(&reader, &stateful_sets)?,
        stateful_sets,
        kafka_version: args.kafka_version,
    };
    let plan = plan_adoption(&running, SystemTime::now())?;
    for (heading, changes) in &plan.changes {
        print_note(format_args!("{heading}:"));
        changes.iter().for_each(|change| print_note(format_args!("  {change}")));
    }
    plan.notes.iter().for_each(|note| print_note(Severity::Note.label(note)));
    match &args.folder {
        Some(folder) if plan.obstacles.is_empty() || args.accept_incomplete => write_files(folder, &plan)?,
        Some(folder) => print_note(
            Severity::Note.label(format_args!("{} is written only with --accept-incomplete", folder.display())),
        ),
        None => {}
    }
    let obstacles = plan.obstacles.iter().map(|obstacle| (obstacle.to_string(), Reason::AdoptionIncomplete)).collect();
    Ok(CommandOutput { text: plan.settings, exit_error: CommandError::from_messages(Exit::ActionRequired, obstacles) })
}

fn read_stateful_set(reader: &PodReader<'_>, name: &str) -> Result<RunningStatefulSet, CommandError> {
    let object = read_object(reader, "statefulset", name)?;
    let object = object.ok_or_else(|| unreadable("statefulset", name, "it does not exist"))?;
    let number = |pointer: &str| object.pointer(pointer).and_then(Value::as_u64).unwrap_or_default();
    let start = number("/spec/ordinals/start");
    let ordinals = start..start.saturating_add(number("/spec/replicas"));
    if ordinals.is_empty() {
        return Err(unreadable("statefulset", name, "it has no replicas, and only running pods can be read"));
    }
    let nodes = ordinals.map(|ordinal| read_node(reader, &format!("{name}-{ordinal}"))).collect::<Result<_, _>>()?;
    let service = match object.pointer("/spec/serviceName").and_then(Value::as_str) {
        Some(service) if !service.is_empty() => read_object(reader, "service", service)?,
        Some(_) | None => None,
    };
    Ok(RunningStatefulSet { object, service, nodes })
}

fn read_node(reader: &PodReader<'_>, name: &str) -> Result<RunningNode, CommandError> {
    let failure = |cause: &dyn Display| unreadable("pod", name, cause);
    let pod = read_object(reader, "pod", name)?.ok_or_else(|| failure(&"it does not exist"))?;
    if has_named(list(pod.get("spec"), "initContainers"), INIT_CONTAINER) {
        return Err(failure(&"kraftlet already configures Kafka in this pod"));
    }
    let container = KafkaContainer::find(&pod).map_err(|refusal| failure(&refusal))?.name;
    let process = reader.kafka_process(name, container).map_err(|error| failure(&error))?;
    let process = process.ok_or_else(|| failure(&format_args!("Kafka is not running in its container {container}")))?;
    let node = RunningNode::new(&pod, &process, &mut |path| reader.file(name, container, path));
    let mut node = node.map_err(|error| failure(&error_chain(&error)))?;
    if let Some(machine) = node.machine_without_zone() {
        // Users of one namespace often cannot read machines, and most racks follow from the pods alone.
        match read_object(reader, "node", machine) {
            Ok(machine) => node.set_zone(&machine.unwrap_or_default()),
            Err(error) => {
                print_note(Severity::Note.label(format_args!("the zone of {name} is unknown: {}", error.message())))
            }
        }
    }
    Ok(node)
}

/// The Secrets that the pods with TLS mount. One of them may have their certificate.
fn read_secrets(reader: &PodReader<'_>, sets: &[RunningStatefulSet]) -> Result<BTreeMap<String, Value>, CommandError> {
    let with_tls = sets.iter().filter(|set| set.nodes.iter().any(RunningNode::has_tls));
    let mut secrets = BTreeMap::new();
    for name in with_tls.flat_map(RunningStatefulSet::secret_names).collect::<BTreeSet<_>>() {
        secrets.extend(read_object(reader, "secret", name)?.map(|secret| (name.to_owned(), secret)));
    }
    Ok(secrets)
}

fn read_object(reader: &PodReader<'_>, kind: &str, name: &str) -> Result<Option<Value>, CommandError> {
    reader.object(kind, name).map_err(|error| unreadable(kind, name, error))
}

fn unreadable(kind: &str, name: &str, cause: impl Display) -> CommandError {
    let message = BoundedText::new(format_args!("cannot read {kind} {name}: {cause}"));
    CommandError::new(Exit::ActionRequired, Reason::AdoptionSourceUnreadable, message)
}

fn write_files(folder: &Path, plan: &AdoptionPlan) -> Result<(), CommandError> {
    fs::create_dir_all(folder).map_err(|error| {
        CommandError::new(Exit::Usage, Reason::FolderInvalid, format!("cannot create {}: {error}", folder.display()))
    })?;
    let files = [
        ("settings.yaml", Some(plan.settings.as_str())),
        ("secret.yaml", plan.secret.as_ref().map(|secret| secret.as_str())),
        ("statefulsets.yaml", Some(plan.stateful_sets.as_str()).filter(|text| !text.is_empty())),
    ];
    let step = |(name, text): (&str, Option<&str>)| Some(DiskStep::replace(folder.join(name), text?, FILE_MODE));
    let steps: Vec<DiskStep> = files.into_iter().filter_map(step).collect();
    disk::apply(&steps).map_err(|error| CommandError::from_error(Exit::ActionRequired, error.reason(), &error))
}
