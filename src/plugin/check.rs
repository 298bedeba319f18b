//! `kubectl kraftlet check`: checks Kubernetes before the installation, and webhook and signer after it.
//!
//! This file does I/O.

use std::time::{Duration, SystemTime};

use clap::Args;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::base::Reason;
use crate::diagnosis::{DoctorFinding, DoctorLocation, DoctorReport, DoctorSeverity, without_secrets};
use crate::doctor;
use crate::doctor::{DoctorView, SIGNER, WEBHOOK};
use crate::kubernetes::{
    ApiClient, ApiResource, ApiResult, ResourcePath, SERVING_CA_CONFIG_MAP, SETTINGS_KEY, SIGNER_LEASE,
    SYSTEM_NAMESPACE,
};
use crate::program::{CommandError, CommandOutput, OutputFormat};
use crate::session::{ClusterArgs, ClusterSession, CommandAccess, FEW_LOG_LINES, for_first_request, with_api};
use crate::state::COMPONENT;
use crate::webhook::PROBE_NAME;
use crate::workloads::ClusterPod;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kubectl kraftlet check --pre              # before the installation
  kubectl kraftlet check --namespace prod   # after it

The command changes nothing. To test the webhook, it sends a ConfigMap as a dry run to the namespace. \
docs/reference/messages.md lists a fix for each reason. To check a Kafka cluster, use doctor.
Required permissions: get deployments, leases and configmaps in kraftlet-system; get both kinds of \
webhook configurations; create configmaps in the namespace; for more details, list pods in all namespaces, and get \
pods/log in kraftlet-system.
Exit codes: 0 no findings, or only warnings; 1 there is a critical finding; \
2 something could not be checked; 64 wrong usage.")]
pub(crate) struct KubectlCheckArgs {
    /// Check whether kraftlet can be installed: the version of Kubernetes, your permissions, and conflicts
    #[arg(long)]
    pre: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

/// The Deployments of the installation; `None` for one that does not exist.
struct Deployments {
    webhook: Option<Value>,
    signer: Option<Value>,
}

const NO_SIGNER: &str = "the signer, which is not installed";

const CONFIGURATION: &str = "kraftlet";

/// The webhook configurations exclude these namespaces.
const WITHOUT_WEBHOOK: [&str; 3] = ["kube-system", "kube-node-lease", SYSTEM_NAMESPACE];

/// If a firewall drops its packets, the API server waits ten seconds for the webhook, and at most 30 for any other.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(45);

/// The API groups and resources of the installation that the role `admin` of a namespace cannot create.
const CREATED_RESOURCES: [(&str, &str); 6] = [
    ("", "namespaces"),
    ("rbac.authorization.k8s.io", "clusterroles"),
    ("rbac.authorization.k8s.io", "clusterrolebindings"),
    ("admissionregistration.k8s.io", "mutatingwebhookconfigurations"),
    ("admissionregistration.k8s.io", "validatingwebhookconfigurations"),
    ("admissionregistration.k8s.io", "validatingadmissionpolicies"),
];

pub(crate) fn run(cluster: &ClusterArgs, args: &KubectlCheckArgs) -> Result<CommandOutput, CommandError> {
    let begun = Instant::now();
    with_api(cluster, CommandAccess::ReadOnly, async |api| {
        let report = check(cluster, &api, args.pre).await;
        let report = report.map_err(|error| CommandAccess::ReadOnly.api_failure("cannot check", &error))?;
        let nodes = vec![if args.pre { "Kubernetes" } else { SYSTEM_NAMESPACE }.to_owned()];
        let location =
            &DoctorLocation::Cluster { flags: cluster.kubeconfig.flags(SYSTEM_NAMESPACE), cluster: String::new() };
        let mut output = DoctorView { report: &report, nodes, location, duration: begun.elapsed() }.render(args.output);
        if args.output == OutputFormat::Table && !report.all.is_empty() {
            output.text.push_str("docs/reference/messages.md#installation lists a fix for each reason.\n");
        }
        Ok(output)
    })
}

async fn check(cluster: &ClusterArgs, api: &ApiClient, is_before_installation: bool) -> ApiResult<DoctorReport> {
    let mut report = DoctorReport::default();
    let version = for_first_request(api).get(&ResourcePath::version()).await?;
    report.add_check(doctor::check_kubernetes_version(&version));
    let configuration = api.find::<Value>(&ApiResource::MUTATING_WEBHOOKS.cluster_scoped(CONFIGURATION)?).await;
    if is_before_installation {
        for (group, resource) in CREATED_RESOURCES {
            report.add_check(may_create(api, group, resource).await?);
        }
        report.add_check(configuration.ok().flatten().map(|_| doctor::installation_exists()));
    } else if let Some(configuration) = configuration? {
        check_components(cluster, api, &configuration, &mut report).await?;
    } else {
        report.add_check([doctor::installation_missing(CONFIGURATION)]);
    }
    Ok(report)
}

/// For `doctor`: whether the webhook works, and the signer if the cluster needs it.
pub(crate) async fn check_services(api: &ApiClient, needs_signer: bool, report: &mut DoctorReport) -> ApiResult<()> {
    let mutating = api.find::<Value>(&ApiResource::MUTATING_WEBHOOKS.cluster_scoped(CONFIGURATION)?).await?;
    let mut deployments = Deployments::read(api).await?;
    if !needs_signer {
        deployments.signer = None;
    } else if deployments.signer.is_none() {
        report.add_check([doctor::signer_missing()]);
    }
    if !deployments.check_replicas(api, report).await? {
        return Ok(());
    }
    let now = api.server_time().await?;
    if deployments.signer.is_some() {
        check_signer(api, now, report).await?;
    }
    // Pods from `kraftlet inject` or from admission policies need no webhook.
    match mutating {
        Some(mutating) => check_webhook(api, &mutating, now, report).await,
        None => Ok(()),
    }
}

async fn check_components(
    cluster: &ClusterArgs,
    api: &ApiClient,
    mutating: &Value,
    report: &mut DoctorReport,
) -> ApiResult<()> {
    let now = api.server_time().await?;
    let deployments = Deployments::read(api).await?;
    if !deployments.check_replicas(api, report).await? {
        return Ok(());
    }
    report.add_check(doctor::check_images(&deployments.all()));
    if let Some(image) = deployments.webhook.as_ref().and_then(doctor::injected_image) {
        match ClusterSession::open_all(cluster, api).await {
            Ok(all) => {
                report.add_check(doctor::check_agent_versions(image, all.iter().flat_map(|session| &session.pods)))
            }
            Err(error) if error.reason() == Reason::ClusterNotFound => {}
            Err(error) => report.add_unchecked(format_args!("the images of the agents: {}", error.message())),
        }
    }
    check_webhook(api, mutating, now, report).await?;
    if deployments.signer.is_none() {
        report.add_unchecked(NO_SIGNER);
        return Ok(());
    }
    check_signer(api, now, report).await
}

impl Deployments {
    async fn read(api: &ApiClient) -> ApiResult<Self> {
        let webhook = api.find(&ApiResource::DEPLOYMENTS.named(SYSTEM_NAMESPACE, WEBHOOK)?).await?;
        let signer = api.find(&ApiResource::DEPLOYMENTS.named(SYSTEM_NAMESPACE, SIGNER)?).await?;
        Ok(Self { webhook, signer })
    }

