//! Applies the SCRAM users of the mounted Secret.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use tokio::task::{spawn_blocking, yield_now};
use tokio::time::{Instant, sleep};

use crate::agent::{SidecarContext, config_tool};
use crate::base::Reason;
use crate::cluster::FollowedUsers;
use crate::kafka::{KafkaConnection, ScramLogin, ScramLogins};
use crate::operations::declarations::agent::login_store::{read_credentials, set_random, unreadable_log, write};
use crate::operations::declarations::agent::loss_check::LossCheck;
use crate::operations::declarations::lost_logins::{missing_permanent_logins, with_stale_logins};
use crate::operations::declarations::mounted_users::MountedUsers;
use crate::operations::declarations::progress::USERS;
use crate::operations::declarations::user_advice::{describe, describe_abandoned, describe_held_back};
use crate::operations::declarations::user_plan::{LoginChange, SeenPasswords, UserPlanner};
use crate::operations::declarations::user_record::{OWN_ITERATIONS, RecordKey};
use crate::operations::rounds::{CHECK_INTERVAL, RoundEnd, RoundReport, Rounds};
use crate::{cluster, kafka};

struct UserRounds<'a> {
    rounds: Rounds<'a>,
    loss_check: LossCheck<'a>,
    key: Option<(ScramLogin, RecordKey)>,
    seen: SeenPasswords,
}

/// The kubelet itself takes up to a minute.
const READ_INTERVAL: Duration = Duration::from_secs(3);

/// Never returns.
pub(crate) async fn run(context: Rc<SidecarContext>) {
    if !context.channels.roles.is_broker() {
        return watch_controller(&context).await;
    }
    let mut settings = context.state.followed_users.subscribe();
    let mut users = UserRounds {
        rounds: Rounds::new(&context, USERS, Reason::DeclarationNotApplied),
        loss_check: LossCheck::new(&context),
        key: None,
        seen: SeenPasswords::new(),
    };
    let mut last_inputs = None;
    let mut due_at = Instant::now();
    loop {
        let followed = settings.borrow_and_update().clone();
        let Some(followed) = followed else {
            users.withdraw();
            last_inputs = None;
            let _ = settings.changed().await;
            continue;
        };

        let folder = followed.folder.clone();
        let read = spawn_blocking(move || folder.as_deref().map(read_users));
        let inputs = (followed, read.await.unwrap_or_else(|error| Some(Err(error.to_string()))));
        if last_inputs.as_ref() != Some(&inputs) || Instant::now() >= due_at {
            let result = match &inputs.1 {
                Some(mounted) => users.run_round(&inputs.0, mounted).await,
                None => users.run_round_without_folder().await,
            };
            due_at = Instant::now() + users.rounds.finish(result);
            last_inputs = Some(inputs);
        }
        sleep(READ_INTERVAL.min(due_at.saturating_duration_since(Instant::now()))).await;
    }
}

/// A dedicated controller has no Secret, and only looks for lost logins.
async fn watch_controller(context: &SidecarContext) {
    let mut loss_check = LossCheck::new(context);
    loop {
        let has_folder = context.state.followed_users.borrow().as_ref().is_some_and(|users| users.folder.is_some());
        if !has_folder {
            loss_check.report(&ScramLogins::new());
        } else if Instant::now() >= loss_check.due_at
            && let Err(RoundEnd::Waits(cause)) = loss_check.run_on_controller().await
        {
            tracing::warn!("cannot compare this controller's SCRAM credentials with a broker's: {cause}");
            loss_check.due_at = Instant::now() + CHECK_INTERVAL;
        }
        sleep(READ_INTERVAL).await;
    }
}

fn read_users(folder: &Path) -> Result<MountedUsers, String> {
    // The error has the name of a user.
    let files = cluster::read_folder(folder).map_err(|_| "the folder has an entry that is not a readable file")?;
    let named = files.iter().filter_map(|(path, bytes)| Some((path.file_name()?.to_str()?, bytes.as_slice())));
    MountedUsers::new(&Vec::from_iter(named))
}

