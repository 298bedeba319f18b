//! Records the metrics of real programs, and lets promtool evaluate alert rules on them with Prometheus' own engine.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use jiff::Timestamp;
use regex::Regex;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::process::{append_to, output_of, retried, run_command};
use crate::repository;
use crate::testbed::context::CaseContext;

/// The response of each target by its labels, such as `job="kraftlet",pod="demo-0"`; `None` if the request has failed.
pub type TargetResponses = BTreeMap<String, Option<String>>;

/// When each alert has first fired, in seconds since the first scrape. A key is such as `critical KraftletCaExpired`.
pub type FiredAlerts = BTreeMap<String, i64>;

#[derive(Debug, Clone, Serialize, Deserialize)]
struct RecordedScrape {
    unix_seconds: i64,
    targets: TargetResponses,
}

#[derive(Debug)]
pub struct RecordedMetrics(Vec<RecordedScrape>);

const RULES_FILE: &str = "manifests/monitoring/alerts.yaml";

/// The interval of the replayed scrapes and of the evaluations.
const STEP_S: usize = 15;

/// Appends a scrape to `file` before and after `work`, and after each `pause` while it runs.
pub fn record_metrics<T>(
    file: &Path,
    pause: Duration,
    scrape: impl Fn() -> Result<TargetResponses> + Sync,
    work: impl FnOnce() -> Result<T>,
) -> Result<T> {
    let record = &|| -> Result<()> {
        // Like Prometheus, it tries again if the targets cannot be listed.
        let Ok(targets) = scrape() else { return Ok(()) };
        let line = serde_json::to_string(&RecordedScrape { unix_seconds: Timestamp::now().as_second(), targets })?;
        Ok(writeln!(append_to(file)?, "{line}")?)
    };
    record()?;

    thread::scope(|scope| {
        let (working, end) = mpsc::channel::<()>();
        let recorder = scope.spawn(move || {
            while end.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                record()?;
            }
            record()
        });

        let result = work();
        drop(working);
        recorder.join().map_err(|_| anyhow!("the recorder has panicked"))?.and(result)
    })
}

