//! Finds or creates the signer's copy of a user's CA, and reads the Secret that it follows.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::SystemTime;

use crate::base::{Reason, ReportedError, lock};
use crate::kubernetes::{ApiClient, ApiResource, ApiResult};
use crate::pki::Certificate;
use crate::signer::ca_input::CaInput;
use crate::signer::ca_revision::CaRevision;
use crate::signer::refusal::SignerRefusal;
use crate::signer::trust::PublishedTrust;
use crate::state;
use crate::state::{CaList, CaOwner, CaSecret, CaTime, IssuingCa, NodeNames, SecretWriter};

#[derive(Debug)]
pub(crate) struct CaCopies {
    /// It has the namespace of the Secrets.
    api: ApiClient,
    /// The Secret that each cluster was last served from. If a user overwrites it, only this still has its key.
    in_use: Mutex<BTreeMap<CaOwner, CaSecret>>,
    /// As of the last request of each cluster.
    node_names: Mutex<BTreeMap<CaOwner, NodeNames>>,
}

const SECRET: &str = "a Secret with a user-provided CA";

/// At most 1 KiB each. A copy has its own record of the names.
const MAX_NOTED_CLUSTERS: usize = 512;

impl CaCopies {
    pub(crate) fn new(api: ApiClient) -> Self {
        Self { api, in_use: Mutex::default(), node_names: Mutex::default() }
    }

    pub(crate) fn remember(&self, owner: &CaOwner, secret: &CaSecret) {
        let content = CaSecret::empty(self.api.namespace(), &secret.metadata.name).with_content_of(secret);
        lock(&self.in_use).insert(owner.clone(), content);
    }

    pub(crate) fn forget(&self, owner: &CaOwner) {
        lock(&self.in_use).remove(owner);
    }

    pub(crate) fn clear(&self) {
        lock(&self.in_use).clear();
        lock(&self.node_names).clear();
    }

    /// Returns whether the names are new.
    pub(crate) fn note_node_names(&self, owner: &CaOwner, names: &NodeNames) -> bool {
        let mut noted = lock(&self.node_names);
        if noted.len() >= MAX_NOTED_CLUSTERS && !noted.contains_key(owner) {
            noted.pop_first();
        }
        noted.insert(owner.clone(), names.clone()).as_ref() != Some(names)
    }

    pub(crate) fn node_names(&self, owner: &CaOwner) -> NodeNames {
        lock(&self.node_names).get(owner).cloned().unwrap_or_default()
    }

    /// The clusters that have the Secret with this name as their copy or as their input.
    pub(crate) fn users_of(&self, name: &str) -> Vec<CaOwner> {
        let is_related = |secret: &CaSecret| secret.metadata.name == name || secret.input_name() == Some(name);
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

        let earlier = stored.clone().or_else(|| self.remembered(owner));
        let only_issuer = trusts_only_issuer(earlier.as_ref(), &state::parse_input(owner, &named), published, known);
        let input = state::parse_input_with_choice(owner, &named, only_issuer);

        let mut copy = match stored {
            Some(stored) if self.is_restored_over_first_ca(owner, &stored) => stored,
            Some(stored) if is_current(&stored, &input, published, known) => stored,
            outdated => {
                self.forget_deleted_keys(owner, input.as_ref().ok()).await?;
                let mut copy = match (self.copy_from_memory(owner, published, known), &outdated) {
                    (Some(copy), _) => copy,
                    (None, Some(stored)) if needs_confirmation(stored, &input, known) => {
                        return Ok((stored.clone(), Some(input)));
                    }
                    (None, _) => self.first_copy(owner, &input, published).map_err(SignerRefusal::unusable_ca)?,
                };
                copy.set_trusts_only_issuer(only_issuer);
                self.inherit_retired(owner, &mut copy, outdated.as_ref(), published);
                self.write(outdated, &copy).await.map_err(SignerRefusal::api_error(SECRET))?
            }
        };
        copy.set_trusts_only_issuer(only_issuer);
        Ok((copy, Some(input)))
    }

