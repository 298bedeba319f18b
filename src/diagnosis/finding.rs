//! A finding of the doctor: the affected object, the cause, the evidence, and the next command.
//!
//! Readers may not know kraftlet. So a finding names the object and the cause, and its evidence has addresses and
//! numbers.

use std::fmt;

use serde::Serialize;

use crate::base::named_enum;
use crate::base::reporting::{BoundedText, ReasonText, json_format};

/// Ordered from the most severe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DoctorSeverity {
    /// The quorum cannot commit anything, so the whole cluster is affected.
    Outage,
    /// Something fails now.
    Critical,
    /// It could not be checked.
    Unknown,
    /// It will fail later unless it is repaired.
    Warning,
}

/// The area of a finding, ordered from causes to consequences.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DoctorArea {
    /// The machine of a pod, which Kubernetes calls a node.
    Machine,
    Clock,
    /// The names of the nodes, and the connections between them.
    Network,
    /// Kubernetes, webhook, signer, and the ConfigMap of the settings.
    Installation,
    /// Log directories and their file systems.
    Disk,
    /// Failed renewals of certificates, as the agents report them.
    Renewal,
    /// Keystores, truststores and their certificates.
    Certificates,
    /// `server.properties` and the files beside it.
    Files,
    /// kraftlet's `SslEngineFactory` in Kafka.
    Engine,
    /// Kafka's listeners.
    Kafka,
    /// The controller quorum and a node's part in it.
    Quorum,
    /// The sidecar, and the conditions that it reports.
    Agent,
}

named_enum!(DoctorSeverity: Outage = "outage", Critical = "critical", Unknown = "unknown", Warning = "warning");

named_enum!(DoctorArea: Machine = "machine", Clock = "clock", Network = "network", Installation = "installation",
    Disk = "disk", Renewal = "renewal", Certificates = "certificates", Files = "files", Engine = "engine",
    Kafka = "kafka", Quorum = "quorum", Agent = "agent");

/// What a person can do about a finding. Each is safe to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NextCommand {
    /// Shows the status of all nodes.
    Status,
    /// Restarts the pods with a pending restart, each when it is safe.
    Restart,
    /// Restarts the node's pod when that is safe.
    RestartPod,
    /// Starts a rolling update of this StatefulSet, whose deletions the webhook checks.
    RollOut(BoundedText),
    /// Shows whether the node's pod can be restarted now.
    PlanRestart,
    /// Shows the Kubernetes Events, which tell why a pod was not created.
    Events,
    /// Changes an annotation of this object, such as `statefulset/events`. Its controller then creates missing pods at
    /// once, and not after a delay that doubles up to 1,000 s (`DefaultTypedControllerRateLimiter` of client-go).
    RetryCreation(BoundedText),
    /// Shows why a node's containers do not run: events, exit codes, termination messages.
    Describe,
    /// Checks the cluster from outside, where the states and logs of containers show why they have ended.
    Doctor,
    /// Shows the log of a container of the node's pod, or of its previous run.
    ContainerLog { container: BoundedText, is_previous: bool },
    /// Shows what `init` would do for a node, or why it refuses.
    Explain,
    /// Renews the node's certificates.
    Renew,
    /// Shows the clients and their failed handshakes.
    Clients,
    /// Stores the revocations that only the agents have.
    RestoreRevocations,
    /// Shows which features can be finalized, or what blocks that.
    Upgrade,
    /// Releases the registrations of removed controllers that have stopped.
    Unblock,
    /// Gives the node's broker its share of the replicas.
    Rebalance,
    /// Prints the plan for the recovery of the quorum.
    RecoverQuorum,
    /// Prints the plan for the replacement of the node.
    Replace,
    /// Shows the stage of a CA rotation, and what it waits for.
    RotateCa,
    /// Checks webhook and signer.
    Check,
    /// Shows the log of this Deployment of the installation.
    Log(&'static str),
    /// Shows this machine's time.
    Date,
}

/// Whether a finding advises to stop its pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StopAdvice {
    Unstated,
    /// In this line of its evidence.
    Evidence(BoundedText),
    /// Its cause warns against that.
    Withdrawn,
}

