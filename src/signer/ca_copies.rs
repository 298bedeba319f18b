//! Finds or creates the signer's copy of a user's CA, and reads the Secret that it follows.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::SystemTime;

use crate::base::{Reason, ReportedError, lock};
use crate::kubernetes::{ApiClient, ApiResource, ApiResult};
use crate::signer::ca_input::CaInput;
use crate::signer::ca_revision::CaRevision;
use crate::signer::refusal::SignerRefusal;
use crate::signer::trust::PublishedTrust;
use crate::state;
use crate::state::{CA_ANNOTATION, CaOwner, CaSecret, INPUT, OLD_UNTIL, SecretWriter};

#[derive(Debug)]
pub(crate) struct CaCopies {
    /// It has the namespace of the Secrets.
    api: ApiClient,
    /// The Secret that each cluster was last served from. If a user overwrites it, only this still has its key.
    in_use: Mutex<BTreeMap<CaOwner, CaSecret>>,
}

const SECRET: &str = "a Secret with a user's CA";

impl CaCopies {
    pub(crate) fn new(api: ApiClient) -> Self {
        Self { api, in_use: Mutex::default() }
    }

    pub(crate) fn remember(&self, owner: &CaOwner, secret: &CaSecret) {
        let content = with_content(CaSecret::empty(self.api.namespace(), &secret.metadata.name), secret);
        lock(&self.in_use).insert(owner.clone(), content);
    }

    pub(crate) fn forget(&self, owner: &CaOwner) {
        lock(&self.in_use).remove(owner);
    }

    pub(crate) fn clear(&self) {
        lock(&self.in_use).clear();
    }

    /// The clusters that have the Secret with this name as their copy or as their input.
    pub(crate) fn users_of(&self, name: &str) -> Vec<CaOwner> {
        let is_related = |secret: &CaSecret| {
            secret.metadata.name == name || secret.metadata.annotations.get(INPUT).is_some_and(|input| input == name)
        };
        lock(&self.in_use).iter().filter(|(_, secret)| is_related(secret)).map(|(owner, _)| owner.clone()).collect()
    }

    /// The Secret to sign from, and its input if it has one. `named` is the Secret with the name of the cluster.
    pub(crate) async fn resolve(
        &self,
        owner: &CaOwner,
        named: CaSecret,
        published: Option<&PublishedTrust>,
        known: &[CaRevision],
    ) -> Result<(CaSecret, Option<CaInput>), SignerRefusal> {
        let writer = SecretWriter::of(&named);
        let stored = if writer == SecretWriter::Signer { None } else { self.find(&owner.copy_name()).await? };
        let is_users = match writer {
            SecretWriter::Signer => false,
            SecretWriter::User => true,
            SecretWriter::Unclear => stored.is_some() || published.is_some_and(|trust| trust.is_overwritten_in(&named)),
        };
        if !is_users {
            let input = self.read_input(owner, &named).await?;
            return Ok((named, input));
        }

        let input = state::parse_input(owner, &named);
        let copy = match stored {
            Some(stored) if is_from_older_backup(&stored, &input, known) => {
                let copy = self.new_copy(owner, &named, None).map_err(SignerRefusal::unusable_ca)?;
                self.write(Some(stored), &copy).await.map_err(SignerRefusal::api_error(SECRET))?
            }
            Some(stored) if is_current(&stored, &input, published) => without_withdrawn_cas(stored, published),
            outdated => {
                let copy = self.new_copy(owner, &named, published).map_err(SignerRefusal::unusable_ca)?;
                self.write(outdated, &copy).await.map_err(SignerRefusal::api_error(SECRET))?
            }
        };
        Ok((copy, Some(input)))
    }

