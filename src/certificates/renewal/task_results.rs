//! What follows from the result of each task of a renewal.

use std::time::SystemTime;

use crate::base::Reason;
use crate::certificates::renewal::{PEER_RETRY_DELAY, RenewalState};
use crate::certificates::renewal_task::{
    FetchedContent, LeafIdentity, LeafIssuance, RefreshOrderState, RenewalError, RenewalOrderState, RenewalPolicy,
    RenewalResult, RenewalTask, RollbackSupport, StoreRole, TaskResult, UnverifiedLeaf, UnverifiedTruststore,
};

impl RenewalState {
    /// The next task, if it starts immediately.
    pub(crate) fn handle_result(
        &mut self,
        policy: &RenewalPolicy,
        task: RenewalTask,
        result: TaskResult,
        now: SystemTime,
    ) -> Option<RenewalTask> {
        match (task, result) {
            (RenewalTask::Fetch, TaskResult::Fetched { leaf, content }) => {
                self.handle_fetched(policy, leaf, content, now)
            }
            (RenewalTask::RefreshTrust, TaskResult::TrustRefreshed) => {
                // An order that has arrived meanwhile needs a later response.
                if self.refresh_order == RefreshOrderState::Running {
                    self.refresh_order = RefreshOrderState::Fetched;
                }
                None
            }
            (RenewalTask::Preflight, TaskResult::Passed) => self.handle_passed(policy, now),
            (RenewalTask::CheckPeers, TaskResult::PeersReady) => Some(RenewalTask::Install(StoreRole::Keystore)),
            (RenewalTask::CheckPeers, TaskResult::TruststoreFirst) => Some(RenewalTask::Install(StoreRole::Truststore)),
            (RenewalTask::CheckPeers, TaskResult::LeafOutdated(error)) => {
                self.schedule_retry(policy, RenewalTask::Preflight, error, now)
            }
            (RenewalTask::CheckPeers, TaskResult::PeersNotReady(error)) => {
                self.record_result(RenewalResult::Waiting(error), now);
                self.retry_at = now.checked_add(PEER_RETRY_DELAY);
                self.next_leaf_task()
            }
            (RenewalTask::Install(StoreRole::Keystore), TaskResult::Installed) => self.handle_leaf_installed(),
            (RenewalTask::Install(StoreRole::Truststore), TaskResult::Installed) => {
                self.handle_truststore_installed(policy, now)
            }
            (RenewalTask::Install(StoreRole::Truststore), TaskResult::NothingToInstall) => {
                if self.fetched.is_some() {
                    self.retry_at = now.checked_add(PEER_RETRY_DELAY);
                }
                self.settle_truststore(policy, now);
                self.unverified_truststore.next_task(StoreRole::Truststore)
            }
            (RenewalTask::Reload(role), TaskResult::Reloaded) => Some(RenewalTask::Verify(role)),
            (RenewalTask::Verify(StoreRole::Keystore), TaskResult::Verified) => self.handle_leaf_verified(policy, now),
            (RenewalTask::Verify(StoreRole::Truststore), TaskResult::Verified) => {
                self.handle_truststore_verified(policy, now)
            }
            (RenewalTask::Verify(role), TaskResult::Broken(error)) => self.handle_broken(policy, role, error, now),
            (RenewalTask::RollBack(role), TaskResult::RolledBack) => {
                self.mark_rolled_back(role);
                Some(RenewalTask::Reload(role))
            }
            (task, TaskResult::Failed(error)) => self.schedule_retry(policy, task, error, now),
            (
                task,
                TaskResult::Fetched { .. }
                | TaskResult::TrustRefreshed
                | TaskResult::Passed
                | TaskResult::PeersReady
                | TaskResult::TruststoreFirst
                | TaskResult::LeafOutdated(_)
                | TaskResult::PeersNotReady(_)
                | TaskResult::Installed
                | TaskResult::NothingToInstall
                | TaskResult::Reloaded
                | TaskResult::Verified
                | TaskResult::Broken(_)
                | TaskResult::RolledBack,
            ) => {
                let message = format!("unexpected result of {task:?}");
                self.schedule_retry(policy, task, RenewalError::new(Reason::TaskResultUnexpected, message), now)
            }
        }
    }

