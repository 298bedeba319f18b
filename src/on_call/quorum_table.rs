//! The controller quorum in `kraftlet status`: one section for all nodes, and the nodes whose report differs.

use std::fmt::Write;
use std::time::SystemTime;

use crate::agent_api::{broker_label, controller_label, disagreements, reports, state_label, voter_label};
use crate::base::reporting::pluralize;
use crate::health;
use crate::health::Snapshot;
use crate::on_call::table;
use crate::on_call::table::{Cell, NONE, date, span, style_of};
use crate::program::{BOLD, GREEN, RED, YELLOW};
use crate::quorum::{QuorumEvaluation, QuorumVoter};

pub(crate) fn render(snapshots: &[&Snapshot], now: SystemTime) -> String {
    let mut text = String::new();
    // The report to show: one with a leader if there is any, then the highest epoch, then the latest observation.
    let newest =
        reports(snapshots).max_by_key(|(_, one)| (one.spare_voters.is_some(), one.epoch, one.leader_responded_at));
    if let Some((snapshot, quorum)) = newest {
        let QuorumEvaluation { state, message, .. } = quorum;
        let (style, since, pod) = (style_of(state_label(*state).0), date(quorum.since), &snapshot.node.pod);
        let _ =
            writeln!(text, "{BOLD}quorum{BOLD:#}: {style}{state}{style:#} since {since}, reported by {pod}: {message}");
        if let (Some(leader), Some(epoch)) = (quorum.leader, quorum.epoch) {
            let offset = quorum.high_watermark.map(|offset| format!(", high watermark {offset}"));
            let (offset, voters) = (offset.unwrap_or_default(), voter_summary(quorum));
            let ago = |at| format!("{} ago", span(now.duration_since(at).unwrap_or_default()));
            let observed = quorum.leader_responded_at.map_or_else(|| "never".to_owned(), ago);
            let _ = writeln!(text, "leader {leader}, epoch {epoch}{offset}, {voters}, observed {observed}");
        }
        for message in disagreements(snapshots) {
            let _ = writeln!(text, "{YELLOW}{message}{YELLOW:#}");
        }
        let voters: Vec<_> = quorum.voters.iter().map(voter_row).collect();
        table::section(&mut text, &table::render_table(["VOTER", "STATUS", "LAG", "LAST FETCH"], &voters));
    }
    let (mut nodes, mut not_ready) = (Vec::new(), String::new());
    for snapshot in snapshots.iter().filter(|one| reports_quorum(one)) {
        let failures = health::readyz(snapshot, now).failures();
        nodes.push(node_row(snapshot, failures.is_empty()));
        for failure in failures {
            let _ = writeln!(not_ready, "{} is not ready: {failure}", snapshot.node.pod);
        }
    }
    table::section(&mut text, &table::render_table(["NODE", "QUORUM", "BROKER", "READY"], &nodes));
    table::section(&mut text, &not_ready);
    text
}

/// Whether the agent has observed anything. Until then, the readiness is unknown.
pub(crate) fn reports_quorum(snapshot: &Snapshot) -> bool {
    snapshot.quorum.is_some() || snapshot.broker.is_some() || snapshot.startup.is_some()
}

fn voter_summary(quorum: &QuorumEvaluation) -> String {
    let voters = pluralize(quorum.voters.len(), "voter");
    match quorum.spare_voters {
        None => voters,
        Some(0) => format!("{voters}, none can fail"),
        Some(spare) => format!("{voters}, {spare} more can fail"),
    }
}

fn voter_row(voter: &QuorumVoter) -> [Cell; 4] {
    [
        Cell::plain(voter.node_id),
        Cell::status(voter.status, voter_label(voter.status)),
        Cell::optional(voter.lag),
        Cell::optional(voter.last_fetch_ago.map(|ago| format!("{} ago", span(ago)))),
    ]
}

fn node_row(snapshot: &Snapshot, is_ready: bool) -> [Cell; 4] {
    let controller = snapshot.controller.as_ref().map(|one| Cell::status(one.status, controller_label(one.status)));
    let broker = snapshot.broker.as_ref().map(|one| Cell::status(one.status, broker_label(one.status)));
    let ready = if is_ready { Cell::styled("yes", GREEN) } else { Cell::styled("no", RED) };
    let none = || Cell::plain(NONE);
    [Cell::plain(&snapshot.node.pod), controller.unwrap_or_else(none), broker.unwrap_or_else(none), ready]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::reporting::BoundedText;
    use crate::health::testing::{at, full_snapshot};
    use crate::quorum::{ControllerStatus, QuorumState};

    fn named(pod: &str) -> Snapshot {
        let mut snapshot = full_snapshot();
        snapshot.node.pod = BoundedText::new(pod);
        snapshot
    }

    fn quorum(snapshot: &mut Snapshot) -> &mut QuorumEvaluation {
        snapshot.quorum.as_mut().unwrap()
    }

    fn plain(text: &str) -> String {
        anstream::adapter::strip_str(text).to_string()
    }

    #[test]
    fn quorum_is_shown_once_with_the_status_of_each_node() {
        let mut behind = named("demo-1");
        behind.controller.as_mut().unwrap().status = ControllerStatus::Behind;
        let got = plain(&render(&[&full_snapshot(), &behind], at(60)));
        let want = "quorum: Degraded since 2027-01-15T08:00:20Z, reported by demo-1: 2 of 3 voters follow leader 1 in epoch 7; voter 2 has not fetched for 41 s
leader 1, epoch 7, high watermark 4711, 3 voters, none can fail, observed 1s ago

VOTER  STATUS    LAG  LAST FETCH
0      CaughtUp  0    0s ago
1      Leader    0    0s ago
2      Silent    -    41s ago

NODE    QUORUM    BROKER    READY
demo-0  CaughtUp  Unfenced  yes
demo-1  Behind    Unfenced  no

demo-1 is not ready: controller: Behind: voter 0 has all records of leader 1
";
        assert_eq!(got, want);
    }

    #[test]
    fn agent_without_quorum_report_is_omitted() {
        let full = full_snapshot();
        let old = Snapshot::new(full.node.clone(), full.agent.clone());
        assert_eq!(render(&[&old], at(60)), "");
        assert_eq!(disagreements(&[&old, &full]), [""; 0]);
    }

    #[test]
    fn nodes_with_different_quorum_reports_are_named() {
        let check = |change: fn(&mut QuorumEvaluation), want: &[&str]| {
            let mut other = named("demo-1");
            other.node.node_id = 1.try_into().unwrap();
            change(quorum(&mut other));
            assert_eq!(disagreements(&[&full_snapshot(), &other]), want);
            assert_eq!(disagreements(&[&other, &full_snapshot()]), want);
        };
        check(
            |quorum| quorum.epoch = Some(6),
            &[
                "node 1 reports leader 1 in epoch 6 with voters 0, 1, 2; node 0 reports leader 1 in epoch 7 with voters 0, 1, 2",
            ],
        );
        check(
            |quorum| {
                quorum.spare_voters = None;
                quorum.state = QuorumState::Leaderless;
                quorum.message = "no leader responds".to_owned();
            },
            &["demo-1 reports no leader: Leaderless: no leader responds"],
        );
        // Observations at different times are not a disagreement.
        check(
            |quorum| {
                quorum.high_watermark = Some(4700);
                quorum.leader_responded_at = Some(at(58));
            },
            &[],
        );
    }
}
