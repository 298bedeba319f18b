//! Chooses the writer, holds the vote, publishes the report of a round, and decides the pause until the next one.
//!
//! This file does I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::agent::{ClusterEndpoints, ConditionLog, SidecarContext, peer_snapshots};
use crate::base::reporting::{BoundedText, HealthCondition};
use crate::base::{Reason, error_chain};
use crate::health::{DeclarationSnapshot, Snapshot};
use crate::kafka::{ConnectionError, Endpoint, KafkaConnection, NodeId};
use crate::operations::rounds::vote::{Ballot, ClusterVote, majority_vote};
use crate::pki::Fingerprint;

pub(crate) struct Rounds<'a> {
    pub context: &'a SidecarContext,
    /// The name in messages, and in [`Snapshot::declarations`].
    subject: &'static str,
    /// Of the conditions.
    reason: Reason,
    /// The pauses grow with the time since then.
    active_at: Instant,
    has_written: bool,
}

#[derive(Default)]
pub(crate) struct RoundReport {
    pub applied: usize,
    /// Each with its cure.
    pub differences: Vec<String>,
    /// What was changed in Kafka, apart from records.
    pub changes: Vec<String>,
    /// For `doctor`.
    pub note: Option<BoundedText>,
    /// The next round verifies it.
    pub has_written: bool,
    /// Whether a difference may end by itself.
    pub may_succeed_later: bool,
}

pub(crate) enum RoundEnd {
    /// The broker does not serve, or the agent lacks the key for the records.
    NotReady,
    NotWriter,
    /// With the cause.
    Waits(String),
}

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_RETRY_PAUSE: Duration = Duration::from_secs(20);

/// A change by hand is reported within this time.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(60);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// No request is sent later than this after the vote. The next round continues.
const ROUND_TIMEOUT: Duration = Duration::from_secs(30);

/// Each is a condition in the status.
const MAX_DIFFERENCES: usize = 50;

/// One of the first brokers nearly always serves. So most agents query only these, and not all brokers.
const LIKELY_WRITERS: usize = 3;

impl<'a> Rounds<'a> {
    pub(crate) fn new(context: &'a SidecarContext, subject: &'static str, reason: Reason) -> Self {
        Self { context, subject, reason, active_at: Instant::now(), has_written: false }
    }

    /// For changed settings.
    pub(crate) fn shorten_pauses(&mut self) {
        self.active_at = Instant::now();
    }

    /// Tells the peers what this pod has mounted.
    pub(crate) fn announce(&mut self, revision: Option<Fingerprint>, declared: usize) {
        if self.own_report().is_none_or(|known| known.revision != revision) {
            self.shorten_pauses();
            self.set_report(Some(DeclarationSnapshot { revision, declared, ..DeclarationSnapshot::default() }));
        }
    }

    pub(crate) fn withdraw(&self) {
        self.set_report(None);
        self.context.publisher.set_conditions(self.subject, None);
    }

    /// A connection to this node's broker. One that is fenced may have old metadata.
    pub(crate) async fn connect(&self) -> Result<KafkaConnection, RoundEnd> {
        if !self.context.publisher.latest().is_serving_broker() {
            return Err(RoundEnd::NotReady);
        }
        let mut endpoints = ClusterEndpoints::default();
        endpoints.refresh(self.context);
        open(&endpoints.own_broker.ok_or(RoundEnd::NotReady)?).await
    }

