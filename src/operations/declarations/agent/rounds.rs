//! What the loops for topics and for users share: the vote, the report of a round, and the pause until the next one.
//!
//! This file does I/O.

use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::agent::{ClusterEndpoints, ConditionLog, SidecarContext, peer_snapshots};
use crate::base::reporting::{BoundedText, HealthCondition};
use crate::base::{Reason, error_chain};
use crate::health::{DeclarationSnapshot, Snapshot};
use crate::kafka::{ConnectionError, Endpoint, KafkaConnection, NodeId};
use crate::operations::properties::{Ballot, CLUSTER_WRITERS, ClusterVote, majority_vote};
use crate::pki::Fingerprint;

pub(super) struct Rounds<'a> {
    pub context: &'a SidecarContext,
    /// The name in [`Snapshot::declarations`].
    subject: &'static str,
    /// The pauses grow with the time since then.
    active_at: Instant,
    has_written: bool,
}

#[derive(Default)]
pub(super) struct RoundReport {
    pub applied: usize,
    /// Each with its cure.
    pub differences: Vec<String>,
    /// What was changed in Kafka, apart from records.
    pub changes: Vec<String>,
    /// The next round verifies it.
    pub has_written: bool,
    /// Whether a difference may end by itself.
    pub may_succeed_later: bool,
}

pub(super) enum RoundEnd {
    /// The broker does not serve, or the agent lacks the key for the records.
    NotReady,
    NotWriter,
    /// With the cause.
    Waits(String),
}

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_RETRY_PAUSE: Duration = Duration::from_secs(20);

/// A change by hand is reported within this time.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(60);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// No request is sent later than this after the vote. The next round continues.
const ROUND_TIMEOUT: Duration = Duration::from_secs(30);

/// Each is a condition in the status.
const MAX_DIFFERENCES: usize = 50;

impl<'a> Rounds<'a> {
    pub(super) fn new(context: &'a SidecarContext, subject: &'static str) -> Self {
        Self { context, subject, active_at: Instant::now(), has_written: false }
    }

    /// Tells the peers what this pod has mounted.
    pub(super) fn announce(&mut self, revision: Option<Fingerprint>, declared: usize) {
        if self.own_report().is_none_or(|known| known.revision != revision) {
            self.active_at = Instant::now();
            self.set_report(Some(DeclarationSnapshot { revision, declared, applied: None, obstacle: None }));
        }
    }

    pub(super) fn withdraw(&self) {
        self.set_report(None);
        self.context.publisher.set_conditions(self.subject, None);
    }

    /// A connection to this node's broker. One that is fenced may have old metadata.
    pub(super) async fn connect(&self) -> Result<KafkaConnection, RoundEnd> {
        if !self.context.publisher.latest().is_serving_broker() {
            return Err(RoundEnd::NotReady);
        }
        let mut endpoints = ClusterEndpoints::default();
        endpoints.refresh(self.context);
        open(&endpoints.own_broker.ok_or(RoundEnd::NotReady)?).await
    }

    /// Succeeds if this agent may write what it has announced.
    pub(super) async fn vote(&self) -> Result<(), RoundEnd> {
        let own_id = self.context.channels.node_id;
        let brokers = self.context.controllers().node_config.brokers.clone();
        if !brokers.iter().take(CLUSTER_WRITERS).any(|id| *id == own_id) {
            return Err(RoundEnd::NotWriter);
        }

        let select = |node_id: NodeId, snapshot: Option<&Snapshot>| {
            let declarations = snapshot.map(|snapshot| snapshot.declarations.clone()).unwrap_or_default();
            (node_id, snapshot.is_some_and(Snapshot::is_serving_broker), declarations)
        };
        let mut reports = peer_snapshots(self.context, &brokers, select).await;
        reports.push(select(own_id, Some(&self.context.publisher.latest())));
        // A broker whose Kafka is down cannot get the key for the revision of its users. It does not contradict.
        let own = self.own_report().and_then(|own| own.revision);
        let counts = |revision: &Option<Fingerprint>| revision.is_some() || own.is_none();
        let ballots = Vec::from_iter(reports.into_iter().map(|(node_id, is_serving, declarations)| Ballot {
            node_id,
            is_serving,
            intent: declarations.get(self.subject).map(|report| report.revision).filter(counts),
        }));

        match majority_vote(own_id, &own, &ballots) {
            ClusterVote::Write => Ok(()),
            ClusterVote::LeaveToPeer => Err(RoundEnd::NotWriter),
            ClusterVote::Wait(cause) => {
                Err(RoundEnd::Waits(format!("{cause}. Changed settings and Secrets reach a pod within two minutes")))
            }
        }
    }

    /// Publishes the result of a round, and returns the pause until the next one.
    pub(super) fn finish(&mut self, result: Result<RoundReport, RoundEnd>) -> Duration {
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
                let conditions = self.publish(Some(report.applied), report.differences);
                self.context.publisher.log_conditions(self.subject, &conditions, ConditionLog::EachMessage);
                if has_written || report.may_succeed_later { retry_pause } else { CHECK_INTERVAL }
            }
            Err(RoundEnd::Waits(cause)) => {
                self.publish(None, vec![format!("nothing of {} is changed: {cause}", self.subject)]);
                retry_pause
            }
            Err(RoundEnd::NotWriter) => {
                self.publish(None, Vec::new());
                CHECK_INTERVAL
            }
            Err(RoundEnd::NotReady) => {
                self.publish(None, Vec::new());
                self.active_at = Instant::now();
                Duration::from_secs(1)
            }
        }
    }

    fn publish(&self, applied: Option<usize>, mut differences: Vec<String>) -> Vec<HealthCondition> {
        let omitted = differences.len().saturating_sub(MAX_DIFFERENCES);
        if omitted > 0 {
            differences.truncate(MAX_DIFFERENCES);
            differences
                .push(format!("{} has {omitted} further differences, which are named after these", self.subject));
        }

        let obstacle = differences.first().map(BoundedText::new);
        self.set_report(self.own_report().map(|report| DeclarationSnapshot { applied, obstacle, ..report }));
        let condition =
            |text: &String| HealthCondition::without_deadline(Reason::DeclarationNotApplied, text, SystemTime::now());
        let conditions = Vec::from_iter(differences.iter().map(condition));
        self.context.publisher.set_conditions(self.subject, conditions.clone());
        conditions
    }

    fn own_report(&self) -> Option<DeclarationSnapshot> {
        self.context.publisher.latest().declarations.get(self.subject).cloned()
    }

    pub(super) fn set_report(&self, report: Option<DeclarationSnapshot>) {
        self.context.publisher.update(|snapshot| {
            snapshot.declarations.remove(self.subject);
            snapshot.declarations.extend(report.map(|report| (self.subject.to_owned(), report)));
        });
    }
}

pub(super) async fn open(broker: &Endpoint) -> Result<KafkaConnection, RoundEnd> {
    let mut connection = KafkaConnection::open(broker, Instant::now() + REQUEST_TIMEOUT).await?;
    connection.allow(ROUND_TIMEOUT, REQUEST_TIMEOUT);
    Ok(connection)
}

impl From<ConnectionError> for RoundEnd {
    fn from(error: ConnectionError) -> Self {
        Self::Waits(error_chain(&error))
    }
}
