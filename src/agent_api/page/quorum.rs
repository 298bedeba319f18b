//! The section about the quorum, as observed by this node: its state, its leader, and the status of each voter.

use std::cmp::Reverse;
use std::time::SystemTime;

use crate::agent_api::page::html::{DisplayLevel, Html, StatusLabel, readable_duration};
use crate::base::reporting::BoundedText;
use crate::kafka::NodeId;
use crate::quorum::{QuorumEvaluation, QuorumState, QuorumVoter, VoterStatus};

/// A quorum normally has three or five voters. If there are more than this, the least healthy ones are shown.
const MAX_VOTERS: usize = 15;

/// `own` is the id of this node.
pub(crate) fn quorum(page: &mut Html, quorum: &QuorumEvaluation, own: NodeId, now: SystemTime) {
    page.raw("<section><h2>Quorum ").mark(state_label(quorum.state)).raw("</h2><p>");
    page.text(BoundedText::new(&quorum.message)).raw("<small>").duration_since(quorum.since, now);
    page.raw("</small></p><dl class=facts><div><dt>Leader</dt><dd>");
    page.optional(quorum.leader, "none", |page, leader| page.text(format_args!("node {leader}")));
    page.raw("</dd></div><div><dt>Epoch</dt><dd>").optional(quorum.epoch, "unknown", Html::number);
    page.raw("</dd></div><div><dt>Voters that can fail</dt><dd>");
    page.optional(quorum.spare_voters, "unknown", Html::number);
    page.raw("</dd></div><div><dt>High watermark</dt><dd>").optional(quorum.high_watermark, "unknown", Html::number);
    page.raw("</dd></div><div><dt>Observed</dt><dd>");
    page.optional(quorum.leader_responded_at, "never", |page, at| page.ago(at, now)).raw("</dd></div></dl>");
    if !quorum.voters.is_empty() {
        voters(page, &quorum.voters, own);
    }
    page.raw("</section>");
}

fn voters(page: &mut Html, voters: &[QuorumVoter], own: NodeId) {
    page.raw("<table class=voters><thead><tr><th scope=col>Voter</th><th scope=col>Status</th>");
    page.raw("<th scope=col class=number>Records behind</th><th scope=col class=number>Since last fetch</th>");
    page.raw("</tr></thead><tbody>");
    let mut shown: Vec<&QuorumVoter> = voters.iter().collect();
    if shown.len() > MAX_VOTERS {
        shown.sort_by_key(|voter| Reverse(voter_label(voter.status).0));
    }
    for voter in shown.into_iter().take(MAX_VOTERS) {
        page.raw("<tr><th scope=row>").text(format_args!("node {}", voter.node_id));
        if voter.node_id == own {
            page.small("this node");
        }
        page.raw("</th><td>").mark(voter_label(voter.status)).raw("</td><td class=number>");
        page.optional(voter.lag, "unknown", Html::number).raw("</td><td class=number>");
        let last_fetch_ago = voter.last_fetch_ago.filter(|_| voter.status != VoterStatus::Leader);
        let otherwise = if voter.status == VoterStatus::Leader { "–" } else { "unknown" };
        page.optional(last_fetch_ago, otherwise, |page, ago| page.text(readable_duration(ago))).raw("</td></tr>");
    }
    page.raw("</tbody></table>").more(voters.len().saturating_sub(MAX_VOTERS));
}

pub fn state_label(state: QuorumState) -> StatusLabel {
    match state {
        QuorumState::Unknown => (DisplayLevel::Neutral, "unknown"),
        QuorumState::Forming => (DisplayLevel::Neutral, "forming"),
        QuorumState::Healthy => (DisplayLevel::Good, "healthy"),
        QuorumState::Degraded => (DisplayLevel::Warn, "degraded"),
        QuorumState::MajorityLost => (DisplayLevel::Bad, "majority lost"),
        QuorumState::Leaderless => (DisplayLevel::Bad, "no leader"),
        QuorumState::Unstable => (DisplayLevel::Warn, "unstable"),
        QuorumState::Wedged => (DisplayLevel::Bad, "wedged"),
    }
}

pub fn voter_label(status: VoterStatus) -> StatusLabel {
    match status {
        VoterStatus::Leader => (DisplayLevel::Good, "leader"),
        VoterStatus::CaughtUp => (DisplayLevel::Good, "caught up"),
        VoterStatus::Behind => (DisplayLevel::Warn, "behind"),
        VoterStatus::Silent => (DisplayLevel::Bad, "silent"),
        VoterStatus::Unknown => (DisplayLevel::Neutral, "unknown"),
    }
}