    /// Whether `rotate-ca` needs the copy to sign, to complete a rotation whose input is deleted.
    pub(crate) async fn is_completing(&self, owner: &CaOwner) -> Result<bool, SignerRefusal> {
        let Some(copy) = self.find(&owner.copy_name()).await? else { return Ok(false) };
        Ok(copy.time(CaTime::CompletingUntil, None) > Some(SystemTime::now()))
    }

    /// Drops from memory each key of a user that the user's Secrets no longer have, so that it is never written back.
    /// `named` is the CA in the Secret with the name of the cluster.
    pub(crate) async fn forget_deleted_keys(
        &self,
        owner: &CaOwner,
        named: Option<&IssuingCa>,
    ) -> Result<(), SignerRefusal> {
        let Some(mut copy) = self.remembered(owner).filter(CaSecret::is_copy) else { return Ok(()) };
        let followed = self.read_input(owner, &copy).await?.and_then(Result::ok);
        let before = state::parse_ca_secret(&copy).ok().and_then(|issuer| issuer.replacement_state);

        let is_stored = |ca: &Certificate| followed.iter().chain(named).any(|input| input.ca.key().matches(ca));
        copy.retain_keys(|ca| is_stored(ca) || state::has_signers_subject(ca));

        // If only the next key remains, it takes over, and the leaves of the deleted one stay trusted.
        if let Some(before) = before
            && !copy.has_signing_key()
            && copy.has_next_key()
        {
            copy = copy.with_next_ca_signing(&before, SystemTime::now());
        }
        self.remember(owner, &copy);
        Ok(())
    }

    /// Removes a user's keys from the copy, and retires them in the Secret of the CA that a person has `ordered`.
    pub(crate) async fn withdraw(
        &self,
        owner: &CaOwner,
        ordered: &mut CaSecret,
        published: Option<&PublishedTrust>,
    ) -> Result<(), SignerRefusal> {
        let stored = self.find(&owner.copy_name()).await?;
        self.inherit_retired(owner, ordered, stored.as_ref(), published);

        // The signer may not delete Secrets.
        let Some(stored) = stored.filter(|stored| stored.check_format().is_ok()) else { return Ok(()) };
        let without_keys = stored.clone().without_keys();
        self.write(Some(stored), &without_keys).await.map(drop).map_err(SignerRefusal::api_error(SECRET))
    }

    fn remembered(&self, owner: &CaOwner) -> Option<CaSecret> {
        lock(&self.in_use).get(owner).cloned()
    }

    fn inherit_retired(
        &self,
        owner: &CaOwner,
        secret: &mut CaSecret,
        outdated: Option<&CaSecret>,
        published: Option<&PublishedTrust>,
    ) {
        let in_use = self.remembered(owner);
        let former = Vec::from_iter(in_use.iter().chain(outdated));
        state::inherit_retired(secret, &former, &published.map(PublishedTrust::users_anchors).unwrap_or_default());
    }

    /// Whether a restore has replaced the copy of a CA without a predecessor. A tool has then issued that CA after the
    /// loss, so it does not show that the restored one is outdated. The caller still compares their revisions.
    fn is_restored_over_first_ca(&self, owner: &CaOwner, stored: &CaSecret) -> bool {
        let Some(in_use) = self.remembered(owner) else { return false };
        in_use.metadata.name == stored.metadata.name
            && state::retired_cas(&in_use).is_empty()
            && !in_use.has_same(CaList::Signing, stored)
            && state::parse_ca_secret(stored).is_ok()
    }

    /// A copy that continues with the CA in use, if its key is known.
    fn copy_from_memory(
        &self,
        owner: &CaOwner,
        published: Option<&PublishedTrust>,
        known: &[CaRevision],
    ) -> Option<CaSecret> {
        let mut copy = self.remembered(owner)?;
        let issuer = state::parse_ca_secret(&copy).ok()?;
        if !published?.accepts(&issuer) || known.iter().any(|revision| revision.is_later_than(&issuer)) {
            return None;
        }

        copy.rename(owner.copy_name());
        copy.set_input_name(&owner.to_string());
        Some(copy)
    }

