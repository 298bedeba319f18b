//! The sections about the node itself: its conditions, its status, and its latest events.

use std::time::SystemTime;

use crate::agent_api::page::html::{DisplayLevel, Html, StatusLabel};
use crate::base::reporting::{BoundedText, HealthCondition};
use crate::health;
use crate::health::{AgentEvent, ProbeResult, Snapshot};
use crate::quorum::{BrokerStatus, ControllerStatus, StartupProgress};

/// A person cannot deal with more at once. Those with the earliest deadline come first.
const MAX_CONDITIONS: usize = 20;
/// A person does not read longer lists here.
const MAX_LINES: usize = 10;
/// About one screen.
const MAX_EVENTS: usize = 12;

pub(crate) fn conditions(page: &mut Html, snapshot: &Snapshot, now: SystemTime) {
    if snapshot.conditions.is_empty() {
        return;
    }
    let mut all: Vec<&HealthCondition> = snapshot.conditions.iter().collect();
    all.sort_by_key(|one| one.deadline);
    page.raw("<section class=wide><h2>Needs attention</h2>");
    for condition in all.into_iter().take(MAX_CONDITIONS) {
        let is_due = condition.affects_service(now);
        page.raw(if is_due { "<article class=bad><h3>" } else { "<article class=warn><h3>" });
        page.text(&condition.reason).raw("</h3><p>").text(&condition.message).raw("</p><p class=note>");
        if is_due || !condition.has_deadline() {
            page.duration_since(condition.since, now);
        } else {
            page.raw("affects the service ").ago(condition.deadline, now).raw(", at ").date(condition.deadline);
        }
        page.raw("</p>");
        if let Some(remedy) = &condition.remedy {
            page.raw("<p class=try>try <code>").text(remedy).raw("</code></p>");
        }
        page.raw("</article>");
    }
    page.more(snapshot.conditions.len().saturating_sub(MAX_CONDITIONS)).raw("</section>");
}

/// Readiness, startup, the status as a controller and as a broker, and whether the node can stop.
pub(crate) fn node(page: &mut Html, snapshot: &Snapshot, now: SystemTime) {
    page.raw("<section><h2>This node</h2><dl class=rows><dt>Readiness</dt><dd>");
    let ready = health::readyz(snapshot, now);
    page.mark(readiness_label(&ready));
    messages(page, ready.failed().map(|check| &check.message).collect());
    page.raw("</dd>");
    if let Some(startup) = snapshot.startup.as_ref().filter(|one| !one.formatted || !one.metadata_applied) {
        startup_progress(page, startup);
    }
    if let Some(one) = &snapshot.controller {
        page.raw("<dt>In the quorum</dt><dd>").mark(controller_label(one.status));
        page.raw("<small>").text(BoundedText::new(&one.message)).raw(", ");
        page.duration_since(one.since, now).raw("</small></dd>");
    }
    if let Some(one) = &snapshot.broker {
        page.raw("<dt>As a broker</dt><dd>").mark(broker_label(one.status));
        page.raw("<small>").text(BoundedText::new(&one.message)).raw(", ");
        page.duration_since(one.since, now).raw("</small></dd>");
    }
    if !snapshot.vitals.is_empty() {
        page.raw("<dt>Vital signs</dt><dd>");
        messages(page, snapshot.vitals.lines().iter().collect());
        page.raw("</dd>");
    }
    stopping(page, snapshot, now);
    page.raw("</dl></section>");
}

fn startup_progress(page: &mut Html, startup: &StartupProgress) {
    page.raw("<dt>Start</dt><dd>");
    let running = startup.recovery.filter(|recovery| recovery.recovered_partitions < recovery.all_partitions);
    if let Some(recovery) = running {
        let (done, all) = (recovery.recovered_partitions, recovery.all_partitions);
        page.bar(DisplayLevel::Neutral, done.saturating_mul(1000) / all);
        page.mark((DisplayLevel::Neutral, "recovering logs")).raw("<small>");
        page.number(done).raw(" of ").number(all).raw(" partitions</small>");
    } else if startup.formatted {
        page.mark((DisplayLevel::Neutral, "waiting for metadata")).small("its log directories are formatted");
    } else {
        page.mark((DisplayLevel::Neutral, "not formatted yet"));
    }
    page.raw("</dd>");
}

