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

/// An init container with only these programs needs no warning. [`may_destroy`] judges `rm`.
const HARMLESS_PROGRAMS: [&str; 15] =
    ["", "[", "[[", "cd", "chgrp", "chmod", "chown", "echo", "id", "ls", "mkdir", "rm", "set", "test", "true"];

const DELETING_WORDS: [&str; 7] = ["rm", "mv", "shred", "truncate", "unlink", "-delete", "--delete"];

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

/// Whether the scripts only prepare folders.
pub(super) fn is_harmless(scripts: &ContainerScripts) -> bool {
    let has_substitution = |word: &String| word.replace("$(id ", "").replace('`', "$(").contains("$(");
    let is_plain = |command: &ShellCommand| {
        let program = command.program();
        (HARMLESS_PROGRAMS.contains(&program) || scripts.run_files.iter().any(|file| file == program))
            && command.target.as_deref().is_none_or(|file| file.starts_with("/dev/"))
            && command.document.is_empty()
            && !command.words.iter().any(has_substitution)
    };
    scripts.words().next().is_some() && scripts.commands.iter().filter(|command| !command.is_data).all(is_plain)
}

/// Whether a container with Kafka's disks at these folders may write `meta.properties`, or has a deleting word for anything
/// but `lost+found` and paths that are plainly elsewhere.
pub(super) fn may_destroy(scripts: &ContainerScripts, folders: &[&Path], working_dir: Option<&str>) -> bool {
    let is_elsewhere = |path: &str| {
        let start = path.split(['*', '?', '[', '{', '$']).next().unwrap_or_default();
        let overlaps =
            |folder: &&Path| Path::new(start).starts_with(folder) || folder.to_string_lossy().starts_with(start);
        path.starts_with('/') && !path.contains("..") && !folders.iter().any(overlaps)
    };
    let commands = Vec::from_iter(scripts.commands.iter().filter(|command| !command.is_data));
    let moves = commands.iter().filter(|command| ["cd", "pushd"].contains(&command.program()));
    let places =
        Vec::from_iter(moves.filter_map(|command| command.words.last()).map(String::as_str).chain(working_dir));
    let works_elsewhere = !places.is_empty() && places.iter().all(|place| is_elsewhere(place));
    // If no `cd` runs, a relative path may begin at the root.
    let is_spared = |path: &str| {
        path.trim_end_matches(['/', '*']).ends_with("lost+found")
            || is_elsewhere(path)
            || (works_elsewhere && !path.starts_with('/') && is_elsewhere(&format!("/{path}")))
    };

    // A word may contain commands, as after `sh -c` or in `$(…)`.
    let deletes = |command: &ShellCommand| {
        let text = format!("{}\n{}", command.words.join(" "), command.document).replace('`', "$(");
        let mut all = text.split([';', '|', '&', '(', ')', '\n']).filter_map(deleted_paths);
        all.any(|paths| paths.is_empty() || !paths.into_iter().all(is_spared))
    };
    !folders.is_empty() && commands.iter().any(|command| deletes(command) || writes_ids(command))
}

/// `None` without a deleting word, and empty if the paths are unknown.
fn deleted_paths(command: &str) -> Option<Vec<&str>> {
    let words = Vec::from_iter(command.split([' ', '\t', '"', '\'']).filter(|word| !word.is_empty()));
    let position =
        |names: &[&str]| words.iter().position(|word| names.contains(&word.rsplit('/').next().unwrap_or(word)));
    let after = |index: usize| words.iter().copied().skip(index + 1);
    let deleting = position(&DELETING_WORDS)?;
    if words.contains(&"xargs") {
        return Some(Vec::new());
    }
    if let Some(find) = position(&["find"]) {
        return Some(after(find).take_while(|word| !word.starts_with(['-', '!'])).collect());
    }
    let mut paths = Vec::from_iter(after(deleting).filter(|word| !word.starts_with('-')));
    if words.contains(&"mv") {
        paths.pop();
    }
    Some(paths)
}

/// `meta.properties` has the cluster id and the node id, which are new.
fn writes_ids(command: &ShellCommand) -> bool {
    let program = command.program();
    let changes_last = ["cp", "tee"].contains(&program) || (program == "sed" && command.has("-i"));
    let mut written = command.words.last().filter(|_| changes_last).into_iter().chain(&command.target);
    written.any(|file| file.ends_with("meta.properties"))
}
