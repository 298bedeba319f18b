//! The certificates that people have revoked.
//!
//! The list is in kraftlet's state, and a copy is beside the settings ([`crate::state`]). Every pod has both mounted,
//! whatever the source of its certificates, so a new pod has the list before Kafka starts, and no agent needs a
//! permission. The kubelet takes up to two minutes to update a mount, so each change is also sent to the agents directly.
//!
//! These ways can deliver changes in any order. So lists are merged: for each certificate the latest change counts, and
//! a revocation that was undone stays in the list. An outdated or deleted copy therefore undoes nothing.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::base::reporting::{BoundedText, json_format};
use crate::base::{Reason, ReportedError};
use crate::clients::{PresentedCertificate, SerialNumber};
use crate::pki::Fingerprint;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Revocation>", into = "Vec<Revocation>")]
pub struct RevocationList(BTreeMap<(SerialNumber, Option<Fingerprint>), Revocation>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Revocation {
    /// For a group, a number that no certificate has.
    pub serial: SerialNumber,
    /// This and the two names are `None` if only the serial number is known. It then applies to every issuer.
    pub issuer_id: Option<Fingerprint>,
    pub issuer: Option<BoundedText>,
    pub subject: Option<BoundedText>,
    #[serde(with = "json_format")]
    pub not_after: SystemTime,
    pub is_undone: bool,
    #[serde(with = "json_format")]
    pub changed_at: SystemTime,
    /// The user name at the API server, as the plugin has reported it.
    pub changed_by: BoundedText,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<RevokedGroup>,
}

/// All certificates that the signer has issued to a pod, or with the entry's subject and issuer, until some time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RevokedGroup {
    /// `<namespace>/<name>`.
    pub pod: Option<BoundedText>,
    #[serde(with = "json_format")]
    pub issued_until: SystemTime,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RevocationDocument {
    format_version: u32,
    entries: RevocationList,
}

/// The name of the list in the ConfigMaps and their mounts.
pub const REVOCATIONS_KEY: &str = "revoked-certificates.json";

const FORMAT_VERSION: u32 = 1;

/// An entry has about 400 bytes. A ConfigMap holds 1 MiB, and also has the settings.
const MAX_STORED_ENTRIES: usize = 1000;
const MAX_STORED_BYTES: usize = 512 * 1024;

/// A node may also have entries that were deleted from the ConfigMap.
const MAX_ENTRIES: usize = 2 * MAX_STORED_ENTRIES;

/// A certificate that has expired can still have open connections. Its entry lasts until it has reached all mounts.
const MIN_DURATION: Duration = Duration::from_mins(5);

impl RevocationList {
    /// Parses the key of the ConfigMap, or the body of an order. A key never changes its meaning, so the keys that this
    /// release needs are read from any format version.
    pub fn parse(bytes: &[u8]) -> Result<Self, ReportedError> {
        Ok(RevocationDocument::parse(bytes)?.entries)
    }

    /// The same for a list that will be written again. That would lose the keys of a later format.
    pub fn parse_for_change(bytes: &[u8]) -> Result<Self, ReportedError> {
        let RevocationDocument { format_version, entries } = RevocationDocument::parse(bytes)?;
        if format_version > FORMAT_VERSION {
            let message = format!("it has format version {format_version}: use a newer release of kubectl kraftlet");
            return Err(ReportedError::new(Reason::RevocationListInvalid, message));
        }
        Ok(entries)
    }

    /// One entry on each line, so that a change is easy to read in a diff.
    pub fn render(&self) -> String {
        let lines = Vec::from_iter(self.entries().map(|entry| json!(entry).to_string())).join(",\n");
        format!("{{\"formatVersion\": {FORMAT_VERSION}, \"entries\": [\n{lines}\n]}}\n")
    }

    /// The text of a `stored` list with these entries; `None` if it has them already.
    pub fn added_to(&self, stored: Option<&str>, now: SystemTime) -> Result<Option<String>, ReportedError> {
        let mut list = stored.map(|text| Self::parse_for_change(text.as_bytes())).transpose()?.unwrap_or_default();
        let has_changed = !list.merge(self, now)?.is_empty();
        has_changed.then(|| list.render_for_storage()).transpose()
    }

    /// The value for a ConfigMap, if it has room.
    fn render_for_storage(&self) -> Result<String, ReportedError> {
        let text = self.render();
        if self.0.len() > MAX_STORED_ENTRIES || text.len() > MAX_STORED_BYTES {
            return Err(list_full(self.0.len(), MAX_STORED_ENTRIES));
        }
        Ok(text)
    }

    /// Splits the list into orders of at most `max_bytes`, or with one entry.
    pub fn split(&self, max_bytes: usize) -> Vec<Self> {
        let mut parts: Vec<Self> = Vec::new();
        for entry in self.entries() {
            let single = Self::from(vec![entry.clone()]);
            match parts.last_mut() {
                Some(last) if last.render().len() + single.render().len() <= max_bytes => last.0.extend(single.0),
                Some(_) | None => parts.push(single),
            }
        }
        parts
    }

    /// Takes the entries of `other` that are later than its own, and removes those that have ended. Returns the changed
    /// entries. After an error the list is unchanged.
    pub fn merge(&mut self, other: &Self, now: SystemTime) -> Result<Vec<Revocation>, ReportedError> {
        self.0.retain(|_, entry| !entry.has_ended(now));
        let changes = Vec::from_iter(self.lacks(other, now).cloned());
        let count = self.0.len() + changes.iter().filter(|entry| self.get(entry).is_none()).count();
        if count > MAX_ENTRIES {
            return Err(list_full(count, MAX_ENTRIES));
        }
        self.0.extend(changes.iter().map(|entry| (entry.key(), entry.clone())));
        Ok(changes)
    }

    /// The changes of an order, without an undoing that is dated ahead. It would outrank later revocations.
    pub fn as_of(&self, now: SystemTime) -> Self {
        let mut list = self.clone();
        for entry in list.0.values_mut().filter(|entry| entry.is_undone) {
            entry.changed_at = entry.changed_at.min(now);
        }
        list
    }

    /// Sets an entry, also in place of a later one.
    pub(crate) fn overrule(&mut self, entry: &Revocation) {
        self.0.insert(entry.key(), entry.clone());
    }

    /// Whether an entry revokes the certificate, and no later change accepts it again.
    pub fn revokes(&self, certificate: &PresentedCertificate, now: SystemTime) -> bool {
        let is_in_force = |entry: &Revocation| self.exceptions(entry).all(|serial| *serial != certificate.serial);
        self.active(now).any(|entry| entry.covers(certificate) && is_in_force(entry))
    }

    /// The certificates that may be in this group, and were accepted again after it was revoked.
    pub(crate) fn exceptions<'a>(&'a self, group: &'a Revocation) -> impl Iterator<Item = &'a SerialNumber> {
        let is_later = move |entry: &&Revocation| entry.is_undone && entry.changed_at > group.changed_at;
        let may_be_member = move |entry: &&Revocation| {
            let has_subject = entry.subject.is_none() || entry.subject == group.subject;
            group.group.is_some()
                && entry.group.is_none()
                && (has_subject || entry.serial.pod().as_ref() == Some(&group.serial))
        };
        self.entries().filter(is_later).filter(may_be_member).map(|entry| &entry.serial)
    }

    /// The entries of `other` that this list does not have, or has in an earlier state.
    pub fn lacks<'a>(&'a self, other: &'a Self, now: SystemTime) -> impl Iterator<Item = &'a Revocation> {
        let is_later =
            move |entry: &&Revocation| self.get(entry).is_none_or(|own| entry.precedence() > own.precedence());
        other.entries().filter(move |entry| !entry.has_ended(now)).filter(is_later)
    }

    /// The entry of this list for the same certificate.
    pub fn get(&self, like: &Revocation) -> Option<&Revocation> {
        self.0.get(&like.key())
    }

    pub fn entries(&self) -> impl Iterator<Item = &Revocation> {
        self.0.values()
    }

    /// The entries that have neither ended nor been undone.
    pub fn active(&self, now: SystemTime) -> impl Iterator<Item = &Revocation> {
        self.entries().filter(move |entry| !entry.is_undone && !entry.has_ended(now))
    }
}

impl From<Vec<Revocation>> for RevocationList {
    /// Of several entries for one certificate, the latest counts. They can differ in their end, and then the last counts.
    fn from(mut entries: Vec<Revocation>) -> Self {
        entries.sort_by_key(|entry| (entry.precedence(), entry.not_after));
        let mut list = BTreeMap::new();
        list.extend(entries.into_iter().map(|entry| (entry.key(), entry)));
        Self(list)
    }
}

impl From<RevocationList> for Vec<Revocation> {
    fn from(list: RevocationList) -> Self {
        list.0.into_values().collect()
    }
}

impl Revocation {
    pub fn of(certificate: &PresentedCertificate, changed_at: SystemTime, changed_by: &BoundedText) -> Self {
        Self {
            serial: certificate.serial.clone(),
            issuer_id: Some(certificate.issuer_id),
            issuer: Some(certificate.issuer.clone()),
            subject: Some(certificate.subject.clone()),
            not_after: certificate.not_after,
            is_undone: false,
            changed_at,
            changed_by: changed_by.clone(),
            group: None,
        }
    }

    /// Whether the entry is about this certificate, alone or in a group.
    pub fn covers(&self, certificate: &PresentedCertificate) -> bool {
        let Some(group) = &self.group else { return self.applies_to(certificate.issuer_id, &certificate.serial) };
        let is_member = if group.pod.is_some() {
            certificate.serial.pod().as_ref() == Some(&self.serial)
        } else {
            self.subject.as_ref() == Some(&certificate.subject) && self.issuer_id == Some(certificate.issuer_id)
        };
        is_member && certificate.issued_at() <= group.issued_until
    }

    pub fn issued_until(&self) -> Option<SystemTime> {
        self.group.as_ref().map(|group| group.issued_until)
    }

    pub fn applies_to(&self, issuer_id: Fingerprint, serial: &SerialNumber) -> bool {
        self.serial == *serial && self.issuer_id.is_none_or(|own| own == issuer_id)
    }

    pub fn has_ended(&self, now: SystemTime) -> bool {
        now > self.not_after && now.duration_since(self.changed_at).is_ok_and(|age| age > MIN_DURATION)
    }

    /// The reason and the verb with which logs and Events record this change.
    pub fn audit_reason(&self) -> (Reason, &'static str) {
        if self.is_undone {
            (Reason::RevocationUndone, "undone the revocation of")
        } else {
            (Reason::CertificateRevoked, "revoked")
        }
    }

    fn key(&self) -> (SerialNumber, Option<Fingerprint>) {
        (self.serial.clone(), self.issuer_id)
    }

    /// At the same time, a revocation takes precedence over its undoing, and a group over a stored copy that lacks the group.
    fn precedence(&self) -> (SystemTime, bool, Option<SystemTime>) {
        (self.changed_at, !self.is_undone, self.issued_until())
    }
}

/// Without the subject, because logs and Events have more readers than the list of clients.
impl fmt::Display for Revocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.group.is_some() { "group" } else { "serial" };
        write!(f, "{kind} {} of {}", self.serial, self.issuer.as_ref().map_or("any issuer", BoundedText::as_str))
    }
}

