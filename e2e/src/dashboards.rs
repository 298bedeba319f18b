//! The queries of the dashboards as recording rules, so that Prometheus evaluates them. No Grafana draws the panels.

use std::fs;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::repository;

/// A file of rules. Each records the series `panel`, with the labels `dashboard`, `title` and `query`. The last one is
/// the name of a table's column, or else the id of the query. The cluster's dashboard shows `events` in `namespace`.
pub fn panel_rules(namespace: &str) -> Result<String> {
    let mut rules = Vec::new();
    for name in ["cluster", "fleet"] {
        let text = fs::read_to_string(repository().join(format!("manifests/monitoring/{name}-dashboard.json")))?;
        let text = text.replace("$namespace", namespace);
        let dashboard: Value = serde_json::from_str(&text.replace("$kafka_cluster", "events"))?;

        for panel in dashboard["panels"].as_array().context("the dashboard has no panels")? {
            for target in panel["targets"].as_array().into_iter().flatten() {
                let id = target["refId"].as_str().context("a query has no id")?;
                let column = panel.pointer(&format!("/transformations/1/options/renameByName/Value #{id}"));
                let labels =
                    json!({"dashboard": name, "title": panel["title"], "query": column.unwrap_or(&target["refId"])});
                let query = target["expr"].as_str().context("a query has no expression")?;
                let query = query.replace("$__rate_interval", &rate_interval(target)?);
                rules.push(json!({"record": "panel", "expr": query, "labels": labels}));
            }
        }
    }
    // Every JSON text is YAML.
    Ok(format!("{:#}", json!({"groups": [{"name": "panels", "rules": rules}]})))
}

/// The shortest window that Grafana gives a query: four times its minimum step, or else four times 15 s
/// (`calculateRateInterval`).
fn rate_interval(target: &Value) -> Result<String> {
    let step_s: u32 = target["interval"].as_str().unwrap_or("15s").trim_end_matches('s').parse()?;
    Ok(format!("{}s", 4 * step_s))
}
