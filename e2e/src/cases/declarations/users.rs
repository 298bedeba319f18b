//! The life of SCRAM users that follow a folder, beside logins that a person manages.

use std::fs;

use anyhow::{Context, Result};

use crate::cases::declarations::declaring_cluster::DeclaringCluster;
use crate::cases::declarations::topics::verify_no_names;
use crate::wait;

const ODD: &str = r#"a"b'c\n d;%s ü\"#;

pub(super) fn set_by_hand(user: &str, password: &str) -> String {
    format!("kafka configs --alter --user {user} --add-config 'SCRAM-SHA-512=[password={password}]'\n")
}

pub(super) fn delete_by_hand(user: &str) -> String {
    format!("kafka configs --alter --user {user} --delete-config SCRAM-SHA-512\n")
}

pub(super) fn run(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    let is_missing =
        |report: &serde_json::Value| report["obstacle"].as_str().is_some_and(|text| text.contains("empty or missing"));
    declaring.expect_report("scramUsersFolder", is_missing)?;
    declaring.tools(&[set_by_hand("same", "s1"), set_by_hand("other", "newer"), set_by_hand("tool", "t1")].concat())?;

    let differences =
        declaring.change_secret(&[("same", "s1\n"), ("other", "older"), ("ann", ODD), ("bob", "b1")], 3)?;
    declaring.expect_difference(&differences, "User:other of scramUsersFolder: its password was set manually")?;
    declaring.verify_logins(&[
        ("same", "s1", true),
        ("other", "newer", true),
        ("ann", ODD, true),
        ("bob", "b1", true),
    ])?;

    let differences = declaring.change_secret(&[("same", ""), ("other", "o2"), ("ann", "a2"), ("bob", "${BOB}")], 2)?;
    declaring.expect_difference(&differences, "User:bob of scramUsersFolder: its key contains a placeholder")?;
    declaring.verify_logins(&[
        ("same", "s1", false),
        ("other", "o2", true),
        ("other", "newer", false),
        ("tool", "t1", true),
    ])?;
    declaring.verify_logins(&[
        ("ann", "a2", true),
        ("ann", ODD, false),
        ("bob", "b1", true),
        ("bob", "${BOB}", false),
    ])?;

    declaring.tools(&(set_by_hand("ann", "by-hand") + &delete_by_hand("bob")))?;
    let differences = declaring.change_secret(&[("ann", "a2"), ("bob", "b1")], 0)?;
    declaring.expect_difference(
        &differences,
        "User:bob of scramUsersFolder: its SCRAM-SHA-512 credentials were deleted manually",
    )?;
    verify_no_names(declaring, &differences, &["ann", "bob"])?;
    declaring.verify_logins(&[("ann", "by-hand", true), ("bob", "b1", false), ("other", "o2", false)])?;

    remove_logins_set_by_hand(declaring)?;
    remove_most_users(declaring)?;

    declaring.change_secret(&[("ann", "a3"), ("bob", "b2")], 2)?;
    fs::remove_file(declaring.cluster.first_broker()?.folder.join("users"))?;
    declaring.expect_report("scramUsersFolder", is_missing)?;

    declaring.cluster.edit_settings(|text| text.replace("\nscramUsersFolder:", "\n# scramUsersFolder:"))?;
    let abandoned = expect_condition(declaring, "3 principals (ann, bob, marker) can still log in")?;
    declaring.run_cure(&abandoned, "was removed from the settings")?;
    expect_no_condition(declaring, "can still log in")?;
    declaring.verify_logins(&[("ann", "a3", true), ("bob", "b2", true), ("tool", "t1", true)])
}

fn remove_logins_set_by_hand(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    declaring.tools(&set_by_hand("unlisted", "u1"))?;
    let differences = declaring.change_secret(&[("unlisted", ""), ("bob", "b1")], 0)?;
    verify_no_names(declaring, &differences, &["ann"])?;
    declaring.verify_logins(&[("unlisted", "u1", false), ("ann", "by-hand", true)])?;

    declaring
        .run_cure(&differences, "User:ann of scramUsersFolder: its key was removed, but the user can still log in")?;
    let differences = declaring.change_secret(&[], 0)?;
    declaring.context.verify_observed("the report has ended", !differences.contains("User:ann"), differences)?;
    declaring.verify_logins(&[("ann", "by-hand", true)])?;

    declaring.change_secret(&[("ann", "\n")], 0)?;
    declaring.verify_logins(&[("ann", "by-hand", false)])
}

fn remove_most_users(declaring: &mut DeclaringCluster<'_>) -> Result<()> {
    declaring.change_secret(&[("x", "x1"), ("y", "y1"), ("z", "z1")], 3)?;
    let others = [("p", "p1"), ("q", "q1"), ("r", "r1")];
    declaring.change_secret(&[&others[..], &[("x", ""), ("y", "")]].concat(), 3)?;
    let differences = declaring.change_secret(&[&others[..], &[("x", "")]].concat(), 3)?;
    let held_back = declaring.expect_difference(&differences, "the deletion of 3 principals (x, y, z) is held back")?;
    declaring.verify_logins(&[("x", "x1", true), ("y", "y1", true), ("z", "z1", true)])?;

    let confirmation = held_back.split(' ').find(|word| word.starts_with("kraftlet-")).context("no key is printed")?;
    declaring.change_secret(&[&others[..], &[(confirmation, "")]].concat(), 3)?;
    declaring.verify_logins(&[("x", "x1", false), ("y", "y1", false), ("z", "z1", false), ("p", "p1", true)])?;
    declaring.change_secret(&others[..1], 1).map(drop)
}

fn messages(declaring: &DeclaringCluster<'_>) -> Result<String> {
    let status = declaring.cluster.first_broker()?.agent()?.status()?;
    let conditions = status["conditions"].as_array().into_iter().flatten();
    Ok(Vec::from_iter(conditions.filter_map(|condition| condition["message"].as_str())).join("\n"))
}

fn expect_condition(declaring: &DeclaringCluster<'_>, want: &str) -> Result<String> {
    wait::until(want, || {
        messages(declaring).and_then(|all| wait::holds(all.contains(want), || all.clone()).map(|()| all))
    })
}

fn expect_no_condition(declaring: &DeclaringCluster<'_>, text: &str) -> Result<()> {
    declaring.context.eventually(&format!("no condition has {text:?}"), || {
        let all = messages(declaring)?;
        wait::holds(!all.contains(text), || all)
    })
}
