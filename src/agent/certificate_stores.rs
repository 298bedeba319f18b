//! The keystore and truststore of one certificate: where they are, where their content comes from, and what it has
//! to fulfil.
//!
//! There are two kinds: [`ManagedStores`], which kraftlet writes itself, and [`AttachedStores`], which it only reads.
//! The loops treat both alike.
//!
//! This file does I/O.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::pin::Pin;
use std::rc::Rc;
use std::time::SystemTime;

use crate::base::disk::DiskStep;
use crate::base::reporting::HealthCondition;
use crate::base::{Finding, HasReason, Reason, disk, error_chain};
use crate::certificates::{
    CaLocation, CertificateBundle, InstalledStores, LeafIssuance, RenewalError, RenewalSchedule, StoreRole,
};
use crate::cluster::{CertificateConfig, ReloadSetting};
use crate::kafka::KafkaVersion;
use crate::node::{CertificateProvisioner, NodeInputs, StoreFiles};
use crate::pki::Certificate;
use crate::reload::{
    AttachedCertificate, AttachedNode, ListenerName, NodeChannels, NodeListener, NodeProperties, StoreFingerprint,
    TlsChannel, change_refusals, read_node,
};
use crate::{certificates, node};

/// A request to a certificate source.
pub(crate) type SourceTask<T> = Pin<Box<dyn Future<Output = Result<T, RenewalError>>>>;

/// What never changes while the agent runs.
pub(crate) struct CertificateProfile {
    /// The certificate's name in the status and in orders.
    pub name: String,
    /// The listener prefixes of the channels that use the certificate.
    pub listeners: Vec<ListenerName>,
    /// Names the source in messages.
    pub source: String,
    pub schedule: RenewalSchedule,
    pub issuance: LeafIssuance,
    /// Whether kraftlet writes the stores.
    pub is_managed: bool,
}

/// Stores that kraftlet only reads use the default methods: they have no backup, and no CA rotation.
pub(crate) trait CertificateStores {
    fn profile(&self) -> &CertificateProfile;

    /// The files that determine the result of a fetch.
    fn source_files(&self) -> Vec<PathBuf>;

    /// The installed bundle; `None` if it is missing or cannot be read.
    fn installed(&self) -> Option<CertificateBundle>;

    /// The backup of the last verified leaf; `None` if it is missing or cannot be read.
    fn last_good(&self) -> Option<CertificateBundle> {
        None
    }

    /// Leaves that were in the stores before. Kafka may present them until it reloads.
    fn former_leaves(&self) -> Vec<StoreFingerprint> {
        self.last_good().iter().map(|bundle| StoreFingerprint::of_leaf(bundle.leaf())).collect()
    }

    /// The condition if a CA of the `installed` bundle expires soon, or has expired.
    fn ca_expiry(&self, installed: &CertificateBundle, now: SystemTime) -> Option<HealthCondition> {
        certificates::ca_expiry(installed, &[], CaLocation::Files, now)
    }

    fn fetch_task(&self) -> Result<SourceTask<CertificateBundle>, RenewalError>;

    /// A task that fetches the trust anchors of the source. It gives `None` if kraftlet does not write the truststore, or if
    /// the source gives them only with a new certificate.
    fn fetch_anchors_task(&self) -> Result<SourceTask<Option<Vec<Certificate>>>, RenewalError> {
        Ok(Box::pin(async { Ok(None) }))
    }

    /// A task after which the one above returns the present trust anchors of the signer, and no cached ones.
    fn refresh_anchors_task(&self) -> Result<SourceTask<()>, RenewalError> {
        Err(RenewalError::new(
            Reason::StoreNotManaged,
            "kraftlet does not write this truststore: the agent runs in attach mode",
        ))
    }

    /// Refuses a certificate that would not work now. `in_use` is the one that it would replace.
    fn check(&self, candidate: &CertificateBundle, in_use: Option<&CertificateBundle>) -> Result<(), RenewalError>;

    /// Writes one store. With `keep`, its former content becomes the backup.
    fn install(&self, part: StoreRole, wanted: &CertificateBundle, keep: bool) -> Result<(), RenewalError>;

    fn roll_back(&self, _part: StoreRole) -> Result<(), RenewalError> {
        Err(RenewalError::new(
            Reason::StoreNotManaged,
            "kraftlet does not write these stores: the agent runs in attach mode",
        ))
    }
}

