//! The parameters, events, actions and tasks of the renewal state machine ([`crate::certificates::renewal`]).

use std::time::{Duration, SystemTime};

use crate::base::{HasReason, Reason, ReportedError, error_chain};
use crate::certificates::node_jitter::NodeJitter;
use crate::certificates::schedule::RenewalSchedule;
use crate::certificates::truststore_change::{AnchorFingerprints, PlannedTruststore};
use crate::pki::{Fingerprint, Validity, timestamp};

/// The parameters of one [`RenewalState`](crate::certificates::renewal::RenewalState). They never change.
#[derive(Debug, Clone, Copy)]
pub struct RenewalPolicy {
    pub schedule: RenewalSchedule,
    /// For the delays between retries.
    pub jitter: NodeJitter,
    pub issuance: LeafIssuance,
    pub rollback: RollbackSupport,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeafIssuance {
    /// Each fetch issues a new leaf.
    OnRequest,
    /// Another program renews the leaf and replaces the files (`mounted`).
    External,
}

/// Whether the last verified store can be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RollbackSupport {
    /// It is backed up beside the installed one.
    Possible,
    /// kraftlet does not write the store, or the replaced one was not verified.
    Impossible,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RenewalEvent {
    /// Time has passed, or the clock was changed. Sent at least every 30 seconds, and when a wait is over.
    Tick,
    /// The content of the source has changed since the last fetch; sent once for each change. Also sent at the
    /// start when it is unknown whether the content changed, except for a source that issues: each fetch would
    /// create a leaf there.
    SourceChanged,
    /// A person ordered a renewal. It starts now, whatever the schedule, pending retries and earlier rejections.
    Ordered,
    /// The source is asked now, without a wait for the slot of this node. Unlike an order, this installs no leaf that was
    /// rolled back or is outdated.
    PeerHasOtherCa,
    /// A person ordered `refresh-trust`.
    RefreshOrdered,
    /// The CA rotation was planned for an order about the trust. An error ends these orders.
    PlannedForOrder(Result<(), RenewalError>),
    /// A person ordered `forget-old-trust`.
    RemovalOrdered,
    /// The installed trust anchors that the source does not name now.
    OldCasFound(AnchorFingerprints),
    /// What the CA rotation wants installed; see [`crate::certificates::ca_rotation`]. It starts no installation.
    TruststorePlanned(PlannedTruststore),
    /// The planned truststore is to be installed as soon as no task runs.
    TruststoreDue,
    /// The result of the task with this number. It is ignored for any task but the latest.
    TaskEnded(u64, TaskResult),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RenewalAction {
    /// Wait for an event, and send [`RenewalEvent::Tick`] at this time. The latest task continues meanwhile.
    Wait { until: SystemTime },
    /// Run this task and send its result. After this time it counts as failed. Any other running task is cancelled.
    Run { number: u64, task: RenewalTask, time_limit: Duration },
}

/// One task of a renewal, with its results. Each can also end with [`TaskResult::Failed`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RenewalTask {
    /// Fetch from the source and keep the bundle in memory: [`TaskResult::Fetched`].
    Fetch,
    /// Replace the cached trust anchors by the present ones of the source: [`TaskResult::TrustRefreshed`].
    RefreshTrust,
    /// Check the fetched certificate against the requirements of the node: [`TaskResult::Passed`].
    Preflight,
    /// Check with [`crate::certificates::ca_rotation`] whether the peers are ready for the fetched leaf. The results
    /// are those of [`CaRotationStep::task_result`](crate::certificates::ca_rotation::CaRotationStep::task_result).
    /// [`RenewalEvent::TruststorePlanned`] comes before the result.
    CheckPeers,
    /// Write a store and back up the one it replaces, a keystore only if its leaf is verified:
    /// [`TaskResult::Installed`]. The truststore is the planned one; without one: [`TaskResult::NothingToInstall`].
    Install(StoreRole),
    /// Have Kafka reload the store: [`TaskResult::Reloaded`].
    Reload(StoreRole),
    /// Check with handshakes that every channel uses the store: [`TaskResult::Verified`] or [`TaskResult::Broken`]. It
    /// fails while channels use the old store or do not respond.
    Verify(StoreRole),
    /// Restore the backup of the store: [`TaskResult::RolledBack`].
    RollBack(StoreRole),
}

/// The role of a store. Keystore and truststore change separately during a CA rotation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreRole {
    Keystore,
    Truststore,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TaskResult {
    Fetched {
        leaf: LeafIdentity,
        content: FetchedContent,
    },
    TrustRefreshed,
    Passed,
    /// The fetched leaf may be installed.
    PeersReady,
    /// The truststore of this node has to include the new CA first.
    TruststoreFirst,
    /// The source has changed the CA since it issued the fetched leaf. Another one has to be fetched.
    LeafOutdated(RenewalError),
    /// The error names the peers that are not ready.
    PeersNotReady(RenewalError),
    Installed,
    /// The CA rotation no longer requires another truststore.
    NothingToInstall,
    /// Kafka has received a request to reload the store, or detects the change itself.
    Reloaded,
    Verified,
    /// At least one channel uses the new store, and handshakes fail there.
    Broken(RenewalError),
    RolledBack,
    Failed(RenewalError),
}

/// The fetched key and chain compared with the installed ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FetchedContent {
    New,
    Unchanged,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RenewalError {
    pub reason: Reason,
    pub message: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeafIdentity {
    pub fingerprint: Fingerprint,
    pub validity: Validity,
}

/// The state of an installed store that is not verified yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum UnverifiedStore<Installed> {
    /// Every channel uses the installed store, or no store is installed.
    #[default]
    Nothing,
    Installed(Installed),
    /// Handshakes fail with it. It has to be rolled back.
    Broken(RenewalError),
    /// The last verified store was restored because of this error, and is not verified again yet.
    RolledBack(RenewalError),
}

pub(crate) type UnverifiedLeaf = UnverifiedStore<FetchedContent>;

/// Rollback is impossible if the previous truststore was not verified: there is no reason to restore it.
pub(crate) type UnverifiedTruststore = UnverifiedStore<RollbackSupport>;

/// The state of the last order to renew that a person gave.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum RenewalOrderState {
    #[default]
    None,
    Given,
    /// The running renewal executes the order: it installs the fetched leaf even if it is the installed one.
    Running,
    /// The leaf is installed and not verified yet. Kafka may be slow or down, so only a leaf that fails in
    /// handshakes ends the order with an error.
    Installed,
    /// Kept until the next order.
    Finished(RenewalResult),
}

