//! All that a pod states about the properties of its Kafka: in mounted files, in variables, and in scripts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::cluster::ImageProfile;
use crate::kafka;
use crate::kubernetes::{list, text};
use crate::operations::conversion::file_objects::{FileObjects, MountedFile, NamedValue};
use crate::operations::conversion::scripts::{ContainerScripts, FileUse, is_literal};
use crate::operations::conversion::statements::{PropertyStatement, StatementSource};
use crate::operations::conversion::{file_flow, statements};

pub(super) struct FormerConfig {
    /// The scripts of Kafka's container.
    pub scripts: ContainerScripts,
    pub init_scripts: Vec<ContainerScripts>,
    /// The paths of the mounted files that Kafka reads.
    pub files: Vec<PathBuf>,
    /// Those of them that no command is certain to read.
    pub guessed_files: Vec<PathBuf>,
    /// With increasing precedence.
    pub statements: Vec<PropertyStatement>,
    /// A message for each file or variable whose properties cannot be read.
    pub unreadable: Vec<String>,
}

/// Only a node of Kafka has these keys, and no client or tool.
const NODE_KEYS: [&str; 6] =
    ["process.roles", "node.id", "broker.id", "controller.quorum.voters", "advertised.listeners", "zookeeper.connect"];

/// Parts of the keys for retention, cleanup, replication, flushing, the log directories and the authorizer.
const CRITICAL_PARTS: [&str; 11] = [
    "retention",
    "log.clean",
    "remote.log.storage.system",
    "replication.factor",
    "min.insync",
    "min.isr",
    "unclean.leader",
    "log.flush",
    "log.dir",
    "authorizer",
    "allow.everyone",
];

/// The critical keys that Bitnami's image also reads without `CFG_` (libkafka.sh, kafka_create_alias_environment_variables).
const BITNAMI_ALIASES: [&str; 9] = [
    "default.replication.factor",
    "log.dirs",
    "log.flush.interval.messages",
    "log.flush.interval.ms",
    "log.retention.bytes",
    "log.retention.hours",
    "offsets.topic.replication.factor",
    "transaction.state.log.min.isr",
    "transaction.state.log.replication.factor",
];

impl FormerConfig {
    pub(super) fn read(objects: &FileObjects<'_>, pod: &Value, container: &Value) -> Self {
        let init_containers = list(pod.get("spec"), "initContainers").iter();
        let init_scripts = Vec::from_iter(init_containers.map(|one| ContainerScripts::read(objects, pod, one, false)));
        let scripts = ContainerScripts::read(objects, pod, container, true);
        let all = Vec::from_iter(init_scripts.iter().chain([&scripts]));

        let image = text(container, "image").and_then(ImageProfile::of_image);
        let may_be_read = |file: &MountedFile, of_container: &ContainerScripts| {
            !std::ptr::eq(of_container, &raw const scripts) || file_flow::may_be_read(file, &scripts, image)
        };
        let FileStatements { mut statements, files, guessed_files, malformed: mut unreadable } =
            read_files(&all, may_be_read);
        if image == Some(ImageProfile::Bitnami) {
            unreadable.extend(ignored_by_bitnami(&scripts));
        }
        for one in &all {
            let absent = statements::inputs_of_kafka(one).into_iter().filter_map(|text| one.absent_variable(text));
            unreadable.extend(absent.map(|name| {
                format!("the variable {name} may have Kafka's properties; add its ConfigMap or Secret to the file")
            }));
        }
        let file_keys = Vec::from_iter(statements.iter().map(|line| line.property.name.clone()));
        for one in &init_scripts {
            statements.extend(statements::of_scripts(one, &file_keys, false));
            statements.extend(possible_variables(one, |_| false));
        }
        statements.extend(statements::of_scripts(&scripts, &file_keys, true));

        if statements.iter().all(|one| one.source > StatementSource::Edit) {
            let unseen = file_flow::started_files(&scripts).filter(|file| is_on_disk(pod, container, file));
            unreadable.extend(unseen.map(|file| {
                format!(
                    "Kafka's properties {file} are on a disk; mount a ConfigMap with them there, and add it to the file"
                )
            }));
        }

        let placeholders = Vec::from_iter(all.iter().flat_map(|one| statements::placeholders(one)));
        for line in statements.iter_mut().filter(|one| one.source == StatementSource::Line) {
            let text = format!("{}={}", line.property.name, line.property.value.as_deref().unwrap_or_default());
            line.is_certain &= placeholders.iter().all(|placeholder| !text.contains(placeholder));
        }

        statements.extend(scripts.variables.values().filter_map(|variable| of_variable(variable, &scripts)));
        if image.is_none() || scripts.lists_variables() {
            let is_known =
                |one: &NamedValue| statements::key_of_variable(&one.name).is_some_and(|key| is_critical(&key));
            statements.extend(possible_variables(&scripts, is_known));
        }
        statements.sort_by_key(|one| one.source);
        Self { scripts, init_scripts, files, guessed_files, statements, unreadable }
    }

