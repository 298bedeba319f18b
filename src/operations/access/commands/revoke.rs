//! `kubectl kraftlet revoke`: stores a revocation, sends it to all agents, and waits until each has confirmed it.
//!
//! This file does I/O.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::{ArgGroup, Args};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::agent_api::{AgentError, AgentTarget, OrderKind};
use crate::base::reporting::{BoundedText, pluralize};
use crate::base::{Reason, ReportedError, Severity};
use crate::clients::{CoverageGap, PresentedCertificate, SerialNumber};
use crate::on_call::parse_timeout;
use crate::operations::access::agent_reports::{collect_clients, collect_revocations, query_agents};
use crate::operations::access::commands::revocation_store::{RevocationStore, user_name};
use crate::operations::access::commands::{revocation_table, revoked_login, revoked_pod};
use crate::operations::access::revocation_limits;
use crate::operations::access::revocation_report::RevocationReport;
use crate::operations::access::selection::{ClusterAccess, GROUP_MARGIN, RevocationTarget};
use crate::program::{CommandError, CommandOutput, Exit, OutputFormat, print_note};
use crate::session::{
    ClusterArgs, ClusterSession, CommandAccess, OrdersPortArgs, RESPONSE_TIMEOUT, SettingsConfigMap, with_cluster,
};
use crate::state::{PublishedCaStatus, RevocationList};
use crate::{agent_api, cluster, on_call, pki, session};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet revoke --namespace prod --principal User:CN=shop --dry-run
  kubectl kraftlet revoke --namespace prod --file stolen.crt
  kubectl kraftlet revoke --namespace prod --pod events-1
  kubectl kraftlet revoke --namespace prod --list
  kubectl kraftlet revoke --namespace prod --serial 5f3a91c2d4e6b708 --undo

Once a node has confirmed a revocation, it serves no more requests made with that certificate, even on open \
connections. The list is stored in the ConfigMap kraftlet-state, so a node that is down gets it when it starts. An \
entry expires together with its certificate. Before a node's own certificate is revoked, the node gets a new one. \
Only nodes with reload: engine can reject revoked certificates.
Required permissions: list pods; get and create pods/portforward; get, create and patch configmaps; to record the \
change, create events; if --pod names an application's pod, get that pod and forward its port.
Exit codes: 0 applied on every node; 1 not confirmed by every node, or may succeed if tried again; 2 manual action \
is required; 64 wrong usage.")]
#[command(group = ArgGroup::new("target").required(true).args(["serial", "file", "principal", "pod", "list", "restore"]))]
pub(crate) struct KubectlRevokeArgs {
    /// Revoke the certificates with these serial numbers, in hex
    #[arg(long, value_name = "HEX", value_delimiter = ',')]
    serial: Vec<SerialNumber>,
    /// Revoke the first certificate in this PEM file that is not a CA certificate
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Revoke the certificates with this subject, such as User:CN=shop: all that the signer has issued so far, and any
    /// others that a node has seen. For a SASL user, print the steps to remove its access
    #[arg(long)]
    principal: Option<String>,
    /// Revoke the certificates of this Kafka pod or application pod: all that the signer has issued to it so far, and
    /// any others that it has used
    #[arg(long, value_name = "[NAMESPACE/]NAME")]
    pod: Option<String>,
    /// Undo the revocation, so that the certificates are accepted again
    #[arg(long, conflicts_with_all = ["pod", "list", "restore"])]
    undo: bool,
    /// List the revoked certificates, and how many nodes have applied each revocation
    #[arg(long)]
    list: bool,
    /// Restore the revocation list from the nodes or the settings, after the ConfigMap kraftlet-state was lost
    #[arg(long, conflicts_with_all = ["dry_run", "accept_unknown", "output"])]
    restore: bool,
    /// Output format of --list
    #[arg(short, long, value_enum, conflicts_with_all = ["serial", "file", "principal", "pod"])]
    output: Option<OutputFormat>,
    /// Only show the certificates, and change nothing
    #[arg(long, conflicts_with = "list")]
    dry_run: bool,
    /// Revoke a certificate even if it may be the current certificate of a node whose agent does not respond
    #[arg(long, conflicts_with_all = ["undo", "list"])]
    accept_unknown: bool,
    /// How long to wait for the confirmations
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = parse_timeout)]
    timeout: Duration,
    #[command(flatten)]
    orders: OrdersPortArgs,
}

