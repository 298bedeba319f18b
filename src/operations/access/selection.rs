//! Which certificates a person means, and whether the cluster can do without them.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use crate::base::reporting::BoundedText;
use crate::base::{Reason, ReportedError};
use crate::clients::{
    ClientAddress, ClusterClients, CoverageGap, ObservedClient, PresentedCertificate, SerialNumber, parsed, short_name,
};
use crate::operations::access::revocation_report::{NodeCertificate, RevocationReport};
use crate::pki::{Certificate, Fingerprint, read_stamp};
use crate::state::{Revocation, RevocationList, RevokedGroup};

/// What the stored lists and the agents of a cluster have.
#[derive(Debug, Default)]
pub struct ClusterAccess {
    pub stored: RevocationList,
    /// The CAs with which the signer issues or has issued for this cluster; empty with other sources.
    pub signer_cas: Vec<SignerCa>,
    pub clients: ClusterClients,
    /// With the name of each pod.
    pub nodes: Vec<(BoundedText, Result<RevocationReport, CoverageGap>)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RevocationTarget {
    Serials(Vec<SerialNumber>),
    Certificate(PresentedCertificate),
    /// The certificates with this subject: all that the signer has issued, and those of other CAs that the nodes have seen.
    Subject(BoundedText),
    /// The installed certificates of this pod of the cluster.
    Node(BoundedText),
    Application(ApplicationTarget),
}

/// The certificates that the signer has issued to a pod, and those that have come from its addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApplicationTarget {
    /// `<namespace>/<name>`.
    pub pod: BoundedText,
    pub has_sidecar: bool,
    /// The present certificate and the serial numbers of the latest ones, as its sidecar reports them.
    pub leaf: Option<PresentedCertificate>,
    pub serials: Vec<SerialNumber>,
    /// Empty if other pods may use them.
    pub addresses: Vec<IpAddr>,
    pub created_at: SystemTime,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SignerCa {
    /// SHA-256 of its name in DER.
    pub id: Fingerprint,
    pub name: BoundedText,
    pub not_after: SystemTime,
    /// The limit of its leaves, if the signer has published one.
    pub leaves_end_within: Option<Duration>,
}

/// The API server tells its time in whole seconds. So a group ends this long after that time, and its command waits.
pub(super) const GROUP_MARGIN: Duration = Duration::from_secs(1);

/// The resolution of the times in the list and in serial numbers.
const TICK: Duration = Duration::from_millis(1);

/// A rotation of the CA gives a pod three leaves.
const MAX_REPORTED_SERIALS: usize = 4;

/// A serial number without an issuer must be random, or it would also revoke certificates of other CAs. Public CAs must
/// use 64 random bits, whose first digits can be zeros.
const MIN_RANDOM_SERIAL_DIGITS: usize = 14;

impl ClusterAccess {
    /// `anchors` are those that the signer has published. With a CA of one's own, the issuer is below them.
    pub fn set_signer_cas(&mut self, anchors: &[Certificate], leaves_end_within: Option<Duration>) {
        let published = Vec::from_iter(anchors.iter().map(|ca| SignerCa::of(ca, leaves_end_within)));
        let of_signer = self.node_certificates().filter(|(_, one)| one.leaf.serial.pod().is_some());
        let issuers = of_signer.filter_map(|(_, NodeCertificate { leaf, trusted_until, .. })| {
            let leaves_end_within = published.iter().find(|ca| ca.id == leaf.issuer_id).and(leaves_end_within);
            Some(SignerCa {
                id: leaf.issuer_id,
                name: leaf.issuer.clone(),
                not_after: (*trusted_until)?,
                leaves_end_within,
            })
        });
        self.signer_cas = published.iter().cloned().chain(issuers).collect();
    }

