//! The version of Kafka in the image, and the metadata version that the cluster is formatted with.
//!
//! The two may differ: Kafka 4.4 can run a cluster of metadata version 4.3, so that it can be rolled back. One table
//! has the supported combinations, from `org.apache.kafka.server.common.MetadataVersion` of each release.

use std::fmt;
use std::str::FromStr;

use crate::base::{Reason, ReportedError};

/// A Kafka release from 3.7 on, with or without its patch number. One that is not in the table is treated as the
/// newest that is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KafkaVersion {
    /// The major and the minor number.
    pub release: (u8, u8),
    patch: Option<u16>,
}

/// A level of `metadata.version`, 3.3-IV0 or newer. Older ones never ran KRaft in production, and no supported
/// release can format them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MetadataVersion(i16);

/// Each release with the levels of its IV0 and of its last IV. `--release-version X.Y` means the last IV.
const RELEASES: &[((u8, u8), i16, i16)] = &[
    ((3, 3), 4, 7),
    ((3, 4), 8, 8),
    ((3, 5), 9, 11),
    ((3, 6), 12, 14),
    ((3, 7), 15, 19),
    ((3, 8), 20, 20),
    ((3, 9), 21, 21),
    ((4, 0), 22, 25),
    ((4, 1), 26, 27),
    ((4, 2), 28, 29),
    ((4, 3), 30, 30),
    ((4, 4), 31, 33),
];

/// The patches from which the tables of configs are generated.
const PATCHES_OF_TABLES: [((u8, u8), u16); 8] =
    [((3, 7), 2), ((3, 8), 1), ((3, 9), 2), ((4, 0), 2), ((4, 1), 2), ((4, 2), 1), ((4, 3), 1), ((4, 4), 0)];

impl KafkaVersion {
    /// Whether the tables have all configs of this version. Even a patch may add some.
    pub fn has_known_configs(self) -> bool {
        PATCHES_OF_TABLES.iter().any(|(release, patch)| self.release == *release && self.patch <= Some(*patch))
    }

    /// Whether kraftlet has the layout, the features and the properties of this release.
    pub fn is_known(self) -> bool {
        RELEASES.iter().any(|(release, ..)| self.release <= *release)
    }

    /// This release, or the newest that kraftlet knows.
    pub fn nearest_known(self) -> Self {
        let newest = RELEASES.last().filter(|_| !self.is_known());
        newest.map_or(self, |(release, ..)| Self { release: *release, patch: None })
    }

    pub fn newer_release_warning(self) -> Option<String> {
        let known = self.nearest_known();
        let limit = "kraftlet does not finalize the newer features or format disks in the newer layout";
        (known != self).then(|| {
            format!(
                "Kafka {self} is newer than the releases that kraftlet recognizes, and is treated as {known}; {limit}"
            )
        })
    }

    /// Whether `text` names a metadata version that this release may have, and that kraftlet does not know.
    pub fn may_have_metadata_version(self, text: &str) -> bool {
        let release = text.split_once("-IV").map_or(text, |(release, _)| release);
        release.parse::<Self>().is_ok_and(|named| !named.is_known() && named.release <= self.release)
    }

    /// The same release, with the patch number 0 if it has none.
    #[must_use]
    pub fn with_patch(self) -> Self {
        Self { patch: self.patch.or(Some(0)), ..self }
    }

    /// The older of both releases, if the other one is known.
    #[must_use]
    pub fn or_older(self, other: Option<Self>) -> Self {
        other.map_or(self, |other| other.min(self))
    }

    pub fn is_at_least(self, major: u8, minor: u8) -> bool {
        self.release >= (major, minor)
    }

    /// Whether this is an earlier patch of that release. Without a patch number, it may be the first.
    pub fn is_patch_before(self, major: u8, minor: u8, patch: u16) -> bool {
        self.release == (major, minor) && self.patch.unwrap_or(0) < patch
    }

    /// The metadata version that this release formats by default: its `LATEST_PRODUCTION`.
    pub fn default_metadata_version(self) -> MetadataVersion {
        let newest = RELEASES.iter().rfind(|(release, ..)| self.release >= *release);
        MetadataVersion(newest.map_or(0, |(.., last)| *last))
    }

    /// Whether this release certainly cannot read metadata of version `found`. The levels of a newer release than
    /// kraftlet knows are unknown.
    pub fn is_too_old_for(self, found: MetadataVersion) -> bool {
        self.is_known() && found > self.default_metadata_version()
    }

