//! The clients on the pages. The page of a node has only numbers, because every pod can read it.

use std::time::SystemTime;

use crate::agent_api::page::html::{DisplayLevel, Html};
use crate::clients::{ClusterClients, expiring_clients};
use crate::health::AccessSnapshot;

const MAX_CLIENTS: usize = 100;
const MAX_FAILURES: usize = 20;

pub(crate) fn node_clients(page: &mut Html, access: &AccessSnapshot) {
    if access.listeners.is_empty() {
        return;
    }
    table_start(page, "Clients", "Listener", "Connections");
    for listener in &access.listeners {
        let failed = listener.failed_handshakes.iter().fold(0, |sum: u64, one| sum.saturating_add(one.count));
        page.raw("<tr><th scope=row>").text(&listener.listener).raw("</th><td>").number(listener.connections);
        page.small(format_args!("{failed} failed handshakes, {} expiring", listener.expiring_certificates));
        page.raw("</td></tr>");
    }
    page.raw("</tbody></table><p class=note>Revoked certificates: ").number(access.revoked_certificates);
    page.raw(". For names, run <code>kubectl kraftlet clients</code>.</p></section>");
}

/// Those that are about to expire come first.
pub(crate) fn cluster_clients(page: &mut Html, found: &ClusterClients, now: SystemTime) {
    let expiring = expiring_clients(&found.clients, now);
    let others = found.clients.iter().filter(|client| !client.is_node && !expiring.contains(client));
    let clients = Vec::from_iter(expiring.iter().copied().chain(others));
    page.raw("<div class=wide>");
    table_start(page, "Clients", "Principal", "Certificate");
    for (index, client) in clients.iter().take(MAX_CLIENTS).enumerate() {
        page.raw("<tr><th scope=row>").text(client.principal());
        page.small(format_args!("{}, {}, {} connections", client.listener, client.tls_version, client.connections));
        page.raw("<small>seen ").ago(client.last_seen_at, now).raw("</small></th><td>");
        if index < expiring.len() {
            page.mark((DisplayLevel::Warn, "expiring")).raw(" ");
        }
        page.optional(client.certificate.as_ref(), "none", |page, certificate| {
            page.raw("until ").date(certificate.not_after).small(&certificate.issuer).small(&certificate.serial)
        });
        page.raw("</td></tr>");
    }
    table_end(page, clients.len().saturating_sub(MAX_CLIENTS));
    if !found.failures.is_empty() {
        table_start(page, "Failed handshakes", "Claimed principal", "Cause");
        for failure in found.failures.iter().take(MAX_FAILURES) {
            page.raw("<tr><th scope=row>").text(failure.principal());
            page.small(format_args!("from {} at {}", failure.address, failure.listener));
            page.raw("</th><td>").text(failure.cause.explanation()).raw("<small>").number(failure.count);
            page.raw(" times, last ").ago(failure.last_failed_at, now).raw("</small></td></tr>");
        }
        table_end(page, found.failures.len().saturating_sub(MAX_FAILURES));
    }
    if let Some(gap) = found.gaps().first() {
        page.raw("<p class=note>The list of clients is incomplete. ").text(gap).raw("</p>");
    }
    page.raw("</div>");
}

fn table_start(page: &mut Html, title: &'static str, left: &'static str, right: &'static str) {
    page.raw("<section><h2>").raw(title).raw("</h2><table class=halves><thead><tr><th scope=col>").raw(left);
    page.raw("</th><th scope=col>").raw(right).raw("</th></tr></thead><tbody>");
}

fn table_end(page: &mut Html, left_out: usize) {
    page.raw("</tbody></table>");
    if left_out > 0 {
        page.raw("<p class=note>and ").number(left_out).raw(" more: run kubectl kraftlet clients to see all</p>");
    }
    page.raw("</section>");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::NodeClients;
    use crate::clients::testing::{at, certificate, client, cluster, failure, node};

    #[test]
    fn names_stay_text_and_the_page_is_bounded() {
        let hostile = |number: usize| certificate("CN=<script>", &number.to_string());
        let clients = (0..130).map(|number| client(&hostile(number), 1)).collect();
        let found = cluster(vec![Ok(NodeClients { failures: vec![failure(&hostile(0))], ..node(clients) })]);
        let mut page = Html::default();
        cluster_clients(&mut page, &found, at(0));
        let page = page.finish();
        assert_eq!((page.matches("User:CN=&lt;script&gt;").count(), page.matches("<script").count()), (101, 0));
        assert!(page.contains("and 30 more") && page.contains("certificate has expired"), "{page}");
    }
}
