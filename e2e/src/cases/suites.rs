//! Which runs include a case. An entry is the name of a case, or its beginning if the entry ends with a slash.

use crate::harness::case::CaseSuite;

/// The tests of cargo, and the main job on real Kafka. They need no root, and nothing but Java, Maven and openssl.
const DEFAULT: &[&str] = &[
    "source/tests",
    "source/format",
    "kafka/demo",
    "kafka/formation/4.4.0-combined-dynamic-engine",
    "kafka/sick-nodes/follower-killed/4.4.0-combined-static-engine",
    "kafka/sick-nodes/majority-killed/4.4.0-combined-static-engine",
    "kafka/rolling-stop/",
];

/// Lints, oracles, and what users do in pods.
const GATE: &[&str] = &[
    "kubernetes/journey/",
    "kubernetes/upgrade-from-release/228caae",
    "kubernetes/undo/helm-4",
    "kubernetes/own-statefulset/new",
    "source/tests-with-privileges",
    "source/lints",
    "source/shell-scripts",
    "source/go-programs",
    "source/manifest-oracle",
    "source/alerts-and-dashboard",
    "source/installation-chart",
    "source/kafka-chart",
    "source/manual-values",
    "source/chart-revisions",
    "java/engine-tests/",
    "java/preflight-oracle/",
    "java/crl-oracle",
    "java/retention-oracle",
    "java/golden-files/4.4.0",
    "java/config-names/4.4.0",
    "java/scram-order/4.4.0",
    "kafka/formation/3.9.2-dedicated-static-admin-api",
    "kafka/engine/4.4.0",
    "kafka/reload/combined-with-logins",
    "kafka/reload/dedicated-4.4.0-static",
    "kafka/revocation/one-client",
    "kafka/recover-quorum/once",
    "kafka/empty-disk/static",
    "kafka/live-properties/4.4.0-dedicated",
    "kafka/approvals/",
    "kafka/retention/4.4.0/records",
    "kafka/rights/4.4.0",
    "kafka/declarations/4.4.0-dedicated",
    "kafka/declarations/4.4.0-restarts",
    "kafka/declarations/racks",
    "kafka/logins",
    "faults/fixed-seed",
];

/// Each of these compiles kraftlet once more: for another processor, in another place, or at another commit.
const PACKAGING: &[&str] = &[
    "build/release-binary-in-empty-root",
    "build/fuzz-targets",
    "source/fuzzing",
    "source/arm64",
    "source/macos",
    "source/bans-licences",
    "source/bare-machine",
    "source/dockerfile",
    "install/",
];

const BENCHMARKS: &[&str] = &[
    "bench/",
    "build/benchmarks",
    "kubernetes/after-rotation/",
    "kubernetes/attacked",
    "kubernetes/fleet",
    "kubernetes/hundred-brokers",
];

/// `source/tests` has the same simulations with fewer seeds. The others run only programs that do not change: earlier
/// releases of Kafka.
const FULL_SIZE: &[&str] = &["source/simulations", "java/golden-files/", "java/config-names/"];

const ON_REQUEST: &[&str] = &[
    "bench/drain",
    "bench/kafka-start",
    "kafka/soak",
    "kubernetes/three-rounds-3-9",
    "kubernetes/three-rounds-4-3",
    "kubernetes/three-rounds-4-4",
    "source/release-steps",
];

/// The first suite that lists a case has it.
const SUITES: [(CaseSuite, &[&str]); 6] = [
    (CaseSuite::Default, DEFAULT),
    (CaseSuite::Gate, GATE),
    (CaseSuite::OnRequest, ON_REQUEST),
    (CaseSuite::FullSize, FULL_SIZE),
    (CaseSuite::Packaging, PACKAGING),
    (CaseSuite::Benchmarks, BENCHMARKS),
];

pub(crate) fn suite_of(name: &str) -> CaseSuite {
    let found = SUITES.iter().find(|(_, entries)| entries.iter().any(|entry| lists(entry, name)));
    found.map_or(CaseSuite::Functional, |(suite, _)| *suite)
}

fn lists(entry: &str, name: &str) -> bool {
    name == entry || (entry.ends_with('/') && name.starts_with(entry))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{cases, machine};

    /// Otherwise a renamed case would leave its suite unnoticed.
    #[test]
    fn every_entry_has_a_case() {
        let cases = cases::all();
        for entry in SUITES.iter().flat_map(|(_, entries)| *entries) {
            assert!(cases.iter().any(|case| lists(entry, &case.name)), "{entry}");
        }
    }

    /// `e2e/install.sh` checks these before the build.
    #[test]
    fn default_run_needs_only_java_maven_and_openssl() {
        for case in cases::all().iter().filter(|case| suite_of(&case.name) == CaseSuite::Default) {
            assert!(case.prerequisites.iter().all(|one| machine::KAFKA.contains(one)), "{}", case.name);
        }
    }
}
