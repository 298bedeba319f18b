//! `kraftlet doctor`: checks a cluster with new observations, without the state that the agents remember.
//!
//! It reads the files and disks of a node, makes handshakes with all listeners, and queries the controllers and the
//! agents. Then [`crate::doctor::checks`] evaluates the observations. It writes nothing and orders nothing.
//!
//! This file does I/O.

mod checks;
mod next_start;
mod node_files;
mod handshakes;
mod quorum;
mod agents;
mod authorization;
mod attached;
mod observation;
mod explanation;
mod evaluation;
mod output;

pub use agents::query_agent;
pub use checks::agents::{AgentReport, check_agents, snapshots};
pub(crate) use checks::agents::{STOP_ANYWAY, refused_stops_note};
pub use checks::changed_node::DownNode;
pub use checks::comparison::{
    NodeDetails, add_differences, compare_clocks, compare_links, compare_vitals, lacks_cause,
};
pub use checks::containers::{ContainerFault, ContainerLog, container_faults, ipv6_disabled};
pub use checks::denials::{LoggedDenial, denial_notes, recent_denials};
pub use checks::events::{evicted_by_kubelet, quote_pod_warnings};
pub use checks::formation::check_unmarked_cluster;
pub use checks::heap::check_heap;
pub use checks::installation::{
    SIGNER, WEBHOOK, check_agent_versions, check_ca_bundles, check_images, check_kubernetes_version, check_permission,
    check_replicas, check_signer_ca, check_signer_leader, check_webhook, injected_image, installation_exists,
    installation_missing, signer_missing,
};
pub use checks::kafka_log::{last_error, own_denied_request};
pub use checks::leftovers::{claim_not_grown, remaining_override};
pub use checks::logged_errors::check_logged_errors;
pub use checks::machines::check_machine;
pub use checks::pods::{check_pods, different_reports};
pub use checks::properties::dead_lines;
pub(crate) use checks::restart_advice::has_failing_source;
pub use checks::restart_advice::withdraw_harmful_restarts;
pub use checks::settings::check_settings;
pub use checks::single_failure::{PlacedNode, check_single_failures};
pub use checks::stateful_sets::{
    cluster_stopped, outdated_template, pod_not_injected, pods_missing, stateful_sets_unknown, template_unknown,
};
pub use explanation::{PodFacts, explain};
pub use output::DoctorView;

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use tokio::time::{Instant, sleep, timeout};

use crate::base::Reason;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorLocation, DoctorReport, NextCommand};
use crate::doctor::node_files::DoctorNodes;
use crate::doctor::observation::ClusterObservation;
use crate::node::{AttachedAgent, InputArgs};
use crate::program;
use crate::program::{CommandError, CommandOutput, Exit, OutputFormat};

/// Check settings, files, certificates, handshakes, quorum, disks, clocks, engine and agents.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kraftlet doctor                                # in a pod: this node and its connections
  kubectl exec demo-0 -c kraftlet -- kraftlet doctor
  kraftlet doctor --all --settings cluster.yaml  # all nodes, if they run on this machine
  kraftlet doctor --output json | jq '.findings[0]'

Each finding has a cause, its evidence and a command that is safe to run. The most severe finding comes first. Nothing \
is written. The checks of a healthy cluster take about a second. If the quorum has no leader or commits nothing, the \
checks take as long as an election may take.

If the mounted settings are invalid, the command uses the settings that the pod was started with. In an attached \
sidecar (KRAFTLET_ATTACH), it uses the node's properties. To find out why a container has exited, run kubectl kraftlet \
doctor.

Exit codes: 0 healthy, or only warnings; 1 there is a critical finding; 2 something could not be checked; 64 wrong \
settings or usage.")]
pub struct DoctorArgs {
    #[command(flatten)]
    inputs: InputArgs,
    /// Check all nodes in the settings. They must run on this machine
    #[arg(long, conflicts_with = "pod_name")]
    all: bool,
    /// The jar to compare with the engine jar that Kafka loads. If the default file does not exist, the built-in jar is
    /// used [default: /usr/share/kraftlet/ssl-engine.jar]
    #[arg(long, env = "KRAFTLET_ENGINE_JAR", value_name = "FILE")]
    engine_jar: Option<PathBuf>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

/// No progress is shown during the first second.
const PROGRESS_DELAY: Duration = Duration::from_secs(1);

const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// A renewal installs a leaf about a second before Kafka serves it, and agents observe the quorum once a second.
/// After this time such a difference is over.
const RECHECK_DELAY: Duration = Duration::from_secs(3);

pub fn run(args: &DoctorArgs) -> Result<CommandOutput, CommandError> {
    let begun = Instant::now();
    if let Some(agent) = AttachedAgent::from_environment()? {
        agent.check_selection(&args.inputs, "doctor")?;
        let mut report = program::block_on(Exit::Undetermined, attached::check(&agent))?;
        if args.all {
            let cause = "not checked: an attached sidecar has no list of the other nodes";
            let others = CheckedObject::new(DoctorArea::Agent, "other nodes").unknown(Reason::HealthUnknown, cause);
            report.add_check([others.with_next(NextCommand::Doctor)]);
        }
        let namespace = args.inputs.namespace.clone().or_else(|| std::env::var("POD_NAMESPACE").ok());
        let location = DoctorLocation::Pod { pod: agent.pod.clone(), namespace };
        let view =
            DoctorView { report: &report, nodes: vec![agent.pod], location: &location, duration: begun.elapsed() };
        return Ok(view.render(args.output));
    }
    let nodes = DoctorNodes::read(&args.inputs, args.all)?;
    let style = ProgressStyle::with_template("{spinner} {elapsed} {wide_msg}")
        .unwrap_or_else(|_| ProgressStyle::default_spinner());
    let bar = ProgressBar::new_spinner().with_style(style);
    let report = program::block_on(Exit::Undetermined, with_progress(&bar, check_nodes(args, &nodes, &bar)))?;
    bar.finish_and_clear();
    let (report, duration) = (report?, begun.elapsed());
    let view = DoctorView { report: &report, nodes: nodes.pod_names(), location: &nodes.location, duration };
    Ok(view.render(args.output))
}

async fn check_nodes(args: &DoctorArgs, nodes: &DoctorNodes, bar: &ProgressBar) -> Result<DoctorReport, CommandError> {
    bar.set_message(format!("checking {}", nodes.pod_names().join(", ")));
    let mut observation = ClusterObservation::observe(nodes, args.engine_jar.as_deref()).await?;
    if observation.is_change_in_progress() {
        bar.set_message("a change is in progress; checking again in 3 s");
        sleep(RECHECK_DELAY).await;
        observation = ClusterObservation::observe(nodes, args.engine_jar.as_deref()).await?;
    }
    Ok(observation.evaluate(nodes, SystemTime::now()))
}

/// Shows the progress bar if `work` takes longer than [`PROGRESS_DELAY`].
async fn with_progress<T>(bar: &ProgressBar, work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    let mut pause = PROGRESS_DELAY;
    loop {
        if let Ok(done) = timeout(pause, &mut work).await {
            return done;
        }
        bar.tick();
        pause = PROGRESS_INTERVAL;
    }
}
