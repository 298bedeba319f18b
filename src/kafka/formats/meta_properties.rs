//! `meta.properties`: the file in each log directory with its cluster id, node id and directory id.
//!
//! It is written last, so a directory with this file is formatted. kraftlet writes version 1 of Kafka's
//! `MetaProperties`. It also reads version 0, which a broker keeps after its migration from ZooKeeper
//! (`KafkaRaftServer.initializeLogDirs`).

use std::time::SystemTime;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::base::{Reason, ReportedError};
use crate::kafka::formats::properties;
use crate::kafka::node_id::NodeId;
use crate::kafka::uuid::Uuid;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetaProperties {
    /// Not validated: a directory that kraftlet has not formatted may have any text.
    pub cluster_id: String,
    pub node_id: NodeId,
    /// `None` if formatted by Kafka before 3.7. The caller must check it: Kafka does not start with a reserved value.
    pub directory_id: Option<Uuid>,
}

impl MetaProperties {
    /// Like Kafka, uses the last value of a duplicate key.
    pub fn decode(bytes: &[u8]) -> Result<Self, ReportedError> {
        let error = |reason, defect: &str| ReportedError::new(reason, format!("meta.properties {defect}"));
        let invalid = |defect: &str| error(Reason::MetaPropertiesInvalid, defect);
        let pairs = properties::parse_properties(bytes)
            .map_err(|error| invalid("is not a valid properties file").with_source(&error))?;
        // After a power loss a file may consist of NUL bytes.
        if bytes.contains(&0) {
            return Err(invalid("contains NUL bytes, so its content was lost or the file has another format"));
        }
        let value = |wanted: &str| pairs.iter().rfind(|(key, _)| key == wanted).map(|(_, value)| value.as_str());
        let required = |wanted: &str| value(wanted).ok_or_else(|| invalid(&format!("has no {wanted}")));
        let version = version(&pairs).ok_or_else(|| invalid("has no version"))?;
        let id_key = match (version, version.parse::<u32>()) {
            ("1", _) => "node.id",
            ("0", _) => "broker.id",
            (_, Ok(newer @ 2..)) => {
                let defect = format!("has version {newer} (from a newer Kafka), expected version 1");
                return Err(error(Reason::MetaPropertiesFromNewerKafka, &defect));
            }
            _ => {
                let found: String = version.chars().take(40).collect();
                return Err(invalid(&format!("has version {found:?}, expected 1")));
            }
        };
        let cluster_id = required("cluster.id")?.to_owned();
        let node_id = required(id_key)?.parse::<NodeId>();
        let node_id = node_id.map_err(|error| invalid(&format!("has an invalid {id_key}")).with_source(&error))?;
        let directory_id = value("directory.id").map(str::parse::<Uuid>).transpose();
        let directory_id = directory_id.map_err(|error| invalid("has an invalid directory.id").with_source(&error))?;
        Ok(Self { cluster_id, node_id, directory_id })
    }

    /// Whether a broker with ZooKeeper has created the file. It may have been migrated to KRaft since.
    pub fn is_from_zookeeper(bytes: &[u8]) -> bool {
        properties::parse_properties(bytes).is_ok_and(|pairs| version(&pairs) == Some("0"))
    }

    /// Returns the bytes that Kafka's own tool would write at `written_at` in time zone UTC.
    ///
    /// `Properties.store(Writer, "")` begins with an empty comment and the date, and writes the keys in the order of
    /// its hash table (here that of JDK 17). No reader depends on the order, but equal inputs must give equal bytes.
    pub fn encode(&self, written_at: SystemTime) -> Vec<u8> {
        // A time out of range (before the year -9999) becomes 1970: the line is only a comment.
        let written_at = Timestamp::try_from(written_at).unwrap_or_default().to_zoned_datetime(TimeZone::UTC);
        let date = written_at.strftime("%a %b %d %H:%M:%S UTC %Y");
        let directory_id = self.directory_id.map(|id| format!("directory.id={id}\n")).unwrap_or_default();
        let (node_id, cluster_id) = (self.node_id, java_escaped(&self.cluster_id));
        format!("#\n#{date}\nnode.id={node_id}\n{directory_id}version=1\ncluster.id={cluster_id}\n").into_bytes()
    }
}

/// The first files before KRaft had no version, but a broker.id.
fn version(pairs: &[(String, String)]) -> Option<&str> {
    let version = pairs.iter().rfind(|(key, _)| key == "version").map(|(_, value)| value.as_str());
    version.or_else(|| pairs.iter().any(|(key, _)| key == "broker.id").then_some("0"))
}

