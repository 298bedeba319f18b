//! `kubectl kraftlet clients`: prints the clients of a cluster, and the handshakes that have failed.
//!
//! This file does I/O.

use std::time::{Duration, SystemTime};

use clap::Args;
use serde_json::json;

use crate::base::Reason;
use crate::base::reporting::pluralize;
use crate::clients::{ClusterClients, FailedHandshakes, ObservedClient};
use crate::cluster::parse_duration;
use crate::on_call::{Cell, date, render_table, section, span};
use crate::operations::access::agent_reports::collect_clients;
use crate::program::{CommandError, CommandOutput, Exit, OutputFormat, RED};
use crate::session::{ClusterArgs, CommandAccess, OrdersPortArgs, with_cluster};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet clients --namespace prod
  kubectl kraftlet clients --namespace prod --since 7d --output json | jq '.clients[].certificate'

With reload: engine, the nodes record the TLS connections to their listeners. Each node remembers clients for seven \
days and failed handshakes for one day, or until Kafka restarts. The certificate of a failed handshake is not \
verified.
Required permissions: list pods; get and create pods/portforward.
Exit codes: 0 all nodes have reported; 2 the clients of a node are unknown; 64 wrong usage.")]
pub(crate) struct KubectlClientsArgs {
    /// Show the clients that are connected now, or were seen within this time
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = parse_since)]
    since: Duration,
    /// Also show the certificates with which nodes and agents connect
    #[arg(long)]
    nodes: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    #[command(flatten)]
    orders: OrdersPortArgs,
}

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlClientsArgs) -> Result<CommandOutput, CommandError> {
    with_cluster(cluster, CommandAccess::ReadOnly, async |session| {
        let mut found = collect_clients(&session, &session.pods, args.orders.port).await;
        let now = found.listed_at.unwrap_or_else(SystemTime::now);
        let is_recent = |at: SystemTime| now.duration_since(at).unwrap_or_default() <= args.since;
        found.clients.retain(|client| client.connections > 0 || is_recent(client.last_seen_at));
        found.clients.retain(|client| args.nodes || !client.is_node);
        found.failures.retain(|failure| is_recent(failure.last_failed_at));
        let gaps = found.gaps().into_iter().map(|gap| (gap, Reason::ClientListIncomplete));
        let exit_error = CommandError::from_messages(Exit::Undetermined, gaps.collect());
        Ok(CommandOutput { text: args.output.render(|| tables(&found, now), || json!(found)), exit_error })
    })
}

fn parse_since(text: &str) -> Result<Duration, &'static str> {
    parse_duration(text).filter(|since| !since.is_zero()).ok_or("expected a duration such as 10m, 24h or 7d")
}

fn tables(found: &ClusterClients, now: SystemTime) -> String {
    let connections: u64 = found.clients.iter().map(|client| u64::from(client.connections)).sum();
    let coverage = match found.complete_since() {
        Some(since) => format!("all nodes have been observing since {}", date(since)),
        None => "the list is incomplete".to_owned(),
    };
    let connections = pluralize(usize::try_from(connections).unwrap_or(usize::MAX), "connection");
    let mut text = format!("{} with {connections}; {coverage}\n", pluralize(found.clients.len(), "client"));
    let header = ["PRINCIPAL", "ISSUER", "SERIAL", "EXPIRES", "TLS", "LISTENER", "CONNECTIONS", "LAST SEEN", "FROM"];
    let rows = Vec::from_iter(found.clients.iter().map(|client| client_row(client, now)));
    section(&mut text, &render_table(header, &rows));
    let header = ["FAILED HANDSHAKES", "LAST", "LISTENER", "FROM", "CLAIMED PRINCIPAL", "SERIAL", "CAUSE"];
    let rows = Vec::from_iter(found.failures.iter().map(|failure| failure_row(failure, now)));
    section(&mut text, &render_table(header, &rows));
    text
}

fn client_row(client: &ObservedClient, now: SystemTime) -> [Cell; 9] {
    let certificate = client.certificate.as_ref();
    let expires = match certificate.map(|one| one.not_after) {
        Some(at) if at <= now => Cell::styled(date(at), RED),
        at => Cell::optional(at.map(date)),
    };
    let last_seen = if client.connections > 0 { "now".to_owned() } else { ago(client.last_seen_at, now) };
    let latest = client.addresses.iter().max_by_key(|one| one.last_handshake_at);
    let more = match client.addresses.len() {
        0 | 1 => String::new(),
        count => format!(" and {} more (-o yaml)", count - 1),
    };
    [
        Cell::plain(client.principal()),
        Cell::optional(certificate.map(|one| &one.issuer)),
        Cell::optional(certificate.map(|one| &one.serial)),
        expires,
        Cell::plain(&client.tls_version),
        Cell::plain(&client.listener),
        Cell::plain(client.connections),
        Cell::plain(last_seen),
        Cell::optional(latest.map(|one| format!("{}{more}", one.address))),
    ]
}

fn failure_row(failure: &FailedHandshakes, now: SystemTime) -> [Cell; 7] {
    [
        Cell::plain(failure.count),
        Cell::plain(ago(failure.last_failed_at, now)),
        Cell::plain(&failure.listener),
        Cell::plain(&failure.address),
        Cell::plain(failure.principal()),
        Cell::optional(failure.certificate.as_ref().map(|one| &one.serial)),
        Cell::plain(format!("{}: {}", failure.cause, failure.cause.explanation())),
    ]
}

fn ago(at: SystemTime, now: SystemTime) -> String {
    format!("{} ago", span(now.duration_since(at).unwrap_or_default()))
}
