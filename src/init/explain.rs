//! `kraftlet explain`: shows what `init` would do, and why. It changes nothing.
//!
//! This file does I/O.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anstyle::{AnsiColor, Style};
use clap::Args;
use serde_json::{Value as Json, json};

use crate::base::reporting::rfc3339;
use crate::base::{Finding, Severity, error_chain};
use crate::cluster::{CertificateConfig, PropertyDifference, PropertyLine, PropertyOrigin};
use crate::init::retention::held_warning;
use crate::init::scram_users::plan_with_scram_users;
use crate::kafka::KafkaVersion;
use crate::node::{CertificateProvisioner, InputArgs, NodeInputs, RetentionNote};
use crate::program::{BOLD, CommandError, CommandOutput, GREEN, OutputFormat, RED, YELLOW};
use crate::{cluster, kafka, node};

/// Print every property of server.properties with its origin, the changes to the file, and the plan for the log
/// directories.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kraftlet explain --namespace prod --pod-name kafka-0 --settings cluster.yaml
  kraftlet explain --output json | jq '.changes'

KAFKA_* variables are read from the environment of this command. If --settings contains manifests with the pod's \
StatefulSet, the StatefulSet's image and its variables with literal values are used too. For an existing pod, use \
kubectl kraftlet explain. Nothing is written. Passwords are never printed.")]
pub struct ExplainArgs {
    #[command(flatten)]
    inputs: InputArgs,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

/// Returns the text to print. It is coloured; the caller strips the colours if the output is no terminal.
///
/// A refusal of `init` is printed after the properties, because both help to find out why a pod does not start.
pub fn explain(args: &ExplainArgs) -> Result<CommandOutput, CommandError> {
    let mut inputs = node::read_with_stateful_set(&args.inputs)?;
    let held = RetentionNote::held_change(&inputs);
    inputs.warnings.extend(held.as_ref().map(held_warning));
    inputs.server_properties.lines = cluster::with_held_retention(&inputs.server_properties.lines, held.as_ref());

    let path = inputs.run_folder.join("server.properties");
    let changes = path.exists().then(|| changes(&path, &inputs.server_properties.lines));
    let (sources, storage) = (describe_sources(&inputs)?, describe_storage_plan(&inputs));
    let view = ExplainView { inputs, path, changes, sources, storage };
    let text = args.output.render(|| view.table(), || view.json());
    Ok(CommandOutput { text, exit_error: view.storage.err() })
}

/// Each line with its origin in front.
pub fn render_lines(lines: &[PropertyLine]) -> String {
    let width = lines.iter().map(|line| line.origin.to_string().len()).max().unwrap_or_default();
    let render = |line: &PropertyLine| {
        let style = match line.origin {
            PropertyOrigin::Default => Style::new().dimmed(),
            PropertyOrigin::Derived => AnsiColor::Cyan.on_default(),
            PropertyOrigin::Settings(_) | PropertyOrigin::File(_) | PropertyOrigin::Environment(_) => YELLOW,
        };
        format!("{style}{:<width$}{style:#}  {}\n", line.origin.to_string(), line.render())
    };
    cluster::without_passwords(lines).iter().map(render).collect()
}

/// The warnings and notes about lines that Kafka ignores, after an empty line.
pub fn render_ignored_lines(lines: &[PropertyLine], version: KafkaVersion) -> String {
    let ignored = cluster::ignored_properties(lines, version);
    if ignored.is_empty() { String::new() } else { format!("\n{}\n", ignored.join("\n")) }
}

pub fn lines_to_json(lines: &[PropertyLine]) -> Json {
    let line = |line: &PropertyLine| {
        let origin = &line.origin;
        json!({"key": line.key, "value": line.value, "origin": origin.name(), "from": origin.to_string()})
    };
    cluster::without_passwords(lines).iter().map(line).collect()
}

struct ExplainView {
    inputs: NodeInputs,
    path: PathBuf,
    /// The changes to the file, or why it cannot be read. `None` if it does not exist yet.
    changes: Option<Result<Vec<PropertyDifference>, String>>,
    sources: Vec<(String, String)>,
    /// The lines about the log directories, or the refusal.
    storage: Result<Vec<String>, CommandError>,
}

fn changes(path: &Path, lines: &[PropertyLine]) -> Result<Vec<PropertyDifference>, String> {
    let after: Vec<(String, String)> = lines.iter().map(|line| (line.key.clone(), line.value.clone())).collect();
    let bytes = cluster::read_no_follow(path).map_err(|error| error_chain(&error))?;
    let before = kafka::parse_properties(&bytes).map_err(|error| error.to_string())?;
    Ok(cluster::property_differences(&before, &after))
}

fn describe_sources(inputs: &NodeInputs) -> Result<Vec<(String, String)>, CommandError> {
    let needed = inputs.cluster.certificates_of(&inputs.node).into_iter();
    needed.map(|one| Ok((one.name.clone(), describe_certificate(inputs, one)?))).collect()
}

fn describe_certificate(inputs: &NodeInputs, certificate: &CertificateConfig) -> Result<String, CommandError> {
    let fetch = node::certificate_source(inputs, certificate)?.describe();
    // Outside the pod there are no stores, and the files with further trust anchors are missing too.
    if !node::stores_folder(inputs, &certificate.name).exists() {
        return Ok(fetch);
    }
    let provisioner = CertificateProvisioner::new(inputs, certificate)?;
    Ok(provisioner.kept_leaf(SystemTime::now()).map_or(fetch, |leaf| {
        let (short, end) = (leaf.fingerprint().short(), rfc3339(leaf.not_after()));
        let due = rfc3339(provisioner.schedule.due_at(leaf.validity()));
        format!("keep certificate {short}, due for renewal at {due:.0}, valid until {end:.0}")
    }))
}

/// The plan for the storage without queries to other controllers: `explain` may run where it cannot reach them.
fn describe_storage_plan(inputs: &NodeInputs) -> Result<Vec<String>, CommandError> {
    let wanted = node::required_storage(inputs)?;
    let found = node::observe_storage(&wanted);
    node::check_without_peers(inputs, &wanted, &found)?;
    let ids = node::random_ids(&found)?;
    let plan = plan_with_scram_users(inputs, &wanted, |wanted| node::plan_with_responses(wanted, &found, &[], &ids))?;
    node::check_first_start(inputs, &plan)?;
    // `init` generates other ids.
    let without_ids = |line: String| ids.iter().fold(line, |line, id| line.replace(&id.to_string(), "<random>"));
    let query_note =
        Severity::Note.label("init first queries the other nodes and may wait for them; explain does not query them");
    let mut lines: Vec<String> = plan.directories.iter().map(ToString::to_string).map(without_ids).collect();
    lines.extend(plan.steps.iter().map(|step| format!("  {step}")));
    lines.extend(plan.notes.iter().map(Finding::line));
    lines.extend(node::static_disk_warning(inputs, &wanted).as_ref().map(Finding::line));
    lines.extend(node::needs_peers(&wanted, &found).then_some(query_note));
    Ok(lines)
}

impl ExplainView {
    fn table(&self) -> String {
        let NodeInputs { node, cluster, server_properties, .. } = &self.inputs;
        let (pod, node_id, roles, version) = (&node.pod, node.node_id, node.pool.roles, cluster.kafka_version);
        let mut text = format!("{BOLD}{pod}{BOLD:#}: node {node_id}, {roles}, Kafka {version}\n\n");
        text.push_str(&format!("{BOLD}{}{BOLD:#}\n", self.path.display()));
        text.push_str(&render_lines(&server_properties.lines));
        text.push_str(&render_ignored_lines(&server_properties.lines, version));
        let warnings = self.inputs.rendered_warnings().into_iter();
        let mut lines: Vec<String> =
            warnings.map(|warning| format!("\n{}", Severity::Warning.label(warning))).collect();
        match &self.changes {
            None => lines.push("\nThe file does not exist yet.".to_owned()),
            Some(Err(error)) => lines.push(format!("\nThe file cannot be compared: {error}")),
            Some(Ok(keys)) if keys.is_empty() => lines.push("\nThe file is up to date.".to_owned()),
            Some(Ok(keys)) => {
                lines.push(format!("\n{BOLD}Changes to the file{BOLD:#}"));
                for PropertyDifference { key, before, after } in keys {
                    lines.extend(before.iter().map(|value| format!("{RED}- {key}={value}{RED:#}")));
                    lines.extend(after.iter().map(|value| format!("{GREEN}+ {key}={value}{GREEN:#}")));
                }
            }
        }
        lines.push(format!("\n{BOLD}Certificates{BOLD:#}"));
        lines.extend(self.sources.iter().map(|(name, description)| format!("{name}: {description}")));
        if let Some(variable) = node::kafka_environment(&self.inputs) {
            lines.push(format!("\n{BOLD}Environment of Kafka's container{BOLD:#}\n{variable}"));
        }
        lines.push(format!("\n{BOLD}Log directories{BOLD:#}"));
        lines.extend(self.storage.iter().flatten().cloned());
        text + &lines.join("\n") + "\n"
    }

    fn json(&self) -> Json {
        let NodeInputs { node, cluster, server_properties, .. } = &self.inputs;
        let changes = match &self.changes {
            None => json!("new"),
            Some(Err(error)) => json!({ "unreadable": error }),
            Some(Ok(keys)) => {
                keys.iter().map(|one| json!({"key": one.key, "before": one.before, "after": one.after})).collect()
            }
        };
        let sources = self.sources.iter().map(|(name, description)| json!({"name": name, "source": description}));
        json!({
            "pod": node.pod.to_string(),
            "nodeId": node.node_id.get(),
            "roles": node.pool.roles.to_string(),
            "file": self.path.display().to_string(),
            "lines": lines_to_json(&server_properties.lines),
            "ignored": cluster::ignored_properties(&server_properties.lines, cluster.kafka_version),
            "changes": changes,
            "warnings": self.inputs.rendered_warnings(),
            "certificates": sources.collect::<Json>(),
            "environment": node::kafka_environment(&self.inputs),
            "disks": self.storage.as_deref().unwrap_or_default(),
            "refused": self.storage.as_ref().err().map(ToString::to_string),
        })
    }
}
