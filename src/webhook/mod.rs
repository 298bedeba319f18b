//! `kraftlet webhook`: the admission webhook for pods, their evictions, StatefulSets and settings.
//!
//! This file does I/O.

mod review_paths;
mod serving_certificate;
mod memory_estimate;
mod whole_stateful_set;
mod pool_reader;
mod zones;
mod metrics;
mod check_slots;
mod removal_checks;
mod disruptions;
mod refused_scale_down;
mod identities;
mod log_end_recorder;
mod namespace_guard;
mod state_keeper;
mod settings_changes;
mod settings_reader;
mod chart_settings;
mod companion_deletions;
mod reinstallation;
mod handler;
mod serving_issuer;

pub use disruptions::request::CONTROLLER_USERS;
pub use disruptions::verdict::outage_warnings;
pub use handler::{BOUNDS, Webhook};
pub use metrics::{PROBE_NAME, WebhookMetrics};
pub use review_paths::{EVICTION_PATH, GUARDED_EVICTION_PATH, REVIEW_PATH};
pub use serving_issuer::client_verifier;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use clap::Args;
use rustls::ServerConfig;
use rustls::server::WebPkiClientVerifier;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::base::{HasReason, Reason, error_chain};
use crate::inject::InjectionConfig;
use crate::kubernetes::ApiClient;
use crate::pki::Host;
use crate::program;
use crate::program::{CommandError, Exit, LogFormat, LogLevelArgs, block_on_server};
use crate::webhook::serving_certificate::CertificateRollover;
use crate::webhook::serving_issuer::{WebhookCertificate, WebhookClientVerifier};

/// Run the admission webhook that adds kraftlet to pods.
#[derive(Debug, Args)]
#[command(after_help = "The webhook issues and renews its serving certificate, and adds its CA to the caBundle. With \
--certificate-folder, another tool does both, such as cert-manager with its cainjector.")]
pub struct WebhookArgs {
    /// The port to listen on, with TLS
    #[arg(long, default_value_t = 9443)]
    port: u16,
    /// The kraftlet image that is added to pods
    #[arg(long, env = "KRAFTLET_IMAGE")]
    image: String,
    /// The Service of the webhook; the serving certificate is issued for its names
    #[arg(long, env = "KRAFTLET_WEBHOOK_SERVICE", default_value = "kraftlet-webhook")]
    service: String,
    /// The name of the MutatingWebhookConfiguration and of the ValidatingWebhookConfiguration
    #[arg(long, env = "KRAFTLET_WEBHOOK_CONFIGURATION", default_value = "kraftlet")]
    configuration: String,
    /// A folder with tls.crt and tls.key, which are used instead of a certificate that the webhook issues
    #[arg(long, env = "KRAFTLET_WEBHOOK_CERTIFICATE_FOLDER", value_name = "FOLDER")]
    certificate_folder: Option<PathBuf>,
    /// PEM file with the CA of the API servers' client certificates; reviews without such a certificate are refused
    #[arg(long, env = "KRAFTLET_WEBHOOK_CLIENT_CA", value_name = "FILE")]
    client_ca: Option<PathBuf>,
    /// The format of the log
    #[arg(long, env = "KRAFTLET_LOG_FORMAT", value_enum, default_value_t = LogFormat::Json)]
    log_format: LogFormat,
    #[command(flatten)]
    log_level: LogLevelArgs,
}

/// How often the certificate, the configurations and the signer's CA are checked. A CA that was dropped from a full
/// `caBundle` is missing there for at most this time.
const REFRESH_INTERVAL: Duration = Duration::from_secs(15);

/// At the start, the API server may not be ready, and the configurations may not exist yet.
const START_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The API server waits no longer for a review.
const MAX_RESPONSE_TIME: Duration = Duration::from_secs(10);

/// Runs until SIGTERM or SIGINT.
pub fn run(args: &WebhookArgs) -> Result<(), CommandError> {
    program::install_log(args.log_format, &args.log_level);
    block_on_server(serve(args))?
}

