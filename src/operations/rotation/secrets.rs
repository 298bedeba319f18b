//! Reads the Secrets of a cluster's CA, and lets the signer follow a user's Secret.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use serde_json::Value;
use tokio::time::sleep;

use crate::base::reporting::ShellQuoted;
use crate::base::{Reason, ReportedError};
use crate::cluster::{Cluster, ClusterNode};
use crate::kubernetes::{ApiResource, ApiResult, policy_key};
use crate::operations::rotation::lost_names::{LostNames, lost_names};
use crate::program::{CommandError, Exit, whole_time};
use crate::session::{ClusterSession, StepError};
use crate::state::{ALLOWED_NAMES, CaOwner, CaSecret, IssuingCa, NodeNames, SecretWriter};
use crate::workloads::Pod;
use crate::{session, state};

pub(crate) struct CaSecrets<'a> {
    session: &'a ClusterSession,
    pub owner: CaOwner,
    namespace: String,
    pub node_names: NodeNames,
    first_nodes: Vec<ClusterNode>,
}

/// The Secret with the stages, and its CA.
pub(crate) struct StoredRotation {
    pub secret: CaSecret,
    pub issuer: IssuingCa,
    /// Why the signer does not follow the user's Secret.
    pub input_error: Option<ReportedError>,
}

/// A signer that runs imports within these, which is not worth a line.
const IMPORT_PAUSES_MS: [u64; 4] = [50, 100, 200, 400];

impl<'a> CaSecrets<'a> {
    pub(crate) async fn new(session: &'a ClusterSession, settings: &Cluster) -> Result<Self, CommandError> {
        let (namespace, owner) = session::ca_place(session).await?;
        let mut pods = session.pods.iter().map(|pod| Pod::clone(pod));
        let pod = pods.find(|pod| !pod.ip().is_empty()).unwrap_or_default();
        let node_names = NodeNames::of_settings(settings, session.api.namespace(), &pod);
        let first_nodes = state::first_nodes(settings, session.api.namespace(), &pod);
        Ok(Self { session, owner, namespace, node_names, first_nodes })
    }

    /// The Secret with the stages, as soon as the signer has imported what a user's Secret has.
    pub(crate) async fn read(&self) -> Result<StoredRotation, StepError> {
        for pause in IMPORT_PAUSES_MS {
            match self.read_once().await {
                Err(StepError::NotYet(_)) => sleep(Duration::from_millis(pause)).await,
                result => return result,
            }
        }
        self.read_once().await
    }

    async fn read_once(&self) -> Result<StoredRotation, StepError> {
        let mut secret = self.signers_secret().await?;
        let issuer = state::parse_ca_secret(&secret).map_err(failed)?;
        self.node_names.record(&mut secret);
        let Some(name) = secret.input_name() else {
            return Ok(StoredRotation { secret, issuer, input_error: None });
        };

        let imported = self.import(&secret, name).await?;
        if let Ok(Some(_)) = imported {
            let unread = format!(
                "the signer has not imported Secret {name}; kubectl kraftlet check shows whether the signer is running"
            );
            return Err(issuer.input_refusal.unwrap_or(unread).into());
        }

        let tried = state::try_stored_next(&self.owner, &secret, &issuer, self.session.now().await);
        tried.map_err(|error| {
            failed(error.context(format!("the next CA is refused; put a different CA into Secret {name}")))
        })?;
        Ok(StoredRotation { secret, issuer, input_error: imported.err() })
    }

    /// Lets a copy sign until this time although the user's Secret is deleted. `None` ends that.
    pub(crate) async fn set_completing(&self, copy: &CaSecret, until: Option<SystemTime>) -> ApiResult<()> {
        self.patch(copy, &CaSecret::completing_patch(until.map(whole_time))).await
    }

