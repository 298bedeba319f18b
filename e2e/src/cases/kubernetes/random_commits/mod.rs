//! Random commits to the values of the Kafka chart. Helm, Flux's `ssa` and Argo CD's engine apply them to a real API
//! server with the real webhook. No Kafka runs: the pods are never scheduled, and a stand-in reports their drains.
//!
//! The checker reads only the objects and the tools' output. Its rules:
//!
//! 1. While a node runs and is needed, its StatefulSet, its Services and its open ports remain (`serving_rule`).
//! 2. Each changed key takes effect, or is named in a warning or a refusal (`effect_rule`).
//! 3. After the revert of a refused commit, the objects are as before (`history`).
//! 4. After `helm rollback`, the next upgrade works. After a refused one, one command restores the objects (`history`).
//! 5. `kraftlet diff` gives the refusals of the webhook, apart from those that need a cluster (`diff_rule`).
//!
//! `life` adds the steps that are no commits, with rules of their own.

mod keys;
mod commit;
mod generator;
mod objects;
mod serving_rule;
mod effect_rule;
mod agents;
mod release;
mod diff_rule;
mod history;
mod known_commits;
mod known_rollbacks;
mod life;

use std::collections::BTreeMap;
use std::env;
use std::time::Instant;

use anyhow::{Context, Result};

use crate::cases::kubernetes::from_git::DeliveryTool;
use crate::cases::kubernetes::random_commits::agents::AgentStandIn;
use crate::cases::kubernetes::random_commits::generator::CommitGenerator;
use crate::cases::kubernetes::random_commits::history::{CommitHistory, CommitOutcome};
use crate::cases::kubernetes::random_commits::release::ChartRelease;
use crate::kubernetes::kafka::KafkaPods;
use crate::wait;

const SEED_VARIABLE: &str = "KRAFTLET_COMMIT_SEED";

const TOOLS: [DeliveryTool; 3] = [DeliveryTool::Helm, DeliveryTool::Flux, DeliveryTool::Argo];

/// The examples with which the releases begin, in turn. Their number has no common divisor with that of the tools.
const STARTS: [&[&str]; 7] = [
    &["dedicated", "external"],
    &["gateway", "metrics"],
    &["dedicated", "load-balancers"],
    &[],
    &["external", "two-disks"],
    &["dedicated", "metrics"],
    &["laptop", "load-balancers"],
];

const SETUP: &str = include_str!("../../../../kubernetes/random-commits/setup.yaml");

pub(super) fn one_seed(kafka: &mut KafkaPods<'_>) -> Result<()> {
    with_setup(kafka, |kafka, agents| {
        known_commits::negative_controls(kafka, agents)?;
        for tool in TOOLS {
            known_commits::regressions(kafka, agents, tool)?;
        }
        run(kafka, agents, &TOOLS, 1, 36, 12)
    })
}

pub(super) fn all_keys(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let commits = kafka.context.testbed.size(168, 504);
    with_setup(kafka, |kafka, agents| run(kafka, agents, &TOOLS, seed()?, commits, 24))
}

pub(super) fn rollbacks(kafka: &mut KafkaPods<'_>) -> Result<()> {
    with_setup(kafka, |kafka, agents| {
        known_rollbacks::run(kafka, agents)?;
        run(kafka, agents, &[DeliveryTool::Helm], 1, 24, 12)
    })
}

pub(super) fn known_lives(kafka: &mut KafkaPods<'_>) -> Result<()> {
    with_setup(kafka, life::run_known)
}

pub(super) fn random_lives(kafka: &mut KafkaPods<'_>) -> Result<()> {
    let releases = kafka.context.testbed.size(4, 12);
    with_setup(kafka, |kafka, agents| life::run(kafka, agents, seed()?, releases))
}

