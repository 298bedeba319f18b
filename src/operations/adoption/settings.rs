//! The text of the settings for the running nodes.

use std::collections::BTreeSet;
use std::time::SystemTime;

use serde_json::{Value, json};

use crate::base::error_chain;
use crate::cluster;
use crate::cluster::{DEFAULT_NODE_ID_COUNT, PoolEntry, default_cluster_domain};
use crate::kafka::KafkaVersion;
use crate::kubernetes::object_name;
use crate::operations::adoption::draft::{AdoptionDraft, SECRET_FOLDER, inline};
use crate::operations::adoption::properties::{AdoptedProperties, PROPERTIES_FOLDER};
use crate::operations::adoption::running::{RunningNode, RunningStatefulSet, log_dirs};
use crate::operations::adoption::templates::nearest_template;
use crate::operations::adoption::{certificates, listeners, login, properties};

pub(crate) struct AdoptedSettings<'a> {
    pub text: String,
    pub properties: AdoptedProperties<'a>,
    /// The existing Secrets from which the settings take certificates.
    pub certificate_secrets: BTreeSet<String>,
}

pub(crate) fn derive<'a>(draft: &mut AdoptionDraft<'a>, version: KafkaVersion, now: SystemTime) -> AdoptedSettings<'a> {
    let all_listeners = listeners::all_listeners(draft);
    let names: Vec<_> = all_listeners.iter().map(|one| &one.listener.name).collect();
    let certificates = certificates::derive(draft, &names, now);
    let properties = properties::derive(draft, version);
    let domain = listeners::cluster_domain(draft, &all_listeners);
    let super_users = draft.first_value("authorizer.class.name").map(|_| {
        let lists = draft.nodes.iter().filter_map(|node| node.properties().value("super.users"));
        let listed = lists.flat_map(|list| list.split(';')).map(str::trim).filter(|user| !user.is_empty());
        let users: BTreeSet<String> = listed.map(str::to_owned).chain(certificates.node_principals.clone()).collect();
        Vec::from_iter(users)
    });
    let is_static = draft.first_value("controller.quorum.voters").is_some();
    let has_secret_properties = !properties.secret.is_empty();
    let fields = [
        ("name", json!(draft.running.name)),
        ("clusterId", json!(cluster_id(draft))),
        ("kafkaVersion", json!(version.to_string())),
        ("formed", json!(true)),
        ("quorum", json!({"type": if is_static { "static" } else { "dynamic" }})),
        // With `auto`, the nodes of a StatefulSet that was not named would be drained and removed.
        ("membership", json!({"controllers": "manual", "brokers": "manual"})),
        ("clusterDomain", json!((domain != default_cluster_domain()).then_some(&domain))),
        ("bindHost", json!(listeners::bind_host(draft))),
        ("storage", storage(draft)),
        ("authorizer", json!(if super_users.is_some() { "standard" } else { "none" })),
        ("superUsers", json!(super_users)),
        ("propertiesFolder", json!(has_secret_properties.then(|| format!("{SECRET_FOLDER}/{PROPERTIES_FOLDER}")))),
    ];
    let mut lines = vec!["apiVersion: kraftlet.dev/v1".to_owned(), "kind: KafkaCluster".to_owned()];
    let set = fields.iter().filter(|(_, value)| !value.is_null());
    lines.extend(set.map(|(key, value)| format!("{key}: {}", inline(value))));
    let login = login::derive(draft, &all_listeners, super_users.as_deref());
    lines.extend(login.map(|login| format!("agent:\n  sasl: {login}")));
    let pools = cluster::render_pools(draft.running.stateful_sets.iter().filter_map(|set| pool(draft, set)));
    lines.push(pools + &cluster::render_property_groups(&properties.public) + "certificates:");
    lines.extend(certificates.lines.iter().map(|line| format!("  {line}")));
    lines.push("listeners:".to_owned());
    lines.extend(all_listeners.iter().map(|one| format!("- {}", one.line(draft, &domain, &certificates))));
    AdoptedSettings { text: lines.join("\n") + "\n", properties, certificate_secrets: certificates.secrets }
}

/// The cluster id on the first disk. Reports each disk that does not have the identity of its node.
fn cluster_id<'a>(draft: &mut AdoptionDraft<'a>) -> &'a str {
    let mut cluster_id = None;
    for node in &draft.nodes {
        for (dir, meta) in &node.disks {
            let problem = match meta {
                Err(error) => error_chain(error),
                Ok(meta) if *cluster_id.get_or_insert(meta.cluster_id.as_str()) != meta.cluster_id => {
                    format!(
                        "it has cluster id {}, but other disks have {}",
                        meta.cluster_id,
                        cluster_id.unwrap_or_default()
                    )
                }
                Ok(meta) if meta.node_id != node.files.node.node_id => {
                    format!("it has node id {}, but the properties have {}", meta.node_id, node.node_id())
                }
                Ok(_) => continue,
            };
            draft.obstacles.push(format!("log directory {dir} of {}: {problem}", node.facts.name));
        }
    }
    cluster_id.unwrap_or_default()
}

fn storage(draft: &AdoptionDraft<'_>) -> Value {
    let template = |dir_of: &dyn Fn(&RunningNode) -> Option<String>| {
        nearest_template(&Vec::from_iter(draft.nodes.iter().filter_map(|node| Some((*node, dir_of(node)?)))))
    };
    let log_dir = |index: usize| template(&|node| log_dirs(node.properties()).get(index).map(|dir| (*dir).to_owned()));
    let metadata_log_dir = template(&|node| node.properties().value("metadata.log.dir").map(str::to_owned));
    json!({"logDirs": (0..usize::MAX).map_while(log_dir).collect::<Vec<_>>(), "metadataLogDir": metadata_log_dir})
}

/// The entry of `pools`; `None` for a StatefulSet without pods.
fn pool(draft: &AdoptionDraft<'_>, set: &RunningStatefulSet) -> Option<PoolEntry> {
    let first_id_of = |node: &RunningNode| (node.node_id() - i64::from(node.facts.name.ordinal())).max(0);
    let node = set.nodes.first()?;
    let first = first_id_of(node);
    let of_pools = draft.running.stateful_sets.iter().filter_map(|other| other.nodes.first()).map(first_id_of);
    let next = of_pools.filter(|other| *other > first && *other < first + i64::from(DEFAULT_NODE_ID_COUNT)).min();
    Some(PoolEntry {
        service: Some(node.service.clone()),
        ordinals_start: node.facts.name.ordinal(),
        first_node_id: first,
        last_node_id: next.map(|next| next - 1),
        rack: rack(set),
        ..PoolEntry::new(object_name(&set.object), node.files.node.roles, set.nodes.len().try_into().ok()?)
    })
}

/// `None` if the brokers have no racks, or if each has the zone of its pod, which is the default.
fn rack(set: &RunningStatefulSet) -> Option<String> {
    let brokers = set.nodes.iter().filter(|node| node.files.node.roles.is_broker());
    let racks: Vec<_> =
        brokers.filter_map(|node| Some((node, node.properties().value("broker.rack")?.to_owned()))).collect();
    if racks.iter().all(|(node, rack)| node.facts.zone.as_ref() == Some(rack)) {
        return None;
    }
    nearest_template(&racks)
}
