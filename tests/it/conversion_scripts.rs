//! The conversion of start scripts, compared with what the real `bash` gives to a stand-in for Kafka.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed unwrap fails the test")]

use std::fs;
use std::process::Command;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::conversion::{Converted, convert, run, with_files, with_variable};
use crate::support::local_cluster::{assert_exit, text};
use crate::support::programs::copy_program;

/// With decreasing precedence, each with its milliseconds (`KafkaConfig.getLogRetentionTimeMillis`).
const UNITS: [(&str, i64); 3] =
    [("log.retention.ms", 1), ("log.retention.minutes", 60_000), ("log.retention.hours", HOUR)];
const HOUR: i64 = 3_600_000;
const DEFAULT: i64 = 168 * HOUR;

/// It prints the lines of its file, and then its overrides.
const KAFKA: &str = "#!/bin/bash\ncat \"$1\"; shift; printf '%s\\n' \"$@\"\n";

const PROLOGUE: &str = "is_dev() { [ \"$DEV_MODE\" = true ]; }\n: > node.properties\n";
const START: &str = "exec ./kafka-server-start.sh node.properties";

/// The ways to give Kafka the property KEY with the value VALUE.
const WRITERS: [&str; 9] = [
    "echo \"KEY=VALUE\" >> node.properties",
    "printf '%s\\n' 'KEY = VALUE' >> node.properties",
    "printf '%s=%s\\n' KEY VALUE >> node.properties",
    "cat >> node.properties <<END\n# KEY=1\nKEY=VALUE\nEND",
    "sed -i 's/^KEY=.*/KEY=VALUE/' node.properties",
    "sed -i '/^KEY=/d' node.properties",
    "KEEP=VALUE; echo KEY=$KEEP >> node.properties",
    "is_dev && LIMIT=700000000; echo KEY=${LIMIT:-VALUE} >> node.properties",
    "exec ./kafka-server-start.sh node.properties --override KEY=VALUE",
];

/// The places of a command, in which it may or may not have an effect.
const PLACES: [&str; 14] = [
    "COMMAND",
    "is_dev && COMMAND",
    "is_dev || COMMAND",
    "$DEV_MODE && COMMAND",
    "(( DEV )) && COMMAND",
    "[ $DEV = 1 ] && ( true; true\nCOMMAND\n) > /dev/null",
    "if is_dev; then\nCOMMAND\nfi",
    "if is_dev; then true; else\nCOMMAND\nfi",
    "case $DEV in\n1)\nCOMMAND\n;;\nesac",
    "unused() {\nCOMMAND\n}",
    "step() {\nCOMMAND\n}\nstep",
    ": <<'OLD'\nCOMMAND\nOLD",
    "# it's not needed any more: echo log.retention.ms=1\nCOMMAND",
    "COMMAND\nis_dev && : > node.properties",
];

fn any_step() -> impl Strategy<Value = String> {
    let hours = prop::sample::select(&[-1, 1, 168, 200, 720, 720][..]);
    let parts = (prop::sample::select(&PLACES[..]), prop::sample::select(&WRITERS[..]), 0..UNITS.len(), hours);
    parts.prop_map(|(place, writer, unit, hours)| {
        let (key, unit_ms) = UNITS[unit];
        let value = (hours * HOUR / unit_ms).max(-1);
        place.replace("COMMAND", &writer.replace("KEY", key).replace("VALUE", &value.to_string()))
    })
}

/// The retention in milliseconds that results from these lines. With an empty value, Kafka does not start.
fn retention(lines: &str) -> i64 {
    let pairs = Vec::from_iter(lines.lines().filter_map(|line| line.split_once('=')));
    let of_unit = |(key, unit_ms): &(&str, i64)| {
        let (_, value) = pairs.iter().rfind(|(found, _)| found.trim() == *key)?;
        let number: i64 = if value.is_empty() { 0 } else { value.trim().parse().unwrap() };
        Some(if number < 0 { i64::MAX } else { number * unit_ms })
    };
    UNITS.iter().find_map(of_unit).unwrap_or(DEFAULT)
}

