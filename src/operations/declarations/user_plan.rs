//! Decides which SCRAM logins to set and to delete.
//!
//! **A password is set only if its key is new or has changed, or if a node has lost it. A login is deleted only if its key
//! is empty, or if an agent has set it and its key is gone.**
//!
//! Without any record, it is unknown which keys are new. A login that was made by hand with another password then stays.

use std::collections::{BTreeMap, BTreeSet};

use zeroize::Zeroizing;

use crate::base::NamedEnum;
use crate::cluster::FollowedUsers;
use crate::kafka::{ScramLogin, ScramLogins, ScramMechanism};
use crate::operations::declarations::mounted_users::{CONFIRMATION_PREFIX, MountedUsers};
use crate::operations::declarations::user_record::{
    OWN_ITERATIONS, PREFIX, RecordKey, STALE_ITERATIONS, recorded_login,
};

pub struct UserPlanner<'a> {
    pub settings: &'a FollowedUsers,
    pub mounted: &'a MountedUsers,
    pub key: &'a RecordKey,
    /// With the records.
    pub logins: &'a ScramLogins,
    /// The passwords whose records this agent has seen. They tell a lost record from a new key.
    pub seen: &'a SeenPasswords,
}

pub(super) type SeenPasswords = BTreeMap<ScramLogin, Zeroizing<String>>;

#[derive(Default)]
pub struct UserPlan {
    pub changes: Vec<LoginChange>,
    /// By user.
    pub differences: BTreeMap<String, UserDifference>,
    pub held_back: Option<HeldDeletions>,
}

/// So many deletions at once that the Secret may be faulty.
pub struct HeldDeletions {
    pub users: BTreeSet<String>,
    /// The key with which the Secret confirms the deletion of exactly these users.
    pub confirmation: String,
}

/// What one request must do together.
pub struct LoginChange {
    pub login: ScramLogin,
    pub password: Option<Zeroizing<String>>,
    pub new_record: Option<ScramLogin>,
    /// Records, and perhaps the login itself.
    pub deletions: Vec<ScramLogin>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UserDifference {
    SetByHand,
    DeletedByHand(ScramMechanism),
    OfNodes,
    /// With the cause.
    NoPassword(String),
    /// Its login was set by hand, so it stays. With the record, whose deletion ends this report.
    KeyRemoved(ScramLogin),
}

/// A small Secret must be able to lose most of its users without a confirmation.
const MIN_HELD_DELETIONS: usize = 3;

impl UserPlanner<'_> {
    /// The logins whose passwords [`Self::plan`] needs to compare.
    pub fn doubtful_logins(&self) -> BTreeSet<ScramLogin> {
        if self.logins.keys().any(|login| self.key.has_made(login)) {
            return BTreeSet::new();
        }
        let mounted = self.logins.keys().filter(|login| self.mounted.passwords.contains_key(&login.0));
        mounted.filter(|login| !self.is_own(login)).cloned().collect()
    }

    /// `has_password` tells whether one of the [`Self::doubtful_logins`] is known to have this password.
    pub fn plan(&self, has_password: impl Fn(&ScramLogin, &str) -> bool) -> UserPlan {
        let mut records = BTreeMap::<ScramLogin, Vec<ScramLogin>>::new();
        for record in self.logins.keys() {
            if let Some(login) = recorded_login(record) {
                records.entry(login).or_default().push(record.clone());
            }
        }

        let mut plan = UserPlan::default();
        let doubtful = self.doubtful_logins();
        for (user, password) in &self.mounted.passwords {
            let difference = match password {
                _ if self.is_of_nodes(user) => Some(UserDifference::OfNodes),
                Err(cause) => Some(UserDifference::NoPassword(cause.clone())),
                Ok(password) => {
                    let is_foreign = |login: &ScramLogin| doubtful.contains(login) && !has_password(login, password);
                    self.plan_user(user, password, &records, is_foreign, &mut plan.changes)
                }
            };
            plan.differences.extend(difference.map(|difference| (user.clone(), difference)));
        }

        let emptied = self.mounted.empty_keys.iter().filter(|user| self.is_of_nodes(user));
        plan.differences.extend(emptied.map(|user| (user.clone(), UserDifference::OfNodes)));

        // After the first record, logins are no longer doubtful. So all of those are recorded first, in one request.
        if plan.changes.iter().any(LoginChange::is_only_record) {
            plan.changes.retain(LoginChange::is_only_record);
            return plan;
        }

        let deletions = self.plan_deletions(records, &mut plan.differences);
        plan.held_back = self.held_back(&deletions);
        if plan.held_back.is_some() {
            plan.changes.extend(deletions.into_iter().filter_map(|change| self.record_hold(change.login)));
        } else {
            plan.changes.extend(deletions);
        }
        plan
    }

    /// What [`Self::seen`] is from now on.
    pub fn seen_passwords(&self) -> SeenPasswords {
        let mut seen = SeenPasswords::new();
        for (user, password) in &self.mounted.passwords {
            let Ok(password) = password else { continue };
            for login in self.settings.mechanisms.iter().map(|mechanism| (user.clone(), *mechanism)) {
                if self.seen.get(&login) == Some(password)
                    || self.logins.contains_key(&self.key.record(&login, password))
                {
                    seen.insert(login, password.clone());
                }
            }
        }
        seen
    }