    /// The entries that revoke `target`. Those that are stored already are unchanged.
    pub fn select(
        &self,
        target: &RevocationTarget,
        user: &BoundedText,
        now: SystemTime,
    ) -> Result<RevocationList, ReportedError> {
        let entry = |certificate: &PresentedCertificate| Revocation::of(certificate, now, user);
        let of_clients = |is_meant: &dyn Fn(&ObservedClient) -> bool| -> Vec<Revocation> {
            let clients = self.clients.clients.iter().filter(|client| is_meant(client) && is_usable(client, now));
            clients.filter_map(|client| client.certificate.as_ref()).map(entry).collect()
        };
        let entries = match target {
            RevocationTarget::Serials(serials) => {
                serials.iter().map(|serial| self.entry_of_serial(serial, user, now)).collect::<Result<_, _>>()?
            }
            RevocationTarget::Certificate(certificate) => vec![entry(certificate)],
            RevocationTarget::Subject(subject) if self.is_node_subject(subject) => {
                return Err(refusal(format!(
                    "{subject} is the subject of the nodes' certificates: select one node with --pod"
                )));
            }
            RevocationTarget::Subject(subject) => {
                let mut entries =
                    of_clients(&|client| client.certificate.as_ref().is_some_and(|one| one.subject == *subject));
                entries.extend(self.subject_groups(subject, user, now));
                entries
            }
            RevocationTarget::Node(name) => {
                self.node_certificates().filter(|(pod, _)| *pod == name).map(|(_, one)| entry(&one.leaf)).collect()
            }
            RevocationTarget::Application(pod) => {
                let mut entries = of_clients(&|client| pod.has_used(client));
                // A compromised sidecar could report another pod's leaf, so the leaf counts only if this pod received it.
                entries.extend(pod.leaf.iter().filter(|leaf| pod.has_received(leaf)).map(entry));
                let unseen = pod.unstamped_serials().filter(|serial| !self.has_seen(serial));
                entries.extend(unseen.filter_map(|serial| self.entry_of_serial(serial, user, now).ok()));
                let mut known = self.seen_certificates().filter(|one| pod.has_received(one));
                if pod.has_sidecar || known.clone().next().is_some() {
                    entries.extend(self.pod_group(&pod.pod, until_now(&mut known, now), user, now));
                }
                entries
            }
        };
        if entries.is_empty() {
            let message = match target {
                RevocationTarget::Subject(name) if !name.as_str().contains('=') => format!(
                    "no node reports such a certificate: if {name} is a SASL user, empty its key in the users' Secret \
                     and remove its ACLs; for a certificate, specify a principal such as User:CN={name}"
                ),
                _ => "no node reports such a certificate: specify it with --serial or --file".to_owned(),
            };
            return Err(ReportedError::new(Reason::CertificateNotSeen, message));
        }
        Ok(Vec::from_iter(entries.into_iter().map(|entry| self.after_stored(entry))).into())
    }

    /// The certificates that the signer has issued to a node before its present ones. `None` with another source.
    pub(super) fn select_earlier_of_node(
        &self,
        namespace: &str,
        name: &str,
        user: &BoundedText,
        now: SystemTime,
    ) -> Option<Revocation> {
        let pod = BoundedText::new(format!("{namespace}/{name}"));
        let number = SerialNumber::of_pod(pod.as_str());
        let leaves = self.node_certificates().map(|(_, one)| &one.leaf);
        let first_at =
            leaves.filter(|leaf| leaf.serial.pod().as_ref() == Some(&number)).map(|leaf| leaf.issued_at()).min();
        self.pod_group(&pod, first_at? - TICK, user, now).map(|entry| self.after_stored(entry))
    }

    /// What is stored, with the revocations that only agents have. An undoing counts only if it is stored.
    pub(super) fn restorable_entries(&self) -> RevocationList {
        let reported = self.reported_entries().filter(|entry| !entry.is_undone);
        Vec::from_iter(self.stored.entries().chain(reported).cloned()).into()
    }

    /// The entries that undo the revocations of `target`.
    pub fn select_undo(
        &self,
        target: &RevocationTarget,
        user: &BoundedText,
        now: SystemTime,
    ) -> Result<RevocationList, ReportedError> {
        let known = self.known_entries();
        let is_meant = |entry: &&Revocation| match target {
            RevocationTarget::Serials(serials) => serials.contains(&entry.serial),
            RevocationTarget::Certificate(certificate) => entry.applies_to(certificate.issuer_id, &certificate.serial),
            RevocationTarget::Subject(subject) => is_revoked_only_by_subject(&known, entry, subject),
            RevocationTarget::Node(_) | RevocationTarget::Application(_) => false,
        };
        let undo = |entry: &Revocation| {
            self.after_stored(Revocation {
                is_undone: true,
                changed_at: now,
                changed_by: user.clone(),
                ..entry.clone()
            })
        };
        let entries = Vec::from_iter(known.entries().filter(|entry| !entry.has_ended(now)).filter(is_meant).map(undo));
        if entries.is_empty() {
            let message =
                "the list has no such revocation; --list shows the serial numbers, and only its CA can change a CRL";
            return Err(ReportedError::new(Reason::CertificateNotSeen, message));
        }
        Ok(entries.into())
    }

