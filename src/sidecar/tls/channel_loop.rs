//! The loop that observes the node's TLS channels and publishes them: which leaf each channel uses, and by when Kafka
//! has to be restarted.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::future::pending;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep_until, timeout};

use crate::agent::{CertificateProfile, LastVerification, SidecarContext};
use crate::base::disk::DiskStep;
use crate::base::reporting::{BoundedText, HealthCondition};
use crate::base::{HasReason, Reason, disk};
use crate::certificates::CertificateBundle;
use crate::health::{ChannelSnapshot, LeafInUse};
use crate::kafka::KafkaConnection;
use crate::pki::{Certificate, Fingerprint};
use crate::reload::{
    ChannelName, ChannelObservations, EngineState, EngineUsage, InstalledFingerprints, LeafStatus, ListenerCheck,
    ListenerName, ListenerReport, ListenerVerdict, StoreFingerprint, TlsChannelStatus, channel_statuses,
};
use crate::sidecar::tls::publish_renewal::issuing_anchor;
use crate::sidecar::tls::reload::listener_checks;
use crate::sidecar::tls::silent_listeners::SilentListeners;
use crate::{certificates, reload};

/// One iteration of the loop, with the certificates that were installed when it began.
struct ChannelRound<'a> {
    context: &'a SidecarContext,
    installed: Vec<(&'a CertificateProfile, CertificateBundle)>,
}

/// The interval while Kafka runs. Handshakes cost CPU time on both sides, and the end of Kafka shows by the open
/// connection.
const IDLE_INTERVAL: Duration = Duration::from_secs(30);

/// The interval while there is no open connection. Kafka takes longer than this to restart.
const DISCONNECTED_INTERVAL: Duration = Duration::from_secs(2);

/// For the handshakes with all listeners, which are made concurrently.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

/// Well above the longest pause plus one observation of a busy broker.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(150);

/// The note holds nothing secret. The next agent reads it, and people may.
const NOTE_MODE: u32 = 0o644;

/// Never returns.
pub(crate) async fn run(context: Rc<SidecarContext>) {
    let mut observed = ChannelObservations::new(context.read_start_note().unwrap_or_default());
    let mut written_note = Vec::new();
    let (mut verifications, mut last_number) = (context.state.verifications.subscribe(), 0);
    let mut connection: Option<KafkaConnection> = None;
    let mut silent = SilentListeners::default();
    let heartbeat = context.state.watchdog.watch_loop("channels", HEARTBEAT_TIMEOUT, std::time::Instant::now());
    loop {
        heartbeat.record(std::time::Instant::now());
        let now = SystemTime::now();
        let stores = context.certificate_stores.iter();
        let installed = stores.filter_map(|one| Some((one.profile(), one.installed()?))).collect();
        let round = ChannelRound { context: &context, installed };
        for (profile, bundle) in &round.installed {
            for channel in context.channels_of(&profile.listeners) {
                observed.record_installed(&channel.listener, InstalledFingerprints::of(bundle), now);
            }
        }
        // Before the handshakes, which take some time: the stores may be replaced meanwhile.
        write_start_note(&context, &observed, &mut written_note);
        let mut reports = new_handshakes(&verifications.borrow_and_update(), &mut last_number);
        if reports.is_empty() {
            reports = round.perform_handshakes().await;
        }
        round.record_handshakes(&reports, &mut observed, now);
        round.record_engine_report(&mut observed);
        round.publish(&channel_statuses(&context.channels, &observed));
        write_start_note(&context, &observed, &mut written_note);

        silent.record(
            &reports,
            context.publisher.latest().broker.as_ref().is_some_and(|broker| broker.status.may_serve()),
        );
        context.publisher.set_conditions("silent listeners", silent.condition(now));

        if connection.is_none() && !reports.iter().any(is_refused) {
            connection = round.open_connection().await;
        }
        let is_idle = connection.is_some() || reports.is_empty();
        let pause = if is_idle && !silent.has_timeout() { IDLE_INTERVAL } else { DISCONNECTED_INTERVAL };
        tokio::select! {
            () = connection_ended(&mut connection, Instant::now() + DISCONNECTED_INTERVAL) => connection = None,
            _ = timeout(pause, verifications.changed()) => {}
        }
    }
}

/// The handshakes of the verifications after `last_number`, which is advanced.
fn new_handshakes(verifications: &BTreeMap<String, LastVerification>, last_number: &mut u64) -> Vec<ListenerReport> {
    let new: Vec<&LastVerification> = verifications.values().filter(|one| one.number > *last_number).collect();
    *last_number = new.iter().map(|one| one.number).fold(*last_number, u64::max);
    new.iter().flat_map(|one| one.handshakes.clone()).collect()
}

