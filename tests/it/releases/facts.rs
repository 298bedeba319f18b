//! Facts are lines of text. This file derives them from JSON and from metrics, and lists the files of a record.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value as Json;

pub(crate) type Facts = BTreeSet<String>;

/// Stands for the folder of a local cluster in a record.
pub(crate) const WORK: &str = "@WORK@";

/// The path of each key, such as `.voters[].lag`. Reasons and Kafka's properties as keys are data, and are left out.
pub(crate) fn json_keys(value: &Json) -> Facts {
    let below = |prefix: String, inner: &Json| json_keys(inner).into_iter().map(move |path| format!("{prefix}{path}"));
    let mut paths = Facts::new();
    for item in value.as_array().into_iter().flatten() {
        paths.extend(below("[]".to_owned(), item));
    }
    for (key, inner) in value.as_object().into_iter().flatten() {
        if key.starts_with(char::is_lowercase) && !key.contains('.') {
            paths.insert(format!(".{key}"));
            paths.extend(below(format!(".{key}"), inner));
        }
    }
    paths
}

/// The type of each metric, and the name and the labels of each sample.
pub(crate) fn of_metrics(text: &str) -> Facts {
    let mut facts = Facts::new();
    for line in text.lines() {
        if let Some(declaration) = line.strip_prefix("# TYPE ") {
            facts.insert(declaration.replacen(' ', " is a ", 1));
        } else if !line.starts_with('#') {
            let name = line.split(['{', ' ']).next().unwrap();
            let labels = line.split(['{', ',']).skip(1).filter_map(|part| part.split_once("=\""));
            facts.extend(labels.map(|(label, _)| format!("{name} has label {label}")));
            facts.insert(name.to_owned());
        }
    }
    facts
}

/// Sorted. A folder of a record is never empty.
pub(crate) fn files_in(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(!paths.is_empty(), "{} is empty", folder.display());
    paths.sort();
    paths
}

pub(crate) fn file_name(path: &Path) -> String {
    path.file_name().unwrap().to_str().unwrap().to_owned()
}

pub(crate) fn read_json(path: &Path) -> Json {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// Creates the folders of the file too.
pub(crate) fn write_file(path: &Path, content: impl AsRef<[u8]>) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}
