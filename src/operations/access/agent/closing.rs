//! Closes the resources whose last ACL is withdrawn, and opens them again.
//!
//! This file does I/O.

use std::collections::BTreeSet;
use std::time::SystemTime;

use crate::agent::{SidecarContext, peer_snapshots};
use crate::cluster::{Approvals, is_open_without_acls};
use crate::kafka::{Acl, AclPermission, ConnectionError, KafkaConnection};
use crate::operations::access::closed_resources::{ClosedResource, ClosedResources, Opening, record_acl};
use crate::operations::access::rights_plan::RightsPlan;

/// What the nodes do with a request for a resource without ACLs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DefaultAccess {
    Denied,
    /// Also if an agent of 0.10.0 does not report it.
    Allowed,
    /// Some agent does not respond.
    Unknown,
}

/// Whether this node denies such a request, both now and after its next restart.
pub(super) fn denies_by_default(context: &SidecarContext) -> bool {
    let wanted = context.state.properties.borrow();
    context.inputs.as_ref().zip(wanted.as_ref()).is_some_and(|(inputs, wanted)| {
        let files = [&inputs.server_properties, &wanted.properties];
        files.iter().all(|properties| !is_open_without_acls(&inputs.cluster, &properties.lines))
    })
}

/// Brokers and controllers both authorize requests, and a variable can give each pool another value.
pub(super) async fn default_access(context: &SidecarContext) -> DefaultAccess {
    let nodes = context.controllers().nodes.iter().map(|node| node.node_id).collect();
    let reports =
        peer_snapshots(context, &nodes, |_, snapshot| Some(snapshot?.rights.as_ref()?.denies_by_default)).await;
    if !denies_by_default(context) || reports.contains(&Some(false)) {
        DefaultAccess::Allowed
    } else if reports.contains(&None) {
        DefaultAccess::Unknown
    } else {
        DefaultAccess::Denied
    }
}

/// To be called before the withdrawals of the plan. [`review`] reopens a resource that has other ACLs.
pub(super) async fn close(connection: &mut KafkaConnection, plan: &RightsPlan<'_>) -> Result<(), ConnectionError> {
    let withdrawn = plan.withdrawals.iter().flat_map(|withdrawal| &withdrawal.acls);
    let resources = BTreeSet::from_iter(withdrawn.filter_map(|acl| ClosedResource::new(acl.resource)));
    connection.create_acls(&Vec::from_iter(resources.iter().flat_map(ClosedResource::acls))).await
}

/// Deletes the closing ACLs that are not needed or have an approval. Returns a message for each one that is held.
pub(super) async fn review(
    context: &SidecarContext,
    connection: &mut KafkaConnection,
    closed: &ClosedResources,
) -> Result<Vec<String>, ConnectionError> {
    if closed.resources.is_empty() {
        return Ok(Vec::new());
    }
    let access = default_access(context).await;
    let mut needed = if access == DefaultAccess::Denied { Vec::new() } else { Vec::from_iter(&closed.resources) };
    for permission in [AclPermission::Allow, AclPermission::Deny] {
        connection.read_acls(None, permission, |acl| needed.retain(|resource| !resource.is_covered_by(acl))).await?;
    }

    let entries = context.state.approvals.borrow().clone();
    let mut messages = Vec::new();
    let mut obsolete = Vec::<Acl<'_>>::new();
    for resource in &closed.resources {
        if needed.binary_search(&resource).is_ok() {
            match closed.opening(resource, Approvals { entries: &entries, now: SystemTime::now() }) {
                Opening::Approved(uses) => {
                    connection.create_acls(&Vec::from_iter(uses.iter().map(|used| record_acl(used)))).await?;
                }
                Opening::Held(message) => {
                    messages.extend((access == DefaultAccess::Allowed).then_some(message));
                    continue;
                }
            }
        }
        obsolete.extend(resource.acls().rev());
    }
    connection.delete_acls(&obsolete).await?;
    Ok(messages)
}
