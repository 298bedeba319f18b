//! Plans the dynamic configs that give a node the values of its settings, and their notes.
//!
//! Each plan is from a new observation, so an empty one has verified the changes before it.

use std::collections::BTreeMap;

use crate::cluster::{LiveValue, RETENTION_TIME, WantedProperties, is_retention, is_shorter, may_forget_retention};
use crate::kafka::{ConfigSource, MIN_INSYNC_REPLICAS, NodeConfig};
use crate::operations::properties::next_value::KeyRules;
use crate::operations::properties::note;
use crate::operations::properties::note::{NOTE_PREFIX, NOTE_VALUE, REPEATS_CLUSTER, ValueAuthor, ValueNote};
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
    /// The keys that the agent does not give the value of the settings.
    pub held: BTreeMap<&'static str, HeldValue>,
    /// The new `min.insync.replicas`, if `node` raises it.
    pub higher_min_isr: Option<u32>,
    /// Whether an override would shorten a retention of this node without the agents' value of the cluster.
    pub needs_cluster_value: bool,
    /// Whether the node has another value than a line.
    differs: bool,
    /// The dynamic configs that are no overrides to report, because the agents replace or withdraw them.
    managed: Vec<(&'static str, ConfigSource)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HeldValue {
    UntilRestart {
        present: String,
        next: String,
    },
    /// With the value on Kafka's command line.
    ByOverride(String),
    ByPerson,
    /// Kafka stores a dynamic config that the node has not applied.
    Unapplied(ConfigSource),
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
    /// The value of an agent is deleted, because the files replace it.
    CleanUp,
}

#[derive(Debug, Default)]
struct ValueMemory {
    intent: Option<String>,
    note: Option<ValueNote>,
}

impl PropertyPlanner {
    /// `configs` are all keys of the node.
    pub fn plan(&mut self, wanted: &WantedProperties, configs: &[NodeConfig]) -> PropertyPlan {
        let keys = wanted.values.iter().filter_map(|(key, value)| Some((ObservedKey::find(key, configs)?, value)));
        let keys = Vec::from_iter(keys);

        let mut plan = PropertyPlan::default();
        for (observed, wanted) in keys.iter().filter(|(observed, _)| observed.is_unapplied()) {
            plan.add_unapplied(KeyRules { observed, wanted });
        }
        if !plan.held.is_empty() {
            return plan;
        }

        // On such a release, withdrawing a stored value is safe only beside a retention in milliseconds.
        let may_forget = may_forget_retention(wanted.version);
        let is_broker = wanted.roles.is_broker();
        let mut notes = keys.iter().flat_map(|(observed, _)| &observed.node.notes);
        let pins_retention = may_forget && is_broker && notes.any(|note| note.author == ValueAuthor::Agent);

        for (observed, wanted) in &keys {
            let rules = KeyRules { observed, wanted };
            plan.differs |= wanted.is_held;
            plan.differs |= rules.live_line().is_some_and(|line| !is_same(Some(line), observed.present()));

            let of_cluster = if is_broker && !may_forget { self.plan_cluster(rules, &mut plan) } else { None };
            // Without its own value, the node would use the outdated one of the cluster meanwhile.
            if of_cluster.as_ref().is_none_or(|planned| planned.kind != ClusterChangeKind::NewValue) {
                self.plan_node(rules, pins_retention && observed.key == RETENTION_TIME, &mut plan);
            }
            plan.cluster.extend(of_cluster);
        }
        plan
    }

