//! The Helm chart must install working objects, and keep the CAs when it is uninstalled. `kubectl kraftlet check` must
//! report the state of the installation.

use anyhow::Result;

use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::kubernetes::kafka::KafkaPods;
use crate::process::{output_of, run_command};
use crate::wait;

/// The chart with the image of `e2e/kubernetes/install`.
const CHART: &str = "manifests/chart --set image=localhost/kraftlet:test";

const PLATFORM_VALUES: &str = "e2e/kubernetes/chart-values.yaml";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let (context, cluster) = (kafka.context, &kafka.cluster);
    helm(kafka, &format!("install kraftlet {CHART} --take-ownership --wait"))?;
    values_for_platforms(kafka)?;
    cluster.kubectl(&["-n", "kraftlet-ca", "create", "secret", "generic", "chart"])?;
    helm(kafka, "uninstall kraftlet --wait --cascade foreground")?;
    let secret = cluster.kubectl(&["-n", "kraftlet-ca", "get", "secret", "chart"]);
    context.verify_that("the Secrets of the CAs remain after helm uninstall", secret)?;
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
    helm(kafka, &format!("upgrade kraftlet {CHART} --values {PLATFORM_VALUES} --wait"))?;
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
