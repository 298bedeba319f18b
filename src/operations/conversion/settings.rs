//! The settings that follow from the former pools.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde_json::json;

use crate::base::{Reason, yaml};
use crate::cluster;
use crate::cluster::{DEFAULT_NODE_ID_COUNT, PoolEntry, PropertyGroups};
use crate::kubernetes::is_dns_name;
use crate::manifest::InjectionRefusal;
use crate::operations::conversion::disks::PodDisks;
use crate::operations::conversion::file_objects::NamedValue;
use crate::operations::conversion::former_pool::FormerPool;
use crate::operations::conversion::replication::SHARED_WITH_CONTROLLERS;
use crate::operations::conversion::{services, stateful_set};

/// More than the settings accept, so a typing error is refused before it takes much memory.
const MAX_CONTROLLERS: usize = 10_001;

pub(super) fn controller_ids(pools: &[FormerPool<'_>]) -> Vec<u32> {
    let controllers = node_ids(pools).filter(|(pool, _)| pool.roles.is_controller());
    controllers.flat_map(|(_, ids)| ids).take(MAX_CONTROLLERS).collect()
}

/// The node ids of each pool.
fn node_ids<'p, 'a>(pools: &'p [FormerPool<'a>]) -> impl Iterator<Item = (&'p FormerPool<'a>, Range<u32>)> {
    pools.iter().zip((0_u32..).step_by(DEFAULT_NODE_ID_COUNT as usize)).map(|(pool, first)| {
        let start = first.saturating_add(ordinals_start(pool));
        (pool, start..start.saturating_add(pool.replicas()))
    })
}

/// The lines for pools, Services, disks and properties.
pub(super) fn render(
    pools: &[FormerPool<'_>],
    storage: &PodDisks<'_>,
    client_ports: &[u16],
) -> Result<String, InjectionRefusal> {
    let entries = node_ids(pools).map(|(pool, ids)| PoolEntry {
        service: Some(services::headless_name(pool)),
        ordinals_start: ordinals_start(pool),
        first_node_id: (ids.start - ordinals_start(pool)).into(),
        ..PoolEntry::new(pool.name(), pool.roles, pool.replicas())
    });
    let mut text = cluster::render_pools(entries);

    if let Some(domain) = cluster_domain(pools)? {
        yaml::write_entry(&mut text, 0, "clusterDomain", &json!(domain));
    }
    if let Some(name) = client_ports.first().and_then(|port| services::bootstrap_name(pools, *port)) {
        yaml::write_entry(&mut text, 0, "bootstrapService", &json!(name));
    }
    yaml::write_entry(&mut text, 0, "storage", &json!({"logDirs": storage.log_dirs}));
    if let Some(dir) = &storage.metadata_log_dir {
        yaml::write_entry(&mut text, 2, "metadataLogDir", &json!(dir));
    }

    Ok(text + &cluster::render_property_groups(&properties(pools)?))
}

/// What follows `.svc.` in the nodes' former addresses, unless that is the default.
fn cluster_domain<'p>(pools: &'p [FormerPool<'_>]) -> Result<Option<&'p str>, InjectionRefusal> {
    let domains_in = |lists: Vec<&'p str>| {
        let domains = lists.into_iter().flat_map(|list| list.split(',')).filter_map(|address| {
            let (host, rest) = address.split_once(".svc.")?;
            Some(rest.split(':').next()?.trim_end_matches('.'))
                .filter(|domain| host.contains('.') && is_dns_name(domain))
        });
        BTreeSet::from_iter(domains)
    };
    let keys = ["controller.quorum.voters", "controller.quorum.bootstrap.servers", "advertised.listeners"];
    let of_keys = keys.map(|key| {
        Vec::from_iter(pools.iter().flat_map(|pool| pool.config.values(key)).filter_map(NamedValue::public_value))
    });
    // A script may compose the addresses from its own variables.
    let scripts = pools.iter().flat_map(|pool| pool.config.init_scripts.iter().chain([&pool.config.scripts]));
    let commands = scripts.flat_map(|scripts| &scripts.commands).filter(|command| !command.is_secret);
    let words = Vec::from_iter(commands.flat_map(|command| &command.words).map(String::as_str));
    let domains =
        of_keys.into_iter().chain([words]).map(domains_in).find(|domains| !domains.is_empty()).unwrap_or_default();
    if domains.len() > 1 {
        let domains = Vec::from_iter(domains).join(" and ");
        let message = format!(
            "the nodes' addresses end in {domains}; use the domain of your Kubernetes cluster in all addresses"
        );
        return Err(InjectionRefusal::new(Reason::ManifestInvalid, message));
    }
    Ok(domains.into_iter().find(|domain| *domain != cluster::default_cluster_domain()))
}

fn ordinals_start(pool: &FormerPool<'_>) -> u32 {
    pool.number("/ordinals/start").unwrap_or_default()
}

/// The properties of files and scripts by role. The properties in variables stay there.
fn properties<'p>(pools: &'p [FormerPool<'_>]) -> Result<PropertyGroups<'p>, InjectionRefusal> {
    let mut groups = BTreeMap::new();
    for pool in pools {
        let group = if pools.len() == 1 { "all" } else { pool.roles.short_name() };
        let lines = stateful_set::carried_properties(pool, false);
        if *groups.entry(group).or_insert_with(|| lines.clone()) != lines {
            let message = format!(
                "StatefulSet {}: its files or scripts set different properties from another StatefulSet with the same \
                 roles; move the differences into variables",
                pool.name()
            );
            return Err(InjectionRefusal::new(Reason::PropertiesInvalid, message));
        }
    }
    // Under one role, such a key would get the warning that the other roles lack it, even if their variables have it.
    for key in SHARED_WITH_CONTROLLERS {
        let values = BTreeSet::from_iter(pools.iter().map(|pool| pool.properties.get(key)?.public_value()));
        if values.len() == 1
            && let Some(value) = Vec::from_iter(groups.values_mut().filter_map(|lines| lines.remove(key))).pop()
        {
            groups.entry("all").or_default().insert(key, value);
        }
    }
    groups.retain(|_, lines| !lines.is_empty());
    Ok(groups)
}
