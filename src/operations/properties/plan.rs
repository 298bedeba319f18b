//! Plans the dynamic configs that give a node the values of its settings.
//!
//! The newer intent wins. A value of a person stays as long as the settings want for that key what they wanted when the
//! value appeared. Each plan is from a new observation, so an empty one has verified the changes before it.

use std::collections::BTreeMap;

use crate::cluster::{LiveValue, LiveValues, ProcessRoles, is_same_value};
use crate::kafka::{ConfigSource, MIN_INSYNC_REPLICAS, NodeConfig};
use crate::operations::properties::note;
use crate::operations::properties::note::{NOTE_PREFIX, NOTE_VALUE, ValueAuthor, ValueNote};
use crate::operations::properties::observed::{DynamicValue, ObservedKey, is_same};

/// Remembers the last observation, for the values that have no note in Kafka yet.
#[derive(Debug, Default)]
pub struct PropertyPlanner {
    of_node: BTreeMap<&'static str, ValueMemory>,
    of_cluster: BTreeMap<&'static str, ValueMemory>,
}

#[derive(Debug, Default)]
pub struct PropertyPlan {
    pub node: Vec<KeyChange>,
    pub cluster: Vec<ClusterChange>,
    /// The keys of which the node does not use the value of the settings.
    pub differing: Vec<&'static str>,
    /// The keys whose dynamic value is that of an agent, or is about to be replaced.
    managed: Vec<&'static str>,
    /// Whether one of these could be deleted or be hiding a value of the cluster.
    has_own_value: bool,
    /// Each key with the cause.
    pub needing_restart: Vec<(&'static str, &'static str)>,
    /// The new `min.insync.replicas`, if `node` raises it.
    pub higher_min_isr: Option<u32>,
    /// The dynamic configs that the node has not applied.
    pub unapplied: Vec<(&'static str, ConfigSource)>,
}

/// The value of a key and its notes, for one request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyChange {
    pub key: &'static str,
    /// A name without a value is deleted.
    pub writes: BTreeMap<String, Option<String>>,
}

#[derive(Debug)]
pub struct ClusterChange {
    pub kind: ClusterChangeKind,
    pub change: KeyChange,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterChangeKind {
    NewValue,
    OnlyNotes,
    /// The value of an agent is deleted, because the files have it.
    CleanUp,
}

#[derive(Debug, Default)]
struct ValueMemory {
    intent: Option<String>,
    note: Option<ValueNote>,
}

impl PropertyPlanner {
    /// `configs` are all keys of the node.
    pub fn plan(&mut self, roles: ProcessRoles, wanted: &LiveValues, configs: &[NodeConfig]) -> PropertyPlan {
        let keys =
            Vec::from_iter(wanted.iter().filter_map(|(key, value)| Some((ObservedKey::find(key, configs)?, value))));
        if keys.iter().any(|(observed, _)| observed.is_unapplied()) {
            return repair_plan(&keys);
        }

        let mut plan = PropertyPlan::default();
        for (observed, wanted) in &keys {
            self.plan_key(roles, observed, wanted, &mut plan);
        }
        plan
    }

    fn plan_key(
        &mut self,
        roles: ProcessRoles,
        observed: &ObservedKey<'_>,
        wanted: &LiveValue,
        plan: &mut PropertyPlan,
    ) {
        let key = observed.key;
        let intent = note::intent(wanted);
        let node_author = self.of_node.entry(key).or_default().next_author(&observed.node, &intent);
        let mut cluster_author = self.of_cluster.entry(key).or_default().next_author(&observed.cluster, &intent);

        // Kafka has copied this value from the file at its first start.
        if key == MIN_INSYNC_REPLICAS && is_same(observed.cluster.value, wanted.text()) {
            cluster_author = ValueAuthor::Agent;
        }

        // The settings of the brokers decide about a value of the cluster. For a dedicated controller, it is an override.
        if roles.is_broker() {
            plan.cluster.extend(cluster_change(observed, wanted, cluster_author));
        } else if observed.cluster.value.is_some() {
            cluster_author = ValueAuthor::Person;
        }

        // Without its own value, the node would use the outdated one of the cluster meanwhile.
        if plan.cluster.iter().any(|planned| planned.change.key == key && planned.kind == ClusterChangeKind::NewValue) {
            return plan.differing.push(key);
        }

        let node_value = match node_author {
            ValueAuthor::Person => observed.node.value.map(str::to_owned),
            ValueAuthor::Agent => next_node_value(observed, wanted),
        };
        plan.node.extend(KeyChange::new(key, &observed.node, node_value.as_deref(), node_author, &intent));

        let is_by_hand = node_author == ValueAuthor::Person || cluster_author == ValueAuthor::Person;
        if !is_by_hand {
            plan.add_managed(observed, wanted);
        }

        // A person's value for a key without a line contradicts nothing.
        let is_free = is_by_hand && *wanted == LiveValue::Default;
        if !is_free && !is_same(observed.resolve(wanted), observed.present()) {
            plan.differing.push(key);
        }
    }
}

impl PropertyPlan {
    fn add_managed(&mut self, observed: &ObservedKey<'_>, wanted: &LiveValue) {
        let key = observed.key;
        if observed.dynamic().is_some() {
            self.managed.push(key);
            self.has_own_value |= observed.node.value.is_some() || key != MIN_INSYNC_REPLICAS;
        }

        match observed.resolve(wanted) {
            None if observed.at_start.is_some() => self.needing_restart.push((key, "has no default to return to")),
            Some(goal) if !is_same_value(&observed.without_restart(goal), goal) => {
                self.needing_restart.push((key, "can only double or halve"));
            }
            Some(goal) if key == MIN_INSYNC_REPLICAS => {
                let present = observed.present().and_then(|value| value.parse().ok());
                self.higher_min_isr = goal.parse().ok().filter(|goal| Some(*goal) > present);
            }
            Some(_) | None => {}
        }
    }