/// Escapes a value like `Properties.store`, which escapes more than necessary.
///
/// Characters above 0x7e are escaped here, but not by Kafka: it writes them as UTF-8 and reads them as ISO-8859-1, so
/// it reads another cluster id than it wrote. A [`crate::kafka::uuid::ClusterId`] has no such characters.
fn java_escaped(value: &str) -> String {
    let line = properties::render_property("", value);
    let text = line.strip_prefix('=').unwrap_or(&line);
    text.replace('=', "\\=").replace(':', "\\:").replace('#', "\\#").replace('!', "\\!")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::base::error_chain;

    const WRITTEN_BY_KAFKA: &str = "#\n#Sun Nov 22 10:31:03 UTC 2026\nnode.id=1\ndirectory.id=JEXY6aqzQY-32P5TStzaFg\n\
         version=1\ncluster.id=4L6g3nShT-eMCtK--X86sw\n";

    fn sample() -> MetaProperties {
        MetaProperties {
            cluster_id: "4L6g3nShT-eMCtK--X86sw".to_owned(),
            node_id: "1".parse().unwrap(),
            directory_id: Some("JEXY6aqzQY-32P5TStzaFg".parse().unwrap()),
        }
    }

    #[test]
    fn encoding_matches_kafkas_own_tool() {
        let written_at = SystemTime::UNIX_EPOCH + Duration::from_millis(1_795_343_463_999);
        assert_eq!(String::from_utf8(sample().encode(written_at)).unwrap(), WRITTEN_BY_KAFKA);
        assert_eq!(MetaProperties::decode(WRITTEN_BY_KAFKA.as_bytes()), Ok(sample()));
    }

    #[test]
    fn any_cluster_id_is_preserved() {
        for cluster_id in ["a:b=c", " x", "#", "\\", "é", "\n"] {
            let written = MetaProperties { cluster_id: cluster_id.to_owned(), directory_id: None, ..sample() };
            assert_eq!(MetaProperties::decode(&written.encode(SystemTime::UNIX_EPOCH)), Ok(written));
        }
    }

    #[test]
    fn invalid_files_are_distinguished() {
        for (text, want) in [
            ("version=1\nnode.id=1\ncluster.id=x", "ok"),
            ("version=0\nversion=1\nnode.id=1\ncluster.id=x", "ok"),
            ("", "has no version"),
            ("version=1\nnode.id=1", "has no cluster.id"),
            ("version=1\ncluster.id=x", "has no node.id"),
            ("version=0\nbroker.id=1\ncluster.id=x", "ok"),
            ("broker.id=1\ncluster.id=x", "ok"),
            ("version=0\nnode.id=1\ncluster.id=x", "has no broker.id"),
            ("version=1\nbroker.id=1\ncluster.id=x", "has no node.id"),
            ("version=2\nnode.id=1\ncluster.id=x", "has version 2 (from a newer Kafka)"),
            ("version=one", "has version \"one\", expected 1"),
            ("version=-1", "has version \"-1\", expected 1"),
            ("version=1\nnode.id=-1\ncluster.id=x", "has an invalid node.id: node id \"-1\" is not a whole number"),
            ("version=1\nnode.id=1\ncluster.id=x\ndirectory.id=x", "has an invalid directory.id: id \"x\" is not 16"),
            ("a=\\u", "is not a valid properties file: line 1: "),
            ("\0\0\0\0", "contains NUL bytes"),
        ] {
            let got = MetaProperties::decode(text.as_bytes());
            let got = got.map_or_else(|error| error_chain(&error), |_| "meta.properties ok".to_owned());
            assert!(got.starts_with(&format!("meta.properties {want}")), "{text:?}: {got}");
        }
    }

    proptest! {
        #[test]
        fn encoded_files_are_decoded(
            cluster_id in "[^\\x00]*", id in 0..=i32::MAX, directory_id in any::<Option<[u8; 16]>>(), at in 0..u32::MAX,
        ) {
            let node_id = id.try_into().unwrap();
            let directory_id = directory_id.map(Uuid);
            let written = MetaProperties { cluster_id, node_id, directory_id };
            let bytes = written.encode(SystemTime::UNIX_EPOCH + Duration::from_secs(at.into()));
            prop_assert_eq!(MetaProperties::decode(&bytes), Ok(written));
        }

        #[test]
        fn decoding_changed_bytes_never_panics(
            at in 0..WRITTEN_BY_KAFKA.len(), to in any::<u8>(), end in 0..WRITTEN_BY_KAFKA.len(),
        ) {
            let mut bytes = WRITTEN_BY_KAFKA.as_bytes().to_vec();
            bytes[at] = to;
            bytes.truncate(end.max(at));
            let _ = MetaProperties::decode(&bytes);
        }
    }
}
