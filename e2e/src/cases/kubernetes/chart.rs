//! The Helm chart must install working objects, and keep the CAs when it is uninstalled. `kubectl kraftlet check` must
//! report the state of the installation.

use std::fs;
use std::process::Command;

use anyhow::Result;
use serde_json::Value;

use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::network::NODE_IP;
use crate::machine::kubernetes_programs;
use crate::process::{output_of, run_command, run_command_with_input};
use crate::wait;

/// The chart with the image of `e2e/kubernetes/install`.
const CHART: &str = "manifests/chart --set image.registry=localhost,image.tag=test,image.pullPolicy=Never";

const PLATFORM_VALUES: &str = "e2e/kubernetes/chart-values.yaml";

/// What the signer gets from those values.
const SIGNER_ARGUMENTS: &str = "signer --ca-namespace=kraftlet-ca --any-address --max-leaf-lifetime=100d \
    --max-client-lifetime=30d --ca-lifetime=1000d --ca-renew-at-percent=70 --trust-first=12h \
    --allowed-name=prod.events=.example.com";

const UNINSTALL: &str = "uninstall kraftlet --wait --cascade foreground";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let (context, cluster) = (kafka.context, &kafka.cluster);
    helm(kafka, &format!("install kraftlet {CHART} --take-ownership --wait"))?;
    values_for_platforms(kafka)?;
    let refused = upgrade(kafka, "--set webhook.hostNetwork=true").err().map(|error| format!("{error:#}"));
    let names_label = refused.is_some_and(|error| error.contains("enforce=privileged"));
    context.verify("hostNetwork is refused in a restricted namespace", names_label)?;
    cluster.kubectl(&[
        "label",
        "namespace",
        SYSTEM_NAMESPACE,
        "--overwrite",
        "pod-security.kubernetes.io/enforce=privileged",
    ])?;
    host_network(kafka)?;
    own_certificates(kafka)?;
    expect_ca_kept(kafka, "helm uninstall", || helm(kafka, UNINSTALL))?;
    new_installation(kafka)?;
    deletions_by_other_tools(kafka)?;
    expect_check(kafka, &["check", "--pre"], "no findings")?;
    expect_check(kafka, &["check"], "InstallationIncomplete")?;
    cluster.install(context)?;
    expect_check(kafka, &["check"], "no findings")?;
    cluster.kubectl(&["-n", SYSTEM_NAMESPACE, "delete", "service", "kraftlet-webhook"])?;
    expect_check(kafka, &["check"], "WebhookUnreachable")?;
    cluster.install(context)?;
    expect_check(kafka, &["check"], "no findings")
}

