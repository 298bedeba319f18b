//! The former names of the agent's metrics. Each is served beside the current metric, with the same values.

use crate::deprecated::reasons;

/// A gauge that was renamed.
#[derive(Debug)]
pub struct RenamedMetric {
    pub old: &'static str,
    pub current: &'static str,
    /// The former name of its label `state`, if that was renamed too.
    pub old_state_label: Option<&'static str>,
}

const fn metric(old: &'static str, current: &'static str) -> RenamedMetric {
    RenamedMetric { old, current, old_state_label: None }
}

pub const METRICS: [RenamedMetric; 12] = [
    metric("kraftlet_channel_seen_seconds", "kraftlet_channel_observed_timestamp_seconds"),
    RenamedMetric {
        old_state_label: Some("standing"),
        ..metric("kraftlet_channel_standing", "kraftlet_channel_state")
    },
    metric("kraftlet_condition_matters_seconds", "kraftlet_condition_deadline_timestamp_seconds"),
    metric("kraftlet_installed_leaf_not_after_seconds", "kraftlet_installed_leaf_not_after_timestamp_seconds"),
    metric("kraftlet_installed_leaf_not_before_seconds", "kraftlet_installed_leaf_not_before_timestamp_seconds"),
    metric("kraftlet_last_renewal_seconds", "kraftlet_last_renewal_timestamp_seconds"),
    metric("kraftlet_leaf_not_after_seconds", "kraftlet_leaf_not_after_timestamp_seconds"),
    metric("kraftlet_member_state", "kraftlet_controller_state"),
    metric("kraftlet_next_renewal_seconds", "kraftlet_next_renewal_timestamp_seconds"),
    metric("kraftlet_quorum_seen_timestamp_seconds", "kraftlet_quorum_observed_timestamp_seconds"),
    metric("kraftlet_restart_needed_by_seconds", "kraftlet_restart_needed_by_timestamp_seconds"),
    metric("kraftlet_trust_anchor_not_after_seconds", "kraftlet_trust_anchor_not_after_timestamp_seconds"),
];

impl RenamedMetric {
    pub fn of(current: &str) -> Option<&'static Self> {
        METRICS.iter().find(|metric| metric.current == current)
    }

    /// The name and the value that a label of the current metric has in the old one.
    pub fn old_label(&self, name: &'static str, value: &str) -> (&'static str, String) {
        match name {
            "state" => (self.old_state_label.unwrap_or(name), value.to_owned()),
            "reason" => (name, reasons::old_name(value).to_owned()),
            _ => (name, value.to_owned()),
        }
    }
}
