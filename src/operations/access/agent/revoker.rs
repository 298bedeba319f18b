//! Keeps the engine's list of revoked certificates up to date with the mounted files and with orders.
//!
//! This file does I/O.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};

use crate::agent::SidecarContext;
use crate::base::reporting::{BoundedText, HealthCondition, rfc3339};
use crate::base::{Finding, HasReason, Reason, ReportedError, disk, error_chain};
use crate::certificates::CertificateBundle;
use crate::clients::{EngineClients, PresentedCertificate};
use crate::node;
use crate::node::NodeInputs;
use crate::operations::access::agent::engine_files;
use crate::operations::access::node_files;
use crate::operations::access::node_files::{InstalledBundles, RevocationFiles};
use crate::operations::access::node_revocations::{NodeRevocations, prevents_start};
use crate::operations::access::revocation_report::{NodeCertificate, RevocationReport};
use crate::pki::{Certificate, Fingerprint};
use crate::quorum::ListenerState;
use crate::state::{Revocation, RevocationList};

pub(super) struct Revoker {
    context: Rc<SidecarContext>,
    inputs: Rc<NodeInputs>,
    settings: PathBuf,
    files: RevocationFiles,
    bundles: InstalledBundles,
    revocations: NodeRevocations,
    /// What the last refresh has used, and its time.
    refreshed: Option<(SourceVersions, Instant)>,
    problems: Vec<Finding>,
    /// The node's own certificates that are revoked.
    spared: Vec<PresentedCertificate>,
    /// The fingerprint of the file for the engine, or why that is outdated.
    pub(super) written: Result<Fingerprint, ReportedError>,
    pub(super) certificate_count: usize,
}

/// Changes whenever the list for the engine may have to.
#[derive(PartialEq)]
struct SourceVersions {
    /// The inode, the size and the time of each file.
    files: Vec<Option<(u64, u64, SystemTime)>>,
    /// The node's leaves and trust anchors.
    certificates: Vec<Fingerprint>,
}

/// Entries end and CRLs become stale although no file changes.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

impl Revoker {
    pub(super) fn new(context: Rc<SidecarContext>, inputs: Rc<NodeInputs>, settings: PathBuf) -> Self {
        let revocations = node_files::read_saved_revocations(&inputs.run_folder).unwrap_or_else(|error| {
            context.publisher.publish_warning(error.reason(), &error_chain(&error));
            NodeRevocations::default()
        });
        Self {
            files: RevocationFiles::new(&settings, &inputs.cluster, &inputs.node),
            context,
            inputs,
            settings,
            bundles: InstalledBundles::new(),
            revocations,
            refreshed: None,
            problems: Vec::new(),
            spared: Vec::new(),
            written: Err(ReportedError::retryable(
                Reason::RevocationNotInForce,
                "the revocation list has not been written yet",
            )),
            certificate_count: 0,
        }
    }

    /// Reads the sources again if one has changed. Returns whether it did.
    pub(super) fn refresh_if_due(&mut self) -> bool {
        let versions = self.versions();
        if self.refreshed.as_ref().is_some_and(|(known, at)| *known == versions && at.elapsed() < REFRESH_INTERVAL) {
            return false;
        }
        self.refreshed = Some((versions, Instant::now()));
        // The settings loop reports settings that are invalid.
        if let Ok(cluster) = node::read_cluster(&self.settings) {
            self.files = RevocationFiles::new(&self.settings, &cluster, &self.inputs.node);
        }
        self.read_bundles();
        let mut sources = self.files.read(&self.bundles);
        let started_with = RevocationFiles::new(&self.settings, &self.inputs.cluster, &self.inputs.node);
        for path in self.files.crls.keys().filter(|path| !started_with.crls.contains_key(*path) && !path.exists()) {
            let unmounted = ReportedError::new(
                Reason::CrlIgnored,
                "the file is missing from this pod; it may be mounted after a restart",
            );
            sources.crls.insert(path.display().to_string(), Err(unmounted));
        }
        let before = self.revocations.clone();
        let update = self.revocations.update(sources, SystemTime::now());
        update.changes.iter().for_each(log_change);
        self.log_new_crls(&before);
        self.problems = update.problems;
        self.write(before != self.revocations);
        true
    }

