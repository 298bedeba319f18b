//! Reads and changes the list of revoked certificates in the ConfigMap of the settings, and records changes as Events.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::access::{REVOCATIONS_KEY, Revocation, RevocationList};
use crate::base::reporting::BoundedText;
use crate::base::{Reason, error_chain};
use crate::health::EventType;
use crate::kubernetes::{ApiResource, CLUSTER_ANNOTATION, SETTINGS_KEY};
use crate::plugin::session::{ClusterSession, ConfigMap};
use crate::program;
use crate::program::{CommandError, EventReporter, Exit, InvolvedObject, NewEvent, print_note};

/// The ConfigMaps that the pods of a cluster have mounted. Usually there is one.
pub(crate) struct RevocationStore(Vec<ConfigMap>);

/// Another person or a GitOps controller may change the ConfigMap at the same time.
const MAX_ATTEMPTS: usize = 5;

/// Keeps an order with one entry below the limit of the agent.
const MAX_USER_CHARS: usize = 128;

impl RevocationStore {
    pub(crate) async fn read(session: &ClusterSession) -> Result<Self, CommandError> {
        let names = session.pods.iter().filter_map(|pod| pod.metadata.annotations.get(CLUSTER_ANNOTATION));
        let mut config_maps = Vec::new();
        for name in BTreeSet::from_iter(names) {
            match session.config_map(name).await {
                Ok(config_map) if config_map.data.contains_key(SETTINGS_KEY) => {
                    config_maps.push(named(config_map, name))
                }
                // The annotation of an attached pod only names its cluster.
                Ok(_) => {}
                Err(error) if error.is_not_found() => {}
                Err(error) => return Err(session.access.api_failure(&format!("cannot read ConfigMap {name}"), &error)),
            }
        }
        if config_maps.is_empty() {
            let message = format!("no pod of cluster {} names a ConfigMap with {SETTINGS_KEY}", session.cluster);
            return Err(CommandError::new(Exit::ActionRequired, Reason::SettingsMissing, message));
        }
        Ok(Self(config_maps))
    }

    pub(crate) fn entries(&self) -> Result<RevocationList, CommandError> {
        let lists: Result<Vec<RevocationList>, CommandError> = self.0.iter().map(list_of).collect();
        Ok(Vec::from_iter(lists?.into_iter().flat_map(Vec::from)).into())
    }

    /// Stores the changes that the ConfigMaps do not have yet, and creates an Event for them.
    pub(crate) async fn change(self, session: &ClusterSession, changes: &RevocationList) -> Result<(), CommandError> {
        for config_map in self.0 {
            let regarding = InvolvedObject::ConfigMap {
                name: config_map.metadata.name.clone(),
                uid: config_map.metadata.uid.clone(),
            };
            let stored = store(session, config_map, changes).await?;
            record_event(session, regarding, &stored).await;
        }
        Ok(())
    }
}

/// The name of this person at the API server, which every user may ask for.
pub(crate) async fn user_name(session: &ClusterSession) -> BoundedText {
    let review: Result<Value, _> = session.api.create(&ApiResource::SELF_REVIEWS.all(), &json!({})).await;
    let review = review.unwrap_or_else(|error| {
        print_note(format_args!("note: the change is recorded without your name: {}", error_chain(&error)));
        Value::Null
    });
    let name = review.pointer("/status/userInfo/username").and_then(Value::as_str).unwrap_or("an unknown user");
    BoundedText::new(String::from_iter(name.chars().take(MAX_USER_CHARS)))
}

fn named(mut config_map: ConfigMap, name: &str) -> ConfigMap {
    name.clone_into(&mut config_map.metadata.name);
    config_map
}

fn list_of(config_map: &ConfigMap) -> Result<RevocationList, CommandError> {
    let Some(text) = config_map.data.get(REVOCATIONS_KEY) else { return Ok(RevocationList::default()) };
    RevocationList::parse_for_change(text.as_bytes()).map_err(|error| {
        CommandError::from_reported(
            &error.context(format!("ConfigMap {} key {REVOCATIONS_KEY}", config_map.metadata.name)),
        )
    })
}

/// Returns the entries that were new.
async fn store(
    session: &ClusterSession,
    mut config_map: ConfigMap,
    changes: &RevocationList,
) -> Result<Vec<Revocation>, CommandError> {
    let name = config_map.metadata.name.clone();
    let failure = |error| session.access.api_failure(&format!("cannot change ConfigMap {name}"), &error);
    let path = ApiResource::CONFIG_MAPS.named(session.api.namespace(), &name).map_err(failure)?;
    let now = session.now().await;
    let mut attempts = 1;
    loop {
        let mut list = list_of(&config_map)?;
        let new = list.merge(changes, now).map_err(|error| CommandError::from_reported(&error))?;
        if new.is_empty() {
            return Ok(new);
        }
        let text = list.render_for_storage().map_err(|error| CommandError::from_reported(&error))?;
        let version = &config_map.metadata.resource_version;
        let patch = json!({"metadata": {"resourceVersion": version}, "data": {REVOCATIONS_KEY: text}});
        match session.api.patch(&path, &patch).await {
            Ok(()) => return Ok(new),
            Err(error) if error.is_conflict() && attempts < MAX_ATTEMPTS => attempts += 1,
            Err(error) => return Err(failure(error)),
        }
        config_map = session.config_map(&name).await.map_err(failure)?;
    }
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
        print_note(format_args!("note: cannot create an Event of the change: {}", error_chain(&error)));
    }
}
