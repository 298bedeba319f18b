//! What this build offers, and its comparison with the facts, the schema and the status documents of a record.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::{Value as Json, json};

use crate::releases::facts::Facts;
use crate::releases::{agent, commands, facts, node, schema};

use kraftlet::health;

pub(crate) struct Surface {
    /// By the name of their file in a record, without `.txt`.
    pub(crate) facts: BTreeMap<&'static str, Facts>,
    /// The same, without `.json`.
    pub(crate) statuses: BTreeMap<&'static str, Json>,
    pub(crate) schema: Json,
}

impl Surface {
    pub(crate) fn observe() -> Self {
        let cluster = node::single_node(&[]);
        // The preStop route waits for at most half of the grace period.
        cluster.edit("\npools:", "\nagent: {terminationGracePeriodSeconds: 4}\npools:");
        let files = node::init(&cluster);
        let agent = agent::observe(&cluster);
        let running = health::parse_status(include_bytes!("../../fixtures/status.json")).unwrap();
        let running_metrics = health::render_metrics(&running, running.taken_at, Some(1), health::probe_durations());
        let facts = BTreeMap::from([
            ("commands", &commands::observe(&[]) | &commands::observe(&["--kubernetes"])),
            ("exit-codes", &agent.exit_codes | &node::refusals()),
            ("files", files),
            ("metrics", agent.metrics),
            ("output-keys", agent.output_keys),
            ("properties", node::properties(&cluster)),
            ("routes", agent.routes),
            ("running-metrics", facts::of_metrics(&running_metrics)),
        ]);
        let statuses = BTreeMap::from([("status", agent.status), ("running-status", json!(running))]);
        let schema = serde_json::from_slice(&cluster.run(&["schema"], &[]).stdout).unwrap();
        Self { facts, statuses, schema }
    }

    pub(crate) fn breaks(&self, record: &Path) -> Facts {
        let mut breaks = Facts::new();
        for (name, observed) in &self.facts {
            let recorded = fs::read_to_string(record.join(format!("{name}.txt"))).unwrap();
            let is_offered = |fact: &str| observed.contains(fact) || (*name == "commands" && commands::is_hidden(fact));
            breaks.extend(recorded.lines().filter(|fact| !is_offered(fact)).map(|fact| format!("{name}: {fact}")));
        }
        for (name, served) in &self.statuses {
            let recorded = facts::read_json(&record.join(format!("{name}.json")));
            let lost = &facts::json_keys(&recorded) - &facts::json_keys(served);
            breaks.extend(lost.iter().map(|key| format!("{name}: {key}")));
            let error = health::parse_status(recorded.to_string().as_bytes()).err();
            breaks.extend(error.map(|error| format!("{name}: {error}")));
        }
        let of_schema = schema::breaks(&facts::read_json(&record.join("schema.json")), &self.schema);
        breaks.extend(of_schema.iter().map(|fact| format!("schema: {fact}")));
        breaks
    }
}