    fn handle_broken(
        &mut self,
        policy: &RenewalPolicy,
        role: StoreRole,
        error: RenewalError,
        now: SystemTime,
    ) -> Option<RenewalTask> {
        if role == StoreRole::Keystore && self.order == RenewalOrderState::Installed {
            self.order = RenewalOrderState::Finished(RenewalResult::Failed(error.clone()));
        }
        if !self.may_roll_back(policy, role, now) {
            return self.schedule_retry(policy, RenewalTask::Verify(role), error, now);
        }
        match role {
            StoreRole::Keystore => self.unverified_leaf = UnverifiedLeaf::Broken(error),
            StoreRole::Truststore => self.unverified_truststore = UnverifiedTruststore::Broken(error),
        }
        Some(RenewalTask::RollBack(role))
    }

    fn handle_leaf_installed(&mut self) -> Option<RenewalTask> {
        if let Some((leaf, content)) = self.fetched.take() {
            self.installed = Some(leaf);
            self.unverified_leaf = UnverifiedLeaf::Installed(content);
        }
        if self.order == RenewalOrderState::Running {
            self.order = RenewalOrderState::Installed;
        }
        Some(RenewalTask::Reload(StoreRole::Keystore))
    }

    fn handle_truststore_installed(&mut self, policy: &RenewalPolicy, now: SystemTime) -> Option<RenewalTask> {
        self.unverified_truststore = UnverifiedTruststore::Installed(match self.unverified_truststore {
            UnverifiedTruststore::Nothing | UnverifiedTruststore::RolledBack(_) => RollbackSupport::Possible,
            UnverifiedTruststore::Installed(_) | UnverifiedTruststore::Broken(_) => RollbackSupport::Impossible,
        });
        // With an expired leaf every handshake fails. The truststore is verified with the next leaf.
        if self.installed.is_some_and(|leaf| !leaf.validity.is_valid_at(now)) {
            return self.handle_truststore_verified(policy, now);
        }
        Some(RenewalTask::Reload(StoreRole::Truststore))
    }

    fn mark_rolled_back(&mut self, role: StoreRole) {
        match (role, &self.unverified_leaf, &self.unverified_truststore) {
            (StoreRole::Keystore, UnverifiedLeaf::Broken(error), _) => {
                let message = format!("{}; the previous certificate was restored", error.message);
                let error = RenewalError::new(error.reason, message);
                self.rolled_back = self.installed.map(|leaf| (leaf, error.clone()));
                self.unverified_leaf = UnverifiedLeaf::RolledBack(error);
                self.installed = self.last_verified;
            }
            (StoreRole::Truststore, _, UnverifiedTruststore::Broken(error)) => {
                self.unverified_truststore = UnverifiedTruststore::RolledBack(error.clone());
            }
            (StoreRole::Keystore | StoreRole::Truststore, _, _) => {}
        }
    }

    fn handle_fetched(
        &mut self,
        policy: &RenewalPolicy,
        leaf: LeafIdentity,
        content: FetchedContent,
        now: SystemTime,
    ) -> Option<RenewalTask> {
        let is_ordered = self.order == RenewalOrderState::Running;
        let has_other = self.last_verified.is_some_and(|good| good != leaf && good.validity.is_valid_at(now));
        self.fetched = None;
        let rejected = self.rolled_back.clone().filter(|(broken, _)| *broken == leaf && has_other && !is_ordered);
        if let Some((_, error)) = rejected {
            return self.schedule_retry(policy, RenewalTask::Fetch, error, now);
        }
        if content == FetchedContent::New || is_ordered {
            self.fetched = Some((leaf, content));
            return Some(RenewalTask::Preflight);
        }
        if self.unverified_leaf != UnverifiedLeaf::Nothing {
            return self.next_leaf_task();
        }
        if policy.issuance == LeafIssuance::OnRequest && self.is_due(policy, now) {
            return self.schedule_retry(policy, RenewalTask::Fetch, RenewalError::no_newer_leaf(leaf), now);
        }
        self.settle(policy, now);
        None
    }

