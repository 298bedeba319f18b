//! Finds in the end of Kafka's log why it has ended, or why the controllers do not accept it.
//!
//! An entry of the log begins with a line that has a level. The stack trace of an exception follows it. Kafka logs many
//! lines while it shuts down, and errors that it survives, so the last fatal entry counts.

use std::time::SystemTime;

use crate::base::reporting::BoundedText;
use crate::base::{Reason, parse_time};
use crate::diagnosis::without_secrets;

/// The error with which Kafka has ended. Its texts have no passwords.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoggedError {
    /// `KafkaEnded` if the kind of the error is not known.
    pub reason: Reason,
    /// The message of the entry, then its exceptions. The last one is the root cause.
    pub lines: Vec<BoundedText>,
    /// If not, it is only the last error, and may be unrelated to the end.
    pub is_fatal: bool,
}

/// An entry with the level ERROR or FATAL, or an error of the JVM.
pub(super) struct ErrorEntry<'a> {
    /// As in [`LoggedError::lines`].
    pub lines: Vec<&'a str>,
    /// `None` if the log was read without the timestamps of the container runtime.
    pub logged_at: Option<SystemTime>,
    is_fatal: bool,
}

pub(super) const UNKNOWN_FORMAT: &str = "the log has a format that doctor cannot read, such as JSON";

/// The kinds of errors with their texts. An earlier kind may cause a later one: without file descriptors, no store
/// and no class can be read.
const KINDS: [(Reason, &[&str]); 8] = [
    (Reason::KafkaOutOfMemory, &["OutOfMemoryError", "insufficient memory", "Could not reserve enough space"]),
    (Reason::KafkaOutOfFileDescriptors, &["Too many open files", "No file descriptors available"]),
    (Reason::KafkaPortInUse, &["Address already in use", "Address in use"]),
    (
        Reason::KafkaClassNotFound,
        &["ClassNotFoundException", "NoClassDefFoundError", "could not be found", "main class"],
    ),
    (Reason::KafkaStoreUnreadable, &["SSL keystore", "SSL truststore", "PEM keystore", "Invalid PEM", "PEM file"]),
    (Reason::NodePrincipalDenied, &["ClusterAuthorizationException", "CLUSTER_AUTHORIZATION_FAILED"]),
    (Reason::KafkaDiskFailed, &DISK_ERRORS),
    (Reason::KafkaConfigurationInvalid, &["ConfigException", "requirement failed"]),
];

/// The classes that fetch the keys of an OAuth provider at Kafka's start, since Kafka 4.1 and before it.
const KEY_FETCHERS: [&str; 2] = ["JwtValidator", "VerificationKeyResolver"];

/// The last one is from jose4j's `Get`.
const FETCH_ERRORS: [&str; 7] = [
    "java.net.ConnectException",
    "java.net.NoRouteToHostException",
    "java.net.SocketException",
    "java.net.SocketTimeoutException",
    "java.net.UnknownHostException",
    "javax.net.ssl.",
    "Non 200 status code",
];

const DISK_ERRORS: [&str; 8] = [
    "KafkaStorageException",
    "Shutdown broker because",
    "java.nio.file.",
    "No space left on device",
    "Input/output error",
    "Read-only file system",
    "Error starting LogManager",
    "meta.properties",
];

/// How the JVM begins its own errors, which have no level.
const JVM_ERRORS: [&str; 5] = [
    "Error: ",
    "Error occurred during initialization",
    "Exception in thread \"main\"",
    "Terminating due to ",
    "# There is insufficient memory",
];

/// Kafka logs most fatal errors with the level ERROR (`ProcessTerminatingFaultHandler`, `Kafka`, `LogManager`).
const FATAL_MESSAGES: [&str; 6] = [
    "fatal fault",
    "fatal exception",
    "fatal error",
    "Fatal error",
    "Shutdown broker because",
    "Shutting down because",
];

const LEVELS: [&str; 6] = ["FATAL", "ERROR", "WARN", "INFO", "DEBUG", "TRACE"];

