//! Checks of the source without a cluster: tests, lints, format, shell scripts, and the tests of the SSL engine.

use std::process::Command;

use anyhow::Result;

use crate::harness::case::{CARGO, CaseContext, CaseTag, TestCase};
use crate::process::output_of;
use crate::testbed::programs::{cargo, maven};
use crate::testbed::repository;

/// A compilation uses all cores. The weight leaves capacity for cases that mostly wait.
const COMPILATION_WEIGHT: u32 = 4;

/// In the order of importance for a contributor.
pub fn cases() -> Vec<TestCase> {
    let cargo_case = |name: &'static str, body: fn(&CaseContext<'_>) -> Result<()>| {
        TestCase::standalone(CaseTag::Source, name, COMPILATION_WEIGHT, body).exclusive(CARGO)
    };
    vec![
        cargo_case("source/tests", |context| context.run(&mut cargo(&["test", "--workspace", "--no-fail-fast"]))),
        cargo_case("source/lints", |context| {
            context.run(cargo(&["clippy", "--workspace", "--all-targets"]).args(["--", "-D", "warnings"]))?;
            // With `--examples`, the dependencies have the same features as for clippy.
            context.run(cargo(&["doc", "--no-deps", "--lib", "--examples"]).env("RUSTDOCFLAGS", "-D warnings"))
        }),
        TestCase::standalone(CaseTag::Source, "source/format", 1, |context| {
            context.run(Command::new("cargo").current_dir(repository()).args(["fmt", "--all", "--check"]))
        }),
        TestCase::standalone(CaseTag::Source, "source/shell-scripts", 1, shell_scripts),
        TestCase::standalone(CaseTag::Java, "java/engine-tests", 2, |context| {
            context.run(maven(&context.folder.join("ssl-engine")).arg("test"))
        }),
    ]
}

fn shell_scripts(context: &CaseContext<'_>) -> Result<()> {
    let mut git = Command::new("git");
    git.current_dir(repository()).args(["ls-files", "*.sh", ".ci/run", "tests/it/kubectl/kubectl"]);
    let scripts = output_of(&mut git)?;
    context.run(Command::new("shellcheck").current_dir(repository()).arg("-x").args(scripts.lines()))
}
