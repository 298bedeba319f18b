//! The parts of a settings file that `new-cluster`, its conversion and `adopt` all print.

use std::collections::BTreeMap;

use serde_json::json;

use crate::base::yaml;
use crate::cluster::pool::ProcessRoles;

/// An entry of `pools`.
pub(crate) struct PoolEntry {
    pub stateful_set: String,
    pub roles: ProcessRoles,
    pub replicas: u32,
    pub service: Option<String>,
    pub ordinals_start: u32,
    pub first_node_id: i64,
    pub last_node_id: Option<i64>,
    pub rack: Option<String>,
}

/// Keys and values by the name of their group: `all`, or a role.
pub(crate) type PropertyGroups<'a> = BTreeMap<&'static str, BTreeMap<&'a str, &'a str>>;

impl PoolEntry {
    pub(crate) fn new(stateful_set: &str, roles: ProcessRoles, replicas: u32) -> Self {
        let stateful_set = stateful_set.to_owned();
        Self {
            stateful_set,
            roles,
            replicas,
            service: None,
            ordinals_start: 0,
            first_node_id: 0,
            last_node_id: None,
            rack: None,
        }
    }
}

/// The setting `pools`, without the fields that have their defaults.
pub(crate) fn render_pools(pools: impl IntoIterator<Item = PoolEntry>) -> String {
    let mut text = String::from("pools:\n");
    for pool in pools {
        let name = yaml::render_inline(&json!(pool.stateful_set));
        let roles = pool.roles.to_string().replace(',', ", ");
        text += &format!("- statefulSet: {name}\n  roles: [{roles}]\n  replicas: {}\n", pool.replicas);
        if let Some(service) = pool.service {
            yaml::write_entry(&mut text, 2, "service", &json!(service));
        }
        if pool.ordinals_start > 0 {
            yaml::write_entry(&mut text, 2, "ordinalsStart", &json!(pool.ordinals_start));
        }
        match (pool.first_node_id, pool.last_node_id) {
            (0, None) => {}
            (first, None) => text += &format!("  nodeIds: {{first: {first}}}\n"),
            (first, Some(last)) => text += &format!("  nodeIds: {{first: {first}, last: {last}}}\n"),
        }
        if let Some(rack) = pool.rack {
            yaml::write_entry(&mut text, 2, "rack", &json!(rack));
        }
    }
    text
}

/// The setting `properties`; nothing if it is empty.
pub(crate) fn render_property_groups(groups: &PropertyGroups<'_>) -> String {
    let mut text = String::new();
    if !groups.is_empty() {
        yaml::write_entry(&mut text, 0, "properties", &json!(groups));
    }
    text
}
