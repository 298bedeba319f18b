//! The way out if `init` refuses because the disks and the objects are of different times or installations.
//!
//! This file does I/O.

use std::time::SystemTime;

use serde_json::json;

use crate::base::reporting::ShellQuoted;
use crate::base::{Reason, Severity};
use crate::cluster::{AcceptedLoss, ClusterIdentity};
use crate::kafka::{ClusterId, MetaProperties};
use crate::kubernetes::CLUSTER_ANNOTATION;
use crate::node::NodeInputs;
use crate::operations::recovery::mount_advice;
use crate::program::CommandError;
use crate::state;
use crate::state::{RecoveryRecord, STATE_CONFIG_MAP, StateRecord};
use crate::storage::{ClusterFormation, DesiredStorage, ObservedFile, ObservedStorage};

pub(crate) struct RefusedStart<'a> {
    pub inputs: &'a NodeInputs,
    pub found: &'a ObservedStorage,
    pub wanted: &'a DesiredStorage,
    /// The last recovery of the quorum that the disk remembers.
    pub noted_recovery: Option<RecoveryRecord>,
}

const REVOCATIONS_MISSING: &str = "revocations are not stored on the disks, so they may be missing: if you have a \
                                   backup of the ConfigMap kraftlet-state, restore it instead; otherwise revoke those \
                                   certificates again";

