//! What the signer publishes about the CA of a cluster, for people and commands that may not read its Secret.
//!
//! It is a part of the published policy. So a signer of an earlier release removes it, and leaves no outdated copy.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::reporting::{BoundedText, HealthCondition, json_format};
use crate::kubernetes::policy_key;
use crate::pki::{Certificate, Fingerprint};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PublishedCaStatus {
    /// At any time, the leaves that the signer has issued with the published CAs end within so many days. `None` if it
    /// has no complete record of them, as with a user's CA.
    pub leaves_end_within_days: Option<u32>,
    pub conditions: Vec<HealthCondition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub succession: Option<CaSuccession>,
}

/// Which CA signs, and which one follows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CaSuccession {
    pub signing: PublishedCa,
    pub next: Option<PublishedCa>,
    /// `None` also while the next CA is not published yet, or fails its trial.
    #[serde(default, with = "json_format")]
    pub next_signs_at: Option<SystemTime>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PublishedCa {
    pub subject: BoundedText,
    pub fingerprint: Fingerprint,
    #[serde(with = "json_format")]
    pub not_after: SystemTime,
}

impl PublishedCa {
    pub(crate) fn of(ca: &Certificate) -> Self {
        Self { subject: BoundedText::new(ca.subject()), fingerprint: ca.fingerprint(), not_after: ca.not_after() }
    }
}

/// The key of the CA's latest revision, beside the trust anchors and in `kraftlet-state`.
pub(crate) fn ca_revision_key(cluster: &str) -> String {
    format!("{cluster}.ca-revision")
}

impl PublishedCaStatus {
    /// Its key in the policy.
    pub const KEY: &str = "caStatus";

    /// No signer publishes less, whatever its flags. So this limit also holds if a restored Secret lacks the record of
    /// later leaves, and if a command signs with the key of the CA.
    pub const MIN_LEAF_LIMIT: Duration = Duration::from_hours(365 * 24);

    /// `data` is that of the ConfigMap with the trust anchors. A status that is missing or damaged is empty.
    pub fn read(data: &BTreeMap<String, String>, cluster: &str) -> Self {
        let policy = data.get(&policy_key(cluster)).and_then(|text| serde_json::from_str::<Value>(text).ok());
        policy.and_then(|policy| Self::deserialize(policy.get(Self::KEY)?).ok()).unwrap_or_default()
    }

    pub fn leaves_end_within(&self) -> Option<Duration> {
        self.leaves_end_within_days.map(|days| Self::MIN_LEAF_LIMIT.max(Duration::from_hours(24) * days))
    }
}
