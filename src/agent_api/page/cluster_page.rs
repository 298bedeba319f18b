//! The status page of a whole cluster. It uses the same elements and rules as the page of a node.

use std::time::SystemTime;

use crate::agent_api::page::html::{DisplayLevel, Html, StatusLabel};
use crate::agent_api::page::{channels, clients, health_label, node_status, page_start, quorum_tile, tile};
use crate::base::reporting::BoundedText;
use crate::clients::ClusterClients;
use crate::health::Snapshot;

/// The name of a pod, and the snapshot of its agent or an error message.
pub type PodResponse = (BoundedText, Result<Snapshot, BoundedText>);

/// For a larger cluster, only the number of the other nodes is shown.
const MAX_NODES: usize = 200;

/// The conditions or errors of at most this many nodes are shown. Those of more nodes probably have the same cause.
const MAX_WITH_CONDITIONS: usize = 10;

const NO_RESPONSE: StatusLabel = (DisplayLevel::Bad, "no response");

/// One message for each StatefulSet with missing pods, or why this is unknown.
pub(crate) type MissingPodMessages = Result<Vec<BoundedText>, BoundedText>;

pub fn render_cluster_page(
    cluster: &BoundedText,
    nodes: &[PodResponse],
    missing: &MissingPodMessages,
    clients: Option<&ClusterClients>,
    now: SystemTime,
) -> String {
    let mut page = Html::default();
    let has_missing_pods = missing.as_ref().is_ok_and(|missing| !missing.is_empty());
    let health = if has_missing_pods { (DisplayLevel::Bad, "pods are missing") } else { cluster_label(nodes, now) };
    page_start(&mut page, None, cluster, health);
    page.raw("</header><main>");
    tiles(&mut page, nodes, now);
    show_missing(&mut page, missing);
    let unhealthy = || snapshots(nodes).filter(|one| !one.conditions.is_empty());
    for snapshot in unhealthy().take(MAX_WITH_CONDITIONS) {
        page.raw("<div class=wide><p class=over>").text(&snapshot.node.pod).raw("</p>");
        node_status::conditions(&mut page, snapshot, now);
        page.raw("</div>");
    }
    page.more(unhealthy().count().saturating_sub(MAX_WITH_CONDITIONS));
    node_table(&mut page, nodes, now);
    if let Some(found) = clients {
        clients::cluster_clients(&mut page, found, now);
    }
    page.raw("</main><footer><p>As of ").date(now).raw(", refreshed every 10 seconds. This page is read-only. ");
    page.raw("For actions, see <code>kubectl kraftlet --help</code>.</p></footer></body></html>\n");
    page.finish()
}

fn node_table(page: &mut Html, nodes: &[PodResponse], now: SystemTime) {
    page.raw("<section class=wide><h2>Nodes</h2><table class=halves><thead><tr><th scope=col>Pod</th>");
    page.raw("<th scope=col>Next expiry</th></tr></thead><tbody>");
    let without_response = nodes.iter().filter_map(|(pod, response)| Some((pod, response.as_ref().err()?)));
    let (count, first) = (without_response.clone().count(), without_response.clone().next());
    let summary = first.filter(|_| count > MAX_WITH_CONDITIONS);
    if let Some((pod, error)) = summary {
        page.raw("<tr><th scope=row>").number(count).raw(" pods<small>").mark(NO_RESPONSE);
        page.raw("</small></th><td>").small(format_args!("the first is {pod}: {error}")).raw("</td></tr>");
    }
    let rows: Vec<_> = nodes.iter().filter(|(_, response)| summary.is_none() || response.is_ok()).collect();
    for (pod, response) in rows.iter().take(MAX_NODES) {
        page.raw("<tr><th scope=row>").text(pod).raw("<small>");
        match response {
            Ok(snapshot) => node_cells(page, snapshot, now),
            Err(error) => page.mark(NO_RESPONSE).raw("</small></th><td>").small(error),
        };
        page.raw("</td></tr>");
    }
    page.raw("</tbody></table>").more(rows.len().saturating_sub(MAX_NODES)).raw("</section>");
}

fn show_missing(page: &mut Html, missing: &MissingPodMessages) {
    match missing {
        Ok(missing) if missing.is_empty() => {}
        Ok(missing) => {
            page.raw("<section class=wide><h2>Needs attention</h2>");
            for message in missing.iter().take(MAX_WITH_CONDITIONS) {
                page.raw("<article class=bad><h3>PodsMissing</h3><p>").text(message).raw("</p></article>");
            }
            page.more(missing.len().saturating_sub(MAX_WITH_CONDITIONS)).raw("</section>");
        }
        Err(error) => {
            page.raw("<section class=wide><p class=note>Cannot tell whether pods are missing: ").text(error);
            page.raw("</p></section>");
        }
    }
}

fn snapshots(nodes: &[PodResponse]) -> impl Iterator<Item = &Snapshot> {
    nodes.iter().filter_map(|(_, response)| response.as_ref().ok())
}

