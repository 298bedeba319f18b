//! The message for each difference between the SCRAM logins and their Secret, with the cure.

use std::collections::BTreeSet;

use crate::base::reporting::named;
use crate::cluster::ConfigTool;
use crate::kafka::ScramLogins;
use crate::operations::declarations::user_plan::{HeldDeletions, UserDifference};
use crate::operations::declarations::user_record::{PREFIX, RecordKey, recorded_login};

/// More names would make a message too long for the status.
const MAX_NAMES: usize = 5;

pub(super) fn describe(user: &str, difference: &UserDifference, tool: &ConfigTool) -> String {
    let text = match difference {
        UserDifference::SetByHand => {
            "its password was set manually. Put a new password in its key, or empty the key to delete the credentials"
                .to_owned()
        }
        UserDifference::DeletedByHand(mechanism) => {
            format!(
                "its {mechanism} credentials were deleted manually. Remove its key, or put a new password in the key"
            )
        }
        UserDifference::OfNodes => {
            "nodes or agents may log in as this user, so it is never changed. Remove its key".to_owned()
        }
        UserDifference::NoPassword(cause) => format!("{cause}, so its credentials are not changed. Correct the Secret"),
        UserDifference::KeyRemoved(record) => format!(
            "its key was removed, but the user can still log in, because its password was set manually. To delete \
             the credentials, add the key with an empty value. To keep them, run in Kafka's container: {}",
            tool.delete_login(record)
        ),
    };
    format!("User:{user} of scramUsersFolder: {text}")
}

pub(super) fn describe_held_back(HeldDeletions { users, confirmation }: &HeldDeletions) -> String {
    format!(
        "scramUsersFolder: the deletion of {} is held back, because the Secret has lost most of its users at once. \
         If that is a mistake, restore the Secret. To delete these users, add the key {confirmation} with an empty \
         value",
        list(users)
    )
}

/// For settings without `scramUsersFolder`. `None` if no login of a former folder is left.
pub(super) fn describe_abandoned(logins: &ScramLogins, tool: &ConfigTool) -> Option<String> {
    let key = RecordKey::find_login(logins)?;
    let recorded = logins.keys().filter_map(recorded_login);
    let users = BTreeSet::from_iter(recorded.filter(|login| logins.contains_key(login)).map(|(user, _)| user));
    (!users.is_empty()).then(|| {
        format!(
            "scramUsersFolder was removed from the settings, but {} can still log in. To delete these users, restore \
             the setting and empty their keys. To keep them, run in Kafka's container: {}",
            list(&users),
            tool.delete_login(key)
        )
    })
}

/// `None` if only bookkeeping was lost.
pub(super) fn describe_lost(lost: &ScramLogins) -> Option<String> {
    let users = BTreeSet::from_iter(lost.keys().map(|(user, _)| user.clone()).filter(|user| !user.starts_with(PREFIX)));
    (!users.is_empty()).then(|| {
        format!(
            "Kafka on this node has lost the SCRAM credentials of {} (KAFKA-20774). The agents restore the Secret's \
             users within three minutes. Set all other passwords again, and do not delete these users until then: \
             docs/reference/declarations.md#lost-logins",
            list(&users)
        )
    })
}

fn list(users: &BTreeSet<String>) -> String {
    let mut names = Vec::from_iter(users.iter().take(MAX_NAMES).map(String::as_str));
    if users.len() > MAX_NAMES {
        names.push("…");
    }
    let noun = if users.len() == 1 { "principal" } else { "principals" };
    named(&format!("{} {noun}", users.len()), names.join(", "))
}
