//! All that a pod states about the properties of its Kafka: in mounted files, in variables, and in scripts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::cluster::ImageProfile;
use crate::kubernetes::{list, text};
use crate::operations::conversion::critical_keys::is_critical;
use crate::operations::conversion::file_objects::{FileObjects, MountedFile, NamedValue};
use crate::operations::conversion::script_values::is_literal;
use crate::operations::conversion::scripts::{ContainerScripts, FileUse, is_entry_point, kafka_arguments};
use crate::operations::conversion::shell::ShellCommand;
use crate::operations::conversion::statements;
use crate::operations::conversion::statements::{PropertyStatement, StatementSource};
use crate::{cluster, kafka};

pub(super) struct FormerConfig {
    /// The scripts of Kafka's container.
    pub scripts: ContainerScripts,
    pub init_scripts: Vec<ContainerScripts>,
    /// The paths of the mounted files whose properties are taken.
    pub files: Vec<PathBuf>,
    /// Those of them that no command names, and that the entry point does not read.
    pub guessed_files: Vec<PathBuf>,
    /// With increasing precedence.
    pub statements: Vec<PropertyStatement>,
    /// A message for each file or variable whose properties cannot be read.
    pub unreadable: Vec<String>,
}

/// Only a node of Kafka has these keys, and no client or tool.
const NODE_KEYS: [&str; 6] =
    ["process.roles", "node.id", "broker.id", "controller.quorum.voters", "advertised.listeners", "zookeeper.connect"];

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

        let image = text(container, "image").and_then(known_profile);
        let FileStatements { mut statements, files, guessed_files, malformed: mut unreadable } =
            read_files(&all, |file| is_read_for_certain(file, &scripts, image));
        unreadable.extend(image.into_iter().flat_map(|image| ignored_variables(&scripts, image)));
        for one in &all {
            let absent = statements::inputs_of_kafka(one).into_iter().filter_map(|text| one.absent_variable(text));
            unreadable.extend(absent.map(|name| {
                format!("the variable {name} may contain Kafka properties; add its ConfigMap or Secret to the file")
            }));
        }
        statements.extend(all.iter().flat_map(|one| statements::of_scripts(one)));
        let of_init = init_scripts.iter().flat_map(|one| possible_variables(one, |_| false));
        statements.extend(of_init.map(|one| PropertyStatement { variable: None, ..one }));

        if statements.iter().all(|one| one.source == StatementSource::Mention || one.source > StatementSource::Edit) {
            let unseen = scripts.started_files().filter(|file| is_on_disk(pod, container, file));
            unreadable.extend(unseen.map(|file| {
                format!(
                    "Kafka's properties file {file} is on a disk; mount a ConfigMap with the properties at that path, \
                     and add the ConfigMap to the input file"
                )
            }));
        }

        let placeholders = Vec::from_iter(all.iter().flat_map(|one| statements::placeholders(one)));
        let templates = [StatementSource::PossibleFile, StatementSource::Line];
        for line in statements.iter_mut().filter(|one| templates.contains(&one.source)) {
            let text = format!("{}={}", line.property.name, line.property.value.as_deref().unwrap_or_default());
            line.is_final &= placeholders.iter().all(|placeholder| !text.contains(placeholder));
        }

        statements.extend(scripts.variables.values().filter_map(|variable| of_variable(variable, &scripts)));
        if image.is_none() || scripts.lists_variables() {
            let is_known = |one: &NamedValue| {
                statements::key_of_variable(&one.name).is_some_and(|key| statements::is_kafka_key(&key))
            };
            statements.extend(possible_variables(&scripts, is_known));
        }
        statements.sort_by_key(|one| one.source);
        Self { scripts, init_scripts, files, guessed_files, statements, unreadable }
    }

    /// Bitnami's entry point reads no variables if it finds a mounted file (libkafka.sh, kafka_initialize).
    pub(super) fn may_ignore_variables(&self, profile: ImageProfile) -> bool {
        let is_mounted = |folder| self.files.iter().any(|file| file.starts_with(folder));
        self.scripts.starts_kafka()
            || (profile == ImageProfile::Bitnami && profile.mounted_config_folder().is_some_and(is_mounted))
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

/// The profile that the name of an image shows. Confluent's names are unique, so a copy in any registry counts.
pub(super) fn known_profile(image: &str) -> Option<ImageProfile> {
    let name = image.rsplit('/').next()?.split([':', '@']).next()?;
    if ["cp-kafka", "cp-server"].contains(&name) {
        Some(ImageProfile::Confluent)
    } else {
        ImageProfile::of_image(image)
    }
}

#[derive(Default)]
struct FileStatements {
    statements: Vec<PropertyStatement>,
    files: Vec<PathBuf>,
    guessed_files: Vec<PathBuf>,
    malformed: Vec<String>,
}

/// A script may choose among several files, or append one. One that nothing names counts only if there is no better one.
fn read_files(containers: &[&ContainerScripts], is_certain: impl Fn(&Path) -> bool) -> FileStatements {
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
                Ok(pairs) if is_certain(&file.path) => parsed.push((file, FileUse::Named, is_node, pairs, scripts)),
                Ok(pairs) => parsed.push((file, *usage, is_node, pairs, scripts)),
                Err(error) => found.malformed.push(format!("{}: {error}", file.path.display())),
            }
        }
    }
    // Several containers may mount one file.
    parsed.sort_by_key(|(file, usage, ..)| (&file.text, std::cmp::Reverse(*usage), !is_certain(&file.path)));
    parsed.dedup_by_key(|(file, ..)| &file.text);

    let likeliest = parsed.iter().filter(|(_, _, is_node, ..)| *is_node).map(|(_, usage, ..)| *usage).max();
    for (file, usage, is_node, pairs, scripts) in parsed {
        let is_candidate = is_node && Some(usage) == likeliest;
        if is_candidate || usage > FileUse::Unnamed || (!is_node && !scripts.starts_kafka()) {
            let is_taken = is_candidate || usage == FileUse::Named;
            let source = match is_taken {
                true if is_certain(&file.path) => StatementSource::File,
                true => StatementSource::PossibleFile,
                false => StatementSource::Mention,
            };
            found.statements.extend(statements::of_file(file, pairs, scripts, source));
            found.files.extend(is_taken.then(|| file.path.clone()));
            found.guessed_files.extend((is_taken && usage != FileUse::Named).then(|| file.path.clone()));
        }
    }
    found
}

