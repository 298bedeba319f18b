//! `kubectl kraftlet forget-old-trust`: orders the agents of a cluster to remove the old CA from a truststore.

use clap::Args;

use crate::on_call;
use crate::on_call::OldTrustArgs;
use crate::plugin::pod_selection::PodSelectionArgs;
use crate::plugin::session::{ClusterArgs, CommandAccess, OrdersPortArgs, with_cluster};
use crate::program::CommandError;

#[derive(Debug, Args)]
#[command(after_help = "Example:
  kubectl kraftlet forget-old-trust --namespace prod --certificate node

After a CA rotation, the nodes trust the old CA until it expires, because clients may still have its certificates. \
Run this command when none has. Without a pod, it applies to all pods. A CA that a node still needs is kept.
Required permissions: list pods; get and create pods/portforward.
Exit codes: 0 done; 1 may succeed if tried again; 2 a person must change something; 64 wrong usage.")]
pub(crate) struct KubectlForgetOldTrustArgs {
    #[command(flatten)]
    selection: PodSelectionArgs,
    #[command(flatten)]
    trust: OldTrustArgs,
    #[command(flatten)]
    orders: OrdersPortArgs,
}

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlForgetOldTrustArgs) -> Result<(), CommandError> {
    with_cluster(cluster, CommandAccess::Change, async |session| {
        let agents = args.selection.orders_ports(&session, &args.orders).await?;
        on_call::send_to_each(&agents, &args.trust.order(), Some(args.trust.timeout), true).await
    })
}