fn values_for_platforms(kafka: &KafkaPods<'_>) -> Result<()> {
    upgrade(kafka, &format!("--values {PLATFORM_VALUES}"))?;
    let pod = ".spec.template.spec";
    for (component, path, want) in [
        ("webhook", ".status.readyReplicas", "1"),
        ("signer", ".status.readyReplicas", "3"),
        ("webhook", ".metadata.labels.team", "streaming"),
        ("webhook", r".metadata.annotations.example\.com/owner", "streaming"),
        ("webhook", ".spec.template.metadata.labels.tier", "control"),
        ("webhook", r".spec.template.metadata.annotations.example\.com/logs", "json"),
        ("webhook", &format!("{pod}.containers[0].resources.requests"), r#"{"cpu":"20m","memory":"16Mi"}"#),
        ("signer", &format!("{pod}.containers[0].resources.limits.memory"), "96Mi"),
        ("signer", &format!("{pod}.containers[0].args[*]"), SIGNER_ARGUMENTS),
        ("signer", &format!("{pod}.nodeSelector"), r#"{"kubernetes.io/os":"linux"}"#),
        ("signer", &format!("{pod}.tolerations[*].key"), "dedicated"),
        ("signer", &format!("{pod}.affinity..weight"), "7"),
        ("signer", &format!("{pod}.topologySpreadConstraints[*].maxSkew"), "2"),
        ("signer", &format!("{pod}.priorityClassName"), "system-node-critical"),
        ("signer", &format!("{pod}.imagePullSecrets[*].name"), "registry"),
        ("signer", &format!("{pod}.securityContext.fsGroup"), "1000680000"),
        ("signer", &format!("{pod}.containers[0].securityContext.runAsUser"), "1000680000"),
        ("signer", &format!("{pod}.containers[0].securityContext.readOnlyRootFilesystem"), "true"),
    ] {
        let name = format!("kraftlet-{component}");
        kafka.context.eventually(&format!("{path} of the {component} is {want}"), || {
            let found = kafka.cluster.field(SYSTEM_NAMESPACE, "deployment", &name, &format!("{{{path}}}"))?;
            wait::holds(found == want, || found.clone())
        })?;
    }
    let budgets = kafka.cluster.kubectl(&["-n", SYSTEM_NAMESPACE, "get", "pdb", "-o", "name"])?;
    kafka.context.verify_observed("a single replica has no budget", !budgets.contains("webhook"), &budgets)?;
    expect_check(kafka, &["check"], "no findings")
}

/// The cluster has one machine, so the new pod of the second upgrade needs the port of the old one.
fn host_network(kafka: &KafkaPods<'_>) -> Result<()> {
    for round in ["first", "second"] {
        upgrade(kafka, &format!("--set webhook.hostNetwork=true,replicas.webhook=1,podLabels.round={round}"))?;
    }
    let path = "-o=jsonpath={.items[*].status.podIP}";
    let addresses = kafka.cluster.kubectl(&["-n", SYSTEM_NAMESPACE, "get", "pods", "-l", "round=second", path])?;
    let is_on_host = addresses.split(' ').any(|address| address == NODE_IP);
    kafka.context.verify_observed("the webhook has the address of its machine", is_on_host, &addresses)?;
    expect_check(kafka, &["check"], "no findings")
}

/// The case writes the CA to the configurations, in place of cert-manager's cainjector.
fn own_certificates(kafka: &KafkaPods<'_>) -> Result<()> {
    let certificate = create_tls_secret(kafka, "webhook-tls")?;
    let injector = r"webhook.annotations.cert-manager\.io/inject-ca-from=kraftlet-system/webhook";
    upgrade(kafka, &format!("--set webhook.certificateSecret=webhook-tls,{injector}"))?;
    let ca = kafka.cluster.field(SYSTEM_NAMESPACE, "secret", "webhook-tls", r"{.data.tls\.crt}")?;
    for kind in ["mutatingwebhookconfiguration", "validatingwebhookconfiguration"] {
        let mut configuration: Value = serde_json::from_str(&kafka.kubectl(&["get", kind, "kraftlet", "-o=json"])?)?;
        for webhook in configuration["webhooks"].as_array_mut().into_iter().flatten() {
            webhook["clientConfig"]["caBundle"] = ca.as_str().into();
        }
        kafka.kubectl_with(&["replace", "-f", "-"], &configuration.to_string())?.require_success(kind)?;
    }
    expect_check(kafka, &["check"], "no findings")?;
    // This API server has no client certificate for webhooks.
    upgrade(kafka, &format!("--reuse-values --set-file webhook.clientCa={certificate}"))?;
    expect_check(kafka, &["check"], "needs a client certificate")
}

/// Begins without the namespaces, and ends without a release.
fn new_installation(kafka: &KafkaPods<'_>) -> Result<()> {
    kafka.cluster.kubectl(&["delete", "namespace", SYSTEM_NAMESPACE, "kraftlet-ca"])?;
    let install = format!("install kraftlet {CHART} --create-namespace --wait");
    helm(kafka, &install)?;
    expect_check(kafka, &["check"], "no findings")?;
    create_tls_secret(kafka, "webhook-tls")?;
    expect_ca_kept(kafka, "an upgrade", || upgrade(kafka, "--reuse-values"))?;
    kafka.context.verify("a new signer cannot read the Secrets of its namespace", !migrates_cas(kafka)?)?;
    expect_ca_kept(kafka, "signer: false", || upgrade(kafka, "--set signer=false"))?;
    expect_ca_kept(kafka, "a rollback", || helm(kafka, "rollback kraftlet --wait"))?;
    expect_ca_kept(kafka, "helm uninstall", || helm(kafka, UNINSTALL))?;
    create_tls_secret(kafka, "prod.events")?;
    expect_ca_kept(kafka, "a second installation", || helm(kafka, &install))?;
    kafka.context.verify("a Secret with the name of a CA gives the signer no permission", !migrates_cas(kafka)?)?;
    expect_ca_kept(kafka, "migrateCas: true", || upgrade(kafka, "--set migrateCas=true"))?;
    kafka.context.verify("the signer can read a CA of the first release", migrates_cas(kafka)?)?;
    kafka.cluster.kubectl(&["-n", SYSTEM_NAMESPACE, "delete", "secret", "prod.events", "webhook-tls"])?;
    helm(kafka, UNINSTALL).map(drop)
}

fn deletions_by_other_tools(kafka: &KafkaPods<'_>) -> Result<()> {
    let manifests = helm(kafka, &format!("template kraftlet {CHART}"))?;
    let without_signer = helm(kafka, &format!("template kraftlet {CHART} --set signer=false"))?;
    let argo = format!("argo-sync -namespace {SYSTEM_NAMESPACE}");
    deliver(kafka, &argo, &manifests)?;
    expect_check(kafka, &["check"], "no findings")?;
    expect_ca_kept(kafka, "Argo CD's pruning", || deliver(kafka, &argo, &without_signer))?;
    expect_ca_kept(kafka, "the deletion of an Application", || deliver(kafka, &format!("{argo} -delete"), ""))?;
    deliver(kafka, "flux-apply", &manifests)?;
    let former = kafka.context.folder.join("former.yaml");
    fs::write(&former, manifests)?;
    expect_ca_kept(kafka, "Flux's pruning", || deliver(kafka, &format!("flux-apply -former {}", former.display()), ""))
}

fn expect_ca_kept(kafka: &KafkaPods<'_>, name: &str, step: impl FnOnce() -> Result<String>) -> Result<()> {
    let read_ca = || kafka.cluster.field("kraftlet-ca", "secret", "kraftlet-serving", r"{.data.tls\.crt}");
    let before = read_ca()?;
    kafka.context.note(step()?);
    // The Secrets of a deleted namespace remain for some seconds.
    let phase = kafka.field("namespace", "kraftlet-ca", "{.status.phase}")?;
    kafka.context.verify(&format!("{name} keeps the CAs"), phase == "Active" && read_ca()? == before)
}

fn migrates_cas(kafka: &KafkaPods<'_>) -> Result<bool> {
    Ok(kafka.cluster.kubectl(&["-n", SYSTEM_NAMESPACE, "get", "roles"])?.contains("kraftlet-signer-migration"))
}

/// Creates a Secret with a self-signed certificate for the webhook, and returns the path of that certificate.
fn create_tls_secret(kafka: &KafkaPods<'_>, name: &str) -> Result<String> {
    let [certificate, key] = ["tls.crt", "tls.key"].map(|file| kafka.context.folder.join(file).display().to_string());
    let mut openssl = Command::new("openssl");
    openssl.args(["req", "-x509", "-nodes", "-subj", "/CN=webhook", "-out", &certificate, "-keyout", &key]);
    output_of(openssl.args(["-addext", "subjectAltName=DNS:kraftlet-webhook.kraftlet-system.svc"]))?;
    kafka.cluster.kubectl(&[
        "-n",
        SYSTEM_NAMESPACE,
        "create",
        "secret",
        "tls",
        name,
        "--cert",
        &certificate,
        "--key",
        &key,
    ])?;
    Ok(certificate)
}

/// Runs a program of `e2e/kubernetes` with the manifests as its input.
fn deliver(kafka: &KafkaPods<'_>, line: &str, manifests: &str) -> Result<String> {
    let node = &kafka.cluster.node;
    let (name, arguments) = line.split_once(' ').unwrap_or((line, ""));
    let mut program = node.in_network(&kubernetes_programs::build(name)?.join(name));
    program.env("KUBECONFIG", node.kubeconfig("admin")).env("KUBECACHEDIR", kafka.context.folder.join("kube-cache"));
    Ok(run_command_with_input(program.args(arguments.split_whitespace()), manifests)?.require_success(line)?.output())
}

/// Helm's `--wait` would end while `maxUnavailable` pods are missing.
fn upgrade(kafka: &KafkaPods<'_>, flags: &str) -> Result<String> {
    kafka.context.note(helm(kafka, &format!("upgrade kraftlet {CHART} {flags}"))?);
    kafka.cluster.kubectl(&["-n", SYSTEM_NAMESPACE, "rollout", "status", "deployment", "--timeout=300s"])
}

fn expect_check(kafka: &KafkaPods<'_>, arguments: &[&str], want: &str) -> Result<()> {
    wait::until(&format!("kubectl kraftlet {} prints {want}", arguments.join(" ")), || {
        let output = run_command(&mut kafka.plugin(arguments))?.output();
        wait::holds(output.contains(want), || output.clone())
    })
}

/// Runs Helm and returns its standard output. No argument may contain spaces.
fn helm(kafka: &KafkaPods<'_>, arguments: &str) -> Result<String> {
    let node = &kafka.cluster.node;
    let mut helm = node.in_network(&node.programs.path("helm"));
    helm.env("KUBECONFIG", node.kubeconfig("admin")).args(["--namespace", SYSTEM_NAMESPACE]);
    output_of(helm.args(arguments.split_whitespace()))
}
