//! The records in a checkpoint: feature levels, SCRAM users, and the control records around them.
//!
//! Formats from the generated classes `FeatureLevelRecord`, `UserScramCredentialRecord`, `SnapshotHeaderRecord`,
//! `SnapshotFooterRecord`, `KRaftVersionRecord` and `VotersRecord`, all version 0 and flexible.

use std::net::IpAddr;

use crate::kafka::formats::record_batch::Record;
use crate::kafka::node_id::NodeId;
use crate::kafka::scram::{ScramCredential, ScramMechanism};
use crate::kafka::uuid::Uuid;
use crate::kafka::wire::{WireError, WireReader, WireWriter};

/// A record of a data batch. `Other` is any other record, or a newer version of these, with its body undecoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MetadataRecord {
    FeatureLevel { name: String, level: i16 },
    UserScramCredential(ScramCredential),
    Other { api_key: u32, version: u32, body: Vec<u8> },
}

/// A record of a control batch: about the log or the snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ControlRecord {
    /// `lastContainedLogTimestamp`, in milliseconds since 1970: the time of the last record that the snapshot replaces.
    SnapshotHeader(i64),
    SnapshotFooter,
    /// The level of `kraft.version`; 1 means a dynamic quorum (KIP-853).
    KRaftVersion(i16),
    Voters(Vec<InitialVoter>),
    /// A control record type that kraftlet does not use.
    Other(i16),
}