impl ChannelRound<'_> {
    /// Opens a connection to the first listener. It shows when Kafka ends. Kafka closes it after ten idle minutes
    /// (`connections.max.idle.ms`), which only costs one additional observation.
    async fn open_connection(&self) -> Option<KafkaConnection> {
        let (profile, bundle) = self.installed.first()?;
        let check = listener_checks(self.context, profile, bundle, None).ok()?.into_iter().next()?;
        KafkaConnection::open(&check.endpoint, Instant::now() + HANDSHAKE_TIMEOUT + self.context.extra_time())
            .await
            .ok()
    }

    async fn perform_handshakes(&self) -> Vec<ListenerReport> {
        let all = self.installed.iter().map(|(profile, bundle)| listener_checks(self.context, profile, bundle, None));
        let all = all.filter_map(Result::ok).flatten();
        let checks: Vec<ListenerCheck> = all.map(|check| ListenerCheck { handshakes: 1, ..check }).collect();
        reload::verify_once(&checks, Instant::now() + HANDSHAKE_TIMEOUT + self.context.extra_time()).await
    }

    fn record_handshakes(&self, reports: &[ListenerReport], observed: &mut ChannelObservations, now: SystemTime) {
        let channels = &self.context.channels;
        let tls_listeners = self.installed.iter().flat_map(|(profile, _)| channels.tls_listeners(&profile.listeners));
        // Kafka counts as stopped only if every listener refuses connections. A timeout is not enough.
        if !reports.is_empty() && reports.len() == tls_listeners.count() && reports.iter().all(is_refused) {
            return observed.record_stopped(now);
        }
        let served = |one: &ListenerReport| Some((ListenerName::new(&one.listener), self.presented_leaf(one)?));
        let served: Vec<(ListenerName, StoreFingerprint)> = reports.iter().filter_map(served).collect();
        // A combined node opens its broker's listeners only with a quorum. Until then Kafka may read their stores.
        if !served.is_empty() && !reports.iter().any(is_refused) {
            observed.start_note.record_running();
        }
        served.into_iter().for_each(|(listener, leaf)| observed.record_served(listener, leaf));
    }

    /// The leaf that a listener presents: the installed one, or a former one that Kafka has not replaced yet.
    fn presented_leaf(&self, report: &ListenerReport) -> Option<StoreFingerprint> {
        match &report.verdict {
            ListenerVerdict::Served => {
                let mut leaves = self.installed.iter().map(|(_, bundle)| bundle.leaf());
                leaves.find(|leaf| leaf.fingerprint() == report.want).map(StoreFingerprint::of_leaf)
            }
            ListenerVerdict::PreviousLeaf(fingerprint) | ListenerVerdict::UnknownLeaf(fingerprint) => {
                let not_after = *self.context.former_leaves(&ListenerName::new(&report.listener)).get(fingerprint)?;
                Some(StoreFingerprint { not_after, fingerprint: *fingerprint })
            }
            _ => None,
        }
    }

    /// Records what the engines have loaded. Of several instances for the same channel, an outdated one counts.
    fn record_engine_report(&self, observed: &mut ChannelObservations) {
        let report = self.context.engine_report.as_deref().map(reload::read_engine_report);
        let Some(Ok(Some(states))) = report else { return };
        for channel in &self.context.channels.channels {
            let other_side = match channel.name {
                ChannelName::Listener(_) => EngineUsage::Client,
                ChannelName::Client(_) => EngineUsage::Server,
            };
            let bundle = self.certificate_of(&channel.listener).map(|(_, bundle)| bundle);
            let is_outdated = |state: &&EngineState| bundle.is_none_or(|bundle| !state.has_loaded(bundle));
            let of_listener = states.iter().filter(|state| ListenerName::new(&state.listener) == channel.listener);
            let mut of_channel = of_listener.filter(|state| state.usage != other_side);
            if let Some(state) = of_channel.clone().find(is_outdated).or_else(|| of_channel.next_back()) {
                observed.record_loaded(channel.name.clone(), state.clone());
            }
        }
    }

    fn certificate_of(&self, listener: &ListenerName) -> Option<&(&CertificateProfile, CertificateBundle)> {
        self.installed.iter().find(|(profile, _)| profile.listeners.contains(listener))
    }

    /// Publishes all channels, and for each certificate which trust anchors and leaves its channels use.
    fn publish(&self, statuses: &[TlsChannelStatus<'_>]) {
        let now = SystemTime::now();
        let snapshot_of = |status: &TlsChannelStatus<'_>| {
            let owner = self.certificate_of(&status.channel.listener);
            let anchor = owner.filter(|_| status.uses_installed_leaf()).and_then(|(_, bundle)| issuing_anchor(bundle));
            ChannelSnapshot {
                name: BoundedText::new(&status.channel.name),
                kind: (&status.channel.name).into(),
                certificate: BoundedText::new(owner.map_or("", |(profile, _)| &profile.name)),
                leaf: status.leaf.map(|fingerprint| LeafInUse { fingerprint, not_after: status.not_after, anchor }),
                status: status.leaf_status,
                observed_at: (status.leaf_status != LeafStatus::Unknown).then_some(now),
                restart_needed_by: status.restart_needed_by,
            }
        };
        let mut snapshots: Vec<ChannelSnapshot> = statuses.iter().map(snapshot_of).collect();
        self.context.publisher.update(|snapshot| {
            for channel in snapshots.iter_mut().filter(|one| one.observed_at.is_none()) {
                let previous = snapshot.channels.iter().find(|one| one.name == channel.name);
                channel.observed_at = previous.and_then(|one| one.observed_at);
            }
            snapshot.channels = snapshots;
        });
        for status in statuses {
            let owner = format!("channel {}", status.channel.name);
            self.context.publisher.set_conditions(&owner, restart_condition(status, now));
        }
        for (profile, bundle) in &self.installed {
            let own = statuses.iter().filter(|status| profile.listeners.contains(&status.channel.listener));
            self.publish_trust(&profile.name, bundle, &own.collect::<Vec<_>>());
        }
    }

    fn publish_trust(&self, name: &str, bundle: &CertificateBundle, channels: &[&TlsChannelStatus<'_>]) {
        let trust = StoreFingerprint::of_trust(bundle.anchors()).map(|trust| trust.fingerprint);
        let reloaded = self.context.state.verifications.borrow().get(name).and_then(|one| one.reloaded_trust);
        let is_current = reload::all_use_trust(channels, reloaded == trust);
        let at = bundle.valid_time(SystemTime::now());
        let issuers = certificates::verifying_anchors(bundle.leaf(), bundle.intermediates(), bundle.anchors(), at);
        self.context.publisher.update_certificate(name, |status| {
            let anchors: Vec<Fingerprint> = bundle.anchors().iter().map(Certificate::fingerprint).collect();
            if is_current {
                status.trust.loaded_anchors = anchors;
            } else {
                // While channels load added anchors, the anchors that they had before remain proven.
                status.trust.loaded_anchors.retain(|one| anchors.contains(one));
            }
            status.set_needed_anchors(reload::all_use_leaf(channels).then(|| issuers.into_iter().collect()));
        });
    }
}

