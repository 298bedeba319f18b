//! The command of a container, the mounted files that it names, and the files that those name.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::Value;

use crate::cluster::ImageProfile;
use crate::kafka;
use crate::kubernetes::list;
use crate::operations::conversion::file_objects::{FileObjects, MountedFile, NamedValue};
use crate::operations::conversion::shell;
use crate::operations::conversion::shell::ShellCommand;

pub(super) struct ContainerScripts {
    /// The words have the values of the variables that are known.
    pub commands: Vec<ShellCommand>,
    /// The mounted files with properties.
    pub property_files: Vec<(MountedFile, FileUse)>,
    pub variables: BTreeMap<String, NamedValue>,
    /// The variables that the scripts refer to.
    pub referenced: BTreeSet<String>,
    /// Whether the command, or a script that it runs, formats the disks.
    pub formats_storage: bool,
    /// `None` for a variable that may have several values.
    literals: BTreeMap<String, Option<String>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FileUse {
    Unnamed,
    /// A branch names the file, or a command names its folder, or a script in the image may read it.
    Possible,
    Certain,
}

impl ContainerScripts {
    pub(super) fn read(objects: &FileObjects<'_>, pod: &Value, container: &Value, is_kafka: bool) -> Self {
        let variables = objects.variables(container);
        let literal = |one: &NamedValue| one.public_value().filter(|value| is_literal(value)).map(str::to_owned);
        let mut scripts = Self {
            commands: Vec::new(),
            property_files: Vec::new(),
            literals: variables.iter().map(|(name, one)| (name.clone(), literal(one))).collect(),
            variables,
            referenced: BTreeSet::new(),
            formats_storage: false,
        };
        let mut files = objects.mounted_files(pod, container);
        let mounted = files.len();

        scripts.add(own_commands(container), true);
        scripts.add_named(&mut files);
        let runs_entry_point = container.get("command").is_none();
        let may_use_any = (is_kafka || runs_entry_point) && files.len() == mounted;
        for file in files {
            if is_kafka && is_read_by_entry_point(&file.path) {
                scripts.add_file(file, FileUse::Certain, false);
            } else if may_use_any {
                scripts.add_file(file, FileUse::Possible, false);
            } else if has_properties(&file) {
                scripts.add_file(file, FileUse::Unnamed, false);
            }
        }

        let mut commands = std::mem::take(&mut scripts.commands);
        for command in &mut commands {
            for text in command.words.iter_mut().chain([&mut command.document]).chain(&mut command.target) {
                scripts.referenced.extend(references(text).map(|(name, _)| name.to_owned()));
                *text = scripts.expand(text);
            }
        }
        Self { commands, ..scripts }
    }

    /// Replaces the references to variables that have one public, literal value.
    pub(super) fn expand(&self, text: &str) -> String {
        let mut expanded = text.split('$').next().unwrap_or_default().to_owned();
        for part in text.split('$').skip(1) {
            let known = reference(part).and_then(|(name, rest)| Some([self.literals.get(name)?.as_deref()?, rest?]));
            // Variables that refer to each other can multiply their length.
            expanded.extend(known.filter(|_| expanded.len() < kafka::MAX_PROPERTIES_BYTES).unwrap_or(["$", part]));
        }
        expanded
    }

    pub(super) fn has(&self, part: &str) -> bool {
        self.commands.iter().any(|command| command.has(part))
    }

    /// Whether a script starts Kafka itself, and not through the image's entry point.
    pub(super) fn starts_kafka(&self) -> bool {
        self.words().any(is_start_of_kafka)
    }

    /// Whether a script goes through all variables, and so may make a property of one that it does not name.
    pub(super) fn lists_variables(&self) -> bool {
        ["${!", "$(env", "`env", "printenv", "compgen", "ENVIRON"].iter().any(|part| self.has(part))
            || self.commands.iter().any(|command| command.words == ["env"])
    }