/// The level follows the date, the time, and perhaps the name of a thread.
const MAX_WORDS_TO_LEVEL: usize = 4;

/// A node that is denied repeats its registration every few seconds.
const RECENT_LINES: usize = 100;

/// The last fatal error of `log`, or else its last error.
pub fn last_error(log: &str) -> Option<LoggedError> {
    let entries = error_entries(log);
    let position = entries.iter().rposition(|entry| entry.is_fatal).or(entries.len().checked_sub(1))?;
    let entry = entries.get(position)?;
    let mut lines = entry.lines.clone();
    if entry.is_fatal && lines.iter().skip(1).all(|line| line.contains("FatalExitError")) {
        // `Shutdown broker because all log dirs have failed` has no exception, and a `FatalExitError` has no cause. The
        // error before them has it.
        let earlier = entries.iter().take(position).rfind(|earlier| earlier.lines.len() > 1 || earlier.is_fatal);
        lines.extend(earlier.iter().flat_map(|earlier| &earlier.lines));
    }
    let is_of_kind = |texts: &[&str]| lines.iter().any(|line| texts.iter().any(|text| line.contains(text)));
    // Kafka wraps this error in a `ConfigException`.
    let reason = if is_of_kind(&KEY_FETCHERS) && is_of_kind(&FETCH_ERRORS) {
        Reason::OAuthProviderUnreachable
    } else {
        KINDS.iter().find(|(_, texts)| is_of_kind(texts)).map_or(Reason::KafkaEnded, |(reason, _)| *reason)
    };
    Some(LoggedError { reason, lines: lines.into_iter().map(without_secrets).collect(), is_fatal: entry.is_fatal })
}

/// Whether the errors of `log` would be missed. A start script may print plain lines before Kafka's JSON.
pub(super) fn has_unknown_format(log: &str) -> bool {
    let lines = log.lines().map(|line| split_timestamp(line).1);
    let mut lines = lines.filter(|line| !line.trim().is_empty());
    let Some(last) = lines.clone().next_back() else { return false };
    last.starts_with('{') || lines.all(|line| level_and_message(line).is_none())
}

/// The recent line in which a running Kafka logs that another node has rejected its login (`NetworkClient`).
pub(crate) fn own_failed_login(log: &str) -> Option<BoundedText> {
    let is_failed_login =
        |line: &&str| line.contains("failed authentication due to") && !line.contains("SSL handshake");
    let line = log.lines().rev().take(RECENT_LINES).find(is_failed_login)?;
    Some(without_secrets(level_and_message(line).map_or(line, |(_, message)| message)))
}

/// The recent line in which a running Kafka logs that a controller has denied its own request
/// (`BrokerLifecycleManager`, `ControllerRegistrationManager`).
pub fn own_denied_request(log: &str) -> Option<BoundedText> {
    let mut recent = log.lines().rev().take(RECENT_LINES);
    recent.find(|line| line.contains("controller returned error CLUSTER_AUTHORIZATION_FAILED")).map(without_secrets)
}

pub(super) fn error_entries(log: &str) -> Vec<ErrorEntry<'_>> {
    let mut entries: Vec<ErrorEntry<'_>> = Vec::new();
    let mut is_in_error = false;
    for (logged_at, line) in log.lines().map(split_timestamp) {
        if JVM_ERRORS.iter().any(|start| line.starts_with(start)) {
            entries.push(ErrorEntry { lines: vec![line], logged_at, is_fatal: true });
            is_in_error = true;
        } else if is_exception(line) {
            if is_in_error && let Some(entry) = entries.last_mut() {
                entry.lines.push(line.trim_start_matches("Caused by: "));
            }
        } else if let Some((level, message)) = level_and_message(line) {
            is_in_error = matches!(level, "ERROR" | "FATAL");
            if is_in_error {
                let is_fatal = level == "FATAL" || FATAL_MESSAGES.iter().any(|text| message.contains(text));
                entries.push(ErrorEntry { lines: vec![message], logged_at, is_fatal });
            }
        }
    }
    entries
}

