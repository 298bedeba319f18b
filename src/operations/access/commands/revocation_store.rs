//! Reads and changes the stored copies of the list of revoked certificates, and records changes as Events.
//!
//! This file does I/O.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::base::reporting::BoundedText;
use crate::base::{Severity, error_chain};
use crate::health::EventType;
use crate::kubernetes::{ApiResource, SETTINGS_KEY};
use crate::program::{CommandError, EventReporter, InvolvedObject, NewEvent, print_note};
use crate::session::ClusterSession;
use crate::state::{RecordPlace, Revocation, RevocationList, STATE_CONFIG_MAP, StateRecord};
use crate::{program, state};

/// kraftlet's state, and the ConfigMaps with the settings that the pods of a cluster name.
pub(crate) struct RevocationStore<'a> {
    session: &'a ClusterSession,
    /// The name and the uid of each that exists. Usually there is one.
    settings: Vec<(&'a str, String)>,
    /// Of all copies.
    pub entries: RevocationList,
}

/// Keeps an order with one entry below the limit of the agent.
const MAX_USER_CHARS: usize = 128;

impl<'a> RevocationStore<'a> {
    pub(crate) async fn read(session: &'a ClusterSession) -> Result<Self, CommandError> {
        let names = session.pods.iter().filter_map(|pod| pod.metadata.annotations.cluster.as_ref());
        let mut store = Self { session, settings: Vec::new(), entries: RevocationList::default() };
        for name in BTreeSet::from_iter(names) {
            match session.config_map(name).await {
                Ok(found) if found.data.contains_key(SETTINGS_KEY) => store.settings.push((name, found.metadata.uid)),
                // The annotation of an attached pod only names its cluster.
                Ok(_) => {}
                Err(error) if error.is_not_found() => {}
                Err(error) => return Err(session.access.api_failure(&format!("cannot read ConfigMap {name}"), &error)),
            }
        }
        let mut entries = Vec::new();
        for place in store.places() {
            match place.read().await {
                Ok(None) => {}
                Ok(Some(text)) => {
                    let list = RevocationList::parse_for_change(text.as_bytes());
                    entries.extend(Vec::from(list.map_err(|error| error.context(place.name()))?));
                }
                // A role may name only the ConfigMap of the settings.
                Err(error) if !store.settings.is_empty() => {
                    print_note(Severity::Note.label(format_args!("{}", error_chain(&error))))
                }
                Err(error) => return Err(CommandError::from(error)),
            }
        }
        store.entries = entries.into();
        Ok(store)
    }

    /// Writes the whole list to each place that lacks something, and creates an Event for the new entries. One place is
    /// enough for the nodes, and the webhook copies from the settings to the state.
    pub(crate) async fn change(&self, changes: &RevocationList) -> Result<(), CommandError> {
        let now = self.session.now().await;
        let mut list = self.entries.clone();
        let new = list.merge(changes, now)?;
        let places = self.places();
        let mut failures = Vec::new();
        for place in &places {
            failures.extend(place.change(|stored| list.added_to(stored, now)).await.err());
        }
        if failures.len() == places.len()
            && let Some(failure) = failures.last()
        {
            return Err(failure.clone().into());
        }
        for failure in &failures {
            print_note(
                Severity::Note
                    .label(format_args!("one copy of the revocation list was not written: {}", error_chain(failure))),
            );
        }
        let (name, uid) = self.settings.first().cloned().unwrap_or((STATE_CONFIG_MAP, String::new()));
        record_event(self.session, InvolvedObject::ConfigMap { name: name.to_owned(), uid }, &new).await;
        Ok(())
    }

    /// Adds the records that only the settings have to the state.
    pub(crate) async fn copy_from_settings(&self) -> Result<(), CommandError> {
        for (name, _) in &self.settings {
            state::copy_from_settings(&self.session.api, name).await?;
        }
        Ok(())
    }

    fn places(&self) -> Vec<RecordPlace<'a>> {
        let ClusterSession { api, cluster, .. } = self.session;
        let mut places = vec![RecordPlace::in_state(api, cluster, StateRecord::Revocations)];
        places.extend(
            self.settings.iter().map(|(name, _)| RecordPlace::in_settings(api, name, StateRecord::Revocations)),
        );
        places
    }
}

/// The name of this person at the API server, which every user may ask for.
pub(crate) async fn user_name(session: &ClusterSession) -> BoundedText {
    let review: Result<Value, _> = session.api.create(&ApiResource::SELF_REVIEWS.all(), &json!({})).await;
    let review = review.unwrap_or_else(|error| {
        print_note(
            Severity::Note.label(format_args!("the change is recorded without your name: {}", error_chain(&error))),
        );
        Value::Null
    });
    let name = review.pointer("/status/userInfo/username").and_then(Value::as_str).unwrap_or("an unknown user");
    BoundedText::new(String::from_iter(name.chars().take(MAX_USER_CHARS)))
}

/// A missing permission for Events must not delay a revocation. The list and the agents' logs have the same facts.
async fn record_event(session: &ClusterSession, regarding: InvolvedObject, changes: &[Revocation]) {
    let Some(first) = changes.first() else { return };
    let (reason, verb) = first.audit_reason();
    let certificates = Vec::from_iter(changes.iter().map(Revocation::to_string)).join(", ");
    let note = format!("{} has {verb} {certificates}", first.changed_by);
    let event = NewEvent::new(session.api.namespace(), regarding, EventType::Normal, reason, &note);
    let reporter =
        EventReporter { controller: "kraftlet.dev/kubectl", action: "Revoke", instance: "kubectl".to_owned() };
    if let Err(error) = program::write_event(&session.api, &reporter, &event).await {
        print_note(
            Severity::Note.label(format_args!("cannot create an Event for the change: {}", error_chain(&error))),
        );
    }
}