    fn all(&self) -> Vec<Value> {
        self.webhook.iter().chain(&self.signer).cloned().collect()
    }

    /// Returns whether each Deployment has an available replica.
    async fn check_replicas(&self, api: &ApiClient, report: &mut DoctorReport) -> ApiResult<bool> {
        let deployments = self.all();
        // They are only evidence, so they may be unreadable.
        let pods = api.list(&ApiResource::PODS.in_namespace(SYSTEM_NAMESPACE)?, COMPONENT).await.unwrap_or_default();
        let unavailable: Vec<_> = deployments.iter().filter_map(|one| doctor::check_replicas(one, &pods)).collect();
        let is_down = unavailable.iter().any(|one| one.severity == DoctorSeverity::Critical);
        report.add_checks(deployments.len(), unavailable);
        if is_down {
            report.add_unchecked("whether the webhook and the signer work, until this is fixed");
        }
        Ok(!is_down)
    }
}

async fn check_webhook(api: &ApiClient, mutating: &Value, now: SystemTime, report: &mut DoctorReport) -> ApiResult<()> {
    let validating = api.find(&ApiResource::VALIDATING_WEBHOOKS.cluster_scoped(CONFIGURATION)?).await?;
    for configuration in [mutating, &validating.unwrap_or_default()] {
        report.add_check(doctor::check_ca_bundles(configuration, now));
    }
    report.add_check(call_webhook(api).await?);
    Ok(())
}

async fn check_signer(api: &ApiClient, now: SystemTime, report: &mut DoctorReport) -> ApiResult<()> {
    let lease = api.find::<Value>(&ApiResource::LEASES.named(SYSTEM_NAMESPACE, SIGNER_LEASE)?).await?;
    let mut finding = doctor::check_signer_leader(&lease.unwrap_or_default(), now);
    if let Some(missing) = finding.take_if(|found| found.reason == Reason::SignerLeaderMissing) {
        // It is only evidence, so the log may be unreadable.
        finding = Some(missing.with_evidence_lines(last_signer_warning(api).await.unwrap_or_default()));
    }
    report.add_check(finding);
    let ca = api.find::<Value>(&ApiResource::CONFIG_MAPS.named(SYSTEM_NAMESPACE, SERVING_CA_CONFIG_MAP)?).await?;
    report.add_check(doctor::check_signer_ca(&ca.unwrap_or_default(), now));
    Ok(())
}

/// A full etcd or a missing permission shows only there.
async fn last_signer_warning(api: &ApiClient) -> ApiResult<Option<String>> {
    let selector = format!("{COMPONENT}=signer");
    let pods: Vec<ClusterPod> = api.list(&ApiResource::PODS.in_namespace(SYSTEM_NAMESPACE)?, &selector).await?;
    for pod in pods.iter().filter(|pod| pod.is_running("signer")) {
        let path =
            ApiResource::PODS.named(SYSTEM_NAMESPACE, pod.name())?.container_log("signer", false, FEW_LOG_LINES)?;
        if let Some(line) = api.get_text(&path).await?.lines().rfind(|line| line.contains("WARN")) {
            return Ok(Some(format!("last warning of {}: {}", pod.name(), without_secrets(line))));
        }
    }
    Ok(None)
}

async fn may_create(api: &ApiClient, group: &str, resource: &str) -> ApiResult<Option<DoctorFinding>> {
    let review = json!({"spec": {"resourceAttributes": {"verb": "create", "group": group, "resource": resource}}});
    let review: Value = api.create(&ApiResource::SELF_ACCESS_REVIEWS.all(), &review).await?;
    Ok(doctor::check_permission(resource, &review))
}

/// Sends invalid settings, which only the webhook refuses. This tests the whole path from the API server.
async fn call_webhook(api: &ApiClient) -> ApiResult<Option<DoctorFinding>> {
    let namespace = Some(api.namespace()).filter(|name| !WITHOUT_WEBHOOK.contains(name)).unwrap_or("default");
    let data = json!({SETTINGS_KEY: "apiVersion: kraftlet.dev/v1\n"});
    let config_map = json!({"metadata": {"generateName": PROBE_NAME}, "data": data});
    let api = api.clone().with_response_timeout(ADMISSION_TIMEOUT);
    let response = api.create(&ApiResource::CONFIG_MAPS.in_namespace(namespace)?.dry_run(), &config_map).await;
    Ok(doctor::check_webhook(namespace, response))
}