/// The stores of a certificate from the settings. kraftlet fetches, checks and installs it.
pub(crate) struct ManagedStores {
    inputs: Rc<NodeInputs>,
    properties: Rc<NodeProperties>,
    certificate: CertificateConfig,
    files: StoreFiles,
    profile: CertificateProfile,
    node_listeners: Vec<NodeListener>,
    /// The content of the stores when they were last read. They are read often, and decrypting a PKCS12 store is slow.
    last_read: RefCell<Option<(InstalledStores, CertificateBundle)>>,
}

/// The stores of a Kafka that kraftlet did not configure. They are read and never written.
///
/// The files may differ from what Kafka has loaded, and may hold a certificate that Kafka must not reload. So the
/// installed certificate is the one that the files had when they last passed the checks.
pub(crate) struct AttachedStores {
    /// Kafka's `server.properties`.
    properties: PathBuf,
    kafka_version: Option<KafkaVersion>,
    profile: CertificateProfile,
    /// The certificate that Kafka has loaded, or was requested to load.
    loaded: RefCell<Option<CertificateBundle>>,
    /// The last leaves that the files had, whether they passed the checks or not. The newest is last.
    former_leaves: RefCell<Vec<StoreFingerprint>>,
}

/// Kafka may have missed this many renewals.
const MAX_FORMER_LEAVES: usize = 8;

impl ManagedStores {
    pub(crate) fn new(
        inputs: Rc<NodeInputs>,
        properties: Rc<NodeProperties>,
        certificate: CertificateConfig,
        channels: &NodeChannels,
    ) -> Self {
        let files = StoreFiles::new(&inputs, &certificate);
        let uses_stores = |channel: &&TlsChannel| {
            let keystore = channel.stores.keystore.as_ref().and_then(|store| store.file());
            keystore.is_some_and(|file| file.location.parent() == Some(&files.folder))
        };
        let listeners = channels.channels.iter().filter(uses_stores).map(|channel| channel.listener.clone());
        let listeners = Vec::from_iter(listeners.collect::<BTreeSet<ListenerName>>());
        let node_listeners = channels.listeners.iter().filter(|one| listeners.contains(&one.name)).cloned().collect();
        let issues = node::certificate_source(&inputs, &certificate).is_ok_and(|source| source.issues_new_leaves());
        let profile = CertificateProfile {
            name: certificate.name.clone(),
            listeners,
            source: certificate.source.describe(),
            schedule: node::renewal_schedule(&inputs, &certificate),
            issuance: if issues { LeafIssuance::OnRequest } else { LeafIssuance::External },
            is_managed: true,
        };
        Self { inputs, properties, certificate, files, profile, node_listeners, last_read: RefCell::default() }
    }

    /// Created each time, because the files that the settings name may have changed.
    fn provisioner(&self) -> Result<CertificateProvisioner, RenewalError> {
        CertificateProvisioner::new(&self.inputs, &self.certificate)
            .map_err(|failure| RenewalError::new(failure.reason(), failure.message()))
    }

    /// Refuses to create a local CA: nodes that trust the former CA would reject leaves of a new one.
    fn provisioner_with_ca(&self) -> Result<CertificateProvisioner, RenewalError> {
        let provisioner = self.provisioner()?;
        if provisioner.source.would_create_ca() {
            let source = provisioner.source.describe();
            return Err(RenewalError::new(Reason::CaMissing, format!("the CA is missing: {source}")));
        }
        Ok(provisioner)
    }
}

impl CertificateStores for ManagedStores {
    fn profile(&self) -> &CertificateProfile {
        &self.profile
    }

    fn source_files(&self) -> Vec<PathBuf> {
        let of_source = self.provisioner().map(|provisioner| provisioner.source.files()).unwrap_or_default();
        [of_source, self.certificate.trust_anchor_files.clone()].concat()
    }

    fn installed(&self) -> Option<CertificateBundle> {
        let files = self.files.installed();
        let mut last_read = self.last_read.borrow_mut();
        if !last_read.as_ref().is_some_and(|(known, _)| *known == files) {
            let bundle = certificates::read_installed(&files, &self.files.format);
            *last_read = bundle.map(|bundle| (files, bundle));
        }
        last_read.as_ref().map(|(_, bundle)| bundle.clone())
    }

