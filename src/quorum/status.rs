//! The state of the quorum and of this node at one moment, for probes, metrics and people.
//!
//! All messages are for people, with numbers. Each `since` is the time from which the state or status has been the
//! same. The agent evaluates them with [`SteadyTime`], and publishes them with the wall clock's time.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::base::reporting::json_format::JsonFormat;
use crate::base::reporting::open_enum::OpenEnum;
use crate::base::reporting::{BoundedText, ReasonText, json_format, open_enum};
use crate::base::{ClockStep, Reason, SteadyTime, named_enum};
use crate::kafka::{NodeId, Uuid};
use crate::quorum::response_times::ResponseTimes;
use crate::quorum::stop_basis::{ProgressResult, StopBasis};

/// The quorum as this node observes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", bound = "Time: JsonFormat")]
pub struct QuorumEvaluation<Time = SystemTime> {
    #[serde(with = "open_enum")]
    pub state: QuorumState,
    #[serde(with = "json_format")]
    pub message: String,
    #[serde(with = "json_format")]
    pub since: Time,
    /// When a leader last responded. `leader`, `epoch`, `high_watermark` and `voters` are from that response.
    #[serde(default, with = "json_format")]
    pub leader_responded_at: Option<Time>,
    pub leader: Option<NodeId>,
    pub epoch: Option<i32>,
    /// Epochs that began in the last minute.
    #[serde(default)]
    pub epochs_per_minute: u32,
    pub high_watermark: Option<i64>,
    /// By node id.
    pub voters: Vec<QuorumVoter>,
    /// How many more voters may fail; `None` while no leader responds.
    pub spare_voters: Option<u32>,
    /// Whether there is no leader, and Kubernetes may create or publish the pods that are needed for one only when this
    /// node is ready.
    #[serde(default)]
    pub awaits_pods: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum QuorumState {
    /// No controller was queried yet, none can be queried, or the responses allow no conclusion.
    #[default]
    Unknown,
    /// As far as this agent can tell, the quorum has never had a leader.
    Forming,
    /// There is a leader, and every voter is caught up.
    Healthy,
    /// A majority follows the leader, but at least one voter does not follow or is behind.
    Degraded,
    /// No leader responds and too few controllers run to elect one, or too few voters follow the leader.
    MajorityLost,
    /// No leader responds, although enough controllers do to elect one.
    Leaderless,
    /// The leader changes again and again.
    Unstable,
    /// A leader responds, but the high watermark does not advance.
    Wedged,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QuorumVoter {
    pub node_id: NodeId,
    /// The id of its metadata directory, if the leader reports one.
    pub directory_id: Option<Uuid>,
    #[serde(with = "open_enum")]
    pub status: VoterStatus,
    /// Records between the end of its log and the end of the leader's; `None` if the leader does not report it.
    pub lag: Option<u64>,
    /// Time between its last fetch and the leader's response, by the leader's clock.
    #[serde(default, rename = "lastFetchAgoMs", with = "json_format")]
    pub last_fetch_ago: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VoterStatus {
    Leader,
    /// It fetched recently and has all records.
    CaughtUp,
    /// It fetches, but lacks records.
    Behind,
    /// It has not fetched for longer than the fetch timeout.
    Silent,
    /// Only read, from a newer agent. No agent writes it.
    Unknown,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", bound = "Time: JsonFormat")]
pub struct ControllerEvaluation<Time = SystemTime> {
    #[serde(with = "open_enum")]
    pub status: ControllerStatus,
    #[serde(with = "json_format")]
    pub message: String,
    #[serde(with = "json_format")]
    pub since: Time,
}

/// The status of a node in the quorum. Brokers are observers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ControllerStatus {
    /// No leader has responded yet, or none responds now.
    #[default]
    Unknown,
    Leader,
    /// A voter that has all records.
    CaughtUp,
    /// A voter that fetches, but lacks records.
    Behind,
    /// The leader lists this node, but it has not fetched for longer than the fetch timeout.
    Silent,
    /// The controller's port accepts connections without responding, or it fetches while its log does not grow.
    Wedged,
    /// A replica that should have no vote: every broker, and a controller that the settings do not list.
    Observer,
    /// The settings list this controller as a voter, the leader does not.
    NotAVoter,
    /// The leader lists this node id with another directory id: the disk was replaced.
    LostIdentity,
    /// The leader does not list this node at all.
    Unseen,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", bound = "Time: JsonFormat")]
pub struct BrokerEvaluation<Time = SystemTime> {
    #[serde(with = "open_enum")]
    pub status: BrokerStatus,
    #[serde(with = "json_format")]
    pub message: String,
    #[serde(with = "json_format")]
    pub since: Time,
    /// Records between the last one that it has applied and the high watermark.
    pub metadata_lag: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response_times: Option<ResponseTimes>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BrokerStatus {
    /// It was not observed yet, or the observations allow no conclusion.
    #[default]
    Unknown,
    /// Its listeners are not open yet.
    Starting,
    /// The leader or other brokers confirm that it serves.
    Unfenced,
    /// Other brokers list it as fenced or not at all, or the leader has lost contact with it.
    Fenced,
    /// Unfenced, but its metadata is too far behind.
    Stale,
    /// Its port accepts connections without responding.
    Frozen,
}

/// Whether a listener of this node accepts TCP connections.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ListenerPort {
    pub listener: BoundedText,
    pub is_for_controllers: bool,
    /// `None` if it has accepted the connection.
    pub error: Option<BoundedText>,
}

/// How far Kafka has started on this node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StartupProgress {
    /// Every log directory has a `meta.properties`, or Kafka has responded and so must have what it needs.
    pub formatted: bool,
    /// Kafka has responded with metadata applied since it started, or since this agent started if that was later. A
    /// dedicated controller applies metadata before it responds at all.
    pub metadata_applied: bool,
    /// Progress of log recovery after an unclean stop. Also `None` while Kafka does not run, and while its listener
    /// is open or was not queried.
    pub recovery: Option<LogRecovery>,
}

/// Log recovery after an unclean stop, measured by the files that it writes in the partition directories.
///
/// A partition counts as not done if its state is uncertain. So if the agent starts during a recovery, earlier
/// recovered partitions and cleanly closed logs count as not done. Partitions that are being deleted are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LogRecovery {
    pub recovered_partitions: u64,
    /// Includes those that are recovered.
    pub all_partitions: u64,
}

/// Whether this node may stop now, and how far its shutdown is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", bound = "Time: JsonFormat")]
pub struct StopDecision<Time = SystemTime> {
    /// Why this node must not stop now. An empty list alone permits nothing: see [`Self::permission`].
    pub blockers: Vec<StopFinding>,
    /// Effects of a stop that waiting does not avoid.
    #[serde(default)]
    pub notes: Vec<StopFinding>,
    /// Why this node must not be removed permanently, such as its replicas or its vote.
    #[serde(default)]
    pub removal_blockers: Vec<StopFinding>,
    /// The brokers that may stop at the same time: those in the same rack that have no replica of its partitions.
    #[serde(default)]
    pub may_stop_with: Vec<NodeId>,
    /// Time of the oldest observation that this is based on; `None`: there is none yet, so no conclusion.
    #[serde(default, with = "json_format")]
    pub observed_at: Option<Time>,
    #[serde(default, with = "json_format")]
    pub announced_at: Option<Time>,
    /// When this node was allowed to stop. From then on all peers wait, whatever their node ids.
    #[serde(default, with = "json_format")]
    pub released_at: Option<Time>,
    #[serde(skip)]
    pub basis: StopBasis,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopPermission {
    /// The other replicas were not checked, so the decision is only for the status and the metrics.
    Unchecked,
    Blocked,
    Granted,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StopFinding {
    pub reason: ReasonText,
    #[serde(with = "json_format")]
    pub message: String,
}

impl StopFinding {
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason: reason.into(), message: message.into() }
    }
}

impl BrokerStatus {
    /// Whether Kafka may count on the broker although a part of it has stopped.
    pub fn is_stuck(self) -> bool {
        matches!(self, Self::Frozen | Self::Stale)
    }

    /// `None` unless it is a fault.
    pub fn reason(self) -> Option<Reason> {
        match self {
            Self::Unknown | Self::Starting | Self::Unfenced => None,
            Self::Fenced => Some(Reason::BrokerFenced),
            Self::Stale => Some(Reason::BrokerMetadataStale),
            Self::Frozen => Some(Reason::BrokerFrozen),
        }
    }

    /// Whether clients may depend on a broker with this status.
    pub fn may_serve(self) -> bool {
        match self {
            Self::Unknown | Self::Unfenced | Self::Stale => true,
            Self::Starting | Self::Fenced | Self::Frozen => false,
        }
    }
}

impl<Time> StopDecision<Time> {
    /// Whether this node may stop, for a caller or a hook. It holds for the time `observed_at`.
    pub fn permission(&self) -> StopPermission {
        if self.basis.progress == ProgressResult::NotChecked {
            return StopPermission::Unchecked;
        }
        if self.blockers.is_empty() { StopPermission::Granted } else { StopPermission::Blocked }
    }

    /// Whether a check of the peers has no result yet. That takes seconds.
    pub fn is_pending(&self) -> bool {
        self.blockers.iter().any(|blocker| blocker.reason == Reason::PeerNotQueried)
    }

    /// Whether the stop is refused only for reasons that end without a person.
    pub fn is_only_delayed(&self) -> bool {
        use Reason::{GroupsLoading, PeerNotQueried, PeerStopAnnounced, PeerStopping, QuorumLeaderless};
        let ends = |blocker: &StopFinding| {
            matches!(
                blocker.reason.known(),
                Some(GroupsLoading | PeerNotQueried | PeerStopAnnounced | PeerStopping | QuorumLeaderless)
            )
        };
        !self.blockers.is_empty() && self.blockers.iter().all(ends)
    }

    /// Whether a person may have to overrule the refusal. After a loss of metadata, that could erase its last copy.
    pub fn may_need_force(&self) -> bool {
        !self.blockers.is_empty() && !self.is_only_delayed() && !self.reports_loss()
    }

    pub fn reports_loss(&self) -> bool {
        self.blockers.iter().any(|blocker| blocker.reason == Reason::MetadataLost)
    }

    /// Whether the only blocker is that this agent cannot observe the cluster. Waiting does not change that.
    pub fn is_unobservable(&self) -> bool {
        matches!(self.blockers.as_slice(), [blocker] if blocker.reason == Reason::QuorumNotObservable)
    }

    fn convert_times<Other>(self, convert: impl Fn(Time) -> Other) -> StopDecision<Other> {
        StopDecision {
            blockers: self.blockers,
            notes: self.notes,
            removal_blockers: self.removal_blockers,
            may_stop_with: self.may_stop_with,
            observed_at: self.observed_at.map(&convert),
            announced_at: self.announced_at.map(&convert),
            released_at: self.released_at.map(&convert),
            basis: self.basis,
        }
    }
}

impl StopDecision {
    /// The same decision by the clock after this step.
    pub fn after_step(self, step: ClockStep) -> Self {
        self.convert_times(|at| step.apply(at))
    }
}

impl StopDecision<SteadyTime> {
    pub fn into_wall(self, step: ClockStep) -> StopDecision {
        self.convert_times(|at| step.to_wall(at))
    }
}

impl<Time> QuorumEvaluation<Time> {
    /// Whether the voters can change while they run; `None` until a leader has responded. See
    /// [`QuorumInfo::is_dynamic`](crate::kafka::QuorumInfo::is_dynamic).
    pub fn is_dynamic(&self) -> Option<bool> {
        (!self.voters.is_empty()).then(|| self.voters.iter().all(|voter| voter.directory_id.is_some()))
    }
}

impl QuorumEvaluation<SteadyTime> {
    pub fn into_wall(self, step: ClockStep) -> QuorumEvaluation {
        QuorumEvaluation {
            state: self.state,
            message: self.message,
            since: step.to_wall(self.since),
            leader_responded_at: self.leader_responded_at.map(|at| step.to_wall(at)),
            leader: self.leader,
            epoch: self.epoch,
            epochs_per_minute: self.epochs_per_minute,
            high_watermark: self.high_watermark,
            voters: self.voters,
            spare_voters: self.spare_voters,
            awaits_pods: self.awaits_pods,
        }
    }
}

impl ControllerEvaluation<SteadyTime> {
    pub fn into_wall(self, step: ClockStep) -> ControllerEvaluation {
        ControllerEvaluation { status: self.status, message: self.message, since: step.to_wall(self.since) }
    }
}

impl BrokerEvaluation<SteadyTime> {
    pub fn into_wall(self, step: ClockStep) -> BrokerEvaluation {
        let Self { status, message, since, metadata_lag, response_times } = self;
        BrokerEvaluation { status, message, since: step.to_wall(since), metadata_lag, response_times }
    }
}

impl QuorumState {
    pub fn reason(self) -> Reason {
        match self {
            Self::Unknown => Reason::QuorumUnknown,
            Self::Forming => Reason::QuorumForming,
            Self::Healthy => Reason::QuorumHealthy,
            Self::Degraded => Reason::QuorumDegraded,
            Self::MajorityLost => Reason::QuorumMajorityLost,
            Self::Leaderless => Reason::QuorumLeaderless,
            Self::Unstable => Reason::QuorumUnstable,
            Self::Wedged => Reason::QuorumWedged,
        }
    }
}

impl ControllerStatus {
    /// `None` if the status is good or unknown. A missing leader is a condition of the quorum.
    pub fn reason(self) -> Option<Reason> {
        match self {
            Self::Unknown | Self::Leader | Self::CaughtUp | Self::Observer => None,
            Self::Behind => Some(Reason::ControllerBehind),
            Self::Silent => Some(Reason::ControllerNotFetching),
            Self::Unseen => Some(Reason::ControllerNotListed),
            Self::NotAVoter => Some(Reason::ControllerNotVoter),
            Self::Wedged => Some(Reason::ControllerWedged),
            Self::LostIdentity => Some(Reason::ControllerDirectoryIdMismatch),
        }
    }
}

named_enum!(QuorumState: Unknown, Forming, Healthy, Degraded, MajorityLost, Leaderless, Unstable, Wedged);
named_enum!(VoterStatus: Leader, CaughtUp, Behind, Silent, Unknown);
named_enum!(ControllerStatus: Unknown, Leader, CaughtUp, Behind, Silent, Wedged, Observer, NotAVoter, LostIdentity, Unseen);
named_enum!(BrokerStatus: Unknown, Starting, Unfenced, Fenced, Stale, Frozen);

impl OpenEnum for QuorumState {
    const FALLBACK: Self = Self::Unknown;
}

impl OpenEnum for VoterStatus {
    const FALLBACK: Self = Self::Unknown;
}

impl OpenEnum for ControllerStatus {
    const FALLBACK: Self = Self::Unknown;
}

impl OpenEnum for BrokerStatus {
    const FALLBACK: Self = Self::Unknown;
}
