//! Checks that this build still offers what each release in `tests/releases` offered, and records a new release.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

mod facts;
mod commands;
mod schema;
mod node;
mod agent;
mod surface;
mod samples;
mod record;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use crate::releases::surface::Surface;

/// The name of the folder in `tests/releases` that `this_build_can_be_recorded` writes.
const RECORD_VARIABLE: &str = "KRAFTLET_RECORD_RELEASE";

/// What a release offered and this build does not. An entry that is not broken fails the test too.
const ACCEPTED_BREAKS: &[(&str, &[&str])] = &[(
    "3f19185",
    &[
        // 5609f74 renamed these reasons, and an error has only one.
        "exit-codes: init, CA without its key: reason CertificatesMissing",
        "exit-codes: init, disk of another cluster: reason LogDirOfAnotherCluster",
        "exit-codes: init, disk of another node: reason LogDirOfAnotherNode",
        "exit-codes: init, log without meta.properties: reason DataWithoutMetaProperties",
        "exit-codes: init, not a jar: reason EngineJarUnusable",
        // A node whose Kafka is down is not healthy.
        "exit-codes: status while Kafka is down: exit 0",
        // A pod gets a Secret only if its annotation kraftlet.dev/secrets lists it.
        "manifests/secret.injected.yaml: inject refuses it",
        "manifests/secret.yaml: inject refuses it",
    ],
)];

/// Observing takes seconds, so the tests share one observation.
static SURFACE: LazyLock<Surface> = LazyLock::new(Surface::observe);

fn records_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases")
}

/// Everything in the record that this build does not offer.
fn breaks(record: &Path) -> BTreeSet<String> {
    SURFACE.breaks(record).into_iter().chain(samples::breaks(record, &SURFACE)).collect()
}

#[test]
fn every_release_is_still_served() {
    let mut records = facts::files_in(&records_folder());
    records.retain(|path| path.is_dir());
    let names: Vec<String> = records.iter().map(|record| facts::file_name(record)).collect();
    assert!(ACCEPTED_BREAKS.iter().all(|(release, _)| names.iter().any(|name| name == release)), "{names:?}");
    for (record, name) in records.iter().zip(&names) {
        let accepted = ACCEPTED_BREAKS.iter().filter(|(release, _)| release == name).flat_map(|(_, lines)| *lines);
        let accepted: BTreeSet<String> = accepted.map(|line| (*line).to_owned()).collect();
        let broken = breaks(record);
        let lost = &broken - &accepted;
        let mended = &accepted - &broken;
        assert!(lost.is_empty(), "release {name} offered this, and this build does not: {lost:#?}");
        assert!(mended.is_empty(), "this works again for {name}; remove it from ACCEPTED_BREAKS: {mended:#?}");
    }
}

#[test]
fn this_build_can_be_recorded() {
    let temporary = tempfile::tempdir().unwrap();
    let record = match std::env::var(RECORD_VARIABLE) {
        Ok(name) => records_folder().join(name),
        Err(_) => temporary.path().join("record"),
    };
    fs::create_dir(&record).expect("the record of a release is never overwritten");
    record::write(&record, &SURFACE, &records_folder().join("5609f74"));
    assert_eq!(breaks(&record), BTreeSet::new());
}
