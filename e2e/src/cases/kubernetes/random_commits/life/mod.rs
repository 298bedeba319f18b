//! The rest of a release's life: it is stopped, enlarged, uninstalled and installed, any of its objects are deleted, and
//! any of an earlier copy are restored. Webhook, signer and `init` are real. The checker's rules:
//!
//! 1. Only a person removes the key of a CA, or gives another CA to a cluster that has run.
//! 2. `init` changes none of Kafka's files, and adds none if it refuses.
//! 3. A complete restore gives the former id and CA, in any order.
//! 4. Each refusal has a command or a property, which leads out of it.
//! 5. A disk returns to a retired CA only after a confirmation.
//! 6. A commit keeps the disks. So does an advised command, and also the trust anchors, unless it is meant to change them.
//! 7. A broker that has kept its records for ever does not start with a shorter retention.
//! 8. A broker with an empty disk does not start while all other nodes are down.

mod step;
mod disks;
mod kubelet;
mod copy;
mod rules;
mod advice;
mod history;
mod known_lives;

use std::collections::BTreeMap;

use anyhow::Result;

use crate::cases::kubernetes::from_git::DeliveryTool;
use crate::cases::kubernetes::random_commits::agents::AgentStandIn;
use crate::cases::kubernetes::random_commits::generator::CommitGenerator;
use crate::cases::kubernetes::random_commits::life::history::{LifeHistory, LifeOutcome};
use crate::cases::kubernetes::random_commits::life::step::LifeStep;
use crate::cases::kubernetes::random_commits::release::ChartRelease;
use crate::cases::kubernetes::random_commits::{SEED_VARIABLE, TOOLS};
use crate::kubernetes::kafka::KafkaPods;

const STARTS: [&[&str]; 4] = [&[], &["laptop"], &[], &["dedicated"]];

const STEPS_PER_RELEASE: usize = 15;

pub(super) fn run_known(kafka: &mut KafkaPods<'_>, agents: &AgentStandIn) -> Result<()> {
    known_lives::forgotten_values(&mut LifeHistory::begin(ChartRelease::new(
        kafka,
        agents,
        DeliveryTool::Helm,
        &[],
    )?)?)?;

    let mut history = LifeHistory::begin(ChartRelease::new(kafka, agents, DeliveryTool::Helm, &[])?)?;
    known_lives::regressions(&mut history)?;
    known_lives::negative_controls(&mut history)?;

    known_lives::old_backups(&mut LifeHistory::begin(ChartRelease::new(kafka, agents, DeliveryTool::Helm, &[])?)?)
}

/// A step that breaks a rule ends its release, and the next one begins.
pub(super) fn run(kafka: &mut KafkaPods<'_>, agents: &AgentStandIn, seed: u64, releases: usize) -> Result<()> {
    let context = kafka.context;
    let mut generator = CommitGenerator::new(seed)?;
    let mut outcomes = BTreeMap::new();
    let mut commands = 0;
    let mut violations = Vec::new();
    for (tool, examples) in TOOLS.into_iter().cycle().zip(STARTS.into_iter().cycle()).take(releases) {
        let mut history = LifeHistory::begin(ChartRelease::new(kafka, agents, tool, examples)?)?;
        if examples.is_empty() {
            history.give_past()?;
        }

        let mut outcome = LifeOutcome::Started;
        for number in 0..STEPS_PER_RELEASE {
            let step = LifeStep::draw(&mut generator, &history.release.git.values, outcome != LifeOutcome::NoPods);
            match history.take(&step) {
                Ok(found) => outcome = found,
                Err(error) => {
                    let violation = format!("step {number} with {tool:?} after {examples:?} ({step:?}): {error:#}");
                    context.note(format_args!("VIOLATION {violation}"));
                    violations.push(violation);
                    break;
                }
            }
            *outcomes.entry(outcome).or_insert(0) += 1;
        }
        commands += history.advised_commands.len();
    }
    context.report(&format!("seed {seed}: steps {outcomes:?}, {commands} advised commands\n"));
    let claim = format!("no step breaks a rule ({SEED_VARIABLE}={seed})");
    context.verify_observed(&claim, violations.is_empty(), violations.join("\n"))
}
