//! The inputs that the sidecar runs on: those that `init` accepted, with which Kafka was started.
//!
//! They are in the run folder, whose path is itself a setting. The mounted settings may have become invalid, so there
//! are several ways to find the folder.
//!
//! This file does I/O.

use std::path::{Path, PathBuf};

use crate::base::{HasReason, Reason, ReportedError, error_chain, yaml};
use crate::cluster::{
    PropertyLine, PropertyOrigin, SECRETS_FILE, ServerProperties, Template, TemplateVariable, default_run_folder,
};
use crate::kubernetes::PodMetadata;
use crate::node::accepted_settings::AcceptedSettings;
use crate::node::inputs::{InputArgs, NodeInputs};
use crate::node::{accepted_settings, inputs};
use crate::program::CommandError;
use crate::{cluster, kafka};

const SERVER_PROPERTIES: &str = "server.properties";

/// The accepted inputs. If `init` has not recorded them, or if they are unusable, the mounted ones. `run_folder` is
/// `--run-folder`.
pub fn read_start_inputs(args: &InputArgs, run_folder: Option<&Path>) -> Result<NodeInputs, CommandError> {
    match read_recorded(args, run_folder) {
        Ok(Some(accepted)) => Ok(accepted),
        Ok(None) => inputs::read_inputs(args),
        Err(error) => {
            let problem = error_chain(&error);
            tracing::warn!(reason = error.reason().name(), "{problem}; the sidecar runs on the mounted settings");
            inputs::read_inputs(args)
        }
    }
}

/// The accepted inputs; `None` if `init` has recorded none for this pod, or if no pod is selected.
pub(crate) fn read_recorded(args: &InputArgs, run_folder: Option<&Path>) -> Result<Option<NodeInputs>, ReportedError> {
    let Ok(pod) = inputs::read_pod_inputs(args).map(|pod| pod.facts) else { return Ok(None) };
    let candidates =
        [run_folder.map(Path::to_owned), mounted_run_folder(args, &pod), Some(default_run_folder().into())];
    let initialized = candidates.into_iter().flatten().find(|folder| folder.join(SERVER_PROPERTIES).exists());
    let Some(folder) = initialized else { return Ok(None) };
    let file = folder.join(accepted_settings::ACCEPTED_SETTINGS_FILE);
    read_accepted(&folder, pod).map_err(|error| error.context(format!("{} cannot be used", file.display())))
}

/// `None` if the folder has no accepted settings of this pod.
fn read_accepted(folder: &Path, pod: PodMetadata) -> Result<Option<NodeInputs>, ReportedError> {
    let path = folder.join(accepted_settings::ACCEPTED_SETTINGS_FILE);
    if !path.exists() {
        return Ok(None);
    }
    let server_properties = cluster::read_no_follow(&folder.join(SERVER_PROPERTIES))?;
    let accepted = AcceptedSettings::decode(&cluster::read_no_follow(&path)?, &server_properties)
        .map_err(|error| ReportedError::new(Reason::FileUnreadable, error_chain(&error)))?;
    if accepted.pod != pod.name.to_string() {
        return Ok(None);
    }
    let mut cluster = cluster::parse_settings(accepted_settings::ACCEPTED_SETTINGS_FILE, accepted.settings.as_bytes())
        .map_err(|error| ReportedError::new(Reason::SettingsInvalid, error.without_snippets()))?;
    match accepted.identity {
        Some(identity) => cluster = cluster.with_identity(identity)?,
        None => cluster.set_mark_of(None),
    }
    let lines = property_lines(SERVER_PROPERTIES, &server_properties)?;
    let mut written = ServerProperties { lines, ..ServerProperties::default() };
    // `init` writes this file only if there are passwords.
    if folder.join(SECRETS_FILE).exists() {
        written.secrets = property_lines(SECRETS_FILE, &cluster::read_no_follow(&folder.join(SECRETS_FILE))?)?;
    }
    let inputs = inputs::with_written_properties(cluster, pod, written)
        .map_err(|error| ReportedError::new(error.reason(), error.message()))?;
    // The settings in a copy of a run folder name the original.
    let is_same_folder = inputs.run_folder.canonicalize().ok() == folder.canonicalize().ok();
    Ok(is_same_folder.then_some(inputs))
}

fn property_lines(file: &str, bytes: &[u8]) -> Result<Vec<PropertyLine>, ReportedError> {
    let line = |(key, value): (String, String)| PropertyLine::new(key, value, PropertyOrigin::File(file.to_owned()));
    Ok(kafka::parse_properties(bytes)?.into_iter().map(line).collect())
}

/// The run folder of this pod in the mounted settings, even if they are invalid.
fn mounted_run_folder(args: &InputArgs, pod: &PodMetadata) -> Option<PathBuf> {
    if let Ok(cluster) = inputs::read_cluster(&args.settings)
        && let Ok(node) = cluster.node(pod)
    {
        return cluster.render(&cluster.templates.run_folder, &node).ok().map(PathBuf::from);
    }
    let bytes = cluster::read_file(&args.settings).ok()?;
    run_folder_in(&String::from_utf8_lossy(&bytes), pod)
}

/// Renders `runFolder` of invalid settings with what is known without them. The node id is not known; by default it
/// is the ordinal.
fn run_folder_in(settings: &str, pod: &PodMetadata) -> Option<PathBuf> {
    let template: Template = top_level_text(settings, "runFolder")?.parse().ok()?;
    let ordinal = pod.name.ordinal().into();
    let rendered = template.render(ordinal, ordinal, |variable| {
        let value = match variable {
            TemplateVariable::Pod => Some(pod.name.to_string()),
            TemplateVariable::StatefulSet => Some(pod.name.stateful_set().to_owned()),
            TemplateVariable::Namespace => top_level_text(settings, "namespace").or_else(|| pod.namespace.clone()),
            TemplateVariable::Name => top_level_text(settings, "name"),
            TemplateVariable::PodIp => pod.ip.map(|ip| ip.to_string()),
            TemplateVariable::HostIp => pod.host_ip.map(|ip| ip.to_string()),
            TemplateVariable::NodeName => pod.node_name.clone(),
            TemplateVariable::Service | TemplateVariable::ClusterDomain => None,
        };
        value.ok_or_else(|| template.error("needs valid settings"))
    });
    rendered.ok().map(PathBuf::from)
}

/// The text of a key in a YAML document. If the document cannot be parsed, the line with the key is parsed alone.
fn top_level_text(document: &str, key: &str) -> Option<String> {
    let parse = |text: &str| Some(yaml::parse(text).ok()??.value().get(key)?.as_str()?.to_owned());
    parse(document).or_else(|| document.lines().filter(|line| line.starts_with(key)).find_map(parse))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_folder_is_found_in_invalid_settings() {
        let name = "demo-2".parse().unwrap();
        let pod = PodMetadata {
            name,
            namespace: Some("prod".to_owned()),
            ip: None,
            host_ip: None,
            node_name: None,
            zone: None,
        };
        for (settings, want) in [
            ("runFolder: /run/k\nunknown: 1\n", Some("/run/k")),
            ("{runFolder: '/k/{namespace}/{statefulSet}/{ordinal}', x: 1}", Some("/k/prod/demo/2")),
            ("pools: [\nname: events\nrunFolder: \"/k/{name}/{pod}\" # here\n", Some("/k/events/demo-2")),
            ("runFolder: /k/{service}\n", None),
            ("storage:\n  runFolder: /k\n", None),
        ] {
            assert_eq!(run_folder_in(settings, &pod), want.map(PathBuf::from), "{settings}");
        }
    }
}
