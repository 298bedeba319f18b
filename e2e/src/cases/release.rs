//! The steps of `images/release.py` against a registry on loopback, and a check of the workflows that call them.
//!
//! Signatures are made with a key. The workflow's signatures without a key and its provenance need GitHub.

use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::cache::hash_of;
use crate::harness::case::{CaseContext, CaseTag, RELEASE_BUILD, TestCase, WHOLE_MACHINE};
use crate::machine::kubernetes_programs::KubernetesRelease;
use crate::machine::{GO, Prerequisite, ZIG, apt};
use crate::process::{ChildProcess, output_of, retried};
use crate::repository;

const ACTIONLINT: &str = "github.com/rhysd/actionlint/cmd/actionlint@v1.7.12";

/// The steps need its Helm and kubectl.
const HELM: KubernetesRelease = KubernetesRelease::V1_34;

/// Each command must succeed in the folder of the case. `$SOURCE` is the checkout.
const STEPS: &[(&str, &str)] = &[
    ("the workflows are valid", "cd $SOURCE && actionlint"),
    ("the images and the plugins are built", "$SOURCE/images/release.py build dist"),
    ("images and chart are pushed", "$SOURCE/images/release.py push dist $REGISTRY/team"),
    ("the files are described", "$SOURCE/images/release.py describe dist https://example.com/v"),
    (
        "images, chart and checksums are signed",
        "cosign generate-key-pair && cosign signing-config create --out offline.json
         $SOURCE/images/release.py sign dist --key cosign.key --signing-config offline.json",
    ),
    (
        "the signatures are valid",
        "xargs cosign verify --key cosign.pub --insecure-ignore-tlog < dist/references.txt
         cosign verify-blob --key cosign.pub --insecure-ignore-tlog --bundle dist/SHA256SUMS.*.json dist/SHA256SUMS",
    ),
    ("the checksums are right", "cd dist && sha256sum --check SHA256SUMS"),
    (
        "a deletion of install.yaml deletes no namespace",
        "test \"$(grep -c '^kind: Namespace' dist/install.yaml)\" = 0",
    ),
    (
        "install.yaml and the pushed chart have the pushed image",
        "helm template --plain-http oci://$REGISTRY/team/charts/kraftlet -n kraftlet-system --kube-version 1.30 > pulled.yaml
         for file in pulled.yaml dist/install.yaml; do grep image: $file | grep -F $(head -n 1 dist/references.txt); done",
    ),
    (
        "the chart for Kafka is pushed",
        "helm template events --plain-http oci://$REGISTRY/team/charts/kraftlet-kafka --kube-version 1.30 | grep StatefulSet",
    ),
    (
        "kraftlet init in the image for arm64 formats a disk",
        "crane export --platform linux/arm64 $(head -n 1 dist/references.txt) - | tar -x
         qemu-aarch64 kraftlet new-cluster --local arm64 --reload admin-api > cluster.yaml
         POD_NAME=kafka-0 qemu-aarch64 kraftlet init --settings cluster.yaml
         test -e arm64/pods/kafka-0/data/meta.properties",
    ),
    (
        "the plugin for amd64 runs",
        "tar -xf dist/kubectl-kraftlet-*-linux-amd64.tar.gz && ./kubectl-kraftlet --help | grep 'kubectl kraftlet'",
    ),
    (
        // The magic number and the CPU type of mach-o/loader.h.
        "the plugins for macOS are Mach-O files for their processors",
        "tar -xf dist/kubectl-kraftlet-*-darwin-amd64.tar.gz; od -N 8 -t x4 kubectl-kraftlet | grep 'feedfacf 01000007'
         tar -xf dist/kubectl-kraftlet-*-darwin-arm64.tar.gz; od -N 8 -t x4 kubectl-kraftlet | grep 'feedfacf 0100000c'"
    ),
    (
        "krew's manifest has each plugin with its checksum",
        "for platform in {linux,darwin}-{amd64,arm64}; do
             grep -A 1 -F $platform.tar.gz dist/kraftlet.yaml | grep $(sha256sum dist/*-$platform.tar.gz | cut -c 1-64)
         done",
    ),
    (
        "images/build.sh pushes one image",
        "$SOURCE/images/build.sh own.tar $REGISTRY/own:1 --push && crane validate --remote $REGISTRY/own:1",
    ),
];

/// Only on request, because it makes four release builds, and builds cosign.
pub(crate) fn cases() -> Vec<TestCase> {
    let case = TestCase::standalone(CaseTag::Source, "source/release-steps", WHOLE_MACHINE, run);
    let case = case.needs([GO, ZIG, Prerequisite::Conda(HELM.environment())]);
    let case = case.needs_programs(&[apt::PYTHON, apt::MAVEN, apt::GCC_ARM64, apt::QEMU_ARM64]);
    vec![case.exclusive(RELEASE_BUILD)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let targets = ["aarch64-unknown-linux-gnu", "aarch64-apple-darwin", "x86_64-apple-darwin"];
    context.run(Command::new("rustup").current_dir(repository()).args(["target", "add"]).args(targets))?;
    let tools = install_tools(context)?;
    let path = format!("{}:{}", tools.display(), HELM.programs(&context.testbed.cache)?.search_path());
    let registry = TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string();
    let mut serve = Command::new(tools.join("crane"));
    serve.args(["registry", "serve", "--address", &registry]);
    let _registry = ChildProcess::start("registry", &mut serve, &context.folder.join("registry.log"))?;
    context.eventually("the registry responds", || {
        output_of(Command::new(tools.join("crane")).args(["catalog", &registry]))
    })?;
    for (claim, commands) in STEPS {
        let mut bash = Command::new("bash");
        bash.args(["-e", "-o", "pipefail", "-c", commands]).current_dir(&context.folder).env("SOURCE", repository());
        bash.envs([("PATH", path.as_str()), ("REGISTRY", &registry), ("COSIGN_PASSWORD", "")]);
        context.verify_that(claim, context.run(&mut bash))?;
    }
    Ok(())
}

fn install_tools(context: &CaseContext<'_>) -> Result<PathBuf> {
    let packages = fs::read_to_string(repository().join("images/release-tools.txt"))? + ACTIONLINT;
    context.testbed.cache.entry(&format!("release-tools-{}", hash_of(&[packages.as_bytes()])), |folder| {
        packages.lines().try_for_each(|package| {
            let mut go = Command::new("go");
            // Without optimisation, as Kubernetes is built.
            go.args(["install", "-trimpath", "-gcflags=all=-N -l -dwarf=false", package]);
            retried(|| context.run(go.env("GOBIN", folder).env("CGO_ENABLED", "0")))
        })
    })
}
