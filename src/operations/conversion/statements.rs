//! The places in which scripts and files give a property a value, or may do so.

use std::collections::BTreeMap;

use crate::cluster::ImageProfile;
use crate::operations::conversion::file_objects::{MountedFile, NamedValue};
use crate::operations::conversion::script_values::is_literal;
use crate::operations::conversion::scripts::{ContainerScripts, is_in_key, is_key, kafka_arguments};
use crate::operations::conversion::shell::ShellCommand;
use crate::{cluster, kafka};

#[derive(Clone)]
pub(super) struct PropertyStatement {
    /// Its name is the key.
    pub property: NamedValue,
    pub source: StatementSource,
    /// Whether the value is known, and nothing replaces a part of it.
    pub is_final: bool,
    /// The variable of Kafka's container that has the value.
    pub variable: Option<String>,
}

/// With increasing precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StatementSource {
    /// Any other place that names the key.
    Mention,
    /// A line of a mounted file that Kafka may have read.
    PossibleFile,
    /// A line of the mounted file that Kafka has read.
    File,
    /// A line that a script prints.
    Line,
    /// The replacement in a command of `sed`.
    Edit,
    /// A variable of the container that begins with `KAFKA_CFG_`, which only Bitnami's profile reads.
    BitnamiVariable,
    Variable,
    /// A variable that a script sets.
    Export,
    /// `--override` in a script.
    Override,
    /// `--override` in the command of a container that runs no script.
    Argument,
}

/// Parts of the names of files that Kafka's server does not read.
const OTHER_FILES: [&str; 9] =
    ["client", "consumer", "producer", "admin", "connect", "log4j", "jaas", "jmx", "meta.properties"];

impl PropertyStatement {
    pub(super) fn key(&self) -> &str {
        &self.property.name
    }

    pub(super) fn final_value(&self) -> Option<&str> {
        self.property.value.as_deref().filter(|_| self.is_final)
    }
}

/// Bitnami's names include those of the other images, apart from `CLUSTER_ID`.
pub(super) fn key_of_variable(name: &str) -> Option<String> {
    cluster::variable_key(name, ImageProfile::Bitnami).or_else(|| cluster::variable_key(name, ImageProfile::Apache))
}

pub(super) fn is_kafka_key(key: &str) -> bool {
    kafka::is_key_of_any_release(key) || key == "allow.everyone.if.no.acl.found"
}

/// Whether the name or the keys of a file show that it is for a client or for the log.
pub(super) fn is_for_other_program<'k>(path: &str, mut keys: impl Iterator<Item = &'k str>) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    let is_node = name.starts_with("server.");
    let is_other_key = |key: &str| key == "bootstrap.servers" || key.starts_with("log4j.");
    !is_node && (OTHER_FILES.iter().any(|part| name.contains(part)) || keys.any(is_other_key))
}

/// The lines of a file; of several with one key, the last.
pub(super) fn of_file(
    file: &MountedFile,
    pairs: Vec<(String, String)>,
    scripts: &ContainerScripts,
    source: StatementSource,
) -> impl Iterator<Item = PropertyStatement> {
    BTreeMap::from_iter(pairs).into_iter().map(move |(name, value)| {
        let value = if has_placeholder(&value, file.is_secret) { scripts.values.expand(&value) } else { value };
        let is_final = !has_placeholder(&value, file.is_secret);
        let property = NamedValue { name, value: Some(value), is_secret: file.is_secret };
        PropertyStatement { property, source, is_final, variable: None }
    })
}

