//! Commits with a known result: those that once broke a rule, and a negative control for each rule.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::cases::kubernetes::from_git::DeliveryTool;
use crate::cases::kubernetes::random_commits::agents::AgentStandIn;
use crate::cases::kubernetes::random_commits::commit::{Commit, ValueChange};
use crate::cases::kubernetes::random_commits::history::{
    CommitHistory, CommitOutcome, EFFECT_RULE, REVERT_RULE, SERVING_RULE,
};
use crate::cases::kubernetes::random_commits::release::ChartRelease;
use crate::kubernetes::kafka::KafkaPods;
use crate::kubernetes::stand_ins::read_yaml;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct KnownCommit {
    name: String,
    set: BTreeMap<String, Value>,
    refusal: Option<String>,
    /// The commit is reverted after an interruption at this resource.
    given_up_at: Option<String>,
}

/// A fault in a copy of the chart, and a commit that must show it.
struct NegativeControl {
    rule: &'static str,
    tool: DeliveryTool,
    /// A template, a text in it, and its replacement.
    faults: &'static [(&'static str, &'static str, &'static str)],
    change: (&'static str, &'static str),
}

const CONTROLS: [NegativeControl; 3] = [
    NegativeControl {
        rule: SERVING_RULE,
        tool: DeliveryTool::Argo,
        faults: &[("_helpers.tpl", "\"PruneLast=true\"", "\"\""), ("settings.yaml", "atoi) 1", "atoi) 0")],
        change: ("/pools/0/name", "other"),
    },
    NegativeControl {
        rule: EFFECT_RULE,
        tool: DeliveryTool::Flux,
        faults: &[("statefulsets.yaml", "with .priorityClassName", "with false")],
        change: ("/priorityClassName", "commits"),
    },
    NegativeControl {
        rule: REVERT_RULE,
        tool: DeliveryTool::Helm,
        faults: &[("settings-check.yaml", "if .Release.IsUpgrade", "if false")],
        change: ("/pools/0/name", "other"),
    },
];

pub(super) fn regressions(kafka: &mut KafkaPods<'_>, agents: &AgentStandIn, tool: DeliveryTool) -> Result<()> {
    let context = kafka.context;
    let known: Vec<KnownCommit> = serde_json::from_value(read_yaml("e2e/kubernetes/random-commits/regressions.yaml")?)?;
    let mut history = CommitHistory::install(ChartRelease::new(kafka, agents, tool, &["external"])?)?;
    for KnownCommit { name, set, refusal, given_up_at } in known {
        let changes = set.into_iter().map(|(pointer, value)| ValueChange { pointer, value }).collect();
        let commit =
            Commit { changes, is_revert: false, is_given_up: given_up_at.is_some(), interrupted_at: given_up_at };
        history.release.git.force_next_attempt();
        let (outcome, messages) = history.commit(&commit).with_context(|| format!("{tool:?}, {name}"))?;
        let is_right = match &refusal {
            Some(text) => outcome != CommitOutcome::Applied && messages.contains(text),
            None => outcome == CommitOutcome::Applied,
        };
        context.verify_observed(
            &format!("with {tool:?}, the refusal of {name} is {refusal:?}"),
            is_right,
            &messages,
        )?;
    }
    history.release.uninstall()
}

pub(super) fn negative_controls(kafka: &mut KafkaPods<'_>, agents: &AgentStandIn) -> Result<()> {
    let context = kafka.context;
    for NegativeControl { rule, tool, faults, change: (pointer, value) } in CONTROLS {
        let release = ChartRelease::new(kafka, agents, tool, &[])?;
        for (template, from, to) in faults {
            release.git.edit_template(template, from, to)?;
        }
        let mut history = CommitHistory::install(release)?;
        let changes = vec![ValueChange { pointer: pointer.to_owned(), value: json!(value) }];
        let error = history.commit(&Commit { changes, ..Commit::default() }).err();
        let found = error.map(|error| format!("{error:#}")).unwrap_or_default();
        context.verify_observed(&format!("with a faulty chart, {rule}"), found.starts_with(rule), &found)?;
        history.release.abandon()?;
    }
    Ok(())
}