    /// An outdated leaf is installed only by order, or in place of a new one that was never verified. In attach mode
    /// the files have it already, and Kafka would load it at its next start.
    fn handle_passed(&mut self, policy: &RenewalPolicy, now: SystemTime) -> Option<RenewalTask> {
        // `Unchanged` is the leaf that `init` has kept. Kafka may need many minutes to start and present it.
        let kept = [UnverifiedLeaf::Nothing, UnverifiedLeaf::Installed(FetchedContent::Unchanged)];
        let is_kept = kept.contains(&self.unverified_leaf)
            && policy.rollback == RollbackSupport::Possible
            && self.order != RenewalOrderState::Running;
        let outdated = self.fetched.zip(self.installed).filter(|((leaf, _), installed)| {
            is_kept && policy.schedule.is_outdated(leaf.validity, installed.validity, now)
        });
        let Some(((leaf, _), _)) = outdated else { return Some(RenewalTask::CheckPeers) };
        let message = format!(
            "certificate {} from the source is due for renewal and older than the installed certificate: to install it \
             anyway, request a renewal",
            leaf.fingerprint.short()
        );
        self.schedule_retry(policy, RenewalTask::Preflight, RenewalError::source_not_renewed(message), now)
    }

    fn handle_leaf_verified(&mut self, policy: &RenewalPolicy, now: SystemTime) -> Option<RenewalTask> {
        self.last_verified = self.installed;
        let ending = match std::mem::take(&mut self.unverified_leaf) {
            // The new leaf failed, and the previous one works again.
            UnverifiedLeaf::RolledBack(error) | UnverifiedLeaf::Broken(error) => {
                let next = self.schedule_retry(policy, RenewalTask::Fetch, error, now);
                self.retry_at = self.retry_at.max(now.checked_add(self.rollback_pause(now)));
                return next;
            }
            UnverifiedLeaf::Installed(FetchedContent::New) => {
                self.rolled_back = None;
                RenewalResult::Renewed
            }
            UnverifiedLeaf::Installed(FetchedContent::Unchanged) | UnverifiedLeaf::Nothing => RenewalResult::Verified,
        };
        if self.order == RenewalOrderState::Installed {
            self.order = RenewalOrderState::Finished(ending.clone());
        }
        // The renewal continues: this was the leaf that is about to be replaced.
        if self.fetched.is_some() {
            self.retry_at = None;
            return None;
        }
        let is_new = ending == RenewalResult::Renewed;
        self.record_result(ending, now);
        // For example from a CA that expires soon. Renewing again immediately would not give a longer lifetime.
        if is_new && self.is_due(policy, now) && policy.issuance == LeafIssuance::OnRequest {
            let message = "the source issued a certificate that is already due for renewal";
            return self.schedule_retry(
                policy,
                RenewalTask::Fetch,
                RenewalError::new(Reason::LeafAlreadyDue, message),
                now,
            );
        }
        self.settle(policy, now);
        None
    }

    fn handle_truststore_verified(&mut self, policy: &RenewalPolicy, now: SystemTime) -> Option<RenewalTask> {
        let unverified = std::mem::take(&mut self.unverified_truststore);
        if let UnverifiedTruststore::RolledBack(error) | UnverifiedTruststore::Broken(error) = unverified {
            return self.schedule_retry(policy, RenewalTask::Verify(StoreRole::Truststore), error, now);
        }
        // The peers can be checked immediately.
        if self.fetched.is_some() {
            self.retry_at = None;
        }
        self.settle_truststore(policy, now);
        None
    }

    fn settle_truststore(&mut self, policy: &RenewalPolicy, now: SystemTime) {
        if self.unverified_truststore == UnverifiedTruststore::Nothing
            && self.has_settled_leaf()
            && self.retry_at.is_none()
        {
            self.settle(policy, now);
        }
    }

    /// All stores are verified. An earlier failure or wait is over.
    fn settle(&mut self, policy: &RenewalPolicy, now: SystemTime) {
        if self.open_error().is_some() && !self.is_due(policy, now) {
            self.record_result(RenewalResult::Verified, now);
        }
        self.failures = 0;
        self.retry_at = None;
        self.started_at = None;
    }

