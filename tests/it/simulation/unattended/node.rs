//! One agent: the product's renewal, CA rotation and metrics, with a Kafka that loads each store at once.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

use kraftlet::base::Reason;
use kraftlet::base::reporting::{BoundedText, HealthCondition};
use kraftlet::certificates::{
    AnchorFingerprints, CaLocation, CaRotationObservation, CaRotationPeer, CaRotationStep, FetchedContent,
    LeafIdentity, LeafIssuance, NodeJitter, PeerTrustReport, PlannedTruststore, RemovalOrderState, RenewalAction,
    RenewalError, RenewalEvent, RenewalPolicy, RenewalSchedule, RenewalState, RenewalTask, RollbackSupport, StoreRole,
    TaskResult,
};
use kraftlet::cluster::ReloadSetting;
use kraftlet::health::{AnchorSnapshot, CertificateSnapshot, InstalledLeaf, Snapshot};
use kraftlet::pki::{Certificate, RenewPoint};
use kraftlet::{certificates, health};

use super::day;
use super::source::IssuedBundle;

pub(super) struct SimulatedAgent {
    pub installed: IssuedBundle,
    /// How many CAs it has removed before they expired.
    pub early_removals: usize,
    fetched: Option<IssuedBundle>,
    /// What the source has last named.
    known_anchors: Vec<Certificate>,
    policy: RenewalPolicy,
    state: RenewalState,
    snapshot: Snapshot,
    metrics: String,
}

/// What an agent can reach.
pub(super) struct AgentSurroundings<'a> {
    /// It returns `None` if the source fails.
    pub fetch: &'a mut dyn FnMut(SystemTime) -> Option<IssuedBundle>,
    /// `None` if the source names its CA only together with a leaf, as cert-manager does.
    pub source_anchors: Option<&'a [Certificate]>,
    pub peers: &'a [CaRotationPeer],
}

/// Each has a peer to wait for. promtool's time grows with their number.
pub(super) const NODES: usize = 2;

/// An agent acts at most this often. Its retries within minutes would only cost time.
const TICK: Duration = Duration::from_hours(3);

impl SimulatedAgent {
    pub(super) fn new(cluster_id: &str, rank: usize, issuance: LeafIssuance, installed: IssuedBundle) -> Self {
        let name = rank.to_string();
        let policy = RenewalPolicy {
            schedule: RenewalSchedule::new(RenewPoint::from_percent(66).unwrap(), cluster_id, &name, rank, NODES),
            jitter: NodeJitter::from_names(&[cluster_id, &name]),
            issuance,
            rollback: RollbackSupport::Possible,
        };
        let example = health::parse_status(include_bytes!("../../../fixtures/status.json")).unwrap();
        let snapshot =
            Snapshot { channels: example.channels[..1].to_vec(), ..Snapshot::new(example.node, example.agent) };
        let state = RenewalState::new(Some(identity(&installed)), None);
        let known_anchors = installed.bundle.anchors().to_vec();
        Self {
            known_anchors,
            installed,
            early_removals: 0,
            fetched: None,
            policy,
            state,
            snapshot,
            metrics: String::new(),
        }
    }

    pub(super) fn run_day(&mut self, number: u32, has_new_files: bool, world: &mut AgentSurroundings<'_>) {
        let mut now = day(number);
        if let Some(anchors) = world.source_anchors {
            self.known_anchors = anchors.to_vec();
        }
        let mut events = VecDeque::new();
        if self.state.removal_order != RemovalOrderState::None {
            let old_cas = certificates::old_cas(self.installed.bundle.anchors(), &self.known_anchors);
            self.handle([RenewalEvent::OldCasFound(old_cas)], world, now);
        }
        let step = self.rotation_step(world, now);
        if self.truststore_after(&step) != self.state.planned_truststore {
            events.push_back(RenewalEvent::TruststorePlanned(self.truststore_after(&step)));
        }
        let event = match step {
            _ if has_new_files => RenewalEvent::SourceChanged,
            CaRotationStep::InstallTrust(_) | CaRotationStep::RemoveAnchors(_) => RenewalEvent::TruststoreDue,
            CaRotationStep::FetchLeaf => RenewalEvent::SourceChanged,
            CaRotationStep::Settled | CaRotationStep::InstallLeaf | CaRotationStep::Wait(_) => RenewalEvent::Tick,
        };
        events.push_back(event);
        now = self.handle(events, world, now);
        while now < day(number + 1) {
            now = self.handle([RenewalEvent::Tick], world, now);
        }
    }

    /// Whether this agent lacks the CA of the leaf that a peer presents, or waits to install.
    pub(super) fn doubts(&self, peer: &Self) -> bool {
        peer.fetched.iter().chain([&peer.installed]).any(|leaf| !self.installed.bundle.anchors().contains(&leaf.anchor))
    }

    pub(super) fn ask_source(&mut self, world: &mut AgentSurroundings<'_>, now: SystemTime) {
        self.handle([RenewalEvent::PeerHasOtherCa], world, now);
    }

    pub(super) fn order_removal(&mut self, world: &mut AgentSurroundings<'_>, now: SystemTime) {
        self.handle([RenewalEvent::RemovalOrdered], world, now);
    }

    pub(super) fn as_peer(&self) -> CaRotationPeer {
        let leaves = vec![issuers(&self.installed)];
        let trusted: AnchorFingerprints =
            self.installed.bundle.anchors().iter().map(Certificate::fingerprint).collect();
        let report = Some(PeerTrustReport { installed: trusted.clone(), trusted, leaves: leaves.clone() });
        CaRotationPeer { name: String::new(), report, accepts_leaf: false, presented_leaves: leaves }
    }

