//! What the Secret of a CA records besides certificates and private keys.

use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::base::{parse_time, reporting};
use crate::state::ca::owner::CaOwner;
use crate::state::ca::secret::format::CREATED_FOR;
use crate::state::ca::secret::object::CaSecret;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaTime {
    /// No leaf of the current CA expires later.
    LeavesUntil,
    /// By then, each client that needs the next CA has had to load new files.
    ClientsUntil,
    /// When the next CA was published.
    NextTrustedSince,
    /// No leaf of an earlier CA expires later.
    OldUntil,
    /// Set by `rotate-ca` on a copy: until then it signs although the user's Secret is deleted.
    CompletingUntil,
}

/// Set by a person: additional names for the leaves, separated by spaces or commas. An entry with a leading dot
/// (`.kafka.example.com`) permits all names below it.
pub const ALLOWED_NAMES: &str = "kraftlet.dev/allowed-names";

/// On a user's Secret, with the value `issuer`: the nodes trust only the CA that signs, and `ca.crt` is for clients.
pub(crate) const ANCHORS: &str = "kraftlet.dev/anchors";

/// Set by a person: the CA that was set aside or retired, and shall return. The signer removes it.
pub(crate) const RESTORE: &str = "kraftlet.dev/restore";

/// Set by a person, with any value: start a rotation now. It is removed when the next CA signs. Without it, the next CA
/// waits as in an automatic rotation.
pub(super) const ROTATE: &str = "kraftlet.dev/rotate";

/// The values that `rotate-ca` gives [`ROTATE`]. The first one only orders the next CA, and does not shorten its wait.
const ROTATE_PATIENTLY: &str = "wait-for-clients";
const ROTATE_WITH_LOCK_OUT: &str = "lock-out";

/// The only key of a Secret that orders a new CA: the SHA-256 of the published trust anchors, in hex.
pub(crate) const ORDER_KEY: &str = "replace-ca";

/// A number that grows when a CA starts to sign or is removed, so that an old backup has a lower one. It is at least the
/// `not_before` of the oldest trust anchor in seconds, which also orders the Secrets of releases that did not count.
pub(crate) const REVISION: &str = "kraftlet.dev/ca-revision";

/// The revision of a user's CAs until the cluster's first leaf. It is lower than any that a node knows, because a tool
/// may have issued these CAs while the cluster is being restored.
pub(crate) const UNUSED_REVISION: u64 = 0;

pub(super) const TENANT: &str = "kraftlet.dev/tenant";

/// It is a key and no annotation, so that it is not passed on to the next tenant.
pub(super) const EARLIER_CLUSTER_IDS: &str = "earlier-cluster-ids";

pub(super) const INPUT: &str = "kraftlet.dev/ca-input";
pub(super) const INPUT_REFUSED: &str = "kraftlet.dev/input-refused";
const ISSUER_ONLY: &str = "kraftlet.dev/issuer-only";
const KEY_KEPT: &str = "kraftlet.dev/key-kept";
/// The host names of the certificate with which the signer tests a user's CA.
const NODE_NAMES: &str = "kraftlet.dev/node-names";
const RETIRED: &str = "retired-cas";
const SET_ASIDE_AT: &str = "kraftlet.dev/set-aside-at";

impl CaTime {
    pub(super) const fn annotation(self) -> &'static str {
        match self {
            Self::LeavesUntil => "kraftlet.dev/leaves-until",
            Self::ClientsUntil => "kraftlet.dev/clients-until",
            Self::NextTrustedSince => "kraftlet.dev/next-trusted-since",
            Self::OldUntil => "kraftlet.dev/old-until",
            Self::CompletingUntil => "kraftlet.dev/completing-until",
        }
    }
}

/// The progress of a rotation.
impl CaSecret {
    /// `fallback` replaces a value that is not a timestamp. An error would stop the renewals of the whole cluster.
    pub(crate) fn time(&self, time: CaTime, fallback: Option<SystemTime>) -> Option<SystemTime> {
        parse_time(self.annotation(time.annotation())?).or(fallback)
    }

    /// Rounds up to whole seconds: no leaf expires after the recorded time.
    pub fn with_time(mut self, time: CaTime, at: SystemTime) -> Self {
        let at = at.checked_add(Duration::from_millis(999)).unwrap_or(at);
        self.annotate(time.annotation(), format!("{:.0}", reporting::rfc3339(at)));
        self
    }

