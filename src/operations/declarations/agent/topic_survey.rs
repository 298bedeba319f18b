//! Lists the topics that are not declared, and deletes the bookkeeping of those that no longer exist.
//!
//! This file does I/O.

use std::collections::BTreeSet;

use tokio::time::Instant;

use crate::base::reporting::{BoundedText, named, pluralize};
use crate::cluster::{DeclaredTopics, is_topic_of_kafka};
use crate::kafka::{ConnectionError, KafkaConnection};
use crate::operations::declarations::topic_record::{record_deletion, recorded_topic};
use crate::pki::Fingerprint;

#[derive(Default)]
pub(super) struct TopicSurvey {
    /// For `doctor`.
    pub undeclared: Option<BoundedText>,
    /// With the revision of the topics at the last survey.
    due_at: Option<(Instant, Fingerprint)>,
}

/// The pause between two surveys is at least this many times as long as one, which reads all topics of the cluster.
const PAUSE_PER_READ: u32 = 100;

impl TopicSurvey {
    pub(super) async fn update(
        &mut self,
        connection: &mut KafkaConnection,
        topics: &DeclaredTopics,
    ) -> Result<(), ConnectionError> {
        let begun = Instant::now();
        if self.due_at.is_some_and(|(at, revision)| begun < at && revision == topics.revision) {
            return Ok(());
        }

        // The records are read first, so the topic of each is in the later list unless it was deleted.
        let records = connection.client_metrics_names().await?;
        let declared = BTreeSet::from_iter(topics.entries.iter().map(|entry| entry.settings.name.as_str()));
        let mut undeclared = BTreeSet::new();
        connection.read_all_topics(|topic| undeclared.extend([topic.name.clone()])).await?;
        undeclared.retain(|name| !declared.contains(name.as_str()) && !is_topic_of_kafka(name));
        self.due_at = Some((Instant::now() + begun.elapsed() * PAUSE_PER_READ, topics.revision));

        let names = Vec::from_iter(undeclared.iter().map(String::as_str)).join(", ");
        let note = format!("the settings do not declare {}", named(&pluralize(undeclared.len(), "topic"), names));
        self.undeclared = (!undeclared.is_empty() && !declared.is_empty()).then(|| BoundedText::new(note));

        let is_gone = |topic: &str| !declared.contains(topic) && !undeclared.contains(topic);
        let obsolete = records.iter().filter(|name| recorded_topic(name).is_some_and(is_gone));
        connection.alter_configs(&Vec::from_iter(obsolete.map(|name| record_deletion(name)))).await
    }
}
