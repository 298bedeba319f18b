//! Kafka's 128-bit ids and their text form: directory ids and cluster ids.
//!
//! Kafka writes such an id as 22 characters of base64url without padding (`org.apache.kafka.common.Uuid`). The id of an
//! existing cluster may be any text. [`ClusterId::check_for_new_cluster`] has the rules for new ones.

use std::fmt;
use std::str::FromStr;

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};

use crate::base::reporting::json_format::impl_serde_as_string;
use crate::base::{Reason, ReportedError};

/// Kafka's `Uuid`: any 16 bytes, the most significant byte first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Uuid(pub [u8; 16]);

/// The id of a log directory; never one of Kafka's reserved values (`org.apache.kafka.common.DirectoryId`, KIP-858).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DirectoryId(Uuid);

/// The id of a cluster: any text that Kafka can store in `meta.properties`.
///
/// Kafka 3.9 and newer accept any text when formatting, and the id of a cluster can never be changed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(String);

/// Cluster ids from published examples, which unrelated clusters may share, with their origin. Compared as 16 bytes,
/// because the text may have extra bits, and both forms are in use (`MkU3OEVBNTcwNTJENDM2Qk` and `…Qg`).
const WELL_KNOWN: &[(&str, &str)] = &[
    // apache/kafka, docker/examples/docker-compose-files; KubeDB's Kafka images use the same.
    ("4L6g3nShT-eMCtK--X86sw", "Apache Kafka's docker-compose files and KubeDB"),
    // apache/kafka, docker/resources/common-scripts/configureDefaults: used when CLUSTER_ID is not set.
    ("5L6g3nShT-eMCtK--X86sw", "the apache/kafka image, which uses it when none is set"),
    // confluentinc/cp-all-in-one, cp-all-in-one-kraft/docker-compose.yml.
    ("MkU3OEVBNTcwNTJENDM2Qk", "Confluent's cp-all-in-one"),
    // Confluent's documentation of its Docker images (`docker run … -e CLUSTER_ID=ciWo7IWazngRchmPES6q5A==`).
    ("ciWo7IWazngRchmPES6q5A", "Confluent's Docker documentation"),
    // apache/kafka, config/kraft/README.md up to 3.9 (what `random-uuid` "prints"), and countless tutorials since.
    ("xtzWWN4bTjitpL3kfd9s5g", "Apache Kafka's KRaft README"),
    // Found in docker-compose files of many repositories, with the images of Apache, Confluent and Debezium.
    ("q1Sh-9_ISia_zwGINzRvyQ", "many published docker-compose files"),
    // bitnami/containers, bitnami/kafka/README.md and docker-compose-cluster.yml.
    ("abcdefghijklmnopqrstuv", "Bitnami's docker-compose files"),
];

/// base64url as `java.util.Base64.getUrlDecoder` decodes it: extra bits of the last character are dropped.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::URL_SAFE,
    GeneralPurposeConfig::new()
        .with_encode_padding(false)
        .with_decode_padding_mode(DecodePaddingMode::RequireNone)
        .with_decode_allow_trailing_bits(true),
);

impl Uuid {
    /// Whether Kafka reserves this value: the first 100 values, and all values with an upper half of zero and the
    /// highest bit of the lower half set, because `DirectoryId.reserved` compares signed numbers.
    pub fn is_reserved(&self) -> bool {
        let value = u128::from_be_bytes(self.0);
        value < 100 || (value >> 63) == 1
    }

    /// Sets version 4 and variant of RFC 9562.
    const fn version_4(random: [u8; 16]) -> Self {
        let value = u128::from_be_bytes(random);
        let version = (value & !(0xf << 76)) | (4 << 76);
        Self(((version & !(0b11 << 62)) | (0b10 << 62)).to_be_bytes())
    }
}

impl DirectoryId {
    /// Returns `None` if the id is reserved or its text begins with `-`, which `DirectoryId.random` avoids too.
    pub fn from_random(random: [u8; 16]) -> Option<Self> {
        let uuid = Uuid(random);
        if uuid.to_string().starts_with('-') { None } else { Self::try_from(uuid).ok() }
    }

    pub const fn uuid(&self) -> Uuid {
        self.0
    }
}

