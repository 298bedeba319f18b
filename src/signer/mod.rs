//! `kraftlet signer`: issues certificates to the pods of all clusters.
//!
//! The signer is the only process that holds the CA keys; each cluster has its own CA. It does not trust the content
//! of a request: the API server identifies the pod by its token (TokenReview), and the settings determine the names
//! in the certificate. Only the public key is taken from the request.
//!
//! [`pod_claim`] checks the pod, [`configured_certificate`] determines the certificate, [`policy`] permits it,
//! [`crate::state::next_ca_step`] plans the replacement of a CA, [`ca_recovery`] decides about a CA that is not in its Secret, and
//! [`election`] elects the leader. [`client_certificates`] signs the requests for Kafka clients that a person has
//! approved, and [`injected_client`] decides about the pods of applications.
//!
//! This file does I/O.

mod refusal;
mod objects;
mod configured_certificate;
mod allowed_name;
mod policy;
mod trust_first;
mod ca_revision;
mod trust;
mod former_ca;
mod ca_status;
mod ca_tenant;
mod ca_recovery;
mod lost_cas;
mod pod_claim;
mod injected_client;
mod settings_cache;
mod election;
mod pod_certificate_request;
mod metrics;
mod trust_publisher;
mod former_ca_store;
mod ca_input;
mod ca_copies;
mod ca_store;
mod lease_client;
mod signing_service;
mod injected_client_signing;
mod server;
mod pod_certificates;
mod client_certificates;
mod ca_maintenance;
mod client_signing;

pub use ca_revision::CaRevision;
pub use ca_status::{LIMITED_CA, ca_deadline, leaves_end_within_days};
pub use ca_store::store::CaStore;
pub use ca_tenant::CaRequester;
pub use client_certificates::{ClientRequest, new_client_request, parse_client_name};
pub use lease_client::Leadership;
pub use lost_cas::LostCas;
pub use metrics::{CaDeadlines, SignerMetrics};
pub use pod_certificate_request::PodCertificateRequest;
pub use pod_claim::check_claims;
pub use policy::ClusterSigningPolicy;
pub use refusal::SignerRefusal;
pub use server::handle_request;
pub use signing_service::{SignerRateLimits, SigningService};

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use clap::Args;
use rustls::ServerConfig;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use crate::base::network::{ConnectionLimits, READ_TIMEOUT};
use crate::base::{HasReason, Reason, error_chain};
use crate::cluster::{SIGNER_NAME, parse_lifetime};
use crate::kubernetes::{ApiClient, SERVICE_ACCOUNT_DIR};
use crate::pki::{Host, MAX_CSR_BYTES, RenewPoint};
use crate::program::{
    CommandError, EventReporter, Exit, LogFormat, LogLevelArgs, LoggedReasons, MAX_QUEUED_EVENTS, ServingCertificate,
    block_on_server,
};
use crate::signer::allowed_name::AllowedName;
use crate::signer::lease_client::LeaseCandidate;
use crate::signer::trust_first::TrustFirstParser;
use crate::state::{CaReplacementSchedule, TrustFirst};
use crate::{program, signer};

