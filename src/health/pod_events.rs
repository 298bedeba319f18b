//! The Kubernetes Events to write for a pod: what is new in a snapshot, compared with the previous one.
//!
//! Only a few things cause Events, because the API server stores them: a finished renewal, a required restart, and a
//! condition that begins to affect the service. The status and the log have the same reasons and messages.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, SystemTime};

use serde::Serialize;

use crate::base::Reason;
use crate::base::reporting::{BoundedText, HealthCondition, ReasonText, rfc3339};
use crate::health::snapshot::{CertificateSnapshot, ChannelSnapshot, Snapshot};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodEvent {
    pub event_type: EventType,
    /// The certificate that the Event concerns, if any.
    pub certificate: Option<BoundedText>,
    pub reason: ReasonText,
    pub message: BoundedText,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum EventType {
    Normal,
    Warning,
}

/// More than a node's certificates and conditions normally cause at once.
pub const MAX_EVENTS: usize = 16;

/// Reasons that also occur while Kafka starts or stops cause no warning for this long.
const KAFKA_RESTART_GRACE: Duration = Duration::from_secs(45);

/// The Events for the difference between two snapshots, the most severe first. If there is no previous snapshot,
/// because the agent has just started, only warnings.
pub fn new_events(before: Option<&Snapshot>, now: &Snapshot) -> Vec<PodEvent> {
    let renewals: Vec<PodEvent> = now.certificates.iter().filter_map(|one| renewal_event(before, now, one)).collect();
    let mut all = condition_events(before, now);
    // If a certificate has no leaf, its failed renewal and its condition have the same reason. One Event is enough.
    all.retain(|one| renewals.iter().all(|renewal| renewal.reason != one.reason));
    all.extend(restart_event(before, now));
    all.extend(renewals);
    // Warnings come first.
    all.sort_by_key(|one| one.event_type == EventType::Normal);
    all.truncate(MAX_EVENTS);
    all
}

/// Whether a failure with this reason and duration may only mean that Kafka is starting or stopping.
pub fn may_be_kafka_restart(reason: Reason, lasted: Duration) -> bool {
    use Reason::{EngineReportMissing, ListenerNotResponding, ListenerUnreachable, PeerUnreachable};
    lasted < KAFKA_RESTART_GRACE
        && matches!(reason, ListenerUnreachable | ListenerNotResponding | EngineReportMissing | PeerUnreachable)
}

/// The Event for a renewal that has ended since `before`, if it failed or installed a new leaf.
fn renewal_event(before: Option<&Snapshot>, now: &Snapshot, certificate: &CertificateSnapshot) -> Option<PodEvent> {
    let outcome = certificate.last_renewal.as_ref()?;
    let previous = before.and_then(|before| before.certificates.iter().find(|one| one.name == certificate.name));
    if previous.and_then(|previous| previous.last_renewal.as_ref()) == Some(outcome) {
        return None;
    }
    let same_reason = now.conditions.iter().filter(|one| one.reason == outcome.reason);
    let since = same_reason.map(|one| one.since).min().unwrap_or(outcome.ended_at);
    let lasted = outcome.ended_at.duration_since(since).unwrap_or_default();
    let is_brief = outcome.reason.known().is_some_and(|one| may_be_kafka_restart(one, lasted));
    let event_type = if outcome.has_new_leaf() && before.is_some() {
        EventType::Normal
    } else if outcome.is_success() || is_brief || now.is_restart_symptom(&outcome.reason) {
        return None;
    } else {
        EventType::Warning
    };
    // The expiry date comes first, because a long message is truncated at its end.
    let leaf = match &certificate.installed {
        Some(leaf) => format!("fingerprint {}, valid until {}", leaf.fingerprint.short(), rfc3339(leaf.not_after)),
        None => "not installed".to_owned(),
    };
    Some(PodEvent {
        event_type,
        certificate: Some(certificate.name.clone()),
        reason: outcome.reason.clone(),
        message: BoundedText::new(format_args!("certificate {} ({leaf}): {}", certificate.name, outcome.message)),
    })
}

/// One Event for all channels that need a restart of Kafka. After the deadline, their conditions cause Events.
fn restart_event(before: Option<&Snapshot>, now: &Snapshot) -> Option<PodEvent> {
    let known =
        |channel: &ChannelSnapshot| before?.channels.iter().find(|one| one.name == channel.name)?.restart_needed_by;
    let new = now.channels.iter().filter_map(|one| {
        let by = one.restart_needed_by.filter(|by| *by > now.taken_at && known(one) != Some(*by))?;
        Some((by, one.name.as_str()))
    });
    let (deadlines, names): (Vec<SystemTime>, Vec<&str>) = new.unzip();
    let (by, names) = (rfc3339(deadlines.into_iter().min()?), names.join(", "));
    let message = format!("Kafka must be restarted before {by}; only a restart renews the certificate of: {names}");
    Some(warning(Reason::RestartNeeded.into(), message))
}

/// One Event for each reason of which more conditions affect the service than before.
fn condition_events(before: Option<&Snapshot>, now: &Snapshot) -> Vec<PodEvent> {
    let previous = before.map(active_conditions).unwrap_or_default();
    let mut events = Vec::new();
    for (reason, all) in active_conditions(now) {
        let [first, others @ ..] = all.as_slice() else { continue };
        if previous.get(reason).is_some_and(|previous| previous.len() >= all.len()) {
            continue;
        }
        let more = if others.is_empty() { "" } else { &format!(" (and {} more with this reason)", others.len()) };
        events.push(warning(reason.clone(), format_args!("{}{more}", first.message)));
    }
    events
}

fn warning(reason: ReasonText, message: impl fmt::Display) -> PodEvent {
    PodEvent { event_type: EventType::Warning, certificate: None, reason, message: BoundedText::new(message) }
}

/// By reason: the conditions that affected the service when the snapshot was taken, without those of a restart.
fn active_conditions(snapshot: &Snapshot) -> BTreeMap<&ReasonText, Vec<&HealthCondition>> {
    let mut all: BTreeMap<&ReasonText, Vec<&HealthCondition>> = BTreeMap::new();
    for condition in &snapshot.conditions {
        if condition.affects_service(snapshot.taken_at) && !snapshot.is_restart_symptom(&condition.reason) {
            all.entry(&condition.reason).or_default().push(condition);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::{at, full_snapshot};

    /// Compares the Events of a changed snapshot with `want`. `began` changes the previous snapshot; `None`: there is
    /// none.
    fn check(began: Option<fn(&mut Snapshot)>, change: impl FnOnce(&mut Snapshot), want: &[(EventType, &str, &str)]) {
        let before = began.map(|began| {
            let mut before = full_snapshot();
            began(&mut before);
            before
        });
        let mut now = before.clone().unwrap_or_else(full_snapshot);
        change(&mut now);
        let got = new_events(before.as_ref(), &now);
        let got: Vec<_> = got.iter().map(|one| (one.event_type, one.reason.as_str(), one.message.as_str())).collect();
        assert_eq!(got, want);
        assert_eq!(new_events(Some(&now), &now), [], "an unchanged snapshot causes no Event");
    }

    fn end_renewal(snapshot: &mut Snapshot, reason: &'static str, message: &str, seconds: u64) {
        let outcome = snapshot.certificates[0].last_renewal.as_mut().unwrap();
        outcome.reason = reason.parse::<ReasonText>().unwrap();
        outcome.message = BoundedText::new(message);
        outcome.ended_at = at(seconds);
    }

    fn condition(reason: &'static str, since: u64, deadline: u64) -> HealthCondition {
        HealthCondition {
            reason: reason.parse::<ReasonText>().unwrap(),
            message: BoundedText::new(format_args!("{reason} since {since}")),
            since: at(since),
            deadline: at(deadline),
            remedy: None,
        }
    }

    fn unchanged(_: &mut Snapshot) {}

    const RESTART: (EventType, &str, &str) = (
        EventType::Warning,
        "RestartNeeded",
        "Kafka must be restarted before 2027-01-15T08:01:50Z; only a restart renews the certificate of: raft client",
    );

    #[test]
    fn new_agent_reports_only_warnings() {
        check(None, unchanged, &[RESTART]);
        check(None, |now| now.channels.clear(), &[]);
        let unreachable = "certificate node (not installed): connection refused";
        check(
            None,
            |now| {
                now.channels.clear();
                now.certificates[0].installed = None;
                end_renewal(now, "SignerUnreachable", "connection refused", 58);
                now.conditions = vec![condition("SignerUnreachable", 58, 58), condition("QuorumWedged", 9, 9)];
            },
            &[
                (EventType::Warning, "QuorumWedged", "QuorumWedged since 9"),
                (EventType::Warning, "SignerUnreachable", unreachable),
            ],
        );
    }

    #[test]
    fn renewal_event_names_the_installed_leaf() {
        let leaf = "certificate node (fingerprint 9f91161f, valid until 2027-01-15T08:02:00Z)";
        let event = |kind, reason, message: &str| (kind, reason, format!("{leaf}: {message}"));
        for (reason, want) in [
            ("LeafRenewed", Some(EventType::Normal)),
            ("ListenersRenewed", Some(EventType::Normal)),
            ("LeafVerified", None),
            ("SourceNotRenewed", Some(EventType::Warning)),
            ("NewLeafHandshakeFailed", Some(EventType::Warning)),
        ] {
            let want = want.map(|kind| event(kind, reason, "the result"));
            let want: Vec<_> = want.iter().map(|(kind, reason, text)| (*kind, *reason, text.as_str())).collect();
            check(Some(unchanged), |now| end_renewal(now, reason, "the result", 60), &want);
        }
        check(Some(unchanged), |now| now.certificates[0].attempts = 7, &[]);
    }

    #[test]
    fn slow_start_of_kafka_causes_a_warning() {
        let message = "certificate node (fingerprint 9f91161f, valid until 2027-01-15T08:02:00Z): connection refused";
        for (seconds, want) in [(0, None), (44, None), (45, Some((EventType::Warning, "ListenerUnreachable", message)))]
        {
            let fails = |now: &mut Snapshot| {
                end_renewal(now, "ListenerUnreachable", "connection refused", seconds);
                now.conditions.push(condition("ListenerUnreachable", 0, 120));
            };
            check(Some(unchanged), fails, want.as_slice());
        }
    }

    #[test]
    fn required_restart_is_reported_once_per_deadline() {
        let none = |before: &mut Snapshot| before.channels[1].restart_needed_by = None;
        check(Some(none), |now| now.channels[1].restart_needed_by = Some(at(110)), &[RESTART]);
        check(Some(none), |now| now.channels[1].restart_needed_by = Some(at(60)), &[]);
        let both = "Kafka must be restarted before 2027-01-15T08:01:50Z; only a restart renews the certificate of: \
                    raft client, replica fetcher";
        let two = |now: &mut Snapshot| {
            now.channels[1].restart_needed_by = Some(at(110));
            now.channels[2].restart_needed_by = Some(at(130));
        };
        check(Some(none), two, &[(EventType::Warning, "RestartNeeded", both)]);
        check(Some(unchanged), |now| now.channels[1].restart_needed_by = None, &[]);
    }

    #[test]
    fn condition_is_reported_at_its_deadline() {
        let restart = (EventType::Warning, "RestartNeeded", "raft client keeps leaf cba06b57");
        check(Some(unchanged), |now| now.taken_at = at(109), &[]);
        check(Some(unchanged), |now| now.taken_at = at(110), &[restart]);
        check(Some(unchanged), |now| now.conditions.push(condition("QuorumDegraded", 60, 600)), &[]);
        let one_condition = |before: &mut Snapshot| before.conditions = vec![condition("ControllerNotVoter", 1, 2)];
        check(Some(one_condition), |now| now.conditions[0].message = BoundedText::new("other numbers"), &[]);
        let two =
            (EventType::Warning, "ControllerNotVoter", "ControllerNotVoter since 1 (and 1 more with this reason)");
        check(Some(one_condition), |now| now.conditions.push(condition("ControllerNotVoter", 3, 4)), &[two]);
    }

    #[test]
    fn symptom_is_reported_only_if_it_outlasts_the_start() {
        let starting = |before: &mut Snapshot| {
            before.is_starting_or_stopping = true;
            before.conditions = vec![condition("ControllerWedged", 9, 9)];
        };
        check(Some(unchanged), starting, &[]);

        let slow_listener = |now: &mut Snapshot| {
            end_renewal(now, "ListenerUnreachable", "connection refused", 60);
            now.conditions.push(condition("ListenerUnreachable", 0, 120));
        };
        check(Some(starting), slow_listener, &[]);

        let wedged = (EventType::Warning, "ControllerWedged", "ControllerWedged since 9");
        check(Some(starting), |now| now.is_starting_or_stopping = false, &[wedged]);

        let lost = (EventType::Warning, "MetadataLost", "MetadataLost since 9");
        check(Some(starting), |now| now.conditions.push(condition("MetadataLost", 9, 9)), &[lost]);
    }

    #[test]
    fn events_are_bounded_and_warnings_come_first() {
        let many = |now: &mut Snapshot| {
            now.taken_at = at(110);
            let one = now.certificates[0].clone();
            now.certificates =
                (0..99).map(|number| CertificateSnapshot { name: BoundedText::new(number), ..one.clone() }).collect();
        };
        let mut now = full_snapshot();
        many(&mut now);
        let got = new_events(Some(&full_snapshot()), &now);
        assert_eq!(got.len(), MAX_EVENTS);
        assert_eq!(got[0].event_type, EventType::Warning);
        assert_eq!(got[1].certificate, Some(BoundedText::new("0")));
    }
}
