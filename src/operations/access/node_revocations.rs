//! The revocations of one node: the last good content of each source, and the list that follows for the SSL engine.
//!
//! The agent keeps them in the run folder, so that they outlast a restart of the agent while a source is damaged.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::base::reporting::{BoundedText, rfc3339};
use crate::base::{Finding, HasReason, Reason, ReportedError, Severity, error_chain};
use crate::clients::PresentedCertificate;
use crate::operations::access::crl::{Crl, CrlFile};
use crate::operations::access::engine_list::EngineList;
use crate::state::{Revocation, RevocationList};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeRevocations {
    format_version: u32,
    pub list: RevocationList,
    /// By the path of their file.
    pub crls: BTreeMap<String, Vec<Crl>>,
    /// The entries that this agent has read from a mount. If the mounts lack one of them, it is lost and not late.
    #[serde(skip)]
    once_mounted: RevocationList,
}

/// What the mounted files have now.
#[derive(Debug)]
pub struct RevocationSources {
    /// By their names in the mount. A list that does not exist is empty.
    pub lists: BTreeMap<String, Result<RevocationList, ReportedError>>,
    pub crls: BTreeMap<String, Result<CrlFile, ReportedError>>,
}

/// What [`NodeRevocations::update`] has done and found.
#[derive(Debug, Default)]
pub struct RevocationUpdate {
    pub changes: Vec<Revocation>,
    pub problems: Vec<Finding>,
}

const FORMAT_VERSION: u32 = 1;

/// In all CRLs of a node. Their two files then take 5 MB of the 16 MiB of the run folder.
const MAX_SERIALS: usize = 50_000;

/// The kubelet updates a mounted ConfigMap within two minutes.
const MAX_MOUNT_DELAY: Duration = Duration::from_mins(5);

impl Default for NodeRevocations {
    fn default() -> Self {
        Self {
            format_version: FORMAT_VERSION,
            list: RevocationList::default(),
            crls: BTreeMap::new(),
            once_mounted: RevocationList::default(),
        }
    }
}

impl NodeRevocations {
    /// Takes what is usable in the sources, and keeps the earlier content of the others.
    pub fn update(&mut self, sources: RevocationSources, now: SystemTime) -> RevocationUpdate {
        let mut update = RevocationUpdate::default();
        let has_list = self.list.entries().next().is_some();
        let mut mounted = Vec::new();
        for (name, list) in sources.lists {
            match list.and_then(|list| Ok((self.list.merge(&list, now)?, list))) {
                Ok((changes, list)) => {
                    update.changes.extend(changes);
                    mounted.extend(Vec::from(list));
                }
                Err(error) => update.problems.push(source_finding(&name, &error, has_list)),
            }
        }
        if update.problems.is_empty() {
            let mounted = RevocationList::from(mounted);
            update.changes.extend(self.end_unstored_undoings(&mounted, now));
            update.problems.extend(self.not_stored(&mounted, now));
            // The list of the node has had room for these entries.
            let _ = self.once_mounted.merge(&mounted, now);
        }
        self.crls.retain(|path, _| sources.crls.contains_key(path));
        for (path, file) in sources.crls {
            let has_fallback = self.crls.contains_key(&path);
            if let Err(error) = file.and_then(|file| self.take_crls(&path, file)) {
                update.problems.push(source_finding(&path, &error, has_fallback));
            }
            let crls = self.crls.get(&path).into_iter().flatten();
            update.problems.extend(crls.filter_map(|crl| stale(&path, crl, now)));
        }
        update
    }

