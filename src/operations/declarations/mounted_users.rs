//! The files of a mounted Secret as users and passwords.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use crate::cluster::is_placeholder;
use crate::node::{parse_password, unintended_part};
use crate::operations::declarations::user_record::RecordKey;
use crate::pki::Fingerprint;

/// By user, without the empty files. An error is the reason why a file is no password.
#[derive(Clone, PartialEq, Eq)]
pub struct MountedUsers(pub(super) BTreeMap<String, Result<Zeroizing<String>, String>>);

/// With two mechanisms, their records fit into one request.
const MAX_USERS: usize = 1000;

/// What the tools for templates and secrets would have replaced, beyond the references of [`is_placeholder`]: Argo CD's
/// plug-in for Vault, SOPS, Helm, GitHub, Azure DevOps, Bank-Vaults, vals and 1Password.
const PLACEHOLDERS: [(&str, &str); 8] =
    [("<", ">"), ("ENC[", "]"), ("{{", "}}"), ("${", "}"), ("#{", "}#"), ("vault:", ""), ("ref+", ""), ("op://", "")];

impl MountedUsers {
    /// An error is the reason why no login may be changed.
    pub fn new(files: &[(&str, &[u8])]) -> Result<Self, String> {
        if files.is_empty() {
            return Err(
                "the folder is empty or missing. Create the Secret; to remove its last user, empty that key".to_owned()
            );
        }
        if files.len() > MAX_USERS {
            return Err(format!("the folder has {} files; want at most {MAX_USERS}", files.len()));
        }
        // The value of `username` would be a password that others know.
        if let Some((name, _)) = files.iter().find(|(name, _)| ["username", "password"].contains(name)) {
            return Err(format!(
                "the Secret has the key {name}; want the name of each user as a key, with its password"
            ));
        }

        let filled = files.iter().filter(|(_, bytes)| !bytes.trim_ascii().is_empty());
        Ok(Self(filled.map(|(name, bytes)| ((*name).to_owned(), password(bytes))).collect()))
    }

    pub(super) fn revision(&self, key: &RecordKey) -> Fingerprint {
        key.hash(
            self.0
                .iter()
                .flat_map(|(user, password)| [user.as_str(), password.as_ref().map_or("", |one| one.as_str())]),
        )
    }
}

fn password(bytes: &[u8]) -> Result<Zeroizing<String>, String> {
    let password = parse_password(bytes).map_err(|_| "its key has no password in UTF-8")?;
    // A text with several lines may be a certificate, which is public.
    if let Some(part) = unintended_part(&password) {
        return Err(format!("its key has {part}"));
    }
    let has_form = |(start, end): &(&str, &str)| password.starts_with(start) && password.ends_with(end);
    if is_placeholder(&password, |_| false) || PLACEHOLDERS.iter().any(has_form) {
        return Err("its key has a placeholder that nothing has replaced".to_owned());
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
        let placeholders =
            ["${PW}", "$PW", "${{ secrets.PW }}", "<path:kv/kafka#ann>", "ENC[AES256_GCM]", "#{PW}#", "op://a/b"];
        for text in placeholders.into_iter().chain(["\"${PW}\"", "\u{feff}pw", "\u{feff}", "pw ", "-----BEGIN\nAAAA\n"])
        {
            assert!(password(text.as_bytes()).is_err(), "{text}");
        }
    }
}
