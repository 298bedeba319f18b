//! Compares the golden files of `tests/golden` with new output of Kafka's storage tool. Only times, checksums and
//! random ids may differ. Also compares the table of configuration names with Kafka's classes.

use anyhow::{Context, Result};

use crate::golden::{cases, config_names, storage_tool};
use crate::harness::case::{CaseContext, CaseTag, TestCase};
use crate::machine::Prerequisite;
use crate::testbed::{RELEASES, release};

/// Two cases for each release that has golden files, and one for each of the others.
pub(crate) fn cases() -> Vec<TestCase> {
    let case = |kind: &str, release: &'static str, compare: fn(&CaseContext<'_>, &str) -> Result<()>| {
        let name = format!("java/{kind}/{release}");
        TestCase::standalone(CaseTag::Java, name, 1, move |context| compare(context, release))
    };
    let files = RELEASES
        .map(|release| case("golden-files", release, compare).needs([Prerequisite::Jdk(storage_tool::GOLDEN_JAVA)]));
    let names = config_names::RELEASES.map(|release| case("config-names", release, compare_names));
    files.into_iter().chain(names).collect()
}

fn compare(context: &CaseContext<'_>, release: &str) -> Result<()> {
    let mut cases = cases::of_release(release).with_context(|| format!("no golden files for Kafka {release}"))?;
    storage_tool::format_all(
        &context.testbed.cache,
        &mut cases,
        &context.testbed.release(release)?.class_path(),
        &context.folder,
    )?;
    let differences = storage_tool::differences(&cases, release, &context.folder)?;
    let claim = format!("the files of {} golden cases are equal to those in tests/golden", cases.len());
    context.verify_observed(&claim, differences.is_empty(), differences.join("\n"))
}

fn compare_names(context: &CaseContext<'_>, release: &str) -> Result<()> {
    let jars = release::jars(&context.testbed.cache, release, &context.folder)?;
    let dynamic = config_names::dynamic_in(&jars)?;
    let is_equal = kraftlet::kafka::dynamic_keys(release.parse()?).eq(&dynamic);
    context.verify_observed("dynamic_keys.tsv has the keys that can change", is_equal, dynamic.join(" "))?;

    let defined = config_names::defined_by(&jars)?;
    let differences = config_names::differences(release, &defined)?;
    let claim = format!("config_names.tsv has the {} configuration names of Kafka {release}", defined.len());
    context.verify_observed(&claim, differences.is_empty(), differences.join("\n"))
}
