//! The way out if `init` refuses because the disks and the objects are of different times or installations.

use serde_json::json;

use crate::base::reporting::ShellQuoted;
use crate::base::{Reason, Severity};
use crate::cluster::ClusterIdentity;
use crate::kafka::{ClusterId, MetaProperties};
use crate::kubernetes::CLUSTER_ANNOTATION;
use crate::node::NodeInputs;
use crate::program::CommandError;
use crate::state;
use crate::state::{RecoveryRecord, STATE_CONFIG_MAP, StateRecord};
use crate::storage::{ClusterFormation, ObservedFile, ObservedStorage};

pub(crate) struct RefusedStart<'a> {
    pub inputs: &'a NodeInputs,
    pub found: &'a ObservedStorage,
    pub formation: ClusterFormation,
    /// The last recovery of the quorum that the disk remembers.
    pub noted_recovery: Option<RecoveryRecord>,
}

const REVOCATIONS_MISSING: &str = "revocations are not on the disks, so they may be missing: restore the ConfigMap \
                                   kraftlet-state instead if you have a backup, or revoke those certificates again";

impl RefusedStart<'_> {
    pub(crate) fn notes(&self, error: &CommandError) -> Vec<String> {
        let advice = error.reasons().map(|reason| self.advice(reason)).find(|advice| !advice.is_empty());
        advice.into_iter().flatten().map(|line| Severity::Note.label(line)).collect()
    }

    fn advice(&self, reason: Reason) -> Vec<String> {
        match reason {
            Reason::LogDirClusterIdMismatch => self.for_foreign_disk(),
            Reason::LogDirNested if self.is_inside_other_cluster() => self.for_former_cluster(),
            Reason::LogDirsChanged => self.for_former_cluster(),
            Reason::MetadataVersionTooNew => self.for_unused_disk(),
            Reason::RecoveryRecordMissing => self.for_lost_recovery(),
            Reason::RecoveryNeeded => vec![format!(
                "if this is a restore, give the quorum its new addresses: `kubectl kraftlet recover-quorum{} --cluster {} \
                 --confirm`",
                self.namespace_flag(),
                self.inputs.cluster.name
            )],
            Reason::SignerNotTrusted => vec![format!(
                "if kraftlet was installed again after this pod was created: `kubectl delete pod {}{}`",
                self.inputs.node.pod,
                self.namespace_flag()
            )],
            Reason::EmptyDiskOtherControllersMissing => {
                // Brokers drop the partitions that a new metadata log lacks.
                let remedy = if self.inputs.cluster.is_single_node() {
                    "to accept that committed records may be lost, add the pod to storage.formatEmptyDiskOf"
                } else {
                    "if a broker still has its disk, recover the quorum from it (docs/how-to/lost-quorum.md)"
                };
                [remedy.to_owned()].into_iter().chain(self.for_deleted_disks()).collect()
            }
            Reason::EmptyDiskLeaderMissing | Reason::EmptyDiskPartitionsUnknown => {
                let others = "start the other nodes; if their disks are lost too, see docs/how-to/lost-quorum.md";
                [Some(others.to_owned()), self.for_ordered_start(), self.for_deleted_disks()]
                    .into_iter()
                    .flatten()
                    .collect()
            }
            Reason::EmptyDiskVotersBehind | Reason::EmptyDiskPartitionsAtRisk => {
                Vec::from_iter(self.for_ordered_start())
            }
            _ => Vec::new(),
        }
    }

    fn for_foreign_disk(&self) -> Vec<String> {
        let cluster = &self.inputs.cluster;
        if cluster.has_own_id {
            let mut advice = Vec::new();
            if !cluster.formed {
                advice = self.for_former_cluster();
            }
            let with_its_id = "do not delete the disk. If it has run with kraftlet, continue with its data: set \
                               `clusterId` in the settings to its cluster.id, and `formed: true`";
            advice.push(with_its_id.to_owned());
            return advice;
        }
        let mut advice = Vec::new();
        if self.found.has_records()
            && let Some(cluster_id) = self.foreign_id()
        {
            let identity = json!(ClusterIdentity::of_formed_cluster(cluster_id)).to_string();
            let command = self.command_to_store(&state::identity_key(&cluster.name), &identity);
            advice.push(format!("do not delete the disk. If all disks are of that cluster, continue it: `{command}`"));
            advice.push(REVOCATIONS_MISSING.to_owned());
        } else if !cluster.formed {
            advice.push(format!("this disk has no records. Only if no disk has any: {}", self.steps_to_start_anew()));
        }
        if cluster.formed {
            advice.push(format!(
                "if the other nodes run, attach the right volume, or replace this one: `kubectl kraftlet replace {}{}`",
                self.inputs.node.pod,
                self.namespace_flag()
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
        let namespace = self.namespace_flag();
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
        if self.formation != ClusterFormation::NeverFormed || !is_all_read || self.found.has_records() {
            return Vec::new();
        }
        vec![format!(
            "this disk has no partition and no metadata record, and the cluster is not marked as formed; to format \
             it for the older release, delete the PVCs of {} and then that pod",
            self.inputs.node.pod
        )]
    }

    fn for_lost_recovery(&self) -> Vec<String> {
        let Some(record) = &self.noted_recovery else { return Vec::new() };
        let key = StateRecord::Recovery.state_key(&self.inputs.cluster.name);
        let command = self.command_to_store(&key, record.encode().trim_end());
        vec![
            format!("unless another node shows a higher epoch, store its record: `{command}`"),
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
                self.namespace_flag()
            )
        })
    }

    /// With a new id, `init` refuses each disk that still has records.
    fn for_deleted_disks(&self) -> Option<String> {
        let cluster = &self.inputs.cluster;
        let remedy = if cluster.has_own_id {
            "delete the ConfigMap of the settings, and create it again with `formed: false` and a new `clusterId` from \
             `kraftlet cluster-id`"
                .to_owned()
        } else {
            self.steps_to_start_anew()
        };
        cluster
            .formed
            .then(|| format!("only if the cluster is new, or all its disks were deleted on purpose: {remedy}"))
    }

    fn foreign_id(&self) -> Option<ClusterId> {
        self.found.dirs.iter().find_map(|dir| {
            let ObservedFile::Read(content) = &dir.contents()?.meta_properties else { return None };
            let cluster_id: ClusterId = MetaProperties::decode(content.bytes()).ok()?.cluster_id.parse().ok()?;
            (cluster_id != self.inputs.cluster_id).then_some(cluster_id)
        })
    }

    /// Only a mounted identity shows that the ConfigMap exists.
    fn command_to_store(&self, key: &str, text: &str) -> String {
        let object = format!("configmap {STATE_CONFIG_MAP}{}", self.namespace_flag());
        let patch = json!({"data": {key: text}}).to_string();
        let command = format!("kubectl patch {object} --type merge -p {}", ShellQuoted(&patch));
        match self.inputs.cluster.identity {
            Some(_) => command,
            None => format!("kubectl create {object}; {command}"),
        }
    }

    fn steps_to_start_anew(&self) -> String {
        state::steps_to_start_anew(self.inputs.node.namespace.as_deref(), &self.inputs.cluster.name)
    }

    fn namespace_flag(&self) -> String {
        self.inputs.node.namespace.as_ref().map(|namespace| format!(" -n {namespace}")).unwrap_or_default()
    }
}