    /// The certificates of this subject that stay revoked after the `undone` entries.
    pub(super) fn left_revoked(
        &self,
        subject: &BoundedText,
        undone: &RevocationList,
        now: SystemTime,
    ) -> Vec<SerialNumber> {
        let known = self.known_entries();
        let left =
            known.active(now).filter(|entry| entry.subject.as_ref() == Some(subject) && undone.get(entry).is_none());
        left.map(|entry| entry.serial.clone()).collect()
    }

    /// The stored entries, and those that only agents have.
    pub(super) fn known_entries(&self) -> RevocationList {
        let not_stored = self.reported_entries().filter(|entry| self.stored.get(entry).is_none());
        Vec::from_iter(self.stored.entries().chain(not_stored).cloned()).into()
    }

    /// An error if no node has the engine.
    pub(super) fn check_enforceable(&self) -> Result<(), ReportedError> {
        let mut causes = Vec::new();
        for (pod, response) in &self.nodes {
            let Some(gap) = permanent_gap(response) else { return Ok(()) };
            causes.push(format!("{pod}: {}", gap.message));
        }
        let first = causes.first().map_or("", String::as_str);
        Err(ReportedError::new(Reason::EngineNotUsed, format!("no node can reject a revoked certificate; {first}")))
    }

    /// The pods and names of the installed certificates that must be replaced before these revocations. It is an error
    /// if the revocations could cut off nodes in another way.
    pub(super) fn to_replace(
        &self,
        entries: &RevocationList,
        accepts_unknown: bool,
    ) -> Result<Vec<(BoundedText, BoundedText)>, ReportedError> {
        let is_revoked = |one: &PresentedCertificate| entries.entries().any(|entry| entry.covers(one));
        if let Some(ca) = self.node_certificates().flat_map(|(_, one)| &one.issuers).find(|ca| is_revoked(ca)) {
            return Err(refusal(format!(
                "{} is a CA of the nodes: revoke a client or node certificate, or rotate the CA",
                ca.subject
            )));
        }
        let knows_subjects = self.node_certificates().next().is_some();
        let may_be_of_node = |entry: &Revocation| {
            !knows_subjects || entry.subject.as_ref().is_some_and(|subject| self.is_node_subject(subject))
        };
        let unknown = self.nodes.iter().find(|(pod, _)| self.node_certificates().all(|(known, _)| known != pod));
        if let Some((pod, _)) = unknown
            && !accepts_unknown
            && entries.entries().any(may_be_of_node)
        {
            let problem = format!("it may be the current certificate of {pod}, which does not report its certificates");
            return Err(refusal(format!(
                "{problem}; to revoke it anyway, add --accept-unknown, which may cut that node off"
            )));
        }
        let holders = self.node_certificates().filter(|(_, one)| is_revoked(&one.leaf));
        Ok(holders.map(|(pod, one)| (pod.clone(), one.name.clone())).collect())
    }

