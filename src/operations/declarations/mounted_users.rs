//! The files of a mounted Secret as users and passwords.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use crate::cluster::is_placeholder;
use crate::node::parse_password;
use crate::operations::declarations::user_record::RecordKey;
use crate::pki::Fingerprint;

/// By user, without the empty files. An error is the reason why a file is no password.
#[derive(Clone, PartialEq, Eq)]
pub struct MountedUsers(pub(super) BTreeMap<String, Result<Zeroizing<String>, String>>);

/// With two mechanisms, their records fit into one request.
const MAX_USERS: usize = 1000;

/// What Argo CD's plug-in for Vault, SOPS, templates, Bank-Vaults and vals would have replaced.
const PLACEHOLDERS: [(&str, &str); 5] = [("<", ">"), ("ENC[", "]"), ("{{", "}}"), ("vault:", ""), ("ref+", "")];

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
    let password = parse_password(bytes).map_err(|_| "its key is not text in UTF-8")?;
    let text = password.trim();
    let has_form = |(start, end): &(&str, &str)| text.starts_with(start) && text.ends_with(end);
    if is_placeholder(text, |_| false) || PLACEHOLDERS.iter().any(has_form) {
        return Err("its key has a placeholder that nothing has replaced".to_owned());
    }
    // Such as a certificate, which is public.
    if password.contains('\n') {
        return Err("its key has several lines".to_owned());
    }
    Ok(password)
}
