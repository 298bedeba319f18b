//! The places in which scripts and files give a property a value, or may do so.

use std::collections::BTreeMap;

use crate::cluster::ImageProfile;
use crate::operations::conversion::file_flow::is_written_in_vain;
use crate::operations::conversion::file_objects::{MountedFile, NamedValue};
use crate::operations::conversion::scripts::{
    ContainerScripts, assignments, is_in_key, is_key, is_literal, is_start_of_kafka,
};
use crate::operations::conversion::shell::ShellCommand;
use crate::{cluster, kafka};

#[derive(Clone)]
pub(super) struct PropertyStatement {
    /// Its name is the key, or that of a variable for Kafka's JVM.
    pub property: NamedValue,
    pub source: StatementSource,
    /// Whether it always applies, and has its final value.
    pub is_certain: bool,
}

/// With increasing precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StatementSource {
    /// A line of a mounted file, or of one that a script writes.
    Line,
    /// A line that a script appends or replaces.
    Edit,
    /// A variable of the container that begins with `KAFKA_CFG_`, which only Bitnami's profile reads.
    BitnamiVariable,
    Variable,
    Export,
    Override,
    /// Any other place that names the key, so that it may do anything.
    Mention,
}

/// Parts of the names of files that Kafka's server does not read.
const OTHER_FILES: [&str; 9] =
    ["client", "consumer", "producer", "admin", "connect", "log4j", "jaas", "jmx", "meta.properties"];

/// The keys in `config/server.properties` of Kafka's releases that scripts replace with `sed`.
const SAMPLE_KEYS: [&str; 6] = [
    "log.dirs",
    "log.retention.hours",
    "num.partitions",
    "offsets.topic.replication.factor",
    "transaction.state.log.min.isr",
    "transaction.state.log.replication.factor",
];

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
    is_used: bool,
) -> impl Iterator<Item = PropertyStatement> {
    BTreeMap::from_iter(pairs).into_iter().map(move |(name, value)| {
        let value = if has_placeholder(&value, file.is_secret) { scripts.expand(&value) } else { value };
        let is_certain = is_used && !has_placeholder(&value, file.is_secret);
        let property = NamedValue { name, value: Some(value), is_secret: file.is_secret };
        PropertyStatement { property, source: StatementSource::Line, is_certain }
    })
}

