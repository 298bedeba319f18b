//! A CA rotation for one certificate of one node: observes the installed trust anchors, the source and the peers,
//! and plans the next step. The plan goes to the state machine of the renewal as events, and nothing is installed here.
//!
//! This file does I/O.

use std::cell::Cell;
use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep_until, timeout};

use crate::agent::{SidecarContext, agent_tls_client, peer_agent};
use crate::base::reporting::{BoundedText, HealthCondition};
use crate::base::{Reason, error_chain};
use crate::certificates::{
    AnchorFingerprints, CaRotationObservation, CaRotationPeer, CaRotationStep, CertificateBundle, PeerTrustReport,
    PlannedTruststore, RefreshOrderState, RemovalOrderState, RenewalError, RenewalEvent, RenewalState, RenewalTask,
};
use crate::cluster::{Cluster, ClusterNode, host_port};
use crate::health::PeerCertificate;
use crate::kafka::{Endpoint, EndpointTls};
use crate::node::peer_tls_client;
use crate::pki::{Certificate, TlsClient};
use crate::program::run_concurrently;
use crate::reload::PeerProbe;
use crate::sidecar::tls::renewal_executor::{RenewalExecutor, TaskOutput};
use crate::{agent_api, certificates, reload};

/// How often peers are observed while a CA rotation is in progress.
const ACTIVE_INTERVAL: Duration = Duration::from_secs(2);

/// For all peers, which are observed concurrently.
const OBSERVE_TIMEOUT: Duration = Duration::from_secs(3);

/// How often the files are read while there is nothing to do.
const IDLE_INTERVAL: Duration = Duration::from_secs(30);

/// How often the renewal loop is notified that the leaf has to be replaced. It fetches within ten minutes and retries
/// by itself, and each further event may cause another fetch at once.
const LEAF_REQUEST_INTERVAL: Duration = Duration::from_secs(15 * 60);

pub(crate) struct RotationPlanner {
    next_at: Cell<Instant>,
    /// The earliest time for the next request to replace the leaf.
    leaf_request_at: Cell<Instant>,
}

/// What a step is planned from.
struct ObservedStores {
    installed: CertificateBundle,
    source: Vec<Certificate>,
}

impl RotationPlanner {
    pub(crate) fn start() -> Self {
        Self { next_at: Instant::now().into(), leaf_request_at: Instant::now().into() }
    }

    /// Plans at once, because the source or the installed stores have changed.
    pub(crate) fn plan_now(&self) {
        self.next_at.set(Instant::now());
    }

    /// Waits until a plan has events for the state machine. The loop cancels this at every other event but a `Tick`,
    /// which changes nothing that a plan reads from `state`.
    pub(crate) async fn next_events(&self, executor: &RenewalExecutor, state: &RenewalState) -> Vec<RenewalEvent> {
        loop {
            sleep_until(self.next_at.get()).await;
            let events = self.plan(executor, state).await;
            if !events.is_empty() {
                return events;
            }
        }
    }

    async fn plan(&self, executor: &RenewalExecutor, state: &RenewalState) -> Vec<RenewalEvent> {
        let has_removal = state.removal_order != RemovalOrderState::None;
        let mut events = Vec::new();
        let step = match executor.observe_stores().await {
            Ok(Some(stores)) => {
                let old_cas = certificates::old_cas(stores.installed.anchors(), &stores.source);
                if state.removal_order == RemovalOrderState::Given {
                    // The order gets its CAs at once, because the source may change again while peers are observed.
                    // `next_at` stays, so the next plan follows immediately.
                    return vec![RenewalEvent::OldCasFound(old_cas)];
                }
                let order = state.removal_order.narrowed(&old_cas);
                if order != state.removal_order {
                    events.push(RenewalEvent::OldCasFound(old_cas));
                }

                let step = executor.plan_rotation_step(&stores, order.forgotten_anchors()).await;
                let truststore = step.as_ref().ok().map(|step| stores.truststore_after(step));
                let changed = truststore.filter(|truststore| *truststore != state.planned_truststore);
                events.extend(changed.map(RenewalEvent::TruststorePlanned));
                step
            }
            Ok(None) if has_removal => {
                Err(RenewalError::new(Reason::StoreMissing, "the installed CAs or the source's CAs are unknown"))
            }
            Ok(None) => Ok(CaRotationStep::Settled),
            Err(error) => Err(error),
        };

        events.extend(self.schedule(&executor.context, step.as_ref().ok()));
        if state.refresh_order == RefreshOrderState::Fetched || has_removal && step.is_err() {
            events.push(RenewalEvent::PlannedForOrder(step.map(|_| ())));
        }
        events
    }

