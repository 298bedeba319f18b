//! DescribeAcls, CreateAcls and DeleteAcls: requests 29 to 31, version 3 (KIP-140, KIP-290).
//!
//! Brokers and controllers accept them. The principal needs DESCRIBE on the cluster to read, and ALTER to write.

use crate::kafka::protocol::requests::{ResponseError, check_error_code};
use crate::kafka::wire::{WireReader, WireWriter};

/// An ACL for an operation from any host. Those that are written allow it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl<'a> {
    pub principal: &'a str,
    pub resource: AclResource<'a>,
    pub operation: AclOperation,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AclResource<'a> {
    pub kind: AclResourceType,
    pub name: &'a str,
    pub is_prefix: bool,
}

/// The code of a `ResourceType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AclResourceType(i8);

/// The code of an `AclOperation`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AclOperation(i8);

/// The codes of `AclPermissionType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AclPermission {
    Deny = 2,
    Allow = 3,
}

/// The controller writes at most 10,000 records for a request (`MAX_RECORDS_PER_USER_OP`).
pub(crate) const CREATIONS_PER_REQUEST: usize = 1000;

/// The controller compares each filter with all ACLs, and answers no heartbeat meanwhile (`AclControlManager`).
/// With 12,000 ACLs, a filter can take 20 ms on a busy machine.
pub(crate) const DELETIONS_PER_REQUEST: usize = 20;

/// In a filter, this code matches every type of resource, type of pattern and operation.
const ANY: i8 = 1;

/// The codes of `PatternType`.
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;

const ANY_HOST: &str = "*";

impl AclResourceType {
    pub const TOPIC: Self = Self(2);
    pub const GROUP: Self = Self(3);
    pub const CLUSTER: Self = Self(4);
    pub const TRANSACTIONAL_ID: Self = Self(5);
}

impl AclOperation {
    pub const ALL: Self = Self(2);
    pub const READ: Self = Self(3);
    pub const WRITE: Self = Self(4);
    pub const CREATE: Self = Self(5);
    pub const DELETE: Self = Self(6);
    pub const ALTER: Self = Self(7);
    pub const DESCRIBE: Self = Self(8);
    pub const DESCRIBE_CONFIGS: Self = Self(10);
    pub const ALTER_CONFIGS: Self = Self(11);
}

/// Without a resource, the ACLs of all resources are requested.
pub(crate) fn encode_describe_acls(resource: Option<AclResource<'_>>, permission: AclPermission) -> WireWriter {
    let mut body = WireWriter::new();
    match resource {
        Some(resource) => write_resource(&mut body, resource),
        None => body.i8(ANY).null().i8(ANY),
    };
    body.null().compact_string(ANY_HOST).i8(ANY).i8(permission as i8).end_body()
}

pub(crate) fn decode_describe_acls(
    mut reader: WireReader<'_>,
    mut take: impl FnMut(Acl<'_>),
) -> Result<(), ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    read_error(&mut reader)?;
    reader.compact_structs(|reader| {
        let resource = read_resource(reader)?;
        reader.compact_structs(|reader| read_entry(reader, resource).map(&mut take)).map(drop)
    })?;
    Ok(())
}

/// The body of CreateAcls, and of DeleteAcls with filters that each match one ACL.
pub(crate) fn encode_acls(acls: &[Acl<'_>]) -> WireWriter {
    let mut body = WireWriter::new();
    body.compact_length(acls.len());
    for acl in acls {
        write_resource(&mut body, acl.resource);
        body.compact_string(acl.principal).compact_string(ANY_HOST).i8(acl.operation.0);
        body.i8(AclPermission::Allow as i8).no_tagged_fields();
    }
    body.end_body()
}

/// An ACL that exists already is no error.
pub(crate) fn decode_create_acls(mut reader: WireReader<'_>) -> Result<(), ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    reader.compact_structs(read_error).map(drop)
}

/// An ACL that does not exist is no error.
pub(crate) fn decode_delete_acls(mut reader: WireReader<'_>) -> Result<(), ResponseError> {
    let _throttle_time_ms = reader.i32()?;
    reader.compact_structs(|reader| {
        read_error(reader)?;
        reader.compact_structs(read_deletion).map(drop)
    })?;
    Ok(())
}

fn write_resource<'a>(body: &'a mut WireWriter, resource: AclResource<'_>) -> &'a mut WireWriter {
    body.i8(resource.kind.0).compact_string(resource.name).i8(if resource.is_prefix { PREFIXED } else { LITERAL })
}

fn read_deletion(reader: &mut WireReader<'_>) -> Result<(), ResponseError> {
    read_error(reader)?;
    let resource = read_resource(reader)?;
    read_entry(reader, resource).map(drop)
}

fn read_error(reader: &mut WireReader<'_>) -> Result<(), ResponseError> {
    check_error_code(reader.i16()?, reader.compact_nullable_string()?)
}

fn read_resource<'a>(reader: &mut WireReader<'a>) -> Result<AclResource<'a>, ResponseError> {
    let kind = AclResourceType(reader.i8()?);
    let name = reader.compact_string()?;
    Ok(AclResource { kind, name, is_prefix: reader.i8()? == PREFIXED })
}