    fn may_roll_back(&self, policy: &RenewalPolicy, role: StoreRole, now: SystemTime) -> bool {
        let has_backup = match role {
            StoreRole::Keystore => {
                let good = self.last_verified.filter(|good| good.validity.is_valid_at(now));
                matches!(self.unverified_leaf, UnverifiedLeaf::Installed(_)) && good.is_some() && good != self.installed
            }
            StoreRole::Truststore => {
                self.unverified_truststore == UnverifiedTruststore::Installed(RollbackSupport::Possible)
            }
        };
        has_backup && policy.rollback == RollbackSupport::Possible
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificates::node_jitter::NodeJitter;
    use crate::certificates::schedule::RenewalSchedule;
    use crate::pki::testing::{days, now};
    use crate::pki::{Fingerprint, RenewPoint, Validity};

    /// A leaf that was issued this number of days ago, for 90 days.
    fn leaf(age: u64) -> LeafIdentity {
        let not_before = now() - days(age);
        let validity = Validity { not_before, not_after: not_before + days(90) };
        LeafIdentity { fingerprint: Fingerprint::of(&age.to_be_bytes()), validity }
    }

    fn policy(rollback: RollbackSupport) -> RenewalPolicy {
        RenewalPolicy {
            schedule: RenewalSchedule::new(RenewPoint::from_percent(66).unwrap(), "c", "kafka-0", 0, 3),
            jitter: NodeJitter::from_names(&["kafka-0"]),
            issuance: LeafIssuance::External,
            rollback,
        }
    }

    #[test]
    fn leaf_of_a_former_ca_is_dropped_and_fetched_again() {
        let (policy, fetched) = (policy(RollbackSupport::Possible), Some((leaf(5), FetchedContent::New)));
        let mut state = RenewalState { installed: Some(leaf(10)), fetched, ..RenewalState::default() };
        let result = TaskResult::LeafOutdated(RenewalError::new(Reason::SourceCaChanged, "it has another CA"));
        assert_eq!(state.handle_result(&policy, RenewalTask::CheckPeers, result, now()), None);
        assert!(!state.has_fetched_leaf() && state.retry_at.is_some());
    }

    #[test]
    fn failed_fetch_is_repeated_after_the_verification() {
        let policy = policy(RollbackSupport::Possible);
        let mut state = RenewalState::new(Some(leaf(10)), None);
        let failed = TaskResult::Failed(RenewalError::new(Reason::SignerUnreachable, "it is down"));
        let next = state.handle_result(&policy, RenewalTask::Fetch, failed, now());
        assert_eq!(next, Some(RenewalTask::Reload(StoreRole::Keystore)));
        let verify = RenewalTask::Verify(StoreRole::Keystore);
        assert_eq!(state.handle_result(&policy, verify, TaskResult::Verified, now()), None);
        assert!(state.has_settled_leaf() && state.source_fetch_at.is_some());
    }

    #[test]
    fn outdated_leaf_is_installed_only_by_order() {
        let check = |rollback, fetched: u64, order, unverified_leaf, want: (Option<RenewalTask>, Option<&str>)| {
            let policy = policy(rollback);
            let fetched = Some((leaf(fetched), FetchedContent::New));
            let installed = Some(leaf(10));
            let mut state = RenewalState { installed, fetched, order, unverified_leaf, ..RenewalState::default() };
            let next = state.handle_result(&policy, RenewalTask::Preflight, TaskResult::Passed, now());
            assert_eq!((next, state.last_renewal.as_ref().map(|last| last.result.reason().name())), want);
        };
        let goes_on = (Some(RenewalTask::CheckPeers), None);
        let (refused, reload) = (Some("SourceNotRenewed"), Some(RenewalTask::Reload(StoreRole::Keystore)));
        let (managed, attached) = (RollbackSupport::Possible, RollbackSupport::Impossible);
        let [kept_by_init, new] = [FetchedContent::Unchanged, FetchedContent::New].map(UnverifiedLeaf::Installed);
        check(managed, 80, RenewalOrderState::None, UnverifiedLeaf::Nothing, (None, refused));
        check(managed, 80, RenewalOrderState::None, kept_by_init, (reload, refused));
        check(managed, 80, RenewalOrderState::Running, UnverifiedLeaf::Nothing, goes_on);
        check(managed, 80, RenewalOrderState::None, new, goes_on);
        check(managed, 20, RenewalOrderState::None, UnverifiedLeaf::Nothing, goes_on);
        check(attached, 80, RenewalOrderState::None, UnverifiedLeaf::Nothing, goes_on);
    }
}
