//! Adds `scramUsers` to the records with which a disk is formatted.
//!
//! Kafka uses these records only when it begins a metadata log (`ActivationRecordsGenerator`). So other nodes start without the passwords.
//!
//! This file does I/O.

use std::collections::BTreeSet;

use crate::base::{Finding, Reason};
use crate::cluster::{ScramUserSettings, is_placeholder};
use crate::kafka;
use crate::kafka::{ClusterId, MetadataRecord, ScramCredential, ScramMechanism};
use crate::node::{NodeInputs, read_password};
use crate::operations::declarations::{OWN_ITERATIONS, PERMANENT_USER};
use crate::program::{CommandError, Exit};
use crate::storage::{DesiredStorage, StoragePlan};

/// Calls `make_plan` with the users that have a password. Each other one is a warning, or a refusal if the plan needs it.
pub(super) fn plan_with_scram_users(
    inputs: &NodeInputs,
    wanted: &DesiredStorage,
    make_plan: impl FnOnce(&DesiredStorage) -> Result<StoragePlan, CommandError>,
) -> Result<StoragePlan, CommandError> {
    let mut wanted = wanted.clone();
    // They must precede all users that may be deleted.
    let mechanisms = BTreeSet::from_iter(inputs.cluster.scram_users.iter().filter_map(|user| mechanism(user).ok()));
    let permanent =
        mechanisms.into_iter().map(|one| ScramCredential::without_password(one, PERMANENT_USER, OWN_ITERATIONS));
    wanted.bootstrap_records.extend(permanent.map(MetadataRecord::UserScramCredential));

    let mut missing = Vec::new();
    for user in &inputs.cluster.scram_users {
        match credential(user, &inputs.cluster_id) {
            Ok(credential) => wanted.bootstrap_records.push(MetadataRecord::UserScramCredential(credential)),
            Err(error) => missing.push((user, error)),
        }
    }

    let mut plan = make_plan(&wanted)?;
    for (ScramUserSettings { name, mechanism, .. }, error) in missing {
        if plan.may_begin_log {
            let advice = format!(
                "this node may initialize the metadata log, so provide the password, or remove {name} from scramUsers"
            );
            return Err(error.with_advice(&advice));
        }
        let message = format!(
            "scramUsers: {}; this node starts without the password, but the user's SASL credentials are not revoked; \
             to revoke them, run /run/kraftlet/kafka configs --alter --user {name} --delete-config {mechanism}",
            error.message()
        );
        plan.notes.push(Finding::warning(error.reason(), message));
    }
    Ok(plan)
}

fn credential(user: &ScramUserSettings, cluster_id: &ClusterId) -> Result<ScramCredential, CommandError> {
    let mechanism = mechanism(user)?;
    let password = read_password(user.password_file.as_ref())?;
    if is_placeholder(&password, |_| false) {
        let message = format!("{}: the password is a placeholder that was not replaced", user.password_file);
        return Err(CommandError::new(Exit::Usage, Reason::PasswordIsPlaceholder, message));
    }
    let salt = kafka::deterministic_salt(cluster_id, mechanism, &user.name);
    ScramCredential::derive(mechanism, &user.name, password.as_bytes(), &salt, user.iterations)
        .map_err(CommandError::invalid_input)
}

fn mechanism(user: &ScramUserSettings) -> Result<ScramMechanism, CommandError> {
    user.mechanism.to_string().parse().map_err(|error| CommandError::new(Exit::Usage, Reason::SettingsInvalid, error))
}