    /// The certificates of failed handshakes are not used: anyone can send one with this serial number and another issuer.
    fn entry_of_serial(
        &self,
        serial: &SerialNumber,
        user: &BoundedText,
        now: SystemTime,
    ) -> Result<Revocation, ReportedError> {
        let seen = self.known_certificates();
        let mut found =
            Vec::from_iter(seen.filter(|one| one.serial == *serial).map(|one| Revocation::of(one, now, user)));
        if found.is_empty() {
            let again = |entry| Revocation { is_undone: false, changed_at: now, changed_by: user.clone(), ..entry };
            found
                .extend(Vec::from(self.known_entries()).into_iter().filter(|entry| entry.serial == *serial).map(again));
        }
        let unknown = |problem: &str| {
            ReportedError::new(
                Reason::CertificateNotSeen,
                format!("serial {serial}: {problem}; pass the certificate with --file"),
            )
        };
        match Vec::from(RevocationList::from(found)).as_slice() {
            [entry] => Ok(entry.clone()),
            [] if serial.as_str().len() < MIN_RANDOM_SERIAL_DIGITS => {
                Err(unknown("no node has seen it, and other CAs may use the same short number"))
            }
            [] => {
                let not_after = self.node_certificates().filter_map(|(_, one)| one.trusted_until).max();
                Ok(Revocation {
                    serial: serial.clone(),
                    issuer_id: None,
                    issuer: None,
                    subject: None,
                    not_after: not_after.ok_or_else(|| unknown("no node reports its CAs, so its expiry is unknown"))?,
                    is_undone: false,
                    changed_at: now,
                    changed_by: user.clone(),
                    group: None,
                })
            }
            _ => Err(unknown("several CAs have issued a certificate with this serial number")),
        }
    }

    /// One for each CA of the signer, whose subjects have a common name and nothing else.
    fn subject_groups(&self, subject: &BoundedText, user: &BoundedText, now: SystemTime) -> Vec<Revocation> {
        if !subject.as_str().starts_with("CN=") || subject.as_str().contains(',') {
            return Vec::new();
        }
        let issued_until = until_now(&mut self.seen_certificates().filter(|one| one.subject == *subject), now);
        let entry = |ca: &SignerCa| Revocation {
            serial: SerialNumber::of_subject(subject),
            issuer_id: Some(ca.id),
            issuer: Some(ca.name.clone()),
            subject: Some(subject.clone()),
            not_after: ca.last_leaf_end(issued_until.max(now)),
            is_undone: false,
            changed_at: now,
            changed_by: user.clone(),
            group: Some(RevokedGroup { pod: None, issued_until }),
        };
        self.signer_cas.iter().map(entry).collect()
    }

    fn pod_group(
        &self,
        pod: &BoundedText,
        issued_until: SystemTime,
        user: &BoundedText,
        now: SystemTime,
    ) -> Option<Revocation> {
        Some(Revocation {
            serial: SerialNumber::of_pod(pod.as_str()),
            issuer_id: None,
            issuer: None,
            subject: None,
            not_after: self.signer_cas.iter().map(|ca| ca.last_leaf_end(issued_until.max(now))).max()?,
            is_undone: false,
            changed_at: now,
            changed_by: user.clone(),
            group: Some(RevokedGroup { pod: Some(pod.clone()), issued_until }),
        })
    }

    /// The stored entry if it has the same effect. Otherwise a change that is later than all that are known, even if
    /// this clock is behind.
    fn after_stored(&self, mut change: Revocation) -> Revocation {
        let stored = self.stored.get(&change);
        let is_same = |entry: &&Revocation| entry.serial == change.serial && entry.issuer_id == change.issuer_id;
        let known = Vec::from_iter(stored.into_iter().chain(self.reported_entries().filter(is_same)));
        let Some(latest_at) = known.iter().map(|entry| entry.changed_at).max() else { return change };
        let has_same_effect = |stored: &&Revocation| {
            let is_as_wide = change.is_undone || stored.issued_until() >= change.issued_until();
            // An agent has a later change if the ConfigMap was restored from a backup.
            let is_current = stored.changed_at == latest_at && !stored.has_ended(change.changed_at);
            stored.is_undone == change.is_undone && is_as_wide && is_current
        };
        if let Some(stored) = stored.filter(has_same_effect) {
            return stored.clone();
        }
        change.changed_at = change.changed_at.max(latest_at + TICK);
        if change.group.is_some() {
            // The signer's limit may have been higher at the earlier change.
            change.not_after = known.iter().map(|entry| entry.not_after).fold(change.not_after, SystemTime::max);
        }
        change
    }

    fn has_seen(&self, serial: &SerialNumber) -> bool {
        self.known_certificates().any(|one| one.serial == *serial)
    }

