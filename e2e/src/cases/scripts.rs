//! Cases that run scripts or cargo commands: the release binary, fuzzing, licences, and the demo on a minimal Debian.

use std::fs;
use std::process::Command;

use anyhow::Result;

use crate::harness::case::{CARGO, CaseContext, CaseTag, KUBERNETES, RELEASE_BUILD, TestCase, WHOLE_MACHINE};
use crate::process::output_of;
use crate::testbed::programs::{cargo, retried};
use crate::testbed::repository;

/// A complete build of Kubernetes uses all cores for some minutes, but with the lowest priority. So other cases can run
/// at the same time.
const KUBERNETES_BUILD_WEIGHT: u32 = 4;

const MAX_BINARY_BYTES: u64 = 9_500_000;

/// Builds that other cases need. They run first. The cases on Kubernetes have the resources of both, so they use no
/// capacity until both have ended.
pub fn build_cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Build, "build/kubernetes", KUBERNETES_BUILD_WEIGHT, |context| {
            context.run(Command::new("nice").args(["-n", "19"]).arg(repository().join("e2e/kubernetes/build.sh")))
        })
        .exclusive(KUBERNETES),
        // It has its own target folder, so it does not block the tests. The last step uses one core for minutes. The
        // weight leaves capacity for the tests and one cluster of `kafka/renewals`.
        TestCase::standalone(CaseTag::Build, "build/release-binary-in-empty-root", 7, release_binary)
            .exclusive(RELEASE_BUILD),
    ]
}

/// Cases that take too long for the default run.
pub fn long_cases() -> Vec<TestCase> {
    let cases = [
        script(CaseTag::Source, "source/fuzzing", WHOLE_MACHINE, "fuzz.sh", &["--seconds", "10"]),
        TestCase::standalone(CaseTag::Source, "source/bans-licences-advisories", 6, deny).exclusive(CARGO),
        TestCase::standalone(CaseTag::Source, "source/arm64", 6, arm64).exclusive(CARGO),
        script(CaseTag::Source, "source/bare-machine", 6, "bare-machine.sh", &["--brief"]),
    ];
    cases.map(TestCase::only_in_all).into()
}

fn script(tag: CaseTag, name: &str, weight: u32, file: &'static str, arguments: &'static [&'static str]) -> TestCase {
    TestCase::standalone(tag, name, weight, move |context| {
        let mut script = Command::new(repository().join("e2e").join(file));
        context.run(script.env("TMPDIR", &context.folder).args(arguments))
    })
}

/// The release binary must run in an empty root file system: no libc, no /etc, no /proc.
fn release_binary(context: &CaseContext<'_>) -> Result<()> {
    let root = &context.folder;
    let bytes = fs::copy(context.testbed.release_binary()?, root.join("kraftlet"))?;
    fs::create_dir_all(root.join("usr/share/kraftlet"))?;
    fs::copy(&context.testbed.programs()?.engine_jar, root.join("usr/share/kraftlet/ssl-engine.jar"))?;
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
    context.verify_observed(&format!("it has at most {MAX_BINARY_BYTES} bytes"), bytes <= MAX_BINARY_BYTES, bytes)
}

/// Checks dependencies with cargo-deny. Security advisories are only checked if their database can be reached.
fn deny(context: &CaseContext<'_>) -> Result<()> {
    const VERSION: &str = "0.20.2";
    let entry = context.testbed.cache.entry(&format!("cargo-deny-{VERSION}"), |folder| {
        let mut install = Command::new("cargo");
        // The dev profile compiles minutes faster, and cargo-deny runs only for a second.
        install.args(["install", "--quiet", "--locked", "--debug", "--root"]).arg(folder);
        install.arg(format!("cargo-deny@{VERSION}"));
        retried(|| context.run(&mut install))
    })?;
    let deny = |arguments: &[&str]| {
        let mut command = Command::new(entry.join("bin/cargo-deny"));
        context.run(command.current_dir(repository()).arg("--all-features").args(arguments))
    };
    deny(&["check", "bans", "licenses", "sources"])?;
    if deny(&["fetch", "db"]).is_err() {
        context.note("the database of security advisories cannot be reached; advisories are not checked");
        return Ok(());
    }
    deny(&["check", "advisories"])
}

/// Checks that kraftlet and the C code of its dependencies compile for arm64.
fn arm64(context: &CaseContext<'_>) -> Result<()> {
    let target = "aarch64-unknown-linux-gnu";
    context.run(Command::new("rustup").current_dir(repository()).args(["target", "add", target]))?;
    let mut check = cargo(&["check", "-p", "kraftlet", "--target", target]);
    context.run(check.env("CC_aarch64_unknown_linux_gnu", "aarch64-linux-gnu-gcc"))
}
