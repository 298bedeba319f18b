//! Tests that the alerts and the dashboards use only existing metrics and commands.
//!
//! The case `source/alerts-and-dashboard` of e2e evaluates them with promtool.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value as Json, json};

use crate::support::local_cluster::text;
use crate::support::metrics::all_metrics;

fn manifest(name: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("manifests/monitoring").join(name)).unwrap()
}

fn yaml(name: &str) -> Json {
    serde_saphyr::from_str(&manifest(name)).unwrap()
}

fn dashboards() -> [Json; 2] {
    ["cluster-dashboard.json", "fleet-dashboard.json"].map(|name| serde_json::from_str(&manifest(name)).unwrap())
}

/// The values of these keys, at any depth.
fn values<'a>(document: &'a Json, keys: &[&str]) -> Vec<&'a str> {
    match document {
        Json::Object(fields) => fields
            .iter()
            .flat_map(|(name, value)| match value.as_str() {
                Some(text) if keys.contains(&name.as_str()) => vec![text],
                _ => values(value, keys),
            })
            .collect(),
        Json::Array(all) => all.iter().flat_map(|one| values(one, keys)).collect(),
        _ => Vec::new(),
    }
}

/// The metrics of kraftlet that a query uses.
fn metrics_of(query: &str) -> impl Iterator<Item = &str> {
    let words = query.split(|char: char| !(char.is_ascii_alphanumeric() || char == '_' || char == ':'));
    words.filter(|word| ["kraftlet_", "process_", "kafka_consumergroup_"].iter().any(|start| word.starts_with(start)))
}

#[test]
fn alerts_and_dashboard_use_existing_metrics() {
    let output = all_metrics();
    let there: BTreeSet<&str> =
        output.lines().filter_map(|line| line.split(['{', ' ']).next()).filter(|name| *name != "#").collect();
    let (alerts, dashboards) = (yaml("alerts.yaml"), json!(dashboards()));
    let mut queries = values(&alerts, &["expr"]);
    queries.extend(values(&dashboards, &["expr", "definition", "query"]));
    let named: BTreeSet<&str> = queries.iter().flat_map(|query| metrics_of(query)).collect();
    assert!(named.len() > 20, "{named:?}");
    let unknown: Vec<_> = named.difference(&there).collect();
    assert!(unknown.is_empty(), "{unknown:?} in\n{output}");
}

#[test]
fn each_alert_has_annotations_and_an_existing_command() {
    let alerts = yaml("alerts.yaml");
    for group in alerts["groups"].as_array().unwrap() {
        for rule in group["rules"].as_array().unwrap().iter().filter(|rule| rule["record"].is_null()) {
            let name = rule["alert"].as_str().unwrap();
            let severity = rule["labels"]["severity"].as_str().unwrap();
            assert!(["critical", "warning"].contains(&severity), "{name}: {severity}");
            for annotation in ["summary", "description"] {
                assert!(rule["annotations"][annotation].is_string(), "{name} has no {annotation}");
            }
            let runbook = rule["annotations"]["runbook"].as_str().unwrap();
            let line = runbook.replace("kubectl kraftlet", "kraftlet --kubernetes");
            let words = line.strip_prefix("kraftlet ").unwrap().split(' ');
            let command = words.take_while(|word| *word == "--kubernetes" || !word.starts_with('-'));
            let help = Command::new(env!("CARGO_BIN_EXE_kraftlet")).args(command).arg("--help").output().unwrap();
            assert!(help.status.success(), "{name}: {}", text(&help.stderr));
            assert_eq!(rule["annotations"]["runbook_url"], format!("docs/runbooks.md#{}", name.to_lowercase()));
            let (_, section) = include_str!("../../docs/runbooks.md").split_once(&format!("\n## {name}\n")).unwrap();

            if severity == "critical" {
                let first_step = section.lines().find(|line| line.starts_with("1. ")).unwrap();
                assert!(first_step.starts_with("1. Run `kubectl kraftlet doctor"), "{name}: {first_step}");
                assert!(runbook.starts_with("kubectl kraftlet doctor"), "{name}: {runbook}");

                let what_pages = include_str!("../../docs/how-to/monitoring.md").split("\n## ").nth(1).unwrap();
                assert!(what_pages.contains(&format!("`{name}`")), "{name}");
            }
        }
    }
}

