//! The refusals of a node's disks that need no other node. `init`, `explain`, `doctor` and the sidecar all get them here.
//!
//! This file does I/O.

use std::time::SystemTime;

use crate::base::{Finding, Reason};
use crate::kafka::DirectoryId;
use crate::node::desired_storage::{other_brokers, random_ids};
use crate::node::disk_note::DroppedLogDir;
use crate::node::first_start::check_first_start;
use crate::node::inputs::NodeInputs;
use crate::node::notes::{UNMARKED_FILE, has_note};
use crate::program::{CommandError, Exit, both};
use crate::storage;
use crate::storage::{ClusterFormation, DesiredStorage, ObservedStorage, QuorumQueryResponse, StoragePlan};

/// Returns the refusals that no response of another node could lift. It writes nothing.
pub fn check_without_peers(
    inputs: &NodeInputs,
    wanted: &DesiredStorage,
    found: &ObservedStorage,
) -> Result<(), CommandError> {
    both(check_sole_broker(inputs, wanted, found), check_plan(inputs, wanted, found))?;

    // The records may be those of another cluster, and that refusal has another way out.
    check_formed_mark(inputs, wanted)
}

/// Whether the start depends on the responses of the other nodes.
pub fn needs_peers(wanted: &DesiredStorage, found: &ObservedStorage) -> bool {
    !storage::empty_log_dirs(found, wanted).is_empty()
        || storage::needs_quorum_query(found, wanted)
        || DroppedLogDir::find(wanted, found).is_some()
}

/// `ids` are those of [`random_ids`].
pub fn plan_with_responses(
    wanted: &DesiredStorage,
    found: &ObservedStorage,
    responses: &[QuorumQueryResponse],
    ids: &[DirectoryId],
) -> Result<StoragePlan, CommandError> {
    let mut ids = ids.iter().copied();
    let fresh_id = || ids.next().expect("there is an id for each directory");
    storage::plan_storage(found, wanted, responses, fresh_id, SystemTime::now()).map_err(|refusals| {
        let failures = refusals.into_iter().map(CommandError::from);
        let refused = || CommandError::new(Exit::ActionRequired, Reason::StorageRefused, "the storage cannot be used");
        failures.reduce(CommandError::combine).unwrap_or_else(refused)
    })
}

/// This is no refusal: after `upgrade --dynamic-quorum`, Kafka writes `quorum-state` again only at the next election.
pub fn static_disk_warning(inputs: &NodeInputs, wanted: &DesiredStorage) -> Option<Finding> {
    let is_dynamic_controller = wanted.roles.is_controller() && wanted.initial_voters.is_some();
    let dir = &wanted.metadata_log_dir;
    if !is_dynamic_controller || !storage::has_metadata_records(dir) || !storage::has_static_quorum_state(dir) {
        return None;
    }
    let message = format!(
        "the settings have a dynamic quorum, but {} looks like the disk of a static quorum; if no leader is elected, \
         set quorum.type back to static, start the pods, and run `kubectl kraftlet upgrade --dynamic-quorum{} \
         --cluster {}`",
        dir.display(),
        inputs.namespace_flag(),
        inputs.cluster.name
    );
    Some(Finding::warning(Reason::QuorumTypeChanged, message))
}

fn check_plan(inputs: &NodeInputs, wanted: &DesiredStorage, found: &ObservedStorage) -> Result<(), CommandError> {
    let mut wanted = wanted.clone();
    if wanted.has_other_controllers && needs_peers(&wanted, found) {
        // An accepted loss waives the checks that depend on the other nodes. This plan is never applied.
        wanted.formation = ClusterFormation::FormedAndLossAccepted;
    }
    check_first_start(inputs, &plan_with_responses(&wanted, found, &[], &random_ids(found)?)?)
}

fn check_sole_broker(
    inputs: &NodeInputs,
    wanted: &DesiredStorage,
    found: &ObservedStorage,
) -> Result<(), CommandError> {
    match DroppedLogDir::find(wanted, found) {
        Some(dropped) if other_brokers(inputs).is_empty() && !inputs.is_loss_accepted() => {
            Err(dropped.refusal(inputs, Exit::ActionRequired, "the settings have no other broker"))
        }
        Some(_) | None => Ok(()),
    }
}

/// Without the mark, a node with an empty disk takes a stopped cluster for a new one, and starts. If the others then start
/// beside it, Kafka may elect its empty replicas, and they erase their own. So the nodes with records fail closed.
fn check_formed_mark(inputs: &NodeInputs, wanted: &DesiredStorage) -> Result<(), CommandError> {
    let cause = if inputs.cluster.lacks_formed_mark() && storage::has_metadata_records(&wanted.metadata_log_dir) {
        "this node has metadata records, but neither the settings nor the webhook's stored state mark the cluster as \
         formed"
    } else if has_note(&inputs.run_folder, UNMARKED_FILE, &inputs.cluster_id) {
        "this pod was started before the cluster was marked as formed"
    } else {
        return Ok(());
    };
    let message = format!(
        "{cause}; a node with an empty disk may be running as part of a new cluster, and would erase this node's \
         replicas; stop all pods, and only then set `formed: true` in the settings"
    );
    Err(CommandError::new(Exit::ActionRequired, Reason::ClusterNotMarkedFormed, message))
}