/// An object that a check examines. It creates the findings about the object.
pub(crate) struct CheckedObject {
    area: DoctorArea,
    pod: Option<BoundedText>,
    name: BoundedText,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DoctorFinding {
    #[serde(with = "json_format")]
    pub severity: DoctorSeverity,
    #[serde(with = "json_format")]
    pub area: DoctorArea,
    pub reason: ReasonText,
    /// `None` if the finding is about the cluster. Of several pods with the same cause, the first.
    pub pod: Option<BoundedText>,
    /// The affected object, for example `demo-1: listener CLIENT`.
    pub subject: BoundedText,
    pub cause: BoundedText,
    /// At most [`DoctorFinding::MAX_EVIDENCE`] lines, and in a report up to four for the findings that it explains.
    pub evidence: Vec<BoundedText>,
    /// Its text depends on where the doctor runs.
    #[serde(skip)]
    pub next: Option<NextCommand>,
    #[serde(skip)]
    pub stop_advice: StopAdvice,
}

impl CheckedObject {
    /// An object that belongs to no single pod.
    pub(crate) fn new(area: DoctorArea, name: impl fmt::Display) -> Self {
        Self { area, pod: None, name: BoundedText::new(name) }
    }

    pub(crate) fn of_pod(area: DoctorArea, pod: &str, name: impl fmt::Display) -> Self {
        Self { pod: Some(BoundedText::new(pod)), ..Self::new(area, format_args!("{pod}: {name}")) }
    }

    pub(crate) fn critical(&self, reason: impl Into<ReasonText>, cause: impl fmt::Display) -> DoctorFinding {
        self.finding(DoctorSeverity::Critical, reason, cause)
    }

    pub(crate) fn unknown(&self, reason: impl Into<ReasonText>, cause: impl fmt::Display) -> DoctorFinding {
        self.finding(DoctorSeverity::Unknown, reason, cause)
    }

    pub(crate) fn warning(&self, reason: impl Into<ReasonText>, cause: impl fmt::Display) -> DoctorFinding {
        self.finding(DoctorSeverity::Warning, reason, cause)
    }

    pub(crate) fn finding(
        &self,
        severity: DoctorSeverity,
        reason: impl Into<ReasonText>,
        cause: impl fmt::Display,
    ) -> DoctorFinding {
        DoctorFinding {
            severity,
            area: self.area,
            reason: reason.into(),
            pod: self.pod.clone(),
            subject: self.name.clone(),
            cause: BoundedText::new(cause),
            evidence: Vec::new(),
            next: None,
            stop_advice: StopAdvice::Unstated,
        }
    }
}

impl DoctorFinding {
    /// A finding should fit on a screen.
    pub const MAX_EVIDENCE: usize = 8;

    pub fn pod(&self) -> Option<&str> {
        self.pod.as_ref().map(BoundedText::as_str)
    }

    /// Adds a line of evidence, up to the limit.
    pub fn with_evidence(mut self, evidence: impl fmt::Display) -> Self {
        if self.evidence.len() < Self::MAX_EVIDENCE {
            self.evidence.push(BoundedText::new(evidence));
        }
        self
    }

    /// Adds lines of evidence. If there are too many, the last line has the number of omitted ones.
    pub fn with_evidence_lines<T: fmt::Display>(mut self, evidence: impl IntoIterator<Item = T>) -> Self {
        let mut lines: Vec<BoundedText> = evidence.into_iter().map(BoundedText::new).collect();
        let free = Self::MAX_EVIDENCE.saturating_sub(self.evidence.len());
        if lines.len() > free {
            let shown = free.saturating_sub(1);
            let omitted = lines.len() - shown;
            lines.truncate(shown);
            lines.push(BoundedText::new(format_args!("and {omitted} more")));
        }
        self.evidence.extend(lines);
        self
    }

    /// Adds a line of evidence that is withdrawn if a new pod could not start.
    pub(crate) fn with_stop_advice(self, advice: &str) -> Self {
        Self { stop_advice: StopAdvice::Evidence(BoundedText::new(advice)), ..self.with_evidence(advice) }
    }

    pub fn with_next(self, next: NextCommand) -> Self {
        Self { next: Some(next), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Reason;

    #[test]
    fn evidence_is_limited_and_counts_omitted_lines() {
        let finding = CheckedObject::new(DoctorArea::Kafka, "a")
            .critical(Reason::KafkaNotRunning, "cause")
            .with_evidence("first")
            .with_evidence_lines(0..20);
        assert_eq!(finding.evidence.len(), DoctorFinding::MAX_EVIDENCE);
        assert_eq!(finding.evidence.last().unwrap().as_str(), "and 14 more");
        assert_eq!(finding.clone().with_evidence("no room").evidence, finding.evidence);
    }
}
