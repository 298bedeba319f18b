//! Checks with Kafka's own `ScramDelta` that the permanent login prevents the loss of logins.

use std::process::Command;

use anyhow::Result;
use kraftlet::operations::declarations::PERMANENT_USER;

use crate::harness::case::CaseContext;
use crate::process::output_of;
use crate::repository;
use crate::testbed::release;

pub(super) fn run(context: &CaseContext<'_>, release: &str) -> Result<()> {
    let jars = release::jars(&context.testbed.cache, release, &context.folder)?;
    let losses_with = |permanent_user: &str| -> Result<u32> {
        let mut java = Command::new("java");
        java.args(["-XX:+UseSerialGC", "-cp", &format!("{}/*", jars.display())]);
        java.arg(repository().join("e2e/java/src/ScramOrder.java")).arg(permanent_user);
        Ok(output_of(&mut java)?.trim().parse()?)
    };

    let with_other_name = losses_with("kraftlet:v1:keep")?;
    context.verify_observed("a login with another name does not protect", with_other_name > 0, with_other_name)?;
    let losses = losses_with(PERMANENT_USER)?;
    context.verify_observed("no login is lost", losses == 0, losses)
}