    /// What `select` takes from the status of each broker, with this one first. It fails early if one of the first brokers is the
    /// writer, which `may_write` tells from its report.
    pub(crate) async fn poll<T: Send + 'static>(
        &self,
        select: fn(NodeId, Option<&Snapshot>) -> T,
        may_write: impl Fn(&T) -> bool,
    ) -> Result<Vec<T>, RoundEnd> {
        let own_id = self.context.channels.node_id;
        let brokers = self.context.controllers().node_config.brokers.clone();
        if !brokers.contains(&own_id) {
            return Err(RoundEnd::NotWriter);
        }

        let first = BTreeSet::from_iter(brokers.range(..own_id).take(LIKELY_WRITERS).copied());
        let mut reports = peer_snapshots(self.context, &first, select).await;
        if reports.iter().any(may_write) {
            return Err(RoundEnd::NotWriter);
        }
        reports.extend(peer_snapshots(self.context, &(&brokers - &first), select).await);
        reports.insert(0, select(own_id, Some(&self.context.publisher.latest())));
        Ok(reports)
    }

    /// Succeeds if this agent may write what it has announced.
    pub(crate) async fn vote(&self) -> Result<(), RoundEnd> {
        let select = |node_id: NodeId, snapshot: Option<&Snapshot>| Ballot {
            node_id,
            is_serving: snapshot.is_some_and(Snapshot::is_serving_broker),
            intent: snapshot.map(|snapshot| snapshot.declarations.clone()),
        };
        // A broker whose Kafka is down cannot get the key for the revision of its users. It does not contradict.
        let own = self.own_report().and_then(|own| own.revision);
        let intent = |all: &Ballot<BTreeMap<String, DeclarationSnapshot>>| {
            let revision = all.intent.as_ref()?.get(self.subject)?.revision;
            (revision.is_some() || own.is_none()).then_some(revision)
        };

        let reports = self.poll(select, |all| all.is_serving && intent(all).is_some()).await?;
        let ballot = |all: &Ballot<_>| Ballot { node_id: all.node_id, is_serving: all.is_serving, intent: intent(all) };
        let ballots = Vec::from_iter(reports.iter().map(ballot));
        match majority_vote(self.context.channels.node_id, &own, &ballots) {
            ClusterVote::Write => Ok(()),
            ClusterVote::LeaveToPeer => Err(RoundEnd::NotWriter),
            ClusterVote::Wait(cause) => {
                Err(RoundEnd::Waits(format!("{cause}. Changed settings and Secrets reach a pod within two minutes")))
            }
        }
    }

    /// Publishes the result of a round, and returns the pause until the next one.
    pub(crate) fn finish(&mut self, result: Result<RoundReport, RoundEnd>) -> Duration {
        let has_written = result.as_ref().is_ok_and(|report| report.has_written);
        if has_written && !self.has_written {
            self.active_at = Instant::now();
        }
        self.has_written = has_written;
        let retry_pause = (self.active_at.elapsed() / 4).clamp(FIRST_PAUSE, LONGEST_RETRY_PAUSE);

        match result {
            Ok(report) => {
                if !report.changes.is_empty() {
                    let message = format!("{}: {}", self.subject, report.changes.join("; "));
                    self.context.publisher.publish_info(Reason::DeclarationApplied, &message);
                }
                let conditions = self.publish(Some(report.applied), report.differences, report.note);
                self.context.publisher.log_conditions(self.subject, &conditions, ConditionLog::EachMessage);
                if has_written || report.may_succeed_later { retry_pause } else { CHECK_INTERVAL }
            }
            Err(RoundEnd::Waits(cause)) => {
                self.publish(None, vec![format!("no changes to {} are applied: {cause}", self.subject)], None);
                retry_pause
            }
            Err(RoundEnd::NotWriter) => {
                self.publish(None, Vec::new(), None);
                CHECK_INTERVAL
            }
            Err(RoundEnd::NotReady) => {
                self.publish(None, Vec::new(), None);
                self.active_at = Instant::now();
                Duration::from_secs(1)
            }
        }
    }

    fn publish(
        &self,
        applied: Option<usize>,
        mut differences: Vec<String>,
        note: Option<BoundedText>,
    ) -> Vec<HealthCondition> {
        let omitted = differences.len().saturating_sub(MAX_DIFFERENCES);
        if omitted > 0 {
            differences.truncate(MAX_DIFFERENCES);
            differences.push(format!(
                "{} has {omitted} more differences, which are listed once these are resolved",
                self.subject
            ));
        }

        let obstacle = differences.first().map(BoundedText::new);
        if let Some(report) = self.own_report() {
            self.set_report(Some(DeclarationSnapshot { applied, obstacle, note, ..report }));
        }
        let condition = |text: &String| HealthCondition::without_deadline(self.reason, text, SystemTime::now());
        let conditions = Vec::from_iter(differences.iter().map(condition));
        self.context.publisher.set_conditions(self.subject, conditions.clone());
        conditions
    }

    fn own_report(&self) -> Option<DeclarationSnapshot> {
        self.context.publisher.latest().declarations.get(self.subject).cloned()
    }

    pub(crate) fn set_report(&self, report: Option<DeclarationSnapshot>) {
        self.context.publisher.update(|snapshot| {
            snapshot.declarations.remove(self.subject);
            snapshot.declarations.extend(report.map(|report| (self.subject.to_owned(), report)));
        });
    }
}

pub(crate) async fn open(broker: &Endpoint) -> Result<KafkaConnection, RoundEnd> {
    let mut connection = KafkaConnection::open(broker, Instant::now() + REQUEST_TIMEOUT).await?;
    connection.allow(ROUND_TIMEOUT, REQUEST_TIMEOUT);
    Ok(connection)
}

impl From<ConnectionError> for RoundEnd {
    fn from(error: ConnectionError) -> Self {
        Self::Waits(error_chain(&error))
    }
}
