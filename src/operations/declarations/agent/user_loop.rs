//! Applies the SCRAM users of the mounted Secret.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use tokio::task::{spawn_blocking, yield_now};
use tokio::time::{Instant, sleep};

use crate::agent::SidecarContext;
use crate::base::{ReportedError, error_chain};
use crate::cluster::FollowedUsers;
use crate::kafka::{KafkaConnection, METADATA_PARTITION, ScramCredential, ScramLogin, ScramLogins, ScramUpsertion};
use crate::operations::declarations::agent::rounds::{RoundEnd, RoundReport, Rounds};
use crate::operations::declarations::mounted_users::MountedUsers;
use crate::operations::declarations::progress::USERS;
use crate::operations::declarations::user_plan::{LoginChange, SeenPasswords, UserPlanner};
use crate::operations::declarations::user_record::{OWN_ITERATIONS, RecordKey};
use crate::{cluster, kafka, storage};

struct UserRounds<'a> {
    rounds: Rounds<'a>,
    key: Option<(ScramLogin, RecordKey)>,
    seen: SeenPasswords,
}

/// The kubelet itself takes up to a minute.
const READ_INTERVAL: Duration = Duration::from_secs(3);

/// Each takes some milliseconds of CPU time. The next round continues.
const PASSWORDS_PER_ROUND: usize = 200;

/// Never returns.
pub(crate) async fn run(context: Rc<SidecarContext>) {
    if !context.channels.roles.is_broker() {
        return pending().await;
    }
    let mut settings = context.state.followed_users.subscribe();
    let mut users = UserRounds { rounds: Rounds::new(&context, USERS), key: None, seen: SeenPasswords::new() };
    let mut last_inputs = None;
    let mut due_at = Instant::now();
    loop {
        let followed = settings.borrow_and_update().clone();
        let Some(followed) = followed else {
            users.rounds.withdraw();
            last_inputs = None;
            let _ = settings.changed().await;
            continue;
        };

        let folder = followed.folder.clone();
        let mounted = spawn_blocking(move || read_users(&folder)).await.unwrap_or_else(|error| Err(error.to_string()));
        let inputs = (followed, mounted);
        if last_inputs.as_ref() != Some(&inputs) || Instant::now() >= due_at {
            let result = users.run_round(&inputs.0, &inputs.1).await;
            due_at = Instant::now() + users.rounds.finish(result);
            last_inputs = Some(inputs);
        }
        sleep(READ_INTERVAL.min(due_at.saturating_duration_since(Instant::now()))).await;
    }
}

fn read_users(folder: &Path) -> Result<MountedUsers, String> {
    // The error has the name of a user.
    let files = cluster::read_folder(folder).map_err(|_| "the folder has an entry that is no readable file")?;
    let named = files.iter().filter_map(|(path, bytes)| Some((path.file_name()?.to_str()?, bytes.as_slice())));
    MountedUsers::new(&Vec::from_iter(named))
}

