//! The life of SCRAM users that follow a folder, beside logins that a person manages.

use std::fs;

use anyhow::Result;

use crate::cases::declarations::declaring_cluster::DeclaringCluster;
use crate::cases::declarations::topics::verify_no_names;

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
    declaring.expect_difference(&differences, "User:other of scramUsersFolder: its password was set by hand")?;
    declaring.verify_logins(&[
        ("same", "s1", true),
        ("other", "newer", true),
        ("ann", ODD, true),
        ("bob", "b1", true),
    ])?;

    let differences = declaring.change_secret(&[("same", ""), ("other", "o2"), ("ann", "a2"), ("bob", "${BOB}")], 2)?;
    declaring.expect_difference(&differences, "User:bob of scramUsersFolder: its key has a placeholder")?;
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
        "User:bob of scramUsersFolder: its login with SCRAM-SHA-512 was deleted by hand",
    )?;
    verify_no_names(declaring, &differences, &["ann", "bob"])?;
    declaring.verify_logins(&[("ann", "by-hand", true), ("bob", "b1", false), ("other", "o2", false)])?;

    declaring.change_secret(&[("ann", "a3"), ("bob", "b2")], 2)?;
    fs::remove_file(declaring.cluster.first_broker()?.folder.join("users"))?;
    declaring.expect_report("scramUsersFolder", is_missing)?;
    declaring.verify_logins(&[("ann", "a3", true), ("bob", "b2", true), ("tool", "t1", true)])
}
