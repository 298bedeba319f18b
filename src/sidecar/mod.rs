//! `kraftlet sidecar`: runs beside Kafka, renews its certificates, and serves status and metrics.
//!
//! One thread runs all loops. They share the snapshot, where each loop writes its own part, and the
//! [`NodeState`](crate::agent::NodeState). The loops wait neither for Kafka nor for peers, so the agent never delays the
//! pod.
//!
//! This file does I/O.

mod file_watch;
mod config_loop;
mod settings_watch;
mod settings_loop;
mod events_loop;
mod start_warnings;
mod setup;
mod dispatch;
mod tls;
mod quorum;

pub use events_loop::publish_events;
pub use quorum::agent_queries::AgentResponse;
pub use quorum::metadata_follower::ObservedLeader;
pub use quorum::offset_reader::{OffsetReader, observe_progress};
pub use quorum::partition_reader::{PartitionQuery, PartitionReadError, PartitionReader, PartitionReport};
pub use quorum::peer_queries::PeerReports;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use tokio::sync::{Notify, mpsc, watch as watch_channel};
use tokio::task::{JoinSet, LocalSet, spawn_local};
use tokio::time::timeout;

use crate::agent::SidecarContext;
use crate::agent_api::{AgentServerContext, PeerCheckRequest};
use crate::base::Reason;
use crate::kubernetes::RUN_FOLDER_VARIABLE;
use crate::node::{AttachArgs, DiskNote, InputArgs};
use crate::operations::{access, declarations, lag, membership, recovery};
use crate::program::{CommandError, Exit, LogFormat, LogLevelArgs};
use crate::quorum::ProgressResult;
use crate::sidecar::quorum::stop_check::StopCheck;
use crate::sidecar::quorum::{peer_loop, quorum_loop, startup_loop};
use crate::sidecar::setup::SidecarSetup;
use crate::sidecar::tls::{channel_loop, renewal_loop};
use crate::{agent_api, program};

/// Renew this pod's certificates while Kafka runs, and serve status and metrics.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kraftlet sidecar                                   after kraftlet init
  kraftlet sidecar --attach /opt/kafka/config/server.properties
                                                     attach to any other Kafka; its files are only read
  kraftlet status; kraftlet renew --wait             show the status; renew now

The sidecar exits on SIGTERM. Kafka keeps running with the installed files.")]
pub struct SidecarArgs {
    #[command(flatten)]
    inputs: InputArgs,
    /// The run folder, with the settings that init has accepted. Default: runFolder of the settings, or /run/kraftlet
    #[arg(long, env = RUN_FOLDER_VARIABLE, value_name = "FOLDER")]
    run_folder: Option<PathBuf>,
    #[command(flatten)]
    attach: AttachArgs,
    /// Format of the log
    #[arg(long, env = "KRAFTLET_LOG_FORMAT", value_enum, default_value_t = LogFormat::Text)]
    log_format: LogFormat,
    #[command(flatten)]
    log_level: LogLevelArgs,
}

/// Length of the order queues. People give one order at a time.
const ORDER_QUEUE_LENGTH: usize = 16;

/// On shutdown the HTTP server allows one second for responses that have begun.
const RESPONSE_GRACE: Duration = Duration::from_millis(1500);

/// Blocking threads, for DNS lookups and certificate sources. Few, because each has its own stack and malloc arena. Four
/// may hang with a disk of Kafka.
const MAX_BLOCKING_THREADS: usize = 5;

pub fn run(args: &SidecarArgs) -> Result<(), CommandError> {
    program::install_log(args.log_format, &args.log_level);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(MAX_BLOCKING_THREADS)
        .build()
        .map_err(|error| format!("cannot start the event loop: {error}"))
        .map_err(|message| CommandError::new(Exit::Retryable, Reason::RuntimeFailed, message))?;
    LocalSet::new().block_on(&runtime, async {
        let mut signal = program::termination_signal()?;
        let setup = match &args.attach.attach {
            Some(path) => tokio::select! {
                setup = SidecarSetup::attached(path, &args.attach) => setup?,
                () = &mut signal => return Ok(()),
            },
            None => SidecarSetup::managed(crate::node::read_start_inputs(&args.inputs, args.run_folder.as_deref())?)?,
        };
        run_loops(setup, args.inputs.clone(), signal).await
    })
}

