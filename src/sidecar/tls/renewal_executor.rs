//! Executes the tasks that the state machine in `src/certificates/renewal/mod.rs` returns for one certificate.
//!
//! The executor keeps key material and timings. Orders and plans are in the state, which each task gets.
//!
//! This file does I/O.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use tokio::time::Instant;

use crate::agent::{CertificateStores, SidecarContext};
use crate::base::Reason;
use crate::certificates::{
    CertificateBundle, FetchedContent, LeafIdentity, PlannedTruststore, RenewalError, RenewalState, RenewalTask,
    StoreRole, TaskResult,
};
use crate::pki::{Certificate, Fingerprint};
use crate::reload::ReloadMethod;

pub(crate) struct RenewalExecutor {
    pub context: Rc<SidecarContext>,
    pub stores: Rc<dyn CertificateStores>,
    /// The bundle that was fetched and is not installed yet.
    pub(crate) fetched: RefCell<Option<CertificateBundle>>,
    /// The bundle that was installed last.
    in_use: RefCell<Option<CertificateBundle>>,
    /// The leaf before that one.
    pub(crate) previous_leaf: Cell<Option<Fingerprint>>,
    /// The bundle that the agent's own port presents, if it has this certificate.
    pub(crate) on_port: RefCell<Option<CertificateBundle>>,
    /// When the leaf was installed that is not verified yet.
    installed_at: Cell<Option<Instant>>,
    /// The time from there until the leaf was verified on every channel, until it is published.
    pub(crate) verify_duration: Cell<Option<Duration>>,
}

/// What a task returns to the state machine.
pub(crate) struct TaskOutput {
    pub result: TaskResult,
    /// Only `CheckPeers` plans one.
    pub truststore: Option<PlannedTruststore>,
}

impl From<TaskResult> for TaskOutput {
    fn from(result: TaskResult) -> Self {
        Self { result, truststore: None }
    }
}

impl RenewalExecutor {
    pub(crate) fn new(context: Rc<SidecarContext>, stores: Rc<dyn CertificateStores>) -> Self {
        let in_use = stores.installed();
        Self {
            context,
            stores,
            fetched: RefCell::default(),
            in_use: RefCell::new(in_use),
            previous_leaf: Cell::default(),
            on_port: RefCell::default(),
            installed_at: Cell::default(),
            verify_duration: Cell::default(),
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.stores.profile().name
    }

    /// `state` is the state in which the task was started.
    pub(crate) async fn execute(&self, work: RenewalTask, state: RenewalState) -> TaskOutput {
        let result = match work {
            RenewalTask::Fetch => self.fetch().await,
            RenewalTask::RefreshTrust => self.refresh_trust().await,
            RenewalTask::Preflight => self.preflight(),
            RenewalTask::CheckPeers => {
                return self.check_peers().await.unwrap_or_else(|error| TaskResult::Failed(error).into());
            }
            RenewalTask::Install(StoreRole::Keystore) => self.install_leaf(state.last_verified),
            RenewalTask::Install(StoreRole::Truststore) => self.install_anchors(state.planned_truststore),
            RenewalTask::Reload(_) => self.reload().await,
            RenewalTask::Verify(_) => self.verify().await,
            RenewalTask::RollBack(part) => self.stores.roll_back(part).map(|()| TaskResult::RolledBack),
        };
        if matches!((work, &result), (RenewalTask::Verify(StoreRole::Keystore), Ok(TaskResult::Verified))) {
            self.verify_duration.set(self.installed_at.take().map(|at| at.elapsed()));
        }
        result.unwrap_or_else(TaskResult::Failed).into()
    }

    pub(crate) fn installed(&self) -> Result<CertificateBundle, RenewalError> {
        let installed = self.stores.installed();
        installed.ok_or_else(|| RenewalError::new(Reason::StoreMissing, "the keystore is missing or cannot be read"))
    }

    /// The channels that use this certificate and cannot load another one before Kafka restarts.
    pub(crate) fn unreloadable_channels(&self) -> Vec<String> {
        let channels = self.context.channels_of(&self.stores.profile().listeners);
        let unreloadable = channels
            .filter(|channel| matches!(channel.leaf_reload, ReloadMethod::NotReloadable(_)) && channel.presents_leaf);
        unreloadable.map(|channel| channel.name.to_string()).collect()
    }

    async fn fetch(&self) -> Result<TaskResult, RenewalError> {
        let bundle = self.stores.fetch_task()?.await?;
        let installed = if self.stores.profile().is_managed {
            self.stores.installed()
        } else {
            // Changed trust anchors have to be reloaded just like a changed leaf.
            self.in_use.borrow().clone().filter(|in_use| in_use.anchors() == bundle.anchors())
        };
        let is_same = installed.is_some_and(|installed| installed.has_same_key_and_chain(&bundle));
        let content = if is_same { FetchedContent::Unchanged } else { FetchedContent::New };
        let leaf = renewal_leaf(bundle.leaf());
        self.fetched.replace(Some(bundle));
        Ok(TaskResult::Fetched { leaf, content })
    }

    async fn refresh_trust(&self) -> Result<TaskResult, RenewalError> {
        self.stores.refresh_anchors_task()?.await?;
        Ok(TaskResult::TrustRefreshed)
    }

    /// The fetched bundle with the trust anchors that will be installed.
    fn candidate(&self) -> Result<CertificateBundle, RenewalError> {
        let Some(fetched) = self.fetched.borrow().clone() else {
            return Err(RenewalError::new(
                Reason::FetchedCertificateMissing,
                "there is no fetched certificate to check",
            ));
        };
        if !self.stores.profile().is_managed {
            return Ok(fetched);
        }
        let installed = self.stores.installed();
        let installed_anchors = installed.iter().flat_map(CertificateBundle::anchors);
        Ok(fetched.with_anchors(fetched.anchors().iter().chain(installed_anchors).cloned()))
    }

    fn preflight(&self) -> Result<TaskResult, RenewalError> {
        self.stores.check(&self.candidate()?, self.in_use.borrow().as_ref())?;
        Ok(TaskResult::Passed)
    }

    fn install_leaf(&self, last_verified: Option<LeafIdentity>) -> Result<TaskResult, RenewalError> {
        let installed = self.stores.installed().map(|bundle| bundle.leaf().fingerprint());
        // A leaf that was never verified is not worth a rollback.
        let keep = installed.is_some() && installed == last_verified.map(|leaf| leaf.fingerprint);
        let new = self.candidate()?;
        self.stores.install(StoreRole::Keystore, &new, keep)?;
        self.installed_at.set(Some(Instant::now()));
        self.previous_leaf.set(self.in_use.replace(Some(new)).map(|bundle| bundle.leaf().fingerprint()));
        self.fetched.replace(None);
        Ok(TaskResult::Installed)
    }

    fn install_anchors(&self, planned: PlannedTruststore) -> Result<TaskResult, RenewalError> {
        let PlannedTruststore::Anchors(anchors) = planned else { return Ok(TaskResult::NothingToInstall) };
        let new = self.installed()?.with_anchors(anchors);
        self.stores.install(StoreRole::Truststore, &new, true)?;
        self.in_use.replace(Some(new));
        Ok(TaskResult::Installed)
    }
}

pub(crate) fn renewal_leaf(leaf: &Certificate) -> LeafIdentity {
    LeafIdentity { fingerprint: leaf.fingerprint(), validity: leaf.validity() }
}