impl UserRounds<'_> {
    async fn run_round(
        &mut self,
        settings: &FollowedUsers,
        mounted: &Result<MountedUsers, String>,
    ) -> Result<RoundReport, RoundEnd> {
        self.announce(mounted.as_ref().ok());
        let mounted = match mounted {
            Ok(mounted) if !settings.mechanisms.is_empty() => mounted,
            unusable => {
                let cause = unusable.as_ref().err().map_or("no listener has SCRAM", String::as_str);
                return Err(RoundEnd::Waits(cause.to_owned()));
            }
        };

        let mut connection = self.rounds.connect().await?;
        let result = self.apply(&mut connection, settings, mounted).await;
        connection.close().await;
        result
    }

    fn announce(&mut self, mounted: Option<&MountedUsers>) {
        let revision = mounted.zip(self.key.as_ref()).map(|(mounted, (_, key))| mounted.revision(key));
        self.rounds.announce(revision, mounted.map_or(0, |mounted| mounted.0.len()));
    }

    async fn apply(
        &mut self,
        connection: &mut KafkaConnection,
        settings: &FollowedUsers,
        mounted: &MountedUsers,
    ) -> Result<RoundReport, RoundEnd> {
        let logins = connection.scram_logins().await?;
        self.update_key(&logins).await?;
        self.announce(Some(mounted));
        let Some((_, key)) = &self.key else { return self.create_key(connection).await };
        self.seen = UserPlanner { settings, mounted, key, logins: &logins, seen: &self.seen }.seen_passwords();

        self.rounds.vote().await?;
        // Another agent may have written during the vote.
        let logins = connection.scram_logins().await?;
        let planner = UserPlanner { settings, mounted, key, logins: &logins, seen: &self.seen };
        let mut matching = BTreeSet::new();
        for (login, credential) in read_credentials(self.rounds.context, planner.doubtful_logins()).await {
            if matches!(mounted.0.get(&login.0), Some(Ok(password)) if credential.has_password(password)) {
                matching.insert(login);
            }
            yield_now().await;
        }
        let plan = planner.plan(|login, _| matching.contains(login));

        let unsettled =
            BTreeSet::from_iter(plan.changes.iter().map(|change| &change.login.0).chain(plan.differences.keys()));
        let is_first_record = plan.changes.iter().any(LoginChange::is_only_record);
        Ok(RoundReport {
            applied: if is_first_record {
                0
            } else {
                mounted.0.keys().filter(|user| !unsettled.contains(user)).count()
            },
            differences: plan.differences.iter().map(|(user, difference)| difference.describe(user)).collect(),
            changes: write(connection, &plan.changes).await?,
            has_written: !plan.changes.is_empty(),
            may_succeed_later: false,
        })
    }

    async fn update_key(&mut self, logins: &ScramLogins) -> Result<(), RoundEnd> {
        let login = RecordKey::find_login(logins);
        self.key.take_if(|(known, _)| Some(&*known) != login);
        if self.key.is_some() {
            return Ok(());
        }
        let Some(login) = login else { return Ok(()) };

        let credential = read_credentials(self.rounds.context, [login.clone()].into()).await.remove(login);
        let credential =
            credential.ok_or_else(|| RoundEnd::Waits("the agent cannot read its metadata log".to_owned()))?;
        self.key = Some((login.clone(), RecordKey::new(login, &credential.server_key)));
        Ok(())
    }

    /// All agents then need the key for their vote, so those that do not create it look again soon.
    async fn create_key(&self, connection: &mut KafkaConnection) -> Result<RoundReport, RoundEnd> {
        self.rounds.vote().await.map_err(|end| if let RoundEnd::NotWriter = end { RoundEnd::NotReady } else { end })?;
        let login = RecordKey::new_login(&kafka::random_bytes::<16>()?);
        send(connection, &[], &[ScramUpsertion::random(login, OWN_ITERATIONS)?]).await?;
        Ok(RoundReport { has_written: true, ..RoundReport::default() })
    }
}

/// Reads the whole metadata, which happens once after a start, and once for the first records.
async fn read_credentials(
    context: &SidecarContext,
    logins: BTreeSet<ScramLogin>,
) -> BTreeMap<ScramLogin, ScramCredential> {
    if logins.is_empty() {
        return BTreeMap::new();
    }
    let folder = context.inputs.as_ref().and_then(|inputs| inputs.cluster.metadata_folder_of(&inputs.node));
    let Some(folder) = folder else { return BTreeMap::new() };
    let read = spawn_blocking(move || storage::read_scram_credentials(&folder.join(METADATA_PARTITION), &logins));
    read.await.unwrap_or_default()
}

/// Returns what was changed.
async fn write(connection: &mut KafkaConnection, changes: &[LoginChange]) -> Result<Vec<String>, RoundEnd> {
    let mut named = BTreeSet::new();
    let mut done = Vec::new();
    let mut deletions = Vec::new();
    let mut upsertions = Vec::new();
    for change in changes {
        let (user, mechanism) = &change.login;
        // A request may name a user only once, so its other mechanism follows in the next round.
        if !change.is_only_record() && (done.len() == PASSWORDS_PER_ROUND || !named.insert(user)) {
            continue;
        }

        deletions.extend(change.deletions.iter().cloned());
        if let Some(record) = &change.new_record {
            upsertions.push(ScramUpsertion::random(record.clone(), OWN_ITERATIONS)?);
        }
        if let Some(password) = &change.password {
            upsertions.push(ScramUpsertion::new(change.login.clone(), password, OWN_ITERATIONS)?);
            done.push(format!("set {mechanism} of User:{user}"));
            // The agent answers probes on the same thread.
            yield_now().await;
        } else if !change.is_only_record() {
            done.push(format!("deleted {mechanism} of User:{user}"));
        }
    }
    if !changes.is_empty() {
        send(connection, &deletions, &upsertions).await?;
    }
    Ok(done)
}

async fn send(
    connection: &mut KafkaConnection,
    deletions: &[ScramLogin],
    upsertions: &[ScramUpsertion],
) -> Result<(), RoundEnd> {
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