    /// Sets the time of the next plan, and returns the event that starts the `step`.
    fn schedule(&self, context: &SidecarContext, step: Option<&CaRotationStep>) -> Option<RenewalEvent> {
        self.next_at.set(Instant::now() + ACTIVE_INTERVAL.max(min_observe_interval(context)));
        // An error of the source is reported by the fetch.
        match step? {
            CaRotationStep::InstallTrust(_) | CaRotationStep::RemoveAnchors(_) => Some(RenewalEvent::TruststoreDue),
            CaRotationStep::FetchLeaf if self.leaf_request_at.get() <= Instant::now() => {
                self.leaf_request_at.set(Instant::now() + LEAF_REQUEST_INTERVAL);
                Some(RenewalEvent::SourceChanged)
            }
            CaRotationStep::Settled => {
                self.next_at.set(Instant::now() + IDLE_INTERVAL);
                None
            }
            CaRotationStep::FetchLeaf | CaRotationStep::InstallLeaf | CaRotationStep::Wait(_) => None,
        }
    }
}

impl ObservedStores {
    fn truststore_after(&self, step: &CaRotationStep) -> PlannedTruststore {
        step.truststore(self.installed.anchors(), &self.source)
    }
}

impl RenewalExecutor {
    /// The task `CheckPeers`. It needs no order, because no CA is removed while a fetched leaf waits.
    pub(crate) async fn check_peers(&self) -> Result<TaskOutput, RenewalError> {
        let Some(stores) = self.observe_stores().await? else {
            return Ok(CaRotationStep::Settled.task_result().into());
        };
        let step = self.plan_rotation_step(&stores, AnchorFingerprints::new()).await?;
        Ok(TaskOutput { result: step.task_result(), truststore: Some(stores.truststore_after(&step)) })
    }

    /// `None` if nothing can be planned: the node is attached, or the source's anchors or the stores are unknown.
    async fn observe_stores(&self) -> Result<Option<ObservedStores>, RenewalError> {
        let (time_limit, _) = RenewalTask::Fetch.timeout();
        let response = timeout(time_limit, self.stores.fetch_anchors_task()?).await;
        let Some(source) = response.map_err(|_| RenewalError::timed_out(RenewalTask::Fetch))?? else { return Ok(None) };
        Ok(self.stores.installed().map(|installed| ObservedStores { installed, source }))
    }

