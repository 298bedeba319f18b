//! Checks why the containers of a pod have ended, from their states and the ends of their logs.

use std::time::{Duration, SystemTime};

use crate::base::reporting::{BoundedText, pluralize, rfc3339};
use crate::base::{Reason, Severity, error_chain};
use crate::diagnosis::{
    CheckedObject, DoctorArea, DoctorFinding, DoctorSeverity, NextCommand, end_without_secrets, without_secrets,
};
use crate::doctor::checks::kafka_log;
use crate::doctor::checks::kafka_log::LoggedError;
use crate::health;
use crate::health::Snapshot;
use crate::kubernetes::{ApiError, ContainerExit, ExitSequel, INIT_CONTAINER, SIDECAR_CONTAINER};
use crate::workloads::ClusterPod;

/// What is wrong with the containers of a pod. The log of one container has the details.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ContainerFault {
    InitFailed(ContainerExit),
    KafkaFailed(ContainerExit, DoctorSeverity),
    AgentEnded(ContainerExit),
    /// Kafka runs in the container with this name, and the pod is not ready.
    KafkaNotReady(String),
}

/// The end of a container's log.
pub type ContainerLog = Result<String, ApiError>;

/// A Kafka that has failed within this time explains why its pod is not ready. A restart takes less.
const RESTART_DURATION: Duration = Duration::from_mins(10);

/// A failure from which Kafka has recovered is a warning for this time, as long as Kubernetes keeps its Events.
const WARNING_DURATION: Duration = Duration::from_hours(1);

/// 128 plus the number of the signal.
const SIGKILL_EXIT_CODE: i32 = 137;

/// `init` ends with this code while it waits for something.
const RETRY_EXIT_CODE: i32 = 1;

/// With `OnRootMismatch`, which the injection sets, a new pod does not repair the files below the root of a volume.
const OWNER_REMEDY: &str = "if files on the disk belong to another user, set `fsGroupChangePolicy: Always` in the pod's \
                            securityContext for one start, and delete the pod";

/// The faults of a pod. One that is being deleted has none: its containers are stopped on purpose.
pub fn container_faults(pod: &ClusterPod, now: SystemTime) -> Vec<ContainerFault> {
    if pod.metadata.deletion_timestamp.is_some() {
        return Vec::new();
    }
    if let Some(exit) = pod.last_exit(INIT_CONTAINER).filter(ContainerExit::is_failure) {
        return vec![ContainerFault::InitFailed(exit)];
    }
    let agent = pod.last_exit(SIDECAR_CONTAINER).filter(|exit| exit.sequel != ExitSequel::Running);
    let mut faults = Vec::from_iter(agent.map(ContainerFault::AgentEnded));
    let Some(kafka) = pod.kafka_container() else { return faults };
    let is_ready = pod.not_ready_reason().is_none();
    let failure = pod.last_exit(kafka).filter(ContainerExit::is_failure);
    let failure = failure.and_then(|exit| Some((failure_severity(&exit, is_ready, now)?, exit)));
    if let Some((severity, exit)) = failure {
        faults.push(ContainerFault::KafkaFailed(exit, severity));
    } else if faults.is_empty() && !is_ready && pod.is_running(kafka) {
        faults.push(ContainerFault::KafkaNotReady(kafka.to_owned()));
    }
    faults
}

/// The finding about a JVM that may use only IPv4, in a pod without it. Kafka's last error does not show that.
pub fn ipv6_disabled(pod: &ClusterPod) -> Option<DoctorFinding> {
    let option = "-Djava.net.preferIPv4Stack=true";
    let variable = pod.kafka_variable_with(option).filter(|_| pod.has_only_ipv6() && !pod.is_ready())?;
    let cause = format!("the pod has only IPv6, which {option} turns off; remove that option from {variable}");
    let found = CheckedObject::of_pod(DoctorArea::Network, pod.name(), "Kafka").critical(Reason::Ipv6Disabled, cause);
    Some(found.with_next(NextCommand::Describe))
}

impl ContainerFault {
    /// The container whose log has the details, and whether that is the log of its previous run.
    pub fn log(&self) -> (&str, bool) {
        match self {
            Self::InitFailed(exit) | Self::KafkaFailed(exit, _) | Self::AgentEnded(exit) => {
                (&exit.container, exit.is_previous())
            }
            Self::KafkaNotReady(container) => (container, false),
        }
    }

    /// A Kafka that serves again explains no other finding, even if Kubernetes does not report its pod as ready.
    pub fn consider_status(&mut self, snapshot: &Snapshot, now: SystemTime) {
        if let Self::KafkaFailed(exit, severity) = self
            && exit.sequel == ExitSequel::Running
            && health::readyz(snapshot, now).failures().is_empty()
        {
            *severity = DoctorSeverity::Warning;
        }
    }

