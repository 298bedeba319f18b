//! Lost records, stale mounts, and writers that freeze or die. No record may be deleted, and no old password may return.

use std::fs;

use anyhow::Result;
use kraftlet::kafka::ConfigResource;

use crate::cases::declarations::declaring_cluster::{DAY, DeclaringCluster, MONTH, YEAR};
use crate::cases::declarations::users::{delete_by_hand, set_by_hand};
use crate::cluster::settings::SmallLayout;
use crate::harness::case::CaseContext;
use crate::wait;

const FIRST: &str = "demo-0";
const USERS: [(&str, &str); 3] = [("ann", "a3"), ("bob", "b1"), ("eve", "e1")];

const FREQUENT_SNAPSHOTS: &str = "    metadata.log.max.record.bytes.between.snapshots: 4096\n";

pub(super) fn run(context: &CaseContext<'_>, release: &str) -> Result<()> {
    let declaring = &mut DeclaringCluster::new(context, release, SmallLayout::Combined(3), FREQUENT_SNAPSHOTS)?;
    declaring.cluster.bring_up()?;
    declaring.cluster.start_sidecars()?;
    declaring.commit(&orders(DAY, "prices"), 1)?;
    declaring.change_secret(&[("ann", "a1")], 1)?;
    stale_writer_waits(declaring)?;
    frozen_writer_returns(declaring)?;
    killed_writer_is_continued(declaring)?;
    broker_that_is_down_blocks_nothing(declaring)?;
    records_are_lost(declaring)?;
    all_pods_restart(declaring)
}

fn orders(retention: &str, name: &str) -> String {
    format!("{{name: {name}, config: {{retention.ms: {retention}}}}}")
}

/// The stale settings would cut a retention that an agent has set.
fn stale_writer_waits(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    declaring.create_with_old_record("orders")?;
    declaring.cluster.node_mut(FIRST)?.sidecar.stop()?;
    declaring.write_topics(&orders(DAY, "orders"))?;
    let stale = declaring.cluster.folder.join("stale.yaml");
    fs::copy(declaring.cluster.settings_file(), &stale)?;

    declaring.commit(&orders(YEAR, "orders"), 1)?;
    declaring.mount(&["demo-1", "demo-2"].map(str::to_owned), &[("ann", "a2")])?;
    declaring
        .context
        .eventually("two brokers apply a password", || wait::holds(declaring.logs_in("ann", "a2")?, String::new))?;

    declaring.cluster.start_sidecar_with(FIRST, &stale)?;
    expect_waiting(declaring, "have a different value")?;
    for pod in ["demo-1", "demo-2"] {
        declaring.cluster.node_mut(pod)?.sidecar.stop()?;
    }
    expect_waiting(declaring, "only 1 of 3 brokers")?;
    declaring.verify_logins(&[("ann", "a2", true), ("ann", "a1", false)])?;
    declaring.verify_record("orders", true)?;

    declaring.cluster.node_mut(FIRST)?.sidecar.stop()?;
    declaring.cluster.start_sidecars()
}

fn expect_waiting(declaring: &DeclaringCluster<'_>, want: &str) -> Result<()> {
    for subject in ["topics", "scramUsersFolder"] {
        declaring
            .expect_report(subject, |report| report["obstacle"].as_str().is_some_and(|text| text.contains(want)))?;
    }
    Ok(())
}

/// The second agent writes while the first, which has begun its round, is frozen.
fn frozen_writer_returns(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    declaring.change_secret(&[("ann", "a2")], 1)?;
    let revision = declaring.write_topics(&orders(MONTH, "orders"))?;
    await_first_agent(declaring, &revision)?;
    declaring.cluster.node(FIRST)?.sidecar.suspend()?;

    declaring.commit(&orders(YEAR, "orders"), 1)?;
    declaring.change_secret(&USERS, 3)?;
    declaring.cluster.node(FIRST)?.sidecar.resume()?;
    declaring.commit(&orders(YEAR, "orders"), 1)?;
    declaring.change_secret(&USERS, 3)?;
    declaring.verify_config("orders", "retention.ms", YEAR)?;
    declaring.verify_logins(&[("ann", "a3", true), ("ann", "a2", false)])
}

fn killed_writer_is_continued(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    for days in [400_u64, 500, 600] {
        let entry = orders(&(days * 86_400_000).to_string(), "orders");
        let revision = declaring.write_topics(&entry)?;
        await_first_agent(declaring, &revision)?;
        declaring.cluster.node_mut(FIRST)?.sidecar.kill()?;
        declaring.cluster.start_sidecar(FIRST)?;
        declaring.expect_report("topics", |report| report["revision"] == revision && report["applied"] == 2)?;
    }
    Ok(())
}

/// Its new agent cannot get the key for the revision of its users.
fn broker_that_is_down_blocks_nothing(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    declaring.cluster.stop_pod("demo-2")?;
    declaring.cluster.start_sidecar("demo-2")?;
    let agent = declaring.cluster.node("demo-2")?.agent()?;
    wait::until("its agent votes", || agent.check_response_contains("/v1/status", "scramUsersFolder"))?;

    declaring.change_secret(&USERS, 3)?;
    declaring.cluster.start_kafka("demo-2")?;
    declaring.cluster.wait_for_all_brokers()
}

fn await_first_agent(declaring: &DeclaringCluster<'_>, revision: &serde_json::Value) -> Result<()> {
    let agent = declaring.cluster.node(FIRST)?.agent()?;
    wait::until("the first agent has the commit", || {
        wait::holds(agent.status()?["declarations"]["topics"]["revision"] == *revision, String::new)
    })
}

fn records_are_lost(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    declaring.change_secret(&USERS, 3)?;
    declaring.tools(&(set_by_hand("ann", "by-hand") + &delete_by_hand("bob")))?;
    declaring.query(async |kafka| {
        kafka.alter_config(ConfigResource::ClientMetrics("kraftlet-v1-orders"), "metrics", None).await?;
        let logins = kafka.scram_logins().await?;
        kafka
            .alter_scram_logins(
                &Vec::from_iter(logins.into_keys().filter(|(user, _)| user.starts_with("kraftlet:"))),
                &[],
            )
            .await
    })?;

    let differences = declaring.commit(&orders(DAY, "orders"), 0)?;
    declaring.expect_difference(&differences, "retention.ms from 600d to 1d")?;
    declaring.change_secret(&USERS, 1)?;
    verify_nothing_is_undone(declaring)
}

/// The agents then find the key for the records in a snapshot.
fn all_pods_restart(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    for pod in declaring.cluster.pods() {
        declaring.cluster.node_mut(&pod)?.sidecar.kill()?;
        declaring.cluster.node_mut(&pod)?.kafka.kill()?;
    }
    for pod in declaring.cluster.pods() {
        declaring.cluster.start_pod(&pod)?;
    }
    declaring.cluster.wait_for_all_brokers()?;

    declaring.commit(&orders(DAY, "orders"), 0)?;
    declaring.change_secret(&USERS, 1)?;
    verify_nothing_is_undone(declaring)
}

fn verify_nothing_is_undone(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    declaring.verify_logins(&[
        ("ann", "by-hand", true),
        ("ann", "a3", false),
        ("bob", "b1", false),
        ("eve", "e1", true),
    ])?;
    declaring.verify_record("orders", true)
}