/// Whether Kafka reads this mounted file, whichever command starts it. `image` is `None` for an unknown one.
fn is_read_for_certain(file: &Path, scripts: &ContainerScripts, image: Option<ImageProfile>) -> bool {
    if scripts.starts_kafka() {
        let may_start = |one: &&ShellCommand| {
            kafka_arguments(one).next().is_some() || one.words.iter().any(|word| word == "exec" || is_entry_point(word))
        };
        let has_file = |one: &ShellCommand| kafka_arguments(one).any(|word| Path::new(word) == file);
        return scripts.started_files().next().is_some() && scripts.commands.iter().filter(may_start).all(has_file);
    }
    // Bitnami's entry point also takes the file in Kafka's own folder.
    let folders = [
        (ImageProfile::Apache, ImageProfile::Apache.mounted_config_folder()),
        (ImageProfile::Bitnami, ImageProfile::Bitnami.mounted_config_folder()),
        (ImageProfile::Bitnami, Some(ImageProfile::Bitnami.config_folder())),
    ];
    let of_image = folders.into_iter().filter(|(profile, _)| image.is_none_or(|image| image == *profile));
    of_image.filter_map(|(_, folder)| folder).any(|folder| file == Path::new(folder).join("server.properties"))
}

/// A message for each critical variable that had no effect, because only Bitnami's image has the prefix `KAFKA_CFG_`.
fn ignored_variables(scripts: &ContainerScripts, image: ImageProfile) -> impl Iterator<Item = String> {
    let is_bitnami = image == ImageProfile::Bitnami;
    let is_read_by_script = scripts.lists_variables();
    let unused = scripts.variables.keys().filter(|name| !scripts.referenced.contains(*name));
    unused.filter_map(move |name| {
        let key = statements::key_of_variable(name).filter(|key| is_critical(key))?;
        let right_name = match name.strip_prefix("KAFKA_CFG_") {
            Some(rest) if !is_bitnami && !is_read_by_script && cluster::decides_fate_of_records(&key) => {
                format!("KAFKA_{rest}")
            }
            None if is_bitnami && !BITNAMI_ALIASES.contains(&key.as_str()) => name.replacen("KAFKA_", "KAFKA_CFG_", 1),
            _ => return None,
        };
        Some(format!(
            "the image ignores the variable {name}, because KAFKA_CFG_ is the prefix of Bitnami's image; \
             remove the variable, or rename it to {right_name}"
        ))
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
    let value = variable.value.as_ref().map(|value| scripts.values.expand(value));
    let is_of_bitnami = variable.name.starts_with("KAFKA_CFG_");
    Some(PropertyStatement {
        is_final: value.as_deref().is_some_and(is_literal),
        variable: Some(variable.name.clone()),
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
        let is_final = property.value.as_deref().is_some_and(is_literal);
        Some(PropertyStatement {
            property,
            source: StatementSource::Mention,
            is_final,
            variable: Some(variable.name.clone()),
        })
    })
}
