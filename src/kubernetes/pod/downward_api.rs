//! Reads the environment and the folder of the downward API.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use crate::base::disk;
use crate::base::disk::SymlinkHandling;

/// A label value has at most 63 characters and a name 253 (Kubernetes, "Labels and Selectors", "Object Names"). A
/// larger file does not come from the downward API.
const MAX_FILE_BYTES: u64 = 4096;

/// The environment variables that are valid UTF-8, and the names of the others.
pub fn read_environment() -> (BTreeMap<String, String>, Vec<String>) {
    let mut read = BTreeMap::new();
    let mut unreadable = Vec::new();
    for (key, value) in std::env::vars_os() {
        match (key.to_str(), value.to_str()) {
            (Some(key), Some(value)) => drop(read.insert(key.to_owned(), value.to_owned())),
            _ => unreadable.push(key.to_string_lossy().into_owned()),
        }
    }
    (read, unreadable)
}

/// The content of the files in `folder`, by file name. Missing files are skipped.
pub fn read_downward_api(folder: &Path) -> io::Result<BTreeMap<String, String>> {
    let mut files = BTreeMap::new();
    for name in ["name", "namespace", "ip", "host-ip", "node", "zone"] {
        match disk::read(&folder.join(name), SymlinkHandling::Follow, MAX_FILE_BYTES) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            text => drop(files.insert(name.to_owned(), String::from_utf8_lossy(&text?).into_owned())),
        }
    }
    Ok(files)
}
