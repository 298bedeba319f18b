//! Gives the guard of a broker's retention its observations, and writes its decisions to Kafka and to the disk.
//!
//! This file does I/O.

use std::time::SystemTime;

use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::agent::{SidecarContext, read_broker_configs};
use crate::base::error_chain;
use crate::base::reporting::{named, pluralize};
use crate::cluster::{
    Approvals, DeclaredTopics, HeldChange, Retention, ServerProperties, StoredRetention, TOPIC_RETENTION_KEYS,
    WantedProperties, broker_retention, describe_held_retention, waits_for_entry,
};
use crate::kafka::{
    ConfigResource, ConfigUpdate, ConnectionError, ErrorCode, KafkaConnection, NodeConfig, NodeId, ResponseError,
    TOPICS_PER_CHANGE,
};
use crate::node::RetentionNote;
use crate::operations::properties::agent::{REQUEST_TIMEOUT, write_notes};
use crate::operations::properties::peer_retention::{PeerRetention, retention_of_agents};
use crate::operations::properties::retention_guard::{RetentionCut, RetentionGuard, RetentionStep};

pub(crate) struct RetentionRound {
    guard: RetentionGuard,
    note: RetentionNote,
    /// What was last given to the note.
    noted: Option<(StoredRetention, ServerProperties)>,
    /// Why the broker does not have the retention of its settings, with the remedy.
    pub obstacle: Option<String>,
    /// Whether other brokers were queried in vain.
    pub awaits_peers: bool,
}

/// They must leave room for the rest of a message.
const MAX_NAMED_TOPICS: usize = 5;

impl RetentionRound {
    /// `None` in attach mode, and for a node that is no broker.
    pub(crate) async fn start(context: &SidecarContext) -> Option<Self> {
        let inputs = context.inputs.as_ref()?;
        let note = RetentionNote::of(inputs)?;
        let of_file = broker_retention(&inputs.server_properties);

        let reader = note.clone();
        let noted = spawn_blocking(move || reader.read()).await.ok()?;
        let stored = noted.unwrap_or_else(|_| Some(StoredRetention::lost(of_file.clone())));
        let guard = RetentionGuard::new(inputs.node.pool.stateful_set.clone(), inputs.node.node_id, stored, of_file);
        Some(Self { guard, note, noted: None, obstacle: None, awaits_peers: false })
    }

    /// The values that the node is to have now.
    pub(crate) fn permitted(&self, wanted: &WantedProperties) -> WantedProperties {
        wanted.holding(self.guard.held_change(wanted).as_ref())
    }

    /// For a Kafka that does not serve, as one with a full disk. Only Kafka shows which approvals were used.
    pub(crate) async fn run_without_kafka(&mut self, context: &SidecarContext, wanted: &WantedProperties) {
        self.guard.follow_settings(wanted);
        let entries = context.state.approvals.borrow().clone();
        let approvals = Approvals { entries: &entries, now: SystemTime::now() };
        self.obstacle = self.guard.step(wanted, &[], approvals).cut.map(|cut| match cut {
            RetentionCut::Held(message) => message,
            RetentionCut::Approved { change, .. } => {
                format!("the change of {} is approved, and will be applied when Kafka is serving", change.describe())
            }
        });
        self.write_note(wanted).await;
    }

    /// `configs` are all keys of the node, which `own` has just returned.
    pub(crate) async fn run(
        &mut self,
        context: &SidecarContext,
        own: &mut KafkaConnection,
        wanted: &WantedProperties,
        configs: &[NodeConfig],
    ) {
        if !RetentionGuard::is_complete(wanted, configs) {
            return self.run_without_kafka(context, wanted).await;
        }
        self.guard.observe_kafka(wanted, configs);
        let peers = self.query_peers(context).await;
        self.guard.compare_with_peers(wanted, configs, &peers);
        self.awaits_peers = peers.iter().any(|peer| self.guard.needs_peer(peer.is_of_pool));
        self.guard.follow_settings(wanted);

        let entries = context.state.approvals.borrow().clone();
        let step = self.guard.step(wanted, configs, Approvals { entries: &entries, now: SystemTime::now() });
        self.obstacle = self.apply(context, own, step).await.unwrap_or_else(|error| {
            Some(format!("the use of an approval cannot be recorded: {}. The agent will retry", error_chain(&error)))
        });
        self.guard.follow_settings(wanted);
        self.write_note(wanted).await;
    }

