//! The newest settings that a running pod has.
//!
//! The kubelet updates the mounted ConfigMap up to two minutes after a change. Until then, the sidecar keeps a copy from the
//! API server in the run folder. It is a file, so that a restarted sidecar does not return to the older settings.
//! It begins with the hash of the mounted settings that it replaces.
//!
//! This file does I/O.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::base::disk::DiskStep;
use crate::base::{HasReason, ReportedError, disk, error_chain};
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

/// Longer than the kubelet needs. Before that time, a changed mount may have a commit between the former one and the copy.
const COPY_LIFETIME: Duration = Duration::from_mins(3);

impl PresentSettings {
    pub fn new(mounted: &Path, run_folder: &Path) -> Self {
        Self { mounted: mounted.to_owned(), copy: run_folder.join("newer-settings.yaml"), last: None }
    }

    /// Every pod can read the error in the status, so it has no line of the settings.
    pub fn read(&mut self) -> Result<Cluster, String> {
        let mounted = inputs::read_settings_file(&self.mounted).map_err(|error| error.message())?;
        let copy = cluster::read_no_follow(&self.copy).unwrap_or_default();
        let text = self.newer_than(mounted.as_bytes(), &copy).unwrap_or(&mounted);

        // A revert of the mount would make this copy count again, if the watch has ended meanwhile.
        if !copy.is_empty() && text == mounted.as_str() {
            #[allow(clippy::disallowed_methods, reason = "the sidecar has written this file")]
            let _ = fs::remove_file(&self.copy);
        }

        let identity = cluster::read_file(&state::identity_file(&self.mounted)).ok();
        let hashes = [Some(Fingerprint::of(text.as_bytes())), identity.map(|bytes| Fingerprint::of(&bytes))];
        self.last.take_if(|last| last.hashes != hashes);
        let parsed = self
            .last
            .get_or_insert_with(|| ParsedSettings { hashes, cluster: inputs::parse_for_status(&self.mounted, text) });
        parsed.cluster.clone()
    }

    /// Takes what the API server has now. Returns whether that differs from the mount.
    pub fn write_copy(&self, stored: Option<&str>) -> Result<bool, ReportedError> {
        let mounted = cluster::read_file(&self.mounted)?;
        let newer = stored.filter(|text| text.as_bytes() != mounted.as_slice());
        let content = newer.map(|text| copy_head(&mounted) + text).unwrap_or_default();

        let written = disk::apply(&[DiskStep::replace(&self.copy, content, 0o600)]);
        written.map_err(|error| ReportedError::retryable(error.reason(), error_chain(&error)))?;
        Ok(newer.is_some())
    }

    fn newer_than<'a>(&self, mounted: &[u8], copy: &'a [u8]) -> Option<&'a str> {
        let head = copy_head(mounted);
        let (replaced, text) = copy.split_at_checked(head.len())?;
        let age = fs::metadata(&self.copy).ok()?.modified().ok()?.elapsed().unwrap_or_default();
        (replaced == head.as_bytes() || age < COPY_LIFETIME).then_some(str::from_utf8(text).ok()?)
    }
}

fn copy_head(mounted: &[u8]) -> String {
    format!("# format 1, in place of {}\n", Fingerprint::of(mounted))
}
