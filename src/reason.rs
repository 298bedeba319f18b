//! The reason of every error, refusal, condition and finding.
//!
//! A reason is printed as its name in logs, Events, metrics, alerts and JSON, so it is never renamed after a release.
//! `docs/reference/messages.md` explains each one. There is one enum for all modules, because a reason passes through
//! many of them: that of a file becomes that of a renewal, of a condition, and of a finding of the doctor.

use serde::{Serialize, Serializer};

use crate::named_enum::named_enum;

macro_rules! reasons {
    ($($name:ident,)+) => {
        /// In the order of their names.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Reason {
            $($name),+
        }

        named_enum!(Reason: $($name),+);
    };
}

reasons! {
    ActiveControllerNotResponding, AddressInvalid, AdjacentPemMismatch, AdjacentPemNotVerified, AgentAddressDuplicate,
    AgentNodeIdMismatch, AgentNotAuthenticated, AgentNotResponding, AgentNotRunning, AgentRequestRejected,
    AgentResponseInvalid, AgentStarted, AgentStopping, AgentUnreachable, AgentVersionMismatch, AgentsOutdated, AnnotationInvalid,
    ApiServerNotResponding, ApiServerRequestRejected, ApiServerResponseInvalid, ApiServerUnreachable,
    BootstrapRecordsMissing, BrokerDrainBlocked, BrokerDrained, BrokerDraining, BrokerFenced, BrokerFrozen,
    BrokerMetadataStale, BrokerNotObserved, BrokerRebalanced, BrokerRebalancing, BrokerUnregistered,
    BrowserRequestRejected, CaBundleInvalid, CaCertificateInvalid, CaCertificateMissing, CaCreated, CaExpired,
    CaFilesMismatch, CaFolderLockFailed, CaFolderLocked, CaKeyMismatch, CaKeyMissing, CaLimitExceeded, CaLost,
    CaMigrated, CaMissing, CaOrderMismatch, CaReplaced, CaSecretConflict, CaSecretCopied, CaSecretFormatUnsupported,
    CaSecretIncomplete, CaSecretMissing, CaSecretNotLabeled, CertificateDatesInvalid,
    CertificateExpired, CertificateExpiresSoon, CertificateFolderChanging, CertificateHostsMissing, CertificateInvalid,
    CertificateIsCsr, CertificateIssued, CertificateLifetimeOutOfRange, CertificateLifetimeTooShort, CertificateMissing,
    CertificateNotCreated, CertificateNotYetValid, CertificateRequestDenied, CertificateRequestFailed,
    CertificateRequestInvalid, CertificateRequestPending, CertificateSourceMismatch, CertificateTooLarge,
    CertificateUnknown, ChainCertificateDuplicate, ChainConstraintViolated, ChainIncomplete, ChainMismatch,
    ChainNotVerified, ChainOutOfOrder, ChainReordered, ChainSignatureAlgorithmUnsupported, ChainSignatureInvalid,
    ChainUsageNotAllowed, CheckpointCorrupt, CheckpointFromNewerKafka, CheckpointTruncated, ClassPathUnsupported,
    ClientAuthMissing, ClientCaInvalid, ClientCertificatesIgnored, ClockNotSynchronized, ClusterIdChanged,
    ClusterIdInvalid, ClusterIdMismatch, ClusterIdNotUnique, ClusterNotFound, ClusterNotMarkedFormed,
    ClusterTrustBundlesUnsupported,
    CommandFailed, CommandInterrupted, CommandMismatch, CommonNameLengthOutOfRange, ConfigProviderKeyMissing,
    ConfigProviderLimitExceeded, ConfigProviderUnsupported, ConnectionFailed, ContainerNotFound, ContainerRunsAsRoot,
    ControllerBehind, ControllerDirectoryIdMismatch, ControllerIsObserver, ControllerNotFetching, ControllerNotListed,
    ControllerNotObserved, ControllerNotVoter, ControllerRequestRejected, ControllerWedged, CredentialsInvalid,
    CsrContentNotAllowed, CsrInvalid, CsrSignatureInvalid, CsrTooLarge, CurrentLeafNotTrusted,
    DedicatedControllerNotReloadable, DigitalSignatureNotAllowed, DirectoryIdDuplicate, DirectoryIdReserved,
    DiskEphemeral, DiskFailed, DiskFull, DiskInodesLow, DiskPermissionDenied, DiskReadOnly, DnsLookupFailed,
    DrainedPodsNotLast, EmptyDiskControllerNotVoter, EmptyDiskHighWatermarkUnknown, EmptyDiskLeaderMissing,
    EmptyDiskLeaderPending, EmptyDiskLossAccepted, EmptyDiskOtherControllersMissing, EmptyDiskPartitionsAtRisk,
    EmptyDiskPartitionsUnknown, EmptyDiskVerified,
    EmptyDiskVotersBehind,
    EngineJarInvalid, EngineJarMismatch, EngineJarMissing, EngineJarUnreadable, EngineNotConfigured,
    EngineReportIncomplete, EngineReportInvalid, EngineReportMissing, EngineReportTooLarge, EngineReportUnreadable,
    EngineStoresOutdated, EngineStoresRejected, EngineUnknown, EnvironmentInvalid, FeatureUpgradeBlocked,
    FeatureUpgradeTooEarly, FeaturesFinalized, FeaturesNotFinalized, FetchFailed, FetchTimedOut,
    FetchedCertificateMissing, FileEmpty, FileMissing, FileNotRegular, FileTooLarge, FileUnreadable, FileWatchFailed,
    FolderInvalid, HealthCheckFailed, HealthUnknown, HostHeaderNotAllowed, HostInvalid, HostNotCovered, IdInvalid,
    ImageUnknown, ImagesMismatch, InitialVotersMismatch, InjectionNotRequested, InlinePemNotReloadable, InstallTimedOut,
    InstallationExists, InstallationIncomplete, IsrNotObserved, IssuerNotCa, IssuerNotTrusted, KafkaNotResponding,
    KafkaNotRunning, KafkaStartNotObserved, KafkaVersionUnknown, KeyAlgorithmMismatch, KeyAlgorithmUnsupported,
    KeyAmbiguous, KeyEncrypted, KeyInvalid, KeyMismatch, KeyMissing, KeyTooLarge, KeyTooWeak, KubectlFailed,
    KubernetesUnsupported, LabelMismatch, LeaderChanged, LeaderDuplicate, LeaderElectionUnavailable, LeadersElected,
    LeadersPending, LeadershipAcquired, LeadershipLost, LeafAlreadyDue, LeafExpired, LeafExpiryUnknown, LeafInvalid,
    LeafIsCa, LeafNamesMissing, LeafNotPresented, LeafNotYetValid, LeafOutdated, LeafRejected, LeafReloadIncomplete,
    LeafRenewed, LeafReplacing, LeafSubjectChanged, LeafUnexpected, LeafVerified, LifetimeNotPermitted,
    ListenerNotResponding, ListenerNotVerified, ListenerProtocolUnknown, ListenerUnreachable, ListenersNotObserved,
    ListenersOutdated, ListenersRenewed, LogDirClusterIdMismatch, LogDirContentUnexpected, LogDirDuplicate,
    LogDirFailing, LogDirFromNewerKafka, LogDirIsVolumeRoot, LogDirLinkBroken, LogDirNearlyFull, LogDirNested,
    LogDirNodeIdMismatch, LogDirNotADirectory, LogDirNotFormatted, LogDirNotWritable, LogDirOwnerMismatch,
    LogDirReadOnly, LogDirUnreadable, LogLevelChanged, LogRecoveryRunning, LoginRejected, LoopEnded, LoopStuck,
    ManifestInvalid, MetaPropertiesFromNewerKafka, MetaPropertiesFromZooKeeper, MetaPropertiesInvalid,
    MetaPropertiesMissing, MetadataLogMisplaced, MetadataLost, MetadataNotApplied, MetadataVersionTooNew,
    MethodNotAllowed, MountMissing, MountUnsupported, NameInvalid, NameLimitExceeded, NameNotPermitted,
    NamespaceUnknown, NewCaInstalling, NewCaNotTrusted, NewLeafHandshakeFailed, NewLeafNotTrusted, NewLeafPresented,
    NextCaActive, NextCaCreated, NextCaTrusted, NodeIdDuplicate, NodeIdsChanged, NodeInSettings, NodeIsLeader,
    NodeNotDrained, NodePropertyInvalid, NodePropertyMissing, NodeRemovalUnfinished, NodeReportsMismatch,
    ObjectTooLarge, ObservationOutdated, OldCaInUse, OldCaRemoved, OldCaRemoving, OldCaRetained, OrderAccepted,
    OrderFailed, OrderInvalid, OrderLimitExceeded, OrderTimedOut, OrderUnknown, OrdinalOutOfRange,
    OtherReplicasNotInSync, OutputFailed, OutputIsTerminal, PartitionsAtMinIsr, PartitionsNotReplicated,
    PartitionsUnderMinIsr, PasswordInvalid, PathNotFound, PeerCheckTimedOut, PeerNameNotResolved, PeerNotQueried,
    PeerNotResponding, PeerRequestRejected, PeerResponseInvalid, PeerStopAnnounced, PeerStopping, PeerUnreachable,
    PermissionMissing, PodAddressMismatch, PodAddressUnknown, PodEnvironmentMissing, PodFilesNotLocal,
    PodMetadataInvalid, PodMismatch, PodNameMismatch, PodNotFound, PodNotInjected, PodNotReady, PodOwnerMissing,
    PodTemplateOutdated, PodTerminating, PodTooLarge, PodsMissing, PolicyInvalid, PolicyMissing, PoolNotScalable,
    PortInUse, PortNotForwarded, PreflightTimedOut, PrincipalNotChecked, PrincipalNotSuperUser, PrivateKeyExposed,
    PropertiesInvalid, PropertiesMismatch, PropertiesMissing, PropertiesTooLarge, PropertiesUnreadable, QuorumDegraded,
    QuorumDynamic, QuorumForming, QuorumHealthy, QuorumLeaderless, QuorumMajorityAtRisk, QuorumMajorityLost,
    QuorumMigrationUnfinished, QuorumNotObserved, QuorumNotQueried, QuorumNotRedundant, QuorumReportsMismatch,
    QuorumStateFileMissing, QuorumTypeChanged, QuorumUnknown, QuorumUnstable, QuorumWedged, RaftClientNotReloadable,
    RandomNumbersUnavailable, RebalanceBlocked, RebalanceTimedOut, RegistrationsReleased, RegistrationsUnchanged,
    ReloadListenerMissing, ReloadTimedOut, RemovedBrokerRegistered, RemovedControllerRegistered, RenewPointOutOfRange,
    RenewalOverdue, ReplicaNotInSync, ReplicasBelowSettings, ReplicasMismatch, ReplicasNotMoved, ReplicasUnavailable,
    ReplicationFactorTooLow, RequestBodyIncomplete, RequestBodyTimedOut, RequestBodyTooLarge, RequestLimitExceeded,
    RestartBlocked, RestartNeeded, RestartNeededForLeaf, RestartNeededForTrust, RestartPending, RestartTimedOut,
    ReviewUnreadable, RollbackTimedOut, RunFolderLocked, RuntimeFailed, SaslMechanismNotEnabled, ScaleDownNotAutomatic,
    ScaleTimedOut, ScramIterationsOutOfRange, ScramMechanismUnsupported, SecretFileExposed, SecretNotAllowed,
    ServerAuthMissing, ServerNotAuthenticated, ServiceAccountInvalid, ServiceInvalid, ServiceNameMismatch,
    SettingsAnnotationMissing, SettingsInvalid, SettingsMissing, SettingsReadLimitExceeded, SettingsRefused,
    SettingsUnreadable, SignalHandlerFailed, SignatureWeak, SignerCaMissing, SignerLeaderMissing, SignerNotLeader,
    SignerNotResponding, SignerNotTrusted, SignerRequestRejected, SignerResponseInvalid, SignerStarted,
    SignerUnreachable, SourceCaChanged, SourceNotRenewed, StartNoteInvalid, StartNoteTooLarge, StatefulSetUnknown,
    StopAllowed, StopAnnounced, StopCheckMissing, StopCheckOutdated, StopEnded, StopForced, StoppedBrokerHasReplicas,
    StorageFileIsLink, StorageFileNotADirectory, StorageFileNotRegular, StorageFileTooLarge, StorageFileUnreadable,
    StorageNotObserved, StorageRefused, StoreBackupMissing, StoreEncodingFailed, StoreInvalid, StoreKeyUnreadable,
    StoreMissing, StoreNotConfigured, StoreNotManaged, StoreNotOpened, StorePasswordInvalid, StorePasswordMissing,
    StoreTypeUnknown, StoreUnreadable, StoresChanging, SubjectNotPermitted, TaskResultUnexpected, TemplateInvalid,
    TemporaryFileBlocked, TlsConfigurationInvalid, TlsHandshakeFailed, TokenInvalid, TokenMissing, TokenNotBoundToPod,
    TrustAnchorInvalid, TrustAnchorLimitExceeded, TrustAnchorsCurrent, TrustAnchorsMissing, TruststoreMismatch,
    UpgradeNotConfirmed, VerificationTimedOut, VoterAdded, VoterChangeBlocked, VoterChangeFailed,
    VoterDirectoryIdMismatch, VoterNotRemoved, VoterRemoved, VotersChanged, VotersMismatch,
    WebhookCertificateUnavailable, WebhookUnreachable,
}

impl Serialize for Reason {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl Reason {
    /// `Reason: message`
    pub fn with_message(self, message: impl std::fmt::Display) -> String {
        format!("{self}: {message}")
    }
}
