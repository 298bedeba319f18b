//! Refuses a node with records while its cluster is not marked as formed.
//!
//! Without the mark, a node with an empty disk takes a stopped cluster for a new one, and starts. If the others then start
//! beside it, Kafka may elect its empty replicas, and they erase their own. A node with an empty disk cannot detect this
//! state, so the nodes with records fail closed.
//!
//! This file does I/O.

use crate::base::{Reason, Severity};
use crate::init::storage::check_without_peers;
use crate::node::{NodeInputs, UNMARKED_FILE, has_note, write_note};
use crate::program::{CommandError, Exit};
use crate::storage;
use crate::storage::{DesiredStorage, ObservedStorage};

/// The refusal lasts for this pod. Otherwise setting the mark would start it beside the node with the empty disk.
pub(crate) fn check(inputs: &NodeInputs, wanted: &DesiredStorage, found: &ObservedStorage) -> Result<(), CommandError> {
    let NodeInputs { cluster, cluster_id, run_folder, .. } = inputs;
    let cause = if cluster.lacks_formed_mark() && storage::has_metadata_records(&wanted.metadata_log_dir) {
        // The records may be those of another cluster, and that refusal has another way out.
        check_without_peers(inputs, wanted, found)?;
        write_note(run_folder, UNMARKED_FILE, cluster_id);
        "this node has metadata records, but neither the settings nor the webhook's record mark the cluster as formed"
    } else if has_note(run_folder, UNMARKED_FILE, cluster_id) {
        "this pod was started before the cluster was marked as formed"
    } else {
        return Ok(());
    };
    let message = format!(
        "{cause}; a node with an empty disk may run as that of a new cluster, and would erase the replicas on this one; \
         want all pods stopped, and only then `formed: true` in the settings"
    );
    Err(CommandError::new(Exit::ActionRequired, Reason::ClusterNotMarkedFormed, message).with_notes(ways_out(inputs)))
}

fn ways_out(NodeInputs { cluster, node, run_folder, .. }: &NodeInputs) -> Vec<String> {
    let flag = node.namespace.as_ref().map(|namespace| format!(" -n {namespace}")).unwrap_or_default();
    let name = &cluster.name;
    let mut ways = vec![
        format!(
            "only if the other nodes have run without a break, set it, and delete this pod: `kubectl delete pod {}{flag}`",
            node.pod
        ),
        format!("otherwise stop all pods with `kubectl kraftlet stop {name}{flag} --confirm`, and set it"),
        "if the only controller or most of them have lost their disks, they may have formed a new quorum, which would \
         erase this disk: give them empty disks again, and recover the quorum after the start (docs/how-to/lost-quorum.md)"
            .to_owned(),
        format!("then start the pods with `kubectl kraftlet start {name}{flag}`"),
    ];
    if node.namespace.is_none() {
        let note = run_folder.join(UNMARKED_FILE);
        ways.push(format!("outside Kubernetes, delete {} in place of the pod", note.display()));
    }
    ways.into_iter().map(|way| Severity::Note.label(way)).collect()
}
