//! Installs what the selected cases need, and runs them. Started by `e2e/test.sh`.
//!
//! The cases are a part of this program, so that the demo and the other users of the library do not compile them.

mod cases;

use std::process::ExitCode;

use anyhow::ensure;
use clap::Parser;
use kraftlet_e2e::cache::TestCache;
use kraftlet_e2e::harness::case::TestCase;
use kraftlet_e2e::harness::options::RunOptions;
use kraftlet_e2e::harness::passed::PassedCases;
use kraftlet_e2e::harness::{grouping, runner};
// The cases reach the modules of the library as `crate::NAME`.
use kraftlet_e2e::*;

fn main() -> ExitCode {
    let options = RunOptions::parse();
    match run(&options) {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(2)
        }
    }
}

fn run(options: &RunOptions) -> anyhow::Result<u8> {
    let cache = TestCache::of_user()?;
    if options.clean_cache {
        cache.remove()?;
        return Ok(0);
    }

    let passed = PassedCases::read(&cache);
    let cases = select(options, &passed)?;
    if options.list {
        runner::list(&cases, &passed);
        return Ok(0);
    }

    if let Some(folder) = supervisor::enter_run() {
        return runner::run(options, cases, &passed, folder);
    }
    let environment = machine::prepare(&cache, cases.iter().map(|case| &case.prerequisites[..]))?;
    supervisor::supervise(options.keep, environment)
}

/// The cases of this run, in the order in which they start.
fn select(options: &RunOptions, passed: &PassedCases) -> anyhow::Result<Vec<TestCase>> {
    let mut cases = cases::all();
    cases.retain(|case| options.selects(&case.name, cases::suites::suite_of(&case.name)));
    ensure!(!cases.is_empty(), "no case name contains one of {:?}", options.patterns());

    ensure!(options.part < options.parts.get(), "there is no part {} of {}", options.part, options.parts);
    let cases = grouping::part(cases, options.part, options.parts);

    if options.stalest.is_none() {
        return Ok(cases);
    }
    Ok(grouping::stalest_first(cases, |name| passed.last(name).map(|pass| pass.ended_at)))
}
