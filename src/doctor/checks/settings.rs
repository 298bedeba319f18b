//! Checks the ConfigMap of the settings. Running pods do not need it, so its loss shows only when a pod is created.

use crate::base::{HasReason, Reason};
use crate::cluster;
use crate::cluster::Cluster;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorSeverity, NextCommand};
use crate::health::Snapshot;
use crate::kubernetes::SETTINGS_KEY;

/// `text` is the value of `cluster.yaml` in the ConfigMap `name`; `None` if either does not exist.
pub fn check_settings(name: &str, text: Option<&str>, snapshots: &[&Snapshot]) -> Result<Cluster, Box<DoctorFinding>> {
    let object = CheckedObject::new(DoctorArea::Installation, format_args!("settings in ConfigMap {name}"));
    let Some(text) = text else {
        let cause = format!(
            "the ConfigMap or its key {SETTINGS_KEY} does not exist, so no pod can be recreated; apply the ConfigMap \
             again"
        );
        return Err(Box::new(object.critical(Reason::SettingsMissing, cause).with_next(NextCommand::Status)));
    };
    cluster::parse_settings(SETTINGS_KEY, text.as_bytes()).map_err(|error| {
        // A newer release may have settings that this command does not.
        let has_this_release = |snapshot: &&Snapshot| snapshot.agent.version.as_str() == env!("CARGO_PKG_VERSION");
        let (severity, cause) = if snapshots.iter().all(has_this_release) {
            (DoctorSeverity::Critical, "the settings are invalid, so no pod can be recreated")
        } else {
            (
                DoctorSeverity::Warning,
                "the settings are invalid for the release of this command; the agents run a different release",
            )
        };
        let found = object.finding(severity, error.reason(), cause);
        Box::new(found.with_evidence_lines(error.without_snippets().lines()).with_next(NextCommand::Status))
    })
}