/// Issue certificates to the pods of all clusters; runs in the cluster, with two replicas.
#[derive(Debug, Args)]
#[command(
    after_help = "The CA of a cluster is stored in the Secret <namespace>.<cluster>, in the namespace --ca-namespace. \
The signer creates it when it is first needed, and replaces a lost CA only on request \
(docs/how-to/back-up-and-restore.md). \
To use your own CA, create the Secret yourself, with the label \
kraftlet.dev/component: signer-ca and the keys tls.crt and tls.key (docs/how-to/own-ca.md)."
)]
pub struct SignerArgs {
    /// The port to listen on, with TLS
    #[arg(long, env = "KRAFTLET_PORT", default_value_t = 9643, value_name = "PORT")]
    port: u16,
    /// The signer's Service; its serving certificate is issued for this name
    #[arg(long, env = "KRAFTLET_SERVICE", default_value = "kraftlet-signer", value_name = "NAME")]
    service: String,
    /// The signerName of the PodCertificateRequests that this signer handles
    #[arg(long, env = "KRAFTLET_SIGNER_NAME", default_value = SIGNER_NAME, value_name = "DOMAIN/PATH")]
    signer_name: String,
    /// The lifetime of a CA certificate
    #[arg(long, env = "KRAFTLET_CA_LIFETIME", default_value = "3650d", value_parser = parse_lifetime, value_name = "TIME")]
    ca_lifetime: Duration,
    /// The namespace of the Secrets with the CAs; the signer's own by default
    #[arg(long, env = "KRAFTLET_CA_NAMESPACE", value_name = "NAMESPACE")]
    ca_namespace: Option<String>,
    /// The namespace with the CAs of an earlier installation; each CA is copied when it is first needed
    #[arg(long, env = "KRAFTLET_FORMER_CA_NAMESPACE", value_name = "NAMESPACE")]
    former_ca_namespace: Option<String>,
    /// The percentage of its lifetime after which a CA is replaced
    #[arg(long, env = "KRAFTLET_CA_RENEW_AT_PERCENT", default_value_t = 80, value_name = "PERCENT")]
    ca_renew_at_percent: u64,
    /// How long a new CA is trusted before it signs; unless this is set, a rotation that the signer starts waits up to a year
    #[arg(long, env = "KRAFTLET_TRUST_FIRST", default_value = "1d", value_parser = TrustFirstParser, value_name = "TIME")]
    trust_first: TrustFirst,
    /// The maximum lifetime of a pod's certificate; a request for a longer lifetime is refused
    #[arg(long, env = "KRAFTLET_MAX_LEAF_LIFETIME", default_value = "90d", value_parser = parse_lifetime, value_name = "TIME")]
    max_leaf_lifetime: Duration,
    /// The maximum lifetime of a client's certificate; a longer lifetime is reduced to this value
    #[arg(long, env = "KRAFTLET_MAX_CLIENT_LIFETIME", default_value = "365d", value_parser = parse_lifetime, value_name = "TIME")]
    max_client_lifetime: Duration,
    /// An additional name that one cluster may use, as in the annotation kraftlet.dev/allowed-names; can be repeated
    #[arg(long = "allowed-name", value_name = "NAMESPACE.CLUSTER=NAME")]
    allowed_names: Vec<AllowedName>,
    /// Accept a pod's token from any address, not only the pod's; for networks that rewrite source addresses
    #[arg(long, env = "KRAFTLET_ANY_ADDRESS")]
    any_address: bool,
    /// The name of this replica in the Lease
    #[arg(long, env = "POD_NAME", value_name = "NAME")]
    identity: String,
    /// The folder of the service account, with token, ca.crt and namespace
    #[arg(long, env = "KRAFTLET_SERVICE_ACCOUNT", default_value = SERVICE_ACCOUNT_DIR, value_name = "FOLDER")]
    service_account: PathBuf,
    /// The format of the log
    #[arg(long, env = "KRAFTLET_LOG_FORMAT", value_enum, default_value_t = LogFormat::Json)]
    log_format: LogFormat,
    #[command(flatten)]
    log_level: LogLevelArgs,
}

/// A connection takes about 40 KiB with TLS; a pod closes it after one request.
///
/// These bounds keep the signer below the 80Mi of manifests/chart/objects/signer.yaml, whatever tenants write: 10 MiB
/// for the process, 7 for connections with their bodies, 16 for their buffers in the kernel, 29 to read and parse
/// responses of the API server (`src/kubernetes/response.rs`), 6 for open requests of kubelets
/// ([`pod_certificates`]), 5 for parsed settings ([`settings_cache`]), and 5 for the CAs in use and the rate limits.
pub const BOUNDS: ConnectionLimits = ConnectionLimits {
    connections: 128,
    body_bytes: MAX_CSR_BYTES,
    all_body_bytes: 128 * MAX_CSR_BYTES,
    idle_timeout: READ_TIMEOUT,
};

/// A request causes a few calls to the API server, each with a timeout of ten seconds.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// After an error of the API server, and while another replica is the leader.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// CAs live for months. Each check also publishes their trust anchors again.
const CA_CHECK_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// Runs until SIGTERM or SIGINT.
pub fn run(args: &SignerArgs) -> Result<(), CommandError> {
    program::install_log(args.log_format, &args.log_level);
    let renew_point = RenewPoint::from_percent(args.ca_renew_at_percent).map_err(CommandError::invalid_input)?;
    let schedule = CaReplacementSchedule { lifetime: args.ca_lifetime, renew_point, trusted_first: args.trust_first };
    block_on_server(serve(args, schedule))?
}