    fn plan_user(
        &self,
        user: &str,
        password: &Zeroizing<String>,
        records: &BTreeMap<ScramLogin, Vec<ScramLogin>>,
        is_foreign: impl Fn(&ScramLogin) -> bool,
        changes: &mut Vec<LoginChange>,
    ) -> Option<UserDifference> {
        // A mechanism that has left the listeners follows too, or its return would bring back an old password.
        let logins = ScramMechanism::ALL.iter().map(|mechanism| (user.to_owned(), *mechanism));
        let logins = logins.filter(|login| {
            self.settings.mechanisms.contains(&login.1) || records.contains_key(login) || self.is_own(login)
        });
        let logins = Vec::from_iter(logins);
        let records_of = |login: &ScramLogin| records.get(login).map(Vec::as_slice).unwrap_or_default();

        let is_by_hand = |login: &ScramLogin| {
            let found = records_of(login);
            let is_unchanged = if found.iter().any(|record| self.key.has_made(record)) {
                found.contains(&self.key.record(login, password))
            } else {
                // The records of a lost key cannot be compared.
                !found.is_empty() || self.seen.get(login) == Some(password) || is_foreign(login)
            };
            is_unchanged && !self.is_own(login)
        };
        let by_hand = Vec::from_iter(logins.iter().filter(|login| is_by_hand(login)));

        for login in &logins {
            let record = self.key.record(login, password);
            let found = records_of(login);
            // Two records are from two writers, and either may have been the last. The login is then set again.
            if found == [record.clone()] && !self.is_stale(login) && !self.is_stale(&record) {
                continue;
            }
            // A further mechanism must not bring back a password that a person has taken away.
            let stays = by_hand.contains(&login) || (!by_hand.is_empty() && !self.is_own(login));
            changes.push(LoginChange {
                login: login.clone(),
                password: (!stays).then(|| password.clone()),
                deletions: found.iter().filter(|other| **other != record).cloned().collect(),
                new_record: Some(record),
            });
        }

        if by_hand.iter().any(|login| self.logins.contains_key(*login)) {
            return Some(UserDifference::SetByHand);
        }
        by_hand.first().map(|(_, mechanism)| UserDifference::DeletedByHand(*mechanism))
    }

    /// The record of a login that was changed or deleted by hand stays, in case its key returns unchanged.
    fn plan_deletions(
        &self,
        mut records: BTreeMap<ScramLogin, Vec<ScramLogin>>,
        differences: &mut BTreeMap<String, UserDifference>,
    ) -> Vec<LoginChange> {
        let mut changes = Vec::new();
        for login in self.logins.keys() {
            let user = &login.0;
            // Up to 0.10.0, the agents took this placeholder for a password.
            let is_public = || self.logins.contains_key(&self.key.record(login, "null"));
            let has_key = self.mounted.passwords.get(user).is_some_and(|password| password.is_ok() || !is_public());
            if has_key || self.is_of_nodes(user) {
                continue;
            }
            let mut deletions = records.remove(login).unwrap_or_default();
            if self.mounted.empty_keys.contains(user) || (self.is_own(login) && !deletions.is_empty()) {
                deletions.push(login.clone());
                changes.push(LoginChange { login: login.clone(), password: None, new_record: None, deletions });
            } else if let Some(record) = deletions.pop() {
                differences.insert(user.clone(), UserDifference::KeyRemoved(record));
            }
        }
        changes
    }

    /// New keys do not count as remaining users, because another Secret may have been mounted by mistake.
    fn held_back(&self, deletions: &[LoginChange]) -> Option<HeldDeletions> {
        let users = BTreeSet::from_iter(deletions.iter().map(|change| change.login.0.clone()));
        let existing = BTreeSet::from_iter(self.logins.keys().map(|(user, _)| user));
        let remaining = self.mounted.passwords.keys().filter(|user| existing.contains(user)).count();
        let was_held = deletions.iter().any(|change| self.logins.contains_key(&self.hold_record(&change.login)));
        if users.len() < MIN_HELD_DELETIONS || (users.len() <= remaining && !was_held) {
            return None;
        }
        let confirmation = format!("{CONFIRMATION_PREFIX}{}", self.key.hash(users.iter().map(String::as_str)).short());
        (!self.mounted.empty_keys.contains(&confirmation)).then_some(HeldDeletions { users, confirmation })
    }

    /// Without this record, the hold would end as soon as enough new keys have logins.
    fn record_hold(&self, login: ScramLogin) -> Option<LoginChange> {
        let record = self.hold_record(&login);
        let is_new = !self.logins.contains_key(&record);
        is_new.then_some(LoginChange { login, password: None, new_record: Some(record), deletions: Vec::new() })
    }

    fn hold_record(&self, login: &ScramLogin) -> ScramLogin {
        self.key.record(login, "")
    }

    fn is_own(&self, login: &ScramLogin) -> bool {
        self.logins.get(login) == Some(&OWN_ITERATIONS) || self.is_stale(login)
    }

    fn is_stale(&self, login: &ScramLogin) -> bool {
        self.logins.get(login) == Some(&STALE_ITERATIONS)
    }

    fn is_of_nodes(&self, user: &str) -> bool {
        self.settings.of_nodes.contains(user) || user.starts_with(PREFIX)
    }
}

impl LoginChange {
    pub fn is_only_record(&self) -> bool {
        self.password.is_none() && self.new_record.is_some()
    }
}
