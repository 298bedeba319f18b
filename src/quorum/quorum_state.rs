//! Evaluates the state of the quorum from its history.
//!
//! The rules apply in this order. While a majority follows no leader, the previous state holds for as long as an
//! election may take, so that a failover raises no alarm. After that, the reachability of the controllers decides.
//! With a leader, the checks are: frequent leader changes, a stalled high watermark, voters that are not caught up. A
//! healthy quorum becomes degraded only after [`DAMPING`]; it becomes healthy when every voter is caught up.

use std::time::Duration;

use crate::base::SteadyTime;
use crate::quorum::history::QuorumHistory;
use crate::quorum::node_config::{DAMPING, NodeConfig};
use crate::quorum::status::{QuorumEvaluation, QuorumState, QuorumVoter, VoterStatus};
use crate::quorum::timeline::{TimelineMark, ValueSince, format_seconds, update_since};
use crate::quorum::voters::{LeaderReport, count_caught_up, count_fetching, count_spare, is_caught_up, majority};

/// A state, since when it counts if it is new, and its message.
type NewState = (QuorumState, TimelineMark, String);

/// Pods that were created together find each other within this time: CoreDNS caches for up to 30 s that a name does not
/// exist, and their JVMs start within seconds of each other. A controller that became ready earlier would remain so for
/// three more probes after the first election, while its broker does not serve yet.
const PARALLEL_START_TIME: Duration = Duration::from_secs(45);

/// Evaluates the state after an observation; `None` before the first. `held` is the last state, and `obstacle` is why the
/// agent cannot observe the quorum.
pub(crate) fn evaluate_quorum(
    held: &mut Option<ValueSince<QuorumState>>,
    history: &QuorumHistory,
    config: &NodeConfig,
    obstacle: Option<&str>,
) -> Option<QuorumEvaluation<SteadyTime>> {
    let last_state = held.as_ref().map(|held| held.value).unwrap_or_default();
    let (state, from, mut message) = match (history.leaderless_since, obstacle) {
        (Some(since), Some(cause)) => (QuorumState::Unknown, since, format!("the quorum cannot be observed: {cause}")),
        (Some(since), None) => state_without_leader(history, config, last_state, since),
        (None, _) => state_with_leader(history, config, last_state)?,
    };
    let may_be_new = state == QuorumState::Forming || obstacle.is_some();
    let awaits_pods = if may_be_new {
        history.lacks_voters_since.is_some_and(|since| history.timeline.age(since) >= PARALLEL_START_TIME)
    } else {
        // During an election, the pod of the former leader may be missing because it restarts.
        history.leaderless_since.is_some_and(|since| history.timeline.age(since) >= config.election_grace())
            && history.reachability.awaits_pods(config.node_id, history.voter_count(config))
    };
    if awaits_pods && may_be_new {
        message += "; the other pods may be created or published only when this one is ready";
    } else if awaits_pods {
        message += "; the pods without a DNS name were not created yet, or are not published until they are ready";
    }
    let since = update_since(held, state, from);
    let last = history.last_report.as_ref();
    Some(QuorumEvaluation {
        state,
        message,
        since: history.timeline.timestamp(since),
        leader_responded_at: history.reported_at,
        leader: last.map(|last| last.leader),
        epoch: last.map(|last| last.epoch),
        epochs_per_minute: history.leader_churn.new_epochs(),
        high_watermark: last.and_then(|last| last.high_watermark),
        voters: last.map(|last| last.voters.clone()).unwrap_or_default(),
        spare_voters: history.current_report().map(|report| count_spare(&report.voters)),
        awaits_pods,
    })
}

/// The state while no leader responds, or only one that no majority follows.
fn state_without_leader(
    history: &QuorumHistory,
    config: &NodeConfig,
    last_state: QuorumState,
    since: TimelineMark,
) -> NewState {
    let voters = history.voter_count(config);
    let (all, majority) = (format_voter_count(voters), majority(voters));
    let counts = format!("of {all}, {}, and {majority} are needed", history.reachability.message());
    let last_leader = match &history.last_report {
        Some(last) => format!("; the last leader was node {}, in epoch {}", last.leader, last.epoch),
        None if config.formed => String::new(),
        None => return (QuorumState::Forming, since, format!("no leader has been observed yet; {counts}")),
    };
    let report = history.current_report();
    if history.timeline.age(since) < config.election_grace() {
        let found = match report {
            Some(report) => format!("{}, but too few voters are following it at the moment", describe_leader(report)),
            None => format!("no leader responds at the moment{last_leader}"),
        };
        let grace = format_seconds(config.election_grace());
        return (last_state, since, format!("{found}; an election takes up to {grace}"));
    }
    if let Some(report) = report {
        let (leader, active) = (describe_leader(report), count_fetching(&report.voters));
        let lagging = describe_lagging_voters(&report.voters);
        let message = format!("{leader}, with only {active} of {all} active, and {majority} are needed{lagging}");
        return (QuorumState::MajorityLost, since, message);
    }
    let (state, message) = history.reachability.leaderless_state(voters);
    (state, since, format!("{message}: {counts}{last_leader}"))
}