    pub fn is_in_force(&self) -> bool {
        self.differing.is_empty()
    }

    /// Whether nothing is to be done, and the agents have no value that they would have to withdraw.
    pub(crate) fn is_idle(&self) -> bool {
        self.is_in_force() && self.node.is_empty() && !self.has_own_value
    }
}

/// Leaves the dynamic configs that are overrides to report. For a key that no plan covers, the notes decide.
pub(crate) fn remove_own_values(configs: &mut Vec<NodeConfig>, plan: Option<&PropertyPlan>) {
    let notes = Vec::from_iter(configs.extract_if(.., |config| config.key.starts_with(NOTE_PREFIX)));
    configs.retain(|config| {
        let key = config.key.as_str();
        let mut of_key = notes.iter().filter_map(|note| ValueNote::parse(key, &note.key));
        match plan {
            Some(plan) if plan.managed.contains(&key) => false,
            Some(plan) if plan.differing.contains(&key) => true,
            Some(_) | None => of_key.all(|note| note.author == ValueAuthor::Person),
        }
    });
}

impl ValueMemory {
    /// Who decides about the value from now on.
    fn next_author(&mut self, stored: &DynamicValue<'_>, intent: &str) -> ValueAuthor {
        let last_intent = self.intent.replace(intent.to_owned());
        let remembered = self.note.take();
        let Some(value) = stored.value else { return ValueAuthor::Agent };

        // If both the value and the settings have changed since the last observation, the settings count as newer.
        let earlier_intent = last_intent.as_ref().or(stored.notes.first().map(|note| &note.intent));
        let of_new_value = ValueNote::new(ValueAuthor::Person, earlier_intent.map_or(intent, String::as_str), value);
        let known = stored.notes.iter().chain(&remembered).find(|note| note.is_about(value));

        let note = self.note.insert(known.cloned().unwrap_or(of_new_value));
        if note.intent == intent { note.author } else { ValueAuthor::Agent }
    }
}

impl KeyChange {
    /// `None` if Kafka has this value and its note already.
    fn new(
        key: &'static str,
        stored: &DynamicValue<'_>,
        value: Option<&str>,
        author: ValueAuthor,
        intent: &str,
    ) -> Option<Self> {
        let mut writes = BTreeMap::new();
        if value != stored.value {
            writes.insert(key.to_owned(), value.map(str::to_owned));
        }

        let note = value.map(|value| ValueNote::new(author, intent, value));
        for outdated in stored.notes.iter().filter(|stored| Some(*stored) != note.as_ref()) {
            writes.insert(outdated.name(key), None);
        }
        if let Some(note) = note.filter(|note| !stored.notes.contains(note)) {
            writes.insert(note.name(key), Some(NOTE_VALUE.to_owned()));
        }
        (!writes.is_empty()).then_some(Self { key, writes })
    }

    pub fn has_new_value(&self) -> bool {
        self.writes.contains_key(self.key)
    }
}

/// A node never hides a value of the cluster, which is either a person's or from the newest settings.
fn next_node_value(observed: &ObservedKey<'_>, wanted: &LiveValue) -> Option<String> {
    let next = match observed.cluster.value {
        Some(value) => observed.step_to(value),
        None => observed.step_to(&observed.without_restart(observed.resolve(wanted)?)),
    };
    let without_own = observed.cluster.value.or(observed.at_start.as_deref());
    (!is_same(Some(&next), without_own)).then_some(next)
}

/// A value of the cluster is replaced and not deleted, because the nodes would return to their outdated files meanwhile.
fn cluster_change(observed: &ObservedKey<'_>, wanted: &LiveValue, author: ValueAuthor) -> Option<ClusterChange> {
    let ObservedKey { key, cluster, .. } = observed;
    let intent = note::intent(wanted);
    let value = match author {
        ValueAuthor::Person => cluster.value,
        ValueAuthor::Agent => cluster.value.and(observed.resolve(wanted)),
    };
    if let Some(change) = KeyChange::new(key, cluster, value, author, &intent) {
        let kind = if change.has_new_value() { ClusterChangeKind::NewValue } else { ClusterChangeKind::OnlyNotes };
        return Some(ClusterChange { kind, change });
    }

    // With eligible leader replicas, Kafka refuses to delete that key (KIP-966).
    if author == ValueAuthor::Person || *key == MIN_INSYNC_REPLICAS || !is_same(value, observed.at_start.as_deref()) {
        return None;
    }
    Some(ClusterChange {
        kind: ClusterChangeKind::CleanUp,
        change: KeyChange::new(key, cluster, None, author, &intent)?,
    })
}

/// A node applies none of its dynamic configs if one is invalid, and then reports no notes either. After a restart, that
/// happens with the size of a thread pool that is too far from the file.
fn repair_plan(keys: &[(ObservedKey<'_>, &LiveValue)]) -> PropertyPlan {
    let mut plan = PropertyPlan::default();
    for (observed, wanted) in keys.iter().filter(|(observed, _)| observed.is_unapplied()) {
        let key = observed.key;
        let source = if observed.node.value.is_some() { ConfigSource::Node } else { ConfigSource::Cluster };
        plan.unapplied.push((key, source));
        plan.differing.push(key);

        if observed.dynamic().is_some_and(|value| observed.step_to(value) != value) {
            let next = next_node_value(observed, wanted);
            plan.node.extend(KeyChange::new(
                key,
                &observed.node,
                next.as_deref(),
                ValueAuthor::Agent,
                &note::intent(wanted),
            ));
        }
    }
    plan
}
