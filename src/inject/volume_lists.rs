//! The annotations in which other tools read lists of a pod's volumes. Users may list their own volumes there too.

use serde_json::json;

use crate::kubernetes::annotation;
use crate::manifest::PodPatch;

/// cluster-autoscaler removes no machine with a pod that has an `emptyDir` on disk, unless this annotation lists the
/// volume (`HasBlockingLocalStorage`).
pub(crate) const EVICTABLE_VOLUMES: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";

/// Velero's file system backup copies every `emptyDir` that this annotation does not list, also one in memory
/// (`GetVolumesByPod`).
pub(crate) const VOLUMES_WITHOUT_BACKUP: &str = "backup.velero.io/backup-volumes-excludes";

/// Appends the volumes that the list lacks.
pub(crate) fn add(patch: &mut PodPatch<'_>, list: &str, volumes: &[&str]) {
    let listed = Vec::from_iter(annotation(patch.pod, list).unwrap_or_default().split_terminator(','));
    let missing = Vec::from_iter(volumes.iter().copied().filter(|name| !listed.contains(name)));
    if !missing.is_empty() {
        patch.set("/metadata/annotations", list, json!([listed, missing].concat().join(",")));
    }
}
