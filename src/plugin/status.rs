//! `kubectl kraftlet status`: selects pods, and prints the status that their agents report.
//!
//! This file does I/O.

use std::time::SystemTime;

use clap::{Args, ValueEnum};
use serde_json::json;

use crate::base::reporting::BoundedText;
use crate::on_call;
use crate::on_call::{AgentResponse, Cell, StatusView};
use crate::operations::{access, declarations, properties};
use crate::plugin::all_clusters;
use crate::program::{CommandError, CommandOutput, OutputFormat};
use crate::session::{
    ClusterArgs, ClusterSession, CommandAccess, PodSelectionArgs, SettingsConfigMap, published_data, with_api,
};
use crate::state::{CaSuccession, PublishedCa, PublishedCaStatus};
use crate::workloads::ClusterPod;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet status --namespace prod
  kubectl kraftlet status --namespace prod statefulset/events-broker --output wide
  kubectl kraftlet status --all-namespaces
  kubectl kraftlet status --namespace prod --cluster events --output json | jq '.nodes[].verdict'

Required permissions: list pods; get and create pods/portforward; to detect missing pods also get and list \
statefulsets; for the CA and the ACLs also get configmaps.
Exit codes: 0 healthy, stopped, or only warnings; 1 a node is not healthy or a pod is missing; 2 the status of a node \
is unknown; 64 wrong usage.")]
pub(crate) struct KubectlStatusArgs {
    #[command(flatten)]
    selection: PodSelectionArgs,
    /// Show one row for each cluster in all namespaces
    #[arg(short = 'A', long, conflicts_with_all = ["names", "selector"])]
    all_namespaces: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = StatusFormat::Table)]
    output: StatusFormat,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum StatusFormat {
    /// Human-readable tables
    Table,
    /// Tables that also show the address, the machine and the agent's image of each pod
    Wide,
    /// Machine-readable JSON
    Json,
    /// YAML with the same fields as the JSON output
    Yaml,
    /// Only pod/NAME of each pod; no agent is queried
    Name,
}

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlStatusArgs) -> Result<CommandOutput, CommandError> {
    with_api(cluster, CommandAccess::ReadOnly, async |api| {
        if args.all_namespaces {
            let sessions = ClusterSession::open_all(cluster, &api).await?;
            let pods: Vec<ClusterPod> = sessions.iter().flat_map(|session| session.pods.clone()).collect();
            return Ok(args.output.render(&pods, async |format| all_clusters::show(sessions, format).await).await);
        }
        let session = ClusterSession::open_even_without_pods(cluster, api, CommandAccess::ReadOnly).await?;
        let pods: Vec<ClusterPod> = args.selection.select(&session).await?.into_iter().cloned().collect();
        let show = async |format| {
            if session.is_stopped() {
                return show_stopped(&session, format);
            }
            // The exit code is for the selected pods, so missing ones do not count then.
            let missing = if args.selection.is_empty() { Some(session.missing_pods(&pods).await) } else { None };
            let responses = session.fetch_statuses(&pods).await;
            let shows_progress = args.selection.is_empty() && format == OutputFormat::Table;
            let progress = if shows_progress { settings_progress(&session, &responses).await } else { None };
            let published = published_data(&session).await.unwrap_or_default();
            let cas = PublishedCaStatus::read(&published, &session.cluster).succession;
            let view = StatusView { responses, missing, is_stopped: false, now: SystemTime::now() };
            let mut output = show_running(&view, cas.as_ref(), format);
            if let Some(lines) = progress {
                on_call::section(&mut output.text, &lines);
            }
            output
        };
        Ok(args.output.render(&pods, show).await)
    })
}

/// `None` also without the permission to read the settings, which the rest of the status does not need.
async fn settings_progress(session: &ClusterSession, responses: &[AgentResponse]) -> Option<String> {
    let stored = SettingsConfigMap::read(session, session.pods.first()?).await.ok()?;
    let snapshots = Vec::from_iter(responses.iter().filter_map(|(_, response)| response.as_ref().ok()));
    let lines = [
        access::rights_progress(&stored.cluster, &snapshots),
        properties::properties_progress(&stored.cluster, &snapshots),
        declarations::declarations_progress(&stored.cluster, &snapshots),
    ];
    lines.into_iter().flatten().reduce(|first, second| first + &second)
}

fn show_running(view: &StatusView, cas: Option<&CaSuccession>, format: OutputFormat) -> CommandOutput {
    let table = || {
        let mut text = view.table();
        on_call::section(&mut text, &cas.map(ca_table).unwrap_or_default());
        text
    };
    let json = || {
        let mut json = view.json();
        if let Some(fields) = json.as_object_mut() {
            fields.extend(cas.map(|cas| ("ca".to_owned(), json!(cas))));
        }
        json
    };
    CommandOutput { text: format.render(table, json), exit_error: view.evaluate().1 }
}

fn ca_table(cas: &CaSuccession) -> String {
    let row = |ca: &PublishedCa, signs: String| {
        let texts = [ca.fingerprint.short(), signs, on_call::date(ca.not_after), ca.subject.to_string()];
        texts.map(Cell::plain)
    };

    let mut rows = vec![row(&cas.signing, "now".to_owned())];
    if let Some(next) = &cas.next {
        let start = cas.next_signs_at.map(|at| format!("from {}", on_call::date(at)));
        rows.push(row(next, start.unwrap_or_else(|| "not scheduled".to_owned())));
    }
    on_call::render_table(["CA", "SIGNS", "EXPIRES", "SUBJECT"], &rows)
}

fn show_stopped(session: &ClusterSession, format: OutputFormat) -> CommandOutput {
    let ending: String = session.pods.iter().map(|pod| format!("{} has not terminated yet\n", pod.name())).collect();
    let text = || format!("cluster {} is stopped; {}\n{ending}", session.cluster, session.start_advice());
    format.render(text, || StatusView::of_stopped_cluster().json()).into()
}

impl StatusFormat {
    /// `show` queries the agents of the pods.
    async fn render(self, pods: &[ClusterPod], show: impl AsyncFnOnce(OutputFormat) -> CommandOutput) -> CommandOutput {
        let format = match self {
            Self::Name => return pods.iter().map(|pod| format!("pod/{}\n", pod.name())).collect::<String>().into(),
            Self::Table | Self::Wide => OutputFormat::Table,
            Self::Json => OutputFormat::Json,
            Self::Yaml => OutputFormat::Yaml,
        };
        let mut output = show(format).await;
        if self == Self::Wide {
            let header = ["NAMESPACE", "POD", "IP", "MACHINE", "AGENT IMAGE"];
            on_call::section(
                &mut output.text,
                &on_call::render_table(header, &Vec::from_iter(pods.iter().map(wide_row))),
            );
        }
        output
    }
}

fn wide_row(pod: &ClusterPod) -> [Cell; 5] {
    let texts = [&pod.metadata.namespace, pod.name(), pod.ip(), pod.machine(), pod.agent_image().unwrap_or_default()];
    texts.map(|text| Cell::optional((!text.is_empty()).then(|| BoundedText::new(text))))
}
