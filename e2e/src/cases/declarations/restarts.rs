//! SCRAM logins outlast restarts, and a cluster that has lost some is repaired. Kafka has its default snapshots.

use std::fs;

use anyhow::{Context, Result};

use crate::cases::declarations::damage::{TOOL, VISITED_FIRST, complete_loss, crash, prepare_loss};
use crate::cases::declarations::declaring_cluster::DeclaringCluster;
use crate::cases::declarations::users::set_by_hand;
use crate::cases::sasl::login::SaslConnection;
use crate::cluster::settings::SmallLayout;
use crate::cluster::snapshots::write_until_snapshots;
use crate::harness::case::CaseContext;
use crate::manual::code_blocks;
use crate::testbed::earlier_release::EarlierRelease;
use crate::{repository, wait};

const DAMAGED: &str = "demo-2";
const USERS: [(&str, &str); 2] = [("ann", "a3"), ("bob", "b1")];

pub(super) fn logins_survive(context: &CaseContext<'_>, release: &str) -> Result<()> {
    let declaring = &mut DeclaringCluster::start(context, release, SmallLayout::Combined(3))?;
    change_and_remove(declaring)?;
    for pod in declaring.cluster.pods() {
        declaring.cluster.restart_pod(&pod)?;
        for (user, password) in USERS.into_iter().chain([TOOL]) {
            context.verify(&format!("{user} logs in at {pod}"), logs_in_at(declaring, &pod, user, password)?)?;
        }
        context.verify("the removed user stays out", !logs_in_at(declaring, &pod, VISITED_FIRST, "any")?)?;
    }
    Ok(())
}

pub(super) fn upgrade_repairs_damage(context: &CaseContext<'_>) -> Result<()> {
    let earlier = EarlierRelease::build(&context.testbed.cache, "228caaeb", &context.folder.join("build.log"))?;
    let declaring = &mut DeclaringCluster::new(context, "4.4.0", SmallLayout::Combined(3), "")?;
    let present = std::mem::replace(&mut declaring.cluster.programs.kraftlet, earlier.kraftlet);
    declaring.cluster.bring_up()?;
    declaring.cluster.start_sidecars()?;
    change_and_remove(declaring)?;
    complete_loss(&mut declaring.cluster, &[DAMAGED])?;
    context.verify("0.10.0 has lost a login", !logs_in_at(declaring, DAMAGED, "ann", "a3")?)?;

    follow_changelog(declaring)?;
    declaring.cluster.programs.kraftlet = present;
    for pod in declaring.cluster.pods().iter().rev() {
        declaring.cluster.restart_pod(pod)?;
    }
    expect_logins(declaring, &USERS)?;
    expect_lost(declaring, DAMAGED, Some("1 principal (tool)"))?;

    declaring.change_secret(&[("ann", "a4")], 1)?;
    declaring.tools(&set_by_hand(TOOL.0, TOOL.1))?;
    expect_logins(declaring, &[("ann", "a4"), TOOL])?;
    expect_lost(declaring, DAMAGED, None)?;
    declaring.cluster.restart_pod(DAMAGED)?;
    expect_logins(declaring, &[("ann", "a4"), TOOL])?;
    context.verify("the removed user stays out", !logs_in_at(declaring, DAMAGED, "bob", "b1")?)
}

/// The agents start only after the damage, because they would prevent it.
pub(super) fn damaged_controllers(context: &CaseContext<'_>) -> Result<()> {
    let majority = ["demo-1", DAMAGED];
    let declaring = &mut DeclaringCluster::new(context, "4.4.0", SmallLayout::Dedicated(3), "")?;
    declaring.cluster.bring_up()?;
    prepare_loss(context, &declaring.cluster)?;
    declaring.tools(&set_by_hand("leaver", "by-hand"))?;
    complete_loss(&mut declaring.cluster, &majority)?;
    declaring.cluster.start_sidecars()?;
    expect_lost(declaring, DAMAGED, Some("2 principals (leaver, tool)"))?;

    declaring.change_secret(&[("leaver", "")], 0)?;
    context
        .eventually("the login is deleted", || wait::holds(!declaring.logs_in("leaver", "by-hand")?, String::new))?;
    expect_lost(declaring, DAMAGED, Some("1 principal (tool)"))?;
    context.verify_that("an agent's deletion crashes no node", declaring.cluster.check_processes_running())?;

    crash(context, &mut declaring.cluster, &majority)?;
    for pod in majority {
        declaring.cluster.node_mut(pod)?.sidecar.stop()?;
        declaring.cluster.start_pod(pod)?;
    }
    declaring.change_secret(&USERS, 2)?;
    declaring.cluster.client()?.wait_caught_up(&[0, 1, 2])?;
    context.verify_that("new pods run again", declaring.cluster.check_processes_running())?;
    declaring.verify_logins(&[(TOOL.0, TOOL.1, false)])
}