    async fn query_peers(&self, context: &SidecarContext) -> Vec<PeerRetention> {
        let cluster = context.controllers();
        let brokers = cluster.nodes.iter().filter(|node| node.pool.roles.is_broker());
        let peers = brokers.map(|node| (node.node_id, node.pool.stateful_set == self.guard.pool));
        let needed =
            peers.filter(|(id, is_of_pool)| *id != context.channels.node_id && self.guard.needs_peer(*is_of_pool));
        let (node_ids, are_of_pool): (Vec<NodeId>, Vec<bool>) = needed.unzip();

        let responses = read_broker_configs(context, &node_ids, retention_of_agents).await;
        are_of_pool
            .into_iter()
            .zip(responses)
            .map(|(is_of_pool, retention)| PeerRetention { is_of_pool, retention })
            .collect()
    }

    /// Returns the obstacle.
    async fn apply(
        &mut self,
        context: &SidecarContext,
        own: &mut KafkaConnection,
        step: RetentionStep,
    ) -> Result<Option<String>, ConnectionError> {
        write_notes(own, &step.closing_notes).await?;
        let (change, notes) = match step.cut {
            None => return Ok(None),
            Some(RetentionCut::Held(message)) => return Ok(Some(message)),
            Some(RetentionCut::Approved { change, notes }) => (change, notes),
        };

        let Some(topics) = context.state.topics.borrow().clone() else {
            return Ok(Some(describe_held_retention(&change)));
        };
        let waiting = unprotected_topics(own, &topics, &self.guard.stored.values, &change).await?;
        if !waiting.is_empty() {
            let names = Vec::from_iter(waiting.iter().take(MAX_NAMED_TOPICS).copied()).join(", ");
            return Ok(Some(format!(
                "the approved change of {} is held back until the declared retention is applied to {}. See the \
                 DeclarationNotApplied conditions",
                change.describe(),
                named(&pluralize(waiting.len(), "topic"), names)
            )));
        }

        write_notes(own, &notes).await?;
        self.guard.accept(&change);
        Ok(None)
    }

    async fn write_note(&mut self, wanted: &WantedProperties) {
        let content = (self.guard.stored.clone(), wanted.properties.clone());
        if self.noted.replace(content.clone()).as_ref() == Some(&content) {
            return;
        }
        let note = self.note.clone();
        if let Ok(Some(warning)) = spawn_blocking(move || note.write(&content.0, &content.1)).await {
            tracing::warn!(reason = warning.reason.name(), "{}", warning.message);
        }
    }
}

/// The declared topics that the `change` would cut before their entry protects them, as this broker has them.
async fn unprotected_topics<'a>(
    own: &mut KafkaConnection,
    topics: &'a DeclaredTopics,
    stored: &Retention,
    change: &HeldChange,
) -> Result<Vec<&'a str>, ConnectionError> {
    let mut entries = Vec::from_iter(topics.valid());
    entries.retain(|entry| TOPIC_RETENTION_KEYS.iter().any(|key| entry.config.contains_key(*key)));

    own.deadline = Instant::now() + REQUEST_TIMEOUT;
    let resources = Vec::from_iter(entries.iter().map(|entry| ConfigResource::Topic(&entry.name)));
    let found = own.read_own_configs(&resources, &TOPIC_RETENTION_KEYS).await?;
    let next = Retention::from_iter(stored.clone().into_iter().chain(change.to.clone()));
    entries
        .retain(|entry| found.get(&entry.name).is_some_and(|own| waits_for_entry(own, &entry.config, stored, &next)));

    // Kafka never applies an entry that it rejects.
    let updates = Vec::from_iter(entries.iter().map(|entry| ConfigUpdate {
        resource: ConfigResource::Topic(&entry.name),
        values: entry.config.iter().map(|(key, value)| (key.as_str(), Some(value.clone()))).collect(),
    }));
    for batch in updates.chunks(TOPICS_PER_CHANGE) {
        let rejected = own.validate_configs(batch).await?;
        entries.retain(|entry| !rejected.get(&entry.name).is_some_and(is_final));
    }
    Ok(entries.iter().map(|entry| entry.name.as_str()).collect())
}

/// Other errors, such as a timeout, say nothing about the entry.
fn is_final(error: &ResponseError) -> bool {
    matches!(error, ResponseError::Rejected { code: ErrorCode::INVALID_CONFIG | ErrorCode::POLICY_VIOLATION, .. })
}
