//! Decides the next step of one node in a CA rotation.
//!
//! During a CA rotation each node must trust the certificates of all peers at every moment. So first every node
//! trusts both CAs, then the leaves are replaced, then the old CA is removed. Each node observes when its peers are
//! ready:
//!
//! | step | condition |
//! |---|---|
//! | trust both CAs | none: an additional trust anchor breaks no connection |
//! | install a leaf of the new CA | every peer was observed to trust the new CA |
//! | remove the old CA | no leaf that a peer uses, or could roll back to, depends on it |
//!
//! - The only state is the stores on the disk. The next step follows from them and from the observed peers. So a
//!   rotation continues after a crash at any point, and starts again if the source changes to yet another CA.
//! - The observations need not be simultaneous. A peer that trusts the new CA continues to do so, because its source
//!   names it. A peer that left the old CA does not return to it: its report includes the leaf that it could roll
//!   back to.
//! - A regular renewal checks no peer: those that trust the CA of the installed leaf also trust a new leaf of it.
//! - CAs are identified by the fingerprints of their certificates, and a leaf by all trust anchors under which it
//!   verifies. So a CA certificate that was renewed with the same key, or cross-signed, is another anchor for the
//!   same leaves and needs no stages.
//! - The node waits for unreachable peers, lists their names, and has no time limit: nothing breaks while both CAs
//!   are trusted. A node that is gone for good is no longer a peer once it is removed from the settings.
//! - A new pod is the exception: if the source has dropped the old CA, it is locked out until the leaves are replaced.
//!   Then only peers whose listeners respond are waited for. The others ask their source when they meet the new CA.
//!
//! Without kraftlet's SSL engine, Kafka's raft client keeps the stores that it loaded at start (KAFKA-20025). Then a
//! peer trusts a CA only when all its channels do, and the stages wait for restarts that a person triggers.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use crate::base::Reason;
use crate::certificates::renewal_task::{RenewalError, TaskResult};
use crate::certificates::truststore_change::{AnchorFingerprints, PlannedTruststore};
use crate::cluster::ReloadSetting;
use crate::pki;
use crate::pki::{Certificate, Fingerprint};

