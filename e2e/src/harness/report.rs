//! The report of a run: the ends of a failed case's logs, and the table of durations.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cluster::files::walk;
use crate::process::tail;

const TAIL_LINES: usize = 15;

const MAX_COLUMNS: usize = 300;

#[derive(Debug, Clone)]
pub struct CaseOutcome {
    pub name: String,
    pub took: Duration,
    /// The error; `None` if the case has passed.
    pub failure: Option<String>,
}

/// The last lines of every log below a folder. INFO and DEBUG lines of Kafka are left out.
pub fn log_tails(folder: &Path) -> String {
    let mut text = String::new();
    for log in logs_below(folder) {
        let content = fs::read(&log).unwrap_or_default();
        let content = String::from_utf8_lossy(&content);
        let lines: Vec<&str> = content.lines().filter(|line| !is_noise(line)).collect();
        let _ = writeln!(text, "--- {}", log.strip_prefix(folder).unwrap_or(&log).display());
        for line in tail(&lines.join("\n"), TAIL_LINES).lines() {
            let _ = writeln!(text, "{}", line.chars().take(MAX_COLUMNS).collect::<String>());
        }
    }
    text
}

/// Whether a line of Kafka's log is INFO or DEBUG, or belongs to a stack trace or to the list of all properties.
fn is_noise(line: &str) -> bool {
    let level = line.chars().take(60).collect::<String>();
    (line.starts_with('[') && (level.contains("] INFO ") || level.contains("] DEBUG ")))
        || line.starts_with(char::is_whitespace)
}

/// The data of Kafka has files that end in .log too. They are left out.
fn logs_below(folder: &Path) -> Vec<PathBuf> {
    let mut logs: Vec<PathBuf> = walk(&[folder.to_owned()]).unwrap_or_default().into_keys().collect();
    logs.retain(|path| {
        let is_data = path.strip_prefix(folder).is_ok_and(|path| path.iter().any(|part| part == "data"));
        path.extension().is_some_and(|extension| extension == "log") && !is_data
    });
    logs
}

/// A table of the cases, the slowest first.
pub fn table(outcomes: &[CaseOutcome]) -> String {
    let mut sorted: Vec<&CaseOutcome> = outcomes.iter().collect();
    sorted.sort_by_key(|outcome| std::cmp::Reverse(outcome.took));
    let mut text = String::from("\nSECONDS  CASE\n");
    for outcome in sorted {
        let mark = if outcome.failure.is_some() { "  FAILED" } else { "" };
        let _ = writeln!(text, "{:7.1}  {}{mark}", outcome.took.as_secs_f64(), outcome.name);
    }
    text
}

/// The skipped cases below each advice. `cases` has the advice by the name of the case.
pub fn skipped(cases: &BTreeMap<String, String>) -> String {
    let mut names_by_advice: BTreeMap<&str, String> = BTreeMap::new();
    for (name, advice) in cases {
        let _ = writeln!(names_by_advice.entry(advice).or_default(), "  {name}");
    }
    names_by_advice.iter().map(|(advice, names)| format!("\nSKIPPED. To run these cases, {advice}:\n{names}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(name: &str, seconds: u64, failure: Option<&str>) -> CaseOutcome {
        CaseOutcome { name: name.to_owned(), took: Duration::from_secs(seconds), failure: failure.map(str::to_owned) }
    }

    #[test]
    fn slowest_case_comes_first() {
        let outcomes = [outcome("source/format", 2, None), outcome("kafka/reload", 60, Some("no leaf"))];
        assert_eq!(table(&outcomes), "\nSECONDS  CASE\n   60.0  kafka/reload  FAILED\n    2.0  source/format\n");
    }

    #[test]
    fn skipped_cases_are_grouped_by_advice() {
        let cases = [("a", "run as root"), ("b", "install kcat"), ("c", "run as root")];
        let cases = cases.map(|(name, advice)| (name.to_owned(), advice.to_owned()));
        let want = "\nSKIPPED. To run these cases, install kcat:\n  b\n\nSKIPPED. To run these cases, run as root:\n  a\n  c\n";
        assert_eq!(skipped(&cases.into()), want);
        assert_eq!(skipped(&BTreeMap::new()), "");
    }

    #[test]
    fn log_tails_have_warnings_and_no_data() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("data")).unwrap();
        fs::write(folder.path().join("data/0.log"), "record").unwrap();
        let log = "[2026-01-01 00:00:00,000] INFO started (kafka)\n[2026-01-01 00:00:01,000] ERROR no quorum (kafka)\n";
        fs::write(folder.path().join("demo-0.log"), log).unwrap();
        assert_eq!(log_tails(folder.path()), "--- demo-0.log\n[2026-01-01 00:00:01,000] ERROR no quorum (kafka)\n");
    }
}
