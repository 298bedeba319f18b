//! The state machine that renews one certificate. It has no access to clock, disk or network.
//!
//! ```text
//!  Serving --due, changed, ordered--> Fetch -> Preflight -> CheckPeers -> Install -> Reload -> Verify --> Serving
//!     ^                                 ^                       |                       ^         |
//!     +--------- waits before a retry <-+------- failed --------+---- not served yet ---+---------+
//!                                                                         broken: RollBack, Reload, Verify
//! ```
//!
//! - A retry starts at the task that failed. A leaf that is installed and not served yet (Kafka is down, or slow)
//!   is reloaded and verified again, not fetched again.
//! - A leaf is rolled back only when handshakes fail with it and the last verified leaf is still valid. It is then
//!   not installed again until the source provides another one or a person orders it. A source that issues provides
//!   another one each time, so the waits grow.
//! - No state has to survive a crash: after a restart the installed stores are verified, and the renewal continues.
//! - Truststores have their own install, reload and verify tasks, started by the CA rotation. Only the process that
//!   installed a truststore can roll it back: after a restart it is unknown what the backup belongs to.
//! - An order is an event that is recorded in the state. It never cancels a running task.
//! - `refresh-trust` has a task of its own. Its failure ends the order, and is no failure of the renewal.
//! - Each task has a number. The result of an older task is ignored, so late and repeated results have no effect.
//! - Times are compared with the clock, and no remaining wait is longer than the original one. So a clock change
//!   can only shorten or restart a wait.

mod task_results;

use std::time::{Duration, SystemTime};

use crate::base::Reason;
use crate::certificates::renewal_task::{
    FetchedContent, LastRenewal, LeafIdentity, LeafIssuance, RefreshOrderState, RenewalAction, RenewalError,
    RenewalEvent, RenewalOrderState, RenewalPolicy, RenewalResult, RenewalTask, StoreRole, UnverifiedLeaf,
    UnverifiedTruststore,
};
use crate::certificates::schedule::{MAX_INSTALL_DELAY, RETRY_PERIOD, retry_delay};
use crate::certificates::truststore_change::{PlannedTruststore, RemovalOrderState};

/// A CA rotation waits for the slowest node, and the other nodes should continue soon after it is ready.
const PEER_RETRY_DELAY: Duration = Duration::from_secs(5);

/// The wait when nothing is planned. The caller checks the source more often.
const IDLE_WAIT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RenewalState {
    pub installed: Option<LeafIdentity>,
    /// The last leaf that every channel presented.
    pub last_verified: Option<LeafIdentity>,
    /// The leaf that was rolled back, and the reason.
    rolled_back: Option<(LeafIdentity, RenewalError)>,
    /// Fetched and not installed yet. The caller holds the bundle.
    fetched: Option<(LeafIdentity, FetchedContent)>,
    unverified_leaf: UnverifiedLeaf,
    unverified_truststore: UnverifiedTruststore,
    /// The running task, and when it counts as failed.
    running: Option<(RenewalTask, SystemTime)>,
    /// When to continue with the fetched or unverified leaf, or to fetch again.
    retry_at: Option<SystemTime>,
    /// When to fetch again because the source has changed.
    source_fetch_at: Option<SystemTime>,
    /// When to install a truststore, or to continue with the unverified one.
    truststore_at: Option<SystemTime>,
    is_truststore_due: bool,
    pub planned_truststore: PlannedTruststore,
    pub order: RenewalOrderState,
    pub refresh_order: RefreshOrderState,
    pub removal_order: RemovalOrderState,
    /// Consecutive failures.
    pub failures: u32,
    started_at: Option<SystemTime>,
    pub last_renewal: Option<LastRenewal>,
    task_number: u64,
}

impl RenewalState {
    /// The state at the start of the agent, which first verifies the installed leaf. `last_verified` is the backup.
    pub fn new(installed: Option<LeafIdentity>, last_verified: Option<LeafIdentity>) -> Self {
        let unverified_leaf = installed.map(|_| UnverifiedLeaf::Installed(FetchedContent::Unchanged));
        Self { installed, last_verified, unverified_leaf: unverified_leaf.unwrap_or_default(), ..Self::default() }
    }

    /// The running task and its number. The caller cancels any other task.
    pub fn running(&self) -> Option<(u64, RenewalTask)> {
        self.running.map(|(task, _)| (self.task_number, task))
    }

    /// Whether the installed leaf was verified, and no other leaf was fetched.
    pub fn has_settled_leaf(&self) -> bool {
        !self.has_pending_leaf() && self.installed.is_some()
    }

    /// Whether Kafka was seen to use the installed truststore.
    pub fn has_verified_truststore(&self) -> bool {
        self.unverified_truststore == UnverifiedTruststore::Nothing
    }