/// Host and permission are those of the request's filter.
fn read_entry<'a>(reader: &mut WireReader<'a>, resource: AclResource<'a>) -> Result<Acl<'a>, ResponseError> {
    let principal = reader.compact_string()?;
    let _host = reader.compact_string()?;
    let operation = AclOperation(reader.i8()?);
    let _permission = reader.i8()?;
    Ok(Acl { principal, resource, operation })
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
    use kafka_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
    use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
    use kafka_protocol::messages::{DeleteAclsRequest, DeleteAclsResponse, DescribeAclsResponse};
    use kafka_protocol::protocol::Encodable;
    use proptest::prelude::*;

    use super::*;
    use crate::kafka::protocol::requests::KafkaApi;
    use crate::kafka::protocol::requests::tests::{check_request, with_changed_bytes};

    const GROUPS: AclResource<'_> = AclResource { kind: AclResourceType::GROUP, name: "shop-", is_prefix: true };
    const ACL: Acl<'_> = Acl { principal: "User:shop", resource: GROUPS, operation: AclOperation::READ };

    fn encoded(body: &impl Encodable) -> Vec<u8> {
        let mut bytes = Vec::new();
        body.encode(&mut bytes, 3).unwrap();
        bytes
    }

    fn description() -> Vec<u8> {
        let entry = AclDescription::default().with_principal("User:shop".into()).with_operation(3);
        let resource = DescribeAclsResource::default().with_resource_type(3).with_resource_name("shop-".into());
        let resource = resource.with_pattern_type(4).with_acls(vec![entry; 2]);
        encoded(&DescribeAclsResponse::default().with_resources(vec![resource; 2]))
    }

    #[test]
    fn filter_of_a_deletion_sets_every_field() {
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(3)
            .with_resource_name_filter(Some("shop-".into()))
            .with_pattern_type_filter(4)
            .with_principal_filter(Some("User:shop".into()))
            .with_host_filter(Some("*".into()))
            .with_operation(3)
            .with_permission_type(3);
        let body = DeleteAclsRequest::default().with_filters(vec![filter]);
        check_request(KafkaApi::DELETE_ACLS, encode_acls(&[ACL]), &body);
    }

    #[test]
    fn each_described_acl_is_decoded() {
        let mut matches = Vec::new();
        decode_describe_acls(WireReader::new(&description()), |acl| matches.push(acl == ACL)).unwrap();
        assert_eq!(matches, [true; 4]);
    }

    #[test]
    fn error_of_a_filter_or_of_its_acl_is_found() {
        for (of_filter, of_acl, is_ok) in [(0, 0, true), (41, 0, false), (0, 42, false)] {
            let acls = vec![DeleteAclsMatchingAcl::default(), DeleteAclsMatchingAcl::default().with_error_code(of_acl)];
            let result = DeleteAclsFilterResult::default().with_error_code(of_filter).with_matching_acls(acls);
            let response = encoded(&DeleteAclsResponse::default().with_filter_results(vec![result]));
            assert_eq!(decode_delete_acls(WireReader::new(&response)).is_ok(), is_ok);
        }
    }

    proptest! {
        #[test]
        fn decoding_changed_bytes_never_panics(bytes in with_changed_bytes(description())) {
            let _ = decode_describe_acls(WireReader::new(&bytes), |_| {});
        }
    }
}
