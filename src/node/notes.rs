//! Notes of `init` for its next attempts in the same pod.
//!
//! This file does I/O.

use std::path::Path;

use crate::base::disk::{DiskStep, apply};
use crate::base::{Severity, error_chain};
use crate::cluster::read_no_follow;
use crate::kafka::ClusterId;

/// A note that the cluster has formed. If the other controllers are all down at the next attempt, the cluster would
/// look like a new one with `formed: false`, and this node would start with the empty disk that was refused before.
pub const LEADER_SEEN_FILE: &str = "leader-seen";

/// A note that this node id is not registered as a broker. The second voter of a static quorum needs it: when it may
/// start, the first one is no longer the leader.
pub const UNREGISTERED_FILE: &str = "broker-unregistered";

/// A note that this pod was refused because its cluster was not marked as formed.
pub const UNMARKED_FILE: &str = "not-marked-formed";

pub const NOTE_MODE: u32 = 0o644;

/// Writes a note for the next attempts of this pod: a file in the run folder with the id of the cluster, and the
/// version of the format.
///
/// Without a run folder nothing is written: a refused `init` creates no folder. Returns a warning if the note cannot be written.
pub fn write_note(run_folder: &Path, name: &str, cluster_id: &ClusterId) -> Option<String> {
    if !run_folder.exists() {
        return None;
    }
    let note = DiskStep::replace(run_folder.join(name), format!("{cluster_id}\nversion=1\n"), NOTE_MODE);
    let cause = error_chain(&apply([&note]).err()?);
    Some(
        Severity::Warning
            .label(format!("this refusal cannot be saved, so the next attempt of this pod may not repeat it: {cause}")),
    )
}

pub fn has_note(run_folder: &Path, name: &str, cluster_id: &ClusterId) -> bool {
    let note = read_no_follow(&run_folder.join(name));
    note.is_ok_and(|note| String::from_utf8_lossy(&note).lines().next() == Some(&cluster_id.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seen_leader_is_remembered_for_its_cluster() {
        let home = tempfile::tempdir().unwrap();
        let [one, other] = ["one", "other"].map(|id| id.parse::<ClusterId>().unwrap());
        let missing = home.path().join("run");
        write_note(&missing, LEADER_SEEN_FILE, &one);
        assert!(!missing.exists() && !has_note(&missing, LEADER_SEEN_FILE, &one));
        write_note(home.path(), LEADER_SEEN_FILE, &one);
        assert!(has_note(home.path(), LEADER_SEEN_FILE, &one) && !has_note(home.path(), LEADER_SEEN_FILE, &other));

        std::fs::create_dir(home.path().join(UNMARKED_FILE)).unwrap();
        assert!(write_note(home.path(), UNMARKED_FILE, &one).unwrap().contains(UNMARKED_FILE));
    }
}