    /// Refuses a Secret that the signer would not import, or with which it would refuse a pod. Returns the signer's
    /// Secret as it is, and as it will be after the import.
    pub(crate) async fn check_input(&self, name: &str, settings: &Cluster) -> Result<(CaSecret, CaSecret), StepError> {
        let mut secret = self.signers_secret().await?;
        if secret.metadata.name == self.owner.copy_name() {
            let message = format!(
                "Secret {} already holds your own CA; put the next CA into it, and run the command without --to",
                self.owner
            );
            return Err(refusal(Reason::CaNotManaged, message));
        }

        self.node_names.record(&mut secret);
        let imported = self.import(&secret, name).await?.map_err(failed)?.unwrap_or_else(|| secret.clone());
        let allowed = self.allowed_names(&secret).await?;
        self.check_subjects(&secret, settings, &allowed)?;
        self.check_node_names(&secret, settings, &allowed)?;
        Ok((secret, imported))
    }

    /// The names that the nodes lose with the CA that `imported` has, and how to keep them.
    pub(crate) async fn lost_names_warning(
        &self,
        stored: &CaSecret,
        imported: &CaSecret,
        settings: &Cluster,
    ) -> Result<Option<String>, StepError> {
        let before = state::parse_ca_secret(stored).map_err(failed)?;
        let after = state::parse_ca_secret(imported).map_err(failed)?;
        let allowed = self.allowed_names(stored).await?;
        let lost = lost_names(settings, &self.first_nodes, &before, &after, &allowed);
        let Some(LostNames { names, has_constraints }) = lost else { return Ok(None) };

        let mut lines = vec![
            format!("with the next CA, the nodes' certificates lose these names: {names}"),
            "Clients that use one of them will fail. Give them the full name of the bootstrap Service, or keep the names:".to_owned(),
            format!("- Run `{}`", self.command_to_allow(stored, &names)),
        ];
        if has_constraints {
            lines.push(
                "- If the CA's name constraints permit a name, add it to certificates.<name>.names in the settings."
                    .to_owned(),
            );
        }
        lines.push("- If the rotation has begun, run kubectl kraftlet renew --all.".to_owned());
        Ok(Some(lines.join("\n  ")))
    }

    pub(crate) async fn set_input(&self, checked: &CaSecret, name: &str) -> ApiResult<()> {
        self.patch(checked, &checked.input_patch(name)).await
    }

    pub(crate) async fn patch(&self, secret: &CaSecret, patch: &Value) -> ApiResult<()> {
        self.session.api.patch(&ApiResource::SECRETS.named(&self.namespace, &secret.metadata.name)?, patch).await
    }

    async fn signers_secret(&self) -> Result<CaSecret, StepError> {
        let name = self.owner.to_string();
        let Some(named) = self.find(&name).await? else {
            let copy = self.find(&self.owner.copy_name()).await?.filter(CaSecret::has_signing_key);
            return copy.ok_or_else(|| failed(self.missing(&name, "restore it: docs/how-to/back-up-and-restore.md")));
        };
        let writer = SecretWriter::of(&named);
        if writer == SecretWriter::Signer {
            return Ok(named);
        }

        match self.find(&self.owner.copy_name()).await? {
            Some(copy) => Ok(copy),
            None if writer == SecretWriter::Unclear => Ok(named),
            None => {
                let input = state::parse_input(&self.owner, &named).map_err(failed)?;
                state::try_ca(&input, &self.node_names, self.session.now().await)
                    .map_err(|defect| failed(defect.into()))?;
                Err(format!("the signer has not imported Secret {}", self.owner).into())
            }
        }
    }

    /// What the signer makes of the user's Secret `name`; `None` if it has imported it.
    async fn import(&self, secret: &CaSecret, name: &str) -> ApiResult<Result<Option<CaSecret>, ReportedError>> {
        let Some(input) = self.find(name).await? else {
            return Ok(Err(self.missing(name, "create it with your CA: docs/how-to/own-ca.md")));
        };
        let now = self.session.now().await;
        let imported = state::parse_input_with_choice(&self.owner, &input, secret.trusts_only_issuer())
            .and_then(|input| state::import_ca(&self.owner, secret, &input, now));
        Ok(imported.map_err(|error| error.context(format!("the signer refuses Secret {name}"))))
    }

