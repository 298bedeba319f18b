//! All configs that the brokers use, and all ACLs, as Kafka's own tools print them.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use kraftlet::cluster::{in_smallest_unit, keys_in_all_units, smallest_unit_key};

use crate::kubernetes::kafka::KafkaPods;

/// One line for each value, without its source.
pub(super) struct EffectiveState(BTreeSet<String>);

const ENTITIES: [&str; 4] = ["--broker 0", "--broker 1", "--broker 2", "--topic load"];

impl EffectiveState {
    pub(super) fn read(kafka: &KafkaPods<'_>) -> Result<Self> {
        let mut lines = BTreeSet::new();
        for entity in ENTITIES {
            let output = kafka.run_tool("events-0", "configs", &format!("--describe --all {entity}"))?;
            lines.extend(configs(&output).iter().map(|config| format!("{entity} {config}")));
        }

        let acls = kafka.run_tool("events-0", "acls", "--list")?;
        for of_resource in acls.split("Current ACLs for resource") {
            let (resource, entries) = of_resource.trim().split_once('\n').unwrap_or_default();
            lines.extend(entries.lines().map(|entry| format!("{} {}", resource.trim(), entry.trim())));
        }
        Ok(Self(lines))
    }

    /// Fails unless each text is in some line.
    pub(super) fn check_has(&self, texts: &[&str]) -> Result<()> {
        for text in texts {
            ensure!(self.0.iter().any(|line| line.contains(text)), "no {text} in {:#?}", self.0);
        }
        Ok(())
    }

    pub(super) fn expect_unchanged(&self, kafka: &KafkaPods<'_>, step: &str) -> Result<()> {
        let differences = &Self::read(kafka)?.0 ^ &self.0;
        let claim = format!("{step} changes none of {} configs and ACLs", self.0.len());
        kafka.context.verify_observed(&claim, differences.is_empty(), format_args!("{differences:#?}"))
    }
}

/// Each duration once, in the unit that wins. The agents' notes limit a listener that does not exist.
fn configs(output: &str) -> Vec<String> {
    let pairs = output.lines().filter_map(|line| line.trim().split_once(" sensitive=")?.0.split_once('='));
    let values = BTreeMap::from_iter(pairs.filter(|(key, value)| *value != "null" && !key.contains(".kraftlet_v1_")));

    let mut configs = Vec::new();
    for key in values.keys().map(|key| smallest_unit_key(key)) {
        let value =
            keys_in_all_units(key).iter().find_map(|unit| Some(in_smallest_unit(unit, values.get(unit.as_str())?)));
        configs.push(format!("{key}={}", value.unwrap_or_default()));
    }
    configs
}
