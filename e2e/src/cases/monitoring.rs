//! Checks with promtool: the alert rules and their tests, the example configuration of Prometheus, the values of
//! the dashboards' panels, and the alerts in twelve simulated years.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::dashboards::panel_rules;
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::machine::apt::PROMTOOL;
use crate::manual::code_blocks;
use crate::process::{output_of, run_command};
use crate::recorded_metrics::promtool;
use crate::repository;
use crate::testbed::programs::{cargo, target_folder};

pub(crate) fn cases() -> Vec<TestCase> {
    vec![
        TestCase::standalone(CaseTag::Source, "source/alerts-and-dashboard", 6, run).needs_programs(&[PROMTOOL]),
        TestCase::standalone(CaseTag::Source, "source/twelve-years", 6, twelve_years)
            .exclusive("cargo")
            .needs_programs(&[PROMTOOL]),
    ]
}

fn run(context: &CaseContext<'_>) -> Result<()> {
    let promtool = promtool(context)?;
    let sources = repository().join("manifests/monitoring");
    let check = |arguments: &[&str], file: &Path| context.run(Command::new(&promtool).args(arguments).arg(file));
    check(&["check", "rules"], &sources.join("alerts.yaml"))?;
    check(&["test", "rules"], &sources.join("alerts.test.yaml"))?;
    check(&["test", "rules"], &write_guide_test(context)?)?;
    // Debian's build does not support Kubernetes service discovery, so that part of the file is replaced.
    let example = fs::read_to_string(sources.join("prometheus.yaml"))?;
    let lines = example.lines().map(|line| match line.split_once("kubernetes_sd_configs: ") {
        Some((indent, _)) => format!("{indent}static_configs: []\n"),
        None => format!("{line}\n"),
    });
    fs::write(context.folder.join("prometheus.yaml"), lines.collect::<String>())?;
    let alerts = fs::read_to_string(sources.join("alerts.yaml"))?;
    fs::write(context.folder.join("alerts.yaml"), &alerts)?;
    check(&["check", "config"], &context.folder.join("prometheus.yaml"))?;

    fs::write(context.folder.join("panels.yaml"), panel_rules("kafka")?)?;
    fs::write(context.folder.join("panels.test.yaml"), include_str!("../../panels.test.yaml"))?;
    check(&["test", "rules"], &context.folder.join("panels.test.yaml"))?;

    let rule = output_of(&mut Command::new(sources.join("prometheus-rule.sh")))?;
    let (_, spec) = rule.split_once("\nspec:\n").context("prometheus-rule.sh prints no spec")?;
    let unwrapped: String = spec.lines().map(|line| format!("{}\n", line.strip_prefix("  ").unwrap_or(line))).collect();
    context.verify("the PrometheusRule has the same rules", unwrapped == alerts)
}

/// Writes the rules that the monitoring guide shows, and returns the path of their test.
fn write_guide_test(context: &CaseContext<'_>) -> Result<PathBuf> {
    let guide = fs::read_to_string(repository().join("docs/how-to/monitoring.md"))?;
    let rules = code_blocks(&guide).into_iter().find(|block| block.is_marked("not values: rules for Prometheus"));
    fs::write(context.folder.join("kafka-alerts.yaml"), rules.context("the guide has no rules")?.code)?;

    let test = context.folder.join("kafka-alerts.test.yaml");
    fs::write(&test, include_str!("../../kafka-alerts.test.yaml"))?;
    Ok(test)
}

/// `tests/it/simulation/unattended` writes the metrics, and the alerts that are required and allowed on each day.
fn twelve_years(context: &CaseContext<'_>) -> Result<()> {
    let promtool = promtool(context)?;
    run_tests(context, "simulation::unattended::")?;
    let test = |name: &str| {
        let mut command = Command::new(&promtool);
        command.args(["test", "rules"]).arg(target_folder().join("tmp/unattended").join(name).join("test.yaml"));
        // Go collects its garbage less often, which saves a quarter of the time.
        command.env("GOGC", "400");
        command
    };
    context.run(&mut test("twelve-years"))?;
    for (control, fault) in
        [("no-ca-rule", "missed"), ("one-day-of-notice", "missed"), ("rule-for-any-anchor", "unfounded")]
    {
        let output = run_command(&mut test(control))?.output();
        context.verify(
            &format!("the control {control} has {fault} alerts"),
            output.contains(&format!("fault=\"{fault}\"")),
        )?;
    }
    Ok(())
}

/// Runs the tests of `tests/it` whose names contain `filter`. They write files to the target folder.
pub(crate) fn run_tests(context: &CaseContext<'_>, filter: &str) -> Result<()> {
    context.run(&mut cargo(&["test", "--workspace", "--test", "it", filter]))
}
