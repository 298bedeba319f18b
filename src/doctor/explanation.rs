//! The steps that both doctors take after their checks. Each rewrites or adds findings by those before it, so their order
//! decides the diagnosis.

use std::collections::BTreeSet;
use std::time::SystemTime;

use crate::base::Reason;
use crate::diagnosis::{DoctorFinding, DoctorReport, NextCommand};
use crate::doctor::checks::agents::AgentReport;
use crate::doctor::checks::changed_node::DownNode;
use crate::doctor::checks::{agents, changed_node, disk, log_recovery, restart_advice, stateful_sets};
use crate::health::Snapshot;
use crate::quorum::DOCTOR_REMEDY;
use crate::workloads::ClusterPod;

/// What only the API server shows.
pub struct PodFacts<'a> {
    pub pods: &'a [ClusterPod],
    pub with_outdated_template: &'a [&'a str],
    pub crashed: Vec<&'a str>,
    pub not_starting: Vec<DownNode>,
}

/// The doctor in a pod has no `facts`.
pub fn explain(report: &mut DoctorReport, agents: &[AgentReport], facts: Option<PodFacts<'_>>, now: SystemTime) {
    let snapshots = agents::snapshots(agents);

    // A broker that recovers its logs is not down, unless it has crashed meanwhile.
    let mut alive = snapshots.clone();
    alive.retain(|snapshot| facts.as_ref().is_none_or(|facts| !facts.crashed.contains(&snapshot.node.pod.as_str())));
    log_recovery::check_recovery(&alive, &mut report.all);

    // A node that is down may be the first with a change.
    if let Some(PodFacts { pods, with_outdated_template, not_starting: mut down, .. }) = facts {
        down.retain(|node| report.all.contains(&node.finding));
        down.extend(changed_node::nodes_that_cannot_join(&report.all, &snapshots));
        changed_node::check_changed_nodes(&down, &snapshots, with_outdated_template, &mut report.all);
        report.add_check(stateful_sets::blocked_update(pods, with_outdated_template, &down, &report.all, now));
    } else {
        let down = changed_node::nodes_without_listeners(&report.all, &snapshots);
        changed_node::check_changed_nodes(&down, &snapshots, &[], &mut report.all);
    }

    let declarations = snapshots.iter().flat_map(|snapshot| snapshot.declarations.values());
    report.notes.extend(declarations.filter_map(|declared| declared.note.clone()));

    disk::add_held_changes(&mut report.all, &snapshots);
    report.all.extend(agents::unexplained_health(agents, &report.all, now));
    avoid_circles(&mut report.all, &snapshots);
    restart_advice::withdraw_harmful_restarts(&mut report.all, &snapshots, now);
}

/// `status` refers to `doctor` for some conditions, so their findings must not refer back.
fn avoid_circles(findings: &mut [DoctorFinding], snapshots: &[&Snapshot]) {
    let conditions = snapshots.iter().flat_map(|snapshot| &snapshot.conditions);
    let referred = conditions.filter(|one| one.remedy.as_ref().is_some_and(|remedy| remedy.as_str() == DOCTOR_REMEDY));
    let reasons = BTreeSet::from_iter(referred.map(|condition| &condition.reason));
    for finding in findings.iter_mut().filter(|finding| finding.next == Some(NextCommand::Status)) {
        if finding.reason == Reason::DeclarationNotApplied {
            // Its cause has the fix.
            finding.next = None;
        } else if reasons.contains(&finding.reason) {
            finding.next = Some(if finding.pod.is_some() { NextCommand::Describe } else { NextCommand::Events });
        }
    }
}
