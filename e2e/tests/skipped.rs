//! Runs the test program with a case whose prerequisite is missing.

use std::process::Command;

use anyhow::Result;
use kraftlet_e2e::process::{ProcessOutput, run_command};

/// The case needs kubectl from conda-forge. The cache is empty, and micromamba is not in `PATH`.
fn run_without_micromamba(variables: &[(&str, &str)]) -> Result<ProcessOutput> {
    let empty = tempfile::tempdir()?;
    let mut command = Command::new(env!("CARGO_BIN_EXE_e2e"));
    command.args(["--only", "source/manifest-oracle"]).env_clear().envs(variables.iter().copied());
    run_command(command.env("PATH", empty.path()).env("XDG_CACHE_HOME", empty.path()))
}

#[test]
fn skipped_case_fails_the_run_only_in_ci() {
    let cases = [
        (&[][..], 0, "0 passed, 0 failed, 1 skipped\n"),
        (&[("CI", "false")], 0, "0 passed, 0 failed, 1 skipped\n"),
        (&[("CI", "true")], 1, "0 passed, 1 failed, 0 skipped\n"),
    ];
    for (variables, code, last_line) in cases {
        let finished = run_without_micromamba(variables).unwrap();
        let output = finished.output();
        assert_eq!(finished.code(), code, "{variables:?}: {output}");
        assert!(finished.stdout.ends_with(last_line), "{variables:?}: {output}");
        assert!(finished.stdout.contains("install micromamba"), "{variables:?}: {output}");
    }
}
