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
    context.verify("checkDisruptions=false removes only its two webhooks", remaining == [false, false, true])?;

    helm(kafka, &format!("install kraftlet {CHART} --take-ownership --wait"))?;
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

/// Writes the objects of a kustomization to a file, without the labels that only the chart sets.
fn write_objects(kafka: &KafkaPods<'_>, kustomization: &Path, file: &str) -> Result<PathBuf> {
    let text = kafka.cluster.kubectl(&["kustomize", &kustomization.display().to_string()])?;
    let lines = text.lines().filter(|line| !line.contains("app.kubernetes.io/") && line.trim() != "labels:");
    let file = kafka.context.folder.join(file);
    fs::write(&file, lines.collect::<Vec<_>>().join("\n"))?;
    Ok(file)
}
