//! Runs the demo with the command of the README, and reads what it prints.

use std::process::Command;

use anyhow::Result;
use regex::Regex;

use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::process::run_command;
use crate::repository;
use crate::supervisor::RUN_FOLDER;

/// Three nodes and two clients.
const WEIGHT: u32 = 5;

/// Patterns for the steps of the demo, in their order.
const STEPS: [&str; 8] = [
    r"NODE +ID +ROLES +PORTS +LEAF",
    r"a probe of /readyz",
    r"demo-\d presents a new leaf",
    r"restarting demo-\d, the quorum leader",
    r"demo-\d is the quorum leader",
    r"replacing the CA of the nodes",
    r"every listener presents a leaf of the new CA",
    r"done in \d+ s: no request failed, no record was lost or duplicated",
];

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Kafka, "kafka/demo", WEIGHT, run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let mut demo = Command::new(repository().join("e2e/demo.sh"));
    // With `--keep`, the logs of a failed demo remain in the folder of the case.
    demo.args(["--once", "--keep"]).env("TMPDIR", &context.folder).env_remove(RUN_FOLDER);
    let finished = run_command(&mut demo)?;
    context.note(finished.output());
    let printed = finished.require_success("the demo")?.stdout;
    context.verify_observed("the demo prints no failure", !printed.contains("FAILED"), &printed)?;
    let has_steps = Regex::new(&STEPS.join("(?s:.*)"))?.is_match(&printed);
    context.verify_observed("it prints all its steps in their order", has_steps, &printed)?;
    let has_new_leader = printed.contains("is the new leader of partition");
    context.verify_observed("it names a new leader of a partition", has_new_leader, &printed)
}