/// `file_keys` are those of the mounted files. The variables that an init container exports do not reach Kafka.
pub(super) fn of_scripts(scripts: &ContainerScripts, file_keys: &[String], is_kafka: bool) -> Vec<PropertyStatement> {
    // A file that is appended may replace any line before it.
    let appends_file = scripts.commands.iter().any(|one| one.appends && one.program() == "cat" && one.words.len() > 1);
    let edit = if appends_file { StatementSource::Line } else { StatementSource::Edit };

    let mut statements = Vec::new();
    for (index, command) in scripts.commands.iter().enumerate() {
        let earlier = statements.len();
        let mut found = CommandStatements { command, statements: &mut statements };
        let line = if command.appends { edit } else { StatementSource::Line };
        let arguments = command.words.get(1..).unwrap_or_default();
        found.add_lines(&command.document, line);
        match command.program() {
            _ if command.has("kafka-topics") || (command.has("kafka-configs") && command.has("topic")) => {}
            "grep" if command.target.is_none() && !command.has("-v") => {}
            "echo" => {
                let texts = Vec::from_iter(arguments.iter().map(String::as_str).skip_while(|one| one.starts_with('-')));
                found.add_lines(&texts.join(" "), line);
            }
            "printf" => arguments.iter().for_each(|text| found.add_lines(text, line)),
            "sed" => arguments.iter().for_each(|text| found.add_edits(text, edit, file_keys)),
            "unset" => {
                let keys = arguments
                    .iter()
                    .filter_map(|name| key_of_variable(name))
                    .filter(|key| is_kafka_key(key) && cluster::key_rejection(key).is_none());
                keys.for_each(|key| found.add(&key, None, StatementSource::Mention, false));
            }
            _ => found.add_words(scripts, is_kafka),
        }

        // An init container may have the same volume at another path.
        if is_kafka && statements.len() > earlier && is_written_in_vain(scripts, index) {
            let lines = statements.iter_mut().skip(earlier).filter(|one| one.source <= StatementSource::Edit);
            lines.for_each(|line| line.is_certain = false);
        }
    }

    // A variable may have whole lines or arguments. The commands have those that are literal.
    for variable in scripts.variables.values() {
        let is_expanded = |value: &&str| scripts.referenced.contains(&variable.name) && is_literal(value);
        if variable.public_value().filter(is_expanded).is_none() {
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
        let words = command.words.iter().map(String::as_str);
        inputs.extend(words.clone().skip_while(|word| !is_start_of_kafka(word)).skip(1));

        let target = command.target.as_deref().unwrap_or_default();
        let is_for_kafka = target.contains(".properties") && !is_for_other_program(target, std::iter::empty());
        if is_for_kafka && ["cat", "echo", "printf"].contains(&command.program()) {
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
    fn add(&mut self, key: &str, value: Option<&str>, source: StatementSource, is_understood: bool) {
        let is_plain = value.is_some_and(|value| is_literal(value) && !value.contains(['%', '\\']));
        let property =
            NamedValue { name: key.to_owned(), value: value.map(str::to_owned), is_secret: self.command.is_secret };
        let is_certain = is_understood && is_plain && !self.command.is_conditional;
        self.statements.push(PropertyStatement { property, source, is_certain });
    }

    fn add_lines(&mut self, text: &str, source: StatementSource) {
        let text = text.replace("\\\n", "").replace("\\n", "\n");
        let lines = text.lines().map(str::trim).filter(|line| !line.starts_with('#'));
        let (pairs, others): (Vec<_>, Vec<_>) = lines.partition(|line| pair(line).is_some());
        let pairs = Vec::from_iter(pairs.into_iter().filter_map(pair));

        let target = self.command.target.as_deref();
        let is_for_other = is_for_other_program(target.unwrap_or_default(), pairs.iter().map(|(key, _)| *key));
        let is_for_kafka = self.command.appends || pairs.iter().any(|(key, _)| is_kafka_key(key));
        for (index, (key, value)) in pairs.iter().enumerate() {
            let is_last = pairs.iter().skip(index + 1).all(|(later, _)| later != key);
            if is_last && (!is_for_other || is_kafka_key(key)) {
                self.add(key, Some(value), source, is_for_kafka && !is_for_other);
            }
        }
        others.iter().for_each(|line| self.add_mentions(line));
    }

    /// A substitution does nothing if the file lacks its key.
    fn add_edits(&mut self, script: &str, source: StatementSource, file_keys: &[String]) {
        for expression in script.split([';', '\n']) {
            let parts = substitution(expression);
            match parts.as_ref().and_then(|(pattern, line)| Some((pattern, pair(line)?))) {
                Some((pattern, (key, value))) if !value.contains("\\n") => {
                    let is_in_sample = file_keys.is_empty() && SAMPLE_KEYS.contains(&key);
                    let is_in_file = is_in_sample || file_keys.iter().any(|known| known == key);
                    let start = pattern.trim_matches(['^', '$']).replace('\\', "");
                    let is_whole_line =
                        start.strip_suffix(".*").is_some_and(|start| start.trim_end_matches('=') == key);
                    self.add(key, Some(value), source, is_in_file && is_whole_line && !value.contains('&'));
                }
                _ => self.add_mentions(expression),
            }
        }
    }

    fn add_words(&mut self, scripts: &ContainerScripts, is_kafka: bool) {
        let command = self.command;
        let assigned = Vec::from_iter(assignments(command));
        for &(name, value) in &assigned {
            let is_exported = || {
                !["", "local", "readonly"].contains(&command.program())
                    || scripts.variables.contains_key(name)
                    || scripts.words().any(|word| word == name)
                    || scripts.commands.iter().any(|one| one.program() == "set" && one.has("-a"))
            };
            let is_option = name == "JMX_PORT" || (name.starts_with("KAFKA_") && name.ends_with("_OPTS"));
            match key_of_variable(name) {
                Some(key) if is_exported() || !scripts.referenced.contains(name) => {
                    let is_understood = is_kafka && is_exported() && is_kafka_key(&key);
                    self.add(&key, Some(value), StatementSource::Export, is_understood);
                }
                None if is_option && is_kafka => self.add(name, None, StatementSource::Export, false),
                _ => {}
            }
            self.add_mentions(value);
        }

        let mut previous = "";
        for word in &command.words {
            let argument = word.strip_prefix("--override=").or((previous == "--override").then_some(word));
            if let Some((key, value)) = argument.and_then(pair) {
                self.add(key, Some(value), StatementSource::Override, is_kafka);
            } else if word.split_once('=').is_none_or(|one| !assigned.contains(&one)) {
                self.add_mentions(word);
            }
            previous = word;
        }
    }

    fn add_mentions(&mut self, text: &str) {
        let text = text.replace("\\n", " ").replace('\\', "");
        let mut rest = text.as_str();
        while let Some(start) = rest.find(is_in_key) {
            let (_, from_name) = rest.split_at(start);
            let (name, after) = from_name.split_at(from_name.find(|char| !is_in_key(char)).unwrap_or(from_name.len()));
            rest = after;

            let value = after.trim_start_matches(':').strip_prefix('=').and_then(|all| all.split_whitespace().next());
            let name = name.trim_matches(['.', '-']);
            // A script may compute the unit.
            let name = if name == "log.retention" { cluster::RETENTION_TIME } else { name };
            let key = value.and_then(|_| key_of_variable(name)).unwrap_or_else(|| name.to_owned());
            // Scripts often read the keys that kraftlet sets, such as the node id.
            let is_only_read = value.is_none() && cluster::key_rejection(&key).is_some() && !key.contains("log.dir");
            if is_key(&key) && is_kafka_key(&key) && !is_only_read {
                self.add(&key, value, StatementSource::Mention, false);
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
