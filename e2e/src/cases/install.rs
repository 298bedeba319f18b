//! A binary that cargo has installed must work without the checkout, and its build must need no JDK.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::cluster::TestCluster;
use crate::cluster::spec::{ClusterSpec, NodeLayout};
use crate::harness::case::{CARGO, CaseContext, CaseTag, TestCase};
use crate::harness::shared::wait_until_healthy;
use crate::machine::apt;
use crate::process::{output_of, retried};
use crate::repository;
use crate::testbed::programs::{cargo, write_script};

const POD: &str = "demo-0";

const JAVA_PROGRAMS: [&str; 4] = ["java", "javac", "jar", "mvn"];

pub(crate) fn cases() -> Vec<TestCase> {
    let case = TestCase::standalone(CaseTag::Kafka, "install/outside-checkout", 4, run);
    vec![case.needs_programs(&[apt::GIT]).exclusive(CARGO)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let url = format!("file://{}", fs::canonicalize(repository())?.display());
    let from_git = install(context, "git", &["--git", &url, "kraftlet"])?;
    renew_certificate(context, "git", from_git)?;

    let package = unpack_package(context)?;
    let from_package = install(context, "package", &["--path", &package.display().to_string()])?;
    fs::remove_dir_all(package)?;
    renew_certificate(context, "package", from_package)
}

/// Returns the folder with the content of the result of `cargo package`.
fn unpack_package(context: &CaseContext<'_>) -> Result<PathBuf> {
    let mut package = cargo(&["package", "--package", "kraftlet", "--no-verify", "--allow-dirty"]);
    context.run(package.arg("--target-dir").arg(context.folder.join("target")))?;
    let name = concat!("kraftlet-", env!("CARGO_PKG_VERSION"));
    let archive = context.folder.join(format!("target/package/{name}.crate"));
    context.run(Command::new("tar").arg("-xf").arg(archive).arg("-C").arg(&context.folder))?;
    Ok(context.folder.join(name))
}

/// Runs `cargo install` where each program of Java fails, and returns the path of the binary.
fn install(context: &CaseContext<'_>, name: &str, source: &[&str]) -> Result<PathBuf> {
    let root = context.folder.join(name);
    let without_java = context.folder.join("without-java");
    for program in JAVA_PROGRAMS {
        write_script(&without_java.join(program), "echo \"the build has called $0\" >&2\nexit 127")?;
    }
    // The dev profile and a lasting target folder save minutes. They do not change which files the build reads.
    let mut install = cargo(&["install", "--debug"]);
    install.args(source).arg("--root").arg(&root);
    install.arg("--target-dir").arg(context.testbed.cache.folder("target-of-installations"));
    install.env("PATH", format!("{}:{}", without_java.display(), std::env::var("PATH")?)).env_remove("JAVA_HOME");
    context.verify_that(&format!("cargo installs kraftlet from the {name}"), retried(|| context.run(&mut install)))?;
    Ok(root.join("bin/kraftlet"))
}

fn renew_certificate(context: &CaseContext<'_>, name: &str, kraftlet: PathBuf) -> Result<()> {
    let printed = context.folder.join("printed.jar");
    output_of(Command::new("sh").args(["-c", "\"$0\" engine-jar >\"$1\""]).arg(&kraftlet).arg(&printed))?;
    let spec = ClusterSpec::new("4.4.0", NodeLayout::Combined).replicas(1);
    let folder = context.folder.join(format!("cluster-{name}"));
    let mut cluster = TestCluster::of_binary(context.testbed, &folder, &spec, kraftlet)?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;
    wait_until_healthy(&cluster)?;
    let installed = cluster.node(POD)?.run_folder().join("ssl-engine.jar");
    context.verify("Kafka has loaded the jar that kraftlet engine-jar prints", is_equal(&installed, &printed)?)?;

    let before = presented_leaves(&cluster)?;
    let mut renew = cluster.kraftlet_command(POD);
    output_of(renew.args(["renew", "--wait", "--settings"]).arg(cluster.settings_file()))?;
    let after = presented_leaves(&cluster)?;
    let is_renewed = !after.is_empty() && after.iter().all(|leaf| !before.contains(leaf));
    let claim = format!("with the binary from the {name}, every listener presents a new leaf after kraftlet renew");
    context.verify_observed(&claim, is_renewed, format_args!("before {before:?}, after {after:?}"))?;
    context.verify_that("records are produced and consumed", cluster.client()?.round_trip("installed", 100)).map(drop)
}

fn presented_leaves(cluster: &TestCluster) -> Result<Vec<String>> {
    let leaves = cluster.client()?.served_leaves(&cluster.node(POD)?.listeners()?)?;
    Ok(leaves.into_iter().map(|leaf| leaf.fingerprint).collect())
}

fn is_equal(first: &Path, second: &Path) -> Result<bool> {
    Ok(fs::read(first)? == fs::read(second)?)
}
