//! Runs each row of the manual's table of everyday commands on three brokers, and checks its effect.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use regex::Regex;

use crate::cluster::TestCluster;
use crate::cluster::settings::{LOCAL_CA, SmallLayout, small_cluster};
use crate::cluster::tools::run_tools;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::manual::read_page;
use crate::wait;

struct CommandTable<'a> {
    context: &'a CaseContext<'a>,
    cluster: TestCluster,
}

type RowCheck = fn(&CommandTable<'_>, &str) -> Result<()>;

const TABLE: &str = "how-to/topics-and-companions.md#Everyday commands";

/// In the order of the table. A check gets the command of its row.
const CHECKS: [(&str, RowCheck); 5] = [
    ("delete a topic", delete_topic),
    ("add partitions", add_partitions),
    ("show a group's lag", show_lag),
    ("reset offsets", reset_offsets),
    ("list who may produce", list_producers),
];

const SETTINGS: &str = r#"properties: {all: {offsets.topic.num.partitions: 1, group.initial.rebalance.delay.ms: 0}}
clients:
  allow:
  - {principal: "User:CN=literal", produce: [orders]}
  - {principal: "User:CN=prefix", produce: [ord*]}
  - {principal: "User:CN=all", produce: ["*"]}
  - {principal: "User:CN=reader", consume: [orders]}
  - {principal: "User:CN=other", produce: [payments]}
"#;

/// `orders` has the records 1 to 10, in one partition with one replica.
const TOPICS: &str = "kafka topics --create --topic payments
kafka topics --create --topic orders --replica-assignment 0
seq 10 | kafka console-producer --topic orders --sync";

const CONSUME_THREE: &str =
    "kafka console-consumer --topic orders --group shop --from-beginning --max-messages 3 --timeout-ms 120000";

pub(crate) fn cases() -> Vec<TestCase> {
    vec![TestCase::standalone(CaseTag::Kafka, "kafka/everyday-commands", 4, run)]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let page = read_page(TABLE)?;
    let row = Regex::new(r"(?m)^\| ([^|]+) \| `([^`]+)` \|")?;
    let (tasks, commands): (Vec<&str>, Vec<&str>) =
        row.captures_iter(&page).map(|found| found.extract::<2>().1.into()).unzip();
    context.verify_observed("each row has a check", tasks == CHECKS.map(|(task, _)| task), tasks.join(", "))?;

    let mut cluster = small_cluster(context, "4.4.0", SmallLayout::Combined(3), &format!("{LOCAL_CA}{SETTINGS}"))?;
    cluster.bring_up()?;
    cluster.start_sidecars()?;
    let table = CommandTable { context, cluster };
    table.run(TOPICS)?;

    for ((task, check), command) in CHECKS.into_iter().zip(commands) {
        check(&table, command).context(task)?;
    }
    Ok(())
}

fn delete_topic(table: &CommandTable<'_>, command: &str) -> Result<()> {
    table.expect_topics(&["orders", "payments"])?;
    table.run(command)?;
    table.expect_topics(&["orders"])
}

fn add_partitions(table: &CommandTable<'_>, command: &str) -> Result<()> {
    table.run(command)?;
    table.context.eventually("the topic has three partitions, each with one replica", || {
        let partitions = table.cluster.client()?.call(&["in-sync", "orders", "1", "5"])?;
        wait::holds(partitions.len() == 3, || format!("{partitions:?}"))
    })
}

fn show_lag(table: &CommandTable<'_>, command: &str) -> Result<()> {
    table.run(CONSUME_THREE)?;
    let printed = table.run(command)?;
    let row = Regex::new(r"(?s)LOG-END-OFFSET +LAG .*\nshop +orders +0 +3 +10 +7 ")?;
    table.context.verify_observed("after three of ten records, the lag is seven", row.is_match(&printed), &printed)
}

fn reset_offsets(table: &CommandTable<'_>, command: &str) -> Result<()> {
    table.run(&command.replace("--execute", "--dry-run"))?;
    let records = table.run(CONSUME_THREE)?;
    table.context.verify_observed("after a dry run, the group continues", records.trim() == "4\n5\n6", &records)?;

    table.run(command)?;
    let records = table.run(CONSUME_THREE)?;
    table.context.verify_observed("after the reset, it begins again", records.trim() == "1\n2\n3", &records)
}

fn list_producers(table: &CommandTable<'_>, command: &str) -> Result<()> {
    let writer = Regex::new(r"principal=User:CN=(\w+), host=\*, operation=WRITE, permissionType=ALLOW")?;
    let expect = |command: &str, want: &[&str]| {
        table.context.eventually(&format!("`{command}` lists the producers {want:?}"), || {
            let printed = table.run(command)?;
            let found = BTreeSet::from_iter(writer.captures_iter(&printed).map(|found| found.extract::<1>().1[0]));
            wait::holds(found.iter().eq(want), || printed.clone())
        })
    };

    expect(command, &["all", "literal", "prefix"])?;
    expect(&command.replace(" --resource-pattern-type match", ""), &["literal"])
}

impl CommandTable<'_> {
    /// The folder of the case stands in for the pod's `/tmp`.
    fn run(&self, commands: &str) -> Result<String> {
        let folder = format!("{}/", self.context.folder.display());
        let printed =
            run_tools(self.context, &self.cluster, &commands.replace("/run/kraftlet/", "").replace("/tmp/", &folder))?;
        self.context.note(format_args!("{commands}\n{printed}"));
        Ok(printed)
    }

    fn expect_topics(&self, want: &[&str]) -> Result<()> {
        self.context.eventually(&format!("the topics are {want:?}"), || {
            let topics = self.run("kafka topics --list --exclude-internal")?;
            wait::holds(topics.lines().eq(want.iter().copied()), || topics.clone())
        })
    }
}