impl UserRounds<'_> {
    fn withdraw(&self) {
        self.rounds.withdraw();
        self.loss_check.report(&ScramLogins::new());
    }

    /// A deletion by hand needs the permanent logins too. Nothing is declared, so a failure is not a condition.
    async fn run_round_without_folder(&self) -> Result<RoundReport, RoundEnd> {
        self.rounds.set_report(None);
        self.loss_check.report(&ScramLogins::new());
        let round = async {
            let mut connection = self.rounds.connect().await?;
            let logins = connection.scram_logins().await?;
            set_random(&mut connection, &missing_permanent_logins(&logins)).await?;
            connection.close().await;
            Ok(describe_abandoned(&logins, &config_tool(self.rounds.context)))
        };
        match round.await {
            Ok(abandoned) => Ok(RoundReport { differences: Vec::from_iter(abandoned), ..RoundReport::default() }),
            Err(RoundEnd::Waits(_)) => Err(RoundEnd::NotWriter),
            Err(end) => Err(end),
        }
    }

    async fn run_round(
        &mut self,
        settings: &FollowedUsers,
        mounted: &Result<MountedUsers, String>,
    ) -> Result<RoundReport, RoundEnd> {
        self.announce(mounted.as_ref().ok());
        let mut connection = self.rounds.connect().await?;
        let result = self.apply(&mut connection, settings, mounted).await;
        connection.close().await;
        result
    }

    fn announce(&mut self, mounted: Option<&MountedUsers>) {
        let revision = mounted.zip(self.key.as_ref()).map(|(mounted, (_, key))| mounted.revision(key));
        self.rounds.announce(revision, mounted.map_or(0, |mounted| mounted.passwords.len()));
    }

    async fn apply(
        &mut self,
        connection: &mut KafkaConnection,
        settings: &FollowedUsers,
        mounted: &Result<MountedUsers, String>,
    ) -> Result<RoundReport, RoundEnd> {
        if settings.mechanisms.is_empty() {
            return Err(RoundEnd::Waits("no listener uses SCRAM".to_owned()));
        }
        let logins = self.protected_logins(connection).await?;
        let mounted = mounted.as_ref().map_err(|cause| RoundEnd::Waits(cause.clone()))?;
        self.update_key(&logins).await?;
        self.announce(Some(mounted));
        let Some((_, key)) = &self.key else { return self.create_key(connection).await };
        self.seen = UserPlanner { settings, mounted, key, logins: &logins, seen: &self.seen }.seen_passwords();

        self.rounds.vote().await?;
        // Another agent may have written during the vote.
        let mut logins = with_stale_logins(connection.scram_logins().await?);
        // Other nodes may still accept a login that this one has lost.
        logins.extend(self.loss_check.lost.extract_if(.., |(user, _), _| mounted.empty_keys.contains(user)));
        let planner = UserPlanner { settings, mounted, key, logins: &logins, seen: &self.seen };
        let matching = matching_logins(self.rounds.context, &planner).await?;
        let plan = planner.plan(|login, _| matching.contains(login));

        let tool = config_tool(self.rounds.context);
        let differences = plan.differences.iter().map(|(user, difference)| describe(user, difference, &tool));
        let unsettled =
            BTreeSet::from_iter(plan.changes.iter().map(|change| &change.login.0).chain(plan.differences.keys()));
        let is_first_record = plan.changes.iter().any(LoginChange::is_only_record);
        Ok(RoundReport {
            applied: if is_first_record {
                0
            } else {
                mounted.passwords.keys().filter(|user| !unsettled.contains(user)).count()
            },
            differences: plan.held_back.iter().map(describe_held_back).chain(differences).collect(),
            changes: write(connection, &plan.changes).await?,
            has_written: !plan.changes.is_empty(),
            ..RoundReport::default()
        })
    }

    /// The logins, once they include the permanent ones. A node that has just lost its logins lacks those too.
    async fn protected_logins(&mut self, connection: &mut KafkaConnection) -> Result<ScramLogins, RoundEnd> {
        let is_protected = |logins: &ScramLogins| missing_permanent_logins(logins).is_empty();
        let mut logins = connection.scram_logins().await?;
        if !is_protected(&logins) || Instant::now() >= self.loss_check.due_at {
            self.loss_check.run(connection).await?;
            logins = connection.scram_logins().await?;
        }
        if is_protected(&logins) { Ok(logins) } else { Err(RoundEnd::NotReady) }
    }

    async fn update_key(&mut self, logins: &ScramLogins) -> Result<(), RoundEnd> {
        let login = RecordKey::find_login(logins);
        self.key.take_if(|(known, _)| Some(&*known) != login);
        if self.key.is_some() {
            return Ok(());
        }
        let Some(login) = login else { return Ok(()) };

        let credential = read_credentials(self.rounds.context).await?.remove(login).flatten();
        self.key = Some((login.clone(), RecordKey::new(login, &credential.ok_or_else(unreadable_log)?.server_key)));
        Ok(())
    }

    /// All agents then need the key for their vote, so those that do not create it look again soon.
    async fn create_key(&self, connection: &mut KafkaConnection) -> Result<RoundReport, RoundEnd> {
        self.rounds.vote().await.map_err(|end| if let RoundEnd::NotWriter = end { RoundEnd::NotReady } else { end })?;
        let login = RecordKey::new_login(&kafka::random_bytes::<16>()?);
        set_random(connection, &[(login, OWN_ITERATIONS)].into()).await?;
        Ok(RoundReport { has_written: true, ..RoundReport::default() })
    }
}

/// Those of the doubtful logins that have the password of their key.
async fn matching_logins(
    context: &SidecarContext,
    planner: &UserPlanner<'_>,
) -> Result<BTreeSet<ScramLogin>, RoundEnd> {
    let doubtful = planner.doubtful_logins();
    let mut matching = BTreeSet::new();
    if doubtful.is_empty() {
        return Ok(matching);
    }
    let credentials = read_credentials(context).await?;
    for login in doubtful {
        if let (Some(Some(credential)), Some(Ok(password))) =
            (credentials.get(&login), planner.mounted.passwords.get(&login.0))
            && credential.has_password(password)
        {
            matching.insert(login);
        }
        yield_now().await;
    }
    Ok(matching)
}