    /// Those of the Secret, and those of the signer's flags.
    async fn allowed_names(&self, secret: &CaSecret) -> Result<Vec<String>, StepError> {
        let policy = self.published(&policy_key(&self.session.cluster)).await?.unwrap_or_default();
        let policy: Value = serde_json::from_str(&policy).unwrap_or_default();
        let of_flags =
            policy.get("allowedNames").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
        Ok(state::split_allowed_names(secret.allowed_names()).chain(of_flags).map(str::to_owned).collect())
    }

    fn command_to_allow(&self, secret: &CaSecret, names: &str) -> String {
        let all = format!("{} {names}", secret.allowed_names());
        let Self { owner, namespace, .. } = self;
        format!(
            "kubectl annotate secret {owner} -n {namespace} --overwrite {ALLOWED_NAMES}={}",
            ShellQuoted(all.trim())
        )
    }

    /// The signer leaves out no name that the settings require. It would refuse the whole certificate.
    fn check_node_names(&self, secret: &CaSecret, settings: &Cluster, allowed: &[String]) -> Result<(), StepError> {
        // Each machine has its own address.
        let of_pods =
            self.session.pods.iter().map(|pod| NodeNames::of_settings(settings, self.session.api.namespace(), pod));
        let mut refused = BTreeSet::from_iter(of_pods.flat_map(|names| names.hosts()));
        refused.retain(|host| !state::is_permitted_for_users_ca(allowed, host));
        if refused.is_empty() {
            return Ok(());
        }

        let names = Vec::from_iter(refused.iter().map(ToString::to_string)).join(" ");
        let message = format!(
            "with your own CA, the signer would refuse a node with the names {names}; remove them from the settings, \
             or allow them together with the names of the other nodes: `{}`",
            self.command_to_allow(secret, &names)
        );
        Err(refusal(Reason::NameNotPermitted, message))
    }

    /// The tenant chooses these subjects, and a user's CA may be trusted elsewhere. So a person has to allow them.
    fn check_subjects(&self, secret: &CaSecret, settings: &Cluster, allowed: &[String]) -> Result<(), StepError> {
        let of_nodes =
            settings.certificates.values().filter(|one| one.is_from_signer()).map(|one| one.common_name.clone());
        let mut missing =
            BTreeSet::from_iter(of_nodes.chain(settings.clients.iter().flat_map(|policy| policy.fixed_names())));
        missing.retain(|name| !allowed.contains(name));
        if missing.is_empty() {
            return Ok(());
        }

        let missing = Vec::from_iter(missing).join(" ");
        let message = format!(
            "with your own CA, the signer would refuse the subjects {missing}; allow them together with the subjects \
             of other clients: `{}`",
            self.command_to_allow(secret, &missing)
        );
        Err(refusal(Reason::SubjectNotPermitted, message))
    }

    async fn published(&self, key: &str) -> Result<Option<String>, StepError> {
        Ok(session::published_data(self.session).await.map_err(StepError::Failed)?.remove(key))
    }

    fn missing(&self, name: &str, advice: &str) -> ReportedError {
        ReportedError::new(
            Reason::CaSecretMissing,
            format!("Secret {}/{name} does not exist; {advice}", self.namespace),
        )
    }

    async fn find(&self, name: &str) -> ApiResult<Option<CaSecret>> {
        self.session.api.find(&ApiResource::SECRETS.named(&self.namespace, name)?).await
    }
}

fn failed(error: ReportedError) -> StepError {
    StepError::Failed(error.into())
}

fn refusal(reason: Reason, message: String) -> StepError {
    StepError::Failed(CommandError::new(Exit::ActionRequired, reason, message))
}