impl ClusterId {
    /// Makes a version 4 UUID like `Uuid.randomUuid`. Returns `None` if a new cluster must not have it.
    pub fn from_random(random: [u8; 16]) -> Option<Self> {
        let id = Self(Uuid::version_4(random).to_string());
        id.check_for_new_cluster().is_ok().then_some(id)
    }

    /// Checks that a new cluster may have this id: it must be the text of a UUID, must not begin with `-`, and must
    /// not be from a published example.
    ///
    /// Kafka 3.7 and 3.8 do not start with an id that is not a UUID. If two clusters share a copied id, a single
    /// wrong address is enough to mix their metadata.
    pub fn check_for_new_cluster(&self) -> Result<(), ReportedError> {
        let text = self.as_str();
        let uuid: Uuid = text.parse()?;
        let (reason, defect) = if let Some(source) = self.published_in() {
            let defect = format!("is the example from {source}, so other clusters use it too: generate your own id");
            (Reason::ClusterIdNotUnique, defect)
        } else if text.starts_with('-') {
            (
                Reason::ClusterIdInvalid,
                "begins with \"-\", which Kafka's command-line tools read as an option".to_owned(),
            )
        } else if uuid.to_string() != text {
            // Kafka 3.7 and 3.8 store the canonical text instead.
            (
                Reason::ClusterIdInvalid,
                format!("is not the canonical text of its 16 bytes; some releases store it as {uuid}"),
            )
        } else {
            return Ok(());
        };
        Err(ReportedError::new(reason, format!("cluster id {text} {defect}")))
    }

    pub fn published_in(&self) -> Option<&'static str> {
        let uuid: Uuid = self.0.parse().ok()?;
        WELL_KNOWN.iter().find(|(known, _)| known.parse() == Ok(uuid)).map(|(_, source)| *source)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Accepts the same texts as `Uuid.fromString`: 22 characters, with or without the padding `==`.
impl FromStr for Uuid {
    type Err = ReportedError;

    fn from_str(text: &str) -> Result<Self, ReportedError> {
        let unpadded = if text.len() == 24 { text.strip_suffix("==").unwrap_or(text) } else { text };
        let bytes = BASE64.decode(unpadded).ok().and_then(|bytes| <[u8; 16]>::try_from(bytes).ok());
        bytes.map(Self).ok_or_else(|| {
            let found: String = text.chars().take(40).collect();
            let want = "expected 22 characters of A-Z a-z 0-9 - _";
            let message = format!("id {found:?} is not 16 bytes in base64url without padding, {want}");
            ReportedError::new(Reason::IdInvalid, message)
        })
    }
}

impl_serde_as_string!(Uuid);
impl_serde_as_string!(DirectoryId);
impl_serde_as_string!(ClusterId);

impl fmt::Display for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&BASE64.encode(self.0))
    }
}

impl fmt::Debug for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Uuid({self})")
    }
}

impl TryFrom<Uuid> for DirectoryId {
    type Error = ReportedError;

    fn try_from(uuid: Uuid) -> Result<Self, ReportedError> {
        if !uuid.is_reserved() {
            return Ok(Self(uuid));
        }
        let message = format!("directory id {uuid} is one of the first 100 ids, which Kafka reserves");
        Err(ReportedError::new(Reason::DirectoryIdReserved, message))
    }
}

impl FromStr for DirectoryId {
    type Err = ReportedError;

    fn from_str(text: &str) -> Result<Self, ReportedError> {
        Self::try_from(text.parse::<Uuid>()?)
    }
}

impl fmt::Display for DirectoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for ClusterId {
    type Err = ReportedError;