/// The observations of one node for one of its certificates.
#[derive(Debug, Clone)]
pub struct CaRotationObservation {
    /// How Kafka reloads stores, the same on all nodes.
    pub reload: ReloadSetting,
    /// The trust anchors in the installed truststore, each with its `not_after`.
    pub installed_anchors: BTreeMap<Fingerprint, SystemTime>,
    /// The current trust anchors of the source, with the additional anchors of the settings.
    pub source_anchors: AnchorFingerprints,
    /// The trust anchors under which the installed leaf verifies; `None` if there is no leaf or it has expired.
    pub installed_leaf: Option<AnchorFingerprints>,
    /// The trust anchors under which a fetched leaf verifies that is not installed yet.
    pub fetched_leaf: Option<AnchorFingerprints>,
    /// All nodes that use this certificate with each other. This node is one: its clients connect to its listeners.
    pub peers: Vec<CaRotationPeer>,
    /// Whether the truststore also verifies client certificates, which kraftlet cannot observe. They may be of the old
    /// CA, so it stays trusted until it expires or a person removes it.
    pub verifies_clients: bool,
    /// Anchors that clients no longer need: those of an order, and earlier certificates of a CA that stays.
    pub forgotten_anchors: AnchorFingerprints,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CaRotationPeer {
    /// The name of the pod, for messages.
    pub name: String,
    /// The report of its agent; `None` if the agent is unreachable, or its status cannot be read.
    pub report: Option<PeerTrustReport>,
    /// Whether all its listeners require a client certificate, and have accepted the fetched leaf as one.
    pub accepts_leaf: bool,
    /// For each leaf on its listeners, the anchors under which it verifies. Empty if a listener was unreachable.
    pub presented_leaves: Vec<AnchorFingerprints>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerTrustReport {
    /// The anchors in its truststore, which Kafka may not have loaded yet.
    pub installed: AnchorFingerprints,
    /// The anchors that all channels of the node trust now, including the raft client.
    pub trusted: AnchorFingerprints,
    /// For each leaf that a channel uses, or that the agent could roll back to, the anchors under which it verifies.
    pub leaves: Vec<AnchorFingerprints>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CaRotationStep {
    /// No rotation is in progress: truststore and source agree.
    Settled,
    /// Install these anchors immediately: the installed ones and the new ones of the source.
    InstallTrust(AnchorFingerprints),
    /// The source has another CA than the installed or fetched leaf. Fetch a new leaf in the slot of the node.
    FetchLeaf,
    InstallLeaf,
    RemoveAnchors(AnchorFingerprints),
    Wait(CaRotationCondition),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CaRotationCondition {
    pub stage: CaRotationStage,
    /// In the order of the settings. Empty if the stage does not depend on peers.
    pub not_ready_peers: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaRotationStage {
    /// Peers do not trust the new CA yet, or it is unknown whether they do.
    PeersDoNotTrustNewCa,
    /// The listeners of the peers trust the new CA. Their raft clients will after a restart.
    RestartNeededForTrust,
    /// Peers still use leaves of the old CA, or it is unknown whether they do.
    PeersUseOldCa,
    /// The listeners of the peers use new leaves. Their raft clients will after a restart.
    RestartNeededForLeaf,
    OldCaKeptForClients,
    TooManyTrustAnchors,
}

/// About as many as fit in a file of `MAX_PEM_BYTES` in `src/pki/chain.rs`. Public trust stores have about 150 CAs.
pub(crate) const MAX_ANCHORS: usize = 300;

/// Every agent reads its source twice a minute and trusts a new CA immediately.
const TRUST_STALL_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// A leaf is replaced within ten minutes. This allows for a failed attempt.
const LEAF_STALL_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Tests each anchor alone. Only trust matters here, so the chain should be valid at `now`.
pub fn verifying_anchors<'a>(
    leaf: &Certificate,
    intermediates: &[Certificate],
    anchors: impl IntoIterator<Item = &'a Certificate>,
    now: SystemTime,
) -> AnchorFingerprints {
    let verifies = |anchor: &&Certificate| {
        pki::verify_chain(leaf, intermediates, std::slice::from_ref(*anchor), now, None).is_ok()
    };
    anchors.into_iter().filter(verifies).map(Certificate::fingerprint).collect()
}

/// Whether the fetched leaf can be installed without checking the peers: it has the same CA as the installed leaf,
/// or no valid leaf is installed. A leaf that verifies under no anchor, such as one of a public CA, is presented only
/// to clients, which have their own truststore.
pub fn is_regular_renewal(leaf: Option<&AnchorFingerprints>, next: &AnchorFingerprints) -> bool {
    next.is_empty() || leaf.is_none_or(|leaf| intersects(leaf, next))
}

pub fn next_rotation_step(situation: &CaRotationObservation, now: SystemTime) -> CaRotationStep {
    let installed: AnchorFingerprints = situation.installed_anchors.keys().copied().collect();
    if !situation.source_anchors.is_subset(&installed) {
        let union = &installed | &situation.source_anchors;
        if union.len() <= MAX_ANCHORS {
            return CaRotationStep::InstallTrust(union);
        }
        // A leaf that all peers already trust can be installed even if the new anchors do not fit.
        let trusted = situation.fetched_leaf.as_ref().filter(|next| intersects(next, &installed));
        if trusted.is_some_and(|next| is_regular_renewal(situation.installed_leaf.as_ref(), next)) {
            return CaRotationStep::InstallLeaf;
        }
        return wait(CaRotationStage::TooManyTrustAnchors, Vec::new());
    }
    match (&situation.installed_leaf, &situation.fetched_leaf) {
        // Even if the source no longer names its CA.
        (leaf, Some(next)) if is_regular_renewal(leaf.as_ref(), next) => CaRotationStep::InstallLeaf,
        // The CA of the source has changed since the leaf was fetched.
        (_, Some(next)) if !intersects(next, &situation.source_anchors) => CaRotationStep::FetchLeaf,
        (_, Some(next)) => plan_leaf_of_new_ca(situation, next),
        // A leaf for clients may verify under no anchor.
        (Some(leaf), None) if !leaf.is_empty() && !intersects(leaf, &situation.source_anchors) => {
            CaRotationStep::FetchLeaf
        }
        (Some(_) | None, None) => plan_removal(situation, &installed, now),
    }
}

fn plan_leaf_of_new_ca(situation: &CaRotationObservation, next: &AnchorFingerprints) -> CaRotationStep {
    let mut not_ready: Vec<_> = situation.peers.iter().filter(|peer| !peer.trusts(next, situation.reload)).collect();

    // Without the engine, a peer that is left behind would need a restart.
    if situation.reload == ReloadSetting::Engine
        && situation.peers.iter().any(|peer| peer.is_locked_out(situation, next))
    {
        not_ready.retain(|peer| !peer.presented_leaves.is_empty());
    }

    if not_ready.is_empty() {
        return CaRotationStep::InstallLeaf;
    }
    let stages = [CaRotationStage::PeersDoNotTrustNewCa, CaRotationStage::RestartNeededForTrust];
    wait_for_peers(&not_ready, stages, |peer| peer.report.is_some() && peer.accepts_leaf)
}

fn plan_removal(situation: &CaRotationObservation, installed: &AnchorFingerprints, now: SystemTime) -> CaRotationStep {
    let unwanted = installed - &situation.source_anchors;
    if unwanted.is_empty() {
        return CaRotationStep::Settled;
    }
    let is_removable = |anchor: &Fingerprint| {
        !situation.verifies_clients
            || situation.forgotten_anchors.contains(anchor)
            || situation.installed_anchors.get(anchor).is_some_and(|not_after| *not_after < now)
    };
    let old: AnchorFingerprints = unwanted.into_iter().filter(is_removable).collect();
    if old.is_empty() {
        return wait(CaRotationStage::OldCaKeptForClients, Vec::new());
    }
    let kept = installed - &old;
    let not_ready: Vec<&CaRotationPeer> = situation.peers.iter().filter(|peer| !peer.uses_only(&kept)).collect();
    // Of several old CAs, the unused ones are removed. For an unreachable peer it is unknown which ones it uses.
    if let Some(leaves) = not_ready.iter().map(|peer| peer.leaves()).collect::<Option<Vec<_>>>() {
        let needed: AnchorFingerprints = leaves.into_iter().flatten().flatten().copied().collect();
        if !old.is_subset(&needed) {
            return CaRotationStep::RemoveAnchors(&old - &needed);
        }
    }
    wait_for_peers(&not_ready, [CaRotationStage::PeersUseOldCa, CaRotationStage::RestartNeededForLeaf], |peer| {
        situation.reload == ReloadSetting::AdminApi
            && peer.leaves().is_some()
            && peer.presented_leaves.iter().all(|leaf| intersects(leaf, &kept))
    })
}

/// Waits in `stage` for the peers that need more than a restart. If there are none, waits in `restart` for the others.
fn wait_for_peers(
    peers: &[&CaRotationPeer],
    [stage, restart]: [CaRotationStage; 2],
    needs_only_restart: impl Fn(&CaRotationPeer) -> bool,
) -> CaRotationStep {
    let (restartable, others): (Vec<&CaRotationPeer>, _) = peers.iter().partition(|peer| needs_only_restart(peer));
    let (stage, peers) = if others.is_empty() { (restart, restartable) } else { (stage, others) };
    wait(stage, peers.into_iter().map(|peer| peer.name.clone()).collect())
}

fn wait(stage: CaRotationStage, not_ready_peers: Vec<String>) -> CaRotationStep {
    CaRotationStep::Wait(CaRotationCondition { stage, not_ready_peers })
}

fn intersects(a: &AnchorFingerprints, b: &AnchorFingerprints) -> bool {
    !a.is_disjoint(b)
}

impl CaRotationPeer {
    /// Whether all channels of the peer trust a leaf that verifies under one of these anchors.
    fn trusts(&self, issuers: &AnchorFingerprints, reload: ReloadSetting) -> bool {
        let is_reported = self.report.as_ref().is_some_and(|report| intersects(&report.trusted, issuers));
        // With the SSL engine all channels use one file and check it at each handshake, so one listener proves it for
        // all. Without it a listener proves nothing about the raft client.
        is_reported || reload == ReloadSetting::Engine && self.accepts_leaf
    }

    /// Whether the peer refuses the installed leaf of this node, and would accept the `next` one.
    fn is_locked_out(&self, situation: &CaRotationObservation, next: &AnchorFingerprints) -> bool {
        let Some((report, leaf)) = self.report.as_ref().zip(situation.installed_leaf.as_ref()) else { return false };
        // An anchor that this node does not have may be another certificate of the old CA.
        let are_all_known = report.installed.iter().all(|anchor| situation.installed_anchors.contains_key(anchor));
        are_all_known && intersects(&report.installed, next) && !intersects(&report.installed, leaf)
    }

    /// Whether all leaves that the peer reports and presents verify under `anchors`.
    fn uses_only(&self, anchors: &AnchorFingerprints) -> bool {
        self.leaves().is_some_and(|mut leaves| leaves.all(|leaf| intersects(leaf, anchors)))
    }

    /// The leaves that the peer reports and presents; `None` if either is unknown.
    fn leaves(&self) -> Option<impl Iterator<Item = &AnchorFingerprints>> {
        let reported = self.report.as_ref().map(|report| &report.leaves).filter(|leaves| !leaves.is_empty())?;
        (!self.presented_leaves.is_empty()).then(|| reported.iter().chain(&self.presented_leaves))
    }
}

impl CaRotationStep {
    /// The truststore after this step, from the trust anchors that it was planned with.
    pub fn truststore(&self, installed: &[Certificate], source: &[Certificate]) -> PlannedTruststore {
        let anchors: Vec<Certificate> = match self {
            Self::InstallTrust(_) => {
                let added = source.iter().filter(|one| !installed.contains(one));
                installed.iter().chain(added).cloned().collect()
            }
            Self::RemoveAnchors(old) => {
                installed.iter().filter(|one| !old.contains(&one.fingerprint())).cloned().collect()
            }
            Self::Settled | Self::FetchLeaf | Self::InstallLeaf | Self::Wait(_) => Vec::new(),
        };
        if anchors.is_empty() { PlannedTruststore::Unchanged } else { PlannedTruststore::Anchors(anchors) }
    }

    /// What the step means for the renewal that wants to install the fetched leaf.
    pub fn task_result(&self) -> TaskResult {
        match self {
            Self::InstallTrust(_) => TaskResult::TruststoreFirst,
            Self::Wait(wait) => TaskResult::PeersNotReady(wait.error()),
            Self::FetchLeaf => {
                let message = "the source has changed its CA since it issued the fetched certificate";
                TaskResult::LeafOutdated(RenewalError::new(Reason::SourceCaChanged, message))
            }
            Self::Settled | Self::InstallLeaf | Self::RemoveAnchors(_) => TaskResult::PeersReady,
        }
    }
}

impl CaRotationCondition {
    pub fn error(&self) -> RenewalError {
        let names = self.not_ready_peers.join(", ");
        let (reason, message) = match self.stage {
            CaRotationStage::PeersDoNotTrustNewCa => {
                (Reason::NewCaNotTrusted, format!("the new CA is not known to be trusted by {names}"))
            }
            CaRotationStage::RestartNeededForTrust => (
                Reason::RestartNeededForTrust,
                format!("Kafka has to be restarted before its raft client trusts the new CA: {names}"),
            ),
            CaRotationStage::PeersUseOldCa => {
                (Reason::OldCaInUse, format!("the old CA may still be needed by {names}"))
            }
            CaRotationStage::RestartNeededForLeaf => (
                Reason::RestartNeededForLeaf,
                format!("Kafka has to be restarted before its raft client uses a certificate from the new CA: {names}"),
            ),
            CaRotationStage::OldCaKeptForClients => (
                Reason::OldCaRetained,
                "clients may use the old CA until it expires or `kraftlet forget-old-trust` removes it".to_owned(),
            ),
            CaRotationStage::TooManyTrustAnchors => (
                Reason::TrustAnchorLimitExceeded,
                format!("the old and new trust anchors together exceed the limit of {MAX_ANCHORS}"),
            ),
        };
        RenewalError::new(reason, message)
    }

    /// Whether the wait has lasted so long that it needs the attention of a person. The node continues to wait.
    pub fn is_stalled(&self, waited: Duration) -> bool {
        match self.stage {
            CaRotationStage::PeersDoNotTrustNewCa => TRUST_STALL_TIMEOUT <= waited,
            CaRotationStage::PeersUseOldCa => LEAF_STALL_TIMEOUT <= waited,
            CaRotationStage::RestartNeededForTrust
            | CaRotationStage::RestartNeededForLeaf
            | CaRotationStage::TooManyTrustAnchors => true,
            CaRotationStage::OldCaKeptForClients => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::testing;

    const OLD: &str = "old";
    const NEW: &str = "new";

    fn anchors(names: &[&str]) -> AnchorFingerprints {
        names.iter().map(|name| Fingerprint::of(name.as_bytes())).collect()
    }

    fn peer(name: &str, trusted: &[&str], leaf: &str) -> CaRotationPeer {
        let leaves = vec![anchors(&[leaf])];
        let report =
            Some(PeerTrustReport { installed: anchors(trusted), trusted: anchors(trusted), leaves: leaves.clone() });
        CaRotationPeer { name: name.to_owned(), report, accepts_leaf: false, presented_leaves: leaves }
    }

    fn situation(installed: &[&str], source: &[&str], leaf: &str, peers: &[CaRotationPeer]) -> CaRotationObservation {
        let ends_at = testing::now() + testing::days(365);
        CaRotationObservation {
            reload: ReloadSetting::Engine,
            installed_anchors: anchors(installed).into_iter().map(|anchor| (anchor, ends_at)).collect(),
            source_anchors: anchors(source),
            installed_leaf: Some(anchors(&[leaf])),
            fetched_leaf: None,
            peers: peers.to_vec(),
            verifies_clients: false,
            forgotten_anchors: AnchorFingerprints::new(),
        }
    }

    fn with_next(mut situation: CaRotationObservation, next: &[&str]) -> CaRotationObservation {
        situation.fetched_leaf = Some(anchors(next));
        situation
    }

    fn check(situation: &CaRotationObservation, want: &CaRotationStep) {
        assert_eq!(next_rotation_step(situation, testing::now()), *want, "{situation:?}");
    }

    fn waits(stage: CaRotationStage, for_whom: &[&str]) -> CaRotationStep {
        wait(stage, for_whom.iter().map(|name| (*name).to_owned()).collect())
    }

    #[test]
    fn regular_renewal_checks_no_peer() {
        let unreachable = CaRotationPeer {
            name: "kafka-1".to_owned(),
            report: None,
            accepts_leaf: false,
            presented_leaves: Vec::new(),
        };
        let regular = situation(&[OLD], &[OLD], OLD, &[unreachable]);
        check(&regular, &CaRotationStep::Settled);
        check(&with_next(regular.clone(), &[OLD]), &CaRotationStep::InstallLeaf);
        // The CA certificate was renewed with the same key: the leaf verifies under both.
        let renewed = situation(&[OLD, NEW], &[NEW], OLD, &regular.peers);
        check(&with_next(renewed, &[OLD, NEW]), &CaRotationStep::InstallLeaf);
        // The source names only the new CA, and still issues from the old one.
        let early = situation(&[OLD, NEW], &[NEW], OLD, &regular.peers);
        check(&with_next(early, &[OLD]), &CaRotationStep::InstallLeaf);
        let expired =
            CaRotationObservation { installed_leaf: None, ..situation(&[OLD, NEW], &[NEW], OLD, &regular.peers) };
        for ca in [OLD, NEW] {
            check(&with_next(expired.clone(), &[ca]), &CaRotationStep::InstallLeaf);
        }
    }

    #[test]
    fn rotation_has_three_stages() {
        let both = [OLD, NEW];
        check(&situation(&[OLD], &[NEW], OLD, &[]), &CaRotationStep::InstallTrust(anchors(&both)));
        let early = [peer("kafka-1", &[OLD], OLD), peer("kafka-2", &both, OLD)];
        check(&situation(&both, &[NEW], OLD, &early), &CaRotationStep::FetchLeaf);
        let moving = with_next(situation(&both, &[NEW], OLD, &early), &[NEW]);
        check(&moving, &waits(CaRotationStage::PeersDoNotTrustNewCa, &["kafka-1"]));
        let ready = [peer("kafka-1", &both, OLD), peer("kafka-2", &both, OLD)];
        check(&with_next(situation(&both, &[NEW], OLD, &ready), &[NEW]), &CaRotationStep::InstallLeaf);
        let half = [peer("kafka-1", &both, OLD), peer("kafka-2", &both, NEW)];
        check(&situation(&both, &[NEW], NEW, &half), &waits(CaRotationStage::PeersUseOldCa, &["kafka-1"]));
        let done = [peer("kafka-1", &both, NEW), peer("kafka-2", &[NEW], NEW)];
        check(&situation(&both, &[NEW], NEW, &done), &CaRotationStep::RemoveAnchors(anchors(&[OLD])));
        check(&situation(&[NEW], &[NEW], NEW, &done), &CaRotationStep::Settled);
    }

    #[test]
    fn probe_proves_trust_only_with_the_engine() {
        let mut probed = peer("kafka-1", &[OLD], OLD);
        probed.accepts_leaf = true;
        let both = [OLD, NEW];
        let mut moving = with_next(situation(&both, &[NEW], OLD, &[probed.clone()]), &[NEW]);
        check(&moving, &CaRotationStep::InstallLeaf);
        moving.reload = ReloadSetting::AdminApi;
        check(&moving, &waits(CaRotationStage::RestartNeededForTrust, &["kafka-1"]));
        moving.peers.push(peer("kafka-2", &[OLD], OLD));
        check(&moving, &waits(CaRotationStage::PeersDoNotTrustNewCa, &["kafka-2"]));
        probed.report = None;
        moving.peers = vec![probed];
        check(&moving, &waits(CaRotationStage::PeersDoNotTrustNewCa, &["kafka-1"]));
    }

    #[test]
    fn old_leaf_of_raft_client_keeps_old_ca() {
        let both = [OLD, NEW];
        let mut behind = peer("kafka-1", &both, NEW);
        behind.report = Some(PeerTrustReport {
            installed: anchors(&both),
            trusted: anchors(&both),
            leaves: vec![anchors(&[NEW]), anchors(&[OLD])],
        });
        let mut leaving = situation(&both, &[NEW], NEW, &[behind]);
        check(&leaving, &waits(CaRotationStage::PeersUseOldCa, &["kafka-1"]));
        leaving.reload = ReloadSetting::AdminApi;
        check(&leaving, &waits(CaRotationStage::RestartNeededForLeaf, &["kafka-1"]));
    }

    #[test]
    fn unreachable_peer_is_waited_for() {
        let both = [OLD, NEW];
        let mut unreachable = peer("kafka-1", &both, NEW);
        unreachable.presented_leaves = Vec::new();
        let leaving = situation(&both, &[NEW], NEW, &[unreachable.clone()]);
        check(&leaving, &waits(CaRotationStage::PeersUseOldCa, &["kafka-1"]));
        unreachable.report = None;
        let moving = with_next(situation(&both, &[NEW], OLD, &[unreachable]), &[NEW]);
        check(&moving, &waits(CaRotationStage::PeersDoNotTrustNewCa, &["kafka-1"]));
    }

    #[test]
    fn locked_out_pod_ends_the_wait_for_a_stopped_peer() {
        let both = [OLD, NEW];
        let stopped = CaRotationPeer { report: None, presented_leaves: Vec::new(), ..peer("kafka-2", &[], OLD) };
        let beside = |trusted: &[&str], other: &CaRotationPeer| {
            with_next(situation(&both, &[NEW], OLD, &[peer("kafka-1", trusted, NEW), other.clone()]), &[NEW])
        };
        check(&beside(&[NEW], &stopped), &CaRotationStep::InstallLeaf);

        let wait = waits(CaRotationStage::PeersDoNotTrustNewCa, &["kafka-2"]);
        check(&beside(&both, &stopped), &wait);
        check(&beside(&[NEW, "unknown"], &stopped), &wait);
        check(&beside(&[NEW], &peer("kafka-2", &[OLD], OLD)), &wait);
        check(&CaRotationObservation { reload: ReloadSetting::AdminApi, ..beside(&[NEW], &stopped) }, &wait);
    }

    #[test]
    fn unused_old_ca_is_removed_first() {
        let all = ["older", OLD, NEW];
        let leaving = situation(&all, &[NEW], NEW, &[peer("kafka-1", &all, OLD)]);
        check(&leaving, &CaRotationStep::RemoveAnchors(anchors(&["older"])));
    }

    #[test]
    fn old_ca_is_kept_for_clients_until_removed() {
        let mut done = situation(&[OLD, NEW], &[NEW], NEW, &[peer("kafka-1", &[NEW], NEW)]);
        done.verifies_clients = true;
        check(&done, &waits(CaRotationStage::OldCaKeptForClients, &[]));
        let drop = CaRotationStep::RemoveAnchors(anchors(&[OLD]));
        check(&CaRotationObservation { forgotten_anchors: anchors(&[OLD]), ..done.clone() }, &drop);
        for ends_at in done.installed_anchors.values_mut() {
            *ends_at = testing::now() - testing::days(1);
        }
        check(&done, &drop);
    }

    #[test]
    fn leaf_of_former_source_ca_is_fetched_again() {
        let moving = with_next(situation(&[OLD, NEW, "newest"], &["newest"], OLD, &[]), &[NEW]);
        check(&moving, &CaRotationStep::FetchLeaf);
        assert!(matches!(next_rotation_step(&moving, testing::now()).task_result(), TaskResult::LeafOutdated(_)));
    }

    #[test]
    fn leaf_of_a_public_ca_waits_for_no_peer() {
        let mut public = with_next(situation(&[OLD], &[OLD], OLD, &[peer("kafka-1", &[OLD], OLD)]), &[]);
        check(&public, &CaRotationStep::InstallLeaf);
        public.installed_leaf = Some(AnchorFingerprints::new());
        check(&public, &CaRotationStep::InstallLeaf);
    }

    #[test]
    fn truststore_size_is_limited() {
        let names: Vec<String> = (0..MAX_ANCHORS).map(|number| number.to_string()).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        check(&situation(&names, &[NEW], OLD, &[]), &waits(CaRotationStage::TooManyTrustAnchors, &[]));
    }

    #[test]
    fn long_wait_names_its_peers_and_is_stalled() {
        let wait = CaRotationCondition {
            stage: CaRotationStage::PeersDoNotTrustNewCa,
            not_ready_peers: vec!["kafka-1".to_owned(), "kafka-2".to_owned()],
        };
        let error = wait.error();
        assert_eq!(error.reason, Reason::NewCaNotTrusted);
        assert_eq!(error.message, "the new CA is not known to be trusted by kafka-1, kafka-2");
        assert!(!wait.is_stalled(Duration::from_secs(299)) && wait.is_stalled(Duration::from_secs(300)));
    }

    #[test]
    fn leaf_verifies_under_all_certificates_of_its_ca() {
        let ca = testing::root("ca");
        let leaf = ca.sign(testing::leaf_params("node", &["a"]));
        let mut params = testing::ca_params("ca");
        params.not_after = (testing::now() + testing::days(9000)).into();
        let renewed = params.self_signed(&ca.key_pair).unwrap();
        let renewed = Certificate::from_der(renewed.der()).unwrap();
        let other = testing::root("ca");
        let all = [&ca.certificate, &renewed, &other.certificate];
        let found = verifying_anchors(&leaf.certificate, &[], all, testing::now());
        assert_eq!(found, [ca.certificate.fingerprint(), renewed.fingerprint()].into());
    }
}