/// Until a cluster has formed, the webhook looks for its agents at the review of each pod.
pub(super) fn hundred_brokers(kafka: &mut KafkaPods<'_>) -> Result<()> {
    with_setup(kafka, |kafka, agents| {
        let mut release = ChartRelease::new(kafka, agents, DeliveryTool::Helm, &["dedicated"])?;
        let kafka = release.kafka;
        kafka.kubectl(&["delete", "configmap", "kraftlet-state"])?;
        release.git.values["pools"][1]["replicas"] = 100.into();

        let begun = Instant::now();
        release.apply()?;
        kafka.context.eventually("a new cluster of 100 brokers has all its pods", || {
            let count = kafka.kubectl(&["get", "pods", "--no-headers"])?.lines().count();
            wait::holds(count == 103, || count.to_string())
        })?;

        let failures = kafka.kubectl(&["get", "events", "--no-headers", "--field-selector=reason=FailedCreate"])?;
        kafka.context.note(&failures);
        kafka.context.report(&format!(
            "103 pods after {:.0?}, {} Events of failed creations\n",
            begun.elapsed(),
            failures.lines().count()
        ));
        Ok(())
    })
}

fn seed() -> Result<u64> {
    env::var(SEED_VARIABLE).map_or(Ok(fastrand::u64(..1_000_000)), |text| text.parse()).context(SEED_VARIABLE)
}

fn with_setup(
    kafka: &mut KafkaPods<'_>,
    body: impl FnOnce(&mut KafkaPods<'_>, &AgentStandIn) -> Result<()>,
) -> Result<()> {
    kafka.apply(SETUP)?;
    kafka.kubectl(&["wait", "--for=condition=Established", "customresourcedefinitions", "--all"])?;
    let agents = AgentStandIn::start(kafka)?;
    body(kafka, &agents)
}

/// A commit that breaks a rule ends its release, and the next one begins.
fn run(
    kafka: &mut KafkaPods<'_>,
    agents: &AgentStandIn,
    tools: &[DeliveryTool],
    seed: u64,
    commits: usize,
    per_release: usize,
) -> Result<()> {
    let context = kafka.context;
    let mut generator = CommitGenerator::new(seed)?;
    let mut rollbacks = fastrand::Rng::with_seed(seed);
    let mut outcomes = BTreeMap::new();
    let mut violations = Vec::new();
    let mut numbers = 0..commits;
    'releases: for (release, (tool, examples)) in
        tools.iter().copied().cycle().zip(STARTS.into_iter().cycle()).enumerate()
    {
        if numbers.is_empty() {
            break;
        }
        let mut history = CommitHistory::install(ChartRelease::new(kafka, agents, tool, examples)?)?;
        if release % 2 == 0 {
            history.give_past()?;
        }

        for number in numbers.by_ref().take(per_release) {
            let commit = generator.commit(&history.release.git.values, &history.former_values);
            let mut result = history.commit(&commit).map(|(outcome, _)| outcome);
            if let Ok(outcome) = result
                && outcome != CommitOutcome::HalfRolledOut
                && tool == DeliveryTool::Helm
                && rollbacks.u8(..4) == 0
            {
                *outcomes.entry(outcome).or_insert(0) += 1;
                result = history.random_rollback(&mut rollbacks);
            }
            match &result {
                Ok(outcome) => *outcomes.entry(*outcome).or_insert(0) += 1,
                Err(error) => {
                    let violation = format!("commit {number} with {tool:?} after {examples:?} ({commit}): {error:#}");
                    context.note(format_args!("VIOLATION {violation}\nvalues: {}", history.release.git.values));
                    violations.push(violation);
                }
            }
            if matches!(result, Err(_) | Ok(CommitOutcome::HalfRolledOut)) {
                history.release.abandon()?;
                continue 'releases;
            }
        }
        history.release.uninstall()?;
    }
    let keys = generator.catalogue.keys.len();
    context.report(&format!(
        "seed {seed}: {commits} commits, {} of {keys} keys, {outcomes:?}\n",
        generator.drawn.min(keys)
    ));
    let claim = format!("no commit breaks a rule ({SEED_VARIABLE}={seed})");
    context.verify_observed(&claim, violations.is_empty(), violations.join("\n"))
}
