//! What a script does besides setting properties and starting Kafka. Each of its lines may run.

use std::collections::BTreeSet;
use std::path::Path;

use crate::operations::conversion::scripts::{
    ContainerScripts, is_entry_point, is_in_key, is_start_of_kafka, is_storage_tool,
};
use crate::operations::conversion::shell::ShellCommand;
use crate::operations::conversion::statements::key_of_variable;

/// The words of the shell, and the programs with which scripts compute properties, wait, and prepare folders.
const ROUTINE_PROGRAMS: &str = ": [ [[ awk basename break case cat cd chgrp chmod chown continue cut date declare df \
    dirname echo envsubst exit export expr false find for function getent grep head hostname id local ls mkdir nslookup \
    printenv printf pwd read readonly return rm rmdir sed seq set shift shopt sleep sort tail tee test touch tr trap true \
    unset wait wc xargs";

/// The programs that the scripts run, apart from routine ones, Kafka, and their own functions and files.
pub(super) fn other_programs(scripts: &ContainerScripts) -> BTreeSet<&str> {
    let definitions = scripts.commands.iter().filter(|command| command.program() == "function");
    let mut known = BTreeSet::from_iter(definitions.filter_map(|command| command.words.get(1)).map(String::as_str));
    known.extend(scripts.run_files.iter().map(String::as_str).chain(ROUTINE_PROGRAMS.split_whitespace()));

    let mut programs = BTreeSet::new();
    for command in scripts.commands.iter().filter(|command| !command.is_data) {
        let program = command.program();
        let is_of_kafka = |word: &String| is_start_of_kafka(word) || is_storage_tool(word) || is_entry_point(word);
        let copies_properties = ["cp", "mv"].contains(&program) && command.has(".properties");
        let is_name = program.starts_with(|char: char| char.is_ascii_lowercase()) && program.chars().all(is_in_key);
        if is_name && !known.contains(program) && !copies_properties && !command.words.iter().any(is_of_kafka) {
            programs.insert(if command.is_secret { "a program in a Secret" } else { program });
        }
    }
    programs
}

/// The variables that the scripts set for Kafka's JVM, and the files that they write for it. `is_needed` tells whether a
/// remaining property or variable has this text.
pub(super) fn other_exports(scripts: &ContainerScripts, is_needed: impl Fn(&str) -> bool) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    for command in scripts.commands.iter().filter(|command| !command.is_data) {
        let is_exported = !["", "local", "readonly", "declare"].contains(&command.program());
        for (name, _) in command.assignments().filter(|(name, _)| key_of_variable(name).is_none()) {
            let is_for_jvm = name.ends_with("_OPTS") || ["CLASSPATH", "JMX_PORT"].contains(&name);
            let is_only_exported = is_exported && !scripts.referenced.contains(name) && name != "IFS";
            if is_for_jvm || is_only_exported || is_needed(&format!(":{name}}}")) {
                names.insert(name);
            }
        }
        let file = command.target.as_deref().filter(|file| file.starts_with('/') && !command.is_secret);
        names.extend(file.filter(|file| is_needed(file)));
    }
    names
}

/// Whether a command may delete something in one of these folders, apart from `lost+found`.
pub(super) fn deletes_in(scripts: &ContainerScripts, folders: &[&Path]) -> bool {
    let may_be_inside = |path: &str| {
        let start = path.split(['*', '?', '[', '{', '$', '`']).next().unwrap_or_default();
        let overlaps =
            |folder: &&Path| Path::new(start).starts_with(folder) || folder.to_string_lossy().starts_with(start);
        !path.trim_end_matches(['/', '*']).ends_with("lost+found")
            && (!path.starts_with('/') || folders.iter().any(overlaps))
    };
    let commands = scripts.commands.iter().filter(|command| !command.is_data && command.program() != "echo");
    !folders.is_empty() && commands.flat_map(deleted_paths).any(may_be_inside)
}

/// An empty path stands for one that the command reads from its input.
fn deleted_paths(command: &ShellCommand) -> Vec<&str> {
    // A word may be a script, as after `sh -c`.
    let words = Vec::from_iter(command.words.iter().flat_map(|word| word.split_whitespace()));
    let deletes = |word: &&str| ["rm", "unlink", "shred", "-delete"].contains(&word.rsplit('/').next().unwrap_or(word));
    let Some(position) = words.iter().position(deletes) else { return Vec::new() };

    if command.program() == "find" {
        let is_negated = words.iter().any(|word| ["!", "-not", "-o"].contains(word));
        if command.has("lost+found") && !is_negated {
            return Vec::new();
        }
        return words.into_iter().skip(1).take_while(|word| !word.starts_with(['-', '!', '('])).collect();
    }
    let paths = Vec::from_iter(words.into_iter().skip(position + 1).filter(|word| !word.starts_with('-')));
    if paths.is_empty() { vec![""] } else { paths }
}
