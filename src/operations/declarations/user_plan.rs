//! Decides which SCRAM logins to set and to delete.
//!
//! **A password is set only if its key is new or has changed, and a login is deleted only if an agent has set it.**
//!
//! Without any record, it is unknown which keys are new. A login that was made by hand with another password then stays.

use std::collections::{BTreeMap, BTreeSet};

use zeroize::Zeroizing;

use crate::base::NamedEnum;
use crate::cluster::FollowedUsers;
use crate::kafka::{ScramLogin, ScramLogins, ScramMechanism};
use crate::operations::declarations::mounted_users::MountedUsers;
use crate::operations::declarations::user_record::{OWN_ITERATIONS, PREFIX, RecordKey, recorded_login};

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
}

impl UserPlanner<'_> {
    /// The logins whose passwords [`Self::plan`] needs to compare.
    pub fn doubtful_logins(&self) -> BTreeSet<ScramLogin> {
        if self.logins.keys().any(|login| self.key.has_made(login)) {
            return BTreeSet::new();
        }
        let mounted = self.logins.keys().filter(|login| self.mounted.0.contains_key(&login.0));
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
        for (user, password) in &self.mounted.0 {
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

        // After the first record, logins are no longer doubtful. So all of those are recorded first, in one request.
        if plan.changes.iter().any(LoginChange::is_only_record) {
            plan.changes.retain(LoginChange::is_only_record);
            return plan;
        }

        // The record of a login that was changed or deleted by hand stays, in case its key returns unchanged.
        for (login, mut deletions) in records {
            if !self.mounted.0.contains_key(&login.0) && !self.is_of_nodes(&login.0) && self.is_own(&login) {
                deletions.push(login.clone());
                plan.changes.push(LoginChange { login, password: None, new_record: None, deletions });
            }
        }
        plan
    }

    /// What [`Self::seen`] is from now on.
    pub fn seen_passwords(&self) -> SeenPasswords {
        let mut seen = SeenPasswords::new();
        for (user, password) in &self.mounted.0 {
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
            if found == [record.clone()] {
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

    fn is_own(&self, login: &ScramLogin) -> bool {
        self.logins.get(login) == Some(&OWN_ITERATIONS)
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

impl UserDifference {
    pub(super) fn describe(&self, user: &str) -> String {
        let text = match self {
            Self::SetByHand => {
                "its password was set by hand, and stays even without its key. Give that a new password".to_owned()
            }
            Self::DeletedByHand(mechanism) => {
                format!("its login with {mechanism} was deleted by hand. Remove its key, or give that a new password")
            }
            Self::OfNodes => "nodes or agents may log in with it, so it is never changed. Remove its key".to_owned(),
            Self::NoPassword(cause) => format!("{cause}, so its login is not changed. Correct the Secret"),
        };
        format!("User:{user} of scramUsersFolder: {text}")
    }
}