    /// It continues with the CA in use if that is known, and otherwise begins with that of the user's Secret.
    fn new_copy(
        &self,
        owner: &CaOwner,
        users: &CaSecret,
        published: Option<&PublishedTrust>,
    ) -> Result<CaSecret, ReportedError> {
        let is_published = |secret: &CaSecret| {
            state::parse_ca_secret(secret).is_ok_and(|issuer| published.is_some_and(|trust| trust.accepts(&issuer)))
        };
        let in_use = lock(&self.in_use).get(owner).cloned().filter(is_published);
        if let Some(mut copy) = in_use {
            copy.metadata.name = owner.copy_name();
            copy.metadata.annotations.insert(INPUT.to_owned(), owner.to_string());
            copy.metadata.annotations.entry(CA_ANNOTATION.to_owned()).and_modify(|name| *name = owner.copy_name());
            return Ok(copy);
        }

        let copy =
            state::first_copy(self.api.namespace(), owner, &state::parse_input(owner, users)?, SystemTime::now());
        Ok(if published.is_some() { state::with_unknown_clients(copy) } else { copy })
    }

    async fn read_input(&self, owner: &CaOwner, secret: &CaSecret) -> Result<Option<CaInput>, SignerRefusal> {
        let Some(name) = secret.metadata.annotations.get(INPUT) else { return Ok(None) };
        if let Err(message) = state::parse_input_name(name) {
            return Ok(Some(Err(ReportedError::new(Reason::CaInputRefused, message))));
        }

        let found =
            self.find(name).await?.ok_or_else(|| ReportedError::new(Reason::CaSecretMissing, "it does not exist"));
        Ok(Some(found.and_then(|input| state::parse_input(owner, &input))))
    }

    async fn find(&self, name: &str) -> Result<Option<CaSecret>, SignerRefusal> {
        let find = async { self.api.find(&ApiResource::SECRETS.named(self.api.namespace(), name)?).await };
        find.await.map_err(SignerRefusal::api_error(SECRET))
    }

    async fn write(&self, outdated: Option<CaSecret>, copy: &CaSecret) -> ApiResult<CaSecret> {
        let path = ApiResource::SECRETS.named(self.api.namespace(), &copy.metadata.name)?;
        match outdated {
            Some(outdated) => self.api.replace(&path, &with_content(outdated, copy)).await,
            None => self.api.create(&path.collection(), copy).await,
        }
    }
}

/// A copy outlasts a rollback of the signer and the removal of its cluster. Its CA must not sign again after those.
fn is_current(copy: &CaSecret, input: &CaInput, published: Option<&PublishedTrust>) -> bool {
    // The caller reports a Secret of a newer release.
    let Ok(issuer) = state::parse_ca_secret(copy) else { return state::check_format(copy).is_err() };
    let Ok(input) = input else { return published.is_none_or(|published| published.accepts(&issuer)) };
    if issuer.anchors == input.anchors {
        return true;
    }

    match published {
        Some(published) => published.accepts(&issuer),
        // Nothing shows that a node needs the CA of the copy, so a usable successor needs no stages.
        None => input.is_anchored_in(&issuer.anchors) || state::import_ca(copy, input, SystemTime::now()).is_err(),
    }
}

/// Whether the cluster has left the CAs of the copy behind, and the user's Secret has another one.
fn is_from_older_backup(copy: &CaSecret, input: &CaInput, known: &[CaRevision]) -> bool {
    let (Ok(issuer), Ok(input)) = (state::parse_ca_secret(copy), input) else { return false };
    issuer.anchors != input.anchors && known.iter().any(|revision| revision.is_later_than(&issuer))
}

/// After a rollback, an earlier signer publishes only what the user's Secret has. That ends the last stage.
fn without_withdrawn_cas(copy: CaSecret, published: Option<&PublishedTrust>) -> CaSecret {
    let old = state::old_anchors(&copy).unwrap_or_default();
    if old.is_empty() || published.is_none_or(|published| published.has_any_of(&old)) {
        return copy;
    }
    state::with_time(copy, OLD_UNTIL, SystemTime::UNIX_EPOCH)
}

/// Takes over the data and kraftlet's annotations. Those of other tools would let these claim the Secret.
fn with_content(mut secret: CaSecret, source: &CaSecret) -> CaSecret {
    secret.data.clone_from(&source.data);
    secret.metadata.annotations.clone_from(&source.metadata.annotations);
    secret.metadata.annotations.retain(|name, _| name.starts_with("kraftlet.dev/"));
    state::in_current_format(secret)
}
