//! The report of a run: the table of durations, and the skipped cases.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

#[derive(Debug, Clone)]
pub struct CaseOutcome {
    pub name: String,
    pub took: Duration,
    /// The error; `None` if the case has passed.
    pub failure: Option<String>,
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
}
