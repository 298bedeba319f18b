//! The ACLs of a right, and the records by which the agents know that they have granted it.
//!
//! Kafka does not know where an ACL is from, and an agent has no other place that outlasts its pod. So each record is an
//! ACL too: one on [`RECORDS`], for a principal that no client has.

use crate::cluster::{ClientRight, RightKind};
use crate::kafka::{Acl, AclOperation, AclResource, AclResourceType};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RecordKind {
    /// The right has an ACL that was made by hand.
    TakenOver,
    Granted,
}

/// The name ends with the version of the records' format.
pub(super) const RECORDS: AclResource<'static> =
    AclResource { kind: AclResourceType::TRANSACTIONAL_ID, name: "kraftlet-rights-v1", is_prefix: false };

/// The type of a record's principal. Its name is the right as JSON.
const RECORD_PREFIX: &str = "kraftlet:";

/// `Resource.CLUSTER_NAME`.
const CLUSTER_NAME: &str = "kafka-cluster";

/// `produce`, `consume`, `groups` and `transactionalIds` have the ACLs that `kafka-acls.sh` creates for `--producer` and `--consumer`.
pub(super) fn acls_of(right: &ClientRight) -> impl Iterator<Item = Acl<'_>> {
    use {AclOperation as Operation, AclResourceType as Type};
    let by_type: &[(Type, &[Operation])] = match right.kind {
        RightKind::Produce => &[(Type::TOPIC, &[Operation::WRITE, Operation::DESCRIBE, Operation::CREATE])],
        RightKind::Write => &[(Type::TOPIC, &[Operation::WRITE, Operation::DESCRIBE])],
        RightKind::DeleteGroup => &[(Type::GROUP, &[Operation::DELETE])],
        RightKind::Consume => &[(Type::TOPIC, &[Operation::READ, Operation::DESCRIBE])],
        RightKind::Group => &[(Type::GROUP, &[Operation::READ])],
        RightKind::TransactionalId => &[(Type::TRANSACTIONAL_ID, &[Operation::WRITE, Operation::DESCRIBE])],
        // These imply Describe and DescribeConfigs (`StandardAuthorizerData.findResult`).
        RightKind::Manage => {
            &[(Type::TOPIC, &[Operation::CREATE, Operation::DELETE, Operation::ALTER, Operation::ALTER_CONFIGS])]
        }
        RightKind::Observe => &[
            (Type::TOPIC, &[Operation::DESCRIBE, Operation::DESCRIBE_CONFIGS]),
            (Type::GROUP, &[Operation::DESCRIBE, Operation::DESCRIBE_CONFIGS]),
            (Type::CLUSTER, &[Operation::DESCRIBE, Operation::DESCRIBE_CONFIGS]),
        ],
    };

    // For Kafka, all resources are the literal name `*`.
    let prefix = right.pattern.strip_suffix('*').filter(|prefix| !prefix.is_empty());
    by_type.iter().flat_map(move |(kind, operations)| {
        let name = if *kind == Type::CLUSTER { CLUSTER_NAME } else { prefix.unwrap_or(&right.pattern) };
        let resource = AclResource { kind: *kind, name, is_prefix: prefix.is_some() };
        operations.iter().map(move |operation| Acl { principal: &right.principal, resource, operation: *operation })
    })
}

/// Whether a DENY leaves nothing of `allowed`. A narrower one is an intended exception, and so is one of Create.
pub(super) fn defeats(denial: Acl<'_>, allowed: Acl<'_>) -> bool {
    let has_principal = denial.principal == allowed.principal || denial.principal == "User:*";
    // Clients describe a topic or a group before they use it.
    let has_operation = [allowed.operation, AclOperation::DESCRIBE, AclOperation::ALL].contains(&denial.operation);
    let has_names = if denial.resource.is_prefix {
        allowed.resource.name.starts_with(denial.resource.name)
    } else {
        denial.resource.name == "*" || denial.resource == allowed.resource
    };
    let is_needed = allowed.operation != AclOperation::CREATE;
    has_principal && has_operation && denial.resource.kind == allowed.resource.kind && has_names && is_needed
}

pub(crate) fn record_principal(right: &ClientRight) -> String {
    format!("{RECORD_PREFIX}{}", right.json())
}

pub(crate) fn record_acl(kind: RecordKind, principal: &str) -> Acl<'_> {
    let operation = match kind {
        RecordKind::Granted => AclOperation::DESCRIBE,
        RecordKind::TakenOver => AclOperation::WRITE,
    };
    Acl { principal, resource: RECORDS, operation }
}

/// A record with another spelling is not from an agent, and would not match the filter of its deletion.
pub(super) fn parse_record(acl: Acl<'_>) -> Option<(RecordKind, ClientRight)> {
    let right = serde_json::from_str(acl.principal.strip_prefix(RECORD_PREFIX)?).ok()?;
    let principal = record_principal(&right);
    let kind =
        [RecordKind::Granted, RecordKind::TakenOver].into_iter().find(|kind| acl == record_acl(*kind, &principal))?;
    Some((kind, right))
}