fn former_retention(script: &str, is_dev: bool) -> i64 {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("stand-in"), KAFKA).unwrap();
    copy_program(&folder.path().join("stand-in"), &folder.path().join("kafka-server-start.sh"));
    let output = Command::new("bash")
        .args(["-c", script])
        .current_dir(folder.path())
        .env("DEV_MODE", is_dev.to_string())
        .env("DEV", u8::from(is_dev).to_string())
        .output()
        .unwrap();
    assert_exit(&output, 0, &[]);
    retention(&text(&output.stdout))
}

fn new_retention(converted: &Converted) -> i64 {
    let mut lines = String::new();
    for (key, value) in converted.settings()["properties"]["all"].as_object().into_iter().flatten() {
        lines += &format!("{key}={}\n", value.as_str().unwrap());
    }
    for variable in converted.kafka()["env"].as_array().unwrap() {
        let key = variable["name"].as_str().unwrap().trim_start_matches("KAFKA_").to_lowercase().replace('_', ".");
        lines += &format!("{key}={}\n", variable["value"].as_str().unwrap());
    }
    retention(&lines)
}

/// Returns whether the script is converted at once. After a refusal, a variable with the longest former retention helps.
fn check(steps: &str) -> bool {
    let script = format!("{PROLOGUE}{steps}\n{START}\n");
    let former = former_retention(&script, false).max(former_retention(&script, true));
    let manifests = with_files(&script, &[]);

    let output = run(&manifests, &[]);
    if output.status.success() {
        let converted = Converted { text: text(&output.stdout), notes: text(&output.stderr) };
        assert!(new_retention(&converted) >= former, "want {former} ms for\n{script}");
        return true;
    }
    assert_exit(&output, 64, &["in the variable KAFKA_LOG_RETENTION_"]);
    let stated = convert(&with_variable(&manifests, "KAFKA_LOG_RETENTION_MS", "-1"), &[]);
    assert_eq!(new_retention(&stated), i64::MAX, "{script}");
    false
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn converted_script_never_keeps_less_than_with_bash(steps in prop::collection::vec(any_step(), 1..4)) {
        check(&steps.join("\n"));
    }
}

#[test]
fn safe_retention_passes_in_every_place() {
    for place in PLACES {
        assert!(check(&place.replace("COMMAND", "echo log.retention.hours=720 >> node.properties")), "{place}");
    }
}

#[test]
fn short_retention_that_a_script_only_passes_on_is_refused_in_every_place() {
    for place in PLACES {
        let steps =
            place.replace("COMMAND", "echo log.retention.minutes=$KAFKA_LOG_RETENTION_MINUTES >> node.properties");
        let manifests = with_files(&format!("{PROLOGUE}{steps}\n{START}\n"), &[]);
        let output = run(&with_variable(&manifests, "KAFKA_LOG_RETENTION_MINUTES", "5"), &[]);
        assert_exit(&output, 64, &["KAFKA_LOG_RETENTION_MINUTES may have had no effect"]);
    }
}

#[test]
fn retention_that_never_applied_is_not_invented() {
    let line = "echo \"log.retention.minutes=5\"";
    for steps in [
        format!("is_dev && {line} >> node.properties"),
        format!("$DEV_MODE && {line} >> node.properties"),
        format!("(( DEV )) && {line} >> node.properties"),
        format!("[ $DEV = 1 ] && ( true; {line} >> node.properties )"),
        format!(": <<'OLD'\n{line} >> node.properties\nOLD"),
        format!("{line} >&2"),
        format!("{{ {line}; }} > other-file"),
        format!(
            "if ! is_dev; then {START} --override log.retention.hours=720; fi\n{START} --override log.retention.hours=1"
        ),
    ] {
        assert!(!check(&steps), "{steps}");
    }
}