    /// Plans the next step, and publishes its stage.
    async fn plan_rotation_step(
        &self,
        ObservedStores { installed, source }: &ObservedStores,
        forgotten_anchors: AnchorFingerprints,
    ) -> Result<CaRotationStep, RenewalError> {
        let now = SystemTime::now();
        let combined = installed.with_anchors(installed.anchors().iter().chain(source).cloned());
        let issuers = |bundle: &CertificateBundle| {
            // The source may have had another CA when a leaf was fetched.
            let anchors = combined.anchors().iter().chain(bundle.anchors());
            certificates::verifying_anchors(bundle.leaf(), bundle.intermediates(), anchors, bundle.valid_time(now))
        };
        let mut situation = CaRotationObservation {
            reload: self.context.reload,
            installed_anchors: installed.anchors().iter().map(|one| (one.fingerprint(), one.not_after())).collect(),
            source_anchors: source.iter().map(Certificate::fingerprint).collect(),
            installed_leaf: installed.leaf().validity().is_valid_at(now).then(|| issuers(installed)),
            fetched_leaf: self.fetched.borrow().as_ref().map(issuers),
            peers: Vec::new(),
            verifies_clients: self.context.verifies_external_clients(&self.stores.profile().listeners),
            forgotten_anchors,
        };
        // No client needs an earlier certificate of a CA that stays.
        let renewed = installed.anchors().iter().filter(|old| source.iter().any(|kept| kept.is_same_ca(old)));
        situation.forgotten_anchors.extend(renewed.map(Certificate::fingerprint));
        let mut planned = certificates::next_rotation_step(&situation, now);
        let mut failed_query = None;
        let is_regular = |next| certificates::is_regular_renewal(situation.installed_leaf.as_ref(), next);
        let is_regular = situation.fetched_leaf.as_ref().is_none_or(is_regular);
        if matches!(planned, CaRotationStep::RemoveAnchors(_))
            || matches!(planned, CaRotationStep::InstallLeaf) && !is_regular
        {
            (situation.peers, failed_query) = self.observe_peers(&combined).await?;
            planned = certificates::next_rotation_step(&situation, now);
        }
        // A regular renewal is no CA rotation, and must not hide the stage of one that is in progress.
        if !(is_regular && planned == CaRotationStep::InstallLeaf) {
            self.publish_stage(&planned, failed_query.as_deref(), now);
        }
        Ok(planned)
    }

    /// Observes every node of the settings that uses this certificate, including this one: the reports of their agents,
    /// the leaves that their listeners present, and whether these accept the fetched leaf.
    ///
    /// `known` is the installed bundle with all trust anchors of the node and of its source. Also returns the first
    /// error of a query of an agent.
    async fn observe_peers(
        &self,
        known: &CertificateBundle,
    ) -> Result<(Vec<CaRotationPeer>, Option<String>), RenewalError> {
        let (context, name) = (&self.context, self.name());
        let Some(inputs) = &context.inputs else { return Ok((Vec::new(), None)) };
        // A public CA picks one of several issuers for each leaf, and no peer needs to trust it.
        if !inputs.cluster.uses_truststore(name) {
            return Ok((Vec::new(), None));
        }
        let fetched = self.fetched.borrow().clone();
        let presented = fetched.as_ref().unwrap_or(known).with_anchors(known.anchors().iter().cloned());
        let client = peer_tls_client(&presented)?;
        // An agent may present a leaf of the next CA, which is not in the installed truststore yet.
        let agents = match context.controllers().tls_listener() {
            Some(listener) if self.stores.profile().listeners.contains(listener) => Some(client.clone()),
            _ => agent_tls_client(context)?,
        };
        let deadline = Instant::now() + OBSERVE_TIMEOUT;
        let mut nodes = context.controllers().nodes.clone();
        nodes.retain(|node| inputs.cluster.certificates_of(node).iter().any(|one| one.name == name));
        let observations = nodes.iter().map(|node| {
            let endpoints = endpoints(&inputs.cluster, name, node, &client);
            let target = peer_agent(context, node, agents.as_ref());
            let (pod, name, known) = (node.pod.to_string(), name.to_owned(), known.clone());
            async move {
                let status = async {
                    let target = target.ok_or("the settings contain no valid address for its agent")?;
                    agent_api::fetch_peer_certificates(&target, deadline).await.map_err(|error| error_chain(&error))
                };
                let probes = async {
                    let mut all = Vec::new();
                    for endpoint in &endpoints {
                        all.push(reload::probe(endpoint, deadline).await);
                    }
                    all
                };
                let (status, probes) = tokio::join!(status, probes);
                let failure = status.as_ref().err().map(|cause| format!("{pod}: {cause}"));
                let report = status.ok().and_then(|status| trust_report(&status, &name));
                // A node without a listener for peers presents only the leaves that its agent reports.
                let presented_leaves = match (&report, endpoints.is_empty()) {
                    (Some(report), true) => report.leaves.clone(),
                    _ => presented_issuers(&probes, &known),
                };
                let accepts_leaf = !probes.is_empty() && probes.iter().all(|one| one.accepts_leaf);
                (CaRotationPeer { name: pod, report, accepts_leaf, presented_leaves }, failure)
            }
        });
        let (peers, failures): (Vec<_>, Vec<_>) = run_concurrently(nodes.len(), observations).await.into_iter().unzip();
        Ok((peers, failures.into_iter().flatten().next()))
    }