    /// `own` are the node's present certificates with their issuers. Kafka would not start if its engine refused them,
    /// and with a certificate that all nodes share, no node could reach another.
    pub fn engine_list(&self, own: &[PresentedCertificate], now: SystemTime) -> EngineList<'_> {
        let mut for_engine = EngineList::new(&self.list, self.crls.values().flatten(), now);
        own.iter().for_each(|certificate| for_engine.spare(certificate));
        for_engine
    }

    /// An error means that at least one CRL of the file was not taken.
    fn take_crls(&mut self, path: &str, CrlFile { mut verified, ignored }: CrlFile) -> Result<(), ReportedError> {
        let previous = self.crls.get(path).map_or(&[][..], Vec::as_slice);
        for old in previous {
            let latest = verified.iter().filter(|new| new.has_same_signer(old)).map(|new| new.this_update).max();
            if latest.is_some_and(|latest| latest < old.this_update) {
                let message = format!(
                    "the CRL of {} is older than the loaded CRL, which was issued at {}",
                    old.issuer,
                    rfc3339(old.this_update)
                );
                return Err(ReportedError::new(Reason::CrlIgnored, message));
            }
        }
        if !ignored.is_empty() {
            let is_replaced = |old: &&Crl| verified.iter().any(|new| new.has_same_signer(old));
            let kept = Vec::from_iter(previous.iter().filter(|old| !is_replaced(old)).cloned());
            verified.extend(kept);
        }
        let others = self.crls.iter().filter(|(other, _)| *other != path).flat_map(|(_, crls)| crls);
        let count: usize = others.chain(&verified).map(|crl| crl.serials.len()).sum();
        if count > MAX_SERIALS {
            let message = format!("all CRLs together have {count} serial numbers, expected at most {MAX_SERIALS}");
            return Err(ReportedError::new(Reason::CrlInvalid, message));
        }
        if !verified.is_empty() {
            self.crls.insert(path.to_owned(), verified);
        }
        ignored.first().map_or(Ok(()), |cause| Err(ReportedError::new(Reason::CrlIgnored, cause)))
    }

    /// Cancels each undo that has not appeared in the mounted list in time. `revoke --undo` stores it before it sends it,
    /// so such an undo was sent only to the agent's port. Returns the revocations that are in force again.
    fn end_unstored_undoings(&mut self, mounted: &RevocationList, now: SystemTime) -> Vec<Revocation> {
        let is_overruled =
            |entry: &&Revocation| self.list.get(entry).is_some_and(|own| own.is_undone && is_overdue(own, now));
        let revocations = Vec::from_iter(mounted.active(now).filter(is_overruled).cloned());
        revocations.iter().for_each(|entry| self.list.overrule(entry));
        revocations
    }

    fn not_stored(&self, mounted: &RevocationList, now: SystemTime) -> Option<Finding> {
        let is_lost = |entry: &&Revocation| {
            !entry.is_undone && (is_overdue(entry, now) || self.once_mounted.get(entry) == Some(entry))
        };
        let count = mounted.lacks(&self.list, now).filter(is_lost).count();
        let message = format!(
            "no ConfigMap stores {count} of this node's revocations, so a new pod would not have them; run kubectl \
             kraftlet revoke --restore to store them"
        );
        (count > 0).then_some(Finding::warning(Reason::RevocationsNotStored, message))
    }
}

/// Whether the mounts would have this change by now if it were stored.
fn is_overdue(change: &Revocation, now: SystemTime) -> bool {
    now.duration_since(change.changed_at).is_ok_and(|age| age > MAX_MOUNT_DELAY)
}

/// `has_fallback` is whether the node has an earlier content of this source.
fn source_finding(file: &str, error: &ReportedError, has_fallback: bool) -> Finding {
    let kept = if has_fallback { "; its last valid content still applies" } else { "" };
    let message = format!("{}: {}{kept}", BoundedText::new(file), error_chain(error));
    let is_refusal = prevents_start(error.reason()) && !has_fallback;
    let severity = if is_refusal { Severity::Refusal } else { Severity::Warning };
    Finding { severity, reason: error.reason(), message }
}

/// Whether `init` refuses a source in a new pod. That pod has no earlier content, and would admit revoked certificates.
pub(crate) fn prevents_start(reason: Reason) -> bool {
    matches!(reason, Reason::CrlInvalid | Reason::RevocationListInvalid)
}

