//! Which leaf each channel uses, and by when Kafka must be restarted for the channels that cannot be reloaded.
//!
//! A leaf is *served* if handshakes have verified it, and *loaded* if kraftlet's `SslEngineFactory` reports it. It is
//! *in use until reconnect* if a client of the node was reloaded by the same request as the listeners: the client
//! uses it from its next connection on, which nothing proves. A channel that cannot be reloaded uses its leaf *until
//! restart*, and is never reported as renewed.

use std::collections::BTreeSet;
use std::fmt;
use std::time::SystemTime;

use crate::base::{Reason, ReportedError};
use crate::pki::{Fingerprint, timestamp};
use crate::reload::channel::{ChannelName, NodeChannels, NotReloadableCondition, ReloadMethod, TlsChannel};
use crate::reload::observations::ChannelObservations;
use crate::reload::start_note::{KafkaStart, StoreFingerprint};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsChannelStatus<'a> {
    pub channel: &'a TlsChannel,
    pub leaf_status: LeafStatus,
    /// The leaf that it uses, or will use for its next connection. `None` if that is not known or it has no leaf.
    pub leaf: Option<Fingerprint>,
    pub not_after: Option<SystemTime>,
    /// The leaf in its keystore.
    installed: Option<Fingerprint>,
    pub trust_status: TrustStatus,
    /// Kafka must be restarted by then, because nothing else renews this channel. `None`: no restart is needed.
    pub restart_needed_by: Option<SystemTime>,
    /// Why it does not use the installed leaf, or why its leaf is not known.
    pub condition: Option<ReportedError>,
}

/// How it is known which leaf a channel uses. The module comment explains the terms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LeafStatus {
    Served,
    Loaded,
    InUseUntilReconnect,
    InUseUntilRestart,
    Unknown,
}

/// Whether a channel uses the installed trust anchors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TrustStatus {
    Current,
    /// It uses older ones.
    Behind,
    /// Only a probe with a new leaf would show it.
    Unknown,
}

/// The status of each channel, in the order of [`NodeChannels::channels`].
pub fn channel_statuses<'a>(node: &'a NodeChannels, observed: &'a ChannelObservations) -> Vec<TlsChannelStatus<'a>> {
    node.channels.iter().map(|channel| TlsChannelEvaluator { node, observed, channel }.evaluate()).collect()
}

/// Whether the channels of a certificate all use its installed leaf.
pub fn all_use_leaf(channels: &[&TlsChannelStatus<'_>]) -> bool {
    !channels.is_empty() && channels.iter().all(|one| one.uses_installed_leaf())
}

/// Whether they all use its installed trust anchors. `is_reloaded`: handshakes have verified the leaf since these were
/// installed.
pub fn all_use_trust(channels: &[&TlsChannelStatus<'_>], is_reloaded: bool) -> bool {
    // The engines of a node reload together. One without connections does not exist yet, and loads the current
    // files later: a broker that rejects the leaves of its peers opens no listener for clients.
    let is_engine_current = channels.iter().any(|one| one.trust_status == TrustStatus::Current);
    !channels.is_empty()
        && channels.iter().all(|one| match one.channel.trust_reload {
            ReloadMethod::AdminApi => is_reloaded,
            ReloadMethod::Engine if one.trust_status == TrustStatus::Unknown => is_engine_current,
            ReloadMethod::Engine | ReloadMethod::NotReloadable(_) => one.trust_status == TrustStatus::Current,
        })
}

impl TlsChannelStatus<'_> {
    pub fn uses_installed_leaf(&self) -> bool {
        self.leaf.is_some() && self.leaf == self.installed
    }
}

struct TlsChannelEvaluator<'a> {
    node: &'a NodeChannels,
    observed: &'a ChannelObservations,
    channel: &'a TlsChannel,
}