    /// Applies an order.
    pub(super) fn change(&mut self, changes: &RevocationList) -> Result<(), ReportedError> {
        let now = SystemTime::now();
        let applied = self.revocations.list.merge(&changes.as_of(now), now)?;
        applied.iter().for_each(log_change);
        self.read_bundles();
        self.write(!applied.is_empty());
        Ok(())
    }

    pub(super) fn report(&self) -> RevocationReport {
        let engine = engine_files::read_revocations(&self.inputs.run_folder);
        let own = node_files::node_certificates(&self.bundles);
        RevocationReport::new(&self.revocations, own, self.written.clone(), engine, SystemTime::now())
    }

    pub(super) fn clients(&self) -> Result<EngineClients, ReportedError> {
        let leaves = self.bundles.values().map(|bundle| PresentedCertificate::of(bundle.leaf()));
        engine_files::read_clients(&self.inputs.run_folder, leaves.collect())
    }

    /// `checks_engine` is false right after a change, which the engine cannot have loaded yet.
    pub(super) fn conditions(&self, checks_engine: bool) -> Vec<HealthCondition> {
        let now = SystemTime::now();
        let of_problem = |problem: &Finding| {
            if prevents_start(problem.reason) {
                let message = format!("this pod would fail to restart: {}", problem.message);
                return HealthCondition::new(problem.reason, &message, now, now);
            }
            if problem.reason == Reason::RevocationsNotStored {
                let remedy = Some(BoundedText::new("kubectl kraftlet revoke --restore"));
                return HealthCondition { remedy, ..HealthCondition::new(problem.reason, &problem.message, now, now) };
            }
            HealthCondition::without_deadline(problem.reason, &problem.message, now)
        };
        let mut conditions = Vec::from_iter(self.problems.iter().map(of_problem));
        if let Some(own) = self.spared.first() {
            let problem = format!("serial {} of {} is revoked, and this node uses it", own.serial, own.issuer);
            let message = format!("{problem}; the node accepts this certificate until it is replaced");
            conditions.push(HealthCondition::without_deadline(Reason::NodeCertificateRevoked, &message, now));
        }
        let gap = if checks_engine && self.certificate_count > 0 { self.report().gap } else { None };
        // A Kafka that is down serves nothing, and reads the list when it starts.
        if let Some(gap) = gap.filter(|gap| gap.reason != Reason::EngineReportMissing || self.kafka_responds()) {
            conditions.push(HealthCondition::without_deadline(Reason::RevocationNotInForce, gap.message.as_str(), now));
        }
        conditions
    }

    fn kafka_responds(&self) -> bool {
        let observed = *self.context.state.own_listener.borrow();
        observed.is_some_and(|listener| matches!(listener.state, ListenerState::HasMetadata | ListenerState::Open))
    }

    /// A keystore that cannot be read keeps its earlier content. The renewal loop reports it.
    fn read_bundles(&mut self) {
        for stores in &self.context.certificate_stores {
            if let Some(bundle) = stores.installed() {
                self.bundles.insert(stores.profile().name.clone(), bundle);
            }
        }
    }

    fn write(&mut self, has_changed: bool) {
        let own = NodeCertificate::all_in_chains(&node_files::node_certificates(&self.bundles));
        let for_engine = self.revocations.engine_list(&own, SystemTime::now());
        let text = for_engine.render();
        let fingerprint = Fingerprint::of(text.as_bytes());
        self.certificate_count = for_engine.certificate_count();
        self.spared = for_engine.spared;
        let leaves = self.bundles.values().map(CertificateBundle::leaf);
        let revoked = leaves.filter(|leaf| self.spared.contains(&PresentedCertificate::of(leaf)));
        self.context.state.revoked_leaves.send_replace(revoked.map(Certificate::fingerprint).collect());
        if has_changed || self.written != Ok(fingerprint) {
            let result = disk::apply(&node_files::revocation_steps(&self.inputs.run_folder, &self.revocations, text));
            self.written =
                result.map(|()| fingerprint).map_err(|error| ReportedError::new(error.reason(), error_chain(&error)));
        }
    }

