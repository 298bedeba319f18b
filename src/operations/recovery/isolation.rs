//! Keeps the copy of a cluster in another namespace away from its original.
//!
//! The nodes that join a recovered quorum first replay the old voters, and try to register there. Only a failed
//! handshake or the network prevents that.
//!
//! This file does I/O.

use crate::base::Reason;
use crate::cluster::Cluster;
use crate::kubernetes::ApiResource;
use crate::operations::recovery::plan::RecoveryNode;
use crate::program::{CommandError, Exit};
use crate::session;
use crate::session::ClusterSession;
use crate::state::{CaSecret, SecretWriter};

pub(super) async fn check(
    session: &ClusterSession,
    settings: &Cluster,
    nodes: &[RecoveryNode],
) -> Result<(), CommandError> {
    let Some(original) = nodes.iter().find_map(|node| node.report.as_ref().ok()?.disk.copied_from.as_ref()) else {
        return Ok(());
    };
    if trusts_only_signer(settings) && gets_created_ca(session).await? {
        return Ok(());
    }

    let message = format!(
        "the disks are from the namespace {original:.63}, and the cluster there may have the same CA, in which \
         case these nodes would register with it; add --isolated if that cluster no longer exists, has a \
         different CA, or is blocked from these nodes by the network"
    );
    Err(CommandError::new(Exit::ActionRequired, Reason::RecoveryUnsupported, message))
}

fn trusts_only_signer(settings: &Cluster) -> bool {
    settings.listeners.iter().filter(|listener| listener.is_between_nodes()).all(|listener| {
        settings
            .certificate(listener)
            .is_some_and(|one| one.is_from_installed_signer() && one.trust_anchor_files.is_empty())
    })
}

/// The signer creates a CA for one namespace. False also if the Secret cannot be read.
async fn gets_created_ca(session: &ClusterSession) -> Result<bool, CommandError> {
    let (namespace, owner) = session::ca_place(session).await?;
    let found = async { session.api.find(&ApiResource::SECRETS.named(&namespace, &owner.to_string())?).await };
    let is_created =
        |secret: CaSecret| SecretWriter::of(&secret) == SecretWriter::Signer && secret.input_name().is_none();
    Ok(found.await.is_ok_and(|secret| secret.is_none_or(is_created)))
}
