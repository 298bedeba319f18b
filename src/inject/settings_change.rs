//! The checks of a change from one version of the settings to the next.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::Value;

use crate::base::Reason;
use crate::base::reporting::quoted;
use crate::cluster::{Cluster, ClusterIdentity, Pool, QuorumVoters};
use crate::inject::refusal::InjectionRefusal;
use crate::inject::stored_settings::parse_settings;
use crate::kafka::ClusterId;
use crate::kubernetes::{ACCEPT_ANNOTATION, REVISION_ANNOTATION, annotation, annotation_lists, object_name};

/// Checks settings. Values that are already stored on the disks cannot change from those `before`, if there are any.
pub fn check_settings(config_map: &Value, before: &Value) -> Result<(), InjectionRefusal> {
    let now = parse_settings(config_map)?;
    let Ok(before) = parse_settings(before) else { return Ok(()) };
    match (&before.cluster_id, &now.cluster_id) {
        (Some(old), Some(new)) if old != new => return Err(id_refusal(old, &new.to_string())),
        (None, None) if before.name != now.name => {
            let message =
                format!("name would change from {} to {}, and so would the cluster id", before.name, now.name);
            return Err(InjectionRefusal::new(Reason::ClusterIdChanged, message));
        }
        _ => {}
    }
    let first_node_id = |pool: &Pool| pool.nodes().next().map_or_else(String::new, |(_, id)| id.to_string());
    for pool in &before.pools {
        let set = &pool.stateful_set;
        let Some(changed) = now.pools.iter().find(|changed| changed.stateful_set == *set) else { continue };
        let first = first_node_id(pool);
        let changed = first_node_id(changed);
        if first != changed {
            let change = format!("pool {set}: the first node id would change from {first} to {changed}");
            return Err(InjectionRefusal::new(
                Reason::NodeIdsChanged,
                format!("{change}; node ids are written on the disks"),
            ));
        }
    }
    if annotation(config_map, REVISION_ANNOTATION).is_some() {
        check_pools_of_chart(&now, &before)?;
    }
    let reason = Reason::QuorumTypeChanged;
    let is_accepted = annotation_lists(config_map, ACCEPT_ANNOTATION, reason.name());
    if before.quorum == QuorumVoters::Static && now.quorum != QuorumVoters::Static && !is_accepted {
        let message = format!(
            "quorum.type would change, and the controllers of a static quorum would lose their votes at their next \
             restart. If the cluster has run, first run kubectl kraftlet upgrade --dynamic-quorum. Then set the \
             annotation {ACCEPT_ANNOTATION}: {reason} on the ConfigMap"
        );
        return Err(InjectionRefusal::new(reason, message));
    }
    check_voters(&now, &before)
}

/// The chart changes settings and StatefulSets in one commit, so no drain can take place between the two.
fn check_pools_of_chart(now: &Cluster, before: &Cluster) -> Result<(), InjectionRefusal> {
    let mut leaving = BTreeMap::new();
    for pool in &before.pools {
        let set = &pool.stateful_set;
        match now.pools.iter().find(|changed| changed.stateful_set == *set) {
            Some(changed) if pool.roles.is_broker() && !changed.roles.is_broker() => {
                let message = format!(
                    "pool {set} would lose the role broker before its replicas are moved; add new pools, and then remove this one"
                );
                return Err(InjectionRefusal::new(Reason::NodeNotDrained, message));
            }
            Some(_) => {}
            None => leaving.extend(pool.nodes().map(|(_, id)| (id, set))),
        }
    }
    let mut nodes = now.pools.iter().flat_map(Pool::nodes);
    let Some((pod, id, set)) = nodes.find_map(|(pod, id)| Some((pod, id, *leaving.get(&id)?))) else { return Ok(()) };
    let message = format!("{pod} would get the node id {id}, which a pod of pool {set} still uses; want other nodeIds");
    Err(InjectionRefusal::new(Reason::NodeIdsChanged, message))
}