    fn versions(&self) -> SourceVersions {
        let version = |path: &Path| {
            let metadata = path.metadata().ok()?;
            Some((metadata.ino(), metadata.len(), metadata.modified().ok()?))
        };
        let paths = std::iter::once(&self.settings).chain(&self.files.lists).chain(self.files.crls.keys());
        let mut certificates = Vec::new();
        for certificate in &self.context.publisher.latest().certificates {
            certificates.extend(certificate.installed.as_ref().map(|leaf| leaf.fingerprint));
            certificates.extend(certificate.trust.anchors.iter().map(|anchor| anchor.fingerprint));
        }
        SourceVersions { files: paths.map(|path| version(path)).collect(), certificates }
    }

    fn log_new_crls(&self, before: &NodeRevocations) {
        for (path, crls) in self.revocations.crls.iter().filter(|(path, crls)| before.crls.get(*path) != Some(crls)) {
            let count: usize = crls.iter().map(|crl| crl.serials.len()).sum();
            self.context.publisher.publish_info(Reason::CrlLoaded, &format!("{path} revokes {count} serial numbers"));
        }
    }
}

/// Only in the log: every pod can read the events of the status.
fn log_change(entry: &Revocation) {
    let (reason, verb) = entry.audit_reason();
    let (user, at) = (&entry.changed_by, rfc3339(entry.changed_at));
    tracing::info!(reason = reason.name(), "{user} has {verb} {entry} at {at:.0}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::{SnapshotPublisher, testing};
    use crate::clients::testing::certificate;
    use crate::health::testing::full_snapshot;
    use crate::quorum::OwnListenerObservation;

    /// No engine reports in its run folder.
    fn revoker_in(run_folder: &Path) -> Revoker {
        let (publisher, _) = SnapshotPublisher::new(full_snapshot());
        let context = testing::context(publisher, &testing::memory_stores([]));
        let mut inputs =
            testing::node_inputs("kafka-0", "{statefulSet: kafka, roles: [broker, controller], replicas: 3}", "");
        inputs.run_folder = run_folder.to_owned();
        Revoker::new(Rc::new(context), Rc::new(inputs), run_folder.join("cluster.yaml"))
    }

    fn revoke(revoker: &mut Revoker, revoked: &PresentedCertificate) {
        let now = SystemTime::now();
        let mut entry = Revocation::of(revoked, now, &BoundedText::new("ann"));
        entry.not_after = now + Duration::from_hours(1);
        revoker.change(&RevocationList::from(vec![entry])).unwrap();
    }

    #[test]
    fn silent_engine_is_a_condition_while_kafka_responds() {
        let folder = tempfile::tempdir().unwrap();
        let mut revoker = revoker_in(folder.path());
        revoke(&mut revoker, &certificate("CN=shop", "1a"));
        for (state, want) in [
            (ListenerState::Unknown, false),
            (ListenerState::Closed, false),
            (ListenerState::Open, true),
            (ListenerState::HasMetadata, true),
        ] {
            let observed = OwnListenerObservation { at: SystemTime::now(), state };
            revoker.context.state.own_listener.send_replace(Some(observed));
            let is_reported = revoker.conditions(true).iter().any(|one| one.reason == Reason::RevocationNotInForce);
            assert_eq!(is_reported, want, "{state:?}");
        }
    }

    #[test]
    fn renewal_loops_learn_of_a_revoked_leaf() {
        let folder = tempfile::tempdir().unwrap();
        let mut revoker = revoker_in(folder.path());
        revoke(&mut revoker, &certificate("CN=shop", "1a"));
        assert!(revoker.context.state.revoked_leaves.borrow().is_empty());
        let leaf = revoker.bundles["node"].leaf().clone();
        revoke(&mut revoker, &PresentedCertificate::of(&leaf));
        assert_eq!(*revoker.context.state.revoked_leaves.borrow(), [leaf.fingerprint()]);
    }
}
