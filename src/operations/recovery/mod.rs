//! The recovery of a quorum whose majority has lost its disks.
//!
//! Every node has a *copy* of the metadata log. The one with the greatest position is the *seed*. The recovery gives it
//! to new voters, continued in an epoch above all earlier ones. Kafka checks none of these rules:
//!
//! 1. A history is continued once, however often the command is interrupted (`steps.rs`).
//! 2. There is no recovery while a leader exists or a majority could start. A person names each node whose copy cannot
//!    be read (`plan.rs`).
//! 3. The seed is the greatest position, and its log is whole (`plan.rs`, `metadata_copy.rs`).
//! 4. No node starts with a copy from before the recovery (`node_start.rs`).
//! 5. No broker without data starts before its partitions have other leaders (`node_start.rs`, `elections.rs`).
//! 6. A seed that is older than the data of a broker is refused (`plan.rs`).
//! 7. One command executes a recovery at a time: the one that was confirmed last (`driver.rs`).
//!
//! A disk that has gone back in time (`outdated_copy.rs`) counts as lost, if another one is current. If a broker waits beside
//! a leader with such a disk or an empty one, the command only makes the elections of rule 5.
//!
//! The only stored state is the [`RecoveryRecord`](crate::state::RecoveryRecord). `init` reads it at every start, and waits
//! while it has to. The command derives each step from the record and from the reports of the nodes.

mod messages;
mod node_start;
mod plan;
mod plan_text;
mod elections;
mod steps;
mod driver;
mod metadata_copy;
mod outdated_copy;
mod seed;
mod participant;
mod init;
mod agent;
mod lost_quorum;
mod recovery_pods;
mod isolation;
mod command;
mod doctor;

pub(crate) use agent::run as run_loop;
pub(crate) use command::{KubectlRecoverQuorumArgs, run as recover_quorum};
pub(crate) use doctor::lost_quorum_finding;
pub use driver::{RecoveryCluster, RecoveryProgress, advance, begin};
pub(crate) use init::NodeRecovery;
pub use lost_quorum::check_lost_quorum;
pub use messages::{
    BrokerPartitions, DiskReport, IntactCopy, LeaderlessReplica, MetadataCopy, NodePhase, NodeReport, QuorumLeader,
    RecoveryRequest, RecoveryResponse, SeedChunk, SeedPiece,
};
pub use metadata_copy::{NodeDisks, read_copy};
pub use node_start::{NodeStart, is_copy_outdated, node_start};
pub use participant::{RecoveryParticipant, read_recovery_record, record_refusal};
pub use plan::{RecoveryNode, RecoverySettings};
pub(crate) use plan_text::mount_advice;
pub use plan_text::{describe_node, render_plan};
pub use steps::{RecoveryAssessment, assess};