/// Runs the loops until SIGTERM or SIGINT. A loop that returns is a defect, and ends the process.
async fn run_loops(
    setup: SidecarSetup,
    inputs: InputArgs,
    signal: impl Future<Output = ()>,
) -> Result<(), CommandError> {
    let SidecarSetup { context, listen_addresses: bound, host_names, snapshots, lock: _lock } = setup;
    let sockets = agent_api::listen(&bound).map_err(|error| {
        let ports = format!("{} and {}", bound.read_port, bound.orders);
        CommandError::new(Exit::Retryable, Reason::PortInUse, format!("cannot listen on ports {ports}: {error}"))
    })?;
    let context = Rc::new(context);
    settings_loop::use_present_nodes(&context, &inputs);
    let mut loops = JoinSet::new();
    let (orders, received_orders) = mpsc::channel(ORDER_QUEUE_LENGTH);
    let (access_requests, received_access_requests) = mpsc::channel(ORDER_QUEUE_LENGTH);
    let (stop, mut stopped) = watch_channel::channel(());
    let prestop_calls = Arc::new(Notify::new());
    let (recovery_calls, received_calls) = mpsc::channel(ORDER_QUEUE_LENGTH);
    loops.spawn_local(recovery::run_loop(
        Rc::clone(&context),
        inputs.settings.clone(),
        snapshots.clone(),
        received_calls,
    ));
    let serving = AgentServerContext {
        snapshots: snapshots.clone(),
        peer_tls: context.state.peer_tls.subscribe(),
        host_names,
        orders,
        access_requests,
        recovery_calls,
        watchdog: context.state.watchdog.clone(),
        scale_down: context.state.scale_down.clone(),
        scale_down_policy: context.state.scale_down_policy.subscribe(),
        peer_checks: start_quorum_loops(&mut loops, &context, Arc::clone(&prestop_calls)),
        prestop_calls,
        max_prestop_wait: context.shutdown_timeouts.max_wait,
    };
    let mut server = spawn_local(agent_api::serve(sockets, serving, async move {
        let _ = stopped.changed().await;
    }));
    let mut renewal_loops = BTreeMap::new();
    for stores in &context.certificate_stores {
        let (sender, receiver) = mpsc::channel(ORDER_QUEUE_LENGTH);
        renewal_loops.insert(stores.profile().name.clone(), sender);
        let (context, stores) = (Rc::clone(&context), Rc::clone(stores));
        loops.spawn_local(renewal_loop::run(renewal_loop::SystemEnvironment, context, stores, receiver));
    }
    let (rebalance_orders, received_rebalances) = mpsc::channel(ORDER_QUEUE_LENGTH);
    loops.spawn_local(dispatch::dispatch(Rc::clone(&context), received_orders, renewal_loops, rebalance_orders));
    loops.spawn_local(channel_loop::run(Rc::clone(&context)));
    loops.spawn_local(membership::run_broker_loop(Rc::clone(&context), received_rebalances));
    loops.spawn_local(config_loop::run(Rc::clone(&context)));
    loops.spawn_local(access::run_loop(Rc::clone(&context), inputs.settings.clone(), received_access_requests));
    loops.spawn_local(access::run_rights_loop(Rc::clone(&context)));
    loops.spawn_local(declarations::run_topic_loop(Rc::clone(&context)));
    loops.spawn_local(declarations::run_user_loop(Rc::clone(&context)));
    loops.spawn_local(startup_loop::run(Rc::clone(&context)));
    loops.spawn_local(lag::run_loop(Rc::clone(&context)));
    loops.spawn_local(settings_loop::run(Rc::clone(&context), inputs));
    loops.spawn_local(events_loop::run(Rc::clone(&context), snapshots));
    if let Some(inputs) = &context.inputs {
        DiskNote::forget_empty_dirs(inputs);
    }
    let node_id = context.channels.node_id;
    context
        .publisher
        .publish_info(Reason::AgentStarted, &format!("kraftlet sidecar of {} (node {node_id})", context.pod));
    let loop_ended =
        CommandError::new(Exit::Retryable, Reason::LoopEnded, "one of the agent's loops has exited unexpectedly");
    tokio::select! {
        () = signal => {}
        _ = loops.join_next() => return Err(loop_ended),
        _ = &mut server => return Err(loop_ended),
    }
    loops.shutdown().await;
    if let Some(inputs) = &context.inputs {
        DiskNote::note_empty_dirs(inputs);
    }
    // This drops the snapshot's only writer, so requests that wait for a change get their response: a preStop call
    // is answered even when the agent is stopped before Kafka.
    drop(context);
    drop(stop);
    let _ = timeout(RESPONSE_GRACE, server).await;
    Ok(())
}

/// Starts the two loops that share the stop check. Returns the queue of the one that queries the peers, which an
/// attached agent does not have.
fn start_quorum_loops(
    loops: &mut JoinSet<()>,
    context: &Rc<SidecarContext>,
    prestop_calls: Arc<Notify>,
) -> Option<mpsc::Sender<PeerCheckRequest>> {
    let peers = quorum::peer_queries::peers(context);
    let stop_check = Rc::new(RefCell::new(StopCheck::new(context.controllers().node_config.clone(), &peers)));
    loops.spawn_local(quorum_loop::run(Rc::clone(context), Rc::clone(&stop_check), prestop_calls));
    if context.is_attached() {
        stop_check.borrow_mut().progress.result = ProgressResult::Unavailable;
        return None;
    }

    let (peer_checks, received_checks) = mpsc::channel(ORDER_QUEUE_LENGTH);
    loops.spawn_local(peer_loop::run(Rc::clone(context), stop_check, received_checks));
    Some(peer_checks)
}
