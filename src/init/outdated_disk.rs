//! The check of `init` for a disk that has gone back in time: queries the other nodes, and names the ways out.
//!
//! This file does I/O.

use crate::base::{Finding, Reason, Severity};
use crate::init::broker_queries::BrokerQuery;
use crate::init::peers;
use crate::init::peers::Peers;
use crate::node::NodeInputs;
use crate::program::{CommandError, Exit};
use crate::storage::{LeaderUnknown, OutdatedDiskRisk};
use crate::{program, state, storage};

/// Refuses while the node could erase the newer records of others. `cause` is why its disk counts as outdated.
pub(crate) fn check(inputs: &NodeInputs, peers: &Peers, cause: &str) -> Result<Finding, CommandError> {
    let NodeInputs { cluster, node, .. } = inputs;
    if peers.controllers.is_empty() && peers.brokers.is_empty() {
        return Ok(Finding::note(Reason::OutdatedDiskVerified, format!("{cause}; the cluster has no other node")));
    }
    let namespace = node.namespace.as_deref();
    let flag = inputs.namespace_flag();
    let recover = format!("kubectl kraftlet recover-quorum{flag} --cluster {}", cluster.name);
    let refuse = |OutdatedDiskRisk { message, evidence }| {
        let accept = state::command_to_accept_disks(namespace, &cluster.name);
        let note = format!("only if all disks were restored on purpose, or to give up newer records, run `{accept}`");
        CommandError::new(Exit::Retryable, Reason::DiskOutdated, format!("{cause}; {message} ({evidence})"))
            .with_notes(vec![Severity::Note.label(note)])
    };
    let responses = peers::query_controllers(node.node_id, &peers.controllers)?;
    if node.pool.roles.is_controller() {
        storage::check_outdated_voter(node.node_id, &responses, &recover).map_err(refuse)?;
    }
    if node.pool.roles.is_broker() {
        let query = BrokerQuery {
            own_id: node.node_id,
            intact_dirs: Vec::new(),
            controllers: &peers.controllers,
            brokers: &peers.brokers,
            leader: storage::leader(&responses).ok_or_else(|| LeaderUnknown(storage::render_responses(&responses))),
        };
        let observation = program::block_on(Exit::Retryable, query.observe())?;
        storage::check_outdated_broker(&observation, &recover).map_err(refuse)?;
    }
    Ok(Finding::note(
        Reason::OutdatedDiskVerified,
        format!("{cause}; this node cannot harm the other nodes, and will catch up"),
    ))
}