    /// Whether the node does not start, and waiting will not change that.
    pub fn prevents_start(&self) -> bool {
        match self {
            Self::InitFailed(exit) => exit.exit_code != RETRY_EXIT_CODE,
            Self::KafkaFailed(_, severity) => *severity == DoctorSeverity::Critical,
            Self::AgentEnded(_) | Self::KafkaNotReady(_) => false,
        }
    }

    /// Whether Kafka does not run, or has just ended by itself. Its agent may still report a recovery of the logs.
    pub fn is_crash(&self) -> bool {
        let Self::KafkaFailed(exit, DoctorSeverity::Critical) = self else { return false };
        exit.sequel != ExitSequel::Running || exit.exit_code != SIGKILL_EXIT_CODE
    }

    /// `snapshot` is the status of the pod's agent, if it responds.
    pub fn evaluate(&self, pod: &str, log: &ContainerLog, snapshot: Option<&Snapshot>) -> Option<DoctorFinding> {
        let object = |area, name| CheckedObject::of_pod(area, pod, name);
        let mut finding = match self {
            Self::InitFailed(exit) => {
                init_failure(&object(DoctorArea::Kafka, "init"), exit, log).with_evidence(history(pod, exit))
            }
            Self::AgentEnded(exit) => {
                let cause =
                    format!("the pod's probes fail, because its agent has {}", describe_kraftlet_exit(exit, log));
                let finding = object(DoctorArea::Agent, "agent").critical(Reason::AgentNotRunning, cause);
                finding.with_evidence(history(pod, exit))
            }
            Self::KafkaFailed(exit, severity) => {
                let finding = evaluate_kafka_exit(&object(DoctorArea::Kafka, "Kafka"), exit, log);
                DoctorFinding { severity: *severity, ..finding }.with_evidence(history(pod, exit))
            }
            Self::KafkaNotReady(_) => match log {
                Ok(log) => evaluate_rejection(&object(DoctorArea::Kafka, "Kafka"), log)?,
                Err(error) => {
                    let cause = describe_unread_log(pod, error);
                    return Some(object(DoctorArea::Kafka, "Kafka").unknown(Reason::LogNotRead, cause));
                }
            },
        };
        if finding.reason == Reason::NodePrincipalDenied {
            finding = finding.with_evidence_lines(snapshot.into_iter().flat_map(principals));
        }
        if let Err(error) = log {
            finding = finding.with_evidence(describe_unread_log(pod, error));
        }
        let (container, is_previous) = self.log();
        Some(finding.with_next(NextCommand::ContainerLog { container: BoundedText::new(container), is_previous }))
    }
}

/// `None` if the failure is too old to matter.
fn failure_severity(exit: &ContainerExit, is_ready: bool, now: SystemTime) -> Option<DoctorSeverity> {
    let age = exit.ended_at.and_then(|ended_at| now.duration_since(ended_at).ok()).unwrap_or_default();
    if exit.sequel != ExitSequel::Running || !is_ready && age < RESTART_DURATION {
        return Some(DoctorSeverity::Critical);
    }
    (age < WARNING_DURATION).then_some(DoctorSeverity::Warning)
}

/// The remedy is at the end of `init`'s first error, or in the lines after its errors. So these come first in the evidence.
fn init_failure(init: &CheckedObject, exit: &ContainerExit, log: &ContainerLog) -> DoctorFinding {
    let mut lines = exit.message.trim().lines();
    let first = lines.next().unwrap_or_default();
    let shortened = ContainerExit { message: first.to_owned(), ..exit.clone() };
    let cause = format!("Kafka cannot start, because `init` has {}", describe_kraftlet_exit(&shortened, log));
    let mut evidence = Vec::from_iter(lines.filter(|line| !line.trim().is_empty()));
    let labels = [Severity::Refusal, Severity::Warning].map(|severity| severity.label(""));
    evidence.sort_by_key(|line| labels.iter().any(|label| line.starts_with(label)));
    let mut finding = init.critical(Reason::InitFailed, &cause);
    if cause.chars().count() > BoundedText::MAX_CHARS {
        finding = finding.with_evidence(end_without_secrets(first));
    }
    finding.with_evidence_lines(evidence.into_iter().map(end_without_secrets))
}

