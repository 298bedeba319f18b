//! The files of a mounted Secret as users and passwords.

use std::collections::{BTreeMap, BTreeSet};

use zeroize::Zeroizing;

use crate::cluster::is_placeholder;
use crate::node::{parse_password, unintended_part};
use crate::operations::declarations::user_record::RecordKey;
use crate::pki::Fingerprint;

#[derive(Clone, PartialEq, Eq)]
pub struct MountedUsers {
    /// By user. An error is the reason why a file is not a password.
    pub(super) passwords: BTreeMap<String, Result<Zeroizing<String>, String>>,
    pub(super) empty_keys: BTreeSet<String>,
}

/// The start of a key that confirms the deletion of many logins. Such a key is never a user, whatever its value.
pub(super) const CONFIRMATION_PREFIX: &str = "kraftlet-confirm-";

/// With two mechanisms, their records fit into one request.
const MAX_USERS: usize = 1000;

impl MountedUsers {
    /// An error is the reason why no login may be changed.
    pub fn new(files: &[(&str, &[u8])]) -> Result<Self, String> {
        if files.is_empty() {
            return Err(
                "the folder is empty or missing. Create the Secret; to remove its last user, empty that key".to_owned()
            );
        }
        if files.len() > MAX_USERS {
            return Err(format!("the folder has {} files, expected at most {MAX_USERS}", files.len()));
        }

        let mut users = Self { passwords: BTreeMap::new(), empty_keys: BTreeSet::new() };
        for (name, bytes) in files {
            if bytes.trim_ascii().is_empty() || name.starts_with(CONFIRMATION_PREFIX) {
                users.empty_keys.insert((*name).to_owned());
            } else {
                users.passwords.insert((*name).to_owned(), password(bytes));
            }
        }
        if let Some(name) = field_of_login(users.passwords.keys()) {
            return Err(format!(
                "the Secret has the key {name}, so it seems to hold the credentials of a single user. Use the name \
                 of each user as a key, with its password as the value"
            ));
        }
        Ok(users)
    }

    pub(super) fn revision(&self, key: &RecordKey) -> Fingerprint {
        key.hash(
            self.passwords
                .iter()
                .flat_map(|(user, password)| [user.as_str(), password.as_ref().map_or("", |one| one.as_str())]),
        )
    }
}

/// A key such as `KAFKA_USERNAME`. Taken for a user, it would get a password that others know.
fn field_of_login<'a>(keys: impl Iterator<Item = &'a String> + Clone) -> Option<&'a String> {
    let names = BTreeSet::from_iter(keys.clone().map(|key| key.to_lowercase()));
    let is_field = |name: &str| {
        // Services may be called `orders-user` and `reset-password`, so these count only as a pair.
        if let Some(start) = name.strip_suffix("user") {
            return ["pass", "password", "pwd"].iter().any(|end| names.contains(&format!("{start}{end}")));
        }
        let ends = ["username", "user_name", "user-name", "password", "passwords"];
        ends.iter().any(|end| name.ends_with(end)) && !name.ends_with("-password")
    };
    // `username` is a clearer example than `password`, and sorts after it.
    keys.filter(|key| is_field(&key.to_lowercase())).max()
}

fn password(bytes: &[u8]) -> Result<Zeroizing<String>, String> {
    let password = parse_password(bytes).map_err(|_| "its key does not contain a UTF-8 password")?;
    // A text with several lines may be a certificate, which is public.
    if let Some(part) = unintended_part(&password) {
        return Err(format!("its key has {part}"));
    }
    if is_placeholder(&password, |_| false) {
        return Err("its key contains a placeholder that was never replaced".to_owned());
    }
    Ok(password)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_intended_password_is_used() {
        for text in ["a<b> $c", "a<b> $c\r\n"] {
            assert_eq!(password(text.as_bytes()).unwrap().as_str(), "a<b> $c");
        }
        let placeholders = [
            "null",
            "${PW}",
            "$PW",
            "${{ secrets.PW }}",
            "<path:kv/kafka#ann>",
            "ENC[AES256_GCM]",
            "#{PW}#",
            "op://a/b",
        ];
        for text in placeholders.into_iter().chain(["\"${PW}\"", "\u{feff}pw", "\u{feff}", "pw ", "-----BEGIN\nAAAA\n"])
        {
            assert!(password(text.as_bytes()).is_err(), "{text}");
        }
    }
}
