//! Carries over to a new injection what users and other webhooks have added to an earlier one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::{Map, Value};

use crate::certificates::SIGNER_CA;
use crate::inject::pod_user::ID_KEYS;
use crate::inject::repair::{contains_injected, identity};
use crate::inject::{agent_containers, mesh, server_options};
use crate::kubernetes::{COPY_PREFIX, RESOURCES_ANNOTATION, annotation, has_named, list, text};
use crate::manifest::KafkaContainer;

/// Adds the additions in `earlier` to `fresh`. Both are the same container of the agent.
pub(crate) fn keep_in_agent(fresh: &mut Value, earlier: &Value, kafka: &KafkaContainer<'_>) {
    let has_annotated_resources = annotation(kafka.patch.pod, RESOURCES_ANNOTATION).is_some();
    let added_variables = added_variables(fresh, earlier);
    let added_mounts = added_mounts(fresh, earlier);
    let Some(fresh) = fresh.as_object_mut() else { return };
    for (key, value) in earlier.as_object().into_iter().flatten() {
        let items = value.as_array().into_iter().flatten();
        match key.as_str() {
            "env" => append_missing(fresh, key, added_variables.iter().copied()),
            "volumeMounts" => append_missing(fresh, key, added_mounts.iter().copied()),
            "ports" => append_missing(fresh, key, items),
            "envFrom" => append_missing(fresh, key, items.filter(|one| !kafka.list(key).contains(one))),
            "resources" if has_annotated_resources || agent_containers::is_injected_resources(value) => {}
            "resources" => drop(fresh.insert(key.clone(), value.clone())),
            "securityContext" => add_missing_keys(fresh.get_mut(key), value),
            "livenessProbe" if mesh::is_rewritten_probe(value) => drop(fresh.insert(key.clone(), value.clone())),
            _ if fresh.get(key).is_some_and(|injected| !contains_injected(value, injected)) => {}
            _ => drop(fresh.insert(key.clone(), value.clone())),
        }
    }
}

/// Keeps the keys that were added to the readiness probe of Kafka's container, and the order of its lists.
pub(crate) fn keep_in_kafka(fresh: &mut Value, earlier: &Value) {
    if let Some((injected, found)) = fresh.get_mut("readinessProbe").zip(earlier.get("readinessProbe"))
        && contains_injected(found, injected)
    {
        injected.clone_from(found);
    }
    for key in ["env", "volumeMounts"] {
        keep_order(fresh, earlier, key);
    }
    if let Some(Value::Array(variables)) = fresh.get_mut("env") {
        server_options::define_limit_before_use(variables);
    }
}

/// Gives the list `key` of `fresh` the order of that of `earlier`; a new item stays after all that were before it. The
/// order of init containers is that of their start, and a variable can refer only to earlier ones.
pub(crate) fn keep_order(fresh: &mut Value, earlier: &Value, key: &str) {
    let Some(items) = fresh.get_mut(key).and_then(Value::as_array_mut) else { return };
    // An identity may be in a list several times. Each item takes the first place that is still free.
    let mut places: BTreeMap<&str, VecDeque<usize>> = BTreeMap::new();
    for (index, item) in list(Some(earlier), key).iter().enumerate() {
        places.entry(identity(item).unwrap_or_default()).or_default().push_back(index);
    }
    let mut placed = Vec::new();
    let mut last_place = 0;
    for item in items.drain(..) {
        let place = places.get_mut(identity(&item).unwrap_or_default()).and_then(VecDeque::pop_front);
        let place = place.unwrap_or(last_place);
        last_place = last_place.max(place);
        placed.push((place, item));
    }
    placed.sort_by_key(|(place, _)| *place);
    items.extend(placed.into_iter().map(|(_, item)| item));
}

fn added_variables<'a>(fresh: &Value, earlier: &'a Value) -> Vec<&'a Value> {
    let mounts = |container: &Value, volume: &str| has_named(list(Some(container), "volumeMounts"), volume);
    let had_login = mounts(earlier, agent_containers::LOGIN_VOLUME);
    let needs_signer = mounts(fresh, agent_containers::SIGNER_VOLUME);
    let is_added = |name: &str| match name {
        // The earlier CA remains if the new injection has none.
        SIGNER_CA => needs_signer,
        _ if name.starts_with(agent_containers::LOGIN_VARIABLE_PREFIX) => !had_login,
        _ => !agent_containers::DERIVED_VARIABLES.contains(&name) && !name.starts_with(COPY_PREFIX),
    };
    list(Some(earlier), "env").iter().filter(|one| text(one, "name").is_some_and(is_added)).collect()
}

fn added_mounts<'a>(fresh: &Value, earlier: &'a Value) -> Vec<&'a Value> {
    let mut mounted_volumes = BTreeSet::new();
    let mut added = Vec::new();
    for mount in list(Some(earlier), "volumeMounts") {
        let volume = text(mount, "name").unwrap_or_default();
        let is_first = mounted_volumes.insert(volume);
        // The injection mounts each of its volumes once.
        if !agent_containers::is_own_volume(volume)
            || (!is_first && has_named(list(Some(fresh), "volumeMounts"), volume))
        {
            added.push(mount);
        }
    }
    added
}

/// Appends the items that the list `key` does not have, neither by their identity nor as a whole.
fn append_missing<'a>(container: &mut Map<String, Value>, key: &str, items: impl Iterator<Item = &'a Value>) {
    let whole_identity = |item: &Value| identity(item).map_or_else(|| item.to_string(), str::to_owned);
    let present = container.get(key).and_then(Value::as_array).into_iter().flatten();
    let present: BTreeSet<String> = present.map(whole_identity).collect();
    for item in items.filter(|item| !present.contains(&whole_identity(item))) {
        if let Value::Array(all) = container.entry(key).or_insert_with(|| Value::Array(Vec::new())) {
            all.push(item.clone());
        }
    }
}

fn add_missing_keys(fresh: Option<&mut Value>, earlier: &Value) {
    let Some(Value::Object(fresh)) = fresh else { return };
    // The new injection may have no ids, because the platform assigns them now.
    for (key, value) in earlier.as_object().into_iter().flatten().filter(|(key, _)| !ID_KEYS.contains(&key.as_str())) {
        fresh.entry(key).or_insert_with(|| value.clone());
    }
}