    /// Checks that this release can format a cluster with metadata version `wanted`: 3.3-IV3 or newer from 4.0 on, and
    /// 3.3-IV0 before (`MetadataVersion.MINIMUM_VERSION`, `MINIMUM_BOOTSTRAP_VERSION`).
    pub fn check_metadata_version(self, wanted: MetadataVersion) -> Result<(), String> {
        let oldest = MetadataVersion(if self.is_at_least(4, 0) { 7 } else { 4 });
        let newest = self.default_metadata_version();
        let defect = if wanted > newest {
            format!("is newer than Kafka {self} supports, expected at most {newest}")
        } else if wanted < oldest {
            format!("is too old for a new cluster of Kafka {self}, expected at least {oldest}")
        } else {
            return Ok(());
        };
        Err(format!("metadata version {wanted} {defect}"))
    }
}

impl MetadataVersion {
    /// The level in a record of Kafka. It may be newer than all levels in this file.
    pub const fn from_level(level: i16) -> Self {
        Self(level)
    }

    pub const fn level(self) -> i16 {
        self.0
    }

    pub fn is_known(self) -> bool {
        RELEASES.iter().any(|(.., last)| self.0 <= *last)
    }

    /// Whether the bootstrap records may contain a UserScramCredentialRecord: from 3.5-IV2 on
    /// (`MetadataVersion.isScramSupported`, KIP-900).
    pub const fn supports_scram(self) -> bool {
        self.0 >= 11
    }

    /// Whether a new cluster has eligible leader replicas: from 4.1-IV0 on (`EligibleLeaderReplicasVersion`, KIP-966).
    pub const fn has_eligible_leaders(self) -> bool {
        self.0 >= 26
    }
}

/// `X.Y` or `X.Y.Z`.
impl FromStr for KafkaVersion {
    type Err = ReportedError;

    fn from_str(text: &str) -> Result<Self, ReportedError> {
        let unknown = || unsupported("Kafka", text, "3.7 or newer, for example \"4.4.0\"");
        let (release, patch) = numbers(text).ok_or_else(unknown)?;
        if let (major @ (7 | 8), minor) = release {
            let want = format!(
                "the Apache Kafka version, which is {}.{minor} in Confluent Platform {major}.{minor}",
                major - 4
            );
            return Err(unsupported("Kafka", text, &want));
        }
        let version = Self { release, patch };
        let exists = !version.is_known() || RELEASES.iter().any(|(known, ..)| *known == release);
        if exists && version.is_at_least(3, 7) { Ok(version) } else { Err(unknown()) }
    }
}

impl fmt::Display for KafkaVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.release.0, self.release.1)?;
        self.patch.map_or(Ok(()), |patch| write!(f, ".{patch}"))
    }
}

/// Accepts what `--release-version` accepts: `X.Y` and `X.Y.Z`, which mean the last IV of a release, or `X.Y-IVn`.
impl FromStr for MetadataVersion {
    type Err = ReportedError;

    fn from_str(text: &str) -> Result<Self, ReportedError> {
        let unknown = || unsupported("metadata", text, "3.3 to 4.4, for example \"4.3\" or \"4.3-IV0\"");
        let (release, iv) = match text.split_once("-IV") {
            Some((release, iv)) => (release, Some(number::<i16>(iv).ok_or_else(unknown)?)),
            None => (text, None),
        };
        let (release, patch) = numbers(release).ok_or_else(unknown)?;
        let (_, first, last) = RELEASES.iter().find(|(known, ..)| *known == release).ok_or_else(unknown)?;
        match iv {
            None => Ok(Self(*last)),
            Some(iv) if patch.is_none() && iv <= last - first => Ok(Self(first + iv)),
            Some(_) => Err(unknown()),
        }
    }
}

impl fmt::Display for MetadataVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match RELEASES.iter().find(|(_, first, last)| (*first..=*last).contains(&self.0)) {
            Some(((major, minor), first, _)) => write!(f, "{major}.{minor}-IV{}", self.0 - first),
            None => self.0.fmt(f),
        }
    }
}

fn unsupported(what: &str, text: &str, want: &str) -> ReportedError {
    let found: String = text.chars().take(40).collect();
    ReportedError::new(Reason::SettingsInvalid, format!("{what} version {found:?} is not supported, expected {want}"))
}

/// Major and minor number, and the patch number if there is one.
fn numbers(text: &str) -> Option<((u8, u8), Option<u16>)> {
    let (major, rest) = text.split_once('.')?;
    match rest.split_once('.') {
        Some((minor, patch)) => Some(((number(major)?, number(minor)?), Some(number(patch)?))),
        None => Some(((number(major)?, number(rest)?), None)),
    }
}

