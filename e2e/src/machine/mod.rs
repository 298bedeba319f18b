//! What the cases need of the machine, how it is installed, and what to tell a person if it cannot be.
//!
//! The supervisor calls [`prepare`] before the run starts, because `sudo` needs the terminal. The run then skips
//! each case for which there is an [`advice`].

pub mod apt;
pub mod conda;
pub mod cgroups;
pub mod jdk;
pub mod kubernetes_programs;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::Path;

use anyhow::Result;
use nix::unistd::geteuid;

use crate::cache::TestCache;
use crate::machine::apt::SystemProgram;
use crate::machine::cgroups::CgroupMounts;
use crate::machine::conda::CondaEnvironment;
use crate::machine::jdk::{KAFKA_JAVA, OLDEST_JAVA};
use crate::machine::kubernetes_programs::KubernetesRelease;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Prerequisite {
    Root,
    /// Cgroups in which a kubelet can start pods.
    Cgroups,
    /// The pods of a machine share a bridge. Without `br_netfilter`, the replies of a Service bypass iptables there.
    BridgeNetfilter,
    Program(SystemProgram),
    /// A JDK for Kafka and its clients: [`KAFKA_JAVA`] where that can be had, else any that Kafka supports.
    Java,
    /// A JDK of exactly this release.
    Jdk(u32),
    Conda(CondaEnvironment),
}

/// Variables for the processes of a run.
pub type RunEnvironment = Vec<(&'static str, OsString)>;

/// Kafka's jars come from Maven. openssl creates certificates of other PKIs, and makes handshakes.
pub const KAFKA: [Prerequisite; 3] =
    [Prerequisite::Java, Prerequisite::Program(apt::MAVEN), Prerequisite::Program(apt::OPENSSL)];

/// Debian's package is older than the release that the `go.mod` files in `e2e/kubernetes` need.
pub const GO: Prerequisite = Prerequisite::Program(SystemProgram { names: &["go"], packages: &[] });

pub const ZIG: Prerequisite = Prerequisite::Conda(conda::ZIG);

/// The Java truststore of Debian and Ubuntu, which has the CAs that the owner of the machine has added.
const SYSTEM_TRUSTSTORE: &str = "/etc/ssl/certs/java/cacerts";

impl Prerequisite {
    fn advice(self) -> String {
        match self {
            Self::Root => "run as root".to_owned(),
            Self::Cgroups => cgroups::ADVICE.to_owned(),
            Self::BridgeNetfilter => "run modprobe br_netfilter".to_owned(),
            Self::Program(program) => program.advice(),
            Self::Java => format!("install micromamba, or a JDK {OLDEST_JAVA} or newer"),
            Self::Jdk(release) => format!("install micromamba, or a JDK {release} in {}", jdk::SYSTEM_FOLDER),
            Self::Conda(environment) => format!("install micromamba, which gets {} from conda-forge", environment.name),
        }
    }

    fn is_met(self, cache: &TestCache) -> bool {
        match self {
            Self::Root => geteuid().is_root(),
            Self::Cgroups => CgroupMounts::of_machine().is_usable(),
            Self::BridgeNetfilter => Path::new("/proc/sys/net/bridge/bridge-nf-call-iptables").exists(),
            Self::Program(program) => program.find().is_some(),
            Self::Java => jdk::for_kafka(cache).is_some(),
            Self::Jdk(release) => jdk::find(cache, release).is_some(),
            Self::Conda(environment) => environment.find(cache).is_some(),
        }
    }

    /// Whether the prerequisite is met, or an installation may meet it.
    fn is_obtainable(self, cache: &TestCache) -> bool {
        match self {
            Self::Root | Self::Cgroups | Self::BridgeNetfilter => self.is_met(cache),
            Self::Jdk(_) | Self::Conda(_) => self.is_met(cache) || conda::has_micromamba(),
            Self::Program(_) | Self::Java => true,
        }
    }
}

/// What Kafka in the pods of this release needs in addition to [`KAFKA`].
pub fn for_pods(release: KubernetesRelease) -> Vec<Prerequisite> {
    let mut all = vec![Prerequisite::Root, Prerequisite::Cgroups, Prerequisite::BridgeNetfilter];
    all.push(Prerequisite::Conda(release.environment()));
    all.extend(apt::NODE_PROGRAMS.map(Prerequisite::Program));
    if release.is_built() {
        all.push(GO);
    }
    all
}

/// What several machines need in addition to [`for_pods`].
pub const WORKERS: [Prerequisite; 3] = [
    GO,
    Prerequisite::Program(apt::MKFS),
    Prerequisite::Program(SystemProgram { names: &["ipset"], packages: &["ipset"] }),
];

/// What a person must do to meet the prerequisites; `None` if all are met. What no run can install comes alone,
/// because the next run installs the rest.
pub fn advice(cache: &TestCache, prerequisites: &[Prerequisite]) -> Option<String> {
    let mut unmet: BTreeSet<Prerequisite> = prerequisites.iter().copied().filter(|one| !one.is_met(cache)).collect();
    if unmet.iter().any(|one| !one.is_obtainable(cache)) {
        unmet.retain(|one| !one.is_obtainable(cache));
    }
    if unmet.is_empty() {
        return None;
    }
    Some(unmet.into_iter().map(Prerequisite::advice).collect::<Vec<_>>().join("; "))
}

/// Installs the prerequisites of each case that can then run. Fails if a download fails, because a skipped case would
/// hide that.
pub fn prepare<'a>(cache: &TestCache, cases: impl Iterator<Item = &'a [Prerequisite]>) -> Result<RunEnvironment> {
    let runnable = cases.filter(|case| case.iter().all(|prerequisite| prerequisite.is_obtainable(cache)));
    let wanted: BTreeSet<Prerequisite> = runnable.flatten().copied().collect();
    let mut packages = Vec::new();
    for prerequisite in wanted {
        match prerequisite {
            Prerequisite::Program(program) if program.find().is_none() => packages.extend(program.packages),
            Prerequisite::Java if conda::has_micromamba() => jdk::install(cache, KAFKA_JAVA)?,
            Prerequisite::Java => packages.extend(jdk::packages_for_kafka(cache)),
            Prerequisite::Jdk(release) => jdk::install(cache, release)?,
            Prerequisite::Conda(environment) => environment.install(cache)?,
            Prerequisite::Root | Prerequisite::Cgroups | Prerequisite::BridgeNetfilter | Prerequisite::Program(_) => {}
        }
    }
    apt::install(&packages)?;
    run_environment(cache)
}