async fn serve(args: &WebhookArgs) -> Result<(), CommandError> {
    let api = ApiClient::in_cluster()?;
    let names = program::service_names(&args.service, api.namespace())?;
    let clients = args.client_ca.as_deref().map_or_else(|| Ok(WebPkiClientVerifier::no_client_auth()), client_verifier);
    let clients = clients.map_err(|error| CommandError::new(Exit::ActionRequired, Reason::ClientCaInvalid, error))?;
    let mut webhook = Webhook::new(api.clone(), InjectionConfig { image: args.image.clone(), signer_ca: None });
    webhook.requires_certificate = args.client_ca.is_some();
    let webhook = Arc::new(webhook);
    let mut stop = program::termination_signal()?;
    let certificates = CertificateRollover { current: None, next: None };
    let mut maintenance = WebhookMaintenance { args, api, names, clients, webhook: Arc::clone(&webhook), certificates };
    let first_config = async {
        loop {
            if maintenance.refresh().await
                && let Some(config) = maintenance.tls_config()
            {
                return config;
            }
            sleep(START_RETRY_INTERVAL).await;
        }
    };
    let first = tokio::select! {
        first = first_config => first,
        () = &mut stop => return Ok(()),
    };
    let (serving, current) = watch::channel(first);
    let listener = program::listen_https(args.port).await?;
    tracing::info!(port = args.port, "the webhook is listening");
    let reviewer = Arc::clone(&webhook);
    let answer = move |request| Arc::clone(&reviewer).handle(request);
    let refresh = async {
        loop {
            sleep(REFRESH_INTERVAL).await;
            maintenance.refresh().await;
            if let Some(config) = maintenance.tls_config() {
                serving.send_replace(config);
            }
        }
    };
    program::serve_https(listener, MAX_RESPONSE_TIME, BOUNDS, current, answer, async {
        tokio::select! {
            () = stop => {}
            () = refresh => {}
            () = webhook.keep_state() => {}
        }
    })
    .await
}

/// Keeps the certificate, the webhook configurations and the signer's CA up to date.
struct WebhookMaintenance<'a> {
    args: &'a WebhookArgs,
    api: ApiClient,
    names: Vec<Host>,
    clients: WebhookClientVerifier,
    webhook: Arc<Webhook>,
    certificates: CertificateRollover<WebhookCertificate>,
}

impl WebhookMaintenance<'_> {
    /// The configuration to serve from now on.
    fn tls_config(&self) -> Option<Arc<ServerConfig>> {
        let WebhookCertificate { serving, warning_at, .. } = self.certificates.current.as_ref()?;
        self.webhook.metrics.set_certificate(serving.leaf.not_after(), *warning_at);
        Some(Arc::clone(&serving.config))
    }

    /// Renews the certificate if it is due, and adds its CA to the webhook configurations. Returns whether there is a
    /// certificate that the API server trusts. Errors are logged, and the next call tries again.
    async fn refresh(&mut self) -> bool {
        if let Err(error) = self.webhook.refresh_signer_ca().await {
            tracing::warn!(reason = error.reason().name(), "cannot read the signer's CA: {}", error_chain(&error));
        }
        if self.certificates.advance() {
            tracing::info!("the webhook has a new certificate");
        }
        let current = self.certificates.current.as_ref();
        let is_due = current.is_none_or(|current| current.serving.is_due(SystemTime::now()));
        let next = match &self.args.certificate_folder {
            Some(folder) => WebhookCertificate::read(folder, &self.clients).map(Some),
            None if is_due => WebhookCertificate::issue(&self.names, &self.clients).map(Some),
            None => Ok(None),
        };
        let next = next.unwrap_or_else(|error| {
            tracing::error!(reason = Reason::WebhookCertificateUnavailable.name(), "{}", error_chain(&*error));
            None
        });
        let next = next.filter(|next| current.is_none_or(|current| !current.is_same(next)));
        // One interval before the certificate is used, so that every API server trusts it by then.
        let Some(certificate) = next.as_ref().or(current) else { return false };
        let published = certificate.publish_ca(&self.api, &self.args.configuration).await;
        if let Err(error) = &published {
            let (reason, causes) = (error.reason(), error_chain(error));
            tracing::error!(
                reason = reason.name(),
                "cannot add the webhook's CA to the webhook configurations: {causes}"
            );
            return false;
        }
        match next {
            // The tool that writes the folder has updated the configurations.
            Some(next) if self.args.certificate_folder.is_some() => {
                tracing::info!("the webhook has a new certificate");
                self.certificates = CertificateRollover { current: Some(next), next: None };
            }
            Some(next) => self.certificates.set_next(next),
            None if matches!(published, Ok(true)) => tracing::warn!(
                reason = Reason::CaBundleInvalid.name(),
                "the webhook's CA was removed from a caBundle, so the API server could not call the webhook; the CA \
                 was added again. Configure your GitOps tool to ignore that field"
            ),
            None => {}
        }
        true
    }
}
