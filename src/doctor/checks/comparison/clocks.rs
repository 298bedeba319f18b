//! Finds the nodes whose clocks differ from the others.
//!
//! A status has the time of its pod, taken shortly before or during the query. That gives a range for the offset from
//! this machine's clock. Two clocks differ if their ranges are apart, so a slow response is never a finding.

use std::time::{Duration, SystemTime};

use crate::base::Reason;
use crate::base::reporting::rfc3339;
use crate::diagnosis::{CheckedObject, DoctorArea, DoctorFinding, DoctorSeverity, NextCommand};
use crate::doctor::checks::agents::AgentReport;
use crate::doctor::checks::clock::{HARMFUL_DIFFERENCE, MIN_DIFFERENCE};
use crate::doctor::checks::comparison::join_pods;

/// By how many seconds a clock is ahead of this machine's.
#[derive(Debug, Clone, Copy)]
struct ClockOffset {
    least: f64,
    most: f64,
}

struct NodeClock<'a> {
    pod: &'a str,
    shown_at: SystemTime,
    offset: ClockOffset,
}

const THIS_MACHINE: ClockOffset = ClockOffset { least: 0.0, most: 0.0 };

/// An agent publishes its status after each observation, which may wait some seconds for a node that is down.
const MAX_STATUS_AGE: Duration = Duration::from_secs(5);

/// If a node agrees with this machine, their time is taken as right. Otherwise that of the majority is.
pub fn compare_clocks(agents: &[AgentReport]) -> Vec<DoctorFinding> {
    let clocks: Vec<NodeClock<'_>> = agents.iter().filter_map(NodeClock::of).collect();
    let is_this_machine_right = clocks.iter().any(|clock| !clock.offset.differs_from(THIS_MACHINE));
    let mut findings = Vec::new();
    for clock in &clocks {
        let others: Vec<&NodeClock<'_>> = clocks.iter().filter(|one| clock.offset.differs_from(one.offset)).collect();
        let is_wrong = if is_this_machine_right {
            clock.offset.differs_from(THIS_MACHINE)
        } else {
            2 * others.len() >= clocks.len()
        };
        if is_wrong {
            findings.extend(clock.finding(&others));
        }
    }
    findings
}

impl<'a> NodeClock<'a> {
    /// The status of an agent that is stuck may be old.
    fn of(agent: &'a AgentReport) -> Option<Self> {
        agent.liveness.as_ref().ok()?;
        let shown_at = agent.status.as_ref().ok()?.taken_at;
        let ahead_of = |at| rfc3339(shown_at).duration_since(rfc3339(at)).as_secs_f64();
        let least = ahead_of(agent.queried.end);
        let most = ahead_of(agent.queried.start) + MAX_STATUS_AGE.as_secs_f64();
        Some(Self { pod: &agent.pod, shown_at, offset: ClockOffset { least, most } })
    }

    /// `others` differ from this clock.
    fn finding(&self, others: &[&Self]) -> Option<DoctorFinding> {
        let nearest = others.iter().min_by(|a, b| a.offset.least.abs().total_cmp(&b.offset.least.abs()))?;
        let ahead = self.offset.least - nearest.offset.least;
        let direction = if ahead > 0.0 { "ahead of" } else { "behind" };
        let is_harmful = ahead.abs() >= HARMFUL_DIFFERENCE.as_secs_f64();
        let severity = if is_harmful { DoctorSeverity::Critical } else { DoctorSeverity::Warning };
        let agreeing = others.iter().filter(|one| !one.offset.differs_from(nearest.offset));
        let cause = format!(
            "the clock is {:.0} s {direction} the time on {}; check the time service of this pod's machine",
            ahead.abs(),
            join_pods(agreeing.map(|one| one.pod))
        );
        let shown = |clock: &Self| format!("{} reports {:.0}", clock.pod, rfc3339(clock.shown_at));
        let clock = CheckedObject::of_pod(DoctorArea::Clock, self.pod, "clock");
        let found = clock.finding(severity, Reason::ClockNotSynchronized, cause);
        Some(found.with_evidence(format_args!("{}; {}", shown(self), shown(nearest))).with_next(NextCommand::Describe))
    }
}

impl ClockOffset {
    fn differs_from(self, other: Self) -> bool {
        (self.least - other.most).max(other.least - self.most) >= MIN_DIFFERENCE.as_secs_f64()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::testing::{at, full_snapshot};

    /// Each node has the time in its status, and the duration of a query that began at 10,000 s.
    fn check(nodes: &[(u64, u64)], want: &[&str]) {
        let report = |(index, (shown, duration)): (usize, &(u64, u64))| {
            let mut snapshot = full_snapshot();
            snapshot.taken_at = at(*shown);
            let queried = at(10_000)..at(10_000 + duration);
            AgentReport { pod: format!("demo-{index}"), node_id: None, status: Ok(snapshot), queried, liveness: Ok(()) }
        };
        let findings = compare_clocks(&Vec::from_iter(nodes.iter().enumerate().map(report)));
        let describe = |one: &DoctorFinding| {
            let difference = one.cause.as_str().split(';').next().unwrap();
            format!("{} {}: {difference}", one.severity, one.pod().unwrap())
        };
        assert_eq!(Vec::from_iter(findings.iter().map(describe)), want, "{nodes:?}");
    }

    #[test]
    fn old_status_and_slow_response_are_no_difference() {
        check(&[(10_000, 0), (9_995, 0), (10_000, 0)], &[]);
        check(&[(10_000, 0), (10_020, 20), (10_000, 20)], &[]);
    }

    #[test]
    fn node_with_another_clock_is_named() {
        let behind = "critical demo-1: the clock is 3600 s behind the time on demo-0, demo-2";
        check(&[(10_000, 0), (6_400, 0), (10_000, 0)], &[behind]);
        check(&[(10_030, 0), (10_000, 0)], &["warning demo-0: the clock is 30 s ahead of the time on demo-1"]);
        let majority =
            ["demo-0", "demo-1"].map(|pod| format!("critical {pod}: the clock is 90 s ahead of the time on demo-2"));
        check(&[(10_090, 0), (10_090, 0), (10_000, 0)], &majority.each_ref().map(String::as_str));
    }

    #[test]
    fn clock_of_this_machine_may_be_wrong() {
        check(&[(500, 0), (500, 0), (500, 0)], &[]);
        check(&[(500, 0)], &[]);
        check(
            &[(500, 0), (500, 0), (700, 0)],
            &["critical demo-2: the clock is 200 s ahead of the time on demo-0, demo-1"],
        );
    }
}
