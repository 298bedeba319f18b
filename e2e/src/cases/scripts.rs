//! Cases that run scripts or cargo commands: the release binary, fuzzing, licences, and the demo on a minimal Debian.

use std::fs;
use std::process::Command;

use anyhow::Result;

use crate::harness::case::{CARGO, CaseContext, CaseTag, KUBERNETES_BUILD, RELEASE_BUILD, TestCase, WHOLE_MACHINE};
use crate::machine::{GO, Prerequisite, ZIG, apt};
use crate::process::{output_of, retried};
use crate::repository;
use crate::testbed::programs::{cargo, copy_program};

/// A complete build of Kubernetes uses all cores for some minutes, but with the lowest priority. So other cases can run
/// at the same time.
const KUBERNETES_BUILD_WEIGHT: u32 = 4;

/// The JMX exporter has 3 MB of these, and the names of the functions for a backtrace 15 MB.
const MAX_IMAGE_BYTES: u64 = 45_000_000;

/// Builds that other cases need. They run first.
pub(crate) fn build_cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Build, "build/kubernetes-1.37", KUBERNETES_BUILD_WEIGHT, |context| {
            context.run_in_background(script(context, "kubernetes/build.sh").arg("kubernetes"))
        })
        .needs([GO])
        .exclusive(KUBERNETES_BUILD),
        // It has its own target folder, so it does not block the tests.
        // The weight leaves capacity for the tests and one cluster of `kafka/renewals`.
        TestCase::standalone(CaseTag::Build, "build/release-binary-in-empty-root", 7, release_binary)
            .needs([Prerequisite::Root])
            .needs_programs(&[apt::PYTHON])
            .exclusive(RELEASE_BUILD),
    ]
}

/// Cases that compile for minutes.
pub(crate) fn long_cases() -> Vec<TestCase> {
    vec![
        TestCase::background(CaseTag::Build, "build/benchmarks", |context| {
            context.run_in_background(&mut script(context, "build-fleet.sh"))
        }),
        TestCase::background(CaseTag::Source, "source/simulations", simulations),
        TestCase::background(CaseTag::Source, "source/bans-licences", deny),
        TestCase::background(CaseTag::Source, "source/arm64", arm64).needs_programs(&[apt::GCC_ARM64, apt::MAVEN]),
        TestCase::background(CaseTag::Source, "source/macos", macos).needs([ZIG]),
        // libFuzzer has a timeout for each input, so only its build can run in the background.
        TestCase::background(CaseTag::Build, "build/fuzz-targets", |context| {
            context.run_in_background(script(context, "fuzz.sh").arg("--build"))
        }),
        TestCase::standalone(CaseTag::Source, "source/fuzzing", WHOLE_MACHINE, |context| {
            context.run(script(context, "fuzz.sh").args(["--seconds", "10"]))
        })
        .exclusive(CARGO),
    ]
}

pub(crate) fn bare_machine_cases() -> Vec<TestCase> {
    let run = |context: &CaseContext<'_>| context.run(script(context, "bare-machine.sh").arg("--brief"));
    let case = TestCase::standalone(CaseTag::Source, "source/bare-machine", 6, run);
    vec![case.needs([Prerequisite::Root]).needs_programs(&[apt::GIT, apt::DEBOOTSTRAP])]
}

fn script(context: &CaseContext<'_>, file: &str) -> Command {
    let mut script = Command::new(repository().join("e2e").join(file));
    script.env("TMPDIR", &context.folder);
    script
}

/// The simulations at their full size; the log gets their seeds. Only kraftlet is optimised, so its dependencies are
/// not compiled again.
fn simulations(context: &CaseContext<'_>) -> Result<()> {
    let mut test = cargo(&["test", "--test", "simulation"]);
    for option in ["opt-level=2", "debug=false", "debug-assertions=false", "incremental=false"] {
        test.arg(format!("--config=profile.dev.package.kraftlet.{option}"));
    }
    context
        .run_in_background(test.args(["--", "--nocapture", "--test-threads=2"]).env("KRAFTLET_SIMULATION", "full"))?;
    context.run_in_background(cargo(&["test", "--test", "it", "any_pod_is_answered"]).env("PROPTEST_CASES", "2000"))
}

/// The release binary must run in an empty root file system: no libc, no /etc, no /proc.
fn release_binary(context: &CaseContext<'_>) -> Result<()> {
    let root = &context.folder;
    copy_program(&context.testbed.release_binary()?, &root.join("kraftlet"))?;
    let bytes = fs::metadata(root.join("kraftlet"))?.len();
    let run = |line: &str| {
        let mut chroot = Command::new("/usr/sbin/chroot");
        output_of(chroot.env_clear().env("POD_NAME", "empty-0").arg(root).arg("/kraftlet").args(line.split(' ')))
    };
    for line in ["--version", "cluster-id", "schema", "new-cluster"] {
        context.verify(&format!("kraftlet {line} has an output"), !run(line)?.is_empty())?;
    }
    fs::write(root.join("cluster.yaml"), run("new-cluster --name empty --local /cluster")?)?;
    run("init --settings /cluster.yaml")?;
    context
        .verify("kraftlet init formats the disk", root.join("cluster/pods/empty-0/data/meta.properties").exists())?;
    context.report(&format!("the release binary has {bytes} bytes\n"));

    let mut build = Command::new(repository().join("images/build.sh"));
    build.arg(root.join("image.tar")).env("KRAFTLET", root.join("kraftlet"));
    context.verify_that("its image is reproducible", context.run(&mut build))?;

    let image_bytes = fs::metadata(root.join("image.tar"))?.len();
    context.verify(&format!("its {image_bytes} bytes are at most {MAX_IMAGE_BYTES}"), image_bytes <= MAX_IMAGE_BYTES)
}

/// Checks dependencies with cargo-deny.
fn deny(context: &CaseContext<'_>) -> Result<()> {
    const VERSION: &str = "0.20.2";
    let entry = context.testbed.cache.entry(&format!("cargo-deny-{VERSION}"), |folder| {
        let mut install = Command::new("cargo");
        // The dev profile compiles minutes faster, and cargo-deny runs only for a second.
        install.args(["install", "--quiet", "--locked", "--debug", "--root"]).arg(folder);
        install.arg(format!("cargo-deny@{VERSION}"));
        retried(|| context.run_in_background(&mut install))
    })?;
    let mut deny = Command::new(entry.join("bin/cargo-deny"));
    context.run(deny.current_dir(repository()).args(["--all-features", "check", "bans", "licenses", "sources"]))
}

/// Checks that kraftlet and the C code of its dependencies compile for arm64.
fn arm64(context: &CaseContext<'_>) -> Result<()> {
    let target = "aarch64-unknown-linux-gnu";
    context.run(Command::new("rustup").current_dir(repository()).args(["target", "add", target]))?;
    let mut check = cargo(&["check", "-p", "kraftlet", "--target", target]);
    context.run_in_background(check.env("CC_aarch64_unknown_linux_gnu", "aarch64-linux-gnu-gcc"))
}

/// Checks that kraftlet and the C code of its dependencies compile for macOS on arm64.
fn macos(context: &CaseContext<'_>) -> Result<()> {
    let target = "aarch64-apple-darwin";
    context.run(Command::new("rustup").current_dir(repository()).args(["target", "add", target]))?;
    let mut check = Command::new(repository().join("images/macos-cargo.sh"));
    check.args(["check", "--locked", "--target", target]).env("KRAFTLET_MACHINE", "aarch64");
    context.run_in_background(check.current_dir(repository()))
}