    /// Publishes the stage, logs a new one, and publishes a condition if a wait takes too long.
    fn publish_stage(&self, planned: &CaRotationStep, failed_query: Option<&str>, now: SystemTime) {
        let (stage, wait) = match planned {
            CaRotationStep::Settled => (Reason::TrustAnchorsCurrent, None),
            CaRotationStep::InstallTrust(_) => (Reason::NewCaInstalling, None),
            CaRotationStep::FetchLeaf | CaRotationStep::InstallLeaf => (Reason::LeafReplacing, None),
            CaRotationStep::RemoveAnchors(_) => (Reason::OldCaRemoving, None),
            CaRotationStep::Wait(wait) => (wait.error().reason, Some(wait)),
        };
        let (publisher, name) = (&self.context.publisher, self.name());
        let (mut is_new, mut waited) = (false, Duration::ZERO);
        publisher.update_certificate(name, |status| {
            if status.trust.stage != stage {
                status.trust.stage = stage.into();
                status.trust.since = now;
                is_new = true;
            }
            let peers = wait.iter().flat_map(|wait| &wait.not_ready_peers);
            status.trust.waits_for = peers.map(BoundedText::new).collect();
            waited = now.duration_since(status.trust.since).unwrap_or_default();
        });
        let state = wait.map_or_else(|| format!("CA rotation: {stage}"), |wait| wait.error().message);
        let cause = wait.and(failed_query).map(|cause| format!("; {cause}")).unwrap_or_default();
        let message = format!("certificate {name}: {state}{cause}");
        if is_new {
            publisher.publish_info(stage, &message);
        }
        let stalled = wait.filter(|wait| wait.is_stalled(waited)).map(|_| HealthCondition {
            remedy: Some(BoundedText::new("kraftlet status --all")),
            ..HealthCondition::new(stage, &message, now, now)
        });
        publisher.set_conditions(&format!("trust of {name}"), stalled);
    }
}

/// The minimum time between two observations of all peers. Every node observes all peers for each of its
/// certificates; this limits the load to 25 queries a second for each node.
fn min_observe_interval(context: &SidecarContext) -> Duration {
    let observations = context.certificate_stores.len() * context.controllers().nodes.len();
    Duration::from_millis(40).saturating_mul(u32::try_from(observations).unwrap_or(u32::MAX))
}

/// The endpoints of a node's listeners for peers that use this certificate.
fn endpoints(cluster: &Cluster, name: &str, node: &ClusterNode, client: &TlsClient) -> Vec<Endpoint> {
    let with_certificate = cluster.listeners_of(node).filter(|one| one.certificate.as_deref() == Some(name));
    let endpoint = |listener| {
        let (host, port) = cluster.address(node, listener).ok()?;
        let tls = EndpointTls::new(client.clone(), &host)?;
        Some(Endpoint { address: host_port(&host, port), tls: Some(tls), login: None })
    };
    with_certificate.filter(|one| one.is_for_controllers() || one.is_for_brokers()).filter_map(endpoint).collect()
}