/// A voter of the quorum, with the one endpoint that it gets when its storage is formatted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitialVoter {
    pub node_id: NodeId,
    /// The `directory.id` of its metadata directory.
    pub directory_id: Uuid,
    /// In upper case, as Kafka writes it.
    pub listener_name: String,
    /// A host name or an IP address. IPv6 addresses are encoded in full, as Kafka writes them.
    pub host: String,
    pub port: u16,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MetadataRecordError {
    #[error("a metadata record cannot be decoded")]
    Wire(#[from] WireError),
    #[error("a metadata record has an invalid {field}: {value}")]
    InvalidField { field: &'static str, value: i64 },
    #[error("a metadata record has {field} {value}, which kraftlet does not support")]
    Unsupported { field: &'static str, value: i64 },
}

/// `AbstractApiMessageSerde` writes this in front of each data record.
const FRAME_VERSION: u32 = 1;

const USER_SCRAM_CREDENTIAL: u32 = 11;
const FEATURE_LEVEL: u32 = 12;
const REMOVE_USER_SCRAM_CREDENTIAL: u32 = 22;

/// `ControlRecordType`.
const SNAPSHOT_HEADER: i16 = 3;
const SNAPSHOT_FOOTER: i16 = 4;
const KRAFT_VERSION: i16 = 5;
const KRAFT_VOTERS: i16 = 6;

/// The `kraft.version` levels that voters of Kafka 3.9 to 4.4 support (`KRaftVersion`): 0 to 1.
const SUPPORTED_KRAFT_VERSIONS: (i16, i16) = (0, 1);

impl MetadataRecord {
    pub fn encode(&self) -> Record {
        let mut value = WireWriter::new();
        value.unsigned_varint(FRAME_VERSION);
        match self {
            Self::FeatureLevel { name, level } => {
                value.unsigned_varint(FEATURE_LEVEL).unsigned_varint(0);
                value.compact_string(name).i16(*level).no_tagged_fields();
            }
            Self::UserScramCredential(credential) => {
                value.unsigned_varint(USER_SCRAM_CREDENTIAL).unsigned_varint(0);
                value.compact_string(&credential.name).i8(credential.mechanism as i8);
                value.compact_bytes(&credential.salt).compact_bytes(&credential.stored_key);
                value.compact_bytes(&credential.server_key).i32(credential.iterations).no_tagged_fields();
            }
            Self::Other { api_key, version, body } => {
                value.unsigned_varint(*api_key).unsigned_varint(*version).raw(body);
            }
        }
        Record { key: None, value: Some(value.into_bytes()) }
    }

    pub fn decode(record: &Record) -> Result<Self, MetadataRecordError> {
        let mut value = WireReader::new(record.value.as_deref().ok_or(WireError::NoLength)?);
        let frame_version = value.unsigned_varint()?;
        if frame_version != FRAME_VERSION {
            return Err(MetadataRecordError::Unsupported { field: "frameVersion", value: frame_version.into() });
        }
        let (api_key, version) = (value.unsigned_varint()?, value.unsigned_varint()?);
        let decoded = match (api_key, version) {
            (FEATURE_LEVEL, 0) => Self::FeatureLevel { name: value.compact_string()?.to_owned(), level: value.i16()? },
            (USER_SCRAM_CREDENTIAL, 0) => Self::UserScramCredential(decode_credential(&mut value)?),
            _ => return Ok(Self::Other { api_key, version, body: value.rest().to_vec() }),
        };
        value.skip_tagged_fields()?;
        value.finish()?;
        Ok(decoded)
    }

    /// The login that this record sets, or deletes if there is no credential. `None` for any other record.
    pub fn into_scram_change(self) -> Option<((String, ScramMechanism), Option<ScramCredential>)> {
        match self {
            Self::UserScramCredential(credential) => {
                Some(((credential.name.clone(), credential.mechanism), Some(credential)))
            }
            Self::Other { api_key: REMOVE_USER_SCRAM_CREDENTIAL, version: 0, body } => {
                let mut body = WireReader::new(&body);
                let user = body.compact_string().ok()?.to_owned();
                Some(((user, ScramMechanism::from_code(body.i8().ok()?)?), None))
            }
            Self::FeatureLevel { .. } | Self::Other { .. } => None,
        }
    }
}

fn decode_credential(value: &mut WireReader<'_>) -> Result<ScramCredential, MetadataRecordError> {
    let (name, code) = (value.compact_string()?.to_owned(), value.i8()?);
    let unsupported = MetadataRecordError::Unsupported { field: "mechanism", value: code.into() };
    Ok(ScramCredential {
        mechanism: ScramMechanism::from_code(code).ok_or(unsupported)?,
        name,
        salt: value.compact_bytes()?.to_vec(),
        stored_key: value.compact_bytes()?.to_vec().into(),
        server_key: value.compact_bytes()?.to_vec().into(),
        iterations: value.i32()?,
    })
}

impl ControlRecord {
    /// Returns `None` for a type that kraftlet does not write.
    pub(crate) fn encode(&self) -> Option<Record> {
        let mut value = WireWriter::new();
        // The body begins with its own version.
        value.i16(0);
        let record_type = match self {
            Self::SnapshotHeader(timestamp) => {
                value.i64(*timestamp);
                SNAPSHOT_HEADER
            }
            Self::SnapshotFooter => SNAPSHOT_FOOTER,
            Self::KRaftVersion(level) => {
                value.i16(*level);
                KRAFT_VERSION
            }
            Self::Voters(voters) => {
                value.compact_length(voters.len());
                for voter in voters {
                    voter.encode(&mut value);
                }
                KRAFT_VOTERS
            }
            Self::Other(_) => return None,
        };
        value.no_tagged_fields();
        let mut key = WireWriter::new();
        key.i16(0).i16(record_type);
        Some(Record { key: Some(key.into_bytes()), value: Some(value.into_bytes()) })
    }

    pub(crate) fn decode(record: &Record) -> Result<Self, MetadataRecordError> {
        let mut key = WireReader::new(record.key.as_deref().ok_or(WireError::NoLength)?);
        let version = key.i16()?;
        if version < 0 {
            return Err(MetadataRecordError::InvalidField { field: "control record version", value: version.into() });
        }
        let record_type = key.i16()?;
        if !(SNAPSHOT_HEADER..=KRAFT_VOTERS).contains(&record_type) {
            return Ok(Self::Other(record_type));
        }
        let mut value = WireReader::new(record.value.as_deref().ok_or(WireError::NoLength)?);
        let version = value.i16()?;
        if version != 0 {
            return Err(MetadataRecordError::Unsupported { field: "control record version", value: version.into() });
        }
        let decoded = match record_type {
            SNAPSHOT_HEADER => Self::SnapshotHeader(value.i64()?),
            SNAPSHOT_FOOTER => Self::SnapshotFooter,
            KRAFT_VERSION => Self::KRaftVersion(value.i16()?),
            _ => Self::Voters(value.compact_structs(InitialVoter::decode)?),
        };
        value.skip_tagged_fields()?;
        value.finish()?;
        Ok(decoded)
    }
}

impl InitialVoter {
    fn encode(&self, value: &mut WireWriter) {
        value.i32(self.node_id.get()).uuid(self.directory_id).compact_length(1);
        value.compact_string(&self.listener_name).compact_string(&java_host_string(&self.host));
        value.u16(self.port).no_tagged_fields();
        value.i16(SUPPORTED_KRAFT_VERSIONS.0).i16(SUPPORTED_KRAFT_VERSIONS.1).no_tagged_fields();
        value.no_tagged_fields();
    }

    fn decode(value: &mut WireReader<'_>) -> Result<Self, MetadataRecordError> {
        let id = value.i32()?;
        let node_id = NodeId::try_from(id)
            .map_err(|_| MetadataRecordError::InvalidField { field: "voterId", value: id.into() })?;
        let directory_id = value.uuid()?;
        let endpoints = value.compact_structs(|value| {
            Ok::<_, WireError>((value.compact_string()?, value.compact_string()?, value.u16()?))
        })?;
        let &[(listener_name, host, port)] = endpoints.as_slice() else {
            let value = i64::try_from(endpoints.len()).unwrap_or(i64::MAX);
            return Err(MetadataRecordError::InvalidField { field: "endpoint count", value });
        };
        let (_min_supported, _max_supported) = (value.i16()?, value.i16()?);
        value.skip_tagged_fields()?;
        Ok(Self { node_id, directory_id, listener_name: listener_name.to_owned(), host: host.to_owned(), port })
    }
}

/// The host as `InetSocketAddress.getHostString` returns it: an IPv6 address in full without leading zeros, an
/// IPv4-mapped IPv6 address as IPv4.
fn java_host_string(host: &str) -> String {
    match host.parse::<IpAddr>().map(|address| address.to_canonical()) {
        Ok(IpAddr::V6(address)) => address.segments().map(|segment| format!("{segment:x}")).join(":"),
        Ok(IpAddr::V4(address)) => address.to_string(),
        Err(_) => host.to_owned(),
    }
}