    /// A copy that begins with the CA of the user's Secret. That CA must pass the trial, unless it signs already.
    fn first_copy(
        &self,
        owner: &CaOwner,
        input: &CaInput,
        published: Option<&PublishedTrust>,
    ) -> Result<CaSecret, ReportedError> {
        let input = input.as_ref().map_err(Clone::clone)?;
        let now = SystemTime::now();
        let copy = state::first_copy(self.api.namespace(), owner, input);
        if published.is_some_and(|published| published.accepts(input)) {
            return Ok(state::with_unknown_leaves(copy, input, now).with_unknown_clients());
        }

        state::try_ca(input, &self.node_names(owner).or_usual(owner), now)?;
        Ok(if published.is_some() { state::with_unknown_leaves(copy, input, now) } else { copy })
    }

    async fn read_input(&self, owner: &CaOwner, secret: &CaSecret) -> Result<Option<CaInput>, SignerRefusal> {
        let Some(name) = secret.input_name() else { return Ok(None) };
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
            Some(outdated) => self.api.replace(&path, &outdated.with_content_of(copy)).await,
            None => self.api.create(&path.collection(), copy).await,
        }
    }
}

/// Whether the nodes trust only the issuer, whatever `ca.crt` has. They do if the first CA of a cluster is an intermediate
/// one. A cluster that has run with `ca.crt` keeps it, because its clients may have certificates of other CAs.
fn trusts_only_issuer(
    earlier: Option<&CaSecret>,
    input: &CaInput,
    published: Option<&PublishedTrust>,
    known: &[CaRevision],
) -> bool {
    let is_chosen = earlier.map(CaSecret::trusts_only_issuer);
    let Ok(stated) = input else { return is_chosen.unwrap_or(false) };
    let issuer = std::slice::from_ref(stated.ca.certificate());

    // In a restore, the signer may have chosen before the first node has reported its anchors.
    if stated.anchors != issuer && known.iter().any(|revision| revision.has_anchors_of(stated)) {
        return false;
    }

    // Without a copy, the published anchors show the choice.
    let is_first_or_chosen =
        published.is_none_or(|trust| trust.has_any_of(issuer) && !trust.has_any_of(&stated.anchors));
    is_chosen.unwrap_or(is_first_or_chosen && !stated.ca.certificate().is_self_issued())
}

/// A copy outlasts a rollback of the signer, and may come from an old backup. Its CA must not sign again after those.
fn is_current(copy: &CaSecret, input: &CaInput, published: Option<&PublishedTrust>, known: &[CaRevision]) -> bool {
    // The caller reports a Secret of a newer release.
    let Ok(issuer) = state::parse_ca_secret(copy) else { return copy.check_format().is_err() };
    let Ok(input) = input else { return published.is_none_or(|published| published.accepts(&issuer)) };
    if issuer.anchors == input.anchors {
        return true;
    }
    if known.iter().any(|revision| revision.is_later_than(&issuer)) {
        return false;
    }

    // In a restore, nothing is published yet, or only a CA that has not signed.
    let Some(published) = published else { return true };
    published.accepts(&issuer) || published.revision.as_ref().is_some_and(|revision| revision.number < issuer.revision)
}

/// Whether the copy is from an older backup, and the cluster has not moved on to the CA of the input either. The copy
/// may then have the only key that clients know, so a person decides.
fn needs_confirmation(copy: &CaSecret, input: &CaInput, known: &[CaRevision]) -> bool {
    let (Ok(issuer), Ok(input)) = (state::parse_ca_secret(copy), input) else { return false };
    let later = Vec::from_iter(known.iter().filter(|revision| revision.is_later_than(&issuer)));
    !later.is_empty() && !later.iter().any(|revision| revision.has_anchors_of(input))
}
