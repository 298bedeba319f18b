//! The command line of `e2e/test.sh`.

use std::num::NonZeroUsize;

use clap::Parser;

use crate::harness::case::CaseSuite;

/// Runs the test cases with real Kafka and real Kubernetes, and prints how long each took.
#[derive(Debug, Clone, Parser)]
#[command(
    name = "e2e/test.sh",
    after_help = "Examples:
  e2e/test.sh                       # the tests that every change must pass
  e2e/test.sh --list                # the cases, with their tags
  e2e/test.sh --only renewals       # cases of the whole matrix with `renewals` in their names
  e2e/test.sh --only sick --keep    # keeps the folder of a failed case, with disks and logs
  e2e/test.sh --all                 # every release and mode, benchmarks, fuzzing: many hours on two cores
  e2e/test.sh --all --resume        # after an interruption: skips what has passed with this work tree

A run installs what its cases need, with apt and micromamba. It skips the cases that cannot run on this machine, and
prints what they need. The exit code is 1 if a case failed. With CI=true, a skipped case counts as failed.
The log of each case is in ${XDG_CACHE_HOME:-~/.cache}/kraftlet/logs."
)]
pub struct RunOptions {
    /// Run the whole matrix, benchmarks with their limits, fuzzing, cargo-deny, and a bare Debian
    #[arg(long)]
    pub all: bool,
    /// Run only cases whose name contains this text; can be repeated. Selects from the whole matrix
    #[arg(long, value_name = "PATTERN")]
    pub only: Vec<String>,
    /// The same as --only, for users of other test programs
    #[arg(value_name = "PATTERN")]
    pub filter: Vec<String>,
    /// Deal the selected cases to this many machines, and run those of one
    #[arg(long, value_name = "COUNT", default_value_t = NonZeroUsize::MIN)]
    pub parts: NonZeroUsize,
    /// Which of the parts to run, from 0
    #[arg(long, value_name = "INDEX", default_value_t = 0)]
    pub part: usize,
    /// Print the names of the cases and run none
    #[arg(long)]
    pub list: bool,
    /// Keep the folder of each failed case and print its path
    #[arg(long)]
    pub keep: bool,
    /// Skip cases that have passed with the same commit and work tree
    #[arg(long)]
    pub resume: bool,
    /// Run all pods with the binary of the dev profile, which saves the minutes of a release build
    #[arg(long, conflicts_with_all = ["all", "resume"])]
    pub dev_binary: bool,
    /// Print the log of each case while it runs
    #[arg(long)]
    pub nocapture: bool,
    /// Remove everything that is cached between runs, and run no case
    #[arg(long)]
    pub clean_cache: bool,
}

impl RunOptions {
    /// Whether a case is selected: by its name if there are patterns, by its suite otherwise.
    pub fn selects(&self, name: &str, suite: CaseSuite) -> bool {
        let patterns = self.patterns();
        if patterns.is_empty() {
            return suite == CaseSuite::Default || (suite == CaseSuite::All && self.all);
        }
        patterns.iter().any(|pattern| name.contains(pattern.as_str()))
    }

    pub fn patterns(&self) -> Vec<&String> {
        self.only.iter().chain(&self.filter).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(arguments: &[&str], name: &str, suite: CaseSuite, want: bool) {
        let options = RunOptions::parse_from(std::iter::once(&"e2e/test.sh").chain(arguments));
        assert_eq!(options.selects(name, suite), want, "{arguments:?} {name}");
    }

    #[test]
    fn cases_are_selected_by_suite_or_name() {
        check(&[], "kafka/reload", CaseSuite::Default, true);
        check(&[], "kafka/reload", CaseSuite::All, false);
        check(&["--all"], "kafka/reload", CaseSuite::All, true);
        check(&["--all"], "kafka/soak", CaseSuite::OnRequest, false);
        check(&["--only", "reload"], "kafka/reload", CaseSuite::OnRequest, true);
        check(&["--only", "reload", "--only", "doctor"], "kafka/doctor", CaseSuite::Default, true);
        check(&["doctor"], "kafka/reload", CaseSuite::Default, false);
    }
}
