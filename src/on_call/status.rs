//! `kraftlet status`: shows the status that the agents report for their nodes.
//!
//! This file does I/O.

use std::fmt::Write;
use std::time::{Duration, SystemTime};

use anstyle::Style;
use clap::Args;
use serde_json::{Value as Json, json};

use crate::agent_api::{AgentError, MissingPods, health_label, missing_pods_unknown};
use crate::base::reporting::BoundedText;
use crate::base::{HasReason, error_chain};
use crate::health::{CertificateSnapshot, ChannelSnapshot, NodeHealth, Snapshot};
use crate::on_call::agent_status::{MAX_CONCURRENT, fetch_status};
use crate::on_call::agents::{AgentArgs, SelectedAgent};
use crate::on_call::table::{Cell, NONE, date, span, style_of};
use crate::on_call::{agents, quorum_table, table};
use crate::program::{BOLD, CommandError, CommandOutput, Exit, GREEN, OutputFormat, RED, YELLOW};
use crate::reload::LeafStatus;
use crate::{agent_api, health, program};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kraftlet status                                # this pod
  kraftlet status --all --settings cluster.yaml  # all nodes in the settings
  kraftlet status --output json | jq '.nodes[].status.conditions'

Exit codes: 0 healthy, or only warnings; 1 a node is not healthy; 2 the status of a node is unknown; \
64 wrong settings or usage.")]
pub struct StatusArgs {
    #[command(flatten)]
    agents: AgentArgs,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

/// Agents respond from memory. This time is for the network.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

pub fn run(args: &StatusArgs) -> Result<CommandOutput, CommandError> {
    let agents = agents::select_status_ports(&args.agents)?;
    let responses = program::block_on(Exit::Undetermined, fetch_statuses(agents, RESPONSE_TIMEOUT))?;
    let view = StatusView { responses, missing: None, is_stopped: false, now: SystemTime::now() };
    Ok(CommandOutput { text: args.output.render(|| view.table(), || view.json()), exit_error: view.evaluate().1 })
}

pub type AgentResponse = (SelectedAgent, Result<Snapshot, AgentError>);

/// Reads the status of all agents. The responses are in the order of the agents.
pub async fn fetch_statuses(agents: Vec<SelectedAgent>, timeout: Duration) -> Vec<AgentResponse> {
    let queries = agents.into_iter().map(move |agent| async move {
        let status = fetch_status(&agent.name, &agent.address, timeout).await;
        (agent, status)
    });
    program::run_concurrently(MAX_CONCURRENT, queries).await
}

/// The status of one cluster.
pub struct StatusView {
    pub responses: Vec<AgentResponse>,
    /// `None` if there is no API server to query.
    pub missing: Option<MissingPods>,
    pub is_stopped: bool,
    pub now: SystemTime,
}

impl StatusView {
    pub fn of_stopped_cluster() -> Self {
        Self { responses: Vec::new(), missing: Some(Ok(Vec::new())), is_stopped: true, now: SystemTime::now() }
    }

    pub fn snapshots(&self) -> Vec<&Snapshot> {
        self.responses.iter().filter_map(|(_, status)| status.as_ref().ok()).collect()
    }

    /// The health of the cluster, and the error for the exit code.
    pub fn evaluate(&self) -> (NodeHealth, Option<CommandError>) {
        let nodes = self.responses.iter().map(|(agent, status)| (agent.name.as_str(), status));
        let (health, messages) = agent_api::evaluate_cluster(nodes, self.missing.as_ref(), self.now);
        (health, CommandError::from_messages(exit_for(health), messages))
    }

    pub fn table(&self) -> String {
        let mut text = String::new();
        for (SelectedAgent { name, .. }, status) in &self.responses {
            let _ = match status {
                Ok(snapshot) => writeln!(text, "{}", self.headline(snapshot)),
                Err(error) => writeln!(text, "{BOLD}{name}{BOLD:#}: {RED}unknown{RED:#}, {}", error_chain(error)),
            };
        }
        let _ = match &self.missing {
            Some(Err(error)) => writeln!(text, "{YELLOW}{}{YELLOW:#}", missing_pods_unknown(error)),
            Some(Ok(all)) => all.iter().try_for_each(|one| writeln!(text, "{RED}pods are missing{RED:#}: {one}")),
            None => Ok(()),
        };
        let snapshots = self.snapshots();
        if let Some(address) = snapshots.iter().find_map(|snapshot| snapshot.bootstrap_address.as_ref()) {
            table::section(&mut text, &format!("{BOLD}bootstrap address{BOLD:#}: {address}\n"));
        }
        table::section(&mut text, &quorum_table::render(&snapshots, self.now));
        let certificates = snapshots.iter().flat_map(|one| one.certificates.iter().map(|it| self.certificate(one, it)));
        let header = ["NODE", "CERTIFICATE", "STATE", "LEAF", "NEXT RENEWAL", "LAST RENEWAL"];
        table::section(&mut text, &table::render_table(header, &certificates.collect::<Vec<_>>()));
        let channels = snapshots.iter().flat_map(|one| one.channels.iter().map(|it| self.channel(one, it)));
        let header = ["NODE", "CHANNEL", "LEAF", "NOT AFTER", "LEFT", "STATUS"];
        table::section(&mut text, &table::render_table(header, &channels.collect::<Vec<_>>()));
        table::section(&mut text, &self.conditions());
        text
    }

