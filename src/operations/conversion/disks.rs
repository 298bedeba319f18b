//! The persistent disks of a pod, and the log directories on them.

use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::cluster::ImageProfile;
use crate::kubernetes::{list, object_name, text};
use crate::operations::conversion::file_objects::volume_of;

pub(super) struct PodDisks<'a> {
    pub log_dirs: Vec<PathBuf>,
    pub metadata_log_dir: Option<PathBuf>,
    /// The persistent mounts, the most likely one for records first.
    persistent: Vec<&'a Value>,
    /// The paths of all mounts and of the image's volumes.
    mount_paths: Vec<&'a Path>,
}

/// The folder on a disk. Its root may have `lost+found`, which a broker rejects.
const LOG_FOLDER: &str = "log";

impl<'a> PodDisks<'a> {
    /// `None` if the container has no persistent volume.
    pub(super) fn find(set: &Value, container: &'a Value, profile: ImageProfile) -> Option<Self> {
        let mounts = list(Some(container), "volumeMounts");
        let mut persistent = Vec::from_iter(mounts.iter().filter(|mount| persistence(set, mount).is_some()));
        persistent.sort_by_key(|mount| (persistence(set, mount), path_of(mount) == Path::new(profile.log_folder())));
        let mount_paths = mounts.iter().map(path_of).chain(profile.declared_volumes().iter().map(Path::new)).collect();

        let log_dirs = vec![path_of(persistent.first()?).join(LOG_FOLDER)];
        Some(Self { log_dirs, metadata_log_dir: None, persistent, mount_paths })
    }

    /// Takes those of the former directories that are on a disk.
    pub(super) fn keep_dirs(&mut self, log_dirs: &str, metadata_log_dir: Option<&str>) {
        let kept = Vec::from_iter(log_dirs.split(',').filter_map(|dir| self.new_dir(dir)));
        if !kept.is_empty() {
            self.log_dirs = kept;
        }
        self.metadata_log_dir = metadata_log_dir.and_then(|dir| self.new_dir(dir));
    }

    /// Whether the container mounts a disk with these directories, and not read-only.
    pub(super) fn is_writable_by(&self, container: &Value) -> bool {
        let disks = Vec::from_iter(self.dirs().filter_map(|dir| self.disk_of(dir)?.get("name")));
        let mut mounts = list(Some(container), "volumeMounts")
            .iter()
            .filter(|mount| mount.get("readOnly") != Some(&Value::Bool(true)));
        mounts.any(|mount| mount.get("name").is_some_and(|name| disks.contains(&name)))
    }

    /// The log directories, and then the directory of the metadata log.
    pub(super) fn dirs(&self) -> impl Iterator<Item = &PathBuf> {
        self.log_dirs.iter().chain(&self.metadata_log_dir)
    }

    /// The persistent mount that has this directory.
    pub(super) fn disk_of(&self, dir: &Path) -> Option<&'a Value> {
        let containing = self.mount_paths.iter().filter(|path| dir.starts_with(path));
        let innermost = containing.max_by_key(|path| path.components().count())?;
        self.persistent.iter().copied().find(|mount| path_of(mount) == *innermost)
    }

    /// The former directory is kept, so that `init` notices if it has data. `None` if it is on no disk.
    fn new_dir(&self, former: &str) -> Option<PathBuf> {
        let former = PathBuf::from_iter(Path::new(former.trim()).components());
        let is_root = path_of(self.disk_of(&former)?) == former;
        Some(if is_root { former.join(LOG_FOLDER) } else { former })
    }
}

pub(super) fn path_of(mount: &Value) -> &Path {
    Path::new(text(mount, "mountPath").unwrap_or_default())
}

/// 0 for a claim of each pod, 1 for a shared one, and 2 for a folder of a machine or server.
fn persistence(set: &Value, mount: &Value) -> Option<u8> {
    if mount.get("readOnly") == Some(&Value::Bool(true)) {
        return None;
    }
    let mut claims = list(set.get("spec"), "volumeClaimTemplates").iter();
    if claims.any(|claim| Some(object_name(claim)) == text(mount, "name")) {
        return Some(0);
    }
    let volume = volume_of(set.pointer("/spec/template")?, mount)?;
    if volume.get("persistentVolumeClaim").is_some() {
        return Some(1);
    }
    let is_of_system =
        ["/etc", "/usr", "/proc", "/sys", "/dev", "/run"].iter().any(|top| path_of(mount).starts_with(top));
    (!is_of_system && volume.get("hostPath").or(volume.get("nfs")).is_some()).then_some(2)
}
