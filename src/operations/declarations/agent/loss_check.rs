//! Finds the SCRAM logins that this node has lost, reports them, and begins their repair. It needs no vote.
//!
//! This file does I/O.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep};

use crate::agent::{ConditionLog, SidecarContext, peer_snapshots};
use crate::base::Reason;
use crate::base::reporting::HealthCondition;
use crate::health::Snapshot;
use crate::kafka::{Endpoint, KafkaConnection, NodeId, ScramLogins};
use crate::node::peer_tls_client;
use crate::operations::declarations::agent::login_store::{read_credentials, set_random};
use crate::operations::declarations::lost_logins::{missing_permanent_logins, plan_repair};
use crate::operations::declarations::user_advice::describe_lost;
use crate::operations::rounds::{CHECK_INTERVAL, RoundEnd, open};
use crate::quorum::ControllerStatus;
use crate::reload::ListenerPurpose;

pub(super) struct LossCheck<'a> {
    context: &'a SidecarContext,
    pub due_at: Instant,
    /// The result of the last check.
    pub lost: ScramLogins,
}

struct LoginComparison {
    expected: ScramLogins,
    lost: ScramLogins,
}

const CONDITION_OWNER: &str = "lost logins";

/// Each node asks the brokers that follow it. So some damaged node asks an intact one, and the traffic grows linearly.
const COMPARED_BROKERS: usize = 3;

/// A new login reaches all nodes well within this time.
const REPLICATION_LAG: Duration = Duration::from_secs(2);

/// The pause between checks is at least this many times as long as reading the metadata, which can have 100 MB.
const PAUSE_PER_READ: u32 = 500;

impl<'a> LossCheck<'a> {
    pub(super) fn new(context: &'a SidecarContext) -> Self {
        Self { context, due_at: Instant::now(), lost: ScramLogins::new() }
    }

    /// `connection` is to this node's broker, or on a dedicated controller to any broker that serves.
    pub(super) async fn run(&mut self, connection: &mut KafkaConnection) -> Result<(), RoundEnd> {
        let LoginComparison { mut expected, mut lost } = self.compare(connection).await?;
        if !lost.is_empty() {
            sleep(REPLICATION_LAG).await;
            let again = self.compare(connection).await?;
            lost.retain(|login, iterations| again.lost.get(login) == Some(iterations));
            expected = again.expected;
        }
        self.report(&lost);
        set_random(connection, &plan_repair(&expected, &lost)).await?;
        self.lost = lost;

        // These come last, because the writer takes them as a sign that its node has all records.
        let missing = missing_permanent_logins(&connection.scram_logins().await?);
        set_random(connection, &missing).await
    }

    pub(super) async fn run_on_controller(&mut self) -> Result<(), RoundEnd> {
        let status = self.context.publisher.latest().controller.as_ref().map(|controller| controller.status);
        if !matches!(status, Some(ControllerStatus::Leader | ControllerStatus::CaughtUp)) {
            return Err(RoundEnd::NotReady);
        }
        let broker = serving_brokers(self.context).await.pop().ok_or(RoundEnd::NotReady)?;
        let mut connection = open(&broker).await?;
        let result = self.run(&mut connection).await;
        connection.close().await;
        result
    }

    pub(super) fn report(&self, lost: &ScramLogins) {
        let condition =
            |text: String| HealthCondition::without_deadline(Reason::DeclarationNotApplied, &text, SystemTime::now());
        let conditions = Vec::from_iter(describe_lost(lost).map(condition));
        self.context.publisher.log_conditions(CONDITION_OWNER, &conditions, ConditionLog::EachMessage);
        self.context.publisher.set_conditions(CONDITION_OWNER, conditions);
    }

    async fn compare(&mut self, connection: &mut KafkaConnection) -> Result<LoginComparison, RoundEnd> {
        let mut expected = ScramLogins::new();
        for broker in serving_brokers(self.context).await {
            // The next check asks that broker again.
            let Ok(mut peer) = open(&broker).await else { continue };
            expected.extend(peer.scram_logins().await.unwrap_or_default());
            peer.close().await;
        }

        // The disk has a loss only after the next snapshot. It also has deletions that a lagging broker lacks.
        let read_at = Instant::now();
        let mut on_disk = ScramLogins::new();
        for (login, credential) in read_credentials(self.context).await? {
            expected.remove(&login);
            on_disk.extend(credential.map(|credential| (login, credential.iterations)));
        }
        self.due_at = Instant::now() + CHECK_INTERVAL.max(read_at.elapsed() * PAUSE_PER_READ);
        expected.extend(on_disk.clone());

        // A controller does not answer DescribeUserScramCredentials (`ControllerApis`).
        let own = if self.context.channels.roles.is_broker() { connection.scram_logins().await? } else { on_disk };
        let mut lost = expected.clone();
        lost.retain(|login, _| !own.contains_key(login));
        Ok(LoginComparison { expected, lost })
    }
}

/// A broker that does not serve may have old metadata.
async fn serving_brokers(context: &SidecarContext) -> Vec<Endpoint> {
    let mut brokers = other_brokers(context).unwrap_or_default();
    let (before, after) = brokers.keys().partition::<Vec<NodeId>, _>(|id| **id < context.channels.node_id);
    let next = after.into_iter().chain(before).take(COMPARED_BROKERS).collect();

    let select = |id, snapshot: Option<&Snapshot>| snapshot.is_some_and(Snapshot::is_serving_broker).then_some(id);
    let serving = peer_snapshots(context, &next, select).await;
    serving.into_iter().filter_map(|id| brokers.remove(&id?)).collect()
}

/// A dedicated controller has no listener for brokers, so it presents the certificate of its own listener.
fn other_brokers(context: &SidecarContext) -> Option<BTreeMap<NodeId, Endpoint>> {
    let listeners = &context.channels.listeners;
    let own = listeners.iter().find(|listener| listener.purpose == ListenerPurpose::Brokers).or(listeners.first())?;
    let client = context.installed_bundle(&own.name).ok().and_then(|bundle| peer_tls_client(&bundle).ok());
    let of_brokers = context.inputs.as_ref()?.cluster.listeners.iter().find(|listener| listener.is_for_brokers())?;
    Some(context.controllers().other_brokers(of_brokers.security_protocol, client.as_ref()).into_iter().collect())
}
