//! The feature levels of a new cluster.
//!
//! `metadata.version` decides the level of every other feature (`org.apache.kafka.server.common.Feature`: the highest
//! level whose bootstrap metadata version is not above it), except of `kraft.version`, which has a control record.

use crate::kafka::formats::metadata_records::MetadataRecord;
use crate::kafka::version::MetadataVersion;

/// Each feature with a level, and the level of `metadata.version` from which this is the default. In alphabetical
/// order; of the same feature, the higher level comes last. Every release with this `metadata.version` has the feature.
const FEATURES: &[(&str, i16, i16)] = &[
    ("eligible.leader.replicas.version", 1, 26),
    ("group.version", 1, 22),
    ("share.version", 1, 28),
    ("share.version", 2, 31),
    // Level 1 is unstable in 4.1 and for production from 4.2 on.
    ("streams.version", 1, 29),
    // Levels 1 and 2 came with the same metadata version, so level 1 is never a default.
    ("transaction.version", 2, 24),
];

/// The features in the order of the bootstrap records: `metadata.version` first, then alphabetically, and only
/// those above level 0 (`BootstrapMetadata.fromVersions`).
pub fn feature_levels(metadata: MetadataVersion) -> Vec<MetadataRecord> {
    let record = |(name, level): (&str, i16)| MetadataRecord::FeatureLevel { name: name.to_owned(), level };
    default_levels(metadata).into_iter().map(record).collect()
}

/// The same as names and levels.
pub fn default_levels(metadata: MetadataVersion) -> Vec<(&'static str, i16)> {
    let mut levels = vec![("metadata.version", metadata.level())];
    for (name, level, _) in FEATURES.iter().filter(|(.., from)| metadata.level() >= *from) {
        levels.pop_if(|(last, _)| *last == *name);
        levels.push((*name, *level));
    }
    levels
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_clusters_get_the_feature_levels_of_kafkas_tool() {
        const ELR: &str = "eligible.leader.replicas.version=1";
        for (metadata, want) in [
            ("3.7", vec!["metadata.version=19"]),
            ("3.9", vec!["metadata.version=21"]),
            ("4.0", vec!["metadata.version=25", "group.version=1", "transaction.version=2"]),
            ("4.0-IV1", vec!["metadata.version=23", "group.version=1"]),
            ("4.1", vec!["metadata.version=27", ELR, "group.version=1", "transaction.version=2"]),
            (
                "4.3",
                vec![
                    "metadata.version=30",
                    ELR,
                    "group.version=1",
                    "share.version=1",
                    "streams.version=1",
                    "transaction.version=2",
                ],
            ),
            (
                "4.4",
                vec![
                    "metadata.version=33",
                    ELR,
                    "group.version=1",
                    "share.version=2",
                    "streams.version=1",
                    "transaction.version=2",
                ],
            ),
        ] {
            let levels = default_levels(metadata.parse().unwrap());
            let got: Vec<_> = levels.iter().map(|(name, level)| format!("{name}={level}")).collect();
            assert_eq!(got, want, "{metadata}");
        }
    }
}
