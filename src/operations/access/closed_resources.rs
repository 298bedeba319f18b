//! The resources that stay closed after their last ACL is withdrawn, until an approval opens them.
//!
//! With `allow.everyone.if.no.acl.found`, Kafka admits every client to a resource without ACLs. Any ACL ends that, whatever
//! its principal (`StandardAuthorizerData.checkSection`). So the agent leaves one for [`NO_CLIENT`]. ACLs on [`RECORDS`]
//! list these resources as `kraftlet:closed:<type>/<pattern>`, and the used approvals as `kraftlet:approval:<id>`.

use std::collections::BTreeSet;

use crate::cluster::{Approvals, HeldChange};
use crate::kafka::{Acl, AclOperation, AclResource, AclResourceType};
use crate::operations::access::right_acls::RECORDS;

/// Such as `topic/orders` or `group/shop-*`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClosedResource {
    /// The principal of its record.
    record: String,
}

/// What Kafka's ACLs show about the closed resources.
#[derive(Debug, Default)]
pub(crate) struct ClosedResources {
    pub resources: BTreeSet<ClosedResource>,
    used_approvals: BTreeSet<String>,
}

/// What becomes of a closed resource that has no other ACL.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Opening {
    /// With the principals of the records for its approvals.
    Approved(Vec<String>),
    /// With the message.
    Held(String),
}

const NO_CLIENT: &str = "kraftlet:closed";
const CLOSED_PREFIX: &str = "kraftlet:closed:";
const APPROVAL_PREFIX: &str = "kraftlet:approval:";

const TYPES: [(AclResourceType, &str); 4] = [
    (AclResourceType::TOPIC, "topic"),
    (AclResourceType::GROUP, "group"),
    (AclResourceType::CLUSTER, "cluster"),
    (AclResourceType::TRANSACTIONAL_ID, "transactionalId"),
];

impl ClosedResource {
    pub(crate) fn new(resource: AclResource<'_>) -> Option<Self> {
        let (_, kind) = TYPES.iter().find(|(kind, _)| *kind == resource.kind)?;
        let star = if resource.is_prefix { "*" } else { "" };
        Some(Self { record: format!("{CLOSED_PREFIX}{kind}/{}{star}", resource.name) })
    }

    /// The record, which is created first and deleted last, and the ACL that closes the resource.
    pub(crate) fn acls(&self) -> impl DoubleEndedIterator<Item = Acl<'_>> {
        let closing =
            self.resource().map(|resource| Acl { principal: NO_CLIENT, resource, operation: AclOperation::DESCRIBE });
        [record_acl(&self.record)].into_iter().chain(closing)
    }

    /// Whether this ACL of a client keeps all of the resource closed too.
    pub(crate) fn is_covered_by(&self, acl: Acl<'_>) -> bool {
        let Some(own) = self.resource().filter(|own| own.kind == acl.resource.kind) else { return false };
        let other = acl.resource;
        let has_names =
            if other.is_prefix { own.name.starts_with(other.name) } else { other == own || other.name == "*" };
        has_names && acl.principal != NO_CLIENT
    }

    fn name(&self) -> &str {
        self.record.trim_prefix(CLOSED_PREFIX)
    }

    fn resource(&self) -> Option<AclResource<'_>> {
        let (kind, pattern) = self.name().split_once('/')?;
        let (kind, _) = TYPES.iter().find(|(_, name)| *name == kind)?;
        let prefix = pattern.strip_suffix('*').filter(|prefix| !prefix.is_empty());
        Some(AclResource { kind: *kind, name: prefix.unwrap_or(pattern), is_prefix: prefix.is_some() })
    }
}

impl ClosedResources {
    pub(crate) fn add(&mut self, acl: Acl<'_>) {
        if acl != record_acl(acl.principal) {
            return;
        }
        if acl.principal.starts_with(CLOSED_PREFIX) {
            self.resources.insert(ClosedResource { record: acl.principal.to_owned() });
        }
        self.used_approvals.extend(acl.principal.strip_prefix(APPROVAL_PREFIX).map(str::to_owned));
    }

    pub(crate) fn opening(&self, resource: &ClosedResource, approvals: Approvals<'_>) -> Opening {
        let (kind, pattern) = resource.name().split_once('/').unwrap_or_default();
        let change = HeldChange::of_last_acl(kind, pattern);
        let is_used = |id: &str| self.used_approvals.contains(id);
        let entries = approvals.of(&change, is_used);
        if !entries.is_empty() {
            return Opening::Approved(entries.iter().map(|entry| format!("{APPROVAL_PREFIX}{}", entry.id())).collect());
        }
        let problem = format!(
            "{} has lost its last ACL, and stays closed: allow.everyone.if.no.acl.found would open it to every \
             client. To keep it closed, add an entry for it to clients.allow",
            change.resource
        );
        Opening::Held(approvals.request(&problem, &change, is_used))
    }
}

pub(crate) fn record_acl(principal: &str) -> Acl<'_> {
    Acl { principal, resource: RECORDS, operation: AclOperation::DESCRIBE }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::cluster::Approval;

    fn topics(pattern: &str) -> AclResource<'_> {
        let prefix = pattern.strip_suffix('*').filter(|prefix| !prefix.is_empty());
        AclResource { kind: AclResourceType::TOPIC, name: prefix.unwrap_or(pattern), is_prefix: prefix.is_some() }
    }

    #[test]
    fn acls_keep_their_format() {
        for pattern in ["pay", "pay*", "*"] {
            let closed = ClosedResource::new(topics(pattern)).unwrap();
            let acls = Vec::from_iter(closed.acls().map(|acl| (acl.principal.to_owned(), acl.resource)));
            let want = [
                (format!("kraftlet:closed:topic/{pattern}"), RECORDS),
                ("kraftlet:closed".to_owned(), topics(pattern)),
            ];
            assert_eq!(acls, want);
        }
    }

    #[test]
    fn only_an_acl_for_all_its_names_covers_a_resource() {
        for (closed, principal, other, want) in [
            ("pay", "User:a", "pay", true),
            ("pay", "User:a", "pa*", true),
            ("pay*", "User:a", "*", true),
            ("pay*", "User:a", "pay", false),
            ("pay*", "User:a", "payments*", false),
            ("pay", NO_CLIENT, "pay", false),
        ] {
            let acl = Acl { principal, resource: topics(other), operation: AclOperation::READ };
            assert_eq!(ClosedResource::new(topics(closed)).unwrap().is_covered_by(acl), want, "{closed} {other}");
        }
    }

    #[test]
    fn approval_opens_a_resource_once() {
        let HeldChange { resource, from, to } =
            HeldChange::of_one_key("acl/topic/pay".to_owned(), "access", "closed", "open");
        let entries = [Approval { resource, from, to, expires: "1970-01-08".to_owned() }];
        let approvals = Approvals { entries: &entries, now: SystemTime::UNIX_EPOCH };
        let closed = ClosedResource::new(topics("pay")).unwrap();

        let mut found = ClosedResources::default();
        let Opening::Approved(records) = found.opening(&closed, approvals) else { panic!("not approved") };
        found.add(record_acl(&records[0]));
        assert!(matches!(found.opening(&closed, approvals), Opening::Held(message) if message.contains("1970-01-09")));
    }
}
