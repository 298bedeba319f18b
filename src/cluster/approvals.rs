//! The changes that cannot be undone, and the entries of `approvals` with which a commit states that it intends one.
//!
//! The program that sees the real values holds such a change back, and prints its approval. It records the use of an
//! approval beside the change, so that a rollback to the same commit does not repeat it.

use std::time::{Duration, SystemTime};

use jiff::civil::Date;
use jiff::tz::TimeZone;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::base::reporting::{BoundedText, quoted, rfc3339};
use crate::base::{Finding, Reason};
use crate::cluster::config_values::is_same_value;
use crate::cluster::retention::{Retention, is_cleanup_policy, readable_value};
use crate::kafka::ConfigValues;
use crate::pki::Fingerprint;

/// The approval of one change. The message that requests the approval contains the complete entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Approval {
    /// What changes: topic/NAME, pool/STATEFULSET, or acl/TYPE/NAME for the last ACL of a resource.
    pub resource: String,
    /// The current values.
    #[schemars(extend("maxProperties" = 100))]
    pub from: ConfigValues,
    /// The new values.
    #[schemars(extend("maxProperties" = 100))]
    pub to: ConfigValues,
    /// The last day (UTC) on which the approval can be used, such as 2027-01-16. The approval is ignored while that day
    /// is more than 31 days in the future.
    pub expires: String,
}

/// A change that needs an approval. The fields are those of [`Approval`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldChange {
    pub resource: String,
    pub from: ConfigValues,
    pub to: ConfigValues,
}

/// The entries of the settings at one time.
#[derive(Debug, Clone, Copy)]
pub struct Approvals<'a> {
    pub entries: &'a [Approval],
    pub now: SystemTime,
}

/// Enough for a review, and for a rolling restart.
const PRINTED_DAYS: u32 = 7;

const MAX_DAYS: u32 = 31;

impl Approval {
    /// The name under which its use is recorded. Another date makes it another approval.
    pub fn id(&self) -> String {
        Fingerprint::of(json!([self.resource, self.from, self.to, self.expires]).to_string().as_bytes()).stored_prefix()
    }

    /// One line of YAML. The values are quoted, because Helm rounds large numbers.
    fn render(&self) -> String {
        let map = |values: &ConfigValues| {
            Vec::from_iter(values.iter().map(|(key, value)| format!("{key}: {}", json!(value)))).join(", ")
        };
        let Self { resource, from, to, expires } = self;
        format!(
            "{{resource: {}, from: {{{}}}, to: {{{}}}, expires: \"{expires}\"}}",
            json!(resource),
            map(from),
            map(to)
        )
    }
}

impl HeldChange {
    /// `None` if no key is `shortened`. A new policy with the old limits, or the old policy with new limits, can delete
    /// records that both retentions keep. So if the policy changes, all changed keys wait together.
    pub(crate) fn of_retention(
        resource: String,
        from: &Retention,
        to: &Retention,
        shortened: &[String],
    ) -> Option<Self> {
        let is_changed =
            |key: &String| from.get(key).zip(to.get(key)).is_some_and(|(old, new)| !is_same_value(old, new));
        let has_new_policy = to.keys().any(|key| is_cleanup_policy(key) && is_changed(key));
        let held = |values: &Retention| {
            let mut values = values.clone();
            values.retain(|key, _| is_changed(key) && (has_new_policy || shortened.contains(key)));
            values
        };
        (!shortened.is_empty()).then(|| Self { resource, from: held(from), to: held(to) })
    }

    pub fn of_one_key(resource: String, key: &str, from: impl ToString, to: impl ToString) -> Self {
        let value = |text: String| ConfigValues::from([(key.to_owned(), text)]);
        Self { resource, from: value(from.to_string()), to: value(to.to_string()) }
    }

    /// The name of a group may have any character. It is encoded as in a URL, so that it stays one word in messages.
    pub fn of_last_acl(kind: &str, pattern: &str) -> Self {
        let pattern = String::from_iter(form_urlencoded::byte_serialize(pattern.as_bytes()));
        Self::of_one_key(format!("acl/{kind}/{pattern}"), "access", "closed", "open")
    }

