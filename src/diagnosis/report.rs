//! The result of all checks, reduced to the causes.
//!
//! One fault has many consequences: without its disk a node has no Kafka, and without its nodes the quorum has no
//! leader. [`CHAINS`] is the table of what explains what.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::base::Reason;
use crate::base::reporting::{BoundedText, ReasonText};
use crate::diagnosis::fault_stage::{CHAINS, FaultStage, FindingRank, is_direct_cause};
use crate::diagnosis::finding::{DoctorArea, DoctorFinding, DoctorSeverity};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DoctorReport {
    /// The findings of all checks, also those that others explain.
    pub all: Vec<DoctorFinding>,
    pub check_count: usize,
    /// What clients suffer. It is shown before the findings.
    pub effects: Vec<BoundedText>,
    /// What is no fault, but worth knowing.
    pub notes: Vec<BoundedText>,
    /// What was not checked, and why not.
    pub unchecked: Vec<BoundedText>,
}

/// A finding, and what decides which others it explains. A cluster of 1000 nodes has thousands to compare.
struct StagedFinding<'a> {
    finding: &'a DoctorFinding,
    pod: Option<&'a str>,
    /// Its stage in each of `CHAINS`.
    stages: [Option<usize>; CHAINS.len()],
    is_of_cluster: bool,
}

/// One fault can have a dozen consequences. The reasons of the others are listed in one line.
const MAX_DESCRIBED_CONSEQUENCES: usize = 3;

impl DoctorReport {
    pub fn add_check(&mut self, found: impl IntoIterator<Item = DoctorFinding>) {
        self.add_checks(1, found);
    }

    /// Counts several checks and adds their findings.
    pub fn add_checks(&mut self, count: usize, found: impl IntoIterator<Item = DoctorFinding>) {
        self.check_count += count;
        self.all.extend(found);
    }

    pub fn append(&mut self, other: &Self) {
        self.add_checks(other.check_count, other.all.iter().cloned());
        self.notes.extend(other.notes.iter().cloned());
        other.unchecked.iter().for_each(|what| self.add_unchecked(what));
    }

    /// Notes something that need not be checked, or that a finding prevents. It does not affect the exit code.
    pub fn add_unchecked(&mut self, what: impl fmt::Display) {
        let what = BoundedText::new(what);
        if !self.unchecked.contains(&what) {
            self.unchecked.push(what);
        }
    }

    /// Whether the checks so far have found only warnings.
    pub fn is_healthy(&self) -> bool {
        self.all.iter().all(|finding| finding.severity == DoctorSeverity::Warning)
    }

    /// The causes, by severity, rank and area. Each has the severity of the worst finding that it explains. Causes with
    /// the same reason are one finding, whatever their number of nodes or files.
    pub fn findings(&self) -> Vec<DoctorFinding> {
        let mut all: Vec<StagedFinding<'_>> = self.all.iter().map(StagedFinding::new).collect();
        all.sort_by_key(|one| (one.finding.severity, one.finding.area));
        let mut groups: BTreeMap<(&ReasonText, bool), Vec<&DoctorFinding>> = BTreeMap::new();
        for one in &all {
            let cause = first_cause(one, &all);
            // A node that has recovered from a crash is not listed with one that is down now.
            let is_warning = cause.severity == DoctorSeverity::Warning;
            groups.entry((&cause.reason, is_warning)).or_default().push(one.finding);
        }
        let mut findings: Vec<_> = groups.into_iter().filter_map(|((reason, _), group)| fold(reason, &group)).collect();
        // The remedy of any other finding could erase the last copy of the lost records.
        // A run folder that `init` has not filled also lacks the stores.
        findings.sort_by_key(|one| {
            let is_filled = one.reason != Reason::PropertiesMissing;
            (one.reason != Reason::MetadataLost, one.severity, FindingRank::of(one), is_filled, one.area)
        });
        findings
    }
}