    /// Those of the clients, and the nodes' own ones with their issuers.
    fn known_certificates(&self) -> impl Iterator<Item = &PresentedCertificate> {
        let of_nodes = self.node_certificates().flat_map(|(_, one)| std::iter::once(&one.leaf).chain(&one.issuers));
        self.seen_certificates().chain(of_nodes)
    }

    fn seen_certificates(&self) -> impl Iterator<Item = &PresentedCertificate> + Clone {
        self.clients.clients.iter().filter_map(|client| client.certificate.as_ref())
    }

    fn reported_entries(&self) -> impl Iterator<Item = &Revocation> {
        self.reports().flat_map(|(_, report)| &report.entries).map(|one| &one.revocation)
    }

    fn is_node_subject(&self, subject: &BoundedText) -> bool {
        self.node_certificates().any(|(_, one)| one.leaf.subject == *subject)
    }

    fn node_certificates(&self) -> impl Iterator<Item = (&BoundedText, &NodeCertificate)> {
        self.reports().flat_map(|(pod, report)| report.node_certificates.iter().map(move |one| (pod, one)))
    }

    fn reports(&self) -> impl Iterator<Item = (&BoundedText, &RevocationReport)> {
        self.nodes.iter().filter_map(|(pod, response)| Some((pod, response.as_ref().ok()?)))
    }
}

impl ApplicationTarget {
    /// The latest ones whose serial numbers name no pod, so that no group has them. Earlier ones have expired or were seen.
    pub(super) fn unstamped_serials(&self) -> impl Iterator<Item = &SerialNumber> {
        self.serials.iter().rev().take(MAX_REPORTED_SERIALS).filter(|serial| serial.pod().is_none())
    }

    fn has_received(&self, certificate: &PresentedCertificate) -> bool {
        certificate.serial.pod() == Some(SerialNumber::of_pod(self.pod.as_str()))
    }

    fn has_used(&self, client: &ObservedClient) -> bool {
        client.certificate.as_ref().is_some_and(|one| self.has_received(one))
            || client.addresses.iter().any(|one| is_from(one, &self.addresses, self.created_at))
    }
}

impl SignerCa {
    fn of(ca: &Certificate, leaves_end_within: Option<Duration>) -> Self {
        let id = Fingerprint::of(parsed(ca).subject().as_raw());
        Self { id, name: short_name(ca.subject()), not_after: ca.not_after(), leaves_end_within }
    }

    /// When all leaves have expired that it has issued until this time.
    fn last_leaf_end(&self, issued_until: SystemTime) -> SystemTime {
        let end = self.leaves_end_within.and_then(|limit| issued_until.checked_add(limit));
        end.map_or(self.not_after, |end| end.min(self.not_after))
    }
}

/// Whether the last revocation of the subject has made this entry, and no other one has a reason for it.
///
/// The entries of one command have the same time. A group marks the command that had the subject. Without the signer there
/// are no groups, and the last command counts.
fn is_revoked_only_by_subject(known: &RevocationList, entry: &Revocation, subject: &BoundedText) -> bool {
    if entry.subject.as_ref() != Some(subject) {
        return false;
    }
    if entry.group.is_some() {
        return true;
    }
    let of_subject = known.entries().filter(|other| other.subject == entry.subject);
    let last = of_subject.max_by_key(|other| (other.group.is_some(), other.changed_at));
    last.is_some_and(|last| last.changed_at == entry.changed_at) && !is_in_revoked_pod(known, &entry.serial)
}

/// To undo the entry of such a certificate would also exempt it from the group of its pod.
fn is_in_revoked_pod(known: &RevocationList, serial: &SerialNumber) -> bool {
    let Some((_, issued_at)) = read_stamp(serial.as_str()) else { return false };
    let pod = serial.pod();
    let mut groups = known.entries().filter(|group| !group.is_undone && pod.as_ref() == Some(&group.serial));
    groups.any(|group| group.issued_until() >= Some(issued_at))
}

/// The end of a group that has all certificates until now, also if the clock of their signer is ahead.
fn until_now(known: &mut dyn Iterator<Item = &PresentedCertificate>, now: SystemTime) -> SystemTime {
    known.map(PresentedCertificate::issued_at).fold(now + GROUP_MARGIN, SystemTime::max)
}

fn permanent_gap(response: &Result<RevocationReport, CoverageGap>) -> Option<&CoverageGap> {
    response.as_ref().map_or_else(Some, |report| report.gap.as_ref()).filter(|gap| gap.lacks_engine())
}

/// An open connection outlives its certificate.
fn is_usable(client: &ObservedClient, now: SystemTime) -> bool {
    client.connections > 0 || client.certificate.as_ref().is_some_and(|one| one.not_after >= now)
}

/// Before the pod was created, another pod may have had its address.
fn is_from(seen: &ClientAddress, addresses: &[IpAddr], created_at: SystemTime) -> bool {
    let is_same = seen.address.as_str().parse().is_ok_and(|address: IpAddr| addresses.contains(&address));
    is_same && seen.last_handshake_at >= created_at
}

fn refusal(message: String) -> ReportedError {
    ReportedError::new(Reason::RevocationRefused, message)
}

#[cfg(test)]
mod tests {
    use RevocationTarget::{Application, Node, Serials, Subject};

