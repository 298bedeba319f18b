//! Which findings explain which others, and which come first.

use FaultStage::{
    Absent, Agent, Certificates, Changed, Clock, Cluster, Disk, Down, Ended, Engine, Files, Isolated, Leaf, Machine,
    Network, NotReady, Renewal,
};

use crate::base::Reason;
use crate::diagnosis::finding::{DoctorArea, DoctorFinding};

/// Findings with the same causes and the same consequences.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FaultStage {
    Machine,
    Clock,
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
    /// The node and its peers do not reach each other.
    Network,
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

/// The order of findings with the same severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FindingRank {
    Cause,
    /// It shows that something is wrong, and not why. The cause may be on another node.
    Symptom,
    /// It is true of a cluster that works, so it explains nothing.
    Advice,
}

/// Each chain leads from causes to consequences. A finding explains those of all later stages about the same pod, and
/// those of the stage `Cluster` about any pod.
pub(crate) const CHAINS: [&[FaultStage]; 7] = [
    &[Disk, Files, Down, Isolated, NotReady, Absent, Cluster],
    &[Disk, Files, Down, NotReady, Agent],
    &[Renewal, Certificates, Engine, Leaf, Down, Isolated, NotReady, Absent, Cluster],
    &[Machine, Changed, Network, Ended, Down, Isolated, NotReady, Absent, Cluster],
    &[Machine, Network, Agent],
    &[Clock, Renewal, Certificates, Engine, Leaf, Network],
    &[Clock, NotReady, Absent, Cluster],
];

/// Whether `cause` explains `consequence` about the same pod, although their stages do not.
pub(crate) fn is_direct_cause(cause: Reason, consequence: Reason) -> bool {
    use Reason::*;
    match cause {
        // Without an agent, nothing renews or reloads a leaf.
        AgentNotRunning => matches!(consequence, CertificateExpired | LeafExpired | LeafOutdated | RenewalOverdue),
        // A leaf ends with its CA at the latest, if kraftlet has issued it.
        CaExpired => consequence == CertificateExpired,
        // The agent cannot write its stores into an empty run folder, and Kafka finds no file there.
        PropertiesMissing => matches!(
            consequence,
            DiskFailed | KafkaEnded | KafkaClassNotFound | KafkaConfigurationInvalid | KafkaStoreUnreadable
        ),
        PrincipalNotSuperUser => consequence == NodePrincipalDenied,
        _ => false,
    }
}

impl FindingRank {
    #[rustfmt::skip]
    pub(crate) fn of(finding: &DoctorFinding) -> Self {
        use Reason::*;
        match finding.reason.known() {
            Some(
                AgentVersionMismatch | CaRotationUnfinished | ClientCertificatesExpiring | ClientFilesNotWritten
                | ClientHandshakesFailing | DataNotPersistent | OldCaRetained | PartitionsNotReplicated | RackMissing
                | ReplicationFactorTooLow | VotersOnOneMachine | CaSetAside | CertificateExpiresSoon,
            ) => Self::Advice,
            Some(HealthCheckFailed | ReplicasOutOfSync) => Self::Symptom,
            _ if matches!(FaultStage::of_finding(finding), Some(NotReady | Absent | Cluster)) => Self::Symptom,
            _ => Self::Cause,
        }
    }
}

impl FaultStage {
    /// The stage of the reason, which is more specific than that of the area.
    pub(crate) fn of_finding(finding: &DoctorFinding) -> Option<Self> {
        finding.reason.known().and_then(Self::of_reason)
    }

    pub(crate) fn of_area(area: DoctorArea) -> Option<Self> {
        match area {
            DoctorArea::Machine => Some(Machine),
            DoctorArea::Clock => Some(Clock),
            DoctorArea::Disk => Some(Disk),
            DoctorArea::Renewal => Some(Renewal),
            DoctorArea::Certificates => Some(Certificates),
            _ => None,
        }
    }

    /// A finding without a stage explains nothing, and is always shown.
    #[rustfmt::skip]
    fn of_reason(reason: Reason) -> Option<Self> {
        use Reason::*;
        Some(match reason {
            EngineJarMissing | PropertiesInvalid | PropertiesMismatch | PropertiesMissing | PropertiesTooLarge
            | PropertiesUnreadable | StoreMissing => Files,
            EngineNotConfigured | EngineStoresOutdated | EngineStoresRejected => Engine,
            LeafAlreadyDue | LeafExpired | LeafInvalid | LeafIsCa | LeafNamesMissing | LeafNotPresented
            | LeafNotYetValid | LeafOutdated | LeafRejected | LeafReloadIncomplete | LeafSubjectChanged | LeafUnexpected
            | NewLeafHandshakeFailed | TruststoreMismatch => Leaf,
            NodeDownAfterChange => Changed,
            Ipv6Disabled | NodeAddressMismatch | NodeCutOff => Network,
            InitFailed | KafkaClassNotFound | KafkaConfigurationInvalid | KafkaDiskFailed | KafkaEnded | KafkaOomKilled
            | KafkaOutOfFileDescriptors | KafkaOutOfMemory | KafkaPortInUse | KafkaStoreUnreadable
            | LoginRejected | NodePrincipalDenied | OAuthProviderUnreachable | PodNotInjected => Ended,
            KafkaNotResponding | KafkaNotRunning | LogRecoveryRunning => Down,
            BrokerFrozen | ClusterIdMismatch | ControllerWedged | NodeDiffers | NodeIdDuplicate
            | ReplicationStalled => Isolated,
            PodNotReady => NotReady,
            BrokerFenced | BrokerMetadataStale | ControllerBehind | ControllerDirectoryIdMismatch
            | ControllerNotFetching | ControllerNotListed | ControllerNotVoter | EngineReportMissing
            | ListenerNotResponding | ListenerNotVerified | ListenerUnreachable | ListenersOutdated | PeerUnreachable
            | AgentPrincipalDenied | ListenerNotChecked | LogNotRead | PodsMissing => Absent,
            ControllerRequestRejected | OtherReplicasNotInSync | PartitionsUnderMinIsr | QuorumDegraded | QuorumForming
            | QuorumLeaderless | QuorumMajorityLost | QuorumNotQueried | QuorumReportsMismatch | QuorumUnknown
            | QuorumUnstable | QuorumWedged | IsrNotObserved | NodeReportsMismatch | PeerStatusUnknown => Cluster,
            AgentNotResponding | AgentNotRunning => Agent,
            _ => return None,
        })
    }
}