/// Follows the causes of a finding to the first one. That is the finding itself if nothing explains it.
fn first_cause<'a>(one: &StagedFinding<'a>, all: &[StagedFinding<'a>]) -> &'a DoctorFinding {
    let mut first = one;
    // Each step leads to an earlier stage.
    for _ in CHAINS.into_iter().flatten() {
        // The nearest cause: a stopped Kafka rather than a missing file or a recovery of another node.
        let causes = all.iter().filter(|cause| cause.explains(first));
        match causes.max_by_key(|cause| (cause.finding.severity != DoctorSeverity::Warning, cause.finding.area)) {
            Some(cause) => first = cause,
            None => return first.finding,
        }
    }
    // The stages have a cycle, for example by a false reason from a compromised agent. No finding may disappear.
    one.finding
}

impl<'a> StagedFinding<'a> {
    fn new(finding: &'a DoctorFinding) -> Self {
        let of_reason = FaultStage::of_finding(finding);
        let is_advice = FindingRank::of(finding) == FindingRank::Advice;
        let own = if is_advice { [None, None] } else { [of_reason, FaultStage::of_area(finding.area)] };
        // The last stage that fits, because the reason is more specific than the area.
        let stages = CHAINS.map(|chain| chain.iter().rposition(|stage| own.contains(&Some(*stage))));
        Self { finding, pod: finding.pod(), stages, is_of_cluster: of_reason == Some(FaultStage::Cluster) }
    }

    fn explains(&self, other: &StagedFinding<'_>) -> bool {
        let is_same_pod = self.pod == other.pod;
        let is_near = is_same_pod || self.pod.is_none() || other.is_of_cluster;
        // What will fail later does not explain what fails now. But a changed file is only a warning until its node
        // fails, and so is a recovery until the cluster needs its node, and a small step of a clock, which stops
        // Kafka's timers.
        let is_severe = self.finding.severity <= other.finding.severity.max(DoctorSeverity::Critical)
            || is_same_pod
                && matches!(self.finding.reason.known(), Some(Reason::PropertiesMismatch | Reason::PropertiesMissing))
            || self.finding.reason == Reason::LogRecoveryRunning
            || self.finding.reason == Reason::NodeUnstable
                && !matches!(FaultStage::of_finding(other.finding), Some(FaultStage::Changed | FaultStage::Ended))
            || self.finding.area == DoctorArea::Clock && FindingRank::of(other.finding) == FindingRank::Symptom;
        let reasons = self.finding.reason.known().zip(other.finding.reason.known());
        let is_direct = is_same_pod && reasons.is_some_and(|(cause, consequence)| is_direct_cause(cause, consequence));
        let is_in_order = |stages| matches!(stages, (Some(cause), Some(other)) if cause < other);
        is_near && is_severe && (is_direct || self.stages.into_iter().zip(other.stages).any(is_in_order))
    }
}

/// One finding for the causes with this reason. Its evidence ends with the other reasons in the group.
fn fold(reason: &ReasonText, group: &[&DoctorFinding]) -> Option<DoctorFinding> {
    let (causes, mut consequences): (Vec<&DoctorFinding>, _) =
        group.iter().copied().partition(|one| one.reason == *reason);
    let first = *causes.first()?;
    let mut subjects: Vec<&str> = causes.iter().map(|one| one.subject.as_str()).collect();
    subjects.dedup();
    let mut evidence: Vec<BoundedText> = Vec::new();
    for one in &causes {
        if one.cause != first.cause {
            evidence.push(BoundedText::new(format_args!("{}: {}", one.subject, one.cause)));
        }
        evidence.extend(one.evidence.iter().cloned());
    }
    evidence.dedup();
    let mut reasons = BTreeSet::new();
    consequences.retain(|one| reasons.insert(&one.reason));
    let severity = group.iter().map(|one| one.severity).min()?;
    let subject = BoundedText::new(subjects.join(", "));
    let mut found =
        DoctorFinding { severity, subject, evidence: Vec::new(), ..first.clone() }.with_evidence_lines(evidence);
    found.evidence.extend(describe_consequences(&consequences));
    Some(found)
}

fn describe_consequences(consequences: &[&DoctorFinding]) -> Vec<BoundedText> {
    let describe = |one: &&DoctorFinding| BoundedText::new(format_args!("{}: {}", one.reason, one.cause));
    let mut lines: Vec<BoundedText> = consequences.iter().take(MAX_DESCRIBED_CONSEQUENCES).map(describe).collect();
    let others: Vec<&str> =
        consequences.iter().skip(MAX_DESCRIBED_CONSEQUENCES).map(|one| one.reason.as_str()).collect();
    if !others.is_empty() {
        lines.push(BoundedText::new(format_args!("further consequences: {}", others.join(", "))));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::NamedEnum;
    use crate::diagnosis::finding::CheckedObject;

    fn report(lines: &[&str]) -> DoctorReport {
        let mut report = DoctorReport::default();
        report.add_checks(
            lines.len(),
            lines.iter().map(|line| {
                let words: Vec<&str> = line.splitn(4, ' ').collect();
                let (severity, area) = (DoctorSeverity::from_name(words[0]), DoctorArea::from_name(words[1]));
                let reason: ReasonText = words[2].parse().unwrap();
                let object = match words[3].split_once(": ") {
                    Some((pod, name)) => CheckedObject::of_pod(area.unwrap(), pod, name),
                    None => CheckedObject::new(area.unwrap(), words[3]),
                };
                object.finding(severity.unwrap(), reason, "cause")
            }),
        );
        report
    }

    /// Each finding has severity, area, reason and subject. `want` has the causes in the same form.
    fn check(findings: &[&str], want: &[&str]) {
        let causes = report(findings).findings();
        let line = |one: &DoctorFinding| format!("{} {} {} {}", one.severity, one.area, one.reason, one.subject);
        assert_eq!(causes.iter().map(line).collect::<Vec<_>>(), want);
    }

    #[test]
    fn each_fault_is_one_finding() {
        // A cluster that was never initialised.
        check(
            &[
                "critical disk LogDirNotFormatted demo-0: disk",
                "critical disk LogDirNotFormatted demo-1: disk",
                "critical certificates StoreMissing demo-0: certificate node",
                "critical certificates StoreMissing demo-1: certificate node",
                "critical files PropertiesMissing demo-0: server.properties",
                "critical files PropertiesMissing demo-1: server.properties",
                "critical engine EngineJarMissing demo-0: ssl-engine.jar",
                "critical engine EngineJarMissing demo-1: ssl-engine.jar",
                "critical agent AgentNotRunning demo-0: agent",
                "critical agent AgentNotRunning demo-1: agent",
                "unknown quorum QuorumNotQueried controller quorum",
            ],
            &["critical disk LogDirNotFormatted demo-0: disk, demo-1: disk"],
        );
        // Edited voters.
        check(
            &[
                "warning files PropertiesMismatch demo-1: server.properties",
                "critical kafka KafkaNotRunning demo-1: Kafka",
                "critical quorum QuorumDegraded controller quorum",
                "critical agent BrokerFenced demo-1: condition",
                "critical agent PartitionsUnderMinIsr demo-0: condition",
            ],
            &["critical files PropertiesMismatch demo-1: server.properties"],
        );
        // The CA's key is missing: before and after the leaves expire.
        check(
            &[
                "warning renewal CaKeyMissing demo-0: condition",
                "warning renewal CaKeyMissing demo-1: condition",
                "warning certificates RenewalOverdue demo-0: certificate node",
            ],
            &["warning renewal CaKeyMissing demo-0: condition, demo-1: condition"],
        );
        check(
            &[
                "critical renewal CaKeyMissing demo-0: condition",
                "critical renewal NewLeafHandshakeFailed demo-0: condition",
                "critical certificates CertificateExpired demo-0: certificate node",
                "critical kafka LeafExpired demo-0: Kafka",
                "outage quorum QuorumMajorityLost controller quorum",
            ],
            &["outage renewal CaKeyMissing demo-0: condition"],
        );
        // A broken truststore.
        check(
            &[
                "critical certificates IssuerNotTrusted demo-2: certificate node",
                "critical engine EngineStoresRejected demo-2: engine of listener CLIENT",
                "critical kafka TruststoreMismatch demo-2: Kafka",
                "critical kafka TruststoreMismatch demo-2: truststore",
                "critical quorum QuorumDegraded controller quorum",
            ],
            &["critical certificates IssuerNotTrusted demo-2: certificate node"],
        );
    }

    #[test]
    fn failed_node_explains_quorum_and_agents() {
        // Kafka is down on one node, then on two.
        check(
            &[
                "critical kafka KafkaNotRunning demo-1: Kafka",
                "critical quorum QuorumDegraded controller quorum",
                "critical renewal ListenerUnreachable demo-1: condition",
                "warning agent OtherReplicasNotInSync demo-0: condition",
            ],
            &["critical kafka KafkaNotRunning demo-1: Kafka"],
        );
        check(
            &[
                "outage quorum QuorumMajorityLost controller quorum",
                "critical kafka KafkaNotRunning demo-1: Kafka",
                "critical kafka KafkaNotRunning demo-2: Kafka",
            ],
            &["outage kafka KafkaNotRunning demo-1: Kafka, demo-2: Kafka"],
        );
        // The leaves of all nodes have expired.
        check(
            &[
                "outage quorum QuorumLeaderless controller quorum",
                "critical certificates CertificateExpired demo-0: certificate node",
                "critical certificates CertificateExpired demo-1: certificate node",
                "critical kafka LeafExpired demo-0: Kafka",
                "critical kafka LeafExpired demo-1: Kafka",
                "critical agent LeafExpired demo-1: agent",
            ],
            &["outage certificates CertificateExpired demo-0: certificate node, demo-1: certificate node"],
        );
        // The disk is full.
        check(
            &[
                "critical disk DiskFull demo-1: disk",
                "critical kafka KafkaNotRunning demo-1: Kafka",
                "critical quorum QuorumDegraded controller quorum",
            ],
            &["critical disk DiskFull demo-1: disk"],
        );
        // The cluster id is wrong, seen in the pod and from outside.
        check(
            &[
                "critical disk LogDirClusterIdMismatch demo-1: disk",
                "critical kafka KafkaNotRunning demo-1: Kafka",
                "critical agent AgentNotRunning demo-1: agent",
            ],
            &["critical disk LogDirClusterIdMismatch demo-1: disk"],
        );
        check(
            &[
                "critical kafka PodNotReady demo-1: pod",
                "critical quorum ClusterIdMismatch cluster id",
                "critical agent ControllerNotListed demo-1: condition",
            ],
            &["critical quorum ClusterIdMismatch cluster id"],
        );
    }

    #[test]
    fn stopped_agent_explains_what_it_has_not_renewed() {
        let agent = "critical agent AgentNotRunning demo-1: agent";
        check(
            &[
                "critical certificates CertificateExpired demo-1: certificate node",
                "critical kafka LeafExpired demo-1: Kafka",
                "critical quorum QuorumDegraded controller quorum",
                agent,
            ],
            &[agent],
        );
        check(&["warning certificates RenewalOverdue demo-1: certificate node", agent], &[agent]);
        let of_other_pod = "critical kafka LeafExpired demo-0: Kafka";
        check(&[of_other_pod, agent], &[of_other_pod, agent]);
    }

    #[test]
    fn recovery_explains_the_cluster_unless_a_node_is_down() {
        let recovery = "warning kafka LogRecoveryRunning demo-1: Kafka";
        let partitions = "critical agent PartitionsUnderMinIsr demo-0: condition";
        let down = "critical kafka KafkaNotRunning demo-2: Kafka";
        check(&[partitions, recovery], &["critical kafka LogRecoveryRunning demo-1: Kafka"]);
        check(&[partitions, recovery, down], &[down, recovery]);
    }

    #[test]
    fn findings_that_explain_each_other_remain() {
        let both =
            ["critical renewal AgentNotRunning demo-1: condition", "critical kafka KafkaNotRunning demo-1: Kafka"];
        check(&both, &both);
    }

    #[test]
    fn unrelated_findings_are_sorted_by_severity_and_area() {
        let sorted = [
            "critical disk DiskFull demo-0: disk",
            "critical certificates HostNotCovered demo-2: certificate node",
            "critical files SecretFileExposed demo-1: keystore.pem",
            "critical kafka KafkaNotRunning demo-1: Kafka",
            "critical agent AgentNotRunning demo-2: agent",
            "unknown disk LogDirUnreadable demo-1: disk",
            "warning disk LogDirNearlyFull demo-1: disk",
            "warning files RestartPending demo-1: server.properties",
        ];
        let mut reversed = sorted;
        reversed.reverse();
        check(&reversed, &sorted);
    }

    #[test]
    fn consequences_are_evidence_with_their_reason() {
        let mut report = report(&["critical kafka KafkaNotRunning demo-1: Kafka"]);
        let finding = |pod: &str, reason: &'static str, cause: &str| {
            CheckedObject::of_pod(DoctorArea::Agent, pod, "x").critical(reason.parse::<ReasonText>().unwrap(), cause)
        };
        report.add_check([
            finding("demo-0", "PartitionsUnderMinIsr", "7 partitions").with_evidence("not shown"),
            finding("demo-2", "PartitionsUnderMinIsr", "8 partitions"),
            finding("demo-2", "KafkaNotRunning", "it has ended").with_evidence("exit code 1"),
        ]);
        let findings = report.findings();
        let evidence: Vec<&str> = findings[0].evidence.iter().map(BoundedText::as_str).collect();
        let want = ["demo-2: x: it has ended", "exit code 1", "PartitionsUnderMinIsr: 7 partitions"];
        assert_eq!((evidence, findings.len(), report.check_count), (want.to_vec(), 1, 2));
    }

    #[test]
    fn cause_comes_before_symptoms_on_other_nodes() {
        let sorted = [
            "critical agent BrokerFrozen demo-2: condition",
            "critical kafka PodNotReady demo-0: pod",
            "warning agent QuorumNotObservable demo-0: condition",
            "warning certificates OldCaRetained demo-0: truststore",
        ];
        let mut reversed = sorted;
        reversed.reverse();
        check(&reversed, &sorted);
    }

    #[test]
    fn earlier_crash_is_apart_from_a_present_one() {
        let both = ["critical kafka KafkaEnded demo-2: Kafka", "warning kafka KafkaEnded demo-0: Kafka"];
        check(&both, &both);
    }

    #[test]
    fn small_step_of_a_clock_explains_only_symptoms() {
        let clock = "warning clock ClockNotSynchronized demo-1: clock";
        let symptom = "critical agent PartitionsUnderMinIsr demo-0: condition";
        check(&[symptom, clock], &["critical clock ClockNotSynchronized demo-1: clock"]);
        let expired = "critical kafka LeafExpired demo-1: Kafka";
        check(&[symptom, clock, expired], &[expired, clock]);
    }

    #[test]
    fn advice_explains_nothing() {
        let both = ["warning agent QuorumDegraded demo-0: condition", "warning certificates CaRotationUnfinished CA"];
        check(&both, &both);
    }

    #[test]
    fn many_consequences_are_shortened() {
        let findings = report(&[
            "critical machine MachineNotReady demo-1: machine",
            "critical network NodeCutOff demo-1: network",
            "critical kafka PodNotReady demo-1: pod",
            "critical quorum QuorumDegraded controller quorum",
            "unknown agent AgentNotResponding demo-1: agent",
            "warning agent PeerStatusUnknown demo-0: condition",
        ])
        .findings();
        let evidence: Vec<&str> = findings[0].evidence.iter().map(BoundedText::as_str).collect();
        let others = "further consequences: AgentNotResponding, PeerStatusUnknown";
        assert_eq!(evidence, ["NodeCutOff: cause", "PodNotReady: cause", "QuorumDegraded: cause", others]);
        assert_eq!(findings.len(), 1);
    }

    #[test]
    fn skipped_checks_are_listed_once() {
        let mut report = DoctorReport::default();
        report.add_unchecked("the jar");
        report.add_unchecked("the jar");
        assert_eq!(report.unchecked, [BoundedText::new("the jar")]);
    }
}
