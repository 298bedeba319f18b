//! The files with the revocations of this node: the mounted sources, and what `init` and the sidecar write for Kafka.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use crate::base::disk::{DiskStep, SymlinkHandling};
use crate::base::{Reason, ReportedError, disk, error_chain};
use crate::certificates::CertificateBundle;
use crate::cluster;
use crate::cluster::{Cluster, ClusterNode};
use crate::operations::access::crl::CrlFile;
use crate::operations::access::node_revocations::{NodeRevocations, RevocationSources};
use crate::operations::access::revocation_report::NodeCertificate;
use crate::state::{RevocationList, StateRecord};

/// The mounted sources of revocations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RevocationFiles {
    pub lists: [PathBuf; 2],
    /// Each with the names of the certificates whose CAs may sign it.
    pub crls: BTreeMap<PathBuf, Vec<String>>,
}

/// The installed certificates of a node, by their names.
pub(super) type InstalledBundles = BTreeMap<String, CertificateBundle>;

/// The engine finds it beside its report folder (`RevocationList.FILE_NAME`). Kafka cannot write there.
const ENGINE_LIST_FILE: &str = "revoked.txt";

const SAVED_FILE: &str = "revocations.json";

/// Half of the run folder.
const MAX_SAVED_BYTES: u64 = 8 * 1024 * 1024;

/// Kafka may run as another user.
const FILE_MODE: u32 = 0o644;

impl RevocationFiles {
    /// `settings` is the path of the settings file.
    pub(super) fn new(settings: &Path, cluster: &Cluster, node: &ClusterNode) -> Self {
        let mut crls: BTreeMap<PathBuf, Vec<String>> = BTreeMap::new();
        for certificate in cluster.certificates_of(node) {
            for file in &certificate.crl_files {
                crls.entry(file.clone()).or_default().push(certificate.name.clone());
            }
        }
        Self { lists: StateRecord::Revocations.files(settings), crls }
    }

    pub(super) fn read(&self, bundles: &InstalledBundles) -> RevocationSources {
        let read_crl = |(path, names): (&PathBuf, &Vec<String>)| {
            let bundles = names.iter().filter_map(|name| bundles.get(name));
            let trusted =
                Vec::from_iter(bundles.flat_map(|one| one.anchors().iter().chain(one.intermediates())).cloned());
            let file = read_source(path, Reason::CrlInvalid).and_then(|bytes| CrlFile::parse(&bytes, &trusted));
            (path.display().to_string(), file)
        };
        let lists = self.lists.iter().map(|path| (path.display().to_string(), read_list(path)));
        RevocationSources { lists: lists.collect(), crls: self.crls.iter().map(read_crl).collect() }
    }
}

/// What `init` or an earlier agent of this pod has saved; empty if none has.
pub(super) fn read_saved_revocations(run_folder: &Path) -> Result<NodeRevocations, ReportedError> {
    let path = run_folder.join(SAVED_FILE);
    let unusable = |error: &dyn std::error::Error| {
        let message = format!("cannot use {}, so only the mounted revocations apply", path.display());
        ReportedError::new(Reason::FileUnreadable, message).with_source(error)
    };
    match disk::read(&path, SymlinkHandling::Refuse, MAX_SAVED_BYTES) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| unusable(&error)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(NodeRevocations::default()),
        Err(error) => Err(unusable(&error)),
    }
}

/// The steps that save the revocations, and then give `engine_list` to Kafka.
pub(super) fn revocation_steps(run_folder: &Path, revocations: &NodeRevocations, engine_list: String) -> [DiskStep; 2] {
    // All keys are strings, so this cannot fail.
    let saved = serde_json::to_vec(revocations).unwrap_or_default();
    [
        DiskStep::replace(run_folder.join(SAVED_FILE), saved, FILE_MODE),
        DiskStep::replace(run_folder.join(ENGINE_LIST_FILE), engine_list, FILE_MODE),
    ]
}

pub(super) fn node_certificates(bundles: &InstalledBundles) -> Vec<NodeCertificate> {
    bundles.iter().map(|(name, bundle)| NodeCertificate::new(name, bundle)).collect()
}

fn read_list(path: &Path) -> Result<RevocationList, ReportedError> {
    // A link without a target is a key that was just removed from its ConfigMap.
    if path.try_exists().is_ok_and(|exists| !exists) {
        return Ok(RevocationList::default());
    }
    RevocationList::parse(&read_source(path, Reason::RevocationListInvalid)?)
}

fn read_source(path: &Path, reason: Reason) -> Result<Vec<u8>, ReportedError> {
    let bytes = cluster::read_file(path).map_err(|error| ReportedError::new(reason, error_chain(&error)))?;
    Ok(bytes.to_vec())
}