/// Searches all commands, whether or not they run, and wherever their output goes.
pub(super) fn of_scripts(scripts: &ContainerScripts) -> Vec<PropertyStatement> {
    let has_no_script = scripts.commands.len() == 1 && scripts.starts_kafka();
    let of_override = if has_no_script { StatementSource::Argument } else { StatementSource::Override };

    let mut statements = Vec::new();
    for command in &scripts.commands {
        let mut found = CommandStatements { command, statements: &mut statements };
        let arguments = command.words.iter().skip(1).map(String::as_str);
        let is_tool = |name: &str| command.words.iter().any(|word| word.contains(name) && !word.contains(' '));
        found.add_lines(&command.document);
        match command.program() {
            _ if is_tool("kafka-topics") || (is_tool("kafka-configs") && command.has("topic")) => {}
            // It can only remove lines, and the result is safe without them.
            "grep" => {}
            "echo" => found.add_lines(&Vec::from_iter(arguments.skip_while(|one| one.starts_with('-'))).join(" ")),
            "printf" => arguments.for_each(|text| found.add_lines(text)),
            "sed" => arguments.flat_map(|text| text.split([';', '\n'])).for_each(|text| found.add_edit(text)),
            _ => found.add_words(scripts, of_override),
        }
    }

    // A variable may have whole lines or arguments. The commands have those that are known.
    for variable in scripts.variables.values() {
        if !scripts.referenced.contains(&variable.name) || !scripts.values.is_known(&variable.name) {
            let command = &ShellCommand { is_secret: variable.is_secret, ..ShellCommand::default() };
            let lines = variable.value.as_deref().filter(|value| value.contains('=')).unwrap_or_default();
            CommandStatements { command, statements: &mut statements }.add_mentions(lines);
        }
    }
    statements
}

/// The arguments of Kafka, and the files and whole lines that go into a file with its properties.
pub(super) fn inputs_of_kafka(scripts: &ContainerScripts) -> Vec<&str> {
    let mut inputs = Vec::new();
    for command in &scripts.commands {
        inputs.extend(kafka_arguments(command));

        let target = command.target.as_deref().unwrap_or_default();
        let is_for_kafka = target.contains(".properties") && !is_for_other_program(target, std::iter::empty());
        if is_for_kafka && ["cat", "echo", "printf"].contains(&command.program()) {
            let words = command.words.iter().map(String::as_str);
            inputs.extend(words.take_while(|word| !word.contains('=')).chain(command.document.lines()));
        }
    }
    inputs
}

/// The texts that the scripts may replace in a file: the patterns of `sed`, and words such as `__RACK__` beside it.
pub(super) fn placeholders(scripts: &ContainerScripts) -> Vec<String> {
    let mut found = Vec::new();
    let is_replacing = |one: &&ShellCommand| ["sed", "awk", "perl", "replace_in_file"].contains(&one.program());
    for word in scripts.commands.iter().filter(is_replacing).flat_map(|command| &command.words) {
        let patterns = word.split([';', '\n']).filter_map(substitution);
        found.extend(patterns.map(|(pattern, _)| pattern.trim_matches(['^', '$']).replace('\\', "")));
        let names = word.split(|char: char| !char.is_ascii_alphanumeric() && char != '_');
        found.extend(names.filter(|name| name.to_uppercase() == *name && name.to_lowercase() != *name).map(Into::into));
    }
    found.retain(|text| text.len() > 1);
    found
}

struct CommandStatements<'a> {
    command: &'a ShellCommand,
    statements: &'a mut Vec<PropertyStatement>,
}