/// The health of the least healthy node. A node without a response counts as unhealthy.
fn cluster_label(nodes: &[PodResponse], now: SystemTime) -> StatusLabel {
    if nodes.iter().any(|(_, response)| response.is_err()) {
        return (DisplayLevel::Bad, "not all agents respond");
    }
    snapshots(nodes).map(|one| one.health(now)).max().map_or((DisplayLevel::Bad, "no nodes"), health_label)
}

fn tiles(page: &mut Html, nodes: &[PodResponse], now: SystemTime) {
    page.raw("<dl class=tiles>");
    let healthy = snapshots(nodes).filter(|one| one.health(now).is_healthy()).count();
    let level = if healthy == nodes.len() { DisplayLevel::Good } else { DisplayLevel::Bad };
    let (all, note) = (nodes.len(), "according to their agents");
    tile(page, "Healthy nodes", level, |page| page.number(healthy).raw(" of ").number(all), note);
    // The most recent observation of a leader counts.
    let latest = snapshots(nodes).filter_map(|one| one.quorum.as_ref()).max_by_key(|quorum| quorum.leader_responded_at);
    if let Some(quorum) = latest {
        quorum_tile(page, quorum, None);
    }
    let lives = snapshots(nodes).filter_map(|one| Some((one, channels::next_expiry(one, now)?)));
    if let Some((snapshot, (channel, life))) = lives.min_by_key(|(_, (_, life))| life.not_after) {
        let note = format!("{}, {}", snapshot.node.pod, channel.name);
        tile(page, "Next expiry", life.level(), |page| page.text(life.remaining_text()), note);
    }
    let pending = snapshots(nodes).filter(|one| one.is_restart_pending()).count();
    if pending > 0 {
        tile(page, "Restart pending", DisplayLevel::Warn, |page| page.number(pending), "their settings have changed");
    }
    page.raw("</dl>");
}

fn node_cells<'a>(page: &'a mut Html, snapshot: &Snapshot, now: SystemTime) -> &'a mut Html {
    page.mark(health_label(snapshot.health(now)));
    if let Some(controller) = &snapshot.controller {
        page.raw(" ").mark(node_status::controller_label(controller.status));
    }
    if snapshot.is_restart_pending() {
        page.raw(" ").mark((DisplayLevel::Warn, "restart pending"));
    }
    let node = &snapshot.node;
    page.raw("</small>").small(format_args!("node {}, {}", node.node_id, node.roles)).raw("</th><td>");
    let next = channels::next_expiry(snapshot, now);
    page.optional(next, "<small>unknown</small>", |page, (channel, life)| life.render(page).small(&channel.name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::{at, full_snapshot};

    #[test]
    fn many_pods_without_a_response_are_one_row() {
        let pending = |ordinal| (BoundedText::new(format!("events-{ordinal}")), Err(BoundedText::new("it is Pending")));
        let mut all: Vec<PodResponse> = (0..300).map(pending).collect();
        all.push((BoundedText::new("events-300"), Ok(full_snapshot())));
        let page = render_cluster_page(&BoundedText::new("events"), &all, &Ok(Vec::new()), None, at(60));
        assert_eq!(page.matches("<th scope=row>").count(), 2, "{page}");
        assert!(page.contains(">300 pods<") && page.contains("the first is events-0: it is Pending"), "{page}");
    }

    #[test]
    fn page_shows_the_least_healthy_node_and_escapes() {
        let node = |name: &str, response| (BoundedText::new(name), response);
        let all = [node("events-0", Ok(full_snapshot())), node("events-<1>", Err(BoundedText::new("no <way> to it")))];
        let none = Ok(Vec::new());
        let page = render_cluster_page(&BoundedText::new("events"), &all, &none, None, at(60));
        assert!(page.contains("<h1>events</h1><p class=\"verdict bad\">not all agents respond</p>"), "{page}");
        assert!(page.contains("events-&lt;1&gt;") && page.contains("no &lt;way&gt; to it"), "{page}");
        assert!(!page.contains("<1>") && !page.contains("<way>"), "{page}");
        let page = render_cluster_page(&BoundedText::new("events"), &all[..1], &none, None, at(60));
        let (_, label) = health_label(full_snapshot().health(at(60)));
        assert!(page.contains(&format!("\">{label}</p>")), "{page}");
        assert!(render_cluster_page(&BoundedText::new("events"), &[], &none, None, at(60)).contains("no nodes"));
        let missing = Ok(vec![BoundedText::new("StatefulSet <b> has 2 pods, expected 3")]);
        let page = render_cluster_page(&BoundedText::new("events"), &all[..1], &missing, None, at(60));
        assert!(page.contains("<p class=\"verdict bad\">pods are missing</p>"), "{page}");
        assert!(page.contains("StatefulSet &lt;b&gt; has 2 pods, expected 3"), "{page}");
        // A missing permission to read the StatefulSets does not affect the health.
        let page = render_cluster_page(
            &BoundedText::new("events"),
            &all[..1],
            &Err(BoundedText::new("no right")),
            None,
            at(60),
        );
        assert!(page.contains(&format!("\">{label}</p>")) && page.contains("pods are missing: no right"), "{page}");
    }
}
