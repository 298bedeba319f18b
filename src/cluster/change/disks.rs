//! Changes of settings whose former values are on the disks.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::base::{Finding, Reason};
use crate::cluster::change::update::{SettingsUpdate, needs_care, without_effect};
use crate::cluster::model::{Cluster, ClusterNode, QuorumVoters};

pub(super) fn log_dirs(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let SettingsUpdate { before, now, .. } = update;
    let mut messages = Vec::new();
    for (old_node, new_node) in update.kept_nodes() {
        let kept = data_dirs(now, &new_node);
        if let Some(dir) = data_dirs(before, &old_node).iter().find(|dir| !kept.contains(dir)) {
            messages.push(format!(
                "storage.logDirs: the brokers would start without the replicas in {}. Add new directories at the end, \
                 and remove one only after /run/kraftlet/kafka reassign-partitions has emptied it",
                dir.display()
            ));
        }
        if let Some(dir) = metadata_dir(before, &old_node)
            && metadata_dir(now, &new_node).as_ref() != Some(&dir)
        {
            messages.push(format!(
                "storage.metadataLogDir, by default the first of storage.logDirs: the nodes would start without their \
                 metadata log in {}. Set storage.metadataLogDir to that directory",
                dir.display()
            ));
        }
        // All pools have the same templates.
        if !messages.is_empty() {
            break;
        }
    }
    messages.into_iter().map(|message| Finding::refusal(Reason::LogDirsChanged, message)).collect()
}

fn data_dirs(cluster: &Cluster, node: &ClusterNode) -> Vec<PathBuf> {
    cluster.templates.log_dirs.iter().flat_map(|template| cluster.render(template, node)).map(PathBuf::from).collect()
}

fn metadata_dir(cluster: &Cluster, node: &ClusterNode) -> Option<PathBuf> {
    let template = cluster.templates.metadata_log_dir.as_ref().or(cluster.templates.log_dirs.first())?;
    cluster.render(template, node).ok().map(PathBuf::from)
}

/// Only the disks show whether an older release can read them, and the revert of an upgrade must be admitted.
pub(super) fn kafka_version(SettingsUpdate { before, now, .. }: SettingsUpdate<'_>) -> Vec<Finding> {
    let release = now.kafka_version;
    if release.default_metadata_version() >= before.kafka_version.default_metadata_version() {
        return Vec::new();
    }
    vec![needs_care(&format!(
        "kafkaVersion: Kafka {release} cannot start if the cluster was created or finalized with a newer release; \
         init then refuses the disk, and you must revert this change"
    ))]
}

pub(super) fn metadata_version(SettingsUpdate { before, now, .. }: SettingsUpdate<'_>) -> Vec<Finding> {
    let old = before.has_chosen_metadata_version.then_some(before.metadata_version);
    let new = now.has_chosen_metadata_version.then_some(now.metadata_version);
    if old == new {
        return Vec::new();
    }
    vec![without_effect(
        "metadataVersion has no effect after the first start of the cluster; to raise it, run kubectl kraftlet upgrade \
         --finalize",
    )]
}

pub(super) fn scram_users(SettingsUpdate { before, now, .. }: SettingsUpdate<'_>) -> Vec<Finding> {
    if before.scram_users == now.scram_users {
        return Vec::new();
    }
    vec![without_effect(
        "scramUsers has no effect after the first start, even for a removed user; in a broker's pod, run \
         /run/kraftlet/kafka configs --alter --user NAME with --add-config 'SCRAM-SHA-512=[password=…]' or \
         --delete-config SCRAM-SHA-512",
    )]
}

pub(super) fn initial_controllers(SettingsUpdate { before, now, .. }: SettingsUpdate<'_>) -> Vec<Finding> {
    let (QuorumVoters::Dynamic(old), QuorumVoters::Dynamic(new)) = (&before.quorum, &now.quorum) else {
        return Vec::new();
    };
    if old == new {
        return Vec::new();
    }
    // The model omits the entries of nodes that are no controllers, so it also changes with the pools.
    let former = BTreeSet::from_iter(before.controller_ids());
    if now.controller_ids().filter(|id| former.contains(id)).all(|id| old.get(&id) == new.get(&id)) {
        return Vec::new();
    }
    vec![without_effect(
        "quorum.initialControllers has no effect after the first start of the cluster; to change the voters, change \
         the controllers in pools",
    )]
}
