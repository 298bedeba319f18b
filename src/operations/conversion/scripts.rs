//! The command of a container, the mounted files that it names, and the files that those name.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::Value;

use crate::kubernetes::list;
use crate::operations::conversion::file_objects::{FileObjects, MountedFile, NamedValue};
use crate::operations::conversion::script_values::{ScriptValues, is_in_variable, references};
use crate::operations::conversion::shell;
use crate::operations::conversion::shell::ShellCommand;

pub(super) struct ContainerScripts {
    /// The words have the values of the variables that are known.
    pub commands: Vec<ShellCommand>,
    /// The mounted files with properties.
    pub property_files: Vec<(MountedFile, FileUse)>,
    /// The names of the mounted scripts that a command runs.
    pub run_files: Vec<String>,
    pub variables: BTreeMap<String, NamedValue>,
    /// The variables that the scripts and templates refer to.
    pub referenced: BTreeSet<String>,
    /// Those of them that are referred to without a default.
    pub passed_on: BTreeSet<String>,
    /// Whether the command, or a script that it runs, formats the disks.
    pub formats_storage: bool,
    pub values: ScriptValues,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FileUse {
    Unnamed,
    /// A command names its folder, or a script in the image may read it.
    Possible,
    Named,
}

impl ContainerScripts {
    pub(super) fn read(objects: &FileObjects<'_>, pod: &Value, container: &Value, is_kafka: bool) -> Self {
        let variables = objects.variables(container);
        let mut scripts = Self {
            commands: Vec::new(),
            property_files: Vec::new(),
            run_files: Vec::new(),
            values: ScriptValues::new(&variables),
            variables,
            referenced: BTreeSet::new(),
            passed_on: BTreeSet::new(),
            formats_storage: false,
        };
        let mut files = objects.mounted_files(pod, container);
        let mounted = files.len();

        scripts.add(own_commands(container), true);
        scripts.add_named(&mut files);
        let runs_entry_point = container.get("command").is_none();
        let may_use_any = (is_kafka || runs_entry_point) && files.len() == mounted;
        for file in files {
            if may_use_any {
                scripts.add_file(file, FileUse::Possible, false);
            } else if has_properties(&file) {
                scripts.add_file(file, FileUse::Unnamed, false);
            }
        }

        let mut add_references = |text: &str| {
            scripts.referenced.extend(references(text).map(str::to_owned));
            let plain = references(text).filter(|name| !text.contains(&format!("{name}:-")));
            scripts.passed_on.extend(plain.map(str::to_owned));
        };
        for (file, _) in &scripts.property_files {
            add_references(&file.text);
        }
        for command in &mut scripts.commands {
            for text in command.words.iter_mut().chain([&mut command.document]).chain(&mut command.target) {
                add_references(text);
                *text = scripts.values.expand(text);
            }
        }
        scripts
    }

    pub(super) fn has(&self, part: &str) -> bool {
        self.commands.iter().any(|command| command.has(part))
    }

    /// Whether a script may start Kafka itself, and not through the image's entry point.
    pub(super) fn starts_kafka(&self) -> bool {
        self.words().any(is_start_of_kafka)
    }

    /// The first argument of each command that starts Kafka.
    pub(super) fn started_files(&self) -> impl Iterator<Item = &str> {
        self.commands.iter().filter_map(|command| kafka_arguments(command).find(|word| !word.starts_with('-')))
    }

    /// Whether a script goes through all variables, and so may make a property of one that it does not name.
    pub(super) fn lists_variables(&self) -> bool {
        ["${!", "$(env", "`env", "printenv", "compgen", "ENVIRON"].iter().any(|part| self.has(part))
            || self.commands.iter().any(|command| command.words == ["env"])
    }

    pub(super) fn unsets(&self, variable: &str) -> bool {
        let removes = |command: &&ShellCommand| command.program() == "unset" || command.has("-u");
        self.commands.iter().filter(removes).any(|command| command.words.iter().any(|word| word == variable))
    }