/// The default of `kubectl kraftlet renew`.
const RENEWAL_TIMEOUT: Duration = Duration::from_mins(2);

/// The engine reads its list every 200 ms.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The limit of an agent for the body of a request.
const MAX_ORDER_BYTES: usize = 4096;

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlRevokeArgs) -> Result<CommandOutput, CommandError> {
    let file = args.file.as_deref().map(read_leaf).transpose()?;
    let access = if args.list { CommandAccess::ReadOnly } else { CommandAccess::Change };
    with_cluster(cluster, access, async |session| {
        if let Some(principal) = args.principal.as_deref().filter(|one| !args.undo && !one.contains('='))
            && let Some(refusal) = revoked_login::refusal(&session, principal.trim_start_matches("User:")).await
        {
            return Err(refusal);
        }
        let nodes = collect_revocations(&session, &session.pods, args.orders.port).await;
        let mut access = ClusterAccess { nodes, ..ClusterAccess::default() };
        access.check_enforceable().map_err(reported)?;
        let store = RevocationStore::read(&session).await?;
        access.stored = store.entries.clone();
        if args.list {
            let format = args.output.unwrap_or(OutputFormat::Table);
            return Ok(revocation_table::show(&access, format, session.now().await));
        }
        if args.restore {
            return restore(&session, args, &store, &access).await;
        }
        let target = target(&session, args, file).await?;
        let mut changes = select(&session, args, &mut access, &target).await?;
        let groups_end_at = Instant::now() + GROUP_MARGIN;
        let mut renewals = String::new();
        if !args.undo {
            renewals = replace_node_certificates(&session, args, &mut access, &changes).await?;
            changes = with_earlier_of_node(&session, &access, &target, changes).await;
            print_limits(&session, &target, &changes).await;
        }
        let text = revocation_table::describe(&changes, args.dry_run) + &renewals;
        if args.dry_run {
            return Ok(text.into());
        }
        store.change(&changes).await?;
        let has_group = changes.entries().any(|entry| entry.group.is_some());
        let outcome = send_and_confirm(&session, args, changes).await?;
        // A certificate that is issued after the command must not be in a group.
        if has_group {
            sleep_until(groups_end_at).await;
        }
        Ok(CommandOutput { text: text + &outcome.text, ..outcome })
    })
}

async fn restore(
    session: &ClusterSession,
    args: &KubectlRevokeArgs,
    store: &RevocationStore<'_>,
    access: &ClusterAccess,
) -> Result<CommandOutput, CommandError> {
    let entries = access.restorable_entries();
    store.change(&entries).await?;
    store.copy_from_settings().await?;
    let active = Vec::from_iter(entries.active(session.now().await).cloned());
    let text = format!("stored: {}\n", pluralize(active.len(), "revocation"));
    let outcome = send_and_confirm(session, args, active.into()).await?;
    Ok(CommandOutput { text: text + &outcome.text, ..outcome })
}

fn read_leaf(path: &Path) -> Result<PresentedCertificate, CommandError> {
    let certificates = cluster::read_file(path).and_then(|bytes| pki::parse_pem(&bytes));
    let certificates = certificates.map_err(|error| CommandError::invalid_input(error.context(path.display())))?;
    let leaf = certificates.iter().find(|certificate| !certificate.is_ca()).ok_or_else(|| {
        let message = format!(
            "{} contains only CA certificates: pass a client or node certificate, or remove the CA from the \
             truststores",
            path.display()
        );
        CommandError::new(Exit::ActionRequired, Reason::RevocationRefused, message)
    })?;
    Ok(PresentedCertificate::of(leaf))
}

