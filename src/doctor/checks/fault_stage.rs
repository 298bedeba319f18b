//! Which findings explain which others.

use FaultStage::{
    Absent, Agent, Certificates, Changed, Cluster, Disk, Down, Ended, Engine, Files, Isolated, Leaf, NotReady, Renewal,
};

use crate::base::Reason;
use crate::doctor::checks::finding::DoctorArea;

/// Findings with the same causes and the same consequences.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FaultStage {
    Disk,
    /// `init` writes these files, unless it refuses the disk. Kafka does not start without them.
    Files,
    Renewal,
    Certificates,
    /// Kafka has not loaded the installed certificate.
    Engine,
    /// Kafka and its peers do not accept each other's certificates.
    Leaf,
    /// A node is down after a change that the others do not have yet.
    Changed,
    /// A container has failed, and the finding has its error.
    Ended,
    Down,
    /// Kafka runs, but cannot work with its peers.
    Isolated,
    NotReady,
    /// The cluster, or the agent, has to do without this Kafka.
    Absent,
    Cluster,
    Agent,
}

/// Each chain leads from causes to consequences. A finding explains those of all later stages about the same pod, and
/// those of the stage `Cluster` about any pod.
pub(crate) const CHAINS: [&[FaultStage]; 4] = [
    &[Disk, Files, Down, Isolated, NotReady, Absent, Cluster],
    &[Disk, Files, Down, NotReady, Agent],
    &[Renewal, Certificates, Engine, Leaf, Down, Isolated, NotReady, Absent, Cluster],
    &[Changed, Ended, Down, Isolated, NotReady, Absent, Cluster],
];

/// Whether `cause` explains `consequence` about the same pod, although their stages do not.
pub(crate) fn is_direct_cause(cause: Reason, consequence: Reason) -> bool {
    use Reason::*;
    match cause {
        // Without an agent, nothing renews or reloads a leaf.
        AgentNotRunning => matches!(consequence, CertificateExpired | LeafExpired | LeafOutdated | RenewalOverdue),
        // A leaf ends with its CA at the latest, if kraftlet has issued it.
        CaExpired => consequence == CertificateExpired,
        PrincipalNotSuperUser => consequence == NodePrincipalDenied,
        _ => false,
    }
}

impl FaultStage {
    pub(crate) fn of_area(area: DoctorArea) -> Option<Self> {
        match area {
            DoctorArea::Disk => Some(Disk),
            DoctorArea::Renewal => Some(Renewal),
            DoctorArea::Certificates => Some(Certificates),
            _ => None,
        }
    }

    /// A finding without a stage explains nothing, and is always shown.
    #[rustfmt::skip]
    pub(crate) fn of_reason(reason: Reason) -> Option<Self> {
        use Reason::*;
        Some(match reason {
            EngineJarMissing | PropertiesInvalid | PropertiesMismatch | PropertiesMissing | PropertiesTooLarge
            | PropertiesUnreadable | StoreMissing => Files,
            EngineNotConfigured | EngineStoresOutdated | EngineStoresRejected => Engine,
            LeafAlreadyDue | LeafExpired | LeafInvalid | LeafIsCa | LeafNamesMissing | LeafNotPresented
            | LeafNotYetValid | LeafOutdated | LeafRejected | LeafReloadIncomplete | LeafSubjectChanged | LeafUnexpected
            | NewLeafHandshakeFailed | TruststoreMismatch => Leaf,
            NodeDownAfterChange => Changed,
            InitFailed | KafkaClassNotFound | KafkaConfigurationInvalid | KafkaDiskFailed | KafkaEnded | KafkaOomKilled
            | KafkaOutOfFileDescriptors | KafkaOutOfMemory | KafkaPortInUse | KafkaStoreUnreadable
            | NodePrincipalDenied => Ended,
            KafkaNotResponding | KafkaNotRunning | LogRecoveryRunning => Down,
            BrokerFrozen | ClusterIdMismatch | ControllerWedged | NodeIdDuplicate => Isolated,
            PodNotReady => NotReady,
            BrokerFenced | BrokerMetadataStale | ControllerBehind | ControllerDirectoryIdMismatch
            | ControllerNotFetching | ControllerNotListed | ControllerNotVoter | EngineReportMissing
            | ListenerNotResponding | ListenerNotVerified | ListenerUnreachable | ListenersOutdated | PeerUnreachable
            | AgentPrincipalDenied | ListenerNotChecked | LogNotRead | PodsMissing => Absent,
            ControllerRequestRejected | OtherReplicasNotInSync | PartitionsUnderMinIsr | QuorumDegraded | QuorumForming
            | QuorumLeaderless | QuorumMajorityLost | QuorumNotQueried | QuorumReportsMismatch | QuorumUnknown
            | QuorumUnstable | QuorumWedged | IsrNotObserved => Cluster,
            AgentNotResponding | AgentNotRunning => Agent,
            _ => return None,
        })
    }
}
