//! The keys and files of the records, and what becomes of two copies of one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde_json::{Value, json};

use crate::base::{Reason, ReportedError};
use crate::cluster::{Cluster, ClusterIdentity, IDENTITY_KEY};
use crate::kafka::ClusterId;
use crate::state::log_ends::LOG_ENDS_KEY;
use crate::state::recovery_record::{RECOVERY_KEY, RecoveryRecord};
use crate::state::revocation_list::{REVOCATIONS_KEY, RevocationList};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateRecord {
    Revocations,
    Recovery,
}

pub type ConfigMapData = BTreeMap<String, String>;

/// One for all clusters of a namespace. With a fixed name, RBAC can grant write access to this ConfigMap alone.
pub const STATE_CONFIG_MAP: &str = "kraftlet-state";

/// The version of the names of the keys. Each record has a version of its own.
pub(crate) const FORMAT_ANNOTATION: (&str, &str) = ("kraftlet.dev/state-format", "1");

/// In the mount of the settings.
const STATE_FOLDER: &str = "kraftlet-state";

impl StateRecord {
    pub const ALL: [Self; 2] = [Self::Revocations, Self::Recovery];

    /// Its key in the ConfigMap of the settings, and the name of its files.
    pub fn name(self) -> &'static str {
        match self {
            Self::Revocations => REVOCATIONS_KEY,
            Self::Recovery => RECOVERY_KEY,
        }
    }

    /// Its key in [`STATE_CONFIG_MAP`].
    pub fn state_key(self, cluster: &str) -> String {
        format!("{cluster}.{}", self.name())
    }

    /// The copies that a pod with this settings file may have.
    pub fn files(self, settings: &Path) -> [PathBuf; 2] {
        [settings.with_file_name(STATE_FOLDER).join(self.name()), settings.with_file_name(self.name())]
    }

    pub fn reason_of_loss(self) -> Reason {
        match self {
            Self::Revocations => Reason::RevocationsNotStored,
            Self::Recovery => Reason::RecoveryRecordMissing,
        }
    }

    /// The text in place of `stored` that also has what `copy` has; `None` if `stored` lacks nothing.
    pub(crate) fn merged(
        self,
        stored: Option<&str>,
        copy: &str,
        cluster_id: &ClusterId,
        now: SystemTime,
    ) -> Result<Option<String>, ReportedError> {
        match self {
            Self::Revocations => RevocationList::parse_for_change(copy.as_bytes())?.added_to(stored, now),
            Self::Recovery => RecoveryRecord::decode(copy.as_bytes(), cluster_id)?.in_place_of(stored),
        }
    }

    /// Whether `copy` has something that none of the `others` has. A text that cannot be read has nothing.
    fn has_more(self, copy: &str, others: &[&str], cluster_id: Option<&ClusterId>, now: SystemTime) -> bool {
        match self {
            Self::Revocations => {
                let parse = |text: &str| RevocationList::parse(text.as_bytes()).unwrap_or_default();
                let kept = Vec::from_iter(others.iter().flat_map(|text| Vec::from(parse(text))));
                RevocationList::from(kept).lacks(&parse(copy), now).any(|entry| !entry.is_undone)
            }
            Self::Recovery => {
                let Some(cluster_id) = cluster_id else { return !others.contains(&copy) };
                let revision =
                    |text: &str| RecoveryRecord::decode(text.as_bytes(), cluster_id).map_or(0, |one| one.revision);
                revision(copy) > others.iter().map(|text| revision(text)).max().unwrap_or_default()
            }
        }
    }
}

/// The source of a projected volume with the records of a cluster. Any of them may be missing.
pub fn volume_source(cluster: &str) -> Value {
    let item = |name: &str| json!({"key": format!("{cluster}.{name}"), "path": format!("{STATE_FOLDER}/{name}")});
    let names = [REVOCATIONS_KEY, RECOVERY_KEY, IDENTITY_KEY, LOG_ENDS_KEY];
    json!({"configMap": {"name": STATE_CONFIG_MAP, "optional": true, "items": names.map(item)}})
}

/// The key of a cluster's identity in [`STATE_CONFIG_MAP`]. This record has no copy beside the settings.
pub fn identity_key(cluster: &str) -> String {
    format!("{cluster}.{IDENTITY_KEY}")
}

/// The steps after which a cluster with a recorded identity starts as a new one. An uninstallation keeps that record.
/// `remove` deletes the disks and the CA, so these steps are only for a cluster without records.
pub fn steps_to_start_anew(namespace: Option<&str>, cluster: &str) -> String {
    let flag = namespace.map(|namespace| format!(" -n {namespace}")).unwrap_or_default();
    format!(
        "run `helm uninstall {cluster}{flag} --wait` or delete its manifests, run `kubectl kraftlet remove {cluster}{flag} \
         --confirm`, and install it again"
    )
}

/// Where a pod with this settings file has that record.
pub fn identity_file(settings: &Path) -> PathBuf {
    settings.with_file_name(STATE_FOLDER).join(IDENTITY_KEY)
}

pub(crate) fn log_ends_key(cluster: &str) -> String {
    format!("{cluster}.{LOG_ENDS_KEY}")
}

/// Where a pod with this settings file has the ends of the metadata logs.
pub fn log_ends_file(settings: &Path) -> PathBuf {
    settings.with_file_name(STATE_FOLDER).join(LOG_ENDS_KEY)
}

/// The command after which no present disk counts as outdated. The webhook records each node again when it runs.
pub fn command_to_accept_disks(namespace: Option<&str>, cluster: &str) -> String {
    let flag = namespace.map(|namespace| format!(" -n {namespace}")).unwrap_or_default();
    let patch = json!({"data": {log_ends_key(cluster): null}});
    format!("kubectl patch configmap {STATE_CONFIG_MAP}{flag} --type merge -p '{patch}'")
}

/// The records that would lose something if the pods had the settings `after` instead of `before`.
pub fn lost_records(
    cluster: &Cluster,
    [before, after, state]: [&ConfigMapData; 3],
    now: SystemTime,
) -> impl Iterator<Item = StateRecord> {
    let recorded =
        state.get(&identity_key(&cluster.name)).and_then(|text| ClusterIdentity::decode(text.as_bytes()).ok());
    let cluster_id = cluster.cluster_id.clone().or(recorded.map(|identity| identity.cluster_id));
    StateRecord::ALL.into_iter().filter(move |record| {
        let others = [after.get(record.name()), state.get(&record.state_key(&cluster.name))];
        let others = Vec::from_iter(others.into_iter().flatten().map(String::as_str));
        before.get(record.name()).is_some_and(|copy| record.has_more(copy, &others, cluster_id.as_ref(), now))
    })
}
