//! Keeps a node with records from starting beside one that has taken the cluster for a new one, and names the ways out.
//!
//! Kafka may elect the empty replicas of that node, and the others then erase their own. It cannot detect this itself.
//!
//! This file does I/O.

use std::time::SystemTime;

use crate::base::{Reason, Severity};
use crate::cluster::{AcceptedLoss, ClusterNode};
use crate::health::FormationReport;
use crate::init::advice::command_to_mark;
use crate::init::peers::PeerAgents;
use crate::node::{NodeInputs, UNMARKED_FILE, write_note};
use crate::program::{CommandError, Exit};
use crate::storage::DesiredStorage;
use crate::{program, storage};

/// What the agents that respond show to a node with records.
#[derive(Default)]
struct RunningPeers {
    has_leader: bool,
    /// Those that have formatted their disks as those of a new cluster since this node's last record.
    with_new_disk: Vec<(ClusterNode, FormationReport)>,
}

const NEW_QUORUM_ADVICE: &str = "if the only controller or a majority of the controllers have lost their disks, they \
                                 may have formed a new quorum, which would erase this disk: give them empty disks \
                                 again, and recover the quorum after the pods start (docs/how-to/lost-quorum.md)";

/// Silence permits the start, because all nodes of a cluster may start at the same time.
pub(crate) fn check_other_disks(inputs: &NodeInputs, wanted: &DesiredStorage) -> Result<(), CommandError> {
    let peers = RunningPeers::query(inputs, wanted)?.with_new_disk;
    if peers.is_empty() || inputs.is_loss_accepted() {
        return Ok(());
    }
    let pods = Vec::from_iter(peers.iter().map(|(peer, _)| peer.pod.to_string())).join(" ");
    let message = format!(
        "the disk of {pods} was formatted for a new cluster after this node had written its records, and Kafka could \
         elect the empty replicas on that disk; stop {pods}"
    );

    let mut ways = Vec::new();
    if !inputs.is_formed() {
        ways.push(format!(
            "first mark the cluster as formed: `{}`",
            command_to_mark(inputs, inputs.cluster_id.clone())
        ));
    }
    if peers.iter().any(|(_, report)| report.is_disk_used) {
        let advice = format!(
            "to keep this node's records and lose the records that only {pods} has, give those pods empty disks again; \
             if they are the only controller or a majority of the controllers, recover the quorum after the pods start \
             (docs/how-to/lost-quorum.md)"
        );
        ways.extend(steps_with_stop(inputs, "", &advice));
        let accept = AcceptedLoss::instruction(&inputs.node.pod.to_string(), SystemTime::now());
        ways.push(format!("instead, and only if {pods} has copied its records from the other nodes: {accept}"));
    } else {
        let flag = inputs.namespace_flag();
        ways.push(format!(
            "run `kubectl delete pod {pods}{flag}`; the new pod starts Kafka only after it has confirmed that other \
             nodes have the records of its previous disk"
        ));
    }
    Err(CommandError::new(Exit::Retryable, Reason::EmptyDiskTakenForNew, message).with_notes(labelled(ways)))
}

/// Makes the refusal of an unmarked cluster last for this pod, because the agent of an emptied node may not respond.
pub(crate) fn keep_refusal(error: CommandError, inputs: &NodeInputs, wanted: &DesiredStorage) -> CommandError {
    if error.reason() != Reason::ClusterNotMarkedFormed {
        return error;
    }
    let warning = write_note(&inputs.run_folder, UNMARKED_FILE, &inputs.cluster_id);

    let peers = RunningPeers::query(inputs, wanted).unwrap_or_default();
    let mut ways = if peers.has_leader && peers.with_new_disk.is_empty() {
        let (pod, flag) = (&inputs.node.pod, inputs.namespace_flag());
        vec![format!(
            "the other nodes have had a leader, so set `formed: true`, and run `kubectl delete pod {pod}{flag}`"
        )]
    } else {
        steps_with_stop(inputs, ", and only then set `formed: true`", NEW_QUORUM_ADVICE)
    };
    if inputs.node.namespace.is_none() {
        let note = inputs.run_folder.join(UNMARKED_FILE);
        ways.push(format!("outside Kubernetes, delete {} instead of the pod", note.display()));
    }
    error.with_notes(labelled(ways)).with_notes(Vec::from_iter(warning))
}

impl RunningPeers {
    fn query(inputs: &NodeInputs, wanted: &DesiredStorage) -> Result<Self, CommandError> {
        let Some(written_at) = storage::metadata_written_at(&wanted.metadata_log_dir) else {
            return Ok(Self::default());
        };
        let records_age = SystemTime::now().duration_since(written_at).unwrap_or_default();
        let mut reports = program::block_on(Exit::Retryable, PeerAgents::new(inputs)?.reports())?;

        let has_leader = reports.iter().any(|(_, report)| report.has_leader);
        reports.retain(|(_, report)| report.new_disk_age.is_some_and(|age| age < records_age));
        Ok(Self { has_leader, with_new_disk: reports })
    }
}

fn steps_with_stop(inputs: &NodeInputs, after_stop: &str, while_stopped: &str) -> Vec<String> {
    let (name, flag) = (&inputs.cluster.name, inputs.namespace_flag());
    vec![
        format!("stop all pods with `kubectl kraftlet stop {name}{flag} --confirm`{after_stop}"),
        while_stopped.to_owned(),
        format!("then start the pods with `kubectl kraftlet start {name}{flag}`"),
    ]
}

fn labelled(ways: Vec<String>) -> Vec<String> {
    ways.into_iter().map(|way| Severity::Note.label(way)).collect()
}