    use super::*;
    use crate::clients::NodeClients;
    use crate::clients::testing::{DAY, at, certificate, client, cluster, failure, node, stamped};
    use crate::operations::access::revocation_report::ReportedRevocation;
    use crate::operations::access::testing::node_certificate;
    use crate::state::testing::revocation;

    /// The nodes have the serial numbers a0 and a1, and their CA has ca.
    fn access() -> ClusterAccess {
        let expired = PresentedCertificate { not_after: at(1), ..certificate("CN=shop", "3") };
        let of_other_ca =
            PresentedCertificate { issuer_id: Fingerprint::of(b"other"), ..certificate("CN=billing", "2") };
        let leaves = [certificate("CN=shop", "1"), certificate("CN=shop", "2"), expired, of_other_ca];
        let mut clients = Vec::from_iter(leaves.iter().map(|leaf| client(leaf, 0)));
        clients.push(ObservedClient { addresses: Vec::new(), ..client(&certificate("CN=node", "af"), 1) });
        let seen = NodeClients { failures: vec![failure(&certificate("CN=forged", "4"))], ..node(clients) };
        let report = |ordinal| {
            let node_certificates = vec![node_certificate(&format!("a{ordinal}"))];
            (text(&format!("kafka-{ordinal}")), Ok(RevocationReport { node_certificates, ..Default::default() }))
        };
        ClusterAccess { clients: cluster(vec![Ok(seen)]), nodes: vec![report(0), report(1)], ..Default::default() }
    }

    fn text(text: &str) -> BoundedText {
        BoundedText::new(text)
    }

    fn serial(text: &str) -> RevocationTarget {
        Serials(vec![text.parse().unwrap()])
    }

    fn web(has_sidecar: bool) -> ApplicationTarget {
        let pod = text("apps/web");
        ApplicationTarget {
            pod,
            has_sidecar,
            leaf: None,
            serials: Vec::new(),
            addresses: Vec::new(),
            created_at: at(0),
        }
    }

    fn with_signer() -> ClusterAccess {
        let ca = SignerCa {
            id: Fingerprint::of(b"ca"),
            name: text("CN=ca"),
            not_after: at(3650 * DAY),
            leaves_end_within: None,
        };
        ClusterAccess { signer_cas: vec![ca], ..access() }
    }

    #[test]
    fn group_ends_with_its_last_leaf_and_is_never_shortened() {
        for target in [Application(web(true)), Subject(text("CN=unseen"))] {
            let mut access = with_signer();
            for (limit, want) in [(Some(DAY), DAY), (Some(60), DAY), (None, 3650 * DAY - 101)] {
                access.signer_cas[0].leaves_end_within = limit.map(Duration::from_secs);
                let now = access.stored.entries().find_map(Revocation::issued_until).unwrap_or(at(100));
                access.stored = access.select(&target, &text("ann"), now).unwrap();
                let group = access.stored.entries().find(|entry| entry.group.is_some()).unwrap();
                assert_eq!(group.not_after, at(101 + want), "{target:?} {limit:?}");
            }
        }
    }

