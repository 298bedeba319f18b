//! What an agent reports about its revocations, and whether that confirms a change.
//!
//! The agent confirms only what the SSL engine has reported. The engine writes the fingerprint of its list after it has
//! ended the connections of that list (`NodeAccess.java`).

use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::base::reporting::{BoundedText, json_format};
use crate::base::{HasReason, Reason, ReportedError, error_chain};
use crate::certificates::CertificateBundle;
use crate::clients::{CoverageGap, PresentedCertificate, SerialNumber};
use crate::operations::access::node_revocations::NodeRevocations;
use crate::pki;
use crate::pki::{Certificate, Fingerprint};
use crate::state::{Revocation, RevocationList};

/// The response to `REVOCATIONS_PATH` and `REVOKE_PATH`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RevocationReport {
    /// Why the engine does not have the agent's present list; `None` if it does.
    pub gap: Option<CoverageGap>,
    pub node_certificates: Vec<NodeCertificate>,
    pub entries: Vec<ReportedRevocation>,
    /// In the CRLs.
    pub crl_serials: usize,
}

/// An installed certificate of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeCertificate {
    /// Its name in the settings.
    pub name: BoundedText,
    pub leaf: PresentedCertificate,
    /// The CAs above it in its chain and in its truststore, without the roots of the truststore.
    pub issuers: Vec<PresentedCertificate>,
    /// When the last CA of its truststore expires.
    #[serde(with = "json_format")]
    pub trusted_until: Option<SystemTime>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportedRevocation {
    pub revocation: Revocation,
    /// Whether the list for the engine has the certificate.
    pub is_refused: bool,
    /// Since Kafka was started.
    pub ended_connections: u64,
}

/// The file `revoked.json` of the engine.
#[derive(Debug, Clone, Deserialize)]
pub struct EngineRevocations {
    /// The fingerprint of the list that is in force.
    list: Option<Fingerprint>,
    error: Option<BoundedText>,
    ended: Vec<EndedConnections>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct EndedConnections {
    issuer_id: Fingerprint,
    serial: SerialNumber,
    connections: u32,
    /// The number of the group for which they were ended, if the certificate has no entry of its own.
    #[serde(default)]
    group: Option<SerialNumber>,
}

impl RevocationReport {
    /// `written` is the fingerprint of the agent's list for the engine, or why that is not written.
    pub fn new(
        node: &NodeRevocations,
        node_certificates: Vec<NodeCertificate>,
        written: Result<Fingerprint, ReportedError>,
        engine: Result<EngineRevocations, ReportedError>,
        now: SystemTime,
    ) -> Self {
        let for_engine = node.engine_list(&NodeCertificate::all_in_chains(&node_certificates), now);
        let ended = engine.as_ref().map_or(&[][..], |engine| &engine.ended);
        let report = |entry: &Revocation| {
            let of_entry =
                ended.iter().filter(|one| entry.applies_to(one.issuer_id, one.group.as_ref().unwrap_or(&one.serial)));
            let ended_connections = of_entry.map(|one| u64::from(one.connections)).sum();
            ReportedRevocation { revocation: entry.clone(), is_refused: for_engine.refuses(entry), ended_connections }
        };
        let entries = node.list.entries().map(report).collect();
        let in_force = written.and_then(|written| engine?.check_list(written));
        let gap = in_force.err().map(|error| CoverageGap::new(error.reason(), error_chain(&error)));
        let crl_serials = node.crls.values().flatten().map(|crl| crl.serials.len()).sum();
        Self { gap, node_certificates, entries, crl_serials }
    }

    /// The number of ended connections, if all these changes are in force on the node.
    pub fn confirm(&self, changes: &RevocationList) -> Result<u64, CoverageGap> {
        if let Some(gap) = &self.gap {
            return Err(gap.clone());
        }
        let mut counts = changes.entries().map(|change| self.confirm_one(change));
        counts.try_fold(0, |sum: u64, count| Ok(sum.saturating_add(count?)))
    }