    /// They are rendered again only if the snapshot has changed.
    pub(super) fn metrics(&mut self, client_roots: &[Certificate], location: CaLocation, now: SystemTime) -> &str {
        let bundle = &self.installed.bundle;
        let not_after = bundle.leaf().not_after();
        let mut certificate = CertificateSnapshot::new(BoundedText::new("node"), day(0));
        certificate.installed = Some(InstalledLeaf::new(bundle.leaf(), None));
        certificate.trust.anchors = bundle.anchors().iter().map(AnchorSnapshot::new).collect();
        certificate.attempts = self.state.failures;
        let mut conditions = Vec::from_iter(certificates::ca_expiry(bundle, client_roots, location, now));
        conditions.extend(self.state.open_error().map(|error| HealthCondition::new(error.reason, "", now, not_after)));
        if self.snapshot.certificates.first() != Some(&certificate) || self.snapshot.conditions != conditions {
            self.snapshot.certificates = vec![certificate];
            self.snapshot.conditions = conditions;
            self.snapshot.channels[0].leaf.as_mut().unwrap().not_after = Some(not_after);
            self.metrics = health::render_metrics(&self.snapshot, now, None, health::probe_durations());
        }
        &self.metrics
    }

    /// Returns the time of the next tick.
    fn handle(
        &mut self,
        events: impl Into<VecDeque<RenewalEvent>>,
        world: &mut AgentSurroundings<'_>,
        now: SystemTime,
    ) -> SystemTime {
        let mut events = events.into();
        let mut next_at = now + TICK;
        while let Some(event) = events.pop_front() {
            let (state, action) = certificates::step_renewal(&self.policy, self.state.clone(), event, now);
            self.state = state;
            match action {
                RenewalAction::Wait { until } => next_at = until.max(now + TICK),
                RenewalAction::Run { number, task, .. } => {
                    if task == RenewalTask::CheckPeers {
                        let truststore = self.truststore_after(&self.rotation_step(world, now));
                        events.push_back(RenewalEvent::TruststorePlanned(truststore));
                    }
                    events.push_back(RenewalEvent::TaskEnded(number, self.execute(task, world, now)));
                }
            }
        }
        next_at
    }

    fn execute(&mut self, task: RenewalTask, world: &mut AgentSurroundings<'_>, now: SystemTime) -> TaskResult {
        let mut anchors = self.installed.bundle.anchors().to_vec();
        match task {
            RenewalTask::Fetch => return self.fetch(world, now),
            RenewalTask::Preflight => return TaskResult::Passed,
            RenewalTask::CheckPeers => return self.rotation_step(world, now).task_result(),
            RenewalTask::Reload(_) => return TaskResult::Reloaded,
            RenewalTask::Verify(_) => return TaskResult::Verified,
            RenewalTask::RefreshTrust => unreachable!("no refresh is ordered"),
            RenewalTask::RollBack(_) => unreachable!("no handshake fails"),
            RenewalTask::Install(StoreRole::Keystore) => self.installed = self.fetched.take().unwrap(),
            RenewalTask::Install(StoreRole::Truststore) => match &self.state.planned_truststore {
                PlannedTruststore::Anchors(planned) => {
                    self.early_removals +=
                        anchors.iter().filter(|ca| !planned.contains(ca) && now < ca.not_after()).count();
                    anchors.clone_from(planned);
                }
                PlannedTruststore::Unchanged => return TaskResult::NothingToInstall,
            },
        }
        self.installed.bundle = self.installed.bundle.with_anchors(anchors);
        TaskResult::Installed
    }

    fn fetch(&mut self, world: &mut AgentSurroundings<'_>, now: SystemTime) -> TaskResult {
        let Some(fetched) = (world.fetch)(now) else {
            return TaskResult::Failed(RenewalError::new(Reason::FetchFailed, "simulated"));
        };
        self.known_anchors = fetched.bundle.anchors().to_vec();
        let leaf = identity(&fetched);
        if leaf == identity(&self.installed) {
            return TaskResult::Fetched { leaf, content: FetchedContent::Unchanged };
        }
        self.fetched = Some(fetched);
        TaskResult::Fetched { leaf, content: FetchedContent::New }
    }

    fn truststore_after(&self, step: &CaRotationStep) -> PlannedTruststore {
        step.truststore(self.installed.bundle.anchors(), &self.known_anchors)
    }

    fn rotation_step(&self, world: &AgentSurroundings<'_>, now: SystemTime) -> CaRotationStep {
        let observation = CaRotationObservation {
            reload: ReloadSetting::Engine,
            installed_anchors: self
                .installed
                .bundle
                .anchors()
                .iter()
                .map(|ca| (ca.fingerprint(), ca.not_after()))
                .collect(),
            source_anchors: self.known_anchors.iter().map(Certificate::fingerprint).collect(),
            installed_leaf: Some(issuers(&self.installed)),
            fetched_leaf: self.fetched.as_ref().map(issuers),
            peers: world.peers.to_vec(),
            verifies_clients: true,
            forgotten_anchors: self.state.removal_order.forgotten_anchors(),
        };
        certificates::next_rotation_step(&observation, now)
    }
}

fn identity(issued: &IssuedBundle) -> LeafIdentity {
    LeafIdentity { fingerprint: issued.bundle.leaf().fingerprint(), validity: issued.bundle.leaf().validity() }
}

fn issuers(issued: &IssuedBundle) -> AnchorFingerprints {
    [issued.anchor.fingerprint()].into()
}