    fn plan_cluster(&mut self, rules: KeyRules<'_>, plan: &mut PropertyPlan) -> Option<ClusterChange> {
        let KeyRules { observed, wanted } = rules;
        let ObservedKey { key, cluster, .. } = observed;

        // Kafka copies this value from the file at its first start.
        let is_copy = *key == MIN_INSYNC_REPLICAS && is_same(cluster.value, wanted.line.text());
        let new_author = if is_copy { ValueAuthor::Agent } else { ValueAuthor::Person };
        let note = self.of_cluster.entry(key).or_default().observe(cluster, &wanted.line, new_author);
        let Some((value, note)) = cluster.value.zip(note) else {
            return KeyChange::of_agent(rules, cluster, None).map(ClusterChange::new);
        };

        let next = match note.author {
            ValueAuthor::Person => rules.replacement(value, &note),
            ValueAuthor::Agent => rules.of_cluster(&note),
        };
        if let Some(next) = next {
            return KeyChange::replacing(rules, cluster, note.author, next).map(ClusterChange::new);
        }

        if note.author == ValueAuthor::Agent {
            let is_longer = observed.at_start().is_some_and(|at_start| is_shorter(key, at_start, value));
            plan.needs_cluster_value |= is_longer && observed.has_override(wanted);
            if rules.live_line().is_none() && !is_retention(key) && *key != MIN_INSYNC_REPLICAS {
                plan.managed.push((key, ConfigSource::Cluster));
                plan.held.extend(HeldValue::of(rules, value).map(|held| (*key, held)));
            }
            if rules.is_superseded(value) {
                let change = KeyChange::of_agent(rules, cluster, None)?;
                return Some(ClusterChange { kind: ClusterChangeKind::CleanUp, change });
            }
        }
        plan.keep(rules, cluster, note).map(ClusterChange::new)
    }

    fn plan_node(&mut self, rules: KeyRules<'_>, is_pinned: bool, plan: &mut PropertyPlan) {
        let KeyRules { observed, wanted } = rules;
        let ObservedKey { key, node, cluster, .. } = observed;

        let note = self.of_node.entry(key).or_default().observe(node, &wanted.line, ValueAuthor::Person);
        if let Some((value, note)) = node.value.zip(note)
            && note.author == ValueAuthor::Person
        {
            if let Some(line) = rules.replacement(value, &note)
                && (cluster.value.is_none() || is_same(cluster.value, Some(line)))
            {
                plan.note_min_isr(observed, Some(line));
                return plan.node.extend(KeyChange::replacing(rules, node, note.author, line));
            }
            let notes = plan.keep(rules, node, note);
            return plan.node.extend(notes);
        }

        let own = rules.of_node();
        if cluster.value.is_some() {
            return plan.set_on_node(rules, own.as_deref());
        }

        let next = own.as_deref().or(observed.at_start());
        let is_pinned = is_pinned && !is_same(next, observed.default.as_deref());
        plan.set_on_node(rules, if is_pinned { next } else { own.as_deref() });
        plan.held.extend(next.and_then(|next| HeldValue::of(rules, next)).map(|held| (*key, held)));
    }
}

impl PropertyPlan {
    pub fn is_in_force(&self) -> bool {
        let mut changes = self.cluster.iter().map(|planned| planned.kind);
        let is_changing =
            self.node.iter().any(KeyChange::has_new_value) || changes.any(|kind| kind == ClusterChangeKind::NewValue);
        !self.differs && !is_changing && self.held.is_empty()
    }

    pub(crate) fn has_unapplied(&self) -> bool {
        self.held.values().any(|held| matches!(held, HeldValue::Unapplied(_)))
    }

    fn set_on_node(&mut self, rules: KeyRules<'_>, value: Option<&str>) {
        let observed = rules.observed;
        self.node.extend(KeyChange::of_agent(rules, &observed.node, value));
        self.managed.push((observed.key, ConfigSource::Node));
        self.note_min_isr(observed, value);
    }

    /// `value` is the next one of the node.
    fn note_min_isr(&mut self, observed: &ObservedKey<'_>, value: Option<&str>) {
        if observed.key == MIN_INSYNC_REPLICAS {
            let next = value.or(observed.cluster.value).or(observed.at_start());
            let [next, present] = [next, observed.present()].map(|value| value?.parse::<u32>().ok());
            self.higher_min_isr = if next > present { next } else { None };
        }
    }

    /// Leaves a value as it is, and returns the change of its notes. A person's value needs one only if a line can replace it.
    fn keep(&mut self, rules: KeyRules<'_>, stored: &DynamicValue<'_>, note: ValueNote) -> Option<KeyChange> {
        let key = rules.observed.key;
        if rules.contradiction(stored.value?, &note).is_some() {
            self.held.insert(key, HeldValue::ByPerson);
        }

        let needs_note = rules.wanted.is_live || note.author == ValueAuthor::Agent;
        KeyChange::new(key, stored, stored.value, needs_note.then_some(note))
    }

