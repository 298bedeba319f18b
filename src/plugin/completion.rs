//! Shell completion. kubectl runs `kubectl_complete-kraftlet` with the words after `kubectl kraftlet`; the last word is
//! incomplete (kubectl's `pluginCompletion`). It expects one candidate in each line, and then a directive of Cobra.
//!
//! This file does I/O.

use clap::{Arg, Command, FromArgMatches};

use crate::session::{ClusterArgs, CommandAccess, list_labelled_pods, with_api};
use crate::workloads;

/// Cobra's `ShellCompDirectiveDefault`: the shell completes the names of files.
const FILE_NAMES: &str = ":0\n";

/// Cobra's `ShellCompDirectiveNoFileComp`.
const NO_FILE_NAMES: &str = ":4\n";

/// The text to print. `root` is the command line of the plugin. If the API server fails, there are no candidates.
pub(crate) fn complete(root: &Command, words: &[String]) -> String {
    let (last, before) = words.split_last().map_or(("", words), |(last, before)| (last.as_str(), before));
    // This copies the global flags to the subcommands.
    let mut built = root.clone();
    built.build();
    let (mut command, mut open_flag) = (&built, None);
    for word in before {
        if open_flag.take().is_none() {
            open_flag = flag_with_value(command, word);
            command = command.find_subcommand(word).unwrap_or(command);
        }
    }
    // In `--flag=value`, the shell completes only the value.
    let (flag, prefix) =
        last.split_once('=').map_or((open_flag, last), |(name, value)| (flag_with_value(command, name), value));
    let names = || names_in_namespace(root, before);
    let candidates: Vec<String> = match flag.or_else(|| command.get_positionals().next()) {
        _ if prefix.starts_with('-') => {
            command.get_arguments().filter_map(Arg::get_long).map(|name| format!("--{name}")).collect()
        }
        None => command.get_subcommands().map(|one| one.get_name().to_owned()).collect(),
        Some(argument) if has_value_name(argument, "FILE") => return FILE_NAMES.to_owned(),
        Some(argument) if argument.get_id() == "cluster" || has_value_name(argument, "CLUSTER") => {
            names().into_iter().map(|(cluster, _)| cluster).collect()
        }
        Some(argument) if has_value_name(argument, "POD") => {
            let kind = if prefix.starts_with("pod/") { "pod/" } else { "" };
            names().into_iter().flat_map(|(_, pods)| pods).map(|pod| format!("{kind}{pod}")).collect()
        }
        Some(argument) => argument.get_possible_values().iter().map(|one| one.get_name().to_owned()).collect(),
    };
    let lines = candidates.iter().filter(|one| one.starts_with(prefix)).map(|one| format!("{one}\n"));
    lines.collect::<String>() + NO_FILE_NAMES
}

/// The flag that this word names, if a value follows it.
fn flag_with_value<'a>(command: &'a Command, word: &str) -> Option<&'a Arg> {
    let is_named = |flag: &&Arg| {
        flag.get_long().is_some_and(|long| word == format!("--{long}"))
            || flag.get_short().is_some_and(|short| word == format!("-{short}"))
    };
    command.get_arguments().find(is_named).filter(|flag| flag.get_action().takes_values())
}

fn has_value_name(argument: &Arg, name: &str) -> bool {
    argument.get_value_names().is_some_and(|names| names.iter().any(|one| one == name))
}

/// The clusters and their pods, in the namespace that the complete words select.
fn names_in_namespace(root: &Command, words: &[String]) -> Vec<(String, Vec<String>)> {
    let matches = root.clone().no_binary_name(true).ignore_errors(true).try_get_matches_from(words);
    let Ok(args) = matches.and_then(|matches| ClusterArgs::from_arg_matches(&matches)) else { return Vec::new() };
    let list = async |api| Ok(list_labelled_pods(&api).await.unwrap_or_default());
    let clusters =
        workloads::pods_by_cluster(with_api(&args, CommandAccess::ReadOnly, list).unwrap_or_default()).into_iter();
    let selected = clusters.filter(|((_, cluster), _)| args.cluster.as_ref().is_none_or(|wanted| wanted == cluster));
    selected.map(|((_, cluster), pods)| (cluster, pods.iter().map(|pod| pod.name().to_owned()).collect())).collect()
}