    pub(super) fn is_of_node(&self) -> bool {
        NODE_KEYS.iter().any(|key| self.has(key))
    }

    pub(super) fn has_dynamic_quorum(&self) -> bool {
        self.has("controller.quorum.bootstrap.servers") && !self.has("controller.quorum.voters")
    }

    pub(super) fn uses_bitnami_names(&self) -> bool {
        let mut names = self.scripts.variables.keys().map(String::as_str).chain(self.scripts.words());
        names.any(|name| name.starts_with("KAFKA_CFG_"))
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.values(key).next().is_some()
    }

    /// The places that give this key a value, with increasing precedence.
    pub(super) fn values(&self, key: &str) -> impl Iterator<Item = &NamedValue> {
        let all = self.statements.iter().map(|statement| &statement.property);
        all.filter(move |one| one.name == key && one.value.as_deref() != Some(""))
    }

    /// The value with the highest precedence, if it is public and the same in each pod.
    pub(super) fn literal(&self, key: &str) -> Option<&str> {
        self.values(key).last()?.public_value().filter(|value| is_literal(value))
    }

    /// The name of each listener, and its port if that can be read.
    pub(super) fn listeners(&self) -> BTreeMap<&str, Option<u16>> {
        let lists = self.values("advertised.listeners").chain(self.values("listeners"));
        let mut listeners = BTreeMap::new();
        for listener in lists.filter_map(NamedValue::public_value).flat_map(|list| list.split(',')) {
            let Some((name, address)) = listener.trim().split_once("://") else { continue };
            listeners.insert(name, address.rsplit(':').next().and_then(|port| port.parse().ok()));
        }
        listeners
    }

    /// The ports of the listeners that are not for the controllers; Kafka's default if none can be read.
    pub(super) fn broker_ports(&self) -> Vec<u16> {
        let of_controllers = self.literal("controller.listener.names").unwrap_or("CONTROLLER");
        let mut listeners = self.listeners();
        listeners.retain(|name, _| of_controllers.split(',').all(|other| other != *name));
        let ports = Vec::from_iter(listeners.into_values().flatten());
        if ports.is_empty() { vec![9092] } else { ports }
    }
}

/// Whether the key decides the fate of records, so that a file is refused if its value is unknown.
pub(super) fn is_critical(key: &str) -> bool {
    CRITICAL_PARTS.iter().any(|part| key.contains(part)) && statements::is_kafka_key(key) && !key.starts_with("sasl.")
}

#[derive(Default)]
struct FileStatements {
    statements: Vec<PropertyStatement>,
    files: Vec<PathBuf>,
    guessed_files: Vec<PathBuf>,
    malformed: Vec<String>,
}

/// If only one file has the keys of a node, Kafka reads it. A script may choose among several, or append another one.
fn read_files(
    containers: &[&ContainerScripts],
    may_be_read: impl Fn(&MountedFile, &ContainerScripts) -> bool,
) -> FileStatements {
    let mut found = FileStatements::default();
    let mut parsed = Vec::new();
    for scripts in containers {
        for (file, usage) in &scripts.property_files {
            let pairs = kafka::parse_properties(file.text.as_bytes());
            let keys = pairs.iter().flatten().map(|(key, _)| key.as_str());
            let is_node = is_node_file(file, keys.clone());
            if !is_node && !keys.clone().any(is_critical) && statements::is_for_other_program(&file.name(), keys) {
                continue;
            }
            match pairs {
                Ok(pairs) => parsed.push((file, *usage, is_node, pairs, scripts)),
                Err(error) => found.malformed.push(format!("{}: {error}", file.path.display())),
            }
        }
    }
    // Several containers may mount one file.
    parsed.sort_by_key(|(file, usage, ..)| (&file.text, std::cmp::Reverse(*usage)));
    parsed.dedup_by_key(|(file, ..)| &file.text);

    let node_uses = Vec::from_iter(parsed.iter().filter(|(_, _, is_node, ..)| *is_node).map(|(_, usage, ..)| *usage));
    let likeliest = node_uses.iter().max().copied();
    let is_single = node_uses.iter().filter(|usage| Some(**usage) == likeliest).count() == 1;
    for (file, usage, is_node, pairs, scripts) in parsed {
        let is_candidate = is_node && Some(usage) == likeliest;
        let is_used = (usage == FileUse::Certain || (is_candidate && is_single)) && may_be_read(file, scripts);
        let may_be_read_in_image = !is_node && !scripts.starts_kafka();
        if is_candidate || usage > FileUse::Unnamed || may_be_read_in_image {
            found.statements.extend(statements::of_file(file, pairs, scripts, is_used));
            found.files.extend(is_used.then(|| file.path.clone()));
            found.guessed_files.extend((is_used && usage != FileUse::Certain).then(|| file.path.clone()));
        }
    }
    found
}