    fn confirm_one(&self, change: &Revocation) -> Result<u64, CoverageGap> {
        let contradicted =
            |why: &str| Err(CoverageGap::new(Reason::RevocationContradicted, format!("{change}: {why}")));
        let is_same = |one: &&ReportedRevocation| {
            one.revocation.serial == change.serial && one.revocation.issuer_id == change.issuer_id
        };
        let Some(found) = self.entries.iter().find(is_same) else {
            return contradicted(
                "the agent does not have the entry, or the entry has expired according to the pod's clock",
            );
        };
        if found.revocation.is_undone != change.is_undone {
            return contradicted("the agent has a later change of this entry, or the pod's clock is behind");
        }
        if !change.is_undone && found.revocation.issued_until() < change.issued_until() {
            return contradicted("the agent can revoke only certificates that a node has seen; restart the pod");
        }
        match (change.is_undone, found.is_refused) {
            (true, true) => contradicted("a CRL or another entry still revokes it"),
            (false, false) => contradicted("it is a current certificate of this node"),
            (true, false) => Ok(0),
            (false, true) => Ok(found.ended_connections),
        }
    }
}

impl NodeCertificate {
    pub fn new(name: &str, bundle: &CertificateBundle) -> Self {
        // The engine looks for no root in its list unless a peer sends it.
        let anchors = bundle.anchors().iter().filter(|anchor| !anchor.is_self_issued());
        let chain = Vec::from_iter(std::iter::once(bundle.leaf()).chain(bundle.intermediates()).cloned());
        let with_anchors = pki::with_roots(&chain, &Vec::from_iter(anchors.cloned()));
        Self {
            name: BoundedText::new(name),
            leaf: PresentedCertificate::of(bundle.leaf()),
            issuers: with_anchors.iter().skip(1).map(PresentedCertificate::of).collect(),
            trusted_until: bundle.anchors().iter().map(Certificate::not_after).max(),
        }
    }

    /// The leaves and their issuers.
    pub fn all_in_chains(certificates: &[Self]) -> Vec<PresentedCertificate> {
        certificates.iter().flat_map(|one| std::iter::once(&one.leaf).chain(&one.issuers)).cloned().collect()
    }
}

impl EngineRevocations {
    pub fn parse(bytes: &[u8]) -> Result<Self, ReportedError> {
        serde_json::from_slice(bytes).map_err(|error| {
            let message = format!("the engine's report of its revocations is invalid: {}", BoundedText::new(error));
            ReportedError::new(Reason::EngineReportInvalid, message)
        })
    }

    pub fn check_list(&self, written: Fingerprint) -> Result<(), ReportedError> {
        if self.list == Some(written) {
            return Ok(());
        }
        let cause = self.error.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
        let message = format!("Kafka's engine has not loaded the current list of revoked certificates{cause}");
        Err(ReportedError::retryable(Reason::RevocationNotInForce, message))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::clients::testing::at;
    use crate::operations::access::testing::node_certificate;
    use crate::state::testing::{revocation, subject_group};

    #[test]
    fn agent_without_groups_does_not_confirm_one() {
        for (known, want) in [(subject_group(0), true), (Revocation { group: None, ..subject_group(0) }, false)] {
            let entries = vec![ReportedRevocation { revocation: known, is_refused: true, ended_connections: 0 }];
            let report = RevocationReport { entries, ..RevocationReport::default() };
            assert_eq!(report.confirm(&vec![subject_group(0)].into()).is_ok(), want);
        }
    }

    #[test]
    fn only_the_report_of_the_engine_confirms() {
        let (written, older) = (Fingerprint::of(b"new"), Fingerprint::of(b"old"));
        let undone = |serial| Revocation { is_undone: true, ..revocation(serial, 0) };
        let mut node = NodeRevocations::default();
        let any_issuer = Revocation { issuer_id: None, ..revocation("5", 0) };
        node.list = vec![revocation("1", 0), revocation("2", 0), undone("3"), undone("5"), any_issuer].into();
        let ended = json!([
            {"issuerId": Fingerprint::of(b"ca"), "serial": "1", "connections": 4},
            {"issuerId": Fingerprint::of(b"other"), "serial": "1", "connections": 9},
        ]);
        let engine = |list| EngineRevocations::parse(json!({"list": list, "ended": ended}).to_string().as_bytes());
        let disk_full = Err(ReportedError::new(Reason::DiskFull, "no space"));
        for (change, written, engine, want) in [
            (revocation("1", 0), Ok(written), engine(written), Ok(4)),
            (undone("3"), Ok(written), engine(written), Ok(0)),
            (revocation("1", 0), Ok(written), engine(older), Err(Reason::RevocationNotInForce)),
            (revocation("1", 0), disk_full, engine(older), Err(Reason::DiskFull)),
            (revocation("1", 0), Ok(written), EngineRevocations::parse(b"{"), Err(Reason::EngineReportInvalid)),
            (revocation("2", 0), Ok(written), engine(written), Err(Reason::RevocationContradicted)),
            (revocation("3", 0), Ok(written), engine(written), Err(Reason::RevocationContradicted)),
            (revocation("4", 0), Ok(written), engine(written), Err(Reason::RevocationContradicted)),
            (undone("5"), Ok(written), engine(written), Err(Reason::RevocationContradicted)),
        ] {
            let report = RevocationReport::new(&node, vec![node_certificate("2")], written, engine, at(0));
            let found = report.confirm(&vec![change.clone()].into()).map_err(|gap| gap.reason.known().unwrap());
            assert_eq!(found, want, "{change:?}");
        }
    }
}