    /// Whether a fetched leaf waits to be installed. Otherwise the caller can drop the bundle.
    pub fn has_fetched_leaf(&self) -> bool {
        self.fetched.is_some()
    }

    /// When the next renewal starts or the current one continues, if that is known.
    pub fn next_at(&self, policy: &RenewalPolicy) -> Option<SystemTime> {
        let due_at = self.installed.map(|leaf| due_at(policy, leaf));
        self.retry_at.or_else(|| self.source_fetch_at.into_iter().chain(due_at).min())
    }

    fn has_pending_leaf(&self) -> bool {
        self.fetched.is_some() || self.unverified_leaf != UnverifiedLeaf::Nothing
    }

    fn handle_plan(&mut self, result: Result<(), RenewalError>) {
        if result.is_err() {
            self.removal_order = RemovalOrderState::None;
        }
        if self.refresh_order == RefreshOrderState::Fetched {
            self.refresh_order =
                if result.is_ok() { RefreshOrderState::Planned } else { RefreshOrderState::Finished(result) };
        }
    }

    fn finish_refresh(&mut self) {
        let is_loaded = self.planned_truststore == PlannedTruststore::Unchanged && self.has_verified_truststore();
        if self.refresh_order == RefreshOrderState::Planned && is_loaded {
            self.refresh_order = RefreshOrderState::Finished(Ok(()));
        }
    }

    fn source_changed(&mut self, policy: &RenewalPolicy, now: SystemTime) {
        let install_at = self.installed.map_or(now, |leaf| policy.schedule.install_at(leaf.validity, now));
        self.source_fetch_at.get_or_insert(install_at);
        // The wait for the previous content of the source is over.
        if !self.has_pending_leaf() {
            self.retry_at = None;
        }
    }

    /// Schedules the retry after a failure, which starts at the fetched or unverified leaf. Returns a task that can
    /// start immediately.
    fn schedule_retry(
        &mut self,
        policy: &RenewalPolicy,
        task: RenewalTask,
        error: RenewalError,
        now: SystemTime,
    ) -> Option<RenewalTask> {
        if task == RenewalTask::RefreshTrust {
            self.refresh_order = RefreshOrderState::Finished(Err(error));
            return None;
        }
        self.failures = self.failures.saturating_add(1);
        let left = self.installed.map_or(Duration::ZERO, |leaf| leaf.validity.remaining(now));
        let again_at = now.checked_add(retry_delay(policy.jitter, self.failures, left));
        let issued = self.installed.filter(|_| policy.issuance == LeafIssuance::OnRequest);
        let fetch_at = issued.and_then(|leaf| policy.schedule.retry_at(leaf.validity, now)).or(again_at);
        match task {
            RenewalTask::Install(StoreRole::Truststore)
            | RenewalTask::Reload(StoreRole::Truststore)
            | RenewalTask::Verify(StoreRole::Truststore)
            | RenewalTask::RollBack(StoreRole::Truststore) => {
                self.truststore_at = again_at;
                self.is_truststore_due |= task == RenewalTask::Install(StoreRole::Truststore);
                if self.has_pending_leaf() {
                    // Earlier than the truststore, which has priority. Otherwise the leaf would never be installed.
                    self.retry_at = again_at.min(now.checked_add(PEER_RETRY_DELAY));
                }
            }
            RenewalTask::Fetch | RenewalTask::Preflight => {
                if task == RenewalTask::Preflight {
                    self.fetched = None;
                }
                // A leaf that was installed before still has to be verified. The source is contacted after that.
                if self.unverified_leaf == UnverifiedLeaf::Nothing {
                    self.retry_at = fetch_at;
                } else {
                    self.source_fetch_at = fetch_at;
                }
            }
            RenewalTask::RefreshTrust
            | RenewalTask::CheckPeers
            | RenewalTask::Install(StoreRole::Keystore)
            | RenewalTask::Reload(StoreRole::Keystore)
            | RenewalTask::Verify(StoreRole::Keystore)
            | RenewalTask::RollBack(StoreRole::Keystore) => self.retry_at = again_at,
        }
        let is_fetch = matches!(task, RenewalTask::Fetch | RenewalTask::Preflight);
        let ends_order =
            is_fetch || matches!(task, RenewalTask::CheckPeers | RenewalTask::Install(StoreRole::Keystore));
        if ends_order && self.order == RenewalOrderState::Running {
            self.order = RenewalOrderState::Finished(RenewalResult::Failed(error.clone()));
        }
        self.record_result(RenewalResult::Failed(error), now);
        if is_fetch { self.next_leaf_task() } else { None }
    }

