//! The value that the former Kafka had for each key, or why it is unknown.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster;
use crate::cluster::{AUTHORIZER_KEY, ImageProfile};
use crate::operations::conversion::file_objects::NamedValue;
use crate::operations::conversion::former_config::{FormerConfig, is_critical};
use crate::operations::conversion::scripts::{is_literal, is_read_by_entry_point};
use crate::operations::conversion::statements::{PropertyStatement, StatementSource, is_kafka_key};

#[derive(Default)]
pub(super) struct FormerProperties {
    /// What goes into the settings or into a Secret. The properties in the container's variables stay there.
    pub carried: Vec<NamedValue>,
    /// The keys whose variables had no effect, and would have one now.
    pub overridden: BTreeSet<String>,
    /// The keys of scripts and templates whose values are not carried over.
    pub unread: Vec<String>,
    /// The keys whose variables apply, although the former Kafka may have had another value.
    pub stated: Vec<String>,
    pub log_dirs: Option<String>,
    pub metadata_log_dir: Option<String>,
}

/// Besides the keys that kraftlet sets, these belong to the former listeners, or to ZooKeeper. Bitnami's chart prints
/// `logs.dir`, which Kafka does not read.
const OBSOLETE_PREFIXES: [&str; 6] =
    ["listener.name.", "sasl.", "ssl.", "early.start.listeners", "zookeeper.", "logs.dir"];

impl FormerProperties {
    /// The error has a cause for each critical key whose value is unknown.
    pub(super) fn resolve(
        config: &FormerConfig,
        profile: ImageProfile,
        is_own_image: bool,
    ) -> Result<Self, Vec<String>> {
        // Bitnami's entry point reads no variables if it finds a mounted file (libkafka.sh, kafka_initialize).
        let may_ignore_variables = config.scripts.starts_kafka()
            || (profile == ImageProfile::Bitnami && config.files.iter().any(|file| is_read_by_entry_point(file)));

        let mut by_key: BTreeMap<&str, Vec<PropertyStatement>> = BTreeMap::new();
        for statement in &config.statements {
            let mut is_certain = statement.is_certain && has_plausible_value(&statement.property);
            let source = match statement.source {
                StatementSource::BitnamiVariable if profile == ImageProfile::Bitnami => StatementSource::Variable,
                StatementSource::BitnamiVariable if is_own_image => StatementSource::Export,
                StatementSource::BitnamiVariable if config.scripts.lists_variables() => {
                    is_certain = false;
                    StatementSource::Line
                }
                StatementSource::BitnamiVariable => continue,
                StatementSource::Export if may_ignore_variables => StatementSource::Line,
                source => source,
            };
            let statement_in_pod = PropertyStatement { source, is_certain, ..statement.clone() };
            by_key.entry(&statement.property.name).or_default().push(statement_in_pod);
        }
        if config.has("log.dirs") && by_key.contains_key("log.dirs") {
            by_key.remove("log.dir");
        }

        let mut properties = Self::default();
        let mut causes = Vec::new();
        for (key, statements) in by_key.iter().filter(|(key, _)| is_directory(key) || !is_replaced(key)) {
            let prefix = if profile == ImageProfile::Bitnami { "KAFKA_CFG_" } else { "KAFKA_" };
            let variable = format!("{prefix}{}", key.to_uppercase().replace('.', "_"));
            if let Err(problem) = properties.add(key, statements, may_ignore_variables) {
                causes.push(format!("{key} {problem} in the variable {variable} of Kafka's container"));
            }
            if may_ignore_variables
                && is_critical(key)
                && let Some(hidden) = hidden_unit(key, &by_key)
            {
                causes.push(format!(
                    "the variable {variable} may have had no effect, and would hide {hidden} of a script or file; remove one"
                ));
            }
        }
        // Only an entry point makes a property of an exported variable.
        let exports = config.statements.iter().filter(|one| one.source == StatementSource::Export);
        let is_alone = |key: &&String| by_key.get(key.as_str()).is_some_and(|all| all.len() == 1);
        let keys = exports.map(|one| &one.property.name).filter(is_alone);
        properties.stated.extend(keys.filter(|key| may_ignore_variables && is_critical(key)).cloned());

        if causes.is_empty() { Ok(properties) } else { Err(causes) }
    }

    fn add(&mut self, key: &str, all: &[PropertyStatement], may_ignore_variables: bool) -> Result<(), &'static str> {
        let (variables, mut others): (Vec<_>, Vec<_>) =
            all.iter().partition(|one| one.source == StatementSource::Variable);
        let variable = variables.last().map(|one| &one.property).filter(|one| one.value.as_deref() != Some(""));

