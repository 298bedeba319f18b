//! The snapshot: the state of the agent at one moment, published as one value.
//!
//! The sidecar fills it. Probes, metrics, the status page and other agents read it. It contains only plain values, so
//! its readers do not depend on the renewal code.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::base::reporting::open_enum::OpenEnum;
use crate::base::reporting::{BoundedText, HealthCondition, ReasonText, json_format, open_enum};
use crate::base::{ClockStep, Reason, SteadyTime, named_enum};
use crate::clients::ListenerClients;
use crate::cluster::{ProcessRoles, ReloadSetting};
use crate::health::consumer_lag::ConsumerLag;
use crate::health::order::OrderStatus;
use crate::kafka::NodeId;
use crate::pki::{Certificate as X509, Fingerprint};
use crate::quorum::{
    BrokerEvaluation, ControllerEvaluation, ListenerPort, PeerLink, QuorumEvaluation, StartupProgress, StopDecision,
    VitalSigns,
};
use crate::reload::{ChannelName, LeafStatus, NodeClient};
use crate::state::LogPosition;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Snapshot {
    pub api_version: StatusApiVersion,
    #[serde(rename = "at", with = "json_format")]
    pub taken_at: SystemTime,
    /// How far the clock of the pod has been set since the agent started.
    #[serde(default, rename = "clockStepSeconds", skip_serializing_if = "ClockStep::is_zero")]
    pub clock_step: ClockStep,
    /// Only for this agent's own Events and log.
    #[serde(skip)]
    pub is_starting_or_stopping: bool,
    pub node: NodeInfo,
    pub agent: AgentInfo,
    /// When `init` has formatted this node's disk as that of a new cluster, if it has.
    #[serde(default, with = "json_format", skip_serializing_if = "Option::is_none")]
    pub formatted_as_new_at: Option<SystemTime>,
    /// Whether the metadata log had records when this agent started. Only for its peers.
    #[serde(skip)]
    pub had_records: bool,
    pub certificates: Vec<CertificateSnapshot>,
    pub channels: Vec<ChannelSnapshot>,
    /// When the quorum was observed last. This and the next five fields are `None` until the first observation.
    #[serde(default, with = "json_format")]
    pub observed_at: Option<SystemTime>,
    pub quorum: Option<QuorumEvaluation>,
    pub controller: Option<ControllerEvaluation>,
    pub broker: Option<BrokerEvaluation>,
    pub startup: Option<StartupProgress>,
    /// Whether this node can be stopped safely now, and whether it is about to stop.
    pub stop: Option<StopDecision>,
    /// Whether this agent reaches the other nodes by their names. An attached agent reports none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<PeerLink>,
    /// Whether this agent is attached and cannot query the quorum. The state is `Unknown`, and its message has the cause.
    #[serde(default)]
    pub cannot_observe: bool,
    /// The node's listeners; empty unless its readiness depends on whether they accept connections.
    #[serde(default)]
    pub ports: Vec<ListenerPort>,
    /// Whether the settings have changed since Kafka was started. As the next field, `None` if that is unknown.
    pub restart_pending: Option<bool>,
    /// Kafka properties that a restart would change. Their values are left out because some are passwords.
    pub changed_keys: Option<Vec<BoundedText>>,
    /// The keys for which Kafka uses a dynamic config. A restart does not apply a change to them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overridden_keys: Vec<BoundedText>,
    /// The `broker.rack` that Kafka uses; empty if it has none. `None` until the agent has read Kafka's configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<BoundedText>,
    /// `host:port` of the bootstrap Service, if the settings have one and this node is a broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap_address: Option<BoundedText>,
    /// The number of nodes in the last settings that were not refused, for the metrics. An attached agent has none.
    #[serde(skip)]
    pub cluster_nodes: Option<usize>,
    /// Only the agent of the first broker has this, and only for its own probe.
    #[serde(skip)]
    pub members: Option<ClusterMembers>,
    /// How far the running nodes have the metadata log on their disks. It has a route of its own.
    #[serde(skip)]
    pub log_ends: BTreeMap<NodeId, LogPosition>,
    #[serde(skip)]
    pub consumer_lag: ConsumerLag,
    /// Those that the agent sees.
    #[serde(default)]
    pub log_dirs: Vec<LogDirSnapshot>,
    #[serde(default, skip_serializing_if = "VitalSigns::is_empty")]
    pub vitals: VitalSigns,
    #[serde(default)]
    pub unfinished: UnfinishedChanges,
    /// `None` while the SSL engine does not report its clients.
    #[serde(default)]
    pub access: Option<AccessSnapshot>,
    /// `None` if the mounted settings are refused, or have no authorizer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rights: Option<RightsSnapshot>,
    /// `None` if the settings are refused. An attached agent reports none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub properties: Option<PropertiesSnapshot>,
    /// By the name of the setting: `topics` and `scramUsersFolder`. Only brokers report them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub declarations: BTreeMap<String, DeclarationSnapshot>,
    pub conditions: Vec<HealthCondition>,
    #[serde(default)]
    pub events: RecentItems<AgentEvent>,
    #[serde(default)]
    pub orders: RecentItems<OrderStatus>,
}