    /// The minimum wait after a rollback. The next leaf of a source that issues may be broken too, and each one
    /// interrupts connections until it is rolled back.
    fn rollback_pause(&self, now: SystemTime) -> Duration {
        if self.rolled_back.is_none() {
            return Duration::ZERO;
        }
        let left_s = self.installed.map_or(0, |leaf| leaf.validity.remaining(now).as_secs());
        (RETRY_PERIOD * (1 << self.failures.saturating_sub(1).min(16))).min(Duration::from_secs(left_s / 8))
    }

    fn next_leaf_task(&self) -> Option<RenewalTask> {
        self.unverified_leaf.next_task(StoreRole::Keystore)
    }

    /// Why the last renewal has failed, or what the current one waits for.
    pub fn open_error(&self) -> Option<&RenewalError> {
        match &self.last_renewal.as_ref()?.result {
            RenewalResult::Failed(error) | RenewalResult::Waiting(error) => Some(error),
            RenewalResult::Renewed | RenewalResult::Verified => None,
        }
    }

    fn record_result(&mut self, result: RenewalResult, now: SystemTime) {
        let duration = self.started_at.and_then(|started_at| now.duration_since(started_at).ok()).unwrap_or_default();
        self.last_renewal = Some(LastRenewal { result, at: now, duration });
    }

    /// The next action when no task follows immediately: continues an unfinished renewal, starts a due one, or waits.
    fn next_action(&mut self, policy: &RenewalPolicy, now: SystemTime) -> RenewalAction {
        if let Some(action) = self.check_running_task(policy, now) {
            return action;
        }
        self.limit_waits(now);

        let reached = |at: Option<SystemTime>| at.is_some_and(|at| at <= now);
        if reached(self.truststore_at) {
            self.truststore_at = None;
            let next = self.unverified_truststore.next_task(StoreRole::Truststore).filter(|_| !self.is_truststore_due);
            return self.start_task(next.unwrap_or(RenewalTask::Install(StoreRole::Truststore)), now);
        }

        if self.refresh_order == RefreshOrderState::Given {
            self.refresh_order = RefreshOrderState::Running;
            return self.start_task(RenewalTask::RefreshTrust, now);
        }

        // The installed leaf is verified before it is replaced: at the start the source may be reported as changed.
        let awaits_first_verification = self.retry_at.is_none() && self.has_pending_leaf() && self.fetched.is_none();
        if (self.order == RenewalOrderState::Given || reached(self.source_fetch_at)) && !awaits_first_verification {
            return self.start_task(RenewalTask::Fetch, now);
        }

        // An unfinished renewal continues after its pause.
        if self.retry_at.is_some_and(|at| now < at) {
            return self.wait_action(policy, now);
        }
        let next = if self.fetched.is_some() { Some(RenewalTask::CheckPeers) } else { self.next_leaf_task() };
        if let Some(next) = next
            && !self.should_fetch_again(policy, now)
        {
            return self.start_task(next, now);
        }
        if next.is_some() || self.retry_at.is_some() || self.installed.is_none() {
            return self.start_task(RenewalTask::Fetch, now);
        }

        // The ordinary renewal begins here.
        if self.is_due(policy, now) {
            if policy.issuance == LeafIssuance::OnRequest {
                return self.start_task(RenewalTask::Fetch, now);
            }
            self.report_source_not_renewed(now);
        }
        self.wait_action(policy, now)
    }

    /// Waits for the task, or takes its timeout as a failure. `None` if nothing runs any more.
    fn check_running_task(&mut self, policy: &RenewalPolicy, now: SystemTime) -> Option<RenewalAction> {
        let (task, until) = self.running.take()?;
        let (time_limit, _) = task.timeout();
        let until = limit_wait(until, now, time_limit);
        if now < until {
            self.running = Some((task, until));
            return Some(RenewalAction::Wait { until });
        }

        let next = self.schedule_retry(policy, task, RenewalError::timed_out(task), now)?;
        Some(self.start_task(next, now))
    }

    /// A clock that is set back must not prolong a wait.
    fn limit_waits(&mut self, now: SystemTime) {
        let longest = RETRY_PERIOD.max(self.rollback_pause(now));
        self.retry_at = self.retry_at.map(|at| limit_wait(at, now, longest));
        self.truststore_at = self.truststore_at.map(|at| limit_wait(at, now, RETRY_PERIOD));
        self.source_fetch_at = self.source_fetch_at.map(|at| limit_wait(at, now, MAX_INSTALL_DELAY));
    }

    /// Whether to fetch again because the fetched leaf expired while peers were not ready, or because the leaf became
    /// due before it was verified. That only at every second attempt, because the present leaf may still be loaded.
    fn should_fetch_again(&self, policy: &RenewalPolicy, now: SystemTime) -> bool {
        let fetched = self.fetched.map(|(leaf, _)| leaf);
        let is_expired = fetched.is_some_and(|leaf| !leaf.validity.is_valid_at(now));
        let is_due = fetched.or(self.installed).is_some_and(|leaf| is_due(policy, leaf, now));
        is_expired || policy.issuance == LeafIssuance::OnRequest && self.failures % 2 == 1 && is_due
    }

