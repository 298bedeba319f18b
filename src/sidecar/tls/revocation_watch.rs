//! Tells a renewal loop that its leaf is revoked. Other nodes refuse that leaf, so the quorum may depend on a new one.
//!
//! This file does I/O.

use std::future::pending;

use tokio::sync::watch;

use crate::agent::NodeState;
use crate::certificates::LeafIdentity;
use crate::pki::Fingerprint;

pub(crate) struct RevocationWatch {
    revoked_leaves: watch::Receiver<Vec<Fingerprint>>,
    reported: Option<Fingerprint>,
}

impl RevocationWatch {
    pub(crate) fn new(state: &NodeState) -> Self {
        Self { revoked_leaves: state.revoked_leaves.subscribe(), reported: None }
    }

    /// Returns only once for a leaf: a Secret gives the same one again, and a failed renewal has its own retries.
    pub(crate) async fn wait_until_revoked(&mut self, installed: Option<LeafIdentity>) {
        if let Some(leaf) = installed.map(|leaf| leaf.fingerprint).filter(|leaf| self.reported != Some(*leaf)) {
            let is_revoked = self.revoked_leaves.wait_for(|leaves| leaves.contains(&leaf)).await.is_ok();
            if is_revoked {
                self.reported = Some(leaf);
                return;
            }
        }
        pending::<()>().await;
    }
}
