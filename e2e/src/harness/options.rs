//! The command line of `e2e/test.sh`.

use std::num::NonZeroUsize;

use clap::Parser;

use crate::harness::case::CaseSuite;
use crate::testbed::programs::BuildProfile;

/// Runs the test cases with real Kafka and real Kubernetes, and prints how long each took.
#[derive(Debug, Clone, Parser)]
#[command(
    name = "e2e/test.sh",
    after_help = "Examples:
  e2e/test.sh                       # the tests of cargo, and the main job on real Kafka; needs no root
  e2e/test.sh --gate                # lints, oracles, and a user's steps in pods; every change must pass both
  e2e/test.sh --all --list          # the cases, each with the commit and the duration of its last pass
  e2e/test.sh --stalest 60          # for an hour, the functional cases whose last pass is the oldest
  e2e/test.sh --only renewals       # cases of the whole matrix with `renewals` in their names
  e2e/test.sh --only sick --keep    # keeps the folder of a failed case, with disks and logs
  e2e/test.sh --all                 # every release and mode, benchmarks, fuzzing: many hours on two cores
  e2e/test.sh --all --resume        # after an interruption: skips what has passed with this work tree

A run installs what its cases need, with apt and micromamba. It skips the cases that cannot run on this machine, and
prints what they need. The exit code is 1 if a case failed. With CI=true, a skipped case counts as failed.
The log of each case is in ${XDG_CACHE_HOME:-~/.cache}/kraftlet/logs."
)]
pub struct RunOptions {
    /// Run lints, oracles, and the steps of a user in pods
    #[arg(long)]
    pub gate: bool,
    /// Run the default cases, the gate, and all others that test behaviour
    #[arg(long)]
    pub functional: bool,
    /// Run the benchmarks, with their limits. They always use the release binary
    #[arg(long)]
    pub benchmarks: bool,
    /// Run the other builds: images, platforms, fuzzing and licences
    #[arg(long)]
    pub packaging: bool,
    /// Run the functional cases, benchmarks and packaging. Without --only, they get the release binary
    #[arg(long)]
    pub all: bool,
    /// Run only cases whose name contains this text; can be repeated. Selects from the whole matrix
    #[arg(long, value_name = "PATTERN")]
    pub only: Vec<String>,
    /// The same as --only, for users of other test programs
    #[arg(value_name = "PATTERN")]
    pub filter: Vec<String>,
    /// Deal the selected cases to this many machines by their set-up, and run those of one
    #[arg(long, value_name = "COUNT", default_value_t = NonZeroUsize::MIN)]
    pub parts: NonZeroUsize,
    /// Which of the parts to run, from 0
    #[arg(long, value_name = "INDEX", default_value_t = 0)]
    pub part: usize,
    /// Print the cases with their last pass, and run none
    #[arg(long)]
    pub list: bool,
    /// Keep the folder of each failed case and print its path
    #[arg(long)]
    pub keep: bool,
    /// Skip cases that have passed with the same commit, work tree, binary and size
    #[arg(long)]
    pub resume: bool,
    /// Run the cases in the order of their last pass, and start none after this time. Selects --functional by default
    #[arg(long, value_name = "MINUTES")]
    pub stalest: Option<u64>,
    /// Use all seeds and rounds, as the weekly run and the published figures do
    #[arg(long)]
    pub full_size: bool,
    /// Test the release binary, whose build takes minutes
    #[arg(long)]
    pub release_binary: bool,
    /// Test the binary of the dev profile, also with --all
    #[arg(long, conflicts_with = "release_binary")]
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
            return self.selects_suite(suite);
        }
        patterns.iter().any(|pattern| name.contains(pattern.as_str()))
    }

    fn selects_suite(&self, suite: CaseSuite) -> bool {
        let names_a_suite = self.gate || self.functional || self.benchmarks || self.packaging;
        let is_functional = self.all || self.functional || (self.stalest.is_some() && !names_a_suite);
        match suite {
            CaseSuite::Default => is_functional || !names_a_suite,
            CaseSuite::Gate => is_functional || self.gate,
            CaseSuite::Functional => is_functional,
            CaseSuite::FullSize => is_functional && self.full_size,
            CaseSuite::Benchmarks => self.all || self.benchmarks,
            CaseSuite::Packaging => self.all || self.packaging,
            CaseSuite::OnRequest => false,
        }
    }

    /// The binary of the cases that work with either.
    pub fn profile(&self) -> BuildProfile {
        let builds_release_anyway = self.all && self.patterns().is_empty();
        if self.release_binary || (builds_release_anyway && !self.dev_binary) {
            BuildProfile::Release
        } else {
            BuildProfile::Dev
        }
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
        check(&[], "kafka/reload", CaseSuite::Functional, false);
        check(&["--all"], "kafka/reload", CaseSuite::Functional, true);
        check(&["--all"], "kafka/soak", CaseSuite::OnRequest, false);
        check(&["--only", "reload"], "kafka/reload", CaseSuite::OnRequest, true);
        check(&["--only", "reload", "--only", "doctor"], "kafka/doctor", CaseSuite::Default, true);
        check(&["doctor"], "kafka/reload", CaseSuite::Default, false);
        check(&[], "source/lints", CaseSuite::Gate, false);
        check(&["--gate"], "source/lints", CaseSuite::Gate, true);
        check(&["--gate"], "source/tests", CaseSuite::Default, false);
        check(&["--functional"], "source/lints", CaseSuite::Gate, true);
        check(&["--functional"], "bench/init", CaseSuite::Benchmarks, false);
        check(&["--all"], "source/arm64", CaseSuite::Packaging, true);
        check(&["--all"], "source/simulations", CaseSuite::FullSize, false);
        check(&["--all", "--full-size"], "source/simulations", CaseSuite::FullSize, true);
        check(&["--stalest", "9"], "kafka/reload", CaseSuite::Functional, true);
        check(&["--stalest", "9", "--benchmarks"], "kafka/reload", CaseSuite::Functional, false);
    }

    #[test]
    fn one_case_needs_no_release_build() {
        for (line, want) in [
            ("test --only life", BuildProfile::Dev),
            ("test --all --only life", BuildProfile::Dev),
            ("test --all --dev-binary", BuildProfile::Dev),
            ("test --only life --release-binary", BuildProfile::Release),
            ("test --all", BuildProfile::Release),
        ] {
            assert_eq!(RunOptions::parse_from(line.split(' ')).profile(), want, "{line}");
        }
    }
}
