//! The result of `kraftlet diff`. Its JSON is documented in `docs/reference/diff.md`.

use serde::Serialize;

use crate::base::Reason;

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DiffReport {
    pub refused: bool,
    pub held_back: bool,
    /// Also if the change is still held back.
    pub deletes_records: bool,
    pub withdraws_access: bool,
    pub clusters: Vec<ClusterDiff>,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterDiff {
    pub name: String,
    pub namespace: String,
    pub refusals: Vec<Refusal>,
    pub irreversible: Vec<IrreversibleChange>,
    /// The principals that lose their last permission.
    pub locked_out: Vec<String>,
    pub topics: Vec<TopicDiff>,
    pub permissions: Vec<PermissionDiff>,
    pub properties: Vec<PropertyDiff>,
    pub pools: Vec<PoolDiff>,
    pub other_settings: Vec<ValueDiff>,
    pub warnings: Vec<String>,
    pub unknown: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct Refusal {
    pub reason: Reason,
    pub message: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct IrreversibleChange {
    /// As in an approval.
    pub resource: String,
    pub description: String,
    pub deletes_records: bool,
    pub approved: bool,
    /// The entry for `approvals`, if one is missing and the real values are known.
    pub approval: Option<String>,
}

#[derive(Debug, Serialize)]
pub struct TopicDiff {
    pub name: String,
    pub change: TopicAction,
    pub values: Vec<ValueDiff>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum TopicAction {
    Created,
    Changed,
    NoLongerManaged,
}

/// `None` stands for the default.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct ValueDiff {
    pub key: String,
    pub from: Option<String>,
    pub to: Option<String>,
}

#[derive(Debug, Serialize)]
pub struct PermissionDiff {
    pub principal: String,
    pub gains: Vec<String>,
    pub loses: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct PropertyDiff {
    #[serde(flatten)]
    pub value: ValueDiff,
    pub live: bool,
    pub pools: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PoolDiff {
    pub name: String,
    pub replicas_before: usize,
    pub replicas_after: usize,
    pub restart: Restart,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Restart {
    None,
    /// Kubernetes replaces the pods.
    Automatic,
    /// The pods are outdated until a person restarts them.
    Manual,
}

impl DiffReport {
    pub(super) fn new(clusters: Vec<ClusterDiff>) -> Self {
        let irreversible = || clusters.iter().flat_map(|cluster| &cluster.irreversible);
        Self {
            refused: clusters.iter().any(|cluster| !cluster.refusals.is_empty()),
            held_back: irreversible().any(|change| !change.approved),
            deletes_records: irreversible().any(|change| change.deletes_records),
            withdraws_access: clusters.iter().flat_map(|cluster| &cluster.permissions).any(|one| !one.loses.is_empty()),
            clusters,
        }
    }
}