    fn headline(&self, snapshot: &Snapshot) -> String {
        let Snapshot { node, agent, .. } = snapshot;
        let (level, health) = health_label(snapshot.health(self.now));
        let style = style_of(level);
        let pending = if snapshot.is_restart_pending() { ", restart pending" } else { "" };
        format!(
            "{BOLD}{}{BOLD:#}: {style}{health}{style:#}{YELLOW}{pending}{YELLOW:#}, node {}, {}, {}, agent {}",
            node.pod, node.node_id, node.roles, agent.mode, agent.version
        )
    }

    fn certificate(&self, snapshot: &Snapshot, certificate: &CertificateSnapshot) -> [Cell; 6] {
        let leaf = certificate.installed.as_ref().map(|leaf| leaf.fingerprint.short());
        let outcome = certificate.last_renewal.as_ref().map(|last| {
            let ago = self.now.duration_since(last.ended_at).unwrap_or_default();
            let attempts = match certificate.attempts {
                0 | 1 => String::new(),
                attempts => format!(", {attempts} attempts"),
            };
            format!("{} {} ago{attempts}", last.reason, span(ago))
        });
        let style = if certificate.attempts == 0 { Style::new() } else { YELLOW };
        let last = Cell::styled(outcome.as_deref().unwrap_or(NONE), style);
        let next = Cell::optional(certificate.next_renewal_at.map(date));
        let (pod, name) = (Cell::plain(&snapshot.node.pod), Cell::plain(&certificate.name));
        [pod, name, Cell::plain(certificate.phase), Cell::optional(leaf), next, last]
    }

    fn channel(&self, snapshot: &Snapshot, channel: &ChannelSnapshot) -> [Cell; 6] {
        let leaf = channel.leaf.map(|leaf| leaf.fingerprint.short());
        let not_after = channel.leaf.and_then(|leaf| leaf.not_after);
        let left = match not_after.map(|at| at.duration_since(self.now)) {
            None => Cell::plain(NONE),
            Some(Ok(left)) if !left.is_zero() => Cell::plain(span(left)),
            Some(Ok(_) | Err(_)) => Cell::styled("expired", RED),
        };
        let status = match channel.restart_needed_by {
            Some(at) => Cell::styled(format!("{}, restart needed by {}", channel.status, date(at)), YELLOW),
            None => Cell::styled(channel.status, leaf_style(channel.status)),
        };
        let (pod, name) = (Cell::plain(&snapshot.node.pod), Cell::plain(&channel.name));
        [pod, name, Cell::optional(leaf), Cell::optional(not_after.map(date)), left, status]
    }

    fn conditions(&self) -> String {
        let mut text = String::new();
        for snapshot in self.snapshots() {
            let pod = &snapshot.node.pod;
            if let Some(keys) = snapshot.changed_keys.as_ref().filter(|keys| !keys.is_empty()) {
                let keys: Vec<&str> = keys.iter().map(BoundedText::as_str).collect();
                let keys = BoundedText::new(keys.join(", "));
                let _ = writeln!(text, "{pod}: {YELLOW}restart pending{YELLOW:#} for {keys}");
            }
            for condition in &snapshot.conditions {
                let (style, time) = if condition.affects_service(self.now) {
                    (RED, format!("since {}", date(condition.since)))
                } else if !condition.has_deadline() {
                    (YELLOW, format!("since {}", date(condition.since)))
                } else {
                    (YELLOW, format!("deadline {}", date(condition.deadline)))
                };
                let reason = &condition.reason;
                let _ = writeln!(text, "{pod}: {style}{reason}{style:#}, {time}: {}", condition.message);
                if let Some(remedy) = &condition.remedy {
                    let _ = writeln!(text, "  try: {remedy}");
                }
            }
        }
        text
    }

    pub fn json(&self) -> Json {
        let nodes = self.responses.iter().map(|(agent, status)| match status {
            Ok(snapshot) => {
                let not_ready =
                    quorum_table::reports_quorum(snapshot).then(|| health::readyz(snapshot, self.now).failures());
                json!({
                    "agent": agent.name,
                    "address": agent.address.to_string(),
                    "verdict": snapshot.health(self.now).name(),
                    "ready": not_ready.as_ref().map(Vec::is_empty),
                    "notReady": not_ready,
                    "status": snapshot,
                })
            }
            Err(error) => json!({
                "agent": agent.name,
                "address": agent.address.to_string(),
                "verdict": NodeHealth::Unknown.name(),
                "error": {"reason": error.reason(), "message": error_chain(error)},
            }),
        });
        let missing = self.missing.as_ref().map(Result::as_ref);
        let error = missing.and_then(Result::err);
        json!({
            "nodes": nodes.collect::<Json>(),
            "stopped": self.is_stopped,
            "missing": missing.and_then(Result::ok),
            "missingError": error.map(|one| json!({"reason": one.reason(), "message": missing_pods_unknown(one)})),
            "disagreements": agent_api::disagreements(&self.snapshots()),
        })
    }
}

/// The exit code if the health is not good.
pub fn exit_for(health: NodeHealth) -> Exit {
    if health == NodeHealth::Unhealthy { Exit::NotHealthy } else { Exit::Undetermined }
}

fn leaf_style(status: LeafStatus) -> Style {
    match status {
        LeafStatus::Served | LeafStatus::Loaded => GREEN,
        LeafStatus::InUseUntilReconnect | LeafStatus::InUseUntilRestart => Style::new(),
        LeafStatus::Unknown => YELLOW,
    }
}
