//! Decides for `init` whether its node may start during a recovery, and whether it may keep its copy afterwards.

use crate::cluster::{Cluster, ProcessRoles, PropertyLine};
use crate::kafka::NodeId;
use crate::state::{LogPosition, RecoveryRecord, RecoveryStage, StartedRecovery};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeStart {
    Wait,
    /// The quorum needs the vote of this combined node, but Kafka could elect the empty replicas of its broker.
    ControllerOnly,
    /// With the checks of every start.
    AsUsual,
}

/// `has_data` is that of the node's [`DiskReport`](crate::operations::recovery::messages::DiskReport).
pub fn node_start(record: &RecoveryRecord, node_id: NodeId, roles: ProcessRoles, has_data: bool) -> NodeStart {
    if record.preparing.is_some() {
        return NodeStart::Wait;
    }
    let Some(StartedRecovery { plan, stage }) = &record.current else { return NodeStart::AsUsual };
    let is_seeded = plan.controllers.contains(&node_id);
    let is_empty_broker = roles.is_broker() && (!has_data || plan.empty_brokers.contains(&node_id));
    match stage {
        RecoveryStage::Starting | RecoveryStage::Electing if is_seeded && is_empty_broker => NodeStart::ControllerOnly,
        RecoveryStage::Starting if !is_seeded => NodeStart::Wait,
        RecoveryStage::Electing if is_empty_broker => NodeStart::Wait,
        RecoveryStage::Starting | RecoveryStage::Electing | RecoveryStage::Joining | RecoveryStage::Complete => {
            NodeStart::AsUsual
        }
    }
}

/// Whether a copy is from before the recovery that began at `epoch`.
///
/// Its length does not matter. A longer copy may have a snapshot of the lost history, which Kafka would serve. A shorter
/// one still has the old voters, which could elect each other.
///
/// A node that fetches the new history from its beginning also has old epochs for a while. `noted_epoch` tells it
/// apart: it is that of the last recovery that `init` has noted on this disk.
pub fn is_copy_outdated(epoch: i32, noted_epoch: Option<i32>, position: Option<LogPosition>) -> bool {
    noted_epoch != Some(epoch) && position.is_none_or(|position| position.epoch < epoch)
}

/// Changes the properties of a combined node so that only its controller starts.
pub(super) fn controller_only_properties(cluster: &Cluster, lines: &mut Vec<PropertyLine>) {
    let is_for_controllers = |entry: &&str| {
        let name = entry.split_once("://").map(|(name, _)| name);
        cluster.controller_listeners().any(|listener| Some(listener.name.as_str()) == name)
    };
    lines.retain_mut(|line| match line.key.as_str() {
        "process.roles" => {
            line.value = ProcessRoles::Controller.to_string();
            true
        }
        "listeners" | "advertised.listeners" => {
            line.value = line.value.split(',').filter(is_for_controllers).collect::<Vec<_>>().join(",");
            !line.value.is_empty()
        }
        _ => true,
    });
}