/// Returns when the connection has ended, but not before `earliest`: a listener that rejects the agent's leaf closes
/// every connection at once, and logs it.
async fn connection_ended(open: &mut Option<KafkaConnection>, earliest: Instant) {
    match open {
        Some(connection) => {
            connection.wait_until_closed().await;
            sleep_until(earliest).await;
        }
        None => pending().await,
    }
}

fn is_refused(report: &ListenerReport) -> bool {
    matches!(report.verdict, ListenerVerdict::ConnectionRefused(_))
}

/// Writes the start note if it has changed. A note that cannot be written may cause an unnecessary restart later.
fn write_start_note(context: &SidecarContext, observed: &ChannelObservations, written: &mut Vec<u8>) {
    let Some(path) = &context.start_note else { return };
    let bytes = observed.start_note.encode();
    if bytes != *written && disk::apply(&[DiskStep::replace(path, bytes.clone(), NOTE_MODE)]).is_ok() {
        *written = bytes;
    }
}

fn restart_condition(status: &TlsChannelStatus<'_>, now: SystemTime) -> Option<HealthCondition> {
    let deadline = status.restart_needed_by?;
    let cause = status.condition.as_ref();
    let suffix = cause.map(|cause| format!(" ({cause})")).unwrap_or_default();
    let reason = cause.map_or(Reason::RestartNeeded, |cause| cause.reason());
    Some(HealthCondition::new(reason, &format!("{status}{suffix}"), now, deadline))
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::net::TcpListener;

    use super::*;
    use crate::kafka::Endpoint;

    #[test]
    fn connection_that_ends_at_once_is_followed_by_a_pause() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
            let endpoint = Endpoint { address: listener.local_addr().unwrap().to_string(), tls: None, login: None };
            let connection = KafkaConnection::open(&endpoint, Instant::now() + HANDSHAKE_TIMEOUT).await.unwrap();
            drop(listener.accept().await.unwrap());
            tokio::time::pause();
            let earliest = Instant::now() + DISCONNECTED_INTERVAL;
            connection_ended(&mut Some(connection), earliest).await;
            assert!(earliest <= Instant::now());
        });
    }
}