fn stale(path: &str, crl: &Crl, now: SystemTime) -> Option<Finding> {
    let due_at = rfc3339(crl.next_update.filter(|due_at| *due_at < now)?);
    let message = format!("{path}: the next CRL of {} was due at {due_at}; the current CRL still applies", crl.issuer);
    Some(Finding::warning(Reason::CrlStale, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::testing::{DAY, at, certificate};
    use crate::pki::Fingerprint;
    use crate::state::testing::revocation;

    fn lists(list: Result<RevocationList, ReportedError>) -> BTreeMap<String, Result<RevocationList, ReportedError>> {
        BTreeMap::from([("list".to_owned(), list), ("state/list".to_owned(), Ok(RevocationList::default()))])
    }

    fn crl(issuer: &str, serials: &[&str], day: u64) -> Crl {
        Crl {
            issuer: BoundedText::new(format!("CN={issuer}")),
            issuer_id: Fingerprint::of(issuer.as_bytes()),
            encoded_issuer: None,
            key_id: Fingerprint::of(b"key"),
            partition: None,
            this_update: at(day * DAY),
            next_update: Some(at((day + 7) * DAY)),
            serials: serials.iter().map(|serial| serial.parse().unwrap()).collect(),
        }
    }

    fn file(verified: Vec<Crl>, unknown: &[&str]) -> Result<CrlFile, ReportedError> {
        Ok(CrlFile { verified, ignored: unknown.iter().map(BoundedText::new).collect() })
    }

    fn serials(node: &NodeRevocations, own: &[PresentedCertificate]) -> String {
        let text = node.engine_list(own, at(0)).render();
        let mut lines = Vec::from_iter(text.lines().filter(|line| !line.contains(' ') && *line != "end"));
        lines.sort_unstable();
        lines.join(" ")
    }

    #[test]
    fn unusable_crl_keeps_the_last_good_one() {
        let mut node = NodeRevocations::default();
        let damaged = || Err(ReportedError::new(Reason::CrlInvalid, "damaged"));
        for (content, day, want, want_problem) in [
            (damaged(), 0, "", Some((Reason::CrlInvalid, false))),
            (file(vec![crl("a", &["1"], 1), crl("b", &["2"], 1)], &[]), 1, "1 2", None),
            (damaged(), 1, "1 2", Some((Reason::CrlInvalid, true))),
            (file(vec![crl("a", &[], 0)], &[]), 1, "1 2", Some((Reason::CrlIgnored, true))),
            (file(vec![crl("a", &["3"], 2)], &["b"]), 2, "2 3", Some((Reason::CrlIgnored, true))),
            (file(vec![crl("a", &["4"; 50_001], 3)], &[]), 3, "2 3", Some((Reason::CrlInvalid, true))),
            (file(vec![crl("a", &["4"], 3)], &[]), 11, "4", Some((Reason::CrlStale, true))),
        ] {
            let crls = BTreeMap::from([("ca.crl".to_owned(), content)]);
            let update =
                node.update(RevocationSources { lists: lists(Ok(RevocationList::default())), crls }, at(day * DAY));
            let problems = Vec::from_iter(update.problems.iter().map(|one| (one.reason, !one.is_refusal())));
            assert_eq!((serials(&node, &[]).as_str(), problems), (want, Vec::from_iter(want_problem)));
        }
        node.update(RevocationSources { lists: lists(Ok(RevocationList::default())), crls: BTreeMap::new() }, at(0));
        assert_eq!(serials(&node, &[]), "");
    }

    #[test]
    fn lost_or_damaged_list_undoes_nothing() {
        let mut node = NodeRevocations::default();
        for (list, seconds, want) in [
            (Ok(RevocationList::from(vec![revocation("1", 0)])), 0, None),
            (Ok(RevocationList::default()), 1, Some(Reason::RevocationsNotStored)),
            (RevocationList::parse(b"{"), 302, Some(Reason::RevocationListInvalid)),
        ] {
            let update = node.update(RevocationSources { lists: lists(list), crls: BTreeMap::new() }, at(seconds));
            assert_eq!((serials(&node, &[]).as_str(), update.problems.first().map(|one| one.reason)), ("1", want));
        }
    }

    #[test]
    fn order_that_no_mount_confirms_is_reported_or_ends() {
        let undone = Revocation { is_undone: true, ..revocation("1", 10) };
        let mut node = NodeRevocations { list: vec![undone, revocation("2", 10)].into(), ..NodeRevocations::default() };
        for (seconds, want, want_problem) in [(310, "2", None), (311, "1 2", Some(Reason::RevocationsNotStored))] {
            let sources =
                RevocationSources { lists: lists(Ok(vec![revocation("1", 0)].into())), crls: BTreeMap::new() };
            let problem = node.update(sources, at(seconds)).problems.first().map(|one| one.reason);
            assert_eq!((serials(&node, &[]).as_str(), problem), (want, want_problem));
        }
    }

    #[test]
    fn node_does_not_refuse_its_own_certificate() {
        let any_issuer = Revocation { issuer_id: None, ..revocation("2", 0) };
        let list = vec![revocation("1", 0), any_issuer].into();
        let crls = BTreeMap::from([("ca.crl".to_owned(), vec![crl("ca", &["3", "4"], 0), crl("other", &["1"], 0)])]);
        let node = NodeRevocations { list, crls, ..NodeRevocations::default() };
        let own = ["1", "2", "3", "5"].map(|serial| certificate("CN=node", serial));
        assert_eq!(serials(&node, &own), "1 4");
        let for_engine = node.engine_list(&own, at(0));
        assert_eq!((for_engine.spared.len(), for_engine.refuses(&revocation("1", 0))), (3, false));
    }
}