    /// Refuses a text that Kafka would not read from `meta.properties` as it was written.
    fn from_str(text: &str) -> Result<Self, ReportedError> {
        let is_printable = text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
        if (1..=255).contains(&text.len()) && is_printable && text.trim() == text {
            return Ok(Self(text.to_owned()));
        }
        let want = "expected 1 to 255 printable ASCII characters without leading or trailing spaces";
        let found: String = text.chars().take(40).collect();
        Err(ReportedError::new(Reason::IdInvalid, format!("cluster id {found:?} cannot be stored, {want}")))
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HasReason;

    #[test]
    fn uuids_are_parsed_and_printed_like_in_kafka() {
        for (text, want) in [
            ("AAAAAAAAAAAAAAAAAAAAAA", Ok(0)),
            ("AAAAAAAAAAAAAAAAAAAAAQ", Ok(1)),
            ("AAAAAAAAAAAAAAAAAAAAAQ==", Ok(1)),
            ("JEXY6aqzQY-32P5TStzaFg", Ok(0x2445_d8e9_aab3_418f_b7d8_fe53_4adc_da16)),
            // The last character may have extra bits. Java drops them.
            ("AAAAAAAAAAAAAAAAAAAAAf", Ok(1)),
            ("AAAAAAAAAAAAAAAAAAAAAQ=", Err(())),
            ("AAAAAAAAAAAAAAAAAAAAAAAA", Err(())),
            ("AAAAAAAAAAAAAAAAAAAAA", Err(())),
            ("AAAAAAAAAA+AAAAAAAAAAA", Err(())),
            ("AAAAAAAAAA AAAAAAAAAAA", Err(())),
            ("ééééééééééé", Err(())),
            ("", Err(())),
        ] {
            let parsed = text.parse::<Uuid>();
            assert_eq!(parsed.clone().map_err(|_| ()), want.map(|value: u128| Uuid(value.to_be_bytes())), "{text}");
            if let Ok(uuid) = parsed {
                assert_eq!(uuid.to_string().parse(), Ok(uuid));
            }
        }
    }

    #[test]
    fn reserved_directory_ids_are_refused() {
        for (value, want) in [
            (0u128, true),
            (2, true),
            (99, true),
            (100, false),
            (1 << 63, true),
            ((1 << 64) - 1, true),
            (1 << 62, false),
            (1 << 64, false),
            ((1 << 64) + (1 << 63), false),
        ] {
            let uuid = Uuid(value.to_be_bytes());
            assert_eq!(uuid.is_reserved(), want, "{value:#x}");
            assert_eq!(DirectoryId::try_from(uuid).is_err(), want, "{value:#x}");
            assert_eq!(uuid.to_string().parse::<DirectoryId>().is_err(), want, "{value:#x}");
        }
    }

    #[test]
    fn random_ids_never_begin_with_a_dash() {
        // 0xf8.. begins with "-" (62).
        assert_eq!(DirectoryId::from_random([0xf8; 16]), None);
        assert_eq!(DirectoryId::from_random([0; 16]), None);
        assert_eq!(DirectoryId::from_random([7; 16]).map(|id| id.uuid()), Some(Uuid([7; 16])));
        assert_eq!(ClusterId::from_random([0xf8; 16]), None);
        let id = ClusterId::from_random([7; 16]).unwrap();
        let bytes = id.as_str().parse::<Uuid>().unwrap().0;
        assert_eq!((bytes[6] >> 4, bytes[8] >> 6), (4, 0b10));
        assert_eq!(id.to_string().parse(), Ok(id));
    }

    #[test]
    fn ids_unusable_for_new_clusters_have_a_reason() {
        for (text, want) in [
            ("JEXY6aqzQY-32P5TStzaFg", "ok"),
            ("4L6g3nShT-eMCtK--X86sw", "ClusterIdNotUnique"),
            ("5L6g3nShT-eMCtK--X86sw", "ClusterIdNotUnique"),
            ("MkU3OEVBNTcwNTJENDM2Qk", "ClusterIdNotUnique"),
            ("MkU3OEVBNTcwNTJENDM2Qg", "ClusterIdNotUnique"),
            ("abcdefghijklmnopqrstuv", "ClusterIdNotUnique"),
            ("ciWo7IWazngRchmPES6q5A==", "ClusterIdNotUnique"),
            ("-EXY6aqzQY-32P5TStzaFg", "ClusterIdInvalid"),
            ("JEXY6aqzQY-32P5TStzaFh", "ClusterIdInvalid"),
            ("JEXY6aqzQY-32P5TStzaFg==", "ClusterIdInvalid"),
            ("my-cluster", "IdInvalid"),
        ] {
            let id: ClusterId = text.parse().unwrap();
            assert_eq!(id.as_str(), text);
            assert_eq!(
                id.check_for_new_cluster().map_or_else(|error| error.reason().name(), |()| "ok"),
                want,
                "{text}"
            );
        }
        for text in ["", " a", "a\n", "caf\u{e9}", &"a".repeat(256)] {
            assert_eq!(text.parse::<ClusterId>().unwrap_err().reason().name(), "IdInvalid", "{text:?}");
        }
    }
}