impl RefusedStart<'_> {
    pub(crate) fn notes(&self, error: &CommandError) -> Vec<String> {
        let advice = error.reasons().map(|reason| self.advice(reason)).find(|advice| !advice.is_empty());
        let mut lines = advice.unwrap_or_default();
        if error.reasons().any(is_about_empty_disk) {
            let check_mounts = || mount_advice(&self.inputs.node.pod.to_string(), &self.inputs.namespace_flag());
            lines.insert(0, self.for_own_directory().unwrap_or_else(check_mounts));
            lines.extend(self.for_lapsed_entry());
        }
        lines.into_iter().map(|line| Severity::Note.label(line)).collect()
    }

    fn advice(&self, reason: Reason) -> Vec<String> {
        match reason {
            Reason::LogDirClusterIdMismatch => self.for_foreign_disk(),
            Reason::LogDirNested if self.is_inside_other_cluster() => self.for_former_cluster(),
            Reason::LogDirsChanged => match self.for_own_directory() {
                Some(advice) => vec![advice],
                None if self.found.unused_dirs.is_empty() => Vec::new(),
                None => self.for_former_cluster(),
            },
            Reason::MetadataVersionTooNew => self.for_unused_disk(),
            Reason::RecoveryRecordMissing => self.for_lost_recovery(),
            Reason::RecoveryNeeded => {
                vec![format!("if this is a restore, give the quorum its new addresses: `{}`", self.recovery_command())]
            }
            Reason::SignerNotTrusted => vec![format!(
                "if kraftlet was reinstalled after this pod was created, run `kubectl delete pod {}{}`",
                self.inputs.node.pod,
                self.inputs.namespace_flag()
            )],
            Reason::EmptyDiskOtherControllersMissing => {
                // Brokers drop the partitions that a new metadata log lacks.
                let remedy = if self.inputs.cluster.is_single_node() {
                    format!(
                        "attach the node's former disk; or, to accept that all records are lost, {}",
                        self.accept_loss()
                    )
                } else {
                    "if a broker still has its disk, recover the quorum from it (docs/how-to/lost-quorum.md)".to_owned()
                };
                [remedy].into_iter().chain(self.for_deleted_disks()).collect()
            }
            Reason::EmptyDiskLeaderMissing | Reason::EmptyDiskPartitionsUnknown => {
                let others = "start the other nodes; if their disks are lost too, see docs/how-to/lost-quorum.md";
                [Some(others.to_owned()), self.for_ordered_start(), self.for_deleted_disks()]
                    .into_iter()
                    .flatten()
                    .collect()
            }
            Reason::EmptyDiskVotersBehind => Vec::from_iter(self.for_ordered_start()),
            Reason::EmptyDiskPartitionsAtRisk => {
                let election = format!(
                    "if the disk is lost, and partitions have no leader although all other brokers are running, elect \
                     their most complete replicas with `{}`. Records that only the lost disk had are then gone. If a partition has no \
                     replica left, see docs/reference/repairs.md#if-the-last-replica-in-sync-is-lost",
                    self.recovery_command()
                );
                [election].into_iter().chain(self.for_ordered_start()).collect()
            }
            _ => Vec::new(),
        }
    }

    fn recovery_command(&self) -> String {
        let name = &self.inputs.cluster.name;
        format!("kubectl kraftlet recover-quorum{} --cluster {name} --confirm", self.inputs.namespace_flag())
    }

    fn for_own_directory(&self) -> Option<String> {
        let own = self.found.unused_dirs.iter().find(|dir| dir.has_partitions && dir.is_of(self.wanted))?;
        let path = own.path.display();
        Some(format!(
            "{path} has records of this node; to keep them, list that directory in storage.logDirs in place of the \
             empty directory"
        ))
    }

    /// The only node gets the entry in any case.
    fn for_lapsed_entry(&self) -> Option<String> {
        let NodeInputs { cluster, node, .. } = self.inputs;
        let is_listed = cluster.format_empty_disk_of.iter().any(|entry| entry.pod == node.pod.to_string());
        (is_listed && !self.inputs.is_loss_accepted() && !cluster.is_single_node()).then(|| {
            let accept = self.accept_loss();
            format!(
                "the formatEmptyDiskOf entry for this pod has no timestamp within the last 24 hours; only if you \
                 accept a loss of records now, {accept}"
            )
        })
    }

    fn accept_loss(&self) -> String {
        AcceptedLoss::instruction(&self.inputs.node.pod.to_string(), SystemTime::now())
    }

    fn for_foreign_disk(&self) -> Vec<String> {
        let cluster = &self.inputs.cluster;
        if cluster.has_own_id {
            let mut advice = Vec::new();
            if !self.inputs.is_formed() {
                advice = self.for_former_cluster();
            }
            let with_its_id = "do not delete the disk. If it was used with kraftlet, continue with its data: set \
                               `clusterId` in the settings to the disk's cluster.id, and set `formed: true`";
            advice.push(with_its_id.to_owned());
            return advice;
        }
        let mut advice = Vec::new();
        if self.found.has_records()
            && let Some(cluster_id) = self.foreign_id()
        {
            let command = command_to_mark(self.inputs, cluster_id);
            advice.push(format!(
                "do not delete the disk. If all disks belong to that cluster, continue with their data: `{command}`"
            ));
            advice.push(REVOCATIONS_MISSING.to_owned());
        } else if !self.inputs.is_formed() {
            advice.push(format!(
                "this disk has no records. Only if no other disk has records either: {}",
                self.steps_to_start_anew()
            ));
        }
        if self.inputs.is_formed() {
            advice.push(format!(
                "if the other nodes are running, attach the correct volume, or replace this volume: `kubectl kraftlet \
                 replace {}{}`",
                self.inputs.node.pod,
                self.inputs.namespace_flag()
            ));
        }
        advice
    }

    fn is_inside_other_cluster(&self) -> bool {
        self.found.outer_dirs.values().any(|cluster_id| cluster_id != self.inputs.cluster_id.as_str())
    }

    /// Only pods with kraftlet have the label. A StatefulSet does not replace a pod that has never been ready.
    fn for_former_cluster(&self) -> Vec<String> {
        let name = &self.inputs.cluster.name;
        let namespace = self.inputs.namespace_flag();
        vec![
            format!(
                "if this StatefulSet has run without kraftlet, roll back: apply its former manifests, and run `kubectl \
                 delete pod -l {CLUSTER_ANNOTATION}={name}{namespace}`; never delete the StatefulSet or a PVC"
            ),
            "then `kubectl kraftlet adopt` adds kraftlet to that cluster, and keeps its data".to_owned(),
        ]
    }

    /// A disk that was formatted for a newer release than the image has, and on which Kafka has never started.
    fn for_unused_disk(&self) -> Vec<String> {
        let is_all_read = self.found.dirs.iter().all(|dir| dir.contents().is_some());
        if self.wanted.formation != ClusterFormation::NeverFormed || !is_all_read || self.found.has_records() {
            return Vec::new();
        }
        vec![format!(
            "this disk has no partitions and no metadata records, and the cluster is not marked as formed; to format \
             it for the older release, delete the PVCs of {} and then delete the pod",
            self.inputs.node.pod
        )]
    }

    fn for_lost_recovery(&self) -> Vec<String> {
        let Some(record) = &self.noted_recovery else { return Vec::new() };
        let key = StateRecord::Recovery.state_key(&self.inputs.cluster.name);
        let command = command_to_store(self.inputs, &key, record.encode().trim_end());
        vec![
            format!("unless another node shows a higher epoch, store this disk's recovery record: `{command}`"),
            REVOCATIONS_MISSING.to_owned(),
        ]
    }

    /// `init` cannot see the policy of its StatefulSet, which is immutable.
    fn for_ordered_start(&self) -> Option<String> {
        let node = &self.inputs.node;
        let is_last = node.pool.pods().last().is_none_or(|last| last.ordinal() <= node.pod.ordinal());
        (!is_last).then(|| {
            format!(
                "if podManagementPolicy OrderedReady keeps the later pods from starting, run kubectl delete statefulset \
                 {}{} --cascade=orphan, which keeps pods and disks, and apply it again with podManagementPolicy Parallel",
                node.pool.stateful_set,
                self.inputs.namespace_flag()
            )
        })
    }

    /// With a new id, `init` refuses each disk that still has records. The removal of a cluster is no advice for a node
    /// that does not know the other disks.
    fn for_deleted_disks(&self) -> Option<String> {
        let cluster = &self.inputs.cluster;
        let remedy = if cluster.has_own_id {
            "delete the ConfigMap of the settings, and create it again with `formed: false` and a new `clusterId` from \
             `kraftlet cluster-id`"
                .to_owned()
        } else {
            let (name, flag) = (&cluster.name, self.inputs.namespace_flag());
            format!("`kubectl kraftlet doctor{flag} --cluster {name}` checks this, and prints how to start over")
        };
        let advice = format!("only if the cluster is new, or all its disks were deleted on purpose: {remedy}");
        self.inputs.is_formed().then_some(advice)
    }

    fn foreign_id(&self) -> Option<ClusterId> {
        self.found.dirs.iter().find_map(|dir| {
            let ObservedFile::Read(content) = &dir.contents()?.meta_properties else { return None };
            let cluster_id: ClusterId = MetaProperties::decode(content.bytes()).ok()?.cluster_id.parse().ok()?;
            (cluster_id != self.inputs.cluster_id).then_some(cluster_id)
        })
    }

    fn steps_to_start_anew(&self) -> String {
        state::steps_to_start_anew(self.inputs.node.namespace.as_deref(), &self.inputs.cluster.name)
    }
}

/// The command that records this id as that of a formed cluster.
pub(crate) fn command_to_mark(inputs: &NodeInputs, cluster_id: ClusterId) -> String {
    let identity = json!(ClusterIdentity::of_formed_cluster(cluster_id)).to_string();
    command_to_store(inputs, &state::identity_key(&inputs.cluster.name), &identity)
}

/// Only a mounted identity shows that the ConfigMap exists.
fn command_to_store(inputs: &NodeInputs, key: &str, text: &str) -> String {
    let object = format!("configmap {STATE_CONFIG_MAP}{}", inputs.namespace_flag());
    let patch = json!({"data": {key: text}}).to_string();
    let command = format!("kubectl patch {object} --type merge -p {}", ShellQuoted(&patch));
    match inputs.cluster.identity {
        Some(_) => command,
        None => format!("kubectl create {object}; {command}"),
    }
}

/// The refusals that `formatEmptyDiskOf` waives.
fn is_about_empty_disk(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::EmptyDiskLeaderMissing
            | Reason::EmptyDiskOtherControllersMissing
            | Reason::EmptyDiskPartitionsAtRisk
            | Reason::EmptyDiskPartitionsUnknown
            | Reason::EmptyDiskVotersBehind
    )
}