fn evaluate_kafka_exit(kafka: &CheckedObject, exit: &ContainerExit, log: &ContainerLog) -> DoctorFinding {
    if exit.is_oom_killed() {
        let cause = "the kernel has killed Kafka (OOMKilled): the container needs more memory than its limit or the \
                     machine allows; the limit must be well above the heap (-Xmx)";
        return kafka.critical(Reason::KafkaOomKilled, cause);
    }
    let code = exit.exit_code;
    let error = log.as_ref().ok().and_then(|log| kafka_log::last_error(log));
    // An error that Kafka has survived does not explain a kill.
    let Some(LoggedError { reason, lines, is_fatal }) =
        error.filter(|error| error.is_fatal || code != SIGKILL_EXIT_CODE)
    else {
        let cause = if code == SIGKILL_EXIT_CODE {
            "Kafka was killed with SIGKILL; the Events of its pod show whether a probe has failed".to_owned()
        } else {
            format!("Kafka has exited with code {code}")
        };
        let found = kafka.critical(Reason::KafkaEnded, cause).with_evidence_lines(last_words(exit, log));
        if log.as_ref().is_ok_and(|log| kafka_log::has_unknown_format(log)) {
            return found.with_evidence(format_args!("not checked: Kafka's log: {}", kafka_log::UNKNOWN_FORMAT));
        }
        return found;
    };
    let root_cause = lines.last().map(BoundedText::as_str).unwrap_or_default();
    let finding = if is_fatal {
        kafka.critical(reason, format_args!("{}: {root_cause}", describe_kind(reason)))
    } else {
        let cause = format!("Kafka has exited with code {code}; its last error may be the cause: {root_cause}");
        kafka.critical(Reason::KafkaEnded, cause)
    };
    // The exceptions that are nearest to the root cause name the file or the port.
    let context = lines.iter().rev().skip(1).take(3).rev();
    let is_denied = lines.iter().any(|line| line.as_str().contains("AccessDeniedException"));
    finding.with_evidence_lines(context).with_evidence_lines(is_denied.then_some(OWNER_REMEDY))
}

/// The finding about a running Kafka that the other nodes do not accept.
fn evaluate_rejection(kafka: &CheckedObject, log: &str) -> Option<DoctorFinding> {
    let denied = kafka_log::own_denied_request(log).map(|line| (Reason::NodePrincipalDenied, line));
    let (reason, line) = denied.or_else(|| Some((Reason::LoginRejected, kafka_log::own_failed_login(log)?)))?;
    Some(kafka.critical(reason, describe_kind(reason)).with_evidence(line))
}

fn describe_kind(reason: Reason) -> &'static str {
    match reason {
        Reason::KafkaOutOfMemory => "Kafka has run out of memory",
        Reason::KafkaOutOfFileDescriptors => "Kafka has run out of file descriptors",
        Reason::KafkaPortInUse => "Kafka has exited because another process uses one of its ports",
        Reason::KafkaClassNotFound => "Kafka has exited because a class is not on its class path",
        Reason::KafkaStoreUnreadable => "Kafka has exited because it cannot read a keystore or truststore",
        Reason::KafkaDiskFailed => "Kafka has exited because it cannot use a log directory",
        Reason::KafkaConfigurationInvalid => "Kafka has exited because it rejects its properties",
        Reason::OAuthProviderUnreachable => {
            "Kafka has exited because it cannot fetch the OAuth provider's keys from sasl.oauthbearer.jwks.endpoint.url"
        }
        Reason::NodePrincipalDenied => {
            "the controllers deny this node, whose principal must be a super user or have the ACL ClusterAction on the \
             cluster"
        }
        Reason::LoginRejected => {
            "Kafka cannot log in to the other nodes: its SASL user or password differs from theirs"
        }
        _ => "Kafka has exited with a fatal error",
    }
}

/// Continues "it has".
fn describe_kraftlet_exit(exit: &ContainerExit, log: &ContainerLog) -> String {
    if exit.is_oom_killed() {
        return "exceeded its memory limit (OOMKilled)".to_owned();
    }
    let last_words = last_words(exit, log).map(|words| format!(": {words}")).unwrap_or_default();
    format!("exited with code {}{last_words}", exit.exit_code)
}

/// The termination message, or else the last line of the log.
fn last_words(exit: &ContainerExit, log: &ContainerLog) -> Option<BoundedText> {
    let message = exit.message.trim();
    if !message.is_empty() {
        return Some(without_secrets(message.trim_start_matches("error: ")));
    }
    log.as_ref().ok()?.lines().rfind(|line| !line.trim().is_empty()).map(without_secrets)
}

fn history(pod: &str, exit: &ContainerExit) -> String {
    let ContainerExit { container, exit_code, .. } = exit;
    let time = exit.ended_at.map(|ended_at| format!(" at {:.0}", rfc3339(ended_at))).unwrap_or_default();
    let restarts = pluralize(usize::try_from(exit.restart_count).unwrap_or(usize::MAX), "restart");
    let state = if exit.sequel == ExitSequel::Running { "it is running again" } else { "it is not running" };
    format!("container {container} of {pod} exited{time} with code {exit_code}; after {restarts}, {state}")
}

/// The principals of a node on listeners without SASL and without mapping rules.
fn principals(snapshot: &Snapshot) -> impl Iterator<Item = String> {
    snapshot.certificates.iter().filter_map(|certificate| {
        let subject = &certificate.installed.as_ref()?.subject;
        Some(format!("certificate {} has the principal User:{subject}", certificate.name))
    })
}

fn describe_unread_log(pod: &str, error: &ApiError) -> String {
    let cause = if error.is_forbidden() { "no permission to get pods/log".to_owned() } else { error_chain(error) };
    format!("the log of {pod} was not read: {cause}")
}
