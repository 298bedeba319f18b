//! Writes histories as tests for promtool, with the alerts that are required and allowed on each day.
//!
//! promtool needs minutes to evaluate all rules 4,380 times. So the years are cut into periods that it evaluates side by
//! side, each in a namespace of its own. Its clock begins at 0, and all timestamps of a period are moved there.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::time::SystemTime;

use serde_json::{Value, json};

use super::day;
use super::history::{ClusterHistory, SIGNER_POD};

/// The value of each series, for ranges of days.
type DailySeries = BTreeMap<String, Vec<(Range<u32>, f64)>>;

pub(super) const RULES: &str = include_str!("../../../../manifests/monitoring/alerts.yaml");

const PERIOD_DAYS: u32 = 30;

/// In all periods of one test together. promtool limits the samples of a query.
const MAX_CLUSTERS: usize = 480;

/// The alerts, each with the label `ca`, which is `<namespace>.<cluster>`.
const FIRING: &str = r#"(ALERTS{alertstate="firing", ca!=""}
    or label_join(ALERTS{alertstate="firing", ca=""}, "ca", ".", "namespace", "kafka_cluster"))"#;

pub(super) fn write(name: &str, histories: &[ClusterHistory], rules: &str) {
    let mut series = DailySeries::new();
    for history in histories {
        add_metrics(&mut series, history, rules);
        add_expectations(&mut series, history);
    }
    let days = histories.iter().map(|history| history.days).max().unwrap();
    // The first day of a period only starts the `for` of the alerts, so it repeats the last day of the period before.
    let first_days = Vec::from_iter((0..days - 1).step_by(PERIOD_DAYS as usize));
    let checks = [
        no_samples("missed", &format!("required unless on (ca, alertname) {FIRING}")),
        no_samples("unfounded", &format!("{FIRING} unless on (ca, alertname) allowed")),
    ];
    let mut tests = Vec::new();
    for batch in first_days.chunks(MAX_CLUSTERS / histories.len()) {
        let input = Vec::from_iter(batch.iter().flat_map(|&first| period(&series, first..first + PERIOD_DAYS + 1)));
        tests.push(json!({"interval": "1d", "input_series": input, "promql_expr_test": checks}));
    }
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("unattended").join(name);
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("alerts.yaml"), rules).unwrap();
    let file = json!({"rule_files": ["alerts.yaml"], "evaluation_interval": "1d", "tests": tests});
    fs::write(folder.join("test.yaml"), format!("{file:#}")).unwrap();
}

/// Adds the metrics that the rules name, with the labels of their target.
fn add_metrics(series: &mut DailySeries, history: &ClusterHistory, rules: &str) {
    let ClusterHistory { namespace, plan, .. } = history;
    let mut is_used = BTreeMap::new();
    for (pod, scrapes) in &history.scrapes {
        let job = if *pod == SIGNER_POD {
            r#"job="kraftlet-system",component="signer""#.to_owned()
        } else {
            format!(r#"job="kraftlet",namespace="{namespace}",kafka_cluster="{}""#, plan.name)
        };
        let target = format!(r#"{job},pod="{pod}",instance="{pod}.{}.{namespace}""#, plan.name);
        let ends = scrapes.iter().skip(1).map(|(first, _)| *first).chain([history.days]);
        for ((first, metrics), end) in scrapes.iter().zip(ends).filter(|((_, metrics), _)| !metrics.is_empty()) {
            for line in metrics.lines().filter(|line| !line.starts_with('#')).chain(["up 1"]) {
                let (sample, value) = line.rsplit_once(' ').unwrap();
                let (name, labels) = sample.split_once('{').unwrap_or((sample, "}"));
                if *is_used.entry(name).or_insert_with(|| rules.contains(name)) {
                    series
                        .entry(format!("{name}{{{target},{labels}"))
                        .or_default()
                        .push((*first..end, value.parse().unwrap()));
                }
            }
        }
    }
}

fn add_expectations(series: &mut DailySeries, history: &ClusterHistory) {
    let mut add = |kind: &str, alert: &str, days: Range<u32>| {
        let name = format!(r#"{kind}{{ca="{}.{}",alertname="{alert}"}}"#, history.namespace, history.plan.name);
        series.entry(name).or_default().push((days, 1.0));
    };
    for failed in &history.failed_fetches {
        add("allowed", "KraftletRenewalFailing", failed + 1..failed + 2);
    }
    let Some(alert) = &history.plan.alert else { return };
    for &outage in &history.outages {
        // In the last days, an alert may be pending again, because its severity changes.
        add("required", alert.name, outage - alert.days_before.start()..history.days.min(outage - 3));
        add("allowed", alert.name, outage - alert.days_before.end()..outage);
    }
    if history.outages.last() == Some(&history.days) {
        // The last leaf may end together with its CA.
        add("allowed", "KraftletLeafExpiresSoon", history.days - 14..history.days);
    }
}

fn period(series: &DailySeries, days: Range<u32>) -> Vec<Value> {
    let begin = day(days.start).duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs_f64();
    let mut input = Vec::new();
    for (name, ranges) in series {
        let shift = if name.contains("_timestamp_seconds{") { begin } else { 0.0 };
        let mut values = vec![None; days.len()];
        for (range, value) in ranges {
            for today in range.start.max(days.start)..range.end.min(days.end) {
                values[(today - days.start) as usize] = Some(value - shift);
            }
        }
        if values.iter().any(Option::is_some) {
            let name = name.replace("seed-", &format!("from-day-{}-seed-", days.start));
            input.push(json!({"series": name, "values": notation(&values)}));
        }
    }
    input
}

/// A check that the query has no result after the first day.
fn no_samples(fault: &str, query: &str) -> Value {
    let count = format!("count_over_time(({query})[{}h:1d])", PERIOD_DAYS * 24 - 1);
    let expr = format!(r#"label_replace({count}, "fault", "{fault}", "", "")"#);
    json!({"expr": expr, "eval_time": format!("{PERIOD_DAYS}d"), "exp_samples": []})
}

/// In promtool's notation, `7+0x2` is three samples, and `_x2` is two missing ones.
fn notation(values: &[Option<f64>]) -> String {
    let runs = values.chunk_by(PartialEq::eq).map(|run| match run[0] {
        Some(value) => format!("{value}+0x{}", run.len() - 1),
        None => format!("_x{}", run.len()),
    });
    Vec::from_iter(runs).join(" ")
}
