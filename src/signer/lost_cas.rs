//! The CAs that are published but not in their Secrets, for the metric and for repeated checks.

use std::collections::BTreeMap;

use crate::base::Reason;
use crate::state::CaOwner;

/// Each CA with the reason of its last refusal.
#[derive(Debug, Clone, Default)]
pub struct LostCas(BTreeMap<CaOwner, Reason>);

/// Each is checked twice a minute with a few requests. A CA that does not fit is refused all the same.
const MAX_CLUSTERS: usize = 256;

/// As many as a namespace can have. Its owner can publish any text as trust anchors, and must not fill the table.
const MAX_PER_NAMESPACE: usize = 16;

impl LostCas {
    /// Returns whether the CA or its reason is new in the table.
    pub fn insert(&mut self, owner: &CaOwner, reason: Reason) -> bool {
        if !self.contains(owner) && !self.has_room_for(owner) {
            return false;
        }
        self.0.insert(owner.clone(), reason) != Some(reason)
    }

    pub fn remove(&mut self, owner: &CaOwner) {
        self.0.remove(owner);
    }

    pub fn contains(&self, owner: &CaOwner) -> bool {
        self.0.contains_key(owner)
    }

    pub fn reason(&self, owner: &CaOwner) -> Option<Reason> {
        self.0.get(owner).copied()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&CaOwner, &Reason)> {
        self.0.iter()
    }

    fn has_room_for(&self, owner: &CaOwner) -> bool {
        let CaOwner::Cluster { namespace: wanted, .. } = owner else { return true };
        let is_beside = |other: &&CaOwner| matches!(other, CaOwner::Cluster { namespace, .. } if namespace == wanted);
        self.0.len() < MAX_CLUSTERS && self.0.keys().filter(is_beside).count() < MAX_PER_NAMESPACE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(namespace: usize, cluster: usize) -> CaOwner {
        CaOwner::Cluster { namespace: namespace.to_string(), cluster: cluster.to_string() }
    }

    #[test]
    fn a_loss_is_new_once_for_each_reason() {
        let mut lost = LostCas::default();
        assert!(lost.insert(&cluster(0, 0), Reason::CaLost));
        assert!(!lost.insert(&cluster(0, 0), Reason::CaLost));
        assert!(lost.insert(&cluster(0, 0), Reason::CaOrderMismatch));
    }

    #[test]
    fn the_table_is_bounded_and_has_room_for_the_signer() {
        let mut lost = LostCas::default();
        let of_one_namespace = (0..1000).filter(|number| lost.insert(&cluster(0, *number), Reason::CaLost)).count();
        assert_eq!(of_one_namespace, MAX_PER_NAMESPACE);
        let of_others = (1..1000).filter(|number| lost.insert(&cluster(*number, 0), Reason::CaLost)).count();
        assert_eq!(of_one_namespace + of_others, MAX_CLUSTERS);
        assert!(lost.insert(&CaOwner::Signer, Reason::CaLost));
    }
}