impl RevocationDocument {
    fn parse(bytes: &[u8]) -> Result<Self, ReportedError> {
        let invalid = |problem: &dyn fmt::Display| {
            let message = format!("not a list of revoked certificates: {}", BoundedText::new(problem));
            ReportedError::new(Reason::RevocationListInvalid, message)
        };
        let document: Self = serde_json::from_slice(bytes).map_err(|error| invalid(&error))?;
        // A new pod could not take any entry of such a list.
        if document.entries.0.len() > MAX_ENTRIES {
            return Err(invalid(&format!("it has more than {MAX_ENTRIES} entries")));
        }
        Ok(document)
    }
}

fn list_full(count: usize, limit: usize) -> ReportedError {
    let message =
        format!("the list would have {count} entries, expected at most {limit} in 512 KiB: use a CRL for more");
    ReportedError::new(Reason::RevocationListFull, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;
    use crate::clients::testing::{DAY, at, certificate, stamped};
    use crate::state::testing::{pod_group, revocation, subject_group};

    fn undone(serial: &str, seconds: u64) -> Revocation {
        Revocation { is_undone: true, ..revocation(serial, seconds) }
    }

    #[test]
    fn latest_change_counts_in_any_order() {
        for (changes, want) in [
            (vec![revocation("1", 1), undone("1", 2)], 0),
            (vec![revocation("1", 1), undone("1", 2), revocation("1", 3)], 1),
            (vec![revocation("1", 2), undone("1", 2)], 1),
            (vec![revocation("1", 1), undone("2", 2)], 1),
        ] {
            for order in [changes.clone(), changes.iter().rev().cloned().collect()] {
                let mut list = RevocationList::default();
                for change in &order {
                    list.merge(&vec![change.clone()].into(), at(9)).unwrap();
                }
                assert_eq!(list.merge(&RevocationList::default(), at(9)), Ok(Vec::new()));
                assert_eq!(list.active(at(9)).count(), want, "{order:?}");
                assert_eq!(list, order.into());
            }
        }
    }

    #[test]
    fn undoing_in_an_order_outranks_no_later_revocation() {
        let mut list = RevocationList::from(vec![revocation("1", 0)]);
        list.merge(&RevocationList::from(vec![undone("1", 300 * DAY)]).as_of(at(5)), at(5)).unwrap();
        assert_eq!(list.active(at(5)).count(), 0);
        list.merge(&vec![revocation("1", 6)].into(), at(6)).unwrap();
        assert_eq!(list.active(at(6)).count(), 1);
    }

    #[test]
    fn group_has_the_certificates_of_its_pod_or_subject_until_its_time() {
        let leaves = [
            stamped("CN=shop", "apps/web-0", 100),
            stamped("CN=shop", "apps/web-0", 101),
            stamped("CN=shop", "apps/web-1", 100),
            stamped("CN=other", "apps/other", 100),
            certificate("CN=shop", "1"),
            PresentedCertificate { issuer_id: Fingerprint::of(b"other"), ..certificate("CN=shop", "2") },
        ];
        for (entries, want) in [
            (vec![pod_group("apps/web-0", 100)], [true, false, false, false, false, false]),
            (vec![subject_group(100)], [true, false, true, false, true, false]),
            (vec![subject_group(100), undone("1", 101)], [true, false, true, false, false, false]),
            (vec![subject_group(100), undone("1", 99)], [true, false, true, false, true, false]),
        ] {
            let list = RevocationList::parse(RevocationList::from(entries).render().as_bytes()).unwrap();
            assert_eq!(leaves.each_ref().map(|leaf| list.revokes(leaf, at(200))), want, "{list:?}");
        }
    }

    #[test]
    fn copy_without_the_group_does_not_replace_it() {
        let mut list = RevocationList::from(vec![Revocation { group: None, ..subject_group(0) }]);
        list.merge(&vec![subject_group(0)].into(), at(0)).unwrap();
        list.merge(&vec![Revocation { group: None, ..subject_group(0) }].into(), at(0)).unwrap();
        assert_eq!(Vec::from(list), [subject_group(0)]);
    }

    #[test]
    fn entry_ends_with_its_certificate() {
        let mut list = RevocationList::from(vec![revocation("1", 0), revocation("2", 366 * DAY)]);
        let mounted = list.clone();
        for (now, want) in [(365 * DAY, 2), (365 * DAY + 1, 1), (366 * DAY + 300, 1), (366 * DAY + 301, 0)] {
            list.merge(&mounted, at(now)).unwrap();
            assert_eq!(list.entries().count(), want, "{now}");
        }
    }

    #[test]
    fn lists_are_bounded_and_orders_are_small() {
        let many =
            |count: usize| RevocationList::from(Vec::from_iter((0..count).map(|n| revocation(&n.to_string(), 0))));
        assert_eq!(RevocationList::parse(many(1000).render_for_storage().unwrap().as_bytes()), Ok(many(1000)));
        assert_eq!(many(1001).render_for_storage().unwrap_err().reason(), Reason::RevocationListFull);
        let mut list = many(3);
        assert_eq!(list.merge(&many(2001), at(0)).unwrap_err().reason(), Reason::RevocationListFull);
        assert_eq!(list, many(3));
        let too_long = RevocationList::parse(many(2001).render().as_bytes());
        assert_eq!(too_long.unwrap_err().reason(), Reason::RevocationListInvalid);
        let parts = many(50).split(4096);
        assert!(parts.len() < 10 && parts.iter().all(|part| part.render().len() <= 4096));
        assert_eq!(RevocationList::from(Vec::from_iter(parts.into_iter().flat_map(Vec::from))), many(50));
    }

    #[test]
    fn later_formats_are_read_but_not_changed() {
        let list = RevocationList::from(vec![revocation("1", 0)]);
        let later = list.render().replace("Version\": 1", "Version\": 2").replace("\"serial", "\"more\":1,\"serial");
        assert_eq!(RevocationList::parse(later.as_bytes()), Ok(list.clone()));
        assert!(RevocationList::parse_for_change(later.as_bytes()).is_err());
        let text = list.render();
        for damaged in
            ["", "{}", "[]", &text[..text.len() - 3], &text.replace("\"serial\":\"1", "\"serial\":\"1\\nend")]
        {
            assert!(RevocationList::parse(damaged.as_bytes()).is_err(), "{damaged}");
        }
    }
}