    #[test]
    fn pod_and_subject_reach_certificates_that_no_node_has_seen() {
        let leaves = [("apps/web", 100), ("apps/web", 102), ("apps/other", 100)];
        let leaves = leaves.map(|(pod, seconds)| stamped("CN=unseen", pod, seconds));
        for (target, want) in
            [(Application(web(true)), [true, false, false]), (Subject(text("CN=unseen")), [true, false, true])]
        {
            let mut access = with_signer();
            access.stored = access.select(&target, &text("ann"), at(100)).unwrap();
            assert_eq!(leaves.each_ref().map(|leaf| access.stored.revokes(leaf, at(200))), want, "{target:?}");
            let again = access.select(&target, &text("ann"), at(200)).unwrap();
            access.stored.merge(&again, at(200)).unwrap();
            assert!(access.stored.revokes(&leaves[1], at(200)));
        }
        for target in [Application(web(false)), Subject(text("unseen")), Subject(text("CN=unseen,O=company"))] {
            assert!(with_signer().select(&target, &text("ann"), at(100)).is_err(), "{target:?}");
        }
    }

    #[test]
    fn undoing_of_a_subject_leaves_other_revocations_in_force() {
        let leaves = [stamped("CN=shop", "apps/web", 50), stamped("CN=shop", "apps/other", 50)];
        let stolen = RevocationTarget::Certificate(leaves[0].clone());
        let shop = Subject(text("CN=shop"));
        for (mut access, earlier) in
            [(with_signer(), stolen.clone()), (with_signer(), Application(web(true))), (access(), stolen.clone())]
        {
            access.stored = access.select(&earlier, &text("ann"), at(100)).unwrap();
            access.clients = cluster(vec![Ok(node(leaves.iter().map(|leaf| client(leaf, 1)).collect()))]);
            let mistake = access.select(&shop, &text("bob"), at(200)).unwrap();
            access.stored.merge(&mistake, at(200)).unwrap();
            for now in [at(300), at(400)] {
                let undone = access.select_undo(&shop, &text("bob"), now).unwrap();
                assert_eq!(access.left_revoked(&text("CN=shop"), &undone, now), [leaves[0].serial.clone()]);
                access.stored.merge(&undone, now).unwrap();
                assert_eq!(
                    leaves.each_ref().map(|leaf| access.stored.revokes(leaf, now)),
                    [true, false],
                    "{earlier:?}"
                );
            }
            let undone = access.select_undo(&serial(leaves[0].serial.as_str()), &text("bob"), at(500)).unwrap();
            access.stored.merge(&undone, at(500)).unwrap();
            assert!(!access.stored.revokes(&leaves[0], at(500)));
        }
    }

    #[test]
    fn node_keeps_only_its_present_certificate() {
        let mut access = with_signer();
        assert_eq!(access.select_earlier_of_node("prod", "kafka-0", &text("ann"), at(9)), None);
        let [earlier, present] = [4, 5].map(|seconds| stamped("CN=node", "prod/kafka-0", seconds));
        access.nodes[0].1.as_mut().unwrap().node_certificates[0].leaf = present.clone();
        let group = access.select_earlier_of_node("prod", "kafka-0", &text("ann"), at(9)).unwrap();
        assert!(group.covers(&earlier) && !group.covers(&present));
    }

    #[test]
    fn revocation_is_later_than_an_undoing_that_only_an_agent_has() {
        let mut access = access();
        let revocation = Revocation { is_undone: true, ..revocation("1", 900) };
        let entries = vec![ReportedRevocation { revocation, is_refused: false, ended_connections: 0 }];
        access.nodes[0].1.as_mut().unwrap().entries = entries;
        assert!(Vec::from(access.select(&serial("1"), &text("bob"), at(200)).unwrap())[0].changed_at > at(900));
        assert_eq!(access.restorable_entries(), RevocationList::default());
    }

