//! `kubectl kraftlet renew`: orders the agents of a cluster, or the sidecar of an application, to renew their certificates.
//!
//! This file does I/O.

use std::time::Duration;

use clap::{ArgGroup, Args};

use crate::agent_api::OrderKind;
use crate::base::reporting::BoundedText;
use crate::base::{Reason, Severity};
use crate::on_call;
use crate::on_call::parse_timeout;
use crate::operations::access;
use crate::program::CommandError;
use crate::session::{ClusterArgs, CommandAccess, OrdersPortArgs, PodSelectionArgs, with_cluster};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet renew --namespace prod --all
  kubectl kraftlet renew --namespace prod events-1 --wait
  kubectl kraftlet renew --namespace prod -l role=broker
  kubectl kraftlet renew --namespace prod --pod shop/web-5d9c7

One pod renews first. When its certificate is verified, all other pods renew at once. If the first renewal fails, the \
other pods are skipped.
Required permissions: list pods; get and create pods/portforward; if --pod names an application's pod, get that pod \
and its log, and forward its port.
Exit codes: 0 done; 1 may succeed if tried again; 2 manual action is required; 64 wrong usage.")]
#[command(group = ArgGroup::new("pods").required(true).args(["names", "selector", "all", "pod"]))]
pub(crate) struct KubectlRenewArgs {
    #[command(flatten)]
    selection: PodSelectionArgs,
    /// Renew all nodes of the cluster, but no applications
    #[arg(long)]
    all: bool,
    /// Renew this node, or this pod of an application; --namespace is still the namespace of the cluster
    #[arg(long, value_name = "[NAMESPACE/]NAME", conflicts_with = "certificate")]
    pod: Option<String>,
    /// Renew only this certificate
    #[arg(long, value_name = "NAME")]
    certificate: Option<String>,
    /// Wait until the new certificate is verified; implied by --all, --pod and several pods
    #[arg(long)]
    wait: bool,
    /// How long to wait for each pod
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = parse_timeout)]
    timeout: Duration,
    /// Renew all pods at once, so that no pod is skipped after a failure
    #[arg(long)]
    keep_going: bool,
    #[command(flatten)]
    orders: OrdersPortArgs,
}

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlRenewArgs) -> Result<(), CommandError> {
    let order = OrderKind::Renew { certificate: args.certificate.as_ref().map(BoundedText::new) };
    let result = with_cluster(cluster, CommandAccess::Change, async |session| {
        let agents = match args.pod.as_deref().map(|pod| session.find_node(pod)) {
            None => args.selection.orders_ports(&session, &args.orders).await?,
            Some(Ok(node)) => vec![session.orders_port(node, args.orders.port)],
            Some(Err((namespace, name))) => {
                return access::renew_application(&session, namespace, name, args.timeout).await;
            }
        };
        let waits = args.wait || args.all || args.pod.is_some() || agents.len() > 1;
        on_call::send_to_each(&agents, &order, waits.then_some(args.timeout), args.keep_going).await
    });
    result.map_err(|error| if args.all { error } else { with_hint(error) })
}

fn with_hint(error: CommandError) -> CommandError {
    if !matches!(error.reason(), Reason::ClusterNotFound | Reason::PodNotFound) {
        return error;
    }
    let hint = "for an application, use --pod NAMESPACE/NAME, and specify the cluster's namespace with -n";
    error.with_notes(vec![Severity::Note.label(hint)])
}