    fn last_good(&self) -> Option<CertificateBundle> {
        let kept = InstalledStores { truststore: self.files.installed().truststore, ..self.files.last_good() };
        certificates::read_installed(&kept, &self.files.format)
    }

    fn ca_expiry(&self, installed: &CertificateBundle, now: SystemTime) -> Option<HealthCondition> {
        let source = node::certificate_source(&self.inputs, &self.certificate);
        let roots = source.map(|source| source.client_roots()).unwrap_or_default();
        certificates::ca_expiry(installed, &roots, CaLocation::of(&self.certificate), now)
    }

    fn fetch_task(&self) -> Result<SourceTask<CertificateBundle>, RenewalError> {
        let provisioner = self.provisioner_with_ca()?;
        Ok(blocking_task(move || Ok(provisioner.fetch(SystemTime::now())?)))
    }

    fn fetch_anchors_task(&self) -> Result<SourceTask<Option<Vec<Certificate>>>, RenewalError> {
        let provisioner = self.provisioner_with_ca()?;
        Ok(blocking_task(move || Ok(provisioner.fetch_trust_anchors(SystemTime::now())?)))
    }

    fn refresh_anchors_task(&self) -> Result<SourceTask<()>, RenewalError> {
        let provisioner = self.provisioner_with_ca()?;
        Ok(blocking_task(move || Ok(provisioner.source.refresh_anchors()?)))
    }

    fn check(&self, candidate: &CertificateBundle, in_use: Option<&CertificateBundle>) -> Result<(), RenewalError> {
        let now = SystemTime::now();
        check_refusals(&self.provisioner()?.preflight(candidate, now))?;
        let in_use = in_use.filter(|_| self.inputs.cluster.reload == ReloadSetting::AdminApi);
        let Some(in_use) = in_use else { return Ok(()) };
        refuse(change_refusals(&self.properties, &self.node_listeners, in_use, candidate, now))
    }

    fn install(&self, part: StoreRole, wanted: &CertificateBundle, keep: bool) -> Result<(), RenewalError> {
        let installed = self.files.installed();
        let mut steps = Vec::new();
        if keep {
            steps.extend(certificates::copy_step(part, &installed, self.files.backup_path(part)));
        }
        let all = self.files.install_steps(wanted, &installed)?;
        match certificates::read_installed(&installed, &self.files.format) {
            Some(_) => steps.extend(certificates::steps_for_store(part, &self.files.format, all)),
            // If one store is missing, both are written.
            None => steps.extend(all),
        }
        apply(&steps)
    }

    fn roll_back(&self, part: StoreRole) -> Result<(), RenewalError> {
        let step = certificates::copy_step(part, &self.files.last_good(), self.files.path(part));
        let message = format!("{} is missing", self.files.backup_path(part).display());
        apply(&[step.ok_or_else(|| RenewalError::new(Reason::StoreBackupMissing, message))?])
    }
}

impl AttachedStores {
    /// The stores of one certificate. Their present content counts as installed if it passes the checks: a running
    /// Kafka has loaded it, or can reload it.
    pub(crate) fn new(
        properties: PathBuf,
        kafka_version: Option<KafkaVersion>,
        certificate: &AttachedCertificate,
        schedule: RenewalSchedule,
    ) -> Self {
        let profile = CertificateProfile {
            name: certificate.name.clone(),
            listeners: certificate.listeners.clone(),
            source: "Kafka's store files".to_owned(),
            schedule,
            issuance: LeafIssuance::External,
            is_managed: false,
        };
        let (loaded, former_leaves) = (RefCell::default(), RefCell::default());
        let stores = Self { properties, kafka_version, profile, loaded, former_leaves };
        if let Ok(found) = stores.read_bundle() {
            // Kafka may present this leaf even if it has expired.
            stores.remember_leaf(&found);
            let is_good = stores.check(&found, None).is_ok();
            stores.loaded.replace(is_good.then_some(found));
        }
        stores
    }

    fn remember_leaf(&self, found: &CertificateBundle) {
        let mut former = self.former_leaves.borrow_mut();
        let leaf = StoreFingerprint::of_leaf(found.leaf());
        former.retain(|one| *one != leaf);
        former.push(leaf);
        let excess = former.len().saturating_sub(MAX_FORMER_LEAVES);
        former.drain(..excess);
    }