/// Checks settings that gain or lose their `clusterId`, against the record of the cluster.
pub fn check_recorded_id(
    now: &Cluster,
    before: &Cluster,
    recorded: Option<&ClusterIdentity>,
) -> Result<(), InjectionRefusal> {
    let formed_id = recorded.filter(|identity| identity.formed).map(|identity| &identity.cluster_id);
    match (&before.cluster_id, &now.cluster_id, formed_id) {
        (Some(old), None, _) if formed_id != Some(old) => Err(id_refusal(old, "a generated one")),
        (None, Some(new), Some(old)) if old != new => Err(id_refusal(old, &new.to_string())),
        (None, Some(_), Some(_)) if !now.formed => {
            let message = "the cluster has formed, and settings with a clusterId must say so; want formed: true";
            Err(InjectionRefusal::new(Reason::ClusterNotMarkedFormed, message))
        }
        _ => Ok(()),
    }
}

fn id_refusal(old: &ClusterId, new: &str) -> InjectionRefusal {
    let message =
        format!("clusterId would change from {old} to {new}; it is written on every disk and can never change");
    InjectionRefusal::new(Reason::ClusterIdChanged, message)
}

/// Refuses a pod template with a revision that the stored ConfigMap does not list. Helm and kubectl continue after a
/// refused ConfigMap. The pods would then restart with the old settings, and not again for the new ones.
pub fn check_revision(revision: &str, config_map: &Value) -> Result<(), InjectionRefusal> {
    if config_map.is_null() || annotation_lists(config_map, REVISION_ANNOTATION, revision) {
        return Ok(());
    }
    let message = format!(
        "the pod template is for revision {} of the settings, which ConfigMap {} does not have; it must be applied \
         first, and may have been refused",
        quoted(revision),
        object_name(config_map)
    );
    Err(InjectionRefusal::new(Reason::SettingsMissing, message))
}

/// Refuses to change several voters of a static quorum at once. For example, if two join a single voter, they are a
/// majority: they could elect a leader with an empty log, and all records of the cluster would be lost.
///
/// The voters of a dynamic quorum follow the settings one by one. But new nodes find it only through the controllers
/// in the settings (`controller.quorum.bootstrap.servers`), and `replicas: 1` is rather a mistake. So half of them must
/// remain.
///
/// `formed: false` is no exception, because nothing reminds users to change it once the cluster runs.
pub fn check_voters(now: &Cluster, before: &Cluster) -> Result<(), InjectionRefusal> {
    let old = controller_ordinals(before);
    let new = controller_ordinals(now);
    let count = |pools: &BTreeMap<&str, Range<u32>>| pools.values().map(ExactSizeIterator::len).sum::<usize>();
    let in_both = old.iter().filter_map(|(set, one)| {
        let other = new.get(set)?;
        Some((one.start.max(other.start)..one.end.min(other.end)).len())
    });
    let kept = in_both.sum::<usize>();
    let old = count(&old);
    let changed = old + count(&new) - 2 * kept;
    let is_static = [now, before].iter().all(|cluster| cluster.quorum == QuorumVoters::Static);
    let message = if is_static && changed > 1 {
        let risk = "committed records could be lost";
        format!("{changed} controllers would be added or removed at once, and {risk}; want one at a time")
    } else if !is_static && 2 * kept < old {
        format!("only {kept} of {old} controllers would remain; want at least half of them in each step")
    } else {
        return Ok(());
    };
    let message = format!("{message}. If the cluster has never run, delete the ConfigMap and create it again");
    Err(InjectionRefusal::new(Reason::VotersChanged, message))
}

