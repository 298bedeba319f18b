//! `kubectl kraftlet forget-old-trust`: orders the agents of a cluster to remove the old CA from a truststore.
//!
//! This file does I/O.

use clap::Args;

use crate::base::Severity;
use crate::base::reporting::BoundedText;
use crate::certificates::AnchorFingerprints;
use crate::on_call;
use crate::on_call::OldTrustArgs;
use crate::operations::access::{QuietPeriodArgs, observe_clients};
use crate::program::{CommandError, print_note};
use crate::session::{
    ClusterArgs, ClusterSession, CommandAccess, OrdersPortArgs, PodSelectionArgs, SettingsConfigMap, with_cluster,
};

#[derive(Debug, Args)]
#[command(after_help = "Example:
  kubectl kraftlet forget-old-trust --namespace prod --certificate node

After a CA rotation, the nodes trust the old CA until it expires, because clients may still have certificates that it \
issued. Run this command when no client has such a certificate. If you name no pod, the command applies to all pods. A \
CA that a node still needs is kept. The command warns about clients whose certificates are not from the nodes' own CA, \
and then continues, so run it with --dry-run first.
Required permissions: list pods; get and create pods/portforward. For the warnings: get configmaps, and the same \
permissions in the namespaces of clients.allow.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
pub(crate) struct KubectlForgetOldTrustArgs {
    #[command(flatten)]
    selection: PodSelectionArgs,
    #[command(flatten)]
    trust: OldTrustArgs,
    /// Only print the warnings about clients
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    quiet: QuietPeriodArgs,
    #[command(flatten)]
    orders: OrdersPortArgs,
}

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlForgetOldTrustArgs) -> Result<(), CommandError> {
    with_cluster(cluster, CommandAccess::Change, async |session| {
        let agents = args.selection.orders_ports(&session, &args.orders).await?;
        match endangered_clients(&session, args).await {
            Ok(clients) => {
                clients.iter().for_each(|one| print_note(Severity::Warning.label(format_args!("may lock out {one}"))))
            }
            Err(error) if args.dry_run => return Err(error),
            Err(error) => {
                print_note(Severity::Warning.label(format_args!("the clients were not checked: {}", error.message())))
            }
        }
        if args.dry_run {
            return Ok(());
        }
        on_call::send_to_each(&agents, &args.trust.order(), Some(args.trust.timeout), true).await
    })
}

/// The clients that need a trust anchor which is not that of the nodes' leaves. Whether the source still names such an
/// anchor is not known here.
async fn endangered_clients(
    session: &ClusterSession,
    args: &KubectlForgetOldTrustArgs,
) -> Result<Vec<BoundedText>, CommandError> {
    let order = args.trust.order();
    let statuses = session.fetch_statuses(&session.pods).await;
    let certificates = statuses.iter().filter_map(|(_, status)| status.as_ref().ok()).flat_map(|one| &one.certificates);
    let mut others = AnchorFingerprints::new();
    for certificate in certificates.filter(|one| Some(&one.name) == order.certificate()) {
        let own = certificate.installed.as_ref().and_then(|leaf| leaf.anchor);
        others.extend(certificate.trust.anchors.iter().map(|one| one.fingerprint).filter(|one| Some(*one) != own));
    }
    let Some(pod) = session.pods.first().filter(|_| !others.is_empty()) else { return Ok(Vec::new()) };
    let policy = SettingsConfigMap::read(session, pod).await?.cluster.clients;
    let evidence = observe_clients(session, &session.pods, args.orders.port, policy.as_ref(), args.quiet.quiet_period);
    let evidence =
        evidence.await.map_err(|error| session.access.api_failure("cannot list the applications", &error))?;
    Ok(evidence.old_ca_users(&others).iter().map(BoundedText::new).collect())
}
