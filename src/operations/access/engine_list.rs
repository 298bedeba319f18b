//! The certificates that the SSL engine of one node has to refuse, in the format of `RevocationList.java`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use base64::prelude::{BASE64_STANDARD, Engine};

use crate::base::reporting::BoundedText;
use crate::clients::{PresentedCertificate, SerialNumber};
use crate::operations::access::crl::Crl;
use crate::pki::Fingerprint;
use crate::state::{Revocation, RevocationList};

#[derive(Debug)]
pub struct EngineList<'a> {
    /// An issuer of `None` stands for all.
    by_issuer: BTreeMap<Option<Fingerprint>, BTreeSet<&'a SerialNumber>>,
    /// One CRL of each CA, with the numbers in all of them.
    by_crl: BTreeMap<Fingerprint, (&'a Crl, BTreeSet<&'a SerialNumber>)>,
    /// Each with the numbers that are accepted nevertheless.
    groups: Vec<(&'a Revocation, BTreeSet<SerialNumber>)>,
    /// The node's own certificates that are revoked, and that the list leaves out.
    pub spared: Vec<PresentedCertificate>,
}

impl<'a> EngineList<'a> {
    pub(crate) fn new(list: &'a RevocationList, crls: impl Iterator<Item = &'a Crl>, now: SystemTime) -> Self {
        let mut new =
            Self { by_issuer: BTreeMap::new(), by_crl: BTreeMap::new(), groups: Vec::new(), spared: Vec::new() };
        for entry in list.active(now) {
            if entry.group.is_some() {
                new.groups.push((entry, list.exceptions(entry).cloned().collect()));
            } else {
                new.by_issuer.entry(entry.issuer_id).or_default().insert(&entry.serial);
            }
        }
        for crl in crls {
            new.by_crl.entry(crl.issuer_id).or_insert((crl, BTreeSet::new())).1.extend(&crl.serials);
        }
        new
    }

    /// Leaves a certificate out of the list, and notes that if it was in it.
    pub(crate) fn spare(&mut self, own: &PresentedCertificate) {
        let mut is_revoked = false;
        for issuer in [None, Some(own.issuer_id)] {
            is_revoked |= self.by_issuer.get_mut(&issuer).is_some_and(|serials| serials.remove(&own.serial));
        }
        for (_, serials) in self.by_crl.values_mut().filter(|(crl, _)| is_same_name(&crl.issuer, &own.issuer)) {
            is_revoked |= serials.remove(&own.serial);
        }
        for (_, exceptions) in self.groups.iter_mut().filter(|(group, _)| group.covers(own)) {
            is_revoked |= exceptions.insert(own.serial.clone());
        }
        if is_revoked {
            self.spared.push(own.clone());
        }
    }

    /// Version 2 is written only if it is needed.
    pub fn render(&self) -> String {
        let version = if self.groups.is_empty() && self.by_crl.is_empty() { 1 } else { 2 };
        let mut text = format!("revoked {version}\n");
        let mut add_section = |heading: String, serials: &mut dyn Iterator<Item = &SerialNumber>| {
            text.push_str(&heading);
            text.extend(serials.flat_map(|serial| ["\n", serial.as_str()]));
            text.push('\n');
        };
        for (issuer, serials) in &self.by_issuer {
            let heading = issuer.map_or_else(|| "issuer *".to_owned(), |id| format!("issuer {id}"));
            add_section(heading, &mut serials.iter().copied());
        }
        for (id, (crl, serials)) in &self.by_crl {
            let heading =
                crl.encoded_issuer.as_ref().map_or_else(|| format!("issuer {id}"), |name| format!("name {name}"));
            add_section(heading, &mut serials.iter().copied());
        }
        for (group, exceptions) in &self.groups {
            add_section(group_heading(group), &mut exceptions.iter());
        }
        text + "end\n"
    }

    /// A group counts as one.
    pub fn certificate_count(&self) -> usize {
        let of_list =
            self.by_issuer.iter().flat_map(|(issuer, serials)| serials.iter().map(move |one| (*issuer, *one)));
        let of_crls =
            self.by_crl.iter().flat_map(|(id, (_, serials))| serials.iter().map(move |one| (Some(*id), *one)));
        BTreeSet::from_iter(of_list.chain(of_crls)).len() + self.groups.len()
    }

    /// Whether the certificate or the group of this entry is refused by its number, for whatever reason.
    pub fn refuses(&self, entry: &Revocation) -> bool {
        let has_serial = |issuer| self.by_issuer.get(&issuer).is_some_and(|serials| serials.contains(&entry.serial));
        let is_in_crl = |(crl, serials): &(&Crl, BTreeSet<&SerialNumber>)| {
            entry.issuer.as_ref().is_some_and(|issuer| is_same_name(issuer, &crl.issuer))
                && serials.contains(&entry.serial)
        };
        has_serial(None)
            || has_serial(entry.issuer_id)
            || self.by_crl.values().any(is_in_crl)
            || self.groups.iter().any(|(group, _)| *group == entry)
    }
}

fn group_heading(entry: &Revocation) -> String {
    let until = entry.issued_until().and_then(|at| at.duration_since(SystemTime::UNIX_EPOCH).ok());
    let until_ms = until.unwrap_or_default().as_millis();
    let id = &entry.serial;
    match entry.issuer_id.zip(entry.subject.as_ref().filter(|subject| !subject.as_str().is_empty())) {
        Some((issuer, subject)) => {
            format!("subject {id} {until_ms} {issuer} {}", BASE64_STANDARD.encode(subject.as_str()))
        }
        None => format!("pod {id} {until_ms}"),
    }
}

/// As Java compares names: without regard to case and repeated spaces.
fn is_same_name(one: &BoundedText, other: &BoundedText) -> bool {
    let plain = |name: &BoundedText| name.as_str().replace("\\ ", "").replace(' ', "").to_lowercase();
    plain(one) == plain(other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::testing::{at, stamped};
    use crate::state::testing::{pod_group, revocation, subject_group};

    #[test]
    fn groups_are_written_with_their_exceptions() {
        let undone = Revocation { is_undone: true, ..revocation("1f", 9) };
        let list = RevocationList::from(vec![pod_group("prod/events-0", 5), subject_group(7), undone]);
        let own = stamped("CN=node", "prod/events-0", 5);
        let mut for_engine = EngineList::new(&list, std::iter::empty(), at(10));
        for_engine.spare(&own);
        for_engine.spare(&stamped("CN=node", "prod/events-0", 6));
        let text = for_engine.render();
        let of_pod = format!("\npod {} 1800000005000\n{}\n", SerialNumber::of_pod("prod/events-0"), own.serial);
        let of_subject = format!(" 1800000007000 {} Q049c2hvcA==\n1f\n", Fingerprint::of(b"ca"));
        assert!(text.starts_with("revoked 2\n") && text.contains(&of_pod) && text.contains(&of_subject), "{text}");
        assert_eq!(for_engine.spared, [own]);
    }
}