    fn is_due(&self, policy: &RenewalPolicy, now: SystemTime) -> bool {
        self.installed.is_none_or(|leaf| is_due(policy, leaf, now))
    }

    /// Reports once that the leaf is due and its source has no newer one, unless there are failures to report.
    fn report_source_not_renewed(&mut self, now: SystemTime) {
        let is_reported = self.open_error().is_some_and(|error| error.reason == Reason::SourceNotRenewed);
        if let Some(leaf) = self.installed.filter(|_| !is_reported && self.failures == 0) {
            self.record_result(RenewalResult::Waiting(RenewalError::no_newer_leaf(leaf)), now);
        }
    }

    fn wait_action(&self, policy: &RenewalPolicy, now: SystemTime) -> RenewalAction {
        let due_at = self.installed.map(|leaf| due_at(policy, leaf)).filter(|at| now < *at);
        let times = [self.retry_at.or(due_at), self.source_fetch_at, self.truststore_at];
        let until = times.into_iter().flatten().min().or_else(|| now.checked_add(IDLE_WAIT)).unwrap_or(now);
        RenewalAction::Wait { until }
    }

    fn start_task(&mut self, task: RenewalTask, now: SystemTime) -> RenewalAction {
        if task == RenewalTask::Fetch {
            self.source_fetch_at = None;
            self.retry_at = None;
            if self.order == RenewalOrderState::Given {
                self.order = RenewalOrderState::Running;
            }
            self.started_at.get_or_insert(now);
        }
        if task == RenewalTask::Install(StoreRole::Truststore) {
            self.truststore_at = None;
            self.is_truststore_due = false;
        }
        let (time_limit, _) = task.timeout();
        self.task_number = self.task_number.wrapping_add(1);
        self.running = Some((task, now.checked_add(time_limit).unwrap_or(now)));
        RenewalAction::Run { number: self.task_number, task, time_limit }
    }
}

/// Processes an event at `now` and returns the next action. The first event is [`RenewalEvent::Tick`].
pub fn step_renewal(
    policy: &RenewalPolicy,
    mut state: RenewalState,
    event: RenewalEvent,
    now: SystemTime,
) -> (RenewalState, RenewalAction) {
    let mut next = None;
    match event {
        RenewalEvent::Tick => {}
        RenewalEvent::SourceChanged => state.source_changed(policy, now),
        RenewalEvent::Ordered => state.order = RenewalOrderState::Given,
        RenewalEvent::PeerHasOtherCa => state.source_fetch_at = Some(now),
        RenewalEvent::RefreshOrdered => state.refresh_order = RefreshOrderState::Given,
        RenewalEvent::PlannedForOrder(result) => state.handle_plan(result),
        RenewalEvent::RemovalOrdered => state.removal_order = RemovalOrderState::Given,
        RenewalEvent::OldCasFound(old_cas) => state.removal_order = state.removal_order.narrowed(&old_cas),
        RenewalEvent::TruststorePlanned(truststore) => state.planned_truststore = truststore,
        RenewalEvent::TruststoreDue => {
            state.is_truststore_due = true;
            state.truststore_at.get_or_insert(now);
        }
        RenewalEvent::TaskEnded(number, result) => {
            if let Some((task, _)) = state.running.take_if(|_| number == state.task_number) {
                next = state.handle_result(policy, task, result, now);
            }
        }
    }
    state.finish_refresh();
    let action = match next {
        Some(task) => state.start_task(task, now),
        None => state.next_action(policy, now),
    };
    (state, action)
}

/// When a leaf is due for renewal. A leaf that another program renews is due at its renew point; the slots of the
/// schedule are only for leaves that kraftlet requests.
fn due_at(policy: &RenewalPolicy, leaf: LeafIdentity) -> SystemTime {
    match policy.issuance {
        LeafIssuance::OnRequest => policy.schedule.due_at(leaf.validity),
        LeafIssuance::External => policy.schedule.renew_point_at(leaf.validity),
    }
}

/// Whether the leaf is due, or not valid now: expired, or issued while the clock was ahead.
fn is_due(policy: &RenewalPolicy, leaf: LeafIdentity, now: SystemTime) -> bool {
    due_at(policy, leaf) <= now || !leaf.validity.is_valid_at(now)
}

/// If the clock was set back, the remaining wait is limited to the original one.
fn limit_wait(at: SystemTime, now: SystemTime, longest: Duration) -> SystemTime {
    now.checked_add(longest).map_or(at, |limit| at.min(limit))
}
