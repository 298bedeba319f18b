//! `kubectl kraftlet signer policy`: prints the published policy by which the signer issues certificates to a cluster.
//!
//! This file does I/O.

use std::time::Duration;

use clap::Subcommand;

use crate::base::Reason;
use crate::base::reporting::BoundedText;
use crate::kubernetes;
use crate::kubernetes::TRUST_CONFIG_MAP;
use crate::on_call::span;
use crate::program::{CommandError, Exit, OutputFormat};
use crate::session::{ClusterArgs, ClusterSession, CommandAccess, published_data, with_cluster};
use crate::signer::ClusterSigningPolicy;
use crate::state::{ALLOWED_NAMES, CaOrigin};

#[derive(Debug, Subcommand)]
pub(crate) enum KubectlSignerCommand {
    /// Print which certificates the signer issues to the pods of a cluster
    #[command(after_help = "Example:
  kubectl kraftlet signer policy --namespace prod --cluster events

Required permissions: list pods; get configmaps.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
    Policy {
        /// Output format
        #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
        output: OutputFormat,
    },
}

pub(crate) fn run(cluster: &ClusterArgs, command: &KubectlSignerCommand) -> Result<String, CommandError> {
    let KubectlSignerCommand::Policy { output } = command;
    with_cluster(cluster, CommandAccess::Change, async |session| {
        let policy = published_policy(&session).await?;
        Ok(output.render(|| table(&session.cluster, &policy), || serde_json::json!(policy)))
    })
}

async fn published_policy(session: &ClusterSession) -> Result<ClusterSigningPolicy, CommandError> {
    let (name, data) = (TRUST_CONFIG_MAP, published_data(session).await?);
    let key = kubernetes::policy_key(&session.cluster);
    let failure = |reason, message: String| CommandError::new(Exit::ActionRequired, reason, message);
    let text = data.get(&key).ok_or_else(|| {
        let creation = "the signer creates it with the first certificate of cluster";
        failure(Reason::PolicyMissing, format!("ConfigMap {name} has no key {key}; {creation} {}", session.cluster))
    })?;
    serde_json::from_str(text)
        .map_err(|error| failure(Reason::PolicyInvalid, format!("ConfigMap {name} key {key}: {error}")))
}

fn table(cluster: &str, policy: &ClusterSigningPolicy) -> String {
    let ClusterSigningPolicy { max_leaf_lifetime_seconds, max_names, ca, allowed_names } = policy;
    let (subjects, own_names) = match ca {
        CaOrigin::OfOneCluster => ("any", "the names of the pod and of its Service, and the pod's addresses"),
        CaOrigin::Brought => (
            "only the entries under \"other names\" (user-provided CA)",
            "the full names of the pod and of its Service",
        ),
    };
    let other_names = if allowed_names.is_empty() {
        format!("none in the installation's allowedNames, or in the annotation {ALLOWED_NAMES} of the CA's Secret")
    } else {
        // Users write these names: `BoundedText` removes control characters.
        BoundedText::new(allowed_names.join(", ")).to_string()
    };
    format!(
        "The signer issues to the pods of cluster {cluster}:\n\
         lifetime     at most {}\n\
         subjects     {subjects}\n\
         names        {own_names}; at most {max_names}\n\
         other names  {other_names}\n\
         usages       TLS server and TLS client\n",
        span(Duration::from_secs(*max_leaf_lifetime_seconds))
    )
}