/// Digits only and no leading zero, so that `Display` prints the text that was parsed.
fn number<T: FromStr>(text: &str) -> Option<T> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit()) && (text == "0" || !text.starts_with('0'));
    text.parse().ok().filter(|_| digits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_of_confluent_is_no_future_kafka() {
        let error = "7.9.0".parse::<KafkaVersion>().unwrap_err().to_string();
        assert!(
            error.ends_with("expected the Apache Kafka version, which is 3.9 in Confluent Platform 7.9"),
            "{error}"
        );
    }

    fn kafka(text: &str) -> KafkaVersion {
        text.parse().unwrap()
    }

    #[test]
    fn kafka_3_7_and_newer_is_accepted() {
        for text in ["3.7", "3.7.2", "3.9.2", "4.0.0", "4.4", "4.4.0", "4.4.12", "4.5", "4.10.1", "5.0.0"] {
            assert_eq!(kafka(text).to_string(), text);
        }
        for text in ["3.6", "3.6.9", "3.10", "4", "4.", "4.4.", "4.4.0.1", "4.4.0-rc1", "+4.4", "04.4", ""] {
            let error = text.parse::<KafkaVersion>().unwrap_err();
            assert!(error.to_string().contains("3.7 or newer"), "{text}");
        }
        assert!(kafka("3.9.2") < kafka("4.0.0"));
        assert!(
            kafka("3.9.2").is_at_least(3, 9) && kafka("4.0").is_at_least(3, 9) && !kafka("3.8.1").is_at_least(3, 9)
        );
    }

    #[test]
    fn default_metadata_version_is_latest_production() {
        for (text, level, shown) in [
            ("3.7.2", 19, "3.7-IV4"),
            ("3.8.1", 20, "3.8-IV0"),
            ("3.9.2", 21, "3.9-IV0"),
            ("4.0.2", 25, "4.0-IV3"),
            ("4.1.2", 27, "4.1-IV1"),
            ("4.2.1", 29, "4.2-IV1"),
            ("4.3.1", 30, "4.3-IV0"),
            ("4.4.0", 33, "4.4-IV2"),
        ] {
            let version = kafka(text).default_metadata_version();
            assert_eq!((version.level(), version.to_string().as_str()), (level, shown), "{text}");
        }
    }

    #[test]
    fn only_a_known_release_is_too_old() {
        for (text, level, want) in [
            ("4.3.1", 30, false),
            ("4.3.1", 31, true),
            ("4.3.1", 34, true),
            ("4.4.0", 33, false),
            ("4.4.7", 34, true),
            ("4.5.0", 34, false),
            ("5.0.0", 40, false),
        ] {
            assert_eq!(kafka(text).is_too_old_for(MetadataVersion::from_level(level)), want, "{text} {level}");
        }
    }

    #[test]
    fn metadata_versions_parse_like_release_version() {
        for (text, want) in [
            ("4.3", Some(30)),
            ("4.3.1", Some(30)),
            ("4.3-IV0", Some(30)),
            ("3.3-IV0", Some(4)),
            ("3.3", Some(7)),
            ("4.4", Some(33)),
            ("4.4-IV0", Some(31)),
            ("4.4-IV3", None),
            ("4.3.1-IV0", None),
            ("4.3-IV", None),
            ("4.3-IV-1", None),
            ("4.3-iv0", None),
            ("3.2", None),
            ("4.5", None),
            ("30", None),
            ("", None),
        ] {
            let read = text.parse::<MetadataVersion>();
            assert_eq!(read.clone().ok().map(MetadataVersion::level), want, "{text}");
            if let Ok(version) = read {
                assert_eq!(version.to_string().parse(), Ok(version));
            }
        }
        assert_eq!(MetadataVersion::from_level(40).to_string(), "40");
    }

    #[test]
    fn scram_users_need_metadata_version_3_5() {
        for (text, want) in [("3.4", false), ("3.5-IV1", false), ("3.5-IV2", true), ("3.5", true), ("4.4", true)] {
            assert_eq!(text.parse::<MetadataVersion>().unwrap().supports_scram(), want, "{text}");
        }
    }

    #[test]
    fn metadata_version_outside_the_range_is_refused() {
        for (release, wanted, want) in [
            ("4.4.0", "4.3", "ok"),
            ("4.4.0", "4.4", "ok"),
            ("4.4.0", "3.3-IV3", "ok"),
            ("4.4.0", "3.3-IV2", "is too old"),
            ("3.9.2", "3.3-IV0", "ok"),
            ("3.9.2", "4.0", "is newer"),
            ("4.3.1", "4.4-IV0", "is newer"),
        ] {
            let got = kafka(release).check_metadata_version(wanted.parse().unwrap());
            let got = got.map_or_else(|error| error.to_string(), |()| "ok".to_owned());
            assert!(got.contains(want), "{release} {wanted}: {got}");
        }
        assert_eq!(
            kafka("4.3.1").check_metadata_version("4.4".parse().unwrap()).unwrap_err().to_string(),
            "metadata version 4.4-IV2 is newer than Kafka 4.3.1 supports, expected at most 4.3-IV0"
        );
    }
}
