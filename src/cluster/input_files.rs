//! Reads the settings file and the files it names, and makes the random ids of a new cluster.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use zeroize::Zeroizing;

use crate::base::disk::SymlinkHandling;
use crate::base::{Reason, ReportedError, disk};
use crate::cluster::identity::ClusterIdentity;
use crate::cluster::model::Cluster;
use crate::kafka;

/// A ConfigMap or a Secret holds at most 1 MiB, and the engine's jar is smaller.
const MAX_BYTES: u64 = 1024 * 1024;

/// A file of a folder: its path and its bytes, which may be secret.
pub(crate) type FolderFile = (PathBuf, Zeroizing<Vec<u8>>);

/// The whole file, or `MAX_BYTES + 1` bytes of a larger one, so that the caller can see that it is too large. The
/// content may be a password, so it is wiped on drop.
pub fn read_file(path: &Path) -> Result<Zeroizing<Vec<u8>>, ReportedError> {
    read_with(path, SymlinkHandling::Follow).map_err(|error| unreadable(path, &error))
}

/// The same for a file that kraftlet wrote into the run folder. Another container that can write there could replace it
/// by a link to a token of the agent, which then copies the token as a store, or reports it as a property.
pub fn read_no_follow(path: &Path) -> Result<Zeroizing<Vec<u8>>, ReportedError> {
    read_with(path, SymlinkHandling::Refuse).map_err(|error| unreadable(path, &error))
}

/// The same for standard input. Each call returns the same bytes.
pub fn read_standard_input() -> Result<Zeroizing<Vec<u8>>, ReportedError> {
    static INPUT: OnceLock<Result<Zeroizing<Vec<u8>>, ReportedError>> = OnceLock::new();
    let read = || {
        disk::read_up_to(io::stdin().lock(), 0, MAX_BYTES + 1)
            .map_err(|error| unreadable(Path::new("standard input"), &error))
    };
    INPUT.get_or_init(read).clone()
}

fn read_with(path: &Path, links: SymlinkHandling) -> io::Result<Zeroizing<Vec<u8>>> {
    let not_a_file = || io::Error::new(io::ErrorKind::InvalidInput, "not a file");
    let file = disk::open_regular(path, links)?.ok_or_else(not_a_file)?;
    disk::read_up_to(&file, file.metadata()?.len(), MAX_BYTES + 1)
}

fn unreadable(path: &Path, error: &io::Error) -> ReportedError {
    ReportedError::new(Reason::FileUnreadable, format!("cannot read {}", path.display())).with_source(error)
}

/// The files of a folder, sorted by name, without hidden ones (a ConfigMap mount keeps `..data` there). Empty if the
/// folder does not exist.
pub fn read_folder(folder: &Path) -> Result<Vec<FolderFile>, ReportedError> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.and_then(Iterator::collect::<io::Result<Vec<_>>>),
    };
    let entries = entries.map_err(|error| unreadable(folder, &error))?;
    let mut paths: Vec<PathBuf> = entries.iter().map(|entry| entry.path()).collect();
    paths.retain(|path| !path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b".")));
    paths.sort();
    paths.into_iter().map(|path| read_file(&path).map(|bytes| (path, bytes))).collect()
}

/// New ids for a cluster that has never run.
pub fn random_identity(cluster: &Cluster) -> Result<ClusterIdentity, ReportedError> {
    let mut initial_controllers = BTreeMap::new();
    for node_id in cluster.controller_ids() {
        initial_controllers.insert(node_id, kafka::random_directory_id()?);
    }
    Ok(ClusterIdentity::of_new_cluster(kafka::random_cluster_id()?, initial_controllers))
}