fn change_and_remove(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    declaring.change_secret(&[(VISITED_FIRST, "any")], 1)?;
    declaring.tools(&set_by_hand(TOOL.0, TOOL.1))?;
    declaring.change_secret(&[(VISITED_FIRST, "any"), ("ann", "a1"), ("bob", "b1")], 3)?;
    declaring.change_secret(&[("ann", "a2"), ("bob", "b1")], 2)?;
    declaring.change_secret(&USERS, 2).map(drop)
}

/// Runs the steps of the changelog that need no Secret. A function stands in for kubectl.
fn follow_changelog(declaring: &DeclaringCluster<'_>) -> Result<()> {
    let changelog = fs::read_to_string(repository().join("CHANGELOG.md"))?;
    let blocks = code_blocks(&changelog);
    let run = |index: usize| {
        let kubectl = format!(
            r#"kubectl() {{
                if [ "$1" = get ]; then echo {pods}; return; fi
                while [ "$1" != -- ]; do case $1 in demo-*) pod=$1;; esac; shift; done
                sh -ec "$(sed "s|/run/kraftlet/||; s|/var/lib/kafka/data/log|{folder}/pods/$pod/data|" <<< "$4")"
            }}"#,
            pods = declaring.cluster.pods().join(" "),
            folder = declaring.cluster.folder.display(),
        );
        declaring.tools(&format!("{kubectl}\n{}", blocks.get(index).context("the changelog lacks a block")?.code))
    };

    run(1)?;
    let waiting = run(2)?;
    declaring.context.verify_observed("no node is protected yet", waiting.matches("wait").count() == 3, waiting)?;
    write_until_snapshots(&declaring.cluster)?;
    let output = run(2)?;
    declaring.context.verify_observed("all nodes are protected", output.matches("protected").count() == 3, output)?;

    let lists = run(3)?;
    let lacks_users = |pod: &str| lists.lines().any(|line| line.starts_with(pod) && !line.contains(TOOL.0));
    declaring.context.verify_observed(
        "the check shows the damage",
        lacks_users(DAMAGED) && !lacks_users("demo-0"),
        &lists,
    )
}

fn expect_logins(declaring: &DeclaringCluster<'_>, logins: &[(&str, &str)]) -> Result<()> {
    for pod in declaring.cluster.brokers()? {
        for (user, password) in logins {
            declaring.context.eventually(&format!("{user} logs in at {pod}"), || {
                wait::holds(logs_in_at(declaring, &pod, user, password)?, String::new)
            })?;
        }
    }
    declaring.cluster.check_processes_running()
}

fn expect_lost(declaring: &DeclaringCluster<'_>, pod: &str, want: Option<&str>) -> Result<()> {
    declaring.context.eventually(&format!("{pod} reports as lost: {want:?}"), || {
        let conditions = declaring.cluster.node(pod)?.agent()?.status()?["conditions"].to_string();
        let lost = conditions
            .split_once("has lost the SCRAM credentials of ")
            .and_then(|(_, rest)| rest.split_once(" (KAFKA"));
        wait::holds(lost.map(|(users, _)| users) == want, || conditions.clone())
    })
}

fn logs_in_at(declaring: &DeclaringCluster<'_>, pod: &str, user: &str, password: &str) -> Result<bool> {
    SaslConnection::open(declaring.cluster.node(pod)?, 9095)?.scram(user, password)
}