async fn target(
    session: &ClusterSession,
    args: &KubectlRevokeArgs,
    file: Option<PresentedCertificate>,
) -> Result<RevocationTarget, CommandError> {
    if let Some(certificate) = file {
        return Ok(RevocationTarget::Certificate(certificate));
    }
    if let Some(principal) = &args.principal {
        return Ok(RevocationTarget::Subject(BoundedText::new(principal.strip_prefix("User:").unwrap_or(principal))));
    }
    let Some(pod) = &args.pod else { return Ok(RevocationTarget::Serials(args.serial.clone())) };
    match session.find_node(pod) {
        Ok(node) => Ok(RevocationTarget::Node(BoundedText::new(node.name()))),
        Err((namespace, name)) => {
            revoked_pod::observe(session, namespace, name).await.map(RevocationTarget::Application)
        }
    }
}

async fn select(
    session: &ClusterSession,
    args: &KubectlRevokeArgs,
    access: &mut ClusterAccess,
    target: &RevocationTarget,
) -> Result<RevocationList, CommandError> {
    let user = user_name(session).await;
    if args.undo {
        let now = session.now().await;
        let undone = access.select_undo(target, &user, now).map_err(reported)?;
        if let RevocationTarget::Subject(subject) = target {
            for serial in access.left_revoked(subject, &undone, now) {
                print_note(Severity::Note.label(format_args!(
                    "another command has revoked a certificate of {subject}, which stays revoked; to accept it too: \
                     kubectl kraftlet revoke{} --cluster {}{} --serial {serial} --undo",
                    session.flags,
                    session.cluster,
                    args.orders.flag()
                )));
            }
        }
        return Ok(undone);
    }
    if !matches!(target, RevocationTarget::Certificate(_) | RevocationTarget::Node(_)) {
        access.clients = collect_clients(session, &session.pods, args.orders.port).await;
        for gap in access.clients.gaps() {
            print_note(
                Severity::Note.label(format_args!("certificates that only this node has seen may be missed: {gap}")),
            );
        }
    }
    read_signer_cas(session, access).await;
    access.select(target, &user, session.now().await).map_err(reported)
}

/// A cluster without the signer has none. If they cannot be read, the nodes still report their issuer.
async fn read_signer_cas(session: &ClusterSession, access: &mut ClusterAccess) {
    let published = session::published_data(session).await.unwrap_or_default();
    let pem = published.get(&format!("{}.crt", session.cluster));
    let anchors = pem.and_then(|text| pki::parse_pem(text.as_bytes()).ok()).unwrap_or_default();
    access.set_signer_cas(&anchors, PublishedCaStatus::read(&published, &session.cluster).leaves_end_within());
}

async fn with_earlier_of_node(
    session: &ClusterSession,
    access: &ClusterAccess,
    target: &RevocationTarget,
    changes: RevocationList,
) -> RevocationList {
    let RevocationTarget::Node(name) = target else { return changes };
    let mut entries = Vec::from(changes);
    let user = entries.first().map(|entry| entry.changed_by.clone()).unwrap_or_default();
    entries.extend(access.select_earlier_of_node(session.api.namespace(), name.as_str(), &user, session.now().await));
    entries.into()
}

async fn print_limits(session: &ClusterSession, target: &RevocationTarget, changes: &RevocationList) {
    let Some(pod) = session.pods.first() else { return };
    let settings = SettingsConfigMap::read(session, pod).await.ok().map(|settings| settings.cluster);
    for limit in revocation_limits::limits(target, changes, settings.as_ref()) {
        print_note(Severity::Note.label(limit));
    }
}

/// Renews the installed certificates that `changes` revoke. For a dry run, it only returns a line for each.
async fn replace_node_certificates(
    session: &ClusterSession,
    args: &KubectlRevokeArgs,
    access: &mut ClusterAccess,
    changes: &RevocationList,
) -> Result<String, CommandError> {
    let holders = access.to_replace(changes, args.accept_unknown).map_err(reported)?;
    if args.dry_run || holders.is_empty() {
        return Ok(holders
            .iter()
            .map(|(pod, name)| format!("would first renew certificate {name} of {pod}\n"))
            .collect());
    }
    for (name, certificate) in holders {
        let pods = session.pods.iter().filter(|pod| pod.name() == name.as_str());
        let agents = Vec::from_iter(pods.map(|pod| session.orders_port(pod, args.orders.port)));
        let order = OrderKind::Renew { certificate: Some(certificate) };
        on_call::send_to_each(&agents, &order, Some(RENEWAL_TIMEOUT), false).await?;
    }
    access.nodes = collect_revocations(session, &session.pods, args.orders.port).await;
    if let Some((pod, name)) = access.to_replace(changes, args.accept_unknown).map_err(reported)?.first() {
        let problem = format!(
            "the source of certificate {name} still provides the same certificate to {pod}, so nothing was revoked"
        );
        let message = format!(
            "{problem}; replace the certificate at its source, and then revoke the old one with --serial or --file"
        );
        return Err(CommandError::new(Exit::ActionRequired, Reason::RevocationRefused, message));
    }
    Ok(String::new())
}