    /// Reads the node again, with the present state of this certificate.
    fn read(&self) -> Result<(AttachedNode, AttachedCertificate), RenewalError> {
        let mut attached = read_node(&self.properties, self.kafka_version)?;
        let index = attached.certificates.iter().position(|one| one.name == self.profile.name).ok_or_else(|| {
            let message = format!("{} configures no stores for {}", self.properties.display(), self.profile.name);
            RenewalError::new(Reason::StoreNotConfigured, message)
        })?;
        let certificate = attached.certificates.swap_remove(index);
        Ok((attached, certificate))
    }

    /// Key, chain and trust anchors, or the first finding that prevents reading them.
    fn read_bundle(&self) -> Result<CertificateBundle, RenewalError> {
        let (_, certificate) = self.read()?;
        certificate.bundle().ok_or_else(|| match certificate.findings.into_iter().next() {
            Some(finding) => finding.into(),
            None => {
                let message = format!("the key of {} cannot be read", self.profile.name);
                RenewalError::new(Reason::StoreKeyUnreadable, message)
            }
        })
    }
}

impl CertificateStores for AttachedStores {
    fn profile(&self) -> &CertificateProfile {
        &self.profile
    }

    fn source_files(&self) -> Vec<PathBuf> {
        let of_certificate = self.read().map(|(_, certificate)| certificate.files).unwrap_or_default();
        std::iter::once(self.properties.clone()).chain(of_certificate).collect()
    }

    fn installed(&self) -> Option<CertificateBundle> {
        self.loaded.borrow().clone()
    }

    fn former_leaves(&self) -> Vec<StoreFingerprint> {
        self.former_leaves.borrow().clone()
    }

    fn fetch_task(&self) -> Result<SourceTask<CertificateBundle>, RenewalError> {
        let found = self.read_bundle();
        Ok(blocking_task(move || found))
    }

    fn check(&self, candidate: &CertificateBundle, in_use: Option<&CertificateBundle>) -> Result<(), RenewalError> {
        let now = SystemTime::now();
        let (attached, certificate) = self.read()?;
        let requirements = attached.requirements(&certificate, in_use.map(CertificateBundle::leaf));
        check_refusals(&certificates::preflight(candidate, &requirements, now))?;
        let Some(in_use) = in_use else { return Ok(()) };
        let listeners = attached.node.tls_listeners(&certificate.listeners);
        refuse(change_refusals(&attached.properties, listeners, in_use, candidate, now))
    }

    fn install(&self, _part: StoreRole, wanted: &CertificateBundle, _keep: bool) -> Result<(), RenewalError> {
        let present = self.read_bundle()?;
        if !present.has_same_key_and_chain(wanted) || present.anchors() != wanted.anchors() {
            let message = format!("the stores of {} have changed since they were checked", self.profile.name);
            return Err(RenewalError::new(Reason::StoresChanging, message));
        }
        self.remember_leaf(&present);
        self.loaded.replace(Some(present));
        Ok(())
    }
}

/// Runs a task on a blocking thread: a source may wait for a lock or for a response, and generating an RSA key takes
/// seconds.
pub(super) fn blocking_task<T: Send + 'static>(
    task: impl FnOnce() -> Result<T, RenewalError> + Send + 'static,
) -> SourceTask<T> {
    let ended = |_| RenewalError::new(Reason::FetchFailed, "the task that reads the source exited unexpectedly");
    Box::pin(async move { tokio::task::spawn_blocking(task).await.map_err(ended)? })
}

fn apply(steps: &[DiskStep]) -> Result<(), RenewalError> {
    disk::apply(steps).map_err(|error| RenewalError::new(error.reason(), error_chain(&error)))
}

fn check_refusals(findings: &[Finding]) -> Result<(), RenewalError> {
    let refusals = findings.iter().filter(|finding| finding.is_refusal());
    refuse(refusals.map(|finding| RenewalError::new(finding.reason, &finding.message)))
}

/// Fails if there are refusals: with the messages of all, and the reason of the first.
fn refuse(refusals: impl IntoIterator<Item = impl Into<RenewalError>>) -> Result<(), RenewalError> {
    let joined = refusals.into_iter().map(Into::into).reduce(|first: RenewalError, next: RenewalError| {
        RenewalError::new(first.reason, format!("{}; {}", first.message, next.message))
    });
    joined.map_or(Ok(()), Err)
}
