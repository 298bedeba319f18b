//! The lag of groups as Kafka's tool prints it and as the agents export it, and the program that makes such groups.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::Result;
use regex::Regex;

use crate::cluster::TestCluster;
use crate::cluster::tools::run_tools;
use crate::harness::case::CaseContext;

/// By group and topic.
pub(super) type Lags = BTreeMap<(String, String), u64>;

pub(super) const SETTING: &str = "consumerLagMetrics: true\n";

pub(super) fn lagging_groups(context: &CaseContext<'_>, cluster: &TestCluster) -> Result<Command> {
    let classes = cluster.release.compile_program(&context.testbed.cache, "LaggingGroups")?;
    let mut java = cluster.release.program_in(&classes, "LaggingGroups");
    java.arg(cluster.client()?.properties);
    Ok(java)
}

/// `groups` are options of the tool. Their names must have no spaces.
pub(super) fn of_tool(context: &CaseContext<'_>, cluster: &TestCluster, groups: &str) -> Result<Lags> {
    let command = format!("_JAVA_OPTIONS=-Xmx1g kafka consumer-groups --describe --timeout 240000 {groups}");
    let printed = run_tools(context, cluster, &command)?;
    let mut lags = Lags::new();
    for row in Regex::new(r"(?m)^(\S+) +(\S+) +\d+ +\d+ +\d+ +(\d+) ")?.captures_iter(&printed) {
        let [group, topic, lag] = row.extract().1;
        *lags.entry((group.to_owned(), topic.to_owned())).or_default() += lag.parse::<u64>()?;
    }
    Ok(lags)
}

/// The series that the agents must export for the partitions of a group with members.
pub(super) fn partition_lines(context: &CaseContext<'_>, cluster: &TestCluster, group: &str) -> Result<Vec<String>> {
    let printed = run_tools(context, cluster, &format!("kafka consumer-groups --describe --group {group}"))?;
    let mut lines = Vec::new();
    for row in Regex::new(r"(?m)^\S+ +(\S+) +(\d+) +(\d+) +\d+ +(\d+) ")?.captures_iter(&printed) {
        let [topic, partition, offset, lag] = row.extract().1;
        let labels = format!(r#"{{consumergroup="{group}",topic="{topic}",partition="{partition}"}}"#);
        lines.push(format!("kafka_consumergroup_lag{labels} {lag}.0\n"));
        lines.push(format!("kafka_consumergroup_current_offset{labels} {offset}.0\n"));
    }
    Ok(lines)
}

/// Adds the values of a series that several agents export, so that such a series is not equal to Kafka's. The names of
/// the groups stay escaped.
pub(super) fn of_metrics(metrics: &str) -> Result<Lags> {
    let sample = Regex::new(r#"(?m)^kafka_consumergroup_lag_sum\{consumergroup="(.*)",topic="(.*)"\} (\d+)\.0$"#)?;
    let mut lags = Lags::new();
    for found in sample.captures_iter(metrics) {
        let [group, topic, lag] = found.extract().1;
        *lags.entry((group.to_owned(), topic.to_owned())).or_default() += lag.parse::<u64>()?;
    }
    Ok(lags)
}

/// The sum of the samples of a metric without labels.
pub(super) fn total(metrics: &str, name: &str) -> f64 {
    metrics.lines().filter_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok()).sum()
}