/// `None` before the first observation.
fn state_with_leader(history: &QuorumHistory, config: &NodeConfig, last_state: QuorumState) -> Option<NewState> {
    let report = history.current_report()?;
    let leader = describe_leader(report);
    let churn = &history.leader_churn;
    if let Some(since) = churn.unstable_since {
        let (leaders, epochs) = (churn.new_leaders(), churn.new_epochs());
        let message = format!("{leader}; there were {leaders} new leaders and {epochs} new epochs in the last minute");
        return Some((QuorumState::Unstable, since, message));
    }
    let lagging = describe_lagging_voters(&report.voters);
    if let Some(since) = history.high_watermark.stalled_since(config, &history.timeline) {
        let message = format!("{leader}, but {}{lagging}", describe_stall(config, report.high_watermark));
        return Some((QuorumState::Wedged, since, message));
    }
    let all = format_voter_count(report.voters.len());
    let may_fail = match count_spare(&report.voters) {
        0 => "none can fail".to_owned(),
        spare => format!("{spare} more can fail"),
    };
    let Some(since) = history.lagging_since else {
        return Some((QuorumState::Healthy, history.timeline.now, format!("{leader}; {all} caught up, {may_fail}")));
    };
    let is_fresh = last_state == QuorumState::Healthy && history.timeline.age(since) < DAMPING;
    let state = if is_fresh { QuorumState::Healthy } else { QuorumState::Degraded };
    let count = count_caught_up(&report.voters);
    Some((state, since, format!("{leader}; {count} of {all} caught up, {may_fail}{lagging}")))
}

fn describe_stall(config: &NodeConfig, high_watermark: Option<i64>) -> String {
    let longer = format_seconds(config.wedged_after());
    let found = match high_watermark {
        Some(offset) => format!("the high watermark has stayed at {offset} for more than {longer}"),
        None => format!("no record has been committed for more than {longer}"),
    };
    match config.no_op_interval {
        Some(interval) => format!("{found}; it should advance every {} ms", interval.as_millis()),
        None => format!("{found}; records are waiting to be committed"),
    }
}

fn describe_leader(report: &LeaderReport) -> String {
    format!("node {} leads in epoch {}", report.leader, report.epoch)
}

pub(crate) fn format_voter_count(count: usize) -> String {
    if count == 1 { "1 voter".to_owned() } else { format!("{count} voters") }
}

/// Each voter that is not caught up, after a colon.
pub(crate) fn describe_lagging_voters(voters: &[QuorumVoter]) -> String {
    let lagging: Vec<_> = voters.iter().filter(|voter| !is_caught_up(voter.status)).map(describe_voter).collect();
    if lagging.is_empty() { String::new() } else { format!(": {}", lagging.join(", ")) }
}

/// A message such as `voter 3 has not fetched for 4.2 s`.
pub fn describe_voter(voter: &QuorumVoter) -> String {
    let id = voter.node_id;
    match (voter.status, voter.last_fetch_ago) {
        (VoterStatus::Leader, _) => format!("voter {id} leads"),
        (VoterStatus::CaughtUp, _) => format!("voter {id} is caught up"),
        (VoterStatus::Behind, _) => format!("voter {id} is {} records behind", describe_lag(voter)),
        (VoterStatus::Silent, Some(ago)) => format!("voter {id} has not fetched for {}", format_seconds(ago)),
        (VoterStatus::Silent, None) => format!("voter {id} has not fetched from this leader"),
        (VoterStatus::Unknown, _) => format!("voter {id} has an unknown status"),
    }
}

pub(crate) fn describe_lag(voter: &QuorumVoter) -> String {
    voter.lag.map_or("an unknown number of".to_owned(), |lag| lag.to_string())
}
