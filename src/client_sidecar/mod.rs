//! `kraftlet client-sidecar`: keeps the certificate of an application and its trust anchors up to date.
//!
//! The key is created in the pod. The signer determines everything else from the pod's token and the cluster's settings.
//! A CA rotation needs no state here: the sidecar installs the anchors that the signer names, and replaces its leaf when
//! the signer issues with another CA.
//!
//! This file does I/O.

mod files;
mod renewal;
mod failures;
mod application_folder;
mod server;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use clap::Args;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use crate::base::reporting::{BoundedText, pluralize};
use crate::base::{HasReason, Reason, ReportedError, lock};
use crate::certificates::SignerClient;
use crate::client_sidecar::application_folder::{ClientFolder, InstalledClient};
use crate::client_sidecar::failures::RenewalFailures;
use crate::client_sidecar::renewal::ClientSchedule;
use crate::client_sidecar::server::ClientSidecarState;
use crate::clients::PresentedCertificate;
use crate::cluster::SIGNER_ADDRESS;
use crate::kubernetes::{CLIENT_FOLDER, CLIENT_REPORT_FOLDER, CLIENT_SIDECAR_PORT};
use crate::program::{CommandError, Exit, LogFormat, LogLevelArgs, whole_time};
use crate::{pki, program};

#[derive(Debug, Args)]
#[command(after_help = "The annotation kraftlet.dev/client adds this command to a pod (docs/how-to/applications.md). \
It retries until the signer issues a certificate, even with --once.")]
pub struct ClientSidecarArgs {
    /// Exit once the files are written, for use as an init container
    #[arg(long)]
    once: bool,
    /// The address of the signer
    #[arg(long, env = "KRAFTLET_SIGNER", default_value = SIGNER_ADDRESS, value_name = "HOST:PORT")]
    signer: String,
    /// The file with the pod's token for the signer, if it is not the injected one
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// The folder for the files
    #[arg(long, default_value = CLIENT_FOLDER, value_name = "FOLDER")]
    folder: PathBuf,
    /// The folder for the report of the SSL engine in the application
    #[arg(long, default_value = CLIENT_REPORT_FOLDER, value_name = "FOLDER")]
    report_folder: PathBuf,
    /// The port that serves the status on the loopback address
    #[arg(long, default_value_t = CLIENT_SIDECAR_PORT, value_name = "PORT")]
    port: u16,
    /// The uid of the pod
    #[arg(long, env = "POD_UID", value_name = "UID")]
    pod_uid: String,
    /// The format of the log
    #[arg(long, env = "KRAFTLET_LOG_FORMAT", value_enum, default_value_t = LogFormat::Json)]
    log_format: LogFormat,
    #[command(flatten)]
    log_level: LogLevelArgs,
}

/// The clock may jump, and timers stand still while a machine is suspended.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The least time between two queries of the signer, however many are ordered.
const ORDER_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until SIGTERM or SIGINT; with `--once`, until the files are written.
pub fn run(args: &ClientSidecarArgs) -> Result<(), CommandError> {
    program::install_log(args.log_format, &args.log_level);
    let schedule = ClientSchedule::new(&args.pod_uid).map_err(CommandError::invalid_input)?;
    let folder = ClientFolder { path: args.folder.clone(), report_folder: args.report_folder.clone() };
    let mut signer = SignerClient::in_pod(&args.signer, "client", &folder.state_folder());
    // The loop has its own delays.
    signer.retry_within = Duration::ZERO;
    if let Some(file) = &args.token_file {
        signer.token.clone_from(file);
    }
    let state = Arc::new(ClientSidecarState {
        pod_uid: BoundedText::new(&args.pod_uid),
        installed: Mutex::new(folder.read()),
        folder,
        error: Mutex::default(),
        refresh_ordered: Notify::new(),
        is_renewal_ordered: AtomicBool::new(false),
        renewal_token: Mutex::default(),
    });
    program::block_on_server(async {
        let stop = program::termination_signal()?;
        tokio::select! {
            () = renew(&state, &signer, schedule, args.once) => Ok(()),
            () = server::serve(Arc::clone(&state), args.port), if !args.once => Ok(()),
            () = stop => if args.once { Err(interrupted()) } else { Ok(()) },
        }
    })?
}

fn interrupted() -> CommandError {
    CommandError::new(Exit::Retryable, Reason::CommandInterrupted, "interrupted before the files were written")
}

/// Returns only if `once` is set, after the first success.
async fn renew(state: &ClientSidecarState, signer: &SignerClient, schedule: ClientSchedule, once: bool) {
    let mut failures = RenewalFailures::default();
    loop {
        let is_ordered = state.is_renewal_ordered.swap(false, Ordering::Relaxed);
        match refresh(state, signer, schedule, is_ordered).await {
            Ok(()) if once => return,
            Ok(()) => failures = RenewalFailures::default(),
            Err(error) => {
                state.is_renewal_ordered.fetch_or(is_ordered, Ordering::Relaxed);
                if let Some(text) = failures.add(&error) {
                    tracing::warn!(reason = error.reason().name(), "the files are not up to date: {text}");
                }
            }
        }
        lock(&state.error).clone_from(&failures.cause);
        let leaf = lock(&state.installed).as_ref().map(|installed| installed.bundle.leaf().validity());
        let delay = schedule.delay(leaf, failures.count, SystemTime::now());
        tokio::join!(sleep(ORDER_INTERVAL), wait(&state.refresh_ordered, delay));
    }
}

async fn refresh(
    state: &ClientSidecarState,
    signer: &SignerClient,
    schedule: ClientSchedule,
    is_renewal_ordered: bool,
) -> Result<(), ReportedError> {
    let before = lock(&state.installed).clone();
    let (folder, signer, installed) = (state.folder.clone(), signer.clone(), before.clone());
    let refreshed = spawn_blocking(move || folder.refresh(&signer, &schedule, installed, is_renewal_ordered)).await;
    let after = refreshed.map_err(|error| ReportedError::retryable(Reason::RuntimeFailed, error))??;
    log_changes(before.as_ref(), &after);
    *lock(&state.installed) = Some(after);
    Ok(())
}

fn log_changes(before: Option<&InstalledClient>, InstalledClient { bundle, .. }: &InstalledClient) {
    let before = before.map(|installed| &installed.bundle);
    let anchors = pki::truststore_pem(bundle.anchors());
    if before.is_some_and(|before| pki::truststore_pem(before.anchors()) != anchors) {
        let count = pluralize(bundle.anchors().len(), "CA");
        tracing::info!(reason = Reason::ClientTrustInstalled.name(), "the truststores now have {count}");
    }
    let leaf = bundle.leaf();
    if before.is_none_or(|before| before.leaf() != leaf) {
        tracing::info!(
            reason = Reason::ClientLeafInstalled.name(),
            serial = %PresentedCertificate::of(leaf).serial,
            issuer = leaf.issuer(),
            not_after = whole_time(leaf.not_after()),
            "a certificate for User:{} is installed",
            leaf.subject()
        );
    }
}

/// Returns on an order, after `delay`, or when the clock shows that much more.
async fn wait(ordered: &Notify, delay: Duration) {
    let started_at = SystemTime::now();
    let by_clock = async {
        while started_at.elapsed().is_ok_and(|elapsed| elapsed < delay) {
            sleep(CLOCK_CHECK_INTERVAL).await;
        }
    };
    tokio::select! {
        () = ordered.notified() => {}
        _ = timeout(delay, by_clock) => {}
    }
}