/// The nodes that are in the settings, are registered as brokers, or are voters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterMembers {
    pub observed_at: SteadyTime,
    pub node_ids: Arc<BTreeSet<NodeId>>,
}

/// The numbers of clients and of revoked certificates. The names are at the orders port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AccessSnapshot {
    /// Those for clients that have TLS.
    pub listeners: Vec<ListenerClients>,
    pub revoked_certificates: usize,
}

/// The rights of applications in the mounted settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RightsSnapshot {
    pub revision: Fingerprint,
    /// Whether Kafka's ACLs match them. Only the agent of the leader checks that.
    pub in_force: bool,
    /// The entries whose removal would delete ACLs that were made by hand.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_over: Option<BoundedText>,
    /// Whether Kafka has no ACL that allows anything from all hosts. It counts only with `in_force`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_no_acls: bool,
    /// Whether this node is known to deny a request for a resource without ACLs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub denies_by_default: bool,
}

/// The properties that change without a restart, as this agent has them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PropertiesSnapshot {
    pub revision: Fingerprint,
    /// A hash of each value.
    pub intents: BTreeMap<String, String>,
    /// Whether Kafka is known to have been started with these values.
    pub has_current_file: bool,
    /// Whether Kafka has reported that it uses them.
    pub in_force: bool,
    /// Names the first line of the settings that a variable, a file or another unit hides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hidden_line: Option<BoundedText>,
    /// Names the first line for records that has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dead_line: Option<BoundedText>,
}

/// The topics or the SCRAM users that this pod has mounted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DeclarationSnapshot {
    /// That of the users is a hash with a secret key; `None` without that key, or without users.
    pub revision: Option<Fingerprint>,
    pub declared: usize,
    /// How many of them Kafka has. Only the agent that writes checks that.
    pub applied: Option<usize>,
    /// The first difference, or why the agent waits.
    pub obstacle: Option<BoundedText>,
    /// Names the topics that are not declared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<BoundedText>,
}

/// Changes of the cluster that a person has yet to finish. Kafka serves as before, so they are not conditions. One
/// agent of the cluster reports each of them, for `doctor`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct UnfinishedChanges {
    /// Controllers that were removed, and whose registrations may block an upgrade.
    pub removed_controllers: Vec<NodeId>,
    /// The same for fenced brokers that are not in the settings, if the agents do not remove their registrations.
    pub removed_brokers: Vec<NodeId>,
    /// Whether the finalized `metadata.version` is below that of the leader's release and of the settings.
    pub feature_upgrade: bool,
    /// Whether the quorum is dynamic, and the settings still have a static one.
    pub quorum_migration: bool,
    /// Whether this agent was ordered to rebalance its broker, and has not found the share complete since.
    pub rebalance: bool,
}

