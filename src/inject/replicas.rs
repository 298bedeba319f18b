//! The number and the ordinals of the nodes in a StatefulSet's manifest.

use serde::Deserialize;
use serde_json::Value;

use crate::base::Reason;
use crate::cluster::{Cluster, Pool, QuorumVoters};
use crate::kubernetes::{STOPPED_REPLICAS_ANNOTATION, annotation};
use crate::manifest::InjectionRefusal;
use crate::workloads::ClaimRetention;

/// The nodes of an object in a review that run, or are stopped and keep their disks. A `Scale` omits the number 0, and has
/// no annotations.
pub(crate) fn node_count(set: &Value) -> u32 {
    match set.pointer("/spec/replicas").and_then(|replicas| u32::deserialize(replicas).ok()) {
        None | Some(0) if claim_retention(set) == ClaimRetention::Delete => 0,
        None | Some(0) => annotation(set, STOPPED_REPLICAS_ANNOTATION).and_then(|text| text.parse().ok()).unwrap_or(0),
        Some(replicas) => replicas,
    }
}

/// [`crate::workloads::StatefulSet::claim_retention`] of an object in a review.
pub(crate) fn claim_retention(set: &Value) -> ClaimRetention {
    let policy = set.pointer("/spec/persistentVolumeClaimRetentionPolicy/whenScaled");
    policy.and_then(|policy| ClaimRetention::deserialize(policy).ok()).unwrap_or_default()
}

/// A warning if the ordinals of a StatefulSet start elsewhere than those of its pool. It is refused if `init` would
/// refuse all its pods: the controllers of a static quorum have to be among the voters.
pub(crate) fn ordinals_warning(
    set: &Value,
    replicas: u64,
    pool: &Pool,
    cluster: &Cluster,
) -> Result<Option<String>, InjectionRefusal> {
    let found = first_ordinal(set);
    let wanted = u64::from(pool.ordinals().start);
    if found == wanted {
        return Ok(None);
    }
    let message = format!(
        "the ordinals of StatefulSet {} start at {found} (spec.ordinals.start), but the ordinals of its pool in the \
         settings start at {wanted} (ordinalsStart)",
        pool.stateful_set
    );
    let has_no_pod_of_pool = found >= u64::from(pool.ordinals().end) || found.saturating_add(replicas) <= wanted;
    if replicas > 0 && has_no_pod_of_pool && pool.roles.is_controller() && cluster.quorum == QuorumVoters::Static {
        return Err(InjectionRefusal::new(Reason::OrdinalsMismatch, format!("{message}, so no pod would be a voter")));
    }
    Ok(Some(message))
}

pub(crate) fn first_ordinal(set: &Value) -> u64 {
    set.pointer("/spec/ordinals/start").and_then(Value::as_u64).unwrap_or(0)
}
