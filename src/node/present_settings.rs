//! The newest settings that a running pod has.
//!
//! The kubelet updates the mounted ConfigMap up to two minutes after a change. Until then, the sidecar keeps a copy from the
//! API server in the run folder. It is a file, so that a restarted sidecar does not return to the older settings.
//!
//! This file does I/O.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cluster::Cluster;
use crate::node::inputs;
use crate::pki::Fingerprint;
use crate::{cluster, state};

/// Parses the settings only after a change, because a long list of rights takes much time and memory.
#[derive(Debug, Clone)]
pub struct PresentSettings {
    pub mounted: PathBuf,
    /// It is empty or missing while the mount is up to date.
    pub copy: PathBuf,
    last: Option<ParsedSettings>,
}

#[derive(Debug, Clone)]
struct ParsedSettings {
    /// Of the settings and of the mounted identity.
    hashes: [Option<Fingerprint>; 2],
    cluster: Result<Cluster, String>,
}

/// Longer than the kubelet needs. After this time without the API server, the mount is at least as new as the copy.
const COPY_LIFETIME: Duration = Duration::from_mins(3);

impl PresentSettings {
    pub fn new(mounted: &Path, run_folder: &Path) -> Self {
        Self { mounted: mounted.to_owned(), copy: run_folder.join("newer-settings.yaml"), last: None }
    }

    /// Every pod can read the error in the status, so it has no line of the settings.
    pub fn read(&mut self) -> Result<Cluster, String> {
        let written_at = fs::metadata(&self.copy).and_then(|metadata| metadata.modified());
        let is_recent = written_at.is_ok_and(|at| at.elapsed().unwrap_or_default() < COPY_LIFETIME);
        let bytes = match cluster::read_no_follow(&self.copy) {
            Ok(bytes) if is_recent && !bytes.is_empty() => bytes,
            Ok(_) | Err(_) => inputs::read_settings_file(&self.mounted).map_err(|error| error.message())?,
        };

        let identity = cluster::read_file(&state::identity_file(&self.mounted)).ok();
        let hashes = [Some(Fingerprint::of(&bytes)), identity.map(|bytes| Fingerprint::of(&bytes))];
        self.last.take_if(|last| last.hashes != hashes);
        let parsed = self
            .last
            .get_or_insert_with(|| ParsedSettings { hashes, cluster: inputs::parse_for_status(&self.mounted, &bytes) });
        parsed.cluster.clone()
    }
}