/// Makes `java`, `mvn` and `zig` use the releases that were chosen.
fn run_environment(cache: &TestCache) -> Result<RunEnvironment> {
    let mut environment = RunEnvironment::new();
    let mut folders = Vec::new();
    if let Some(home) = jdk::for_kafka(cache) {
        folders.push(home.join("bin"));
        environment.push(("JAVA_HOME", home.into()));
    }
    folders.extend(conda::ZIG.find(cache).map(|zig| zig.join("bin")));
    folders.extend(apt::search_folders());
    environment.push(("PATH", std::env::join_paths(folders)?));
    // A JDK from conda-forge has its own truststore, without the CA of a company's proxy.
    if Path::new(SYSTEM_TRUSTSTORE).exists() {
        let own_options = std::env::var("MAVEN_OPTS").unwrap_or_default();
        let options = format!("-Djavax.net.ssl.trustStore={SYSTEM_TRUSTSTORE} {own_options}");
        environment.push(("MAVEN_OPTS", options.into()));
    }
    Ok(environment)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_names_each_unmet_prerequisite_once() {
        let folder = tempfile::tempdir().unwrap();
        let cache = TestCache::at(folder.path()).unwrap();
        let program = |names| Prerequisite::Program(SystemProgram { names, packages: &["tools"] });
        let shell = program(&["sh"]);
        let missing = program(&["no-such-program"]);
        assert_eq!(advice(&cache, &[shell]), None);
        let want = "install no-such-program (Debian: tools)";
        assert_eq!(advice(&cache, &[missing, shell, missing]).as_deref(), Some(want));
    }
}