async fn send_and_confirm(
    session: &ClusterSession,
    args: &KubectlRevokeArgs,
    changes: RevocationList,
) -> Result<CommandOutput, CommandError> {
    // A pod that was created since the command began may have mounted the ConfigMap before the change.
    let pods = session.list_pods().await;
    let pods = pods
        .map_err(|error| session.access.api_failure("the change is stored, but the pods cannot be listed", &error))?;
    let changes = Arc::new(changes);
    let deadline = Instant::now() + args.timeout;
    let send = |agent| send_to_agent(agent, Arc::clone(&changes), deadline);
    let mut text = String::new();
    let mut errors = Vec::new();
    let mut total = 0;
    for (pod, response) in query_agents(session, &pods, args.orders.port, send).await {
        match response.and_then(|report| report.confirm(&changes)) {
            Ok(_) if args.undo => text.push_str(&format!("{pod}: accepts it again\n")),
            Ok(ended) => {
                let ended = usize::try_from(ended).unwrap_or(usize::MAX);
                text.push_str(&format!("{pod}: applied, {} closed\n", pluralize(ended, "connection")));
                total = ended.saturating_add(total);
            }
            Err(gap) => errors.push(not_confirmed(&pod, &gap)),
        }
    }
    let confirmed = format!("{} of {}", pods.len() - errors.len(), pluralize(pods.len(), "node"));
    if args.undo {
        text.push_str(&format!("accepted again on {confirmed}\n"));
    } else {
        text.push_str(&format!("applied on {confirmed}, {} closed\n", pluralize(total, "connection")));
    }
    let notes = vec![
        Severity::Note
            .label("the change is stored, and a node with the engine applies it before its Kafka next starts"),
        format!(
            "try: kubectl kraftlet revoke{} --cluster {}{} --list",
            session.flags,
            session.cluster,
            args.orders.flag()
        ),
    ];
    Ok(CommandOutput {
        text,
        exit_error: errors.into_iter().reduce(CommandError::combine).map(|error| error.with_notes(notes)),
    })
}

/// Returns the agent's last report: one of an engine that has the changes, or that will not get them by waiting.
async fn send_to_agent(
    agent: AgentTarget,
    changes: Arc<RevocationList>,
    deadline: Instant,
) -> Result<RevocationReport, AgentError> {
    let mut report = RevocationReport::default();
    for part in changes.split(MAX_ORDER_BYTES) {
        report = agent_api::send_revocations(&agent, &part, Instant::now() + RESPONSE_TIMEOUT).await?;
    }
    while report.gap.as_ref().is_some_and(|gap| gap.reason == Reason::RevocationNotInForce) && Instant::now() < deadline
    {
        sleep(POLL_INTERVAL).await;
        let response = agent_api::fetch_revocations(&agent, Instant::now() + RESPONSE_TIMEOUT);
        let Ok(response) = timeout_at(deadline, response).await else { break };
        report = response?;
    }
    Ok(report)
}

fn not_confirmed(pod: &BoundedText, gap: &CoverageGap) -> CommandError {
    let needs_person = gap.lacks_engine() || gap.reason == Reason::RevocationContradicted;
    let exit = if needs_person { Exit::ActionRequired } else { Exit::Retryable };
    let reason = gap.reason.known().unwrap_or(Reason::RevocationNotInForce);
    CommandError::new(exit, reason, format!("{pod} has not confirmed: {}", gap.message))
}

fn reported(error: ReportedError) -> CommandError {
    CommandError::from(error)
}