    /// The name of the variable that this whole text refers to, if its value is in an object outside the manifests.
    pub(super) fn absent_variable<'t>(&self, text: &'t str) -> Option<&'t str> {
        let name = text.trim().strip_prefix('$')?.trim_matches(['{', '}', '(', ')']).split(":-").next()?;
        self.variables.get(name)?.value.is_none().then_some(name)
    }

    pub(super) fn words(&self) -> impl Iterator<Item = &str> {
        self.commands.iter().flat_map(|command| &command.words).map(String::as_str)
    }

    fn add(&mut self, commands: Vec<ShellCommand>, is_run: bool) {
        for command in commands {
            self.values.forget_changed(&command);
            let words = command.words.iter().map(|word| self.values.expand(word));
            let mut from_tool = words.skip_while(|word| !is_storage_tool(word));
            self.formats_storage |= is_run && command.program() != "echo" && from_tool.any(|word| word == "format");
            self.commands.push(command);
        }
    }

    /// Takes the files that the commands name. Those that are scripts add further commands.
    fn add_named(&mut self, files: &mut Vec<MountedFile>) {
        for wanted in [FileUse::Named, FileUse::Possible] {
            let mut searched = 0;
            while let Some(command) = self.commands.get(searched) {
                searched += 1;
                let words = Vec::from_iter(command.words.iter().map(|word| self.values.expand(word)));
                let program = self.values.expand(command.program());
                for file in files.extract_if(.., |file| use_of(file, &words) >= wanted) {
                    let is_run = names(&program, &file);
                    self.add_file(file, wanted, is_run);
                }
            }
        }
    }

    fn add_file(&mut self, file: MountedFile, usage: FileUse, is_run: bool) {
        if !is_run && has_properties(&file) {
            self.property_files.push((file, usage));
            return;
        }
        let mut commands = shell::split(&file.text);
        for command in &mut commands {
            command.is_secret = file.is_secret;
            command.is_data = !is_run && !is_script(&file);
        }
        if is_run {
            self.run_files.push(file.name().into_owned());
        }
        self.add(commands, is_run);
    }
}

/// The words after the script or the class that starts Kafka.
pub(super) fn kafka_arguments(command: &ShellCommand) -> impl Iterator<Item = &str> {
    command.words.iter().map(String::as_str).skip_while(|word| !is_start_of_kafka(word)).skip(1)
}

pub(super) fn is_start_of_kafka(word: &str) -> bool {
    word.contains("kafka-server-start") || word.contains("kafka.Kafka")
}

/// Whether the word is a part of the entry point of Apache's, Confluent's or Bitnami's image.
pub(super) fn is_entry_point(word: &str) -> bool {
    ["/etc/kafka/docker/", "/etc/confluent/docker/", "/opt/bitnami/scripts/"].iter().any(|path| word.starts_with(path))
        || ["/entrypoint.sh", "/run.sh", "/__cacert_entrypoint.sh"].contains(&word)
}

pub(super) fn is_storage_tool(word: &str) -> bool {
    word.contains("kafka-storage") || word.contains("StorageTool")
}

/// An argument with blanks is a script, as after `sh -c`.
fn own_commands(container: &Value) -> Vec<ShellCommand> {
    let (mut outer, mut commands) = (ShellCommand::default(), Vec::new());
    for word in list(Some(container), "command").iter().chain(list(Some(container), "args")).filter_map(Value::as_str) {
        if word.contains(char::is_whitespace) && outer.words.last().is_none_or(|last| last != "--override") {
            commands.extend(shell::split(word));
        } else {
            outer.words.push(word.to_owned());
        }
    }
    commands.push(outer);
    commands
}

fn use_of(file: &MountedFile, words: &[String]) -> FileUse {
    if words.iter().any(|word| names(word, file)) {
        return FileUse::Named;
    }
    let folder = file.path.parent().unwrap_or(&file.path);
    let may_match = |word: &String| {
        let is_pattern = word.contains(['*', '$']) && word.contains(&format!("{}/", folder.display()));
        is_pattern || Path::new(word) == folder
    };
    if words.iter().any(may_match) { FileUse::Possible } else { FileUse::Unnamed }
}

fn names(word: &str, file: &MountedFile) -> bool {
    let name = file.name();
    word.split(|char| !is_in_key(char)).any(|part| part == name)
}

/// A template may have any name. Most of its lines begin with a key.
fn has_properties(file: &MountedFile) -> bool {
    let lines = Vec::from_iter(file.text.lines().map(str::trim).filter(|one| !one.is_empty() && !one.starts_with('#')));
    let keys = lines.iter().filter_map(|line| line.split_once('=')).filter(|(key, _)| is_key(key.trim()));
    !is_script(file) && (file.name().contains(".properties") || keys.count() * 2 > lines.len())
}

fn is_script(file: &MountedFile) -> bool {
    file.has_extension("sh") || file.text.starts_with("#!")
}

pub(super) fn is_key(word: &str) -> bool {
    let is_dotted = word.contains('.') && word.starts_with(|char: char| char.is_ascii_lowercase());
    word == "listeners" || (is_dotted && word.chars().all(is_in_key))
}

pub(super) fn is_in_key(char: char) -> bool {
    is_in_variable(char) || char == '.' || char == '-'
}
