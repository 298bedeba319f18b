//! The output of `kraftlet doctor`.

use std::fmt::Write;
use std::time::Duration;

use anstyle::Style;
use serde::Serialize;
use serde_json::{Value as Json, json};

use crate::base::reporting::{BoundedText, pluralize};
use crate::base::{Reason, Severity};
use crate::diagnosis::{DoctorFinding, DoctorLocation, DoctorReport, DoctorSeverity};
use crate::program::{BOLD, CommandError, CommandOutput, Exit, GREEN, OutputFormat, RED, YELLOW};

pub struct DoctorView<'a> {
    pub report: &'a DoctorReport,
    /// The checked pods.
    pub nodes: Vec<String>,
    pub location: &'a DoctorLocation,
    pub duration: Duration,
}

const DIMMED: Style = Style::new().dimmed();

impl DoctorView<'_> {
    pub fn render(&self, output: OutputFormat) -> CommandOutput {
        CommandOutput { text: output.render(|| self.table(), || self.json()), exit_error: self.exit_error() }
    }

    /// The error for the exit code, from the most severe finding; `None` if there are only warnings.
    pub fn exit_error(&self) -> Option<CommandError> {
        let first = self.report.findings().into_iter().next()?;
        let (exit, reason) = match first.severity {
            DoctorSeverity::Outage | DoctorSeverity::Critical => (Exit::NotHealthy, Reason::HealthCheckFailed),
            DoctorSeverity::Unknown => (Exit::Undetermined, Reason::HealthUnknown),
            DoctorSeverity::Warning => return None,
        };
        Some(CommandError::new(exit, reason, format!("{}: {}", first.subject, first.cause)))
    }

    /// A paragraph for each finding, and a summary at the end.
    pub fn table(&self) -> String {
        let mut text = String::new();
        let findings = self.report.findings();
        for effect in &self.report.effects {
            let _ = writeln!(text, "{RED}clients{RED:#}  {BOLD}{effect}{BOLD:#}\n");
        }
        for finding in &findings {
            let _ = writeln!(text, "{}", self.paragraph(finding));
        }
        for note in &self.report.notes {
            let _ = writeln!(text, "{DIMMED}{}{DIMMED:#}", Severity::Note.label(note));
        }
        for what in &self.report.unchecked {
            let _ = writeln!(text, "{DIMMED}not checked: {what}{DIMMED:#}");
        }
        let checks = pluralize(self.report.check_count, "check");
        let nodes = if self.nodes.is_empty() { "a cluster without pods".to_owned() } else { self.nodes.join(", ") };
        let checked = format!("{checks} of {nodes} in {} ms", self.duration.as_millis());
        let _ = if findings.is_empty() {
            writeln!(text, "{GREEN}healthy{GREEN:#}: {checked}, no findings")
        } else {
            writeln!(text, "{}: {checked}", pluralize(findings.len(), "finding"))
        };
        text
    }

    fn paragraph(&self, finding: &DoctorFinding) -> String {
        let DoctorFinding { severity, reason, subject, cause, .. } = finding;
        let style = match severity {
            DoctorSeverity::Outage => RED.bold(),
            DoctorSeverity::Critical => RED,
            DoctorSeverity::Unknown | DoctorSeverity::Warning => YELLOW,
        };
        let mut text = format!("{style}{severity}{style:#}  {BOLD}{subject}{BOLD:#}  {DIMMED}{reason}{DIMMED:#}\n");
        let _ = writeln!(text, "  {cause}");
        for line in &finding.evidence {
            let _ = writeln!(text, "  - {line}");
        }
        if let Some(next) = self.next_command(finding) {
            let _ = writeln!(text, "  next: {next}");
        }
        text
    }

    pub fn json(&self) -> Json {
        #[derive(Serialize)]
        struct FindingWithCommand {
            next: Option<BoundedText>,
            #[serde(flatten)]
            finding: DoctorFinding,
        }
        let with_command = |finding| FindingWithCommand { next: self.next_command(&finding), finding };
        let findings: Vec<FindingWithCommand> = self.report.findings().into_iter().map(with_command).collect();
        json!({
            "nodes": self.nodes,
            "checks": self.report.check_count,
            "durationMs": u64::try_from(self.duration.as_millis()).unwrap_or(u64::MAX),
            "effects": self.report.effects,
            "findings": findings,
            "notes": self.report.notes,
            "notChecked": self.report.unchecked,
        })
    }

    fn next_command(&self, finding: &DoctorFinding) -> Option<BoundedText> {
        let pod = finding.pod().unwrap_or_default();
        finding.next.clone().map(|next| BoundedText::new(self.location.command(next, pod)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::{CheckedObject, DoctorArea, NextCommand};

    fn view<'a>(report: &'a DoctorReport, location: &'a DoctorLocation) -> DoctorView<'a> {
        let nodes = vec!["demo-0".to_owned(), "demo-1".to_owned()];
        DoctorView { report, nodes, location, duration: Duration::from_millis(640) }
    }

    fn rendered(results: &DoctorReport) -> String {
        let location = DoctorLocation::Pod { pod: "demo-0".to_owned(), namespace: None };
        anstream::adapter::strip_str(&view(results, &location).table()).to_string()
    }

    #[test]
    fn healthy_cluster_prints_one_line() {
        let mut results = DoctorReport::default();
        results.add_checks(42, None);
        assert_eq!(rendered(&results), "healthy: 42 checks of demo-0, demo-1 in 640 ms, no findings\n");
    }

    #[test]
    fn finding_has_cause_evidence_and_next_command() {
        let mut results = DoctorReport::default();
        let down = CheckedObject::of_pod(DoctorArea::Kafka, "demo-1", "Kafka")
            .critical(Reason::KafkaNotRunning, "Kafka is not running")
            .with_evidence("listener A: refused");
        results.add_check([down.with_next(NextCommand::Describe)]);
        results.add_unchecked("the jar");
        assert_eq!(
            rendered(&results),
            "critical  demo-1: Kafka  KafkaNotRunning\n  Kafka is not running\n  - listener A: refused\n  \
             next: kubectl describe pod demo-1\n\nnot checked: the jar\n1 finding: 1 check of demo-0, demo-1 in 640 ms\n"
        );
        let location = DoctorLocation::Pod { pod: "demo-0".to_owned(), namespace: Some("prod".to_owned()) };
        let want: Json = serde_json::from_str(include_str!("../../tests/fixtures/doctor.json")).unwrap();
        assert_eq!(view(&results, &location).json(), want);
    }
}
