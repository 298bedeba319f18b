//! Builds the Dockerfile of the root folder with Docker and Podman; see `e2e/dockerfile.sh`.

use std::process::Command;

use anyhow::Result;

use crate::harness::case::{CaseContext, CaseTag, RELEASE_BUILD, TestCase, WHOLE_MACHINE};
use crate::machine::{Prerequisite, apt};
use crate::repository;

pub(crate) fn cases() -> Vec<TestCase> {
    let case = TestCase::standalone(CaseTag::Source, "source/dockerfile", WHOLE_MACHINE, run);
    let case = case.needs([Prerequisite::Root]);
    vec![case.needs_programs(&[apt::DEBOOTSTRAP, apt::MAVEN]).exclusive(RELEASE_BUILD)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    context.run(Command::new(repository().join("e2e/dockerfile.sh")).arg(&context.folder))
}
