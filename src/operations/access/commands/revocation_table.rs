//! How `kubectl kraftlet revoke` prints entries: those that it changes, and the table of `--list`.
//!
//! This file does I/O.

use std::time::SystemTime;

use serde::Serialize;
use serde_json::json;

use crate::base::reporting::{BoundedText, pluralize};
use crate::base::{Reason, Severity};
use crate::on_call::{Cell, date, render_table, section};
use crate::operations::access::selection::ClusterAccess;
use crate::program::{CommandError, CommandOutput, Exit, OutputFormat, RED, print_note};
use crate::state::{Revocation, RevocationList};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ListedRevocation<'a> {
    #[serde(flatten)]
    entry: &'a Revocation,
    /// Whether the state or the settings have it.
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
        let header = ["PRINCIPAL", "ISSUER", "SERIAL", "EXPIRES", "REVOKED", "BY", "APPLIED"];
        let group_count = listed.iter().filter(|one| one.entry.group.is_some()).count();
        let certificates = pluralize(listed.len() - group_count, "revoked certificate");
        let groups = if group_count == 0 { String::new() } else { format!(", {}", pluralize(group_count, "group")) };
        let mut text = format!("{certificates}{groups}, and {crl_serials} in CRLs\n");
        let rows = Vec::from_iter(listed.iter().map(|one| row(one, access.nodes.len())));
        section(&mut text, &render_table(header, &rows));
        text
    };
    let text = format.render(table, || json!({"entries": listed, "crlSerials": crl_serials}));
    if listed.iter().any(|one| !one.is_stored) {
        print_note(Severity::Note.label("a new pod would not get entries that are not stored; run revoke --restore"));
    }
    CommandOutput { text, exit_error: CommandError::from_messages(Exit::NotHealthy, gaps.collect()) }
}

/// One line for each change.
pub(crate) fn describe(changes: &RevocationList, is_dry_run: bool) -> String {
    let line = |entry: &Revocation| {
        let action = match (is_dry_run, entry.is_undone) {
            (true, true) => "would accept again",
            (true, false) => "would revoke",
            (false, true) => "accepted again",
            (false, false) => "revoked",
        };
        let holder = holder(entry).unwrap_or_else(|| "a certificate that no node has seen".to_owned());
        format!("{action}: {holder}, {entry}, which expires at {}\n", date(entry.not_after))
    };
    changes.entries().map(line).collect()
}

/// Whose certificates the entry has; `None` if only a serial number is known.
fn holder(entry: &Revocation) -> Option<String> {
    let principal = entry.subject.as_ref().map(|subject| format!("User:{subject}"));
    let Some(group) = &entry.group else { return principal };
    let holder = group.pod.as_ref().map(|pod| format!("pod {pod}")).or(principal)?;
    Some(format!("all certificates issued to {holder} until {}", date(group.issued_until)))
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
    let stored = if *is_stored { "" } else { ", not stored" };
    let in_force = format!("{}/{node_count}{stored}", in_force_on.len());
    let is_complete = *is_stored && in_force_on.len() == node_count;
    [
        Cell::optional(holder(entry)),
        Cell::plain(entry.issuer.as_ref().map_or("any", BoundedText::as_str)),
        Cell::plain(&entry.serial),
        Cell::plain(date(entry.not_after)),
        Cell::plain(date(entry.changed_at)),
        Cell::plain(&entry.changed_by),
        if is_complete { Cell::plain(in_force) } else { Cell::styled(in_force, RED) },
    ]
}
