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

/// Observing takes seconds, so the tests share one observation.
static SURFACE: LazyLock<Surface> = LazyLock::new(Surface::observe);

fn records_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases")
}

/// Everything in the record that this build does not offer.
fn breaks(record: &Path) -> BTreeSet<String> {
    SURFACE
        .breaks(record)
        .into_iter()
        .chain(samples::breaks(record, &["settings", "disks", "manifests"], &SURFACE))
        .collect()
}

#[test]
fn every_release_is_still_served() {
    for record in facts::files_in(&records_folder()).iter().filter(|path| path.is_dir()) {
        let lost = breaks(record);
        assert!(lost.is_empty(), "{} has this, and this build does not: {lost:#?}", record.display());
    }
}

#[test]
fn data_of_the_first_release_is_still_read() {
    assert_eq!(
        samples::breaks(&records_folder().with_file_name("fixtures/first-release"), &["settings", "disks"], &SURFACE),
        BTreeSet::new()
    );
}

#[test]
fn this_build_can_be_recorded() {
    let temporary = tempfile::tempdir().unwrap();
    let record = match std::env::var(RECORD_VARIABLE) {
        Ok(name) => records_folder().join(name),
        Err(_) => temporary.path().join("record"),
    };
    fs::create_dir(&record).expect("the record of a release is never overwritten");
    record::write(&record, &SURFACE, &records_folder().join("0.10.0"));
    assert_eq!(breaks(&record), BTreeSet::new());
}