/// A message for each critical variable that had no effect, and that kraftlet would apply.
fn ignored_by_bitnami(scripts: &ContainerScripts) -> impl Iterator<Item = String> {
    let unused = scripts.variables.keys().filter(|name| !scripts.referenced.contains(*name));
    unused.filter_map(|name| {
        let rest = name.strip_prefix("KAFKA_").filter(|rest| !rest.starts_with("CFG_"))?;
        statements::key_of_variable(name)
            .filter(|key| is_critical(key) && !BITNAMI_ALIASES.contains(&key.as_str()))
            .map(|_| {
                format!("Bitnami's image ignores the variable {name}; remove it, or rename it to KAFKA_CFG_{rest}")
            })
    })
}

/// Whether the file is on a volume whose content is neither in the manifests nor from the pod's containers.
fn is_on_disk(pod: &Value, container: &Value, file: &str) -> bool {
    let has_file = |mount: &&Value| text(mount, "mountPath").is_some_and(|path| Path::new(file).starts_with(path));
    let mounts = list(Some(container), "volumeMounts").iter().filter(has_file);
    let Some(mount) = mounts.max_by_key(|mount| text(mount, "mountPath").map(str::len)) else { return false };
    let volume = list(pod.get("spec"), "volumes").iter().find(|volume| volume.get("name") == mount.get("name"));
    volume
        .is_some_and(|volume| ["hostPath", "nfs", "persistentVolumeClaim"].iter().any(|key| volume.get(key).is_some()))
}

fn is_node_file<'k>(file: &MountedFile, mut keys: impl Iterator<Item = &'k str>) -> bool {
    file.name() == "server.properties" || keys.any(|key| NODE_KEYS.contains(&key))
}

fn of_variable(variable: &NamedValue, scripts: &ContainerScripts) -> Option<PropertyStatement> {
    let name = statements::key_of_variable(&variable.name)?;
    let value = variable.value.as_ref().map(|value| scripts.expand(value));
    let is_of_bitnami = variable.name.starts_with("KAFKA_CFG_");
    Some(PropertyStatement {
        is_certain: value.as_deref().is_some_and(is_literal),
        property: NamedValue { name, value, is_secret: variable.is_secret },
        source: if is_of_bitnami { StatementSource::BitnamiVariable } else { StatementSource::Variable },
    })
}

/// The variables such as `LOG_RETENTION_HOURS`, from which a script in the image may make a critical property.
fn possible_variables(
    scripts: &ContainerScripts,
    is_known: fn(&NamedValue) -> bool,
) -> impl Iterator<Item = PropertyStatement> {
    let unused =
        scripts.variables.values().filter(move |one| !scripts.referenced.contains(&one.name) && !is_known(one));
    unused.filter_map(|variable| {
        let dotted = format!(".{}", variable.name.to_lowercase().replace('_', "."));
        let mut endings = dotted.match_indices('.').filter_map(|(at, _)| dotted.get(at + 1..));
        // `LOG_DIR` is the folder of Kafka's log files.
        let whole = endings.find(|key| is_critical(key) && *key != "log.dir").map(str::to_owned);
        let short = dotted.split_once(".retention.").map(|(_, unit)| format!("log.retention.{unit}"));
        let name = whole.or(short.filter(|key| is_critical(key)))?;
        let property = NamedValue { name, ..variable.clone() };
        Some(PropertyStatement { property, source: StatementSource::Line, is_certain: false })
    })
}
