//! Reads and writes the Secrets of the CAs that are set aside.
//!
//! A key is written to its new place before it leaves the old one, and each write names the version that was read. So
//! an interruption or a second replica can leave a key in two Secrets, but never in none.
//!
//! This file does I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use serde::de::IgnoredAny;

use crate::base::{HasReason, error_chain, lock};
use crate::kubernetes::{ApiClient, ApiResource, ApiResult};
use crate::signer::former_ca;
use crate::signer::former_ca::FormerCa;
use crate::signer::refusal::SignerRefusal;
use crate::state::{CaOwner, CaSecret, former_ca_selector};

#[derive(Debug)]
pub(crate) struct FormerCaStore {
    /// It has the namespace of the Secrets.
    api: ApiClient,
    /// The clusters that may have such a Secret. For each list, the API server reads the Secrets of all clusters.
    owners: Mutex<BTreeSet<CaOwner>>,
}

const SECRETS: &str = "the Secrets with the earlier CAs";

impl FormerCaStore {
    pub(crate) fn new(api: ApiClient) -> Self {
        Self { api, owners: Mutex::default() }
    }

    /// Takes note of a Secret with these labels.
    pub(crate) fn note(&self, labels: &BTreeMap<String, String>) {
        lock(&self.owners).extend(former_ca::labelled_owner(labels));
    }

    /// [`Self::list`] for a report. It is empty if no Secret was noted, or if the request fails.
    pub(crate) async fn list_noted(&self, owner: &CaOwner) -> Vec<FormerCa> {
        if !lock(&self.owners).contains(owner) {
            return Vec::new();
        }
        let Ok(former) = self.list(owner).await else { return Vec::new() };
        if former.is_empty() {
            lock(&self.owners).remove(owner);
        }
        former
    }

    /// The one that was set aside last comes first.
    pub(crate) async fn list(&self, owner: &CaOwner) -> Result<Vec<FormerCa>, SignerRefusal> {
        let path =
            ApiResource::SECRETS.in_namespace(self.api.namespace()).map_err(SignerRefusal::api_error(SECRETS))?;
        let secrets = self.api.list(&path, &former_ca_selector(owner)).await;
        let secrets = secrets.map_err(SignerRefusal::api_error(SECRETS))?;
        let mut former = Vec::from_iter(secrets.into_iter().filter_map(|secret| FormerCa::from_secret(owner, secret)));
        former.sort_by_key(|ca| Reverse(ca.set_aside_at()));
        Ok(former)
    }

    pub(crate) async fn store(&self, ca: &FormerCa) -> Result<(), SignerRefusal> {
        self.note(&ca.secret().metadata.labels);
        self.create_or_replace(ca.secret()).await.map(drop).map_err(SignerRefusal::api_error(SECRETS))
    }

    /// Empties the Secret of a CA that signs again, so that its key ends with its next rotation. The signer has no
    /// permission to delete a Secret.
    pub(crate) async fn release(&self, ca: &FormerCa) {
        if let Err(error) = self.replace(&ca.secret().clone().without_ca()).await {
            let causes = error_chain(&error);
            tracing::warn!(
                reason = error.reason().name(),
                "Secret {} may still contain a copy of a CA: {causes}",
                ca.name()
            );
        }
    }

    async fn create_or_replace(&self, secret: &CaSecret) -> ApiResult<IgnoredAny> {
        let place = ApiResource::SECRETS.named(self.api.namespace(), &secret.metadata.name)?;
        let Some(found) = self.api.find(&place).await? else {
            return self.api.create(&place.collection(), secret).await;
        };
        self.replace(&CaSecret::with_all_of(found, secret)).await
    }

    async fn replace(&self, secret: &CaSecret) -> ApiResult<IgnoredAny> {
        self.api.replace(&ApiResource::SECRETS.named(self.api.namespace(), &secret.metadata.name)?, secret).await
    }
}