impl<'a> TlsChannelEvaluator<'a> {
    fn evaluate(&self) -> TlsChannelStatus<'a> {
        let mut status = match &self.channel.name {
            ChannelName::Listener(_) => self.listener_status(),
            ChannelName::Client(_) => self.client_status(),
        };
        status.trust_status = self.trust_status();
        if let ReloadMethod::NotReloadable(_) = self.channel.trust_reload {
            let trust_ends = self.trust_anchors_at_start().and_then(BTreeSet::first).map(|trust| trust.not_after);
            status.restart_needed_by = status.restart_needed_by.into_iter().chain(trust_ends).min();
        }
        status
    }

    fn listener_status(&self) -> TlsChannelStatus<'a> {
        let Some(served) = self.observed.served.get(&self.channel.listener).copied() else {
            return self
                .unknown_status(Reason::ListenerNotVerified, "no handshakes have verified it since Kafka started");
        };
        let ReloadMethod::NotReloadable(reason) = &self.channel.leaf_reload else {
            return self.status(LeafStatus::Served, Some(served), self.behind_condition(served.fingerprint));
        };
        let status = self.status(LeafStatus::Served, Some(served), Some(ReportedError::new(reason.reason(), reason)));
        TlsChannelStatus { restart_needed_by: Some(served.not_after), ..status }
    }

    fn client_status(&self) -> TlsChannelStatus<'a> {
        match &self.channel.leaf_reload {
            ReloadMethod::Engine => {
                let Some(loaded) = self.observed.loaded.get(&self.channel.name) else {
                    let message = "the engine has reported nothing since Kafka started";
                    return self.unknown_status(Reason::EngineReportMissing, message);
                };
                let condition = loaded.leaf.and_then(|leaf| self.behind_condition(leaf));
                let not_after = loaded.leaf.and_then(|leaf| self.observed.expiry_dates.get(&leaf).copied());
                TlsChannelStatus { leaf: loaded.leaf, not_after, ..self.status(LeafStatus::Loaded, None, condition) }
            }
            ReloadMethod::AdminApi if self.listeners_have_reloaded() => {
                self.status(LeafStatus::InUseUntilReconnect, self.observed.installed_leaf(&self.channel.listener), None)
            }
            ReloadMethod::AdminApi => self.unknown_status(
                Reason::ListenersOutdated,
                "the listeners do not present the installed certificate yet",
            ),
            ReloadMethod::NotReloadable(reason) => self.status_since_start(reason),
        }
    }

    /// If several leaves may have been loaded at the start, the one that expires first counts. If the listener of the
    /// same prefix cannot be reloaded either, handshakes have shown which leaf both were started with.
    fn status_since_start(&self, reason: &NotReloadableCondition) -> TlsChannelStatus<'a> {
        let start_note = &self.observed.start_note;
        if start_note.start == KafkaStart::Pending {
            let message = "Kafka is not running; it loads the installed stores when it starts";
            return self.unknown_status(Reason::KafkaNotRunning, message);
        }
        let presented = self.leaf_of_its_listener();
        let leaf = presented.or_else(|| start_note.leaves.get(&self.channel.listener)?.first().copied());
        let status = if presented.is_some() || start_note.start == KafkaStart::Observed {
            self.status(LeafStatus::InUseUntilRestart, leaf, Some(ReportedError::new(reason.reason(), reason)))
        } else {
            let message = format!("Kafka was already running when this agent started, and {reason}");
            self.unknown_status(Reason::KafkaStartNotObserved, &message)
        };
        let restart_needed_by = leaf.filter(|_| self.channel.presents_leaf).map(|leaf| leaf.not_after);
        TlsChannelStatus { restart_needed_by, ..status }
    }

    /// The leaf that the listener of the same prefix has presented since the start, if it cannot have been reloaded.
    fn leaf_of_its_listener(&self) -> Option<StoreFingerprint> {
        let name = ChannelName::Listener(self.channel.listener.clone());
        let listener = self.node.channels.iter().find(|one| one.name == name)?;
        let ReloadMethod::NotReloadable(reason) = &listener.leaf_reload else { return None };
        let is_never_reloaded = matches!(
            reason,
            NotReloadableCondition::InlinePem
                | NotReloadableCondition::DedicatedController
                | NotReloadableCondition::FixedStore(_)
        );
        self.observed.served.get(&self.channel.listener).copied().filter(|_| is_never_reloaded)
    }

    /// One request reloads every listener and client of the node that can be reloaded.
    fn listeners_have_reloaded(&self) -> bool {
        let is_listener = |one: &&TlsChannel| {
            matches!(one.name, ChannelName::Listener(_)) && one.leaf_reload == ReloadMethod::AdminApi
        };
        let mut listeners = self.node.channels.iter().filter(is_listener).peekable();
        listeners.peek().is_some()
            && listeners.all(|TlsChannel { listener, .. }| {
                let served = self.observed.served.get(listener).copied();
                served.is_some() && served == self.observed.installed_leaf(listener)
            })
    }

    fn trust_status(&self) -> TrustStatus {
        let installed = self.observed.installed.get(&self.channel.listener).and_then(|installed| installed.trust);
        match &self.channel.trust_reload {
            ReloadMethod::Engine => match self.observed.loaded.get(&self.channel.name) {
                Some(loaded) if loaded.trust == installed.map(|trust| trust.fingerprint) => TrustStatus::Current,
                Some(_) => TrustStatus::Behind,
                None => TrustStatus::Unknown,
            },
            ReloadMethod::AdminApi => TrustStatus::Unknown,
            ReloadMethod::NotReloadable(_) => match (self.trust_anchors_at_start(), installed) {
                _ if self.observed.start_note.start != KafkaStart::Observed => TrustStatus::Unknown,
                (Some(candidates), Some(installed)) if candidates.iter().eq([&installed]) => TrustStatus::Current,
                (Some(candidates), Some(installed)) if candidates.contains(&installed) => TrustStatus::Unknown,
                (_, Some(_)) => TrustStatus::Behind,
                (_, None) => TrustStatus::Unknown,
            },
        }
    }

    /// What Kafka may have loaded at its start; `None` while it is stopped.
    fn trust_anchors_at_start(&self) -> Option<&'a BTreeSet<StoreFingerprint>> {
        let start_note = &self.observed.start_note;
        start_note.trust_anchors.get(&self.channel.listener).filter(|_| start_note.start != KafkaStart::Pending)
    }

    fn behind_condition(&self, leaf: Fingerprint) -> Option<ReportedError> {
        let installed = self.observed.installed_leaf(&self.channel.listener)?.fingerprint;
        (installed != leaf)
            .then(|| ReportedError::new(Reason::LeafOutdated, "it has not loaded the installed certificate yet"))
    }

    fn unknown_status(&self, reason: Reason, message: &str) -> TlsChannelStatus<'a> {
        self.status(LeafStatus::Unknown, None, Some(ReportedError::new(reason, message)))
    }

    fn status(
        &self,
        leaf_status: LeafStatus,
        leaf: Option<StoreFingerprint>,
        condition: Option<ReportedError>,
    ) -> TlsChannelStatus<'a> {
        TlsChannelStatus {
            channel: self.channel,
            leaf_status,
            leaf: leaf.map(|leaf| leaf.fingerprint),
            not_after: leaf.map(|leaf| leaf.not_after),
            installed: self.observed.installed_leaf(&self.channel.listener).map(|leaf| leaf.fingerprint),
            trust_status: TrustStatus::Unknown,
            restart_needed_by: None,
            condition,
        }
    }
}