/// Whether the node is safe to stop, with the failed checks and the effects that a stop has at any time.
fn stopping(page: &mut Html, snapshot: &Snapshot, now: SystemTime) {
    let (checks, stop) = (health::safe_to_stop(snapshot, now), snapshot.stop.as_ref());
    page.raw("<dt>Stopping</dt><dd>").mark(stop_label(&checks));
    if let Some(at) = stop.and_then(|stop| stop.announced_at) {
        page.raw("<small>announced ").ago(at, now).raw("</small>");
    }
    messages(page, checks.failed().map(|check| &check.message).collect());
    messages(page, stop.into_iter().flat_map(|stop| &stop.notes).map(|note| &note.message).collect());
    page.raw("</dd>");
}

fn messages(page: &mut Html, all: Vec<&String>) {
    for message in all.iter().take(MAX_LINES) {
        page.small(BoundedText::new(message));
    }
    page.more(all.len().saturating_sub(MAX_LINES));
}

pub(crate) fn events(page: &mut Html, snapshot: &Snapshot, now: SystemTime) {
    page.raw("<section class=last><h2>Latest events</h2>");
    let latest: Vec<&AgentEvent> = snapshot.events.iter().rev().take(MAX_EVENTS).collect();
    if latest.is_empty() {
        page.raw("<p class=note>No events since the agent started.</p></section>");
        return;
    }
    page.raw("<ol class=events>");
    for event in latest {
        page.raw("<li><b>").text(&event.reason).raw("</b> ").ago(event.at, now).raw("<p>");
        page.text(&event.message).raw("</p></li>");
    }
    page.raw("</ol></section>");
}

pub(crate) fn readiness_label(checks: &ProbeResult) -> StatusLabel {
    if checks.passes() { (DisplayLevel::Good, "ready") } else { (DisplayLevel::Bad, "not ready") }
}

pub(crate) fn stop_label(checks: &ProbeResult) -> StatusLabel {
    if checks.passes() { (DisplayLevel::Good, "safe to stop") } else { (DisplayLevel::Warn, "not safe to stop") }
}

pub fn controller_label(status: ControllerStatus) -> StatusLabel {
    match status {
        ControllerStatus::Unknown => (DisplayLevel::Neutral, "unknown"),
        ControllerStatus::Leader => (DisplayLevel::Good, "leader"),
        ControllerStatus::CaughtUp => (DisplayLevel::Good, "caught up"),
        ControllerStatus::Behind => (DisplayLevel::Warn, "behind"),
        ControllerStatus::Silent => (DisplayLevel::Bad, "silent"),
        ControllerStatus::Wedged => (DisplayLevel::Bad, "wedged"),
        ControllerStatus::Observer => (DisplayLevel::Good, "observer"),
        ControllerStatus::NotAVoter => (DisplayLevel::Bad, "not a voter"),
        ControllerStatus::LostIdentity => (DisplayLevel::Bad, "identity lost"),
        ControllerStatus::Unseen => (DisplayLevel::Bad, "unknown to the leader"),
    }
}

pub fn broker_label(status: BrokerStatus) -> StatusLabel {
    match status {
        BrokerStatus::Unknown => (DisplayLevel::Neutral, "unknown"),
        BrokerStatus::Starting => (DisplayLevel::Neutral, "starting"),
        BrokerStatus::Unfenced => (DisplayLevel::Good, "unfenced"),
        BrokerStatus::Fenced => (DisplayLevel::Bad, "fenced"),
        BrokerStatus::Stale => (DisplayLevel::Warn, "stale"),
        BrokerStatus::Frozen => (DisplayLevel::Bad, "frozen"),
    }
}
