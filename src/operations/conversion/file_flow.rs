//! Whether a file can reach Kafka. A value in another file has never applied, and could now delete records.

use std::path::Path;

use crate::cluster::ImageProfile;
use crate::operations::conversion::file_objects::MountedFile;
use crate::operations::conversion::scripts::{
    ContainerScripts, is_literal, is_read_by_entry_point, is_start_of_kafka, names,
};
use crate::operations::conversion::shell::ShellCommand;

/// The first argument of each command that starts Kafka.
pub(super) fn started_files(scripts: &ContainerScripts) -> impl Iterator<Item = &str> {
    scripts.commands.iter().filter_map(|command| {
        let mut arguments = command.words.iter().skip_while(|word| !is_start_of_kafka(word)).skip(1);
        arguments.find(|word| !word.starts_with('-')).map(String::as_str)
    })
}

/// Whether the command with this index writes a file that nothing copies, and that Kafka does not get in that state.
pub(super) fn is_written_in_vain(scripts: &ContainerScripts, index: usize) -> bool {
    let Some((command, later)) = scripts.commands.get(index..).and_then(<[_]>::split_first) else { return false };
    let Some(file) = written_file(command).filter(|file| is_literal(file)) else { return false };

    let is_copied = scripts.commands.iter().any(|other| {
        written_file(other).is_some_and(|target| !is_same(target, file))
            && !other.words.iter().any(|word| is_start_of_kafka(word))
            && other.words.iter().any(|word| is_same(word, file))
    });
    let is_replaced = later.iter().any(|other| {
        let replaces = ["cp", "mv"].contains(&other.program()) || (other.target.is_some() && !other.appends);
        replaces && written_file(other).is_some_and(|target| is_same(target, file))
    });
    let started = Vec::from_iter(started_files(scripts));
    let is_passed_over = if started.is_empty() {
        // That entry point writes the properties anew, from its templates.
        scripts.has("confluent/docker/run") && !file.starts_with("/etc/confluent/")
    } else {
        started.iter().all(|other| is_literal(other) && !is_same(other, file))
    };
    !is_copied && (is_replaced || is_passed_over)
}

/// Whether a command of Kafka's container or the image's entry point may read a mounted file. `image` is `None` for an
/// unknown one.
pub(super) fn may_be_read(file: &MountedFile, scripts: &ContainerScripts, image: Option<ImageProfile>) -> bool {
    let path = file.path.to_string_lossy();
    let folder = file.path.parent().unwrap_or(&file.path).to_string_lossy();
    let leads_there = |word: &str| {
        word.contains(folder.as_ref()) || (names(word, file) && (!is_literal(word) || is_same(word, &path)))
    };
    let is_in_config = |image: ImageProfile| file.path.starts_with(image.config_folder());
    let is_for_entry_point = is_read_by_entry_point(&file.path) || image.is_none_or(is_in_config);
    scripts.words().any(leads_there) || (is_for_entry_point && !scripts.starts_kafka())
}

fn written_file(command: &ShellCommand) -> Option<&str> {
    let is_in_place = command.program() == "sed" && command.words.iter().any(|word| word.starts_with("-i"));
    let writes_last = is_in_place || ["cp", "mv"].contains(&command.program());
    if writes_last { command.words.last().map(String::as_str) } else { command.target.as_deref() }
}

/// The working directory is unknown.
fn is_same(first: &str, second: &str) -> bool {
    let [first, second] = [first, second].map(|path| Path::new(path.trim_start_matches("./")));
    first.file_name().is_some() && second.file_name().is_some() && (first.ends_with(second) || second.ends_with(first))
}
