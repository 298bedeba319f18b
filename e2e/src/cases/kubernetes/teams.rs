//! Three teams with a values file each. What `kraftlet diff` predicts for a commit is what happens.

use std::fs;

use anyhow::{Result, bail};
use serde_json::{Value, json};

use crate::cases::kubernetes::from_git::expect_formed;
use crate::cases::kubernetes::page_reader::{PageReader, read_page};
use crate::kubernetes::kafka::KafkaPods;
use crate::manual::code_blocks;
use crate::wait;

const POD: &str = "events-0";
const TEAMS: [&str; 3] = ["billing", "search", "shop"];

pub(super) fn run(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let files =
        TEAMS.map(|name| json!({"teams": {name: {"topics": [topic(name)], "allow": [client(name)]}}}).to_string());
    kafka.install_chart(&["replicas: 1", &files[0], &files[1], &files[2]])?;
    expect_formed(kafka)?;
    let kafka = &*kafka;
    let reader = PageReader::new(kafka)?;
    let commit = |values: Value| -> Result<Value> {
        reader.run("helm get manifest events > before.yaml\n", "")?;
        kafka.upgrade_chart(&[&values.to_string()])?;
        reader.run("helm get manifest events | kraftlet diff before.yaml - -o json > diff.json\n", "")?;
        Ok(serde_json::from_slice::<Value>(&fs::read(reader.folder.join("diff.json"))?)?["clusters"][0].take())
    };
    let predicts = |diff: &Value, pointer: &str, want: Value| {
        kafka.context.verify_observed(
            &format!("diff has {want} at {pointer}"),
            diff.pointer(pointer) == Some(&want),
            diff,
        )
    };
    let expect_tool = |tool: &str, arguments: &str, part: &str, is_there: bool| {
        kafka.context.eventually(&format!("kafka {tool} prints {part}: {is_there}"), || {
            let printed = kafka.run_tool(POD, tool, arguments)?;
            wait::holds(printed.contains(part) == is_there, || printed)
        })
    };
    let uid = kafka.uid(POD)?;
    expect_tool("acls", "--list", "User:CN=search", true)?;

    let properties = json!({"properties": {"all": {"log.retention.hours": 720}}});
    let diff = commit(
        json!({"teams": {"shop": {"topics": [topic("shop"), topic("carts")]}, "search": false}, "settings": properties}),
    )?;
    predicts(&diff, "/topics/0/name", json!("carts"))?;
    predicts(&diff, "/topics/1/change", json!("noLongerManaged"))?;
    predicts(&diff, "/lockedOut", json!(["User:CN=search"]))?;
    predicts(&diff, "/properties/0/live", json!(true))?;
    predicts(&diff, "/pools", json!([]))?;
    expect_tool("topics", "--list", "billing\ncarts\nsearch\nshop", true)?;
    expect_tool("acls", "--list", "User:CN=search", false)?;
    expect_tool("configs", "--describe --all --topic carts", " retention.ms=2592000000", true)?;

    let acls = sorted_acls(kafka)?;
    let topics = ["shop", "carts", "billing"].map(topic);
    let clients = ["shop", "billing"].map(client);
    let settings = json!({"topics": topics, "clients": {"allow": clients}});
    let diff = commit(json!({"teams": {"billing": false, "shop": false}, "settings": settings}))?;
    predicts(&diff, "/topics", json!([]))?;
    predicts(&diff, "/permissions", json!([]))?;
    kafka.context.eventually("the agent has the settings without teams", || {
        reader.run("kubectl kraftlet status\n", "topics: 3 of 3 applied")
    })?;
    kafka.context.verify(
        "the move changes no ACL, and no pod has restarted",
        sorted_acls(kafka)? == acls && kafka.uid(POD)? == uid,
    )?;

    let diff = commit(json!({"settings": {"properties": {"all": {"num.io.threads": 4}}}}))?;
    predicts(&diff, "/properties/0/live", json!(false))?;
    predicts(&diff, "/pools/0/restart", json!("automatic"))?;
    kafka.expect_replaced(POD, &uid)?;
    check_before_merge(&reader)
}

/// The guide's steps for CI, with a commit that drops the file of a team.
fn check_before_merge(reader: &PageReader<'_>) -> Result<()> {
    fs::write(reader.folder.join("values.yaml"), json!({"teams": {"shop": {"allow": [client("shop")]}}}).to_string())?;
    let commit = "git -c user.name=test -c user.email=test@example.com commit -q -m deployed";
    reader.run(
        &format!(
            "git init -q; git add manifests values.yaml; {commit}; git update-ref refs/remotes/origin/main HEAD\n"
        ),
        "",
    )?;
    fs::write(reader.folder.join("values.yaml"), "{}")?;

    let guide = read_page("deploy-from-git.md#Check a commit before the merge")?;
    let [diff, second_review, ..] = &code_blocks(&guide)[..] else { bail!("the guide lacks its commands") };
    reader.run(diff.code, "Loses all access\nUser:CN=shop")?;
    reader.run(&format!("! ({})", second_review.code), "false")
}

fn topic(name: &str) -> Value {
    json!({"name": name})
}

fn client(name: &str) -> Value {
    json!({"principal": format!("User:CN={name}"), "produce": [name]})
}

fn sorted_acls(kafka: &KafkaPods<'_>) -> Result<Vec<String>> {
    let mut lines = Vec::from_iter(kafka.run_tool(POD, "acls", "--list")?.lines().map(str::to_owned));
    lines.sort();
    Ok(lines)
}