    /// A node applies none of its dynamic configs if one is invalid, and then reports no notes either. After a restart, that
    /// happens with a thread pool that is too far from the file, whose retention may be outdated. So the node's own size
    /// is deleted, and that of the cluster is reached in steps.
    fn add_unapplied(&mut self, rules: KeyRules<'_>) {
        let observed = rules.observed;
        let source = if observed.node.value.is_some() { ConfigSource::Node } else { ConfigSource::Cluster };
        self.held.insert(observed.key, HeldValue::Unapplied(source));

        if observed.dynamic().is_some_and(|value| observed.step_to(value) != value) {
            let step = observed.cluster.value.map(|value| observed.step_to(value));
            self.node.extend(KeyChange::of_agent(rules, &observed.node, step.as_deref()));
        }
    }
}

impl HeldValue {
    /// Why the node keeps `value`; `None` if the settings want that.
    fn of(rules: KeyRules<'_>, value: &str) -> Option<Self> {
        let KeyRules { observed, wanted } = rules;
        let next = rules.after_restart()?;
        if !wanted.is_live || is_same(Some(value), Some(next)) {
            return None;
        }
        if rules.live_line().is_some() && observed.has_override(wanted) {
            return Some(Self::ByOverride(observed.at_start()?.to_owned()));
        }
        Some(Self::UntilRestart { present: value.to_owned(), next: next.to_owned() })
    }
}

/// Leaves the dynamic configs that are overrides to report. Without a plan, the authors of the agents' keys are unknown.
pub(crate) fn remove_own_values(
    configs: &mut Vec<NodeConfig>,
    wanted: Option<&WantedProperties>,
    plan: Option<&PropertyPlan>,
) {
    configs.retain(|config| !config.key.starts_with(NOTE_PREFIX));
    if let Some(plan) = plan {
        for config in configs {
            config.synonyms.retain(|synonym| !plan.managed.contains(&(synonym.key.as_str(), synonym.source)));
        }
    } else if let Some(wanted) = wanted {
        configs.retain(|config| !wanted.values.contains_key(config.key.as_str()));
    }
}

impl ValueMemory {
    /// The note about the stored value. A value that is seen for the first time gets one with `new_author`.
    fn observe(&mut self, stored: &DynamicValue<'_>, line: &LiveValue, new_author: ValueAuthor) -> Option<ValueNote> {
        let intent = note::intent(line);
        let last_intent = self.intent.replace(intent.clone());
        let remembered = self.note.take();
        let value = stored.value?;

        // If both the value and the settings have changed since the last observation, the settings count as newer.
        let earlier_intent = last_intent.as_ref().or(stored.notes.first().map(|note| &note.intent));
        let of_new_value = ValueNote::new(new_author, earlier_intent.unwrap_or(&intent), value);
        let known = stored.notes.iter().chain(&remembered).find(|note| note.is_about(value));

        self.note = Some(known.cloned().unwrap_or(of_new_value));
        self.note.clone()
    }
}

impl ClusterChange {
    fn new(change: KeyChange) -> Self {
        let kind = if change.has_new_value() { ClusterChangeKind::NewValue } else { ClusterChangeKind::OnlyNotes };
        Self { kind, change }
    }
}

impl KeyChange {
    fn of_agent(rules: KeyRules<'_>, stored: &DynamicValue<'_>, value: Option<&str>) -> Option<Self> {
        let KeyRules { observed, wanted } = rules;
        // The copy outlasts the value of the cluster for a moment, and must not pass for the pool's retention then.
        let is_copy = is_retention(observed.key) && observed.is_set_by_hand_for_cluster();
        let intent = if is_copy { REPEATS_CLUSTER.to_owned() } else { note::intent(&wanted.line) };
        Self::new(observed.key, stored, value, value.map(|value| ValueNote::new(ValueAuthor::Agent, &intent, value)))
    }

    /// A retention stays that of its person, so that a revert of the line does not shorten it.
    fn replacing(rules: KeyRules<'_>, stored: &DynamicValue<'_>, author: ValueAuthor, value: &str) -> Option<Self> {
        let key = rules.observed.key;
        let author = if is_retention(key) { author } else { ValueAuthor::Agent };
        Self::new(key, stored, Some(value), Some(ValueNote::new(author, &note::intent(&rules.wanted.line), value)))
    }

    /// `None` if Kafka has this value and this note already.
    fn new(key: &'static str, stored: &DynamicValue<'_>, value: Option<&str>, note: Option<ValueNote>) -> Option<Self> {
        let mut writes = BTreeMap::new();
        if value != stored.value {
            writes.insert(key.to_owned(), value.map(str::to_owned));
        }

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
