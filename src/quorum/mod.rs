//! The controller quorum: how it is observed, what its state is, and whether this node may stop now.

mod timeline;
mod response_times;
mod stop_basis;
mod status;
mod observation;
mod node_config;
mod fetch_times;
mod voters;
mod vital_signs;
mod peer_links;
mod controller_reachability;
mod high_watermark;
mod durable_ends;
mod history;
mod visibility;
mod quorum_state;
mod controller_status;
mod broker_status;
mod partitions;
mod own_topics;
mod startup;
mod evaluator;
mod removal;
#[cfg(test)]
pub(crate) mod testing;
mod stop;
mod conditions;
mod replication;
mod pollers;
#[cfg(test)]
mod scenarios;

pub(crate) use conditions::DOCTOR as DOCTOR_REMEDY;
pub use conditions::{REMEDIES, STATUS, condition_with_remedy, quorum_conditions};
pub use durable_ends::DurableEnds;
pub use evaluator::{QuorumEvaluator, describe_disagreement};
pub use history::{QuorumHistory, RejectingController};
pub use node_config::{FETCH_TIMEOUT, NO_OP_INTERVAL, NodeConfig, SESSION_TIMEOUT};
pub use observation::{BrokerObservation, ControllerResponse, ListenerState, QueriedController, QuorumObservation};
pub use own_topics::{OwnTopicConfig, OwnTopics, TopicCoverage};
pub use partitions::{BrokerPartitions, PartitionSample, ReplicatedPartition};
pub use peer_links::{PeerLink, PeerLinks};
pub use pollers::{BrokerPoller, ControllerEndpoint, QuorumPoller, dial_controllers};
pub use quorum_state::describe_voter;
pub use replication::{IncomingReplicas, MeasuredSize, ReplicationHistory, ReplicationObservation};
pub use response_times::ResponseTimes;
pub use startup::log_dirs::{RecoveryScanner, observe_log_dirs};
pub use startup::tracker::{LogDir, LogDirLock, OwnListenerObservation, StartupTracker};
pub use status::{
    BrokerEvaluation, BrokerStatus, ControllerEvaluation, ControllerStatus, ListenerPort, LogRecovery,
    QuorumEvaluation, QuorumState, QuorumVoter, StartupProgress, StopDecision, StopFinding, StopPermission,
    VoterStatus,
};
pub use stop::decision::{MAX_CATCH_UP_TIME, ProgressState, StopInputs};
pub use stop::evidence_age::{
    MAX_OBSERVATION_AGE, PROGRESS_CHECK_INTERVAL, agent_status_lifetime, busy_kafka_counts, progress_lifetime,
};
pub use stop::joint_stop::{JointStop, PeerPresences};
pub use stop::judged_peers::JudgedPeers;
pub use stop::peer_failures::PeerFailures;
pub use stop::peer_verdict::{
    AgentObservation, ListenerDelay, ListenerObservation, NodeSelfReport, PeerJudgement, PeerObservation, PeerRound,
    PeerShutdown, PeerShutdownPhase, PeerStop,
};
pub use stop::progress::{ProgressFindings, ReplicaEnds, ReplicaProgress};
pub use stop::release::{QueriedPeers, may_release};
pub use stop::shutdown::{ShutdownPhase, ShutdownTimeouts};
pub use stop_basis::{ProgressResult, QuorumForStop, StopBasis};
pub use visibility::{AccessObstacles, UnknownPeer};
pub use vital_signs::VitalSigns;
pub use voters::{join_ids, majority};
