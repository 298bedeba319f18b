//! Runs seeds, reports their figures, and keeps the timeline and the logs of a run that fails.

use std::fmt::Write;
use std::time::{Duration, Instant};
use std::{env, fs};

use anyhow::{Context, Result, bail, ensure};

use crate::faults::checker::{self, agent_lives};
use crate::faults::driver::{RunOutcome, drive};
use crate::faults::history::{Event, History};
use crate::faults::schedule::Schedule;
use crate::faults::score::score;
use crate::faults::system::SystemUnderTest;
use crate::faults::timeline::{finding, timeline};
use crate::process::tail;
use crate::testbed::context::CaseContext;

/// When a run begins no more episodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunLength {
    Episodes(usize),
    Time(Duration),
}

/// Seeds, separated by commas.
const SEEDS_VARIABLE: &str = "KRAFTLET_FAULT_SEEDS";

/// The minutes for each seed.
const MINUTES_VARIABLE: &str = "KRAFTLET_FAULT_MINUTES";

/// About the last episode, which has the violation. The whole timeline is kept in a file.
const PRINTED_LINES: usize = 80;

/// Calls `run` with each seed that the environment selects, or else with `count` random ones. A seed that fails does not
/// keep the others from running.
pub fn for_each_seed(count: usize, minutes: u64, mut run: impl FnMut(u64, RunLength) -> Result<()>) -> Result<()> {
    let seeds: Vec<u64> = match env::var(SEEDS_VARIABLE) {
        Ok(list) => list.split(',').map(str::parse).collect::<Result<_, _>>().context(SEEDS_VARIABLE)?,
        // Consecutive seeds cover all layouts of a system that selects its layout by the seed.
        Err(_) => (fastrand::u64(..1_000_000)..).take(count).collect(),
    };
    let minutes = env::var(MINUTES_VARIABLE).map_or(Ok(minutes), |text| text.parse()).context(MINUTES_VARIABLE)?;
    let mut failures = String::new();
    for seed in seeds {
        if let Err(error) = run(seed, RunLength::Time(Duration::from_mins(minutes))) {
            writeln!(failures, "{error:#}\nto replay it: {SEEDS_VARIABLE}={seed} {MINUTES_VARIABLE}={minutes}")?;
        }
    }
    ensure!(failures.is_empty(), "{failures}");
    Ok(())
}

/// Runs the schedule of a seed. It ends after the first episode with a violation.
pub fn run_seed(context: &CaseContext<'_>, system: &dyn SystemUnderTest, seed: u64, length: RunLength) -> Result<()> {
    let outcome = drive(context, system, |driver| {
        let mut schedule = Schedule::new(seed, system.topology(), system);
        let started_at = Instant::now();
        for episode in 0.. {
            let is_over = match length {
                RunLength::Episodes(count) => episode >= count,
                RunLength::Time(time) => started_at.elapsed() >= time,
            };
            if is_over || !checker::check(&driver.history()).is_empty() {
                break;
            }
            driver.execute(schedule.next_episode())?;
        }
        Ok(())
    })?;
    conclude(context, system, &format!("seed-{seed}"), &outcome)
}

/// Reports the figures of a run. Fails with the timeline if a rule was violated or the run has ended early, and then
/// keeps history and logs beside the log of the case.
pub fn conclude(
    context: &CaseContext<'_>,
    system: &dyn SystemUnderTest,
    name: &str,
    outcome: &RunOutcome,
) -> Result<()> {
    let RunOutcome { history, violations, error } = outcome;
    let timeline = timeline(history, violations);
    context.note(format_args!("the timeline of {name}:\n{timeline}"));
    context.report(&format!("{name}: {} violations; {}", violations.len(), figures(history)));
    if violations.is_empty() && error.is_none() {
        return Ok(());
    }
    let case = context.folder.file_name().unwrap_or_default().display();
    let folder = context.testbed.cache.folder("logs").join(format!("{case}-{name}"));
    fs::create_dir_all(&folder)?;
    fs::write(folder.join("timeline.txt"), &timeline)?;
    let lines: Vec<String> = history.entries.iter().map(serde_json::to_string).collect::<Result<_, _>>()?;
    fs::write(folder.join("history.jsonl"), lines.join("\n"))?;
    let unsaved = system.save_logs(&folder).err();
    let errors = error.iter().chain(&unsaved).map(|error| format!("{error:#}"));
    let causes = Vec::from_iter(violations.iter().map(ToString::to_string).chain(errors)).join("\n");
    bail!("{name}:\n{}\n{causes}\ntimeline, history and logs: {}", tail(&timeline, PRINTED_LINES), folder.display())
}

fn figures(history: &History) -> String {
    let minutes = history.entries.last().map_or(0.0, |entry| entry.to.as_secs_f64() / 60.0);
    let faults = history.count(|event| matches!(event, Event::Struck(_)));
    let stops = history.count(|event| matches!(event, Event::Stopped(_)));
    let permissions = history.count(|event| matches!(event, Event::StopPermitted(_)));
    let revocations = history.count(|event| matches!(event, Event::Revoked(_)));
    let records: usize = history.observations().map(|(_, observation)| observation.acknowledged.len()).sum();
    let lives = agent_lives(history);
    let longest_s =
        lives.values().filter_map(|life| Some(life.last()?.0.from.saturating_sub(life[0].0.from).as_secs())).max();
    let scored = score(history);
    let hits = scored.iter().filter(|diagnosis| diagnosis.is_hit).count();
    let mut text = format!(
        "{minutes:.1} min, {faults} faults, {stops} stops, {permissions} verdicts \"safe\", {revocations} revocations, \
         {records} acknowledged records, longest life of an agent {} s; doctor named {hits} of {} faults first\n",
        longest_s.unwrap_or_default(),
        scored.len()
    );
    for miss in scored.iter().filter(|diagnosis| !diagnosis.is_hit) {
        let _ = writeln!(text, "  missed: {}: {}", miss.fault, finding(miss.first.as_ref()));
    }
    text
}