impl UnfinishedChanges {
    /// For each list. A compromised node could list thousands.
    pub const MAX_NODES: usize = 16;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StatusApiVersion {
    #[serde(rename = "kraftlet.dev/v1")]
    V1,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeInfo {
    /// The name of the pod, or of the host if there is no pod.
    pub pod: BoundedText,
    pub node_id: NodeId,
    #[serde(with = "open_enum")]
    pub roles: ProcessRoles,
    /// From the settings; `None` for an attached agent.
    pub cluster_name: Option<BoundedText>,
    /// `None` for an attached agent, whose properties do not have it.
    pub cluster_id: Option<BoundedText>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AgentInfo {
    pub version: BoundedText,
    #[serde(with = "json_format")]
    pub started_at: SystemTime,
    #[serde(with = "open_enum")]
    pub mode: AgentMode,
    /// How Kafka loads a new certificate; `None` if a newer agent reports another method.
    #[serde(default, serialize_with = "json_format::serialize", deserialize_with = "open_enum::deserialize_or_none")]
    pub reload: Option<ReloadSetting>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AgentMode {
    /// kraftlet wrote this node's configuration and installs its certificates.
    Managed,
    /// They are managed elsewhere. The agent only makes Kafka reload its certificates, and observes.
    Attached,
    /// Only read, from a newer agent. No agent writes it.
    Unknown,
}

named_enum!(AgentMode: Managed = "managed", Attached = "attached", Unknown = "unknown");
named_enum!(ReloadSetting: Engine = "engine", AdminApi = "adminApi");

impl OpenEnum for AgentMode {
    const FALLBACK: Self = Self::Unknown;
}

impl OpenEnum for ProcessRoles {
    /// A node with both roles must pass the checks of both.
    const FALLBACK: Self = Self::Combined;
}

/// The status of one certificate of the node: its installed leaf, its renewal, and the trust anchors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CertificateSnapshot {
    /// Its name in the settings. For an attached agent: the name of the keystore.
    pub name: BoundedText,
    /// The leaf in the keystore; `None` if there is none or it cannot be read.
    pub installed: Option<InstalledLeaf>,
    #[serde(with = "open_enum")]
    pub phase: RenewalPhase,
    #[serde(default, with = "json_format")]
    pub next_renewal_at: Option<SystemTime>,
    pub last_renewal: Option<RenewalOutcome>,
    /// Failed renewals since the last successful one.
    pub attempts: u32,
    /// Their errors: the latest one of each reason. If a source cannot issue a leaf, later errors are those of
    /// handshakes with the expired one.
    #[serde(default)]
    pub errors: RecentItems<RenewalOutcome>,
    /// The number of renewals since the agent started, by the reason they ended with.
    #[serde(default)]
    pub renewals_by_reason: BTreeMap<ReasonText, u64>,
    pub trust: TrustSnapshot,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InstalledLeaf {
    pub fingerprint: Fingerprint,
    /// Written as in a Kafka principal.
    pub subject: BoundedText,
    pub issuer: BoundedText,
    #[serde(with = "json_format")]
    pub not_before: SystemTime,
    #[serde(with = "json_format")]
    pub not_after: SystemTime,
    /// The trust anchor of its chain, if known.
    pub anchor: Option<Fingerprint>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RenewalPhase {
    /// The certificate is in use, and the next renewal is not due yet.
    Serving,
    Fetching,
    /// Checking the new certificate and writing the keystore.
    Installing,
    Reloading,
    /// Repeating TLS handshakes until every channel presents the new leaf.
    Verifying,
    /// The last attempt failed or must wait; it will be retried.
    Waiting,
    RollingBack,
    /// Only read, from a newer agent. No agent writes it.
    Unknown,
}

named_enum!(RenewalPhase: Serving, Fetching, Installing, Reloading, Verifying, Waiting, RollingBack, Unknown);

impl OpenEnum for RenewalPhase {
    const FALLBACK: Self = Self::Unknown;
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RenewalOutcome {
    /// `LeafRenewed`, or why it was not renewed.
    pub reason: ReasonText,
    pub message: BoundedText,
    #[serde(with = "json_format")]
    pub ended_at: SystemTime,
    #[serde(rename = "durationMs", with = "json_format")]
    pub duration: Duration,
    /// The time from writing the keystore until every channel presented the new leaf; `None` if that did not happen.
    #[serde(default, rename = "verifyDurationMs", with = "json_format")]
    pub verify_duration: Option<Duration>,
}

/// The trust anchors of a certificate, and the progress of a CA rotation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TrustSnapshot {
    pub anchors: Vec<AnchorSnapshot>,
    /// Those that every channel of this certificate has loaded, as the SSL engine reports or handshakes show.
    pub loaded_anchors: Vec<Fingerprint>,
    /// Trust anchors that are still needed: by a leaf in use on a channel, or by one that a rollback could restore.
    /// `None` if the leaf of some channel is unknown, and during a renewal with another CA.
    pub needed_anchors: Option<Vec<Fingerprint>>,
    pub stage: ReasonText,
    /// Names of the pods that this stage waits for.
    pub waits_for: Vec<BoundedText>,
    #[serde(with = "json_format")]
    pub since: SystemTime,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AnchorSnapshot {
    pub fingerprint: Fingerprint,
    pub subject: BoundedText,
    #[serde(with = "json_format")]
    pub not_after: SystemTime,
}

/// The status of one TLS channel of the node: a listener or a client, and the leaf it uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChannelSnapshot {
    /// Such as `listener CLIENT` or `raft client`.
    pub name: BoundedText,
    pub kind: ChannelKind,
    pub certificate: BoundedText,
    /// `None` if it is unknown which leaf is in use.
    pub leaf: Option<LeafInUse>,
    #[serde(with = "open_enum")]
    pub status: LeafStatus,
    #[serde(default, with = "json_format")]
    pub observed_at: Option<SystemTime>,
    /// The deadline for a restart of Kafka, if the channel cannot reload its certificate.
    #[serde(default, with = "json_format")]
    pub restart_needed_by: Option<SystemTime>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ChannelKind {
    Listener,
    /// The client for the controller listeners. It is a channel only if these use TLS.
    RaftClient,
    OtherClient,
    /// Only read, from a newer agent. No agent writes it.
    #[serde(other)]
    Unknown,
}

/// A leaf that a channel uses. If only the SSL engine has reported it, only its fingerprint may be known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LeafInUse {
    pub fingerprint: Fingerprint,
    #[serde(default, with = "json_format")]
    pub not_after: Option<SystemTime>,
    /// The trust anchor of its chain, if known.
    pub anchor: Option<Fingerprint>,
}

named_enum!(LeafStatus: Served = "served", Loaded = "loaded", InUseUntilReconnect = "inUseUntilReconnect",
    InUseUntilRestart = "inUseUntilRestart", Unknown = "unknown");

impl OpenEnum for LeafStatus {
    const FALLBACK: Self = Self::Unknown;
}

/// A log directory, with the space on its disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LogDirSnapshot {
    pub path: BoundedText,
    /// What Kafka can still write.
    pub free_bytes: u64,
    pub size_bytes: u64,
    /// `None` if the file system has no fixed number of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_inodes: Option<u64>,
    /// Whether the file system is read-only, not only the agent's mount of it.
    pub read_only: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AgentEvent {
    #[serde(with = "json_format")]
    pub at: SystemTime,
    pub reason: ReasonText,
    pub message: BoundedText,
}

/// The latest entries, oldest first. Those of another agent are limited as well.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<T>")]
pub struct RecentItems<T>(Vec<T>);

impl Snapshot {
    pub fn new(node: NodeInfo, agent: AgentInfo) -> Self {
        Self {
            api_version: StatusApiVersion::V1,
            taken_at: agent.started_at,
            clock_step: ClockStep::default(),
            is_starting_or_stopping: false,
            node,
            agent,
            formatted_as_new_at: None,
            had_records: false,
            certificates: Vec::new(),
            channels: Vec::new(),
            observed_at: None,
            quorum: None,
            controller: None,
            broker: None,
            startup: None,
            stop: None,
            peers: Vec::new(),
            vitals: VitalSigns::default(),
            cannot_observe: false,
            ports: Vec::new(),
            restart_pending: None,
            changed_keys: None,
            overridden_keys: Vec::new(),
            rack: None,
            bootstrap_address: None,
            cluster_nodes: None,
            members: None,
            log_ends: BTreeMap::new(),
            consumer_lag: ConsumerLag::Off,
            log_dirs: Vec::new(),
            unfinished: UnfinishedChanges::default(),
            access: None,
            rights: None,
            properties: None,
            declarations: BTreeMap::new(),
            conditions: Vec::new(),
            events: RecentItems::default(),
            orders: RecentItems::default(),
        }
    }

    /// Whether the node has left the settings, or is an optional broker that is drained. `false` if that is unknown, as
    /// for a controller of a static quorum.
    pub fn is_being_removed(&self) -> bool {
        let is_dynamic = self.quorum.as_ref().and_then(QuorumEvaluation::is_dynamic) == Some(true);
        let is_listed =
            |stop: &StopDecision| stop.removal_blockers.iter().any(|one| one.reason == Reason::NodeInSettings);
        let is_known = self.agent.mode != AgentMode::Attached && (self.node.roles.is_broker() || is_dynamic);
        is_known && self.stop.as_ref().is_some_and(|stop| !is_listed(stop))
    }

    /// Whether this controller counts as ready without a quorum, so that Kubernetes creates or publishes the other pods.
    pub fn awaits_pods(&self) -> bool {
        self.node.roles.is_controller() && self.quorum.as_ref().is_some_and(|quorum| quorum.awaits_pods)
    }

    pub fn set_changed_keys(&mut self, keys: Option<Vec<BoundedText>>) {
        self.restart_pending = keys.as_ref().map(|keys| !keys.is_empty());
        self.changed_keys = keys;
    }

    pub fn is_overridden(&self, key: &str) -> bool {
        self.overridden_keys.iter().any(|overridden| overridden.as_str() == key)
    }

    pub fn is_restart_pending(&self) -> bool {
        self.restart_pending == Some(true)
    }

    pub fn report_order(&mut self, order: OrderStatus) {
        match self.orders.0.iter_mut().find(|known| known.number == order.number) {
            Some(known) => *known = order,
            None => self.orders.push(order),
        }
    }
}

impl CertificateSnapshot {
    pub fn new(name: BoundedText, now: SystemTime) -> Self {
        let trust = TrustSnapshot {
            anchors: Vec::new(),
            loaded_anchors: Vec::new(),
            needed_anchors: None,
            stage: Reason::TrustAnchorsCurrent.into(),
            waits_for: Vec::new(),
            since: now,
        };
        Self {
            name,
            installed: None,
            phase: RenewalPhase::Fetching,
            next_renewal_at: None,
            last_renewal: None,
            attempts: 0,
            errors: RecentItems::default(),
            renewals_by_reason: BTreeMap::new(),
            trust,
        }
    }

    /// Ignored during a renewal: the leaf that a rollback may restore is on no channel then.
    pub fn set_needed_anchors(&mut self, needed: Option<Vec<Fingerprint>>) {
        if self.phase == RenewalPhase::Serving {
            self.trust.needed_anchors = needed;
        }
    }

    pub fn record_renewal(&mut self, outcome: RenewalOutcome) {
        let count = self.renewals_by_reason.entry(outcome.reason.clone()).or_default();
        *count = count.saturating_add(1);
        self.errors.0.retain(|one| one.reason != outcome.reason && !outcome.is_success());
        if !outcome.is_success() {
            self.errors.push(outcome.clone());
        }
        self.last_renewal = Some(outcome);
    }
}

impl RenewalOutcome {
    pub fn has_new_leaf(&self) -> bool {
        matches!(self.reason.known(), Some(Reason::LeafRenewed | Reason::ListenersRenewed))
    }

    pub fn is_success(&self) -> bool {
        self.has_new_leaf() || self.reason == Reason::LeafVerified
    }
}

impl InstalledLeaf {
    pub fn new(leaf: &X509, anchor: Option<Fingerprint>) -> Self {
        Self {
            fingerprint: leaf.fingerprint(),
            subject: BoundedText::new(leaf.subject()),
            issuer: BoundedText::new(leaf.issuer()),
            not_before: leaf.not_before(),
            not_after: leaf.not_after(),
            anchor,
        }
    }
}

impl AnchorSnapshot {
    pub fn new(anchor: &X509) -> Self {
        let subject = BoundedText::new(anchor.subject());
        Self { fingerprint: anchor.fingerprint(), subject, not_after: anchor.not_after() }
    }
}

impl From<&ChannelName> for ChannelKind {
    fn from(name: &ChannelName) -> Self {
        match name {
            ChannelName::Listener(_) => Self::Listener,
            ChannelName::Client(NodeClient::Raft) => Self::RaftClient,
            ChannelName::Client(_) => Self::OtherClient,
        }
    }
}

impl<T> RecentItems<T> {
    /// Enough for the retries of one night.
    pub const MAX_ENTRIES: usize = 50;

    pub fn push(&mut self, entry: T) {
        if self.0.len() >= Self::MAX_ENTRIES {
            self.0.remove(0);
        }
        self.0.push(entry);
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.0.iter()
    }
}

impl<T> Default for RecentItems<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> From<Vec<T>> for RecentItems<T> {
    fn from(mut all: Vec<T>) -> Self {
        all.drain(..all.len().saturating_sub(Self::MAX_ENTRIES));
        Self(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::order::OrderState;
    use crate::health::testing::{at, full_snapshot};

    #[test]
    fn newer_order_status_replaces_older() {
        let mut snapshot = full_snapshot();
        let mut order = snapshot.orders.iter().next().unwrap().clone();
        order.state = OrderState::Failed;
        snapshot.report_order(order.clone());
        assert_eq!(snapshot.orders.iter().collect::<Vec<_>>(), [&order]);
    }

    #[test]
    fn only_the_latest_entries_are_kept() {
        let mut recent = RecentItems::from(Vec::from_iter(0..RecentItems::<usize>::MAX_ENTRIES + 7));
        assert_eq!(recent.iter().count(), RecentItems::<usize>::MAX_ENTRIES);
        assert_eq!(recent.iter().next(), Some(&7));
        recent.push(0);
        assert_eq!(recent.iter().count(), RecentItems::<usize>::MAX_ENTRIES);
        assert_eq!(recent.iter().next(), Some(&8));
    }

    #[test]
    fn renewals_are_counted_by_reason() {
        let mut certificate = CertificateSnapshot::new(BoundedText::new("node"), at(0));
        for (reason, count) in [("SignerUnreachable", 1), ("LeafRenewed", 1), ("SignerUnreachable", 2)] {
            let reason = reason.parse::<ReasonText>().unwrap();
            certificate.record_renewal(RenewalOutcome {
                reason: reason.clone(),
                message: BoundedText::default(),
                ended_at: at(0),
                duration: Duration::ZERO,
                verify_duration: None,
            });
            assert_eq!(certificate.renewals_by_reason.get(&reason), Some(&count));
            assert_eq!(certificate.last_renewal.as_ref().map(|last| &last.reason), Some(&reason));
        }
    }
}