    /// Lets the next CA wait for every leaf that has been issued, because it is unknown which of them clients have.
    pub(crate) fn with_unknown_clients(mut self) -> Self {
        if let Some(until) = self.annotation(CaTime::LeavesUntil.annotation()).map(str::to_owned) {
            self.annotate(CaTime::ClientsUntil.annotation(), until);
        }
        self
    }

    pub(crate) fn has_leaves(&self) -> bool {
        self.annotation(CaTime::LeavesUntil.annotation()).is_some()
    }

    pub(crate) fn counted_revision(&self) -> Option<u64> {
        self.annotation(REVISION)?.parse().ok()
    }

    pub(crate) fn set_revision(&mut self, revision: u64) {
        self.annotate(REVISION, revision);
    }

    /// Marks the Secret as later than all with this revision. An unused copy stays unused.
    pub(crate) fn with_revision_after(mut self, earlier: u64) -> Self {
        if earlier != UNUSED_REVISION || !self.is_copy() {
            self.set_revision(earlier.saturating_add(1));
        }
        self
    }
}

/// The cluster for which the CA signs.
impl CaSecret {
    /// The `clusterId` and the uid of the namespace, with a space between them. Empty if none is recorded.
    pub(crate) fn tenant(&self) -> &str {
        self.annotation(TENANT).unwrap_or_default()
    }

    /// The ids of the clusters for which the CA has signed, the latest first. Empty if no tenant is recorded.
    pub(crate) fn cluster_ids(&self) -> Vec<&str> {
        let Some((latest, _)) = self.tenant().split_once(' ') else { return Vec::new() };
        std::iter::once(latest).chain(self.lines(EARLIER_CLUSTER_IDS)).collect()
    }

    /// `earlier_ids` has one `clusterId` a line.
    pub(crate) fn set_tenant(&mut self, tenant: &str, earlier_ids: &str) {
        if !earlier_ids.is_empty() {
            self.put(EARLIER_CLUSTER_IDS, earlier_ids);
        }
        self.annotate(TENANT, tenant);
    }

    /// Takes over the tenant, and the allowed names if `other` has any.
    pub(crate) fn with_tenant_of(mut self, other: &Self) -> Self {
        self.set_annotation(TENANT, other.annotation(TENANT));
        if let Some(names) = other.annotation(ALLOWED_NAMES) {
            self.set_allowed_names(names);
        }
        self
    }

    pub(crate) fn allowed_names(&self) -> &str {
        self.annotation(ALLOWED_NAMES).unwrap_or_default()
    }

    pub(crate) fn set_allowed_names(&mut self, names: &str) {
        self.annotate(ALLOWED_NAMES, names);
    }

    pub(crate) fn node_names(&self) -> &str {
        self.annotation(NODE_NAMES).unwrap_or_default()
    }

    pub(crate) fn set_node_names(&mut self, names: &str) {
        self.annotate(NODE_NAMES, names);
    }

    pub(crate) fn mark_set_aside(&mut self, owner: &CaOwner, now: SystemTime) {
        self.annotate(CREATED_FOR, owner);
        self.annotate(SET_ASIDE_AT, Timestamp::try_from(now).unwrap_or_default());
    }

    /// False after the CA has returned.
    pub(crate) fn is_set_aside_for(&self, owner: &CaOwner) -> bool {
        let is_of_owner = self.annotation(CREATED_FOR) == Some(owner.to_string().as_str());
        is_of_owner && self.annotation(SET_ASIDE_AT).is_some() && !self.data.is_empty()
    }

    pub(crate) fn set_aside_at(&self) -> Option<Timestamp> {
        self.annotation(SET_ASIDE_AT)?.parse().ok()
    }
}

/// The imports of a user's CAs.
impl CaSecret {
    /// The name of the user's Secret that this one follows.
    pub(crate) fn input_name(&self) -> Option<&str> {
        self.annotation(INPUT)
    }

    pub fn set_input_name(&mut self, name: &str) {
        self.annotate(INPUT, name);
    }

    /// Why the signer has not imported the current content of the user's Secret.
    pub(crate) fn input_refusal(&self) -> Option<&str> {
        self.annotation(INPUT_REFUSED)
    }

