//! Has Kafka reload its stores, and verifies that it uses the installed certificate: by handshakes with every listener
//! that has it, and by the reports of the engines in Kafka.
//!
//! Without the engine, Kafka reloads after a request of the Admin API. A broker accepts it itself and forwards it to
//! the active controller. After its leaf has expired, it cannot connect to the controller any more. The agent can, with
//! the new leaf, and sends the request to the controller itself. The listeners still present the expired leaf then, so
//! this node's former leaves are accepted by their fingerprints.
//!
//! This file does I/O.

use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep};

use crate::agent::{CertificateProfile, SidecarContext};
use crate::base::Reason;
use crate::certificates::{CertificateBundle, RenewalError, TaskResult};
use crate::cluster::ReloadSetting;
use crate::kafka::Endpoint;
use crate::node::peer_tls_client;
use crate::pki::{Certificate, ExtendedKeyUsage, Fingerprint, TlsClient};
use crate::reload::{
    EngineState, ExpectedLeaf, ListenerCheck, ListenerName, ListenerPurpose, ListenerReport, ListenerVerdict,
    NodeListener, ReloadMethod, first_not_served,
};
use crate::sidecar::tls::renewal_executor::RenewalExecutor;
use crate::{pki, reload};

/// A request to a node that is busy reloading takes up to 7 s (observed on 4.4.0). This allows for two requests.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(14);

/// Kafka's own reload takes about a second, on a busy machine a few. After this time the verification fails and is
/// retried.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(15);

/// How often the engines' report is read. They load new files within some tens of milliseconds after a handshake.
const REPORT_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How long the handshakes wait for the engines to load. After this time they are made all the same.
const ENGINE_LOAD_TIMEOUT: Duration = Duration::from_secs(1);

impl RenewalExecutor {
    /// Has Kafka reload its stores. The engine does so by itself; without it Kafka needs a request.
    pub(crate) async fn reload(&self) -> Result<TaskResult, RenewalError> {
        match self.context.reload {
            ReloadSetting::Engine => {}
            ReloadSetting::AdminApi if self.context.channels.roles.is_broker() => self.request_from_broker().await?,
            ReloadSetting::AdminApi => self.request_from_controller().await?,
        }
        Ok(TaskResult::Reloaded)
    }

    async fn request_from_broker(&self) -> Result<(), RenewalError> {
        let channels = &self.context.channels;
        let listeners = channels.listeners.iter().filter(|one| one.purpose != ListenerPurpose::Controllers);
        // The inter-broker listener first: certificates of client listeners may have other names.
        let listener = listeners.min_by_key(|one| one.purpose == ListenerPurpose::Clients);
        let listener = listener.ok_or_else(no_reload_listener)?;
        let endpoint = self.context.endpoint(listener, Some(&reload_client(&self.context, &listener.name)?));
        let deadline = Instant::now() + RELOAD_TIMEOUT;
        let response = reload::reload_broker(&endpoint, channels.node_id, &listener.name, deadline).await;
        let Err(error) = response else { return Ok(()) };
        // A broker whose leaf has expired responds with UNKNOWN_SERVER_ERROR (observed on 4.4.0). If the controller
        // rejects the request as well, the broker's error is the useful one.
        if error.is_rejection() && self.request_from_controller().await.is_ok() {
            return Ok(());
        }
        Err(reload::reload_error(&error).into())
    }

    async fn request_from_controller(&self) -> Result<(), RenewalError> {
        let context = &self.context;
        let controllers = context.controllers();
        let name = controllers.listener().ok_or_else(no_reload_listener)?;
        let endpoints = controllers.endpoints(Some(&reload_client(context, name)?));
        let endpoints: Vec<Endpoint> = endpoints.into_iter().map(|one| one.endpoint).collect();
        let (node_id, deadline) = (context.channels.node_id, Instant::now() + RELOAD_TIMEOUT);
        Ok(reload::reload_controller(&endpoints, node_id, name, context.kafka_version, deadline).await?)
    }

    /// Waits until every listener presents the installed leaf and every engine has loaded it, or until the timeout.
    pub(crate) async fn verify(&self) -> Result<TaskResult, RenewalError> {
        let bundle = self.installed()?;
        let checks = listener_checks(&self.context, self.stores.profile(), &bundle, self.previous_leaf.get())?;
        let deadline = Instant::now() + VERIFY_TIMEOUT + self.context.extra_time();
        if self.context.engine_report.is_some() {
            // One connection has all engines of the node check their files. Until they have loaded them, handshakes
            // would only show the old leaf and cost CPU time.
            let first = checks.get(..1).unwrap_or_default();
            let load_deadline = Instant::now() + ENGINE_LOAD_TIMEOUT;

            // The errors do not matter, because both checks are repeated below.
            let _ =
                tokio::join!(reload::verify_once(first, load_deadline), self.wait_until_loaded(&bundle, load_deadline));
        }

        let reports = reload::verify_listeners(&checks, deadline).await;
        self.context.state.record_verification(self.name(), &bundle, &reports);
        let rejected = reports.iter().find(|report| matches!(report.verdict, ListenerVerdict::NewLeafBroken(_)));
        if let Some(report) = rejected.or(first_not_served(&reports)) {
            // An old leaf may be rejected during a CA rotation. Only a new one is rolled back.
            let unverified_error = || RenewalError::new(report.verdict.reason(), report.to_string());
            let error = self.restart_error(report).unwrap_or_else(unverified_error);
            return if rejected.is_some() { Ok(TaskResult::Broken(error)) } else { Err(error) };
        }
        self.wait_until_loaded(&bundle, deadline).await?;
        Ok(TaskResult::Verified)
    }