    /// Such as `retention.ms from 90d to 2h 10m`.
    pub fn describe(&self) -> String {
        let steps = self.from.iter().zip(self.to.values());
        let describe = |((key, old), new): ((&String, &String), &String)| {
            format!("{key} from {} to {}", readable_value(key, old), readable_value(key, new))
        };
        Vec::from_iter(steps.map(describe)).join(", ")
    }

    fn is_approved_by(&self, approval: &Approval) -> bool {
        let is_same = |one: &ConfigValues, other: &ConfigValues| {
            one.keys().eq(other.keys())
                && one.values().zip(other.values()).all(|(one, other)| is_same_value(one, other))
        };
        approval.resource == self.resource && is_same(&approval.from, &self.from) && is_same(&approval.to, &self.to)
    }
}

impl<'a> Approvals<'a> {
    /// The valid approvals of this change. `is_used` gets the id of one. All of them must be recorded as used.
    pub fn of(self, change: &HeldChange, is_used: impl Fn(&str) -> bool) -> Vec<&'a Approval> {
        let matching = self.entries.iter().filter(|approval| change.is_approved_by(approval));
        let valid = matching.filter(|approval| !self.has_expired(&approval.expires) && self.defect(approval).is_none());
        valid.filter(|approval| !is_used(&approval.id())).collect()
    }

    pub fn has_expired(self, expires: &str) -> bool {
        expires.parse().is_ok_and(|date: Date| date < self.date_after(0))
    }

    /// An approval that works, as one line of YAML.
    pub fn entry(self, change: &HeldChange, is_used: impl Fn(&str) -> bool) -> String {
        let HeldChange { resource, from, to } = change.clone();
        let mut approval = Approval { resource, from, to, expires: String::new() };
        for days in (PRINTED_DAYS..=MAX_DAYS).chain(0..PRINTED_DAYS) {
            approval.expires = self.date_after(days).to_string();
            if !is_used(&approval.id()) {
                break;
            }
        }
        approval.render()
    }

    /// The `problem`, followed by its [`Self::entry`]. A message that is too long loses the end of the problem.
    pub fn request(self, problem: &str, change: &HeldChange, is_used: impl Fn(&str) -> bool) -> String {
        let matching = self.entries.iter().filter(|entry| change.is_approved_by(entry));
        let defect = matching.filter_map(|entry| self.defect(entry)).next();
        let ignored = defect.map_or_default(|defect| format!(". Its approval is ignored, because {defect}"));
        let entry = self.entry(change, is_used);
        let advice = format!(". To approve it, add this entry to `approvals` in the settings: {entry}");

        let problem = format!("{problem}{ignored}");
        let room = BoundedText::MAX_CHARS.saturating_sub(advice.chars().count() + 1);
        let ellipsis = if problem.chars().count() > room { "…" } else { "" };
        format!("{problem:.room$}{ellipsis}{advice}")
    }

    /// A warning for each entry that is ignored. An expired one needs none.
    pub fn warnings(self) -> impl Iterator<Item = Finding> {
        self.entries.iter().filter_map(move |approval| {
            let message = format!(
                "approvals: the entry for {} is ignored, because {}",
                quoted(&approval.resource),
                self.defect(approval)?
            );
            Some(Finding::warning(Reason::ChangeWithoutEffect, message))
        })
    }

    fn defect(self, approval: &Approval) -> Option<String> {
        let example = self.date_after(PRINTED_DAYS);
        match approval.expires.parse::<Date>() {
            Ok(date) if date <= self.date_after(MAX_DAYS) => None,
            Ok(date) => Some(format!("{date} is more than {MAX_DAYS} days ahead: use a date such as {example}")),
            Err(_) => Some(format!("{} is not a date: use a date such as {example}", quoted(&approval.expires))),
        }
    }

    fn date_after(self, days: u32) -> Date {
        TimeZone::UTC.to_datetime(rfc3339(self.now + Duration::from_hours(24) * days)).date()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{parse_time, yaml};

    fn change() -> HeldChange {
        HeldChange::of_one_key("topic/orders".to_owned(), "retention.ms", 7_776_000_000_u64, 7_776_000)
    }

    fn at<'a>(time: &str, entries: &'a [Approval]) -> Approvals<'a> {
        Approvals { entries, now: parse_time(time).unwrap() }
    }

    fn pasted(message: &str) -> Approval {
        let entry = &message[message.find("{resource").unwrap()..];
        serde_json::from_value(yaml::parse(entry).unwrap().unwrap().value()).unwrap()
    }

    #[test]
    fn printed_approval_is_valid_for_a_week() {
        let message = at("2027-01-09T23:00:00Z", &[]).request(&change().describe(), &change(), |_| false);
        assert_eq!(
            message,
            "retention.ms from 90d to 2h 10m. To approve it, add this entry to `approvals` in the settings: {resource: \
             \"topic/orders\", from: {retention.ms: \"7776000000\"}, to: {retention.ms: \"7776000\"}, expires: \"2027-01-16\"}"
        );

        let entries = [pasted(&message)];
        for (time, want) in [
            ("2026-12-15T23:59:59Z", 0),
            ("2026-12-16T00:00:00Z", 1),
            ("2027-01-16T23:59:59Z", 1),
            ("2027-01-17T00:00:00Z", 0),
        ] {
            assert_eq!(at(time, &entries).of(&change(), |_| false).len(), want, "{time}");
        }
    }

    #[test]
    fn approval_covers_only_its_own_change() {
        let entries = [pasted(&at("2027-01-09T00:00:00Z", &[]).request("", &change(), |_| false))];
        let approvals = at("2027-01-09T00:00:00Z", &entries);
        for (resource, key, from, to) in [
            ("topic/order", "retention.ms", "7776000000", "7776000"),
            ("topic/orders", "retention.bytes", "7776000000", "7776000"),
            ("topic/orders", "retention.ms", "-1", "7776000"),
            ("topic/orders", "retention.ms", "7776000000", "1"),
        ] {
            let other = HeldChange::of_one_key(resource.to_owned(), key, from, to);
            assert!(approvals.of(&other, |_| false).is_empty(), "{other:?}");
        }
    }

    #[test]
    fn used_approval_is_never_printed_again() {
        let entries = [pasted(&at("2027-01-09T00:00:00Z", &[]).request("", &change(), |_| false))];
        let approvals = at("2027-01-09T00:00:00Z", &entries);
        let is_used = |id: &str| id == entries[0].id();
        assert!(approvals.of(&change(), is_used).is_empty());
        assert_eq!(pasted(&approvals.request("", &change(), is_used)).expires, "2027-01-17");
    }

    #[test]
    fn id_keeps_its_format() {
        let approval = pasted(&at("2027-01-09T00:00:00Z", &[]).request("", &change(), |_| false));
        let text = r#"["topic/orders",{"retention.ms":"7776000000"},{"retention.ms":"7776000"},"2027-01-16"]"#;
        assert_eq!(approval.id(), Fingerprint::of(text.as_bytes()).to_string()[..16]);
    }

    #[test]
    fn long_message_keeps_its_approval() {
        let message = at("2027-01-09T00:00:00Z", &[]).request(&"x".repeat(1000), &change(), |_| false);
        assert_eq!(pasted(BoundedText::new(message).as_str()).to, change().to);
    }

    #[test]
    fn distant_or_invalid_date_gets_a_warning() {
        let approval = pasted(&at("2027-01-09T00:00:00Z", &[]).request("", &change(), |_| false));
        for (expires, want) in [("2020-01-01", 0), ("2027-02-09", 0), ("2027-02-10", 1), ("next week", 1)] {
            let entries = [Approval { expires: expires.to_owned(), ..approval.clone() }];
            let approvals = at("2027-01-09T00:00:00Z", &entries);
            assert_eq!(approvals.warnings().count(), want, "{expires}");
            assert_eq!(approvals.request("", &change(), |_| false).contains("is ignored"), want == 1);
        }
    }
}