/// Kafka's own timestamps have no time zone, so only the one that the container runtime puts before a line is read.
pub(super) fn split_timestamp(line: &str) -> (Option<SystemTime>, &str) {
    let (first_word, rest) = line.split_once(' ').unwrap_or_default();
    match parse_time(first_word) {
        Some(time) => (Some(time), rest),
        None => (None, line),
    }
}

fn level_and_message(line: &str) -> Option<(&str, &str)> {
    let level = line.split_whitespace().take(MAX_WORDS_TO_LEVEL).find(|word| LEVELS.contains(word))?;
    let (_, message) = line.split_once(level)?;
    Some((level, message.trim()))
}

/// Whether a line begins an exception in a stack trace, such as `java.io.IOException: Too many open files`.
fn is_exception(line: &str) -> bool {
    let class = line.split(':').next().unwrap_or_default();
    let is_class = class.contains('.') && !class.contains(char::is_whitespace);
    line.starts_with("Caused by: ") || is_class && (class.ends_with("Exception") || class.ends_with("Error"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(log: &str, reason: &str, root_cause: &str, is_fatal: bool) {
        let error = last_error(log).unwrap();
        let found = (error.reason.name(), error.lines.last().unwrap().as_str(), error.is_fatal);
        assert_eq!(found, (reason, root_cause, is_fatal), "{log}");
    }

    #[test]
    fn fatal_error_counts_and_not_the_errors_around_it() {
        let survived =
            "[2026-01-01 10:00:00,000] ERROR Error while accepting (a.B)\njava.io.IOException: Too many open files\n";
        let fatal = "[2026-01-01 10:00:01,000] ERROR Encountered fatal fault: x (a.B)\n\
                     java.lang.IllegalStateException: a\n\
                     \tat a.B.c(B.java:1)\nCaused by: java.lang.NullPointerException\n";
        let warning = "[2026-01-01 10:00:02,000] WARN ERROR is a word (a.B)\njava.lang.OutOfMemoryError: no\n";
        check(&format!("{survived}{fatal}{warning}{survived}"), "KafkaEnded", "java.lang.NullPointerException", true);
        check(survived, "KafkaOutOfFileDescriptors", "java.io.IOException: Too many open files", false);
        assert_eq!(last_error(warning), None);
        assert_eq!(last_error(""), None);
    }

    #[test]
    fn failed_log_dirs_have_the_cause_of_the_error_before() {
        let log = |cause: &str| {
            format!(
                "[2026-01-01 10:00:00,000] ERROR Error while rolling log segment (a.B)\n{cause}\n\
                 [2026-01-01 10:00:01,000] ERROR Shutdown broker because all log dirs in /data have failed (a.B)\n"
            )
        };
        let full = "java.io.IOException: No space left on device";
        check(&log(full), "KafkaDiskFailed", full, true);
        let files = "java.nio.file.FileSystemException: /data/a-0: Too many open files";
        check(&log(files), "KafkaOutOfFileDescriptors", files, true);
    }

    #[test]
    fn fatal_exit_error_has_the_cause_of_the_error_before() {
        let heap = "java.lang.OutOfMemoryError: Java heap space";
        let log = format!(
            "[2026-01-01 10:00:00,000] ERROR Error while loading the metadata (a.B)\n{heap}\n\
             [2026-01-01 10:00:01,000] ERROR Exiting Kafka due to fatal exception (a.B)\n\
             org.apache.kafka.common.internals.FatalExitError\n"
        );
        check(&log, "KafkaOutOfMemory", heap, true);
    }

    #[test]
    fn errors_of_the_jvm_have_no_level() {
        let heap = "Terminating due to java.lang.OutOfMemoryError: Java heap space";
        check(heap, "KafkaOutOfMemory", heap, true);
        let class = "java.lang.ClassNotFoundException: kafka.Kafka";
        let log = format!("Error: Could not find or load main class kafka.Kafka\nCaused by: {class}");
        check(&log, "KafkaClassNotFound", class, true);
    }
}