    /// The error for a listener that presents a former leaf, if it cannot reload before Kafka restarts.
    fn restart_error(&self, report: &ListenerReport) -> Option<RenewalError> {
        let (ListenerVerdict::PreviousLeaf(leaf) | ListenerVerdict::UnknownLeaf(leaf)) = &report.verdict else {
            return None;
        };
        let listeners = &self.context.channels.listeners;
        let listener = listeners.iter().find(|one| one.name.as_str() == report.listener)?;
        let ended_at = *self.context.former_leaves(&listener.name).get(leaf)?;
        let can_reload = listener.purpose.accepts_new_leaf(ended_at, SystemTime::now());
        let (name, leaf) = (&listener.name, leaf.short());
        let message = format!("listener {name} presents the expired certificate {leaf}: restart Kafka to renew it");
        let needs_restart = self.context.reload == ReloadSetting::AdminApi && !can_reload;
        needs_restart.then(|| RenewalError::new(Reason::RestartNeeded, message))
    }

    /// Waits until all engines have loaded the bundle, if there are any. Fails if one has not by the deadline.
    async fn wait_until_loaded(&self, bundle: &CertificateBundle, deadline: Instant) -> Result<(), RenewalError> {
        let channels = self.context.channels_of(&self.stores.profile().listeners);
        let prefixes: Vec<String> = channels
            .filter(|channel| channel.leaf_reload == ReloadMethod::Engine)
            .map(|channel| channel.listener.to_string().to_lowercase())
            .collect();
        let report_path = self.context.engine_report.as_ref().filter(|_| !prefixes.is_empty());
        let Some(report_path) = report_path else { return Ok(()) };
        loop {
            let states = reload::read_engine_report(report_path)?.unwrap_or_default();
            let Some(error) = outdated_engine(&states, &prefixes, bundle) else { return Ok(()) };
            if deadline <= Instant::now() {
                return Err(error);
            }
            sleep(REPORT_POLL_INTERVAL).await;
        }
    }
}

/// A client that presents the installed leaf and also accepts the listener's former leaves.
fn reload_client(context: &SidecarContext, listener: &ListenerName) -> Result<TlsClient, RenewalError> {
    let former = context.former_leaves(listener).into_keys().collect();
    Ok(peer_tls_client(&context.installed_bundle(listener)?)?.with_pinned_leaves(former))
}

fn no_reload_listener() -> RenewalError {
    RenewalError::new(Reason::ReloadListenerMissing, "the node has no listener that accepts the reload request")
}

/// The handshakes that verify the bundle on all listeners that use it. `previous` is the former leaf, if it is known.
pub(crate) fn listener_checks(
    context: &SidecarContext,
    profile: &CertificateProfile,
    bundle: &CertificateBundle,
    previous: Option<Fingerprint>,
) -> Result<Vec<ListenerCheck>, RenewalError> {
    let client = peer_tls_client(bundle)?;
    let (leaf, intermediates, usage) = (bundle.leaf(), bundle.intermediates(), Some(ExtendedKeyUsage::ClientAuth));
    let is_trusted = pki::verify_chain(leaf, intermediates, bundle.anchors(), SystemTime::now(), usage).is_ok();
    // Kafka assigns connections to the network threads in turn (SocketServer.Acceptor). Twice as many handshakes as
    // threads reach every thread, even if half of the connections come from other clients. With the engine one for each
    // thread is enough, because every instance reports what it has loaded.
    let handshakes_per_thread = if context.reload == ReloadSetting::Engine { 1 } else { 2 };
    let check = |listener: &NodeListener| ListenerCheck {
        listener: listener.name.to_string(),
        endpoint: Endpoint { login: None, ..context.endpoint(listener, Some(&client)) },
        handshakes: handshakes_per_thread * usize::try_from(listener.network_threads).unwrap_or(1),
        extra_time: context.extra_time(),
        expected: ExpectedLeaf {
            leaf: leaf.fingerprint(),
            issuers: intermediates.iter().map(Certificate::fingerprint).collect(),
            previous,
            is_client_trusted: is_trusted,
        },
    };
    Ok(context.channels.tls_listeners(&profile.listeners).map(check).collect())
}

/// Why not every engine uses the bundle; `None` if all do.
fn outdated_engine(states: &[EngineState], prefixes: &[String], bundle: &CertificateBundle) -> Option<RenewalError> {
    let is_unreported = |prefix: &String| states.iter().all(|state| state.listener != *prefix);
    if let Some(prefix) = prefixes.iter().find(|prefix| is_unreported(prefix)) {
        let message = format!("the engine has not reported for listener {}", prefix.to_uppercase());
        return Some(RenewalError::new(Reason::EngineReportMissing, message));
    }
    let is_outdated = |one: &&EngineState| prefixes.contains(&one.listener) && !one.has_loaded(bundle);
    let state = states.iter().find(is_outdated)?;
    let (listener, leaf) = (state.listener.to_uppercase(), bundle.leaf().fingerprint().short());
    let (reason, found) = match &state.error {
        Some(error) => {
            (Reason::EngineStoresRejected, format!("rejects the installed files and keeps its old ones: {error}"))
        }
        None => (Reason::EngineStoresOutdated, format!("has not loaded certificate {leaf} yet")),
    };
    Some(RenewalError::new(reason, format!("the engine of listener {listener} {found}")))
}
