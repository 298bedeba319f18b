//! Installs what the selected cases need, and runs them. Started by `e2e/test.sh`.
//!
//! The cases are a part of this program, so that the demo and the other users of the library do not compile them.

mod cases;

use std::process::ExitCode;

use anyhow::ensure;
use clap::Parser;
use kraftlet_e2e::cache::TestCache;
use kraftlet_e2e::harness::options::RunOptions;
use kraftlet_e2e::harness::runner;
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
    if options.clean_cache {
        TestCache::of_user()?.remove()?;
        return Ok(0);
    }
    let mut cases = cases::all();
    cases.retain(|case| options.selects(&case.name, case.suite));
    ensure!(!cases.is_empty(), "no case name contains one of {:?}", options.patterns());
    ensure!(options.part < options.parts.get(), "there is no part {} of {}", options.part, options.parts);
    let cases = Vec::from_iter(cases.into_iter().skip(options.part).step_by(options.parts.get()));
    if options.list {
        runner::list(&cases);
        return Ok(0);
    }
    if let Some(folder) = supervisor::run_folder() {
        return runner::run(options, cases, folder);
    }
    let environment = machine::prepare(&TestCache::of_user()?, cases.iter().map(|case| &case.prerequisites[..]))?;
    supervisor::supervise(options.keep, environment)
}