#[test]
fn each_alert_has_a_firing_and_a_silent_test() {
    let (alerts, tests) = (yaml("alerts.yaml"), yaml("alerts.test.yaml"));
    let checks: Vec<&Json> = tests["tests"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|test| test["alert_rule_test"].as_array().unwrap())
        .collect();
    for name in values(&alerts, &["alert"]) {
        for fires in [true, false] {
            let is_shown =
                checks.iter().any(|check| check["alertname"] == name && check["exp_alerts"].is_array() == fires);
            assert!(is_shown, "{name} is not tested to {}", if fires { "fire" } else { "be silent" });
        }
    }
}

#[test]
fn target_labels_have_a_limited_length() {
    let prometheus = yaml("prometheus.yaml");
    let rules = prometheus["scrape_configs"][0]["relabel_configs"].as_array().unwrap();
    let is_of_annotation = |rule: &&Json| rule["source_labels"][0].as_str().unwrap().contains("_annotation_");
    let regexes: Vec<&str> =
        rules.iter().filter(is_of_annotation).map(|rule| rule["regex"].as_str().unwrap()).collect();
    // Annotations have no maximum length of their own; names and labels of Kubernetes do.
    assert!(!regexes.is_empty() && regexes.iter().all(|regex| regex.ends_with(",253})")), "{regexes:?}");
}

/// Grafana's reducer `lastNotNull` skips NaN too.
#[test]
fn panel_with_a_text_for_nan_keeps_that_value() {
    let [cluster, _] = dashboards();
    let panels = cluster["panels"].as_array().unwrap().iter();
    let with_text = panels.filter(|panel| values(panel, &["match"]).contains(&"nan"));
    let reducers = Vec::from_iter(with_text.map(|panel| &panel["options"]["reduceOptions"]["calcs"][0]));
    assert_eq!(reducers, ["last"]);
}

#[test]
fn dashboard_panels_do_not_overlap() {
    for dashboard in dashboards() {
        let mut taken = BTreeSet::new();
        let mut ids = BTreeSet::new();
        for panel in dashboard["panels"].as_array().unwrap() {
            let place = |name: &str| panel["gridPos"][name].as_u64().unwrap();
            assert!(place("x") + place("w") <= 24 && ids.insert(panel["id"].as_u64()), "{}", panel["title"]);
            for x in place("x")..place("x") + place("w") {
                for y in place("y")..place("y") + place("h") {
                    assert!(taken.insert((x, y)), "{} at {x}, {y}", panel["title"]);
                }
            }
        }
    }
}

/// With a minimum step, Grafana's `$__rate_interval` is at least four such steps. Without one, it assumes 15 s.
#[test]
fn window_of_each_rate_has_four_scrapes() {
    let seconds = |interval: &Json, default| {
        interval.as_str().map_or(default, |text| text.trim_end_matches('s').parse().unwrap())
    };
    let prometheus = yaml("prometheus.yaml");
    let jobs = prometheus["scrape_configs"].as_array().unwrap();
    let scrape_s: u32 = jobs.iter().map(|job| seconds(&job["scrape_interval"], 60)).max().unwrap();

    for dashboard in dashboards() {
        let targets = dashboard["panels"].as_array().unwrap().iter().filter_map(|panel| panel["targets"].as_array());
        let rates =
            Vec::from_iter(targets.flatten().filter(|one| one["expr"].to_string().contains("$__rate_interval")));
        assert!(!rates.is_empty());
        for rate in rates {
            assert!(seconds(&rate["interval"], 15) >= scrape_s, "{rate}");
        }
    }
}

#[test]
fn empty_panel_does_not_only_ask_for_a_value() {
    for dashboard in dashboards() {
        for text in values(&dashboard, &["noValue"]).into_iter().filter(|text| text.contains("metrics.jmx")) {
            assert!(text.contains(", or the value metrics.jmx is not true"), "{text}");
        }
    }
}