/// The labels that the rules need on the target of an agent.
pub fn agent_labels(namespace: &str, cluster: &str, pod: &str) -> String {
    format!(r#"job="kraftlet",namespace="{namespace}",kafka_cluster="{cluster}",pod="{pod}",instance="{pod}""#)
}

pub fn shipped_rules() -> Result<String> {
    Ok(fs::read_to_string(repository().join(RULES_FILE))?)
}

impl RecordedMetrics {
    pub fn read(file: &Path) -> Result<Self> {
        Ok(Self(fs::read_to_string(file)?.lines().map(serde_json::from_str).collect::<Result<_, _>>()?))
    }

    /// Repeats the last quarter of the scrapes for this time, as if its state had lasted. A value that flaps keeps its pace.
    pub fn prolong(&mut self, time: Duration) -> Result<()> {
        let quarter = self.0[self.0.len() * 3 / 4..].to_vec();
        let (first, last) = quarter.first().zip(quarter.last()).context("nothing was recorded")?;
        let period = last.unix_seconds - first.unix_seconds + 1;

        for later in (0..time.as_secs().cast_signed()).step_by(STEP_S).skip(1) {
            let at = first.unix_seconds + later % period;
            let scrape = quarter.iter().find(|scrape| scrape.unix_seconds >= at).unwrap_or(last);
            self.0.push(RecordedScrape { unix_seconds: last.unix_seconds + later, ..scrape.clone() });
        }
        Ok(())
    }

    pub fn fired_alerts(&self, context: &CaseContext<'_>, rules: &str) -> Result<FiredAlerts> {
        let series = self.series(rules)?;
        let seconds = STEP_S * series.values().next().context("no target was recorded")?.len();
        let input = series.iter().map(|(name, values)| json!({"series": name, "values": values.join(" ")}));

        // promtool prints a result only if it differs from the expected one, which is empty here.
        let step = format!("{STEP_S}s");
        let times = format!(r#"timestamp(ALERTS{{alertstate="firing"}})[{seconds}s:{step}]"#);
        let query = format!("min by (alertname, severity) (min_over_time({times}))");
        let check = json!({"expr": query, "eval_time": format!("{}s", seconds - STEP_S)});
        let test = json!({"interval": step, "input_series": Vec::from_iter(input), "promql_expr_test": [check]});
        let tests = json!({"rule_files": ["replayed-rules.yaml"], "evaluation_interval": step, "tests": [test]});

        let file = context.folder.join("replay.yaml");
        fs::write(&file, format!("{tests:#}"))?;
        fs::write(context.folder.join("replayed-rules.yaml"), rules)?;
        let finished = run_command(Command::new(promtool(context)?).args(["test", "rules"]).arg(file))?;

        let output = finished.output();
        let mut fired = FiredAlerts::new();
        for found in Regex::new(r#"alertname="(\w+)", severity="(\w+)"\} ([\d.E+]+)"#)?.captures_iter(&output) {
            fired.insert(format!("{} {}", &found[2], &found[1]), found[3].parse::<f64>()? as i64);
        }
        ensure!(finished.status.success() == fired.is_empty(), "promtool has failed: {output}");
        Ok(fired)
    }

    /// The series that the rules name, with a value for each step. promtool's clock begins at 0, so dates move there.
    fn series(&self, rules: &str) -> Result<BTreeMap<String, Vec<String>>> {
        let (first, last) = self.0.first().zip(self.0.last()).context("nothing was recorded")?;
        let times = Vec::from_iter((first.unix_seconds..last.unix_seconds + STEP_S as i64).step_by(STEP_S));
        let mut is_used = BTreeMap::new();
        let mut series = BTreeMap::new();

        for (step, time) in times.iter().enumerate() {
            let scrape = self.0.iter().rfind(|scrape| scrape.unix_seconds <= *time).unwrap_or(first);
            for (target, line) in scrape.samples() {
                let (sample, value) = line.rsplit_once(' ').context("a sample has no value")?;
                let (name, labels) = sample.split_once('{').unwrap_or((sample, "}"));
                if !*is_used.entry(name).or_insert_with(|| rules.contains(name)) {
                    continue;
                }

                let is_date = name.ends_with("_timestamp_seconds") || name == "process_start_time_seconds";
                let shift = if is_date { first.unix_seconds as f64 } else { 0.0 };
                let absent = || vec!["stale".to_owned(); times.len()];
                let values = series.entry(format!("{name}{{{target},{labels}")).or_insert_with(absent);
                values[step] = (value.parse::<f64>()? - shift).to_string();
            }
        }
        Ok(series)
    }
}

impl RecordedScrape {
    /// Each line with the labels of its target, and the sample `up` that Prometheus adds.
    fn samples(&self) -> impl Iterator<Item = (&String, &str)> {
        self.targets.iter().flat_map(|(target, response)| {
            let up = if response.is_some() { "up 1" } else { "up 0" };
            let lines = response.as_deref().unwrap_or_default().lines().filter(|line| !line.starts_with('#'));
            lines.chain([up]).map(move |line| (target, line))
        })
    }
}

/// The path of promtool. It is extracted from Debian's package, because an installation of the package would start a
/// server.
pub fn promtool(context: &CaseContext<'_>) -> Result<PathBuf> {
    if run_command(Command::new("promtool").arg("--version")).is_ok() {
        return Ok("promtool".into());
    }
    let entry = context.testbed.cache.entry("promtool", |folder| {
        // From Debian 13 on, it has a package of its own.
        let script = "download() { apt-get download promtool || apt-get download prometheus; }
            download || { apt-get update && download; } || exit 1
            dpkg-deb --fsys-tarfile prom*.deb | tar -x ./usr/bin/promtool && rm prom*.deb";
        retried(|| output_of(Command::new("sh").current_dir(folder).args(["-c", script]))).map(drop)
    })?;
    Ok(entry.join("usr/bin/promtool"))
}
