//! What kraftlet records about a cluster: its revoked certificates, the record of a recovery, the ends of its metadata
//! logs, and its identity. The CAs are apart from these, in Secrets: [`ca`].
//!
//! Deployment tools delete, rename, replace and roll back the objects of their manifests. So these records are in the
//! ConfigMap `kraftlet-state`, which no manifest contains, with one key for each cluster and record. The pods mount
//! their keys beside the settings, and need no permission.
//!
//! The first two have a copy in the ConfigMap of the settings, as the backup of the state. The plugin writes both
//! places, every reader takes the newer of the two, and the webhook copies what only the settings have.
//!
//! ```text
//!  kubectl kraftlet --+--> kraftlet-state ------------+--> init, agent
//!                     |          ^ webhook            |
//!                     +--> ConfigMap of the settings -+
//! ```

mod ca;
mod recovery_record;
mod log_ends;
mod revocation_list;
mod records;
mod config_maps;
#[cfg(test)]
pub(crate) mod testing;

pub(crate) use ca::former::{FORMER_CLUSTER_LABEL, FORMER_NAMESPACE_LABEL, former_ca_labels, former_ca_selector};
pub use ca::import::{first_copy, import_ca};
pub(crate) use ca::import::{inherit_retired, retired_cas, with_unknown_leaves};
pub use ca::input::parse_input;
pub(crate) use ca::input::{SecretWriter, parse_input_name, parse_input_with_choice};
pub use ca::issuing_ca::{CaOrigin, IssuingCa, LeafHolder, new_ca_secret, parse_ca_secret};
pub(crate) use ca::issuing_ca::{old_anchors, revision_at, split_allowed_names};
pub use ca::node_names::NodeNames;
pub(crate) use ca::node_names::{first_nodes, is_allowed_name, is_permitted_for_users_ca};
pub use ca::owner::CaOwner;
pub(crate) use ca::owner::{CA_NAMESPACE, has_signers_subject};
pub use ca::secret::{ALLOWED_NAMES, COMPONENT, COMPONENT_CA, CaSecret, CaTime, SecretBytes};
pub(crate) use ca::secret::{CaList, ORDER_KEY, RESTORE, REVISION, UNUSED_REVISION};
pub(crate) use ca::stages::is_abrupt;
pub use ca::stages::{CaReplacementSchedule, CaReplacementStep, CaSuccessor, TrustFirst, next_ca_step};
pub(crate) use ca::status::ca_revision_key;
pub use ca::status::{CaSuccession, PublishedCa, PublishedCaStatus};
pub use ca::steps::after_step;
pub(crate) use ca::trial::{CaDefect, step_after_trial, try_ca, try_stored_next};
pub(crate) use ca::truststore::client_truststore;
pub use config_maps::{
    RecordPlace, StoredSettings, copy_from_settings, lacks_formed_mark, read_identity, with_stored_identity,
};
pub use log_ends::{LOG_ENDS_KEY, LogEnds, MAX_LOG_ENDS_BYTES};
pub use records::{
    ConfigMapData, STATE_CONFIG_MAP, StateRecord, command_to_accept_disks, identity_file, identity_key, log_ends_file,
    lost_records, steps_to_start_anew, volume_source,
};
pub use recovery_record::{LogPosition, MAX_RECORD_BYTES, RECOVERY_KEY, RecoveryRecord};
pub(crate) use recovery_record::{RecoveryPreparation, RecoveryStage, SeedPlan, StartedRecovery};
pub use revocation_list::{REVOCATIONS_KEY, Revocation, RevocationList, RevokedGroup};
