//! The replacement of a node whose machine or disk is lost.
//!
//! 1. A disk is deleted only if Kubernetes shows that it is lost, or if a person names its id. A new disk has another
//!    id, so no repeated or concurrent command deletes it (`steps.rs`).
//! 2. Before each deletion, other nodes show that they have all committed metadata and every partition (`guards.rs`).
//! 3. No step lets a second Kafka start while the first may run. A machine that is not ready may only be cut off, so
//!    Kubernetes must have a proof that it is off, and Kafka must have lost contact with the node (`guards.rs`).
//! 4. No pod is deleted with force. The kubelet confirms its end, or Kubernetes removes it from a machine that is off.
//!
//! Nothing is stored. The command derives each step from the objects in Kubernetes and from the report of an agent.

mod copies;
mod machines;
mod observation;
mod guards;
mod steps;
mod plan_text;
mod agent;
mod replaced_pod;
mod command;
mod doctor;
#[cfg(test)]
pub(crate) mod testing;

pub(crate) use agent::read_copies;
pub(crate) use command::{KubectlReplaceArgs, run as replace};
pub use copies::{CopyQuery, CopyReport, MetadataCopies, PartitionCopies};
pub(crate) use doctor::check_unscheduled_pods;
pub use machines::DiskPlace;
pub use observation::{DiskId, DiskOwner, NodeDisk, NodePod, NodeProcess, ReplacedNode, ReplacementObservation};
pub use steps::{ReplacementPlan, ReplacementStep, next_step};
