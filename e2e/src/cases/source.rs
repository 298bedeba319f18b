//! Checks of the source without a cluster: tests, lints, format, shell scripts, Go, and the tests of the SSL engine.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result};
use regex::Regex;

use crate::harness::case::{CARGO, CaseContext, CaseTag, TestCase};
use crate::machine::jdk::{EARLIER_KAFKA_JAVA, JDKS};
use crate::machine::{GO, Prerequisite, apt, jdk};
use crate::process::output_of;
use crate::repository;
use crate::testbed::earlier_release::EarlierRelease;
use crate::testbed::programs::{cargo, maven};

/// A compilation uses all cores. The weight leaves capacity for cases that mostly wait.
const COMPILATION_WEIGHT: u32 = 4;

/// The first build downloads the plugins, and Maven may not lock its local repository.
const ENGINE_BUILD: &str = "engine build";

/// Without root they need a user namespace, which Ubuntu 24.04 and most containers forbid.
const TESTS_WITH_MOUNTS: &str = "storage::machine::";

/// In the order of importance for a contributor.
pub(crate) fn cases() -> Vec<TestCase> {
    let cargo_case = |name: &'static str, body: fn(&CaseContext<'_>) -> Result<()>| {
        TestCase::standalone(CaseTag::Source, name, COMPILATION_WEIGHT, body).exclusive(CARGO)
    };
    let mut cases = vec![
        cargo_case("source/tests", cargo_tests).needs([Prerequisite::Java]),
        cargo_case("source/tests-with-privileges", |context| {
            context.run(&mut cargo(&["test", "--workspace", "--test", "it", TESTS_WITH_MOUNTS]))?;
            context.run(&mut cargo(&["test", "--workspace", "--test", "kill"]))
        })
        .needs([Prerequisite::Root])
        .needs_programs(&[apt::STRACE]),
        cargo_case("source/signer-rollback", |context| {
            let earlier = EarlierRelease::build(&context.testbed.cache, "228caaeb", &context.folder.join("build.log"))?;
            let mut tests = cargo(&["test", "--workspace", "--test", "it", "signer_cas::sequences"]);
            context.run(tests.env("KRAFTLET_EARLIER_BINARY", earlier.kraftlet))
        })
        .needs([Prerequisite::Java]),
        cargo_case("source/lints", |context| {
            context.run(cargo(&["clippy", "--workspace", "--all-targets"]).args(["--", "-D", "warnings"]))?;
            // With `--examples`, the dependencies have the same features as for clippy.
            context.run(
                cargo(&["doc", "--no-deps", "--document-private-items", "--lib", "--examples"])
                    .env("RUSTDOCFLAGS", "-D warnings"),
            )
        }),
        TestCase::standalone(CaseTag::Source, "source/format", 1, |context| {
            context.run(Command::new("cargo").current_dir(repository()).args(["fmt", "--all", "--check"]))
        }),
        TestCase::standalone(CaseTag::Source, "source/shell-scripts", 1, shell_scripts)
            .needs_programs(&[apt::GIT, apt::SHELLCHECK]),
        TestCase::standalone(CaseTag::Source, "source/go-programs", COMPILATION_WEIGHT, go_programs).needs([GO]),
    ];
    // The cases with Kafka run the engine on the JDK between these.
    for (release, _) in JDKS.into_iter().filter(|(release, _)| *release != EARLIER_KAFKA_JAVA) {
        let name = format!("java/engine-tests/jdk-{release}");
        let case = TestCase::standalone(CaseTag::Java, name, 2, move |context| engine_tests(context, release));
        cases.push(case.needs([Prerequisite::Jdk(release)]).exclusive(ENGINE_BUILD));
    }
    cases
}

/// Runs the tests of cargo, and adds their number to the report of the run.
fn cargo_tests(context: &CaseContext<'_>) -> Result<()> {
    let result = context.run(&mut cargo(&["test", "--workspace", "--no-fail-fast", "--", "--skip", TESTS_WITH_MOUNTS]));

    let log = String::from_utf8_lossy(&fs::read(&context.log_path)?).into_owned();
    context.report(&count_tests(&log)?);

    // The end of cargo's output is about the last program, so the error also quotes the panics of the earlier ones.
    result.with_context(|| {
        let with_next_line = log.lines().zip(log.lines().skip(1));
        let panics = with_next_line.filter(|(line, _)| line.contains(" panicked at "));
        String::from_iter(panics.take(20).map(|(place, message)| format!("{place} {message:.300}\n")))
    })
}

/// Adds up the results that cargo prints for each test program.
fn count_tests(log: &str) -> Result<String> {
    let mut passed = 0;
    let mut failed = 0;
    for found in Regex::new(r"(?m)^test result: \S+ (\d+) passed; (\d+) failed;")?.captures_iter(log) {
        passed += found[1].parse::<u32>()?;
        failed += found[2].parse::<u32>()?;
    }
    Ok(format!(
        "cargo ran {} tests: {passed} passed, {failed} failed. They count as one case below.\n",
        passed + failed
    ))
}

/// Runs the engine's tests on a JDK, and builds the jar with it.
fn engine_tests(context: &CaseContext<'_>, release: u32) -> Result<()> {
    let home = jdk::find(&context.testbed.cache, release).with_context(|| format!("there is no JDK {release}"))?;
    context.run(maven(&context.folder.join("ssl-engine")).arg("test").env("JAVA_HOME", &home))?;
    let source = repository().join("images/ssl-engine");
    let built = context.folder.join("built.jar");
    context.run(Command::new(source.join("build.sh")).arg(&built).env("JAVA_HOME", &home))?;
    let is_equal = fs::read(built)? == fs::read(source.join("ssl-engine.jar"))?;
    context.verify("the source builds the same bytes as those of images/ssl-engine/ssl-engine.jar", is_equal)
}

fn shell_scripts(context: &CaseContext<'_>) -> Result<()> {
    let mut git = Command::new("git");
    git.current_dir(repository()).args(["ls-files", "*.sh", ".ci/run", "tests/it/kubectl/kubectl"]);
    let scripts = output_of(&mut git)?;
    context.run(Command::new("shellcheck").current_dir(repository()).arg("-x").args(scripts.lines()))
}

/// `go vet` compiles the dependencies, so it checks only the two programs that apply commits.
fn go_programs(context: &CaseContext<'_>) -> Result<()> {
    let folder = repository().join("e2e/kubernetes");
    let difference = output_of(Command::new("gofmt").arg("-d").arg(&folder))?;
    context.verify_observed("gofmt changes nothing", difference.is_empty(), &difference)?;
    for program in ["argo-sync", "flux-apply"] {
        context.run_in_background(Command::new(folder.join("build.sh")).args(["vet", program]))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_of_all_programs_are_counted() {
        let log = "test result: ok. 1183 passed; 0 failed; 0 ignored\n\
            running 820 tests\n\
            test result: FAILED. 818 passed; 2 failed; 0 ignored\n";
        assert!(count_tests(log).unwrap().starts_with("cargo ran 2003 tests: 2001 passed, 2 failed."));
    }
}
