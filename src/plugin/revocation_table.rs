//! The output of `kubectl kraftlet revoke --list`.

use std::time::SystemTime;

use serde::Serialize;
use serde_json::json;

use crate::access::{ClusterAccess, Revocation, RevocationList};
use crate::base::Reason;
use crate::base::reporting::{BoundedText, pluralize};
use crate::on_call::{Cell, date, render_table, section};
use crate::program::{CommandError, CommandOutput, Exit, OutputFormat, RED};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ListedRevocation<'a> {
    #[serde(flatten)]
    entry: &'a Revocation,
    /// Whether the ConfigMap has it.
    is_stored: bool,
    in_force_on: Vec<&'a BoundedText>,
}

/// It is an error if an entry is not in force on every node.
pub(crate) fn show(access: &ClusterAccess, format: OutputFormat, now: SystemTime) -> CommandOutput {
    let known = access.known_entries();
    let listed = Vec::from_iter(known.active(now).map(|entry| listed(access, entry)));
    let reports = access.nodes.iter().filter_map(|(_, response)| response.as_ref().ok());
    let crl_serials = reports.map(|report| report.crl_serials).max().unwrap_or_default();
    let all = RevocationList::from(Vec::from_iter(listed.iter().map(|one| one.entry.clone())));
    let gaps = access.nodes.iter().filter_map(|(pod, response)| {
        let gap = response.as_ref().map_err(Clone::clone).and_then(|report| report.confirm(&all)).err()?;
        Some((format!("{pod} does not confirm the list: {}", gap.message), Reason::RevocationNotInForce))
    });
    let table = || {
        let header = ["PRINCIPAL", "ISSUER", "SERIAL", "ENDS", "REVOKED", "BY", "IN FORCE"];
        let mut text = format!("{}, and {crl_serials} in CRLs\n", pluralize(listed.len(), "revoked certificate"));
        let rows = Vec::from_iter(listed.iter().map(|one| row(one, access.nodes.len())));
        section(&mut text, &render_table(header, &rows));
        text
    };
    let text = format.render(table, || json!({"entries": listed, "crlSerials": crl_serials}));
    CommandOutput { text, exit_error: CommandError::from_messages(Exit::NotHealthy, gaps.collect()) }
}

fn listed<'a>(access: &'a ClusterAccess, entry: &'a Revocation) -> ListedRevocation<'a> {
    let single = RevocationList::from(vec![entry.clone()]);
    let nodes = access.nodes.iter();
    let confirming =
        nodes.filter(|(_, response)| response.as_ref().is_ok_and(|report| report.confirm(&single).is_ok()));
    let in_force_on = confirming.map(|(pod, _)| pod).collect();
    ListedRevocation { entry, is_stored: access.stored.get(entry).is_some(), in_force_on }
}

fn row(ListedRevocation { entry, is_stored, in_force_on }: &ListedRevocation<'_>, node_count: usize) -> [Cell; 7] {
    let stored = if *is_stored { "" } else { ", not in the ConfigMap" };
    let in_force = format!("{}/{node_count}{stored}", in_force_on.len());
    let is_complete = *is_stored && in_force_on.len() == node_count;
    [
        Cell::optional(entry.subject.as_ref().map(|subject| format!("User:{subject}"))),
        Cell::plain(entry.issuer.as_ref().map_or("any", BoundedText::as_str)),
        Cell::plain(&entry.serial),
        Cell::plain(date(entry.not_after)),
        Cell::plain(date(entry.changed_at)),
        Cell::plain(&entry.changed_by),
        if is_complete { Cell::plain(in_force) } else { Cell::styled(in_force, RED) },
    ]
}
