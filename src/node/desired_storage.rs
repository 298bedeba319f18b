//! The storage that this node must have, by its inputs.
//!
//! This file does I/O.

use std::path::PathBuf;

use crate::base::HasReason;
use crate::cluster::{ClusterNode, QuorumVoters};
use crate::kafka::{DirectoryId, InitialVoter};
use crate::node::inputs::NodeInputs;
use crate::node::notes::{LEADER_SEEN_FILE, has_note};
use crate::program::{CommandError, Exit};
use crate::storage::{ClusterFormation, DesiredStorage, InitialVoters, META_PROPERTIES, ObservedStorage};
use crate::{kafka, storage};

/// Without the SCRAM users, which only a format needs.
pub fn required_storage(inputs: &NodeInputs) -> Result<DesiredStorage, CommandError> {
    let NodeInputs { cluster, node, .. } = inputs;
    let render = |template| Ok::<_, CommandError>(PathBuf::from(cluster.render(template, node)?));
    let mut log_dirs: Vec<PathBuf> = cluster.templates.log_dirs.iter().map(render).collect::<Result<_, _>>()?;
    let metadata_log_dir = match &cluster.templates.metadata_log_dir {
        Some(template) => render(template)?,
        None => log_dirs.first().cloned().unwrap_or_default(),
    };

    // Kafka does not use the other directories of a dedicated controller. But one that is formatted may have the metadata
    // log, or show that it was lost.
    if !node.pool.roles.is_broker() {
        log_dirs.retain(|dir| *dir == metadata_log_dir || dir.join(META_PROPERTIES).exists());
    }

    // `formatEmptyDiskOf` takes precedence. `formed: false` does not prevent a node from waiting if other
    // controllers run already.
    let formation = if inputs.is_loss_accepted() {
        ClusterFormation::FormedAndLossAccepted
    } else if inputs.is_formed() {
        ClusterFormation::Formed
    } else if has_note(&inputs.run_folder, LEADER_SEEN_FILE, &inputs.cluster_id) {
        ClusterFormation::LeaderSeen
    } else {
        ClusterFormation::NeverFormed
    };
    let has_other_controllers = !other_controllers(inputs).is_empty();
    let release = cluster.kafka_version.or_older(inputs.image_release);
    let metadata_version = cluster.metadata_version.min(release.default_metadata_version());
    Ok(DesiredStorage {
        node_id: node.node_id,
        cluster_id: inputs.cluster_id.clone(),
        roles: node.pool.roles,
        kafka_version: cluster.kafka_version,
        image_release: inputs.image_release,
        bootstrap_records: kafka::feature_levels(metadata_version),
        log_dirs,
        metadata_log_dir,
        initial_voters: initial_voters(inputs, formation, has_other_controllers)?,
        has_other_controllers,
        formation,
    })
}

pub fn observe_storage(wanted: &DesiredStorage) -> ObservedStorage {
    storage::observe(wanted.directories())
}

/// An id for each directory. They are generated before the plan, so that planning is a pure function.
pub fn random_ids(found: &ObservedStorage) -> Result<Vec<DirectoryId>, CommandError> {
    let ids: Result<_, _> = found.dirs.iter().map(|_| kafka::random_directory_id()).collect();
    ids.map_err(|error| CommandError::from_error(Exit::Retryable, error.reason(), &error))
}

/// Includes the optional brokers of a pool with `maxReplicas`.
pub fn other_brokers(inputs: &NodeInputs) -> Vec<ClusterNode> {
    let NodeInputs { cluster, node, facts, .. } = inputs;
    let mut others = cluster.clone().scaled(u32::MAX).nodes(facts.namespace.as_deref());
    others.retain(|peer| peer.node_id != node.node_id && peer.pool.roles.is_broker());
    others
}

pub fn other_controllers(inputs: &NodeInputs) -> Vec<ClusterNode> {
    let NodeInputs { cluster, node, facts, .. } = inputs;
    let mut others = cluster.nodes(facts.namespace.as_deref());
    others.retain(|peer| peer.node_id != node.node_id && peer.pool.roles.is_controller());
    others
}

fn initial_voters(
    inputs: &NodeInputs,
    formation: ClusterFormation,
    has_other_controllers: bool,
) -> Result<Option<InitialVoters>, CommandError> {
    let NodeInputs { cluster, node, facts, .. } = inputs;
    let (QuorumVoters::Dynamic(initial), Some(listener)) = (&cluster.quorum, cluster.controller_listener()) else {
        return Ok(None);
    };
    if initial.is_empty() {
        if !node.pool.roles.is_controller() || !may_form_cluster(formation, has_other_controllers) {
            return Ok(Some(InitialVoters::Unknown));
        }
        let (host, port) = cluster.address(node, listener)?;
        return Ok(Some(InitialVoters::Standalone { listener_name: listener.name.clone(), host, port }));
    }
    let mut voters = Vec::new();
    for peer in cluster.nodes(facts.namespace.as_deref()) {
        if let Some(directory_id) = initial.get(&peer.node_id) {
            let (host, port) = cluster.address(&peer, listener)?;
            let (directory_id, listener_name) = (directory_id.uuid(), listener.name.clone());
            voters.push(InitialVoter { node_id: peer.node_id, directory_id, listener_name, host, port });
        }
    }
    Ok(Some(InitialVoters::Voters(voters)))
}

/// Whether a controller without a list of initial voters may form the cluster. After the cluster was formed it may
/// have other controllers, and forming it again would create a second cluster.
fn may_form_cluster(formation: ClusterFormation, has_other_controllers: bool) -> bool {
    formation == ClusterFormation::NeverFormed || !has_other_controllers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grown_cluster_is_not_formed_again() {
        use ClusterFormation::*;
        for (state, has_other_controllers, want) in [
            (NeverFormed, false, true),
            (NeverFormed, true, true),
            (Formed, false, true),
            (Formed, true, false),
            (FormedAndLossAccepted, false, true),
            (FormedAndLossAccepted, true, false),
        ] {
            assert_eq!(may_form_cluster(state, has_other_controllers), want, "{state:?} {has_other_controllers}");
        }
    }
}