        // The statement with the highest precedence that always applies, and those that may replace it.
        let best = others.iter().copied().rev().filter(|one| one.is_certain).max_by_key(|one| one.source);
        others.retain(|one| best.is_none_or(|best| one.source >= best.source));
        let agreed = best.or_else(|| same_in_branches(&others));
        let is_known = agreed.is_some_and(|one| others.iter().all(|other| other.property.value == one.property.value));

        let chosen = match (agreed, variable) {
            (Some(own), Some(variable)) if own.property.value != variable.value => {
                let is_higher = own.source > StatementSource::Variable;
                let is_disputed = if is_higher { !is_known } else { is_known && may_ignore_variables };
                if is_disputed && is_critical(key) {
                    return Err("has another value in a script or file; remove that one, or state the same");
                }
                self.stated.extend((!is_higher && (is_disputed || !is_known)).then(|| key.to_owned()));
                is_higher.then_some(&own.property)
            }
            (_, Some(variable)) => {
                let may_be_new = may_ignore_variables && others.is_empty() && is_critical(key);
                let is_doubtful = may_be_new || others.iter().any(|one| one.property.value != variable.value);
                self.stated.extend(is_doubtful.then(|| key.to_owned()));
                None
            }
            (_, None) if !is_known && !others.is_empty() => {
                if is_critical(key) {
                    return Err("is set in a way that cannot be read for certain; state its value");
                }
                // In a Secret, an unknown name may be a part of a password.
                let may_be_named = is_kafka_key(key) || others.iter().any(|one| !one.property.is_secret);
                self.unread.extend(may_be_named.then(|| key.to_owned()));
                best.map(|one| &one.property)
            }
            (_, None) => agreed.map(|one| &one.property),
        };

        if is_directory(key) {
            let Some(dirs) = chosen.or(variable) else { return Ok(()) };
            let dirs = dirs.public_value().filter(|list| is_list_of_paths(list));
            let dirs = dirs.ok_or("is no literal path outside a Secret; state one for all pods")?;
            let field = if key == "metadata.log.dir" { &mut self.metadata_log_dir } else { &mut self.log_dirs };
            *field = Some(dirs.to_owned());
            return Ok(());
        }
        // An empty class means no authorizer. The new cluster then has the standard one, as without the key.
        let is_without_authorizer = key == AUTHORIZER_KEY && variable.is_none();
        if chosen.is_some() || is_without_authorizer {
            self.overridden.insert(key.to_owned());
        }
        let kept = chosen.filter(|one| !is_without_authorizer || one.value.as_deref() != Some(""));
        self.carried.extend(kept.cloned());
        Ok(())
    }
}

pub(super) fn is_replaced(key: &str) -> bool {
    cluster::key_rejection(key).is_some() || OBSOLETE_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}

/// A key of a script or file that `key` overrides as a smaller unit, although only variables set it.
fn hidden_unit(key: &str, by_key: &BTreeMap<&str, Vec<PropertyStatement>>) -> Option<String> {
    let is_in_file =
        |key: &str| by_key.get(key).into_iter().flatten().any(|one| one.source != StatementSource::Variable);
    let units = cluster::keys_in_all_units(cluster::smallest_unit_key(key));
    units.into_iter().skip_while(|unit| unit != key).find(|unit| is_in_file(unit)).filter(|unit| unit != key)
}

/// A literal line in several branches of a script, or in the file of each pod, applies in any case.
fn same_in_branches<'s>(statements: &[&'s PropertyStatement]) -> Option<&'s PropertyStatement> {
    let [first, _, ..] = statements else { return None };
    let is_same = statements.iter().all(|other| other.property.value == first.property.value);
    let is_plain = |value: &str| is_literal(value) && !value.contains(['%', '\\', '@']) && !value.contains("__");
    let is_usable = first.property.value.as_deref().is_some_and(is_plain) && is_kafka_key(&first.property.name);
    (is_same && is_usable && has_plausible_value(&first.property)).then_some(*first)
}

/// Templates mark their placeholders in many ways, such as `@HOURS@` or `<hours>`.
fn has_plausible_value(property: &NamedValue) -> bool {
    let value = property.value.as_deref().unwrap_or_default();
    let is_plain = value.chars().all(|char| char.is_ascii_alphanumeric() || "/._+-, ".contains(char));
    !is_critical(&property.name) || value.starts_with("${") || (is_plain && !value.contains("__"))
}

fn is_directory(key: &str) -> bool {
    ["log.dirs", "log.dir", "metadata.log.dir"].contains(&key)
}

fn is_list_of_paths(list: &str) -> bool {
    let is_plain = list.chars().all(|char| char.is_ascii_alphanumeric() || "/._-, ".contains(char));
    is_plain && !list.contains("..") && list.split(',').all(|path| path.trim().starts_with('/'))
}