/// The state of the last order `refresh-trust`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum RefreshOrderState {
    #[default]
    None,
    Given,
    /// The task asks the source.
    Running,
    /// The source has responded.
    Fetched,
    /// The CA rotation was planned with the present trust anchors of the source. The order is done when no other
    /// truststore is planned, and Kafka has loaded the installed one.
    Planned,
    /// Kept until the next order.
    Finished(Result<(), RenewalError>),
}

/// The result of the last renewal, or what the current one waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastRenewal {
    pub result: RenewalResult,
    pub at: SystemTime,
    /// From the first fetch to the result, including all waits.
    pub duration: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RenewalResult {
    /// Every channel presents a new leaf.
    Renewed,
    /// Every channel presents the leaf that was installed before.
    Verified,
    Failed(RenewalError),
    /// The renewal waits for a change elsewhere, for example of its source or of a peer.
    Waiting(RenewalError),
}

impl RenewalError {
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }

    pub(crate) fn timed_out(task: RenewalTask) -> Self {
        let (time_limit, reason) = task.timeout();
        let is_of_source = matches!(task, RenewalTask::Fetch | RenewalTask::RefreshTrust);
        let missing = if is_of_source { "response from the certificate source" } else { "result" };
        Self::new(reason, format!("no {missing} within {} s", time_limit.as_secs()))
    }

    pub fn source_not_renewed(message: String) -> Self {
        Self::new(Reason::SourceNotRenewed, message)
    }

    /// The leaf is due for renewal, and the source still has the same one.
    pub fn no_newer_leaf(leaf: LeafIdentity) -> Self {
        let (leaf, not_after) = (leaf.fingerprint.short(), timestamp(leaf.validity.not_after));
        Self::source_not_renewed(format!(
            "certificate {leaf} is due for renewal and its source has no newer one; it expires at {not_after}"
        ))
    }
}

impl From<ReportedError> for RenewalError {
    fn from(error: ReportedError) -> Self {
        Self::new(error.reason(), error_chain(&error))
    }
}

impl RenewalResult {
    pub fn reason(&self) -> Reason {
        match self {
            Self::Renewed => Reason::LeafRenewed,
            Self::Verified => Reason::LeafVerified,
            Self::Failed(error) | Self::Waiting(error) => error.reason,
        }
    }
}

impl RenewalTask {
    /// The time after which the task counts as failed, and the reason for that.
    ///
    /// A CA may be far away. A reload with the Admin API takes 2 seconds on a busy node and may wait for a
    /// controller election. Verifying takes some tens of handshakes, and Kafka's network threads load the new leaf
    /// one after the other.
    pub fn timeout(self) -> (Duration, Reason) {
        let (limit_s, reason) = match self {
            Self::Fetch | Self::RefreshTrust => (30, Reason::FetchTimedOut),
            Self::Preflight => (10, Reason::PreflightTimedOut),
            Self::CheckPeers => (30, Reason::PeerCheckTimedOut),
            Self::Install(_) => (30, Reason::InstallTimedOut),
            Self::Reload(_) => (30, Reason::ReloadTimedOut),
            Self::Verify(_) => (60, Reason::VerificationTimedOut),
            Self::RollBack(_) => (30, Reason::RollbackTimedOut),
        };
        (Duration::from_secs(limit_s), reason)
    }
}

impl<Installed> UnverifiedStore<Installed> {
    pub(crate) fn next_task(&self, store: StoreRole) -> Option<RenewalTask> {
        match self {
            Self::Nothing => None,
            Self::Installed(_) | Self::RolledBack(_) => Some(RenewalTask::Reload(store)),
            Self::Broken(_) => Some(RenewalTask::RollBack(store)),
        }
    }
}
