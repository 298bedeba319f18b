//! Compares a change of the chart's settings with what the pods run.
//!
//! The rules for a change compare two ConfigMaps. That is enough only if the pods have restarted since the earlier one.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::base::{Finding, Reason};
use crate::cluster;
use crate::kubernetes::{REVISION_ANNOTATION, annotation_lists};
use crate::manifest::settings_value;
use crate::workloads::Pod;

/// The revisions of the settings with which a Kafka runs, each with one of its pods.
#[derive(Debug, Default)]
pub struct RunningRevisions(BTreeMap<String, String>);

/// Each pool has its own, and a tenant can create any number of pods.
const MAX_REVISIONS: usize = 256;

impl RunningRevisions {
    pub fn add(&mut self, pod: &Pod) {
        if let Some(revision) = &pod.metadata.annotations.settings_revision
            && pod.is_kafka_running()
            && self.0.len() < MAX_REVISIONS
        {
            self.0.entry(revision.clone()).or_insert_with(|| pod.metadata.name.clone());
        }
    }

    pub(super) fn are_all_of(&self, config_map: &Value) -> bool {
        !self.0.is_empty() && self.0.keys().all(|revision| annotation_lists(config_map, REVISION_ANNOTATION, revision))
    }

    /// Refuses a change of `key` while a pod has the settings of neither ConfigMap.
    pub(super) fn skipped_stage(&self, key: &str, config_maps: [&Value; 2]) -> Option<Finding> {
        let is_compared =
            |revision: &str| config_maps.iter().any(|map| annotation_lists(map, REVISION_ANNOTATION, revision));
        let (_, pod) = self.0.iter().find(|(revision, _)| !is_compared(revision))?;
        let message = format!(
            "{key} changes, but {pod} has not restarted since an earlier change of the settings. Wait until it has \
             restarted, or first return to the settings that it runs"
        );
        Some(Finding::refusal(Reason::ChangeNeedsStages, message))
    }
}

pub(super) fn changed_staged_key(config_maps: [&Value; 2]) -> Option<&'static str> {
    let [before, now] = config_maps.map(settings_value);
    cluster::changed_staged_key(&before?, &now?)
}