impl CommandStatements<'_> {
    fn add(&mut self, key: &str, value: Option<&str>, source: StatementSource) {
        let is_final = value.is_some_and(|value| is_literal(value) && !value.contains(['%', '\\']));
        let property =
            NamedValue { name: key.to_owned(), value: value.map(str::to_owned), is_secret: self.command.is_secret };
        self.statements.push(PropertyStatement { property, source, is_final, variable: None });
    }

    fn add_lines(&mut self, text: &str) {
        let text = text.replace("\\\n", "").replace("\\n", "\n");
        let lines = text.lines().map(str::trim).filter(|line| !line.starts_with('#'));
        let (pairs, others): (Vec<_>, Vec<_>) = lines.partition(|line| pair(line).is_some());
        let pairs = Vec::from_iter(pairs.into_iter().filter_map(pair));

        let target = self.command.target.as_deref().unwrap_or_default();
        let is_for_other = is_for_other_program(target, pairs.iter().map(|(key, _)| *key));
        let is_for_kafka = target.contains(".properties") || pairs.iter().any(|(key, _)| is_kafka_key(key));
        let source = if is_for_kafka && !is_for_other { StatementSource::Line } else { StatementSource::Mention };
        for (key, value) in pairs.into_iter().filter(|(key, _)| !is_for_other || is_kafka_key(key)) {
            self.add(key, Some(value), source);
        }
        let is_message = |line: &&str| target.is_empty() && line.starts_with(char::is_uppercase) && !line.contains('=');
        others.into_iter().filter(|line| !is_message(line)).for_each(|line| self.add_mentions(line));
    }

    /// An expression of `sed`. Like `grep`, one that deletes lines gives no value.
    fn add_edit(&mut self, expression: &str) {
        let replacement = substitution(expression).map(|(_, replacement)| replacement);
        match replacement.as_deref().and_then(pair) {
            Some((key, value)) if !value.contains(['&', '\\']) => self.add(key, Some(value), StatementSource::Edit),
            _ if expression.starts_with('/') && expression.ends_with("/d") => {}
            _ => self.add_mentions(expression),
        }
    }

    fn add_words(&mut self, scripts: &ContainerScripts, of_override: StatementSource) {
        let command = self.command;
        let assigned = Vec::from_iter(command.assignments());
        for &(name, value) in &assigned {
            match key_of_variable(name) {
                Some(key) if is_kafka_key(&key) => self.add(&key, Some(value), StatementSource::Export),
                Some(key) if !scripts.referenced.contains(name) => {
                    self.add(&key, Some(value), StatementSource::Mention)
                }
                _ => {}
            }
            self.add_mentions(value);
        }

        let mut previous = "";
        for word in &command.words {
            let argument = word.strip_prefix("--override=").or((previous == "--override").then_some(word));
            if let Some((key, value)) = argument.and_then(pair) {
                self.add(key, Some(value), of_override);
            } else if word.split_once('=').is_none_or(|one| !assigned.contains(&one)) {
                self.add_mentions(word);
            }
            previous = word;
        }
    }

    fn add_mentions(&mut self, text: &str) {
        if text.starts_with("$(grep ") && !text.contains([';', '&']) && !text.contains("||") {
            return;
        }
        let text = text.replace("\\n", " ").replace('\\', "");
        let mut rest = text.as_str();
        while let Some(start) = rest.find(is_in_key) {
            let (_, from_name) = rest.split_at(start);
            let (name, after) = from_name.split_at(from_name.find(|char| !is_in_key(char)).unwrap_or(from_name.len()));
            rest = after;

            let value = after.trim_start_matches(':').strip_prefix('=').and_then(|all| all.split_whitespace().next());
            let value = value.map(|value| value.trim_end_matches(['"', '\'']));
            let name = name.trim_matches(['.', '-']);
            // A script may compute the unit.
            let name = if name == "log.retention" { cluster::RETENTION_TIME } else { name };
            let key = value.and_then(|_| key_of_variable(name)).unwrap_or_else(|| name.to_owned());
            // Scripts often read the keys that kraftlet sets, such as the node id.
            let is_only_read = value.is_none() && cluster::key_rejection(&key).is_some() && !key.contains("log.dir");
            if is_key(&key) && is_kafka_key(&key) && !is_only_read {
                self.add(&key, value, StatementSource::Mention);
            }
        }
    }
}

fn pair(line: &str) -> Option<(&str, &str)> {
    let (key, value) = line.split_once('=')?;
    is_key(key.trim()).then(|| (key.trim(), value.trim()))
}

/// The pattern and the replacement of `s/pattern/replacement/`.
fn substitution(expression: &str) -> Option<(String, String)> {
    let rest = expression.trim().strip_prefix('s')?;
    let delimiter = rest.chars().next().filter(char::is_ascii_punctuation)?;
    let rest = rest.replace(&format!("\\{delimiter}"), "\0");
    let mut parts = rest.split(delimiter).skip(1).map(|part| part.replace('\0', &delimiter.to_string()));
    parts.next().zip(parts.next())
}

/// Kafka itself resolves `${provider:key}`, which `${NAME:-default}` is not. A password may have a dollar sign.
fn has_placeholder(value: &str, is_secret: bool) -> bool {
    let mut references = value.split("${").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0)).peekable();
    if references.peek().is_none() {
        return !is_secret && !is_literal(value) && !value.contains("RULE:");
    }
    references.any(|inside| inside.split_once(':').is_none_or(|(_, rest)| rest.starts_with(['-', '=', '?'])))
}