/// The message for status and log, such as `raft client still uses leaf 5f3a91c2, valid until 2026-11-24T10:00:00Z;
/// Kafka must be restarted by then`.
impl fmt::Display for TlsChannelStatus<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (channel, presents_leaf) = (&self.channel.name, self.channel.presents_leaf);
        let leaf = self.leaf.filter(|_| presents_leaf).map(|leaf| leaf.short());
        let still = if self.leaf == self.installed { "" } else { "still " };
        match (self.leaf_status, leaf) {
            (LeafStatus::Unknown, _) => write!(f, "it is not known which certificate the {channel} uses")?,
            (_, None) => write!(f, "{channel} presents no certificate")?,
            (LeafStatus::Served, Some(leaf)) => write!(f, "{channel} {still}serves certificate {leaf}")?,
            (LeafStatus::Loaded, Some(leaf)) => write!(f, "{channel} {still}has certificate {leaf} loaded")?,
            (LeafStatus::InUseUntilReconnect, Some(leaf)) => {
                write!(f, "{channel} uses certificate {leaf} for new connections")?;
            }
            (LeafStatus::InUseUntilRestart, Some(leaf)) => write!(f, "{channel} {still}uses certificate {leaf}")?,
        }
        if let (Some(not_after), true) = (self.not_after, presents_leaf) {
            write!(f, ", valid until {}", timestamp(not_after))?;
        }
        if self.trust_status == TrustStatus::Behind {
            f.write_str("; it does not use the installed trust anchors")?;
        }
        match self.restart_needed_by {
            Some(by) if self.not_after == Some(by) => f.write_str("; Kafka must be restarted by then"),
            Some(by) => write!(f, "; Kafka must be restarted by {}", timestamp(by)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;
    use std::time::Duration;

    use super::*;
    use crate::base::HasReason;
    use crate::reload::channel::NodeClient;
    use crate::reload::engine::{EngineState, EngineUsage};
    use crate::reload::node_properties::{ListenerName, NodeProperties};
    use crate::reload::start_note::{InstalledFingerprints, StartNote};

    /// Records one observation at this time.
    type Observation = Rc<dyn Fn(&mut ChannelObservations, SystemTime)>;

    const HOUR: Duration = Duration::from_secs(3600);

    /// So many hours after 2026-11-23T12:00:00Z.
    fn at(hours: u32) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(1_795_435_200) + HOUR * hours
    }

    /// A leaf, or a set of trust anchors, that expires at that hour.
    fn store_fingerprint(name: &str, hours: u32) -> StoreFingerprint {
        StoreFingerprint { not_after: at(hours), fingerprint: Fingerprint::of(name.as_bytes()) }
    }

    fn controller() -> ListenerName {
        ListenerName::new("CONTROLLER")
    }

    fn node(more: &str) -> NodeChannels {
        let lines = format!(
            "node.id=1\nprocess.roles=controller\ncontroller.quorum.voters=1@a:1\n\
             controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://a:1\n\
             listener.security.protocol.map=CONTROLLER:SSL\nssl.client.auth=required\nssl.keystore.location=/k\n\
             ssl.truststore.location=/t\n{more}"
        );
        NodeChannels::of(&NodeProperties::parse(lines.as_bytes()).unwrap(), None).unwrap()
    }

    fn installed(leaf: &str, ends: u32, trust: &str) -> Observation {
        let trust = Some(store_fingerprint(trust, 1000));
        let installed = InstalledFingerprints { leaf: Some(store_fingerprint(leaf, ends)), trust };
        Rc::new(move |observed, now| observed.record_installed(&controller(), installed, now))
    }

    fn served(leaf: &str, ends: u32) -> Observation {
        let leaf = store_fingerprint(leaf, ends);
        Rc::new(move |observed, _| observed.record_served(controller(), leaf))
    }

    /// By the raft client.
    fn loaded(leaf: &str, trust: &str) -> Observation {
        let [leaf, trust] = [leaf, trust].map(|name| Some(Fingerprint::of(name.as_bytes())));
        let (listener, usage) = ("controller".to_owned(), EngineUsage::Client);
        let state = EngineState { listener, usage, instances: 1, leaf, trust, at: at(0), error: None };
        Rc::new(move |observed, _| observed.record_loaded(ChannelName::Client(NodeClient::Raft), state.clone()))
    }

    fn kafka_stopped() -> Observation {
        Rc::new(|observed, now| observed.record_stopped(now))
    }

    fn kafka_running() -> Observation {
        Rc::new(|observed, _| observed.start_note.record_running())
    }

    /// Records the observations, one an hour.
    fn after(note: StartNote, observations: Vec<Observation>) -> ChannelObservations {
        let mut observed = ChannelObservations::new(note);
        for (observation, hour) in observations.into_iter().zip(0..) {
            observation(&mut observed, at(hour));
        }
        observed
    }

    fn name(status: LeafStatus) -> &'static str {
        match status {
            LeafStatus::Served => "served",
            LeafStatus::Loaded => "loaded",
            LeafStatus::InUseUntilReconnect => "in use until reconnect",
            LeafStatus::InUseUntilRestart => "in use until restart",
            LeafStatus::Unknown => "unknown",
        }
    }

    /// Reason and message of each channel, with names instead of fingerprints.
    fn messages(node: &NodeChannels, observed: &ChannelObservations) -> Vec<String> {
        let masked = |message: String| {
            ["a", "b", "c", "t"]
                .iter()
                .fold(message, |message, name| message.replace(&Fingerprint::of(name.as_bytes()).short(), name))
        };
        let shown = |one: &TlsChannelStatus<'_>| {
            masked(format!(
                "{}: {one}",
                one.condition.as_ref().map_or(name(one.leaf_status), |error| error.reason().name())
            ))
        };
        channel_statuses(node, observed).iter().map(shown).collect()
    }

    fn check(observations: Vec<Observation>, want: &[&str]) {
        assert_eq!(messages(&node(""), &after(StartNote::default(), observations)), want);
    }

    #[test]
    fn raft_client_keeps_the_leaf_from_kafkas_start() {
        let start = || vec![installed("a", 10, "t"), kafka_stopped(), kafka_running(), served("a", 10)];
        let raft = "RaftClientNotReloadable: raft client uses certificate a, valid until 2026-11-23T22:00:00Z; Kafka \
            must be restarted by then";
        check(
            start(),
            &[
                "served: listener CONTROLLER serves certificate a, valid until 2026-11-23T22:00:00Z",
                raft,
                "in use until reconnect: controller registration client uses certificate a for new connections, valid \
                 until 2026-11-23T22:00:00Z",
            ],
        );
        let renewed = [start(), vec![installed("b", 20, "t")]].concat();
        let still = raft.replace("client uses", "client still uses");
        check(
            renewed.clone(),
            &[
                "LeafOutdated: listener CONTROLLER still serves certificate a, valid until 2026-11-23T22:00:00Z",
                &still,
                "ListenersOutdated: it is not known which certificate the controller registration client uses",
            ],
        );
        check(
            [renewed, vec![served("b", 20)]].concat(),
            &[
                "served: listener CONTROLLER serves certificate b, valid until 2026-11-24T08:00:00Z",
                &still,
                "in use until reconnect: controller registration client uses certificate b for new connections, valid \
                 until 2026-11-24T08:00:00Z",
            ],
        );
    }

    #[test]
    fn unobserved_start_gives_the_earliest_deadline() {
        let want = "KafkaStartNotObserved: it is not known which certificate the raft client uses; Kafka must be \
            restarted by 2026-11-23T22:00:00Z";
        let observed =
            after(StartNote::default(), vec![installed("a", 10, "t"), kafka_running(), installed("b", 20, "t")]);
        assert_eq!(messages(&node(""), &observed)[1], want);
        let stopped = after(
            StartNote::default(),
            vec![installed("a", 10, "t"), kafka_running(), kafka_stopped(), installed("a", 10, "t")],
        );
        assert_eq!(
            messages(&node(""), &stopped)[1],
            "KafkaNotRunning: it is not known which certificate the raft client uses"
        );
    }

    #[test]
    fn leaf_installed_during_the_start_is_a_candidate() {
        let raft = |observations| messages(&node(""), &after(StartNote::default(), observations))[1].clone();
        let uses = |leaf: &str, until: &str| {
            format!("RaftClientNotReloadable: raft client {leaf}, valid until {until}; Kafka must be restarted by then")
        };
        let during = [
            installed("a", 10, "t"),
            kafka_stopped(),
            installed("b", 20, "t"),
            kafka_running(),
            installed("c", 30, "t"),
        ];
        assert_eq!(raft(during.to_vec()), uses("still uses certificate a", "2026-11-23T22:00:00Z"));
        // A leaf that was replaced an hour before Kafka stopped cannot have been read at this start.
        let before = [installed("a", 10, "t"), installed("b", 20, "t"), kafka_stopped(), kafka_running()];
        assert_eq!(raft(before.to_vec()), uses("uses certificate b", "2026-11-24T08:00:00Z"));
        let mut observed = ChannelObservations::new(StartNote::default());
        for (observation, minute) in before.into_iter().zip(0..) {
            observation(&mut observed, at(0) + Duration::from_secs(60 * minute));
        }
        assert_eq!(messages(&node(""), &observed)[1], uses("still uses certificate a", "2026-11-23T22:00:00Z"));
    }

    #[test]
    fn restart_replaces_a_leaf_that_was_renewed_just_before() {
        let mut observed = after(StartNote::default(), vec![installed("a", 10, "t"), kafka_running()]);
        let restart = [kafka_stopped(), kafka_running(), served("b", 20)];
        for observation in [installed("b", 20, "t"), served("b", 20)].into_iter().chain(restart) {
            observation(&mut observed, at(3));
        }
        let node = node("");
        let leaves: Vec<_> = channel_statuses(&node, &observed).iter().map(|status| status.leaf).collect();
        assert_eq!(leaves, [Some(Fingerprint::of(b"b")); 3]);
    }

    #[test]
    fn start_note_is_used_until_kafka_stops() {
        let first = after(
            StartNote::default(),
            vec![installed("a", 10, "t"), kafka_stopped(), kafka_running(), installed("b", 20, "t")],
        );
        let raft = |more: Vec<Observation>| {
            let note = StartNote::decode(&first.start_note.encode()).unwrap();
            messages(&node(""), &after(note, more))[1].clone()
        };
        assert_eq!(
            raft(vec![installed("b", 20, "t"), kafka_running()]),
            "RaftClientNotReloadable: raft client still uses certificate a, valid until 2026-11-23T22:00:00Z; Kafka \
             must be restarted by then"
        );
        assert_eq!(
            raft(vec![installed("b", 20, "t"), kafka_stopped(), kafka_running()]),
            "RaftClientNotReloadable: raft client uses certificate b, valid until 2026-11-24T08:00:00Z; Kafka must be \
             restarted by then"
        );
    }

    #[test]
    fn engine_reports_make_a_restart_unnecessary() {
        let node = node("ssl.engine.factory.class=dev.kraftlet.ssl.FileSslEngineFactory");
        let check = |observations: Vec<Observation>, want: &str| {
            assert_eq!(messages(&node, &after(StartNote::default(), observations))[1], want);
        };
        let start = vec![installed("a", 10, "t"), kafka_stopped(), kafka_running()];
        check(start.clone(), "EngineReportMissing: it is not known which certificate the raft client uses");
        let loaded_a = [start, vec![loaded("a", "t")]].concat();
        check(loaded_a.clone(), "loaded: raft client has certificate a loaded, valid until 2026-11-23T22:00:00Z");
        let renewed = [loaded_a, vec![installed("b", 20, "c")]].concat();
        check(
            renewed.clone(),
            "LeafOutdated: raft client still has certificate a loaded, valid until 2026-11-23T22:00:00Z; it does not \
             use the installed trust anchors",
        );
        check(
            [renewed.clone(), vec![loaded("b", "c")]].concat(),
            "loaded: raft client has certificate b loaded, valid until 2026-11-24T08:00:00Z",
        );
        let stopped = [renewed, vec![loaded("b", "c"), kafka_stopped()]].concat();
        check(stopped, "EngineReportMissing: it is not known which certificate the raft client uses");
    }

    #[test]
    fn outdated_trust_anchors_have_their_own_deadline() {
        let start = vec![installed("a", 10, "t"), kafka_stopped(), kafka_running(), installed("a", 10, "c")];
        let observed = after(StartNote::default(), start);
        assert_eq!(
            messages(&node(""), &observed)[1],
            "RaftClientNotReloadable: raft client uses certificate a, valid until 2026-11-23T22:00:00Z; it does not \
             use the installed trust anchors; Kafka must be restarted by then"
        );
        let login =
            node("listener.security.protocol.map=CONTROLLER:SASL_SSL\nsasl.mechanism.controller.protocol=PLAIN");
        assert_eq!(
            messages(&login, &observed)[1],
            "RaftClientNotReloadable: raft client presents no certificate; it does not use the installed trust \
             anchors; Kafka must be restarted by 2027-01-04T04:00:00Z"
        );
        let deadlines = channel_statuses(&login, &observed).into_iter().filter_map(|one| one.restart_needed_by);
        assert_eq!(deadlines.min(), Some(at(1000)));
    }

    #[test]
    fn inline_pem_listener_shows_the_leaf_of_its_clients() {
        let inline = node("ssl.keystore.certificate.chain=x\nssl.keystore.key=x");
        let observed = after(
            StartNote::default(),
            vec![installed("b", 20, "t"), kafka_running(), served("a", 10), installed("b", 20, "t")],
        );
        assert_eq!(
            messages(&inline, &observed)[..2],
            [
                "InlinePemNotReloadable: listener CONTROLLER still serves certificate a, valid until \
                 2026-11-23T22:00:00Z; Kafka must be restarted by then",
                "InlinePemNotReloadable: raft client still uses certificate a, valid until 2026-11-23T22:00:00Z; Kafka \
                 must be restarted by then",
            ]
        );
    }
}
