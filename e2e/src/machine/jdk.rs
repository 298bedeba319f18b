//! The JDKs of the machine, and those from conda-forge.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use kraftlet::kafka::KafkaVersion;

use crate::cache::TestCache;
use crate::machine::conda::CondaEnvironment;
use crate::machine::{apt, conda};

/// The release in Apache's image from Kafka 4.4 on.
pub const KAFKA_JAVA: u32 = 25;

/// The release in the images of Kafka 3.7 to 4.3.
pub const EARLIER_KAFKA_JAVA: u32 = 21;

/// The oldest release that Kafka 4 supports.
pub const OLDEST_JAVA: u32 = 17;

/// The releases with long-term support that Kafka 4 runs on.
pub const JDKS: [(u32, CondaEnvironment); 3] = [
    (17, CondaEnvironment { name: "jdk-17", packages: &["openjdk=17"] }),
    (21, CondaEnvironment { name: "jdk-21", packages: &["openjdk=21"] }),
    (25, CondaEnvironment { name: "jdk-25", packages: &["openjdk=25"] }),
];

pub const SYSTEM_FOLDER: &str = "/usr/lib/jvm";

/// The home of a JDK of this release.
pub fn find(cache: &TestCache, release: u32) -> Option<PathBuf> {
    homes(cache).find(|home| release_of(home) == Some(release))
}

/// The home of a JDK [`KAFKA_JAVA`], or else of any that Kafka supports.
pub fn for_kafka(cache: &TestCache) -> Option<PathBuf> {
    find(cache, KAFKA_JAVA).or_else(|| homes(cache).find(|home| release_of(home) >= Some(OLDEST_JAVA)))
}

/// The home of the JDK that the image of this Kafka release has, or else that of [`for_kafka`].
pub fn for_release(cache: &TestCache, version: &str) -> Result<PathBuf> {
    let is_earlier = !version.parse::<KafkaVersion>()?.is_at_least(4, 4);
    if is_earlier && conda::has_micromamba() {
        install(cache, EARLIER_KAFKA_JAVA)?;
    }
    let own = find(cache, if is_earlier { EARLIER_KAFKA_JAVA } else { KAFKA_JAVA });
    own.or_else(|| for_kafka(cache)).context("there is no JDK")
}

/// Installs a JDK of this release from conda-forge, unless the machine has one.
pub fn install(cache: &TestCache, release: u32) -> Result<()> {
    if find(cache, release).is_some() {
        return Ok(());
    }
    let known = JDKS.into_iter().find(|(one, _)| *one == release);
    let (_, environment) = known.with_context(|| format!("there is no environment for JDK {release}"))?;
    environment.install(cache)
}

/// The packages to install for [`for_kafka`] on a machine without micromamba. They need root, so any JDK that is there will do.
pub fn packages_for_kafka(cache: &TestCache) -> &'static [&'static str] {
    const PREFERRED: &str = "openjdk-25-jdk-headless";
    if for_kafka(cache).is_some() {
        &[]
    } else if apt::offers(PREFERRED) {
        &[PREFERRED]
    } else {
        &["default-jdk-headless"]
    }
}

/// The JDK in `PATH` comes first, because the owner of the machine has chosen it.
fn homes(cache: &TestCache) -> impl Iterator<Item = PathBuf> {
    let javac = apt::find_program("javac").and_then(|javac| fs::canonicalize(javac).ok());
    let in_path = javac.and_then(|javac| Some(javac.parent()?.parent()?.to_owned()));
    let installed = fs::read_dir(SYSTEM_FOLDER).into_iter().flatten().flatten().map(|entry| entry.path());
    let environments = JDKS.into_iter().filter_map(|(_, environment)| environment.find(cache));
    in_path.into_iter().chain(installed).chain(environments.map(|prefix| prefix.join("lib/jvm")))
}

/// `None` for a JRE too, because the test clients are compiled against each Kafka release.
fn release_of(home: &Path) -> Option<u32> {
    if !home.join("bin/javac").exists() {
        return None;
    }
    let text = fs::read_to_string(home.join("release")).ok()?;
    let version = text.lines().find_map(|line| line.strip_prefix("JAVA_VERSION=\""))?;
    version.split(|character: char| !character.is_ascii_digit()).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(version: &str, program: &str, want: Option<u32>) {
        let home = tempfile::tempdir().unwrap();
        fs::create_dir(home.path().join("bin")).unwrap();
        fs::write(home.path().join("bin").join(program), "").unwrap();
        let text = format!("JAVA_VERSION_DATE=\"2026-01-20\"\nJAVA_VERSION=\"{version}\"\n");
        fs::write(home.path().join("release"), text).unwrap();
        assert_eq!(release_of(home.path()), want, "{version} with {program}");
    }

    #[test]
    fn release_is_read_from_the_home_of_a_jdk() {
        check("21.0.10", "javac", Some(21));
        check("25", "javac", Some(25));
        check("26-ea", "javac", Some(26));
        check("21.0.10", "java", None);
    }
}