    pub(crate) fn set_input_refusal(&mut self, message: Option<&str>) {
        self.set_annotation(INPUT_REFUSED, message);
    }

    /// Whether a copy reads its input as if that had [`ANCHORS`]. It is chosen with the first CA of a cluster.
    pub(crate) fn trusts_only_issuer(&self) -> bool {
        self.annotation(ISSUER_ONLY).is_some()
    }

    pub(crate) fn set_trusts_only_issuer(&mut self, is_chosen: bool) {
        self.set_annotation(ISSUER_ONLY, is_chosen.then_some("true"));
    }

    /// Whether the last import has brought no new key, although it looks like a change of the CA.
    pub(crate) fn is_key_kept(&self) -> bool {
        self.annotation(KEY_KEPT).is_some()
    }

    pub(crate) fn set_key_kept(&mut self, is_kept: bool) {
        self.set_annotation(KEY_KEPT, is_kept.then_some("true"));
    }

    /// A line for each CA that is no longer trusted, the latest first: the digest of its key, and its fingerprint.
    pub(crate) fn retired(&self) -> impl Iterator<Item = &str> {
        self.lines(RETIRED)
    }

    /// Removes these lines. Of a damaged text, it returns all that can be read.
    pub(crate) fn take_retired(&mut self) -> String {
        String::from_utf8_lossy(self.data.remove(RETIRED).unwrap_or_default().expose()).into_owned()
    }

    pub(crate) fn set_retired(&mut self, lines: &[String]) {
        self.put(RETIRED, lines.join("\n"));
    }
}

/// The orders of people, and the merge patches with which commands give them.
impl CaSecret {
    /// The value of [`ANCHORS`].
    pub(crate) fn ordered_anchors(&self) -> Option<&str> {
        self.annotation(ANCHORS)
    }

    /// The value of [`ORDER_KEY`], if the Secret is an order for a new CA.
    pub(crate) fn replacement_order(&self) -> Option<&[u8]> {
        if self.data.len() != 1 {
            return None;
        }
        self.data.get(ORDER_KEY).map(|digest| digest.expose().trim_ascii())
    }

    pub(crate) fn has_rotation_order(&self) -> bool {
        self.annotation(ROTATE).is_some_and(|order| order != ROTATE_PATIENTLY || self.next_certificate().is_none())
    }

    pub(crate) fn has_restore_order(&self) -> bool {
        self.annotation(RESTORE).is_some()
    }

    pub(crate) fn take_restore_order(&mut self) -> Option<String> {
        self.metadata.annotations.remove(RESTORE)
    }

    pub(crate) fn rotation_patch(&self, locks_out: bool) -> Value {
        self.patch_of_this_version(ROTATE, if locks_out { ROTATE_WITH_LOCK_OUT } else { ROTATE_PATIENTLY })
    }

    /// Gives the next CA the longest wait, also with a signer of an earlier release. `None` if it has that already, or if
    /// the rotation began with `--lock-out`. The CA that signs expires at `not_after`.
    pub(crate) fn long_wait_patch(&self, not_after: SystemTime) -> Option<Value> {
        if self.is_copy() {
            let is_shorter = self.time(CaTime::ClientsUntil, None) < Some(not_after);
            let until = format!("{:.0}", reporting::rfc3339(not_after));
            return is_shorter.then(|| self.time_patch(CaTime::ClientsUntil, &until));
        }
        let is_ordered = self.annotation(ROTATE).is_some_and(|order| order != ROTATE_WITH_LOCK_OUT);
        is_ordered.then(|| self.patch_of_this_version(ROTATE, Value::Null))
    }

    pub(crate) fn input_patch(&self, name: &str) -> Value {
        self.patch_of_this_version(INPUT, name)
    }

    pub(crate) fn time_patch(&self, time: CaTime, at: &str) -> Value {
        self.patch_of_this_version(time.annotation(), at)
    }

    /// Sets or removes [`CaTime::CompletingUntil`], in any version of the Secret.
    pub(crate) fn completing_patch(until: Option<String>) -> Value {
        json!({"metadata": {"annotations": {CaTime::CompletingUntil.annotation(): until}}})
    }

    fn patch_of_this_version(&self, annotation: &str, value: impl Into<Value>) -> Value {
        json!({"metadata": {"resourceVersion": self.resource_version(), "annotations": {annotation: value.into()}}})
    }
}
