//! Lets a new `Create` ACL wait for the declared topics that it covers. Otherwise a producer that is already retrying could
//! create one first, with the brokers' defaults.
//!
//! This file does I/O.

use std::collections::BTreeSet;

use crate::agent::{SidecarContext, peer_snapshots};
use crate::health::Snapshot;
use crate::kafka::{Acl, AclOperation, AclResourceType, ConfigResource, KafkaConnection};
use crate::operations::access::rights_plan::RightsPlan;
use crate::operations::declarations::handled_topics;

/// Takes the ACLs that must wait out of the plan. Returns true if nothing else is left to do.
///
/// The brokers' agents are queried only then, so that one that does not respond delays no other change.
pub(super) async fn must_wait(
    context: &SidecarContext,
    controller: &mut KafkaConnection,
    plan: &mut RightsPlan<'_>,
) -> bool {
    let withheld = withhold(context, controller, &mut plan.new_acls).await;
    let has_other_steps = !plan.new_records.is_empty() || !plan.new_acls.is_empty() || !plan.withdrawals.is_empty();
    if withheld.is_empty() || has_other_steps {
        return false;
    }
    plan.new_acls = withheld;
    !are_topics_handled(context).await
}

/// A topic that cannot be read counts as missing.
async fn withhold<'a>(
    context: &SidecarContext,
    controller: &mut KafkaConnection,
    new_acls: &mut Vec<Acl<'a>>,
) -> Vec<Acl<'a>> {
    let Some(topics) = context.state.topics.borrow().clone() else { return Vec::new() };
    let mut missing = BTreeSet::from_iter(topics.valid().map(|entry| entry.name.as_str()));
    if !new_acls.iter().any(|acl| may_create(*acl, &missing)) {
        return Vec::new();
    }

    let resources = Vec::from_iter(missing.iter().map(|name| ConfigResource::Topic(name)));
    let existing = controller.read_own_configs(&resources, &["cleanup.policy"]).await.unwrap_or_default();
    missing.retain(|name| !existing.contains_key(*name));
    new_acls.extract_if(.., |acl| may_create(*acl, &missing)).collect()
}

/// Whether a broker's agent has tried to create the topics of these settings. Kafka has then rejected the missing ones.
async fn are_topics_handled(context: &SidecarContext) -> bool {
    let revision = context.state.topics.borrow().as_ref().map(|topics| topics.revision);
    let brokers = context.controllers().node_config.brokers.clone();
    let mut reports =
        peer_snapshots(context, &brokers, |_, snapshot: Option<&Snapshot>| handled_topics(snapshot?)).await;
    reports.push(handled_topics(&context.publisher.latest()));
    revision.is_some() && reports.contains(&revision)
}

fn may_create(acl: Acl<'_>, topics: &BTreeSet<&str>) -> bool {
    let name = acl.resource.name;
    let has_topic = if acl.resource.is_prefix {
        topics.iter().any(|topic| topic.starts_with(name))
    } else {
        topics.contains(name) || (name == "*" && !topics.is_empty())
    };
    acl.operation == AclOperation::CREATE && acl.resource.kind == AclResourceType::TOPIC && has_topic
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::AclResource;

    #[test]
    fn only_a_create_acl_for_a_missing_topic_waits() {
        for (operation, name, is_prefix, want) in [
            (AclOperation::CREATE, "shop.carts", false, true),
            (AclOperation::CREATE, "shop.", true, true),
            (AclOperation::CREATE, "*", false, true),
            (AclOperation::CREATE, "shop.", false, false),
            (AclOperation::CREATE, "web.", true, false),
            (AclOperation::WRITE, "shop.carts", false, false),
        ] {
            let resource = AclResource { kind: AclResourceType::TOPIC, name, is_prefix };
            let acl = Acl { principal: "User:a", resource, operation };
            assert_eq!(may_create(acl, &BTreeSet::from(["shop.carts"])), want, "{acl:?}");
            assert!(!may_create(acl, &BTreeSet::new()));
        }
    }
}