/// The ordinals of the controllers in each StatefulSet. There may be ten thousand, so their names are not compared.
fn controller_ordinals(cluster: &Cluster) -> BTreeMap<&str, Range<u32>> {
    let pools = cluster.pools.iter().filter(|pool| pool.roles.is_controller());
    pools.map(|pool| (pool.stateful_set.as_str(), pool.ordinals())).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::base::HasReason;

    const ID: &str = "Xk3vXo2uTwq9ZQbn0eM1Jw";

    fn config_map(more: &str) -> Value {
        let settings = format!(
            "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nkafkaVersion: 4.4.0\n\
             pools: [{{statefulSet: events, roles: [broker, controller], replicas: 3}}]\n{more}"
        );
        json!({"data": {"cluster.yaml": settings}})
    }

    #[test]
    fn name_of_a_cluster_without_an_id_cannot_change() {
        let refusal = check_settings(&config_map("name: b"), &config_map("name: a")).unwrap_err();
        assert_eq!(refusal.reason(), Reason::ClusterIdChanged);
    }

    #[test]
    fn pool_of_the_chart_keeps_its_brokers_until_the_drain() {
        let of_chart = |pools: &str| {
            let settings = format!(
                "apiVersion: kraftlet.dev/v1\nkind: KafkaCluster\nname: events\nkafkaVersion: 4.4.0\n\
                 quorum: {{type: dynamic}}\npools: [{pools}]"
            );
            json!({"metadata": {"annotations": {REVISION_ANNOTATION: "1a"}}, "data": {"cluster.yaml": settings}})
        };
        let pool = |name: &str, roles: &str, first: u32| {
            format!("{{statefulSet: {name}, roles: [{roles}], replicas: 3, nodeIds: {{first: {first}}}}},")
        };
        let combined = pool("a", "broker, controller", 0);
        let before = of_chart(&(combined.clone() + &pool("b", "broker", 1000)));
        for (pools, want) in [
            (pool("a", "controller", 0) + &pool("b", "broker", 1000), Some(Reason::NodeNotDrained)),
            (combined.clone() + &pool("c", "broker", 1002), Some(Reason::NodeIdsChanged)),
            (combined.clone() + &pool("c", "broker", 2000), None),
            (combined.clone(), None),
        ] {
            let mut now = of_chart(&pools);
            assert_eq!(check_settings(&now, &before).err().map(|refusal| refusal.reason()), want, "{pools}");
            now["metadata"].take();
            assert!(check_settings(&now, &before).is_ok(), "{pools}");
        }
    }

    #[test]
    fn id_moves_between_settings_and_state_only_unchanged() {
        let own = format!("clusterId: {ID}\nformed: true");
        let formed = ClusterIdentity::of_formed_cluster(ID.parse().unwrap());
        let new = ClusterIdentity::of_new_cluster("other".parse().unwrap(), BTreeMap::new());
        for (before, now, recorded, want) in [
            ("", own.as_str(), Some(&formed), None),
            ("", &own, Some(&new), None),
            ("", &own, None, None),
            ("", "clusterId: other\nformed: true", Some(&formed), Some(Reason::ClusterIdChanged)),
            ("", &format!("clusterId: {ID}"), Some(&formed), Some(Reason::ClusterNotMarkedFormed)),
            (&own, "", Some(&formed), None),
            (&own, "", Some(&new), Some(Reason::ClusterIdChanged)),
            (&own, "", None, Some(Reason::ClusterIdChanged)),
        ] {
            let cluster = |more: &str| parse_settings(&config_map(&format!("name: events\n{more}"))).unwrap();
            let refusal = check_recorded_id(&cluster(now), &cluster(before), recorded).err();
            assert_eq!(refusal.map(|refusal| refusal.reason()), want, "{before:?} {now:?} {recorded:?}");
        }
    }

    #[test]
    fn template_needs_a_revision_of_the_stored_settings() {
        let stored = json!({"metadata": {"name": "events", "annotations": {REVISION_ANNOTATION: "1a,2b"}}});
        assert_eq!(["1a", "2b", "3c"].map(|revision| check_revision(revision, &stored).is_ok()), [true, true, false]);
    }
}
