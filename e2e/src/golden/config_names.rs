//! `src/kafka/formats/config_names.tsv`: names, types and valid values of the broker configuration in each release.
//! `dynamic_keys.tsv` beside it has the keys that Kafka can change while it runs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::process::output_of;
use crate::repository;

use kraftlet::kafka;

/// The latest patch release of each minor release that kraftlet supports, the oldest first.
pub const RELEASES: [&str; 8] = ["3.7.2", "3.8.1", "3.9.2", "4.0.2", "4.1.2", "4.2.1", "4.3.1", "4.4.0"];

pub fn file() -> PathBuf {
    repository().join("src/kafka/formats/config_names.tsv")
}

/// The definitions in the release with these jars. Each line has name, type and valid values.
pub fn defined_by(jars: &Path) -> Result<Vec<String>> {
    printed_by("ConfigNames", jars)
}

pub fn dynamic_in(jars: &Path) -> Result<Vec<String>> {
    printed_by("DynamicKeys", jars)
}

fn printed_by(class: &str, jars: &Path) -> Result<Vec<String>> {
    let mut java = Command::new("java");
    java.args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", &format!("{}/*", jars.display())]);
    java.arg(repository().join(format!("e2e/java/src/{class}.java")));
    Ok(output_of(&mut java)?.lines().map(str::to_owned).collect())
}

/// Builds the table from the definitions of each release, the oldest release first.
///
/// The last two columns are the first release with this row and the first release without it. A column is empty if
/// that release is outside the table.
pub fn table(releases: &[(&str, Vec<String>)]) -> String {
    // From name and first release to the first release without the row, and the row.
    let mut rows: BTreeMap<(&str, usize), (usize, &str)> = BTreeMap::new();
    for (index, (_, lines)) in releases.iter().enumerate() {
        for line in lines {
            let name = line.split('\t').next().unwrap_or_default();
            match rows.range_mut((name, 0)..=(name, index)).next_back() {
                Some((_, (end, same))) if *end == index && same == line => *end = index + 1,
                _ => {
                    rows.insert((name, index), (index + 1, line.as_str()));
                }
            }
        }
    }
    let minor = |index: usize| {
        let release = releases.get(index).and_then(|(release, _)| release.rsplit_once('.'));
        release.map_or("", |(minor, _)| minor)
    };
    let row = |((_, first), (end, line)): (&(&str, usize), &(usize, &str))| {
        let since = if *first == 0 { "" } else { minor(*first) };
        format!("{line}\t{since}\t{}", minor(*end)).trim_end().to_owned() + "\n"
    };
    rows.iter().map(row).collect()
}

/// The differences between the definitions of a release and kraftlet's table.
pub fn differences(release: &str, defined: &[String]) -> Result<Vec<String>> {
    let keys = kafka::supported_keys(release.parse()?);
    let known: Vec<String> = keys.map(|key| format!("{}\t{}\t{}", key.name, key.value_type, key.valid)).collect();
    let missing = defined.iter().filter(|line| !known.contains(line)).map(|line| format!("missing: {line}"));
    let unexpected = known.iter().filter(|line| !defined.contains(line)).map(|line| format!("unexpected: {line}"));
    Ok(missing.chain(unexpected).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_has_first_and_last_release() {
        let release = |version, lines: &[&str]| (version, lines.iter().map(|line| (*line).to_owned()).collect());
        let releases = [
            release("3.9.2", &["a\tint\t", "b\tint\t", "c\tint\t"]),
            release("4.0.2", &["a\tint\t", "b\tint\t1..", "d\tint\t"]),
            release("4.1.2", &["a\tint\t", "b\tint\t1..", "c\tint\t", "d\tint\t"]),
        ];
        assert_eq!(
            table(&releases),
            "a\tint\nb\tint\t\t\t4.0\nb\tint\t1..\t4.0\nc\tint\t\t\t4.0\nc\tint\t\t4.1\nd\tint\t\t4.0\n"
        );
    }
}