fn trust_report(certificates: &[PeerCertificate], name: &str) -> Option<PeerTrustReport> {
    let certificate = certificates.iter().find(|one| one.name.as_str() == name)?;
    let installed = certificate.trust.anchors.iter().map(|anchor| anchor.fingerprint).collect();
    let trusted = certificate.trust.loaded_anchors.iter().copied().collect();
    // The agent reports the issuers only if all channels use the same leaf.
    let leaves = certificate.trust.needed_anchors.iter().map(|issuers| issuers.iter().copied().collect()).collect();
    Some(PeerTrustReport { installed, trusted, leaves })
}

/// For each presented leaf, the trust anchors that verify it; empty if a listener presented none.
fn presented_issuers(probes: &[PeerProbe], known: &CertificateBundle) -> Vec<AnchorFingerprints> {
    let issuers = |one: &PeerProbe| {
        let chain = one.presented.certificates().ok()?;
        let (leaf, intermediates) = chain.split_first()?;
        let at = leaf.not_before().max(known.leaf().not_before()).min(leaf.not_after());
        Some(certificates::verifying_anchors(leaf, intermediates, known.anchors(), at))
    };
    probes.iter().map(issuers).collect::<Option<Vec<AnchorFingerprints>>>().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use tokio::time::advance;

    use super::*;
    use crate::agent::testing::{MemoryStores, lasting_ca, memory_stores};
    use crate::agent::{CertificateStores, SnapshotPublisher, testing};
    use crate::health::testing::full_snapshot;
    use crate::pki::testing::{TestCertificate, days, leaf_params, now};

    struct PlannerWithoutOrders(RotationPlanner);

    impl PlannerWithoutOrders {
        async fn next_event(&self, executor: &RenewalExecutor) -> RenewalEvent {
            let [event] = self.0.next_events(executor, &RenewalState::default()).await.try_into().unwrap();
            event
        }
    }

    fn executor(stores: &Rc<MemoryStores>) -> RenewalExecutor {
        let (publisher, _) = SnapshotPublisher::new(full_snapshot());
        let context = Rc::new(testing::context(publisher, stores));
        RenewalExecutor::new(context, Rc::clone(stores) as Rc<dyn CertificateStores>)
    }

    /// A bundle whose leaf is valid for as long as its CA.
    fn lasting_bundle(ca: &TestCertificate, anchors: &[&TestCertificate]) -> CertificateBundle {
        let mut params = leaf_params("node", &["a"]);
        (params.not_before, params.not_after) = ((now() - days(9000)).into(), (now() + days(9000)).into());
        let leaf = ca.sign(params);
        let anchors = anchors.iter().map(|anchor| anchor.certificate.clone());
        CertificateBundle::new(leaf.private_key(), leaf.certificate, Vec::new(), anchors)
    }

    #[test]
    fn leaf_of_a_new_ca_is_not_requested_at_each_check() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
        runtime.block_on(async {
            let [old, new, other] = ["old", "new", "other"].map(lasting_ca);
            let stores = memory_stores([]);
            stores.installed.replace(lasting_bundle(&old, &[&old, &new]));
            stores.source_anchors.replace(Some(vec![new.certificate.clone()]));
            let executor = executor(&stores);
            let planner = PlannerWithoutOrders(RotationPlanner::start());
            assert_eq!(planner.next_event(&executor).await, RenewalEvent::SourceChanged);
            assert!(timeout(Duration::from_secs(60), planner.next_event(&executor)).await.is_err());
            advance(LEAF_REQUEST_INTERVAL).await;
            assert_eq!(planner.next_event(&executor).await, RenewalEvent::SourceChanged);
            // The source had yet another CA when this leaf was fetched.
            executor.fetched.replace(Some(lasting_bundle(&other, &[&other])));
            let observed = executor.observe_stores().await.unwrap().unwrap();
            assert_eq!(
                executor.plan_rotation_step(&observed, AnchorFingerprints::new()).await,
                Ok(CaRotationStep::FetchLeaf)
            );
        });
    }
}
