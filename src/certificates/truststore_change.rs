//! What a CA rotation and its orders want changed in the truststore. These values are part of the state of the renewal.

use std::collections::BTreeSet;

use crate::pki::{Certificate, Fingerprint};

pub type AnchorFingerprints = BTreeSet<Fingerprint>;

/// The truststore that the last plan of the CA rotation wants. It stays after its installation, until the next plan.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum PlannedTruststore {
    #[default]
    Unchanged,
    /// All its trust anchors; at least one.
    Anchors(Vec<Certificate>),
}

/// The state of the order `forget-old-trust`. It ends the wait for clients, and never the wait for peers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum RemovalOrderState {
    #[default]
    None,
    /// The source was not read since.
    Given,
    /// The CAs of the order that are still installed; at least one.
    Running(AnchorFingerprints),
}

/// The `installed` trust anchors that the source no longer names.
pub fn old_cas(installed: &[Certificate], source: &[Certificate]) -> AnchorFingerprints {
    installed.iter().filter(|one| !source.contains(one)).map(Certificate::fingerprint).collect()
}

impl RemovalOrderState {
    /// The state after these [`old_cas`] were found. An order covers those that are found first. It does not apply to CAs
    /// that are replaced later, which clients may still use.
    pub fn narrowed(&self, old_cas: &AnchorFingerprints) -> Self {
        let remaining = match self {
            Self::None => return Self::None,
            Self::Given => old_cas.clone(),
            Self::Running(ordered) => ordered & old_cas,
        };
        if remaining.is_empty() { Self::None } else { Self::Running(remaining) }
    }

    /// The CAs that need not stay for clients.
    pub fn forgotten_anchors(&self) -> AnchorFingerprints {
        match self {
            Self::None | Self::Given => AnchorFingerprints::new(),
            Self::Running(ordered) => ordered.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;
    use crate::pki::testing::root;

    #[test]
    fn order_to_forget_a_ca_does_not_apply_to_the_next_one() {
        let order = RefCell::new(RemovalOrderState::None);
        let [a, b, c] = ["a", "b", "c"].map(|name| root(name).certificate);
        let removed = |source: &Certificate, anchors: &[&Certificate]| {
            let installed = Vec::from_iter(anchors.iter().copied().cloned());
            order.replace_with(|order| order.narrowed(&old_cas(&installed, std::slice::from_ref(source))));
            order.borrow().forgotten_anchors()
        };
        assert_eq!(removed(&b, &[&a, &b]), AnchorFingerprints::new());
        order.replace(RemovalOrderState::Given);
        assert_eq!(removed(&b, &[&a, &b]), [a.fingerprint()].into());
        // The source changes its CA again before the first one is removed.
        assert_eq!(removed(&c, &[&a, &b, &c]), [a.fingerprint()].into());
        assert_eq!(removed(&c, &[&b, &c]), AnchorFingerprints::new());
        assert_eq!(*order.borrow(), RemovalOrderState::None);
    }
}
