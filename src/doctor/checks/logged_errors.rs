//! Shows the newest kinds of errors that a running Kafka has logged.
//!
//! They often name a cause for which there is no check. But healthy nodes log errors too, at their start or because of a
//! faulty peer, so they are only notes. The exception is an `OutOfMemoryError`, which ends a thread or fails a request.

use std::time::{Duration, SystemTime};

use crate::base::Reason;
use crate::base::reporting::{BoundedText, pluralize};
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorReport, NextCommand, without_secrets};
use crate::doctor::checks::kafka_log::{ErrorEntry, UNKNOWN_FORMAT, error_entries, has_unknown_format};
use crate::on_call::span;

/// A fault often causes several kinds.
const MAX_KINDS: usize = 3;

/// As long as a restart of a container counts as recent.
const RECENT: Duration = Duration::from_mins(10);

/// `log` is the end of the log of Kafka's `container`, with timestamps.
pub fn check_logged_errors(pod: &str, container: &str, log: &str, now: SystemTime, report: &mut DoctorReport) {
    if has_unknown_format(log) {
        report.add_unchecked(format_args!("the errors in Kafka's log: {UNKNOWN_FORMAT}"));
    }

    let mut entries = error_entries(log);
    report.add_check(entries.iter().rev().find_map(|entry| recent_lack_of_memory(pod, container, entry, now)));

    for _ in 0..MAX_KINDS {
        let Some(newest) = entries.pop() else { break };
        let earlier = entries.extract_if(.., |entry| kind(entry).eq(kind(&newest))).count();
        let count = pluralize(earlier + 1, "time");
        let when = age(&newest, now).map(|age| format!(", most recently {} ago", span(age))).unwrap_or_default();
        let error = without_secrets(&summary(&newest));
        report.notes.push(BoundedText::new(format_args!("{pod}: Kafka has logged this error {count}{when}: {error}")));
    }
}

fn recent_lack_of_memory(pod: &str, container: &str, entry: &ErrorEntry<'_>, now: SystemTime) -> Option<DoctorFinding> {
    let age = age(entry, now).filter(|age| *age <= RECENT)?;
    let error = entry.lines.iter().find(|line| line.starts_with("java.lang.OutOfMemoryError"))?;

    let cause = format!("Kafka is still running, but ran out of memory {} ago: {}", span(age), without_secrets(error));
    let found = CheckedObject::of_pod(DoctorArea::Kafka, pod, "Kafka").critical(Reason::KafkaOutOfMemory, cause);
    let next = NextCommand::ContainerLog { container: BoundedText::new(container), is_previous: false };
    Some(found.with_evidence(without_secrets(entry.lines.first()?)).with_next(next))
}

/// An exception without a message is only the name of a class. The entry's own message then precedes it.
fn summary(entry: &ErrorEntry<'_>) -> String {
    match entry.lines.as_slice() {
        [message, .., exception] if !exception.contains(": ") => {
            format!("{message}: {exception}")
        }
        _ => root_cause(entry).to_owned(),
    }
}

/// The last exception, or the message if there is none.
fn root_cause<'a>(entry: &ErrorEntry<'a>) -> &'a str {
    entry.lines.last().copied().unwrap_or_default()
}

/// The words without digits, because ids, sizes and partitions differ each time.
fn kind<'a>(entry: &ErrorEntry<'a>) -> impl Iterator<Item = &'a str> {
    root_cause(entry).split(' ').filter(|word| !word.contains(|char: char| char.is_ascii_digit()))
}

fn age(entry: &ErrorEntry<'_>, now: SystemTime) -> Option<Duration> {
    entry.logged_at.map(|at| now.duration_since(at).unwrap_or_default())
}
