//! What a script does besides setting properties and starting Kafka. Each of its lines may run.

use std::collections::BTreeSet;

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

/// These change the content of no file, and remove at most an empty folder.
const HARMLESS_PROGRAMS: &str =
    ": [ [[ cd chgrp chmod chown df echo exit export for id ls mkdir printf rmdir set sleep test true umask";

/// These run the program or script that follows them.
const SHELLS: [&str; 6] = ["ash", "bash", "env", "exec", "pipefail", "sh"];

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

/// Whether the scripts only prepare folders, or remove `lost+found`. An image's own entry point is unknown.
pub(super) fn is_harmless(scripts: &ContainerScripts) -> bool {
    let has_substitution =
        |word: &String| word.replace("$(id -u)", "").replace("$(id -g)", "").replace('`', "$(").contains("$(");
    let is_plain = |command: &ShellCommand| {
        command.target.is_none()
            && command.document.is_empty()
            && !command.words.iter().any(has_substitution)
            && runs_harmless_program(command, &scripts.run_files)
    };
    let mut commands = scripts.commands.iter().filter(|command| !command.is_data);
    commands.clone().any(|command| !command.program().is_empty()) && commands.all(is_plain)
}

/// The commands of the `run_files`, and of a script after `sh -c`, are judged by themselves.
fn runs_harmless_program(command: &ShellCommand, run_files: &[String]) -> bool {
    let after_assignments = command.words.iter().map(String::as_str).skip_while(|word| word.contains('='));
    let (flags, words): (Vec<&str>, Vec<&str>) = after_assignments.partition(|word| word.starts_with('-'));
    let mut rest = words.iter().skip_while(|word| SHELLS.contains(&file_name(word)));
    let Some(program) = rest.next() else {
        // Without `-c`, a shell reads its commands from a pipe.
        return words.is_empty() || flags.iter().any(|flag| flag.contains('c') && !flag.starts_with("--"));
    };
    match file_name(program) {
        "rm" => rest.all(|path| file_name(path.trim_end_matches(['/', '*'])) == "lost+found"),
        name => HARMLESS_PROGRAMS.split(' ').chain(run_files.iter().map(String::as_str)).any(|known| known == name),
    }
}

/// A word with blanks is a script or a list, and stays whole.
fn file_name(word: &str) -> &str {
    if word.contains(char::is_whitespace) { word } else { word.rsplit('/').next().unwrap_or(word) }
}
