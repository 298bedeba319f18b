//! Writes SCRAM logins to Kafka, and reads their credentials from this node's disk.
//!
//! This file does I/O.

use std::collections::BTreeMap;

use tokio::task::{spawn_blocking, yield_now};

use crate::agent::SidecarContext;
use crate::base::{NamedEnum, ReportedError, error_chain};
use crate::kafka::{
    KafkaConnection, METADATA_PARTITION, ScramCredential, ScramLogin, ScramLogins, ScramMechanism, ScramUpsertion,
};
use crate::operations::declarations::user_plan::LoginChange;
use crate::operations::declarations::user_record::{OWN_ITERATIONS, PREFIX, STALE_ITERATIONS};
use crate::operations::rounds::RoundEnd;
use crate::storage;

/// Each takes some milliseconds of CPU time. The next round continues.
const PASSWORDS_PER_ROUND: usize = 200;

/// Reads the whole metadata. A login that was deleted after the newest snapshot has `None`.
pub(super) async fn read_credentials(
    context: &SidecarContext,
) -> Result<BTreeMap<ScramLogin, Option<ScramCredential>>, RoundEnd> {
    let folder = context.controllers().metadata_log_dir.clone();
    let read = spawn_blocking(move || storage::read_scram_credentials(&folder?.join(METADATA_PARTITION)));
    read.await.ok().flatten().ok_or_else(unreadable_log)
}

pub(super) fn unreadable_log() -> RoundEnd {
    RoundEnd::Waits("the agent cannot read its metadata log".to_owned())
}

/// Returns what was changed.
pub(super) async fn write(connection: &mut KafkaConnection, changes: &[LoginChange]) -> Result<Vec<String>, RoundEnd> {
    let mut done = Vec::new();
    let mut passwords = 0;
    // A request may name a user only once.
    for mechanism in ScramMechanism::ALL {
        let mut deletions = Vec::new();
        let mut upsertions = Vec::new();
        for change in changes.iter().filter(|change| change.login.1 == *mechanism) {
            let user = &change.login.0;
            if let Some(password) = &change.password {
                if passwords == PASSWORDS_PER_ROUND {
                    continue;
                }
                passwords += 1;
                upsertions.push(ScramUpsertion::new(change.login.clone(), password, OWN_ITERATIONS)?);
                done.push(format!("set {mechanism} of User:{user}"));
                // The agent answers probes on the same thread.
                yield_now().await;
            } else if !change.is_only_record() {
                done.push(format!("deleted {mechanism} of User:{user}"));
            }
            if let Some(record) = &change.new_record {
                upsertions.push(ScramUpsertion::random(record.clone(), OWN_ITERATIONS)?);
            }
            deletions.extend(change.deletions.iter().cloned());
        }

        // A controller exits at the deletion of a login that it lacks, and any node may have lost one.
        let iterations =
            |login: &ScramLogin| if login.0.starts_with(PREFIX) { OWN_ITERATIONS } else { STALE_ITERATIONS };
        set_random(connection, &deletions.iter().map(|login| (login.clone(), iterations(login))).collect()).await?;
        send(connection, &deletions, &upsertions).await?;
    }
    Ok(done)
}

/// Creates or replaces these logins, so that no password fits them.
pub(super) async fn set_random(connection: &mut KafkaConnection, logins: &ScramLogins) -> Result<(), RoundEnd> {
    for mechanism in ScramMechanism::ALL {
        let of_mechanism = logins.iter().filter(|(login, _)| login.1 == *mechanism);
        let upsertions = of_mechanism.map(|(login, iterations)| ScramUpsertion::random(login.clone(), *iterations));
        send(connection, &[], &upsertions.collect::<Result<Vec<_>, _>>()?).await?;
    }
    Ok(())
}

async fn send(
    connection: &mut KafkaConnection,
    deletions: &[ScramLogin],
    upsertions: &[ScramUpsertion],
) -> Result<(), RoundEnd> {
    if deletions.is_empty() && upsertions.is_empty() {
        return Ok(());
    }
    match connection.alter_scram_logins(deletions, upsertions).await?.pop_first() {
        Some((user, error)) => Err(RoundEnd::Waits(format!("User:{user} was rejected: {error}"))),
        None => Ok(()),
    }
}

impl From<ReportedError> for RoundEnd {
    fn from(error: ReportedError) -> Self {
        Self::Waits(error_chain(&error))
    }
}
