//! The steps that write the properties, the accepted settings and the script for Kafka's tools to the run folder.
//!
//! This file does I/O.

use crate::base::disk::DiskStep;
use crate::base::yaml::YamlNode;
use crate::cluster;
use crate::cluster::{ALLOWED_URLS_FILE, HeldChange, PropertyLine, SECRETS_FILE};
use crate::node::{ACCEPTED_SETTINGS_FILE, AcceptedSettings, NodeInputs};

/// All containers of the pod may read a file without passwords.
const PROPERTIES_MODE: u32 = 0o644;

/// Passwords are readable for the owner and for the pod's group, because Kafka may run as another user of the group.
const SECRETS_MODE: u32 = 0o440;

const SCRIPT_MODE: u32 = 0o755;

pub(super) const FOLDER_MODE: u32 = 0o755;

pub(super) fn file_steps(inputs: &NodeInputs, settings: &YamlNode, held: Option<&HeldChange>) -> Vec<DiskStep> {
    let mut steps = vec![accepted_settings_step(inputs, settings, held)];
    steps.extend(property_file_steps(inputs, held));
    steps.extend(tool_steps(inputs));
    // Options from a Secret may have passwords.
    steps.push(DiskStep::replace(
        inputs.run_folder.join(ALLOWED_URLS_FILE),
        inputs.jvm_arguments.clone(),
        SECRETS_MODE,
    ));
    for (name, content) in cluster::console_log_files(&inputs.log_levels) {
        steps.push(DiskStep::replace(inputs.run_folder.join(name), content, PROPERTIES_MODE));
    }
    steps
}

fn accepted_settings_step(inputs: &NodeInputs, settings: &YamlNode, held: Option<&HeldChange>) -> DiskStep {
    let server_properties =
        render_properties(inputs, &cluster::with_held_retention(&inputs.server_properties.lines, held));
    let mut accepted = AcceptedSettings::new(inputs.node.pod.to_string(), settings, server_properties.as_bytes());
    accepted.identity.clone_from(&inputs.cluster.identity);
    DiskStep::replace(inputs.run_folder.join(ACCEPTED_SETTINGS_FILE), accepted.encode(), PROPERTIES_MODE)
}

fn property_file_steps(inputs: &NodeInputs, held: Option<&HeldChange>) -> Vec<DiskStep> {
    let mut steps = Vec::new();
    for (name, lines) in inputs.properties_files(held) {
        let path = inputs.run_folder.join(name);
        let is_secret = name == SECRETS_FILE;
        // A file without passwords is emptied. It is not deleted, because kraftlet deletes nothing.
        if !lines.is_empty() || (is_secret && path.exists()) {
            let mode = if is_secret { SECRETS_MODE } else { mode_of(&lines) };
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
        steps.push(DiskStep::replace(run_folder.join(name), render_properties(inputs, &lines), mode_of(&lines)));
    }
    steps
}

/// A password stays in its line if that may also have a reference to a config provider.
fn mode_of(lines: &[PropertyLine]) -> u32 {
    if cluster::without_passwords(lines) == lines { PROPERTIES_MODE } else { SECRETS_MODE }
}

fn render_properties(inputs: &NodeInputs, lines: &[PropertyLine]) -> String {
    let by = format!("{}, written by kraftlet init; the next start overwrites changes", inputs.node.pod);
    cluster::render_properties(&by, lines)
}
