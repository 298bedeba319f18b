//! The facts of the command line: commands, flags, and their values, defaults and environment variables.

use std::process::{Command, Output};

use crate::releases::facts::Facts;
use crate::support::local_cluster::text;

/// Their defaults follow the releases of kraftlet and Kafka.
const FLAGS_WITH_CHANGING_DEFAULT: [&str; 2] = ["--image", "--kafka-version"];

/// The facts in the help of a command and of its subcommands.
pub(crate) fn observe(command: &[&str]) -> Facts {
    let help = text(&run_help(command).stdout);
    let name = [&["kraftlet"], command].concat().join(" ");
    let mut facts = Facts::from([name.clone()]);
    for option in options(&help) {
        facts.extend(option_facts(&option).iter().map(|fact| format!("{name} | {fact}")));
    }
    let listed = section(&help, "Commands:").filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    for subcommand in listed.filter(|name| !["", "help"].contains(name)) {
        facts.extend(observe(&[command, &[subcommand]].concat()));
    }
    facts
}

/// Whether the fact is a command or a flag that is accepted although the help does not list it.
pub(crate) fn is_hidden(fact: &str) -> bool {
    let parts: Vec<&str> = fact.split(" | ").collect();
    let command: Vec<&str> = parts[0].split(' ').skip(1).collect();
    let accepts = |more: &[&str]| run_help(&[&command, more].concat()).status.success();
    match parts[1..] {
        [] => accepts(&[]),
        [flag] => accepts(&[flag]) || accepts(&[flag, "1"]),
        [flag, detail] => detail.strip_prefix("value ").is_some_and(|value| accepts(&[flag, value])),
        _ => false,
    }
}

/// With `--help`, the command only parses its arguments.
fn run_help(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_kraftlet")).args(arguments).arg("--help").env_clear().output().unwrap()
}

fn section<'a>(help: &'a str, title: &'a str) -> impl Iterator<Item = &'a str> {
    let lines = help.lines().skip_while(move |line| *line != title).skip(1);
    lines.take_while(|line| line.is_empty() || line.starts_with(' '))
}

/// The lines of each option, without their indentation.
fn options(help: &str) -> Vec<Vec<&str>> {
    let mut options: Vec<Vec<&str>> = Vec::new();
    for line in section(help, "Options:").chain(section(help, "Global options:")) {
        if line.starts_with("  -") || line.starts_with("      --") {
            options.push(Vec::new());
        }
        options.last_mut().unwrap().push(line.trim());
    }
    options
}

fn option_facts(lines: &[&str]) -> Vec<String> {
    let words = lines[0].split([',', ' ']).filter(|word| !word.is_empty());
    let spellings: Vec<&str> = words.take_while(|word| word.starts_with('-')).take(2).collect();
    let flag = *spellings.last().unwrap();
    if flag == "--help" {
        return Vec::new();
    }
    let description = lines.join(" ");
    let in_brackets = |label: &str| Some(description.split_once(&format!("[{label}: "))?.1.split_once(']')?.0);
    let described_values = lines.iter().filter_map(|line| line.strip_prefix("- ")?.split(':').next());
    let values = described_values.chain(in_brackets("possible values").into_iter().flat_map(|list| list.split(", ")));
    let mut facts: Vec<String> = spellings.iter().map(|spelling| (*spelling).to_owned()).collect();
    facts.extend(values.map(|value| format!("{flag} | value {value}")));
    facts.extend(in_brackets("env").map(|variable| format!("{flag} | env {}", variable.trim_end_matches('='))));
    if !FLAGS_WITH_CHANGING_DEFAULT.contains(&flag) {
        facts.extend(in_brackets("default").map(|default| format!("{flag} | default {default}")));
    }
    facts
}
