//! Changes of the identity of the cluster, of its pools, and of its voters.

use std::collections::BTreeMap;

use crate::base::{Finding, Reason};
use crate::cluster::change::update::{SettingsUpdate, needs_care};
use crate::cluster::model::{Cluster, QuorumVoters};
use crate::cluster::pool::Pool;
use crate::kafka::ClusterId;

pub(super) fn cluster_id(update: SettingsUpdate<'_>) -> Vec<Finding> {
    match (&update.before.cluster_id, &update.now.cluster_id) {
        (Some(old), Some(new)) if old != new => vec![id_refusal(old, &new.to_string())],
        _ => Vec::new(),
    }
}

pub fn id_refusal(old: &ClusterId, new: &str) -> Finding {
    let message =
        format!("clusterId would change from {old} to {new}; it is written on every disk and can never change");
    Finding::refusal(Reason::ClusterIdChanged, message)
}

pub(super) fn name(SettingsUpdate { before, now, .. }: SettingsUpdate<'_>) -> Vec<Finding> {
    if before.name == now.name {
        return Vec::new();
    }
    let change = format!("name would change from {} to {}", before.name, now.name);
    if before.cluster_id.is_none() && now.cluster_id.is_none() {
        return vec![Finding::refusal(
            Reason::ClusterIdChanged,
            format!("{change}, which would also change the cluster id"),
        )];
    }
    let message =
        format!("{change}, but kraftlet finds the cluster's pods, CA and stored state by this name. Keep the old name");
    vec![Finding::refusal(Reason::ChangeNeedsStages, message)]
}

pub(super) fn node_ids(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let refusal = update.kept_nodes().find(|(old, new)| old.node_id != new.node_id).map(|(old, new)| {
        let key = if old.pod == new.pod { "nodeIds" } else { "ordinalsStart" };
        let message = format!(
            "pools[].{key}: the first node id of pool {} would change from {} to {}; node ids are written on the disks",
            old.pool.stateful_set, old.node_id, new.node_id
        );
        Finding::refusal(Reason::NodeIdsChanged, message)
    });
    Vec::from_iter(refusal)
}

/// The chart creates the new StatefulSet while the old one still drains.
pub(super) fn reused_ids(update: SettingsUpdate<'_>) -> Vec<Finding> {
    if !update.is_of_chart {
        return Vec::new();
    }
    let mut in_use = BTreeMap::new();
    for pool in &update.before.pools {
        in_use.extend(pool.nodes().map(|(_, id)| (id, &pool.stateful_set)));
    }
    let refusal = update.now.pools.iter().flat_map(Pool::nodes).find_map(|(pod, id)| {
        let set = in_use.get(&id).filter(|set| **set != pod.stateful_set())?;
        let message = format!(
            "pools: {pod} would get the node id {id}, which a pod of pool {set} still uses: choose different nodeIds"
        );
        Some(Finding::refusal(Reason::NodeIdsChanged, message))
    });
    Vec::from_iter(refusal)
}

/// The chart changes settings and StatefulSets in one commit, so no drain can take place between the two.
pub(super) fn roles(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (pool, _) in update.kept_pools().filter(|(old, new)| old.roles.is_broker() && !new.roles.is_broker()) {
        let change = format!("pools[].roles: pool {} would lose the broker role", pool.stateful_set);
        if update.is_of_chart {
            let message = format!("{change} before its replicas are moved; add new pools, and then remove this one");
            findings.push(Finding::refusal(Reason::NodeNotDrained, message));
        } else {
            findings.push(needs_care(&format!("{change} at its next restart; wait until its replicas are moved")));
        }
    }
    findings
}

pub(super) fn service(update: SettingsUpdate<'_>) -> Vec<Finding> {
    let refusal = update.kept_pools().find(|(old, new)| old.service != new.service).map(|(old, new)| {
        let message = format!(
            "service: pool {} would change from {} to {}, but a StatefulSet cannot change its serviceName. Add a pool \
             with its own pools[].service, and then remove this one",
            old.stateful_set, old.service, new.service
        );
        Finding::refusal(Reason::ChangeNeedsStages, message)
    });
    Vec::from_iter(refusal)
}

pub(super) fn quorum_type(update: SettingsUpdate<'_>) -> Vec<Finding> {
    match (&update.before.quorum, &update.now.quorum) {
        (QuorumVoters::Static, QuorumVoters::Dynamic(_)) => {
            let message = "quorum.type would change, and the controllers of a static quorum would lose their votes at \
                           their next restart. If the cluster has run, first run kubectl kraftlet upgrade \
                           --dynamic-quorum";
            vec![Finding::refusal(Reason::QuorumTypeChanged, message)]
        }
        // This is also the repair of settings that were changed before the quorum.
        (QuorumVoters::Dynamic(_), QuorumVoters::Static) => vec![needs_care(
            "quorum.type: a dynamic quorum never becomes static again; keep the type dynamic unless the quorum is \
             still static",
        )],
        (QuorumVoters::Static, QuorumVoters::Static) | (QuorumVoters::Dynamic(_), QuorumVoters::Dynamic(_)) => {
            Vec::new()
        }
    }
}

pub(super) fn voters(update: SettingsUpdate<'_>) -> Vec<Finding> {
    Vec::from_iter(check_voters(update.now, update.before).err())
}

/// Refuses to change several voters of a static quorum at once. For example, if two join a single voter, they are a
/// majority: they could elect a leader with an empty log, and all records of the cluster would be lost.
///
/// The voters of a dynamic quorum follow the settings one by one. But new nodes find it only through the controllers
/// in the settings (`controller.quorum.bootstrap.servers`), and `replicas: 1` is rather a mistake. So half of them must
/// remain.
///
/// `formed: false` is no exception, because it stays in the settings of a cluster that the webhook records as formed.
pub fn check_voters(now: &Cluster, before: &Cluster) -> Result<(), Finding> {
    let old = common_controllers(before, before);
    let new = common_controllers(now, now);
    let kept = common_controllers(before, now);
    let changed = old + new - 2 * kept;
    let is_static = [now, before].iter().all(|cluster| cluster.quorum == QuorumVoters::Static);
    let problem = if is_static && changed > 1 {
        let next = if new > kept { old + 1 } else { old - 1 };
        format!(
            "{changed} controllers would be added or removed at once, and committed records could be lost: change one \
             at a time, so scale to {next} first"
        )
    } else if !is_static && 2 * kept < old {
        let step =
            if new > kept { "add the new controllers".to_owned() } else { format!("scale to {}", old.div_ceil(2)) };
        format!(
            "only {kept} of {old} controllers would remain: keep at least half of them in each step, so {step} first"
        )
    } else {
        return Ok(());
    };
    let anew = match before.cluster_id {
        Some(_) => "delete the ConfigMap and create it again".to_owned(),
        None => before.reinstallation_advice(),
    };
    let message = format!("pools[].replicas: {problem}. If the cluster has never run, {anew}");
    Err(Finding::refusal(Reason::VotersChanged, message))
}

/// How many pods are controllers in both settings. There may be ten thousand, so their names are not compared.
fn common_controllers(one: &Cluster, other: &Cluster) -> usize {
    let counts = one.pools.iter().filter(|pool| pool.roles.is_controller()).filter_map(|pool| {
        let own = pool.ordinals();
        let others = other.pool(&pool.stateful_set).filter(|pool| pool.roles.is_controller())?.ordinals();
        Some((own.start.max(others.start)..own.end.min(others.end)).len())
    });
    counts.sum()
}