    /// The name of the variable that this whole text refers to, if its value is in an object outside the manifests.
    pub(super) fn absent_variable<'t>(&self, text: &'t str) -> Option<&'t str> {
        let (name, rest) = reference(text.trim().strip_prefix('$')?)?;
        (rest == Some("") && self.variables.get(name)?.value.is_none()).then_some(name)
    }

    pub(super) fn words(&self) -> impl Iterator<Item = &str> {
        self.commands.iter().flat_map(|command| &command.words).map(String::as_str)
    }

    fn add(&mut self, commands: Vec<ShellCommand>, is_run: bool) {
        for command in commands {
            for (name, value) in assignments(&command) {
                let value = Some(self.expand(value)).filter(|value| is_literal(value) && !command.is_secret);
                let is_single = self.literals.get(name).map_or(!command.is_conditional, |known| *known == value);
                self.literals.insert(name.to_owned(), value.filter(|_| is_single));
            }

            for word in &command.words {
                let extended = word.split_once("+=").map(|(name, _)| name);
                let changed = if command.program() == "read" { Some(word.as_str()) } else { extended };
                self.literals.extend(changed.map(|name| (name.to_owned(), None)));
            }

            let is_tool = |word: &String| ["kafka-storage", "StorageTool"].iter().any(|tool| word.contains(tool));
            let mut from_tool = command.words.iter().map(|word| self.expand(word)).skip_while(|word| !is_tool(word));
            self.formats_storage |= is_run && command.program() != "echo" && from_tool.any(|word| word == "format");
            self.commands.push(command);
        }
    }

    /// Takes the files that the commands name. Those that are scripts add further commands.
    fn add_named(&mut self, files: &mut Vec<MountedFile>) {
        for wanted in [FileUse::Certain, FileUse::Possible] {
            let mut searched = 0;
            while let Some(command) = self.commands.get(searched) {
                searched += 1;
                let words = Vec::from_iter(command.words.iter().map(|word| self.expand(word)));
                let (program, is_conditional) = (self.expand(command.program()), command.is_conditional);
                let is_shell = ["sh", "bash", "source", "."].contains(&program.as_str());
                for file in files.extract_if(.., |file| use_of(file, &words, is_conditional) >= wanted) {
                    let is_run = program == file.name() || (is_shell && words.iter().any(|word| names(word, &file)));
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
            command.is_conditional |= usage != FileUse::Certain;
        }
        self.add(commands, is_run);
    }
}

/// Each `NAME=value` before the program, or after `export` or its like.
pub(super) fn assignments(command: &ShellCommand) -> impl Iterator<Item = (&str, &str)> {
    let is_declaration = ["export", "declare", "local", "readonly"].contains(&command.program());
    let is_prefix = move |word: &&String| is_declaration || word.contains('=') || *word == "env" || *word == "exec";
    let pairs = command.words.iter().take_while(is_prefix).filter_map(|word| word.split_once('='));
    pairs.filter(|(name, _)| name.chars().all(is_in_variable))
}

/// Whether no shell, template or kubelet replaces a part of the value.
pub(super) fn is_literal(value: &str) -> bool {
    !value.contains(['$', '`']) && !value.contains("{{")
}

pub(super) fn is_start_of_kafka(word: &str) -> bool {
    word.contains("kafka-server-start") || word.contains("kafka.Kafka")
}

pub(super) fn is_read_by_entry_point(file: &Path) -> bool {
    let folders = [ImageProfile::Apache, ImageProfile::Bitnami].map(ImageProfile::mounted_config_folder);
    folders.into_iter().flatten().any(|folder| file == Path::new(folder).join("server.properties"))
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

fn use_of(file: &MountedFile, words: &[String], is_conditional: bool) -> FileUse {
    if words.iter().any(|word| names(word, file)) {
        // The test whether a mounted file exists is no real condition.
        let is_test = words.windows(2).any(|pair| matches!(pair, [flag, path] if flag == "-f" && names(path, file)));
        return if is_conditional && !is_test { FileUse::Possible } else { FileUse::Certain };
    }
    let folder = file.path.parent().unwrap_or(&file.path);
    let may_match = |word: &String| {
        let is_pattern = word.contains(['*', '$']) && word.contains(&format!("{}/", folder.display()));
        is_pattern || Path::new(word) == folder
    };
    if words.iter().any(may_match) { FileUse::Possible } else { FileUse::Unnamed }
}

pub(super) fn names(word: &str, file: &MountedFile) -> bool {
    let name = file.name();
    word.split(|char| !is_in_key(char)).any(|part| part == name)
}

/// A template may have any name. Most of its lines begin with a key.
fn has_properties(file: &MountedFile) -> bool {
    let lines = Vec::from_iter(file.text.lines().map(str::trim).filter(|one| !one.is_empty() && !one.starts_with('#')));
    let keys = lines.iter().filter_map(|line| line.split_once('=')).filter(|(key, _)| is_key(key.trim()));
    let is_script = file.has_extension("sh") || file.text.starts_with("#!");
    !is_script && (file.name().contains(".properties") || keys.count() * 2 > lines.len())
}

pub(super) fn is_key(word: &str) -> bool {
    let is_dotted = word.contains('.') && word.starts_with(|char: char| char.is_ascii_lowercase());
    word == "listeners" || (is_dotted && word.chars().all(is_in_key))
}

pub(super) fn is_in_key(char: char) -> bool {
    is_in_variable(char) || char == '.' || char == '-'
}

fn is_in_variable(char: char) -> bool {
    char.is_ascii_alphanumeric() || char == '_'
}

fn references(text: &str) -> impl Iterator<Item = (&str, Option<&str>)> {
    text.split('$').skip(1).filter_map(reference)
}

/// The name after a dollar sign. The rest of the text follows if the reference stands for the variable's whole value.
fn reference(text: &str) -> Option<(&str, Option<&str>)> {
    let inside = text.strip_prefix(['{', '(']).unwrap_or(text);
    let (name, after) = inside.split_at(inside.find(|char| !is_in_variable(char)).unwrap_or(inside.len()));
    let rest = match text.chars().next()? {
        '{' if after.starts_with(":-") => after.split_once('}').map(|(_, rest)| rest),
        '{' => after.strip_prefix('}'),
        '(' => after.strip_prefix(')'),
        _ => Some(after),
    };
    Some((name, rest))
}