    #[test]
    fn targets_select_the_certificates_that_can_connect() {
        let address = |text: &str, seconds| {
            Application(ApplicationTarget {
                addresses: vec![text.parse().unwrap()],
                created_at: at(seconds),
                ..web(false)
            })
        };
        for (target, want) in [
            (serial("01"), Ok("1")),
            (serial("2"), Err("several CAs")),
            (serial("4"), Err("the same short number")),
            (Subject(text("CN=shop")), Ok("1 2")),
            (Subject(text("CN=forged")), Err("no node reports")),
            (Subject(text("CN=node")), Err("the subject of the nodes")),
            (Node(text("kafka-1")), Ok("a1")),
            (address("10.0.0.7", 0), Ok("1 2 2")),
            (address("10.0.0.7", 1), Err("no node reports")),
            (address("10.0.0.8", 0), Err("no node reports")),
        ] {
            let found = access().select(&target, &text("ann"), at(DAY));
            match (found, want) {
                (Ok(list), Ok(want)) => {
                    assert_eq!(Vec::from_iter(list.entries().map(|one| one.serial.as_str())).join(" "), want);
                }
                (Err(error), Err(want)) => assert!(error.to_string().contains(want), "{error}"),
                (found, want) => panic!("{target:?}: {found:?}; want {want:?}"),
            }
        }
    }

    #[test]
    fn unseen_random_serial_is_revoked_for_every_issuer() {
        let list = Vec::from(access().select(&serial("1234567890abcdef"), &text("ann"), at(0)).unwrap());
        assert_eq!((list[0].issuer_id, list[0].not_after), (None, at(3650 * DAY)));
    }

    #[test]
    fn change_is_later_than_the_stored_entry() {
        let mut access = ClusterAccess { stored: vec![revocation("1", 100)].into(), ..access() };
        assert_eq!(access.select(&serial("1"), &text("bob"), at(200)), Ok(access.stored.clone()));
        let undo = access.select_undo(&Subject(text("CN=shop")), &text("bob"), at(50)).unwrap();
        assert_eq!(access.stored.merge(&undo, at(50)).unwrap().len(), 1);
        assert_eq!(access.stored.active(at(50)).count(), 0);
        let again = access.select(&serial("1"), &text("bob"), at(50)).unwrap();
        access.stored.merge(&again, at(50)).unwrap();
        assert_eq!(access.stored.active(at(50)).count(), 1);
        assert!(access.select_undo(&serial("2"), &text("bob"), at(50)).is_err());
    }

    #[test]
    fn restored_entry_is_renewed_if_agents_have_a_later_one() {
        let mut access = ClusterAccess { stored: vec![revocation("1", 100)].into(), ..access() };
        let revocation = Revocation { is_undone: true, ..revocation("1", 150) };
        let entries = vec![ReportedRevocation { revocation, is_refused: false, ended_connections: 0 }];
        access.nodes[0].1 = Ok(RevocationReport { entries, ..Default::default() });
        assert_eq!(Vec::from(access.select(&serial("1"), &text("bob"), at(200)).unwrap())[0].changed_at, at(200));
    }

    #[test]
    fn nodes_are_not_cut_off() {
        let check = |access: &ClusterAccess, number: &str, accepts_unknown, want: Result<&[&str], &str>| {
            let entries = access.select(&serial(number), &text("ann"), at(0)).unwrap();
            match (access.to_replace(&entries, accepts_unknown), want) {
                (Ok(found), Ok(want)) => assert_eq!(Vec::from_iter(found.iter().map(|(pod, _)| pod.as_str())), want),
                (Err(error), Err(want)) => assert!(error.to_string().contains(want), "{error}"),
                (found, want) => panic!("{number}: {found:?}; want {want:?}"),
            }
        };
        let mut access = access();
        check(&access, "a1", false, Ok(&["kafka-1"]));
        check(&access, "af", false, Ok(&[]));
        check(&access, "ca", true, Err("a CA of the nodes"));
        access.nodes[1].1 = Err(CoverageGap::new(Reason::AgentNotRunning, "Pending"));
        check(&access, "1", false, Ok(&[]));
        check(&access, "af", false, Err("the current certificate of kafka-1"));
        check(&access, "af", true, Ok(&[]));
    }

    #[test]
    fn cluster_without_the_engine_is_refused() {
        let gap = |reason| (text("kafka-0"), Err(CoverageGap::new(reason, "cause")));
        let check = |nodes| ClusterAccess { nodes, ..Default::default() }.check_enforceable().is_ok();
        assert!(!check(vec![gap(Reason::EngineNotUsed), gap(Reason::EngineNotUsed)]));
        assert!(check(vec![gap(Reason::EngineNotUsed), gap(Reason::AgentNotRunning)]));
    }
}