async fn serve(args: &SignerArgs, schedule: CaReplacementSchedule) -> Result<(), CommandError> {
    let api = ApiClient::from_service_account(&args.service_account)
        .map_err(|error| CommandError::from_error(Exit::Retryable, error.reason(), &error))?;
    let service_names = program::service_names(&args.service, api.namespace())?;
    let listener = program::listen_https(args.port).await?;
    let bound = listener.local_addr().map_or(args.port, |address| address.port());
    let mut stop = program::termination_signal()?;
    let (events, queued_events) = mpsc::channel(MAX_QUEUED_EVENTS);
    let ca_namespace = args.ca_namespace.as_deref().unwrap_or_else(|| api.namespace());
    let max_lifetime = args.max_leaf_lifetime;
    let mut ca_store = CaStore::new(api.clone(), ca_namespace, &args.signer_name, max_lifetime, schedule, events);
    ca_store.max_client_lifetime = args.max_client_lifetime;
    ca_store.allowed_names.clone_from(&args.allowed_names);
    let ca_store = Arc::new(ca_store.with_former_namespace(args.former_ca_namespace.as_deref()));
    let first = tokio::select! {
        first = first_serving_certificate(&ca_store, &service_names) => first,
        () = &mut stop => return Ok(()),
    };
    let (serving, current) = watch::channel(Arc::clone(&first.config));
    let (mut candidate, leadership) = LeaseCandidate::new(api.with_separate_budget(), &args.identity);
    let mut service = SigningService::new(Arc::clone(&ca_store), leadership.clone(), SignerRateLimits::default());
    service.accepts_any_address = args.any_address;
    let service = Arc::new(service);
    let reporter = EventReporter { controller: "kraftlet.dev/signer", action: "Sign", instance: args.identity.clone() };
    let port_service = Arc::clone(&service);
    let answer = move |request| server::handle_request(Arc::clone(&port_service), request);
    tracing::info!(reason = Reason::SignerStarted.name(), "kraftlet signer is listening on port {bound}");
    program::serve_https(listener, RESPONSE_TIMEOUT, BOUNDS, current, answer, async {
        tokio::select! {
            () = stop => {}
            () = candidate.run() => {}
            () = renew_serving_certificate(&ca_store, &service_names, first, serving) => {}
            () = ca_maintenance::run(&ca_store, leadership.clone(), schedule) => {}
            () = pod_certificates::serve(Arc::clone(&service)) => {}
            () = signer::client_signing::serve(&service, leadership, args.max_client_lifetime) => {}
            () = program::write_events(api, reporter, queued_events) => {}
        }
        candidate.release().await;
    })
    .await
}

async fn first_serving_certificate(ca_store: &CaStore, names: &[Host]) -> ServingCertificate {
    let mut logged = LoggedReasons::default();
    loop {
        match ca_store.issue_serving_certificate(names).await {
            Ok(first) => return first,
            Err(refusal) => logged.warn("the signer has no serving certificate yet", refusal.reason(), &refusal),
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Renews the signer's serving certificate at each check, because its CA may have been replaced.
async fn renew_serving_certificate(
    ca_store: &CaStore,
    names: &[Host],
    mut current: ServingCertificate,
    serving: watch::Sender<Arc<ServerConfig>>,
) {
    loop {
        let left = current.renew_at().duration_since(SystemTime::now()).unwrap_or_default();
        sleep(left.min(CA_CHECK_INTERVAL).max(RETRY_INTERVAL)).await;
        match ca_store.issue_serving_certificate(names).await {
            Ok(next) => {
                serving.send_replace(Arc::clone(&next.config));
                current = next;
            }
            Err(refusal) => {
                let (reason, causes) = (refusal.reason(), error_chain(&refusal));
                tracing::warn!(reason = reason.name(), "the signer's serving certificate was not renewed: {causes}");
            }
        }
    }
}
