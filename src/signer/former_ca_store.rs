//! Reads and writes the Secrets of the CAs that are set aside.
//!
//! A key is written to its new place before it leaves the old one, and each write names the version that was read. So
//! an interruption or a second replica can leave a key in two Secrets, but never in none.
//!
//! This file does I/O.

use std::cmp::Reverse;

use serde::de::IgnoredAny;

use crate::base::{HasReason, error_chain};
use crate::kubernetes::{ApiClient, ApiResource, ApiResult};
use crate::signer::former_ca;
use crate::signer::former_ca::FormerCa;
use crate::signer::objects::{CaOwner, CaSecret};
use crate::signer::refusal::SignerRefusal;

/// Its client has the namespace of the Secrets.
#[derive(Debug)]
pub(crate) struct FormerCaStore(pub ApiClient);

const SECRETS: &str = "the Secrets with the earlier CAs";

impl FormerCaStore {
    /// The one that was set aside last comes first.
    pub(crate) async fn list(&self, owner: &CaOwner) -> Result<Vec<FormerCa>, SignerRefusal> {
        let path = ApiResource::SECRETS.in_namespace(self.0.namespace()).map_err(SignerRefusal::api_error(SECRETS))?;
        let secrets = self.0.list(&path, &former_ca::selector(owner)).await;
        let secrets = secrets.map_err(SignerRefusal::api_error(SECRETS))?;
        let mut former = Vec::from_iter(secrets.into_iter().filter_map(|secret| FormerCa::from_secret(owner, secret)));
        former.sort_by_key(|ca| Reverse(ca.set_aside_at()));
        Ok(former)
    }

    pub(crate) async fn store(&self, ca: &FormerCa) -> Result<(), SignerRefusal> {
        self.create_or_replace(ca.secret()).await.map(drop).map_err(SignerRefusal::api_error(SECRETS))
    }

    /// Empties the Secret of a CA that signs again, so that its key ends with its next rotation. The signer has no
    /// permission to delete a Secret.
    pub(crate) async fn release(&self, ca: &FormerCa) {
        if let Err(error) = self.replace(&former_ca::without_ca(ca.secret().clone())).await {
            let causes = error_chain(&error);
            tracing::warn!(reason = error.reason().name(), "Secret {} may keep a copy of a CA: {causes}", ca.name());
        }
    }

    async fn create_or_replace(&self, secret: &CaSecret) -> ApiResult<IgnoredAny> {
        let place = ApiResource::SECRETS.named(self.0.namespace(), &secret.metadata.name)?;
        let Some(found) = self.0.find(&place).await? else {
            return self.0.create(&place.collection(), secret).await;
        };
        let mut changed = former_ca::without_ca(found);
        changed.data.clone_from(&secret.data);
        changed.metadata.labels.extend(secret.metadata.labels.clone());
        changed.metadata.annotations.extend(secret.metadata.annotations.clone());
        self.replace(&changed).await
    }

    async fn replace(&self, secret: &CaSecret) -> ApiResult<IgnoredAny> {
        self.0.replace(&ApiResource::SECRETS.named(self.0.namespace(), &secret.metadata.name)?, secret).await
    }
}
