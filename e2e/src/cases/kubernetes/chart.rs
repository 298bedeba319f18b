//! The Helm chart must install the same objects as `kubectl apply -k`, and keep the CAs when it is uninstalled.
//! `kubectl kraftlet check` must report the state of the installation.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::kubernetes::SYSTEM_NAMESPACE;
use crate::kubernetes::kafka::KafkaPods;
use crate::process::{output_of, run_command};
use crate::repository;
use crate::wait;

/// The chart with the image of `e2e/kubernetes/install`.
const CHART: &str = "manifests/chart --set image=localhost/kraftlet:test";

/// The output of `helm template`. After an intended change, apply the difference that the case prints.
const GOLDEN_FILE: &str = "e2e/kubernetes/chart-without-signer.yaml";

const PLATFORM_VALUES: &str = "e2e/kubernetes/chart-values.yaml";

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let (context, cluster) = (kafka.context, &kafka.cluster);
    helm(kafka, &format!("lint --strict {CHART}"))?;
    // kustomize prints both in the same format.
    fs::write(context.folder.join("chart.yaml"), helm(kafka, &format!("template kraftlet {CHART}"))?)?;
    fs::write(context.folder.join("kustomization.yaml"), "resources: [chart.yaml]")?;
    let want = write_objects(kafka, &repository().join("e2e/kubernetes/install"), "want")?;
    let found = write_objects(kafka, &context.folder, "found")?;
    let difference = output_of(Command::new("diff").arg("-U9").args([want, found]));
    context.verify_that("the chart has the same objects as the kustomization", difference)?;
    let rendered = context.folder.join("without-signer.yaml");
    fs::write(
        &rendered,
        helm(kafka, &format!("template kraftlet {CHART} --set signer=false"))?.trim().to_owned() + "\n",
    )?;
    let difference = output_of(Command::new("diff").arg("-u").arg(repository().join(GOLDEN_FILE)).arg(rendered));
    context.verify_that("the chart without the signer equals its golden file", difference)?;
    let unchecked = helm(kafka, &format!("template kraftlet {CHART} --set checkDisruptions=false"))?;
    let remaining =
        ["evictions", "rolling-updates", "scale"].map(|name| unchecked.contains(&format!("{name}.kraftlet.dev")));
    context.verify("checkDisruptions=false removes only its own webhooks", remaining == [false, false, true])?;
    rendered_values(kafka)?;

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

/// The monitors are not installed, because the cluster has no Prometheus operator.
fn rendered_values(kafka: &KafkaPods<'_>) -> Result<()> {
    let template = |flags: &str| helm(kafka, &format!("template kraftlet {CHART} {flags}"));
    let monitors = template("--set serviceMonitor.enabled=true,podMonitor.enabled=true,podMonitor.interval=15s")?;
    let has_monitors = ["kind: ServiceMonitor", "kind: PodMonitor", "interval: 15s"].map(|one| monitors.contains(one));
    kafka.context.verify("the values add a ServiceMonitor and a PodMonitor", has_monitors == [true; 3])?;
    let missing = "--set replicas=null,resources=null,commonLabels=null,podLabels=null,serviceMonitor=null";
    let claim = "values that are missing, as with --reuse-values, have their defaults";
    kafka.context.verify(claim, template(missing)? == template("")?)?;
    for flags in ["--set replicas.webhook=0", "--set resource.webhook=1", "--kube-version 1.29.4"] {
        kafka.context.verify(&format!("the chart refuses {flags}"), template(flags).is_err())?;
    }
    Ok(())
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

/// Writes the objects of a kustomization to a file, without the labels of the chart and the pull policy of the tests.
fn write_objects(kafka: &KafkaPods<'_>, kustomization: &Path, file: &str) -> Result<PathBuf> {
    let text = kafka.cluster.kubectl(&["kustomize", &kustomization.display().to_string()])?;
    let differs = |line: &str| ["labels:", "imagePullPolicy: Never"].contains(&line.trim());
    let lines = text.lines().filter(|line| !line.contains("app.kubernetes.io/") && !differs(line));
    let file = kafka.context.folder.join(file);
    fs::write(&file, lines.collect::<Vec<_>>().join("\n"))?;
    Ok(file)
}
