//! Runs the commands of the first look, and checks that a case runs those of the guides.
//! Also generates the page with the values of the charts.

use std::fs;
use std::path::Path;
use std::process::Command;

const FIRST_LOOK: &str = "docs/first-look.md";

#[test]
fn commands_print_what_the_first_look_shows() {
    trycmd::TestCases::new().register_bin("kraftlet", Path::new(env!("CARGO_BIN_EXE_kraftlet"))).case(FIRST_LOOK);
}

#[test]
fn first_look_prints_its_lines() {
    let page = fs::read_to_string(FIRST_LOOK).unwrap();
    let blocks = Vec::from_iter(page.split("```"));
    let folder = tempfile::tempdir().unwrap();
    let mut shell = Command::new("/bin/sh");
    shell.current_dir(&folder).env("PATH", Path::new(env!("CARGO_BIN_EXE_kraftlet")).parent().unwrap());
    let output = shell.args(["-ec", blocks[1].strip_prefix("sh\n").unwrap()]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    let (pattern, _) = blocks[2].strip_prefix("\n<!-- the test expects:\n").unwrap().split_once("-->").unwrap();
    let mut parts = pattern.lines().flat_map(|line| line.split("..."));
    assert!(parts.try_fold(printed.as_str(), |rest, part| Some(rest.split_once(part)?.1)).is_some(), "{printed}");
}

/// These cases of e2e run the commands of the pages and sections that they name.
#[test]
fn every_block_of_commands_is_run_or_has_a_reason() {
    let case = concat!(
        include_str!("../../e2e/src/cases/kubernetes/adopt.rs"),
        include_str!("../../e2e/src/cases/kubernetes/clients.rs"),
        include_str!("../../e2e/src/cases/kubernetes/company_ca.rs"),
        include_str!("../../e2e/src/cases/kubernetes/copied_truststore.rs"),
        include_str!("../../e2e/src/cases/kubernetes/declarations.rs"),
        include_str!("../../e2e/src/cases/kubernetes/getting_started.rs"),
        include_str!("../../e2e/src/cases/kubernetes/guides/cas.rs"),
        include_str!("../../e2e/src/cases/kubernetes/guides/gateway.rs"),
        include_str!("../../e2e/src/cases/kubernetes/guides/clients.rs"),
        include_str!("../../e2e/src/cases/kubernetes/guides/migration.rs"),
        include_str!("../../e2e/src/cases/kubernetes/guides/mod.rs"),
        include_str!("../../e2e/src/cases/kubernetes/guides/recipes.rs"),
        include_str!("../../e2e/src/cases/kubernetes/guides/sources.rs"),
        include_str!("../../e2e/src/cases/kubernetes/host_ip.rs"),
        include_str!("../../e2e/src/cases/kubernetes/rehearsal.rs"),
        include_str!("../../e2e/src/cases/kubernetes/kafka_upgrade.rs"),
        include_str!("../../e2e/src/cases/kubernetes/journey.rs"),
        include_str!("../../e2e/src/cases/kubernetes/life.rs"),
        include_str!("../../e2e/src/cases/kubernetes/old_disk.rs"),
        include_str!("../../e2e/src/cases/kubernetes/pipeline.rs"),
        include_str!("../../e2e/src/cases/kubernetes/pool_retention.rs"),
        include_str!("../../e2e/src/cases/kubernetes/repairs.rs"),
        include_str!("../../e2e/src/cases/kubernetes/scale.rs"),
        include_str!("../../e2e/src/cases/kubernetes/guides/leave.rs"),
        include_str!("../../e2e/src/cases/kubernetes/guides/own_statefulset.rs"),
        include_str!("../../e2e/src/cases/kubernetes/guides/scaled_by_hand.rs"),
        include_str!("../../e2e/src/cases/kubernetes/from_git/argo.rs"),
        include_str!("../../e2e/src/cases/kubernetes/from_git/examples.rs"),
        include_str!("../../e2e/src/cases/kubernetes/host_ip.rs"),
        include_str!("../../e2e/src/cases/kubernetes/undo.rs"),
        include_str!("../../e2e/src/cases/kubernetes/teams.rs"),
        include_str!("../../e2e/src/cases/everyday_commands.rs"),
        include_str!("../../e2e/src/cases/sasl/guide.rs"),
        include_str!("../../e2e/src/cases/kubernetes/upgrade.rs")
    );
    let folders = ["docs", "docs/adopt", "docs/how-to"].into_iter().flat_map(|folder| fs::read_dir(folder).unwrap());
    let pages = folders.map(|entry| entry.unwrap().path().display().to_string()).filter(|file| file.ends_with(".md"));
    for file in pages.chain(["README.md".to_owned()]) {
        let page = fs::read_to_string(&file).unwrap();
        let lines: Vec<&str> = page.lines().map(str::trim).collect();
        assert!(lines.iter().all(|line| !line.starts_with("``` ")), "{file} has a fence that is not closed");
        let is_named =
            |link: &str| link.strip_prefix("docs/").is_some_and(|link| case.contains(&format!("\"{link}\"")));
        // trycmd runs the console blocks of the first look.
        let has_commands = |fence: &str| fence == "```sh" || (fence == "```console" && file != FIRST_LOOK);
        let mut section = file.clone();
        let mut subsection = file.clone();
        for pair in lines.windows(2) {
            if let Some(heading) = pair[0].strip_prefix("## ") {
                section = format!("{file}#{heading}");
            }
            if let Some(heading) = pair[0].strip_prefix("### ").or(pair[0].strip_prefix("## ")) {
                subsection = format!("{file}#{heading}");
            }
            let is_marked = pair[0].starts_with("<!-- not run by the test: ");
            let is_followed = || is_named(&file) || is_named(&section) || is_named(&subsection);
            assert!(!has_commands(pair[1]) || is_marked || is_followed(), "{section} has commands that no test runs");
        }
    }
}

/// The page has a copy of the files, because GitHub does not expand mdBook's includes.
#[test]
fn chart_values_are_in_the_reference() {
    let update = "KRAFTLET_UPDATE_REFERENCE=1 cargo test reference";
    let mut want = format!("<!-- Generated from the charts: {update} -->\n# Values of the charts\n");
    for (title, chart) in [("kraftlet's chart", "chart"), ("The Kafka chart", "kafka")] {
        let file = format!("manifests/{chart}/values.yaml");
        let values = fs::read_to_string(&file).unwrap();
        want += &format!("\n## {title}\n\nThis is `{file}`, with the defaults.\n\n");
        want += &format!("<!-- not values: the chart's own file -->\n```yaml\n{values}```\n");
    }

    let page = "docs/reference/values.md";
    if std::env::var_os("KRAFTLET_UPDATE_REFERENCE").is_some() {
        fs::write(page, &want).unwrap();
    }
    assert!(fs::read_to_string(page).unwrap() == want, "{page} is outdated; run {update}");
}

#[test]
fn compatibility_names_every_release_with_golden_files() {
    let page = include_str!("../../docs/compatibility.md");
    for entry in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        if let Some(version) = name.strip_prefix("kafka-") {
            assert!(page.contains(&format!("| {version} | tested |")), "docs/compatibility.md lacks {version}");
        }
    }
}
